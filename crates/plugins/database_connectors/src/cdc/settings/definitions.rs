//! Declares the settings that the connectors obey.

use super::{super::flavor::Flavor, policy};
use connect_api::config_def::{
    ConfigDef, Importance, Key, Type, Value,
    keys::{choice, flag, int, list, optional, required, secret, text},
};

pub(crate) fn definition(flavor: Flavor) -> ConfigDef {
    let definition = ConfigDef::new()
        .define_group("Connection", connection(flavor))
        .define_group(
            "Replication",
            if flavor == Flavor::Postgres {
                postgres()
            } else {
                mysql(flavor)
            },
        )
        .define_group("Filters", filters(flavor))
        .define_group("Snapshots", snapshots())
        .define_group("Events", events())
        .define_group("Types", types(flavor))
        .define_group("Sources in SQL", crate::cdc::tables::keys());
    policy::apply(definition, flavor)
}

fn old_name(name: &str, new: &str) -> Key {
    optional(name, &format!("The old name of `{new}`.")).importance(Importance::Low)
}

fn connection(flavor: Flavor) -> Vec<Key> {
    let port = if flavor == Flavor::Postgres {
        5432
    } else {
        3306
    };
    vec![
        text(
            "topic.prefix",
            "",
            "Begins the name of each topic, and names the connector's offset. It must be set.",
        )
        .importance(Importance::High),
        old_name("database.server.name", "topic.prefix"),
        required("database.hostname", "The host of the database server."),
        int("database.port", port, "Its port.")
            .at_least(1)
            .at_most(65_535),
        required("database.user", "The user's name in the database."),
        secret("database.password", "The user's password.").importance(Importance::High),
        text(
            "database.initial.statements",
            "",
            "Statements for each new connection that runs queries, separated by `;`.",
        ),
        int(
            "errors.max.retries",
            -1,
            "How often in a row to connect again before the task fails. -1 has no limit.",
        )
        .at_least(-1),
        int(
            "max.batch.size",
            2048,
            "Maximum number of records in a poll.",
        )
        .at_least(1),
        int(
            "status.update.interval.ms",
            10_000,
            "How often the position in the log is committed while no captured table changes.",
        )
        .at_least(1),
    ]
}

fn postgres() -> Vec<Key> {
    let is_slot_name = |value: &Value| {
        let name = value.to_string();
        let is_allowed =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        let is_valid = (1..64).contains(&name.len()) && name.bytes().all(is_allowed);
        is_valid
            .then_some(())
            .ok_or_else(|| "Must be at most 63 small letters, digits and `_`".to_owned())
    };
    vec![
        required("database.dbname", "The database to capture."),
        text(
            "slot.name",
            "debezium",
            "The replication slot. Each connector needs its own.",
        )
        .check(is_slot_name),
        flag(
            "slot.failover",
            false,
            "Creates a slot that standbys keep a copy of. Needs PostgreSQL 17.",
        ),
        flag(
            "slot.drop.on.stop",
            false,
            "Drops the slot when the connector is deleted. It stays when a task stops, because \
             changes would be lost.",
        ),
        choice(
            "offset.mismatch.strategy",
            &[
                "trust_offset",
                "trust_slot",
                "trust_greater_lsn",
                "no_validation",
            ],
            "`trust_offset` fails if the slot has moved past the connector's offset. \
             `trust_slot`, `trust_greater_lsn` and `no_validation` go on at the slot, with a \
             warning.",
        ),
        text(
            "publication.name",
            "dbz_publication",
            "The publication whose changes are read.",
        )
        .non_empty(),
        choice(
            "publication.autocreate.mode",
            &["filtered", "all_tables", "no_tables", "disabled"],
            "Creates a missing publication for the captured tables (`filtered`), for \
             `all_tables`, for `no_tables`, or not at all (`disabled`). With `filtered`, new \
             captured tables are added to it. If this is not set, a publication that was created \
             in another way stays as it is.",
        ),
        flag(
            "publish.via.partition.root",
            false,
            "Creates the publication so that the changes of partitions count as those of their \
             partitioned table.",
        ),
        list(
            "replica.identity.autoset.values",
            "",
            "Sets the replica identity of captured tables at each start, as in \
             `public.orders:FULL,public.log.*:INDEX NAME`. The user must own them.",
        ),
        text(
            "message.prefix.include.list",
            "",
            "Patterns for the prefixes of the logical decoding messages to capture.",
        ),
        text(
            "message.prefix.exclude.list",
            "",
            "Patterns for those to leave out.",
        ),
    ]
}

