//! A file that needs only what every system has.
use super::{LogFile, waiting};
use crate::system::files as system;
use std::{
    fs::File,
    io::{self, IoSlice},
};

/// Small buffers are copied together up to this size, which costs less than a call for each.
const MAX_JOINED_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct PlainFile(pub(super) File);

impl LogFile for PlainFile {
    fn read_at(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> io::Result<()> {
        let start = buffer.len();
        buffer.resize(start + length, 0);
        let read = self.read_into(&mut buffer[start..], position);
        buffer.truncate(start + read.as_ref().unwrap_or(&0));
        read.map(drop)
    }

    fn read_into(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        // The system does not say what is cached.
        waiting::check_may_wait(buffer.len())?;
        crate::fs::read_at(&self.0, buffer, position)
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        let mut joined = Vec::new();
        for buffer in buffers {
            if joined.len() + buffer.len() <= MAX_JOINED_BYTES {
                joined.extend_from_slice(buffer);
            } else if joined.is_empty() {
                return system::write_at(&self.0, buffer, position);
            } else {
                break;
            }
        }
        system::write_at(&self.0, &joined, position)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn reserve(&self, _position: u64, _length: u64) {}

    /// This is `F_FULLFSYNC` on macOS and `FlushFileBuffers` on Windows. Both flush the disk's own
    /// cache, too.
    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
