//! The records of a share group in `__consumer_offsets`, in Kafka's format.

use super::{
    Assignment, Subscription,
    topics::{NamedPartitions, StateTopics},
};
use crate::{
    GroupId, MemberId,
    epochs::{INITIAL_EPOCH, Partitions},
    records::{decode, encode, tombstone},
};
use base::{CollectOrdered, TopicId};
use coordinator::{CoordinatorRecord, ReplayError};
use protocol::{
    Record as _,
    group_records::{
        ShareGroupCurrentMemberAssignmentKey as AssignmentKey,
        ShareGroupCurrentMemberAssignmentValue as AssignmentValue,
        ShareGroupMemberMetadataKey as MemberKey, ShareGroupMemberMetadataValue as MemberValue,
        ShareGroupMetadataKey as GroupKey, ShareGroupMetadataValue as GroupValue,
        ShareGroupStatePartitionMetadataKey as TopicsKey,
        ShareGroupStatePartitionMetadataValue as TopicsValue,
        ShareGroupTargetAssignmentMemberKey as TargetKey,
        ShareGroupTargetAssignmentMemberValue as TargetValue,
        ShareGroupTargetAssignmentMetadataKey as TargetEpochKey,
        ShareGroupTargetAssignmentMetadataValue as TargetEpochValue,
        share_group_current_member_assignment_value::TopicPartitions,
        share_group_state_partition_metadata_value::{TopicInfo, TopicPartitionsInfo},
        share_group_target_assignment_member_value::TopicPartition,
    },
};
use uuid::Uuid;

/// The only state that a member of a share group has.
const STABLE: i8 = 0;

/// `None` is a tombstone. The other tombstones are read as the value of a new group.
#[derive(Debug)]
pub(crate) enum Record {
    Subscription(MemberId, Option<Subscription>),
    Epoch { epoch: i32, metadata_hash: i64 },
    TargetEpoch { epoch: i32, computed_ms: i64 },
    Target(MemberId, Option<Partitions>),
    Assignment(MemberId, Option<Assignment>),
    Topics(StateTopics),
}

pub(super) fn subscription(
    group_id: &GroupId,
    member_id: &MemberId,
    value: &Subscription,
) -> CoordinatorRecord {
    let value = MemberValue {
        rack_id: value.rack_id.clone(),
        client_id: value.client_id.clone(),
        client_host: value.client_host.clone(),
        subscribed_topic_names: value.topics.iter().cloned().collect(),
    };
    encode(
        &MemberKey {
            group_id: group_id.0.clone(),
            member_id: member_id.0.clone(),
        },
        &value,
    )
}

pub(super) fn epoch(group_id: &GroupId, epoch: i32, metadata_hash: i64) -> CoordinatorRecord {
    encode(
        &GroupKey {
            group_id: group_id.0.clone(),
        },
        &GroupValue {
            epoch,
            metadata_hash,
        },
    )
}

pub(super) fn target_epoch(
    group_id: &GroupId,
    assignment_epoch: i32,
    assignment_timestamp: i64,
) -> CoordinatorRecord {
    let value = TargetEpochValue {
        assignment_epoch,
        assignment_timestamp,
    };
    encode(
        &TargetEpochKey {
            group_id: group_id.0.clone(),
        },
        &value,
    )
}

pub(super) fn target(
    group_id: &GroupId,
    member_id: &MemberId,
    partitions: &Partitions,
) -> CoordinatorRecord {
    let topics = lists(partitions).map(|(topic_id, partitions)| TopicPartition {
        topic_id,
        partitions,
    });
    let key = TargetKey {
        group_id: group_id.0.clone(),
        member_id: member_id.0.clone(),
    };
    encode(
        &key,
        &TargetValue {
            topic_partitions: topics.collect(),
        },
    )
}

pub(super) fn assignment(
    group_id: &GroupId,
    member_id: &MemberId,
    value: &Assignment,
) -> CoordinatorRecord {
    let topics = lists(&value.partitions).map(|(topic_id, partitions)| TopicPartitions {
        topic_id,
        partitions,
    });
    let value = AssignmentValue {
        member_epoch: value.epoch,
        previous_member_epoch: value.previous_epoch,
        state: STABLE,
        assigned_partitions: topics.collect(),
    };
    encode(
        &AssignmentKey {
            group_id: group_id.0.clone(),
            member_id: member_id.0.clone(),
        },
        &value,
    )
}

