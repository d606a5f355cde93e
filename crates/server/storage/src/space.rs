//! The free space of the disk that a log is on.
use crate::{Error, Log, fs::Space};
use std::{path::Path, sync::atomic::Ordering::Relaxed};

impl Log {
    /// Returns the capacity of the file system with this log, or `None` if it cannot be read.
    pub fn directory_space(&self) -> Option<Space> {
        let directory = self.directory();
        directory.fs.space(&directory.path).ok()
    }

    /// Returns the path of the log directory that has this log.
    pub fn directory_path(&self) -> &Path {
        &self.directory().path
    }

    /// Whether a full disk has refused an append since the last call.
    pub fn take_full_disk_refusal(&self) -> bool {
        self.has_met_full_disk.swap(false, Relaxed)
    }

    pub(crate) fn note_failed_append(&self, error: &Error) {
        // Other shortages, such as one of file descriptors, give the same error.
        if matches!(error, Error::NoSpace(_)) && self.directory().is_full() {
            self.has_met_full_disk.store(true, Relaxed);
        }
    }
}
