//! Replays a dead letter queue: sends its records back to the topics that they came from.
//!
//! Committed offsets of the group [`GROUP`] say how far each queue has been replayed. Before a
//! batch is sent, the metadata of the offset records where the batch ends. So a later replay knows
//! which records an interrupted one may have sent, and needs a decision about them: see
//! [`InDoubt`].
//!
//! A replay takes the whole queue, the records of one connector, or one record. Each leaves out
//! what the others have sent. Nothing locks a queue, so two replays of it must not run at the same
//! time.
mod headers;
mod names;
mod progress;
mod single;

pub use headers::{Content, DeadLetter, may_quote_record, names_origin};
pub use names::{is_retry_topic, origins_by_name};
pub use single::{Edit, RecordError};

use crate::cluster::committed_offsets;
use base::CollectOrdered;
use client::{
    Admin, Cluster, Consumer, Producer, TopicPartition,
    admin::{GroupFilter, IsolationLevel, OffsetSpec},
    consumer::{self, ConsumedRecord, End, OnOutOfRange, Start},
    producer::{self, Header, Record},
};
use headers::{PLATFORM_CONTEXT, has_prefix, is_truncated};
use progress::{Progress, Scope};
use std::collections::BTreeMap;

/// The group whose committed offsets say how far each dead letter queue has been replayed.
pub const GROUP: &str = "mainstem-dlq-replay";
/// Maximum number of records between two commits.
const MAX_BATCH_RECORDS: usize = 500;

/// What to replay, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The topic of the dead letter queue.
    pub queue: String,
    /// The topic for all records. `None` takes it from the headers of each record.
    pub destination: Option<String>,
    /// Begins with the first record, also if it was replayed before.
    pub from_beginning: bool,
    /// What to do after an interrupted replay. `None` fails with [`Error::Interrupted`].
    pub in_doubt: Option<InDoubt>,
    /// Skips records that have an [`Obstacle`], instead of failing with [`Error::NotReplayable`].
    pub skip_not_replayable: bool,
    /// Keeps the headers with the error context.
    pub keep_headers: bool,
    /// Only counts the records.
    pub dry_run: bool,
}

impl Options {
    /// Fails if the options contradict each other. It needs no cluster.
    pub fn check(&self) -> Result<(), Error> {
        if self.destination.as_ref() == Some(&self.queue) {
            return Err(Error::SameTopic(self.queue.clone()));
        }
        Ok(())
    }
}

/// What to do with records that an interrupted replay may have sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InDoubt {
    /// Sends them, perhaps for the second time.
    Send,
    /// Continues after them.
    Skip,
}

/// Why a replay does not start, or stops.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The destination is this dead letter queue.
    #[error("{0} is the dead letter queue itself")]
    SameTopic(String),
    /// An earlier replay was interrupted or has left unreadable metadata, and [`Options::in_doubt`]
    /// is not set.
    #[error(
        "an earlier replay was interrupted, or its progress cannot be read: the records {first} \
         to {last} of {partition} may have been sent"
    )]
    Interrupted {
        /// The partition of the queue.
        partition: TopicPartition,
        /// Offset of the first record in doubt.
        first: i64,
        /// Offset of the last record in doubt.
        last: i64,
    },
    /// A record cannot be replayed. Those before it have been sent.
    #[error("record {offset} of {partition} {obstacle}")]
    NotReplayable {
        /// The partition of the queue.
        partition: TopicPartition,
        /// Offset of the record.
        offset: i64,
        /// What prevents its replay.
        obstacle: Obstacle,
    },
    /// A request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// Why a record cannot go back to its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// Its value was left out. No topic can take it, because a record without a value is a
    /// tombstone.
    #[error("has lost its value, because the record was too large")]
    Truncated,
    /// It has only the headers of the failed record, or lacks the part that could not be
    /// deserialized.
    #[error("lacks the key or the value of the record that failed")]
    NoContent,
    /// It has no header with its topic. [`Options::destination`] can name one.
    #[error("does not say which topic it came from")]
    NoOrigin,
    /// A source connector failed before the record was transformed and converted.
    /// [`Options::destination`] can take it.
    #[error("is a record of a source that was not finished")]
    UnfinishedSourceRecord,
}

/// What a replay has done so far, or would have done in a dry run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Number of records for each destination topic.
    pub sent: BTreeMap<String, u64>,
    /// Number of records that were skipped because of an [`Obstacle`].
    pub skipped: u64,
}

/// Which records of all queues have been replayed or skipped.
#[derive(Debug)]
pub struct History(BTreeMap<TopicPartition, Progress>);

