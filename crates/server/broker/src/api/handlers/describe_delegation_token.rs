//! DescribeDelegationToken (key 41, v1-v3): tokens with their HMACs. Its rule leaves only those
//! that the sender may see.
//!
//! Versions: v2 flexible; v3 the requester (KIP-373).
//! Errors: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DELEGATION_TOKEN_AUTH_DISABLED.
use super::*;
use ::metadata::DelegationToken;
use base::CollectOrdered;
use protocol::describe_delegation_token::response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use protocol::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use std::collections::BTreeSet;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeDelegationToken,
    versions: 1..=3,
    authorization: Authorization::ByRequest(&[
        permission!(Describe on DelegationToken),
        permission!(DescribeTokens on User),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let config = context.node().config.delegation_tokens();
    let Some(secret) = config.secret() else {
        return DescribeDelegationTokenResponse {
            error_code: ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED.0,
            ..Default::default()
        };
    };

    let owners: Option<BTreeSet<String>> = request.owners.map(|owners| {
        owners
            .iter()
            .map(|owner| format!("{}:{}", owner.principal_type, owner.principal_name))
            .collect_set()
    });
    let is_wanted = |token: &DelegationToken| {
        let mut principals = [&token.owner, &token.requester]
            .into_iter()
            .chain(&token.renewers);
        owners
            .as_ref()
            .is_none_or(|owners| principals.any(|principal| owners.contains(principal.as_str())))
    };

    let image = context.node().image();
    let tokens = image
        .delegation_tokens()
        .filter(|token| is_wanted(token))
        .map(|token| describe(token, secret));
    DescribeDelegationTokenResponse {
        tokens: tokens.collect(),
        ..Default::default()
    }
}

fn describe(token: &DelegationToken, secret: &str) -> DescribedDelegationToken {
    let (principal_type, principal_name) = type_and_name(&token.owner);
    let requester = type_and_name(&token.requester);
    let renewers = token.renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = type_and_name(renewer);
        DescribedDelegationTokenRenewer {
            principal_type,
            principal_name,
        }
    });
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type: requester.0,
        token_requester_principal_name: requester.1,
        issue_timestamp: token.issue_timestamp_ms,
        expiry_timestamp: token.expiration_timestamp_ms,
        max_timestamp: token.max_timestamp_ms,
        token_id: token.token_id.clone(),
        hmac: security::delegation::hmac(secret, &token.token_id).into(),
        renewers: renewers.collect(),
    }
}

fn type_and_name(principal: &str) -> (Text, Text) {
    let (principal_type, name) = principal.split_once(':').unwrap_or(("", principal));
    (Text::copy_from(principal_type), Text::copy_from(name))
}
