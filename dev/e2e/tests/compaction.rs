//! What compaction leaves of a topic, while producers write and consumers read.
use base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use protocol::{
    FetchRequest, IncrementalAlterConfigsRequest,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use records::{
    BatchBuilder, Batches, Compression, ControlRecord, NewRecord, RecordBatch,
    control::{self, EndTransactionMarker},
};
use std::{
    collections::{BTreeMap, HashSet},
    fs, thread,
};
use testkit::{TestBroker, Wire, batch_of, eventually, fetch_request, now_ms, text};

/// The cleaner looks for work all the time.
const SETTINGS: [(&str, &str); 1] = [("log.cleaner.backoff.ms", "5")];

/// Small segments, each compacted as soon as it is closed.
pub(crate) const COMPACTED: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("mainstem.durability", "os"),
    ("internal.segment.bytes", "5000"),
    ("min.cleanable.dirty.ratio", "0"),
    ("file.delete.delay.ms", "0"),
];

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    offset: i64,
    key: Option<String>,
    pub(crate) value: Option<String>,
}

fn record<'a>(key: Option<&'a str>, value: Option<&'a str>) -> NewRecord<'a> {
    NewRecord {
        timestamp: now_ms(),
        key: key.map(str::as_bytes),
        value: value.map(str::as_bytes),
        headers: &[],
    }
}

/// Writes one record and returns its offset.
#[track_caller]
pub(crate) fn put(wire: &mut Wire, topic: &str, key: &str, value: Option<&str>) -> i64 {
    let batch = batch_of(
        BatchBuilder::new(Compression::None),
        &[record(Some(key), value)],
    );
    let answer = wire.produce(topic, 0, batch);
    assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
    answer.base_offset
}

/// Writes records with a key of their own, until several segments are closed.
pub(crate) fn fill(wire: &mut Wire, topic: &str) {
    let value = "x".repeat(500);
    for _ in 0..30 {
        put(wire, topic, "filler", Some(&value));
    }
}

pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;

#[track_caller]
pub(crate) fn set(wire: &mut Wire, resource_type: i8, name: &str, (key, value): (&str, &str)) {
    let config = AlterableConfig {
        name: text(key),
        config_operation: 0,
        value: Some(text(value)),
    };
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: text(name),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only: false,
    };
    assert_eq!(wire.latest(&request).responses[0].error_code, 0);
}

/// Reads a partition to its end as Kafka's consumers do, which leave out the aborted transactions
/// that each answer names.
#[track_caller]
pub(crate) fn read(wire: &mut Wire, topic: &str, isolation_level: i8) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut from = 0;
    loop {
        let request = FetchRequest {
            isolation_level,
            ..fetch_request(&[(topic, 0, from)])
        };
        let part = wire
            .ask(12, &request)
            .responses
            .remove(0)
            .partitions
            .remove(0);
        assert_eq!(part.error_code, 0);

        let mut aborted = part.aborted_transactions.unwrap_or_default();
        let mut skipped = HashSet::new();
        let before = from;
        for batch in Batches::new(part.records.unwrap_or_default().into_bytes()) {
            let batch = batch.unwrap();
            batch.verify_crc().unwrap();
            for begun in aborted.extract_if(.., |entry| entry.first_offset <= batch.last_offset().0)
            {
                skipped.insert(begun.producer_id);
            }
            assert!(batch.last_offset().0 >= from, "offsets go up");
            if batch.is_control() {
                if ends_aborted(&batch) {
                    skipped.remove(&batch.producer_id.0);
                }
            } else if !batch.is_transactional() || !skipped.contains(&batch.producer_id.0) {
                rows.extend(rows_of(&batch).into_iter().filter(|row| row.offset >= from));
            }
            from = batch.last_offset().0 + 1;
        }

        if from == before {
            return rows;
        }
    }
}

fn ends_aborted(batch: &RecordBatch) -> bool {
    let records = batch.records(records::DEFAULT_INFLATED_LIMIT).unwrap();
    records.iter().any(|record| {
        let marker = ControlRecord::read(&record.unwrap()).unwrap();
        matches!(marker, ControlRecord::EndTransaction(marker) if !marker.committed)
    })
}

fn rows_of(batch: &RecordBatch) -> Vec<Row> {
    let text = |bytes: Option<&[u8]>| bytes.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap());
    let records = batch.records(records::DEFAULT_INFLATED_LIMIT).unwrap();
    let row = |record: records::Record<'_>| Row {
        offset: record.offset.0,
        key: text(record.key),
        value: text(record.value),
    };
    records.iter().map(|record| row(record.unwrap())).collect()
}

pub(crate) fn offsets_of(rows: &[Row], key: &str) -> Vec<i64> {
    rows.iter()
        .filter(|row| row.key.as_deref() == Some(key))
        .map(|row| row.offset)
        .collect()
}

/// Waits until a key has just one record left, and returns its offset.
#[track_caller]
fn only_offset(wire: &mut Wire, topic: &str, key: &str) -> i64 {
    eventually("one record of the key is left", || {
        let left = offsets_of(&read(wire, topic, READ_UNCOMMITTED), key);
        (left.len() == 1).then(|| left[0])
    })
}

