//! Applications on a cluster: results, errors, and instances that come, go and die.
//!
//! Most tests have a broker in this process. Those in `kafka` are ignored, because they need Apache
//! Kafka; `cargo xtask interop streams` starts it and runs them. `backlog`, `examples`, `guide`,
//! `oracle` and `tasks` need no broker.

#![allow(clippy::unwrap_used, reason = "tests")]

mod backlog;
mod calls;
mod decoded;
mod drops;
mod errors;
mod exactly_once;
mod examples;
mod flows;
mod full_disk;
mod groups;
mod guide;
mod guide_operators;
mod history;
mod instance;
mod kafka;
mod killed;
mod lost_positions;
#[cfg(target_os = "linux")]
mod memory;
mod oracle;
mod outdated_state;
mod processors;
mod queries;
mod random;
mod rig;
mod running;
mod serdes;
mod settings;
mod sharing;
mod state;
mod state_guide;
mod table_joins;
mod tasks;
#[cfg(unix)]
mod web_service;

use client::{
    Admin, Cluster, Consumer, IntoConfig as _, Producer,
    admin::{CreateOptions, IsolationLevel, NewTopic},
    consumer::{self, End, Start},
    producer::{self, Record},
};
use mainstem_streams::{Application, Config, Settings, Topology, prelude::*, serde::Str};
use std::{
    collections::BTreeMap,
    net::{SocketAddr, ToSocketAddrs as _},
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use testkit::{Proxy, TestBroker, wait_for};

/// How long anything may take here.
const LIMIT: Duration = Duration::from_secs(120);
/// The session timeout of an instance whose session a test lets end. It may also end earlier, on a
/// machine under load.
const SHORT_SESSION: Duration = Duration::from_secs(2);
/// A full minute, twenty hours ago. Changelogs of windows keep later records for at least as long
/// as a test runs.
static RECENTLY: LazyLock<i64> =
    LazyLock::new(|| testkit::now_ms() / 60_000 * 60_000 - 20 * 3_600_000);
/// Names an Apache Kafka cluster.
const BOOTSTRAP: &str = "MAINSTEM_TEST_BOOTSTRAP";

/// Rebalances are quick, no session of a streams group ends by itself, and expired transactions are
/// noticed soon.
const BROKER_SETTINGS: &[(&str, &str)] = &[
    ("group.min.session.timeout.ms", "100"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.max.session.timeout.ms", "240000"),
    ("group.streams.min.heartbeat.interval.ms", "200"),
    ("group.streams.session.timeout.ms", "240000"),
    (
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "200",
    ),
    ("transaction.state.log.num.partitions", "2"),
];

/// A cluster with what tests do to it. Topics and applications have names of their own in each
/// place.
struct Place {
    address: String,
    /// Lives as long as the test.
    _broker: Option<TestBroker>,
    prefix: String,
    cluster: Cluster,
    producer: Producer,
}

impl Place {
    /// A broker in this process.
    async fn new() -> Self {
        let broker = TestBroker::with(BROKER_SETTINGS);
        Self::at(broker.address().to_string(), Some(broker), String::new()).await
    }

    /// Apache Kafka. The test fails if the environment names none.
    async fn kafka() -> Self {
        static PLACES: AtomicUsize = AtomicUsize::new(0);
        let address = variable(BOOTSTRAP);
        let number = PLACES.fetch_add(1, Ordering::Relaxed);
        let prefix = format!("{}-{}-{number}-", std::process::id(), testkit::now_ms());
        Self::at(address, None, prefix).await
    }

    async fn at(address: String, broker: Option<TestBroker>, prefix: String) -> Self {
        let cluster = Cluster::connect(&address).await.unwrap();
        let producer = Producer::new(&cluster, producer::Config::default());
        Self {
            address,
            _broker: broker,
            prefix,
            cluster,
            producer,
        }
    }

    /// The name in the cluster of a topic or application of this place.
    fn name(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    async fn create(&self, topic: &str, partitions: i32) {
        // A broker would delete records with old timestamps at its next check.
        let configs = vec![("retention.ms".to_owned(), "-1".to_owned())];
        let topic = NewTopic {
            name: self.name(topic),
            partitions: Some(partitions),
            configs,
            ..NewTopic::default()
        };
        Admin::new(&self.cluster)
            .create_topic(&topic, CreateOptions::default())
            .await
            .unwrap();
    }

    /// Sends records with these keys and values.
    async fn send(&self, topic: &str, records: impl IntoIterator<Item = (String, String)>) {
        let topic = &self.name(topic);
        for (key, value) in records {
            let key = Some(key.as_bytes());
            let value = Some(value.as_bytes());
            self.producer
                .send(Record {
                    topic,
                    key,
                    value,
                    ..Record::default()
                })
                .await
                .unwrap();
        }
        self.producer.flush().await.unwrap();
    }

    /// All committed records of a topic, as text.
    async fn read(&self, topic: &str) -> Vec<(String, String)> {
        let isolation = IsolationLevel::ReadCommitted;
        let mut consumer = Consumer::new(
            &self.cluster,
            consumer::Config {
                isolation,
                ..Default::default()
            },
        );

        match consumer
            .assign_topic(&self.name(topic), &[], Start::Earliest, End::Latest)
            .await
        {
            // Apache Kafka's brokers learn of a new topic a moment after its creator.
            Err(client::Error::UnknownTopic(_)) => return Vec::new(),
            assigned => assigned.unwrap(),
        };
        let text = |bytes: Option<client::Bytes>| {
            String::from_utf8(bytes.unwrap_or_default().to_vec()).unwrap()
        };
        let mut records = Vec::new();
        while let Some(record) = consumer.next().await.unwrap() {
            records.push((text(record.key), text(record.value)));
        }
        records
    }

    /// Reads a topic until what it has is enough.
    async fn read_until(
        &self,
        topic: &str,
        is_enough: impl Fn(&[(String, String)]) -> bool,
    ) -> Vec<(String, String)> {
        let began = Instant::now();
        loop {
            let records = self.read(topic).await;
            if is_enough(&records) {
                return records;
            }
            let first: Vec<_> = records.iter().take(20).collect();
            assert!(
                began.elapsed() < LIMIT,
                "`{topic}` has {} records, such as {first:?}",
                records.len()
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// The session outlasts any stall of a machine under load. Losing it would repeat records.
    fn config(&self, application: &str) -> Config {
        Config {
            commit_interval: Some(Duration::from_millis(100)),
            session_timeout: LIMIT * 2,
            ..Config::new(self.name(application), &self.address).unwrap()
        }
    }

    /// Returns a proxy, and the config of an instance of `app` that reaches the cluster only
    /// through it.
    fn behind_proxy(&self) -> (Proxy, Config) {
        let proxy = Proxy::start(
            self.address
                .to_socket_addrs()
                .unwrap()
                .find(SocketAddr::is_ipv4)
                .unwrap(),
        );
        let cluster = proxy.address().to_string().as_str().into_config().unwrap();
        (
            proxy,
            Config {
                cluster,
                ..self.config("app")
            },
        )
    }

    /// Counts the words of `lines` into `counts`, through a repartition topic.
    fn word_count(&self) -> Topology {
        let builder = StreamsBuilder::new();
        builder
            .stream(&self.name("lines"), Consumed::with(Str, Str))
            .flat_map_values(|_, line| {
                line.split_whitespace()
                    .map(str::to_owned)
                    .collect::<Vec<_>>()
            })
            .group_by(|_, word| word.clone(), Grouped::with(Str, Str))
            .count(Materialized::named("words"))
            .to_stream()
            .map_values(|_, count| count.to_string())
            .to(&self.name("counts"), Produced::with(Str, Str));
        builder.build().unwrap()
    }
}

/// Settings with which rebalances are quick, and a stop has time, also on a machine under load.
fn settings(config: Config, pairs: &[(&str, &str)]) -> Settings {
    let mut settings = Settings::new(config);
    settings.stop_timeout(LIMIT);
    settings.apply([("heartbeat.interval.ms", "100")]).unwrap();
    assert_eq!(settings.apply(pairs.iter().copied()).unwrap(), []);
    settings
}

async fn start(topology: &Topology, config: Config, pairs: &[(&str, &str)]) -> Application {
    Application::start_with(topology, settings(config, pairs))
        .await
        .unwrap()
}

fn variable(name: &str) -> String {
    std::env::var(name)
        .unwrap_or_else(|_| panic!("{name} is not set; run `cargo xtask interop streams`"))
}

/// The last value of a key.
fn last<'a>(records: &'a [(String, String)], key: &str) -> Option<&'a str> {
    records
        .iter()
        .rev()
        .find(|(found, _)| found == key)
        .map(|(_, value)| value.as_str())
}

/// The last value of each key.
fn table(records: &[(String, String)]) -> BTreeMap<&str, &str> {
    records
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect()
}
