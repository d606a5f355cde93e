//! What compaction costs: our cleaner beside Apache Kafka's, on copies of one log.
//!
//! `crates/server/storage/examples/compact.rs` fills the log and drives our cleaner. Kafka's cleaner works in a broker that has nothing
//! else to do, and starts when the topic's settings allow it. A cost is the processor time that the kernel booked for the process.
//!
//! Not here: assertions. A metric that falls short is for a person to look at.

use super::{RUN_TIMEOUT, processor_seconds};
use crate::{
    interop::{
        broker::{self, Broker, Kind},
        process,
        provision::{self, Need, Tools},
    },
    steps, workspace,
};
use anyhow::{Context, Result, bail};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

const TOPIC: &str = "compacted";
/// Until a broker that has just started has nothing left to do.
const SETTLED: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Options {
    gib: u64,
    codec: String,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            gib: 10,
            codec: "none".to_owned(),
        };
        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            match word.as_str() {
                "--gib" => options.gib = value.parse()?,
                "--codec" => options.codec.clone_from(value),
                other => bail!("no option `{other}`"),
            }
        }
        Ok(options)
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka])?;
    let example = build_example()?;
    let run_example = |arguments: &[&str]| {
        let said =
            process::capture(process::command(&example).args(arguments), b"", RUN_TIMEOUT)?.ok()?;
        print!("    {said}");
        anyhow::Ok(said)
    };
    // More than any log has: nothing is cleaned yet.
    let overrides = [
        ("log.cleaner.backoff.ms", "100"),
        ("log.cleaner.min.cleanable.ratio", "1"),
    ];
    let mut kafka = Broker::start(
        &tools,
        Kind::Kafka,
        &tools.run_folder("bench-compaction"),
        &overrides,
    )?;
    let create = [
        "--create",
        "--topic",
        TOPIC,
        "--partitions",
        "1",
        "--config",
        "cleanup.policy=compact",
    ];
    run_tool(
        &tools,
        &kafka,
        "org.apache.kafka.tools.TopicCommand",
        &create,
    )?;
    kafka.stop()?;
    let data = kafka.data();
    let gib = options.gib.to_string();
    run_example(&[
        "write",
        &data.display().to_string(),
        TOPIC,
        &gib,
        &options.codec,
    ])?;

    let copy = data.with_file_name("copy");
    steps::quiet(Command::new("cp").arg("-r").args([&data, &copy]))?;
    let said = run_example(&["clean", &copy.display().to_string(), TOPIC])?;
    fs::remove_dir_all(&copy)?;
    let ours = said
        .split(" CPU seconds")
        .next()
        .and_then(|front| front.rsplit(' ').next());
    let ours: f64 = ours.context("no CPU seconds")?.parse()?;

    kafka.restart()?;
    thread::sleep(SETTLED);
    let before = processor_seconds(kafka.pid())?;
    let allow = [
        "--alter",
        "--topic",
        TOPIC,
        "--add-config",
        "min.cleanable.dirty.ratio=0",
    ];
    run_tool(
        &tools,
        &kafka,
        "org.apache.kafka.tools.ConfigCommand",
        &allow,
    )?;
    process::until("end of the compaction", RUN_TIMEOUT, || {
        Ok(is_clean(&data)?.then_some(()))
    })?;
    let theirs = processor_seconds(kafka.pid())? - before;
    println!(
        "\ncompacting {gib} GiB ({}), profile `release`: Mainstem {ours:.2} CPU seconds, Apache Kafka {theirs:.2}, ours : theirs {:.2}",
        options.codec,
        ours / theirs
    );
    kafka.stop()?;
    fs::remove_dir_all(data)?;
    Ok(())
}

fn run_tool(tools: &Tools, kafka: &Broker, class: &str, arguments: &[&str]) -> Result<()> {
    let mut command = broker::java(&tools.kafka_libraries(), class);
    command
        .args(["--bootstrap-server", &kafka.address])
        .args(arguments);
    process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()?;
    Ok(())
}

/// Whether Kafka notes an end for the topic: it does when a round is over, and one round is enough for these keys.
fn is_clean(data: &Path) -> Result<bool> {
    let checkpoint = data.join("cleaner-offset-checkpoint");
    if !checkpoint.exists() {
        return Ok(false);
    }
    Ok(fs::read_to_string(checkpoint)?
        .lines()
        .any(|line| line.starts_with(TOPIC)))
}

fn build_example() -> Result<PathBuf> {
    let mut cargo = workspace::cargo();
    cargo.current_dir(workspace::root());
    let build = [
        "build",
        "--release",
        "--package",
        "mainstem-storage",
        "--example",
        "compact",
    ];
    steps::quiet(cargo.args(build))?;
    Ok(workspace::target().join("release/examples/compact"))
}
