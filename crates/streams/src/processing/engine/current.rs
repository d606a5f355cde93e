//! The record that a task is processing, and the input record that has caused it.

use crate::model::{
    error::ErrorPolicy,
    record::{Decoded, Headers, InputRecord, Origin, RecordOrigin},
    watermark::PARTITION_TIME_HEADER,
};
use bytes::Bytes;
use client::TopicPartition;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct CurrentRecord {
    pub(crate) timestamp: i64,
    pub(crate) headers: Headers,
    /// The partition of `input`. `None` while something else is processed, such as the entry of a
    /// cache.
    pub(crate) partition: Option<TopicPartition>,
    input: Vec<InputRecord>,
    /// The position of the current record in `input` and `decoded`.
    pub(super) index: usize,
    decoded: Vec<Decoded>,
    /// The copy of one input record that caches share, with its index.
    copied: Option<(usize, Arc<InputRecord>)>,
    /// Origin and size of what is processed while there is no `partition`.
    pub(super) carried: Origin,
    carried_size: usize,
    /// The same by index, while a batch of cache entries is processed.
    pub(super) carried_batch: Vec<(Origin, usize)>,
    /// The position of the latest input record, for the deferred results that it has made due.
    pub(super) latest: Origin,
    /// How many rows the latest pack with several has had. 0 before the first.
    pub(crate) rows_per_pack: u64,
}

impl CurrentRecord {
    pub(super) fn begin_batch(
        &mut self,
        partition: TopicPartition,
        input: Vec<InputRecord>,
        decoded: Vec<Decoded>,
    ) {
        (self.partition, self.copied) = (Some(partition), None);
        (self.input, self.decoded) = (input, decoded);
    }

    pub(super) fn end_batch(&mut self) {
        let latest = self.partition.take().zip(self.input.last());
        self.latest = latest.map(|(partition, last)| RecordOrigin {
            partition,
            offset: last.offset,
            record: None,
        });
        self.input.clear();
    }

    /// Makes one row of a pack the input record, so that a dead letter has only that row.
    #[inline]
    pub(crate) fn begin_part(
        &mut self,
        offset: i64,
        timestamp: i64,
        row: Bytes,
        headers: &Headers,
    ) {
        self.index = self.input.len();
        self.input.push(InputRecord {
            offset,
            timestamp,
            key: None,
            value: Some(row),
            headers: headers.clone(),
        });
    }

    /// Forgets so many rows, which all operators have processed.
    pub(crate) fn end_parts(&mut self, count: usize) {
        self.input.truncate(self.input.len() - count);
        self.rows_per_pack = count as u64;
        self.copied = None;
    }

    /// Continues with something that an earlier input record has caused.
    pub(crate) fn carry(&mut self, origin: Origin, size: usize) {
        (self.carried, self.carried_size) = (origin, size);
    }

    #[inline]
    fn carried(&self) -> (&Origin, usize) {
        self.carried_batch
            .get(self.index)
            .map_or((&self.carried, self.carried_size), |(origin, size)| {
                (origin, *size)
            })
    }

    /// The input record, for its source.
    #[inline]
    pub(crate) fn input(&self) -> &InputRecord {
        &self.input[self.index]
    }

    /// The time that the record's source partition had reached, if its writer has found it out of
    /// order.
    pub(super) fn source_time(&self) -> Option<i64> {
        let input = self
            .input
            .get(self.index)
            .filter(|input| input.timestamp == self.timestamp)?;
        Some(i64::from_be_bytes(
            *input.headers.last(PARTITION_TIME_HEADER)?.first_chunk()?,
        ))
    }

    /// Takes the decoded form of the input record, if it was kept.
    #[inline]
    pub(crate) fn take_decoded(&mut self) -> Decoded {
        self.decoded.get_mut(self.index)?.take()
    }

    /// Partition and offset of the input record.
    #[inline]
    pub(crate) fn position(&self) -> Option<(&TopicPartition, i64)> {
        match &self.partition {
            Some(partition) => Some((partition, self.input.get(self.index)?.offset)),
            None => self
                .carried()
                .0
                .as_ref()
                .map(|origin| (&origin.partition, origin.offset)),
        }
    }

    #[inline]
    pub(super) fn origin(&mut self, policy: &ErrorPolicy) -> Origin {
        let Some(partition) = &self.partition else {
            return self.carried().0.clone();
        };
        let input = self.input.get(self.index)?;
        if policy.reads_records() && self.copied.as_ref().is_none_or(|(at, _)| *at != self.index) {
            self.copied = Some((self.index, copy_of(input)));
        }
        let record = self.copied.as_ref().map(|(_, record)| Arc::clone(record));
        Some(RecordOrigin {
            partition: partition.clone(),
            offset: input.offset,
            record,
        })
    }

    /// The size of the input record or cache entry.
    pub(super) fn size(&self) -> usize {
        let input = self
            .partition
            .as_ref()
            .and_then(|_| self.input.get(self.index));
        input.map_or(self.carried().1, InputRecord::size)
    }

    /// Returns as much of the input record as was kept for this policy.
    pub(super) fn for_policy(&self, policy: &ErrorPolicy) -> Option<InputRecord> {
        if self.partition.is_some() {
            return self.input.get(self.index).cloned();
        }
        let RecordOrigin { offset, record, .. } = self.carried().0.as_ref()?;
        let empty = InputRecord {
            offset: *offset,
            timestamp: self.timestamp,
            ..InputRecord::default()
        };
        record
            .as_deref()
            .cloned()
            .or((!policy.reads_records()).then_some(empty))
    }
}

/// A slice would keep the broker's whole response in memory.
fn copy_of(input: &InputRecord) -> Arc<InputRecord> {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let key = copy(&input.key);
    let value = copy(&input.value);
    let headers = input.headers.clone();
    Arc::new(InputRecord {
        key,
        value,
        headers,
        ..*input
    })
}
