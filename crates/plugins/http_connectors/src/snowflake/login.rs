//! The two ways to log in to an account: a key pair, and OAuth.
//!
//! The settings are those of Snowflake's connector, and the requests those of its SDK.

use connect_api::{
    Error, Result,
    config_def::{
        Config, Key,
        keys::{choice, flag, optional, secret},
    },
    resources,
};
use connector_support::service::{self, refusal};
use serde_json::json;
use std::time::Duration;
use tokio::sync::Mutex;
use transport::{
    jwt::SigningKey,
    oauth::{self, AccessToken, Authentication, TokenCache, now_ms},
};
use web::{Client, Method, Request, Url};

pub(super) const TOKEN_TYPE: &str = "X-Snowflake-Authorization-Token-Type";
const AUTHENTICATOR: &str = "snowflake.authenticator";
const KEY: &str = "snowflake.private.key";
const CLIENT_ID: &str = "snowflake.oauth.client.id";
const CLIENT_SECRET: &str = "snowflake.oauth.client.secret";
const REFRESH_TOKEN: &str = "snowflake.oauth.refresh.token";
const ENDPOINT: &str = "snowflake.oauth.token.endpoint";
const INCLUDES_SCOPE: &str = "snowflake.oauth.include.scope";
const SCOPE: &str = "snowflake.oauth.scope";

const TOKEN_PATH: &str = "/oauth/token-request";
/// How long a signed token is valid. Snowflake allows one hour, by its own clock.
const JWT_LIFETIME: Duration = Duration::from_secs(55 * 60);

pub(super) fn keys() -> Vec<Key> {
    vec![
        choice(
            "snowflake.authenticator",
            &["snowflake_jwt", "oauth"],
            "Whether the sink logs in with the private key, or with OAuth.",
        ),
        optional("snowflake.oauth.client.id", "The client id for OAuth."),
        secret("snowflake.oauth.client.secret", "That client's secret."),
        secret(
            "snowflake.oauth.refresh.token",
            "A refresh token. Without one, the grant is `client_credentials`.",
        ),
        optional(
            "snowflake.oauth.token.endpoint",
            "URL of the token endpoint. Default: that of the account.",
        ),
        flag(
            "snowflake.oauth.include.scope",
            false,
            "Whether requests for a token name a scope.",
        ),
        optional(
            "snowflake.oauth.scope",
            "That scope. Default: `session:role:ROLE`.",
        ),
    ]
}

pub(super) enum Login {
    KeyPair {
        /// `ACCOUNT.USER`.
        user: String,
        key: Box<SigningKey>,
    },
    OAuth(Box<OAuth>),
}

pub(super) struct OAuth {
    client: oauth::Client,
    server: Url,
    path: String,
    scope: Option<String>,
    /// A provider can replace it with each response.
    refresh_token: Mutex<Option<String>>,
    access_token: TokenCache,
}

impl Login {
    pub(super) fn new(config: &Config, account: &Url) -> Result<Self> {
        if service::choice::is(config, AUTHENTICATOR, "oauth") {
            return Ok(Self::OAuth(Box::new(OAuth::new(config, account)?)));
        }
        if config.non_empty_string(CLIENT_ID).is_some() {
            return Err(refusal(CLIENT_ID, format!("needs {AUTHENTICATOR}=oauth")));
        }

        let pem = config.non_empty_secret(KEY).ok_or_else(|| {
            refusal(
                KEY,
                format!("is missing; give it, or set {AUTHENTICATOR}=oauth"),
            )
        })?;
        let key = SigningKey::parse(
            pem,
            config.non_empty_secret("snowflake.private.key.passphrase"),
        )
        .map_err(|error| refusal(KEY, error.to_string()))?;

        let host = account.authority();
        let name = host.split(['.', ':']).next().unwrap_or_default();
        Ok(Self::KeyPair {
            user: format!("{name}.{}", config.string("snowflake.user.name")).to_uppercase(),
            key: Box::new(key),
        })
    }

    /// Adds a token to a request to the account.
    pub(super) async fn authorize(&self, http: &Client, request: Request) -> Result<Request> {
        let (token, kind) = match self {
            Self::KeyPair { user, key } => {
                let claims =
                    json!({"iss": format!("{user}.SHA256:{}", key.fingerprint()), "sub": user});
                let token = key
                    .sign(claims, JWT_LIFETIME)
                    .map_err(|error| refusal(KEY, error.to_string()))?;
                (token, "KEYPAIR_JWT")
            }
            Self::OAuth(oauth) => (oauth.token(http).await?, "OAUTH"),
        };
        Ok(request
            .header("Authorization", &format!("Bearer {token}"))
            .header(TOKEN_TYPE, kind))
    }

