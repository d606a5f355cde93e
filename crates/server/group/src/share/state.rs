//! The share coordinator: the core of one partition of `__share_group_state`.
//!
//! The state of a share partition is its last snapshot and the updates behind it. Updates are
//! increments under one key, so the topic must never be compacted. Instead, the log is cut before
//! the oldest snapshot that still counts, and state that does not change gets a new snapshot so
//! that it does not hold the log back.
//!
//! Two epochs fence writers. The leader epoch rises when a new leader of the partition reads the
//! state. The state epoch rises when the group coordinator initializes it again, also for a group
//! that was deleted in between.
//!
//! Writes commute: the start offset only grows, and of two states of an offset the one with the
//! higher delivery count wins, then the higher state. So a write that is repeated or arrives late
//! does no harm. Only [`Request::Rewind`] takes the state back, and it fences the writes before it.

mod operations;
mod records;

pub use operations::{Error, Extent, Operation, Prune, Request, ShareState};

use self::{operations::check_fields, records::Record};
use super::{ShareKey, StateBatch, ranges::RangeMap};
use base::{CollectOrdered, LeaderEpoch, Offset};
use coordinator::{
    Answer, Coordinator, CoordinatorRecord, EndOfTransaction, Now, Position, Producer, Refusal,
    ReplayError, ReplayResult, Token, TransitionOf,
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Snapshots of cold partitions are written in batches of about this size.
const COLD_BATCH_BYTES: usize = 256 << 10;

/// The settings that a shard goes by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StateConfig {
    /// `share.coordinator.snapshot.update.records.per.snapshot`
    pub updates_per_snapshot: i32,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`
    pub cold_snapshot_interval: Duration,
    /// `share.coordinator.state.topic.prune.interval.ms`
    pub prune_interval: Duration,
}

impl From<&config::ShareCoordinatorConfig> for StateConfig {
    fn from(config: &config::ShareCoordinatorConfig) -> Self {
        Self {
            updates_per_snapshot: config.share_coordinator_snapshot_update_records_per_snapshot,
            cold_snapshot_interval: config.share_coordinator_cold_partition_snapshot_interval_ms,
            prune_interval: config.share_coordinator_state_topic_prune_interval_ms,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Entry {
    /// Without batches.
    summary: ShareState,
    /// The delivery count and the state, in the order in which they decide.
    deliveries: RangeMap<(i16, i8)>,
    snapshot_epoch: i32,
    /// Where the last snapshot lies.
    snapshot_offset: i64,
    created_ms: i64,
    written_ms: i64,
    updates: i32,
    /// See [`Extent::is_epoch_current`].
    is_epoch_current: bool,
}

impl Entry {
    fn add(&mut self, update: &ShareState) {
        let summary = &mut self.summary;
        summary.leader_epoch = summary.leader_epoch.max(update.leader_epoch);
        if update.start_offset != Offset::NONE {
            summary.start_offset = update.start_offset;
        }
        summary.complete_count = update.complete_count;
        for batch in update.batches.iter().filter(|batch| batch.is_valid()) {
            self.deliveries.raise(
                batch.first..batch.last.next(),
                (batch.delivery_count, batch.state),
            );
        }
        self.deliveries.remove_below(summary.start_offset);
    }

    fn state(&self) -> ShareState {
        let batches = self
            .deliveries
            .iter()
            .map(|(offsets, &(delivery_count, state))| StateBatch {
                first: offsets.start,
                last: offsets.end.plus(-1),
                state,
                delivery_count,
            });
        ShareState {
            batches: batches.collect(),
            ..self.summary.clone()
        }
    }

    fn rewind(&mut self, end: Offset) {
        self.deliveries.remove_from(end);
        self.summary.start_offset = self.summary.start_offset.min(end);
        let complete = self.deliveries.iter().filter(|(_, (_, state))| {
            matches!(*state, StateBatch::ACKNOWLEDGED | StateBatch::ARCHIVED)
        });
        let count: i64 = complete
            .map(|(offsets, _)| offsets.end - offsets.start)
            .sum();
        self.summary.complete_count = i32::try_from(count).unwrap_or(i32::MAX);
    }

    fn next_snapshot(&self, key: &ShareKey, created_ms: i64, written_ms: i64) -> CoordinatorRecord {
        records::snapshot(
            key,
            self.snapshot_epoch.wrapping_add(1),
            &self.state(),
            (created_ms, written_ms),
        )
    }

    fn check_leader_epoch(&self, sent: LeaderEpoch) -> Result<(), Error> {
        let current = self.summary.leader_epoch;
        if sent < current {
            Err(Error::FencedLeaderEpoch {
                sent: sent.0,
                current: current.0,
            })
        } else {
            Ok(())
        }
    }

    fn check_state_epoch(&self, sent: i32) -> Result<(), Error> {
        let current = self.summary.state_epoch;
        if sent < current {
            Err(Error::FencedStateEpoch { sent, current })
        } else {
            Ok(())
        }
    }
}

/// The share state in one partition of `__share_group_state`.
#[derive(Debug)]
pub struct StateShard {
    config: StateConfig,
    entries: BTreeMap<ShareKey, Entry>,
    /// The end of the last record.
    written_to: Offset,
    prune_at: Option<Instant>,
    /// The partitions that get a snapshot before the log is pruned; `None` between two rounds.
    cold: Option<Vec<ShareKey>>,
}

type Transition = TransitionOf<StateShard>;

impl StateShard {
    /// Returns a shard without state. Replay its partition before the first request.
    pub fn new(config: StateConfig) -> Self {
        Self {
            config,
            entries: BTreeMap::new(),
            written_to: Offset::ZERO,
            prune_at: None,
            cold: None,
        }
    }

    /// Returns the state of each share partition.
    pub fn states(&self) -> impl Iterator<Item = (&ShareKey, ShareState)> {
        self.entries.iter().map(|(key, entry)| (key, entry.state()))
    }

    /// Returns how far the state of a share partition reaches, if it has one.
    pub fn extent(&self, key: &ShareKey) -> Option<Extent> {
        let entry = self.entries.get(key)?;
        let ShareState {
            state_epoch,
            leader_epoch,
            start_offset,
            ..
        } = entry.summary;
        let end = entry
            .deliveries
            .iter()
            .last()
            .map_or(start_offset, |(offsets, _)| offsets.end);
        Some(Extent {
            end,
            leader_epoch,
            is_epoch_current: entry.is_epoch_current,
            state_epoch,
        })
    }

    /// Returns a copy of the state, if it still has the epochs of `checked`.
    fn unchanged(&self, key: &ShareKey, checked: Extent) -> Result<Entry, Error> {
        let entry = self.entries.get(key).ok_or(Error::Uninitialized)?;
        entry.check_state_epoch(checked.state_epoch)?;
        entry.check_leader_epoch(checked.leader_epoch)?;
        Ok(entry.clone())
    }

    fn handle(
        &self,
        now: Now,
        key: &ShareKey,
        operation: Operation,
        out: &mut Vec<CoordinatorRecord>,
    ) -> Result<ShareState, Error> {
        check_fields(key, &operation)?;
        let entry = self.entries.get(key);
        match operation {
            Operation::Initialize {
                state_epoch,
                start_offset,
            } => {
                let summary = entry.map(|entry| &entry.summary);
                entry.map_or(Ok(()), |entry| entry.check_state_epoch(state_epoch))?;

                // A repeated request must not discard what consumers have done since the first one.
                if start_offset != Offset::NONE
                    || summary.is_none_or(|old| old.state_epoch != state_epoch)
                {
                    let state = ShareState {
                        state_epoch,
                        leader_epoch: summary.map_or(LeaderEpoch::ZERO, |old| old.leader_epoch),
                        start_offset,
                        complete_count: if start_offset == Offset::NONE { -1 } else { 0 },
                        batches: Vec::new(),
                    };
                    let epoch = entry.map_or(0, |entry| entry.snapshot_epoch.wrapping_add(1));
                    out.push(records::snapshot(
                        key,
                        epoch,
                        &state,
                        (now.unix_ms, now.unix_ms),
                    ));
                }
            }
            Operation::Read(leader_epoch) => {
                let entry = entry.ok_or(Error::Uninitialized)?;
                entry.check_leader_epoch(leader_epoch)?;

                // Written also for a known epoch: its commit proves that no other coordinator has
                // newer state.
                out.push(self.update(
                    now,
                    key,
                    entry,
                    &ShareState {
                        leader_epoch,
                        ..entry.summary.clone()
                    },
                ));
                return Ok(ShareState {
                    leader_epoch,
                    ..entry.state()
                });
            }
            Operation::Write(mut update) => {
                let entry = entry.ok_or(Error::Uninitialized)?;
                entry.check_leader_epoch(update.leader_epoch)?;
                let stored = &entry.summary;

                // A leader sends the epoch that it has read, so a higher one is that of deleted
                // state.
                if update.state_epoch != stored.state_epoch {
                    return Err(Error::FencedStateEpoch {
                        sent: update.state_epoch,
                        current: stored.state_epoch,
                    });
                }

                update.complete_count = match update.start_offset.cmp(&stored.start_offset) {
                    std::cmp::Ordering::Less => stored.complete_count,
                    std::cmp::Ordering::Equal => update.complete_count.max(stored.complete_count),
                    std::cmp::Ordering::Greater => update.complete_count,
                };
                update.start_offset = update.start_offset.max(stored.start_offset);
                out.push(self.update(now, key, entry, &update));
            }
            Operation::Summarize => {
                return Ok(entry.map(|entry| entry.summary.clone()).unwrap_or_default());
            }
            Operation::Delete => out.extend(entry.map(|_| records::tombstone(key))),
        }
        Ok(ShareState::default())
    }

    /// Returns an update record, or a snapshot that includes the update if there have been enough
    /// of them.
    fn update(
        &self,
        now: Now,
        key: &ShareKey,
        entry: &Entry,
        update: &ShareState,
    ) -> CoordinatorRecord {
        if entry.updates < self.config.updates_per_snapshot {
            return records::update(key, entry.snapshot_epoch, update);
        }
        let mut updated = entry.clone();
        updated.add(update);
        updated.next_snapshot(key, now.unix_ms, now.unix_ms)
    }

    fn oldest_snapshot(&self) -> Offset {
        let oldest = self
            .entries
            .values()
            .map(|entry| entry.snapshot_offset)
            .min();
        oldest.map_or(self.written_to, Offset)
    }

    /// Returns the partitions with an old snapshot, if most records behind the oldest one are
    /// redundant.
    fn cold_partitions(&self, now: Now) -> Vec<ShareKey> {
        let records = (self.written_to - self.oldest_snapshot()).unsigned_abs();
        if records <= 2 * self.entries.len() as u64 {
            return Vec::new();
        }
        let is_cold = |entry: &Entry| {
            let age = u128::from(now.unix_ms.abs_diff(entry.written_ms));
            age >= self.config.cold_snapshot_interval.as_millis()
        };
        self.entries
            .iter()
            .filter(|(_, entry)| is_cold(entry))
            .map(|(key, _)| key.clone())
            .collect()
    }
}

impl Coordinator for StateShard {
    type Request = Request;
    type Reply = ShareState;
    type Error = Error;
    type Effect = Prune;

    fn replay(
        &mut self,
        position: Position,
        record: &CoordinatorRecord,
    ) -> Result<ReplayResult, ReplayError> {
        let snapshot_offset = position.offset.0;
        match records::parse(record)? {
            Record::Unknown(record_type) => return Ok(ReplayResult::Unknown { record_type }),
            Record::Tombstone(key) => drop(self.entries.remove(&key)),
            Record::Snapshot {
                key,
                snapshot_epoch,
                state,
                created_ms,
                written_ms,
            } => {
                let mut entry = Entry {
                    snapshot_epoch,
                    snapshot_offset,
                    created_ms,
                    written_ms,
                    ..Entry::default()
                };
                entry.summary.state_epoch = state.state_epoch;
                let former = self
                    .entries
                    .get(&key)
                    .filter(|former| former.summary.state_epoch == state.state_epoch);
                entry.is_epoch_current = former.is_some_and(|former| former.is_epoch_current);
                entry.add(&state);
                self.entries.insert(key, entry);
            }
            // Its snapshot can be pruned already. Then a later snapshot or a tombstone follows.
            Record::Update { key, state } => {
                let entry = self.entries.entry(key).or_insert_with(|| Entry {
                    snapshot_offset,
                    ..Entry::default()
                });
                entry.add(&state);
                entry.is_epoch_current = true;
                entry.updates = entry.updates.saturating_add(1);
            }
        }

        self.written_to = position.offset.next();
        Ok(ReplayResult::Applied)
    }

    fn replay_end_of_transaction(&mut self, _: Offset, _: Producer, _: EndOfTransaction) {}

    fn loaded(&mut self, now: Now) -> Transition {
        self.prune_at = Some(now.instant + self.config.prune_interval);
        Transition::default()
    }

    fn step(&mut self, now: Now, token: Token, request: Request) -> Transition {
        let mut out = Transition::default();
        let reply = match request {
            Request::Partition(key, operation) => {
                self.handle(now, &key, operation, &mut out.records)
            }
            Request::InitializeIn {
                key,
                state_epoch,
                start_offset,
                leader_epoch,
            } => {
                let initialize = Operation::Initialize {
                    state_epoch,
                    start_offset,
                };
                self.handle(now, &key, initialize, &mut out.records)
                    .inspect(|_| {
                        let snapshot_epoch = self
                            .entries
                            .get(&key)
                            .map_or(0, |entry| entry.snapshot_epoch.wrapping_add(1));
                        let update = ShareState {
                            leader_epoch,
                            start_offset,
                            complete_count: 0,
                            ..ShareState::default()
                        };
                        out.records
                            .push(records::update(&key, snapshot_epoch, &update));
                    })
            }
            Request::Rewind {
                key,
                checked,
                end,
                leader_epoch,
            } => self.unchanged(&key, checked).map(|mut entry| {
                entry.rewind(end);
                entry.summary.leader_epoch = leader_epoch.max(checked.leader_epoch);
                out.records
                    .push(entry.next_snapshot(&key, now.unix_ms, now.unix_ms));
                ShareState::default()
            }),
            Request::ForgetTopics(topics) => {
                let deleted = self
                    .entries
                    .keys()
                    .filter(|key| topics.contains(&key.topic_id));
                out.records.extend(deleted.map(records::tombstone));
                Ok(ShareState::default())
            }
        };
        out.answers.push(Answer {
            token,
            reply,
            after: self.written_to,
        });
        out
    }

    fn tick(&mut self, now: Now) -> Transition {
        let mut out = Transition::default();
        if self.prune_at.is_none_or(|at| at > now.instant) {
            return out;
        }

        let mut cold = self
            .cold
            .take()
            .unwrap_or_else(|| self.cold_partitions(now));
        let mut bytes = 0;
        while bytes < COLD_BATCH_BYTES
            && let Some(key) = cold.pop()
        {
            let Some(entry) = self.entries.get(&key) else {
                continue;
            };
            let record = entry.next_snapshot(&key, entry.created_ms, now.unix_ms);
            bytes += record.key.len() + record.value.as_ref().map_or(0, |value| value.len());
            out.records.push(record);
        }

        if out.records.is_empty() {
            self.prune_at = Some(now.instant + self.config.prune_interval);
            let topics = self.entries.keys().map(|key| key.topic_id).collect_set();
            out.effects.push(Prune {
                before: self.oldest_snapshot(),
                after: self.written_to,
                topics,
            });
        } else {
            self.cold = Some(cold);
        }
        out
    }

    fn wake_at(&self) -> Option<Instant> {
        self.prune_at
    }

    fn appended(&mut self, _: Offset, _: Offset) {}

    fn refused(&mut self, _: Now, _: Refusal) -> Transition {
        if let Some(cold) = &mut self.cold {
            cold.clear();
        }
        Transition::default()
    }
}
