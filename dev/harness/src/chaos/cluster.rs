//! Three brokers and their controllers, each node on a host and a disk of its own. Nodes know each
//! other by name.

use super::{
    disk::Disk,
    isolation,
    layout::{BROKERS, Layout},
    network::{self, CLIENTS, Host},
};
use crate::interop::process::{self, Process};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    fmt::{Display, Write as _},
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

pub(super) const TOPIC: &str = "load";
pub(super) const PARTITIONS: u32 = 6;
const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";
/// How long a cluster may need after the last fault. The machine may be busy with other work.
pub(super) const HEALING_TIMEOUT: Duration = Duration::from_secs(120);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Reads of some hundred megabytes, and repairs.
const SCRUB_TIMEOUT: Duration = Duration::from_secs(180);

/// Everything is on all nodes.
const SETTINGS: &[(&str, &str)] = &[
    ("mainstem.admin.listener", "0.0.0.0:9644"),
    ("offsets.topic.replication.factor", "3"),
    ("controller.listener.names", "CONTROLLER"),
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
];

/// The settings of the rows. Deaths are noticed after 3 seconds at the latest.
pub(super) const SHORT_TIMEOUTS: &[(&str, &str)] = &[
    ("broker.heartbeat.interval.ms", "300"),
    ("broker.session.timeout.ms", "3000"),
    ("replica.lag.time.max.ms", "3000"),
    ("replica.fetch.wait.max.ms", "100"),
    ("group.initial.rebalance.delay.ms", "0"),
    // Some rows set clocks back by an hour, and records come with the time of the clients.
    ("log.message.timestamp.after.max.ms", "86400000"),
    // Segments are many, so that faults hit their ends.
    ("log.segment.bytes", "1048576"),
];

/// What differs between clusters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) layout: Layout,
    pub(super) preload: Preload,
    /// In the form of `truncate --size`.
    pub(super) disk_size: &'static str,
    pub(super) settings: &'static [(&'static str, &'static str)],
}

/// Programs that a run needs, all compiled before.
#[derive(Clone, Debug)]
pub(crate) struct Programs {
    pub(super) mainstem: PathBuf,
    /// The binary of an earlier release, from which the nodes are upgraded.
    pub(super) released: Option<PathBuf>,
    /// `dev/history/examples/load`.
    pub(super) load: PathBuf,
    /// The folder of what is made from `interop/chaos`.
    pub(super) tools: PathBuf,
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) programs: Programs,
    pub(super) layout: Layout,
    pub(super) nodes: Vec<Node>,
    /// For settings, logs and histories. It stays after the run.
    pub(super) folder: PathBuf,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: u32,
    pub(super) host: Host,
    /// Whether it can exchange no packet with any other node.
    pub(super) is_isolated: bool,
    is_frozen: bool,
    binary: PathBuf,
    pub(super) disk: Disk,
    settings: PathBuf,
    preload: Preload,
    /// `None` while it is down.
    process: Option<Process>,
    starts: u32,
}

impl Cluster {
    /// Starts a cluster with a topic. The disks are in `disks` of the folder.
    pub(super) fn start(programs: &Programs, setup: Setup, folder: &Path) -> Result<Self> {
        let Setup {
            layout,
            preload,
            disk_size,
            ..
        } = setup;
        let hosts: Vec<Host> = layout
            .nodes()
            .into_iter()
            .map(Host)
            .chain([CLIENTS])
            .collect();
        network::connect(&hosts)?;

        let node = |id| {
            let disk = Disk::create(
                &folder.join("disks"),
                &name_of(id),
                disk_size,
                &programs.tools.join("cut_power"),
            )?;
            let settings = folder.join(format!("node-{id}.properties"));
            fs::write(&settings, text(id, setup, &disk.folder))?;

            let binary = programs
                .released
                .as_ref()
                .unwrap_or(&programs.mainstem)
                .clone();
            let host = Host(id);
            let is_isolated = false;
            let is_frozen = false;
            let node = Node {
                id,
                host,
                is_isolated,
                is_frozen,
                binary,
                disk,
                settings,
                preload,
                process: None,
                starts: 0,
            };
            node.format().map(|()| node)
        };

        let nodes = layout
            .nodes()
            .into_iter()
            .map(node)
            .collect::<Result<_>>()?;
        let mut cluster = Self {
            programs: programs.clone(),
            layout,
            nodes,
            folder: folder.to_path_buf(),
        };
        cluster.publish_names()?;
        cluster.start_with_late_brokers()?;

        let partitions = PARTITIONS.to_string();
        // A creation that seems to fail may have worked.
        let create = || {
            let _ = cluster.run_cli(
                &["topic", "create", TOPIC, "--partitions", &partitions],
                &Self::bootstrap(),
            );
            Ok(cluster
                .run_cli_json(&["topic", "describe", TOPIC], &Self::bootstrap())
                .ok())
        };
        process::until("topic", HEALING_TIMEOUT, create)?;
        cluster.wait_until_whole()?;
        cluster.wait_for_replicated_offsets()?;
        Ok(cluster)
    }

