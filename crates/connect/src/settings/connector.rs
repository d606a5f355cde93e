//! Pure: the settings that every connector has, under Kafka Connect's names.
//!
//! Kafka Connect does not have `errors.restart.delay.ms`, `errors.restart.delay.max.ms` and
//! `task.stall.timeout.ms`.

use super::{exactly_once::SourceSupport, overrides::OverridePolicy};
use crate::{
    catalogue::Kind,
    config_def::{
        ConfigDef,
        Importance::{High, Low, Medium},
        Key, Policy, Recommendation, Settings, Type, Value,
        Width::{Long, Medium as Middle, Short},
        keys::{choice, flag, int, list, optional, text},
    },
};

const COMMON: &str = "Common";
const ERRORS: &str = "Error Handling";
pub(crate) const TOPICS: &str = "Topic Creation";

/// Why a setting that chooses the version of a plug-in has no effect.
pub(crate) const ONE_VERSION: &str = "the worker has one version of each plug-in";
/// Settings for the license and the license topic of Confluent's products.
pub(crate) const CONFLUENT_LICENSE: [&str; 2] = ["confluent.license*", "confluent.topic*"];

/// The setting of a converter, and of the worker, that names a schema registry.
pub(crate) const REGISTRY_URL: &str = "schema.registry.url";
pub(crate) const REGISTRY_ISSUERS: &str = "schema.registry.ssl.truststore.location";

/// Gives the worker's schema registry, with its login, to a converter that needs one.
pub(crate) fn inherit_registry(converter: &ConfigDef, settings: &mut Settings, url: Option<&str>) {
    if let Some(url) = url.filter(|_| converter.get(REGISTRY_URL).is_some())
        && inherits_registry(settings, url)
    {
        settings.insert(REGISTRY_URL.to_owned(), url.to_owned());
    }
}

/// Whether a converter names no registry, or that of the worker without a login of its own.
pub(crate) fn inherits_registry(converter: &Settings, of_worker: &str) -> bool {
    let Some(own) = converter.get(REGISTRY_URL) else {
        return true;
    };

    let is_login = |key: &String| key.contains(".auth.") || key.contains("ssl.keystore.");
    let has_login = own.contains('@') || converter.keys().any(is_login);
    own.trim() == of_worker || (!has_login && is_same_registry(own, of_worker))
}

/// Whether two lists of URLs differ at most in their logins.
pub(crate) fn is_same_registry(left: &str, right: &str) -> bool {
    fn without_login(url: &str) -> (&str, &str) {
        let url = url.trim().trim_end_matches('/');
        let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
        match rest.split_once('@') {
            Some((login, address)) if !login.contains(['/', '?', '#', '\\']) => (scheme, address),
            _ => (scheme, rest),
        }
    }

    left.split(',')
        .map(without_login)
        .eq(right.split(',').map(without_login))
}

/// Gives the worker's password file to a converter that has the worker's URL, which names the user,
/// and no login of its own.
pub(crate) fn inherit_registry_password(worker: &crate::config_def::Config, own: &mut Settings) {
    const FILE: &str = "schema.registry.basic.auth.password.file";
    let has_login =
        |key: &String| key.ends_with("basic.auth.user.info") || key.contains("bearer.auth.");

    if let Some((url, file)) = worker
        .optional_string(REGISTRY_URL)
        .zip(worker.optional_string(FILE))
        && own.get(REGISTRY_URL).is_some_and(|own| own == url)
        && !own.keys().any(has_login)
    {
        own.insert(FILE.to_owned(), file.to_owned());
    }
}

/// What the worker decides for connectors that do not say otherwise.
#[derive(Clone, Debug, Default)]
pub(crate) struct Defaults {
    pub key_converter: Option<String>,
    pub value_converter: Option<String>,
    pub header_converter: Option<String>,
    /// The schema registry of converters that name none.
    pub registry_url: Option<String>,
    /// Classes that a form can offer.
    pub converters: Vec<String>,
    pub header_converters: Vec<String>,
    pub overrides: OverridePolicy,
    /// Whether the worker has `topic.creation.enable=false`.
    pub is_topic_creation_disabled: bool,
    pub is_distributed: bool,
    pub exactly_once: SourceSupport,
}

