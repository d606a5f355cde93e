//! Rewrites the logins of the worker's clients for Kafka's Java client.
//!
//! Our client also takes librdkafka's names, a password in a file, and stores in PEM without a type.

use super::error::{Error, Result};
use crate::{
    config_def::{Config, Settings},
    settings::connector::{REGISTRY_ISSUERS, REGISTRY_URL},
};
use std::fs;
use transport::{
    http::url::without_credentials,
    sasl::{Jaas, PasswordFile},
};

const JAAS: &str = "sasl.jaas.config";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// Names of librdkafka, each with Java's.
const RENAMED: [(&str, &str); 8] = [
    ("metadata.broker.list", "bootstrap.servers"),
    ("sasl.mechanisms", "sasl.mechanism"),
    (
        "sasl.oauthbearer.client.id",
        "sasl.oauthbearer.client.credentials.client.id",
    ),
    (
        "sasl.oauthbearer.client.secret",
        "sasl.oauthbearer.client.credentials.client.secret",
    ),
    ("ssl.ca.location", "ssl.truststore.location"),
    ("ssl.ca.pem", "ssl.truststore.certificates"),
    ("ssl.certificate.pem", "ssl.keystore.certificate.chain"),
    ("ssl.key.pem", "ssl.keystore.key"),
];
/// Files whose content Java takes only as a setting.
const INLINED: [(&str, &str); 2] = [
    ("ssl.certificate.location", "ssl.keystore.certificate.chain"),
    ("ssl.key.location", "ssl.keystore.key"),
];

/// Rewrites the settings of one client. While a password is being changed its file has two, and
/// `attempt` chooses among them.
pub(super) fn translate(client: &mut Settings, attempt: usize) -> Result<()> {
    for (ours, theirs) in RENAMED {
        if let Some(value) = client.remove(ours) {
            client.insert(theirs.to_owned(), value);
        }
    }
    translate_tls(client)?;
    translate_sasl(client, attempt)
}

/// Returns the system properties that these settings need. Java asks no token endpoint without one.
pub(super) fn system_properties(settings: &Settings, allowlist: &[String]) -> Settings {
    let own = settings.iter().filter(|(key, _)| key.ends_with(TOKEN_URL));
    let urls: Vec<_> = own.map(|(_, url)| url).chain(allowlist).cloned().collect();
    [(
        "org.apache.kafka.sasl.oauthbearer.allowed.urls".to_owned(),
        urls.join(","),
    )]
    .into()
}

/// Returns the worker's registry and its login, under the names that Confluent's converters have.
pub(super) fn registry(worker: &Config, attempt: usize) -> Result<Settings> {
    let Some(urls) = worker.non_empty_string(REGISTRY_URL) else {
        return Ok(Settings::new());
    };

    let mut client = Settings::new();
    if let Some(path) = worker.non_empty_string(REGISTRY_ISSUERS) {
        client.insert("ssl.truststore.location".to_owned(), path.to_owned());
        translate_tls(&mut client)?;
    }

    let first = urls
        .split(',')
        .find_map(|url| web::Url::parse(url.trim()).ok());
    if let Some(credentials) = first.as_ref().and_then(web::Url::credentials) {
        let login = match worker.non_empty_string("schema.registry.basic.auth.password.file") {
            Some(path) => {
                let user = credentials.split(':').next().unwrap_or_default();
                format!("{user}:{}", password_in(path, attempt)?)
            }
            None => credentials.to_owned(),
        };
        client.insert(
            "basic.auth.credentials.source".to_owned(),
            "USER_INFO".to_owned(),
        );
        client.insert("basic.auth.user.info".to_owned(), login);
    }

    let urls: Vec<_> = urls.split(',').map(without_credentials).collect();
    client.insert("url".to_owned(), urls.join(","));
    Ok(client
        .into_iter()
        .map(|(key, value)| (format!("schema.registry.{key}"), value))
        .collect())
}

fn password_in(path: &str, attempt: usize) -> Result<String> {
    let file =
        PasswordFile::open(path).map_err(|error| Error::LoginFile(path.to_owned(), error))?;
    let passwords = file.attempts();
    Ok(passwords[attempt % passwords.len()].clone())
}

fn translate_tls(client: &mut Settings) -> Result<()> {
    for (file, content) in INLINED {
        if let Some(path) = client.remove(file) {
            let text = fs::read_to_string(&path).map_err(|error| Error::LoginFile(path, error))?;
            client.insert(content.to_owned(), text);
        }
    }

    for (store, content) in [("ssl.truststore", "certificates"), ("ssl.keystore", "key")] {
        let is_pem_file = client
            .get(&format!("{store}.location"))
            .is_some_and(|path| {
                fs::read_to_string(path).is_ok_and(|text| text.contains("-----BEGIN"))
            });
        if is_pem_file || client.contains_key(&format!("{store}.{content}")) {
            client.insert(format!("{store}.type"), "PEM".to_owned());
            client.remove(&format!("{store}.password"));
        }
    }

    if let Some(algorithm) = client.get_mut("ssl.endpoint.identification.algorithm")
        && algorithm.eq_ignore_ascii_case("none")
    {
        algorithm.clear();
    }
    Ok(())
}

fn translate_sasl(client: &mut Settings, attempt: usize) -> Result<()> {
    let jaas = client
        .get(JAAS)
        .and_then(|text| Jaas::parse(text.trim()).ok());
    let mut options = jaas.map(|jaas| jaas.options).unwrap_or_default();
    for name in ["username", "password"] {
        options.extend(
            client
                .remove(&format!("sasl.{name}"))
                .map(|value| (name.to_owned(), value)),
        );
    }
    if let Some(path) = options.remove("passwordFile") {
        options.insert("password".to_owned(), password_in(&path, attempt)?);
    }

    let mechanism = client
        .get("sasl.mechanism")
        .map(|name| name.trim().to_uppercase())
        .unwrap_or_default();
    let module = match mechanism.as_str() {
        "PLAIN" => "plain.PlainLoginModule",
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => "scram.ScramLoginModule",
        "OAUTHBEARER" if client.contains_key(TOKEN_URL) => {
            let handler =
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
            client.insert(
                "sasl.login.callback.handler.class".to_owned(),
                handler.to_owned(),
            );
            "oauthbearer.OAuthBearerLoginModule"
        }
        _ => return Ok(()),
    };

    let mut text = format!("org.apache.kafka.common.security.{module} required");
    for (name, value) in options {
        let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
        text += &format!(" {name}=\"{escaped}\"");
    }
    client.insert(JAAS.to_owned(), text + ";");
    client.insert("sasl.mechanism".to_owned(), mechanism);
    Ok(())
}
