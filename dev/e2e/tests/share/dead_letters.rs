//! Dead letter queues (KIP-1191).
use super::*;
use crate::{compaction, features, metrics::scrape};
use records::{BatchBuilder, Batches, Compression, Header, NewRecord};

pub(super) const QUEUE: (&str, &str) = ("errors.deadletterqueue.topic.name", "dlq.g");
pub(super) const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");
const COPY: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");

/// Returns each record of the queue as key, value and the values of its headers.
pub(super) fn dead_letters(wire: &mut Wire) -> Vec<String> {
    let show = |bytes: Option<&[u8]>| {
        bytes.map_or("null".into(), |bytes| {
            String::from_utf8_lossy(bytes).into_owned()
        })
    };
    let mut found = Vec::new();

    for batch in Batches::new(
        wire.fetch("dlq.g", 0, 0)
            .records
            .unwrap_or_default()
            .into_bytes(),
    ) {
        for record in batch.unwrap().records(1 << 20).unwrap().iter() {
            let record = record.unwrap();
            let names = [
                "topic",
                "partition",
                "offset",
                "group",
                "delivery.count",
                "message",
            ];
            assert!(
                record
                    .headers
                    .map(|header| header.key_text())
                    .skip_while(|key| key.starts_with("own."))
                    .eq(names.map(|name| format!("__dlq.errors.{name}")))
            );

            let parts = [record.key, record.value]
                .into_iter()
                .chain(record.headers.map(|header| header.value));
            found.push(parts.map(show).collect::<Vec<_>>().join(" "));
        }
    }
    found
}

#[test]
fn rejected_and_exhausted_records_are_copied_as_far_as_they_fit() {
    let (broker, mut wire) = start(
        &[],
        &[EARLIEST, QUEUE, COPY, ("share.delivery.count.limit", "2")],
    );
    wire.create_with("dlq.g", 1, &[ENABLED, ("max.message.bytes", "600")]);
    for (key, value) in [("a", "1"), ("b", &"2".repeat(1000)), ("c", "3"), ("d", "4")] {
        compaction::put(&mut wire, "t", key, Some(value));
    }

    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(0, &[REJECT, REJECT, RELEASE, ACCEPT]);
    assert_eq!(consumer.fetch(), [(2, 2, 2)]);
    consumer.acknowledge(2, &[RELEASE]);
    wait_for_progress(&mut wire, (4, 0));

    let expected = [
        "a 1 t 0 0 g 1 Offset rejected by client.",
        "null null t 0 1 g 1 Offset rejected by client.",
        "c 3 t 0 2 g 2 Offset delivery count exceeded the threshold.",
    ];
    assert_eq!(dead_letters(&mut wire), expected);
}

#[test]
fn a_copy_keeps_the_headers_of_its_record_if_they_fit() {
    let (broker, mut wire) = start(&[], &[EARLIEST, QUEUE, COPY]);
    wire.create_with("dlq.g", 1, &[ENABLED, ("max.message.bytes", "600")]);
    for schema in ["7".to_owned(), "7".repeat(1000)] {
        let headers = [
            Header {
                key: b"own.schema",
                value: Some(schema.as_bytes()),
            },
            Header {
                key: b"__dlq.errors.topic",
                value: Some(b"earlier"),
            },
            Header {
                key: b"own.flag",
                value: None,
            },
        ];
        let record = NewRecord {
            value: Some(b"v"),
            headers: &headers,
            key: None,
            timestamp: records::NO_TIMESTAMP,
        };
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(&record).unwrap();
        assert_eq!(wire.produce("t", 0, builder.build()).error_code, 0);
    }

    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(0, &[REJECT, REJECT]);
    wait_for_progress(&mut wire, (2, 0));

    let expected = [
        "null v 7 null t 0 0 g 1 Offset rejected by client.",
        "null v t 0 1 g 1 Offset rejected by client.",
    ];
    assert_eq!(dead_letters(&mut wire), expected);
}

#[test]
fn the_queue_is_created_if_that_is_allowed_and_has_only_headers_by_default() {
    let (broker, mut wire) = start(
        &[("errors.deadletterqueue.auto.create.topics.enable", "true")],
        &[EARLIEST, QUEUE],
    );
    wire.append("t", 0, &["a"]);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(0, &[REJECT]);
    wait_for_progress(&mut wire, (1, 0));
    assert_eq!(
        dead_letters(&mut wire),
        ["null null t 0 0 g 1 Offset rejected by client."]
    );
}

#[test]
fn a_queue_that_is_not_allowed_gets_nothing_and_that_is_counted() {
    let (broker, mut wire) = start(&[], &[EARLIEST, QUEUE]);
    wire.append("t", 0, &["a", "b", "c", "d"]);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();

    let mut reject = |wire: &mut Wire, offset| {
        consumer.acknowledge(offset, &[REJECT]);
        wait_for_progress(wire, (offset + 1, 3 - offset));
        scrape(&broker)["mainstem_share_dead_letters_dropped_total"]
    };
    assert_eq!(reject(&mut wire, 0), 1.0, "the topic does not exist");
    wire.create("dlq.g", 1);
    assert_eq!(reject(&mut wire, 1), 2.0, "the topic is not enabled");
    compaction::set(&mut wire, compaction::TOPIC, "dlq.g", ENABLED);
    compaction::set(
        &mut wire,
        compaction::BROKER,
        "",
        ("errors.deadletterqueue.topic.name.prefix", "other."),
    );
    assert_eq!(reject(&mut wire, 2), 3.0, "the name lacks the prefix");

    for level in [0, 1] {
        assert_eq!(
            features::update(&mut wire, &[("share.version", level)]),
            Ok(())
        );
    }

    assert_eq!(
        reject(&mut wire, 3),
        3.0,
        "level 1 has no dead letter queues"
    );
    assert_eq!(dead_letters(&mut wire), [""; 0]);
}

#[test]
fn a_record_that_the_queue_refuses_takes_no_other_with_it() {
    let (broker, mut wire) = start(&[], &[EARLIEST, QUEUE, COPY]);
    wire.create_with("dlq.g", 1, &[ENABLED, ("cleanup.policy", "compact")]);
    compaction::put(&mut wire, "t", "a", Some("1"));
    wire.append("t", 0, &["without a key"]);
    compaction::put(&mut wire, "t", "c", Some("3"));

    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(0, &[REJECT; 3]);
    wait_for_progress(&mut wire, (3, 0));

    let expected = [
        "a 1 t 0 0 g 1 Offset rejected by client.",
        "c 3 t 0 2 g 1 Offset rejected by client.",
    ];
    assert_eq!(dead_letters(&mut wire), expected);
    assert_eq!(
        scrape(&broker)["mainstem_share_dead_letters_dropped_total"],
        1.0
    );
}
