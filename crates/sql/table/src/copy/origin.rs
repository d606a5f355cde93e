//! Names the definition and the log of a copy, so that it is never continued with others.
use crate::{Result, TopicIdentity, log::Log, log_id};
use client::{
    Admin, Cluster, OnUnknownTopic, TopicPartition,
    admin::{IsolationLevel::ReadCommitted, OffsetSpec},
    consumer::ConsumedRecord,
    restores::{highest_epoch, restores_between},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// What a copy is made from.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// All that decides which entry a record becomes.
    pub definition: String,
    /// The topic with the records.
    pub topic: TopicIdentity,
    /// The log start offset of each partition. A copy must not hide that records were deleted.
    pub starts: Vec<i64>,
    /// The highest of the topic. It tells a restored cluster, which gives out offsets again.
    leader_epoch: i32,
    /// By partition. They tell a log that has lost its end, and has got other records since.
    last_records: BTreeMap<i32, RecordMark>,
}

/// Recognizes a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordMark {
    partition: i32,
    offset: i64,
    timestamp: i64,
    value_hash: Option<u64>,
}

impl Origin {
    /// Asks the brokers for the origin of a copy that begins now.
    pub async fn look_up(cluster: &Cluster, topic: &str, definition: String) -> Result<Self> {
        let found = cluster.fresh_topic(topic, OnUnknownTopic::Fail).await?;
        let partitions = found
            .partitions
            .iter()
            .map(|it| TopicPartition::new(topic, it.index));
        let requested = partitions.map(|at| (at, OffsetSpec::Earliest)).collect();

        let mut starts = BTreeMap::new();
        for (at, listed) in Admin::new(cluster)
            .list_offsets(&requested, ReadCommitted)
            .await
        {
            starts.insert(at, listed?.offset.unwrap_or(0));
        }

        Ok(Self {
            definition,
            topic: TopicIdentity {
                name: topic.to_owned(),
                id: log_id::of(&found),
            },
            starts: starts.into_values().collect(),
            leader_epoch: highest_epoch(&found),
            last_records: BTreeMap::new(),
        })
    }

    /// Returns the offset after the last record that the copy has of a partition, or else 0. A later
    /// run goes on there, because whatever followed that record has not been compared.
    pub fn next_offset(&self, partition: i32) -> i64 {
        self.last_records
            .get(&partition)
            .map_or(0, |it| it.offset + 1)
    }

    pub(super) fn advance(&mut self, last: RecordMark) {
        self.last_records.insert(last.partition, last);
    }

    /// Whether the log has only grown since. If compaction has removed one of the last records, that
    /// cannot be told, and the answer is no.
    pub(super) async fn leads_to(&self, present: &Self, cluster: &Cluster) -> Result<bool> {
        let mut is_same = self.definition == present.definition
            && self.topic == present.topic
            && self.starts == present.starts
            && restores_between(self.leader_epoch, present.leader_epoch) == 0;

        for mark in self.last_records.values() {
            let log = Log {
                partition: mark.partition,
                ..Log::new(cluster, &self.topic)
            };
            is_same = is_same && mark.is_in(&log).await?;
        }
        Ok(is_same)
    }
}

impl RecordMark {
    /// Returns the mark of the record with these parts.
    pub fn new(partition: i32, offset: i64, timestamp: i64, value: Option<&[u8]>) -> Self {
        Self {
            partition,
            offset,
            timestamp,
            value_hash: value.map(xxh3_64),
        }
    }

    /// Returns the mark of a record.
    pub fn of(record: &ConsumedRecord) -> Self {
        let value = record.value.as_deref();
        Self::new(record.at.partition, record.offset, record.timestamp, value)
    }

    async fn is_in(&self, log: &Log) -> Result<bool> {
        let mut is_found = false;
        let compare = |records: &[ConsumedRecord]| {
            is_found |= records.iter().any(|it| Self::of(it) == *self);
            Ok(())
        };

        let mut position = self.offset;
        let end = log.end(ReadCommitted).await?.min(self.offset + 1);
        log.read(&mut position, end, compare).await?;
        Ok(is_found)
    }
}
