//! Log levels, which can change while the process runs.
//!
//! A logger is a target of `tracing`: the path of a crate or of one of its modules. Without a level
//! of its own, it has that of the longest name with which its name begins, and finally that of
//! `root`. Levels have Kafka's names. At `FATAL`, nothing is written, because there are no log lines
//! of that level.
//!
//! The audit log is no logger: its lines pass at every level.
//!
//! A restart resets the levels to the filter. Sources: KIP-412 (log levels through the admin
//! client).

use crate::audit;
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::OnceLock,
};
use tracing_subscriber::{
    Registry,
    filter::{LevelFilter, Targets},
    reload,
};

/// Kafka's name for the logger above all others.
pub const ROOT_LOGGER: &str = "root";

/// The crates of a server that write log lines. `interop/tools/answers/configs.txt` lists them, too.
const LOGGERS: [&str; 35] = [
    "mainstem_broker",
    "mainstem_bucket",
    "mainstem_client",
    "mainstem_connect",
    "mainstem_connect_sql",
    "mainstem_connector_support",
    "mainstem_connectors",
    "mainstem_console",
    "mainstem_database_connectors",
    "mainstem_file_io",
    "mainstem_files",
    "mainstem_host",
    "mainstem_http_connectors",
    "mainstem_iceberg_sink",
    "mainstem_ksql",
    "mainstem_ksql_topology",
    "mainstem_mirror_connectors",
    "mainstem_mongodb_connectors",
    "mainstem_quorum",
    "mainstem_registry",
    "mainstem_schema",
    "mainstem_sql",
    "mainstem_sql_catalog",
    "mainstem_sql_relations",
    "mainstem_sql_runtime",
    "mainstem_sql_statements",
    "mainstem_sql_views",
    "mainstem_storage",
    "mainstem_streams",
    "mainstem_table",
    "mainstem_tier",
    "mainstem_transport",
    "mainstem_wasm",
    "mainstem_web",
    "openraft",
];

/// The logger of the lines that Connect's plug-ins in Java write.
const JAVA_LOGGER: &str = "java";

/// The logger of warnings about the filter itself, which that filter must not hide.
pub(crate) const FILTER_LOGGER: &str = "mainstem_telemetry::filter";

/// Returns the names in a filter that select none of our loggers.
pub(crate) fn unmatched_names(filter: &Targets) -> Vec<String> {
    let names = filter.iter().map(|(name, _)| name);
    names
        .filter(|name| !selects_a_logger(name))
        .map(str::to_owned)
        .collect()
}

/// A name selects all crates whose names begin with it, or modules of one crate.
fn selects_a_logger(name: &str) -> bool {
    let mut loggers = LOGGERS.into_iter().chain([JAVA_LOGGER, audit::TARGET]);
    match name.split_once("::") {
        Some((crate_name, _)) => loggers.any(|logger| logger == crate_name),
        None => loggers.any(|logger| logger.starts_with(name)),
    }
}

/// How much a logger writes, with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Nothing.
    Off,
    /// Nothing, because no line has this level.
    Fatal,
    /// Failures.
    Error,
    /// Also what may need attention.
    Warn,
    /// Also important events.
    Info,
    /// Also details for diagnosis.
    Debug,
    /// Everything.
    Trace,
}

impl LogLevel {
    /// The levels that a client can set. Like in Kafka, `OFF` is only shown.
    const SETTABLE: [Self; 6] = [
        Self::Debug,
        Self::Error,
        Self::Fatal,
        Self::Info,
        Self::Trace,
        Self::Warn,
    ];

    /// Returns Kafka's name, such as `WARN`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Off => "OFF",
            Self::Fatal => "FATAL",
            Self::Error => "ERROR",
            Self::Warn => "WARN",
            Self::Info => "INFO",
            Self::Debug => "DEBUG",
            Self::Trace => "TRACE",
        }
    }

    /// Parses the exact name of a level.
    pub fn parse(name: &str) -> Option<Self> {
        Self::SETTABLE
            .into_iter()
            .find(|level| level.name() == name)
    }

    fn filter(self) -> LevelFilter {
        match self {
            Self::Off | Self::Fatal => LevelFilter::OFF,
            Self::Error => LevelFilter::ERROR,
            Self::Warn => LevelFilter::WARN,
            Self::Info => LevelFilter::INFO,
            Self::Debug => LevelFilter::DEBUG,
            Self::Trace => LevelFilter::TRACE,
        }
    }

    fn of(filter: LevelFilter) -> Self {
        let levels = [
            Self::Off,
            Self::Error,
            Self::Warn,
            Self::Info,
            Self::Debug,
            Self::Trace,
        ];
        levels
            .into_iter()
            .find(|level| level.filter() == filter)
            .expect("tracing has no other levels")
    }
}

