//! Programs that do not poll for a while.
use super::{LIMIT, Log, Place, TOPIC, config, poll, read, sizes};
use client::{
    Admin,
    consumer::{Assignor, Config},
};
use protocol::ApiKey;
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use testkit::{Fate, eventually};

/// This runtime has one thread, which the program keeps for itself.
#[tokio::test]
async fn heartbeats_go_on_while_the_program_computes() {
    let place = Place::new(1).await;
    place.fill(1, 0..10).await;
    let mut member = place.member(config(Assignor::Range));
    read(&mut member, 10).await;

    let heartbeats = Arc::new(AtomicU64::new(0));
    let counted = heartbeats.clone();
    place.proxy.set_rule(move |exchange| {
        counted.fetch_add(
            u64::from(exchange.key == ApiKey::Heartbeat),
            Ordering::Relaxed,
        );
        Fate::Pass
    });

    // Nothing is awaited here.
    eventually("heartbeats", || {
        (heartbeats.load(Ordering::Relaxed) >= 5).then_some(())
    });
    member.commit().await.unwrap();
}

/// The group wanted its partitions back first, and then put it out.
#[tokio::test]
async fn who_comes_back_too_late_hears_of_a_loss() {
    let place = Place::new(2).await;
    place.fill(2, 0..10).await;
    let config = || Config {
        max_poll_interval: Duration::from_secs(1),
        ..config(Assignor::Range)
    };
    let log = Log::default();
    let mut first = place.member(config());
    first.on_rebalance(log.clone());
    read(&mut first, 10).await;

    let mut second = place.member(config());
    // What the first has read it has not committed.
    let mut again = BTreeSet::new();
    let began = Instant::now();
    while sizes(&[&second]) != [2] || again.len() < 10 {
        assert!(began.elapsed() < LIMIT, "{again:?}");
        again.extend(poll(&mut second).await);
    }

    assert_eq!(log.take(), ["assigned 0 1"]);
    while sizes(&[&first]) != [1] {
        assert!(began.elapsed() < LIMIT, "{:?}", log.take());
        poll(&mut first).await;
        poll(&mut second).await;
    }
    assert_eq!(log.take()[0], "lost 0 1");
}

/// Its offsets mean nothing in the new topic.
#[tokio::test]
async fn a_topic_that_is_made_again_is_read_from_its_beginning() {
    let place = Place::new(1).await;
    place.fill(1, 0..10).await;
    let mut member = place.member(config(Assignor::Range));
    read(&mut member, 10).await;
    let direct = place.direct().await;
    Admin::new(&direct).delete_topic(TOPIC).await.unwrap();
    place.create(2).await;
    place.fill(2, 100..140).await;
    // Makes the member look at its topics.
    member.enforce_rebalance();
    let expected: BTreeSet<i32> = (100..140).collect();
    assert_eq!(read(&mut member, 40).await, expected);
}
