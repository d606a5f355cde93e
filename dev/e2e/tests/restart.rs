//! What a data folder keeps, and whose it is.
use base::TopicId;
use protocol::{
    DescribeQuorumRequest, FindCoordinatorRequest, MetadataRequest,
    describe_quorum::request::{PartitionData, TopicData},
};
use std::{fs, path::Path, sync::Arc};
use testkit::{TestBroker, eventually, text};
use uuid::Uuid;

const CLEAN: &str = ".kafka_cleanshutdown";

/// Stopped in order, every folder has Kafka's mark of that and its checkpoints; running, the mark
/// is gone.
#[test]
fn an_orderly_stop_leaves_its_mark() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.append("t", 0, &["a", "b"]);
    assert!(!broker.data().join(CLEAN).exists());
    broker.stop();
    assert!(broker.data().join(CLEAN).exists());

    let read = |name: &str| fs::read_to_string(broker.data().join(name)).unwrap();
    for checkpoint in [
        "recovery-point-offset-checkpoint",
        "replication-offset-checkpoint",
    ] {
        assert!(
            read(checkpoint).lines().any(|line| line == "t 0 2"),
            "{checkpoint}: {}",
            read(checkpoint)
        );
    }

    assert!(
        read("t-0/leader-epoch-checkpoint")
            .lines()
            .any(|line| line == "0 0")
    );
    broker.restart();
    assert!(!broker.data().join(CLEAN).exists());
}

/// Topics, their ids and settings, records and offsets are there after a restart, and it can be
/// written on.
#[test]
fn everything_is_there_after_a_restart() {
    let mut broker = TestBroker::start();
    let cluster_id = broker.cluster_id().to_owned();
    let mut wire = broker.connect();
    let id = wire.create_with("t", 3, &[("max.message.bytes", "5000")]);
    for round in 0..3 {
        let mut wire = broker.connect();
        assert_eq!(wire.append("t", round, &["a", "b"]), 0);
        assert_eq!(wire.append("t", round, &["c"]), 2);
        broker.restart();
        assert_eq!(broker.cluster_id(), cluster_id);

        let mut wire = broker.connect();
        let topics = wire
            .latest(&MetadataRequest {
                topics: None,
                ..Default::default()
            })
            .topics;
        assert_eq!(
            (topics.len(), topics[0].topic_id, topics[0].partitions.len()),
            (1, id, 3)
        );

        for partition in 0..=round {
            let values: Vec<_> = wire
                .read("t", partition, 0)
                .into_iter()
                .map(|(_, value)| value)
                .collect();
            assert_eq!(values, ["a", "b", "c"]);
        }
    }
    assert_eq!(broker.connect().append("t", 0, &["d"]), 3);
}

/// A deleted topic stays deleted, and its folder goes.
#[test]
fn a_deleted_topic_stays_deleted() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.append("t", 0, &["x"]);

    let request = protocol::DeleteTopicsRequest {
        topic_names: vec![text("t")],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(wire.ask(5, &request).responses[0].error_code, 0);
    broker.restart();

    let topics = broker
        .connect()
        .latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        })
        .topics;
    assert!(topics.is_empty(), "{topics:?}");
    assert!(!broker.data().join("t-0").exists());
}

/// A topic whose log cannot be opened can be deleted, and its name be used again.
#[test]
fn a_topic_with_a_broken_log_can_be_deleted() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.append("t", 0, &["x"]);
    broker.stop();

    // Longer than positions can say, and it takes no room.
    let log = fs::File::options()
        .write(true)
        .open(broker.data().join("t-0/00000000000000000000.log"))
        .unwrap();
    log.set_len(3 << 30).unwrap();
    broker.restart();

    let mut wire = broker.connect();
    assert_ne!(wire.fetch("t", 0, 0).error_code, 0);
    let request = protocol::DeleteTopicsRequest {
        topic_names: vec![text("t")],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(wire.ask(5, &request).responses[0].error_code, 0);
    assert!(!broker.data().join("t-0").exists());
    wire.create("t", 1);
    assert_eq!(wire.append("t", 0, &["y"]), 0);
}

/// The coordinator is found again after a restart, without a new offsets topic.
#[test]
fn the_coordinator_is_found_again() {
    let mut broker = TestBroker::with(&[("offsets.topic.num.partitions", "2")]);
    let find = FindCoordinatorRequest {
        coordinator_keys: vec![text("g")],
        ..Default::default()
    };
    let topics = |broker: &TestBroker| {
        assert_eq!(broker.connect().latest(&find).coordinators[0].error_code, 0);
        broker
            .connect()
            .latest(&MetadataRequest {
                topics: None,
                ..Default::default()
            })
            .topics
    };

    let before = topics(&broker)[0].topic_id;
    broker.restart();
    let after = topics(&broker);
    assert_eq!(
        (after.len(), after[0].topic_id, after[0].partitions.len()),
        (1, before, 2)
    );
}

