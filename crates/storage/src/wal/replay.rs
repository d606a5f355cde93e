//! Writes the entries of the write-ahead log back to their segments, syncs those, and removes its files.
//!
//! Apache Kafka and earlier versions ignore these files. One of them may have used the directory since the crash, so a valid batch is
//! never replaced by another one. A file with an entry that does not fit is set aside.
use super::entry::{self, FileName, Item};
use crate::{
    Error,
    damaged_places::{report, whole_batch},
    directory::Directory,
    fs::{self, Access, LogFile},
    log::is_folder_of,
    names::{self, suffix},
    parallel, properties,
};
use base::{Offset, TopicId};
use records::{BatchHeader, HEADER_LEN};
use std::{
    collections::BTreeMap,
    io::{self, IoSlice},
    path::Path,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

/// How the last run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// So it was another program, which has left the files of an earlier run.
    Orderly,
    /// The system has kept all that was written to the segments.
    Killed,
    /// The segments may lack what was not synced.
    Unknown,
}

/// What one file has of one segment.
#[derive(Debug, Default)]
struct SegmentCopy {
    topic_id: Option<TopicId>,
    ranges: Vec<CopiedRange>,
}

/// Entries that follow each other in their segment.
#[derive(Debug)]
struct CopiedRange {
    position: u32,
    batches: Vec<u8>,
}

/// By folder and base offset.
type Copies = BTreeMap<(String, Offset), SegmentCopy>;

struct Replay<'a> {
    directory: &'a Directory,
    stop: Stop,
    /// An entry could not be read, so a segment may lack bytes before a later one.
    has_met_damage: bool,
    restored_bytes: AtomicUsize,
}

/// To be called before any log of the directory is opened. `listing` is what lies in the directory.
pub(crate) fn replay(directory: &Directory, listing: &[fs::Entry], stop: Stop) -> Result<(), Error> {
    let mut names: Vec<FileName> = listing.iter().filter_map(|entry| FileName::parse(&entry.name)).collect();
    names.sort_unstable();
    let mut replay = Replay { directory, stop, has_met_damage: false, restored_bytes: AtomicUsize::new(0) };
    for name in &names {
        let path = name.path_in(&directory.path);
        let removed = if stop != Stop::Orderly && replay.apply(&path, name.marker)? {
            directory.fs.remove_file(&path)
        } else {
            let to = path.with_extension(format!("wal{}", suffix::SET_ASIDE));
            tracing::warn!(
                path = %to.display(),
                "the logs were changed after a crash, and this write-ahead log no longer fits them; it is set aside. If the power had \
                 failed, it may have records that the logs lack. Otherwise remove it"
            );
            directory.fs.rename(&path, &to)
        };
        removed.map_err(|error| directory.failed(&path, &error))?;
    }
    let bytes = replay.restored_bytes.into_inner();
    if bytes > 0 {
        tracing::info!(directory = %directory.path.display(), bytes, "records were restored from the write-ahead log");
    }
    // Also without files: a process that was killed may have removed one, which must not come back.
    if stop == Stop::Orderly && names.is_empty() { Ok(()) } else { directory.sync_names() }
}

