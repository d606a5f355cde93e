//! Joins of two tables by a foreign key. `operators::foreign_join` explains their messages.

use super::{
    options::{Materialized, needed},
    repartition::add_topic,
    table::{KTable, write_table_source},
};
use crate::{
    model::{
        record::Datum,
        serde::{DynSerde, Raw},
    },
    operators::{
        edges::Placement,
        foreign_join::{
            self, ResponseSerde, Subscription, SubscriptionResponse, SubscriptionSerde,
        },
    },
    processing::topology::SourceTopic,
    state::store::{Format, StoreKind, StoreSpec},
};
use std::sync::Arc;

impl<K: Datum, V: Datum> KTable<K, V> {
    /// Joins each row with the row of another table whose key it names. Rows that name none, or one
    /// that does not exist, are not in the result.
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
        let joiner = move |left: &V, right: Option<&V2>| {
            join(left, right.expect("an inner join has both sides"))
        };
        self.join_by(
            other,
            Arc::new(foreign_key),
            materialized,
            Arc::new(joiner),
            false,
        )
    }

    /// Joins each row with the row of another table whose key it names, if there is one.
    pub fn left_join_foreign<K2: Datum, V2: Datum, R: Datum>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: impl Fn(&K, &V) -> Option<K2> + Send + Sync + 'static,
        materialized: Materialized<K, R>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_by(
            other,
            Arc::new(foreign_key),
            materialized,
            Arc::new(join),
            true,
        )
    }

    /// Gives the topics and the store of the next join by foreign key the names that Kafka Streams
    /// generates. `first` is the number in the name of the subscription topic. Use it together with
    /// [`named`](Self::named).
    #[must_use]
    pub fn numbered_foreign_join(&self, first: u32) -> Self {
        Self {
            next_number: Some(first),
            ..self.clone()
        }
    }

    fn join_by<K2: Datum, V2: Datum, R: Datum>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: foreign_join::ForeignKey<K, V, K2>,
        mut materialized: Materialized<K, R>,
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
        let stored_name = |suffix: &str, prefix: &str, offset: u32| {
            let name = name(suffix, prefix);
            self.next_number.map_or(name, |first| {
                format!("{prefix}{:010}", first.saturating_add(offset))
            })
        };
        let topic = |name: String| {
            if given.is_none() {
                graph.unnamed(&format!("the topic {name}-topic"), "KTable::named");
            }
            SourceTopic::internal(format!("{name}-topic"))
        };
        let keys = needed(
            graph,
            self.keys.clone(),
            "the key of a table that is joined by a foreign key",
        );
        let values = needed(
            graph,
            self.values.clone(),
            "the value of a table that is joined by a foreign key",
        );
        let other_keys = needed(
            graph,
            other.keys.clone(),
            "the key of a table that is named by a foreign key",
        );
        let other_values = needed(
            graph,
            other.values.clone(),
            "the value of a table that is named by a foreign key",
        );
        let responses: DynSerde<SubscriptionResponse<V2>> = Arc::new(ResponseSerde(other_values));

        // From here to the partition of the foreign key.
        let registration = topic(stored_name("-subscription-registration", REGISTRATION, 0));
        let own_keys = Arc::new(SubscriptionSerde {
            keys: Arc::clone(&keys),
            topic: format!("{}-pk", registration.name).into(),
        });
        let subscriptions: DynSerde<Subscription<K>> =
            Arc::<SubscriptionSerde<K>>::clone(&own_keys);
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
        let node = graph.processor(&send, &[self.node], make, Vec::new());
        let sink = name("-subscription-registration-sink", "KTABLE-SINK-");
        let source = name("-subscription-registration-source", "KTABLE-SOURCE-");
        let serdes = (Arc::clone(&other_keys), Arc::clone(&subscriptions));
        let node = add_topic(
            graph,
            &[node],
            [&sink, &source],
            registration,
            serdes,
            Placement::ByKey,
        );

        // What happens there.
        let store = stored_name(
            "-subscription-store",
            "KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-",
            4,
        );
        if given.is_none() {
            graph.unnamed(&format!("the store {store}"), "KTable::named");
        }
        let format = Format {
            name: store.as_str().into(),
            keys: Arc::new(Raw),
            values: subscriptions,
        };
        let spec = StoreSpec {
            name: store.into(),
            kind: StoreKind::KeyValue,
            logged: true,
            cached: false,
        };
        let receive = name("-subscription-receive", PROCESSOR);
        let make = foreign_join::register(
            format.clone(),
            Arc::clone(&other_keys),
            own_keys,
            Arc::clone(&other.view),
        );
        let node = graph.processor(&receive, &[node], make, vec![spec.clone()]);
        let responder = name("-subscription-join-foreign", PROCESSOR);
        let make = foreign_join::respond_to_subscription::<K, K2, V2>(Arc::clone(&other.view));
        let new_responses = graph.processor(&responder, &[node], make, Vec::new());
        graph.connect(new_responses, other.view.stores());
        let changed = name("-foreign-join-subscription", PROCESSOR);
        let make = foreign_join::notify_subscribers::<K, K2, V2>(format, Arc::clone(&other_keys));
        let changed = graph.processor(&changed, &[other.node], make, vec![spec]);

        // And back.
        let response = topic(stored_name(
            "-subscription-response",
            "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-",
            8,
        ));
        let sink = name("-subscription-response-sink", "KTABLE-SINK-");
        let source = name("-subscription-response-source", "KTABLE-SOURCE-");
        let serdes = (Arc::clone(&keys), responses);
        let placement = Placement::ByValue(SubscriptionResponse::partition);
        let node = add_topic(
            graph,
            &[new_responses, changed],
            [&sink, &source],
            response,
            serdes,
            placement,
        );
        let resolver = name(
            "-subscription-response-resolver",
            "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-",
        );
        let make = foreign_join::resolve(Arc::clone(&self.view), subscriber, joiner);
        let node = graph.processor(&resolver, &[node], make, Vec::new());
        graph.connect(node, self.view.stores());

        let result = name("-result", "KTABLE-FK-JOIN-OUTPUT-");
        let stored = materialized.name.is_some();
        materialized
            .name
            .get_or_insert_with(|| graph.generate("KTABLE-FK-JOIN-OUTPUT-STATE-STORE-"));
        materialized.keys.get_or_insert(keys);
        let table = materialized.table(graph, stored);
        let written = Arc::clone(&table);
        let node = graph.add(&result, &[node], move |builder, site| {
            write_table_source(builder, &site.name, &site.parents, written, true);
        });
        KTable::new(
            graph,
            result,
            node,
            materialized.keys,
            materialized.values,
            table,
        )
    }
}
