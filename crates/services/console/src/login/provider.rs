//! Talks to an OpenID Connect provider: discovery, the authorization code flow with PKCE, and the
//! renewal of tokens.
//!
//! Sources: OpenID Connect Core 3.1, Discovery 4 and RP-Initiated Logout; RFC 6749 sections 2.3.1,
//! 4.4 and 6; RFC 8707.
use super::{
    attempt::Attempt,
    tokens::{Expected, Identity, Tokens},
};
use crate::{
    error::{Error, Result},
    now_ms,
};
use axum::http::{Method, StatusCode};
use client::{
    Tls,
    sasl::{Token, TokenFuture, TokenProvider},
};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};
use transport::{
    http::url::form_encode,
    oauth::{self, AccessToken, Authentication, TokenCache},
};
use web::Url;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const METADATA_LIFETIME: Duration = Duration::from_secs(3600);
/// Further parameters that a token endpoint needs, too.
const TOKEN_PARAMETERS: [&str; 2] = ["audience", "resource"];

pub(crate) struct ProviderSettings {
    pub(crate) issuer: String,
    pub(crate) client_id: String,
    pub(crate) client_secret: Option<String>,
    pub(crate) scope: String,
    /// Further parameters of the authorization request.
    pub(crate) parameters: Vec<(String, String)>,
    /// The address of the console in a browser, without a slash at its end.
    pub(crate) console_url: String,
    pub(crate) tls: Tls,
}

pub(crate) struct Provider {
    settings: ProviderSettings,
    http: web::Client,
    metadata: Mutex<Option<(Instant, Arc<Metadata>)>>,
}

#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    end_session_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Provider")
            .field(&self.settings.issuer)
            .finish()
    }
}

impl Provider {
    /// It connects to nothing, so a console starts while its provider is down.
    pub(crate) fn new(settings: ProviderSettings) -> Self {
        let mut http = web::Client::new().with_proxy();
        (http.timeout, http.max_response_bytes) = (Some(TIMEOUT), MAX_RESPONSE_BYTES);
        http.tls = settings.tls.clone();
        Self {
            settings,
            http,
            metadata: Mutex::default(),
        }
    }

    pub(crate) fn has_secret(&self) -> bool {
        self.settings.client_secret.is_some()
    }

    pub(super) fn console_url(&self) -> &str {
        &self.settings.console_url
    }

    /// Returns the name under which browsers reach the console. A proxy may pass it on to a port on
    /// loopback.
    pub(crate) fn console_host(&self) -> String {
        let authority = Url::parse(self.console_url())
            .map(|url| url.authority())
            .unwrap_or_default();
        authority.rsplit_once(':').unwrap_or_default().0.to_owned()
    }

    fn redirect_uri(&self) -> String {
        format!("{}/oidc-callback", self.console_url())
    }

    pub(super) async fn authorization_url(&self, attempt: &Attempt) -> Result<String> {
        let metadata = self.metadata().await?;
        let ProviderSettings {
            client_id,
            scope,
            parameters,
            ..
        } = &self.settings;
        let own = [
            ("response_type", "code"),
            ("client_id", client_id),
            ("redirect_uri", &self.redirect_uri()),
            ("scope", scope),
            ("state", &attempt.state()),
            ("nonce", &attempt.nonce()),
            ("code_challenge", &attempt.code_challenge()),
            ("code_challenge_method", "S256"),
        ];

        let further = parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        Ok(with_query(
            &metadata.authorization_endpoint,
            &own.into_iter().chain(further).collect::<Vec<_>>(),
        ))
    }

    /// Returns where a browser ends its session at the provider, if the provider has such an
    /// address.
    pub(super) async fn logout_url(&self, id_token: &str) -> Option<String> {
        let metadata = self.metadata().await.ok()?;
        let query = [
            ("id_token_hint", id_token),
            ("client_id", &self.settings.client_id),
            (
                "post_logout_redirect_uri",
                &format!("{}/", self.console_url()),
            ),
        ];
        Some(with_query(metadata.end_session_endpoint.as_ref()?, &query))
    }

    /// Fails if a callback says that it comes from another provider.
    pub(super) async fn check_issuer(&self, named: Option<&str>) -> Result<()> {
        let metadata = self.metadata().await?;
        match named.is_none_or(|named| named == metadata.issuer) {
            true => Ok(()),
            false => Err(Error::bad_request(
                "the response comes from another identity provider",
            )),
        }
    }

