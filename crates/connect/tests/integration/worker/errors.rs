//! Tasks that fail, hang or reject records, and systems that are away.

use super::*;
use client::{
    Cluster,
    consumer::{ConsumedRecord, End, Start},
};
use std::sync::atomic::Ordering::SeqCst;

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_gets_its_records_when_its_system_is_back() {
    let place = Fixture::new();
    place.world.is_away.store(true, SeqCst);
    place
        .collect("t", &[("errors.retry.delay.max.ms", "20")])
        .await;
    place.numbers("t", 20).await;

    let retried = || async {
        place
            .connect
            .metrics()
            .await
            .unwrap()
            .contains("total_retries{connector=\"collect\",task=\"0\"} 3")
            .then_some(())
    };
    eventually_async("attempts", retried).await;

    let port = place.serve().await;
    let status = "GET /connectors/collect/status HTTP/1.0\r\nHost: localhost\r\n\r\n";
    let (_, answer) = requests::ask(port, status.to_owned()).await;
    assert!(
        answer.contains(r#""waits_for":"another attempt: the database is away""#),
        "{answer}"
    );
    assert!(place.world.taken().is_empty());
    place.world.is_away.store(false, SeqCst);

    let all: Vec<u64> = (0..20).collect();
    eventually_async("all numbers", || async {
        (place.world.taken() == all).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_that_panics_or_hangs_fails_alone_and_starts_again() {
    let place = Fixture::new();
    for (switch, expected) in [
        (&place.world.panics, "panicked: the sink has an error"),
        (&place.world.hangs, "`put` has made no progress"),
    ] {
        switch.store(true, SeqCst);
        let soon = [
            ("task.stall.timeout.ms", "300"),
            ("errors.restart.delay.ms", "500"),
        ];
        place.collect("t", &soon).await;
        place.numbers("t", 5).await;

        let trace = place.state("collect", State::Failed).await;
        assert!(trace.contains(expected), "{trace}");
        place.state("numbers", State::Running).await;
        switch.store(false, SeqCst);
        eventually_async("all numbers", || async {
            (place.world.taken() == [0, 1, 2, 3, 4]).then_some(())
        })
        .await;
        place.state("collect", State::Running).await;
        place.world.taken.lock().unwrap().clear();
        place
            .connect
            .request(connect::control::Request::Delete("collect".to_owned()))
            .await
            .unwrap();
        place
            .connect
            .request(connect::control::Request::Delete("numbers".to_owned()))
            .await
            .unwrap();
        reset(&place).await;
    }
}

/// Lets the next connectors of these names begin anew.
async fn reset(place: &Fixture) {
    use connect::control::Target;
    for (name, class, more) in [
        ("collect", "Collect", ("topics", "t")),
        ("numbers", "Numbers", ("topic", "t")),
    ] {
        let mut config = settings(&[("connector.class", class), more]);
        config.insert("count".to_owned(), "0".to_owned());
        place
            .connect
            .create(name, config, Target::Stopped)
            .await
            .unwrap();
        let forgotten = || async { place.connect.alter_offsets(name, None).await.ok() };
        eventually_async("the offsets can be changed", forgotten).await;
        place
            .connect
            .request(connect::control::Request::Delete(name.to_owned()))
            .await
            .unwrap();
    }

    let address = place.settings["bootstrap.servers"].as_str();
    let admin = client::Admin::new(&Cluster::connect(address).await.unwrap());
    admin.delete_topic("t").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_records_become_dead_letters() {
    let place = Fixture::new();
    place.world.bad.lock().unwrap().extend([3, 5]);
    let letters = [
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "letters"),
        ("errors.deadletterqueue.context.headers.enable", "true"),
    ];
    place.collect("t", &letters).await;
    place.numbers("t", 8).await;
    eventually_async("the good ones", || async {
        (place.world.taken() == [0, 1, 2, 4, 6, 7]).then_some(())
    })
    .await;

    for (number, letter) in ["3", "5"].into_iter().zip(read(&place, "letters", 2).await) {
        assert_eq!(letter.value.as_deref(), Some(number.as_bytes()));
        let header = |name: &str| header(&letter, &format!("__connect.errors.{name}"));
        assert_eq!(letter.headers.len(), 10);
        assert_eq!(
            (header("topic"), header("offset"), header("stage")),
            ("t".into(), number.into(), "TASK_PUT".into())
        );
        assert_eq!(header("exception.message"), "a bad number");
    }
}

/// Returns the first records of a topic.
async fn read(place: &Fixture, topic: &str, count: usize) -> Vec<ConsumedRecord> {
    let cluster = Cluster::connect(place.settings["bootstrap.servers"].as_str())
        .await
        .unwrap();
    let admin = client::Admin::new(&cluster);
    eventually_async("the topic", || async {
        admin.describe_topic(topic).await.ok()
    })
    .await;

    let mut consumer = client::Consumer::new(&cluster, client::consumer::Config::default());
    consumer
        .assign_topic(topic, &[], Start::Earliest, End::Never)
        .await
        .unwrap();

    let mut records = Vec::new();
    while records.len() < count {
        records.push(consumer.next().await.unwrap().unwrap());
    }
    records
}

fn header(record: &ConsumedRecord, name: &str) -> String {
    let header = record
        .headers
        .iter()
        .find(|header| header.key == name)
        .unwrap();
    String::from_utf8(header.value.as_ref().unwrap().to_vec()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_records_of_sources_become_dead_letters() {
    let place = Fixture::new();
    let more = [
        ("topic", "t"),
        ("count", "8"),
        ("bad", "3"),
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "letters"),
    ];
    place.put("numbers", "Numbers", &more).await.unwrap();

    let letter = read(&place, "letters", 1).await.remove(0);
    assert_eq!(letter.value.as_deref(), Some(&b"3"[..]));
    for (name, expected) in [
        ("__connect.errors.topic", "t"),
        ("__connect.errors.offset", "-1"),
        ("__connect.errors.stage", "VALUE_CONVERTER"),
        ("__connect.errors.exception.message", "this is no text"),
        ("mainstem.errors.source.partition", r#"{"of":"numbers"}"#),
        ("mainstem.errors.source.offset", r#"{"next":4}"#),
    ] {
        assert_eq!(header(&letter, name), expected, "{name}");
    }

    let values = read(&place, "t", 7)
        .await
        .into_iter()
        .map(|record| record.value.unwrap());
    assert_eq!(
        values.collect::<Vec<_>>(),
        ["0", "1", "2", "4", "5", "6", "7"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_is_too_large_becomes_a_shortened_letter() {
    let place = Fixture::new();
    let more = [
        ("topic", "t"),
        ("count", "8"),
        ("large", "3"),
        ("errors.restart.delay.ms", "-1"),
    ];
    place.put("numbers", "Numbers", &more).await.unwrap();

    let trace = place.state("numbers", State::Failed).await;
    assert!(
        trace.contains("producer.override.max.request.size") && trace.contains("max.message.bytes"),
        "{trace}"
    );

    // The second time, the producer lets the record through, and the broker refuses it.
    for (topic, limit) in [("t1", "1048576"), ("t2", "9000000")] {
        let letters = format!("letters-{topic}");
        let tolerant = [
            ("topic", topic),
            ("count", "8"),
            ("large", "3"),
            ("errors.tolerance", "all"),
            ("errors.deadletterqueue.topic.name", &letters),
            ("producer.override.max.request.size", limit),
        ];
        place.put(topic, "Numbers", &tolerant).await.unwrap();

        let letter = read(&place, &letters, 1).await.remove(0);
        assert_eq!(letter.value, None);
        assert_eq!(header(&letter, "__connect.errors.stage"), "KAFKA_PRODUCE");
        assert_eq!(
            header(&letter, "mainstem.errors.left.out"),
            "the value of 2000000 bytes"
        );

        let values = read(&place, topic, 7)
            .await
            .into_iter()
            .map(|record| record.value.unwrap());
        assert_eq!(
            values.collect::<Vec<_>>(),
            ["0", "1", "2", "4", "5", "6", "7"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_of_a_sink_looks_at_its_records() {
    let place = Fixture::new();
    let cluster = Cluster::connect(place.settings["bootstrap.servers"].as_str())
        .await
        .unwrap();
    let producer = client::Producer::new(&cluster, client::producer::Config::default());
    let config = settings(&[
        ("name", "c"),
        ("connector.class", "Collect"),
        ("topics", "t"),
    ]);

    for (value, expected) in [("unreadable", &["value.converter"][..]), ("1", &[])] {
        let record = client::producer::Record {
            topic: "t",
            value: Some(value.as_bytes()),
            ..<_>::default()
        };
        producer.send(record).await.unwrap().wait().await.unwrap();

        let infos = place.connect.validate(&config).await.unwrap();
        let wrong = infos
            .configs
            .iter()
            .map(|info| &info.value)
            .filter(|value| !value.errors.is_empty());
        assert_eq!(
            wrong.map(|value| value.name.as_str()).collect::<Vec<_>>(),
            expected
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_source_cannot_read_is_skipped_if_it_may() {
    let place = Fixture::new();
    let more = [
        ("topic", "t"),
        ("count", "5"),
        ("unreadable", "2"),
        ("errors.restart.delay.ms", "-1"),
    ];
    place.put("numbers", "Numbers", &more).await.unwrap();

    let trace = place.state("numbers", State::Failed).await;
    assert!(
        trace.contains(r#"the record before {"next":3} of {"of":"numbers"}"#),
        "{trace}"
    );
    assert!(trace.contains("a number that cannot be read"), "{trace}");

    let config = [&[("name", "n"), ("connector.class", "Numbers")][..], &more].concat();
    let previewed = place.connect.preview(&settings(&config), 10).await.unwrap();
    assert_eq!(previewed.records.len(), 4, "{previewed:?}");
    assert!(
        previewed.warnings[0].starts_with("the connector fails at a record: "),
        "{previewed:?}"
    );

    let tolerant = [
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "letters"),
    ];
    let config = [
        &[("name", "n"), ("connector.class", "Numbers")][..],
        &more,
        &tolerant,
    ]
    .concat();
    let previewed = place.connect.preview(&settings(&config), 10).await.unwrap();
    assert_eq!(
        (previewed.records.len(), previewed.warnings.len()),
        (4, 1),
        "{previewed:?}"
    );
    place
        .put("numbers", "Numbers", &[&more[..], &tolerant].concat())
        .await
        .unwrap();

    let letter = read(&place, "letters", 1).await.remove(0);
    assert_eq!(letter.value.as_deref(), Some(&b"2"[..]));
    assert_eq!(header(&letter, "__connect.errors.stage"), "TASK_POLL");
    let values = read(&place, "t", 4)
        .await
        .into_iter()
        .map(|record| record.value.unwrap());
    assert_eq!(
        values.collect::<Vec<_>>(),
        ["0", "1", "3", "4"],
        "what was sent before the failure does not come again"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_that_starts_again_repeats_no_dead_letter() {
    let place = Fixture::new();
    place.numbers("t", 3).await;
    let cluster = Cluster::connect(place.settings["bootstrap.servers"].as_str())
        .await
        .unwrap();
    read(&place, "t", 3).await;

    let producer = client::Producer::new(&cluster, client::producer::Config::default());
    let record = client::producer::Record {
        topic: "t",
        value: Some(b"unreadable"),
        ..<_>::default()
    };
    producer.send(record).await.unwrap().wait().await.unwrap();
    place.world.panics.store(true, SeqCst);

    let more = [
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "letters"),
        ("errors.restart.delay.ms", "20"),
        ("errors.restart.delay.max.ms", "20"),
    ];
    place.collect("t", &more).await;

    let failures = || async {
        let page = place.connect.metrics().await.unwrap();
        let failed = page.lines().find_map(|line| {
            line.strip_prefix("kafka_connect_connect_worker_metrics_task_startup_attempts_total ")
        });
        (failed?.parse::<f64>().unwrap() >= 4.0).then_some(())
    };
    eventually_async("some restarts", failures).await;
    place.world.panics.store(false, SeqCst);
    eventually_async("all numbers", || async {
        (place.world.taken() == [0, 1, 2]).then_some(())
    })
    .await;
    place.connect.stop().await;
    read(&place, "letters", 1).await;

    let mut consumer = client::Consumer::new(&cluster, client::consumer::Config::default());
    consumer
        .assign_topic("letters", &[], Start::Earliest, End::Latest)
        .await
        .unwrap();

    let mut count = 0;
    while consumer.next().await.unwrap().is_some() {
        count += 1;
    }
    assert_eq!(count, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_tolerance_a_bad_record_stops_the_task() {
    let place = Fixture::new();
    place.world.bad.lock().unwrap().insert(0);
    place
        .collect("t", &[("errors.restart.delay.ms", "-1")])
        .await;
    place.numbers("t", 3).await;
    let trace = place.state("collect", State::Failed).await;
    assert!(
        trace.contains("Tolerance exceeded") && trace.contains("a bad number"),
        "{trace}"
    );
    assert!(trace.contains("the record at offset 0 of t-0"), "{trace}");
}
