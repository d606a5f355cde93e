//! The methods of a stream whose functions are async.

use super::stream::KStream;
use crate::{
    model::{
        error::BoxError,
        record::{Datum, Record, StreamRecord},
    },
    operators::calls::{self, AsyncProcessor, Function, Records},
    processing::{engine::Concurrency, topology::Role},
};
use std::{hash::Hash, sync::Arc};

impl<K: Datum + Hash, V: Datum> KStream<K, V> {
    /// Gives every record another key and value, which an async function finds. A null value gives
    /// a null key.
    ///
    /// - Many calls run at once, within the limits of `concurrency`. Those with the same key run
    ///   one after the other.
    /// - Results go on in the order of the records, and with their timestamps. Windows, joins and
    ///   timers behind this operator see what they would see behind [`map`](Self::map).
    /// - An error or a panic goes to the [`ErrorPolicy`](crate::ErrorPolicy), unless it is marked
    ///   as [`Unavailable`](crate::serde::Unavailable).
    /// - A commit waits for all calls. After a crash the calls since the last commit are made
    ///   again, under both guarantees.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::Str, BoxError, Concurrency, TestDriver};
    ///
    /// async fn city_of(address: &str) -> Result<String, BoxError> {
    ///     Ok(address.rsplit(", ").next().ok_or("no city")?.to_owned())
    /// }
    ///
    /// let builder = StreamsBuilder::new();
    /// builder
    ///     .stream("parcels", Consumed::with(Str, Str))
    ///     .map_async(Concurrency::of(64), |_, address| async move { city_of(&address).await.map(|city| (city, address)) })
    ///     .to("parcels-by-city", Produced::with(Str, Str));
    ///
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("parcels", Str, Str).send("1", "Storgata 1, Oslo", 0)?;
    /// assert_eq!(driver.output("parcels-by-city", Str, Str).pairs()?[0].0, "Oslo");
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn map_async<K2: Datum, V2: Datum, E: Into<BoxError>, R>(
        &self,
        concurrency: Concurrency,
        map: impl Fn(Option<K>, V) -> R + Send + Sync + 'static,
    ) -> KStream<K2, V2>
    where
        R: Future<Output = Result<(K2, V2), E>> + Send + 'static,
    {
        let mapped = self.then_function("KSTREAM-MAPASYNC-", concurrency, move |record| {
            let Record {
                key,
                value,
                timestamp,
                headers,
            } = record;
            let call = value.map(|value| map(key, value));
            async move {
                let (key, value) = result_of(call).await?.unzip();
                Ok(vec![Record {
                    key,
                    value,
                    timestamp,
                    headers,
                }])
            }
        });
        mapped.with_other_keys()
    }

    /// Gives every record another value, by the rules of [`map_async`](Self::map_async). A null
    /// value stays null.
    pub fn map_values_async<V2: Datum, E: Into<BoxError>, R>(
        &self,
        concurrency: Concurrency,
        map: impl Fn(Option<K>, V) -> R + Send + Sync + 'static,
    ) -> KStream<K, V2>
    where
        R: Future<Output = Result<V2, E>> + Send + 'static,
    {
        let mapped =
            self.then_function("KSTREAM-MAPVALUESASYNC-", concurrency, move |mut record| {
                let call = record
                    .value
                    .take()
                    .map(|value| map(record.key.clone(), value));
                async move { Ok(vec![record.with_value(result_of(call).await?)]) }
            });
        mapped.with_keys_of(self)
    }

    /// Makes any number of records of each, with the same key, by the rules of
    /// [`map_async`](Self::map_async).
    pub fn flat_map_values_async<V2: Datum, I: IntoIterator<Item = V2>, E: Into<BoxError>, R>(
        &self,
        concurrency: Concurrency,
        map: impl Fn(Option<K>, V) -> R + Send + Sync + 'static,
    ) -> KStream<K, V2>
    where
        R: Future<Output = Result<I, E>> + Send + 'static,
    {
        let mapped = self.then_function(
            "KSTREAM-FLATMAPVALUESASYNC-",
            concurrency,
            move |mut record| {
                let call = record
                    .value
                    .take()
                    .map(|value| map(record.key.clone(), value));
                async move {
                    let values = result_of(call).await?.into_iter().flatten();
                    Ok(values
                        .map(|value| record.clone().with_value(Some(value)))
                        .collect())
                }
            },
        );
        mapped.with_keys_of(self)
    }

