//! The calls of the DSL as a graph, before they become operators.
//!
//! A node of this graph may be written out as several operators (a repartition is a filter, a sink
//! and a source). Names are given when a method is called, by one counter, and operators are
//! written in the order of the calls; both decide about names of topics, so they follow Java's
//! `InternalStreamsBuilder`.

use super::{Builder, Plan, Role, SinkTopic, SourceTopic, Timestamps};
use crate::{
    model::{error::Error, sync::lock},
    processing::engine::NodeFactory,
    state::store::StoreSpec,
};
use base::ColdSort;
use std::{
    any::TypeId,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    sync::{Arc, Mutex, MutexGuard},
};

/// A node of the graph.
pub(crate) type GraphId = usize;

/// Writes a node out. It gets the names of the operators before it.
pub(crate) type Write = Box<dyn FnOnce(&mut Builder, &Site) + Send>;

/// Where a node is written.
pub(crate) struct Site {
    pub(crate) name: String,
    pub(crate) parents: Vec<String>,
    /// Whether a repartition may drop null keys, because nothing behind it has a use for them.
    pub(crate) drops_null_keys: bool,
}

struct GraphNode {
    name: String,
    priority: u32,
    parents: Vec<GraphId>,
    children: Vec<GraphId>,
    /// `None` when it has been written.
    write: Option<Write>,
    role: Option<Role>,
    /// The stores of other operators that it reads.
    reads: Vec<String>,
    /// What a stream's source reads: two calls with the same topics share one source.
    stream: Option<StreamSource>,
    /// How long its windows still take records in after their end.
    grace: Option<i64>,
    /// A join that has a use for null keys.
    keeps_null_keys: bool,
}

/// The topics of a source, and the types that it makes of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StreamSource {
    pub(crate) topics: Vec<String>,
    pub(crate) types: (TypeId, TypeId),
    /// The name of a source that runs steps. No other stream can share it.
    pub(crate) exclusive: Option<String>,
}

/// The graph of a builder, shared by all streams and tables that came from it.
#[derive(Clone, Default)]
pub(crate) struct Graph(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    nodes: Vec<GraphNode>,
    root_children: Vec<GraphId>,
    next_name: u32,
    next_priority: u32,
    problems: Vec<String>,
    min_grace: Option<i64>,
    has_final_results: bool,
    /// Stores and topics that got a generated name, with the calls that would have given one.
    unnamed: BTreeMap<String, &'static str>,
    /// Stores that belong to no operator.
    user_stores: Vec<StoreSpec>,
}

