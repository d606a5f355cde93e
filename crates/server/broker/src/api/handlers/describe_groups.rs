//! DescribeGroups (key 15, v0-v6): state, protocol and members of classic groups.
//!
//! Versions: v3 authorised operations; v4 `group_instance_id`; v5 flexible; v6 says
//! GROUP_ID_NOT_FOUND with a message (KIP-1043) where older versions show a dead group without an
//! error. Errors, for each group: INVALID_GROUP_ID, COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR,
//! GROUP_ID_NOT_FOUND, also for a group of another kind.
use super::*;
use crate::{api::authorization::ResourceType, context::error_message::error_message};
use group::{Describe, Description, Failure, GroupId};
use protocol::{
    DescribeGroupsRequest, DescribeGroupsResponse,
    describe_groups::response::{DescribedGroup, DescribedGroupMember},
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeGroups,
    versions: 0..=6,
    authorization: Authorization::AllOf(&[permission!(Describe on Group)]),
};

const DEAD: Text = Text::from_static("Dead");

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for group_id in request.groups {
        let group = GroupId::from(group_id.clone());
        let described = match context
            .services()
            .groups
            .execute(
                &group,
                Describe {
                    group_id: group.clone(),
                },
            )
            .await
        {
            Ok(description) => describe(group_id, description),
            Err(error) => failed(context, group_id, &error),
        };

        let asked = request.include_authorized_operations && described.error_code == 0;
        let authorized_operations =
            context
                .access()
                .operations_if(asked, ResourceType::Group, &described.group_id);
        groups.push(DescribedGroup {
            authorized_operations,
            ..described
        });
    }

    DescribeGroupsResponse {
        groups,
        ..Default::default()
    }
}

fn describe(group_id: Text, description: Description) -> DescribedGroup {
    DescribedGroup {
        group_id,
        group_state: Text::from(description.state.to_string()),
        protocol_type: description.protocol_type,
        protocol_data: description.protocol,
        members: description
            .members
            .into_iter()
            .map(|member| DescribedGroupMember {
                member_id: member.member_id.0,
                group_instance_id: member.instance_id.map(|id| id.0),
                client_id: member.client_id,
                client_host: member.client_host,
                member_metadata: member.metadata,
                member_assignment: member.assignment,
            })
            .collect(),
        ..Default::default()
    }
}

fn failed(context: &RequestContext, group_id: Text, error: &Failure) -> DescribedGroup {
    let message = match error {
        Failure::Common(group::Error::GroupNotFound(_)) => format!("Group {group_id} not found."),
        Failure::WrongKind { .. } => format!("Group {group_id} is not a classic group."),
        _ => {
            return DescribedGroup {
                group_id,
                error_code: error.code().0,
                ..Default::default()
            };
        }
    };

    let group = DescribedGroup {
        group_id,
        group_state: DEAD,
        ..Default::default()
    };
    if context.version() < 6 {
        return group;
    }

    let error_message = Some(error_message(message));
    DescribedGroup {
        error_code: ErrorCode::GROUP_ID_NOT_FOUND.0,
        error_message,
        ..group
    }
}
