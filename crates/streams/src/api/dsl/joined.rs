//! Joins of two streams.

use super::stream::KStream;
use crate::{
    model::{
        record::{Datum, StreamRecord},
        serde::{DynSerde, Serde},
        windows::JoinWindows,
    },
    operators::{
        stateless::pass_through,
        stream_join::{SidePlan, StreamJoiner, keep, side},
    },
    processing::{
        engine::NodeFactory,
        topology::graph::{Graph, GraphId},
    },
    state::store::{Format, StoreKind, StoreSpec},
};
use std::{fmt, sync::Arc};

/// How the records of two joined streams are kept.
pub struct StreamJoined<K, A, B> {
    name: Option<String>,
    store_number: Option<u32>,
    keys: DynSerde<K>,
    values: DynSerde<A>,
    others: DynSerde<B>,
}

impl<K: Datum, A: Datum, B: Datum> StreamJoined<K, A, B> {
    /// Serdes for the keys, the values of this stream and those of the other one.
    pub fn with(keys: impl Serde<K>, values: impl Serde<A>, others: impl Serde<B>) -> Self {
        Self {
            name: None,
            store_number: None,
            keys: Arc::new(keys),
            values: Arc::new(values),
            others: Arc::new(others),
        }
    }

    /// Names the join, its stores and its repartition topics.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self {
            name: Some(name.into()),
            ..self
        }
    }

    /// Gives the stores the names that Java generates for a join without a store name, such as
    /// `KSTREAM-JOINTHIS-0000000008-store` for 8. The join then continues from the changelogs of
    /// that application.
    #[must_use]
    pub fn numbered_stores(self, number: u32) -> Self {
        Self {
            store_number: Some(number),
            ..self
        }
    }
}

impl<K, A, B> fmt::Debug for StreamJoined<K, A, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamJoined")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// Which records are joined even without a partner.
#[derive(Clone, Copy, Debug)]
struct Outer {
    left: bool,
    right: bool,
}

