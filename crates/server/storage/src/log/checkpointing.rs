//! Moves the recovery points of logs in the background, without making a producer wait.
//!
//! All logs of a batch take each step together, in the order of [`Log::flush`]:
//!
//! 1. the records;
//! 2. the indexes, the snapshot of the producers, and the leader epochs under a temporary name;
//! 3. the name of the leader epochs, and the manifest;
//! 4. the directory's file of recovery points, after which the former snapshots are removed.
//!
//! Each step is durable before the next begins: by one [barrier](crate::barrier) if the logs are
//! many, and else file by file. So a loss of power leaves nothing that a flush could not have left.
//!
//! A log's flush lock is held while its files are written to the page cache, and while the disk
//! takes records that a producer of this log would wait for anyway. In between, the log can be
//! flushed, truncated, compacted, moved or deleted. Its checkpoint is then void, and begins anew.
use super::{
    FlushState, Log,
    flush::{Checkpoint, UnsyncedSegments},
    manifest::SyncMode,
};
use crate::{
    Error,
    barrier::Syncs,
    directory::Directory,
    fs,
    names::{self, suffix},
    pacing::SMALL_FILE_BYTES,
    parallel, policy,
    segment::WrittenEntries,
};
use parking_lot::{Mutex, MutexGuard};
use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::Ordering::{AcqRel, Acquire, Release},
    },
};

/// Moves the recovery points of these logs to their ends. Failures are logged.
pub(crate) fn checkpoint_all(directory: &Directory, logs: &[Arc<Log>]) {
    let mut batch = Batch {
        directory,
        threads: directory.barrier.threads_for(logs.len()),
        checkpoints: logs.iter().map(|log| Pending::begin(log)).collect(),
    };
    if let Err(error) = batch.run() {
        tracing::warn!(directory = %directory.path.display(), %error, "recovery points stay where they are");
        batch.checkpoints.iter().for_each(Pending::give_up);
    }
}

/// The checkpoints that have taken all steps so far.
struct Batch<'a> {
    directory: &'a Directory,
    threads: usize,
    checkpoints: Vec<Pending<'a>>,
}

impl<'a> Batch<'a> {
    fn run(&mut self) -> Result<(), Error> {
        let directory = self.directory;
        let threads = self.threads;

        self.step(|pending| pending.keep_flush_interval(threads));
        self.step(|pending| pending.write_back_records(directory, threads));
        let syncs = if directory.barrier.is_worthwhile(self.checkpoints.len()) {
            directory.barrier.sync(directory)?
        } else {
            Syncs::Separate
        };
        self.step(|pending| pending.confirm_records(syncs, threads));

        self.step(|pending| pending.write_derived_files(syncs));
        self.end_step(syncs)?;

        self.step(|pending| pending.write_manifest(syncs));
        self.end_step(syncs)?;

        self.step(|pending| pending.move_recovery_point());
        // Until this is written, a start after a kill needs the former snapshots.
        directory.write_recovery_points()?;
        self.step(|pending| pending.remove_passed_snapshots());
        Ok(())
    }

    /// Lets each checkpoint take a step, and drops those that cannot.
    fn step(&mut self, step: impl Fn(&mut Pending<'a>) -> Result<(), Stop> + Sync) {
        let passed = Mutex::new(Vec::with_capacity(self.checkpoints.len()));
        let checkpoints = std::mem::take(&mut self.checkpoints);
        parallel::for_each(checkpoints, self.threads, |mut pending| {
            match step(&mut pending) {
                Ok(()) => passed.lock().push(pending),
                Err(stop) => pending.stop(&stop),
            }
        });
        self.checkpoints = passed.into_inner();
    }

    fn end_step(&self, syncs: Syncs) -> Result<(), Error> {
        let directory = self.directory;
        if syncs == Syncs::Shared && directory.barrier.sync(directory)? != Syncs::Shared {
            let error = io::ErrorKind::Unsupported.into();
            return Err(directory.fatal(&directory.path, &error));
        }
        Ok(())
    }
}

/// Why a checkpoint does not go on.
enum Stop {
    /// The log has changed otherwise than by growing.
    Void,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// The checkpoint of one log, between two steps.
struct Pending<'a> {
    log: &'a Log,
    /// What [`Log::revision`] was at the beginning.
    revision: (u64, u64),
    /// Without its indexes, of which a whole batch would hold too many.
    checkpoint: Checkpoint,
    /// How many entries the indexes had.
    entries: WrittenEntries,
    segments: UnsyncedSegments,
    unflushed_since_ms: Option<i64>,
    /// The leader epochs wait under their temporary name.
    has_new_epochs: bool,
    /// The checksum of the manifest that was written.
    manifest: Option<u32>,
}

impl<'a> Pending<'a> {
    fn begin(log: &'a Log) -> Self {
        let _flush = log.flush_lock.lock();
        let mut writer = log.writer.lock();
        log.void_checkpoint();
        writer.unflushed_bytes = 0;
        writer.unflushed_messages = 0;

        let mut checkpoint = log.checkpoint(&writer);
        let indexes = std::mem::take(&mut checkpoint.indexes);
        Self {
            log,
            revision: log.revision(),
            checkpoint,
            entries: WrittenEntries {
                offsets: indexes.offsets.len(),
                times: indexes.times.len(),
            },
            segments: log.unsynced(),
            unflushed_since_ms: writer.unflushed_since_ms.take(),
            has_new_epochs: false,
            manifest: None,
        }
    }