impl History {
    /// Reads the committed offsets of [`GROUP`].
    pub async fn fetch(admin: &Admin) -> Result<Self, client::Error> {
        let committed = committed_offsets(admin, GROUP).await?;
        Ok(Self(
            committed
                .into_iter()
                .map(|(at, it)| (at, Progress::read(Some(&it))))
                .collect_map(),
        ))
    }

    /// The same for a caller who can do without it. A list leaves out the groups that the caller
    /// may not describe, while a request for their offsets is a denial in the audit trail.
    pub async fn fetch_if_listed(admin: &Admin) -> Option<Self> {
        let groups = admin.list_groups(&GroupFilter::default()).await.ok()?;
        groups.found.iter().find(|it| it.group_id == GROUP)?;
        Self::fetch(admin).await.ok()
    }

    /// Whether later replays leave out this record of a connector.
    pub fn contains(&self, at: &TopicPartition, offset: i64, connector: Option<&str>) -> bool {
        self.0
            .get(at)
            .is_some_and(|progress| progress.contains(offset, connector))
    }
}

/// A replay of one dead letter queue.
#[derive(Debug)]
pub struct Replay {
    cluster: Cluster,
    admin: Admin,
    producer: Producer,
    options: Options,
    /// The connector whose records are replayed. `None` stands for all.
    connector: Option<String>,
    progress: BTreeMap<TopicPartition, Progress>,
    /// The number of partitions of each destination topic.
    partition_counts: BTreeMap<String, usize>,
    report: Report,
}

/// Where a record goes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Destination {
    topic: String,
    /// The partition that it came from.
    partition: Option<i32>,
    /// The prefixes of the headers that it does not take along.
    context: &'static [&'static str],
}

/// The records of a batch with their destinations, up to the first that cannot be replayed.
struct Routing<'a> {
    records: Vec<(Destination, &'a ConsumedRecord)>,
    /// The offset of that record, and the reason.
    obstacle: Option<(i64, Obstacle)>,
}

impl Replay {
    /// Finds out where each partition of the queue continues. It sends no record.
    pub async fn prepare(
        cluster: &Cluster,
        producer: producer::Config,
        options: Options,
    ) -> Result<Self, Error> {
        options.check()?;
        let admin = Admin::new(cluster);
        let queue = admin.describe_topic(&options.queue).await?;
        let committed = committed_offsets(&admin, GROUP).await?;
        let mut progress = BTreeMap::new();
        for partition in &queue.partitions {
            let at = TopicPartition::new(options.queue.as_str(), partition.index);
            let mut stored = Progress::read(committed.get(&at));
            if stored.is_unreadable {
                // Any record behind the offset may have been sent.
                let latest = [(at.clone(), OffsetSpec::Latest)].into();
                let listed = admin
                    .list_offsets(&latest, IsolationLevel::ReadUncommitted)
                    .await
                    .only()?;
                if let Some(end) = listed.offset.filter(|end| *end > stored.offset()) {
                    stored.begin(Scope::Queue, stored.offset()..end);
                }
            }

            if !options.from_beginning {
                stored.resolve(&at, options.in_doubt)?;
            }
            progress.insert(at, stored);
        }

        Ok(Self {
            cluster: cluster.clone(),
            admin,
            producer: Producer::new(cluster, producer),
            options,
            connector: None,
            progress,
            partition_counts: BTreeMap::new(),
            report: Report::default(),
        })
    }

    /// Leaves the records of other connectors in a shared queue for a later replay.
    #[must_use]
    pub fn of_connector(mut self, name: Option<String>) -> Self {
        self.connector = name;
        self
    }

    /// Replays each partition up to its present end. The report also counts what was sent before an
    /// error.
    pub async fn run(mut self) -> (Report, Result<(), Error>) {
        let result = self.replay_all().await;
        (self.report, result)
    }

    fn consumer(&self) -> Consumer {
        let config = consumer::Config {
            on_out_of_range: OnOutOfRange::Earliest,
            ..consumer::Config::default()
        };
        Consumer::new(&self.cluster, config)
    }

    async fn replay_all(&mut self) -> Result<(), Error> {
        let mut consumer = self.consumer();
        for (at, mut progress) in std::mem::take(&mut self.progress) {
            if self.options.from_beginning && self.connector.is_none() {
                progress = Progress::default();
            }
            progress.resolve(&at, self.options.in_doubt)?;
            if self.options.in_doubt.is_some() {
                // The decision must last, also if no batch follows.
                self.commit(&at, &progress).await?;
            }
            self.replay_partition(&mut consumer, &at, progress).await?;
        }
        Ok(())
    }

