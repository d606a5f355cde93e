//! CreateDelegationToken (key 38, v1-v3): a token with which a client authenticates as its owner
//! (KIP-48).
//!
//! Versions: v2 flexible; v3 for another owner (KIP-373).
//! Errors: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DELEGATION_TOKEN_AUTH_DISABLED,
//! DELEGATION_TOKEN_AUTHORIZATION_FAILED, INVALID_PRINCIPAL_TYPE, POLICY_VIOLATION for too many
//! tokens or renewers.
use super::*;
use protocol::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::CreateDelegationToken,
    versions: 1..=3,
    authorization: Authorization::ByRequest(&[permission!(CreateTokens on User)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    context.change_access(request).await
}
