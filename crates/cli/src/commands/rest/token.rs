//! Bearer tokens for a REST API, from the token endpoint in the settings of a Kafka client.
//!
//! A failure is only a warning, because the server may need no login.
use client::{Sasl, sasl::TokenProvider};
use std::{fmt, sync::Arc, thread};
use web::Credentials;

#[derive(Debug)]
pub(super) struct Tokens(Arc<dyn TokenProvider>);

impl Tokens {
    pub(super) fn of(settings: &config::Properties) -> Option<Self> {
        settings.get("sasl.oauthbearer.token.endpoint.url")?;
        let login = settings
            .iter()
            .filter(|(key, _)| ["security.", "sasl.", "https."].iter().any(|it| key.starts_with(it)));
        let mut config = client::Config::new(Vec::new());
        client::Properties::from_iter(login).apply(&mut config).map_err(|error| warn(&error)).ok()?;
        let Sasl::OauthBearer(provider) = config.sasl? else { return None };
        Some(Self(provider))
    }

    /// Blocks while it fetches a token. That runs on its own thread, so the caller may be inside a runtime.
    pub(super) fn current(&self) -> Option<Credentials> {
        let fetch =
            || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(self.0.token());
        let token =
            thread::scope(|scope| scope.spawn(fetch).join()).expect("fetching a token does not panic");
        Some(Credentials::BearerToken(token.map_err(|error| warn(&error)).ok()?.value.reveal().to_owned()))
    }
}

fn warn(error: &dyn fmt::Display) {
    note!("warning: `--client-config` gives no token: {error}");
}
