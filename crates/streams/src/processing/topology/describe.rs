//! The text of Java's `TopologyDescription`, to the last character.

use super::{
    Plan, PlanKind, SinkTopic,
    java_order::{Tree, hash_set_order},
};
use base::ColdSort;
use std::{collections::BTreeMap, fmt::Write, sync::Arc};

/// Names in the order in which a Java program sees them in a set.
pub(crate) fn java_set(names: &[Arc<str>]) -> Vec<&str> {
    hash_set_order(names.iter().map(|name| &**name))
}

fn bracketed(names: &[Arc<str>]) -> String {
    format!("[{}]", java_set(names).join(", "))
}

/// What Java knows of an operator while it describes a sub-topology.
#[derive(Clone, Default)]
struct DescribedNode {
    /// How many paths lead down from here. Larger ones are printed first.
    size: usize,
    parents: Tree,
    children: Tree,
}

pub(super) fn describe(plan: &Plan) -> String {
    let mut groups: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (at, node) in plan.nodes.iter().enumerate() {
        groups.entry(node.group).or_default().push(at);
    }

    let mut described = vec![
        DescribedNode {
            size: 1,
            ..DescribedNode::default()
        };
        plan.nodes.len()
    ];

    let mut text = "Topologies:\n ".to_owned();
    for (group, members) in groups {
        let global = plan.nodes[members[0]].make.is_none();
        let order = arrange(plan, &members, &mut described);
        let suffix = if global {
            " for global store (will not generate tasks)"
        } else {
            ""
        };
        let _ = writeln!(text, "  Sub-topology: {group}{suffix}");
        for at in order {
            write_node(&mut text, plan, &described, at);
        }
        if !global {
            text.push('\n');
        }
    }
    text
}

/// Links the operators of a sub-topology as Java does, and gives the order in which they are
/// printed.
fn arrange(plan: &Plan, members: &[usize], described: &mut [DescribedNode]) -> Vec<usize> {
    let names: Vec<&str> = members.iter().map(|at| &*plan.nodes[*at].name).collect();
    let by_name = |name: &str| {
        members
            .iter()
            .copied()
            .find(|at| &*plan.nodes[*at].name == name)
    };

    for name in hash_set_order(hash_set_order(names)) {
        let Some(at) = by_name(name) else { continue };
        for parent in plan.nodes[at].parents.clone() {
            let sizes: Vec<usize> = described.iter().map(|node| node.size).collect();
            let before = |left: usize, right: usize| precedes(plan, &sizes, left, right);
            described[at].parents.insert(parent, &before);
            described[parent].children.insert(at, &before);
            grow(described, parent, sizes[at]);
        }
    }

    let sizes: Vec<usize> = described.iter().map(|node| node.size).collect();
    let mut order = members.to_vec();
    order.cold_sort_by(|left, right| {
        sizes[*right]
            .cmp(&sizes[*left])
            .then_with(|| plan.nodes[*left].name.cmp(&plan.nodes[*right].name))
    });
    order
}

fn precedes(plan: &Plan, sizes: &[usize], left: usize, right: usize) -> bool {
    (sizes[right], &plan.nodes[left].name) < (sizes[left], &plan.nodes[right].name)
}

fn grow(described: &mut [DescribedNode], at: usize, by: usize) {
    described[at].size += by;
    for parent in described[at].parents.elements() {
        grow(described, parent, by);
    }
}

fn write_node(text: &mut String, plan: &Plan, described: &[DescribedNode], at: usize) {
    let node = &plan.nodes[at];
    let names = |tree: &Tree| {
        let names: Vec<&str> = tree
            .elements()
            .into_iter()
            .map(|at| &*plan.nodes[at].name)
            .collect();
        if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        }
    };

    let down = names(&described[at].children);
    let up = names(&described[at].parents);
    let name = &node.name;
    let _ = match &node.kind {
        PlanKind::Source {
            pattern: Some(pattern),
            ..
        } => {
            writeln!(
                text,
                "    Source: {name} (topics: {})\n      --> {down}",
                pattern.as_str()
            )
        }
        PlanKind::Source { topics, .. } => {
            let topics: Vec<Arc<str>> =
                topics.iter().map(|topic| Arc::clone(&topic.name)).collect();
            writeln!(
                text,
                "    Source: {name} (topics: {})\n      --> {down}",
                bracketed(&topics)
            )
        }
        PlanKind::Processor { .. } => {
            let stores = bracketed(&node.stores);
            writeln!(
                text,
                "    Processor: {name} (stores: {stores})\n      --> {down}\n      <-- {up}"
            )
        }
        PlanKind::Sink(SinkTopic::One(topic)) => {
            writeln!(
                text,
                "    Sink: {name} (topic: {})\n      <-- {up}",
                topic.name
            )
        }
        PlanKind::Sink(SinkTopic::Chosen) => {
            writeln!(
                text,
                "    Sink: {name} (topic chosen for each record)\n      <-- {up}"
            )
        }
    };
}
