//! A task: the operators and the state for one partition of a sub-topology.
//!
//! A task has no clock, socket or thread. Its owner offers it records, lets it take steps, sends what comes out, and
//! commits:
//!
//! ```text
//! offer ─► step ─► step ─► prepare_commit ─► (send the records, commit the offsets) ─► committed
//! ```
//!
//! An owner that must not block uses [`Task::advance`] for its steps and [`Task::drain`] before a commit. Both end at a
//! deadline, and tell when the task waits for async calls.
//!
//! Data, offsets and times reach the state with [`Task::committed`], in one write. A crash before it leaves the state of
//! the commit before, and what the changelog has more than that is read again from the offset that lies beside the data.
//!
//! After an error a task must be dropped. Nothing of what it did since the last commit has left it.

mod commit;
mod globals;
mod step;

pub use commit::Commit;
pub use globals::GlobalTables;
pub use step::{Progress, Step, StepLimit};

use crate::{
    drops::DropReason,
    error::{Error, ErrorPolicy, Failure},
    record::InputRecord,
    run::{InitContext, Run, Slot, TaskHost},
    store::{State, Stores},
    time::{
        partition_group::{Partition, PartitionGroup},
        windows::millis,
    },
    topology::{Plan, PlanKind, Role, Topology},
};
use client::TopicPartition;
use std::{collections::HashMap, fmt, sync::Arc, time::Duration};

/// What a task is given besides its topology.
#[derive(Clone, Debug)]
pub struct TaskOptions {
    /// Begins the names of all topics that belong to the application.
    pub application_id: String,
    /// Where the state stores are kept.
    pub state: State,
    /// Decides about records that fail.
    pub errors: ErrorPolicy,
    /// Whether tables send a key's changes once per commit and not one by one.
    pub caches: bool,
    /// How long it takes at least until final results are looked for again: those of closed windows, and of joins of
    /// streams without a partner. A commit sends all that there are by then.
    pub emit_interval: Duration,
    /// What the wall clock shows, in milliseconds since 1970. Timers begin with it.
    pub wall_time: i64,
}

impl TaskOptions {
    /// State in memory, no caches, and every error stops the task.
    pub fn new(application_id: impl Into<String>) -> Self {
        Self {
            application_id: application_id.into(),
            state: State::default(),
            errors: ErrorPolicy::default(),
            caches: false,
            emit_interval: Duration::from_secs(1),
            wall_time: 0,
        }
    }
}

/// Which operators a task runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// All of them, as a test does.
    Whole,
    /// Those of one sub-topology.
    Subtopology(usize),
}

/// The operators and the state for one partition of a sub-topology.
pub struct Task {
    application_id: String,
    partition: i32,
    run: Run,
    inputs: PartitionGroup,
    /// Whether something may have to happen between any two records.
    one_by_one: bool,
    /// Whether writes are on their way to the state, so that nothing can be read.
    committing: bool,
    flush: step::Flush,
}

impl Task {
    /// Opens a task with the state that earlier tasks of the same stores have left.
    pub fn open(
        topology: &Topology,
        part: Part,
        partition: i32,
        options: TaskOptions,
    ) -> Result<Self, Error> {
        let plan = &*topology.0;
        let TaskOptions { application_id, state, errors, caches, emit_interval, wall_time } = options;
        let members = plan.members(match part {
            Part::Whole => None,
            Part::Subtopology(group) => Some(group),
        });
        let place: HashMap<usize, usize> =
            members.iter().enumerate().map(|(place, at)| (*at, place)).collect();
        let specs = plan.stores_of(&members);
        let stores = Stores::open(state.clone(), &application_id, partition, &specs, caches)?;
        let globals = GlobalTables::open(topology, &state)?.globals;
        let slots = members.iter().map(|at| {
            let node = &plan.nodes[*at];
            Slot {
                name: Arc::clone(&node.name),
                node: node.make.as_ref().map(|make| make()),
                children: node.children.iter().filter_map(|child| place.get(child).copied()).collect(),
                by_record: node.by_record,
                stage: node.stage,
            }
        });
        let mut run = Run::new(slots.collect(), stores, globals);
        (run.policy, run.wall_time, run.emit_interval) = (errors, wall_time, millis(emit_interval));
        let mut one_by_one = false;
        for (place, node) in members.iter().map(|at| &plan.nodes[*at]).enumerate() {
            if let PlanKind::Processor { sees_time: true } = node.kind {
                run.last_timed_stage = run.last_timed_stage.max(node.stage);
                one_by_one = true;
            }
            if let Role::Async(limits) = node.role {
                run.add_caller(place, limits);
            }
            if node.rejoins {
                run.rejoining.push(place);
            }
        }
        one_by_one |= run.has_stages() || !run.rejoining.is_empty();
        let inputs = inputs(plan, &members, &application_id, partition);
        let mut task = Self {
            application_id,
            partition,
            run,
            inputs: PartitionGroup::new(inputs),
            one_by_one,
            committing: false,
            flush: step::Flush::default(),
        };
        task.read_positions()?;
        task.start(plan, &members)?;
        Ok(task)
    }

