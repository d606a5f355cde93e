//! Clients that write and read while nodes fail, and the judgement of what they saw.

use super::{
    cluster::{Cluster, PARTITIONS, TOPIC},
    layout::BROKERS,
    network::CLIENTS,
};
use crate::{
    interop::{
        broker,
        process::{self, Process},
        provision::Tools,
    },
    steps, workspace,
};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{fs, path::PathBuf, time::Duration};

/// A client ends by itself after this time, whatever happens to us.
const LONGEST_SECONDS: &str = "3600";
/// Records that are under way at the end may take two minutes.
const END_TIMEOUT: Duration = Duration::from_secs(200);
const JUDGE_TIMEOUT: Duration = Duration::from_secs(600);
/// Lost connections are noticed after seconds, as the nodes do it.
const SETTINGS: [&str; 3] = [
    "request.timeout.ms=5000",
    "socket.connection.setup.timeout.ms=2000",
    "delivery.timeout.ms=120000",
];

const LIBRDKAFKA_SETTINGS: [&str; 5] = [
    "request.timeout.ms=5000",
    "socket.timeout.ms=5000",
    "message.timeout.ms=120000",
    "socket.connection.setup.timeout.ms=2000",
    "reconnect.backoff.max.ms=1000",
];

#[derive(Default)]
pub(super) struct Load {
    clients: Vec<Process>,
    /// The consumer with `read_committed`, which ends after all transactions have.
    committed: Option<Process>,
    histories: Vec<PathBuf>,
}

impl Load {
    /// The ids and names of the producers of [`Load::start_for_failover`].
    pub(super) const PRODUCERS: [(u32, &str); 4] = [
        (1, "our producer"),
        (5, "our transactions"),
        (2, "librdkafka"),
        (7, "Java"),
    ];

    /// Starts two producers, ours and librdkafka's, a consumer, a transactional producer and a
    /// consumer with `read_committed`. With `topics` it adds a client that creates and deletes
    /// topics.
    pub(super) fn start(cluster: &Cluster, topics: bool) -> Result<Self> {
        let mut load = Self::default();
        load.start_ours(cluster, &SETTINGS)?;
        load.client(
            cluster,
            &[&cluster.programs.tools.join("send").to_string_lossy()],
            2,
            &LIBRDKAFKA_SETTINGS,
        )?;

        if topics {
            load.client(
                cluster,
                &[&cluster.programs.load.to_string_lossy(), "topics"],
                4,
                &SETTINGS,
            )?;
        }
        Ok(load)
    }

    /// Starts our clients with their defaults, and the producers of librdkafka and Java with the
    /// settings that the manual gives.
    pub(super) fn start_for_failover(cluster: &Cluster) -> Result<Self> {
        let mut load = Self::default();
        let tools = &cluster.programs.tools;
        load.start_ours(cluster, &[])?;
        let sources = workspace::root().join("interop/chaos");
        let settings = fs::read_to_string(sources.join("librdkafka.properties"))?;
        load.client(
            cluster,
            &[&tools.join("send").to_string_lossy()],
            2,
            &Vec::from_iter(settings.lines()),
        )?;

        let settings = fs::read_to_string(sources.join("java.properties"))?;
        let mut java = vec!["java".to_owned()];
        java.extend(broker::java_arguments(&Tools::new().kafka_libraries()));
        java.push(sources.join("Send.java").display().to_string());
        load.client(
            cluster,
            &Vec::from_iter(java.iter().map(String::as_str)),
            7,
            &Vec::from_iter(settings.lines()),
        )?;
        Ok(load)
    }

    fn start_ours(&mut self, cluster: &Cluster, settings: &[&str]) -> Result<()> {
        let program = cluster.programs.load.to_string_lossy();
        self.client(cluster, &[&program, "send"], 1, settings)?;
        self.client(cluster, &[&program, "read"], 3, settings)?;
        // The earlier release has no transactions.
        if cluster.programs.released.is_none() {
            self.client(cluster, &[&program, "transact"], 5, settings)?;
            self.client(cluster, &[&program, "committed"], 6, settings)?;
            self.committed = self.clients.pop();
        }
        Ok(())
    }

