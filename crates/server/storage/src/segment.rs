//! A segment's files: where they are, and how a batch is found in them.
pub(crate) use crate::headers::{HeaderScan, corrupt};
use crate::{
    Error,
    damaged_places::{DamagedPlaces, header_at, is_valid, report},
    fs::{Access, LogFile},
    home::Home,
    index::{self, Entry, Indexes, OFFSET_ENTRY, OffsetEntry, TIME_ENTRY, TimeEntry},
    manifest::SegmentSummary,
    missing::MissingOffsets,
    names::{file_name, suffix},
    open_files::{FileKey, FileKind, OpenFiles},
    scan::{self, Expected},
    txn_index::IndexDigest,
};
use base::Offset;
use parking_lot::{Mutex, RwLock};
use records::BatchHeader;
use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

/// Where a log's files are.
#[derive(Debug)]
pub(crate) struct Files {
    pub(crate) directory: Home,
    pub(crate) open: Arc<OpenFiles>,
    /// The log's number among those of this process.
    pub(crate) log: u64,
    /// Changes when the log is deleted or moved.
    pub(crate) folder: RwLock<PathBuf>,
    pub(crate) damaged: DamagedPlaces,
    pub(crate) missing: MissingOffsets,
}

impl FileKind {
    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Log | Self::LogToDrain => suffix::LOG,
            Self::Index => suffix::INDEX,
            Self::TimeIndex => suffix::TIME_INDEX,
            Self::TxnIndex => suffix::TXN_INDEX,
        }
    }
}

impl Files {
    pub(crate) fn path(&self, base: Offset, suffix: &str) -> PathBuf {
        self.folder.read().join(file_name(base.0, suffix))
    }

    pub(crate) fn named(&self, name: &str) -> PathBuf {
        self.folder.read().join(name)
    }

    pub(crate) fn open(&self, base: Offset, kind: FileKind) -> io::Result<Arc<dyn LogFile>> {
        self.open_with(base, kind, Access::Existing)
    }

    /// Not to be emptied by one who finds it missing: a flush and a roll may both come to a
    /// segment's first entries.
    pub(crate) fn open_or_create(
        &self,
        base: Offset,
        kind: FileKind,
    ) -> io::Result<Arc<dyn LogFile>> {
        self.open_with(base, kind, Access::Kept)
    }

    fn open_with(
        &self,
        base: Offset,
        kind: FileKind,
        access: Access,
    ) -> io::Result<Arc<dyn LogFile>> {
        let key = FileKey {
            log: self.log,
            base: base.0,
            kind,
        };
        self.open.get(key, || {
            self.directory
                .fs
                .open(&self.path(base, kind.suffix()), access)
        })
    }

    /// Reads a whole file of a segment. One that is missing counts as empty.
    pub(crate) fn read_or_empty(&self, base: Offset, suffix: &str) -> Result<Vec<u8>, Error> {
        Ok(self
            .directory
            .read_if_exists(&self.path(base, suffix))?
            .unwrap_or_default())
    }

    pub(crate) fn create_log_file(&self, base: Offset) -> Result<(), Error> {
        let file = self
            .directory
            .fs
            .open(&self.path(base, suffix::LOG), Access::Fresh)
            .map_err(|error| self.failed(base, FileKind::Log, &error))?;
        self.open.insert(
            FileKey {
                log: self.log,
                base: base.0,
                kind: FileKind::Log,
            },
            file,
        );
        Ok(())
    }

    pub(crate) fn failed(&self, base: Offset, kind: FileKind, error: &io::Error) -> Error {
        self.directory
            .failed(&self.path(base, kind.suffix()), error)
    }

    /// A segment's log file, for one who knows that it is there.
    pub(crate) fn log_file(&self, base: Offset) -> Result<Arc<dyn LogFile>, Error> {
        self.open(base, FileKind::Log)
            .map_err(|error| self.failed(base, FileKind::Log, &error))
    }

