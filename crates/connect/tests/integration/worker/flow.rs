//! Records go from a source through a topic into a sink.

use super::*;
use client::{Admin, Cluster, Consumer, consumer};
use connect::{
    control::Position,
    control::{Request, Target},
};
use std::sync::atomic::Ordering::SeqCst;

async fn taken(place: &Fixture, count: u64) {
    let all: Vec<u64> = (0..count).collect();
    eventually_async("all numbers", || async {
        (place.world.taken() == all).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_record_arrives_once_and_in_order() {
    let mut place = Fixture::new();
    place.collect("t", &[]).await;
    place.numbers("t", 1000).await;
    taken(&place, 1000).await;
    // A worker that stopped goes on where it was, in the source and in the topic.
    place.restart().await;
    place.collect("t", &[]).await;
    place.numbers("t", 1500).await;
    taken(&place, 1500).await;
    assert_eq!(
        place.connect.connector("numbers").await.unwrap().topics,
        ["t".to_owned()].into()
    );
    assert!(place.folder.path().join("offsets").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_reads_ahead_during_a_write_and_repeats_nothing_after_a_rebalance() {
    let place = Fixture::new();
    place.world.is_slow.store(true, SeqCst);
    place.numbers("t", 1).await;
    place
        .collect("t", &[("consumer.override.heartbeat.interval.ms", "20")])
        .await;
    taken(&place, 1).await;
    place.numbers("t", 20).await;

    let read = r#"sink_record_read_total{connector="collect",task="0"} 20"#;
    eventually_async("the next records are read", || async {
        place
            .connect
            .metrics()
            .await
            .unwrap()
            .contains(read)
            .then_some(())
    })
    .await;

    // Another member makes the sink give up its partition, and get it back.
    let cluster = Cluster::connect(place.settings["bootstrap.servers"].as_str())
        .await
        .unwrap();
    let config = consumer::Config {
        group_id: Some("connect-collect".to_owned()),
        ..Default::default()
    };
    let mut other = Consumer::new(&cluster, config);
    other.subscribe(["other"]).unwrap();

    let other = tokio::spawn(async move { while other.next_event().await.is_ok() {} });
    let admin = Admin::new(&cluster);
    eventually_async("a second member", || async {
        (admin
            .describe_group("connect-collect")
            .await
            .ok()?
            .members
            .len()
            == 2)
            .then_some(())
    })
    .await;

    // The result is the same if the sink hears of it later.
    sleep(Duration::from_millis(200)).await;
    assert_eq!(place.world.taken(), [0]);
    place.world.is_slow.store(false, SeqCst);
    place.numbers("t", 30).await;
    taken(&place, 30).await;
    other.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_connector_moves_nothing() {
    let place = Fixture::new();
    place.collect("t", &[]).await;
    let aim = |target| {
        place
            .connect
            .request(Request::SetTargetState("collect".to_owned(), target))
    };
    place.state("collect", State::Running).await;
    aim(Target::Paused).await.unwrap();
    place.state("collect", State::Paused).await;
    place.numbers("t", 10).await;
    eventually_async("the source has sent", || async {
        let offsets = place.connect.offsets("numbers").await.unwrap();
        (offsets.first()?.offset.as_ref()?["next"] == 10).then_some(())
    })
    .await;
    assert!(place.world.taken().is_empty());
    aim(Target::Running).await.unwrap();
    taken(&place, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_can_be_set_while_a_connector_is_stopped() {
    let place = Fixture::new();
    place.numbers("t", 10).await;
    place.collect("t", &[]).await;
    taken(&place, 10).await;

    let position = |partition: &[(&str, serde_json::Value)], (key, value): (&str, u64)| Position {
        partition: Some(
            partition
                .iter()
                .map(|(key, value)| ((*key).to_owned(), value.clone()))
                .collect(),
        ),
        offset: Some([(key.to_owned(), value.into())].into()),
    };

    let at = position(
        &[("kafka_topic", "t".into()), ("kafka_partition", 0.into())],
        ("kafka_offset", 7),
    );
    let refused = place
        .connect
        .alter_offsets("collect", Some(vec![at.clone()]))
        .await;
    assert!(matches!(refused, Err(Problem::Invalid(text)) if text.contains("STOPPED")));

    for name in ["collect", "numbers"] {
        place
            .connect
            .request(Request::SetTargetState(name.to_owned(), Target::Stopped))
            .await
            .unwrap();
    }

    place
        .connect
        .alter_offsets("collect", Some(vec![at.clone()]))
        .await
        .unwrap();
    assert_eq!(place.connect.offsets("collect").await.unwrap(), [at]);

    let next = position(&[("of", "numbers".into())], ("next", 9));
    place
        .connect
        .alter_offsets("numbers", Some(vec![next.clone()]))
        .await
        .unwrap();
    assert_eq!(place.connect.offsets("numbers").await.unwrap(), [next]);

    for name in ["numbers", "collect"] {
        place
            .connect
            .request(Request::SetTargetState(name.to_owned(), Target::Running))
            .await
            .unwrap();
    }

    let expected: Vec<u64> = (0..10).chain(7..10).chain([9]).collect();
    eventually_async("what was asked for again", || async {
        (place.world.taken() == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn figures_tell_how_fast_a_task_is_and_when_it_made_its_last_step() {
    let place = Fixture::new();
    place.numbers("t", 100).await;
    let figure = |page: &str, name: &str| {
        let start = format!("kafka_connect_{name}{{connector=\"numbers\",task=\"0\"}} ");
        page.lines()
            .find_map(|line| line.strip_prefix(start.as_str())?.parse::<f64>().ok())
    };
    eventually_async("a rate", || async {
        let page = place.connect.metrics().await.unwrap();
        let rate = figure(&page, "source_task_metrics_source_record_poll_rate")?;
        let ratio = figure(&page, "connector_task_metrics_running_ratio")?;
        (rate > 0.0 && ratio > 0.0 && ratio <= 1.0).then_some(())
    })
    .await;

    let port = place.serve().await;
    let task = || async {
        let request = "GET /connectors/numbers/status HTTP/1.0\r\nHost: localhost\r\n\r\n";
        let (_, status) = requests::ask(port, request.to_owned()).await;
        let mut status: serde_json::Value = serde_json::from_str(&status).unwrap();
        status["tasks"][0].take()
    };
    let progress = || async { task().await["last_progress_ms"].as_u64() };
    let first = eventually_async("a step", progress).await;
    eventually_async("a later step", || async {
        progress().await.filter(|at| *at > first)
    })
    .await;
    eventually_async("a reason to wait", || async {
        (task().await["waits_for"] == "a larger count").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_says_that_it_waits_for_its_group() {
    let place = Fixture::with_delay("2000");
    place.collect("t", &[]).await;
    let port = place.serve().await;
    let is_waiting = || async {
        let request = "GET /connectors/collect/status HTTP/1.0\r\nHost: localhost\r\n\r\n";
        requests::ask(port, request.to_owned())
            .await
            .1
            .contains(r#""waits_for":"its consumer group"#)
    };
    eventually_async("a reason", || async { is_waiting().await.then_some(()) }).await;
    place.numbers("t", 3).await;
    taken(&place, 3).await;
    eventually_async("no reason", || async {
        (!is_waiting().await).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_resumed_task_starts_only_after_the_stopped_one_has_ended() {
    let place = Fixture::new();
    place.numbers("t", 1).await;
    place.state("numbers", State::Running).await;
    place.world.ends_slowly.store(true, SeqCst);
    for target in [Target::Stopped, Target::Running] {
        place
            .connect
            .request(Request::SetTargetState("numbers".to_owned(), target))
            .await
            .unwrap();
    }
    place.state("numbers", State::Running).await;
    place.world.ends_slowly.store(false, SeqCst);
    assert_eq!(place.world.running.lock().unwrap().len(), 1);
}