fn mysql(flavor: Flavor) -> Vec<Key> {
    let mut keys = vec![
        Key::new("database.server.id", Type::Long)
            .optional()
            .doc("The connector's id as a replica. No other replica may have it. Random if unset.")
            .at_least(1)
            .at_most(u32::MAX.into()),
        optional(
            "database.ssl.mode",
            "`disabled`, `preferred` (if unset), `required`, `verify_ca` or `verify_identity`. \
             `database.serverSslCert` names a PEM file to trust.",
        ),
        optional(
            "connect.timeout.ms",
            "How long an attempt to connect may take. Ten seconds if unset.",
        ),
        choice(
            "snapshot.locking.mode",
            &[
                "minimal",
                "minimal_percona",
                "minimal_percona_no_table_locks",
                "extended",
                "none",
            ],
            "On MySQL, writes may wait for a moment while a snapshot begins. `none` takes no lock \
             and needs GTIDs; a change of that moment can then follow a row that has it already. \
             MariaDB needs no lock.",
        ),
        int(
            "snapshot.lock.timeout.ms",
            10_000,
            "How long to wait for that lock before the next attempt. Unless it is set, the request \
             is withdrawn after half a second.",
        )
        .at_least(0),
        flag(
            "include.schema.changes",
            true,
            "Sends the DDL statements in the log to the topic that `topic.prefix` names.",
        ),
        int(
            "binlog.buffer.size",
            0,
            "Events of a transaction that wait for its end, so that a rollback leaves them out. \
             The last 8 MB always wait.",
        )
        .at_least(0),
        text(
            "gtid.source.includes",
            "",
            "Regular expressions for the servers whose log must have no gap: UUIDs for MySQL, \
             `DOMAIN-SERVER` for MariaDB. Empty for all.",
        ),
        text(
            "gtid.source.excludes",
            "",
            "Regular expressions for the servers to leave out.",
        ),
        flag(
            "gtid.source.filter.dml.events",
            true,
            "Whether the changes that come from other servers are left out.",
        ),
        choice(
            "bigint.unsigned.handling.mode",
            &["long", "precise"],
            "`BIGINT UNSIGNED` as `long`, or as a `precise` decimal.",
        ),
    ];

    if flavor == Flavor::Mysql {
        keys.push(flag(
            "include.query",
            false,
            "Puts the statement into `source.query`, if `binlog_rows_query_log_events` is on.",
        ));
    }
    keys
}

fn filters(flavor: Flavor) -> Vec<Key> {
    let namespaces = match flavor {
        Flavor::Postgres => [
            "schema.include.list",
            "schema.whitelist",
            "schema.exclude.list",
            "schema.blacklist",
        ],
        _ => [
            "database.include.list",
            "database.whitelist",
            "database.exclude.list",
            "database.blacklist",
        ],
    };

    let outer = if flavor == Flavor::Postgres {
        "schema"
    } else {
        "database"
    };
    let lists = [
        (namespaces, outer.to_owned()),
        (
            [
                "table.include.list",
                "table.whitelist",
                "table.exclude.list",
                "table.blacklist",
            ],
            format!("{outer}.table"),
        ),
        (
            [
                "column.include.list",
                "column.whitelist",
                "column.exclude.list",
                "column.blacklist",
            ],
            format!("{outer}.table.column"),
        ),
    ];

    let keys =
        lists
            .into_iter()
            .flat_map(|([include, old_include, exclude, old_exclude], form)| {
                [
                    text(
                        include,
                        "",
                        &format!(
                            "Regular expressions for the `{form}` names to capture. Empty for all."
                        ),
                    ),
                    text(
                        exclude,
                        "",
                        &format!("Regular expressions for the `{form}` names to leave out."),
                    ),
                    old_name(old_include, include),
                    old_name(old_exclude, exclude),
                ]
            });
    keys.collect()
}

