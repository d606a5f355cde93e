//! Pure: the partitions of a task, their positions, and what happens at a gap.

use super::{ASSIGNED, monitor::Snapshot};
use crate::{
    names::{Patterns, ReplicationPolicy},
    position::{Gap, History, Position, Sample, source_offset},
};
use base::CollectOrdered;
use client::{
    TopicPartition,
    consumer::{self, ConsumedHeader, ConsumedRecord, FetchedBatch, OnOutOfRange},
};
use connect_api::{
    Error, Result,
    config_def::Config,
    loss::AcceptedLosses,
    payload,
    record::{Document, Header, Record, SourcePartition, SourceRecord, document},
};
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use std::{collections::BTreeMap, sync::Arc};

/// How many gaps an error describes. The log has all.
const MAX_DESCRIBED: usize = 5;

pub(super) type Partitions = BTreeMap<TopicPartition, Partition>;

pub(super) struct Partition {
    pub source: SourcePartition,
    pub remote: TopicPartition,
    /// The offset behind the last record that was returned.
    pub next: Option<i64>,
    pub history: History,
    pub verification: Verification,
    /// The offset behind the last record that is committed in the target.
    pub committed: i64,
    /// Whether its consumers delete what they have processed.
    is_purged: bool,
}

/// Whether the source still has the records before a position.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verification {
    Due,
    Passed,
    Failed,
}

pub(super) fn assigned(config: &Config) -> Result<Partitions> {
    let policy = ReplicationPolicy::new(config);
    let purged = Patterns::purged_topics(config)?;
    let partition = |name: &str| {
        let (topic, index) = name.rsplit_once('-')?;
        let at = TopicPartition::new(topic, index.parse().ok()?);
        let source = [
            ("cluster", policy.source.as_str().into()),
            ("topic", topic.into()),
            ("partition", at.partition.into()),
        ];
        let partition = Partition {
            source: Arc::new(document(source)),
            remote: policy.remote_partition(&at),
            next: None,
            history: History::default(),
            verification: Verification::Due,
            committed: 0,
            is_purged: purged.matches(topic),
        };
        Some((at, partition))
    };

    let names = config
        .settings()
        .get(ASSIGNED)
        .map_or("", String::as_str)
        .split_terminator(',');
    names
        .map(|name| partition(name).ok_or_else(|| Error::new(format!("`{name}` is no partition"))))
        .try_collect_map()
}

/// Forgets the positions that no longer hold, or fails with their loss. Returns how many offsets
/// were deleted unread.
pub(super) fn pass_gaps(
    partitions: &mut Partitions,
    now: &Snapshot,
    accepted: &AcceptedLosses,
    reset: OnOutOfRange,
) -> Result<u64> {
    let mut gaps = Vec::new();
    let mut losses = Vec::new();
    let mut id = String::new();
    let mut deleted = 0;
    for (at, partition) in partitions {
        let (Some(position), Some(log)) = (partition.position(), now.source.get(at)) else {
            continue;
        };
        let gap = position.gap(log, now.target_ids.get(&partition.remote.topic).copied());
        let Some(gap) =
            gap.or((partition.verification == Verification::Failed).then_some(Gap::Diverged))
        else {
            continue;
        };

        let description = gap.describe(at, position.next, log);
        tracing::warn!("{description}");
        if gap == Gap::Deleted {
            deleted += log.start.abs_diff(position.next);
        }

        if !(gap == Gap::Deleted && partition.is_purged) {
            id += &format!(
                "{at} {} {:?} {:?} ",
                position.next, position.history.sample, log.topic_id
            );
            losses.push(description);
        }
        gaps.push(partition);
    }

    if !losses.is_empty() && reset == OnOutOfRange::Fail {
        let more = losses.drain(losses.len().min(MAX_DESCRIBED)..).count();
        losses.extend((more > 0).then(|| format!("{more} more partitions have gaps")));
        losses.push(
            "once that is accepted, all that the source has of such a partition is copied"
                .to_owned(),
        );
        accepted.check(
            &format!("{:x}", checksum(Crc64Nvme, id.as_bytes())),
            &losses.join("; "),
        )?;
    }

    for partition in gaps {
        (partition.next, partition.history, partition.committed) = (None, History::default(), 0);
        partition.verification = Verification::Passed;
    }
    Ok(deleted)
}

impl Partition {
    pub(super) fn position(&self) -> Option<Position> {
        self.next.map(|next| Position {
            next,
            history: self.history,
        })
    }

    /// Appends the copies of a batch, and returns their size.
    pub(super) fn copy(
        &mut self,
        batch: FetchedBatch,
        copies: &mut Vec<SourceRecord>,
    ) -> Result<u64> {
        let mut history = String::new();
        let mut bytes = 0;
        for record in batch.into_records() {
            let record =
                record.map_err(|error| Error::new("cannot read the source").because(error))?;
            if history.is_empty() {
                self.history.leader_epoch = record.leader_epoch;
                self.history.sample = Some(Sample::of(&record));
                history = self.history.to_string();
            }

            bytes += [&record.key, &record.value]
                .into_iter()
                .flatten()
                .map(|it| it.len() as u64)
                .sum::<u64>();
            self.next = Some(record.offset + 1);

            let offset = Some(source_offset(record.offset, &history));
            copies.push(SourceRecord {
                record: self.record(record),
                partition: self.source.clone(),
                offset,
            });
        }
        Ok(bytes)
    }

    fn record(&self, record: ConsumedRecord) -> Record {
        let header = |it: ConsumedHeader| Header {
            key: (*String::from_utf8_lossy(&it.key)).into(),
            value: payload::raw(it.value),
        };
        Record {
            topic: self.remote.topic.clone(),
            partition: Some(self.remote.partition),
            offset: None,
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            key: payload::raw(record.key),
            value: payload::raw(record.value),
            headers: record.headers.into_iter().map(header).collect(),
        }
    }

    /// Moves on without a record, and returns the source offset.
    pub(super) fn advance(&mut self, to: consumer::Position) -> Document {
        (self.next, self.history.leader_epoch) = (Some(to.offset), to.leader_epoch);
        source_offset(to.offset - 1, &self.history.to_string())
    }
}
