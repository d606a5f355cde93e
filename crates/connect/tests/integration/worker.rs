//! A worker on a real broker, with connectors made for the test.

mod contract;
mod errors;
mod exactly_once;
mod flow;
mod group;
mod losses;
mod plugins;
mod requests;
mod tolerance;

use connect::{
    Connect,
    config_def::Settings,
    control::{Problem, State},
};
use plugins::World;
use std::{sync::Arc, time::Duration};
use testkit::{TestBroker, eventually_async};
use tokio::time::{Instant, sleep};

/// How long anything may take here.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A broker and a worker with the connectors `Numbers` and `Collect`.
struct Fixture {
    _broker: TestBroker,
    folder: tempfile::TempDir,
    settings: Settings,
    world: Arc<World>,
    connect: Connect,
}

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

impl Fixture {
    fn new() -> Self {
        Self::with_delay("0")
    }

    /// `delay_ms` is how long a new group waits for members.
    fn with_delay(delay_ms: &str) -> Self {
        Self::with_broker(&[("group.initial.rebalance.delay.ms", delay_ms)])
    }

    fn with_broker(broker_settings: &[(&str, &str)]) -> Self {
        let broker = TestBroker::with(broker_settings);
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("offsets").display().to_string();
        let settings = settings(&[
            ("bootstrap.servers", &broker.address().to_string()),
            ("key.converter", "Text"),
            ("value.converter", "Text"),
            ("header.converter", "Text"),
            ("offset.flush.interval.ms", "50"),
            ("offset.storage.file.filename", &file),
            ("task.shutdown.graceful.timeout.ms", "2000"),
        ]);

        let world = Arc::new(World::default());
        let connect = Connect::start(plugins::catalogue(&world), &settings).unwrap();
        Self {
            _broker: broker,
            folder,
            settings,
            world,
            connect,
        }
    }

    /// Stops the worker and starts another one in its place.
    async fn restart(&mut self) {
        self.connect.stop().await;
        self.connect = Connect::start(plugins::catalogue(&self.world), &self.settings).unwrap();
    }

    /// Serves the REST API, and returns its port.
    async fn serve(&self) -> u16 {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(connect::rest::serve(
            self.connect.clone(),
            listener,
            std::future::pending(),
        ));
        port
    }

    async fn put(&self, name: &str, class: &str, more: &[(&str, &str)]) -> Result<(), Problem> {
        let mut config = settings(more);
        config.insert("connector.class".to_owned(), class.to_owned());
        self.connect.put(name, config).await.map(drop)
    }

    /// Starts a source of the numbers from 0 on, and waits for nothing.
    async fn numbers(&self, topic: &str, count: u64) {
        self.put(
            "numbers",
            "Numbers",
            &[("topic", topic), ("count", &count.to_string())],
        )
        .await
        .unwrap();
    }

    async fn collect(&self, topic: &str, more: &[(&str, &str)]) {
        self.put("collect", "Collect", &[&[("topics", topic)], more].concat())
            .await
            .unwrap();
    }

    /// Waits until the first task of a connector is in a state, and returns the reason for it.
    async fn state(&self, name: &str, state: State) -> String {
        let seen = || async {
            let connector = self.connect.connector(name).await.unwrap();
            let status = connector.tasks.first().map(|task| task.status.clone())?;
            (status.state == state).then(|| status.trace.unwrap_or_default())
        };
        eventually_async(&format!("{name} is {state:?}"), seen).await
    }
}
