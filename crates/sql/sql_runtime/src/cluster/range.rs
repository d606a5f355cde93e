//! Reads the committed records of a topic between two lists of offsets, one for each partition.
use super::kafka::{reader_with, received};
use client::{
    Cluster, Consumer, Error, TopicPartition,
    consumer::{End, OnOutOfRange, Start},
};
use std::{collections::BTreeMap, time::Duration};
use streams::InputRecord;

/// How much a reader fetches ahead.
pub const BUFFER_BYTES: usize = 2 << 20;

/// A position that only passes a transaction marker ends no poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(5);

/// If retention deletes records before they are read, that is an error.
pub struct RangeReader {
    consumer: Consumer,
    /// The first offset not to read, for each partition that is not finished.
    ends: BTreeMap<TopicPartition, i64>,
}

impl RangeReader {
    /// A partition that `starts` lacks was added later, and is read from the offset 0.
    pub async fn open(
        cluster: &Cluster,
        topic: &str,
        starts: &[i64],
        ends: &[i64],
    ) -> Result<Self, Error> {
        let mut reader = Self {
            consumer: reader_with(cluster, BUFFER_BYTES, OnOutOfRange::Fail),
            ends: BTreeMap::new(),
        };

        let mut assignment = Vec::new();
        for (index, &end) in ends.iter().enumerate() {
            let start = starts.get(index).copied().unwrap_or(0);
            if start < end {
                let at = TopicPartition::new(topic, index as i32);
                reader.ends.insert(at.clone(), end);
                assignment.push((at, Start::Offset(start)));
            }
        }

        reader.consumer.assign(&assignment, End::Never).await?;
        Ok(reader)
    }

    /// Returns a partition and its next records, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<(i32, Vec<InputRecord>)>, Error> {
        loop {
            self.forget_finished();
            if self.ends.is_empty() {
                return Ok(None);
            }

            if let Some(batch) = self.consumer.poll(POLL_TIMEOUT).await?
                && let Some(&end) = self.ends.get(&batch.at)
            {
                let partition = batch.at.partition;
                let mut records = Vec::new();
                for record in batch.into_records() {
                    records.push(received(record?).record);
                }
                records.retain(|record| record.offset < end);
                return Ok(Some((partition, records)));
            }
        }
    }

    fn forget_finished(&mut self) {
        self.ends.retain(|at, end| {
            let is_finished = self
                .consumer
                .position(at)
                .is_some_and(|next| next.offset >= *end);
            if is_finished {
                self.consumer.unassign(at);
            }
            !is_finished
        });
    }
}
