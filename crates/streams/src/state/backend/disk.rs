//! The backend on disk, which opens its database again after a failed write.
//!
//! A server shares one database among all its queries, so restarting a query does not reopen it.
//! Reads go on while the disk is full. The first write that finds room closes the database, and
//! opens it with exactly the content that readers have seen.

use super::{Backend, Entry, Order, Snapshot, WriteBatch, fjall::OpenDatabase};
use crate::model::error::BoxError;
use bytes::Bytes;
use host::Host;
use std::{
    fmt, iter,
    path::{Path, PathBuf},
    sync::{
        PoisonError, RwLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// Opening writes files, so with less room it could fail, and leave nothing to read.
const MIN_ROOM_BYTES: u64 = 4 << 20;

/// A [`Backend`] in a folder.
pub struct Disk {
    folder: PathBuf,
    memory: u64,
    phase: RwLock<Phase>,
    needs_reopening: AtomicBool,
}

enum Phase {
    Open(OpenDatabase),
    /// Opening has failed, for example because a snapshot still locks the folder. Each call tries
    /// again.
    Closed {
        rollback: WriteBatch,
    },
}

impl Disk {
    /// Opens the state in a folder, or creates it.
    ///
    /// `memory` is the budget in bytes of all stores together: for what was read, for changes that
    /// wait for a commit or are not in files yet, and for restores.
    ///
    /// Fails if another instance uses the folder, in this process or another one.
    pub fn open(folder: impl AsRef<Path>, memory: u64) -> Result<Self, BoxError> {
        let database = OpenDatabase::open(&folder, memory)?;
        Ok(Self {
            folder: folder.as_ref().to_owned(),
            memory,
            phase: RwLock::new(Phase::Open(database)),
            needs_reopening: AtomicBool::new(false),
        })
    }

    fn with_database<T>(
        &self,
        call: impl FnOnce(&OpenDatabase) -> Result<T, BoxError>,
    ) -> Result<T, BoxError> {
        loop {
            let phase = self.phase.read().unwrap_or_else(PoisonError::into_inner);
            if let Phase::Open(database) = &*phase {
                return call(database);
            }
            drop(phase);
            self.reopen()?;
        }
    }

    fn change(
        &self,
        write: impl FnOnce(&OpenDatabase) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        if self.needs_reopening.load(Relaxed) {
            self.reopen()?;
        }
        self.with_database(|database| {
            write(database).inspect_err(|_| self.needs_reopening.store(true, Relaxed))
        })
    }

    fn reopen(&self) -> Result<(), BoxError> {
        let mut phase = self.phase.write().unwrap_or_else(PoisonError::into_inner);
        // Another thread may have been faster.
        if !self.needs_reopening.load(Relaxed) {
            return Ok(());
        }
        self.check_room()?;

        if let Phase::Open(database) = &*phase {
            let rollback = database.rollback()?;
            *phase = Phase::Closed { rollback };
        }
        if let Phase::Closed { rollback } = &*phase {
            let database = OpenDatabase::open(&self.folder, self.memory)?;
            database.write_to_journal(rollback)?;
            *phase = Phase::Open(database);
        }

        self.needs_reopening.store(false, Relaxed);
        tracing::info!("the state in {} takes changes again", self.folder.display());
        Ok(())
    }

    /// Also fails if the folder is gone: running tasks must not find an empty state in its place.
    fn check_room(&self) -> Result<(), BoxError> {
        let folder = self.folder.display();
        let space = Host::default()
            .files
            .space(&self.folder)
            .map_err(|error| format!("cannot write the state in {folder}: {error}"))?;

        // Some file systems do not tell their size.
        if space.total_bytes > 0 && space.usable_bytes < MIN_ROOM_BYTES {
            return Err(format!("cannot write the state in {folder}: the disk is full").into());
        }
        Ok(())
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Disk").field(&self.folder).finish()
    }
}

impl Backend for Disk {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        self.with_database(|database| database.get(key))
    }

    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_> {
        self.with_database(|database| Ok(database.scan(from, to, order)))
            .unwrap_or_else(|error| Box::new(iter::once(Err(error))))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), BoxError> {
        self.change(|database| database.write(batch))
    }

    fn ingest(&self, batch: WriteBatch) -> Result<(), BoxError> {
        self.change(|database| database.ingest(batch))
    }

    fn memory_for_reads(&self) -> u64 {
        self.memory / 4
    }

    fn memory_for_changes(&self) -> u64 {
        // A commit for each few records would help nobody.
        (self.memory / 16 * 3).max(1 << 20)
    }

    fn buffered_bytes(&self) -> u64 {
        self.with_database(|database| Ok(database.buffered_bytes()))
            .unwrap_or(0)
    }

    fn size_on_disk(&self) -> Option<u64> {
        self.with_database(|database| Ok(database.size_on_disk()))
            .ok()?
    }

    fn purge(&self) -> Result<(), BoxError> {
        self.with_database(OpenDatabase::purge)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.with_database(|database| Ok(database.snapshot()))
            .unwrap_or_else(|error| Box::new(FailedSnapshot(error.into())))
    }
}

/// Gives each reader the reason why the database is closed.
struct FailedSnapshot(std::sync::Arc<dyn std::error::Error + Send + Sync>);

impl Snapshot for FailedSnapshot {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, BoxError> {
        Err(self.0.clone().into())
    }

    fn scan(&self, _: Bytes, _: Bytes, _: Order) -> Box<dyn Iterator<Item = Entry> + '_> {
        Box::new(iter::once(Err(self.0.clone().into())))
    }
}
