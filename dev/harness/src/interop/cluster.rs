//! Other people's clients on three nodes that stop and die: nothing acknowledged is lost or there
//! twice, and consumers go on.

use super::{
    broker,
    java::{
        Java,
        groups::wait_until_committed,
        verifiable::{CONSUMER, PRODUCER, consumed, ends, named, without_gap},
    },
    kcat::Kcat,
    nodes::{COUNT, Nodes, Setup},
    process::{self, Process},
    session::{CLIENT_TIMEOUT, Session},
};
use anyhow::{Context, Result, ensure};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    thread,
    time::Duration,
};

/// The topic that groups read.
const READ: &str = "read";
const PARTITIONS: usize = 3;
/// Between two looks at what clients have printed.
const PAUSE: Duration = Duration::from_millis(200);
/// Records that a group must read after its coordinator was killed, before the node comes back.
const RECORDS_AFTER_FAILOVER: u64 = 1000;
/// What Java's producer throws for a value that it gets while it closes, or afterwards.
const PRODUCER_CLOSED: [&str; 3] = [
    "Producer closed while allocating memory",
    "Producer closed while send in progress",
    "Cannot perform operation after producer has been closed",
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let settings = [
        ("default.replication.factor", "3"),
        ("min.insync.replicas", "2"),
    ];
    let setup = Setup {
        settings: &settings,
        ..Setup::of(session.kind)
    };
    let nodes = Nodes::start(session.tools, &session.folder("nodes"), setup)?;
    let brokers = nodes.bootstrap();
    let cluster = Cluster {
        nodes,
        java: Java::at(session.tools, &brokers),
        logs: session.logs()?,
    };
    session.check(
        "a rolling restart is no error for VerifiableProducer, and each value is there once",
        || cluster.rolling_restart(),
    );
    session.check(
        "consumers of Java and librdkafka go on when their coordinators are killed",
        || cluster.coordinators_die(),
    );
    Ok(())
}

struct Cluster<'a> {
    nodes: Nodes,
    java: Java<'a>,
    logs: PathBuf,
}

#[derive(Clone, Copy, Debug)]
enum Client {
    Java,
    Librdkafka,
}

impl Client {
    fn group(self) -> &'static str {
        match self {
            Self::Java => "java",
            Self::Librdkafka => "librdkafka",
        }
    }
}

/// Partition, offset and value, as kcat prints them with `%p %o %s`.
fn rows(said: &str) -> impl Iterator<Item = (u64, u64, &str)> {
    said.lines().filter_map(|line| {
        let mut words = line.split(' ');
        Some((
            words.next()?.parse().ok()?,
            words.next()?.parse().ok()?,
            words.next()?,
        ))
    })
}

