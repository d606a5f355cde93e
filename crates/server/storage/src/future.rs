//! The copy of a log that grows in another log directory, in a folder whose name ends in `-future`
//! (KIP-113).
//!
//! Files are copied byte for byte, oldest first, in rounds: each round copies what the log had when
//! it began. Segments only grow, so a round goes on where the last one ended. The log says when it
//! has changed a segment otherwise.
//!
//! The copy is good for nothing until it has the file `move-complete`. After a restart, an
//! incomplete one is begun anew.
use crate::{
    Error, TopicPartition,
    directory::Directory,
    fs::{self, Access, LogFile},
    names::{self, suffix},
    properties,
    segment::Files,
};
use base::{CollectOrdered, Offset, TopicId};
use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, IoSlice},
    path::PathBuf,
    sync::Arc,
};

/// Bytes that are copied at once.
const CHUNK: u64 = 1 << 20;
/// Bytes after which a file is flushed, so that no flush keeps the disk from others for long.
const FLUSH_INTERVAL: u64 = 16 << 20;

/// A file of the log that the copy needs.
#[derive(Clone, Debug)]
pub(crate) struct SourceFile {
    pub(crate) name: String,
    pub(crate) length: u64,
    pub(crate) change: Change,
}

/// How a file can change while the log is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// What it has stays.
    Grows,
    /// If it is written anew, its length changes or it says the same.
    Rare,
    /// It is copied only while the log stands still.
    Any,
}

#[derive(Clone, Copy, Debug)]
struct CopiedFile {
    bytes: u64,
    /// The length of the source.
    wanted: u64,
}

/// The file that is being copied.
#[derive(Debug)]
struct OpenPair {
    source: Arc<dyn LogFile>,
    copy: Arc<dyn LogFile>,
}

#[derive(Debug)]
pub(crate) struct FutureFolder {
    pub(crate) directory: Arc<Directory>,
    pub(crate) path: PathBuf,
    files: BTreeMap<String, CopiedFile>,
    /// The files that this round has not finished.
    round: VecDeque<String>,
    /// Bytes that this round has not copied.
    left: u64,
    open: Option<OpenPair>,
    /// Bytes of segments that are copied.
    size: u64,
}

impl FutureFolder {
    /// Makes the folder, durably: a restart finds in it that the log is to move.
    pub(crate) fn create(
        directory: &Arc<Directory>,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
    ) -> Result<Self, Error> {
        let path = directory
            .path
            .join(names::future_folder_name(partition, uuid::Uuid::new_v4()));
        let fs = &*directory.fs;
        let create = || {
            fs.create_folder(&path)?;
            if let Some(topic_id) = topic_id {
                let text = properties::encode_topic_id(topic_id);
                fs::write_file(fs, &path.join(names::PARTITION_METADATA), text.as_bytes())?;
            }
            fs.sync_folder(&path)?;
            fs.sync_folder(&directory.path)
        };

        if let Err(error) = create() {
            directory.remove_later(path.clone(), true, 0);
            return Err(directory.failed(&path, &error));
        }

        let (files, round, open) = Default::default();
        Ok(Self {
            directory: Arc::clone(directory),
            path,
            files,
            round,
            left: 0,
            open,
            size: 0,
        })
    }

    /// Bytes of segments that are copied.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Bytes that this round has not copied.
    pub(crate) fn left(&self) -> u64 {
        self.left
    }

    pub(crate) fn is_round_over(&self) -> bool {
        self.round.is_empty()
    }

    /// Removes the copies of the files from this segment on, and ends the round.
    pub(crate) fn forget_from(&mut self, base: Offset) -> Result<(), Error> {
        self.remove(|name, _| {
            names::parse_file_name(name).is_some_and(|(offset, _)| offset >= base.0)
        })
    }

    /// Begins a round after which the folder has these files and no others.
    pub(crate) fn begin_round(&mut self, wanted: Vec<SourceFile>) -> Result<(), Error> {
        let by_name: BTreeMap<&str, &SourceFile> =
            wanted.iter().map(|file| (&*file.name, file)).collect_map();
        self.remove(|name, copied| {
            by_name.get(name).is_none_or(|file| match file.change {
                Change::Grows => copied.bytes > file.length,
                Change::Rare => copied.wanted != file.length,
                Change::Any => true,
            })
        })?;

        for SourceFile { name, length, .. } in wanted {
            let copied = self.files.entry(name.clone()).or_insert(CopiedFile {
                bytes: 0,
                wanted: length,
            });
            // An empty file may not be there yet.
            if copied.bytes < length || copied.wanted != length || length == 0 {
                copied.wanted = length;
                self.left += length - copied.bytes;
                self.round.push_back(name);
            }
        }
        Ok(())
    }

    /// What a file has so far is flushed when a later round finishes it.
    pub(crate) fn end_round(&mut self) {
        (self.open, self.left) = (None, 0);
        self.round.clear();
    }

