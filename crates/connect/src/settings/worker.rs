//! Pure: the settings of the worker under Kafka Connect's names, and what happens to each that it
//! is given.
//!
//! Kafka Connect does not have `connect.memory.bytes`. The settings of distributed mode are in
//! `group`.
#[cfg(test)]
mod tests;

use super::{
    clients::{ClientType, is_client_setting},
    connector::{CONFLUENT_LICENSE, ONE_VERSION},
    group, jvm,
    overrides::OverridePolicy,
    review::Review,
    security, teams,
};
use crate::{
    catalogue::Catalogue,
    config_def::{
        ConfigDef, Default, Key, Notice, Policy, Refusal, Refusals, Settings, Type, Verdict, keys,
    },
    plugins::lookup::{CONVERTERS, list},
};
use client::{Properties, properties::admin_policy};

/// Returns the settings of the worker itself. Those of its clients, converters and configuration
/// providers are not among them.
pub(crate) fn definition() -> ConfigDef {
    standalone().merge(group::definition())
}

fn standalone() -> ConfigDef {
    let converter = "org.apache.kafka.connect.json.JsonConverter";
    ConfigDef::of(vec![
        keys::list(
            "bootstrap.servers",
            "localhost:9092",
            "Bootstrap servers of the Kafka cluster.",
        ),
        Key::new("key.converter", Type::Class)
            .default(converter)
            .doc("Converter of keys."),
        Key::new("value.converter", Type::Class)
            .default(converter)
            .doc("Converter of values."),
        Key::new("header.converter", Type::Class)
            .default("org.apache.kafka.connect.storage.SimpleHeaderConverter")
            .doc("Converter of headers."),
        keys::optional(
            "schema.registry.url",
            "Schema registry of the converters that need one and name none.",
        ),
        keys::optional(
            "schema.registry.ssl.truststore.location",
            "Issuers of that registry's certificate.",
        ),
        keys::optional(
            "schema.registry.basic.auth.password.file",
            "File with the password of the user in that registry's URL.",
        ),
        keys::list(
            "listeners",
            "http://127.0.0.1:8083",
            "URL of the REST API, with `http://` or `https://`. Only the first entry is served.",
        ),
        keys::optional(
            "rest.advertised.listener",
            "Must be the scheme of the first entry of `listeners`.",
        ),
        keys::optional(
            "rest.advertised.host.name",
            "Host in the worker id, and under which other workers reach this one.",
        ),
        Key::new("rest.advertised.port", Type::Int)
            .optional()
            .doc("Port in the worker id, and under which other workers reach this one."),
        keys::long(
            "offset.flush.interval.ms",
            60_000,
            "How often offsets are committed.",
        )
        .at_least(1),
        keys::long(
            "offset.flush.timeout.ms",
            5000,
            "Timeout of the last commit of a task.",
        )
        .at_least(0),
        keys::optional(
            "offset.storage.file.filename",
            "File for the source offsets in standalone mode. Without it, `mainstem connect run` \
             keeps them in the user's data folder.",
        ),
        keys::optional(
            "connector.storage.file.filename",
            "File for the connectors and their target states in standalone mode. Without it, \
             they are kept in the user's data folder if the offsets are, and else forgotten when \
             the worker stops.",
        ),
        keys::long(
            "task.shutdown.graceful.timeout.ms",
            5000,
            "How long tasks may take to stop.",
        )
        .at_least(0),
        keys::flag(
            "topic.tracking.enable",
            true,
            "Whether the worker tracks the topics that each connector uses.",
        ),
        keys::flag(
            "topic.tracking.allow.reset",
            true,
            "Whether a request may reset the tracked topics.",
        ),
        keys::flag(
            "rest.hide.passwords",
            true,
            "Whether configurations in responses have `[hidden]` for passwords. With `false` \
             they are as written, as in Kafka Connect.",
        ),
        keys::list(
            "rest.hide.passwords.except",
            "",
            "Settings of connectors that responses show as written, such as \
             `http.request.parameters`. A `*` at the end stands for any text.",
        ),
        keys::flag(
            "topic.creation.enable",
            true,
            "Whether sources can create topics.",
        ),
        keys::list("config.providers", "", "Names of configuration providers."),
        keys::text(
            "access.control.allow.origin",
            "",
            "Origins of web pages that may use the REST API.",
        ),
        keys::text(
            "access.control.allow.methods",
            "",
            "HTTP methods that the allowed origins may use.",
        ),
        Key::new("connect.memory.bytes", Type::Long).optional().doc(
            "Memory for the records in flight of all tasks together. If it is not set, it follows \
             the memory of the process.",
        )
        .at_least(1 << 20),
        keys::text(
            "connector.client.config.override.policy",
            "All",
            "Which client settings a connector may override: `All`, `None`, `Allowlist`, or \
             `Principal` for `security.protocol`, `sasl.mechanism` and `sasl.jaas.config`.",
        ),
        keys::list(
            "connector.client.config.override.allowlist",
            "",
            "Client settings that a connector may override under the policy `Allowlist`.",
        ),
        keys::list(
            "mainstem.connector.oauth.allowlist",
            "",
            "OAuth token endpoints, files with certificates for them, keytabs and password files \
             that a connector may name for its clients. `*` allows all.",
        ),
        keys::text(
            "mainstem.sql.secret.variables",
            "",
            "A pattern of the environment variables that `CREATE SOURCE` and `CREATE SINK` may \
             read as `env:NAME`, if no configuration provider has the name `env`. Whoever may \
             create a sink can read them.",
        ),
        keys::list(
            "mainstem.sql.trusted.services",
            "",
            "The `ksql.service.id` of each SQL service whose grants count for its sinks. Whoever \
             runs such a service can let a sink read every table.",
        ),
        keys::optional(
            "mainstem.java.worker.url",
            "URL of Apache Kafka's worker, which gets the connectors whose classes this one \
             lacks. It can have `USER:PASSWORD@`. Certificates are set with \
             `mainstem.java.worker.ssl.*`.",
        ),
        keys::long(
            "mainstem.wasm.fuel",
            100_000_000,
            "Fuel for one call of a function in WebAssembly. An instruction takes about one unit.",
        )
        .at_least(1000),
        keys::long(
            "mainstem.wasm.instance.memory.bytes",
            64 << 20,
            "Maximum memory of one instance of a module.",
        )
        .at_least(1 << 16),
        Key::new("mainstem.wasm.memory.bytes", Type::Long).optional().doc(
            "Memory budget of all instances in this process. If it is not set, it follows the \
             memory of the process.",
        )
        .at_least(1 << 16),
        keys::int(
            "mainstem.teams.max.connectors",
            50,
            "Maximum number of connectors of an owner without Alter on the cluster.",
        )
        .at_least(0),
        keys::int(
            "mainstem.teams.max.tasks",
            16,
            "Maximum `tasks.max` of such a connector.",
        )
        .at_least(1),
    ])
    .merge(jvm::definition())
    .with_policy(policy())
}

