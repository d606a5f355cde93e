mod output;

use crate::loggers::{FILTER_LOGGER, Levels, RUNNING, Running, unmatched_names};
use output::Output;
use parking_lot::Mutex;
use std::{
    fs::{File, OpenOptions},
    io,
    path::PathBuf,
};
use tracing::Level;
use tracing_subscriber::{
    filter::{LevelFilter, ParseError, Targets},
    fmt,
    prelude::*,
    reload,
};

/// Where log lines go, and which ones are written.
#[derive(Clone, Debug, Default)]
pub struct LogOptions {
    /// The level for everything, and other levels for some crates: `info`, or
    /// `info,mainstem_broker=debug`. Without it, the environment variable `MAINSTEM_LOG` or
    /// `RUST_LOG` counts. The default is `info`. The Raft library writes only errors, unless the
    /// filter names `openraft`.
    pub filter: Option<String>,
    /// The file for log lines. Without it, they go to standard error.
    pub file: Option<PathBuf>,
}

/// Why logging cannot start.
#[derive(Debug, thiserror::Error)]
pub enum LoggingError {
    /// The log filter cannot be parsed.
    #[error("the log filter `{filter}` is not valid")]
    Filter {
        /// The filter as it was given.
        filter: String,
        /// The cause.
        #[source]
        source: ParseError,
    },
    /// The log file cannot be opened.
    #[error("cannot open the log file {}", .path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Logging has already started.
    #[error("logging has already started")]
    AlreadyStarted,
}

const DEFAULT_FILTER: &str = "info";
/// The crate whose lines are long, and of use only to people who work on the quorum.
const RAFT_LIBRARY: &str = "openraft";

/// Starts logging. It can be called once in each process.
///
/// The lines of the audit log go to a file of their own if the environment variable
/// `MAINSTEM_AUDIT_FILE` names one.
pub fn start_logging(options: &LogOptions) -> Result<(), LoggingError> {
    let filter = options
        .filter
        .clone()
        .or_else(filter_of_environment)
        .unwrap_or_else(|| DEFAULT_FILTER.to_owned());
    let targets: Targets = filter
        .parse()
        .map_err(|source| LoggingError::Filter { filter, source })?;

    let audit_file = std::env::var_os("MAINSTEM_AUDIT_FILE").filter(|path| !path.is_empty());
    start(
        levels(targets.clone()),
        Output {
            file: open(options.file.clone())?,
            audit_file: open(audit_file.map(PathBuf::from))?,
        },
    )?;

    warn_of_ineffective_parts(&targets);
    Ok(())
}

fn warn_of_ineffective_parts(filter: &Targets) {
    let lowers_audit_level = filter
        .iter()
        .any(|(target, level)| target == crate::audit::TARGET && level < LevelFilter::INFO);
    if lowers_audit_level {
        tracing::warn!(
            target: FILTER_LOGGER,
            "the log filter has no effect on the audit log; MAINSTEM_AUDIT_FILE sends its lines \
             to another file"
        );
    }

    for name in unmatched_names(filter) {
        tracing::warn!(
            target: FILTER_LOGGER,
            "`{name}` in the log filter matches no crate of Mainstem; write a name as log lines \
             show it, such as `mainstem_storage=debug`"
        );
    }
}

fn open(path: Option<PathBuf>) -> Result<Option<Mutex<File>>, LoggingError> {
    let Some(path) = path else { return Ok(None) };
    let opened = OpenOptions::new().create(true).append(true).open(&path);
    Ok(Some(Mutex::new(
        opened.map_err(|source| LoggingError::File { path, source })?,
    )))
}

/// Without a level of its own, the Raft library is limited to errors: a lost controller is one line
/// of `quorum`, and many of this library.
fn levels(mut targets: Targets) -> Levels {
    let has_own_level = targets
        .iter()
        .any(|(target, _)| target.starts_with(RAFT_LIBRARY));
    if !has_own_level && targets.would_enable(RAFT_LIBRARY, &Level::WARN) {
        targets = targets.with_target(RAFT_LIBRARY, LevelFilter::ERROR);
    }
    Levels::new(&targets)
}

fn start(levels: Levels, output: Output) -> Result<(), LoggingError> {
    let (filter, handle) = reload::Layer::new(levels.filter());
    let lines = fmt::layer().with_writer(output);
    let started = tracing_subscriber::registry()
        .with(filter)
        .with(lines)
        .try_init();
    started.map_err(|_| LoggingError::AlreadyStarted)?;
    // `try_init` succeeds only once, so this does too.
    let _ = RUNNING.set(Running {
        levels: levels.into(),
        handle,
    });
    Ok(())
}

fn filter_of_environment() -> Option<String> {
    ["MAINSTEM_LOG", "RUST_LOG"]
        .iter()
        .find_map(|name| std::env::var(name).ok())
        .filter(|filter| !filter.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_raft_library_is_quiet_unless_it_is_named() {
        for (filter, expected) in [
            ("info", "info,openraft=error"),
            (
                "info,mainstem_storage=debug",
                "info,mainstem_storage=debug,openraft=error",
            ),
            ("debug", "debug,openraft=error"),
            ("error", "error"),
            (
                "warn,mainstem_broker=info",
                "warn,mainstem_broker=info,openraft=error",
            ),
            ("info,openraft=debug", "info,openraft=debug"),
        ] {
            assert_eq!(
                levels(filter.parse().unwrap()),
                Levels::new(&expected.parse().unwrap()),
                "{filter}"
            );
        }
    }
}
