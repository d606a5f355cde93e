//! Each alert about brokers is silent on healthy nodes, and fires when they are in its trouble.
//!
//! The expressions are read from the shipped rules. The suite `health` tests those about other
//! parts. The tests do not wait for the `for` of a rule.
mod promql;

use crate::monitored::{Node, cluster};
use host::files::{Failure, Fault, MemoryFileSystem, Operation};
use promql::{Labels, Scrape};
use protocol::ErrorCode;
use records::{BatchBuilder, Compression, NewRecord};
use std::{collections::BTreeMap, io, thread};
use testkit::{batch, batch_of, commit_request, eventually, now_ms};

const RULES: &str = include_str!("../../../packaging/prometheus-rules.yml");

/// The expressions by the names of their alerts.
fn documented() -> BTreeMap<&'static str, &'static str> {
    let (of_brokers, _) = RULES.split_once("- name: mainstem-platform").unwrap();
    let values = |key: &'static str| {
        of_brokers
            .lines()
            .filter_map(move |line| line.trim().strip_prefix(key))
    };
    values("- alert: ").zip(values("expr: ")).collect()
}

/// Collects the samples of all nodes, with the labels and the metric `up` that Prometheus adds.
fn scrape<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Scrape {
    let mut scrape = Scrape::new();
    for node in nodes {
        let target = [
            ("job", "mainstem".to_owned()),
            ("instance", node.address.to_string()),
        ];
        let target: Labels = target
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect();
        let text = node
            .get("/metrics")
            .map_or("up 0".to_owned(), |(_, text)| text + "up 1");

        for (series, value) in text
            .lines()
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| line.rsplit_once(' '))
        {
            let (name, mut labels) = promql::series(series);
            labels.extend(target.clone());
            scrape
                .entry(name.to_owned())
                .or_default()
                .insert(labels, value.parse().unwrap());
        }
    }
    scrape
}

/// An alert that was seen to be silent.
struct Alert {
    name: &'static str,
    earlier: Scrape,
}

impl Alert {
    #[track_caller]
    fn silent<'a>(name: &'static str, nodes: impl IntoIterator<Item = &'a Node>) -> Self {
        let nodes = Vec::from_iter(nodes);
        let alert = Self {
            name,
            earlier: scrape(nodes.clone()),
        };
        eventually(&format!("{name} is silent"), || {
            (!alert.fires(nodes.clone())).then_some(())
        });
        alert
    }

    fn fires<'a>(&self, nodes: impl IntoIterator<Item = &'a Node>) -> bool {
        !promql::evaluate(documented()[self.name], &self.earlier, &scrape(nodes)).is_empty()
    }

    #[track_caller]
    fn expect<'a>(&self, nodes: impl IntoIterator<Item = &'a Node>) {
        let nodes = Vec::from_iter(nodes);
        eventually(&format!("{} fires", self.name), || {
            self.fires(nodes.clone()).then_some(())
        });
    }
}

#[test]
fn each_alert_has_a_test() {
    assert!(documented().len() > 10);
    for name in documented().keys() {
        assert!(
            include_str!("alerts.rs").contains(&format!("Alert::silent(\"{name}\"")),
            "{name} has no test"
        );
    }
}

#[test]
fn replication_lacks_its_bucket() {
    let nodes = cluster(1, 1, &[]);
    let alert = Alert::silent("MainstemReplicationAvoidsBucket", nodes.values());
    nodes[&1].create("t", &[&[1]], &[("mainstem.replication", "bucket")]);
    alert.expect(nodes.values());
}

