//! State of a task: what its operators have written since the last commit, over what lies in the
//! [`Backend`](crate::backend::Backend).
//!
//! Nothing reaches the backend before the commit, which writes data, offsets and stream time at
//! once. So a crash leaves the state of some commit, and never a mixture.
//!
//! An uncached store sends each change to its changelog at once. A cached one remembers which keys
//! have changed; the commit sends their last values, to the changelog and to the operators behind
//! it.

mod changelog;
mod commit;
mod cursor;
mod format;
mod globals;
mod groups;
mod key_map;
mod key_range;
mod key_value;
mod kind;
pub(crate) mod layout;
mod lookup_cache;
mod namespaces;
mod segment_keys;
mod state;
mod versioned;
mod windowed;

pub(crate) use commit::FlushedEntry;
pub(crate) use cursor::{Cursor, Page, Selection, StoredEntry};
pub(crate) use format::{EncodedKey, Format, ValueAndTimestamp, decode, encode, too_short};
pub(crate) use globals::Globals;
pub(crate) use groups::Suffix;
pub(crate) use key_map::{CompactKey, KeyMap};
pub(crate) use key_range::KeyRange;
pub(crate) use kind::{StoreKind, StoreSpec};
pub(crate) use layout::{MetaRow, split_window_key};
pub use namespaces::ChangeBudget;
pub use state::State;
pub(crate) use state::{Checkpoint, LogIdentity};
pub(crate) use versioned::{Put, Version};

use super::backend::{Order, WriteBatch, sort_entries};
use crate::model::{
    error::Error,
    record::{Headers, InputRecord, Origin, OutputRecord, Partitioning, RecordOrigin},
};
use bytes::Bytes;
use changelog::PendingLog;
use groups::Groups;
use lookup_cache::LookupCache;
use segment_keys::SegmentKeys;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

/// The place of a store in its task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct StoreId(usize);

/// Time and headers of the record that causes a change.
#[derive(Clone, Debug)]
pub(crate) struct Cause {
    pub(crate) timestamp: i64,
    pub(crate) headers: Headers,
    pub(crate) origin: Origin,
}

impl Cause {
    /// The bytes of the input record that it keeps for a dead letter.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        self.origin.as_ref().map_or(0, RecordOrigin::size)
    }
}

/// A key of a cached store that has changed since the last commit.
struct DirtyEntry {
    /// Its place in the order of last changes.
    revision: u64,
    old: Option<Bytes>,
    cause: Cause,
}

struct Store {
    spec: StoreSpec,
    number: u32,
    changelog: Option<Arc<str>>,
    /// What has been written since the last commit, by key, if the store has no windows.
    writes: BTreeMap<Bytes, Option<Bytes>>,
    /// The memory that `writes` and `dirty` take.
    pending_bytes: usize,
    /// The entries that are in memory, if it has.
    groups: Groups,
    lookups: LookupCache,
    dirty: HashMap<Bytes, DirtyEntry, foldhash::fast::RandomState>,
    revisions: BTreeMap<u64, Bytes>,
    next_revision: u64,
    /// The operator that hands flushed entries on.
    owner: Option<usize>,
    /// Largest time of any key; -1 before the first.
    observed: i64,
    /// Entries expire by this time if it is before `observed`.
    watermark: i64,
    /// Whether an entry is still read in the last moment of its retention. Kafka hides it then.
    reads_oldest: bool,
    /// What the backend's row says about `observed`, if this process has written it.
    saved_observed: Option<i64>,
    /// The same of the keys that a cached store has flushed.
    flushed: i64,
    /// The keys by time, if somebody takes them in that order.
    by_time: Option<BTreeSet<(i64, Bytes)>>,
    /// Segments that may hold data.
    segments: BTreeSet<u64>,
    segment_keys: SegmentKeys,
    /// A number that its operator keeps beside the data.
    operator_state: Option<i64>,
    operator_state_changed: bool,
}

impl Store {
    fn backend_key(&self, place: &[u8]) -> Bytes {
        layout::backend_key(self.number, place)
    }

    /// Where the store ends in the backend.
    fn backend_end(&self) -> Bytes {
        Bytes::copy_from_slice(&(self.number + 1).to_be_bytes())
    }

    fn log(
        &self,
        key: Bytes,
        value: Option<&Bytes>,
        cause: &Cause,
        out: &mut PendingLog,
        partition: i32,
    ) {
        let Some(topic) = &self.changelog else { return };
        // Timestamped stores keep the time in the value; the changelog has it as the record's own.
        let stamped = value.filter(|_| self.spec.kind.is_stamped());
        let (timestamp, value) = match stamped.and_then(layout::split_stamped) {
            Some((timestamp, value)) => (timestamp, Some(value)),
            None => (cause.timestamp, value.cloned()),
        };
        out.push(OutputRecord {
            topic: Arc::clone(topic),
            partition: Partitioning::To(partition),
            timestamp,
            key: Some(key),
            headers: if self.spec.kind == StoreKind::Buffer && value.is_some() {
                // Java's format of such changelogs has a number.
                [("v".to_owned(), Some(Bytes::from_static(&[3])))]
                    .into_iter()
                    .collect()
            } else {
                Headers::default()
            },
            value,
        });
    }
}

