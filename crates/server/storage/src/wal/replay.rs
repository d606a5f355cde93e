//! Writes the entries of the write-ahead log back to their segments, syncs those, and removes its
//! files.
//!
//! That is also done after a kill. The system has then kept all that was written, unless the disk
//! has refused some of it meanwhile.
//!
//! Apache Kafka and earlier versions ignore these files. One of them may have used the directory
//! since the crash, so a valid batch is never replaced by another one. A file with an entry that
//! does not fit is set aside.
use super::{
    entry::{self, FileName, Item},
    segment_path,
};
use crate::{
    Error,
    checkpoint::Offsets,
    damaged_places::{header_at, report, whole_batch},
    directory::Directory,
    fs::{self, Access, LogFile},
    log::is_folder_of,
    names::{self, suffix},
    parallel, properties,
};
use base::{ColdSort, Offset, TopicId};
use parking_lot::Mutex;
use records::BatchHeader;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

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
    /// An entry could not be read, so a segment may lack bytes before a later one.
    has_met_damage: bool,
    restored_bytes: AtomicUsize,
    /// After such damage: for each log, the offset after the first batch of its last range.
    ends: Mutex<Offsets>,
}

/// To be called before any log of the directory is opened. `listing` is what lies in the directory.
/// If the last stop `was_orderly`, it was that of another program, which has left the files of an
/// earlier run.
///
/// Where entries are damaged, it returns the offsets below which logs were durable. So recovery
/// takes the gaps for damage, and keeps what lies after them.
pub(crate) fn replay(
    directory: &Directory,
    listing: &[fs::Entry],
    was_orderly: bool,
) -> Result<Offsets, Error> {
    let mut names: Vec<FileName> = listing
        .iter()
        .filter_map(|entry| FileName::parse(&entry.name))
        .collect();
    names.cold_sort();

    let (has_met_damage, restored_bytes, ends) = Default::default();
    let mut replay = Replay {
        directory,
        has_met_damage,
        restored_bytes,
        ends,
    };

    for name in &names {
        let path = name.path_in(&directory.path);
        let say_to_keep = |_: &Error| {
            tracing::error!(
                path = %path.display(),
                "the write-ahead log could not be written back, and may have the only copy of \
                 acknowledged records. Do not remove it; make room on the disk or repair it, and \
                 start again"
            );
        };

        let removed = if !was_orderly && replay.apply(*name).inspect_err(say_to_keep)? {
            directory.fs.remove_file(&path)
        } else {
            let to = path.with_extension(format!("wal{}", suffix::SET_ASIDE));
            tracing::warn!(
                path = %to.display(),
                "the logs were changed after a crash, and this write-ahead log no longer fits \
                 them; it is set aside. If the power had failed, it may have records that the \
                 logs lack. Otherwise remove it"
            );
            directory.last_run.doubt();
            directory.fs.rename(&path, &to)
        };
        removed.map_err(|error| directory.failed(&path, &error))?;
    }

    let bytes = replay.restored_bytes.into_inner();
    if bytes > 0 {
        // It was more than a kill, whatever it looks like. Logs without copies may have lost
        // something.
        directory.last_run.doubt();
        tracing::info!(directory = %directory.path.display(), bytes, "records were restored from the write-ahead log");
    }

    // Also without files: a process that was killed may have removed one, which must not come back.
    if !was_orderly || !names.is_empty() {
        directory.sync_names()?;
    }
    Ok(replay.ends.into_inner())
}

/// Writes the copies that these files have of these segments once more. What a failed write has
/// left in the page cache is not written by a sync.
pub(super) fn write_again(
    directory: &Directory,
    names: &[FileName],
    segments: &BTreeSet<PathBuf>,
) -> Result<(), Error> {
    if segments.is_empty() {
        return Ok(());
    }
    names
        .iter()
        .try_for_each(|name| write_copies(directory, read(directory, *name)?.0, segments))
}

