//! AlterUserScramCredentials (key 51, v0): sets and deletes the passwords of users (KIP-554).
//!
//! Errors, for each user: UNACCEPTABLE_CREDENTIAL, UNSUPPORTED_SASL_MECHANISM, DUPLICATE_RESOURCE,
//! RESOURCE_NOT_FOUND.
use super::*;
use protocol::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AlterUserScramCredentials,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    context.change_access(request).await
}
