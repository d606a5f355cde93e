//! Who leads the quorum, as the responses to Fetch and FetchSnapshot say it.
use crate::api::request::RequestContext;
use base::{LeaderEpoch, NodeId};
use protocol::ErrorCode;
use quorum::{QuorumLeader, VoterEndpoint};
use wire::Text;

/// The name of the metadata log, and the id that it has in every cluster.
pub(super) const METADATA_TOPIC: &str = "__cluster_metadata";
pub(super) const METADATA_TOPIC_ID: uuid::Uuid = uuid::Uuid::from_u128(1);

/// What a request for the metadata log is answered with if it is refused for its epoch or its
/// recipient.
pub(super) fn check(
    context: &RequestContext,
    leader: &QuorumLeader,
    sent: LeaderEpoch,
) -> Result<(), ErrorCode> {
    if leader.id != Some(context.node().node_id) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    match sent {
        LeaderEpoch::NONE => Ok(()),
        sent if sent < leader.epoch => Err(ErrorCode::FENCED_LEADER_EPOCH),
        sent if sent > leader.epoch => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}

/// Where the leader can be reached by those who are connected to this listener. A leader without an
/// address is not named: that would end the process of a Kafka broker.
pub(super) fn address(
    context: &RequestContext,
    leader: &QuorumLeader,
) -> Option<(NodeId, Text, u16)> {
    let endpoint = endpoint(context, &leader.endpoints)?;
    // `controller.quorum.voters` names one listener of each controller. Of its own others, a
    // controller knows the ports.
    let config = &context.node().config;
    let is_unnamed =
        leader.id == Some(context.node().node_id) && *endpoint.listener != *context.listener_name();
    let own = config.advertised_listeners.iter().chain(&config.listeners);
    let own = own
        .filter(|own| is_unnamed && own.name == context.listener_name())
        .find(|own| own.port != 0);
    Some((
        leader.id?,
        endpoint.host.clone(),
        own.map_or(endpoint.port, |own| own.port),
    ))
}

/// The endpoint of a controller on the listener that the request came in by, else its first one.
pub(super) fn endpoint<'a>(
    context: &RequestContext,
    endpoints: &'a [VoterEndpoint],
) -> Option<&'a VoterEndpoint> {
    let own = context.listener_name();
    let has_name = |endpoint: &&VoterEndpoint| endpoint.listener.eq_ignore_ascii_case(own);
    endpoints.iter().find(has_name).or(endpoints.first())
}
