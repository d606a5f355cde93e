//! What producers and consumers count.
use crate::{Network, soon};
use client::{
    Consumer, Producer,
    consumer::{self, OnOutOfRange},
    producer::{self, Record},
};
use protocol::ApiKey;
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};
use testkit::{Fate, TIMEOUT, until};

const RECORD: Record<'_> = Record {
    topic: "counted",
    partition: Some(0),
    timestamp: None,
    key: None,
    value: Some(b"0123456789"),
    headers: &[],
};

#[tokio::test]
async fn a_producer_counts_what_it_delivers_repeats_and_gives_up() {
    let network = Network::new("counted", 1);
    let cluster = network.cluster().await;
    let producer = Producer::new(&cluster, producer::Config::default());
    assert_eq!(producer.stats(), producer::Stats::default());
    for _ in 0..5 {
        producer.send(RECORD).await.unwrap();
    }
    soon(producer.flush()).await.unwrap();
    let stats = producer.stats();
    assert_eq!(
        (
            stats.records,
            stats.failed_records,
            stats.buffered,
            stats.waiting
        ),
        (5, 0, 0, 0)
    );
    assert!(
        stats.bytes > 50 && stats.batches > 0 && stats.requests > 0,
        "{stats:?}"
    );
    assert!(
        stats.longest_latency > Duration::ZERO && stats.latency >= stats.longest_latency,
        "{stats:?}"
    );

    // One request is lost.
    let count = AtomicU64::new(0);
    network.proxy.set_rule(move |exchange| match exchange.key {
        ApiKey::Produce if count.fetch_add(1, Ordering::Relaxed) == 0 => Fate::LoseRequest,
        _ => Fate::Pass,
    });
    producer.send(RECORD).await.unwrap();
    soon(producer.flush()).await.unwrap();
    let repeated = producer.stats();
    assert_eq!(
        (
            repeated.records,
            repeated.repeated_records,
            repeated.failed_requests
        ),
        (6, 1, 1)
    );

    // No request is answered.
    network.proxy.set_rule(|exchange| {
        if exchange.key == ApiKey::Produce {
            Fate::Silence
        } else {
            Fate::Pass
        }
    });
    let config = producer::Config {
        delivery_timeout: Duration::from_millis(300),
        ..Default::default()
    };
    let producer = Producer::new(&cluster, config);
    producer.send(RECORD).await.unwrap();
    soon(producer.flush()).await.unwrap_err();
    // The record may have expired while it was in flight. Then it counts when its request has
    // failed.
    until("a failure", async || producer.stats().failed_records == 1).await;
    assert_eq!(producer.stats().records, 0);
}

#[tokio::test]
async fn a_consumer_counts_what_it_reads_and_commits() {
    let network = Network::new("counted", 1);
    network
        .broker
        .connect()
        .append("counted", 0, &["a", "b", "c"]);

    let config = consumer::Config {
        group_id: Some("g".to_owned()),
        on_out_of_range: OnOutOfRange::Earliest,
        auto_commit_interval: None,
        ..Default::default()
    };
    let mut consumer = Consumer::new(&network.cluster().await, config);
    assert_eq!(consumer.stats(), consumer::Stats::default());
    consumer.subscribe(["counted"]).unwrap();
    for _ in 0..2 {
        soon(consumer.next()).await.unwrap().unwrap();
    }

    assert_eq!(consumer.stats().most_lag, Some(1));
    soon(consumer.next()).await.unwrap().unwrap();
    soon(consumer.commit()).await.unwrap();
    let began = Instant::now();
    while consumer.stats().commits == 0 {
        assert!(began.elapsed() < TIMEOUT, "{:?}", consumer.stats());
        // A poll takes over what has ended in the background.
        assert!(
            consumer
                .poll(Duration::from_millis(5))
                .await
                .unwrap()
                .is_none()
        );
    }

    let stats = consumer.stats();
    assert_eq!(
        (stats.records, stats.batches, stats.most_lag),
        (3, 1, Some(0))
    );
    assert_eq!(
        (stats.commits, stats.failed_commits, stats.changes),
        (1, 0, 1)
    );
    assert!(
        stats.bytes > 0 && stats.fetches > 0 && stats.fetch_latency > Duration::ZERO,
        "{stats:?}"
    );
}