fn write_copies(
    directory: &Directory,
    copies: Copies,
    segments: &BTreeSet<PathBuf>,
) -> Result<(), Error> {
    for ((folder, base), copy) in copies {
        let path = segment_path(directory, &folder, base);
        if !segments.contains(&path) {
            continue;
        }
        let written = directory.fs.open(&path, Access::Existing).and_then(|file| {
            copy.ranges
                .iter()
                .try_for_each(|range| range.write_to(&*file))
        });
        match written {
            // Retention has removed it. Or the file system needs room to overwrite, and the drain
            // is what makes room.
            Err(error) if error.kind() == io::ErrorKind::NotFound || fs::is_no_space(&error) => {}
            written => written.map_err(|error| directory.failed(&path, &error))?,
        }
    }
    Ok(())
}

/// Also returns whether an entry could not be read.
fn read(directory: &Directory, name: FileName) -> Result<(Copies, bool), Error> {
    let path = name.path_in(&directory.path);
    let content = directory.read_if_exists(&path)?;
    let mut copies = Copies::new();
    let mut is_damaged = false;
    for item in entry::read(name.marker, &content.unwrap_or_default().into()) {
        let entry = match item {
            Item::Entry(entry) => entry,
            Item::Unreadable(position) => {
                is_damaged = true;
                tracing::warn!(path = %path.display(), position, "an entry of the write-ahead log is torn or damaged");
                continue;
            }
            Item::Unknown(position) => {
                let why = format!(
                    "the entry at byte {position} is of an unknown format; start the version \
                     that wrote it, and stop that in order"
                );
                return Err(Error::Malformed {
                    path,
                    what: "write-ahead log",
                    why,
                });
            }
        };

        let copy = copies.entry((entry.folder, entry.base)).or_default();
        copy.topic_id = entry.topic_id;
        match copy
            .ranges
            .last_mut()
            .filter(|range| range.end() == u64::from(entry.position))
        {
            Some(range) => range.batches.extend_from_slice(&entry.batches),
            None => {
                copy.ranges.push(CopiedRange {
                    position: entry.position,
                    batches: entry.batches.to_vec(),
                });
            }
        }
    }
    Ok((copies, is_damaged))
}

