//! The records that a source has written to a partition since its last check.
//!
//! A producer does not learn in which leader epoch a record was written. After an election, an
//! offset beyond the end of the old epoch may be a record that the new leader took, or a lost one
//! whose offset another producer has got. So the task reads its records back, and knows them by their
//! timestamps.

use super::{
    Leader,
    fetch::{Fetched, fetch},
};
use crate::runtime::losses::Tail;
use base::ColdSort;
use client::{Cluster, TopicPartition};
use records::{Batches, DEFAULT_INFLATED_LIMIT, RecordBatch};

/// Beyond this number, every second sample is dropped.
const MAX_SAMPLES: usize = 1024;
const FETCH_BYTES: i32 = 256 << 10;

pub(super) struct RecentRecords {
    /// Its epoch is from the client's metadata, so it can be too low.
    pub(super) tail: Tail,
    /// Whether positions were committed while the leader did not respond.
    pub(super) is_committed: bool,
    /// The same as `tail.end` while the client has known no other epoch.
    pub(super) end_in_first_epoch: i64,
    first_offset: i64,
    count: i64,
    /// The last record of each run with consecutive offsets and one timestamp.
    samples: Vec<Sample>,
}

#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
}

/// What the log of a new leader has of the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Complete,
    Incomplete,
    /// The source may not read its topic.
    Unreadable,
}

impl RecentRecords {
    /// `tail` ends before the first record.
    pub(super) fn new(tail: Tail) -> Self {
        Self {
            first_offset: tail.end,
            end_in_first_epoch: tail.end,
            tail,
            is_committed: false,
            count: 0,
            samples: Vec::new(),
        }
    }

    /// `known_epoch` is asked once for each run.
    pub(super) fn push(&mut self, record: Sample, known_epoch: impl FnOnce() -> Option<i32>) {
        self.tail.end = self.tail.end.max(record.offset + 1);
        self.first_offset = self.first_offset.min(record.offset);
        self.count += 1;

        let continued = self
            .samples
            .pop_if(|last| last.offset + 1 == record.offset && last.timestamp == record.timestamp);
        let is_in_first_epoch = match continued {
            Some(last) => last.offset < self.end_in_first_epoch,
            None => known_epoch() == Some(self.tail.leader_epoch),
        };
        if is_in_first_epoch {
            self.end_in_first_epoch = self.tail.end;
        }

        if self.samples.len() == MAX_SAMPLES {
            self.samples = self.samples.iter().copied().skip(1).step_by(2).collect();
        }
        self.samples.push(record);
    }

    /// Whether the log, which now ends at `log_end`, cannot have all records.
    pub(super) fn exceed(&self, log_end: i64) -> bool {
        let has_reused_offsets = self.count > self.tail.end - self.first_offset;
        log_end < self.tail.end || has_reused_offsets
    }

    /// Looks for the samples in the log. Returns `None` if the leader cannot tell yet. After that,
    /// or if it is cancelled, the next call goes on with the samples that are left.
    pub(super) async fn read_back(
        &mut self,
        cluster: &Cluster,
        at: &TopicPartition,
        leader: &Leader,
    ) -> Option<Presence> {
        self.samples.cold_sort_by(|a, b| b.offset.cmp(&a.offset));

        while let Some(&next) = self.samples.last() {
            match fetch(cluster, at, leader, next.offset, FETCH_BYTES).await? {
                Fetched::Denied => return Some(Presence::Unreadable),
                // Retention has deleted it, which is no loss.
                Fetched::OutOfRange => drop(self.samples.pop()),
                Fetched::Batches(bytes) => {
                    let unchecked = self.samples.len();
                    for batch in Batches::new(bytes) {
                        if self.check_batch(&batch.ok()?)? == Presence::Incomplete {
                            return Some(Presence::Incomplete);
                        }
                    }
                    // The high watermark of a new leader can be behind.
                    if self.samples.len() == unchecked {
                        return None;
                    }
                }
            }
        }
        Some(Presence::Complete)
    }

    /// Removes the samples that a batch has. The one with the lowest offset must come last.
    fn check_batch(&mut self, batch: &RecordBatch) -> Option<Presence> {
        for record in &batch.records(DEFAULT_INFLATED_LIMIT).ok()? {
            let record = record.ok()?;
            self.samples
                .pop_if(|it| it.offset == record.offset.0 && it.timestamp == record.timestamp);
        }

        Some(match self.samples.last() {
            Some(missed) if missed.offset < batch.next_offset().0 => Presence::Incomplete,
            _ => Presence::Complete,
        })
    }
}
