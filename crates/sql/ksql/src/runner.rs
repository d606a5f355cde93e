//! Runs a topology inside this process.
//!
//! Push queries run so, and pull queries for as long as they read. They need no topics of their own
//! and no group, and nothing is left of them.
//!
//! A sub-topology with windows has a task for each partition, as in a persistent query, because
//! stream time decides which records are late. Any other has one task for all partitions.
use bytes::Bytes;
use client::partition_for_key;
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use streams::{
    ChangeBudget, Error, ErrorPolicy, InputRecord, OutputRecord, Part, Partitioning, Step, Task,
    TaskOptions, TopicPartition, Topology, Watermark,
};

/// Records between two commits without caches. A commit frees what the tasks would write to
/// changelogs.
const COMMIT_AFTER: u32 = 1000;
/// Records between two looks at the memory of caches.
const MEASURE_AFTER: u32 = 100;

/// The Streams tasks that run a whole topology.
#[derive(Debug)]
pub struct Runner {
    /// Those of earlier sub-topologies come first.
    tasks: Vec<RunnerTask>,
    /// Who reads each topic.
    routes: HashMap<Arc<str>, Vec<Route>>,
    /// Begins the names of topics between parts of the topology.
    internal: String,
    has_caches: bool,
    budget: ChangeBudget,
    since_commit: u32,
    /// Whether all windows close at the end of the input.
    closes_at_end: bool,
}

#[derive(Debug)]
struct RunnerTask {
    task: Task,
    has_worked: bool,
}

/// The tasks of a sub-topology.
#[derive(Clone, Copy, Debug)]
struct Route {
    first: usize,
    count: usize,
    /// Whether records meet those of another topic, so that their keys choose the task, wherever
    /// their producer has put them.
    is_joined: bool,
}

/// How the inputs of a topology are partitioned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Inputs {
    /// The largest number of partitions.
    pub partitions: usize,
    /// Whether equal keys have equal bytes in all topics, without a window. Otherwise each join has
    /// one task.
    pub have_plain_keys: bool,
}

impl Runner {
    /// Returns a runner with one task and no caches, whose state is in memory. Records that cannot
    /// be read or processed go to `errors`.
    pub fn new(topology: &Topology, id: &str, errors: ErrorPolicy) -> Result<Self, Error> {
        let options = TaskOptions {
            errors,
            ..TaskOptions::new(id)
        };
        let mut runner = Self::empty(&options);
        runner.add(topology, Part::Whole, (1, false), &options)?;
        Ok(runner)
    }

    pub(crate) fn partitioned(
        topology: &Topology,
        options: &TaskOptions,
        inputs: Inputs,
    ) -> Result<Self, Error> {
        let mut runner = Self::empty(options);
        for part in topology.subtopologies(&options.application_id) {
            let has_windows = part
                .changelogs
                .iter()
                .any(|changelog| changelog.retention.is_some());
            let is_joined = !part.copartitioned.is_empty();
            let is_divided = has_windows && (!is_joined || inputs.have_plain_keys);
            let count = if is_divided {
                inputs.partitions.max(1)
            } else {
                1
            };
            runner.add(
                topology,
                Part::Subtopology(part.id),
                (count, is_joined),
                options,
            )?;
        }
        Ok(runner)
    }

    fn empty(options: &TaskOptions) -> Self {
        Self {
            tasks: Vec::new(),
            routes: HashMap::new(),
            internal: format!("{}-", options.application_id),
            has_caches: options.caches,
            budget: options.state.change_budget(),
            since_commit: 0,
            closes_at_end: false,
        }
    }

    fn add(
        &mut self,
        topology: &Topology,
        part: Part,
        (count, is_joined): (usize, bool),
        options: &TaskOptions,
    ) -> Result<(), Error> {
        let route = Route {
            first: self.tasks.len(),
            count,
            is_joined,
        };
        for partition in (0..).take(count) {
            // Results of closed windows must not wait, as the query may end with the next record.
            let options = TaskOptions {
                emit_interval: Duration::ZERO,
                ..options.clone()
            };
            self.tasks.push(RunnerTask {
                task: Task::open(topology, part, partition, options)?,
                has_worked: false,
            });
        }

        for (at, _) in self.tasks[route.first].task.positions() {
            self.routes.entry(at.topic).or_default().push(route);
        }
        Ok(())
    }

    /// Processes one record to its end, and returns what the topology writes to topics.
    ///
    /// All partitions count as one. Their records keep their offsets.
    pub fn process(
        &mut self,
        topic: &str,
        record: InputRecord,
        now_ms: i64,
    ) -> Result<Vec<OutputRecord>, Error> {
        self.process_from(&TopicPartition::new(topic, 0), record, now_ms)
    }

