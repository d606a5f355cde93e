//! Streams and tables by key, on the way to an aggregate.

use super::{
    cogrouped::CogroupedStream,
    options::{Grouped, Materialized},
    repartition::{add_topic, repartition},
    stream::KStream,
    table::KTable,
};
use crate::{
    model::{
        record::{Change, Datum},
        serde::{ChangeSerde, DynSerde, I64},
        sync::lock,
    },
    operators::{
        aggregate::{
            self, Counter, Fold, FunctionAggregator, InPlaceAggregator, Reducer, Subtract,
        },
        edges::Placement,
    },
    processing::topology::{
        SourceTopic,
        graph::{Graph, GraphId},
    },
};
use std::{
    fmt,
    sync::{Arc, Mutex},
};

/// A stream whose records are aggregated by key.
pub struct GroupedStream<K, V> {
    pub(super) stream: KStream<K, V>,
    pub(super) keys: DynSerde<K>,
    pub(super) values: DynSerde<V>,
    name: Option<String>,
    /// The repartition, which all aggregates share if it has a name of its own.
    repartitioned: Arc<Mutex<Option<GraphId>>>,
}

impl<K, V> Clone for GroupedStream<K, V> {
    fn clone(&self) -> Self {
        Self {
            stream: self.stream.clone(),
            keys: Arc::clone(&self.keys),
            values: Arc::clone(&self.values),
            name: self.name.clone(),
            repartitioned: Arc::clone(&self.repartitioned),
        }
    }
}

impl<K, V> fmt::Debug for GroupedStream<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GroupedStream({:?})", self.stream)
    }
}

impl<K: Datum, V: Datum> GroupedStream<K, V> {
    pub(super) fn new(stream: KStream<K, V>, grouped: Grouped<K, V>) -> Self {
        let Grouped { name, keys, values } = grouped;
        Self {
            stream,
            keys,
            values,
            name,
            repartitioned: Arc::default(),
        }
    }

    pub(super) fn graph(&self) -> &Graph {
        &self.stream.graph
    }

    /// The node behind which records lie in the partitions of their keys.
    pub(super) fn partitioned_by_key(&self, store: &str, store_is_named: bool) -> GraphId {
        if !self.stream.key_changed {
            return self.stream.node;
        }
        let mut shared = lock(&self.repartitioned);
        if let Some(node) = shared.filter(|_| self.name.is_some()) {
            // Java uses the numbers of the names up all the same.
            self.graph().skip_names(3);
            return node;
        }

        let prefix = self.name.as_deref().unwrap_or(store);
        let unnamed = (self.name.is_none() && !store_is_named).then_some("Grouped::name");
        let written = (Arc::clone(&self.keys), Arc::clone(&self.values));
        let (_, node) = repartition(
            self.graph(),
            self.stream.node,
            prefix,
            unnamed,
            written,
            None,
        );
        *shared = Some(node);
        node
    }

    /// Returns the name of an aggregate's operator, the node before it, and its store with a name
    /// and keys.
    pub(super) fn begin_aggregate<A: Datum>(
        &self,
        prefix: &str,
        materialized: Materialized<K, A>,
    ) -> (String, GraphId, Materialized<K, A>) {
        let named = materialized.name.is_some();
        let mut materialized = materialized.resolve(self.graph(), prefix);
        materialized
            .keys
            .get_or_insert_with(|| Arc::clone(&self.keys));
        (
            self.graph().generate(prefix),
            self.partitioned_by_key(materialized.store_name(), named),
            materialized,
        )
    }

    /// Counts the records of each key.
    pub fn count(&self, materialized: Materialized<K, i64>) -> KTable<K, i64> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(Counter),
            materialized.or_values(I64),
        )
    }

    /// Combines the values of each key into one of the same type.
    pub fn reduce(
        &self,
        reduce: impl Fn(V, &V) -> V + Send + Sync + 'static,
        mut materialized: Materialized<K, V>,
    ) -> KTable<K, V> {
        materialized
            .values
            .get_or_insert_with(|| Arc::clone(&self.values));
        self.fold("KSTREAM-REDUCE-", Arc::new(Reducer(reduce)), materialized)
    }

    /// Combines the values of each key into an aggregate that begins with `start`.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::{I64, Str}};
    /// # let builder = StreamsBuilder::new();
    /// let payments = builder.stream("payments", Consumed::with(Str, I64));
    /// let spent = payments
    ///     .group_by_key(Grouped::with(Str, I64))
    ///     .aggregate(|| 0, |_customer, cents, sum| sum + cents, Materialized::named("spent").values(I64));
    /// # spent.to_stream().to("spent", Produced::with(Str, I64));
    /// # builder.build().unwrap();
    /// ```
    pub fn aggregate<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<K, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(FunctionAggregator { start, add }),
            materialized,
        )
    }

    /// As [`aggregate`](Self::aggregate), with a function that changes the aggregate.
    ///
    /// An aggregate that stays decoded
    /// ([`Serde::size_in_memory`](crate::serde::Serde::size_in_memory)) is then not cloned for each
    /// record. In return, if `add` panics and the record is skipped, it may keep what `add` has
    /// changed by then.
    pub fn aggregate_in_place<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, &mut A) + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<K, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(InPlaceAggregator { start, add }),
            materialized,
        )
    }

    fn fold<A: Datum>(
        &self,
        prefix: &str,
        fold: Arc<dyn Fold<K, V, A>>,
        materialized: Materialized<K, A>,
    ) -> KTable<K, A> {
        let graph = self.graph();
        let (name, parent, materialized) = self.begin_aggregate(prefix, materialized);
        let table = materialized.table(graph, true);
        let (fold, stores) = materialized.spilling(fold, table.specs());
        let make = aggregate::stream_aggregate(Arc::clone(&table), fold);
        let node = graph.processor(&name, &[parent], make, stores);
        KTable::new(
            graph,
            name,
            node,
            materialized.keys,
            materialized.values,
            table,
        )
    }

    /// Starts an aggregate over several streams.
    pub fn cogroup<A: Datum>(
        &self,
        add: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
    ) -> CogroupedStream<K, A> {
        CogroupedStream::new(self.graph()).cogroup(self, add)
    }
}

