//! Grouped streams in windows.

use super::{grouped::GroupedStream, options::Materialized, table::KTable};
use crate::{
    model::{
        record::Datum,
        serde::{DynSerde, I64, SessionWindowed, TimeWindowed},
        windows::{SessionWindows, SlidingWindows, TimeWindows, Windowed},
    },
    operators::{
        aggregate::{Counter, Fold, FunctionAggregator, InPlaceAggregator, Reducer},
        session::{self, SessionTable},
        sliding::sliding,
        windowed::{self, Emit, WindowedTable},
    },
    processing::{aggregate_cache::Combine, engine::NodeFactory, topology::graph::Graph},
    state::store::StoreKind,
};
use std::{fmt, sync::Arc};

/// Windows that a grouped stream can be cut into.
pub trait Windowing {
    /// The stream in these windows.
    type Stream<K: Datum, V: Datum>;

    #[doc(hidden)]
    fn apply<K: Datum, V: Datum>(self, grouped: GroupedStream<K, V>) -> Self::Stream<K, V>;
}

#[derive(Clone, Copy, Debug)]
pub(super) enum FixedWindows {
    Time(TimeWindows),
    Sliding(SlidingWindows),
}

impl FixedWindows {
    /// Size and grace, and how long windows must be kept at least.
    fn times(self) -> (i64, i64, i64) {
        match self {
            Self::Time(TimeWindows { size, grace, .. }) => (size, grace, size + grace),
            Self::Sliding(SlidingWindows { difference, grace }) => {
                (difference, grace, 2 * difference + grace)
            }
        }
    }

    pub(super) fn grace(self) -> i64 {
        self.times().1
    }

    pub(super) fn table<K: Datum, A: Datum>(
        self,
        graph: &Graph,
        materialized: &Materialized<K, A>,
        emit: Emit,
    ) -> Arc<WindowedTable<K, A>> {
        let (size, _, needed) = self.times();
        let retention = materialized
            .options
            .retention_of_at_least(materialized.store_name(), needed);
        let format = materialized.format(graph);
        let spec = materialized.spec(graph, StoreKind::Window { retention });
        graph.note_final_results(emit == Emit::OnClose);
        Arc::new(WindowedTable {
            format,
            spec,
            size,
            emit,
            old_values: false.into(),
        })
    }

    pub(super) fn operator<K: Datum, V: Datum, A: Datum>(
        self,
        table: Arc<WindowedTable<K, A>>,
        fold: Arc<dyn Fold<K, V, A>>,
        combine: Option<Combine<A>>,
    ) -> NodeFactory {
        match self {
            Self::Time(windows) => windowed::time_windowed(windows, table, fold, combine),
            Self::Sliding(windows) => sliding(windows, table, fold),
        }
    }
}

pub(super) fn session_table<K: Datum, A: Datum>(
    graph: &Graph,
    windows: SessionWindows,
    materialized: &Materialized<K, A>,
    emit: Emit,
) -> Arc<SessionTable<K, A>> {
    let retention = materialized
        .options
        .retention_of_at_least(materialized.store_name(), windows.gap + windows.grace);
    let format = materialized.format(graph);
    let spec = materialized.spec(graph, StoreKind::Session { retention });
    graph.note_final_results(emit == Emit::OnClose);
    Arc::new(SessionTable {
        format,
        spec,
        emit,
        old_values: false.into(),
    })
}

/// A user's function that merges two sessions, of which the first may be new.
pub(super) fn merging<K, A>(
    merge: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
) -> session::Merge<K, A> {
    Arc::new(move |key: &K, one: Option<A>, other: A| match one {
        Some(one) => merge(key, one, other),
        None => other,
    })
}

pub(super) fn window_keys<K: Datum>(
    keys: Option<DynSerde<K>>,
    size: i64,
) -> Option<DynSerde<Windowed<K>>> {
    Some(Arc::new(TimeWindowed::with_millis(keys?, size)))
}

pub(super) fn session_keys<K: Datum>(keys: Option<DynSerde<K>>) -> Option<DynSerde<Windowed<K>>> {
    Some(Arc::new(SessionWindowed::new(keys?)))
}

impl Windowing for TimeWindows {
    type Stream<K: Datum, V: Datum> = WindowedStream<K, V>;

    fn apply<K: Datum, V: Datum>(self, grouped: GroupedStream<K, V>) -> WindowedStream<K, V> {
        WindowedStream {
            grouped,
            windows: FixedWindows::Time(self),
            emit: Emit::default(),
        }
    }
}

