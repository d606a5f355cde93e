//! The settings of a sink's HTTP client: certificates, proxy and Basic authentication.

use super::refusal;
use base64::{Engine, engine::general_purpose::STANDARD};
use connect_api::{
    Result,
    config_def::{Config, Policy, Settings, Verdict},
    proxy::ProxyKeys,
};

/// Returns a client that keeps its connections, with Kafka's `ssl.*` settings behind `tls_prefix`.
pub fn client(config: &Config, tls_prefix: &str, proxy: &ProxyKeys) -> Result<web::Client> {
    let mut client = web::Client::new().with_pool().through(proxy.read(config)?);
    let mut tls = config.with_prefix(tls_prefix);
    // The URL decides that.
    tls.remove("ssl.enabled");
    let tls = client::Tls::from_settings(tls);
    (client.tls, _) =
        tls.map_err(|error| refusal(&format!("{tls_prefix}ssl"), format!("is wrong: {error}")))?;
    Ok(client)
}

/// Judges the `ssl.*` settings behind `prefix`.
pub fn review_tls(prefix: &str, settings: &Settings) -> Vec<Verdict> {
    let policy = Policy::new().include(prefix, transport::settings::tls_policy());
    let own = settings.iter().filter(|(key, _)| key.starts_with(prefix));
    own.map(|(key, value)| policy.judge(key, value)).collect()
}

/// Returns the value of the header `Authorization` for a user and a password.
pub fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// Returns a text that is set and not empty.
pub fn text<'a>(config: &'a Config, key: &str) -> Option<&'a str> {
    config.optional_string(key).filter(|text| !text.is_empty())
}

/// Returns a secret, which is empty if it is not set.
pub fn secret<'a>(config: &'a Config, key: &str) -> &'a str {
    config
        .password(key)
        .map_or("", |password| password.reveal())
}