/// Why a level cannot be changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoggerError {
    /// No logger has this name.
    #[error("the logger `{0}` does not exist")]
    Unknown(String),
    /// The level of the root logger cannot be removed.
    #[error("the level of the logger `{ROOT_LOGGER}` can be changed, but not removed")]
    Root,
}

/// The levels of all loggers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Levels {
    root: LogLevel,
    own: BTreeMap<String, LogLevel>,
    known: BTreeSet<String>,
}

impl Levels {
    pub(crate) fn new(filter: &Targets) -> Self {
        let mut own: BTreeMap<_, _> = filter
            .iter()
            .map(|(target, level)| (target.to_owned(), LogLevel::of(level)))
            .collect();
        own.remove(audit::TARGET);
        let known = LOGGERS
            .iter()
            .map(|name| (*name).to_owned())
            .chain(own.keys().cloned())
            .collect();
        Self {
            root: LogLevel::of(filter.default_level().unwrap_or(LevelFilter::OFF)),
            own,
            known,
        }
    }

    pub(crate) fn filter(&self) -> Targets {
        let own = self
            .own
            .iter()
            .map(|(name, level)| (name.clone(), level.filter()));

        Targets::new()
            .with_default(self.root.filter())
            .with_targets(own)
            .with_target(FILTER_LOGGER, LevelFilter::WARN)
            .with_target(audit::TARGET, LevelFilter::INFO)
    }

    /// Returns the level of the longest name with which `logger` begins.
    fn level_of(&self, logger: &str) -> LogLevel {
        self.own
            .iter()
            .filter(|(name, _)| logger.starts_with(name.as_str()))
            .max_by_key(|(name, _)| name.len())
            .map_or(self.root, |(_, level)| *level)
    }

    /// Returns the level that counts for each logger.
    fn effective(&self) -> BTreeMap<String, LogLevel> {
        let all = self
            .known
            .iter()
            .map(|name| (name.clone(), self.level_of(name)));
        all.chain([(ROOT_LOGGER.to_owned(), self.root)]).collect()
    }

    /// Returns the levels after some changes. `None` removes the logger's own level.
    fn altered(&self, changes: &[(String, Option<LogLevel>)]) -> Result<Self, LoggerError> {
        let mut altered = self.clone();
        for (name, level) in changes {
            match level {
                _ if name != ROOT_LOGGER && !self.known.contains(name) => {
                    return Err(LoggerError::Unknown(name.clone()));
                }
                Some(level) if name == ROOT_LOGGER => altered.root = *level,
                Some(level) => drop(altered.own.insert(name.clone(), *level)),
                None if name == ROOT_LOGGER => return Err(LoggerError::Root),
                None => drop(altered.own.remove(name)),
            }
        }
        Ok(altered)
    }
}

pub(crate) struct Running {
    pub(crate) levels: Mutex<Levels>,
    pub(crate) handle: reload::Handle<Targets, Registry>,
}

/// Set when logging has started.
pub(crate) static RUNNING: OnceLock<Running> = OnceLock::new();

/// Returns the level of each logger. Empty if this process has not called
/// [`start_logging`](crate::start_logging).
pub fn log_levels() -> BTreeMap<String, LogLevel> {
    RUNNING
        .get()
        .map(|running| running.levels.lock().effective())
        .unwrap_or_default()
}

