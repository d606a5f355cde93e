//! Results that are exact although instances are killed, of five topologies.
use crate::{Place, flows::FLOWS, instance::Instance};
use mainstem_streams::Guarantee;
use std::time::Duration;

const ROUNDS: usize = 3;

/// Kills one of two instances after each round, at any moment, and starts it again on the state
/// that it left.
async fn check(flow: &str) {
    let place = Place::kafka().await;
    let flow = FLOWS.iter().find(|known| known.name == flow).unwrap();
    let topic = |topic: &str| format!("{}-{topic}", flow.name);
    for (name, partitions) in [("left", 4), ("right", 4), ("out", 1)] {
        place.create(&topic(name), partitions).await;
    }

    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let start = |number: usize| {
        Instance::start(
            &place,
            flow.name,
            Guarantee::ExactlyOnce,
            folders[number % 2].path(),
        )
    };

    let mut instances = vec![start(0), start(1)];
    for round in 0..ROUNDS {
        let [left, right] = (flow.input)(round);
        let (early, late) = left.split_at(left.len() / 2);
        place.send(&topic("left"), early.to_vec()).await;
        place.send(&topic("right"), right).await;
        if round > 0 {
            // Once it has had time to begin. It dies in the middle of a transaction or between two.
            tokio::time::sleep(Duration::from_millis(1500 + 37 * round as u64)).await;
            drop(instances.remove(0));
            instances.push(start(round - 1));
        }
        place.send(&topic("left"), late.to_vec()).await;
    }

    flow.has_results(&place, &topic("out"), ROUNDS).await;
    for instance in instances {
        instance.stop();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn counts_are_exact() {
    check("counts").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn sessions_are_exact() {
    check("sessions").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn joined_streams_are_exact() {
    check("pairs").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn joined_tables_are_exact() {
    check("names").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn a_processor_with_a_store_is_exact() {
    check("firsts").await;
}
