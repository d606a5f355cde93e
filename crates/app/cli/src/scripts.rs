//! The names of Kafka's scripts that start and stop servers, and of those of ksqlDB and Confluent's
//! schema registry.
//!
//! `kafka-server-start FILE` runs `mainstem server FILE`, `connect-standalone` and
//! `connect-distributed` run `mainstem connect run`, and `ksql` runs `mainstem sql`.
//! `zookeeper-server-start` runs a controller, and the stop scripts end what their start scripts
//! have started.
use crate::{
    failure::{Exit, Failure},
    running::ServerKind,
};
use std::{
    env,
    ffi::{OsStr, OsString},
    fs::OpenOptions,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const START: &str = "kafka-server-start";
const STOP: &str = "kafka-server-stop";
const ZOOKEEPER: &str = "zookeeper-server-start";
const ZOOKEEPER_STOP: &str = "zookeeper-server-stop";

const CONNECT: &str = "connect-standalone";
const CONNECT_GROUP: &str = "connect-distributed";
const MIRROR: &str = "connect-mirror-maker";
const KSQL: &str = "ksql";
const KSQL_SERVER: &str = "ksql-server-start";
const KSQL_TEST: &str = "ksql-test-runner";
const REGISTRY: &str = "schema-registry-start";
const REGISTRY_STOP: &str = "schema-registry-stop";

/// The names of all scripts that are known here.
pub(crate) const NAMES: [&str; 12] = [
    START,
    STOP,
    CONNECT,
    CONNECT_GROUP,
    MIRROR,
    KSQL,
    KSQL_SERVER,
    KSQL_TEST,
    REGISTRY,
    REGISTRY_STOP,
    ZOOKEEPER,
    ZOOKEEPER_STOP,
];

/// What to do for the command line of a script.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Script {
    /// Run `mainstem` with these words.
    Server(Vec<OsString>),
    /// Run it in the background, with its output in a file of this name.
    Background(Vec<OsString>, &'static str),
    /// Stop the servers of this kind that the options select.
    Stop(ServerKind, Vec<OsString>),
    /// Print the version of Kafka, as its tools do.
    KafkaVersion,
    /// Fail, with this next step.
    Instead(&'static str),
}

/// Reads a command line that begins with the name of such a script, or has it as its first
/// argument.
pub(crate) fn requested(words: &[OsString]) -> Option<Script> {
    let name_of = |word: &OsString| {
        let name = Path::new(word)
            .file_name()
            .and_then(OsStr::to_str)?
            .to_owned();
        let name = name.strip_suffix(".sh").map_or(name.clone(), str::to_owned);
        NAMES.into_iter().find(|known| *known == name)
    };

    let (name, arguments) = match words {
        [program, rest @ ..] if name_of(program).is_some() => (name_of(program)?, rest),
        [_, first, rest @ ..] => (name_of(first)?, rest),
        _ => return None,
    };
    Some(match name {
        START if arguments == ["--version"] => Script::KafkaVersion,
        START => start(arguments, &["server", "--script=kafka"], "kafkaServer.out"),
        ZOOKEEPER => start(
            arguments,
            &["server", "--script=zookeeper"],
            "zookeeper.out",
        ),
        STOP => Script::Stop(ServerKind::Kafka, arguments.to_vec()),
        ZOOKEEPER_STOP => Script::Stop(ServerKind::Zookeeper, arguments.to_vec()),
        CONNECT => start(arguments, &["connect", "run"], "connectStandalone.out"),
        CONNECT_GROUP => start(
            arguments,
            &["connect", "run", "--in-group"],
            "connectDistributed.out",
        ),
        MIRROR => start(arguments, &["mirror"], "mirrorMaker.out"),
        KSQL => Script::Server(ksql(arguments)),
        KSQL_SERVER => start(arguments, &["sql", "server"], "ksql.out"),
        KSQL_TEST => start(arguments, &["sql", "test"], "ksql-test.out"),
        REGISTRY => start(arguments, &["registry", "server"], "schema-registry.out"),
        _ => Script::Instead(
            "stop a server with Ctrl-C, with SIGTERM, or through its service manager",
        ),
    })
}

/// ksqlDB's prompt has its dialect, and takes the server's address without an option.
fn ksql(arguments: &[OsString]) -> Vec<OsString> {
    let is_address = |word: &OsString| word.to_str().is_some_and(|word| word.starts_with("http"));
    let words = ["mainstem", "sql", "--dialect", "ksql"]
        .map(OsString::from)
        .into_iter();
    let rest = arguments.iter().flat_map(|word| {
        let option = is_address(word).then(|| OsString::from("--url"));
        option.into_iter().chain([word.clone()])
    });
    words.chain(rest).collect()
}

fn start(arguments: &[OsString], command: &[&str], log: &'static str) -> Script {
    let is_background = arguments.iter().any(|word| word == "-daemon");
    // `-loggc` is for a JVM.
    let rest = arguments
        .iter()
        .filter(|word| !["-daemon", "-loggc"].iter().any(|option| *word == option))
        .cloned();
    let words = ["mainstem"]
        .iter()
        .chain(command)
        .map(OsString::from)
        .chain(rest)
        .collect();
    if is_background {
        Script::Background(words, log)
    } else {
        Script::Server(words)
    }
}

/// Starts the server in a process group of its own, with its output in the file that Kafka's script
/// has for it.
pub(crate) fn run_in_background(words: &[OsString], log: &str) -> Result<(), Failure> {
    let folder = env::var_os("LOG_DIR").map_or_else(|| PathBuf::from("."), PathBuf::from);
    let log = folder.join(log);
    let failed =
        |what: String, error: std::io::Error| Failure::new(Exit::Other, format!("{what}: {error}"));
    let opened = std::fs::create_dir_all(&folder).and_then(|()| {
        let out = OpenOptions::new().create(true).append(true).open(&log)?;
        Ok((out.try_clone()?, out))
    });
    let (out, errors) =
        opened.map_err(|error| failed(format!("cannot write {}", log.display()), error))?;
    let program = env::current_exe()
        .map_err(|error| failed("cannot find the path of this program".to_owned(), error))?;
    let mut command = Command::new(program);
    command
        .args(&words[1..])
        .stdin(Stdio::null())
        .stdout(out)
        .stderr(errors);
    host::process::in_own_group(&mut command);

    let child = command
        .spawn()
        .map_err(|error| failed("cannot start the server".to_owned(), error))?;
    note!(
        "the server runs as process {}, and writes its output to {}",
        child.id(),
        log.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_known_by_name() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        for (line, expected) in [
            (
                "mainstem kafka-server-start s.properties",
                Some(Script::Server(words(
                    "mainstem server --script=kafka s.properties",
                ))),
            ),
            (
                "bin/kafka-server-start.sh -loggc s.properties --override node.id=2",
                Some(Script::Server(words(
                    "mainstem server --script=kafka s.properties --override node.id=2",
                ))),
            ),
            (
                "kafka-server-start.sh -daemon s",
                Some(Script::Background(
                    words("mainstem server --script=kafka s"),
                    "kafkaServer.out",
                )),
            ),
            (
                "connect-standalone.sh worker.properties file.json",
                Some(Script::Server(words(
                    "mainstem connect run worker.properties file.json",
                ))),
            ),
            (
                "connect-distributed.sh -daemon worker.properties",
                Some(Script::Background(
                    words("mainstem connect run --in-group worker.properties"),
                    "connectDistributed.out",
                )),
            ),
            (
                "ksql -e a http://localhost:8088",
                Some(Script::Server(words(
                    "mainstem sql --dialect ksql -e a --url http://localhost:8088",
                ))),
            ),
            (
                "ksql-server-start ksql-server.properties --queries-file q.sql",
                Some(Script::Server(words(
                    "mainstem sql server ksql-server.properties --queries-file q.sql",
                ))),
            ),
            ("mainstem server s.properties", None),
            ("mainstem", None),
            (
                "kafka-server-start.sh --version",
                Some(Script::KafkaVersion),
            ),
            (
                "zookeeper-server-stop.sh",
                Some(Script::Stop(ServerKind::Zookeeper, Vec::new())),
            ),
        ] {
            assert_eq!(requested(&words(line)), expected, "{line}");
        }
    }
}
