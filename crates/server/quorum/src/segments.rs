//! The files of the metadata log, and what is in them after a crash.
//!
//! A segment is named after the offset of its first record. Each write is flushed before the next
//! begins, so a crash can tear the last write and nothing else. Whatever else does not read as it
//! should is damage: it is an error that names file and byte, and nothing is changed or forgotten.
//! Only what a snapshot holds as well is not missed.
use crate::disk::invalid;
use base::{ColdSort, LeaderEpoch, Offset};
use bytes::Bytes;
use host::files::{self, Access, FileSystem};
use records::{Batches, HEADER_LEN, MAGIC, RecordBatch};
use std::{
    io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

/// A batch and where it lies.
#[derive(Clone, Debug)]
pub(crate) struct LocatedBatch {
    pub(crate) batch: RecordBatch,
    pub(crate) segment: Offset,
    pub(crate) position: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) base_offset: Offset,
    pub(crate) size: u64,
}

/// What is known of a log before it is read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogHints {
    /// A snapshot holds everything before.
    pub(crate) start: Offset,
    /// The newest epoch that this node voted in, if that is known. The epoch of a batch lies
    /// outside its CRC, so that one which goes back or beyond is damage that nothing else shows.
    pub(crate) last_epoch: Option<LeaderEpoch>,
    /// Everything before was flushed.
    pub(crate) flushed: Option<Offset>,
    /// The server stopped in order, so that no write can be torn.
    pub(crate) is_clean: bool,
}

/// The log as it was found. Nothing has been changed.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) segments: Vec<Segment>,
    pub(crate) next_offset: Offset,
    /// The last file has a torn end, from its `size` on.
    pub(crate) is_torn: bool,
    /// The last file ends before `next_offset`, as a snapshot has more. Nothing may be appended to
    /// it.
    pub(crate) is_behind: bool,
}

pub(crate) fn path(dir: &Path, base_offset: Offset) -> PathBuf {
    dir.join(format!("{:020}.log", base_offset.0))
}

/// Reads every segment and hands each batch to `found` in order.
///
/// # Errors
/// Where anything is damaged or missing that no snapshot holds, with file and byte.
pub(crate) fn read(
    fs: &dyn FileSystem,
    dir: &Path,
    known: &LogHints,
    mut found: impl FnMut(LocatedBatch) -> io::Result<()>,
) -> io::Result<Log> {
    let base_offsets = list(fs, dir)?;
    let mut log = Log {
        next_offset: known.start,
        ..Log::default()
    };
    let mut epochs = LeaderEpoch::ZERO..=known.last_epoch.unwrap_or(LeaderEpoch(i32::MAX));

    for (index, &base_offset) in base_offsets.iter().enumerate() {
        let path = path(dir, base_offset);
        if base_offset > log.next_offset {
            let missing = what_is_missing(dir, &log);
            let text = format!(
                "{} begins with offset {base_offset}, but {missing}; {RESTORE}",
                path.display()
            );
            return Err(invalid(text));
        }

        let next_segment = base_offsets.get(index + 1).copied();
        let contents = Bytes::from(fs.read(&path)?);
        let length = contents.len() as u64;
        let scan = scan(&contents, base_offset, &mut epochs, &mut found)?;
        log.segments.push(Segment {
            base_offset,
            size: scan.valid,
        });
        log.next_offset = log.next_offset.max(scan.next_offset);
        log.is_behind = scan.next_offset < log.next_offset;
        if scan.valid == length {
            continue;
        }

        // Where the part that is not missed ends, if the file goes no further.
        let ends_at = next_segment.or(known.flushed);
        if scan.next_offset < known.start && ends_at.is_some_and(|end| end <= known.start) {
            tracing::warn!(path = %path.display(), byte = scan.valid, "the metadata log is damaged where a snapshot has all that it said");
            continue;
        }

        let may_be_torn = !known.is_clean
            && known
                .flushed
                .is_none_or(|flushed| scan.next_offset >= flushed);
        if next_segment.is_none()
            && may_be_torn
            && whole_batches(&contents, scan.valid).next().is_none()
        {
            log.is_torn = true;
            continue;
        }
        return Err(invalid(damaged(&path, &scan)));
    }

    match known.flushed {
        Some(flushed) if log.next_offset < flushed => {
            Err(invalid(lacks_its_end(dir, &log, flushed)))
        }
        _ => Ok(log),
    }
}

const RESTORE: &str = "nothing was changed; if other controllers vote, name them in \
     controller.quorum.bootstrap.servers and move this folder away; else restore the folder from \
     a backup";

fn damaged(path: &Path, scan: &Scan) -> String {
    let Scan {
        valid,
        next_offset,
        why,
        ..
    } = scan;
    let (path, flushed) = (
        path.display(),
        path.with_file_name(crate::flushed_offset::FILE_NAME),
    );
    format!(
        "{path} is damaged at byte {valid}, where offset {next_offset} begins ({why}); \
         {RESTORE}, or give up all changes of metadata from that offset on: cut this file there \
         (truncate -s {valid} {path}), and remove {} and any later segment",
        flushed.display()
    )
}

