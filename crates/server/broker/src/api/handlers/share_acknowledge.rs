//! ShareAcknowledge (key 79, v1-v2): accepts, releases, rejects or renews records that a member
//! holds (KIP-932).
//!
//! Versions: v2 renewal of locks (KIP-1222). Errors for the request: UNSUPPORTED_VERSION while
//! `share.version` is 0, INVALID_REQUEST, SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH. For
//! a partition: INVALID_RECORD_STATE, INVALID_REQUEST, UNKNOWN_TOPIC_ID,
//! UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, COORDINATOR_NOT_AVAILABLE.
//!
//! The acknowledgements of a partition count all or not at all. Success means that the share
//! coordinator has them.
use super::{share_requests as shared, *};
use crate::coordinators::persister::ShareError;
use group::share::{locks::Acknowledgements, sessions::CLOSE_EPOCH};
use protocol::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    share_acknowledge::response::{
        LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
    },
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ShareAcknowledge,
    versions: 1..=2,
    authorization: Authorization::AllOf(&[permission!(Read on Group), permission!(Read on Topic)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    acknowledge(context, &request)
        .await
        .unwrap_or_else(|error| ShareAcknowledgeResponse {
            error_code: error.code.0,
            error_message: Some(error.message),
            ..Default::default()
        })
}

async fn acknowledge(
    context: &RequestContext,
    request: &ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, ShareError> {
    let share = &context.services().share;
    let (session, connection) = shared::session(
        context,
        request.group_id.as_ref(),
        request.member_id.as_ref(),
    )?;
    share
        .sessions
        .lock()
        .acknowledge(&session, connection, request.share_session_epoch)?;

    let mut acknowledgements = Vec::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            let batches = partition.acknowledgement_batches.iter();
            let batches = batches.map(|batch| {
                (
                    batch.first_offset,
                    batch.last_offset,
                    &*batch.acknowledge_types,
                )
            });
            let id = (TopicId(topic.topic_id), partition.partition_index);
            acknowledgements.push((id, Acknowledgements::parse(batches, request.is_renew_ack)));
        }
    }

    let acknowledged = shared::acknowledge(context, &session, acknowledgements);
    if request.share_session_epoch == CLOSE_EPOCH {
        share.close_session(&session);
    }

    let acquisition_lock_timeout_ms = shared::lock_timeout_ms(context, &session);
    let mut response = ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms,
        ..Default::default()
    };
    for (id @ (TopicId(topic_id), partition_index), result) in acknowledged.await {
        let (error_code, error_message) = ShareError::fields(&result);
        let leader = shared::other_leader(context, id, &[error_code]);
        let (leader_id, leader_epoch) = leader
            .as_ref()
            .map_or((-1, -1), |leader| (leader.id, leader.epoch));
        if let Some(leader) = leader
            && let Some(endpoint) = leader.endpoint
            && response
                .node_endpoints
                .iter()
                .all(|told| told.node_id != leader_id)
        {
            let host = endpoint.host;
            let port = endpoint.port.into();
            response.node_endpoints.push(NodeEndpoint {
                node_id: leader_id,
                host,
                port,
                rack: leader.rack,
            });
        }

        let current_leader = LeaderIdAndEpoch {
            leader_id,
            leader_epoch,
        };
        let partition = PartitionData {
            partition_index,
            error_code,
            error_message,
            current_leader,
        };

        match response
            .responses
            .last_mut()
            .filter(|last| last.topic_id == topic_id)
        {
            Some(last) => last.partitions.push(partition),
            None => response.responses.push(ShareAcknowledgeTopicResponse {
                topic_id,
                partitions: vec![partition],
            }),
        }
    }
    Ok(response)
}
