//! Pure: changelog records that wait for the next commit.

use crate::model::record::OutputRecord;
use bytes::Bytes;

/// The records, and the memory that they take.
#[derive(Default)]
pub(super) struct PendingLog {
    records: Vec<OutputRecord>,
    bytes: usize,
}

impl PendingLog {
    pub(super) fn push(&mut self, record: OutputRecord) {
        let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
        self.bytes += size_of::<OutputRecord>() + length(&record.key) + length(&record.value);
        self.records.push(record);
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn take(&mut self) -> Vec<OutputRecord> {
        std::mem::take(self).records
    }
}
