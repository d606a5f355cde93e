//! Files and folders on Windows.
//!
//! The standard library opens files so that they can be renamed and removed meanwhile. New files
//! inherit the access list of their folder, so Unix's modes have no effect.
use super::{check, wide};
use crate::files::{Lock, Space};
use std::{
    borrow::Cow,
    ffi::OsStr,
    fs::{self, DirEntry, File, Metadata, OpenOptions},
    io::{self, Write},
    os::windows::{
        fs::{FileExt, OpenOptionsExt},
        io::AsRawHandle,
    },
    path::Path,
    ptr,
};
use windows_sys::Win32::{
    Foundation::{
        ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_SHARING_VIOLATION,
    },
    Storage::FileSystem::{
        BY_HANDLE_FILE_INFORMATION, DELETE, FILE_APPEND_DATA, FILE_FLAG_BACKUP_SEMANTICS,
        FILE_SHARE_DELETE, FILE_SHARE_READ, GetDiskFreeSpaceExW, GetFileInformationByHandle,
    },
};

/// Returns a path in which no name stands for a device, as `aux.events-0` would. Canonical paths
/// begin with `\\?\`, which says so.
pub(crate) fn literal_path(path: &Path) -> Cow<'_, Path> {
    let literal = || {
        let device = path
            .ancestors()
            .filter(|part| part.file_name().is_some_and(is_device))
            .last()?;
        let folder = device.parent()?;
        Some(
            fs::canonicalize(folder)
                .ok()?
                .join(path.strip_prefix(folder).ok()?),
        )
    };
    literal().map_or(path.into(), Cow::Owned)
}

fn is_device(name: &OsStr) -> bool {
    let stem = name
        .as_encoded_bytes()
        .split(|byte| *byte == b'.')
        .next()
        .unwrap_or_default();
    match stem.to_ascii_lowercase().as_slice() {
        [port @ .., b'0'..=b'9'] => matches!(port, b"com" | b"lpt"),
        stem => matches!(stem, b"con" | b"prn" | b"aux" | b"nul"),
    }
}

fn has_code(error: &io::Error, codes: &[u32]) -> bool {
    error
        .raw_os_error()
        .is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

/// Whether an open file can be the cause. Access is denied to a folder with one, and to a file that
/// is being removed.
pub(crate) fn is_blocked(error: &io::Error) -> bool {
    has_code(error, &[ERROR_SHARING_VIOLATION, ERROR_ACCESS_DENIED])
}

pub(crate) fn is_pinned(path: &Path) -> bool {
    is_not_shared(File::options().access_mode(DELETE), path)
}

fn is_not_shared(options: &OpenOptions, path: &Path) -> bool {
    options
        .open(path)
        .is_err_and(|error| has_code(&error, &[ERROR_SHARING_VIOLATION]))
}

pub(crate) fn read_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    file.seek_read(buffer, position)
}

pub(crate) fn write_at(file: &File, bytes: &[u8], position: u64) -> io::Result<usize> {
    file.seek_write(bytes, position)
}

/// Asks the file, because a listing of NTFS may have the length with which it was last closed.
pub(crate) fn metadata(entry: &DirEntry) -> io::Result<Metadata> {
    match fs::symlink_metadata(literal_path(&entry.path())) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => entry.metadata(),
        found => found,
    }
}

pub(crate) fn is_same_file(file: &File, path: &Path) -> io::Result<bool> {
    Ok(file_id(file)? == file_id(&File::options().access_mode(0).open(path)?)?)
}

fn file_id(file: &File) -> io::Result<[u32; 3]> {
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the file is open, and the system writes only `found`.
    check(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut found) })?;
    Ok([
        found.dwVolumeSerialNumber,
        found.nFileIndexHigh,
        found.nFileIndexLow,
    ])
}

pub(crate) fn options_with_mode(_mode: u32) -> OpenOptions {
    File::options()
}

pub(crate) fn create_folder(folder: &Path, _mode: u32) -> io::Result<()> {
    fs::create_dir_all(folder)
}

pub(crate) fn set_mode(_: &Path, _mode: u32) -> io::Result<()> {
    Ok(())
}

pub(crate) fn copy_access(_: &Metadata, _: &File) -> io::Result<()> {
    Ok(())
}

pub(crate) fn mode(_: &Metadata) -> Option<u32> {
    None
}

pub(crate) fn sync_folder(folder: &Path) -> io::Result<()> {
    // A flush needs a right to write. This one is for adding folders, which users have even in the
    // root of a drive.
    let folder = File::options()
        .access_mode(FILE_APPEND_DATA)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
        .open(folder)?;
    match folder.sync_all() {
        // Network shares cannot flush a folder.
        Err(error) if has_code(&error, &[ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED]) => Ok(()),
        synced => synced,
    }
}

pub(crate) fn space(folder: &Path) -> io::Result<Space> {
    // The name of a share must end with a backslash.
    let folder = wide(folder.join(""));
    let mut space = Space::default();
    let usable = &raw mut space.usable_bytes;
    let total = &raw mut space.total_bytes;
    // SAFETY: the name ends with a zero, and the system writes only the two numbers.
    check(unsafe { GetDiskFreeSpaceExW(folder.as_ptr(), usable, total, ptr::null_mut()) })?;
    Ok(space)
}

const NO_OTHER_WRITER: u32 = FILE_SHARE_READ | FILE_SHARE_DELETE;

#[derive(Debug)]
struct FileLock(#[expect(dead_code, reason = "the lock goes with the file")] File);

impl Lock for FileLock {}

/// The lock is to be the file's only writer, which excludes a JVM, too. The file has the id of the
/// process.
pub(crate) fn lock(path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
    match File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .share_mode(NO_OTHER_WRITER)
        .open(path)
    {
        Ok(mut file) => {
            // The lock holds without the id, and a server must start on a full disk.
            let _ = file.write_all(format!("{:10}", std::process::id()).as_bytes());
            Ok(Some(Box::new(FileLock(file))))
        }
        Err(error) if has_code(&error, &[ERROR_SHARING_VIOLATION]) => Ok(None),
        Err(error) => Err(error),
    }
}

pub(crate) fn lock_owner(path: &Path) -> Option<u32> {
    if !is_not_shared(File::options().write(true), path) {
        return None;
    }
    fs::read_to_string(path).ok()?.trim().parse().ok()
}
