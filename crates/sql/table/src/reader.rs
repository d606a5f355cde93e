//! Keeps local copies of the tables of one journal.
//!
//! Nothing follows the topics in the background. Each call reads what has come since the last.
use crate::{
    Error, Follower, Loss, Result, RowCodec, Snapshot, Step, TableId, TableState, TopicIdentity,
    VERSION_HEADER, header_version,
    indexes::{Indexes, TableIndex},
    log::{JournalTail, Log},
    rows::sort_key,
    snapshot::EntryCodec,
};
use bytes::Bytes;
use client::{Cluster, consumer::ConsumedRecord};
use std::{collections::BTreeMap, fmt, sync::Arc};
use streams::{BoxError, State, backend::WriteBatch};

/// A copy that has missed a tombstone starts again. Another can expire even then.
const COPY_ATTEMPTS: u32 = 3;

/// Records of this size become a sorted file at once. Smaller writes also go to the backend's
/// journal, and so take twice the space.
const INGEST_BYTES: usize = 4 << 20;

/// An empty place for the copy of one table.
#[derive(Debug)]
pub struct CopySpace {
    /// Takes the rows.
    pub state: State,
    /// Is dropped with the copy, and can delete it then.
    pub guard: Box<dyn fmt::Debug + Send + Sync>,
}

/// Provides the places for copies.
pub type OpenSpace = Box<dyn Fn() -> Result<CopySpace, BoxError> + Send + Sync>;

/// Reads the tables of one journal. Its calls can be dropped at any point, and block on the disk.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct Reader {
    journal: Log,
    tail: JournalTail,
    open_space: OpenSpace,
    copies: BTreeMap<TableId, LocalCopy>,
}

struct LocalCopy {
    entries: Entries,
    position: i64,
    /// The records that it has applied, and those that are known to have been superfluous.
    counted: u64,
}

/// The rows of a copy, of which the latest may still be in memory.
struct Entries {
    space: CopySpace,
    codec: EntryCodec,
    indexes: Indexes,
    pending: BTreeMap<Bytes, Option<Bytes>>,
    pending_bytes: usize,
}

type Tables = BTreeMap<TableId, Arc<RowCodec>>;

impl Reader {
    /// Returns a reader that has read nothing.
    pub fn new(cluster: &Cluster, journal: &TopicIdentity, open_space: OpenSpace) -> Self {
        Self {
            journal: Log::new(cluster, journal),
            tail: JournalTail::default(),
            open_space,
            copies: BTreeMap::new(),
        }
    }

    /// Returns some tables at one moment, which has every commit that was acknowledged before.
    pub async fn snapshots(&mut self, tables: &Tables) -> Result<BTreeMap<TableId, Snapshot>> {
        self.journal.check_identity().await?;

        let mut attempts = 1;
        loop {
            self.catch_up(tables).await?;

            // Each table is looked at, so that all wrong copies start again together.
            let found = Vec::from_iter(
                tables
                    .keys()
                    .map(|id| Ok((id.clone(), self.verified_snapshot(id)?))),
            );
            match found.into_iter().collect() {
                Err(Error::Loss(Loss::Shortened(_))) if attempts < COPY_ATTEMPTS => attempts += 1,
                outcome => return outcome,
            }
        }
    }

    /// Does one step towards a copy of a table with just these indexes, which later snapshots then
    /// have. Returns `false` if no step was left, or if the table has no copy.
    pub fn update_indexes(&mut self, table: &TableId, wanted: &[TableIndex]) -> Result<bool> {
        let Some(LocalCopy { entries, .. }) = self.copies.get_mut(table) else {
            return Ok(false);
        };
        entries
            .indexes
            .update(wanted, &entries.codec, entries.space.state.backend())
    }

