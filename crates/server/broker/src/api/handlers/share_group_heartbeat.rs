//! ShareGroupHeartbeat (key 76, v1): joins, stays in or leaves a share group (KIP-932).
//!
//! Errors: UNSUPPORTED_VERSION while `share.version` is 0, INVALID_REQUEST, GROUP_ID_NOT_FOUND
//! (also for a group of another kind), UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH,
//! GROUP_MAX_SIZE_REACHED, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS,
//! COORDINATOR_NOT_AVAILABLE.
//!
//! A partition is assigned once its state is initialized, so the first member of a group gets it
//! with a later heartbeat.
use super::{share_requests as shared, *};
use crate::coordinators::persister::ShareError;
use group::{GroupId, share::Heartbeat};
use protocol::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
    share_group_heartbeat::response::{Assignment, TopicPartitions},
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ShareGroupHeartbeat,
    versions: 1..=1,
    authorization: Authorization::AllOf(&[
        permission!(Read on Group),
        permission!(Describe on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    heartbeat(context, request)
        .await
        .unwrap_or_else(|error| ShareGroupHeartbeatResponse {
            error_code: error.code.0,
            error_message: Some(error.message),
            ..Default::default()
        })
}

async fn heartbeat(
    context: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, ShareError> {
    shared::check_served(context)?;
    shared::check_member_id(&request.member_id)?;
    let group_id = GroupId::from(request.group_id);
    let heartbeat = Heartbeat {
        group_id: group_id.clone(),
        member_id: request.member_id.clone().into(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id,
        client_id: context.header.client_id.clone().unwrap_or_default(),
        client_host: Text::from(format!("/{}", context.connection.peer.ip())),
        topics: request.subscribed_topic_names,
    };
    heartbeat.validate()?;

    let reply = context
        .services()
        .groups
        .execute(&group_id, heartbeat)
        .await?;
    let assignment = reply.assignment.map(|topics| {
        let topics = topics.into_iter().map(|topic| TopicPartitions {
            topic_id: topic.topic_id.0,
            partitions: topic.partitions,
        });
        Assignment {
            topic_partitions: topics.collect(),
        }
    });
    Ok(ShareGroupHeartbeatResponse {
        member_id: Some(request.member_id),
        member_epoch: reply.member_epoch,
        heartbeat_interval_ms: i32::try_from(reply.interval.as_millis()).unwrap_or(i32::MAX),
        assignment,
        ..Default::default()
    })
}
