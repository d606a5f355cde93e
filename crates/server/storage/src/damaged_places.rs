//! The damaged places in a log's segments that are known: each is reported once and searched once.
//!
//! Whoever meets one returns [`Error::Corrupt`]. [`Files::note_damage`] reports it, looks for the
//! next valid batch, and from then on [`HeaderScan`](crate::headers::HeaderScan) passes over it.
use crate::{
    Error,
    batch_check::BatchCheck,
    fs::{LogFile, write_all_at},
    names::{parse_file_name, suffix},
    open_files::FileKind,
    scan::{self, Expected},
    segment::Files,
};
use base::{LeaderEpoch, Offset};
use parking_lot::Mutex;
use records::{BatchHeader, HEADER_LEN, MAGIC};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

/// More than the readers that can fail at one batch before the first of them has corrected it.
const MAX_RETRIES: u32 = 500;

#[derive(Debug, Default)]
pub(crate) struct DamagedPlaces {
    /// By a segment's base offset and the position in it: where to go on.
    places: Mutex<BTreeMap<(i64, u32), u32>>,
    /// How often readers were sent back to a place, because it seemed corrected.
    retries: Mutex<BTreeMap<(i64, u32), u32>>,
    /// Other files that were reported.
    files: Mutex<BTreeSet<PathBuf>>,
    /// How many places were found so far. Mostly none, and then readers take no lock.
    count: AtomicUsize,
    /// The state in which no record was missing, whatever bytes are damaged.
    pub(crate) harmless: Mutex<Option<(usize, u64)>>,
}

/// The line for a damaged file.
pub(crate) fn report(path: &Path, position: u64, what: &str) {
    tracing::error!(path = %path.display(), position, what, "a file is damaged");
}

impl DamagedPlaces {
    /// Where to go on, if the batch at `position` is known to be damaged.
    pub(crate) fn end_of(&self, base: Offset, position: u32) -> Option<u32> {
        if self.count() == 0 {
            return None;
        }
        self.places.lock().get(&(base.0, position)).copied()
    }

    pub(crate) fn count(&self) -> usize {
        self.count.load(Relaxed)
    }

    /// Whether no place is known to be damaged now.
    pub(crate) fn is_empty(&self) -> bool {
        self.count() == 0 || self.places.lock().is_empty()
    }

    /// Counts another look at a place, and returns `false` once there were too many. Scans that
    /// begin elsewhere, or differ in checking CRCs, can disagree for ever on a batch next to
    /// damage. Such a batch must count as damaged.
    pub(crate) fn allow_retry(&self, base: Offset, position: u32) -> bool {
        let mut retries = self.retries.lock();
        let count = retries.entry((base.0, position)).or_default();
        *count = count.saturating_add(1);
        *count <= MAX_RETRIES
    }

    /// A segment was written anew.
    pub(crate) fn forget(&self, base: Offset) {
        self.retries.lock().retain(|(other, _), _| *other != base.0);
        self.places.lock().retain(|(other, _), _| *other != base.0);
    }

    /// Where the first damaged place of a segment begins, from a position on.
    pub(crate) fn first_from(&self, base: Offset, position: u32) -> Option<u32> {
        if self.count() == 0 {
            return None;
        }
        let places = self.places.lock();
        places
            .range((base.0, position)..=(base.0, u32::MAX))
            .next()
            .map(|((_, position), _)| *position)
    }

    /// Where the damaged place begins that a position lies in.
    pub(crate) fn around(&self, base: Offset, position: u32) -> Option<u32> {
        let places = self.places.lock();
        let ((_, start), end) = places.range((base.0, 0)..=(base.0, position)).next_back()?;
        (*end > position).then_some(*start)
    }

    /// Whether a segment of this size ends in a damaged place.
    pub(crate) fn reaches(&self, base: Offset, size: u32) -> bool {
        size.checked_sub(1)
            .is_some_and(|last| self.around(base, last).is_some())
    }

    /// The segment and the position of each place, in order.
    pub(crate) fn all(&self) -> Vec<(Offset, u32)> {
        self.places
            .lock()
            .keys()
            .map(|(base, position)| (Offset(*base), *position))
            .collect()
    }

    pub(crate) fn any_in(&self, base: Offset) -> bool {
        self.count() > 0
            && self
                .places
                .lock()
                .range((base.0, 0)..=(base.0, u32::MAX))
                .next()
                .is_some()
    }