/// Every record that is read has the offset and the value that it was written with. In the end, the
/// last one of each key is there and almost nothing else. A restart changes nothing.
#[test]
fn producers_and_consumers_go_on() {
    const RECORDS: i64 = 2000;
    const KEYS: i64 = 10;
    let mut broker = TestBroker::with(&SETTINGS);
    let mut wire = broker.connect();
    wire.create_with("t", 1, &COMPACTED);

    let mut last = BTreeMap::new();
    thread::scope(|scope| {
        let producer = scope.spawn(|| {
            for offset in 0..RECORDS {
                let key = format!("key {}", offset * 7 % KEYS);
                let value = format!("{offset} {}", "x".repeat(100));
                assert_eq!(put(&mut wire, "t", &key, Some(&value)), offset);
                last.insert(
                    key.clone(),
                    Row {
                        offset,
                        key: Some(key),
                        value: Some(value),
                    },
                );
            }
        });

        // Without a time limit, because the producer waits for the disk with each record.
        let mut consumer = broker.connect();
        while !producer.is_finished() {
            for row in read(&mut consumer, "t", READ_UNCOMMITTED) {
                // The value tells the offset.
                assert!(
                    row.value
                        .as_ref()
                        .unwrap()
                        .starts_with(&format!("{} ", row.offset)),
                    "{row:?}"
                );
            }
            thread::park_timeout(std::time::Duration::from_millis(2));
        }
    });

    // The active segment has up to 50 records.
    let rows = eventually("the log is short", || {
        Some(read(&mut wire, "t", READ_UNCOMMITTED)).filter(|rows| rows.len() <= 60)
    });
    assert!(last.values().all(|row| rows.contains(row)), "{rows:?}");
    broker.restart();

    let mut wire = broker.connect();
    let rows = read(&mut wire, "t", READ_UNCOMMITTED);
    assert!(last.values().all(|row| rows.contains(row)), "{rows:?}");
    assert_eq!(put(&mut wire, "t", "key 0", Some("new")), RECORDS);
}

/// A tombstone takes the older records of its key with it, stays for `delete.retention.ms`, and
/// then goes itself.
#[test]
fn deleted_keys_vanish() {
    let broker = TestBroker::with(&SETTINGS);
    let mut wire = broker.connect();
    for (topic, delete_retention) in [("soon", "0"), ("late", "86400000")] {
        wire.create_with(
            topic,
            1,
            &[&COMPACTED[..], &[("delete.retention.ms", delete_retention)]].concat(),
        );
        put(&mut wire, topic, "a", Some("1"));
        put(&mut wire, topic, "b", Some("1"));
        assert_eq!(put(&mut wire, topic, "a", None), 2);
    }

    eventually("the tombstone is gone", || {
        fill(&mut wire, "soon");
        fill(&mut wire, "late");
        offsets_of(&read(&mut wire, "soon", READ_UNCOMMITTED), "a")
            .is_empty()
            .then_some(())
    });
    assert_eq!(only_offset(&mut wire, "late", "a"), 2);
    for topic in ["soon", "late"] {
        assert_eq!(only_offset(&mut wire, topic, "b"), 1);
    }
}

/// Records without keys are of a time when the topic was not compacted, and go. After a switch
/// back, nothing is compacted.
#[test]
fn the_policy_can_change() {
    let broker = TestBroker::with(&SETTINGS);
    let mut wire = broker.connect();
    let plain = [&COMPACTED[1..], &[("cleanup.policy", "delete")]].concat();
    wire.create_with("t", 1, &plain);
    let keyless = batch_of(
        BatchBuilder::new(Compression::None),
        &[record(None, Some("no key"))],
    );
    assert_eq!(wire.produce("t", 0, keyless).error_code, 0);
    put(&mut wire, "t", "a", Some("1"));
    put(&mut wire, "t", "a", Some("2"));
    fill(&mut wire, "t");
    assert_eq!(read(&mut wire, "t", READ_UNCOMMITTED).len(), 33);
    set(&mut wire, TOPIC, "t", ("cleanup.policy", "compact"));
    assert_eq!(only_offset(&mut wire, "t", "a"), 2);
    assert!(
        read(&mut wire, "t", READ_UNCOMMITTED)
            .iter()
            .all(|row| row.key.is_some())
    );

    set(&mut wire, TOPIC, "t", ("cleanup.policy", "delete"));
    let from = put(&mut wire, "t", "b", Some("1"));
    put(&mut wire, "t", "b", Some("2"));
    fill(&mut wire, "t");
    // Another topic shows that the cleaner has been at work since.
    wire.create_with("witness", 1, &COMPACTED);
    put(&mut wire, "witness", "a", Some("1"));
    put(&mut wire, "witness", "a", Some("2"));
    fill(&mut wire, "witness");
    assert_eq!(only_offset(&mut wire, "witness", "a"), 1);
    assert_eq!(
        offsets_of(&read(&mut wire, "t", READ_UNCOMMITTED), "b"),
        [from, from + 1]
    );
}

