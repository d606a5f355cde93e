//! Replays: of topics that grow, lose records and get partitions, and in a bad network.
use crate::{
    Network, STORM,
    log::{number, value},
    soon,
};
use client::{
    Admin, Replay,
    admin::NewPartitions,
    consumer::{Config, ConsumedRecord},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use testkit::{FaultPlan, seed};

fn text(record: &ConsumedRecord) -> String {
    String::from_utf8(record.value.clone().unwrap().to_vec()).unwrap()
}

async fn catch_up(replay: &mut Replay) -> Vec<String> {
    let mut values = Vec::new();
    soon(replay.catch_up(|record| values.push(text(&record))))
        .await
        .unwrap();
    values.sort();
    values
}

#[tokio::test]
async fn a_replay_has_all_that_was_written_before_it_was_asked() {
    let network = Network::new("state", 2);
    let mut wire = network.broker.connect();
    wire.create("other", 1);
    wire.append("state", 0, &["a", "b"]);
    wire.append("state", 1, &["c"]);
    let cluster = network.cluster().await;
    let mut replay = Replay::open(&cluster, ["state", "other"], Config::default())
        .await
        .unwrap();
    assert_eq!(catch_up(&mut replay).await, ["a", "b", "c"]);
    assert!(catch_up(&mut replay).await.is_empty());

    // It follows.
    wire.append("other", 0, &["d"]);
    assert_eq!(text(&soon(replay.next()).await.unwrap()), "d");
    assert!(
        tokio::time::timeout(Duration::from_millis(50), replay.next())
            .await
            .is_err()
    );

    // Some are deleted before they are read.
    wire.append("state", 0, &["e", "f"]);
    wire.append("state", 1, &["g"]);
    wire.delete_records("state", 0, 3);
    let read = catch_up(&mut replay).await;
    assert!(
        read.ends_with(&["f".to_owned(), "g".to_owned()]),
        "{read:?}"
    );

    let more = NewPartitions {
        topic: "other".to_owned(),
        total: 2,
        assignment: None,
    };
    Admin::new(&cluster)
        .create_partitions(&[more], false)
        .await
        .only()
        .unwrap();
    wire.append("other", 1, &["h"]);
    assert_eq!(catch_up(&mut replay).await, ["h"]);
}

#[tokio::test]
async fn a_replay_misses_and_repeats_nothing() {
    const PARTITIONS: i32 = 3;
    let seed = seed();
    let network = Network::new("storm", PARTITIONS);
    let cluster = network.cluster().await;
    let mut replay = Replay::open(&cluster, ["storm"], Config::default())
        .await
        .unwrap();
    network.proxy.follow(FaultPlan::new(seed));

    let until = Instant::now() + STORM;
    let mut wire = network.broker.connect();
    let mut read: BTreeMap<i32, Vec<u32>> = BTreeMap::new();
    let mut written = 0;
    while Instant::now() < until {
        for partition in 0..PARTITIONS {
            wire.append("storm", partition, &[&value((0, written))]);
        }
        written += 1;
        if written % 20 == 0 {
            network.proxy.cut();
        }
        // A call that fails or is dropped is made up for by the next.
        let keep = |record: ConsumedRecord| {
            read.entry(record.at.partition)
                .or_default()
                .push(number(&text(&record)).1);
        };
        let _ = tokio::time::timeout(Duration::from_millis(10), replay.catch_up(keep)).await;
    }

    network.proxy.behave();
    network.proxy.cut();
    let mut keep = |record: ConsumedRecord| {
        read.entry(record.at.partition)
            .or_default()
            .push(number(&text(&record)).1);
    };
    while let Err(error) = soon(replay.catch_up(&mut keep)).await {
        println!("a call failed: {error}");
    }

    println!(
        "{written} written, {} requests harmed",
        network.proxy.faults()
    );
    for partition in 0..PARTITIONS {
        assert_eq!(
            read[&partition],
            (0..written).collect::<Vec<_>>(),
            "seed {seed}, partition {partition}"
        );
    }
    assert!(network.proxy.faults() > 0);
}
