//! Logs that Apache Kafka 4.4.0 wrote, compacted by its cleaner and by ours: the same batches stay,
//! with the same records.
//!
//! `cargo xtask interop compaction --against-kafka` records `kafka-4.4.0.txt` anew. Each line is a
//! segment: its partition, whether it is from before or after Kafka's compaction, its base offset,
//! and its bytes.
use super::*;

const RECORDED: &str = include_str!("kafka-4.4.0.txt");
/// Later than every delete horizon that Kafka gave.
const MUCH_LATER: i64 = i64::MAX / 2;

#[derive(Clone, Debug)]
struct Segment {
    base: i64,
    bytes: Vec<u8>,
}

fn partitions() -> Vec<&'static str> {
    let mut names: Vec<_> = RECORDED
        .lines()
        .filter_map(|line| line.split(' ').next())
        .collect();
    names.dedup();
    names
}

fn recorded(partition: &str, state: &str) -> Vec<Segment> {
    let beginning = format!("{partition} {state} ");
    let segment = |line: &str| {
        let (base, digits) = line.split_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
        Segment {
            base: base.parse().unwrap(),
            bytes: (0..digits.len()).step_by(2).map(byte).collect(),
        }
    };
    RECORDED
        .lines()
        .filter_map(|line| line.strip_prefix(&beginning))
        .map(segment)
        .collect()
}

/// A log with these segments, all of it committed. Everything but the segments is made anew, as
/// after a crash.
fn open_with(fs: &MemoryFileSystem, segments: &[Segment]) -> (LogManager, Arc<Log>) {
    let config = LogConfig {
        segment_bytes: ByteCount::mib(1),
        ..compacted()
    };
    drop(fresh(fs, config));
    for name in listing(fs)
        .into_iter()
        .filter(|name| name.starts_with("0000"))
    {
        fs.remove_file(&file(&name)).unwrap();
    }

    for Segment { base, bytes } in segments {
        fs.plant(file(&format!("{base:020}.log")), bytes.clone());
    }
    let (manager, log) = fresh(fs, config);
    log.set_high_watermark(log.log_end_offset());
    (manager, log)
}

fn segments(fs: &MemoryFileSystem) -> Vec<Segment> {
    let logs = listing(fs)
        .into_iter()
        .filter(|name| name.ends_with(".log"));
    let mut segments: Vec<_> = logs
        .map(|name| Segment {
            base: name[..20].parse().unwrap(),
            bytes: content(fs, &name),
        })
        .collect();
    segments.sort_by_key(|segment| segment.base);
    segments
}

/// Everything about each batch and its records that does not depend on time or on a compressor.
fn shown(segments: &[Segment]) -> Vec<String> {
    let mut lines = Vec::new();
    for segment in segments {
        for batch in Batches::new(Bytes::from(segment.bytes.clone())) {
            let batch = batch.unwrap();
            batch.verify_crc().unwrap();
            lines.push(format!(
                "{}..{} by {}/{} from {} in {:?}, transactional {}, control {}, with horizon {}, \
                 newest {}",
                batch.base_offset,
                batch.last_offset(),
                batch.producer_id.0,
                batch.producer_epoch.0,
                batch.base_sequence,
                batch.compression().unwrap(),
                batch.is_transactional(),
                batch.is_control(),
                batch.delete_horizon().is_some(),
                batch.max_timestamp,
            ));

            let text = |bytes: Option<&[u8]>| bytes.map(|bytes| bytes.escape_ascii().to_string());
            for record in batch.records(1 << 22).unwrap().iter() {
                let record = record.unwrap();
                let key = text(record.key);
                let value = text(record.value);
                lines.push(format!(
                    "  {} at {}: {key:?} {value:?}",
                    record.offset, record.timestamp
                ));
            }
        }
    }
    lines
}

#[track_caller]
fn same(found: &[String], expected: &[String], context: &str) {
    for (i, (found, expected)) in found.iter().zip(expected).enumerate() {
        assert_eq!(found, expected, "{context}: line {i}");
    }
    assert_eq!(found.len(), expected.len(), "{context}");
}

#[test]
fn what_stays_is_what_kafka_leaves() {
    let mut lines = [0, 0];
    for partition in partitions() {
        let before = recorded(partition, "written");
        let after = recorded(partition, "compacted");
        let fs = MemoryFileSystem::new();
        let (_manager, log) = open_with(&fs, &before);
        lines[0] += shown(&before).len();
        lines[1] += shown(&after).len();
        clean(&log, NOW);

        let found = segments(&fs);
        same(&shown(&found), &shown(&after), partition);
        let bases = |segments: &[Segment]| {
            segments
                .iter()
                .map(|segment| segment.base)
                .collect::<Vec<_>>()
        };
        assert_eq!(bases(&found), bases(&after), "{partition}");
    }
    assert!(lines[0] > 500 && lines[1] < lines[0] / 2, "{lines:?}");
}

/// Kafka's compaction is one state among others: no record is left to remove, until deletions have
/// stayed long enough.
#[test]
fn goes_on_with_what_kafka_compacted() {
    for partition in ["table-0", "table-1", "switched-0"] {
        let fs = MemoryFileSystem::new();
        let after = recorded(partition, "compacted");
        let (_manager, log) = open_with(&fs, &after);
        let expected = table(&committed(&log, 1 << 20).unwrap());
        let before = committed(&log, 1 << 20).unwrap();
        clean(&log, NOW);
        assert_eq!(committed(&log, 1 << 20).unwrap(), before, "{partition}");

        let end = log.log_end_offset().0;
        for key in expected.keys().step_by(3) {
            put(&log, key, Some("newer"));
        }
        log.roll(NOW).unwrap();
        // Deletions of the segment that was active have their time, too.
        clean(&log, MUCH_LATER);
        clean(&log, MUCH_LATER + DELETE_RETENTION_MS);
        let rows = committed(&log, 1 << 20).unwrap();
        assert!(
            rows.iter().all(|row| row.value.is_some()),
            "{partition}: {rows:?}"
        );
        let found = table(&rows);
        assert!(found.keys().eq(expected.keys()), "{partition}");
        for (i, (key, row)) in found.iter().enumerate() {
            match i % 3 {
                0 => assert!(
                    row.offset >= end && row.value.as_deref() == Some("newer"),
                    "{row:?}"
                ),
                _ => assert_eq!(Some(row), expected.get(key)),
            }
        }
    }
}
