//! Makes a log of the segments that are found when it opens.
//!
//! Segments wholly below the recovery point are taken as they are: not a byte of them is read. From
//! there on, every batch is checked. In the segment in which the recovery point lies the check
//! begins at the last index entry before it, because the index on the disk reaches no further than
//! what was durable. After an orderly stop the recovery point is the end.
//!
//! What cannot be read is judged by [`damage`](crate::damage):
//! - A torn tail is cut off, and so is what lies after a hole, of which a copy is set aside.
//! - Damage stays in its segment, which gets no more records. Readers meet it.
//! - Where only the offset of a batch has changed, its neighbours tell what it [was](offsets).
//!
//! The log never ends before an offset that may have been given out. Where the batches say less
//! than other files, the next segment starts at the offset that those prove. So there may be gaps
//! between segments; compaction leaves them too.
//!
//! What is missing there is noted, and a replica that follows a leader gets it
//! [again](super::repair).
mod indexes;
mod offsets;
mod unreadable;

pub(super) use indexes::TxnIndexCheck;

use crate::{
    Error, LogConfig,
    damage::{Cause, LastStop, can_be_torn_by_kill},
    damaged_places::{next_valid, report},
    epochs::LeaderEpochs,
    fs::LogFile,
    headers::HeaderScan,
    index,
    manifest::Manifest,
    names::suffix,
    open_files::FileKind,
    policy,
    scan::Expected,
    segment::{Active, Closed, Files, ScanEnd, scan_segment},
};
use base::Offset;
use offsets::LastScannedBatch;
use records::BatchHeader;
use std::{collections::BTreeMap, sync::Arc};

/// A segment's files, as they were listed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SegmentFiles {
    pub(super) base: Offset,
    pub(super) log: ListedFiles,
    pub(super) index: Option<ListedFiles>,
    pub(super) time_index: Option<ListedFiles>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ListedFiles {
    pub(super) length: u64,
    pub(super) modified_ms: i64,
}

/// What recovery has made of the files.
pub(super) struct RecoveredLog {
    pub(super) closed: BTreeMap<Offset, Arc<Closed>>,
    pub(super) active: Active,
    pub(super) end: Offset,
}

pub(super) struct Recovery<'a> {
    pub(super) files: &'a Files,
    pub(super) config: &'a LogConfig,
    pub(super) stop: LastStop,
    /// Indexes and epochs on the disk are whole up to here.
    pub(super) recovery_point: Offset,
    pub(super) now_ms: i64,
    /// Every offset below may have been given out.
    pub(super) given_out: Offset,
    /// Where the log ends, if that is certain. An index that says more is wrong.
    pub(super) confirmed_end: Option<Offset>,
    pub(super) manifest: Option<&'a Manifest>,
    /// How many batches got their offsets back.
    pub(super) renumbered: u32,
}

/// A segment that was read.
struct ScannedSegment {
    active: Active,
    /// The offset after the last batch.
    next: Offset,
    /// Where the last batch ought to start, if that is where something else may have been.
    doubtful: Option<Offset>,
    was_cut: bool,
    /// When the file was last changed.
    modified_ms: i64,
}

