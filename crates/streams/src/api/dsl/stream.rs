//! Streams: every record counts for itself.

use super::{
    grouped::GroupedStream,
    options::{Grouped, Materialized, Produced, Repartitioned, needed},
    repartition::{Distribution, repartition},
    table::{KTable, write_table_source},
};
use crate::{
    model::{
        error::{BoxError, Failure, call},
        record::{Datum, Record, StreamRecord},
        serde::DynSerde,
        sync::lock,
    },
    operators::{
        edges::{self, Placement, Target},
        processor::{self, Processor},
        stateless::{pass_through, stateless},
    },
    processing::{
        engine::{Context, NodeFactory},
        topology::{
            Role, SinkTopic, SourceTopic,
            graph::{Graph, GraphId},
        },
    },
};
use std::{
    fmt,
    sync::{Arc, Mutex},
};

/// A stream of records with keys of type `K` and values of type `V`.
///
/// Keys and values may be null. A function gets the key as an `Option`. It is never called for a
/// null value: its result is then taken to be null, so that `filter` drops such records and
/// `map_values` keeps them. To see them use [`flat_map_records`](Self::flat_map_records).
///
/// A function that panics fails the current record, about which the
/// [`ErrorPolicy`](crate::ErrorPolicy) decides.
pub struct KStream<K, V> {
    pub(super) graph: Graph,
    pub(super) name: String,
    pub(super) node: GraphId,
    pub(super) keys: Option<DynSerde<K>>,
    pub(super) values: Option<DynSerde<V>>,
    /// Whether the key has changed, so that records may lie in the wrong partition for it.
    pub(super) key_changed: bool,
    next_name: Option<String>,
    /// The repartition for joins, which all joins of this stream share.
    repartitioned: Arc<Mutex<Option<(String, GraphId)>>>,
}

impl<K, V> Clone for KStream<K, V> {
    fn clone(&self) -> Self {
        Self {
            graph: self.graph.clone(),
            name: self.name.clone(),
            node: self.node,
            keys: self.keys.clone(),
            values: self.values.clone(),
            key_changed: self.key_changed,
            next_name: self.next_name.clone(),
            repartitioned: Arc::clone(&self.repartitioned),
        }
    }
}

impl<K, V> fmt::Debug for KStream<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KStream({})", self.name)
    }
}

impl<K: Datum, V: Datum> KStream<K, V> {
    pub(super) fn new(
        graph: &Graph,
        name: String,
        node: GraphId,
        keys: Option<DynSerde<K>>,
        values: Option<DynSerde<V>>,
    ) -> Self {
        let graph = graph.clone();
        let repartitioned = Arc::default();
        Self {
            graph,
            name,
            node,
            keys,
            values,
            key_changed: false,
            next_name: None,
            repartitioned,
        }
    }