impl Replay<'_> {
    /// Returns whether all entries of the file fit their segments.
    fn apply(&mut self, name: FileName) -> Result<bool, Error> {
        let directory = self.directory;
        let all_fit = AtomicBool::new(true);
        let (copies, is_damaged) = read(directory, name)?;
        self.has_met_damage |= is_damaged;

        let threads = directory.barrier.threads_for(copies.len());
        parallel::try_each(Vec::from_iter(copies), threads, |((folder, base), copy)| {
            let path = segment_path(directory, &folder, base);
            let fits = self.restore(&directory.path.join(&folder), base, &copy);
            if !fits.map_err(|error| directory.failed(&path, &error))? {
                tracing::warn!(path = %path.display(), "the segment does not fit its copy in the write-ahead log");
                all_fit.store(false, Relaxed);
            } else if self.has_met_damage {
                self.note_end(&folder, &copy);
            }
            directory.sync_if_exists(&path)
        })?;
        Ok(all_fit.into_inner())
    }

    fn note_end(&self, folder: &str, copy: &SegmentCopy) {
        let last = copy
            .ranges
            .last()
            .and_then(|range| BatchHeader::read(&range.batches).ok());
        if let (Some(partition), Some(last)) = (names::parse_log_folder(folder), last) {
            let mut ends = self.ends.lock();
            let end = ends.entry(partition).or_default();
            *end = last.next_offset().max(*end);
        }
    }

    /// Returns whether the copy fits the segment.
    fn restore(&self, folder: &Path, base: Offset, copy: &SegmentCopy) -> io::Result<bool> {
        let fs = &*self.directory.fs;
        if !fs::is_folder(fs, folder)? || !is_of_topic(fs, folder, copy.topic_id)? {
            return Ok(false);
        }

        let mut length = None;
        let mut next_base = Offset::MAX;
        for entry in fs.list(folder)? {
            match names::parse_file_name(&entry.name) {
                Some((offset, suffix::LOG)) if offset == base.0 => length = Some(entry.length),
                Some((offset, suffix::LOG)) if offset > base.0 => {
                    next_base = next_base.min(Offset(offset));
                }
                _ => {}
            }
        }

        // Retention removes a segment only when a later one is there.
        let Some(mut length) = length else {
            return Ok(next_base < Offset::MAX);
        };

        let path = folder.join(names::file_name(base.0, suffix::LOG));
        let file = fs.open(&path, Access::Existing)?;
        for range in &copy.ranges {
            let position = u64::from(range.position);
            if position > length && !self.has_met_damage {
                return Ok(false);
            }

            let Some(lost) = range.lost_bytes(&*file, next_base)? else {
                return Ok(false);
            };
            if position > length {
                report(
                    &path,
                    length,
                    "records are lost, because their copy in the write-ahead log is damaged",
                );
            }

            // Also what seems to be there: after a failed write, the page cache has what the disk
            // lacks.
            range.write_to(&*file)?;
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

    fn write_to(&self, file: &dyn LogFile) -> io::Result<()> {
        fs::write_all_at(
            file,
            &mut [IoSlice::new(&self.batches)],
            u64::from(self.position),
        )
    }

    /// The size of the batches that the segment lacks. `None` if it has other batches in their
    /// place, or their offsets are elsewhere.
    fn lost_bytes(&self, file: &dyn LogFile, next_base: Offset) -> io::Result<Option<usize>> {
        let mut present = Vec::new();
        file.read_at(&mut present, self.batches.len(), u64::from(self.position))?;
        present.resize(self.batches.len(), 0);
        let mut at = 0;
        let mut lost = 0;
        while at < self.batches.len() {
            let Ok(header) = BatchHeader::read(&self.batches[at..]) else {
                return Ok(None);
            };
            let Some(batch) = self.batches.get(at..at + header.size_in_bytes()) else {
                return Ok(None);
            };

            let found = &present[at..at + batch.len()];
            let position = self.position + at as u32;
            if found != batch {
                // Most file systems give zeros for what they have not written.
                let is_unwritten = found
                    .iter()
                    .zip(batch)
                    .all(|(found, byte)| *found == 0 || found == byte);
                let is_lost = is_unwritten
                    || whole_batch(file, position, u32::MAX)?
                        .is_none_or(|other| other.crc == header.crc)
                        && (at > 0 || walk_to(file, position)?.0 == position);

                // Compaction moves later batches to the front of a closed segment.
                let is_passed = at == 0
                    && next_base < Offset::MAX
                    && walk_to(file, position)?.1 > header.base_offset;
                if !is_lost || is_passed || header.next_offset() > next_base {
                    return Ok(None);
                }
                lost += batch.len();
            }
            at += batch.len();
        }
        Ok(Some(lost))
    }
}

/// Follows the batches of a segment until one ends at or beyond a position. Returns the position
/// and the offset that they lead to.
fn walk_to(file: &dyn LogFile, position: u32) -> io::Result<(u32, Offset)> {
    let mut at = 0;
    let mut next = Offset::ZERO;
    while at < position
        && let Some(header) = header_at(file, at)?
    {
        (at, next) = (
            at.saturating_add(header.size_in_file()),
            header.next_offset(),
        );
    }
    Ok((at, next))
}

fn is_of_topic(
    fs: &dyn fs::FileSystem,
    folder: &Path,
    topic_id: Option<TopicId>,
) -> io::Result<bool> {
    let content =
        fs::read_if_exists(fs, &folder.join(names::PARTITION_METADATA))?.unwrap_or_default();
    let found = properties::decode_topic_id(&String::from_utf8_lossy(&content)).unwrap_or_default();
    Ok(topic_id.is_none_or(|topic_id| is_folder_of(found, topic_id)))
}
