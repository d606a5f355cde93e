//! Keeps local copies of the tables of one journal.
//!
//! Nothing follows the topics in the background. Each call reads what has come since the last.
use crate::{
    Error, Follower, Loss, Result, RowCodec, RowRecord, Snapshot, Step, TableId, TableState,
    TopicIdentity,
    copy::{IndexList, LocalCopy, Namespace, Origin, RecordMark, Upserts},
    log::{JournalTail, Log},
    rows::Packer,
};
use client::{Cluster, consumer::ConsumedRecord};
use std::{collections::BTreeMap, sync::Arc};

/// A copy that has missed a tombstone starts again. Another can expire even then.
const COPY_ATTEMPTS: u32 = 3;

/// What a reader needs from its server.
pub trait ReaderHost: Sync {
    /// Returns where the copy of a table lies.
    fn namespace(&self, table: &TableId) -> Arc<dyn Namespace>;

    /// Returns the indexes that the copy should have, if any, and the codec that they refer to.
    fn indexes(&self, table: &TableId) -> Option<(Arc<RowCodec>, IndexList)>;
}

/// Reads the tables of one journal. Its calls can be dropped at any point, and block on the disk.
#[derive(Debug)]
pub struct Reader {
    journal: Log,
    tail: JournalTail,
    copies: BTreeMap<TableId, TableCopy>,
}

#[derive(Debug)]
struct TableCopy {
    /// Its checkpoint counts the records that it has applied, and those that are known to have been
    /// superfluous.
    rows: LocalCopy<u64>,
    position: i64,
}

type Tables = BTreeMap<TableId, Arc<RowCodec>>;

impl Reader {
    /// Returns a reader that has read nothing.
    pub fn new(cluster: &Cluster, journal: &TopicIdentity) -> Self {
        Self {
            journal: Log::new(cluster, journal),
            tail: JournalTail::default(),
            copies: BTreeMap::new(),
        }
    }

    /// Returns some tables at one moment, which has every commit that was acknowledged before.
    pub async fn snapshots(
        &mut self,
        tables: &Tables,
        host: &dyn ReaderHost,
    ) -> Result<BTreeMap<TableId, Snapshot>> {
        self.journal.check_identity().await?;

        let mut attempts = 1;
        loop {
            let mut indexes = Vec::new();
            for (id, codec) in tables {
                indexes.push(self.prepare_copy(id, codec, host).await?);
            }
            let follower = self.catch_up(tables).await?;

            // Each table is looked at, so that all wrong copies start again together.
            let mut found = Vec::new();
            for (id, wanted) in tables.keys().zip(&indexes) {
                self.copy_of(id).rows.update_indexes(wanted).await?;
                found.push(
                    self.verified_snapshot(id, &follower, host)
                        .map(|it| (id.clone(), it)),
                );
            }
            match found.into_iter().collect() {
                Err(Error::Loss(Loss::Shortened(_))) if attempts < COPY_ATTEMPTS => attempts += 1,
                outcome => return outcome,
            }
        }
    }

    /// Whether the last moment that it has seen has a held table.
    pub fn has_holds(&self) -> bool {
        self.tail
            .moment
            .tables
            .values()
            .any(|it| it.held_at.is_some())
    }