    async fn replay_partition(
        &mut self,
        consumer: &mut Consumer,
        at: &TopicPartition,
        mut progress: Progress,
    ) -> Result<(), Error> {
        let mut start =
            Some(progress.offset()).filter(|offset| *offset > 0 && !self.options.from_beginning);
        consumer
            .assign(
                &[(at.clone(), start.map_or(Start::Earliest, Start::Offset))],
                End::Latest,
            )
            .await?;

        // The committed offset stays before the first record that is left for another connector.
        let mut first_left = i64::MAX;
        loop {
            let mut batch = Vec::new();
            while batch.len() < MAX_BATCH_RECORDS
                && let Some(record) = consumer.next().await?
            {
                batch.push(record);
            }

            let Some((first, last)) = batch.first().zip(batch.last()) else {
                return Ok(());
            };
            let first = first.offset;
            let last = last.offset;
            if start.take().is_some_and(|start| first < start) {
                // The committed offset is beyond the end, so it belongs to another log.
                progress = Progress::default();
            }

            batch.retain(|record| {
                let wanted = self.connector.as_deref();
                let connector = connector_of(record);
                let is_new = !progress.contains(record.offset, connector);
                let is_wanted = wanted
                    .zip(connector)
                    .is_none_or(|(wanted, own)| wanted == own);
                if is_new && !is_wanted {
                    first_left = first_left.min(record.offset);
                }
                is_wanted && (is_new || self.options.from_beginning)
            });

            let Routing { records, obstacle } = self.route(&batch).await?;
            let end = obstacle.map_or(last + 1, |(offset, _)| offset);
            progress.advance(first.min(first_left));
            progress.begin(
                self.connector
                    .clone()
                    .map_or(Scope::Queue, Scope::Connector),
                first..end,
            );
            if !records.is_empty() {
                self.commit(at, &progress).await?;
                self.send(&records).await?;
            }

            progress.finish();
            progress.advance(end.min(first_left));
            self.commit(at, &progress).await?;
            if let Some((offset, obstacle)) = obstacle {
                return Err(Error::NotReplayable {
                    partition: at.clone(),
                    offset,
                    obstacle,
                });
            }
        }
    }

    async fn route<'a>(
        &mut self,
        batch: &'a [ConsumedRecord],
    ) -> Result<Routing<'a>, client::Error> {
        let mut records = Vec::with_capacity(batch.len());
        for record in batch {
            let headers = headers_of(record);
            let mut destination = match (&self.options.destination, origin(record, &headers)) {
                // In a topic that the user has chosen, the headers of applications stay.
                (Some(topic), _) if !is_truncated(&headers) => Destination {
                    topic: topic.clone(),
                    partition: None,
                    context: PLATFORM_CONTEXT,
                },
                (_, Ok(origin)) => origin,
                (_, Err(_)) if self.options.skip_not_replayable => {
                    self.report.skipped += 1;
                    continue;
                }
                (_, Err(obstacle)) => {
                    return Ok(Routing {
                        records,
                        obstacle: Some((record.offset, obstacle)),
                    });
                }
            };

            let count = self.partition_count(&destination.topic).await?;
            destination.partition = destination
                .partition
                .filter(|partition| (*partition as usize) < count);
            records.push((destination, record));
        }

        Ok(Routing {
            records,
            obstacle: None,
        })
    }

    async fn partition_count(&mut self, topic: &str) -> Result<usize, client::Error> {
        if let Some(count) = self.partition_counts.get(topic) {
            return Ok(*count);
        }
        let count = self.admin.describe_topic(topic).await?.partitions.len();
        self.partition_counts.insert(topic.to_owned(), count);
        Ok(count)
    }

    /// Sends records, waits until all are acknowledged, and counts them. A dry run only counts.
    async fn send(
        &mut self,
        routed: &[(Destination, &ConsumedRecord)],
    ) -> Result<(), client::Error> {
        let mut deliveries = Vec::with_capacity(routed.len());
        let to_send = if self.options.dry_run { &[] } else { routed };

        for (destination, record) in to_send {
            let headers = record.headers.iter().filter(|header| {
                self.options.keep_headers || !has_prefix(&header.key, destination.context)
            });
            let headers: Vec<_> = headers
                .map(|header| Header {
                    key: &header.key,
                    value: header.value.as_deref(),
                })
                .collect();
            let copy = Record {
                topic: &destination.topic,
                partition: destination.partition,
                timestamp: (record.timestamp >= 0).then_some(record.timestamp),
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers: &headers,
            };
            deliveries.push(self.producer.send(copy).await?);
        }

        for delivery in deliveries {
            delivery.wait().await?;
        }
        for (destination, _) in routed {
            *self
                .report
                .sent
                .entry(destination.topic.clone())
                .or_default() += 1;
        }
        Ok(())
    }

    /// Commits how far a partition has been replayed.
    async fn commit(&self, at: &TopicPartition, progress: &Progress) -> Result<(), client::Error> {
        if self.options.dry_run {
            return Ok(());
        }
        let offsets = [(at.clone(), progress.to_committed())].into();
        self.admin.alter_group_offsets(GROUP, &offsets).await.only()
    }
}

