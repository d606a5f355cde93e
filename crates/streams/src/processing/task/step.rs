//! The steps of a task: through its input, and through what it holds back before a commit.

use super::{Task, fatal};
use crate::{
    model::{
        error::{Error, Failure},
        record::OutputRecord,
        windows::LONGEST,
    },
    processing::{
        engine::{Callback, Release},
        punctuation::Clock,
    },
    state::store::FlushedEntry,
};
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// A step with a deadline cannot end inside a batch. So it begins with one record, and doubles its
/// batches up to this size while they are fast.
const MAX_BATCH: usize = 64;
const FAST_BATCH: Duration = Duration::from_millis(1);
/// Larger entries of a cache go on one by one.
const MAX_BATCHED_ENTRY_BYTES: usize = 4096;

/// What a step has come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// There is more to do.
    Again,
    /// Nothing waits. The next timer is due at this time.
    NeedsInput {
        /// In milliseconds since 1970. `None` if there is no timer.
        until: Option<i64>,
    },
}

/// Where a step ends at the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StepLimit {
    /// The maximum number of input records. With 0, only timers run and results of async calls go
    /// on.
    pub records: usize,
    /// Records with a later timestamp go on waiting.
    pub up_to: i64,
    /// No more work begins after this moment. A step always does some work if it has any.
    pub deadline: Option<Instant>,
    /// If set, records go one by one, and the step ends when the keys and values of its results
    /// have so many bytes.
    pub result_bytes: Option<usize>,
}

impl StepLimit {
    /// At most this many input records, however long they take.
    pub fn records(records: usize) -> Self {
        Self {
            records,
            up_to: i64::MAX,
            deadline: None,
            result_bytes: None,
        }
    }

    /// Lets records with a later timestamp wait.
    #[must_use]
    pub fn up_to(self, up_to: i64) -> Self {
        Self { up_to, ..self }
    }

    /// Ends the step at a deadline.
    #[must_use]
    pub fn until(self, deadline: Instant) -> Self {
        Self {
            deadline: Some(deadline),
            ..self
        }
    }
}

/// Why [`Task::advance`] or [`Task::drain`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// There is more to do. The limit is reached, or one input has run empty while others have
    /// records.
    Again,
    /// No input waits. After `advance`, async calls may still be running.
    NeedsInput {
        /// When the next timer is due, in milliseconds since 1970.
        until: Option<i64>,
    },
    /// The task can only go on when an async call has ended.
    AwaitsCalls {
        /// When the next timer is due, in milliseconds since 1970.
        until: Option<i64>,
    },
}

/// How far the task has come with sending on what it holds back.
#[derive(Default)]
pub(super) struct Flush {
    /// Entries that were taken out of a cache, and the operator that sends them on.
    entries: VecDeque<FlushedEntry>,
    owner: usize,
    /// The next of the cached stores in this round.
    next_store: usize,
    /// Whether this round has sent something. That may have changed a store that was flushed
    /// before, or closed windows.
    has_sent: bool,
    /// The operator that is sending on what it has held until the commit.
    releasing: Option<usize>,
    /// Whether the owner limits the results of steps, so that entries go on one by one.
    has_large_results: bool,
}

impl Task {
    /// Processes up to `limit` records, and runs the timers that are due. What leaves the task is
    /// added to `outputs`.
    ///
    /// Blocks the thread if there is nothing to do but to wait for async calls.
    pub fn step(
        &mut self,
        wall_time: i64,
        limit: usize,
        outputs: &mut Vec<OutputRecord>,
    ) -> Result<Step, Error> {
        let waiting = self.waiting();
        match self.advance(wall_time, StepLimit::records(limit.max(1)), outputs)? {
            Progress::NeedsInput { until } if self.pending_calls() == 0 => {
                return Ok(Step::NeedsInput { until });
            }
            Progress::NeedsInput { .. } | Progress::AwaitsCalls { .. }
                if self.waiting() == waiting =>
            {
                self.engine.host.wait();
            }
            _ => {}
        }
        Ok(Step::Again)
    }

    /// Runs the timers that are due, hands on the results of async calls, and processes input up to
    /// a limit. What leaves the task is added to `outputs`. It never waits.
    pub fn advance(
        &mut self,
        wall_time: i64,
        limit: StepLimit,
        outputs: &mut Vec<OutputRecord>,
    ) -> Result<Progress, Error> {
        self.begin(wall_time)?;
        (self.flush.next_store, self.flush.releasing) = (0, None);
        self.flush.has_large_results = limit.result_bytes.is_some();
        let progress = self
            .run_timers()
            .and_then(|()| self.process(limit))
            .map_err(fatal)?;
        outputs.append(&mut self.engine.outputs);
        self.engine.packs.close(outputs);
        Ok(progress)
    }

