//! Debezium's settings that have no effect here or are refused, and those for the driver.

use super::super::flavor::Flavor;
use crate::database::{address::Dialect, parameters};
use base::CollectOrdered;
use connect_api::config_def::{ConfigDef, Notice, Policy, Refusal, Settings, Verdict};
use std::collections::BTreeMap;

const CHANNELS: &str = "signal.enabled.channels";
const SIGNAL_CONSUMER: &str = "signal.consumer.";
const NO_CLASSES: &str = "the connector cannot load Java classes; remove it";

/// Names with spaces between them, and the reason.
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    (
        "max.queue.size max.queue.size.in.bytes poll.interval.ms poll.dispatch.interval.ms \
         queue.provider.type snapshot.fetch.size query.fetch.size min.row.count.to.stream.results \
         topic.cache.size signal.poll.interval.ms signal.kafka.poll.timeout.ms",
        "rows and changes are read as they come, in bounded memory",
    ),
    (
        "snapshot.max.threads snapshot.max.threads.multiplier legacy.snapshot.max.threads \
         snapshot.tables.order.by.row.count",
        "the snapshot reads one table at a time, in the order of their names",
    ),
    (
        "snapshot.delay.ms streaming.delay.ms",
        "an interrupted snapshot is resumed, so nothing waits",
    ),
    (
        "snapshot.isolation.mode",
        "the snapshot always sees one consistent state",
    ),
    (
        "retriable.restart.connector.wait.ms slot.max.retries slot.retry.delay.ms \
         errors.retry.delay.initial.ms signal.emit.failure.backoff.ms \
         signal.emit.failure.max.retries",
        "the worker's backoff applies, and `errors.max.retries` limits the attempts",
    ),
    (
        "database.query.timeout.ms connection.validation.timeout.ms executor.shutdown.timeout.ms \
         lsn.flush.timeout.ms lsn.flush.timeout.action connect.keep.alive \
         connect.keep.alive.interval.ms use.nongraceful.disconnect",
        "it tunes Java's driver, which this connector does not use",
    ),
    (
        "schema.history.* database.history database.history.* schema.refresh.mode \
         inconsistent.schema.handling.mode incremental.snapshot.allow.schema.changes \
         ddl.parser.type",
        "the log has the columns of each change, so no schema history is kept",
    ),
    (
        "custom.metric.tags custom.sanitize.pattern statistics.metrics.enabled",
        "the connector has the worker's metrics, and no JMX",
    ),
    (
        "guardrail.collections.max guardrail.collections.limit.action",
        "the number of tables has no limit",
    ),
    ("include.schema.comments", "schemas have no comments"),
    (
        "notification.* openlineage.*",
        "the connector reports its progress in the log",
    ),
];

/// Each with the values that ask for what happens anyway, and the reason.
const REFUSED: &[(&str, &[&str], &str)] = &[
    ("converters", &[], NO_CLASSES),
    (
        "mainstem.fail.on.divergence",
        &["true"],
        "set skipped.operations=t in its place",
    ),
    ("post.processors", &[], NO_CLASSES),
    ("sourceinfo.struct.maker", &[], NO_CLASSES),
    (
        "transaction.metadata.factory",
        &["io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory"],
        NO_CLASSES,
    ),
    ("snapshot.query.mode", &["select_all"], NO_CLASSES),
    (
        "source.struct.version",
        &["v2"],
        "`source` always has its second form; remove it",
    ),
];

/// Returns the rules that hold for every database.
pub fn common_policy() -> Policy {
    let mut policy = Policy::new();
    for (names, reason) in WITHOUT_EFFECT {
        policy = policy.without_effect(names.split_whitespace(), reason);
    }
    for (name, allowed, reason) in REFUSED {
        policy = policy.refuse_unless(*name, allowed, reason);
    }
    policy
}

pub(super) fn apply(definition: ConfigDef, flavor: Flavor) -> ConfigDef {
    let mut policy = common_policy().obey([
        "column.mask.*",
        "column.truncate.*",
        "snapshot.select.statement.overrides.*",
    ]);
    policy = policy.obey(["signal.consumer.*"]);

    let policy = if flavor == Flavor::Postgres {
        postgres(policy)
    } else {
        mysql(policy, flavor)
    };
    let definition = definition.with_policy(policy);
    let known = definition.policy();

    // All others with these prefixes are parameters for the driver, which the review judges.
    let parameters = Policy::new().obey(["database.*", "driver.*"]);
    definition
        .with_policy(parameters)
        .with_review(move |settings| review(settings, flavor, &known))
}

fn postgres(policy: Policy) -> Policy {
    const FLUSH: &str = "the connector confirms the slot up to its committed offset; remove it";
    policy
        .without_effect_if(
            "plugin.name",
            |name| name != "pgoutput",
            "the connector always uses pgoutput",
        )
        .refuse_unless(
            "plugin.name",
            &["pgoutput"],
            "the connector always uses pgoutput; remove it",
        )
        .without_effect(
            ["snapshot.locking.mode", "snapshot.lock.timeout.ms"],
            "the snapshot is consistent without locks",
        )
        .without_effect(
            ["include.schema.changes"],
            "PostgreSQL's log has no DDL statements",
        )
        .without_effect(
            [
                "binlog.buffer.size",
                "database.server.id",
                "database.include.list",
                "database.whitelist",
            ],
            "it is for MySQL",
        )
        .without_effect(["xmin.fetch.interval.ms"], "`source.xmin` is always null")
        .refuse(
            ["slot.stream.params"],
            "the options of pgoutput cannot be set; remove it",
        )
        .refuse(
            ["toasted.value.placeholder"],
            "its name is now `unavailable.value.placeholder`",
        )
        .refuse_unless(
            "truncate.handling.mode",
            &["skip"],
            "set skipped.operations=none in its place",
        )
        .refuse_unless("flush.lsn.source", &["true"], FLUSH)
        .refuse_unless(
            "lsn.flush.mode",
            &["connector", "connector_and_driver"],
            FLUSH,
        )
        .refuse_unless(
            "topic.naming.strategy",
            &["io.debezium.schema.SchemaTopicNamingStrategy"],
            NO_CLASSES,
        )
}

