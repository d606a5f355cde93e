//! Kafka's command lines through our tools, held against what Kafka's own tools answered: the same
//! output, the same exit code, the same kind of message on standard error.
//!
//! The command lines are in `interop/tools/*.txt`, whose marks [`lines`] explains; the answers of
//! Kafka's tools are in `interop/tools/answers/`. `--against-kafka` runs Kafka's tools and records
//! their answers anew. Each file has a broker to itself, so its lines see only what those before
//! them did. It is ours, or Apache Kafka where `@kafka WHY` says what ours lacks; `@set KEY=VALUE`
//! is one of its settings. In these and in command lines, `{l}` is a free address for a second
//! listener.

mod answers;
mod lines;

use super::{
    broker::{self, Broker, Kind},
    process::{self, Outcome},
    provision::Tools,
    session::{CLIENT_TIMEOUT, Session, same},
};
use crate::workspace;
use answers::{Answer, Answers};
use anyhow::{Context, Result, ensure};
use lines::{Command, Line};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

const FOLDER: &str = "interop/tools";
/// Files that are played beside each other: most commands wait for a broker.
const PLAYERS: usize = 2;

/// A tool and Kafka's class for it.
const CLASSES: &[(&str, &str)] = &[
    ("kafka-acls", "org.apache.kafka.tools.AclCommand"),
    (
        "kafka-broker-api-versions",
        "org.apache.kafka.tools.BrokerApiVersionsCommand",
    ),
    (
        "kafka-client-metrics",
        "org.apache.kafka.tools.ClientMetricsCommand",
    ),
    ("kafka-cluster", "org.apache.kafka.tools.ClusterTool"),
    ("kafka-configs", "org.apache.kafka.tools.ConfigCommand"),
    (
        "kafka-console-consumer",
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
    ),
    (
        "kafka-console-producer",
        "org.apache.kafka.tools.ConsoleProducer",
    ),
    (
        "kafka-console-share-consumer",
        "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    ),
    (
        "kafka-consumer-groups",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    ),
    (
        "kafka-consumer-perf-test",
        "org.apache.kafka.tools.ConsumerPerformance",
    ),
    (
        "kafka-delegation-tokens",
        "org.apache.kafka.tools.DelegationTokenCommand",
    ),
    (
        "kafka-delete-records",
        "org.apache.kafka.tools.DeleteRecordsCommand",
    ),
    ("kafka-dump-log", "org.apache.kafka.tools.DumpLogSegments"),
    (
        "kafka-e2e-latency",
        "org.apache.kafka.tools.EndToEndLatency",
    ),
    ("kafka-features", "org.apache.kafka.tools.FeatureCommand"),
    ("kafka-get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("kafka-groups", "org.apache.kafka.tools.GroupsCommand"),
    (
        "kafka-leader-election",
        "org.apache.kafka.tools.LeaderElectionCommand",
    ),
    ("kafka-log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    (
        "kafka-metadata-quorum",
        "org.apache.kafka.tools.MetadataQuorumCommand",
    ),
    (
        "kafka-producer-perf-test",
        "org.apache.kafka.tools.ProducerPerformance",
    ),
    (
        "kafka-reassign-partitions",
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    ),
    (
        "kafka-share-groups",
        "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    ),
    ("kafka-storage", "kafka.tools.StorageTool"),
    (
        "kafka-streams-application-reset",
        "org.apache.kafka.tools.StreamsResetter",
    ),
    (
        "kafka-streams-groups",
        "org.apache.kafka.tools.streams.StreamsGroupCommand",
    ),
    ("kafka-topics", "org.apache.kafka.tools.TopicCommand"),
    (
        "kafka-transactions",
        "org.apache.kafka.tools.TransactionsCommand",
    ),
    (
        "kafka-verifiable-consumer",
        "org.apache.kafka.tools.VerifiableConsumer",
    ),
    (
        "kafka-verifiable-producer",
        "org.apache.kafka.tools.VerifiableProducer",
    ),
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let mut files = Vec::new();
    for entry in fs::read_dir(workspace::root().join(FOLDER))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "txt") {
            files.push(path);
        }
    }

    files.sort();
    if session.against_kafka {
        let recorded = in_parallel(&files, |file| {
            let mut answers = Answers::default();
            for executions in play(session, file, Kind::Kafka)? {
                answers.push(&executions.line, executions.answer);
            }
            if answers.is_empty() {
                return Ok(());
            }
            println!(
                "    recorded what Kafka's tools answer to {}",
                file.display()
            );
            answers.write(file)
        });
        recorded
            .into_iter()
            .try_for_each(|(_, recorded)| recorded)?;
    }

    for (file, executions) in in_parallel(&files, |file| play(session, file, Kind::Mainstem)) {
        let answers = Answers::read(file)?;
        for (
            nth,
            Execution {
                line,
                answer,
                elapsed,
            },
        ) in executions?.into_iter().enumerate()
        {
            if !session.selected(&line) {
                continue;
            }
            match answers
                .get(nth, &line)
                .and_then(|expected| compare(&answer, expected))
            {
                Ok(()) => session.pass(&line, elapsed),
                Err(error) => session.fail(&line, &error),
            }
        }
    }
    Ok(())
}

/// Does the work for each file, several at a time, and returns the results in the order of the
/// files.
fn in_parallel<T: Send>(files: &[PathBuf], work: impl Fn(&Path) -> T + Sync) -> Vec<(&Path, T)> {
    let queue = Mutex::new(files.iter().enumerate());
    let next = || queue.lock().expect("nobody panics with it").next();
    let mut done: Vec<(usize, T)> = thread::scope(|scope| {
        let player = || {
            std::iter::from_fn(|| next().map(|(nth, file)| (nth, work(file)))).collect::<Vec<_>>()
        };
        let players: Vec<_> = (0..PLAYERS).map(|_| scope.spawn(player)).collect();
        players
            .into_iter()
            .flat_map(|player| player.join().expect("nobody panics"))
            .collect()
    });
    done.sort_by_key(|(nth, _)| *nth);
    done.into_iter()
        .map(|(nth, result)| (files[nth].as_path(), result))
        .collect()
}

fn compare(found: &Answer, expected: &Answer) -> Result<()> {
    same(
        "standard output",
        &found.lines.join("\n"),
        &expected.lines.join("\n"),
    )?;
    ensure!(
        found.exit == expected.exit,
        "exit code {:?}, should be {:?}",
        found.exit,
        expected.exit
    );
    ensure!(
        found.stderr == expected.stderr,
        "standard error is {:?}, should be {:?}",
        found.stderr,
        expected.stderr
    );
    Ok(())
}

/// What a command answered.
struct Execution {
    line: String,
    answer: Answer,
    elapsed: Duration,
}

/// Runs the lines of a file with the tools of Kafka or with ours. Files without a selected line are
/// left out.
fn play(session: &Session<'_>, file: &Path, whose: Kind) -> Result<Vec<Execution>> {
    let text = fs::read_to_string(file)?;
    let [port] = broker::free_ports()?;
    let second = format!("127.0.0.1:{port}");
    let lines = lines::parse(&text).with_context(|| file.display().to_string())?;
    let is_wanted =
        |line: &Line<'_>| matches!(line, Line::Compare(command) if session.selected(command.line));
    if !lines.iter().any(is_wanted) {
        return Ok(Vec::new());
    }

    let name = file
        .file_stem()
        .context("a file has a name")?
        .to_string_lossy()
        .into_owned();
    let data = session.folder(&format!("{name}-files-of-{}", whose.name()));
    if data.exists() {
        fs::remove_dir_all(&data)?;
    }

    fs::create_dir_all(&data)?;
    let is_kafka = text.lines().any(|line| line.starts_with("@kafka "));
    let kind = if is_kafka { Kind::Kafka } else { session.kind };
    let tiered = session.tools.tiered_storage().display().to_string();
    let settings: Vec<String> = text
        .lines()
        .filter_map(|line| line.strip_prefix("@set "))
        .map(|setting| {
            setting
                .replace("{tiered}", &tiered)
                .replace("{data}", &data.display().to_string())
        })
        .map(|setting| setting.replace("{l}", &second))
        .collect();

    let settings: Vec<(&str, &str)> = settings
        .iter()
        .filter_map(|setting| setting.split_once('='))
        .collect();
    let broker = session.broker_of(kind, &format!("{name}-for-{}", whose.name()), &settings)?;
    let player = Player::new(session.tools, whose, &broker, second, data)?;
    player
        .play(&lines)
        .with_context(|| file.display().to_string())
}

/// Somebody at a command line who has the tools of Kafka, or ours.
struct Player<'a> {
    tools: &'a Tools,
    whose: Kind,
    address: String,
    controller: String,
    second_listener: String,
    /// The folder of the broker's logs.
    logs: PathBuf,
    /// The folder of the files that lines make.
    data: PathBuf,
    logging: PathBuf,
}

