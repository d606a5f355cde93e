//! Tables: the last value of each key.

use super::{
    grouped::GroupedTable,
    options::{Grouped, Materialized},
    stream::KStream,
};
use crate::{
    model::{
        drops::DropReason,
        error::call,
        record::{Change, Datum, Record, StreamRecord, TableRecord},
        serde::DynSerde,
    },
    operators::{
        stateless::stateless,
        table::{self, DerivedTable, StoredTable, Tombstones, View},
        table_join::{self, JoinedTable, Joiner, RequiredSides},
        table_lookup::GlobalView,
        table_reader::TableReader,
    },
    processing::{
        engine::Context,
        topology::{
            Builder, Role,
            graph::{Graph, GraphId},
        },
    },
};
use std::{
    fmt,
    sync::{Arc, Mutex},
};

/// A table with keys of type `K` and values of type `V`. Neither is ever null: a null value deletes
/// its key.
pub struct KTable<K, V> {
    pub(super) graph: Graph,
    pub(super) name: String,
    pub(super) node: GraphId,
    pub(super) keys: Option<DynSerde<K>>,
    pub(super) values: Option<DynSerde<V>>,
    pub(super) view: Arc<dyn View<K, V>>,
    pub(super) next_name: Option<String>,
    /// The number with which the generated names of the next join by foreign key begin.
    pub(super) next_number: Option<u32>,
}

impl<K, V> Clone for KTable<K, V> {
    fn clone(&self) -> Self {
        Self {
            graph: self.graph.clone(),
            name: self.name.clone(),
            node: self.node,
            keys: self.keys.clone(),
            values: self.values.clone(),
            view: Arc::clone(&self.view),
            next_name: self.next_name.clone(),
            next_number: self.next_number,
        }
    }
}

impl<K, V> fmt::Debug for KTable<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KTable({})", self.name)
    }
}

/// A table of which every instance has all partitions. Made by
/// [`StreamsBuilder::global_table`](crate::StreamsBuilder::global_table).
pub struct GlobalTable<K, V> {
    pub(super) view: Arc<GlobalView<K, V>>,
}

impl<K, V> fmt::Debug for GlobalTable<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GlobalTable({})", self.view.store)
    }
}

impl<K: Datum, V: Datum> KTable<K, V> {
    pub(super) fn new(
        graph: &Graph,
        name: String,
        node: GraphId,
        keys: Option<DynSerde<K>>,
        values: Option<DynSerde<V>>,
        view: Arc<dyn View<K, V>>,
    ) -> Self {
        Self {
            graph: graph.clone(),
            name,
            node,
            keys,
            values,
            view,
            next_name: None,
            next_number: None,
        }
    }