    /// A segment's log file, unless somebody has removed it. The next reader or writer takes note
    /// of that loss.
    pub(crate) fn log_file_if_exists(
        &self,
        base: Offset,
    ) -> Result<Option<Arc<dyn LogFile>>, Error> {
        let has_folder =
            || crate::fs::is_folder(&*self.directory.fs, &self.folder.read()).unwrap_or(false);
        match self.open(base, FileKind::Log) {
            Ok(file) => Ok(Some(file)),
            Err(error) if error.kind() == io::ErrorKind::NotFound && has_folder() => Ok(None),
            Err(error) => Err(self.failed(base, FileKind::Log, &error)),
        }
    }

    /// A file of a segment, for a reader: the segment may be removed meanwhile.
    pub(crate) fn open_to_read(
        &self,
        base: Offset,
        kind: FileKind,
    ) -> Result<Arc<dyn LogFile>, Error> {
        self.open(base, kind).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Error::SegmentGone(self.path(base, kind.suffix())),
            _ => self.failed(base, kind, &error),
        })
    }

    /// For one who knows that no segment was removed: what is gone is missing.
    pub(crate) fn must_be_there<T>(&self, found: Result<T, Error>) -> Result<T, Error> {
        found.map_err(|error| match error {
            Error::SegmentGone(path) if !crate::fs::has_missed() => {
                self.directory.fatal(&path, &io::ErrorKind::NotFound.into())
            }
            error => error,
        })
    }

    /// Whether another program keeps a segment from being [discarded](Self::discard).
    pub(crate) fn is_pinned(&self, base: Offset) -> bool {
        let paths = suffix::OF_SEGMENT.map(|kind| self.path(base, kind));
        let Some(path) = paths.iter().find(|path| self.directory.fs.is_pinned(path)) else {
            return false;
        };
        tracing::warn!(path = %path.display(), "the segment stays until another program closes this file");
        true
    }

    /// Renames a segment's files out of the way, to be removed later.
    pub(crate) fn discard(&self, base: Offset, due_ms: i64) -> Result<(), Error> {
        // The log last: until it goes, a restart finds the segment whole enough.
        for kind in suffix::OF_SEGMENT {
            let from = self.path(base, kind);
            let to = self.path(base, &format!("{kind}{}", suffix::DELETED));
            match self.directory.fs.rename(&from, &to) {
                Ok(()) => self.directory.remove_later(to, false, due_ms),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(self.directory.fatal(&from, &error)),
            }
        }
        // After that, nobody opens them by these names.
        self.open.remove_segment(self.log, base.0);
        Ok(())
    }

    /// Takes a segment out of the log and keeps its records under another name.
    pub(crate) fn set_aside(&self, base: Offset, due_ms: i64) -> Result<PathBuf, Error> {
        let from = self.path(base, suffix::LOG);
        let to = self.free_name(&from)?;
        self.directory
            .fs
            .rename(&from, &to)
            .map_err(|error| self.directory.fatal(&from, &error))?;
        // Its indexes say nothing that it does not.
        self.discard(base, due_ms)?;
        Ok(to)
    }

    /// Copies the bytes of a segment from a position on to a file of their own.
    pub(crate) fn copy_aside(&self, base: Offset, from: u32) -> Result<PathBuf, Error> {
        const CHUNK: usize = 1 << 20;
        let path = self.path(base, suffix::LOG);
        let to = self.free_name(&self.path(base, &format!("{}.{from}", suffix::LOG)))?;
        let log = self.log_file(base)?;
        let fs = &*self.directory.fs;
        let copy = || {
            let copy = fs.open(&to, Access::Fresh)?;
            let mut at = 0;
            loop {
                let mut chunk = Vec::new();
                log.read_at(&mut chunk, CHUNK, u64::from(from) + at)?;
                if chunk.is_empty() {
                    return copy.sync();
                }
                crate::fs::write_all_at(&*copy, &mut [io::IoSlice::new(&chunk)], at)?;
                at += chunk.len() as u64;
            }
        };

        match copy() {
            Ok(()) => Ok(to),
            Err(error) => {
                // The next try makes another, and on a full disk a part of one takes all room that
                // comes free.
                let _ = crate::fs::remove_if_exists(fs, &to);
                Err(self.directory.failed(&path, &error))
            }
        }
    }

    /// A name beside `path` for what leaves the log, and that no earlier recovery has used.
    fn free_name(&self, path: &Path) -> Result<PathBuf, Error> {
        let mut number = 0;
        loop {
            let mut name = path.as_os_str().to_owned();
            if number > 0 {
                name.push(format!(".{number}"));
            }
            name.push(suffix::SET_ASIDE);
            let free = PathBuf::from(name);
            match self.directory.fs.open(&free, Access::Existing) {
                Ok(_) => number += 1,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(free),
                Err(error) => return Err(self.directory.failed(&free, &error)),
            }
        }
    }

    /// Adds to the index files what is in memory beyond the given numbers of entries.
    ///
    /// An older state may be written after a newer one: entries never change, and none are taken
    /// away.
    pub(crate) fn write_indexes(
        &self,
        base: Offset,
        indexes: &Indexes,
        written: WrittenEntries,
    ) -> Result<WrittenEntries, Error> {
        self.write_index(base, FileKind::Index, &indexes.offsets, written.offsets)?;
        self.write_index(base, FileKind::TimeIndex, &indexes.times, written.times)?;
        Ok(WrittenEntries {
            offsets: indexes.offsets.len(),
            times: indexes.times.len(),
        })
    }

    /// Makes the index files end with their entries. Kafka reserves more, and a truncation leaves
    /// more.
    pub(crate) fn trim_indexes(&self, base: Offset, written: WrittenEntries) -> Result<(), Error> {
        let lengths = [
            (FileKind::Index, written.offsets * OFFSET_ENTRY),
            (FileKind::TimeIndex, written.times * TIME_ENTRY),
        ];
        for (kind, length) in lengths {
            let trimmed = self
                .open_or_create(base, kind)
                .and_then(|file| file.set_len(length as u64));
            trimmed.map_err(|error| self.failed(base, kind, &error))?;
        }
        Ok(())
    }

    /// Removes the entries of markers that the log no longer has. They would count once it has
    /// grown past them.
    pub(crate) fn trim_txn_index(&self, base: Offset, length: u32) -> Result<(), Error> {
        let trim =
            |file: Arc<dyn LogFile>| file.set_len(u64::from(length)).and_then(|()| file.sync());
        self.open(base, FileKind::TxnIndex)
            .and_then(trim)
            .map_err(|error| self.failed(base, FileKind::TxnIndex, &error))
    }

    /// Both, for a segment that closes.
    pub(crate) fn complete_indexes(
        &self,
        base: Offset,
        indexes: &Indexes,
        written: WrittenEntries,
    ) -> Result<WrittenEntries, Error> {
        let written = self.write_indexes(base, indexes, written)?;
        self.trim_indexes(base, written)?;
        Ok(written)
    }

    fn write_index<E: Entry>(
        &self,
        base: Offset,
        kind: FileKind,
        entries: &[E],
        written: usize,
    ) -> Result<(), Error> {
        let write = || {
            let file = self.open_or_create(base, kind)?;
            let new = index::encode(&entries[written..]);
            crate::fs::write_all_at(
                &*file,
                &mut [io::IoSlice::new(&new)],
                (written * E::SIZE) as u64,
            )
        };
        write().map_err(|error| self.failed(base, kind, &error))
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.open.remove_log(self.log);
    }
}

