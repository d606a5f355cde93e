//! The operators of a topology with their places, as Java's `InternalTopologyBuilder` collects
//! them.

use super::{TopicPattern, batching, describe, timing};
use crate::{
    model::{
        error::{Error, Failure},
        record::{Decoded, InputRecord},
    },
    processing::{
        engine::{Concurrency, NodeFactory, NodeTraits},
        worker::Workers,
    },
    state::store::StoreSpec,
};
use client::TopicPartition;
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

/// Everything that a task needs to know about its topology.
#[derive(Clone, Default)]
pub(crate) struct Plan {
    pub(crate) nodes: Vec<PlanNode>,
    /// In the order in which tasks flush them.
    pub(crate) stores: Vec<StoreSpec>,
    pub(crate) globals: Vec<GlobalSource>,
    pub(crate) min_grace: Option<i64>,
    pub(crate) has_final_results: bool,
    /// Set if these take the place of the operators.
    pub(crate) workers: Option<Workers>,
}

impl Plan {
    /// The operators that tasks run: those of one sub-topology, or all.
    pub(crate) fn members(&self, subtopology: Option<usize>) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|at| self.nodes[*at].make.is_some())
            .filter(|at| subtopology.is_none_or(|group| group == self.nodes[*at].group))
            .collect()
    }

    /// The stores of these operators, in the order in which tasks flush them.
    pub(crate) fn stores_of(&self, members: &[usize]) -> Vec<StoreSpec> {
        let uses = |store: &StoreSpec| {
            members
                .iter()
                .any(|at| self.nodes[*at].stores.contains(&store.name))
        };
        self.stores
            .iter()
            .filter(|store| uses(store))
            .cloned()
            .collect()
    }
}

/// A global table: its topic and its store.
#[derive(Clone)]
pub(crate) struct GlobalSource {
    pub(crate) topic: Arc<str>,
    pub(crate) store: Arc<str>,
    pub(crate) timestamps: Timestamps,
    pub(crate) check: CheckRecord,
}

/// Reads a record of a topic with the serdes of its table, to find out whether that works. Returns
/// what to store.
pub(crate) type CheckRecord =
    Arc<dyn Fn(&str, &InputRecord) -> Result<InputRecord, Failure> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct PlanNode {
    pub(crate) name: Arc<str>,
    pub(crate) kind: PlanKind,
    pub(crate) parents: Vec<usize>,
    pub(crate) children: Vec<usize>,
    pub(crate) stores: Vec<Arc<str>>,
    /// Those of its stores that it has brought itself.
    pub(crate) owned: Vec<Arc<str>>,
    pub(crate) role: Role,
    /// `None` for the operators of a global table, which no task runs.
    pub(crate) make: Option<NodeFactory>,
    /// The sub-topology that it belongs to.
    pub(crate) group: usize,
    pub(crate) traits: NodeTraits,
}

/// What planning must know of an operator besides its stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Plain,
    /// Reads the stores of other operators as they are when its record comes.
    Lookup,
    /// Brings the two sides of a join of tables together.
    TableJoin,
    /// Groups the rows of a table by another key.
    Regroup,
    /// Goes by watermarks, although its store has no windows.
    EventTime,
    /// Makes a stream of the final results of windows.
    FinalResults,
    Async(Concurrency),
    /// A sink with a user's partitioner.
    Partitioner,
}

#[derive(Clone)]
pub(crate) enum PlanKind {
    Source {
        topics: Vec<SourceTopic>,
        /// Finds the topics, in `Topology::matching`.
        pattern: Option<TopicPattern>,
        timestamps: Timestamps,
    },
    Processor {
        /// Whether it may look at the clock between two records.
        sees_time: bool,
    },
    Sink(SinkTopic),
}

/// A topic that a source reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceTopic {
    pub(crate) name: Arc<str>,
    /// Whether the application owns the topic, so that its name begins with the application's.
    pub(crate) internal: bool,
    /// How many partitions an internal topic must have. Without it, as many as the topics before
    /// it.
    pub(crate) partitions: Option<u32>,
}

impl SourceTopic {
    /// A topic of somebody else.
    pub(crate) fn external(name: &str) -> Self {
        Self {
            name: name.into(),
            internal: false,
            partitions: None,
        }
    }

    /// A topic that the application owns.
    pub(crate) fn internal(name: String) -> Self {
        Self {
            name: name.into(),
            internal: true,
            partitions: None,
        }
    }

    pub(crate) fn full_name(&self, application_id: &str) -> Arc<str> {
        if self.internal {
            format!("{application_id}-{}", self.name).into()
        } else {
            Arc::clone(&self.name)
        }
    }
}

