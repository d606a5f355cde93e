//! An operator that sees whole records and where they came from, but neither stores nor timers.

use super::stream::KStream;
use crate::model::{
    error::{BoxError, Failure, call},
    record::{Datum, StreamRecord},
};
use client::TopicPartition;

/// What the function of [`KStream::try_map_records`] knows besides its record.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RecordContext<'a> {
    /// The partition and offset of the input record that has caused this one. `None` if a timer
    /// has.
    pub origin: Option<(&'a TopicPartition, i64)>,
    /// The wall clock, in milliseconds since 1970.
    pub wall_time: i64,
}

impl<K: Datum, V: Datum> KStream<K, V> {
    /// Makes another record of each, or fails it. The function sees nulls, the time and the
    /// headers. It must not give the record another key, because no repartition follows.
    ///
    /// A [`Processor`](crate::Processor) can do the same, but makes its task take one record at a
    /// time.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::{I64, Str}, TestDriver};
    /// # let builder = StreamsBuilder::new();
    /// let offsets = builder.stream("texts", Consumed::with(Str, Str)).try_map_records(|record, context| {
    ///     Ok(record.with_value(context.origin.map(|(_, offset)| offset)))
    /// });
    /// offsets.to("offsets", Produced::with(Str, I64));
    /// # let mut driver = TestDriver::new(&builder.build()?)?;
    /// # driver.input("texts", Str, Str).send("a", "b", 0)?;
    /// # assert_eq!(driver.output("offsets", Str, I64).values()?, [0]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn try_map_records<V2: Datum>(
        &self,
        map: impl Fn(StreamRecord<K, V>, RecordContext<'_>) -> Result<StreamRecord<K, V2>, BoxError>
        + Send
        + Sync
        + 'static,
    ) -> KStream<K, V2> {
        self.then_values("KSTREAM-PROCESSVALUES-", move |context, record| {
            let known = RecordContext {
                origin: context.engine.current.position(),
                wall_time: context.engine.clocks.wall_time,
            };
            let mapped = call(|| map(record, known))?.map_err(Failure::process)?;
            context.engine.note_result_time(mapped.timestamp);
            context.forward(mapped)
        })
    }
}
