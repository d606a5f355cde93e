//! Pure: finds out which sub-topologies must stay aligned with which, from the way records flow
//! between them.
//!
//! Order matters to a sub-topology that has windows or versions, or that looks records up in a
//! store which another input fills. It also matters to all that write to such a one. Joins of
//! tables end with the same result in any order.
//!
//! Tasks are aligned by strongly connected *component*: one sub-topology, or a cycle of them. A
//! component has the id of its first sub-topology.

use super::layout::id_of;
use crate::{
    processing::topology::{PlanKind, Role, Subtopology, Topology},
    state::store::StoreKind,
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

/// The shortest slice of a cycle. Each slice costs a round trip to the brokers.
const MIN_SLICE_MS: i64 = 500;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dataflow {
    /// The components whose results must reach their readers in the order of time.
    pub(crate) ordered: BTreeSet<i32>,
    /// The components that wait for the writers of their repartition topics.
    pub(crate) readers: HashMap<i32, Reader>,
    /// The sub-topologies that somebody waits for. They commit often, because that shows how far
    /// they are.
    pub(crate) awaited: BTreeSet<i32>,
    /// Whether one of these has state.
    pub(crate) awaits_state: bool,
    /// The components that read what they write, as far as order matters to them.
    pub(crate) cycles: BTreeMap<i32, Cycle>,
    /// The components that look rows up, with their topics of others. They wait for the known
    /// writers of these, too.
    pub(crate) lookups: HashMap<i32, BTreeSet<Arc<str>>>,
    /// How far in stream time a cycle goes on before it waits for its own records.
    pub(crate) slice_ms: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reader {
    /// The repartition topics that are not idle only because they are empty.
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// All sub-topologies from which records come to these topics.
    pub(crate) upstream: BTreeSet<i32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cycle {
    parts: BTreeSet<i32>,
    /// The topics that it both writes and reads.
    pub(crate) topics: BTreeSet<Arc<str>>,
}

/// What is known of one sub-topology.
struct Traits {
    /// Its repartition topics that do not come from itself.
    reader: Reader,
    /// The others.
    loops: BTreeSet<Arc<str>>,
    /// Itself, and all from which records come to it.
    ancestry: BTreeSet<i32>,
    has_state: bool,
    /// Whether records can be too late for it.
    has_time: bool,
    /// Whether the order between its inputs matters.
    is_join: bool,
    looks_up: bool,
}

impl Dataflow {
    /// With `orders_results`, order also matters to the readers of the output topics.
    pub(crate) fn of(topology: &Topology, parts: &[Subtopology], orders_results: bool) -> Self {
        let all: BTreeMap<i32, Traits> = parts
            .iter()
            .map(|part| (id_of(part), Traits::of(topology, part, parts)))
            .collect_map();

        // Records may pass several cycles, and be out of order before.
        let slice_ms = (topology.min_grace().unwrap_or(0) / 4).max(MIN_SLICE_MS);
        let mut dataflow = Self {
            cycles: cycles(&all),
            slice_ms,
            ..Self::default()
        };
        let mut ordered = BTreeSet::new();

        for (id, traits) in &all {
            if orders_results || dataflow.cycles.contains_key(&dataflow.component(*id)) {
                ordered.extend(&traits.ancestry);
            } else if traits.is_join || traits.has_time {
                ordered.extend(&traits.reader.upstream);
            }
        }

        dataflow.ordered = ordered
            .iter()
            .map(|part| dataflow.component(*part))
            .collect();
        for (
            id,
            Traits {
                reader, is_join, ..
            },
        ) in &all
        {
            if !reader.topics.is_empty() && (*is_join || ordered.contains(id)) {
                let of_component = dataflow.readers.entry(dataflow.component(*id)).or_default();
                of_component.topics.extend(reader.topics.iter().cloned());
                of_component.upstream.extend(&reader.upstream);
                dataflow.awaited.extend(&reader.upstream);
            }
        }

        for (id, traits) in all
            .iter()
            .filter(|(_, traits)| traits.is_join && traits.looks_up)
        {
            let before = parts
                .iter()
                .filter(|part| traits.ancestry.contains(&id_of(part)));
            let sources = before.flat_map(|part| &part.sources).cloned();
            dataflow
                .lookups
                .entry(dataflow.component(*id))
                .or_default()
                .extend(sources);
        }

        dataflow.awaits_state = dataflow.awaited.iter().any(|part| all[part].has_state);
        dataflow
    }

    pub(crate) fn component(&self, subtopology: i32) -> i32 {
        let cycle = self
            .cycles
            .iter()
            .find(|(_, cycle)| cycle.parts.contains(&subtopology));
        cycle.map_or(subtopology, |(component, _)| *component)
    }

    /// The sub-topologies of a component.
    pub(crate) fn parts(&self, component: i32) -> BTreeSet<i32> {
        self.cycles
            .get(&component)
            .map_or_else(|| [component].into(), |cycle| cycle.parts.clone())
    }
}

impl Traits {
    fn of(topology: &Topology, part: &Subtopology, parts: &[Subtopology]) -> Self {
        let mut reader = Reader::default();
        let mut loops = BTreeSet::new();
        let mut ancestry = BTreeSet::from([id_of(part)]);
        for repartition in &part.repartition_sources {
            let upstream = upstream_of(&repartition.topic, parts);
            ancestry.extend(&upstream);
            if upstream.contains(&id_of(part)) {
                loops.insert(Arc::clone(&repartition.topic));
            } else {
                reader.topics.insert(Arc::clone(&repartition.topic));
                reader.upstream.extend(upstream);
            }
        }

        let plan = &topology.0;
        let members = plan.members(Some(part.id));
        let stores = plan.stores_of(&members);
        let has_time = stores
            .iter()
            .any(|store| !matches!(store.kind, StoreKind::KeyValue | StoreKind::Plain))
            || members
                .iter()
                .any(|at| plan.nodes[*at].role == Role::EventTime);
        let looks_up = members.iter().map(|at| &plan.nodes[*at]).any(|node| {
            let is_of_program = matches!(node.kind, PlanKind::Processor { sees_time: true });
            !node.stores.is_empty() && (node.role == Role::Lookup || is_of_program)
        });
        let is_join = (has_time || looks_up) && part.inputs().count() > 1;
        Self {
            reader,
            loops,
            ancestry,
            has_state: !stores.is_empty(),
            has_time,
            is_join,
            looks_up,
        }
    }
}

/// Finds the cycles that must stay aligned. That of a join by a foreign key need not, unless
/// windows depend on it: its results follow the tables with a delay in a live run, too.
fn cycles(all: &BTreeMap<i32, Traits>) -> BTreeMap<i32, Cycle> {
    let mut cycles = BTreeMap::new();
    for (id, traits) in all.iter().filter(|(_, traits)| !traits.loops.is_empty()) {
        let parts: BTreeSet<i32> = traits
            .ancestry
            .iter()
            .copied()
            .filter(|other| all[other].ancestry.contains(id))
            .collect_set();
        let topics: BTreeSet<Arc<str>> = parts
            .iter()
            .flat_map(|part| &all[part].loops)
            .cloned()
            .collect_set();
        let has_streams = topics.iter().any(|topic| topic.ends_with("-repartition"));
        let mut behind = all.values().filter(|other| other.ancestry.contains(id));
        if parts.first() == Some(id)
            && behind.any(|other| other.has_time || (other.is_join && has_streams))
        {
            cycles.insert(*id, Cycle { parts, topics });
        }
    }
    cycles
}

fn upstream_of(topic: &Arc<str>, parts: &[Subtopology]) -> BTreeSet<i32> {
    let mut upstream = BTreeSet::new();
    let mut topics = vec![topic];
    while let Some(topic) = topics.pop() {
        for writer in parts
            .iter()
            .filter(|part| part.repartition_sinks.contains(topic))
        {
            if upstream.insert(id_of(writer)) {
                topics.extend(
                    writer
                        .repartition_sources
                        .iter()
                        .map(|repartition| &repartition.topic),
                );
            }
        }
    }
    upstream
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Tumbling, prelude::*, serde::Str};
    use std::time::Duration;

    /// Expects the ordered sub-topologies, the readers that wait, and those that they wait for.
    #[track_caller]
    fn check(write: impl FnOnce(&StreamsBuilder, KStream<String, String>), expected: [&[i32]; 3]) {
        let builder = StreamsBuilder::new();
        write(
            &builder,
            builder
                .stream("in", Consumed::with(Str, Str))
                .select_key(|_, value| value.clone()),
        );

        let topology = builder.build().unwrap();
        let Dataflow {
            ordered,
            readers,
            awaited,
            ..
        } = Dataflow::of(&topology, &topology.subtopologies("app"), false);
        assert_eq!(
            [ordered, readers.into_keys().collect(), awaited].map(Vec::from_iter),
            expected
        );
    }

    fn table(builder: &StreamsBuilder, name: &str) -> KTable<String, String> {
        builder.table(name, Consumed::with(Str, Str), Materialized::named(name))
    }

    #[test]
    fn a_count_needs_no_order_and_windows_do() {
        let grouped =
            |stream: KStream<String, String>| stream.group_by_key(Grouped::with(Str, Str));
        check(
            |_, stream| drop(grouped(stream).count(Materialized::named("n"))),
            [&[], &[], &[]],
        );

        let minutes = Tumbling::of(Duration::from_secs(60));
        check(
            |_, stream| {
                drop(
                    grouped(stream)
                        .windowed_by(minutes)
                        .count(Materialized::named("n")),
                );
            },
            [&[0], &[], &[]],
        );
    }

    #[test]
    fn a_join_waits_for_the_side_that_is_repartitioned() {
        let join = |builder: &StreamsBuilder, stream: KStream<String, String>| {
            stream.join(
                &table(builder, "t"),
                Joined::with(Str, Str).name("j"),
                |_, value, _| value.clone(),
            );
        };
        check(join, [&[0], &[1], &[0]]);
    }

    #[test]
    fn a_stream_that_is_joined_with_itself_is_a_cycle() {
        let builder = StreamsBuilder::new();
        let stream = builder.stream("in", Consumed::with(Str, Str));
        let windows = crate::JoinWindows::of(Duration::ZERO);
        let joined = crate::StreamJoined::with(Str, Str, Str).name("j");
        stream.select_key(|_, value| value.clone()).join_stream(
            &stream,
            windows,
            joined,
            |_, left, _| left.clone(),
        );

        let topology = builder.build().unwrap();
        let dataflow = Dataflow::of(&topology, &topology.subtopologies("app"), false);
        assert_eq!(
            dataflow.cycles[&0].topics,
            ["app-j-left-repartition".into()].into()
        );
        assert_eq!((dataflow.ordered, dataflow.readers.len()), ([0].into(), 0));
    }

    #[test]
    fn a_join_by_a_foreign_key_needs_no_order() {
        let join = |builder: &StreamsBuilder, _| {
            let store = Materialized::named("homes").values(Str);
            let people = table(builder, "people").named("homes");
            people.join_foreign(
                &table(builder, "cities"),
                |_, city| Some(city.clone()),
                store,
                |_, city| city.clone(),
            );
        };
        check(join, [&[], &[], &[]]);
    }
}
