//! Three of Java's `TransactionalMessageCopier` copy a topic while they and the nodes are killed.
//! The copy has each record once.
//!
//! The workers abort a third of their transactions on purpose. A worker that ends, for whatever
//! reason, is started again.

use super::{PROGRAM_TIMEOUT, each_once, lines, mainstem};
use crate::interop::{
    broker,
    java::{Java, groups::lag_of},
    kcat::Kcat,
    nodes::{COUNT, Nodes, Setup},
    process::{self, Process},
    session::Session,
};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::{collections::BTreeMap, path::PathBuf, thread, time::Duration};

const COPIER: &str = "org.apache.kafka.tools.TransactionalMessageCopier";
/// As many as there are partitions.
const WORKERS: usize = 3;
/// Records that each partition gets whenever a worker has nothing left.
const PORTION: u64 = 10_000;
/// Records in a transaction while processes are killed, and afterwards.
const SMALL: u32 = 20;
const LARGE: u32 = 1000;
const PAUSE: Duration = Duration::from_millis(100);

const SETTINGS: &[(&str, &str)] = &[
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("transaction.state.log.min.isr", "2"),
    (
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "1000",
    ),
];

pub(in crate::interop) fn run(session: &mut Session<'_>) -> Result<()> {
    let setup = Setup {
        settings: SETTINGS,
        ..Setup::of(session.kind)
    };
    let nodes = Nodes::start(session.tools, &session.folder("nodes"), setup)?;
    let brokers = nodes.bootstrap();
    let logs = session.logs()?;
    let tools = session.tools;

    for (name, is_group) in [("assigned", false), ("grouped", true)] {
        let mut job = Job {
            name,
            is_group,
            java: Java::at(tools, &brokers),
            libraries: tools.kafka_libraries(),
            logs: logs.clone(),
            workers: Vec::new(),
            starts: 0,
            written: 0,
        };
        session.check(
            &format!("{name} workers copy each record once while they and the nodes are killed"),
            || {
                nodes.order("restore")?;
                job.run(&nodes)
            },
        );
    }
    Ok(())
}

struct Job<'a> {
    /// The name of its input topic and of its group.
    name: &'static str,
    /// Whether the workers subscribe, and the group fences their offsets (KIP-447). Otherwise each
    /// has its partition.
    is_group: bool,
    java: Java<'a>,
    libraries: PathBuf,
    logs: PathBuf,
    workers: Vec<Process>,
    starts: u32,
    /// The input has the numbers below this one.
    written: u64,
}

