//! Where a topology begins.

use super::{
    options::{Consumed, Materialized},
    stream::KStream,
    table::{GlobalTable, KTable, write_table_source},
};
use crate::{
    model::{
        error::{Error, Failure},
        record::{Datum, InputRecord},
    },
    operators::{
        edges,
        processor::{SessionStore, Store, WindowStore},
        source_steps::{self, SourceSteps},
        table_lookup::GlobalView,
    },
    processing::topology::{
        GlobalSource, SourceTopic, Topology,
        graph::{Graph, StreamSource},
    },
    state::store::{Format, StoreKind, decode, encode},
};
use std::{any::TypeId, fmt, sync::Arc};

/// Collects the streams and tables of a topology.
#[derive(Clone, Default)]
pub struct StreamsBuilder {
    pub(crate) graph: Graph,
    generated_names: bool,
}

impl StreamsBuilder {
    /// Begins an empty topology.
    pub fn new() -> Self {
        Self::default()
    }

    /// Allows stores and repartition topics without a name of their own.
    ///
    /// They are then numbered by their place, as Java does it. The topics of a Java application are
    /// found by that, but one more operator before them gives them other names, and leaves their
    /// state behind.
    #[must_use]
    pub fn generated_names(mut self) -> Self {
        self.generated_names = true;
        self
    }

    /// Reads a topic as a stream.
    pub fn stream<K: Datum, V: Datum>(
        &self,
        topic: &str,
        consumed: Consumed<K, V>,
    ) -> KStream<K, V> {
        self.streams(&[topic], consumed)
    }

    /// Reads several topics as one stream.
    pub fn streams<K: Datum, V: Datum>(
        &self,
        topics: &[&str],
        consumed: Consumed<K, V>,
    ) -> KStream<K, V> {
        self.read_stream(topics, None, consumed)
    }

