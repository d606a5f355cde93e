use super::{GroupState, GroupType, coordinator, subject};
use crate::{
    Error, TopicPartition,
    admin::{AclOperation, Admin, Each, acls::authorized_operations, check, route::Call},
};
use base::{ColdSort, CollectOrdered, NodeId};
use bytes::Bytes;
use protocol::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ErrorCode, ShareGroupDescribeRequest,
    consumer_group_describe::response as consumer, describe_groups::response as classic,
    share_group_describe::response as share,
};
use std::collections::{BTreeMap, BTreeSet};
use wire::{DecodeError, Reader};

/// Options for calls that describe groups.
#[derive(Clone, Copy, Debug, Default)]
pub struct DescribeGroupsOptions {
    /// Also returns what the caller is allowed to do (KIP-430).
    pub authorized_operations: bool,
}

/// A classic, consumer or share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// The id of the group.
    pub group_id: String,
    /// The protocol of the group.
    pub group_type: GroupType,
    /// The state of the group.
    pub state: GroupState,
    /// `consumer` or `share`. A classic group can have others, such as `connect`.
    pub protocol_type: String,
    /// How partitions are assigned. In a classic group, this is an assignor of its members, and
    /// otherwise one of the broker.
    pub assignor: String,
    /// The broker that coordinates the group.
    pub coordinator: NodeId,
    /// Grows with each change of members and subscriptions. `None` for a classic group.
    pub group_epoch: Option<i32>,
    /// The group epoch of the present assignment. `None` for a classic group.
    pub assignment_epoch: Option<i32>,
    /// The present members.
    pub members: Vec<GroupMember>,
    /// What the caller is allowed to do. `None` if that was not asked for.
    pub authorized_operations: Option<BTreeSet<AclOperation>>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The id of the member in its group.
    pub member_id: String,
    /// Set for a static member (KIP-345).
    pub instance_id: Option<String>,
    /// The `client.rack` of the member.
    pub rack_id: Option<String>,
    /// The `client.id` of the member.
    pub client_id: String,
    /// As the broker sends it. Kafka writes a slash before an address.
    pub host: String,
    /// `None` in a classic group.
    pub member_epoch: Option<i32>,
    /// The names of the topics. Empty in a classic group.
    pub subscribed_topics: Vec<String>,
    /// The regular expression for topics that the member has subscribed to, if any.
    pub subscribed_pattern: Option<String>,
    /// The partitions of this member. Empty if the members of a classic group are not consumers.
    pub assignment: Vec<TopicPartition>,
    /// The partitions that the member will have (KIP-848).
    pub target_assignment: Option<Vec<TopicPartition>>,
    /// Whether the member uses the protocol of its group. In a group that is being upgraded, it can
    /// still use the classic one (KIP-1099). `None` if the broker does not send it.
    pub upgraded: Option<bool>,
}

impl Admin {
    /// Returns consumer groups (KIP-848) and classic groups of consumers. For a group that does not
    /// exist, the error is GROUP_ID_NOT_FOUND. Brokers older than Kafka 4.0 return the state
    /// `Dead`.
    pub async fn describe_consumer_groups(
        &self,
        groups: &[String],
        options: DescribeGroupsOptions,
    ) -> Each<String, GroupDescription> {
        let new = self.each(
            Call::new(groups.iter().cloned(), |group| coordinator(group)),
            |groups, _| ConsumerGroupDescribeRequest {
                group_ids: groups.iter().map(Into::into).collect(),
                include_authorized_operations: options.authorized_operations,
            },
            |requested, response| {
                Ok(response
                    .groups
                    .into_iter()
                    .map(|group| read_consumer(requested.broker, &group))
                    .collect())
            },
        );

        let described = new.await;
        let classic: Vec<String> = described
            .0
            .iter()
            .filter(|(_, result)| result.as_ref().is_err_and(may_be_classic))
            .map(|(group, _)| group.clone())
            .collect();
        if classic.is_empty() {
            return described;
        }

        let responses = self.describe_classic_groups(&classic, options).await;
        let mut responses: BTreeMap<String, _> = responses.into_iter().collect_map();
        let merged = described.into_iter().map(|(group, result)| {
            let result = responses.remove(&group).unwrap_or(result);
            (group, result)
        });
        Each(merged.collect())
    }