/// How many entries of each index are in the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WrittenEntries {
    pub(crate) offsets: usize,
    pub(crate) times: usize,
}

/// The segment that is appended to.
#[derive(Clone, Debug)]
pub(crate) struct Active {
    pub(crate) base: Offset,
    pub(crate) size: u32,
    pub(crate) indexes: Indexes,
    pub(crate) written: WrittenEntries,
    /// The greatest time in the first batch.
    pub(crate) first_timestamp: Option<i64>,
    pub(crate) created_ms: i64,
    pub(crate) txn_index: IndexDigest,
}

impl Active {
    pub(crate) fn empty(base: Offset, created_ms: i64) -> Self {
        Self {
            base,
            size: 0,
            indexes: Indexes::default(),
            written: WrittenEntries::default(),
            first_timestamp: None,
            created_ms,
            txn_index: IndexDigest::default(),
        }
    }
}

/// A segment that no longer changes. What is said about its indexes is found out when it is first
/// needed.
#[derive(Debug)]
pub(crate) struct Closed {
    pub(crate) base: Offset,
    /// Where the next segment starts.
    pub(crate) end: Offset,
    pub(crate) size: u32,
    pub(crate) modified_ms: i64,
    pub(crate) txn_index: Mutex<IndexDigest>,
    /// Number of entries that the index files have, by their length.
    lengths: WrittenEntries,
    /// Number of entries that they really have.
    entries: Mutex<Option<WrittenEntries>>,
    largest: OnceLock<Option<TimeEntry>>,
    first_timestamp: OnceLock<Option<i64>>,
}

