//! Logs whose topics are gone, damaged or unknown; and what an orderly stop costs.
use crate::{
    scarce::{Descriptors, Scarce},
    support::*,
};
use base::{BrokerEpoch, Offset, TopicId};
use mainstem_storage::{
    CreateLog, Durability, Error, Log, LogConfig, LogManager, StorageOptions, TopicPartition,
    fs::MemoryFileSystem,
};
use std::sync::{Arc, atomic::Ordering::SeqCst};

const TOPIC: TopicId = TopicId(uuid::Uuid::from_u128(7));

fn create_as(
    manager: &LogManager,
    topic: &str,
    index: i32,
    topic_id: TopicId,
) -> Result<Arc<Log>, Error> {
    let partition = TopicPartition::new(topic, index);
    let create = CreateLog {
        partition,
        topic_id: Some(topic_id),
        config: config(),
        directory: None,
    };
    manager.get_or_create(create, NOW)
}

/// A manager, and a count of what it makes durable.
fn counted(files: &MemoryFileSystem, config: LogConfig) -> (LogManager, impl Fn() -> usize) {
    let descriptors = Descriptors::limited_to(1000);
    let syncs = descriptors.syncs.clone();
    let file_system = Arc::new(Scarce {
        files: files.clone(),
        descriptors,
    });
    let manager = try_open(
        StorageOptions {
            file_system,
            ..options(files)
        },
        config,
    )
    .unwrap();
    (manager, move || syncs.swap(0, SeqCst))
}

fn folders(fs: &MemoryFileSystem, end: &str) -> usize {
    let files = fs.files();
    let folders = files
        .iter()
        .filter_map(|(path, _)| path.parent()?.file_name()?.to_str());
    folders
        .filter(|name| name.ends_with(end))
        .collect::<std::collections::BTreeSet<_>>()
        .len()
}

#[test]
fn a_log_that_was_set_aside_comes_back_with_its_topic() {
    let fs = MemoryFileSystem::new();
    let manager = open(&fs, config());
    for index in [0, 3] {
        append_many(&create_as(&manager, "t", index, TOPIC).unwrap(), 30);
    }
    let partitions = [0, 3, 9].map(|index| TopicPartition::new("t", index));
    let failed = manager.set_aside(&partitions);
    assert!(matches!(failed[..], [(_, Error::NoLog(_))]), "{failed:?}");
    assert_eq!((manager.logs().len(), folders(&fs, "-stray")), (0, 2));

    // Another topic of that name is another log, and nothing of the first one is removed, ever.
    let other = TopicId(uuid::Uuid::from_u128(u128::MAX / 3));
    assert_eq!(
        create_as(&manager, "t", 0, other)
            .unwrap()
            .log_end_offset()
            .0,
        0
    );
    manager.maintain(NOW + 1_000_000_000);
    assert_eq!(folders(&fs, "-stray"), 2);

    // The same after a start, when only the folder tells.
    for fs in [fs.clone(), fs.kill()] {
        let fs = fs.kill();
        let manager = open(&fs, config());
        assert!(manager.set_aside(&[TopicPartition::new("t", 0)]).is_empty());
        for index in [0, 3] {
            let log = create_as(&manager, "t", index, TOPIC).unwrap();
            assert_eq!(read_all(&log, 0).unwrap().len(), 30);
            append_many(&log, 1);
        }
        assert_eq!(folders(&fs, "-stray"), 1);
    }
}

#[test]
fn deleted_records_do_not_come_back_with_their_log() {
    for starts_between in [false, true] {
        let mut fs = MemoryFileSystem::new();
        let mut manager = open(&fs, config());
        let log = create_as(&manager, "t", 0, TOPIC).unwrap();
        append_many(&log, 30);
        log.set_high_watermark(Offset(30));
        log.increment_log_start_offset(Offset(5)).unwrap();
        assert!(manager.set_aside(&[TopicPartition::new("t", 0)]).is_empty());
        if starts_between {
            fs = fs.kill();
            manager = open(&fs, config());
        }

        assert_eq!(
            create_as(&manager, "t", 0, TOPIC)
                .unwrap()
                .log_start_offset(),
            Offset(5)
        );

        let manager = open(&fs.kill(), config());
        assert_eq!(
            manager
                .get(&TopicPartition::new("t", 0))
                .unwrap()
                .log_start_offset(),
            Offset(5)
        );
    }
}

