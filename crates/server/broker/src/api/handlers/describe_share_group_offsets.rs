//! DescribeShareGroupOffsets (key 90, v0-v1): the start offsets of share groups (KIP-932).
//!
//! Versions: v1 lag (KIP-1226). Errors, for each group: UNSUPPORTED_VERSION while `share.version`
//! is 0, INVALID_GROUP_ID, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, and
//! COORDINATOR_NOT_AVAILABLE if a share coordinator cannot be asked. For a partition, the error of
//! its leader if that does not tell the high watermark. What a group has not begun to read has
//! start offset -1.
use super::{share_requests as shared, *};
use crate::{
    api::share_offsets::{self, Progress},
    coordinators::persister::ShareError,
};
use base::CollectOrdered;
use group::share::ListInitialized;
use protocol::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    describe_share_group_offsets::{
        request::DescribeShareGroupOffsetsRequestGroup as RequestGroup,
        response::{
            DescribeShareGroupOffsetsResponseGroup as Group,
            DescribeShareGroupOffsetsResponsePartition as Partition,
            DescribeShareGroupOffsetsResponseTopic as Topic,
        },
    },
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeShareGroupOffsets,
    versions: 0..=1,
    authorization: Authorization::AllOf(&[
        permission!(Describe on Group),
        permission!(Describe on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in request.groups {
        let group_id = group.group_id.clone();
        let topics = Box::pin(describe(context, group)).await;
        let (error_code, error_message) = ShareError::fields(&topics);
        groups.push(Group {
            group_id,
            topics: topics.unwrap_or_default(),
            error_code,
            error_message,
        });
    }

    DescribeShareGroupOffsetsResponse {
        groups,
        ..Default::default()
    }
}

async fn describe(
    context: &RequestContext,
    request: RequestGroup,
) -> Result<Vec<Topic>, ShareError> {
    let services = context.services();
    let group_id = shared::group_id(context, &request.group_id)?;
    let topics: Vec<(Text, TopicId, Vec<i32>)> = match request.topics {
        Some(topics) => {
            let image = context.node().image();
            let id = |name: &Text| image.topic_id(name).unwrap_or(TopicId::NONE);
            topics
                .into_iter()
                .map(|topic| {
                    (
                        topic.topic_name.clone(),
                        id(&topic.topic_name),
                        topic.partitions,
                    )
                })
                .collect()
        }
        None => {
            let topics = services
                .groups
                .execute(&group_id, ListInitialized(group_id.clone()))
                .await?;
            topics
                .into_iter()
                .map(|topic| (topic.name, topic.topic_id, topic.partitions))
                .collect()
        }
    };

    let known = topics.iter().filter(|(_, id, _)| !id.is_none());
    let partitions = known
        .flat_map(|(_, id, indexes)| indexes.iter().map(|index| (*id, *index)))
        .collect_set();
    let progress = share_offsets::progress(services, &group_id, &partitions).await;

    // Clients retry an error of the group, and take one of a partition for final.
    if let Some(error) = progress
        .values()
        .filter_map(|result| result.as_ref().err())
        .find(|error| error.is_unavailable())
    {
        return Err(error.clone());
    }

    let partition = |topic_id: TopicId, partition_index: i32| {
        let result = progress
            .get(&(topic_id, partition_index))
            .cloned()
            .unwrap_or_else(|| Ok(Progress::default()));
        let (error_code, error_message) = ShareError::fields(&result);
        let Progress {
            start_offset,
            leader_epoch,
            lag,
        } = result.unwrap_or_default();
        let start_offset = start_offset.0;
        let leader_epoch = leader_epoch.0;
        let lag = lag.unwrap_or(-1);
        Partition {
            partition_index,
            start_offset,
            leader_epoch,
            lag,
            error_code,
            error_message,
        }
    };

    let topics = topics.into_iter().map(|(topic_name, id, indexes)| Topic {
        topic_name,
        topic_id: id.0,
        partitions: indexes
            .into_iter()
            .map(|index| partition(id, index))
            .collect(),
    });
    Ok(topics.collect())
}