/// Replaced records stay for `min.compaction.lag.ms`, also after a restart.
#[test]
fn nothing_is_compacted_too_early() {
    let mut broker = TestBroker::with(&SETTINGS);
    let mut wire = broker.connect();
    for (topic, lag) in [("now", "0"), ("later", "3600000")] {
        wire.create_with(
            topic,
            1,
            &[&COMPACTED[..], &[("min.compaction.lag.ms", lag)]].concat(),
        );
        put(&mut wire, topic, "a", Some("1"));
        put(&mut wire, topic, "a", Some("2"));
        fill(&mut wire, topic);
    }

    assert_eq!(only_offset(&mut wire, "now", "a"), 1);
    assert_eq!(
        offsets_of(&read(&mut wire, "later", READ_UNCOMMITTED), "a"),
        [0, 1]
    );
    broker.restart();

    let mut wire = broker.connect();
    assert_eq!(
        offsets_of(&read(&mut wire, "later", READ_UNCOMMITTED), "a"),
        [0, 1]
    );
    set(&mut wire, TOPIC, "later", ("min.compaction.lag.ms", "0"));
    assert_eq!(only_offset(&mut wire, "later", "a"), 1);
}

/// The cleaner keeps to its speed and hears of a new one. One that waits does not delay a stop.
#[test]
fn the_speed_can_change() {
    const SPEED: &str = "log.cleaner.io.max.bytes.per.second";
    let mut broker = TestBroker::with(&[SETTINGS[0], (SPEED, "1")]);
    let mut wire = broker.connect();
    wire.create_with("t", 1, &COMPACTED);
    put(&mut wire, "t", "a", Some("1"));
    put(&mut wire, "t", "a", Some("2"));
    fill(&mut wire, "t");
    broker.restart();
    let mut wire = broker.connect();
    assert_eq!(
        offsets_of(&read(&mut wire, "t", READ_UNCOMMITTED), "a"),
        [0, 1]
    );
    set(&mut wire, BROKER, "", (SPEED, "1000000000"));
    assert_eq!(only_offset(&mut wire, "t", "a"), 1);
}

/// A log with transactions of several producers, as another broker has left it: key `a` has values
/// of committed and aborted ones.
fn log_with_transactions() -> Vec<u8> {
    let mut log = Vec::new();
    let mut at = 0;
    for round in 0..40 {
        for (producer, committed) in [(1, true), (2, false)] {
            let value = format!(
                "{} {}",
                if committed { "committed" } else { "aborted" },
                "x".repeat(300)
            );
            let builder = BatchBuilder::new(Compression::None)
                .base_offset(Offset(at))
                .partition_leader_epoch(LeaderEpoch(0))
                .producer(ProducerId(producer), ProducerEpoch(0), round)
                .transactional();
            log.extend_from_slice(&batch_of(builder, &[record(Some("a"), Some(&value))]));

            let placement = control::Placement {
                base_offset: Offset(at + 1),
                partition_leader_epoch: LeaderEpoch(0),
                timestamp: now_ms(),
            };
            let marker = EndTransactionMarker {
                committed,
                coordinator_epoch: 0,
            };
            let producer = ProducerId(producer);
            let epoch = ProducerEpoch(0);
            log.extend_from_slice(&control::end_transaction(
                placement, producer, epoch, marker,
            ));
            at += 2;
        }
    }
    log
}

/// A consumer of committed records never gets an aborted one, also while aborted records are being
/// removed.
#[test]
fn aborted_records_stay_hidden() {
    let mut broker = TestBroker::with(&SETTINGS);
    let topics: Vec<_> = (0..10).map(|number| format!("t{number}")).collect();
    let mut wire = broker.connect();
    for topic in &topics {
        wire.create_with(
            topic,
            1,
            &[&COMPACTED[..], &[("min.compaction.lag.ms", "3600000")]].concat(),
        );
    }

    broker.stop();
    let log = log_with_transactions();
    for topic in &topics {
        fs::write(
            broker
                .data()
                .join(format!("{topic}-0/00000000000000000000.log")),
            &log,
        )
        .unwrap();
    }

    // As after a crash, so that the logs are read again.
    for name in [".kafka_cleanshutdown", "recovery-point-offset-checkpoint"] {
        fs::remove_file(broker.data().join(name)).unwrap();
    }

    broker.restart();
    let mut wire = broker.connect();
    for topic in &topics {
        assert_eq!(read(&mut wire, topic, READ_UNCOMMITTED).len(), 80);
        assert_eq!(
            offsets_of(&read(&mut wire, topic, READ_COMMITTED), "a").len(),
            40
        );
        fill(&mut wire, topic);
        set(&mut wire, TOPIC, topic, ("min.compaction.lag.ms", "0"));
        eventually("one committed record is left", || {
            let rows = read(&mut wire, topic, READ_COMMITTED);
            let is_aborted = |row: &Row| row.value.as_ref().unwrap().starts_with("aborted");
            assert!(!rows.iter().any(is_aborted), "{rows:?}");
            (offsets_of(&rows, "a") == [156]).then_some(())
        });
    }
}
