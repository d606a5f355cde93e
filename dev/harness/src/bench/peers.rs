//! The broker's headline rows: Mainstem beside Apache Kafka, with a plain copy as the limit.
//!
//! Both run at the same time, with their default settings, and take turns: each round the other one
//! goes first. The first round of each row does not count, and the JVM repeats it [until it is
//! warm](warm_up). Every measurement checks that all its records have arrived. Processor time is
//! that of the brokers alone.
//!
//! By default, a single node of Mainstem flushes before it acknowledges, and Apache Kafka does not.
//! So that both give the same guarantee, a flushed row changes the setting of Kafka's topic, and
//! the others that of Mainstem's.
//!
//! Not here: assertions about speed. A row that falls short is for a person to look at.

mod cluster;
mod latency;
mod partitions;
mod plain_copy;
mod production;
mod requests;
mod thin;
mod throughput;
mod warm_up;

use super::{
    FAST_FILE_DELETION, NO_UNDO, RUN_TIMEOUT, jit, processor_seconds, resident,
    results::{Part, Results, Row, Side, in_turns},
};
use crate::interop::{
    broker::{self, Broker, Kind},
    process,
    provision::{self, KAFKA, Need, Tools},
};
use anyhow::{Context, Result, bail, ensure};
use std::{
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

const GROUPS: [&str; 7] = [
    "requests",
    "throughput",
    "latency",
    "partitions",
    "cluster",
    "production",
    "tls-cluster",
];
/// The groups that share one node with default settings.
const ONE_NODE: [&str; 4] = ["requests", "throughput", "latency", "partitions"];
/// The records of a topic with this in its name are on the disk when they are acknowledged.
const FLUSHED: &str = ".flushed";

#[derive(Debug)]
pub(super) struct Options {
    runs: u32,
    /// What one round of a throughput row carries.
    mib: u64,
    /// How long one round of a row of requests or of latency takes.
    time: Duration,
    /// How long the JVM may repeat a row before it is measured.
    warm_up: Duration,
    partitions: u32,
    kinds: Vec<Kind>,
    groups: Vec<String>,
    /// Of the rows that have rounds, only those with this in their name are measured.
    rows: String,
}

impl Options {
    pub(super) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            runs: 4,
            mib: 512,
            time: Duration::from_millis(1500),
            warm_up: Duration::from_secs(90),
            partitions: 10_000,
            kinds: vec![Kind::Mainstem, Kind::Kafka],
            groups: GROUPS.map(str::to_owned).into(),
            rows: String::new(),
        };

        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            match word.as_str() {
                "--runs" => options.runs = value.parse()?,
                "--mib" => options.mib = value.parse()?,
                "--seconds" => options.time = Duration::try_from_secs_f64(value.parse()?)?,
                "--warm-up" => options.warm_up = Duration::try_from_secs_f64(value.parse()?)?,
                "--partitions" => options.partitions = value.parse()?,
                "--broker" if value == "both" => {}
                "--broker" => options.kinds = vec![Kind::parse(value)?],
                "--only" => options.groups = value.split(',').map(str::to_owned).collect(),
                "--rows" => options.rows.clone_from(value),
                other => bail!("no option `{other}`"),
            }
        }

        if let Some(unknown) = options
            .groups
            .iter()
            .find(|group| !GROUPS.contains(&group.as_str()))
        {
            bail!(
                "no group of rows `{unknown}`; there are {}",
                GROUPS.join(", ")
            );
        }

        let Self {
            runs,
            mib,
            time,
            partitions,
            ..
        } = options;
        ensure!(
            runs > 0 && mib > 0 && !time.is_zero() && partitions > 0,
            "nothing to measure"
        );
        Ok(options)
    }

    fn wants(&self, group: &str) -> bool {
        self.groups.iter().any(|wanted| wanted == group)
    }

    fn wants_row(&self, name: &str) -> bool {
        name.contains(&self.rows)
    }
}

