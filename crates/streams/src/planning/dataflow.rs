//! Pure: finds out which sub-topologies must keep pace with which, from the way records flow between them.
//!
//! Order matters to a sub-topology that has windows or versions, or that looks records up in a store which another input
//! fills. It also matters to all that write to such a one. Joins of tables end with the same result in any order.
//!
//! What keeps pace as one is a *unit*: a sub-topology, or a circle of them. A unit has the id of its first sub-topology.

use super::layout::id_of;
use crate::{
    processing::topology::{PlanKind, Role, Subtopology, Topology},
    state::store::StoreKind,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The shortest span of a circle. Each span costs a round trip to the brokers.
const MIN_SPAN_MS: i64 = 500;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flow {
    /// The units whose results must reach their readers in the order of time.
    pub(crate) ordered: BTreeSet<i32>,
    /// The units that wait for the writers of their repartition topics.
    pub(crate) readers: BTreeMap<i32, Reader>,
    /// The sub-topologies that somebody waits for. They commit often, because that shows how far they are.
    pub(crate) awaited: BTreeSet<i32>,
    /// Whether one of these has state.
    pub(crate) awaits_state: bool,
    /// The units that read what they write, as far as order matters to them.
    pub(crate) circles: BTreeMap<i32, Circle>,
    /// How far in stream time a circle goes on before it waits for its own records.
    pub(crate) span_ms: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reader {
    /// The repartition topics that are not idle only because they are empty.
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// All sub-topologies from which records come to these topics.
    pub(crate) upstream: BTreeSet<i32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Circle {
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
}

impl Flow {
    pub(crate) fn of(topology: &Topology, parts: &[Subtopology]) -> Self {
        let all: BTreeMap<i32, Traits> =
            parts.iter().map(|part| (id_of(part), Traits::of(topology, part, parts))).collect();
        // Records may pass several circles, and be out of order before.
        let span_ms = (topology.min_grace().unwrap_or(0) / 4).max(MIN_SPAN_MS);
        let mut flow = Self { circles: circles(&all), span_ms, ..Self::default() };
        let mut ordered = BTreeSet::new();
        for (id, traits) in &all {
            if flow.circles.contains_key(&flow.unit(*id)) {
                ordered.extend(&traits.ancestry);
            } else if traits.is_join || traits.has_time {
                ordered.extend(&traits.reader.upstream);
            }
        }
        flow.ordered = ordered.iter().map(|part| flow.unit(*part)).collect();
        for (id, Traits { reader, is_join, .. }) in &all {
            if !reader.topics.is_empty() && (*is_join || ordered.contains(id)) {
                let of_unit = flow.readers.entry(flow.unit(*id)).or_default();
                of_unit.topics.extend(reader.topics.iter().cloned());
                of_unit.upstream.extend(&reader.upstream);
                flow.awaited.extend(&reader.upstream);
            }
        }
        flow.awaits_state = flow.awaited.iter().any(|part| all[part].has_state);
        flow
    }

    pub(crate) fn unit(&self, subtopology: i32) -> i32 {
        let circle = self.circles.iter().find(|(_, circle)| circle.parts.contains(&subtopology));
        circle.map_or(subtopology, |(unit, _)| *unit)
    }

    /// The sub-topologies of a unit.
    pub(crate) fn parts(&self, unit: i32) -> BTreeSet<i32> {
        self.circles.get(&unit).map_or_else(|| [unit].into(), |circle| circle.parts.clone())
    }
}

impl Traits {
    fn of(topology: &Topology, part: &Subtopology, parts: &[Subtopology]) -> Self {
        let (mut reader, mut loops, mut ancestry) =
            (Reader::default(), BTreeSet::new(), BTreeSet::from([id_of(part)]));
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
        let has_time =
            stores.iter().any(|store| !matches!(store.kind, StoreKind::KeyValue | StoreKind::Plain));
        let looks_up = members.iter().map(|at| &plan.nodes[*at]).any(|node| {
            let is_of_program = matches!(node.kind, PlanKind::Processor { sees_time: true });
            !node.stores.is_empty() && (node.role == Role::Lookup || is_of_program)
        });
        let is_join = (has_time || looks_up) && part.inputs().count() > 1;
        Self { reader, loops, ancestry, has_state: !stores.is_empty(), has_time, is_join }
    }
}

/// Finds the circles that must keep pace. That of a join by a foreign key need not, unless windows depend on it: its
/// results follow the tables with a delay in a live run, too.
fn circles(all: &BTreeMap<i32, Traits>) -> BTreeMap<i32, Circle> {
    let mut circles = BTreeMap::new();
    for (id, traits) in all.iter().filter(|(_, traits)| !traits.loops.is_empty()) {
        let parts: BTreeSet<i32> =
            traits.ancestry.iter().copied().filter(|other| all[other].ancestry.contains(id)).collect();
        let topics: BTreeSet<Arc<str>> = parts.iter().flat_map(|part| &all[part].loops).cloned().collect();
        let has_streams = topics.iter().any(|topic| topic.ends_with("-repartition"));
        let mut behind = all.values().filter(|other| other.ancestry.contains(id));
        if parts.first() == Some(id) && behind.any(|other| other.has_time || (other.is_join && has_streams)) {
            circles.insert(*id, Circle { parts, topics });
        }
    }
    circles
}

fn upstream_of(topic: &Arc<str>, parts: &[Subtopology]) -> BTreeSet<i32> {
    let (mut upstream, mut topics) = (BTreeSet::new(), vec![topic]);
    while let Some(topic) = topics.pop() {
        for writer in parts.iter().filter(|part| part.repartition_sinks.contains(topic)) {
            if upstream.insert(id_of(writer)) {
                topics.extend(writer.repartition_sources.iter().map(|repartition| &repartition.topic));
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
        write(&builder, builder.stream("in", Consumed::with(Str, Str)).select_key(|_, value| value.clone()));
        let topology = builder.build().unwrap();
        let Flow { ordered, readers, awaited, .. } = Flow::of(&topology, &topology.subtopologies("app"));
        assert_eq!([ordered, readers.into_keys().collect(), awaited].map(Vec::from_iter), expected);
    }

    fn table(builder: &StreamsBuilder, name: &str) -> KTable<String, String> {
        builder.table(name, Consumed::with(Str, Str), Materialized::named(name))
    }

    #[test]
    fn a_count_needs_no_order_and_windows_do() {
        let grouped = |stream: KStream<String, String>| stream.group_by_key(Grouped::with(Str, Str));
        check(|_, stream| drop(grouped(stream).count(Materialized::named("n"))), [&[], &[], &[]]);
        let minutes = Tumbling::of(Duration::from_secs(60));
        check(
            |_, stream| drop(grouped(stream).windowed_by(minutes).count(Materialized::named("n"))),
            [&[0], &[], &[]],
        );
    }

    #[test]
    fn a_join_waits_for_the_side_that_is_repartitioned() {
        let join = |builder: &StreamsBuilder, stream: KStream<String, String>| {
            stream.join(&table(builder, "t"), Joined::with(Str, Str).name("j"), |_, value, _| value.clone());
        };
        check(join, [&[0], &[1], &[0]]);
    }

    #[test]
    fn a_stream_that_is_joined_with_itself_is_a_circle() {
        let builder = StreamsBuilder::new();
        let stream = builder.stream("in", Consumed::with(Str, Str));
        let (windows, joined) =
            (crate::JoinWindows::of(Duration::ZERO), crate::StreamJoined::with(Str, Str, Str).name("j"));
        stream
            .select_key(|_, value| value.clone())
            .join_stream(&stream, windows, joined, |_, left, _| left.clone());
        let topology = builder.build().unwrap();
        let flow = Flow::of(&topology, &topology.subtopologies("app"));
        assert_eq!(flow.circles[&0].topics, ["app-j-left-repartition".into()].into());
        assert_eq!((flow.ordered, flow.readers.len()), ([0].into(), 0));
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
