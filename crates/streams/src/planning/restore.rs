//! Pure: brings the stores of a task up to date with their changelogs.
//!
//! A store lies beside the offset up to which it has its changelog, so what is missing is all that
//! is read. `trust` decides when that offset says nothing, so that the store is built anew.

mod trust;

pub(crate) use trust::{Log, Verdict, judge};

use crate::{
    model::{error::Error, ids::TaskId, record::InputRecord},
    processing::topology::Topology,
    state::store::{
        Checkpoint, MetaRow, State, StoreId, StoreKind, StoreSpec, Stores, changelog_topic, layout,
    },
};
use client::TopicPartition;
use std::{collections::BTreeMap, sync::Arc};
use trust::Reason;
use uuid::Uuid;

/// From this many changes on, a restore writes them with [`State::ingest`].
const MANY_CHANGES: usize = 10_000;

/// The stores of a task that follow their changelogs.
pub(crate) struct Restoration {
    task: TaskId,
    stores: Stores,
    followers: Vec<Follower>,
    /// The task's stores without a changelog.
    unlogged: Vec<StoreSpec>,
}

/// How far a store has its changelog.
struct Follower {
    at: TopicPartition,
    name: Arc<str>,
    store: StoreId,
    /// What has been applied.
    applied: Checkpoint,
    /// The offset that has been saved.
    saved: i64,
    end: i64,
    /// An end that the changelog had, and when. Who has reached it has missed no deletion from
    /// before that time.
    goal: Checkpoint,
}

impl Follower {
    fn reach(&mut self, position: i64) {
        self.applied.offset = self.applied.offset.max(position);
        if self.applied.offset >= self.goal.offset {
            self.applied.written = self.goal.written;
        }
    }
}

impl Restoration {
    pub(crate) fn open(
        topology: &Topology,
        task: TaskId,
        application_id: &str,
        state: &State,
    ) -> Result<Self, Error> {
        let specs = logged_stores(topology, task);
        let stores = Stores::open(state.clone(), application_id, task.partition, &specs, false)?;
        let follower = |spec: &StoreSpec| {
            let at =
                TopicPartition::new(changelog_topic(application_id, &spec.name), task.partition);
            let name = Arc::clone(&spec.name);
            let store = stores.find(&spec.name)?;
            let nothing = Checkpoint {
                offset: 0,
                written: 0,
            };
            Ok(Follower {
                at,
                name,
                store,
                applied: nothing,
                saved: 0,
                end: 0,
                goal: nothing,
            })
        };

        let followers: Result<_, Error> = specs.iter().map(follower).collect();
        Ok(Self {
            task,
            followers: followers?,
            stores,
            unlogged: unlogged_stores(topology, task),
        })
    }

    /// The changelogs of the task.
    pub(crate) fn changelogs(&self) -> Vec<TopicPartition> {
        self.followers
            .iter()
            .map(|follower| follower.at.clone())
            .collect()
    }

    /// The checkpoints of a version that did not record topic ids. Each needs a call of
    /// [`adopt`](Self::adopt).
    pub(crate) fn without_topic_id(&self) -> Result<Vec<(TopicPartition, i64)>, Error> {
        let mut found = Vec::new();
        for Follower { at, name, .. } in &self.followers {
            if self.stores.state().identity(name, at.partition)?.is_none() {
                let checkpoint = self.stores.state().restored(name, at.partition)?;
                found.extend(checkpoint.map(|checkpoint| (at.clone(), checkpoint.offset)));
            }
        }
        Ok(found)
    }

    /// Records the topic id for a checkpoint without one, if the store has the `last` record before
    /// its offset.
    pub(crate) fn adopt(
        &self,
        (at, offset): (&TopicPartition, i64),
        log: &Log,
        last: Option<&InputRecord>,
    ) -> Result<(), Error> {
        let Some(follower) = self.followers.iter().find(|follower| follower.at == *at) else {
            return Ok(());
        };
        let topic_id = match last {
            Some(last) if self.stores.agrees_with(follower.store, last)? => log.topic_id,
            // There is nothing to compare with, and nothing from which to rebuild.
            None if offset == log.first => log.topic_id,
            _ => Uuid::max(),
        };
        let identity = Log { topic_id, ..*log }.identity(self.stores.kind(follower.store));
        self.stores
            .state()
            .write_rows(vec![identity.row(&follower.name, at.partition)])
    }

