//! AlterShareGroupOffsets (key 91, v0): sets the start offsets of a share group without members
//! (KIP-932).
//!
//! Errors for the request: UNSUPPORTED_VERSION while `share.version` is 0, INVALID_GROUP_ID,
//! GROUP_ID_NOT_FOUND for a group of another kind, NON_EMPTY_GROUP, NOT_COORDINATOR,
//! COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE. For a partition:
//! UNKNOWN_TOPIC_OR_PARTITION, INVALID_REQUEST for an offset below -1.
//!
//! The group is created if it does not exist. The delivery states and counts of an altered
//! partition are discarded.
use super::{share_requests as shared, *};
use crate::{api::share_offsets, coordinators::persister::ShareError};
use group::share::{BeginAlter, Initialized, state::Operation};
use protocol::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    alter_share_group_offsets::response::{
        AlterShareGroupOffsetsResponsePartition as Partition,
        AlterShareGroupOffsetsResponseTopic as Topic,
    },
};
use std::collections::BTreeMap;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AlterShareGroupOffsets,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Read on Group), permission!(Read on Topic)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let topics = Box::pin(alter(context, &request)).await;
    let (error_code, error_message) = ShareError::fields(&topics);
    AlterShareGroupOffsetsResponse {
        error_code,
        error_message,
        responses: topics.unwrap_or_default(),
        ..Default::default()
    }
}

async fn alter(
    context: &RequestContext,
    request: &AlterShareGroupOffsetsRequest,
) -> Result<Vec<Topic>, ShareError> {
    let services = context.services();
    let group_id = shared::group_id(context, &request.group_id)?;

    // The view of the group coordinator decides, because it lists the partitions that have state.
    let cluster = services.groups.cluster();
    let topic_id = |name: &Text| {
        cluster
            .topic_named(name)
            .map_or(TopicId::NONE, |topic| topic.id)
    };
    let mut offsets = BTreeMap::new();
    let mut results = BTreeMap::new();

    for topic in &request.topics {
        let Some(known) = cluster.topic_named(&topic.topic_name) else {
            continue;
        };
        for partition in topic
            .partitions
            .iter()
            .filter(|asked| (0..known.partition_count).contains(&asked.partition_index))
        {
            let id = (known.id, partition.partition_index);
            let offset = Offset(partition.start_offset);
            if offset < Offset::NONE {
                let message =
                    format!("start offset {offset} is invalid; use -1 for share.auto.offset.reset");
                results.insert(
                    id,
                    Err(ShareError::new(ErrorCode::INVALID_REQUEST, message)),
                );
            } else {
                offsets.insert(id, offset);
            }
        }
    }

    let begin = BeginAlter {
        group_id: group_id.clone(),
        partitions: offsets.keys().copied().collect(),
    };
    let state_epoch = services.groups.execute(&group_id, begin).await?;
    let operations = offsets.iter().map(|(id, offset)| {
        (
            *id,
            Operation::Initialize {
                state_epoch,
                start_offset: *offset,
            },
        )
    });

    let operations: Vec<_> = operations.collect();
    let written = services.persister.execute(&group_id, &operations).await;
    results.extend(
        offsets
            .into_keys()
            .zip(written.into_iter().map(|result| result.map(drop))),
    );

    let partitions = results
        .iter()
        .filter(|(_, result)| result.is_ok())
        .map(|(id, _)| *id)
        .collect();
    let report = Initialized {
        group_id: group_id.clone(),
        partitions,
        has_failures: results.values().any(Result::is_err),
    };
    services.groups.execute(&group_id, report).await?;

    // Clients retry an error of the request, and take one of a partition for final.
    if let Some(error) = results
        .values()
        .filter_map(|result| result.as_ref().err())
        .find(|error| error.is_unavailable())
    {
        return Err(share_offsets::for_clients(error.clone()));
    }

    let unknown = Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.into());
    let topics = request.topics.iter().map(|topic| {
        let id = topic_id(&topic.topic_name);
        let partitions = topic.partitions.iter().map(|asked| {
            let (error_code, error_message) = ShareError::fields(
                results
                    .get(&(id, asked.partition_index))
                    .unwrap_or(&unknown),
            );
            Partition {
                partition_index: asked.partition_index,
                error_code,
                error_message,
            }
        });
        Topic {
            topic_name: topic.topic_name.clone(),
            topic_id: id.0,
            partitions: partitions.collect(),
        }
    });
    Ok(topics.collect())
}