    fn remove(&mut self, is_outdated: impl Fn(&str, &CopiedFile) -> bool) -> Result<(), Error> {
        self.end_round();
        let outdated = self
            .files
            .iter()
            .filter(|(name, copied)| is_outdated(name, copied));
        let outdated: Vec<_> = outdated.map(|(name, _)| name.clone()).collect();

        for name in outdated {
            let path = self.path.join(&name);
            // A copy in which something outdated is left must not be finished.
            fs::remove_if_exists(&*self.directory.fs, &path)
                .map_err(|error| self.directory.fatal(&path, &error))?;
            let removed = self
                .files
                .remove(&name)
                .filter(|_| name.ends_with(suffix::LOG));
            self.size -= removed.map_or(0, |file| file.bytes);
        }
        Ok(())
    }

    /// Goes on with the round, for up to `max_bytes`. Returns how many were copied.
    ///
    /// A source that is gone or shorter than it was is left out of this round. So only
    /// [`first_incomplete`](Self::first_incomplete) tells that nothing is missing.
    pub(crate) fn copy(&mut self, from: &Files, max_bytes: u64) -> Result<u64, Error> {
        let mut total = 0;
        while let Some(name) = self.round.front().filter(|_| total < max_bytes).cloned() {
            let before = self.files[&name];
            let wanted = (before.wanted - before.bytes)
                .min(max_bytes - total)
                .min(CHUNK);
            let count = self.copy_piece(from, &name, before, wanted)?;
            let bytes = before.bytes + count;
            self.files
                .insert(name.clone(), CopiedFile { bytes, ..before });
            self.size += if name.ends_with(suffix::LOG) {
                count
            } else {
                0
            };
            self.left -= count;
            total += count;
            if bytes == before.wanted || count < wanted {
                self.left -= before.wanted - bytes;
                self.open = None;
                self.round.pop_front();
            }
        }
        Ok(total)
    }

    /// Copies the next bytes of a file. The copy is flushed before it counts as complete.
    fn copy_piece(
        &mut self,
        from: &Files,
        name: &str,
        copied: CopiedFile,
        length: u64,
    ) -> Result<u64, Error> {
        let source_path = from.named(name);
        let path = self.path.join(name);
        let directory = &*self.directory;
        let not_read = |error: io::Error| from.directory.failed(&source_path, &error);
        let not_written = |error: io::Error| directory.failed(&path, &error);
        let open = match &mut self.open {
            Some(open) => open,
            none => {
                let source = match from.directory.fs.open(&source_path, Access::ReadOnly) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
                    source => source.map_err(not_read)?,
                };
                let access = if copied.bytes == 0 {
                    Access::Fresh
                } else {
                    Access::Existing
                };
                none.insert(OpenPair {
                    source,
                    copy: directory.fs.open(&path, access).map_err(not_written)?,
                })
            }
        };

        let mut bytes = Vec::new();
        open.source
            .read_at(&mut bytes, length as usize, copied.bytes)
            .map_err(not_read)?;
        fs::write_all_at(&*open.copy, &mut [IoSlice::new(&bytes)], copied.bytes)
            .map_err(not_written)?;

        let end = copied.bytes + bytes.len() as u64;
        if end == copied.wanted || end / FLUSH_INTERVAL > copied.bytes / FLUSH_INTERVAL {
            open.copy
                .sync()
                .map_err(|error| directory.failed_to_sync(&path, &error))?;
        }
        Ok(bytes.len() as u64)
    }

    /// The first file of which the last round has not copied all.
    pub(crate) fn first_incomplete(&self) -> Option<&str> {
        self.files
            .iter()
            .find(|(_, file)| file.bytes != file.wanted)
            .map(|(name, _)| &**name)
    }

    /// The length of a copied file, or 0.
    pub(crate) fn length_of(&self, base: Offset, suffix: &str) -> u64 {
        self.files
            .get(&names::file_name(base.0, suffix))
            .map_or(0, |file| file.bytes)
    }

    /// From now on, a restart that finds no other log of the partition takes this one.
    pub(crate) fn mark_complete(&self, partition: &TopicPartition) -> Result<(), Error> {
        let fs = &*self.directory.fs;
        let path = self.path.join(names::MOVE_COMPLETE);
        let text = format!("{partition}\n");
        // The names of the other files first.
        let marked = fs
            .sync_folder(&self.path)
            .and_then(|()| fs::write_file(fs, &path, text.as_bytes()))
            .and_then(|()| fs.sync_folder(&self.path));
        marked.map_err(|error| {
            self.unmark();
            self.directory.failed(&path, &error)
        })
    }

    /// The log goes on without the copy. Should the mark stay, it counts only if the log is lost.
    pub(crate) fn unmark(&self) {
        let fs = &*self.directory.fs;
        let path = self.path.join(names::MOVE_COMPLETE);
        let _ = fs::remove_if_exists(fs, &path).and_then(|()| fs.sync_folder(&self.path));
    }

    /// Gives the copy up.
    pub(crate) fn discard(self, partition: &TopicPartition) {
        if !self.directory.is_offline() {
            self.directory.discard_folder(&self.path, partition);
        }
    }
}
