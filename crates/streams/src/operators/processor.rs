//! The processor API: operators that a program writes itself, with stores and timers.

mod stores;

pub use stores::{Entries, SessionStore, Store, WindowStore};

use crate::{
    model::{
        error::{BoxError, Error, ErrorKind, Failure, guard},
        record::{Datum, Record, StreamRecord},
        sync::BoxFuture,
    },
    processing::{
        engine::{Context, Engine, InitContext, NodeFactory, Operator, factory},
        punctuation::{Clock, Timer},
    },
};
use client::TopicPartition;
use std::{cell::OnceCell, fmt, sync::Arc, time::Duration};
use transport::Chain;

/// An operator that a program writes itself.
///
/// A task makes one of its own for each partition, so that it may keep what it likes in its fields;
/// but only what is in a [`Store`] survives the task.
///
/// ```
/// use mainstem_streams::{prelude::*, serde::{I64, Str}, BoxError, Clock, Processor, ProcessorContext, Setup, Store,
///     StreamRecord, TestDriver, Timer};
/// use std::time::Duration;
///
/// /// Adds payments up, and tells the sums once a minute.
/// struct Sums {
///     sums: Store<String, i64>,
/// }
///
/// impl Processor<String, i64> for Sums {
///     type Key = String;
///     type Value = i64;
///
///     fn init(&mut self, setup: &mut Setup<'_, '_>) {
///         setup.schedule(Clock::WallTime, Duration::from_secs(60));
///     }
///
///     fn process(&mut self, context: &mut ProcessorContext<'_, '_, String, i64>, payment: StreamRecord<String, i64>)
///         -> Result<(), BoxError> {
///         let (Some(customer), Some(cents)) = (payment.key, payment.value) else { return Ok(()) };
///         let sum = self.sums.get(context, &customer)?.unwrap_or(0);
///         self.sums.put(context, &customer, Some(&(sum + cents)))
///     }
///
///     fn punctuate(&mut self, context: &mut ProcessorContext<'_, '_, String, i64>, _: Timer, time: i64)
///         -> Result<(), BoxError> {
///         let mut sums = self.sums.entries();
///         while let Some((customer, sum)) = sums.next(context)? {
///             context.forward(Record::new(Some(customer), Some(sum), time))?;
///         }
///         Ok(())
///     }
/// }
///
/// let builder = StreamsBuilder::new();
/// let sums = Store::new("sums", Str, I64);
/// builder.add_store(&sums);
/// builder
///     .stream("payments", Consumed::with(Str, I64))
///     .process(&["sums"], move || Sums { sums: sums.clone() })
///     .to("sums", Produced::with(Str, I64));
///
/// let mut driver = TestDriver::new(&builder.build()?)?;
/// driver.input("payments", Str, I64).send("ann", 250, 0)?;
/// driver.input("payments", Str, I64).send("ann", 50, 1)?;
/// driver.advance(Duration::from_secs(60))?;
/// assert_eq!(driver.output("sums", Str, I64).pairs()?, [("ann".to_owned(), 300)]);
/// # Ok::<(), mainstem_streams::Error>(())
/// ```
pub trait Processor<K, V>: Send + 'static {
    /// Keys of the records that it forwards.
    type Key: Datum;
    /// Values of the records that it forwards.
    type Value: Datum;

    /// Sets timers before the first record.
    fn init(&mut self, _setup: &mut Setup<'_, '_>) {}

    /// Takes a record. An error is a failure of this record.
    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, Self::Key, Self::Value>,
        record: StreamRecord<K, V>,
    ) -> Result<(), BoxError>;

    /// A timer is due. `time` is that of the timer's clock.
    fn punctuate(
        &mut self,
        _context: &mut ProcessorContext<'_, '_, Self::Key, Self::Value>,
        _timer: Timer,
        _time: i64,
    ) -> Result<(), BoxError> {
        Ok(())
    }

    /// The task ends, after its last commit or after an error. Nothing can be forwarded or stored
    /// any more.
    fn close(&mut self) {}
}

/// What a [`Processor`] can do before the first record.
pub struct Setup<'a, 'b>(&'a mut InitContext<'b>);

impl Setup<'_, '_> {
    /// Sets a timer. On stream time it first fires with the first record, on the wall's clock after
    /// one interval.
    pub fn schedule(&mut self, clock: Clock, interval: Duration) -> Timer {
        self.0.clocks.schedule(self.0.node, clock, interval)
    }
}

impl fmt::Debug for Setup<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Setup")
    }
}

/// What a [`Processor`] can do while it works.
pub struct ProcessorContext<'a, 'b, K: Datum, V: Datum> {
    context: &'a mut Context<'b, StreamRecord<K, V>>,
    /// The first failure that stops the task. The processor only gets its text, so it can neither
    /// ignore nor disguise it.
    stopped: OnceCell<Failure>,
}

