//! Random work on several logs in two directories, with a loss of power during or after each step
//! that is more than an append.
use super::{files_ending, flushed};
use crate::support::*;
use base::{ByteCount, LeaderEpoch};
use bytes::Bytes;
use mainstem_storage::{
    Append, CreateLog, Log, LogConfig, LogManager, MoveProgress, StorageOptions, TopicPartition,
    cleaner::{Candidate, Cleaner, CompactionConfig},
    fs::MemoryFileSystem,
};
use records::{BatchBuilder, Compression, NewRecord};
use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, mpsc},
    time::Duration,
};

const LOGS: i32 = 3;

fn settings() -> LogConfig {
    LogConfig {
        compact: true,
        segment_bytes: ByteCount(700),
        ..flushed()
    }
}

fn open_both(options: StorageOptions) -> LogManager {
    try_open(
        StorageOptions {
            directories: vec![DIR.into(), "/second".into()],
            ..options
        },
        settings(),
    )
    .unwrap()
}

/// Without a topic id, nothing tells a log from a deleted one of its name.
fn log_of(manager: &LogManager, partition: &TopicPartition) -> Arc<Log> {
    let directory = Some(manager.directories()[0]);
    let create = CreateLog {
        partition: partition.clone(),
        topic_id: None,
        config: settings(),
        directory,
    };
    manager
        .get(partition)
        .unwrap_or_else(|| manager.get_or_create(create, NOW).unwrap())
}

/// What a log has at one moment.
#[derive(Default)]
struct Content {
    batches: BTreeMap<i64, Bytes>,
    start: i64,
    flushed: i64,
}

fn contents(manager: &LogManager) -> Vec<Content> {
    let content = |log: Arc<Log>| Content {
        flushed: log.flushed_offset().0,
        start: log.log_start_offset().0,
        batches: stored_batches(&log),
    };
    (0..LOGS)
        .map(|index| {
            manager
                .get(&TopicPartition::new("t", index))
                .map(content)
                .unwrap_or_default()
        })
        .collect()
}

fn put(random: &mut Random, log: &Log) {
    let key = [random.below(3) as u8];
    let value = random.next().to_string().repeat(random.below(3) as usize);
    let mut builder = BatchBuilder::new(Compression::None);
    builder
        .append(&NewRecord {
            timestamp: NOW,
            key: Some(&key),
            value: Some(value.as_bytes()),
            headers: &[],
        })
        .unwrap();
    log.append_as_leader(Append::new(builder.build(), LeaderEpoch(0), NOW))
        .unwrap();
}

fn compact(log: &Arc<Log>) {
    let min_lag = Duration::ZERO;
    let max_lag = Duration::MAX;
    let config = CompactionConfig {
        min_dirty_ratio: 0.0,
        min_lag,
        max_lag,
        delete_retention: max_lag,
    };
    if let Some(candidate) = Candidate::of(log, config, NOW).unwrap() {
        Cleaner::new(ByteCount(1 << 12), 0.9)
            .clean(&candidate, NOW, &mut |_| ControlFlow::Continue(()))
            .unwrap();
    }
}

fn act(action: u64, random: &mut Random, manager: &LogManager, log: &Arc<Log>) {
    let start = log.log_start_offset();
    let end = log.set_high_watermark(log.flushed_offset());
    let between = start.plus(random.below((end - start + 1) as u64) as i64);
    match action {
        0 => assert!(log.truncate_to(between).is_ok()),
        1 => manager.delete(log.partition(), NOW).unwrap(),
        2 => {
            log.increment_log_start_offset(if random.below(2) == 0 { between } else { end })
                .unwrap();
            log.delete_old_segments(NOW).unwrap();
        }
        3 => compact(log),
        4 => {
            manager
                .move_log(
                    log.partition(),
                    manager.directories()[random.below(2) as usize],
                )
                .unwrap();
            while matches!(
                manager.continue_move(log.partition(), 1 << 20, NOW),
                MoveProgress::Copied(_)
            ) {}
        }
        5 => manager.maintain(NOW + random.below(100_000) as i64),
        6 => manager.checkpoint_high_watermarks().unwrap(),
        7 => log.roll(NOW).unwrap(),
        _ => {
            put(random, log);
            acknowledge(log).unwrap();
        }
    }
}

/// The disk has all that was acknowledged `before` and still there `after`, and nothing that was
/// there at neither time.
#[track_caller]
fn check(disk: &MemoryFileSystem, before: &[Content], after: &[Content], context: &str) {
    for ((found, before), after) in contents(&open_both(options(disk)))
        .iter()
        .zip(before)
        .zip(after)
    {
        for (base, batch) in before.batches.range(..before.flushed) {
            let is_kept = found.batches.get(base) == Some(batch);
            assert!(
                is_kept || after.batches.get(base) != Some(batch),
                "{context}: {base} is lost"
            );
        }
        for (base, batch) in found.batches.range(before.start.max(after.start)..) {
            let was_there = [before, after]
                .iter()
                .any(|content| content.batches.get(base) == Some(batch));
            assert!(was_there, "{context}: {base} has come back");
        }
    }

    assert_eq!(
        files_ending(disk, ".wal.set-aside").len(),
        0,
        "{context}: an entry does not fit"
    );
}

#[test]
fn what_was_acknowledged_survives_and_what_was_removed_stays_away() {
    play(options);
}

/// The files of the write-ahead log fill up after a few entries, so most of them are used again.
#[test]
fn the_same_holds_with_spare_files() {
    play(|fs| StorageOptions {
        unflushed_bytes: ByteCount(2000),
        ..options(fs)
    });
}

fn play(options: fn(&MemoryFileSystem) -> StorageOptions) {
    let mut replays = 0;
    for seed in 0..cases(8) {
        let random = &mut Random(seed);
        let fs = MemoryFileSystem::new();
        let manager = open_both(options(&fs));
        let any_log = |random: &mut Random| {
            log_of(
                &manager,
                &TopicPartition::new("t", random.below(LOGS as u64) as i32),
            )
        };

        for step in 0..30 {
            for _ in 0..random.below(12) {
                let log = any_log(random);
                put(random, &log);
                if random.below(5) > 0 {
                    acknowledge(&log).unwrap();
                }
            }

            let log = any_log(random);
            let action = random.below(10);
            let before = contents(&manager);
            let loss = random.next();
            let (sender, disks) = mpsc::channel();
            let disk = fs.clone();
            fs.interrupt(random.below(25) as usize, move || {
                sender.send(disk.crash(loss)).unwrap();
            });
            act(action, random, &manager, &log);
            fs.stop_interrupting();

            let during = disks.recv().ok();
            let after = contents(&manager);
            let context = format!("seed {seed}, step {step}, action {action}");
            during
                .iter()
                .for_each(|disk| check(disk, &before, &after, &format!("during {context}")));

            let disk = fs.crash(loss);
            replays += files_ending(&disk, ".wal").len();
            check(&disk, &after, &after, &context);
        }
    }
    assert!(replays > 50, "{replays}");
}
