//! The temporary files of ad-hoc queries, and the limit that they share.
//!
//! The operating system deletes each file when it is closed, so not even a kill leaves one behind.
use host::files::{FileSystem, OsFileSystem, is_no_space};
use parking_lot::Mutex;
use postgres_wire::{QueryProgress, codes};
use query::{Error, Result, SpillFile, SpillSpace};
use sql_catalog::engine::{Engine, Session, find_setting};
use sql_runtime::runtime::storage::default_directory;
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

const DIRECTORY: &str = "mainstem.sql.adhoc.spill.dir";
const MAX_BYTES: &str = "mainstem.sql.adhoc.spill.max.bytes";
const THRESHOLD: &str = "mainstem.sql.adhoc.spill.threshold.bytes";

/// One query must not use up the file descriptors of the process.
const MAX_FILES_OF_QUERY: usize = 256;
/// Queries leave so much of the disk free, or a tenth of a small one. A broker may share it.
const RESERVE_BYTES: u64 = 1 << 30;
/// The free space is looked up whenever the files have grown by so much.
const SPACE_CHECK_BYTES: u64 = 1 << 20;

pub(crate) struct SpillFolder {
    configured: Option<PathBuf>,
    /// It is looked for when the first query runs, and is `None` if it cannot be written.
    path: OnceLock<Option<Arc<Path>>>,
    max_bytes: u64,
    threshold_bytes: usize,
    used_bytes: AtomicU64,
}

impl SpillFolder {
    pub(crate) fn new(engine: &Engine, settings: &BTreeMap<String, String>) -> Self {
        let session = Session::default();
        let configured = [DIRECTORY, "state.dir"]
            .into_iter()
            .find_map(|name| find_setting(settings, name).filter(|path| !path.is_empty()));
        Self {
            configured: configured.map(PathBuf::from),
            path: OnceLock::new(),
            max_bytes: engine.number(&session, MAX_BYTES).unwrap_or(u64::MAX),
            threshold_bytes: engine.number(&session, THRESHOLD).unwrap_or(usize::MAX),
            used_bytes: AtomicU64::default(),
        }
    }

    /// Returns the space of one query, or `None` if it must do with its memory.
    pub(super) fn for_query(
        self: &Arc<Self>,
        progress: &Arc<Mutex<QueryProgress>>,
    ) -> Option<Arc<dyn SpillSpace>> {
        if self.max_bytes == 0 {
            return None;
        }
        let warn = |error: &io::Error| {
            tracing::warn!("ad-hoc queries cannot spill to disk: {error}; set {DIRECTORY}");
        };
        let path = self
            .path
            .get_or_init(|| self.writable_path().inspect_err(warn).ok());
        Some(Arc::new(QuerySpace {
            folder: Arc::clone(self),
            path: path.clone()?,
            open_files: Arc::default(),
            progress: Arc::clone(progress),
        }))
    }

    fn writable_path(&self) -> io::Result<Arc<Path>> {
        let path = self
            .configured
            .clone()
            .map_or_else(default_directory, Ok)
            .map_err(io::Error::other)?;
        fs::create_dir_all(&path)
            .and_then(|()| tempfile::tempfile_in(&path))
            .map_err(|error| {
                io::Error::other(format!("cannot write to {}: {error}", path.display()))
            })?;
        Ok(path.into())
    }
}

#[derive(Clone)]
struct QuerySpace {
    folder: Arc<SpillFolder>,
    path: Arc<Path>,
    open_files: Arc<AtomicUsize>,
    progress: Arc<Mutex<QueryProgress>>,
}

impl QuerySpace {
    fn check_free_space(&self) -> io::Result<()> {
        let space = OsFileSystem.space(&self.path)?;
        if space.usable_bytes >= RESERVE_BYTES.min(space.total_bytes / 10) {
            return Ok(());
        }
        let message = format!("the disk has only {} bytes left", space.usable_bytes);
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }

    fn failure(&self, error: &io::Error) -> Error {
        let code = if is_no_space(error) {
            codes::DISK_FULL
        } else {
            codes::SYSTEM_ERROR
        };
        Error::new(
            code,
            format!("the query cannot spill to {}: {error}", self.path.display()),
        )
        .with_hint(format!(
            "Select fewer rows or columns, or set {DIRECTORY} to another disk."
        ))
    }
}

impl SpillSpace for QuerySpace {
    fn create_file(&self) -> Result<Box<dyn SpillFile>> {
        if self.open_files.load(Relaxed) >= MAX_FILES_OF_QUERY {
            let message = format!("the query needs more than {MAX_FILES_OF_QUERY} temporary files");
            return Err(
                Error::new(codes::CONFIGURATION_LIMIT_EXCEEDED, message).with_hint(
                    "Use fewer grouping sets, or fewer aggregates with DISTINCT or ORDER BY.",
                ),
            );
        }

        // A cleaner of temporary files may have removed the empty folder.
        if !self.path.exists() {
            self.folder
                .writable_path()
                .map_err(|error| self.failure(&error))?;
        }
        let file = tempfile::tempfile_in(&self.path).map_err(|error| self.failure(&error))?;
        self.open_files.fetch_add(1, Relaxed);
        Ok(Box::new(TemporaryFile {
            space: self.clone(),
            file: Mutex::new(file),
            length: 0,
        }))
    }

    fn threshold_bytes(&self) -> usize {
        self.folder.threshold_bytes
    }
}

struct TemporaryFile {
    space: QuerySpace,
    file: Mutex<File>,
    /// The bytes that it has added to the folder's count.
    length: u64,
}

impl SpillFile for TemporaryFile {
    fn append(&mut self, bytes: &[u8]) -> Result<u64> {
        let folder = &self.space.folder;
        let offset = self.length;
        let added = bytes.len() as u64;
        self.length += added;
        let used = folder.used_bytes.fetch_add(added, Relaxed) + added;
        if used > folder.max_bytes {
            let message = format!(
                "the queries of this server need more than {} bytes of temporary files, which is \
                 the limit of {MAX_BYTES}",
                folder.max_bytes
            );
            return Err(
                Error::new(codes::CONFIGURATION_LIMIT_EXCEEDED, message).with_hint(
                    "Select fewer rows or columns, try again later, or raise the setting.",
                ),
            );
        }
        if used % SPACE_CHECK_BYTES < added {
            self.space
                .check_free_space()
                .map_err(|error| self.space.failure(&error))?;
        }

        let file = self.file.get_mut();
        file.seek(SeekFrom::Start(offset))
            .and_then(|_| file.write_all(bytes))
            .map_err(|error| self.space.failure(&error))?;
        self.space.progress.lock().bytes_spilled += added;
        Ok(offset)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<()> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(offset))
            .and_then(|_| file.read_exact(buffer))
            .map_err(|error| self.space.failure(&error))
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        self.space.folder.used_bytes.fetch_sub(self.length, Relaxed);
        self.space.open_files.fetch_sub(1, Relaxed);
    }
}
