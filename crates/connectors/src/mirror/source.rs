//! Reads partitions of the source, and writes an offset sync when the worker says where their records have landed.

use super::{
    clusters::{self, ClientType, Side},
    names::ReplicationPolicy,
    records::{self, RUN_START},
    translation::{Run, RunTracker},
};
use crate::kafka::{self, failure};
use client::{
    ByteCount, Consumer, Producer, TopicPartition,
    admin::IsolationLevel,
    consumer::{self, ConsumedRecord, End, FetchedBatch, OnOutOfRange, Start},
    producer::{self, Delivery},
};
use connect_api::{
    Error, Result,
    config_def::Config,
    connector::{SourceTask, Step},
    payload,
    record::{Header, Record, SourceOffsets, SourcePartition, SourceRecord, WrittenRecord, document},
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

/// The setting of a task with its partitions.
pub(super) const ASSIGNED: &str = "task.assigned.partitions";
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
const LAG_REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// A poll takes no further batch beyond this many records.
const MAX_RECORDS: usize = 2000;

struct Partition {
    source: SourcePartition,
    remote_topic: Arc<str>,
    /// The offset behind the last record that was returned.
    next: Option<i64>,
    lag: i64,
    runs: RunTracker,
}

pub(super) struct Task {
    config: Config,
    partitions: BTreeMap<TopicPartition, Partition>,
    consumer: Option<Consumer>,
    /// Partitions that the consumer must still be given.
    unassigned: Vec<(TopicPartition, Start)>,
    /// `auto.offset.reset`, if it was set.
    reset: OnOutOfRange,
    /// What the last poll could not pass on, because it had records to return.
    error: Option<Error>,
    syncs: Option<OffsetSyncs>,
    reported_lag: (Instant, i64),
}

struct OffsetSyncs {
    topic: String,
    producer: Option<Producer>,
    max_lag: i64,
    deliveries: VecDeque<Delivery>,
    last_round: Instant,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let policy = ReplicationPolicy::new(config);
        let partition = |name: &str| {
            let (topic, index) = name.rsplit_once('-')?;
            let at = TopicPartition::new(topic, index.parse().ok()?);
            let source = document([
                ("cluster", policy.source.as_str().into()),
                ("topic", topic.into()),
                ("partition", at.partition.into()),
            ]);
            let remote_topic = policy.remote_topic(topic).into();
            Some((
                at,
                Partition {
                    source: Arc::new(source),
                    remote_topic,
                    next: None,
                    lag: 0,
                    runs: RunTracker::default(),
                },
            ))
        };
        let assigned = config.settings().get(ASSIGNED).map_or("", String::as_str).split_terminator(',');
        let partitions = assigned
            .map(|name| partition(name).ok_or_else(|| Error::new(format!("`{name}` is no partition"))));
        let syncs = config.boolean("emit.offset-syncs.enabled").then(|| OffsetSyncs {
            topic: policy.offset_syncs_topic(Side::of_offset_syncs(config) == Side::Source),
            producer: None,
            max_lag: config.int("offset.lag.max"),
            deliveries: VecDeque::new(),
            last_round: Instant::now(),
        });
        Ok(Self {
            config: config.clone(),
            partitions: partitions.collect::<Result<_>>()?,
            consumer: None,
            unassigned: Vec::new(),
            reset: OnOutOfRange::Fail,
            error: None,
            syncs,
            reported_lag: (Instant::now(), -1),
        })
    }

    async fn connect(&mut self) -> Result<()> {
        if let Some(syncs) = &mut self.syncs {
            let settings =
                clusters::settings(&self.config, Side::of_offset_syncs(&self.config), ClientType::Producer)?;
            syncs.producer = Some(kafka::producer(&settings).await?);
        }
        let settings = clusters::settings(&self.config, Side::Source, ClientType::Consumer)?;
        // An aborted record would become a visible one in the target.
        let (isolation, on_out_of_range) = (IsolationLevel::ReadCommitted, OnOutOfRange::Fail);
        let (cluster, config) =
            kafka::consumer(&settings, consumer::Config { isolation, on_out_of_range, ..<_>::default() })
                .await?;
        self.reset = config.on_out_of_range;
        let first = self.reset.start(SystemTime::now()).unwrap_or(Start::Earliest);
        self.unassigned = self
            .partitions
            .iter()
            .map(|(at, it)| (at.clone(), it.next.map_or(first, Start::Offset)))
            .collect();
        self.consumer = Some(Consumer::new(&cluster, consumer::Config { on_out_of_range, ..config }));
        Ok(())
    }

    async fn fetch(&mut self, timeout: Duration) -> Result<Option<FetchedBatch>> {
        let consumer = self.consumer.as_mut().expect("the task has connected");
        let fetched = async {
            if !self.unassigned.is_empty() {
                consumer.assign(&self.unassigned, End::Never).await?;
                self.unassigned.clear();
            }
            consumer.poll(timeout).await
        };
        match fetched.await {
            Err(client::Error::OffsetOutOfRange { partition, offset, earliest, latest }) => {
                let gap = format!(
                    "the next offset to copy from {partition} is {offset}, but the source has {earliest} to {latest}"
                );
                let at = self.partitions.keys().find(|at| at.to_string() == partition);
                let (Some(start), Some(at)) = (self.reset.start(SystemTime::now()), at) else {
                    return Err(Error::new(format!(
                        "{gap}: records were deleted before they were copied, or the topic was created again; \
                         set consumer.auto.offset.reset=earliest to go on"
                    )));
                };
                tracing::warn!("{gap}; going on as auto.offset.reset says");
                consumer.unassign(at);
                self.unassigned.retain(|(other, _)| other != at);
                self.unassigned.push((at.clone(), start));
                Ok(None)
            }
            // The connector takes the topic away when it next looks at the source. Until then the others go on.
            Err(client::Error::UnknownTopic(topic)) => {
                tracing::warn!(topic, "the source no longer has the topic");
                self.partitions
                    .extract_if(.., |at, _| *at.topic == topic)
                    .for_each(|(at, _)| consumer.unassign(&at));
                self.unassigned.retain(|(at, _)| *at.topic != topic);
                Ok(None)
            }
            fetched => fetched.map_err(|error| failure("read the source", error)),
        }
    }

    fn add(&mut self, batch: FetchedBatch, records: &mut Vec<SourceRecord>) -> Result<u64> {
        let Some(partition) = self.partitions.get_mut(&batch.at) else { return Ok(0) };
        partition.lag = (batch.high_watermark - batch.position_behind().offset).max(0);
        let mut bytes = 0;
        for record in batch.into_records() {
            let record = record.map_err(|error| Error::new("cannot read the source").because(error))?;
            bytes +=
                [&record.key, &record.value].into_iter().flatten().map(|it| it.len() as u64).sum::<u64>();
            partition.next = Some(record.offset + 1);
            records.push(copy(partition, record));
        }
        Ok(bytes)
    }

    async fn read(&mut self, room: ByteCount, records: &mut Vec<SourceRecord>) -> Result<()> {
        let (mut timeout, mut bytes) = (POLL_TIMEOUT, 0);
        while let Some(batch) = self.fetch(timeout).await? {
            (timeout, bytes) = (Duration::ZERO, bytes + self.add(batch, records)?);
            if bytes >= room.0 || records.len() >= MAX_RECORDS {
                break;
            }
        }
        Ok(())
    }

    /// Writes the runs that have at least `min_records` since their last sync.
    async fn sync(&mut self, min_records: i64) -> Result<()> {
        let Some(syncs) = &mut self.syncs else { return Ok(()) };
        for (at, partition) in &mut self.partitions {
            if let Some(run) = partition.runs.take(min_records) {
                syncs.send(at, run).await?;
            }
        }
        while let Some(outcome) = syncs.deliveries.front().and_then(Delivery::outcome) {
            outcome.map_err(|error| Error::new("cannot write an offset sync").because(error))?;
            syncs.deliveries.pop_front();
        }
        Ok(())
    }

    fn report_lag(&mut self) {
        let lag = self.partitions.values().map(|partition| partition.lag).sum();
        if self.reported_lag.0.elapsed() >= LAG_REPORT_INTERVAL {
            if lag != self.reported_lag.1 {
                tracing::info!(
                    partitions = self.partitions.len(),
                    lag,
                    "offsets of the source that are not read yet"
                );
            }
            self.reported_lag = (Instant::now(), lag);
        }
    }
}

