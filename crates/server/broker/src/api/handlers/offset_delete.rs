//! OffsetDelete (key 47, v0): forgets offsets of a group, for partitions that it does not read now
//! (KIP-496).
//!
//! Errors for the group: INVALID_GROUP_ID, GROUP_ID_NOT_FOUND, COORDINATOR_LOAD_IN_PROGRESS,
//! NOT_COORDINATOR. For a partition: UNKNOWN_TOPIC_OR_PARTITION, GROUP_SUBSCRIBED_TO_TOPIC.
use super::{by_topic::by_topic, *};
use group::{DeleteOffsets, GroupId};
use protocol::{
    OffsetDeleteRequest, OffsetDeleteResponse,
    offset_delete::response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic},
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::OffsetDelete,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[
        permission!(Delete on Group),
        permission!(Read on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let image = context.node().image();
    let mut answers = Vec::new();
    let mut topics = Vec::new();
    for topic in request.topics {
        let exists = |index: i32| {
            image
                .topic_named(&topic.name)
                .is_some_and(|topic| topic.partition(index).is_some())
        };
        let indexes = topic
            .partitions
            .iter()
            .map(|partition| partition.partition_index);
        let (known, missing): (Vec<i32>, Vec<i32>) = indexes.partition(|index| exists(*index));
        let unknown = |index| {
            (
                topic.name.clone(),
                partition(index, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            )
        };
        answers.extend(missing.into_iter().map(unknown));
        if !known.is_empty() {
            topics.push((topic.name, known));
        }
    }

    let group = GroupId::from(request.group_id);
    let deleted = context
        .services()
        .groups
        .execute(
            &group,
            DeleteOffsets {
                group_id: group.clone(),
                topics,
            },
        )
        .await;

    match deleted {
        Err(error) => OffsetDeleteResponse {
            error_code: error.code().0,
            ..Default::default()
        },
        Ok(results) => {
            for topic in results {
                answers.extend(topic.partitions.into_iter().map(|(index, result)| {
                    let code = result.map_or_else(|error| error.code(), |()| ErrorCode::NONE);
                    (topic.name.clone(), partition(index, code))
                }));
            }
            let topic = |(name, partitions)| OffsetDeleteResponseTopic { name, partitions };
            let topics = by_topic(answers).into_iter().map(topic).collect();
            OffsetDeleteResponse {
                topics,
                ..Default::default()
            }
        }
    }
}

fn partition(partition_index: i32, code: ErrorCode) -> OffsetDeleteResponsePartition {
    OffsetDeleteResponsePartition {
        partition_index,
        error_code: code.0,
    }
}
