//! The file system of the operating system.
use super::{Access, Entry, FileSystem, Lock, LogFile, Space, tracked};
use crate::system::files::{self as system, literal_path};
use std::{
    env,
    fs::{self, Metadata, OpenOptions},
    io,
    path::Path,
    sync::{Arc, LazyLock},
    thread,
    time::{Duration, UNIX_EPOCH},
};

/// Whether files are plain and [`tracked`], as Windows needs it. The variable lets tests take these
/// paths on any system.
static IS_TRACKED: LazyLock<bool> =
    LazyLock::new(|| cfg!(windows) || env::var_os("MAINSTEM_TEST_PLAIN_FILES").is_some());

/// The machine's own files.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsFileSystem;

impl FileSystem for OsFileSystem {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        let mut options = OpenOptions::new();
        match access {
            Access::ReadOnly => options.read(true),
            Access::Existing => options.read(true).write(true),
            Access::Kept => options.read(true).write(true).create(true),
            Access::Fresh => options.read(true).write(true).create(true).truncate(true),
        };
        if *IS_TRACKED {
            return retry(&|| tracked::open(path, &options, access));
        }
        #[cfg(target_os = "linux")]
        let file = super::linux::LinuxFile(options.open(path)?);
        #[cfg(not(target_os = "linux"))]
        let file = super::plain::PlainFile(options.open(path)?);
        Ok(Arc::new(file))
    }

    #[cfg(target_os = "linux")]
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn LogFile>> {
        if !*IS_TRACKED && let Some(file) = super::uncached::UncachedFile::open(path)? {
            return Ok(Arc::new(file));
        }
        self.open(path, Access::ReadOnly)
    }

    #[cfg(target_os = "linux")]
    fn create_uncached(&self, path: &Path) -> io::Result<Arc<dyn LogFile>> {
        if *IS_TRACKED {
            return self.open(path, Access::Fresh);
        }
        Ok(Arc::new(super::uncached::UncachedFile::create(path)?))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        retry(&|| fs::read(literal_path(path)))
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(literal_path(folder))? {
            let entry = entry?;
            let metadata = match system::metadata(&entry) {
                Ok(metadata) => metadata,
                // Removed since the folder was read.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            // A name that is not UTF-8 is none of ours.
            if let Ok(name) = entry.file_name().into_string() {
                entries.push(self::entry(name, &metadata)?);
            }
        }

        entries.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        match fs::metadata(literal_path(path)) {
            Ok(metadata) => entry(name, &metadata).map(Some),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn exists_in_other_case(&self, path: &Path) -> io::Result<bool> {
        let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else {
            return Ok(false);
        };
        if self.find(path)?.is_none() {
            return Ok(false);
        }
        for entry in fs::read_dir(literal_path(folder))? {
            if entry?.file_name() == name {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn is_pinned(&self, path: &Path) -> bool {
        system::is_pinned(&literal_path(path))
    }

    fn create_folder(&self, folder: &Path) -> io::Result<()> {
        // The records are for this user and his group, whatever the umask says.
        system::create_folder(&literal_path(folder), 0o750)
    }

    fn rename_if_absent(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(literal_path(from), literal_path(to))?;
        self.remove_file(from)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if !*IS_TRACKED {
            return fs::rename(from, to);
        }
        match retry(&|| tracked::rename(from, to)) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                tracked::replace_open(from, to).or(Err(error))
            }
            renamed => renamed,
        }
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        if *IS_TRACKED {
            retry(&|| tracked::remove_file(path))
        } else {
            fs::remove_file(path)
        }
    }

    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        if *IS_TRACKED {
            retry(&|| tracked::remove_folder(folder))
        } else {
            fs::remove_dir_all(folder)
        }
    }

    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        retry(&|| system::sync_folder(&literal_path(folder)))
    }

    #[cfg(target_os = "linux")]
    fn sync_all(&self, folder: &Path) -> io::Result<()> {
        if *IS_TRACKED {
            Err(io::ErrorKind::Unsupported.into())
        } else {
            super::linux::sync_all(folder)
        }
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        system::lock(&literal_path(path))
    }

    fn space(&self, folder: &Path) -> io::Result<Space> {
        system::space(&literal_path(folder))
    }
}

/// Repeats for two seconds what another program blocks, as virus scanners do on Windows. Then it
/// fails with `ResourceBusy`.
pub(super) fn retry<T>(action: &dyn Fn() -> io::Result<T>) -> io::Result<T> {
    let mut pauses = (0..11).map(|attempt| Duration::from_millis(1 << attempt));
    loop {
        match action() {
            Err(error) if system::is_blocked(&error) => match pauses.next() {
                Some(pause) => thread::sleep(pause),
                None => return Err(io::Error::new(io::ErrorKind::ResourceBusy, error)),
            },
            result => return result,
        }
    }
}

fn entry(name: String, metadata: &Metadata) -> io::Result<Entry> {
    let modified = metadata
        .modified()?
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Ok(Entry {
        name,
        is_folder: metadata.is_dir(),
        length: metadata.len(),
        modified_ms: i64::try_from(modified.as_millis()).unwrap_or(i64::MAX),
    })
}

#[cfg(test)]
mod tests;
