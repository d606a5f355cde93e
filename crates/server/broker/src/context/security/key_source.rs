//! The public keys of an identity provider (JWKS), from a URL or a file.
//!
//! They are fetched at intervals, and when a token names an unknown key. After a failure the old
//! keys stay. A node starts while the provider is down, and refuses all tokens until it has keys.
//!
//! These settings cannot change at run time, so only the broker's file decides what is fetched or
//! read.
use super::login_modules::Options;
use arc_swap::ArcSwap;
use bytes::Bytes;
use config::OAuthBearerConfig;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, sleep_until},
};
use transport::{
    Backoff,
    jwt::{self, Expectations, Key, Token},
    oauth::{self, Endpoint},
};

const KEY: &str = "sasl.oauthbearer.jwks.endpoint.url";
/// Shortest time between two fetches, however many tokens name unknown keys.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const FILE_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct KeySource {
    endpoint: Endpoint,
    keys: ArcSwap<Vec<Key>>,
    interval: Duration,
    backoff: Backoff,
    /// When the last fetch began, and why it failed. The lock is held during a fetch.
    last_fetch: Mutex<Option<(Instant, Option<String>)>>,
    is_watched: AtomicBool,
}

impl KeySource {
    pub(super) fn open(
        settings: &OAuthBearerConfig,
        options: Option<&Options>,
    ) -> Result<Self, String> {
        let url = settings
            .sasl_oauthbearer_jwks_endpoint_url
            .as_deref()
            .filter(|url| !url.is_empty());
        let url = url.ok_or_else(|| {
            format!(
                "OAUTHBEARER needs the keys of the identity provider, because unsigned tokens \
                 are refused; set `{KEY}`"
            )
        })?;
        let endpoint = Endpoint::parse(KEY, url, options).map_err(|error| error.to_string())?;
        let (keys, interval) = match endpoint.read_file() {
            Some(content) => (parse(&endpoint, content)?, FILE_INTERVAL),
            None => (
                Vec::new(),
                settings.sasl_oauthbearer_jwks_endpoint_refresh_ms,
            ),
        };
        Ok(Self {
            endpoint,
            keys: ArcSwap::from_pointee(keys),
            interval,
            backoff: Backoff {
                initial: settings.sasl_oauthbearer_jwks_endpoint_retry_backoff_ms,
                max: settings.sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms,
            },
            last_fetch: Mutex::default(),
            is_watched: AtomicBool::new(false),
        })
    }

    pub(super) fn keys(&self) -> Arc<Vec<Key>> {
        self.keys.load_full()
    }

    /// Returns the keys. If the token names none of them, the provider may have a new one, so it is
    /// asked first.
    pub(super) async fn keys_for(&self, token: &Token<'_>) -> Arc<Vec<Key>> {
        if !self.keys().iter().any(|key| token.names(key)) {
            self.fetch().await;
        }
        self.keys()
    }

    /// Whether the caller is the first, and must call [`Self::run`].
    pub(super) fn begin_watch(&self) -> bool {
        !self.is_watched.swap(true, Ordering::Relaxed)
    }

    pub(super) async fn run(self: Arc<Self>) {
        let mut failures = 0_u32;
        loop {
            failures = if self.fetch().await {
                0
            } else {
                failures.saturating_add(1)
            };
            sleep(if failures == 0 {
                self.interval
            } else {
                self.backoff.wait(failures, rand::random())
            })
            .await;
        }
    }

    /// Waits for a fetch that begins after this call. All who wait share it. Returns whether it
    /// succeeded.
    async fn fetch(&self) -> bool {
        let asked = Instant::now();
        let mut last = self.last_fetch.lock().await;
        match &*last {
            Some((began, failure)) if *began > asked => return failure.is_none(),
            Some((began, _)) => sleep_until(*began + MIN_INTERVAL).await,
            None => {}
        }

        let began = Instant::now();
        let earlier = last.take().and_then(|(_, failure)| failure);

        // The caller may be dropped during the fetch.
        *last = Some((began, Some(String::new())));
        let keys = parse(&self.endpoint, self.endpoint.get().await);
        let failure = keys.map(|keys| self.keys.store(Arc::new(keys))).err();
        if let Some(reason) = failure.as_ref().filter(|_| failure != earlier) {
            let known_keys = self.keys().len();
            tracing::error!(
                reason,
                known_keys,
                "cannot get the keys of the identity provider; only the known ones count"
            );
        }
        last.insert((began, failure)).1.is_none()
    }
}

fn parse(endpoint: &Endpoint, fetched: Result<Bytes, oauth::Error>) -> Result<Vec<Key>, String> {
    let json = fetched.map_err(|error| error.to_string())?;
    jwt::read_keys(&json).map_err(|reason| format!("{endpoint} is not a JWK set: {reason}"))
}

/// Fails if a token that was issued for another service would be accepted, unless the settings
/// allow that.
pub(super) fn expectations(settings: &OAuthBearerConfig) -> Result<Expectations, String> {
    let issuer = settings
        .sasl_oauthbearer_expected_issuer
        .clone()
        .filter(|issuer| !issuer.is_empty());
    let audiences = settings.sasl_oauthbearer_expected_audience.clone();
    for (claim, is_checked) in [
        (
            "issuer",
            issuer.is_some() || settings.sasl_oauthbearer_allow_unverified_issuer,
        ),
        (
            "audience",
            !audiences.is_empty() || settings.sasl_oauthbearer_allow_unverified_audience,
        ),
    ] {
        if !is_checked {
            return Err(format!(
                "OAUTHBEARER needs the {claim} of tokens; set `sasl.oauthbearer.expected.{claim}`"
            ));
        }
    }

    Ok(Expectations {
        issuer,
        audiences,
        subject_claim: settings.sasl_oauthbearer_sub_claim_name.clone(),
        clock_skew_ms: i64::from(settings.sasl_oauthbearer_clock_skew_seconds.max(0)) * 1000,
    })
}
