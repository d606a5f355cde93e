//! Joins of two streams.

use super::stream::KStream;
use crate::{
    operators::{
        stateless::pass_through,
        stream_join::{SidePlan, StreamJoiner, keep, side},
    },
    record::{Datum, StreamRecord},
    serde::{DynSerde, Serde},
    store::{Format, StoreKind, StoreSpec},
    time::windows::JoinWindows,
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
        Self { name: Some(name.into()), ..self }
    }

    /// Gives the stores the names that Java generates for a join without a store name, such as
    /// `KSTREAM-JOINTHIS-0000000008-store` for 8. The join then continues from the changelogs of that application.
    #[must_use]
    pub fn numbered_stores(self, number: u32) -> Self {
        Self { store_number: Some(number), ..self }
    }
}

impl<K, A, B> fmt::Debug for StreamJoined<K, A, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamJoined").field("name", &self.name).finish_non_exhaustive()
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
        self.join_both(other, windows, joined, Arc::new(joiner), Outer { left: false, right: false })
    }

    /// As [`join_stream`](Self::join_stream), and every record of this stream is in the result. One without a partner comes
    /// when none can come any more.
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
        self.join_both(other, windows, joined, Arc::new(joiner), Outer { left: true, right: false })
    }

    /// As [`join_stream`](Self::join_stream), and every record of both streams is in the result.
    pub fn outer_join_stream<B: Datum, R: Datum>(
        &self,
        other: &KStream<K, B>,
        windows: JoinWindows,
        joined: StreamJoined<K, A, B>,
        join: impl Fn(Option<&K>, Option<&A>, Option<&B>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        self.join_both(other, windows, joined, Arc::new(join), Outer { left: true, right: true })
    }

    fn join_both<B: Datum, R: Datum>(
        &self,
        other: &KStream<K, B>,
        windows: JoinWindows,
        joined: StreamJoined<K, A, B>,
        joiner: StreamJoiner<K, A, B, R>,
        outer: Outer,
    ) -> KStream<K, R> {
        let graph = self.graph.clone();
        let StreamJoined { name: given, store_number, keys, values, others } = joined;
        let given = given.as_deref();
        let prefix = |suffix: &str, name: &str| {
            given.map_or_else(|| name.to_owned(), |given| format!("{given}{suffix}"))
        };
        let this = self.in_place(
            &prefix("-left", &self.name),
            given.is_none().then_some("StreamJoined::name"),
            Some(Arc::clone(&keys)),
            Some(Arc::clone(&values)),
        );
        let other = other.in_place(
            &prefix("-right", &other.name),
            given.is_none().then_some("StreamJoined::name"),
            Some(Arc::clone(&keys)),
            Some(Arc::clone(&others)),
        );
        let this_suffix = if outer.right { "-outer-this-join" } else { "-this-join" };
        let other_suffix = if outer.left { "-outer-other-join" } else { "-other-join" };
        let this_kept = graph.suffixed(given, "-this-windowed", "KSTREAM-WINDOWED-");
        let other_kept = graph.suffixed(given, "-other-windowed", "KSTREAM-WINDOWED-");
        let this_prefix = if outer.right { "KSTREAM-OUTERTHIS-" } else { "KSTREAM-JOINTHIS-" };
        let other_prefix = if outer.left { "KSTREAM-OUTEROTHER-" } else { "KSTREAM-JOINOTHER-" };
        let (this_generated, other_generated) = (graph.generate(this_prefix), graph.generate(other_prefix));
        let this_name = prefix(this_suffix, &this_generated);
        let other_name = prefix(other_suffix, &other_generated);
        let name = graph.suffixed(given, "-merge", "KSTREAM-MERGE-");
        let store = |name: String, kind: StoreKind| {
            if given.is_none() && store_number.is_none() {
                graph.unnamed(&format!("the store {name}"), "StreamJoined::name");
            }
            StoreSpec { name: name.into(), kind, logged: true, cached: false }
        };
        let kind = StoreKind::Window { retention: windows.size() + windows.grace };
        let numbered = |prefix: &str, offset: u64| {
            store_number.map(|number| format!("{prefix}{:010}", u64::from(number) + offset))
        };
        let this_store =
            store(numbered(this_prefix, 0).unwrap_or_else(|| this_name.clone()) + "-store", kind);
        let other_store =
            store(numbered(other_prefix, 1).unwrap_or_else(|| other_name.clone()) + "-store", kind);
        let waiting_store = (outer.left && !windows.is_eager).then(|| {
            let name = match given {
                Some(given) if outer.right => format!("{given}-outer-shared-join"),
                Some(given) => format!("{given}-left-shared-join"),
                None => {
                    let number = this_generated.rsplit('-').next().unwrap_or_default();
                    format!("KSTREAM-OUTERSHARED-{number}")
                }
            };
            store(numbered("KSTREAM-OUTERSHARED-", 0).unwrap_or(name) + "-store", StoreKind::Plain)
        });
        let this_format = Format {
            name: Arc::clone(&this_store.name),
            keys: Arc::clone(&keys),
            values: Arc::clone(&values),
        };
        let other_format = Format {
            name: Arc::clone(&other_store.name),
            keys: Arc::clone(&keys),
            values: Arc::clone(&others),
        };

        // Both sides keep their records before anything is joined.
        graph.add(&this_kept, &[this.node], {
            let (name, format, store) = (this_kept.clone(), this_format.clone(), this_store.clone());
            move |builder, site| {
                builder.processor(&name, keep(format.clone()), &site.parents, vec![store.clone()]);
            }
        });
        graph.add(&other_kept, &[other.node], {
            let (name, format, store) = (other_kept.clone(), other_format.clone(), other_store.clone());
            move |builder, site| {
                builder.processor(&name, keep(format.clone()), &site.parents, vec![store.clone()]);
            }
        });
        let join: Arc<str> = name.as_str().into();
        let node = graph.add(&name, &[this.node, other.node], {
            let name = name.clone();
            move |builder, _| {
                let unmatched = waiting_store.as_ref().map(|store| Arc::clone(&store.name));
                let left = SidePlan {
                    join: Arc::clone(&join),
                    is_left: true,
                    windows,
                    other: other_format.clone(),
                    this: this_format.clone(),
                    unmatched: unmatched.clone(),
                    outer: outer.left,
                    other_is_outer: outer.right,
                    joiner: Arc::clone(&joiner),
                };
                let mut stores = vec![other_store.clone()];
                stores.extend(waiting_store.clone());
                builder.processor(&this_name, side(left), std::slice::from_ref(&this_kept), stores);
                let joiner = Arc::clone(&joiner);
                let right = SidePlan {
                    join: Arc::clone(&join),
                    is_left: false,
                    windows,
                    other: this_format.clone(),
                    this: other_format.clone(),
                    unmatched,
                    outer: outer.right,
                    other_is_outer: outer.left,
                    joiner: Arc::new(move |key: Option<&K>, right: Option<&B>, left: Option<&A>| {
                        joiner(key, left, right)
                    }),
                };
                let mut stores = vec![this_store.clone()];
                stores.extend(waiting_store.clone());
                builder.processor(&other_name, side(right), std::slice::from_ref(&other_kept), stores);
                let parents = [this_name.clone(), other_name.clone()];
                builder.processor(&name, pass_through::<StreamRecord<K, R>>(), &parents, Vec::new());
            }
        });
        graph.note_grace(windows.grace);
        if outer.left || outer.right {
            graph.keep_null_keys(node);
        }
        KStream::new(&graph, name, node, Some(keys), None)
    }
}
