//! The settings of the server and of sessions: each is obeyed, named as having no effect, or refused.
//!
//! SQL's own settings are in one table, with their types and with who may set them. The settings of Kafka Streams and of
//! Kafka's clients, with or without `ksql.streams.` in front, go to the persistent queries. `policy` has all others that
//! ksqlDB knows.
//!
//! Connection settings (addresses, TLS and SASL) come from the server's file only. Otherwise a client could make the
//! server send its credentials to another host.
mod policy;
#[cfg(test)]
mod tests;

use base::CollectOrdered;
use client::properties::admin_policy;
use config::policy::{Notice, Refusal, Refusals, Verdict, is_protective};
use policy::{POLICY, QUERY_EXCEPTIONS};
use sql_values::shared::{nearest::nearest, rejection::Rejection};
use std::collections::BTreeMap;
use web::{Dialect, SecuritySettings};

type Settings = BTreeMap<String, String>;

/// A value of `mainstem.sql.views.history` up to release 0.5.0.
pub(super) const REMOVED_PROTECT: &str = "protect";

/// A setting of the server.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The key, as ksqlDB has it.
    pub name: &'static str,
    /// Empty for none.
    pub default: &'static str,
    /// What the setting does.
    pub about: &'static str,
}

/// Where a value comes from. Each origin may set everything that those before it may set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// SET, or the properties of a request.
    Session,
    AlterSystem,
    File,
}

#[derive(Clone, Copy)]
enum Type {
    Text,
    Boolean,
    /// An integer from `.0` to `.1`.
    Integer(u64, u64),
    /// Any integer. A negative one means no limit.
    Limit,
    Format,
    OffsetReset,
    Dialect,
    History,
    Url,
    Listener,
    Budgets,
    /// A topic that queries may write.
    Topic,
}

/// The formats of ksqlDB's streams and tables.
const FORMATS: [&str; 8] = [
    "NONE",
    "DELIMITED",
    "JSON",
    "JSON_SR",
    "AVRO",
    "PROTOBUF",
    "PROTOBUF_NOSR",
    "KAFKA",
];

const COUNT: Type = Type::Integer(0, i64::MAX as u64);
const REPLICAS: Type = Type::Integer(1, i16::MAX as u64);

/// A setting, its type, and the first origin that may set it.
struct Definition(Setting, Type, Origin);

macro_rules! settings {
    ($($origin:ident $name:literal: $kind:expr, $default:literal, $about:literal;)+) => {
        /// The settings of SQL itself that have an effect, with ksqlDB's names.
        pub const SETTINGS: &[Setting] = &[$(Setting { name: $name, default: $default, about: $about }),+];

        const DEFINITIONS: &[Definition] =
            &[$(Definition(Setting { name: $name, default: $default, about: $about }, $kind, Origin::$origin)),+];
    };
}

