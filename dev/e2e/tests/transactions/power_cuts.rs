//! A loss of power in a transaction whose partitions were reserved, with two log directories, and
//! one on all replicas at once.
use super::{offsets::stable_offset, producer::*, settled};
use crate::monitored::{ENDLESS_SESSION, Node, cluster};
use host::files::MemoryFileSystem;
use testkit::{Wire, eventually};

const SETTINGS: &[(&str, &str)] = &[
    ("log.dirs", "/data,/second"),
    ("transaction.state.log.num.partitions", "1"),
];

fn fill(wire: &mut Wire, producer: &mut Producer, number: i64) {
    for topic in ["t", "u"] {
        producer.write(wire, topic, &number.to_string());
    }
    producer.write_offset(wire, number);
}

/// A node on which transaction 1 is complete.
fn after_first() -> (Node, Wire, Producer) {
    let node = Node::single(SETTINGS);
    let mut wire = Wire::to(node.address);
    wire.create("t", 1);
    wire.create("u", 1);
    wire.find_coordinator("g");

    let mut producer = Producer::start(&mut wire, "p", V2);
    fill(&mut wire, &mut producer, 1);
    producer.finish(&mut wire, COMMIT);
    wait_for_state(&mut wire, "p", "CompleteCommit");
    (node, wire, producer)
}

fn restart_on(node: &mut Node, disk: MemoryFileSystem) -> Wire {
    node.stop();
    node.disk = disk;
    node.start();
    node.wait_until_ready();
    Wire::to(node.address)
}

/// Returns the last committed transaction, on which both topics and the group must agree.
#[track_caller]
fn last_committed(wire: &mut Wire) -> i64 {
    let last = stable_offset(wire);
    let expected: Vec<_> = (1..=last).map(|number| number.to_string()).collect();
    for topic in ["t", "u"] {
        assert_eq!(settled(wire, topic), expected, "{topic}");
    }
    last
}

/// Flink's sink relies on this: it commits after a checkpoint, and cannot send the records again.
#[test]
fn what_was_acknowledged_can_be_committed_afterwards() {
    let (mut node, mut wire, mut producer) = after_first();
    let records = |wire: &mut Wire| wire.list_offset("__transaction_state", 0, -1).offset;
    let before = records(&mut wire);
    fill(&mut wire, &mut producer, 2);
    assert_eq!(records(&mut wire), before + 1);

    let disk = node.disk.crash(1);
    let wire = &mut restart_on(&mut node, disk);
    producer.finish(wire, COMMIT);
    assert_eq!(last_committed(wire), 2);
}

#[test]
fn a_transaction_is_whole_or_absent_wherever_the_power_fails() {
    let (mut node, mut wire, mut producer) = after_first();
    let during = node.disk.crashes_during(3, || {
        fill(&mut wire, &mut producer, 2);
        producer.finish(&mut wire, COMMIT);
    });
    let after = node.disk.crash(1);

    let mut recover = |disk| {
        let wire = &mut restart_on(&mut node, disk);
        // A new producer aborts what is open.
        Producer::start(wire, "p", V2);
        last_committed(wire)
    };
    for disk in during {
        assert!(recover(disk) >= 1);
    }
    assert_eq!(recover(after), 2);
}

/// Brokers do not know this one by its name.
const RENAMED: &str = "shop-schemas";
const DEFINITIONS: [&str; 4] = [
    RENAMED,
    "_schemas",
    "connect-configs",
    "_confluent-ksql-default__command_topic",
];

/// Does what a registry or a Connect worker does with its topic at the start.
#[tokio::main(flavor = "current_thread")]
async fn start_service(node: &Node) {
    let cluster = client::Cluster::connect(&node.address.to_string())
        .await
        .unwrap();
    client::Admin::new(&cluster)
        .flush_definitions(RENAMED)
        .await;
}

/// The content of a topic's first segment.
fn segment(disk: &MemoryFileSystem, topic: &str) -> Vec<u8> {
    let name = format!("{topic}-0/00000000000000000000.log");
    let found = disk
        .files()
        .into_iter()
        .find(|(path, _)| path.ends_with(&name));
    found.map(|(_, content)| content).unwrap_or_default()
}

#[test]
fn records_survive_on_a_leader_that_is_alone_in_sync() {
    let mut nodes = cluster(3, 1, &[ENDLESS_SESSION]);
    nodes[&2].create("t", &[&[2, 3]], &[]);
    nodes[&2].wait_until_writable("t");
    drop(nodes.remove(&3));

    let leader = nodes.get_mut(&2).unwrap();
    eventually("the follower is out of sync", || {
        leader.partition("t").filter(|found| found.isr_nodes == [2])
    });
    for _ in 0..20 {
        leader.wait_until_writable("t");
    }

    let written = segment(&leader.disk.kill(), "t");
    let disk = leader.disk.crash(1);
    restart_on(leader, disk);
    assert!(!written.is_empty() && segment(&leader.disk, "t").starts_with(&written));
}

#[test]
fn transactions_and_definitions_survive_on_every_replica_with_default_settings() {
    let mut nodes = cluster(3, 1, &[ENDLESS_SESSION]);
    // It keeps running. After a restart it would wait for the brokers' endless sessions.
    let _controller = nodes.remove(&1);
    let topics = [
        &["t", "u", "__consumer_offsets", "__transaction_state"][..],
        &DEFINITIONS,
    ]
    .concat();
    for topic in &topics {
        nodes[&2].create(topic, &[&[2, 3]], &[]);
    }
    start_service(&nodes[&2]);
    // Whoever has a record of a later topic also has that change.
    nodes[&2].create("later", &[&[2, 3]], &[]);
    nodes[&2].wait_until_writable("later");
    for topic in DEFINITIONS {
        nodes[&2].wait_until_writable(topic);
    }

    let wire = &mut nodes[&2].connect();
    wire.find_coordinator("g");
    let mut producer = Producer::start(wire, "p", V2);
    for number in 1..=3 {
        fill(wire, &mut producer, number);
        producer.finish(wire, COMMIT);
    }
    // The record that completes a transaction shares the flush of the next one.
    fill(wire, &mut producer, 4);

    let written = nodes[&2].disk.kill();
    let disks: Vec<_> = nodes.values().map(|node| node.disk.crash(1)).collect();
    for (node, disk) in nodes.values_mut().zip(disks).rev() {
        node.stop();
        node.disk = disk;
    }
    nodes.values_mut().for_each(Node::start);

    for node in nodes.values() {
        node.wait_until_ready();
        for topic in &topics {
            let kept = segment(&node.disk, topic);
            let expected = segment(&written, topic);
            assert!(
                !expected.is_empty() && kept.starts_with(&expected),
                "{topic}"
            );
        }
    }
}
