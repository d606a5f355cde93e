//! Runs connectors as a worker does, without Kafka.

use super::database::Database;
use client::{ByteCount, TopicPartition};
use connect::{
    Error,
    catalogue::{ConnectorPlugin, TaskPlugin},
    config_def::Settings,
    connector::{Finding, SinkReply, SinkTask, SourceTask},
    record::{Record, SinkRecord, SourceOffsets, SourceRecord},
};
use schema::data::{Data, Value};
use std::time::{Duration, Instant};

pub(crate) fn settings(database: &Database, more: &[(&str, &str)]) -> Settings {
    let mut settings: Settings = [
        ("topic.prefix", "shop-"),
        ("poll.interval.ms", "20"),
        ("connection.backoff.ms", "50"),
        ("retry.backoff.ms", "50"),
        ("timestamp.delay.interval.ms", "0"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into();
    settings.extend(
        database
            .settings()
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value)),
    );
    settings.extend(
        more.iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    settings
}

pub(crate) fn source_plugin() -> ConnectorPlugin {
    let [source, _] = mainstem_connectors::jdbc::plugins();
    source
}

pub(crate) fn sink_plugin() -> ConnectorPlugin {
    let [_, sink] = mainstem_connectors::jdbc::plugins();
    sink
}

/// The settings of each task of a source.
pub(crate) async fn divide(settings: &Settings, most: usize) -> Vec<Settings> {
    source_plugin()
        .connector
        .create(settings)
        .unwrap()
        .tasks(most)
        .await
        .unwrap()
}

pub(crate) async fn check(plugin: &ConnectorPlugin, settings: &Settings) -> Vec<String> {
    let text = |finding: Finding| format!("{}: {}", finding.key, finding.message);
    match plugin.connector.create(settings) {
        Ok(mut connector) => connector.check().await.into_iter().map(text).collect(),
        Err(error) => vec![error.to_string()],
    }
}

/// Starts a task of a source.
pub(crate) async fn source_task(settings: &Settings, from: &SourceOffsets) -> Box<dyn SourceTask> {
    let plugin = source_plugin();
    let TaskPlugin::Source(create) = &plugin.task else {
        panic!("it is a source")
    };
    let mut task = create(&plugin.connector.definition.parse(settings).unwrap()).unwrap();
    task.start(from).await.unwrap();
    task
}

/// Starts the only task of a source.
pub(crate) async fn source(settings: &Settings, from: &SourceOffsets) -> Box<dyn SourceTask> {
    let tasks = divide(settings, 1).await;
    source_task(&tasks[0], from).await
}

const TIMEOUT: Duration = Duration::from_secs(30);

/// Polls until there are so many records.
pub(crate) async fn poll(task: &mut dyn SourceTask, count: usize) -> Vec<SourceRecord> {
    let mut records = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    while records.len() < count {
        assert!(
            Instant::now() < deadline,
            "{} of {count} records came",
            records.len()
        );
        match task.poll(ByteCount::mib(1)).await {
            Ok(more) => records.extend(more),
            Err(error) => assert!(error.is_retriable(), "{error}"),
        }
    }
    records
}

/// Polls until nothing has come for a while.
pub(crate) async fn nothing(task: &mut dyn SourceTask) {
    let records = task.poll(ByteCount::mib(1)).await.unwrap();
    assert_eq!(
        records
            .iter()
            .map(|record| record.record.value.to_string())
            .collect::<Vec<_>>(),
        [""; 0]
    );
}

pub(crate) fn values(records: &[SourceRecord], field: &str) -> Vec<String> {
    records
        .iter()
        .map(|record| record.record.value.get(field).unwrap().value.to_string())
        .collect()
}

pub(crate) fn offsets(records: &[SourceRecord]) -> SourceOffsets {
    let known = records
        .iter()
        .filter_map(|record| Some((record.partition.clone(), record.offset.clone()?)));
    known.collect()
}

pub(crate) async fn sink(settings: &Settings) -> Box<dyn SinkTask> {
    let plugin = sink_plugin();
    let settings = plugin
        .connector
        .create(settings)
        .unwrap()
        .tasks(1)
        .await
        .unwrap()
        .remove(0);
    let TaskPlugin::Sink(create) = &plugin.task else {
        panic!("it is a sink")
    };
    let mut task = create(&plugin.connector.definition.parse(&settings).unwrap()).unwrap();
    task.start().await.unwrap();
    task
}

pub(crate) fn record(topic: &str, offset: i64, key: Data, value: Data) -> SinkRecord {
    let record = Record {
        key,
        ..Record::new(topic, value)
    };
    SinkRecord {
        record,
        at: TopicPartition {
            topic: topic.into(),
            partition: 0,
        },
        offset,
    }
}

/// Returns a record of plain JSON.
pub(crate) fn json<const N: usize>(
    topic: &str,
    offset: i64,
    fields: [(&str, Value); N],
) -> SinkRecord {
    record(
        topic,
        offset,
        Data::null(),
        Data::schemaless(Value::map(fields)),
    )
}

pub(crate) async fn until(holds: impl AsyncFnMut() -> bool) {
    testkit::until("the condition", holds).await;
}

/// Makes a test for each database of a function that takes `Which`.
macro_rules! on_each {
    ($test:ident) => {
        mod $test {
            use super::Which;

            #[tokio::test]
            #[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
            async fn on_postgres() {
                super::$test(Which::Postgres).await;
            }

            #[tokio::test]
            #[ignore = "needs MariaDB; run by cargo xtask interop databases"]
            async fn on_mariadb() {
                super::$test(Which::Mariadb).await;
            }

            #[tokio::test]
            async fn on_sqlite() {
                super::$test(Which::Sqlite).await;
            }
        }
    };
}
pub(crate) use on_each;

/// Writes records, again if they failed for a reason that may pass.
pub(crate) async fn put(
    task: &mut dyn SinkTask,
    records: &[SinkRecord],
) -> Result<SinkReply, Error> {
    loop {
        match task.put(records).await {
            Err(error) if error.is_retriable() => {}
            result => return result,
        }
    }
}