settings! {
    File "access.control.allow.methods": Type::Text, "",
        "HTTP methods that pages of the allowed origins may use; GET, POST and HEAD if empty.";
    File "access.control.allow.origin": Type::Text, "",
        "Comma-separated origins whose pages may send requests; `*` allows every site.";
    Session "auto.offset.reset": Type::OffsetReset, "latest",
        "Where a new query starts: `earliest` or `latest`. If it is not set, persistent queries and tables start at `earliest`.";
    File "bootstrap.servers": Type::Text, "localhost:9092", "Comma-separated addresses of Kafka brokers.";
    Session "errors.dead.letter.queue.topic.name": Type::Topic, "",
        "Topic that gets the late and unreadable records of a persistent query. It is created if it is missing.";
    File "ksql.advertised.listener": Type::Listener, "",
        "URL at which the other servers reach this one; `listeners` if empty.";
    Session "ksql.assert.schema.default.timeout.ms": COUNT, "1000", "Timeout of an ASSERT SCHEMA that names none.";
    Session "ksql.assert.topic.default.timeout.ms": COUNT, "1000", "Timeout of an ASSERT TOPIC that names none.";
    AlterSystem "ksql.connect.url": Type::Url, "http://localhost:8083",
        "URL of the Connect worker that runs the connectors of statements.";
    Session "ksql.fail.on.deserialization.error": Type::Boolean, "false", "Whether a query stops at a record that it cannot read.";
    Session "ksql.fail.on.production.error": Type::Boolean, "true",
        "Whether a query stops when it cannot write a result. With `false`, it logs the result and goes on.";
    Session "ksql.functions.collect_list.limit": Type::Limit, "-1",
        "Number of values after which COLLECT_LIST ignores further ones; none if negative.";
    Session "ksql.functions.collect_set.limit": Type::Limit, "-1", "The same for COLLECT_SET.";
    File "ksql.insert.into.values.enabled": Type::Boolean, "true",
        "Whether INSERT INTO ... VALUES and `/inserts-stream` are allowed.";
    Session "ksql.internal.topic.min.insync.replicas": REPLICAS, "",
        "`min.insync.replicas` of a new command topic, and of new changelog and repartition topics.";
    Session "ksql.internal.topic.replicas": REPLICAS, "",
        "Replication factor of new topics for statements, tables, views and state. Without it, \
         Mainstem's brokers give them up to three replicas.";
    File "ksql.logging.processing.rows.include": Type::Boolean, "false",
        "Whether the processing log has the bytes of the records that have failed.";
    File "ksql.logging.processing.stream.auto.create": Type::Boolean, "",
        "Whether a new service creates the stream of the processing log. If it is not set, the first statement that reads the stream does.";
    File "ksql.logging.processing.stream.name": Type::Text, "KSQL_PROCESSING_LOG", "Name of that stream.";
    File "ksql.logging.processing.topic.auto.create": Type::Boolean, "",
        "Whether the topic of the processing log is created at the start. If it is not set, the first entry creates it.";
    File "ksql.logging.processing.topic.name": Type::Text, "",
        "Name of that topic; `ksql.service.id` and `ksql_processing_log` if empty.";
    File "ksql.logging.processing.topic.partitions": Type::Integer(1, i32::MAX as u64), "1", "Partitions of that topic.";
    File "ksql.logging.processing.topic.replication.factor": REPLICAS, "", "Replication factor of that topic.";
    File "ksql.max.push.queries": COUNT, "100", "Maximum number of concurrent push queries.";
    Session "ksql.output.topic.name.prefix": Type::Text, "", "Prefix of the topics that CREATE ... AS SELECT names itself.";
    Session "ksql.persistence.default.format.key": Type::Format, "KAFKA", "Key format of a statement that names none.";
    Session "ksql.persistence.default.format.value": Type::Format, "", "Value format of a statement that names none.";
    Session "ksql.persistence.wrap.single.values": Type::Boolean, "",
        "Whether a single value column is wrapped in a record.";
    File "ksql.properties.overrides.denylist": Type::Text, "",
        "Comma-separated settings that SET, ALTER SYSTEM and requests must not change.";
    File "ksql.pull.queries.enable": Type::Boolean, "true", "Whether pull queries are allowed.";
    File "ksql.queries.file": Type::Text, "", "File of statements that the server runs in headless mode.";
    File "ksql.query.persistent.active.limit": COUNT, "", "Maximum number of persistent queries.";
    Session "ksql.query.pull.enable.standby.reads": Type::Boolean, "false",
        "Whether a standby that is behind may answer a pull query while the active task is away.";
    Session "ksql.query.pull.forwarding.timeout.ms": COUNT, "20000",
        "How long a pull query waits for state that no server can read.";
    Session "ksql.query.pull.limit.clause.enabled": Type::Boolean, "true", "Whether pull queries may have LIMIT.";
    Session "ksql.query.pull.max.allowed.offset.lag": COUNT, "", "Maximum number of records that such a standby lacks.";
    File "ksql.query.pull.max.concurrent.requests": COUNT, "", "Maximum number of concurrent pull queries.";
    Session "ksql.query.pull.range.scan.enabled": Type::Boolean, "true",
        "Whether pull queries may select a range of keys when table scans are off.";
    Session "ksql.query.pull.stream.enabled": Type::Boolean, "true", "Whether pull queries may read streams.";
    Session "ksql.query.pull.table.scan.enabled": Type::Boolean, "true", "Whether pull queries may scan a whole table.";
    File "ksql.service.id": Type::Text, "default_", "Servers with the same id share their streams, tables and queries.";
    Session "ksql.timestamp.throw.on.invalid": Type::Boolean, "false", "Whether a query stops at a record without a valid time.";
    Session "ksql.variable.substitution.enable": Type::Boolean, "true", "Whether `${name}` is replaced by a variable.";
    File "listeners": Type::Text, "http://localhost:8088",
        "Address of the REST API, with `http://` or `https://`; `http://:8088` listens on every interface.";
    File "mainstem.postgres.listeners": Type::Text, "",
        "`HOST:PORT` for PostgreSQL's protocol; `:15432` listens on every interface. It has the TLS and the login of the REST API.";
    File "mainstem.postgres.max.connections": COUNT, "100", "Maximum number of sessions on that port. Each has a thread.";
    File "mainstem.postgres.reserved.connections": Type::Integer(0, 1000), "3", "How many sessions administrators can open beyond that maximum.";
    File "mainstem.postgres.user.max.connections": COUNT, "", "Maximum number of such sessions of one user.";
    File "mainstem.sql.adhoc.max.read.bytes": Type::Integer(1, i64::MAX as u64), "17179869184",
        "Maximum size of the keys and values that one ad-hoc query reads.";
    File "mainstem.sql.adhoc.memory.bytes": Type::Integer(1 << 20, i64::MAX as u64), "",
        "Memory budget of one statement, and of one row or group of a new view. If empty, it follows the memory of the process.";
    File "mainstem.sql.adhoc.scan.workers": Type::Integer(0, 4096), "",
        "Number of further threads that decode records for all ad-hoc queries. If empty, one less than the processors, or than `mainstem.sql.adhoc.threads` if that is set lower; 0 on one or two processors.";
    File "mainstem.sql.adhoc.spill.dir": Type::Text, "",
        "Directory for the rows of ad-hoc queries that do not fit into memory. If empty, that of the state.";
    File "mainstem.sql.adhoc.spill.max.bytes": Type::Integer(0, i64::MAX as u64), "68719476736",
        "Maximum size of the temporary files of all ad-hoc queries. With 0, nothing spills to disk.";
    File "mainstem.sql.adhoc.spill.threshold.bytes": Type::Integer(1, i64::MAX as u64), "",
        "A sort, group or join that keeps more than this spills. If empty, the memory that its query has left decides.";
    File "mainstem.sql.adhoc.threads": Type::Integer(1, 4096), "",
        "Number of long ad-hoc queries that compute at a time. If empty, half of the processors.";
    File "mainstem.sql.adhoc.timeout.ms": Type::Integer(1, i64::MAX as u64), "300000",
        "Maximum time of an ad-hoc query, or of one FETCH from its cursor.";
    File "mainstem.sql.connect.checks.rights": Type::Boolean, "false",
        "Whether Connect has the cluster's users and ACLs, so that CREATE CONNECTOR needs no right on the cluster here.";
    File "mainstem.sql.erasure.ms": Type::Integer(30_000, 1 << 52), "",
        "Time within which a deleted row leaves the topics and the state of tables and views. It also deletes the topics of dropped views. If empty, there is no deadline.";
    File "mainstem.sql.expression.memory.bytes": Type::Integer(1 << 20, i64::MAX as u64), "268435456",
        "Memory budget of the expressions of one row. It must be equal on all servers.";
    File "mainstem.wasm.fuel": Type::Integer(1000, i64::MAX as u64), "100000000", "Fuel for one call of a function in WebAssembly. An instruction takes about one unit.";
    File "mainstem.wasm.instance.memory.bytes": Type::Integer(1 << 16, i64::MAX as u64), "67108864", "Maximum memory of one instance of a module.";
    File "mainstem.wasm.memory.bytes": Type::Integer(1 << 16, i64::MAX as u64), "", "Memory budget of all instances in this process. If empty, it follows the memory of the process.";
    Session "mainstem.sql.dialect": Type::Dialect, "",
        "The dialect of the statements that both have: `postgres` or `ksql`. If empty, it is `ksql` for ksqlDB's REST clients, and `postgres` everywhere else.";
    Session "mainstem.sql.fail.on.gap": Type::Boolean, "",
        "Whether a push query or PRINT fails if retention deletes records before it has read them. If empty, only on the PostgreSQL port.";
    Session "mainstem.sql.fail.on.late.record": Type::Boolean, "false", "Whether a query stops at a record whose window has closed.";
    Session "mainstem.sql.grace.period.ms": Type::Integer(0, 1 << 52), "",
        "How long OVER, window table functions, and joins without WITHIN wait for rows that are out of order. If empty, they do not.";
    Session "mainstem.sql.pull.max.staleness.ms": Type::Integer(0, 60_000), "0",
        "How old the rows may be that a pull query reads from a table's topic. With 0, each query first asks the brokers for new records.";
    Session "mainstem.sql.reopen.sessions": Type::Boolean, "false",
        "Whether a row is merged into a closed session that is still stored, as in ksqlDB.";
    File "mainstem.sql.secret.variables": Type::Text, "",
        "A pattern of the variables that a webhook can name as `SECRET 'env:NAME'`, beside those that begin with `SQL_SECRET_`.";
    File "mainstem.sql.secrets.dir": Type::Text, "",
        "Directory of the files that a webhook can name as `SECRET 'file:PATH:KEY'` or `SECRET 'file:NAME'`. If empty, there are none.";
    File "mainstem.sql.select.memory.bytes": Type::Integer(1 << 20, i64::MAX as u64), "",
        "Memory for the rows that all push and pull queries keep. If empty, it follows the memory of the process.";
    Session "mainstem.sql.skip.failed.rows": Type::Boolean, "false", "Whether a persistent query skips the row of a stream whose filter or projection fails, and sends its record to the dead letter queue. Otherwise the value is NULL.";
    File "mainstem.sql.state.memory.bytes": Type::Integer(1 << 20, i64::MAX as u64), "",
        "Memory budget of the state of all queries together. If empty, it follows the memory of the process.";
    File "mainstem.sql.state.min.free.bytes": COUNT, "",
        "Free space that materialized views leave on the disk of `state.dir`. A view that would take it stops. If empty, 64 MiB, or 5% of the disk if that is less.";
    Session "mainstem.sql.state.retention.ms": Type::Limit, "",
        "For how much event time deduplication, OVER, and joins without a time range remember rows. -1 is for ever.";
    File "mainstem.sql.team.budgets": Type::Budgets, "",
        "Bytes for the state and the results of all materialized views of one owner, such as `*=1000000000;Group:shop=5000000000`.";
    File "mainstem.sql.user.max.memory.percent": Type::Integer(1, 90), "",
        "How much of `mainstem.sql.select.memory.bytes` one user may take. If it is set, a tenth is reserved for administrators.";
    File "mainstem.sql.user.max.persistent.queries": COUNT, "",
        "Maximum number of persistent queries that one user owns.";
    File "mainstem.sql.user.max.pull.queries": COUNT, "",
        "Maximum number of concurrent pull queries of one user.";
    File "mainstem.sql.user.max.push.queries": COUNT, "",
        "Maximum number of concurrent push queries of one user.";
    File "mainstem.sql.user.max.stream.threads": Type::Integer(1, i32::MAX as u64), "",
        "The `num.stream.threads` that a user's new query gets if its session asks for more. If empty, 16 or two for each processor, whichever is more.";
    Session "mainstem.sql.views.history": Type::History, "",
        "The default of a materialized view's option `history`: `keep` or `discard`. With no value, a loss of history is refused. As a setting of the server, `discard` counts only after a DROP.";
    File "state.dir": Type::Text, "",
        "Directory of the state, also as `ksql.streams.state.dir`. If empty, `$STATE_DIRECTORY` or a temporary directory.";
}

