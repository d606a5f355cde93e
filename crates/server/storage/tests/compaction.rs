//! What the cleaner leaves of a log, also when something happens meanwhile.
mod kafka;

use crate::support::*;
use base::{BrokerEpoch, ByteCount, LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use bytes::Bytes;
use mainstem_storage::{
    AbandonedOffsets, Append, AppendOrigin, Error, FileSystem, Log, LogConfig, LogManager, Read,
    RecordLocation,
    cleaner::{self, Candidate, Cleaner, CompactionConfig, Report},
    fs::{Failure, Fault, MemoryFileSystem, Operation},
};
use records::{
    BatchBuilder, Batches, Compression, ControlRecord, NewRecord,
    control::{self, EndTransactionMarker},
};
use std::{
    collections::{BTreeMap, HashSet},
    ops::ControlFlow,
    sync::{Arc, Mutex, mpsc},
    thread::{self, JoinHandle},
    time::Duration,
};

const DELETE_RETENTION_MS: i64 = 500;

fn compacted() -> LogConfig {
    LogConfig {
        compact: true,
        delete: false,
        ..config()
    }
}

fn settings() -> CompactionConfig {
    CompactionConfig {
        min_dirty_ratio: 0.0,
        min_lag: Duration::ZERO,
        max_lag: Duration::MAX,
        delete_retention: Duration::from_millis(DELETE_RETENTION_MS as u64),
    }
}

fn cleaner() -> Cleaner {
    Cleaner::new(ByteCount(1 << 20), 0.9)
}

fn clean_with(cleaner: &Cleaner, log: &Arc<Log>, now_ms: i64) -> Result<Report, cleaner::Error> {
    let candidate = Candidate::of(log, settings(), now_ms)?.unwrap();
    cleaner.clean(&candidate, now_ms, &mut |_| ControlFlow::Continue(()))
}

fn clean(log: &Arc<Log>, now_ms: i64) -> Report {
    clean_with(&cleaner(), log, now_ms).unwrap()
}

type Pair<'a> = (Option<&'a str>, Option<&'a str>);

/// Appends a batch and lets everything be committed.
fn put_with(log: &Log, builder: BatchBuilder, records: &[Pair<'_>]) {
    let mut builder = builder;
    for (key, value) in records {
        let key = key.map(str::as_bytes);
        let value = value.map(str::as_bytes);
        builder
            .append(&NewRecord {
                timestamp: NOW,
                key,
                value,
                headers: &[],
            })
            .unwrap();
    }

    log.append_as_leader(Append::new(builder.build(), LeaderEpoch(0), NOW))
        .unwrap();
    log.set_high_watermark(log.log_end_offset());
}

fn put(log: &Log, key: &str, value: Option<&str>) {
    put_with(
        log,
        BatchBuilder::new(Compression::None),
        &[(Some(key), value)],
    );
}

fn end_transaction(log: &Log, producer: i64, epoch: i16, committed: bool) {
    let placement = control::Placement {
        base_offset: Offset(0),
        partition_leader_epoch: LeaderEpoch(0),
        timestamp: NOW,
    };
    let marker = EndTransactionMarker {
        committed,
        coordinator_epoch: 0,
    };
    let batch = control::end_transaction(
        placement,
        ProducerId(producer),
        ProducerEpoch(epoch),
        marker,
    );
    let append = Append::new(batch, LeaderEpoch(0), NOW);
    log.append_as_leader(Append {
        origin: AppendOrigin::Coordinator,
        ..append
    })
    .unwrap();
    log.set_high_watermark(log.log_end_offset());
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Row {
    offset: i64,
    key: Option<String>,
    value: Option<String>,
}

/// What a consumer of committed records gets, as Kafka's clients read: with the aborted
/// transactions that each answer tells of.
fn committed(log: &Log, max_bytes: usize) -> Result<Vec<Row>, Error> {
    let mut rows = Vec::new();
    let mut at = log.log_start_offset();
    while at < log.log_end_offset() {
        let read = Read {
            from: at,
            max_bytes,
            upper_bound: Offset::MAX,
            min_one_batch: true,
        };
        let (found, mut aborted) = log.read_together(|| {
            let found = log.read(read)?;
            let aborted = log.aborted_transactions(at, found.next_offset)?;
            Ok::<_, Error>((found, aborted))
        })?;
        if found.size == 0 {
            break;
        }

        let mut skipped = HashSet::new();
        for batch in Batches::new(Bytes::from(found.chunks.concat())) {
            let batch = batch.unwrap();
            batch.verify_crc().unwrap();
            for begun in aborted.extract_if(.., |entry| entry.first_offset <= batch.last_offset()) {
                skipped.insert(begun.producer_id);
            }

            let records = batch.records(1 << 22).unwrap();
            if batch.is_control() {
                let markers = records
                    .iter()
                    .map(|record| ControlRecord::read(&record.unwrap()).unwrap());
                for marker in markers {
                    if matches!(marker, ControlRecord::EndTransaction(marker) if !marker.committed)
                    {
                        skipped.remove(&batch.producer_id);
                    }
                }
                continue;
            }

            if batch.is_transactional() && skipped.contains(&batch.producer_id) {
                continue;
            }
            let text = |bytes: Option<&[u8]>| {
                bytes.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap())
            };
            let records = records
                .iter()
                .map(Result::unwrap)
                .filter(|record| record.offset >= at);
            rows.extend(records.map(|record| Row {
                offset: record.offset.0,
                key: text(record.key),
                value: text(record.value),
            }));
        }
        at = found.next_offset;
    }
    Ok(rows)
}

/// The last record of each key that has a value: what a table made of the log holds.
fn table(rows: &[Row]) -> BTreeMap<String, Row> {
    let mut table = BTreeMap::new();
    for row in rows {
        let Some(key) = row.key.clone() else { continue };
        match row.value {
            Some(_) => drop(table.insert(key, row.clone())),
            None => drop(table.remove(&key)),
        }
    }
    table
}

fn offsets(log: &Log) -> Vec<i64> {
    committed(log, 1 << 20)
        .unwrap()
        .iter()
        .map(|row| row.offset)
        .collect()
}

/// Asserts that the clean part has each key once and nothing without a key.
#[track_caller]
fn check_clean(rows: &[Row], clean_end: Offset, context: &str) {
    let mut keys = HashSet::new();
    for row in rows.iter().filter(|row| row.offset < clean_end.0) {
        assert!(
            row.key.is_some() && keys.insert(&row.key),
            "{context}: {row:?} up to {clean_end}"
        );
    }
}

/// A log on a disk where everything is durable, with 40 records of 10 keys.
fn small(fs: &MemoryFileSystem) -> (LogManager, Arc<Log>) {
    let (manager, log) = fresh(fs, compacted());
    for i in 0..40 {
        put(
            &log,
            &format!("key {}", i * 7 % 10),
            Some(&format!("value {i}")),
        );
    }
    log.roll(NOW).unwrap();
    log.flush().unwrap();
    // Otherwise the flusher writes the recovery points in the background, because of the roll.
    manager.checkpoint_recovery_points().unwrap();
    manager.checkpoint_high_watermarks().unwrap();
    (manager, log)
}

#[test]
fn the_last_record_of_each_key_stays_at_its_offset() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = small(&fs);
    let size = log.size_in_bytes();
    let segments = log.segment_count();
    let report = clean(&log, NOW);
    assert_eq!(offsets(&log), (30..40).collect::<Vec<_>>());
    assert_eq!((report.clean_end, report.bytes_before), (Offset(40), size));
    assert_eq!(report.bytes_after, log.size_in_bytes());
    assert!(log.size_in_bytes() < size / 3);
    assert_eq!(
        (log.log_start_offset(), log.log_end_offset()),
        (Offset(0), Offset(40))
    );

    // What has become small becomes one segment, beside the active one.
    assert_eq!(log.segment_count(), segments);
    assert_eq!(clean(&log, NOW).bytes_after, report.bytes_after);
    assert_eq!(log.segment_count(), 2);

    // Now there is nothing left to do, and nothing is written again.
    let writes = fs.writes();
    assert_eq!(clean(&log, NOW).bytes_after, report.bytes_after);
    assert_eq!(fs.writes(), writes);

    let path = format!("{DIR}/cleaner-offset-checkpoint");
    let checkpoint = fs
        .files()
        .into_iter()
        .find(|(file, _)| file.to_str() == Some(&path))
        .unwrap()
        .1;
    assert_eq!(
        String::from_utf8(checkpoint).unwrap(),
        "0\n1\norders 0 40\n"
    );
    manager.shutdown(BrokerEpoch(0)).unwrap();

    let (_manager, log) = fresh(&fs.kill(), compacted());
    assert_eq!(offsets(&log), (30..40).collect::<Vec<_>>());
    assert_eq!(
        log.offset_for_timestamp(NOW).unwrap().unwrap().offset,
        Offset(30)
    );
    assert!(
        !Candidate::of(&log, settings(), NOW)
            .unwrap()
            .unwrap()
            .is_due()
    );
}

#[test]
fn a_deletion_stays_until_its_time_is_over() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = fresh(&fs, compacted());
    put(&log, "a", Some("1"));
    put(&log, "b", Some("1"));
    put(&log, "a", None);
    log.roll(NOW).unwrap();
    clean(&log, NOW);
    assert_eq!(offsets(&log), [1, 2]);
    // The time begins with the first cleaning.
    clean(&log, NOW + DELETE_RETENTION_MS - 1);
    assert_eq!(offsets(&log), [1, 2]);
    clean(&log, NOW + DELETE_RETENTION_MS);
    assert_eq!(offsets(&log), [1]);
    assert_eq!(log.log_end_offset(), Offset(3));
}

