//! A running instance notices that its topics have changed, or that the cluster is away.

use super::{becomes, copy, count, failure, keys, place, start};
use crate::{Place, SHORT_SESSION, table, wait_for};
use client::{Admin, OnUnknownTopic, admin::NewPartitions, producer::Record};
use mainstem_streams::{Application, Config, Health, Status, prelude::*, serde::Str};
use std::time::Duration;
use testkit::{Proxy, TestBroker};

const WATCHFUL: (&str, &str) = ("metadata.max.age.ms", "100");

async fn grow(place: &Place, total: i32) {
    let more = NewPartitions {
        topic: "in".to_owned(),
        total,
        assignment: None,
    };
    Admin::new(&place.cluster)
        .create_partitions(&[more], false)
        .await
        .only()
        .unwrap();

    while place
        .cluster
        .fresh_topic("in", OnUnknownTopic::Fail)
        .await
        .unwrap()
        .partitions
        .len()
        < total as usize
    {}
}

async fn delete(place: &Place, topic: &str) {
    Admin::new(&place.cluster)
        .delete_topic(topic)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partitions_are_read_from_their_first_record() {
    let place = place(2).await;
    let config = Config {
        threads: 2,
        ..place.config("app")
    };
    let application = start(
        &copy(),
        config,
        &[WATCHFUL, ("auto.offset.reset", "latest")],
    )
    .await;
    application.running().await;
    grow(&place, 4).await;

    for (partition, key) in [(2, b"a"), (3, b"b")] {
        let record = Record {
            topic: "in",
            partition: Some(partition),
            key: Some(key),
            value: Some(b"x"),
            ..Record::default()
        };
        place.producer.send(record).await.unwrap();
    }

    place
        .read_until("out", |records| table(records).len() == 2)
        .await;
    wait_for("four tasks", || {
        (application.active_tasks().len() == 4).then_some(())
    })
    .await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partitions_stop_an_application_with_state() {
    let place = place(2).await;
    let application = start(&count(), place.config("app"), &[WATCHFUL]).await;
    application.running().await;
    grow(&place, 4).await;
    let error = failure(&application).await;
    assert!(
        error.contains("`in` has 4 partitions now") && error.contains("reset"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_stops_the_application() {
    for (topic, comes_back) in [("in", false), ("in", true), ("app-counts-changelog", true)] {
        let place = place(2).await;
        let application = start(&count(), place.config("app"), &[WATCHFUL]).await;
        application.running().await;
        delete(&place, topic).await;
        if comes_back {
            place.create(topic, 2).await;
        }
        let error = failure(&application).await;
        assert!(error.contains(&format!("`{topic}` was deleted")), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_follows_topics_that_come_and_go() {
    let place = place(1).await;
    let builder = StreamsBuilder::new();
    builder
        .stream_matching("shop-.*", Consumed::with(Str, Str))
        .to("out", Produced::with(Str, Str));

    let application = start(&builder.build().unwrap(), place.config("app"), &[WATCHFUL]).await;
    application.running().await;
    let send = async |topic: &str, key: &str| {
        place.send(topic, [(key.to_owned(), "x".to_owned())]).await;
        place
            .read_until("out", |records| table(records).contains_key(key))
            .await;
    };
    for (topic, partitions) in [("shop-a", 1), ("shop-b", 3)] {
        place.create(topic, partitions).await;
        send(topic, topic).await;
    }

    delete(&place, "shop-b").await;
    let has_followed =
        || application.active_tasks().len() == 1 || application.health() == Health::Failed;
    wait_for("one task", || has_followed().then_some(())).await;
    assert_ne!(
        application.health(),
        Health::Failed,
        "{:?}",
        application.wait().await
    );
    send("shop-a", "later").await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_instance_is_unavailable_while_the_cluster_is_away() {
    let place = place(1).await;
    let (proxy, config) = place.behind_proxy();
    let application = start(
        &count(),
        Config {
            session_timeout: SHORT_SESSION,
            ..config
        },
        &[WATCHFUL],
    )
    .await;
    application.running().await;
    proxy.freeze();
    becomes(&application, Health::Unavailable).await;
    assert_eq!(application.status(), Status::Rebalancing);
    proxy.thaw();
    place.send("in", keys(1)).await;
    place.read_until("out", |counts| !counts.is_empty()).await;
    becomes(&application, Health::Running).await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_instance_fails_when_the_cluster_stays_away() {
    let broker = TestBroker::with(&[("group.min.session.timeout.ms", "100")]);
    let proxy = Proxy::start(broker.address());
    let place = Place::at(proxy.address().to_string(), Some(broker), String::new()).await;
    place.create("in", 1).await;
    let config = Config {
        patience: Duration::from_secs(2),
        ..place.config("app")
    };
    // The default stop timeout ends the attempt to leave the group.
    let application = Application::start(&count(), config).await.unwrap();
    application.running().await;
    proxy.freeze();
    let error = failure(&application).await;
    assert!(error.contains("gave up"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_with_another_topology_says_so() {
    let place = place(2).await;
    place.create("first", 2).await;
    let old = start(&copy(), place.config("app"), &[]).await;
    old.running().await;

    let builder = StreamsBuilder::new();
    for topic in ["first", "in"] {
        builder
            .stream(topic, Consumed::with(Str, Str))
            .to("out", Produced::with(Str, Str));
    }

    let new = start(&builder.build().unwrap(), place.config("app"), &[]).await;
    let error = failure(&new).await;
    assert!(
        error.contains("different topologies") && error.contains("`in`"),
        "{error}"
    );
    place.send("in", keys(20)).await;
    place
        .read_until("out", |records| table(records).len() == 20)
        .await;
    old.stop().await.unwrap();
}
