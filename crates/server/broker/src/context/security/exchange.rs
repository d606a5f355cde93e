//! The server's side of one SASL authentication: messages in, messages out, and a principal at the
//! end.
//!
//! An unknown user gets the same responses as one with a wrong password. Only the broker's own log
//! tells them apart.
mod external;

use super::kerberos::Acceptor;
use super::mechanisms::{EnabledMechanism, ITERATIONS, ScramVerifier, TokenVerifier, Verifier};
use crate::context::{principal::Principal, read_threads::on_read_thread};
use ::metadata::{MetadataImage, ScramMechanism};
use security::{
    Mechanism,
    acl::{FORWARDED_USER_PREFIX, Identity},
    oauthbearer, plain,
    scram::{AwaitsProof, ClientFirst, Credential, Hash},
};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};
use transport::jwt::{self, Token};

/// Makes the salts of unknown users.
static DECOY_SECRET: LazyLock<[u8; 32]> = LazyLock::new(rand::random);

/// An authentication that waits for the client's next message.
pub(crate) struct Exchange {
    pub enabled: Arc<EnabledMechanism>,
    /// `None` before the first message.
    pending: Option<Pending>,
}

enum Pending {
    /// After SCRAM's challenge: the claimed name, and who the client is if it proves the password.
    Scram(Box<AwaitsProof>, String, Result<Login, &'static str>),
    Gssapi(Acceptor),
}

pub(crate) enum ExchangeOutcome {
    Challenge(Vec<u8>, Box<Exchange>),
    /// With the server's last message.
    Done(Vec<u8>, Login),
}

pub(crate) struct Login {
    pub principal: Principal,
    /// When the token expires, in milliseconds since 1970.
    pub expires_ms: Option<i64>,
}

#[derive(Debug)]
pub(crate) struct Failure {
    /// The name that the client has claimed, if any.
    pub name: String,
    /// For the client.
    pub message: String,
    /// For the log.
    pub reason: String,
    pub kind: FailureKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    Refusal,
    /// A user of the directory has tried SCRAM, as the HTTP ports do before PLAIN. No password can
    /// be guessed that way, so it is refused without an entry in the audit log.
    WrongMechanism,
    /// The credentials could not be checked. Clients give up after a refusal, so the connection is
    /// closed without a response.
    Outage,
}

impl Failure {
    /// A failure whose reason the client may know.
    pub(crate) fn public(reason: &dyn std::fmt::Display) -> Self {
        Self {
            name: String::new(),
            message: format!("Authentication failed: {reason}"),
            reason: reason.to_string(),
            kind: FailureKind::Refusal,
        }
    }

    /// A failure whose reason only the log has. Clients and scripts look for Kafka's texts.
    fn invalid_credentials(mechanism: &str, name: String, reason: String) -> Self {
        let message = if mechanism == Mechanism::Plain.name() {
            "Authentication failed: Invalid username or password".to_owned()
        } else {
            format!(
                "Authentication failed during authentication due to invalid credentials with \
                 SASL mechanism {mechanism}"
            )
        };
        Self {
            name,
            message,
            reason,
            kind: FailureKind::Refusal,
        }
    }
}

impl Exchange {
    pub(crate) fn new(enabled: Arc<EnabledMechanism>) -> Self {
        Self {
            enabled,
            pending: None,
        }
    }

