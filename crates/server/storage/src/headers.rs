//! Goes from batch to batch through a segment, past the places that are known to be damaged.
//!
//! Only headers are looked at, unless asked for more, so a batch that is returned may still not
//! match its CRC. The base offset and the leader epoch lie outside the CRC; they are held to the
//! neighbours, as neither goes back. One who has the log for himself
//! [writes](HeaderScan::next_sound) what is right, if they tell it. The magic can only be one.
use crate::{
    Error,
    damaged_places::{is_valid, whole_batch},
    fs::LogFile,
    names::suffix,
    numbering::{self, Contradiction, Doubt, NumberedBatch, Verdict, judge},
    open_files::FileKind,
    scan::Expected,
    segment::Files,
};
use base::{LeaderEpoch, Offset};
use records::{BatchHeader, HEADER_LEN, MAGIC};

/// Holds a few hundred headers of small batches, and is no waste where batches are large.
const CHUNK: u32 = 16 << 10;
/// For one who needs all of every batch. What was read is still in the processor's cache when it is
/// looked at.
const LARGE_CHUNK: u32 = 256 << 10;

/// What a search does if the offset that it looks for lies in a place that is known to be damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfDamaged {
    /// It fails.
    Report,
    /// It finds the next batch after that place.
    Skip,
}

pub(crate) struct HeaderScan<'a> {
    file: &'a dyn LogFile,
    /// An index led here, so it may be the index that is wrong. Zero once the log itself did.
    hint: u32,
    position: u32,
    end: u32,
    /// No batch of the segment ends beyond this offset.
    limit: Offset,
    /// The offset after the last batch, as far as others know.
    last_end: Offset,
    buffer: Vec<u8>,
    buffer_at: u32,
    verify_crc: bool,
    /// What lies before the position.
    before: Before,
    /// The batch that was returned last.
    previous: Option<Previous>,
    /// Where the damage begins that lies right before the position.
    damaged: Option<u32>,
}

/// What is known of the batches before a position.
#[derive(Clone, Copy, Debug, Default)]
struct Before {
    /// The offset after them.
    next_offset: Option<Offset>,
    /// The leader epoch of the last one.
    epoch: Option<LeaderEpoch>,
}

impl Before {
    /// The front of a segment, whatever its base offset is.
    const NOTHING: Self = Self {
        next_offset: Some(Offset::ZERO),
        epoch: None,
    };
}

#[derive(Clone, Copy, Debug)]
struct Previous {
    position: u32,
    before: Before,
}

/// What is known of the batch after one.
#[derive(Clone, Copy, Debug, Default)]
struct NextBatch {
    offset: Option<Offset>,
    epoch: Option<LeaderEpoch>,
}

impl<'a> HeaderScan<'a> {
    pub(crate) fn new(file: &'a dyn LogFile, position: u32, end: u32) -> Self {
        Self {
            file,
            hint: position,
            position,
            end,
            limit: Offset::MAX,
            last_end: Offset::MAX,
            buffer: Vec::new(),
            buffer_at: position,
            verify_crc: false,
            before: if position == 0 {
                Before::NOTHING
            } else {
                Before::default()
            },
            previous: None,
            damaged: None,
        }
    }

    /// One that checks every batch against its CRC, from where a batch is known to start.
    pub(crate) fn verifying(file: &'a dyn LogFile, position: u32, end: u32) -> Self {
        Self {
            verify_crc: true,
            hint: 0,
            ..Self::new(file, position, end)
        }
    }

    /// Checks every batch against its CRC, too.
    pub(crate) fn checking_crc(self) -> Self {
        Self {
            verify_crc: true,
            ..self
        }
    }

    /// Takes a batch for damaged that ends beyond `limit`, where the next segment or nothing
    /// starts.
    pub(crate) fn up_to(self, limit: Offset) -> Self {
        Self {
            limit,
            last_end: limit,
            ..self
        }
    }

