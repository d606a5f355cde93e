//! The settings of the HTTP sink, and the reading of those that the source shares.

use connect_api::config_def::{
    Config, ConfigDef,
    Importance::Low,
    Key, Policy,
    keys::{choice, flag, int, optional, required, secret, text},
};
use connect_api::{Result, proxy::ProxyKeys};
use connector_support::service::{endpoint, refusal};

pub(super) const TLS_PREFIX: &str = "https.";
pub(super) const PROXY: ProxyKeys = ProxyKeys {
    address: "http.proxy.host",
    port: Some("http.proxy.port"),
    user: "http.proxy.user",
    password: "http.proxy.password",
};

pub(super) fn definition() -> ConfigDef {
    let keys = vec![
        required(
            "http.api.url",
            "The URL. In its path and query, `${topic}` and `${key}` stand for the record's. \
             Certificates are set with Kafka's `ssl.*` settings with the prefix `https.`.",
        ),
        flag(
            "ssl.enabled",
            false,
            "`true` demands a URL with `https://`.",
        )
        .importance(Low),
        choice(
            "request.method",
            &["POST", "PUT", "PATCH"],
            "The method of the requests.",
        ),
        secret(
            "headers",
            "Headers of each request, as `NAME:VALUE`. They are hidden, because they often have \
             a token.",
        ),
        secret("sensitive.headers", "More headers."),
        text("header.separator", "|", "The text between two headers.").importance(Low),
        choice(
            "request.body.format",
            &["string", "json"],
            "`string` sends text and bytes as they are, and other values as JSON. `json` sends \
             only JSON.",
        ),
        int(
            "batch.max.size",
            1,
            "Maximum number of records in a request. They have the same partition and URL.",
        )
        .at_least(1),
        flag(
            "batch.json.as.array",
            true,
            "With the format `json`: whether the records of a request are in an array, even a \
             single one.",
        ),
        optional("batch.prefix", "The text before the records of a request."),
        optional("batch.suffix", "The text after them."),
        text("batch.separator", ",", "The text between them.").importance(Low),
        optional(
            "regex.patterns",
            "Regular expressions that are replaced in the text of each record.",
        ),
        optional(
            "regex.replacements",
            "Their replacements, in which `${topic}` and `${key}` stand for the record's.",
        ),
        text(
            "regex.separator",
            "~",
            "The text between two patterns, and between two replacements.",
        )
        .importance(Low),
        choice(
            "behavior.on.null.values",
            &["ignore", "delete", "log", "fail"],
            "What a tombstone does. `delete` sends a DELETE request. With `fail`, it is a bad \
             record.",
        ),
        choice(
            "behavior.on.error",
            &["fail", "log", "ignore"],
            "With `fail`, a record that the service refuses is a bad record. The others skip it \
             with a warning.",
        ),
        choice(
            "auth.type",
            &["NONE", "BASIC", "OAUTH2"],
            "The login. `OAUTH2` is the grant `client_credentials`.",
        ),
        optional("connection.user", "The user for `BASIC`."),
        secret("connection.password", "The password of that user."),
        optional("oauth2.token.url", "The URL that issues tokens."),
        optional("oauth2.client.id", "The client's id."),
        secret("oauth2.client.secret", "The client's secret."),
        text(
            "oauth2.client.scope",
            "any",
            "The scope of the token. It may be empty.",
        )
        .importance(Low),
        choice(
            "oauth2.client.auth.mode",
            &["header", "url"],
            "Whether id and secret are sent with Basic authentication, or in the form.",
        )
        .importance(Low),
        text(
            "oauth2.token.property",
            "access_token",
            "The field of the response that has the token.",
        )
        .importance(Low),
        optional(
            "reporter.result.topic.name",
            "Topic for the responses to records that were taken. `${connector}` is the \
             connector's name.",
        ),
        optional(
            "reporter.error.topic.name",
            "Topic for the responses to records that were refused.",
        ),
        optional(
            "reporter.bootstrap.servers",
            "The cluster of these topics, with its settings with the prefix `reporter.producer.`. \
             Default: the worker's.",
        ),
        max_retries(),
        int(
            "http.connect.timeout.ms",
            30_000,
            "Maximum time to connect.",
        )
        .at_least(1)
        .importance(Low),
        int(
            "http.request.timeout.ms",
            30_000,
            "Maximum time for a request.",
        )
        .at_least(1)
        .importance(Low),
    ];

    let policy = Policy::new()
        .obey(["https.*", "reporter.producer.*"])
        .without_effect(
            ["confluent.license", "confluent.topic", "confluent.topic.*"],
            "no licence is needed",
        )
        .without_effect(
            [
                "max.retries",
                "retry.backoff.ms",
                "retry.backoff.policy",
                "retry.on.status.codes",
            ],
            "the worker retries after 408, 429 and 5xx, as long as the outage lasts; see \
             status.500.max.retries",
        )
        .without_effect(
            ["report.errors.as"],
            "a report has the body of the response, and its status in a header",
        )
        .without_effect(
            ["reporter.*"],
            "reports are text, in topics with the cluster's defaults",
        )
        .refuse_unless(
            "oauth2.jwt.enabled",
            &["false"],
            "this grant is not supported; use a client secret",
        )
        .refuse(
            ["batch.key.pattern"],
            "records are batched by partition and URL; remove it",
        );
    ConfigDef::of([keys, PROXY.keys()].concat())
        .with_policy(policy)
        .with_review(|settings| endpoint::review_tls(TLS_PREFIX, settings))
}

pub(super) fn client(config: &Config) -> Result<web::Client> {
    let mut client = endpoint::client(config, TLS_PREFIX, &PROXY)?;
    client.connect_timeout = config.millis("http.connect.timeout.ms").unwrap_or_default();
    client.timeout = config.millis("http.request.timeout.ms");
    Ok(client)
}

pub(super) fn headers(
    config: &Config,
    keys: [&str; 2],
    separator: &str,
) -> Result<Vec<(String, String)>> {
    let mut headers = Vec::new();
    for key in keys {
        let all = endpoint::secret(config, key).split(separator);
        for header in all.filter(|header| !header.trim().is_empty()) {
            let wrong = || refusal(key, "has a header that does not look like `NAME:VALUE`");
            let (name, value) = header.split_once(':').ok_or_else(wrong)?;
            headers.push((name.trim().to_owned(), value.trim().to_owned()));
        }
    }
    Ok(headers)
}

pub(super) fn max_retries() -> Key {
    let doc = "If bad records are skipped, one that gets the status 500 is bad after so many retries. \
         With -1, and in any other outage, retries never end.";
    int("status.500.max.retries", -1, doc).at_least(-1)
}