fn policy() -> Policy {
    // The files of `security init` in 0.5.0 have these, and need them after a rollback.
    let always_on = "this protection is always on; remove it";
    web::Dialect::Connect
        .policy()
        .refuse_unless(
            "mainstem.connector.check.administrators",
            &["true"],
            always_on,
        )
        .refuse_unless("mainstem.protect.dead.letters", &["true"], always_on)
        .refuse_unless("mainstem.teams.own.work", &["true"], always_on)
        .without_effect(
            ["plugin.path", "plugin.discovery"],
            "it counts only with `mainstem.java.enable=true`, or after `mainstem connect install`",
        )
        .without_effect(
            CONVERTERS.map(|name| format!("{name}.plugin.version")),
            ONE_VERSION,
        )
        .without_effect(
            ["metric.reporters", "metrics.*", "auto.include.jmx.reporter"],
            "the worker's metrics are at `/metrics` of its REST API",
        )
        .without_effect(
            ["rest.host.name", "rest.port"],
            "Kafka has replaced it with `listeners`",
        )
        .without_effect(
            ["internal.key.converter*", "internal.value.converter*"],
            "the worker always stores its own data as JSON without schemas",
        )
        .without_effect(CONFLUENT_LICENSE, "only Confluent's products read it")
        .refuse(
            ["rest.servlet.initializor.classes"],
            "Java classes cannot be loaded; remove it",
        )
        .refuse(
            ["admin.listeners.https.*"],
            "`/admin` has no listener of its own; remove it",
        )
        .refuse(
            ["admin.listeners"],
            "`/admin` has no listener of its own; remove it, or leave it empty to turn `/admin` \
             off",
        )
        .refuse(
            ["response.http.headers.config"],
            "the worker adds no headers to its responses; remove it, and let a proxy add them",
        )
}

