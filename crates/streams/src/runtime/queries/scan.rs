//! Merges the partitions of a store in order, with one page of each in memory.

use super::{
    Queries, QueryError,
    local::{PageRequest, PageResponse, QueriedStore},
    routing,
};
use crate::{
    model::{record::Datum, serde::waiting::without_waiting, windows::inclusive},
    state::{
        backend::Order,
        store::{Format, KeyRange, Page, Selection, StoreKind, StoredEntry, decode},
    },
};
use base::CollectOrdered;
use bytes::Bytes;
use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    fmt,
    ops::RangeBounds,
    pin::Pin,
};
use tokio::task::JoinSet;

/// The pages of all partitions of a scan have this size together.
const SCAN_BYTES: usize = 1 << 20;
const MIN_PAGE_BYTES: usize = 4 << 10;
const MAX_PAGE_BYTES: usize = 256 << 10;
/// How many pages a scan requests at once.
const CONCURRENT_PAGES: usize = 8;

/// The entries that a query selects. Nothing is read before [`next`](Self::next) or
/// [`take`](Self::take).
///
/// Keys come in the order of their bytes, over all partitions. Stores with times keep an order only
/// for one key, whose entries come by time.
///
/// A scan holds about 1 MiB, and at least one entry of each partition. It is no snapshot: a commit
/// during the scan shows in the keys that were not read yet. No key is missed or repeated because
/// of a commit or a rebalance.
#[must_use = "a scan reads nothing until it is awaited"]
pub struct Scan<K, V> {
    merge: Merge,
    format: Format<K, V>,
    /// An entry that could not be decoded because of an outage. It comes next.
    undecoded: Option<Merged>,
}

/// An entry of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreEntry<K, V> {
    /// The key, without a window.
    pub key: K,
    /// The value.
    pub value: V,
    /// The timestamp of the value. Sessions and the key-value stores of processors have none.
    pub timestamp: Option<i64>,
    /// The start of the window or session, or the time from which the version is valid.
    pub start: Option<i64>,
    /// The end of the session, or the time at which the version was replaced.
    pub end: Option<i64>,
    /// The partition that has it; -1 in a global table.
    pub partition: i32,
    /// How many records the standby lacked that it was read from. `None` if it came from the active
    /// task.
    pub lag: Option<u64>,
}

/// Where a scan reads.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) queries: Queries,
    pub(super) store: QueriedStore,
    pub(super) partitions: Partitions,
    pub(super) max_lag: Option<u64>,
}

#[derive(Clone, Copy)]
pub(super) enum Partitions {
    /// The partition of the key if only one key is read, and else all.
    ByKey,
    One(i32),
    All,
    Local,
}

impl<K: Datum, V: Datum> Scan<K, V> {
    pub(super) fn new(
        source: Source,
        keys: Result<KeyRange, QueryError>,
        format: Format<K, V>,
    ) -> Self {
        let is_versioned = matches!(source.store.spec.kind, StoreKind::Versioned { .. });
        let from = if is_versioned { i64::MAX } else { i64::MIN };
        let selection = keys.map(|keys| Selection {
            keys,
            times: from..=i64::MAX,
            order: Order::Ascending,
        });
        Self {
            merge: Merge::new(source, selection),
            format,
            undecoded: None,
        }
    }

    /// Selects the windows that start in this range, or the sessions or versions that overlap it.
    /// Times are milliseconds since 1970. Without it, a scan has all windows and sessions, and the
    /// latest versions. The scan begins anew.
    pub fn times(self, times: impl RangeBounds<i64>) -> Self {
        self.select(|selection, store| match store.spec.kind {
            StoreKind::KeyValue | StoreKind::Plain | StoreKind::Buffer => {
                Err(store
                    .invalid("it has neither windows nor versions, so it cannot be read by time"))
            }
            _ => Ok(Selection {
                times: inclusive(&times),
                ..selection
            }),
        })
    }

    /// Reverses the order. The scan begins anew.
    pub fn descending(self) -> Self {
        self.select(|selection, _| {
            Ok(Selection {
                order: Order::Descending,
                ..selection
            })
        })
    }

    fn select(
        self,
        change: impl FnOnce(Selection, &QueriedStore) -> Result<Selection, QueryError>,
    ) -> Self {
        let Merge {
            source, selection, ..
        } = self.merge;
        let selection = selection.and_then(|selection| change(selection, &source.store));
        Self {
            merge: Merge::new(source, selection),
            format: self.format,
            undecoded: None,
        }
    }

