//! How records go through the operators of a task.
//!
//! Operators are connected by type-erased batches, so that a batch costs one dynamic call for each operator. Where two
//! paths lead to the same place the batch is cut into single records, and each goes all the way down before the next
//! starts, as in Kafka Streams. `topology::stretches` decides where that is.

mod calls;
mod failures;
mod host;
mod stages;

pub(crate) use calls::BoxFuture;
pub use calls::Concurrency;
pub(crate) use failures::{Origin, RecordOrigin, Subject, dead_letter};
pub use host::TaskHost;

use crate::{
    drops::Drops,
    error::{Error, ErrorPolicy, Failure},
    operators::stream_join::JoinClock,
    record::{Datum, Decoded, Headers, InputRecord, OutputRecord, Record},
    store::{FlushedEntry, Globals, StoreId, Stores},
    time::{
        punctuation::{Punctuations, Timer},
        windows::LONGEST,
    },
    topology::PlanNode,
};
use bytes::Bytes;
use client::TopicPartition;
use std::{any::Any, sync::Arc};

/// The latest time that is taken: sums of it and a few durations fit into 64 bits.
const LATEST: i64 = LONGEST;

/// Something that travels between two operators.
pub(crate) trait Message: Clone + Send + 'static {
    fn timestamp(&self) -> i64;
    fn headers(&self) -> &Headers;
}

impl<K: Datum, V: Datum> Message for Record<K, V> {
    fn timestamp(&self) -> i64 {
        self.timestamp
    }

    fn headers(&self) -> &Headers {
        &self.headers
    }
}

/// What a source gets for a record of [`Run::input_record`], which spares a copy of each.
pub(crate) type Arrival = Record<(), ()>;

/// Index in the input that a record comes from.
type Index = usize;

/// Messages of one type whose type is not known here.
pub(crate) trait Batch: Any + Send {
    fn copy(&self) -> Box<dyn Batch>;
    fn into_any(self: Box<Self>) -> Box<dyn Any>;
}

/// A batch of messages that belong to no input at hand.
pub(crate) fn batch_of<M: Message>(messages: impl IntoIterator<Item = M>) -> Box<dyn Batch> {
    Box::new(messages.into_iter().map(|message| (0, message)).collect::<Vec<(Index, M)>>())
}

/// When an operator sends on what it has held back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// The record at hand has gone down all paths.
    EndOfRecord,
    /// The task commits, and nothing before the operator holds anything back any more.
    Commit,
}

