//! What the settings of a connector mean. Names and defaults are Debezium's.

mod definitions;
mod policy;

pub use self::policy::common_policy;
use super::{
    database::Operation,
    field::{BinaryMode, DecimalMode, Modes, TimeMode},
    flavor::Flavor,
    hiding::KnownColumns,
    mask::{self, Mask},
    names::{self, Adjustment, Filter, Patterns, TableId},
    report::Report,
    tables::Source,
};
use crate::database::address::{Address, Dialect};
use base::hex::from_hex;
use connect_api::{
    config_def::Config,
    connector::Finding,
    record::{SourcePartition, document},
};
pub(super) use definitions::definition;
use std::{collections::HashMap, sync::Arc, time::Duration};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotMode {
    Initial,
    InitialOnly,
    NoData,
    WhenNeeded,
    Always,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnFailure {
    Fail,
    Warn,
    Skip,
}

impl OnFailure {
    pub(super) fn log(self, message: &str) {
        if self == Self::Skip {
            tracing::debug!("{message}");
        } else {
            tracing::warn!("{message}");
        }
    }
}

/// What events have of a column whose type has no mapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UnknownTypes {
    Text,
    Bytes,
    LeftOut,
}

impl UnknownTypes {
    fn new(config: &Config) -> Self {
        const KEY: &str = "include.unknown.datatypes";
        match (config.boolean(KEY), config.settings().contains_key(KEY)) {
            (true, _) => Self::Bytes,
            (false, true) => Self::LeftOut,
            (false, false) => Self::Text,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) flavor: Flavor,
    /// The name of the connector.
    pub(super) name: String,
    pub(super) report: Arc<Report>,
    /// Set if it writes the tables of `CREATE SOURCE`.
    pub(super) source: Option<Source>,
    /// Whether rows may come or go without events, because somebody has chosen to skip truncates.
    pub(super) tolerates_divergence: bool,
    /// Whether a pattern that hides columns may match none.
    pub(super) ignores_missing_columns: bool,
    pub(super) address: Address,
    pub(super) initial_statements: Vec<String>,
    pub(super) max_retries: Option<u64>,
    pub(super) prefix: String,
    pub(super) delimiter: String,
    pub(super) namespaces: Filter,
    pub(super) tables: Filter,
    pub(super) columns: Filter,
    /// Tables, with a key column as text and as pattern.
    pub(super) key_columns: Vec<(Patterns, String, Patterns)>,
    pub(super) masks: Vec<(Patterns, Mask)>,
    pub(super) known_columns: Arc<KnownColumns>,
    pub(super) propagated_columns: Patterns,
    pub(super) propagated_types: Patterns,
    pub(super) modes: Modes,
    pub(super) unknown_types: UnknownTypes,
    pub(super) schema_names: Adjustment,
    pub(super) field_names: Adjustment,
    pub(super) on_bad_value: OnFailure,
    pub(super) on_bad_event: OnFailure,
    /// The operations that get no events.
    pub(super) skipped: Vec<Operation>,
    pub(super) skip_unchanged: bool,
    pub(super) tombstones: bool,
    pub(super) schema_changes: bool,
    pub(super) includes_query: bool,
    pub(super) context_headers: bool,
    pub(super) transaction_topic: Option<String>,
    pub(super) heartbeat_topic: String,
    pub(super) heartbeat_interval: Option<Duration>,
    pub(super) heartbeat_query: Option<String>,
    /// How often a position without a record is committed.
    pub(super) position_interval: Duration,
    pub(super) batch_records: usize,
    pub(super) snapshot_mode: SnapshotMode,
    snapshot_tables: Patterns,
    pub(super) snapshot_queries: HashMap<String, String>,
    pub(super) signal_table: Option<TableId>,
    /// Whether new rows of the signal table count as signals.
    pub(super) obeys_signal_table: bool,
    pub(super) signal_topic: Option<String>,
    /// Whether incremental snapshots take their watermarks from the log's position, and write
    /// nothing.
    pub(super) is_read_only: bool,
    /// Tables to read again, each with the number of its request.
    pub(super) snapshot_requests: Vec<(String, u64)>,
    /// MySQL's servers, by their part of a GTID.
    pub(super) gtid_sources: Filter,
    /// Whether the changes of other servers are left out.
    pub(super) filters_sources: bool,
    /// PostgreSQL's tables, with what follows `REPLICA IDENTITY` for them.
    pub(super) identities: Vec<(Patterns, String)>,
    pub(super) chunk_rows: usize,
    pub(super) deletes_watermarks: bool,
    /// All values, for those that only one database reads.
    pub(super) config: Config,
}

impl Settings {
    pub(super) fn new(config: &Config, flavor: Flavor) -> Result<Self, Finding> {
        let is_postgres = flavor == Flavor::Postgres;
        let prefix = renamed(config, "topic.prefix", "database.server.name")?;
        if prefix.is_empty() || !prefix.chars().all(names::is_topic_character) {
            return Err(Finding::new(
                "topic.prefix",
                "must be a name of letters, digits, `.`, `_` and `-`",
            ));
        }

        let delimiter = config.string("topic.delimiter");
        let heartbeat_prefix = optional(config, "heartbeat.topics.prefix");
        let heartbeat_prefix = heartbeat_prefix
            .as_deref()
            .unwrap_or(config.string("topic.heartbeat.prefix"));
        let patterns = |key| Patterns::parse(key, config.string(key));
        let namespaces = match is_postgres {
            true => [
                "schema.include.list",
                "schema.whitelist",
                "schema.exclude.list",
                "schema.blacklist",
            ],
            false => [
                "database.include.list",
                "database.whitelist",
                "database.exclude.list",
                "database.blacklist",
            ],
        };

        let statements = config
            .string("database.initial.statements")
            .replace(";;", "\0");
        let statements = statements
            .split(';')
            .filter(|it| !it.trim().is_empty())
            .map(|it| it.replace('\0', ";"));
        let skipped = config
            .list("skipped.operations")
            .iter()
            .filter_map(|code| Operation::parse(code));
        let has_channel = |name: &str| {
            config
                .list("signal.enabled.channels")
                .iter()
                .any(|it| it == name)
        };
        let gtid_sources = match is_postgres {
            true => Filter::default(),
            false => Filter {
                include: patterns("gtid.source.includes")?,
                exclude: patterns("gtid.source.excludes")?,
            },
        };

        let name = config.settings().get("name").cloned().unwrap_or_default();
        Ok(Self {
            flavor,
            report: Arc::new(Report::new(name.clone())),
            source: None,
            tolerates_divergence: tolerates_divergence(config),
            ignores_missing_columns: ignores_missing_columns(config),
            name,
            address: address(config, flavor),
            initial_statements: statements.collect(),
            max_retries: config.int("errors.max.retries").try_into().ok(),
            namespaces: filter(config, namespaces)?,
            tables: filter(
                config,
                [
                    "table.include.list",
                    "table.whitelist",
                    "table.exclude.list",
                    "table.blacklist",
                ],
            )?,
            columns: filter(
                config,
                [
                    "column.include.list",
                    "column.whitelist",
                    "column.exclude.list",
                    "column.blacklist",
                ],
            )?,
            key_columns: key_columns(config.string("message.key.columns"))?,
            masks: mask::parse(config.settings())?,
            known_columns: Arc::default(),
            propagated_columns: patterns("column.propagate.source.type")?,
            propagated_types: patterns("datatype.propagate.source.type")?,
            modes: modes(config, flavor)?,
            unknown_types: UnknownTypes::new(config),
            schema_names: adjustment(&config.lowercase("schema.name.adjustment.mode")),
            field_names: match config.boolean("sanitize.field.names") {
                true => Adjustment::Underscore,
                false => adjustment(&config.lowercase("field.name.adjustment.mode")),
            },
            on_bad_value: on_failure(&config.lowercase("event.converting.failure.handling.mode")),
            on_bad_event: on_failure(&config.lowercase("event.processing.failure.handling.mode")),
            skipped: skipped.collect(),
            skip_unchanged: config.boolean("skip.messages.without.change"),
            tombstones: config.boolean("tombstones.on.delete"),
            schema_changes: !is_postgres && config.boolean("include.schema.changes"),
            includes_query: flavor == Flavor::Mysql && config.boolean("include.query"),
            context_headers: config.boolean("extended.headers.enabled"),
            transaction_topic: config
                .boolean("provide.transaction.metadata")
                .then(|| names::topic(&[&prefix, config.string("topic.transaction")], delimiter)),
            heartbeat_topic: optional(config, "topic.heartbeat.name")
                .unwrap_or_else(|| names::topic(&[heartbeat_prefix, &prefix], delimiter)),
            heartbeat_interval: config
                .millis("heartbeat.interval.ms")
                .filter(|interval| !interval.is_zero()),
            heartbeat_query: optional(config, "heartbeat.action.query"),
            position_interval: config
                .millis("status.update.interval.ms")
                .unwrap_or_default(),
            batch_records: config.count("max.batch.size"),
            snapshot_mode: match &*config.lowercase("snapshot.mode") {
                "initial" | "exported" => SnapshotMode::Initial,
                "initial_only" => SnapshotMode::InitialOnly,
                "when_needed" => SnapshotMode::WhenNeeded,
                "always" => SnapshotMode::Always,
                _ => SnapshotMode::NoData,
            },
            snapshot_tables: patterns("snapshot.include.collection.list")?,
            snapshot_queries: snapshot_queries(config)?,
            signal_table: optional(config, "signal.data.collection")
                .map(|name| signal_table(&name))
                .transpose()?,
            obeys_signal_table: has_channel("source"),
            signal_topic: has_channel("kafka").then(|| {
                optional(config, "signal.kafka.topic").unwrap_or_else(|| format!("{prefix}-signal"))
            }),
            is_read_only: config.boolean("read.only"),
            snapshot_requests: snapshot_requests(config)?,
            gtid_sources,
            filters_sources: !is_postgres && config.boolean("gtid.source.filter.dml.events"),
            identities: if is_postgres {
                identities(config)?
            } else {
                Vec::new()
            },
            chunk_rows: config.count("incremental.snapshot.chunk.size"),
            deletes_watermarks: config.lowercase("incremental.snapshot.watermarking.strategy")
                == "insert_delete",
            delimiter: delimiter.to_owned(),
            prefix,
            config: config.clone(),
        })
    }

