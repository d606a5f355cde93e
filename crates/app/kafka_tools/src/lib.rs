//! Kafka's own command-line tools by their names, flags and output: `mainstem kafka-topics --list`,
//! or the same through a link called `kafka-topics` or `kafka-topics.sh`.
//!
//! Scripts are the users, so what they see is Kafka's: the flags of Kafka 4.4 with the older names
//! that it still takes (KIP-1147), the text on standard output, exit code 0 or 1. Errors are
//! printed as one line on standard error, without Java's stack traces.
//!
//! One file per tool; `options` and `subcommands` read the two kinds of command lines that Kafka
//! has.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

// For its macros.
#[macro_use]
extern crate terminal;

mod acls;
mod broker_api_versions;
mod client;
mod client_metrics;
mod cluster;
mod configs;
mod console_consumer;
mod console_producer;
mod console_share_consumer;
mod consumer_groups;
mod consumer_perf;
mod delegation_tokens;
mod delete_records;
mod dump_log;
mod e2e_latency;
mod errors;
mod features;
pub mod files;
mod get_offsets;
mod group_tools;
mod groups;
pub mod internal_topics;
mod leader_election;
mod log_dirs;
mod metadata_quorum;
mod options;
mod page;
mod producer_perf;
mod reassign_partitions;
mod removed_options;
mod render;
mod run_class;
mod share_groups;
mod storage;
mod streams_groups;
mod streams_reset;
mod subcommands;
mod topics;
mod transactions;
mod verifiable;
mod verifiable_consumer;
mod verifiable_producer;
mod zookeeper_shell;

use options::Options;
pub use page::page;
use std::{
    ffi::OsString,
    fmt, fs, io,
    path::{Path, PathBuf},
    pin::Pin,
    process::ExitCode,
};
pub use storage::{format_with_credentials, format_with_records};
use subcommands::Program;

/// One of Kafka's command-line tools.
pub struct Tool {
    name: &'static str,
    syntax: Syntax,
    run: fn(&[String]) -> Outcome,
}

