//! Groups of all types: classic (KIP-62), consumer (KIP-848), share (KIP-932) and streams
//! (KIP-1071).
mod describe;
mod offsets;
mod streams;

use super::{
    Admin, BrokerResults, Each, check,
    fanout::{CoordinatorKind, ItemResults, Target},
    route::Call,
    words::words,
};
use crate::{Error, future::boxed};
use base::ColdSort;
pub use describe::{DescribeGroupsOptions, GroupDescription, GroupMember};
pub use offsets::{CommittedOffset, GroupOffsets, OffsetsOf, ShareGroupOffset, ShareGroupOffsets};
use protocol::{
    DeleteGroupsRequest, LeaveGroupRequest, LeaveGroupResponse, ListGroupsRequest,
    leave_group::request::MemberIdentity, list_groups::response::ListedGroup,
};
use std::fmt;
pub use streams::{
    StreamsGroupDescription, StreamsMember, StreamsTasks, StreamsTopology, Subtopology, TaskOffset,
    TopicInfo,
};

words! {
    /// The state of a group.
    GroupState is "a group state", else "Unknown" {
        /// The coordinator waits for the members to join again.
        PreparingRebalance "PreparingRebalance",
        /// The coordinator waits for the assignment of the leader.
        CompletingRebalance "CompletingRebalance",
        /// All members have their assignment.
        Stable "Stable",
        /// The group has no members, and at most offsets. Brokers before Kafka 4.0 also return it for groups that do
        /// not exist.
        Dead "Dead",
        /// The group has no members, but can have offsets.
        Empty "Empty",
        /// A new assignment is being computed (KIP-848).
        Assigning "Assigning",
        /// The members are changing to a new assignment (KIP-848).
        Reconciling "Reconciling",
        /// A streams group does not have all of its topics (KIP-1071).
        NotReady "NotReady",
    }
}

words! {
    /// The type of a group.
    GroupType is "a group type", else "Unknown" {
        /// One of the members assigns the work.
        Classic "Classic",
        /// The coordinator assigns partitions (KIP-848).
        Consumer "Consumer",
        /// Members share the records of partitions (KIP-932).
        Share "Share",
        /// The coordinator assigns the tasks of Kafka Streams (KIP-1071).
        Streams "Streams",
    }
}

/// Selects groups. Without any value, it selects all.
#[derive(Clone, Debug, Default)]
pub struct GroupFilter {
    /// The broker filters by it. It needs Kafka 2.6 (KIP-518).
    pub states: Vec<GroupState>,
    /// The broker filters by it. It needs Kafka 3.8 (KIP-848).
    pub types: Vec<GroupType>,
    /// The client filters by it: `consumer`, `connect`, `share`, or empty for groups that only have
    /// offsets.
    pub protocol_types: Vec<String>,
}

/// A group in a list of groups.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupListing {
    /// The id of the group.
    pub group_id: String,
    /// `consumer` for consumer groups. Other programs that use the classic protocol have their own,
    /// such as `connect`.
    pub protocol_type: String,
    /// `None` if the broker is older than Kafka 2.6.
    pub state: Option<GroupState>,
    /// `None` if the broker is older than Kafka 3.8.
    pub group_type: Option<GroupType>,
}

/// A member of a classic group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberRef {
    /// A member by its member id.
    Member(String),
    /// A static member, by its `group.instance.id` (KIP-345).
    Instance(String),
}

impl fmt::Display for MemberRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(id) => write!(f, "member `{id}`"),
            Self::Instance(id) => write!(f, "static member `{id}`"),
        }
    }
}

pub(super) fn subject(group: &str) -> String {
    CoordinatorKind::Group.subject(group)
}

fn coordinator(group: &str) -> Target {
    Target::Coordinator(CoordinatorKind::Group, group.to_owned())
}

impl Admin {
    /// Returns the groups of all brokers, by id. A group that moves to another coordinator can
    /// appear twice or not at all.
    pub fn list_groups<'a>(
        &'a self,
        filter: &'a GroupFilter,
    ) -> impl Future<Output = Result<BrokerResults<GroupListing>, Error>> + Send + 'a {
        boxed(async move {
            let mut gathered = self
                .gather(
                    |_| ListGroupsRequest {
                        states_filter: filter
                            .states
                            .iter()
                            .map(|state| state.word().into())
                            .collect(),
                        types_filter: filter.types.iter().map(|kind| kind.word().into()).collect(),
                    },
                    |broker, response| {
                        check(
                            format!("groups of broker {broker}"),
                            response.error_code,
                            None,
                        )?;
                        Ok(response.groups.iter().map(read_listing).collect())
                    },
                )
                .await?;

            if !filter.protocol_types.is_empty() {
                gathered
                    .found
                    .retain(|group| filter.protocol_types.contains(&group.protocol_type));
            }

            gathered.found.cold_sort();
            gathered.found.dedup();
            Ok(gathered)
        })
    }

    /// Deletes groups without members, and their offsets (KIP-229). They can be of any type.
    pub fn delete_groups<'a>(
        &'a self,
        groups: &'a [String],
    ) -> impl Future<Output = Each<String, ()>> + Send + 'a {
        boxed(async move {
            self.each(
                Call::new(groups.iter().cloned(), |group| coordinator(group)),
                |groups, _| DeleteGroupsRequest {
                    groups_names: groups.iter().map(Into::into).collect(),
                },
                |_, response| {
                    let responses = response.results.iter().map(|result| {
                        let group = result.group_id.to_string();
                        let outcome = check(
                            subject(&group),
                            result.error_code,
                            result.error_message.as_deref(),
                        );
                        (group, outcome)
                    });
                    Ok(responses.collect())
                },
            )
            .await
        })
    }

    /// Deletes a group without members, and its offsets.
    pub async fn delete_group(&self, group: &str) -> Result<(), Error> {
        self.delete_groups(&[group.to_owned()]).await.only()
    }

    /// Removes members from a classic group. A dynamic member joins again if it still runs. A
    /// static member gets an error. `reason` appears in the broker's log (KIP-800).
    pub async fn remove_members(
        &self,
        group: &str,
        members: &[MemberRef],
        reason: &str,
    ) -> Each<MemberRef, ()> {
        self.each(
            Call::new(members.iter().cloned(), |_| coordinator(group)).batch(members_in_one),
            |members, version| leave_request(group, members, reason, version),
            |requested, response| read_left(group, requested.keys, &response),
        )
        .await
    }

    /// Removes all present members of a classic group.
    pub async fn remove_all_members(
        &self,
        group: &str,
        reason: &str,
    ) -> Result<Each<MemberRef, ()>, Error> {
        let description = self.describe_group(group).await?;
        let members: Vec<MemberRef> = description
            .members
            .into_iter()
            .map(|member| match member.instance_id {
                Some(instance) => MemberRef::Instance(instance),
                None => MemberRef::Member(member.member_id),
            })
            .collect();
        Ok(self.remove_members(group, &members, reason).await)
    }
}

