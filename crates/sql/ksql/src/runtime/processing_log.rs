//! The processing log: a topic with a record for each row that a query could not read, compute or
//! write.
//!
//! The records, the stream over them and the settings are ksqlDB's. No query waits for the log:
//! entries go through a bounded queue, and those that do not fit are counted.
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::future::join_all;
use ksql_topology::topology::Target;
use serde_json::{Value, json};
use sql_catalog::engine::{Insertion, NewTopic, find_setting};
use sql_runtime::cluster::interface::{Cluster, ClusterError};
use sql_values::shared::service::has_cluster_users;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Maximum size of the entries that wait for the brokers.
const MAX_QUEUED_BYTES: usize = 16 << 20;
/// Texts are cut to this length, and larger records are left out, so that every entry fits into a
/// batch.
const MAX_FIELD_BYTES: usize = 64 << 10;
const CONCURRENT_WRITES: usize = 1000;
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// ksqlDB's types of entries.
#[derive(Clone, Debug)]
pub enum Problem {
    Deserialization {
        target: Target,
        topic: String,
    },
    Processing,
    /// These two have the type of `Processing` in the log.
    Late,
    Timestamp,
    Production,
    Serialization {
        target: Target,
    },
    Thread,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub problem: Problem,
    pub message: String,
    pub cause: String,
    /// The bytes that have failed.
    pub record: Option<Bytes>,
}

/// When the topic or the stream is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Creation {
    AtStart,
    /// With the first entry, or the first statement that names the stream.
    OnDemand,
    Never,
}

#[derive(Debug)]
pub struct ProcessingLog {
    pub topic: NewTopic,
    pub stream: String,
    pub topic_creation: Creation,
    pub stream_creation: Creation,
    pub(crate) includes_rows: bool,
    /// Whether this log and the server's own leave out all that can quote a record.
    pub(crate) hides_values: bool,
    queue: mpsc::UnboundedSender<(Insertion, OwnedSemaphorePermit)>,
    room: Arc<Semaphore>,
    /// Entries that have not reached the topic.
    lost: Arc<AtomicU64>,
}

impl ProcessingLog {
    pub(crate) fn start(
        cluster: &Arc<dyn Cluster>,
        service: &str,
        settings: &BTreeMap<String, String>,
    ) -> Self {
        let setting = |name: &str| find_setting(settings, name);
        let is_on = |name| setting(name).map(|value| value.eq_ignore_ascii_case("true"));
        let creation = |name| match is_on(name) {
            Some(true) => Creation::AtStart,
            Some(false) => Creation::Never,
            None => Creation::OnDemand,
        };
        let topic = NewTopic {
            name: setting("ksql.logging.processing.topic.name")
                .map_or_else(|| format!("{service}ksql_processing_log"), str::to_owned),
            partitions: setting("ksql.logging.processing.topic.partitions")
                .and_then(|count| count.parse().ok())
                .unwrap_or(1),
            replicas: setting("ksql.logging.processing.topic.replication.factor")
                .and_then(|count| count.parse().ok()),
            configs: BTreeMap::new(),
        };

        let includes_rows = is_on("ksql.logging.processing.rows.include");
        let has_users = has_cluster_users(settings);
        let (queue, entries) = mpsc::unbounded_channel();
        let log = Self {
            topic,
            stream: setting("ksql.logging.processing.stream.name")
                .unwrap_or("KSQL_PROCESSING_LOG")
                .to_ascii_uppercase(),
            topic_creation: creation("ksql.logging.processing.topic.auto.create"),
            stream_creation: creation("ksql.logging.processing.stream.auto.create"),
            includes_rows: includes_rows == Some(true),
            hides_values: includes_rows.map_or(has_users, |includes| !includes),
            queue,
            room: Arc::new(Semaphore::new(MAX_QUEUED_BYTES)),
            lost: Arc::default(),
        };

        let writer = Writer {
            cluster: Arc::clone(cluster),
            topic: log.topic.clone(),
            may_create: log.topic_creation != Creation::Never,
            lost: Arc::clone(&log.lost),
        };
        tokio::spawn(writer.run(entries));
        log
    }