/// Maximum number of settings of a session. Each request has them all reviewed.
const MAX_OVERRIDES: usize = 200;
const STREAMS_PREFIX: &str = "ksql.streams.";
const CLIENT_PREFIXES: [&str; 6] = [
    "producer.",
    "consumer.",
    "main.consumer.",
    "restore.consumer.",
    "global.consumer.",
    "admin.",
];
pub const DEAD_LETTER_TOPIC: &str = "errors.dead.letter.queue.topic.name";
const OFFSET_RESET: &str = "auto.offset.reset";

pub(super) fn default_of(name: &str) -> Option<&'static str> {
    SETTINGS
        .iter()
        .find(|setting| setting.name == name)
        .map(|it| it.default)
        .filter(|it| !it.is_empty())
}

/// Returns the one name for all spellings of a setting.
pub(super) fn canonical(key: &str) -> &str {
    match key.strip_prefix(STREAMS_PREFIX).unwrap_or(key) {
        "cache.max.bytes.buffering" => "statestore.cache.max.bytes",
        "consumer.auto.offset.reset" | "main.consumer.auto.offset.reset" => OFFSET_RESET,
        // The prefix does not make a second name for a setting of SQL.
        name if name.starts_with("ksql.") => key,
        name => name,
    }
}

/// Returns the canonical name without the prefix of a kind of client.
fn base_name(key: &str) -> &str {
    let name = canonical(key);
    CLIENT_PREFIXES
        .iter()
        .find_map(|prefix| name.strip_prefix(prefix))
        .unwrap_or(name)
}

