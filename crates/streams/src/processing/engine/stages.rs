//! Keeps the order of a task although its async calls end in any order.
//!
//! What lies behind an async operator is a later *stage* (see `topology::timing`). Everything that
//! passes from one stage to the next goes through one queue: the calls, the records of other inputs
//! that meet their results, and stream time. The queue moves only when its first entry is ready. So
//! a later stage sees exactly what it would see if each call had blocked the task.

use super::{
    Callback, Engine,
    calls::{Attempt, Call, Caller, Concurrency},
    context::Batch,
};
use crate::{
    model::{error::Failure, record::Origin, sync::boxed},
    processing::punctuation::Clock,
};
use client::TopicPartition;
use std::collections::{BTreeMap, VecDeque};

/// The async operators of a task, and the queues behind them.
pub(crate) struct Stages {
    /// The stage of the current operator.
    pub(super) current: usize,
    /// Largest timestamp of any input so far; -1 before the first.
    stream_time: i64,
    /// What waits behind each stage but the last.
    queues: Vec<Queue>,
    callers: Vec<Caller>,
    /// Later records do not leave the last queue, so that the task stays aligned with others.
    pub(crate) result_limit: Option<i64>,
    /// The last stage that has a user's processor, which may look at stream time.
    pub(crate) last_timed_stage: usize,
    /// The first stage that has state, timers or a sink.
    pub(crate) first_stage_with_effects: usize,
    /// The last offset of each input that has reached the last stage or the error policy.
    last_effects: BTreeMap<TopicPartition, i64>,
    /// Whether [`Stages::cancel`] has dropped records.
    pub(crate) is_cancelled: bool,
}

/// What waits between a stage and the next.
struct Queue {
    entries: VecDeque<Delayed>,
    bytes: usize,
    /// Stream time as the next stage knows it.
    stream_time: i64,
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
            stream_time: -1,
        }
    }
}

struct Delayed {
    work: Work,
    origin: Origin,
    size: usize,
    timestamp: i64,
    stream_time: i64,
}

enum Work {
    Call(Call),
    Deliver {
        to: usize,
        batch: Box<dyn Batch>,
    },
    /// Timers on stream time may be due.
    Tick,
}

impl Stages {
    pub(super) fn new() -> Self {
        Self {
            current: 0,
            stream_time: -1,
            queues: Vec::new(),
            callers: Vec::new(),
            result_limit: None,
            last_timed_stage: 0,
            first_stage_with_effects: usize::MAX,
            last_effects: BTreeMap::new(),
            is_cancelled: false,
        }
    }

    /// Advances the stream time of the first stage.
    pub(super) fn observe(&mut self, time: i64) {
        self.stream_time = self.stream_time.max(time);
    }

    /// Stream time as the current operator knows it.
    pub(crate) fn stream_time(&self) -> i64 {
        self.current
            .checked_sub(1)
            .map_or(self.stream_time, |before| self.queues[before].stream_time)
    }

    /// Takes over the stream time of an earlier task.
    pub(crate) fn restore_stream_time(&mut self, time: i64) {
        self.stream_time = self.stream_time.max(time);
        for queue in &mut self.queues {
            queue.stream_time = queue.stream_time.max(time);
        }
    }

    /// Makes an operator an async one.
    pub(crate) fn add_caller(&mut self, node: usize, stage: usize, limits: Concurrency) {
        self.callers.push(Caller::new(node, stage, limits));
        let stages = self.queues.len().max(stage + 1);
        self.queues.resize_with(stages, Queue::default);
    }

    pub(crate) fn has_callers(&self) -> bool {
        !self.queues.is_empty()
    }

    /// Notes that an input record may have changed state or written something.
    pub(super) fn note_effect(&mut self, partition: &TopicPartition, offset: i64) {
        let last = self.last_effects.entry(partition.clone()).or_default();
        *last = offset.max(*last);
    }

