//! Losses that stay errors, and logs that change under a sink.

use super::{group::Worker, *};
use client::{Admin, Cluster, Producer, TopicPartition, admin::CommittedOffset, producer::Record};
use connect::loss::Fingerprint;
use serde_json::{Value, json};
use std::{ops::Range, sync::atomic::Ordering::SeqCst};

impl Fixture {
    pub(super) async fn cluster(&self) -> Cluster {
        Cluster::connect(self.settings["bootstrap.servers"].as_str())
            .await
            .unwrap()
    }

    /// Writes to the topic `t`, which is created if it is missing.
    async fn produce(&self, numbers: Range<u64>) {
        let producer = Producer::new(&self.cluster().await, Default::default());
        for text in numbers.map(|number| number.to_string()) {
            let record = Record {
                topic: "t",
                partition: Some(0),
                timestamp: None,
                key: None,
                value: Some(text.as_bytes()),
                headers: &[],
            };
            producer.send(record).await.unwrap().wait().await.unwrap();
        }
    }

    async fn commit(&self, offset: i64, metadata: String) {
        let commit = [(
            TopicPartition::new("t", 0),
            CommittedOffset {
                offset,
                leader_epoch: -1,
                metadata,
            },
        )]
        .into();
        Admin::new(&self.cluster().await)
            .alter_group_offsets("connect-collect", &commit)
            .await
            .all::<Vec<_>>()
            .unwrap();
    }

    pub(super) async fn has_taken(&self, numbers: Range<u64>) {
        eventually_async("the last number", || async {
            self.world
                .taken()
                .contains(&(numbers.end - 1))
                .then_some(())
        })
        .await;
        assert_eq!(self.world.taken(), numbers.collect::<Vec<_>>());
    }

    pub(super) async fn has_metric(&self, name: &str, connector: &str, value: u64) {
        let line = format!(
            "mainstem_connect_task_{name}{{connector=\"{connector}\",task=\"0\"}} {value}\n"
        );
        eventually_async(&line, || async {
            self.connect
                .metrics()
                .await
                .unwrap()
                .contains(&line)
                .then_some(())
        })
        .await;
    }
}