/// Returns the value of a setting under any of its spellings. The canonical one wins.
pub fn find<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    let other = || {
        settings
            .iter()
            .find(|(key, _)| canonical(key) == name)
            .map(|(_, value)| value)
    };
    settings
        .get(name)
        .or_else(other)
        .map(|value| value.trim())
        .filter(|value| !value.is_empty())
}

/// Sets values, and removes their other spellings, so that the new values win.
pub fn override_with(settings: &mut Settings, overrides: &Settings) {
    settings.retain(|key, _| !overrides.keys().any(|new| canonical(new) == canonical(key)));
    settings.extend(overrides.clone());
}

fn is_connection_setting(key: &str) -> bool {
    is_protective(key) || matches!(base_name(key), "bootstrap.servers" | "metadata.broker.list")
}

/// Whether it is a setting of Kafka Streams or of its clients, other than a connection setting.
pub(super) fn is_query_setting(key: &str) -> bool {
    !is_connection_setting(key) && streams::Settings::policy().knows(canonical(key))
}

/// Whether anybody may see the value of a setting. An unknown one can be a password.
pub fn is_public(key: &str) -> bool {
    SETTINGS
        .iter()
        .any(|setting| setting.name == canonical(key))
        || is_query_setting(key)
}

/// Whether settings say that new queries start at the log end offset. `None` if they do not say where.
pub fn starts_at_latest(settings: &Settings) -> Option<bool> {
    find(settings, "auto.offset.reset").map(|reset| reset.eq_ignore_ascii_case("latest"))
}