    /// Only a broker that is the only controller may create the topic with fewer replicas. It adds
    /// the others later.
    fn wait_for_replicated_offsets(&self) -> Result<()> {
        let may_grow = self.layout.controllers() == [BROKERS[0]];
        process::until(
            "topic of offsets in sync on all brokers",
            HEALING_TIMEOUT,
            || {
                let _ = self.run_cli(&["group", "describe", "early"], &Self::bootstrap());
                let described = self.run_cli_json(
                    &["topic", "describe", "__consumer_offsets"],
                    &Self::bootstrap(),
                );
                let Ok(offsets) = described else {
                    return Ok(None);
                };
                let replicas = &offsets["partitions"][0]["replicas"];
                let is_replicated = replicas.as_array().map(Vec::len) == Some(BROKERS.len());
                ensure!(is_replicated || may_grow, "offsets are on {replicas} only");
                let is_in_sync = offsets["partitions"]
                    .as_array()
                    .is_some_and(|partitions| partitions.iter().all(is_partition_whole));
                Ok((is_replicated && is_in_sync).then_some(()))
            },
        )
    }

    /// Starts the controllers and the first broker, lets a client look for its group there, and
    /// starts the others.
    fn start_with_late_brokers(&mut self) -> Result<()> {
        let is_early = |id| id == BROKERS[0] || self.layout.controllers().contains(&id);
        let programs = &self.programs;
        let folder = &self.folder;
        for node in self.nodes.iter_mut().filter(|node| is_early(node.id)) {
            node.start(programs, folder)?;
        }

        let first = self.nodes[0]
            .process
            .as_mut()
            .context("the first broker is down")?;
        first.until("its start", HEALING_TIMEOUT, |output| {
            output.contains("Listening on ")
        })?;

        let mut command = CLIENTS.command(&programs.mainstem.to_string_lossy());
        command.args([
            "group",
            "describe",
            "early",
            "--bootstrap-server",
            &Self::bootstrap(),
        ]);

        // There is no such group, and maybe no coordinator yet.
        let _ = process::capture(&mut command, b"", Duration::from_secs(2));
        self.start_missing()
    }

    /// Makes the name of each node resolve to the host that it has now.
    pub(super) fn publish_names(&self) -> Result<()> {
        network::name(self.nodes.iter().map(|node| (node.host, name_of(node.id))))
    }

    /// Drops all packets between a node and the other nodes.
    pub(super) fn isolate(&mut self, id: u32) -> Result<()> {
        let alone = self.node(id).host;
        for other in self.nodes.iter().filter(|node| node.id != id) {
            alone.block(other.host)?;
            other.host.block(alone)?;
        }
        self.node(id).is_isolated = true;
        Ok(())
    }

    /// Stops a node in order. It starts again with the binary under test.
    pub(super) fn upgrade(&mut self, id: u32) -> Result<()> {
        let binary = self.programs.mainstem.clone();
        self.node(id).binary = binary;
        self.stop(id)
    }

    /// Stops a node in order, which hands its partitions over first.
    pub(super) fn stop(&mut self, id: u32) -> Result<()> {
        self.node(id)
            .process
            .take()
            .context("the node is down")?
            .stop(HEALING_TIMEOUT)
    }

    /// The first node that still runs an earlier release.
    pub(super) fn outdated(&self) -> Option<u32> {
        self.nodes
            .iter()
            .find(|node| node.binary != self.programs.mainstem)
            .map(|node| node.id)
    }

    pub(super) fn bootstrap() -> String {
        BROKERS.map(|id| format!("{}:9092", name_of(id))).join(",")
    }

