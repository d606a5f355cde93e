//! How records go through the operators of a task.
//!
//! Operators are connected by type-erased batches, so that a batch costs one dynamic call for each
//! operator. Where two paths lead to the same place the batch is cut into single records, and each
//! goes all the way down before the next starts, as in Kafka Streams. `topology::batching` decides
//! where that is.

mod calls;
mod clocks;
mod context;
mod current;
mod failures;
mod host;
mod operator;
mod packs;
mod stages;

pub use calls::Concurrency;
pub(crate) use clocks::{ClockId, ClockKind, Clocks, EmitThrottle, OperatorClock};
pub(crate) use context::{Context, Message, batch_of};
pub(crate) use failures::{ErrorHandler, Subject, dead_letter};
pub use host::TaskHost;
pub(crate) use operator::{
    Callback, InitContext, NodeFactory, NodeTraits, Operator, Release, factory,
};
pub(crate) use packs::{Pack, Packs};

use crate::{
    model::{
        error::{Error, Failure},
        record::{Decoded, Headers, InputRecord, Origin, OutputRecord, Record, RecordOrigin},
    },
    state::store::{FlushedEntry, Globals, StoreId, Stores},
};
use client::TopicPartition;
use context::{Batch, Index};
use current::CurrentRecord;
use operator::Node;
use stages::Stages;
use std::sync::Arc;

/// What a source gets for a record of [`CurrentRecord::input`], which spares a copy of each.
pub(crate) type Arrival = Record<(), ()>;

/// An operator at its place in the graph.
pub(crate) struct Slot {
    pub(crate) name: Arc<str>,
    /// Absent while it works.
    pub(crate) node: Option<Box<dyn Node>>,
    pub(crate) children: Arc<[usize]>,
    /// Whether records go through one by one.
    pub(crate) by_record: bool,
    /// How many async operators its records wait for.
    pub(crate) stage: usize,
}

/// What operators hold in memory until the commit.
#[derive(Default)]
pub(crate) struct HeldBack {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
    /// Whether changes of joined tables are among them.
    pub(crate) has_joins: bool,
    /// The store whose flushed entries have not all gone on, while async results come in between.
    pub(crate) flushing: Option<StoreId>,
}

/// The operators of a task with all that they share.
pub(crate) struct Engine {
    pub(crate) nodes: Vec<Slot>,
    /// The current operator.
    node: usize,
    /// The joins of tables whose sides can both change with one record.
    pub(crate) rejoining: Vec<usize>,
    pub(crate) current: CurrentRecord,
    pub(crate) stages: Stages,
    pub(crate) clocks: Clocks,
    pub(crate) stores: Stores,
    pub(crate) globals: Globals,
    pub(crate) held: HeldBack,
    pub(crate) errors: ErrorHandler,
    pub(crate) outputs: Vec<OutputRecord>,
    pub(crate) packs: Packs,
    pub(crate) host: TaskHost,
}

impl Engine {
    pub(crate) fn new(stores: Stores, globals: Globals) -> Self {
        Self {
            nodes: Vec::new(),
            node: 0,
            rejoining: Vec::new(),
            current: CurrentRecord::default(),
            stages: Stages::new(),
            clocks: Clocks::default(),
            stores,
            globals,
            held: HeldBack::default(),
            errors: ErrorHandler::default(),
            outputs: Vec::new(),
            packs: Packs::default(),
            host: TaskHost::detached(),
        }
    }

    /// Takes records of a partition through the operators behind its source. `newest` is the latest
    /// of their times.
    pub(crate) fn process(
        &mut self,
        source: usize,
        partition: TopicPartition,
        records: Vec<InputRecord>,
        decoded: Vec<Decoded>,
        newest: i64,
    ) -> Result<(), Failure> {
        self.stages.observe(newest);
        let arrival = |record: &InputRecord| Arrival {
            key: (),
            value: (),
            timestamp: record.timestamp,
            headers: record.headers.clone(),
        };
        let batch: Vec<(Index, Arrival)> = records.iter().map(arrival).enumerate().collect();
        self.current.begin_batch(partition, records, decoded);
        let result = self
            .deliver(source, Box::new(batch))
            .and_then(|()| self.settle());
        self.current.end_batch();
        result?;
        self.tick()
    }

    /// Sends on what joins have held back until the current record has gone down all paths.
    pub(crate) fn settle(&mut self) -> Result<(), Failure> {
        for index in 0..self.rejoining.len() {
            while self.call(
                self.rejoining[index],
                Callback::Release(Release::EndOfRecord),
            )? {}
        }
        Ok(())
    }

    /// Calls an operator for something other than a record. Returns whether it has released one
    /// that it held back.
    pub(crate) fn call(&mut self, at: usize, callback: Callback) -> Result<bool, Failure> {
        let current = &mut self.current;
        match &callback {
            Callback::Flushed(
                entry @ FlushedEntry {
                    timestamp,
                    headers,
                    origin,
                    ..
                },
            ) => {
                current.carry(origin.clone(), entry.size());
                (current.timestamp, current.headers) = (*timestamp, headers.clone());
            }
            Callback::EmitDeferred | Callback::CloseWindows => {
                current.carry(current.latest.clone(), 0);
                current.headers = Headers::default();
            }
            Callback::Punctuate(_, time) => {
                current.carry(None, 0);
                (current.timestamp, current.headers) = (*time, Headers::default());
            }
            Callback::FlushedBatch(_) | Callback::WriteBack | Callback::Release(_) => {}
        }
        self.with_node(at, |engine, node| node.call(engine, callback))
    }

