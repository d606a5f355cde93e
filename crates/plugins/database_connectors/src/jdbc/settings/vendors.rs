//! The settings of Debezium's and Aiven's JDBC sinks. They are translated into those of
//! Confluent's.

use super::{
    Sink,
    definitions::{review_parameters, sink_keys},
    sink_definition,
};
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Policy, Settings,
        keys::{flag, list, optional, text},
    },
    connector::Finding,
};
use std::sync::Arc;

/// Whose class a sink has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Vendor {
    Confluent,
    Debezium,
    Aiven,
}

/// Each of Debezium's settings with Confluent's name for it.
const DEBEZIUM_NAMES: [(&str, &str); 8] = [
    ("connection.username", "connection.user"),
    ("primary.key.mode", "pk.mode"),
    ("primary.key.fields", "pk.fields"),
    ("collection.name.format", "table.name.format"),
    ("database.time_zone", "db.timezone"),
    ("use.time.zone", "db.timezone"),
    ("flush.max.retries", "max.retries"),
    ("flush.retry.delay.ms", "retry.backoff.ms"),
];

/// Whether a setting behind `connection.` is one of Debezium's, and no parameter for the driver.
pub(super) fn is_own_connection_setting(name: &str) -> bool {
    matches!(name, "username" | "provider" | "restart.on.errors") || name.starts_with("pool.")
}

impl Vendor {
    pub(crate) fn definition(self) -> ConfigDef {
        let review = |settings: &Settings| {
            let mut others = settings.clone();
            others.retain(|key, _| {
                !key.strip_prefix("connection.")
                    .is_some_and(is_own_connection_setting)
            });
            review_parameters(&others)
        };

        match self {
            Self::Confluent => sink_definition(),
            Self::Debezium => debezium_definition()
                .merge(sink_keys())
                .with_policy(debezium_policy())
                .with_review(review),
            Self::Aiven => aiven_definition().merge(sink_definition()),
        }
    }

    pub(crate) fn sink(self, config: &Config) -> Result<Sink> {
        let mut settings = config.settings().clone();
        match self {
            Self::Confluent => return Ok(Sink::new(config)?),
            Self::Debezium => translate_debezium(config, &mut settings),
            Self::Aiven => {
                set_quoting(&mut settings, config.boolean("sql.quote.identifiers"));
                settings
                    .entry("insert.mode".to_owned())
                    .and_modify(|mode| *mode = mode.to_lowercase().replace("multi", "insert"));
            }
        }

        let mut sink = Sink::new(&sink_definition().parse(&settings)?)?;
        let rules = Arc::make_mut(&mut sink.rules);
        if self == Self::Debezium {
            let fields = |key| config.list(key).iter().map(|entry| scoped(entry)).collect();
            (rules.included, rules.excluded) =
                (fields("field.include.list"), fields("field.exclude.list"));
            rules.is_debezium = true;
            rules.truncate = config.boolean("truncate.enabled");

            let is_turned_off = |key| config.settings().contains_key(key) && !config.boolean(key);
            rules.skips_deletes = is_turned_off("delete.enabled");
            rules.skips_truncates = is_turned_off("truncate.enabled");
        } else {
            for entry in config.list("topics.to.tables.mapping") {
                let wrong = || {
                    Finding::new(
                        "topics.to.tables.mapping",
                        format!("has `{entry}`; write it as in topic:table"),
                    )
                };
                let (topic, table) = entry.split_once(':').ok_or_else(wrong)?;
                rules
                    .tables_of_topics
                    .push((topic.trim().to_owned(), table.trim().to_owned()));
            }
        }
        Ok(sink)
    }
}

/// Reads `field` or `topic:field`.
fn scoped(entry: &str) -> (Option<String>, String) {
    entry
        .rsplit_once(':')
        .map_or((None, entry.to_owned()), |(topic, field)| {
            (Some(topic.to_owned()), field.to_owned())
        })
}