    /// Returns a command of ours for this cluster, on the host of the clients.
    pub(super) fn cli(&self, arguments: &[&str]) -> Command {
        let mut command = CLIENTS.command(&self.programs.mainstem.to_string_lossy());
        command
            .args(arguments)
            .args(["--bootstrap-server", &Self::bootstrap()]);
        command
    }

    /// Returns what `topic describe` says about each partition.
    pub(super) fn partitions(&self, topic: &str) -> Result<Vec<Value>> {
        let described = self.run_cli_json(&["topic", "describe", topic], &Self::bootstrap())?;
        described["partitions"]
            .as_array()
            .cloned()
            .context("the topic has no partitions")
    }

    /// Gives each partition back to its first replica, as soon as that is in sync.
    pub(super) fn elect_preferred_leaders(&self) -> Result<()> {
        let elect = [
            "kafka-leader-election",
            "--election-type",
            "preferred",
            "--all-topic-partitions",
        ];
        process::until("preferred leaders", HEALING_TIMEOUT, || {
            let is_preferred = |partition: &Value| partition["leader"] == partition["replicas"][0];
            let is_elected = self.run_cli(&elect, &Self::bootstrap()).is_ok();
            Ok((is_elected && self.partitions(TOPIC)?.iter().all(is_preferred)).then_some(()))
        })
    }

    /// Runs a command of ours on the host of the clients.
    fn run_cli(&self, arguments: &[&str], bootstrap: &str) -> Result<String> {
        let mut command = CLIENTS.command(&self.programs.mainstem.to_string_lossy());
        command
            .args(arguments)
            .args(["--bootstrap-server", bootstrap]);
        process::capture(&mut command, b"", RESPONSE_TIMEOUT)?.ok()
    }

    pub(super) fn run_cli_json(&self, arguments: &[&str], bootstrap: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.run_cli(
            &[arguments, &["-o", "json"]].concat(),
            bootstrap,
        )?)?)
    }

    /// Writes down what happens now, so that the logs of nodes and clients can be read beside it.
    pub(super) fn note(&self, event: impl Display) -> Result<()> {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let mut file = OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.folder.join("events.log"))?;
        Ok(writeln!(file, "{} {event}", time_of_day(now))?)
    }

    pub(super) fn node(&mut self, id: u32) -> &mut Node {
        self.nodes
            .iter_mut()
            .find(|node| node.id == id)
            .expect("ids come from this list")
    }

    /// The node that leads a partition of the load, if there is one.
    pub(super) fn leader(&self, partition: usize) -> Option<u32> {
        let topic = self
            .run_cli_json(&["topic", "describe", TOPIC], &Self::bootstrap())
            .ok()?;
        topic["partitions"][partition]["leader"]
            .as_u64()
            .and_then(|id| id.try_into().ok())
    }

    /// The node whose controller decides, if there is one.
    pub(super) fn controller(&self) -> Option<u32> {
        let quorum = self
            .run_cli_json(&["quorum", "describe"], &Self::bootstrap())
            .ok()?;
        quorum["leader"].as_u64().and_then(|id| id.try_into().ok())
    }

    /// Ends all faults that still last, and waits until every partition has all its replicas again.
    /// Returns how long that took.
    ///
    /// A node that ended by itself is a mistake, unless `may_end`.
    pub(super) fn heal(&mut self, may_end: bool) -> Result<Duration> {
        let started = Instant::now();
        CLIENTS.restore()?;
        for node in &mut self.nodes {
            if node.process.is_some() && node.check_running().is_err() && may_end {
                node.process = None;
            }
            node.slow_disk(false)?;
            node.host.restore()?;
            node.is_isolated = false;
            node.thaw()?;
            node.disk.free()?;
        }
        self.start_missing()?;
        self.wait_until_whole()?;
        Ok(started.elapsed())
    }

    /// Reads everything from each node, and waits until it has repaired what it found.
    pub(super) fn scrub(&mut self) -> Result<()> {
        let mut command = CLIENTS.command(&self.programs.load.to_string_lossy());
        command.args(["scrub", &Self::bootstrap(), TOPIC, &PARTITIONS.to_string()]);
        process::capture(&mut command, b"", SCRUB_TIMEOUT)?.ok()?;
        self.wait_until_whole()
    }

    /// Stops the nodes, and copies what is on their disks, which go away with this process.
    pub(super) fn keep_data(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            if node.process.is_some() {
                node.kill()?;
            }
            let copy = self.folder.join(format!("data-{}", node.id));
            isolation::run(
                "cp",
                &[
                    "-r",
                    &node.disk.folder.to_string_lossy(),
                    &copy.to_string_lossy(),
                ],
            )?;
        }
        Ok(())
    }

    pub(super) fn start_missing(&mut self) -> Result<()> {
        let program = &self.programs;
        let folder = &self.folder;
        self.nodes
            .iter_mut()
            .try_for_each(|node| node.start(program, folder))
    }

    /// Every node must say so itself: one that was cut off has old metadata for a while, and the
    /// others do not know at once that a node was killed.
    fn wait_until_whole(&mut self) -> Result<()> {
        let started = Instant::now();
        loop {
            for node in &mut self.nodes {
                node.check_running()?;
            }
            let mut brokers = self.nodes.iter().filter(|node| BROKERS.contains(&node.id));
            let Some(missing) = brokers.find_map(|node| self.missing(node)) else {
                return Ok(());
            };
            let timeout = HEALING_TIMEOUT.as_secs();
            ensure!(
                started.elapsed() < HEALING_TIMEOUT,
                "not whole {timeout} s after the fault: {missing}"
            );
            thread::sleep(Duration::from_millis(200));
        }
    }

    /// Returns what a node misses in the cluster.
    fn missing(&self, node: &Node) -> Option<String> {
        let name = node.id;
        if !node
            .process
            .as_ref()
            .is_some_and(|process| process.output().contains("Listening on "))
        {
            return Some(format!("node {name} has not started"));
        }

        match self.run_cli_json(
            &["topic", "describe", TOPIC],
            &format!("{}:9092", node.host.address()),
        ) {
            Ok(topic) if is_whole(&topic) => None,
            Ok(topic) => Some(format!("node {name} says {}", topic["partitions"])),
            Err(error) => Some(format!("node {name}: {error}")),
        }
    }
}

