//! Reading: from memory if the newest batches have it, else with one read of the file.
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

/// What a segment has for a reader to begin with.
pub(super) enum First {
    /// A batch and its position.
    Batch(u32, BatchHeader),
    /// What is there may not be read, or not within the limits.
    Nothing(FetchedRecords),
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
    /// Where a batch starts that ends before an offset. Not where the one with the offset itself does, as only its neighbours
    /// tell whether it is that one.
    pub(super) fn position_before(&self, offset: Offset) -> u32 {
        // Past the reach of the segment is past its last entry.
        let relative_offset = (offset - self.base - 1).clamp(0, i64::from(u32::MAX));
        self.indexes.position_before(relative_offset as u32)
    }
}

impl Log {
    /// Whole batches from the one that contains an offset, as they were appended.
    ///
    /// At the upper bound or beyond there are none. Batches that come from a file have their CRC checked; one that is
    /// broken is an error if it is the first, and otherwise the end of what is returned.
    pub fn read(&self, read: Read) -> Result<FetchedRecords, Error> {
        self.undisturbed(|| self.read_once(read))
    }

    /// Whether a later segment than that of `offset` holds or begins at `end`: one read gives not all up to there.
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

    /// The same up to the log's end. `None` if there is nothing to read.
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

    /// What `look` finds in the first segment that has anything for a reader.
    pub(super) fn in_segments<T>(
        &self,
        read: &Read,
        look: impl Fn(&Segment) -> Result<Option<T>, Error>,
    ) -> Result<Option<T>, Error> {
        let mut looked_at = read.from;
        loop {
            let (segment, after) = {
                let view = self.view.read();
                let segment = view.segment_at(looked_at);
                let after = match &segment {
                    Segment::Closed(segment) => Some(segment.end),
                    Segment::Active { size, position, .. } => {
                        self.tail
                            .note_reader(size.saturating_sub(*position) as usize);
                        None
                    }
                };
                (segment, after)
            };

            match (look(&segment)?, after) {
                (Some(found), _) => return Ok(Some(found)),
                // Compaction may leave nothing at the end of a segment.
                (None, Some(after)) => looked_at = after.max(looked_at),
                (None, None) => return Ok(None),
            }
        }
    }

    /// What `look` finds in the files if nothing is removed from them meanwhile; else it looks again.
    ///
    /// Not to be called with the writer's lock held.
    pub(super) fn undisturbed<T>(&self, look: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
        loop {
            let removals = self.offsets.removals.load(Acquire);
            self.check_usable()?;
            if removals % 2 == 1 {
                // A truncation is at work: it has the lock until it is done.
                drop(self.writer.lock());
                continue;
            }

            let known = self.files.damaged.count();
            let found = look();
            if crate::fs::has_missed() {
                return found;
            }

            if self.offsets.removals.load(Acquire) == removals
                && !self.finds_more(&found, known, removals)?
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
    ) -> Result<Option<First>, Error> {
        let found = self.find_batch(segment, read.from, IfDamaged::Report)?;
        let Some((position, first)) = found else {
            return Ok(None);
        };
        if first.last_offset() >= read.upper_bound {
            return Ok(Some(First::Nothing(nothing_at(read.from))));
        }
        if first.size_in_bytes() > read.max_bytes && !read.min_one_batch {
            let nothing = FetchedRecords {
                first_batch_too_large: true,
                ..nothing_at(read.from)
            };
            return Ok(Some(First::Nothing(nothing)));
        }
        Ok(Some(First::Batch(position, first)))
    }

    pub(super) fn read_segment(
        &self,
        segment: &Segment,
        read: &Read,
    ) -> Result<Option<FetchedRecords>, Error> {
        let (position, first) = match self.first_batch(segment, read)? {
            None => return Ok(None),
            Some(First::Nothing(found)) => return Ok(Some(found)),
            Some(First::Batch(position, header)) => (position, header),
        };
        let mut found = FetchedRecords {
            base_offset: first.base_offset,
            ..nothing_at(read.from)
        };
        let first_size = first.size_in_bytes();
        let left = (segment.size() - position) as usize;
        let length = read.max_bytes.max(first_size).min(left);
        let mut bytes = Vec::with_capacity(length);
        let file = self.files.open_to_read(segment.base(), FileKind::Log)?;
        file.read_at(&mut bytes, length, u64::from(position))
            .map_err(|error| self.files.failed(segment.base(), FileKind::Log, &error))?;

        let (valid, next) = self.whole_batches(&bytes, read.upper_bound.min(self.end_of(segment)));
        let Some(next) = next else {
            return Err(corrupt(
                &self.files,
                segment.base(),
                position,
                "the batch does not match its CRC",
            ));
        };

        bytes.truncate(valid);
        found.chunks.push(Bytes::from(bytes));
        (found.size, found.next_offset) = (valid, next);
        Ok(Some(found))
    }

    /// Length of the whole and sound batches at the front that end below `upper_bound`, and the offset after them.
    fn whole_batches(&self, bytes: &[u8], upper_bound: Offset) -> (usize, Option<Offset>) {
        let mut at = 0;
        let mut next = None;
        let mut before = (at, next);
        let mut epochs = [None::<LeaderEpoch>; 2];
        while let Ok(header) = BatchHeader::read(&bytes[at..]) {
            let epoch = header.partition_leader_epoch;
            let [earlier, last] = epochs;
            let has_changed = last
                .and_then(|last| changed_epoch(earlier, last, Some(epoch)))
                .is_some();
            if next.is_some_and(|next| header.base_offset < next) || has_changed {
                // This batch or the one before has a wrong offset, or that one a wrong epoch. The next read finds out which.
                return if before.1.is_some() {
                    before
                } else {
                    (at, next)
                };
            }

            epochs = [last, Some(epoch)];
            let Some(batch) = bytes.get(at..at + header.size_in_bytes()) else {
                break;
            };

            let sound = !self.settings.verify_crc_on_read
                || header.verify_crc(&batch[HEADER_LEN..]).is_ok();
            if !sound || header.last_offset() >= upper_bound {
                break;
            }

            before = (at, next);
            at += batch.len();
            next = Some(header.next_offset());
        }
        (at, next)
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
