//! The data directory of `mainstem dev`, and the locks that say who uses it.
use crate::failure::{Exit, Failure};
use host::{
    files::{FileSystem, OsFileSystem},
    machine::UserFolder,
};
use std::{
    fs::{File, TryLockError},
    mem,
    path::{Path, PathBuf},
};

/// A broker locks this file while its logs are open, as Kafka does.
const BROKER_LOCK: &str = ".lock";
/// `mainstem dev` locks this file from before it opens its log until the process ends.
const PROCESS_LOCK: &str = ".mainstem-dev.lock";

/// The data directory. A temporary one is deleted when this is dropped.
pub(crate) enum DataDir {
    Kept(PathBuf),
    Temporary(tempfile::TempDir),
}

impl DataDir {
    /// Returns the directory that `--data-dir` names, or else the user's own.
    pub(crate) fn chosen(option: Option<&Path>) -> Result<PathBuf, Failure> {
        let of_user = || Some(UserFolder::Data.path()?.join("mainstem/dev"));
        option.map(Path::to_owned).or_else(of_user).ok_or_else(|| {
            Failure::new(Exit::Usage, "this user has no home directory for the data")
                .next_step("choose a directory with --data-dir")
        })
    }

    pub(crate) fn temporary() -> Result<Self, Failure> {
        let made = tempfile::Builder::new().prefix("mainstem-").tempdir();
        let failed = |error| {
            Failure::new(
                Exit::Other,
                format!("cannot create a temporary directory: {error}"),
            )
        };
        made.map(Self::Temporary).map_err(failed)
    }

    /// Creates the directory if it does not exist.
    pub(crate) fn kept(path: &Path) -> Result<Self, Failure> {
        let directory = host::fs::create_folder(path, 0o750);
        let made = directory.and_then(|()| host::fs::canonical(path));
        made.map(Self::Kept).map_err(|error| {
            Failure::new(
                Exit::Other,
                format!(
                    "cannot create the data directory {}: {error}",
                    path.display()
                ),
            )
        })
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Kept(path) => path,
            Self::Temporary(directory) => directory.path(),
        }
    }

    /// Makes this process the only `mainstem dev` in the directory until it ends. Fails if a server
    /// uses the directory, before any of that server's files is touched.
    pub(super) fn claim(&self) -> Result<(), Failure> {
        let path = self.path();
        let in_use = || {
            let what = format!("another server uses the log directory {}", path.display());
            Failure::new(Exit::Other, what).next_step(format!(
                "use --ephemeral or another --data-dir, or end it with `mainstem stop --data-dir {}`",
                terminal::word(&path.to_string_lossy())
            ))
        };

        // The broker says what is wrong with a directory that cannot be written or locked.
        let file = File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(path.join(PROCESS_LOCK));
        if let Ok(file) = file {
            if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
                return Err(in_use());
            }
            // The system releases the lock when the process ends.
            mem::forget(file);
        }

        // `mainstem server` and earlier releases have only the broker's lock.
        if Locks::has_broker(path) {
            return Err(in_use());
        }
        Ok(())
    }
}

/// Tells who uses a data directory. Only a living process holds a lock, so a file that a killed
/// server has left never leads to another process.
pub(crate) struct Locks {
    directory: PathBuf,
    /// It stays open, because a temporary directory is deleted before its process ends.
    of_process: Option<File>,
}

impl Locks {
    pub(crate) fn of(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            of_process: File::open(directory.join(PROCESS_LOCK)).ok(),
        }
    }

    /// Returns the process whose broker has the directory, if this process can see it.
    pub(crate) fn broker_process(&self) -> Option<u32> {
        host::fs::lock_owner(&self.directory.join(BROKER_LOCK))
    }

    /// Whether a broker has the directory, even one in another container.
    pub(crate) fn has_broker(directory: &Path) -> bool {
        let file = directory.join(BROKER_LOCK);
        file.exists() && matches!(OsFileSystem.lock(&file), Ok(None))
    }

    /// Whether `mainstem dev` has the directory. That begins before its broker, and ends after it.
    pub(crate) fn has_dev(&self) -> bool {
        self.of_process.as_ref().is_some_and(|file| {
            let result = file.try_lock_shared().map(|()| file.unlock());
            matches!(result, Err(TryLockError::WouldBlock))
        })
    }
}
