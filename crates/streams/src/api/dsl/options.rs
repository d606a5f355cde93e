//! What a method of the DSL may be told besides its functions: names, serdes, and how state is
//! kept.

use crate::{
    model::{
        error::{Error, Failure, call},
        record::{Datum, Decoded, InputRecord, Record, StreamRecord},
        serde::{DynSerde, MissingSerde, Serde},
        windows::millis,
    },
    operators::{
        aggregate::{Fold, SpillingFold},
        edges::Partitioner,
        multisets::{Multisets, SpillFunction},
        table::StoredTable,
    },
    processing::topology::{Timestamps, graph::Graph},
    state::store::{Format, StoreKind, StoreSpec, decode},
};
use std::{fmt, sync::Arc, time::Duration};

/// The serde, or a problem of the builder if there is none.
pub(super) fn needed<T: 'static>(
    graph: &Graph,
    serde: Option<DynSerde<T>>,
    what: &str,
) -> DynSerde<T> {
    serde.unwrap_or_else(|| {
        graph.problem(format!("{what} needs a serde"));
        Arc::new(MissingSerde)
    })
}

macro_rules! named {
    ($(#[$doc:meta])* $type:ident) => {
        impl<K: Datum, V: Datum> $type<K, V> {
            $(#[$doc])*
            #[must_use]
            pub fn name(mut self, name: impl Into<String>) -> Self {
                self.name = Some(name.into());
                self
            }
        }

        impl<K, V> fmt::Debug for $type<K, V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($type)).field("name", &self.name).finish_non_exhaustive()
            }
        }
    };
}

/// How a topic is read.
pub struct Consumed<K, V> {
    pub(super) name: Option<String>,
    pub(super) keys: DynSerde<K>,
    pub(super) values: DynSerde<V>,
    pub(super) timestamps: Timestamps,
}

impl<K: Datum, V: Datum> Consumed<K, V> {
    /// Uses these serdes for keys and values.
    pub fn with(keys: impl Serde<K>, values: impl Serde<V>) -> Self {
        Self {
            name: None,
            keys: Arc::new(keys),
            values: Arc::new(values),
            timestamps: None,
        }
    }

    /// Takes the time of a record from its content. The second argument is the largest time of the
    /// partition so far. A record with a negative time is skipped.
    ///
    /// Records that cannot be read keep the time that they came with.
    #[must_use]
    pub fn timestamps(
        self,
        extract: impl Fn(&StreamRecord<K, V>, i64) -> i64 + Send + Sync + 'static,
    ) -> Self {
        self.extracting(extract, |_| None)
    }

    /// As [`timestamps`](Self::timestamps), but each record is deserialized once instead of twice.
    /// In return, up to 256 waiting records of each partition take memory in both forms.
    #[must_use]
    pub fn decoded_timestamps(
        self,
        extract: impl Fn(&StreamRecord<K, V>, i64) -> i64 + Send + Sync + 'static,
    ) -> Self {
        self.extracting(extract, |record| Some(Box::new(record)))
    }

    fn extracting(
        mut self,
        extract: impl Fn(&StreamRecord<K, V>, i64) -> i64 + Send + Sync + 'static,
        keep: fn(StreamRecord<K, V>) -> Decoded,
    ) -> Self {
        let keys = Arc::clone(&self.keys);
        let values = Arc::clone(&self.values);
        self.timestamps = Some(Arc::new(
            move |at: &client::TopicPartition, record: &InputRecord, time: i64| {
                let topic = &*at.topic;
                let joined = (!record.headers.is_empty()
                    && (keys.has_schema_id() || values.has_schema_id()))
                .then(|| {
                    record
                        .clone()
                        .with_schema_ids_in_front(keys.has_schema_id(), values.has_schema_id())
                });

                let record = joined.as_ref().unwrap_or(record);
                let read = || -> Result<(i64, Decoded), Failure> {
                    let key = record
                        .key
                        .as_ref()
                        .map(|key| decode(&keys, topic, key))
                        .transpose()?;
                    let value = record
                        .value
                        .as_ref()
                        .map(|value| decode(&values, topic, value))
                        .transpose()?;
                    let timestamp = record.timestamp;
                    let headers = record.headers.clone();
                    let typed = Record {
                        key,
                        value,
                        timestamp,
                        headers,
                    };
                    Ok((call(|| extract(&typed, time))?, keep(typed)))
                };

                match read() {
                    // The source may be able to read it later, and would give it a wrong time.
                    Err(failure) if failure.stops_task() => Err(failure.into_error(
                        "timestamps",
                        &format!("{topic} at offset {}", record.offset),
                    )),
                    read => Ok(read.unwrap_or((record.timestamp, None))),
                }
            },
        ));
        self
    }
}

