//! Reads the committed records of a topic up to fixed offsets.
use super::{pushdown::StreamBounds, topic_ends::TopicEnds};
use client::{
    Consumer, TopicPartition,
    admin::IsolationLevel,
    consumer::{Config, End, FetchedBatch, OnOutOfRange, Start},
};
use sql_runtime::cluster::{interface::ClusterError, kafka::partitions_of};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const PREFETCH_BYTES: u64 = 4 << 20;
const MIN_PREFETCH_BYTES: u64 = 256 << 10;
/// For the size of fetches.
const GUESSED_RECORD_BYTES: u64 = 1 << 10;
/// A scan that took longer checks at its end that the topic is still the same.
const LONG_SCAN: Duration = Duration::from_millis(100);

/// If retention deletes records before they are read, that is an error.
pub(super) struct TopicRead {
    client: client::Cluster,
    consumer: Consumer,
    topic_id: String,
    /// The first offset not to read, for each partition that is not finished.
    ends: BTreeMap<TopicPartition, i64>,
    started: Instant,
    pub buffer_bytes: usize,
}

impl TopicRead {
    pub(super) async fn open(
        client: &client::Cluster,
        topic: &TopicEnds,
        bounds: &StreamBounds,
        limit: Option<u64>,
    ) -> Result<Self, ClusterError> {
        let first = *bounds.offsets.start();
        let mut ends = topic.offsets.clone();
        ends.retain(|at, end| {
            *end = bounds.offsets.end().saturating_add(1).min(*end);
            first < *end && bounds.has_partition(at.partition)
        });

        let records = ends
            .values()
            .fold(0_u64, |sum, end| sum.saturating_add(end.abs_diff(first)));
        let bytes = records
            .min(limit.unwrap_or(u64::MAX))
            .saturating_mul(GUESSED_RECORD_BYTES);
        let buffer_bytes = bytes.clamp(MIN_PREFETCH_BYTES, PREFETCH_BYTES) as usize;
        let config = Config {
            isolation: IsolationLevel::ReadCommitted,
            on_out_of_range: OnOutOfRange::Fail,
            prefetch: buffer_bytes,
            max_bytes: (buffer_bytes / 2) as i32,
            ..Config::default()
        };

        let mut consumer = Consumer::new(client, config);
        let start = bounds.min_time_ms.map_or(Start::Earliest, Start::Timestamp);
        consumer
            .assign(
                &Vec::from_iter(ends.keys().map(|at| (at.clone(), start))),
                End::Latest,
            )
            .await?;
        for (at, position) in consumer.positions() {
            if position.offset < first {
                consumer.seek(&at, first)?;
            }
        }

        Ok(Self {
            client: client.clone(),
            consumer,
            topic_id: topic.id.clone(),
            ends,
            started: Instant::now(),
            buffer_bytes,
        })
    }

    /// Returns the number of offsets that it has yet to return.
    pub(super) fn remaining_offsets(&self) -> u64 {
        let remaining = self
            .ends
            .iter()
            .filter_map(|(at, end)| u64::try_from(end - self.consumer.position(at)?.offset).ok());
        remaining.sum()
    }

    /// Returns the next batch, and the first of its offsets that is not wanted.
    pub(super) async fn next(
        &mut self,
        topic: &str,
    ) -> Result<Option<(FetchedBatch, i64)>, ClusterError> {
        while !self.ends.is_empty() && !self.consumer.is_finished() {
            let Some(batch) = self.consumer.poll(Duration::from_secs(1)).await? else {
                continue;
            };
            let Some(&end) = self.ends.get(&batch.at) else {
                continue;
            };
            if batch.position_behind().offset >= end {
                self.consumer.unassign(&batch.at);
                self.ends.remove(&batch.at);
            }
            return Ok(Some((batch, end)));
        }

        if self.started.elapsed() >= LONG_SCAN
            && Box::pin(partitions_of(&self.client, topic)).await?.0 != self.topic_id
        {
            return Err(ClusterError(format!(
                "the topic '{topic}' was created again while the query read it"
            )));
        }
        Ok(None)
    }
}
