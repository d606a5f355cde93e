//! The REST API of servers on a real broker.

mod api;
mod group;
mod topic;

use crate::{Error, Server, Settings};
use client::{Cluster, Producer, Replay, consumer, producer};
use config::Properties;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use testkit::TestBroker;
use tokio::{net::TcpListener, runtime::Runtime, sync::oneshot, task::JoinHandle};

/// A broker, and the runtime of its registries.
struct Fixture {
    runtime: Runtime,
    broker: TestBroker,
}

struct TestServer<'a> {
    fixture: &'a Fixture,
    url: web::Url,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), Error>>,
}

impl Fixture {
    fn new() -> Self {
        Self::with(&[])
    }

    fn with(broker_settings: &[(&str, &str)]) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let settings = [
            ("group.initial.rebalance.delay.ms", "0"),
            ("offsets.topic.num.partitions", "1"),
        ];
        Self {
            runtime,
            broker: TestBroker::with(&[&settings[..], broker_settings].concat()),
        }
    }

    fn settings(&self, more: &str) -> Settings {
        let text = format!(
            "kafkastore.bootstrap.servers=PLAINTEXT://{}\nkafkastore.timeout.ms=60000\nkafkagroup.heartbeat.interval.ms=100\n{more}",
            self.broker.address()
        );
        Settings::review(&config::parse_properties(&text).unwrap()).unwrap()
    }

    fn start(&self, more: &str) -> TestServer<'_> {
        self.try_start(self.settings(more)).unwrap()
    }

    fn try_start(&self, settings: Settings) -> Result<TestServer<'_>, Error> {
        self.runtime.block_on(async {
            let server = Server::start(settings).await?;
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url =
                web::Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
            let (stop, stopped) = oneshot::channel::<()>();
            let task = tokio::spawn(Box::pin(
                server.serve(listener, async { drop(stopped.await) }),
            ));
            Ok(TestServer {
                fixture: self,
                url,
                stop,
                task,
            })
        })
    }

    async fn cluster(&self) -> Cluster {
        Cluster::connect(client::Config::new(vec![
            self.broker.address().to_string().parse().unwrap(),
        ]))
        .await
        .unwrap()
    }

    /// Writes keys and values to `_schemas`. An empty value is a tombstone.
    fn write(&self, records: &[(impl AsRef<str>, impl AsRef<str>)]) {
        self.runtime.block_on(async {
            let producer = Producer::new(&self.cluster().await, producer::Config::default());
            for (key, value) in records {
                let value = Some(value.as_ref().as_bytes()).filter(|value| !value.is_empty());
                let topic = "_schemas";
                let key = Some(key.as_ref().as_bytes());
                let record = producer::Record {
                    topic,
                    partition: None,
                    timestamp: None,
                    key,
                    value,
                    headers: &[],
                };
                producer.send(record).await.unwrap();
            }
            producer.flush().await.unwrap();
        });
    }

    /// Returns what compaction leaves of `_schemas` in the end.
    fn compacted(&self) -> Vec<(String, String)> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut kept: Vec<(String, String)> = Vec::new();
        self.runtime.block_on(async {
            let mut replay = Replay::open(
                &self.cluster().await,
                ["_schemas"],
                consumer::Config::default(),
            )
            .await
            .unwrap();
            let keep = |record: consumer::ConsumedRecord| {
                let key = text(&record.key.unwrap());
                kept.retain(|(other, _)| *other != key);
                kept.extend(record.value.map(|value| (key, text(&value))));
            };
            replay.catch_up(keep).await.unwrap();
        });
        kept
    }

    /// Returns another broker, whose `_schemas` has these records.
    fn with_records(records: &[(impl AsRef<str>, impl AsRef<str>)]) -> Self {
        let fixture = Self::new();
        fixture
            .broker
            .connect()
            .create_with("_schemas", 1, &[("cleanup.policy", "compact")]);
        fixture.write(records);
        fixture
    }
}

