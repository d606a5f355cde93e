//! The settings of Debezium's source.

use crate::settings::{NO_CLASSES, review_uri};
use connect_api::config_def::{
    ConfigDef,
    keys::{choice, flag, int, list, long, optional, secret, text},
};
use database_connectors::cdc::common_policy;

pub(super) const ADJUSTMENTS: &[&str] = &["none", "avro", "avro_unicode"];

pub(crate) fn definition() -> ConfigDef {
    let connection = vec![
        optional("mongodb.connection.string", "The connection string."),
        optional(
            "mongodb.hosts",
            "Its old form: `REPLICA_SET/HOST:PORT,HOST:PORT`.",
        ),
        flag(
            "mongodb.members.auto.discover",
            true,
            "Whether the other members are found through `mongodb.hosts`.",
        ),
        optional(
            "mongodb.user",
            "The user, in place of that of the connection string.",
        ),
        secret("mongodb.password", "Its password."),
        text(
            "mongodb.authsource",
            "admin",
            "The database that has this user.",
        ),
        flag("mongodb.ssl.enabled", false, "Whether connections use TLS."),
        flag(
            "mongodb.ssl.invalid.hostname.allowed",
            false,
            "Whether the certificate may be for another host.",
        ),
        optional(
            "mongodb.ssl.truststore",
            "The file with trusted certificates: JKS, PKCS#12 or PEM.",
        ),
        secret("mongodb.ssl.truststore.password", "Its password."),
        optional(
            "mongodb.ssl.keystore",
            "The file with the client's certificate and key.",
        ),
        secret("mongodb.ssl.keystore.password", "Its password."),
        int(
            "mongodb.connect.timeout.ms",
            10_000,
            "The time for opening a connection.",
        )
        .at_least(0),
        int(
            "mongodb.socket.timeout.ms",
            0,
            "The time for a response. With 0 it is 15 s, and doubles after each timeout.",
        )
        .at_least(0),
    ];

    let selection = vec![
        choice(
            "capture.scope",
            &["deployment", "database", "collection"],
            "What the change stream watches.",
        ),
        text(
            "capture.target",
            "",
            "That `DATABASE` or `DATABASE.COLLECTION`.",
        ),
        optional(
            "database.include.list",
            "Patterns of the databases to capture.",
        ),
        optional(
            "database.exclude.list",
            "Patterns of the databases to leave out.",
        ),
        optional(
            "collection.include.list",
            "Patterns of the `DATABASE.COLLECTION` to capture.",
        ),
        optional("collection.exclude.list", "Patterns of those to leave out."),
        optional(
            "database.whitelist",
            "The old name of `database.include.list`.",
        ),
        optional(
            "database.blacklist",
            "The old name of `database.exclude.list`.",
        ),
        optional(
            "collection.whitelist",
            "The old name of `collection.include.list`.",
        ),
        optional(
            "collection.blacklist",
            "The old name of `collection.exclude.list`.",
        ),
        choice(
            "filters.match.mode",
            &["regex", "literal"],
            "Whether these lists have patterns or names.",
        ),
        list(
            "field.exclude.list",
            "",
            "Fields to remove, as `DATABASE.COLLECTION.PATH`. The first two can have `*`.",
        ),
        list("field.blacklist", "", "Its old name."),
        list(
            "field.renames",
            "",
            "Fields to rename, as `DATABASE.COLLECTION.PATH:NAME`.",
        ),
        list(
            "skipped.operations",
            "t",
            "Operations without events: `c`, `u` or `d`. Unless this is set and has `t`, it is a \
             loss if a captured collection is dropped, renamed or replaced.",
        ),
        optional(
            "cursor.pipeline",
            "Aggregation stages for the change stream.",
        ),
        choice(
            "cursor.pipeline.order",
            &["internal_first", "user_first", "user_only"],
            "Where they stand beside the connector's filter.",
        ),
        choice(
            "cursor.oversize.handling.mode",
            &["fail", "split", "skip"],
            "What happens to an event of more than 16 MB.",
        ),
        int(
            "cursor.oversize.skip.threshold",
            0,
            "The bytes of a document above which `skip` drops its event.",
        )
        .at_least(0),
    ];

    let snapshots = vec![
        choice(
            "snapshot.mode",
            &[
                "initial",
                "no_data",
                "never",
                "initial_only",
                "always",
                "when_needed",
            ],
            "When existing documents are read.",
        ),
        text(
            "snapshot.include.collection.list",
            "",
            "Patterns of the collections in a snapshot. Empty for all captured ones.",
        ),
        list(
            "snapshot.collection.filter.overrides",
            "",
            "Collections with a query in \
             `snapshot.collection.filter.overrides.DATABASE.COLLECTION`.",
        ),
        long(
            "capture.start.op.time",
            -1,
            "The BSON timestamp, as a number, at which a connector without an offset begins.",
        ),
        optional(
            "signal.data.collection",
            "The `DATABASE.COLLECTION` for the signals `execute-snapshot` and `log`.",
        ),
        list(
            "signal.enabled.channels",
            "source",
            "Where signals come from: `source` is that collection, and `kafka` a topic.",
        )
        .one_of(&["source", "kafka"]),
        optional(
            "signal.kafka.topic",
            "The topic with signals, whose key is `topic.prefix`. Default: `PREFIX-signal`.",
        ),
        text(
            "signal.kafka.bootstrap.servers",
            "",
            "Its cluster, with settings with the prefix `signal.consumer.`. Default: the worker's.",
        ),
        text(
            "signal.kafka.groupId",
            "kafka-signal",
            "The group with Debezium's position in that topic.",
        ),
    ];

    let events = vec![
        optional(
            "topic.prefix",
            "Begins the names of topics, and names the offset.",
        ),
        optional("mongodb.name", "Its old name."),
        text(
            "topic.delimiter",
            ".",
            "Stands between the parts of a topic's name.",
        ),
        choice(
            "capture.mode",
            &[
                "change_streams_update_full",
                "change_streams",
                "change_streams_with_pre_image",
                "change_streams_update_full_with_pre_image",
            ],
            "Whether an update has `after`, and whether events have `before`.",
        ),
        choice(
            "capture.mode.full.update.type",
            &["lookup", "post_image"],
            "Where `after` of an update comes from.",
        ),
        choice(
            "json.serialization.mode",
            &["legacy", "strict", "extended", "relaxed"],
            "The form of JSON in events.",
        ),
        choice(
            "schema.name.adjustment.mode",
            ADJUSTMENTS,
            "How the names of schemas are made valid for Avro.",
        ),
        flag(
            "tombstones.on.delete",
            true,
            "Whether a tombstone follows a delete.",
        ),
        flag(
            "extended.headers.enabled",
            true,
            "Whether events have the headers `__debezium.context.*`.",
        ),
        int("max.batch.size", 2048, "The most records in one poll.").at_least(1),
        int(
            "heartbeat.interval.ms",
            0,
            "The time between heartbeats. 0 for none; the offset moves without them.",
        )
        .at_least(0),
        text(
            "topic.heartbeat.prefix",
            "__debezium-heartbeat",
            "Begins the name of their topic.",
        ),
        optional("topic.heartbeat.name", "The whole name of that topic."),
    ];

    let policy = common_policy()
        .obey([
            "snapshot.collection.filter.overrides.*",
            "signal.consumer.*",
        ])
        .without_effect(
            "mongodb.poll.interval.ms mongodb.poll.interval.sec mongodb.heartbeat.frequency.ms \
             mongodb.server.selection.timeout.ms cursor.max.await.time.ms"
                .split_whitespace(),
            "it tunes Java's driver, which this connector does not use",
        )
        .without_effect(
            ["mongodb.ssl.keystore.type", "mongodb.ssl.truststore.type"],
            "the file tells its type",
        )
        .without_effect(
            ["mongodb.connection.mode"],
            "a sharded cluster is read through its router",
        )
        .without_effect(["errors.max.retries"], "the worker retries an outage")
        .without_effect(
            ["field.name.adjustment.mode"],
            "documents are JSON texts; set it for the transformation",
        )
        .without_effect(
            ["provide.transaction.metadata", "topic.transaction"],
            "`source.lsid` and `source.txnNumber` name an event's transaction",
        )
        .without_effect(
            ["incremental.snapshot.*"],
            "changes wait while a signal's snapshot is read",
        )
        .refuse_unless(
            "topic.naming.strategy",
            &["io.debezium.schema.DefaultTopicNamingStrategy"],
            NO_CLASSES,
        )
        .refuse_unless(
            "mongodb.authentication.class",
            &["io.debezium.connector.mongodb.connection.DefaultMongoDbAuthProvider"],
            NO_CLASSES,
        );
    ConfigDef::new()
        .define_group("Connection", connection)
        .define_group("Selection", selection)
        .define_group("Snapshots", snapshots)
        .define_group("Events", events)
        .with_policy(policy)
        .with_review(|settings| review_uri(settings, "mongodb.connection.string"))
}