fn copy(partition: &Partition, record: ConsumedRecord) -> SourceRecord {
    let header = |it: consumer::ConsumedHeader| Header {
        key: (*String::from_utf8_lossy(&it.key)).into(),
        value: payload::raw(it.value),
    };
    SourceRecord {
        record: Record {
            topic: partition.remote_topic.clone(),
            partition: Some(record.at.partition),
            offset: None,
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            key: payload::raw(record.key),
            value: payload::raw(record.value),
            headers: record.headers.into_iter().map(header).collect(),
        },
        partition: partition.source.clone(),
        offset: Some(document([("offset", record.offset.into())])),
    }
}

impl OffsetSyncs {
    async fn send(&mut self, at: &TopicPartition, run: Run) -> Result<()> {
        let Some(producer) = &self.producer else { return Ok(()) };
        let ([key, value], first) = (records::offset_sync(at, run), run.first.to_be_bytes());
        let headers = [producer::Header { key: RUN_START, value: Some(&first) }];
        let (key, value) = (Some(&key[..]), Some(&value[..]));
        let record = producer::Record {
            topic: &self.topic,
            partition: Some(0),
            timestamp: None,
            key,
            value,
            headers: &headers,
        };
        let delivery = producer
            .send(record)
            .await
            .map_err(|error| Error::new("cannot write an offset sync").because(error))?;
        self.deliveries.push_back(delivery);
        Ok(())
    }
}

