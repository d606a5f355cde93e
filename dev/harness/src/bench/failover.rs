//! How long writes pause when a node is killed or falls silent: three nodes of ours beside three of
//! Apache Kafka, with default timeouts.
//!
//! A producer of librdkafka writes single records to a partition that the node leads, with
//! `acks=all`. The pause is the longest time from handing a record to it until its acknowledgement,
//! so it includes the time that the client takes to find the new leader. A silent node is frozen,
//! and the producer is ours with its default settings, because librdkafka would wait for its own
//! timeout.
//!
//! Not here: assertions. A metric that falls short of its goal is for a person to look at.

use super::{RUN_TIMEOUT, results::Row};
use crate::interop::{
    broker,
    nodes::Nodes,
    process::{self, Process},
    provision::Tools,
};
use anyhow::{Context, Result, ensure};
use regex::Regex;
use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

const TOPIC: &str = "failover";
const RECORDS_PER_SECOND: u64 = 100;
/// How long the producer writes before the kill, and in all.
const BEFORE_KILL: Duration = Duration::from_secs(4);
const WRITING: Duration = Duration::from_secs(10);

/// Returns the pauses in seconds after a silent leader, a silent leader of the controllers, and a
/// kill. The last node stays down.
pub(super) fn pauses(tools: &Tools, nodes: &Nodes, folder: &Path) -> Result<Vec<(Row, f64)>> {
    let row = |after: &str| Row::cost(format!("3 nodes: pause of {after}"), "s");
    let silent = freeze_one(
        nodes,
        folder,
        "silent-broker",
        leading_controller(nodes)? % 3 + 1,
    )?;
    let controller = freeze_one(
        nodes,
        folder,
        "silent-controller",
        leading_controller(nodes)?,
    )?;
    Ok(vec![
        (row("our producer after a leader falls silent"), silent),
        (
            row("our producer after a leader falls silent that led the controllers"),
            controller,
        ),
        (
            row("librdkafka after `kill -9` of a leader"),
            kill_one(tools, nodes, folder)?,
        ),
    ])
}

/// Freezes the leader of a new topic until all records are acknowledged, and waits until it is in
/// sync again.
fn freeze_one(nodes: &Nodes, folder: &Path, topic: &str, victim: usize) -> Result<f64> {
    let replicas = format!("{victim}:{}:{}", victim % 3 + 1, (victim + 1) % 3 + 1);
    tool(
        nodes,
        "kafka-topics",
        &[
            "--create",
            "--topic",
            topic,
            "--replica-assignment",
            &replicas,
        ],
    )?;

    let count = RECORDS_PER_SECOND * (BEFORE_KILL.as_secs() + 1);
    let mut command = process::command(broker::binary());
    command.args([
        "perf",
        "produce",
        topic,
        "-b",
        &nodes.bootstrap(),
        "-o",
        "json",
    ]);
    command.args([
        "--records",
        &count.to_string(),
        "--rate",
        &RECORDS_PER_SECOND.to_string(),
    ]);

    let mut writing = Process::start("producer", &mut command, &folder.join("producer.log"))?;
    thread::sleep(BEFORE_KILL);
    nodes.order(&format!("freeze {victim}"))?;
    let status = writing.wait(RUN_TIMEOUT);
    nodes.order(&format!("thaw {victim}"))?;
    ensure!(
        status?.success(),
        "not all was delivered: {}",
        writing.errors()
    );
    process::until("replicas in sync behind a new leader", RUN_TIMEOUT, || {
        thread::sleep(Duration::from_millis(500));
        let described =
            tool(nodes, "kafka-topics", &["--describe", "--topic", topic]).unwrap_or_default();
        Ok(last_number(&described, r"Leader: (\d+).*Isr: \d,\d,\d")
            .ok()
            .filter(|leader| *leader != victim))
    })?;

    let result: serde_json::Value = serde_json::from_str(&writing.output())?;
    Ok(result["latency_ms"]["max"]
        .as_f64()
        .context("the producer has recorded no latencies")?
        / 1e3)
}

