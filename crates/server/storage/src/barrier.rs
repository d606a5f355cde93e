//! One sync of the whole file system in place of those of many files.
//!
//! What Linux promises, and what follows from it here:
//! - `sync_file_range` writes a file's pages, but neither its length nor the disk's cache. So it
//!   only paces the work, and nothing counts as durable by it.
//! - `syncfs` makes everything durable on ext4, XFS and Btrfs. It hands all dirty pages to the disk
//!   at once, and a producer's flush would queue behind them. So the logs are written back first, at
//!   a [pace](crate::pacing). That also bounds the data for which a commit of ext4's journal can wait.
//! - `syncfs` reports failed writes only since Linux 5.8, and not those that another caller was
//!   told of. So whoever relies on a barrier also asks each file, by `check_written`.
//! - Without a journal, ext4 writes some metadata after it has flushed the disk's cache. So a sync
//!   of the directory follows.
//!
//! A barrier also waits for what other programs have written. No producer waits for a barrier.
use crate::{
    Error, Log,
    directory::Directory,
    fs::{Access, LogFile},
    parallel,
};
use parking_lot::Mutex;
use std::{
    io,
    path::Path,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// For fewer logs it is not worth waiting for all that other programs have written to the file
/// system.
pub(crate) const MIN_LOGS_FOR_ONE_SYNC: usize = 100;
/// A simulated machine has few logs, and must take both ways.
const MIN_SIMULATED_LOGS: usize = 2;

/// Files that background work writes or syncs at the same time.
const THREADS: usize = 8;
/// A few files are not worth a thread.
const FILES_PER_THREAD: usize = 8;
/// Producers go on while the logs are written back, so that is repeated. It ends after so many
/// passes, or after one that has found few bytes.
const MAX_PASSES: usize = 3;
const FEW_BYTES: u64 = 16 << 20;

/// How files become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syncs {
    /// Each by its own sync.
    Separate,
    /// All by a barrier.
    Shared,
}

impl Syncs {
    /// Does the part of one file. With shared syncs, it writes the file and reports a failed write.
    pub(crate) fn apply(self, file: &dyn LogFile) -> io::Result<()> {
        match self {
            Self::Separate => file.sync(),
            Self::Shared => file.check_written(),
        }
    }

    /// Does the same by the path, unless the file was removed.
    pub(crate) fn apply_if_exists(self, directory: &Directory, path: &Path) -> Result<(), Error> {
        let file = directory.fs.open(path, Access::Existing);
        match file.and_then(|file| self.apply(&*file)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            applied => applied.map_err(|error| directory.failed_to_sync(path, &error)),
        }
    }
}

/// The barriers of one directory.
#[derive(Debug)]
pub(crate) struct Barrier {
    is_simulated: bool,
    /// The logs that are written back first. One that is missing here is as durable, but not paced.
    logs: Mutex<Vec<Weak<Log>>>,
}

impl Barrier {
    pub(crate) fn new(is_simulated: bool) -> Self {
        Self {
            is_simulated,
            logs: Mutex::default(),
        }
    }

    pub(crate) fn set_logs<'a>(&self, logs: impl Iterator<Item = &'a Arc<Log>>) {
        let logs = logs.map(Arc::downgrade).collect();
        *self.logs.lock() = logs;
    }

    /// Whether so many logs should share their syncs.
    pub(crate) fn is_worthwhile(&self, logs: usize) -> bool {
        if self.is_simulated {
            logs >= MIN_SIMULATED_LOGS
        } else {
            logs >= MIN_LOGS_FOR_ONE_SYNC
        }
    }

    /// Returns how many threads background work may use for so many files.
    pub(crate) fn threads_for(&self, files: usize) -> usize {
        if self.is_simulated {
            1
        } else {
            files.div_ceil(FILES_PER_THREAD).clamp(1, THREADS)
        }
    }

    /// Makes everything durable that was written before the call. Returns [`Syncs::Separate`] if
    /// the file system cannot do that, and the caller must sync each file.
    ///
    /// It takes no flush lock and no writer's lock.
    pub(crate) fn sync(&self, directory: &Directory) -> Result<Syncs, Error> {
        for _ in 0..MAX_PASSES {
            if self.write_back_logs()? <= FEW_BYTES {
                break;
            }
        }
        sync_file_system(directory)
    }

    /// Returns how many bytes that were.
    fn write_back_logs(&self) -> Result<u64, Error> {
        let mut logs: Vec<_> = self.logs.lock().iter().filter_map(Weak::upgrade).collect();
        logs.retain(|log| log.unwritten_bytes() > 0);

        let threads = self.threads_for(logs.len());
        let total = AtomicU64::new(0);
        parallel::try_each(logs, threads, |log| {
            total.fetch_add(log.write_back(threads)?, Relaxed);
            Ok(())
        })?;
        Ok(total.into_inner())
    }
}

/// Is a [barrier](Barrier::sync) without the pacing.
pub(crate) fn sync_file_system(directory: &Directory) -> Result<Syncs, Error> {
    directory.check()?;
    match directory.fs.sync_all(&directory.path) {
        Ok(()) => directory.sync_names().map(|()| Syncs::Shared),
        Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(Syncs::Separate),
        Err(error) => Err(directory.failed_to_sync(&directory.path, &error)),
    }
}
