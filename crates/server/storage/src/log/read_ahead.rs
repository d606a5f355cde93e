//! Reads and checks batches ahead of a reader that has had to wait for the disk.
//!
//! A fetch looks at the header of its last batch before it reads the first. The system takes that
//! for random access, and reads only what is asked for, in small pages. So another thread goes
//! through the segment in order. What it has [checked](crate::checked) is sent from the page cache,
//! while it reads the next part.
//!
//! It only saves time. It reports no damage: it stops there, and the reader finds it.
use super::Log;
use crate::{
    Error, FileRecords,
    fs::{LogFile, cached_only},
    segment::HeaderScan,
};
use base::Offset;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    sync::{Arc, Weak},
};

/// How far ahead it reads, in responses like the last one.
const RESPONSES: usize = 8;
/// To find a response's records, headers are read up to so many responses ahead.
const NEEDED_RESPONSES: usize = 2;
/// It stops at a longer batch, because a damaged length must not decide how much memory it takes.
const MAX_BATCH_BYTES: u32 = 8 << 20;

/// How far the segments were read for one reader.
#[derive(Debug, Default)]
pub struct ReadAhead {
    /// For each log of the last response that is read from the disk, by its number.
    cursors: BTreeMap<u64, Cursor>,
    is_behind: bool,
}

#[derive(Debug)]
struct Cursor {
    file: Weak<dyn LogFile>,
    truncations: u64,
    /// Where the last response ended.
    reader: u32,
    /// Ends where reading goes on, and begins with an earlier batch: a batch is compared with its
    /// neighbours. `None` after a failure, and at the end of the segment.
    last_read: Arc<Mutex<Option<Range<u32>>>>,
}

impl Cursor {
    fn continues_with(&self, records: &FileRecords) -> bool {
        std::ptr::addr_eq(self.file.as_ptr(), Arc::as_ptr(&records.file))
            && (self.truncations, self.reader) == (records.truncations, records.start)
    }
}

impl ReadAhead {
    /// Takes note of the records of a response, and returns what to read now, with at most
    /// `max_bytes` ahead in each log. Steps that are not run are returned again.
    #[must_use = "the caller runs the steps"]
    pub fn advance<'a>(
        &mut self,
        response: impl Iterator<Item = &'a FileRecords>,
        max_bytes: usize,
    ) -> Vec<ReadAheadStep> {
        let mut before = std::mem::take(self).cursors;
        let mut steps = Vec::new();
        for records in response {
            let FileRecords {
                log,
                file,
                truncations,
                start,
                end,
                ..
            } = records;

            let known = before
                .remove(&log.number())
                .filter(|cursor| cursor.continues_with(records));
            let last_read = match known
                .map(|cursor| cursor.last_read)
                .filter(|it| it.lock().is_some())
            {
                Some(last_read) => {
                    steps.extend(self.next_step(records, &last_read, max_bytes));
                    last_read
                }
                // One response alone does not say that the reader wants more.
                None if records.is_cold => Arc::new(Mutex::new(Some(*start..*end))),
                None => continue,
            };

            let file = Arc::downgrade(file);
            let truncations = *truncations;
            self.cursors.insert(
                log.number(),
                Cursor {
                    file,
                    truncations,
                    reader: *end,
                    last_read,
                },
            );
        }
        steps
    }

    /// Whether the next response needs what is not read yet. It is then faster to wait for the
    /// steps than to ask the disk as well.
    pub fn is_behind(&self) -> bool {
        self.is_behind
    }

    fn next_step(
        &mut self,
        records: &FileRecords,
        last_read: &Arc<Mutex<Option<Range<u32>>>>,
        max_bytes: usize,
    ) -> Option<ReadAheadStep> {
        let log = &records.log;
        let length = records.len();
        let own = records.start..records.end;
        let after = last_read
            .lock()
            .clone()
            .filter(|read| read.end >= own.end)
            .unwrap_or(own);
        let lead = (after.end - records.end) as usize;
        let ahead = max_bytes.min(length.saturating_mul(RESPONSES));
        let needed = length.saturating_mul(NEEDED_RESPONSES);
        if ahead < needed || lead >= ahead / 2 + length {
            return None;
        }

        let segment = log.view.read().segment_at(records.base_offset);
        if segment.base() != records.segment || segment.size() <= after.end {
            return None;
        }

        self.is_behind |= lead < needed;
        Some(ReadAheadStep {
            log: Arc::clone(log),
            file: Arc::clone(&records.file),
            truncations: records.truncations,
            offsets: segment.base()..log.end_of(&segment),
            segment_size: segment.size(),
            after,
            until: (records.end as usize)
                .saturating_add(ahead)
                .min(segment.size() as usize) as u32,
            last_read: Arc::clone(last_read),
        })
    }
}

/// A part of one segment that is to be read.
pub struct ReadAheadStep {
    log: Arc<Log>,
    file: Arc<dyn LogFile>,
    truncations: u64,
    /// Of the whole segment.
    offsets: Range<Offset>,
    segment_size: u32,
    /// The batches before the first one.
    after: Range<u32>,
    /// The last batch begins before this position.
    until: u32,
    last_read: Arc<Mutex<Option<Range<u32>>>>,
}

impl fmt::Debug for ReadAheadStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "ReadAheadStep({:?}, {}..{})",
            self.log, self.after.end, self.until
        )
    }
}

impl ReadAheadStep {
    /// Reads and checks the batches. It waits for the disk.
    pub fn run(self) {
        let Self {
            log, file, after, ..
        } = &self;
        // What comes from the disk must be checked again. The system reads more than it is asked
        // for, but nothing before the first page.
        let front = cached_only(|| file.read_into(&mut [0], u64::from(after.end)));
        log.checked
            .forget_from(file, if front.is_some() { after.end } else { 0 });
        let last = self.check().ok().flatten();
        if let Some(last) = &last {
            log.checked.add(file, self.truncations, after.end..last.end);
        }
        // At the end of the log, a reader goes on with what was appended, which needs no check.
        *self.last_read.lock() = last.filter(|last| last.end < self.segment_size);
    }

    /// Returns the positions of the last batch if all are sound.
    fn check(&self) -> Result<Option<Range<u32>>, Error> {
        let files = &self.log.files;
        let base = self.offsets.start;
        let bound = self
            .until
            .saturating_add(MAX_BATCH_BYTES)
            .min(self.segment_size);
        let mut scan =
            HeaderScan::new(&*self.file, self.after.start, bound).up_to(self.offsets.end);
        while scan.position() < self.after.end && scan.next(files, base)?.is_some() {}

        let mut scan = scan.checking_crc();
        let mut last = self.after.clone();
        while last.end < self.until {
            match scan.next(files, base)? {
                Some((position, header)) if position == last.end => {
                    last = position..position + header.size_in_file();
                }
                // It has passed over damage that is known.
                _ => return Ok(None),
            }
        }
        Ok(Some(last))
    }
}
