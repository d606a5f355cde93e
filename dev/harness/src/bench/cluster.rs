//! What replication costs: three nodes of ours beside three of Apache Kafka, each record on all of them before it is acknowledged.
//!
//! Both clusters run on this machine with the same settings, and librdkafka's own benchmark drives them in turn, so that whatever
//! else the machine does meets both. A cost is the processor time that the kernel booked for all three processes. Medians of all
//! runs are shown.
//!
//! Not here: assertions. A metric that falls short of its goal is for a person to look at.

use super::{FAST_FILE_DELETION, GIB, Metric, RECORD, RUN_TIMEOUT, Scoreboard, processor_seconds};
use crate::interop::{
    broker::{self, JAVA_RUNS_LONG, Kind},
    nodes::{COUNT, DEFAULT, Nodes, Setup},
    process,
    provision::{self, KAFKA, Need, Tools},
};
use anyhow::{Context, Result, bail, ensure};
use std::{
    fs,
    process::Command,
    thread,
    time::{Duration, Instant},
};

/// One for each node to lead.
const PARTITIONS: usize = COUNT;
/// How long the nodes are watched while nobody uses them.
const IDLE: Duration = Duration::from_secs(10);

pub(super) const SETTINGS: &[(&str, &str)] = &[
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    // Tests make these smaller.
    ("broker.heartbeat.interval.ms", DEFAULT),
    ("broker.session.timeout.ms", DEFAULT),
    ("replica.lag.time.max.ms", DEFAULT),
    ("replica.fetch.wait.max.ms", DEFAULT),
    ("num.network.threads", DEFAULT),
    ("num.io.threads", DEFAULT),
    FAST_FILE_DELETION,
];

const IDLE_COST: Metric = ("three idle nodes", "CPU-s/minute");
const MEMORY: Metric = ("resident memory of three nodes, after all of it", "MiB");

struct Load {
    batch: &'static str,
    bytes: u32,
    cost: Metric,
    rate: Metric,
}

const LOADS: &[Load] = &[
    Load {
        batch: "16 KiB",
        bytes: 16 << 10,
        cost: ("produce, batches of 16 KiB", "CPU-s/GiB"),
        rate: ("produce, batches of 16 KiB, rate", "MiB/s"),
    },
    Load {
        batch: "256 KiB",
        bytes: 256 << 10,
        cost: ("produce, batches of 256 KiB", "CPU-s/GiB"),
        rate: ("produce, batches of 256 KiB, rate", "MiB/s"),
    },
];

