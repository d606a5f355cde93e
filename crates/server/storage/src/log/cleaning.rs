//! What the cleaner needs of a log: what there is to clean, and a way to put a clean segment in the
//! place of others.
use super::Log;
use crate::{
    Error,
    cleaner::{DirtySegment, LastBatch, LogFacts, first_dirty},
    names::suffix,
    segment::{Closed, Files},
};
use base::{Offset, ProducerEpoch, ProducerId};
use bytes::Bytes;
use records::{BatchHeader, control::EndTransactionMarker};
use std::{
    collections::HashMap,
    io,
    sync::{
        Arc,
        atomic::{
            AtomicU64,
            Ordering::{AcqRel, Acquire},
        },
    },
};

/// A segment's files in the order in which they get their last names. The log comes first, because
/// recovery takes the segments that a swap file replaces out of the log for as long as there is a
/// `.log.swap`.
const FILES: [&str; 4] = [
    suffix::LOG,
    suffix::INDEX,
    suffix::TIME_INDEX,
    suffix::TXN_INDEX,
];

impl Log {
    /// Returns what `read` returns. If the cleaner replaced a segment meanwhile, `read` is called
    /// again.
    ///
    /// Records and the [aborted transactions](Self::aborted_transactions) among them must be read
    /// in one such call: once aborted records are removed, the log no longer tells that they were
    /// aborted.
    pub fn read_together<T>(&self, mut read: impl FnMut() -> T) -> T {
        loop {
            let removals = self.offsets.removals.load(Acquire);
            if removals % 2 == 1 {
                // Whoever changes the log has the lock until it is done.
                drop(self.writer.lock());
                continue;
            }
            let found = read();
            if self.offsets.removals.load(Acquire) == removals {
                return found;
            }
        }
    }

    pub(crate) fn files(&self) -> &Files {
        &self.files
    }

    /// `checkpoint` is where the last cleaning ended. `with_first_times` costs a read for each
    /// dirty segment, once.
    pub(crate) fn cleaning_facts(
        &self,
        checkpoint: Option<Offset>,
        with_first_times: bool,
    ) -> Result<LogFacts, Error> {
        self.undisturbed(|| {
            let first_dirty =
                first_dirty(checkpoint, self.log_start_offset(), self.log_end_offset());
            let last_stable_offset = self.last_stable_offset();
            let mut clean_bytes = 0;
            let mut dirty = Vec::new();

            // A log that moves has nothing to clean.
            let before = if self.is_moving.load(Acquire) {
                Offset::ZERO
            } else {
                Offset::MAX
            };

            for segment in self.closed_segments(before) {
                if segment.end <= first_dirty {
                    clean_bytes += u64::from(segment.size);
                    continue;
                }

                let largest = segment.largest(&self.files)?;
                let first_timestamp = if with_first_times {
                    segment.first_timestamp(&self.files)?
                } else {
                    None
                };
                dirty.push(DirtySegment {
                    end: segment.end,
                    size: u64::from(segment.size),
                    largest_timestamp: largest
                        .map_or(segment.modified_ms, |largest| largest.timestamp),
                    first_timestamp,
                });
            }

            Ok(LogFacts {
                first_dirty,
                last_stable_offset,
                clean_bytes,
                dirty,
            })
        })
    }

    /// The closed segments that start before an offset, oldest first.
    pub(crate) fn closed_segments(&self, before: Offset) -> Vec<Arc<Closed>> {
        self.view
            .read()
            .closed
            .range(..before)
            .map(|(_, segment)| Arc::clone(segment))
            .collect()
    }

    pub(crate) fn last_batches(&self) -> HashMap<ProducerId, LastBatch> {
        let states = self.producers.lock().sorted();
        let last = |(id, state): (i64, crate::producers::ProducerState)| {
            let last = match state.last_batch() {
                Some(batch) => LastBatch::Data(Offset(batch.last_offset)),
                None => LastBatch::Marker(ProducerEpoch(state.epoch)),
            };
            (ProducerId(id), last)
        };
        states.into_iter().map(last).collect()
    }

    /// The end of a transaction, if a control batch is that. One that cannot be read is none.
    pub(crate) fn read_marker(header: &BatchHeader, body: &[u8]) -> Option<EndTransactionMarker> {
        super::append::read_marker(header, || Bytes::copy_from_slice(body)).unwrap_or_default()
    }