impl<K: Datum, V: Datum> fmt::Debug for ProcessorContext<'_, '_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProcessorContext")
    }
}

impl<K: Datum, V: Datum> ProcessorContext<'_, '_, K, V> {
    /// Hands a record to what is behind the processor, which is done with it when this returns.
    pub fn forward(&mut self, record: StreamRecord<K, V>) -> Result<(), BoxError> {
        self.context.engine.note_result_time(record.timestamp);
        self.context
            .forward(record)
            .map_err(|failure| report(&self.stopped, failure))
    }

    /// Sets a timer.
    pub fn schedule(&mut self, clock: Clock, interval: Duration) -> Timer {
        self.context
            .engine
            .clocks
            .schedule(self.context.node, clock, interval)
    }

    /// Takes a timer back.
    pub fn cancel(&mut self, timer: Timer) {
        self.context.engine.clocks.punctuations.cancel(timer);
    }

    /// The largest timestamp of any record so far; -1 before the first.
    pub fn stream_time(&self) -> i64 {
        self.context.engine.stages.stream_time()
    }

    /// The wall clock, as the task's owner tells it.
    pub fn wall_time(&self) -> i64 {
        self.context.engine.clocks.wall_time
    }

    /// Partition and offset that the current record came from. `None` in a punctuation.
    pub fn origin(&self) -> Option<(TopicPartition, i64)> {
        self.context
            .engine
            .current
            .position()
            .map(|(partition, offset)| (partition.clone(), offset))
    }

    fn read<T>(&self, read: impl FnOnce(&Engine) -> Result<T, Failure>) -> Result<T, BoxError> {
        read(self.context.engine).map_err(|failure| report(&self.stopped, failure))
    }

    fn write(
        &mut self,
        write: impl FnOnce(&mut Engine) -> Result<(), Failure>,
    ) -> Result<(), BoxError> {
        write(self.context.engine).map_err(|failure| report(&self.stopped, failure))
    }
}

struct ProcessorOperator<P, K, V> {
    processor: P,
    record: std::marker::PhantomData<fn(K, V)>,
}

pub(crate) fn user_processor<K: Datum, V: Datum, P: Processor<K, V>>(
    stores: &[&str],
    make: impl Fn() -> P + Send + Sync + 'static,
) -> NodeFactory {
    let stores: Arc<[String]> = stores.iter().map(|store| (*store).to_owned()).collect();
    factory(move |init| {
        check_stores(init, &stores)?;
        let mut operator = ProcessorOperator {
            processor: make(),
            record: std::marker::PhantomData,
        };
        if let Err(failure) = guard(ErrorKind::Process, || {
            operator.processor.init(&mut Setup(init));
        }) {
            operator.close();
            return Err(failure.into_error("init", "no partition"));
        }
        Ok(operator)
    })
}

impl<K: Datum, V: Datum, P: Processor<K, V>> Operator for ProcessorOperator<P, K, V> {
    type In = StreamRecord<K, V>;
    type Out = Record<Option<P::Key>, Option<P::Value>>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        with_context(context, |context| self.processor.process(context, record))
    }

    fn punctuate(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        timer: Timer,
        time: i64,
    ) -> Result<(), Failure> {
        with_context(context, |context| {
            self.processor.punctuate(context, timer, time)
        })
    }

    fn close(&mut self) -> Option<BoxFuture<()>> {
        close_guarded(&mut || self.processor.close());
        None
    }
}

/// Calls a method of a processor.
fn with_context<K: Datum, V: Datum>(
    context: &mut Context<'_, StreamRecord<K, V>>,
    method: impl FnOnce(&mut ProcessorContext<'_, '_, K, V>) -> Result<(), BoxError>,
) -> Result<(), Failure> {
    let mut context = ProcessorContext {
        context,
        stopped: OnceCell::new(),
    };
    let result = guard(ErrorKind::Process, || method(&mut context));
    match context.stopped.into_inner() {
        Some(failure) => Err(failure),
        None => result?.map_err(Failure::process),
    }
}

fn check_stores(init: &InitContext<'_>, stores: &[String]) -> Result<(), Error> {
    let mut local = stores
        .iter()
        .filter(|store| init.globals.find(store).is_err());
    local.try_for_each(|store| init.store(store).map(drop))
}

fn close_guarded(close: &mut dyn FnMut()) {
    if guard(ErrorKind::Process, close).is_err() {
        tracing::warn!("a processor has panicked while it was closed");
    }
}

/// Turns a failure into the error that the processor gets.
fn report(stopped: &OnceCell<Failure>, failure: Failure) -> BoxError {
    let stops = failure.stops_task();
    let text = match failure {
        Failure::Record(_, error) if !stops => return error,
        Failure::Record(_, ref error) => Chain(&**error).to_string(),
        Failure::Fatal(ref error) => Chain(&**error).to_string(),
    };
    stopped.get_or_init(|| failure);
    format!("the task stops: {text}").into()
}
