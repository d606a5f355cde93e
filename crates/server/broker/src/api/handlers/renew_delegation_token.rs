//! RenewDelegationToken (key 39, v1-v2): the owner or a renewer extends a token, up to its maximum
//! lifetime (KIP-48).
//!
//! Versions: v2 flexible.
//! Errors: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DELEGATION_TOKEN_AUTH_DISABLED,
//! DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_OWNER_MISMATCH, DELEGATION_TOKEN_EXPIRED.
use super::*;
use protocol::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::RenewDelegationToken,
    versions: 1..=2,
    authorization: Authorization::Anyone,
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    context.change_access(request).await
}
