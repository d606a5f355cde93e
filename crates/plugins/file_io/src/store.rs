//! Where files are: a folder, HDFS or a bucket.
//!
//! All calls block. Paths begin with `/`, also in a bucket.

pub mod azure;
mod folder;
pub mod gcs;
pub mod hdfs;
mod objects;
pub mod s3;

use bytes::Bytes;
use connect_api::resources::{self, FileCheck, Resource};
use std::{
    collections::BTreeSet,
    fmt,
    io::Read,
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

/// Maximum time for one request to HDFS or S3.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

pub trait Store: Send + Sync {
    /// Calls `found` for each file in a folder, or for the file at this path.
    fn list(&self, path: &str, is_recursive: bool, found: &mut dyn FnMut(Entry)) -> Result<()>;

    fn stat(&self, path: &str) -> Result<Entry>;

    /// Opens a file for reading, and corrects `entry` if the file has changed since it was listed.
    fn open(&self, entry: &mut Entry) -> Result<Box<dyn RangeReader>>;

    /// Writes a file durably, with the folders above it. Others may see it before it is whole.
    fn write(&self, path: &str, content: &mut dyn Read) -> Result<()>;

    /// Creates a small file that is whole from the start. Fails with [`ErrorKind::Exists`] if the
    /// name is taken.
    ///
    /// A crash can leave a file whose name is `path` with a suffix.
    fn create(&self, path: &str, content: &[u8]) -> Result<()>;

    /// Gives a file another path, and replaces what is there. It appears there whole.
    fn rename(&self, from: &str, to: &str) -> Result<()>;

    /// Deletes a file, if it is there.
    fn delete(&self, path: &str) -> Result<()>;

    /// Whether the store knows that somebody has the file open for writing. It takes the right to
    /// change the folder.
    fn is_being_written(&self, _path: &str) -> Result<bool> {
        Ok(false)
    }

    /// Whether a file may be the part that an open file shows of itself, so that its time says
    /// nothing.
    fn may_be_partial(&self, _entry: &Entry) -> bool {
        false
    }

    /// Whether files appear only when they are whole.
    fn has_atomic_writes(&self) -> bool {
        false
    }
}

pub trait RangeReader: Send + Sync {
    /// Returns exactly these bytes. The range is not empty.
    fn read(&self, range: Range<u64>) -> Result<Bytes>;
}

/// A file in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub path: String,
    pub size: u64,
    pub modified_ms: i64,
}

impl Entry {
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}

#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: ErrorKind,
    message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    NotFound,
    Exists,
    /// Wrong settings, credentials or permissions.
    Refused,
    /// An outage.
    Unavailable,
}

pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }
}

impl From<Error> for connect_api::Error {
    fn from(error: Error) -> Self {
        match error.kind {
            ErrorKind::Refused => Self::new(error.message),
            _ => Self::retriable(error.message),
        }
    }
}

/// Turns a missing file into `None`.
pub fn if_found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// A store and a path in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// What Hadoop writes before a path: `file:`, `hdfs://HOST:PORT` or `s3a://BUCKET`.
    pub store: String,
    /// Without `/` at its end, so the root is empty.
    pub path: String,
}

impl Location {
    /// Parses a URI, or a path in the worker's file system. The error is the rest of a sentence
    /// about the setting.
    pub fn parse(text: &str) -> std::result::Result<Self, String> {
        let at = |store: &str, path: &str| {
            Ok(Self {
                store: store.to_owned(),
                path: String::new(),
            }
            .join(path))
        };

        match text.split_once("://") {
            Some(("file", path)) if path.starts_with('/') => at("file:", path),
            Some(("file", _)) => Err(format!(
                "is {text}; write three slashes, as in file:///data"
            )),
            Some((scheme @ ("hdfs" | "viewfs" | "s3" | "s3a" | "s3n" | "gs" | "az"), rest)) => {
                let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
                if host.contains('@') {
                    return Err(
                        "has a user or a key before the host; give them as settings".to_owned()
                    );
                }
                at(&format!("{scheme}://{host}"), path)
            }
            Some((scheme, _)) => Err(format!(
                "has the scheme {scheme}; use file, hdfs, viewfs, s3a, gs or az"
            )),
            None => {
                match std::path::absolute(host::fs::from_uri_path(
                    text.strip_prefix("file:").unwrap_or(text),
                )) {
                    Ok(path) => at(
                        "file:",
                        &host::fs::to_uri_path(path.to_string_lossy().into_owned()),
                    ),
                    Err(error) => Err(format!("is no path: {error}")),
                }
            }
        }
    }