    /// Clears the stores that cannot go on from their checkpoints. `now` is from before the
    /// changelogs were looked up.
    pub(crate) fn begin(
        &mut self,
        logs: &BTreeMap<TopicPartition, Log>,
        now: i64,
    ) -> Result<(), Error> {
        let (state, task) = (self.stores.state().clone(), self.task);
        for follower in &mut self.followers {
            let name = &follower.name;
            let at = &follower.at;
            let log = logs
                .get(at)
                .ok_or_else(|| client::Error::UnknownTopic(at.topic.to_string()))?;
            let kind = self.stores.kind(follower.store);
            follower.applied = match judge(&state, (name, at.partition), kind, log, now)? {
                Verdict::Resume(checkpoint) => {
                    // A broker that is cut off names no epoch, which must not erase a known one.
                    if log.leader_epoch >= 0
                        && state.identity(name, at.partition)? != Some(log.identity(kind))
                    {
                        state.write_rows(vec![log.identity(kind).row(name, at.partition)])?;
                    }
                    checkpoint
                }
                Verdict::Rebuild(reason) => {
                    if !self.stores.is_empty(follower.store) {
                        tracing::warn!(
                            "task {task}: clearing the store `{name}` to rebuild it from {at}: \
                             {reason}"
                        );
                    }
                    if reason == Reason::OtherTopic {
                        clear_stores(&state, task, &self.unlogged, "the application was reset")?;
                    } else if reason == Reason::Restored {
                        clear_stores(&state, task, &self.unlogged, "the cluster was restored")?;
                    }
                    self.stores.clear(follower.store)?;
                    state.write_rows(vec![log.identity(kind).row(name, at.partition)])?;
                    Checkpoint {
                        offset: log.first,
                        written: now,
                    }
                }
            };
            (follower.saved, follower.end) = (follower.applied.offset, log.end);
            follower.goal = Checkpoint {
                offset: log.end,
                written: now,
            };
            follower.reach(0);
        }
        Ok(())
    }

    /// The offset from which each changelog is to be read.
    pub(crate) fn positions(&self) -> Vec<(TopicPartition, i64)> {
        self.followers
            .iter()
            .map(|follower| (follower.at.clone(), follower.applied.offset))
            .collect()
    }

    /// The changelogs of the stores whose entries expire, each with the largest time that was
    /// applied.
    pub(crate) fn latest_times(&self) -> Vec<(TopicPartition, i64)> {
        let expiring = self
            .followers
            .iter()
            .filter(|follower| self.stores.kind(follower.store).expires());
        expiring
            .map(|follower| (follower.at.clone(), self.stores.latest_time(follower.store)))
            .collect()
    }

    /// Lets the entries of a store expire only by this time.
    pub(crate) fn set_watermark(&mut self, at: &TopicPartition, time: i64) {
        if let Some(store) = self.follower(at).map(|follower| follower.store) {
            self.stores.set_watermark(store, time);
        }
    }

    /// Takes over a record of a changelog.
    pub(crate) fn apply(&mut self, at: &TopicPartition, record: InputRecord) -> Result<(), Error> {
        let Some(follower) = self.follower(at) else {
            return Ok(());
        };
        follower.reach(record.offset + 1);
        let store = follower.store;
        self.stores.replay(store, record)
    }

    /// Notes that there is nothing before this offset that was not applied. The last offsets of a
    /// log may have no records.
    pub(crate) fn reach(&mut self, at: &TopicPartition, position: i64) {
        if let Some(follower) = self.follower(at) {
            follower.reach(position);
        }
    }