fn lacks_its_end(dir: &Path, log: &Log, flushed: Offset) -> String {
    format!(
        "the metadata log was written up to offset {flushed}, but {}; {RESTORE}, or give up the \
         changes that are missing: remove {}",
        what_is_missing(dir, log),
        dir.join(crate::flushed_offset::FILE_NAME).display(),
    )
}

/// Names the file that ends too early, and the one that should come next.
fn what_is_missing(dir: &Path, log: &Log) -> String {
    let next = path(dir, log.next_offset);
    match log.segments.last() {
        Some(last) if path(dir, last.base_offset) != next => format!(
            "{} ends at byte {} with offset {}: it is cut off, or {} is missing",
            path(dir, last.base_offset).display(),
            last.size,
            log.next_offset,
            next.display()
        ),
        _ => format!("{} is missing or empty", next.display()),
    }
}

/// How far a file can be read.
struct Scan {
    /// How many bytes are whole batches that follow one another.
    valid: u64,
    /// The offset after them.
    next_offset: Offset,
    /// What is wrong with what follows.
    why: String,
}

fn scan(
    contents: &Bytes,
    base_offset: Offset,
    epochs: &mut RangeInclusive<LeaderEpoch>,
    found: &mut impl FnMut(LocatedBatch) -> io::Result<()>,
) -> io::Result<Scan> {
    let mut scan = Scan {
        valid: 0,
        next_offset: base_offset,
        why: "a batch is cut off".to_owned(),
    };
    for batch in Batches::new(contents.clone()) {
        let fault = match &batch {
            Ok(batch) => fault(batch, scan.next_offset, epochs),
            Err(error) => Some(error.to_string()),
        };
        let (Ok(batch), None) = (batch, &fault) else {
            scan.why = fault.expect("a batch that cannot be read has a fault");
            break;
        };

        let header = batch.header();
        scan.next_offset = header.next_offset();
        *epochs = header.partition_leader_epoch..=*epochs.end();
        let size = batch.bytes().len() as u64;
        found(LocatedBatch {
            batch,
            segment: base_offset,
            position: scan.valid,
        })?;
        scan.valid += size;
    }
    Ok(scan)
}

fn fault(
    batch: &RecordBatch,
    expected: Offset,
    epochs: &RangeInclusive<LeaderEpoch>,
) -> Option<String> {
    let header = batch.header();
    let offset = header.base_offset;
    let epoch = header.partition_leader_epoch;
    if let Err(error) = batch.verify_crc() {
        return Some(error.to_string());
    }
    if offset != expected {
        return Some(format!("the batch there has offset {offset}"));
    }
    let first = epochs.start();
    let last = epochs.end();
    (!epochs.contains(&epoch)).then(|| {
        format!(
            "the batch there has epoch {epoch}; {first} to {last} can be, by the log before it \
             and quorum-state"
        )
    })
}

/// Returns the whole batches that begin anywhere from this byte on. A torn end has none.
pub(crate) fn whole_batches(contents: &Bytes, from: u64) -> impl Iterator<Item = RecordBatch> {
    const MAGIC_AT: usize = 16;
    let starts =
        usize::try_from(from).unwrap_or(usize::MAX)..contents.len().saturating_sub(HEADER_LEN);
    starts
        .filter(|at| contents[at + MAGIC_AT] == MAGIC.cast_unsigned())
        .filter_map(|at| Batches::new(contents.slice(at..)).next()?.ok())
        .filter(|batch| batch.verify_crc().is_ok())
}

pub(crate) fn list(fs: &dyn FileSystem, dir: &Path) -> io::Result<Vec<Offset>> {
    let files = fs.list(dir)?;
    let base_offset = |name: &str| name.strip_suffix(".log")?.parse().ok().map(Offset);
    let mut base_offsets: Vec<_> = files
        .iter()
        .filter_map(|file| base_offset(&file.name))
        .collect();
    base_offsets.cold_sort();
    Ok(base_offsets)
}

pub(crate) fn truncate(fs: &dyn FileSystem, path: &Path, size: u64) -> io::Result<()> {
    let file = fs.open(path, Access::Existing)?;
    file.set_len(size)?;
    file.sync()
}

pub(crate) fn remove(fs: &dyn FileSystem, dir: &Path, base_offsets: &[Offset]) -> io::Result<()> {
    for base_offset in base_offsets {
        files::remove_if_exists(fs, &path(dir, *base_offset))?;
    }
    if base_offsets.is_empty() {
        Ok(())
    } else {
        fs.sync_folder(dir)
    }
}

/// Removes the last files of the log, so that a crash leaves one without a hole.
pub(crate) fn remove_last(
    fs: &dyn FileSystem,
    dir: &Path,
    base_offsets: &[Offset],
) -> io::Result<()> {
    base_offsets
        .iter()
        .rev()
        .try_for_each(|base_offset| remove(fs, dir, &[*base_offset]))
}

/// One batch, checked again.
pub(crate) fn read_batch(
    fs: &dyn FileSystem,
    dir: &Path,
    segment: Offset,
    position: u64,
    size: usize,
) -> io::Result<RecordBatch> {
    let mut bytes = Vec::new();
    fs.open(&path(dir, segment), Access::ReadOnly)?
        .read_at(&mut bytes, size, position)?;
    let batch = RecordBatch::parse(Bytes::from(bytes)).map_err(invalid)?;
    batch.verify_crc().map_err(invalid)?;
    Ok(batch)
}
