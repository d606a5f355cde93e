//! What is left after a crash, a kill, and damage: all that was flushed, of the rest the front part
//! of a segment, and never a byte that was not appended. One damaged file at a time is tried in
//! `damage.rs`.
use crate::support::*;
use base::{BrokerEpoch, LeaderEpoch, Offset};
use bytes::Bytes;
use mainstem_storage::{
    Append, CreateLog, Error, Log, LogConfig, LogManager, TopicPartition, fs::MemoryFileSystem,
};
use records::Batches;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// What a log ought to hold: batches by base offset, as they are stored.
#[derive(Clone, Debug, Default)]
struct Model {
    batches: BTreeMap<i64, Bytes>,
    end: i64,
    /// Below this nothing may be missing after a loss of power.
    flushed: i64,
    /// Every offset below was given out once, also if it was truncated since.
    given_out: i64,
}

impl Model {
    fn truncate(&mut self, end: i64) {
        self.batches.split_off(&end);
        self.given_out = self.given_out.max(self.end);
        self.end = end;
        self.flushed = self.flushed.min(end);
    }

    /// After a loss of power: what is there, if nothing is missing that was flushed and nothing is
    /// wrong.
    #[track_caller]
    fn keep(&mut self, log: &Log, context: &str) {
        self.given_out = self.given_out.max(self.end);
        let left = stored_batches(log);
        for (base, bytes) in &self.batches {
            let found = left.get(base);
            assert!(
                found == Some(bytes) || found.is_none() && *base >= self.flushed,
                "{context}: batch at {base}"
            );
        }

        assert!(
            left.keys().all(|base| self.batches.contains_key(base)),
            "{context}: {:?}",
            left.keys()
        );
        self.end = log.log_end_offset().0;
        assert!(
            (self.flushed..=self.given_out).contains(&self.end),
            "{context}: ends at {}",
            self.end
        );
        self.batches = left;
    }
}

/// Epoch and last sequence of each producer, from the batches.
fn producers(batches: &BTreeMap<i64, Bytes>) -> Vec<(i64, i16, i32)> {
    let mut known = BTreeMap::new();
    for bytes in batches.values() {
        let header = records::BatchHeader::read(bytes).unwrap();
        if header.has_producer_id() {
            known.insert(
                header.producer_id.0,
                (header.producer_epoch.0, header.last_sequence()),
            );
        }
    }
    known
        .into_iter()
        .map(|(id, (epoch, sequence))| (id, epoch, sequence))
        .collect()
}

fn active(log: &Log) -> Vec<(i64, i16, i32)> {
    let producers = log.active_producers();
    producers
        .iter()
        .map(|line| {
            (
                line.producer_id.0,
                line.producer_epoch.0,
                line.last_sequence,
            )
        })
        .collect()
}

/// One step of an arbitrary life of a log.
fn live(
    random: &mut Random,
    manager: &LogManager,
    log: &Log,
    model: &mut Model,
    sequences: &mut BTreeMap<i64, i32>,
) {
    match random.below(40) {
        0 => {
            log.flush().unwrap();
            model.flushed = model.end;
        }
        1 => manager.checkpoint_recovery_points().unwrap(),
        2 if random.below(3) == 0 => {
            let target = random.below(model.end as u64 + 1) as i64;
            log.truncate_to(Offset(target)).unwrap();
            model.truncate(log.log_end_offset().0);
            *sequences = producers(&model.batches)
                .into_iter()
                .map(|(id, _, sequence)| (id, sequence + 1))
                .collect();
        }
        3 => log.roll(NOW).unwrap(),
        4 => {
            log.set_high_watermark(log.durable_end_offset());
            manager.checkpoint_high_watermarks().unwrap();
        }
        5 => manager.maintain(NOW),
        6..12 => {
            // With another log that is flushed, this one goes through the write-ahead log.
            let partition = TopicPartition::new("other", 0);
            let other = CreateLog {
                partition,
                topic_id: None,
                config: config(),
                directory: None,
            };
            let other = manager.get_or_create(other, NOW).unwrap();
            append_many(&other, 1);
            acknowledge(&other).and_then(|()| acknowledge(log)).unwrap();
            model.flushed = model.end;
        }
        _ => {
            let records = random.below(3) as i64 + 1;
            let id = random.below(4) as i64;
            let sequence = sequences.entry(id).or_default();
            let batch = Batch {
                timestamp: random.below(1000) as i64,
                ..Batch::by(id, 0, *sequence, records)
            };
            let batch = if id == 0 {
                Batch {
                    producer: None,
                    ..batch
                }
            } else {
                batch
            };
            *sequence += records as i32;

            let epoch = (model.end / 50) as i32;
            let info = log
                .append_as_leader(Append::new(batch.bytes(), LeaderEpoch(epoch), NOW))
                .unwrap();
            assert_eq!(info.first_offset, Offset(model.end));

            let base = model.end;
            model.end = info.last_offset.0 + 1;
            model.batches.insert(base, batch.stored(base, epoch));
        }
    }
}

