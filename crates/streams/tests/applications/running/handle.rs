//! Handles, listeners and metrics.

use super::{becomes, copy, count, failure, keys, metric, place, send_at, settings, start};
use crate::{table, wait_for};
use mainstem_streams::{
    Application, Config, Decision, Error, ErrorPolicy, Health, RestoreEvent, TaskId,
    prelude::*,
    serde::{I64, Str},
};
use std::{
    future::pending,
    sync::{Arc, Mutex},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_handle_pauses_resumes_and_stops_an_instance() {
    let place = place(2).await;
    let application = start(&count(), place.config("app"), &[]).await;
    let handle = application.handle();
    let ended = tokio::spawn(application.run_until(pending::<()>()));
    handle.pause();
    becomes(&handle, Health::Paused).await;
    place.send("in", keys(30)).await;
    wait_for("the lag", || {
        (metric(&handle, "input_lag_records") == 30).then_some(())
    })
    .await;
    assert_eq!(
        (
            metric(&handle, "process_total"),
            metric(&handle, "active_buffer_count")
        ),
        (0, 30)
    );
    handle.resume();

    let counts = handle.store("counts", Str, I64).unwrap();
    wait_for("a count", || counts.get(&"k29".to_owned()).ok().flatten()).await;
    wait_for("no lag", || {
        (metric(&handle, "input_lag_records") == 0).then_some(())
    })
    .await;
    handle.clone().stop().await.unwrap();
    ended.await.unwrap().unwrap();
    assert_eq!(
        (handle.health(), handle.active_tasks()),
        (Health::Stopped, Vec::new())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_runs_while_it_has_a_handle() {
    let place = place(1).await;
    let handle = start(&copy(), place.config("app"), &[]).await.handle();
    place.send("in", keys(1)).await;
    place.read_until("out", |records| !records.is_empty()).await;
    handle.stop().await.unwrap();
}

fn numbers() -> mainstem_streams::Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, I64))
        .group_by_key(Grouped::with(Str, I64))
        .count(Materialized::named("counts"));
    builder.build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_application_and_each_handle_learn_of_a_failure() {
    let place = place(1).await;
    place.send("in", keys(1)).await;
    let application = start(&numbers(), place.config("app"), &[]).await;
    let text = failure(&application.handle()).await;
    assert!(
        text.contains("could not read a record of in-0 at offset 0"),
        "{text}"
    );
    assert_eq!(metric(&application, "failed_stream_threads"), 1);
    assert!(matches!(
        application.stop().await,
        Err(Error::Record { .. })
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_records_are_counted_by_reason_while_the_task_runs() {
    let place = place(1).await;
    place.send("in", keys(50)).await;
    send_at(&place, "in", [(None, "12345678".to_owned(), 1)]).await;
    let config = Config {
        errors: ErrorPolicy::always(Decision::Skip),
        ..place.config("app")
    };
    let application = start(&numbers(), config, &[]).await;
    let drops = || {
        [
            "task_metrics_dropped_records_total",
            r#"reason="unreadable""#,
            r#"reason="null_key""#,
        ]
        .map(|text| metric(&application, text))
    };

    // The counters do not change at once.
    wait_for("all drops", || {
        (drops().iter().sum::<i64>() >= 2 * 51).then_some(())
    })
    .await;
    assert_eq!(drops(), [51, 50, 1]);
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn listeners_hear_of_the_health_and_of_a_restore() {
    let place = place(1).await;
    place.send("in", keys(100)).await;
    let first = start(&count(), place.config("app"), &[]).await;
    place
        .read_until("out", |counts| table(counts).len() == 100)
        .await;
    first.stop().await.unwrap();

    let healths = Arc::new(Mutex::new(Vec::new()));
    let restores = Arc::new(Mutex::new(Vec::new()));
    let mut settings = settings(place.config("app"), &[]);
    let heard = (Arc::clone(&healths), Arc::clone(&restores));
    settings.on_health_change(move |old, new| heard.0.lock().unwrap().push((old, new)));
    settings.on_restore(move |event| heard.1.lock().unwrap().push(event));
    let second = Application::start_with(&count(), settings).await.unwrap();
    second.running().await;
    second.stop().await.unwrap();
    let end = (Health::Stopping, Health::Stopped);
    wait_for("the last event", || {
        healths.lock().unwrap().contains(&end).then_some(())
    })
    .await;
    let (healths, restores) = (healths.lock().unwrap(), restores.lock().unwrap());
    assert!(
        healths.contains(&(Health::Restoring, Health::Running)),
        "{healths:?}"
    );
    assert!(
        healths.windows(2).all(|pair| pair[0].1 == pair[1].0),
        "{healths:?}"
    );
    let task = TaskId {
        subtopology: 0,
        partition: 0,
    };
    assert!(
        matches!(restores[0], RestoreEvent::Started { records: 100.., .. }),
        "{restores:?}"
    );
    assert_eq!(restores.last(), Some(&RestoreEvent::Finished { task }));
}
