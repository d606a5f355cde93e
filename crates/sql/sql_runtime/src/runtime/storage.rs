//! The state of all queries of a server: one folder and one memory budget, with a namespace for
//! each user.
//!
//! The folder is opened when the first query needs it. Everything in it can be rebuilt from Kafka.
mod replaceable;

pub use replaceable::Replaceable;

use crate::context::blocking::blocking;
use base::CollectOrdered;
use host::files::{FileSystem, OsFileSystem};
use parking_lot::Mutex;
use sql_catalog::catalog::errors::explain;
use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{SystemTime, UNIX_EPOCH},
};
use streams::State;

/// Maximum number of servers of one service that share a directory.
const MAX_SERVERS: usize = 64;

/// Where the state lies.
#[derive(Clone, Debug, Default)]
pub(crate) enum Location {
    #[default]
    Memory,
    /// In this directory, or else nowhere.
    Configured(PathBuf),
    /// In the default directory, or else in memory.
    Default,
}

#[derive(Debug, Default)]
pub struct Storage {
    location: Location,
    /// The folder of this service in the directory.
    service: String,
    /// Begins the names of namespaces, because the directory may have served another cluster.
    cluster_id: String,
    memory_bytes: u64,
    opened: Mutex<Opened>,
    /// Set once the state is on a disk.
    folder: std::sync::OnceLock<PathBuf>,
    next_temporary: AtomicU64,
    /// The present contents of the local copies of tables and sources, by their namespaces.
    copies: Mutex<BTreeMap<String, replaceable::Current>>,
}

#[derive(Debug, Default)]
struct Opened {
    state: Option<State>,
    /// The namespaces that stay when the folder is opened. With `None`, all do.
    wanted: Option<BTreeSet<String>>,
}

impl Storage {
    pub(crate) fn new(
        location: Location,
        service: &str,
        cluster_id: String,
        memory_bytes: u64,
    ) -> Self {
        let service = format!("_confluent-ksql-{service}");
        Self {
            location,
            service,
            cluster_id,
            memory_bytes,
            ..Self::default()
        }
    }

    /// Says which namespaces of an earlier run are still of use. The others are deleted when the
    /// folder is opened.
    pub fn keep_only(&self, names: impl Iterator<Item = String>) {
        self.opened.lock().wanted = Some(names.map(|name| self.full_name(&name)).collect_set());
    }

    /// Returns a namespace, which is empty if it is new.
    pub fn namespace(&self, name: &str) -> Result<State, String> {
        blocking(|| {
            self.state()?
                .namespace(&self.full_name(name))
                .map_err(|error| explain(&error))
        })
    }

    /// Whether a namespace exists. In doubt it does.
    pub fn has(&self, name: &str) -> bool {
        let names = blocking(|| self.state().ok()?.namespaces().ok());
        names.is_none_or(|it| it.contains(&self.full_name(name)))
    }

    /// Removes all deleted entries from the folder's files. It blocks until they are written again.
    pub fn purge(&self) -> Result<(), streams::BoxError> {
        self.state()?.backend().purge()
    }

    /// Returns a name that no namespace has or had.
    pub fn unique_name(&self) -> String {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_micros();
        format!(
            "temporary/{now}/{}",
            self.next_temporary.fetch_add(1, Ordering::Relaxed)
        )
    }

    /// Returns a namespace that goes with its guard.
    pub fn temporary(self: &Arc<Self>) -> Result<(State, Temporary), String> {
        let name = self.unique_name();
        Ok((
            self.namespace(&name)?,
            Temporary {
                storage: Arc::clone(self),
                name,
            },
        ))
    }

    /// Frees the name of a namespace at once, and deletes its content in the background.
    pub fn remove(&self, name: &str) {
        let name = self.full_name(name);
        let mut opened = self.opened.lock();
        let Some(state) = opened.state.clone() else {
            opened.wanted.as_mut().map(|wanted| wanted.remove(&name));
            return;
        };
        drop(opened);
        self.discard(&state, vec![name]);
    }

    /// The size of the folder in bytes, if it is open.
    pub fn size_bytes(&self) -> Option<u64> {
        let state = self.opened.try_lock()?.state.clone()?;
        state.size_bytes()
    }

    /// The memory that its caches and buffers hold. That is none until the folder is open.
    pub(crate) fn buffered_bytes(&self) -> u64 {
        let state = self.opened.try_lock().and_then(|it| it.state.clone());
        state.map_or(0, |it| it.buffered_bytes())
    }

    /// The folder, if it is open.
    pub fn folder(&self) -> Option<&Path> {
        self.folder.get().map(PathBuf::as_path)
    }

    /// The free space of the folder's disk, if it is open.
    pub fn free_bytes(&self) -> Option<u64> {
        Some(OsFileSystem.space(self.folder.get()?).ok()?.usable_bytes)
    }

    /// The size of that disk.
    pub fn disk_bytes(&self) -> Option<u64> {
        Some(OsFileSystem.space(self.folder.get()?).ok()?.total_bytes)
    }

