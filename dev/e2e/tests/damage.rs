//! Damaged files, and kills: what clients still have, and what they are told.
use protocol::{
    DeleteRecordsRequest, ErrorCode, OffsetFetchRequest,
    delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic},
    offset_fetch::request::OffsetFetchRequestTopic,
};
use std::{fs, io, path::Path, sync::Arc};
use testkit::{TestBroker, Wire, commit_request, eventually, fetch_request, text, values_in};

fn flip(path: &Path, at: usize) {
    let mut content = fs::read(path).unwrap();
    content[at] ^= 1;
    fs::write(path, content).unwrap();
}

/// Positions of the batches in a segment.
fn positions(path: &Path) -> Vec<usize> {
    let content = fs::read(path).unwrap();
    let mut positions = Vec::new();
    let mut at = 0;
    while let Ok(header) = records::BatchHeader::read(&content[at..]) {
        positions.push(at);
        at += header.size_in_bytes();
    }
    positions
}

/// A broker on what a kill would leave now.
fn killed(broker: &TestBroker) -> TestBroker {
    let folder = Arc::new(tempfile::tempdir().unwrap());
    copy(&broker.data(), &folder.path().join("data"));
    TestBroker::in_folder(folder, &[]).unwrap()
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
            continue;
        }
        match fs::copy(entry.path(), to) {
            // A checkpoint that was just written has its final name now.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            copied => drop(copied.unwrap()),
        }
    }
}

/// A consumer that reaches a damaged batch is told so, and can go on behind it.
#[test]
fn a_damaged_batch_is_an_error_of_its_own() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    for value in ["a", "b", "c", "d"] {
        wire.append("t", 0, &[value, value]);
    }

    broker.stop();
    let log = broker.data().join("t-0/00000000000000000000.log");
    flip(&log, positions(&log)[1] + 70);
    broker.restart();

    let mut wire = broker.connect();
    for (offset, code, expected) in [
        (0, ErrorCode::NONE, &[(0, "a"), (1, "a")][..]),
        (2, ErrorCode::CORRUPT_MESSAGE, &[]),
        (3, ErrorCode::CORRUPT_MESSAGE, &[]),
        (
            4,
            ErrorCode::NONE,
            &[(4, "c"), (5, "c"), (6, "d"), (7, "d")],
        ),
    ] {
        // Every time anew.
        for _ in 0..2 {
            let part = wire.fetch("t", 0, offset);
            assert_eq!(ErrorCode(part.error_code), code, "offset {offset}");
            let found = values_in(part.records);
            let found: Vec<_> = found
                .iter()
                .map(|(offset, value)| (*offset, value.as_str()))
                .collect();
            assert_eq!(found, expected, "offset {offset}");
        }
    }

    assert_eq!(wire.append("t", 0, &["e"]), 8);
    assert_eq!(wire.read("t", 0, 4).len(), 5);
}

/// A file that is cut short while it is served costs what was cut off. Its readers are told, and
/// nobody waits for them.
#[test]
fn a_file_may_be_cut_at_any_time() {
    for length in [100, 100_000] {
        let broker = TestBroker::with(&[("mainstem.tail.cache.bytes", "0")]);
        let mut wire = broker.connect();
        wire.create("t", 1);
        wire.append("t", 0, &["a"]);
        wire.append("t", 0, &["b".repeat(length).as_str()]);

        let path = broker.data().join("t-0/00000000000000000000.log");
        let cut = positions(&path)[1] + 70;
        fs::OpenOptions::new()
            .write(true)
            .open(&path)
            .unwrap()
            .set_len(cut as u64)
            .unwrap();

        // The answer with a long batch has begun when the damage is found, and can only be broken
        // off.
        let first = broker.connect().try_ask(12, &fetch_request(&[("t", 0, 1)]));
        assert_eq!(first.is_ok(), length == 100, "{length}");
        for _ in 0..2 {
            assert_eq!(
                ErrorCode(wire.fetch("t", 0, 1).error_code),
                ErrorCode::CORRUPT_MESSAGE,
                "{length}"
            );
            assert_eq!(
                values_in(wire.fetch("t", 0, 0).records),
                [(0, "a".to_owned())],
                "{length}"
            );
        }
    }
}

/// Otherwise, a long batch that is still cached would be sent without another check.
#[test]
fn a_broker_that_verifies_every_read_notices_a_change_of_a_cached_file() {
    let broker = TestBroker::with(&[
        ("mainstem.tail.cache.bytes", "0"),
        ("mainstem.verify.every.read", "true"),
    ]);
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.append("t", 0, &["a".repeat(100_000).as_str()]);
    flip(&broker.data().join("t-0/00000000000000000000.log"), 50_000);
    assert!(
        broker
            .connect()
            .try_ask(12, &fetch_request(&[("t", 0, 0)]))
            .is_err()
    );
    assert_eq!(
        ErrorCode(wire.fetch("t", 0, 0).error_code),
        ErrorCode::CORRUPT_MESSAGE
    );
}

