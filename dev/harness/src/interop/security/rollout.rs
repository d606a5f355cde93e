//! A running cluster goes from plaintext to TLS with SCRAM in three rolling restarts, as
//! docs/security/sasl.md describes it.
//!
//! Nodes 1 to 3 are brokers and controllers, and node 4 is only a broker. A producer writes all the
//! time: one without TLS until its listener is about to go, and one with TLS from when its listener
//! exists.

use super::{PACKAGE, add_user, credentials::Credentials};
use crate::interop::{
    broker::{self, CLUSTER_ID, Kind, START_TIMEOUT},
    cluster::{finished, has_acknowledged},
    java::{
        Java,
        verifiable::{PRODUCER, named},
    },
    kcat::Kcat,
    process::{self, Process},
    provision::Tools,
    session::{CLIENT_TIMEOUT, Session},
};
use anyhow::{Result, ensure};
use std::{fs, path::PathBuf, thread, time::Duration};

const NODES: usize = 4;
const VOTERS: usize = 3;
const DIRECTORIES: [&str; VOTERS] = [
    "MvDxzVmcRsaTz33bUuRU6A",
    "07R5amHmR32VDA6jHkGbTA",
    "JEXY6aqzQY-32P5TStzaFg",
];
const MECHANISM: &str = "SCRAM-SHA-512";

/// The ports of a node, in this order.
const LISTENERS: [&str; 4] = ["PLAINTEXT", "SECURE", "CONTROLLER", "SECURE_CONTROLLER"];

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Stage {
    Plaintext,
    /// The new listeners exist.
    Added,
    /// The nodes use them.
    Switched,
    /// The old ones are gone.
    Removed,
}

pub(in crate::interop) fn run(session: &mut Session<'_>) -> Result<()> {
    let credentials = Credentials::new(&session.folder("credentials"))?;
    for (voters, has_static_voters) in [
        ("controller.quorum.voters", true),
        ("controller.quorum.bootstrap.servers", false),
    ] {
        let tools = session.tools;
        let folder = session.folder(voters);
        session.check(
            &format!("no record is lost or repeated, with {voters}"),
            || {
                let ports = (0..NODES)
                    .map(|_| broker::free_ports())
                    .collect::<Result<_>>()?;
                Cluster {
                    tools,
                    credentials: &credentials,
                    folder,
                    has_static_voters,
                    ports,
                }
                .roll_out()
            },
        );
    }
    Ok(())
}

struct Cluster<'a> {
    tools: &'a Tools,
    credentials: &'a Credentials,
    folder: PathBuf,
    has_static_voters: bool,
    ports: Vec<[u16; 4]>,
}

