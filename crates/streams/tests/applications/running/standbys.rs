//! Tasks move to where their state is already.

use super::{count, count_between, keys, metric, place, settings, start};
use crate::{Place, groups::Group, table, wait_for};
use mainstem_streams::{
    Application, Config, Error, GroupProtocol, Handle, RestoreEvent, Topology,
    serde::{I64, Str},
};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

const KEYS: usize = 2000;

fn count_in(place: &Place) -> Topology {
    count_between(&place.name("in"), &place.name("out"))
}

/// Starts an instance, and counts the records that its active tasks have to restore.
async fn start_counting(
    place: &Place,
    protocol: GroupProtocol,
    pairs: &[(&str, &str)],
) -> (Application, Arc<AtomicU64>) {
    let config = Config {
        protocol,
        ..place.config("app")
    };
    let mut settings = settings(config, pairs);
    let restored = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&restored);
    settings.on_restore(move |event| {
        if let RestoreEvent::Started { records, .. } = event {
            counter.fetch_add(records, Ordering::Relaxed);
        }
    });
    (
        Application::start_with(&count_in(place), settings)
            .await
            .unwrap(),
        restored,
    )
}

async fn count_all(place: &Place) {
    place.send("in", keys(KEYS)).await;
    place
        .read_until("out", |counts| table(counts).len() == KEYS)
        .await;
}

async fn has(handle: &Handle, active: usize, standbys: usize) {
    let is_there = || {
        let lags = handle.standby_tasks();
        handle.active_tasks().len() == active
            && lags.len() == standbys
            && lags.iter().all(|(_, lag)| *lag == Some(0))
    };
    wait_for(&format!("{active} tasks and {standbys} standbys"), || {
        is_there().then_some(())
    })
    .await;
}

/// `place` has the topics `in`, with two partitions, and `out`.
pub(crate) async fn standby_takes_over(place: &Place, protocol: GroupProtocol) {
    let group = Group::of(place, protocol);
    let pairs = group
        .configure(&[("num.standby.replicas", "streams.num.standby.replicas", "1")])
        .await;
    let (proxy, config) = place.behind_proxy();
    let doomed = start(
        &count_in(place),
        Config {
            protocol,
            host: "doomed:1".parse().ok(),
            ..config
        },
        &pairs,
    )
    .await;
    has(&doomed, 2, 0).await;
    let doomed_members = group.members().await;
    let (survivor, restored) = start_counting(place, protocol, &pairs).await;
    has(&doomed, 1, 1).await;
    has(&survivor, 1, 1).await;
    count_all(place).await;
    wait_for("the copy", || {
        (metric(&survivor, "restore_total") > KEYS as i64 / 3).then_some(())
    })
    .await;
    has(&survivor, 1, 1).await;
    let counts = survivor.store("counts", Str, I64).unwrap();
    let is_elsewhere = |(key, _): &(String, String)| {
        matches!(counts.get(key), Err(Error::Elsewhere { host: Some(_), .. }))
    };
    let (key, _) = wait_for("a key of the other instance", || {
        keys(KEYS).find(is_elsewhere)
    })
    .await;

    proxy.freeze();
    group.remove(&doomed_members).await;
    wait_for("the count", || counts.get(&key).ok().flatten()).await;
    has(&survivor, 2, 0).await;
    assert!(
        restored.load(Ordering::Relaxed) < KEYS as u64 / 3,
        "{restored:?}"
    );
    wait_for("all keys", || {
        (counts.entries().unwrap().len() == KEYS).then_some(())
    })
    .await;
    survivor.stop().await.unwrap();
}

async fn task_moves_after_its_warm_up(protocol: GroupProtocol) {
    let place = place(4).await;
    let settings = [
        (
            "acceptable.recovery.lag",
            "streams.acceptable.recovery.lag",
            "0",
        ),
        ("max.warmup.replicas", "streams.num.warmup.replicas", "1"),
    ];

    let pairs = Group::of(&place, protocol).configure(&settings).await;
    let old = start(
        &count(),
        Config {
            protocol,
            ..place.config("app")
        },
        &pairs,
    )
    .await;
    count_all(&place).await;

    let counts = old.store("counts", Str, I64).unwrap();
    wait_for("the commit", || {
        (counts.entries().unwrap().len() == KEYS).then_some(())
    })
    .await;

    let (new, restored) = start_counting(&place, protocol, &pairs).await;
    has(&new, 2, 0).await;
    has(&old, 2, 0).await;
    assert!(metric(&new, "restore_total") > 0);
    assert_eq!(restored.load(Ordering::Relaxed), 0);
    place.send("in", keys(KEYS)).await;
    place
        .read_until("out", |counts| {
            table(counts).values().all(|count| *count == "2")
        })
        .await;
    old.stop().await.unwrap();
    new.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_takes_over_without_a_restore() {
    standby_takes_over(&place(2).await, GroupProtocol::Classic).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_of_a_streams_group_takes_over_without_a_restore() {
    standby_takes_over(&place(2).await, GroupProtocol::Streams).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_moves_to_a_new_instance_after_its_warm_up() {
    task_moves_after_its_warm_up(GroupProtocol::Classic).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_of_a_streams_group_moves_after_its_warm_up() {
    task_moves_after_its_warm_up(GroupProtocol::Streams).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_gets_its_tasks_back_without_a_rebalance() {
    let place = place(4).await;
    let start = async |name| {
        start(
            &count(),
            place.config("app"),
            &[("group.instance.id", name)],
        )
        .await
    };

    let stays = start("stays").await;
    stays.running().await;
    let returns = start("returns").await;
    has(&returns, 2, 0).await;
    has(&stays, 2, 0).await;

    let tasks = returns.active_tasks();
    let begun = metric(&stays, "task_created_total");
    returns.stop().await.unwrap();
    let returns = start("returns").await;
    count_all(&place).await;
    assert_eq!(
        (returns.active_tasks(), metric(&stays, "task_created_total")),
        (tasks, begun)
    );
    returns.stop().await.unwrap();
    stays.stop().await.unwrap();
}