    /// Processes one record of a partition, up to the caches.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "as the public `process` takes it"
    )]
    pub(crate) fn process_from(
        &mut self,
        at: &TopicPartition,
        record: InputRecord,
        now_ms: i64,
    ) -> Result<Vec<OutputRecord>, Error> {
        let mut outputs = VecDeque::new();
        let mut results = Vec::new();
        self.offer(at, &record, now_ms, &mut outputs)?;
        self.settle(outputs, now_ms, &mut results)?;
        self.since_commit = self.since_commit.wrapping_add(1);

        let is_full = self.since_commit.is_multiple_of(MEASURE_AFTER)
            && self.budget.set(
                self.tasks
                    .iter()
                    .map(|it| it.task.uncommitted_bytes())
                    .sum(),
            );

        if is_full || (!self.has_caches && self.since_commit >= COMMIT_AFTER) {
            results.extend(self.commit(now_ms)?);
        }
        Ok(results)
    }

    /// Sends on what caches hold back, and writes the state. Returns what the topology writes to
    /// topics.
    pub(crate) fn commit(&mut self, now_ms: i64) -> Result<Vec<OutputRecord>, Error> {
        let mut results = Vec::new();
        // A task commits after those that feed it, so that a key comes out once.
        while let Some(RunnerTask { task, has_worked }) =
            self.tasks.iter_mut().find(|it| it.has_worked)
        {
            *has_worked = false;
            task.close_windows();
            let mut commit = task.prepare_commit()?;
            let outputs = std::mem::take(&mut commit.records).into();
            task.committed(commit, &BTreeMap::new())?;
            self.settle(outputs, now_ms, &mut results)?;
        }
        self.since_commit = 0;
        self.budget.set(0);
        Ok(results)
    }

    /// Keeps windows open until [`pass`](Self::pass) closes them.
    pub(crate) fn wait_for_watermarks(&mut self) {
        self.tasks
            .iter_mut()
            .for_each(|it| it.task.wait_for_watermarks());
    }

    /// Keeps all windows open until the input ends, and closes them then.
    pub(crate) fn wait_for_end(&mut self) {
        self.wait_for_watermarks();
        self.closes_at_end = true;
    }

    /// Closes the windows before a watermark whose records are processed, in one sub-topology after
    /// the other.
    pub(crate) fn pass(&mut self, mut watermark: Arc<Watermark>, now_ms: i64) -> Result<(), Error> {
        let mut pending = i64::MAX;
        for index in 0..self.tasks.len() {
            if self
                .routes
                .values()
                .flatten()
                .any(|route| route.first == index)
            {
                Arc::make_mut(&mut watermark).limit(pending);
            }

            let RunnerTask { task, has_worked } = &mut self.tasks[index];
            task.note_latest_times(Instant::now());
            task.offer_watermark(&watermark);
            if self.closes_at_end {
                task.end_input();
            }

            if task.pass_watermarks(&|_| Some(i64::MAX)) || self.closes_at_end {
                *has_worked = true;
                self.commit(now_ms)?;
            }

            pending = pending.min(
                self.tasks[index]
                    .task
                    .earliest_pending_result()
                    .unwrap_or(i64::MAX),
            );
        }
        Ok(())
    }

    /// Lets the tasks that read a partition process a record of it.
    fn offer(
        &mut self,
        at: &TopicPartition,
        record: &InputRecord,
        now_ms: i64,
        outputs: &mut VecDeque<OutputRecord>,
    ) -> Result<(), Error> {
        for route in self.routes.get(&at.topic).into_iter().flatten() {
            let is_source = !at.topic.starts_with(&self.internal);
            let partition = match &record.key {
                Some(key) if route.is_joined && is_source => partition_for_key(key, route.count),
                _ => usize::try_from(at.partition).unwrap_or(0) % route.count,
            };
            let RunnerTask { task, has_worked } = &mut self.tasks[route.first + partition];
            *has_worked = true;
            task.add_input(at)?;
            task.offer(at, vec![record.clone()])?;
            let mut written = Vec::new();
            while task.step(now_ms, 1, &mut written)? == Step::Again {}
            outputs.extend(written);
        }
        Ok(())
    }

    /// Feeds records between parts of the topology back, and forgets those for changelogs.
    fn settle(
        &mut self,
        mut outputs: VecDeque<OutputRecord>,
        now_ms: i64,
        results: &mut Vec<OutputRecord>,
    ) -> Result<(), Error> {
        while let Some(output) = outputs.pop_front() {
            if !output.topic.starts_with(&self.internal) {
                results.push(output);
                continue;
            }

            let Some(count) = self
                .routes
                .get(&output.topic)
                .and_then(|all| all.iter().map(|it| it.count).max())
            else {
                continue;
            };

            let OutputRecord {
                topic,
                partition,
                timestamp,
                key,
                value,
                headers,
            } = output;

            let of_key = |key: &Bytes| partition_for_key(key, count);
            let partition = match partition {
                Partitioning::ByKey => key.as_ref().map_or(0, of_key),
                Partitioning::As(key) => of_key(&key),
                Partitioning::To(partition) => usize::try_from(partition).unwrap_or(0) % count,
            };
            let at = TopicPartition::new(topic, i32::try_from(partition).unwrap_or(0));
            self.offer(
                &at,
                &InputRecord {
                    offset: 0,
                    timestamp,
                    key,
                    value,
                    headers,
                },
                now_ms,
                &mut outputs,
            )?;
        }
        Ok(())
    }
}