    pub(crate) fn add(&self, query: &str, now_ms: i64, entry: &Entry) {
        let value = render(query, now_ms, entry, self.includes_rows)
            .to_string()
            .into_bytes();
        let size = u32::try_from(value.len()).unwrap_or(u32::MAX);
        let record = Insertion {
            topic: self.topic.name.clone(),
            timestamp: now_ms,
            key: None,
            value: Some(value),
        };
        let room = Arc::clone(&self.room).try_acquire_many_owned(size);
        if !room.is_ok_and(|room| self.queue.send((record, room)).is_ok()) {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub fn is_created_at_start(&self) -> bool {
        self.topic_creation == Creation::AtStart || self.stream_creation == Creation::AtStart
    }

    pub fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }
}

fn render(query: &str, now_ms: i64, entry: &Entry, includes_rows: bool) -> Value {
    let cut = |text: &str| text[..text.floor_char_boundary(MAX_FIELD_BYTES)].to_owned();
    let message = cut(&entry.message);
    let cause = [cut(&entry.cause)];
    let record = entry
        .record
        .as_ref()
        .filter(|record| includes_rows && record.len() <= MAX_FIELD_BYTES);
    let text = record.map(|record| String::from_utf8_lossy(record));
    let (kind, field, content) = match &entry.problem {
        Problem::Deserialization { target, topic } => (
            0,
            "deserializationError",
            json!({
                "target": target.to_string(),
                "errorMessage": message,
                "recordB64": record.map(|it| STANDARD.encode(it)),
                "cause": cause,
                "topic": topic,
            }),
        ),
        Problem::Processing | Problem::Late | Problem::Timestamp => (
            1,
            "recordProcessingError",
            json!({ "errorMessage": message, "record": text, "cause": cause }),
        ),
        Problem::Production => (2, "productionError", json!({ "errorMessage": message })),
        Problem::Serialization { target } => (
            3,
            "serializationError",
            json!({
                "target": target.to_string(),
                "errorMessage": message,
                "record": text,
                "cause": cause,
                "topic": null,
            }),
        ),
        Problem::Thread => (
            4,
            "kafkaStreamsThreadError",
            json!({ "errorMessage": message, "threadName": query, "cause": cause }),
        ),
    };

    let mut message = json!({
        "type": kind,
        "deserializationError": null,
        "recordProcessingError": null,
        "productionError": null,
        "serializationError": null,
        "kafkaStreamsThreadError": null,
    });
    message[field] = content;
    json!({
        "level": "ERROR",
        "logger": format!("processing.{query}.{field}"),
        "time": now_ms,
        "message": message,
    })
}

struct Writer {
    cluster: Arc<dyn Cluster>,
    topic: NewTopic,
    may_create: bool,
    lost: Arc<AtomicU64>,
}

impl Writer {
    async fn run(self, mut queue: mpsc::UnboundedReceiver<(Insertion, OwnedSemaphorePermit)>) {
        let mut entries = Vec::new();
        let mut has_topic = false;
        while queue.recv_many(&mut entries, CONCURRENT_WRITES).await > 0 {
            let (records, _room): (Vec<_>, Vec<_>) = entries.drain(..).unzip();
            let count = records.len();
            let found = if has_topic {
                Ok(true)
            } else {
                self.find_topic().await
            };
            let (lost, error) = match found {
                Ok(true) => {
                    let written =
                        join_all(records.into_iter().map(|record| self.cluster.write(record)))
                            .await;
                    let mut errors: Vec<_> = written.into_iter().filter_map(Result::err).collect();
                    (errors.len(), errors.pop())
                }
                // Nobody wants the topic.
                Ok(false) => (0, None),
                Err(ref error) => (count, Some(error.clone())),
            };
            has_topic = found == Ok(true) && error.is_none();
            self.lost.fetch_add(lost as u64, Ordering::Relaxed);

            if let Some(error) = error {
                tracing::warn!(
                    "{lost} entries have not reached the processing log {}: {error}",
                    self.topic.name
                );
            }

            if !has_topic {
                tokio::time::sleep(if lost > 0 {
                    RETRY_PAUSE
                } else {
                    RETRY_PAUSE / 100
                })
                .await;
            }
        }
    }

    async fn find_topic(&self) -> Result<bool, ClusterError> {
        let exists = self.cluster.topics().await?.contains_key(&self.topic.name);
        if !exists && self.may_create {
            self.cluster.create_topic(&self.topic).await?;
        }
        Ok(exists || self.may_create)
    }
}