/// What was appended up to the end of the log, no less than was flushed, with the right producers,
/// epochs and times.
#[track_caller]
fn check(log: &Log, model: &Model, least: i64, context: &str) {
    let end = log.log_end_offset().0;
    assert!(
        (least..=model.end).contains(&end),
        "{context}: ends at {end}, not in {least}..={}",
        model.end
    );

    let expected: BTreeMap<_, _> = model
        .batches
        .range(..end)
        .map(|(base, bytes)| (*base, bytes.clone()))
        .collect();
    let found = stored_batches(log);
    assert_eq!(
        found.keys().collect::<Vec<_>>(),
        expected.keys().collect::<Vec<_>>(),
        "{context}"
    );
    assert_eq!(found, expected, "{context}");
    assert_eq!(active(log), producers(&expected), "{context}");

    for (base, bytes) in &expected {
        let header = records::BatchHeader::read(bytes).unwrap();
        assert_eq!(
            log.epoch_at(Offset(*base)),
            Some(header.partition_leader_epoch),
            "{context}: epoch at {base}"
        );
    }

    let newest = expected
        .values()
        .map(|bytes| records::BatchHeader::read(bytes).unwrap().max_timestamp)
        .max();
    assert_eq!(
        log.max_timestamp().unwrap().map(|found| found.timestamp),
        newest,
        "{context}"
    );

    for timestamp in [0, 300, 700, 990] {
        let found = log
            .offset_for_timestamp(timestamp)
            .unwrap()
            .map(|found| found.offset);
        assert_eq!(
            found,
            first_at(&expected, log.log_start_offset(), timestamp),
            "{context}: time {timestamp}"
        );
    }
}

#[test]
fn after_a_loss_of_power_all_is_left_that_was_flushed() {
    for seed in 0..cases(100) {
        let mut random = Random(seed);
        let mut fs = MemoryFileSystem::new();
        let mut model = Model::default();
        for life in 0..4 {
            let (manager, log) = fresh(&fs, config());
            assert_eq!(
                log.log_end_offset(),
                Offset(model.end),
                "seed {seed}, life {life}"
            );

            let mut sequences = producers(&model.batches)
                .into_iter()
                .map(|(id, _, last)| (id, last + 1))
                .collect();
            for _ in 0..random.below(120) {
                live(&mut random, &manager, &log, &mut model, &mut sequences);
            }

            // What the background does is part of the story, but not of what is promised.
            model.flushed = model.flushed.max(log.flushed_offset().0);
            fs = fs.crash(random.next());
            drop((manager, log));

            let (_manager, log) = fresh(&fs, config());
            let context = format!("seed {seed}, life {life}");
            model.keep(&log, &context);
            check(&log, &model, model.end, &context);
        }
    }
}

/// The power took the end of a segment, but not the snapshot of producers that was made when the
/// next one began.
#[test]
fn a_producer_can_send_lost_records_again() {
    for had_flushed in [false, true] {
        let fs = MemoryFileSystem::new();
        let (manager, log) = fresh(&fs, config());
        for sequence in 0..6 {
            append(&log, Batch::by(1, 0, sequence, 1)).unwrap();
        }
        log.roll(NOW).unwrap();
        drop((log, manager));
        let fs = fs.kill();
        fs.plant(
            format!("{DIR}/recovery-point-offset-checkpoint"),
            b"0\n0\n".to_vec(),
        );
        let first = "00000000000000000000.log";
        let mut half = content(&fs, first);
        half.truncate(half.len() / 2);
        fs.plant(file(first), half);

        let (manager, mut log) = fresh(&fs, config());
        if had_flushed {
            // With nothing new in the log.
            manager.shutdown(BrokerEpoch(1)).unwrap();
            drop((log, manager));
            log = fresh(&fs, config()).1;
        }
        assert_eq!(active(&log), [(1, 0, 2)], "{had_flushed}");
        let again = append(&log, Batch::by(1, 0, 3, 1)).unwrap();
        assert_eq!(
            (again.first_offset, again.duplicate),
            (Offset(6), false),
            "{had_flushed}"
        );
    }
}

