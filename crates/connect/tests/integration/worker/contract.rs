//! What the worker does for connectors that ask for it: timers, positions without a record, written
//! records, client settings.

use super::{group::Worker, *};
use client::{ByteCount, Cluster, Replay, consumer};
use connect::{
    Result,
    catalogue::ConnectorPlugin,
    config_def::{Config, ConfigDef},
    connector::{Connector, SinkReply, SinkTask, SourceTask, Step},
    record::{
        Record, SinkRecord, SourceOffset, SourceOffsets, SourcePartition, SourceRecord,
        WrittenRecord, offset_tombstone,
    },
    transactions::{ExactlyOnceSupport, TransactionContext},
};
use schema::data::Data;
use serde_json::{Value, json};
use std::sync::Mutex;

/// What the connectors were told.
#[derive(Default)]
struct Seen {
    /// The number of each record, and its offset in Kafka.
    written: Vec<(i64, i64)>,
    delivered: SourceOffsets,
    /// The records of each file that the sink has closed.
    closed: Vec<usize>,
    /// `bootstrap.servers` and `linger.ms` of the producer, each time that a connector or task was
    /// created.
    producers: Vec<[String; 2]>,
}

fn file(name: &str) -> SourcePartition {
    Arc::new([("file".to_owned(), name.into())].into())
}

fn line(number: i64) -> SourceOffset {
    [("line".to_owned(), number.into())].into()
}

/// Its first poll has three records and the end of their file. The second has only the ends of two
/// empty files, and the third deletes one.
struct Files {
    settings: Settings,
    polls: u32,
    seen: Arc<Mutex<Seen>>,
}

impl Connector for Files {
    fn tasks(&mut self, _: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async { Ok(vec![self.settings.clone()]) })
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }

    fn can_define_transactions(&self) -> bool {
        true
    }
}

impl SourceTask for Files {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.polls = from.len().try_into().unwrap();
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        self.polls += 1;
        let record = |number: i64| SourceRecord {
            record: Record::new("t", Data::schemaless(number.to_string().as_str())),
            partition: file("full"),
            offset: Some(line(number)),
        };
        let records = if self.polls == 1 {
            (1..=3).map(record).collect()
        } else {
            Vec::new()
        };
        Box::pin(async { Ok(records) })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        match self.polls {
            1 => [(file("full"), line(9))].into(),
            2 => [(file("empty"), line(0)), (file("gone"), line(0))].into(),
            3 => [(file("gone"), offset_tombstone())].into(),
            _ => SourceOffsets::new(),
        }
    }

    fn define_transactions(&mut self, records: &[SourceRecord], context: &mut TransactionContext) {
        if !records.is_empty() {
            context.abort_after(0);
            context.commit_after(2);
        }
    }

    fn wants_written_records(&self) -> bool {
        true
    }

    fn written<'a>(&'a mut self, records: &'a [WrittenRecord]) -> Step<'a, Result<()>> {
        let pair = |record: &WrittenRecord| {
            assert_eq!(
                (&*record.at.topic, &record.source_partition),
                ("t", &file("full"))
            );
            (
                record.source_offset.as_ref().unwrap()["line"]
                    .as_i64()
                    .unwrap(),
                record.offset.unwrap(),
            )
        };
        self.seen
            .lock()
            .unwrap()
            .written
            .extend(records.iter().map(pair));
        Box::pin(async { Ok(()) })
    }

    fn delivered<'a>(&'a mut self, up_to: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.seen.lock().unwrap().delivered.extend(up_to.clone());
        Box::pin(async { Ok(()) })
    }
}

/// Closes its file only by its timer.
struct Rotating {
    open: usize,
    due: Option<std::time::Instant>,
    seen: Arc<Mutex<Seen>>,
}

