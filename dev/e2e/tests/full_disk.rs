//! A disk without room. It takes a file system of its own, which only root may mount
//! (`crates/server/storage/tests/faults.rs` has the same by injected errors).
use crate::{
    cluster::Cluster,
    reassignments::{arrives, reassign},
};
use protocol::{
    CreateTopicsRequest, DeleteTopicsRequest, ErrorCode, IncrementalAlterConfigsRequest,
    MetadataRequest,
    create_topics::request::CreatableTopic,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use records::{BatchBuilder, Compression, NewRecord};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Write as _,
    path::Path,
    sync::Arc,
};
use testkit::{SmallDisk, TestBroker, Wire, batch, batch_of, eventually, now_ms, text, values_in};

/// A full disk is KAFKA_STORAGE_ERROR; what was acknowledged is there when there is room again.
#[test]
#[ignore = "needs root to mount a file system; run by cargo xtask interop disks"]
fn a_full_disk_loses_nothing() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let data = folder.path().join("data");
    let _disk = SmallDisk::mount(&data, "24m");
    // Room that is given back later, as an administrator would.
    let reserve = data.join("reserve");
    fs::write(&reserve, vec![0; 4 << 20]).unwrap();

    let mut broker = TestBroker::in_folder(folder, &[]).unwrap();
    let mut wire = broker.connect();
    wire.create_with("t", 1, &[("segment.bytes", "1048576")]);
    let sent = batch(&["x".repeat(300_000).as_str()]);
    let mut acknowledged = 0;
    let code = loop {
        let answer = wire.produce("t", 0, sent.clone());
        match ErrorCode(answer.error_code) {
            ErrorCode::NONE => acknowledged += 1,
            code => break code,
        }
        assert!(acknowledged < 1000, "the disk is never full");
    };
    assert_eq!(code, ErrorCode::KAFKA_STORAGE_ERROR);
    assert!(acknowledged > 10, "{acknowledged}");
    broker.connect().expect_open();

    fs::remove_file(&reserve).unwrap();
    broker.restart();
    let mut wire = broker.connect();
    assert!(wire.list_offset("t", 0, -1).offset >= acknowledged);
    let read = wire.read("t", 0, 0);
    assert!(read.iter().all(|(_, value)| value.len() == 300_000));
    let next = wire.list_offset("t", 0, -1).offset;
    assert_eq!(wire.append("t", 0, &["it goes on"]), next);
    broker.stop();
}

/// The disk fills up while small records go through the write-ahead log. That gives its room to the
/// records.
#[test]
#[ignore = "needs root to mount a file system; run by cargo xtask interop disks"]
fn the_write_ahead_log_gives_way_on_a_full_disk() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let data = folder.path().join("data");
    let _disk = SmallDisk::mount(&data, "140m");
    let has_wal = || {
        let mut paths = fs::read_dir(&data)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        paths.any(|path| path.extension().is_some_and(|extension| extension == "wal"))
    };
    let mut broker = TestBroker::in_folder(folder, &[]).unwrap();
    let mut wire = broker.connect();
    let value = "x".repeat(500);
    wire.create("t", 2);

    let mut acknowledged = [0, 0];
    let mut produce = |partition: usize| {
        let code = ErrorCode(
            wire.produce("t", partition as i32, batch(&[&value]))
                .error_code,
        );
        assert!(
            [ErrorCode::NONE, ErrorCode::KAFKA_STORAGE_ERROR].contains(&code),
            "{code:?}"
        );
        acknowledged[partition] += usize::from(code == ErrorCode::NONE);
        code == ErrorCode::NONE
    };
    assert!((0..100).all(|number| produce(number % 2)) && has_wal());

    let ballast = data.join("ballast");
    fill(&ballast);
    assert!(
        (0..1000).any(|number| !produce(number % 2)),
        "the disk is never full"
    );

    // It may have gone while the disk was filled. Then the ballast has its room.
    eventually("it gives up its room", || (!has_wal()).then_some(()));
    assert!(
        (0..1000).any(|number| !produce(number % 2)),
        "the disk is never full again"
    );
    assert!(!has_wal(), "it takes room while records are refused");
    fs::remove_file(&ballast).unwrap();
    eventually("it is used again", || {
        (produce(0) && produce(1) && has_wal()).then_some(())
    });
    broker.stop();
    assert!(!has_wal());
    broker.restart();
    assert_eq!(
        [0, 1].map(|partition| broker.connect().read("t", partition, 0).len()),
        acknowledged
    );
}

