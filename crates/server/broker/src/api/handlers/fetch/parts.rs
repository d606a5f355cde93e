//! The results of a fetch so far: one part for each partition, and their totals.
use super::STORAGE_ERROR_FROM_VERSION;
use crate::partitions::fetch_sessions::PartitionKey;
use base::Offset;
use protocol::{ErrorCode, fetch::response::PartitionData};
use replication::Allowance;
use storage::FileRecords;
use tokio::time::Instant;
use wire::RecordBytes;

/// One partition's part of the response.
#[derive(Debug)]
pub(super) struct Part {
    pub data: PartitionData,
    /// Records that the connection sends from their file. `data` then has only their length.
    pub file: Option<FileRecords>,
    /// There are records that the fetcher does not have, or it is a follower that may join the
    /// in-sync replicas.
    pub has_more: bool,
    /// Its records are on their way from the remote tier.
    /// A follower that is about to refuse them also says so.
    pub is_loading: bool,
    /// The response must leave now, even with fewer than `min_bytes`.
    pub is_urgent: bool,
    /// What the replication throttle allowed, if it applies.
    pub allowance: Option<Allowance>,
    /// The size of the records in the bucket, if `data` has extents.
    pub download_bytes: usize,
}

impl Part {
    pub(super) fn new(data: PartitionData) -> Self {
        Self {
            data,
            file: None,
            has_more: false,
            is_loading: false,
            is_urgent: false,
            allowance: None,
            download_bytes: 0,
        }
    }

    /// Returns an error that a client of this version understands.
    pub(super) fn failed(version: i16, key: &PartitionKey, code: ErrorCode) -> Self {
        let code = match code {
            ErrorCode::KAFKA_STORAGE_ERROR if version < STORAGE_ERROR_FROM_VERSION => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            code => code,
        };

        let data = PartitionData {
            partition_index: key.partition,
            error_code: code.0,
            high_watermark: Offset::NONE.0,
            aborted_transactions: None,
            records: Some(RecordBytes::new()),
            ..Default::default()
        };
        Self {
            is_urgent: true,
            ..Self::new(data)
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        ErrorCode(self.data.error_code) != ErrorCode::NONE
    }

    pub(super) fn record_bytes(&self) -> usize {
        self.data.records.as_ref().map_or(0, RecordBytes::len)
    }

    /// The bytes that count for the throttle.
    pub(super) fn throttled_bytes(&self) -> usize {
        self.allowance.map_or(0, |_| self.record_bytes())
    }
}

/// The parts of a fetch. Each has the index of its partition in `AdmittedFetch::wanted`.
#[derive(Debug, Default)]
pub(super) struct Parts {
    pub parts: Vec<Part>,
    /// The size of the records in all parts.
    pub bytes: usize,
    /// Number of urgent parts.
    pub urgent: usize,
    pub throttled_bytes: usize,
    pub download_bytes: usize,
    /// When the throttle releases records that it has held back.
    paused_until: Option<Instant>,
}

impl Parts {
    /// Adds the next part, or replaces one that was [cleared](Self::clear).
    pub(super) fn put(&mut self, index: usize, part: Part) {
        self.bytes += part.record_bytes();
        self.download_bytes += part.download_bytes;
        self.throttled_bytes += part.throttled_bytes();
        if let Some(Allowance::PausedUntil(until)) = part.allowance {
            self.paused_until = Some(until.into());
        }
        self.urgent += usize::from(part.is_urgent);

        match self.parts.get_mut(index) {
            Some(old) => *old = part,
            None => self.parts.push(part),
        }
    }

    /// Drops the records of a part, and takes it out of the totals.
    pub(super) fn clear(&mut self, index: usize) {
        let Some(part) = self.parts.get_mut(index) else {
            return;
        };

        self.bytes -= part.record_bytes();
        self.download_bytes -= std::mem::take(&mut part.download_bytes);
        self.throttled_bytes -= part.throttled_bytes();
        self.urgent -= usize::from(std::mem::take(&mut part.is_urgent));
        part.data.records = Some(RecordBytes::new());
        part.file = None;
    }

    pub(super) fn is_loading(&self) -> bool {
        self.parts.iter().any(|part| part.is_loading)
    }

    /// The time until which a fetch waits for changes.
    pub(super) fn wait_until(&self, deadline: Instant) -> Instant {
        self.paused_until
            .map_or(deadline, |until| until.min(deadline))
    }

    /// Drops all records. Returns the indexes of the parts that had any.
    pub(super) fn release_records(&mut self) -> Vec<usize> {
        if self.bytes == 0 {
            return Vec::new();
        }

        let mut released = Vec::new();
        for index in 0..self.parts.len() {
            if self.parts[index].record_bytes() > 0 {
                self.clear(index);
                released.push(index);
            }
        }
        released
    }
}