#[test]
fn a_killed_process_loses_nothing() {
    for seed in 0..cases(30) {
        let mut random = Random(seed);
        let fs = MemoryFileSystem::new();
        let (manager, log) = fresh(&fs, config());
        let mut model = Model::default();
        let mut sequences = BTreeMap::new();
        for _ in 0..200 {
            live(&mut random, &manager, &log, &mut model, &mut sequences);
        }
        let fs = fs.kill();
        let (_manager, log) = fresh(&fs, config());
        check(&log, &model, model.end, &format!("seed {seed}"));
    }
}

/// What a thread that appends can do between two steps of one that flushes.
#[derive(Clone, Copy, Debug)]
enum Meanwhile {
    Append(i64),
    Roll,
    AppendAndRoll,
}

fn meanwhile(what: Meanwhile, log: &Log, model: &mut Model) {
    let count = match what {
        Meanwhile::Roll => 0,
        Meanwhile::Append(count) => count,
        Meanwhile::AppendAndRoll => 3,
    };
    for _ in 0..count {
        let batch = Batch::at(680 + model.end * 7);
        append(log, batch).unwrap();
        model.batches.insert(model.end, batch.stored(model.end, 0));
        model.end += 1;
    }
    if !matches!(what, Meanwhile::Append(_)) {
        log.roll(NOW).unwrap();
    }
}

#[test]
fn what_is_done_between_the_steps_of_a_flush_is_kept() {
    // Enough for some entries of the indexes, but not for a second segment.
    let before = 5;
    let again = 2;
    let things = [
        Meanwhile::Append(1),
        Meanwhile::Append(12),
        Meanwhile::Roll,
        Meanwhile::AppendAndRoll,
    ];

    for what in things {
        for had_flushed in [false, true] {
            let mut steps = 0;
            loop {
                let fs = MemoryFileSystem::new();
                let (manager, log) = fresh(&fs, config());
                let model = Arc::new(Mutex::new(Model::default()));
                meanwhile(Meanwhile::Append(before), &log, &mut model.lock().unwrap());
                if had_flushed {
                    log.flush().unwrap();
                    meanwhile(Meanwhile::Append(again), &log, &mut model.lock().unwrap());
                }

                assert_eq!(log.segment_count(), 1);
                fs.interrupt(steps, {
                    let log = Arc::clone(&log);
                    let model = Arc::clone(&model);
                    move || meanwhile(what, &log, &mut model.lock().unwrap())
                });

                let mut flushed = log.log_end_offset().0;
                log.flush().unwrap();
                let passed = fs.stop_interrupting();
                let model = model.lock().unwrap();
                let context = format!("{what:?} at step {steps}, flushed before: {had_flushed}");

                // Another flush moves the recovery point behind what was done.
                for flushes in 1..=2 {
                    manager.checkpoint_recovery_points().unwrap();
                    let (_manager, after) = fresh(&fs.kill(), config());
                    check(
                        &after,
                        &model,
                        model.end,
                        &format!("{context}, then {flushes} flushes"),
                    );

                    for seed in 0..cases(3) {
                        let (_manager, after) = fresh(&fs.crash(seed), config());
                        let context = format!("{context}, then {flushes} flushes and loss {seed}");
                        let mut left = Model {
                            flushed,
                            ..model.clone()
                        };
                        left.keep(&after, &context);
                        check(&after, &left, left.end, &context);
                    }

                    log.flush().unwrap();
                    flushed = model.end;
                }

                if passed {
                    break;
                }
                steps += 1;
            }
            assert!(steps > 5, "{steps} steps of a flush");
        }
    }
}

