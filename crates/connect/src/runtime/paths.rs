//! Compares paths by the files to which they lead.

use std::path::{Component, Path, PathBuf};

pub(super) fn is_below(path: &Path, folder: &Path) -> bool {
    let climbs = path
        .components()
        .any(|component| component == Component::ParentDir);
    !climbs
        && real_path(path)
            .zip(real_path(folder))
            .is_some_and(|(path, folder)| path.starts_with(folder))
}

/// Follows the links in the part of a path that exists. `None` if one leads nowhere.
pub(super) fn real_path(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let existing = path
        .ancestors()
        .find(|ancestor| ancestor.symlink_metadata().is_ok())?;
    Some(
        existing
            .canonicalize()
            .ok()?
            .join(path.strip_prefix(existing).ok()?),
    )
}
