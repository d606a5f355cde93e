//! Sends a log's new records to the disk in small pieces, ahead of a sync in the background. A
//! producer's flush then finds one piece in the disk's queue, and not all of them.
use super::{Log, flush::SegmentPosition};
use crate::{Error, fs::Access, names::suffix, open_files::FileKind};
use base::Offset;
use std::ops::Range;

impl Log {
    /// Returns how many bytes a [write-back](Self::write_back) would send.
    pub(crate) fn unwritten_bytes(&self) -> u64 {
        let ranges = self.unwritten_ranges().into_iter();
        ranges.map(|(_, range)| range.len() as u64).sum()
    }

    /// Writes back what was appended since the last call, and returns how many bytes that were.
    /// `threads` is how many callers share the disk's queue. It makes nothing durable.
    pub(crate) fn write_back(&self, threads: usize) -> Result<u64, Error> {
        let mut total = 0;
        for (base, range) in self.unwritten_ranges() {
            // The system reports a failed write once to each descriptor that was open by then. A
            // producer's flush must get that report, so the log's descriptor is open and not used.
            let path = self.files.path(base, suffix::LOG);
            let of_log = self.files.open(base, FileKind::Log);
            let own = self.directory().fs.open(&path, Access::Existing);
            let (Ok(_of_log), Ok(own)) = (of_log, own) else {
                // The segment is gone, or the sync will meet the same error.
                continue;
            };

            let positions = u64::from(range.start)..u64::from(range.end);
            let directory = self.directory();
            directory.write_back(&*own, positions, threads, |error| {
                directory.fatal(&path, error)
            })?;
            total += u64::from(range.end - range.start);
            *self.written_back.lock() = Some(SegmentPosition {
                base,
                position: range.end,
            });
        }
        Ok(total)
    }

    /// Returns the positions that are neither synced nor written back, oldest segment first.
    fn unwritten_ranges(&self) -> Vec<(Offset, Range<u32>)> {
        let synced = self.synced_offset();
        if synced >= self.log_end_offset() || self.is_closed() {
            return Vec::new();
        }

        let written_back = *self.written_back.lock();
        let unwritten = |(base, size): (Offset, u32)| {
            let start = match written_back {
                Some(last) if last.base > base => size,
                Some(last) if last.base == base => last.position,
                _ => 0,
            };
            (start < size).then_some((base, start..size))
        };

        let view = self.view.read();
        let closed = view.closed.values().rev();
        let closed = closed
            .take_while(|segment| segment.end > synced)
            .map(|segment| (segment.base, segment.size));
        let newest_first = std::iter::once((view.active.base, view.active.size)).chain(closed);
        let mut ranges: Vec<_> = newest_first.filter_map(unwritten).collect();
        ranges.reverse();
        ranges
    }
}
