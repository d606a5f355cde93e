//! Requests about delegation tokens. Only a client that has authenticated may send them, and not
//! with a token.
use super::{Access, Auditor, Rule, Ruling, amend, permission, refused};
use crate::api::audit;
use ::metadata::controller::Decide;
use protocol::*;
use wire::Text;

/// First version whose responses name the requester of a token.
const REQUESTER_FROM_VERSION: i16 = 3;

fn require_login(access: &Access<'_>) -> Result<(), ErrorCode> {
    let principal = access.context.requester().principal;
    if principal.is_token || principal.is_anonymous() {
        return Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    }
    Ok(())
}

/// A delegation token lacks the groups of the login, so it would escape an ACL that denies one of
/// them.
fn is_in_denied_group(access: &Access<'_>) -> bool {
    let groups = &access.context.requester().principal.identity.groups;
    let image = access.context.node().image();
    let deny = security::acl::Permission::Deny.to_wire();
    !groups.is_empty()
        && image
            .acls()
            .any(|acl| acl.permission_type == deny && groups.contains(&*acl.principal))
}

impl Rule for CreateDelegationTokenRequest {
    const APPLIES_WITHOUT_AUTHORIZER: bool = true;
    const AUDITOR: Option<Auditor<Self>> = Some(audit::CREATE_DELEGATION_TOKEN);

    fn check(&mut self, access: &Access<'_>) -> Ruling<CreateDelegationTokenResponse> {
        let requester = access.context.requester().principal.as_str();
        let owner = match (&self.owner_principal_type, &self.owner_principal_name) {
            (kind, Some(name)) if !name.is_empty() => {
                format!("{}:{name}", kind.as_deref().unwrap_or_default())
            }
            _ => requester.to_owned(),
        };
        let allowed = require_login(access).and_then(|()| match owner == requester {
            true if !is_in_denied_group(access) => Ok(()),
            _ => access.require(permission!(CreateTokens on User), &owner),
        });
        allowed.map(|()| None).map_err(|code| {
            let requester = if access.context.version() >= REQUESTER_FROM_VERSION {
                requester
            } else {
                ""
            };
            let [(owner_type, owner_name), (requester_type, requester_name)] =
                [&owner, requester].map(|principal| principal.split_once(':').unwrap_or_default());
            CreateDelegationTokenResponse {
                principal_type: Text::copy_from(owner_type),
                principal_name: Text::copy_from(owner_name),
                token_requester_principal_type: Text::copy_from(requester_type),
                token_requester_principal_name: Text::copy_from(requester_name),
                ..self.refuse(access.context.version(), code, "")
            }
        })
    }
}

/// The controller checks that the sender owns the token or may renew it.
macro_rules! of_owners {
    ($($request:ident, $auditor:ident;)*) => {$(
        impl Rule for $request {
            const APPLIES_WITHOUT_AUTHORIZER: bool = true;
            const AUDITOR: Option<Auditor<Self>> = Some(audit::$auditor);

            fn check(&mut self, access: &Access<'_>) -> Ruling<Self::Response> {
                require_login(access).map(|()| None).map_err(|code| self.refuse(access.context.version(), code, ""))
            }
        }
    )*};
}

of_owners! {
    RenewDelegationTokenRequest, RENEW_DELEGATION_TOKEN;
    ExpireDelegationTokenRequest, EXPIRE_DELEGATION_TOKEN;
}

impl Rule for DescribeDelegationTokenRequest {
    const APPLIES_WITHOUT_AUTHORIZER: bool = true;

    fn check(&mut self, access: &Access<'_>) -> Ruling<DescribeDelegationTokenResponse> {
        require_login(access).map_err(|code| refused!(DescribeDelegationTokenResponse, code))?;
        amend(|access, response: &mut DescribeDelegationTokenResponse| {
            let sender = access
                .context
                .requester()
                .principal
                .as_str()
                .split_once(':');
            let is_sender = |kind: &str, name: &str| sender == Some((kind, name));
            response.tokens.retain(|token| {
                is_sender(&token.principal_type, &token.principal_name)
                    || is_sender(
                        &token.token_requester_principal_type,
                        &token.token_requester_principal_name,
                    )
                    || token
                        .renewers
                        .iter()
                        .any(|renewer| is_sender(&renewer.principal_type, &renewer.principal_name))
                    || access.has(permission!(Describe on DelegationToken), &token.token_id)
                    || access.has(
                        permission!(DescribeTokens on User),
                        &format!("{}:{}", token.principal_type, token.principal_name),
                    )
            });

            if access.context.version() < REQUESTER_FROM_VERSION {
                for token in &mut response.tokens {
                    (
                        token.token_requester_principal_type,
                        token.token_requester_principal_name,
                    ) = Default::default();
                }
            }
        })
    }
}
