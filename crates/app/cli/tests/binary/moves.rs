//! The steps of `docs/broker/moving-data.md`: a cluster grows, restarts and shrinks while clients
//! write and read.
use crate::node::{CommandOutput, Dev, binary, finish, send, wait};
use client::{Cluster, Producer, producer};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};
use testkit::{eventually, free_port};

const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";
const PARTITIONS: usize = 10;

/// The nodes 1 to 3 are controllers and brokers, and all others only brokers.
struct Nodes {
    folder: tempfile::TempDir,
    controller_ports: [u16; 3],
    addresses: BTreeMap<i32, String>,
    running: BTreeMap<i32, Child>,
}

impl Nodes {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let controller_ports = [free_port(), free_port(), free_port()];
        let mut nodes = Self {
            folder,
            controller_ports,
            addresses: BTreeMap::new(),
            running: BTreeMap::new(),
        };
        nodes.add(&[1, 2, 3]);
        nodes
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn add(&mut self, ids: &[i32]) {
        let voters: Vec<_> = (1..)
            .zip(self.controller_ports)
            .map(|(id, port)| format!("{id}@127.0.0.1:{port}"))
            .collect();
        for id in ids {
            let address = format!("127.0.0.1:{}", free_port());
            let (roles, listener) = match self.controller_ports.get(*id as usize - 1) {
                Some(port) => (
                    "broker,controller",
                    format!(",CONTROLLER://127.0.0.1:{port}"),
                ),
                None => ("broker", String::new()),
            };

            let voters = voters.join(",");
            let data = self.path(&id.to_string());
            let file = self.path(&format!("{id}.properties"));
            let settings = format!(
                "node.id={id}\nprocess.roles={roles}\nlisteners=PLAINTEXT://{address}{listener}\ncontroller.listener.names=CONTROLLER\n\
                 controller.quorum.voters={voters}\nlog.dirs={data}\ndefault.replication.factor=3\nmin.insync.replicas=2\n\
                 offsets.topic.num.partitions=5\ngroup.initial.rebalance.delay.ms=0\nbroker.heartbeat.interval.ms=300\n\
                 mainstem.admin.listener=\nmainstem.shards=1\n"
            );
            fs::write(&file, settings).unwrap();

            let mut format = binary();
            format.args([
                "kafka-storage",
                "format",
                "--cluster-id",
                CLUSTER_ID,
                "--config",
                &file,
            ]);
            finish(format, b"").ok();
            self.addresses.insert(*id, address);
        }
        self.run_nodes(ids);
    }

    /// Starts all of them before it waits for one: a controller is not ready without a majority.
    fn run_nodes(&mut self, ids: &[i32]) {
        for id in ids {
            let mut server = binary();
            server.args(["server", &self.path(&format!("{id}.properties"))]);
            self.running.insert(
                *id,
                server
                    .stdout(Stdio::piped())
                    .stderr(Stdio::null())
                    .spawn()
                    .unwrap(),
            );
        }

        for id in ids {
            let out = BufReader::new(self.running.get_mut(id).unwrap().stdout.as_mut().unwrap());
            assert!(
                out.lines().any(|line| line.unwrap().contains("RUNNING")),
                "node {id} did not start"
            );
        }
    }

    fn stop(&mut self, id: i32) {
        let node = self.running.get_mut(&id).unwrap();
        send(Signal::TERM, node);
        assert_eq!(wait(node).code(), Some(0));
    }

    fn servers(&self) -> String {
        self.addresses
            .values()
            .take(3)
            .cloned()
            .collect::<Vec<_>>()
            .join(",")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = binary();
        command
            .args(line.split(' '))
            .args(["--bootstrap-server", &self.servers()]);
        command
    }

    fn run(&self, line: &str) -> CommandOutput {
        finish(self.command(line), b"")
    }