pub const COLLECT_LIMITS: [&str; 2] = [
    "ksql.functions.collect_list.limit",
    "ksql.functions.collect_set.limit",
];

/// The setting that queries of ksqlDB and of earlier releases have without naming it.
pub const REOPENS_SESSIONS: &str = "mainstem.sql.reopen.sessions";

/// Whether a query with these settings counts each record once.
pub fn is_exactly_once(settings: &Settings) -> bool {
    find(settings, "processing.guarantee")
        .is_some_and(|value| value.to_lowercase().starts_with("exactly_once"))
}

/// Returns the settings that a persistent query hands to Streams, by their names there.
pub fn streams_settings(settings: &Settings) -> Settings {
    let is_obeyed = |key: &str, value: &str| {
        is_query_setting(key)
            && !QUERY_EXCEPTIONS.knows(canonical(key))
            && POLICY.judge(key, value) == Verdict::Obeyed
    };
    let internal_topics = [
        ("replication.factor", "ksql.internal.topic.replicas"),
        (
            "topic.min.insync.replicas",
            "ksql.internal.topic.min.insync.replicas",
        ),
    ];

    let obeyed = settings.iter().filter(|(key, value)| is_obeyed(key, value));
    let obeyed = obeyed.map(|(key, _)| (canonical(key), canonical(key)));

    // Of two values for a name, the later one wins.
    let names = internal_topics.into_iter().chain(obeyed);
    names
        .filter_map(|(name, source)| Some((name.to_owned(), find(settings, source)?.to_owned())))
        .collect_map()
}

