//! Applications with settings that were given as text.
use crate::{Place, last, start};
use mainstem_streams::{Config, Error, prelude::*, serde::Str};
use std::time::Duration;

fn line(text: &str) -> [(String, String); 1] {
    [("key".to_owned(), text.to_owned())]
}

async fn with_lines(text: &str) -> Place {
    let place = Place::new().await;
    place.create("lines", 1).await;
    place.create("counts", 1).await;
    place.send("lines", line(text)).await;
    place
}

#[tokio::test(flavor = "multi_thread")]
async fn latest_skips_the_records_before_the_first_start() {
    let place = with_lines("old").await;
    let application = start(
        &place.word_count(),
        place.config("app"),
        &[("auto.offset.reset", "latest")],
    )
    .await;
    application.running().await;
    place.send("lines", line("new")).await;
    let counts = place
        .read_until("counts", |counts| last(counts, "new").is_some())
        .await;
    assert_eq!(last(&counts, "old"), None);
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn none_stops_an_application_without_offsets() {
    let place = with_lines("old").await;
    let application = start(
        &place.word_count(),
        place.config("app"),
        &[("auto.offset.reset", "none")],
    )
    .await;
    let ended = application
        .run_until(tokio::time::sleep(crate::LIMIT))
        .await;
    assert!(
        matches!(ended, Err(Error::Client(client::Error::NoOffset { .. }))),
        "{ended:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_cache_is_flushed_before_the_commit_interval_ends() {
    let place = with_lines("word").await;
    let config = Config {
        commit_interval: Some(Duration::from_secs(3600)),
        ..place.config("app")
    };
    let application = start(
        &place.word_count(),
        config,
        &[("statestore.cache.max.bytes", "1")],
    )
    .await;
    place
        .read_until("counts", |counts| last(counts, "word") == Some("1"))
        .await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_producer_can_send_records_above_its_default_limit() {
    const SIZE: usize = 1_500_000;
    let place = with_lines("x").await;
    let configs = vec![("max.message.bytes".to_owned(), "2000000".to_owned())];
    let large = client::admin::NewTopic {
        name: "large".to_owned(),
        configs,
        ..Default::default()
    };
    client::Admin::new(&place.cluster)
        .create_topic(&large, Default::default())
        .await
        .unwrap();

    let builder = StreamsBuilder::new();
    let lines = builder.stream("lines", Consumed::with(Str, Str));
    lines
        .map_values(|_, text| text.repeat(SIZE))
        .to("large", Produced::with(Str, Str));

    let pairs = [
        ("producer.max.request.size", "2000000"),
        ("producer.client.id", "writer"),
    ];
    let application = start(&builder.build().unwrap(), place.config("app"), &pairs).await;
    let records = place
        .read_until("large", |records| !records.is_empty())
        .await;
    assert_eq!(records[0].1.len(), SIZE);
    application.stop().await.unwrap();
}

#[test]
fn a_windowed_store_cannot_be_versioned() {
    let minute = Duration::from_secs(60);
    let builder = StreamsBuilder::new();
    let grouped = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by(|_, word| word.clone(), Grouped::with(Str, Str));
    let windowed = grouped.windowed_by(mainstem_streams::Tumbling::of(minute));
    windowed.count(Materialized::named("counts").versioned(minute));
    let error = builder.build().map(drop).unwrap_err().to_string();
    assert!(error.contains("cannot be versioned"), "{error}");
}