    /// For one who knows more of the offsets than the segment tells: the first one, and the one
    /// after the last.
    pub(crate) fn between(self, first: Option<Offset>, last_end: Offset) -> Self {
        let next_offset = first.or(self.before.next_offset);
        Self {
            before: Before {
                next_offset,
                ..self.before
            },
            last_end,
            ..self
        }
    }

    /// Where the next batch is looked for.
    pub(crate) fn position(&self) -> u32 {
        self.position
    }

    /// The records of the batch that was returned last, in a scan that checks them.
    pub(crate) fn body(&self, position: u32, header: &BatchHeader) -> &[u8] {
        let at = (position - self.buffer_at) as usize;
        &self.buffer[at + HEADER_LEN..at + header.size_in_bytes()]
    }

    /// Where the damage begins that lies right before the position.
    pub(crate) fn damaged(&self) -> Option<u32> {
        self.damaged
    }

    /// The next batch's position and header; `None` at the end. Damage that is not known yet is an
    /// error.
    pub(crate) fn next(
        &mut self,
        files: &Files,
        base: Offset,
    ) -> Result<Option<(u32, BatchHeader)>, Error> {
        self.damaged = None;
        while self.position < self.end {
            let position = self.position;
            if let Some(end) = files.damaged.end_of(base, position) {
                self.damaged.get_or_insert(position);
                self.position = end;
                continue;
            }

            if self.damaged.is_some() && self.bytes(files, base, position, 1)?.is_empty() {
                // The file is shorter than it was, so the damage has no end.
                self.position = self.end;
                break;
            }

            let (from, why) = match self.look_at(files, base, position)? {
                Ok(header) => match self.doubt(files, base, position, &header)? {
                    Doubt::None => {
                        self.previous = Some(Previous {
                            position,
                            before: self.before,
                        });
                        self.before = Before {
                            next_offset: Some(header.next_offset()),
                            epoch: Some(header.partition_leader_epoch),
                        };
                        self.position = position + header.size_in_file();
                        return Ok(Some((position, header)));
                    }
                    Doubt::Unclear if self.hint > 0 => {
                        self.start_over();
                        continue;
                    }
                    Doubt::Unclear | Doubt::Wrong => {
                        let BatchHeader {
                            base_offset,
                            partition_leader_epoch,
                            ..
                        } = header;
                        let what =
                            format!("offset {base_offset} in epoch {partition_leader_epoch}");
                        (
                            position,
                            format!("{what} does not fit between its neighbours"),
                        )
                    }
                },
                Err(_) if self.hint > 0 && position == self.hint => {
                    self.start_over();
                    continue;
                }
                // If the length of the batch before is wrong, what follows it is no batch.
                Err(why) => (
                    self.previous_if_broken(files, base)?.unwrap_or(position),
                    why,
                ),
            };
            return Err(self.stop_at(files, base, from, &why));
        }
        Ok(None)
    }

    /// Like [`next`](Self::next), and takes note of damage itself: for one whom no truncation can
    /// disturb. A batch gets back what no checksum covers, if nothing else is wrong with it and its
    /// neighbours tell.
    pub(crate) fn next_sound(
        &mut self,
        files: &Files,
        base: Offset,
    ) -> Result<Option<(u32, BatchHeader)>, Error> {
        loop {
            let known = files.damaged.count();
            match self.next(files, base) {
                Err(Error::Corrupt { .. }) if self.correct(files, base)? => {}
                Err(error) if files.note_damage(&error, known)? => {}
                found => return found,
            }
        }
    }

    /// The first batch that ends at or beyond an offset.
    pub(crate) fn find(
        &mut self,
        files: &Files,
        base: Offset,
        target: Offset,
        if_damaged: IfDamaged,
    ) -> Result<Option<(u32, BatchHeader)>, Error> {
        while let Some((position, header)) = self.next(files, base)? {
            if header.last_offset() < target {
                continue;
            }
            if header.base_offset > target && self.hint > 0 && position == self.hint {
                self.start_over();
                continue;
            }
            if header.base_offset > target {
                self.report_damage(files, base, if_damaged)?;
            }
            return Ok(Some((position, header)));
        }
        self.report_damage(files, base, if_damaged).map(|()| None)
    }

