//! Moves of replicas between the log directories of a broker.
use crate::{cluster::Cluster, metrics::scrape};
use protocol::{
    AlterReplicaLogDirsRequest, DescribeLogDirsRequest, ErrorCode, IncrementalAlterConfigsRequest,
    alter_replica_log_dirs::request::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use std::{
    path::{Path, PathBuf},
    thread,
};
use testkit::{TestBroker, Wire, eventually, text};

const THROTTLE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

fn two_in(folder: &Path) -> ([PathBuf; 2], String) {
    let paths = ["a", "b"].map(|name| folder.join(name));
    let list = format!("{},{}", paths[0].display(), paths[1].display());
    (paths, list)
}

fn move_to(wire: &mut Wire, topic: &str, path: &Path) -> ErrorCode {
    let topics = vec![AlterReplicaLogDirTopic {
        name: text(topic),
        partitions: vec![0],
    }];
    let dirs = vec![AlterReplicaLogDir {
        path: text(path.to_str().unwrap()),
        topics,
    }];
    ErrorCode(wire.latest(&AlterReplicaLogDirsRequest { dirs }).results[0].partitions[0].error_code)
}

/// What each directory has of `t`. A copy that is behind is "future".
fn places(wire: &mut Wire) -> Vec<&'static str> {
    let results = wire
        .latest(&DescribeLogDirsRequest { topics: None })
        .results;
    let replicas = results.iter().map(|directory| {
        Some(
            &directory
                .topics
                .iter()
                .find(|topic| *topic.name == *"t")?
                .partitions[0],
        )
    });

    let kind = |replica: Option<(bool, i64)>| match replica {
        None => "",
        Some((false, _)) => "log",
        Some((true, 0)) => "complete",
        Some((true, _)) => "future",
    };
    replicas
        .map(|replica| kind(replica.map(|replica| (replica.is_future_key, replica.offset_lag))))
        .collect()
}

/// Sets a setting for all brokers, or deletes it.
pub(crate) fn set(wire: &mut Wire, key: &str, value: Option<&str>) {
    let configs = vec![AlterableConfig {
        name: text(key),
        config_operation: i8::from(value.is_none()),
        value: value.map(text),
    }];
    let resources = vec![AlterConfigsResource {
        resource_type: 4,
        resource_name: text(""),
        configs,
    }];
    let result = wire
        .latest(&IncrementalAlterConfigsRequest {
            resources,
            validate_only: false,
        })
        .responses
        .remove(0);
    assert_eq!(result.error_code, 0, "{:?}", result.error_message);
}

#[test]
fn a_throttled_move_is_described_cancelled_and_resumed() {
    let folder = tempfile::tempdir().unwrap();
    let ([a, b], list) = two_in(folder.path());
    let mut broker = TestBroker::with(&[
        ("log.dirs", &list),
        ("mainstem.admin.listener", "127.0.0.1:0"),
    ]);
    let mut wire = broker.connect();
    // Without this wish, the first log would be in the first directory.
    assert_eq!(
        move_to(&mut wire, "t", &b),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    wire.create("t", 1);
    wire.append("t", 0, &["x".repeat(10_000).as_str(); 5]);
    assert_eq!(places(&mut wire), ["", "log"]);
    assert_eq!(
        move_to(&mut wire, "t", folder.path()),
        ErrorCode::LOG_DIR_NOT_FOUND
    );

    set(&mut wire, THROTTLE, Some("1"));
    for (target, expected) in [
        (&a, ["future", "log"]),
        (&b, ["", "log"]),
        (&a, ["future", "log"]),
    ] {
        assert_eq!(move_to(&mut wire, "t", target), ErrorCode::NONE);
        assert_eq!(places(&mut wire), expected);
    }
    broker.restart();
    let mut wire = broker.connect();
    assert_eq!(places(&mut wire), ["future", "log"]);
    assert_eq!(scrape(&broker)["mainstem_log_directory_moves"] as u64, 1);
    set(&mut wire, THROTTLE, None);
    eventually("the replica has moved", || {
        (places(&mut wire) == ["log", ""]).then_some(())
    });
    assert_eq!(wire.read("t", 0, 0).len(), 5);
    assert!(a.join("t-0").exists() && !b.join("t-0").exists());
}

#[test]
fn leader_and_follower_move_while_they_are_written_and_read() {
    let folder = tempfile::tempdir().unwrap();
    let [first, second] = ["1", "2"].map(|id| two_in(&folder.path().join(id)));
    let lists = [first.1, second.1, two_in(&folder.path().join("3")).1];
    let cluster = Cluster::with(3, move |id| {
        let own = [
            ("log.dirs", &*lists[id - 1]),
            ("mainstem.tail.cache.bytes", "0"),
            ("broker.session.timeout.ms", "60000"),
        ];
        own.map(|(key, value)| (key, value.to_owned())).into()
    });
    cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);

    let elsewhere = folder.path().join("3/b");
    assert_eq!(
        move_to(&mut cluster.connect(3), "t", &elsewhere),
        ErrorCode::REPLICA_NOT_AVAILABLE
    );
    eventually("both replicas are there", || {
        [1, 2]
            .iter()
            .all(|id| places(&mut cluster.connect(*id)).contains(&"log"))
            .then_some(())
    });

    let count = thread::scope(|scope| {
        let mover = scope.spawn(|| {
            for (index, expected) in [(1, ["", "log"]), (0, ["log", ""]), (1, ["", "log"])] {
                for (id, paths) in [(1, &first.0), (2, &second.0)] {
                    let mut wire = cluster.connect(id);
                    assert_eq!(move_to(&mut wire, "t", &paths[index]), ErrorCode::NONE);
                    eventually("the replica has moved", || {
                        (places(&mut wire) == expected).then_some(())
                    });
                }
            }
        });

        let mut wire = cluster.connect(1);
        let mut count = 0;
        while !mover.is_finished() {
            // Not one request fails.
            assert_eq!(wire.append("t", 0, &[&count.to_string()]), count);
            assert_eq!(wire.read("t", 0, count), [(count, count.to_string())]);
            count += 1;
        }
        count
    });
    assert_eq!(cluster.connect(1).read("t", 0, 0).len() as i64, count);
    assert_eq!(cluster.partition(1, "t").unwrap().isr_nodes.len(), 2);

    let [leader, follower] = [&first.0[1], &second.0[1]]
        .map(|path| std::fs::read(path.join("t-0/00000000000000000000.log")).unwrap());
    assert!(leader == follower);
}
