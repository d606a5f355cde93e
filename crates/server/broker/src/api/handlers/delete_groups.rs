//! DeleteGroups (key 42, v0-v3): removes groups without members, and their offsets.
//!
//! Versions: v2 flexible; v3 a message beside the error.
//! Errors, for each group: INVALID_GROUP_ID, GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP,
//! COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE.
//!
//! A share group goes only after its state in the share coordinators. If that fails, the group
//! stays, and the request can be repeated.
use super::*;
use crate::{api::share_offsets, coordinators::persister::ShareError};
use group::{DeleteGroup, Failure, GroupId};
use protocol::{
    DeleteGroupsRequest, DeleteGroupsResponse, delete_groups::response::DeletableGroupResult,
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DeleteGroups,
    versions: 0..=3,
    authorization: Authorization::AllOf(&[permission!(Delete on Group)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let deleted = delete(context, &GroupId::from(group_id.clone())).await;
        let (error_code, error_message) = ShareError::fields(&deleted);
        results.push(DeletableGroupResult {
            group_id,
            error_code,
            error_message,
        });
    }
    DeleteGroupsResponse {
        results,
        ..Default::default()
    }
}

async fn delete(context: &RequestContext, group_id: &GroupId) -> Result<(), ShareError> {
    let services = context.services();
    let delete = || {
        services.groups.execute(
            group_id,
            DeleteGroup {
                group_id: group_id.clone(),
            },
        )
    };

    match delete().await {
        Err(Failure::HasShareState(_)) => {}
        result => return Ok(result?),
    }

    Box::pin(share_offsets::delete(services, group_id, None))
        .await?
        .into_values()
        .try_for_each(|result| result)?;
    Ok(delete().await?)
}