impl<K: Datum, A: Datum> KStream<K, A> {
    /// Joins records of both streams that have the same key and lie close enough in time.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::Str, JoinWindows, StreamJoined, TestDriver};
    /// use std::time::Duration;
    ///
    /// let builder = StreamsBuilder::new();
    /// let orders = builder.stream("orders", Consumed::with(Str, Str));
    /// let payments = builder.stream("payments", Consumed::with(Str, Str));
    /// orders
    ///     .join_stream(
    ///         &payments,
    ///         JoinWindows::of(Duration::from_secs(60)),
    ///         StreamJoined::with(Str, Str, Str).name("paid"),
    ///         |_, order, payment| format!("{order} by {payment}"),
    ///     )
    ///     .to("paid", Produced::with(Str, Str));
    ///
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("orders", Str, Str).send("ann", "tea", 0)?;
    /// driver.input("payments", Str, Str).send("ann", "card", 5_000)?;
    /// assert_eq!(driver.output("paid", Str, Str).values()?, ["tea by card"]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn join_stream<B: Datum, R: Datum>(
        &self,
        other: &KStream<K, B>,
        windows: JoinWindows,
        joined: StreamJoined<K, A, B>,
        join: impl Fn(Option<&K>, &A, &B) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        let joiner = move |key: Option<&K>, left: Option<&A>, right: Option<&B>| {
            let both = "an inner join has both sides";
            join(key, left.expect(both), right.expect(both))
        };
        self.join_both(
            other,
            windows,
            joined,
            Arc::new(joiner),
            Outer {
                left: false,
                right: false,
            },
        )
    }

    /// As [`join_stream`](Self::join_stream), and every record of this stream is in the result. One
    /// without a partner comes when none can come any more.
    pub fn left_join_stream<B: Datum, R: Datum>(
        &self,
        other: &KStream<K, B>,
        windows: JoinWindows,
        joined: StreamJoined<K, A, B>,
        join: impl Fn(Option<&K>, &A, Option<&B>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        let joiner = move |key: Option<&K>, left: Option<&A>, right: Option<&B>| {
            join(key, left.expect("a left join has its left side"), right)
        };
        self.join_both(
            other,
            windows,
            joined,
            Arc::new(joiner),
            Outer {
                left: true,
                right: false,
            },
        )
    }

    /// As [`join_stream`](Self::join_stream), and every record of both streams is in the result.
    pub fn outer_join_stream<B: Datum, R: Datum>(
        &self,
        other: &KStream<K, B>,
        windows: JoinWindows,
        joined: StreamJoined<K, A, B>,
        join: impl Fn(Option<&K>, Option<&A>, Option<&B>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        self.join_both(
            other,
            windows,
            joined,
            Arc::new(join),
            Outer {
                left: true,
                right: true,
            },
        )
    }

    fn join_both<B: Datum, R: Datum>(
        &self,
        other: &KStream<K, B>,
        windows: JoinWindows,
        joined: StreamJoined<K, A, B>,
        joiner: StreamJoiner<K, A, B, R>,
        outer: Outer,
    ) -> KStream<K, R> {
        let graph = &self.graph;
        let StreamJoined {
            name: given,
            store_number,
            keys,
            values,
            others,
        } = joined;

        let given = given.as_deref();
        let unnamed = given.is_none().then_some("StreamJoined::name");
        let prefix = suffixed_or(given, "-left", &self.name);
        let this = self.partitioned_by_key(
            &prefix,
            unnamed,
            Some(Arc::clone(&keys)),
            Some(Arc::clone(&values)),
        );
        let prefix = suffixed_or(given, "-right", &other.name);
        let other = other.partitioned_by_key(
            &prefix,
            unnamed,
            Some(Arc::clone(&keys)),
            Some(Arc::clone(&others)),
        );
        let layout = JoinLayout::new(graph, given, store_number, windows, outer);
        graph.note_final_results(layout.unmatched.is_some());

        let left = SidePlan {
            join: layout.name.as_str().into(),
            is_left: true,
            windows,
            this: Format {
                name: Arc::clone(&layout.stores[0].name),
                keys: Arc::clone(&keys),
                values,
            },
            other: Format {
                name: Arc::clone(&layout.stores[1].name),
                keys: Arc::clone(&keys),
                values: others,
            },
            unmatched: layout
                .unmatched
                .as_ref()
                .map(|store| Arc::clone(&store.name)),
            outer: outer.left,
            other_is_outer: outer.right,
            joiner,
        };

        let name = layout.name.clone();
        let right = left.mirrored();
        let writers = [keep(left.this.clone()), keep(right.this.clone())];
        let merge = pass_through::<StreamRecord<K, R>>();
        let node = layout.add(
            graph,
            [this.node, other.node],
            writers,
            [side(left), side(right)],
            merge,
        );
        graph.note_grace(windows.grace);
        if outer.left || outer.right {
            graph.keep_null_keys(node);
        }
        KStream::new(graph, name, node, Some(keys), None)
    }
}

/// The operators and stores of a join, with Java's names. The left side is the first of each pair.
struct JoinLayout {
    name: String,
    /// The operators that write the records of each side to its store.
    writers: [String; 2],
    sides: [String; 2],
    stores: [StoreSpec; 2],
    unmatched: Option<StoreSpec>,
}

impl JoinLayout {
    fn new(
        graph: &Graph,
        given: Option<&str>,
        store_number: Option<u32>,
        windows: JoinWindows,
        outer: Outer,
    ) -> Self {
        let this_suffix = if outer.right {
            "-outer-this-join"
        } else {
            "-this-join"
        };
        let other_suffix = if outer.left {
            "-outer-other-join"
        } else {
            "-other-join"
        };
        let this_kept = graph.suffixed(given, "-this-windowed", "KSTREAM-WINDOWED-");
        let other_kept = graph.suffixed(given, "-other-windowed", "KSTREAM-WINDOWED-");
        let this_prefix = if outer.right {
            "KSTREAM-OUTERTHIS-"
        } else {
            "KSTREAM-JOINTHIS-"
        };
        let other_prefix = if outer.left {
            "KSTREAM-OUTEROTHER-"
        } else {
            "KSTREAM-JOINOTHER-"
        };
        let this_generated = graph.generate(this_prefix);
        let other_generated = graph.generate(other_prefix);
        let this_name = suffixed_or(given, this_suffix, &this_generated);
        let other_name = suffixed_or(given, other_suffix, &other_generated);
        let name = graph.suffixed(given, "-merge", "KSTREAM-MERGE-");
        let store = |name: String, kind: StoreKind| {
            if given.is_none() && store_number.is_none() {
                graph.unnamed(&format!("the store {name}"), "StreamJoined::name");
            }
            StoreSpec {
                name: name.into(),
                kind,
                logged: true,
                cached: false,
            }
        };

        let kind = StoreKind::Window {
            retention: windows.size() + windows.grace,
        };
        let numbered = |prefix: &str, offset: u64| {
            store_number.map(|number| format!("{prefix}{:010}", u64::from(number) + offset))
        };
        let this_store = store(
            numbered(this_prefix, 0).unwrap_or_else(|| this_name.clone()) + "-store",
            kind,
        );
        let other_store = store(
            numbered(other_prefix, 1).unwrap_or_else(|| other_name.clone()) + "-store",
            kind,
        );
        let unmatched = (outer.left && !windows.is_eager).then(|| {
            let name = match given {
                Some(given) if outer.right => format!("{given}-outer-shared-join"),
                Some(given) => format!("{given}-left-shared-join"),
                None => {
                    let number = this_generated.rsplit('-').next().unwrap_or_default();
                    format!("KSTREAM-OUTERSHARED-{number}")
                }
            };
            store(
                numbered("KSTREAM-OUTERSHARED-", 0).unwrap_or(name) + "-store",
                StoreKind::Plain,
            )
        });

        let writers = [this_kept, other_kept];
        let sides = [this_name, other_name];
        Self {
            name,
            writers,
            sides,
            stores: [this_store, other_store],
            unmatched,
        }
    }

    /// Adds the operators, and returns the one that merges the results.
    fn add(
        self,
        graph: &Graph,
        parents: [GraphId; 2],
        writers: [NodeFactory; 2],
        sides: [NodeFactory; 2],
        merge: NodeFactory,
    ) -> GraphId {
        // Both sides keep their records before anything is joined.
        for (side, make) in writers.into_iter().enumerate() {
            graph.processor(
                &self.writers[side],
                &[parents[side]],
                make,
                vec![self.stores[side].clone()],
            );
        }

        graph.add(&self.name, &parents, move |builder, site| {
            for (side, make) in sides.into_iter().enumerate() {
                let mut stores = vec![self.stores[1 - side].clone()];
                stores.extend(self.unmatched.clone());
                builder.processor(&self.sides[side], make, &self.writers[side..=side], stores);
            }
            builder.processor(&site.name, merge, &self.sides, Vec::new());
        })
    }
}

fn suffixed_or(given: Option<&str>, suffix: &str, default: &str) -> String {
    given.map_or_else(|| default.to_owned(), |given| format!("{given}{suffix}"))
}
