//! Requests about the members of groups.
use super::{Access, Auditor, Rule, Ruling, amend, and_filter, each, message, permission, refused};
use crate::api::audit;
use protocol::*;
use wire::Text;

/// Requests of a member, which need Read on its group. Those with topics also need Describe on each
/// of these.
macro_rules! of_member {
    ($($request:ident => $response:ident $(with $message:ident)? $(, $topics:expr)?;)*) => {$(
        impl Rule for $request {
            fn check(&mut self, access: &Access<'_>) -> Ruling<$response> {
                let allowed = access.require(permission!(Read on Group), &self.group_id);
                $(let allowed = allowed.and_then(|()| require_description(access, $topics(self)));)?
                allowed.map(|()| None).map_err(|code| refused!($response, code $(, $message: message(code))?))
            }
        }
    )*};
}

of_member! {
    HeartbeatRequest => HeartbeatResponse;
    LeaveGroupRequest => LeaveGroupResponse;
    SyncGroupRequest => SyncGroupResponse;
    ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse with error_message, consumer_topics;
    ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse with error_message, share_topics;
    StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse with error_message, streams_topics;
    StreamsGroupTopologyDescriptionUpdateRequest => StreamsGroupTopologyDescriptionUpdateResponse with error_message;
}

fn require_description<'a>(
    access: &Access<'_>,
    mut topics: impl Iterator<Item = &'a Text>,
) -> Result<(), ErrorCode> {
    topics.try_for_each(|topic| access.require(permission!(Describe on Topic), topic))
}

/// A pattern needs no check: it matches only topics that the member may describe.
fn consumer_topics(request: &ConsumerGroupHeartbeatRequest) -> impl Iterator<Item = &Text> {
    request.subscribed_topic_names.iter().flatten()
}

fn share_topics(request: &ShareGroupHeartbeatRequest) -> impl Iterator<Item = &Text> {
    request.subscribed_topic_names.iter().flatten()
}

/// The topics of subtopologies, which have the same fields in a heartbeat and in a description.
macro_rules! topics_of {
    ($subtopologies:expr) => {
        $subtopologies.flat_map(|part| {
            let internal = part
                .repartition_source_topics
                .iter()
                .chain(&part.state_changelog_topics);
            part.source_topics
                .iter()
                .chain(&part.repartition_sink_topics)
                .chain(internal.map(|topic| &topic.name))
        })
    };
}

fn streams_topics(request: &StreamsGroupHeartbeatRequest) -> impl Iterator<Item = &Text> {
    topics_of!(
        request
            .topology
            .iter()
            .flat_map(|topology| &topology.subtopologies)
    )
}

impl Rule for JoinGroupRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<JoinGroupResponse> {
        // The name can be null from version 7 on.
        let protocol = (access.context.version() < 7).then(Text::default);
        let allowed = access.require(permission!(Read on Group), &self.group_id);
        allowed
            .map(|()| None)
            .map_err(|code| refused!(JoinGroupResponse, code, protocol_name: protocol))
    }
}

/// The handlers check the topics, because they are in the session.
macro_rules! of_share_session {
    ($($request:ident => $response:ident;)*) => {$(
        impl Rule for $request {
            fn check(&mut self, access: &Access<'_>) -> Ruling<$response> {
                // The handler refuses a request without a group.
                let allowed = self.group_id.iter().try_for_each(|id| access.require(permission!(Read on Group), id));
                allowed.map(|()| None).map_err(|code| refused!($response, code, error_message: message(code)))
            }
        }
    )*};
}

of_share_session! {
    ShareFetchRequest => ShareFetchResponse;
    ShareAcknowledgeRequest => ShareAcknowledgeResponse;
}

impl Rule for FindCoordinatorRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<FindCoordinatorResponse> {
        use crate::api::handlers::find_coordinator::{SEVERAL_KEYS_FROM_VERSION, key_type};
        let kind = self.key_type;
        let require = |key: &str| match kind {
            key_type::GROUP => access.require(permission!(Describe on Group), key),
            key_type::TRANSACTION => access.require(permission!(Describe on TransactionalId), key),
            key_type::SHARE => access.require_on_cluster(permission!(ClusterAction on Cluster)),
            _ => Err(ErrorCode::INVALID_REQUEST),
        };
        if access.context.version() < SEVERAL_KEYS_FROM_VERSION {
            let refuse = |code: ErrorCode| refused!(FindCoordinatorResponse, code, error_message: message(code), node_id: -1, port: -1);
            return require(&self.key).map(|()| None).map_err(refuse);
        }

        each(
            &mut self.coordinator_keys,
            |response: &mut FindCoordinatorResponse| &mut response.coordinators,
            |key| {
                let code = require(key).err()?;
                Some(refused!(find_coordinator::response::Coordinator, code,
                key: key.clone(), error_message: message(code), node_id: -1, port: -1))
            },
        )
    }
}

impl Rule for ListGroupsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<ListGroupsResponse> {
        if access.has_on_cluster(permission!(Describe on Cluster)) {
            return Ok(None);
        }
        amend(|access, response: &mut ListGroupsResponse| {
            response
                .groups
                .retain(|group| access.has(permission!(Describe on Group), &group.group_id));
        })
    }
}

impl Rule for DescribeGroupsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<DescribeGroupsResponse> {
        each(
            &mut self.groups,
            |response: &mut DescribeGroupsResponse| &mut response.groups,
            |id| {
                let code = access.require(permission!(Describe on Group), id).err()?;
                Some(
                    refused!(describe_groups::response::DescribedGroup, code, group_id: id.clone()),
                )
            },
        )
    }
}

/// Descriptions that name topics. The sender gets one only if it may describe all of them.
macro_rules! descriptions {
    ($($request:ident => $response:ident in $module:ident, |$group:ident| $topics:expr;)*) => {$(
        impl Rule for $request {
            fn check(&mut self, access: &Access<'_>) -> Ruling<$response> {
                use $module::response::DescribedGroup;
                let ruling = each(&mut self.group_ids, |response: &mut $response| &mut response.groups, |id| {
                    let code = access.require(permission!(Describe on Group), id).err()?;
                    Some(refused!(DescribedGroup, code, group_id: id.clone()))
                });
                and_filter(ruling, |access, response| {
                    for $group in &mut response.groups {
                        if let Err(code) = require_description(access, $topics) {
                            let why = Text::from_static("the group uses topics that the principal may not describe");
                            *$group = refused!(DescribedGroup, code, group_id: $group.group_id.clone(), error_message: Some(why));
                        }
                    }
                })
            }
        }
    )*};
}

descriptions! {
    ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse in consumer_group_describe, |group| {
        let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
        assignments.flat_map(|assignment| &assignment.topic_partitions).map(|topic| &topic.topic_name)
    };
    ShareGroupDescribeRequest => ShareGroupDescribeResponse in share_group_describe, |group| {
        group.members.iter().flat_map(|member| &member.assignment.topic_partitions).map(|topic| &topic.topic_name)
    };
    StreamsGroupDescribeRequest => StreamsGroupDescribeResponse in streams_group_describe, |group| {
        topics_of!(group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()))
    };
}

impl Rule for DeleteGroupsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::DELETE_GROUPS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<DeleteGroupsResponse> {
        each(
            &mut self.groups_names,
            |response: &mut DeleteGroupsResponse| &mut response.results,
            |id| {
                let code = access.require(permission!(Delete on Group), id).err()?;
                Some(
                    refused!(delete_groups::response::DeletableGroupResult, code, group_id: id.clone()),
                )
            },
        )
    }
}
