//! Files and folders on Unix.
use crate::files::{Lock, Space};
use parking_lot::Mutex;
use rustix::{
    fs::FlockOperation::NonBlockingLockExclusive,
    io::Errno,
    process::{Flock, FlockType, fcntl_getlk},
};
use std::{
    borrow::Cow,
    collections::BTreeSet,
    fs::{self, DirEntry, File, Metadata, OpenOptions},
    io,
    os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::Path,
};

pub(crate) fn literal_path(path: &Path) -> Cow<'_, Path> {
    path.into()
}

pub(crate) fn is_blocked(_: &io::Error) -> bool {
    false
}

pub(crate) fn is_pinned(_: &Path) -> bool {
    false
}

pub(crate) fn read_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    file.read_at(buffer, position)
}

pub(crate) fn write_at(file: &File, bytes: &[u8], position: u64) -> io::Result<usize> {
    file.write_at(bytes, position)
}

pub(crate) fn metadata(entry: &DirEntry) -> io::Result<Metadata> {
    entry.metadata()
}

pub(crate) fn is_same_file(file: &File, path: &Path) -> io::Result<bool> {
    Ok(file.metadata()?.ino() == fs::metadata(path)?.ino())
}

pub(crate) fn options_with_mode(mode: u32) -> OpenOptions {
    File::options().mode(mode).clone()
}

pub(crate) fn create_folder(folder: &Path, mode: u32) -> io::Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(mode)
        .create(folder)
}

pub(crate) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

pub(crate) fn copy_access(from: &Metadata, to: &File) -> io::Result<()> {
    std::os::unix::fs::fchown(to, Some(from.uid()), Some(from.gid()))?;
    to.set_permissions(from.permissions())
}

pub(crate) fn mode(metadata: &Metadata) -> Option<u32> {
    Some(metadata.mode() & 0o777)
}

pub(crate) fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

pub(crate) fn space(folder: &Path) -> io::Result<Space> {
    let statistics = rustix::fs::statvfs(folder)?;
    Ok(Space {
        total_bytes: statistics.f_blocks.saturating_mul(statistics.f_frsize),
        usable_bytes: statistics.f_bavail.saturating_mul(statistics.f_frsize),
    })
}

/// A device and an inode.
type FileId = (u64, u64);

/// The files that this process has locked. They must not be opened again, because closing any
/// descriptor ends a lock of `fcntl`.
static LOCKED: Mutex<BTreeSet<FileId>> = Mutex::new(BTreeSet::new());

fn file_id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

#[derive(Debug)]
struct FileLock {
    id: FileId,
    file: Option<File>,
}

impl Lock for FileLock {}

impl Drop for FileLock {
    fn drop(&mut self) {
        let mut locked = LOCKED.lock();
        drop(self.file.take());
        locked.remove(&self.id);
    }
}

/// Takes a lock of `fcntl`, as the JVM does.
pub(crate) fn lock(path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
    let mut locked = LOCKED.lock();
    if fs::metadata(path).is_ok_and(|found| locked.contains(&file_id(&found))) {
        return Ok(None);
    }

    let file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let id = file_id(&file.metadata()?);
    let mut result = rustix::fs::fcntl_lock(&file, NonBlockingLockExclusive);

    // This kind lasts even if a connector reads the file. On macOS the two kinds exclude each
    // other.
    if cfg!(target_os = "linux") {
        result = result.and_then(|()| rustix::fs::flock(&file, NonBlockingLockExclusive));
    }

    match result {
        Ok(()) => locked.insert(id),
        Err(Errno::AGAIN | Errno::ACCESS) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    Ok(Some(Box::new(FileLock {
        id,
        file: Some(file),
    })))
}

pub(crate) fn lock_owner(path: &Path) -> Option<u32> {
    let locked = LOCKED.lock();
    if locked.contains(&file_id(&fs::metadata(path).ok()?)) {
        return Some(std::process::id());
    }
    let lock = fcntl_getlk(File::open(path).ok()?, &Flock::from(FlockType::WriteLock)).ok()??;
    Some(lock.pid?.as_raw_pid().cast_unsigned())
}
