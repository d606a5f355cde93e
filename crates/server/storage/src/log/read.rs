//! Reads batches: from the tail cache if it has them, and otherwise with one read of a segment
//! file.
//!
//! A reader holds no lock while it reads a file. It checks afterwards whether records were removed
//! meanwhile, and then reads again.
use super::{Log, View};
use crate::{
    Error, FetchedRecords, Read,
    headers::IfDamaged,
    numbering::changed_epoch,
    open_files::FileKind,
    segment::{Active, Closed, HeaderScan, corrupt},
};
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
use records::{BatchHeader, HEADER_LEN};
use std::sync::{Arc, atomic::Ordering::Acquire};

/// A segment, as a reader holds it: closed, or the active one as it was at one moment.
#[derive(Clone, Debug)]
pub(super) enum Segment {
    Closed(Arc<Closed>),
    Active {
        base: Offset,
        /// Bytes that were there at that moment.
        size: u32,
        /// Where to begin to look for the offset that was asked for.
        position: u32,
    },
}

/// The result of the search for the first batch of a read.
pub(super) enum FirstBatch {
    /// A batch and its position.
    Batch(u32, BatchHeader),
    /// The batch reaches beyond the upper bound, or is too large. This is the empty result of the
    /// read.
    Nothing(FetchedRecords),
}

/// Whole batches at the front of a buffer.
#[derive(Clone, Copy)]
struct Prefix {
    size: usize,
    next_offset: Offset,
}

impl Segment {
    pub(super) fn base(&self) -> Offset {
        match self {
            Self::Closed(segment) => segment.base,
            Self::Active { base, .. } => *base,
        }
    }

    pub(super) fn size(&self) -> u32 {
        match self {
            Self::Closed(segment) => segment.size,
            Self::Active { size, .. } => *size,
        }
    }
}

impl View {
    /// The segment that `offset` lies in, or the first one after it.
    pub(super) fn segment_at(&self, offset: Offset) -> Segment {
        if offset >= self.active.base {
            let position = self.active.position_before(offset);
            return Segment::Active {
                base: self.active.base,
                size: self.active.size,
                position,
            };
        }

        let at_or_before = self.closed.range(..=offset).next_back();
        match at_or_before.or_else(|| self.closed.first_key_value()) {
            Some((_, segment)) => Segment::Closed(Arc::clone(segment)),
            None => Segment::Active {
                base: self.active.base,
                size: self.active.size,
                position: 0,
            },
        }
    }

    /// All segments, oldest first.
    pub(super) fn segments(&self) -> Vec<Segment> {
        let closed = self
            .closed
            .values()
            .map(|segment| Segment::Closed(Arc::clone(segment)));
        let active = Segment::Active {
            base: self.active.base,
            size: self.active.size,
            position: 0,
        };
        closed.chain([active]).collect()
    }
}

impl Active {
    /// Returns the position of a batch that ends before an offset. A search must not begin at the
    /// batch with the offset itself: the CRC does not cover its base offset, so only its neighbours
    /// can confirm that.
    pub(super) fn position_before(&self, offset: Offset) -> u32 {
        // Past the reach of the segment is past its last entry.
        let relative_offset = (offset - self.base - 1).clamp(0, i64::from(u32::MAX));
        self.indexes.position_before(relative_offset as u32)
    }
}

impl Log {
    /// Returns whole batches as they were appended, beginning with the one that contains an offset.
    ///
    /// At the upper bound or beyond there are none. Batches that come from a file have their CRC
    /// checked; one that is broken is an error if it is the first, and otherwise the end of what is
    /// returned.
    pub fn read(&self, read: Read) -> Result<FetchedRecords, Error> {
        self.undisturbed(|| self.read_once(read))
    }

    /// Whether `end` lies in a later segment than `offset`, so that one read cannot reach it.
    pub fn is_on_older_segment(&self, offset: Offset, end: Offset) -> bool {
        let view = self.view.read();
        view.segment_at(offset).base() < view.segment_at(end).base()
    }

