//! The records of a streams group, in Kafka's format (types 17 and 19 to 23).

use super::{
    Endpoint, MemberMetadata, Role, TaskId, Tasks, Topology,
    assignor::Standbys,
    by_subtopology, from_lists,
    member::{Assignment, MemberState},
};
use crate::{
    GroupId, InstanceId, MemberId,
    epochs::INITIAL_EPOCH,
    records::{decode, encode, tombstone},
};
use base::CollectOrdered;
use coordinator::{CoordinatorRecord, ReplayError};
use protocol::{
    Record as _,
    group_records::{
        StreamsGroupCurrentMemberAssignmentKey as CurrentKey,
        StreamsGroupCurrentMemberAssignmentValue as CurrentValue,
        StreamsGroupMemberMetadataKey as MemberKey, StreamsGroupMemberMetadataValue as MemberValue,
        StreamsGroupMetadataKey as GroupKey, StreamsGroupMetadataValue as GroupValue,
        StreamsGroupTargetAssignmentMemberKey as TargetKey,
        StreamsGroupTargetAssignmentMemberValue as TargetValue,
        StreamsGroupTargetAssignmentMetadataKey as TargetEpochKey,
        StreamsGroupTargetAssignmentMetadataValue as TargetEpochValue,
        StreamsGroupTopologyKey as TopologyKey,
        streams_group_current_member_assignment_value as current_value,
        streams_group_member_metadata_value as member_value,
        streams_group_metadata_value::LastAssignmentConfig,
        streams_group_target_assignment_member_value as target_value,
    },
};
use std::collections::BTreeMap;
use wire::Text;

pub(super) const GROUP_RECORD: i16 = GroupKey::KEY;
pub(super) const RECORD_TYPES: &[i16] = &[
    GroupKey::KEY,
    MemberKey::KEY,
    TargetEpochKey::KEY,
    TargetKey::KEY,
    CurrentKey::KEY,
    TopologyKey::KEY,
];

const STANDBY_REPLICAS: &str = "num.standby.replicas";
const RACK_AWARE_TAGS: &str = "rack.aware.assignment.tags";

/// The group epoch, and what the assignment of that epoch depends on besides the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupMetadata {
    pub(super) epoch: i32,
    pub(super) metadata_hash: i64,
    /// The epoch of the topology once all its topics are in order, and -1 until then.
    pub(super) validated_topology_epoch: i32,
    pub(super) standbys: Standbys,
    /// The state of Kafka's plugin for topology descriptions, which is carried along for Kafka's
    /// brokers.
    pub(super) description_epochs: (i32, i32),
}

impl Default for GroupMetadata {
    fn default() -> Self {
        Self {
            epoch: INITIAL_EPOCH,
            metadata_hash: 0,
            validated_topology_epoch: -1,
            standbys: Standbys::default(),
            description_epochs: (-1, -1),
        }
    }
}

/// A record that was read. `None` is a tombstone.
#[derive(Debug)]
pub(crate) struct Record(pub(super) Change);

#[derive(Debug)]
pub(super) enum Change {
    Group(Option<GroupMetadata>),
    Topology(Option<Topology>),
    Member(MemberId, Option<MemberMetadata>),
    /// The assignment epoch, and when its target was computed.
    TargetEpoch(Option<(i32, i64)>),
    Target(MemberId, Option<Tasks>),
    Current(MemberId, Option<Assignment>),
}

pub(super) fn parse(record_type: i16, record: &CoordinatorRecord) -> Result<Record, ReplayError> {
    let change = match record_type {
        GroupKey::KEY => Change::Group(decode::<GroupKey, _>(record)?.1.map(read_group)),
        TopologyKey::KEY => Change::Topology(
            decode::<TopologyKey, _>(record)?
                .1
                .map(Topology::from_record),
        ),
        MemberKey::KEY => {
            let (key, value) = decode::<MemberKey, _>(record)?;
            Change::Member(MemberId(key.member_id), value.map(read_member))
        }
        TargetEpochKey::KEY => {
            let (_, value) = decode::<TargetEpochKey, TargetEpochValue>(record)?;
            Change::TargetEpoch(
                value.map(|value| (value.assignment_epoch, value.assignment_timestamp)),
            )
        }
        TargetKey::KEY => {
            let (key, value) = decode::<TargetKey, _>(record)?;
            Change::Target(MemberId(key.member_id), value.as_ref().map(read_target))
        }
        _ => {
            let (key, value) = decode::<CurrentKey, _>(record)?;
            Change::Current(MemberId(key.member_id), value.as_ref().map(read_current))
        }
    };
    Ok(Record(change))
}

