//! TLS on an accepted connection.
//!
//! rustls by itself reads at most one record of 16 KiB with each system call. Here one call reads
//! many records into a buffer of the thread, which is empty again before any other connection runs.
//! Many records are written with one call, too.
use bytes::{Buf, BytesMut};
use host::network::Stream;
use rustls::{ServerConfig, ServerConnection};
use std::{
    cell::RefCell,
    future::poll_fn,
    io::{self, BufRead, IoSlice, Write},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Of a record: its type, its version and its length.
const HEADER: usize = 5;
/// The longest record, with its header and its tag.
const RECORD: usize = (16 << 10) + 256;
/// Most bytes for one system call, in either direction.
const BATCH: usize = 16 * RECORD;

thread_local! {
    static CIPHERTEXT: RefCell<Vec<u8>> = RefCell::new(vec![0; BATCH]);
}

pub(super) struct TlsSession {
    connection: ServerConnection,
    /// Plaintext that the reader had no room for.
    ahead: BytesMut,
    /// Bytes of the last write.
    written: usize,
    incoming: IncomingRecord,
    has_received: bool,
    is_at_end: bool,
}

impl TlsSession {
    pub(super) fn new(config: Arc<ServerConfig>) -> io::Result<Self> {
        let mut connection = ServerConnection::new(config).map_err(io::Error::other)?;
        connection.set_buffer_limit(Some(BATCH));
        Ok(Self {
            connection,
            ahead: BytesMut::new(),
            written: 0,
            incoming: IncomingRecord::default(),
            has_received: false,
            is_at_end: false,
        })
    }

    /// After an error, an alert may wait to be flushed.
    pub(super) async fn handshake(&mut self, stream: &mut Stream) -> io::Result<()> {
        while self.connection.is_handshaking() {
            if self.is_at_end {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            poll_fn(|context| self.poll_decrypt(stream, context, &mut ReadBuf::new(&mut [])))
                .await?;
            poll_fn(|context| self.poll_flush(stream, context)).await?;
        }
        Ok(())
    }

    /// Whether the client has sent anything.
    pub(super) fn has_received(&self) -> bool {
        self.has_received
    }

    pub(super) fn client_certificate(&self) -> Option<&[u8]> {
        self.connection
            .peer_certificates()?
            .first()
            .map(|certificate| &**certificate)
    }

    /// Whether a read needs nothing from the socket.
    pub(super) fn is_readable(&self) -> bool {
        !self.ahead.is_empty() || self.is_at_end
    }

    /// Bytes of a record that is not whole yet.
    pub(super) fn undecrypted(&self) -> usize {
        self.incoming.taken
    }

    pub(super) fn unsent(&self) -> usize {
        if self.connection.wants_write() {
            self.written.max(1)
        } else {
            0
        }
    }

    pub(super) fn poll_read(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        if !self.ahead.is_empty() {
            let count = self.ahead.len().min(buffer.remaining());
            buffer.put_slice(&self.ahead[..count]);
            self.ahead.advance(count);
            if self.ahead.is_empty() {
                self.ahead = BytesMut::new();
            }
        }
        while buffer.filled().len() == before && !self.is_readable() {
            ready!(self.poll_decrypt(stream, context, buffer))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Reads from the socket once, and decrypts the records that are whole.
    fn poll_decrypt(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        CIPHERTEXT.with_borrow_mut(|ciphertext| {
            let mut read = ReadBuf::new(&mut ciphertext[..buffer.remaining().clamp(RECORD, BATCH)]);
            ready!(Pin::new(stream).poll_read(context, &mut read))?;
            let mut rest = read.filled();
            self.has_received |= !rest.is_empty();
            self.is_at_end = rest.is_empty();
            while !rest.is_empty() && !self.is_at_end {
                let count = self
                    .connection
                    .read_tls(&mut &rest[..self.incoming.next_piece(rest)])?;
                self.incoming.advance(&rest[..count]);
                rest = &rest[count..];

                let state = self.connection.process_new_packets();
                self.is_at_end = state.map_err(io::Error::other)?.peer_has_closed();
                let mut reader = self.connection.reader();
                while let Ok(plaintext @ [_, ..]) = reader.fill_buf() {
                    let (fitting, more) =
                        plaintext.split_at(plaintext.len().min(buffer.remaining()));
                    buffer.put_slice(fitting);
                    self.ahead.extend_from_slice(more);
                    let count = plaintext.len();
                    reader.consume(count);
                }
            }
            Poll::Ready(Ok(()))
        })
    }

    /// Encrypts nothing while earlier records wait, so that a client that does not read holds one
    /// batch at most.
    pub(super) fn poll_write(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_flush(stream, context))?;
        self.written = self.connection.writer().write_vectored(slices)?;
        // What the socket does not take now is flushed later.
        let _ = self.poll_flush(stream, context)?;
        Poll::Ready(Ok(self.written))
    }

    pub(super) fn poll_flush(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while self.connection.wants_write() {
            match self
                .connection
                .write_tls(&mut PollingWriter { stream, context })
            {
                Ok(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Tells the client that nothing more comes, unless an alert has done so.
    pub(super) fn poll_close(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        self.connection.send_close_notify();
        self.poll_flush(stream, context)
    }
}

/// Follows the borders of the records that come in.
///
/// After each record, rustls moves all that it holds behind it to the front of its buffer.
/// librdkafka sends many records of a few bytes, so rustls is given one at a time.
#[derive(Debug, Default)]
struct IncomingRecord {
    header: [u8; HEADER],
    /// How much of it rustls has.
    taken: usize,
}

impl IncomingRecord {
    /// Returns how many of these bytes rustls should get: the rest of this record, and the header
    /// of the next. Without that header its buffer would be empty and shrink.
    fn next_piece(&self, bytes: &[u8]) -> usize {
        (self.missing() + HEADER).min(bytes.len())
    }

    /// The bytes up to the end of the record, or of its header while the length is not known.
    fn missing(&self) -> usize {
        let [.., high, low] = self.header;
        let length = if self.taken < HEADER {
            0
        } else {
            usize::from(u16::from_be_bytes([high, low]))
        };
        HEADER + length - self.taken
    }

    fn advance(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let count = self.missing().min(bytes.len());
            if self.taken < HEADER {
                self.header[self.taken..][..count].copy_from_slice(&bytes[..count]);
            }
            self.taken += count;
            bytes = &bytes[count..];
            if self.missing() == 0 {
                self.taken = 0;
            }
        }
    }
}

/// Lets rustls write to a socket that does not block.
struct PollingWriter<'a, 'b> {
    stream: &'a mut Stream,
    context: &'a mut Context<'b>,
}

impl Write for PollingWriter<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match Pin::new(&mut *self.stream).poll_write_vectored(self.context, slices) {
            Poll::Ready(written) => written,
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_borders_of_records_are_found_however_the_bytes_arrive() {
        let record = |length: u16| {
            [
                &[23, 3, 3][..],
                &length.to_be_bytes(),
                &vec![0xff; length.into()],
            ]
            .concat()
        };

        let stream = [300, 0, 1, 27, 16_401, 0].map(record).concat();
        for step in [1, 2, 5, 7, 4096, stream.len()] {
            let mut incoming = IncomingRecord::default();
            stream
                .chunks(step)
                .for_each(|bytes| incoming.advance(bytes));
            assert_eq!(incoming.taken, 0, "in steps of {step}");
            incoming.advance(&stream[..100]);
            assert_eq!(incoming.next_piece(&stream[100..]), 205 + HEADER);
        }
    }
}