/// What is gone is gone, but its offsets are not given out again.
#[test]
fn a_missing_segment_costs_no_offsets() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.append("t", 0, &["a", "b", "c"]);
    broker.stop();
    fs::remove_file(broker.data().join("t-0/00000000000000000000.log")).unwrap();
    broker.restart();

    let mut wire = broker.connect();
    assert_eq!(
        (
            wire.list_offset("t", 0, -2).offset,
            wire.list_offset("t", 0, -1).offset
        ),
        (3, 3)
    );
    assert_eq!(wire.append("t", 0, &["d"]), 3);
    assert_eq!(
        wire.fetch("t", 0, 1).error_code,
        ErrorCode::OFFSET_OUT_OF_RANGE.0
    );
}

fn committed(wire: &mut Wire, group: &str) -> i64 {
    let topics = vec![OffsetFetchRequestTopic {
        name: text("t"),
        partition_indexes: vec![0],
    }];
    let request = OffsetFetchRequest {
        group_id: text(group),
        topics: Some(topics),
        ..Default::default()
    };
    eventually("the group is loaded", || {
        let answer = wire.ask(7, &request);
        (answer.error_code == 0).then(|| answer.topics[0].partitions[0].committed_offset)
    })
}

/// Groups lose what was damaged, and nothing else.
#[test]
fn a_damaged_batch_costs_other_groups_nothing() {
    for damaged in [0, 3, 5] {
        let mut broker = TestBroker::start();
        let mut wire = broker.connect();
        wire.create("t", 1);
        wire.find_coordinator("a");

        // Batch by batch: 1 for each group, then 2.
        for offset in [1, 2] {
            for group in ["a", "b", "c"] {
                let answer = wire.ask(9, &commit_request(group, "t", 0, offset));
                assert_eq!(answer.topics[0].partitions[0].error_code, 0);
            }
        }

        broker.stop();
        let log = broker
            .data()
            .join("__consumer_offsets-0/00000000000000000000.log");
        let positions = positions(&log);
        assert_eq!(positions.len(), 6);
        flip(&log, positions[damaged] + 70);
        broker.restart();

        let mut wire = broker.connect();
        let expected = match damaged {
            0 => [2, 2, 2],
            3 => [1, 2, 2],
            _ => [2, 2, 1],
        };
        assert_eq!(
            ["a", "b", "c"].map(|group| committed(&mut wire, group)),
            expected,
            "batch {damaged}"
        );
        assert_eq!(
            wire.ask(9, &commit_request("a", "t", 0, 3)).topics[0].partitions[0].error_code,
            0
        );
        assert_eq!(committed(&mut wire, "a"), 3);
    }
}

/// The answer to DeleteRecords is a promise.
#[test]
fn deleted_records_stay_deleted_after_a_kill() {
    let broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 20);
    wire.create_with("os", 1, &[("mainstem.durability", "os")]);

    let logs: Vec<_> = (0..20)
        .map(|index| ("t", index))
        .chain([("os", 0)])
        .collect();
    for (topic, index) in &logs {
        wire.append(topic, *index, &["a", "b", "c"]);
    }

    let topic = |name: &str| DeleteRecordsTopic {
        name: text(name),
        partitions: logs
            .iter()
            .filter(|(topic, _)| *topic == name)
            .map(|(_, index)| DeleteRecordsPartition {
                partition_index: *index,
                offset: 2,
            })
            .collect(),
    };

    let request = DeleteRecordsRequest {
        topics: vec![topic("t"), topic("os")],
        timeout_ms: 30_000,
    };
    let answer = wire.latest(&request);
    let results = answer.topics.iter().flat_map(|topic| &topic.partitions);
    assert!(
        results
            .clone()
            .all(|result| (result.error_code, result.low_watermark) == (0, 2)),
        "{answer:?}"
    );
    assert_eq!(results.count(), 21);

    let after = killed(&broker);
    let mut wire = after.connect();
    for (topic, index) in logs {
        assert_eq!(
            wire.list_offset(topic, index, -2).offset,
            2,
            "{topic}-{index}"
        );
        assert_eq!(wire.read(topic, index, 2).len(), 1);
    }
}

/// A flipped bit in the topic id of a partition does not empty it. The log of another topic, one
/// that had the same name, is not taken.
#[test]
fn a_flipped_bit_in_a_topic_id_is_corrected() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.append("t", 0, &["a", "b"]);
    broker.stop();

    let file = broker.data().join("t-0/partition.metadata");
    let whole = fs::read_to_string(&file).unwrap();
    let (start, id) = whole.rsplit_once(' ').unwrap();

    // The last character has only two bits of the id.
    for at in [0, 9, 20] {
        let mut other = id.to_owned().into_bytes();
        other[at] = if other[at] == b'B' { b'C' } else { b'B' };
        fs::write(
            &file,
            format!("{start} {}", String::from_utf8(other).unwrap()),
        )
        .unwrap();
        broker.restart();

        let read = broker.connect().read("t", 0, 0);
        assert_eq!(
            read,
            [(0, "a".to_owned()), (1, "b".to_owned())],
            "character {at}"
        );
        broker.stop();
        assert_eq!(fs::read_to_string(&file).unwrap(), whole);
    }

    fs::write(&file, format!("{start} 4L6g3nShT-eMCtK--X86sw")).unwrap();
    broker.restart();
    assert_eq!(broker.connect().list_offset("t", 0, -1).offset, 0);
}