fn snapshots() -> Vec<Key> {
    vec![
        choice(
            "snapshot.mode",
            &[
                "initial",
                "initial_only",
                "no_data",
                "when_needed",
                "always",
                "exported",
                "never",
                "schema_only",
                "recovery",
                "schema_only_recovery",
            ],
            "`initial` reads all rows once, and then the log. `initial_only` reads no log, and \
             `no_data` no rows. `when_needed` also reads all rows when the log has a gap, and \
             `always` at each start. `exported` is an old name of `initial`. `never`, \
             `schema_only`, `recovery` and `schema_only_recovery` mean `no_data`.",
        ),
        text(
            "snapshot.include.collection.list",
            "",
            "Regular expressions for the captured tables that the snapshot reads. Empty for all.",
        ),
        list(
            "snapshot.select.statement.overrides",
            "",
            "Tables that the snapshot reads with a query of yours. Give each query in \
             `snapshot.select.statement.overrides.TABLE`, with the table as in this list.",
        ),
        text(
            "signal.data.collection",
            "",
            "The table whose new rows start and stop incremental snapshots.",
        ),
        list(
            "signal.enabled.channels",
            "source",
            "Where signals come from: `source` is that table, and `kafka` a topic. There are no \
             other channels.",
        )
        .one_of(&["source", "kafka", "jmx", "in-process", "file"]),
        text(
            "signal.kafka.topic",
            "",
            "The topic with signals, whose key is `topic.prefix`. Default: `PREFIX-signal`.",
        ),
        text(
            "signal.kafka.bootstrap.servers",
            "",
            "The cluster of that topic, with a consumer's settings with the prefix \
             `signal.consumer.`. \
             Default: the worker's.",
        ),
        text(
            "signal.kafka.groupId",
            "kafka-signal",
            "The group at whose offsets a connector that moves over from Debezium goes on.",
        ),
        flag(
            "read.only",
            false,
            "Whether incremental snapshots write no watermarks. Without a signal table, they \
             never do.",
        ),
        list(
            "mainstem.snapshot.requests",
            "",
            "Incremental snapshots without a signal, each as `SCHEMA.TABLE@NUMBER`. A table is read \
             again if its number is higher than all before. `mainstem connect snapshot` sets this.",
        ),
        int(
            "incremental.snapshot.chunk.size",
            1024,
            "Rows that an incremental snapshot reads at once.",
        )
        .at_least(1),
        choice(
            "incremental.snapshot.watermarking.strategy",
            &["insert_insert", "insert_delete"],
            "`insert_insert` leaves two rows in the signal table for each chunk. `insert_delete` \
             deletes them.",
        ),
    ]
}

