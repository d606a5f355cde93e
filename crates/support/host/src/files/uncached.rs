//! Reading and writing a file past the page cache (`O_DIRECT`), for which memory, position and
//! length must be aligned.
use super::LogFile;
use rustix::{
    fs::{Mode, OFlags},
    io::Errno,
};
use std::{
    fs::File,
    io::{self, IoSlice, Write},
    os::fd::OwnedFd,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

/// A multiple of the sector size of common disks.
const ALIGNMENT: usize = 4096;

#[derive(Debug)]
pub(super) struct UncachedFile {
    descriptor: OwnedFd,
    is_direct_io_refused: AtomicBool,
}

impl UncachedFile {
    /// Returns `None` if the file system has no direct I/O, or needs a larger alignment.
    pub(super) fn open(path: &Path) -> io::Result<Option<Self>> {
        let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        let opened = rustix::fs::open(path, flags, Mode::empty()).map(|descriptor| Self {
            descriptor,
            is_direct_io_refused: AtomicBool::new(false),
        });
        match opened.and_then(|file| file.read(&mut Vec::new(), 1, 0).map(|()| file)) {
            Ok(file) => Ok(Some(file)),
            Err(Errno::INVAL | Errno::OPNOTSUPP) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Creates or empties a file. Without direct I/O it uses the page cache.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)?;
        let is_refused = rustix::fs::fcntl_setfl(&file, OFlags::DIRECT).is_err();
        Ok(Self {
            descriptor: file.into(),
            is_direct_io_refused: AtomicBool::new(is_refused),
        })
    }

    fn read(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> Result<(), Errno> {
        let skipped = (position % ALIGNMENT as u64) as usize;
        let wanted = (skipped + length).next_multiple_of(ALIGNMENT);
        let mut memory = Vec::new();
        let blocks = aligned(&mut memory, wanted);
        let mut filled = 0;

        // Only the end of the file is a part of a block.
        while filled < wanted && filled.is_multiple_of(ALIGNMENT) {
            match rustix::io::pread(
                &self.descriptor,
                &mut blocks[filled..],
                position - skipped as u64 + filled as u64,
            ) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(Errno::INTR) => {}
                Err(error) => return Err(error),
            }
        }

        buffer.extend_from_slice(&blocks[skipped.min(filled)..(skipped + length).min(filled)]);
        Ok(())
    }
}

/// Grows `memory`, and returns `length` bytes of it at an aligned address.
fn aligned(memory: &mut Vec<u8>, length: usize) -> &mut [u8] {
    *memory = vec![0; length + ALIGNMENT];
    let start = memory.as_ptr().addr().wrapping_neg() % ALIGNMENT;
    &mut memory[start..start + length]
}

impl LogFile for UncachedFile {
    fn read_at(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> io::Result<()> {
        Ok(self.read(buffer, length, position)?)
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        let mut memory = Vec::new();
        let bytes = aligned(&mut memory, buffers.iter().map(|buffer| buffer.len()).sum());
        let mut unfilled = &mut *bytes;
        buffers
            .iter()
            .try_for_each(|buffer| unfilled.write_all(buffer))?;
        match rustix::io::pwrite(&self.descriptor, bytes, position) {
            // The write is not aligned for this disk. It and all later ones go through the page
            // cache.
            Err(Errno::INVAL | Errno::OPNOTSUPP) => {
                rustix::fs::fcntl_setfl(&self.descriptor, OFlags::empty())?;
                self.is_direct_io_refused.store(true, Relaxed);
                Ok(rustix::io::pwrite(&self.descriptor, bytes, position)?)
            }
            written => Ok(written?),
        }
    }

    fn is_direct_io_refused(&self) -> bool {
        self.is_direct_io_refused.load(Relaxed)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        Ok(rustix::fs::ftruncate(&self.descriptor, length)?)
    }

    fn reserve(&self, _position: u64, _length: u64) {}

    fn sync(&self) -> io::Result<()> {
        Ok(rustix::io::retry_on_intr(|| {
            rustix::fs::fdatasync(&self.descriptor)
        })?)
    }
}

#[cfg(test)]
mod tests {
    use crate::files::{FileSystem, OsFileSystem, write_all_at};
    use std::io::IoSlice;

    #[test]
    fn whole_sectors_and_parts_of_them_can_be_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let file = OsFileSystem.create_uncached(&path).unwrap();
        let mut expected = vec![0; 8192];
        for (byte, range) in [
            (1, 0..8192),
            (2, 512..1536),
            (3, 1024..4608),
            (4, 700..703),
            (5, 0..512),
        ] {
            expected[range.clone()].fill(byte);
            let (head, rest) = expected[range.clone()].split_at(1);
            write_all_at(
                &*file,
                &mut [head, rest].map(IoSlice::new),
                range.start as u64,
            )
            .unwrap();
            file.sync().unwrap();
            assert!(std::fs::read(&path).unwrap() == expected, "{range:?}");
        }
    }

    /// Whether a single byte is refused depends on the file system.
    #[test]
    fn a_file_knows_whether_it_still_has_direct_io() {
        use super::{LogFile, OFlags, UncachedFile};
        let folder = tempfile::tempdir().unwrap();
        let file = UncachedFile::create(&folder.path().join("file")).unwrap();
        for length in [4096, 1] {
            file.write_at(&[IoSlice::new(&vec![1; length])], 0).unwrap();
            let flags = rustix::fs::fcntl_getfl(&file.descriptor).unwrap();
            assert_ne!(
                file.is_direct_io_refused(),
                flags.contains(OFlags::DIRECT),
                "{length}"
            );
        }
    }

    #[test]
    fn any_part_of_a_file_can_be_read() {
        let path = std::env::temp_dir().join(format!("mainstem-uncached-{}", std::process::id()));
        let content: Vec<u8> = (0..10_000_u32).map(|i| (i % 251) as u8).collect();
        std::fs::write(&path, &content).unwrap();
        let file = OsFileSystem.open_uncached(&path).unwrap();
        for (position, length) in [
            (0, 0),
            (0, 1),
            (1, 4096),
            (4096, 4096),
            (4095, 2),
            (9000, 5000),
            (20_000, 1),
        ] {
            let mut read = vec![7];
            file.read_at(&mut read, length, position as u64).unwrap();
            let expected = &content[position.min(10_000)..(position + length).min(10_000)];
            assert_eq!(&read[1..], expected, "{length} bytes at {position}");
        }
        std::fs::remove_file(&path).unwrap();
    }
}
