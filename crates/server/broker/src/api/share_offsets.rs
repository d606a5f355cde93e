//! Reads and deletes the offsets of a share group. That takes the group coordinator, the share
//! coordinators and the leaders of the partitions.
use super::services::Services;
use crate::coordinators::persister::ShareError;
use base::{CollectOrdered, LeaderEpoch, NodeId, Offset, TopicId};
use group::{
    GroupId,
    share::{
        BeginDeletion, FinishDeletion, PartitionId,
        state::{Operation, ShareState},
    },
};
use protocol::{
    ErrorCode, ListOffsetsRequest,
    list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
};
use std::collections::{BTreeMap, BTreeSet};

/// What ListOffsets takes for the high watermark.
const LATEST: i64 = -1;

/// Where a group stands in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    /// [`Offset::NONE`] if the group has not begun.
    pub start_offset: Offset,
    pub leader_epoch: LeaderEpoch,
    /// The offsets below the high watermark that are not complete (KIP-1226).
    pub lag: Option<i64>,
}

impl Default for Progress {
    fn default() -> Self {
        Self {
            start_offset: Offset::NONE,
            leader_epoch: LeaderEpoch::ZERO,
            lag: None,
        }
    }
}

/// A partition that does not exist has the default.
pub(crate) async fn progress(
    services: &Services,
    group_id: &GroupId,
    partitions: &BTreeSet<PartitionId>,
) -> BTreeMap<PartitionId, Result<Progress, ShareError>> {
    let operations: Vec<_> = partitions
        .iter()
        .map(|id| (*id, Operation::Summarize))
        .collect();
    let summaries = services.persister.execute(group_id, &operations).await;
    let has_lag =
        |state: &ShareState| state.start_offset != Offset::NONE && state.complete_count >= 0;
    let with_lag = partitions
        .iter()
        .zip(&summaries)
        .filter(|(_, summary)| summary.as_ref().is_ok_and(has_lag));
    let ends = high_watermarks(services, with_lag.map(|(id, _)| *id).collect()).await;
    let progress = |id: &PartitionId, state: ShareState| {
        let end = ends.get(id).copied().transpose()?;
        let lag =
            end.map(|end| (end - state.start_offset - i64::from(state.complete_count)).max(0));
        Ok(Progress {
            start_offset: state.start_offset,
            leader_epoch: state.leader_epoch,
            lag,
        })
    };

    let results = partitions
        .iter()
        .zip(summaries)
        .map(|(id, summary)| match summary {
            Ok(state) => (*id, progress(id, state)),
            Err(error)
                if matches!(
                    error.code,
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_REQUEST
                ) =>
            {
                (*id, Ok(Progress::default()))
            }
            Err(error) => (*id, Err(for_clients(error))),
        });
    results.collect_map()
}

/// Deletes the state of these topics, or of all. Returns a result for each topic that had state.
pub(crate) async fn delete(
    services: &Services,
    group_id: &GroupId,
    topics: Option<BTreeSet<TopicId>>,
) -> Result<BTreeMap<TopicId, Result<(), ShareError>>, ShareError> {
    let topics = services
        .groups
        .execute(
            group_id,
            BeginDeletion {
                group_id: group_id.clone(),
                topics,
            },
        )
        .await?;

    let partitions = topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|index| (topic.topic_id, *index))
    });
    let operations: Vec<_> = partitions.map(|id| (id, Operation::Delete)).collect();
    let mut results: BTreeMap<_, _> = topics
        .iter()
        .map(|topic| (topic.topic_id, Ok(())))
        .collect_map();

    for (((topic_id, _), _), result) in operations
        .iter()
        .zip(services.persister.execute(group_id, &operations).await)
    {
        if let Err(error) = result {
            results.insert(*topic_id, Err(for_clients(error)));
        }
    }

    let deleted = results
        .iter()
        .filter(|(_, result)| result.is_ok())
        .map(|(topic_id, _)| *topic_id)
        .collect_set();
    services
        .groups
        .execute(
            group_id,
            FinishDeletion {
                group_id: group_id.clone(),
                deleted,
            },
        )
        .await?;
    Ok(results)
}

/// A client would take NOT_COORDINATOR to be about the group coordinator.
pub(crate) fn for_clients(error: ShareError) -> ShareError {
    if error.is_unavailable() {
        ShareError {
            code: ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ..error
        }
    } else {
        error
    }
}

async fn high_watermarks(
    services: &Services,
    partitions: Vec<PartitionId>,
) -> BTreeMap<PartitionId, Result<Offset, ErrorCode>> {
    let image = services.node.image();
    let mut ends = BTreeMap::new();
    let mut requests = BTreeMap::<NodeId, ListOffsetsRequest>::new();
    for id @ (topic_id, index) in partitions {
        ends.insert(id, Err(ErrorCode::LEADER_NOT_AVAILABLE));
        let Some(topic) = image.topic(topic_id) else {
            continue;
        };

        if let Some(partition) = services.topics.partition(&topic.name, index) {
            ends.insert(id, Ok(partition.high_watermark()));
        } else if let Some(leader) = topic
            .partition(index)
            .and_then(|partition| partition.leader)
        {
            let new = || ListOffsetsRequest {
                replica_id: -1,
                ..Default::default()
            };
            let topics = &mut requests.entry(leader).or_insert_with(new).topics;
            let partition = ListOffsetsPartition {
                partition_index: index,
                timestamp: LATEST,
                ..Default::default()
            };

            match topics.last_mut().filter(|last| last.name == topic.name) {
                Some(last) => last.partitions.push(partition),
                None => {
                    topics.push(ListOffsetsTopic {
                        name: topic.name.clone(),
                        partitions: vec![partition],
                    });
                }
            }
        }
    }

    for topic in services
        .other_brokers
        .request_each(requests)
        .await
        .into_values()
        .flat_map(|response| response.topics)
    {
        let Some(topic_id) = image.topic_id(&topic.name) else {
            continue;
        };
        for partition in topic.partitions {
            let end = match ErrorCode(partition.error_code) {
                ErrorCode::NONE => Ok(Offset(partition.offset)),
                code => Err(code),
            };
            ends.insert((topic_id, partition.partition_index), end);
        }
    }
    ends
}