impl fmt::Debug for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The syntax of a tool's command line.
enum Syntax {
    Options(&'static Options),
    Program(&'static Program),
}

const TOOLS: &[Tool] = &[
    Tool {
        name: "kafka-acls",
        syntax: Syntax::Options(&acls::OPTIONS),
        run: acls::run,
    },
    Tool {
        name: "kafka-broker-api-versions",
        syntax: Syntax::Options(&broker_api_versions::OPTIONS),
        run: broker_api_versions::run,
    },
    Tool {
        name: "kafka-client-metrics",
        syntax: Syntax::Options(&client_metrics::OPTIONS),
        run: client_metrics::run,
    },
    Tool {
        name: "kafka-cluster",
        syntax: Syntax::Program(&cluster::PROGRAM),
        run: cluster::run,
    },
    Tool {
        name: "kafka-configs",
        syntax: Syntax::Options(&configs::OPTIONS),
        run: configs::run,
    },
    Tool {
        name: "kafka-console-consumer",
        syntax: Syntax::Options(&console_consumer::OPTIONS),
        run: console_consumer::run,
    },
    Tool {
        name: "kafka-console-producer",
        syntax: Syntax::Options(&console_producer::OPTIONS),
        run: console_producer::run,
    },
    Tool {
        name: "kafka-console-share-consumer",
        syntax: Syntax::Options(&console_share_consumer::OPTIONS),
        run: console_share_consumer::run,
    },
    Tool {
        name: "kafka-consumer-groups",
        syntax: Syntax::Options(&consumer_groups::OPTIONS),
        run: consumer_groups::run,
    },
    Tool {
        name: "kafka-consumer-perf-test",
        syntax: Syntax::Options(&consumer_perf::OPTIONS),
        run: consumer_perf::run,
    },
    Tool {
        name: "kafka-delegation-tokens",
        syntax: Syntax::Options(&delegation_tokens::OPTIONS),
        run: delegation_tokens::run,
    },
    Tool {
        name: "kafka-delete-records",
        syntax: Syntax::Options(&delete_records::OPTIONS),
        run: delete_records::run,
    },
    Tool {
        name: "kafka-dump-log",
        syntax: Syntax::Options(&dump_log::OPTIONS),
        run: dump_log::run,
    },
    Tool {
        name: "kafka-e2e-latency",
        syntax: Syntax::Options(&e2e_latency::OPTIONS),
        run: e2e_latency::run,
    },
    Tool {
        name: "kafka-features",
        syntax: Syntax::Program(&features::PROGRAM),
        run: features::run,
    },
    Tool {
        name: "kafka-get-offsets",
        syntax: Syntax::Options(&get_offsets::OPTIONS),
        run: get_offsets::run,
    },
    Tool {
        name: "kafka-groups",
        syntax: Syntax::Options(&groups::OPTIONS),
        run: groups::run,
    },
    Tool {
        name: "kafka-leader-election",
        syntax: Syntax::Options(&leader_election::OPTIONS),
        run: leader_election::run,
    },
    Tool {
        name: "kafka-log-dirs",
        syntax: Syntax::Options(&log_dirs::OPTIONS),
        run: log_dirs::run,
    },
    Tool {
        name: "kafka-metadata-quorum",
        syntax: Syntax::Program(&metadata_quorum::PROGRAM),
        run: metadata_quorum::run,
    },
    Tool {
        name: "kafka-producer-perf-test",
        syntax: Syntax::Program(&producer_perf::PROGRAM),
        run: producer_perf::run,
    },
    Tool {
        name: "kafka-reassign-partitions",
        syntax: Syntax::Options(&reassign_partitions::OPTIONS),
        run: reassign_partitions::run,
    },
    Tool {
        name: "kafka-run-class",
        syntax: Syntax::Options(&run_class::OPTIONS),
        run: run_class::run,
    },
    Tool {
        name: "kafka-share-groups",
        syntax: Syntax::Options(&share_groups::OPTIONS),
        run: share_groups::run,
    },
    Tool {
        name: "kafka-storage",
        syntax: Syntax::Program(&storage::PROGRAM),
        run: storage::run,
    },
    Tool {
        name: "kafka-streams-application-reset",
        syntax: Syntax::Options(&streams_reset::OPTIONS),
        run: streams_reset::run,
    },
    Tool {
        name: "kafka-streams-groups",
        syntax: Syntax::Options(&streams_groups::OPTIONS),
        run: streams_groups::run,
    },
    Tool {
        name: "kafka-topics",
        syntax: Syntax::Options(&topics::OPTIONS),
        run: topics::run,
    },
    Tool {
        name: "kafka-transactions",
        syntax: Syntax::Program(&transactions::PROGRAM),
        run: transactions::run,
    },
    Tool {
        name: "kafka-verifiable-consumer",
        syntax: Syntax::Program(&verifiable_consumer::PROGRAM),
        run: verifiable_consumer::run,
    },
    Tool {
        name: "kafka-verifiable-producer",
        syntax: Syntax::Program(&verifiable_producer::PROGRAM),
        run: verifiable_producer::run,
    },
    Tool {
        name: "zookeeper-shell",
        syntax: Syntax::Options(&zookeeper_shell::OPTIONS),
        run: zookeeper_shell::run,
    },
];

/// The release whose command lines these are.
pub const KAFKA_VERSION: &str = "4.4.0";

type Outcome = Result<(), Stop>;

/// Why a tool exits early.
#[derive(Debug, PartialEq, Eq)]
enum Stop {
    /// Exits with this code without printing: the message has already been shown.
    Quietly(u8),
    /// A line for standard error; exit code 1.
    Failed(String),
    /// A message and the usage text, for standard error; exit code 1.
    Usage {
        message: String,
        usage: String,
    },
    Version,
}

impl Stop {
    fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }

    /// Returns the error message.
    fn message(&self) -> &str {
        match self {
            Self::Failed(message) | Self::Usage { message, .. } => message,
            Self::Quietly(_) | Self::Version => "",
        }
    }

    fn report(self) -> ExitCode {
        match self {
            Self::Quietly(code) => return ExitCode::from(code),
            Self::Failed(message) => complain!("{message}"),
            Self::Usage { message, usage } => complain!("{message}\n{usage}"),
            Self::Version => {
                tell!("{KAFKA_VERSION}");
                return ExitCode::SUCCESS;
            }
        }
        ExitCode::FAILURE
    }
}

impl From<::client::Error> for Stop {
    fn from(error: ::client::Error) -> Self {
        Self::Failed(errors::message(&error))
    }
}

impl From<io::Error> for Stop {
    /// An error of standard output. A closed pipe ends the tool without a message.
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::Quietly(0),
            _ => Self::Failed(format!("cannot write to standard output: {error}")),
        }
    }
}