named!(
    /// Names the source in descriptions of the topology.
    Consumed
);

/// How records are written to a topic.
pub struct Produced<K, V> {
    pub(super) partitioner: Option<Partitioner<K, V>>,
    pub(super) name: Option<String>,
    pub(super) keys: DynSerde<K>,
    pub(super) values: DynSerde<V>,
}

impl<K: Datum, V: Datum> Produced<K, V> {
    /// Uses these serdes for keys and values.
    pub fn with(keys: impl Serde<K>, values: impl Serde<V>) -> Self {
        Self {
            name: None,
            partitioner: None,
            keys: Arc::new(keys),
            values: Arc::new(values),
        }
    }

    /// Chooses the partition of each record. The second argument is the number of the topic's
    /// partitions; a result that is not below it fails the record.
    /// [`KStream::to_chosen`](crate::KStream::to_chosen) cannot have a partitioner.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::{I64, Str}};
    /// # let builder = StreamsBuilder::new();
    /// # let payments = builder.stream("payments", Consumed::with(Str, I64));
    /// // Large payments have the last partition for themselves.
    /// let produced = Produced::with(Str, I64)
    ///     .partitioner(|payment, partitions| if payment.value > Some(100_000) { partitions - 1 } else { 0 });
    /// payments.to("checks", produced);
    /// ```
    #[must_use]
    pub fn partitioner(
        self,
        choose: impl Fn(&StreamRecord<K, V>, u32) -> u32 + Send + Sync + 'static,
    ) -> Self {
        Self {
            partitioner: Some(Arc::new(choose)),
            ..self
        }
    }
}
named!(
    /// Names the sink in descriptions of the topology.
    Produced
);

/// How records are written when they must move to the partition of a new key.
pub struct Grouped<K, V> {
    pub(super) name: Option<String>,
    pub(super) keys: DynSerde<K>,
    pub(super) values: DynSerde<V>,
}

impl<K: Datum, V: Datum> Grouped<K, V> {
    /// Uses these serdes for keys and values.
    pub fn with(keys: impl Serde<K>, values: impl Serde<V>) -> Self {
        Self {
            name: None,
            keys: Arc::new(keys),
            values: Arc::new(values),
        }
    }
}
named!(
    /// Names the repartition topic. Without it the topic has the name of the store behind it.
    Grouped
);

/// How a stream goes through a repartition topic.
pub struct Repartitioned<K, V> {
    pub(super) name: Option<String>,
    pub(super) partitions: Option<u32>,
    pub(super) partitioner: Option<Partitioner<K, V>>,
    pub(super) keys: DynSerde<K>,
    pub(super) values: DynSerde<V>,
}

impl<K: Datum, V: Datum> Repartitioned<K, V> {
    /// Uses these serdes for keys and values.
    pub fn with(keys: impl Serde<K>, values: impl Serde<V>) -> Self {
        Self {
            name: None,
            partitions: None,
            partitioner: None,
            keys: Arc::new(keys),
            values: Arc::new(values),
        }
    }

    /// How many partitions the topic has, and with it how many tasks can share what is behind it.
    /// Without this call as many as the topics that the stream comes from.
    #[must_use]
    pub fn partitions(self, partitions: u32) -> Self {
        Self {
            partitions: Some(partitions),
            ..self
        }
    }

    /// Chooses the partition of each record, as [`Produced::partitioner`] does.
    ///
    /// Joins and aggregates behind it are only right if all records of a key get the same
    /// partition, in all joined topics.
    #[must_use]
    pub fn partitioner(
        self,
        choose: impl Fn(&StreamRecord<K, V>, u32) -> u32 + Send + Sync + 'static,
    ) -> Self {
        Self {
            partitioner: Some(Arc::new(choose)),
            ..self
        }
    }
}
named!(
    /// Names the repartition topic.
    Repartitioned
);

/// How a stream with a changed key is written before it is joined with a table.
pub struct Joined<K, V> {
    pub(super) name: Option<String>,
    pub(super) grace: Option<Duration>,
    pub(super) keys: Option<DynSerde<K>>,
    pub(super) values: Option<DynSerde<V>>,
}