impl Closed {
    pub(crate) fn new(
        base: Offset,
        end: Offset,
        size: u32,
        index_bytes: u64,
        time_index_bytes: u64,
    ) -> Self {
        let lengths = WrittenEntries {
            offsets: usize::try_from(index_bytes / OFFSET_ENTRY as u64).unwrap_or(0),
            times: usize::try_from(time_index_bytes / TIME_ENTRY as u64).unwrap_or(0),
        };
        Self {
            base,
            end,
            size,
            modified_ms: 0,
            txn_index: Mutex::default(),
            lengths,
            entries: Mutex::new(None),
            largest: OnceLock::new(),
            first_timestamp: OnceLock::new(),
        }
    }

    /// Of a segment whose indexes are known and written.
    pub(crate) fn from_active(active: &Active, end: Offset, modified_ms: i64) -> Self {
        let lengths = WrittenEntries {
            offsets: active.indexes.offsets.len(),
            times: active.indexes.times.len(),
        };
        Self {
            base: active.base,
            end,
            size: active.size,
            modified_ms,
            txn_index: Mutex::new(active.txn_index.clone()),
            lengths,
            entries: Mutex::new(Some(lengths)),
            largest: OnceLock::from(active.indexes.largest),
            first_timestamp: OnceLock::from(active.first_timestamp),
        }
    }

    /// Valid length of the transaction index.
    pub(crate) fn txn_bytes(&self) -> u32 {
        self.txn_index.lock().length()
    }

    /// Returns the same segment in files of other lengths.
    pub(crate) fn reopened(&self, size: u32, index_bytes: u64, time_index_bytes: u64) -> Self {
        let txn_index = Mutex::new(self.txn_index.lock().clone());
        Self {
            modified_ms: self.modified_ms,
            txn_index,
            ..Self::new(self.base, self.end, size, index_bytes, time_index_bytes)
        }
    }

    pub(crate) fn summary(&self) -> SegmentSummary {
        let time_entries = self.entries.lock().unwrap_or(self.lengths).times;
        SegmentSummary {
            base: self.base,
            size: self.size,
            time_entries,
            txn_index: self.txn_index.lock().summary(),
        }
    }

    /// The greatest time in the first batch.
    pub(crate) fn first_timestamp(&self, files: &Files) -> Result<Option<i64>, Error> {
        if let Some(first) = self.first_timestamp.get() {
            return Ok(*first);
        }
        let file = files.open_to_read(self.base, FileKind::Log)?;
        let first = HeaderScan::new(&*file, 0, self.size)
            .up_to(self.end)
            .next(files, self.base)?;
        Ok(*self
            .first_timestamp
            .get_or_init(|| first.map(|(_, header)| header.max_timestamp)))
    }

