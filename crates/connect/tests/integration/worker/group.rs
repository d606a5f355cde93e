//! Workers of a group share connectors and tasks, and take over from one that is lost.

use super::{requests::ask, *};
use connect::catalogue::Catalogue;
use serde_json::{Value, json};
use std::{collections::BTreeSet, sync::atomic::Ordering::SeqCst};
use tokio::runtime::{Builder, Runtime};

/// A worker with its REST API, on threads of its own.
pub(super) struct Worker {
    pub(super) connect: Connect,
    port: u16,
    runtime: Option<Runtime>,
}

impl Worker {
    fn start(broker: &TestBroker, world: &Arc<World>) -> Self {
        Self::with_delay(broker, world, "0")
    }

    /// Starts a worker that leaves the work of a lost one alone for some milliseconds.
    fn with_delay(broker: &TestBroker, world: &Arc<World>, delay: &str) -> Self {
        Self::at(&broker.address().to_string(), world, delay)
    }

    fn at(broker: &str, world: &Arc<World>, delay: &str) -> Self {
        Self::with(broker, world, delay, &[])
    }

    fn with(broker: &str, world: &Arc<World>, delay: &str, more: &[(&str, &str)]) -> Self {
        Self::of(plugins::catalogue(world), broker, delay, more)
    }

