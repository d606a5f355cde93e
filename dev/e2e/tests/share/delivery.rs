//! Who gets which records.
use super::*;
use crate::{compaction, metrics::scrape, quotas};
use base::{ProducerEpoch, ProducerId};
use protocol::{
    EndTxnRequest, InitProducerIdRequest, ProduceRequest,
    share_fetch::request::AcknowledgementBatch,
};
use records::{BatchBuilder, Compression, NewRecord};
use testkit::{batch_of, filled, now_ms, produce_request};

#[test]
fn a_node_with_default_settings_keeps_acknowledgements_over_a_restart() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    wire.create("t", 1);
    configure(&mut wire, &[EARLIEST]);
    wire.append("t", 0, &["a", "b", "c", "d", "e"]);

    let mut consumer = Consumer::join(&broker, "a");
    assert_eq!(consumer.fetch(), [(0, 4, 1)]);
    assert_eq!(consumer.values.len(), 5);
    consumer.acknowledge(0, &[ACCEPT, RELEASE, REJECT, GAP, ACCEPT]);
    assert_eq!(progress(&mut wire), [(1, 1)]);
    broker.restart();
    broker.connect().append("t", 0, &["f"]);
    assert_eq!(
        Consumer::on(broker.connect(), "a").fetch(),
        [(1, 1, 2), (5, 5, 1)]
    );
}

#[test]
fn a_group_begins_where_its_setting_says_and_stores_that_at_once() {
    for (reset, first) in [("latest", 2), ("earliest", 0), ("by_duration:PT1H", 1)] {
        let (mut broker, mut wire) = start(&[], &[("share.auto.offset.reset", reset)]);
        let old = NewRecord {
            timestamp: now_ms() - 7_200_000,
            ..NewRecord::default()
        };
        wire.produce(
            "t",
            0,
            batch_of(BatchBuilder::new(Compression::None), &[old]),
        );
        wire.append("t", 0, &["recent"]);

        let mut consumer = Consumer::join(&broker, "a");
        consumer.limits.max_records = 0;
        assert_eq!(consumer.fetch_once(), Ok(vec![]));
        wait_for_progress(&mut wire, (first, 2 - first));
        wire.append("t", 0, &["new"]);
        broker.restart();
        assert_eq!(
            Consumer::on(broker.connect(), "a").fetch(),
            [(first, 2, 1)],
            "{reset}"
        );
    }
}

#[test]
fn a_member_gets_what_is_left_of_its_quota_and_then_nothing() {
    // A burst may use 1,000 times the quota.
    let (broker, mut wire) = start(&[("quota.window.size.seconds", "100")], &[EARLIEST]);
    for _ in 0..5 {
        wire.append("t", 0, &["x".repeat(4000).as_str()]);
    }

    let [mut a, mut b] = ["a", "b"].map(|member| Consumer::join(&broker, member));
    let set_quota =
        |value| quotas::set(&broker, &[("client-id", None)], "consumer_byte_rate", value);
    set_quota(Some(10.0));
    assert_eq!(a.fetch(), [(0, 1, 1)]);
    for (consumer, expected) in [(&mut a, vec![(2, 2, 1)]), (&mut b, vec![])] {
        let request = consumer.next_fetch();
        let response = consumer.wire.latest(&request);
        assert!(response.throttle_time_ms > 0);
        assert_eq!(consumer.read(response), Ok(expected));
    }

    set_quota(None);
    assert_eq!(
        Consumer::join(&broker, "c").fetch(),
        [(3, 4, 1)],
        "nothing was acquired for `b`"
    );
}

