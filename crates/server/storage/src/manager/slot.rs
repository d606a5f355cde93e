//! A log directory as the manager has it: locked, and with its owner known.
use super::{MetaProperties, scrubber::Scrubber};
use crate::{
    Error, Log, StorageOptions,
    barrier::Barrier,
    directory::Directory,
    flusher::Flusher,
    fs::{self, Lock},
    names, properties,
    wal::WriteAheadLog,
};
use base::NodeId;
use parking_lot::Mutex;
use std::{
    path::Path,
    sync::{Arc, atomic::AtomicUsize},
};

/// The write-ahead log is drained at this part of the bytes that one log may have to read after a
/// crash.
const WAL_PART: u64 = 4;

/// A directory and what belongs to it.
#[derive(Debug)]
pub(super) struct DirectorySlot {
    pub(super) directory: Arc<Directory>,
    pub(super) flusher: Arc<Flusher>,
    /// How many logs lie here.
    pub(super) log_count: AtomicUsize,
    pub(super) meta: Mutex<Option<(String, NodeId)>>,
    pub(super) lock: Mutex<Option<Box<dyn Lock>>>,
    pub(super) scrubber: Scrubber,
}

impl DirectorySlot {
    pub(super) fn new(
        path: &Path,
        file_system: Arc<dyn crate::FileSystem>,
        number: usize,
        options: &StorageOptions,
    ) -> Result<Self, Error> {
        let barrier = Barrier::new(options.threads.is_simulated());
        let wal = WriteAheadLog::new(options.unflushed_bytes.0 / WAL_PART);
        let directory = Directory::new(path.to_owned(), file_system, wal, barrier);
        let flusher = Flusher::start(
            format!("flush-{number}"),
            Arc::clone(&directory),
            options.threads.clone(),
        )
        .map_err(|error| {
            directory.take_offline(format!("no thread can be started for it: {error}"))
        })?;

        let (log_count, meta, lock, scrubber) = Default::default();
        Ok(Self {
            directory,
            flusher,
            log_count,
            meta,
            lock,
            scrubber,
        })
    }

    /// Returns those of the logs that lie here.
    pub(super) fn own<'a>(&self, logs: &'a [Arc<Log>]) -> impl Iterator<Item = &'a Arc<Log>> {
        let id = self.directory.id();
        logs.iter().filter(move |log| log.directory_id() == id)
    }

    pub(super) fn claim(&self) -> Result<(), Error> {
        let Directory { path, fs, .. } = &*self.directory;
        let failed = |error: std::io::Error| self.directory.failed(path, &error);
        fs.create_folder(path).map_err(failed)?;
        let lock = fs
            .lock(&path.join(names::LOCK))
            .map_err(failed)?
            .ok_or_else(|| Error::Locked(path.clone()))?;
        *self.lock.lock() = Some(lock);

        let file = path.join(names::META_PROPERTIES);
        let Some(content) = self.directory.read_if_exists(&file)? else {
            return Ok(());
        };

        let text = String::from_utf8_lossy(&content);
        let (cluster_id, node_id, directory_id) =
            properties::decode_meta(&text).map_err(|why| Error::Malformed {
                path: file,
                what: "meta.properties",
                why,
            })?;
        if let Some(id) = directory_id {
            self.directory.set_id(id);
        }

        *self.meta.lock() = Some((cluster_id, node_id));
        Ok(())
    }

    pub(super) fn write_meta(&self, owner: &(String, NodeId)) -> Result<(), Error> {
        let path = self.directory.path.join(names::META_PROPERTIES);
        let (cluster_id, node_id) = owner.clone();
        let text = properties::encode_meta(&MetaProperties {
            cluster_id,
            node_id,
            directory_id: self.directory.id(),
        });
        fs::replace_file(&*self.directory.fs, &path, text.as_bytes())
            .map_err(|error| self.directory.failed(&path, &error))
    }

    pub(super) fn foreign(
        &self,
        meta: &(String, NodeId),
        cluster_id: &str,
        node_id: NodeId,
    ) -> Error {
        Error::Malformed {
            path: self.directory.path.join(names::META_PROPERTIES),
            what: "directory of this server",
            why: format!(
                "it belongs to node {} of cluster `{}`, this is node {node_id} of cluster \
                 `{cluster_id}`",
                meta.1, meta.0
            ),
        }
    }
}