/// KAFKA-14055, KAFKA-8351
#[test]
fn the_cleaner_stops_at_an_open_transaction_and_keeps_markers_that_have_records() {
    let (_manager, log) = fresh(&MemoryFileSystem::new(), compacted());
    let put_in_transaction = |producer, key| {
        let builder = BatchBuilder::new(Compression::None).producer(
            ProducerId(producer),
            ProducerEpoch(0),
            0,
        );
        put_with(&log, builder.transactional(), &[(Some(key), Some("1"))]);
    };

    let clean_for_long = |rounds: std::ops::Range<i64>| {
        log.roll(NOW).unwrap();
        for round in rounds {
            clean(&log, NOW + round * DELETE_RETENTION_MS);
        }
    };
    put_in_transaction(1, "a");
    end_transaction(&log, 1, 0, true);

    // The bytes of a commit marker's key.
    put(&log, "\0\0\0\x01", Some("1"));
    put(&log, "b", Some("1"));
    log.roll(NOW).unwrap();
    put_in_transaction(2, "a");
    put(&log, "b", Some("2"));
    clean_for_long(0..4);
    assert_eq!(records_and_markers(&log), [0, 1, 2, 3, 4, 5]);
    end_transaction(&log, 2, 0, true);
    clean_for_long(4..8);

    // The emptied batch at 0 is the last of its producer, so it stays, and its marker with it.
    assert_eq!(records_and_markers(&log), [1, 2, 4, 5, 6]);
}