impl Cluster<'_> {
    /// One of our own commands, which is faster to start than Java.
    fn ours(&self, arguments: &[&str]) -> Result<String> {
        let mut command = process::command(broker::binary());
        command
            .args(arguments)
            .args(["--bootstrap-server", self.java.address]);
        process::capture(&mut command, b"", CLIENT_TIMEOUT)?.ok()
    }

    fn create(&self, topic: &str) -> Result<()> {
        self.ours(&[
            "topic",
            "create",
            topic,
            "--partitions",
            &PARTITIONS.to_string(),
        ])?;
        Ok(())
    }

    /// Starts a producer that goes on until it is told to stop.
    fn produce(&self, topic: &str) -> Result<Process> {
        let settings = self.logs.join("producer.properties");
        fs::write(&settings, "retries=2147483647\nenable.idempotence=true\n")?;
        let mut command = self
            .java
            .command(PRODUCER, &["--topic", topic, "--throughput", "1000"]);
        command.arg("--command-config").arg(settings);
        Process::start(
            "producer",
            &mut command,
            &self.logs.join(format!("{topic}-producer.log")),
        )
    }

    /// Waits until all replicas of a topic are in sync.
    fn in_sync(&self, topic: &str) -> Result<()> {
        process::until("replicas in sync", CLIENT_TIMEOUT, || {
            thread::sleep(PAUSE);
            let list = Kcat {
                address: self.java.address,
            }
            .run(&["-L", "-t", topic], "")?
            .ok()?;
            let replicas = list.lines().filter_map(|line| line.rsplit_once("isrs: "));
            let whole = replicas
                .filter(|(_, isrs)| isrs.split(',').count() == COUNT)
                .count();
            Ok((whole == PARTITIONS).then_some(()))
        })
    }

    fn rolling_restart(&self) -> Result<()> {
        let topic = "rolled";
        self.create(topic)?;
        let mut producer = self.produce(topic)?;
        has_acknowledged(&mut producer, 1)?;
        for id in 1..=COUNT {
            self.nodes.order(&format!("stop {id}"))?;
            self.nodes.order(&format!("start {id}"))?;
            self.in_sync(topic)?;
        }
        let said = finished(producer)?;
        let count = named(&said, "producer_send_success").count();

        let said_where = |event: &serde_json::Value| {
            let value = event["value"].as_str().context("no value")?.to_owned();
            // A request that was repeated may be answered without an offset.
            anyhow::Ok((
                value,
                event["partition"].as_u64().zip(event["offset"].as_u64()),
            ))
        };
        let acknowledged: BTreeMap<String, Option<(u64, u64)>> =
            named(&said, "producer_send_success")
                .map(|event| said_where(&event))
                .collect::<Result<_>>()?;
        ensure!(
            acknowledged.len() == count,
            "the producer sent a value twice"
        );
        let found = Kcat {
            address: self.java.address,
        }
        .consume(&["-t", topic], "%p %o %s\n")?;
        let mut seen = BTreeSet::new();
        for (partition, offset, value) in rows(&found) {
            ensure!(seen.insert(value), "{value} is there twice");
            let place = acknowledged
                .get(value)
                .with_context(|| format!("{value} was never acknowledged"))?;
            let right = place.is_none_or(|place| place == (partition, offset));
            ensure!(
                right,
                "{value} is at {partition}:{offset}, and the producer was told {place:?}"
            );
        }
        let lost: Vec<_> = acknowledged
            .keys()
            .filter(|value| !seen.contains(value.as_str()))
            .collect();
        ensure!(
            lost.is_empty(),
            "{} of {count} are lost: {lost:?}",
            lost.len()
        );
        println!("            {count} values through {COUNT} restarts");
        Ok(())
    }

    fn member(&self, client: Client, name: &str) -> Result<Process> {
        let group = client.group();
        let mut command = match client {
            Client::Java => {
                let arguments = [
                    "--topic",
                    READ,
                    "--group-id",
                    group,
                    "--session-timeout",
                    "10000",
                ];
                self.java.command(CONSUMER, &arguments)
            }
            Client::Librdkafka => {
                let mut command = Kcat {
                    address: self.java.address,
                }
                .command(&["-G", group, "-q", "-u"]);
                command.args(["-f", "%p %o %s\n", "-X", "auto.offset.reset=earliest", READ]);
                command
            }
        };
        Process::start(
            name,
            &mut command,
            &self.logs.join(format!("{group}-{name}.log")),
        )
    }

    /// The node that coordinates a group: `HOST:PORT  (ID)` in the table of its state.
    fn coordinator(&self, group: &str) -> Result<String> {
        let state = self.ours(&[
            "kafka-consumer-groups",
            "--describe",
            "--state",
            "--group",
            group,
        ])?;

        let row = state
            .lines()
            .find(|line| line.starts_with(group))
            .with_context(|| state.clone())?;
        let id = row
            .split_once('(')
            .and_then(|(_, rest)| rest.split_once(')'))
            .context("no coordinator")?
            .0;
        Ok(id.to_owned())
    }

    /// Two groups read the same topic.
    fn coordinators_die(&self) -> Result<()> {
        self.create(READ)?;
        let producer = self.produce(READ)?;
        let group = |client: Client| {
            let members = vec![self.member(client, "a")?, self.member(client, "b")?];
            anyhow::Ok(Group { client, members })
        };
        let mut groups = [group(Client::Java)?, group(Client::Librdkafka)?];
        for group in &groups {
            group.reads(1)?;
        }

        for group in &groups {
            let victim = self.coordinator(group.client.group())?;
            self.nodes.order(&format!("kill {victim}"))?;
            group.reads(group.count() + RECORDS_AFTER_FAILOVER)?;
            self.nodes.order(&format!("start {victim}"))?;
            self.in_sync(READ)?;
        }

        let ends = ends(&finished(producer)?);
        for group in &mut groups {
            group.reads(ends.values().sum())?;
            ensure!(
                group.seen() == ends,
                "produced {ends:?}, consumed {:?}",
                group.seen()
            );
            wait_until_committed(self.java, group.client.group())?;
            for member in &mut group.members {
                member.stop(CLIENT_TIMEOUT)?;
            }
        }
        Ok(())
    }
}

