//! A broker of Apache Kafka in a cluster of three nodes under test, whose controllers decide.
//!
//! Kafka's broker ends itself when it sees metadata that it does not believe, so that it lives on
//! says a lot.

use super::KAFKA;
use crate::interop::{
    broker::{Broker, Kind, binary},
    kcat::Kcat,
    nodes::{Nodes, Setup},
    process,
    session::{CLIENT_TIMEOUT, Session, same},
};
use anyhow::{Context as _, Result, ensure};
use std::{fs, path::Path, thread, time::Duration};

const TOPIC: &str = "shared";
/// Kafka's broker leads the first, and follows in the others.
const ASSIGNMENT: &str = "4:1:2,1:4:2,3:2:4";
const PARTITIONS: [&str; 3] = ["0", "1", "2"];
const PAUSE: Duration = Duration::from_millis(200);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let nodes = Nodes::start(
        session.tools,
        &session.folder("nodes"),
        Setup::of(session.kind),
    )?;
    let controllers = nodes.controllers.join(",");
    let settings = [
        ("process.roles", "broker"),
        ("node.id", "4"),
        ("controller.quorum.bootstrap.servers", &*controllers),
        KAFKA[0],
        KAFKA[1],
    ];

    let mut member = session.broker_of(Kind::Kafka, "kafka-member", &settings)?;
    let mut written = Workload {
        brokers: nodes.bootstrap(),
        count: 0,
    };
    session.check(
        "a broker of Apache Kafka joins our cluster, leads and follows",
        || {
            written.create()?;
            written.more()?;
            written.is_at(&member.address)
        },
    );
    session.check("it is killed and comes back", || {
        member.kill()?;
        written.more()?;
        member.restart()?;
        written.in_sync()?;
        written.more()
    });
    session.check("it goes on when the controller is killed", || {
        let leader = leading_controller(&nodes)?;
        nodes.order(&format!("kill {leader}"))?;
        written.more()?;
        nodes.order(&format!("start {leader}"))?;
        written.in_sync()?;
        written.more()?;
        written.is_at(&member.address)
    });
    session.check(
        "it hands its partitions over before it stops, and gets them back",
        || {
            member.stop()?;
            written.more()?;
            member.restart()?;
            written.in_sync()?;
            written.more()
        },
    );
    session.check("all replicas have the same batches", || {
        written.in_sync()?;
        written.is_at(&nodes.addresses[1])?;
        replicas_are_equal(&nodes, &member)
    });
    Ok(())
}

/// Numbered records, the same in each partition.
struct Workload {
    brokers: String,
    count: u32,
}

impl Workload {
    fn kcat(&self) -> Kcat<'_> {
        Kcat {
            address: &self.brokers,
        }
    }

    fn create(&self) -> Result<()> {
        ours(
            &self.brokers,
            &[
                "kafka-topics",
                "--create",
                "--topic",
                TOPIC,
                "--replica-assignment",
                ASSIGNMENT,
            ],
        )?;
        Ok(())
    }

    /// Adds some to each partition, each acknowledged by all replicas that are in sync.
    fn more(&mut self) -> Result<()> {
        let numbers: String = (self.count..self.count + 500)
            .map(|number| format!("{number}\n"))
            .collect();
        for partition in PARTITIONS {
            self.kcat().produce(
                &[
                    "-t",
                    TOPIC,
                    "-p",
                    partition,
                    "-X",
                    "enable.idempotence=true",
                ],
                &numbers,
            )?;
        }

        self.count += 500;
        Ok(())
    }

    /// Reads everything through a client that knows only this broker at first.
    fn is_at(&self, address: &str) -> Result<()> {
        let expected: String = (0..self.count)
            .map(|number| format!("{number}\n"))
            .collect();
        for partition in PARTITIONS {
            let found = Kcat { address }.consume(&["-t", TOPIC, "-p", partition], "%s\n")?;
            same(&format!("partition {partition}"), &found, &expected)?;
        }
        Ok(())
    }

    fn in_sync(&self) -> Result<()> {
        process::until("all replicas in sync", CLIENT_TIMEOUT, || {
            thread::sleep(PAUSE);
            let list = self.kcat().run(&["-L", "-t", TOPIC], "")?.ok()?;
            let replicas = list.lines().filter_map(|line| line.rsplit_once("isrs: "));
            let whole = replicas
                .filter(|(_, isrs)| isrs.split(',').count() == 3)
                .count();
            Ok((whole == PARTITIONS.len()).then_some(()))
        })
    }
}

/// One of our own tools, which start faster than Kafka's.
fn ours(brokers: &str, arguments: &[&str]) -> Result<String> {
    let mut command = process::command(binary());
    command
        .args(arguments)
        .args(["--bootstrap-server", brokers]);
    process::capture(&mut command, b"", CLIENT_TIMEOUT)?.ok()
}

fn leading_controller(nodes: &Nodes) -> Result<String> {
    let status = ours(
        &nodes.bootstrap(),
        &["kafka-metadata-quorum", "describe", "--status"],
    )?;
    let leader = status
        .lines()
        .find_map(|line| line.strip_prefix("LeaderId:"));
    Ok(leader.with_context(|| status.clone())?.trim().to_owned())
}

/// The logs are short, so each is one file.
fn replicas_are_equal(nodes: &Nodes, member: &Broker) -> Result<()> {
    let log = |data: &Path, partition: &str| {
        let file = data.join(format!("{TOPIC}-{partition}/00000000000000000000.log"));
        fs::read(&file).with_context(|| file.display().to_string())
    };
    for (partition, replicas) in PARTITIONS.iter().zip(ASSIGNMENT.split(',')) {
        let kafkas = log(&member.data(), partition)?;
        for id in replicas.split(':').filter(|id| *id != "4") {
            let ours = log(&nodes.data(id.parse()?), partition)?;
            ensure!(
                !ours.is_empty() && ours == kafkas,
                "partition {partition} differs on node {id}"
            );
        }
    }
    Ok(())
}