fn set_quoting(settings: &mut Settings, always: bool) {
    settings
        .entry("quote.sql.identifiers".to_owned())
        .or_insert_with(|| if always { "always" } else { "never" }.to_owned());
}

fn translate_debezium(config: &Config, settings: &mut Settings) {
    for (name, confluent) in DEBEZIUM_NAMES {
        if let Some(value) = settings.remove(name) {
            settings.insert(confluent.to_owned(), value);
        }
    }

    set_quoting(settings, config.boolean("quote.identifiers"));
    let evolves = config.string("schema.evolution") == "basic";
    for key in ["auto.create", "auto.evolve"] {
        settings
            .entry(key.to_owned())
            .or_insert_with(|| evolves.to_string());
    }
}

fn debezium_definition() -> ConfigDef {
    let keys = vec![
        optional("connection.username", "The user's name in the database."),
        optional(
            "primary.key.mode",
            "What identifies a row, as in `pk.mode`. Deletes need `record_key`.",
        ),
        optional(
            "primary.key.fields",
            "The fields of the key, as in `pk.fields`.",
        ),
        optional(
            "collection.name.format",
            "The table for a topic. `${topic}` is the topic's name, with `_` for each dot. \
             `${source.table}` and the like are fields of a change event.",
        ),
        optional(
            "use.time.zone",
            "The time zone of the database, as in `db.timezone`.",
        ),
        optional("database.time_zone", "The old name of `use.time.zone`."),
        optional(
            "flush.max.retries",
            "How often to retry a batch, as in `max.retries`.",
        ),
        optional(
            "flush.retry.delay.ms",
            "Backoff before a batch is retried, as in `retry.backoff.ms`.",
        ),
        text(
            "schema.evolution",
            "none",
            "`basic` creates tables and adds columns. `none` and `validate-only` change no table.",
        )
        .one_of(&["none", "basic", "validate-only"]),
        flag(
            "truncate.enabled",
            false,
            "Deletes all rows of a table at a truncate event. `false` skips the event. If this is \
             not set, it is a bad record.",
        ),
        flag(
            "quote.identifiers",
            false,
            "Puts all names into quotes, so that their case counts.",
        ),
        list(
            "field.include.list",
            "",
            "Fields to write, each as `field` or `topic:field`. Empty for all.",
        ),
        list(
            "field.exclude.list",
            "",
            "Fields to leave out, in the same form.",
        ),
    ];
    ConfigDef::of(keys).with_policy(Policy::new())
}

fn debezium_policy() -> Policy {
    const NO_CLASSES: &str = "the connector cannot load Java classes; remove it";
    let tuning = [
        "connection.pool.*",
        "connection.provider",
        "connection.restart.on.errors",
        "hibernate.*",
    ];
    Policy::new()
        .without_effect(
            tuning,
            "each task has one connection, which it opens again by itself",
        )
        .without_effect(["dialect.*"], "`connection.url` says which database it is")
        .refuse_unless(
            "collection.naming.strategy",
            &["io.debezium.sink.naming.DefaultCollectionNamingStrategy"],
            NO_CLASSES,
        )
        .refuse_unless(
            "table.naming.strategy",
            &["io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy"],
            NO_CLASSES,
        )
        .refuse_unless(
            "column.naming.strategy",
            &["io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy"],
            NO_CLASSES,
        )
}

fn aiven_definition() -> ConfigDef {
    let keys = vec![
        text(
            "insert.mode",
            "insert",
            "`insert`, `upsert` or `update`. `multi` means `insert`.",
        ),
        flag(
            "sql.quote.identifiers",
            true,
            "Puts all names into quotes, so that their case counts.",
        ),
        list(
            "topics.to.tables.mapping",
            "",
            "Tables for some topics, each as `topic:table`.",
        ),
    ];
    ConfigDef::of(keys).with_policy(Policy::new())
}
