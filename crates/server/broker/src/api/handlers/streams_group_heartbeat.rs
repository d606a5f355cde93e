//! StreamsGroupHeartbeat (key 88, v0-v1): an instance of a Streams application joins, stays in or
//! leaves its group, and learns its tasks (KIP-1071).
//!
//! Versions: v1 has the acceptable recovery lag as a 64-bit number, and the status
//! MISSING_CLIENT_TAGS.
//! Errors: UNSUPPORTED_VERSION while streams groups are turned off, COORDINATOR_LOAD_IN_PROGRESS,
//! NOT_COORDINATOR, INVALID_REQUEST, STREAMS_INVALID_TOPOLOGY, GROUP_ID_NOT_FOUND,
//! UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, FENCED_INSTANCE_ID, UNRELEASED_INSTANCE_ID,
//! GROUP_MAX_SIZE_REACHED.
//!
//! Missing internal topics are created in the member's name once the heartbeat is committed. The
//! response does not wait for them.
mod internal_topics;
mod request;

use super::*;
use crate::context::error_message::error_message;
use group::{
    Failure, GroupType,
    streams::{EndpointPartitions, HeartbeatReply, Role, StatusCode, by_subtopology},
};
use protocol::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, streams_group_heartbeat::response,
};
use std::time::Duration;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::StreamsGroupHeartbeat,
    versions: 0..=1,
    authorization: Authorization::ByRequest(&[
        permission!(Read on Group),
        permission!(Describe on Topic),
        permission!(Create on Cluster),
        permission!(Create on Topic),
    ]),
};

/// Why a request to a streams group gets UNSUPPORTED_VERSION.
pub(super) const TURNED_OFF: Text = Text::from_static(
    "streams groups are turned off; upgrade the feature streams.version to 1 and list `streams` \
     in group.coordinator.rebalance.protocols, or set group.protocol=classic",
);

pub(crate) async fn handle(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    let refuse = |code: ErrorCode, message| StreamsGroupHeartbeatResponse {
        error_code: code.0,
        error_message: Some(message),
        ..Default::default()
    };
    if !context.services().groups.serves(GroupType::Streams) {
        return refuse(ErrorCode::UNSUPPORTED_VERSION, TURNED_OFF);
    }
    let member_id = request.member_id.clone();
    match heartbeat(context, request).await {
        Ok(reply) => respond(context, member_id, reply),
        Err(failure) => refuse(failure.code(), error_message(&failure)),
    }
}

async fn heartbeat(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> Result<HeartbeatReply, Failure> {
    let heartbeat = request::read(context, request)?;
    let group_id = heartbeat.group_id.clone();
    let mut reply = context
        .services()
        .groups
        .execute(&group_id, heartbeat)
        .await?;
    if !reply.create_topics.is_empty() {
        internal_topics::create(context, group_id, std::mem::take(&mut reply.create_topics));
    }
    Ok(reply)
}

fn respond(
    context: &RequestContext,
    member_id: Text,
    reply: HeartbeatReply,
) -> StreamsGroupHeartbeatResponse {
    let millis = |time: Duration| i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
    let tasks = |role| {
        let lists = by_subtopology(reply.tasks.as_ref()?, role).into_iter();
        Some(
            lists
                .map(|(subtopology_id, partitions)| response::TaskIds {
                    subtopology_id,
                    partitions,
                })
                .collect(),
        )
    };

    // Java's client fails on a code that it does not know.
    let is_known = |code| code != StatusCode::MissingClientTags || context.version() >= 1;
    let statuses = reply
        .statuses
        .iter()
        .filter(|status| is_known(status.code))
        .map(|status| response::Status {
            status_code: status.code as i8,
            status_detail: status.detail.as_str().into(),
        });
    StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch: reply.member_epoch,
        heartbeat_interval_ms: millis(reply.heartbeat_interval),
        task_offset_interval_ms: millis(reply.task_offset_interval),
        acceptable_recovery_lag: reply.acceptable_recovery_lag,
        status: Some(statuses.collect()),
        active_tasks: tasks(Role::Active),
        standby_tasks: tasks(Role::Standby),
        warmup_tasks: tasks(Role::Warmup),
        endpoint_information_epoch: reply.endpoints_epoch,
        partitions_by_user_endpoint: reply
            .endpoints
            .map(|all| all.into_iter().map(endpoint).collect()),
        ..Default::default()
    }
}

fn endpoint(partitions: EndpointPartitions) -> response::EndpointToPartitions {
    let topics = |topics: Vec<(Text, Vec<i32>)>| {
        topics
            .into_iter()
            .map(|(topic, partitions)| response::TopicPartition { topic, partitions })
            .collect()
    };
    response::EndpointToPartitions {
        user_endpoint: response::Endpoint {
            host: partitions.endpoint.host,
            port: partitions.endpoint.port,
        },
        active_partitions: topics(partitions.active),
        standby_partitions: topics(partitions.standby),
    }
}
