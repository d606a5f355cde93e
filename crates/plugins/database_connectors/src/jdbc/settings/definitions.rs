//! Declares the settings of the source and the sink, and judges the parameters for the driver.

use super::{Mode, driver_settings, zone};
use crate::database::{
    address::{Address, with_jdbc_scheme},
    cell::Granularity,
    column::NumericMapping,
    parameters,
};
use connect_api::config_def::{
    ConfigDef,
    Importance::{High, Low},
    Key, Policy, Refusal, Settings, Type, Value, Verdict,
    keys::{choice, flag, int, list, long, optional, secret, text},
};

fn access_keys() -> Vec<Key> {
    vec![
        Key::new("connection.url", Type::String)
            .importance(High)
            .doc(
                "The database as a JDBC URL, such as jdbc:postgresql://localhost:5432/shop, \
                 jdbc:mysql://localhost/shop, jdbc:mariadb://localhost/shop or \
                 jdbc:sqlite:/var/lib/shop.db. Options such as sslmode follow after `?`.",
            ),
        optional("connection.user", "The user's name in the database.").importance(High),
        secret("connection.password", "The user's password.").importance(High),
        int(
            "connection.attempts",
            3,
            "How often to try to connect before the failure is reported.",
        )
        .importance(Low)
        .at_least(1),
        long(
            "connection.backoff.ms",
            10_000,
            "Time between two attempts to connect.",
        )
        .importance(Low)
        .at_least(0),
        text(
            "dialect.name",
            "",
            "Accepted for Confluent's connector. The address says which database it is.",
        )
        .importance(Low),
        text(
            "db.timezone",
            "UTC",
            "The time zone of times that the database shows without one, such as Europe/Berlin. \
             If it is set, it also counts for `TIMESTAMP` on MySQL and MariaDB, which is otherwise \
             an instant.",
        )
        .check(|value| match value {
            Value::String(name) => zone(name).map(drop),
            _ => Ok(()),
        }),
        choice(
            "quote.sql.identifiers",
            &["always", "never"],
            "`always` quotes names of tables and columns, so that their case counts. `never` \
             leaves simple names as they are.",
        ),
    ]
}

/// Defines settings of Confluent's connector that the policy names or refuses, so that forms still
/// show them.
fn accepted(names: &[&str]) -> Vec<Key> {
    let doc = "Accepted for configurations of Confluent's connector. It has no effect here, or only \
         some values are allowed.";
    names
        .iter()
        .map(|name| optional(name, doc).importance(Low))
        .collect()
}