impl Graph {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        lock(&self.0)
    }

    /// The next generated name.
    pub(crate) fn generate(&self, prefix: &str) -> String {
        let mut inner = self.lock();
        inner.next_name += 1;
        format!("{prefix}{:010}", inner.next_name - 1)
    }

    /// Uses up numbers of names that nobody gets.
    pub(crate) fn skip_names(&self, count: u32) {
        self.lock().next_name += count;
    }

    /// The given name, or a generated one. A number is used up either way, as in Java.
    pub(crate) fn name(&self, given: Option<&str>, prefix: &str) -> String {
        let generated = self.generate(prefix);
        given.map_or(generated, str::to_owned)
    }

    /// The given name with a suffix, or a generated one.
    pub(crate) fn suffixed(&self, given: Option<&str>, suffix: &str, prefix: &str) -> String {
        let generated = self.generate(prefix);
        given.map_or(generated, |given| format!("{given}{suffix}"))
    }

    pub(crate) fn problem(&self, problem: impl Into<String>) {
        self.lock().problems.push(problem.into());
    }

    /// Notes that a store or topic has a generated name, which changes when an operator is added
    /// before it. `call` gives it one of its own.
    pub(crate) fn unnamed(&self, what: &str, call: &'static str) {
        self.lock().unnamed.insert(what.to_owned(), call);
    }

    pub(crate) fn add_store(&self, store: StoreSpec) {
        self.lock().user_stores.push(store);
    }

    /// Adds one operator with its own stores.
    pub(crate) fn processor(
        &self,
        name: &str,
        parents: &[GraphId],
        make: NodeFactory,
        stores: Vec<StoreSpec>,
    ) -> GraphId {
        self.add(name, parents, move |builder, site| {
            builder.processor(&site.name, make, &site.parents, stores);
        })
    }

    pub(crate) fn sink(
        &self,
        name: &str,
        parents: &[GraphId],
        topic: SinkTopic,
        make: NodeFactory,
    ) -> GraphId {
        self.add(name, parents, move |builder, site| {
            builder.sink(&site.name, topic, make, &site.parents);
        })
    }

    pub(crate) fn set_role(&self, id: GraphId, role: Role) {
        self.lock().nodes[id].role = Some(role);
    }

    /// Lets an operator read the stores of others.
    pub(crate) fn connect(&self, id: GraphId, stores: Vec<String>) {
        self.lock().nodes[id].reads = stores;
    }

    /// Adds a node that is several operators, or that depends on later calls of the DSL.
    pub(crate) fn add(
        &self,
        name: &str,
        parents: &[GraphId],
        write: impl FnOnce(&mut Builder, &Site) + Send + 'static,
    ) -> GraphId {
        self.add_boxed(name, parents, Box::new(write))
    }

    fn add_boxed(&self, name: &str, parents: &[GraphId], write: Write) -> GraphId {
        let mut inner = self.lock();
        let id = inner.nodes.len();

        // Java counts once for each parent.
        inner.next_priority += u32::try_from(parents.len().max(1)).unwrap_or(1);
        let node = GraphNode {
            name: name.to_owned(),
            priority: inner.next_priority,
            parents: Vec::new(),
            children: Vec::new(),
            write: Some(write),
            role: None,
            reads: Vec::new(),
            stream: None,
            grace: None,
            keeps_null_keys: false,
        };
        inner.nodes.push(node);
        if parents.is_empty() {
            inner.root_children.push(id);
        }
        for parent in parents {
            inner.link(*parent, id);
        }
        id
    }

    /// Adds the source of a stream.
    pub(crate) fn add_stream(
        &self,
        name: &str,
        mut stream: StreamSource,
        pattern: Option<String>,
        timestamps: Timestamps,
        make: NodeFactory,
    ) -> GraphId {
        let topics = stream
            .topics
            .iter()
            .map(|topic| SourceTopic::external(topic))
            .collect();
        let id = self.add(name, &[], move |builder, site| match pattern {
            Some(pattern) => builder.pattern_source(&site.name, &pattern, timestamps, make),
            None => builder.source(&site.name, topics, timestamps, make),
        });
        stream.topics.cold_sort();
        stream.topics.dedup();
        self.lock().nodes[id].stream = Some(stream);
        id
    }

    pub(crate) fn set_grace(&self, id: GraphId, grace: i64) {
        self.lock().nodes[id].grace = Some(grace);
        self.note_grace(grace);
    }

    /// Notes how late records may come for some windows or a join.
    pub(crate) fn note_grace(&self, grace: i64) {
        let mut inner = self.lock();
        inner.min_grace = Some(inner.min_grace.map_or(grace, |known| known.min(grace)));
    }

    /// Notes whether an operator sends results only when a window or a grace period has ended.
    pub(crate) fn note_final_results(&self, has_some: bool) {
        self.lock().has_final_results |= has_some;
    }

    /// The grace of the windows that a table is made of.
    pub(crate) fn grace(&self, id: GraphId) -> Option<i64> {
        let inner = self.lock();
        let mut next = vec![id];
        let mut seen = BTreeSet::new();
        let mut found = None;
        while let Some(id) = next.pop() {
            let node = &inner.nodes[id];
            match node.grace {
                Some(grace) => found = found.max(Some(grace)),
                None => next.extend(
                    node.parents
                        .iter()
                        .copied()
                        .filter(|parent| seen.insert(*parent)),
                ),
            }
        }
        found
    }

    pub(crate) fn keep_null_keys(&self, id: GraphId) {
        self.lock().nodes[id].keeps_null_keys = true;
    }

    /// Writes everything out. `generated_names` allows stores and topics without a name of their
    /// own.
    pub(crate) fn build(&self, generated_names: bool) -> Result<Plan, Error> {
        let mut inner = self.lock();
        inner.merge_sources();
        let mut builder = Builder::new(generated_names);
        builder.problems.append(&mut inner.problems);
        for (what, call) in std::mem::take(&mut inner.unnamed) {
            builder.unnamed(&what, call);
        }
        for store in std::mem::take(&mut inner.user_stores) {
            builder.add_store(store);
        }

        inner.write(&mut builder);
        let plan = builder.finish().map_err(Error::Topology)?;
        Ok(Plan {
            min_grace: inner.min_grace,
            has_final_results: inner.has_final_results,
            ..plan
        })
    }
}

