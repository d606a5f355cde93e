//! Sources that write in transactions, with workers that crash and tasks that must be fenced.

use super::{group::Worker, *};
use client::{
    Admin, ByteCount, Cluster, Producer, Replay,
    admin::IsolationLevel::{self, ReadCommitted, ReadUncommitted},
    consumer::{self, ConsumedRecord},
    producer::{self, OwnedTransaction},
};
use connect::{
    Result,
    catalogue::ConnectorPlugin,
    config_def::{ConfigDef, Key, Type},
    connector::{Connector, SourceTask, Step},
    record::{Record, SourceOffsets, SourcePartition, SourceRecord},
    transactions::{ExactlyOnceSupport, TransactionContext},
};
use schema::data::{Data, Value as Field};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use testkit::Proxy;

/// Counts up to a limit in two source partitions, which its tasks share: from 0 and from 1000.
struct Counters {
    settings: Settings,
    limit: Arc<AtomicU64>,
    /// Each source partition of the task, with its first and its next number.
    counters: Vec<(SourcePartition, u64, u64)>,
}

impl Connector for Counters {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        let shares: &[&str] = if max_tasks == 1 {
            &["0,1000"]
        } else {
            &["0", "1000"]
        };
        let task = |share: &&str| {
            self.settings
                .clone()
                .into_iter()
                .chain(settings(&[("firsts", share)]))
                .collect()
        };
        let tasks = shares.iter().map(task).collect();
        Box::pin(async { Ok(tasks) })
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }

    fn can_define_transactions(&self) -> bool {
        true
    }
}

impl SourceTask for Counters {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        for first in self.settings["firsts"]
            .split(',')
            .map(|first| first.parse::<u64>().unwrap())
        {
            let partition = Arc::new([("first".to_owned(), first.into())].into());
            let next = from
                .get(&partition)
                .map_or(first, |offset| offset["next"].as_u64().unwrap());
            self.counters.push((partition, first, next));
        }
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        let limit = self.limit.load(SeqCst);
        let mut records = Vec::new();
        for (partition, first, next) in &mut self.counters {
            while *next < *first + limit {
                let record = Record::new("t", Data::schemaless(Field::string(next.to_string())));
                *next += 1;
                let offset = Some([("next".to_owned(), (*next).into())].into());
                records.push(SourceRecord {
                    record,
                    partition: partition.clone(),
                    offset,
                });
            }
        }
        Box::pin(async { Ok(records) })
    }

    /// Each ten numbers are a transaction.
    fn define_transactions(&mut self, records: &[SourceRecord], context: &mut TransactionContext) {
        for (index, record) in records.iter().enumerate() {
            let next = record.offset.as_ref().unwrap()["next"].as_u64().unwrap();
            if self.settings.get("abort.before") == Some(&next.to_string()) {
                context.abort_after(index);
            } else if next % 10 == 0 {
                context.commit_after(index);
            }
        }
    }
}

struct Platform {
    cluster: Cluster,
    world: Arc<World>,
    limit: Arc<AtomicU64>,
    broker: TestBroker,
}

impl Platform {
    async fn new() -> Self {
        let broker = TestBroker::with(&[
            ("group.initial.rebalance.delay.ms", "0"),
            ("group.min.session.timeout.ms", "100"),
            ("transaction.state.log.num.partitions", "2"),
        ]);
        broker.connect().create("t", 1);
        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        Self {
            cluster,
            world: Arc::default(),
            limit: Arc::default(),
            broker,
        }
    }

    async fn worker(&self, support: &str) -> Worker {
        self.worker_at(self.broker.address(), support).await
    }

    async fn worker_at(&self, broker: std::net::SocketAddr, support: &str) -> Worker {
        let limit = self.limit.clone();
        let new = move |config: &connect::config_def::Config| {
            Ok(Counters {
                settings: config.settings().clone(),
                limit: limit.clone(),
                counters: Vec::new(),
            })
        };

        let definition = ConfigDef::new().define(Key::new("abort.before", Type::Long).optional());
        let mut catalogue = plugins::catalogue(&self.world);
        catalogue
            .connectors
            .push(ConnectorPlugin::source("Counters", definition, new.clone()).with_connector(new));

        let more = [
            ("exactly.once.source.support", support),
            ("session.timeout.ms", "3000"),
            ("status.storage.partitions", "1"),
        ];
        let worker = Worker::of(catalogue, &broker.to_string(), "0", &more);
        worker.is_ready().await;
        worker
    }

    async fn records(&self, topic: &str, isolation: IsolationLevel) -> Vec<ConsumedRecord> {
        let config = consumer::Config {
            isolation,
            ..consumer::Config::default()
        };
        let mut records = Vec::new();
        let mut replay = Replay::open(&self.cluster, [topic], config).await.unwrap();
        replay
            .catch_up(|record| records.push(record))
            .await
            .unwrap();
        records
    }