/// Where a sink writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SinkTopic {
    One(SourceTopic),
    /// Chosen for each record.
    Chosen,
}

/// How a source finds the time of a record: from its topic, the record and the largest time of its
/// partition so far. A negative time skips the record. Only an outage is an error.
pub(crate) type Timestamps = Option<
    Arc<dyn Fn(&TopicPartition, &InputRecord, i64) -> Result<(i64, Decoded), Error> + Send + Sync>,
>;

/// Collects the operators in the order in which the graph is written out.
#[derive(Default)]
pub(crate) struct Builder {
    nodes: Vec<PlanNode>,
    index: HashMap<Arc<str>, usize>,
    stores: HashMap<Arc<str>, StoreSpec>,
    globals: Vec<GlobalSource>,
    pub(crate) problems: Vec<String>,
    /// Whether stores and topics may have generated names.
    generated_names: bool,
    names_are_missing: bool,
}

impl Builder {
    pub(crate) fn new(generated_names: bool) -> Self {
        Self {
            generated_names,
            ..Self::default()
        }
    }

    /// Notes that a store or topic has a generated name, which changes when an operator is added
    /// before it. `call` gives it one of its own.
    pub(crate) fn unnamed(&mut self, what: &str, call: &str) {
        if !self.generated_names {
            self.names_are_missing = true;
            self.problems.push(format!(
                "{what} has no name of its own, which `{call}` gives"
            ));
        }
    }

    fn add(&mut self, name: &str, kind: PlanKind, make: Option<NodeFactory>, parents: &[String]) {
        let name: Arc<str> = name.into();
        let parents: Vec<usize> = parents
            .iter()
            .filter_map(|parent| self.index.get(&**parent).copied())
            .collect();
        let at = self.nodes.len();
        for parent in &parents {
            self.nodes[*parent].children.push(at);
        }

        if self.index.insert(Arc::clone(&name), at).is_some() {
            self.problems
                .push(format!("two operators are named `{name}`"));
        }

        let node = PlanNode {
            name,
            kind,
            parents,
            children: Vec::new(),
            stores: Vec::new(),
            make,
            group: 0,
            owned: Vec::new(),
            role: Role::Plain,
            traits: NodeTraits::default(),
        };
        self.nodes.push(node);
    }

    pub(crate) fn set_role(&mut self, name: &str, role: Role) {
        self.nodes[self.index[name]].role = role;
    }

    /// A source whose topics are found by a pattern.
    pub(crate) fn pattern_source(
        &mut self,
        name: &str,
        pattern: &str,
        timestamps: Timestamps,
        make: NodeFactory,
    ) {
        let pattern = TopicPattern::new(pattern)
            .map_err(|problem| self.problems.push(problem))
            .ok();
        self.add(
            name,
            PlanKind::Source {
                topics: Vec::new(),
                pattern,
                timestamps,
            },
            Some(make),
            &[],
        );
    }

    pub(crate) fn source(
        &mut self,
        name: &str,
        topics: Vec<SourceTopic>,
        timestamps: Timestamps,
        make: NodeFactory,
    ) {
        self.add(
            name,
            PlanKind::Source {
                topics,
                pattern: None,
                timestamps,
            },
            Some(make),
            &[],
        );
    }

    pub(crate) fn processor(
        &mut self,
        name: &str,
        make: NodeFactory,
        parents: &[String],
        stores: Vec<StoreSpec>,
    ) {
        self.add(
            name,
            PlanKind::Processor { sees_time: false },
            Some(make),
            parents,
        );
        self.own_stores(name, stores);
    }

    /// A processor that a user has written.
    pub(crate) fn user_processor(&mut self, name: &str, make: NodeFactory, parents: &[String]) {
        self.add(
            name,
            PlanKind::Processor { sees_time: true },
            Some(make),
            parents,
        );
        self.set_role(name, Role::Lookup);
    }

    pub(crate) fn sink(
        &mut self,
        name: &str,
        topic: SinkTopic,
        make: NodeFactory,
        parents: &[String],
    ) {
        self.add(name, PlanKind::Sink(topic), Some(make), parents);
    }

    /// A global table: the source and the processor that Java has for it, and what fills its store.
    pub(crate) fn global(
        &mut self,
        source: &str,
        processor: &str,
        store: &StoreSpec,
        table: GlobalSource,
    ) {
        let topics = vec![SourceTopic::external(&table.topic)];
        self.add(
            source,
            PlanKind::Source {
                topics,
                pattern: None,
                timestamps: None,
            },
            None,
            &[],
        );
        self.add(
            processor,
            PlanKind::Processor { sees_time: false },
            None,
            &[source.to_owned()],
        );
        self.globals.push(table);
        self.own_stores(processor, vec![store.clone()]);
    }