/// The offsets of the batches that still have a record.
fn records_and_markers(log: &Log) -> Vec<i64> {
    let mut offsets = Vec::new();
    let mut from = 0;
    while from < log.log_end_offset().0 {
        let found = read_from(log, from).unwrap();
        let batches = Batches::new(Bytes::from(found.chunks.concat())).map(Result::unwrap);
        offsets.extend(
            batches
                .filter(|batch| batch.record_count > 0)
                .map(|batch| batch.base_offset.0),
        );
        from = found.next_offset.0.max(from + 1);
    }
    offsets
}

#[test]
fn a_topic_that_was_not_compacted_loses_its_records_without_keys() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = fresh(&fs, config());
    append_many(&log, 30);
    put(&log, "a", Some("1"));
    put(&log, "a", Some("2"));
    log.roll(NOW).unwrap();
    assert!(Candidate::of(&log, settings(), NOW).unwrap().is_none());
    log.set_config(compacted());
    assert_eq!(clean(&log, NOW).records_without_key, 30);
    assert_eq!(offsets(&log), [31]);

    // And back: what is deleted by age or by request is no part of the log any more.
    log.set_config(config());
    for i in 0..30 {
        put(&log, "a", Some(&format!("{i}")));
    }

    log.increment_log_start_offset(Offset(50)).unwrap();
    log.delete_old_segments(NOW).unwrap();
    log.roll(NOW).unwrap();
    log.set_config(compacted());
    clean(&log, NOW);
    assert_eq!(offsets(&log), [61]);
}

/// Producers with and without transactions, tombstones, all codecs, keys again and again.
struct Writer {
    random: Random,
    sequences: BTreeMap<i64, i32>,
    open: HashSet<i64>,
}

impl Writer {
    fn new(seed: u64) -> Self {
        Self {
            random: Random(seed),
            sequences: BTreeMap::new(),
            open: HashSet::new(),
        }
    }

    fn write(&mut self, log: &Log, steps: u64, with_keyless: bool) {
        for _ in 0..steps {
            let producer = self.random.below(9) as i64;
            if self.open.contains(&producer) && self.random.below(3) == 0 {
                end_transaction(log, producer, 0, self.random.below(2) == 0);
                self.open.remove(&producer);
                continue;
            }

            let codec = Compression::ALL[self.random.below(5) as usize];
            let mut builder = BatchBuilder::new(codec);
            let count = 1 + self.random.below(5) as i32;
            if producer > 2 {
                let sequence = self.sequences.entry(producer).or_default();
                builder = builder.producer(ProducerId(producer), ProducerEpoch(0), *sequence);
                *sequence += count;
            }

            if producer > 5 {
                builder = builder.transactional();
                self.open.insert(producer);
            }

            let records: Vec<_> = (0..count)
                .map(|i| {
                    let key = format!("key {}", self.random.below(15));
                    let value = format!("value {i} {}", self.random.below(1000));
                    let has_key = !with_keyless || self.random.below(9) > 0;
                    (
                        has_key.then_some(key),
                        (self.random.below(5) > 0).then_some(value),
                    )
                })
                .collect();

            let records: Vec<_> = records
                .iter()
                .map(|(key, value)| (key.as_deref(), value.as_deref()))
                .collect();
            put_with(log, builder, &records);
        }
    }

    fn end_all(&mut self, log: &Log) {
        for producer in std::mem::take(&mut self.open) {
            end_transaction(log, producer, 0, self.random.below(2) == 0);
        }
    }
}

fn remove_snapshots(fs: &MemoryFileSystem) {
    for name in listing(fs)
        .into_iter()
        .filter(|name| name.ends_with(".snapshot"))
    {
        fs.remove_file(&file(&name)).unwrap();
    }
}

fn producers(log: &Log) -> Vec<(i64, i16, i32, Option<Offset>)> {
    let line = |line: mainstem_storage::ActiveProducer| {
        (
            line.producer_id.0,
            line.producer_epoch.0,
            line.last_sequence,
            line.current_transaction_start,
        )
    };
    log.active_producers().into_iter().map(line).collect()
}