    /// Keeps the records for which the function is true, by the rules of
    /// [`map_async`](Self::map_async).
    pub fn filter_async<E: Into<BoxError>, R>(
        &self,
        concurrency: Concurrency,
        keep: impl Fn(Option<K>, V) -> R + Send + Sync + 'static,
    ) -> Self
    where
        R: Future<Output = Result<bool, E>> + Send + 'static,
    {
        let filtered = self.then_function("KSTREAM-FILTERASYNC-", concurrency, move |record| {
            let call = record
                .value
                .clone()
                .map(|value| keep(record.key.clone(), value));
            async move {
                Ok(if result_of(call).await? == Some(true) {
                    vec![record]
                } else {
                    Vec::new()
                })
            }
        });

        let mut filtered = filtered.with_keys_of(self);
        filtered.values.clone_from(&self.values);
        filtered
    }

    /// Awaits a function for every record that has a value, by the rules of
    /// [`map_async`](Self::map_async), and ends the stream. No record is committed before its call
    /// has ended.
    pub fn for_each_async<E: Into<BoxError>, R>(
        &self,
        concurrency: Concurrency,
        act: impl Fn(Option<K>, V) -> R + Send + Sync + 'static,
    ) where
        R: Future<Output = Result<(), E>> + Send + 'static,
    {
        let _end: Self = self.then_function("KSTREAM-FOREACHASYNC-", concurrency, move |record| {
            let call = record.value.map(|value| act(record.key, value));
            async move { result_of(call).await.map(|_| Vec::new()) }
        });
    }

    /// Hands records to an async processor, by the rules of [`map_async`](Self::map_async). A task
    /// makes its own one with the function.
    pub fn process_async<P: AsyncProcessor<K, V>>(
        &self,
        concurrency: Concurrency,
        make: impl Fn() -> P + Send + Sync + 'static,
    ) -> KStream<P::Key, P::Value> {
        self.then_async("KSTREAM-PROCESSASYNC-", concurrency, make)
            .with_other_keys()
    }

    /// As [`process_async`](Self::process_async), for a processor that leaves the key as it is. A
    /// join or an aggregate behind it then needs no repartition topic.
    pub fn process_values_async<P: AsyncProcessor<K, V, Key = K>>(
        &self,
        concurrency: Concurrency,
        make: impl Fn() -> P + Send + Sync + 'static,
    ) -> KStream<K, P::Value> {
        self.then_async("KSTREAM-PROCESSVALUESASYNC-", concurrency, make)
            .with_keys_of(self)
    }

    fn then_function<K2: Datum, V2: Datum, R>(
        &self,
        prefix: &str,
        concurrency: Concurrency,
        function: impl Fn(StreamRecord<K, V>) -> R + Send + Sync + 'static,
    ) -> KStream<K2, V2>
    where
        R: Future<Output = Result<Records<K2, V2>, BoxError>> + Send + 'static,
    {
        let function = Arc::new(function);
        self.then_async(prefix, concurrency, move || Function(Arc::clone(&function)))
    }

    fn then_async<P: AsyncProcessor<K, V>>(
        &self,
        prefix: &str,
        concurrency: Concurrency,
        make: impl Fn() -> P + Send + Sync + 'static,
    ) -> KStream<P::Key, P::Value> {
        let stream = self.then_as(prefix, calls::calls(make), Role::Async(concurrency));
        if concurrency.calls == 0 || concurrency.timeout.is_zero() {
            let name = &stream.name;
            self.graph.problem(format!(
                "`{name}` can make no call: its concurrency and its timeout must be above 0"
            ));
        }
        stream
    }
}

impl<K, V> KStream<K, V> {
    pub(super) fn with_keys_of<V0>(mut self, before: &KStream<K, V0>) -> Self {
        self.keys.clone_from(&before.keys);
        self
    }

    fn with_other_keys(mut self) -> Self {
        self.key_changed = true;
        self
    }
}

/// Awaits the call of a record. One with a null value has none.
async fn result_of<T, E: Into<BoxError>>(
    call: Option<impl Future<Output = Result<T, E>>>,
) -> Result<Option<T>, BoxError> {
    let Some(call) = call else { return Ok(None) };
    call.await.map(Some).map_err(Into::into)
}