    /// Returns whether the place is new.
    fn insert(&self, base: Offset, position: u32, end: u32) -> bool {
        let is_new = self.places.lock().insert((base.0, position), end).is_none();
        self.count.fetch_add(usize::from(is_new), Relaxed);
        is_new
    }

    /// Segments have other bytes now, or are gone.
    pub(crate) fn clear(&self) {
        self.retries.lock().clear();
        if self.count() > 0 {
            self.places.lock().clear();
        }
    }
}

impl Files {
    /// Looks until no more damage comes to light: for one whom neither readers nor truncations
    /// disturb.
    pub(crate) fn past_damage<T>(
        &self,
        mut look: impl FnMut() -> Result<T, Error>,
    ) -> Result<T, Error> {
        loop {
            let known = self.damaged.count();
            match self.must_be_there(look()) {
                Err(error) if self.note_damage(&error, known)? => {}
                found => return found,
            }
        }
    }

    /// Gives a batch its offset back, which no checksum covers.
    pub(crate) fn write_offset(
        &self,
        file: &dyn LogFile,
        base: Offset,
        position: u32,
        offset: Offset,
    ) -> Result<(), Error> {
        let what = format!("the offset of a batch has changed; it was {offset}");
        self.correct(file, base, position, &offset.0.to_be_bytes(), &what)
    }

    /// The same for its leader epoch.
    pub(crate) fn write_epoch(
        &self,
        file: &dyn LogFile,
        base: Offset,
        position: u32,
        epoch: LeaderEpoch,
    ) -> Result<(), Error> {
        let what = format!("the leader epoch of a batch has changed; it was {epoch}");
        self.correct(
            file,
            base,
            position + EPOCH_AT,
            &epoch.0.to_be_bytes(),
            &what,
        )
    }

    /// The same for its magic, of which there is only one.
    pub(crate) fn write_magic(
        &self,
        file: &dyn LogFile,
        base: Offset,
        position: u32,
    ) -> Result<(), Error> {
        let what = "the format of a batch has changed; it was written anew";
        self.correct(file, base, position + MAGIC_AT, &MAGIC.to_be_bytes(), what)
    }

    fn correct(
        &self,
        file: &dyn LogFile,
        base: Offset,
        position: u32,
        bytes: &[u8],
        what: &str,
    ) -> Result<(), Error> {
        let path = self.path(base, suffix::LOG);
        report(&path, u64::from(position), what);
        write_all_at(file, &mut [io::IoSlice::new(bytes)], u64::from(position))
            .and_then(|()| file.sync())
            .map_err(|error| self.directory.fatal(&path, &error))
    }

    /// Takes note of damage in a segment's log and reports it. Returns whether another look finds
    /// more, as something is known that was not when `known` places were.
    pub(crate) fn note_damage(&self, error: &Error, known: usize) -> Result<bool, Error> {
        let Error::Corrupt {
            path,
            position,
            what,
        } = error
        else {
            return Ok(false);
        };

        let Some((base, at)) = place_in_log(error) else {
            if self.damaged.files.lock().insert(path.clone()) {
                report(path, *position, what);
            }
            return Ok(false);
        };

        if self.damaged.end_of(base, at).is_some() {
            return Ok(self.damaged.count() != known);
        }
        let file = self.open_to_read(base, FileKind::Log)?;
        let end = next_valid(&*file, at, base)
            .map_err(|error| self.failed(base, FileKind::Log, &error))?;
        if self.damaged.insert(base, at, end) {
            report(path, *position, what);
        }
        Ok(true)
    }
}

/// The segment and the position in its log that an error is about.
pub(crate) fn place_in_log(error: &Error) -> Option<(Offset, u32)> {
    let Error::Corrupt { path, position, .. } = error else {
        return None;
    };
    match parse_file_name(path.file_name()?.to_str()?)? {
        (base, suffix::LOG) => Some((Offset(base), u32::try_from(*position).ok()?)),
        _ => None,
    }
}

const CHUNK: usize = 1 << 20;

/// Where in a batch its leader epoch and its magic are. No checksum covers them.
const EPOCH_AT: u32 = 12;
pub(crate) const MAGIC_AT: u32 = 16;