/// All stores of a task.
pub(crate) struct Stores {
    state: State,
    partition: i32,
    stores: Vec<Store>,
    /// Changelog records that are not sent yet.
    log: PendingLog,
    /// Whether stores that ask for a cache get one.
    pub(crate) has_caches: bool,
}

/// Returns bytes that own their memory. A part of a fetched batch would keep the broker's whole
/// response.
fn detached(bytes: Bytes) -> Bytes {
    if bytes.is_unique() {
        bytes
    } else {
        Bytes::copy_from_slice(&bytes)
    }
}

impl Stores {
    /// Opens the stores in the order of `specs`, in which they are also flushed.
    pub(crate) fn open(
        state: State,
        application_id: &str,
        partition: i32,
        specs: &[StoreSpec],
        caches: bool,
    ) -> Result<Self, Error> {
        let mut stores = Vec::with_capacity(specs.len());
        for spec in specs {
            let mut store = Store {
                number: state.number(&spec.name, partition, spec.kind)?,
                changelog: spec
                    .logged
                    .then(|| changelog_topic(application_id, &spec.name)),
                spec: StoreSpec {
                    cached: spec.kind == StoreKind::Buffer || (spec.cached && caches),
                    ..spec.clone()
                },
                writes: BTreeMap::new(),
                pending_bytes: 0,
                saved_observed: None,
                groups: Groups::new(state.room_for_entries()),
                lookups: LookupCache::new(state.room_for_lookups()),
                dirty: HashMap::default(),
                revisions: BTreeMap::new(),
                next_revision: 0,
                owner: None,
                observed: -1,
                watermark: i64::MAX,
                reads_oldest: false,
                flushed: -1,
                by_time: None,
                segments: BTreeSet::new(),
                segment_keys: SegmentKeys::default(),
                operator_state: state.operator_state(&spec.name, partition)?,
                operator_state_changed: false,
            };
            windowed::find_segments(&state, &mut store, partition)?;
            store.flushed = store.observed;
            stores.push(store);
        }

        Ok(Self {
            state,
            partition,
            stores,
            log: PendingLog::default(),
            has_caches: caches,
        })
    }

    pub(crate) fn find(&self, name: &str) -> Result<StoreId, Error> {
        let found = self
            .stores
            .iter()
            .position(|store| &*store.spec.name == name);
        found
            .map(StoreId)
            .ok_or_else(|| Error::UnknownStore(name.to_owned()))
    }

    /// The partition of the task.
    pub(crate) fn partition(&self) -> i32 {
        self.partition
    }

    /// The number that an operator keeps beside the data of a store.
    pub(crate) fn operator_state(&self, id: StoreId) -> Option<i64> {
        self.stores[id.0].operator_state
    }

    pub(crate) fn set_operator_state(&mut self, id: StoreId, operator_state: i64) {
        let store = &mut self.stores[id.0];
        store.operator_state_changed |= store.operator_state != Some(operator_state);
        store.operator_state = Some(operator_state);
    }

    /// The operator states of the stores whose windows are sent when they have closed.
    pub(crate) fn closed(&self) -> Vec<(String, i64)> {
        let stores = self.stores.iter().filter(|store| store.by_time.is_some());
        stores
            .filter_map(|store| Some((store.spec.name.to_string(), store.operator_state?)))
            .collect()
    }

    /// Raises these operator states.
    pub(crate) fn set_closed(&mut self, closed: &[(String, i64)]) {
        for (name, close) in closed {
            let store = self
                .stores
                .iter()
                .position(|store| store.by_time.is_some() && *store.spec.name == **name);
            if let Some(id) = store
                .map(StoreId)
                .filter(|id| self.operator_state(*id) < Some(*close))
            {
                self.set_operator_state(id, *close);
            }
        }
    }

    /// The stores whose entries expire, with their names.
    pub(crate) fn expiring(&self) -> impl Iterator<Item = (StoreId, &Arc<str>)> {
        let stores = self
            .stores
            .iter()
            .enumerate()
            .filter(|(_, store)| store.spec.kind.expires());
        stores.map(|(index, store)| (StoreId(index), &store.spec.name))
    }

    /// The largest time in such a store; -1 before the first.
    pub(crate) fn latest_time(&self, id: StoreId) -> i64 {
        match self.kind(id) {
            StoreKind::Versioned { .. } => self.operator_state(id).unwrap_or(-1),
            _ => self.stores[id.0].observed,
        }
    }

    /// The time by which entries expire; `i64::MAX` if they go by the latest one.
    pub(crate) fn watermark(&self, id: StoreId) -> i64 {
        self.stores[id.0].watermark
    }

    /// Keeps what is within the retention of this time, however far the latest entry is ahead.
    pub(crate) fn set_watermark(&mut self, id: StoreId, time: i64) {
        self.stores[id.0].watermark = time;
    }

