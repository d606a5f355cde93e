//! A file system in memory that takes descriptors, as one on a disk does, and counts what is made
//! durable.
use mainstem_storage::{
    FileSystem,
    fs::{Access, Entry, Lock, LogFile, MemoryFileSystem, Space},
};
use std::{
    io::{self, IoSlice},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

/// Counts descriptors, and has no more than `limit` of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Descriptors {
    pub(crate) open: Arc<AtomicUsize>,
    pub(crate) limit: Arc<AtomicUsize>,
    /// How often a file or folder was made durable.
    pub(crate) syncs: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Descriptor(Arc<AtomicUsize>);

impl Drop for Descriptor {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Descriptors {
    pub(crate) fn limited_to(limit: usize) -> Self {
        let descriptors = Self::default();
        descriptors.limit.store(limit, SeqCst);
        descriptors
    }

    fn take(&self) -> io::Result<Descriptor> {
        let taken = Descriptor(self.open.clone());
        if self.open.fetch_add(1, SeqCst) >= self.limit.load(SeqCst) {
            return Err(host::process::out_of_files());
        }
        Ok(taken)
    }
}

/// Files in memory that take descriptors as files on a disk do.
#[derive(Clone, Debug)]
pub(crate) struct Scarce {
    pub(crate) files: MemoryFileSystem,
    pub(crate) descriptors: Descriptors,
}

impl FileSystem for Scarce {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        let _descriptor = self.descriptors.take()?;
        let file = self.files.open(path, access)?;
        let syncs = self.descriptors.syncs.clone();
        Ok(Arc::new(ScarceFile {
            file,
            syncs,
            _descriptor,
        }))
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let _descriptor = self.descriptors.take()?;
        self.files.read(path)
    }
    fn list(&self, folder: &Path) -> io::Result<Vec<Entry>> {
        let _descriptor = self.descriptors.take()?;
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
        let _descriptor = self.descriptors.take()?;
        self.files.remove_folder(folder)
    }
    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        let _descriptor = self.descriptors.take()?;
        self.descriptors.syncs.fetch_add(1, SeqCst);
        self.files.sync_folder(folder)
    }
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.files.lock(path)
    }
    fn space(&self, folder: &Path) -> io::Result<Space> {
        self.files.space(folder)
    }
}

#[derive(Debug)]
struct ScarceFile {
    file: Arc<dyn LogFile>,
    syncs: Arc<AtomicUsize>,
    _descriptor: Descriptor,
}

impl LogFile for ScarceFile {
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
        self.syncs.fetch_add(1, SeqCst);
        self.file.sync()
    }
}
