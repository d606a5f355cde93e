//! Replicas that are not in sync are copied at a limited speed (KIP-73).
use crate::{
    cluster::{Cluster, file},
    compaction::{BROKER, TOPIC, set},
    reassignments::{arrives, reassign},
};
use std::time::{Duration, Instant};
use testkit::eventually;

const BATCHES: usize = 100;
const VALUE_BYTES: usize = 3000;
const RATE: usize = 1_000_000;

/// Moves `t` from broker 1 to broker 2. `side` is `leader` or `follower`, and `broker` is on that
/// side.
#[track_caller]
fn check(side: &str, broker: i32) {
    let cluster = Cluster::with(2, |_| {
        vec![("broker.session.timeout.ms", "600000".to_owned())]
    });
    let rate = format!("{side}.replication.throttled.rate");
    let replicas = format!("{side}.replication.throttled.replicas");
    cluster.create("t", &[1], &[]);
    cluster.create(
        "in-sync",
        &[1, 2],
        &[(&replicas, "*"), ("min.insync.replicas", "2")],
    );
    let mut wire = cluster.connect(1);
    let value = "x".repeat(VALUE_BYTES);
    (0..BATCHES).for_each(|_| _ = wire.append("t", 0, &[&value]));
    set(
        &mut cluster.connect(broker),
        BROKER,
        &broker.to_string(),
        (&rate, "1"),
    );
    set(&mut wire, TOPIC, "t", (&replicas, &format!("0:{broker}")));
    assert_eq!(reassign(&cluster, 1, Some(&[2])), 0);

    // The first batch uses the rate up for an hour.
    let path = cluster.nodes[1]
        .as_ref()
        .unwrap()
        .data()
        .join("t-0/00000000000000000000.log");
    let copied = || {
        std::fs::read(&path).map_or(0, |log| {
            log.iter().filter(|byte| **byte == b'x').count() / VALUE_BYTES
        })
    };
    eventually("the move begins", || (copied() > 0).then_some(()));
    (0..20).for_each(|_| _ = wire.append("in-sync", 0, &[&value]));
    assert_eq!(copied(), 1);

    let expected = file(cluster.nodes[0].as_ref().unwrap());
    let began = Instant::now();
    set(
        &mut cluster.connect(broker),
        BROKER,
        &broker.to_string(),
        (&rate, &RATE.to_string()),
    );
    arrives(&cluster, &[2]);
    let at_the_rate = Duration::from_secs_f64((BATCHES * VALUE_BYTES) as f64 / RATE as f64);
    assert!(
        began.elapsed() >= at_the_rate * 3 / 4,
        "{:?}",
        began.elapsed()
    );
    assert_eq!(file(cluster.nodes[1].as_ref().unwrap()), expected);
}

#[test]
fn a_leader_sends_within_its_rate_and_replicas_in_sync_do_not_wait() {
    check("leader", 1);
}

#[test]
fn a_follower_copies_within_its_rate_and_replicas_in_sync_do_not_wait() {
    check("follower", 2);
}

#[test]
fn only_the_named_replicas_are_throttled() {
    let cluster = Cluster::of(2);
    let lists = [
        ("leader.replication.throttled.replicas", "0:1"),
        ("follower.replication.throttled.replicas", "0:2"),
    ];
    cluster.create("t", &[1], &lists);

    let mut wire = cluster.connect(1);
    (0..5).for_each(|_| _ = wire.append("t", 0, &["value"]));
    set(
        &mut wire,
        BROKER,
        "",
        ("leader.replication.throttled.rate", "1"),
    );
    set(
        &mut wire,
        BROKER,
        "",
        ("follower.replication.throttled.rate", "1"),
    );
    assert_eq!(reassign(&cluster, 1, Some(&[1, 2])), 0);

    let path = cluster.nodes[1].as_ref().unwrap().data().join("t-0");
    eventually("the move begins", || path.exists().then_some(()));
    set(&mut wire, TOPIC, "t", (lists[0].0, "0:2,1:1"));
    set(&mut wire, TOPIC, "t", (lists[1].0, "0:1,1:2"));
    arrives(&cluster, &[1, 2]);
}