impl SinkTask for Rotating {
    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        let now = std::time::Instant::now();
        self.open += records.len();
        if records.is_empty() {
            assert!(
                self.due.take().is_some_and(|due| due <= now),
                "nobody asked for this call"
            );
            self.seen
                .lock()
                .unwrap()
                .closed
                .push(std::mem::take(&mut self.open));
        } else {
            self.due = Some(now + Duration::from_millis(50));
        }
        Box::pin(async { Ok(SinkReply::default()) })
    }

    fn call_again_at(&self) -> Option<std::time::Instant> {
        self.due
    }
}

/// Runs both connectors, and checks that the topic has the records with these numbers.
async fn check(support: &str, boundary: &str, expected: &[i64]) {
    let broker = TestBroker::with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("transaction.state.log.num.partitions", "1"),
    ]);
    broker.connect().create("t", 1);
    let address = broker.address().to_string();
    let seen = Arc::new(Mutex::new(Seen::default()));
    let sources = seen.clone();
    let sinks = seen.clone();
    let files = move |config: &Config| {
        let producer = &config.clients().unwrap().producer;
        sources
            .lock()
            .unwrap()
            .producers
            .push(["bootstrap.servers", "linger.ms"].map(|key| producer[key].clone()));
        Ok(Files {
            settings: config.settings().clone(),
            polls: 0,
            seen: sources.clone(),
        })
    };
    let mut catalogue = plugins::catalogue(&Arc::default());
    catalogue.connectors = vec![
        ConnectorPlugin::source("Files", ConfigDef::new(), files.clone()).with_connector(files),
        ConnectorPlugin::sink("Rotating", ConfigDef::new(), move |_| {
            Ok(Rotating {
                open: 0,
                due: None,
                seen: sinks.clone(),
            })
        }),
    ];
    let more = [
        ("exactly.once.source.support", support),
        ("producer.linger.ms", "1"),
        ("status.storage.partitions", "1"),
    ];
    let worker = Worker::of(catalogue, &address, "0", &more);
    worker.is_ready().await;
    let source = json!({ "connector.class": "Files", "transaction.boundary": boundary, "producer.override.linger.ms": "2" });
    exactly_once::must(&worker, "PUT", "/connectors/in/config", source).await;
    let ends = SourceOffsets::from([
        (file("full"), line(9)),
        (file("empty"), line(0)),
        (file("gone"), offset_tombstone()),
    ]);
    eventually_async("all ends", || async {
        (seen.lock().unwrap().delivered == ends).then_some(())
    })
    .await;
    let stored = exactly_once::must(&worker, "GET", "/connectors/in/offsets", Value::Null).await;
    assert_eq!(stored["offsets"].as_array().unwrap().len(), 2, "{stored}");

    let cluster = Cluster::connect(address.clone()).await.unwrap();
    let config = consumer::Config {
        isolation: client::admin::IsolationLevel::ReadCommitted,
        ..<_>::default()
    };
    let mut read: Vec<(i64, i64)> = Vec::new();
    let mut replay = Replay::open(&cluster, ["t"], config).await.unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while read.len() < expected.len() && Instant::now() < deadline {
        let number = |value: &[u8]| str::from_utf8(value).unwrap().parse().unwrap();
        replay
            .catch_up(|record| read.push((number(&record.value.unwrap()), record.offset)))
            .await
            .unwrap();
    }
    assert_eq!(
        read.iter().map(|(number, _)| *number).collect::<Vec<_>>(),
        expected
    );
    assert_eq!(seen.lock().unwrap().written, read);
    assert!(
        seen.lock()
            .unwrap()
            .producers
            .iter()
            .all(|producer| *producer == [address.as_str(), "2"])
    );

    exactly_once::must(
        &worker,
        "PUT",
        "/connectors/out/config",
        json!({ "connector.class": "Rotating", "topics": "t" }),
    )
    .await;
    let closed = || seen.lock().unwrap().closed.iter().sum::<usize>();
    eventually_async("closed files", || async {
        (closed() == expected.len()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_written_records_and_timers_work_at_least_once() {
    check("disabled", "poll", &[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn they_work_with_a_transaction_for_each_poll() {
    check("enabled", "poll", &[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn they_work_with_transactions_of_the_connector() {
    check("enabled", "connector", &[2, 3]).await;
}