    fn read_once(&self, read: Read) -> Result<FetchedRecords, Error> {
        let Some(read) = self.bounded(read)? else {
            return Ok(nothing_at(read.from));
        };
        if let Some(found) = self.tail.read(&read) {
            return Ok(found);
        }
        let found = self.in_segments(&read, |segment| self.read_segment(segment, &read))?;
        Ok(found.unwrap_or_else(|| nothing_at(read.from)))
    }

    /// Checks that a read begins in the log, and lowers its upper bound to the log end offset.
    /// Returns `None` if there is nothing to read.
    pub(super) fn bounded(&self, mut read: Read) -> Result<Option<Read>, Error> {
        let start = self.log_start_offset();
        let end = self.log_end_offset();
        if !(start..=end).contains(&read.from) {
            return Err(Error::OffsetOutOfRange {
                requested: read.from,
                start,
                end,
            });
        }
        read.upper_bound = read.upper_bound.min(end);
        if read.from >= read.upper_bound {
            self.tail.note_reader(0);
            return Ok(None);
        }
        Ok(Some(read))
    }

    /// Searches one segment after the other, from the one where the read begins. Returns the first
    /// result.
    pub(super) fn in_segments<T>(
        &self,
        read: &Read,
        search: impl Fn(&Segment) -> Result<Option<T>, Error>,
    ) -> Result<Option<T>, Error> {
        let mut offset = read.from;
        loop {
            let (segment, next_segment) = {
                let view = self.view.read();
                let segment = view.segment_at(offset);
                let next_segment = match &segment {
                    Segment::Closed(segment) => Some(segment.end),
                    Segment::Active { size, position, .. } => {
                        self.tail
                            .note_reader(size.saturating_sub(*position) as usize);
                        None
                    }
                };
                (segment, next_segment)
            };

            match (search(&segment)?, next_segment) {
                (Some(found), _) => return Ok(Some(found)),
                // Compaction may leave nothing at the end of a segment.
                (None, Some(next_segment)) => offset = next_segment.max(offset),
                (None, None) => return Ok(None),
            }
        }
    }

    /// Runs a search of the files, and repeats it if records were removed or new damage was found
    /// meanwhile.
    ///
    /// The caller must not hold the writer's lock.
    pub(super) fn undisturbed<T>(&self, search: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
        loop {
            let removals = self.offsets.removals.load(Acquire);
            self.check_usable()?;
            if removals % 2 == 1 {
                // The counter is odd while a truncation or a compaction changes the files. Both
                // hold the writer's lock, so this waits for them.
                drop(self.writer.lock());
                continue;
            }

            let known_damage = self.files.damaged.count();
            let found = search();
            if crate::fs::has_missed() {
                // The page cache lacked something. The caller repeats the read on a thread that may
                // block.
                return found;
            }

            if self.offsets.removals.load(Acquire) == removals
                && !self.finds_more(&found, known_damage, removals)?
            {
                return self.files.must_be_there(found);
            }
        }
    }

    /// The batch that a reader begins with; `None` if it lies in a later segment.
    pub(super) fn first_batch(
        &self,
        segment: &Segment,
        read: &Read,
    ) -> Result<Option<FirstBatch>, Error> {
        let found = self.find_batch(segment, read.from, IfDamaged::Report)?;
        let Some((position, first)) = found else {
            return Ok(None);
        };

        if first.last_offset() >= read.upper_bound {
            return Ok(Some(FirstBatch::Nothing(nothing_at(read.from))));
        }
        if first.size_in_bytes() > read.max_bytes && !read.min_one_batch {
            let nothing = FetchedRecords {
                first_batch_too_large: true,
                ..nothing_at(read.from)
            };
            return Ok(Some(FirstBatch::Nothing(nothing)));
        }
        Ok(Some(FirstBatch::Batch(position, first)))
    }