    /// Prepares a commit without waiting: takes no input, and hands on the results of async calls
    /// and what caches hold back.
    ///
    /// Call it until it returns [`Progress::NeedsInput`]. [`prepare_commit`](Self::prepare_commit)
    /// is quick then.
    pub fn drain(
        &mut self,
        wall_time: i64,
        deadline: Option<Instant>,
        outputs: &mut Vec<OutputRecord>,
    ) -> Result<Progress, Error> {
        self.begin(wall_time)?;
        self.checkpoint_worker()?;
        let progress = self.send_held(deadline).map_err(fatal)?;
        outputs.append(&mut self.engine.outputs);
        self.engine.packs.close(outputs);
        Ok(progress)
    }

    /// Whether the task has an async operator.
    pub(crate) fn makes_calls(&self) -> bool {
        self.engine.stages.has_callers()
    }

    /// The time up to which the results of its calls are ready. `i64::MAX` if no others are on
    /// their way.
    pub(crate) fn ready_up_to(&mut self) -> i64 {
        self.engine.stages.ready_up_to()
    }

    /// Holds results of calls back that are later than `limit`. Each step then hands on all the
    /// others, whatever its deadline is, so that tasks with the same limit stay together.
    pub(crate) fn limit_results(&mut self, limit: Option<i64>) {
        self.engine.stages.result_limit = limit;
    }

    /// Lets the records of an input fail whose time is more than this ahead of the wall clock.
    pub(crate) fn limit_future(&mut self, at: &client::TopicPartition, max_ahead_ms: i64) {
        if let Some(input) = self.inputs.find(at) {
            self.inputs.partitions[input].max_ahead_ms = max_ahead_ms;
            self.engine.errors.checks_future = true;
        }
    }

    pub(crate) fn set_wall_time(&mut self, wall_time: i64) {
        self.engine.clocks.wall_time = wall_time;
        if self.engine.errors.checks_future {
            for input in &mut self.inputs.partitions {
                input.latest_allowed = wall_time.saturating_add(input.max_ahead_ms);
            }
        }
    }

    fn begin(&mut self, wall_time: i64) -> Result<(), Error> {
        assert!(
            !self.committing,
            "a task takes no step before its commit has ended"
        );
        self.set_wall_time(wall_time);
        self.engine.errors.drops.report(wall_time);
        while self.engine.stages.result_limit.is_some() && self.engine.resume().map_err(fatal)? {}
        Ok(())
    }

    fn run_timers(&mut self) -> Result<(), Failure> {
        let now = self.engine.clocks.wall_time;
        while let Some((node, timer)) = self
            .engine
            .clocks
            .punctuations
            .next_due(Clock::WallTime, now)
        {
            self.engine.call(node, Callback::Punctuate(timer, now))?;
            self.engine.settle()?;
        }
        Ok(())
    }

    fn process(&mut self, limit: StepLimit) -> Result<Progress, Failure> {
        let mut left = limit.records;
        let mut batch = if limit.deadline.is_some() { 1 } else { left };
        let mut measured = 0;
        let mut result_bytes = 0;
        let mut began = limit.deadline.map(|_| Instant::now());
        loop {
            if !self.send_next(1)? {
                let until = self.engine.clocks.punctuations.next_wall_time();
                if self.inputs.is_empty() && self.flush.entries.is_empty() {
                    return Ok(Progress::NeedsInput { until });
                }
                if !self.engine.stages.has_room(0) {
                    return Ok(Progress::AwaitsCalls { until });
                }

                let size = if self.one_by_one || limit.result_bytes.is_some() {
                    1
                } else {
                    batch
                }
                .min(left);
                let input = if size == 0 {
                    None
                } else {
                    self.inputs.next(size, limit.up_to)?
                };
                let Some(input) = input else {
                    return Ok(Progress::Again);
                };

                left -= input.records.len();
                self.engine.clocks.has_later_input = self.inputs.has_others(input.partition);
                let partition = &mut self.inputs.partitions[input.partition];
                partition.position = input.records.last().map(|record| record.offset + 1);
                if partition.waiting.is_empty() {
                    // Its next record may have to come before those of the others. The owner knows
                    // whether there is one.
                    left = 0;
                }

                // A time beyond all windows is a failure of its record. It must not stop every
                // clock.
                let times = input
                    .records
                    .iter()
                    .map(|record| partition.usable(record.timestamp));
                let newest = times.filter(|time| *time <= LONGEST).max().unwrap_or(-1);
                partition.processed_time = partition.processed_time.max(newest);
                self.engine.clocks.latest_allowed = partition.latest_allowed;
                self.engine.process(
                    partition.source,
                    partition.at.clone(),
                    input.records,
                    input.decoded,
                    newest,
                )?;
            }

            if let Some(max_bytes) = limit.result_bytes {
                for output in &self.engine.outputs[measured..] {
                    result_bytes += output
                        .key
                        .iter()
                        .chain(&output.value)
                        .map(bytes::Bytes::len)
                        .sum::<usize>();
                }
                measured = self.engine.outputs.len();
                if result_bytes >= max_bytes {
                    return Ok(Progress::Again);
                }
            }

            if let (Some(deadline), Some(began)) = (limit.deadline, &mut began) {
                let now = Instant::now();
                if now >= deadline {
                    return Ok(Progress::Again);
                }
                batch = if now - *began < FAST_BATCH {
                    (batch * 2).min(MAX_BATCH)
                } else {
                    1
                };
                *began = now;
            }
        }
    }