    /// Returns a consumer group. See [`Admin::describe_consumer_groups`].
    pub async fn describe_group(&self, group: &str) -> Result<GroupDescription, Error> {
        self.describe_consumer_groups(&[group.to_owned()], DescribeGroupsOptions::default())
            .await
            .only()
    }

    /// Returns groups of the classic protocol, for any purpose.
    pub async fn describe_classic_groups(
        &self,
        groups: &[String],
        options: DescribeGroupsOptions,
    ) -> Each<String, GroupDescription> {
        self.each(
            Call::new(groups.iter().cloned(), |group| coordinator(group)),
            |groups, version| DescribeGroupsRequest {
                groups: groups.iter().map(Into::into).collect(),
                include_authorized_operations: options.authorized_operations && version >= 3,
            },
            |requested, response| {
                Ok(response
                    .groups
                    .into_iter()
                    .map(|group| read_classic(requested.broker, &group))
                    .collect())
            },
        )
        .await
    }

    /// Returns share groups (KIP-932).
    pub async fn describe_share_groups(
        &self,
        groups: &[String],
        options: DescribeGroupsOptions,
    ) -> Each<String, GroupDescription> {
        self.each(
            Call::new(groups.iter().cloned(), |group| coordinator(group)),
            |groups, _| ShareGroupDescribeRequest {
                group_ids: groups.iter().map(Into::into).collect(),
                include_authorized_operations: options.authorized_operations,
            },
            |requested, response| {
                Ok(response
                    .groups
                    .into_iter()
                    .map(|group| read_share(requested.broker, &group))
                    .collect())
            },
        )
        .await
    }
}

fn may_be_classic(error: &Error) -> bool {
    matches!(error, Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. })
        // Apache Kafka gives the second code for each group while `group.version` is 0.
        || matches!(error.code(), Some(ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION))
}

type GroupResult = (String, Result<GroupDescription, Error>);

fn read_consumer(coordinator: NodeId, group: &consumer::DescribedGroup) -> GroupResult {
    let group_id = group.group_id.to_string();
    let response = check(
        subject(&group_id),
        group.error_code,
        group.error_message.as_deref(),
    );
    let response = response.map(|()| GroupDescription {
        group_id: group_id.clone(),
        group_type: GroupType::Consumer,
        state: group.group_state.parse().unwrap_or(GroupState::Unknown),
        protocol_type: "consumer".to_owned(),
        assignor: group.assignor_name.to_string(),
        coordinator,
        group_epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: group.members.iter().map(read_consumer_member).collect(),
        authorized_operations: authorized_operations(group.authorized_operations),
    });
    (group_id, response)
}

fn read_consumer_member(member: &consumer::Member) -> GroupMember {
    let partitions = |assignment: &consumer::Assignment| {
        let topics = assignment.topic_partitions.iter();
        flatten(topics.map(|topic| (topic.topic_name.as_str(), topic.partitions.as_slice())))
    };
    GroupMember {
        member_id: member.member_id.to_string(),
        instance_id: member.instance_id.as_ref().map(String::from),
        rack_id: member.rack_id.as_ref().map(String::from),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        member_epoch: Some(member.member_epoch),
        subscribed_topics: member
            .subscribed_topic_names
            .iter()
            .map(ToString::to_string)
            .collect(),
        subscribed_pattern: member
            .subscribed_topic_regex
            .as_ref()
            .map(String::from)
            .filter(|p| !p.is_empty()),
        assignment: partitions(&member.assignment),
        target_assignment: Some(partitions(&member.target_assignment)),
        upgraded: (member.member_type >= 0).then_some(member.member_type == 1),
    }
}

fn read_share(coordinator: NodeId, group: &share::DescribedGroup) -> GroupResult {
    let group_id = group.group_id.to_string();
    let response = check(
        subject(&group_id),
        group.error_code,
        group.error_message.as_deref(),
    );
    let response = response.map(|()| GroupDescription {
        group_id: group_id.clone(),
        group_type: GroupType::Share,
        state: group.group_state.parse().unwrap_or(GroupState::Unknown),
        protocol_type: "share".to_owned(),
        assignor: group.assignor_name.to_string(),
        coordinator,
        group_epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: group.members.iter().map(read_share_member).collect(),
        authorized_operations: authorized_operations(group.authorized_operations),
    });
    (group_id, response)
}

