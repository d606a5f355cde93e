//! A client's connection, with or without TLS.
use super::tls::TlsSession;
use host::network::Stream;
use std::{
    future::poll_fn,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// What is written with TLS may stay here until it is flushed.
pub(crate) struct Socket {
    pub(super) stream: Stream,
    pub(super) tls: Option<Box<TlsSession>>,
}

impl Socket {
    /// Waits until there may be something to read, or an end.
    pub(super) async fn readable(&self) -> io::Result<()> {
        match &self.tls {
            Some(tls) if tls.is_readable() => Ok(()),
            _ => self.stream.readable().await,
        }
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
            Self { stream, tls: Some(tls) } => tls.poll_read(stream, context, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self { stream, tls: None } => Pin::new(stream).poll_write(context, bytes),
            Self { stream, tls: Some(tls) } => tls.poll_write(stream, context, &[IoSlice::new(bytes)]),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self { stream, tls: None } => Pin::new(stream).poll_write_vectored(context, slices),
            Self { stream, tls: Some(tls) } => tls.poll_write(stream, context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, tls } = self.get_mut();
        tls.as_mut().map_or(Poll::Ready(Ok(())), |tls| tls.poll_flush(stream, context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, tls } = self.get_mut();
        if let Some(tls) = tls {
            std::task::ready!(tls.poll_close(stream, context))?;
        }
        Pin::new(stream).poll_shutdown(context)
    }
}