    /// Notes the end that a changelog had at a time. It is lower than before if the log was
    /// truncated.
    pub(crate) fn set_end(&mut self, at: &TopicPartition, end: i64, time: i64) {
        let Some(follower) = self.follower(at) else {
            return;
        };
        follower.end = end;
        if follower.applied.offset >= follower.goal.offset || end < follower.goal.offset {
            follower.goal = Checkpoint {
                offset: end,
                written: time,
            };
            follower.reach(0);
        }
    }

    /// Notes that a changelog has at least this end.
    pub(crate) fn raise_end(&mut self, at: &TopicPartition, end: i64) {
        if let Some(follower) = self.follower(at) {
            follower.end = follower.end.max(end);
        }
    }

    /// Forgets how far a store follows its changelog, so that the next restore rebuilds it. Nothing
    /// may be saved after this.
    pub(crate) fn distrust(&self, at: &TopicPartition) -> Result<(), Error> {
        let followers = self.followers.iter().filter(|follower| follower.at == *at);
        let row = |follower: &Follower| {
            (
                MetaRow::Changelog {
                    name: &follower.name,
                    partition: at.partition,
                }
                .key(),
                None,
            )
        };
        self.stores.state().write_rows(followers.map(row).collect())
    }

    fn follower(&mut self, at: &TopicPartition) -> Option<&mut Follower> {
        self.followers
            .iter_mut()
            .find(|follower| follower.at == *at)
    }

    /// How many records have not been applied, at most.
    pub(crate) fn missing(&self) -> u64 {
        self.behind(|follower| follower.applied.offset)
    }

    /// How many records the saved state lacks, at most.
    pub(crate) fn lag(&self) -> u64 {
        self.behind(|follower| follower.saved)
    }

    fn behind(&self, offset: impl Fn(&Follower) -> i64) -> u64 {
        let behind =
            |follower: &Follower| u64::try_from(follower.end - offset(follower)).unwrap_or(0);
        self.followers.iter().map(behind).sum()
    }

    /// Whether anything has been read since the last [`save`](Self::save).
    pub(crate) fn has_advanced(&self) -> bool {
        self.followers
            .iter()
            .any(|follower| follower.saved < follower.applied.offset)
    }

    /// The memory of the changes that wait for [`save`](Self::save).
    pub(crate) fn unsaved_bytes(&self) -> usize {
        self.stores.uncommitted_bytes()
    }

    /// Writes what was applied, with the offsets.
    pub(crate) fn save(&mut self) -> Result<(), Error> {
        let mut writes = self.stores.take_writes();
        let row = |follower: &Follower| follower.applied.row(&follower.name, follower.at.partition);
        layout::add_rows(&mut writes, self.followers.iter().map(row).collect());
        let state = self.stores.state();
        if writes.entries.len() >= MANY_CHANGES {
            state.ingest(writes)
        } else {
            state.write(writes)
        }?;
        self.followers
            .iter_mut()
            .for_each(|follower| follower.saved = follower.applied.offset);
        Ok(())
    }
}

/// Returns the offset up to which this state has processed an input.
pub(crate) fn input_position(state: &State, at: &TopicPartition) -> Result<Option<i64>, Error> {
    let row = MetaRow::Input {
        topic: &at.topic,
        partition: at.partition,
    };
    let numbers = state.get(&row.key())?.and_then(|row| layout::numbers(&row));
    Ok(numbers.map(|[position, _time]| position))
}

