//! Declares the settings of the source and the sink, and judges the parameters for the driver.

use super::{Mode, driver_settings, zone};
use crate::database::{address::Address, cell::Granularity, column::NumericMapping, parameters};
use connect_api::config_def::{ConfigDef, Importance, Key, Policy, Refusal, Settings, Type, Value, Verdict};

fn key(name: &str, kind: Type, importance: Importance, doc: &str) -> Key {
    Key::new(name, kind).importance(importance).doc(doc)
}

/// Rejects a text that is not one of these words, whatever their case.
fn word(allowed: &'static [&'static str]) -> impl Fn(&Value) -> Result<(), String> + Send + Sync {
    move |value| match value {
        Value::String(text) if !allowed.iter().any(|word| word.eq_ignore_ascii_case(text)) => {
            Err(format!("String must be one of: {}", allowed.join(", ")))
        }
        _ => Ok(()),
    }
}

/// Adds the settings under one heading, in their order.
fn group(mut definition: ConfigDef, name: &str, keys: Vec<Key>) -> ConfigDef {
    for (key, order) in keys.into_iter().zip(1..) {
        definition = definition.define(key.group(name, order));
    }
    definition
}

fn access_keys() -> Vec<Key> {
    use Importance::{High, Low, Medium};
    vec![
        key(
            "connection.url",
            Type::String,
            High,
            "The database as a JDBC URL, such as jdbc:postgresql://localhost:5432/shop, jdbc:mysql://localhost/shop, \
             jdbc:mariadb://localhost/shop or jdbc:sqlite:/var/lib/shop.db. Options such as sslmode follow after `?`.",
        ),
        key("connection.user", Type::String, High, "The user's name in the database.").optional(),
        key("connection.password", Type::Password, High, "The user's password.").optional(),
        key("connection.attempts", Type::Int, Low, "How often to try to connect before the failure is reported.")
            .default("3")
            .at_least(1),
        key("connection.backoff.ms", Type::Long, Low, "Time between two attempts to connect.")
            .default("10000")
            .at_least(0),
        key(
            "dialect.name",
            Type::String,
            Low,
            "Accepted for Confluent's connector. The address says which database it is.",
        )
        .default(""),
        key(
            "db.timezone",
            Type::String,
            Medium,
            "The time zone of times that the database shows without one, such as Europe/Berlin. On MySQL and MariaDB, that is also `TIMESTAMP`.",
        )
        .default("UTC")
        .check(|value| match value {
            Value::String(name) => zone(name).map(drop),
            _ => Ok(()),
        }),
        key(
            "quote.sql.identifiers",
            Type::String,
            Medium,
            "`always` quotes names of tables and columns, so that their case counts. `never` leaves simple names as they are.",
        )
        .default("always")
        .check(word(&["always", "never"])),
    ]
}

/// Defines settings of Confluent's connector that the policy names or refuses, so that forms still show them.
fn accepted(names: &[&str]) -> Vec<Key> {
    let doc = "Accepted for configurations of Confluent's connector. It has no effect here, or only some values are allowed.";
    names.iter().map(|name| key(name, Type::String, Importance::Low, doc).optional()).collect()
}