fn read_listing(group: &ListedGroup) -> GroupListing {
    let state = Some(&group.group_state).filter(|state| !state.is_empty());
    let kind = Some(&group.group_type).filter(|kind| !kind.is_empty());
    GroupListing {
        group_id: group.group_id.to_string(),
        protocol_type: group.protocol_type.to_string(),
        state: state.map(|state| state.parse().unwrap_or(GroupState::Unknown)),
        group_type: kind.map(|kind| kind.parse().unwrap_or(GroupType::Unknown)),
    }
}

/// From version 3 on, a request can have many (KIP-345).
fn members_in_one(version: i16) -> usize {
    if version < 3 { 1 } else { usize::MAX }
}

fn leave_request(
    group: &str,
    members: &[MemberRef],
    reason: &str,
    version: i16,
) -> LeaveGroupRequest {
    let group_id = group.into();
    if let ([MemberRef::Member(id)], true) = (members, version < 3) {
        return LeaveGroupRequest {
            group_id,
            member_id: id.into(),
            ..Default::default()
        };
    }

    let members = members.iter().map(|member| {
        let (member_id, group_instance_id) = match member {
            MemberRef::Member(id) => (id.into(), None),
            MemberRef::Instance(id) => ("".into(), Some(id.into())),
        };
        MemberIdentity {
            member_id,
            group_instance_id,
            reason: Some(reason.into()),
        }
    });
    LeaveGroupRequest {
        group_id,
        members: members.collect(),
        ..Default::default()
    }
}

fn read_left(
    group: &str,
    requested: &[MemberRef],
    response: &LeaveGroupResponse,
) -> Result<ItemResults<MemberRef, ()>, Error> {
    check(subject(group), response.error_code, None)?;
    if let ([member], true) = (requested, response.members.is_empty()) {
        return Ok(vec![(member.clone(), Ok(()))]);
    }

    let responses = response.members.iter().map(|left| {
        let by_instance = left
            .group_instance_id
            .as_ref()
            .map(|id| MemberRef::Instance(id.to_string()));
        let member = by_instance
            .filter(|member| requested.contains(member))
            .unwrap_or_else(|| MemberRef::Member(left.member_id.to_string()));
        let result = check(
            format!("{member} of {}", subject(group)),
            left.error_code,
            None,
        );
        (member, result)
    });
    Ok(responses.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::leave_group::response::MemberResponse;

    #[test]
    fn members_leave_one_by_one_or_together_by_version() {
        let members = [
            MemberRef::Member("m".to_owned()),
            MemberRef::Instance("i".to_owned()),
        ];
        let old = leave_request("g", &members[..1], "why", 2);
        assert_eq!((old.member_id.as_str(), old.members.len()), ("m", 0));
        let new = leave_request("g", &members, "why", 5);
        let left: Vec<_> = new
            .members
            .iter()
            .map(|m| {
                (
                    m.member_id.to_string(),
                    m.group_instance_id.as_ref().map(String::from),
                )
            })
            .collect();
        assert_eq!(
            left,
            [
                ("m".to_owned(), None),
                (String::new(), Some("i".to_owned()))
            ]
        );
        assert_eq!((members_in_one(2), members_in_one(3)), (1, usize::MAX));

        let said = LeaveGroupResponse::default();
        assert!(matches!(
            read_left("g", &members[..1], &said).unwrap().as_slice(),
            [(_, Ok(()))]
        ));
        // A static member is told by both of its names.
        let gone = MemberResponse {
            member_id: "x".into(),
            group_instance_id: Some("i".into()),
            error_code: 0,
        };
        let said = LeaveGroupResponse {
            members: vec![gone],
            ..Default::default()
        };
        assert_eq!(read_left("g", &members, &said).unwrap()[0].0, members[1]);
        let said = LeaveGroupResponse {
            error_code: 16,
            ..Default::default()
        };
        assert!(read_left("g", &members, &said).is_err());
    }
}