/// Whether any store of a task that has a changelog has an entry.
pub(crate) fn has_logged_entries(
    topology: &Topology,
    task: TaskId,
    state: &State,
) -> Result<bool, Error> {
    // A new task has empty changelogs, so its stores need not be opened.
    if offset_sum(topology, task, state)?.unwrap_or(0) == 0 {
        return Ok(false);
    }

    let specs = logged_stores(topology, task);
    let stores = Stores::open(state.clone(), "", task.partition, &specs, false)?;
    for spec in &specs {
        if !stores.is_empty(stores.find(&spec.name)?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the offset up to which this state has processed an input, and forgets the time that it
/// had reached there.
///
/// The group's committed offsets carry that time, too. Only theirs is right after the offsets were
/// reset.
pub(crate) fn take_input_position(
    state: &State,
    at: &TopicPartition,
) -> Result<Option<i64>, Error> {
    let row = MetaRow::Input {
        topic: &at.topic,
        partition: at.partition,
    }
    .key();
    let Some([position, time]) = state.get(&row)?.and_then(|row| layout::numbers(&row)) else {
        return Ok(None);
    };
    if time >= 0 {
        state.write_rows(vec![(row, Some(layout::row([position, -1])))])?;
    }
    Ok(Some(position))
}

/// Empties the stores without a changelog, which have the results of records that the task is about
/// to read again.
pub(crate) fn clear_unlogged(
    topology: &Topology,
    task: TaskId,
    state: &State,
) -> Result<(), Error> {
    clear_stores(
        state,
        task,
        &unlogged_stores(topology, task),
        "the input is read again from its beginning",
    )
}

fn clear_stores(
    state: &State,
    task: TaskId,
    specs: &[StoreSpec],
    reason: &str,
) -> Result<(), Error> {
    let mut stores = Stores::open(state.clone(), "", task.partition, specs, false)?;
    for StoreSpec { name, .. } in specs {
        let store = stores.find(name)?;
        if !stores.is_empty(store) {
            tracing::warn!(
                "task {task}: clearing the store `{name}`, which has no changelog: {reason}"
            );
        }
        stores.clear(store)?;
    }
    Ok(())
}

fn stores(topology: &Topology, task: TaskId) -> Vec<StoreSpec> {
    topology
        .0
        .stores_of(&topology.0.members(usize::try_from(task.subtopology).ok()))
}

fn unlogged_stores(topology: &Topology, task: TaskId) -> Vec<StoreSpec> {
    stores(topology, task)
        .into_iter()
        .filter(|store| !store.logged)
        .collect()
}

/// The stores of a task that have changelogs, as they are restored: nothing is logged again, and
/// nothing sent on.
fn logged_stores(topology: &Topology, task: TaskId) -> Vec<StoreSpec> {
    let logged = stores(topology, task)
        .into_iter()
        .filter(|store| store.logged);
    let plain = |kind| {
        if kind == StoreKind::Buffer {
            StoreKind::Plain
        } else {
            kind
        }
    };
    logged
        .map(|store| StoreSpec {
            logged: false,
            cached: false,
            kind: plain(store.kind),
            ..store
        })
        .collect()
}

/// The sum of the offsets up to which the state has the changelogs of a task. `None` if it has
/// nothing of them.
pub(crate) fn offset_sum(
    topology: &Topology,
    task: TaskId,
    state: &State,
) -> Result<Option<i64>, Error> {
    let mut sum = None;
    for store in logged_stores(topology, task) {
        if let Some(restored) = state.restored(&store.name, task.partition)? {
            sum = Some(sum.unwrap_or(0_i64).saturating_add(restored.offset));
        }
    }
    Ok(sum)
}

/// Whether a task has state that is restored.
pub(crate) fn is_stateful(topology: &Topology, task: TaskId) -> bool {
    !logged_stores(topology, task).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        OutputRecord, Part, SessionWindows, Step, Task, TaskOptions, Tumbling,
        prelude::*,
        serde::{I64, Str},
    };
    use bytes::Bytes;
    use std::time::Duration;

    const TASK: TaskId = TaskId {
        subtopology: 0,
        partition: 3,
    };
    const LOG: Log = Log {
        leader_epoch: 0,
        topic_id: Uuid::from_u128(7),
        first: 0,
        end: 0,
        deletions_kept_ms: Some(1000),
    };

    /// Counts words, minutes and sessions.
    fn topology() -> Topology {
        let builder = StreamsBuilder::new();
        let words = builder
            .stream("words", Consumed::with(Str, Str))
            .group_by_key(Grouped::with(Str, Str));
        let minute = Duration::from_secs(60);
        let produced = || Produced::with(Str, I64);
        words
            .count(Materialized::named("all"))
            .to_stream()
            .to("out", produced());
        words
            .windowed_by(Tumbling::of(minute))
            .count(Materialized::named("minutes"));
        words
            .windowed_by(SessionWindows::of(minute))
            .count(Materialized::named("sessions"));
        builder.build().unwrap()
    }

    /// Counts some words and commits. Returns the changelog records and the last count.
    fn count(state: &State, offsets: std::ops::Range<i64>) -> (Vec<OutputRecord>, i64) {
        let options = TaskOptions {
            state: state.clone(),
            ..TaskOptions::new("app")
        };
        let mut task = Task::open(&topology(), Part::Subtopology(0), 3, options).unwrap();
        let at = TopicPartition::new("words", 3);
        let word = |offset| InputRecord {
            offset,
            timestamp: offset * 20_000,
            key: Some(Bytes::from_static(b"word")),
            value: Some(Bytes::from_static(b"x")),
            ..InputRecord::default()
        };
        task.offer(&at, offsets.map(word).collect()).unwrap();

        let mut records = Vec::new();
        while task.step(0, 100, &mut records).unwrap() == Step::Again {}
        let mut commit = task.prepare_commit().unwrap();
        let log = std::mem::take(&mut commit.records);
        task.committed(commit, &BTreeMap::new()).unwrap();

        let last = records
            .last()
            .and_then(|record| record.value.clone())
            .unwrap();
        (log, i64::from_be_bytes(last.as_ref().try_into().unwrap()))
    }

    fn restore(
        state: &State,
        log: &[OutputRecord],
        from: i64,
        now: i64,
    ) -> Vec<(TopicPartition, i64)> {
        let mut restoration = Restoration::open(&topology(), TASK, "app", state).unwrap();
        let mut topics: BTreeMap<Arc<str>, Vec<InputRecord>> = BTreeMap::new();
        for record in log.iter().cloned() {
            let records = topics.entry(Arc::clone(&record.topic)).or_default();
            let OutputRecord {
                timestamp,
                key,
                value,
                headers,
                ..
            } = record;
            records.push(InputRecord {
                offset: records.len() as i64,
                timestamp,
                key,
                value,
                headers,
            });
        }

        let bounds = restoration.changelogs().into_iter().map(|at| {
            let end = topics.get(&at.topic).map_or(0, Vec::len) as i64;
            (
                at,
                Log {
                    first: from.min(end),
                    end,
                    ..LOG
                },
            )
        });

        let logs: BTreeMap<_, _> = bounds.collect();
        restoration.begin(&logs, now).unwrap();
        let mut begin = restoration.positions();
        begin.retain(|(at, from)| *from < logs[at].end);
        for (at, from) in &begin {
            for record in topics[&at.topic]
                .iter()
                .filter(|record| record.offset >= *from)
            {
                restoration.apply(at, record.clone()).unwrap();
            }
        }

        assert_eq!(restoration.missing(), 0);
        restoration.save().unwrap();
        begin
    }

    #[test]
    fn a_task_goes_on_elsewhere_with_the_same_state() {
        let here = State::default();
        let there = State::default();
        let (log, last) = count(&here, 0..5);
        assert_eq!(last, 5);
        assert_eq!(restore(&there, &log, 0, 0).len(), 3);
        assert_eq!(
            offset_sum(&topology(), TASK, &there).unwrap(),
            Some(log.len() as i64)
        );
        let here = count(&here, 5..9);
        let there = count(&there, 5..9);
        assert_eq!(here.1, 9);
        assert_eq!(here, there, "the windows and sessions continue, too");
    }

    #[test]
    fn a_window_that_was_sent_is_not_sent_again_elsewhere() {
        let builder = StreamsBuilder::new();
        builder
            .stream("words", Consumed::with(Str, Str))
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(Tumbling::of(Duration::from_millis(10)))
            .emit_on_close()
            .count(Materialized::named("counts"))
            .to_stream()
            .flat_map(|window, count| Some((window?.key.clone(), *count)))
            .to("out", Produced::with(Str, I64));
        let topology = builder.build().unwrap();
        let at = TopicPartition::new("words", 3);
        let open = |state: &State| {
            let options = TaskOptions {
                state: state.clone(),
                ..TaskOptions::new("app")
            };
            Task::open(&topology, Part::Subtopology(0), 3, options).unwrap()
        };
        let work = |task: &mut Task, timestamp: i64| {
            let key = Some(Bytes::from_static(b"a"));
            let value = Some(Bytes::from_static(b"b"));
            let record = InputRecord {
                offset: timestamp,
                timestamp,
                key,
                value,
                ..InputRecord::default()
            };
            task.offer(&at, vec![record]).unwrap();

            let mut records = Vec::new();
            while task.step(0, 1, &mut records).unwrap() == Step::Again {}
            let mut commit = task.prepare_commit().unwrap();
            records.append(&mut commit.records);
            task.committed(commit, &BTreeMap::new()).unwrap();

            let (sent, log): (Vec<_>, Vec<_>) = records
                .into_iter()
                .partition(|record| &*record.topic == "out");
            (sent.len(), log)
        };
        let here = State::default();
        let there = State::default();
        let mut task = open(&here);
        let (sent, mut log) = work(&mut task, 0);
        assert_eq!(sent, 0);
        let (sent, more) = work(&mut task, 25);
        assert_eq!(sent, 1);
        log.extend(more);

        let mut restoration = Restoration::open(&topology, TASK, "app", &there).unwrap();
        let changelog = restoration.changelogs().remove(0);
        let end = log.len() as i64;
        restoration
            .begin(
                &BTreeMap::from([(changelog.clone(), Log { end, ..LOG })]),
                0,
            )
            .unwrap();
        for (offset, record) in (0..).zip(log) {
            let OutputRecord {
                timestamp,
                key,
                value,
                headers,
                ..
            } = record;
            restoration
                .apply(
                    &changelog,
                    InputRecord {
                        offset,
                        timestamp,
                        key,
                        value,
                        headers,
                    },
                )
                .unwrap();
        }
        restoration.save().unwrap();
        let mut next = open(&there);
        next.resume_at(&at, None, &task.offset_metadata(&at))
            .unwrap();
        assert_eq!(work(&mut next, 45).0, 1, "only the second window");
    }

    #[test]
    fn only_what_is_missing_is_read() {
        let state = State::default();
        let (log, _) = count(&State::default(), 0..5);
        restore(&state, &log, 0, 0);
        assert!(restore(&state, &log, 0, 1).is_empty());
        // The log has lost records since, but the store has all of them.
        assert!(restore(&state, &log, 5, 2).is_empty());
        // Nothing has been written since, so no deletion can have been missed.
        assert!(restore(&state, &log, 0, 1_000_000).is_empty());
    }

    #[test]
    fn a_store_that_is_behind_ages_from_when_it_last_had_everything() {
        let state = State::default();
        let mut restoration = Restoration::open(&topology(), TASK, "app", &state).unwrap();
        let logs = restoration
            .changelogs()
            .into_iter()
            .map(|at| (at, Log { end: 10, ..LOG }));
        restoration.begin(&logs.collect(), 100).unwrap();

        let at = TopicPartition::new("app-all-changelog", 3);
        for (end, time, position, expected) in
            [(20, 200, 5, 100), (30, 300, 15, 100), (30, 400, 30, 400)]
        {
            restoration.set_end(&at, end, time);
            restoration.reach(&at, position);
            restoration.save().unwrap();
            assert_eq!(
                state.restored("all", 3).unwrap(),
                Some(Checkpoint {
                    offset: position,
                    written: expected
                })
            );
        }
    }
}
