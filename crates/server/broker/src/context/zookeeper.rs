//! What differs in a cluster whose controllers were started in the place of ZooKeeper.
//!
//! Its users keep all settings in the files of the brokers, and give tools the address of a
//! controller. ZooKeeper's protocol is not served, apart from the words that health checks send.
use super::NodeContext;
use base::NodeId;
use config::ServerConfig;
use protocol::create_topics::request::CreatableTopic;
use std::ops::Range;

/// The values of `segment.bytes` that Kafka took until version 4.
const SMALL_SEGMENTS: Range<u32> = 14..1 << 20;

/// Whether this node belongs to such a cluster.
pub(crate) fn is_replaced(config: &ServerConfig) -> bool {
    config.is_on("mainstem.zookeeper.compatibility")
}

/// Whether this is a controller of such a cluster. It keeps ACLs also without an authorizer,
/// because only the files of the brokers name one.
pub(crate) fn stores_acls(config: &ServerConfig) -> bool {
    is_replaced(config) && !config.node.process_roles.broker
}

/// Rounds a `segment.bytes` from the time of ZooKeeper up to today's minimum.
pub(crate) fn raise_segment_size(topic: &mut CreatableTopic) {
    for setting in topic
        .configs
        .iter_mut()
        .filter(|it| it.name == "segment.bytes")
    {
        let size = setting
            .value
            .as_deref()
            .and_then(|text| text.trim().parse::<u32>().ok());
        if let Some(requested) = size.filter(|size| SMALL_SEGMENTS.contains(size)) {
            tracing::warn!(topic = %topic.name, requested, "segment.bytes is raised to its minimum of 1 MiB");
            setting.value = Some(SMALL_SEGMENTS.end.to_string().into());
        }
    }
}

/// Returns the response to a word of four letters, which arrives as the length of a frame.
pub(crate) fn health_response(
    frame_length: usize,
    node: &NodeContext,
    leader: Option<NodeId>,
) -> Option<String> {
    let mode = leader.map(|leader| {
        if node.config.quorum.controller_quorum_voters.0.len() < 2 {
            "standalone"
        } else if leader == node.node_id {
            "leader"
        } else {
            "follower"
        }
    });

    match (&u32::try_from(frame_length).ok()?.to_be_bytes(), mode) {
        (b"ruok", _) => Some("imok".to_owned()),
        (b"srvr" | b"stat", Some(mode)) => Some(format!(
            "Zookeeper version: none, this is Mainstem\nMode: {mode}\n"
        )),
        (b"mntr", Some(mode)) => Some(format!("zk_server_state\t{mode}\n")),
        (b"srvr" | b"stat" | b"mntr", None) => Some("the controllers have no leader\n".to_owned()),
        (b"dump", _) => {
            let image = node.image();
            let lines = image
                .live_brokers()
                .map(|broker| format!("\t/brokers/ids/{}\n", broker.id.0));
            Some(lines.collect())
        }
        _ => None,
    }
}