impl<K: Datum, V: Datum> Joined<K, V> {
    /// With the serdes that the stream already has.
    pub fn new() -> Self {
        Self {
            name: None,
            grace: None,
            keys: None,
            values: None,
        }
    }

    /// Uses these serdes for keys and values.
    pub fn with(keys: impl Serde<K>, values: impl Serde<V>) -> Self {
        Self {
            name: None,
            grace: None,
            keys: Some(Arc::new(keys)),
            values: Some(Arc::new(values)),
        }
    }

    /// Lets records wait this long, by stream time, so that values of the table that belong to
    /// their time can still come. The table must be [versioned](Materialized::versioned).
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Self {
            grace: Some(grace),
            ..self
        }
    }
}

impl<K: Datum, V: Datum> Default for Joined<K, V> {
    fn default() -> Self {
        Self::new()
    }
}
named!(
    /// Names the join and its repartition topic.
    Joined
);

/// How the values of a table are kept.
///
/// A store needs a name, because its state and its changelog are found by it. Only tables that
/// nobody reads need none.
pub struct Materialized<K, V> {
    pub(super) name: Option<String>,
    pub(super) keys: Option<DynSerde<K>>,
    pub(super) values: Option<DynSerde<V>>,
    pub(super) options: StoreOptions,
    spill: Option<SpillFunction<V>>,
}

impl<K: Datum, V: Datum> Materialized<K, V> {
    /// A store with this name, and the serdes that the stream already has.
    pub fn named(name: impl Into<String>) -> Self {
        Self {
            name: Some(name.into()),
            ..Self::unnamed()
        }
    }

    /// A store with a generated name, which
    /// [`StreamsBuilder::generated_names`](crate::StreamsBuilder::generated_names) must allow.
    pub fn unnamed() -> Self {
        let options = StoreOptions {
            logged: true,
            cached: true,
            retention: None,
            history: None,
        };
        Self {
            name: None,
            keys: None,
            values: None,
            options,
            spill: None,
        }
    }

    /// How keys are written.
    #[must_use]
    pub fn keys(mut self, serde: impl Serde<K>) -> Self {
        self.keys = Some(Arc::new(serde));
        self
    }

    /// How values are written.
    #[must_use]
    pub fn values(mut self, serde: impl Serde<V>) -> Self {
        self.values = Some(Arc::new(serde));
        self
    }

    /// Keeps no changelog. The state is lost with the machine.
    #[must_use]
    pub fn without_changelog(mut self) -> Self {
        self.options.logged = false;
        self
    }

    /// Sends every change on at once, even if the task has caches.
    #[must_use]
    pub fn without_cache(mut self) -> Self {
        self.options.cached = false;
        self
    }

    /// Keeps the values that a key had, as far back as this. A stream that is joined with the table
    /// then finds the value of its record's own time.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::{I64, Str}, TestDriver};
    /// use std::time::Duration;
    ///
    /// let builder = StreamsBuilder::new();
    /// let day = Duration::from_secs(86_400);
    /// let prices = builder.table("prices", Consumed::with(Str, I64), Materialized::named("prices").versioned(day));
    /// builder
    ///     .stream("sales", Consumed::with(Str, I64))
    ///     .join(&prices, Joined::new(), |_, pieces, price| pieces * price)
    ///     .to("revenue", Produced::with(Str, I64));
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("prices", Str, I64).send("tea", 100, 0)?;
    /// driver.input("prices", Str, I64).send("tea", 200, 9_000)?;
    /// driver.input("sales", Str, I64).send("tea", 3, 5_000)?;
    /// assert_eq!(driver.output("revenue", Str, I64).values()?, [300]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    #[must_use]
    pub fn versioned(mut self, history: Duration) -> Self {
        self.options.history = Some(history);
        self
    }

    /// How long windows are kept, counted from their start. At least as long as they can still
    /// change.
    #[must_use]
    pub fn retention(mut self, retention: Duration) -> Self {
        self.options.retention = Some(retention);
        self
    }

    /// Gives each aggregate sets of any size, in a second store whose name ends with `-Values`.
    /// `spill` is called after each change of an aggregate, and can move values from it into its
    /// sets.
    ///
    /// It is for the aggregates of one grouped stream or table. With sliding windows or cogroups,
    /// `spill` is never called.
    #[must_use]
    pub fn with_multisets(
        self,
        spill: impl Fn(&mut Multisets<'_>, &mut V) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        Self {
            spill: Some(Arc::new(spill)),
            ..self
        }
    }

