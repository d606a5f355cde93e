//! StreamsGroupDescribe (key 89, v0-v1): the topology, members and tasks of streams groups
//! (KIP-1071).
//!
//! Versions: v1 the name of the assignor (KIP-1357), and a description of the topology (KIP-1331).
//! No description is ever stored, as in a Kafka without a plugin for them. Errors, for each group:
//! UNSUPPORTED_VERSION while streams groups are turned off, INVALID_GROUP_ID,
//! COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR, GROUP_ID_NOT_FOUND.
use super::{streams_group_heartbeat::TURNED_OFF, *};
use crate::{api::authorization::ResourceType, context::error_message::error_message};
use group::{
    Error, Failure, GroupId, GroupType,
    streams::{
        Describe, Description, InternalTopic, MemberDescription, Role, TaskOffsets, Tasks,
        Topology, by_subtopology,
    },
};
use protocol::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
    streams_group_describe::response::{self, DescribedGroup},
};
use std::collections::BTreeMap;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::StreamsGroupDescribe,
    versions: 0..=1,
    authorization: Authorization::AllOf(&[
        permission!(Describe on Group),
        permission!(Describe on Topic),
    ]),
};

/// The status of a topology description that was requested and is not stored.
const NOT_STORED: i8 = 1;

pub(crate) async fn handle(
    context: &RequestContext,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let group = match describe(context, group_id.clone().into()).await {
            Ok(description) => DescribedGroup {
                authorized_operations: context.access().operations_if(
                    request.include_authorized_operations,
                    ResourceType::Group,
                    &group_id,
                ),
                topology_description_status: if request.include_topology_description {
                    NOT_STORED
                } else {
                    0
                },
                ..described(description)
            },
            Err((code, message)) => DescribedGroup {
                error_code: code.0,
                error_message: Some(message),
                ..Default::default()
            },
        };
        groups.push(DescribedGroup { group_id, ..group });
    }

    StreamsGroupDescribeResponse {
        groups,
        ..Default::default()
    }
}

async fn describe(
    context: &RequestContext,
    group_id: GroupId,
) -> Result<Description, (ErrorCode, Text)> {
    let groups = &context.services().groups;
    if !groups.serves(GroupType::Streams) {
        return Err((ErrorCode::UNSUPPORTED_VERSION, TURNED_OFF));
    }

    let result = match group_id.as_str() {
        "" => Err(Error::InvalidGroupId.into()),
        _ => {
            groups
                .execute(
                    &group_id,
                    Describe {
                        group_id: group_id.clone(),
                    },
                )
                .await
        }
    };
    result.map_err(|failure| {
        // Kafka's tools print these two messages.
        let id = group_id.as_str();
        let message = match failure {
            Failure::Common(Error::GroupNotFound(_)) => {
                format!("Group {id:.1000} not found.").into()
            }
            Failure::WrongKind { .. } => format!("Group {id:.1000} is not a streams group.").into(),
            _ => error_message(&failure),
        };
        (failure.code(), message)
    })
}

fn described(group: Description) -> DescribedGroup {
    DescribedGroup {
        group_state: Text::from_static(group.state),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: Some(Text::from_static(group.assignor)),
        topology: group
            .topology
            .map(|known| topology(&known, &group.internal_partitions)),
        members: group.members.into_iter().map(member).collect(),
        ..Default::default()
    }
}

fn topology(topology: &Topology, partitions: &BTreeMap<Text, i32>) -> response::Topology {
    let info = |(name, topic): (&Text, &InternalTopic)| response::TopicInfo {
        name: name.clone(),
        partitions: partitions.get(name).copied().unwrap_or(topic.partitions),
        replication_factor: topic.replication_factor,
        topic_configs: key_values(&topic.configs),
    };
    let subtopologies =
        topology
            .subtopologies()
            .iter()
            .map(|(id, subtopology)| response::Subtopology {
                subtopology_id: id.clone(),
                source_topics: subtopology.source_topics.iter().cloned().collect(),
                repartition_sink_topics: subtopology
                    .repartition_sink_topics
                    .iter()
                    .cloned()
                    .collect(),
                state_changelog_topics: subtopology.changelog_topics.iter().map(info).collect(),
                repartition_source_topics: subtopology
                    .repartition_source_topics
                    .iter()
                    .map(info)
                    .collect(),
            });
    response::Topology {
        epoch: topology.epoch(),
        subtopologies: Some(subtopologies.collect()),
    }
}

fn member(member: MemberDescription) -> response::Member {
    let metadata = member.metadata;
    response::Member {
        member_id: member.member_id.0,
        member_epoch: member.member_epoch,
        instance_id: metadata.instance_id.map(|id| id.0),
        rack_id: metadata.rack_id,
        client_id: metadata.client_id,
        client_host: metadata.client_host,
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process_id,
        user_endpoint: metadata.endpoint.map(|endpoint| response::Endpoint {
            host: endpoint.host,
            port: endpoint.port,
        }),
        client_tags: key_values(&metadata.tags),
        task_offsets: offsets(member.task_offsets),
        task_end_offsets: offsets(member.task_end_offsets),
        assignment: assignment(&member.assigned),
        target_assignment: assignment(&member.target),
        is_classic: false,
    }
}

fn assignment(tasks: &Tasks) -> response::Assignment {
    let list = |role| {
        let lists = by_subtopology(tasks, role).into_iter();
        lists
            .map(|(subtopology_id, partitions)| response::TaskIds {
                subtopology_id,
                partitions,
            })
            .collect()
    };
    response::Assignment {
        active_tasks: list(Role::Active),
        standby_tasks: list(Role::Standby),
        warmup_tasks: list(Role::Warmup),
    }
}

fn offsets(offsets: TaskOffsets) -> Vec<response::TaskOffset> {
    let entries = offsets
        .into_iter()
        .map(|(task, offset)| response::TaskOffset {
            subtopology_id: task.subtopology,
            partition: task.partition,
            offset,
        });
    entries.collect()
}

fn key_values(pairs: &BTreeMap<Text, Text>) -> Vec<response::KeyValue> {
    pairs
        .iter()
        .map(|(key, value)| response::KeyValue {
            key: key.clone(),
            value: value.clone(),
        })
        .collect()
}