    pub(super) fn of(
        catalogue: Catalogue,
        broker: &str,
        delay: &str,
        more: &[(&str, &str)],
    ) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut all = settings(&[
            ("bootstrap.servers", broker),
            ("listeners", &format!("http://127.0.0.1:{port}")),
            ("group.id", "workers"),
            ("config.storage.topic", "configs"),
            ("config.storage.replication.factor", "1"),
            ("offset.storage.topic", "offsets"),
            ("offset.storage.replication.factor", "1"),
            ("offset.storage.partitions", "2"),
            ("status.storage.topic", "statuses"),
            ("status.storage.replication.factor", "1"),
            ("scheduled.rebalance.max.delay.ms", delay),
            // A worker learns of a rebalance from its next heartbeat.
            ("heartbeat.interval.ms", "100"),
            ("key.converter", "Text"),
            ("value.converter", "Text"),
            ("header.converter", "Text"),
            ("offset.flush.interval.ms", "50"),
            ("task.shutdown.graceful.timeout.ms", "2000"),
            ("consumer.session.timeout.ms", "6000"),
        ]);
        all.extend(settings(more));

        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let connect = {
            let _inside = runtime.enter();
            let connect = Connect::start(catalogue, &all).unwrap();
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            runtime.spawn(connect::rest::serve(
                connect.clone(),
                listener,
                std::future::pending(),
            ));
            connect
        };
        Self {
            connect,
            port,
            runtime: Some(runtime),
        }
    }

    /// Sends a request, again and again while the group has no answer for it.
    pub(super) async fn ask(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        eventually_async(&format!("an answer to {method} {path}"), || async {
            let (status, answer) = ask(self.port, request.clone()).await;
            let answer = serde_json::from_str(&answer).unwrap_or_default();
            if status == 409 {
                None
            } else {
                Some((status, answer))
            }
        })
        .await
    }

    pub(super) async fn is_ready(&self) {
        eventually_async("the worker has joined", || async {
            let (status, _) = self.ask("GET", "/health", &Value::Null).await;
            (status == 200).then_some(())
        })
        .await;
    }

    /// Waits until a connector has this many tasks, and they run on these workers.
    pub(super) async fn runs_on(&self, connector: &str, tasks: usize, expected: &BTreeSet<String>) {
        eventually_async(
            &format!("{tasks} tasks of {connector} run on {expected:?}"),
            || async {
                let (_, status) = self
                    .ask(
                        "GET",
                        &format!("/connectors/{connector}/status"),
                        &Value::Null,
                    )
                    .await;

                let all = status["tasks"].as_array()?;
                let running = all.iter().filter(|task| task["state"] == "RUNNING").count();
                let workers = all
                    .iter()
                    .map(|task| task["worker_id"].as_str().unwrap().to_owned());
                let is_so = running == tasks
                    && all.len() == tasks
                    && workers.collect::<BTreeSet<_>>() == *expected;
                is_so.then_some(())
            },
        )
        .await;
    }

    pub(super) fn id(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn numbers(count: u64) -> Value {
    json!({ "connector.class": "Numbers", "topic": "t", "count": count })
}

async fn taken(world: &World, count: u64) {
    let all: BTreeSet<u64> = (0..count).collect();
    eventually_async(&format!("{count} numbers"), || async {
        (world.taken().into_iter().collect::<BTreeSet<_>>() == all).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_share_tasks_and_take_over_from_one_that_is_lost() {
    let broker = TestBroker::with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("num.partitions", "4"),
    ]);
    let world = Arc::new(World::default());
    let mut workers: Vec<_> = (0..2).map(|_| Worker::start(&broker, &world)).collect();
    for worker in &workers {
        worker.is_ready().await;
    }

    // One of the two is not the leader, and passes the requests on.
    let collect = json!({ "connector.class": "Collect", "topics": "t", "tasks.max": "3" });
    let (status, answer) = workers[0]
        .ask("PUT", "/connectors/numbers/config", &numbers(1000))
        .await;
    assert_eq!(status, 201, "{answer}");

    let (status, answer) = workers[1]
        .ask("PUT", "/connectors/collect/config", &collect)
        .await;
    assert_eq!(status, 201, "{answer}");
    taken(&world, 1000).await;

    let both = workers.iter().map(Worker::id).collect();
    workers[0].runs_on("collect", 3, &both).await;

    // One dies while records flow.
    let left = workers.remove(0);
    let lost = workers.remove(0);
    left.ask("PUT", "/connectors/numbers/config", &numbers(3000))
        .await;
    drop(lost);
    left.runs_on("collect", 3, &[left.id()].into()).await;
    taken(&world, 3000).await;

    // Another one comes, and knows everything.
    let new = Worker::start(&broker, &world);
    new.is_ready().await;
    let (status, answer) = new
        .ask("GET", "/connectors/numbers/config", &Value::Null)
        .await;
    assert_eq!((status, &answer["count"]), (200, &json!("3000")));

    let (status, _) = new
        .ask("PUT", "/connectors/numbers/stop", &Value::Null)
        .await;
    assert_eq!(status, 204);
    eventually_async("the last position", || async {
        let (_, offsets) = new
            .ask("GET", "/connectors/numbers/offsets", &Value::Null)
            .await;
        (offsets["offsets"][0]["offset"] == json!({ "next": 3000 })).then_some(())
    })
    .await;

    let (status, _) = new.ask("DELETE", "/connectors/numbers", &Value::Null).await;
    assert_eq!(status, 204);
    let (_, names) = left.ask("GET", "/connectors", &Value::Null).await;
    assert_eq!(names, json!(["collect"]));
    left.connect.stop().await;
    new.runs_on("collect", 3, &[new.id()].into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_change_once_tasks_have_ended_on_all_workers() {
    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let world = Arc::new(World::default());
    let workers: Vec<_> = (0..2).map(|_| Worker::start(&broker, &world)).collect();
    for worker in &workers {
        worker.is_ready().await;
    }

    let first = &workers[0];
    let ask = |method: &'static str, path: String, body: Value| async move {
        first.ask(method, &path, &body).await
    };

    // Each worker gets the task of one of them.
    let names = ["a", "b"];
    for name in names {
        let config = json!({ "connector.class": "Numbers", "topic": name, "count": 10 });
        let (status, answer) = ask("PUT", format!("/connectors/{name}/config"), config).await;
        assert_eq!(status, 201, "{answer}");
    }

    for name in names {
        eventually_async("the last position", || async {
            let (_, offsets) = ask("GET", format!("/connectors/{name}/offsets"), Value::Null).await;
            (offsets["offsets"][0]["offset"] == json!({ "next": 10 })).then_some(())
        })
        .await;
    }

    world.ends_slowly.store(true, SeqCst);
    for name in names {
        let (status, _) = ask("PUT", format!("/connectors/{name}/stop"), Value::Null).await;
        assert_eq!(status, 204);
        let (status, answer) =
            ask("DELETE", format!("/connectors/{name}/offsets"), Value::Null).await;
        assert_eq!(status, 200, "{answer}");
        let running = world.running.lock().unwrap().clone();
        assert!(
            !running.iter().any(|topic| **topic == *name),
            "{name} still runs"
        );
        let (_, offsets) = ask("GET", format!("/connectors/{name}/offsets"), Value::Null).await;
        assert_eq!(offsets, json!({ "offsets": [] }));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_level_for_the_cluster_is_told_to_all_workers() {
    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let worker = Worker::start(&broker, &Arc::new(World::default()));
    worker.is_ready().await;

    // Workers in Java have loggers that this one has not.
    let path = "/admin/loggers/org.apache.kafka.connect?scope=cluster";
    let (status, _) = worker.ask("PUT", path, &json!({ "level": "debug" })).await;
    assert_eq!(status, 204);

    let cluster = client::Cluster::connect(broker.address().to_string().as_str())
        .await
        .unwrap();
    let mut replay =
        client::Replay::open(&cluster, ["configs"], client::consumer::Config::default())
            .await
            .unwrap();
    let mut told = None;
    let logger: &[u8] = b"logger-cluster-org.apache.kafka.connect";
    let note = |record: client::consumer::ConsumedRecord| {
        if record.key.as_deref() == Some(logger) {
            told = record.value;
        }
    };
    replay.catch_up(note).await.unwrap();
    assert_eq!(told.as_deref(), Some(&br#"{"level":"DEBUG"}"#[..]));
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_of_a_lost_worker_do_not_look_as_if_they_ran() {
    let broker = TestBroker::with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("num.partitions", "4"),
    ]);
    let world = Arc::new(World::default());

    // The first one leads.
    let leader = Worker::with_delay(&broker, &world, "600000");
    leader.is_ready().await;
    let other = Worker::with_delay(&broker, &world, "600000");
    other.is_ready().await;

    let collect = json!({ "connector.class": "Collect", "topics": "t", "tasks.max": "4" });
    leader
        .ask("PUT", "/connectors/numbers/config", &numbers(10))
        .await;
    leader
        .ask("PUT", "/connectors/collect/config", &collect)
        .await;
    leader
        .runs_on("collect", 4, &[leader.id(), other.id()].into())
        .await;

    let lost = other.id();
    drop(other);
    eventually_async("the tasks of the lost worker have none", || async {
        let (_, status) = leader
            .ask("GET", "/connectors/collect/status", &Value::Null)
            .await;
        let tasks = status["tasks"]
            .as_array()?
            .iter()
            .filter(|task| task["worker_id"] == lost.as_str());
        let is_said = |task: &Value| {
            task["state"] == "UNASSIGNED"
                && task["trace"]
                    .as_str()
                    .is_some_and(|trace| trace.contains("is gone"))
        };
        tasks
            .map(is_said)
            .reduce(|all, one| all && one)?
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_worker_says_when_lost_tasks_move_and_can_move_them_now() {
    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let world = Arc::new(World::default());

    // The first one leads.
    let mut workers = Vec::new();
    for _ in 0..3 {
        let worker = Worker::with_delay(&broker, &world, "3600000");
        worker.is_ready().await;
        workers.push(worker);
    }
    let all = workers.iter().map(Worker::id).collect();
    let lost = workers.remove(2);
    let follower = &workers[1];

    let collect = json!({ "connector.class": "Collect", "topics": "t", "tasks.max": "3" });
    follower
        .ask("PUT", "/connectors/collect/config", &collect)
        .await;
    follower.runs_on("collect", 3, &all).await;
    let early = follower.ask("POST", "/reassign", &Value::Null).await;
    assert_eq!(early, (200, json!({ "moved": 0 })));

    drop(lost);
    let trace = eventually_async("a task says why it waits", || async {
        let (_, status) = follower
            .ask("GET", "/connectors/collect/status", &Value::Null)
            .await;
        let mut tasks = status["tasks"].as_array()?.iter();
        let waiting = tasks.find(|task| task["state"] == "UNASSIGNED")?;
        Some(waiting["trace"].as_str()?.to_owned())
    })
    .await;
    assert!(trace.contains("`mainstem connect reassign`"), "{trace}");
    let mut words = trace.split([' ', ',']);
    let due: jiff::Timestamp = words.find_map(|word| word.parse().ok()).unwrap();
    let wait = due.duration_since(jiff::Timestamp::now());
    assert!((55..=60).contains(&wait.as_mins()), "{trace}");

    let (status, answer) = follower.ask("POST", "/reassign", &Value::Null).await;
    assert!(status == 200 && answer["moved"] != 0, "{answer}");
    let left = workers.iter().map(Worker::id).collect();
    follower.runs_on("collect", 3, &left).await;

    // Without a pause, the first request that finds lost work tends to meet the round under way.
    drop(workers.remove(1));
    let leader = &workers[0];
    let request = async || leader.ask("POST", "/reassign", &Value::Null).await;
    let requests = async { while request().await.1["moved"] == 0 {} };
    tokio::time::timeout(TIMEOUT, requests).await.unwrap();
    leader.runs_on("collect", 3, &[leader.id()].into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_its_cluster_says_so() {
    // Nothing answers there.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let worker = Worker::at(&address, &Arc::new(World::default()), "0");
    let (status, answer) = worker.ask("GET", "/connectors", &Value::Null).await;
    assert_eq!(status, 503, "{answer}");
    assert!(
        answer["message"].as_str().unwrap().contains(&address),
        "{answer}"
    );
    let (status, health) = worker.ask("GET", "/health", &Value::Null).await;
    assert_eq!((status, &health["message"]), (503, &answer["message"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_configuration_that_is_refused_fails_only_its_connector() {
    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let world = Arc::new(World::default());
    let lenient = Worker::start(&broker, &world);
    lenient.is_ready().await;
    let mut overriding = numbers(10);
    overriding["producer.override.linger.ms"] = "5".into();
    for (name, config) in [("overriding", &overriding), ("plain", &numbers(10))] {
        assert_eq!(
            lenient
                .ask("PUT", &format!("/connectors/{name}/config"), config)
                .await
                .0,
            201
        );
        lenient.runs_on(name, 1, &[lenient.id()].into()).await;
    }
    lenient.connect.stop().await;

    let policy = [("connector.client.config.override.policy", "None")];
    let strict = Worker::with(&broker.address().to_string(), &world, "0", &policy);
    strict.runs_on("plain", 1, &[strict.id()].into()).await;
    let reason = "The 'None' policy does not allow 'linger.ms'";
    eventually_async("the connector and its task have failed", || async {
        let (_, status) = strict
            .ask("GET", "/connectors/overriding/status", &Value::Null)
            .await;
        let has_failed = |part: &Value| {
            part["state"] == "FAILED" && part["trace"].as_str().unwrap().contains(reason)
        };
        (has_failed(&status["connector"]) && status["tasks"].as_array()?.iter().all(has_failed))
            .then_some(())
    })
    .await;
    let (status, refusal) = strict
        .ask("PATCH", "/connectors/plain/config", &overriding)
        .await;
    assert!(
        status == 400 && refusal["message"].as_str().unwrap().contains(reason),
        "{refusal}"
    );
    let repair = json!({ "producer.override.linger.ms": null });
    assert_eq!(
        strict
            .ask("PATCH", "/connectors/overriding/config", &repair)
            .await
            .0,
        200
    );
    strict.runs_on("overriding", 1, &[strict.id()].into()).await;
}