/// Adds the records of one group to a batch.
#[derive(Debug)]
pub(super) struct Writer<'a> {
    pub(super) group_id: &'a GroupId,
    pub(super) batch: &'a mut Vec<CoordinatorRecord>,
}

impl Writer<'_> {
    pub(super) fn group(&mut self, metadata: &GroupMetadata) {
        let config = |key: &str, value: String| LastAssignmentConfig {
            key: key.into(),
            value: value.into(),
        };
        let mut configs = vec![config(
            STANDBY_REPLICAS,
            metadata.standbys.replicas.to_string(),
        )];

        if !metadata.standbys.rack_aware_tags.is_empty() {
            configs.push(config(
                RACK_AWARE_TAGS,
                metadata.standbys.rack_aware_tags.join(","),
            ));
        }

        let value = GroupValue {
            epoch: metadata.epoch,
            metadata_hash: metadata.metadata_hash,
            validated_topology_epoch: metadata.validated_topology_epoch,
            last_assignment_configs: Some(configs),
            stored_description_topology_epoch: metadata.description_epochs.0,
            failed_description_topology_epoch: metadata.description_epochs.1,
        };
        self.batch.push(encode(
            &GroupKey {
                group_id: self.id(),
            },
            &value,
        ));
    }

    pub(super) fn topology(&mut self, topology: &Topology) {
        self.batch.push(encode(
            &TopologyKey {
                group_id: self.id(),
            },
            &topology.record,
        ));
    }

    pub(super) fn member(&mut self, member_id: &MemberId, metadata: &MemberMetadata) {
        let MemberMetadata {
            instance_id,
            rack_id,
            client_id,
            client_host,
            process_id,
            endpoint,
            tags,
            ..
        } = metadata.clone();

        let value = MemberValue {
            instance_id: instance_id.map(|id| id.0),
            rack_id,
            client_id,
            client_host,
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            topology_epoch: metadata.topology_epoch,
            process_id,
            user_endpoint: endpoint
                .map(|Endpoint { host, port }| member_value::Endpoint { host, port }),
            client_tags: tags
                .into_iter()
                .map(|(key, value)| member_value::KeyValue { key, value })
                .collect(),
        };
        self.batch.push(encode(
            &MemberKey {
                group_id: self.id(),
                member_id: member_id.0.clone(),
            },
            &value,
        ));
    }

    pub(super) fn target_epoch(&mut self, assignment_epoch: i32, assignment_timestamp: i64) {
        let value = TargetEpochValue {
            assignment_epoch,
            assignment_timestamp,
        };
        self.batch.push(encode(
            &TargetEpochKey {
                group_id: self.id(),
            },
            &value,
        ));
    }

    pub(super) fn target(&mut self, member_id: &MemberId, tasks: &Tasks) {
        let list = |role| {
            let lists = by_subtopology(tasks, role).into_iter();
            lists
                .map(|(subtopology_id, partitions)| target_value::TaskIds {
                    subtopology_id,
                    partitions,
                })
                .collect()
        };

        let value = TargetValue {
            active_tasks: list(Role::Active),
            standby_tasks: list(Role::Standby),
            warmup_tasks: list(Role::Warmup),
        };
        self.batch.push(encode(
            &TargetKey {
                group_id: self.id(),
                member_id: member_id.0.clone(),
            },
            &value,
        ));
    }

    pub(super) fn current(&mut self, member_id: &MemberId, current: &Assignment) {
        let list = |tasks: &Tasks, role: Role| {
            let entry = |(subtopology_id, partitions): (Text, Vec<i32>)| {
                let since = |&partition: &i32| {
                    let task = TaskId {
                        subtopology: subtopology_id.clone(),
                        partition,
                    };
                    current
                        .active_since
                        .get(&task)
                        .copied()
                        .unwrap_or(current.epoch)
                };

                let assignment_epochs = match role {
                    Role::Active => Some(partitions.iter().map(since).collect()),
                    Role::Standby | Role::Warmup => {
                        current_value::TaskIds::default().assignment_epochs
                    }
                };
                current_value::TaskIds {
                    subtopology_id,
                    partitions,
                    assignment_epochs,
                }
            };
            by_subtopology(tasks, role).into_iter().map(entry).collect()
        };

        let value = CurrentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            state: match current.state {
                MemberState::Stable => 1,
                MemberState::Unrevoked => 2,
                MemberState::Unreleased => 3,
            },
            active_tasks: list(&current.assigned, Role::Active),
            standby_tasks: list(&current.assigned, Role::Standby),
            warmup_tasks: list(&current.assigned, Role::Warmup),
            active_tasks_pending_revocation: list(&current.revoking, Role::Active),
            standby_tasks_pending_revocation: list(&current.revoking, Role::Standby),
            warmup_tasks_pending_revocation: list(&current.revoking, Role::Warmup),
        };
        self.batch.push(encode(
            &CurrentKey {
                group_id: self.id(),
                member_id: member_id.0.clone(),
            },
            &value,
        ));
    }

    /// Kafka's replay insists on this order.
    pub(super) fn remove_member(&mut self, member_id: &MemberId) {
        let member_id = || member_id.0.clone();
        self.batch.extend([
            tombstone(&CurrentKey {
                group_id: self.id(),
                member_id: member_id(),
            }),
            tombstone(&TargetKey {
                group_id: self.id(),
                member_id: member_id(),
            }),
            tombstone(&MemberKey {
                group_id: self.id(),
                member_id: member_id(),
            }),
        ]);
    }

    /// The members must have been removed before.
    pub(super) fn remove_group(&mut self) {
        self.batch.extend([
            tombstone(&TargetEpochKey {
                group_id: self.id(),
            }),
            tombstone(&TopologyKey {
                group_id: self.id(),
            }),
            tombstone(&GroupKey {
                group_id: self.id(),
            }),
        ]);
    }

    fn id(&self) -> Text {
        self.group_id.0.clone()
    }
}

