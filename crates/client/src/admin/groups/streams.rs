use super::{GroupState, coordinator, subject};
use crate::{
    Address, Error,
    admin::{
        AclOperation, Admin, DescribeGroupsOptions, Each, acls::authorized_operations, check,
        route::Call,
    },
    group::heartbeat::LEAVE_EPOCH,
};
use base::{CollectOrdered, NodeId};
use protocol::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, streams_group_describe::response,
};
use std::collections::{BTreeMap, BTreeSet};

/// A group of Kafka Streams (KIP-1071).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupDescription {
    /// The id of the group.
    pub group_id: String,
    /// The state of the group.
    pub state: GroupState,
    /// The broker that coordinates the group.
    pub coordinator: NodeId,
    /// Grows with each change of members and topology.
    pub group_epoch: i32,
    /// The group epoch of the present assignment.
    pub assignment_epoch: i32,
    /// `None` if the broker is older than Kafka 4.4 (KIP-1357).
    pub assignor: Option<String>,
    /// `None` until a member has sent it.
    pub topology: Option<StreamsTopology>,
    /// The present members.
    pub members: Vec<StreamsMember>,
    /// What the caller is allowed to do. `None` if that was not asked for.
    pub authorized_operations: Option<BTreeSet<AclOperation>>,
}

/// The topology of a Kafka Streams application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsTopology {
    /// Grows with each change of the topology.
    pub epoch: i32,
    /// `None` until the topology was compared with the existing topics.
    pub subtopologies: Option<Vec<Subtopology>>,
}

/// A part of a topology that can run by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subtopology {
    /// Identifies the sub-topology within its topology.
    pub id: String,
    /// The input topics that it reads.
    pub source_topics: Vec<String>,
    /// The repartition topics that it writes.
    pub repartition_sink_topics: Vec<String>,
    /// The changelog topics of its state stores.
    pub state_changelog_topics: Vec<TopicInfo>,
    /// The repartition topics that it reads.
    pub repartition_source_topics: Vec<TopicInfo>,
}

/// An internal topic that a subtopology needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    /// The name of the topic.
    pub name: String,
    /// 0 means as many as the source topics have.
    pub partitions: i32,
    /// 0 means the broker's default.
    pub replication_factor: i16,
    /// The settings with which the topic is created.
    pub configs: BTreeMap<String, String>,
}

/// A member of a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsMember {
    /// The id of the member in its group.
    pub member_id: String,
    /// The epoch of the member's present assignment.
    pub member_epoch: i32,
    /// Set for a static member.
    pub instance_id: Option<String>,
    /// The `client.rack` of the member.
    pub rack_id: Option<String>,
    /// The `client.id` of the member.
    pub client_id: String,
    /// As the broker sends it. Kafka writes a slash before an address.
    pub host: String,
    /// The epoch of the topology that the member runs.
    pub topology_epoch: i32,
    /// Members of the same process share their state directory.
    pub process_id: String,
    /// The address for interactive queries (`application.server`).
    pub user_endpoint: Option<Address>,
    /// The tags that keep standby replicas apart (`client.tag.*`).
    pub client_tags: BTreeMap<String, String>,
    /// How far the member has restored and processed each task.
    pub task_offsets: Vec<TaskOffset>,
    /// The end offsets of the changelogs of its tasks.
    pub task_end_offsets: Vec<TaskOffset>,
    /// The tasks that the member has.
    pub assignment: StreamsTasks,
    /// The tasks that the member will have.
    pub target_assignment: StreamsTasks,
    /// Whether the member uses the classic protocol, in a group that is being upgraded.
    pub classic: bool,
}

/// How far a member has processed a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskOffset {
    /// The id of the sub-topology.
    pub subtopology: String,
    /// The number of the partition.
    pub partition: i32,
    /// The sum of the offsets in the task's changelogs.
    pub offset: i64,
}

/// Tasks by role. A task is a subtopology and a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsTasks {
    /// The tasks that process records.
    pub active: BTreeMap<String, Vec<i32>>,
    /// The tasks whose state is kept as a standby replica.
    pub standby: BTreeMap<String, Vec<i32>>,
    /// The tasks whose state is restored before they move here.
    pub warmup: BTreeMap<String, Vec<i32>>,
}

impl Admin {
    /// Returns groups of Kafka Streams (KIP-1071).
    pub async fn describe_streams_groups(
        &self,
        groups: &[String],
        options: DescribeGroupsOptions,
    ) -> Each<String, StreamsGroupDescription> {
        self.each(
            Call::new(groups.iter().cloned(), |group| coordinator(group)),
            |groups, _| StreamsGroupDescribeRequest {
                group_ids: groups.iter().map(Into::into).collect(),
                include_authorized_operations: options.authorized_operations,
                ..Default::default()
            },
            |requested, response| {
                Ok(response
                    .groups
                    .iter()
                    .map(|group| read(requested.broker, group))
                    .collect())
            },
        )
        .await
    }

