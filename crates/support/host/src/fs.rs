//! What `std::fs` has only for single systems. Logs use [`files`](crate::files), which a simulation
//! can replace.
//!
//! A mode has Unix's permissions. On Windows a file inherits those of its folder instead.
use crate::system::files as system;
use std::{
    fs::{self, File, Metadata, OpenOptions},
    io,
    path::{Component, Path, PathBuf, Prefix},
};

/// Returns options that give a new file this mode.
pub fn options_with_mode(mode: u32) -> OpenOptions {
    system::options_with_mode(mode)
}

/// Creates a folder and its parents with this mode, unless they exist.
pub fn create_folder(folder: &Path, mode: u32) -> io::Result<()> {
    system::create_folder(folder, mode)
}

/// Changes the mode of a file or folder.
pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    system::set_mode(path, mode)
}

/// Gives a file the owner, the group and the mode of the one that it is going to replace.
pub fn copy_access(from: &Metadata, to: &File) -> io::Result<()> {
    system::copy_access(from, to)
}

/// Returns the mode, if the system has modes.
pub fn mode(metadata: &Metadata) -> Option<u32> {
    system::mode(metadata)
}

/// Makes the names in a folder durable.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    system::sync_folder(folder)
}

/// Whether a path leads to this open file.
pub fn is_same_file(file: &File, path: &Path) -> io::Result<bool> {
    system::is_same_file(file, path)
}

/// Returns the id of the process that has [locked](crate::files::FileSystem::lock) a file.
pub fn lock_owner(path: &Path) -> Option<u32> {
    system::lock_owner(path)
}

/// Fills `buffer` from a position, and returns the number of bytes: fewer only at the end of the
/// file. It may move the file's cursor.
pub fn read_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match system::read_at(file, &mut buffer[filled..], position + filled as u64) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Like [`read_at`], but the end of the file is an error.
pub fn read_exact_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<()> {
    if read_at(file, buffer, position)? < buffer.len() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

/// Returns the absolute path without links, as people write it: without Windows' `\\?\` before a
/// drive.
pub fn canonical(path: &Path) -> io::Result<PathBuf> {
    let path = fs::canonicalize(path)?;
    if let Some(Component::Prefix(prefix)) = path.components().next()
        && let Prefix::VerbatimDisk(drive) = prefix.kind()
    {
        let mut usual = PathBuf::from(format!("{}:", char::from(drive)));
        usual.extend(path.components().skip(1));
        return Ok(usual);
    }
    Ok(path)
}

/// Converts an absolute path to that of a `file:` URI: on Windows, `C:\data` to `/C:/data`. A
/// server keeps its two backslashes.
pub fn to_uri_path(path: String) -> String {
    if cfg!(unix) {
        return path;
    }
    match path.strip_prefix(r"\\") {
        Some(share) => format!(r"/\\{}", share.replace('\\', "/")),
        None => format!("/{}", path.replace('\\', "/").trim_start_matches('/')),
    }
}

/// The reverse of [`to_uri_path`]. It does not change other paths.
pub fn from_uri_path(path: &str) -> &Path {
    match path.as_bytes() {
        [b'/', _, b':', ..] | [b'/', b'\\', b'\\', ..] if cfg!(windows) => Path::new(&path[1..]),
        _ => Path::new(path),
    }
}

#[cfg(all(test, windows))]
mod tests {
    use super::*;

    #[test]
    fn paths_survive_as_uris() {
        for (path, uri) in [
            (r"C:\a\b", "/C:/a/b"),
            (r"\a\b", "/a/b"),
            (r"\\host\share\a", r"/\\host/share/a"),
        ] {
            assert_eq!(to_uri_path(path.to_owned()), uri);
            assert_eq!(from_uri_path(uri), Path::new(path));
        }
    }
}