    /// Reads from one segment. Returns `None` if the records lie in a later one.
    pub(super) fn read_segment(
        &self,
        segment: &Segment,
        read: &Read,
    ) -> Result<Option<FetchedRecords>, Error> {
        let (position, first) = match self.first_batch(segment, read)? {
            None => return Ok(None),
            Some(FirstBatch::Nothing(found)) => return Ok(Some(found)),
            Some(FirstBatch::Batch(position, header)) => (position, header),
        };

        // The first batch is read whole, even if it exceeds `max_bytes`.
        let first_size = first.size_in_bytes();
        let left = (segment.size() - position) as usize;
        let length = read.max_bytes.max(first_size).min(left);
        let mut bytes = Vec::with_capacity(length);
        let file = self.files.open_to_read(segment.base(), FileKind::Log)?;
        file.read_at(&mut bytes, length, u64::from(position))
            .map_err(|error| self.files.failed(segment.base(), FileKind::Log, &error))?;

        let upper_bound = read.upper_bound.min(self.end_of(segment));
        let Some(valid) = self.valid_prefix(&bytes, upper_bound) else {
            return Err(corrupt(
                &self.files,
                segment.base(),
                position,
                "the batch does not match its CRC",
            ));
        };

        bytes.truncate(valid.size);
        let mut found = FetchedRecords {
            base_offset: first.base_offset,
            next_offset: valid.next_offset,
            size: valid.size,
            ..FetchedRecords::default()
        };
        found.chunks.push(Bytes::from(bytes));
        Ok(Some(found))
    }

    /// Finds the complete and undamaged batches at the front that end below `upper_bound`. Returns
    /// `None` if there is none.
    fn valid_prefix(&self, bytes: &[u8], upper_bound: Offset) -> Option<Prefix> {
        let mut position = 0;
        let mut valid: Option<Prefix> = None;
        let mut without_last_batch: Option<Prefix> = None;
        let mut last_epoch: Option<LeaderEpoch> = None;
        let mut epoch_before_last = None;

        while let Ok(header) = BatchHeader::read(&bytes[position..]) {
            // The CRC covers neither the base offset nor the leader epoch, so these are compared
            // with the neighbours.
            let epoch = Some(header.partition_leader_epoch);
            let overlaps_last = valid.is_some_and(|valid| header.base_offset < valid.next_offset);
            let is_last_epoch_wrong = last_epoch
                .is_some_and(|last| changed_epoch(epoch_before_last, last, epoch).is_some());
            if overlaps_last || is_last_epoch_wrong {
                // The damage may be in the last batch, so that is left out unless it is the only
                // one. The next read finds out.
                return without_last_batch.or(valid);
            }
            epoch_before_last = last_epoch;
            last_epoch = epoch;

            let Some(batch) = bytes.get(position..position + header.size_in_bytes()) else {
                break;
            };
            let is_intact = !self.settings.verify_crc_on_read
                || header.verify_crc(&batch[HEADER_LEN..]).is_ok();
            if !is_intact || header.last_offset() >= upper_bound {
                break;
            }

            position += batch.len();
            without_last_batch = valid;
            valid = Some(Prefix {
                size: position,
                next_offset: header.next_offset(),
            });
        }
        valid
    }

    /// The first batch of a segment that ends at or beyond an offset.
    pub(super) fn find_batch(
        &self,
        segment: &Segment,
        target: Offset,
        if_damaged: IfDamaged,
    ) -> Result<Option<(u32, BatchHeader)>, Error> {
        let base = segment.base();
        let file = self.files.open_to_read(base, FileKind::Log)?;
        let from = self.position_before(segment, target)?;
        HeaderScan::new(&*file, from, segment.size())
            .up_to(self.end_of(segment))
            .find(&self.files, base, target, if_damaged)
    }

    /// Where the next segment starts, or the log ends.
    pub(super) fn end_of(&self, segment: &Segment) -> Offset {
        match segment {
            Segment::Closed(closed) => closed.end,
            Segment::Active { .. } => self.log_end_offset(),
        }
    }

    /// Where to begin to look for an offset: at a batch that ends before it.
    pub(super) fn position_before(&self, segment: &Segment, target: Offset) -> Result<u32, Error> {
        match segment {
            Segment::Active { position, .. } => Ok(*position),
            Segment::Closed(closed) if target <= closed.base => Ok(0),
            Segment::Closed(closed) => {
                let relative_offset = u32::try_from(target - closed.base - 1).unwrap_or(u32::MAX);
                closed.position_before(&self.files, relative_offset)
            }
        }
    }
}

pub(super) fn nothing_at(offset: Offset) -> FetchedRecords {
    FetchedRecords {
        base_offset: offset,
        next_offset: offset,
        ..FetchedRecords::default()
    }
}
