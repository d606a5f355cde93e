//! The programs with which Kafka's system tests check a cluster, and a group that loses a member.

use super::{
    super::{
        process::{self, Process},
        session::{CLIENT_TIMEOUT, Session},
    },
    Java,
};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{collections::BTreeMap, path::Path, time::Duration};

pub(in crate::interop) const PRODUCER: &str = "org.apache.kafka.tools.VerifiableProducer";
pub(in crate::interop) const CONSUMER: &str = "org.apache.kafka.tools.VerifiableConsumer";
const PARTITIONS: usize = 6;

pub(super) fn run(session: &mut Session<'_>, java: Java<'_>) -> Result<()> {
    let logs = session.logs()?;
    session.check("VerifiableProducer has every record acknowledged", || {
        producer(java)
    });
    session.check("VerifiableConsumer reads what was produced", || {
        consumer(java, &logs)
    });
    for strategy in ["RangeAssignor", "CooperativeStickyAssignor"] {
        session.check(
            &format!("a group of three loses a member ({strategy})"),
            || loses_one(java, &logs, strategy),
        );
    }
    Ok(())
}

fn events(said: &str) -> impl Iterator<Item = Value> + '_ {
    said.lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
}

/// The events of this name that a program printed.
pub(in crate::interop) fn named<'a>(
    said: &'a str,
    name: &'a str,
) -> impl Iterator<Item = Value> + 'a {
    events(said).filter(move |event| event["name"] == name)
}

fn producer(java: Java<'_>) -> Result<()> {
    java.topics("--create --topic verified --partitions 3")?
        .ok()?;
    for acks in ["-1", "1"] {
        let arguments = [
            "--topic",
            "verified",
            "--max-messages",
            "5000",
            "--acks",
            acks,
        ];
        let said =
            process::capture(&mut java.command(PRODUCER, &arguments), b"", CLIENT_TIMEOUT)?.ok()?;
        let total = named(&said, "tool_data").last().context("no total")?;
        ensure!(
            total["sent"] == 5000 && total["acked"] == 5000,
            "acks={acks}: {total}"
        );
    }
    Ok(())
}

fn consumer(java: Java<'_>, logs: &Path) -> Result<()> {
    let arguments = [
        "--topic",
        "verified",
        "--group-id",
        "verifier",
        "--max-messages",
        "10000",
    ];

    let mut command = java.command(CONSUMER, &arguments);
    let mut reader = Process::start("consumer", &mut command, &logs.join("verifier.log"))?;
    reader.wait(CLIENT_TIMEOUT)?;
    let said = reader.output();
    let count: u64 = named(&said, "records_consumed")
        .filter_map(|event| event["count"].as_u64())
        .sum();
    ensure!(count == 10_000, "{count} records");
    ensure!(
        named(&said, "offsets_committed").all(|event| event["success"] == true),
        "a commit failed"
    );
    Ok(())
}

/// Which partitions a member holds, after all it was given and lost.
fn held(said: &str) -> Vec<u64> {
    let mut held = Vec::new();
    for event in events(said) {
        let partitions = event["partitions"].as_array().into_iter().flatten();
        let partitions: Vec<u64> = partitions
            .filter_map(|partition| partition["partition"].as_u64())
            .collect();
        match event["name"].as_str() {
            Some("partitions_assigned") => held.extend(partitions),
            Some("partitions_revoked") => held.retain(|partition| !partitions.contains(partition)),
            _ => {}
        }
    }
    held.sort_unstable();
    held
}