#[test]
fn a_clean_shutdown_needs_no_recovery() {
    for seed in 0..cases(20) {
        let mut random = Random(seed);
        let fs = MemoryFileSystem::new();
        let (manager, log) = fresh(&fs, config());
        let mut model = Model::default();
        let mut sequences = BTreeMap::new();
        for _ in 0..200 {
            live(&mut random, &manager, &log, &mut model, &mut sequences);
        }

        log.set_high_watermark(Offset(model.end / 2));
        let high_watermark = log.high_watermark();
        manager.shutdown(BrokerEpoch(17)).unwrap();
        assert!(matches!(
            append(&log, Batch::default()),
            Err(Error::Closed(_))
        ));
        drop((manager, log));

        let (manager, log) = fresh(&fs, config());
        check(&log, &model, model.end, &format!("seed {seed}"));
        assert_eq!(log.high_watermark(), high_watermark);
        assert_eq!(log.recovery_point(), Offset(model.end));
        assert_eq!(manager.previous_broker_epoch(), Some(BrokerEpoch(17)));

        // Only once: from now on the log changes.
        let (manager, _log) = fresh(&fs.kill(), config());
        assert_eq!(manager.previous_broker_epoch(), None);
    }
}

#[test]
fn what_is_below_the_recovery_point_is_not_read() {
    let fs = MemoryFileSystem::new();
    let config = LogConfig {
        segment_bytes: base::ByteCount(1 << 20),
        ..LogConfig::default()
    };
    let (manager, log) = fresh(&fs, config);
    for i in 0..400 {
        append(
            &log,
            Batch {
                value_bytes: 50_000,
                ..Batch::by(1, 0, i, 1)
            },
        )
        .unwrap();
    }
    log.flush().unwrap();
    manager.checkpoint_recovery_points().unwrap();
    append(&log, Batch::by(1, 0, 400, 1)).unwrap();
    let size = log.size_in_bytes();

    let after = fs.kill();
    let (_manager, log) = fresh(&after, config);
    assert_eq!(
        (log.log_end_offset(), log.size_in_bytes()),
        (Offset(401), size)
    );
    assert_eq!(log.active_producers()[0].last_sequence, 400);
    assert!(
        after.bytes_read() < 200_000,
        "{} of {size} bytes were read",
        after.bytes_read()
    );
}

/// A log with something in every kind of file, as its files are after a kill.
fn rich() -> (MemoryFileSystem, Model) {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, config());
    let mut model = Model::default();
    let mut sequence = 0;

    // Each new segment starts a checkpoint in the background. If appends went on meanwhile, the
    // snapshots and the recovery point would differ from run to run.
    let mut segments = 1;
    let mut settle = || {
        let count = segment_count(&fs);
        if count > segments {
            segments = count;
            wait_until(|| has_recovery_point(&fs, log.log_end_offset()));
        }
    };

    for i in 0..60 {
        let batch = Batch {
            timestamp: i * 10,
            transactional: i % 7 == 3,
            ..Batch::by(5, 0, sequence, i % 3 + 1)
        };
        sequence += (i % 3 + 1) as i32;

        let epoch = (i / 20) as i32;
        let info = log
            .append_as_leader(Append::new(batch.bytes(), LeaderEpoch(epoch), NOW))
            .unwrap();
        model.batches.insert(
            info.first_offset.0,
            batch.stored(info.first_offset.0, epoch),
        );
        settle();

        if batch.transactional {
            let (base, bytes) = abort(&log, epoch);
            model.batches.insert(base, bytes);
            settle();
        }

        if i == 45 {
            log.set_high_watermark(log.log_end_offset());
            log.flush().unwrap();
            manager.checkpoint_recovery_points().unwrap();
            manager.checkpoint_high_watermarks().unwrap();
            manager.checkpoint_log_start_offsets().unwrap();
            model.flushed = log.log_end_offset().0;
        }
    }

    model.end = log.log_end_offset().0;
    (fs.kill(), model)
}

fn segment_count(fs: &MemoryFileSystem) -> usize {
    fs.files()
        .iter()
        .filter(|(path, _)| path.extension().is_some_and(|kind| kind == "log"))
        .count()
}

fn has_recovery_point(fs: &MemoryFileSystem, offset: Offset) -> bool {
    fs.files().iter().any(|(path, content)| {
        path.ends_with("recovery-point-offset-checkpoint") && checkpointed(content) == [offset.0]
    })
}

