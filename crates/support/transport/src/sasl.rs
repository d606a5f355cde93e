//! Authentication with SASL: the mechanisms and their credentials. The module `login` sends the
//! requests.
mod jaas;
mod java_options;
pub(crate) mod kerberos;
mod password_file;

use crate::Chain;
pub use jaas::Jaas;
pub use java_options::JavaOptions;
pub use kerberos::Kerberos;
pub use password_file::PasswordFile;
use protocol::ErrorCode;
use security::Client;
pub use security::{
    Error as ExchangeError, Mechanism,
    oauthbearer::{Claim, Extensions},
    scram::Hash,
};
use std::{
    collections::BTreeMap,
    fmt,
    future::Future,
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// How to authenticate: a mechanism and its credentials.
#[derive(Clone, Debug)]
pub enum Sasl {
    /// Sends the password to the broker. Use it only with TLS.
    Plain {
        /// The name of the user.
        username: String,
        /// The password of the user.
        password: Password,
    },
    /// SCRAM with SHA-256.
    ScramSha256(Scram),
    /// SCRAM with SHA-512.
    ScramSha512(Scram),
    /// Sends a bearer token from this provider. It also holds the login of [`Sasl::gssapi`].
    OauthBearer(Arc<dyn TokenProvider>),
}

/// The credentials for SCRAM.
#[derive(Clone, Debug)]
pub struct Scram {
    /// The name of the user.
    pub username: String,
    /// The password of the user.
    pub password: Password,
    /// Whether `username` and `password` are the id and the HMAC of a delegation token (KIP-48).
    pub is_delegation_token: bool,
}

/// A password. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    text: String,
    file: Option<PasswordFile>,
}

impl Password {
    /// Returns a password that is read from this file for each login.
    pub fn in_file(file: PasswordFile) -> Self {
        Self {
            text: file.attempts().swap_remove(0),
            file: Some(file),
        }
    }

    /// Returns the text, which must not be logged.
    pub fn reveal(&self) -> &str {
        &self.text
    }
}

impl<T: Into<String>> From<T> for Password {
    fn from(text: T) -> Self {
        Self {
            text: text.into(),
            file: None,
        }
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// A token for OAUTHBEARER, with extensions for the broker (KIP-342).
#[derive(Clone, Debug)]
pub struct Token {
    /// The token, usually a JWT.
    pub value: Password,
    /// Additional values for the broker (KIP-342).
    pub extensions: Extensions,
}

impl Token {
    /// Creates a token without extensions.
    pub fn new(value: impl Into<Password>) -> Self {
        Self {
            value: value.into(),
            extensions: Extensions::new(),
        }
    }
}

/// The result of [`TokenProvider::token`].
pub type TokenFuture<'a> = Pin<
    Box<dyn Future<Output = Result<Token, Box<dyn std::error::Error + Send + Sync>>> + Send + 'a>,
>;

/// Provides tokens for OAUTHBEARER.
///
/// The client calls it for each new connection, and again before an authentication ends. A provider
/// that fetches tokens should keep each one until it expires.
pub trait TokenProvider: fmt::Debug + Send + Sync {
    /// Returns a token that is valid now.
    fn token(&self) -> TokenFuture<'_>;

    /// Returns a token for the broker at `HOST:PORT`. By default, all brokers get the same.
    fn token_for<'a>(&'a self, address: &'a str) -> TokenFuture<'a> {
        let _ = address;
        self.token()
    }

    /// Whether the provider keeps its tokens, and limits the time of a fetch itself. It is then
    /// also called before a connection is opened, so that a fetch does not count towards the
    /// timeout for connecting.
    fn has_own_timeout(&self) -> bool {
        false
    }

    /// Returns the credentials if this stands for Kerberos. [`Sasl`] has no variant for it.
    #[doc(hidden)]
    fn kerberos(&self) -> Option<&Kerberos> {
        None
    }
}

#[derive(Debug)]
struct Gssapi(Kerberos);

impl TokenProvider for Gssapi {
    fn token(&self) -> TokenFuture<'_> {
        Box::pin(async { Err("a login with Kerberos has no bearer token".into()) })
    }

    fn kerberos(&self) -> Option<&Kerberos> {
        Some(&self.0)
    }
}

/// Always provides this token.
impl TokenProvider for Token {
    fn token(&self) -> TokenFuture<'_> {
        Box::pin(async { Ok(self.clone()) })
    }
}

