//! Instances that are killed.
use crate::{Place, instance::Instance};
use mainstem_streams::Guarantee;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const WORDS: usize = 50;

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_when_instances_are_killed() {
    let place = Place::new().await;
    for topic in ["counts-left", "counts-out"] {
        place.create(topic, 12).await;
    }

    let folders = [0; 3].map(|_| tempfile::tempdir().unwrap());
    let start = |number: usize| {
        Instance::start(
            &place,
            "counts",
            Guarantee::AtLeastOnce,
            folders[number % 3].path(),
        )
    };

    let mut instances: Vec<Instance> = (0..3).map(start).collect();
    let mut sent = 0;
    for round in 0..6 {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(2) {
            let words = (sent..sent + WORDS)
                .map(|number| (number.to_string(), format!("w{}", number % WORDS)));
            place.send("counts-left", words).await;
            sent += WORDS;
            // Each commit still has records, and no backlog is left to wait for at the end.
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        // Dropping kills it.
        drop(instances.remove(0));
        instances.push(start(round));
    }

    // A word may be counted twice, but never too few times.
    let expected = sent / WORDS;
    let is_enough = |records: &[(String, String)]| {
        let counts: BTreeMap<&str, usize> = records
            .iter()
            .map(|(word, count)| (word.as_str(), count.parse().unwrap()))
            .collect();
        counts.len() == WORDS && counts.values().all(|count| *count >= expected)
    };
    place.read_until("counts-out", is_enough).await;
}