    /// Adds the sets to the fold and to the stores of an aggregate, if it has any.
    pub(super) fn spilling<I: 'static>(
        &self,
        fold: Arc<dyn Fold<K, I, V>>,
        mut stores: Vec<StoreSpec>,
    ) -> (Arc<dyn Fold<K, I, V>>, Vec<StoreSpec>) {
        let Some(spill) = self.spill.clone() else {
            return (fold, stores);
        };
        let retention = match stores.first().map(|store| store.kind) {
            // Behind a cache, a session is found until its whole segment has expired.
            Some(kind @ StoreKind::Session { retention }) => {
                retention.saturating_add(kind.segment_interval())
            }
            _ => 0,
        };

        let store: Arc<str> = format!("{}-Values", self.store_name()).into();
        stores.push(StoreSpec {
            name: Arc::clone(&store),
            kind: StoreKind::Plain,
            logged: self.options.logged,
            cached: false,
        });
        (
            Arc::new(SpillingFold {
                fold,
                store,
                spill,
                retention,
            }),
            stores,
        )
    }

    /// Gives the store its name. A number is used up if there was none, as in Java.
    pub(super) fn resolve(mut self, graph: &Graph, prefix: &str) -> Self {
        self.name
            .get_or_insert_with(|| generate_store_name(graph, prefix));
        self
    }

    pub(super) fn store_name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    pub(super) fn spec(&self, graph: &Graph, kind: StoreKind) -> StoreSpec {
        self.options.spec(graph, self.store_name(), kind)
    }

    /// Returns the table with this store. If it is not `stored`, it keeps values only when a later
    /// operator needs them.
    pub(super) fn table(&self, graph: &Graph, stored: bool) -> Arc<StoredTable<K, V>> {
        StoredTable::new(
            self.format(graph),
            self.spec(graph, StoreKind::KeyValue),
            stored,
        )
    }

    /// Uses this serde for values, unless the program has given one.
    pub(super) fn or_values(self, serde: impl Serde<V>) -> Self {
        if self.values.is_none() {
            self.values(serde)
        } else {
            self
        }
    }

    pub(super) fn format(&self, graph: &Graph) -> Format<K, V> {
        let name = self.name.clone().unwrap_or_default();
        Format {
            keys: needed(
                graph,
                self.keys.clone(),
                &format!("the key of store {name}"),
            ),
            values: needed(
                graph,
                self.values.clone(),
                &format!("the value of store {name}"),
            ),
            name: name.into(),
        }
    }
}
named!(
    /// Names the store.
    Materialized
);

/// The part of [`Materialized`] that has no types.
pub(super) struct StoreOptions {
    logged: bool,
    pub(super) cached: bool,
    retention: Option<Duration>,
    history: Option<Duration>,
}

impl StoreOptions {
    /// Returns the retention of a store whose windows can change for `needed` milliseconds.
    pub(super) fn retention_of_at_least(&self, name: &str, needed: i64) -> i64 {
        let retention = self.retention.map_or(needed, millis);
        if retention < needed {
            tracing::warn!(
                "the retention of store {name} has no effect: its windows are needed for \
                 {needed} ms"
            );
        }
        retention.max(needed)
    }

    pub(super) fn spec(&self, graph: &Graph, name: &str, kind: StoreKind) -> StoreSpec {
        if kind == StoreKind::KeyValue && self.retention.is_some() {
            tracing::warn!("the retention of store {name} has no effect: it has no windows");
        }
        if kind != StoreKind::KeyValue && self.history.is_some() {
            graph.problem(format!(
                "the store {name} has windows, so it cannot be versioned"
            ));
        }

        let (kind, cached) = match self.history {
            Some(history) if kind == StoreKind::KeyValue => (
                StoreKind::Versioned {
                    history: millis(history),
                },
                false,
            ),
            _ => (kind, self.cached),
        };
        StoreSpec {
            name: name.into(),
            kind,
            logged: self.logged,
            cached,
        }
    }
}

fn generate_store_name(graph: &Graph, prefix: &str) -> String {
    let name = graph.generate(&format!("{prefix}STATE-STORE-"));
    graph.unnamed(&format!("the store {name}"), "Materialized::named");
    name
}
