//! Uses the login and the trust store of a Kafka client for the HTTP servers of its cluster.
use client::sasl::Jaas;
use std::time::Duration;
use web::{Client, Credentials, ErrorKind, Method, Url};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the settings have a trust store, and the operating system does not know the server's
/// issuer. With that trust store, their password goes only to a server that their own issuers vouch
/// for.
pub(crate) fn applies(settings: &config::Properties, url: &Url) -> bool {
    let is_private = || {
        let mut client = Client::new();
        client.timeout = Some(PROBE_TIMEOUT);
        client
            .request(Method::GET, url, "/")
            .send_blocking()
            .is_err_and(|error| error.kind() == ErrorKind::Tls)
    };
    url.is_https()
        && settings
            .keys()
            .any(|key| key.starts_with("ssl.truststore.") || key.starts_with("ssl.ca."))
        && is_private()
}

/// Whether a setting of a Kafka client can count for an HTTP server. Without the check of the host
/// name, every holder of a certificate from the same issuer could get the password.
pub(crate) fn is_inherited(key: &str) -> bool {
    key != "ssl.endpoint.identification.algorithm"
}

pub(crate) fn password_of(user: &str, password: &str) -> Credentials {
    Credentials::Password {
        user: user.to_owned(),
        password: password.to_owned(),
    }
}

/// Returns the user in the settings of a Kafka client.
pub(crate) fn credentials_of(settings: &config::Properties) -> Result<Option<Credentials>, String> {
    let jaas = settings
        .get("sasl.jaas.config")
        .map(|text| Jaas::parse(text))
        .transpose()?;
    let mut options = jaas.map(|jaas| jaas.options).unwrap_or_default();
    if let Some(path) = options.remove("passwordFile") {
        let file = client::sasl::PasswordFile::open(&path)
            .map_err(|error| format!("a login module with a password, but {path}: {error}"))?;
        options
            .entry("password".to_owned())
            .or_insert_with(|| file.attempts().swap_remove(0));
    }

    let get = |name: &str| settings.get(&format!("sasl.{name}")).or(options.get(name));
    let is_token = options
        .get("tokenauth")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    Ok(get("username")
        .zip(get("password"))
        .map(|(name, secret)| match is_token {
            true => Credentials::DelegationToken {
                id: name.clone(),
                hmac: secret.clone(),
            },
            false => password_of(name, secret),
        }))
}