/// Returns how the server connects to Kafka, from the settings of its file.
pub fn client_config(settings: &BTreeMap<String, String>) -> Result<client::Config, Refusals> {
    connection(settings)
        .map(|(config, _)| config)
        .map_err(|refusal| Refusals(vec![refusal]))
}

fn connection(settings: &Settings) -> Result<(client::Config, Vec<Notice>), Refusal> {
    let mut properties = client::Properties::default();
    for (key, value) in settings {
        let name = canonical(key);
        if admin_policy().judge(name, value) == Verdict::Obeyed
            && !Dialect::Ksql.is_only_for_port(key, settings)
        {
            properties.set(name, settings.get(name).unwrap_or(value));
        }
    }

    if properties
        .get("bootstrap.servers")
        .or(properties.get("metadata.broker.list"))
        .is_none()
    {
        properties.set(
            "bootstrap.servers",
            default_of("bootstrap.servers").unwrap_or_default(),
        );
    }

    let mut config = client::Config::new(Vec::new());
    config.client_id = "sql".to_owned();
    match properties.apply(&mut config) {
        Ok(warnings) => Ok((config, warnings.into_iter().map(Notice::from).collect())),
        Err(error) => Err(client_refusal(&error)),
    }
}

fn client_refusal(error: &client::properties::Error) -> Refusal {
    use client::properties::Error::{BadValue, Conflict, Missing, Syntax, Twice, UnknownKey};
    let key = match error {
        BadValue {
            key,
            value,
            expected,
        } => return Refusal::new(key, value, format!("expected {expected}")),
        UnknownKey { key, .. } | Twice { first: key, .. } => key.as_str(),
        Missing { key, .. } | Conflict { first: key, .. } => key,
        Syntax { .. } => "",
    };
    Refusal::new(key, "[hidden]", error.to_string())
}

/// Reviews the settings of a server's file. It opens no file and no connection.
///
/// Returns those that have no effect, or all that are refused or have an invalid value.
pub fn review_settings(settings: &BTreeMap<String, String>) -> Result<Vec<Notice>, Refusals> {
    let mut others = settings.clone();
    others.retain(|key, _| !Dialect::Ksql.is_only_for_port(key, settings));
    let (mut notices, mut refusals) = match review(Origin::File, &others) {
        Ok(notices) => (notices, Vec::new()),
        Err(Refusals(refusals)) => (Vec::new(), refusals),
    };
    let of_port =
        SecuritySettings::read(Dialect::Ksql, settings).map(|read| read.notices().to_vec());

    for reviewed in [of_port, connect_tls(settings).map(|(_, notices)| notices)] {
        match reviewed {
            Ok(more) => notices.extend(more),
            Err(refusal) => refusals.push(refusal),
        }
    }

    match connection(settings) {
        Ok((_, more)) => notices.extend(more),
        Err(refusal)
            if refusals
                .iter()
                .any(|known| canonical(&known.key) == refusal.key) => {}
        Err(refusal) => refusals.push(refusal),
    }

    if !refusals.is_empty() {
        return Err(Refusals(refusals));
    }
    let of_registry = settings
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("ksql.")?, value.as_str())))
        .filter(|(name, _)| name.starts_with("schema.registry."));
    match schema::registry::Config::read(of_registry) {
        Ok(config) => {
            let more = config.iter().flat_map(|config| config.notices());
            notices.extend(
                more.map(|it| Notice::new(&format!("ksql.{}", it.key), it.reason.as_str())),
            );
            Ok(notices)
        }
        Err(error) => Err(Refusals(vec![Refusal::new(
            "ksql.schema.registry.*",
            "[hidden]",
            error.to_string(),
        )])),
    }
}