fn headers_of(record: &ConsumedRecord) -> Vec<headers::Header<'_>> {
    let headers = record.headers.iter();
    headers
        .map(|header| (&header.key[..], header.value.as_deref()))
        .collect()
}

fn connector_of(record: &ConsumedRecord) -> Option<&str> {
    let mut headers = record.headers.iter();
    let found = headers.rfind(|header| header.key == "__connect.errors.connector.name")?;
    str::from_utf8(found.value.as_deref()?).ok()
}

/// Returns where a record came from, or why it cannot go back there.
fn origin(
    record: &ConsumedRecord,
    headers: &[headers::Header<'_>],
) -> Result<Destination, Obstacle> {
    let letter = match DeadLetter::read(headers) {
        Some(letter) => letter,
        None if is_truncated(headers) => return Err(Obstacle::Truncated),
        None => return Err(Obstacle::NoOrigin),
    };

    let content = Content {
        has_key: record.key.is_some(),
        has_value: record.value.is_some(),
    };
    if let Some(obstacle) = letter.obstacle(&record.at.topic, content) {
        return Err(obstacle);
    }

    Ok(Destination {
        topic: letter.topic.to_owned(),
        partition: letter.partition(),
        context: letter.context(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::consumer::{ConsumedHeader, TimestampType};

    fn record(headers: &[(&str, &str)]) -> ConsumedRecord {
        let header = |(key, value): &(&str, &str)| ConsumedHeader {
            key: format!("__connect.errors.{key}").into(),
            value: Some((*value).to_owned().into()),
        };
        ConsumedRecord {
            at: TopicPartition::new("dlq", 0),
            offset: 0,
            leader_epoch: None,
            timestamp: -1,
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: None,
            headers: headers.iter().map(header).collect(),
        }
    }

    #[test]
    fn headers_name_the_origin() {
        let origin = |record: &ConsumedRecord| origin(record, &headers_of(record));
        let to = |partition| {
            Ok(Destination {
                topic: "orders".to_owned(),
                partition,
                context: PLATFORM_CONTEXT,
            })
        };
        let topic = ("topic", "orders");

        for (headers, expected) in [
            (
                &[
                    topic,
                    ("partition", "2"),
                    ("offset", "7"),
                    ("stage", "TASK_PUT"),
                ][..],
                to(Some(2)),
            ),
            // A record that failed twice has two of each header.
            (&[("topic", "old"), topic, ("offset", "7")][..], to(None)),
            (
                &[
                    topic,
                    ("partition", "-1"),
                    ("offset", "-1"),
                    ("stage", "KAFKA_PRODUCE"),
                ][..],
                to(None),
            ),
            (
                &[
                    topic,
                    ("partition", "-1"),
                    ("offset", "-1"),
                    ("stage", "TRANSFORMATION"),
                ][..],
                Err(Obstacle::UnfinishedSourceRecord),
            ),
            (&[][..], Err(Obstacle::NoOrigin)),
        ] {
            assert_eq!(origin(&record(headers)), expected, "{headers:?}");
        }

        let mut truncated = record(&[topic, ("offset", "7")]);
        truncated.headers.push(ConsumedHeader {
            key: "mainstem.errors.left.out".into(),
            value: None,
        });
        assert_eq!(origin(&truncated), Err(Obstacle::Truncated));
    }

    #[tokio::test]
    async fn unreadable_progress_needs_a_decision() {
        let broker = testkit::TestBroker::start();
        let mut wire = broker.connect();
        wire.create("dlq", 1);
        wire.create("out", 1);
        wire.append("dlq", 0, &["a", "b", "c"]);

        let cluster = Cluster::connect(broker.address().to_string().as_str())
            .await
            .unwrap();
        let damaged = client::admin::CommittedOffset {
            offset: 1,
            leader_epoch: -1,
            metadata: "{".to_owned(),
        };
        let offsets = [(TopicPartition::new("dlq", 0), damaged)].into();
        Admin::new(&cluster)
            .alter_group_offsets(GROUP, &offsets)
            .await
            .only()
            .unwrap();

        let prepare = |in_doubt| {
            let options = Options {
                queue: "dlq".to_owned(),
                destination: Some("out".to_owned()),
                in_doubt,
                ..Options::default()
            };
            Replay::prepare(&cluster, producer::Config::default(), options)
        };
        assert!(matches!(
            prepare(None).await,
            Err(Error::Interrupted {
                first: 1,
                last: 2,
                ..
            })
        ));
        assert_eq!(
            prepare(Some(InDoubt::Send))
                .await
                .unwrap()
                .run()
                .await
                .0
                .sent["out"],
            2
        );
        assert!(prepare(None).await.is_ok());
    }
}