impl<M: Message> Batch for Vec<(Index, M)> {
    fn copy(&self) -> Box<dyn Batch> {
        Box::new(self.clone())
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

/// An operator that knows its types.
pub(crate) trait Operator: Send + 'static {
    type In: Message;
    type Out: Message;

    /// Finds the stores that it uses.
    fn open(&mut self, _opening: &mut InitContext<'_>) -> Result<(), Error> {
        Ok(())
    }

    fn process(&mut self, context: &mut Context<'_, Self::Out>, message: Self::In) -> Result<(), Failure>;

    /// The cached store that this operator owns is flushed next. Changes that the operator has kept go into it now.
    fn write_back(&mut self, _run: &mut Run) -> Result<(), Failure> {
        Ok(())
    }

    /// An entry of a cached store that this operator owns has been written, and goes downstream now.
    fn flushed(
        &mut self,
        _context: &mut Context<'_, Self::Out>,
        _entry: FlushedEntry,
    ) -> Result<(), Failure> {
        Ok(())
    }

    /// The task commits. Results that this operator has put off go downstream now.
    fn catch_up(&mut self, _context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        Ok(())
    }

    /// A timer that it has set is due.
    fn punctuate(
        &mut self,
        _context: &mut Context<'_, Self::Out>,
        _timer: Timer,
        _time: i64,
    ) -> Result<(), Failure> {
        Ok(())
    }

    /// Sends on one of the records that it holds back until this moment. Returns whether there was one.
    fn release(&mut self, _context: &mut Context<'_, Self::Out>, _moment: Release) -> Result<bool, Failure> {
        Ok(false)
    }

    /// The task ends. Returns what remains to be awaited.
    fn close(&mut self) -> Option<BoxFuture<()>> {
        None
    }
}

/// An operator whose types are not known here.
pub(crate) trait Node: Send {
    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error>;
    fn process(&mut self, run: &mut Run, at: usize, batch: Box<dyn Batch>) -> Result<(), Failure>;
    fn write_back(&mut self, run: &mut Run) -> Result<(), Failure>;
    fn flushed(&mut self, run: &mut Run, at: usize, entry: FlushedEntry) -> Result<(), Failure>;
    fn catch_up(&mut self, run: &mut Run, at: usize) -> Result<(), Failure>;
    fn punctuate(&mut self, run: &mut Run, at: usize, timer: Timer, time: i64) -> Result<(), Failure>;
    fn release(&mut self, run: &mut Run, at: usize, moment: Release) -> Result<bool, Failure>;
    fn close(&mut self) -> Option<BoxFuture<()>>;
}

/// Makes an operator for each task.
pub(crate) type NodeFactory = Arc<dyn Fn() -> Box<dyn Node> + Send + Sync>;

/// A factory for an operator that knows its types.
pub(crate) fn factory<O: Operator>(make: impl Fn() -> O + Send + Sync + 'static) -> NodeFactory {
    Arc::new(move || Box::new(make()))
}

impl<O: Operator> Node for O {
    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error> {
        Operator::open(self, opening)
    }

    fn process(&mut self, run: &mut Run, at: usize, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let batch = batch.into_any().downcast::<Vec<(Index, O::In)>>();
        let batch = batch.expect("the typed streams of the DSL connect only operators that fit");
        let mut context = Context::new(run, at);
        context.expected = batch.len();
        for (origin, message) in *batch {
            context.run.enter(origin, &message)?;
            let processed = match message.timestamp() {
                ..=LATEST => Operator::process(self, &mut context, message),
                time => Err(Failure::process(format!("the timestamp {time} is beyond all windows"))),
            };
            if let Err(failure) = processed {
                context.run.failed(at, failure)?;
            }
        }
        context.finish()
    }

    fn write_back(&mut self, run: &mut Run) -> Result<(), Failure> {
        Operator::write_back(self, run)
    }

    fn flushed(&mut self, run: &mut Run, at: usize, entry: FlushedEntry) -> Result<(), Failure> {
        let mut context = Context::new(run, at);
        context.run.timestamp = entry.timestamp;
        context.run.headers = entry.headers.clone();
        context.run.carried = entry.origin.clone();
        context.run.carried_size = entry.key.len() + entry.new.as_ref().map_or(0, |new| new.len());
        if let Err(failure) = Operator::flushed(self, &mut context, entry) {
            context.run.failed(at, failure)?;
        }
        context.finish()
    }

    fn catch_up(&mut self, run: &mut Run, at: usize) -> Result<(), Failure> {
        let mut context = Context::new(run, at);
        (context.run.carried, context.run.carried_size) = (context.run.latest.clone(), 0);
        context.run.headers = Headers::default();
        if let Err(failure) = Operator::catch_up(self, &mut context) {
            context.run.failed(at, failure)?;
        }
        context.finish()
    }

    fn punctuate(&mut self, run: &mut Run, at: usize, timer: Timer, time: i64) -> Result<(), Failure> {
        let mut context = Context::new(run, at);
        (context.run.carried, context.run.carried_size) = (None, 0);
        context.run.timestamp = time;
        context.run.headers = Headers::default();
        if let Err(failure) = Operator::punctuate(self, &mut context, timer, time) {
            context.run.failed(at, failure)?;
        }
        context.finish()
    }

    fn release(&mut self, run: &mut Run, at: usize, moment: Release) -> Result<bool, Failure> {
        let mut context = Context::new(run, at);
        let released = match Operator::release(self, &mut context, moment) {
            Ok(released) => released,
            Err(failure) => context.run.failed(at, failure).map(|()| true)?,
        };
        context.finish().map(|()| released)
    }

    fn close(&mut self) -> Option<BoxFuture<()>> {
        Operator::close(self)
    }
}

/// What an operator sees of its task while it starts.
pub(crate) struct InitContext<'a> {
    pub(crate) stores: &'a mut Stores,
    pub(crate) globals: &'a Globals,
    pub(crate) punctuations: &'a mut Punctuations,
    pub(crate) application_id: &'a str,
    pub(crate) node: usize,
    pub(crate) wall_time: i64,
    pub(crate) join_clocks: &'a mut Vec<(Arc<str>, JoinClock)>,
    pub(crate) plan: &'a PlanNode,
}

impl InitContext<'_> {
    /// The clock that the sides of a join of streams share, or the cogrouped streams of a windowed aggregate.
    pub(crate) fn join_clock(&mut self, join: &Arc<str>) -> usize {
        let known = self.join_clocks.iter().position(|(name, _)| name == join);
        known.unwrap_or_else(|| {
            self.join_clocks.push((Arc::clone(join), JoinClock::default()));
            self.join_clocks.len() - 1
        })
    }