    /// Takes the flush lock, unless the checkpoint is void.
    fn lock(&self) -> Result<MutexGuard<'a, FlushState>, Stop> {
        let flush = self.log.flush_lock.lock();
        self.log.check_usable()?;
        if self.log.revision() == self.revision {
            Ok(flush)
        } else {
            Err(Stop::Void)
        }
    }

    /// The records of the other logs and a barrier can take longer than `flush.ms` allows.
    fn keep_flush_interval(&self, threads: usize) -> Result<(), Stop> {
        let log = self.log;
        if policy::millis(log.config().flush_ms) < i64::MAX {
            log.write_back(threads)?;
            log.flush_data()?;
        }
        Ok(())
    }

    fn write_back_records(&self, directory: &Directory, threads: usize) -> Result<(), Stop> {
        let log = self.log;
        // It has moved while it was queued, so this directory's barriers do not cover it.
        if !std::ptr::eq(log.directory(), directory) {
            return Err(Stop::Void);
        }
        log.write_back(threads)?;
        Ok(())
    }

    fn confirm_records(&self, syncs: Syncs, threads: usize) -> Result<(), Stop> {
        let log = self.log;
        // Both ways also write what has come since.
        log.write_back(threads)?;

        let mut flush = self.lock()?;
        match syncs {
            Syncs::Separate => log.sync_data(&mut flush)?,
            Syncs::Shared => log.confirm_segments(&self.segments)?,
        }
        Ok(())
    }

    fn write_derived_files(&mut self, syncs: Syncs) -> Result<(), Stop> {
        let flush = self.lock()?;
        let files = &self.log.files;
        let unsynced = self.checkpoint.unsynced.iter();
        let mut paths: Vec<_> = unsynced
            .map(|(base, kind)| files.path(*base, kind))
            .collect();
        paths.extend(self.write_indexes()?);
        paths.extend(self.write_snapshot()?);
        paths.extend(self.write_epochs()?);
        drop(flush);

        self.sync_files(syncs, &paths)?;
        if !paths.is_empty() {
            self.sync_folder(syncs)?;
        }
        Ok(())
    }

    /// The entries count as written only in the next step, so a flush meanwhile syncs them itself.
    fn write_indexes(&self) -> Result<Vec<PathBuf>, Error> {
        let log = self.log;
        let Checkpoint {
            active, written, ..
        } = self.checkpoint;
        if self.entries == written {
            return Ok(Vec::new());
        }

        // A roll has written all entries.
        let indexes = {
            let view = log.view.read();
            (view.active.base == active).then(|| view.active.indexes.clone())
        };
        if let Some(mut indexes) = indexes {
            indexes.offsets.truncate(self.entries.offsets);
            indexes.times.truncate(self.entries.times);
            log.files.write_indexes(active, &indexes, written)?;
        }
        let paths = [suffix::INDEX, suffix::TIME_INDEX].map(|kind| log.files.path(active, kind));
        Ok(paths.into())
    }

    fn write_snapshot(&mut self) -> Result<Option<PathBuf>, Error> {
        let Some(snapshot) = self.checkpoint.snapshot.take() else {
            return Ok(None);
        };
        let log = self.log;
        let end = self.checkpoint.end;
        let path = log.files.path(end, suffix::SNAPSHOT);

        // A roll may have written it since.
        if !log.writer.lock().snapshots.contains(&end.0) {
            let directory = log.directory();
            fs::write_unsynced(&*directory.fs, &path, &snapshot)
                .map_err(|error| directory.failed(&path, &error))?;
            log.writer.lock().snapshots.insert(end.0);
        }
        Ok(Some(path))
    }