/// Judges the settings of a worker, with those of its clients, converters and configuration
/// providers.
///
/// Returns the settings without effect, which the caller must show, or all that are refused.
pub fn review_settings(
    catalogue: &Catalogue,
    settings: &Settings,
) -> Result<Vec<Notice>, Refusals> {
    let definition = definition();
    let mut review = Review::new(settings);
    for key in CONVERTERS {
        let class = match (
            settings.get(key),
            definition.get(key).map(|key| &key.default),
        ) {
            (Some(class), _) | (None, Some(Default::Text(class))) => class.trim(),
            (None, _) => unreachable!("every converter of the worker has a default"),
        };
        review.converter(catalogue, key, class);
    }

    providers(&mut review, settings);
    exactly_once(&mut review, settings);
    other_mode(&mut review, settings);
    review.add(listeners(settings));
    review.add(teams::review(settings));
    review.by_policy(&Policy::new().obey([format!("{}*", teams::PREFIX)]));
    review.by_policy(&Policy::new().obey(["mainstem.java.worker.ssl.*"]));
    review.by_policy(&jvm::policy(settings));
    review.add(security::review(settings));

    let of_port = settings
        .keys()
        .filter(|key| web::Dialect::Connect.is_only_for_port(key, settings));
    review.by_policy(&Policy::new().obey(of_port.cloned()));
    review.add(OverridePolicy::review(settings));

    let mut policy = Policy::new()
        .include("", admin_policy())
        .obey(Properties::known_keys());
    for client in ClientType::ALL {
        policy = policy.include(client.worker_prefix(), client.policy());
        review.add(client_values(client, settings));
    }

    let policy = policy.include("", &definition.policy());
    review.by_policy(&ClientType::auto_commit(
        ClientType::Consumer.worker_prefix(),
        settings,
    ));
    review.by_policy(&ClientType::transactional_id(
        ClientType::Producer.worker_prefix(),
    ));
    review.finish(|rest| {
        rest.iter()
            .map(|(key, value)| policy.judge(key, value))
            .collect()
    })
}

/// A misspelled parameter of a provider would let connectors read every file or variable, so
/// unknown ones are refused.
fn providers(review: &mut Review, settings: &Settings) {
    for name in list(settings, "config.providers") {
        let own = Policy::new()
            .obey(["class", "param.allowed.paths", "param.allowlist.pattern"])
            .refuse(
                ["param.*"],
                "a provider has the parameters `allowed.paths` and `allowlist.pattern`; correct it",
            );
        review.by_policy(&Policy::new().include(&format!("config.providers.{name}."), &own));
    }
    review.by_policy(&Policy::new().without_effect(
        ["config.providers.*"],
        "`config.providers` does not list this provider",
    ));
}

/// Refuses what rules out transactions, if the worker is to use them.
fn exactly_once(review: &mut Review, settings: &Settings) {
    const KEY: &str = "exactly.once.source.support";
    if settings
        .get(KEY)
        .is_none_or(|value| value.trim().eq_ignore_ascii_case("disabled"))
    {
        return;
    }
    if !settings.contains_key("group.id") {
        let reason = "exactly-once sources need distributed mode; set `group.id` and the three storage \
             topics, or remove it";
        return review.by_policy(&Policy::new().refuse([KEY], reason));
    }
    for prefix in ["", ClientType::Producer.worker_prefix()] {
        review.by_policy(&ClientType::for_transactions(prefix));
    }
}

/// Names the settings of distributed mode in standalone mode, and the other way round.
fn other_mode(review: &mut Review, settings: &Settings) {
    if settings.contains_key("group.id") {
        let reason = "in distributed mode, source offsets are in `offset.storage.topic`";
        let policy = Policy::new().without_effect(["offset.storage.file.filename"], reason);
        let reason = "in distributed mode, connectors are in `config.storage.topic`";
        return review
            .by_policy(&policy.without_effect(["connector.storage.file.filename"], reason));
    }

    let distributed = group::definition().policy();
    let is_unused = |key: &str, value: &str| {
        key != "offset.storage.file.filename"
            && !is_client_setting(key)
            && distributed.knows(key)
            && !matches!(distributed.judge(key, value), Verdict::Refused(_))
    };
    let unused = settings
        .iter()
        .filter(|(key, value)| is_unused(key, value))
        .map(|(key, _)| key.clone());
    review.by_policy(&Policy::new().without_effect(
        unused,
        "without `group.id`, the worker runs in standalone mode",
    ));
}

fn listeners(settings: &Settings) -> Option<Verdict> {
    let text = settings.get("listeners")?;
    match web::Listener::parse(text) {
        Ok((_, others)) if others.is_empty() => None,
        Ok((first, others)) => {
            let reason = format!("only the first entry of `listeners` is served, which is {first}");
            Some(Verdict::NoEffect(Notice::new(&others.join(","), reason)))
        }
        Err(_) => {
            let reason = "expected http://HOST:PORT or https://HOST:PORT";
            Some(Verdict::Refused(Refusal::new("listeners", text, reason)))
        }
    }
}

/// Refuses values with which every task would fail. References to configuration providers are not
/// resolved yet.
fn client_values(client: ClientType, settings: &Settings) -> impl Iterator<Item = Verdict> {
    settings
        .iter()
        .filter(|(_, value)| !value.contains("${"))
        .filter_map(move |(key, value)| {
            let own = key.strip_prefix(client.worker_prefix())?;
            match (client.policy().judge(own, value), client.check(own, value)) {
                (Verdict::Obeyed, Err(client::properties::Error::BadValue { expected, .. })) => {
                    Some(Verdict::Refused(Refusal::new(
                        key,
                        value,
                        format!("expected {expected}"),
                    )))
                }
                _ => None,
            }
        })
}