/// A folder has one broker at a time: the second says so in one line.
#[test]
fn a_folder_is_locked() {
    let broker = TestBroker::start();
    let refused = TestBroker::in_folder(broker.folder(), &[])
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains("another") && refused.lines().count() == 1,
        "{refused}"
    );
    broker.connect().expect_open();
}

/// A folder of another cluster, or of another node, is refused in one line that names both, and
/// left alone.
#[test]
fn a_folder_of_another_cluster_is_refused() {
    let mut broker = TestBroker::start();
    broker.connect().create("t", 1);
    broker.stop();
    let path = broker.data().join("meta.properties");
    let before = fs::read_to_string(&path).unwrap();
    let refused = TestBroker::in_folder(broker.folder(), &[("node.id", "9")])
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains('9') && refused.contains('1') && refused.lines().count() == 1,
        "{refused}"
    );
    assert_eq!(fs::read_to_string(&path).unwrap(), before);

    // A second folder that belongs to somebody else.
    let mut other = TestBroker::start();
    let ours = before;
    let theirs = other.cluster_id().to_owned();
    other.stop();

    let both = format!("{},{}", broker.data().display(), other.data().display());
    let refused = TestBroker::in_folder(
        Arc::new(tempfile::tempdir().unwrap()),
        &[("log.dirs", &both)],
    );
    let refused = refused.unwrap_err().to_string();
    assert!(
        refused.contains(&theirs) && refused.lines().count() == 1,
        "{refused} ({ours})"
    );
}

/// Formats a folder for the server that wrote `meta`, as `mainstem storage format` does.
fn format_again(folder: &Path, meta: &str) {
    let directory_id = TopicId(Uuid::from_u128(1 << 100));
    let line = |line: &str| match line.split_once('=') {
        Some(("directory.id", _)) => format!("directory.id={directory_id}\n"),
        _ => format!("{line}\n"),
    };
    fs::create_dir_all(folder).unwrap();
    fs::write(
        folder.join("meta.properties"),
        meta.lines().map(line).collect::<String>(),
    )
    .unwrap();
}

fn files(folder: &Path) -> usize {
    fs::read_dir(folder).map_or(0, Iterator::count)
}

/// A disk that is not mounted leaves an empty folder, or none. The server does not take it for a
/// new one. It does take a new folder that is added, and goes on without the old data when it is
/// told to.
#[test]
fn a_folder_that_is_not_mounted_is_missed() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let log_dirs = |names: &[&str]| {
        let paths: Vec<_> = names
            .iter()
            .map(|name| path(name).display().to_string())
            .collect();
        paths.join(",")
    };
    let start =
        |names: &[&str]| TestBroker::in_folder(folder.clone(), &[("log.dirs", &log_dirs(names))]);
    // If the controller knew in which folder a lost partition was, that has a leader only after the
    // broker has reported its new one.
    let ends = |broker: &TestBroker| {
        let mut wire = broker.connect();
        ["a", "b", "c", "d"].map(|topic| {
            let end = || Some(wire.list_offset(topic, 0, -1)).filter(|end| end.error_code == 0);
            eventually("the partition has a leader", end).offset
        })
    };

    let mut broker = start(&["1", "2"]).unwrap();
    let mut wire = broker.connect();
    for topic in ["a", "b", "c", "d"] {
        wire.create(topic, 1);
        wire.append(topic, 0, &["x", "y"]);
    }
    broker.stop();
    assert!(files(&path("2")) > 4, "the second folder has logs");

    fs::rename(path("2"), path("2.disk")).unwrap();
    for is_there in [false, true] {
        if is_there {
            fs::create_dir(path("2")).unwrap();
        }
        for names in [&["1", "2"][..], &["1", "2", "3"]] {
            let refused = start(names).unwrap_err();
            let text = refused.to_string();
            let second = path("2").display().to_string();
            assert!(
                text.contains(&second)
                    && text.contains("mounted")
                    && text.contains("storage format"),
                "{text}"
            );
            assert!(refused.has_advice() && text.lines().count() == 1, "{text}");
            assert_eq!(
                (path("2").exists(), files(&path("2")), path("3").exists()),
                (is_there, 0, false)
            );
        }
    }
    fs::remove_dir(path("2")).unwrap();
    fs::rename(path("2.disk"), path("2")).unwrap();

    // A folder that is added is formatted; also in the place of one that stays under another name.
    fs::rename(path("2"), path("moved")).unwrap();
    let mut broker = start(&["1", "moved", "3"]).unwrap();
    assert_eq!(ends(&broker), [2; 4]);
    assert!(path("3").join("meta.properties").exists());
    broker.stop();

    // Without the folder in the settings, the server goes on without its records.
    let mut broker = start(&["1", "3"]).unwrap();
    let left = ends(&broker);
    assert!(left.contains(&2) && left.contains(&0), "{left:?}");
    broker.stop();
    let mut broker = start(&["1", "3", "4"]).unwrap();
    assert_eq!(ends(&broker), left);
    broker.stop();
}