    pub(super) fn partition(&self) -> SourcePartition {
        Arc::new(document([("server", self.prefix.as_str().into())]))
    }

    pub(super) fn follows_log(&self) -> bool {
        self.snapshot_mode != SnapshotMode::InitialOnly
    }

    pub(super) fn captures(&self, id: &TableId) -> bool {
        if let Some(source) = &self.source {
            return source.captures(id, self.flavor);
        }

        let is_system = self.flavor != Flavor::Postgres
            && matches!(
                id.namespace.as_str(),
                "mysql" | "sys" | "information_schema" | "performance_schema"
            );
        !is_system && self.namespaces.allows(&id.namespace) && self.tables.allows(&id.to_string())
    }

    /// Whether a source only looks at a table in the catalog, to notice when it is renamed.
    pub(super) fn is_excepted(&self, id: &TableId) -> bool {
        self.source
            .as_ref()
            .is_some_and(|it| it.except_tables.contains(id) || it.is_sink_table(id))
    }

    /// Whether the first snapshot reads a captured table.
    pub(super) fn snapshots(&self, id: &TableId) -> bool {
        self.snapshot_tables.is_empty() || self.snapshot_tables.matches(&id.to_string())
    }

    /// Whether the first snapshot reads all rows of all captured tables.
    pub(super) fn snapshots_all(&self) -> bool {
        self.snapshot_tables.is_empty() && self.snapshot_queries.is_empty()
    }