    /// Cancels the calls, as if the records that wait for them had never been read. Returns the
    /// first such offset of each input, and the stream time before them.
    ///
    /// Does nothing and returns `None` if those records have already had an effect.
    pub(crate) fn cancel(&mut self) -> Option<(BTreeMap<TopicPartition, i64>, i64)> {
        let stream_time = self.queues.last()?.stream_time;
        if self.first_stage_with_effects < self.queues.len() {
            return None;
        }

        let mut unread = BTreeMap::new();
        let oldest_first = self.queues.iter().rev().flat_map(|queue| &queue.entries);
        for delayed in oldest_first.filter(|delayed| !matches!(delayed.work, Work::Tick)) {
            let origin = delayed.origin.as_ref()?;
            if self.last_effects.get(&origin.partition) >= Some(&origin.offset) {
                return None;
            }
            unread
                .entry(origin.partition.clone())
                .or_insert(origin.offset);
        }

        for queue in &mut self.queues {
            *queue = Queue {
                stream_time,
                ..Queue::default()
            };
        }
        self.stream_time = stream_time;
        self.is_cancelled = true;
        Some((unread, stream_time))
    }

    /// How many entries wait between stages.
    pub(crate) fn delayed(&self) -> usize {
        self.queues.iter().map(|queue| queue.entries.len()).sum()
    }

    /// The timestamp of the entry that has waited longest.
    pub(crate) fn delayed_time(&self) -> Option<i64> {
        self.queues
            .iter()
            .filter_map(|queue| Some(queue.entries.front()?.timestamp))
            .min()
    }

    /// The time up to which results are ready to leave the last queue. `i64::MAX` if no others are
    /// on their way.
    pub(crate) fn ready_up_to(&mut self) -> i64 {
        let Some((last, earlier)) = self.queues.split_last_mut() else {
            return i64::MAX;
        };
        let mut ready = i64::MIN;
        for delayed in &mut last.entries {
            if let Work::Call(call) = &mut delayed.work
                && !call.has_ended()
            {
                return delayed.timestamp;
            }
            ready = ready.max(delayed.timestamp);
        }

        // The earlier queues may wait for room in the last one, so they must not hold back what is
        // ready there.
        let coming = earlier
            .iter()
            .filter_map(|queue| Some(queue.entries.front()?.timestamp))
            .min();
        coming.map_or(i64::MAX, |coming| coming.max(ready))
    }

    /// Whether the async operators of this stage and of the later ones take more records.
    pub(crate) fn has_room(&self, from_stage: usize) -> bool {
        self.callers.iter().all(|caller| {
            let stage = caller.stage;
            let queue = &self.queues[stage];
            let limits = caller.limits;
            let is_full =
                queue.entries.len() >= limits.max_records || queue.bytes >= limits.max_bytes;
            stage < from_stage || queue.entries.is_empty() || (!is_full && caller.has_room())
        })
    }
}

impl Engine {
    /// Starts a call of the current operator. Calls with the same `key` run one after the other.
    pub(crate) fn start_call(&mut self, key: Option<u64>, attempt: Attempt) -> Result<(), Failure> {
        let caller = self
            .stages
            .callers
            .iter()
            .position(|caller| caller.node == self.node);
        let caller = caller.expect("the plan marks every async operator");
        let call = self.stages.callers[caller].start(caller, &self.host, key, attempt)?;
        self.delay(Work::Call(call));
        Ok(())
    }

    /// Puts a batch for an operator of a later stage behind the calls in progress.
    pub(super) fn deliver_later(&mut self, to: usize, batch: Box<dyn Batch>) {
        self.delay(Work::Deliver { to, batch });
    }

    fn delay(&mut self, work: Work) {
        let (origin, size) = match work {
            Work::Tick => (None, 0),
            _ => (self.keep_origin(), self.current.size()),
        };
        let delayed = Delayed {
            work,
            origin,
            size,
            timestamp: self.current.timestamp,
            stream_time: self.stages.stream_time(),
        };
        let queue = &mut self.stages.queues[self.stages.current];
        queue.bytes += size;
        queue.entries.push_back(delayed);
    }

