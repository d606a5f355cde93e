//! Hands a writer's last commit to the reader of the same server, which then need not fetch it.
//!
//! It has just what a fetch would return: the records that directly follow a position. A reader that
//! is at another position ignores it, so the loss of one only costs a fetch.
use crate::{Draft, Moment, RowRecord, TableId, copy::RecordMark, journal::PartitionState};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// A commit that all readers can see.
#[derive(Debug)]
pub(crate) struct OwnCommit {
    pub moment: Moment,
    pub moment_offset: i64,
    pub rows: BTreeMap<TableId, OwnRows>,
}

/// All records among some offsets of a table's topic.
#[derive(Debug)]
pub(crate) struct OwnRows {
    /// The end of the table before the commit.
    pub start: i64,
    pub end: i64,
    pub records: Arc<BTreeMap<Bytes, RowRecord>>,
    pub last: RecordMark,
}

impl OwnRows {
    /// Returns `None` if other records lie before or among those of the draft. A reader must see them.
    pub(crate) fn new(
        draft: &Draft,
        before: PartitionState,
        last_offset: i64,
        timestamp: i64,
    ) -> Option<Self> {
        let end = last_offset + 1;
        if end != before.end_of_marker() + draft.records.len() as i64 {
            return None;
        }

        let (_, last) = draft.records.last_key_value()?;
        Some(Self {
            start: before.end,
            end,
            records: Arc::clone(&draft.records),
            last: RecordMark::new(0, last_offset, timestamp, last.value.as_deref()),
        })
    }
}

/// Holds the last commit until the reader takes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnCommitSlot(Arc<Mutex<Option<OwnCommit>>>);

impl OwnCommitSlot {
    pub(crate) fn put(&self, commit: OwnCommit) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(commit);
    }

    pub(crate) fn take(&self) -> Option<OwnCommit> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
