//! A task: the operators and the state for one partition of a sub-topology.
//!
//! A task has no clock, socket or thread. Its owner offers it records, lets it take steps, sends
//! what comes out, and commits:
//!
//! ```text
//! offer ─► step ─► step ─► prepare_commit ─► (send the records, commit the offsets) ─► committed
//! ```
//!
//! An owner that must not block uses [`Task::advance`] for its steps and [`Task::drain`] before a
//! commit. Both end at a deadline, and tell when the task waits for async calls.
//!
//! Data, offsets and times reach the state with [`Task::committed`], in one write. A crash before
//! it leaves the state of the commit before, and what the changelog has more than that is read
//! again from the offset that lies beside the data.
//!
//! After an error a task must be dropped. Nothing of what it did since the last commit has left it.

mod closing;
mod commit;
mod cut;
mod globals;
mod losses;
mod offset_metadata;
mod step;
mod watermarks;
mod worker;

pub use commit::Commit;
pub use globals::GlobalTables;
pub(crate) use offset_metadata::{OffsetMetadata, TimeEntry};
pub use step::{Progress, Step, StepLimit};

use super::{
    engine::{ClockKind, Engine, InitContext, NodeTraits, Slot, TaskHost},
    partition_group::{Partition, PartitionGroup},
    topology::{Plan, PlanKind, PlanNode, Role, Topology},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Error, ErrorPolicy, Failure},
        log_fingerprint::LogFingerprint,
        record::InputRecord,
        windows::millis,
    },
    state::store::{State, Stores},
};
use client::TopicPartition;
use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::Arc,
    time::Duration,
};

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
    /// How long it takes at least until final results are looked for again: those of closed
    /// windows, and of joins of streams without a partner. A commit sends all that there are by
    /// then.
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
    engine: Engine,
    inputs: PartitionGroup,
    /// Whether something may have to happen between any two records.
    one_by_one: bool,
    /// Whether writes are on their way to the state, so that nothing can be read.
    committing: bool,
    flush: step::Flush,
    watermarks: watermarks::Watermarks,
    cut: cut::CutState,
    /// When input or a position was last found to be lost, unless somebody has accepted that.
    last_loss: Option<i64>,
    /// What is committed with the offsets of each input topic.
    logs: BTreeMap<Arc<str>, LogFingerprint>,
    /// How often the outputs were restored from a backup.
    output_restores: i64,
    worker: Option<worker::WorkerSlot>,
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
        let TaskOptions {
            application_id,
            state,
            errors,
            caches,
            emit_interval,
            wall_time,
        } = options;

        let members = plan.members(match part {
            Part::Whole => None,
            Part::Subtopology(group) => Some(group),
        });
        let indexes: HashMap<usize, usize> = members.iter().copied().zip(0..).collect();
        let specs = plan.stores_of(&members);
        let caches = caches || plan.workers.is_some();
        let stores = Stores::open(state.clone(), &application_id, partition, &specs, caches)?;
        let globals = GlobalTables::open(topology, &state)?.globals;
        let mut engine = Engine::new(stores, globals);
        engine.errors.policy = errors;
        (engine.clocks.wall_time, engine.clocks.emit_interval) = (wall_time, millis(emit_interval));

        let mut one_by_one = false;
        for node in members.iter().map(|at| &plan.nodes[*at]) {
            let children = node
                .children
                .iter()
                .filter_map(|child| indexes.get(child).copied());
            add_operator(&mut engine, node, children.collect(), &application_id)?;
            if let PlanKind::Processor { sees_time: true } = node.kind {
                engine.stages.last_timed_stage =
                    engine.stages.last_timed_stage.max(node.traits.stage);
                one_by_one = true;
            }
        }

        one_by_one |= engine.stages.has_callers() || !engine.rejoining.is_empty();
        for (store, name) in engine.stores.expiring() {
            engine
                .clocks
                .register(name, ClockKind::Retention(store), None);
        }

        let inputs = inputs(plan, &members, &application_id, partition);
        let mut task = Self {
            application_id,
            partition,
            engine,
            inputs: PartitionGroup::new(inputs),
            one_by_one,
            committing: false,
            flush: step::Flush::default(),
            watermarks: watermarks::Watermarks::default(),
            cut: cut::CutState::None,
            last_loss: None,
            logs: BTreeMap::new(),
            output_restores: 0,
            worker: plan
                .workers
                .as_ref()
                .map(|it| worker::WorkerSlot::new(&it.make)),
        };
        task.read_positions()?;
        Ok(task)
    }

    /// Connects the task with its owner, before the first step.
    ///
    /// Without this call, async calls run on a thread of the library, and every topic has one
    /// partition for a partitioner.
    pub fn attach(&mut self, host: TaskHost) {
        self.engine.host = host;
    }

    /// Ends the task: cancels its async calls and closes its processors. The future ends when the
    /// async ones are closed.
    ///
    /// Dropping a task does the same without waiting.
    pub fn close(mut self) -> impl Future<Output = ()> + Send + 'static {
        let closing = self.engine.close();
        async move {
            for processor in closing {
                if let Err(error) = processor.await {
                    tracing::warn!("an async processor could not be closed: {error}");
                }
            }
        }
    }

    /// Also reads the partitions that the same topology has after [`Topology::matching`]. For a
    /// task of the whole topology.
    pub(crate) fn add_inputs(&mut self, topology: &Topology) {
        let plan = &*topology.0;
        for partition in inputs(
            plan,
            &plan.members(None),
            &self.application_id,
            self.partition,
        ) {
            if !self.reads(&partition.at) {
                self.inputs.partitions.push(partition);
            }
        }
    }

    /// Also reads another partition of one of its topics. For an owner that runs several partitions
    /// in one task.
    pub fn add_input(&mut self, at: &TopicPartition) -> Result<(), Error> {
        if !self.reads(at) {
            let known = self
                .inputs
                .partitions
                .iter()
                .find(|partition| partition.at.topic == at.topic);
            let known = known.ok_or_else(|| Error::UnknownTopic(Arc::clone(&at.topic)))?;
            self.inputs.partitions.push(Partition::new(
                at.clone(),
                known.source,
                known.timestamps.clone(),
            ));
        }
        Ok(())
    }

    /// The partitions that the task reads, with the offsets from which it goes on. `None` if it has
    /// read nothing yet.
    pub fn positions(&self) -> Vec<(TopicPartition, Option<i64>)> {
        self.inputs
            .partitions
            .iter()
            .map(|partition| (partition.at.clone(), partition.position))
            .collect()
    }

    /// Goes on from an offset, with the largest timestamp that the partition had before it. Takes
    /// the place of what the state says, and comes before the first record.
    pub fn seek(
        &mut self,
        at: &TopicPartition,
        offset: Option<i64>,
        time: i64,
    ) -> Result<(), Error> {
        let partition = self
            .inputs
            .find(at)
            .ok_or_else(|| Error::UnknownTopic(Arc::clone(&at.topic)))?;
        let partition = &mut self.inputs.partitions[partition];
        partition.position = offset;
        partition.time = partition.time.max(time);
        partition.processed_time = partition.processed_time.max(time);
        self.engine.stages.restore_stream_time(time);
        Ok(())
    }

    /// The counts of [`ErrorPolicy::count_as`].
    pub(crate) fn skipped_records(&self) -> &BTreeMap<String, u64> {
        &self.engine.errors.skipped
    }

    /// Returns the metadata to commit with the offset of a partition.
    pub(crate) fn offset_metadata(&self, at: &TopicPartition) -> String {
        if let Some(worker) = &self.worker {
            return worker.report.clone();
        }

        let closed = self.engine.stores.closed();
        let marks = [
            self.is_before_cut().then_some((TimeEntry::BeforeCut, 0)),
            self.last_loss.map(|time| (TimeEntry::LastLoss, time)),
            self.logs.get(&at.topic).map(|log| (TimeEntry::Log, log.0)),
            (self.output_restores > 0).then_some((TimeEntry::OutputRestores, self.output_restores)),
        ];
        let marks = marks.into_iter().flatten();
        let mut clocks: Vec<_> = marks.map(|(entry, time)| (entry.name(), time)).collect();
        clocks.extend(self.committed_times(at));
        for (name, count) in self.skipped_records() {
            clocks.push((TimeEntry::Skipped(name).name(), count.cast_signed()));
        }
        OffsetMetadata {
            time: self.partition_time(at),
            closed,
            clocks,
        }
        .encode()
    }

    /// As [`seek`](Self::seek), with the metadata of an earlier task. Closed windows stay closed,
    /// and are not sent again.
    pub(crate) fn resume_at(
        &mut self,
        at: &TopicPartition,
        offset: Option<i64>,
        metadata: &str,
    ) -> Result<(), Error> {
        if let (Some(worker), Some(_)) = (&mut self.worker, offset) {
            worker.committed_reports.push(metadata.to_owned());
        }

        let metadata = OffsetMetadata::decode(metadata);
        self.engine.stores.set_closed(&metadata.closed);
        self.restore_times(at, &metadata);
        self.last_loss = self.last_loss.max(metadata.get(TimeEntry::LastLoss));
        // Each input has the counts of the whole task, as of its own last commit.
        for (name, count) in metadata.skipped_records() {
            let known = self
                .engine
                .errors
                .skipped
                .entry(name.to_owned())
                .or_default();
            *known = count.max(*known);
        }
        self.seek(at, offset, metadata.time)
    }

    /// The largest timestamp that was processed of a partition; -1 before the first.
    pub fn partition_time(&self, at: &TopicPartition) -> i64 {
        self.inputs.find(at).map_or(-1, |partition| {
            self.inputs.partitions[partition].processed_time
        })
    }

    /// Lets the records of an input go before those of all others, whatever their timestamps are.
    pub(crate) fn read_first(&mut self, at: &TopicPartition) {
        if let Some(input) = self.inputs.find(at) {
            self.inputs.partitions[input].max_order_time = 0;
        }
    }

    /// Whether the task reads this partition.
    pub fn reads(&self, at: &TopicPartition) -> bool {
        self.inputs.find(at).is_some()
    }

    /// Adds records of a partition, in the order of their offsets.
    pub fn offer(&mut self, at: &TopicPartition, records: Vec<InputRecord>) -> Result<(), Error> {
        let partition = self
            .inputs
            .find(at)
            .ok_or_else(|| Error::UnknownTopic(Arc::clone(&at.topic)))?;
        self.inputs.offer(partition, records)
    }

    /// How many records wait.
    pub fn waiting(&self) -> usize {
        self.inputs.waiting()
    }

    /// How many records of a partition wait.
    pub fn waiting_in(&self, at: &TopicPartition) -> usize {
        self.inputs.find(at).map_or(0, |partition| {
            self.inputs.partitions[partition].waiting.len()
        })
    }

    /// The bytes of the keys, values and headers of these records.
    pub fn waiting_bytes_in(&self, at: &TopicPartition) -> usize {
        self.inputs.find(at).map_or(0, |partition| {
            self.inputs.partitions[partition].waiting_bytes
        })
    }

    /// How many records wait for async calls, their own or earlier ones.
    pub fn pending_calls(&self) -> usize {
        self.engine.stages.delayed()
    }

    /// The timestamp of the one that has waited longest.
    pub fn pending_time(&self) -> Option<i64> {
        self.engine.stages.delayed_time()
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
        self.engine.stages.stream_time()
    }

    /// How many records the task has dropped since it was opened, for any [`DropReason`].
    pub fn dropped(&self) -> u64 {
        self.engine.errors.drops.total()
    }

    /// How many records it has dropped since the previous call, by reason. The task logs them
    /// itself.
    pub fn take_drops(&mut self) -> Vec<(DropReason, u64)> {
        self.engine.errors.drops.take()
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.engine.nodes.iter().map(|slot| &*slot.name).collect();
        f.debug_struct("Task")
            .field("partition", &self.partition)
            .field("operators", &names)
            .finish()
    }
}

