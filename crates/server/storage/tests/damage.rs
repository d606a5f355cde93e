//! One damaged file, whatever it is: nothing is lost but what was hit, no offset is given out
//! twice, and the log says where.
use crate::support::*;
use base::{BrokerEpoch, ByteCount, LeaderEpoch, Offset};
use bytes::Bytes;
use mainstem_storage::{Append, Error, FetchedRecords, Log, StorageOptions, fs::MemoryFileSystem};
use records::{BatchHeader, Batches};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};
use tracing::{Event, Level, Metadata, Subscriber, field::Visit, span};

thread_local! {
    /// File and position of each line about a damaged file that this thread has met.
    static REPORTS: RefCell<Vec<(PathBuf, u64)>> = const { RefCell::new(Vec::new()) };
}

struct Reports;

#[derive(Default)]
struct Fields {
    path: Option<PathBuf>,
    position: Option<u64>,
}

impl Visit for Fields {
    fn record_u64(&mut self, field: &tracing::field::Field, value: u64) {
        if field.name() == "position" {
            self.position = Some(value);
        }
    }

    fn record_debug(&mut self, field: &tracing::field::Field, value: &dyn std::fmt::Debug) {
        if field.name() == "path" {
            self.path = Some(format!("{value:?}").into());
        }
    }
}

impl Subscriber for Reports {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::WARN
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        if let Fields {
            path: Some(path),
            position: Some(position),
        } = fields
        {
            REPORTS.with_borrow_mut(|reports| reports.push((path, position)));
        }
    }
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

/// What a log holds, and the files that it lies in.
struct Sample {
    fs: MemoryFileSystem,
    batches: BTreeMap<i64, Bytes>,
    end: i64,
    /// Below this everything was on the disk.
    flushed: i64,
}

/// Several segments with indexes, snapshots, epochs and aborted transactions.
fn sample(clean: bool) -> Sample {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, config());
    let mut batches = BTreeMap::new();
    let mut sequence = 0;
    let mut flushed = 0;
    for i in 0..60 {
        let epoch = (i / 20) as i32;
        let batch = Batch {
            timestamp: NOW + i * 10,
            transactional: i % 7 == 3,
            ..Batch::by(5, 0, sequence, i % 3 + 1)
        };
        sequence += (i % 3 + 1) as i32;

        let info = log
            .append_as_leader(Append::new(batch.bytes(), LeaderEpoch(epoch), NOW))
            .unwrap();
        batches.insert(
            info.first_offset.0,
            batch.stored(info.first_offset.0, epoch),
        );
        if batch.transactional {
            let (base, bytes) = abort(&log, epoch);
            batches.insert(base, bytes);
        }

        if i == 45 {
            log.set_high_watermark(log.log_end_offset());
            log.increment_log_start_offset(Offset(2)).unwrap();
            log.flush().unwrap();
            manager.checkpoint_recovery_points().unwrap();
            manager.checkpoint_high_watermarks().unwrap();
            manager.checkpoint_log_start_offsets().unwrap();
            flushed = log.log_end_offset().0;
        }
    }

    let end = log.log_end_offset().0;
    log.set_high_watermark(Offset(end));
    if clean {
        manager.shutdown(BrokerEpoch(1)).unwrap();
        flushed = end;
    }

    Sample {
        fs: fs.kill(),
        batches,
        end,
        flushed,
    }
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    Flip { bit: usize },
    Cut { length: usize },
    Removed,
    Emptied,
    Doubled,
}

impl Damage {
    fn any(random: &mut Random, length: usize) -> Self {
        let below = |random: &mut Random, bound: usize| random.below(bound as u64) as usize;
        match random.below(6) {
            0 | 1 if length > 0 => Self::Flip {
                bit: below(random, length * 8),
            },
            2 if length > 0 => Self::Cut {
                length: below(random, length),
            },
            3 => Self::Emptied,
            4 => Self::Doubled,
            _ => Self::Removed,
        }
    }

    fn inflict(self, fs: &MemoryFileSystem, path: &Path, content: &[u8]) {
        use mainstem_storage::FileSystem;
        let mut damaged = content.to_vec();
        match self {
            Self::Flip { bit } => damaged[bit / 8] ^= 1 << (bit % 8),
            Self::Cut { length } => damaged.truncate(length),
            Self::Emptied => damaged.clear(),
            Self::Doubled => damaged.extend_from_slice(content),
            Self::Removed => return fs.remove_file(path).unwrap(),
        }
        fs.plant(path, damaged);
    }

