//! A client's connection, with or without TLS.
use super::{outbox::now_or_never, tls::TlsSession};
use host::network::Stream;
use std::{
    future::poll_fn,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::timeout,
};

/// How many bytes of a request may gather in the socket before they are read.
const MIN_AWAITED: usize = 4 << 10;
const MAX_AWAITED: usize = 256 << 10;
/// After this time, fewer are read, so that a slow client is not taken for an idle one.
const MAX_DELAY: Duration = Duration::from_millis(20);

/// What is written with TLS may stay here until it is flushed.
pub(crate) struct Socket {
    pub(super) stream: Stream,
    pub(super) tls: Option<Box<TlsSession>>,
}

impl Socket {
    /// Waits until there may be something to read, or an end. `expected` bytes are known to come,
    /// and fewer are of no use.
    pub(super) async fn readable(&self, expected: usize) -> io::Result<()> {
        let Some(tls) = &self.tls else {
            return self.stream.readable().await;
        };
        if tls.is_readable() {
            return Ok(());
        }

        // Clients write each TLS record by itself, and those of librdkafka can have a few bytes.
        // Waking for each would cost more than all else.
        let expected = expected.saturating_sub(tls.undecrypted());
        if expected >= MIN_AWAITED
            && now_or_never(self.stream.readable()).await.is_none()
            && let Some(_mark) = self.stream.low_water_mark(expected.min(MAX_AWAITED))
            && let Ok(readable) = timeout(MAX_DELAY, self.stream.readable()).await
        {
            return readable;
        }
        self.stream.readable().await
    }

    /// Waits until something can be written.
    pub(super) async fn writable(&mut self) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            poll_fn(|context| tls.poll_flush(&mut self.stream, context)).await?;
        }
        self.stream.writable().await
    }

    /// At most so many bytes wait to be flushed.
    pub(super) fn unsent(&self) -> usize {
        self.tls.as_ref().map_or(0, |tls| tls.unsent())
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self { stream, tls: None } => Pin::new(stream).poll_read(context, buffer),
            Self {
                stream,
                tls: Some(tls),
            } => tls.poll_read(stream, context, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self { stream, tls: None } => Pin::new(stream).poll_write(context, bytes),
            Self {
                stream,
                tls: Some(tls),
            } => tls.poll_write(stream, context, &[IoSlice::new(bytes)]),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self { stream, tls: None } => Pin::new(stream).poll_write_vectored(context, slices),
            Self {
                stream,
                tls: Some(tls),
            } => tls.poll_write(stream, context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, tls } = self.get_mut();
        tls.as_mut()
            .map_or(Poll::Ready(Ok(())), |tls| tls.poll_flush(stream, context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, tls } = self.get_mut();
        if let Some(tls) = tls {
            std::task::ready!(tls.poll_close(stream, context))?;
        }
        Pin::new(stream).poll_shutdown(context)
    }
}