/// The other partitions on that disk can still be written.
#[test]
#[ignore = "needs root to mount a file system; run by cargo xtask interop disks"]
fn a_move_pauses_before_its_disk_is_full() {
    let folder = tempfile::tempdir().unwrap();
    // The twentieth that stays free must be more than a log of this size preallocates at once.
    let _disk = SmallDisk::mount(folder.path(), "200m");
    let data = folder.path().join("data");
    let reserve = folder.path().join("reserve");
    fs::write(&reserve, vec![0; 184 << 20]).unwrap();
    let log_dirs = data.display().to_string();
    let cluster = Cluster::with(2, move |id| {
        (id == 2)
            .then(|| ("log.dirs", log_dirs.clone()))
            .into_iter()
            .collect()
    });
    cluster.create("t", &[1], &[]);
    cluster.create("other", &[2], &[]);
    let mut wire = cluster.connect(1);
    let value = "x".repeat(100_000);
    (0..120).for_each(|_| _ = wire.append("t", 0, &[&value]));
    assert_eq!(reassign(&cluster, 1, Some(&[2])), 0);
    let free = || {
        rustix::fs::statvfs(folder.path())
            .map(|space| space.f_bavail * space.f_frsize)
            .unwrap()
    };
    eventually("the disk is nearly full", || {
        (free() <= (200 << 20) / 20).then_some(())
    });
    (0..5).for_each(|_| _ = cluster.connect(2).append("other", 0, &[&value]));
    wire.append("t", 0, &["during the pause"]);
    assert_eq!(cluster.partition(1, "t").unwrap().isr_nodes, [1]);
    assert!(free() > 0);

    fs::remove_file(&reserve).unwrap();
    arrives(&cluster, &[2]);
    let mut wire = cluster.connect(2);
    eventually("all records have moved", || {
        (wire.list_offset("t", 0, -1).offset == 121).then_some(())
    });
    assert_eq!(wire.read("t", 0, 0).len(), 121);
}

/// Takes all the room that is left.
fn fill(path: &Path) {
    let mut file = File::create(path).unwrap();
    for size in [1 << 20, 4096] {
        while file.write_all(&vec![0; size]).is_ok() {}
    }
}

fn create(wire: &mut Wire, name: &str) -> ErrorCode {
    let topic = CreatableTopic {
        name: text(name),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 60_000,
        ..Default::default()
    };
    ErrorCode(wire.ask(7, &request).topics[0].error_code)
}

fn delete(wire: &mut Wire, name: &str) -> ErrorCode {
    let request = DeleteTopicsRequest {
        topic_names: vec![text(name)],
        timeout_ms: 60_000,
        ..Default::default()
    };
    ErrorCode(wire.ask(4, &request).responses[0].error_code)
}

fn topics(wire: &mut Wire) -> BTreeSet<String> {
    let topics = wire
        .latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        })
        .topics;
    topics
        .into_iter()
        .filter_map(|topic| topic.name.map(|name| name.to_string()))
        .collect()
}

