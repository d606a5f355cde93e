//! Windows close when all writers have passed them.

use super::{metric, place, send_at, start};
use crate::{Place, RECENTLY, settings, wait_for};
use mainstem_streams::{
    Application, Config, Decision, ErrorPolicy, Guarantee, Topology, Tumbling, Writers, prelude::*,
    serde::Str,
};
use std::time::Duration;

const MINUTE: i64 = 60_000;

/// Counts by value and minute. Each window must come once from the aggregate, and once from a
/// suppression.
fn counting(place: &Place) -> Topology {
    let builder = StreamsBuilder::new();
    let pages = builder.stream(&place.name("in"), Consumed::with(Str, Str));
    let pages = pages
        .select_key(|_, page| page.clone())
        .repartition(Repartitioned::with(Str, Str).name("pages"));
    let minutes = || {
        pages
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(Tumbling::of(Duration::from_secs(60)))
    };
    let closed = minutes()
        .emit_on_close()
        .count(Materialized::named("closed"));

    for counts in [
        closed,
        minutes()
            .count(Materialized::named("cached"))
            .suppress_until_close("final"),
    ] {
        let counts = counts
            .to_stream()
            .map(|page, count| (page.unwrap().window.start.to_string(), count.to_string()));
        counts.to(&place.name("out"), Produced::with(Str, Str));
    }
    builder.build().unwrap()
}

/// One key, so that other partitions are idle.
async fn send_minutes(place: &Place, topic: &str, minutes: impl IntoIterator<Item = i64>) {
    let visit = |minute| {
        (
            Some("ann".to_owned()),
            "home".to_owned(),
            *RECENTLY + minute * MINUTE,
        )
    };
    send_at(place, topic, minutes.into_iter().map(visit)).await;
}

/// Two applications that copy an hour each to `in`.
async fn two_writers(place: &Place) -> (Writers, Vec<Topology>) {
    let writers = Writers::default();
    let mut topologies = Vec::new();
    for name in ["fast", "slow"] {
        place.create(name, 2).await;
        send_minutes(place, name, 0..=60).await;
        let builder = StreamsBuilder::new();
        builder
            .stream(&place.name(name), Consumed::with(Str, Str))
            .to(&place.name("in"), Produced::with(Str, Str));
        let topology = builder.build().unwrap();
        writers.add(&place.config(name).application_id, &topology);
        topologies.push(topology);
    }
    (writers, topologies)
}

async fn start_behind(
    place: &Place,
    writers: &Writers,
    config: Config,
    stall_ms: &str,
) -> Application {
    let timeouts = [
        ("mainstem.watermark.idle.timeout.ms", "300"),
        ("mainstem.watermark.stall.timeout.ms", stall_ms),
    ];
    let mut settings = settings(config, &timeouts);
    settings.wait_for_writers(writers);
    Application::start_with(&counting(place), settings)
        .await
        .unwrap()
}

async fn expect_counts(place: &Place, windows: usize, count: &str) {
    let out = place
        .read_until("out", |out| out.len() >= 2 * windows)
        .await;
    assert_eq!(
        Vec::from_iter(out.iter().map(|(_, count)| count.as_str())),
        vec![count; 2 * windows]
    );
}

pub(crate) async fn windows_wait_for_a_writer(place: &Place, guarantee: Guarantee) {
    let (writers, topologies) = two_writers(place).await;
    let config = |name| Config {
        guarantee,
        ..place.config(name)
    };
    let _fast = start(&topologies[0], config("fast"), &[]).await;
    let reader = start_behind(place, &writers, config("app"), "300000").await;
    let cause = format!("held by the backlog of {}", config("slow").application_id);
    let is_held = || {
        reader
            .watermarks()
            .iter()
            .any(|watermark| watermark.to_string().contains(&cause))
    };
    wait_for(&cause, || {
        (metric(&reader, "process_total") == 2 * 61 && is_held()).then_some(())
    })
    .await;
    reader.stop().await.unwrap();

    // The next one restores windows that are far older than their retention, and the third finds
    // them in its state.
    let kept = config("app");
    let reader = start_behind(place, &writers, kept.clone(), "300000").await;
    reader.running().await;
    reader.stop().await.unwrap();

    let reader = start_behind(place, &writers, kept, "300000").await;
    let _slow = start(&topologies[1], config("slow"), &[]).await;
    expect_counts(place, 60, "2").await;
    assert_eq!(metric(&reader, "task_metrics_dropped_records_total"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn windows_wait_for_another_application_also_after_a_restore() {
    windows_wait_for_a_writer(&place(2).await, Guarantee::AtLeastOnce).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_writer_does_not_hold_windows_for_ever() {
    let place = place(2).await;
    let (writers, topologies) = two_writers(&place).await;
    let _fast = start(&topologies[0], place.config("fast"), &[]).await;
    let reader = start_behind(&place, &writers, place.config("app"), "500").await;
    expect_counts(&place, 60, "1").await;
    let _slow = start(&topologies[1], place.config("slow"), &[]).await;
    wait_for("late records", || {
        (metric(&reader, "reason=\"late\"") == 2 * 60).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn late_and_future_records_of_a_history_go_to_dead_letter_queues() {
    let place = place(2).await;
    place.create("late", 1).await;
    place.create("future", 1).await;
    let now = i64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    send_minutes(
        &place,
        "in",
        [0, 1, (now - *RECENTLY) / MINUTE + 50, 2, 0, 3],
    )
    .await;

    let errors = ErrorPolicy::always(Decision::DeadLetter("future".into()))
        .on_late(|_| Decision::DeadLetter("late".into()));
    let limits = [
        ("mainstem.watermark.idle.timeout.ms", "300"),
        ("mainstem.timestamp.after.max.ms", "60000"),
    ];
    let _reader = start(
        &counting(&place),
        Config {
            errors,
            ..place.config("app")
        },
        &limits,
    )
    .await;
    expect_counts(&place, 3, "1").await;

    // Each of the two aggregates has refused it.
    assert_eq!(
        place.read_until("late", |late| late.len() >= 2).await.len(),
        2
    );
    assert_eq!(
        place
            .read_until("future", |future| !future.is_empty())
            .await
            .len(),
        1
    );
}