fn loses_one(java: Java<'_>, logs: &Path, strategy: &str) -> Result<()> {
    let topic = format!("lossy-{strategy}");
    java.topics(&format!(
        "--create --topic {topic} --partitions {PARTITIONS}"
    ))?
    .ok()?;
    let class = format!("org.apache.kafka.clients.consumer.{strategy}");
    let member = |name: &str| {
        let arguments = [
            "--topic",
            &topic,
            "--group-id",
            &topic,
            "--session-timeout",
            "6000",
        ];
        let mut command = java.command(CONSUMER, &arguments);
        command.args(["--assignment-strategy", &class]);
        Process::start(
            name,
            &mut command,
            &logs.join(format!("{topic}-{name}.log")),
        )
    };
    let mut members = [member("a")?, member("b")?, member("c")?];
    process::until("fair share of three", CLIENT_TIMEOUT, || {
        Ok(shares(&members, 2, 3))
    })?;

    let mut produce = java.command(
        PRODUCER,
        &[
            "--topic",
            &topic,
            "--max-messages",
            "20000",
            "--throughput",
            "2000",
        ],
    );
    let mut producer = Process::start(
        "producer",
        &mut produce,
        &logs.join(format!("{topic}-producer.log")),
    )?;
    for member in &mut members {
        member.until("records", CLIENT_TIMEOUT, |said| {
            named(said, "records_consumed").next().is_some()
        })?;
    }
    let [lost, left @ ..] = &mut members;
    lost.kill()?;
    process::until("fair share of two", CLIENT_TIMEOUT, || {
        Ok(shares(left, 3, 2))
    })?;
    ensure!(
        producer.wait(CLIENT_TIMEOUT)?.success(),
        "the producer failed"
    );
    // A cooperative member reads on during a rebalance, but cannot commit then, and this program
    // commits only after it has read. So each partition gets some more records now that the group
    // is stable. Keys spread them.
    let last = [
        "--topic",
        &topic,
        "--max-messages",
        "100",
        "--repeating-keys",
        "100",
    ];
    let said = producer.output()
        + &process::capture(&mut java.command(PRODUCER, &last), b"", CLIENT_TIMEOUT)?.ok()?;
    let ends = ends(&said);
    ensure!(
        ends.values().sum::<u64>() == 20_100,
        "the producer was told of {ends:?}"
    );

    process::until("last record", CLIENT_TIMEOUT, || {
        Ok((seen(&members) == ends).then_some(()))
    })
    .with_context(|| format!("produced {ends:?}, consumed {:?}", seen(&members)))?;
    for member in &members[1..] {
        // Any number of commits may meet the rebalance that the loss caused. Few others may be
        // refused.
        let met_rebalance = |event: &Value| {
            event["error"]
                .as_str()
                .is_some_and(|why| why.contains("rebalance"))
        };
        let said = member.output();
        let failed = named(&said, "offsets_committed").filter(|event| event["success"] == false);
        let others: Vec<Value> = failed.filter(|event| !met_rebalance(event)).collect();
        ensure!(
            others.len() <= 3,
            "{} commits failed, such as {}",
            others.len(),
            others[0]
        );
    }
    super::groups::wait_until_committed(java, &topic)?;
    for member in &mut members[1..] {
        member.stop(Duration::from_secs(30))?;
    }
    Ok(())
}

/// Whether `count` members hold `each` partitions, all of them together.
fn shares(members: &[Process], each: usize, count: usize) -> Option<()> {
    let held: Vec<Vec<u64>> = members
        .iter()
        .map(|member| held(&member.output()))
        .collect();
    let mut all: Vec<u64> = held.concat();
    all.sort_unstable();
    all.dedup();
    let fair = held.iter().filter(|held| held.len() == each).count() == count;
    (fair && all.len() == PARTITIONS && held.concat().len() == PARTITIONS).then_some(())
}

/// One past the last offset of each partition that was acknowledged to the producer.
pub(in crate::interop) fn ends(said: &str) -> BTreeMap<u64, u64> {
    let mut ends = BTreeMap::new();
    for event in named(said, "producer_send_success") {
        let (Some(partition), Some(offset)) =
            (event["partition"].as_u64(), event["offset"].as_u64())
        else {
            continue;
        };
        let end = ends.entry(partition).or_insert(0);
        *end = (*end).max(offset + 1);
    }
    ends
}

/// How far all members together have read each partition without a gap.
fn seen(members: &[Process]) -> BTreeMap<u64, u64> {
    let mut ranges = BTreeMap::new();
    for member in members {
        consumed(&member.output(), &mut ranges);
    }
    without_gap(ranges)
}

/// Adds the offsets that a consumer has read, by partition: the first, and the one after the last.
pub(in crate::interop) fn consumed(said: &str, ranges: &mut BTreeMap<u64, Vec<(u64, u64)>>) {
    for event in named(said, "records_consumed") {
        for part in event["partitions"].as_array().into_iter().flatten() {
            let number = |key: &str| part[key].as_u64().unwrap_or_default();
            ranges
                .entry(number("partition"))
                .or_default()
                .push((number("minOffset"), number("maxOffset") + 1));
        }
    }
}

/// The end of what the ranges of each partition cover from its beginning.
pub(in crate::interop) fn without_gap(
    ranges: BTreeMap<u64, Vec<(u64, u64)>>,
) -> BTreeMap<u64, u64> {
    let end = |mut ranges: Vec<(u64, u64)>| {
        ranges.sort_unstable();
        ranges.iter().fold(
            0,
            |end, &(from, to)| if from <= end { end.max(to) } else { end },
        )
    };
    ranges
        .into_iter()
        .map(|(partition, ranges)| (partition, end(ranges)))
        .collect()
}
