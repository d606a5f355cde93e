//! A file with Linux's fast paths: reads that do not wait, `sendfile`, vectored writes, reserved
//! space, and one sync for many files.
use super::{LogFile, memory_mark, waiting};
use crate::system::linux;
use rustix::{
    buffer::spare_capacity,
    fs::{Advice, FallocateFlags},
    io::{Errno, ReadWriteFlags},
};
use std::{
    fs::File,
    io::{self, IoSlice, IoSliceMut},
    num::NonZeroU64,
    os::fd::{AsFd, BorrowedFd},
    path::Path,
};

pub(super) fn sync_all(folder: &Path) -> io::Result<()> {
    // ext4, XFS and Btrfs. On others, such as those of FUSE, the call can return before anything is
    // durable.
    const RELIABLE: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];
    let folder = File::open(folder)?;
    if !RELIABLE.contains(&(rustix::fs::fstatfs(&folder)?.f_type as u32)) {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(rustix::fs::syncfs(&folder)?)
}

/// Whether a sandbox lacks the system call, or forbids it.
fn is_unavailable(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOSYS | Errno::PERM | Errno::OPNOTSUPP)
    )
}

#[derive(Debug)]
pub(super) struct LinuxFile(pub(super) File);

impl LinuxFile {
    /// Reads the front part that is in the page cache. Zero bytes are the end of the file.
    fn read_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        loop {
            let slices = &mut [IoSliceMut::new(buffer)];
            match rustix::io::preadv2(&self.0, slices, position, ReadWriteFlags::NOWAIT) {
                Ok(count) => return Ok(count),
                Err(Errno::INTR) => {}
                // Some file systems cannot say. Then only a thread that may wait should find out.
                Err(Errno::AGAIN | Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => {
                    return Err(waiting::missed());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl LogFile for LinuxFile {
    fn read_into(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if !waiting::may_wait() && !buffer.is_empty() {
            return self.read_cached(buffer, position);
        }
        crate::fs::read_at(&self.0, buffer, position)
    }

    fn send_cached(
        &self,
        socket: BorrowedFd<'_>,
        mut position: u64,
        length: usize,
    ) -> io::Result<usize> {
        // `sendfile` itself would wait for the disk.
        if length == 0
            || !linux::is_cached(self.0.as_fd(), position, length as u64).unwrap_or(false)
        {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok(rustix::fs::sendfile(
            socket,
            &self.0,
            Some(&mut position),
            length,
        )?)
    }

    fn read_ahead(&self, position: u64, length: u64) {
        // Only a hint.
        let _ = rustix::fs::fadvise(&self.0, position, NonZeroU64::new(length), Advice::WillNeed);
    }

    fn read_at(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> io::Result<()> {
        let end = buffer.len() + length;
        if !waiting::may_wait() {
            let mut filled = buffer.len();
            buffer.resize(end, 0);
            while filled < end {
                let at = position + (filled + length - end) as u64;
                match self.read_cached(&mut buffer[filled..], at)? {
                    0 => break,
                    count => filled += count,
                }
            }
            buffer.truncate(filled);
            return Ok(());
        }

        buffer.reserve_exact(length);
        while buffer.len() < end {
            let at = position + (buffer.len() + length - end) as u64;
            match rustix::io::pread(&self.0, spare_capacity(buffer), at) {
                Ok(0) => break,
                Ok(_) => {}
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }

        // The allocation may have been larger than asked for.
        buffer.truncate(end);
        Ok(())
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        Ok(rustix::io::pwritev(&self.0, buffers, position)?)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn reserve(&self, position: u64, length: u64) {
        // Only a hint.
        let _ = self.allocate(position, length);
    }

    fn allocate(&self, position: u64, length: u64) -> io::Result<()> {
        match rustix::fs::fallocate(&self.0, FallocateFlags::KEEP_SIZE, position, length) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => Ok(()),
            allocated => Ok(allocated?),
        }
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn check_written(&self) -> io::Result<()> {
        match linux::write_back(self.0.as_fd(), 0, None) {
            Err(error) if is_unavailable(&error) => self.sync(),
            written => written,
        }
    }

    fn write_back(&self, position: u64, length: NonZeroU64) -> io::Result<bool> {
        match linux::write_back(self.0.as_fd(), position, Some(length)) {
            Err(error) if is_unavailable(&error) => Ok(false),
            written => written.map(|()| true),
        }
    }

    fn mark(&self, is_marked: bool) -> io::Result<()> {
        memory_mark::set(&self.0, is_marked)
    }

    fn is_marked(&self) -> bool {
        memory_mark::is_set(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::{Access, FileSystem, OsFileSystem};
    use std::fs;

    /// The file system of the folder for temporary files must be one that the system keeps files of
    /// in memory, as ext4, XFS and tmpfs are.
    #[test]
    fn a_mark_stays_with_the_file_and_not_with_its_content() {
        let folder = std::env::temp_dir().join(format!("mainstem-host-{}", std::process::id()));
        let [path, copy] = ["marked", "copy"].map(|name| folder.join(name));
        OsFileSystem.create_folder(&folder).unwrap();
        let open = |path: &Path, access| OsFileSystem.open(path, access).unwrap();
        let file = open(&path, Access::Fresh);
        assert!(!file.is_marked());
        file.mark(true).unwrap();
        file.sync().unwrap();
        drop(file);
        assert!(open(&path, Access::ReadOnly).is_marked());
        fs::copy(&path, &copy).unwrap();
        assert!(!open(&copy, Access::ReadOnly).is_marked());
        open(&path, Access::ReadOnly).mark(false).unwrap();
        assert!(!open(&path, Access::ReadOnly).is_marked());
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_check_of_writes_reports_what_the_system_says() {
        let path =
            std::env::temp_dir().join(format!("mainstem-host-written-{}", std::process::id()));
        let file = OsFileSystem.open(&path, Access::Fresh).unwrap();
        fs::remove_file(&path).unwrap();
        file.write_at(&[IoSlice::new(b"0123456789")], 0).unwrap();
        file.write_back(4, NonZeroU64::MIN).unwrap();
        file.check_written().unwrap();
        let (_reader, writer) = io::pipe().unwrap();
        assert!(
            LinuxFile(std::os::fd::OwnedFd::from(writer).into())
                .check_written()
                .is_err()
        );
    }

    #[test]
    fn only_what_is_cached_is_sent() {
        use std::{
            io::Read,
            os::{fd::AsFd, unix::net::UnixStream},
        };
        let path = std::env::temp_dir().join(format!("mainstem-host-sent-{}", std::process::id()));
        let file = OsFileSystem.open(&path, Access::Fresh).unwrap();
        fs::remove_file(&path).unwrap();
        file.write_at(&[IoSlice::new(b"0123456789")], 0).unwrap();

        // Nothing has read the hole, so it has no pages.
        file.set_len(64 << 20).unwrap();
        let (socket, mut peer) = UnixStream::pair().unwrap();
        socket.set_nonblocking(true).unwrap();

        let send = |position, length| {
            file.send_cached(socket.as_fd(), position, length)
                .map_err(|error| error.kind())
        };
        assert_eq!(send(0, 64 << 20), Err(io::ErrorKind::Unsupported));

        // Older systems cannot tell what is cached.
        if send(3, 4) != Err(io::ErrorKind::Unsupported) {
            drop(socket);
            let mut received = String::new();
            peer.read_to_string(&mut received).unwrap();
            assert_eq!(received, "3456");
        }
    }
}