    /// Exchanges the code of a callback for tokens.
    pub(super) async fn redeem(&self, code: &str, attempt: &Attempt) -> Result<(Identity, Tokens)> {
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.redirect_uri()),
            ("code_verifier", &attempt.code_verifier()),
        ];
        let tokens = self.request_tokens(&form).await?;
        let metadata = self.metadata().await?;
        let expected = Expected {
            issuer: &metadata.issuer,
            client_id: &self.settings.client_id,
            nonce: &attempt.nonce(),
        };
        Ok((
            tokens.identity(&expected, now_ms()).map_err(unusable)?,
            tokens,
        ))
    }

    /// Fails with 403 if the provider refuses, and with another status if a later request may
    /// succeed.
    pub(super) async fn refresh(&self, refresh_token: &str) -> Result<Tokens> {
        self.request_tokens(&[
            ("grant_type", "refresh_token"),
            ("refresh_token", refresh_token),
        ])
        .await
    }

    async fn request_tokens(&self, grant: &[(&str, &str)]) -> Result<Tokens> {
        let endpoint = self.token_endpoint().await?;
        let sent_ms = now_ms();
        let response = self.send_grant(endpoint, grant).await;
        response
            .and_then(|response| Tokens::parse(&response, sent_ms))
            .map_err(|error| match &error {
                oauth::Error::Status {
                    reason: Some(reason),
                    ..
                } if error.is_refusal() => Error::new(
                    StatusCode::FORBIDDEN,
                    format!("the identity provider refused with {reason}"),
                ),
                _ => unusable(error),
            })
    }

    /// Begins a request for tokens, and returns also how the provider wants the console's secret.
    async fn token_endpoint(&self) -> Result<(web::Request, Authentication)> {
        let metadata = self.metadata().await?;
        let methods = metadata.token_endpoint_auth_methods_supported.as_ref();
        let has_basic = methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic"));
        let authentication = if has_basic {
            Authentication::EncodedBasic
        } else {
            Authentication::Form
        };
        Ok((
            self.request(Method::POST, &metadata.token_endpoint)?,
            authentication,
        ))
    }

    async fn send_grant(
        &self,
        (request, authentication): (web::Request, Authentication),
        grant: &[(&str, &str)],
    ) -> Result<Value, oauth::Error> {
        let ProviderSettings {
            client_id,
            client_secret,
            parameters,
            ..
        } = &self.settings;
        let mut form = grant.to_vec();
        let further = parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        form.extend(further.filter(|(name, _)| TOKEN_PARAMETERS.contains(name)));

        let secret = client_secret.as_ref().map(Into::into);
        oauth::Client {
            id: client_id.clone(),
            secret,
            authentication,
        }
        .request_tokens(request, &form)
        .await
    }

    /// Old metadata stays while the provider cannot be asked.
    async fn metadata(&self) -> Result<Arc<Metadata>> {
        let known = self.metadata.lock().clone();
        if let Some((_, metadata)) = known
            .as_ref()
            .filter(|(since, _)| since.elapsed() < METADATA_LIFETIME)
        {
            return Ok(Arc::clone(metadata));
        }
        let fetched = Box::pin(self.discover()).await.map(Arc::new);
        let metadata = fetched.or_else(|error| known.map(|(_, metadata)| metadata).ok_or(error))?;
        *self.metadata.lock() = Some((Instant::now(), Arc::clone(&metadata)));
        Ok(metadata)
    }

    async fn discover(&self) -> Result<Metadata> {
        let issuer = self.settings.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let response = self
            .request(Method::GET, &url)?
            .send()
            .await
            .map_err(unusable)?;
        let metadata: Metadata = serde_json::from_slice(&response.body).map_err(|_| {
            unusable(format!(
                "{url} responds with the status {} and no metadata",
                response.status.as_u16()
            ))
        })?;

        if metadata.issuer.trim_end_matches('/') != issuer {
            return Err(unusable(format!(
                "it calls itself `{}`, and not `{issuer}`",
                metadata.issuer
            )));
        }

        // A browser is sent to two of them, so they must not be scripts. An issuer with TLS keeps
        // it for the secrets.
        let is_usable = |url: &&String| {
            (url.starts_with("https://")
                || url.starts_with("http://") && issuer.starts_with("http://"))
                && url.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let endpoints = [&metadata.authorization_endpoint, &metadata.token_endpoint];

        if let Some(url) = endpoints
            .into_iter()
            .chain(&metadata.end_session_endpoint)
            .find(|it| !is_usable(it))
        {
            return Err(unusable(format!(
                "its endpoint `{url}` is no `https://` URL"
            )));
        }
        Ok(metadata)
    }

    fn request(&self, method: Method, url: &str) -> Result<web::Request> {
        let (origin, path) = Url::parse_resource(url)
            .map_err(|error| unusable(format!("`{url}` is no URL: {error}")))?;
        Ok(self
            .http
            .request(method, &origin, &path)
            .header("Accept", "application/json"))
    }
}

fn unusable(reason: impl fmt::Display) -> Error {
    Error::unavailable(format!("the identity provider cannot be used: {reason}"))
}

fn with_query(url: &str, pairs: &[(&str, &str)]) -> String {
    format!(
        "{url}{}{}",
        if url.contains('?') { '&' } else { '?' },
        form_encode(pairs)
    )
}

/// Fetches the tokens of the console's own Kafka client, for a listener that has only OAUTHBEARER.
#[derive(Debug)]
pub(crate) struct ClientCredentials {
    provider: Arc<Provider>,
    scope: Option<String>,
    token: TokenCache,
}

impl ClientCredentials {
    pub(crate) fn new(provider: Arc<Provider>, scope: Option<String>) -> Self {
        Self {
            provider,
            scope,
            token: TokenCache::default(),
        }
    }
}

impl TokenProvider for ClientCredentials {
    fn token(&self) -> TokenFuture<'_> {
        Box::pin(async {
            let endpoint = self
                .provider
                .token_endpoint()
                .await
                .map_err(|error| error.message)?;
            let fetch = Box::pin(async {
                let response = self
                    .provider
                    .send_grant(endpoint, &oauth::client_grant(self.scope.as_deref()))
                    .await?;
                AccessToken::read(&response, "access_token", now_ms())
            });
            Ok(Token::new(self.token.get(fetch).await?))
        })
    }
}
