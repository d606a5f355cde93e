//! This node's own OAUTHBEARER token: from a file, or from the identity provider by the client credentials grant (RFC 6749).
use super::{endpoint::Endpoint, jwt, login_modules::Options};
use crate::context::clock::unix_ms;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use config::OAuthBearerConfig;
use serde_json::Value;
use std::fmt;
use tokio::sync::Mutex;
use transport::sasl::{Extensions, Token, TokenFuture, TokenProvider};
use web::Method;

const KEY: &str = "sasl.oauthbearer.token.endpoint.url";

pub(super) struct TokenSource {
    endpoint: Endpoint,
    /// The header `Authorization`, and the body of the request.
    grant: (String, String),
    extensions: Extensions,
    cached: Mutex<Option<CachedToken>>,
}

struct CachedToken {
    value: String,
    refresh_ms: i64,
    expires_ms: i64,
}

impl TokenSource {
    pub(super) fn new(settings: &OAuthBearerConfig, options: Option<&Options>) -> Result<Self, String> {
        let url = settings.sasl_oauthbearer_token_endpoint_url.as_deref().filter(|url| !url.is_empty());
        let url = url.ok_or_else(|| format!("this node has no token for other nodes; set `{KEY}`"))?;
        let endpoint = Endpoint::parse(KEY, url, options)?;
        let value = |setting: &Option<String>, option: &str| {
            setting.clone().or_else(|| options?.get(option).cloned())
        };
        let id = value(&settings.sasl_oauthbearer_client_credentials_client_id, "clientId");
        let secret = value(&settings.sasl_oauthbearer_client_credentials_client_secret, "clientSecret");
        let authorization = match (id.zip(secret), &endpoint) {
            (Some((id, secret)), _) => format!("Basic {}", STANDARD.encode(format!("{id}:{secret}"))),
            (None, Endpoint::File(_)) => String::new(),
            (None, Endpoint::Http { .. }) => {
                return Err("this node gets its token only by the client credentials grant; set \
                            `sasl.oauthbearer.client.credentials.client.id` and `.client.secret`"
                    .to_owned());
            }
        };
        let scope = value(&settings.sasl_oauthbearer_scope, "scope").filter(|scope| !scope.is_empty());
        let scope = scope.map(|scope| format!("&scope={}", web::percent_encode(&scope))).unwrap_or_default();
        let extension = |(option, value): (&String, &String)| {
            Some((option.strip_prefix("extension_")?.to_owned(), value.clone()))
        };
        Ok(Self {
            endpoint,
            grant: (authorization, format!("grant_type=client_credentials{scope}")),
            extensions: options.into_iter().flatten().filter_map(extension).collect(),
            cached: Mutex::default(),
        })
    }

    /// Returns a token that has a fifth of its lifetime left. While the provider is down, the old one serves until it expires.
    async fn current(&self) -> Result<String, String> {
        let mut cached = self.cached.lock().await;
        if let Some(token) = cached.as_ref().filter(|token| unix_ms() < token.refresh_ms) {
            return Ok(token.value.clone());
        }
        let value = match (self.fetch().await, cached.as_ref()) {
            (Ok(value), _) => value,
            (Err(reason), Some(old)) if unix_ms() < old.expires_ms => {
                tracing::warn!(reason, "cannot renew this node's token");
                return Ok(old.value.clone());
            }
            (Err(reason), _) => return Err(reason),
        };
        let now_ms = unix_ms();
        let expires_ms = jwt::claimed_expiry_ms(&value).unwrap_or(now_ms).max(now_ms);
        // A file may be replaced at any time.
        let is_file = matches!(self.endpoint, Endpoint::File(_));
        let refresh_ms = if is_file { now_ms } else { expires_ms - (expires_ms - now_ms) / 5 };
        *cached = Some(CachedToken { value: value.clone(), refresh_ms, expires_ms });
        Ok(value)
    }

    async fn fetch(&self) -> Result<String, String> {
        let (authorization, form) = &self.grant;
        let body = self.endpoint.fetch(Method::POST, |request| {
            let request = request.header("Content-Type", "application/x-www-form-urlencoded");
            request.header("Authorization", authorization).body(form.clone())
        });
        let body = body.await?;
        if let Endpoint::File(_) = self.endpoint {
            return Ok(String::from_utf8_lossy(&body).trim_start_matches('\u{feff}').trim().to_owned());
        }
        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        let token = response["access_token"].as_str().map(str::to_owned);
        token.ok_or_else(|| format!("the response of {} has no `access_token`", self.endpoint))
    }
}

impl TokenProvider for TokenSource {
    fn token(&self) -> TokenFuture<'_> {
        Box::pin(async {
            Ok(Token { value: self.current().await?.into(), extensions: self.extensions.clone() })
        })
    }
}

/// Does not show the secret.
impl fmt::Debug for TokenSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenSource({})", self.endpoint)
    }
}
