//! Async processors: operators that await something for each record. `engine::stages` keeps their
//! results in order.

use crate::{
    model::{
        error::{BoxError, Failure, call},
        record::{Datum, StreamRecord},
        serde::Unavailable,
        sync::BoxFuture,
    },
    processing::engine::{Context, NodeFactory, Operator, batch_of, factory},
};
use client::TraceContext;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    marker::PhantomData,
    sync::Arc,
};
use tokio::sync::OnceCell;
use tracing::{Instrument as _, Span};

/// An operator that awaits something for each record, such as the response of a service.
///
/// A task makes one for its partition, and calls it for many records at once. It has no state
/// stores: put a [`Processor`](crate::Processor) before or behind it for these.
/// [`KStream::map_async`](crate::KStream::map_async) has the rules of order, errors and commits.
///
/// ```
/// use mainstem_streams::{prelude::*, serde::Str, AsyncProcessor, BoxError, Concurrency, StreamRecord, TestDriver};
///
/// struct Translate;
///
/// impl AsyncProcessor<String, String> for Translate {
///     type Key = String;
///     type Value = String;
///
///     async fn process(&self, record: StreamRecord<String, String>) -> Result<Vec<StreamRecord<String, String>>, BoxError> {
///         tokio::task::yield_now().await;
///         Ok(vec![record.with_value(Some("hei".to_owned()))])
///     }
/// }
///
/// let builder = StreamsBuilder::new();
/// builder
///     .stream("english", Consumed::with(Str, Str))
///     .process_async(Concurrency::of(16), || Translate)
///     .to("norwegian", Produced::with(Str, Str));
/// let mut driver = TestDriver::new(&builder.build()?)?;
/// driver.input("english", Str, Str).send("ann", "hello", 0)?;
/// assert_eq!(driver.output("norwegian", Str, Str).values()?, ["hei"]);
/// # Ok::<(), mainstem_streams::Error>(())
/// ```
pub trait AsyncProcessor<K, V>: Send + Sync + 'static {
    /// Keys of the records that it returns.
    type Key: Datum;
    /// Values of the records that it returns.
    type Value: Datum;

    /// Runs before the first record. An error is an [outage](crate::Error::is_outage), so no record
    /// is skipped for it.
    fn init(&self) -> impl Future<Output = Result<(), BoxError>> + Send {
        async { Ok(()) }
    }

    /// Makes any number of records of one. An error is a failure of this record.
    fn process(
        &self,
        record: StreamRecord<K, V>,
    ) -> impl Future<Output = Result<Records<Self::Key, Self::Value>, BoxError>> + Send;

    /// Runs when the task has ended and no call runs any more, also if no record has come.
    fn close(&self) -> impl Future<Output = ()> + Send {
        async {}
    }
}

pub(crate) type Records<K, V> = Vec<StreamRecord<K, V>>;

/// A processor that is only a function, which all tasks share.
pub(crate) struct Function<F>(pub(crate) Arc<F>);

impl<K: Datum, V: Datum, K2: Datum, V2: Datum, F, R> AsyncProcessor<K, V> for Function<F>
where
    F: Fn(StreamRecord<K, V>) -> R + Send + Sync + 'static,
    R: Future<Output = Result<Records<K2, V2>, BoxError>> + Send,
{
    type Key = K2;
    type Value = V2;

    fn process(&self, record: StreamRecord<K, V>) -> impl Future<Output = R::Output> + Send {
        (self.0)(record)
    }
}

struct Instance<P> {
    processor: P,
    started: OnceCell<()>,
}

struct Calls<P, K, V> {
    instance: Arc<Instance<P>>,
    record: PhantomData<fn(K, V)>,
}

pub(crate) fn calls<K: Datum + Hash, V: Datum, P: AsyncProcessor<K, V>>(
    make: impl Fn() -> P + Send + Sync + 'static,
) -> NodeFactory {
    factory(move |_| {
        let instance = Arc::new(Instance {
            processor: make(),
            started: OnceCell::new(),
        });
        Ok(Calls {
            instance,
            record: PhantomData,
        })
    })
}

impl<K: Datum + Hash, V: Datum, P: AsyncProcessor<K, V>> Operator for Calls<P, K, V> {
    type In = StreamRecord<K, V>;
    type Out = StreamRecord<P::Key, P::Value>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let hash = |key: &K| {
            let mut hasher = DefaultHasher::new();
            key.hash(&mut hasher);
            hasher.finish()
        };
        let key = call(|| record.key.as_ref().map(hash))?;
        let instance = Arc::clone(&self.instance);
        let trace = TraceContext::from_headers(|name| record.headers.last(name).map(AsRef::as_ref));
        let span = trace.as_ref().map_or_else(Span::none, |trace| {
            tracing::info_span!(
                "call",
                trace_id = trace.trace_id(),
                parent_span_id = trace.parent_span_id()
            )
        });

        let attempt = move || -> BoxFuture<Result<Vec<_>, BoxError>> {
            let instance = Arc::clone(&instance);
            let record = record.clone();
            let work = async move {
                instance
                    .started
                    .get_or_try_init(|| instance.processor.init())
                    .await
                    .map_err(Unavailable::new)?;
                let records = instance.processor.process(record).await?;
                // Each goes all the way down before the next.
                Ok(records.into_iter().map(batch_of).collect())
            };
            Box::pin(TraceContext::scope(
                trace.clone(),
                work.instrument(span.clone()),
            ))
        };
        context.engine.start_call(key, Box::new(attempt))
    }

    fn close(&mut self) -> Option<BoxFuture<()>> {
        let instance = Arc::clone(&self.instance);
        Some(Box::pin(async move { instance.processor.close().await }))
    }
}
