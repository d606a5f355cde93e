//! Routes a task's records to their tables, and decides when to commit and where to read again.
//!
//! Each table skips the records that it has. So a batch can come twice, and any doubt is settled by
//! a rewind.

use super::{
    plan::Plan,
    rows::change::{Change, Event},
    tombstones::TombstoneMode,
    writers::{Assignments, Writers},
};
use base::CollectOrdered;
use client::TopicPartition;
use connect_api::{
    Error, Result,
    connector::{Durable, SinkReply},
    loss::Fingerprint,
    progress::Progress,
    record::SinkRecord,
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// An idle task looks at its tables at most this often.
const MIN_IDLE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_WARNINGS: usize = 10;

pub(super) struct Sink {
    pub(super) assignments: Assignments,
    writers: Writers,
    commit_at: Instant,
    last_commit: Option<Instant>,
    /// Rejections that the worker does not know yet. They outlive a retriable error.
    rejected: BTreeMap<(TopicPartition, i64), String>,
    /// Tombstones.
    dropped: u64,
    unrouted: u64,
    has_deletes: bool,
}

/// Why a record was not simply taken.
enum Obstacle {
    Rejection(String),
    Rewind,
    /// A table has the offsets up to this record. A seek behind it makes the worker check that the
    /// topic still has that record.
    Comparison(Fingerprint),
}

impl Sink {
    pub(super) fn new() -> Self {
        Self {
            assignments: Assignments::new(),
            writers: Writers::default(),
            commit_at: Instant::now(),
            last_commit: None,
            rejected: BTreeMap::new(),
            dropped: 0,
            unrouted: 0,
            has_deletes: false,
        }
    }

    /// Drops all that is not committed, and reads it again.
    pub(super) fn reset(&mut self) {
        (self.writers, self.commit_at) = (Writers::default(), Instant::now());
        self.rejected.clear();
        for assignment in self.assignments.values_mut() {
            if let Some(offset) = assignment.uncommitted {
                assignment.rewind_to(offset);
            }
        }
    }

    pub(super) fn put(
        &mut self,
        plan: &Plan,
        records: &[SinkRecord],
        fingerprints: &[Fingerprint],
    ) -> Result<SinkReply> {
        match self.try_put(plan, records, fingerprints) {
            Err(error)
                if error.is_retriable()
                    && self
                        .writers
                        .open
                        .values()
                        .any(|writer| writer.table.is_stale) =>
            {
                tracing::info!(%error, "reading the uncommitted records again");
                self.reset();
                Ok(self.reply(records, 0))
            }
            reply => reply,
        }
    }

    fn try_put(
        &mut self,
        plan: &Plan,
        records: &[SinkRecord],
        fingerprints: &[Fingerprint],
    ) -> Result<SinkReply> {
        // Dead letters go first, since a commit passes their records for ever.
        if self.commit_at <= Instant::now() && self.rejected.is_empty() && !self.needs_rewind() {
            self.commit(plan)?;
        }
        if self.needs_rewind() {
            return Ok(self.reply(records, 0));
        }

        for run in records.chunk_by(|a, b| a.at == b.at) {
            let unassigned = || {
                Error::new(format!(
                    "the task has got records of {}, which is not assigned to it",
                    run[0].at
                ))
            };
            let assignment = self
                .assignments
                .get_mut(&run[0].at)
                .ok_or_else(unassigned)?;
            assignment.uncommitted.get_or_insert(run[0].offset);
            self.commit_at = self.commit_at.min(Instant::now() + plan.commit_interval);
        }

        for (index, record) in records.iter().enumerate() {
            match self.route(
                plan,
                record,
                fingerprints.get(index).map(|it| it.checksum),
                &records[index..],
            )? {
                None => {}
                Some(Obstacle::Rewind) => return Ok(self.reply(records, index)),
                Some(Obstacle::Comparison(last)) => return Ok(self.compare(records, index, last)),
                Some(Obstacle::Rejection(reason)) if plan.tolerates_errors => {
                    _ = self
                        .rejected
                        .insert((record.at.clone(), record.offset), reason);
                }
                Some(Obstacle::Rejection(reason)) => {
                    // The task is going to fail. The records before this one become visible first.
                    if let Err(error) = self.writers.commit(plan, &mut self.assignments) {
                        tracing::warn!(%error, "cannot commit the records before a bad one");
                    }
                    self.reset();
                    return Ok(SinkReply {
                        rejected: vec![(index, Error::new(reason))],
                        ..SinkReply::default()
                    });
                }
            }
        }

        if self.writers.is_full(plan) {
            self.commit_at = Instant::now();
        }
        Ok(self.reply(records, records.len()))
    }

    fn route(
        &mut self,
        plan: &Plan,
        record: &SinkRecord,
        checksum: Option<u32>,
        batch: &[SinkRecord],
    ) -> Result<Option<Obstacle>> {
        let is_tombstone = record.record.value.value.is_null();
        // A table without a primary key has tombstones without a key.
        if is_tombstone && (!plan.applies_tombstones() || record.record.key.value.is_null()) {
            self.dropped += 1;
            return Ok(None);
        }

        let (names, event) = match plan
            .tables_of(&record.record)
            .and_then(|names| Ok((names, plan.event_of(&record.record)?)))
        {
            Ok(routed) => routed,
            Err(reason) => return Ok(Some(Obstacle::Rejection(reason))),
        };
        self.unrouted += u64::from(names.is_empty());
        self.has_deletes |= matches!(event.change, Change::Delete(_));

        let mut rejection = None;
        for name in names.iter() {
            match self.write(plan, name, (record, checksum), &event, batch)? {
                None => {}
                Some(Obstacle::Rejection(reason)) => {
                    rejection = Some(Obstacle::Rejection(format!(
                        "cannot write to {name}: {reason}"
                    )));
                }
                obstacle => return Ok(obstacle),
            }
        }
        Ok(rejection)
    }

    fn write(
        &mut self,
        plan: &Plan,
        name: &str,
        (record, checksum): (&SinkRecord, Option<u32>),
        event: &Event<'_>,
        batch: &[SinkRecord],
    ) -> Result<Option<Obstacle>> {
        if !self.writers.open.contains_key(name) {
            if let Some(reason) = self.writers.prepare(
                name,
                (record.record.key.view(), event.change),
                batch,
                plan,
                &mut self.assignments,
            )? {
                return Ok(Some(Obstacle::Rejection(reason)));
            }
            if self.needs_rewind() {
                return Ok(Some(Obstacle::Rewind));
            }
        }

        let Some(writer) = self.writers.open.get_mut(name) else {
            return Ok(None);
        };
        let cursor = &writer.cursors[&record.at];
        if cursor.has(record.offset) {
            let last = cursor
                .stored
                .filter(|_| cursor.pending.is_none())
                .and_then(|stored| stored.fingerprint());
            let compared = self.assignments[&record.at].compared.map(|it| it.offset);
            return Ok(last
                .filter(|last| Some(last.offset) > compared)
                .map(Obstacle::Comparison));
        }

        let rejection = writer.write(event, &record.at, plan)?;
        self.dropped += std::mem::take(&mut writer.dropped_tombstones);
        if rejection.is_none() {
            let cursor = writer
                .cursors
                .get_mut(&record.at)
                .expect("each assignment has a cursor");
            cursor.advance(record.offset, checksum);
            cursor.follows_delete =
                !record.record.value.value.is_null() && matches!(event.change, Change::Delete(_));
        }
        Ok(rejection.map(Obstacle::Rejection))
    }

    /// Seeks behind `last`, and back with the next call, since another table may lack the records
    /// in between.
    fn compare(&mut self, records: &[SinkRecord], index: usize, last: Fingerprint) -> SinkReply {
        let mut reply = self.reply(records, index);
        let at = &records[index].at;
        let assignment = self
            .assignments
            .get_mut(at)
            .expect("the batch has only assigned partitions");
        assignment.compared = Some(last);
        assignment.rewind = reply.rewind.insert(at.clone(), last.offset + 1);
        reply
    }

    /// Returns the reply to a batch whose first `taken` records are done. The others are read
    /// again.
    fn reply(&mut self, records: &[SinkRecord], taken: usize) -> SinkReply {
        for last in records[..taken]
            .chunk_by(|a, b| a.at == b.at)
            .filter_map(<[_]>::last)
        {
            if let Some(assignment) = self
                .assignments
                .get_mut(&last.at)
                .filter(|it| it.rewind.is_none())
            {
                assignment.taken = Some(last.offset + 1);
            }
        }

        for record in &records[taken..] {
            if let Some(assignment) = self.assignments.get_mut(&record.at) {
                assignment.rewind_to(record.offset);
            }
        }

        let mut reply = SinkReply::default();
        let mut rejected = std::mem::take(&mut self.rejected);
        if !rejected.is_empty() {
            for (index, record) in records.iter().enumerate() {
                reply.rejected.extend(
                    rejected
                        .remove(&(record.at.clone(), record.offset))
                        .map(|reason| (index, Error::new(reason))),
                );
            }
        }

        reply
            .rewind
            .extend(self.assignments.iter_mut().filter_map(|(at, assignment)| {
                assignment.rewind.take().map(|offset| (at.clone(), offset))
            }));
        reply
    }

    fn commit(&mut self, plan: &Plan) -> Result<()> {
        self.writers.commit(plan, &mut self.assignments)?;
        self.assignments
            .values_mut()
            .for_each(|assignment| assignment.uncommitted = assignment.rewind);
        if plan.runs_upkeep() {
            self.writers.run_upkeep(plan);
        }
        plan.tables
            .iter()
            .try_for_each(|name| self.writers.load(name, plan, &mut self.assignments))?;
        self.commit_at =
            *self.last_commit.insert(Instant::now()) + plan.commit_interval.max(MIN_IDLE_INTERVAL);
        Ok(())
    }

    fn needs_rewind(&self) -> bool {
        self.assignments
            .values()
            .any(|assignment| assignment.rewind.is_some())
    }

    pub(super) fn call_again_at(&self) -> Instant {
        if self.needs_rewind() {
            Instant::now()
        } else {
            self.commit_at
        }
    }

    pub(super) fn durable(&self) -> Durable {
        let offsets = self.assignments.iter().filter_map(|(at, assignment)| {
            Some((at.clone(), assignment.uncommitted.or(assignment.taken)?))
        });
        if self
            .assignments
            .values()
            .all(|assignment| assignment.uncommitted.is_none())
        {
            Durable::Everything
        } else {
            Durable::Before(offsets.collect_map())
        }
    }

    pub(super) fn progress(&self, plan: &Plan) -> Progress {
        let mut progress = Progress::default();
        progress.last_contact = self.last_commit;
        progress.contact_interval = plan.commit_interval.max(MIN_IDLE_INTERVAL);
        progress.dropped_records = self.dropped + self.unrouted;
        progress.warnings = self.writers.warnings();
        if plan.has_upserts
            && plan.tombstones != TombstoneMode::Drop
            && self.dropped > 0
            && !self.has_deletes
        {
            let warning = "tombstones without a key or a route delete no rows; send deletes with \
                 iceberg.tables.cdc-field";
            progress.warnings.insert(0, warning.to_owned());
        }
        progress.warnings.truncate(MAX_WARNINGS);
        progress
    }
}
