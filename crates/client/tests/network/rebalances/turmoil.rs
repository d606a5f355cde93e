//! Members that come and go at random, over a network that breaks at random: every record is seen
//! by somebody.
//!
//! `MAINSTEM_TEST_SEED` repeats the choices of a run; what the threads make of them may differ.
use super::{LIMIT, Place, TOPIC, config, poll};
use client::{
    Cluster, Consumer, TopicPartition,
    admin::CommittedOffset,
    consumer::{Assignor, Config, OnOutOfRange},
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use testkit::{FaultPlan, seed};
use tokio::{task::JoinSet, time::timeout};

const PARTITIONS: i32 = 4;
const MEMBERS: u64 = 4;
const RECORDS: i32 = 2000;
/// How long members come and go.
const TURMOIL: Duration = Duration::from_secs(6);

fn ms(random: &mut StdRng, most: u64) -> Duration {
    Duration::from_millis(random.random_range(0..most))
}

type Seen = Arc<Mutex<BTreeSet<i32>>>;

/// An offset that is lost shows as a gap.
fn member(assignor: Assignor) -> Config {
    Config {
        session_timeout: Duration::from_secs(1),
        max_poll_interval: Duration::from_secs(2),
        auto_commit_interval: Some(Duration::from_millis(50)),
        on_out_of_range: OnOutOfRange::Latest,
        ..config(assignor)
    }
}

/// One member, from its subscription to its end.
async fn live(cluster: &Cluster, config: Config, random: &mut StdRng, seen: &Seen) {
    let mut consumer = Consumer::new(cluster, config);
    consumer.subscribe([TOPIC]).unwrap();
    let see = |value: Option<&[u8]>| {
        let number = std::str::from_utf8(value.unwrap())
            .unwrap()
            .parse()
            .unwrap();
        seen.lock().unwrap().insert(number);
    };

    for _ in 0..random.random_range(0..200) {
        let patience = ms(random, 20);
        match random.random_range(0..8) {
            0 => drop(timeout(patience, consumer.commit()).await),
            1 => consumer.commit_soon(),
            2..5 => {
                if let Ok(Some(batch)) = consumer.poll(patience).await {
                    batch
                        .records()
                        .for_each(|record| see(record.unwrap().value));
                }
            }
            _ => {
                if let Ok(Ok(Some(record))) = timeout(patience, consumer.next()).await {
                    see(record.value.as_deref());
                }
            }
        }
    }

    match random.random_range(0..4) {
        0 => drop(consumer),
        1 => drop(timeout(ms(random, 20), consumer.unsubscribe()).await),
        _ => drop(consumer.close(ms(random, 500)).await),
    }
}

#[tokio::test]
async fn no_record_is_missed() {
    let seed = seed();
    let mut random = StdRng::seed_from_u64(seed);
    let assignor = [Assignor::Range, Assignor::CooperativeSticky][random.random_range(0..2)];
    let place = Place::new(PARTITIONS).await;
    let beginning = CommittedOffset {
        offset: 0,
        leader_epoch: -1,
        metadata: String::new(),
    };
    let partitions =
        (0..PARTITIONS).map(|partition| (TopicPartition::new(TOPIC, partition), beginning.clone()));
    Consumer::new(&place.cluster, member(assignor))
        .commit_offsets(&partitions.collect())
        .await
        .unwrap();

    let seen = Seen::default();
    place.proxy.follow(FaultPlan::new(seed));
    let ends_at = Instant::now() + TURMOIL;
    let mut members = JoinSet::new();
    for _ in 0..MEMBERS {
        let cluster = place.cluster.clone();
        let seen = seen.clone();
        let mut random = StdRng::seed_from_u64(random.random());
        members.spawn(async move {
            while Instant::now() < ends_at {
                live(&cluster, member(assignor), &mut random, &seen).await;
            }
        });
    }
    const PIECES: i32 = 20;
    for piece in 0..PIECES {
        place
            .fill(
                PARTITIONS,
                piece * RECORDS / PIECES..(piece + 1) * RECORDS / PIECES,
            )
            .await;
        tokio::time::sleep(TURMOIL / PIECES.unsigned_abs()).await;
    }
    while let Some(ended) = members.join_next().await {
        ended.unwrap();
    }
    let faults = place.proxy.faults();
    println!(
        "{faults} faults; {} of {RECORDS} records were seen by then",
        seen.lock().unwrap().len()
    );
    assert!(faults > 0);
    place.proxy.behave();
    place.proxy.cut();

    let mut last = place.member(member(assignor));
    let began = Instant::now();
    let has_read_all = |last: &Consumer| {
        let assigned = last.assignment();
        assigned.len() == PARTITIONS as usize
            && assigned.iter().all(|at| last.current_lag(at) == Some(0))
    };
    while !has_read_all(&last) {
        assert!(
            began.elapsed() < LIMIT,
            "seed {seed}: the last member has {:?}",
            last.positions()
        );
        let numbers = poll(&mut last).await;
        seen.lock().unwrap().extend(numbers);
    }
    let seen = seen.lock().unwrap();
    let missed: Vec<i32> = (0..RECORDS)
        .filter(|number| !seen.contains(number))
        .collect();
    assert!(
        missed.is_empty(),
        "seed {seed}, {faults} faults: nobody saw {missed:?}"
    );
}
