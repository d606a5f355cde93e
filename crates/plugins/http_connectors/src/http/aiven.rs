//! The settings of Aiven's HTTP sink, and what they mean in those of Confluent's.

use super::{settings, sink::Task, target::Target};
use base::CollectOrdered;
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Policy, Settings,
        keys::{choice, flag, int, optional, required, secret, text},
    },
};
use connector_support::service::{choice, endpoint, refusal};

const TLS_PREFIX: &str = "http.";
/// No header has this character.
const SEPARATOR: &str = "\u{7f}";

pub(super) fn definition() -> ConfigDef {
    let keys = vec![
        required(
            "http.url",
            "The URL that gets a POST request for each record. Certificates are set with Kafka's \
             `ssl.*` settings with the prefix `http.`.",
        ),
        choice(
            "http.authorization.type",
            &["none", "static", "oauth2"],
            "The login. `oauth2` is the grant `client_credentials`.",
        ),
        secret(
            "http.headers.authorization",
            "The header `Authorization`, for `static`.",
        ),
        optional("http.headers.content.type", "The header `Content-Type`."),
        secret(
            "http.headers.additional",
            "More headers, as `NAME:VALUE` with commas between them. They are hidden, because \
             they often have a token.",
        ),
        optional("oauth2.access.token.url", "The URL that issues tokens."),
        optional("oauth2.client.id", "The client's id."),
        secret("oauth2.client.secret", "The client's secret."),
        optional("oauth2.client.scope", "The scope of the token."),
        choice(
            "oauth2.client.authorization.mode",
            &["header", "url"],
            "Whether id and secret are sent with Basic authentication, or in the form.",
        ),
        text(
            "oauth2.response.token.property",
            "access_token",
            "The field of the response that has the token.",
        ),
        flag(
            "batching.enabled",
            false,
            "Whether a request has several records.",
        ),
        int(
            "batch.max.size",
            500,
            "Maximum number of records in such a request. They have the same partition.",
        )
        .at_least(1),
        optional("batch.prefix", "The text before its records."),
        optional(
            "batch.suffix",
            "The text after them. Default: a line break.",
        ),
        optional(
            "batch.separator",
            "The text between them. Default: a line break.",
        ),
        choice(
            "decimal.format",
            &["BASE64", "NUMERIC"],
            "Whether decimals are Base64 or numbers, as with `JsonConverter`.",
        ),
        settings::max_retries(),
        int(
            "http.timeout",
            30,
            "Maximum time for a request, in seconds.",
        )
        .at_least(1)
        .at_most(86_400),
    ];

    let mut policy = Policy::new()
        .obey(["http.ssl.*"])
        .without_effect(
            ["max.retries", "retry.backoff.ms", "kafka.retry.backoff.ms"],
            "the worker retries after 408, 429 and 5xx, as long as the outage lasts; see \
             status.500.max.retries",
        )
        .refuse_unless(
            "http.ssl.trust.all.certs",
            &["false"],
            "name the issuer in `http.ssl.truststore.location` in its place",
        );

    for (key, allowed) in [
        ("oauth2.grant.type", &["client_credentials"]),
        ("oauth2.request.grant.type.property", &["grant_type"]),
        ("oauth2.request.client.id.property", &["client_id"]),
        ("oauth2.request.client.secret.property", &["client_secret"]),
    ] {
        policy = policy.refuse_unless(
            key,
            allowed,
            "tokens are requested as RFC 6749 says; remove it",
        );
    }

    ConfigDef::of([keys, settings::PROXY.keys()].concat())
        .with_policy(policy)
        .with_review(|settings| {
            let mut tls = settings.clone();
            tls.retain(|key, _| is_of_tls(key));
            endpoint::review_tls(TLS_PREFIX, &tls)
        })
}

fn is_of_tls(key: &str) -> bool {
    key.starts_with("http.ssl.") && key != "http.ssl.trust.all.certs"
}

pub(super) fn task(config: &Config) -> Result<Task> {
    let task = Task::new(&settings::definition().parse(&translate(config)?)?)?;
    Ok(task.configured_by(config, choice::is(config, "decimal.format", "BASE64")))
}

fn translate(config: &Config) -> Result<Settings> {
    let given = config.settings();
    let login = |word| choice::is(config, "http.authorization.type", word);
    let for_login = |key: &str| {
        let missing = || {
            refusal(
                key,
                format!(
                    "is missing, but http.authorization.type is {}",
                    config.string("http.authorization.type")
                ),
            )
        };
        given
            .get(key)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
            .ok_or_else(missing)
    };
    Target::parse("http.url", config.string("http.url"))?;

    let mut headers: Vec<String> = endpoint::secret(config, "http.headers.additional")
        .split_terminator(',')
        .map(str::to_owned)
        .collect();
    if headers.iter().any(|header| !header.contains(':')) {
        return Err(refusal(
            "http.headers.additional",
            "has a header that does not look like `NAME:VALUE`",
        ));
    }

    headers.extend(
        endpoint::text(config, "http.headers.content.type")
            .map(|kind| format!("Content-Type:{kind}")),
    );
    if login("static") {
        headers.push(format!(
            "Authorization:{}",
            for_login("http.headers.authorization")?
        ));
    } else if !endpoint::secret(config, "http.headers.authorization").is_empty() {
        return Err(refusal(
            "http.headers.authorization",
            "is set; choose http.authorization.type=static",
        ));
    }

    let headers = headers.join(SEPARATOR);
    let timeout = (config.int("http.timeout") * 1000).to_string();
    let exact = |key: &str, default| given.get(key).map_or(default, String::as_str);
    let mut own = vec![
        ("http.api.url", config.string("http.url")),
        ("headers", &headers),
        ("header.separator", SEPARATOR),
        ("http.request.timeout.ms", &timeout),
        ("behavior.on.null.values", "fail"),
    ];

    if config.boolean("batching.enabled") {
        let defaults = [
            ("batch.max.size", "500"),
            ("batch.prefix", ""),
            ("batch.suffix", "\n"),
            ("batch.separator", "\n"),
        ];
        own.extend(defaults.map(|(key, default)| (key, exact(key, default))));
    }

    if login("oauth2") {
        Target::parse(
            "oauth2.access.token.url",
            for_login("oauth2.access.token.url")?,
        )?;
        own.extend([
            ("auth.type", "OAUTH2"),
            ("oauth2.token.url", for_login("oauth2.access.token.url")?),
            ("oauth2.client.id", for_login("oauth2.client.id")?),
            ("oauth2.client.secret", for_login("oauth2.client.secret")?),
            ("oauth2.client.scope", exact("oauth2.client.scope", "")),
            (
                "oauth2.client.auth.mode",
                config.string("oauth2.client.authorization.mode"),
            ),
            (
                "oauth2.token.property",
                config.string("oauth2.response.token.property"),
            ),
        ]);
    }

    let same = given
        .iter()
        .filter(|(key, _)| key.starts_with("http.proxy.") || *key == "status.500.max.retries");
    own.extend(same.map(|(key, value)| (key.as_str(), value.as_str())));

    let tls = given.iter().filter(|(key, _)| is_of_tls(key));
    let tls = tls.map(|(key, value)| {
        (
            key.replacen(TLS_PREFIX, settings::TLS_PREFIX, 1),
            value.clone(),
        )
    });
    Ok(own
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .chain(tls)
        .collect_map())
}