    /// Names the operator that follows in descriptions of the topology.
    #[must_use]
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self {
            next_name: Some(name.into()),
            ..self.clone()
        }
    }

    /// Returns how queries read this table from a key-value store: its own, or that of the table
    /// which it is filtered and mapped from. `None` for a table with windows, and for the result of
    /// a join by key that has no store.
    pub fn reader(&self) -> Option<TableReader<K, V>> {
        self.view.reader()
    }

    /// Every change of the table as a record. A deleted key is a record with a null value.
    pub fn to_stream(&self) -> KStream<K, V> {
        let name = self
            .graph
            .name(self.next_name.as_deref(), "KTABLE-TOSTREAM-");
        let make = stateless(
            |context: &mut Context<'_, StreamRecord<K, V>>, record: TableRecord<K, V>| {
                let Record {
                    key,
                    value,
                    timestamp,
                    headers,
                } = record;
                context.forward(Record {
                    key: Some(key),
                    value: value.new,
                    timestamp,
                    headers,
                })
            },
        );

        let node = self.graph.processor(&name, &[self.node], make, Vec::new());
        KStream::new(
            &self.graph,
            name,
            node,
            self.keys.clone(),
            self.values.clone(),
        )
    }

    /// Keeps the rows for which the function is true.
    pub fn filter(&self, keep: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.filter_with(keep, None, None)
    }

    /// [`filter`](Self::filter) for an application that has sent rows under another condition
    /// before.
    ///
    /// `filter` sends a tombstone only if the old value of a key meets `keep`. This also sends one
    /// if `was_sent` is true for the old value, which is `None` for a new key.
    pub fn filter_replacing(
        &self,
        keep: impl Fn(&K, &V) -> bool + Send + Sync + 'static,
        was_sent: impl Fn(&K, Option<&V>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.filter_with(keep, None, Some(Arc::new(was_sent)))
    }

    /// [`filter`](Self::filter) with a store for the result.
    pub fn filter_into(
        &self,
        materialized: Materialized<K, V>,
        keep: impl Fn(&K, &V) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.filter_with(keep, Some(materialized), None)
    }

    fn filter_with(
        &self,
        keep: impl Fn(&K, &V) -> bool + Send + Sync + 'static,
        materialized: Option<Materialized<K, V>>,
        was_sent: Option<table::WasSent<K, V>>,
    ) -> Self {
        let derive = move |key: &K, value: &V| keep(key, value).then(|| value.clone());
        let materialized = materialized.map(|mut materialized| {
            materialized.values = materialized.values.or_else(|| self.values.clone());
            materialized
        });
        let filtered = self.derive(
            "KTABLE-FILTER-",
            Arc::new(derive),
            materialized,
            Tombstones::Needed(was_sent),
        );
        Self {
            values: self.values.clone(),
            ..filtered
        }
    }

    /// Gives every row another value.
    pub fn map_values<V2: Datum>(
        &self,
        map: impl Fn(&K, &V) -> V2 + Send + Sync + 'static,
    ) -> KTable<K, V2> {
        let derive = move |key: &K, value: &V| Some(map(key, value));
        self.derive(
            "KTABLE-MAPVALUES-",
            Arc::new(derive),
            None,
            Tombstones::Always,
        )
    }

    /// [`map_values`](Self::map_values) with a store for the result.
    pub fn map_values_into<V2: Datum>(
        &self,
        materialized: Materialized<K, V2>,
        map: impl Fn(&K, &V) -> V2 + Send + Sync + 'static,
    ) -> KTable<K, V2> {
        let derive = move |key: &K, value: &V| Some(map(key, value));
        self.derive(
            "KTABLE-MAPVALUES-",
            Arc::new(derive),
            Some(materialized),
            Tombstones::Always,
        )
    }

    fn derive<V2: Datum>(
        &self,
        prefix: &str,
        derive: table::Derive<K, V, V2>,
        materialized: Option<Materialized<K, V2>>,
        tombstones: Tombstones<K, V>,
    ) -> KTable<K, V2> {
        let graph = &self.graph;
        let materialized = materialized.map(|mut materialized| {
            materialized.keys = materialized.keys.or_else(|| self.keys.clone());
            materialized.resolve(graph, prefix)
        });
        let name = graph.name(self.next_name.as_deref(), prefix);
        let store = materialized
            .as_ref()
            .map(|materialized| materialized.table(graph, true));
        let view = DerivedTable::new(Arc::clone(&self.view), derive, store, tombstones);
        let node = graph.processor(
            &name,
            &[self.node],
            table::deriving(Arc::clone(&view)),
            view.specs(),
        );
        let values = materialized.and_then(|materialized| materialized.values);
        KTable::new(graph, name, node, self.keys.clone(), values, view)
    }

    /// Groups rows by another key, which a function finds together with the value that counts
    /// there.
    pub fn group_by<K2: Datum + PartialEq, V2: Datum>(
        &self,
        select: impl Fn(&K, &V) -> (K2, V2) + Send + Sync + 'static,
        grouped: Grouped<K2, V2>,
    ) -> GroupedTable<K2, V2> {
        let name = self.graph.name(grouped.name.as_deref(), "KTABLE-SELECT-");
        let make = stateless(
            move |context: &mut Context<'_, RekeyedChange<K2, V2>>, record: TableRecord<K, V>| {
                let Record {
                    key,
                    value: change,
                    timestamp,
                    headers,
                } = record;
                if !change.is_latest {
                    context.engine.drop_record(DropReason::Outdated);
                    return Ok(());
                }

                let select =
                    |value: Option<V>| value.map(|value| call(|| select(&key, &value))).transpose();
                let new = select(change.new)?;
                let old = select(change.old)?;
                let is_latest = change.is_latest;
                let mut forward = |key: K2, new: Option<V2>, old: Option<V2>| {
                    let value = Some(Change {
                        new,
                        old,
                        is_latest,
                    });
                    context.forward(Record {
                        key: Some(key),
                        value,
                        timestamp,
                        headers: headers.clone(),
                    })
                };

                match (new, old) {
                    (Some((new_key, new)), Some((old_key, old))) if new_key == old_key => {
                        forward(new_key, Some(new), Some(old))
                    }
                    (new, old) => {
                        if let Some((key, old)) = old {
                            forward(key, None, Some(old))?;
                        }
                        if let Some((key, new)) = new {
                            forward(key, Some(new), None)?;
                        }
                        Ok(())
                    }
                }
            },
        );

        let node = self.graph.processor(&name, &[self.node], make, Vec::new());
        self.graph.set_role(node, Role::Regroup);
        self.view.send_old_values(true);
        GroupedTable {
            graph: self.graph.clone(),
            node,
            grouped,
            repartitioned: Mutex::default(),
        }
    }

    /// Joins rows with the same key. A row without a partner is not in the result.
    pub fn join<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_with(other, inner(join), INNER, None)
    }

    /// [`join`](Self::join) with a store for the result.
    pub fn join_into<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        materialized: Materialized<K, R>,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_with(other, inner(join), INNER, Some(materialized))
    }

    /// Joins rows with the same key. Every row of this table is in the result.
    pub fn left_join<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_with(other, left(join), LEFT, None)
    }

    /// [`left_join`](Self::left_join) with a store for the result.
    pub fn left_join_into<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        materialized: Materialized<K, R>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_with(other, left(join), LEFT, Some(materialized))
    }

    /// Joins rows with the same key. Every row of both tables is in the result. At least one value
    /// is there.
    pub fn outer_join<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        join: impl Fn(Option<&V>, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_with(other, Arc::new(join), OUTER, None)
    }

    /// [`outer_join`](Self::outer_join) with a store for the result.
    pub fn outer_join_into<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        materialized: Materialized<K, R>,
        join: impl Fn(Option<&V>, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_with(other, Arc::new(join), OUTER, Some(materialized))
    }

    fn join_with<V2: Datum, R: Datum>(
        &self,
        other: &KTable<K, V2>,
        joiner: Joiner<V, V2, R>,
        needs: RequiredSides,
        materialized: Option<Materialized<K, R>>,
    ) -> KTable<K, R> {
        let graph = &self.graph;
        let materialized = materialized.map(|mut materialized| {
            materialized.keys = materialized.keys.or_else(|| self.keys.clone());
            materialized.resolve(graph, "KTABLE-MERGE-")
        });
        let given = self.next_name.as_deref();
        let name = graph.name(given, "KTABLE-MERGE-");
        if !needs.other {
            self.view.send_old_values(true);
        }
        if !needs.this {
            other.view.send_old_values(true);
        }

        let this_name = graph.suffixed(given, "-join-this", "KTABLE-JOINTHIS-");
        let other_name = graph.suffixed(given, "-join-other", "KTABLE-JOINOTHER-");
        let this_stores = self.view.stores();
        let other_stores = other.view.stores();
        let store = materialized
            .as_ref()
            .map(|materialized| materialized.table(graph, true));
        let table = Arc::new(JoinedTable {
            left: Arc::clone(&self.view),
            right: Arc::clone(&other.view),
            joiner,
            needs,
            store,
            old_values: false.into(),
        });

        let parents = [self.name.clone(), other.name.clone()];
        let left = table_join::left_side::<K, V, V2>();
        let right = table_join::right_side::<K, V, V2>();
        let join = table_join::join(Arc::clone(&table));
        let stores = table.specs();
        let node = graph.add(&name, &[self.node, other.node], move |builder, site| {
            builder.processor(&this_name, left, &parents[..1], Vec::new());
            builder.connect(&this_name, &other_stores);
            builder.processor(&other_name, right, &parents[1..], Vec::new());
            builder.connect(&other_name, &this_stores);
            builder.processor(&site.name, join, &[this_name, other_name], stores);
        });
        graph.set_role(node, Role::TableJoin);

        let values = materialized.and_then(|materialized| materialized.values);
        KTable::new(graph, name, node, self.keys.clone(), values, table)
    }
}