pub(super) fn topics(group_id: &GroupId, topics: &StateTopics) -> CoordinatorRecord {
    let infos = |partitions: &NamedPartitions| {
        let infos = partitions
            .iter()
            .map(|(id, (name, indexes))| TopicPartitionsInfo {
                topic_id: id.0,
                topic_name: name.clone(),
                partitions: indexes.iter().copied().collect(),
            });
        infos.collect()
    };

    let deleting = topics.deleting.iter().map(|(id, name)| TopicInfo {
        topic_id: id.0,
        topic_name: name.clone(),
    });
    let value = TopicsValue {
        initializing_topics: infos(&topics.initializing),
        initialized_topics: infos(&topics.initialized),
        deleting_topics: deleting.collect(),
    };
    encode(
        &TopicsKey {
            group_id: group_id.0.clone(),
        },
        &value,
    )
}

pub(super) fn member_tombstones(
    group_id: &GroupId,
    member_id: &MemberId,
) -> [CoordinatorRecord; 3] {
    let group = || group_id.0.clone();
    let member = || member_id.0.clone();
    [
        tombstone(&AssignmentKey {
            group_id: group(),
            member_id: member(),
        }),
        tombstone(&TargetKey {
            group_id: group(),
            member_id: member(),
        }),
        tombstone(&MemberKey {
            group_id: group(),
            member_id: member(),
        }),
    ]
}

pub(super) fn group_tombstones(group_id: &GroupId) -> [CoordinatorRecord; 3] {
    [
        tombstone(&TargetEpochKey {
            group_id: group_id.0.clone(),
        }),
        tombstone(&TopicsKey {
            group_id: group_id.0.clone(),
        }),
        tombstone(&GroupKey {
            group_id: group_id.0.clone(),
        }),
    ]
}

pub(super) fn parse(record_type: i16, record: &CoordinatorRecord) -> Result<Record, ReplayError> {
    Ok(match record_type {
        MemberKey::KEY => {
            let (key, value) = decode::<MemberKey, MemberValue>(record)?;
            let subscription = value.map(|value| Subscription {
                rack_id: value.rack_id,
                client_id: value.client_id,
                client_host: value.client_host,
                topics: value.subscribed_topic_names.into_iter().collect_set(),
            });
            Record::Subscription(MemberId(key.member_id), subscription)
        }
        GroupKey::KEY => {
            let value = decode::<GroupKey, GroupValue>(record)?
                .1
                .unwrap_or_default();
            Record::Epoch {
                epoch: value.epoch.max(INITIAL_EPOCH),
                metadata_hash: value.metadata_hash,
            }
        }
        TargetEpochKey::KEY => {
            let value = decode::<TargetEpochKey, TargetEpochValue>(record)?
                .1
                .unwrap_or_default();
            let epoch = value.assignment_epoch.max(INITIAL_EPOCH);
            Record::TargetEpoch {
                epoch,
                computed_ms: value.assignment_timestamp,
            }
        }
        TargetKey::KEY => {
            let (key, value) = decode::<TargetKey, TargetValue>(record)?;
            let topics = value.map(|value| value.topic_partitions.into_iter());
            let partitions =
                topics.map(|topics| sets(topics.map(|topic| (topic.topic_id, topic.partitions))));
            Record::Target(MemberId(key.member_id), partitions)
        }
        AssignmentKey::KEY => {
            let (key, value) = decode::<AssignmentKey, AssignmentValue>(record)?;
            let assignment = value.map(|value| Assignment {
                epoch: value.member_epoch,
                previous_epoch: value.previous_member_epoch,
                partitions: sets(
                    value
                        .assigned_partitions
                        .into_iter()
                        .map(|topic| (topic.topic_id, topic.partitions)),
                ),
            });
            Record::Assignment(MemberId(key.member_id), assignment)
        }
        _ => {
            let value = decode::<TopicsKey, TopicsValue>(record)?
                .1
                .unwrap_or_default();
            let named = |infos: Vec<TopicPartitionsInfo>| {
                let infos = infos.into_iter().filter(|info| !info.partitions.is_empty());
                infos
                    .map(|info| {
                        (
                            TopicId(info.topic_id),
                            (info.topic_name, info.partitions.into_iter().collect_set()),
                        )
                    })
                    .collect_map()
            };

            let deleting = value
                .deleting_topics
                .into_iter()
                .map(|info| (TopicId(info.topic_id), info.topic_name));
            Record::Topics(StateTopics {
                initializing: named(value.initializing_topics),
                initialized: named(value.initialized_topics),
                deleting: deleting.collect_map(),
            })
        }
    })
}

fn lists(partitions: &Partitions) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    partitions
        .iter()
        .map(|(id, indexes)| (id.0, indexes.iter().copied().collect()))
}

fn sets(topics: impl Iterator<Item = (Uuid, Vec<i32>)>) -> Partitions {
    let topics = topics.filter(|(_, indexes)| !indexes.is_empty());
    topics
        .map(|(id, indexes)| (TopicId(id), indexes.into_iter().collect_set()))
        .collect_map()
}