fn leading_controller(nodes: &Nodes) -> Result<usize> {
    last_number(
        &tool(nodes, "kafka-metadata-quorum", &["describe", "--status"])?,
        r"LeaderId:\s*(\d+)",
    )
}

/// Kills a leader that does not lead the controllers, and returns the pause in seconds.
fn kill_one(tools: &Tools, nodes: &Nodes, folder: &Path) -> Result<f64> {
    tool(
        nodes,
        "kafka-topics",
        &["--create", "--topic", TOPIC, "--partitions", "3"],
    )?;
    let victim = leading_controller(nodes)? % 3 + 1;
    let partition = settled_partition(tools, nodes, victim)?;

    let latencies = folder.join("latencies.txt");
    let count = RECORDS_PER_SECOND * WRITING.as_secs();
    let mut command = producer(tools, nodes, partition, count);
    command
        .args(["-r", &RECORDS_PER_SECOND.to_string(), "-l", "-A"])
        .arg(&latencies);
    let mut writing = Process::start("producer", &mut command, &folder.join("producer.log"))?;
    thread::sleep(BEFORE_KILL);
    nodes.order(&format!("kill {victim}"))?;
    // Its exit code also counts the lost connection.
    writing.wait(RUN_TIMEOUT)?;
    let output = writing.output();
    ensure!(
        output.contains(&format!(" {count} delivered (")),
        "not all was delivered: {output}"
    );
    let micros = fs::read_to_string(&latencies)?
        .lines()
        .filter_map(|line| line.parse::<u64>().ok())
        .max();
    Ok(micros.context("the producer has recorded no latencies")? as f64 / 1e6)
}

/// Returns the last partition that a node leads, once it takes writes and all replicas of the topic
/// are in sync.
fn settled_partition(tools: &Tools, nodes: &Nodes, leader: usize) -> Result<usize> {
    let deadline = Instant::now() + RUN_TIMEOUT;
    loop {
        let settled = || {
            let described = tool(nodes, "kafka-topics", &["--describe", "--topic", TOPIC])?;
            let partition = last_number(
                &described,
                &format!(r"Partition: (\d+)\s+Leader: {leader}\s"),
            )?;
            process::capture(&mut producer(tools, nodes, partition, 10), b"", RUN_TIMEOUT)?.ok()?;
            let lagging = tool(
                nodes,
                "kafka-topics",
                &["--describe", "--under-replicated-partitions"],
            )?;
            ensure!(lagging.trim().is_empty(), "replicas are not in sync");
            Ok(partition)
        };

        match settled() {
            Err(_) if Instant::now() < deadline => thread::sleep(Duration::from_secs(1)),
            settled => return settled,
        }
    }
}

fn producer(tools: &Tools, nodes: &Nodes, partition: usize, count: u64) -> std::process::Command {
    let mut command = super::client_of(tools, &nodes.bootstrap());
    command.args([
        "-P",
        "-t",
        TOPIC,
        "-p",
        &partition.to_string(),
        "-s",
        "100",
        "-c",
        &count.to_string(),
    ]);
    command.args([
        "-a",
        "-1",
        "-X",
        "enable.idempotence=true",
        "-X",
        "linger.ms=5",
    ]);

    // The defaults of the library, which this program changes.
    command.args([
        "-X",
        "retry.backoff.ms=100",
        "-X",
        "message.send.max.retries=2147483647",
    ]);
    command
}

/// Runs our version of one of Kafka's tools, and returns its output.
fn tool(nodes: &Nodes, name: &str, arguments: &[&str]) -> Result<String> {
    let mut command = process::command(broker::binary());
    command
        .args([name, "--bootstrap-server", &nodes.bootstrap()])
        .args(arguments);
    process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()
}

/// The number that the pattern's group matches last.
fn last_number(text: &str, pattern: &str) -> Result<usize> {
    let found = Regex::new(pattern)?.captures_iter(text).last();
    Ok(found.with_context(|| format!("nothing matches `{pattern}`"))?[1].parse()?)
}
