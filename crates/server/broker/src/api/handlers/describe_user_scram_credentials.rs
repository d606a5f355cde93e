//! DescribeUserScramCredentials (key 50, v0): which SCRAM credentials users have, without the
//! secrets (KIP-554).
//!
//! Errors, for each named user: RESOURCE_NOT_FOUND, DUPLICATE_RESOURCE.
use super::*;
use protocol::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    describe_user_scram_credentials::response::{
        CredentialInfo, DescribeUserScramCredentialsResult,
    },
};
use std::collections::BTreeMap;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeUserScramCredentials,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Describe on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let image = context.node().image();
    let mut known = BTreeMap::<&Text, Vec<_>>::new();
    for ((user, mechanism), credential) in image.scram_credentials() {
        known.entry(user).or_default().push(CredentialInfo {
            mechanism: mechanism.to_wire(),
            iterations: credential.iterations,
        });
    }

    let mut times_named = BTreeMap::<&Text, usize>::new();
    for user in request.users.iter().flatten() {
        *times_named.entry(&user.name).or_default() += 1;
    }
    if times_named.is_empty() {
        times_named.extend(known.keys().map(|user| (*user, 1)));
    }

    let describe = |(user, times): (&Text, usize)| {
        let (code, why, credential_infos) = match known.remove(user) {
            _ if times > 1 => (
                ErrorCode::DUPLICATE_RESOURCE,
                Some("is named more than once"),
                Vec::new(),
            ),
            Some(credentials) => (ErrorCode::NONE, None, credentials),
            None => (
                ErrorCode::RESOURCE_NOT_FOUND,
                Some("has no credentials"),
                Vec::new(),
            ),
        };

        let error_message = why.map(|why| Text::from(format!("user `{user}` {why}")));
        DescribeUserScramCredentialsResult {
            user: user.clone(),
            error_code: code.0,
            error_message,
            credential_infos,
        }
    };

    let results = times_named.into_iter().map(describe).collect();
    DescribeUserScramCredentialsResponse {
        error_message: None,
        results,
        ..Default::default()
    }
}
