//! DeleteAcls (key 31, v1-v3): deletes the ACLs that match filters. The response waits until they
//! are gone on this broker.
//!
//! Versions: v2 flexible; v3 the resource type `User` (KIP-373). Errors, for each filter:
//! SECURITY_DISABLED without an authorizer, INVALID_REQUEST, also for more than 10,000 ACLs.
use super::*;
use protocol::{DeleteAclsRequest, DeleteAclsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DeleteAcls,
    versions: 1..=3,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    context.change_access(request).await
}