#[test]
fn a_table_made_of_the_log_never_changes() {
    for seed in 0..cases(40) {
        let mut fs = MemoryFileSystem::new();
        let (mut manager, mut log) = fresh(&fs, compacted());
        let mut writer = Writer::new(seed);

        // From room for a few keys to room for all.
        let cleaner = Cleaner::new(ByteCount(160 << writer.random.below(5)), 0.8);
        let mut now_ms = NOW;
        for phase in 0..4 {
            writer.write(&log, 40, phase == 0);
            if writer.random.below(2) == 0 {
                writer.end_all(&log);
            }

            log.roll(now_ms).unwrap();
            let expected = table(&committed(&log, 1 << 20).unwrap());
            let end = log.log_end_offset();
            let stable = log.last_stable_offset();
            let known = producers(&log);
            let mut clean_end = Offset(-1);

            loop {
                let report = clean_with(&cleaner, &log, now_ms).unwrap();
                let context = format!(
                    "seed {seed}, phase {phase}, clean up to {}",
                    report.clean_end
                );
                for max_bytes in [1, 700, 1 << 20] {
                    let rows = committed(&log, max_bytes).unwrap();
                    assert_eq!(table(&rows), expected, "{context}, read by {max_bytes}");
                    check_clean(&rows, report.clean_end, &context);
                }

                assert_eq!(
                    (log.log_end_offset(), log.last_stable_offset()),
                    (end, stable),
                    "{context}"
                );
                assert_eq!(report.unreadable_batches + report.damaged_segments, 0);
                if report.clean_end == clean_end {
                    break;
                }

                assert!(report.clean_end > clean_end, "{context}");
                clean_end = report.clean_end;
            }

            assert!(clean_end <= stable);
            now_ms += DELETE_RETENTION_MS / 2 + 1;

            // The batches alone tell what a restart must know.
            manager.shutdown(BrokerEpoch(0)).unwrap();
            fs = fs.kill();
            remove_snapshots(&fs);
            (manager, log) = fresh(&fs, compacted());
            assert_eq!(producers(&log), known, "seed {seed}, phase {phase}");
            assert_eq!(
                table(&committed(&log, 1 << 20).unwrap()),
                expected,
                "seed {seed}, phase {phase}"
            );
            log.set_high_watermark(log.log_end_offset());
        }
    }
}

/// After the last record and the marker are gone, their producer must not begin anew.
#[test]
fn a_producer_that_wrote_only_a_marker_keeps_its_epoch() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, compacted());
    let builder = BatchBuilder::new(Compression::None).producer(ProducerId(7), ProducerEpoch(0), 0);
    put_with(&log, builder.transactional(), &[(Some("a"), Some("1"))]);
    end_transaction(&log, 7, 1, false);
    put(&log, "b", Some("1"));
    log.roll(NOW).unwrap();

    let known = producers(&log);
    assert_eq!(known, [(7, 1, -1, None)]);
    for now_ms in [
        NOW,
        NOW + DELETE_RETENTION_MS,
        NOW + 2 * DELETE_RETENTION_MS,
    ] {
        clean(&log, now_ms);
    }

    assert_eq!(offsets(&log), [2]);
    manager.shutdown(BrokerEpoch(0)).unwrap();
    let fs = fs.kill();
    remove_snapshots(&fs);

    let (_manager, log) = fresh(&fs, compacted());
    assert_eq!(producers(&log), known);
}

type Disks = Arc<Mutex<Vec<MemoryFileSystem>>>;

/// Keeps the disk as it is found after a loss of power, and after the death of the process, before
/// each operation to come.
fn crash_at_every_step(fs: &MemoryFileSystem, disks: &Disks) {
    let again = fs.clone();
    let found = Arc::clone(disks);
    fs.interrupt(0, move || {
        let seed = found.lock().unwrap().len() as u64;
        let crashed = [again.crash(seed), again.crash(seed + 1), again.kill()];
        found.lock().unwrap().extend(crashed);
        crash_at_every_step(&again, &found);
    });
}

/// What must be the same after every crash.
#[derive(Debug, PartialEq)]
struct Known {
    table: BTreeMap<String, Row>,
    end: Offset,
    producers: Vec<(i64, i16, i32, Option<Offset>)>,
}

impl Known {
    fn of(log: &Log) -> Self {
        Self {
            table: table(&committed(log, 1 << 20).unwrap()),
            end: log.log_end_offset(),
            producers: producers(log),
        }
    }
}

/// The disks after a crash at each step of a cleaning in which also deletions and markers go.
fn crash_while_cleaning(seed: u64, now_ms: i64) -> (Known, Vec<MemoryFileSystem>) {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, compacted());
    let mut writer = Writer::new(seed);
    writer.write(&log, 40, false);
    writer.end_all(&log);
    log.roll(NOW).unwrap();
    clean(&log, NOW);
    writer.write(&log, 15, false);
    writer.end_all(&log);
    log.roll(NOW).unwrap();
    log.flush().unwrap();
    manager.checkpoint_high_watermarks().unwrap();
    manager.checkpoint_recovery_points().unwrap();

    let known = Known::of(&log);
    let disks = Disks::default();
    crash_at_every_step(&fs, &disks);
    clean(&log, now_ms);
    fs.stop_interrupting();

    let disks = std::mem::take(&mut *disks.lock().unwrap());
    (known, disks)
}

fn unfinished(fs: &MemoryFileSystem) -> Vec<String> {
    let is_left = |name: &String| name.ends_with(".cleaned") || name.ends_with(".swap");
    listing(fs).into_iter().filter(is_left).collect()
}