/// The copy of the folder cannot tell a kill from a power cut.
#[test]
fn a_damaged_batch_hides_nothing_after_a_crash() {
    for damaged in [3, 9] {
        let broker = TestBroker::start();
        let mut wire = broker.connect();
        wire.create("t", 1);
        (0..10).for_each(|offset| assert_eq!(wire.append("t", 0, &["record"]), offset));
        let log = broker.data().join("t-0/00000000000000000000.log");
        flip(&log, positions(&log)[damaged] + 70);
        let after = killed(&broker);
        let mut wire = after.connect();
        assert_eq!(wire.append("t", 0, &["record"]), 10);
        assert_eq!(
            ErrorCode(wire.fetch("t", 0, damaged as i64).error_code),
            ErrorCode::CORRUPT_MESSAGE
        );
        assert_eq!(wire.read("t", 0, damaged as i64 + 1).len(), 10 - damaged);
    }
}

/// Consumers that read to the end, as Streams and Connect do at their start, must get there.
#[test]
fn an_empty_batch_covers_the_lost_end_of_a_log() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    (0..10).for_each(|offset| assert_eq!(wire.append("t", 0, &["record"]), offset));
    broker.stop();

    let log = broker.data().join("t-0/00000000000000000000.log");
    fs::OpenOptions::new()
        .write(true)
        .open(&log)
        .unwrap()
        .set_len(positions(&log)[3] as u64)
        .unwrap();
    broker.restart();

    let mut wire = broker.connect();
    assert_eq!(
        (
            wire.read("t", 0, 0).len(),
            wire.list_offset("t", 0, -1).offset
        ),
        (3, 10)
    );

    for from in [3, 9] {
        let batch =
            records::RecordBatch::parse(wire.fetch("t", 0, from).records.unwrap().into_bytes())
                .unwrap();
        assert_eq!(
            (
                batch.base_offset.0,
                batch.next_offset().0,
                batch.record_count
            ),
            (from, 10, 0)
        );
    }
}

/// The power takes all that the segments have behind their first batch, which was synced with the
/// names of their files.
#[test]
fn records_and_offsets_come_back_from_the_write_ahead_log() {
    for is_enabled in [true, false] {
        let broker =
            TestBroker::with(&[("mainstem.write.ahead.log.enable", &is_enabled.to_string())]);
        let mut wire = broker.connect();
        wire.create("t", 2);
        wire.find_coordinator("g");
        for offset in 0..4 {
            (0..2).for_each(|partition| assert_eq!(wire.append("t", partition, &["x"]), offset));
            assert_eq!(
                wire.ask(9, &commit_request("g", "t", 0, offset)).topics[0].partitions[0]
                    .error_code,
                0
            );
        }

        let folder = Arc::new(tempfile::tempdir().unwrap());
        let data = folder.path().join("data");
        copy(&broker.data(), &data);
        for partition in ["t-0", "t-1", "__consumer_offsets-0"] {
            let log = data.join(partition).join("00000000000000000000.log");
            fs::write(&log, &fs::read(&log).unwrap()[..positions(&log)[1]]).unwrap();
        }

        let after = TestBroker::in_folder(folder, &[]).unwrap();
        let mut wire = after.connect();
        let found = (
            wire.read("t", 0, 0).len(),
            wire.read("t", 1, 0).len(),
            committed(&mut wire, "g"),
        );
        assert_eq!(found, if is_enabled { (4, 4, 3) } else { (1, 1, 0) });
    }
}

#[test]
fn a_batch_that_is_sent_again_is_not_acknowledged_if_its_first_copy_is_lost() {
    let mut broker = TestBroker::start();
    let send = |wire: &mut Wire, epoch| {
        let builder = records::BatchBuilder::new(records::Compression::None);
        let builder = builder.producer(base::ProducerId(7), base::ProducerEpoch(epoch), 0);
        ErrorCode(
            wire.produce("t", 0, testkit::filled(builder, &["a"]))
                .error_code,
        )
    };

    let mut wire = broker.connect();
    wire.create("t", 1);
    assert_eq!(send(&mut wire, 0), ErrorCode::NONE);
    broker.stop();
    fs::remove_file(broker.data().join("t-0/00000000000000000000.log")).unwrap();
    broker.restart();

    let mut wire = broker.connect();
    assert_eq!(send(&mut wire, 0), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(send(&mut wire, 1), ErrorCode::NONE);
    assert_eq!(wire.read("t", 0, 1), [(1, "a".to_owned())]);
}