impl Recovery<'_> {
    pub(super) fn run(
        mut self,
        found: &[SegmentFiles],
        epochs: &mut LeaderEpochs,
    ) -> Result<RecoveredLog, Error> {
        let mut closed = BTreeMap::new();
        // The segment in which the recovery point lies.
        let floor = found
            .partition_point(|segment| segment.base <= self.recovery_point)
            .saturating_sub(1);
        for pair in found.windows(2).take(floor) {
            closed.insert(
                pair[0].base,
                Arc::new(self.take_as_is(&pair[0], pair[1].base)?),
            );
        }

        let mut last: Option<ScannedSegment> = None;
        let mut rest = &found[floor.min(found.len())..];
        while let [segment, after @ ..] = rest {
            let follower = after
                .iter()
                .find(|segment| segment.log.length > 0)
                .map(|segment| segment.base);
            if let Some(previous) = last.take() {
                if !self
                    .files
                    .damaged
                    .reaches(previous.active.base, previous.active.size)
                {
                    self.note_hole(previous.next, segment.base);
                }
                closed.insert(
                    previous.active.base,
                    Arc::new(self.close(previous, segment.base)?),
                );
            }

            let scanned = self.scan(segment, closed.len() == floor, follower, epochs)?;
            let is_end = scanned.was_cut && follower.is_some();
            last = Some(scanned);
            if is_end {
                self.set_aside(after)?;
                break;
            }
            rest = after;
        }

        match last {
            Some(last) => self.finish(closed, last),
            None => self.create(closed, self.given_out),
        }
    }

    /// Takes note of what is missing at the end of a segment before the next one.
    ///
    /// Compaction leaves gaps, too, but only in what was flushed before.
    fn note_hole(&self, next: Offset, following: Offset) {
        let from = next.max(self.stop.flushed);
        if !self.stop.clean && from < following {
            self.lacks(from, following);
        }
    }

    /// Another replica may have the records of these offsets, and this one is no better than after
    /// a loss of power.
    fn lacks(&self, from: Offset, to: Offset) {
        self.files.missing.add(from, to);
        self.files.directory.note_loss();
    }

    /// Begins a segment where the log goes on, if that is not at the end of the last one.
    fn finish(
        &self,
        mut closed: BTreeMap<Offset, Arc<Closed>>,
        last: ScannedSegment,
    ) -> Result<RecoveredLog, Error> {
        let base = last.active.base;
        let next = last.next;
        if let Some(doubtful) = last.doubtful {
            self.lacks(doubtful, next);
        }

        let end = next.max(self.given_out);
        let is_damaged = self.files.damaged.any_in(base);
        if end == next && !is_damaged {
            return Ok(RecoveredLog {
                closed,
                active: last.active,
                end,
            });
        }

        // Readers are told of the offsets in a damaged place at the end.
        if end > next && !self.files.damaged.reaches(base, last.active.size) {
            self.report_missing(&last.active, next, end);
            self.lacks(next, end);
        }

        if end == base {
            // There is nothing in it that can be read, nor anything that says what it was.
            let to = self.files.set_aside(base, self.now_ms)?;
            self.files.damaged.clear();
            tracing::warn!(path = %to.display(), "a segment without any valid record was set aside");
        } else {
            closed.insert(base, Arc::new(self.close(last, end)?));
        }
        self.create(closed, end)
    }

    fn report_missing(&self, last: &Active, next: Offset, end: Offset) {
        let path = self.files.path(last.base, suffix::LOG);
        let what = format!(
            "records are missing: offsets {next} to {} were given out",
            end.0 - 1
        );
        match self.stop.cause(next, false) {
            Cause::Damage => report(&path, u64::from(last.size), &what),
            // The price of not waiting for the disk.
            Cause::Torn | Cause::Hole => {
                tracing::warn!(path = %path.display(), what, "not all was on the disk");
            }
        }
    }

    fn create(
        &self,
        closed: BTreeMap<Offset, Arc<Closed>>,
        base: Offset,
    ) -> Result<RecoveredLog, Error> {
        self.files.create_log_file(base)?;
        Ok(RecoveredLog {
            closed,
            active: Active::empty(base, self.now_ms),
            end: base,
        })
    }

    /// A closed segment below the recovery point. Only if it has no index although it should, it is
    /// read.
    fn take_as_is(&self, found: &SegmentFiles, end: Offset) -> Result<Closed, Error> {
        let length = |listed: Option<ListedFiles>| listed.map_or(0, |listed| listed.length);
        let size = self.size(found)?;

        // A time index that has lost its end would let retention remove the segment early.
        let expected = self
            .manifest
            .and_then(|manifest| manifest.segment(found.base));
        let mut times = length(found.time_index);
        if times > 0
            && expected
                .is_some_and(|expected| times < (expected.time_entries * index::TIME_ENTRY) as u64)
        {
            self.report_index(found.base, FileKind::TimeIndex, times as usize);
            times = 0;
        }

        let mut closed = Closed::new(found.base, end, size, length(found.index), times);
        closed.modified_ms = found.log.modified_ms;
        self.check_listing(found);
        let needs_index = u64::from(size) > 2 * self.config.index_interval_bytes.0.max(1 << 20);
        if length(found.index) == 0 && needs_index {
            self.files
                .past_damage(|| closed.rebuild(self.files).map(drop))?;
        }
        Ok(closed)
    }

    /// Reports what is missing of a segment that was on the disk, as far as the folder tells.
    fn check_listing(&self, found: &SegmentFiles) {
        if !self.stop.was_flushed(found.base) {
            return;
        }
        let indexes = [
            (found.index, suffix::INDEX),
            (found.time_index, suffix::TIME_INDEX),
        ];

        for (listed, suffix) in indexes {
            if found.log.length == 0 && listed.is_some_and(|listed| listed.length > 0) {
                let what = "the file is empty, though its indexes are not";
                return report(&self.files.path(found.base, suffix::LOG), 0, what);
            }
            if found.log.length > 0 && listed.is_none() && self.stop.clean {
                report(
                    &self.files.path(found.base, suffix),
                    0,
                    "the file is missing and is made anew",
                );
            }
        }
    }

    fn size(&self, found: &SegmentFiles) -> Result<u32, Error> {
        match i32::try_from(found.log.length) {
            Ok(length) => Ok(length.unsigned_abs()),
            Err(_) => Err(Error::Malformed {
                path: self.files.path(found.base, suffix::LOG),
                what: "segment",
                why: format!("{} bytes are more than positions can say", found.log.length),
            }),
        }
    }

    /// Reads a segment from the recovery point on, or all of it. `follower` is where the next one
    /// with records starts.
    fn scan(
        &mut self,
        found: &SegmentFiles,
        holds_recovery_point: bool,
        follower: Option<Offset>,
        epochs: &mut LeaderEpochs,
    ) -> Result<ScannedSegment, Error> {
        let base = found.base;
        let size = self.size(found)?;
        let mut active = Active::empty(base, self.now_ms);
        let mut indexed = base;
        let mut first = None;
        if holds_recovery_point {
            first = self.load_indexes(&mut active, found, size)?;
            let last = active.indexes.offsets.last();
            indexed = last.map_or(base, |last| base.plus(i64::from(last.relative_offset) + 1));
        }

        let file = self.files.log_file(base)?;
        let mut next = base;
        let limit = follower.unwrap_or(Offset::MAX);
        let last_end = follower.unwrap_or(self.given_out);
        let mut batches = HeaderScan::verifying(&*file, active.size, size)
            .up_to(limit)
            .between(first, last_end);

        while self.stop.was_flushed(next) {
            let Some((position, header)) = batches.next_sound(self.files, base)? else {
                break;
            };
            active.size = position;
            active.add(&header, self.config.index_interval_bytes.0);
            self.note_epoch(epochs, &header);
            next = header.next_offset();
        }

        if next < indexed && !self.files.damaged.any_in(base) {
            self.report_index(
                base,
                FileKind::Index,
                (active.written.offsets - 1) * index::OFFSET_ENTRY,
            );
            return self.scan(found, false, follower, epochs);
        }

        let mut was_cut = false;
        let mut doubtful = None;
        active.size = batches.position().min(size);
        let mut latest = LastScannedBatch::after(next);
        while active.size < size {
            let expected = Expected {
                next,
                limit,
                ..Expected::first_of(base)
            };
            let scanned = scan_segment(&*file, active.size, size, expected, |position, header| {
                latest.add(position, header);
                active.add(header, self.config.index_interval_bytes.0);
                self.note_epoch(epochs, header);
            });
            let end = scanned.map_err(|error| self.files.failed(base, FileKind::Log, &error))?;
            (next, active.size, doubtful) = (end.next, end.valid, latest.doubtful());

            let Some(why) = &end.invalid else { break };
            if self.renumber(&*file, base, &latest, &end, size, follower)? {
                return self.scan(found, holds_recovery_point, follower, epochs);
            }

            if let Some((position, offset)) =
                self.pass_damage(&*file, base, &end, size, follower.is_none())?
            {
                (active.size, latest) = (position, LastScannedBatch::after(offset));
                continue;
            }

            self.cut(&*file, base, &end, size, follower.is_some(), why)?;
            was_cut = true;
            break;
        }

        if !was_cut && !self.stop.clean && u64::from(size) >= policy::PREALLOCATE_FROM_BYTES {
            // The run that crashed may have reserved more.
            let trimmed = file.set_len(u64::from(size));
            trimmed.map_err(|error| self.files.failed(base, FileKind::Log, &error))?;
        }

        let modified_ms = found.log.modified_ms;
        Ok(ScannedSegment {
            active,
            next,
            doubtful,
            was_cut,
            modified_ms,
        })
    }

    /// Below the recovery point, the file has the epochs. What it says beyond may be of a log that
    /// was truncated since.
    fn note_epoch(&self, epochs: &mut LeaderEpochs, header: &BatchHeader) {
        if !self.stop.clean && header.base_offset >= self.recovery_point {
            epochs.observe(header.partition_leader_epoch, header.base_offset);
        }
    }

    /// Removes the end of a segment. What is cut off must not come back, among what is appended in
    /// its place.
    fn cut(
        &mut self,
        file: &dyn LogFile,
        base: Offset,
        end: &ScanEnd,
        size: u32,
        is_followed: bool,
        why: &str,
    ) -> Result<(), Error> {
        let path = self.files.path(base, suffix::LOG);
        let behind = self.end_of_batches(file, base, end.valid, size)?;
        if let Some(behind) = behind {
            self.given_out = self.given_out.max(behind);
            let to = self.files.copy_aside(base, end.valid)?;
            tracing::warn!(path = %to.display(), "batches behind a hole were set aside");
        }

        if !end.is_unfinished || !can_be_torn_by_kill(size) || behind.is_some() || is_followed {
            self.files.directory.last_run.doubt();
        }
        let cause = self.stop.cause(end.next, behind.is_some() || is_followed);
        let removed = size - end.valid;
        tracing::warn!(path = %path.display(), position = end.valid, end = %end.next, removed, %why, ?cause, "the log is cut off");
        file.set_len(u64::from(end.valid))
            .and_then(|()| file.sync())
            .map_err(|error| self.files.directory.fatal(&path, &error))
    }

    /// The offset after the last valid batch after a position, if there is any.
    fn end_of_batches(
        &self,
        file: &dyn LogFile,
        base: Offset,
        from: u32,
        size: u32,
    ) -> Result<Option<Offset>, Error> {
        let failed = |error: std::io::Error| self.files.failed(base, FileKind::Log, &error);
        let mut at = from;
        let mut last = None;
        while at < size {
            let found = scan_segment(file, at, size, Expected::first_of(base), |_, header| {
                last = last.max(Some(header.next_offset()));
            });
            let end = found.map_err(failed)?;
            if end.valid >= size {
                break;
            }
            at = next_valid(file, end.valid, base).map_err(failed)?;
        }
        Ok(last)
    }

    /// Takes segments after a hole out of the log.
    fn set_aside(&mut self, segments: &[SegmentFiles]) -> Result<(), Error> {
        for segment in segments.iter().rev() {
            self.given_out = self.given_out.max(segment.base);
            if segment.log.length == 0 {
                self.files.discard(segment.base, self.now_ms)?;
                continue;
            }
            let file = self.files.log_file(segment.base)?;
            let size = self.size(segment)?;
            if let Some(end) = self.end_of_batches(&*file, segment.base, 0, size)? {
                self.given_out = self.given_out.max(end);
            }
            let to = self.files.set_aside(segment.base, self.now_ms)?;
            tracing::warn!(path = %to.display(), "a segment behind a hole was set aside");
        }
        self.sync_folder()
    }

    fn close(&self, last: ScannedSegment, end: Offset) -> Result<Closed, Error> {
        let ScannedSegment {
            mut active,
            modified_ms,
            ..
        } = last;
        active.indexes.add_largest_time();
        self.files
            .complete_indexes(active.base, &active.indexes, active.written)?;
        Ok(Closed::from_active(&active, end, modified_ms))
    }

    /// What was removed must not come back, beside what is appended in its place.
    fn sync_folder(&self) -> Result<(), Error> {
        let folder = self.files.folder.read();
        let synced = self.files.directory.fs.sync_folder(&folder);
        synced.map_err(|error| self.files.directory.fatal(&folder, &error))
    }
}
