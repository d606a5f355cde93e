//! The scrubber finds damage that no client has met. A cluster repairs it, and a single node
//! reports it.
use crate::{cluster::Cluster, log_directories::set, metrics::scrape};
use std::{fs, os::unix::fs::FileExt as _, path::PathBuf};
use testkit::{TestBroker, eventually};

const SETTINGS: [(&str, &str); 3] = [
    ("log.initial.task.delay.ms", "0"),
    ("mainstem.scrubber.interval.ms", "1"),
    ("mainstem.admin.listener", "127.0.0.1:0"),
];
const FOUND: &str = "mainstem_scrubber_damaged_places_total";

fn segment(broker: &TestBroker) -> PathBuf {
    broker.data().join("t-0/00000000000000000000.log")
}

/// Changes a byte of the second of five batches.
fn damage(broker: &TestBroker) {
    let file = fs::OpenOptions::new()
        .write(true)
        .open(segment(broker))
        .unwrap();
    file.write_all_at(b"?", file.metadata().unwrap().len() / 5 + 70)
        .unwrap();
}

#[track_caller]
fn wait_for(broker: &TestBroker, metric: &str, value: u64) {
    eventually(metric, || {
        (scrape(broker).get(metric).map(|found| *found as u64) == Some(value)).then_some(())
    });
}

#[test]
fn a_single_node_reports_damage_until_the_records_are_deleted() {
    let mut broker = TestBroker::with(
        &[
            &SETTINGS[..],
            &[("mainstem.scrubber.bytes.per.second", "0")],
        ]
        .concat(),
    );
    let mut wire = broker.connect();
    wire.create("t", 1);
    (0..5).for_each(|offset| assert_eq!(wire.append("t", 0, &["record"]), offset));
    damage(&broker);
    wait_for(&broker, "mainstem_scrubber_read_bytes_total", 0);
    set(
        &mut wire,
        "mainstem.scrubber.bytes.per.second",
        Some("1000000"),
    );
    wait_for(&broker, FOUND, 1);
    wait_for(
        &broker,
        r#"mainstem_log_damaged_places{topic="t",partition="0"}"#,
        1,
    );

    set(&mut wire, "mainstem.scrubber.bytes.per.second", None);
    broker.restart();
    assert_eq!(scrape(&broker)["mainstem_damaged_partitions"] as u64, 1);
    broker.connect().delete_records("t", 0, 2);
    wait_for(&broker, "mainstem_damaged_partitions", 0);
}

#[test]
fn followers_and_leaders_are_repaired_without_a_consumer() {
    let own = SETTINGS
        .into_iter()
        .chain([("broker.session.timeout.ms", "60000")]);
    let cluster = Cluster::with(2, move |_| {
        own.clone()
            .map(|(key, value)| (key, value.to_owned()))
            .collect()
    });
    cluster.create("t", &[1, 2], &[]);

    let mut wire = cluster.connect(1);
    (0..5).for_each(|offset| assert_eq!(wire.append("t", 0, &["record"]), offset));
    let whole = fs::read(segment(cluster.nodes[0].as_ref().unwrap())).unwrap();
    for node in cluster.nodes.iter().flatten().rev() {
        damage(node);
        wait_for(node, FOUND, 1);
        eventually("the segment is whole", || {
            (fs::read(segment(node)).ok()? == whole).then_some(())
        });
        wait_for(node, "mainstem_damaged_partitions", 0);
        eventually("both are in sync", || {
            (cluster.partition(1, "t")?.isr_nodes.len() == 2).then_some(())
        });
    }
}

#[test]
fn damage_in_the_metadata_log_is_counted() {
    let broker = TestBroker::with(&SETTINGS);
    wait_for(&broker, "mainstem_metadata_log_damage_total", 0);
    fs::write(broker.data().join("__cluster_metadata-0/quorum-state"), "?").unwrap();
    wait_for(&broker, "mainstem_metadata_log_damage_total", 1);
}