    /// Deletes the copies of the tables that are no longer wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(&TableId) -> bool) {
        self.copies.retain(|id, _| is_wanted(id));
    }

    async fn catch_up(&mut self, tables: &Tables) -> Result<()> {
        let mut follower = Follower::default();
        for id in tables.keys() {
            if !self.copies.contains_key(id) {
                let space = (self.open_space)().map_err(Error::Disk)?;
                self.copies.insert(
                    id.clone(),
                    LocalCopy {
                        entries: Entries::new(space),
                        position: 0,
                        counted: 0,
                    },
                );
            }
            follower.follow(id.clone(), self.copies[id].counted);
        }
        follower.take_moment(self.tail.moment_offset, &self.tail.moment);

        loop {
            let step = follower.step(self.tail.position, &|id| self.copies[id].position)?;
            match step {
                Step::ListJournalEnd(isolation) => {
                    let end = self.journal.end(isolation).await?;
                    if end < self.tail.position {
                        self.journal.check_reaches(self.tail.position).await?;
                    }
                    follower.take_journal_end(end, self.tail.position);
                }
                Step::ReadJournal { until } => {
                    self.check_running(tables, until).await?;
                    self.tail.read(&self.journal, until).await?;
                    follower.take_moment(self.tail.moment_offset, &self.tail.moment);
                }
                Step::ReadRows => {
                    for (id, codec) in tables {
                        self.read_rows(id, codec, &mut follower).await?;
                    }
                }
                Step::Show => break,
            }
        }

        // A copy must not hide that its topic is gone, which a restart would reveal.
        for id in tables.keys() {
            self.log_of(id).check_identity().await?;
        }
        Ok(())
    }

    /// Waits until the journal reaches an offset. Fails if only a repair would bring it there.
    async fn check_running(&self, tables: &Tables, until: i64) -> Result<()> {
        let states = || {
            tables
                .keys()
                .filter_map(|id| self.tail.moment.tables.get(id))
        };

        // The follower asks for one more record when it has the latest moment, and cannot show it.
        if until != self.tail.position + 1 {
            return Ok(());
        }
        if let Some(error) = states().find_map(|it| it.error.clone()) {
            return Err(Error::Stopped(error));
        }
        if states().any(|it| it.has_later_rows) {
            self.journal.until_stable(until).await?;
        }
        Ok(())
    }

    async fn read_rows(
        &mut self,
        id: &TableId,
        codec: &RowCodec,
        follower: &mut Follower,
    ) -> Result<()> {
        let log = self.log_of(id);
        let end = self.state_of(id).partition().end;
        let copy = self
            .copies
            .get_mut(id)
            .expect("each wanted table has a copy");
        if copy.position < end {
            log.check_identity().await?;
        }

        let apply = |records: &[ConsumedRecord]| {
            copy.entries.add(records, codec)?;
            copy.counted += records.len() as u64;
            for record in records {
                follower.count_record(id, record.offset);
            }
            Ok(())
        };
        log.read(&mut copy.position, end, apply).await?;
        copy.entries.flush()
    }

    /// Returns a table that has caught up. A copy that has missed records must have as many rows
    /// as the moment says. It has more if a tombstone has expired, and fewer if a row was deleted.
    fn verified_snapshot(&mut self, id: &TableId) -> Result<Snapshot> {
        let state = self.state_of(id).clone();
        let wanted = state.partition();
        let copy = self
            .copies
            .get_mut(id)
            .expect("each wanted table has a copy");
        let snapshot = Snapshot {
            versions: self.tail.versions(id, state.version).map(Arc::new),
            moment_offset: self.tail.moment_offset,
            source_warning: self.tail.moment.warning.clone(),
            ..copy.entries.snapshot(state)?
        };

        if copy.counted < wanted.records && snapshot.count_rows()? != wanted.rows {
            self.copies.remove(id);
            return Err(self.log_of(id).shortened());
        }
        copy.counted = wanted.records;
        Ok(snapshot)
    }

    fn state_of(&self, id: &TableId) -> &TableState {
        &self.tail.moment.tables[id]
    }

    fn log_of(&self, id: &TableId) -> Log {
        Log::new(&self.journal.cluster, &self.state_of(id).topic)
    }
}

impl Entries {
    fn new(space: CopySpace) -> Self {
        Self {
            space,
            codec: EntryCodec::default(),
            indexes: Indexes::default(),
            pending: BTreeMap::new(),
            pending_bytes: 0,
        }
    }

    /// After an error, the same records can be added again.
    fn add(&mut self, records: &[ConsumedRecord], codec: &RowCodec) -> Result<()> {
        for record in records {
            let header = record.headers.iter().find(|it| it.key == VERSION_HEADER);
            let version = header.and_then(|it| header_version(it.value.as_deref()?));
            let (Some(version), Some(key)) = (version, &record.key) else {
                return Err(Loss::ForeignRecords(record.at.topic.to_string()).into());
            };

            let row = record.value.as_deref();
            let entry = row.map(|row| self.codec.encode(version, key, row));
            self.pending
                .insert(sort_key(&codec.decode_key(key)?), entry);
            self.pending_bytes += 2 * size_of::<Bytes>() + key.len() + row.map_or(0, <[u8]>::len);
        }

        if self.pending_bytes >= INGEST_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    /// After an error, the entries are still pending.
    fn flush(&mut self) -> Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }

        let backend = self.space.state.backend();
        let entries = self
            .indexes
            .with_entries(&self.pending, &self.codec, backend)?;
        let batch = WriteBatch {
            cleared: Vec::new(),
            entries: entries.into_iter().collect(),
        };
        if self.pending_bytes >= INGEST_BYTES {
            backend.ingest(batch).map_err(Error::Disk)?;
        } else {
            backend.write(batch).map_err(Error::Disk)?;
        }

        self.pending.clear();
        self.pending_bytes = 0;
        Ok(())
    }

    fn snapshot(&mut self, state: TableState) -> Result<Snapshot> {
        self.flush()?;
        Ok(Snapshot {
            entries: Some(self.space.state.backend().snapshot().into()),
            entry_codec: self.codec.clone(),
            indexes: self.indexes.clone(),
            state,
            ..Snapshot::default()
        })
    }
}
