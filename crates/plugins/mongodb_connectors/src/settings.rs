//! The settings that several of the connectors have.

use super::{
    bson::{Bson, Document, read_json},
    client::{Client, Uri},
};
use connect_api::{
    Error, Result,
    config_def::{
        Config, ConfigDef, Notice, Policy, Settings, Verdict,
        keys::{optional, secret, text},
    },
    connector::Finding,
};
use std::fmt::Display;

pub(super) const NO_CLASSES: &str = "the connector cannot load Java classes; remove it";

/// Declares the connection of MongoDB's source and sink.
pub(super) fn connection(default_uri: &str) -> ConfigDef {
    let keys = vec![
        text("connection.uri", default_uri, "The connection string."),
        optional(
            "connection.ssl.truststore",
            "The file with trusted certificates: JKS, PKCS#12 or PEM.",
        ),
        secret("connection.ssl.truststorePassword", "Its password."),
        optional(
            "connection.ssl.keystore",
            "The file with the client's certificate and key.",
        ),
        secret("connection.ssl.keystorePassword", "Its password."),
    ];

    let policy = Policy::new()
        .without_effect(["server.api.*"], "the connector declares no API version")
        .without_effect(["provider"], "it only names a vendor to the server")
        .without_effect(
            ["mongo.errors.log.enable"],
            "skipped records are always logged",
        )
        .refuse_unless("mongo.custom.auth.mechanism.enable", &["false"], NO_CLASSES);
    ConfigDef::new()
        .define_group("Connection", keys)
        .with_policy(policy)
        .with_review(|settings| review_uri(settings, "connection.uri"))
}

pub(super) fn review_uri(settings: &Settings, key: &str) -> Vec<Verdict> {
    let uri = settings
        .get(key)
        .and_then(|text| Uri::parse(text).ok())
        .unwrap_or_default();
    let notice = |name: String| Notice::new(key, format!("its option `{name}` is not used"));
    uri.options_without_effect
        .into_iter()
        .map(notice)
        .map(Verdict::NoEffect)
        .collect()
}

pub(super) fn client(config: &Config) -> Result<Client> {
    let uri = Uri::parse(config.string("connection.uri"))
        .map_err(|error| error.for_setting("connection.uri"))?;
    let store = |path, password| {
        (
            config.non_empty_string(path),
            config.non_empty_secret(password),
        )
    };
    Client::new(
        uri,
        store(
            "connection.ssl.truststore",
            "connection.ssl.truststorePassword",
        ),
        store("connection.ssl.keystore", "connection.ssl.keystorePassword"),
    )
}

pub(super) fn invalid(key: &str, reason: &dyn Display) -> Error {
    Finding::new(key, format!("is invalid: {reason}")).into()
}

pub(super) fn object(config: &Config, key: &str) -> Result<Option<Document>> {
    config
        .non_empty_string(key)
        .map(read_json::document)
        .transpose()
        .map_err(|error| invalid(key, &error))
}

/// Reads an array of JSON objects, such as a pipeline.
pub(super) fn objects(config: &Config, key: &str) -> Result<Vec<Bson>> {
    let text = config.non_empty_string(key).unwrap_or("[]");
    // Regular expressions often come with single backslashes.
    match read_json::value(text).or_else(|_| read_json::value(&text.replace('\\', "\\\\"))) {
        Ok(Bson::Array(items)) if items.iter().all(|item| item.as_document().is_some()) => {
            Ok(items)
        }
        Ok(_) => Err(invalid(key, &"it must be an array of JSON objects")),
        Err(error) => Err(invalid(key, &error)),
    }
}

/// Looks up one of MongoDB's classes. `known` has their names below `package`.
pub(super) fn class<T: Copy>(
    key: &str,
    class: &str,
    package: &str,
    known: &[(&str, T)],
) -> Result<T> {
    let package = format!("com.mongodb.kafka.connect.{package}.");
    let found = known
        .iter()
        .find(|(name, _)| class.strip_prefix(&package) == Some(*name));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        invalid(
            key,
            &format!(
                "`{class}` is not built in; `{package}` has {}",
                names.join(", ")
            ),
        )
    })
}