#[test]
fn a_broker_is_lost() {
    let mut nodes = cluster(3, 1, &[]);
    nodes[&1].create("single", &[&[3]], &[]);
    nodes[&1].create("t", &[&[2, 3]], &[("min.insync.replicas", "2")]);
    nodes[&2].wait_until_writable("t");

    let alerts = [
        Alert::silent("MainstemDown", nodes.values()),
        Alert::silent("MainstemReplicasAreBehind", nodes.values()),
        Alert::silent("MainstemTooFewReplicas", nodes.values()),
        Alert::silent("MainstemPartitionsWithoutLeader", nodes.values()),
    ];
    let failing = Alert::silent("MainstemWritesFail", nodes.values());
    nodes.get_mut(&3).unwrap().stop();
    alerts.iter().for_each(|alert| alert.expect(nodes.values()));
    eventually("writes are refused", || {
        (nodes[&2].produce("t", -1) == ErrorCode::NOT_ENOUGH_REPLICAS).then_some(())
    });
    failing.expect(nodes.values());
}

#[test]
fn the_controllers_lose_their_majority() {
    let mut nodes = cluster(3, 3, &[]);
    let alert = Alert::silent("MainstemNoLeadingController", nodes.values());
    let leads = |id: &i32| {
        nodes[id].metric("kafka_controller_kafkacontroller_activecontrollercount") == Some(1.0)
    };
    let leader = eventually("a controller leads", || (1..=3).find(leads));
    nodes
        .iter_mut()
        .filter(|(id, _)| **id != leader)
        .for_each(|(_, node)| node.stop());
    alert.expect(nodes.values());
}

/// Without a controller, nobody can take the follower out of the in-sync replicas.
#[test]
fn writes_wait_for_a_follower() {
    let mut nodes = cluster(2, 1, &[]);
    nodes[&1].create("t", &[&[2, 1]], &[]);
    let alert = Alert::silent("MainstemWritesAreSlow", nodes.values());
    nodes[&2].wait_for_metric("kafka_server_replicamanager_leadercount", 1.0);
    nodes.get_mut(&1).unwrap().stop();
    assert_eq!(nodes[&2].produce("t", -1), ErrorCode::REQUEST_TIMED_OUT);
    alert.expect(nodes.values());
}

/// The group's coordinator has no replica of what the group reads.
#[test]
fn a_group_stops_reading() {
    let nodes = cluster(2, 1, &[]);
    nodes[&1].create("t", &[&[2]], &[]);
    nodes[&1].create("__consumer_offsets", &[&[1]], &[]);
    nodes[&2].wait_until_writable("t");
    eventually("the offset is committed", || {
        let response = nodes[&1].connect().ask(7, &commit_request("g", "t", 0, 0));
        (response.topics[0].partitions[0].error_code == 0).then_some(())
    });
    let has_lag = |alert: &Alert| alert.earlier.contains_key("kafka_consumergroup_lag_sum");
    let alert = eventually("the lag is known", || {
        Some(Alert::silent("MainstemGroupFallsBehind", nodes.values())).filter(has_lag)
    });
    nodes[&2].connect().append("t", 0, &vec!["x"; 10_001]);
    alert.expect(nodes.values());
}

/// The coordinator leads one topic, and reads the other from its leader. Each batch is larger than
/// a first read.
#[test]
fn a_group_works_on_old_records() {
    const HOUR_MS: i64 = 3_600_000;
    let nodes = cluster(2, 1, &[]);
    nodes[&1].create("__consumer_offsets", &[&[1]], &[]);
    let alert = Alert::silent("MainstemGroupIsLate", nodes.values());
    let value = vec![0; 20_000];
    for (topic, leader) in [("here", 1), ("there", 2)] {
        nodes[&1].create(topic, &[&[leader], &[leader]], &[]);
        for (partition, hours) in [(0, [9, 3, 1]), (1, [8, 5, 4])] {
            let record = |hours| NewRecord {
                timestamp: now_ms() - hours * HOUR_MS,
                value: Some(&value),
                ..Default::default()
            };
            let records = batch_of(BatchBuilder::new(Compression::None), &hours.map(record));
            let produce = || {
                nodes[&leader]
                    .connect()
                    .produce(topic, partition, records.clone())
                    .error_code
            };
            eventually("the records are written", || (produce() == 0).then_some(()));
        }

        for (group, offsets) in [("late", [1, 1]), ("half", [2, 3]), ("done", [3, 3])] {
            for (partition, offset) in (0..).zip(offsets) {
                eventually("the offset is committed", || {
                    let response = nodes[&1]
                        .connect()
                        .ask(7, &commit_request(group, topic, partition, offset));
                    (response.topics[0].partitions[0].error_code == 0).then_some(())
                });
            }
        }
    }

    alert.expect(nodes.values());
    // In the order of the groups' names.
    let hours = eventually("each group has a lag", || {
        let lags = scrape(nodes.values()).remove("mainstem_consumergroup_lag_seconds")?;
        (lags.len() == 6).then(|| {
            lags.into_values()
                .map(|seconds| (seconds / 3600.0).round())
                .collect::<Vec<_>>()
        })
    });
    assert_eq!(hours, [0.0, 0.0, 1.0, 1.0, 5.0, 5.0]);
}