fn abort(log: &Log, epoch: i32) -> (i64, Bytes) {
    use records::control::{EndTransactionMarker, Placement, end_transaction};
    let marker = EndTransactionMarker {
        committed: false,
        coordinator_epoch: 0,
    };
    let at = |base_offset| Placement {
        base_offset,
        partition_leader_epoch: LeaderEpoch(epoch),
        timestamp: NOW,
    };
    let write = |base_offset| {
        end_transaction(
            at(base_offset),
            base::ProducerId(5),
            base::ProducerEpoch(0),
            marker,
        )
    };

    let origin = mainstem_storage::AppendOrigin::Coordinator;
    let append = Append {
        origin,
        ..Append::new(write(Offset(0)), LeaderEpoch(epoch), NOW)
    };
    let offset = log.append_as_leader(append).unwrap().first_offset;
    (offset.0, write(offset))
}

/// Reads whatever can be read and compares it; what is broken may be an error, but nothing may be
/// wrong.
fn serves_nothing_wrong(log: &Log, model: &Model, context: &str) {
    for at in log.log_start_offset().0..log.log_end_offset().0 {
        let Ok(found) = read_from(log, at) else {
            continue;
        };
        for batch in Batches::new(found.chunks.concat().into()) {
            let batch = batch.unwrap();
            let base = batch.base_offset.0;
            assert_eq!(
                model.batches.get(&base),
                Some(&batch.into_bytes()),
                "{context}: batch at {base}"
            );
        }
    }
}

/// Opens a damaged folder. Refusing to is fine where the file says whose data it is.
fn open_damaged(fs: &MemoryFileSystem, context: &str) -> Option<(LogManager, Arc<Log>)> {
    match try_open(options(fs), config()) {
        Ok(manager) => {
            let log = manager.get(&partition())?;
            Some((manager, log))
        }
        Err(Error::Malformed { .. } | Error::NoDirectory) => None,
        Err(error) => panic!("{context}: {error}"),
    }
}

/// The offsets that a checkpoint has for the partition.
fn checkpointed(content: &[u8]) -> Vec<i64> {
    let text = String::from_utf8_lossy(content);
    let offsets = text
        .lines()
        .filter_map(|line| line.strip_prefix("orders 0 ")?.parse().ok());
    offsets.collect()
}

#[test]
fn torn_and_garbled_files_of_every_kind() {
    let (fs, model) = rich();
    let files = fs.files();
    assert!(
        [
            ".log",
            ".index",
            ".timeindex",
            ".txnindex",
            ".snapshot",
            "-checkpoint",
            ".properties"
        ]
        .iter()
        .all(|kind| {
            files.iter().any(|(path, content)| {
                path.to_string_lossy().ends_with(kind) && !content.is_empty()
            })
        })
    );

    let mut random = Random(99);
    for case in 0..cases(700) {
        let (path, content) = &files[random.below(files.len() as u64) as usize];
        let mut damaged = content.clone();
        let kept = random.below(content.len() as u64 + 1) as usize;
        let what = match random.below(4) {
            0 => {
                damaged.truncate(kept);
                "cut"
            }
            1 => {
                damaged[kept..].fill(0);
                "zeroed"
            }
            2 => {
                damaged[kept..]
                    .iter_mut()
                    .for_each(|byte| *byte = random.next() as u8);
                "garbled"
            }
            _ => {
                damaged.extend((0..random.below(200)).map(|_| random.next() as u8));
                "extended"
            }
        };

        let context = format!("case {case}: {} {what} at {kept}", path.display());
        let said = checkpointed(&damaged);
        let fs = fs.kill();
        fs.plant(path, damaged);

        let Some((_manager, log)) = open_damaged(&fs, &context) else {
            continue;
        };
        serves_nothing_wrong(&log, &model, &context);

        let is_log = path.extension().is_some_and(|kind| kind == "log");
        if !is_log {
            // No offset is given out twice, so a number that can be one is believed.
            let end = log.log_end_offset().0;
            assert!(
                end == model.end || end > model.end && said.contains(&end),
                "{context}: {end}"
            );
            assert_eq!(stored_batches(&log), model.batches, "{context}");
        }

        // Whatever happened, life goes on.
        let end = log.log_end_offset();
        let next = Append::new(Batch::default().bytes(), LeaderEpoch(9), NOW);
        assert_eq!(
            log.append_as_leader(next).unwrap().first_offset,
            end,
            "{context}"
        );
    }
}

