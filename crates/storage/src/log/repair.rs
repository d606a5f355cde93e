//! Getting back what a log lacks. Records that are damaged, or that were lost with the power, another replica may still have.
//!
//! A [`Gap`] is a range of offsets. What another replica has there is put into its place, in a new copy of the segment. So
//! nothing that can be read is given up for it, also if no other replica has the records behind the gap.
use super::{Log, Writer, cleaning::Replacement, read::Segment};
use crate::{
    Error,
    cleaner::Output,
    segment::{Closed, HeaderScan},
};
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
use records::Batches;
use std::sync::{
    Arc,
    atomic::Ordering::{Acquire, Relaxed},
};

/// Offsets whose records were in the log, and cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The first offset that is missing.
    pub from: Offset,
    /// The offset after the last one.
    pub to: Offset,
}

/// A segment with what was missing.
struct RepairedSegment {
    segment: Closed,
    epochs: Vec<(LeaderEpoch, Offset)>,
    /// What is still missing of it.
    missing: Vec<Gap>,
}

impl Log {
    /// Whether the log may have a [gap](Self::first_gap). This costs next to nothing.
    pub fn has_gap(&self) -> bool {
        let has_damage = !self.files.damaged.is_empty()
            && *self.files.damaged.harmless.lock() != Some(self.damage_known());
        has_damage || self.files.missing.first(self.log_start_offset()).is_some()
    }

    /// Changes when damage is found, and when segments do.
    fn damage_known(&self) -> (usize, u64) {
        (self.files.damaged.count(), self.offsets.removals.load(Acquire))
    }

    /// The first gap that is known. Damage is known once somebody has met it.
    pub fn first_gap(&self) -> Result<Option<Gap>, Error> {
        if !self.has_gap() {
            return Ok(None);
        }
        let known = self.damage_known();
        let gap = self.undisturbed(|| {
            let start = self.log_start_offset();
            let lost = self.files.missing.first(start).map(|(from, to)| Gap { from, to });
            let segments = self.view.read().segments();
            let mut damaged = segments.iter().filter(|segment| self.files.damaged.any_in(segment.base()));
            let damaged =
                damaged.find_map(|segment| self.damaged_in(segment, start).transpose()).transpose()?;
            Ok([lost, damaged].into_iter().flatten().min_by_key(|gap| gap.from))
        })?;
        if gap.is_none() {
            // Bytes that belong to no offset need not be looked at again.
            *self.files.damaged.harmless.lock() = Some(known);
        }
        Ok(gap)
    }

    /// The first offsets of a segment that lie in places known to be damaged.
    fn damaged_in(&self, segment: &Segment, start: Offset) -> Result<Option<Gap>, Error> {
        let (base, end) = (segment.base(), self.end_of(segment));
        let file = self.files.log_file(base)?;
        let mut headers = HeaderScan::new(&*file, 0, segment.size()).up_to(end);
        let mut from = base;
        loop {
            let found = headers.next(&self.files, base)?;
            let to = found.map_or(end, |(_, header)| header.base_offset);
            if headers.damaged().is_some() && to > from.max(start) {
                return Ok(Some(Gap { from, to }));
            }
            let Some((_, header)) = found else { return Ok(None) };
            from = header.next_offset();
        }
    }

    /// Lets the log end before a gap behind which it has nothing. Returns whether there was one.
    pub fn end_before_gap(&self, gap: Gap) -> Result<bool, Error> {
        let is_last = gap.to >= self.log_end_offset();
        if is_last {
            self.truncate_to(gap.from)?;
        }
        Ok(is_last)
    }

    /// Puts batches into a gap that a leader has from there on. Those behind it are ignored, and say that it has no more.
    ///
    /// The segment is copied for it. If not all can be filled at once, the rest is a gap of its own.
    pub fn fill(&self, gap: Gap, batches: Bytes, now_ms: i64) -> Result<(), Error> {
        let _flush = self.flush_lock.lock();
        let mut writer = self.writer.lock();
        self.check_usable()?;
        if gap.from >= self.view.read().active.base {
            self.roll_to(&mut writer, self.log_end_offset(), now_ms)?;
        }
        let segment = self.view.read().segment_at(gap.from);
        let Segment::Closed(old) = segment else { return Ok(()) };
        if !(old.base..old.end).contains(&gap.from) {
            self.files.missing.remove(gap.from, gap.to);
            return self.files.write_missing();
        }
        self.leave_write_ahead_log(old.base..=old.base)?;
        let filled = self.fill_segment(&old, Gap { to: gap.to.min(old.end), ..gap }, batches);
        let RepairedSegment { segment: new, epochs, missing } = match filled {
            Ok(filled) => filled,
            Err(error) => {
                crate::cleaner::discard(&self.files, old.base);
                return Err(error);
            }
        };
        writer.note_rewrite(old.base);
        self.prepare_replacement(old.base)?;
        {
            let _at_work = Replacement::begin(&self.offsets.removals);
            self.replace(std::slice::from_ref(&old), new)?;
            self.files.damaged.forget(old.base);
            {
                let mut view = self.view.write();
                epochs.into_iter().for_each(|(epoch, offset)| view.epochs.restore(epoch, offset));
                view.epochs_unwritten = true;
            }
            self.relearn_producers(&mut writer, gap.from)?;
        }
        self.sync_names_of_segments()?;
        self.files.missing.remove(old.base, old.end);
        missing.iter().for_each(|gap| self.files.missing.add(gap.from, gap.to));
        self.files.write_missing()
    }