    /// Runs the timers on stream time of the current stage, and tells the later stages if they have
    /// processors.
    pub(crate) fn tick(&mut self) -> Result<(), Failure> {
        let stage = self.stages.current;
        let now = self.stages.stream_time();
        if now < 0 {
            return Ok(());
        }

        while let Some((node, timer)) =
            self.clocks
                .punctuations
                .next_due_of(Clock::StreamTime, now, |node| {
                    self.nodes[node].stage == stage
                })
        {
            self.call(node, Callback::Punctuate(timer, now))?;
            self.settle()?;
        }

        if self.stages.last_timed_stage > stage {
            self.current.timestamp = now;
            self.delay(Work::Tick);
        }
        Ok(())
    }

    /// Hands on one entry that is ready. Returns whether there was one.
    pub(crate) fn resume(&mut self) -> Result<bool, Failure> {
        for stage in (0..self.stages.queues.len()).rev() {
            if !self.stages.has_room(stage + 1) {
                break;
            }
            self.stages.current = stage + 1;
            let resumed = self.resume_first(stage);
            self.stages.current = 0;
            if resumed? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn resume_first(&mut self, stage: usize) -> Result<bool, Failure> {
        let limit = self
            .stages
            .result_limit
            .filter(|_| stage + 1 == self.stages.queues.len())
            .unwrap_or(i64::MAX);
        let queue = &mut self.stages.queues[stage];

        if queue
            .entries
            .front()
            .is_some_and(|first| first.timestamp > limit)
        {
            return Ok(false);
        }

        let outcome = match queue.entries.front_mut().map(|first| &mut first.work) {
            Some(Work::Call(call)) => match call.outcome() {
                None => return Ok(false),
                outcome => outcome,
            },
            _ => None,
        };

        let Some(Delayed {
            work,
            origin,
            size,
            timestamp,
            stream_time,
        }) = queue.entries.pop_front()
        else {
            return Ok(false);
        };

        queue.bytes -= size;
        queue.stream_time = queue.stream_time.max(stream_time);
        if let Some(origin) = &origin
            && stage + 1 == self.stages.queues.len()
        {
            self.stages.note_effect(&origin.partition, origin.offset);
        }
        self.current.carry(origin, size);
        self.current.timestamp = timestamp;
        match (work, outcome) {
            (Work::Call(call), Some(outcome)) => {
                let caller = &mut self.stages.callers[call.caller];
                caller.finish(&call);
                let node = caller.node;
                match outcome.result {
                    Ok(results) => results
                        .into_iter()
                        .try_for_each(|batch| self.forward(node, batch))?,
                    Err(failure) => self.failed(node, failure)?,
                }
                if let Some(next) = outcome.next {
                    // Nobody listens if this was the last call of its key.
                    let _ = next.send(());
                }
            }
            (Work::Deliver { to, batch }, _) => self.deliver(to, batch)?,
            _ => self.tick()?,
        }

        self.settle()?;
        Ok(true)
    }

    /// Cancels the calls and closes the operators. Returns the async part of that, which has been
    /// started.
    pub(crate) fn close(&mut self) -> Vec<tokio::task::JoinHandle<()>> {
        self.stages
            .queues
            .iter_mut()
            .for_each(|queue| queue.entries.clear());

        let mut closing = Vec::new();
        for (at, slot) in self.nodes.iter_mut().enumerate() {
            let Some(close) = slot.node.take().and_then(|mut node| node.close()) else {
                continue;
            };
            let idle = self
                .stages
                .callers
                .iter()
                .find(|caller| caller.node == at)
                .map(Caller::idle);
            let close = async move {
                if let Some(idle) = idle {
                    idle.await;
                }
                close.await;
            };

            match self.host.runtime() {
                Ok(runtime) => closing.push(runtime.spawn(boxed(close))),
                Err(error) => {
                    tracing::warn!("cannot close `{}`: {}", slot.name, transport::Chain(&error));
                }
            }
        }
        closing
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.close();
    }
}
