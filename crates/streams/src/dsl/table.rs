//! Tables: the last value of each key.

use super::{
    grouped::GroupedTable,
    options::{Grouped, Materialized, needed},
    stream::KStream,
};
use crate::{
    drops::DropReason,
    error::call,
    operators::{
        edges::{self, Placement, Target},
        foreign_join::{self, ResponseSerde, Subscription, SubscriptionResponse, SubscriptionSerde},
        stateless::stateless,
        table::{self, DerivedTable, StoredTable, Tombstones, View},
        table_join::{self, JoinedTable, Joiner, RequiredSides},
        table_lookup::GlobalView,
    },
    record::{Change, Datum, Record, StreamRecord, TableRecord},
    run::{Context, NodeFactory},
    serde::{DynSerde, Raw},
    store::{Format, StoreKind, StoreSpec},
    topology::{
        Role, SinkTopic, SourceTopic,
        graph::{Graph, GraphId},
    },
};
use std::{
    fmt,
    sync::{Arc, Mutex},
};

/// A table with keys of type `K` and values of type `V`. Neither is ever null: a null value deletes its key.
pub struct KTable<K, V> {
    pub(super) graph: Graph,
    pub(super) name: String,
    pub(super) node: GraphId,
    pub(super) keys: Option<DynSerde<K>>,
    pub(super) values: Option<DynSerde<V>>,
    pub(super) view: Arc<dyn View<K, V>>,
    next_name: Option<String>,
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
        Self { graph: graph.clone(), name, node, keys, values, view, next_name: None }
    }

    /// Names the operator that follows in descriptions of the topology.
    #[must_use]
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self { next_name: Some(name.into()), ..self.clone() }
    }

    /// Returns how queries read this table from a key-value store: its own, or that of the table which it is filtered
    /// and mapped from. `None` for a table with windows, and for the result of a join by key that has no store.
    pub fn reader(&self) -> Option<super::TableReader<K, V>> {
        self.view.reader()
    }

    /// Every change of the table as a record. A deleted key is a record with a null value.
    pub fn to_stream(&self) -> KStream<K, V> {
        let name = self.graph.name(self.next_name.as_deref(), "KTABLE-TOSTREAM-");
        let make = stateless(|context: &mut Context<'_, StreamRecord<K, V>>, record: TableRecord<K, V>| {
            let Record { key, value, timestamp, headers } = record;
            context.forward(Record { key: Some(key), value: value.new, timestamp, headers })
        });
        let node = self.graph.add(&name, &[self.node], {
            let name = name.clone();
            move |builder, site| builder.processor(&name, Arc::clone(&make), &site.parents, Vec::new())
        });
        KStream::new(&self.graph, name, node, self.keys.clone(), self.values.clone())
    }

    /// Keeps the rows for which the function is true.
    pub fn filter(&self, keep: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.filter_with(keep, None, None)
    }

    /// [`filter`](Self::filter) for an application that has sent rows under another condition before.
    ///
    /// `filter` sends a tombstone only if the old value of a key meets `keep`. This also sends one if `was_sent` is true for
    /// the old value, which is `None` for a new key.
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
        let filtered =
            self.derive("KTABLE-FILTER-", Arc::new(derive), materialized, Tombstones::Needed(was_sent));
        Self { values: self.values.clone(), ..filtered }
    }

    /// Gives every row another value.
    pub fn map_values<V2: Datum>(&self, map: impl Fn(&K, &V) -> V2 + Send + Sync + 'static) -> KTable<K, V2> {
        let derive = move |key: &K, value: &V| Some(map(key, value));
        self.derive("KTABLE-MAPVALUES-", Arc::new(derive), None, Tombstones::Always)
    }

    /// [`map_values`](Self::map_values) with a store for the result.
    pub fn map_values_into<V2: Datum>(
        &self,
        materialized: Materialized<K, V2>,
        map: impl Fn(&K, &V) -> V2 + Send + Sync + 'static,
    ) -> KTable<K, V2> {
        let derive = move |key: &K, value: &V| Some(map(key, value));
        self.derive("KTABLE-MAPVALUES-", Arc::new(derive), Some(materialized), Tombstones::Always)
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
        let store = materialized.as_ref().map(|materialized| {
            StoredTable::new(materialized.format(graph), materialized.spec(graph, StoreKind::KeyValue), true)
        });
        let view = DerivedTable::new(Arc::clone(&self.view), derive, store, tombstones);
        let node = graph.add(&name, &[self.node], {
            let (name, view) = (name.clone(), Arc::clone(&view));
            move |builder, site| {
                builder.processor(&name, table::deriving(Arc::clone(&view)), &site.parents, view.specs());
            }
        });
        let values = materialized.and_then(|materialized| materialized.values);
        KTable::new(graph, name, node, self.keys.clone(), values, view)
    }

    /// Groups rows by another key, which a function finds together with the value that counts there.
    pub fn group_by<K2: Datum + PartialEq, V2: Datum>(
        &self,
        select: impl Fn(&K, &V) -> (K2, V2) + Send + Sync + 'static,
        grouped: Grouped<K2, V2>,
    ) -> GroupedTable<K2, V2> {
        let name = self.graph.name(grouped.name.as_deref(), "KTABLE-SELECT-");
        let make =
            stateless(move |context: &mut Context<'_, RekeyedChange<K2, V2>>, record: TableRecord<K, V>| {
                let Record { key, value: change, timestamp, headers } = record;
                if !change.is_latest {
                    context.run.drop_record(DropReason::Outdated);
                    return Ok(());
                }
                let select = |value: Option<V>| value.map(|value| call(|| select(&key, &value))).transpose();
                let (new, old) = (select(change.new)?, select(change.old)?);
                let is_latest = change.is_latest;
                let mut forward = |key: K2, new: Option<V2>, old: Option<V2>| {
                    let value = Some(Change { new, old, is_latest });
                    context.forward(Record { key: Some(key), value, timestamp, headers: headers.clone() })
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
            });
        let node = self.graph.add(&name.clone(), &[self.node], move |builder, site| {
            builder.processor(&name, Arc::clone(&make), &site.parents, Vec::new());
            builder.set_role(&name, Role::Regroup);
        });
        self.view.send_old_values(true);
        GroupedTable { graph: self.graph.clone(), node, grouped, repartitioned: Mutex::default() }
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

    /// Joins rows with the same key. Every row of both tables is in the result. At least one value is there.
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

    /// Joins each row with the row of another table whose key it names. Rows that name none, or one that does not exist, are
    /// not in the result.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::Str, TestDriver};
    ///
    /// let builder = StreamsBuilder::new().generated_names();
    /// let cities = builder.table("cities", Consumed::with(Str, Str), Materialized::named("cities"));
    /// let people = builder.table("people", Consumed::with(Str, Str), Materialized::named("people"));
    /// people
    ///     .join_foreign(
    ///         &cities,
    ///         |_, city| Some(city.clone()),
    ///         Materialized::named("homes").values(Str),
    ///         |city, country| format!("{city}, {country}"),
    ///     )
    ///     .to_stream()
    ///     .to("homes", Produced::with(Str, Str));
    ///
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("people", Str, Str).send("ann", "Oslo", 0)?;
    /// driver.input("cities", Str, Str).send("Oslo", "Norway", 1)?;
    /// assert_eq!(driver.output("homes", Str, Str).values()?, ["Oslo, Norway"]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn join_foreign<K2: Datum, V2: Datum, R: Datum>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: impl Fn(&K, &V) -> Option<K2> + Send + Sync + 'static,
        materialized: Materialized<K, R>,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        let joiner =
            move |left: &V, right: Option<&V2>| join(left, right.expect("an inner join has both sides"));
        self.join_by(other, Arc::new(foreign_key), materialized, Arc::new(joiner), false)
    }

    /// Joins each row with the row of another table whose key it names, if there is one.
    pub fn left_join_foreign<K2: Datum, V2: Datum, R: Datum>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: impl Fn(&K, &V) -> Option<K2> + Send + Sync + 'static,
        materialized: Materialized<K, R>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_by(other, Arc::new(foreign_key), materialized, Arc::new(join), true)
    }

    fn join_by<K2: Datum, V2: Datum, R: Datum>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: foreign_join::ForeignKey<K, V, K2>,
        materialized: Materialized<K, R>,
        joiner: foreign_join::ForeignJoiner<V, V2, R>,
        left: bool,
    ) -> KTable<K, R> {
        const REGISTRATION: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-";
        const PROCESSOR: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-PROCESSOR-";
        let graph = &self.graph;
        let given = self.next_name.as_deref();
        other.view.send_old_values(true);
        self.view.send_old_values(true);
        let name = |suffix: &str, prefix: &str| graph.suffixed(given, suffix, prefix);
        let topic = |name: String| {
            if given.is_none() {
                graph.unnamed(&format!("the topic {name}-topic"), "KTable::named");
            }
            SourceTopic::inside(format!("{name}-topic"))
        };
        let keys = needed(graph, self.keys.clone(), "the key of a table that is joined by a foreign key");
        let values =
            needed(graph, self.values.clone(), "the value of a table that is joined by a foreign key");
        let other_keys =
            needed(graph, other.keys.clone(), "the key of a table that is named by a foreign key");
        let other_values =
            needed(graph, other.values.clone(), "the value of a table that is named by a foreign key");
        let responses: DynSerde<SubscriptionResponse<V2>> = Arc::new(ResponseSerde(other_values));

        // From here to the partition of the foreign key.
        let registration = topic(name("-subscription-registration", REGISTRATION));
        let own_keys = Arc::new(SubscriptionSerde {
            keys: Arc::clone(&keys),
            topic: format!("{}-pk", registration.name).into(),
        });
        let subscriptions: DynSerde<Subscription<K>> = Arc::<SubscriptionSerde<K>>::clone(&own_keys);
        let send = name("-subscription-registration-processor", REGISTRATION);
        let subscriber = Arc::new(foreign_join::Subscriber {
            foreign_key,
            foreign_keys: Arc::clone(&other_keys),
            values,
            values_topic: format!("{}-vh", registration.name),
            subscriptions: Arc::clone(&subscriptions),
            topic: registration.clone(),
            left,
        });
        let make = foreign_join::subscribe(Arc::clone(&subscriber));
        let node = add_processor(graph, &send, &[self.node], make, Vec::new(), Vec::new());
        let sink = name("-subscription-registration-sink", "KTABLE-SINK-");
        let source = name("-subscription-registration-source", "KTABLE-SOURCE-");
        let node = add_topic(graph, node, [&sink, &source], &registration, &other_keys, &subscriptions, None);

        // What happens there.
        let store = name("-subscription-store", "KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-");
        if given.is_none() {
            graph.unnamed(&format!("the store {store}"), "KTable::named");
        }
        let format = Format { name: store.as_str().into(), keys: Arc::new(Raw), values: subscriptions };
        let spec = StoreSpec { name: store.into(), kind: StoreKind::KeyValue, logged: true, cached: false };
        let receive = name("-subscription-receive", PROCESSOR);
        let make = foreign_join::register(
            format.clone(),
            Arc::clone(&other_keys),
            own_keys,
            Arc::clone(&other.view),
        );
        let node = add_processor(graph, &receive, &[node], make, vec![spec.clone()], Vec::new());
        let responder = name("-subscription-join-foreign", PROCESSOR);
        let make = foreign_join::respond_to_subscription::<K, K2, V2>(Arc::clone(&other.view));
        let new_responses = add_processor(graph, &responder, &[node], make, Vec::new(), other.view.stores());
        let changed = name("-foreign-join-subscription", PROCESSOR);
        let make = foreign_join::notify_subscribers::<K, K2, V2>(format, Arc::clone(&other_keys));
        let changed = add_processor(graph, &changed, &[other.node], make, vec![spec], Vec::new());

        // And back.
        let response = topic(name("-subscription-response", "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-"));
        let sink = name("-subscription-response-sink", "KTABLE-SINK-");
        let source = name("-subscription-response-source", "KTABLE-SOURCE-");
        let partition: edges::ChoosePartition<SubscriptionResponse<V2>> = SubscriptionResponse::partition;
        let node = add_topic(
            graph,
            new_responses,
            [&sink, &source],
            &response,
            &keys,
            &responses,
            Some((partition, changed)),
        );
        let resolver = name(
            "-subscription-response-resolver",
            "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-",
        );
        let make = foreign_join::resolve(Arc::clone(&self.view), subscriber, joiner);
        let node = add_processor(graph, &resolver, &[node], make, Vec::new(), self.view.stores());

        let result = name("-result", "KTABLE-FK-JOIN-OUTPUT-");
        let stored = materialized.name.is_some();
        let mut materialized = materialized;
        if !stored {
            materialized.name = Some(graph.generate("KTABLE-FK-JOIN-OUTPUT-STATE-STORE-"));
        }
        materialized.keys.get_or_insert(keys);
        let table = StoredTable::new(
            materialized.format(graph),
            materialized.spec(graph, StoreKind::KeyValue),
            stored,
        );
        let node = graph.add(&result, &[node], {
            let (name, table) = (result.clone(), Arc::clone(&table));
            move |builder, site| {
                builder.processor(
                    &name,
                    table::table_source(Arc::clone(&table)),
                    &site.parents,
                    table.specs(),
                );
            }
        });
        KTable::new(graph, result, node, materialized.keys, materialized.values, table)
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
        let (this_stores, other_stores) = (self.view.stores(), other.view.stores());
        let store = materialized.as_ref().map(|materialized| {
            StoredTable::new(materialized.format(graph), materialized.spec(graph, StoreKind::KeyValue), true)
        });
        let table = Arc::new(JoinedTable {
            left: Arc::clone(&self.view),
            right: Arc::clone(&other.view),
            joiner,
            needs,
            store,
            old_values: false.into(),
        });
        let parents = [self.name.clone(), other.name.clone()];
        let node = graph.add(&name, &[self.node, other.node], {
            let (name, table) = (name.clone(), Arc::clone(&table));
            move |builder, _| {
                builder.processor(&this_name, table_join::left_side::<K, V, V2>(), &parents[..1], Vec::new());
                builder.processor(
                    &other_name,
                    table_join::right_side::<K, V, V2>(),
                    &parents[1..],
                    Vec::new(),
                );
                let make = table_join::join(Arc::clone(&table));
                builder.processor(&name, make, &[this_name.clone(), other_name.clone()], table.specs());
                builder.set_role(&name, Role::TableJoin);
                builder.connect(&this_name, &other_stores);
                builder.connect(&other_name, &this_stores);
            }
        });
        let values = materialized.and_then(|materialized| materialized.values);
        KTable::new(graph, name, node, self.keys.clone(), values, table)
    }
}

