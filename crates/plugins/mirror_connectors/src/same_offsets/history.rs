//! Checks that a copy still ends like its source.
//!
//! An unclean election or a restore gives offsets other records. Both replace the end of a log, so
//! it is enough to compare from the copy's last record on.
use super::{
    batches::{CommittedBatches, unreadable},
    requests::{Bound, Leader},
};
use client::{Cluster, ErrorCode};
use connect_api::{Error, Result};
use crc_fast::{CrcAlgorithm::Crc64Nvme, Digest};
use records::{DEFAULT_INFLATED_LIMIT, Record, RecordBatch};
use std::ops::Range;

/// How much longer each step of the search for the last record is than the one before it.
const SEARCH_GROWTH: i64 = 8;

/// A partition on one side of the mirror.
pub(super) struct LogView<'a> {
    cluster: &'a Cluster,
    leader: &'a Leader,
    /// From the log start offset to the high watermark.
    pub offsets: Range<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Fingerprint {
    offset: i64,
    timestamp: i64,
    checksum: u64,
}

impl<'a> LogView<'a> {
    pub(super) async fn open(cluster: &'a Cluster, leader: &'a Leader) -> Result<Self> {
        let start = leader.offset(cluster, Bound::LogStart).await?;
        let end = leader.offset(cluster, Bound::HighWatermark).await?;
        Ok(Self {
            cluster,
            leader,
            offsets: start..end,
        })
    }

    /// Returns an offset at which this copy and its source differ.
    pub(super) async fn divergence(
        &self,
        source: &LogView<'_>,
        is_compacted: bool,
    ) -> Result<Option<i64>> {
        let end = self.offsets.end;
        if source.offsets.end < end {
            // The high watermark of a new leader can be behind, but its log cannot.
            let data = source.leader.fetch(source.cluster, end).await?;
            return match ErrorCode(data.error_code) {
                ErrorCode::OFFSET_OUT_OF_RANGE => Ok(Some(source.offsets.end)),
                _ => Err(not_committed(source.offsets.end)),
            };
        }

        let common = self.offsets.start.max(source.offsets.start)..end;
        let copied = self.last_record(common.clone()).await?;
        if is_compacted {
            // Either side may have removed what the other still has.
            let Some(copied) = copied else {
                return Ok(None);
            };
            let original = source.last_record(copied.offset..copied.offset + 1).await?;
            return Ok(original.filter(|it| *it != copied).map(|it| it.offset));
        }

        let original = source.last_record(common).await?;
        let last = copied.iter().chain(&original).map(|it| it.offset).max();
        Ok(last.filter(|_| copied != original))
    }

    /// Returns the timestamp of the last committed record in a range.
    pub(super) async fn last_timestamp(&self, range: Range<i64>) -> Result<Option<i64>> {
        Ok(self.last_record(range).await?.map(|it| it.timestamp))
    }

    async fn last_record(&self, mut range: Range<i64>) -> Result<Option<Fingerprint>> {
        let mut step = 2;
        while !range.is_empty() {
            let from = range.start.max(range.end.saturating_sub(step));
            if let Some(found) = self.scan(from..range.end).await? {
                return Ok(Some(found));
            }
            range.end = from;
            step = i64::saturating_mul(step, SEARCH_GROWTH);
        }
        Ok(None)
    }

    /// Reads a range forwards, and returns its last committed record.
    async fn scan(&self, mut range: Range<i64>) -> Result<Option<Fingerprint>> {
        let mut last = None;
        while !range.is_empty() {
            let data = self.leader.fetch(self.cluster, range.start).await?;
            let fetched = CommittedBatches::read(data, range.start)?;
            if fetched.next == range.start {
                return Err(not_committed(range.start));
            }
            last = last_in(&fetched.batches, &range)
                .map_err(unreadable)?
                .or(last);
            range.start = fetched.next;
        }
        Ok(last)
    }
}

fn last_in(
    batches: &[RecordBatch],
    range: &Range<i64>,
) -> Result<Option<Fingerprint>, records::Error> {
    for batch in batches
        .iter()
        .rev()
        .filter(|it| it.base_offset.0 < range.end)
    {
        let records = batch.records(DEFAULT_INFLATED_LIMIT)?;
        let mut last = None;
        for record in &records {
            last = Some(record?)
                .filter(|it| range.contains(&it.offset.0))
                .or(last);
        }
        if let Some(record) = last {
            return Ok(Some(fingerprint(&record)));
        }
    }
    Ok(None)
}

fn fingerprint(record: &Record<'_>) -> Fingerprint {
    let mut digest = Digest::new(Crc64Nvme);
    digest.update(record.key.unwrap_or_default());
    digest.update(record.value.unwrap_or_default());
    Fingerprint {
        offset: record.offset.0,
        timestamp: record.timestamp,
        checksum: digest.finalize(),
    }
}

pub(super) fn not_committed(offset: i64) -> Error {
    Error::retriable(format!("offset {offset} is not committed yet"))
}