#[test]
fn a_damaged_topic_id_does_not_take_the_log_away() {
    let fs = MemoryFileSystem::new();
    append_many(&create_as(&open(&fs, config()), "t", 0, TOPIC).unwrap(), 5);
    for damage in [
        &b"version: 9"[..],
        b"\xff\xfe",
        b"version: 0\ntopic_id: ?\n",
        b"",
    ] {
        let fs = fs.kill();
        fs.plant("/data/t-0/partition.metadata", damage.to_vec());
        for _ in 0..2 {
            let manager = open(&fs.kill(), config());
            let log = create_as(&manager, "t", 0, TOPIC).unwrap();
            assert_eq!(
                (log.topic_id(), log.log_end_offset().0),
                (Some(TOPIC), 5),
                "{damage:?}"
            );
        }
    }
}

#[test]
fn a_full_disk_at_the_start_keeps_no_log_away_for_good() {
    let fs = MemoryFileSystem::new();
    append_many(&create_as(&open(&fs, config()), "t", 0, TOPIC).unwrap(), 5);
    let fs = fs.kill();
    fs.limit_space(Some(0));
    let manager = open(&fs, config());
    if let Ok(log) = create_as(&manager, "t", 0, TOPIC) {
        assert!(matches!(
            append(&log, Batch::default()),
            Err(Error::NoSpace(_))
        ));
    }
    fs.limit_space(None);
    let log = create_as(&manager, "t", 0, TOPIC).unwrap();
    append_many(&log, 1);
    assert_eq!(read_all(&log, 0).unwrap(), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn logs_are_made_and_deleted_without_waiting_for_the_disk_each_time() {
    let fs = MemoryFileSystem::new();
    let flushed = LogConfig {
        durability: Durability::Flush,
        ..config()
    };
    let (manager, syncs) = counted(&fs, flushed);
    let partitions: Vec<_> = (0..100)
        .map(|index| TopicPartition::new("t", index))
        .collect();
    syncs();

    for partition in &partitions {
        let create = CreateLog {
            partition: partition.clone(),
            topic_id: Some(TOPIC),
            config: flushed,
            directory: None,
        };
        manager.get_or_create(create, NOW).unwrap();
    }

    assert_eq!(syncs(), 0);
    assert!(manager.delete_all(&partitions, NOW).is_empty());
    assert_eq!(syncs(), 1);
    assert!(manager.logs().is_empty());
}

#[test]
fn a_stop_costs_nothing_for_logs_that_have_not_changed() {
    let fs = MemoryFileSystem::new();
    let manager = open(&fs, config());
    for index in 0..50 {
        append_many(&create_as(&manager, "t", index, TOPIC).unwrap(), 3);
    }

    manager.shutdown(BrokerEpoch(1)).unwrap();
    drop(manager);

    // A start elects leaders anew.
    let (manager, syncs) = counted(&fs, config());
    append_many(&manager.logs()[0], 1);
    manager
        .logs()
        .iter()
        .for_each(|log| log.start_leader_epoch(base::LeaderEpoch(7)));
    syncs();
    manager.shutdown(BrokerEpoch(2)).unwrap();

    let count = syncs();
    assert!(count < 25, "{count}");
    drop(manager);
    let manager = open(&fs, config());
    assert_eq!(manager.previous_broker_epoch(), Some(BrokerEpoch(2)));
    assert!(
        manager
            .logs()
            .iter()
            .all(|log| read_all(log, 0).unwrap().len() >= 3)
    );
}

#[test]
fn a_chore_that_comes_late_changes_nothing() {
    let fs = MemoryFileSystem::new();
    let manager = open(&fs, config());
    let log = create_as(&manager, "t", 0, TOPIC).unwrap();
    append_many(&log, 3);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                (0..200)
                    .try_for_each(|_| manager.checkpoint_high_watermarks())
                    .unwrap();
            });
        }
        log.set_high_watermark(base::Offset(2));
        manager.shutdown(BrokerEpoch(1)).unwrap();
    });

    let left = fs.files();
    manager.checkpoint_high_watermarks().unwrap();
    manager.maintain(NOW);
    assert_eq!(fs.files(), left);
    assert!(matches!(
        create_as(&manager, "u", 0, TOPIC),
        Err(Error::Closed(_))
    ));
    assert!(matches!(
        manager.delete(&TopicPartition::new("t", 0), NOW),
        Err(Error::Closed(_))
    ));
}
