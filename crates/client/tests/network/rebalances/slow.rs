//! Answers that take long, or never come.
use super::{LIMIT, Log, Place, TICK, config, poll, read, sizes};
use client::consumer::{Assignor, Config};
use protocol::ApiKey;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use testkit::Fate;

/// The program waits for records and, in the same `select!`, for something that comes more often
/// than any answer.
#[tokio::test]
async fn a_rebalance_goes_on_through_calls_that_are_given_up() {
    for assignor in [Assignor::Range, Assignor::CooperativeSticky] {
        let place = Place::new(2).await;
        place.fill(2, 0..100).await;
        let log = Log::default();
        let mut first = place.member(config(assignor));
        first.on_rebalance(log.clone());
        read(&mut first, 100).await;
        place
            .proxy
            .set_rule(|_| Fate::DelayAnswer(Duration::from_millis(10)));

        let mut second = place.member(config(assignor));
        let began = Instant::now();
        while sizes(&[&first, &second]) != [1, 1] {
            assert!(began.elapsed() < LIMIT, "{assignor:?}: {:?}", log.take());
            tokio::select! {
                record = first.next() => panic!("all was read and committed: {record:?}"),
                () = tokio::time::sleep(TICK) => {}
            }
            assert_eq!(poll(&mut second).await, [0; 0]);
        }

        let mut heard = log.take();
        heard.retain(|line| line.starts_with("revok"));
        assert_eq!(
            heard.len(),
            2,
            "{assignor:?}: of each change once, and to its end: {heard:?}"
        );
        assert!(
            heard[0].starts_with("revoking") && heard[1].starts_with("revoked"),
            "{heard:?}"
        );
    }
}

/// It is sent again once the connection breaks.
#[tokio::test]
async fn polls_return_while_a_commit_is_not_answered() {
    let place = Place::new(2).await;
    place.fill(2, 0..100).await;
    let mut first = place.member(config(Assignor::Range));
    read(&mut first, 100).await;

    let commits = Arc::new(AtomicU64::new(0));
    let counted = commits.clone();
    place.proxy.set_rule(move |exchange| match exchange.key {
        ApiKey::OffsetCommit => {
            counted.fetch_add(1, Ordering::Relaxed);
            Fate::Silence
        }
        _ => Fate::Pass,
    });

    let mut second = place.member(config(Assignor::Range));
    let began = Instant::now();
    let mut polls = 0;
    while polls < 20 {
        assert!(began.elapsed() < LIMIT, "{polls} polls");
        assert_eq!(poll(&mut first).await, [0; 0]);
        assert_eq!(poll(&mut second).await, [0; 0]);
        polls += u64::from(commits.load(Ordering::Relaxed) > 0);
    }

    assert_eq!(
        sizes(&[&first, &second]),
        [2, 0],
        "nothing goes before its commit"
    );
    place.proxy.behave();
    place.proxy.cut();
    while sizes(&[&first, &second]) != [1, 1] {
        assert!(began.elapsed() < LIMIT, "{:?}", sizes(&[&first, &second]));
        assert_eq!(poll(&mut first).await, [0; 0]);
        assert_eq!(poll(&mut second).await, [0; 0]);
    }
}

/// The group's leader has to ask for the topics first.
#[tokio::test]
async fn a_leader_may_take_longer_to_assign_than_its_session() {
    let place = Place::new(1).await;
    place.fill(1, 0..10).await;
    place.proxy.set_rule(|exchange| match exchange.key {
        ApiKey::Metadata => Fate::DelayAnswer(Duration::from_millis(800)),
        _ => Fate::Pass,
    });
    let session_timeout = Duration::from_millis(600);
    let mut member = place.member(Config {
        session_timeout,
        ..config(Assignor::Range)
    });
    read(&mut member, 10).await;
}