    pub fn bucket(scheme: &str, name: &str) -> Self {
        Self {
            store: format!("{scheme}://{name}"),
            path: String::new(),
        }
    }

    #[must_use]
    pub fn join(&self, relative: &str) -> Self {
        let mut joined = self.clone();
        for part in relative
            .split('/')
            .filter(|part| !matches!(*part, "" | "."))
        {
            joined.path.push('/');
            joined.path.push_str(part);
        }
        joined
    }

    /// Returns the rest of a path that lies below this folder.
    pub fn relative<'a>(&self, path: &'a str) -> Option<&'a str> {
        path.strip_prefix(&self.path)?.strip_prefix('/')
    }

    /// Whether a path lies below this folder, and does not climb out of it again.
    pub fn contains(&self, path: &str) -> bool {
        self.relative(path)
            .is_some_and(|rest| rest.split(['/', '\\']).all(|part| part != ".."))
    }

    pub fn is_bucket(&self) -> bool {
        ["s3", "gs:", "az:"]
            .iter()
            .any(|scheme| self.store.starts_with(scheme))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.store, self.path)
    }
}

/// What is needed beside a [`Location`] to reach it.
#[derive(Clone, Default)]
pub struct Access {
    pub hdfs: hdfs::Settings,
    pub s3: s3::Settings,
    pub gcs: gcs::Settings,
    pub azure: azure::Settings,
}

impl Access {
    /// Fails if the connector may not use this location in this way.
    pub fn require(&self, location: &Location) -> connect_api::Result<()> {
        let usage = match location.store.split_once("://") {
            None => {
                // A date pattern can have any text, also `..`.
                if location.path.contains("${") {
                    resources::require_feature("path.patterns")?;
                }
                return resources::require(Resource::Path(
                    host::fs::from_uri_path(&location.path).into(),
                ));
            }
            Some(("s3" | "s3a" | "s3n", bucket)) => self.s3.config().usage(bucket),
            Some(("gs", _)) => self.gcs.config.usage(),
            Some(("az", _)) => self.azure.config.usage(),
            // The client reads the worker's Hadoop settings and Kerberos tickets, and can claim to
            // be any user.
            Some(_) => return resources::require_feature("hdfs"),
        };
        resources::require_cloud(&usage.urls, &usage.files, &usage.roles)
    }

    /// Creates the client of a store. It sends no request yet. `file_check` judges each local file
    /// that the store reads, writes, moves or deletes.
    pub fn connect(&self, location: &Location, file_check: &FileCheck) -> Result<Arc<dyn Store>> {
        Ok(match location.store.split_once("://") {
            None => Arc::new(folder::Folder::new(file_check.clone())),
            Some(("s3" | "s3a" | "s3n", bucket)) => self.s3.connect(bucket)?,
            Some(("gs", bucket)) => self.gcs.connect(bucket)?,
            Some(("az", container)) => self.azure.connect(container)?,
            Some(_) => Arc::new(hdfs::Hdfs::new(&location.store, &self.hdfs)?),
        })
    }
}

/// Returns a name beside `path` that nobody else uses.
pub fn temporary(path: &str) -> String {
    format!("{path}.{:016x}.tmp", rand::random::<u64>())
}

/// Logs that a listing leaves something out, once for each reason.
fn warn_skipped(reason: &str) {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if LOGGED
        .lock()
        .is_ok_and(|mut logged| !logged.contains(reason) && logged.insert(reason.to_owned()))
    {
        tracing::warn!(reason, "skipping part of a listing");
    }
}

/// Reads up to `size` bytes of what is to be written. Fewer mean the end.
fn next_part(content: &mut dyn Read, size: usize) -> Result<Vec<u8>> {
    let mut part = Vec::new();
    let read = content.take(size as u64).read_to_end(&mut part);
    read.map_err(|error| {
        Error::new(
            ErrorKind::Refused,
            format!("cannot read a temporary file: {error}"),
        )
    })?;
    Ok(part)
}