    async fn numbers(&self, isolation: IsolationLevel) -> Vec<u64> {
        let number = |record: ConsumedRecord| {
            str::from_utf8(&record.value.unwrap())
                .unwrap()
                .parse()
                .unwrap()
        };
        let mut numbers: Vec<_> = self
            .records("t", isolation)
            .await
            .into_iter()
            .map(number)
            .collect();
        numbers.sort_unstable();
        numbers
    }

    /// Waits until these numbers are committed, and checks that there are no others and that none
    /// is there twice.
    async fn has_exactly(&self, expected: impl IntoIterator<Item = u64>) {
        let mut expected: Vec<_> = expected.into_iter().collect();
        expected.sort_unstable();
        let found = eventually_async("all numbers", || async {
            let found = self.numbers(ReadCommitted).await;
            (found.len() >= expected.len() && expected.iter().all(|number| found.contains(number)))
                .then_some(found)
        });
        assert_eq!(found.await, expected);
    }

    /// Waits until a number is in the topic, if only in an open transaction.
    async fn has_written(&self, number: u64) {
        eventually_async("the number", || async {
            self.numbers(ReadUncommitted)
                .await
                .contains(&number)
                .then_some(())
        })
        .await;
    }

    /// Writes a record in a transaction that stays open.
    async fn begin(&self, id: &str, topic: &str, key: &str, value: &str) -> OwnedTransaction {
        let config = producer::Config {
            transactional_id: Some(id.to_owned()),
            transaction_timeout: Duration::from_secs(900),
            ..producer::Config::default()
        };
        let producer = Producer::new(&self.cluster, config)
            .init_transactions()
            .await
            .unwrap();
        let transaction = producer.begin_owned().await.unwrap();
        let key = Some(key.as_bytes());
        let value = Some(value.as_bytes());
        let record = producer::Record {
            topic,
            partition: Some(0),
            key,
            value,
            ..<_>::default()
        };
        transaction
            .send(record)
            .await
            .unwrap()
            .wait()
            .await
            .unwrap();
        transaction
    }
}

fn both(count: u64) -> impl Iterator<Item = u64> {
    (0..count).chain(1000..1000 + count)
}

/// Sends a request until it succeeds. It can meet a rebalance, or a leader that was fenced.
pub(super) async fn must(worker: &Worker, method: &str, path: &str, body: Value) -> Value {
    eventually_async(&format!("success of {method} {path}"), || async {
        let (status, answer) = worker.ask(method, path, &body).await;
        assert!(
            status < 300 || status == 404 || status == 500,
            "{status} {answer}"
        );
        (status < 300).then_some(answer)
    })
    .await
}

/// Creates or changes the connector `c`. Its transactions do not time out, so only fencing can end
/// one that was left open.
async fn put(worker: &Worker, more: &[(&str, &str)]) {
    let mut config = settings(&[
        ("connector.class", "Counters"),
        ("errors.restart.delay.ms", "50"),
        ("producer.override.transaction.timeout.ms", "900000"),
    ]);
    config.extend(settings(more));
    must(worker, "PUT", "/connectors/c/config", json!(config)).await;
}

