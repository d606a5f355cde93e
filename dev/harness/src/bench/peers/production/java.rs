//! Java's clients, which `interop/bench/Clients.java` runs on command.

use crate::{
    interop::{broker, process, provision::Tools, security::credentials::Credentials},
    workspace,
};
use anyhow::{Context, Result, bail};
use std::{
    cell::RefCell,
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, ChildStdout, Stdio},
};

/// Where and how the clients connect.
pub(super) struct Listener {
    brokers: String,
    protocol: &'static str,
}

impl Listener {
    pub(super) fn new(brokers: &str, protocol: &'static str) -> Self {
        Self {
            brokers: brokers.to_owned(),
            protocol,
        }
    }
}

/// What the clients do with a topic.
#[derive(Clone, Copy, Debug)]
pub(super) enum Command<'a> {
    Create {
        partitions: u32,
    },
    Delete,
    /// Writes records of 1 KiB evenly to all partitions.
    Fill {
        records: u64,
        producers: u32,
    },
    /// Reads so many records from the start.
    Drain {
        records: u64,
    },
    /// Writes one batch of events.
    Batch {
        codec: &'a str,
        records: u32,
    },
    /// Connects, and asks for the topic's partitions.
    LogIn {
        times: u32,
    },
    /// Starts the producers and the groups of an application.
    Open {
        codec: &'a str,
        groups: u32,
        members: u32,
    },
    /// Sends events through that application. The result is the delay at p99, in milliseconds.
    Run {
        rate: u32,
        seconds: f64,
    },
    Close,
    /// Commits small transactions in the background.
    BeginTransactions,
    /// The result is the time of the slowest one, in milliseconds.
    EndTransactions,
}

impl Command<'_> {
    /// Returns its name, and the words that follow the topic.
    fn words(self) -> (&'static str, String) {
        match self {
            Self::Create { partitions } => ("create", partitions.to_string()),
            Self::Delete => ("delete", String::new()),
            Self::Fill { records, producers } => ("fill", format!("{records} {producers}")),
            Self::Drain { records } => ("drain", records.to_string()),
            Self::Batch { codec, records } => ("batch", format!("{codec} {records}")),
            Self::LogIn { times } => ("log-in", times.to_string()),
            Self::Open {
                codec,
                groups,
                members,
            } => ("open", format!("{codec} {groups} {members}")),
            Self::Run { rate, seconds } => ("run", format!("{rate} {seconds}")),
            Self::Close => ("close", String::new()),
            Self::BeginTransactions => ("begin-transactions", String::new()),
            Self::EndTransactions => ("end-transactions", String::new()),
        }
    }
}

/// Ends with this value.
pub(super) struct JavaClients {
    child: Child,
    pipes: RefCell<(ChildStdin, BufReader<ChildStdout>)>,
}

impl JavaClients {
    pub(super) fn start(tools: &Tools, credentials: &Credentials) -> Result<Self> {
        let mut child = process::command("java")
            .args(broker::JAVA_RUNS_LONG)
            .args(broker::class_path(&tools.kafka_libraries()))
            .arg(workspace::root().join("interop/bench/Clients.java"))
            .arg(credentials.path("trust.jks"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;

        let input = child.stdin.take().context("stdin is piped")?;
        let output = child.stdout.take().context("stdout is piped")?;
        Ok(Self {
            child,
            pipes: RefCell::new((input, BufReader::new(output))),
        })
    }

    /// Waits until the command is done, and returns its result.
    pub(super) fn run(
        &self,
        listener: &Listener,
        topic: &str,
        command: Command<'_>,
    ) -> Result<f64> {
        let (input, output) = &mut *self.pipes.borrow_mut();
        let Listener { brokers, protocol } = listener;
        let (name, words) = command.words();
        writeln!(input, "{name} {brokers} {protocol} {topic} {words}")?;

        // The other lines are the clients' log.
        for line in output.lines() {
            if let Some(result) = line?.strip_prefix("done ") {
                return Ok(result.parse()?);
            }
        }
        bail!("Java's clients have failed at {command:?} on `{topic}`")
    }
}

impl Drop for JavaClients {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
