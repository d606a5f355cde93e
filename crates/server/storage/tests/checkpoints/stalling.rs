//! A file system in memory on which the syncs of background work wait for the test.
use mainstem_storage::{
    FileSystem,
    fs::{Access, Entry, Lock, LogFile, MemoryFileSystem, Space},
};
use parking_lot::Mutex;
use std::{
    io::{self, IoSlice},
    num::NonZeroU64,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread::{self, ThreadId},
    time::Duration,
};

/// A sync that stands still until this is dropped.
#[derive(Debug)]
pub(super) struct StalledSync {
    _release: mpsc::Sender<()>,
}

/// Receives the syncs that stall. After it is dropped, none does.
pub(super) struct Stalls(mpsc::Receiver<StalledSync>);

impl Stalls {
    #[track_caller]
    pub(super) fn next(&self) -> StalledSync {
        self.0.recv_timeout(Duration::from_secs(60)).unwrap()
    }
}

#[derive(Clone, Debug)]
struct Rule {
    suffix: &'static str,
    /// The syncs of the test itself go on.
    test: ThreadId,
    stalled: mpsc::Sender<StalledSync>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Stalling {
    pub(super) files: MemoryFileSystem,
    /// The length of each piece that was written back.
    pub(super) pieces: Arc<Mutex<Vec<u64>>>,
    rule: Arc<Mutex<Option<Rule>>>,
}

impl Stalling {
    /// Stalls the syncs of paths that end like this. That of the log directory means the barriers.
    pub(super) fn stall(&self, suffix: &'static str) -> Stalls {
        let (stalled, stalls) = mpsc::channel();
        *self.rule.lock() = Some(Rule {
            suffix,
            test: thread::current().id(),
            stalled,
        });
        Stalls(stalls)
    }

    fn wait(&self, path: &Path) {
        let rule = self.rule.lock().clone();
        if let Some(rule) = rule
            && rule.test != thread::current().id()
            && path.to_string_lossy().ends_with(rule.suffix)
        {
            let (_release, released) = mpsc::channel();
            drop(rule.stalled.send(StalledSync { _release }));
            let _ = released.recv();
        }
    }
}

impl FileSystem for Stalling {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        Ok(Arc::new(StallingFile {
            file: self.files.open(path, access)?,
            path: path.to_owned(),
            disk: self.clone(),
        }))
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.files.read(path)
    }
    fn list(&self, folder: &Path) -> io::Result<Vec<Entry>> {
        self.files.list(folder)
    }
    fn create_folder(&self, folder: &Path) -> io::Result<()> {
        self.files.create_folder(folder)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.files.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.files.remove_file(path)
    }
    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        self.files.remove_folder(folder)
    }
    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        self.files.sync_folder(folder)
    }
    fn sync_all(&self, folder: &Path) -> io::Result<()> {
        self.wait(folder);
        self.files.sync_all(folder)
    }
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.files.lock(path)
    }
    fn space(&self, folder: &Path) -> io::Result<Space> {
        self.files.space(folder)
    }
}

#[derive(Debug)]
struct StallingFile {
    file: Arc<dyn LogFile>,
    path: PathBuf,
    disk: Stalling,
}

impl LogFile for StallingFile {
    fn read_at(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> io::Result<()> {
        self.file.read_at(buffer, length, position)
    }
    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.file.write_at(buffers, position)
    }
    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
    fn reserve(&self, position: u64, length: u64) {
        self.file.reserve(position, length);
    }
    fn sync(&self) -> io::Result<()> {
        self.disk.wait(&self.path);
        self.file.sync()
    }
    fn check_written(&self) -> io::Result<()> {
        self.file.check_written()
    }
    fn write_back(&self, _position: u64, length: NonZeroU64) -> io::Result<bool> {
        self.disk.pieces.lock().push(length.get());
        Ok(true)
    }
}