/// As Kafka's distribution has it for tools: what is less than a warning is not shown.
const LOGGING: &str = "\
Configuration:
  Appenders:
    Console:
      name: errors
      target: SYSTEM_ERR
      PatternLayout: { pattern: \"[%d] %p %m (%c)%n\" }
  Loggers:
    Root: { level: WARN, AppenderRef: [ { ref: errors } ] }
";

impl<'a> Player<'a> {
    fn new(
        tools: &'a Tools,
        whose: Kind,
        broker: &Broker,
        second_listener: String,
        data: PathBuf,
    ) -> Result<Self> {
        let logging = data.with_extension("log4j2.yaml");
        fs::write(&logging, LOGGING)?;
        let address = broker.address.clone();
        let controller = broker.controller()?;
        Ok(Self {
            tools,
            whose,
            address,
            controller,
            second_listener,
            logs: broker.data(),
            data,
            logging,
        })
    }

    fn play(&self, lines: &[Line<'_>]) -> Result<Vec<Execution>> {
        // What the broker or the folder is called differs from run to run.
        let names = [
            (self.logs.display().to_string(), "LOGS"),
            (self.data.display().to_string(), "DATA"),
            (self.address.clone(), "BROKER"),
            (self.controller.clone(), "CONTROLLER"),
            (self.address.replace(':', " "), "BROKER"),
            (self.controller.replace(':', " "), "CONTROLLER"),
            (format!("\"port\":{}", port(&self.address)), "\"port\":PORT"),
            (
                format!("\"port\":{}", port(&self.controller)),
                "\"port\":PORT",
            ),
        ];

        let mut executions = Vec::new();
        for line in lines {
            match line {
                Line::File { name, content } => {
                    fs::write(
                        self.data.join(name),
                        lines::unescaped(&self.filled(content)),
                    )?;
                }
                Line::Prepare { command, by_kafka } => {
                    let whose = if *by_kafka {
                        Kind::Kafka
                    } else {
                        Kind::Mainstem
                    };
                    let outcome = self.run(command, whose)?;
                    ensure!(outcome.status.success(), "{outcome}");
                }
                Line::Until { text, command } => self.wait(text, command)?,
                Line::Compare(command) => {
                    let started = Instant::now();
                    let outcome = self.run(command, self.whose)?;
                    let line = command.line.to_owned();
                    let answer = command.answer(&outcome, &names);
                    executions.push(Execution {
                        line,
                        answer,
                        elapsed: started.elapsed(),
                    });
                }
            }
        }
        Ok(executions)
    }

    fn wait(&self, text: &str, command: &Command<'_>) -> Result<()> {
        let until = Instant::now() + CLIENT_TIMEOUT;
        loop {
            let outcome = self.run(command, Kind::Mainstem)?;
            if outcome.stdout.contains(text) {
                return Ok(());
            }
            ensure!(
                Instant::now() < until,
                "no `{text}` within {CLIENT_TIMEOUT:?}: {outcome}"
            );
            thread::sleep(Duration::from_millis(200));
        }
    }

    fn filled(&self, text: &str) -> String {
        let [data, logs] = [&self.data, &self.logs].map(|path| path.display().to_string());
        let text = text
            .replace("{b}", &self.address)
            .replace("{c}", &self.controller);
        text.replace("{l}", &self.second_listener)
            .replace("{data}", &data)
            .replace("{logs}", &logs)
    }

    fn run(&self, command: &Command<'_>, whose: Kind) -> Result<Outcome> {
        // `{s}` is a space that belongs to a word.
        let words: Vec<String> = command
            .words
            .split(' ')
            .map(|word| self.filled(word).replace("{s}", " "))
            .collect();
        let mut process = match whose {
            Kind::Mainstem => process::command(broker::binary()),
            Kind::Kafka => self.java(&words[0])?,
        };
        process.args(if whose == Kind::Kafka {
            &words[1..]
        } else {
            &words
        });

        let input = command
            .input
            .map(|file| fs::read(self.data.join(file)).with_context(|| file.to_owned()));
        process::capture(
            &mut process,
            &input.transpose()?.unwrap_or_default(),
            CLIENT_TIMEOUT,
        )
    }

    /// Kafka's tool of this name.
    fn java(&self, tool: &str) -> Result<std::process::Command> {
        let class = CLASSES.iter().find(|(name, _)| *name == tool);
        let (_, class) = class.with_context(|| format!("no class for `{tool}`"))?;
        let mut java = process::command("java");
        java.args(broker::java_arguments(&self.tools.kafka_libraries()));
        java.arg(format!(
            "-Dlog4j2.configurationFile={}",
            self.logging.display()
        ))
        .arg(class);
        Ok(java)
    }
}

/// The port of `HOST:PORT`.
fn port(address: &str) -> &str {
    address.rsplit(':').next().unwrap_or_default()
}