/// Returns the settings of all source or sink connectors.
pub(crate) fn definition(kind: Kind, defaults: &Defaults) -> ConfigDef {
    let converter =
        |name: &str, order, default: &Option<String>, offers: &Vec<String>, what: &str| {
            let offers = offers.clone();
            let key = Key::new(name, Type::Class)
                .importance(Low)
                .group(COMMON, order)
                .width(Short)
                .display_name(format!("{what} converter class"))
                .doc(format!(
                    "Converts {} between Connect's format and bytes.",
                    plural(what)
                ))
                .recommend(move |_| Recommendation {
                    values: offers.clone(),
                    visible: true,
                });

            match default {
                Some(class) => key.default(class),
                None => key.optional(),
            }
        };

    let Defaults {
        key_converter,
        value_converter,
        header_converter,
        converters,
        header_converters,
        ..
    } = defaults;

    let common = ConfigDef::of(vec![
        Key::new("name", Type::String)
            .importance(High)
            .group(COMMON, 1)
            .width(Middle)
            .display_name("Connector name")
            .doc("Name of the connector. It is unique among all connectors.")
            .check(name),
        Key::new("connector.class", Type::String)
            .importance(High)
            .group(COMMON, 2)
            .width(Long)
            .display_name("Connector class")
            .doc(
                "Class of the connector. The last part of it is enough, with or without \
                 `Connector` at its end.",
            ),
        int("tasks.max", 1, "Maximum number of tasks.")
            .at_least(1)
            .importance(High)
            .group(COMMON, 4)
            .width(Short)
            .display_name("Tasks max"),
        flag(
            "tasks.max.enforce",
            true,
            "Whether a connector fails that makes more tasks than `tasks.max`.",
        )
        .importance(Low)
        .group(COMMON, 5)
        .width(Short)
        .display_name("Enforce tasks max"),
        converter("key.converter", 6, key_converter, converters, "Key"),
        converter("value.converter", 8, value_converter, converters, "Value"),
        converter(
            "header.converter",
            10,
            header_converter,
            header_converters,
            "Header",
        ),
        list(
            "transforms",
            "",
            "Names of the transformations, in the order in which they are applied.",
        )
        .check(unique)
        .importance(Low)
        .group("Transforms", 12)
        .width(Long)
        .display_name("Transforms"),
        list(
            "predicates",
            "",
            "Names of the predicates that transformations use.",
        )
        .check(unique)
        .importance(Low)
        .group("Predicates", 13)
        .width(Long)
        .display_name("Predicates"),
        text(
            "config.action.reload",
            "restart",
            "What to do when a value from a configuration provider expires. No provider of this \
             worker does that.",
        )
        .one_of(&["none", "restart"])
        .importance(Low)
        .group(COMMON, 14)
        .width(Middle)
        .display_name("Reload Action"),
    ]);

    let definition = errors(common).with_policy(
        Policy::new()
            .without_effect(
                ["config.action.reload"],
                "no configuration provider of this worker lets values expire",
            )
            .without_effect(["connector.plugin.version"], ONE_VERSION)
            .without_effect(
                CONFLUENT_LICENSE,
                "only Confluent's commercial connectors read it",
            ),
    );

    match kind {
        Kind::Sink => sink(definition),
        _ => source(definition, defaults),
    }
}

fn plural(what: &str) -> &str {
    match what {
        "Key" => "keys",
        "Value" => "values",
        _ => "headers",
    }
}

fn name(value: &Value) -> Result<(), String> {
    match value {
        Value::String(name) if name.is_empty() => Err("String may not be empty".to_owned()),
        Value::String(name) if name.chars().any(char::is_control) => {
            Err("String may not contain control characters".to_owned())
        }
        _ => Ok(()),
    }
}

fn unique(value: &Value) -> Result<(), String> {
    let Value::List(names) = value else {
        return Ok(());
    };
    let is_twice = |place: usize| names[..place].contains(&names[place]);
    if (0..names.len()).any(is_twice) {
        Err("Duplicate alias provided.".to_owned())
    } else {
        Ok(())
    }
}

