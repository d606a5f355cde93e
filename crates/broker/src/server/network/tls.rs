//! TLS on an accepted connection.
//!
//! rustls by itself reads at most one record of 16 KiB with each system call. Here one call reads many records into a buffer of the
//! thread, which is empty again before any other connection runs. Many records are written with one call, too.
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
    has_received: bool,
    is_at_end: bool,
}

impl TlsSession {
    pub(super) fn new(config: Arc<ServerConfig>) -> io::Result<Self> {
        let mut connection = ServerConnection::new(config).map_err(io::Error::other)?;
        connection.set_buffer_limit(Some(BATCH));
        Ok(Self { connection, ahead: BytesMut::new(), written: 0, has_received: false, is_at_end: false })
    }

    /// After an error, an alert may wait to be flushed.
    pub(super) async fn handshake(&mut self, stream: &mut Stream) -> io::Result<()> {
        while self.connection.is_handshaking() {
            if self.is_at_end {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            poll_fn(|context| self.poll_decrypt(stream, context, &mut ReadBuf::new(&mut []))).await?;
            poll_fn(|context| self.poll_flush(stream, context)).await?;
        }
        Ok(())
    }

    /// Whether the client has sent anything.
    pub(super) fn has_received(&self) -> bool {
        self.has_received
    }

    pub(super) fn client_certificate(&self) -> Option<&[u8]> {
        self.connection.peer_certificates()?.first().map(|certificate| &**certificate)
    }

    /// Whether a read needs nothing from the socket.
    pub(super) fn is_readable(&self) -> bool {
        !self.ahead.is_empty() || self.is_at_end
    }

    pub(super) fn unsent(&self) -> usize {
        if self.connection.wants_write() { self.written.max(1) } else { 0 }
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
                self.connection.read_tls(&mut rest)?;
                let state = self.connection.process_new_packets();
                self.is_at_end = state.map_err(io::Error::other)?.peer_has_closed();
                let mut reader = self.connection.reader();
                while let Ok(plaintext @ [_, ..]) = reader.fill_buf() {
                    let (fitting, more) = plaintext.split_at(plaintext.len().min(buffer.remaining()));
                    buffer.put_slice(fitting);
                    self.ahead.extend_from_slice(more);
                    let count = plaintext.len();
                    reader.consume(count);
                }
            }
            Poll::Ready(Ok(()))
        })
    }

    /// Encrypts nothing while earlier records wait, so that a client that does not read holds one batch at most.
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
            match self.connection.write_tls(&mut PollingWriter { stream, context }) {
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