async fn has_offsets(worker: &Worker, expected: Value) {
    eventually_async(&format!("the offsets {expected}"), || async {
        let answer = must(worker, "GET", "/connectors/c/offsets", Value::Null).await;
        let nexts = answer["offsets"]
            .as_array()?
            .iter()
            .map(|position| position["offset"]["next"].clone());
        let mut nexts: Vec<_> = nexts.collect();
        nexts.sort_by_key(Value::as_u64);
        (json!(nexts) == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_is_cut_off_in_a_transaction_repeats_nothing() {
    let platform = Platform::new().await;
    let proxy = Proxy::start(platform.broker.address());
    let zombie = platform.worker_at(proxy.address(), "enabled").await;
    platform.limit.store(25, SeqCst);
    let config = [
        ("tasks.max", "2"),
        ("transaction.boundary", "connector"),
        ("exactly.once.support", "required"),
    ];
    put(&zombie, &config).await;
    platform.has_written(24).await;
    platform.has_written(1024).await;
    proxy.freeze();
    // The zombie wants to commit, too.
    platform.limit.store(40, SeqCst);
    let successor = platform.worker("enabled").await;
    platform.has_exactly(both(40)).await;
    proxy.thaw();
    platform.limit.store(50, SeqCst);
    platform.has_exactly(both(50)).await;
    // The workers share the tasks again, and the follower has the leader fence.
    successor
        .runs_on("c", 2, &[zombie.id(), successor.id()].into())
        .await;
    platform.limit.store(60, SeqCst);
    platform.has_exactly(both(60)).await;
    assert!(
        platform.numbers(ReadUncommitted).await.len() >= 130,
        "the open transactions were aborted"
    );

    let sink = json!({ "connector.class": "Collect", "topics": "t" });
    must(&successor, "PUT", "/connectors/collect/config", sink).await;
    eventually_async("the sink has all numbers", || async {
        let taken = platform.world.taken();
        both(60).all(|number| taken.contains(&number)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_fences_a_task_that_the_next_generation_does_not_have() {
    let platform = Platform::new().await;
    let worker = platform.worker("enabled").await;
    platform.limit.store(10, SeqCst);
    put(&worker, &[("tasks.max", "2")]).await;
    platform.has_exactly(both(10)).await;

    let zombie = platform.begin("workers-c-1", "t", "", "1010").await;
    // A leader that was fenced by mistake claims the topic again.
    Admin::new(&platform.cluster)
        .fence_producers(&["connect-cluster-workers".to_owned()])
        .await
        .only()
        .unwrap();
    put(&worker, &[("tasks.max", "1")]).await;
    eventually_async("the task count record", || async {
        let records = platform.records("configs", ReadCommitted).await;
        let last = records
            .into_iter()
            .rfind(|record| record.key.as_deref() == Some(b"tasks-fencing-c"))?;
        (last.value.as_deref() == Some(br#"{"task-count":1}"#)).then_some(())
    })
    .await;
    assert!(zombie.commit().await.1.is_err(), "the zombie has committed");
    platform.limit.store(20, SeqCst);
    platform.has_exactly(both(20)).await;

    let (status, answer) = worker.ask("PUT", "/connectors/c/fence", &Value::Null).await;
    assert_eq!(
        (status, &answer["message"]),
        (400, &json!("Internal request missing required signature"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_late_failure_of_a_zombie_does_not_stay_in_the_status() {
    let platform = Platform::new().await;
    let worker = platform.worker("enabled").await;
    put(&worker, &[]).await;
    worker.runs_on("c", 1, &[worker.id()].into()).await;

    let late = r#"{"state":"FAILED","trace":"fenced","worker_id":"zombie:1","generation":0}"#;
    platform
        .begin("zombie", "statuses", "status-task-c-0", late)
        .await
        .commit()
        .await
        .1
        .unwrap();
    eventually_async("the worker corrects the status", || async {
        let records = platform.records("statuses", ReadCommitted).await;
        let mut later = records
            .iter()
            .skip_while(|record| record.value.as_deref() != Some(late.as_bytes()))
            .skip(1);
        later
            .any(|record| record.key.as_deref() == Some(b"status-task-c-0"))
            .then_some(())
    })
    .await;
    worker.runs_on("c", 1, &[worker.id()].into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_waits_for_offsets_behind_an_open_transaction() {
    let platform = Platform::new().await;
    platform
        .broker
        .connect()
        .create_with("offsets", 1, &[("cleanup.policy", "compact")]);

    let worker = platform.worker("enabled").await;
    let key = r#"["c",{"first":0}]"#;
    platform
        .begin("earlier", "offsets", key, r#"{"next":2}"#)
        .await
        .commit()
        .await
        .1
        .unwrap();

    let open = platform
        .begin(
            "other",
            "offsets",
            r#"["c",{"first":1000}]"#,
            r#"{"next":1009}"#,
        )
        .await;
    platform
        .begin("earlier", "offsets", key, r#"{"next":5}"#)
        .await
        .commit()
        .await
        .1
        .unwrap();
    platform.limit.store(10, SeqCst);
    put(&worker, &[]).await;
    eventually_async("the task waits", || async {
        let status = must(&worker, "GET", "/connectors/c/status", Value::Null).await;
        status["tasks"][0]["waits_for"]
            .as_str()?
            .contains("open transactions")
            .then_some(())
    })
    .await;
    open.abort().await.1.unwrap();
    platform.has_exactly((5..10).chain(1000..1010)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_a_connector_move_to_its_own_topic_and_can_be_altered() {
    let platform = Platform::new().await;
    let worker = platform.worker("enabled").await;
    platform.limit.store(20, SeqCst);
    // Aborted records are not read again.
    put(
        &worker,
        &[
            ("transaction.boundary", "connector"),
            ("abort.before", "10"),
        ],
    )
    .await;
    platform.has_exactly(both(20).skip(10)).await;
    has_offsets(&worker, json!([20, 1020])).await;

    must(&worker, "PUT", "/connectors/c/stop", Value::Null).await;
    put(
        &worker,
        &[
            ("offsets.storage.topic", "own"),
            ("transaction.boundary", "interval"),
        ],
    )
    .await;
    let altered = json!({ "offsets": [{ "partition": { "first": 0 }, "offset": { "next": 25 } }] });
    must(&worker, "PATCH", "/connectors/c/offsets", altered).await;
    platform.limit.store(30, SeqCst);
    must(&worker, "PUT", "/connectors/c/resume", Value::Null).await;
    let first_run = || (10..20).chain(25..30).chain(1000..1030);
    platform.has_exactly(first_run()).await;
    has_offsets(&worker, json!([30, 1030])).await;
    let own = platform.records("own", ReadCommitted).await;
    assert!(
        own.iter()
            .any(|record| record.value.as_deref() == Some(br#"{"next":1030}"#)),
        "{own:?}"
    );

    must(&worker, "PUT", "/connectors/c/stop", Value::Null).await;
    must(&worker, "DELETE", "/connectors/c/offsets", Value::Null).await;
    has_offsets(&worker, json!([])).await;
    must(&worker, "PUT", "/connectors/c/resume", Value::Null).await;
    platform.has_exactly(first_run().chain(both(30))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_commits_the_open_transaction_and_bad_records_are_skipped() {
    let platform = Platform::new().await;
    let worker = platform.worker("enabled").await;
    let config = [
        ("connector.class", "Numbers"),
        ("topic", "t"),
        ("count", "10"),
        ("bad", "3"),
        ("unreadable", "9"),
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "letters"),
        ("transaction.boundary", "interval"),
        ("transaction.boundary.interval.ms", "600000"),
    ];
    put(&worker, &config).await;
    platform.has_written(8).await;
    eventually_async("both dead letters", || async {
        (platform.records("letters", ReadCommitted).await.len() >= 2).then_some(())
    })
    .await;
    must(&worker, "PUT", "/connectors/c/pause", Value::Null).await;
    platform
        .has_exactly((0..9).filter(|number| *number != 3))
        .await;
    has_offsets(&worker, json!([10])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_exactly_once_is_refused() {
    let platform = Platform::new().await;
    let worker = platform.worker("enabled").await;
    let refusal = async |worker: &Worker, config: Value| {
        let (status, answer) = worker
            .ask("PUT", "/connectors/refused/config", &config)
            .await;
        assert_eq!(status, 400, "{answer}");
        answer["message"].as_str().unwrap().to_owned()
    };
    for (key, value, expected) in [
        (
            "exactly.once.support",
            "REQUIRED",
            "does not implement the API required for preflight validation",
        ),
        (
            "transaction.boundary",
            "connector",
            "does not support connector-defined transaction boundaries",
        ),
        ("transaction.boundary", "batch", "poll, interval, connector"),
        ("transaction.boundary.interval.ms", "-1", "at least 0"),
    ] {
        let config = json!({ "connector.class": "Numbers", "topic": "t", "count": 1, key: value });
        let message = refusal(&worker, config).await;
        assert!(message.contains(expected), "{message}");
    }
    put(&worker, &[("exactly.once.support", "required")]).await;
    worker.connect.stop().await;

    // The stored connector does not quietly run with a weaker guarantee.
    let worker = platform.worker("preparing").await;
    let expected = "does not have exactly-once source support enabled";
    let message = refusal(
        &worker,
        json!({ "connector.class": "Counters", "exactly.once.support": "required" }),
    )
    .await;
    assert!(message.contains(expected), "{message}");
    eventually_async("the task has failed", || async {
        let status = must(&worker, "GET", "/connectors/c/status", Value::Null).await;
        status["tasks"][0]["trace"]
            .as_str()?
            .contains(expected)
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_gets_no_aborted_records_and_commits_behind_the_markers() {
    let platform = Platform::new().await;
    platform
        .begin("a", "t", "", "1")
        .await
        .abort()
        .await
        .1
        .unwrap();
    platform
        .begin("a", "t", "", "2")
        .await
        .commit()
        .await
        .1
        .unwrap();
    platform
        .begin("a", "t", "", "3")
        .await
        .abort()
        .await
        .1
        .unwrap();

    let worker = platform.worker("disabled").await;
    must(
        &worker,
        "PUT",
        "/connectors/c/config",
        json!({ "connector.class": "Collect", "topics": "t" }),
    )
    .await;
    eventually_async("the offset behind the last marker", || async {
        let answer = must(&worker, "GET", "/connectors/c/offsets", Value::Null).await;
        (answer["offsets"][0]["offset"]["kafka_offset"].as_i64()? >= 6).then_some(())
    })
    .await;

    let mut taken = platform.world.taken();
    taken.dedup();
    assert_eq!(taken, [2]);
}