/// Without verification, a partition accepts a transaction that no coordinator knows.
#[test]
fn a_transaction_hangs() {
    let mut node = Node::single(&[("transaction.partition.verification.enable", "false")]);
    node.create("t", &[&[1]], &[]);
    node.wait_until_writable("t");
    let alert = Alert::silent("MainstemTransactionHangs", [&node]);
    let builder = BatchBuilder::new(Compression::None).producer(
        base::ProducerId(7),
        base::ProducerEpoch(0),
        0,
    );
    let record = NewRecord {
        timestamp: now_ms() - 3_600_000,
        value: Some(b"a"),
        ..Default::default()
    };
    let mut request =
        testkit::produce_request("t", 0, batch_of(builder.transactional(), &[record]));
    request.transactional_id = Some("lost".into());
    assert_eq!(
        node.connect().ask(11, &request).responses[0].partition_responses[0].error_code,
        0
    );

    // A running broker goes by its own clock. After a start it has only the record's timestamp.
    node.stop();
    node.start();
    alert.expect([&node]);
}

#[test]
fn a_disk_fills_up() {
    let node = Node::single(&[]);
    node.create("t", &[&[1]], &[]);
    node.wait_until_writable("t");
    node.disk.limit_space(Some(
        node.disk.used_bytes() + node.disk.reserved_bytes() + (16 << 20),
    ));
    let alert = Alert::silent("MainstemDiskIsFillingUp", [&node]);
    let records = batch(&["x".repeat(200_000).as_str()]);
    while !alert.fires([&node]) {
        assert_eq!(
            node.connect().produce("t", 0, records.clone()).error_code,
            0,
            "the alert comes first"
        );
    }
}

#[test]
fn a_disk_fails() {
    let node = Node::single(&[("log.dirs", "/data,/other")]);
    node.create("t", &[&[1]], &[]);
    node.wait_until_writable("t");
    let alerts = [
        Alert::silent("MainstemLogDirectoryOffline", [&node]),
        Alert::silent("MainstemDown", [&node]),
    ];
    let suffix = "t-0/00000000000000000000.log";
    let failure = Failure::Error(io::ErrorKind::Other);
    node.disk.inject(Fault {
        operation: Operation::Sync,
        suffix,
        skip: 0,
        times: 1,
        failure,
    });
    assert_eq!(node.produce("t", -1), ErrorCode::KAFKA_STORAGE_ERROR);
    alerts.iter().for_each(|alert| alert.expect([&node]));
}

#[test]
fn a_record_is_damaged() {
    let mut node = Node::single(&[]);
    node.create("t", &[&[1]], &[]);
    let mut wire = node.connect();
    for value in ["a", "b", "c", "d"] {
        wire.append("t", 0, &[value]);
    }
    let alert = Alert::silent("MainstemRecordsAreDamaged", [&node]);
    node.damage_second_batch("t");
    assert_eq!(
        ErrorCode(node.connect().fetch("t", 0, 1).error_code),
        ErrorCode::CORRUPT_MESSAGE
    );
    alert.expect([&node]);
}