fn read_group(value: GroupValue) -> GroupMetadata {
    let configs = value.last_assignment_configs.unwrap_or_default();
    let config = |key: &str| {
        configs
            .iter()
            .find(|config| config.key == key)
            .map_or("", |config| &config.value)
    };
    let tags = config(RACK_AWARE_TAGS)
        .split(',')
        .filter(|tag| !tag.is_empty());
    GroupMetadata {
        epoch: value.epoch,
        metadata_hash: value.metadata_hash,
        validated_topology_epoch: value.validated_topology_epoch,
        standbys: Standbys {
            replicas: config(STANDBY_REPLICAS).parse().unwrap_or(0),
            rack_aware_tags: tags.map(str::to_owned).collect(),
        },
        description_epochs: (
            value.stored_description_topology_epoch,
            value.failed_description_topology_epoch,
        ),
    }
}

fn read_member(value: MemberValue) -> MemberMetadata {
    MemberMetadata {
        instance_id: value.instance_id.map(InstanceId),
        rack_id: value.rack_id,
        client_id: value.client_id,
        client_host: value.client_host,
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        topology_epoch: value.topology_epoch,
        process_id: value.process_id,
        endpoint: value.user_endpoint.map(|endpoint| Endpoint {
            host: endpoint.host,
            port: endpoint.port,
        }),
        tags: value
            .client_tags
            .into_iter()
            .map(|tag| (tag.key, tag.value))
            .collect_map(),
    }
}

fn read_target(value: &TargetValue) -> Tasks {
    from_lists(
        [
            &value.active_tasks,
            &value.standby_tasks,
            &value.warmup_tasks,
        ],
        |ids| (&ids.subtopology_id, &ids.partitions),
    )
}

fn read_current(value: &CurrentValue) -> Assignment {
    let read = |lists: [&[current_value::TaskIds]; 3]| {
        from_lists(lists, |ids| (&ids.subtopology_id, &ids.partitions))
    };
    let mut active_since = BTreeMap::new();
    for ids in value
        .active_tasks
        .iter()
        .chain(&value.active_tasks_pending_revocation)
    {
        // Kafka 4.1 wrote no epochs.
        let epochs = ids
            .assignment_epochs
            .as_ref()
            .filter(|epochs| epochs.len() == ids.partitions.len());
        for (index, &partition) in ids.partitions.iter().enumerate() {
            let task = TaskId {
                subtopology: ids.subtopology_id.clone(),
                partition,
            };
            active_since.insert(
                task,
                epochs.map_or(value.member_epoch, |epochs| epochs[index]),
            );
        }
    }

    Assignment {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: match value.state {
            1 => MemberState::Stable,
            3 => MemberState::Unreleased,
            // In a state of a later version, nothing changes until the member has said which tasks
            // it owns.
            _ => MemberState::Unrevoked,
        },
        assigned: read([
            &value.active_tasks,
            &value.standby_tasks,
            &value.warmup_tasks,
        ]),
        revoking: read([
            &value.active_tasks_pending_revocation,
            &value.standby_tasks_pending_revocation,
            &value.warmup_tasks_pending_revocation,
        ]),
        active_since,
    }
}
