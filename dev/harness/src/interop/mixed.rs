//! Our broker as a member of a cluster of Apache Kafka, whose controller checks every request; and
//! Kafka's in a cluster of ours.

mod coordinators;
mod member;

use super::{
    broker::{Broker, Kind},
    java::Java,
    kcat::Kcat,
    process,
    session::{CLIENT_TIMEOUT, Session, contains, same},
};
use anyhow::{Result, ensure};

const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";

/// Deaths are noticed fast.
const KAFKA: &[(&str, &str)] = &[
    ("broker.heartbeat.interval.ms", "300"),
    ("broker.session.timeout.ms", "3000"),
    ("transaction.state.log.num.partitions", "4"),
    ("share.coordinator.state.topic.num.partitions", "4"),
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools;
    let mut kafka = Broker::start(tools, Kind::Kafka, &session.folder("controller"), KAFKA)?;
    let controller = kafka.controller()?;
    let settings = [
        ("process.roles", "broker"),
        ("node.id", "2"),
        ("controller.quorum.bootstrap.servers", &*controller),
        KAFKA[0],
        KAFKA[1],
        KAFKA[2],
        KAFKA[3],
    ];

    let mut member = session.broker_of(session.kind, "member", &settings)?;
    session.check("joins the cluster with all its features on", || {
        joins(&kafka, &member)
    });
    session.check("serves a topic that Kafka's tools create", || {
        serves(Java::of(tools, &kafka), &kafka, &member)
    });
    session.check("has the controller create and delete topics", || {
        forwards(Java::of(tools, &member), &kafka, &member)
    });
    coordinators::run(session, &kafka.address, "2:1,1:2");
    session.check("describes the quorum", || {
        let mut describe = Java::of(tools, &member).command(
            "org.apache.kafka.tools.MetadataQuorumCommand",
            &["describe", "--status"],
        );
        contains(
            "status",
            &process::capture(&mut describe, b"", CLIENT_TIMEOUT)?.ok()?,
            "LeaderId:               1",
        )
    });
    session.check(
        "hands its partitions over before it stops, and gets them back",
        || {
            member.stop()?;
            let list = Kcat {
                address: &kafka.address,
            }
            .run(&["-L", "-t", "placed"], "")?
            .ok()?;
            contains("-L", &list, "partition 0, leader -1")?;
            member.restart()?;
            reads(&member, "placed", "one\ntwo\n")
        },
    );
    session.check(
        "copies partitions from Kafka and to Kafka, and comes back after a kill",
        || copies(Java::of(tools, &kafka), &kafka, &mut member),
    );
    session.check("goes on when the controller comes back", || {
        kafka.kill()?;
        Kcat {
            address: &member.address,
        }
        .produce(&["-t", "placed", "-p", "0"], "three\n")?;
        kafka.restart()?;
        reads(&member, "placed", "one\ntwo\nthree\n")?;
        forwards(Java::of(tools, &member), &kafka, &member)
    });
    drop((kafka, member));
    member::run(session)
}

fn joins(kafka: &Broker, member: &Broker) -> Result<()> {
    for address in [&kafka.address, &member.address] {
        let list = Kcat { address }.run(&["-L"], "")?.ok()?;
        contains("-L", &list, " 2 brokers:\n")?;
        contains("-L", &list, &format!("broker 2 at {}", member.address))?;
    }
    Ok(())
}

fn serves(java: Java<'_>, kafka: &Broker, member: &Broker) -> Result<()> {
    let arguments = ["--create", "--topic", "placed", "--replica-assignment", "2"];
    process::capture(&mut java.command(TOPICS, &arguments), b"", CLIENT_TIMEOUT)?.ok()?;
    Kcat {
        address: &kafka.address,
    }
    .produce(&["-t", "placed", "-p", "0"], "one\ntwo\n")?;
    reads(kafka, "placed", "one\ntwo\n")?;
    reads(member, "placed", "one\ntwo\n")
}

/// Partition 0 is led by the member first, and partition 1 by Kafka.
fn copies(java: Java<'_>, kafka: &Broker, member: &mut Broker) -> Result<()> {
    const PARTITIONS: [&str; 2] = ["0", "1"];
    let arguments = [
        "--create",
        "--topic",
        "copied",
        "--replica-assignment",
        "2:1,1:2",
    ];
    process::capture(&mut java.command(TOPICS, &arguments), b"", CLIENT_TIMEOUT)?.ok()?;

    let at_kafka = Kcat {
        address: &kafka.address,
    };
    let numbers = |range: std::ops::Range<u32>| {
        range
            .map(|number| format!("{number}\n"))
            .collect::<String>()
    };

    for partition in PARTITIONS {
        at_kafka.produce(
            &["-t", "copied", "-p", partition, "-X", "acks=all"],
            &numbers(0..1000),
        )?;
    }

    member.kill()?;
    for partition in PARTITIONS {
        let found = at_kafka.consume(&["-t", "copied", "-p", partition], "%s\n")?;
        same("records at Kafka", &found, &numbers(0..1000))?;
        at_kafka.produce(
            &["-t", "copied", "-p", partition, "-X", "acks=all"],
            &numbers(1000..2000),
        )?;
    }

    member.restart()?;
    process::until("both in sync again", CLIENT_TIMEOUT, || {
        let list = at_kafka.run(&["-L", "-t", "copied"], "")?.ok()?;
        Ok((list.matches("isrs: 1,2").count() == PARTITIONS.len()).then_some(()))
    })?;
    for partition in PARTITIONS {
        let log = |broker: &Broker| {
            let folder = broker.data().join(format!("copied-{partition}"));
            std::fs::read(folder.join("00000000000000000000.log"))
        };
        ensure!(
            log(kafka)? == log(member)?,
            "the logs of partition {partition} differ"
        );
    }
    Ok(())
}

fn reads(from: &Broker, topic: &str, expected: &str) -> Result<()> {
    let kcat = Kcat {
        address: &from.address,
    };
    same(
        "records",
        &kcat.consume(&["-t", topic, "-p", "0"], "%s\n")?,
        expected,
    )
}

fn forwards(java: Java<'_>, kafka: &Broker, member: &Broker) -> Result<()> {
    let is_there = |address: &str| -> Result<bool> {
        Ok(Kcat { address }
            .run(&["-L"], "")?
            .ok()?
            .contains("topic \"forwarded\""))
    };
    let create = ["--create", "--topic", "forwarded", "--partitions", "2"];
    process::capture(&mut java.command(TOPICS, &create), b"", CLIENT_TIMEOUT)?.ok()?;
    ensure!(
        is_there(&member.address)?,
        "the topic cannot be used at once"
    );
    process::until("the topic at Kafka", CLIENT_TIMEOUT, || {
        Ok(is_there(&kafka.address)?.then_some(()))
    })?;

    let delete = ["--delete", "--topic", "forwarded"];
    process::capture(&mut java.command(TOPICS, &delete), b"", CLIENT_TIMEOUT)?.ok()?;
    process::until("no topic", CLIENT_TIMEOUT, || {
        Ok((!is_there(&member.address)?).then_some(()))
    })
}
