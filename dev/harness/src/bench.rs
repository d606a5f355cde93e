//! The benchmarks behind `docs/performance.md`: Mainstem beside its peers, on one machine.
//!
//! `bench all` runs each of the other commands, which can also run alone. A peer on the JVM is
//! warmed with the same work first. A server's cost is the processor time that the kernel booked
//! for its process, which a slow client does not change.
//!
//! Not here: assertions. A metric that falls short is for a person to look at.

mod adhoc;
mod all;
mod buckets;
mod connectors;
mod device;
mod failover;
mod http;
mod jdbc;
mod jit;
mod peers;
pub(crate) mod postgres;
mod probe;
mod report;
mod results;
mod rust_clients;
mod scale;
mod script;
mod shop;
mod sources;
mod sql_queries;
mod sql_server;
mod threads;
mod trickle;
mod views;

use crate::interop::{
    broker::{Broker, Kind},
    process,
    provision::Tools,
};
use anyhow::{Context, Result, bail};
use std::{fs, path::Path, process::Command, time::Duration};

const RECORD: u64 = 1024;

const RUN_TIMEOUT: Duration = Duration::from_secs(900);

/// Files of deleted topics do not stay for a minute.
const FAST_FILE_DELETION: (&str, &str) = ("log.segment.delete.delay.ms", "100");
/// Nor do they stay for a day. Kafka ignores this setting.
const NO_UNDO: (&str, &str) = ("mainstem.undo.retention.ms", "0");

/// Runs `cargo xtask bench` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    let Some((name, rest)) = arguments.split_first() else {
        bail!("name a benchmark, or `all`; `cargo xtask help` lists them");
    };

    match name.as_str() {
        "adhoc" => adhoc::run(rest),
        "views" => views::run(rest),
        "large-tables" => views::run_large_tables(rest),
        "subscribers" => views::run_subscribers(rest),
        "event-delay" => views::run_event_delay(rest),
        "many-views" => views::run_many(rest),
        "large-views" => views::run_large(rest),
        "sources" => sources::run(rest),
        "all" => all::run(&all::Options::parse(rest)?),
        "broker" => peers::run(&peers::Options::parse(rest)?),
        "buckets" => buckets::run(rest),
        "iceberg" => connectors::iceberg(rest),
        "jdbc" => jdbc::run(rest),
        "large" => scale::large(rest),
        "mirror" => connectors::mirror(rest),
        "mongodb" => connectors::mongodb(rest),
        "orders" => shop::orders(rest),
        "report" => report::run(rest),
        "rust-clients" => rust_clients::run(rest),
        "sales" => shop::sales(rest),
        "soak" => scale::soak(rest),
        "sql-queries" => sql_queries::run(&sql_queries::Options::parse(rest)?),
        "trickle" => trickle::run(rest),
        other => bail!("no benchmark `{other}`; `cargo xtask help` lists them"),
    }
}

/// Also returns the milliseconds up to the first acknowledged record.
fn start_in(
    tools: &Tools,
    kind: Kind,
    folder: &Path,
    settings: &[(&str, &str)],
) -> Result<(Broker, f64)> {
    let folder = folder.join(kind.name());
    let mut first = Duration::ZERO;
    let broker = Broker::start_watched(tools, kind, &folder, settings, |started, address| {
        first = probe::first_acknowledged(started, address)?;
        Ok(())
    })?;
    Ok((broker, milliseconds(first)))
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// Returns a command for librdkafka's own benchmark.
fn client_of(tools: &Tools, brokers: &str) -> Command {
    let librdkafka = tools.librdkafka();
    let mut command = process::command(librdkafka.join("examples/rdkafka_performance"));
    command.env("LD_LIBRARY_PATH", librdkafka.join("src"));
    command.args(["-b", brokers, "-q"]);
    command
}

/// What the kernel booked for a process, in user and system mode: fields 14 and 15 of its `stat`,
/// in hundredths.
fn processor_seconds(pid: u32) -> Result<f64> {
    processor_seconds_in(&fs::read_to_string(format!("/proc/{pid}/stat"))?)
}

/// The same from the file `stat` of a process or a thread.
fn processor_seconds_in(stat: &str) -> Result<f64> {
    user_and_system_seconds(stat, 14)
}

/// The same for the children of this process that have ended.
fn processor_seconds_of_children() -> Result<f64> {
    user_and_system_seconds(&fs::read_to_string("/proc/self/stat")?, 16)
}

/// Adds the field with this number and the next one. The first field after the name has number 3.
fn user_and_system_seconds(stat: &str, field: usize) -> Result<f64> {
    let after_name = stat.rsplit(") ").next().context("an odd stat")?;
    let fields = after_name
        .split(' ')
        .skip(field - 3)
        .take(2)
        .map(str::parse::<f64>);
    let ticks: f64 = fields.sum::<Result<f64, _>>()?;
    Ok(ticks / 100.0)
}

/// MiB of memory of a process.
fn resident(pid: u32) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .context("no VmRSS")?;
    let kib: f64 = line.trim().trim_end_matches(" kB").parse()?;
    Ok(kib / 1024.0)
}