    /// Reads all topics whose whole names match a regular expression in Java's syntax, as one
    /// stream.
    ///
    /// An application also finds topics that are created while it runs. The pattern never matches
    /// the application's own topics, or those whose names begin with `__`.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::Str, TestDriver};
    ///
    /// let builder = StreamsBuilder::new();
    /// builder.stream_matching("orders-.*", Consumed::with(Str, Str)).to("all", Produced::with(Str, Str));
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("orders-oslo", Str, Str).send("ann", "tea", 0)?;
    /// assert_eq!(driver.output("all", Str, Str).values()?, ["tea"]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn stream_matching<K: Datum, V: Datum>(
        &self,
        pattern: &str,
        consumed: Consumed<K, V>,
    ) -> KStream<K, V> {
        // No topic has such a name, so only two calls with the same pattern share their source.
        self.read_stream(
            &[&format!("/{pattern}/")],
            Some(pattern.to_owned()),
            consumed,
        )
    }

    /// Reads a topic as a stream, and runs some steps in its source. No other stream can read the
    /// topic.
    ///
    /// It is for programs that generate topologies, and can filter and project records faster while
    /// they deserialize them.
    pub fn stream_with_steps<K: Datum, V: Datum, R: Datum>(
        &self,
        topic: &str,
        consumed: Consumed<K, V>,
        steps: Arc<dyn SourceSteps<K, V, R>>,
    ) -> KStream<K, R> {
        let Consumed {
            name,
            keys,
            values,
            timestamps,
        } = consumed;
        let name = self.graph.name(name.as_deref(), "KSTREAM-SOURCE-");
        let types = (TypeId::of::<K>(), TypeId::of::<R>());
        let stream = StreamSource {
            topics: vec![topic.to_owned()],
            types,
            exclusive: Some(name.clone()),
        };
        let source = edges::Source {
            keys: Arc::clone(&keys),
            values,
            skips_negative_times: timestamps.is_some(),
        };
        let make = source_steps::source(source, Arc::clone(&steps));
        let node = self.graph.add_stream(
            &name,
            stream,
            None,
            source_steps::timestamps(steps, timestamps),
            make,
        );
        KStream::new(&self.graph, name, node, Some(keys), None)
    }

    fn read_stream<K: Datum, V: Datum>(
        &self,
        topics: &[&str],
        pattern: Option<String>,
        consumed: Consumed<K, V>,
    ) -> KStream<K, V> {
        let Consumed {
            name,
            keys,
            values,
            timestamps,
        } = consumed;
        let name = self.graph.name(name.as_deref(), "KSTREAM-SOURCE-");
        let topics = topics.iter().copied().map(str::to_owned).collect();
        let source = StreamSource {
            topics,
            types: (TypeId::of::<K>(), TypeId::of::<V>()),
            exclusive: None,
        };
        let make = edges::source(Arc::clone(&keys), Arc::clone(&values), timestamps.is_some());
        let node = self
            .graph
            .add_stream(&name, source, pattern, timestamps, make);
        KStream::new(&self.graph, name, node, Some(keys), Some(values))
    }

    /// Reads a topic as a table: each record is the new value of its key, and a null deletes it.
    pub fn table<K: Datum, V: Datum>(
        &self,
        topic: &str,
        consumed: Consumed<K, V>,
        mut materialized: Materialized<K, V>,
    ) -> KTable<K, V> {
        let graph = &self.graph;
        let Consumed {
            name: given,
            keys,
            values,
            timestamps,
        } = consumed;
        let stored = materialized.name.is_some();

        // Java numbers the store first.
        materialized
            .name
            .get_or_insert_with(|| graph.generate(&format!("{topic}-STATE-STORE-")));
        materialized.keys.get_or_insert_with(|| Arc::clone(&keys));
        materialized
            .values
            .get_or_insert_with(|| Arc::clone(&values));

        let source = graph.suffixed(given.as_deref(), "-source", "KSTREAM-SOURCE-");
        let name = graph.name(given.as_deref(), "KTABLE-SOURCE-");
        let table = materialized.table(graph, stored);
        let topics = vec![SourceTopic::external(topic)];
        let make = edges::source(keys, values, timestamps.is_some());
        let written = Arc::clone(&table);
        let node = graph.add(&name, &[], move |builder, site| {
            builder.source(&source, topics, timestamps, make);
            write_table_source(builder, &site.name, &[source], written, stored);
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

    /// Reads a topic as a table of which every instance has all partitions. Streams can look values
    /// up in it by any key.
    pub fn global_table<K: Datum, V: Datum>(
        &self,
        topic: &str,
        consumed: Consumed<K, V>,
        materialized: Materialized<K, V>,
    ) -> GlobalTable<K, V> {
        let graph = &self.graph;
        let Consumed {
            name: given,
            keys,
            values,
            timestamps,
        } = consumed;
        let mut materialized = materialized
            .without_changelog()
            .resolve(graph, &format!("{topic}-"));
        materialized.keys.get_or_insert(keys);
        materialized.values.get_or_insert(values);

        let source = graph.suffixed(given.as_deref(), "-source", "KSTREAM-SOURCE-");
        let name = graph.name(given.as_deref(), "KTABLE-SOURCE-");
        let spec = materialized.spec(graph, StoreKind::KeyValue);
        if spec.kind != StoreKind::KeyValue {
            graph.problem(format!(
                "the global table {} cannot be versioned",
                spec.name
            ));
        }

        // The store has the bytes of the topic, so its serdes are asked about the topic.
        let format = Format {
            name: topic.into(),
            ..materialized.format(graph)
        };
        let keys = Arc::clone(&format.keys);
        let values = Arc::clone(&format.values);
        let check = move |topic: &str, record: &InputRecord| -> Result<InputRecord, Failure> {
            let mut record = record
                .clone()
                .with_schema_ids_in_front(keys.has_schema_id(), values.has_schema_id());
            let names_guid = record
                .key
                .as_ref()
                .is_some_and(|key| keys.has_schema_id() && key.starts_with(&[1]));
            let key = record
                .key
                .as_ref()
                .map(|key| decode(&keys, topic, key))
                .transpose()?;
            record
                .value
                .as_ref()
                .map(|value| decode(&values, topic, value))
                .transpose()?;

            // A key that names its schema by GUID would not be found by a lookup, which names it by
            // id.
            if let Some(key) = key.filter(|_| names_guid) {
                record.key = Some(encode(&keys, topic, &key)?);
            }
            Ok(record)
        };

        let store = Arc::clone(&spec.name);
        let table = GlobalSource {
            topic: topic.into(),
            store: Arc::clone(&store),
            timestamps,
            check: Arc::new(check),
        };
        graph.add(&name, &[], move |builder, site| {
            builder.global(&source, &site.name, &spec, table);
        });
        GlobalTable {
            view: Arc::new(GlobalView { store, format }),
        }
    }

    /// Adds a store for processors.
    pub fn add_store<K: Datum, V: Datum>(&self, store: &Store<K, V>) {
        self.graph.add_store(store.spec());
    }

    /// Adds a window store for processors.
    pub fn add_window_store<K: Datum, V: Datum>(&self, store: &WindowStore<K, V>) {
        self.graph.add_store(store.spec());
    }

    /// Adds a session store for processors.
    pub fn add_session_store<K: Datum, V: Datum>(&self, store: &SessionStore<K, V>) {
        self.graph.add_store(store.spec());
    }

    /// Completes the topology. The error names everything that is missing.
    pub fn build(self) -> Result<Topology, Error> {
        Ok(Topology(Arc::new(self.graph.build(self.generated_names)?)))
    }
}

impl fmt::Debug for StreamsBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StreamsBuilder")
    }
}
