//! The log directory that a log lies in now. A move gives it another one while others use the log.
use crate::{directory::Directory, flusher::Flusher};
use std::{
    fmt,
    ops::Deref,
    sync::{
        Arc,
        atomic::{
            AtomicUsize,
            Ordering::{Acquire, Release},
        },
    },
};

/// All directories of a server, each with the threads that flush its logs.
pub(crate) type Directories = Arc<[(Arc<Directory>, Arc<Flusher>)]>;

/// Dereferences to the present directory, without a lock.
pub(crate) struct Home {
    all: Directories,
    present: AtomicUsize,
}

impl Home {
    pub(crate) fn new(all: Directories, directory: &Directory) -> Self {
        let home = Self {
            all,
            present: AtomicUsize::new(0),
        };
        home.set(directory);
        home
    }

    pub(crate) fn set(&self, directory: &Directory) {
        let index = self
            .all
            .iter()
            .position(|(other, _)| std::ptr::eq(&**other, directory));
        self.present.store(
            index.expect("it is one of the server's directories"),
            Release,
        );
    }

    pub(crate) fn flusher(&self) -> &Arc<Flusher> {
        &self.all[self.present.load(Acquire)].1
    }
}

impl Deref for Home {
    type Target = Directory;

    fn deref(&self) -> &Directory {
        &self.all[self.present.load(Acquire)].0
    }
}

impl fmt::Debug for Home {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}