    pub(crate) fn store(&self, name: &str) -> Result<StoreId, Error> {
        self.stores.find(name)
    }

    /// Makes this operator the one that gets the entries of a cached store when they are written.
    /// Returns whether the store is cached.
    pub(crate) fn own(&mut self, store: StoreId) -> bool {
        self.stores.set_owner(store, self.node)
    }
}

/// What an operator sees of its task while it works.
pub(crate) struct Context<'a, M: Message> {
    pub(crate) run: &'a mut Run,
    pub(crate) node: usize,
    by_record: bool,
    /// How many messages will probably be forwarded.
    expected: usize,
    pending: Vec<(Index, M)>,
    /// Messages for one child only, which [`Context::forward_to`] has put aside.
    pending_for: Vec<(usize, Vec<(Index, M)>)>,
}

impl<'a, M: Message> Context<'a, M> {
    fn new(run: &'a mut Run, node: usize) -> Self {
        let by_record = run.nodes[node].by_record;
        Self { run, node, by_record, expected: 1, pending: Vec::new(), pending_for: Vec::new() }
    }

    /// Hands a message to all operators behind this one.
    #[inline]
    pub(crate) fn forward(&mut self, message: M) -> Result<(), Failure> {
        if self.pending.len() == self.pending.capacity() {
            return self.forward_slowly(message);
        }
        self.pending.push((self.run.origin, message));
        Ok(())
    }

    /// For the first message of a batch, and for all that go one by one.
    #[inline(never)]
    fn forward_slowly(&mut self, message: M) -> Result<(), Failure> {
        let message = (self.run.origin, message);
        if self.by_record {
            return self.run.scoped(|run| run.forward(self.node, Box::new(vec![message])));
        }
        if self.pending.capacity() == 0 {
            self.pending.reserve_exact(std::mem::take(&mut self.expected));
        }
        self.pending.push(message);
        Ok(())
    }

    /// Hands on a message that belongs to another record than the one at hand.
    pub(crate) fn forward_from(&mut self, origin: Origin, message: M) -> Result<(), Failure> {
        let (node, earlier) = (self.node, std::mem::take(&mut self.pending));
        self.run.scoped(|run| {
            if !earlier.is_empty() {
                run.forward(node, Box::new(earlier))?;
            }
            let (partition, carried) = (run.partition.take(), std::mem::replace(&mut run.carried, origin));
            let result = run.forward(node, batch_of([message]));
            (run.partition, run.carried) = (partition, carried);
            result
        })
    }

    /// Hands on a message that has waited in a store. Its dead letter would have the key and value that `stored` gives, and
    /// the position of the record that has made it due.
    pub(crate) fn forward_stored(
        &mut self,
        message: M,
        stored: impl FnOnce(&M) -> Result<(Bytes, Option<Bytes>), Failure>,
    ) -> Result<(), Failure> {
        let Some((partition, offset)) = self.run.position().filter(|_| self.run.policy.reads_records())
        else {
            return self.forward(message);
        };
        let ((key, value), headers) = (stored(&message)?, message.headers().clone());
        let record = InputRecord { offset, timestamp: message.timestamp(), key: Some(key), value, headers };
        let origin = RecordOrigin { partition: partition.clone(), offset, record: Some(Arc::new(record)) };
        self.forward_from(Some(origin), message)
    }

    /// How many operators are behind this one.
    pub(crate) fn children(&self) -> usize {
        self.run.nodes[self.node].children.len()
    }

    /// Hands a message to one of the operators behind this one.
    pub(crate) fn forward_to(&mut self, child: usize, message: M) -> Result<(), Failure> {
        let message = (self.run.origin, message);
        if self.by_record {
            return self.run.scoped(|run| run.forward_to(self.node, child, Box::new(vec![message])));
        }
        match self.pending_for.iter_mut().find(|(found, _)| *found == child) {
            Some((_, messages)) => messages.push(message),
            None => self.pending_for.push((child, vec![message])),
        }
        Ok(())
    }