    /// Takes several entries of a cache through the operators behind its owner.
    pub(crate) fn send_flushed(
        &mut self,
        owner: usize,
        mut entries: Vec<FlushedEntry>,
    ) -> Result<(), Failure> {
        self.current.carried_batch = entries
            .iter_mut()
            .map(|entry| (entry.origin.take(), entry.size()))
            .collect();
        let result = self.call(owner, Callback::FlushedBatch(entries));
        let (origin, size) = std::mem::take(&mut self.current.carried_batch)
            .pop()
            .unwrap_or_default();
        self.current.carry(origin, size);
        result.map(drop)
    }

    /// Advances a clock to the current record, and returns the time by which that record is late.
    /// Watermarks excuse only the disorder between writers: a record that was late in its source
    /// partition stays so.
    #[inline]
    pub(crate) fn observe_for_lateness(&mut self, id: ClockId, time: i64) -> i64 {
        let stream_time = self.clocks.observe(id, time);
        let latest = self.clocks.get(id).latest;
        if latest == stream_time || latest == time {
            return stream_time;
        }
        self.current
            .source_time()
            .map_or(stream_time, |source| source.clamp(stream_time, latest))
    }

    /// Notes the timestamp of a result that a user's function has made of the current record.
    #[inline]
    pub(crate) fn note_result_time(&mut self, timestamp: i64) {
        self.clocks.has_retimed |= timestamp != self.current.timestamp;
    }

    /// Returns the origin of the current record, to be kept beyond its batch.
    #[inline]
    pub(crate) fn keep_origin(&mut self) -> Origin {
        self.current.origin(&self.errors.policy)
    }

    /// Counts the current record as held until the commit, and returns its origin.
    pub(crate) fn hold_back(&mut self) -> Origin {
        let origin = self.keep_origin();
        self.held.records += 1;
        self.held.bytes += self.current.size() + origin.as_ref().map_or(0, RecordOrigin::size);
        origin
    }

    /// Makes a message that was held back the current one.
    pub(crate) fn return_to(
        &mut self,
        origin: Origin,
        message: &impl Message,
    ) -> Result<(), Failure> {
        let size = origin.as_ref().map_or(0, RecordOrigin::size);
        self.current.carry(origin, size);
        self.enter(0, message.timestamp(), message.headers())
    }

    #[inline]
    fn enter(&mut self, index: Index, timestamp: i64, headers: &Headers) -> Result<(), Failure> {
        if self.host.is_interrupted() {
            return Err(interrupted());
        }
        self.current.index = index;
        self.current.timestamp = timestamp;
        self.current.headers = headers.clone();
        Ok(())
    }

    /// Takes a batch of the current operator through one child or all, and comes back to the
    /// current record.
    fn forward_now(&mut self, child: Option<usize>, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let before = (
            self.current.index,
            self.current.timestamp,
            self.current.headers.clone(),
        );
        let result = match child {
            Some(child) => self.forward_to(self.node, child, batch),
            None => self.forward(self.node, batch),
        };
        (
            self.current.index,
            self.current.timestamp,
            self.current.headers,
        ) = before;
        result
    }

    /// The same for a batch that another input record has caused.
    fn forward_from(&mut self, origin: Origin, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let before = (
            self.current.partition.take(),
            std::mem::replace(&mut self.current.carried, origin),
        );
        let origins = std::mem::take(&mut self.current.carried_batch);
        let result = self.forward_now(None, batch);
        self.current.carried_batch = origins;
        (self.current.partition, self.current.carried) = before;
        result
    }

    /// Hands a batch to all operators behind `from`.
    fn forward(&mut self, from: usize, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let Some(last) = self.nodes[from].children.len().checked_sub(1) else {
            return Ok(());
        };
        for child in 0..last {
            self.forward_to(from, child, batch.copy())?;
        }
        self.forward_to(from, last, batch)
    }

    fn forward_to(
        &mut self,
        from: usize,
        child: usize,
        batch: Box<dyn Batch>,
    ) -> Result<(), Failure> {
        let child = self.nodes[from].children[child];
        self.deliver(child, batch)
    }

    /// Hands a batch to an operator.
    fn deliver(&mut self, to: usize, batch: Box<dyn Batch>) -> Result<(), Failure> {
        if self.nodes[to].stage > self.stages.current {
            self.deliver_later(to, batch);
            return Ok(());
        }
        self.with_node(to, |engine, node| node.process(engine, batch))
    }

    /// Takes an operator out of its place while it works, so that it can use the rest.
    fn with_node<R>(&mut self, at: usize, work: impl FnOnce(&mut Self, &mut dyn Node) -> R) -> R {
        let mut node = self.nodes[at]
            .node
            .take()
            .expect("a topology has no cycles");
        let before = (self.node, self.stages.current);
        (self.node, self.stages.current) = (at, self.nodes[at].stage);
        let result = work(self, &mut *node);
        (self.node, self.stages.current) = before;
        self.nodes[at].node = Some(node);
        result
    }
}

#[cold]
fn interrupted() -> Failure {
    Error::Thread("the task was interrupted".into()).into()
}