    /// Puts a segment whose files end in `.cleaned` in the place of others. Its files and theirs
    /// are never mixed, whenever the server stops: recovery finishes what has got the names
    /// `.swap`, and removes what has not.
    ///
    /// Returns false if the old segments are no longer what they were, or records were taken back
    /// since `truncations` was read. Then the log is unchanged, and the files are the caller's to
    /// remove.
    pub(crate) fn replace_segments(
        &self,
        old: &[Arc<Closed>],
        new: Closed,
        truncations: u64,
    ) -> Result<bool, Error> {
        // Ahead of the lock, for which this log's producers would wait during the drain.
        let bases = new.base..=old.last().map_or(new.base, |last| last.base);
        let directory = self.directory();
        if directory.wal.has_entries(self.number(), &bases) {
            directory.wal.drain_keeping_spare(directory)?;
        }

        // Segments are neither removed nor truncated meanwhile, and appends go on.
        let flush = self.flush_lock.lock();
        self.check_usable()?;
        if self.truncations() != truncations
            || self.is_moving.load(Acquire)
            || !self.has_unharmed(old)
        {
            return Ok(false);
        }

        if self.is_tiered()
            || self.pinned_from().is_some()
            || old.iter().any(|segment| self.files.is_pinned(segment.base))
        {
            return Ok(false);
        }

        self.leave_write_ahead_log(bases)?;
        self.remove_snapshots_before(new.end);
        self.withdraw_manifest(&flush)?;
        self.prepare_replacement(new.base)?;
        {
            let _writer = self.writer.lock();
            let _at_work = Replacement::begin(&self.offsets.removals);
            self.replace(old, new)?;
        }
        self.sync_names_of_segments()?;
        self.update_manifest(&flush)?;
        Ok(true)
    }

    /// A transaction that is open in such a snapshot may lose its marker to compaction. A replay
    /// from there would never end it.
    fn remove_snapshots_before(&self, end: Offset) {
        let mut writer = self.writer.lock();
        let kept = writer.snapshots.split_off(&end.0);
        std::mem::replace(&mut writer.snapshots, kept)
            .into_iter()
            .for_each(|offset| self.remove_snapshot(Offset(offset)));
    }

    /// From now on, a restart puts the new segment in the place of the old ones.
    pub(super) fn prepare_replacement(&self, base: Offset) -> Result<(), Error> {
        // The log last: without it, nothing is replaced.
        for kind in FILES.iter().rev() {
            self.rename_if_exists(base, kind, suffix::CLEANED, suffix::SWAP)?;
        }
        self.sync_names_of_segments()
    }

    /// To be called with the writer's lock and a [`Replacement`].
    pub(super) fn replace(&self, old: &[Arc<Closed>], new: Closed) -> Result<(), Error> {
        let base = new.base;
        let end = new.end;
        {
            let mut view = self.view.write();
            for segment in old {
                view.closed.remove(&segment.base);
            }
            view.closed.insert(base, Arc::new(new));
        }

        // It may have aborted records that the transaction index no longer tells of.
        self.tail.forget_before(end);
        for segment in old {
            // Who reads one of them has its file open.
            self.files.discard(segment.base, 0)?;
        }

        FILES
            .iter()
            .try_for_each(|kind| self.rename_if_exists(base, kind, suffix::SWAP, ""))
    }

    /// Whether these segments are still in the log, and no damage was found in them since they were
    /// read.
    fn has_unharmed(&self, segments: &[Arc<Closed>]) -> bool {
        let view = self.view.read();
        segments.iter().all(|segment| {
            view.closed
                .get(&segment.base)
                .is_some_and(|present| Arc::ptr_eq(present, segment))
                && !self.files.damaged.any_in(segment.base)
        })
    }

    fn rename_if_exists(
        &self,
        base: Offset,
        kind: &str,
        from: &str,
        to: &str,
    ) -> Result<(), Error> {
        let [from, to] = [from, to].map(|state| self.files.path(base, &format!("{kind}{state}")));
        match self.directory().fs.rename(&from, &to) {
            Err(error) if error.kind() != io::ErrorKind::NotFound || kind == suffix::LOG => {
                Err(self.directory().fatal(&from, &error))
            }
            _ => Ok(()),
        }
    }

    /// Makes sure that segments which were removed or replaced do not come back after a crash.
    pub(super) fn sync_names_of_segments(&self) -> Result<(), Error> {
        let folder = self.files.folder.read().clone();
        self.directory()
            .fs
            .sync_folder(&folder)
            .map_err(|error| self.directory().fatal(&folder, &error))
    }
}

/// Makes readers wait while names change hands, and look again if they were looking. The writer's
/// lock is held all the while.
pub(super) struct Replacement<'a>(&'a AtomicU64);

impl<'a> Replacement<'a> {
    pub(super) fn begin(removals: &'a AtomicU64) -> Self {
        removals.fetch_add(1, AcqRel);
        Self(removals)
    }
}

impl Drop for Replacement<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(1, AcqRel);
    }
}