/// One node or a cluster, as its clients and the kernel see it.
struct Server {
    kind: Kind,
    addresses: Vec<String>,
    pids: Vec<u32>,
    /// The log directory of its first node.
    data: PathBuf,
}

/// What some work has taken.
#[derive(Clone, Copy)]
struct Cost {
    seconds: f64,
    processor_seconds: f64,
}

impl Cost {
    /// MiB a second, and processor seconds for each GiB.
    fn of_mib(self, mib: u64) -> [f64; 2] {
        [
            mib as f64 / self.seconds,
            self.processor_seconds * 1024.0 / mib as f64,
        ]
    }
}

impl Server {
    fn of(broker: &Broker) -> Self {
        let addresses = vec![broker.address.clone()];
        let pids = vec![broker.pid()];
        Self {
            kind: broker.kind,
            addresses,
            pids,
            data: broker.data(),
        }
    }

    fn measure<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<(T, Cost)> {
        let used = || {
            self.pids
                .iter()
                .map(|pid| processor_seconds(*pid))
                .sum::<Result<f64>>()
        };
        let before = used()?;
        let begun = Instant::now();
        let outcome = work()?;
        Ok((
            outcome,
            Cost {
                seconds: begun.elapsed().as_secs_f64(),
                processor_seconds: used()? - before,
            },
        ))
    }

    /// Runs our version of one of Kafka's tools.
    fn tool(&self, name: &str, arguments: &[&str]) -> Result<String> {
        let mut command = process::command(broker::binary());
        command
            .args([name, "--bootstrap-server", &self.addresses.join(",")])
            .args(arguments);
        process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()
    }

    /// Creates a topic, and writes one record to each partition. Returns the address of each one's
    /// leader.
    fn create(&self, topic: &str, partitions: u32) -> Result<Vec<String>> {
        let setting = match (self.kind, topic.contains(FLUSHED)) {
            (Kind::Kafka, true) => Some("flush.messages=1"),
            (Kind::Mainstem, false) if self.pids.len() == 1 => Some("mainstem.durability=os"),
            _ => None,
        };
        self.create_with(topic, partitions, setting)
    }

    /// Like [`Self::create`], but the topic has at most this setting, whatever its name.
    fn create_with(
        &self,
        topic: &str,
        partitions: u32,
        setting: Option<&str>,
    ) -> Result<Vec<String>> {
        let count = partitions.to_string();
        let mut arguments = vec!["--create", "--topic", topic, "--partitions", &count];
        if let Some(setting) = setting {
            arguments.extend(["--config", setting]);
        }
        self.tool("kafka-topics", &arguments)?;
        thin::write_to_each(&self.addresses, topic, partitions)
    }

    /// Has records acknowledged only once the disk has them. A single node of Mainstem does that by
    /// default.
    fn flush_each(&self, topic: &str) -> Result<()> {
        if self.kind == Kind::Mainstem {
            return Ok(());
        }
        self.tool(
            "kafka-configs",
            &[
                "--alter",
                "--topic",
                topic,
                "--add-config",
                "flush.messages=1",
            ],
        )
        .map(drop)
    }

    /// Waits until the files are gone, so that the next round finds the page cache as this one did.
    fn delete(&self, topic: &str) -> Result<()> {
        self.tool("kafka-topics", &["--delete", "--topic", topic])?;
        self.wait_until_deleted(topic)
    }

    fn wait_until_deleted(&self, topic: &str) -> Result<()> {
        let prefix = format!("{topic}-");
        thin::retry("the files of a deleted topic stay", || {
            let mut folders = fs::read_dir(&self.data)?.flatten();
            ensure!(
                !folders.any(|folder| folder.file_name().to_string_lossy().starts_with(&prefix)),
                "{topic}"
            );
            Ok(())
        })
    }
}

/// What all groups of rows share.
struct Bench<'a> {
    tools: &'a Tools,
    options: &'a Options,
    folder: PathBuf,
    results: Results,
}

