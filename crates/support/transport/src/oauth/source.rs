//! Tokens for OAUTHBEARER: from a file, or from an identity provider by the client credentials
//! grant.
use super::{
    AccessToken, Authentication, Client, Endpoint, Error, TokenCache, cache::RefreshSchedule,
    client_grant, now_ms,
};
use crate::settings::ENDPOINT_URL;
use crate::{
    Backoff,
    sasl::{Extensions, Token, TokenFuture, TokenProvider},
    settings,
    tls::{Pem, Roots},
};
use std::{collections::BTreeMap, fmt, time::Duration};
use tokio::time::{Instant, sleep_until};

pub(crate) const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
pub(crate) const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";

/// The settings of a [`TokenSource`].
#[derive(Clone)]
pub struct Settings {
    /// The token endpoint, or a `file:` with a token.
    pub url: String,
    /// Wins over the login module's option `clientId`.
    pub client_id: Option<String>,
    /// Wins over the option `clientSecret`.
    pub client_secret: Option<String>,
    /// Wins over the option `scope`.
    pub scope: Option<String>,
    /// The pauses between attempts during an outage. As in Kafka, the maximum is also the time for
    /// all attempts together.
    pub retry: Backoff,
    /// The time for one attempt.
    pub timeout: Duration,
    pub(crate) connect_timeout: Duration,
    pub(crate) authentication: Authentication,
    /// Wins over the options `ssl.truststore.*`.
    pub(crate) roots: Option<Pem>,
    pub(crate) refresh: RefreshSchedule,
    /// Are added to the options `extension_*`.
    pub(crate) extensions: Extensions,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            url: String::new(),
            client_id: None,
            client_secret: None,
            scope: None,
            retry: Backoff {
                initial: Duration::from_millis(100),
                max: Duration::from_secs(10),
            },
            timeout: Duration::from_secs(10),
            connect_timeout: Duration::from_secs(10),
            authentication: Authentication::Basic,
            roots: None,
            refresh: RefreshSchedule::default(),
            extensions: Extensions::new(),
        }
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("client_id", &self.client_id)
            .finish_non_exhaustive()
    }
}

/// Provides the tokens of `sasl.oauthbearer.token.endpoint.url`.
#[derive(Debug)]
pub struct TokenSource {
    endpoint: Endpoint,
    client: Client,
    scope: Option<String>,
    retry: Backoff,
    extensions: Extensions,
    cache: TokenCache,
}

impl TokenSource {
    /// Checks the settings and the options of `OAuthBearerLoginModule`. It opens no file and no
    /// socket.
    pub fn new(
        mut settings: Settings,
        options: Option<&BTreeMap<String, String>>,
    ) -> Result<Self, settings::Error> {
        let mut endpoint = Endpoint::parse(ENDPOINT_URL, &settings.url, options)?;
        endpoint.client.timeout = Some(settings.timeout);
        endpoint.client.connect_timeout = settings.connect_timeout;
        if let Some(roots) = settings.roots {
            endpoint.client.tls.roots = Roots::Pem(roots);
        }

        let option = |name: &str| options?.get(name).cloned();
        let required = |value: Option<String>, key, name| match value.or_else(|| option(name)) {
            Some(value) => Ok(value.trim().to_owned()),
            None if endpoint.is_file() => Ok(String::new()),
            None => {
                let because = format!(
                    ", or `{name}` in `sasl.jaas.config`, because tokens are fetched only with a \
                     client id and a secret"
                );
                Err(settings::Error::Missing { key, because })
            }
        };

        let client = Client {
            id: required(settings.client_id, CLIENT_ID, "clientId")?,
            secret: Some(required(settings.client_secret, CLIENT_SECRET, "clientSecret")?.into()),
            authentication: settings.authentication,
        };
        for (option, value) in options.into_iter().flatten() {
            settings.extensions.extend(
                option
                    .strip_prefix("extension_")
                    .map(|name| (name.to_owned(), value.clone())),
            );
        }

        if endpoint.is_file() {
            // A file may be replaced at any time.
            settings.refresh = RefreshSchedule {
                window_factor: 0.0,
                window_jitter: 0.0,
                min_period_seconds: 0,
                buffer_seconds: 0,
            };
        }

        Ok(Self {
            endpoint,
            client,
            scope: settings.scope.or_else(|| option("scope")),
            retry: settings.retry,
            extensions: settings.extensions,
            cache: TokenCache::new(settings.refresh),
        })
    }

    /// Returns a token that is valid now, and blocks meanwhile. The outer error says that no thread
    /// could be started.
    pub fn token_blocking(&self) -> std::io::Result<Result<String, Error>> {
        crate::http::block_on(Box::pin(
            self.cache.get(Box::pin(self.fetch_with_retries())),
        ))
    }

    async fn fetch_with_retries(&self) -> Result<AccessToken, Error> {
        let deadline = Instant::now() + self.retry.max.min(crate::FOREVER);
        let mut failures = 0;
        loop {
            let error = match self.fetch().await {
                Err(error) if error.is_outage() => error,
                result => return result,
            };
            failures += 1;

            let next = Instant::now()
                + self
                    .retry
                    .wait(failures, rand::random())
                    .min(crate::FOREVER);
            if next >= deadline {
                return Err(error);
            }
            if failures == 1 {
                tracing::warn!(%error, "cannot get a token; trying again");
            }
            sleep_until(next).await;
        }
    }

    async fn fetch(&self) -> Result<AccessToken, Error> {
        if let Some(request) = self.endpoint.post() {
            let response = self
                .client
                .request_tokens(request, &client_grant(self.scope.as_deref()))
                .await?;
            return AccessToken::read(&response, "access_token", now_ms());
        }

        let content = self.endpoint.get().await?;
        let unusable = |reason: String| Error::File {
            path: self.endpoint.to_string(),
            reason,
        };
        let text = base::text::decode(&content).map_err(|error| unusable(error.to_string()))?;
        match text.trim() {
            "" => Err(unusable("it is empty".to_owned())),
            token => Ok(AccessToken::new(token, None, now_ms())),
        }
    }
}

impl TokenProvider for TokenSource {
    fn token(&self) -> TokenFuture<'_> {
        Box::pin(async {
            let value = match self.cache.get(Box::pin(self.fetch_with_retries())).await {
                Err(Error::Http(error)) if error.kind() == crate::http::ErrorKind::Tls => {
                    let advice = "for the token endpoint, `ssl.*` counts only as an option in \
                         `sasl.jaas.config`; or set `https.ca.location`";
                    return Err(format!("{error}; {advice}").into());
                }
                value => value?,
            };
            Ok(Token {
                value: value.into(),
                extensions: self.extensions.clone(),
            })
        })
    }

    fn has_own_timeout(&self) -> bool {
        !self.endpoint.is_file()
    }
}
