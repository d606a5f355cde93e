//! Reads what the kernel has sent to a disk.

use std::{fs, os::unix::fs::MetadataExt, path::Path};

/// The totals since the start of the system.
pub(super) struct DeviceWrites {
    pub(super) bytes: f64,
    pub(super) flushes: f64,
}

impl DeviceWrites {
    /// Returns `None` if the system does not count them for the device of this folder.
    pub(super) fn read(folder: &Path) -> Option<Self> {
        let device = fs::metadata(folder).ok()?.dev();
        let major = rustix::fs::major(device);
        let minor = rustix::fs::minor(device);
        let device = format!("/sys/dev/block/{major}:{minor}");

        // Flushes are counted only for a whole disk.
        let file = if Path::new(&device).join("partition").exists() {
            "../stat"
        } else {
            "stat"
        };
        let stat = fs::read_to_string(Path::new(&device).join(file)).ok()?;
        let field = |index| stat.split_whitespace().nth(index)?.parse::<f64>().ok();
        Some(Self {
            bytes: field(6)? * 512.0,
            flushes: field(15)?,
        })
    }
}
