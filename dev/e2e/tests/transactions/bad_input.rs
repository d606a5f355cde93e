//! Requests that do not fit their transaction.
use super::{producer::*, settled, start};
use protocol::{EndTxnRequest, ErrorCode};
use testkit::{batch, text};

#[test]
fn a_batch_needs_a_transaction_that_has_its_partition() {
    for (versions, code) in [
        (OLDEST, ErrorCode::INVALID_TXN_STATE),
        (V1, ErrorCode::TRANSACTION_ABORTABLE),
    ] {
        let (_broker, mut wire) = start(&[]);
        let wire = &mut wire;
        let mut producer = Producer::start(wire, "p", versions);
        assert_eq!(producer.send(wire, "t", "early"), code);
        producer.write(wire, "t", "a");
        assert_eq!(producer.send(wire, "u", "elsewhere"), code);
        producer.finish(wire, COMMIT);
        wait_for_state(wire, "p", "CompleteCommit");
        assert_eq!(producer.send(wire, "t", "late"), code);
        assert_eq!(settled(wire, "t"), ["a"]);
    }
}

#[test]
fn gaps_in_sequences_are_refused_and_repetitions_are_stored_once() {
    for versions in [V1, V2] {
        let (_broker, mut wire) = start(&[]);
        let wire = &mut wire;
        let mut producer = Producer::start(wire, "p", versions);
        if versions == V1 {
            // The first batch fails its verification (KAFKA-14920).
            assert_eq!(
                producer.send(wire, "t", "0"),
                ErrorCode::TRANSACTION_ABORTABLE
            );
            assert_eq!(producer.add(wire, "t"), ErrorCode::NONE);
        }

        let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        let none = ErrorCode::NONE;
        for (sequence, code) in [(5, gap), (0, none), (0, none), (2, gap), (1, none)] {
            let request = producer.request("t", sequence, &sequence.to_string());
            assert_eq!(
                final_code(|| code_of(&wire.ask(versions.produce, &request)).0),
                code,
                "{sequence}"
            );
        }

        producer.finish(wire, COMMIT);
        assert_eq!(settled(wire, "t"), ["0", "1"]);
    }
}

#[test]
fn unknown_producers_and_partitions_are_refused() {
    let (_broker, mut wire) = start(&[("transaction.max.timeout.ms", "600000")]);
    let wire = &mut wire;
    let mut producer = Producer::start(wire, "p", V2);
    let mut invented = producer.clone();
    let mut nameless = producer.clone();
    invented.id += 1000;
    nameless.transactional_id = "nobody".to_owned();

    for mut stranger in [invented, nameless] {
        let codes = [
            stranger.add(wire, "t"),
            stranger.send(wire, "t", "x"),
            stranger.end(wire, ABORT),
        ];
        assert_eq!(codes, [ErrorCode::INVALID_PRODUCER_ID_MAPPING; 3]);
    }

    let expected = [
        ErrorCode::OPERATION_NOT_ATTEMPTED.0,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0,
    ];
    assert_eq!(producer.try_add(wire, &["t", "missing"]), expected);
    assert_eq!(producer.end(wire, COMMIT), ErrorCode::INVALID_TXN_STATE);
    assert_eq!(
        Producer::new("", V2).end(wire, ABORT),
        ErrorCode::INVALID_REQUEST
    );
    producer.timeout_ms = 600_001;
    assert_eq!(producer.init(wire), ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    assert_eq!(wire.list_offset("t", 0, -1).offset, 0);
}

#[test]
fn without_a_coordinator_all_errors_are_retried() {
    let (_broker, mut wire) = start(&[]);
    let mut producer = Producer::new("p", V2);
    (producer.id, producer.epoch) = (7, 0);
    let mut request = producer.request("t", 0, "a");
    request
        .topic_data
        .extend(testkit::produce_request("u", 0, batch(&["plain"])).topic_data);
    for version in [OLDEST.produce, V2.produce] {
        let response = wire.ask(version, &request);
        assert_eq!(code_of(&response), ErrorCode::NOT_ENOUGH_REPLICAS);
        assert_eq!(response.responses[1].partition_responses[0].error_code, 0);
    }

    let end = EndTxnRequest {
        transactional_id: text("p"),
        ..Default::default()
    };
    assert_eq!(wire.ask(5, &end).error_code, ErrorCode::NOT_COORDINATOR.0);
}
