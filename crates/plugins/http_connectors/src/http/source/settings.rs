//! The settings of the HTTP source.

use crate::http::settings::{self as sink, TLS_PREFIX};
use connect_api::config_def::{
    ConfigDef,
    Importance::{High, Low},
    Policy,
    keys::{choice, flag, int, list, required, secret, text},
};
use connector_support::service::endpoint;

/// Beginnings of the settings that the sink has, too.
const SHARED: [&str; 5] = [
    "connection.",
    "oauth2.",
    "http.proxy.",
    "http.connect.",
    "http.request.timeout.",
];
const ADDRESSES: &str = "a connector does not limit its own addresses; give it to a team, whose hosts the worker \
     limits";

pub(in crate::http) fn definition() -> ConfigDef {
    let mut keys = vec![
        required(
            "url",
            "The URL. Its path and query can have `${offset}` and `${entityName}`. Certificates \
             are set with Kafka's `ssl.*` settings with the prefix `https.`.",
        ),
        text("topic.name.pattern", "${entityName}", "The topic.")
            .non_empty()
            .importance(High),
        list(
            "entity.names",
            "",
            "The values of `${entityName}`. Each has its own offset, and the tasks share them.",
        ),
        choice(
            "http.offset.mode",
            &[
                "SIMPLE_INCREMENTING",
                "CHAINING",
                "CURSOR_PAGINATION",
                "PAGE_NUMBER",
            ],
            "Whether `${offset}` counts the records, comes from the last record, comes from the \
             last response, or counts the pages.",
        )
        .importance(High),
        text(
            "http.initial.offset",
            "",
            "The offset of the first request.",
        )
        .importance(High),
        text(
            "http.response.data.json.pointer",
            "",
            "JSON Pointer to an array of records, or to one. Empty means the whole response.",
        )
        .importance(High),
        text(
            "http.offset.json.pointer",
            "",
            "For `CHAINING`: JSON Pointer to the offset in each record.",
        ),
        text(
            "http.next.page.json.pointer",
            "",
            "For `CURSOR_PAGINATION`: JSON Pointer to the cursor or the link of the next page. \
             Empty means the header `Link`.",
        ),
        text(
            "mainstem.id.json.pointer",
            "",
            "JSON Pointer to a unique field, by which an edited record is recognised. Empty \
             means the whole record.",
        ),
        int(
            "request.interval.ms",
            15_000,
            "Time between two polls of an entity.",
        )
        .at_least(1),
        int(
            "mainstem.page.interval.ms",
            -1,
            "That time while the offset advances. -1 means `request.interval.ms` if that is set, \
             and else 100.",
        )
        .at_least(-1),
        choice(
            "mainstem.page.order",
            &["oldest_first", "newest_first"],
            "How the service lists its records. With `newest_first`, each poll begins at the first \
             page, and goes on until it meets known records. That needs cursors or page numbers.",
        ),
        choice(
            "mainstem.history.check",
            &["warn", "fail", "none"],
            "What happens if the last record has changed or is gone. `fail` reports a loss. \
             `none` saves one request for each page.",
        ),
        choice(
            "mainstem.value.type",
            &["auto", "struct", "shared", "map"],
            "`struct` derives a schema from each record, `shared` one for all records of an \
             entity, and `map` none. `auto` is `shared` if the connector names a converter for \
             Avro, Protobuf or JSON Schema, and else `struct`.",
        ),
        text(
            "mainstem.field.types",
            "",
            "The types of fields, with semicolons between them, such as \
             `price=decimal(12,2); address.zip=string`. Others are derived from the records.",
        ),
        int(
            "mainstem.response.max.bytes",
            8 << 20,
            "Maximum size of a response. Its records take several times as much memory.",
        )
        .at_least(1)
        .at_most(64 << 20),
        choice(
            "http.request.method",
            &["GET", "POST", "PUT"],
            "The method of the requests.",
        ),
        secret(
            "http.request.parameters",
            "Parameters for the query, as `NAME=VALUE`. They can have the placeholders of `url`. \
             They are hidden, because they often have a key.",
        ),
        text(
            "http.request.parameters.separator",
            "&",
            "The text between two parameters.",
        )
        .non_empty()
        .importance(Low),
        secret(
            "http.request.body",
            "The body, which is hidden, too. It can have the placeholders of `url`. They are \
             escaped for JSON.",
        ),
        secret(
            "http.request.headers",
            "Headers of each request, as `NAME:VALUE`. They are hidden, because they often have \
             a token.",
        ),
        secret("http.request.sensitive.headers", "More headers."),
        text(
            "http.request.headers.separator",
            "|",
            "The text between two headers.",
        )
        .non_empty()
        .importance(Low),
        choice(
            "auth.type",
            &["NONE", "BASIC", "OAUTH2", "BEARER"],
            "The login. `OAUTH2` is the grant `client_credentials`.",
        ),
        secret("bearer.token", "The token for `BEARER`."),
        choice(
            "oauth2.client.mode",
            &["header", "url"],
            "Whether id and secret are sent with Basic authentication, or in the form.",
        )
        .importance(Low),
        flag(
            "https.ssl.enabled",
            false,
            "`true` demands a URL with `https://`.",
        )
        .importance(Low),
    ];
    keys.extend(
        sink::definition()
            .keys()
            .iter()
            .filter(|key| SHARED.iter().any(|start| key.name.starts_with(start)))
            .filter(|key| key.name != "oauth2.client.auth.mode")
            .cloned(),
    );

    let policy = Policy::new()
        .obey(["https.*"])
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
            "the worker retries after 408, 429 and 5xx, as long as the outage lasts",
        )
        .without_effect(
            ["max.in.flight.requests"],
            "a task sends one request at a time",
        )
        .without_effect(
            [
                "sensitive.headers.list",
                "sensitive.headers.validation.enabled",
            ],
            "all headers are hidden",
        )
        .refuse_unless(
            "oauth2.client.auth.mode",
            &["header"],
            "the source calls it oauth2.client.mode",
        )
        .refuse_unless(
            "use.http.offset.json.pointer.as.string",
            &["true"],
            "an offset is a text or a number; point at one, and remove this",
        )
        .refuse_unless("connection.disallow.*", &["false"], ADDRESSES)
        .refuse(["connection.allow.cidr.ranges"], ADDRESSES)
        .refuse(
            ["output.data.format"],
            "a converter chooses the format; set value.converter",
        )
        .refuse_unless(
            "oauth2.jwt.enabled",
            &["false"],
            "this grant is not supported; use a client secret",
        );
    ConfigDef::of(keys)
        .with_policy(policy)
        .with_review(|settings| {
            let mut settings = settings.clone();
            settings.remove("https.ssl.enabled");
            endpoint::review_tls(TLS_PREFIX, &settings)
        })
}