/// Returns the certificates for requests to Connect, from the settings `ksql.connect.ssl.*`.
pub fn connect_tls(settings: &Settings) -> Result<(client::Tls, Vec<Notice>), Refusal> {
    let own = settings
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix("ksql.connect.")?, value)));
    client::Tls::from_settings(own.filter(|(key, _)| key.starts_with("ssl.")))
        .map_err(|error| Refusal::new("ksql.connect.ssl.*", "[hidden]", error.to_string()))
}

fn review(origin: Origin, settings: &Settings) -> Result<Vec<Notice>, Refusals> {
    let mut notices = Vec::new();
    let mut refusals = Vec::new();
    let mut obeyed = Settings::new();
    for (key, value) in settings {
        match judge(origin, key, value, settings) {
            Verdict::Obeyed => drop(obeyed.insert(key.clone(), value.clone())),
            Verdict::NoEffect(notice) => notices.push(notice),
            Verdict::Refused(refusal) => refusals.push(refusal),
        }
    }

    // Streams checks the values of its settings, and how they fit together.
    let for_streams = streams_settings(&obeyed);
    if !for_streams.is_empty() {
        let config =
            streams::Config::new("review", "localhost:9092").expect("the address is valid");
        match streams::Settings::new(config).apply(for_streams) {
            Ok(more) => notices.extend(more),
            Err(Refusals(more)) => refusals.extend(more),
        }
    }

    if refusals.is_empty() {
        Ok(notices)
    } else {
        Err(Refusals(refusals))
    }
}

fn judge(origin: Origin, key: &str, value: &str, all: &Settings) -> Verdict {
    let refuse = |reason: &str| Verdict::Refused(Refusal::new(key, value, reason));
    let definition = DEFINITIONS
        .iter()
        .find(|Definition(setting, ..)| setting.name == canonical(key));
    let first_origin = match definition {
        Some(Definition(_, _, first)) => *first,
        None if is_connection_setting(key) || key.starts_with("ksql.schema.registry.") => {
            Origin::File
        }
        None if key.starts_with("mainstem.http.")
            || key.starts_with("mainstem.audit.")
            || key == "mainstem.jaas.file" =>
        {
            Origin::File
        }
        None => Origin::Session,
    };

    if origin < first_origin {
        return refuse("it is a setting of the server; change it in the server's file");
    }
    let verdict = POLICY.judge(key, value);
    if verdict != Verdict::Obeyed {
        return verdict;
    }

    if let Some(Definition(setting, kind, _)) = definition
        && !(setting.default.is_empty() && value.trim().is_empty())
        && let Err(expected) = kind.check(value.trim())
    {
        return refuse(&format!("expected {expected}"));
    }

    let base = base_name(key);
    if is_connection_setting(key) && find(all, base).unwrap_or_default() != value.trim() {
        return refuse(&format!(
            "all clients of the server connect in the same way; set only `{base}`"
        ));
    }
    verdict
}