/// Changes levels, either all of them or none. `None` removes the logger's own level. With
/// `try_only`, nothing is changed.
pub fn alter_log_levels(
    changes: &[(String, Option<LogLevel>)],
    try_only: bool,
) -> Result<(), LoggerError> {
    let Some(running) = RUNNING.get() else {
        return changes
            .first()
            .map_or(Ok(()), |(name, _)| Err(LoggerError::Unknown(name.clone())));
    };
    let mut levels = running.levels.lock();
    let altered = levels.altered(changes)?;
    if !try_only && altered != *levels {
        // This fails only if the subscriber is gone. Then there is nothing to filter.
        let _ = running.handle.reload(altered.filter());
        *levels = altered;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use LogLevel::{Debug, Fatal, Info, Off, Trace, Warn};
    use std::path::Path;

    /// Plays changes on a filter; the levels of `root`, `mainstem_broker` and `openraft`, or the
    /// error.
    #[track_caller]
    fn check(
        filter: &str,
        changes: &[(&str, Option<LogLevel>)],
        expected: &Result<[LogLevel; 3], LoggerError>,
    ) {
        let levels = Levels::new(&filter.parse().expect("a filter"));
        let changes: Vec<_> = changes
            .iter()
            .map(|(name, level)| ((*name).to_owned(), *level))
            .collect();
        let found = levels.altered(&changes).map(|altered| {
            let all = altered.effective();
            ["root", "mainstem_broker", "openraft"].map(|name| all[name])
        });
        assert_eq!(&found, expected, "{filter} {changes:?}");
    }

    #[test]
    fn levels_are_set_and_removed() {
        check("info,openraft=warn", &[], &Ok([Info, Info, Warn]));
        check("openraft=warn", &[], &Ok([Off, Off, Warn]));
        check("info", &[("root", Some(Debug))], &Ok([Debug, Debug, Debug]));
        check(
            "info",
            &[("mainstem_broker", Some(Trace)), ("openraft", Some(Fatal))],
            &Ok([Info, Trace, Fatal]),
        );
        check(
            "info,openraft=warn",
            &[("openraft", None)],
            &Ok([Info, Info, Info]),
        );
        check(
            "info,main=warn",
            &[("mainstem_broker", None)],
            &Ok([Info, Warn, Info]),
        );
        check(
            "info",
            &[("mainstem_broker", None)],
            &Ok([Info, Info, Info]),
        );
        check("info", &[("root", None)], &Err(LoggerError::Root));
        check(
            "info",
            &[("nobody", Some(Debug))],
            &Err(LoggerError::Unknown("nobody".to_owned())),
        );
        check(
            "info",
            &[("nobody", None)],
            &Err(LoggerError::Unknown("nobody".to_owned())),
        );
    }

    #[test]
    fn the_filter_does_what_the_levels_say() {
        let levels = Levels::new(
            &"info,mainstem_broker=debug,openraft=off"
                .parse()
                .expect("a filter"),
        );
        let filter = levels.filter();

        for (target, level, passes) in [
            ("mainstem_broker::coordinators", tracing::Level::DEBUG, true),
            ("mainstem_broker", tracing::Level::TRACE, false),
            ("mainstem_storage", tracing::Level::INFO, true),
            ("mainstem_storage", tracing::Level::DEBUG, false),
            ("openraft", tracing::Level::ERROR, false),
        ] {
            assert_eq!(
                filter.would_enable(target, &level),
                passes,
                "{target} {level}"
            );
        }
    }

    #[test]
    fn names_that_match_no_crate_are_found() {
        for (filter, unmatched) in [
            ("info", None),
            ("mainstem=debug,java=off,mainstem_audit=info", None),
            ("mainstem_sql_runtime::commands=debug,openraft=warn", None),
            ("info,storage=debug", Some("storage")),
            ("mainstem_store::log=debug", Some("mainstem_store::log")),
            ("mainstem::sql=debug", Some("mainstem::sql")),
            ("debgu", Some("debgu")),
        ] {
            let found = unmatched_names(&filter.parse().expect("a filter"));
            assert_eq!(found, Vec::from_iter(unmatched), "{filter}");
        }
    }

    #[test]
    fn no_filter_hides_the_warnings_about_it() {
        let levels = Levels::new(&"storage=debug".parse().expect("a filter"));
        let filter = levels.filter();
        assert!(filter.would_enable(FILTER_LOGGER, &tracing::Level::WARN));
    }

    #[test]
    fn no_level_filters_the_audit_log() {
        for filter in ["off", "info,mainstem=off", "info,mainstem_audit=off"] {
            let levels = Levels::new(&filter.parse().expect("a filter"));
            let levels = levels
                .altered(&[("root".to_owned(), Some(Fatal))])
                .expect("root exists");
            assert!(
                levels
                    .filter()
                    .would_enable(audit::TARGET, &tracing::Level::INFO),
                "{filter}"
            );
            check(
                filter,
                &[(audit::TARGET, Some(Fatal))],
                &Err(LoggerError::Unknown(audit::TARGET.to_owned())),
            );
        }
    }

    #[test]
    fn names_are_kafkas() {
        for level in LogLevel::SETTABLE {
            assert_eq!(LogLevel::parse(level.name()), Some(level));
        }
        assert_eq!(
            [
                LogLevel::parse("OFF"),
                LogLevel::parse("info"),
                LogLevel::parse("")
            ],
            [None; 3]
        );
    }

    #[test]
    fn every_crate_that_writes_log_lines_is_a_logger() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR"))
            .ancestors()
            .nth(2)
            .expect("the folder of all crates");
        let mut folders = vec![crates.to_owned()];
        while let Some(folder) = folders.pop() {
            let Ok(manifest) = std::fs::read_to_string(folder.join("Cargo.toml")) else {
                let group = std::fs::read_dir(folder).expect("a group of crates");
                folders.extend(group.map(|entry| entry.expect("a crate").path()));
                continue;
            };

            let name = folder
                .file_name()
                .expect("a name")
                .to_string_lossy()
                .into_owned();

            // No server has simulations in it.
            let is_apart = ["telemetry", "simulation"].contains(&name.as_str());
            if manifest.contains("\ntracing.workspace") && !is_apart {
                let logger = format!("mainstem_{name}");
                assert!(LOGGERS.contains(&logger.as_str()), "{logger}");
            }
        }
    }
}
