//! The header `Authorization` of the HTTP sink.

use super::target::Target;
use crate::service::{self, CachedToken, choice, endpoint, refusal};
use connect_api::{Error, Result, config_def::Config};
use std::time::Duration;
use web::{Method, percent_encode};

/// The lifetime of a token whose issuer names none.
const DEFAULT_LIFETIME: u64 = 600;

pub(super) enum Login {
    None,
    Basic(String),
    OAuth(Box<ClientCredentials>),
}

/// The grant `client_credentials` of OAuth 2 (RFC 6749, section 4.4).
pub(super) struct ClientCredentials {
    issuer: Target,
    authorization: Option<String>,
    form: String,
    property: String,
    token: CachedToken,
}

impl Login {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let required = |key| {
            let missing =
                || refusal(key, format!("is missing, but auth.type is {}", config.string("auth.type")));
            endpoint::text(config, key).ok_or_else(missing)
        };
        if choice::is(config, "auth.type", "BASIC") {
            let password = endpoint::secret(config, "connection.password");
            return Ok(Self::Basic(endpoint::basic(required("connection.user")?, password)));
        }
        if choice::is(config, "auth.type", "NONE") {
            return match ["connection.user", "oauth2.token.url"]
                .into_iter()
                .find(|key| endpoint::text(config, key).is_some())
            {
                Some(key) => {
                    Err(refusal(key, "is set, but auth.type is NONE; choose BASIC or OAUTH2".to_owned()))
                }
                None => Ok(Self::None),
            };
        }
        let (id, secret) = (required("oauth2.client.id")?, endpoint::secret(config, "oauth2.client.secret"));
        let is_in_header = choice::is(config, "oauth2.client.auth.mode", "header");
        let mut form = "grant_type=client_credentials".to_owned();
        if let Some(scope) = endpoint::text(config, "oauth2.client.scope") {
            form += &format!("&scope={}", percent_encode(scope));
        }
        if !is_in_header {
            form += &format!("&client_id={}&client_secret={}", percent_encode(id), percent_encode(secret));
        }
        Ok(Self::OAuth(Box::new(ClientCredentials {
            issuer: Target::parse("oauth2.token.url", required("oauth2.token.url")?)?,
            authorization: is_in_header.then(|| endpoint::basic(id, secret)),
            form,
            property: config.string("oauth2.token.property").to_owned(),
            token: CachedToken::default(),
        })))
    }

    pub(super) async fn authorization(&mut self, client: &web::Client) -> Result<Option<String>> {
        Ok(match self {
            Self::None => None,
            Self::Basic(header) => Some(header.clone()),
            Self::OAuth(grant) => Some(format!("Bearer {}", grant.token(client).await?)),
        })
    }

    /// Forgets a token that the service has refused. Returns whether another one can be had.
    pub(super) fn renew(&mut self) -> bool {
        let Self::OAuth(grant) = self else { return false };
        grant.token.clear();
        true
    }
}

impl ClientCredentials {
    async fn token(&mut self, client: &web::Client) -> Result<String> {
        if let Some(token) = self.token.get() {
            return Ok(token);
        }
        let mut request = client.request(Method::POST, &self.issuer.server, self.issuer.template());
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }
        let request =
            request.header("Content-Type", "application/x-www-form-urlencoded").body(self.form.clone());
        let response = service::send("the issuer of tokens", request).await?;
        if !response.status.is_success() {
            let error = Error::new(format!("the issuer refuses the login: {}", service::describe(&response)));
            return Err(error.for_setting("oauth2.client.secret"));
        }
        let body = service::body(&response);
        let missing = || {
            refusal(
                "oauth2.token.property",
                format!("is `{}`, which the issuer does not send", self.property),
            )
        };
        let token = body[&self.property].as_str().ok_or_else(missing)?;
        let lifetime = Duration::from_secs(body["expires_in"].as_u64().unwrap_or(DEFAULT_LIFETIME));
        Ok(self.token.set(token.to_owned(), lifetime))
    }
}