/// Writes out the operator that makes a table of a stream. Only now is it known whether anybody
/// needs its store.
pub(super) fn write_table_source<K: Datum, V: Datum>(
    builder: &mut Builder,
    name: &str,
    parents: &[String],
    table: Arc<StoredTable<K, V>>,
    is_name_accepted: bool,
) {
    let stores = table.specs();
    if !is_name_accepted && !stores.is_empty() {
        builder.unnamed(
            &format!("the store {}", table.spec.name),
            "Materialized::named",
        );
    }
    builder.processor(name, table::table_source(table), parents, stores);
}

/// A change on its way to another key.
type RekeyedChange<K, V> = StreamRecord<K, Change<V>>;

const INNER: RequiredSides = RequiredSides {
    this: true,
    other: true,
};
const LEFT: RequiredSides = RequiredSides {
    this: true,
    other: false,
};
const OUTER: RequiredSides = RequiredSides {
    this: false,
    other: false,
};

fn inner<A, B, R>(join: impl Fn(&A, &B) -> R + Send + Sync + 'static) -> Joiner<A, B, R> {
    Arc::new(move |left, right| {
        let both = "an inner join has both sides";
        join(left.expect(both), right.expect(both))
    })
}

fn left<A, B, R>(join: impl Fn(&A, Option<&B>) -> R + Send + Sync + 'static) -> Joiner<A, B, R> {
    Arc::new(move |left, right| join(left.expect("a left join has its left side"), right))
}