    /// The file in which a client writes what it was told.
    pub(super) fn history(cluster: &Cluster, id: u32) -> PathBuf {
        cluster.folder.join(format!("client-{id}.json"))
    }

    fn client(
        &mut self,
        cluster: &Cluster,
        program: &[&str],
        id: u32,
        settings: &[&str],
    ) -> Result<()> {
        let history = Self::history(cluster, id);
        let mut command = CLIENTS.command(program[0]);
        command.args(&program[1..]).args([
            &*Cluster::bootstrap(),
            TOPIC,
            &PARTITIONS.to_string(),
            &id.to_string(),
        ]);
        command.arg(&history).arg(LONGEST_SECONDS).args(settings);

        let log = cluster.folder.join(format!("client-{id}.log"));
        self.clients
            .push(Process::start(&format!("client {id}"), &mut command, &log)?);
        if program.last() != Some(&"topics") {
            self.histories.push(history);
        }
        Ok(())
    }

    /// Ends the clients, and compares what they saw with what the nodes have.
    pub(super) fn judge(mut self, cluster: &Cluster) -> Result<Verdict> {
        end(&mut self.clients)?;
        end(self.committed.as_mut_slice())?;
        let mut judge = process::command(&cluster.programs.load);
        judge
            .args(["judge", TOPIC, &PARTITIONS.to_string()])
            .args(&self.histories)
            .arg("--");

        for node in cluster
            .nodes
            .iter()
            .filter(|node| BROKERS.contains(&node.id))
        {
            judge.arg(format!(
                "{}={}",
                node.id,
                node.disk.folder.join("data").display()
            ));
        }

        let said = process::capture(&mut judge, b"", JUDGE_TIMEOUT)?.ok()?;
        let verdict = Verdict::parse(&serde_json::from_str(&said)?)?;
        ensure!(
            self.committed.is_none() || verdict.committed > 0,
            "no transaction was committed"
        );
        Ok(verdict)
    }
}

fn end(clients: &mut [Process]) -> Result<()> {
    for client in clients.iter_mut() {
        let ended = client.ended()?;
        ensure!(
            ended.is_none(),
            "a client ended by itself: {}",
            steps::tail(&client.errors(), 10)
        );
        client.signal("TERM")?;
    }

    for client in clients {
        let status = client.wait(END_TIMEOUT)?;
        ensure!(
            status.success(),
            "a client failed ({status}): {}",
            steps::tail(&client.errors(), 10)
        );
    }
    Ok(())
}

/// What `load judge` found.
#[derive(Clone, Debug, Default)]
pub(super) struct Verdict {
    pub(super) acknowledged: u64,
    /// Transactions whose commit was confirmed.
    pub(super) committed: u64,
    pub(super) lost: u64,
    pub(super) repeated: u64,
    /// Of all kinds, also lost and repeated records.
    pub(super) violations: u64,
    /// The longest time in which no record of some partition was acknowledged.
    pub(super) longest_ms: u64,
    /// The partition that had it, and when it began, in milliseconds since 1970.
    pub(super) longest: (u64, u64),
    /// One line for each kind of violation.
    pub(super) summary: String,
}

impl Verdict {
    fn parse(found: &Value) -> Result<Self> {
        let number = |name: &str| {
            found[name]
                .as_u64()
                .with_context(|| format!("no `{name}` in {found}"))
        };
        Ok(Self {
            acknowledged: number("acknowledged")?,
            committed: number("committed")?,
            lost: number("lost")?,
            repeated: number("repeated")?,
            violations: number("violations")?,
            longest_ms: number("longest_ms")?,
            longest: (number("longest_partition")?, number("longest_since_ms")?),
            summary: found["summary"].as_str().unwrap_or_default().to_owned(),
        })
    }
}