    /// Removes members from a streams group, by sending the last heartbeat in their place. A member
    /// that still runs joins again.
    pub async fn remove_streams_members(
        &self,
        group: &str,
        member_ids: &[String],
    ) -> Each<String, ()> {
        self.each(
            Call::new(member_ids.iter().cloned(), |_| coordinator(group)).batch(|_| 1),
            |member_ids, _| StreamsGroupHeartbeatRequest {
                group_id: group.into(),
                member_id: member_ids.first().map(Into::into).unwrap_or_default(),
                member_epoch: LEAVE_EPOCH,
                ..Default::default()
            },
            |requested, response| {
                let left = || {
                    check(
                        subject(group),
                        response.error_code,
                        response.error_message.as_deref(),
                    )
                };
                Ok(requested
                    .keys
                    .iter()
                    .map(|member_id| (member_id.clone(), left()))
                    .collect())
            },
        )
        .await
    }
}

fn read(
    coordinator: NodeId,
    group: &response::DescribedGroup,
) -> (String, Result<StreamsGroupDescription, Error>) {
    let group_id = group.group_id.to_string();
    let response = check(
        subject(&group_id),
        group.error_code,
        group.error_message.as_deref(),
    );
    let response = response.map(|()| StreamsGroupDescription {
        group_id: group_id.clone(),
        state: group.group_state.parse().unwrap_or(GroupState::Unknown),
        coordinator,
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor: group.assignor_name.as_ref().map(String::from),
        topology: group.topology.as_ref().map(|topology| StreamsTopology {
            epoch: topology.epoch,
            subtopologies: topology
                .subtopologies
                .as_ref()
                .map(|subtopologies| subtopologies.iter().map(read_subtopology).collect()),
        }),
        members: group.members.iter().map(read_member).collect(),
        authorized_operations: authorized_operations(group.authorized_operations),
    });
    (group_id, response)
}

fn read_subtopology(subtopology: &response::Subtopology) -> Subtopology {
    let infos = |topics: &[response::TopicInfo]| topics.iter().map(read_topic_info).collect();
    Subtopology {
        id: subtopology.subtopology_id.to_string(),
        source_topics: subtopology
            .source_topics
            .iter()
            .map(ToString::to_string)
            .collect(),
        repartition_sink_topics: subtopology
            .repartition_sink_topics
            .iter()
            .map(ToString::to_string)
            .collect(),
        state_changelog_topics: infos(&subtopology.state_changelog_topics),
        repartition_source_topics: infos(&subtopology.repartition_source_topics),
    }
}

fn read_topic_info(topic: &response::TopicInfo) -> TopicInfo {
    TopicInfo {
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: read_pairs(&topic.topic_configs),
    }
}

fn read_pairs(pairs: &[response::KeyValue]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|pair| (pair.key.to_string(), pair.value.to_string()))
        .collect_map()
}

fn read_member(member: &response::Member) -> StreamsMember {
    StreamsMember {
        member_id: member.member_id.to_string(),
        member_epoch: member.member_epoch,
        instance_id: member.instance_id.as_ref().map(String::from),
        rack_id: member.rack_id.as_ref().map(String::from),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        topology_epoch: member.topology_epoch,
        process_id: member.process_id.to_string(),
        user_endpoint: member.user_endpoint.as_ref().map(|endpoint| Address {
            host: endpoint.host.to_string(),
            port: endpoint.port,
        }),
        client_tags: read_pairs(&member.client_tags),
        task_offsets: member.task_offsets.iter().map(read_task_offset).collect(),
        task_end_offsets: member
            .task_end_offsets
            .iter()
            .map(read_task_offset)
            .collect(),
        assignment: read_tasks(&member.assignment),
        target_assignment: read_tasks(&member.target_assignment),
        classic: member.is_classic,
    }
}

fn read_task_offset(task: &response::TaskOffset) -> TaskOffset {
    TaskOffset {
        subtopology: task.subtopology_id.to_string(),
        partition: task.partition,
        offset: task.offset,
    }
}

fn read_tasks(assignment: &response::Assignment) -> StreamsTasks {
    let tasks = |tasks: &[response::TaskIds]| {
        tasks
            .iter()
            .map(|task| (task.subtopology_id.to_string(), task.partitions.clone()))
            .collect_map()
    };
    StreamsTasks {
        active: tasks(&assignment.active_tasks),
        standby: tasks(&assignment.standby_tasks),
        warmup: tasks(&assignment.warmup_tasks),
    }
}