#[test]
fn a_crash_at_any_step_leaves_the_old_or_the_new_state() {
    for seed in 0..cases(3) {
        let now_ms = NOW + DELETE_RETENTION_MS;
        let (known, disks) = crash_while_cleaning(seed, now_ms);
        assert!(disks.len() > 300, "{} disks", disks.len());
        for (step, fs) in disks.into_iter().enumerate() {
            let context = format!("seed {seed}, disk {step}");
            let (_manager, log) = fresh(&fs, compacted());
            assert_eq!(
                table(&committed(&log, 1).unwrap()),
                known.table,
                "{context}"
            );
            assert_eq!(Known::of(&log), known, "{context}");
            assert!(unfinished(&fs).is_empty(), "{context}: {:?}", listing(&fs));
            log.set_high_watermark(known.end);

            let report = clean(&log, now_ms);
            let rows = committed(&log, 1 << 20).unwrap();
            check_clean(&rows, report.clean_end, &context);
            assert_eq!(
                (report.clean_end, &table(&rows)),
                (known.end, &known.table),
                "{context}"
            );
        }
    }
}

/// The start after a crash finishes a replacement or takes it back, and may be interrupted as well.
#[test]
fn a_crash_while_the_log_is_opened_again_changes_nothing() {
    for seed in 0..cases(1) {
        let (known, disks) = crash_while_cleaning(seed, NOW + DELETE_RETENTION_MS);
        let disks = disks
            .into_iter()
            .enumerate()
            .filter(|(_, fs)| !unfinished(fs).is_empty());
        let mut count = 0;

        for (step, fs) in disks.step_by(19) {
            let again = Disks::default();
            crash_at_every_step(&fs, &again);
            drop(fresh(&fs, compacted()));
            fs.stop_interrupting();
            for (second, fs) in std::mem::take(&mut *again.lock().unwrap())
                .into_iter()
                .enumerate()
            {
                let (_manager, log) = fresh(&fs, compacted());
                assert_eq!(
                    Known::of(&log),
                    known,
                    "seed {seed}, disk {step}, then {second}"
                );
                count += 1;
            }
        }
        assert!(count > 300, "{count} disks");
    }
}

#[test]
fn an_operation_that_fails_costs_no_record() {
    use Operation::{Open, Read, Remove, Rename, Sync, SyncFolder, Write};
    let mut failures = 0;
    for operation in [Open, Read, Write, Sync, SyncFolder, Rename, Remove] {
        for skip in 0..40 {
            let context = format!("{operation:?} {skip}");
            let fs = MemoryFileSystem::new();
            let (manager, log) = small(&fs);
            let expected = table(&committed(&log, 1 << 20).unwrap());
            let failure = Failure::Error(std::io::ErrorKind::Other);
            fs.inject(Fault {
                operation,
                suffix: "",
                skip,
                times: 1,
                failure,
            });

            let cleaned = clean_with(&cleaner(), &log, NOW);
            let goes_on = !manager.describe()[0].offline;
            if cleaned.is_err() && goes_on {
                assert_eq!(
                    table(&committed(&log, 1 << 20).unwrap()),
                    expected,
                    "{context}"
                );
            }

            failures += usize::from(cleaned.is_err());
            for fs in [fs.kill(), fs.crash(skip as u64)] {
                let (_manager, log) = fresh(&fs, compacted());
                assert_eq!(
                    table(&committed(&log, 1 << 20).unwrap()),
                    expected,
                    "{context}: {cleaned:?}"
                );
                assert!(unfinished(&fs).is_empty(), "{context}: {:?}", listing(&fs));
            }
        }
    }
    assert!(failures > 50, "{failures} failures");
}

/// Something that happens between two operations of another thread.
struct Meanwhile {
    fs: MemoryFileSystem,
    started: mpsc::Receiver<JoinHandle<()>>,
}

/// Runs `action` after so many operations, on a thread of its own: it may have to wait for locks
/// that are held then. It gets a moment to come first.
fn meanwhile(
    fs: &MemoryFileSystem,
    step: usize,
    action: impl FnOnce() + Send + 'static,
) -> Meanwhile {
    let (start, started) = mpsc::channel();
    fs.interrupt(step, move || {
        let (done, is_done) = mpsc::channel();
        let run = move || {
            action();
            done.send(()).unwrap_or_default();
        };
        start.send(thread::spawn(run)).unwrap();
        let _ = is_done.recv_timeout(Duration::from_millis(20));
    });
    Meanwhile {
        fs: fs.clone(),
        started,
    }
}

impl Meanwhile {
    /// Waits for the end of the action. Returns false if its time never came.
    fn join(self) -> bool {
        if self.fs.stop_interrupting() {
            return false;
        }
        self.started.recv().unwrap().join().unwrap();
        true
    }
}

