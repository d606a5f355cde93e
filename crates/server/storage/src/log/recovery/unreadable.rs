//! Gathers what the bytes tell about a place beyond the recovery point that cannot be read.
use super::Recovery;
use crate::{
    Error,
    damage::{Unreadable, has_unwritten_sector},
    damaged_places::{MAGIC_AT, header_at, next_valid},
    fs::LogFile,
    open_files::FileKind,
    segment::{ScanEnd, corrupt},
};
use base::Offset;
use records::{BatchHeader, HEADER_LEN, MAGIC};
use std::io;

/// Enough for a whole sector that begins anywhere in a header.
const MIN_LOOK: u32 = 2048;
/// A header that claims more offsets has a damaged count.
const MAX_BATCH_OFFSETS: i64 = 1 << 20;

impl Recovery<'_> {
    /// If a scan has ended at damage, takes note of it. Returns the position after it and the
    /// offset that comes there.
    pub(super) fn pass_damage(
        &mut self,
        file: &dyn LogFile,
        base: Offset,
        end: &ScanEnd,
        size: u32,
        is_last_segment: bool,
    ) -> Result<Option<(u32, Offset)>, Error> {
        let files = self.files;
        let failed = |error: io::Error| files.failed(base, FileKind::Log, &error);
        let resume = next_valid(file, end.valid, base).map_err(failed)?.min(size);
        let place = examine(file, end, resume, size, is_last_segment).map_err(failed)?;
        if !self.stop.is_damage(place) {
            return Ok(None);
        }

        files.directory.last_run.doubt();
        files.note_damage(
            &corrupt(
                files,
                base,
                end.valid,
                end.invalid.as_deref().unwrap_or_default(),
            ),
            0,
        )?;

        if resume == size && is_last_segment {
            self.given_out = self.given_out.max(claimed_end(file, end).map_err(failed)?);
        }
        let following = header_at(file, resume).map_err(failed)?;
        Ok(Some((
            resume,
            following.map_or(end.next, |header| header.base_offset.max(end.next)),
        )))
    }
}

/// Looks at the bytes from where a scan has ended to `resume`, where the next valid batch or the
/// end of the file is.
fn examine(
    file: &dyn LogFile,
    end: &ScanEnd,
    resume: u32,
    size: u32,
    is_last_segment: bool,
) -> io::Result<Unreadable> {
    let header = header_at(file, end.valid)?;
    let claimed = header.map_or(0, |header| header.size_in_file());
    let mut bytes = Vec::new();
    file.read_at(
        &mut bytes,
        claimed.max(MIN_LOOK).min(resume - end.valid) as usize,
        u64::from(end.valid),
    )?;

    let body = bytes.get(HEADER_LEN..).unwrap_or_default();
    // No checksum covers the length.
    let has_wrong_length = header.is_some_and(|header| header.compute_crc(body) == header.crc);
    let batch = &bytes[..bytes.len().min(claimed as usize)];
    let is_followed = resume < size;
    Ok(Unreadable {
        is_unfinished: end.is_unfinished && !has_wrong_length,
        has_header: bytes.starts_with(&end.next.0.to_be_bytes())
            && bytes.get(MAGIC_AT as usize) == Some(&MAGIC.cast_unsigned()),
        has_zeros: has_unwritten_sector(end.valid, &bytes)
            || !is_followed
                && header.map_or(bytes.ends_with(&[0, 0]), |header| {
                    ends_unwritten(&header, batch)
                }),
        is_followed,
        is_last_segment,
    })
}

/// Whether zeros stand in for the end of a batch. One zero is how most batches end, so that counts
/// only if another byte there makes the batch valid.
fn ends_unwritten(header: &BatchHeader, batch: &[u8]) -> bool {
    if batch.ends_with(&[0, 0]) {
        return true;
    }
    let Some([front @ .., 0]) = batch.get(HEADER_LEN..) else {
        return false;
    };
    // A CRC is linear: what a byte changes in it does not depend on the bytes before.
    let difference = header.compute_crc(&[front, &[0]].concat()) ^ header.crc;
    (1..=u8::MAX).any(|last| header.compute_crc(&[last]) ^ header.compute_crc(&[0]) == difference)
}

/// The offset after the damaged batches at the end of a log, as far as their headers tell. They
/// have at least one record.
fn claimed_end(file: &dyn LogFile, end: &ScanEnd) -> io::Result<Offset> {
    let mut position = end.valid;
    let mut next = end.next;
    while let Some(header) = header_at(file, position)?.filter(|header| header.base_offset == next)
    {
        let counts = [
            i64::from(header.last_offset_delta) + 1,
            i64::from(header.record_count),
        ];
        next = next.plus(
            counts
                .into_iter()
                .filter(|count| *count <= MAX_BATCH_OFFSETS)
                .max()
                .unwrap_or(1),
        );
        let Some(after) = position.checked_add(header.size_in_file()) else {
            break;
        };
        position = after;
    }
    Ok(next.max(end.next.next()))
}
