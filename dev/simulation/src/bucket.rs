//! The bucket: a folder that all machines share, and that outlives their disks.
use host::files::{Access, Entry, FileSystem, Lock, LogFile, MemoryFileSystem, Space};
use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

const FOLDER: &str = "/dev/null/bucket";
pub(crate) const BUCKET_URL: &str = "file:///dev/null/bucket";

#[derive(Debug)]
pub(crate) struct Bucket {
    pub(crate) files: MemoryFileSystem,
    /// Every request fails.
    pub(crate) is_down: AtomicBool,
    /// Writes are carried out, and fail all the same.
    pub(crate) loses_responses: AtomicBool,
}

impl Bucket {
    pub(crate) fn new() -> Arc<Self> {
        let files = MemoryFileSystem::new();
        files
            .create_folder(Path::new(FOLDER))
            .expect("the disk is empty");
        Arc::new(Self {
            files,
            is_down: false.into(),
            loses_responses: false.into(),
        })
    }

    /// Returns the names in a folder of the bucket.
    pub(crate) fn names(&self, folder: &Path) -> Vec<String> {
        self.files
            .list(&Path::new(FOLDER).join(folder))
            .unwrap_or_default()
            .into_iter()
            .map(|entry| entry.name)
            .collect()
    }
}

/// A machine's disk, with the bucket mounted.
#[derive(Debug)]
pub(crate) struct Mounts {
    pub(crate) disk: MemoryFileSystem,
    pub(crate) bucket: Arc<Bucket>,
}

impl Mounts {
    fn of(&self, path: &Path) -> io::Result<&dyn FileSystem> {
        match path.starts_with(FOLDER) {
            true if self.bucket.is_down.load(Relaxed) => {
                Err(io::Error::other("the bucket is down"))
            }
            true => Ok(&self.bucket.files),
            false => Ok(&self.disk),
        }
    }
}

impl FileSystem for Mounts {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        self.of(path)?.open(path, access)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.of(path)?.read(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<Entry>> {
        self.of(path)?.list(path)
    }

    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        self.of(path)?.find(path)
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        self.of(path)?.create_folder(path)
    }

    fn rename(&self, path: &Path, to: &Path) -> io::Result<()> {
        self.of(path)?.rename(path, to)
    }

    fn rename_if_absent(&self, path: &Path, to: &Path) -> io::Result<()> {
        self.of(path)?.rename_if_absent(path, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.of(path)?.remove_file(path)
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        self.of(path)?.remove_folder(path)
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.of(path)?.sync_all(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.of(path)?.lock(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.of(path)?.space(path)
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        self.of(path)?.sync_folder(path)?;
        match path.starts_with(FOLDER) && self.bucket.loses_responses.load(Relaxed) {
            true => Err(io::Error::other("the response is lost")),
            false => Ok(()),
        }
    }
}
