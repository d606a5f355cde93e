//! Writes the files of a package, and packs them.

use crate::{steps, workspace};
use anyhow::{Context, Result};
use ring::digest::{SHA256, digest};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::Command,
};

pub(super) const PROGRAM: u32 = 0o755;
pub(super) const TEXT: u32 = 0o644;

/// Reads a file of `packaging/`.
pub(super) fn packaging(name: &str) -> Result<String> {
    let path = workspace::root().join("packaging").join(name);
    fs::read_to_string(&path).with_context(|| path.display().to_string())
}

pub(super) fn write(path: &Path, contents: impl AsRef<[u8]>, mode: u32) -> Result<()> {
    fs::create_dir_all(path.parent().context("a file lies in a folder")?)?;
    fs::write(path, contents).with_context(|| path.display().to_string())?;
    Ok(fs::set_permissions(path, Permissions::from_mode(mode))?)
}

/// Lets everybody read the folders, whatever the umask is.
pub(super) fn open_folders(folder: &Path) -> Result<()> {
    fs::set_permissions(folder, Permissions::from_mode(PROGRAM))?;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            open_folders(&path)?;
        }
    }
    Ok(())
}

/// Packs `members` of a folder, with root as their owner. A name that ends in `.gz` gives a
/// compressed file.
pub(super) fn tar(folder: &Path, members: &[&str], file: &Path) -> Result<()> {
    let mut tar = Command::new("tar");
    tar.args([
        "--owner=0",
        "--group=0",
        "--numeric-owner",
        "--sort=name",
        "-caf",
    ])
    .arg(file);
    steps::quiet(tar.args(members).current_dir(folder)).map(drop)
}

/// Packs `members` of a folder, in this order.
pub(super) fn zip(folder: &Path, members: &[&str], file: &Path) -> Result<()> {
    // `zip` would add to it.
    if file.exists() {
        fs::remove_file(file)?;
    }
    steps::quiet(
        Command::new("zip")
            .arg("-qrDX")
            .arg(file)
            .args(members)
            .current_dir(folder),
    )
    .map(drop)
}

/// Returns the SHA-256 of a file in hexadecimal digits.
pub(super) fn sha256(file: &Path) -> Result<String> {
    Ok(digest(&SHA256, &fs::read(file)?)
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect())
}