#[test]
fn readers_carry_on_while_segments_are_replaced() {
    let mut last_step = 0;
    for step in 0.. {
        let fs = MemoryFileSystem::new();
        let (_manager, log) = small(&fs);
        let expected = table(&committed(&log, 1 << 20).unwrap());
        // One that is being sent since before.
        let read = Read {
            from: Offset(0),
            max_bytes: 1 << 20,
            upper_bound: Offset::MAX,
            min_one_batch: true,
        };
        let RecordLocation::File(mut sent) = log.find_in_files(read).unwrap() else {
            panic!("it is in a file")
        };
        let mut bytes = vec![0; sent.len()];
        let half = bytes.len() / 2;
        assert_eq!(sent.read(&mut bytes[..half]).unwrap(), half);

        let cleaned = Arc::clone(&log);
        let cleaning = meanwhile(&fs, step, move || {
            clean(&cleaned, NOW);
        });
        assert_eq!(
            table(&committed(&log, 300).unwrap()),
            expected,
            "step {step}"
        );
        // The first one that is left at this moment.
        assert!(
            log.offset_for_timestamp(NOW).unwrap().unwrap().offset <= Offset(30),
            "step {step}"
        );
        if !cleaning.join() {
            break;
        }
        last_step = step;
        sent.read(&mut bytes[half..]).unwrap();
        let found = Batches::new(Bytes::from(bytes)).map(|batch| batch.unwrap().base_offset.0);
        assert!(found.eq(0..sent.next_offset().0), "step {step}");
    }
    assert!(last_step > 20, "{last_step} steps");
}

/// Once aborted records are gone, nothing tells that they were aborted. Nobody may get them from
/// memory then.
#[test]
fn aborted_records_are_never_taken_for_committed_ones() {
    for follows in [false, true] {
        let mut last_step = 0;
        for step in 0.. {
            let fs = MemoryFileSystem::new();
            let (_manager, log) = fresh(&fs, compacted());
            for i in 0..12 {
                if follows {
                    // So the newest batches stay in memory.
                    log.read(Read {
                        from: log.log_end_offset(),
                        max_bytes: 1,
                        upper_bound: Offset::MAX,
                        min_one_batch: true,
                    })
                    .unwrap();
                }

                let builder = BatchBuilder::new(Compression::None).producer(
                    ProducerId(7),
                    ProducerEpoch(0),
                    i,
                );
                put_with(
                    &log,
                    builder.transactional(),
                    &[(Some("a"), Some(&format!("{i}")))],
                );
                end_transaction(&log, 7, 0, i % 3 == 0);
            }

            log.roll(NOW).unwrap();
            log.flush().unwrap();
            let cleaned = Arc::clone(&log);
            let cleaning = meanwhile(&fs, step, move || {
                clean(&cleaned, NOW);
            });
            let rows = committed(&log, 400).unwrap();
            assert!(
                rows.iter().all(|row| row.offset % 6 == 0),
                "step {step}: {rows:?}"
            );
            assert_eq!(table(&rows)["a"].offset, 18, "step {step}");
            if !cleaning.join() {
                break;
            }

            last_step = step;
            assert_eq!(offsets(&log), [18], "step {step}");
        }

        // What comes from memory takes no step; the transaction index is always read.
        assert!(last_step > 2, "{last_step} steps");
    }
}

#[test]
fn a_log_that_changes_meanwhile_stays_right() {
    type Change = fn(&Log);
    let changes: [(&str, Change); 5] = [
        ("append", |log| put(log, "key 3", Some("new"))),
        ("roll", |log| log.roll(NOW).unwrap()),
        ("flush", |log| log.flush().unwrap()),
        ("truncate", |log| {
            assert!(log.truncate_to(Offset(25)).unwrap());
        }),
        ("delete", |log| {
            log.increment_log_start_offset(Offset(15)).unwrap();
            log.delete_old_segments(NOW).unwrap();
        }),
    ];

    for (name, change) in changes {
        let mut last_step = 0;
        for step in 0.. {
            let fs = MemoryFileSystem::new();
            let (_manager, log) = small(&fs);
            // What the log has without any cleaning.
            let untouched = fs.kill();
            let (_other, expected) = fresh(&untouched, compacted());
            expected.set_high_watermark(expected.log_end_offset());
            change(&expected);
            let expected = table(&committed(&expected, 1 << 20).unwrap());

            let changed = Arc::clone(&log);
            let change = meanwhile(&fs, step, move || change(&changed));
            let cleaned = clean_with(&cleaner(), &log, NOW);
            assert!(
                matches!(cleaned, Ok(_) | Err(cleaner::Error::Disturbed)),
                "{name} at {step}: {cleaned:?}"
            );
            if !change.join() {
                break;
            }
            last_step = step;
            for _ in 0..2 {
                let found = table(&committed(&log, 1 << 20).unwrap());
                if name == "truncate" {
                    // Committed records are truncated only by an unclean election. Older ones may
                    // have gone before.
                    assert!(
                        found
                            .iter()
                            .all(|(key, row)| expected.get(key) == Some(row)),
                        "{name} at {step}"
                    );
                } else {
                    assert_eq!(found, expected, "{name} at {step}");
                }
                clean(&log, NOW);
            }
        }
        assert!(last_step > 50, "{name}: {last_step} steps");
    }
}

#[test]
fn a_full_disk_costs_nothing_but_the_cleaning() {
    let mut failures = 0;
    for room in (0..).step_by(40) {
        let fs = MemoryFileSystem::new();
        let (manager, log) = small(&fs);
        let before = committed(&log, 1 << 20).unwrap();
        fs.limit_space(Some(fs.used_bytes() + room));

        let cleaned = clean_with(&cleaner(), &log, NOW);
        fs.limit_space(None);
        assert!(!manager.describe()[0].offline);
        assert_eq!(
            table(&committed(&log, 1 << 20).unwrap()),
            table(&before),
            "{room}"
        );

        match cleaned {
            Ok(_) => break,
            Err(error) => assert!(
                matches!(error, cleaner::Error::Storage(Error::NoSpace(_))),
                "{error}"
            ),
        }

        assert!(
            !listing(&fs).iter().any(|name| name.ends_with(".cleaned")),
            "{room}"
        );
        failures += 1;
        clean(&log, NOW);
        assert_eq!(offsets(&log), (30..40).collect::<Vec<_>>(), "{room}");
    }
    assert!(failures > 3);
}