    /// Fails if a pattern that chooses or hides something could not be tried on a name.
    pub(super) fn check_patterns(&self) -> connect_api::Result<()> {
        let filters = [
            &self.namespaces,
            &self.tables,
            &self.columns,
            &self.gtid_sources,
        ];
        filters.into_iter().try_for_each(Filter::check)?;

        let masks = self.masks.iter().map(|(columns, _)| columns);
        let keys = self.key_columns.iter();
        let keys = keys.flat_map(|(tables, _, columns)| [tables, columns]);
        masks
            .chain(keys)
            .chain([&self.snapshot_tables])
            .try_for_each(Patterns::check)
    }

    /// Whether the connector needs the changes of a table.
    pub(super) fn reads(&self, id: &TableId) -> bool {
        if let Some(source) = &self.source {
            return source.reads(id, self.flavor);
        }

        self.signal_table.as_ref() == Some(id) || self.captures(id)
    }
}

/// Whether `skipped.operations` is set, and has truncates. Its default has them too, but nobody has
/// chosen that.
pub fn tolerates_divergence(config: &Config) -> bool {
    const KEY: &str = "skipped.operations";
    config.settings().contains_key(KEY) && config.list(KEY).iter().any(|code| code == "t")
}

/// Whether a rule that hides a column or a field may match none.
pub fn ignores_missing_columns(config: &Config) -> bool {
    let written = config.settings().get("errors.missing.hidden.fields");
    written.is_some_and(|it| it.trim().eq_ignore_ascii_case("ignore"))
}

pub(super) fn optional(config: &Config, key: &str) -> Option<String> {
    config
        .optional_string(key)
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

/// Returns a setting that had another name in Debezium 1.
fn renamed(config: &Config, key: &str, old_key: &str) -> Result<String, Finding> {
    match (optional(config, key), optional(config, old_key)) {
        (Some(value), Some(old)) if value != old && key != "topic.prefix" => Err(Finding::new(
            old_key,
            format!("is the old name of {key}, which has another value; remove one of them"),
        )),
        (value, old) => Ok(value.or(old).unwrap_or_default()),
    }
}

fn filter(
    config: &Config,
    [include, old_include, exclude, old_exclude]: [&str; 4],
) -> Result<Filter, Finding> {
    Ok(Filter {
        include: Patterns::parse(include, &renamed(config, include, old_include)?)?,
        exclude: Patterns::parse(exclude, &renamed(config, exclude, old_exclude)?)?,
    })
}

fn address(config: &Config, flavor: Flavor) -> Address {
    let mut parameters = policy::driver_settings(config.settings());
    let is_postgres = flavor == Flavor::Postgres;
    if is_postgres {
        let name = config.settings().get("name").map_or("", String::as_str);
        parameters
            .entry("ApplicationName".to_owned())
            .or_insert_with(|| format!("mainstem {name}"));
    } else {
        parameters
            .extend(optional(config, "database.ssl.mode").map(|mode| ("sslMode".to_owned(), mode)));
        parameters.extend(
            optional(config, "connect.timeout.ms")
                .map(|millis| ("connectTimeout".to_owned(), millis)),
        );
    }

    let port = u16::try_from(config.int("database.port")).unwrap_or_default();
    let hosts = config
        .string("database.hostname")
        .split(',')
        .map(|host| host.trim().trim_matches(['[', ']']));
    Address {
        dialect: if is_postgres {
            Dialect::Postgres
        } else {
            Dialect::Mysql
        },
        is_mariadb: false,
        hosts: hosts.map(|host| (host.to_owned(), port)).collect(),
        database: if is_postgres {
            config.string("database.dbname").to_owned()
        } else {
            String::new()
        },
        parameters,
        user: optional(config, "database.user"),
        password: config
            .password("database.password")
            .map(|secret| secret.reveal().to_owned()),
    }
}

fn modes(config: &Config, flavor: Flavor) -> Result<Modes, Finding> {
    let mut modes = Modes {
        decimal: match &*config.lowercase("decimal.handling.mode") {
            "double" => DecimalMode::Double,
            "string" => DecimalMode::Text,
            _ => DecimalMode::Precise,
        },
        time: match &*config.lowercase("time.precision.mode") {
            "adaptive" => TimeMode::Adaptive,
            "connect" => TimeMode::Connect,
            "isostring" => TimeMode::IsoText,
            "microseconds" => TimeMode::Microseconds,
            "nanoseconds" => TimeMode::Nanoseconds,
            _ => TimeMode::AdaptiveTimeMicroseconds,
        },
        binary: match &*config.lowercase("binary.handling.mode") {
            "base64" => BinaryMode::Base64,
            "base64-url-safe" => BinaryMode::Base64UrlSafe,
            "hex" => BinaryMode::Hex,
            _ => BinaryMode::Bytes,
        },
        ..Modes::default()
    };

    if flavor == Flavor::Postgres {
        const KEY: &str = "unavailable.value.placeholder";
        let text = config.string(KEY);
        let placeholder = text
            .strip_prefix("hex:")
            .map_or(Some(text.into()), from_hex);
        modes.placeholder = placeholder
            .ok_or_else(|| Finding::new(KEY, "needs pairs of hexadecimal digits after `hex:`"))?;
        modes.hstore_as_map = config.lowercase("hstore.handling.mode") == "map";
        modes.interval_as_text = config.lowercase("interval.handling.mode") == "string";
        modes.money_scale = config.int("money.fraction.digits").try_into().unwrap_or(2);
    } else {
        modes.unsigned_as_decimal = config.lowercase("bigint.unsigned.handling.mode") == "precise";
    }
    Ok(modes)
}

/// Reads the value of a setting such as `field.name.adjustment.mode`.
pub fn adjustment(word: &str) -> Adjustment {
    match word {
        "avro" => Adjustment::Underscore,
        "avro_unicode" => Adjustment::Unicode,
        _ => Adjustment::None,
    }
}

fn on_failure(word: &str) -> OnFailure {
    match word {
        "fail" => OnFailure::Fail,
        "warn" => OnFailure::Warn,
        _ => OnFailure::Skip,
    }
}

fn key_columns(text: &str) -> Result<Vec<(Patterns, String, Patterns)>, Finding> {
    const KEY: &str = "message.key.columns";
    let mut all = Vec::new();
    for entry in text
        .split(';')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
    {
        let wrong = || {
            Finding::new(
                KEY,
                format!("has `{entry}`; write it as in public.orders:shop,number"),
            )
        };
        let (tables, columns) = entry.split_once(':').ok_or_else(wrong)?;
        for column in columns.split(',').map(str::trim) {
            all.push((
                Patterns::parse(KEY, tables)?,
                column.to_owned(),
                Patterns::parse(KEY, column)?,
            ));
        }
    }
    Ok(all)
}

fn identities(config: &Config) -> Result<Vec<(Patterns, String)>, Finding> {
    const KEY: &str = "replica.identity.autoset.values";
    let identity = |entry: &String| {
        let wrong = || {
            Finding::new(
                KEY,
                format!("has `{entry}`; write it as in public.orders:FULL"),
            )
        };
        let (tables, identity) = entry.rsplit_once(':').ok_or_else(wrong)?;
        let (word, index) = identity
            .trim()
            .split_once(' ')
            .unwrap_or((identity.trim(), ""));
        let clause = match (word.to_ascii_uppercase(), index.trim()) {
            (word, "") if matches!(&*word, "DEFAULT" | "FULL" | "NOTHING") => word,
            (word, index) if word == "INDEX" && !index.is_empty() => {
                format!("USING INDEX {}", Flavor::Postgres.quote(index))
            }
            _ => return Err(wrong()),
        };
        Ok((Patterns::parse(KEY, tables)?, clause))
    };
    config.list(KEY).iter().map(identity).collect()
}

fn snapshot_queries(config: &Config) -> Result<HashMap<String, String>, Finding> {
    const KEY: &str = "snapshot.select.statement.overrides";
    let queries = config.with_prefix("snapshot.select.statement.overrides.");
    if let Some(table) = queries
        .keys()
        .find(|table| !config.list(KEY).contains(table))
    {
        return Err(Finding::new(
            KEY,
            format!("must name `{table}`, or its query is not used"),
        ));
    }

    let query = |table: &String| {
        let missing = || {
            Finding::new(
                KEY,
                format!("names `{table}`; put its query into {KEY}.{table}"),
            )
        };
        Ok((
            table.replace('"', ""),
            queries.get(table).ok_or_else(missing)?.clone(),
        ))
    };
    config.list(KEY).iter().map(query).collect()
}

fn snapshot_requests(config: &Config) -> Result<Vec<(String, u64)>, Finding> {
    const KEY: &str = "mainstem.snapshot.requests";
    let parse = |entry: &String| {
        entry
            .rsplit_once('@')
            .and_then(|(table, number)| Some((table.to_owned(), number.parse().ok()?)))
            .ok_or_else(|| Finding::new(KEY, format!("has `{entry}`; write it as public.orders@1")))
    };
    config.list(KEY).iter().map(parse).collect()
}

fn signal_table(name: &str) -> Result<TableId, Finding> {
    let wrong = || {
        Finding::new(
            "signal.data.collection",
            "must have two parts, as in public.signals",
        )
    };
    name.replace('"', "")
        .split_once('.')
        .map(|(namespace, name)| TableId::new(namespace, name))
        .ok_or_else(wrong)
}
