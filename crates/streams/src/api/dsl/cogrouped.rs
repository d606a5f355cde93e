//! One aggregate over several grouped streams.

use super::{
    grouped::GroupedStream,
    options::Materialized,
    table::KTable,
    windowed::{FixedWindows, merging, session_keys, session_table, window_keys},
};
use crate::{
    model::{
        record::{Datum, TableRecord},
        serde::DynSerde,
        windows::{SessionWindows, SlidingWindows, TimeWindows, Windowed},
    },
    operators::{
        aggregate::{self, Fold, FunctionAggregator},
        session::{self, SessionTable},
        stateless::pass_through,
        table::StoredTable,
        windowed::{Emit, WindowedTable},
    },
    processing::{
        engine::NodeFactory,
        topology::graph::{Graph, GraphId},
    },
    state::store::StoreSpec,
};
use std::{fmt, sync::Arc};

const PREFIX: &str = "COGROUPKSTREAM-AGGREGATE-";

type Start<A> = Arc<dyn Fn() -> A + Send + Sync>;
/// Makes the operator that takes one of the streams in, once start and store are known.
type Member<K, A> = Box<dyn Fn(Start<A>, &Target<K, A>) -> NodeFactory>;
/// Finds the node behind which records lie in the partitions of their keys.
type Repartitioner = Box<dyn Fn(&str, bool) -> GraphId>;

/// The table that all streams write.
enum Target<K, A> {
    Plain(Arc<StoredTable<K, A>>),
    Windows(FixedWindows, Arc<WindowedTable<K, A>>),
    Sessions(
        SessionWindows,
        Arc<SessionTable<K, A>>,
        session::Merge<K, A>,
    ),
}

/// Several streams with the same key and one aggregate. Made by [`GroupedStream::cogroup`].
pub struct CogroupedStream<K, A> {
    graph: Graph,
    keys: Option<DynSerde<K>>,
    members: Vec<(Repartitioner, Member<K, A>)>,
}

impl<K, A> fmt::Debug for CogroupedStream<K, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CogroupedStream")
            .field("members", &self.members.len())
            .finish_non_exhaustive()
    }
}

impl<K: Datum, A: Datum> CogroupedStream<K, A> {
    pub(super) fn new(graph: &Graph) -> Self {
        Self {
            graph: graph.clone(),
            keys: None,
            members: Vec::new(),
        }
    }

    /// Adds a stream, with the function that takes its values into the aggregate.
    #[must_use]
    pub fn cogroup<V: Datum>(
        mut self,
        grouped: &GroupedStream<K, V>,
        add: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
    ) -> Self {
        self.keys.get_or_insert_with(|| Arc::clone(&grouped.keys));
        let place = grouped.clone();
        let add = Arc::new(add);
        let member = move |start: Start<A>, target: &Target<K, A>| {
            let add = Arc::clone(&add);
            let add = move |key: &K, value: &V, aggregate: A| add(key, value, aggregate);
            let fold: Arc<dyn Fold<K, V, A>> = Arc::new(FunctionAggregator {
                start: move || start(),
                add,
            });
            match target {
                Target::Plain(table) => aggregate::stream_aggregate(Arc::clone(table), fold),
                Target::Windows(windows, table) => windows.operator(Arc::clone(table), fold, None),
                Target::Sessions(windows, table, merge) => {
                    session::sessions(*windows, Arc::clone(table), fold, Arc::clone(merge))
                }
            }
        };

        let place = move |store: &str, named: bool| place.partitioned_by_key(store, named);
        self.members.push((Box::new(place), Box::new(member)));
        self
    }

    /// The aggregate of all streams, which begins with `start`.
    pub fn aggregate(
        self,
        start: impl Fn() -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<K, A> {
        let graph = &self.graph;
        let (named, materialized) = self.resolve(materialized);
        let table = materialized.table(graph, true);
        let (name, node) = self.write::<K>(
            start,
            &Target::Plain(Arc::clone(&table)),
            &table.spec,
            named,
        );
        KTable::new(
            graph,
            name,
            node,
            materialized.keys,
            materialized.values,
            table,
        )
    }

    /// Cuts the streams into windows, so that each has an aggregate of its own.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::{I64, Str, TimeWindowed}, TestDriver, Tumbling};
    /// use std::time::Duration;
    ///
    /// let minute = Duration::from_secs(60);
    /// let builder = StreamsBuilder::new();
    /// let read = |topic| builder.stream(topic, Consumed::with(Str, I64)).group_by_key(Grouped::with(Str, I64));
    /// read("sales")
    ///     .cogroup(|_, cents, sum| sum + cents)
    ///     .cogroup(&read("refunds"), |_, cents, sum| sum - cents)
    ///     .windowed_by(Tumbling::of(minute))
    ///     .aggregate(|| 0, Materialized::named("revenue").values(I64))
    ///     .to_stream()
    ///     .to("revenue", Produced::with(TimeWindowed::new(Str, minute), I64));
    ///
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("sales", Str, I64).send("tea", 500, 0)?;
    /// driver.input("refunds", Str, I64).send("tea", 200, 1_000)?;
    /// driver.input("sales", Str, I64).send("tea", 100, 60_000)?;
    /// assert_eq!(driver.output("revenue", TimeWindowed::new(Str, minute), I64).values()?, [500, 300, 100]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn windowed_by<W: CogroupWindowing>(self, windows: W) -> W::Streams<K, A> {
        windows.apply_to_cogroup(self)
    }

