//! Transactions of both versions, as producers, consumers and administrators see them.
mod administration;
mod bad_input;
mod failures;
mod lost_tails;
mod offsets;
mod power_cuts;
mod producer;
mod sessions;

use producer::*;
use protocol::{
    ErrorCode, FetchRequest, ListOffsetsRequest,
    list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
};
use testkit::{TestBroker, Wire, eventually, fetch_request, text};

/// A broker with the topics `t` and `u`, and one partition for transactional ids.
fn start(settings: &[(&str, &str)]) -> (TestBroker, Wire) {
    let broker =
        TestBroker::with(&[&[("transaction.state.log.num.partitions", "1")], settings].concat());
    let mut wire = broker.connect();
    wire.create("t", 1);
    wire.create("u", 1);
    (broker, wire)
}

/// The last stable offset of a topic's first partition, from ListOffsets.
fn last_stable_offset(wire: &mut Wire, topic: &str) -> i64 {
    let partitions = vec![ListOffsetsPartition {
        timestamp: -1,
        ..Default::default()
    }];
    let topics = vec![ListOffsetsTopic {
        name: text(topic),
        partitions,
    }];
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: 1,
        topics,
        ..Default::default()
    };
    wire.latest(&request).topics[0].partitions[0].offset
}

/// The values that a `read_committed` consumer gets now.
fn committed(wire: &mut Wire, topic: &str) -> Vec<String> {
    crate::compaction::read(wire, topic, 1)
        .into_iter()
        .filter_map(|row| row.value)
        .collect()
}

/// The same, once the topic has no open transaction.
#[track_caller]
fn settled(wire: &mut Wire, topic: &str) -> Vec<String> {
    eventually("no transaction is open", || {
        let latest = wire.list_offset(topic, 0, -1);
        (latest.error_code == 0 && last_stable_offset(wire, topic) == latest.offset).then_some(())
    });
    committed(wire, topic)
}

#[test]
fn one_node_with_default_settings_has_transactions() {
    let broker = TestBroker::start();
    let wire = &mut broker.connect();
    wire.create("t", 1);
    let mut producer = Producer::start(wire, "p", V2);
    producer.write(wire, "t", "a");
    producer.finish(wire, COMMIT);
    assert_eq!(settled(wire, "t"), ["a"]);
}

#[test]
fn consumers_get_what_is_committed_and_nothing_behind_an_open_transaction() {
    for versions in [OLDEST, V1, V2] {
        let (_broker, mut wire) = start(&[]);
        let wire = &mut wire;
        let mut producer = Producer::start(wire, "p", versions);
        let first_epoch = producer.epoch;
        for (value, end) in [("a", COMMIT), ("b", ABORT), ("c", COMMIT)] {
            producer.write(wire, "t", value);
            producer.write(wire, "u", value);
            producer.write(wire, "u", value);
            producer.finish(wire, end);
        }

        assert_eq!(
            producer.epoch - first_epoch,
            if versions == V2 { 3 } else { 0 }
        );
        producer.write(wire, "t", "d");

        let plain_at = wire.append("t", 0, &["plain"]);
        assert_eq!(committed(wire, "t"), ["a", "c"]);
        assert_eq!(last_stable_offset(wire, "t"), plain_at - 1);
        producer.finish(wire, COMMIT);
        assert_eq!(settled(wire, "t"), ["a", "c", "d", "plain"]);
        assert_eq!(settled(wire, "u"), ["a", "a", "c", "c"]);
    }
}

#[test]
fn a_commit_wakes_a_waiting_consumer() {
    let (broker, mut wire) = start(&[]);
    let mut producer = Producer::start(&mut wire, "p", V2);
    producer.write(&mut wire, "t", "a");
    let mut consumer = broker.connect();
    consumer.send(
        12,
        &FetchRequest {
            isolation_level: 1,
            max_wait_ms: 600_000,
            ..fetch_request(&[("t", 0, 0)])
        },
    );
    producer.finish(&mut wire, COMMIT);
    assert!(
        consumer.receive::<FetchRequest>(12).1.responses[0].partitions[0].last_stable_offset >= 2
    );
}