    /// Adds a store, or another user of the same one: copies of a store share the text of their
    /// name.
    pub(crate) fn add_store(&mut self, store: StoreSpec) {
        let is_same = |known: &StoreSpec| *known == store && Arc::ptr_eq(&known.name, &store.name);
        if self
            .stores
            .get(&store.name)
            .is_some_and(|known| !is_same(known))
        {
            self.problems
                .push(format!("two different stores are named `{}`", store.name));
        }
        self.stores.insert(Arc::clone(&store.name), store);
    }

    fn own_stores(&mut self, processor: &str, stores: Vec<StoreSpec>) {
        let names: Vec<String> = stores.iter().map(|store| store.name.to_string()).collect();
        for store in stores {
            self.nodes[self.index[processor]]
                .owned
                .push(Arc::clone(&store.name));
            self.add_store(store);
        }
        self.connect(processor, &names);
    }

    /// Lets a processor use stores.
    pub(crate) fn connect(&mut self, processor: &str, stores: &[String]) {
        let at = self.index[processor];
        for store in stores {
            let store: Arc<str> = store.as_str().into();
            if !self.nodes[at].stores.contains(&store) {
                self.nodes[at].stores.push(store);
            }
        }
    }

    /// A record goes to one source only, so two sources of a topic are refused, as in Java. Global
    /// tables are read apart.
    fn check_sources(&mut self) {
        let mut seen = HashSet::new();
        for node in self.nodes.iter().filter(|node| node.make.is_some()) {
            let PlanKind::Source { topics, .. } = &node.kind else {
                continue;
            };
            for SourceTopic { name, internal, .. } in topics {
                if seen.insert((Arc::clone(name), *internal)) {
                    continue;
                }
                self.problems.push(if *internal {
                    format!("two repartitions use the topic `{name}`")
                } else {
                    format!(
                        "the topic `{name}` is read twice; read it once, and get the other \
                         stream or table from that with `KTable::to_stream` or \
                         `KStream::to_table`"
                    )
                });
            }
        }
    }

    pub(crate) fn finish(mut self) -> Result<Plan, Vec<String>> {
        self.check_sources();
        for node in &self.nodes {
            for store in node
                .stores
                .iter()
                .filter(|store| !self.stores.contains_key(*store))
            {
                self.problems.push(format!(
                    "`{}` uses the store `{store}`, which does not exist",
                    node.name
                ));
            }
        }

        if self.names_are_missing {
            self.problems
                .push("`StreamsBuilder::generated_names` allows generated names".to_owned());
        }

        if !self.problems.is_empty() {
            return Err(self.problems);
        }
        self.number_groups();

        let mut plan = Plan {
            nodes: self.nodes,
            globals: self.globals,
            ..Plan::default()
        };
        let mut seen = HashSet::new();

        for node in &plan.nodes {
            for store in describe::java_set(&node.stores) {
                let global = plan.globals.iter().any(|global| &*global.store == store);
                if seen.insert(store.to_owned()) && !global {
                    plan.stores.extend(self.stores.remove(store));
                }
            }
        }

        batching::annotate(&mut plan);
        timing::annotate(&mut plan);
        Ok(plan)
    }

    /// Operators that are connected, or share a store, are one sub-topology. They are numbered by
    /// their first operator.
    fn number_groups(&mut self) {
        let mut root: Vec<usize> = (0..self.nodes.len()).collect();
        fn find(root: &[usize], mut at: usize) -> usize {
            while root[at] != at {
                at = root[at];
            }
            at
        }
        let mut users: HashMap<Arc<str>, usize> = HashMap::new();

        for at in 0..self.nodes.len() {
            let mut others = self.nodes[at].parents.clone();
            for store in &self.nodes[at].stores {
                if !self.globals.iter().any(|global| global.store == *store) {
                    others.push(*users.entry(Arc::clone(store)).or_insert(at));
                }
            }
            for other in others {
                let left = find(&root, at);
                let right = find(&root, other);
                root[left.max(right)] = left.min(right);
            }
        }

        let mut numbers = HashMap::new();
        for at in 0..self.nodes.len() {
            let next = numbers.len();
            self.nodes[at].group = *numbers.entry(find(&root, at)).or_insert(next);
        }
    }
}
