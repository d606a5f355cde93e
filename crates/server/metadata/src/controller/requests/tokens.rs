//! CreateDelegationToken, RenewDelegationToken and ExpireDelegationToken (KIP-48, KIP-373), and the
//! removal of expired tokens.
//!
//! Whether the sender may use tokens at all, and create one for another owner, is for the caller to
//! check.
use super::{Decide, Moment};
use crate::{
    DelegationToken, Error, MetadataImage, Record,
    controller::{Decision, MAX_RECORDS_PER_REQUEST},
};
use base::TopicId;
use protocol::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ErrorCode,
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse, RenewDelegationTokenRequest,
    RenewDelegationTokenResponse, metadata_records::RemoveDelegationTokenRecord,
};
use security::delegation;
use std::fmt;
use wire::Text;

const NO_TIME: i64 = -1;
/// First version whose responses name the requester.
const REQUESTER_FROM_VERSION: i16 = 3;
const USER: &str = "User";
/// Every authenticated client can create tokens, and all nodes keep them in memory. So their number
/// and size are bounded.
const MAX_TOKENS_PER_REQUESTER: usize = 10_000;
const MAX_RENEWERS_LENGTH: usize = 16 << 10;

/// What a decision on delegation tokens depends on.
#[derive(Clone, Copy)]
pub struct TokenContext<'a> {
    /// `delegation.token.secret.key`
    pub secret: &'a str,
    /// `delegation.token.max.lifetime.ms`
    pub max_lifetime_ms: i64,
    /// `delegation.token.expiry.time.ms`
    pub renew_period_ms: i64,
    /// The principal that has sent the request, such as `User:alice`.
    pub requester: &'a str,
    /// Milliseconds since 1970.
    pub now_ms: i64,
}

/// Never the secret.
impl fmt::Debug for TokenContext<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenContext")
            .field("requester", &self.requester)
            .finish_non_exhaustive()
    }
}

/// Removes the tokens that have expired.
pub fn remove_expired_tokens(image: &MetadataImage, now_ms: i64) -> Decision<()> {
    let expired = image
        .delegation_tokens()
        .filter(|token| token.is_expired(now_ms));
    Decision {
        records: expired
            .take(MAX_RECORDS_PER_REQUEST)
            .map(|token| removal(token))
            .collect(),
        reply: (),
    }
}

fn removal(token: &DelegationToken) -> Record {
    RemoveDelegationTokenRecord {
        token_id: token.token_id.clone(),
    }
    .into()
}

/// Decides with the context. A refusal is in the response, because these responses have no message.
fn decide_with<R: Decide>(
    request: &R,
    moment: &mut Moment<'_>,
    decide: impl FnOnce(TokenContext<'_>, &mut Moment<'_>) -> Result<Decision<R::Response>, ErrorCode>,
) -> Result<Decision<R::Response>, Error> {
    let context = moment
        .settings
        .delegation_tokens()
        .ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED);
    let decided = context.and_then(|context| decide(context, moment));
    Ok(decided.unwrap_or_else(|code| Decision::reply(request.refuse(moment.version, code, ""))))
}

/// A period that a client wants, if it is shorter than the maximum.
fn period(wanted_ms: i64, max_ms: i64) -> i64 {
    if wanted_ms > 0 {
        wanted_ms.min(max_ms)
    } else {
        max_ms
    }
}