/// A folder that cannot be read may have the logs that are nowhere else. No new ones take their
/// place.
#[test]
fn logs_in_an_unreadable_folder_are_not_replaced() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let log_dirs = format!("{},{}", path("1").display(), path("2").display());
    let mut broker = TestBroker::in_folder(folder.clone(), &[("log.dirs", &log_dirs)]).unwrap();
    let mut wire = broker.connect();
    wire.create("t", 4);
    (0..4).for_each(|index| assert_eq!(wire.append("t", index, &["x"]), 0));
    broker.stop();

    fs::rename(path("2"), path("2.disk")).unwrap();
    fs::write(path("2"), "not a folder").unwrap();
    for name in ["new", "newer"] {
        broker.restart();
        let logs = files_of_topic(&path("1"));
        assert!((1..4).contains(&logs), "{logs}");
        let mut wire = broker.connect();
        wire.create(name, 1);
        assert_eq!(wire.append(name, 0, &["x"]), 0);
        broker.stop();
    }
    // Nor does the server forget which folder it lacks.
    fs::remove_file(path("2")).unwrap();
    let refused = TestBroker::in_folder(folder.clone(), &[("log.dirs", &log_dirs)])
        .unwrap_err()
        .to_string();
    assert!(refused.contains("mounted"), "{refused}");
    fs::rename(path("2.disk"), path("2")).unwrap();
    broker.restart();
    let mut wire = broker.connect();
    (0..4).for_each(|index| assert_eq!(wire.append("t", index, &["y"]), 1, "{index}"));
}

fn files_of_topic(folder: &Path) -> usize {
    let names = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    names
        .filter(|name| name.to_string_lossy().starts_with("t-"))
        .count()
}

/// Where the settings forbid it, no empty folder is formatted, and nothing is written to it.
#[test]
fn empty_folders_can_be_refused() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let settings = [("mainstem.format.empty.folders", "false")];
    let refused = TestBroker::in_folder(folder.clone(), &settings)
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains("mainstem.format.empty.folders") && refused.contains("storage format"),
        "{refused}"
    );
    assert!(!folder.path().join("data").exists());

    let meta = "version=1\nnode.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\ndirectory.id=\n";
    format_again(&folder.path().join("data"), meta);
    let mut broker = TestBroker::in_folder(folder, &settings).unwrap();
    broker.connect().create("t", 1);
    broker.restart();
    broker.connect().append("t", 0, &["x"]);
}

/// The voter of the metadata log is the folder that the log is in, so a server goes on without the
/// others; also where that folder is none for partitions.
#[test]
fn the_metadata_outlives_the_other_folders() {
    for log_dirs in [&["a", "b"][..], &["a"]] {
        let folder = Arc::new(tempfile::tempdir().unwrap());
        let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        let all = log_dirs
            .iter()
            .map(|name| path(name))
            .collect::<Vec<_>>()
            .join(",");
        let metadata = path("b");
        let settings = [("log.dirs", all.as_str()), ("metadata.log.dir", &metadata)];
        let mut broker = TestBroker::in_folder(folder.clone(), &settings).unwrap();
        let mut wire = broker.connect();
        wire.create("t", 1);

        let partitions = vec![PartitionData { partition_index: 0 }];
        let topics = vec![TopicData {
            topic_name: text("__cluster_metadata"),
            partitions,
        }];
        let quorum = wire
            .latest(&DescribeQuorumRequest { topics })
            .topics
            .remove(0)
            .partitions
            .remove(0);
        let voter = TopicId(quorum.current_voters[0].replica_directory_id).to_string();
        let meta = fs::read_to_string(folder.path().join("b/meta.properties")).unwrap();
        assert!(
            meta.contains(&format!("directory.id={voter}")),
            "{voter}: {meta}"
        );
        broker.stop();

        let meta = fs::read_to_string(folder.path().join("a/meta.properties")).unwrap();
        fs::remove_dir_all(folder.path().join("a")).unwrap();
        format_again(&folder.path().join("a"), &meta);
        broker.restart();

        let topics = broker
            .connect()
            .latest(&MetadataRequest {
                topics: None,
                ..Default::default()
            })
            .topics;
        assert!(
            topics.iter().any(|topic| topic.name == Some(text("t"))),
            "{topics:?}"
        );
    }
}

/// A port that is taken is one line with the address.
#[test]
fn a_busy_port_is_named() {
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = busy.local_addr().unwrap().to_string();
    for (key, value) in [
        ("listeners", format!("PLAINTEXT://{address}")),
        ("mainstem.admin.listener", address.clone()),
    ] {
        let folder = Arc::new(tempfile::tempdir().unwrap());
        let refused = TestBroker::in_folder(folder, &[(key, &value)])
            .unwrap_err()
            .to_string();
        assert!(
            refused.contains(&address) && refused.lines().count() == 1,
            "{refused}"
        );
    }
}
