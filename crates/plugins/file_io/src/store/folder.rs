//! The worker's own file system.

use super::{
    Entry, Error, ErrorKind, RangeReader, Result, Store, if_found, temporary, warn_skipped,
};
use bytes::Bytes;
use connect_api::resources::FileCheck;
use host::fs::{from_uri_path as native, to_uri_path};
use std::{
    fs::{self, File, Metadata},
    io::{self, Read},
    ops::Range,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

pub(super) struct Folder {
    file_check: FileCheck,
}

impl Folder {
    pub(super) fn new(file_check: FileCheck) -> Self {
        Self { file_check }
    }

    /// That a connector may use its folder does not say enough. The folder can have links, and
    /// files that the worker keeps from its connectors. A commit log or a catalog can name any path.
    fn require(&self, path: &str) -> Result<()> {
        self.file_check.require(native(path)).map_err(|error| {
            let kind = if error.is_retriable() {
                ErrorKind::Unavailable
            } else {
                ErrorKind::Refused
            };
            Error::new(kind, error.to_string())
        })
    }
}

impl Store for Folder {
    fn list(&self, path: &str, is_recursive: bool, found: &mut dyn FnMut(Entry)) -> Result<()> {
        let path = if path.is_empty() { "/" } else { path };
        let metadata = fs::metadata(native(path)).map_err(failed("list", path))?;
        if metadata.is_file() {
            found(entry(path.to_owned(), &metadata));
            return Ok(());
        }

        let mut folders = Vec::new();
        list_one(native(path), &mut folders, found).map_err(failed("list", path))?;
        while let Some(folder) = folders.pop().filter(|_| is_recursive) {
            match list_one(&folder, &mut folders, found) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    warn_skipped(&format!("cannot list {}: {error}", folder.display()));
                }
                listed => listed.map_err(failed("list", &folder.to_string_lossy()))?,
            }
        }
        Ok(())
    }

    fn stat(&self, path: &str) -> Result<Entry> {
        Ok(entry(
            path.to_owned(),
            &fs::metadata(native(path)).map_err(failed("find", path))?,
        ))
    }

    fn open(&self, listed: &mut Entry) -> Result<Box<dyn RangeReader>> {
        let path = listed.path.clone();
        self.require(&path)?;

        let file = File::open(native(&path)).map_err(failed("open", &path))?;
        *listed = entry(
            path.clone(),
            &file.metadata().map_err(failed("open", &path))?,
        );
        Ok(Box::new(OpenFile { file, path }))
    }

    fn write(&self, path: &str, content: &mut dyn Read) -> Result<()> {
        self.require(path)?;

        let mut write = || {
            create_parent(native(path))?;
            let mut file = File::create(native(path))?;
            io::copy(
                &mut io::BufReader::with_capacity(1 << 18, &mut *content),
                &mut file,
            )?;
            file.sync_all()
        };
        write().map_err(failed("write", path))
    }

    fn create(&self, path: &str, mut content: &[u8]) -> Result<()> {
        self.require(path)?;

        let draft = temporary(path);
        self.write(&draft, &mut content)?;
        let linked =
            fs::hard_link(native(&draft), native(path)).and_then(|()| sync_parent(native(path)));
        self.delete(&draft)?;
        linked.map_err(failed("create", path))
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.require(from)?;
        self.require(to)?;

        create_parent(native(to)).map_err(failed("create the folder of", to))?;
        remove_checksum(native(to)).map_err(failed("delete the checksum of", to))?;

        match fs::rename(native(from), native(to)) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                let draft = temporary(to);
                self.write(
                    &draft,
                    &mut File::open(native(from)).map_err(failed("open", from))?,
                )?;
                self.rename(&draft, to)?;
                self.delete(from)
            }
            renamed => renamed
                .and_then(|()| sync_parent(native(to)))
                .map_err(failed("move", &format!("{from} to {to}"))),
        }
    }

    fn delete(&self, path: &str) -> Result<()> {
        self.require(path)?;
        if_found(fs::remove_file(native(path)).map_err(failed("delete", path))).map(drop)
    }
}

/// Links to files count as files. Links to folders are not followed, since they can form a circle.
fn list_one(
    folder: &Path,
    folders: &mut Vec<PathBuf>,
    found: &mut dyn FnMut(Entry),
) -> io::Result<()> {
    for child in fs::read_dir(folder)? {
        let child = child?;
        let path = child.path();
        if child.file_type().is_ok_and(|kind| kind.is_dir()) {
            folders.push(path);
            continue;
        }
        // The file may be gone already, or be a link to nothing.
        let Some(metadata) = fs::metadata(&path).ok().filter(Metadata::is_file) else {
            continue;
        };
        match path.into_os_string().into_string() {
            Ok(path) => found(entry(to_uri_path(path), &metadata)),
            Err(path) => warn_skipped(&format!("the name {path:?} is not UTF-8")),
        }
    }
    Ok(())
}

fn entry(path: String, metadata: &Metadata) -> Entry {
    let millis = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    let modified_ms = match metadata
        .modified()
        .unwrap_or(UNIX_EPOCH)
        .duration_since(UNIX_EPOCH)
    {
        Ok(after) => millis(after),
        // Rounded down, too.
        Err(before) => -millis(before.duration() + Duration::from_nanos(999_999)),
    };
    Entry {
        path,
        size: metadata.len(),
        modified_ms,
    }
}

fn create_parent(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|parent| !parent.is_dir()) else {
        return Ok(());
    };
    create_parent(parent)?;
    match fs::create_dir(parent) {
        Err(_) if parent.is_dir() => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            Err(io::ErrorKind::NotADirectory.into())
        }
        created => created.and_then(|()| sync_parent(parent)),
    }
}

/// Hadoop's client for local files would compare a new file with the checksum of an earlier one.
fn remove_checksum(path: &Path) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let checksum = path.with_file_name(format!(".{name}.crc"));
    if checksum.exists() {
        fs::remove_file(checksum)?;
    }
    Ok(())
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), host::fs::sync_folder)
}

fn failed<'a>(action: &'a str, path: &'a str) -> impl Fn(io::Error) -> Error + 'a {
    use io::ErrorKind::{
        AlreadyExists, InvalidFilename, InvalidInput, NotADirectory, NotFound, PermissionDenied,
    };
    move |error| {
        let kind = match error.kind() {
            NotFound => ErrorKind::NotFound,
            AlreadyExists => ErrorKind::Exists,
            PermissionDenied | NotADirectory | InvalidFilename | InvalidInput => ErrorKind::Refused,
            _ => ErrorKind::Unavailable,
        };
        Error::new(kind, format!("cannot {action} {path}: {error}"))
    }
}

struct OpenFile {
    file: File,
    path: String,
}

impl RangeReader for OpenFile {
    fn read(&self, range: Range<u64>) -> Result<Bytes> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        host::fs::read_exact_at(&self.file, &mut bytes, range.start)
            .map_err(failed("read", &self.path))?;
        Ok(bytes.into())
    }
}
