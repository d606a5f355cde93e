//! The free space of the disk that a log is on.
use crate::{Log, fs::Space};

impl Log {
    /// Returns the capacity of the file system with this log, or `None` if it cannot be read.
    pub fn directory_space(&self) -> Option<Space> {
        let directory = self.directory();
        directory.fs.space(&directory.path).ok()
    }
}