/// Returns the settings of `JdbcSourceConnector`.
pub(crate) fn source_definition() -> ConfigDef {
    let database = [
        list(
            "table.whitelist",
            "",
            "Tables to copy, by name. Empty for all.",
        ),
        list("table.blacklist", "", "Tables not to copy, by name."),
        list(
            "table.include.list",
            "",
            "Tables to copy: regular expressions that fit the whole of SCHEMA.TABLE.",
        ),
        list(
            "table.exclude.list",
            "",
            "Tables not to copy: regular expressions that fit the whole of SCHEMA.TABLE.",
        ),
        optional(
            "catalog.pattern",
            "Catalogs whose tables are copied; `%` is any text.",
        ),
        optional(
            "schema.pattern",
            "Schemas whose tables are copied; `%` is any text.",
        )
        .importance(High),
        list(
            "table.types",
            "TABLE",
            "Kinds of tables to copy: TABLE, VIEW.",
        )
        .importance(Low),
        flag(
            "numeric.precision.mapping",
            false,
            "Deprecated: use numeric.mapping=precision_only.",
        )
        .importance(Low),
        optional(
            "numeric.mapping",
            "What becomes of NUMERIC and DECIMAL columns. `none`: Connect's Decimal. \
             `precision_only`: columns without decimals become integers where they fit. \
             `best_fit`: those with decimals become FLOAT64 too, if they have fewer than 19 \
             digits. `best_fit_eager_double`: whatever their digits.",
        )
        .importance(Low)
        .one_of_any_case(NumericMapping::NAMES),
    ];

    let mode = vec![
        text(
            "mode",
            "",
            "How new rows are found. `bulk` copies whole tables each time. `incrementing` finds \
             new rows by a column that only grows. `timestamp` finds new and changed rows by the \
             time of their last change. `timestamp+incrementing` uses both, and so repeats the \
             fewest rows after a restart.",
        )
        .importance(High)
        .one_of_any_case(Mode::NAMES),
        text(
            "incrementing.column.name",
            "",
            "The column that only grows. Empty for the one that the database numbers itself.",
        ),
        list(
            "incrementing.column.mapping",
            "",
            "The column by table: PATTERN:COLUMN.",
        ),
        list(
            "timestamp.column.name",
            "",
            "Columns with the time of the last change. The first that is not null counts.",
        ),
        list(
            "timestamp.columns.mapping",
            "",
            "The columns by table: PATTERN:[COLUMN|COLUMN].",
        ),
        Key::new("timestamp.initial", Type::Long)
            .importance(Low)
            .doc(
                "Where to begin if nothing was copied yet, in milliseconds since 1970. -1 is the \
                 time of the first start. Unset: with the oldest row.",
            )
            .optional(),
        flag(
            "mainstem.fail.on.restore",
            true,
            "With `mode=incrementing`: whether the task fails if a table or the query has other \
             rows up to its offset than were read, as after a restore. Otherwise it warns.",
        ),
        flag(
            "validate.non.null",
            true,
            "Refuses tables whose ordering columns can be null.",
        )
        .importance(Low),
        text(
            "query",
            "",
            "A query to copy in place of tables. It can have conditions of its own. Its records \
             go to the topic topic.prefix.",
        ),
        secret("query.masked", "The same as query, but not shown anywhere."),
        text(
            "query.suffix",
            "",
            "Text for the end of each query, such as `LIMIT 1000`. In the mode timestamp, rows \
             with the time of the last one exceed a limit.",
        )
        .importance(Low),
        text(
            "timestamp.granularity",
            "connect_logical",
            "How timestamps appear in records: connect_logical has milliseconds; the others are \
             numbers or texts with more.",
        )
        .importance(Low)
        .one_of_any_case(Granularity::NAMES),
    ];

    let connector = vec![
        Key::new("topic.prefix", Type::String).importance(High).doc(
            "The beginning of each topic's name, before the name of the table. For a query, \
                 the whole name.",
        ),
        int(
            "poll.interval.ms",
            5000,
            "Time between two polls for new rows.",
        )
        .importance(High)
        .at_least(0),
        int(
            "batch.max.rows",
            1000,
            "Maximum number of rows in one batch.",
        )
        .importance(Low)
        .at_least(1),
        long(
            "table.poll.interval.ms",
            60_000,
            "Time between two polls for new tables.",
        )
        .importance(Low)
        .at_least(1),
        Key::new("timestamp.delay.interval.ms", Type::Long)
            .importance(High)
            .doc(
                "How long a row is held back after it was first seen, so that rows that commit \
                 late are not missed. Unset: 1 s, or 0 in the mode incrementing, and rows wait \
                 for open transactions. On MySQL and MariaDB, a delay replaces that wait. A \
                 negative number also lets in rows whose time is so far in the future.",
            )
            .optional(),
    ];

    let others = accepted(&[
        "max.buffer.size",
        "poll.linger.ms",
        "query.retry.attempts",
        "table.monitoring.startup.polling.limit.ms",
        "transaction.isolation.mode",
        "date.calendar.system",
    ]);

    let database = access_keys().into_iter().chain(database).collect();
    let policy = Policy::new()
        .without_effect(
            ["max.buffer.size", "poll.linger.ms"],
            "rows are read when the worker asks for them",
        )
        .without_effect(
            ["query.retry.attempts"],
            "a query is retried for as long as the database is unavailable",
        )
        .without_effect(
            ["table.monitoring.startup.polling.limit.ms"],
            "the connector waits for the list of tables",
        )
        .refuse_unless(
            "transaction.isolation.mode",
            &["DEFAULT", "READ_COMMITTED", "REPEATABLE_READ"],
            "each query reads committed rows; use DEFAULT, READ_COMMITTED or REPEATABLE_READ",
        );

    let definition = ConfigDef::new()
        .define_group("Database", database)
        .define_group("Mode", mode)
        .define_group("Connector", connector)
        .define_group("Compatibility", others);
    with_common_rules(definition.with_policy(policy)).with_review(review_parameters)
}

fn with_common_rules(definition: ConfigDef) -> ConfigDef {
    const NO_CLASSES: &str = "the connector cannot load Java classes; use a configuration provider in \
         `connection.password`";
    let policy = Policy::new()
        .obey(["connection.*"])
        .without_effect(
            ["dialect.name"],
            "`connection.url` says which database it is",
        )
        .refuse_unless(
            "date.calendar.system",
            &["PROLEPTIC_GREGORIAN"],
            "dates before 1582 are always in the Gregorian calendar; use PROLEPTIC_GREGORIAN, or \
             remove it",
        )
        .refuse(["jdbc.credentials.provider.*"], NO_CLASSES)
        .refuse_unless(
            "jdbc.credentials.provider.class",
            &["io.confluent.connect.jdbc.util.DefaultJdbcCredentialsProvider"],
            NO_CLASSES,
        );
    definition.with_policy(policy)
}

/// Judges the parameters for the driver: those in `connection.url`, and the settings behind
/// `connection.`.
pub(super) fn review_parameters(settings: &Settings) -> Vec<Verdict> {
    // Creating the connector reports a wrong URL.
    let Some(Ok(address)) = settings
        .get("connection.url")
        .map(|url| Address::parse(&with_jdbc_scheme(url)))
    else {
        return Vec::new();
    };

    let in_url = address.parameters.iter().map(|(name, value)| {
        // What looks like an unknown parameter can be the rest of a password with `&`.
        let is_shown =
            address.password.is_none() || parameters::spelling(address.dialect, name).is_some();
        let name_shown = if is_shown { name.as_str() } else { "..." };
        match parameters::judge(address.dialect, name, value) {
            Verdict::Obeyed => Verdict::Obeyed,
            Verdict::NoEffect(mut notice) => {
                notice.key = format!("connection.url?{name_shown}");
                Verdict::NoEffect(notice)
            }
            Verdict::Refused(refusal) => Verdict::Refused(Refusal::new(
                "connection.url",
                "",
                format!("parameter `{name_shown}`: {}", refusal.reason),
            )),
        }
    });

    let as_settings = driver_settings(settings).map(|(name, value)| {
        parameters::judge_setting(
            address.dialect,
            &format!("connection.{name}"),
            &name,
            &value,
        )
    });
    in_url.chain(as_settings).collect()
}