#[derive(Debug)]
pub(crate) struct Options {
    runs: u32,
    mib: u64,
    kinds: Vec<Kind>,
    only: Option<String>,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            runs: 3,
            mib: 1024,
            kinds: vec![Kind::Mainstem, Kind::Kafka],
            only: None,
        };
        let mut words = arguments.iter();

        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            match word.as_str() {
                "--runs" => options.runs = value.parse()?,
                "--mib" => options.mib = value.parse()?,
                "--broker" if value == "both" => {}
                "--broker" => options.kinds = vec![Kind::parse(value)?],
                "--only" => options.only = Some(value.clone()),
                other => bail!("no option `{other}`"),
            }
        }

        ensure!(options.runs > 0 && options.mib > 0, "nothing to measure");
        Ok(options)
    }

    fn wants(&self, name: &str) -> bool {
        self.only
            .as_ref()
            .is_none_or(|only| name.contains(only.as_str()))
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka, Need::Librdkafka])?;
    broker::build()?;
    let folder = tools.run_folder("bench-cluster");
    let mut clusters = Vec::new();
    for &kind in &options.kinds {
        let setup = Setup {
            java: JAVA_RUNS_LONG,
            settings: SETTINGS,
            ..Setup::of(kind)
        };
        clusters.push((
            kind,
            Nodes::start(&tools, &folder.join(kind.name()), setup)?,
        ));
    }

    let mut board = Scoreboard::default();
    if options.wants("idle") {
        thread::sleep(Duration::from_secs(3));
        for (kind, nodes) in &clusters {
            let before = used(nodes)?;
            thread::sleep(IDLE);
            board.add(
                IDLE_COST,
                *kind,
                (used(nodes)? - before) * 60.0 / IDLE.as_secs_f64(),
            );
        }
    }

    for load in LOADS.iter().filter(|load| options.wants(load.batch)) {
        // Java compiles what it needs in the first run, which does not count.
        for run in 0..=options.runs {
            for (kind, nodes) in &clusters {
                let topic = format!("replicated-{}-{run}", load.bytes);
                ours(
                    nodes,
                    &[
                        "topic",
                        "create",
                        &topic,
                        "--partitions",
                        &PARTITIONS.to_string(),
                    ],
                )?;

                let before = used(nodes)?;
                let started = Instant::now();
                let count = (options.mib << 20) / RECORD;
                let outcome = process::capture(
                    &mut producer(&tools, nodes, &topic, load, count),
                    b"",
                    RUN_TIMEOUT,
                )?;
                let elapsed = started.elapsed().as_secs_f64();

                // Its exit code also counts events that nobody has read.
                let delivered = format!(" {count} delivered (");
                ensure!(
                    outcome.stdout.contains(&delivered),
                    "not all was delivered: {outcome}"
                );
                if run > 0 {
                    let gib = (options.mib << 20) as f64 / GIB;
                    board.add(load.cost, *kind, (used(nodes)? - before) / gib);
                    board.add(load.rate, *kind, options.mib as f64 / elapsed);
                }

                ours(nodes, &["topic", "delete", &topic])?;
                // Their files go meanwhile.
                thread::sleep(Duration::from_secs(2));
            }
        }
    }

    for (kind, nodes) in &clusters {
        let pids = nodes.pids();
        let memory = pids.into_iter().map(super::resident).sum::<Result<f64>>()?;
        board.add(MEMORY, *kind, memory);
    }

    let page = page(&board, options);
    println!("\n{page}");
    fs::write(tools.logs("bench")?.join("cluster.md"), page)?;
    drop(clusters);
    fs::remove_dir_all(folder)?;
    Ok(())
}

/// Processor seconds of all nodes since they started.
fn used(nodes: &Nodes) -> Result<f64> {
    nodes.pids().into_iter().map(processor_seconds).sum()
}

fn ours(nodes: &Nodes, arguments: &[&str]) -> Result<()> {
    let mut command = process::command(broker::binary());
    command
        .args(arguments)
        .args(["--bootstrap-server", &nodes.bootstrap()]);
    process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()?;
    Ok(())
}

fn producer(tools: &Tools, nodes: &Nodes, topic: &str, load: &Load, count: u64) -> Command {
    let mut command = super::client_of(tools, &nodes.bootstrap());
    command.args([
        "-P",
        "-t",
        topic,
        "-s",
        &RECORD.to_string(),
        "-c",
        &count.to_string(),
        "-a",
        "-1",
    ]);

    for setting in [
        &format!("batch.size={}", load.bytes),
        "linger.ms=5",
        "batch.num.messages=100000",
        "message.max.bytes=2000000",
        "queue.buffering.max.messages=500000",
    ] {
        command.args(["-X", setting]);
    }
    command
}

fn page(board: &Scoreboard, options: &Options) -> String {
    let mut page = format!(
        "{} Medians of {} runs of {} MiB each, records of 1 KiB, {PARTITIONS} partitions with three replicas, acks=all, on {} cores.\n\n\
         | what | unit | Mainstem | Apache Kafka {KAFKA} | ours : theirs |\n|---|---|---:|---:|---:|\n",
        broker::which_build(),
        options.runs,
        options.mib,
        thread::available_parallelism().map_or(0, usize::from),
    );
    page += &board.rows();
    page
}
