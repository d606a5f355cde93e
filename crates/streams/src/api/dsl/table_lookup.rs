//! Joins of a stream with a table or a global table.

use super::{
    options::{Joined, needed},
    stream::KStream,
    table::{GlobalTable, KTable},
};
use crate::{
    model::{record::Datum, windows::millis},
    operators::table_lookup::{self, Grace, LookupPlan},
    processing::topology::Role,
    state::store::{Format, StoreKind, StoreSpec},
};
use std::sync::Arc;

impl<K: Datum, V: Datum> KStream<K, V> {
    /// Joins each record with the table's value of its key. Records without one are dropped.
    pub fn join<T: Datum, R: Datum>(
        &self,
        table: &KTable<K, T>,
        joined: Joined<K, V>,
        join: impl Fn(Option<&K>, &V, &T) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        let joiner = move |key: Option<&K>, value: &V, found: Option<&T>| {
            join(key, value, found.expect("an inner join has both sides"))
        };
        self.join_table(table, joined, Arc::new(joiner), false)
    }

    /// Joins each record with the table's value of its key, if there is one.
    pub fn left_join<T: Datum, R: Datum>(
        &self,
        table: &KTable<K, T>,
        joined: Joined<K, V>,
        join: impl Fn(Option<&K>, &V, Option<&T>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        self.join_table(table, joined, Arc::new(join), true)
    }

    fn join_table<T: Datum, R: Datum>(
        &self,
        table: &KTable<K, T>,
        joined: Joined<K, V>,
        joiner: table_lookup::LookupJoiner<K, V, T, R>,
        left: bool,
    ) -> KStream<K, R> {
        let graph = &self.graph;
        let prefix = joined.name.as_deref().unwrap_or(&self.name);
        let unnamed = joined.name.is_none().then_some("Joined::name");
        let stream = self.partitioned_by_key(prefix, unnamed, joined.keys, joined.values);
        let name = graph.name(
            joined.name.as_deref(),
            if left {
                "KSTREAM-LEFTJOIN-"
            } else {
                "KSTREAM-JOIN-"
            },
        );

        let view = Arc::clone(&table.view);
        let stores = view.stores();
        graph.note_final_results(joined.grace.is_some());
        let grace = joined.grace.map(|grace| {
            if !view.is_versioned() {
                graph.problem(format!(
                    "`{name}` has a grace period, for which its table must be versioned"
                ));
            }

            if joined.name.is_none() {
                graph.unnamed(&format!("the store {name}-Buffer"), "Joined::name");
            }
            Grace {
                millis: millis(grace),
                format: Format {
                    keys: needed(graph, stream.keys.clone(), &format!("the key of `{name}`")),
                    values: needed(
                        graph,
                        stream.values.clone(),
                        &format!("the value of `{name}`"),
                    ),
                    name: format!("{name}-Buffer").into(),
                },
            }
        });

        let buffer = grace.as_ref().map(|grace| StoreSpec {
            name: Arc::clone(&grace.format.name),
            kind: StoreKind::Plain,
            logged: true,
            cached: false,
        });
        let key_of = Arc::new(|key: Option<&K>, _: &V| key.cloned());
        let make = table_lookup::lookup(LookupPlan {
            table: view,
            key_of,
            joiner,
            left,
            grace,
        });

        let node = graph.processor(&name, &[stream.node], make, Vec::from_iter(buffer));
        graph.connect(node, stores);
        graph.set_role(node, Role::Lookup);
        if left {
            graph.keep_null_keys(node);
        }
        KStream::new(graph, name, node, stream.keys, None)
    }

    /// Joins each record with the value of a global table, whose key a function finds. Records
    /// without one are dropped.
    pub fn join_global<K2: Datum, T: Datum, R: Datum>(
        &self,
        table: &GlobalTable<K2, T>,
        key_of: impl Fn(Option<&K>, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(Option<&K>, &V, &T) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        let joiner = move |key: Option<&K>, value: &V, found: Option<&T>| {
            join(key, value, found.expect("an inner join has both sides"))
        };
        self.look_up(table, Arc::new(key_of), Arc::new(joiner), false)
    }

    /// Joins each record with the value of a global table, if there is one.
    pub fn left_join_global<K2: Datum, T: Datum, R: Datum>(
        &self,
        table: &GlobalTable<K2, T>,
        key_of: impl Fn(Option<&K>, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(Option<&K>, &V, Option<&T>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        self.look_up(table, Arc::new(key_of), Arc::new(join), true)
    }

    fn look_up<K2: Datum, T: Datum, R: Datum>(
        &self,
        table: &GlobalTable<K2, T>,
        key_of: table_lookup::KeyOf<K, V, K2>,
        joiner: table_lookup::LookupJoiner<K, V, T, R>,
        left: bool,
    ) -> KStream<K, R> {
        let view = Arc::clone(&table.view);
        // Java names both kinds so.
        let joined = self.then(
            "KSTREAM-LEFTJOIN-",
            table_lookup::lookup(LookupPlan {
                table: view,
                key_of,
                joiner,
                left,
                grace: None,
            }),
        );

        if left {
            self.graph.keep_null_keys(joined.node);
        }
        joined.with_keys_of(self)
    }
}
