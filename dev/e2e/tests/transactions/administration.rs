//! Listing, describing, watching and aborting transactions (KIP-664).
use super::{committed, producer::*, settled, start};
use crate::{
    compaction::{BROKER, set},
    metrics::scrape,
};
use protocol::{
    DeleteTopicsRequest, ErrorCode, ListTransactionsRequest,
    write_txn_markers::request::WritableTxnMarker,
};
use testkit::{Wire, eventually, text};

fn list(wire: &mut Wire, request: &ListTransactionsRequest) -> Result<Vec<String>, ErrorCode> {
    let response = eventually("all is loaded", || {
        Some(wire.latest(request)).filter(|response| !is_passing(ErrorCode(response.error_code)))
    });
    let mut ids: Vec<_> = response
        .transaction_states
        .iter()
        .map(|state| state.transactional_id.to_string())
        .collect();
    ids.sort();
    if response.error_code == 0 {
        Ok(ids)
    } else {
        Err(ErrorCode(response.error_code))
    }
}

#[test]
fn transactions_are_listed_described_and_counted() {
    let settings = [
        ("transaction.state.log.num.partitions", "3"),
        ("mainstem.admin.listener", "127.0.0.1:0"),
    ];
    let (broker, mut wire) = start(&settings);
    let wire = &mut wire;
    let idle = Producer::start(wire, "idle", V2);
    let mut open = Producer::start(wire, "open", V2);
    open.write(wire, "t", "a");
    wire.append("t", 0, &["b", "c"]);

    let all = ListTransactionsRequest::default;
    let in_states = |names: &[&str]| ListTransactionsRequest {
        state_filters: names.iter().map(|name| text(name)).collect(),
        ..all()
    };
    let matching = |pattern: &str| ListTransactionsRequest {
        transactional_id_pattern: Some(text(pattern)),
        ..all()
    };
    for (request, expected) in [
        (all(), &["idle", "open"][..]),
        (in_states(&["Ongoing", "Odd"]), &["open"]),
        (in_states(&["Odd"]), &[]),
        (
            ListTransactionsRequest {
                producer_id_filters: vec![idle.id],
                ..all()
            },
            &["idle"],
        ),
        (
            ListTransactionsRequest {
                duration_filter: 3_600_000,
                ..in_states(&["Ongoing"])
            },
            &[],
        ),
        (matching("o.*|x"), &["open"]),
        (matching("pen"), &[]),
        (matching(""), &["idle", "open"]),
        (matching("(.*)*(.*)*(.*)*x"), &[]),
    ] {
        assert_eq!(list(wire, &request).unwrap(), expected, "{request:?}");
    }
    for pattern in ["(", "a)|(b", r"(a)\1", "((a{1000}){1000}){1000}"] {
        assert_eq!(
            list(wire, &matching(pattern)),
            Err(ErrorCode::INVALID_REGULAR_EXPRESSION),
            "{pattern}"
        );
    }
    assert_eq!(
        wire.latest(&in_states(&["Dead", "Odd"]))
            .unknown_state_filters,
        [text("Odd")]
    );

    let found = describe(wire, "open");
    assert_eq!(
        (
            &*found.transaction_state,
            found.producer_id,
            found.producer_epoch
        ),
        ("Ongoing", open.id, open.epoch)
    );
    assert_eq!(
        (found.transaction_timeout_ms, &*found.topics[0].topic),
        (LONG_TIMEOUT_MS, "t")
    );
    assert_eq!(
        describe(wire, "nobody").error_code,
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND.0
    );
    assert_eq!(describe(wire, "").error_code, ErrorCode::INVALID_REQUEST.0);

    let metrics = scrape(&broker);
    for (series, value) in [
        ("mainstem_transactional_ids", 2.0),
        ("mainstem_transactions_open", 1.0),
        ("mainstem_transactions_ending", 0.0),
        (
            r#"kafka_cluster_partition_laststableoffsetlag{topic="t",partition="0"}"#,
            3.0,
        ),
        (
            "kafka_server_replicamanager_partitionswithlatetransactionscount",
            0.0,
        ),
    ] {
        assert_eq!(metrics.get(series), Some(&value), "{series}");
    }
}

#[test]
fn without_verification_a_transaction_can_hang_until_an_administrator_aborts_it() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    let mut producer = Producer::start(wire, "p", V1);
    assert_eq!(
        producer.send(wire, "t", "hanging"),
        ErrorCode::TRANSACTION_ABORTABLE
    );
    set(
        wire,
        BROKER,
        "",
        ("transaction.partition.verification.enable", "false"),
    );
    eventually("the setting is in force", || {
        (producer.send(wire, "t", "hanging") == ErrorCode::NONE).then_some(())
    });
    wire.append("t", 0, &["plain"]);
    assert!(committed(wire, "t").is_empty());
    assert_eq!(
        write_marker(
            wire,
            WritableTxnMarker {
                coordinator_epoch: 3,
                ..producer.marker("t", ABORT)
            }
        ),
        ErrorCode::NONE
    );
    assert_eq!(committed(wire, "t"), ["plain"]);

    for (marker, code) in [
        (
            producer.marker("t", COMMIT),
            ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        ),
        (
            producer.marker("missing", ABORT),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ),
        (
            Producer::new("p", V1).marker("t", ABORT),
            ErrorCode::INVALID_REQUEST,
        ),
    ] {
        assert_eq!(write_marker(wire, marker), code);
    }
}

#[test]
fn a_deleted_topic_or_a_newer_epoch_keeps_no_transaction_from_ending() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    wire.create("gone", 1);
    let mut producer = Producer::start(wire, "p", V2);
    for topic in ["t", "u", "gone"] {
        producer.write(wire, topic, "a");
    }

    let delete = DeleteTopicsRequest {
        topic_names: vec![text("gone")],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(wire.ask(5, &delete).responses[0].error_code, 0);
    assert_eq!(
        write_marker(
            wire,
            WritableTxnMarker {
                producer_epoch: 9,
                ..producer.marker("u", ABORT)
            }
        ),
        ErrorCode::NONE
    );
    producer.finish(wire, COMMIT);
    wait_for_state(wire, "p", "CompleteCommit");
    assert_eq!(settled(wire, "t"), ["a"]);
}

#[test]
fn an_unused_id_is_forgotten() {
    let (_broker, mut wire) = start(&[
        ("transactional.id.expiration.ms", "1"),
        (
            "transaction.remove.expired.transaction.cleanup.interval.ms",
            "10",
        ),
    ]);

    let wire = &mut wire;
    let mut producer = Producer::start(wire, "p", V2);
    eventually("the id is forgotten", || {
        (describe(wire, "p").error_code == ErrorCode::TRANSACTIONAL_ID_NOT_FOUND.0).then_some(())
    });
    assert_eq!(
        producer.send(wire, "t", "a"),
        ErrorCode::INVALID_PRODUCER_ID_MAPPING
    );

    let former = producer.id;
    assert_eq!(producer.init(wire), ErrorCode::NONE);
    assert_ne!(producer.id, former);
}