fn read_share_member(member: &share::Member) -> GroupMember {
    let topics = member.assignment.topic_partitions.iter();
    GroupMember {
        member_id: member.member_id.to_string(),
        instance_id: None,
        rack_id: member.rack_id.as_ref().map(String::from),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        member_epoch: Some(member.member_epoch),
        subscribed_topics: member
            .subscribed_topic_names
            .iter()
            .map(ToString::to_string)
            .collect(),
        subscribed_pattern: None,
        assignment: flatten(
            topics.map(|topic| (topic.topic_name.as_str(), topic.partitions.as_slice())),
        ),
        target_assignment: None,
        upgraded: None,
    }
}

fn read_classic(coordinator: NodeId, group: &classic::DescribedGroup) -> GroupResult {
    let group_id = group.group_id.to_string();
    let response = check(
        subject(&group_id),
        group.error_code,
        group.error_message.as_deref(),
    );
    let response = response.map(|()| GroupDescription {
        group_id: group_id.clone(),
        group_type: GroupType::Classic,
        state: group.group_state.parse().unwrap_or(GroupState::Unknown),
        protocol_type: group.protocol_type.to_string(),
        assignor: group.protocol_data.to_string(),
        coordinator,
        group_epoch: None,
        assignment_epoch: None,
        members: group.members.iter().map(read_classic_member).collect(),
        authorized_operations: authorized_operations(group.authorized_operations),
    });
    (group_id, response)
}

fn read_classic_member(member: &classic::DescribedGroupMember) -> GroupMember {
    GroupMember {
        member_id: member.member_id.to_string(),
        instance_id: member.group_instance_id.as_ref().map(String::from),
        rack_id: None,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        member_epoch: None,
        subscribed_topics: Vec::new(),
        subscribed_pattern: None,
        // Other programs that use the protocol have another content here.
        assignment: read_assignment(member.member_assignment.clone()).unwrap_or_default(),
        target_assignment: None,
        upgraded: None,
    }
}

fn flatten<'a>(topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Vec<TopicPartition> {
    let mut partitions: Vec<TopicPartition> = topics
        .flat_map(|(topic, partitions)| {
            partitions
                .iter()
                .map(move |p| TopicPartition::new(topic, *p))
        })
        .collect();
    partitions.cold_sort();
    partitions
}

/// Reads the assignment of a classic consumer: a version, and topics with their partitions.
fn read_assignment(bytes: Bytes) -> Result<Vec<TopicPartition>, DecodeError> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut reader = Reader::new(bytes);
    reader.read_i16()?;
    let mut assignment = Vec::new();
    for _ in 0..reader.read_array_len(false)?.unwrap_or(0) {
        let topic = reader.read_string(false)?;
        for _ in 0..reader.read_array_len(false)?.unwrap_or(0) {
            assignment.push(TopicPartition::new(topic.as_str(), reader.read_i32()?));
        }
    }
    assignment.cold_sort();
    Ok(assignment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_assignment_of_a_classic_consumer() {
        let two =
            b"\0\x03\0\0\0\x02\0\x01b\0\0\0\x01\0\0\0\x05\0\x01a\0\0\0\x02\0\0\0\x01\0\0\0\0\xff\xff\xff\xff";
        let cases: [(&'static [u8], Option<&[&str]>); 4] = [
            (b"", Some(&[])),
            (two, Some(&["a-0", "a-1", "b-5"])),
            (b"\0\x01\0\0\0\x01", None),
            (b"{}", None),
        ];

        for (bytes, expected) in cases {
            let read = read_assignment(Bytes::from_static(bytes)).ok();
            let names = read.map(|list| list.iter().map(ToString::to_string).collect::<Vec<_>>());
            assert_eq!(
                names,
                expected.map(|list| list.iter().map(ToString::to_string).collect())
            );
        }
    }
}
