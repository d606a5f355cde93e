//! A namespace that outlasts restarts, and can start anew while its old content is still in use.
use super::{Storage, Temporary};
use crate::context::blocking::blocking;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};
use streams::BoxError;
use table::copy::{CopySpace, Namespace};

/// Gets the guard of a content that has lost its name.
type Deletion = Arc<OnceLock<Temporary>>;

/// That of the content which has the name. `None` once the name may be somebody else's.
#[derive(Clone, Debug)]
pub(super) struct Current(Arc<Mutex<Option<Deletion>>>);

impl Default for Current {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Some(Deletion::default()))))
    }
}

pub struct Replaceable {
    storage: Arc<Storage>,
    name: String,
    current: Current,
}

impl Storage {
    /// Returns an empty map on the disk, which is deleted when it is dropped.
    pub fn temporary_space(self: &Arc<Self>) -> Result<CopySpace, BoxError> {
        let (state, guard) = self.temporary()?;
        Ok(CopySpace {
            state,
            guard: Arc::new(guard),
        })
    }

    /// Returns the namespace of a table's or a source's copy.
    pub fn copy(self: &Arc<Self>, name: String) -> Replaceable {
        let current = self.copies.lock().entry(name.clone()).or_default().clone();
        Replaceable {
            storage: Arc::clone(self),
            name,
            current,
        }
    }

    /// Deletes the copies of all other tables and sources, as soon as nobody uses them.
    pub fn retain_copies(self: &Arc<Self>, wanted: BTreeSet<String>) {
        let mut copies = self.copies.lock();
        for (name, current) in copies.extract_if(.., |name, _| !wanted.contains(name)) {
            let storage = Arc::clone(self);
            Replaceable {
                storage,
                name,
                current,
            }
            .abandon();
        }

        // So a later call also finds those that only an earlier run has read.
        for name in wanted {
            copies.entry(name).or_default();
        }
    }
}

impl Namespace for Replaceable {
    fn open(&self) -> Result<CopySpace, BoxError> {
        // Whoever has the content may still write it.
        self.content(|deletion| Arc::strong_count(deletion) == 1)
    }

    fn replace(&self) -> Result<CopySpace, BoxError> {
        self.content(|_| false)
    }
}

impl Replaceable {
    pub fn new(storage: &Arc<Storage>, name: String) -> Self {
        Self {
            storage: Arc::clone(storage),
            name,
            current: Current::default(),
        }
    }

    /// Gives up the name and the content. Whatever is opened afterwards is temporary.
    pub fn abandon(&self) {
        let deletion = self.current.0.lock().take();
        if let Some(Err(error)) = deletion.map(|it| self.free_name(&it)) {
            tracing::warn!("an unused copy stays on the disk: {error}");
        }
    }

    fn content(&self, may_stay: fn(&Deletion) -> bool) -> Result<CopySpace, BoxError> {
        let mut current = self.current.0.lock();
        let Some(deletion) = &mut *current else {
            return self.storage.temporary_space();
        };

        if !may_stay(deletion) {
            self.free_name(deletion)?;
            *deletion = Deletion::default();
        }
        Ok(CopySpace {
            state: self.storage.namespace(&self.name)?,
            guard: deletion.clone(),
        })
    }

    fn free_name(&self, deletion: &Deletion) -> Result<(), BoxError> {
        let storage = Arc::clone(&self.storage);
        let name = storage.unique_name();
        let [old, new] = [&self.name, &name].map(|name| storage.full_name(name));
        let state = blocking(|| storage.state())?;
        state.rename_namespace(&old, &new)?;

        deletion.get_or_init(|| Temporary { storage, name });
        Ok(())
    }
}