    fn report_damage(
        &self,
        files: &Files,
        base: Offset,
        if_damaged: IfDamaged,
    ) -> Result<(), Error> {
        match self.damaged {
            Some(damaged) if if_damaged == IfDamaged::Report => {
                Err(corrupt(files, base, damaged, "the records are damaged"))
            }
            _ => Ok(()),
        }
    }

    fn start_over(&mut self) {
        (self.hint, self.position, self.previous, self.damaged) = (0, 0, None, None);
        self.before = Before::NOTHING;
    }

    /// The place is looked at again once it is known.
    fn stop_at(&mut self, files: &Files, base: Offset, position: u32, why: &str) -> Error {
        if let Some(previous) = self
            .previous
            .take()
            .filter(|previous| previous.position == position)
        {
            self.before = previous.before;
        }
        self.position = position;
        // It may be written anew.
        self.buffer.clear();
        corrupt(files, base, position, why)
    }

    /// Whether the offset or the epoch of a batch is in doubt, as its neighbours say something
    /// else.
    fn doubt(
        &mut self,
        files: &Files,
        base: Offset,
        position: u32,
        header: &BatchHeader,
    ) -> Result<Doubt, Error> {
        let offset = header.base_offset;
        let epoch = header.partition_leader_epoch;
        let next_offset = self.before.next_offset.map(|next| next.max(base));
        let follows = next_offset == Some(offset);
        if follows && self.before.epoch.is_none_or(|before| before == epoch) {
            return Ok(Doubt::None);
        }

        let following = self.following(files, base, position, header)?;
        if numbering::changed_epoch(self.before.epoch, epoch, following.epoch).is_some() {
            return Ok(Doubt::Wrong);
        }

        let batch = NumberedBatch::new(position, header);
        Ok(if follows {
            Doubt::None
        } else {
            numbering::doubt(next_offset, batch, following.offset)
        })
    }

    fn following(
        &mut self,
        files: &Files,
        base: Offset,
        position: u32,
        header: &BatchHeader,
    ) -> Result<NextBatch, Error> {
        let after = position + header.size_in_file();
        if after >= self.end {
            return Ok(NextBatch {
                offset: Some(self.last_end),
                epoch: None,
            });
        }

        if files.damaged.end_of(base, after).is_some() {
            return Ok(NextBatch::default());
        }

        // One who checks batches wants the records of this one, too.
        let (from, skipped) = if self.verify_crc {
            (position, header.size_in_bytes())
        } else {
            (after, 0)
        };
        let bytes = self.bytes(files, base, from, skipped + HEADER_LEN)?;
        let following = bytes
            .get(skipped..)
            .and_then(|bytes| BatchHeader::read(bytes).ok());
        Ok(
            following.map_or_else(NextBatch::default, |following| NextBatch {
                offset: Some(following.base_offset),
                epoch: Some(following.partition_leader_epoch),
            }),
        )
    }