fn events() -> Vec<Key> {
    const ADJUSTMENTS: &[&str] = &["none", "avro", "avro_unicode"];
    const FAILURES: &[&str] = &["fail", "warn", "skip", "ignore"];
    vec![
        flag(
            "tombstones.on.delete",
            true,
            "Sends a tombstone after each delete.",
        ),
        list(
            "skipped.operations",
            "t",
            "Operations without events: `c` (insert), `u` (update), `d` (delete), `t` \
             (truncate), or `none`. Unless this is set and has `t`, it is a loss if rows come or \
             go without events, as by a skipped truncate or a dropped partition.",
        )
        .one_of(&["c", "u", "d", "t", "none"]),
        flag(
            "skip.messages.without.change",
            false,
            "Leaves out updates that change no captured column, if the log has the old row.",
        ),
        text(
            "message.key.columns",
            "",
            "Keys in place of primary keys, as in `public.orders:shop,number;public.users:email`.",
        ),
        flag(
            "provide.transaction.metadata",
            false,
            "Sends `BEGIN` and `END` records, and fills the field `transaction`.",
        ),
        flag(
            "extended.headers.enabled",
            true,
            "Adds the headers `__debezium.context.*`.",
        ),
        int(
            "heartbeat.interval.ms",
            0,
            "Time between two heartbeat records. 0 sends none; the log is released all the same.",
        )
        .at_least(0),
        text(
            "heartbeat.action.query",
            "",
            "A statement that runs with each heartbeat.",
        ),
        text(
            "topic.delimiter",
            ".",
            "What separates the parts of a topic's name.",
        )
        .non_empty(),
        text(
            "topic.transaction",
            "transaction",
            "The last part of the name of the topic for transaction metadata.",
        ),
        text(
            "topic.heartbeat.prefix",
            "__debezium-heartbeat",
            "What stands before `topic.prefix` in the name of the topic for heartbeats.",
        ),
        old_name("heartbeat.topics.prefix", "topic.heartbeat.prefix"),
        text("topic.heartbeat.name", "", "The whole name of that topic."),
        choice(
            "schema.name.adjustment.mode",
            ADJUSTMENTS,
            "`avro` replaces what Avro does not allow in schema names by `_`, and `avro_unicode` \
             by its code.",
        ),
        choice(
            "field.name.adjustment.mode",
            ADJUSTMENTS,
            "The same for field names.",
        ),
        flag(
            "sanitize.field.names",
            false,
            "The old form of `field.name.adjustment.mode=avro`.",
        ),
        choice(
            "event.converting.failure.handling.mode",
            FAILURES,
            "With `fail`, a value that its field cannot hold makes a bad record. With `warn` and \
             `skip`, the field is null.",
        ),
        choice(
            "event.processing.failure.handling.mode",
            FAILURES,
            "With `fail`, `errors.tolerance` decides about a bad record. `warn` logs and drops \
             it, and `skip` drops it.",
        ),
    ]
}

fn types(flavor: Flavor) -> Vec<Key> {
    let times: &[&str] = match flavor {
        Flavor::Postgres => &[
            "adaptive",
            "adaptive_time_microseconds",
            "connect",
            "isostring",
            "microseconds",
            "nanoseconds",
        ],
        _ => &[
            "adaptive_time_microseconds",
            "connect",
            "isostring",
            "microseconds",
            "nanoseconds",
        ],
    };

    let mut keys = vec![
        choice(
            "decimal.handling.mode",
            &["precise", "double", "string"],
            "Decimals as `precise` decimals, as `double` or as `string`.",
        ),
        choice(
            "time.precision.mode",
            times,
            &format!(
                "The form of dates and times without a zone: `{}`.",
                times.join("`, `")
            ),
        ),
        choice(
            "binary.handling.mode",
            &["bytes", "base64", "base64-url-safe", "hex"],
            "Binary values as `bytes`, or as text in `base64`, `base64-url-safe` or `hex`.",
        ),
        flag(
            "include.unknown.datatypes",
            false,
            "Columns of types without a mapping: `true` includes the bytes of their text, and \
             `false` leaves them out. If this is not set, events have their text.",
        ),
        text(
            "column.propagate.source.type",
            "",
            "Regular expressions for columns whose schemas get their name, type and declared \
             length as parameters.",
        ),
        text(
            "datatype.propagate.source.type",
            "",
            "The same, for names with a type in place of the column.",
        ),
    ];

    if flavor == Flavor::Postgres {
        keys.extend([
            choice(
                "hstore.handling.mode",
                &["json", "map"],
                "`hstore` as `json` text or as `map`.",
            ),
            choice(
                "interval.handling.mode",
                &["numeric", "string"],
                "Intervals as microseconds (`numeric`) or in ISO 8601 (`string`).",
            ),
            int("money.fraction.digits", 2, "The scale of `money`.")
                .at_least(0)
                .at_most(18),
            text(
                "unavailable.value.placeholder",
                "__debezium_unavailable_value",
                "Stands for a large value that an update did not change. `hex:` begins one in \
                 hexadecimal digits.",
            ),
        ]);
    }
    keys
}
