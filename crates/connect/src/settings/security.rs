//! The TLS and the login of the REST API, from the worker's settings.

use crate::{
    Error, Result,
    config_def::{Config, Refusal, Settings, Verdict},
};
use web::{Dialect, Security, SecuritySettings};

/// Judges the values of the settings. It reads no file.
pub(crate) fn review(settings: &Settings) -> Vec<Verdict> {
    let is_of_port =
        |key: &str| key == "listeners" || key.contains("ssl.") || key.starts_with("mainstem.http.");
    let has_reference = settings
        .iter()
        .any(|(key, value)| is_of_port(key) && value.contains("${"));
    match read(settings) {
        Ok(read) => read
            .notices()
            .iter()
            .cloned()
            .map(Verdict::NoEffect)
            .collect(),
        // The start reads them again, with the values of the configuration providers.
        Err(_) if has_reference => Vec::new(),
        Err(refusal) => vec![Verdict::Refused(refusal)],
    }
}

/// Reads the files that the settings name. Users can log in with the cluster that `client` connects
/// to.
pub(crate) fn open(config: &Config, client: Option<client::Config>) -> Result<Security> {
    let refused = |refusal: Refusal| Error::new(refusal.to_string());
    let settings = read(config.settings()).map_err(refused)?;
    let Some(client) = client else {
        return settings.open(None).map_err(refused);
    };
    settings
        .open_with_cluster(&client.bootstrap, client.tls.as_ref(), client.sasl.as_ref())
        .map_err(refused)
}

fn read(settings: &Settings) -> Result<SecuritySettings, Refusal> {
    let read = SecuritySettings::read(Dialect::Connect, settings)?;
    let value = |key: &str| {
        settings
            .get(key)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    };
    let listener = value("listeners").and_then(|text| web::Listener::parse(text).ok());
    let scheme = listener.map_or("http", |(first, _)| first.scheme());

    if let Some(other) =
        value("rest.advertised.listener").filter(|other| !other.eq_ignore_ascii_case(scheme))
    {
        let reason =
            format!("only the first entry of `listeners` is served, and that has {scheme}");
        return Err(Refusal::new("rest.advertised.listener", other, reason));
    }

    if let Some(other) =
        value("connect.protocol").filter(|protocol| read.has_login() && *protocol != "sessioned")
    {
        let reason = "workers would not sign their requests, so anybody could configure tasks without a \
             login; remove it";
        return Err(Refusal::new("connect.protocol", other, reason));
    }
    Ok(read)
}
