//! Other people's clients on transactions and on the newer kinds of groups. Each module is a suite.
//!
//! The suite of this module is the short one that always runs: `interop/coordinators/Copy.java`
//! uses each coordinator once, and `kafka-dump-log` decodes what they have stored.

pub(super) mod copy;
pub(super) mod flink;
pub(super) mod franz_go;
pub(super) mod share;
pub(super) mod smoke;

use super::{
    broker,
    java::dump::Dump,
    process,
    session::{CLIENT_TIMEOUT, Session, contains, same},
};
use crate::workspace;
use anyhow::Result;
use std::{process::Command, time::Duration};

/// How long a Java program of these suites may take on a busy machine.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(400);

/// Internal topics are small, and members learn their assignments soon.
const SETTINGS: &[(&str, &str)] = &[
    ("transaction.state.log.num.partitions", "3"),
    ("share.coordinator.state.topic.num.partitions", "3"),
    ("group.consumer.min.heartbeat.interval.ms", "200"),
    ("group.consumer.heartbeat.interval.ms", "200"),
    ("group.share.min.heartbeat.interval.ms", "200"),
    ("group.share.heartbeat.interval.ms", "200"),
    ("group.streams.min.heartbeat.interval.ms", "200"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let mut broker = session.broker(SETTINGS)?;
    let libraries = session.tools.kafka_libraries();
    let mut copy = broker::java(&libraries, &source("Copy"));
    let copied = process::capture(copy.arg(&broker.address), b"", PROGRAM_TIMEOUT);
    session.check(
        "Java copies committed records in a transaction, through a group of KIP-848 to a share \
         group",
        || {
            same(
                "the output",
                &copied?.ok()?,
                "read [first, last]\nthe group is 0 from its end\nshared [first, last]\n",
            )
        },
    );
    broker.stop()?;

    let dump = Dump::new(broker.data(), libraries);
    for (topic, parts) in [
        (
            "__transaction_state",
            &[r#""transactionalId":"copier""#, r#""topic":"output""#][..],
        ),
        (
            "__consumer_offsets",
            &[
                r#""groupId":"copiers""#,
                r#""groupId":"sharers""#,
                "endTxnMarker: COMMIT",
            ],
        ),
        (
            "__share_group_state",
            &[r#""groupId":"sharers""#, r#""startOffset":"#],
        ),
    ] {
        session.check(&format!("kafka-dump-log decodes {topic}"), || {
            let said = dump.internal_topic(topic)?;
            parts
                .iter()
                .try_for_each(|part| contains(topic, &said, part))
        });
    }
    Ok(())
}

/// Returns the path of a program in `interop/coordinators`.
fn source(name: &str) -> String {
    workspace::root()
        .join(format!("interop/coordinators/{name}.java"))
        .display()
        .to_string()
}

/// Returns the command for a class or a source file, with other libraries than Kafka's own.
fn program(main: &str, class_path: &str) -> Command {
    let mut command = process::command("java");
    command.args([
        "-Xmx1g",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        class_path,
        main,
    ]);
    command
}

/// Runs one of our own commands, which start faster than Java's.
fn mainstem(brokers: &str, arguments: &[&str]) -> Result<String> {
    let mut command = process::command(broker::binary());
    command
        .args(arguments)
        .args(["--bootstrap-server", brokers]);
    process::capture(&mut command, b"", CLIENT_TIMEOUT)?.ok()
}

/// Returns one line for each of these numbers.
fn lines(numbers: impl Iterator<Item = u64>) -> String {
    numbers.map(|number| format!("{number}\n")).collect()
}

/// Fails unless the lines are the numbers below `count`, each once, in any order.
fn each_once(found: &str, count: u64) -> Result<()> {
    let mut numbers: Vec<u64> = found.lines().map(str::parse).collect::<Result<_, _>>()?;
    numbers.sort_unstable();
    same(
        "the sorted output",
        &lines(numbers.into_iter()),
        &lines(0..count),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_must_be_there_once() {
        for (found, is_right) in [
            ("2\n0\n1\n", true),
            ("0\n1\n", false),
            ("0\n1\n1\n2\n", false),
            ("0\n2\n2\n", false),
        ] {
            assert_eq!(each_once(found, 3).is_ok(), is_right, "{found:?}");
        }
    }
}