impl Decide for CreateDelegationTokenRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<Self::Response>, Error> {
        decide_with(self, moment, |context, moment| {
            let (requester_type, requester_name) =
                context.requester.split_once(':').unwrap_or_default();
            let (owner_type, owner_name) = match self.owner_principal_name.as_deref() {
                None | Some("") => (requester_type, requester_name),
                Some(name) => (
                    self.owner_principal_type.as_deref().unwrap_or_default(),
                    name,
                ),
            };

            let has_valid_owner = !owner_type.is_empty() && !owner_type.contains(':');
            if !has_valid_owner
                || self
                    .renewers
                    .iter()
                    .any(|renewer| renewer.principal_type != USER)
            {
                return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
            }

            let renewers = self
                .renewers
                .iter()
                .map(|renewer| format!("{USER}:{}", renewer.principal_name));
            let renewers: Vec<Text> = renewers.map(Text::from).collect();
            let existing = image
                .delegation_tokens()
                .filter(|token| token.requester == context.requester);
            if renewers.iter().map(|renewer| renewer.len()).sum::<usize>() > MAX_RENEWERS_LENGTH
                || existing.count() >= MAX_TOKENS_PER_REQUESTER
            {
                return Err(ErrorCode::POLICY_VIOLATION);
            }

            let max_timestamp_ms = context
                .now_ms
                .saturating_add(period(self.max_lifetime_ms, context.max_lifetime_ms));
            let token = DelegationToken {
                token_id: new_token_id(moment),
                owner: format!("{owner_type}:{owner_name}").into(),
                requester: Text::copy_from(context.requester),
                renewers,
                issue_timestamp_ms: context.now_ms,
                max_timestamp_ms,
                expiration_timestamp_ms: max_timestamp_ms
                    .min(context.now_ms.saturating_add(context.renew_period_ms)),
            };

            let (requester_type, requester_name) = if moment.version >= REQUESTER_FROM_VERSION {
                (requester_type, requester_name)
            } else {
                ("", "")
            };
            let reply = CreateDelegationTokenResponse {
                principal_type: Text::copy_from(owner_type),
                principal_name: Text::copy_from(owner_name),
                token_requester_principal_type: Text::copy_from(requester_type),
                token_requester_principal_name: Text::copy_from(requester_name),
                issue_timestamp_ms: token.issue_timestamp_ms,
                expiry_timestamp_ms: token.expiration_timestamp_ms,
                max_timestamp_ms,
                token_id: token.token_id.clone(),
                hmac: delegation::hmac(context.secret, &token.token_id).into(),
                ..Default::default()
            };
            Ok(Decision {
                records: vec![token.to_record().into()],
                reply,
            })
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> Self::Response {
        let given = |part: &Option<Text>| part.clone().filter(|part| !part.is_empty());
        CreateDelegationTokenResponse {
            error_code: code.0,
            principal_type: given(&self.owner_principal_type).unwrap_or(Text::from_static(USER)),
            principal_name: given(&self.owner_principal_name)
                .unwrap_or(Text::from_static("ANONYMOUS")),
            issue_timestamp_ms: NO_TIME,
            expiry_timestamp_ms: NO_TIME,
            max_timestamp_ms: NO_TIME,
            ..Default::default()
        }
    }
}

/// Written like Kafka's other ids. A command line would take one that begins with `-` for an
/// option.
fn new_token_id(moment: &mut Moment<'_>) -> Text {
    loop {
        let id = TopicId((moment.ids)()).to_string();
        if !id.starts_with('-') {
            return id.into();
        }
    }
}

impl Decide for RenewDelegationTokenRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<Self::Response>, Error> {
        decide_with(self, moment, |context, _| {
            let token = find(image, context, &self.hmac)?;
            let period_ms = period(self.renew_period_ms, context.renew_period_ms);
            let (record, expiry_timestamp_ms) = extend(token, context, period_ms)?;
            check_renewer(token, context)?;
            let reply = RenewDelegationTokenResponse {
                expiry_timestamp_ms,
                ..Default::default()
            };
            Ok(Decision {
                records: vec![record],
                reply,
            })
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> Self::Response {
        RenewDelegationTokenResponse {
            error_code: code.0,
            expiry_timestamp_ms: NO_TIME,
            ..Default::default()
        }
    }
}

impl Decide for ExpireDelegationTokenRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<Self::Response>, Error> {
        decide_with(self, moment, |context, _| {
            let token = find(image, context, &self.hmac)?;
            check_renewer(token, context)?;
            let (record, expiry_timestamp_ms) = match self.expiry_time_period_ms {
                ..0 => (removal(token), context.now_ms),
                period_ms => extend(token, context, period_ms)?,
            };
            let reply = ExpireDelegationTokenResponse {
                expiry_timestamp_ms,
                ..Default::default()
            };
            Ok(Decision {
                records: vec![record],
                reply,
            })
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> Self::Response {
        ExpireDelegationTokenResponse {
            error_code: code.0,
            expiry_timestamp_ms: NO_TIME,
            ..Default::default()
        }
    }
}

fn find<'a>(
    image: &'a MetadataImage,
    context: TokenContext<'_>,
    hmac: &[u8],
) -> Result<&'a DelegationToken, ErrorCode> {
    let is_its_id = delegation::is_hmac_of(context.secret, hmac);
    let found = image
        .delegation_tokens()
        .find(|token| is_its_id(&token.token_id));
    found
        .map(|token| &**token)
        .ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)
}

fn check_renewer(token: &DelegationToken, context: TokenContext<'_>) -> Result<(), ErrorCode> {
    let may_renew = token.owner == context.requester
        || token
            .renewers
            .iter()
            .any(|renewer| *renewer == context.requester);
    may_renew
        .then_some(())
        .ok_or(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH)
}

/// Returns the record that lets the token expire after this period, and the time of that.
fn extend(
    token: &DelegationToken,
    context: TokenContext<'_>,
    period_ms: i64,
) -> Result<(Record, i64), ErrorCode> {
    if token.is_expired(context.now_ms) {
        return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
    }
    let expiration_timestamp_ms = token
        .max_timestamp_ms
        .min(context.now_ms.saturating_add(period_ms));
    let record = DelegationToken {
        expiration_timestamp_ms,
        ..token.clone()
    }
    .to_record();
    Ok((record.into(), expiration_timestamp_ms))
}
