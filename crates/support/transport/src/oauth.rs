//! Gets access tokens from an identity provider (OAuth 2, RFC 6749).
//!
//! [`Client`] writes the request to a token endpoint, [`AccessToken`] reads the response, and a
//! [`TokenCache`] decides when to ask again. [`TokenSource`] joins them as Kafka's settings
//! describe it (KIP-768), for clients and for brokers.
//!
//! No message and no `Debug` shows a secret or a token.
mod cache;
mod endpoint;
mod source;

use crate::{
    http::{self, ErrorKind, Request, StatusCode, url::percent_encode},
    jwt,
    login::excerpt,
    sasl::Password,
};
use bytes::Bytes;
pub use cache::{Fetch, TokenCache};
pub use endpoint::Endpoint;
pub use host::clock::now_ms;
use serde_json::Value;
pub(crate) use source::{CLIENT_ID, CLIENT_SECRET};
pub use source::{Settings, TokenSource};
use std::fmt;

/// The lifetime of a token that comes without one.
const DEFAULT_LIFETIME_MS: i64 = 300_000;

/// Why an identity provider has given no usable response.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// There was no response.
    #[error(transparent)]
    Http(#[from] http::Error),
    /// The response has the status of an error.
    #[error("{server} responds with {status}{}", reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default())]
    Status {
        /// The base URL of the provider.
        server: String,
        /// The status of the response.
        status: StatusCode,
        /// The provider's error code and its description, if the body has them.
        reason: Option<String>,
    },
    /// The response lacks the member with this name.
    #[error("the response of the token endpoint has no `{0}`")]
    NoToken(String),
    /// The file that stands for the provider cannot be used.
    #[error("cannot read {path}: {reason}")]
    File {
        /// The path of the file.
        path: String,
        /// What is wrong.
        reason: String,
    },
}

impl Error {
    /// Whether the provider is down or overloaded, so that the same request can succeed later.
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Http(error) => {
                matches!(
                    error.kind(),
                    ErrorKind::Connect | ErrorKind::NoResponse | ErrorKind::Timeout
                )
            }
            Self::Status { status, .. } => matches!(status.as_u16(), 408 | 429 | 500..),
            Self::NoToken(_) | Self::File { .. } => false,
        }
    }

    /// Whether the provider has refused the client or its grant.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Status { status, .. } if matches!(status.as_u16(), 400 | 401 | 403))
    }
}

/// A program as it is registered at an identity provider.
#[derive(Clone, Debug)]
pub struct Client {
    /// The client id.
    pub id: String,
    /// `None` for a public client, which sends only its id.
    pub secret: Option<Password>,
    /// How both are sent.
    pub authentication: Authentication,
}

/// How a [`Client`] sends its id and its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Authentication {
    /// In the header `Authorization`, as they are. This is Kafka's default.
    Basic,
    /// In that header, each percent-encoded, as RFC 6749 asks in section 2.3.1.
    EncodedBasic,
    /// In the body.
    Form,
}

impl Client {
    /// Completes a POST to a token endpoint with the fields of a grant, and sends it. Returns the
    /// JSON of the response.
    pub async fn request_tokens(
        &self,
        mut request: Request,
        grant: &[(&str, &str)],
    ) -> Result<Value, Error> {
        let mut form = grant.to_vec();
        match (
            self.secret.as_ref().map(Password::reveal),
            self.authentication,
        ) {
            (None, _) => form.push(("client_id", &self.id)),
            (Some(secret), Authentication::Form) => {
                form.extend([("client_id", &*self.id), ("client_secret", secret)]);
            }
            (Some(secret), basic) => {
                let encode = if basic == Authentication::EncodedBasic {
                    percent_encode
                } else {
                    str::to_owned
                };
                let credentials = format!("{}:{}", encode(&self.id), encode(secret));
                request = request.header("Authorization", &http::basic_authorization(&credentials));
            }
        }

        let body = send(request.header("Cache-Control", "no-cache").form(&form)).await?;
        Ok(serde_json::from_slice(&body).unwrap_or_default())
    }
}

/// Returns the fields of the client credentials grant (RFC 6749, section 4.4).
pub fn client_grant(scope: Option<&str>) -> Vec<(&str, &str)> {
    let mut grant = vec![("grant_type", "client_credentials")];
    grant.extend(
        scope
            .map(str::trim)
            .filter(|scope| !scope.is_empty())
            .map(|scope| ("scope", scope)),
    );
    grant
}

/// Sends a request to an identity provider, and returns the body of a successful response.
async fn send(request: Request) -> Result<Bytes, Error> {
    let server = request.server().to_string();
    let response = request.header("Accept", "application/json").send().await?;
    if response.status.is_success() {
        return Ok(response.body);
    }

    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    // The last two are Okta's.
    let members = ["error", "error_description", "errorCode", "errorSummary"];
    let texts: Vec<_> = members
        .iter()
        .filter_map(|member| body[member].as_str())
        .collect();
    let reason = (!texts.is_empty()).then(|| excerpt(&texts.join(": ")));
    Err(Error::Status {
        server,
        status: response.status,
        reason,
    })
}

/// A bearer token, or other temporary credentials, with the expiry.
#[derive(Clone)]
#[non_exhaustive]
pub struct AccessToken<T = String> {
    /// The token, usually a JWT.
    pub value: T,
    /// When it expires by this machine's clock, in milliseconds since 1970.
    pub expires_ms: i64,
}

impl<T> AccessToken<T> {
    /// Returns credentials that are valid until this time.
    pub fn until(value: T, expires_ms: i64) -> Self {
        Self { value, expires_ms }
    }
}

impl AccessToken {
    /// Reads the response of a token endpoint that has arrived at `now_ms`. `member` is usually
    /// `access_token`.
    pub fn read(response: &Value, member: &str, now_ms: i64) -> Result<Self, Error> {
        let value = response[member]
            .as_str()
            .map(str::trim)
            .filter(|value| !value.is_empty());
        let value = value.ok_or_else(|| Error::NoToken(member.to_owned()))?;
        // Some providers write the number as a string.
        let seconds = response["expires_in"]
            .as_f64()
            .or_else(|| response["expires_in"].as_str()?.parse().ok());
        Ok(Self::new(
            value,
            seconds.map(|seconds| (seconds * 1000.0) as i64),
            now_ms,
        ))
    }

    fn new(value: &str, stated_lifetime_ms: Option<i64>, now_ms: i64) -> Self {
        let expiry = jwt::unverified_claims(value).and_then(|claims| jwt::time_ms(&claims["exp"]));
        let lifetime_ms = match (
            stated_lifetime_ms,
            expiry.map(|expiry| expiry.saturating_sub(now_ms)),
        ) {
            // Brokers go by the claim. If it has passed already, this machine's clock is wrong.
            (Some(stated), Some(claimed @ 1..)) => stated.min(claimed),
            (stated, claimed) => stated.or(claimed).unwrap_or(DEFAULT_LIFETIME_MS),
        };
        Self {
            value: value.to_owned(),
            expires_ms: now_ms.saturating_add(lifetime_ms.max(0)),
        }
    }
}

impl<T> fmt::Debug for AccessToken<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessToken")
            .field("expires_ms", &self.expires_ms)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
