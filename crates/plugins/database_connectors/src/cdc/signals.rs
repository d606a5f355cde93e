//! Signals, from rows of the signal table and from a Kafka topic.
//!
//! The position in the topic is a part of the connector's offset. So a signal and the snapshot that
//! it starts are committed together.

use super::{
    settings::optional,
    table::{Raw, Row},
};
use base::CollectOrdered;
use client::{Admin, Replay, admin::IsolationLevel, consumer};
use connect_api::{
    Result,
    config_def::{self, Config},
    record::Document,
    resources::Resource,
};
use connector_support::kafka::{self, failure};
use serde_json::Value as Json;
use std::{collections::BTreeMap, time::Duration};
use tokio::{select, sync::mpsc, time::sleep};

const POSITIONS: &str = "mainstem_signal_offsets";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The next offset of each partition.
type Positions = BTreeMap<i32, i64>;

#[derive(Debug)]
pub struct Signal {
    pub(super) id: String,
    pub kind: String,
    /// `None` if it is not JSON.
    pub data: Option<Json>,
}

impl Signal {
    /// Reads a row of the signal table, whose columns are id, type and data.
    pub(super) fn of_row(row: &Row) -> Self {
        let [id, kind, data] = [0, 1, 2].map(|index| match row.get(index) {
            Some(Raw::Text(text)) => String::from_utf8_lossy(text).into_owned(),
            _ => String::new(),
        });
        Self {
            id,
            kind,
            data: serde_json::from_str(if data.trim().is_empty() { "{}" } else { &data }).ok(),
        }
    }

    fn of_record(record: &consumer::ConsumedRecord) -> Self {
        let json: Option<Json> =
            serde_json::from_slice(record.value.as_deref().unwrap_or_default()).ok();
        let text = |name: &str| Some(json.as_ref()?[name].as_str()?.to_owned());
        Self {
            id: text("id").unwrap_or_else(|| format!("{}@{}", record.at, record.offset)),
            kind: text("type").unwrap_or_default(),
            data: json.as_ref().map(|json| json["data"].clone()),
        }
    }
}

/// Where a connector's signals are in Kafka.
#[derive(Clone)]
#[allow(missing_debug_implementations, reason = "it can hold a login")]
pub struct SignalChannel {
    config: Config,
    name: String,
    prefix: String,
    topic: String,
}

impl SignalChannel {
    pub fn new(config: &Config, prefix: &str, topic: &str) -> Self {
        let name = config.settings().get("name").cloned().unwrap_or_default();
        Self {
            config: config.clone(),
            name,
            prefix: prefix.to_owned(),
            topic: topic.to_owned(),
        }
    }

    pub fn require_resources(&self) -> Result<()> {
        let topics = vec![Resource::InputTopic(self.topic.clone())];
        kafka::require_resources(
            &self.config,
            ("signal.kafka.bootstrap.servers", "signal.consumer."),
            topics,
        )
    }
}

/// A signal with its partition and offset.
type Received = (i32, i64, Signal);

/// The signals in `signal.kafka.topic`. A task of its own reads them, so that changes go on while
/// that cluster is away.
#[allow(missing_debug_implementations, reason = "it can hold a login")]
pub struct SignalTopic {
    received: mpsc::Receiver<Received>,
    handled: Positions,
}

impl SignalTopic {
    pub fn open(channel: SignalChannel, offset: Option<&Document>) -> Self {
        let stored =
            offset.and_then(|offset| serde_json::from_str(offset.get(POSITIONS)?.as_str()?).ok());
        let (handled, (sender, received)): (Positions, _) =
            (stored.unwrap_or_default(), mpsc::channel(16));
        let mut follower = Follower {
            channel,
            next: handled.clone(),
            sender: sender.clone(),
        };
        tokio::spawn(async move {
            select! {
                () = sender.closed() => {}
                () = follower.run() => {}
            }
        });
        Self { received, handled }
    }

    /// Returns the next signal that has arrived. The offset covers it from now on.
    pub fn try_next(&mut self) -> Option<Signal> {
        let (partition, offset, signal) = self.received.try_recv().ok()?;
        self.handled.insert(partition, offset + 1);
        Some(signal)
    }

    pub fn store(&self, offset: &mut Document) {
        if !self.handled.is_empty() {
            offset.insert(
                POSITIONS.to_owned(),
                serde_json::json!(self.handled).to_string().into(),
            );
        }
    }
}

struct Follower {
    channel: SignalChannel,
    next: Positions,
    sender: mpsc::Sender<Received>,
}

impl Follower {
    async fn run(&mut self) {
        let mut reported = String::new();
        loop {
            if let Err(error) = Box::pin(self.follow()).await
                && error.trace() != reported
            {
                reported = error.trace();
                tracing::warn!(
                    connector = self.channel.name,
                    "no signals arrive from Kafka: {reported}"
                );
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns when the topic must be read from its beginning again.
    async fn follow(&mut self) -> Result<()> {
        let defaults = consumer::Config {
            isolation: IsolationLevel::ReadCommitted,
            ..<_>::default()
        };
        let (cluster, config) =
            kafka::consumer(&client_settings(&self.channel.config), defaults).await?;
        let what = format!("read the topic {}", self.channel.topic);
        let mut replay = Replay::open(&cluster, [&*self.channel.topic], config)
            .await
            .map_err(|it| failure(&what, it))?;
        if self.next.is_empty() {
            self.next = self.positions_of_debezium(&Admin::new(&cluster)).await;
        }

        loop {
            let mut arrived = Vec::new();
            let read = replay.catch_up(|record| arrived.extend(self.accept(&record)));
            let read = read.await.map_err(|error| failure(&what, error));
            for signal in arrived {
                let _ = self.sender.send(signal).await;
            }

            read?;
            // A topic that is shorter than before was created again.
            let known = self.next.len();
            let ends = replay.positions();
            self.next.retain(|partition, next| {
                !ends
                    .iter()
                    .any(|(at, end)| at.partition == *partition && end.offset < *next)
            });
            if self.next.len() < known {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Debezium commits its position for a group.
    async fn positions_of_debezium(&self, admin: &Admin) -> Positions {
        let committed = admin
            .group_offsets(self.channel.config.string("signal.kafka.groupId"))
            .await;
        let own = committed
            .into_iter()
            .flatten()
            .filter(|(at, _)| *at.topic == *self.channel.topic);
        own.map(|(at, committed)| (at.partition, committed.offset))
            .collect_map()
    }

    fn accept(&mut self, record: &consumer::ConsumedRecord) -> Option<Received> {
        let (next, SignalChannel { name, prefix, .. }) = (
            self.next.entry(record.at.partition).or_default(),
            &self.channel,
        );
        if record.offset < *next {
            return None;
        }

        *next = record.offset + 1;
        if record.key.as_deref() != Some(prefix.as_bytes()) {
            tracing::info!(
                connector = name,
                offset = record.offset,
                "the key of a signal is not `{prefix}`"
            );
            return None;
        }

        Some((
            record.at.partition,
            record.offset,
            Signal::of_record(record),
        ))
    }
}

/// The worker's login is used only for the worker's own cluster.
fn client_settings(config: &Config) -> config_def::Settings {
    let mut own = match optional(config, "signal.kafka.bootstrap.servers") {
        Some(servers) => [("bootstrap.servers".to_owned(), servers)].into(),
        None => config
            .clients()
            .map(|clients| clients.consumer.clone())
            .unwrap_or_default(),
    };
    let given = config.with_prefix("signal.consumer.");
    if given.contains_key("bootstrap.servers") {
        own.clear();
    }
    own.extend(given);
    own
}