impl TestServer<'_> {
    /// `call` is a method and a path.
    fn send(&self, call: &str, body: &Value) -> web::Response {
        let (method, path) = call.split_once(' ').unwrap();
        let mut client = web::Client::new();
        client.timeout = Some(Duration::from_secs(120));
        let request = client.request(method.parse().unwrap(), &self.url, path);
        let request = if body.is_null() {
            request
        } else {
            request.json(body.to_string())
        };
        self.fixture.runtime.block_on(request.send()).unwrap()
    }

    /// The response must have the fields of `expected`, and lack those that are `null` there.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "the cases are shorter")]
    fn check(&self, call: &str, body: Value, expected: Value) {
        let response = self.send(call, &body);
        let found = serde_json::from_slice(&response.body).unwrap_or_default();
        assert!(
            response.status.is_success() && has(&found, &expected),
            "{call}: {} is not {expected}",
            response.text()
        );
    }

    #[track_caller]
    fn get(&self, path: &str, expected: Value) {
        self.check(&format!("GET {path}"), Value::Null, expected);
    }

    #[track_caller]
    fn register(&self, subject: &str, body: Value, id: i32) {
        self.check(
            &format!("POST /subjects/{subject}/versions"),
            body,
            json!({ "id": id }),
        );
    }

    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "the cases are shorter")]
    fn refuses(&self, call: &str, body: Value, code: u32, words: &str) {
        let response = self.send(call, &body);
        let found: Value = serde_json::from_slice(&response.body).unwrap();
        assert!(
            found["error_code"] == code && found["message"].as_str().unwrap().contains(words),
            "{call}: {found}"
        );
        assert!(
            code.to_string().starts_with(response.status.as_str()),
            "{call}: {}",
            response.status
        );
        assert_eq!(
            response.header("content-type"),
            Some("application/vnd.schemaregistry.v1+json")
        );
    }

    fn has_metric(&self, line: &str) -> bool {
        self.send("GET /metrics", &Value::Null)
            .text()
            .lines()
            .any(|found| found == line)
    }

    fn stop(self) -> Result<(), Error> {
        drop(self.stop);
        self.fixture.runtime.block_on(self.task).unwrap()
    }
}

fn has(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, value)| has(&found[name], value))
        }
        (Value::Array(found), Value::Array(items)) => {
            found.len() == items.len()
                && found
                    .iter()
                    .zip(items)
                    .all(|(found, item)| has(found, item))
        }
        _ => found == expected,
    }
}

fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !holds() {
        assert!(Instant::now() < deadline, "it never happened that {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Returns an Avro record with a field of the type `int` for each letter. A capital one has a
/// default.
fn record_text(fields: &str) -> String {
    let field = |letter: char| match letter.is_uppercase() {
        true => json!({ "name": letter.to_ascii_lowercase(), "type": "int", "default": 0 }),
        false => json!({ "name": letter, "type": "int" }),
    };
    json!({ "type": "record", "name": "R", "fields": fields.chars().map(field).collect::<Value>() })
        .to_string()
}

fn record(fields: &str) -> Value {
    json!({ "schema": record_text(fields) })
}

/// Adds the fields of `more` to a body.
fn with(mut body: Value, more: Value) -> Value {
    let Value::Object(more) = more else {
        unreachable!()
    };
    body.as_object_mut().unwrap().extend(more);
    body
}

#[test]
fn a_setting_is_obeyed_named_or_refused() {
    let review = |text: &str| {
        Settings::review(&config::parse_properties(text).unwrap())
            .map_err(|error| error.to_string())
    };
    let usual = "listeners=http://0.0.0.0:8081\nkafkastore.bootstrap.servers=PLAINTEXT://a:1,SSL://a:2\nkafkastore.topic=_schemas\ndebug=false";
    let settings = review(usual).unwrap();
    assert_eq!(
        settings
            .notices()
            .iter()
            .map(|notice| &notice.key)
            .collect::<Vec<_>>(),
        ["debug"]
    );
    assert_eq!(settings.client.bootstrap, ["a:1".parse().unwrap()]);

    for (text, words) in [
        ("resource.extension.class=a.B", "Java classes"),
        ("metadata.encoder.secret=x", "cannot be encrypted"),
        (
            "schema.compatibility.level=sideways",
            "expected one of NONE",
        ),
        (
            "kafkastore.topic.config.cleanup.policy=delete",
            "retention would delete",
        ),
        (
            "kafkastore.connection.url=zookeeper:2181",
            "ZooKeeper is not used",
        ),
        (
            "kafkastore.bootstrap.servers=SSL://a:1",
            "kafkastore.security.protocol",
        ),
        ("kafkastore.timeout.ms=soon", "a positive number"),
        ("kafkagroup.session.timeout.ms=1000", "must be less"),
        ("authentication.method=BASIC", "authentication.realm"),
        ("listeners=https://127.0.0.1:1", "needs a certificate"),
        ("listeners=8081", "http://HOST:PORT"),
    ] {
        let error = review(text).unwrap_err();
        assert!(error.contains(words), "{text}: {error}");
    }

    assert!(
        Settings::review(&Properties::new())
            .unwrap()
            .notices()
            .is_empty()
    );
}
