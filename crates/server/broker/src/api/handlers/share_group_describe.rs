//! ShareGroupDescribe (key 77, v1): the members of share groups and their assignments (KIP-932).
//!
//! Errors, for each group: UNSUPPORTED_VERSION while `share.version` is 0, INVALID_GROUP_ID,
//! GROUP_ID_NOT_FOUND (also for a group of another kind), NOT_COORDINATOR,
//! COORDINATOR_LOAD_IN_PROGRESS.
use super::{share_requests as shared, *};
use crate::{api::authorization::ResourceType, coordinators::persister::ShareError};
use group::share::{Describe, MemberDescription};
use protocol::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    share_group_describe::response::{Assignment, DescribedGroup, Member, TopicPartitions},
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ShareGroupDescribe,
    versions: 1..=1,
    authorization: Authorization::AllOf(&[
        permission!(Describe on Group),
        permission!(Describe on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        let described = describe(context, &group_id, request.include_authorized_operations).await;
        let (error_code, error_message) = ShareError::fields(&described);
        groups.push(DescribedGroup {
            group_id,
            error_code,
            error_message,
            ..described.unwrap_or_default()
        });
    }
    ShareGroupDescribeResponse {
        groups,
        ..Default::default()
    }
}

async fn describe(
    context: &RequestContext,
    group_id: &Text,
    with_operations: bool,
) -> Result<DescribedGroup, ShareError> {
    let group_id = shared::group_id(context, group_id)?;
    let group = context
        .services()
        .groups
        .execute(&group_id, Describe(group_id.clone()))
        .await?;
    Ok(DescribedGroup {
        group_state: Text::from_static(group.state),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: Text::from_static(group.assignor),
        members: group.members.into_iter().map(member).collect(),
        authorized_operations: context.access().operations_if(
            with_operations,
            ResourceType::Group,
            group_id.as_str(),
        ),
        ..Default::default()
    })
}

fn member(member: MemberDescription) -> Member {
    let topics = member.assignment.into_iter().map(|topic| TopicPartitions {
        topic_id: topic.topic_id.0,
        topic_name: topic.name,
        partitions: topic.partitions,
    });
    Member {
        member_id: member.member_id.0,
        rack_id: member.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.topics,
        assignment: Assignment {
            topic_partitions: topics.collect(),
        },
    }
}
