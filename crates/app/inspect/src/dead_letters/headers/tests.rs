use super::*;

const WHOLE: Content = Content {
    has_key: true,
    has_value: true,
};

/// Reads `NAME=VALUE` with spaces between the headers.
fn headers(text: &str) -> Vec<Header<'_>> {
    text.split(' ')
        .filter_map(|header| header.split_once('='))
        .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())))
        .collect()
}

#[test]
fn each_framework_names_the_origin() {
    for (text, partition, offset) in [
        (
            "__connect.errors.topic=orders __connect.errors.partition=2 __connect.errors.offset=7",
            Some(2),
            Some(7),
        ),
        (
            "__streams.errors.topic=orders __streams.errors.partition=2 __streams.errors.offset=7",
            Some(2),
            Some(7),
        ),
        (
            "__dlq.errors.topic=orders __dlq.errors.partition=2 __dlq.errors.offset=7",
            Some(2),
            Some(7),
        ),
        (
            "kafka_dlt-original-topic=orders kafka_dlt-original-partition=\0\0\0\x02 kafka_dlt-original-offset=\0\0\0\0\0\0\x01\x07",
            Some(2),
            Some(263),
        ),
        // NestJS writes numbers as text. These have the lengths of Spring's integers.
        (
            "kafka_dlt-original-topic=orders kafka_dlt-original-partition=1000 kafka_dlt-original-offset=12345678",
            Some(1000),
            Some(12_345_678),
        ),
        // The last byte of this partition is the digit 1.
        (
            "kafka_original-topic=orders kafka_original-partition=\0\0\x001",
            Some(49),
            None,
        ),
        (
            "x-original-topic=orders x-original-partition=\0\0\0\x02 x-original-offset=\0\0\0\0\0\0\0\x07",
            Some(2),
            Some(7),
        ),
        (
            "x-original-topic=orders x-original-partition=null x-original-offset=",
            None,
            None,
        ),
        (
            "dead-letter-topic=orders dead-letter-partition=2 dead-letter-offset=7",
            Some(2),
            Some(7),
        ),
        (
            "delayed-retry-topic=orders_retry_200 delayed-retry-partition=0 delayed-retry-topic=orders delayed-retry-partition=2",
            Some(2),
            None,
        ),
        ("topic_poisoned=orders", None, None),
        // These have failed twice.
        (
            "__connect.errors.topic=old __connect.errors.topic=orders",
            None,
            None,
        ),
        (
            "x-original-topic=old x-original-partition=1 kafka_original-topic=orders",
            None,
            None,
        ),
        (
            "__connect.errors.topic=orders kafka_original-topic=other kafka_original-partition=1",
            None,
            None,
        ),
    ] {
        let headers = headers(text);
        let letter = DeadLetter::read(&headers).expect(text);
        assert_eq!(
            (letter.topic, letter.partition(), letter.offset()),
            ("orders", partition, offset),
            "{text:?}"
        );
        assert_eq!(letter.obstacle("queue", WHOLE), None, "{text:?}");
    }

    assert!(DeadLetter::read(&headers("source_topic=orders trace=1")).is_none());
    assert!(names_origin(b"source_topic"));
}

#[test]
fn some_records_cannot_go_back() {
    let only_key = Content {
        has_value: false,
        ..WHOLE
    };
    let nothing = Content {
        has_key: false,
        has_value: false,
    };
    let source = "__connect.errors.topic=a __connect.errors.offset=-1 __connect.errors.stage";
    let unreadable = "dead-letter-topic=a deserialization-failure-reason=b";

    for (text, content, expected) in [
        (&*format!("{source}=KAFKA_PRODUCE"), WHOLE, None),
        (
            &format!("{source}=TRANSFORMATION"),
            WHOLE,
            Some(Obstacle::UnfinishedSourceRecord),
        ),
        (
            "__connect.errors.topic=a mainstem.errors.left.out=",
            only_key,
            Some(Obstacle::Truncated),
        ),
        (
            "__streams.errors.topic=a-repartition __streams.errors.exception=b",
            WHOLE,
            Some(Obstacle::NoOrigin),
        ),
        ("__dlq.errors.topic=a", nothing, Some(Obstacle::NoContent)),
        // A tombstone can fail, too.
        ("__dlq.errors.topic=a", only_key, None),
        ("dead-letter-topic=a", only_key, None),
        (unreadable, only_key, Some(Obstacle::NoContent)),
        (unreadable, WHOLE, None),
        (
            &format!("{unreadable} deserialization-failure-key=true"),
            only_key,
            None,
        ),
        (
            "kafka_dlt-original-topic=a kafka_dlt-original-topic=queue",
            WHOLE,
            Some(Obstacle::NoOrigin),
        ),
    ] {
        let headers = headers(text);
        let letter = DeadLetter::read(&headers).expect(text);
        assert_eq!(letter.obstacle("queue", content), expected, "{text}");
    }
}

#[test]
fn a_replay_drops_every_header_of_the_list() {
    for framework in FRAMEWORKS {
        let lists = [
            framework.exception,
            framework.message,
            framework.stack_trace,
            framework.quoting,
        ];
        let position = [Some(framework.topic), framework.partition, framework.offset];
        for name in lists
            .concat()
            .into_iter()
            .chain(position.into_iter().flatten())
        {
            assert!(has_prefix(name.as_bytes(), framework.context), "{name}");
        }
    }
}

#[test]
fn errors_may_quote_the_record_and_positions_do_not() {
    for (name, expected) in [
        ("kafka_exception-message", true),
        ("kafka_key-exception-stacktrace", true),
        ("dead-letter-cause", true),
        ("deserialization-failure-data", true),
        ("reason_poisoned", true),
        ("X-Error-Message", true),
        ("x-failure-reason", true),
        ("kafka_exception-cause-fqcn", false),
        ("__connect.errors.connector.name", false),
        ("dead-letter-topic", false),
        ("traceparent", false),
    ] {
        assert_eq!(may_quote_record(name.as_bytes()), expected, "{name}");
    }
}