fn mysql(mut policy: Policy, flavor: Flavor) -> Policy {
    if flavor == Flavor::Mariadb {
        policy = policy.without_effect(
            ["include.query"],
            "`source.query` is always null for MariaDB",
        );
    }

    let zones = [
        "database.connectionTimeZone",
        "database.serverTimezone",
        "database.timezone",
    ];
    let stores = ["database.ssl.truststore*", "database.ssl.keystore*"];
    policy
        .without_effect(zones, "`TIMESTAMP` is always read in UTC")
        .without_effect(
            ["database.protocol", "database.jdbc.driver"],
            "the connector has one driver for both kinds of servers",
        )
        .without_effect(
            ["database.dbname", "database.server.id.offset"],
            "`database.include.list` and `database.server.id` count",
        )
        .without_effect(
            ["enable.time.adjuster"],
            "years stay as the database has them",
        )
        .without_effect(
            ["binlog.net.*"],
            "the server waits for the connector as long as it must",
        )
        .refuse(
            stores,
            "the connector reads no key stores; name a PEM file to trust in \
             `database.serverSslCert`",
        )
        .refuse_unless(
            "gtid.ignore.on.recovery",
            &["false"],
            "remove `gtids` from the offset in its place",
        )
        .refuse_unless(
            "event.deserialization.failure.handling.mode",
            &["fail"],
            "an event that cannot be read always fails the task; remove it",
        )
        .refuse_unless(
            "table.ignore.builtin",
            &["true"],
            "the server's own databases are never captured; remove it",
        )
        .refuse_unless(
            "topic.naming.strategy",
            &["io.debezium.schema.DefaultTopicNamingStrategy"],
            NO_CLASSES,
        )
}

/// Returns the name that a setting has as a parameter for the driver.
fn parameter(key: &str) -> Option<&str> {
    key.strip_prefix("driver.")
        .or_else(|| key.strip_prefix("database."))
}

pub(super) fn driver_settings(settings: &Settings) -> BTreeMap<String, String> {
    let given = settings
        .iter()
        .filter(|(_, value)| !value.trim().is_empty())
        .filter(|(key, _)| *key != "database.password");
    given
        .filter_map(|(key, value)| Some((parameter(key)?.to_owned(), value.trim().to_owned())))
        .collect_map()
}

fn review(settings: &Settings, flavor: Flavor, known: &Policy) -> Vec<Verdict> {
    let dialect = if flavor == Flavor::Postgres {
        Dialect::Postgres
    } else {
        Dialect::Mysql
    };
    let judge = |(key, value): (&String, &String)| {
        let name = parameter(key).filter(|_| !known.knows(key))?;
        Some(parameters::judge_setting(dialect, key, name, value))
    };
    let mut verdicts: Vec<_> = settings.iter().filter_map(judge).collect();
    let consumer = Policy::new().include(SIGNAL_CONSUMER, client::properties::consumer_policy());
    let of_consumer = settings
        .iter()
        .filter(|(key, _)| key.starts_with(SIGNAL_CONSUMER));
    verdicts.extend(of_consumer.map(|(key, value)| consumer.judge(key, value)));

    let channels = settings.get(CHANNELS).map_or("", String::as_str);
    let has_channel = |name: &str| channels.split(',').any(|channel| channel.trim() == name);
    if has_channel("file") {
        let reason = "signals come only from a table or a topic; remove `file`";
        verdicts.push(Verdict::Refused(Refusal::new(CHANNELS, channels, reason)));
    }

    let has = |key: &str| {
        settings
            .get(key)
            .is_some_and(|value| !matches!(value.trim(), "" | "0"))
    };
    let mut note = |key: &str, applies: bool, reason: &str| {
        verdicts.extend((has(key) && applies).then(|| Verdict::NoEffect(Notice::new(key, reason))));
    };
    note(
        CHANNELS,
        has_channel("jmx"),
        "the worker has no JMX; the other channels work",
    );
    note(
        "signal.kafka.topic",
        !has_channel("kafka"),
        "`signal.enabled.channels` lacks `kafka`",
    );
    note(
        "heartbeat.action.query",
        !has("heartbeat.interval.ms"),
        "`heartbeat.interval.ms` is 0",
    );

    let is_extended = settings
        .get("snapshot.locking.mode")
        .is_some_and(|mode| mode == "extended");
    note(
        "snapshot.locking.mode",
        is_extended && flavor != Flavor::Postgres,
        "the lock ends when the snapshot has begun",
    );

    let differs = settings.get("topic.prefix") != settings.get("database.server.name");
    note(
        "database.server.name",
        has("topic.prefix") && differs,
        "`topic.prefix` replaces it",
    );
    verdicts
}
