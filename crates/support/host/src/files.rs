//! The little of a file system that logs need, as a trait that tests can break.
//!
//! [`OsFileSystem`] is the real one. [`MemoryFileSystem`] keeps files in memory, fails when told
//! to, and can lose what was not synced, as a machine does that loses power.
//!
//! Nothing is memory-mapped: a page that cannot be read would be a signal instead of an error.
#[cfg(target_os = "linux")]
mod linux;
mod memory;
#[cfg(target_os = "linux")]
mod memory_mark;
mod os;
mod plain;
mod tracked;
#[cfg(target_os = "linux")]
mod uncached;
mod waiting;

pub use memory::{Failure, Fault, MemoryFileSystem, Operation};
pub use os::OsFileSystem;
pub use waiting::{cached_only, has_missed, may_wait};

use crate::network::BorrowedSocket;
use std::{
    fmt::Debug,
    io::{self, IoSlice},
    num::NonZeroU64,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Files and folders: those of the operating system, or simulated ones.
pub trait FileSystem: Send + Sync + Debug {
    /// Opens a file.
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>>;
    /// Opens a file to read what the disk has, past the page cache. So reading displaces nothing
    /// from the cache. A file system that cannot do this opens the file in the ordinary way.
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn LogFile>> {
        self.open(path, Access::ReadOnly)
    }
    /// Creates or empties a file whose writes go past the page cache, as long as they cover whole
    /// [sectors](SECTOR_BYTES). They still need a sync. A file system that cannot do this opens the
    /// file in the ordinary way.
    fn create_uncached(&self, path: &Path) -> io::Result<Arc<dyn LogFile>> {
        self.open(path, Access::Fresh)
    }
    /// Reads a whole file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// What lies in a folder, by name.
    fn list(&self, folder: &Path) -> io::Result<Vec<Entry>>;
    /// What lies at a path, if anything does.
    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else {
            return Ok(None);
        };
        match self.list(folder) {
            Ok(entries) => Ok(entries.into_iter().find(|entry| *entry.name == *name)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
    /// Whether the path leads to something whose name differs in case, as it can on macOS and
    /// Windows.
    fn exists_in_other_case(&self, _path: &Path) -> io::Result<bool> {
        Ok(false)
    }
    /// Whether another program keeps the file from being renamed or removed, as it can on Windows.
    /// An attempt would fail with [`io::ErrorKind::ResourceBusy`].
    fn is_pinned(&self, _path: &Path) -> bool {
        false
    }
    /// With its parents; it may exist.
    fn create_folder(&self, folder: &Path) -> io::Result<()>;
    /// Replaces a file that is in the way.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Renames a file, or fails with [`io::ErrorKind::AlreadyExists`]. On real files, only one of
    /// several processes gets the name.
    fn rename_if_absent(&self, from: &Path, to: &Path) -> io::Result<()> {
        match self.find(to)? {
            Some(_) => Err(io::ErrorKind::AlreadyExists.into()),
            None => self.rename(from, to),
        }
    }
    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// With everything in it.
    fn remove_folder(&self, folder: &Path) -> io::Result<()>;
    /// Makes names created, renamed and removed in the folder durable.
    fn sync_folder(&self, folder: &Path) -> io::Result<()>;
    /// Makes all files and names durable on the file system that has this folder, also those of
    /// other programs. Where that cannot be relied on, it fails with
    /// [`io::ErrorKind::Unsupported`].
    fn sync_all(&self, _folder: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// `None` if another process or another owner in this one has the lock, which lasts as long as
    /// what is returned.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>>;
    /// Returns the size and the free space of the file system that has this folder.
    fn space(&self, folder: &Path) -> io::Result<Space>;
}

/// An open file. Positions are explicit, so that threads can share it.
pub trait LogFile: Send + Sync + Debug {
    /// Appends at most `length` bytes to `buffer`, from `position` on. Fewer only at the end of the
    /// file.
    fn read_at(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> io::Result<()>;
    /// Fills the front of `buffer` from `position` on and returns how many bytes that is. Fewer
    /// than fit only at the end of the file, or under [`cached_only`] where more is not cached.
    fn read_into(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let mut bytes = Vec::with_capacity(buffer.len());
        self.read_at(&mut bytes, buffer.len(), position)?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }
    /// Hands at most `length` bytes from the page cache to a socket, without a copy, and returns
    /// how many that is. Fails with [`io::ErrorKind::WouldBlock`] if the socket is full, and with
    /// [`io::ErrorKind::Unsupported`] unless all bytes are known to be cached.
    fn send_cached(
        &self,
        _socket: BorrowedSocket<'_>,
        _position: u64,
        _length: usize,
    ) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Says that this part will be read soon, so that the disk can begin.
    fn read_ahead(&self, _position: u64, _length: u64) {}
    /// Writes all buffers or a front part of them; returns how much.
    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize>;
    /// Whether direct I/O was tried for this file and refused, so that its writes go through the
    /// page cache.
    fn is_direct_io_refused(&self) -> bool {
        false
    }
    /// Also gives back what is reserved beyond.
    fn set_len(&self, length: u64) -> io::Result<()>;
    /// Sets room aside on the disk for writes to come, without changing the length. Only a hint:
    /// whether there is room is for the write to find out.
    fn reserve(&self, position: u64, length: u64);
    /// Like [`reserve`](Self::reserve), but fails where there is no room. A file system that can
    /// set nothing aside leaves it to the write all the same.
    fn allocate(&self, position: u64, length: u64) -> io::Result<()> {
        self.reserve(position, length);
        Ok(())
    }
    /// Makes the content and the length durable.
    fn sync(&self) -> io::Result<()>;
    /// Fails as [`sync`](Self::sync) would if a write in the background has failed, but need not
    /// make anything durable. It saves the flush of the disk's cache for a file that
    /// [`FileSystem::sync_all`] has covered.
    fn check_written(&self) -> io::Result<()> {
        self.sync()
    }
    /// Sends a part of the file to the disk and waits for that, so that a later sync has less to
    /// write at once. It makes nothing durable. Returns false on systems that cannot do it.
    ///
    /// An error is that of a [`sync`](Self::sync), which will not report it again.
    fn write_back(&self, _position: u64, _length: NonZeroU64) -> io::Result<bool> {
        Ok(false)
    }
    /// Marks the file in the memory of the system and nowhere else, or takes the mark back. This
    /// never waits for a disk.
    ///
    /// While the mark [is there](Self::is_marked), the system has had the file in memory all the
    /// time. So the machine has not lost its power since, and the file system was not unmounted.
    /// Systems that cannot do this return an error.
    fn mark(&self, _is_marked: bool) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Whether the file has the [mark](Self::mark). A system may forget files that nobody has open,
    /// and their marks with them.
    fn is_marked(&self) -> bool {
        false
    }
}

/// Held for as long as it lives.
pub trait Lock: Send + Sync + Debug {}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// For reading; it must exist.
    ReadOnly,
    /// For reading and writing; it must exist.
    Existing,
    /// For reading and writing, with what it has if it exists. Of two that open it so at once, both
    /// have the same file.
    Kept,
    /// For reading and writing, empty, whether or not it existed.
    Fresh,
}

/// A file or folder in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name, without the path.
    pub name: String,
    /// Whether it is a folder.
    pub is_folder: bool,
    /// Its size in bytes.
    pub length: u64,
    /// When it was last changed, in milliseconds since 1970.
    pub modified_ms: i64,
}

/// The capacity of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The size of the file system.
    pub total_bytes: u64,
    /// The free space that this process may use.
    pub usable_bytes: u64,
}

/// Writes everything, however often the file takes only a part.
pub fn write_all_at(
    file: &dyn LogFile,
    mut buffers: &mut [IoSlice<'_>],
    mut position: u64,
) -> io::Result<()> {
    // Empty ones in front would look like a file that takes nothing.
    IoSlice::advance_slices(&mut buffers, 0);
    while !buffers.is_empty() {
        // More than the kernel's limit of 1024 would be an error, not a short write.
        let written = match file.write_at(&buffers[..buffers.len().min(MAX_BUFFERS)], position) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => written,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        position += written as u64;
        IoSlice::advance_slices(&mut buffers, written);
    }
    Ok(())
}

/// The smallest write that most disks take.
pub const SECTOR_BYTES: usize = 512;

/// Most buffers that one write takes.
pub const MAX_BUFFERS: usize = 1024;

/// Creates or empties `path` and fills it.
pub fn write_unsynced(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<()> {
    let file = fs.open(path, Access::Fresh)?;
    write_all_at(&*file, &mut [IoSlice::new(content)], 0)
}

/// Creates or empties `path` and fills it durably. The name itself is durable after the folder is
/// synced.
pub fn write_file(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<()> {
    let file = fs.open(path, Access::Fresh)?;
    write_all_at(&*file, &mut [IoSlice::new(content)], 0)?;
    file.sync()
}

/// Makes a file durable that was written elsewhere.
pub fn sync_file(fs: &dyn FileSystem, path: &Path) -> io::Result<()> {
    fs.open(path, Access::Existing)?.sync()
}

/// Replaces `path` by `content` so that after a crash it has its old or its new content and no
/// mixture.
pub fn replace_file(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = temporary_path(path);
    write_file(fs, &temporary, content)?;
    fs.rename(&temporary, path)?;
    fs.sync_folder(path.parent().expect("a file lies in a folder"))
}

/// Returns where the new content of a file lies until it [replaces](replace_file) the file.
pub fn temporary_path(path: &Path) -> PathBuf {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    temporary.into()
}

/// Whether something is there, also if that cannot be found out.
pub fn exists(fs: &dyn FileSystem, path: &Path) -> bool {
    !matches!(fs.find(path), Ok(None))
}

/// The content, or nothing if there is no such file.
pub fn read_if_exists(fs: &dyn FileSystem, path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs.read(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether there is a folder at this path.
pub fn is_folder(fs: &dyn FileSystem, path: &Path) -> io::Result<bool> {
    Ok(fs.find(path)?.is_some_and(|entry| entry.is_folder))
}

/// Removes a file. It is no error if there is none.
pub fn remove_if_exists(fs: &dyn FileSystem, path: &Path) -> io::Result<()> {
    match fs.remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Whether the error says that the disk is full.
pub fn is_no_space(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Whether the error says that access stayed refused for seconds, as it does on Windows while
/// another program has a file open.
pub fn is_blocked(error: &io::Error) -> bool {
    cfg!(windows) && error.kind() == io::ErrorKind::ResourceBusy
}
