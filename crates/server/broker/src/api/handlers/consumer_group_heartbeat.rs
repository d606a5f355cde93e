//! ConsumerGroupHeartbeat (key 68, v0-v1): a member of a consumer group joins, stays or leaves, and
//! learns its partitions.
//!
//! Versions: v1 subscription by pattern, and the member chooses its own id (KIP-1082).
//! Errors: INVALID_REQUEST, UNSUPPORTED_ASSIGNOR, INVALID_REGULAR_EXPRESSION, GROUP_ID_NOT_FOUND,
//! GROUP_MAX_SIZE_REACHED, UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, FENCED_INSTANCE_ID,
//! UNRELEASED_INSTANCE_ID, COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR. UNSUPPORTED_VERSION while
//! consumer groups are turned off: it is fatal to the consumers of Java and librdkafka, and
//! franz-go falls back to the classic protocol on exactly this error.
use super::*;
use crate::context::{error_message::error_message, tasks};
use group::{
    Failure, GroupType, InstanceId, MemberId,
    consumer::{Heartbeat, HeartbeatReply, RestrictedHeartbeat, TopicFilter, check_pattern},
};
use protocol::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    consumer_group_heartbeat::response::{Assignment, TopicPartitions},
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ConsumerGroupHeartbeat,
    versions: 0..=1,
    authorization: Authorization::AllOf(&[
        permission!(Read on Group),
        permission!(Describe on Topic),
    ]),
};

const OWN_MEMBER_ID_FROM_VERSION: i16 = 1;

const TURNED_OFF: Text = Text::from_static(
    "consumer groups are turned off here: they need the feature group.version at level 1, and \
     `consumer` in group.coordinator.rebalance.protocols; turn them on, or set \
     group.protocol=classic",
);

pub(crate) async fn handle(
    context: &RequestContext,
    mut request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    if !context.services().groups.serves(GroupType::Consumer) {
        return failed(ErrorCode::UNSUPPORTED_VERSION, TURNED_OFF);
    }
    if context.version() < OWN_MEMBER_ID_FROM_VERSION
        && request.member_epoch == 0
        && request.member_id.is_empty()
    {
        // Kafka's ids have the form of topic ids.
        request.member_id = Text::from(TopicId(uuid::Uuid::from_u128(rand::random())).to_string());
    }

    let member_id = Some(request.member_id.clone());
    match heartbeat(context, request).await {
        Ok(reply) => ConsumerGroupHeartbeatResponse {
            member_id,
            member_epoch: reply.member_epoch,
            heartbeat_interval_ms: reply.heartbeat_interval_ms,
            assignment: reply.assignment.map(assignment),
            ..Default::default()
        },
        Err(error) => failed(error.code(), error_message(&error)),
    }
}

async fn heartbeat(
    context: &RequestContext,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<HeartbeatReply, Failure> {
    if let Some(pattern) = request
        .subscribed_topic_regex
        .clone()
        .filter(|pattern| !pattern.is_empty())
    {
        let checked = tasks::blocking(&context.node().host.threads, move || {
            check_pattern(&pattern)
        });
        // The task is cancelled only when the broker stops.
        checked.await.map_err(|_| group::Error::NotCoordinator)??;
    }

    let owned = request.topic_partitions.map(|topics| {
        topics
            .into_iter()
            .map(|topic| (TopicId(topic.topic_id), topic.partitions))
            .collect()
    });
    let heartbeat = Heartbeat {
        group_id: request.group_id.into(),
        member_id: MemberId(request.member_id),
        member_epoch: request.member_epoch,
        instance_id: request.instance_id.map(InstanceId),
        rack_id: request.rack_id,
        client_id: context.header.client_id.clone().unwrap_or_default(),
        client_host: Text::from(format!("/{}", context.connection.peer.ip())),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms >= 0),
        topics: request.subscribed_topic_names,
        pattern: request.subscribed_topic_regex,
        assignor: request.server_assignor,
        owned,
    };

    let groups = &context.services().groups;
    let group_id = heartbeat.group_id.clone();
    let filter = context.access().describable_topics().map(TopicFilter::new);
    match filter {
        Some(filter) => {
            groups
                .execute(&group_id, RestrictedHeartbeat(heartbeat, filter))
                .await
        }
        None => groups.execute(&group_id, heartbeat).await,
    }
}

fn assignment(topics: Vec<(TopicId, Vec<i32>)>) -> Assignment {
    let topic = |(topic_id, partitions): (TopicId, _)| TopicPartitions {
        topic_id: topic_id.0,
        partitions,
    };
    Assignment {
        topic_partitions: topics.into_iter().map(topic).collect(),
    }
}

fn failed(code: ErrorCode, message: Text) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        error_code: code.0,
        error_message: Some(message),
        ..Default::default()
    }
}
