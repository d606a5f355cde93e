//! Idempotent producers in a bad network: each acknowledged record is there once, in order, where
//! it was said to be.
use crate::{
    Network, STORM,
    log::{Number, compare, number, value},
    soon,
};
use client::{
    Cluster, Producer,
    producer::{Config, Delivery, Record},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use testkit::{FaultPlan, seed};

const TOPIC: &str = "storm";
const PARTITIONS: i32 = 3;
const PRODUCERS: u32 = 3;

/// Sends numbered records to all partitions in turn, until it is time to stop.
async fn write(
    cluster: &Cluster,
    writer: u32,
    config: Config,
    until: Instant,
) -> Vec<(Number, Delivery)> {
    let producer = Producer::new(cluster, config);
    let mut deliveries = Vec::new();
    for nth in 0.. {
        if Instant::now() >= until {
            break;
        }
        let partition = nth as i32 % PARTITIONS;
        let value = value((writer, nth));
        let record = Record {
            topic: TOPIC,
            partition: Some(partition),
            value: Some(value.as_bytes()),
            ..Default::default()
        };

        // One that finds no metadata in time is not sent.
        if let Ok(delivery) = producer.send(record).await {
            deliveries.push(((writer, nth), delivery));
        }
        if nth % 10 == 0 {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    // An error is of a record that was given up; which one is seen below.
    let _ = soon(producer.flush()).await;
    deliveries
}

async fn storm(config: Config) {
    let seed = seed();
    let network = Network::new(TOPIC, PARTITIONS);
    let cluster = network.cluster().await;
    network.proxy.follow(FaultPlan::new(seed));

    let until = Instant::now() + STORM;
    let writers: Vec<_> = (0..PRODUCERS)
        .map(|writer| {
            let cluster = cluster.clone();
            let config = config.clone();
            tokio::spawn(async move { write(&cluster, writer, config, until).await })
        })
        .collect();

    while Instant::now() < until {
        tokio::time::sleep(STORM / 10).await;
        network.proxy.cut();
        tokio::time::sleep(STORM / 10).await;
        network.proxy.freeze();
        tokio::time::sleep(STORM / 20).await;
        network.proxy.thaw();
    }

    network.proxy.behave();
    let mut acknowledged = BTreeMap::new();
    let mut sent = 0;
    for writer in writers {
        for (number, delivery) in soon(writer).await.unwrap() {
            sent += 1;
            let outcome = delivery.outcome().expect("all is flushed");
            if let Ok(delivered) = outcome {
                // The place is not told where only the repeated request was answered.
                acknowledged.insert(number, (delivered.partition, delivered.offset));
            }
        }
    }

    let mut wire = network.broker.connect();
    let partitions: Vec<Vec<(i64, Number)>> = (0..PARTITIONS)
        .map(|partition| {
            let records = wire.read(TOPIC, partition, 0).into_iter();
            records
                .map(|(offset, value)| (offset, number(&value)))
                .collect()
        })
        .collect();

    let found: BTreeMap<Number, i64> = partitions
        .iter()
        .flatten()
        .map(|(offset, number)| (*number, *offset))
        .collect();
    let told = acknowledged.iter().map(|(number, (partition, offset))| {
        let offset = offset.or(found.get(number).copied()).unwrap_or(-1);
        (*number, (*partition, offset))
    });
    let faults = compare(&told.collect(), &partitions);
    println!(
        "{sent} sent, {} acknowledged, {} requests harmed: {faults}",
        acknowledged.len(),
        network.proxy.faults()
    );
    assert_eq!(faults, Default::default(), "seed {seed}");
    assert!(!acknowledged.is_empty() && network.proxy.faults() > 0);
}

/// Small batches, so that many are under way.
fn config() -> Config {
    Config {
        linger: Duration::ZERO,
        batch_size: 200,
        ..Default::default()
    }
}

#[tokio::test]
async fn nothing_is_lost_repeated_or_reordered() {
    storm(config()).await;
}

/// So that many batches are given up whose outcome nobody knows yet.
#[tokio::test]
async fn nor_where_records_have_little_time() {
    storm(Config {
        delivery_timeout: Duration::from_millis(300),
        ..config()
    })
    .await;
}