impl Cluster<'_> {
    fn roll_out(&self) -> Result<()> {
        if self.folder.exists() {
            fs::remove_dir_all(&self.folder)?;
        }
        fs::create_dir_all(&self.folder)?;
        (0..NODES).try_for_each(|node| self.format(node))?;

        let mut nodes = (0..NODES)
            .map(|node| self.launch(node, Stage::Plaintext))
            .collect::<Result<Vec<_>>>()?;
        nodes.iter_mut().try_for_each(wait_until_ready)?;
        add_user(
            self.tools,
            &self.address(0, "PLAINTEXT"),
            MECHANISM,
            "node",
            "node-secret",
        )?;

        let mut before = self.produce("PLAINTEXT")?;
        self.roll(&mut nodes, Stage::Added, &mut before)?;
        let mut after = self.produce("SECURE")?;
        self.roll(&mut nodes, Stage::Switched, &mut before)?;

        let before = finished(before)?;
        self.roll(&mut nodes, Stage::Removed, &mut after)?;
        for (topic, said) in [("PLAINTEXT", before), ("SECURE", finished(after)?)] {
            let values = named(&said, "producer_send_success");
            let mut acknowledged: Vec<_> = values
                .filter_map(|event| event["value"].as_str().map(str::to_owned))
                .collect();
            let found = self.kcat(&["-C", "-e", "-q", "-t", topic])?;
            let mut found: Vec<_> = found.lines().collect();
            acknowledged.sort();
            found.sort_unstable();
            ensure!(
                acknowledged == found,
                "{} were acknowledged, and {} are there",
                acknowledged.len(),
                found.len()
            );
            println!(
                "            {} values through the listener {topic}",
                found.len()
            );
        }
        Ok(())
    }

    fn roll(&self, nodes: &mut [Process], stage: Stage, producer: &mut Process) -> Result<()> {
        for (at, node) in nodes.iter_mut().enumerate() {
            node.stop(CLIENT_TIMEOUT)?;
            *node = self.launch(at, stage)?;
            wait_until_ready(node)?;
            process::until(
                &format!("replicas in sync after node {} is {stage:?}", at + 1),
                CLIENT_TIMEOUT,
                || {
                    thread::sleep(Duration::from_millis(200));
                    let list = match stage {
                        Stage::Added => Kcat {
                            address: &self.address(0, "PLAINTEXT"),
                        }
                        .run(&["-L"], "")?
                        .ok()?,
                        _ => self.kcat(&["-L"])?,
                    };
                    let mut replicas = list.lines().filter_map(|line| line.rsplit_once("isrs: "));
                    Ok(replicas
                        .all(|(_, in_sync)| in_sync.split(',').count() == NODES)
                        .then_some(()))
                },
            )?;
            has_acknowledged(
                producer,
                named(&producer.output(), "producer_send_success").count() + 100,
            )?;
        }
        Ok(())
    }

    fn address(&self, node: usize, listener: &str) -> String {
        let at = LISTENERS
            .iter()
            .position(|name| *name == listener)
            .expect("it is one of the listeners");
        format!("127.0.0.1:{}", self.ports[node][at])
    }

    fn settings(&self, node: usize, stage: Stage) -> Result<PathBuf> {
        let (for_clients, for_controllers) = match stage {
            Stage::Plaintext => ("PLAINTEXT", "CONTROLLER"),
            Stage::Added => ("PLAINTEXT,SECURE", "CONTROLLER,SECURE_CONTROLLER"),
            Stage::Switched => ("SECURE,PLAINTEXT", "SECURE_CONTROLLER,CONTROLLER"),
            Stage::Removed => ("SECURE", "SECURE_CONTROLLER"),
        };
        let [between_brokers, to_controllers] =
            [for_clients, for_controllers].map(|names| names.split(',').next().unwrap_or(names));
        let own = for_clients
            .split(',')
            .chain(for_controllers.split(',').filter(|_| node < VOTERS));
        let listeners: Vec<_> = own
            .map(|name| format!("{name}://{}", self.address(node, name)))
            .collect();
        let id = |voter: usize| {
            if self.has_static_voters {
                format!("{}@", voter + 1)
            } else {
                String::new()
            }
        };

        let voters: Vec<_> = (0..VOTERS)
            .map(|voter| id(voter) + &self.address(voter, to_controllers))
            .collect();
        let mut text = format!(
            "node.id={}\nprocess.roles={}\nlog.dirs={}\nlisteners={}\ncontroller.quorum.{}={}
             inter.broker.listener.name={between_brokers}
             controller.listener.names={for_controllers}
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL,SECURE_CONTROLLER:SASL_SSL
             num.partitions={NODES}\ndefault.replication.factor={NODES}\nmin.insync.replicas=2
             broker.heartbeat.interval.ms=300\nmainstem.admin.listener=\n",
            node + 1,
            if node < VOTERS { "broker,controller" } else { "broker" },
            self.folder.join(format!("data-{}", node + 1)).display(),
            listeners.join(","),
            if self.has_static_voters { "voters" } else { "bootstrap.servers" },
            voters.join(","),
        );

        if stage >= Stage::Added {
            text += &format!(
                "{}sasl.enabled.mechanisms={MECHANISM}
                 sasl.mechanism.inter.broker.protocol={MECHANISM}
                 sasl.mechanism.controller.protocol={MECHANISM}
                 listener.name.secure.scram-sha-512.sasl.jaas.config={module}
                 listener.name.secure_controller.scram-sha-512.sasl.jaas.config={module}\n",
                self.credentials.stores(),
                module = login_module(),
            );
        }

        let path = self.folder.join(format!("{}.properties", node + 1));
        fs::write(&path, text)?;
        Ok(path)
    }

    fn format(&self, node: usize) -> Result<()> {
        let mut format = process::command(broker::binary());
        format.args([
            "kafka-storage",
            "format",
            "--cluster-id",
            CLUSTER_ID,
            "--config",
        ]);
        format.arg(self.settings(node, Stage::Plaintext)?);

        if !self.has_static_voters && node < VOTERS {
            let voter = |at: usize| {
                format!(
                    "{}@{}:{}",
                    at + 1,
                    self.address(at, "CONTROLLER"),
                    DIRECTORIES[at]
                )
            };
            format
                .arg("--initial-controllers")
                .arg((0..VOTERS).map(voter).collect::<Vec<_>>().join(","));
        }

        process::capture(&mut format, b"", START_TIMEOUT)?
            .ok()
            .map(drop)
    }

    fn launch(&self, node: usize, stage: Stage) -> Result<Process> {
        let mut server = process::command(broker::binary());
        server.arg("server").arg(self.settings(node, stage)?);
        Process::start(
            "node",
            &mut server,
            &self.folder.join(format!("{}-{stage:?}.log", node + 1)),
        )
    }

    /// Starts a producer at a listener. Its topic is called like that.
    fn produce(&self, listener: &str) -> Result<Process> {
        let mut settings = "retries=2147483647\nenable.idempotence=true\n".to_owned();
        if listener == "SECURE" {
            settings += &format!(
                "security.protocol=SASL_SSL\nsasl.mechanism={MECHANISM}\nsasl.jaas.config={}\n",
                login_module()
            );
            settings += &self.credentials.stores();
        }

        let file = self.folder.join(format!("{listener}.properties"));
        let address = self.address(0, listener);
        fs::write(&file, settings)?;
        let mut command = Java::at(self.tools, &address)
            .command(PRODUCER, &["--topic", listener, "--throughput", "200"]);
        command.arg("--command-config").arg(&file);

        let mut producer = Process::start("producer", &mut command, &file.with_extension("log"))?;
        has_acknowledged(&mut producer, 1)?;
        Ok(producer)
    }

    fn kcat(&self, arguments: &[&str]) -> Result<String> {
        let issuer = format!("ssl.ca.location={}", self.credentials.path("ca.pem"));
        let mechanism = format!("sasl.mechanism={MECHANISM}");

        // This version of librdkafka cannot compare an IP address with a certificate.
        let any_name = "ssl.endpoint.identification.algorithm=none";
        let settings = [
            "security.protocol=SASL_SSL",
            &issuer,
            any_name,
            &mechanism,
            "sasl.username=node",
            "sasl.password=node-secret",
        ];

        let settings: Vec<_> = settings
            .into_iter()
            .flat_map(|setting| ["-X", setting])
            .collect();
        Kcat {
            address: &self.address(0, "SECURE"),
        }
        .run(&[&settings, arguments].concat(), "")?
        .ok()
    }
}

fn login_module() -> String {
    format!("{PACKAGE}.scram.ScramLoginModule required username=\"node\" password=\"node-secret\";")
}

fn wait_until_ready(node: &mut Process) -> Result<()> {
    let said = Kind::Mainstem.ready();
    node.until(said, START_TIMEOUT, |output| output.contains(said))
}