/// Lets the next thread panic that uses the disk while the cleaner has a new segment open.
fn break_cleaner(disk: MemoryFileSystem) {
    disk.clone().interrupt(0, move || {
        let is_cleaning = disk
            .files()
            .iter()
            .any(|(path, _)| path.extension().is_some_and(|end| end == "cleaned"));
        let is_background = thread::current()
            .name()
            .is_some_and(|name| name.starts_with("tokio"));
        assert!(
            !(is_cleaning && is_background) || thread::panicking(),
            "a planted fault of the cleaner"
        );
        break_cleaner(disk);
    });
}

/// A disk error would take the directory offline instead.
#[test]
fn the_cleaner_fails() {
    let node = Node::single(&[("log.cleaner.backoff.ms", "5")]);
    let settings = [
        ("cleanup.policy", "compact"),
        ("internal.segment.bytes", "2000"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    node.create("t", &[&[1]], &settings);

    let alert = Alert::silent("MainstemCompactionFails", [&node]);
    let mut wire = node.connect();
    eventually("the alert fires", || {
        break_cleaner(node.disk.clone());
        let record = NewRecord {
            timestamp: now_ms(),
            key: Some(b"k"),
            value: Some(&[0; 500]),
            headers: &[],
        };
        assert_eq!(
            wire.produce(
                "t",
                0,
                batch_of(BatchBuilder::new(Compression::None), &[record])
            )
            .error_code,
            0
        );
        alert.fires([&node]).then_some(())
    });
    node.disk.stop_interrupting();
}

/// Each connection begins a request, and keeps a buffer of 64 KiB. They come one by one: beyond
/// three quarters, some would be closed.
#[test]
fn clients_hold_most_of_their_memory() {
    let node = Node::single(&[("mainstem.client.memory.bytes", "2000000")]);
    let alert = Alert::silent("MainstemClientMemoryIsShort", [&node]);
    let mut unfinished = Vec::new();
    while !alert.fires([&node]) {
        assert!(unfinished.len() < 20, "the alert does not fire");
        let mut wire = node.connect();
        wire.send_bytes(&testkit::frame(&vec![0; 30_000])[..20_000]);
        unfinished.push(wire);
        let expected = (unfinished.len() * 60_000) as f64;
        let used = || node.metric("mainstem_client_memory_used_bytes");
        eventually("the memory is taken", || {
            used().filter(|used| *used >= expected)
        });
    }
}

#[test]
fn the_bucket_of_backups_fails() {
    use host::files::FileSystem;
    let node = Node::single(&[
        ("mainstem.backup.url", "file:///bucket"),
        ("mainstem.backup.interval.ms", "200"),
    ]);
    eventually("there is a restore point", || {
        node.metric("mainstem_backup_points")
            .filter(|points| *points > 0.0)
    });

    let damaged = Alert::silent("MainstemBackupIsDamaged", [&node]);
    node.disk
        .plant("/bucket/backup/damaged/main/1-1", Vec::new());
    damaged.expect([&node]);

    let late = Alert::silent("MainstemBackupIsLate", [&node]);
    eventually("the alert fires", || {
        // A write that is under way can make the folder again.
        let _ = node.disk.remove_folder("/bucket".as_ref());
        late.fires([&node]).then_some(())
    });
}

#[test]
fn the_remote_tier_fails() {
    use host::files::FileSystem;
    let node = Node::single(&[("mainstem.remote.url", "file:///bucket")]);
    let alert = Alert::silent("MainstemRemoteTierFails", [&node]);
    node.disk.remove_folder("/bucket".as_ref()).unwrap();
    node.create("t", &[&[1]], &[("remote.storage.enable", "true")]);
    node.wait_until_writable("t");
    alert.expect([&node]);
}
