//! CreateAcls (key 30, v1-v3). An ACL that exists already is no error. The response waits until the
//! ACLs hold on this broker.
//!
//! Versions: v2 flexible; v3 the resource type `User` (KIP-373). Errors, for each ACL:
//! SECURITY_DISABLED without an authorizer, INVALID_REQUEST, UNSUPPORTED_VERSION for an address
//! range before its `metadata.version`, POLICY_VIOLATION for more than 10,000.
use super::*;
use protocol::{CreateAclsRequest, CreateAclsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::CreateAcls,
    versions: 1..=3,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    context.change_access(request).await
}