    fn start(&mut self, plan: &Plan, members: &[usize]) -> Result<(), Error> {
        let run = &mut self.run;
        for (at, member) in members.iter().enumerate() {
            let Some(mut node) = run.nodes[at].node.take() else { continue };
            let opened = node.open(&mut InitContext {
                stores: &mut run.stores,
                globals: &run.globals,
                punctuations: &mut run.punctuations,
                application_id: &self.application_id,
                node: at,
                wall_time: run.wall_time,
                join_clocks: &mut run.join_clocks,
                plan: &plan.nodes[*member],
            });
            run.nodes[at].node = Some(node);
            opened?;
        }
        Ok(())
    }

    /// Connects the task with its owner, before the first step.
    ///
    /// Without this call, async calls run on a thread of the library, and every topic has one partition for a partitioner.
    pub fn attach(&mut self, host: TaskHost) {
        self.run.host = host;
    }

    /// Ends the task: cancels its async calls and closes its processors. The future ends when the async ones are closed.
    ///
    /// Dropping a task does the same without waiting.
    pub fn close(mut self) -> impl Future<Output = ()> + Send + 'static {
        let closing = self.run.close();
        async move {
            for processor in closing {
                if let Err(error) = processor.await {
                    tracing::warn!("an async processor could not be closed: {error}");
                }
            }
        }
    }

    /// Also reads the partitions that the same topology has after [`Topology::matching`]. For a task of the whole topology.
    pub(crate) fn add_inputs(&mut self, topology: &Topology) {
        let plan = &*topology.0;
        for partition in inputs(plan, &plan.members(None), &self.application_id, self.partition) {
            if !self.reads(&partition.at) {
                self.inputs.partitions.push(partition);
            }
        }
    }

    /// Also reads another partition of one of its topics. For an owner that runs several partitions in one task.
    pub fn add_input(&mut self, at: &TopicPartition) -> Result<(), Error> {
        if !self.reads(at) {
            let known = self.inputs.partitions.iter().find(|partition| partition.at.topic == at.topic);
            let known = known.ok_or_else(|| Error::UnknownTopic(Arc::clone(&at.topic)))?;
            self.inputs.partitions.push(Partition::new(at.clone(), known.source, known.timestamps.clone()));
        }
        Ok(())
    }

    /// The partitions that the task reads, with the offsets from which it goes on. `None` if it has read nothing yet.
    pub fn positions(&self) -> Vec<(TopicPartition, Option<i64>)> {
        self.inputs.partitions.iter().map(|partition| (partition.at.clone(), partition.position)).collect()
    }

    /// Goes on from an offset, with the largest timestamp that the partition had before it. Takes the place of what
    /// the state says, and comes before the first record.
    pub fn seek(&mut self, at: &TopicPartition, offset: Option<i64>, time: i64) -> Result<(), Error> {
        let partition = self.inputs.find(at).ok_or_else(|| Error::UnknownTopic(Arc::clone(&at.topic)))?;
        let partition = &mut self.inputs.partitions[partition];
        partition.position = offset;
        partition.time = partition.time.max(time);
        partition.processed_time = partition.processed_time.max(time);
        self.run.restore_stream_time(time);
        Ok(())
    }

    /// The stores whose closed windows are sent, with the time before which all have been.
    pub(crate) fn closed(&self) -> Vec<(String, i64)> {
        self.run.stores.closed()
    }

    /// Takes over what an earlier task has said with [`closed`](Self::closed), so that nothing is sent again.
    pub(crate) fn set_closed(&mut self, closed: &[(String, i64)]) {
        self.run.stores.set_closed(closed);
    }

    /// The stream time of each windowed aggregate, join and suppression, by its name. It says which records are late or due,
    /// and can be behind that of the task, as after a filter.
    pub(crate) fn clocks(&self) -> Vec<(String, i64)> {
        let clocks = self.run.join_clocks.iter();
        clocks.filter_map(|(name, clock)| Some((name.to_string(), clock.stream_time()?))).collect()
    }

    /// Takes over the [`clocks`](Self::clocks) of an earlier task, so that closed windows stay closed.
    pub(crate) fn set_clocks(&mut self, clocks: &[(String, i64)]) {
        for (name, clock) in &mut self.run.join_clocks {
            if let Some((_, time)) = clocks.iter().find(|(known, _)| **known == **name) {
                clock.observe(*time);
            }
        }
    }

    /// The largest timestamp that was processed of a partition; -1 before the first.
    pub fn partition_time(&self, at: &TopicPartition) -> i64 {
        self.inputs.find(at).map_or(-1, |partition| self.inputs.partitions[partition].processed_time)
    }

    /// Whether the task reads this partition.
    pub fn reads(&self, at: &TopicPartition) -> bool {
        self.inputs.find(at).is_some()
    }

    /// Adds records of a partition, in the order of their offsets.
    pub fn offer(&mut self, at: &TopicPartition, records: Vec<InputRecord>) -> Result<(), Error> {
        let partition = self.inputs.find(at).ok_or_else(|| Error::UnknownTopic(Arc::clone(&at.topic)))?;
        self.inputs.offer(partition, records)
    }

    /// How many records wait.
    pub fn waiting(&self) -> usize {
        self.inputs.waiting()
    }

    /// How many records of a partition wait.
    pub fn waiting_in(&self, at: &TopicPartition) -> usize {
        self.inputs.find(at).map_or(0, |partition| self.inputs.partitions[partition].waiting.len())
    }

    /// The bytes of the keys, values and headers of these records.
    pub fn waiting_bytes_in(&self, at: &TopicPartition) -> usize {
        self.inputs.find(at).map_or(0, |partition| self.inputs.partitions[partition].waiting_bytes)
    }

    /// How many records wait for async calls, their own or earlier ones.
    pub fn pending_calls(&self) -> usize {
        self.run.delayed()
    }

    /// The timestamp of the one that has waited longest.
    pub fn pending_time(&self) -> Option<i64> {
        self.run.delayed_time()
    }

    /// The time of the record that comes next.
    pub(crate) fn next_time(&self) -> Option<i64> {
        self.inputs.next_time()
    }

    /// The time that the next `limit` records of each partition reach.
    pub(crate) fn reach(&mut self, limit: usize) -> Result<Option<i64>, Error> {
        self.inputs.reach(limit)
    }

    /// The largest timestamp of any record that was processed; -1 before the first.
    pub fn stream_time(&self) -> i64 {
        self.run.stream_time()
    }

    /// How many records the task has dropped since it was opened, for any [`DropReason`].
    pub fn dropped(&self) -> u64 {
        self.run.drops.total()
    }

    /// How many records it has dropped since the previous call, by reason. The task logs them itself.
    pub fn take_drops(&mut self) -> Vec<(DropReason, u64)> {
        self.run.drops.take()
    }

    pub(crate) fn run(&self) -> &Run {
        &self.run
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.run.nodes.iter().map(|slot| &*slot.name).collect();
        f.debug_struct("Task").field("partition", &self.partition).field("operators", &names).finish()
    }
}

fn fatal(failure: Failure) -> Error {
    failure.into_error("task", "an unknown partition")
}

/// The input partitions of the sources among `members`.
fn inputs(plan: &Plan, members: &[usize], application_id: &str, partition: i32) -> Vec<Partition> {
    let mut partitions = Vec::new();
    for (place, at) in members.iter().enumerate() {
        let PlanKind::Source { topics, timestamps, .. } = &plan.nodes[*at].kind else { continue };
        let at = topics.iter().map(|topic| TopicPartition::new(topic.full_name(application_id), partition));
        partitions.extend(at.map(|at| Partition::new(at, place, timestamps.clone())));
    }
    partitions
}