/// Returns the settings of `JdbcSourceConnector`.
pub(crate) fn source_definition() -> ConfigDef {
    use Importance::{High, Low, Medium};
    let database = [
        key("table.whitelist", Type::List, Medium, "Tables to copy, by name. Empty for all.").default(""),
        key("table.blacklist", Type::List, Medium, "Tables not to copy, by name.").default(""),
        key(
            "table.include.list",
            Type::List,
            Medium,
            "Tables to copy: regular expressions that fit the whole of SCHEMA.TABLE.",
        )
        .default(""),
        key(
            "table.exclude.list",
            Type::List,
            Medium,
            "Tables not to copy: regular expressions that fit the whole of SCHEMA.TABLE.",
        )
        .default(""),
        key("catalog.pattern", Type::String, Medium, "Catalogs whose tables are copied; `%` is any text.").optional(),
        key("schema.pattern", Type::String, High, "Schemas whose tables are copied; `%` is any text.").optional(),
        key("table.types", Type::List, Low, "Kinds of tables to copy: TABLE, VIEW.").default("TABLE"),
        key("numeric.precision.mapping", Type::Boolean, Low, "Deprecated: use numeric.mapping=precision_only.")
            .default("false"),
        key(
            "numeric.mapping",
            Type::String,
            Low,
            "What becomes of NUMERIC and DECIMAL columns. `none`: Connect's Decimal. `precision_only`: columns without decimals \
             become integers where they fit. `best_fit`: those with decimals become FLOAT64 too, if they have fewer than 19 \
             digits. `best_fit_eager_double`: whatever their digits.",
        )
        .optional()
        .check(word(NumericMapping::NAMES)),
    ];
    let mode = vec![
        key(
            "mode",
            Type::String,
            High,
            "How new rows are found. `bulk` copies whole tables each time. `incrementing` finds new rows by a column that only \
             grows. `timestamp` finds new and changed rows by the time of their last change. `timestamp+incrementing` uses both, \
             and so repeats the fewest rows after a restart.",
        )
        .default("")
        .check(word(Mode::NAMES)),
        key(
            "incrementing.column.name",
            Type::String,
            Medium,
            "The column that only grows. Empty for the one that the database numbers itself.",
        )
        .default(""),
        key("incrementing.column.mapping", Type::List, Medium, "The column by table: PATTERN:COLUMN.").default(""),
        key(
            "timestamp.column.name",
            Type::List,
            Medium,
            "Columns with the time of the last change. The first that is not null counts.",
        )
        .default(""),
        key("timestamp.columns.mapping", Type::List, Medium, "The columns by table: PATTERN:[COLUMN|COLUMN].").default(""),
        key(
            "timestamp.initial",
            Type::Long,
            Low,
            "Where to begin if nothing was copied yet, in milliseconds since 1970. -1 is the time of the first start. Unset: with the oldest row.",
        )
        .optional(),
        key("validate.non.null", Type::Boolean, Low, "Refuses tables whose ordering columns can be null.").default("true"),
        key(
            "query",
            Type::String,
            Medium,
            "A query to copy in place of tables. It can have conditions of its own. Its records go to the topic topic.prefix.",
        )
        .default(""),
        key("query.masked", Type::Password, Medium, "The same as query, but not shown anywhere.").optional(),
        key("query.suffix", Type::String, Low, "Text for the end of each query, such as `LIMIT 1000`. In the mode timestamp, rows with the time of the last one exceed a limit.").default(""),
        key(
            "timestamp.granularity",
            Type::String,
            Low,
            "How timestamps appear in records: connect_logical has milliseconds; the others are numbers or texts with more.",
        )
        .default("connect_logical")
        .check(word(Granularity::NAMES)),
    ];
    let connector = vec![
        key(
            "topic.prefix",
            Type::String,
            High,
            "The beginning of each topic's name, before the name of the table. For a query, the whole name.",
        ),
        key("poll.interval.ms", Type::Int, High, "Time between two polls for new rows.").default("5000").at_least(0),
        key("batch.max.rows", Type::Int, Low, "Maximum number of rows in one batch.").default("1000").at_least(1),
        key("table.poll.interval.ms", Type::Long, Low, "Time between two polls for new tables.")
            .default("60000")
            .at_least(1),
        key(
            "timestamp.delay.interval.ms",
            Type::Long,
            High,
            "How long a row is held back after it was first seen, so that rows that commit late are not missed. Unset: 5 s for \
             MySQL and MariaDB. On PostgreSQL rows also wait for open transactions, so 1 s is enough, and 0 in the mode incrementing; \
             the same for SQLite, which has one writer. A negative number also lets in rows whose time is so far in the future.",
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
    let definition = group(group(ConfigDef::new(), "Database", database), "Mode", mode);
    let policy = Policy::new()
        .without_effect(["max.buffer.size", "poll.linger.ms"], "rows are read when the worker asks for them")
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
    with_common_rules(
        group(group(definition, "Connector", connector), "Compatibility", others).with_policy(policy),
    )
    .with_review(review_parameters)
}

fn with_common_rules(definition: ConfigDef) -> ConfigDef {
    const NO_CLASSES: &str =
        "the connector cannot load Java classes; use a configuration provider in `connection.password`";
    let policy = Policy::new()
        .obey(["connection.*"])
        .without_effect(["dialect.name"], "`connection.url` says which database it is")
        .refuse_unless(
            "date.calendar.system",
            &["PROLEPTIC_GREGORIAN"],
            "dates before 1582 are always in the Gregorian calendar; use PROLEPTIC_GREGORIAN, or remove it",
        )
        .refuse(["jdbc.credentials.provider.*"], NO_CLASSES)
        .refuse_unless(
            "jdbc.credentials.provider.class",
            &["io.confluent.connect.jdbc.util.DefaultJdbcCredentialsProvider"],
            NO_CLASSES,
        );
    definition.with_policy(policy)
}

/// Judges the parameters for the driver: those in `connection.url`, and the settings behind `connection.`.
pub(super) fn review_parameters(settings: &Settings) -> Vec<Verdict> {
    // Creating the connector reports a wrong URL.
    let Some(Ok(address)) = settings.get("connection.url").map(|url| Address::parse(url)) else {
        return Vec::new();
    };
    let in_url = address.parameters.iter().map(|(name, value)| {
        // What looks like an unknown parameter can be the rest of a password with `&`.
        let is_shown = address.password.is_none() || parameters::spelling(address.dialect, name).is_some();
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
        let (mut verdict, key) =
            (parameters::judge(address.dialect, &name, &value), format!("connection.{name}"));
        match &mut verdict {
            Verdict::Obeyed => {}
            Verdict::NoEffect(notice) => notice.key = key,
            Verdict::Refused(refusal) => refusal.key = key,
        }
        verdict
    });
    in_url.chain(as_settings).collect()
}

/// Returns the settings of `JdbcSinkConnector`.
pub(crate) fn sink_definition() -> ConfigDef {
    sink_keys().with_review(review_parameters)
}

/// The same, without the review of the driver's parameters.
pub(super) fn sink_keys() -> ConfigDef {
    use Importance::{High, Medium};
    let writes = vec![
        key(
            "insert.mode",
            Type::String,
            High,
            "`insert` adds rows. `upsert` replaces the row with the same key. `update` changes rows that are there.",
        )
        .default("insert")
        .check(word(&["insert", "upsert", "update"])),
        key("batch.size", Type::Int, Medium, "Maximum number of records in one transaction.").default("3000").at_least(1),
        key(
            "use.reduction.buffer",
            Type::Boolean,
            Importance::Low,
            "Whether an upsert may be left out if the same batch has a later one with its key. Triggers and constraints then do not see it.",
        )
        .default("false"),
        key(
            "delete.enabled",
            Type::Boolean,
            Medium,
            "Deletes the row of a record without a value. Needs pk.mode=record_key.",
        )
        .default("false"),
    ];
    let mapping = vec![
        key(
            "table.name.format",
            Type::String,
            Medium,
            "The table for a topic; `${topic}` is the topic's name. Dots divide it into schema and table, unless it is in quotes.",
        )
            .default("${topic}")
            .non_empty(),
        key(
            "table.name.normalize",
            Type::Boolean,
            Medium,
            "Replaces all characters but letters, digits and `_` in the names of tables by `_`.",
        )
        .default("false"),
        key(
            "pk.mode",
            Type::String,
            High,
            "What identifies a row. `none`: nothing. `kafka`: topic, partition and offset of the record, so that a record that \
             comes twice is written once. `record_key` and `record_value`: fields of the key or the value.",
        )
        .default("none")
        .check(word(&["none", "kafka", "record_key", "record_value"])),
        key(
            "pk.fields",
            Type::List,
            Medium,
            "The fields of the key. Empty for all fields; for pk.mode=kafka, __connect_topic, __connect_partition and \
             __connect_offset. If the record's key is a plain value, the name of its column.",
        )
        .default(""),
        key("fields.whitelist", Type::List, Medium, "Fields of the value to write. Empty for all.").default(""),
        key(
            "replace.null.with.default",
            Type::Boolean,
            Medium,
            "Writes the default of a field's schema where a record has null.",
        )
        .default("true"),
        key(
            "string.output.value.column.name",
            Type::String,
            Medium,
            "The column for values that are plain texts or numbers. Unset: such records are refused.",
        )
        .optional(),
        key(
            "timestamp.fields.list",
            Type::List,
            Medium,
            "Fields whose numbers or texts count the time since 1970. They are written as timestamps.",
        )
        .default(""),
        key("timestamp.precision.mode", Type::String, Medium, "What the fields in timestamp.fields.list count: microseconds or nanoseconds.")
            .default("microseconds")
            .check(word(&["microseconds", "nanoseconds"])),
        key(
            "date.timezone",
            Type::String,
            Medium,
            "`UTC` writes a date as it is. `DB_TIMEZONE`, which can shift it by a day, is refused unless db.timezone is UTC.",
        )
        .default("UTC")
        .check(word(&["UTC", "DB_TIMEZONE"])),
    ];
    let tables = vec![
        key(
            "auto.create",
            Type::Boolean,
            Medium,
            "Creates tables that are missing, from the schema of the records.",
        )
        .default("false"),
        key("auto.evolve", Type::Boolean, Medium, "Adds columns that are missing.").default("false"),
    ];
    let retries = vec![
        key(
            "max.retries",
            Type::Int,
            Medium,
            "How often to retry a batch that failed while the database was unavailable or busy.",
        )
        .default("10")
        .at_least(0),
        key("retry.backoff.ms", Type::Int, Medium, "Backoff before a batch is retried.")
            .default("3000")
            .at_least(0),
    ];
    let definition = group(ConfigDef::new(), "Connection", access_keys());
    let definition = group(group(definition, "Writes", writes), "Data Mapping", mapping);
    let others =
        accepted(&["date.calendar.system", "mssql.use.merge.holdlock", "table.types", "trim.sensitive.log"]);
    let policy = Policy::new()
        .without_effect(["mssql.use.merge.holdlock"], "it is for SQL Server")
        .without_effect(["table.types"], "the sink writes to the table or view that has the name")
        .without_effect(["table.whitelist", "table.blacklist"], "it is a setting of the source")
        .refuse_unless(
            "trim.sensitive.log",
            &["false"],
            "errors can show the value that does not fit; remove it",
        );
    let definition = group(
        group(group(definition, "SQL/DDL Support", tables), "Retries", retries),
        "Compatibility",
        others,
    );
    with_common_rules(definition.with_policy(policy))
}