#[test]
fn a_damaged_segment_stays_and_so_does_every_later_deletion() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = fresh(&fs, compacted());
    for i in 0..40 {
        put(&log, &format!("key {}", i % 10), Some("value"));
    }

    put(&log, "key 3", None);
    log.roll(NOW).unwrap();
    log.flush().unwrap();
    let logs: Vec<_> = listing(&fs)
        .into_iter()
        .filter(|name| name.ends_with(".log"))
        .collect();
    let second: i64 = logs[1][..20].parse().unwrap();
    let third: i64 = logs[2][..20].parse().unwrap();

    // In the second batch of the second segment.
    let damaged = fs
        .open(&file(&logs[1]), mainstem_storage::fs::Access::Existing)
        .unwrap();
    let size = log.read(Read {
        from: Offset(second),
        max_bytes: 1,
        upper_bound: Offset::MAX,
        min_one_batch: true,
    });
    damaged
        .write_at(
            &[std::io::IoSlice::new(b"???")],
            size.unwrap().size as u64 + 65,
        )
        .unwrap();

    for now_ms in [
        NOW,
        NOW + DELETE_RETENTION_MS,
        NOW + 2 * DELETE_RETENTION_MS,
    ] {
        assert_eq!(clean(&log, now_ms).damaged_segments, 1);
        let mut left = Vec::new();
        let mut at = Offset(0);
        while at < log.log_end_offset() {
            match log.read(Read {
                from: at,
                max_bytes: 1,
                upper_bound: Offset::MAX,
                min_one_batch: true,
            }) {
                Ok(found) if found.size == 0 => break,
                Ok(found) => {
                    left.push(found.base_offset.0);
                    at = found.next_offset;
                }
                Err(Error::Corrupt { .. }) => at = log.offset_after_damage(at).unwrap(),
                Err(error) => panic!("{error}"),
            }
        }

        let damaged = (second..third).filter(|offset| *offset != second + 1);
        let newest = (30..41).filter(|offset| *offset != 33);
        assert_eq!(left, damaged.chain(newest).collect::<Vec<_>>());
    }
}

/// A batch with a valid CRC whose records make no sense, as a producer may have sent it before
/// batches were looked into.
#[test]
fn a_batch_that_nobody_can_read_stays() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = fresh(&fs, compacted());
    put(&log, "a", Some("1"));
    put(&log, "b", Some("1"));

    let mut builder = BatchBuilder::new(Compression::None);
    for key in [b"a", b"b"] {
        builder
            .append(&NewRecord {
                timestamp: NOW,
                key: Some(key),
                value: Some(b"2"),
                headers: &[],
            })
            .unwrap();
    }

    let mut broken = builder.build().to_vec();
    let last = broken.len() - 1;
    broken[last] = 9;
    let mut header = records::BatchHeader::read(&broken).unwrap();
    header.set_crc(&broken[records::HEADER_LEN..]);
    broken[..records::HEADER_LEN].copy_from_slice(&header.to_bytes());
    log.append_as_leader(Append::new(broken.into(), LeaderEpoch(0), NOW))
        .unwrap();
    put(&log, "b", Some("3"));
    log.set_high_watermark(log.log_end_offset());
    log.roll(NOW).unwrap();
    assert_eq!(clean(&log, NOW).unreadable_batches, 1);
    assert_eq!(read_all(&log, 0).unwrap(), [0, 2, 4]);
}

/// One batch with more keys than fit the memory, and larger than all buffers.
#[test]
fn a_batch_larger_than_the_memory_is_cleaned_in_parts() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = fresh(
        &fs,
        LogConfig {
            segment_bytes: ByteCount::mib(64),
            ..compacted()
        },
    );

    let value = "v".repeat(50_000);
    let keys: Vec<_> = (0..30).map(|i| format!("key {i}")).collect();
    let records: Vec<_> = keys
        .iter()
        .map(|key| (Some(key.as_str()), Some(value.as_str())))
        .collect();
    for compression in [Compression::None, Compression::Zstd] {
        put_with(&log, BatchBuilder::new(compression), &records);
    }

    log.roll(NOW).unwrap();
    let cleaner = Cleaner::new(ByteCount(128), 0.9);
    let mut rounds = 0;
    while clean_with(&cleaner, &log, NOW).unwrap().clean_end < Offset(60) {
        rounds += 1;
        assert!(rounds < 20);
    }

    assert!(rounds > 5);
    assert_eq!(offsets(&log), (30..60).collect::<Vec<_>>());
}