/// Creates unsigned tokens, for tests. A broker that accepts them trusts everybody.
#[derive(Clone, Debug)]
pub struct UnsecuredTokens {
    /// The claims. They must include `sub`, the principal.
    pub claims: BTreeMap<String, Claim>,
    /// How long each token is valid.
    pub lifetime: Duration,
    /// Additional values for the broker (KIP-342).
    pub extensions: Extensions,
}

impl UnsecuredTokens {
    /// Creates tokens for a principal, which are valid for an hour.
    pub fn of(principal: &str) -> Self {
        Self {
            claims: BTreeMap::from([("sub".to_owned(), Claim::Text(principal.to_owned()))]),
            lifetime: Duration::from_secs(3600),
            extensions: Extensions::new(),
        }
    }
}

impl TokenProvider for UnsecuredTokens {
    fn token(&self) -> TokenFuture<'_> {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let value = security::oauthbearer::unsecured_token(&self.claims, now, self.lifetime);
        let token = Token {
            value: value.into(),
            extensions: self.extensions.clone(),
        };
        Box::pin(async { Ok(token) })
    }
}

/// Why an authentication failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The broker refused the credentials.
    #[error(
        "{address} refused the authentication with {mechanism}: {message}; check the user name \
         and password, or the token"
    )]
    Refused {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The SASL mechanism.
        mechanism: Mechanism,
        /// The explanation of the other side.
        message: String,
    },
    /// The broker does not support the mechanism. `offered` has those that it supports.
    #[error(
        "{address} does not support {mechanism}, only {}; set `sasl.mechanism` to one of these",
        if offered.is_empty() { "nothing".to_owned() } else { offered.join(", ") }
    )]
    UnsupportedMechanism {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The SASL mechanism.
        mechanism: Mechanism,
        /// The mechanisms that the broker supports.
        offered: Vec<String>,
    },
    /// The broker does not want an authentication.
    #[error("{address} does not ask for SASL; should `security.protocol` be PLAINTEXT or SSL?")]
    NotSasl {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The messages of the authentication were not as expected.
    #[error("cannot authenticate to {address} with {mechanism}")]
    Exchange {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The SASL mechanism.
        mechanism: Mechanism,
        /// The cause.
        source: security::Error,
    },
    /// The [`TokenProvider`] has failed.
    #[error("cannot get a token for {address}: {reason}")]
    Token {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// What is wrong.
        reason: String,
    },
}

impl Error {
    /// Returns the error code of the broker, or the one that corresponds to this error.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { .. } | Self::Exchange { .. } => {
                Some(ErrorCode::SASL_AUTHENTICATION_FAILED)
            }
            Self::UnsupportedMechanism { .. } => Some(ErrorCode::UNSUPPORTED_SASL_MECHANISM),
            Self::NotSasl { .. } => Some(ErrorCode::ILLEGAL_SASL_STATE),
            Self::Token { .. } => None,
        }
    }

    /// Whether the same authentication can succeed later. Only fetching a token can.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Token { .. })
    }
}

impl Sasl {
    /// Authenticates with Kerberos.
    pub fn gssapi(kerberos: Kerberos) -> Self {
        Self::OauthBearer(Arc::new(Gssapi(kerberos)))
    }

    /// Returns the credentials of [`Sasl::gssapi`].
    pub fn kerberos(&self) -> Option<&Kerberos> {
        match self {
            Self::OauthBearer(provider) => provider.kerberos(),
            _ => None,
        }
    }