#[test]
fn a_new_producer_aborts_and_fences_the_old_one() {
    for versions in [OLDEST, V1, V2] {
        let (_broker, mut wire) = start(&[]);
        let wire = &mut wire;
        let fenced = if versions == OLDEST {
            ErrorCode::INVALID_PRODUCER_EPOCH
        } else {
            ErrorCode::PRODUCER_FENCED
        };
        let mut zombie = Producer::start(wire, "p", versions);
        zombie.write(wire, "t", "lost");

        let mut successor = Producer::start(wire, "p", versions);
        successor.write(wire, "t", "kept");
        for topic in ["t", "u"] {
            assert_eq!(
                zombie.send(wire, topic, "late"),
                ErrorCode::INVALID_PRODUCER_EPOCH,
                "{topic}"
            );
        }

        assert_eq!(
            [
                zombie.add(wire, "u"),
                zombie.end(wire, COMMIT),
                zombie.end(wire, ABORT)
            ],
            [fenced; 3]
        );

        if versions != OLDEST {
            assert_eq!(zombie.init(wire), fenced);
        }
        successor.finish(wire, COMMIT);
        assert_eq!(settled(wire, "t"), ["kept"]);
        assert_eq!(wire.list_offset("u", 0, -1).offset, 0);
    }
}

/// KAFKA-17754
#[test]
fn delayed_requests_do_not_reach_the_next_transaction() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    let mut producer = Producer::start(wire, "p", V2);
    producer.write(wire, "t", "a");

    let mut delayed = producer.clone();
    producer.finish(wire, COMMIT);
    let mut repeated = delayed.clone();
    repeated.finish(wire, COMMIT);
    assert_eq!(repeated.epoch, producer.epoch);
    producer.write(wire, "t", "b");
    assert_eq!(delayed.end(wire, COMMIT), ErrorCode::PRODUCER_FENCED);
    assert_eq!(
        delayed.send(wire, "t", "late"),
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    producer.finish(wire, ABORT);
    assert_eq!(settled(wire, "t"), ["a"]);
}

#[test]
fn a_transaction_that_is_left_open_is_aborted_and_its_producer_recovers() {
    for versions in [V1, V2] {
        let (_broker, mut wire) = start(&[]);
        let wire = &mut wire;
        let mut producer = Producer::start(wire, "p", versions);
        producer.timeout_ms = 200;
        assert_eq!(producer.init(wire), ErrorCode::NONE);
        assert_eq!(producer.add(wire, "t"), ErrorCode::NONE);
        // It may come too late.
        producer.send(wire, "t", "lost");
        wait_for_state(wire, "p", "CompleteAbort");
        assert_eq!(producer.end(wire, COMMIT), ErrorCode::PRODUCER_FENCED);
        producer.timeout_ms = LONG_TIMEOUT_MS;
        assert_eq!(producer.init(wire), ErrorCode::NONE);
        producer.write(wire, "t", "kept");
        producer.finish(wire, COMMIT);
        assert_eq!(settled(wire, "t"), ["kept"]);
    }
}

#[test]
fn requests_in_flight_keep_their_order_behind_the_gate() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    let mut producer = Producer::start(wire, "p", V2);
    let mut expected = Vec::new();
    for round in 0..10 {
        let values: Vec<_> = (0..5)
            .map(|sequence| format!("{round}.{sequence}"))
            .collect();
        eventually("all batches are acknowledged", || {
            for (sequence, value) in (0..).zip(&values) {
                wire.send(V2.produce, &producer.request("t", sequence, value));
            }
            let responses: Vec<_> = values
                .iter()
                .map(|_| wire.receive::<protocol::ProduceRequest>(V2.produce).1)
                .collect();
            let codes: Vec<_> = responses.iter().map(code_of).collect();
            assert!(
                codes
                    .iter()
                    .all(|code| *code == ErrorCode::NONE || is_passing(*code)),
                "{codes:?}"
            );
            codes
                .iter()
                .all(|code| *code == ErrorCode::NONE)
                .then_some(())
        });
        producer.finish(wire, COMMIT);
        expected.extend(values);
    }
    assert_eq!(settled(wire, "t"), expected);
}

#[test]
fn an_abort_marker_in_a_cut_file_hides_no_later_commit() {
    let (mut broker, mut wire) = start(&[]);
    let path = broker.data().join("t-0/00000000000000000000.log");
    let mut producer = Producer::start(&mut wire, "p", V2);
    producer.write(&mut wire, "t", "aborted");
    let without_marker = std::fs::read(&path).unwrap();
    producer.finish(&mut wire, ABORT);
    assert!(settled(&mut wire, "t").is_empty());
    broker.stop();
    std::fs::write(&path, without_marker).unwrap();
    broker.restart();
    let wire = &mut broker.connect();
    producer.write(wire, "t", "next");
    producer.finish(wire, COMMIT);
    assert_eq!(settled(wire, "t"), ["next"]);
}
