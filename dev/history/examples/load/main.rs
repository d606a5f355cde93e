//! Puts load on a cluster while something harms it, and judges afterwards what became of the records.
//!
//! ```text
//! load send  HOST:PORT,... TOPIC PARTITIONS PRODUCER FILE SECONDS [KEY=VALUE...]
//! load read  HOST:PORT,... TOPIC PARTITIONS GROUP FILE SECONDS [KEY=VALUE...]
//! load transact HOST:PORT,... TOPIC PARTITIONS PRODUCER FILE SECONDS [KEY=VALUE...]
//! load committed HOST:PORT,... TOPIC PARTITIONS READER FILE SECONDS [KEY=VALUE...]
//! load topics HOST:PORT,... TOPIC 1 NUMBER FILE SECONDS [KEY=VALUE...]
//! load scrub HOST:PORT,... TOPIC PARTITIONS
//! load judge TOPIC PARTITIONS FILE... -- NODE=FOLDER...
//! ```
//!
//! `send`, `read`, `transact` and `committed` write what they learn into FILE, one object of JSON a line (`lines.rs`). They end after SECONDS, or earlier
//! when they get SIGTERM, as does `topics`, which creates and deletes topics and writes no file. `scrub` reads all that each node has. `judge` reads these files and the data folders of the nodes, and prints one object of JSON: counts,
//! and what is wrong. `cargo xtask chaos` runs it.

mod committed;
mod judge;
mod lines;
mod read;
mod scrub;
mod send;
mod topics;
mod transact;

use anyhow::{Context, Result, bail};
use client::{Cluster, Config, Properties};
use std::time::Duration;
use tokio::{
    signal::unix::{SignalKind, signal},
    task::JoinHandle,
};

const USAGE: &str = "load send|read|transact|committed|topics BOOTSTRAP TOPIC PARTITIONS ID FILE SECONDS [KEY=VALUE...], load scrub BOOTSTRAP TOPIC PARTITIONS, or load judge TOPIC PARTITIONS FILE... -- \
     NODE=FOLDER...";

/// What a client is told.
struct Task {
    bootstrap: String,
    topic: String,
    partitions: i32,
    /// Number of the producer, or of the group.
    id: u32,
    file: String,
    limit: Duration,
    settings: Vec<(String, String)>,
}

impl Task {
    fn parse(words: &[String]) -> Result<Self> {
        let [
            bootstrap,
            topic,
            partitions,
            id,
            file,
            seconds,
            settings @ ..,
        ] = words
        else {
            bail!("usage: {USAGE}")
        };
        let setting = |word: &String| {
            let (key, value) = word.split_once('=').context("a setting is KEY=VALUE")?;
            Ok((key.to_owned(), value.to_owned()))
        };
        Ok(Self {
            bootstrap: bootstrap.clone(),
            topic: topic.clone(),
            partitions: partitions.parse()?,
            id: id.parse()?,
            file: file.clone(),
            limit: Duration::from_secs(seconds.parse()?),
            settings: settings.iter().map(setting).collect::<Result<_>>()?,
        })
    }

    fn properties(&self) -> Properties {
        let mut properties = Properties::default();
        properties.set("bootstrap.servers", &self.bootstrap);
        for (key, value) in &self.settings {
            properties.set(key, value);
        }
        properties
    }

    /// Connects, however long the cluster needs until one of its nodes answers.
    async fn connect(&self, config: Config) -> Result<Cluster> {
        let deadline = tokio::time::Instant::now() + self.limit;
        loop {
            match Cluster::connect(config.clone()).await {
                Ok(cluster) => return Ok(cluster),
                Err(error) if tokio::time::Instant::now() > deadline => return Err(error.into()),
                Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        }
    }

    /// Returns when the time is over, or somebody wants an end.
    async fn end(&self) -> Result<()> {
        Ok(self.watch_end()?.await?)
    }

    /// Returns a task that finishes at that time.
    fn watch_end(&self) -> Result<JoinHandle<()>> {
        let (mut terminate, limit) = (signal(SignalKind::terminate())?, self.limit);
        Ok(tokio::spawn(async move {
            let _ = tokio::time::timeout(limit, terminate.recv()).await;
        }))
    }
}

fn main() -> Result<()> {
    // What the client did is asked for only after a long pause.
    let everything = tracing_subscriber::filter::LevelFilter::DEBUG;
    tracing_subscriber::fmt()
        .with_max_level(everything)
        .with_writer(std::io::stderr)
        .init();
    let words: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    match words
        .split_first()
        .map(|(verb, rest)| (verb.as_str(), rest))
    {
        Some(("send", rest)) => runtime.block_on(send::run(&Task::parse(rest)?)),
        Some(("read", rest)) => runtime.block_on(read::run(&Task::parse(rest)?)),
        Some(("transact", rest)) => runtime.block_on(transact::run(&Task::parse(rest)?)),
        Some(("committed", rest)) => runtime.block_on(committed::run(&Task::parse(rest)?)),
        Some(("topics", rest)) => runtime.block_on(topics::run(&Task::parse(rest)?)),
        Some(("scrub", [addresses, topic, partitions])) => {
            runtime.block_on(scrub::run(addresses, topic, partitions.parse()?))
        }
        Some(("judge", [topic, partitions, rest @ ..])) => {
            judge::run(topic, partitions.parse()?, rest)
        }
        _ => bail!("usage: {USAGE}"),
    }
}
