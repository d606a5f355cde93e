//! What the settings of a source mean.

use super::{Access, optional};
use crate::{
    database::{
        address::Dialect,
        cell::Granularity,
        column::{Mapping, NumericMapping},
        driver::Error as DatabaseError,
        names::{Selection, TableName, matches, pattern, split_list},
    },
    jdbc::select::Order,
};
use connect_api::{config_def::Config, connector::Finding};
use java::regex::AnchoredPattern;
use std::time::Duration;

#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) access: Access,
    pub(crate) mode: Mode,
    pub(crate) query: Option<String>,
    pub(crate) suffix: String,
    pub(crate) selection: Selection,
    pub(crate) catalog_pattern: Option<String>,
    pub(crate) schema_pattern: Option<String>,
    pub(crate) table_types: Vec<String>,
    pub(crate) incrementing: Columns,
    pub(crate) timestamps: Columns,
    /// Milliseconds since 1970; `None` begins with the oldest row.
    pub(crate) timestamp_initial: Option<i64>,
    /// How long a row is held back after it was first seen.
    pub(crate) delay: Duration,
    /// How many microseconds the time of a row may be in the future.
    pub(crate) ahead: i64,
    /// Whether rows wait for open transactions that may add earlier ones.
    pub(crate) waits_for_others: bool,
    pub(crate) validate_non_null: bool,
    pub(crate) fails_on_restore: bool,
    pub(crate) mapping: Mapping,
    pub(crate) topic_prefix: String,
    /// Whether transformations can change the names of topics.
    is_renamed: bool,
    pub(crate) batch_rows: usize,
    pub(crate) poll_interval: Duration,
    pub(crate) table_poll_interval: Duration,
    /// The tables of a task, as the connector divided them.
    pub(crate) tables: Vec<TableName>,
    /// What the connector itself waits for. Its first task says so.
    pub(crate) awaited: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Bulk,
    Incrementing,
    Timestamp,
    TimestampIncrementing,
}

impl Mode {
    pub(super) const NAMES: &[&str] = &[
        "",
        "bulk",
        "timestamp",
        "incrementing",
        "timestamp+incrementing",
    ];

    pub(crate) fn has_timestamp(self) -> bool {
        matches!(self, Self::Timestamp | Self::TimestampIncrementing)
    }

    pub(crate) fn has_incrementing(self) -> bool {
        matches!(self, Self::Incrementing | Self::TimestampIncrementing)
    }
}

/// The columns that order the rows of each table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Columns {
    /// For all tables.
    names: Vec<String>,
    /// For tables that fit a pattern; the first one counts.
    by_table: Vec<(AnchoredPattern, Vec<String>)>,
}

impl Columns {
    /// Returns the columns of a table, or of the query.
    fn of(&self, table: Option<&TableName>) -> Result<Vec<String>, String> {
        let Some(table) = table else {
            return Ok(self.names.clone());
        };
        for (pattern, names) in &self.by_table {
            if matches(pattern, table)? {
                return Ok(names.clone());
            }
        }
        Ok(self.names.clone())
    }

    /// Reads `PATTERN:[a|b]`.
    fn parse(names: &[String], by_table: &[String]) -> Result<Self, String> {
        let entry = |text: &String| {
            let wrong =
                || format!("`{text}` is not of the form PATTERN:COLUMN or PATTERN:[COLUMN|COLUMN]");
            let (table, names) = text.rsplit_once(':').ok_or_else(wrong)?;
            let names = names.trim().trim_start_matches('[').trim_end_matches(']');
            let names: Vec<String> = names
                .split('|')
                .map(|name| name.trim().to_owned())
                .collect();
            if names.iter().any(String::is_empty) {
                Err(wrong())
            } else {
                Ok((pattern(table.trim())?, names))
            }
        };

        let names = names
            .iter()
            .filter(|name| !name.is_empty())
            .cloned()
            .collect();
        Ok(Self {
            names,
            by_table: by_table.iter().map(entry).collect::<Result<_, _>>()?,
        })
    }
}

