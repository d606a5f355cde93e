//! Writes the offset syncs of a task, which say where its records have landed.

use super::{
    clusters::{self, ClientType, Side},
    names::ReplicationPolicy,
    records::{self, RUN_START},
    translation::{Run, RunTracker},
};
use client::{
    Producer, TopicPartition,
    producer::{self, Delivery},
};
use connect_api::{Error, Result, config_def::Config, record::WrittenRecord};
use connector_support::kafka;
use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

const INTERVAL: Duration = Duration::from_secs(1);
const DELIVERY_WAIT: Duration = Duration::from_secs(3);

pub(super) struct OffsetSyncs {
    topic: String,
    producer: Option<Producer>,
    max_lag: i64,
    runs: BTreeMap<TopicPartition, RunTracker>,
    deliveries: VecDeque<Delivery>,
    last_flush: Instant,
    /// Whether no sync has arrived since a wait timed out. Records are then copied without waiting.
    is_stalled: bool,
}

impl OffsetSyncs {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            topic: ReplicationPolicy::new(config)
                .offset_syncs_topic(Side::of_offset_syncs(config) == Side::Source),
            producer: None,
            max_lag: config.int("offset.lag.max"),
            runs: BTreeMap::new(),
            deliveries: VecDeque::new(),
            last_flush: Instant::now(),
            is_stalled: false,
        }
    }

    /// Connects the first time, and flushes when that is due.
    pub(super) async fn tick(&mut self, config: &Config) -> Result<()> {
        if self.producer.is_none() {
            let settings =
                clusters::settings(config, Side::of_offset_syncs(config), ClientType::Producer)?;
            self.producer = Some(kafka::producer(&settings).await?);
        }
        if self.last_flush.elapsed() >= INTERVAL {
            self.flush().await
        } else {
            Ok(())
        }
    }

    /// Notes the records of a partition. A transformation can send some elsewhere, where their
    /// offsets mean nothing for a group.
    pub(super) async fn note(
        &mut self,
        at: &TopicPartition,
        remote: &TopicPartition,
        records: &[WrittenRecord],
    ) -> Result<()> {
        let runs = self.runs.entry(at.clone()).or_default();
        let mut due = Vec::new();
        for record in records.iter().filter(|record| record.at == *remote) {
            let upstream = record
                .source_offset
                .as_ref()
                .and_then(|offset| offset.get("offset")?.as_i64());
            let (Some(upstream), Some(downstream)) = (upstream, record.offset) else {
                continue;
            };
            due.extend(runs.record(upstream, downstream, self.max_lag));
        }

        due.extend(runs.take(self.max_lag));
        for run in due {
            self.send(at, run).await?;
        }
        Ok(())
    }

    /// Flushes, and waits for the delivery. A task that stops is dropped right after its last
    /// commit, and its producer with it.
    pub(super) async fn deliver(&mut self) -> Result<()> {
        self.flush().await?;
        if let Some(producer) = self.producer.as_ref().filter(|_| !self.is_stalled) {
            match tokio::time::timeout(DELIVERY_WAIT, producer.flush()).await {
                Ok(flushed) => flushed.map_err(not_written)?,
                Err(_) => {
                    tracing::warn!(
                        topic = self.topic,
                        "offset syncs are not written yet; without them, groups read records again"
                    );
                    self.is_stalled = true;
                }
            }
        }
        Ok(())
    }

    /// Sends the runs that have grown since their last sync.
    async fn flush(&mut self) -> Result<()> {
        self.last_flush = Instant::now();
        let due: Vec<_> = self
            .runs
            .iter_mut()
            .filter_map(|(at, runs)| runs.take(0).map(|run| (at.clone(), run)))
            .collect();
        for (at, run) in due {
            self.send(&at, run).await?;
        }
        while let Some(outcome) = self.deliveries.front().and_then(Delivery::outcome) {
            outcome.map_err(not_written)?;
            self.deliveries.pop_front();
            self.is_stalled = false;
        }
        Ok(())
    }

    async fn send(&mut self, at: &TopicPartition, run: Run) -> Result<()> {
        let Some(producer) = &self.producer else {
            return Ok(());
        };
        let [key, value] = records::offset_sync(at, run);
        let first = run.first.to_be_bytes();
        let headers = [producer::Header {
            key: RUN_START,
            value: Some(&first),
        }];
        let key = Some(&key[..]);
        let value = Some(&value[..]);
        let record = producer::Record {
            topic: &self.topic,
            partition: Some(0),
            timestamp: None,
            key,
            value,
            headers: &headers,
        };

        let delivery = producer.send(record).await.map_err(not_written)?;
        self.deliveries.push_back(delivery);
        Ok(())
    }
}

fn not_written(error: client::Error) -> Error {
    Error::new("cannot write an offset sync").because(error)
}
