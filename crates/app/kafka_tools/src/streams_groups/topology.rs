//! `--describe --topology`: the processors of an application, from a broker that stores them
//! (KIP-1331).
use super::print_error;
use crate::{Stop, render::join};
use ::client::{Admin, admin::StreamsGroupDescription};
use base::CollectOrdered;
use protocol::{
    ErrorCode, StreamsGroupDescribeRequest,
    streams_group_describe::response::{TopologyDescription, TopologyDescriptionNode as Node},
};
use std::io::Write;
use terminal::ForPeople;
use wire::Text;

/// The status of a description that the broker's plugin could not read.
const PLUGIN_FAILED: i8 = 2;
const SOURCE: i8 = 1;
const SINK: i8 = 3;

/// Prints the topology, or why there is none. Returns whether there is one.
pub(super) async fn print(admin: &Admin, group: &StreamsGroupDescription) -> Result<bool, Stop> {
    let id = &group.group_id;
    let request = StreamsGroupDescribeRequest {
        group_ids: vec![id.into()],
        include_topology_description: true,
        ..Default::default()
    };
    let response = admin
        .cluster()
        .node(group.coordinator)
        .await?
        .request(&request)
        .await?;
    let described = response.groups.into_iter().next().unwrap_or_default();
    if described.error_code != ErrorCode::NONE.0 {
        return Err(Stop::failed(ErrorCode(described.error_code).message()));
    }

    match &described.topology_description {
        Some(topology) => writeln!(ForPeople::stdout(), "{}", format(topology))?,
        None if described.topology_description_status == PLUGIN_FAILED => print_error(&format!(
            "The broker failed to fetch the topology description for streams group '{id}'. See \
             the broker logs for details."
        ))?,
        None => print_error(&format!(
            "No topology description is stored for streams group '{id}'."
        ))?,
    }
    Ok(described.topology_description.is_some())
}

/// Has the form of Java's `Topology.describe()`.
fn format(topology: &TopologyDescription) -> String {
    let parts = topology
        .subtopologies
        .iter()
        .map(|part| (part.subtopology_id.to_string(), part.nodes.iter().collect()));
    let globals = topology
        .global_stores
        .iter()
        .zip(topology.subtopologies.len()..)
        .map(|(store, id)| {
            (
                format!("{id} for global store (will not generate tasks)"),
                vec![&store.source, &store.processor],
            )
        });

    let part = |(title, nodes): (String, Vec<&Node>)| {
        let lines = nodes
            .iter()
            .map(|node| format!("    {}\n", format_node(node, &nodes)));
        format!("   Sub-topology: {title}\n{}\n", join(lines, ""))
    };
    format!("Topologies:\n{}", join(parts.chain(globals).map(part), ""))
}

fn format_node(node: &Node, all: &[&Node]) -> String {
    let sorted = |names: &[Text]| join(names.iter().collect_set(), ", ");
    let or_none = |names: &[Text]| {
        if names.is_empty() {
            "none".to_owned()
        } else {
            sorted(names)
        }
    };

    let before = all
        .iter()
        .filter(|other| other.successors.contains(&node.name));
    let before = or_none(&before.map(|other| other.name.clone()).collect::<Vec<_>>());
    let name = &node.name;
    let after = or_none(&node.successors);

    match node.node_type {
        SOURCE => format!(
            "Source: {name} (topics: [{}])\n      --> {after}",
            sorted(&node.source_topics)
        ),
        SINK => format!(
            "Sink: {name} (topic: {})\n      <-- {before}",
            node.sink_topic.as_deref().unwrap_or("null")
        ),
        _ => format!(
            "Processor: {name} (stores: [{}])\n      --> {after}\n      <-- {before}",
            sorted(&node.stores)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::streams_group_describe::response::TopologyDescriptionSubtopology;

    #[test]
    fn nodes_show_their_neighbours() {
        let node = |name: &str, node_type, successors: &[&str]| Node {
            name: name.into(),
            node_type,
            source_topics: vec!["b".into(), "a".into()],
            sink_topic: Some("out".into()),
            stores: vec!["counts".into()],
            successors: successors.iter().map(|name| (*name).into()).collect(),
        };

        let nodes = vec![
            node("in", SOURCE, &["count"]),
            node("count", 2, &["to"]),
            node("to", SINK, &[]),
        ];
        let subtopologies = vec![TopologyDescriptionSubtopology {
            subtopology_id: "0".into(),
            nodes,
        }];
        let expected = "Topologies:
   Sub-topology: 0
    Source: in (topics: [a, b])
      --> count
    Processor: count (stores: [counts])
      --> to
      <-- in
    Sink: to (topic: out)
      <-- count

";
        assert_eq!(
            format(&TopologyDescription {
                subtopologies,
                global_stores: Vec::new()
            }),
            expected
        );
    }
}