    /// Names the operator that follows in descriptions of the topology.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::Str};
    /// # let builder = StreamsBuilder::new();
    /// let lines = builder.stream("lines", Consumed::with(Str, Str));
    /// lines.named("long-lines").filter(|_, line| line.len() > 80).to("long", Produced::with(Str, Str));
    /// # assert!(builder.build().unwrap().describe().contains("Processor: long-lines"));
    /// ```
    #[must_use]
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self {
            next_name: Some(name.into()),
            ..self.clone()
        }
    }

    /// Adds one operator behind this stream.
    pub(super) fn then<K2: Datum, V2: Datum>(
        &self,
        prefix: &str,
        make: NodeFactory,
    ) -> KStream<K2, V2> {
        self.then_as(prefix, make, Role::Plain)
    }

    pub(super) fn then_as<K2: Datum, V2: Datum>(
        &self,
        prefix: &str,
        make: NodeFactory,
        role: Role,
    ) -> KStream<K2, V2> {
        let name = self.graph.name(self.next_name.as_deref(), prefix);
        let node = self.graph.processor(&name, &[self.node], make, Vec::new());
        self.graph.set_role(node, role);
        KStream {
            key_changed: self.key_changed,
            ..KStream::new(&self.graph, name, node, None, None)
        }
    }

    /// Adds an operator that leaves the key as it is.
    pub(super) fn then_values<V2: Datum>(
        &self,
        prefix: &str,
        process: impl Fn(
            &mut Context<'_, StreamRecord<K, V2>>,
            StreamRecord<K, V>,
        ) -> Result<(), Failure>
        + Send
        + Sync
        + 'static,
    ) -> KStream<K, V2> {
        KStream {
            keys: self.keys.clone(),
            ..self.then(prefix, stateless(process))
        }
    }

    /// Adds an operator after which records may belong to other partitions.
    fn then_keys<K2: Datum, V2: Datum>(
        &self,
        prefix: &str,
        process: impl Fn(
            &mut Context<'_, StreamRecord<K2, V2>>,
            StreamRecord<K, V>,
        ) -> Result<(), Failure>
        + Send
        + Sync
        + 'static,
    ) -> KStream<K2, V2> {
        KStream {
            key_changed: true,
            ..self.then(prefix, stateless(process))
        }
    }

    /// Keeps the records for which the function is true.
    pub fn filter(&self, keep: impl Fn(Option<&K>, &V) -> bool + Send + Sync + 'static) -> Self {
        let filtered = self.then_values("KSTREAM-FILTER-", move |context, record| {
            let kept = match &record.value {
                Some(value) => call(|| keep(record.key.as_ref(), value))?,
                None => false,
            };
            if kept {
                context.forward(record)
            } else {
                Ok(())
            }
        });
        Self {
            values: self.values.clone(),
            ..filtered
        }
    }

    /// Drops the records for which the function is true, and those with a null value.
    pub fn filter_not(
        &self,
        drop: impl Fn(Option<&K>, &V) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.filter(move |key, value| !drop(key, value))
    }

    /// Gives every record another value.
    pub fn map_values<V2: Datum>(
        &self,
        map: impl Fn(Option<&K>, &V) -> V2 + Send + Sync + 'static,
    ) -> KStream<K, V2> {
        self.then_values("KSTREAM-MAPVALUES-", move |context, record| {
            let key = record.key.as_ref();
            let value = record
                .value
                .as_ref()
                .map(|value| call(|| map(key, value)))
                .transpose()?;
            context.forward(record.with_value(value))
        })
    }

    /// Gives every record another value, or fails it.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::{I64, Str}};
    /// # let builder = StreamsBuilder::new();
    /// let numbers = builder.stream("texts", Consumed::with(Str, Str)).try_map_values(|_, text| text.parse::<i64>());
    /// # numbers.to("numbers", Produced::with(Str, I64));
    /// # builder.build().unwrap();
    /// ```
    pub fn try_map_values<V2: Datum, E: Into<BoxError>>(
        &self,
        map: impl Fn(Option<&K>, &V) -> Result<V2, E> + Send + Sync + 'static,
    ) -> KStream<K, V2> {
        self.then_values("KSTREAM-MAPVALUES-", move |context, record| {
            let key = record.key.as_ref();
            let value = record
                .value
                .as_ref()
                .map(|value| call(|| map(key, value))?.map_err(Failure::process));
            let value = value.transpose()?;
            context.forward(record.with_value(value))
        })
    }

    /// Makes any number of records of each, with the same key.
    pub fn flat_map_values<V2: Datum, I: IntoIterator<Item = V2>>(
        &self,
        map: impl Fn(Option<&K>, &V) -> I + Send + Sync + 'static,
    ) -> KStream<K, V2> {
        /// The values of one record go on in batches of this size, so that they need not fit into
        /// memory together.
        const BATCH: usize = 16;
        self.then_values("KSTREAM-FLATMAPVALUES-", move |context, record| {
            let Some(value) = &record.value else {
                return Ok(());
            };
            let mut count = 0_usize;
            let mut values = call(|| map(record.key.as_ref(), value).into_iter())?;
            while let Some(value) = call(|| values.next())? {
                count += 1;
                if count.is_multiple_of(BATCH) {
                    context.forward_pending()?;
                }
                context.forward(Record {
                    key: record.key.clone(),
                    value: Some(value),
                    timestamp: record.timestamp,
                    headers: record.headers.clone(),
                })?;
            }
            Ok(())
        })
    }

    /// Gives every record another key and value. A null value gives a null key.
    pub fn map<K2: Datum, V2: Datum>(
        &self,
        map: impl Fn(Option<&K>, &V) -> (K2, V2) + Send + Sync + 'static,
    ) -> KStream<K2, V2> {
        self.then_keys("KSTREAM-MAP-", move |context, record| {
            let key = record.key.as_ref();
            let pair = record
                .value
                .as_ref()
                .map(|value| call(|| map(key, value)))
                .transpose()?;
            let (key, value) = pair.unzip();
            context.forward(Record {
                key,
                value,
                timestamp: record.timestamp,
                headers: record.headers,
            })
        })
    }

    /// Makes any number of records of each.
    pub fn flat_map<K2: Datum, V2: Datum, I: IntoIterator<Item = (K2, V2)>>(
        &self,
        map: impl Fn(Option<&K>, &V) -> I + Send + Sync + 'static,
    ) -> KStream<K2, V2> {
        self.flat_map_records(move |record| {
            let pairs = record
                .value
                .as_ref()
                .map(|value| map(record.key.as_ref(), value));
            let pairs: Vec<(K2, V2)> = pairs.into_iter().flatten().collect();
            let timestamp = record.timestamp;
            let headers = record.headers;
            let record = move |(key, value)| Record {
                key: Some(key),
                value: Some(value),
                timestamp,
                headers: headers.clone(),
            };
            pairs.into_iter().map(record).collect()
        })
    }

    /// Makes any number of records of each, and sees everything: nulls, the time and the headers.
    pub fn flat_map_records<K2: Datum, V2: Datum>(
        &self,
        map: impl Fn(StreamRecord<K, V>) -> Vec<StreamRecord<K2, V2>> + Send + Sync + 'static,
    ) -> KStream<K2, V2> {
        self.then_keys("KSTREAM-FLATMAP-", move |context, record| {
            call(|| map(record))?.into_iter().try_for_each(|record| {
                context.engine.note_result_time(record.timestamp);
                context.forward(record)
            })
        })
    }

    /// Gives every record another key. A null value gives a null key.
    pub fn select_key<K2: Datum>(
        &self,
        select: impl Fn(Option<&K>, &V) -> K2 + Send + Sync + 'static,
    ) -> KStream<K2, V> {
        let selected = self.then_keys("KSTREAM-KEY-SELECT-", move |context, record| {
            let key = record.key.as_ref();
            let key = record
                .value
                .as_ref()
                .map(|value| call(|| select(key, value)))
                .transpose()?;
            context.forward(record.with_key(key))
        });
        KStream {
            values: self.values.clone(),
            ..selected
        }
    }

    /// Gives every record another key of the same type. It drops those that get none, and those
    /// with a null value.
    #[must_use]
    pub fn filter_map_key(
        &self,
        select: impl Fn(Option<&K>, &V) -> Option<K> + Send + Sync + 'static,
    ) -> Self {
        let selected = self.then_keys("KSTREAM-KEY-SELECT-", move |context, mut record| {
            let Some(value) = &record.value else {
                return Ok(());
            };
            let Some(key) = call(|| select(record.key.as_ref(), value))? else {
                return Ok(());
            };
            record.key = Some(key);
            context.forward(record)
        });
        Self {
            values: self.values.clone(),
            ..selected
        }
    }

    /// Calls a function with every record that has a value.
    pub fn peek(&self, look: impl Fn(Option<&K>, &V) + Send + Sync + 'static) -> Self {
        let peeked = self.then_values("KSTREAM-PEEK-", move |context, record| {
            if let Some(value) = &record.value {
                call(|| look(record.key.as_ref(), value))?;
            }
            context.forward(record)
        });
        Self {
            values: self.values.clone(),
            ..peeked
        }
    }

    /// Calls a function with every record that has a value, and ends the stream.
    pub fn for_each(&self, act: impl Fn(Option<&K>, &V) + Send + Sync + 'static) {
        let end: KStream<K, V> =
            self.then_values("KSTREAM-FOREACH-", move |_, record| match &record.value {
                Some(value) => call(|| act(record.key.as_ref(), value)),
                None => Ok(()),
            });
        drop(end);
    }

    /// One stream with the records of both, each in its own order. A stream that is merged with
    /// itself has each record once.
    pub fn merge(&self, other: &Self) -> Self {
        let name = self.graph.name(self.next_name.as_deref(), "KSTREAM-MERGE-");
        let make = pass_through::<StreamRecord<K, V>>();
        let node = self
            .graph
            .processor(&name, &[self.node, other.node], make, Vec::new());
        Self {
            key_changed: self.key_changed || other.key_changed,
            // Java forgets the serdes here. They are those of both streams, so ours does not.
            ..Self::new(
                &self.graph,
                name,
                node,
                self.keys.clone(),
                self.values.clone(),
            )
        }
    }

    /// Sends each record into the first branch whose condition is true.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::{I64, Str}};
    /// # let builder = StreamsBuilder::new();
    /// # let payments = builder.stream("payments", Consumed::with(Str, I64));
    /// let mut branches = payments.split();
    /// let large = branches.branch(|_, cents| *cents > 100_000);
    /// let others = branches.rest();
    /// # large.to("large", Produced::with(Str, I64));
    /// # others.to("others", Produced::with(Str, I64));
    /// # builder.build().unwrap();
    /// ```
    pub fn split(&self) -> Branches<K, V> {
        let conditions: Arc<Mutex<Vec<Condition<K, V>>>> = Arc::default();
        let name = self
            .graph
            .name(self.next_name.as_deref(), "KSTREAM-BRANCH-");
        let node = self.graph.add(&name, &[self.node], {
            let name = name.clone();
            let conditions = Arc::clone(&conditions);
            move |builder, site| {
                let conditions = lock(&conditions).clone();
                builder.processor(&name, branching(conditions), &site.parents, Vec::new());
            }
        });

        let stream = Self {
            key_changed: self.key_changed,
            ..Self::new(
                &self.graph,
                name,
                node,
                self.keys.clone(),
                self.values.clone(),
            )
        };
        Branches { stream, conditions }
    }

    /// Writes the stream to a topic of its own and reads it back, so that records lie in the
    /// partitions of their keys.
    pub fn repartition(&self, repartitioned: Repartitioned<K, V>) -> Self {
        let unnamed = repartitioned
            .name
            .is_none()
            .then_some("Repartitioned::name");
        let prefix = repartitioned
            .name
            .unwrap_or_else(|| self.graph.generate("KSTREAM-REPARTITION-"));
        let keys = repartitioned.keys;
        let values = repartitioned.values;
        let written = (Arc::clone(&keys), Arc::clone(&values));
        let distribution = Distribution {
            partitions: repartitioned.partitions,
            partitioner: repartitioned.partitioner,
        };
        let (name, node) = repartition(
            &self.graph,
            self.node,
            &prefix,
            unnamed,
            written,
            Some(distribution),
        );
        Self::new(&self.graph, name, node, Some(keys), Some(values))
    }

    /// The stream with its records in the partitions of their keys. `unnamed` is the call that
    /// would have given a name.
    pub(super) fn partitioned_by_key(
        &self,
        prefix: &str,
        unnamed: Option<&'static str>,
        keys: Option<DynSerde<K>>,
        values: Option<DynSerde<V>>,
    ) -> Self {
        let keys = keys.or_else(|| self.keys.clone());
        let values = values.or_else(|| self.values.clone());
        if !self.key_changed {
            return Self {
                keys,
                values,
                next_name: None,
                ..self.clone()
            };
        }

        let keys = needed(
            &self.graph,
            keys,
            &format!("the key of the repartition topic {prefix}"),
        );
        let values = needed(
            &self.graph,
            values,
            &format!("the value of the repartition topic {prefix}"),
        );
        let mut shared = lock(&self.repartitioned);
        let (name, node) = match &*shared {
            Some((name, node)) if prefix == self.name => {
                // Java uses the numbers of the names up all the same.
                self.graph.skip_names(3);
                (name.clone(), *node)
            }
            _ => {
                let written = (Arc::clone(&keys), Arc::clone(&values));
                repartition(&self.graph, self.node, prefix, unnamed, written, None)
            }
        };
        *shared = Some((name.clone(), node));
        Self::new(&self.graph, name, node, Some(keys), Some(values))
    }

    /// Writes the stream to a topic.
    pub fn to(&self, topic: &str, produced: Produced<K, V>) {
        let topic = SourceTopic::external(topic);
        self.sink(Target::One(topic), produced);
    }

    /// Writes each record to the topic that a function chooses. The topics must exist.
    pub fn to_chosen(
        &self,
        choose: impl Fn(&StreamRecord<K, V>) -> String + Send + Sync + 'static,
        produced: Produced<K, V>,
    ) {
        self.sink(Target::Chosen(Arc::new(choose)), produced);
    }

    fn sink(&self, target: Target<K, V>, produced: Produced<K, V>) {
        let given = produced.name.or_else(|| self.next_name.clone());
        let name = self.graph.name(given.as_deref(), "KSTREAM-SINK-");
        let topic = match &target {
            Target::One(topic) => SinkTopic::One(topic.clone()),
            Target::Chosen(_) => SinkTopic::Chosen,
        };
        if topic == SinkTopic::Chosen && produced.partitioner.is_some() {
            self.graph.problem(format!(
                "`{name}` chooses its topics, so it cannot have a partitioner"
            ));
        }

        let placement = Placement::from(produced.partitioner);
        let role = placement.role();
        let make = edges::sink(target, produced.keys, produced.values, placement);
        let node = self.graph.sink(&name, &[self.node], topic, make);
        self.graph.set_role(node, role);
    }

    /// Makes a table of the last values.
    pub fn to_table(&self, mut materialized: Materialized<K, V>) -> KTable<K, V> {
        let graph = &self.graph;
        let given = self.next_name.as_deref();
        let name = graph.name(given, "KSTREAM-TOTABLE-");
        let stored = materialized.name.is_some();
        materialized
            .name
            .get_or_insert_with(|| graph.generate("KSTREAM-TOTABLE-STATE-STORE-"));

        let unnamed = given.is_none().then_some("KStream::named");
        let source = self.partitioned_by_key(
            &name,
            unnamed,
            materialized.keys.take(),
            materialized.values.take(),
        );
        (materialized.keys, materialized.values) = (source.keys, source.values);

        let table = materialized.table(graph, stored);
        let written = Arc::clone(&table);
        let node = graph.add(&name, &[source.node], move |builder, site| {
            write_table_source(builder, &site.name, &site.parents, written, stored);
        });
        KTable::new(
            graph,
            name,
            node,
            materialized.keys,
            materialized.values,
            table,
        )
    }

    /// Groups records by their key.
    pub fn group_by_key(&self, grouped: Grouped<K, V>) -> GroupedStream<K, V> {
        GroupedStream::new(self.clone(), grouped)
    }

    /// Groups records by another key.
    pub fn group_by<K2: Datum>(
        &self,
        select: impl Fn(Option<&K>, &V) -> K2 + Send + Sync + 'static,
        grouped: Grouped<K2, V>,
    ) -> GroupedStream<K2, V> {
        let named = Self {
            next_name: grouped.name.clone(),
            ..self.clone()
        };
        GroupedStream::new(named.select_key(select), grouped)
    }

    /// Hands records to a processor that the program has written itself, with the stores that it
    /// may use. A task makes its own one with the function.
    pub fn process<P: Processor<K, V>>(
        &self,
        stores: &[&str],
        make: impl Fn() -> P + Send + Sync + 'static,
    ) -> KStream<P::Key, P::Value> {
        KStream {
            key_changed: true,
            ..self.then_processor(
                "KSTREAM-PROCESSOR-",
                stores,
                processor::user_processor(stores, make),
            )
        }
    }

    /// As [`process`](Self::process), for a processor that leaves the key as it is. The records
    /// stay where they are then, so that a join or an aggregate behind it needs no repartition
    /// topic.
    pub fn process_values<P: Processor<K, V, Key = K>>(
        &self,
        stores: &[&str],
        make: impl Fn() -> P + Send + Sync + 'static,
    ) -> KStream<K, P::Value> {
        let processed = self.then_processor(
            "KSTREAM-PROCESSVALUES-",
            stores,
            processor::user_processor(stores, make),
        );
        KStream {
            keys: self.keys.clone(),
            key_changed: self.key_changed,
            ..processed
        }
    }

    fn then_processor<K2: Datum, V2: Datum>(
        &self,
        prefix: &str,
        stores: &[&str],
        make: NodeFactory,
    ) -> KStream<K2, V2> {
        let name = self.graph.name(self.next_name.as_deref(), prefix);
        let node = self.graph.add(&name, &[self.node], move |builder, site| {
            builder.user_processor(&site.name, make, &site.parents);
        });
        self.graph
            .connect(node, stores.iter().copied().map(str::to_owned).collect());
        KStream::new(&self.graph, name, node, None, None)
    }
}