impl Source {
    pub(crate) fn new(config: &Config) -> Result<Self, Finding> {
        let access = Access::new(config)?;
        let mode = match config.lowercase("mode").as_str() {
            "bulk" => Mode::Bulk,
            "incrementing" => Mode::Incrementing,
            "timestamp" => Mode::Timestamp,
            "timestamp+incrementing" => Mode::TimestampIncrementing,
            _ => {
                let message =
                    "must be one of bulk, incrementing, timestamp and timestamp+incrementing";
                return Err(Finding::new("mode", message));
            }
        };

        let is_renamed = config.settings().contains_key("transforms");
        if !is_renamed && !is_legal_in_topics(config.string("topic.prefix")) {
            let message = "can only have letters, digits, `.`, `_` and `-`, as it becomes the name of a \
                 topic";
            return Err(Finding::new("topic.prefix", message));
        }

        let masked = config
            .password("query.masked")
            .map(|query| query.reveal().to_owned());
        let query = optional(config, "query")
            .or(masked)
            .filter(|query| !query.trim().is_empty());
        let selection = selection(config)?;

        if query.is_some() && !(selection.whitelist.is_empty() && selection.include.is_empty()) {
            return Err(Finding::new(
                "query",
                "cannot be used together with a list of tables; leave one of the two out",
            ));
        }

        let columns = |mapping: &str, names: Vec<String>| {
            Columns::parse(&names, config.list(mapping))
                .map_err(|reason| Finding::new(mapping, reason))
        };
        let timestamps = config.list("timestamp.column.name").to_vec();
        let timestamps = columns("timestamp.columns.mapping", timestamps)?;

        if mode.has_timestamp() && timestamps.names.is_empty() && timestamps.by_table.is_empty() {
            return Err(Finding::new(
                "timestamp.column.name",
                "names no column, and this mode needs one",
            ));
        }

        let incrementing = optional(config, "incrementing.column.name")
            .into_iter()
            .collect();
        let incrementing = columns("incrementing.column.mapping", incrementing)?;
        if query.is_some() && mode.has_incrementing() && incrementing.names.is_empty() {
            return Err(Finding::new(
                "incrementing.column.name",
                "names no column, and a query needs one in this mode",
            ));
        }

        let numeric = match (
            config.optional_string("numeric.mapping"),
            config.boolean("numeric.precision.mapping"),
        ) {
            (Some(name), _) => NumericMapping::parse(&name.to_ascii_lowercase()),
            (None, true) => NumericMapping::PrecisionOnly,
            (None, false) => NumericMapping::None,
        };

        let delay = config.optional_int("timestamp.delay.interval.ms");
        let ahead = delay.map_or(0, |millis| {
            millis.min(0).saturating_neg().saturating_mul(1000)
        });
        let delay = delay.and_then(|millis| u64::try_from(millis).ok());
        let tables = config
            .settings()
            .get("tables")
            .map(|tables| split_list(tables))
            .unwrap_or_default();
        Ok(Self {
            mode,
            query,
            suffix: config.string("query.suffix").to_owned(),
            selection,
            catalog_pattern: optional(config, "catalog.pattern"),
            schema_pattern: optional(config, "schema.pattern"),
            table_types: config.list("table.types").to_vec(),
            incrementing,
            timestamps,
            timestamp_initial: config.optional_int("timestamp.initial"),
            delay: delay.map_or_else(|| usual_delay(mode), Duration::from_millis),
            ahead,
            waits_for_others: match access.address.dialect {
                Dialect::Postgres => true,
                // A delay is the choice of a user who cannot see the writers.
                Dialect::Mysql => delay.is_none(),
                Dialect::Sqlite => false,
            },
            fails_on_restore: config.boolean("mainstem.fail.on.restore"),
            validate_non_null: config.boolean("validate.non.null"),
            mapping: Mapping {
                numeric,
                granularity: Granularity::parse(&config.lowercase("timestamp.granularity")),
                zone: access.zone.clone(),
            },
            topic_prefix: config.string("topic.prefix").to_owned(),
            is_renamed,
            batch_rows: config.count("batch.max.rows"),
            poll_interval: config.millis("poll.interval.ms").unwrap_or_default(),
            table_poll_interval: config.millis("table.poll.interval.ms").unwrap_or_default(),
            tables: tables
                .iter()
                .map(|name| TableName::parse(access.address.dialect, name))
                .collect(),
            awaited: config.settings().get("tables.awaited").cloned(),
            access,
        })
    }

    /// Whether a table of this name can have a topic.
    pub(crate) fn may_be_topic(&self, table: &str) -> bool {
        self.is_renamed || is_legal_in_topics(table)
    }

    /// The columns that order the rows of a table. The database knows the incrementing one if
    /// nobody named it.
    pub(crate) fn order(&self, table: Option<&TableName>) -> Result<Order, DatabaseError> {
        let of = |columns: &Columns| columns.of(table).map_err(DatabaseError::permanent);
        Ok(Order {
            timestamps: if self.mode.has_timestamp() {
                of(&self.timestamps)?
            } else {
                Vec::new()
            },
            incrementing: of(&self.incrementing)?
                .into_iter()
                .next()
                .filter(|_| self.mode.has_incrementing()),
        })
    }
}

fn is_legal_in_topics(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'))
}

fn selection(config: &Config) -> Result<Selection, Finding> {
    let patterns = |key: &str| {
        let patterns = config.list(key).iter().filter(|text| !text.is_empty());
        patterns
            .map(|text| pattern(text).map_err(|reason| Finding::new(key, reason)))
            .collect::<Result<Vec<_>, _>>()
    };
    let selection = Selection {
        whitelist: config.list("table.whitelist").to_vec(),
        blacklist: config.list("table.blacklist").to_vec(),
        include: patterns("table.include.list")?,
        exclude: patterns("table.exclude.list")?,
    };

    if !selection.whitelist.is_empty() && !selection.blacklist.is_empty() {
        return Err(Finding::new(
            "table.blacklist",
            "cannot be used together with table.whitelist",
        ));
    }
    Ok(selection)
}

/// How long rows are held back unless a setting says it.
///
/// Times often have no fractions, so rows can share the newest one for a second.
fn usual_delay(mode: Mode) -> Duration {
    if mode.has_timestamp() {
        Duration::from_secs(1)
    } else {
        Duration::ZERO
    }
}