fn fatal(failure: Failure) -> Error {
    failure.into_error("task", "an unknown partition")
}

/// The input partitions of the sources among `members`.
fn inputs(plan: &Plan, members: &[usize], application_id: &str, partition: i32) -> Vec<Partition> {
    let mut partitions = Vec::new();
    for (place, at) in members.iter().enumerate() {
        let PlanKind::Source {
            topics, timestamps, ..
        } = &plan.nodes[*at].kind
        else {
            continue;
        };
        let at = topics
            .iter()
            .map(|topic| TopicPartition::new(topic.full_name(application_id), partition));
        partitions.extend(at.map(|at| Partition::new(at, place, timestamps.clone())));
    }
    partitions
}

/// Opens an operator, and adds it behind the others.
fn add_operator(
    engine: &mut Engine,
    node: &PlanNode,
    children: Arc<[usize]>,
    application_id: &str,
) -> Result<(), Error> {
    let index = engine.nodes.len();
    let traits = node.traits;
    let Engine {
        stores,
        globals,
        clocks,
        ..
    } = engine;
    let mut init = InitContext {
        stores,
        globals,
        clocks,
        application_id,
        node: index,
        traits,
    };

    let operator = node.make.as_ref().map(|open| open(&mut init)).transpose()?;
    let NodeTraits {
        by_record,
        stage,
        rejoins,
        ..
    } = traits;
    engine.nodes.push(Slot {
        name: Arc::clone(&node.name),
        node: operator,
        children,
        by_record,
        stage,
    });

    let is_sink_or_processor = matches!(
        node.kind,
        PlanKind::Sink(_) | PlanKind::Processor { sees_time: true }
    );
    if is_sink_or_processor || !node.stores.is_empty() {
        engine.stages.first_stage_with_effects = engine.stages.first_stage_with_effects.min(stage);
    }
    if let Role::Async(limits) = node.role {
        engine.stages.add_caller(index, stage, limits);
    }
    if rejoins {
        engine.rejoining.push(index);
    }
    Ok(())
}
