//! The commands beside applications: the dead letters of their frameworks, and the partitions of
//! their keys.
use crate::node::Dev;
use serde_json::{Value, json};

/// Writes a record with headers in the form `NAME=VALUE`.
fn produce(dev: &Dev, topic: &str, value: Option<&str>, headers: &[&str]) {
    let headers: Vec<_> = headers
        .iter()
        .filter_map(|header| header.split_once('='))
        .map(|(key, value)| json!({ "key": key, "value": value }))
        .collect();
    let record = json!({ "key": "k", "value": value, "headers": headers });
    let line = format!("produce {topic} --json");
    dev.run_with(&line, record.to_string().as_bytes()).ok();
}

#[test]
fn the_dead_letters_of_frameworks_go_back_without_their_errors() {
    let dev = Dev::ephemeral();
    dev.run("topic create orders -p 4").ok();
    let spring = [
        "trace=1",
        "kafka_original-topic=orders",
        "kafka_original-partition=\0\0\0\x01",
        "kafka_exception-message=no",
        "retry_topic-attempts=\0\0\0\x03",
    ];
    let cloud = [
        "x-original-topic=orders",
        "x-original-partition=\0\0\0\x02",
        "x-original-url=/",
    ];
    let quarkus = ["dead-letter-topic=orders", "dead-letter-partition=3"];
    produce(&dev, "failed", Some("spring"), &spring);
    produce(&dev, "failed", Some("cloud"), &cloud);
    produce(&dev, "failed", Some("quarkus"), &quarkus);
    let unreadable = [quarkus[0], "deserialization-failure-reason=no JSON"];
    produce(&dev, "failed", None, &unreadable);

    // The last one would delete its key.
    let replayed = dev.run("connect dlq replay failed");
    assert_eq!(replayed.out, b"sent 3 of failed to orders\n");
    assert!(
        replayed
            .errors
            .contains("record 3 of failed-0 lacks the key or the value"),
        "{}",
        replayed.errors
    );

    let records = dev.run(r"consume orders -e -f %p:%v:%h\n").text();
    let mut records: Vec<_> = records.lines().collect();
    records.sort_unstable();
    assert_eq!(
        records,
        ["1:spring:trace=1", "2:cloud:x-original-url=/", "3:quarkus:"]
    );

    for (queue, is_retry) in [("orders-retry-200", true), ("orders-retry-dlt", false)] {
        produce(&dev, queue, Some("spring"), &spring);
        let errors = dev
            .run(&format!("connect dlq replay {queue} --dry-run"))
            .errors;
        assert_eq!(errors.contains("like a retry topic"), is_retry, "{errors}");
    }

    // In a topic of the user's choice, the headers of a framework stay.
    dev.run("topic create parked").ok();
    dev.run("connect dlq replay failed --again --to parked")
        .ok();
    let first: Value = dev.run("consume parked -n 1 -o json").json();
    assert_eq!(first["headers"].as_array().unwrap().len(), spring.len());
}

#[test]
fn keys_that_follow_another_hash_cause_a_warning_whose_remedy_works() {
    let dev = Dev::ephemeral();
    let members: Vec<_> = (0..40).map(|it| format!("member-{it}:x\n")).collect();
    let fill = |topic: &str, policy: &str, partitioner: &str| {
        dev.run(&format!(
            "topic create {topic} -p 4 -c cleanup.policy={policy}"
        ))
        .ok();
        let line = format!("produce {topic} -K : -X partitioner={partitioner}");
        dev.run_with(&line, members.concat().as_bytes()).ok();
    };
    let warning = |line: &str| {
        let produced = dev.run(line);
        assert_eq!(produced.code, Some(0), "{}", produced.errors);
        produced.errors
    };
    let partitions = |topic: &str| {
        dev.run(&format!("consume {topic} -e -k member-0 -f %p"))
            .text()
    };

    fill("java", "compact", "murmur2_random");
    assert_eq!(warning("produce java y -k member-0"), "");
    fill("events", "delete", "consistent_random");
    assert_eq!(warning("produce events y -k member-0"), "");

    for (topic, partitioner, hash) in [
        ("python", "consistent_random", "librdkafka's CRC-32"),
        ("go", "fnv1a_random", "Sarama's FNV-1a"),
    ] {
        fill(topic, "compact", partitioner);
        let home = partitions(topic);
        let remedies = [
            format!("-X partitioner={partitioner}"),
            format!("-p {home}"),
        ];
        for remedy in &remedies {
            assert_eq!(
                warning(&format!("produce {topic} y -k member-0 {remedy}")),
                ""
            );
        }
        assert_eq!(partitions(topic), home.repeat(3));

        let said = warning(&format!("produce {topic} y -k member-0"));
        assert!(
            said.contains(hash) && remedies.iter().all(|it| said.contains(it)),
            "{said}"
        );
        // The warning does not change the partition.
        assert!(partitions(topic).contains(&partitions("java")[..1]));
    }
}