impl Windowing for SlidingWindows {
    type Stream<K: Datum, V: Datum> = WindowedStream<K, V>;

    fn apply<K: Datum, V: Datum>(self, grouped: GroupedStream<K, V>) -> WindowedStream<K, V> {
        WindowedStream {
            grouped,
            windows: FixedWindows::Sliding(self),
            emit: Emit::default(),
        }
    }
}

impl Windowing for SessionWindows {
    type Stream<K: Datum, V: Datum> = SessionStream<K, V>;

    fn apply<K: Datum, V: Datum>(self, grouped: GroupedStream<K, V>) -> SessionStream<K, V> {
        SessionStream {
            grouped,
            windows: self,
            emit: Emit::default(),
        }
    }
}

impl<K: Datum, V: Datum> GroupedStream<K, V> {
    /// Cuts the stream into windows, so that each has an aggregate of its own.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::{I64, Str, TimeWindowed}, TestDriver, Tumbling};
    /// use std::time::Duration;
    ///
    /// let minute = Duration::from_secs(60);
    /// let builder = StreamsBuilder::new();
    /// builder
    ///     .stream("clicks", Consumed::with(Str, Str))
    ///     .group_by_key(Grouped::with(Str, Str))
    ///     .windowed_by(Tumbling::of(minute).grace(Duration::from_secs(10)))
    ///     .count(Materialized::named("clicks-per-minute"))
    ///     .to_stream()
    ///     .to("clicks-per-minute", Produced::with(TimeWindowed::new(Str, minute), I64));
    ///
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// for time in [0, 59_999, 60_000] {
    ///     driver.input("clicks", Str, Str).send("home", "click", time)?;
    /// }
    /// let counts = driver.output("clicks-per-minute", TimeWindowed::new(Str, minute), I64).pairs()?;
    /// assert_eq!(counts.iter().map(|(key, count)| (key.window.start, *count)).collect::<Vec<_>>(), [(0, 1), (0, 2), (60_000, 1)]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn windowed_by<W: Windowing>(&self, windows: W) -> W::Stream<K, V> {
        windows.apply(self.clone())
    }
}

/// A grouped stream in tumbling, hopping or sliding windows.
pub struct WindowedStream<K, V> {
    grouped: GroupedStream<K, V>,
    windows: FixedWindows,
    emit: Emit,
}

impl<K, V> fmt::Debug for WindowedStream<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WindowedStream({:?}, {:?})", self.grouped, self.windows)
    }
}

impl<K: Datum, V: Datum> WindowedStream<K, V> {
    /// Sends one result for each window, when it takes no more records in.
    #[must_use]
    pub fn emit_on_close(self) -> Self {
        Self {
            emit: Emit::OnClose,
            ..self
        }
    }

    /// Counts the records of each key and window.
    pub fn count(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(Counter),
            None,
            materialized.or_values(I64),
        )
    }

    /// Combines the values of each key and window into one of the same type.
    pub fn reduce(
        &self,
        reduce: impl Fn(V, &V) -> V + Send + Sync + 'static,
        mut materialized: Materialized<K, V>,
    ) -> KTable<Windowed<K>, V> {
        materialized
            .values
            .get_or_insert_with(|| Arc::clone(&self.grouped.values));
        self.fold(
            "KSTREAM-REDUCE-",
            Arc::new(Reducer(reduce)),
            None,
            materialized,
        )
    }

    /// Combines the values of each key and window into an aggregate that begins with `start`.
    pub fn aggregate<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(FunctionAggregator { start, add }),
            None,
            materialized,
        )
    }

    /// As [`aggregate`](Self::aggregate), with a function that changes the aggregate. See
    /// [`GroupedStream::aggregate_in_place`].
    pub fn aggregate_in_place<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, &mut A) + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(InPlaceAggregator { start, add }),
            None,
            materialized,
        )
    }

    /// As [`aggregate_in_place`](Self::aggregate_in_place), but faster for hopping windows whose
    /// aggregates [stay decoded](crate::serde::Serde::size_in_memory). Consecutive records with the
    /// same key and windows are aggregated only once.
    ///
    /// `combine` adds the aggregate of such records to that of a window. It must give what adding
    /// them one by one gives. If it panics, the task stops.
    pub fn aggregate_in_slices<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, &mut A) + Send + Sync + 'static,
        combine: impl Fn(&mut A, &A) + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(InPlaceAggregator { start, add }),
            Some(Arc::new(combine)),
            materialized,
        )
    }

    fn fold<A: Datum>(
        &self,
        prefix: &str,
        fold: Arc<dyn Fold<K, V, A>>,
        combine: Option<Combine<A>>,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        let graph = self.grouped.graph();
        let (name, parent, mut materialized) = self.grouped.begin_aggregate(prefix, materialized);
        if matches!(self.windows, FixedWindows::Sliding(_)) && self.emit == Emit::OnClose {
            materialized.options.cached = false;
        }
        let table = self.windows.table(graph, &materialized, self.emit);
        let (fold, stores) = materialized.spilling(fold, vec![table.spec.clone()]);
        let make = self.windows.operator(Arc::clone(&table), fold, combine);
        let node = graph.processor(&name, &[parent], make, stores);
        graph.set_grace(node, self.windows.grace());
        let keys = window_keys(materialized.keys, table.size);
        KTable::new(graph, name, node, keys, materialized.values, table)
    }
}