impl Inner {
    fn link(&mut self, parent: GraphId, child: GraphId) {
        if !self.nodes[parent].children.contains(&child) {
            self.nodes[parent].children.push(child);
        }
        if !self.nodes[child].parents.contains(&parent) {
            self.nodes[child].parents.push(parent);
        }
    }

    /// Gives what hangs on the second source of a topic to the first.
    fn merge_sources(&mut self) {
        let mut sources: Vec<GraphId> = Vec::new();
        for id in self.root_children.clone() {
            let Some(stream) = self.nodes[id].stream.clone() else {
                continue;
            };
            let shared = |other: &&GraphId| {
                let other = self.nodes[**other].stream.as_ref();
                other.is_some_and(|other| {
                    other
                        .topics
                        .iter()
                        .any(|topic| stream.topics.contains(topic))
                })
            };

            let Some(first) = sources.iter().find(shared).copied() else {
                sources.push(id);
                continue;
            };

            let topics = stream.topics.join(", ");
            if self.nodes[first]
                .stream
                .as_ref()
                .is_none_or(|other| other.topics != stream.topics)
            {
                self.problems.push(format!(
                    "two sources read {topics} together with different other topics"
                ));
            } else if self.nodes[first].stream.as_ref() != Some(&stream) {
                self.problems
                    .push(format!("two sources read {topics} as different types"));
            }

            self.root_children.retain(|child| *child != id);
            for child in std::mem::take(&mut self.nodes[id].children) {
                for parent in &mut self.nodes[child].parents {
                    if *parent == id {
                        *parent = first;
                    }
                }
                self.nodes[first].children.push(child);
            }
        }
    }

    fn write(&mut self, builder: &mut Builder) {
        let mut next: BinaryHeap<Reverse<(u32, GraphId)>> = BinaryHeap::new();
        next.extend(
            self.root_children
                .iter()
                .map(|id| Reverse((self.nodes[*id].priority, *id))),
        );

        while let Some(Reverse((_, id))) = next.pop() {
            let ready = self.nodes[id]
                .parents
                .iter()
                .all(|parent| self.nodes[*parent].write.is_none());
            let Some(write) = self.nodes[id].write.take_if(|_| ready) else {
                continue;
            };

            let GraphNode {
                name,
                parents,
                children,
                role,
                reads,
                ..
            } = &self.nodes[id];

            let parents = parents
                .iter()
                .map(|parent| self.nodes[*parent].name.clone())
                .collect();
            let drops_null_keys = !self.null_keys_are_kept_behind(id);
            write(
                builder,
                &Site {
                    name: name.clone(),
                    parents,
                    drops_null_keys,
                },
            );
            builder.connect(name, reads);
            if let Some(role) = role {
                builder.set_role(name, *role);
            }

            next.extend(
                children
                    .iter()
                    .map(|id| Reverse((self.nodes[*id].priority, *id))),
            );
        }
    }

    fn null_keys_are_kept_behind(&self, id: GraphId) -> bool {
        let mut seen = BTreeSet::from([id]);
        let mut next = vec![id];
        while let Some(id) = next.pop() {
            for child in &self.nodes[id].children {
                if self.nodes[*child].keeps_null_keys {
                    return true;
                }
                if seen.insert(*child) {
                    next.push(*child);
                }
            }
        }
        false
    }
}