impl Type {
    /// Returns what was expected, if the value does not have this type.
    fn check(self, value: &str) -> Result<(), String> {
        let is_one_of =
            |words: [&str; 2]| words.iter().any(|word| word.eq_ignore_ascii_case(value));
        let (is_valid, expected) = match self {
            Self::Text => return Ok(()),
            Self::Boolean => (is_one_of(["true", "false"]), "true or false".to_owned()),
            Self::Integer(min, max) => {
                let is_valid = value
                    .parse()
                    .is_ok_and(|number| (min..=max).contains(&number));
                (is_valid, format!("an integer from {min} to {max}"))
            }
            Self::Topic => {
                let is_name = value.len() < 250
                    && value
                        .chars()
                        .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
                let is_internal = ["_confluent-ksql-", "__"]
                    .iter()
                    .any(|start| value.starts_with(start));
                (
                    is_name && !is_internal,
                    "the name of a topic that is not internal".to_owned(),
                )
            }
            Self::Limit => (
                value.parse::<i64>().is_ok(),
                "an integer, or -1 for no limit".to_owned(),
            ),
            Self::Format => (
                FORMATS.iter().any(|it| it.eq_ignore_ascii_case(value)),
                "a format such as JSON or AVRO".to_owned(),
            ),
            Self::Dialect => (
                is_one_of(["ksql", "postgres"]),
                "postgres or ksql".to_owned(),
            ),
            Self::History if value.eq_ignore_ascii_case(REMOVED_PROTECT) => (
                false,
                format!(
                    "keep or discard; {REMOVED_PROTECT} was removed and is now the default, so \
                     leave the setting out"
                ),
            ),
            Self::History => (is_one_of(["keep", "discard"]), "keep or discard".to_owned()),
            Self::OffsetReset => (
                is_one_of(["earliest", "latest"]),
                "earliest or latest".to_owned(),
            ),
            Self::Budgets => (
                crate::catalog::budgets::Budgets::parse(value).is_some(),
                "owners and bytes, such as `*=1000000000;Group:shop=5000000000`".to_owned(),
            ),
            Self::Listener => (
                web::Listener::parse(value).is_ok(),
                "a URL such as `http://sql-1:8088`".to_owned(),
            ),
            // SHOW PROPERTIES and the command topic would show a password.
            Self::Url => (
                web::Url::parse_with_default_port(value, 8083)
                    .is_ok_and(|url| url.credentials().is_none()),
                "an `http://` or `https://` URL without a password".to_owned(),
            ),
        };
        if is_valid { Ok(()) } else { Err(expected) }
    }
}

/// Checks that there is a setting with this name.
pub fn check_name(name: &str) -> Result<(), Rejection> {
    if POLICY.knows(name) {
        return Ok(());
    }
    let near = nearest(name, POLICY.obeyed());
    let message =
        format!("Not recognizable as ksql, streams, consumer, or producer property: '{name}'");
    Err(Rejection::new(message).suggest(near))
}

/// Checks that a session may set this, unless the server's denylist has it. It may still have no effect.
pub fn check_setting(name: &str, value: &str) -> Result<(), Rejection> {
    review_overrides(
        Origin::Session,
        &[(name.to_owned(), value.to_owned())].into(),
        "",
    )
    .map(drop)
}

/// Reviews what a client sets, and returns the settings without effect. An unknown setting is an error, unless it has
/// the prefix of SQL or of a client: scripts for other versions set those.
pub(crate) fn review_overrides(
    origin: Origin,
    overrides: &Settings,
    denylist: &str,
) -> Result<Vec<Notice>, Rejection> {
    if overrides.is_empty() {
        return Ok(Vec::new());
    }
    let is_denied = |key: &&str| {
        denylist
            .split(',')
            .any(|denied| base_name(denied.trim()) == base_name(key))
    };
    if overrides.len() > MAX_OVERRIDES {
        return Err(Rejection::new(format!(
            "A session can have at most {MAX_OVERRIDES} settings."
        )));
    }

    let has_prefix = |key: &str| key.starts_with("ksql.") || base_name(key) != key;
    overrides
        .keys()
        .filter(|key| !has_prefix(key))
        .try_for_each(|key| check_name(key))?;

    let denied: Vec<&str> = overrides
        .keys()
        .map(String::as_str)
        .filter(is_denied)
        .collect();
    if !denied.is_empty() {
        return Err(Rejection::new(format!(
            "One or more properties overrides set locally are prohibited by the KSQL server denylist (use UNSET to \
             reset their default value): [{}]",
            denied.join(", ")
        )));
    }

    if let Some(value) =
        find(overrides, OFFSET_RESET).filter(|value| Type::OffsetReset.check(value).is_err())
    {
        let near = nearest(value, ["earliest", "latest"]);
        let message = format!(
            "Invalid value {value} for configuration auto.offset.reset: String must be one of: latest, earliest"
        );
        return Err(Rejection::new(message).suggest(near));
    }
    review(origin, overrides).map_err(|refusals| Rejection::new(refusals.to_string()))
}
