//! Gives batches their offsets back, which no checksum covers.
use super::Recovery;
use crate::{
    Error,
    damaged_places::whole_batch,
    fs::LogFile,
    numbering::{Contradiction, NumberedBatch, Verdict, judge},
    open_files::FileKind,
    segment::ScanEnd,
};
use base::Offset;
use records::{BatchHeader, MAGIC};
use std::io;

/// Each one costs another look at its segment.
const MAX_CORRECTIONS: u32 = 64;

/// The last batch of a scan, and where the one before it ended.
pub(super) struct LastScannedBatch {
    before: Offset,
    batch: Option<NumberedBatch>,
}

impl LastScannedBatch {
    pub(super) fn after(before: Offset) -> Self {
        Self {
            before,
            batch: None,
        }
    }

    pub(super) fn add(&mut self, position: u32, header: &BatchHeader) {
        self.before = self
            .batch
            .map_or(self.before, |batch| batch.offset.plus(batch.count));
        self.batch = Some(NumberedBatch::new(position, header));
    }

    /// A leader leaves no gap before its last batch. Its leader may have had one, or else the
    /// offset is wrong.
    pub(super) fn doubtful(&self) -> Option<Offset> {
        self.batch
            .filter(|batch| batch.offset > self.before)
            .map(|_| self.before)
    }
}

impl Recovery<'_> {
    /// If offsets contradict each other where a scan has ended, writes the right one. The same if
    /// only the magic is wrong. Returns whether it did.
    pub(super) fn renumber(
        &mut self,
        file: &dyn LogFile,
        base: Offset,
        latest: &LastScannedBatch,
        end: &ScanEnd,
        size: u32,
        follower: Option<Offset>,
    ) -> Result<bool, Error> {
        let failed = |error: io::Error| self.files.failed(base, FileKind::Log, &error);
        let Some(batch) = whole_batch(file, end.valid, size).map_err(failed)? else {
            return Ok(false);
        };

        if batch.magic != MAGIC && self.renumbered < MAX_CORRECTIONS {
            self.files.write_magic(file, base, end.valid)?;
            self.renumbered += 1;
            return Ok(true);
        }

        let behind = whole_batch(file, end.valid + batch.size_in_file(), size).map_err(failed)?;
        let verdict = judge(Contradiction {
            before: latest.before,
            previous: latest.batch,
            batch: NumberedBatch::new(end.valid, &batch),
            following: behind.map(|behind| behind.base_offset).or(follower),
        });
        let (position, offset) = match verdict {
            _ if self.renumbered == MAX_CORRECTIONS => return Ok(false),
            Verdict::Unknown => return Ok(false),
            Verdict::Was { position, offset } => (position, offset),
            Verdict::Likely {
                position,
                offset,
                until,
            } => {
                self.lacks(offset, until);
                (position, offset)
            }
        };
        self.files.write_offset(file, base, position, offset)?;
        self.renumbered += 1;
        Ok(true)
    }
}