    pub(crate) fn set_owner(&mut self, id: StoreId, node: usize) -> bool {
        self.stores[id.0].owner = Some(node);
        self.stores[id.0].spec.cached
    }

    /// Whether the changes of a store go downstream with the commit.
    #[inline]
    pub(crate) fn is_cached(&self, id: StoreId) -> bool {
        self.stores[id.0].spec.cached
    }

    #[inline]
    pub(crate) fn kind(&self, id: StoreId) -> StoreKind {
        self.stores[id.0].spec.kind
    }

    /// Takes over a record of a store's changelog. The store must have been opened without one, so
    /// that it does not write the record again.
    pub(crate) fn replay(&mut self, id: StoreId, record: InputRecord) -> Result<(), Error> {
        let Some(key) = record.key else { return Ok(()) };
        let kind = self.kind(id);
        let cause = Cause {
            timestamp: record.timestamp,
            headers: Headers::default(),
            origin: None,
        };
        let stamped = |value: Bytes| layout::stamped(record.timestamp, &value);

        match kind {
            StoreKind::Versioned { .. } => {
                self.put_version(id, &key, record.timestamp, record.value)?;
                Ok(())
            }
            StoreKind::KeyValue => self.put(id, &key, record.value.map(stamped), cause),
            StoreKind::Plain | StoreKind::Buffer => self.put(id, &key, record.value, cause),
            StoreKind::Window { .. } | StoreKind::Session { .. } => {
                let Some((length, suffix)) = kind.split(&key) else {
                    return Err(Error::State(
                        "a changelog has a key that is too short".into(),
                    ));
                };

                if matches!(kind, StoreKind::Window { .. }) && suffix.1 > 0 {
                    // A join must not use this sequence number again, or it would replace a record
                    // with the same key and time.
                    self.set_operator_state(
                        id,
                        suffix
                            .1
                            .cast_signed()
                            .max(self.operator_state(id).unwrap_or(0)),
                    );
                }

                let value = if kind.is_stamped() {
                    record.value.map(stamped)
                } else {
                    record.value
                };
                self.put_window(id, &key[..length], suffix, value, cause)
            }
        }
    }

    /// Whether a store has what a record of its changelog says.
    pub(crate) fn agrees_with(&self, id: StoreId, record: &InputRecord) -> Result<bool, Error> {
        let Some(key) = &record.key else {
            return Ok(false);
        };
        let kind = self.kind(id);
        let stored = match kind {
            StoreKind::KeyValue | StoreKind::Plain | StoreKind::Buffer => self.get(id, key)?,
            StoreKind::Versioned { .. } => self
                .version(id, key, Some(record.timestamp))?
                .and_then(|version| version.value),
            StoreKind::Window { .. } | StoreKind::Session { .. } => {
                let Some((length, suffix)) = kind.split(key) else {
                    return Ok(false);
                };
                self.window(id, &key[..length], suffix)?
            }
        };

        let stamped = |value: Bytes| {
            if kind.is_stamped() {
                layout::stamped(record.timestamp, &value)
            } else {
                value
            }
        };
        Ok(stored == record.value.clone().map(stamped))
    }

    /// Whether the backend has no entry of a store.
    pub(crate) fn is_empty(&self, id: StoreId) -> bool {
        let store = &self.stores[id.0];
        self.state
            .backend
            .scan(
                store.backend_key(&[]),
                store.backend_end(),
                Order::Ascending,
            )
            .next()
            .is_none()
    }

    /// Empties a store, together with what was written since the last commit.
    pub(crate) fn clear(&mut self, id: StoreId) -> Result<(), Error> {
        let partition = self.partition;
        let store = &mut self.stores[id.0];
        store.writes.clear();
        (store.pending_bytes, store.saved_observed) = (0, None);
        store.groups.clear();
        store.lookups.clear();
        store.segments.clear();
        store.segment_keys = SegmentKeys::default();
        (store.observed, store.flushed) = (-1, -1);
        (store.operator_state, store.operator_state_changed) = (None, false);

        let name = &store.spec.name;
        let rows = [
            MetaRow::Changelog { name, partition },
            MetaRow::Identity { name, partition },
            MetaRow::OperatorState { name, partition },
            MetaRow::Observed { name, partition },
        ];
        let mut entries: Vec<_> = rows.iter().map(|row| (row.key(), None)).collect();
        sort_entries(&mut entries);
        self.state.write(WriteBatch {
            cleared: vec![(store.backend_key(&[]), store.backend_end())],
            entries,
        })
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// The names of the stores that have changelogs, with the topics.
    pub(crate) fn changelogs(&self) -> impl Iterator<Item = (&str, &Arc<str>)> {
        self.stores
            .iter()
            .filter_map(|store| Some((&*store.spec.name, store.changelog.as_ref()?)))
    }
}

pub(crate) fn changelog_topic(application_id: &str, store: &str) -> Arc<str> {
    format!("{application_id}-{store}-changelog").into()
}