    /// Writes what no checksum covers of the batch at which the scan has stopped, if nothing else
    /// is wrong. Returns whether it did.
    fn correct(&mut self, files: &Files, base: Offset) -> Result<bool, Error> {
        let batch = whole_batch(self.file, self.position, self.end);
        let batch = batch.map_err(|error| files.failed(base, FileKind::Log, &error))?;
        let Some(header) = batch else {
            return Ok(false);
        };

        let has_magic = header.magic == MAGIC;
        if !has_magic {
            files.write_magic(self.file, base, self.position)?;
        }

        let following = self.following(files, base, self.position, &header)?;
        let epoch = numbering::changed_epoch(
            self.before.epoch,
            header.partition_leader_epoch,
            following.epoch,
        );
        if let Some(epoch) = epoch {
            files.write_epoch(self.file, base, self.position, epoch)?;
        }

        let offset = self.before.next_offset.and_then(|next| {
            let before = next.max(base);
            let batch = NumberedBatch::new(self.position, &header);
            // Only where there is no gap: what lies here was flushed, and another replica may know
            // it exactly.
            match judge(Contradiction {
                before,
                previous: None,
                batch,
                following: following.offset,
            }) {
                Verdict::Was { offset, .. } if offset != header.base_offset => Some(offset),
                _ => None,
            }
        });

        if let Some(offset) = offset {
            files.write_offset(self.file, base, self.position, offset)?;
        }
        self.buffer.clear();
        Ok(!has_magic || epoch.is_some() || offset.is_some())
    }

    fn previous_if_broken(&self, files: &Files, base: Offset) -> Result<Option<u32>, Error> {
        let Some(Previous { position, .. }) = self.previous else {
            return Ok(None);
        };
        let expected = Expected::first_of(base);
        let valid = is_valid(self.file, position, &expected);
        let valid = valid.map_err(|error| files.failed(base, FileKind::Log, &error))?;
        Ok((!valid).then_some(position))
    }

    /// Reads a header. The inner error says why it is none of this segment.
    fn look_at(
        &mut self,
        files: &Files,
        base: Offset,
        position: u32,
    ) -> Result<Result<BatchHeader, String>, Error> {
        let header = match BatchHeader::read(self.bytes(files, base, position, HEADER_LEN)?) {
            Ok(header) => header,
            Err(error) => return Ok(Err(error.to_string())),
        };
        let is_far = header.next_offset() > self.limit
            || i32::try_from(header.last_offset() - base).is_err();

        if header.base_offset < base || is_far {
            return Ok(Err(format!(
                "offset {} does not belong into this segment",
                header.base_offset
            )));
        }

        if position
            .checked_add(header.size_in_file())
            .is_none_or(|next| next > self.end)
        {
            return Ok(Err("the batch is cut off".to_owned()));
        }

        if self.verify_crc {
            let batch = self.bytes(files, base, position, header.size_in_bytes())?;
            let body = batch
                .get(HEADER_LEN..header.size_in_bytes())
                .unwrap_or_default();
            if let Err(error) = header.verify_crc(body) {
                return Ok(Err(error.to_string()));
            }
        }
        Ok(Ok(header))
    }

    /// At least `length` bytes from `position` on, or all that there are.
    fn bytes(
        &mut self,
        files: &Files,
        base: Offset,
        position: u32,
        length: usize,
    ) -> Result<&[u8], Error> {
        let buffered = position.checked_sub(self.buffer_at).map(|at| at as usize);
        let at = match buffered.filter(|at| self.buffer.len() >= at + length) {
            Some(at) => at,
            None => {
                // What is there already is not read again.
                match buffered.filter(|at| *at < self.buffer.len()) {
                    Some(at) => drop(self.buffer.drain(..at)),
                    None => self.buffer.clear(),
                }
                self.buffer_at = position;
                let chunk = if self.verify_crc { LARGE_CHUNK } else { CHUNK };
                let room = self.buffer.capacity().max(chunk as usize);
                let wanted = length.max(room).min((self.end - position) as usize);
                let missing = wanted.saturating_sub(self.buffer.len());
                let from = u64::from(position) + self.buffer.len() as u64;
                self.file
                    .read_at(&mut self.buffer, missing, from)
                    .map_err(|error| files.failed(base, FileKind::Log, &error))?;
                0
            }
        };
        Ok(&self.buffer[at..])
    }
}

pub(crate) fn corrupt(files: &Files, base: Offset, position: u32, what: &str) -> Error {
    Error::Corrupt {
        path: files.path(base, suffix::LOG),
        position: u64::from(position),
        what: what.to_owned(),
    }
}