    /// Closes the copies of the tables that are no longer wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(&TableId) -> bool) {
        self.copies.retain(|id, _| is_wanted(id));
    }

    /// Opens the copy of a table unless it is open, and returns the indexes that it should have.
    async fn prepare_copy(
        &mut self,
        id: &TableId,
        codec: &Arc<RowCodec>,
        host: &dyn ReaderHost,
    ) -> Result<IndexList> {
        let (format, indexes) = host.indexes(id).unwrap_or((Arc::clone(codec), Vec::new()));
        let definition = codec.copy_definition();
        if let Some(copy) = self.copies.get_mut(id)
            && copy.rows.origin().definition == definition
        {
            return copy.rows.set_format(format).map(|()| indexes);
        }

        // Only the latest moment tells the table's topic.
        self.catch_up(&Tables::new()).await?;
        let state = self.tail.moment.tables.get(id).ok_or(Error::Dropped)?;
        if let Some(error) = &state.error {
            return Err(Error::Stopped(error.clone()));
        }
        self.log_of(id).check_identity().await?;

        let cluster = &self.journal.cluster;
        let namespace = host.namespace(id);
        let origin = Origin::look_up(cluster, &state.topic.name, definition).await?;
        let mut rows =
            LocalCopy::open(cluster, &*namespace, origin.clone(), format.clone(), 0).await?;

        // A copy is ahead of the moment if the journal has lost its end.
        if rows.origin().next_offset(0) > state.partition().end {
            namespace.replace().map_err(Error::Disk)?;
            rows = LocalCopy::open(cluster, &*namespace, origin, format, 0).await?;
        }
        let position = rows.origin().next_offset(0);
        self.copies.insert(id.clone(), TableCopy { rows, position });
        Ok(indexes)
    }

    async fn catch_up(&mut self, tables: &Tables) -> Result<Follower> {
        let mut follower = Follower::default();
        for id in tables.keys() {
            follower.follow(id.clone(), *self.copies[id].rows.checkpoint());
        }
        follower.take_moment(self.tail.moment_offset, &self.tail.moment);

        loop {
            if follower.is_recent() {
                self.check_hold(tables, &follower)?;
            }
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
                    self.check_running(tables, &follower, until).await?;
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
        Ok(follower)
    }

    /// Fails if a copy has passed the moment at which another table is held.
    fn check_hold(&self, tables: &Tables, follower: &Follower) -> Result<()> {
        for id in tables.keys().filter(|_| follower.hold().is_some()) {
            if self.copies[id].position > follower.target(id)?.partition().end {
                return Err(Error::PastHold);
            }
        }
        Ok(())
    }

    /// Waits until the journal reaches an offset. Fails if only a repair would bring it there.
    async fn check_running(&self, tables: &Tables, follower: &Follower, until: i64) -> Result<()> {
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
        // A hold can last for hours, and the readers of other tables need this one meanwhile.
        if follower.hold().is_some() && follower.is_recent() {
            return Err(Error::NoCommonMoment);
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
        let end = follower.target(id)?.partition().end;
        if self.copies[id].position >= end {
            return self.copy_of(id).rows.flush();
        }

        // The codec can have a version that its transaction never commits.
        let versions = self.tail.versions(id, self.state_of(id).version);
        let packer = Packer::new(versions.as_ref());
        let copy = self.copy_of(id);
        log.check_identity().await?;

        let apply = |records: &[ConsumedRecord]| {
            let Some(last) = records.last() else {
                return Ok(());
            };
            let mut upserts = Upserts::new();
            let mut offsets = Vec::with_capacity(records.len());
            for record in records {
                let Some(row) = RowRecord::read(record) else {
                    continue;
                };
                offsets.push(record.offset);
                upserts.insert(codec.copy_key(&row.key)?, packer.pack(&row)?);
            }

            let counted = copy.rows.checkpoint() + offsets.len() as u64;
            copy.rows.apply(upserts, RecordMark::of(last), counted)?;
            for offset in offsets {
                follower.count_record(id, offset);
            }
            Ok(())
        };
        log.read(&mut copy.position, end, apply).await?;
        copy.rows.flush()
    }

    /// Returns a table that has caught up. A copy that has missed records must have as many rows
    /// as the moment says. It has more if a tombstone has expired, and fewer if a row was deleted.
    fn verified_snapshot(
        &mut self,
        id: &TableId,
        follower: &Follower,
        host: &dyn ReaderHost,
    ) -> Result<Snapshot> {
        let state = follower.target(id)?.clone();
        let wanted = state.partition();
        let copy = &mut self.copy_of(id).rows;
        let rows = copy.snapshot()?;

        let count_rows = || rows.rows().map(|it| it.map(|_| 1)).sum::<Result<u64>>();
        if *copy.checkpoint() < wanted.records && count_rows()? != wanted.rows {
            self.copies.remove(id);
            host.namespace(id).replace().map_err(Error::Disk)?;
            return Err(self.log_of(id).shortened());
        }
        *copy.checkpoint_mut() = wanted.records;

        Ok(Snapshot {
            rows,
            versions: self.tail.versions(id, state.version).map(Arc::new),
            moment_offset: follower.hold().unwrap_or(self.tail.moment_offset),
            source_warning: self.tail.moment.warning.clone(),
            state,
        })
    }

    fn copy_of(&mut self, id: &TableId) -> &mut TableCopy {
        self.copies
            .get_mut(id)
            .expect("each wanted table has a copy")
    }

    fn state_of(&self, id: &TableId) -> &TableState {
        &self.tail.moment.tables[id]
    }

    fn log_of(&self, id: &TableId) -> Log {
        Log::new(&self.journal.cluster, &self.state_of(id).topic)
    }
}