impl Bench<'_> {
    fn add(&mut self, row: &Row, kind: Kind, value: f64) {
        self.results.add(
            row,
            if kind == Kind::Mainstem {
                Side::Mainstem
            } else {
                Side::Peer
            },
            value,
        );
    }

    /// Measures the servers in turns. `measure` returns a value for each row. It is told the round,
    /// and no number comes twice. Round 0 and those beyond `runs` are the warm-up.
    fn rounds(
        &mut self,
        (servers, runs): (&[Server], u32),
        rows: &[Row],
        mut measure: impl FnMut(&Server, u32) -> Result<Vec<f64>>,
    ) -> Result<()> {
        if !rows.iter().any(|row| self.options.wants_row(&row.name)) {
            return Ok(());
        }
        for round in 0..=runs {
            for server in in_turns(round, servers) {
                let mut measure = |round| {
                    measure(server, round)
                        .with_context(|| format!("{}: {}", server.kind.name(), rows[0].name))
                };
                let (values, jit_share) = jit::share_during(&server.pids, || measure(round))?;
                if round == 0 {
                    warm_up::repeat(server, self.options.warm_up, |number| {
                        measure(runs + 1 + number).map(drop)
                    })?;
                    continue;
                }
                for (row, value) in rows.iter().zip(values) {
                    self.add(row, server.kind, value);
                    self.add_jit_share(row, server.kind, jit_share);
                }
            }
        }
        self.results.save()
    }

    fn add_jit_share(&mut self, row: &Row, kind: Kind, share: f64) {
        if kind == Kind::Kafka {
            self.results.add_jit_share(row, share);
        }
    }
}

pub(super) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka, Need::Librdkafka, Need::Openssl])?;
    broker::build()?;
    let results = Results::new(Part {
        name: "broker",
        peer: &format!("Apache Kafka {KAFKA}"),
        limit: "plain copy",
    });
    let folder = tools.run_folder("bench-broker");
    let mut bench = Bench {
        tools: &tools,
        options,
        folder,
        results,
    };
    let begun = Instant::now();
    if ONE_NODE.iter().any(|group| options.wants(group)) {
        one_node(&mut bench)?;
    }
    if options.wants("cluster") {
        cluster::run(&mut bench)?;
    }
    if options.wants("production") {
        production::run(&mut bench)?;
    }
    if options.wants("tls-cluster") {
        production::run_cluster(&mut bench)?;
    }

    bench.results.finish()?;
    println!("It took {} s.", begun.elapsed().as_secs());
    Ok(fs::remove_dir_all(&bench.folder)?)
}

fn one_node(bench: &mut Bench<'_>) -> Result<()> {
    let options = bench.options;
    let mut brokers = Vec::new();
    for &kind in &options.kinds {
        let (broker, ready_ms) = super::start_in(
            bench.tools,
            kind,
            &bench.folder,
            &[FAST_FILE_DELETION, NO_UNDO],
        )?;
        if options.wants("requests") {
            bench.add(
                &Row::cost("start, up to the first acknowledged record", "ms"),
                kind,
                ready_ms,
            );
            thread::sleep(options.time);
            bench.add(
                &Row::cost("resident memory when idle", "MiB"),
                kind,
                resident(broker.pid())?,
            );
        }
        brokers.push(broker);
    }

    let servers: Vec<Server> = brokers.iter().map(Server::of).collect();
    for server in &servers {
        latency::prepare(server, options.time)?;
    }
    if options.wants("requests") {
        requests::run(bench, &servers)?;
    }
    if options.wants("throughput") {
        throughput::run(bench, &servers)?;
    }
    if options.wants("latency") {
        latency::run(bench, &servers)?;
    }

    if options.wants("partitions") {
        brokers
            .into_iter()
            .try_for_each(|broker| partitions::run(bench, broker))?;
    }
    Ok(())
}
