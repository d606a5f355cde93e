//! The header `Authorization` of the HTTP sink and source.

use super::target::Target;
use connect_api::{Error, Result, config_def::Config};
use connector_support::service::{choice, endpoint, refusal};
use transport::oauth::{self, AccessToken, Authentication, TokenCache};
use web::Method;

pub(super) enum Login {
    None,
    Fixed(String),
    OAuth(Box<ClientCredentials>),
}

/// The grant `client_credentials` of OAuth 2 (RFC 6749, section 4.4).
pub(super) struct ClientCredentials {
    issuer: Target,
    client: oauth::Client,
    scope: Option<String>,
    property: String,
    token: TokenCache,
}

impl Login {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Self::with_mode_key(config, "oauth2.client.auth.mode")
    }

    /// Sink and source have different names for the setting that says how a client logs in.
    pub(super) fn with_mode_key(config: &Config, mode_key: &str) -> Result<Self> {
        let required = |key| {
            let missing = || {
                refusal(
                    key,
                    format!(
                        "is missing, but auth.type is {}",
                        config.string("auth.type")
                    ),
                )
            };
            endpoint::text(config, key).ok_or_else(missing)
        };

        if choice::is(config, "auth.type", "BEARER") {
            let missing = || refusal("bearer.token", "is missing, but auth.type is BEARER");
            return Ok(Self::Fixed(format!(
                "Bearer {}",
                config
                    .non_empty_secret("bearer.token")
                    .ok_or_else(missing)?
            )));
        }

        if choice::is(config, "auth.type", "BASIC") {
            let password = endpoint::secret(config, "connection.password");
            return Ok(Self::Fixed(endpoint::basic(
                required("connection.user")?,
                password,
            )));
        }

        if choice::is(config, "auth.type", "NONE") {
            return match ["connection.user", "oauth2.token.url"]
                .into_iter()
                .find(|key| endpoint::text(config, key).is_some())
            {
                Some(key) => Err(refusal(
                    key,
                    "is set, but auth.type is NONE; choose BASIC or OAUTH2".to_owned(),
                )),
                None => Ok(Self::None),
            };
        }

        let id = required("oauth2.client.id")?;
        let secret = endpoint::secret(config, "oauth2.client.secret");
        let is_in_header = choice::is(config, mode_key, "header");
        let authentication = if is_in_header {
            Authentication::Basic
        } else {
            Authentication::Form
        };
        Ok(Self::OAuth(Box::new(ClientCredentials {
            issuer: Target::parse("oauth2.token.url", required("oauth2.token.url")?)?,
            client: oauth::Client {
                id: id.to_owned(),
                secret: Some(secret.into()),
                authentication,
            },
            scope: endpoint::text(config, "oauth2.client.scope").map(str::to_owned),
            property: config.string("oauth2.token.property").to_owned(),
            token: TokenCache::default(),
        })))
    }

    pub(super) async fn authorization(&mut self, client: &web::Client) -> Result<Option<String>> {
        Ok(match self {
            Self::None => None,
            Self::Fixed(header) => Some(header.clone()),
            Self::OAuth(grant) => Some(format!("Bearer {}", grant.token(client).await?)),
        })
    }

    /// Forgets a token that the service has refused. Returns whether another one can be had.
    pub(super) fn renew(&mut self) -> bool {
        let Self::OAuth(grant) = self else {
            return false;
        };
        grant.token.clear();
        true
    }
}

impl ClientCredentials {
    async fn token(&self, http: &web::Client) -> Result<String> {
        let fetch = Box::pin(async {
            let request = http.request(Method::POST, &self.issuer.server, self.issuer.template());
            let response = self
                .client
                .request_tokens(request, &oauth::client_grant(self.scope.as_deref()))
                .await?;
            AccessToken::read(&response, &self.property, oauth::now_ms())
        });
        self.token.get(fetch).await.map_err(|error| match error {
            oauth::Error::NoToken(name) => refusal(
                "oauth2.token.property",
                format!("is `{name}`, which the issuer does not send"),
            ),
            _ if error.is_outage() => {
                Error::retriable(format!("the issuer of tokens is unavailable: {error}"))
            }
            _ if error.is_refusal() => Error::new(format!("the issuer refuses the login: {error}"))
                .for_setting("oauth2.client.secret"),
            _ => refusal("oauth2.token.url", format!("gives no token: {error}")),
        })
    }
}