    /// Whether the bytes `from..to` of the file are what they were.
    fn spares(self, from: usize, to: usize) -> bool {
        match self {
            Self::Flip { bit } => !(from..to).contains(&(bit / 8)),
            Self::Cut { length } => to <= length,
            Self::Removed | Self::Emptied => false,
            Self::Doubled => true,
        }
    }
}

/// Base offsets and positions of the batches in a segment's file.
fn places(content: &[u8]) -> Vec<(i64, usize, usize)> {
    let mut places = Vec::new();
    let mut at = 0;
    while let Ok(header) = BatchHeader::read(&content[at..]) {
        places.push((header.base_offset.0, at, at + header.size_in_bytes()));
        at += header.size_in_bytes();
    }
    places
}

type Reader = fn(&Log, i64) -> Result<FetchedRecords, Error>;

/// All that can be had from the log start on, past what is damaged.
fn read_past_damage(log: &Log, read_from: Reader) -> BTreeMap<i64, Bytes> {
    let mut found = BTreeMap::new();
    let mut at = log.log_start_offset();
    while at < log.log_end_offset() {
        match read_from(log, at.0) {
            Ok(read) if read.size == 0 => break,
            Ok(read) => {
                for batch in Batches::new(read.chunks.concat().into()) {
                    let batch = batch.unwrap();
                    found.insert(batch.base_offset.0, batch.into_bytes());
                }
                at = read.next_offset;
            }
            Err(Error::Corrupt { .. }) => {
                let next = log.offset_after_damage(at).unwrap();
                assert!(next > at, "{next} after {at}");
                at = next;
            }
            Err(error) => panic!("{error}"),
        }
    }
    found
}

fn check(
    sample: &Sample,
    clean: bool,
    path: &Path,
    content: &[u8],
    damage: Damage,
    readers: [Reader; 2],
) {
    let [first, second] = readers;
    let context = format!("{} {damage:?}, stopped in order: {clean}", path.display());
    let fs = sample.fs.kill();
    damage.inflict(&fs, path, content);
    REPORTS.take();
    let (_manager, log) = fresh(&fs, config());
    let start = log.log_start_offset().0;

    // What the damage has hit, and what had to go with it: what was not flushed yet and lies behind
    // it.
    let mut hit = BTreeSet::new();
    if path.extension().is_some_and(|kind| kind == "log") {
        let places = places(content);
        hit.extend(
            places
                .iter()
                .filter(|(_, from, to)| !damage.spares(*from, *to))
                .map(|(base, ..)| *base),
        );

        let doubled = places
            .last()
            .filter(|_| damage == Damage::Doubled)
            .map(|(base, ..)| base + 1);
        let first = hit
            .first()
            .copied()
            .or(doubled)
            .unwrap_or(i64::MAX)
            .max(sample.flushed);
        hit.extend(sample.batches.range(first..).map(|(base, _)| *base));
    }
    let found = read_past_damage(&log, first);
    for (base, bytes) in &found {
        let is_same = sample.batches.get(base) == Some(bytes);
        assert!(
            is_same || hit.contains(base) || damage_hits_offset(damage, content),
            "{context}: batch at {base}"
        );
    }
    let whole = sample
        .batches
        .iter()
        .filter(|(base, _)| !hit.contains(base));
    for (base, bytes) in whole.filter(|(base, _)| **base >= start) {
        assert_eq!(
            found.get(base),
            Some(bytes),
            "{context}: batch at {base} is lost"
        );
        // Also for one who comes from nowhere.
        let read = read_from(&log, *base).unwrap();
        assert_eq!(read.base_offset.0, *base, "{context}");
    }
    let lost: Vec<_> = hit
        .range(start..)
        .filter(|base| !found.contains_key(base))
        .collect();

    // No offset twice.
    let least = if clean { sample.end } else { sample.flushed };
    let end = log.log_end_offset().0;
    assert!(
        end >= least && found.last_key_value().is_none_or(|(base, _)| *base < end),
        "{context}: {end}"
    );
    let next = Append::new(Batch::default().bytes(), LeaderEpoch(9), NOW);
    assert_eq!(
        log.append_as_leader(next).unwrap().first_offset,
        Offset(end),
        "{context}"
    );
    assert_eq!(
        read_from(&log, end).unwrap().base_offset,
        Offset(end),
        "{context}"
    );

    // A search by time finds what a reader does.
    let mut readable = found.clone();
    readable.insert(end, Batch::default().stored(end, 9));
    for timestamp in [0, NOW, NOW + 300] {
        let first = log
            .offset_for_timestamp(timestamp)
            .unwrap()
            .map(|found| found.offset);
        assert_eq!(
            first,
            first_at(&readable, log.log_start_offset(), timestamp),
            "{context}: time {timestamp}"
        );
    }
    log.max_timestamp().unwrap();
    log.aborted_transactions(Offset(0), Offset(end)).unwrap();
    log.set_high_watermark(Offset(end));
    log.delete_old_segments(NOW).unwrap();

    // Nobody can tell that something was never flushed.
    if lost.iter().any(|base| **base < sample.flushed) {
        let reports = REPORTS.take();
        let segment = path.file_stem();
        let about = reports.iter().filter(|(reported, _)| {
            reported.parent() == path.parent() && reported.file_stem() == segment
        });
        assert!(
            about.count() > 0,
            "{context}: {lost:?} are lost, and reported are {reports:?}"
        );
    }

    // And once more, after an orderly stop.
    let before = read_past_damage(&log, second);
    drop(log);
    _manager.shutdown(BrokerEpoch(2)).unwrap();
    let (_manager, log) = fresh(&fs, config());
    assert_eq!(
        log.log_end_offset(),
        Offset(end + 1),
        "{context}, opened again"
    );
    assert_eq!(
        read_past_damage(&log, first),
        before,
        "{context}, opened again"
    );
}

