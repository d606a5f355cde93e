//! The scoreboard of stream processing: `mainstem-streams` beside Kafka Streams, on one broker in one run.
//!
//! `crates/streams/examples/nexmark.rs` and `interop/streams/Nexmark.java` have the same topologies, read the same records, and take
//! turns. Each measures its own processor time, from the first fifth of the events on, so that a start costs nothing. Medians
//! of all runs are shown.
//!
//! Not here: assertions. A metric that falls short of its goal is for a person to look at.

use super::{
    RUN_TIMEOUT,
    client::{Side, median, turns},
};
use crate::{
    interop::{
        broker::{self, Broker, Kind},
        process,
        provision::{self, Need, Tools},
    },
    steps, workspace,
};
use anyhow::{Context, Result, bail, ensure};
use std::{fs, path::PathBuf};

/// Each query, and what it does.
const QUERIES: &[(&str, &str)] = &[
    ("pass", "pass bids on"),
    ("convert", "convert prices"),
    ("filter", "keep one auction in 123"),
    ("highest", "highest bid, tumbling windows"),
    ("hot", "count bids, hopping windows"),
    ("sessions", "count bids, sessions"),
    ("join", "join bids with auctions"),
    ("processor", "keep the highest bid in a processor"),
];

#[derive(Debug)]
pub(crate) struct Options {
    runs: usize,
    events: u64,
    kind: Kind,
    only: Option<String>,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            runs: 2,
            events: 2_000_000,
            kind: Kind::Mainstem,
            only: None,
        };
        let mut words = arguments.iter();

        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            match word.as_str() {
                "--runs" => options.runs = value.parse()?,
                "--events" => options.events = value.parse()?,
                "--broker" => options.kind = Kind::parse(value)?,
                "--only" => options.only = Some(value.clone()),
                other => bail!("no option `{other}`"),
            }
        }
        Ok(options)
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka, Need::KafkaStreams])?;
    let classes = tools.streams_classes();
    broker::build()?;
    let example = build_example()?;
    let broker = Broker::start(
        &tools,
        options.kind,
        &tools.run_folder("bench-streams"),
        &[],
    )?;
    let events = options.events.to_string();
    for topic in ["bids", "auctions", "out"] {
        create(&broker, topic)?;
    }
    let generate = ["generate", &broker.address, &events];
    process::capture(process::command(&example).args(generate), b"", RUN_TIMEOUT)?.ok()?;

    let mut page = format!(
        "{} Its application is built with the profile `release`.\n\
         Medians of {} runs of {events} bids each, broker: {}.\n\n\
         | what | ours, 1000 events/CPU-s | Kafka Streams | ratio | ours, MiB | Kafka Streams |\n\
         |---|---:|---:|---:|---:|---:|\n",
        broker::which_build(),
        options.runs,
        options.kind.name(),
    );
    for (query, what) in QUERIES {
        if options
            .only
            .as_ref()
            .is_some_and(|only| !query.contains(only.as_str()))
        {
            continue;
        }

        let mut rates = [Vec::new(), Vec::new()];
        let mut memory = [Vec::new(), Vec::new()];
        for side in (0..options.runs).flat_map(turns) {
            let folder = state_folder(&tools)?;
            let folder = folder.display().to_string();
            let mut command = match side {
                Side::Ours => process::command(&example),
                Side::Theirs => process::command("java"),
            };

            match side {
                Side::Ours => command.args(["run", &broker.address, &events, query, &folder]),
                Side::Theirs => {
                    let program = workspace::root().join("interop/streams/Nexmark.java");
                    command.args(["-Xmx1g", "-cp", &classes]).arg(program);
                    command.args([broker.address.as_str(), &events, query, &folder])
                }
            };
            let said = process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()?;
            let metrics: Vec<f64> = said
                .split_whitespace()
                .map(str::parse)
                .collect::<Result<_, _>>()?;
            ensure!(metrics.len() == 2, "no figures: {said}");

            // Thousand events after the first fifth.
            let rate = options.events as f64 * 0.8 / 1e3 / metrics[0];
            println!(
                "    {side:?} {query}: {rate:.0} thousand events per CPU second, {:.0} MiB",
                metrics[1] / 1024.0
            );
            rates[side as usize].push(rate);
            memory[side as usize].push(metrics[1] / 1024.0);
        }

        let [ours, theirs] = rates.map(|of| median(&of));
        let memory = memory.map(|of| median(&of));
        page += &format!(
            "| {what} | {ours:.0} | {theirs:.0} | {:.1} | {:.0} | {:.0} |\n",
            ours / theirs,
            memory[0],
            memory[1]
        );
    }
    println!("\n{page}");
    fs::write(tools.logs("bench-streams")?.join("scoreboard.md"), page)?;
    Ok(())
}

fn build_example() -> Result<PathBuf> {
    let mut cargo = workspace::cargo();
    cargo.current_dir(workspace::root());
    steps::quiet(cargo.args([
        "build",
        "--release",
        "--package",
        "mainstem-streams",
        "--example",
        "nexmark",
    ]))?;
    Ok(workspace::target().join("release/examples/nexmark"))
}

fn create(broker: &Broker, topic: &str) -> Result<()> {
    let mut command = process::command(broker::binary());
    command.args([
        "topic",
        "create",
        topic,
        "--partitions",
        "4",
        "--bootstrap-server",
        &broker.address,
    ]);
    process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()?;
    Ok(())
}

/// An empty one.
fn state_folder(tools: &Tools) -> Result<PathBuf> {
    let folder = tools.run_folder("bench-streams-state");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    Ok(folder)
}
