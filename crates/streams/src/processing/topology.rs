//! What a topology is made of: its operators, stores and topics.
//!
//! The DSL keeps a graph of its calls ([`graph`]). Building writes it out into the operators of a
//! [`Topology`], with the names that Java's library gives them, because names are what binds an
//! application to its topics and its state.

mod batching;
pub(crate) mod describe;
pub(crate) mod graph;
mod java_order;
mod parts;
mod patterns;
mod plan;
mod timing;

pub(crate) use patterns::TopicPattern;
pub(crate) use plan::{
    Builder, GlobalSource, Plan, PlanKind, PlanNode, Role, SinkTopic, SourceTopic, Timestamps,
};

pub use parts::{Changelog, RepartitionTopic, Subtopology};

use std::{fmt, sync::Arc};

/// A complete topology. A task runs it, or one of its sub-topologies.
///
/// Made by [`StreamsBuilder::build`](crate::StreamsBuilder::build). Clones are cheap.
#[derive(Clone)]
pub struct Topology(pub(crate) Arc<Plan>);

impl Topology {
    /// The sub-topologies with their operators, in the words of Java's `TopologyDescription`.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::Str};
    ///
    /// let builder = StreamsBuilder::new();
    /// builder.stream("in", Consumed::with(Str, Str)).to("out", Produced::with(Str, Str));
    /// let text = builder.build()?.describe();
    /// assert!(text.contains("Source: KSTREAM-SOURCE-0000000000 (topics: [in])"));
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn describe(&self) -> String {
        describe::describe(&self.0)
    }

    /// The smallest grace period of any windowed aggregate or join of streams, in milliseconds.
    /// That of sessions includes their gap.
    pub(crate) fn min_grace(&self) -> Option<i64> {
        self.0.min_grace
    }

    /// Whether some results are sent only when a window or a grace period has ended.
    pub(crate) fn has_final_results(&self) -> bool {
        self.0.has_final_results
    }

    /// The operators that records pass one by one, because two paths behind them lead to the same
    /// place. All others take a batch at a time.
    pub fn one_by_one(&self) -> Vec<&str> {
        self.0
            .nodes
            .iter()
            .filter(|node| node.traits.by_record)
            .map(|node| &*node.name)
            .collect()
    }
}

impl fmt::Debug for Topology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe())
    }
}