    /// Returns the next entry, or `None` at the end. If the call is dropped, or fails because a
    /// partition or a schema registry is not available, the next call goes on where it was.
    pub async fn next(&mut self) -> Result<Option<StoreEntry<K, V>>, QueryError> {
        let next = match self.undecoded.take() {
            None => self.merge.next().await?,
            undecoded => undecoded,
        };
        let Some(merged) = next else { return Ok(None) };
        let decoded = without_waiting(|| decode_entry(&self.format, &merged));
        if decoded.as_ref().is_err_and(QueryError::is_retriable) {
            self.undecoded = Some(merged);
        }
        decoded.map(Some)
    }

    /// Returns the first entries, up to `limit`.
    pub async fn take(mut self, limit: usize) -> Result<Vec<StoreEntry<K, V>>, QueryError> {
        let mut entries = Vec::new();
        while entries.len() < limit {
            let Some(entry) = self.next().await? else {
                break;
            };
            entries.push(entry);
        }
        Ok(entries)
    }
}

pub(super) fn decode_entry<K: Datum, V: Datum>(
    format: &Format<K, V>,
    merged: &Merged,
) -> Result<StoreEntry<K, V>, QueryError> {
    let entry = &merged.0;
    let partition = merged.1;
    let lag = merged.2;
    let Format { name, keys, values } = format;
    let key = decode(keys, name, &entry.key).map_err(|failure| QueryError::serde(name, failure))?;
    let value =
        decode(values, name, &entry.value).map_err(|failure| QueryError::serde(name, failure))?;
    let timestamp = entry.timestamp;
    let start = entry.start;
    let end = entry.end;
    Ok(StoreEntry {
        key,
        value,
        timestamp,
        start,
        end,
        partition,
        lag,
    })
}

impl<K, V> fmt::Debug for Scan<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Scan({})", self.format.name)
    }
}

/// A scan of bytes.
struct Merge {
    source: Source,
    selection: Result<Selection, QueryError>,
    /// `None` before the first call.
    partitions: Option<HashMap<i32, Buffered>>,
    /// The place of the next entry of each partition that has one.
    heads: BTreeSet<(Bytes, i32)>,
    /// The partitions that need a page before it is known which entry comes next.
    drained: BTreeSet<i32>,
}

/// What is left of a partition's page.
#[derive(Default)]
struct Buffered {
    entries: VecDeque<StoredEntry>,
    next: Option<Bytes>,
    lag: Option<u64>,
}

/// An entry with its partition and the lag of its standby.
type Merged = (StoredEntry, i32, Option<u64>);

impl Merge {
    fn new(source: Source, selection: Result<Selection, QueryError>) -> Self {
        Self {
            source,
            selection,
            partitions: None,
            heads: BTreeSet::new(),
            drained: BTreeSet::new(),
        }
    }