fn errors(definition: ConfigDef) -> ConfigDef {
    let key = |name: &str, kind, default: &str, order, display: &str, doc: &str| {
        Key::new(name, kind)
            .default(default)
            .importance(Medium)
            .group(ERRORS, order)
            .width(Middle)
            .display_name(display)
            .doc(doc)
    };
    definition
        .define(key(
            "errors.retry.timeout",
            Type::Long,
            "0",
            1,
            "Retry Timeout for Errors",
            "How long, in milliseconds, a failed operation is retried. 0 does not retry it, and \
             -1 retries it without limit.",
        ))
        .define(key(
            "errors.retry.delay.max.ms",
            Type::Long,
            "60000",
            2,
            "Maximum Delay Between Retries for Errors",
            "Maximum backoff between two attempts.",
        ))
        .define(
            key(
                "errors.tolerance",
                Type::String,
                "none",
                3,
                "Error Tolerance",
                "`none` lets the task fail at the first bad record. `all` skips bad records.",
            )
            .width(Short)
            .one_of(&["none", "all"]),
        )
        .define(
            key(
                "errors.log.enable",
                Type::Boolean,
                "false",
                4,
                "Log Errors",
                "Whether errors are logged that are tolerated.",
            )
            .width(Short),
        )
        .define(
            key(
                "errors.log.include.messages",
                Type::Boolean,
                "false",
                5,
                "Log Error Details",
                "Whether these logs name the topic, partition and offset of the record.",
            )
            .width(Short),
        )
        .define(crate::config_def::keys::choice(
            "errors.missing.hidden.fields",
            &["fail", "ignore"],
            "What a task does if a record lacks a field that `MaskField`, `ReplaceField` or `Sql` \
             should hide, or a capture lacks a column that it should exclude or mask. With `ignore`, \
             a misspelled or renamed field goes out in clear.",
        ))
        .define(key(
            "errors.restart.delay.ms",
            Type::Long,
            "10000",
            9,
            "Restart Delay",
            "Delay before a failed task is started again. It doubles with each failure. -1 \
             leaves the task FAILED.",
        ))
        .define(key(
            "errors.restart.delay.max.ms",
            Type::Long,
            "300000",
            10,
            "Maximum Restart Delay",
            "Maximum delay before a failed task is started again.",
        ))
        .define(key(
            "task.stall.timeout.ms",
            Type::Long,
            "300000",
            11,
            "Stall Timeout",
            "A task fails if one of its calls takes longer, such as writing a batch. -1 means no \
             timeout.",
        ))
}

fn sink(definition: ConfigDef) -> ConfigDef {
    dead_letters(definition, "false")
        .define(
            list("topics", "", "Comma-separated topics to read.")
                .importance(High)
                .group(COMMON, 4)
                .width(Long)
                .display_name("Topics"),
        )
        .define(
            text(
                "topics.regex",
                "",
                "Regular expression for the names of the topics to read, instead of `topics`.",
            )
            .importance(High)
            .group(COMMON, 4)
            .width(Long)
            .display_name("Topics regex"),
        )
        .define(crate::config_def::keys::choice(
            "errors.deleted.records",
            &["fail", "warn"],
            "What a task does if Kafka has deleted records before it wrote them. `fail` makes it a \
             loss. `warn` only shows that in its status.",
        ))
}

/// Adds the settings for dead letters. In Kafka Connect, only sinks have them.
fn dead_letters(definition: ConfigDef, has_context: &str) -> ConfigDef {
    definition
        .define(
            text(
                "errors.deadletterqueue.topic.name",
                "",
                "Dead letter queue: the topic for records that could not be processed. Without \
                 it, they are only skipped.",
            )
            .group(ERRORS, 6)
            .width(Middle)
            .display_name("Dead Letter Queue Topic Name"),
        )
        .define(
            Key::new(
                "errors.deadletterqueue.topic.replication.factor",
                Type::Short,
            )
            .default("3")
            .importance(Medium)
            .group(ERRORS, 7)
            .width(Middle)
            .display_name("Dead Letter Queue Topic Replication Factor")
            .doc("Replication factor of the dead letter queue, if it must be created."),
        )
        .define(
            Key::new(
                "errors.deadletterqueue.context.headers.enable",
                Type::Boolean,
            )
            .default(has_context)
            .importance(Medium)
            .group(ERRORS, 8)
            .width(Middle)
            .display_name("Enable Error Context Headers")
            .doc(
                "Whether dead letters get headers that tell where they come from and what \
                     went wrong.",
            ),
        )
}