struct Group {
    client: Client,
    members: Vec<Process>,
}

impl Group {
    /// How far the members together have read each partition without a gap.
    fn seen(&self) -> BTreeMap<u64, u64> {
        let mut ranges: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
        for member in &self.members {
            match self.client {
                Client::Java => consumed(&member.output(), &mut ranges),
                Client::Librdkafka => {
                    for (partition, offset, _) in rows(&member.output()) {
                        ranges
                            .entry(partition)
                            .or_default()
                            .push((offset, offset + 1));
                    }
                }
            }
        }
        without_gap(ranges)
    }

    fn count(&self) -> u64 {
        self.seen().values().sum()
    }

    fn reads(&self, count: u64) -> Result<()> {
        let what = format!("{count} records at {}", self.client.group());
        process::until(&what, CLIENT_TIMEOUT, || {
            thread::sleep(PAUSE);
            Ok((self.count() >= count).then_some(()))
        })
    }
}

pub(super) fn has_acknowledged(producer: &mut Process, count: usize) -> Result<()> {
    producer.until("acknowledgement", CLIENT_TIMEOUT, |said| {
        named(said, "producer_send_success").count() >= count
    })
}

/// Ends a producer, and returns what it has printed. All that it sent must have been acknowledged.
pub(super) fn finished(mut producer: Process) -> Result<String> {
    producer.stop(CLIENT_TIMEOUT)?;
    let said = producer.output();
    check_acknowledgements(&said)?;
    Ok(said)
}

/// Checks that the brokers have acknowledged every value that the producer has accepted.
///
/// The tool closes its producer from another thread, so the producer can turn away the one value
/// that is just being handed to it. No broker sees that value.
fn check_acknowledgements(said: &str) -> Result<()> {
    let total = named(said, "tool_data")
        .last()
        .context("the producer printed no total")?;
    let sent = total["sent"].as_u64().context("no count of sent values")?;
    let acknowledged = total["acked"]
        .as_u64()
        .context("no count of acknowledged values")?;

    // Values count from 0, so only the last one can equal the number of acknowledgements.
    let last_value = acknowledged.to_string();
    let mut turned_away = 0;
    for error in named(said, "producer_send_error") {
        let is_closed = PRODUCER_CLOSED.iter().any(|text| error["message"] == *text);
        ensure!(
            is_closed && error["value"] == last_value,
            "a value was refused: {error}"
        );
        turned_away = 1;
    }

    ensure!(
        (acknowledged..=acknowledged + turned_away).contains(&sent),
        "not all was acknowledged: {total}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_last_value_may_meet_a_closed_producer() {
        let total = json!({"name": "tool_data", "sent": 10, "acked": 9});
        let passes = |value: &str, message: &str| {
            let error = json!({"name": "producer_send_error", "value": value, "message": message});
            check_acknowledgements(&format!("{error}\n{total}\n")).is_ok()
        };

        assert!(passes("9", PRODUCER_CLOSED[0]));
        assert!(!passes("8", PRODUCER_CLOSED[0]));
        assert!(!passes("9", "The request timed out."));
        assert!(check_acknowledgements(&format!("{total}\n")).is_err());
    }
}