/// A grouped stream in sessions.
pub struct SessionStream<K, V> {
    grouped: GroupedStream<K, V>,
    windows: SessionWindows,
    emit: Emit,
}

impl<K, V> fmt::Debug for SessionStream<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SessionStream({:?}, {:?})", self.grouped, self.windows)
    }
}

impl<K: Datum, V: Datum> SessionStream<K, V> {
    /// Sends one result for each session, when it takes no more records in.
    #[must_use]
    pub fn emit_on_close(self) -> Self {
        Self {
            emit: Emit::OnClose,
            ..self
        }
    }

    /// Counts the records of each session.
    pub fn count(&self, materialized: Materialized<K, i64>) -> KTable<Windowed<K>, i64> {
        let merge = |_: &K, one: Option<i64>, other: i64| one.unwrap_or_default() + other;
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(Counter),
            Arc::new(merge),
            materialized.or_values(I64),
        )
    }

    /// Combines the values of each session into one of the same type.
    pub fn reduce(
        &self,
        reduce: impl Fn(V, &V) -> V + Send + Sync + 'static,
        mut materialized: Materialized<K, V>,
    ) -> KTable<Windowed<K>, V> {
        materialized
            .values
            .get_or_insert_with(|| Arc::clone(&self.grouped.values));
        let reduce = Arc::new(reduce);
        let shared = Arc::clone(&reduce);
        let merge = merging(move |_: &K, one: V, other: V| shared(one, &other));
        let reduce = move |one: V, other: &V| reduce(one, other);
        self.fold(
            "KSTREAM-REDUCE-",
            Arc::new(Reducer(reduce)),
            merge,
            materialized,
        )
    }

    /// Combines the values of each session into an aggregate that begins with `start`. `merge`
    /// makes one aggregate of two sessions that a record has connected.
    pub fn aggregate<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
        merge: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(FunctionAggregator { start, add }),
            merging(merge),
            materialized,
        )
    }

    /// As [`aggregate`](Self::aggregate), with a function that changes the aggregate. See
    /// [`GroupedStream::aggregate_in_place`].
    ///
    /// Merging `start` with an aggregate must give that aggregate, because `merge` may be left out
    /// for a session that only grows.
    pub fn aggregate_in_place<A: Datum>(
        &self,
        start: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(&K, &V, &mut A) + Send + Sync + 'static,
        merge: impl Fn(&K, A, A) -> A + Send + Sync + 'static,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        self.fold(
            "KSTREAM-AGGREGATE-",
            Arc::new(InPlaceAggregator { start, add }),
            merging(merge),
            materialized,
        )
    }

    fn fold<A: Datum>(
        &self,
        prefix: &str,
        fold: Arc<dyn Fold<K, V, A>>,
        merge: session::Merge<K, A>,
        materialized: Materialized<K, A>,
    ) -> KTable<Windowed<K>, A> {
        let graph = self.grouped.graph();
        let (name, parent, mut materialized) = self.grouped.begin_aggregate(prefix, materialized);
        let windows = self.windows;
        let needed = windows.gap + windows.grace;
        materialized.options.cached &= self.emit == Emit::OnUpdate;
        let table = session_table(graph, windows, &materialized, self.emit);
        let (fold, stores) = materialized.spilling(fold, vec![table.spec.clone()]);
        let make = session::sessions(windows, Arc::clone(&table), fold, merge);
        let node = graph.processor(&name, &[parent], make, stores);
        graph.set_grace(node, needed);
        let keys = session_keys(materialized.keys);
        KTable::new(graph, name, node, keys, materialized.values, table)
    }
}
