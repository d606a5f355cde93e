//! ExpireDelegationToken (key 40, v1-v2): the owner or a renewer sets when a token expires. A
//! negative period removes it (KIP-48).
//!
//! Versions: v2 flexible.
//! Errors: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DELEGATION_TOKEN_AUTH_DISABLED,
//! DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_OWNER_MISMATCH, DELEGATION_TOKEN_EXPIRED.
use super::*;
use protocol::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ExpireDelegationToken,
    versions: 1..=2,
    authorization: Authorization::Anyone,
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    context.change_access(request).await
}