#[test]
fn flipped_bits_in_files_of_every_kind() {
    let (fs, model) = rich();
    let files: Vec<_> = fs
        .files()
        .into_iter()
        .filter(|(_, content)| !content.is_empty())
        .collect();
    let mut random = Random(7);

    for case in 0..cases(700) {
        let (path, content) = &files[random.below(files.len() as u64) as usize];
        let mut damaged = content.clone();
        let bit = random.below(content.len() as u64 * 8) as usize;
        damaged[bit / 8] ^= 1 << (bit % 8);

        let context = format!("case {case}: bit {bit} of {}", path.display());
        let fs = fs.kill();
        fs.plant(path, damaged);
        let Some((_manager, log)) = open_damaged(&fs, &context) else {
            continue;
        };

        let name = path.to_string_lossy();
        // The leader epoch lies outside the CRC, as it must; the base offset is held to its
        // neighbours.
        if !name.ends_with(".log") {
            serves_nothing_wrong(&log, &model, &context);
        }

        for timestamp in [0, 55, 300, 590] {
            let found = log
                .offset_for_timestamp(timestamp)
                .unwrap()
                .map(|found| found.offset);
            if !name.ends_with(".log") {
                assert_eq!(
                    found,
                    first_at(&model.batches, log.log_start_offset(), timestamp),
                    "{context}: time {timestamp}"
                );
            }
        }

        log.max_timestamp().unwrap();
        log.aborted_transactions(Offset(0), Offset(model.end))
            .unwrap();
    }
}

/// The valid part of the segment's bytes, found the slow way.
fn valid_front(bytes: &[u8]) -> usize {
    let mut at = 0;
    let mut next = 0;
    while let Ok(batch) = records::BatchHeader::read(&bytes[at..]) {
        let size = batch.size_in_bytes();
        let whole = bytes.len() - at >= size;
        let far = i32::try_from(batch.last_offset().0).is_err();
        if !whole
            || far
            || batch.base_offset.0 < next
            || batch.verify_crc(&bytes[at + 61..at + size]).is_err()
        {
            break;
        }
        next = batch.next_offset().0;
        at += size;
    }
    at
}

#[test]
fn a_torn_tail_is_cut_exactly_after_the_last_valid_batch() {
    let fs = MemoryFileSystem::new();
    let large = LogConfig {
        segment_bytes: base::ByteCount(1 << 20),
        ..config()
    };
    let (_manager, log) = fresh(&fs, large);
    for i in 0..30 {
        append(&log, Batch::by(1, 0, i * 2, 2)).unwrap();
    }

    let path = file("00000000000000000000.log");
    let whole = fs
        .files()
        .into_iter()
        .find(|(other, _)| *other == path)
        .unwrap()
        .1;
    let batch_size = whole.len() / 30;
    let mut random = Random(1);

    for case in 0..cases(700) {
        let mut bytes = whole.clone();
        bytes.truncate(random.below(bytes.len() as u64 + 1) as usize);
        if case % 3 == 1 {
            bytes.extend((0..random.below(300)).map(|_| random.next() as u8));
        } else if case % 3 == 2 && !bytes.is_empty() {
            let bit = random.below(bytes.len() as u64 * 8) as usize;
            // Offsets and the magic can be put right.
            let is_put_right = matches!(bit / 8 % batch_size, 0..8 | 16);
            bytes[bit / 8] ^= if is_put_right { 0 } else { 1 << (bit % 8) };
        }

        let valid = valid_front(&bytes);
        let fs = fs.kill();
        fs.plant(&path, bytes.clone());
        let (_manager, log) = fresh(&fs, large);
        let left = fs
            .files()
            .into_iter()
            .find(|(other, _)| *other == path)
            .unwrap()
            .1;
        assert_eq!(left.len(), valid, "case {case}");

        let end = records::Batches::new(Bytes::from(left))
            .last()
            .map_or(0, |batch| batch.unwrap().next_offset().0);

        // Batches behind a flipped bit are set aside, and their offsets are not given out again.
        let behind = case % 3 == 2 && log.log_end_offset() > Offset(end);
        assert!(
            behind || log.log_end_offset() == Offset(end),
            "case {case}: {}",
            log.log_end_offset()
        );

        let set_aside = listing(&fs).iter().any(|name| name.ends_with(".set-aside"));
        assert!(
            set_aside >= behind && (case % 3 == 2 || !set_aside),
            "case {case}"
        );

        let expected = if end == 0 {
            Vec::new()
        } else {
            vec![end as i32 - 1]
        };
        let sequences: Vec<_> = log
            .active_producers()
            .iter()
            .map(|line| line.last_sequence)
            .collect();
        assert!(
            sequences == expected || case % 3 == 2,
            "case {case}: {sequences:?}"
        );
    }
}

