//! `mainstem mirror` between two brokers. The suite `mirror` has Apache Kafka as the source, and
//! kills.
use crate::node::{Dev, binary, finish, send, wait};
use rustix::process::Signal;
use std::process::{Child, Command, Stdio};
use testkit::eventually;

/// A mirror that ends with the test.
struct Mirror(Child);

impl Mirror {
    fn start(old: &Dev, new: &Dev) -> Self {
        let mut command = binary();
        command.args([
            "mirror", "--from", &old.kafka, "--to", &new.kafka, "--topics", "ord.*",
        ]);
        Self(command.stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The log comes before the last line.
#[track_caller]
fn fails(command: Command, reason: &str) {
    let output = finish(command, b"");
    assert!(
        output.code != Some(0) && output.errors.lines().last().unwrap().contains(reason),
        "{}",
        output.errors
    );
}

#[test]
fn a_group_goes_on_where_it_stopped_and_a_gap_stops_the_mirror() {
    let old = Dev::ephemeral();
    let new = Dev::ephemeral();
    old.run("topic create orders other --partitions 1").ok();
    old.run_with("produce orders", b"gone\na\nb\nc\n").ok();
    let mut wire = testkit::Wire::to(old.kafka.parse().unwrap());
    wire.delete_records("orders", 0, 1);
    old.run("group reset billing --topic orders --to-offset 2 --execute")
        .ok();

    let mut mirror = Mirror::start(&old, &new);
    eventually("the group", || {
        new.run("group list")
            .text()
            .contains("billing")
            .then_some(())
    });
    assert_eq!(
        new.run("consume orders --group billing -n 2").text(),
        "b\nc\n"
    );
    assert!(!new.run("topic list").text().contains("other"));
    send(Signal::TERM, &mirror.0);
    assert!(wait(&mut mirror.0).success());

    old.run_with("produce orders", b"lost\nd\n").ok();
    wire.delete_records("orders", 0, 5);
    let mut again = binary();
    again.args([
        "mirror", "--from", &old.kafka, "--to", &new.kafka, "--topics", "ord.*",
    ]);
    fails(again, "orders-0 is 4, but the source has 5 to 6");
}

#[test]
fn a_cluster_is_not_copied_into_itself() {
    let dev = Dev::ephemeral();
    let mut command = binary();
    command.args(["mirror", "--from", &dev.kafka, "--to", &dev.kafka]);
    fails(command, "has the id of the target");
}

#[test]
fn a_mirror_that_stops_has_written_its_offset_syncs() {
    let old = Dev::ephemeral();
    let new = Dev::ephemeral();
    old.run("topic create orders --partitions 1").ok();
    old.run_with("produce orders", b"a\n").ok();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mm2.properties");
    let topics = [
        "",
        "checkpoints.topic.",
        "heartbeats.topic.",
        "offset-syncs.topic.",
        "offset.storage.",
        "status.storage.",
        "config.storage.",
    ];
    let factors = topics
        .map(|prefix| format!("{prefix}replication.factor=1\n"))
        .concat();
    let servers = format!(
        "A.bootstrap.servers={}\nB.bootstrap.servers={}\n",
        old.kafka, new.kafka
    );
    let flow = "clusters=A,B\nA->B.enabled=true\nA->B.topics=orders\nA.producer.linger.ms=60000\n";
    std::fs::write(&file, format!("{factors}{servers}{flow}")).unwrap();

    let mut mirror = Mirror(
        binary()
            .arg("mirror")
            .arg(file)
            .stdout(Stdio::null())
            .spawn()
            .unwrap(),
    );
    eventually("the copy", || {
        new.run("topic list")
            .text()
            .contains("A.orders")
            .then_some(())
    });
    assert_eq!(new.run("consume A.orders -n 1").text(), "a\n");
    send(Signal::TERM, &mirror.0);
    assert!(wait(&mut mirror.0).success());
    let sync = old
        .run("consume mm2-offset-syncs.B.internal -e -o json")
        .text();
    assert!(sync.contains("offset"), "{sync}");
}
