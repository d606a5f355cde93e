//! Java's `VerifiableShareConsumer` on three nodes.

use super::{PROGRAM_TIMEOUT, lines, mainstem};
use crate::interop::{
    java::{Java, verifiable::named},
    kcat::Kcat,
    nodes::{COUNT, Nodes, Setup},
    process::{self, Process},
    session::{CLIENT_TIMEOUT, Session},
};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::{collections::BTreeMap, path::Path, thread, time::Duration};

const CONSUMER: &str = "org.apache.kafka.tools.VerifiableShareConsumer";
const PARTITIONS: u64 = 3;
/// Records that each partition gets at a time.
const PORTION: u64 = 600;
/// The default of `group.share.delivery.count.limit`.
const DELIVERIES: usize = 5;

/// No lock and no session ends because the machine is busy.
const SETTINGS: &[(&str, &str)] = &[
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("group.share.record.lock.duration.ms", "30000"),
    ("group.share.session.timeout.ms", "45000"),
];

pub(in crate::interop) fn run(session: &mut Session<'_>) -> Result<()> {
    let setup = Setup {
        settings: SETTINGS,
        ..Setup::of(session.kind)
    };
    let nodes = Nodes::start(session.tools, &session.folder("nodes"), setup)?;
    let brokers = nodes.bootstrap();
    let logs = session.logs()?;
    let java = Java::at(session.tools, &brokers);
    session.check(
        "accepted and rejected records come once, and released ones five times",
        || patterns(java, &logs),
    );
    session.check(
        "each record is accepted once while each node is killed",
        || kills(java, &logs, &nodes),
    );
    Ok(())
}

fn patterns(java: Java<'_>, logs: &Path) -> Result<()> {
    let mut group = Group::start(java, logs, "patterns", "accept,release,reject")?;
    group.write()?;
    let expected = |offset: u64| if offset % 3 == 1 { DELIVERIES } else { 1 };
    group.wait("last acknowledgement", |group| {
        let acknowledged = group.count("offsets_acknowledged");
        group.records().all(|at| {
            acknowledged
                .get(&at)
                .is_some_and(|count| *count >= expected(at.1))
        })
    })?;
    group.stop()?;

    for ((partition, offset), count) in group.count("records_consumed") {
        ensure!(
            count == expected(offset),
            "offset {offset} of partition {partition} was delivered {count} times"
        );
    }
    Ok(())
}

fn kills(java: Java<'_>, logs: &Path, nodes: &Nodes) -> Result<()> {
    let mut group = Group::start(java, logs, "kills", "accept")?;
    let has_all =
        |group: &Group<'_>| group.count("records_consumed").len() == group.records().count();
    for node in 1..=COUNT {
        group.write()?;
        group.wait("record", |group| {
            !group.count("records_consumed").is_empty()
        })?;
        nodes.order(&format!("kill {node}"))?;
        group.write()?;
        group.wait("last record", has_all)?;
        nodes.order(&format!("start {node}"))?;
    }

    group.stop()?;
    // A record comes again if its acknowledgement has failed, and only then.
    let twice = group
        .count("offsets_acknowledged")
        .into_iter()
        .find(|(_, count)| *count > 1);
    ensure!(
        twice.is_none(),
        "this partition and offset was accepted several times: {twice:?}"
    );
    Ok(())
}

/// Two consumers of a topic with the name of their group.
struct Group<'a> {
    name: &'static str,
    brokers: &'a str,
    members: Vec<Process>,
    /// The end of each partition.
    end: u64,
}

impl<'a> Group<'a> {
    /// `pattern` says how records are acknowledged, by their offset.
    fn start(java: Java<'a>, logs: &Path, name: &'static str, pattern: &str) -> Result<Self> {
        mainstem(
            java.address,
            &[
                "topic",
                "create",
                name,
                "--partitions",
                &PARTITIONS.to_string(),
            ],
        )?;

        let member = |member: &str| {
            let mut command = java.command(
                CONSUMER,
                &[
                    "--topic",
                    name,
                    "--group-id",
                    name,
                    "--ack-pattern",
                    pattern,
                ],
            );
            command.args([
                "--acknowledgement-mode",
                "sync",
                "--offset-reset-strategy",
                "earliest",
            ]);
            Process::start(
                member,
                &mut command,
                &logs.join(format!("{name}-{member}.log")),
            )
        };
        Ok(Self {
            name,
            brokers: java.address,
            members: vec![member("a")?, member("b")?],
            end: 0,
        })
    }

    fn write(&mut self) -> Result<()> {
        for partition in 0..PARTITIONS {
            let arguments = [
                "-t",
                self.name,
                "-p",
                &partition.to_string(),
                "-X",
                "enable.idempotence=true",
            ];
            let arguments = [&arguments[..], &["-X", "batch.num.messages=50"]].concat();
            Kcat {
                address: self.brokers,
            }
            .produce(&arguments, &lines(0..PORTION))?;
        }

        self.end += PORTION;
        Ok(())
    }

    /// Returns the partition and offset of each record.
    fn records(&self) -> impl Iterator<Item = (u64, u64)> {
        (0..PARTITIONS).flat_map(|partition| (0..self.end).map(move |offset| (partition, offset)))
    }

    /// Counts for each partition and offset the events of this name that report no failure.
    fn count(&self, name: &str) -> BTreeMap<(u64, u64), usize> {
        let said: String = self
            .members
            .iter()
            .map(|member| member.output() + "\n")
            .collect();
        let mut counts = BTreeMap::new();

        for event in named(&said, name).filter(|event| event["success"] != false) {
            for part in event["partitions"].as_array().into_iter().flatten() {
                for offset in part["offsets"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_u64)
                {
                    *counts
                        .entry((part["partition"].as_u64().unwrap_or_default(), offset))
                        .or_default() += 1;
                }
            }
        }
        counts
    }

    fn wait(&mut self, what: &str, is_there: impl Fn(&Self) -> bool) -> Result<()> {
        process::until(what, PROGRAM_TIMEOUT, || {
            thread::sleep(Duration::from_millis(300));
            for member in &mut self.members {
                ensure!(
                    member.ended()?.is_none(),
                    "a consumer has ended: {}",
                    member.errors()
                );
            }
            Ok(is_there(self).then_some(()))
        })
    }

    fn stop(&mut self) -> Result<()> {
        self.members
            .iter_mut()
            .try_for_each(|member| member.stop(CLIENT_TIMEOUT))
    }
}
