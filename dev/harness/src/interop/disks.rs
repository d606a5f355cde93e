//! The broker on a small file system that fills up: tests that need root to mount one, each a
//! check.

use super::{built, session::Session};
use crate::steps;
use anyhow::Result;
use std::{fs, process::Command, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let folder = session.folder("probe");
    fs::create_dir_all(&folder)?;
    let mut probe = Command::new("unshare");
    probe
        .args(["--mount", "mount", "-t", "tmpfs", "tmpfs"])
        .arg(folder);
    let obstacle = steps::quiet(&mut probe)
        .is_err()
        .then_some("a file system cannot be mounted here");
    built::check_tests_of(session, "cargo xtask interop disks", obstacle, TIMEOUT)
}
