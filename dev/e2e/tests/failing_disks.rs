//! One disk of three is full or stalled. No follower counts as lagging in these tests.
use crate::monitored::{ENDLESS_SESSION, Node, cluster};
use host::files::{Failure, Fault, MemoryFileSystem, Operation};
use protocol::ErrorCode;
use std::{collections::BTreeMap, io::ErrorKind, sync::mpsc, thread};
use testkit::eventually;

/// Node 2 leads the topic `led`, and follows node 3 in `followed`.
fn start(durability: &str) -> BTreeMap<i32, Node> {
    let nodes = cluster(
        3,
        1,
        &[ENDLESS_SESSION, ("replica.lag.time.max.ms", "3600000")],
    );
    let settings = [
        ("min.insync.replicas", "2"),
        ("mainstem.durability", durability),
    ];
    for (topic, replicas) in [("led", [2, 3, 1]), ("followed", [3, 2, 1])] {
        nodes[&1].create(topic, &[&replicas], &settings);
        nodes[&replicas[0]].wait_until_writable(topic);
    }
    nodes
}

#[track_caller]
fn wait_for_in_sync(nodes: &BTreeMap<i32, Node>, topic: &str, count: usize) {
    eventually(&format!("{count} replicas are in sync"), || {
        (nodes[&1].partition(topic)?.isr_nodes.len() == count).then_some(())
    });
}

/// Leaves no room for the first segment of the topics `led` and `followed`.
pub(crate) fn fill(disk: &MemoryFileSystem) {
    for suffix in [
        "led-0/00000000000000000000.log",
        "followed-0/00000000000000000000.log",
    ] {
        disk.inject(Fault {
            operation: Operation::Write,
            suffix,
            skip: 0,
            times: usize::MAX,
            failure: Failure::Error(ErrorKind::StorageFull),
        });
    }
}

#[test]
fn writes_go_on_without_a_full_disk_and_its_replicas_come_back() {
    let nodes = start("default");
    fill(&nodes[&2].disk);
    assert_eq!(nodes[&2].produce("led", -1), ErrorCode::KAFKA_STORAGE_ERROR);
    for topic in ["led", "followed"] {
        nodes[&3].wait_until_writable(topic);
    }

    nodes[&2].disk.repair();
    for topic in ["led", "followed"] {
        wait_for_in_sync(&nodes, topic, 3);
    }
}

/// Holds the next thread that flushes logs, until the sender of `resumed` is dropped.
fn stall(disk: &MemoryFileSystem, stalled: mpsc::Sender<()>, resumed: mpsc::Receiver<()>) {
    let same_disk = disk.clone();
    disk.interrupt(0, move || {
        if thread::current()
            .name()
            .is_some_and(|name| name.contains("flush"))
        {
            let _ = stalled.send(());
            let _ = resumed.recv();
        } else {
            stall(&same_disk, stalled, resumed);
        }
    });
}

/// Stalls the flushes of node 2 with writes to a topic, until the result is dropped.
fn stall_with(nodes: &BTreeMap<i32, Node>, leader: i32, topic: &str) -> mpsc::Sender<()> {
    let (resume, resumed) = mpsc::channel();
    let (stalled, has_stalled) = mpsc::channel();
    stall(&nodes[&2].disk, stalled, resumed);
    eventually("a flush stalls", || {
        nodes[&leader].produce(topic, -1);
        has_stalled.try_recv().ok()
    });
    resume
}

#[test]
fn a_leader_whose_disk_stalls_hands_over_and_comes_back() {
    let nodes = start("flush");
    let resume = stall_with(&nodes, 2, "led");
    nodes[&3].wait_until_writable("led");
    drop(resume);
    wait_for_in_sync(&nodes, "led", 3);
}

#[test]
fn plain_records_do_not_wait_for_the_flushes_of_other_partitions() {
    let nodes = start("flush");
    nodes[&1].create("plain", &[&[3, 2, 1]], &[("min.insync.replicas", "3")]);
    nodes[&3].wait_until_writable("plain");
    let _resume = stall_with(&nodes, 3, "followed");
    nodes[&3].wait_until_writable("plain");
}
