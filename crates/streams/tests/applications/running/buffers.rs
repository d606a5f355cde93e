//! Operators that hold records back continue after a restart as if there had been none.

use super::{metric, place, send_at, start};
use crate::{Place, RECENTLY, wait_for};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::{Admin, admin::OffsetsOf};
use mainstem_streams::{JoinWindows, StreamJoined, Suppressed, Topology, prelude::*, serde::Str};
use std::time::Duration;

const WAIT: Duration = Duration::from_millis(100);

/// Lets a new instance without local state process `(key, value, time)`. Returns all values of
/// `out`.
async fn run(place: &Place, topology: &Topology, records: &[(&str, &str, i64)]) -> Vec<String> {
    let owned = records
        .iter()
        .map(|(key, value, time)| (Some((*key).into()), (*value).into(), *RECENTLY + time));
    send_at(place, "in", owned).await;

    let application = start(topology, place.config("app"), &[]).await;
    wait_for("the records", || {
        (metric(&application, "process_total") == records.len() as i64).then_some(())
    })
    .await;
    application.stop().await.unwrap();
    place
        .read("out")
        .await
        .into_iter()
        .map(|(_, value)| value)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suppression_keeps_its_stream_time() {
    let place = place(1).await;
    let builder = StreamsBuilder::new();
    let table = builder.table("in", Consumed::with(Str, Str), Materialized::named("table"));
    table
        .suppress(Suppressed::until_time("calm", WAIT))
        .to_stream()
        .to("out", Produced::with(Str, Str));

    let topology = builder.build().unwrap();
    assert!(
        run(&place, &topology, &[("a", "waits", 1000)])
            .await
            .is_empty()
    );
    assert_eq!(
        run(&place, &topology, &[("b", "due", 900), ("c", "waits", 901)]).await,
        ["due"]
    );
}

async fn join_with_grace() -> (Place, Topology) {
    let place = place(1).await;
    let builder = StreamsBuilder::new();
    place.create("table", 1).await;
    let table = builder.table(
        "table",
        Consumed::with(Str, Str),
        Materialized::named("table").versioned(WAIT * 10),
    );
    builder
        .stream("in", Consumed::with(Str, Str))
        .left_join(
            &table,
            Joined::new().name("join").grace(WAIT),
            |_, value, _| value.clone(),
        )
        .to("out", Produced::with(Str, Str));
    (place, builder.build().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grace_buffer_keeps_its_stream_time() {
    let (place, topology) = join_with_grace().await;
    assert!(
        run(&place, &topology, &[("a", "waits", 1000)])
            .await
            .is_empty()
    );

    let group = [OffsetsOf {
        group: "app".to_owned(),
        partitions: None,
    }];
    let offsets = Admin::new(&place.cluster)
        .list_group_offsets(&group, true)
        .await
        .only()
        .unwrap();
    let metadata = STANDARD
        .decode(&offsets.committed.values().next().unwrap().metadata)
        .unwrap();
    assert!(
        metadata.ends_with(&[&b"@join-Buffer"[..], &(*RECENTLY + 1000).to_be_bytes()].concat())
    );
    assert_eq!(
        run(&place, &topology, &[("b", "due", 900), ("c", "waits", 901)]).await,
        ["due"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_grace_buffer_keeps_records_with_the_same_key_and_time() {
    let (place, topology) = join_with_grace().await;
    run(&place, &topology, &[("a", "first", 0)]).await;
    assert_eq!(
        run(
            &place,
            &topology,
            &[("a", "second", 0), ("b", "waits", 100)]
        )
        .await,
        ["first", "second"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_join_of_streams_keeps_records_with_the_same_key_and_time() {
    let place = place(1).await;
    let builder = StreamsBuilder::new();
    let mut sides = builder.stream("in", Consumed::with(Str, Str)).split();
    let right = sides.branch(|_, value| value == "right");
    let joined = StreamJoined::with(Str, Str, Str).name("join");
    let pairs = sides
        .rest()
        .join_stream(&right, JoinWindows::of(WAIT), joined, |_, left, _| {
            left.clone()
        });
    pairs.to("out", Produced::with(Str, Str));

    let topology = builder.build().unwrap();
    run(&place, &topology, &[("a", "first", 0)]).await;
    assert_eq!(
        run(&place, &topology, &[("a", "second", 0), ("a", "right", 1)]).await,
        ["first", "second"]
    );
}
