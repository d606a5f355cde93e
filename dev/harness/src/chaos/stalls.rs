//! The suite `stalls`: a busy cluster with default timeouts keeps its leaders while disks stall and
//! nodes pause.
//!
//! `MAINSTEM_TEST_MINUTES` sets the length, by default an hour. `MAINSTEM_TEST_RATE` limits the
//! records of 1 KiB a second, by default as many as the cluster takes. Retention keeps the disks
//! from filling.

use super::{
    cluster::{Cluster, HEALING_TIMEOUT, Preload, Programs, Setup, TOPIC},
    layout::{BROKERS, Layout},
    random::Random,
};
use crate::interop::process::Process;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    env,
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

const STALL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);
const SETUP: Setup = Setup {
    layout: Layout::COMBINED,
    preload: Preload::StalledDisk,
    disk_size: "2G",
    settings: &[
        ("log.segment.bytes", "16777216"),
        ("log.retention.bytes", "33554432"),
        ("log.retention.check.interval.ms", "500"),
        ("log.initial.task.delay.ms", "0"),
        ("log.segment.delete.delay.ms", "0"),
    ],
};

pub(super) fn run(programs: &Programs, folder: &Path) -> Result<()> {
    let minutes =
        env::var("MAINSTEM_TEST_MINUTES").map_or(Ok(60), |minutes| minutes.parse::<u64>())?;
    let mut cluster = Cluster::start(programs, SETUP, folder)?;
    let mut epochs = leader_epochs(&cluster)?;
    let mut clients = start_clients(&cluster)?;
    let mut random = Random::new(crate::seed::get()?);
    let mut faults = Faults::default();
    let started = Instant::now();
    let mut changes = 0;

    while started.elapsed().as_secs() < minutes * 60 {
        let report_at = Instant::now() + REPORT_INTERVAL;
        while Instant::now() < report_at {
            faults.inject(&mut cluster, &mut random)?;
            sleep(random.millis(1000..4000));
        }

        for client in &mut clients {
            ensure!(
                client.ended()?.is_none(),
                "a client has ended: {}",
                client.errors()
            );
        }

        for (name, epoch) in leader_epochs(&cluster)? {
            if epochs.insert(name.clone(), epoch) != Some(epoch) {
                println!("    the leader epoch of {name} is now {epoch}");
                changes += 1;
            }
        }

        let seconds = started.elapsed().as_secs();
        let records = records_written(&cluster)?;
        let Faults {
            stalls,
            pauses,
            longest_pause,
        } = faults;
        println!(
            "    {seconds} s: {} MiB, {stalls} disk stalls, {pauses} pauses of at most \
             {longest_pause:.2?}, {changes} changes of a leader epoch",
            records / 1024
        );
    }

    let [producer, _] = &mut clients;
    producer.stop(HEALING_TIMEOUT)?;
    cluster.heal(false)?;
    let result: Value =
        serde_json::from_str(&producer.output()).with_context(|| producer.errors())?;
    let acknowledged = &result["records"];
    let written = records_written(&cluster)?;
    ensure!(
        *acknowledged == written,
        "{acknowledged} records were acknowledged, and {written} written"
    );
    ensure!(faults.stalls > 0, "no node had to wait for its disk");
    ensure!(changes == 0, "{changes} changes of a leader epoch");
    Ok(())
}

/// Starts a producer and the member of a group.
fn start_clients(cluster: &Cluster) -> Result<[Process; 2]> {
    let mut produce = cluster.cli(&[
        "perf",
        "produce",
        TOPIC,
        "-s",
        "1024",
        "-n",
        "1000000000000",
        "-o",
        "json",
    ]);

    if let Ok(rate) = env::var("MAINSTEM_TEST_RATE") {
        produce.args(["--rate", &rate]);
    }
    let mut consume = cluster.cli(&[
        "consume",
        TOPIC,
        "-g",
        "stalls",
        "-f",
        "%k",
        "-X",
        "auto.offset.reset=latest",
    ]);
    Ok([
        Process::start(
            "producer",
            &mut produce,
            &cluster.folder.join("producer.log"),
        )?,
        Process::start(
            "consumer",
            &mut consume,
            &cluster.folder.join("consumer.log"),
        )?,
    ])
}

#[derive(Clone, Copy, Default)]
struct Faults {
    /// Only those for which a node had to wait.
    stalls: u64,
    pauses: u64,
    /// A busy machine can make a pause longer than it was meant to be.
    longest_pause: Duration,
}

impl Faults {
    fn inject(&mut self, cluster: &mut Cluster, random: &mut Random) -> Result<()> {
        let id = random.one_of(&BROKERS);
        match random.below(3) {
            0 => self.stall(cluster, &[id]),
            1 => self.stall(cluster, &BROKERS),
            _ => self.pause(cluster, id, random.millis(200..1000)),
        }
    }

    fn stall(&mut self, cluster: &mut Cluster, ids: &[u32]) -> Result<()> {
        cluster.note(format_args!("the disks of {ids:?} stall"))?;
        ids.iter()
            .try_for_each(|id| cluster.node(*id).slow_disk(true))?;
        sleep(STALL);
        for id in ids {
            self.stalls += u64::from(cluster.node(*id).waits_for_disk());
            cluster.node(*id).slow_disk(false)?;
        }
        Ok(())
    }

    fn pause(&mut self, cluster: &mut Cluster, id: u32, length: Duration) -> Result<()> {
        let started = Instant::now();
        cluster.node(id).freeze()?;
        sleep(length.saturating_sub(started.elapsed()));
        cluster.node(id).thaw()?;
        self.pauses += 1;
        self.longest_pause = self.longest_pause.max(started.elapsed());
        cluster.note(format_args!(
            "node {id} was paused for {:.2?}",
            started.elapsed()
        ))
    }
}

/// Returns the epochs of all partitions and of the controllers.
fn leader_epochs(cluster: &Cluster) -> Result<BTreeMap<String, u64>> {
    let quorum = cluster.run_cli_json(&["quorum", "describe"], &Cluster::bootstrap())?;
    let mut epochs = BTreeMap::from([(
        "the controllers".to_owned(),
        number(&quorum, "leader_epoch")?,
    )]);
    for topic in [TOPIC, "__consumer_offsets"] {
        for (index, partition) in cluster.partitions(topic)?.iter().enumerate() {
            epochs.insert(
                format!("{topic}-{index}"),
                number(partition, "leader_epoch")?,
            );
        }
    }
    Ok(epochs)
}

fn records_written(cluster: &Cluster) -> Result<u64> {
    cluster
        .partitions(TOPIC)?
        .iter()
        .map(|partition| number(partition, "end_offset"))
        .sum()
}

fn number(object: &Value, name: &str) -> Result<u64> {
    object[name]
        .as_u64()
        .with_context(|| format!("no `{name}` in {object}"))
}