/// The base offset and the leader epoch of a batch lie outside its CRC.
fn damage_hits_offset(damage: Damage, content: &[u8]) -> bool {
    let Damage::Flip { bit } = damage else {
        return false;
    };
    places(content)
        .iter()
        .any(|(_, from, _)| (*from..from + 16).contains(&(bit / 8)))
}

#[test]
fn a_search_by_time_passes_over_damage() {
    let fs = MemoryFileSystem::new();
    let options = StorageOptions {
        tail_cache: ByteCount(0),
        ..options(&fs)
    };
    let manager = try_open(options, config()).unwrap();
    let log = create(&manager, config());
    for i in 0..30 {
        append(&log, Batch::at(NOW + i)).unwrap();
    }

    let second = read_from(&log, 0).unwrap().next_offset;
    // The first and the last batch of each segment.
    for name in listing(&fs).iter().filter(|name| name.ends_with(".log")) {
        let mut bytes = content(&fs, name);
        for at in [0, places(&bytes).last().unwrap().1] {
            bytes[at + 70] ^= 1;
        }
        overwrite(&fs, name, &bytes);
    }

    let first_from = |timestamp| log.offset_for_timestamp(timestamp).unwrap().unwrap().offset;
    for is_known in [false, true] {
        assert_eq!(first_from(0), Offset(1), "{is_known}");
        assert_eq!(first_from(NOW + second.0 - 1), second.next(), "{is_known}");
        // Of the newest batch nothing can be read, but it is known to be there.
        let newest = log.max_timestamp().unwrap().unwrap();
        assert_eq!(
            (newest.offset, newest.timestamp),
            (Offset(29), NOW + 29),
            "{is_known}"
        );
        for offset in [0, second.0 - 1, second.0, 29] {
            assert!(matches!(
                read_from(&log, offset),
                Err(Error::Corrupt { .. })
            ));
        }
    }
}

#[test]
fn one_damaged_file_costs_no_more_than_what_was_hit() {
    // For all threads: what another one meets first would otherwise be left out for good.
    tracing::subscriber::set_global_default(Reports).unwrap();
    let mut random = Random(2026);
    for clean in [true, false] {
        let sample = sample(clean);
        let files = sample.fs.files();
        let mut kinds: BTreeMap<String, Vec<&(PathBuf, Vec<u8>)>> = BTreeMap::new();
        for file in files
            .iter()
            .filter(|(path, _)| !path.ends_with("meta.properties"))
        {
            let name = file.0.file_name().unwrap().to_string_lossy();
            let kind = name
                .trim_start_matches(|c: char| c.is_ascii_digit())
                .to_owned();
            kinds.entry(kind).or_default().push(file);
        }

        assert!(kinds.len() >= 9, "{:?}", kinds.keys());
        for case in 0..cases(60) {
            let readers: [Reader; 2] = if case % 2 == 0 {
                [read_from, sent_from]
            } else {
                [sent_from, read_from]
            };
            for files in kinds.values() {
                let (path, content) = files[random.below(files.len() as u64) as usize];
                check(
                    &sample,
                    clean,
                    path,
                    content,
                    Damage::any(&mut random, content.len()),
                    readers,
                );
            }
        }
    }
}
