//! Records on their way to a reader: a place in a segment's file instead of the bytes.
//!
//! An answer that waits for its reader costs no more than this, however many records it has. The
//! bytes are read piece by piece when they can be sent. Their length is told before, so what is
//! read must be what was found:
//!
//! - The file stays open, and a removed segment keeps its bytes as long as it does.
//! - After a truncation other batches may lie there, so reading fails.
//! - Each batch is checked in passing. A damaged one ends the reading with an error, and the log
//!   remembers where it lies: the next reader gets what is before it, and then the error.
//! - Batches that were [checked](crate::checked) before can go from the page cache to a socket
//!   without being read.
use crate::{
    Error, Log,
    batch_check::{BatchCheck, Damage},
    fs::LogFile,
};
use base::Offset;
use bytes::Bytes;
use host::network::BorrowedSocket;
use std::{fmt, io, sync::Arc};

/// Most bytes for one call of `sendfile`.
const MAX_SENT_BYTES: usize = 1 << 20;

/// Whole batches that follow each other in one segment, not read yet.
pub struct FileRecords {
    pub(crate) log: Arc<Log>,
    pub(crate) file: Arc<dyn LogFile>,
    /// The segment's base offset.
    pub(crate) segment: Offset,
    /// Where the first batch lies, what comes next, and where the last batch ends.
    pub(crate) start: u32,
    pub(crate) position: u32,
    pub(crate) end: u32,
    pub(crate) base_offset: Offset,
    pub(crate) next_offset: Offset,
    /// How often the log had been truncated when the batches were found.
    pub(crate) truncations: u64,
    /// Whether they were found by a thread that has had to wait for the disk.
    pub(crate) is_cold: bool,
    pub(crate) check: Option<Box<BatchCheck>>,
}

impl fmt::Debug for FileRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "FileRecords({:?}, {}..{})",
            self.log, self.position, self.end
        )
    }
}

impl FileRecords {
    /// Bytes that are still to be read.
    pub fn len(&self) -> usize {
        (self.end - self.position) as usize
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.position == self.end
    }

    /// Base offset of the first batch.
    pub fn base_offset(&self) -> Offset {
        self.base_offset
    }

    /// The offset after the last batch.
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// Reads what comes next into the front of `buffer`. Returns how many bytes that is: as many as
    /// fit, or under [`cached_only`](crate::fs::cached_only) fewer.
    pub fn read(&mut self, buffer: &mut [u8]) -> Result<usize, Error> {
        if let Some(seen) = self
            .check
            .as_ref()
            .map(|check| check.seen())
            .filter(|seen| *seen < self.position)
        {
            // A part was sent without being read, and may end within a batch.
            let sent = std::mem::replace(&mut self.position, seen);
            let checked = self.read_up_to(sent, buffer);
            self.position = sent;
            checked?;
        }
        self.read_next(buffer)
    }

    /// Sends what comes next to a socket without reading it, if it was checked before and is in the
    /// page cache. Returns how many bytes that is, or `None` if they must be [read](Self::read). A
    /// full socket is [`io::ErrorKind::WouldBlock`].
    pub fn send(&mut self, socket: BorrowedSocket<'_>) -> io::Result<Option<usize>> {
        let Self { log, file, .. } = &*self;
        if !log
            .checked
            .contain(file, self.truncations, &(self.position..self.end))
        {
            return Ok(None);
        }

        log.check_not_truncated(self).map_err(io::Error::other)?;
        let count = match file.send_cached(
            socket,
            u64::from(self.position),
            self.len().min(MAX_SENT_BYTES),
        ) {
            Ok(count @ 1..) => count,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
            // If something is broken, reading and writing tell whether it is the file or the
            // socket.
            Ok(0) | Err(_) => {
                log.checked.forget(file);
                return Ok(None);
            }
        };
        log.check_not_truncated(self).map_err(io::Error::other)?;
        self.position += count as u32;
        Ok(Some(count))
    }

    fn read_up_to(&mut self, end: u32, buffer: &mut [u8]) -> Result<(), Error> {
        while self.position < end {
            let wanted = buffer.len().min((end - self.position) as usize);
            self.read_next(&mut buffer[..wanted])?;
        }
        Ok(())
    }

    fn read_next(&mut self, buffer: &mut [u8]) -> Result<usize, Error> {
        let wanted = buffer.len().min(self.len());
        let count = self.log.read_piece(self, &mut buffer[..wanted])?;
        if let Err(damage) = self.check(&buffer[..count]) {
            return Err(self.log.note_damage(self, damage));
        }
        self.position += count as u32;
        Ok(count)
    }

    fn check(&mut self, bytes: &[u8]) -> Result<(), Damage> {
        let Some(check) = &mut self.check else {
            return Ok(());
        };
        check.take(bytes, self.position)?;
        if self.position + bytes.len() as u32 == self.end {
            check.check_end(self.next_offset)?;
            self.log
                .checked
                .add(&self.file, self.truncations, self.start..self.end);
        }
        Ok(())
    }

    /// Reads all that is left.
    pub fn read_all(mut self) -> Result<Bytes, Error> {
        let mut bytes = vec![0; self.len()];
        let mut filled = 0;
        while filled < bytes.len() {
            filled += self.read(&mut bytes[filled..])?;
        }
        Ok(Bytes::from(bytes))
    }

    /// Takes the last `count` bytes back that were read, to read them again.
    pub fn unread(&mut self, count: usize) {
        self.position -= count as u32;
    }
}