/// Where the first valid batch starts after `position`, or else where the file ends.
///
/// The damaged batch's own length is tried first. So a record that contains batches is not mistaken
/// for them, unless the length is damaged too.
pub(crate) fn next_valid(
    file: &dyn LogFile,
    position: u32,
    segment_base: Offset,
) -> io::Result<u32> {
    let expected = Expected::first_of(segment_base);
    let mut chunk = Vec::new();
    let claimed =
        header_at(file, position)?.and_then(|header| position.checked_add(header.size_in_file()));
    if let Some(next) = claimed
        && (is_valid(file, next, &expected)? || is_end(file, next)?)
    {
        return Ok(next);
    }

    let unverified = Expected {
        verify_crc: false,
        ..expected
    };
    let mut from = position.saturating_add(1);
    loop {
        chunk.clear();
        file.read_at(&mut chunk, CHUNK, u64::from(from))?;
        let length = u32::try_from(chunk.len()).expect("a chunk is small");
        if chunk.len() < HEADER_LEN {
            return Ok(from.saturating_add(length));
        }

        let starts = chunk.len() - HEADER_LEN + 1;
        for (at, start) in (from..).zip(0..starts) {
            if matches!(
                scan::step(&chunk[start..], &unverified),
                scan::ScanResult::Batch(_)
            ) && is_valid(file, at, &expected)?
            {
                return Ok(at);
            }
        }
        from += u32::try_from(starts).expect("a chunk is small");
    }
}

/// Reads the header at a position, if one is there.
pub(crate) fn header_at(file: &dyn LogFile, position: u32) -> io::Result<Option<BatchHeader>> {
    let mut bytes = Vec::with_capacity(HEADER_LEN);
    file.read_at(&mut bytes, HEADER_LEN, u64::from(position))?;
    Ok(BatchHeader::read(&bytes).ok())
}

fn is_end(file: &dyn LogFile, position: u32) -> io::Result<bool> {
    let mut last = Vec::new();
    file.read_at(&mut last, 2, u64::from(position) - 1)?;
    Ok(last.len() == 1)
}

/// Whether a whole batch that matches its CRC starts at `position`.
pub(crate) fn is_valid(file: &dyn LogFile, position: u32, expected: &Expected) -> io::Result<bool> {
    let mut header = Vec::new();
    file.read_at(&mut header, HEADER_LEN, u64::from(position))?;
    let unverified = Expected {
        verify_crc: false,
        ..*expected
    };
    match scan::step(&header, &unverified) {
        scan::ScanResult::Batch(batch) => matches_crc(file, position, &batch, header),
        _ => Ok(false),
    }
}

/// The batch at a position, if all of it lies before `end` and matches its CRC, whatever its offset
/// and its magic say.
pub(crate) fn whole_batch(
    file: &dyn LogFile,
    position: u32,
    end: u32,
) -> io::Result<Option<BatchHeader>> {
    let mut bytes = Vec::new();
    file.read_at(&mut bytes, HEADER_LEN, u64::from(position))?;
    let Some(header) = bytes.first_chunk_mut::<HEADER_LEN>() else {
        return Ok(None);
    };

    let magic =
        std::mem::replace(&mut header[MAGIC_AT as usize], MAGIC.cast_unsigned()).cast_signed();
    let offset = header.first_chunk_mut().expect("the header begins with it");
    let base_offset = Offset(i64::from_be_bytes(std::mem::take(offset)));
    let Ok(header) = BatchHeader::read(&bytes) else {
        return Ok(None);
    };

    let is_whole = header.size_in_bytes() <= end.saturating_sub(position) as usize
        && matches_crc(file, position, &header, bytes)?;
    Ok(is_whole.then_some(BatchHeader {
        base_offset,
        magic,
        ..header
    }))
}

/// Whether a batch matches its CRC. It is read piece by piece, as its length may be made up.
///
/// `piece` begins as the bytes of its header.
fn matches_crc(
    file: &dyn LogFile,
    position: u32,
    header: &BatchHeader,
    mut piece: Vec<u8>,
) -> io::Result<bool> {
    let mut check = BatchCheck::from(position, header.base_offset);
    let mut at = position;
    let mut left = header.size_in_bytes();
    while !piece.is_empty() {
        if check.take(&piece, at).is_err() {
            return Ok(false);
        }
        at += u32::try_from(piece.len()).expect("a piece is small");
        left -= piece.len();
        piece.clear();
        file.read_at(&mut piece, left.min(CHUNK), u64::from(at))?;
    }
    Ok(left == 0)
}