async fn trace_in_state(worker: &Worker, name: &str, state: &str) -> String {
    eventually_async(state, || async {
        let (_, task) = worker
            .ask(
                "GET",
                &format!("/connectors/{name}/tasks/0/status"),
                &Value::Null,
            )
            .await;
        (task["state"] == state).then(|| task["trace"].to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_outlives_its_worker_until_it_is_accepted() {
    let mut place = Fixture::new();
    place.world.has_gap.store(true, SeqCst);
    place.numbers("t", 5).await;
    let trace = place.state("numbers", State::Failed).await;
    assert!(
        trace.contains("mainstem connect accept-loss numbers") && !trace.contains("Starts again"),
        "{trace}"
    );
    // The log has grown, so the task could not see the gap any more.
    place.world.has_gap.store(false, SeqCst);
    place.restart().await;
    place.numbers("t", 5).await;
    assert_eq!(place.state("numbers", State::Failed).await, trace);
    place.has_metric("loss", "numbers", 1).await;
    assert_eq!(place.connect.offsets("numbers").await.unwrap(), []);

    place.world.has_gap.store(true, SeqCst);
    assert_eq!(
        place.connect.accept_loss("numbers").await.unwrap(),
        ["numbers are missing"]
    );
    place.collect("t", &[]).await;
    place.has_taken(0..5).await;
    assert!(matches!(
        place.connect.accept_loss("numbers").await,
        Err(Problem::Invalid(_))
    ));
    // A gap at another position needs another decision.
    place.numbers("t", 6).await;
    place.state("numbers", State::Failed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_moves_with_its_task_and_ends_with_a_reset() {
    let place = Fixture::new();
    let start = || {
        Worker::of(
            plugins::catalogue(&place.world),
            &place.settings["bootstrap.servers"],
            "0",
            &[],
        )
    };
    place.world.has_gap.store(true, SeqCst);

    let first = start();
    first.is_ready().await;
    first
        .ask(
            "PUT",
            "/connectors/n/config",
            &json!({"connector.class": "Numbers", "topic": "t", "count": "5"}),
        )
        .await;

    let trace = trace_in_state(&first, "n", "FAILED").await;
    first.connect.stop().await;
    place.world.has_gap.store(false, SeqCst);
    let second = start();
    second.is_ready().await;
    assert_eq!(trace_in_state(&second, "n", "FAILED").await, trace);

    for (method, path) in [("PUT", "stop"), ("DELETE", "offsets"), ("PUT", "resume")] {
        assert!(
            second
                .ask(method, &format!("/connectors/n/{path}"), &Value::Null)
                .await
                .0
                < 300
        );
    }
    trace_in_state(&second, "n", "RUNNING").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_reads_restart_delays_from_providers_and_shares_lasting_outages() {
    let place = Fixture::new();
    let file = place.folder.path().join("values");
    std::fs::write(&file, "delay=1234\n").unwrap();
    let providers = [
        ("config.providers", "file"),
        (
            "config.providers.file.class",
            "org.apache.kafka.common.config.provider.FileConfigProvider",
        ),
    ];

    let worker = Worker::of(
        plugins::catalogue(&place.world),
        &place.settings["bootstrap.servers"],
        "0",
        &providers,
    );
    worker.is_ready().await;
    place.produce(0..1).await;
    place.world.panics.store(true, SeqCst);

    let config = json!({"connector.class": "Collect", "topics": "t", "errors.restart.delay.ms": format!("${{file:{}:delay}}", file.display())});
    assert_eq!(
        worker.ask("PUT", "/connectors/c/config", &config).await.0,
        201
    );
    assert!(
        trace_in_state(&worker, "c", "FAILED")
            .await
            .contains("Starts again after 1.234s")
    );
    place.world.is_away.store(true, SeqCst);
    place.world.panics.store(false, SeqCst);
    eventually_async("the outage in the topic of statuses", || async {
        trace_in_state(&worker, "c", "RUNNING")
            .await
            .contains("the database is away")
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_beyond_the_log_end_skips_nothing_when_the_log_has_grown() {
    let place = Fixture::new();
    place.produce(0..3).await;
    place.commit(10, String::new()).await;
    place.collect("t", &[]).await;
    assert!(
        place
            .state("collect", State::Failed)
            .await
            .contains("t-0 has lost its end")
    );
    place.produce(3..20).await;
    place.connect.accept_loss("collect").await.unwrap();
    place.has_taken(0..20).await;
    place.has_metric("lag_records", "collect", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_reads_a_new_topic_of_the_same_name_from_its_beginning() {
    let place = Fixture::new();
    place.produce(0..5).await;
    place
        .commit(3, json!({"topic_id": "of an earlier topic"}).to_string())
        .await;
    place
        .collect("t", &[("errors.deleted.records", "warn")])
        .await;
    place.has_taken(0..5).await;
    Admin::new(&place.cluster().await)
        .delete_topic("t")
        .await
        .unwrap();
    place.produce(5..20).await;
    place.has_taken(0..20).await;
    place.has_metric("warnings", "collect", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_were_deleted_unread_are_a_warning_or_a_loss() {
    for settings in [&[("errors.deleted.records", "warn")][..], &[]] {
        let place = Fixture::new();
        place.produce(0..9).await;
        place.commit(2, String::new()).await;
        let admin = Admin::new(&place.cluster().await);
        admin
            .delete_records(&[(TopicPartition::new("t", 0), 5)].into())
            .await
            .all::<Vec<_>>()
            .unwrap();
        place.collect("t", settings).await;

        if settings.is_empty() {
            assert!(
                place
                    .state("collect", State::Failed)
                    .await
                    .contains("offsets 2 to 4 of t-0")
            );
            place.connect.accept_loss("collect").await.unwrap();
        }

        place.has_taken(5..9).await;
        place.has_metric("warnings", "collect", 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_was_created_again_under_a_stopped_sink_is_a_warning_or_a_loss() {
    for settings in [&[("errors.deleted.records", "warn")][..], &[]] {
        let mut place = Fixture::new();
        place.produce(0..5).await;
        place.collect("t", &[]).await;
        place.has_taken(0..5).await;
        place.restart().await;
        Admin::new(&place.cluster().await)
            .delete_topic("t")
            .await
            .unwrap();
        place.produce(5..20).await;
        place.collect("t", settings).await;

        if settings.is_empty() {
            assert!(
                place
                    .state("collect", State::Failed)
                    .await
                    .contains("t was created again")
            );
            place.connect.accept_loss("collect").await.unwrap();
        }

        place.has_taken(0..20).await;
        place.has_metric("warnings", "collect", 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_skips_to_its_own_offset_only_if_the_log_has_its_last_record() {
    // The sink has written the record 6. In a restored log, that offset has another record, is the
    // end, or lies beyond it.
    for offset in [6, 7, 9, 12] {
        let mut place = Fixture::new();
        place.produce(0..9).await;
        place.collect("t", &[]).await;
        place.has_taken(0..9).await;
        place.restart().await;
        place.commit(2, String::new()).await;

        let written = place.world.fingerprints.lock().unwrap()[6];
        *place.world.last_written.lock().unwrap() = Some(Fingerprint { offset, ..written });
        place.world.taken.lock().unwrap().clear();
        place.collect("t", &[]).await;
        if offset == written.offset {
            place.has_taken(7..9).await;
        } else {
            assert!(
                place
                    .state("collect", State::Failed)
                    .await
                    .contains("would go on at offset 2")
            );
            place.connect.accept_loss("collect").await.unwrap();
            place.has_taken(2..9).await;
        }
        // A commit without metadata comes from a tool, whose user must hear of the skip.
        let has_skipped = offset == written.offset;
        place
            .has_metric("warnings", "collect", has_skipped.into())
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_warns_of_missing_offsets_unless_they_were_reset() {
    for is_reset in [false, true] {
        let mut place = Fixture::new();
        place.produce(0..5).await;
        place.collect("t", &[]).await;
        place.has_taken(0..5).await;
        place.restart().await;

        if is_reset {
            let config = settings(&[("connector.class", "Collect"), ("topics", "t")]);
            place
                .connect
                .create("collect", config, connect::control::Target::Stopped)
                .await
                .unwrap();
            place.connect.alter_offsets("collect", None).await.unwrap();
            place.restart().await;
        } else {
            let admin = Admin::new(&place.cluster().await);
            admin.delete_group("connect-collect").await.unwrap();
        }

        place.world.taken.lock().unwrap().clear();
        place.collect("t", &[]).await;
        place.has_taken(0..5).await;
        place
            .has_metric("warnings", "collect", (!is_reset).into())
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_offsets_hide_no_deleted_records() {
    let mut place = Fixture::new();
    place.produce(0..5).await;
    place.collect("t", &[]).await;
    place.has_taken(0..5).await;
    place.restart().await;

    place.produce(5..9).await;
    let admin = Admin::new(&place.cluster().await);
    admin.delete_group("connect-collect").await.unwrap();
    admin
        .delete_records(&[(TopicPartition::new("t", 0), 7)].into())
        .await
        .all::<Vec<_>>()
        .unwrap();

    place.world.taken.lock().unwrap().clear();
    place.collect("t", &[]).await;
    let reason = place.state("collect", State::Failed).await;
    assert!(reason.contains("may not have read"), "{reason}");

    place.connect.accept_loss("collect").await.unwrap();
    place.has_taken(7..9).await;
}
