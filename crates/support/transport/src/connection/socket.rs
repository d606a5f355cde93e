//! The socket of a connection, behind one trait, so that its task is compiled once for all types of
//! streams.
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

pub(super) trait Socket: Send {
    fn halves(
        &mut self,
    ) -> (
        &mut (dyn AsyncRead + Unpin + Send),
        &mut (dyn AsyncWrite + Unpin + Send),
    );

    /// Closes the socket, and discards what the kernel has not delivered yet.
    fn reset(self: Box<Self>);
}

/// A stream that is split for reading and writing.
pub(super) struct SplitStream<R, W> {
    pub(super) halves: (R, W),
    /// Joins the halves and returns the socket below them. A simulated stream has none.
    pub(super) into_tcp: fn(R, W) -> Option<TcpStream>,
}

impl<R: AsyncRead + Unpin + Send, W: AsyncWrite + Unpin + Send> Socket for SplitStream<R, W> {
    fn halves(
        &mut self,
    ) -> (
        &mut (dyn AsyncRead + Unpin + Send),
        &mut (dyn AsyncWrite + Unpin + Send),
    ) {
        (&mut self.halves.0, &mut self.halves.1)
    }

    fn reset(self: Box<Self>) {
        let Self {
            halves: (read, write),
            into_tcp,
        } = *self;
        if let Some(socket) = into_tcp(read, write) {
            // This fails only if the connection has ended already.
            let _ = socket.set_zero_linger();
        }
    }
}