    /// Waits until the brokers have these ids, and all have so many replicas and preferred leaders.
    fn until_even(&self, ids: &[i32], replicas: usize, leaders: usize) {
        let expected: Vec<Value> = ids
            .iter()
            .map(|id| json!([id, "serving", replicas, leaders]))
            .collect();
        eventually("the brokers have equal shares", || {
            let plan = self
                .run("cluster balance --leaders-only --dry-run -o json")
                .json();
            let share = |b: &Value| {
                json!([
                    b["id"],
                    b["state"],
                    b["before"]["replicas"],
                    b["before"]["leaders"]
                ])
            };

            let found: Vec<Value> = plan["brokers"]
                .as_array()
                .unwrap()
                .iter()
                .map(share)
                .collect();
            (found == expected).then_some(())
        });
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for node in self.running.values_mut() {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// Writes the numbers from 0 on to the topic `t`, each to the next partition, and fails if one is
/// not acknowledged.
struct Load {
    is_over: Arc<AtomicBool>,
    written: Arc<AtomicUsize>,
    thread: thread::JoinHandle<()>,
}

impl Load {
    fn start(servers: String) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let written = Arc::new(AtomicUsize::new(0));
        let ends = is_over.clone();
        let count = written.clone();
        let write = async move {
            let producer = Producer::new(
                &Cluster::connect(servers).await.unwrap(),
                producer::Config::default(),
            );
            let mut pace = tokio::time::interval(Duration::from_millis(10));
            while !ends.load(Relaxed) {
                pace.tick().await;
                let number = count.load(Relaxed);
                let value = number.to_string();
                let partition = Some((number % PARTITIONS) as i32);
                let record = producer::Record {
                    topic: "t",
                    partition,
                    value: Some(value.as_bytes()),
                    ..Default::default()
                };
                producer.send(record).await.unwrap().wait().await.unwrap();
                count.fetch_add(1, Relaxed);
            }
        };

        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        Self {
            is_over,
            written,
            thread: thread::spawn(move || runtime.block_on(write)),
        }
    }

    fn until_each_partition_is_written(&self) {
        let wanted = self.written.load(Relaxed) + PARTITIONS;
        eventually("writes go on", || {
            (self.written.load(Relaxed) >= wanted).then_some(())
        });
    }

    fn stop(self) -> usize {
        self.is_over.store(true, Relaxed);
        self.thread.join().unwrap();
        self.written.load(Relaxed)
    }
}

#[test]
fn a_cluster_grows_restarts_and_shrinks_under_load() {
    let mut nodes = Nodes::start();
    nodes
        .run(&format!("topic create t --partitions {PARTITIONS}"))
        .ok();
    let load = Load::start(nodes.servers());
    load.until_each_partition_is_written();
    nodes
        .run("group reset g --topic t --to-offset 1 --execute")
        .ok();

    nodes.add(&[4, 5]);
    eventually("the plan has both new brokers", || {
        let plan = nodes.run("cluster balance --dry-run --min-free 0").text();
        (plan.matches("15 -> 9").count() == 3 && plan.matches("0 -> 9").count() == 2).then_some(())
    });
    nodes
        .run("cluster balance --min-free 0")
        .failed(2, &["nothing was changed", "--execute"]);
    nodes
        .run("cluster balance --execute --throttle 10MiB --batch-size 4 --min-free 0")
        .ok();
    nodes.until_even(&[1, 2, 3, 4, 5], 9, 3);

    for id in 1..=5 {
        let entered = nodes.run(&format!("cluster maintenance {id}"));
        assert!(
            entered
                .errors
                .contains(&format!("it is safe to stop node {id}")),
            "{entered:?}"
        );
        eventually("the mark shows", || {
            nodes
                .run("cluster info")
                .text()
                .contains("maintenance")
                .then_some(())
        });
        nodes.stop(id);
        load.until_each_partition_is_written();
        nodes.run_nodes(&[id]);
        nodes.run(&format!("cluster maintenance {id} --end")).ok();
    }
    nodes.until_even(&[1, 2, 3, 4, 5], 9, 3);

    let removed = nodes.run("cluster decommission 5 --execute --min-free 0");
    assert!(
        removed
            .errors
            .contains("broker 5 is empty and removed; stop its process"),
        "{removed:?}"
    );
    nodes.stop(5);
    nodes.stop(4);
    nodes
        .run("cluster decommission 4 --execute --min-free 0")
        .ok();
    nodes.until_even(&[1, 2, 3], 15, 5);
    nodes
        .run("cluster decommission 3 --execute")
        .failed(2, &["needs 3 replicas, and only 2", "cluster replicate"]);

    load.until_each_partition_is_written();
    let written = load.stop();
    let mut read: Vec<usize> = nodes
        .run("consume t -e")
        .text()
        .lines()
        .map(|line| line.parse().unwrap())
        .collect();
    read.sort_unstable();
    assert_eq!(read, (0..written).collect::<Vec<_>>());
    let offsets = nodes.run("group offsets g -o json").json();
    assert_eq!(
        offsets
            .as_array()
            .unwrap()
            .iter()
            .filter(|row| row["offset"] == 1)
            .count(),
        PARTITIONS,
        "{offsets}"
    );
    assert!(
        !nodes
            .run("config describe topic t")
            .text()
            .contains("throttled")
    );
}

#[test]
fn moves_that_cannot_work_are_refused() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    for (line, code, says) in [
        ("cluster balance --throttle 0", 2, "would never end"),
        ("cluster balance --throttle fast", 2, "expected a size"),
        ("cluster decommission -1", 2, "the number of a node"),
        (
            "cluster decommission 9 --execute",
            5,
            "the cluster has no broker 9",
        ),
        ("cluster decommission 1 --execute", 2, "no other broker"),
        ("cluster maintenance 9", 5, "the cluster has no broker 9"),
        (
            "cluster maintenance 1 --dry-run",
            1,
            "only 0 of 1 controllers would be left",
        ),
        (
            "cluster replicate t -r 2 --execute",
            2,
            "needs 2 replicas, and only 1",
        ),
        ("cluster replicate missing -r 1 --execute", 5, "missing"),
    ] {
        let refused = dev.run(line);
        assert!(
            refused.code == Some(code) && refused.errors.contains(says),
            "{line}: {refused:?}"
        );
    }

    assert_eq!(
        dev.run("cluster balance -o json").json()["moves"],
        json!([])
    );
}

#[test]
fn kafkas_tool_throttles_and_chooses_log_directories() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    let plan = tempfile::NamedTempFile::new().unwrap();
    let partition =
        json!({ "topic": "t", "partition": 0, "replicas": [1], "log_dirs": [dev.data_dir] });
    fs::write(
        plan.path(),
        json!({ "partitions": [partition] }).to_string(),
    )
    .unwrap();

    let tool = |options: &str| {
        dev.run(&format!(
            "kafka-reassign-partitions --reassignment-json-file {} {options}",
            plan.path().display()
        ))
        .text()
    };

    let started = tool("--execute --throttle 1000 --replica-alter-log-dirs-throttle 2000");
    for line in [
        "inter-broker throttle limit was set to 1000 B/s",
        "was set to 2000 B/s",
        "for replica t-0 with broker 1",
    ] {
        assert!(started.contains(line), "{started}");
    }

    assert!(dev.run("config describe topic t").text().contains("0:1"));
    assert_eq!(
        dev.run("config describe broker 1")
            .text()
            .matches("replication.throttled.rate")
            .count(),
        2
    );
    assert!(tool("--verify").contains("Reassignment of replica t-0-1 completed successfully."));
    assert!(
        !dev.run("config describe topic t")
            .text()
            .contains("throttled")
    );
    assert!(
        !dev.run("config describe broker 1")
            .text()
            .contains("throttled")
    );
}