impl Replay<'_> {
    /// Returns whether all entries of the file fit their segments.
    fn apply(&mut self, path: &Path, marker: u64) -> Result<bool, Error> {
        let copies = Vec::from_iter(self.read(path, marker)?);
        let (directory, all_fit) = (self.directory, AtomicBool::new(true));
        let threads = directory.wal.threads_for(copies.len());
        parallel::try_each(copies, threads, |((folder, base), copy)| {
            let folder = directory.path.join(folder);
            let path = folder.join(names::file_name(base.0, suffix::LOG));
            if self.stop == Stop::Unknown
                && !self.restore(&folder, base, &copy).map_err(|error| directory.failed(&path, &error))?
            {
                tracing::warn!(path = %path.display(), "the segment does not fit its copy in the write-ahead log");
                all_fit.store(false, Relaxed);
            }
            directory.sync_if_exists(&path)
        })?;
        Ok(all_fit.into_inner())
    }

    fn read(&mut self, path: &Path, marker: u64) -> Result<Copies, Error> {
        let content = self.directory.fs.read(path).map_err(|error| self.directory.failed(path, &error))?;
        let mut copies = Copies::new();
        for item in entry::read(marker, &content.into()) {
            let entry = match item {
                Item::Entry(entry) => entry,
                Item::Unreadable(position) => {
                    self.has_met_damage = true;
                    tracing::warn!(path = %path.display(), position, "an entry of the write-ahead log is torn or damaged");
                    continue;
                }
                Item::Unknown(position) => {
                    let why = format!(
                        "the entry at byte {position} is of an unknown format; start the version that wrote it, and stop that in order"
                    );
                    return Err(Error::Malformed { path: path.to_owned(), what: "write-ahead log", why });
                }
            };
            let copy = copies.entry((entry.folder, entry.base)).or_default();
            copy.topic_id = entry.topic_id;
            match copy.ranges.last_mut().filter(|range| range.end() == u64::from(entry.position)) {
                Some(range) => range.batches.extend_from_slice(&entry.batches),
                None => copy
                    .ranges
                    .push(CopiedRange { position: entry.position, batches: entry.batches.to_vec() }),
            }
        }
        Ok(copies)
    }

    /// Returns whether the copy fits the segment.
    fn restore(&self, folder: &Path, base: Offset, copy: &SegmentCopy) -> io::Result<bool> {
        let fs = &*self.directory.fs;
        if !fs::is_folder(fs, folder)? || !is_of_topic(fs, folder, copy.topic_id)? {
            return Ok(false);
        }
        let (mut length, mut next_base) = (None, Offset::MAX);
        for entry in fs.list(folder)? {
            match names::parse_file_name(&entry.name) {
                Some((offset, suffix::LOG)) if offset == base.0 => length = Some(entry.length),
                Some((offset, suffix::LOG)) if offset > base.0 => next_base = next_base.min(Offset(offset)),
                _ => {}
            }
        }
        // Retention removes a segment only when a later one is there.
        let Some(mut length) = length else { return Ok(next_base < Offset::MAX) };
        let path = folder.join(names::file_name(base.0, suffix::LOG));
        let file = fs.open(&path, Access::Existing)?;
        for range in &copy.ranges {
            let position = u64::from(range.position);
            if position > length && !self.has_met_damage {
                return Ok(false);
            }
            let Some(lost) = range.lost_bytes(&*file, next_base)? else { return Ok(false) };
            if position > length {
                report(
                    &path,
                    length,
                    "records are lost, because their copy in the write-ahead log is damaged",
                );
            }
            // Also what seems to be there: after a failed write, the page cache has what the disk lacks.
            fs::write_all_at(&*file, &mut [IoSlice::new(&range.batches)], position)?;
            length = length.max(range.end());
            self.restored_bytes.fetch_add(lost, Relaxed);
        }
        Ok(true)
    }
}

impl CopiedRange {
    fn end(&self) -> u64 {
        u64::from(self.position) + self.batches.len() as u64
    }

    /// The size of the batches that the segment lacks. `None` if it has other batches in their place, or the next segment has their offsets.
    fn lost_bytes(&self, file: &dyn LogFile, next_base: Offset) -> io::Result<Option<usize>> {
        let mut present = Vec::new();
        file.read_at(&mut present, self.batches.len(), u64::from(self.position))?;
        present.resize(self.batches.len(), 0);
        let (mut at, mut lost) = (0, 0);
        while at < self.batches.len() {
            let Ok(header) = BatchHeader::read(&self.batches[at..]) else { return Ok(None) };
            let Some(batch) = self.batches.get(at..at + header.size_in_bytes()) else { return Ok(None) };
            let (found, position) = (&present[at..at + batch.len()], self.position + at as u32);
            if found != batch {
                // Most file systems give zeros for what they have not written.
                let is_unwritten = found.iter().zip(batch).all(|(found, byte)| *found == 0 || found == byte);
                let is_lost = is_unwritten
                    || whole_batch(file, position, u32::MAX)?.is_none_or(|other| other.crc == header.crc)
                        && (at > 0 || is_boundary(file, position)?);
                if !is_lost || header.next_offset() > next_base {
                    return Ok(None);
                }
                lost += batch.len();
            }
            at += batch.len();
        }
        Ok(Some(lost))
    }
}

/// Whether the batches of a segment lead to this position.
fn is_boundary(file: &dyn LogFile, position: u32) -> io::Result<bool> {
    let (mut at, mut bytes) = (0, Vec::with_capacity(HEADER_LEN));
    while at < u64::from(position) {
        bytes.clear();
        file.read_at(&mut bytes, HEADER_LEN, at)?;
        let Ok(header) = BatchHeader::read(&bytes) else { break };
        at += header.size_in_bytes() as u64;
    }
    Ok(at == u64::from(position))
}

fn is_of_topic(fs: &dyn fs::FileSystem, folder: &Path, topic_id: Option<TopicId>) -> io::Result<bool> {
    let content = fs::read_if_exists(fs, &folder.join(names::PARTITION_METADATA))?.unwrap_or_default();
    let found = properties::decode_topic_id(&String::from_utf8_lossy(&content)).unwrap_or_default();
    Ok(topic_id.is_none_or(|topic_id| is_folder_of(found, topic_id)))
}
