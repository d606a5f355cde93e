//! What coordinators cost: transactions, the rebalance of a large consumer group, and idle members; ours beside Apache Kafka's.
//!
//! The clients are the Java programs `Transactions` and `Members` in `interop/coordinators`, which say what exactly they measure. Each
//! broker runs alone, and is warm from the measurement before.
//!
//! Not here: assertions. A metric that falls short is for a person to look at.

use super::{Metric, Options, RUN_TIMEOUT, Scoreboard, processor_seconds, resident};
use crate::{
    interop::{
        broker::{self, Broker},
        process::{self, Process},
        provision::{self, KAFKA, Need, Tools},
    },
    workspace,
};
use anyhow::{Result, ensure};
use std::{
    fs,
    process::Command,
    thread,
    time::{Duration, Instant},
};

/// The number of producers, and the rate, median and 99th percentile of their transactions.
const TRANSACTIONS: [(&str, [Metric; 3]); 2] = [
    (
        "1",
        [
            ("transactions of 100 records, 1 producer", "1/s"),
            ("transactions of 100 records, 1 producer, p50", "ms"),
            ("transactions of 100 records, 1 producer, p99", "ms"),
        ],
    ),
    (
        "8",
        [
            ("transactions of 100 records, 8 producers", "1/s"),
            ("transactions of 100 records, 8 producers, p50", "ms"),
            ("transactions of 100 records, 8 producers, p99", "ms"),
        ],
    ),
];
const SECONDS_OF_TRANSACTIONS: &str = "5";
const REBALANCE: Metric = (
    "rebalance of 1,000 members over 1,000 partitions, heartbeats every 250 ms",
    "s",
);
/// A partition moves in two heartbeats. At the default of 5 seconds, a rebalance would measure only that interval.
const HEARTBEAT_MS: &str = "250";
const IDLE: Metric = (
    "10,000 idle members in 100 groups, heartbeats every 5 s",
    "% of a core",
);
const IDLE_MEMORY: Metric = ("resident memory with these members", "MiB");
/// Two heartbeats of each member.
const IDLE_TIME: Duration = Duration::from_secs(10);

pub(super) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka])?;
    broker::build()?;
    let mut board = Scoreboard::default();
    for &kind in &options.kinds {
        let own = [
            ("group.consumer.min.heartbeat.interval.ms", HEARTBEAT_MS),
            ("socket.listen.backlog.size", "4096"),
        ];
        let settings = [options.durability.settings(kind), &own].concat();
        let broker = Broker::start(
            &tools,
            kind,
            &tools.run_folder("bench-coordinators").join(kind.name()),
            &settings,
        )?;
        if options.wants("transactions") {
            transactions(&tools, &broker, &mut board)?;
        }

        if options.wants("rebalance") {
            let mut members = client(&tools, "Members", &broker);
            members.args(["rebalance", "1000", &options.runs.to_string(), HEARTBEAT_MS]);
            for seconds in process::capture(&mut members, b"", RUN_TIMEOUT)?
                .ok()?
                .lines()
            {
                board.add(REBALANCE, kind, seconds.parse()?);
            }
        }

        if options.wants("idle") {
            idle(&tools, &broker, &mut board)?;
        }
    }

    let page = format!(
        "{} One node, Java's client, records {}. The rebalance is the median of {} runs.\n\n\
         | what | unit | Mainstem | Apache Kafka {KAFKA} | ours : theirs |\n|---|---|---:|---:|---:|\n{}",
        broker::which_build(),
        options.durability.meaning(),
        options.runs,
        board.rows()
    );
    println!("\n{page}");
    Ok(fs::write(
        tools.logs("bench")?.join("coordinators.md"),
        page,
    )?)
}

fn client(tools: &Tools, program: &str, broker: &Broker) -> Command {
    let mut command = process::command("java");
    command
        .args(["-Xmx1g", "-XX:+UseSerialGC"])
        .args(broker::class_path(&tools.kafka_libraries()));
    command
        .arg(workspace::root().join(format!("interop/coordinators/{program}.java")))
        .arg(&broker.address);
    command
}

fn transactions(tools: &Tools, broker: &Broker, board: &mut Scoreboard) -> Result<()> {
    let mut producers = client(tools, "Transactions", broker);
    producers
        .arg(SECONDS_OF_TRANSACTIONS)
        .args(TRANSACTIONS.map(|(producers, _)| producers));
    let said = process::capture(&mut producers, b"", RUN_TIMEOUT)?.ok()?;
    for (metric, value) in TRANSACTIONS
        .iter()
        .flat_map(|(_, metrics)| metrics)
        .zip(said.split_whitespace())
    {
        board.add(*metric, broker.kind, value.parse()?);
    }
    Ok(())
}

fn idle(tools: &Tools, broker: &Broker, board: &mut Scoreboard) -> Result<()> {
    let log = tools
        .logs("bench")?
        .join(format!("idle-members-{}.log", broker.kind.name()));
    let mut members = Process::start(
        "members",
        client(tools, "Members", broker).args(["idle", "100", "100"]),
        &log,
    )?;
    members.until("stable groups", RUN_TIMEOUT, |said| {
        said.lines().any(|line| line == "stable")
    })?;

    let before = processor_seconds(broker.pid())?;
    let started = Instant::now();
    thread::sleep(IDLE_TIME);
    let used = processor_seconds(broker.pid())? - before;
    ensure!(
        members.ended()?.is_none(),
        "the members have ended: {}",
        members.errors()
    );
    board.add(
        IDLE,
        broker.kind,
        100.0 * used / started.elapsed().as_secs_f64(),
    );
    board.add(IDLE_MEMORY, broker.kind, resident(broker.pid())?);
    Ok(())
}
