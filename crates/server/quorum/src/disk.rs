//! Files that are there whole or not at all, and what to make of a machine that runs short.
use host::files::{self, Access, FileSystem};
use host::process;
use std::{io, path::Path};

/// What a machine has too little of. What was just tried fails, and may work later; nothing is
/// broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    Room,
    OpenFiles,
}

/// Tells a shortage from a disk that fails.
pub(crate) fn shortage(error: &io::Error) -> Option<Shortage> {
    if files::is_no_space(error) {
        return Some(Shortage::Room);
    }
    process::is_out_of_files(error).then_some(Shortage::OpenFiles)
}

impl From<Shortage> for io::Error {
    fn from(shortage: Shortage) -> Self {
        match shortage {
            Shortage::Room => Self::from_raw_os_error(process::OUT_OF_SPACE[0]),
            Shortage::OpenFiles => process::out_of_files(),
        }
    }
}

/// Replaces `path` so that a crash leaves the old contents or the new, and the new once this
/// returns.
pub(crate) fn replace(
    fs: &dyn FileSystem,
    path: &Path,
    temporary: &Path,
    contents: &[u8],
) -> io::Result<()> {
    let replaced =
        files::write_file(fs, temporary, contents).and_then(|()| fs.rename(temporary, path));
    if let Err(error) = replaced {
        // On a full disk its room is needed.
        drop(fs.remove_file(temporary));
        return Err(error);
    }
    sync_parent(fs, path)
}

/// How much may still be written to the disk of this folder. Fails where no file can be opened any
/// more.
pub(crate) fn free_bytes(fs: &dyn FileSystem, dir: &Path) -> io::Result<u64> {
    match fs.open(&dir.join(crate::quorum_state::FILE_NAME), Access::ReadOnly) {
        Err(error) if shortage(&error).is_some() => Err(error),
        _ => Ok(fs.space(dir)?.usable_bytes),
    }
}

/// Makes what was created, renamed or removed beside `path` durable.
pub(crate) fn sync_parent(fs: &dyn FileSystem, path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    fs.sync_folder(parent)
}

/// Makes the folder of the metadata log, durably, if it is not there. Others than this user and his
/// group may not read it: passwords of listeners are in it.
pub(crate) fn make_folder(fs: &dyn FileSystem, dir: &Path) -> io::Result<()> {
    if files::is_folder(fs, dir)? {
        return Ok(());
    }
    fs.create_folder(dir)?;
    sync_parent(fs, dir)
}

pub(crate) fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