#[test]
fn members_share_a_partition_within_their_limits() {
    let (broker, mut wire) = start(&[], &[EARLIEST]);
    let value = "x".repeat(20_000);
    for _ in 0..12 {
        wire.append("t", 0, &[value.as_str(), &value]);
    }

    let [mut a, mut b] = ["a", "b"].map(|member| Consumer::join(&broker, member));
    a.limits.max_records = 3;
    assert_eq!((a.fetch(), a.values.len()), (vec![(0, 3, 1)], 4));
    (b.limits.max_records, b.limits.share_acquire_mode) = (3, 1);
    assert_eq!(b.fetch(), [(4, 6, 1)]);
    (a.limits.max_records, a.limits.max_bytes) = (500, 1);
    assert_eq!((a.fetch(), a.values.len()), (vec![(7, 7, 1)], 2));
    a.limits.max_bytes = 130_000;
    assert_eq!(a.fetch(), [(8, 13, 1)]);
    (a.limits.max_bytes, a.limits.batch_size) = (i32::MAX, 4);
    assert_eq!(
        (a.fetch(), a.values.len()),
        (vec![(14, 17, 1), (18, 21, 1), (22, 23, 1)], 10)
    );
    assert_eq!(
        b.try_acknowledge(3, &[ACCEPT, ACCEPT]),
        ErrorCode::INVALID_RECORD_STATE
    );
    assert_eq!(b.try_acknowledge(4, &[9]), ErrorCode::INVALID_REQUEST);
    b.acknowledge(4, &[ACCEPT]);
    assert_eq!(progress(&mut wire), [(0, 23)]);

    let metrics = scrape(&broker);
    assert_eq!(
        metrics[r#"kafka_sharegroup_lag{group="g",topic="t",partition="0"}"#],
        23.0
    );
    assert_eq!(
        metrics[r#"kafka_server_sharegroupmetrics_recordacknowledgements_total{acktype="Accept"}"#],
        1.0
    );
    assert_eq!(metrics["mainstem_share_deliveries_total"], 24.0);
}

#[test]
fn a_waiting_fetch_gets_what_is_produced_released_or_left_behind() {
    let (broker, mut wire) = start(&[], &[EARLIEST]);
    let [mut a, mut b] = ["a", "b"].map(|member| Consumer::join(&broker, member));
    let wait = |consumer: &mut Consumer, min_bytes, event: &mut dyn FnMut()| {
        let request = ShareFetchRequest {
            max_wait_ms: 600_000,
            min_bytes,
            ..consumer.next_fetch()
        };
        consumer.wire.send(2, &request);
        event();
        let response = consumer.wire.receive::<ShareFetchRequest>(2).1;
        consumer.read(response).unwrap()
    };

    let mut produce = || {
        wire.append("t", 0, &["small"]);
        wire.append("t", 0, &[&"x".repeat(1000)]);
    };
    assert_eq!(wait(&mut a, 1000, &mut produce), [(0, 1, 1)]);
    assert_eq!(
        wait(&mut b, 1, &mut || a.acknowledge(0, &[RELEASE])),
        [(0, 0, 2)]
    );

    let mut a = Some(a);
    assert_eq!(wait(&mut b, 1, &mut || a = None), [(1, 1, 2)]);
}

#[test]
fn a_lock_times_out_until_the_delivery_limit_is_reached() {
    let settings = [
        EARLIEST,
        ("share.record.lock.duration.ms", "1000"),
        ("share.delivery.count.limit", "2"),
    ];
    let (broker, mut wire) = start(&[], &settings);
    wire.append("t", 0, &["a"]);
    let [mut a, mut b] = ["a", "b"].map(|member| Consumer::join(&broker, member));
    assert_eq!([a.fetch(), b.fetch()], [[(0, 0, 1)], [(0, 0, 2)]]);
    wait_for_progress(&mut wire, (1, 0));
    assert_eq!(a.fetch_once(), Ok(vec![]));
}

#[test]
fn a_fetch_acknowledges_and_one_that_renews_gets_no_records() {
    let (broker, mut wire) = start(&[], &[EARLIEST]);
    wire.append("t", 0, &["a"]);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    wire.append("t", 0, &["b"]);

    let mut fetch = |kind, limits: ShareFetchRequest| {
        consumer.limits = limits;
        let mut request = consumer.next_fetch();
        let batch = AcknowledgementBatch {
            first_offset: 0,
            last_offset: 0,
            acknowledge_types: vec![kind],
        };
        request.topics[0].partitions[0]
            .acknowledgement_batches
            .push(batch);

        let response = consumer.wire.latest(&request);
        assert_eq!(response.acquisition_lock_timeout_ms, 600_000);
        (
            ErrorCode(response.responses[0].partitions[0].acknowledge_error_code),
            consumer.read(response).unwrap(),
        )
    };

    let renewal = ShareFetchRequest {
        is_renew_ack: true,
        max_bytes: 0,
        ..Default::default()
    };
    assert_eq!(fetch(RENEW, renewal.clone()), (ErrorCode::NONE, vec![]));
    configure(&mut wire, &[("share.renew.acknowledge.enable", "false")]);
    assert_eq!(
        fetch(RENEW, renewal),
        (ErrorCode::INVALID_RECORD_STATE, vec![])
    );

    let plain = ShareFetchRequest {
        max_records: 10,
        max_wait_ms: 600_000,
        ..Default::default()
    };
    assert_eq!(fetch(ACCEPT, plain), (ErrorCode::NONE, vec![(1, 1, 1)]));
    assert_eq!(progress(&mut wire), [(1, 1)]);
}

#[test]
fn sessions_are_counted_ordered_and_closed() {
    let (broker, mut wire) = start(&[("group.share.max.share.sessions", "1")], &[EARLIEST]);
    wire.append("t", 0, &["a", "b"]);
    let [mut a, mut b] = ["a", "b"].map(|member| Consumer::join(&broker, member));
    assert_eq!(
        a.acknowledge_in(1, 0, &[ACCEPT]),
        ErrorCode::SHARE_SESSION_NOT_FOUND
    );
    a.fetch();

    for epoch in [0, a.epoch + 1] {
        assert_eq!(
            a.acknowledge_in(epoch, 0, &[ACCEPT]),
            ErrorCode::INVALID_SHARE_SESSION_EPOCH
        );
    }

    let first = b.next_fetch();
    let cases = [
        (first.clone(), ErrorCode::SHARE_SESSION_LIMIT_REACHED),
        (
            ShareFetchRequest {
                group_id: None,
                ..first.clone()
            },
            ErrorCode::INVALID_REQUEST,
        ),
        (
            ShareFetchRequest {
                member_id: Some(text(&"m".repeat(37))),
                ..first.clone()
            },
            ErrorCode::INVALID_REQUEST,
        ),
        (
            ShareFetchRequest {
                share_acquire_mode: 2,
                ..first.clone()
            },
            ErrorCode::INVALID_REQUEST,
        ),
        (
            ShareFetchRequest {
                is_renew_ack: true,
                ..first
            },
            ErrorCode::INVALID_REQUEST,
        ),
    ];

    for (request, expected) in cases {
        assert_eq!(ErrorCode(wire.latest(&request).error_code), expected);
    }
    assert_eq!(a.acknowledge_in(-1, 0, &[ACCEPT]), ErrorCode::NONE);
    b.epoch = 0;
    assert_eq!(b.fetch(), [(1, 1, 2)]);
    b.topic_id = Uuid::from_u128(u128::MAX);
    assert_eq!(b.fetch_once(), Err(ErrorCode::UNKNOWN_TOPIC_ID));
}

#[test]
fn deleted_and_compacted_records_are_passed_over() {
    let (broker, mut wire) = start(&[("log.cleaner.backoff.ms", "5")], &[EARLIEST]);
    for key in ["deleted", "deleted", "replaced", "kept"] {
        compaction::put(&mut wire, "t", key, Some("old"));
    }

    let mut consumer = Consumer::join(&broker, "a");
    assert_eq!(consumer.fetch(), [(0, 3, 1)]);
    wire.delete_records("t", 0, 2);
    consumer.acknowledge(0, &[RELEASE; 4]);
    for setting in compaction::COMPACTED {
        compaction::set(&mut wire, compaction::TOPIC, "t", setting);
    }

    compaction::put(&mut wire, "t", "replaced", Some("new"));
    compaction::fill(&mut wire, "t");
    eventually("the log is compacted", || {
        (wire.read("t", 0, 2)[0].0 == 3).then_some(())
    });
    assert_eq!(consumer.fetch()[..1], [(3, 3, 2)]);
    eventually("the start offset has moved", || {
        (progress(&mut wire)[0].0 == 3).then_some(())
    });
}

#[test]
fn a_group_that_reads_committed_gets_no_aborted_and_no_open_transaction() {
    let settings = [EARLIEST, ("share.isolation.level", "read_committed")];
    let (broker, mut wire) = start(&[("transaction.state.log.num.partitions", "1")], &settings);
    let id = text("p");
    wire.latest(&FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: vec![id.clone()],
        ..Default::default()
    });

    for (value, end) in [
        ("aborted", Some(false)),
        ("committed", Some(true)),
        ("open", None),
    ] {
        let init = InitProducerIdRequest {
            transactional_id: Some(id.clone()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let producer = eventually("the producer has an epoch", || {
            Some(wire.latest(&init)).filter(|found| found.error_code == 0)
        });
        let producer_id = producer.producer_id;
        let producer_epoch = producer.producer_epoch;
        let builder = BatchBuilder::new(Compression::None).producer(
            ProducerId(producer_id),
            ProducerEpoch(producer_epoch),
            0,
        );
        let batch = filled(builder.transactional(), &[value]);
        let produce = ProduceRequest {
            transactional_id: Some(id.clone()),
            ..produce_request("t", 0, batch)
        };
        eventually("it is written", || {
            (wire.ask(12, &produce).responses[0].partition_responses[0].error_code == 0)
                .then_some(())
        });

        let Some(committed) = end else { break };
        let end = EndTxnRequest {
            transactional_id: id.clone(),
            producer_id,
            producer_epoch,
            committed,
        };
        eventually("it has ended", || {
            (wire.ask(5, &end).error_code == 0).then_some(())
        });
    }

    let mut consumer = Consumer::join(&broker, "a");
    assert_eq!(
        (consumer.fetch(), &consumer.values[..]),
        (vec![(2, 2, 1)], &[(2, "committed".to_owned())][..])
    );
    consumer.acknowledge(2, &[ACCEPT]);
    assert_eq!(consumer.fetch_once(), Ok(vec![]));
    wait_for_progress(&mut wire, (4, 1));
    configure(&mut wire, &[("share.isolation.level", "read_uncommitted")]);
    assert_eq!(consumer.fetch(), [(4, 4, 1)]);
}