    /// Returns the fields with which the account exchanges that token for one that sends rows.
    pub(super) fn exchange_grant(&self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::KeyPair { .. } => {
                &[("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")]
            }
            Self::OAuth(_) => &[
                (
                    "grant_type",
                    "urn:ietf:params:oauth:grant-type:token-exchange",
                ),
                (
                    "subject_token_type",
                    "urn:ietf:params:oauth:token-type:access_token",
                ),
            ],
        }
    }

    /// Makes the next request fetch a new token.
    pub(super) fn forget_token(&mut self) {
        if let Self::OAuth(oauth) = self {
            oauth.access_token.clear();
        }
    }

    /// Explains why the account has refused the token.
    pub(super) fn refusal(&self, reason: &str) -> Error {
        match self {
            Self::KeyPair { user, key } => refusal(
                KEY,
                format!(
                    "is refused for {user}: {reason}; `DESCRIBE USER` must show the fingerprint \
                     SHA256:{}",
                    key.fingerprint()
                ),
            ),
            Self::OAuth(_) => refusal(
                CLIENT_ID,
                format!(
                    "gets a token that Snowflake refuses: {reason}; check the security integration"
                ),
            ),
        }
    }
}

impl OAuth {
    fn new(config: &Config, account: &Url) -> Result<Self> {
        let missing = |key| refusal(key, "is missing, and OAuth needs it");
        let id = config
            .non_empty_string(CLIENT_ID)
            .ok_or_else(|| missing(CLIENT_ID))?;
        let secret = config
            .non_empty_secret(CLIENT_SECRET)
            .ok_or_else(|| missing(CLIENT_SECRET))?;

        let (server, mut path) = match config.non_empty_string(ENDPOINT) {
            Some(url) if url.contains("://") => Url::parse_resource(url),
            Some(address) => Url::parse_resource(&format!("https://{address}")),
            None => Ok((account.clone(), String::new())),
        }
        .map_err(|error| refusal(ENDPOINT, format!("is no URL: {error}")))?;
        resources::require_server(&server)?;
        if matches!(path.as_str(), "" | "/") {
            TOKEN_PATH.clone_into(&mut path);
        }

        let of_role = config
            .non_empty_string("snowflake.role.name")
            .map(|role| format!("session:role:{role}"));
        let scope = config
            .non_empty_string(SCOPE)
            .map(str::to_owned)
            .or(of_role);
        Ok(Self {
            client: oauth::Client {
                id: id.to_owned(),
                secret: Some(secret.into()),
                authentication: Authentication::Basic,
            },
            server,
            path,
            scope: scope.filter(|_| config.boolean(INCLUDES_SCOPE)),
            refresh_token: Mutex::new(config.non_empty_secret(REFRESH_TOKEN).map(str::to_owned)),
            access_token: TokenCache::default(),
        })
    }

    async fn token(&self, http: &Client) -> Result<String> {
        self.access_token
            .get(Box::pin(self.fetch(http)))
            .await
            .map_err(|error| {
                if error.is_outage() {
                    Error::retriable(format!("cannot get a token for Snowflake: {error}"))
                } else {
                    refusal(
                        CLIENT_ID,
                        format!("gets no token: {error}; check its secret and {REFRESH_TOKEN}"),
                    )
                }
            })
    }

    async fn fetch(&self, http: &Client) -> Result<AccessToken, oauth::Error> {
        let mut refresh_token = self.refresh_token.lock().await;
        let mut grant = match refresh_token.as_deref() {
            Some(token) => vec![("grant_type", "refresh_token"), ("refresh_token", token)],
            None => oauth::client_grant(None),
        };
        grant.extend(self.scope.as_deref().map(|scope| ("scope", scope)));

        let request = http.request(Method::POST, &self.server, &self.path);
        let response = self.client.request_tokens(request, &grant).await?;
        if let (Some(old), Some(new)) = (refresh_token.as_mut(), response["refresh_token"].as_str())
        {
            new.clone_into(old);
        }
        AccessToken::read(&response, "access_token", now_ms())
    }
}