    fn finish(self) -> Result<(), Failure> {
        if !self.pending.is_empty() {
            self.run.forward(self.node, Box::new(self.pending))?;
        }
        for (child, messages) in self.pending_for {
            self.run.forward_to(self.node, child, Box::new(messages))?;
        }
        Ok(())
    }
}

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
}

/// The operators of a task with all that they share.
pub(crate) struct Run {
    pub(crate) nodes: Vec<Slot>,
    pub(crate) stores: Stores,
    pub(crate) globals: Globals,
    pub(crate) punctuations: Punctuations,
    /// What both sides of each join of streams know of time, by the join's name.
    pub(crate) join_clocks: Vec<(Arc<str>, JoinClock)>,
    pub(crate) outputs: Vec<OutputRecord>,
    pub(crate) policy: ErrorPolicy,
    /// Largest timestamp of any input so far; -1 before the first.
    stream_time: i64,
    pub(crate) wall_time: i64,
    /// How long it takes until final results are looked for again.
    pub(crate) emit_interval: i64,
    /// Time and headers of the record at hand.
    pub(crate) timestamp: i64,
    pub(crate) headers: Headers,
    /// Where the records at hand came from, and which of them is being processed.
    pub(crate) partition: Option<TopicPartition>,
    input: Vec<InputRecord>,
    origin: Index,
    /// Those of them that are decoded already, by the same index.
    pub(crate) decoded: Vec<Decoded>,
    /// The copy of one of them that caches share.
    copied: Option<(Index, Arc<InputRecord>)>,
    /// Origin and size of what is processed while there is no input at hand, such as the entry of a cache.
    pub(crate) carried: Origin,
    carried_size: usize,
    /// The position of the latest input record, for the results that it has made due and that were put off.
    latest: Origin,
    /// The operator at hand, and its stage.
    node: usize,
    stage: usize,
    /// What waits behind each stage but the last.
    queues: Vec<stages::Queue>,
    callers: Vec<calls::Caller>,
    /// Later records do not leave the last queue, so that the task keeps pace with others.
    pub(crate) result_limit: Option<i64>,
    /// The last stage that has a user's processor, which may look at stream time.
    pub(crate) last_timed_stage: usize,
    /// The joins of tables whose sides can both change with one record.
    pub(crate) rejoining: Vec<usize>,
    /// The store whose flushed entries have not all gone on, while async results come in between.
    pub(crate) flushing: Option<StoreId>,
    pub(crate) held: HeldBack,
    pub(crate) drops: Drops,
    pub(crate) host: TaskHost,
}

impl Run {
    pub(crate) fn new(nodes: Vec<Slot>, stores: Stores, globals: Globals) -> Self {
        Self {
            nodes,
            stores,
            globals,
            punctuations: Punctuations::default(),
            join_clocks: Vec::new(),
            outputs: Vec::new(),
            policy: ErrorPolicy::default(),
            stream_time: -1,
            wall_time: 0,
            emit_interval: 0,
            timestamp: -1,
            headers: Headers::default(),
            partition: None,
            input: Vec::new(),
            origin: 0,
            decoded: Vec::new(),
            copied: None,
            carried: None,
            carried_size: 0,
            latest: None,
            node: 0,
            stage: 0,
            queues: Vec::new(),
            callers: Vec::new(),
            result_limit: None,
            last_timed_stage: 0,
            rejoining: Vec::new(),
            flushing: None,
            held: HeldBack::default(),
            drops: Drops::default(),
            host: TaskHost::detached(),
        }
    }

    /// Takes records of a partition through the operators behind its source. `newest` is the latest of their times.
    pub(crate) fn process(
        &mut self,
        source: usize,
        partition: TopicPartition,
        records: Vec<InputRecord>,
        newest: i64,
    ) -> Result<(), Failure> {
        self.stream_time = self.stream_time.max(newest);
        let arrival = |record: &InputRecord| Arrival {
            key: (),
            value: (),
            timestamp: record.timestamp,
            headers: record.headers.clone(),
        };
        let batch: Vec<(Index, Arrival)> = records.iter().map(arrival).enumerate().collect();
        (self.partition, self.input, self.copied) = (Some(partition), records, None);
        let result = self.deliver(source, Box::new(batch)).and_then(|()| self.settle());
        let latest = self.partition.take().zip(self.input.last());
        self.latest =
            latest.map(|(partition, last)| RecordOrigin { partition, offset: last.offset, record: None });
        self.input.clear();
        result?;
        self.tick()
    }