impl SourceTask for Task {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        for partition in self.partitions.values_mut() {
            let last = from.get(&partition.source).and_then(|offset| offset.get("offset")?.as_i64());
            partition.next = last.filter(|last| *last >= 0).map(|last| last.saturating_add(1));
        }
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            self.error.take().map_or(Ok(()), Err)?;
            if self.consumer.is_none() {
                self.connect().await?;
            }
            if let Some(syncs) =
                self.syncs.as_mut().filter(|syncs| syncs.last_round.elapsed() >= SYNC_INTERVAL)
            {
                syncs.last_round = Instant::now();
                self.sync(0).await?;
            }
            let mut records = Vec::new();
            self.error = self.read(room, &mut records).await.err();
            self.report_lag();
            Ok(records)
        })
    }

    /// Passes the markers at the end of a partition. Otherwise their deletion would look like a gap.
    fn take_positions(&mut self) -> SourceOffsets {
        let mut passed = SourceOffsets::new();
        // After an error, the consumer can be behind records that were not returned.
        let Some(consumer) = self.consumer.as_ref().filter(|_| self.error.is_none()) else { return passed };
        for (at, position) in consumer.positions() {
            let Some(partition) = self.partitions.get_mut(&at) else { continue };
            if partition.next.is_some_and(|next| next < position.offset) {
                partition.lag = (partition.lag - (position.offset - partition.next.unwrap_or(0))).max(0);
                partition.next = Some(position.offset);
                passed.insert(partition.source.clone(), document([("offset", (position.offset - 1).into())]));
            }
        }
        passed
    }

    fn wants_written_records(&self) -> bool {
        self.syncs.is_some()
    }

    fn written<'a>(&'a mut self, records: &'a [WrittenRecord]) -> Step<'a, Result<()>> {
        Box::pin(async move {
            let Some(syncs) = &mut self.syncs else { return Ok(()) };
            for records in records.chunk_by(|a, b| Arc::ptr_eq(&a.source_partition, &b.source_partition)) {
                let topic = records[0].source_partition.get("topic").and_then(|topic| topic.as_str());
                let at = TopicPartition::new(topic.unwrap_or_default(), records[0].at.partition);
                // A transformation can send records elsewhere, where their offsets mean nothing for a group.
                let Some(partition) =
                    self.partitions.get_mut(&at).filter(|it| it.source == records[0].source_partition)
                else {
                    continue;
                };
                for record in records
                    .iter()
                    .filter(|it| it.at.topic == partition.remote_topic && it.at.partition == at.partition)
                {
                    let upstream =
                        record.source_offset.as_ref().and_then(|offset| offset.get("offset")?.as_i64());
                    let (Some(upstream), Some(downstream)) = (upstream, record.offset) else { continue };
                    if let Some(run) = partition.runs.record(upstream, downstream, syncs.max_lag) {
                        syncs.send(&at, run).await?;
                    }
                }
                if let Some(run) = partition.runs.take(syncs.max_lag) {
                    syncs.send(&at, run).await?;
                }
            }
            Ok(())
        })
    }

    /// Records before a committed position are not read again, so their syncs must not wait.
    fn delivered<'a>(&'a mut self, _: &'a SourceOffsets) -> Step<'a, Result<()>> {
        Box::pin(self.sync(0))
    }
}
