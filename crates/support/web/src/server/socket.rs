//! The TCP socket under HTTP and under web sockets.

use super::{connection::Connection, log::Event};
use socket2::{SockRef, TcpKeepalive};
use std::{
    io::{self, IoSlice},
    net::Shutdown,
    pin::Pin,
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, Interest, ReadBuf},
    net::TcpStream,
    sync::oneshot,
    time::{self, Sleep},
};

/// Silence after which the kernel asks whether the client still exists, and the interval of further
/// probes.
pub(super) const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(60))
    .with_interval(Duration::from_secs(15));

/// Maximum time for which the rest of a refused body is discarded before the socket closes.
const LINGER_TIMEOUT: Duration = Duration::from_secs(5);

/// A socket whose writes fail when the client stops reading.
pub(super) struct Socket {
    stream: Arc<TcpStream>,
    connection: Arc<Connection>,
    /// Runs while a write is blocked.
    write_timer: Option<Pin<Box<Sleep>>>,
    /// Runs after the sending side was shut down.
    linger_timer: Option<Pin<Box<Sleep>>>,
    _alive: oneshot::Sender<()>,
}

/// Controls a socket that a handler may have taken over as a web socket. Dropping it shuts the
/// socket down.
pub(super) struct SocketHandle {
    stream: Weak<TcpStream>,
    alive: oneshot::Receiver<()>,
}

impl Socket {
    pub(super) fn new(stream: TcpStream, connection: Arc<Connection>) -> (Self, SocketHandle) {
        let configured = stream
            .set_nodelay(true)
            .and_then(|()| SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE));
        if let Err(error) = configured {
            tracing::debug!(%error, "cannot set the options of a socket; its client has probably left");
        }

        let stream = Arc::new(stream);
        let (sender, alive) = oneshot::channel();
        let handle = SocketHandle {
            stream: Arc::downgrade(&stream),
            alive,
        };
        (
            Self {
                stream,
                connection,
                write_timer: None,
                linger_timer: None,
                _alive: sender,
            },
            handle,
        )
    }

    /// Waits for the first byte, and leaves it unread. Returns `None` if the client has left.
    pub(super) async fn first_byte(&self) -> Option<u8> {
        let mut byte = [0];
        self.stream
            .peek(&mut byte)
            .await
            .is_ok_and(|count| count == 1)
            .then_some(byte[0])
    }

    fn poll_receive(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.stream.poll_read_ready(context))?;
            let mut count = 0;
            let result = self.stream.try_io(Interest::READABLE, || {
                count = self.stream.try_read_buf(buffer)?;
                // A short read has emptied the socket. Saying so saves each request a system call
                // that finds nothing.
                if host::network::SIGNALS_AFTER_SHORT_READ && count > 0 && buffer.remaining() > 0 {
                    Err(io::ErrorKind::WouldBlock.into())
                } else {
                    Ok(())
                }
            });

            match result {
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                    return Poll::Ready(Err(error));
                }
                Err(_) if count == 0 => {}
                _ => return Poll::Ready(Ok(count)),
            }
        }
    }

    fn poll_send(
        &mut self,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        while self.stream.poll_write_ready(context)?.is_ready() {
            match self.stream.try_write_vectored(buffers) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }

        let timeout = self.connection.port.options.write_timeout;
        ready!(
            self.write_timer
                .get_or_insert_with(|| Box::pin(time::sleep(timeout)))
                .as_mut()
                .poll(context)
        );

        // The kernel reports a socket as writable only when much of its buffer is free. A slow
        // client frees less.
        Poll::Ready(match SockRef::from(&*self.stream).send_vectored(buffers) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.connection.warn(
                    Event::WriteTimeout,
                    &format_args!("the timeout is {timeout:?}"),
                );
                Err(io::ErrorKind::TimedOut.into())
            }
            result => result,
        })
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_receive(context, buffer).map_ok(drop)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(self.poll_send(context, buffers));
        self.write_timer = None;
        Poll::Ready(result)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Discards the rest of a refused body. Closing with unread data would reset the connection,
    /// and a client that is still sending would never see the response (RFC 9112, section 9.6).
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.linger_timer.is_none() {
            SockRef::from(&*self.stream).shutdown(Shutdown::Write)?;
        }
        if !self.connection.has_unread_body.load(Relaxed) {
            return Poll::Ready(Ok(()));
        }
        let timer = self
            .linger_timer
            .get_or_insert_with(|| Box::pin(time::sleep(LINGER_TIMEOUT)));
        if timer.as_mut().poll(context).is_pending() {
            let mut discarded = [0; 16 << 10];
            while ready!(self.poll_receive(context, &mut ReadBuf::new(&mut discarded)))? > 0 {}
        }
        Poll::Ready(Ok(()))
    }
}

impl SocketHandle {
    /// Waits until the socket has been dropped.
    pub(super) async fn closed(&mut self) {
        let _ = (&mut self.alive).await;
    }
}

impl Drop for SocketHandle {
    fn drop(&mut self) {
        if let Some(stream) = self.stream.upgrade() {
            // This fails only if the connection has already ended.
            let _ = SockRef::from(&*stream).shutdown(Shutdown::Both);
        }
    }
}
