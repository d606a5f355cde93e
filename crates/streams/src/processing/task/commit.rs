//! What a task hands to its owner for a commit, and what it writes to its state afterwards.

use super::{Progress, Task};
use crate::{
    model::{error::Error, record::OutputRecord},
    processing::engine::HeldBack,
    state::{
        backend::WriteBatch,
        store::{MetaRow, layout},
    },
};
use client::TopicPartition;
use std::{collections::BTreeMap, sync::Arc};

/// What must be sent and committed before the state may follow.
#[derive(Debug)]
pub struct Commit {
    /// Records for output topics and changelogs.
    pub records: Vec<OutputRecord>,
    /// The next offset of each input partition.
    pub offsets: Vec<(TopicPartition, i64)>,
    writes: WriteBatch,
}

impl Task {
    /// The changelogs of the task's stores, with the offset up to which the state has them.
    pub fn changelogs(&self) -> Result<Vec<(TopicPartition, Option<i64>)>, Error> {
        let offset = |(name, topic): (&str, &Arc<str>)| {
            let restored = self.engine.stores.state().restored(name, self.partition)?;
            let at = TopicPartition::new(Arc::clone(topic), self.partition);
            Ok((at, restored.map(|restored| restored.offset)))
        };
        self.engine.stores.changelogs().map(offset).collect()
    }

    /// How many changes of stores wait for the next commit. They take memory until then.
    pub fn uncommitted(&self) -> usize {
        self.engine.stores.uncommitted() + self.engine.held.records
    }

    /// Estimates the size of these changes, in bytes.
    pub fn uncommitted_bytes(&self) -> usize {
        self.engine.stores.uncommitted_bytes() + self.engine.held.bytes
    }

    /// Cancels the async calls, so that the last commit can end before their records. The task must
    /// take no more input. Returns `false` if those records cannot be taken back.
    pub(crate) fn cancel_calls(&mut self) -> bool {
        // A watermark may already count on them, and close their windows with the commit.
        if self.has_clocks() {
            return false;
        }
        let Some((unread, stream_time)) = self.engine.stages.cancel() else {
            return false;
        };
        for input in &mut self.inputs.partitions {
            if let Some(offset) = unread.get(&input.at) {
                input.position = Some(*offset);
            }
            input.processed_time = input.processed_time.min(stream_time);
            input.time = input.processed_time;
        }
        true
    }

    pub(crate) fn has_cancelled_calls(&self) -> bool {
        self.engine.stages.is_cancelled
    }

    /// Sends on what caches hold back, and gives everything that belongs to the commit. The task
    /// rests until [`committed`](Self::committed) gets it back.
    ///
    /// Blocks the thread until all async calls have ended, unless [`drain`](Self::drain) has seen
    /// to that.
    pub fn prepare_commit(&mut self) -> Result<Commit, Error> {
        assert!(!self.committing, "a task has one commit at a time");
        self.limit_results(None);
        let mut records = Vec::new();
        while let Progress::AwaitsCalls { .. } =
            self.drain(self.engine.clocks.wall_time, None, &mut records)?
        {
            self.engine.host.wait();
        }

        self.committing = true;
        self.engine.held = HeldBack::default();
        records.extend(self.engine.stores.take_log());
        let partitions = &self.inputs.partitions;
        let offsets = partitions
            .iter()
            .filter_map(|partition| Some((partition.at.clone(), partition.position?)));
        Ok(Commit {
            records,
            offsets: offsets.collect(),
            writes: self.engine.stores.take_writes(),
        })
    }

    /// Writes the state of a commit whose records and offsets are safe.
    ///
    /// `changelog_ends` has, for each changelog topic that got records, the offset after the last
    /// one.
    pub fn committed(
        &mut self,
        commit: Commit,
        changelog_ends: &BTreeMap<Arc<str>, i64>,
    ) -> Result<(), Error> {
        let writes = self.end_commit(commit, changelog_ends);
        self.engine
            .stores
            .state()
            .write(writes)
            .inspect_err(|_| self.committing = true)
    }

    /// As [`committed`](Self::committed), for a caller that writes the state of several tasks at
    /// once. The task must take no step before the result is written.
    pub(crate) fn end_commit(
        &mut self,
        commit: Commit,
        changelog_ends: &BTreeMap<Arc<str>, i64>,
    ) -> WriteBatch {
        let mut writes = commit.writes;
        let mut rows = Vec::new();
        for partition in &self.inputs.partitions {
            let Some(position) = partition.position else {
                continue;
            };
            let row = MetaRow::Input {
                topic: &partition.at.topic,
                partition: partition.at.partition,
            };
            rows.push((
                row.key(),
                Some(layout::row([position, partition.processed_time])),
            ));
        }

        for (name, topic) in self.engine.stores.changelogs() {
            if let Some(end) = changelog_ends.get(topic) {
                let row = MetaRow::Changelog {
                    name,
                    partition: self.partition,
                };
                rows.push((
                    row.key(),
                    Some(layout::row([*end, self.engine.clocks.wall_time])),
                ));
            }
        }

        layout::add_rows(&mut writes, rows);
        self.committing = false;
        writes
    }

    pub(super) fn read_positions(&mut self) -> Result<(), Error> {
        for partition in &mut self.inputs.partitions {
            let row = MetaRow::Input {
                topic: &partition.at.topic,
                partition: partition.at.partition,
            };
            let found = self.engine.stores.state().get(&row.key())?;
            if let Some([position, time]) = found.and_then(|row| layout::numbers(&row)) {
                partition.position = Some(position);
                (partition.time, partition.processed_time) = (time, time);
                self.engine.stages.restore_stream_time(time);
            }
        }
        Ok(())
    }
}