    /// Gives the store its name and its keys. Returns also whether it had a name.
    fn resolve(&self, materialized: Materialized<K, A>) -> (bool, Materialized<K, A>) {
        let named = materialized.name.is_some();
        let mut materialized = materialized.resolve(&self.graph, PREFIX);
        materialized.keys = materialized.keys.or_else(|| self.keys.clone());
        (named, materialized)
    }

    /// Adds an operator for each stream, and the one that merges their changes, whose keys are
    /// `Key`.
    fn write<Key: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        target: &Target<K, A>,
        store: &StoreSpec,
        named: bool,
    ) -> (String, GraphId) {
        let graph = &self.graph;
        let places: Vec<GraphId> = self
            .members
            .iter()
            .map(|(place, _)| place(&store.name, named))
            .collect();
        let start: Start<A> = Arc::new(start);
        let mut nodes = Vec::new();

        for ((_, member), parent) in self.members.iter().zip(places) {
            let make = member(Arc::clone(&start), target);
            nodes.push(graph.processor(
                &graph.generate(PREFIX),
                &[parent],
                make,
                vec![store.clone()],
            ));
        }

        let name = graph.generate("COGROUPKSTREAM-MERGE-");
        let node = graph.processor(
            &name,
            &nodes,
            pass_through::<TableRecord<Key, A>>(),
            Vec::new(),
        );
        (name, node)
    }
}

/// Windows that cogrouped streams can be cut into.
pub trait CogroupWindowing {
    /// The streams in these windows.
    type Streams<K: Datum, A: Datum>;

    #[doc(hidden)]
    fn apply_to_cogroup<K: Datum, A: Datum>(
        self,
        streams: CogroupedStream<K, A>,
    ) -> Self::Streams<K, A>;
}

impl CogroupWindowing for TimeWindows {
    type Streams<K: Datum, A: Datum> = CogroupedWindows<K, A>;

    fn apply_to_cogroup<K: Datum, A: Datum>(
        self,
        streams: CogroupedStream<K, A>,
    ) -> CogroupedWindows<K, A> {
        CogroupedWindows {
            streams,
            windows: FixedWindows::Time(self),
        }
    }
}

impl CogroupWindowing for SlidingWindows {
    type Streams<K: Datum, A: Datum> = CogroupedWindows<K, A>;

    fn apply_to_cogroup<K: Datum, A: Datum>(
        self,
        streams: CogroupedStream<K, A>,
    ) -> CogroupedWindows<K, A> {
        CogroupedWindows {
            streams,
            windows: FixedWindows::Sliding(self),
        }
    }
}

impl CogroupWindowing for SessionWindows {
    type Streams<K: Datum, A: Datum> = CogroupedSessions<K, A>;

    fn apply_to_cogroup<K: Datum, A: Datum>(
        self,
        streams: CogroupedStream<K, A>,
    ) -> CogroupedSessions<K, A> {
        CogroupedSessions {
            streams,
            windows: self,
        }
    }
}

/// Cogrouped streams in tumbling, hopping or sliding windows.
#[derive(Debug)]
pub struct CogroupedWindows<K, A> {
    streams: CogroupedStream<K, A>,
    windows: FixedWindows,
}

impl<K: Datum, A: Datum> CogroupedWindows<K, A> {
    /// The aggregate of all streams for each key and window, which begins with `start`.
    pub fn aggregate(
        self,
        start: impl Fn() -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        let Self { streams, windows } = self;
        let graph = &streams.graph;
        let (named, materialized) = streams.resolve(materialized);
        let table = windows.table(graph, &materialized, Emit::OnUpdate);
        let target = Target::Windows(windows, Arc::clone(&table));
        let (name, node) = streams.write::<Windowed<K>>(start, &target, &table.spec, named);
        graph.set_grace(node, windows.grace());
        KTable::new(
            graph,
            name,
            node,
            window_keys(materialized.keys, table.size),
            materialized.values,
            table,
        )
    }
}

/// Cogrouped streams in sessions.
#[derive(Debug)]
pub struct CogroupedSessions<K, A> {
    streams: CogroupedStream<K, A>,
    windows: SessionWindows,
}

impl<K: Datum, A: Datum> CogroupedSessions<K, A> {
    /// The aggregate of all streams for each session, which begins with `start`. `merge` makes one
    /// aggregate of two sessions that a record has connected.
    pub fn aggregate(
        self,
        start: impl Fn() -> A + Send + Sync + 'static,
        merge: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        let Self { streams, windows } = self;
        let graph = &streams.graph;
        let (named, materialized) = streams.resolve(materialized);
        let table = session_table(graph, windows, &materialized, Emit::OnUpdate);
        let target = Target::Sessions(windows, Arc::clone(&table), merging(merge));
        let (name, node) = streams.write::<Windowed<K>>(start, &target, &table.spec, named);
        graph.set_grace(node, windows.gap + windows.grace);
        KTable::new(
            graph,
            name,
            node,
            session_keys(materialized.keys),
            materialized.values,
            table,
        )
    }
}
