//! The settings of the HTTP sink.

use crate::service::{choice, endpoint};
use connect_api::config_def::{
    ConfigDef,
    Importance::{High, Low},
    Key, Policy, Type,
};

pub(super) const TLS_PREFIX: &str = "https.";

pub(super) fn definition() -> ConfigDef {
    let text = |name: &str, doc: &str| Key::new(name, Type::String).optional().doc(doc);
    let preset = |name: &str, default: &str, doc: &str| {
        Key::new(name, Type::String).default(default).importance(Low).doc(doc)
    };
    let secret = |name: &str, doc: &str| Key::new(name, Type::Password).optional().doc(doc);
    let number = |name: &str, default: &str, doc: &str| {
        Key::new(name, Type::Int).default(default).at_least(1).doc(doc)
    };
    let keys = [
        Key::new("http.api.url", Type::String).non_empty().importance(High).doc(
            "The URL. In its path and query, `${topic}` and `${key}` stand for the record's. Certificates are set with Kafka's `ssl.*` settings behind `https.`.",
        ),
        Key::new("ssl.enabled", Type::Boolean).default("false").importance(Low).doc("`true` demands a URL with `https://`."),
        choice::key("request.method", &["POST", "PUT", "PATCH"]).doc("The method of the requests."),
        secret("headers", "Headers of each request, as `NAME:VALUE`. They are hidden, because they often have a token."),
        secret("sensitive.headers", "More headers."),
        preset("header.separator", "|", "The text between two headers."),
        choice::key("request.body.format", &["string", "json"])
            .doc("`string` sends text and bytes as they are, and other values as JSON. `json` sends only JSON."),
        number("batch.max.size", "1", "Maximum number of records in a request. They have the same partition and URL."),
        Key::new("batch.json.as.array", Type::Boolean)
            .default("true")
            .doc("With the format `json`: whether the records of a request are in an array, even a single one."),
        text("batch.prefix", "The text before the records of a request."),
        text("batch.suffix", "The text behind them."),
        preset("batch.separator", ",", "The text between them."),
        text("regex.patterns", "Regular expressions that are replaced in the text of each record."),
        text("regex.replacements", "Their replacements, in which `${topic}` and `${key}` stand for the record's."),
        preset("regex.separator", "~", "The text between two patterns, and between two replacements."),
        choice::key("behavior.on.null.values", &["ignore", "delete", "log", "fail"])
            .doc("What a tombstone does. `delete` sends a DELETE request. With `fail`, it is a bad record."),
        choice::key("behavior.on.error", &["fail", "log", "ignore"])
            .doc("With `fail`, a record that the service refuses is a bad record. The others skip it with a warning."),
        choice::key("auth.type", &["NONE", "BASIC", "OAUTH2"]).doc("The login. `OAUTH2` is the grant `client_credentials`."),
        text("connection.user", "The user for `BASIC`."),
        secret("connection.password", "The password of that user."),
        text("oauth2.token.url", "The URL that issues tokens."),
        text("oauth2.client.id", "The client's id."),
        secret("oauth2.client.secret", "The client's secret."),
        preset("oauth2.client.scope", "any", "The scope of the token. It may be empty."),
        choice::key("oauth2.client.auth.mode", &["header", "url"])
            .importance(Low)
            .doc("Whether id and secret are sent with Basic authentication, or in the form."),
        preset("oauth2.token.property", "access_token", "The field of the response that has the token."),
        text("reporter.result.topic.name", "Topic for the responses to records that were taken. `${connector}` is the connector's name."),
        text("reporter.error.topic.name", "Topic for the responses to records that were refused."),
        text("reporter.bootstrap.servers", "The cluster of these topics, with its settings behind `reporter.producer.`. Default: the worker's."),
        number("http.connect.timeout.ms", "30000", "Maximum time to connect.").importance(Low),
        number("http.request.timeout.ms", "30000", "Maximum time for a request.").importance(Low),
    ];
    let policy = Policy::new()
        .obey(["https.*", "reporter.producer.*"])
        .without_effect(["confluent.license", "confluent.topic", "confluent.topic.*"], "no licence is needed")
        .without_effect(
            ["max.retries", "retry.backoff.ms", "retry.backoff.policy", "retry.on.status.codes"],
            "the worker retries after 408, 429 and 5xx, as long as the outage lasts",
        )
        .without_effect(
            ["report.errors.as"],
            "a report has the body of the response, and its status in a header",
        )
        .without_effect(["reporter.*"], "reports are text, in topics with the cluster's defaults")
        .refuse(["http.proxy.host"], "proxies are not supported; give the worker a route to the service")
        .refuse_unless("oauth2.jwt.enabled", &["false"], "this grant is not supported; use a client secret")
        .refuse(["batch.key.pattern"], "records are batched by partition and URL; remove it");
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(policy)
        .with_review(|settings| endpoint::review_tls(TLS_PREFIX, settings))
}