/// Returns the tool that the program's name or its first argument names, and the tool's arguments.
pub fn requested(
    words: impl IntoIterator<Item = OsString>,
) -> Option<(&'static Tool, Vec<String>)> {
    let mut words = words
        .into_iter()
        .map(|word| word.to_string_lossy().into_owned());
    let program = words.next()?;
    let tool = find(Path::new(&program).file_name()?.to_str()?).or_else(|| find(&words.next()?))?;
    Some((tool, words.collect()))
}

fn find(name: &str) -> Option<&'static Tool> {
    let name = name.strip_suffix(".sh").unwrap_or(name);
    TOOLS.iter().find(|tool| tool.name == name)
}

impl Tool {
    /// Runs the tool, prints its error if it fails, and returns its exit code.
    pub fn run(&self, arguments: &[String]) -> ExitCode {
        match removed_options::run(self, arguments) {
            Ok(()) => ExitCode::SUCCESS,
            Err(stop) => stop.report(),
        }
    }
}

/// Makes a link to this program for every tool and for these scripts, under the name with `.sh`
/// too. What is there already and is not such a link stays, and fails the call. On Windows they are
/// `.bat` files.
pub fn link(program: &Path, folder: &Path, scripts: &[&str]) -> io::Result<Vec<PathBuf>> {
    fs::create_dir_all(folder)?;
    let mut links = Vec::new();
    for tool in TOOLS
        .iter()
        .map(|tool| tool.name)
        .chain(scripts.iter().copied())
    {
        match host::process::create_aliases(program, folder, tool) {
            // Kafka's own script runs any class, and its other scripts need it.
            Err(error)
                if tool == "kafka-run-class" && error.kind() == io::ErrorKind::AlreadyExists => {}
            aliases => links.extend(aliases?),
        }
    }
    Ok(links)
}

/// Connections have a thread beside the tool's own, so that a tool that never waits does not hold
/// them up.
fn block_on(tool: impl Future<Output = Outcome>) -> Outcome {
    block_on_boxed(Box::pin(tool))
}

/// Not generic, so that the runtime's code is compiled once for all tools.
fn block_on_boxed(tool: Pin<Box<dyn Future<Output = Outcome> + '_>>) -> Outcome {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(|error| Stop::Failed(format!("cannot start the runtime: {error}")))?;
    let outcome = runtime.block_on(tool);
    // A thread may still be reading standard input.
    runtime.shutdown_background();
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tool_is_found_by_either_name() {
        for (line, expected) in [
            (
                "mainstem kafka-topics --list",
                Some(("kafka-topics", vec!["--list"])),
            ),
            (
                "mainstem kafka-topics.sh --list",
                Some(("kafka-topics", vec!["--list"])),
            ),
            (
                "/opt/kafka/bin/kafka-topics.sh --list",
                Some(("kafka-topics", vec!["--list"])),
            ),
            ("kafka-topics", Some(("kafka-topics", vec![]))),
            ("mainstem topic list", None),
            ("mainstem", None),
            ("", None),
        ] {
            let words = line
                .split(' ')
                .filter(|word| !word.is_empty())
                .map(OsString::from);
            let found = requested(words).map(|(tool, rest)| (tool.name, rest));
            let expected =
                expected.map(|(name, rest)| (name, rest.into_iter().map(str::to_owned).collect()));
            assert_eq!(found, expected, "{line}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn links_are_made_again_and_files_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let program = Path::new("/usr/bin/mainstem");
        let scripts = ["kafka-server-start"];
        let all = 2 * (TOOLS.len() + scripts.len());
        assert_eq!(link(program, folder.path(), &scripts).unwrap().len(), all);
        assert_eq!(link(program, folder.path(), &scripts).unwrap().len(), all);
        let of_java = folder.path().join("kafka-run-class.sh");
        fs::remove_file(&of_java).unwrap();
        fs::write(&of_java, "java").unwrap();
        link(program, folder.path(), &scripts).unwrap();
        assert_eq!(fs::read_to_string(&of_java).unwrap(), "java");

        let first = folder.path().join("kafka-topics.sh");
        assert_eq!(fs::read_link(&first).unwrap(), program);
        fs::remove_file(&first).unwrap();
        fs::write(&first, "mine").unwrap();
        assert!(link(program, folder.path(), &scripts).is_err());
        assert_eq!(fs::read_to_string(&first).unwrap(), "mine");
    }
}