    /// The future is boxed, so that it is compiled here and not in each program that polls it.
    fn next(
        &mut self,
    ) -> Pin<Box<dyn Future<Output = Result<Option<Merged>, QueryError>> + Send + '_>> {
        Box::pin(async move {
            if let Err(error) = &mut self.selection {
                return Err(std::mem::replace(
                    error,
                    self.source.store.invalid("this scan has failed before"),
                ));
            }

            while self.partitions.is_none() || !self.drained.is_empty() {
                Box::pin(self.fetch()).await?;
            }
            let is_descending = self
                .selection
                .as_ref()
                .is_ok_and(|selection| selection.order == Order::Descending);
            let head = if is_descending {
                self.heads.pop_last()
            } else {
                self.heads.pop_first()
            };
            let Some((_, partition)) = head else {
                return Ok(None);
            };

            let buffered = self.buffered(partition);
            let entry = buffered.entries.pop_front();
            let lag = buffered.lag;
            self.note_head(partition);
            Ok(entry.map(|entry| (entry, partition, lag)))
        })
    }

    /// Fetches the next page of some drained partitions.
    async fn fetch(&mut self) -> Result<(), QueryError> {
        let Ok(selection) = &self.selection else {
            return Ok(());
        };
        if self.partitions.is_none() {
            self.drained = self
                .source
                .partitions(&selection.keys)?
                .into_iter()
                .collect_set();
        }

        let begin = || {
            self.drained
                .iter()
                .map(|partition| (*partition, Buffered::default()))
                .collect()
        };
        let partitions = self.partitions.get_or_insert_with(begin);
        let source = &self.source;
        let request = |partition: &i32| PageRequest {
            store: source.store.clone(),
            partition: *partition,
            selection: selection.clone(),
            after: partitions
                .get(partition)
                .and_then(|buffered| buffered.next.clone()),
            max_bytes: (SCAN_BYTES / partitions.len()).clamp(MIN_PAGE_BYTES, MAX_PAGE_BYTES),
            max_lag: source.max_lag,
        };

        let requests: Vec<PageRequest> = self
            .drained
            .iter()
            .take(CONCURRENT_PAGES)
            .map(request)
            .collect();
        let is_local_lookup = |request: &PageRequest| {
            request.is_lookup()
                && source
                    .queries
                    .shared()
                    .is_ok_and(|shared| request.replica(&shared).is_ok())
        };

        if requests.len() == 1 || requests.iter().all(is_local_lookup) {
            for request in &requests {
                let fetched = routing::fetch(&self.source.queries, request).await?;
                self.add_page(request.partition, fetched);
            }
            return Ok(());
        }

        let mut fetches = JoinSet::new();
        for request in requests {
            let queries = source.queries.clone();
            fetches.spawn(
                async move { (request.partition, routing::fetch(&queries, &request).await) },
            );
        }

        while let Some(joined) = fetches.join_next().await {
            let (partition, fetched) = joined.map_err(|error| QueryError::State(error.into()))?;
            self.add_page(partition, fetched?);
        }
        Ok(())
    }

    fn add_page(&mut self, partition: i32, (page, lag): (Page, Option<u64>)) {
        *self.buffered(partition) = Buffered {
            entries: page.entries.into(),
            next: page.next,
            lag,
        };
        self.drained.remove(&partition);
        self.note_head(partition);
    }

    fn note_head(&mut self, partition: i32) {
        let buffered = self.buffered(partition);
        let has_more_pages = buffered.next.is_some();
        if let Some(place) = buffered.entries.front().map(|entry| entry.place.clone()) {
            self.heads.insert((place, partition));
        } else if has_more_pages {
            self.drained.insert(partition);
        }
    }

    fn buffered(&mut self, partition: i32) -> &mut Buffered {
        self.partitions
            .get_or_insert_default()
            .entry(partition)
            .or_default()
    }
}

impl Source {
    /// Reads a key from this instance, without the buffers of a merge. Returns `None` if that takes
    /// a scan: the key can have several entries, or its partition is not served here.
    pub(super) fn look_up_here(&self, key: Bytes) -> Option<Result<Option<Merged>, QueryError>> {
        let shared = self
            .queries
            .shared()
            .ok()
            .filter(|_| matches!(self.partitions, Partitions::ByKey))?;
        let partition = self.store.partition_of(&shared, &key);
        let request = PageRequest {
            store: self.store.clone(),
            partition,
            selection: Selection {
                keys: KeyRange::key(key),
                times: i64::MIN..=i64::MAX,
                order: Order::Ascending,
            },
            after: None,
            max_bytes: MAX_PAGE_BYTES,
            max_lag: self.max_lag,
        };

        match request.is_lookup().then(|| request.read(&shared))? {
            Ok(PageResponse::Page { mut page, lag }) => {
                Some(Ok(page.entries.pop().map(|entry| (entry, partition, lag))))
            }
            Ok(PageResponse::NotServed(_)) => None,
            Err(error) => Some(Err(QueryError::State(error.into()))),
        }
    }

    /// The partitions in which these keys are looked for.
    fn partitions(&self, keys: &KeyRange) -> Result<Vec<i32>, QueryError> {
        let shared = self.queries.shared()?;
        let mut all = self.store.partitions(&shared);
        match (self.partitions, keys.only_key()) {
            (Partitions::ByKey, Some(key)) => {
                return Ok(vec![self.store.partition_of(&shared, key)]);
            }
            (Partitions::ByKey | Partitions::All, _) => {}
            (Partitions::One(partition), _) if all.contains(&partition) => {
                return Ok(vec![partition]);
            }
            (Partitions::One(partition), _) => {
                return Err(self
                    .store
                    .invalid(format!("it has no partition {partition}, only {all:?}")));
            }
            (Partitions::Local, _) => {
                all.retain(|partition| {
                    self.store
                        .task(*partition)
                        .is_none_or(|task| shared.local_tasks.is_running(task))
                });
            }
        }
        Ok(all)
    }
}