    fn send_held(&mut self, deadline: Option<Instant>) -> Result<Progress, Failure> {
        let max_batch = if self.one_by_one || self.flush.has_large_results {
            1
        } else {
            MAX_BATCH
        };
        let mut batch = 1;
        let mut began = None;

        loop {
            if !self.send_next(batch)? {
                batch = 1;
                if self.engine.stages.delayed() > 0 {
                    return Ok(Progress::AwaitsCalls { until: None });
                }
                if !self.take_held()? {
                    return Ok(Progress::NeedsInput {
                        until: self.engine.clocks.punctuations.next_wall_time(),
                    });
                }
            }

            // Looking for more is no work, or a deadline that has passed would never let the task
            // finish.
            let has_work = !self.flush.entries.is_empty()
                || self.flush.releasing.is_some()
                || (self.watermarks.is_closing() && !self.engine.outputs.is_empty())
                || self.engine.stages.delayed() > 0;
            if has_work && let Some(deadline) = deadline {
                let now = Instant::now();
                if now >= deadline {
                    return Ok(Progress::Again);
                }
                let was_fast = began
                    .replace(now)
                    .is_some_and(|began| now - began < FAST_BATCH);
                batch = if was_fast {
                    (batch * 2).min(max_batch)
                } else {
                    1
                };
            }
        }
    }

    /// Hands on one result of a call, up to `batch` entries of a cache, or one held record. Returns
    /// whether it could.
    fn send_next(&mut self, batch: usize) -> Result<bool, Failure> {
        if self.engine.resume()? {
            return Ok(true);
        }
        if !self.engine.stages.has_room(0) {
            return Ok(false);
        }

        let is_small = |entry: &&FlushedEntry| entry.size() <= MAX_BATCHED_ENTRY_BYTES;
        let count = self
            .flush
            .entries
            .iter()
            .take(batch)
            .take_while(is_small)
            .count();

        if count > 1 {
            self.engine.send_flushed(
                self.flush.owner,
                self.flush.entries.drain(..count).collect(),
            )?;
        } else if let Some(entry) = self.flush.entries.pop_front() {
            self.engine
                .call(self.flush.owner, Callback::Flushed(entry))?;
            if self.flush.entries.is_empty() {
                self.engine.held.flushing = None;
            }
        } else if let Some(at) = self.flush.releasing {
            if !self.engine.call(at, Callback::Release(Release::Commit))? {
                self.flush.releasing = None;
            }
        } else {
            return Ok(false);
        }
        self.engine.settle().map(|()| true)
    }

    /// Finds the next thing that is held back: final results, then caches in their order, and when
    /// all these are empty, what joins hold. Windows close last. Returns whether to go on.
    fn take_held(&mut self) -> Result<bool, Failure> {
        let engine = &mut self.engine;
        let flush = &mut self.flush;
        if flush.next_store == 0 {
            // The state may forget final results with the commit.
            for at in 0..engine.nodes.len() {
                engine.call(at, Callback::EmitDeferred)?;
                engine.settle()?;
            }
        }

        for (store, owner) in engine.stores.cached().into_iter().skip(flush.next_store) {
            flush.next_store += 1;
            if let Some(owner) = owner {
                engine.call(owner, Callback::WriteBack)?;
            }
            let entries = engine.stores.flush(store)?;
            flush.has_sent |= !entries.is_empty();
            if let Some(owner) = owner.filter(|_| !entries.is_empty()) {
                (flush.entries, flush.owner) = (entries.into(), owner);
                engine.held.flushing = engine.stages.has_callers().then_some(store);
                return Ok(true);
            }
        }

        flush.next_store = 0;
        if std::mem::take(&mut flush.has_sent) || engine.stages.delayed() > 0 {
            return Ok(true);
        }

        for at in 0..engine.nodes.len() {
            if engine.call(at, Callback::Release(Release::Commit))? {
                flush.releasing = Some(at);
                return engine.settle().map(|()| true);
            }
        }
        self.close_next()
    }
}
