//! The bucket: a folder that all machines share, and that outlives their disks.
use host::{
    files::{self, Access, Entry, FileSystem, Lock, LogFile, MemoryFileSystem, Space},
    threads::Pace,
};
use mainstem_simulation::Random;
use std::{
    io,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

const FOLDER: &str = "/dev/null/bucket";
const RELAY_FOLDER: &str = "/dev/null/bucket/relay";
pub(crate) const USUAL_LATENCY_MS: u64 = 30;
pub(crate) const BUCKET_URL: &str = "file:///dev/null/bucket";

#[derive(Debug)]
pub(crate) struct Bucket {
    pub(crate) files: MemoryFileSystem,
    /// Every request fails.
    pub(crate) is_down: AtomicBool,
    /// Writes are carried out, and fail all the same.
    pub(crate) loses_responses: AtomicBool,
    /// Objects of replication are changed before they are read.
    pub(crate) damages_downloads: AtomicBool,
    /// The longest time of a request, in a simulation with zones.
    pub(crate) max_latency_ms: AtomicU64,
    downloads: AtomicU64,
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
            damages_downloads: false.into(),
            max_latency_ms: USUAL_LATENCY_MS.into(),
            downloads: 0.into(),
        })
    }

    /// Returns how long the requests of one machine take.
    pub(crate) fn pace(self: &Arc<Self>, random: Random) -> Pace {
        let bucket = self.clone();
        let random = Mutex::new(random);
        Pace::new(move || {
            let mut random = random.lock().expect("nothing panics with this lock");
            Duration::from_millis(random.below(bucket.max_latency_ms.load(Relaxed)))
        })
    }

    /// Returns how often followers have read objects of replication.
    pub(crate) fn downloads(&self) -> u64 {
        self.downloads.load(Relaxed)
    }

    fn begin_download(&self, path: &Path) -> io::Result<()> {
        self.downloads.fetch_add(1, Relaxed);
        if !self.damages_downloads.load(Relaxed) {
            return Ok(());
        }

        // This raises the first batch's offset, which its own CRC does not cover.
        let mut content = self.files.read(path)?;
        content[4] |= 1;
        self.files.remove_file(path)?;
        files::write_file(&self.files, path, &content)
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
        if matches!(access, Access::ReadOnly) && path.starts_with(RELAY_FOLDER) {
            self.bucket.begin_download(path)?;
        }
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