#[test]
fn a_cleaning_can_be_stopped() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = small(&fs);
    let before = committed(&log, 1 << 20).unwrap();
    let candidate = Candidate::of(&log, settings(), NOW).unwrap().unwrap();
    for steps in [0, 10, 45, 60] {
        let mut left = steps;
        let mut pace = |_| {
            left -= 1;
            if left < 0 {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };

        let stopped = cleaner().clean(&candidate, NOW, &mut pace);
        assert!(
            matches!(stopped, Err(cleaner::Error::Stopped)),
            "{steps}: {stopped:?}"
        );
        assert_eq!(
            table(&committed(&log, 1 << 20).unwrap()),
            table(&before),
            "{steps}"
        );
        assert!(
            !listing(&fs).iter().any(|name| name.ends_with(".cleaned")),
            "{steps}"
        );
    }
}

/// What Kafka leaves when it is killed at different moments of a replacement: it renames a
/// segment's log first.
#[test]
fn a_folder_that_kafka_compacted_halfway_opens() {
    const FIRST: &str = "00000000000000000000";
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, compacted());
    let builder =
        || BatchBuilder::new(Compression::None).producer(ProducerId(7), ProducerEpoch(0), 0);
    put_with(
        &log,
        builder().transactional(),
        &[(Some("a"), Some("aborted"))],
    );
    end_transaction(&log, 7, 0, false);
    for i in 0..40 {
        put(&log, "a", Some(&format!("{i}")));
    }

    manager.shutdown(BrokerEpoch(0)).unwrap();
    let before = offsets(&fresh(&fs.kill(), compacted()).1);
    let second: i64 = listing(&fs)
        .iter()
        .filter(|name| name.ends_with(".log"))
        .nth(1)
        .unwrap()[..20]
        .parse()
        .unwrap();

    // The marker and all records of the first segment are gone, or all but one.
    let one = Batch::default().stored(5, 0).to_vec();
    let new_state = |left: &[i64]| left.iter().copied().chain(second..42).collect::<Vec<_>>();
    for (present, absent, expected) in [
        (
            &[(".log.cleaned", &one[..]), (".index.cleaned", b"")][..],
            &[][..],
            before.clone(),
        ),
        (
            &[(".log.swap", &one), (".index.cleaned", b"")],
            &[],
            before.clone(),
        ),
        (
            &[
                (".log.swap", &one),
                (".index.swap", b""),
                (".timeindex.cleaned", b""),
            ],
            &[],
            before.clone(),
        ),
        (
            &[
                (".log.swap", &one),
                (".index.swap", b""),
                (".timeindex.swap", b""),
            ],
            &[],
            new_state(&[5]),
        ),
        (
            &[(".log.swap", &one), (".index.swap", b"")],
            &[".log", ".index"],
            new_state(&[5]),
        ),
        (
            &[(".log", &one), (".index.swap", b"")],
            &[".index", ".timeindex", ".txnindex"],
            new_state(&[5]),
        ),
        (
            &[
                (".log.swap", b""),
                (".index.swap", b""),
                (".timeindex.swap", b""),
            ],
            &[],
            new_state(&[]),
        ),
    ] {
        let fs = fs.kill();
        for suffix in absent {
            let path = file(&format!("{FIRST}{suffix}"));
            fs.rename(&path, &file(&format!("{FIRST}{suffix}.deleted")))
                .unwrap();
        }

        for (suffix, content) in present {
            fs.plant(file(&format!("{FIRST}{suffix}")), content.to_vec());
        }
        let (_manager, log) = fresh(&fs, compacted());
        assert_eq!(offsets(&log), expected, "{present:?}");

        let aborted = log.aborted_transactions(Offset(0), Offset::MAX).unwrap();
        assert_eq!(
            aborted.len(),
            usize::from(expected == before),
            "{present:?}"
        );

        let is_left = |name: &String| {
            [".cleaned", ".swap", ".deleted"]
                .iter()
                .any(|end| name.ends_with(end))
        };
        assert!(!listing(&fs).iter().any(is_left), "{:?}", listing(&fs));
    }
}

#[test]
fn abandoned_offsets_outlive_a_power_cut_and_reach_new_replicas_after_compaction() {
    let lost = AbandonedOffsets {
        from: Offset(0),
        to: Offset(5),
        decided_in: LeaderEpoch(3),
    };
    let (_leader_manager, leader) = fresh(&MemoryFileSystem::new(), compacted());
    leader
        .append_as_follower(Batch::of(1).stored(5, 0), NOW)
        .unwrap();
    let cover = leader.cover_abandoned(lost).unwrap().unwrap();

    let fs = MemoryFileSystem::new();
    let (_manager, log) = fresh(&fs, compacted());
    log.flush().unwrap();
    log.append_as_follower(Bytes::copy_from_slice(&cover.to_bytes()), NOW)
        .unwrap();
    let restarted = open(&fs.crash(0), compacted());
    assert_eq!(
        restarted.get(&partition()).unwrap().abandoned_offsets(),
        [lost]
    );

    put_with(
        &log,
        BatchBuilder::new(Compression::None),
        &[(Some("a"), Some("1"))],
    );
    log.roll(NOW).unwrap();
    clean(&log, NOW);

    let (_new_manager, new) = fresh(&MemoryFileSystem::new(), compacted());
    for batch in stored_batches(&log).into_values() {
        new.append_as_follower(batch, NOW).unwrap();
    }
    assert_eq!(new.abandoned_offsets(), [lost]);
}
