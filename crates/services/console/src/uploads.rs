//! Keeps a dropped file on disk between its upload and its load. The file has no name there, so
//! nothing of it outlives the process.

mod admission;

use crate::{
    error::{Error, Result},
    login::random_id,
};
use admission::{Admission, Slot, admit};
use axum::http::StatusCode;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    fs::File,
    sync::{Arc, atomic::AtomicU64},
    time::{Duration, Instant},
};
use web::Caller;

pub(crate) const MAX_UPLOAD_BYTES: u64 = 512 << 20;
const LIFETIME: Duration = Duration::from_secs(3600);

pub(crate) struct Upload {
    pub(crate) name: String,
    /// Locked by the one request that works on it.
    pub(crate) file: Mutex<File>,
    /// The rows that the running pass has read.
    pub(crate) rows: AtomicU64,
    pub(crate) phase: Mutex<Phase>,
    owner: Option<String>,
    last_used: Mutex<Instant>,
}

/// Decides whether a cancellation or a commit has come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Open,
    Cancelled,
    Committing,
}

impl Upload {
    /// Enters a phase unless the upload is in another one than `Open`. Returns whether it did.
    pub(crate) fn enter(&self, next: Phase) -> bool {
        let mut phase = self.phase.lock();
        let is_open = *phase == Phase::Open;
        if is_open {
            *phase = next;
        }
        is_open
    }
}

#[derive(Default)]
pub(crate) struct Uploads(Arc<Mutex<HashMap<String, Arc<Upload>>>>);

impl Uploads {
    /// Returns the id of a new, empty upload. An idle one may have to make room for it.
    pub(crate) fn create(&self, caller: &Caller, name: String) -> Result<String> {
        let owner = caller.principal();
        let mut all = self.0.lock();
        let slots = Vec::from_iter(all.iter().map(|(id, upload)| Slot {
            id,
            owner: upload.owner.as_deref(),
            idle_time: (!upload.file.is_locked()).then(|| upload.last_used.lock().elapsed()),
        }));
        match admit(&slots, owner.as_deref()) {
            Admission::Free => {}
            Admission::Replace(id) => _ = all.remove(&id),
            Admission::Refuse => {
                return Err(Error::unavailable(format!(
                    "{} files are being loaded; try again later, or use `mainstem load`",
                    all.len()
                )));
            }
        }

        let id = random_id();
        let file = tempfile::tempfile().map_err(load::Error::Io)?;
        all.insert(
            id.clone(),
            Arc::new(Upload {
                name,
                file: Mutex::new(file),
                rows: AtomicU64::default(),
                phase: Mutex::new(Phase::Open),
                owner,
                last_used: Mutex::new(Instant::now()),
            }),
        );

        let uploads = Arc::clone(&self.0);
        let expired = id.clone();
        tokio::spawn(async move {
            tokio::time::sleep(LIFETIME).await;
            uploads.lock().remove(&expired);
        });
        Ok(id)
    }

    pub(crate) fn get(&self, caller: &Caller, id: &str) -> Result<Arc<Upload>> {
        let found = self
            .0
            .lock()
            .get(id)
            .filter(|upload| upload.owner == caller.principal())
            .inspect(|upload| *upload.last_used.lock() = Instant::now())
            .cloned();
        found.ok_or_else(|| {
            Error::new(
                StatusCode::NOT_FOUND,
                "the upload has expired; choose the file again",
            )
        })
    }

    /// One that is in use stays until it expires, so that it still counts against the limit.
    pub(crate) fn remove(&self, id: &str) {
        self.0
            .lock()
            .retain(|known, upload| known != id || upload.file.is_locked());
    }
}