fn source(definition: ConfigDef, defaults: &Defaults) -> ConfigDef {
    dead_letters(definition, "true")
        .define(
            list(
                "topic.creation.groups",
                "",
                "Names of groups of topics that are created with settings of their own.",
            )
            .check(unique)
            .importance(Low)
            .group(TOPICS, 1)
            .width(Long)
            .display_name("Topic Creation Groups"),
        )
        .merge(transactions(defaults))
}

/// Returns the settings of exactly-once sources.
fn transactions(defaults: &Defaults) -> ConfigDef {
    const GROUP: &str = "Exactly Once Support";
    let mut policy = Policy::new();
    if defaults.exactly_once != SourceSupport::Enabled {
        policy = policy.without_effect(
            ["transaction.boundary", "transaction.boundary.interval.ms"],
            "sources write in transactions only on a worker with \
             `exactly.once.source.support=enabled`",
        );
    }

    if !defaults.is_distributed {
        policy = policy.refuse(
            ["offsets.storage.topic"],
            "in standalone mode, all source offsets are in the worker's file; remove it, or use \
             distributed mode",
        );
    }

    ConfigDef::of(vec![
        choice(
            "exactly.once.support",
            &["requested", "required"],
            "`required` refuses the connector unless it and the worker can deliver each record \
             exactly once. `requested` does not check that.",
        )
        .group(GROUP, 2)
        .width(Short)
        .display_name("Exactly once support"),
        choice(
            "transaction.boundary",
            &["poll", "interval", "connector"],
            "When an exactly-once source commits: after each `poll`, after an `interval`, or \
             where the `connector` says.",
        )
        .group(GROUP, 3)
        .width(Short)
        .display_name("Transaction Boundary"),
        Key::new("transaction.boundary.interval.ms", Type::Long)
            .optional()
            .at_least(0)
            .importance(Low)
            .group(GROUP, 4)
            .width(Short)
            .display_name("Transaction boundary interval")
            .doc(
                "Time between two commits with `transaction.boundary=interval`. Unset: the \
                 worker's `offset.flush.interval.ms`.",
            ),
        optional(
            "offsets.storage.topic",
            "Topic for the source offsets of this connector, in the cluster of its producer. \
             Only in distributed mode.",
        )
        .non_empty()
        .importance(Low)
        .group("offsets.topic", 1)
        .width(Long)
        .display_name("Offsets topic"),
    ])
    .with_policy(policy)
}

/// Returns the settings with which the topics of a group are created, without their prefix. The
/// group `default` has all topics that are in no other one.
pub(crate) fn topic_creation(group: &str) -> ConfigDef {
    let key = |name: &str, kind, doc: &str| Key::new(name, kind).importance(Low).doc(doc);
    let positive_or_default = |value: &Value| match value {
        Value::Int(-1 | 1..) => Ok(()),
        _ => Err("Value must be at least 1, or -1 for the broker's default".to_owned()),
    };
    let factor = key(
        "replication.factor",
        Type::Short,
        "Replication factor of the topics. -1 is the broker's default.",
    )
    .check(positive_or_default);
    let partitions = key(
        "partitions",
        Type::Int,
        "Partitions of the topics. -1 is the broker's default.",
    )
    .check(positive_or_default);
    if group == "default" {
        return ConfigDef::new().define(factor).define(partitions);
    }

    ConfigDef::of(vec![
        key(
            "include",
            Type::List,
            "Regular expressions for the names of the topics.",
        )
        .non_empty(),
        key(
            "exclude",
            Type::List,
            "Regular expressions for topics that are left out.",
        )
        .default(""),
        factor.default("-1"),
        partitions.default("-1"),
    ])
}
