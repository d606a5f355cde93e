//! Options and handles of sockets that differ between systems.
use super::Stream;
use socket2::Socket;
use std::{io, time::Duration};
use tokio::net::TcpStream;

#[cfg(unix)]
pub use std::os::fd::BorrowedFd as BorrowedSocket;
#[cfg(windows)]
pub use std::os::windows::io::BorrowedSocket;

/// Returns the system's handle of a connection.
pub fn borrow_socket(stream: &TcpStream) -> BorrowedSocket<'_> {
    #[cfg(unix)]
    return std::os::fd::AsFd::as_fd(stream);
    #[cfg(windows)]
    return std::os::windows::io::AsSocket::as_socket(stream);
}

/// Lets a socket bind a port that has connections in TIME_WAIT.
pub fn allow_rebinding(socket: &Socket) -> io::Result<()> {
    // Windows always allows it. There the option would let two servers listen on one port.
    if cfg!(windows) {
        Ok(())
    } else {
        socket.set_reuse_address(true)
    }
}

impl Stream {
    /// Has the system end the connection if what was written does not arrive in time. Only Linux
    /// does that.
    pub fn set_delivery_timeout(&self, timeout: Duration) -> io::Result<()> {
        const LONGEST: Duration = Duration::from_millis(i32::MAX as u64);
        match (self, timeout.clamp(Duration::from_millis(1), LONGEST)) {
            #[cfg(target_os = "linux")]
            (Self::Tcp(stream), timeout) => {
                socket2::SockRef::from(stream).set_tcp_user_timeout(Some(timeout))
            }
            _ => Ok(()),
        }
    }
}