    /// Returns the name of the mechanism, as in `sasl.mechanism`.
    pub fn mechanism_name(&self) -> &'static str {
        match self.kerberos() {
            Some(_) => Kerberos::MECHANISM,
            None => self.mechanism().name(),
        }
    }

    /// Returns the mechanism of the variant. Only [`Sasl::mechanism_name`] tells Kerberos apart.
    pub fn mechanism(&self) -> Mechanism {
        match self {
            Self::Plain { .. } => Mechanism::Plain,
            Self::ScramSha256(_) => Mechanism::Scram(Hash::Sha256),
            Self::ScramSha512(_) => Mechanism::Scram(Hash::Sha512),
            Self::OauthBearer(_) => Mechanism::OauthBearer,
        }
    }

    pub(crate) fn password_file(&self) -> Option<&PasswordFile> {
        match self {
            Self::Plain { password, .. } => password.file.as_ref(),
            Self::ScramSha256(scram) | Self::ScramSha512(scram) => scram.password.file.as_ref(),
            Self::OauthBearer(_) => None,
        }
    }

    /// Returns the same login with one of the passwords of its file.
    pub(crate) fn with_password(&self, text: &str) -> Self {
        let mut changed = self.clone();
        if let Self::Plain { password, .. }
        | Self::ScramSha256(Scram { password, .. })
        | Self::ScramSha512(Scram { password, .. }) = &mut changed
        {
            text.clone_into(&mut password.text);
        }
        changed
    }

    /// Lets a provider [with its own timeout](TokenProvider::has_own_timeout) fill its cache.
    pub(crate) async fn prefetch_token(&self, address: &Arc<str>) -> Result<(), crate::Error> {
        match self {
            Self::OauthBearer(provider) if provider.has_own_timeout() => {
                fetch_token(provider.as_ref(), address).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Returns the first message for the broker, and what answers the messages of the broker.
    pub(crate) async fn start(
        &self,
        address: &Arc<str>,
    ) -> Result<(Vec<u8>, Client), crate::Error> {
        let scram = |hash, scram: &Scram| {
            let nonce = format!("{:032x}", rand::random::<u128>());
            Client::scram(
                hash,
                &scram.username,
                &scram.password.text,
                nonce,
                scram.is_delegation_token,
            )
        };

        let started = match self {
            Self::Plain { username, password } => Client::plain(username, &password.text),
            Self::ScramSha256(given) => scram(Hash::Sha256, given),
            Self::ScramSha512(given) => scram(Hash::Sha512, given),
            Self::OauthBearer(provider) => {
                let token = fetch_token(provider.as_ref(), address).await?;
                Client::oauthbearer(&token.value.text, &token.extensions)
            }
        };
        started.map_err(|source| self.failed(address, source).into())
    }

    pub(crate) fn failed(&self, address: &Arc<str>, source: security::Error) -> Error {
        Error::Exchange {
            address: address.clone(),
            mechanism: self.mechanism(),
            source,
        }
    }
}

/// Reports an outage of the identity provider like one of the broker, so that callers wait for its
/// end. A refusal is reported like a wrong password, so that they do not.
async fn fetch_token(
    provider: &dyn TokenProvider,
    address: &Arc<str>,
) -> Result<Token, crate::Error> {
    provider.token_for(address).await.map_err(|error| {
        let address = address.clone();
        let reason = Chain(error.as_ref()).to_string();
        #[cfg(feature = "http")]
        if let Some(error) = error.downcast_ref::<crate::oauth::Error>() {
            if error.is_outage() {
                let source = std::io::Error::other(format!(
                    "the identity provider gives no token: {reason}"
                ));
                return crate::Error::Connect {
                    address,
                    source: Arc::new(source),
                };
            }
            if error.is_refusal() {
                let address = "the identity provider".into();
                return Error::Refused {
                    address,
                    mechanism: Mechanism::OauthBearer,
                    message: reason,
                }
                .into();
            }
        }
        Error::Token { address, reason }.into()
    })
}