    fn discard(&self, state: &State, names: Vec<String>) {
        let mut discarded = Vec::new();
        for name in names {
            let new_name = self.unique_name();
            match state.rename_namespace(&name, &new_name) {
                Ok(exists) => discarded.extend(exists.then_some(new_name)),
                Err(error) => tracing::warn!("unused state stays on the disk: {}", explain(&error)),
            }
        }

        // What is left when the server stops goes after its next start.
        let (Ok(runtime), false) = (tokio::runtime::Handle::try_current(), discarded.is_empty())
        else {
            return;
        };

        let state = state.clone();
        runtime.spawn_blocking(move || {
            if let Err(error) = discarded
                .iter()
                .try_for_each(|name| state.remove_namespace(name))
            {
                tracing::warn!("unused state stays on the disk: {}", explain(&error));
            }
        });
    }

    fn full_name(&self, name: &str) -> String {
        format!("{}/{name}", self.cluster_id)
    }

    fn state(&self) -> Result<State, String> {
        let mut opened = self.opened.lock();
        if let Some(state) = &opened.state {
            return Ok(state.clone());
        }

        let state = match &self.location {
            Location::Memory => State::default(),
            Location::Configured(directory) => self.open_in(directory).map_err(|reason| {
                format!(
                    "{reason}; set ksql.streams.state.dir to a directory that the server \
                    can write"
                )
            })?,
            Location::Default => default_directory()
                .and_then(|it| self.open_in(&it))
                .unwrap_or_else(|reason| {
                    tracing::warn!(
                        "state is kept in memory, without a limit: {reason}; set \
                         ksql.streams.state.dir"
                    );
                    State::default()
                }),
        };

        if let Some(wanted) = opened.wanted.take() {
            let mut names = state.namespaces().map_err(|error| explain(&error))?;
            names.retain(|name| !wanted.contains(name));
            self.discard(&state, names);
        }
        Ok(opened.state.insert(state).clone())
    }

    /// Opens the first folder of the service that no other server has.
    fn open_in(&self, directory: &Path) -> Result<State, String> {
        let is_busy = |error: &io::Error| error.kind() == io::ErrorKind::ResourceBusy;
        for number in 0..MAX_SERVERS {
            let folder = directory.join(&self.service).join(number.to_string());
            match State::on_disk(&folder, self.memory_bytes) {
                Err(streams::Error::State(cause)) if cause.downcast_ref().is_some_and(is_busy) => {}
                Err(error) => return Err(explain(&error)),
                Ok(state) => {
                    tracing::info!("the state of queries is in {}", folder.display());
                    self.folder.get_or_init(|| folder);
                    return Ok(state);
                }
            }
        }

        Err(format!(
            "{MAX_SERVERS} other servers have their state in {}",
            directory.display()
        ))
    }
}

/// Deletes a namespace when it is dropped.
#[derive(Debug)]
pub struct Temporary {
    storage: Arc<Storage>,
    name: String,
}

impl Drop for Temporary {
    fn drop(&mut self) {
        self.storage.remove(&self.name);
    }
}

/// Returns the directory that systemd provides, or else one among the temporary files that only
/// this user can read.
pub fn default_directory() -> Result<PathBuf, String> {
    if let Some(directory) =
        env::var_os("STATE_DIRECTORY").and_then(|all| env::split_paths(&all).next())
    {
        return Ok(directory);
    }
    let user = env::var("USER").unwrap_or_default();
    let directory = env::temp_dir().join(format!("mainstem-sql-{user}").trim_end_matches('-'));
    let failed = |error: io::Error| format!("cannot use {}: {error}", directory.display());
    host::fs::create_folder(&directory, 0o700).map_err(failed)?;
    let found = fs::symlink_metadata(&directory).map_err(failed)?;
    if !found.is_dir() || host::fs::mode(&found).is_some_and(|mode| mode & 0o077 != 0) {
        return Err(format!("other users can reach {}", directory.display()));
    }
    Ok(directory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use streams::backend::WriteBatch;

    #[test]
    fn servers_share_a_directory_and_keep_only_what_is_wanted() {
        let directory = tempfile::tempdir().unwrap();
        let open = || {
            Storage::new(
                Location::Configured(directory.path().into()),
                "s",
                "c".into(),
                16 << 20,
            )
        };

        let has = |storage: &Storage, name| {
            storage
                .namespace(name)
                .unwrap()
                .backend()
                .get(b"k")
                .unwrap()
                .is_some()
        };

        let first = open();
        for name in ["kept", "dropped"] {
            let batch = WriteBatch {
                cleared: Vec::new(),
                entries: vec![("k".into(), Some("v".into()))],
            };
            first
                .namespace(name)
                .unwrap()
                .backend()
                .write(batch)
                .unwrap();
        }

        assert!(first.buffered_bytes() > 0);
        assert!(
            !has(&open(), "kept"),
            "a second server has a folder of its own"
        );
        drop(first);

        let again = open();
        again.keep_only(["kept".to_owned()].into_iter());
        assert_eq!((has(&again, "kept"), has(&again, "dropped")), (true, false));
    }
}
