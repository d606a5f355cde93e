//! A source that also runs the first steps behind it, so that a program can take most records
//! through all of them at once.

use super::edges::Source;
use crate::{
    model::{
        error::{BoxError, Failure, call},
        record::{Datum, Decoded, InputRecord, StreamRecord},
    },
    processing::{
        engine::{Arrival, Context, NodeFactory, Operator, factory},
        topology::Timestamps,
    },
};
use client::TopicPartition;
use std::sync::Arc;

/// Steps without state that [a source](crate::StreamsBuilder::stream_with_steps) runs itself. They
/// keep the key and the time.
pub trait SourceSteps<K, V, R>: Send + Sync {
    /// Returns the result of a deserialized record, or `None` to filter it out. `position` has its
    /// partition and its offset.
    fn apply(
        &self,
        record: StreamRecord<K, V>,
        position: (i32, i64),
        wall_time: i64,
    ) -> Result<Option<StreamRecord<K, R>>, BoxError>;

    /// Computes from the bytes what the serdes, the timestamp function and [`apply`](Self::apply)
    /// would give. It is called ahead of the record's turn, so it must have no side effects.
    fn shortcut(&self, record: &InputRecord, partition: i32) -> Shortcut<K, R>;

    /// Is called instead of [`apply`](Self::apply) when it is the turn of a record that has taken
    /// the shortcut.
    fn count_shortcut(&self, wall_time: i64);
}

/// The result of [`SourceSteps::shortcut`].
#[derive(Debug)]
pub enum Shortcut<K, R> {
    /// The record goes through the serdes and [`SourceSteps::apply`], which also report errors.
    None,
    /// The record has this timestamp, and no result.
    FilteredOut(i64),
    /// The result of the record.
    Record(Box<StreamRecord<K, R>>),
}

/// What is kept of a record without a result. It needs no allocation.
struct NoResult;

/// What is kept of a record without a shortcut. Its type may be that of the results.
struct NeedsSteps(Decoded);

/// Returns a timestamp function that tries the shortcut before `general`.
pub(crate) fn timestamps<K: Datum, V: Datum, R: Datum>(
    steps: Arc<dyn SourceSteps<K, V, R>>,
    general: Timestamps,
) -> Timestamps {
    Some(Arc::new(
        move |at: &TopicPartition, record: &InputRecord, latest: i64| {
            let found: (i64, Decoded) =
                match (call(|| steps.shortcut(record, at.partition)), &general) {
                    (Ok(Shortcut::Record(result)), _) => (result.timestamp, Some(result)),
                    (Ok(Shortcut::FilteredOut(time)), _) => (time, Some(Box::new(NoResult))),
                    (_, None) => (record.timestamp, None),
                    (_, Some(general)) => {
                        let (time, decoded) = general(at, record, latest)?;
                        (time, Some(Box::new(NeedsSteps(decoded))))
                    }
                };
            Ok(found)
        },
    ))
}

struct SourceWithSteps<K, V, R> {
    source: Source<K, V>,
    steps: Arc<dyn SourceSteps<K, V, R>>,
}

pub(crate) fn source<K: Datum, V: Datum, R: Datum>(
    source: Source<K, V>,
    steps: Arc<dyn SourceSteps<K, V, R>>,
) -> NodeFactory {
    factory(move |_| {
        Ok(SourceWithSteps {
            source: source.clone(),
            steps: Arc::clone(&steps),
        })
    })
}

impl<K: Datum, V: Datum, R: Datum> SourceWithSteps<K, V, R> {
    #[inline(never)]
    fn apply(
        &self,
        context: &mut Context<'_, StreamRecord<K, R>>,
        decoded: Decoded,
    ) -> Result<(), Failure> {
        let engine = &*context.engine;
        let record = self.source.read(engine, decoded)?;
        let position = engine
            .current
            .position()
            .map_or((0, 0), |(at, offset)| (at.partition, offset));
        let result = call(|| self.steps.apply(record, position, engine.clocks.wall_time))?;
        result
            .map_err(Failure::process)?
            .map_or(Ok(()), |result| context.forward(result))
    }
}

impl<K: Datum, V: Datum, R: Datum> Operator for SourceWithSteps<K, V, R> {
    type In = Arrival;
    type Out = StreamRecord<K, R>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Arrival,
    ) -> Result<(), Failure> {
        if !self.source.accepts(context.engine, record.timestamp)? {
            return Ok(());
        }
        let Some(decoded) = context.engine.current.take_decoded() else {
            return self.apply(context, None);
        };
        let result = match decoded.downcast::<Self::Out>() {
            Ok(result) => Some(result),
            Err(other) => match other.downcast::<NeedsSteps>() {
                Ok(general) => return self.apply(context, general.0),
                Err(_) => None,
            },
        };
        call(|| self.steps.count_shortcut(context.engine.clocks.wall_time))?;
        result.map_or(Ok(()), |result| context.forward(*result))
    }
}