    fn fill_segment(&self, old: &Closed, gap: Gap, batches: Bytes) -> Result<RepairedSegment, Error> {
        let (base, end) = (old.base, old.end);
        let source = self.files.log_file(base)?;
        let mut output =
            Output::new(&self.files, base, Arc::clone(&source), self.config().index_interval_bytes);
        output.differ()?;
        // Of markers behind the gap, the entries are made anew.
        let aborted = match old.txn_bytes() {
            0 => Vec::new(),
            length => self.files.must_be_there(self.read_txn_index(base, length))?,
        };
        aborted
            .iter()
            .filter(|entry| entry.last_offset < gap.from)
            .for_each(|entry| output.add_aborted(entry));
        let (mut epochs, mut missing) = (Vec::new(), Vec::new());
        let mut batches = Some(batches);
        let mut headers = HeaderScan::verifying(&*source, 0, old.size).up_to(end);
        let mut next = base;
        loop {
            let found = headers.next_sound(&self.files, base)?;
            let follows = found.map_or(end, |(_, header)| header.base_offset);
            if follows >= gap.to
                && let Some(batches) = batches.take()
            {
                let filled = put(&mut output, gap, batches, &mut epochs)?;
                if filled < gap.to {
                    missing.push(Gap { from: filled, to: gap.to });
                }
            } else if headers.damaged().is_some() && follows > next {
                missing.push(Gap { from: next, to: follows });
            }
            let Some((position, header)) = found else { break };
            next = header.next_offset();
            // What stands in the gap itself has an offset that nobody trusts.
            if !(gap.from..gap.to).contains(&header.base_offset) {
                output.keep(&header, headers.body(position, &header))?;
            }
        }
        // What was lost before, and is not in this gap.
        let known = self.files.missing.within(base, end).into_iter().map(|(from, to)| Gap { from, to });
        missing.extend(known.filter(|other| other.to <= gap.from || other.from >= gap.to));
        let segment = output.finish(end, old.modified_ms, old.txn_bytes())?;
        Ok(RepairedSegment { segment: segment.expect("it differs"), epochs, missing })
    }

    /// From an offset on, producers and aborted transactions may be others than was known.
    fn relearn_producers(&self, writer: &mut Writer, from: Offset) -> Result<(), Error> {
        for snapshot in writer.snapshots.split_off(&(from.0 + 1)) {
            self.remove_snapshot(Offset(snapshot));
        }
        {
            let mut view = self.view.write();
            let behind = view.closed.values().filter(|segment| segment.base > from);
            behind.for_each(|segment| segment.txn_bytes.store(0, Relaxed));
            view.active.txn_bytes = 0;
        }
        self.reload_producers(writer, from, Some(from))
    }
}

/// Adds the batches that lie in a gap. Returns the offset up to which nothing more is to be had.
fn put(
    output: &mut Output<'_>,
    gap: Gap,
    batches: Bytes,
    epochs: &mut Vec<(LeaderEpoch, Offset)>,
) -> Result<Offset, Error> {
    let mut end = gap.from;
    for batch in Batches::new(batches) {
        let invalid = |error| Error::InvalidBatch(Arc::new(error));
        let batch = batch.map_err(invalid)?;
        batch.verify_crc().map_err(invalid)?;
        let header = batch.header();
        // A leader that lacks the records, too, covers their offsets with an empty batch.
        let is_cover = header.record_count == 0 && header.next_offset() > gap.to;
        if header.base_offset >= gap.to || is_cover {
            return Ok(gap.to);
        }
        if header.base_offset < end || header.next_offset() > gap.to {
            return Err(Error::UnexpectedOffset {
                base: header.base_offset,
                last: header.last_offset(),
                end,
            });
        }
        output.put(header, batch.body_slice())?;
        epochs.push((header.partition_leader_epoch, header.base_offset));
        end = header.next_offset();
    }
    Ok(end)
}
