//! A file system that a test can fill.
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// A small file system, mounted until it is dropped.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts a tmpfs of a size such as `24m`, which only root may do.
    pub fn mount(at: &Path, size: &str) -> Self {
        fs::create_dir_all(at).unwrap();
        let mut command = Command::new("mount");
        command
            .args(["-t", "tmpfs", "-o", &format!("size={size}"), "tmpfs"])
            .arg(at);
        let mounted = command.status().is_ok_and(|status| status.success());
        assert!(mounted, "a file system cannot be mounted here");
        Self(at.to_owned())
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Nothing better can be done than to leave it to the next boot.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}