/// As in the nodes' logs, in UTC.
pub(super) fn time_of_day(since_1970: Duration) -> String {
    let seconds = since_1970.as_secs();
    let ms = since_1970.subsec_millis();
    format!(
        "{:02}:{:02}:{:02}.{ms:03}",
        seconds / 3600 % 24,
        seconds / 60 % 60,
        seconds % 60
    )
}

/// Whether every partition has a leader and all replicas in sync.
fn is_whole(topic: &Value) -> bool {
    let partitions = topic["partitions"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    partitions.len() == PARTITIONS as usize && partitions.iter().all(is_partition_whole)
}

fn is_partition_whole(partition: &Value) -> bool {
    partition["leader"].is_u64()
        && partition["isr"]
            .as_array()
            .is_some_and(|isr| isr.len() == BROKERS.len())
}

fn name_of(id: u32) -> String {
    format!("node-{id}")
}

fn text(
    id: u32,
    Setup {
        layout, settings, ..
    }: Setup,
    disk: &Path,
) -> String {
    let mut text = String::new();
    let mut line =
        |key: &str, value: &str| writeln!(text, "{key}={value}").expect("a string grows");
    SETTINGS
        .iter()
        .chain(settings)
        .for_each(|(key, value)| line(key, value));

    let voters: Vec<String> = layout
        .controllers()
        .iter()
        .map(|id| format!("{id}@{}:9093", name_of(*id)))
        .collect();
    let listeners = |host: &str| {
        let of_role = |role| {
            if role == "broker" {
                format!("PLAINTEXT://{host}:9092")
            } else {
                format!("CONTROLLER://{host}:9093")
            }
        };
        layout
            .roles(id)
            .split(',')
            .map(of_role)
            .collect::<Vec<_>>()
            .join(",")
    };
    line("node.id", &id.to_string());
    line("process.roles", layout.roles(id));
    line("listeners", &listeners("0.0.0.0"));
    line("advertised.listeners", &listeners(&name_of(id)));
    line("controller.quorum.voters", &voters.join(","));
    line("log.dirs", &disk.join("data").display().to_string());
    text
}

impl Node {
    fn format(&self) -> Result<()> {
        let mut format = process::command(&self.binary);
        format
            .args([
                "kafka-storage",
                "format",
                "--cluster-id",
                CLUSTER_ID,
                "--config",
            ])
            .arg(&self.settings);
        process::capture(&mut format, b"", RESPONSE_TIMEOUT)?
            .ok()
            .map(drop)
    }

    /// Kills the process, and gives the node an empty, formatted log directory.
    pub(super) fn lose_disk(&mut self) -> Result<()> {
        self.kill()?;
        fs::remove_dir_all(self.disk.folder.join("data"))?;
        self.format()
    }

    /// Whether it was started, and is not frozen.
    pub(super) fn is_running(&self) -> bool {
        self.process.is_some() && !self.is_frozen
    }

    /// Does nothing to one that runs.
    fn start(&mut self, programs: &Programs, folder: &Path) -> Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        self.starts += 1;

        let log = folder.join(format!("node-{}-{}.log", self.id, self.starts));
        // `env` comes between, so that only the node itself is changed.
        let mut command = self.host.command("env");
        if let Some(library) = self.preload.library(programs) {
            self.set_clock(0)?;
            command.arg(format!("LD_PRELOAD={library}"));
            command
                .env("SLOW_DISK", self.file("slow"))
                .env("FAKETIME_TIMESTAMP_FILE", self.file("clock"));
            // Timers go on as they should; only the date is wrong.
            command
                .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
                .env("FAKETIME_CACHE_DURATION", "1");
        }

        command.arg(&self.binary).arg("server").arg(&self.settings);
        self.process = Some(Process::start(
            &format!("node {}", self.id),
            &mut command,
            &log,
        )?);
        Ok(())
    }

    fn file(&self, name: &str) -> PathBuf {
        self.settings.with_extension(name)
    }

    /// Puts the clock forward, or back if it is negative.
    pub(super) fn set_clock(&self, seconds: i64) -> Result<()> {
        // It is read all the time, so it must never be half written.
        let new = self.file("clock.new");
        fs::write(&new, format!("{seconds:+}"))?;
        Ok(fs::rename(new, self.file("clock"))?)
    }

    pub(super) fn slow_disk(&self, slow: bool) -> Result<()> {
        if slow {
            fs::write(self.file("slow"), "")?;
        } else if self.file("slow").exists() {
            fs::remove_file(self.file("slow"))?;
        }
        Ok(())
    }

    /// Whether a call has met the present stall of [`Preload::StalledDisk`].
    pub(super) fn waits_for_disk(&self) -> bool {
        fs::metadata(self.file("slow")).is_ok_and(|sign| sign.len() > 0)
    }

    /// As `kill -9`.
    pub(super) fn kill(&mut self) -> Result<()> {
        self.process
            .take()
            .context("the node is down already")?
            .kill()
    }

    pub(super) fn freeze(&mut self) -> Result<()> {
        self.is_frozen = true;
        self.process
            .as_ref()
            .context("the node is down")?
            .signal("STOP")
    }

    /// Does nothing to one that runs, or is down.
    pub(super) fn thaw(&mut self) -> Result<()> {
        self.is_frozen = false;
        self.process
            .as_ref()
            .map_or(Ok(()), |process| process.signal("CONT"))
    }

    /// The disk loses its power, and the process with it.
    pub(super) fn cut_power(&mut self) -> Result<()> {
        self.disk.cut_power()?;
        self.replace_disk()
    }

    /// Kills the process if it still runs, and mounts the disk anew.
    pub(super) fn replace_disk(&mut self) -> Result<()> {
        if let Some(mut process) = self.process.take() {
            process.kill()?;
        }
        self.disk.unmount()?;
        self.disk.mount()
    }

    fn check_running(&mut self) -> Result<()> {
        let process = self.process.as_mut().context("the node is down")?;
        let ended = process.ended()?;
        ensure!(
            ended.is_none(),
            "node {} ended by itself: {}\n{}",
            self.id,
            ended.map(|status| status.to_string()).unwrap_or_default(),
            crate::steps::tail(&process.errors(), 10)
        );
        Ok(())
    }
}

/// What a row changes in the nodes' view of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preload {
    Nothing,
    Clock,
    Disk,
    StalledDisk,
}

impl Preload {
    /// The library that is loaded into the nodes for it.
    fn library(self, programs: &Programs) -> Option<String> {
        match self {
            Self::Nothing => None,
            Self::Clock => Some("/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1".to_owned()),
            Self::StalledDisk => Some(programs.tools.join("stalled_disk.so").display().to_string()),
            Self::Disk => Some(programs.tools.join("slow_disk.so").display().to_string()),
        }
    }
}