    fn write_epochs(&mut self) -> Result<Option<PathBuf>, Error> {
        let Some(epochs) = self.checkpoint.epochs.clone() else {
            return Ok(None);
        };
        let path = self
            .log
            .write_temporary_epochs(epochs, self.checkpoint.end)?;
        self.has_new_epochs = path.is_some();
        Ok(path)
    }

    fn write_manifest(&mut self, syncs: Syncs) -> Result<(), Stop> {
        let log = self.log;
        let flush = self.lock()?;
        {
            let mut view = log.view.write();
            if view.active.base == self.checkpoint.active {
                view.active.written = self.entries;
            }
        }
        if self.has_new_epochs {
            log.rename_temporary_epochs()?;
        }

        let is_new = log.manifest_checksum().is_none() || log.has_unsynced_manifest();
        let written = log.write_manifest(self.checkpoint.end, SyncMode::Later);
        let is_unsynced = log.has_unsynced_manifest();
        if self.has_new_epochs && !is_unsynced {
            // A flush meanwhile finds the new epochs, and has no manifest to sync their name with.
            log.offsets.folder_unsynced.store(true, Release);
        }
        written?;
        self.manifest = log.manifest_checksum();
        drop(flush);

        if is_unsynced {
            self.sync_files(syncs, &[log.files.named(names::MANIFEST)])?;
        }
        if self.has_new_epochs || (is_unsynced && is_new) {
            self.sync_folder(syncs)?;
        }
        Ok(())
    }

    fn move_recovery_point(&self) -> Result<(), Stop> {
        let log = self.log;
        let _flush = self.lock()?;
        // Somebody has written it again, for the former recovery point.
        if log.manifest_checksum() != self.manifest {
            return Err(Stop::Void);
        }

        log.note_manifest_synced();
        if let Some(epochs) = &self.checkpoint.epochs {
            log.note_epochs_written(epochs, self.checkpoint.end);
        }
        log.set_recovery_point(self.checkpoint.end);
        Ok(())
    }

    fn remove_passed_snapshots(&self) -> Result<(), Stop> {
        // Otherwise the next checkpoint removes them.
        if let Ok(_flush) = self.lock() {
            self.log.remove_passed_snapshots(self.checkpoint.end);
        }
        Ok(())
    }

    fn sync_files(&self, syncs: Syncs, paths: &[PathBuf]) -> Result<(), Error> {
        let directory = self.log.directory();
        for path in paths {
            syncs.apply_if_exists(directory, path)?;
            if syncs == Syncs::Shared {
                directory.note_written_back(SMALL_FILE_BYTES)?;
            }
        }
        Ok(())
    }

    fn sync_folder(&self, syncs: Syncs) -> Result<(), Error> {
        if syncs == Syncs::Shared {
            return Ok(());
        }
        let directory = self.log.directory();
        let folder = self.log.files.folder.read().clone();
        match directory.fs.sync_folder(&folder) {
            // The log was just deleted or moved, which the next step finds.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            synced => synced.map_err(|error| directory.failed_to_sync(&folder, &error)),
        }
    }

    fn stop(&self, stop: &Stop) {
        self.give_up();
        match stop {
            Stop::Void => self.log.request_checkpoint(),
            // A directory says once why it is offline.
            Stop::Failed(Error::Closed(_) | Error::DirectoryOffline { .. }) => {}
            Stop::Failed(error) => {
                tracing::warn!(partition = %self.log.partition(), %error, "the recovery point stays where it is");
            }
        }
    }

    /// Lets `flush.ms` ask again. There may be room for it later.
    fn give_up(&self) {
        let mut writer = self.log.writer.lock();
        writer.unflushed_since_ms = self.unflushed_since_ms.or(writer.unflushed_since_ms);
    }
}

impl Log {
    /// Keeps a checkpoint in the background from taking another step. The caller holds the flush
    /// lock.
    pub(super) fn void_checkpoint(&self) {
        self.offsets.voided_checkpoints.fetch_add(1, AcqRel);
    }

    /// Changes whenever a checkpoint in the background becomes void.
    fn revision(&self) -> (u64, u64) {
        let voided = self.offsets.voided_checkpoints.load(Acquire);
        (voided, self.offsets.removals.load(Acquire))
    }
}