    /// The input record at hand, for its source.
    #[inline]
    pub(crate) fn input_record(&self) -> &InputRecord {
        &self.input[self.origin]
    }

    /// Takes the decoded form of the input record at hand, if it was kept.
    #[inline]
    pub(crate) fn take_decoded<T: 'static>(&mut self) -> Option<T> {
        Some(*self.decoded.get_mut(self.origin)?.take()?.downcast().ok()?)
    }

    /// Sends on what joins have held back until the record at hand has gone down all paths.
    pub(crate) fn settle(&mut self) -> Result<(), Failure> {
        for index in 0..self.rejoining.len() {
            while self.release(self.rejoining[index], Release::EndOfRecord)? {}
        }
        Ok(())
    }

    /// Lets an operator send on one record that it has held back. Returns whether it had one.
    pub(crate) fn release(&mut self, at: usize, moment: Release) -> Result<bool, Failure> {
        self.with_node(at, |run, node| node.release(run, at, moment))
    }

    /// Counts the record at hand as held until the commit, and returns its origin.
    pub(crate) fn hold_back(&mut self) -> Origin {
        let origin = self.keep_origin();
        self.held.records += 1;
        self.held.bytes += self.input_size() + origin.as_ref().map_or(0, RecordOrigin::size);
        origin
    }

    /// Moves a shared clock on to a time, and returns what it shows.
    #[inline]
    pub(crate) fn observe(&mut self, clock: usize, time: i64) -> i64 {
        self.join_clocks[clock].1.observe(time)
    }

    /// Makes a message that was held back the one at hand.
    pub(crate) fn return_to(&mut self, origin: Origin, message: &impl Message) -> Result<(), Failure> {
        self.carried_size = origin.as_ref().map_or(0, RecordOrigin::size);
        self.carried = origin;
        self.enter(0, message)
    }

    #[inline]
    fn enter(&mut self, origin: Index, message: &impl Message) -> Result<(), Failure> {
        if self.host.is_interrupted() {
            return Err(Error::Thread("the task was interrupted".into()).into());
        }
        self.origin = origin;
        self.timestamp = message.timestamp();
        self.headers = message.headers().clone();
        Ok(())
    }

    /// Runs what is downstream, and comes back to the record at hand.
    fn scoped(&mut self, run: impl FnOnce(&mut Self) -> Result<(), Failure>) -> Result<(), Failure> {
        let (origin, timestamp, headers) = (self.origin, self.timestamp, self.headers.clone());
        let result = run(self);
        (self.origin, self.timestamp, self.headers) = (origin, timestamp, headers);
        result
    }

    /// Hands a batch to all operators behind `from`.
    pub(crate) fn forward(&mut self, from: usize, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let Some(last) = self.nodes[from].children.len().checked_sub(1) else { return Ok(()) };
        for child in 0..last {
            self.forward_to(from, child, batch.copy())?;
        }
        self.forward_to(from, last, batch)
    }

    fn forward_to(&mut self, from: usize, child: usize, batch: Box<dyn Batch>) -> Result<(), Failure> {
        let child = self.nodes[from].children[child];
        self.deliver(child, batch)
    }

    /// Hands a batch to an operator.
    fn deliver(&mut self, to: usize, batch: Box<dyn Batch>) -> Result<(), Failure> {
        if self.nodes[to].stage > self.stage {
            self.deliver_later(to, batch);
            return Ok(());
        }
        self.with_node(to, |run, node| node.process(run, to, batch))
    }

    /// Takes an operator out of its place while it works, so that it can use the rest.
    pub(crate) fn with_node<R>(&mut self, at: usize, work: impl FnOnce(&mut Self, &mut dyn Node) -> R) -> R {
        let mut node = self.nodes[at].node.take().expect("a topology has no cycles");
        let before = (self.node, self.stage);
        (self.node, self.stage) = (at, self.nodes[at].stage);
        let result = work(self, &mut *node);
        (self.node, self.stage) = before;
        self.nodes[at].node = Some(node);
        result
    }
}
