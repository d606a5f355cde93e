//! Bearer tokens for a REST API, from the token endpoint in the settings of a Kafka client.
//!
//! A failure is only a warning, because the server may need no login.
use client::{Sasl, sasl::TokenProvider};
use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};
use web::Credentials;

/// After a failure, requests do not wait for the provider for so long.
const BACKOFF: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Tokens {
    provider: Arc<dyn TokenProvider>,
    failed_at: Mutex<Option<Instant>>,
}

impl Tokens {
    pub(super) fn of(settings: &config::Properties) -> Option<Self> {
        settings.get("sasl.oauthbearer.token.endpoint.url")?;
        let login = settings.iter().filter(|(key, _)| {
            ["security.", "sasl.", "https."]
                .iter()
                .any(|it| key.starts_with(it))
        });
        let mut config = client::Config::new(Vec::new());
        client::Properties::from_iter(login)
            .apply(&mut config)
            .map_err(|error| warn(&error))
            .ok()?;

        let Sasl::OauthBearer(provider) = config.sasl? else {
            return None;
        };
        Some(Self {
            provider,
            failed_at: Mutex::default(),
        })
    }

    /// Blocks while it fetches a token. That runs on its own thread, so the caller may be inside a
    /// runtime.
    pub(super) fn current(&self) -> Option<Credentials> {
        let mut failed_at = self
            .failed_at
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if failed_at.is_some_and(|at| at.elapsed() < BACKOFF) {
            return None;
        }

        let fetch = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?
                .block_on(self.provider.token())
        };
        let token = thread::scope(|scope| scope.spawn(fetch).join())
            .expect("fetching a token does not panic");
        *failed_at = token.is_err().then(Instant::now);
        Some(Credentials::BearerToken(
            token
                .map_err(|error| warn(&error))
                .ok()?
                .value
                .reveal()
                .to_owned(),
        ))
    }
}

fn warn(error: &dyn fmt::Display) {
    note!("warning: `--client-config` gives no token: {error}");
}