/// Compaction leaves gaps, and they stay when a topic is compacted no more.
#[test]
fn segments_behind_a_gap_stay() {
    for clean in [true, false] {
        let fs = MemoryFileSystem::new();
        let (manager, log) = fresh(&fs, config());
        append_many(&log, 40);
        if clean {
            manager.shutdown(BrokerEpoch(1)).unwrap();
        }

        let fs = fs.kill();
        let first = file("00000000000000000000.log");
        let mut content = fs
            .files()
            .into_iter()
            .find(|(path, _)| *path == first)
            .unwrap()
            .1;
        let left = 3;
        content.truncate(left * Batch::default().bytes().len());
        fs.plant(&first, content);

        let (_manager, log) = fresh(&fs, config());
        let names = listing(&fs)
            .into_iter()
            .filter(|name| name.ends_with(".log"));
        let second: i64 = { names }.nth(1).unwrap()[..20].parse().unwrap();
        assert!(second > left as i64);
        assert_eq!(
            read_all(&log, 0).unwrap(),
            (0..left as i64).chain(second..40).collect::<Vec<_>>(),
            "{clean}"
        );
        assert_eq!(log.log_end_offset(), Offset(40));
    }
}

#[test]
fn kafkas_padded_indexes_are_understood() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, config());
    append_many(&log, 60);
    let end = log.log_end_offset();
    manager.shutdown(BrokerEpoch(0)).unwrap();
    drop((manager, log));

    for (path, mut content) in fs.files() {
        if path
            .extension()
            .is_some_and(|kind| kind == "index" || kind == "timeindex")
        {
            // As Kafka leaves them when it is killed.
            let entry = if path.extension().is_some_and(|kind| kind == "index") {
                8
            } else {
                12
            };
            content.resize((10 << 20) / entry * entry / 100, 0);
            fs.plant(path, content);
        }
    }

    let (_manager, log) = fresh(
        &fs,
        LogConfig {
            segment_bytes: base::ByteCount(1000),
            ..config()
        },
    );
    assert_eq!(log.log_end_offset(), end);
    for offset in 0..end.0 {
        assert_eq!(read_from(&log, offset).unwrap().base_offset, Offset(offset));
    }

    assert_eq!(
        log.offset_for_timestamp(NOW).unwrap().unwrap().offset,
        Offset(0)
    );
    append_many(&log, 30);
    assert_eq!(
        read_all(&log, 0).unwrap(),
        (0..end.0 + 30).collect::<Vec<_>>()
    );
}

#[test]
fn interrupted_compaction_is_finished_or_undone() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, config());
    append_many(&log, 40);
    let segments = log.segment_count();
    manager.shutdown(BrokerEpoch(0)).unwrap();
    drop((manager, log));

    let logs: Vec<_> = listing(&fs)
        .into_iter()
        .filter(|name| name.ends_with(".log"))
        .collect();

    // The first two segments were compacted into one that has a single batch left.
    let kept = Batch::default().stored(3, 0);
    fs.plant(file("00000000000000000000.log.swap"), kept.to_vec());
    fs.plant(
        file(&logs[2].replace(".log", ".log.cleaned")),
        vec![1, 2, 3],
    );
    fs.plant(file("00000000000000000000.index.deleted"), vec![1, 2, 3]);

    let (_manager, log) = fresh(&fs, config());
    assert_eq!(log.segment_count(), segments);
    assert_eq!(read_from(&log, 0).unwrap().base_offset, Offset(3));
    let left = listing(&fs);
    assert!(!left.iter().any(|name| name.ends_with("swap")
        || name.ends_with("cleaned")
        || name.ends_with("deleted")));
}