/// Adds one operator with its own stores, and those of others that it reads.
fn add_processor(
    graph: &Graph,
    name: &str,
    parents: &[GraphId],
    make: NodeFactory,
    own: Vec<StoreSpec>,
    others: Vec<String>,
) -> GraphId {
    let written = name.to_owned();
    graph.add(name, parents, move |builder, site| {
        builder.processor(&written, Arc::clone(&make), &site.parents, own.clone());
        builder.connect(&written, &others);
    })
}

/// Adds a topic between two operators: the names are those of its sink and its source. A second operator may write to it, too.
fn add_topic<K: Datum, V: Datum>(
    graph: &Graph,
    parent: GraphId,
    [sink, source]: [&str; 2],
    topic: &SourceTopic,
    keys: &DynSerde<K>,
    values: &DynSerde<V>,
    second: Option<(edges::ChoosePartition<V>, GraphId)>,
) -> GraphId {
    let placement = second.map_or(Placement::ByKey, |(partition, _)| Placement::ByValue(partition));
    let make = edges::sink(Target::One(topic.clone()), Arc::clone(keys), Arc::clone(values), placement);
    let parents: Vec<GraphId> = [parent].into_iter().chain(second.map(|(_, parent)| parent)).collect();
    let sink_node = graph.add(sink, &parents, {
        let (name, topic) = (sink.to_owned(), topic.clone());
        move |builder, site| {
            builder.sink(&name, SinkTopic::One(topic.clone()), Arc::clone(&make), &site.parents);
        }
    });
    let make = edges::source(Arc::clone(keys), Arc::clone(values), false);
    graph.add(source, &[sink_node], {
        let (name, topic) = (source.to_owned(), topic.clone());
        move |builder, _| builder.source(&name, vec![topic.clone()], None, Arc::clone(&make))
    })
}

/// A change on its way to another key.
type RekeyedChange<K, V> = StreamRecord<K, Change<V>>;

const INNER: RequiredSides = RequiredSides { this: true, other: true };
const LEFT: RequiredSides = RequiredSides { this: true, other: false };
const OUTER: RequiredSides = RequiredSides { this: false, other: false };

fn inner<A, B, R>(join: impl Fn(&A, &B) -> R + Send + Sync + 'static) -> Joiner<A, B, R> {
    Arc::new(move |left, right| {
        let both = "an inner join has both sides";
        join(left.expect(both), right.expect(both))
    })
}

fn left<A, B, R>(join: impl Fn(&A, Option<&B>) -> R + Send + Sync + 'static) -> Joiner<A, B, R> {
    Arc::new(move |left, right| join(left.expect("a left join has its left side"), right))
}