/// A table whose rows are aggregated by another key.
pub struct GroupedTable<K, V> {
    pub(super) graph: Graph,
    pub(super) node: GraphId,
    pub(super) grouped: Grouped<K, V>,
    pub(super) repartitioned: Mutex<Option<GraphId>>,
}

impl<K, V> fmt::Debug for GroupedTable<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GroupedTable")
    }
}

impl<K: Datum, V: Datum> GroupedTable<K, V> {
    /// Counts the rows of each key.
    pub fn count(&self, materialized: Materialized<K, i64>) -> KTable<K, i64> {
        self.fold(
            "KTABLE-AGGREGATE-",
            Arc::new(Counter),
            Arc::new(|_, _, count| count - 1),
            materialized.or_values(I64),
        )
    }

    /// Combines the values of each key into one of the same type. `subtract` takes out the value
    /// that a row had before.
    pub fn reduce(
        &self,
        add: impl Fn(V, &V) -> V + Send + Sync + 'static,
        subtract: impl Fn(V, &V) -> V + Send + Sync + 'static,
        mut materialized: Materialized<K, V>,
    ) -> KTable<K, V> {
        materialized
            .values
            .get_or_insert_with(|| Arc::clone(&self.grouped.values));
        let subtract = Arc::new(move |_: &K, value: &V, aggregate: V| subtract(aggregate, value));
        self.fold(
            "KTABLE-REDUCE-",
            Arc::new(Reducer(add)),
            subtract,
            materialized,
        )
    }

    /// Combines the values of each key into an aggregate. `subtract` takes out the value that a row
    /// had before.
    pub fn aggregate<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        subtract: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<K, A> {
        let add = FunctionAggregator { start, add };
        self.fold(
            "KTABLE-AGGREGATE-",
            Arc::new(add),
            Arc::new(subtract),
            materialized,
        )
    }

    fn fold<A: Datum>(
        &self,
        prefix: &str,
        fold: Arc<dyn Fold<K, V, A>>,
        subtract: Subtract<K, V, A>,
        materialized: Materialized<K, A>,
    ) -> KTable<K, A> {
        let graph = &self.graph;
        let named = materialized.name.is_some();

        // Java names the stores of all three methods after `aggregate`.
        let mut materialized = materialized.resolve(graph, "KTABLE-AGGREGATE-");
        materialized
            .keys
            .get_or_insert_with(|| Arc::clone(&self.grouped.keys));

        let sink = graph.generate("KSTREAM-SINK-");
        let source = graph.generate("KSTREAM-SOURCE-");
        let name = graph.generate(prefix);
        let table = materialized.table(graph, true);
        let parent = self.partitioned_by_key(&sink, &source, &table.spec.name, named);
        let (fold, stores) = materialized.spilling(fold, table.specs());
        let make = aggregate::table_aggregate(Arc::clone(&table), fold, subtract);
        let node = graph.processor(&name, &[parent], make, stores);
        KTable::new(
            graph,
            name,
            node,
            materialized.keys,
            materialized.values,
            table,
        )
    }

    /// The source behind the repartition topic.
    fn partitioned_by_key(
        &self,
        sink: &str,
        source: &str,
        store: &str,
        store_is_named: bool,
    ) -> GraphId {
        let mut shared = lock(&self.repartitioned);
        if let Some(node) = shared.filter(|_| self.grouped.name.is_some()) {
            return node;
        }

        let topic = format!(
            "{}-repartition",
            self.grouped.name.as_deref().unwrap_or(store)
        );
        if self.grouped.name.is_none() && !store_is_named {
            self.graph
                .unnamed(&format!("the topic {topic}"), "Grouped::name");
        }

        let topic = SourceTopic::internal(topic);
        let keys = Arc::clone(&self.grouped.keys);
        let values: DynSerde<Change<V>> = Arc::new(ChangeSerde(Arc::clone(&self.grouped.values)));
        let node = add_topic(
            &self.graph,
            &[self.node],
            [sink, source],
            topic,
            (keys, values),
            Placement::ByKey,
        );
        *shared = Some(node);
        node
    }
}
