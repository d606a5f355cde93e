//! Whether a start may say, as after an orderly stop, that nothing of the last broker epoch is
//! lost.
use crate::support::*;
use base::BrokerEpoch;
use mainstem_storage::{
    CreateLog, Durability, Error, LogConfig, LogManager, StorageOptions,
    fs::{Failure, FileSystem, MemoryFileSystem, Operation},
};
use std::{io::ErrorKind, path::Path};

const LOG: &str = "00000000000000000000.log";

/// A disk with six records, whose broker had registered with epoch 17. None of them was flushed.
fn running() -> (MemoryFileSystem, LogManager) {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, LogConfig::default());
    manager.begin_run(BrokerEpoch(17));
    append_many(&log, 6);
    (fs, manager)
}

/// Starts on this disk and finds so many records.
#[track_caller]
fn check(fs: &MemoryFileSystem, records: usize, epoch: Option<i64>, what: &str) {
    let (manager, log) = fresh(fs, LogConfig::default());
    assert_eq!(
        manager.previous_broker_epoch(),
        epoch.map(BrokerEpoch),
        "{what}"
    );
    assert_eq!(read_all(&log, 0).unwrap().len(), records, "{what}");
}

#[test]
fn a_killed_process_has_lost_nothing() {
    let (fs, _manager) = running();
    let after = fs.kill();
    check(&after, 6, Some(17), "killed");
    check(
        &after.kill(),
        6,
        Some(17),
        "killed again before it registered",
    );

    // The process was writing the next batch.
    let whole = content(&fs, LOG);
    let next = Batch {
        value_bytes: 9000,
        ..Batch::default()
    }
    .stored(6, 0);
    for length in (whole.len() + 1..whole.len() + 100).chain([4095, 4096, 8192]) {
        let torn = fs.kill();
        torn.plant(file(LOG), [&whole, &next[..length - whole.len()]].concat());
        // A file that ends within a page was cut by somebody else.
        check(
            &torn,
            6,
            length.is_multiple_of(4096).then_some(17),
            &format!("a file of {length} bytes"),
        );
    }
}

#[test]
fn no_kill_leaves_a_log_without_a_segment() {
    let (fs, manager) = running();
    let topic_id = Some(base::TopicId(uuid::Uuid::from_u128(7)));
    let create = CreateLog {
        partition: partition(),
        topic_id,
        config: LogConfig::default(),
        directory: None,
    };
    manager.get_or_create(create, NOW).unwrap();
    let after = fs.kill();
    after.remove_file(&file(LOG)).unwrap();
    check(&after, 0, None, "the segment is gone");
}

#[test]
fn processes_that_write_nothing_count_as_one() {
    let (fs, _manager) = running();
    let run_on = |fs: &MemoryFileSystem| open(fs, LogConfig::default()).unfinished_run();
    let killed = fs.kill();
    let first = run_on(&killed);
    assert!(first.is_some());
    assert_eq!(run_on(&killed.kill()), first);
    assert_eq!(run_on(&fs.crash(1)), None);
    let manager = open(&killed.kill(), LogConfig::default());
    manager.begin_run(BrokerEpoch(18));
    assert_ne!(manager.unfinished_run(), first);
}

#[test]
fn what_a_kill_cannot_do_counts_as_a_loss() {
    let (fs, _manager) = running();
    let whole = content(&fs, LOG);
    let last = whole.len() / 6 * 5;
    let zeroed = |range: std::ops::Range<usize>| {
        let after = fs.kill();
        let mut bytes = whole.clone();
        bytes[range].fill(0);
        after.plant(file(LOG), bytes);
        after
    };
    check(
        &zeroed(last..whole.len()),
        5,
        None,
        "the last batch is gone",
    );

    let (manager, log) = fresh(&zeroed(last / 5 * 3..last / 5 * 4), LogConfig::default());
    assert_eq!(
        manager.previous_broker_epoch(),
        None,
        "a batch in the middle is gone"
    );
    assert_eq!(read_all(&log, 4).unwrap(), [4, 5]);
}

#[test]
fn a_loss_of_power_is_never_taken_for_a_kill() {
    let (fs, manager) = running();
    manager.checkpoint_recovery_points().unwrap();
    for seed in 0..cases(50) {
        let manager = open(&fs.crash(seed), LogConfig::default());
        assert_eq!(manager.previous_broker_epoch(), None, "seed {seed}");
    }
}

#[test]
fn a_directory_that_failed_is_not_trusted_after_a_kill() {
    let (fs, manager) = running();
    fs.inject(fault(
        Operation::Sync,
        ".log",
        Failure::Error(ErrorKind::Other),
    ));
    assert!(matches!(
        manager.logs()[0].flush(),
        Err(Error::DirectoryOffline { .. })
    ));
    fs.repair();
    check(&fs.kill(), 6, None, "a flush had failed");
}

#[test]
fn every_directory_must_have_been_there() {
    let fs = MemoryFileSystem::new();
    let start = |fs: &MemoryFileSystem, directories: &[&str]| {
        let options = StorageOptions {
            directories: directories.iter().map(Into::into).collect(),
            ..options(fs)
        };
        try_open(options, LogConfig::default()).unwrap()
    };

    let manager = start(&fs, &["/a", "/b"]);
    manager.begin_run(BrokerEpoch(17));
    assert_eq!(
        start(&fs.kill(), &["/a", "/b"]).previous_broker_epoch(),
        Some(BrokerEpoch(17))
    );
    assert_eq!(
        start(&fs.kill(), &["/a", "/b", "/c"]).previous_broker_epoch(),
        None,
        "one is new"
    );

    let after = fs.kill();
    after
        .remove_file(Path::new("/b/.mainstem-last-run"))
        .unwrap();
    assert_eq!(
        start(&after, &["/a", "/b"]).previous_broker_epoch(),
        None,
        "one says nothing"
    );
}

#[test]
fn an_orderly_stop_counts_also_if_the_next_start_is_killed() {
    let (fs, manager) = running();
    manager.shutdown(BrokerEpoch(17)).unwrap();
    drop(manager);
    check(&fs, 6, Some(17), "stopped in order");
    check(&fs.kill(), 6, Some(17), "killed before it registered");
}

#[test]
fn a_log_counts_as_flushed_only_if_it_was_until_the_power_cut() {
    let flushing = LogConfig {
        durability: Durability::Flush,
        ..LogConfig::default()
    };
    let flushed_after = |fs: &MemoryFileSystem| {
        let (manager, log) = fresh(fs, flushing);
        let epochs: Vec<_> = manager.flushed_logs().into_values().collect();
        (epochs, read_all(&log, 0).unwrap().len())
    };

    let (fs, manager) = running();
    let create = CreateLog {
        partition: manager.logs()[0].partition().clone(),
        topic_id: Some(base::TopicId(uuid::Uuid::from_u128(7))),
        config: LogConfig::default(),
        directory: None,
    };
    let log = manager.get_or_create(create, 0).unwrap();
    let note = || {
        manager
            .note_flushed_logs(&manager.logs(), BrokerEpoch(17))
            .unwrap();
    };

    note();
    assert_eq!(
        flushed_after(&fs.crash(1)).0,
        [],
        "it flushes only since the restart"
    );

    log.set_config(flushing);
    note();
    assert_eq!(flushed_after(&fs.crash(1)), (vec![BrokerEpoch(17)], 6));
    assert_eq!(
        flushed_after(&fs.kill()).0,
        [],
        "a loss without a power cut is damage"
    );

    log.set_config(LogConfig::default());
    assert_eq!(flushed_after(&fs.crash(1)).0, [], "it had stopped flushing");
}
