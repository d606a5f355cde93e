//! Measures how soon queries are answered again after an instance with large state was killed.
//!
//! ```text
//! cargo run --release -p mainstem-streams --example failover -- --bootstrap-server localhost:9092 --mebibytes 1024
//! ```
//!
//! It fills a table, and runs it in this process and in a second one, each with a standby of the other. Then it kills the
//! second process and asks for one of its keys until the answer comes. It deletes its topics and its folders at the end.

use anyhow::{Context as _, ensure};
use clap::Parser;
use mainstem_streams::{
    Application, Bytes, Config, Error, Settings, State,
    client::{
        Admin, Cluster, Producer,
        admin::{CreateOptions, NewTopic},
        producer::{self, Record},
    },
    prelude::*,
    serde::{Raw, Str},
};
use std::{
    io::Read as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};
use tokio::time::sleep;

const VALUE_BYTES: usize = 1024;
const PARTITIONS: i32 = 4;

#[derive(Parser)]
struct Options {
    /// Comma-separated addresses of brokers.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:9092")]
    bootstrap_server: String,
    /// The size of the table.
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    mebibytes: usize,
    /// After so many milliseconds of silence, the group takes an instance for dead.
    #[arg(long, value_name = "MS", default_value_t = 6000)]
    session_timeout: u64,
    /// 0 shows how long it takes without a standby.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    standbys: usize,
    /// Makes this the second process. The value is the application id.
    #[arg(long, hide = true, requires = "folder")]
    second: Option<String>,
    #[arg(long, hide = true)]
    folder: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    if let (Some(id), Some(folder)) = (&options.second, &options.folder) {
        // Its input ends when the first process does.
        let orphaned =
            tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new()));
        return Ok(start(&options, id, folder)
            .await?
            .run_until(orphaned)
            .await?);
    }
    let id = format!("failover-{}", std::process::id());
    let cluster = Cluster::connect(&options.bootstrap_server).await?;
    let admin = Admin::new(&cluster);
    let topic = NewTopic {
        name: id.clone(),
        partitions: Some(PARTITIONS),
        ..NewTopic::default()
    };
    admin.create_topic(&topic, CreateOptions::default()).await?;
    let measured = measure(&options, &cluster, &id).await;
    for topic in [format!("{id}-rows-changelog"), id] {
        admin.delete_topic(&topic).await?;
    }
    measured
}

async fn start(options: &Options, id: &str, folder: &Path) -> anyhow::Result<Application> {
    let builder = StreamsBuilder::new();
    builder.table(id, Consumed::with(Str, Raw), Materialized::named("rows"));
    let mut settings = Settings::new(Config {
        state: State::on_disk(folder, 256 << 20)?,
        commit_interval: Some(Duration::from_secs(1)),
        session_timeout: Duration::from_millis(options.session_timeout),
        ..Config::new(id, &options.bootstrap_server)?
    });
    settings.apply([("num.standby.replicas", options.standbys.to_string())])?;
    Ok(Application::start_with(&builder.build()?, settings).await?)
}

async fn measure(options: &Options, cluster: &Cluster, id: &str) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut second = Command::new(std::env::current_exe()?);
    second
        .args(std::env::args_os().skip(1))
        .args(["--second", id, "--folder"])
        .arg(folder.path().join("second"));
    let mut second = second.stdin(Stdio::piped()).spawn()?;
    let first = start(options, id, &folder.path().join("first")).await?;
    let half = PARTITIONS as usize / 2;
    while first.active_tasks().len() != half {
        ensure!(second.try_wait()?.is_none(), "the second process has ended");
        sleep(Duration::from_millis(100)).await;
    }
    let rows = (options.mebibytes << 20) / VALUE_BYTES;
    fill(cluster, id, rows).await?;
    eprintln!("{rows} rows are written; waiting for the changelog and the standbys");
    wait_for_changelog(cluster, id, rows).await?;
    // A standby learns of the last records with its next fetch.
    sleep(Duration::from_secs(1)).await;
    while first.standby_tasks().iter().any(|(_, lag)| *lag != Some(0)) {
        sleep(Duration::from_millis(100)).await;
    }

    let store = first.store("rows", Str, Raw)?;
    let is_elsewhere = |key: &String| matches!(store.get(key), Err(Error::Elsewhere { .. }));
    let key = (0..rows)
        .rev()
        .map(key)
        .find(is_elsewhere)
        .context("the second process has no row")?;
    second.kill()?;
    let killed = Instant::now();
    second.wait()?;
    while is_elsewhere(&key) {
        sleep(Duration::from_millis(5)).await;
    }
    let (took, session) = (
        killed.elapsed().as_secs_f64(),
        options.session_timeout as f64 / 1000.0,
    );
    ensure!(store.get(&key)?.is_some(), "the row `{key}` is lost");
    println!(
        "{} MiB, {} standbys: answered {took:.2} s after the kill, {:.2} s after the session timeout",
        options.mebibytes,
        options.standbys,
        took - session
    );
    Ok(first.stop().await?)
}

fn key(row: usize) -> String {
    format!("row-{row:010}")
}

async fn fill(cluster: &Cluster, topic: &str, rows: usize) -> anyhow::Result<()> {
    let producer = Producer::new(cluster, producer::Config::default());
    let mut noise = 1_u64;
    for row in 0..rows {
        // Values that cannot be compressed, so that the state has its full size on disk.
        let word = |_| {
            noise = noise
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            noise.to_le_bytes()
        };
        let value: Bytes = (0..VALUE_BYTES / 8).flat_map(word).collect();
        producer
            .send(Record {
                topic,
                key: Some(key(row).as_bytes()),
                value: Some(&value),
                ..Record::default()
            })
            .await?;
    }
    Ok(producer.flush().await?)
}

async fn wait_for_changelog(cluster: &Cluster, id: &str, rows: usize) -> anyhow::Result<()> {
    use mainstem_streams::{
        TopicPartition,
        client::admin::{IsolationLevel, OffsetSpec},
    };
    let end = |partition| {
        (
            TopicPartition::new(format!("{id}-rows-changelog"), partition),
            OffsetSpec::Latest,
        )
    };
    let ends = (0..PARTITIONS).map(end).collect();
    loop {
        let listed: Vec<_> = Admin::new(cluster)
            .list_offsets(&ends, IsolationLevel::ReadUncommitted)
            .await
            .all()?;
        if listed.iter().filter_map(|(_, end)| end.offset).sum::<i64>() >= i64::try_from(rows)? {
            return Ok(());
        }
        sleep(Duration::from_millis(200)).await;
    }
}
