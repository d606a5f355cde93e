//! File descriptors: how many this process may have, and what to do when none is left.
//!
//! Connections and files share one limit. The files of logs that are kept open between uses are the
//! part that can be given back at any time, so a failed `open` closes some of them and tries again.
//! If that does not help, the request at hand is refused: nothing is wrong with the disk.
use crate::{
    fs::{Access, Entry, FileSystem, Lock, LogFile, Space},
    open_files::OpenFiles,
};
use host::process::{self, is_out_of_files};
use std::{io, path::Path, sync::Arc};

/// Raises the soft limit of open files to the hard one, as the JVM does, and returns what holds
/// now.
///
/// Shells and service managers start programs with a soft limit of 1,024 or 256, for the sake of
/// programs that use `select`. This one does not.
pub fn raise_open_file_limit() -> u64 {
    if let Err(error) = process::raise_open_file_limit() {
        tracing::warn!(%error, limit = open_file_limit(), "the limit of open files stays as it is");
    }
    open_file_limit()
}

fn open_file_limit() -> u64 {
    process::open_file_limit().unwrap_or(u64::MAX)
}

/// Files of logs to keep open between uses: half of what the process may have. The rest is for
/// connections.
pub(crate) fn files_to_keep_open() -> usize {
    /// Each costs the kernel about a kilobyte.
    const MAX_OPEN_FILES: u64 = 1 << 16;
    (open_file_limit() / 2).clamp(1, MAX_OPEN_FILES) as usize
}

/// A file system that closes files of logs when there is no descriptor left.
#[derive(Debug)]
pub(crate) struct ReclaimingFileSystem {
    inner: Arc<dyn FileSystem>,
    open_files: Arc<OpenFiles>,
}

impl ReclaimingFileSystem {
    pub(crate) fn new(inner: Arc<dyn FileSystem>, open_files: Arc<OpenFiles>) -> Arc<Self> {
        Arc::new(Self { inner, open_files })
    }

    fn with_room<T>(&self, action: impl Fn() -> io::Result<T>) -> io::Result<T> {
        loop {
            match action() {
                Err(error) if is_out_of_files(&error) && self.open_files.close_some() => {}
                // Another thread may have closed them all just now.
                Err(error) if is_out_of_files(&error) => return action(),
                result => return result,
            }
        }
    }
}

impl FileSystem for ReclaimingFileSystem {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        self.with_room(|| self.inner.open(path, access))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn LogFile>> {
        self.with_room(|| self.inner.open_uncached(path))
    }

    fn create_uncached(&self, path: &Path) -> io::Result<Arc<dyn LogFile>> {
        self.with_room(|| self.inner.create_uncached(path))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.with_room(|| self.inner.read(path))
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<Entry>> {
        self.with_room(|| self.inner.list(folder))
    }

    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        self.with_room(|| self.inner.find(path))
    }

    fn exists_in_other_case(&self, path: &Path) -> io::Result<bool> {
        self.with_room(|| self.inner.exists_in_other_case(path))
    }

    fn is_pinned(&self, path: &Path) -> bool {
        self.inner.is_pinned(path)
    }

    fn create_folder(&self, folder: &Path) -> io::Result<()> {
        self.inner.create_folder(folder)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_file(path)
    }

    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        self.with_room(|| self.inner.remove_folder(folder))
    }

    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        self.with_room(|| self.inner.sync_folder(folder))
    }

    fn sync_all(&self, folder: &Path) -> io::Result<()> {
        self.with_room(|| self.inner.sync_all(folder))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.with_room(|| self.inner.lock(path))
    }

    fn space(&self, folder: &Path) -> io::Result<Space> {
        self.inner.space(folder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::MemoryFileSystem;
    use std::cell::Cell;

    #[test]
    fn who_finds_nothing_left_to_close_tries_once_more() {
        let fs = ReclaimingFileSystem::new(Arc::new(MemoryFileSystem::new()), OpenFiles::new(1));
        for (failures, is_refused) in [(0, false), (1, false), (2, true)] {
            let left = Cell::new(failures);
            let open = || match left.get() {
                0 => Ok(()),
                failures => {
                    left.set(failures - 1);
                    Err(process::out_of_files())
                }
            };
            assert_eq!(
                fs.with_room(open).is_err(),
                is_refused,
                "{failures} failures"
            );
        }
    }
}
