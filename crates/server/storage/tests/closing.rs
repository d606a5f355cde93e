//! An orderly stop with so many changed logs that they share their syncs.
use crate::support::*;
use base::{BrokerEpoch, LeaderEpoch, Offset};
use mainstem_storage::{
    Append, CreateLog, Log, LogManager, TopicPartition,
    fs::{Failure, Fault, MemoryFileSystem, Operation},
};
use std::{io::ErrorKind, sync::Arc};

const LOGS: i32 = 100;
/// Of each of two runs.
const BATCHES: i32 = 2;

fn append_to(log: &Log, sequence: i32) -> bool {
    let batch = Batch::by(7, 0, sequence, 1);
    log.append_as_leader(Append::new(
        batch.bytes(),
        LeaderEpoch(sequence / BATCHES),
        NOW,
    ))
    .unwrap()
    .duplicate
}

fn run(fs: &MemoryFileSystem, number: i32) -> LogManager {
    let manager = open(fs, config());
    for index in 0..LOGS {
        let partition = TopicPartition::new("orders", index);
        let create = CreateLog {
            partition,
            topic_id: None,
            config: config(),
            directory: None,
        };
        let log = manager.get_or_create(create, NOW).unwrap();
        for sequence in number * BATCHES..(number + 1) * BATCHES {
            // Only in the first run, because a roll begins a flush.
            if sequence == 1 {
                log.roll(NOW).unwrap();
            }
            assert!(!append_to(&log, sequence));
        }
    }
    manager
}

/// A disk on which one run has ended in order, and the second is about to.
fn running() -> (MemoryFileSystem, LogManager) {
    let fs = MemoryFileSystem::new();
    run(&fs, 0).shutdown(BrokerEpoch(1)).unwrap();
    let manager = run(&fs, 1);
    (fs, manager)
}

/// Starts on this disk, and finds the records, the epochs and the producer of both runs. Returns
/// the epoch of an orderly stop.
#[track_caller]
fn check(fs: &MemoryFileSystem) -> Option<BrokerEpoch> {
    let manager = open(fs, config());
    let logs: Vec<Arc<Log>> = manager.logs();
    assert_eq!(logs.len(), LOGS as usize);
    for log in &logs {
        assert_eq!(read_all(log, 0).unwrap(), [0, 1, 2, 3], "{log:?}");
        assert_eq!(
            (log.segment_count(), log.damage()),
            (2, Default::default()),
            "{log:?}"
        );

        let epochs = [1, 2].map(|offset| log.epoch_at(Offset(offset)));
        assert_eq!(
            epochs,
            [Some(LeaderEpoch(0)), Some(LeaderEpoch(1))],
            "{log:?}"
        );
        assert!(
            append_to(log, 3),
            "{log:?} knows the last batch of its producer"
        );
    }
    manager.previous_broker_epoch()
}

#[test]
fn the_power_may_fail_during_the_stop_and_after_it() {
    let (fs, manager) = running();
    let disks = fs.crashes_during(149, || manager.shutdown(BrokerEpoch(2)).unwrap());
    assert!(disks.len() >= 5, "{}", disks.len());
    for disk in &disks {
        check(disk);
    }
    for seed in 0..cases(2) {
        let after = fs.crash(seed);
        assert!(after.files() == fs.files(), "all is durable");
        assert_eq!(check(&after), Some(BrokerEpoch(2)));
    }
}

#[test]
fn it_leaves_the_files_that_separate_syncs_leave() {
    let stop = |is_supported: bool| {
        let (fs, manager) = running();
        if !is_supported {
            fs.inject(fault(
                Operation::Sync,
                DIR,
                Failure::Error(ErrorKind::Unsupported),
            ));
        }
        let before = fs.syncs();
        manager.shutdown(BrokerEpoch(2)).unwrap();
        let mut files = fs.files();
        files.retain(|(path, _)| !path.ends_with("meta.properties"));
        (files, fs.syncs() - before)
    };

    let (together, few) = stop(true);
    let (separately, many) = stop(false);
    assert!(together == separately);
    assert!(
        few < 2 * LOGS as u64 && many >= 4 * LOGS as u64,
        "{few} and {many} syncs"
    );
}

#[test]
fn a_stop_that_fails_is_not_taken_for_an_orderly_one() {
    let broken = Failure::Error(ErrorKind::Other);
    let of_all = |skip| Fault {
        skip,
        ..fault(Operation::Sync, DIR, broken)
    };
    for fault in [
        of_all(0),
        of_all(1),
        of_all(2),
        fault(Operation::Sync, "1.log", broken),
        fault(
            Operation::Write,
            ".snapshot",
            Failure::Error(ErrorKind::StorageFull),
        ),
        fault(Operation::Rename, "epoch-checkpoint.tmp", broken),
    ] {
        let (fs, manager) = running();
        fs.inject(fault.clone());
        let is_full = fault.operation == Operation::Write;
        assert_eq!(
            manager.shutdown(BrokerEpoch(2)).is_ok(),
            is_full,
            "{fault:?}"
        );
        assert_eq!(check(&fs.kill()), None, "{fault:?}");
    }
}
