//! The requests to a streams group, and their replies.

use super::{Endpoint, InternalTopic, MemberMetadata, TaskOffsets, Tasks, Topology};
use crate::{
    Failure, GroupId, InstanceId, MemberId,
    epochs::{JOIN_EPOCH, STATIC_LEAVE_EPOCH},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use wire::Text;

/// StreamsGroupHeartbeat: joins, stays in or leaves a group. `None` means unchanged.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id that the member chose for itself.
    pub member_id: MemberId,
    /// 0 joins, -1 leaves, and -2 leaves as a static member that keeps its tasks.
    pub member_epoch: i32,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<InstanceId>,
    /// The member's `client.rack`.
    pub rack_id: Option<Text>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connected from.
    pub client_host: Text,
    /// How long the member may take to give up tasks.
    pub rebalance_timeout_ms: Option<i32>,
    /// Sent with a join, and never otherwise.
    pub topology: Option<Arc<Topology>>,
    /// The tasks that the member owns.
    pub owned: Option<Tasks>,
    /// Members with the same process id share a state directory.
    pub process_id: Option<Text>,
    /// The member's `application.server`. With a join, `None` means that it has none.
    pub endpoint: Option<Endpoint>,
    /// The member's `client.tag.*` settings.
    pub tags: Option<BTreeMap<Text, Text>>,
    /// How far the member has the state of tasks.
    pub task_offsets: Option<TaskOffsets>,
    /// Where the changelogs of these tasks end.
    pub task_end_offsets: Option<TaskOffsets>,
    /// The version of the endpoints that the member knows.
    pub endpoints_epoch: i32,
    /// Asks all members to stop.
    pub shutdown_application: bool,
}

impl Heartbeat {
    pub(crate) fn is_join(&self) -> bool {
        self.member_epoch == JOIN_EPOCH
    }

    pub(crate) fn validate(&self) -> Result<(), Failure> {
        let is_blank = |text: &str| text.trim().is_empty();
        let epoch = self.member_epoch;
        let message = if is_blank(self.member_id.as_str()) {
            "the member id is empty".to_owned()
        } else if is_blank(self.group_id.as_str()) {
            "the group id is empty; set application.id".to_owned()
        } else if self
            .instance_id
            .as_ref()
            .is_some_and(|id| is_blank(id.as_str()))
        {
            "the instance id is empty; send none, or set group.instance.id".to_owned()
        } else if self.rack_id.as_deref().is_some_and(is_blank) {
            "the rack id is empty; send none, or set client.rack".to_owned()
        } else if epoch < STATIC_LEAVE_EPOCH {
            format!("the member epoch is {epoch}, and must be -2 or more")
        } else if epoch == STATIC_LEAVE_EPOCH && self.instance_id.is_none() {
            "member epoch -2 needs an instance id; leave with -1".to_owned()
        } else if let Some(timeout) = self.rebalance_timeout_ms.filter(|timeout| *timeout < 0) {
            format!("the rebalance timeout is {timeout} ms, and must not be negative")
        } else if self.is_join() && self.rebalance_timeout_ms.is_none() {
            "a member that joins must send its rebalance timeout".to_owned()
        } else if self.is_join() && !self.owned.as_ref().is_some_and(Tasks::is_empty) {
            "a member that joins must send empty lists of tasks".to_owned()
        } else if self.is_join() != self.topology.is_some() {
            format!(
                "the topology must be sent with member epoch 0 and with no other; the epoch is \
                 {epoch}"
            )
        } else {
            return Ok(());
        };
        Err(Failure::InvalidRequest(message))
    }
}

/// The response to a [`Heartbeat`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeartbeatReply {
    /// The epoch for the next heartbeat and for offset commits.
    pub member_epoch: i32,
    /// Time until the next heartbeat.
    pub heartbeat_interval: Duration,
    /// Time between two reports of task offsets.
    pub task_offset_interval: Duration,
    /// The lag at which a warm-up task has caught up.
    pub acceptable_recovery_lag: i64,
    /// Everything that keeps the group or this member from working normally.
    pub statuses: Vec<Status>,
    /// All tasks that the member should have now, or `None` if it knows them.
    pub tasks: Option<Tasks>,
    /// The version of the endpoints.
    pub endpoints_epoch: i32,
    /// The partitions of each member with an endpoint, or `None` if the member knows them.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    /// Internal topics that the caller must create in the member's name. It reports with
    /// [`TopicsCreated`].
    pub create_topics: BTreeMap<Text, InternalTopic>,
}

/// Something that a member should know about its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// What it is about.
    pub code: StatusCode,
    /// The explanation for the member's log.
    pub detail: String,
}

/// The kinds of [`Status`], with their numbers in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[repr(i8)]
pub enum StatusCode {
    /// The group has a newer topology than this member.
    StaleTopology = 0,
    /// An input topic does not exist.
    MissingSourceTopics = 1,
    /// A topic does not have the number of partitions that the topology needs.
    IncorrectlyPartitionedTopics = 2,
    /// A repartition or changelog topic does not exist yet.
    MissingInternalTopics = 3,
    /// A member has asked all members to stop.
    ShutdownApplication = 4,
    /// The next assignment waits for a delay to pass.
    AssignmentDelayed = 5,
    /// This member lacks a tag that standby tasks are spread by.
    MissingClientTags = 6,
}

/// The input partitions of a member that answers interactive queries.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EndpointPartitions {
    /// The member's `application.server`.
    pub endpoint: Endpoint,
    /// The partitions of its active tasks, by topic.
    pub active: Vec<(Text, Vec<i32>)>,
    /// The partitions of its standby and warm-up tasks, by topic.
    pub standby: Vec<(Text, Vec<i32>)>,
}

/// The attempt to create [`HeartbeatReply::create_topics`] is over.
#[derive(Clone, Debug)]
pub struct TopicsCreated {
    /// The id of the group.
    pub group_id: GroupId,
    /// The topics that could not be created, each with the reason. Members are told in a status.
    pub failures: Vec<(Text, String)>,
}

/// StreamsGroupDescribe, for one group.
#[derive(Clone, Debug)]
pub struct Describe {
    /// The id of the group.
    pub group_id: GroupId,
}

/// The response to [`Describe`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Description {
    /// The state, as Kafka's tools show it.
    pub state: &'static str,
    /// The group epoch.
    pub group_epoch: i32,
    /// The group epoch that the target assignment is for.
    pub assignment_epoch: i32,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// What the members run.
    pub topology: Option<Arc<Topology>>,
    /// The number of partitions of each internal topic. Empty until all topics are in order.
    pub internal_partitions: BTreeMap<Text, i32>,
    /// All members, by id.
    pub members: Vec<MemberDescription>,
}

/// A member in a [`Description`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberDescription {
    /// The id of the member.
    pub member_id: MemberId,
    /// The epoch of the member.
    pub member_epoch: i32,
    /// What the member has said about itself.
    pub metadata: MemberMetadata,
    /// The tasks that it has now.
    pub assigned: Tasks,
    /// The tasks that it should have in the end.
    pub target: Tasks,
    /// How far it has the state of tasks, by its last report.
    pub task_offsets: TaskOffsets,
    /// Where the changelogs of these tasks end, by its last report.
    pub task_end_offsets: TaskOffsets,
}
