//! Connections to other machines: the system's, or those of a simulation.
mod low_water_mark;
mod port;
mod private;
mod simulated;
mod sockets;

pub use low_water_mark::LowWaterMark;
pub use port::{Acceptor, Port, PortOptions};
pub use private::{PrivateListener, PrivateStream};
pub use simulated::{
    Listener as SimulatedListener, Member, SimulatedNetwork, Stream as SimulatedStream,
};
pub use sockets::{BorrowedSocket, allow_rebinding, borrow_socket};

use std::{
    io::{self, IoSlice},
    net::{SocketAddr, ToSocketAddrs, UdpSocket},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// Whether new data is signalled after a short read. Windows signals it only after a read has found
/// none.
pub const SIGNALS_AFTER_SHORT_READ: bool = cfg!(unix);

/// What a machine is connected to.
#[derive(Clone, Debug, Default)]
pub enum Network {
    /// The network of the operating system.
    #[default]
    Real,
    /// One machine's access to a simulated network.
    Simulated(Member),
}

impl Network {
    /// Whether this is part of a simulation.
    pub fn is_simulated(&self) -> bool {
        matches!(self, Self::Simulated(_))
    }

    /// A name by which others find this machine, or `localhost` if there is none.
    pub fn own_name(&self) -> String {
        match self {
            Self::Real => {
                let name = crate::machine::name();
                let resolves = (name.as_str(), 0).to_socket_addrs().is_ok();
                if resolves {
                    name
                } else {
                    "localhost".to_owned()
                }
            }
            Self::Simulated(member) => member.ip().to_string(),
        }
    }

    /// Whether a host name is one of this machine's.
    pub fn is_own_name(&self, host: &str) -> bool {
        match self {
            Self::Real => {
                let addresses = (host, 0).to_socket_addrs();
                addresses.is_ok_and(|mut addresses| {
                    addresses.any(|address| UdpSocket::bind(address).is_ok())
                })
            }
            Self::Simulated(member) => member
                .look_up(host, 0)
                .is_ok_and(|address| address.ip() == member.ip()),
        }
    }

    /// All addresses of a name.
    pub async fn look_up(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        match self {
            Self::Real => {
                let mut addresses: Vec<_> = tokio::net::lookup_host((host, port)).await?.collect();
                // Windows takes seconds to refuse a connection, and most local servers listen only
                // for IPv4.
                if cfg!(windows) {
                    addresses
                        .sort_by_key(|address| address.is_ipv6() && address.ip().is_loopback());
                }
                Ok(addresses)
            }
            Self::Simulated(member) => member.look_up(host, port).map(|address| vec![address]),
        }
    }

    /// Opens a connection.
    pub async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        match self {
            Self::Real => Ok(Stream::Tcp(TcpStream::connect(address).await?)),
            Self::Simulated(member) => Ok(Stream::Simulated(member.connect(address).await?)),
        }
    }
}

/// Accepts connections at one address.
#[derive(Debug)]
pub enum Listener {
    /// A port of the operating system.
    Tcp(Acceptor),
    /// One in a simulated network.
    Simulated(SimulatedListener),
}

impl Listener {
    /// Returns the address that it listens on.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Simulated(listener) => Ok(listener.local_addr()),
        }
    }

    /// Waits for a connection. Returns it with the address of its peer.
    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        match self {
            Self::Tcp(listener) => listener
                .accept()
                .await
                .map(|(stream, peer)| (Stream::Tcp(stream), peer)),
            Self::Simulated(listener) => listener
                .accept()
                .await
                .map(|(stream, peer)| (Stream::Simulated(stream), peer)),
        }
    }
}

/// A connection to another process.
#[derive(Debug)]
pub enum Stream {
    /// A socket of the operating system.
    Tcp(TcpStream),
    /// One in a simulated network.
    Simulated(SimulatedStream),
}

/// A connection on its way from one runtime to another.
#[derive(Debug)]
pub enum Detached {
    /// A socket of the operating system.
    Tcp(std::net::TcpStream),
    /// One in a simulated network.
    Simulated(SimulatedStream),
}

impl Detached {
    /// Has the present runtime watch the connection.
    pub fn attach(self) -> io::Result<Stream> {
        match self {
            Self::Tcp(stream) => TcpStream::from_std(stream).map(Stream::Tcp),
            Self::Simulated(stream) => Ok(Stream::Simulated(stream)),
        }
    }
}

impl Stream {
    /// Takes the connection out of its runtime, so that another one can have it.
    pub fn detach(self) -> io::Result<Detached> {
        match self {
            Self::Tcp(stream) => stream.into_std().map(Detached::Tcp),
            Self::Simulated(stream) => Ok(Detached::Simulated(stream)),
        }
    }

    /// Sends small pieces at once. In a simulation they always are.
    pub fn set_nodelay(&self, is_on: bool) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.set_nodelay(is_on),
            Self::Simulated(_) => Ok(()),
        }
    }

    /// Waits until there is something to read, or an end.
    pub async fn readable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.readable().await,
            Self::Simulated(stream) => stream.readable().await,
        }
    }

    /// Waits until something can be written.
    pub async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.writable().await,
            Self::Simulated(stream) => stream.writable().await,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Simulated(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write(context, bytes),
            Self::Simulated(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write_vectored(context, buffers),
            Self::Simulated(stream) => Pin::new(stream).poll_write_vectored(context, buffers),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Neither keeps anything back.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Simulated(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
