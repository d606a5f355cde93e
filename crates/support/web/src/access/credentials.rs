//! Pure: the header `Authorization`.
//!
//! Sources: RFC 7617 (Basic), RFC 6750 (Bearer), KIP-48 (delegation tokens).

use super::{certificate::SCHEME, rights::excerpt};
use base::ColdSort;
use base64::{Engine, engine::general_purpose::STANDARD_PAD_INDIFFERENT as BASE64};
use security::acl::{FORWARDED_USER_PREFIX, Identity};
use std::{fmt, sync::Arc};
use transport::{
    Sasl, jwt,
    sasl::{Mechanism, Scram, Token},
};

/// What a request proves its user with. `Debug` and `Display` show no secret.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Credentials {
    /// `Basic`, with a user name and a password.
    Password {
        /// The name of the user.
        user: String,
        /// The password.
        password: String,
    },
    /// `Bearer ID:HMAC`, a delegation token of the cluster.
    DelegationToken {
        /// The id of the token.
        id: String,
        /// Its secret, in base64.
        hmac: String,
    },
    /// `Bearer` with any other token, usually a JWT.
    BearerToken(String),
    /// A client certificate that this port or a trusted proxy has verified. [`Self::parse`] never
    /// returns it.
    Certificate(Identity),
}

impl Credentials {
    /// Parses the value of the header. Returns `None` for another scheme, or if a part is missing.
    pub fn parse(header: &str) -> Option<Self> {
        let (scheme, value) = header.trim().split_once(' ')?;
        let value = value.trim();
        let pair = |text: &str| {
            let (name, secret) = text.split_once(':')?;
            (!name.is_empty() && !secret.is_empty()).then(|| (name.to_owned(), secret.to_owned()))
        };

        if scheme.eq_ignore_ascii_case("basic") {
            // Older clients, such as Python's `requests`, send Latin-1.
            let text = String::from_utf8(BASE64.decode(value).ok()?)
                .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect());
            pair(&text).map(|(user, password)| Self::Password { user, password })
        } else if !scheme.eq_ignore_ascii_case("bearer") {
            None
        } else if value.contains(':') {
            pair(value).map(|(id, hmac)| Self::DelegationToken { id, hmac })
        } else {
            Some(Self::BearerToken(value.to_owned()))
        }
    }

    /// Returns the name and the scheme for the audit log. Only the cluster knows which principal a
    /// token stands for.
    pub(crate) fn audit_names(&self) -> (String, &'static str) {
        match self {
            Self::Password { user, .. } => (format!("User:{}", excerpt(user)), "Basic"),
            Self::Certificate(identity) => (identity.principal.clone(), "SSL"),
            Self::DelegationToken { id, .. } => (format!("Token:{}", excerpt(id)), "Bearer"),
            Self::BearerToken(token) => (
                subject(token).map_or_else(String::new, |it| format!("Subject:{}", excerpt(&it))),
                "Bearer",
            ),
        }
    }

    /// Returns each way to log in to a broker, the preferred one first. A user may have a password
    /// for only one mechanism.
    pub fn sasl_logins(&self, preferred: Option<Mechanism>) -> Vec<Sasl> {
        let scram = |username: &String, password: &String, is_delegation_token| {
            let scram = Scram {
                username: username.clone(),
                password: password.into(),
                is_delegation_token,
            };
            vec![Sasl::ScramSha512(scram.clone()), Sasl::ScramSha256(scram)]
        };

        let mut candidates = match self {
            // A broker takes such a name from a trusted proxy without a password.
            Self::Password { user, .. } if user.starts_with(FORWARDED_USER_PREFIX) => Vec::new(),
            Self::Certificate(identity) => {
                vec![Sasl::Plain {
                    username: format!("{FORWARDED_USER_PREFIX}{}", identity.to_text()),
                    password: "-".into(),
                }]
            }
            Self::Password { user, password } => {
                let plain = Sasl::Plain {
                    username: user.clone(),
                    password: password.into(),
                };
                [scram(user, password, false), vec![plain]].concat()
            }
            Self::DelegationToken { id, hmac } => scram(id, hmac, true),
            Self::BearerToken(token) => vec![Sasl::OauthBearer(Arc::new(Token::new(token)))],
        };
        candidates.cold_sort_by_key(|sasl| Some(sasl.mechanism()) != preferred);
        candidates
    }

    /// Returns the value of the header.
    pub fn to_header(&self) -> String {
        match self {
            Self::Password { user, password } => {
                format!("Basic {}", BASE64.encode(format!("{user}:{password}")))
            }
            Self::DelegationToken { id, hmac } => format!("Bearer {id}:{hmac}"),
            Self::BearerToken(token) => format!("Bearer {token}"),
            Self::Certificate(identity) => format!("{SCHEME}{}", identity.to_text()),
        }
    }
}

/// Returns the claim `sub` of a JWT, without checking the token.
fn subject(token: &str) -> Option<String> {
    Some(jwt::unverified_claims(token)?["sub"].as_str()?.to_owned())
}

impl fmt::Display for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "user `{}`", excerpt(user)),
            Self::DelegationToken { id, .. } => write!(f, "token `{}`", excerpt(id)),
            Self::BearerToken(_) => f.write_str("the bearer token"),
            Self::Certificate(identity) => write!(f, "`{}`", excerpt(&identity.principal)),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_read_as_clients_write_them() {
        let password = |user: &str, password: &str| {
            Some(Credentials::Password {
                user: user.to_owned(),
                password: password.to_owned(),
            })
        };

        for (header, expected) in [
            ("Basic YTpiOmM=", password("a", "b:c")),
            (" basic  YTpiOmM ", password("a", "b:c")),
            ("Basic YTrDqQ==", password("a", "é")),
            ("Basic YTrp", password("a", "é")),
            ("Basic YTo=", None),
            ("Basic YQ==", None),
            ("Basic ???", None),
            (
                "Bearer a.b.c",
                Some(Credentials::BearerToken("a.b.c".to_owned())),
            ),
            (
                "Bearer i:h",
                Some(Credentials::DelegationToken {
                    id: "i".to_owned(),
                    hmac: "h".to_owned(),
                }),
            ),
            ("Bearer ", None),
            ("Negotiate abc", None),
        ] {
            assert_eq!(Credentials::parse(header), expected, "{header}");
            assert_eq!(
                expected
                    .as_ref()
                    .and_then(|it| Credentials::parse(&it.to_header())),
                expected
            );
        }
    }
}