    /// The greatest time, where the index knows one.
    pub(crate) fn largest(&self, files: &Files) -> Result<Option<TimeEntry>, Error> {
        if let Some(largest) = self.largest.get() {
            return Ok(*largest);
        }
        let last = match self.entries(files)?.times.checked_sub(1) {
            Some(last) => {
                let entry = self.true_time(files, last)?;
                match self.ends_younger(files, entry.timestamp)? {
                    false => Some(entry),
                    true => {
                        let end = ((last + 1) * TIME_ENTRY) as u64;
                        let path = files.path(self.base, suffix::TIME_INDEX);
                        report(
                            &path,
                            end,
                            "the end of the index is missing and was made anew",
                        );
                        self.rebuild(files)?.largest
                    }
                }
            }
            None if self.size > 0 => self.rebuild(files)?.largest,
            None => None,
        };
        Ok(*self.largest.get_or_init(|| last))
    }

    /// Whether a batch near the end is younger than `timestamp`. Mostly the last ones are the
    /// youngest, so this tells whether a time index has lost its end, at the price of one read.
    fn ends_younger(&self, files: &Files, timestamp: i64) -> Result<bool, Error> {
        const NEAR: u32 = 16 << 10;
        let near = self.size.saturating_sub(NEAR);
        let from = self
            .last_entry(files, |entry| entry.position <= near)?
            .map_or(0, |entry| entry.position);
        let file = files.open_to_read(self.base, FileKind::Log)?;
        let mut headers = HeaderScan::new(&*file, from, self.size).up_to(self.end);
        while let Some((_, header)) = headers.next(files, self.base)? {
            if header.max_timestamp > timestamp {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// An entry of the time index, or what takes its place if the log says otherwise.
    fn true_time(&self, files: &Files, i: usize) -> Result<TimeEntry, Error> {
        let entry = self.read_entry::<TimeEntry>(files, FileKind::TimeIndex, i)?;
        let file = files.open_to_read(self.base, FileKind::Log)?;
        let mut headers = HeaderScan::new(
            &*file,
            self.position_before(files, entry.relative_offset)?,
            self.size,
        )
        .up_to(self.end);
        let target = self.base.plus(i64::from(entry.relative_offset));

        while let Some((_, header)) = headers.next(files, self.base)? {
            if header.last_offset() >= target {
                if header.base_offset <= target && header.max_timestamp == entry.timestamp {
                    return Ok(entry);
                }
                break;
            }
        }

        let times = self.rebuild(files)?.times;
        report(
            &files.path(self.base, suffix::TIME_INDEX),
            (i * TIME_ENTRY) as u64,
            "the index contradicts the log and was made anew",
        );

        let nothing = TimeEntry {
            timestamp: records::NO_TIMESTAMP,
            relative_offset: 0,
        };
        Ok(times.get(i).or(times.last()).copied().unwrap_or(nothing))
    }

    /// Where to begin to look for an offset.
    pub(crate) fn position_before(
        &self,
        files: &Files,
        relative_offset: u32,
    ) -> Result<u32, Error> {
        let count = self.entries(files)?.offsets;
        let read = |i| self.read_entry::<OffsetEntry>(files, FileKind::Index, i);
        let at = index::partition_point(count, read, |entry| {
            entry.relative_offset <= relative_offset
        })?;
        let Some(last) = at.checked_sub(1) else {
            return Ok(0);
        };

        let entry = read(last)?;
        // The index is only a hint: the log decides.
        if self.is_true(files, entry)? {
            return Ok(entry.position);
        }

        let indexes = self.rebuild(files)?;
        report(
            &files.path(self.base, suffix::INDEX),
            (last * OFFSET_ENTRY) as u64,
            "the index contradicts the log and was made anew",
        );
        Ok(indexes.position_before(relative_offset))
    }

    /// The last entry of the offset index for which `is_before` holds, as it does for all before
    /// that.
    pub(crate) fn last_entry(
        &self,
        files: &Files,
        is_before: impl Fn(&OffsetEntry) -> bool,
    ) -> Result<Option<OffsetEntry>, Error> {
        let read = |i| self.read_entry::<OffsetEntry>(files, FileKind::Index, i);
        let at = index::partition_point(self.entries(files)?.offsets, read, is_before)?;
        at.checked_sub(1).map(read).transpose()
    }

    /// The offset up to which no record is younger than `timestamp`.
    pub(crate) fn offset_before_time(&self, files: &Files, timestamp: i64) -> Result<u32, Error> {
        let count = self.entries(files)?.times;
        let read = |i| self.read_entry::<TimeEntry>(files, FileKind::TimeIndex, i);
        let at = index::partition_point(count, read, |entry| entry.timestamp <= timestamp)?;
        let Some(last) = at.checked_sub(1) else {
            return Ok(0);
        };
        let entry = self.true_time(files, last)?;
        // Of an index that was made anew, begin at the front.
        Ok(if entry.timestamp <= timestamp {
            entry.relative_offset
        } else {
            0
        })
    }

    fn is_true(&self, files: &Files, entry: OffsetEntry) -> Result<bool, Error> {
        let file = files.open_to_read(self.base, FileKind::Log)?;
        let header = header_at(&*file, entry.position)
            .map_err(|error| files.failed(self.base, FileKind::Log, &error))?;
        // Older Kafka made one entry for several batches: the offset of the last, the position of
        // the first.
        let possible = self.base..=self.base.plus(i64::from(entry.relative_offset));
        Ok(header.is_some_and(|header| possible.contains(&header.base_offset)))
    }

    /// Kafka leaves zeros at the end of index files when it is killed, and a crash can leave
    /// anything.
    fn entries(&self, files: &Files) -> Result<WrittenEntries, Error> {
        if let Some(entries) = *self.entries.lock() {
            return Ok(entries);
        }
        let offset_in_use = |entry: &OffsetEntry| entry.position > 0;
        let offsets =
            self.count_in_use(files, FileKind::Index, self.lengths.offsets, offset_in_use)?;
        let time_in_use = |entry: &TimeEntry| entry.timestamp > 0 || entry.relative_offset > 0;
        let times =
            self.count_in_use(files, FileKind::TimeIndex, self.lengths.times, time_in_use)?;
        // Unless they were made anew meanwhile.
        Ok(*self
            .entries
            .lock()
            .get_or_insert(WrittenEntries { offsets, times }))
    }

    fn count_in_use<E: Entry>(
        &self,
        files: &Files,
        kind: FileKind,
        count: usize,
        in_use: impl Fn(&E) -> bool,
    ) -> Result<usize, Error> {
        index::partition_point(count, |i| self.read_entry(files, kind, i), in_use)
    }

    fn read_entry<E: Entry>(&self, files: &Files, kind: FileKind, i: usize) -> Result<E, Error> {
        let mut bytes = Vec::with_capacity(E::SIZE);
        let read =
            files
                .open_to_read(self.base, kind)?
                .read_at(&mut bytes, E::SIZE, (i * E::SIZE) as u64);
        read.map_err(|error| files.failed(self.base, kind, &error))?;
        // Shorter than it was when it was listed: as good as unused.
        bytes.resize(E::SIZE, 0);
        Ok(E::read(&bytes))
    }

    /// Makes the indexes anew from the log.
    pub(crate) fn rebuild(&self, files: &Files) -> Result<Indexes, Error> {
        let file = files.open_to_read(self.base, FileKind::Log)?;
        let is_valid = |position| {
            is_valid(&*file, position, &Expected::first_of(self.base))
                .map_err(|error| files.failed(self.base, FileKind::Log, &error))
        };

        // Damage can put the time of a batch far into the future, which would hold retention up.
        let mut damaged = Vec::new();
        let mut indexes = loop {
            let mut indexes = Indexes::default();
            let mut newest = None;
            let mut headers = HeaderScan::new(&*file, 0, self.size).up_to(self.end);
            while let Some((position, header)) = headers.next(files, self.base)? {
                if !damaged.contains(&position) {
                    newest = newest.max(Some((header.max_timestamp, position)));
                    indexes.add(indexed(self.base, position, &header), REBUILD_INTERVAL);
                }
            }
            match newest {
                Some((_, position)) if damaged.len() < MAX_RESCANS && !is_valid(position)? => {
                    damaged.push(position);
                }
                _ => break indexes,
            }
        };
        indexes.add_largest_time();

        let written = files.complete_indexes(self.base, &indexes, WrittenEntries::default())?;
        *self.entries.lock() = Some(written);
        Ok(indexes)
    }
}

/// `index.interval.bytes` for an index that is made again.
const REBUILD_INTERVAL: u64 = 4096;
/// How often a segment is read again for an index, because its newest batch is damaged.
const MAX_RESCANS: usize = 4;

/// A batch as the indexes of a segment see it.
pub(crate) fn indexed(base: Offset, position: u32, header: &BatchHeader) -> index::IndexedBatch {
    index::IndexedBatch {
        relative_last_offset: relative(base, header.last_offset()),
        position,
        size: header.size_in_file(),
        max_timestamp: header.max_timestamp,
    }
}

pub(crate) fn relative(base: Offset, offset: Offset) -> u32 {
    u32::try_from(offset - base).expect("an offset in a segment is within 31 bits of its base")
}

/// Where the valid part of a segment ends.
#[derive(Debug)]
pub(crate) struct ScanEnd {
    pub(crate) valid: u32,
    /// The offset after the last valid batch.
    pub(crate) next: Offset,
    /// Why it ends there, if not because the file does.
    pub(crate) invalid: Option<String>,
    /// The file ends within a batch, as one does whose writer was killed.
    pub(crate) is_unfinished: bool,
}

const SCAN_CHUNK: usize = 1 << 20;

/// Reads a segment of `size` bytes from a position on, and checks every batch.
pub(crate) fn scan_segment(
    file: &dyn LogFile,
    from: u32,
    size: u32,
    mut expected: Expected,
    mut each: impl FnMut(u32, &BatchHeader),
) -> io::Result<ScanEnd> {
    let mut end = ScanEnd {
        valid: from,
        next: expected.next,
        invalid: None,
        is_unfinished: false,
    };
    let mut buffer = Vec::new();

    // Where in the buffer the next batch starts.
    let mut at = 0;
    while end.valid < size {
        match scan::step(&buffer[at..], &expected) {
            scan::ScanResult::Batch(header) => {
                each(end.valid, &header);
                at += header.size_in_bytes();
                end.valid += header.size_in_file();
                end.next = header.next_offset();
                expected.next = end.next;
            }
            scan::ScanResult::Incomplete(needed) => {
                let left = (size - end.valid) as usize;
                if needed > left {
                    end.invalid = Some(format!("{left} bytes of a batch of {needed} or more"));
                    end.is_unfinished = true;
                    break;
                }
                buffer.drain(..at);
                at = 0;
                let have = buffer.len();
                let want = needed.max(SCAN_CHUNK).min(left);
                file.read_at(&mut buffer, want - have, u64::from(end.valid) + have as u64)?;
                if buffer.len() < needed {
                    end.invalid = Some("the file is shorter than it was".to_owned());
                    break;
                }
            }
            scan::ScanResult::Invalid(why) => {
                end.invalid = Some(why);
                break;
            }
        }
    }
    Ok(end)
}