    pub(crate) async fn respond(
        self,
        message: &[u8],
        image: &MetadataImage,
        now_ms: i64,
    ) -> Result<ExchangeOutcome, Failure> {
        let Self { enabled, pending } = self;
        match (&enabled.verifier, pending) {
            (Verifier::Plain(users), _) => verify_plain(&enabled, users, message, image).await,
            (Verifier::Gssapi(verifier), pending) => {
                let earlier = match pending {
                    Some(Pending::Gssapi(acceptor)) => Some(acceptor),
                    _ => None,
                };
                external::verify_ticket(enabled.clone(), verifier.clone(), earlier, message, image)
                    .await
            }
            (Verifier::Proxy, _) => forwarded_user(message),
            (Verifier::OauthBearer(verifier), _) => verify_token(verifier, message, now_ms).await,
            (Verifier::Scram(verifier), None | Some(Pending::Gssapi(_))) => {
                let first = ClientFirst::read(verifier.hash, message)
                    .map_err(|error| Failure::public(&error))?;
                let name = first.username.clone();
                let (credential, login) = match first.is_token {
                    true => token_credential(verifier, &name, image, now_ms).await,
                    false => user_credential(verifier, &name, image),
                };
                let (challenge, awaits) =
                    first.challenge(&credential, &format!("{:032x}", rand::random::<u128>()));
                Ok(ExchangeOutcome::Challenge(
                    challenge,
                    Box::new(Self {
                        enabled,
                        pending: Some(Pending::Scram(Box::new(awaits), name, login)),
                    }),
                ))
            }
            (Verifier::Scram(_), Some(Pending::Scram(awaits, name, login))) => {
                let reason = match (awaits.verify(message), login) {
                    (Ok(signature), Ok(login)) => {
                        return Ok(ExchangeOutcome::Done(signature, login));
                    }
                    (Err(error @ security::Error::Malformed { .. }), _) => {
                        return Err(Failure {
                            name,
                            ..Failure::public(&error)
                        });
                    }
                    (_, Err(reason)) => reason,
                    (Err(_), Ok(_)) => "wrong password",
                };

                let mut failure =
                    Failure::invalid_credentials(enabled.mechanism, name, reason.to_owned());
                if let Some(directory) = external::directory_for(&enabled, &failure.name, image)
                    && directory.has_user(&failure.name).await
                {
                    failure.kind = FailureKind::WrongMechanism;
                }
                Err(failure)
            }
        }
    }
}

async fn verify_plain(
    enabled: &EnabledMechanism,
    users: &BTreeMap<String, String>,
    message: &[u8],
    image: &MetadataImage,
) -> Result<ExchangeOutcome, Failure> {
    let credentials = plain::Credentials::read(message).map_err(|error| Failure::public(&error))?;
    let password = users.get(&credentials.username).map(String::as_str);
    if password.is_none()
        && let Some(directory) = external::directory_for(enabled, &credentials.username, image)
    {
        return external::verify_password(directory, credentials, users, image).await;
    }

    if credentials.check(password).is_err() {
        let reason = if password.is_some() {
            "wrong password"
        } else {
            "unknown user"
        }
        .to_owned();
        return Err(Failure::invalid_credentials(
            enabled.mechanism,
            credentials.username,
            reason,
        ));
    }

    Ok(ExchangeOutcome::Done(
        Vec::new(),
        Login {
            principal: Principal::user(&credentials.username),
            expires_ms: None,
        },
    ))
}

fn forwarded_user(message: &[u8]) -> Result<ExchangeOutcome, Failure> {
    let credentials = plain::Credentials::read(message).map_err(|error| Failure::public(&error))?;
    let identity = credentials
        .username
        .strip_prefix(FORWARDED_USER_PREFIX)
        .and_then(Identity::parse);
    let identity = identity.ok_or_else(|| Failure::public(&"this listener takes no passwords"))?;
    Ok(ExchangeOutcome::Done(
        Vec::new(),
        Login {
            principal: identity.into(),
            expires_ms: None,
        },
    ))
}

fn user_credential(
    verifier: &ScramVerifier,
    name: &str,
    image: &MetadataImage,
) -> (Credential, Result<Login, &'static str>) {
    let decoy = Credential::decoy(verifier.hash, &*DECOY_SECRET, name);
    let mechanism = match verifier.hash {
        Hash::Sha256 => ScramMechanism::Sha256,
        Hash::Sha512 => ScramMechanism::Sha512,
    };
    let stored = image
        .scram_credential(name, mechanism)
        .map(|stored| Credential {
            salt: stored.salt.to_vec(),
            iterations: stored.iterations.unsigned_abs(),
            stored_key: stored.stored_key.to_vec(),
            server_key: stored.server_key.to_vec(),
        });

    let own = verifier
        .own_user
        .iter()
        .find(|(own, _)| own == name)
        .map(|(_, credential)| credential.clone());
    match stored.or(own) {
        Some(credential) => (
            credential,
            Ok(Login {
                principal: Principal::user(name),
                expires_ms: None,
            }),
        ),
        None => (decoy, Err("unknown user")),
    }
}

/// The password of a delegation token follows from its id (KIP-48). It is hashed for any id, so
/// that an unknown one takes as long.
async fn token_credential(
    verifier: &ScramVerifier,
    id: &str,
    image: &MetadataImage,
    now_ms: i64,
) -> (Credential, Result<Login, &'static str>) {
    let hash = verifier.hash;
    let decoy = Credential::decoy(hash, &*DECOY_SECRET, id);
    let Some(secret) = &verifier.token_secret else {
        return (
            decoy,
            Err("delegation tokens need `delegation.token.secret.key`"),
        );
    };

    let password = security::delegation::password(secret, id);
    let credential =
        on_read_thread(move || Credential::of(hash, &password, decoy.salt, ITERATIONS)).await;
    let login = image
        .delegation_token(id)
        .ok_or("unknown delegation token")
        .and_then(|token| {
            let expires_ms = token.expiration_timestamp_ms.min(token.max_timestamp_ms);
            if token.is_expired(now_ms) {
                return Err("the delegation token has expired");
            }
            let owner = Principal::parse(&token.owner)
                .ok_or("the owner of the delegation token is no principal")?;
            Ok(Login {
                principal: owner.by_token(),
                expires_ms: Some(expires_ms),
            })
        });
    (credential, login)
}

/// A refusal ends the exchange at once. RFC 7628 has one more round trip for it, which several
/// clients take for a success.
async fn verify_token(
    TokenVerifier {
        keys,
        expected,
        groups_claim,
    }: &TokenVerifier,
    message: &[u8],
    now_ms: i64,
) -> Result<ExchangeOutcome, Failure> {
    let request = oauthbearer::Request::read(message).map_err(|error| Failure::public(&error))?;
    let invalid = |error| Failure::public(&format_args!("invalid_token: {error}"));
    let token = Token::parse(&request.token).map_err(invalid)?;
    let keys = keys.keys_for(&token).await;
    let (subject, expires_ms) = token.verify(&keys, expected, now_ms).map_err(invalid)?;
    request
        .check_identity(&subject)
        .map_err(|error| Failure::public(&error))?;

    let claims = jwt::unverified_claims(&request.token).unwrap_or_default();
    // Entra ID sends a link in place of many groups (OpenID Connect Core, section 5.6.2). The user
    // would escape their denials.
    if !groups_claim.is_empty() && claims["_claim_names"].get(groups_claim.as_str()).is_some() {
        let reason = format!(
            "the token has only a link to its claim `{groups_claim}`; let the identity provider \
             send fewer groups"
        );
        return Err(Failure {
            name: subject,
            ..Failure::public(&reason)
        });
    }

    let principal = Identity::new(
        format!("User:{subject}"),
        &group_names(&claims, groups_claim),
    )
    .into();
    Ok(ExchangeOutcome::Done(
        Vec::new(),
        Login {
            principal,
            expires_ms: Some(expires_ms),
        },
    ))
}

/// The name of a claim can have dots itself, as a URL does. A text is one group, because a name
/// from LDAP has commas and spaces.
fn group_names<'a>(claims: &'a Value, name: &str) -> Vec<&'a str> {
    let nested = || {
        name.split('.')
            .try_fold(claims, |value, key| value.get(key))
    };
    match claims
        .get(name)
        .or_else(nested)
        .filter(|_| !name.is_empty())
    {
        Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
        other => other.and_then(Value::as_str).into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_found_where_providers_put_them() {
        let claims = serde_json::json!({
            "groups": ["a", "/b/c"], "realm_access": {"roles": ["d"]}, "https://example.com/team": "e, f", "": "g",
        });
        for (name, expected) in [
            ("groups", &["a", "/b/c"][..]),
            ("realm_access.roles", &["d"]),
            ("https://example.com/team", &["e, f"]),
            ("realm_access", &[]),
            ("", &[]),
        ] {
            assert_eq!(group_names(&claims, name), expected, "{name}");
        }
    }
}