type Condition<K, V> = Arc<dyn Fn(Option<&K>, &V) -> bool + Send + Sync>;

fn branching<K: Datum, V: Datum>(conditions: Vec<Condition<K, V>>) -> NodeFactory {
    stateless(
        move |context: &mut Context<'_, StreamRecord<K, V>>, record: StreamRecord<K, V>| {
            for (branch, condition) in conditions.iter().enumerate() {
                let holds = match &record.value {
                    Some(value) => call(|| condition(record.key.as_ref(), value))?,
                    None => false,
                };
                if holds {
                    return context.forward_to(branch, record);
                }
            }
            // The branch for the rest, if there is one, comes last.
            if context.children() > conditions.len() {
                context.forward_to(conditions.len(), record)
            } else {
                Ok(())
            }
        },
    )
}

/// The branches of a stream, in the order in which their conditions are tried. Made by
/// [`KStream::split`].
pub struct Branches<K, V> {
    stream: KStream<K, V>,
    conditions: Arc<Mutex<Vec<Condition<K, V>>>>,
}

impl<K, V> fmt::Debug for Branches<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Branches({})", self.stream.name)
    }
}

impl<K: Datum, V: Datum> Branches<K, V> {
    /// The records for which the condition is true, and none before it. Records with a null value
    /// fit no condition.
    pub fn branch(
        &mut self,
        condition: impl Fn(Option<&K>, &V) -> bool + Send + Sync + 'static,
    ) -> KStream<K, V> {
        let mut conditions = lock(&self.conditions);
        conditions.push(Arc::new(condition));
        let number = conditions.len();
        drop(conditions);
        self.child(number)
    }

    /// The records that are in no other branch. Without this call they are dropped.
    pub fn rest(self) -> KStream<K, V> {
        self.child(0)
    }

    fn child(&self, number: usize) -> KStream<K, V> {
        let splitter = &self.stream;
        let name = format!("{}{number}", splitter.name);
        splitter.graph.skip_names(1);
        let make = pass_through::<StreamRecord<K, V>>();
        let node = splitter
            .graph
            .processor(&name, &[splitter.node], make, Vec::new());
        let keys = splitter.keys.clone();
        let values = splitter.values.clone();
        KStream {
            key_changed: splitter.key_changed,
            ..KStream::new(&splitter.graph, name, node, keys, values)
        }
    }
}