/// New topics are refused while there is no room, snapshots of metadata wait, and everything else
/// goes on, also after a start on the full disk. Each topic that was acknowledged can be written.
#[test]
#[ignore = "needs root to mount a file system; run by cargo xtask interop disks"]
fn a_full_disk_refuses_new_topics_only() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let data = folder.path().join("data");
    let _disk = SmallDisk::mount(&data, "16m");
    let settings = [("metadata.log.max.record.bytes.between.snapshots", "1000")];
    let mut broker = TestBroker::in_folder(folder, &settings).unwrap();
    let mut expected = BTreeSet::new();

    for round in 0..3 {
        let mut wire = broker.connect();
        for number in 0..5 {
            let name = format!("made-{round}-{number}");
            assert_eq!(create(&mut wire, &name), ErrorCode::NONE, "{name}");
            wire.append(&name, 0, &["x"]);
            expected.insert(name);
        }

        let ballast = data.join("ballast");
        fill(&ballast);
        for restarted in [false, true] {
            for number in 0..5 {
                let name = format!("refused-{number}");
                assert_eq!(create(&mut wire, &name), ErrorCode::KAFKA_STORAGE_ERROR);
            }

            let name = format!("made-{round}-{}", usize::from(restarted));
            assert_eq!(delete(&mut wire, &name), ErrorCode::NONE);
            expected.remove(&name);

            // What the topic had is free now, or soon.
            fill(&data.join("more-ballast"));
            assert_eq!(topics(&mut wire), expected);
            assert_eq!(
                wire.read(&format!("made-{round}-4"), 0, 0),
                [(0, "x".to_owned())]
            );
            if !restarted {
                broker.restart();
                wire = broker.connect();
            }
        }

        fs::remove_file(data.join("more-ballast")).unwrap();
        fs::remove_file(&ballast).unwrap();
        let last = format!("last-{round}");
        assert_eq!(create(&mut wire, &last), ErrorCode::NONE);
        wire.append(&last, 0, &["x"]);
        expected.insert(last);
    }

    assert_eq!(topics(&mut broker.connect()), expected);
    broker.stop();
}

/// Compaction needs room for what it writes. It waits for that, and everything else goes on
/// meanwhile.
#[test]
#[ignore = "needs root to mount a file system; run by cargo xtask interop disks"]
fn compaction_waits_for_room() {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    let data = folder.path().join("data");
    let _disk = SmallDisk::mount(&data, "16m");
    let broker = TestBroker::in_folder(folder, &[("log.cleaner.backoff.ms", "5")]).unwrap();
    let mut wire = broker.connect();
    let compacted = [
        ("cleanup.policy", "compact"),
        ("internal.segment.bytes", "100000"),
        ("min.cleanable.dirty.ratio", "0"),
        ("min.compaction.lag.ms", "3600000"),
        ("file.delete.delay.ms", "0"),
    ];
    wire.create_with("t", 1, &compacted);

    let value = vec![7; 10_000];
    let put = |wire: &mut Wire, key: &str| {
        let record = NewRecord {
            timestamp: now_ms(),
            key: Some(key.as_bytes()),
            value: Some(&value),
            headers: &[],
        };
        wire.produce(
            "t",
            0,
            batch_of(BatchBuilder::new(Compression::None), &[record]),
        )
        .error_code
    };

    for number in 0..200 {
        // Every other record is replaced, so half of each segment must be written again.
        assert_eq!(
            put(
                &mut wire,
                &if number % 2 == 0 {
                    "a".to_owned()
                } else {
                    number.to_string()
                }
            ),
            0
        );
    }

    let ballast = data.join("ballast");
    fill(&ballast);
    let request = {
        let config = AlterableConfig {
            name: text("min.compaction.lag.ms"),
            config_operation: 0,
            value: Some(text("0")),
        };
        let topic = AlterConfigsResource {
            resource_type: 2,
            resource_name: text("t"),
            configs: vec![config],
        };
        IncrementalAlterConfigsRequest {
            resources: vec![topic],
            validate_only: false,
        }
    };

    // The metadata log has room that it reserved, or needs some.
    if wire.latest(&request).responses[0].error_code != 0 {
        fs::remove_file(&ballast).unwrap();
        assert_eq!(wire.latest(&request).responses[0].error_code, 0);
        fill(&ballast);
    }

    assert_eq!(wire.fetch("t", 0, 0).error_code, 0);
    fs::remove_file(&ballast).unwrap();
    eventually("the first record is gone", || {
        let first = values_in(wire.fetch("t", 0, 0).records)
            .first()
            .map(|(offset, _)| *offset);
        (first == Some(1)).then_some(())
    });
    assert_eq!(put(&mut wire, "a"), 0);
}