impl Job<'_> {
    fn run(&mut self, nodes: &Nodes) -> Result<()> {
        for topic in [self.name, &self.output()] {
            mainstem(
                self.java.address,
                &[
                    "topic",
                    "create",
                    topic,
                    "--partitions",
                    &WORKERS.to_string(),
                ],
            )?;
        }

        self.write_input()?;
        self.start_all(SMALL)?;

        // Each node is killed once, and so each coordinator and each leader.
        for node in 1..=COUNT {
            self.wait_for_progress()?;
            nodes.order(&format!("kill {node}"))?;
            self.wait_for_progress()?;
            self.workers[node - 1].kill()?;
            nodes.order(&format!("start {node}"))?;
        }

        self.wait_for_progress()?;
        (1..=COUNT).try_for_each(|node| nodes.order(&format!("kill {node}")))?;
        nodes.order("restore")?;
        self.wait_for_progress()?;
        self.start_all(LARGE)?;
        self.finish()?;
        println!(
            "            {} records, {} starts of workers",
            self.written, self.starts
        );
        self.compare()
    }

    fn output(&self) -> String {
        format!("{}-copy", self.name)
    }

    fn kcat(&self) -> Kcat<'_> {
        Kcat {
            address: self.java.address,
        }
    }

    fn write_input(&mut self) -> Result<()> {
        for partition in 0..WORKERS {
            let arguments = [
                "-t",
                self.name,
                "-p",
                &partition.to_string(),
                "-X",
                "enable.idempotence=true",
            ];
            self.kcat()
                .produce(&arguments, &lines(self.written..self.written + PORTION))?;
            self.written += PORTION;
        }
        Ok(())
    }

    /// Kills the workers that there are, and starts new ones.
    fn start_all(&mut self, size: u32) -> Result<()> {
        self.workers.clear();
        self.workers = (0..WORKERS)
            .map(|number| self.start(number, size))
            .collect::<Result<_>>()?;
        Ok(())
    }

    fn start(&mut self, number: usize, size: u32) -> Result<Process> {
        let name = self.name;
        let id = format!("{}-{number}", self.name);
        let mut command = broker::java(&self.libraries, COPIER);
        command.args([
            "--broker-list",
            self.java.address,
            "--consumer-group",
            name,
            "--transactional-id",
            &id,
        ]);
        command.args([
            "--input-topic",
            name,
            "--input-partition",
            &number.to_string(),
            "--output-topic",
            &self.output(),
        ]);
        command.args([
            "--transaction-size",
            &size.to_string(),
            "--transaction-timeout",
            "10000",
            "--enable-random-aborts",
        ]);

        if self.is_group {
            command.args(["--group-mode", "--use-group-metadata"]);
        }
        self.starts += 1;
        Process::start(
            &id,
            &mut command,
            &self.logs.join(format!("{id}-{}.log", self.starts)),
        )
    }

    /// Starts the workers that have ended. Returns whether one of them had nothing left to copy.
    fn replace_ended(&mut self, size: u32) -> Result<bool> {
        let mut has_finished = false;
        for number in 0..WORKERS {
            if let Some(status) = self.workers[number].ended()? {
                has_finished |= status.success();
                self.workers[number] = self.start(number, size)?;
            }
        }
        Ok(has_finished)
    }

    /// Waits until each worker has committed a transaction.
    fn wait_for_progress(&mut self) -> Result<()> {
        let mut before: BTreeMap<u32, u64> = self
            .workers
            .iter()
            .map(|worker| (worker.pid(), copied(worker)))
            .collect();
        process::until("commit of each worker", PROGRAM_TIMEOUT, || {
            thread::sleep(PAUSE);
            if self.replace_ended(SMALL)? {
                self.write_input()?;
            }
            let has_progressed =
                |worker: &Process| copied(worker) > *before.entry(worker.pid()).or_default();
            Ok(self.workers.iter().all(has_progressed).then_some(()))
        })
    }

    /// Waits until the group has committed all its input, and no transaction holds back the output.
    fn finish(&mut self) -> Result<()> {
        process::until("end of the input", PROGRAM_TIMEOUT, || {
            thread::sleep(10 * PAUSE);
            if self.read("%s\n")?.lines().count() as u64 >= self.written {
                return Ok(Some(()));
            }
            self.replace_ended(LARGE).map(|_| None)
        })?;
        self.workers.clear();
        process::until("lag of 0", PROGRAM_TIMEOUT, || {
            Ok((lag_of(self.java, self.name)? == 0).then_some(()))
        })
    }

    fn read(&self, format: &str) -> Result<String> {
        self.kcat().consume(
            &["-t", &self.output(), "-X", "isolation.level=read_committed"],
            format,
        )
    }

    fn compare(&self) -> Result<()> {
        each_once(&self.read("%s\n")?, self.written)?;
        // A record keeps its partition.
        let mut last: BTreeMap<&str, u64> = BTreeMap::new();
        let found = self.read("%p %s\n")?;
        for (partition, number) in found.lines().filter_map(|line| line.split_once(' ')) {
            let number: u64 = number.parse()?;
            let before = last.insert(partition, number);
            ensure!(
                before < Some(number),
                "partition {partition} has {number} behind {before:?}"
            );
        }

        let all = self.kcat().consume(
            &[
                "-t",
                &self.output(),
                "-X",
                "isolation.level=read_uncommitted",
            ],
            "%s\n",
        )?;
        ensure!(
            all.lines().count() as u64 > self.written,
            "no transaction was aborted, so this proves little"
        );
        Ok(())
    }
}

/// Returns how many records a worker has committed since its start.
fn copied(worker: &Process) -> u64 {
    let total = |line: &str| serde_json::from_str::<Value>(line).ok()?["totalProcessed"].as_u64();
    worker.output().lines().rev().find_map(total).unwrap_or(0)
}
