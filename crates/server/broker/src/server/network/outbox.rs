//! Writes replies to a socket, with vectored writes and without joining their parts.
//!
//! Records that lie in a file are read when the socket can take them, a piece at a time, into a
//! buffer that the next connection uses again. What the socket does not take after all is forgotten
//! and read once more, so an answer that waits for its reader holds no records. Without TLS,
//! records that need no check go from the page cache to the socket by `sendfile`.
use super::socket::Socket;
use crate::{api::request::Part, context::read_threads::on_read_thread};
use bytes::Buf;
use host::network::Stream;
use std::{
    cell::RefCell,
    collections::VecDeque,
    future::{Future, poll_fn},
    io::{self, IoSlice},
    pin::pin,
    task::Poll,
};
use storage::fs::cached_only;
use tokio::io::{AsyncWriteExt, Interest};

/// Segments handed to one system call.
const MAX_SLICES: usize = 64;
/// Bounds on the bytes that are read from a file at once.
const MAX_READ_BYTES: usize = 256 << 10;
const MIN_READ_BYTES: usize = 32 << 10;
/// Where a piece begins in its buffer. rustls copies it to five bytes after the start of a page,
/// and AMD's Zen 3 copies many times more slowly if the source lies just before that position in
/// another page.
const PIECE_OFFSET: usize = 2 << 10;
/// The estimated extra memory of a part: the spare capacity of its buffer, and its entries in
/// lists.
const PART_OVERHEAD: usize = 512;
/// Buffers that a thread keeps for the next piece.
const SPARE_BUFFERS: usize = 2;

#[derive(Debug)]
pub(crate) struct Outbox {
    parts: VecDeque<Part>,
    /// Total bytes of the parts in memory.
    size: usize,
    /// Number of parts that are ranges of files.
    files: usize,
    /// Bytes to read from a file next, which is an estimate of what the socket will take.
    piece_size: usize,
    verifies_every_read: bool,
}

impl Outbox {
    /// With `verifies_every_read`, no record leaves a file without being read.
    pub(crate) fn new(verifies_every_read: bool) -> Self {
        Self {
            parts: VecDeque::new(),
            size: 0,
            files: 0,
            piece_size: MAX_READ_BYTES,
            verifies_every_read,
        }
    }

    pub(crate) fn push(&mut self, parts: impl IntoIterator<Item = Part>) {
        for part in parts {
            match &part {
                Part::Memory(segment) if segment.is_empty() => continue,
                Part::Memory(segment) => self.size += segment.len(),
                Part::File(_) => self.files += 1,
            }
            self.parts.push_back(part);
        }
    }

    /// Frees the capacity that a long queue has left.
    pub(crate) fn shrink(&mut self) {
        self.parts.shrink_to(MAX_SLICES);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Bytes in memory that wait to be written.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// The memory that they take, with what belongs to each part.
    pub(crate) fn memory(&self) -> usize {
        self.size + self.parts.len() * PART_OVERHEAD
    }

    pub(crate) fn has_files(&self) -> bool {
        self.files > 0
    }

    /// Writes what the socket takes, if it takes anything. Returns how many bytes that was.
    pub(crate) async fn write_some_to(&mut self, stream: &mut Socket) -> io::Result<u64> {
        let written = match self.parts.front() {
            Some(Part::File(_)) => match self.send_file_to(stream).await? {
                Some(sent) => sent,
                None => self.write_piece_to(stream).await?,
            },
            _ => self.write_memory_to(stream).await?,
        };
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        Ok(written as u64)
    }

    async fn write_memory_to(&mut self, stream: &mut Socket) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); MAX_SLICES];
        let segments = self.parts.iter().map_while(|part| match part {
            Part::Memory(segment) => Some(segment),
            Part::File(_) => None,
        });

        let mut count = 0;
        for (slice, segment) in slices.iter_mut().zip(segments) {
            *slice = IoSlice::new(segment);
            count += 1;
        }

        let written = stream.write_vectored(&slices[..count]).await?;
        self.advance(written);
        Ok(written)
    }

    /// Removes the written bytes from the parts in memory at the front.
    fn advance(&mut self, mut written: usize) {
        self.size -= written;
        while let Some(Part::Memory(front)) = self.parts.front_mut() {
            if front.len() > written {
                front.advance(written);
                return;
            }
            written -= front.len();
            self.parts.pop_front();
        }
    }

    /// Sends the records at the front by `sendfile`. Returns `None` if they must be read instead.
    async fn send_file_to(&mut self, stream: &Socket) -> io::Result<Option<usize>> {
        // Encryption and verification both need the bytes in this process.
        if stream.tls.is_some() || self.verifies_every_read {
            return Ok(None);
        }
        let (Stream::Tcp(socket), Some(Part::File(records))) =
            (&stream.stream, self.parts.front_mut())
        else {
            return Ok(None);
        };

        let sent = socket
            .async_io(Interest::WRITABLE, || {
                records.send(host::network::borrow_socket(socket))
            })
            .await?;
        if records.is_empty() {
            self.parts.pop_front();
            self.files -= 1;
        }
        Ok(sent)
    }

    /// Reads a piece of the file at the front, and writes as much of it as the socket takes.
    async fn write_piece_to(&mut self, stream: &mut Socket) -> io::Result<usize> {
        loop {
            // Nothing is read before it can be written.
            stream.writable().await?;
            let Some(Part::File(mut records)) = self.parts.pop_front() else {
                return Ok(0);
            };

            let wanted = records.len().min(self.piece_size);
            let mut buffer = take_buffer();
            let read = match cached_only(|| records.read(&mut buffer[PIECE_OFFSET..][..wanted])) {
                Some(read) => read,
                None => {
                    // Only the disk has it, and this thread has others to serve.
                    let reading = move || {
                        let read = records.read(&mut buffer[PIECE_OFFSET..][..wanted]);
                        (records, buffer, read)
                    };
                    let read;
                    (records, buffer, read) = on_read_thread(reading).await;
                    read
                }
            };

            let count = read.map_err(io::Error::other)?;
            let written = now_or_never(stream.write(&buffer[PIECE_OFFSET..][..count]))
                .await
                .transpose()?;
            give_back(buffer);

            records.unread(count - written.unwrap_or(0));
            if records.is_empty() {
                self.files -= 1;
            } else {
                self.parts.push_front(Part::File(records));
            }

            if let Some(written) = written {
                let likely = if written == count {
                    self.piece_size * 2
                } else {
                    written
                };
                self.piece_size = likely.clamp(MIN_READ_BYTES, MAX_READ_BYTES);
                return Ok(written);
            }

            // The runtime refuses the write if it wants this task to yield, although the socket is
            // ready.
            tokio::task::yield_now().await;
        }
    }
}

/// Polls a future once, and returns its output if it is ready.
pub(super) async fn now_or_never<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

thread_local! {
    static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

fn take_buffer() -> Vec<u8> {
    SPARE
        .with_borrow_mut(Vec::pop)
        .unwrap_or_else(|| vec![0; PIECE_OFFSET + MAX_READ_BYTES])
}

fn give_back(buffer: Vec<u8>) {
    SPARE.with_borrow_mut(|spare| {
        if spare.len() < SPARE_BUFFERS {
            spare.push(buffer);
        }
    });
}
