//! AlterClientQuotas (key 49, v0-v1): sets and removes quotas of users, client ids and addresses
//! (KIP-546).
//!
//! Versions: v1 flexible.
//! Errors, for each entity: INVALID_REQUEST, POLICY_VIOLATION for more than 10,000 changes.
use super::*;
use protocol::{AlterClientQuotasRequest, AlterClientQuotasResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AlterClientQuotas,
    versions: 0..=1,
    authorization: Authorization::AllOf(&[permission!(AlterConfigs on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    context.change_access(request).await
}