/// Returns the settings of `JdbcSinkConnector`.
pub(crate) fn sink_definition() -> ConfigDef {
    sink_keys().with_review(review_parameters)
}

/// The same, without the review of the driver's parameters.
pub(super) fn sink_keys() -> ConfigDef {
    let writes = vec![
        choice(
            "insert.mode",
            &["insert", "upsert", "update"],
            "`insert` adds rows. `upsert` replaces the row with the same key. `update` changes \
             rows that are there.",
        )
        .importance(High),
        int(
            "batch.size",
            3000,
            "Maximum number of records in one transaction.",
        )
        .at_least(1),
        flag(
            "use.reduction.buffer",
            false,
            "Whether an upsert may be left out if the same batch has a later one with its key. \
             Triggers and constraints then do not see it.",
        )
        .importance(Low),
        flag(
            "mainstem.fail.on.restore",
            true,
            "Whether it is a loss if the table was dropped, emptied or restored. Otherwise it is a \
             warning. Turn it off if others take the rows out of the table, as from a queue.",
        ),
        flag(
            "delete.enabled",
            false,
            "Deletes the row of a record without a value. Needs pk.mode=record_key.",
        ),
    ];

    let mapping =
        vec![
        text(
            "table.name.format",
            "${topic}",
            "The table for a topic; `${topic}` is the topic's name. Dots divide it into schema \
             and table, unless it is in quotes.",
        )
        .non_empty(),
        flag(
            "table.name.normalize",
            false,
            "Replaces all characters but letters, digits and `_` in the names of tables by `_`.",
        ),
        choice(
            "pk.mode",
            &["none", "kafka", "record_key", "record_value"],
            "What identifies a row. `none`: nothing. `kafka`: topic, partition and offset of the \
             record, so that a record that comes twice is written once. `record_key` and \
             `record_value`: fields of the key or the value.",
        )
        .importance(High),
        list(
            "pk.fields",
            "",
            "The fields of the key. Empty for all fields; for pk.mode=kafka, __connect_topic, \
             __connect_partition and __connect_offset. If the record's key is a plain value, the \
             name of its column.",
        ),
        list("fields.whitelist", "", "Fields of the value to write. Empty for all."),
        flag(
            "replace.null.with.default",
            false,
            "Writes the default of a field's schema where an optional field has null.",
        ),
        optional(
            "string.output.value.column.name",
            "The column for values that are plain texts or numbers. Unset: such records are \
             refused.",
        ),
        list(
            "timestamp.fields.list",
            "",
            "Fields whose numbers or texts count the time since 1970. They are written as \
             timestamps.",
        ),
        choice(
            "timestamp.precision.mode",
            &["microseconds", "nanoseconds"],
            "What the fields in timestamp.fields.list count: microseconds or nanoseconds.",
        ),
        choice(
            "date.timezone",
            &["UTC", "DB_TIMEZONE"],
            "`UTC` writes a date as it is. `DB_TIMEZONE`, which can shift it by a day, is \
             refused unless db.timezone is UTC.",
        ),
    ];

    let tables = vec![
        flag(
            "auto.create",
            false,
            "Creates tables that are missing, from the schema of the records.",
        ),
        flag("auto.evolve", false, "Adds columns that are missing."),
    ];

    let retries =
        vec![
        int(
            "max.retries",
            10,
            "How often to retry a batch that failed while the database was unavailable or busy.",
        )
        .at_least(0),
        int("retry.backoff.ms", 3000, "Backoff before a batch is retried.").at_least(0),
    ];

    let others = accepted(&[
        "date.calendar.system",
        "mssql.use.merge.holdlock",
        "table.types",
        "trim.sensitive.log",
    ]);
    let policy = Policy::new()
        .without_effect(["mssql.use.merge.holdlock"], "it is for SQL Server")
        .without_effect(
            ["table.types"],
            "the sink writes to the table or view that has the name",
        )
        .without_effect(
            ["table.whitelist", "table.blacklist"],
            "it is a setting of the source",
        )
        .refuse_unless(
            "trim.sensitive.log",
            &["false"],
            "errors can show the value that does not fit; remove it",
        );

    let definition = ConfigDef::new()
        .define_group("Connection", access_keys())
        .define_group("Writes", writes)
        .define_group("Data Mapping", mapping)
        .define_group("SQL/DDL Support", tables)
        .define_group("Retries", retries)
        .define_group("Compatibility", others);
    with_common_rules(definition.with_policy(policy))
}
