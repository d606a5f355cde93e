//! One round of cleaning for batches that lie in a remote tier. The caller reads and writes them.
use super::{
    Cleaner, CompactionConfig,
    filter::{BatchFilter, Outcome, kind_of},
    key_map::KeyMap,
    retained::{Kind, Rules},
    transactions::Transactions,
};
use crate::{AbortedTransaction, policy::millis};
use base::Offset;
use bytes::Bytes;
use records::Batches;
use std::{collections::HashMap, ops::Range};

/// Takes the dirty batches in [`Self::map`], and then all batches from the oldest on in
/// [`Self::clean`].
///
/// No aborted record is left. No batch stays for its producer's sake, because the tier has
/// snapshots of the producers.
#[derive(Debug)]
pub struct RemoteRound {
    filter: BatchFilter,
    keys: KeyMap,
    /// The offsets whose keys are in the map, or will be.
    dirty: Range<Offset>,
    mapped_transactions: Transactions,
    cleaned_transactions: Transactions,
    has_unread: bool,
    now_ms: i64,
    delete_retention_ms: i64,
}

impl Cleaner {
    /// Begins a round over the batches below `dirty.end`.
    pub fn remote_round(
        &self,
        dirty: Range<Offset>,
        config: &CompactionConfig,
        now_ms: i64,
    ) -> RemoteRound {
        RemoteRound {
            filter: BatchFilter::new(self.hasher),
            keys: KeyMap::new(
                self.limits,
                dirty.start,
                (dirty.end - dirty.start).unsigned_abs(),
            ),
            dirty,
            mapped_transactions: Transactions::default(),
            cleaned_transactions: Transactions::default(),
            has_unread: false,
            now_ms,
            delete_retention_ms: millis(config.delete_retention),
        }
    }
}

impl RemoteRound {
    /// Returns up to where this round cleans. That is less than planned if the memory for keys is
    /// used up.
    pub fn clean_end(&self) -> Offset {
        self.dirty.end
    }

    /// Notes the keys of the next batches. `aborted` has the aborted transactions that overlap
    /// them.
    pub fn map(
        &mut self,
        batches: Bytes,
        aborted: Vec<AbortedTransaction>,
    ) -> Result<(), records::Error> {
        self.mapped_transactions.add(aborted);
        for batch in Batches::new(batches) {
            let batch = batch?;
            let header = batch.header();
            let body = batch.body_slice();
            if kind_of(header, body, &mut self.mapped_transactions) == Kind::Data
                && self.dirty.contains(&header.last_offset())
                && let Some(full_at) =
                    self.filter
                        .map_batch(&mut self.keys, header, body, self.dirty.start)
            {
                self.dirty.end = full_at;
            }
        }
        Ok(())
    }

    /// Returns what stays of the next batches.
    pub fn clean(
        &mut self,
        batches: Bytes,
        aborted: Vec<AbortedTransaction>,
    ) -> Result<Vec<Bytes>, records::Error> {
        self.cleaned_transactions.add(aborted);
        let rules = Rules {
            keys: &self.keys,
            mapped_end: self.dirty.end,
            cleanable_end: Offset::NONE,
            now_ms: self.now_ms,
            delete_retention_ms: self.delete_retention_ms,
            keeps_deletions: false,
            last_batches: HashMap::new(),
        };

        let mut kept = Vec::new();
        for batch in Batches::new(batches) {
            let batch = batch?;
            let kind = kind_of(
                batch.header(),
                batch.body_slice(),
                &mut self.cleaned_transactions,
            );
            let outcome = self.filter.clean(
                batch.header(),
                batch.body_slice(),
                kind,
                &rules,
                self.has_unread,
            );
            self.has_unread |= outcome.is_err();
            match outcome {
                Ok(Outcome::Emptied | Outcome::Removed) => {}
                Ok(Outcome::Rewritten(batch)) => kept.push(batch.into_bytes()),
                Ok(Outcome::Unchanged) | Err(_) => kept.push(batch.into_bytes()),
            }
        }
        Ok(kept)
    }
}
