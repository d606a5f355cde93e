//! A namespace that outlasts restarts, and can start anew while its old content is still in use.
use super::{Storage, Temporary};
use crate::context::blocking::blocking;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use streams::{BoxError, State};

/// Gets the guard of a content that has lost its name.
type Deletion = Arc<OnceLock<Temporary>>;

pub(crate) struct Replaceable {
    storage: Arc<Storage>,
    name: String,
    /// That of the content which has the name. `None` once the name may be somebody else's.
    current: Mutex<Option<Deletion>>,
}

/// The content of a namespace. It is not deleted while this exists.
#[derive(Clone)]
pub(crate) struct Lease {
    pub state: State,
    _deletion: Deletion,
}

impl Replaceable {
    pub(crate) fn new(storage: &Arc<Storage>, name: String) -> Self {
        Self {
            storage: Arc::clone(storage),
            name,
            current: Mutex::new(Some(Deletion::default())),
        }
    }

    /// Returns the present content, which may be that of an earlier run.
    pub(crate) fn open(&self) -> Result<Lease, BoxError> {
        if let Some(deletion) = &*self.current.lock() {
            return Ok(Lease {
                state: self.storage.namespace(&self.name)?,
                _deletion: Arc::clone(deletion),
            });
        }

        let (state, guard) = self.storage.temporary()?;
        Ok(Lease {
            state,
            _deletion: Arc::new(guard.into()),
        })
    }

    /// Returns an empty content, which takes the place of the present one.
    pub(crate) fn replace(&self) -> Result<Lease, BoxError> {
        if let Some(deletion) = &mut *self.current.lock() {
            self.free_name(deletion)?;
            *deletion = Deletion::default();
        }
        self.open()
    }

    /// Gives up the name and the content. Whatever is opened afterwards is temporary.
    pub(crate) fn abandon(&self) -> Result<(), BoxError> {
        let deletion = self.current.lock().take();
        deletion.map_or(Ok(()), |deletion| self.free_name(&deletion))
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
