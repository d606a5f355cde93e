//! A server's TCP port, which `localhost` reaches over IPv4 and over IPv6.
//!
//! Most machines resolve `localhost` to both `127.0.0.1` and `::1`, and many clients try only one of
//! them. So a port has a main socket on the address that was asked for, and often a second one:
//!
//! | main socket | second socket |
//! |---|---|
//! | `127.0.0.1` | `::1` |
//! | `::1` | `127.0.0.1` |
//! | `0.0.0.0` | `::1`; or `::`, if the advertised name has only IPv6 addresses |
//! | `::` | none, because the main socket serves both families |
//! | any other address | none |
//!
//! Java's `0.0.0.0` is every address of both families. Ours is not, because a firewall that was
//! written for IPv4 would leave the port open.
//!
//! A local client of the second socket counts as coming from the loopback address of the main
//! socket's family. ACLs, quotas and lists of proxies that name `127.0.0.1` thus apply to a client of
//! `localhost`, whichever address it picks.
use super::allow_rebinding;
use socket2::{Domain, Protocol, Socket, Type};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs},
    sync::mpsc,
    thread,
    time::Duration,
};
use tokio::net::{TcpListener, TcpStream};

const IPV4_LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const IPV6_LOOPBACK: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);
const IPV4_WILDCARD: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const IPV6_WILDCARD: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// The longest time that a start waits for the addresses of its advertised name.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// How a [`Port`] is bound.
#[derive(Clone, Copy, Debug, Default)]
pub struct PortOptions<'a> {
    /// The name or address that clients are told to connect to.
    pub advertised_host: Option<&'a str>,
    /// Whether the server has another listener with this port number. Each then takes only its own
    /// address, as in `A://127.0.0.1:9092,B://[::1]:9092` (KIP-797).
    pub shares_number: bool,
    /// The size of each connection's receive buffer. `None` leaves it to the system.
    pub receive_buffer_bytes: Option<usize>,
}

/// A bound port. It refuses connections until [`Port::listen`].
#[derive(Debug)]
pub struct Port {
    address: SocketAddr,
    main: Socket,
    second: Option<(SocketAddr, Socket)>,
    advertised_host: Option<String>,
}

impl Port {
    /// Binds the first of the addresses that can be bound. Port 0 takes any free port.
    ///
    /// A second socket that cannot be bound is left out, since many machines have no IPv6.
    pub fn bind(addresses: impl ToSocketAddrs, options: PortOptions<'_>) -> io::Result<Self> {
        let mut last = io::Error::new(io::ErrorKind::AddrNotAvailable, "the host has no address");
        for address in addresses.to_socket_addrs()? {
            match Self::bind_address(address, options) {
                Ok(port) => return Ok(port),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Binds a port and listens on it, with the longest backlog that the system allows.
    pub fn open(addresses: impl ToSocketAddrs, options: PortOptions<'_>) -> io::Result<Self> {
        let mut port = Self::bind(addresses, options)?;
        port.listen(i32::MAX)?;
        Ok(port)
    }

    /// Returns the address of the main socket, with the port number that the system chose.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets clients connect. They wait until an [`Acceptor`] takes them.
    pub fn listen(&mut self, backlog: i32) -> io::Result<()> {
        self.main.listen(backlog)?;

        // Linux lets two sockets bind one address, and refuses the one that listens later.
        if let Some((address, socket)) = &self.second
            && let Err(error) = socket.listen(backlog)
        {
            report_missing_socket(*address, &error);
            self.second = None;
        }
        Ok(())
    }

    /// Waits until a client connects, without accepting the connection.
    pub async fn wait_for_client(&self) -> io::Result<()> {
        let Some((_, second)) = &self.second else {
            return wait_for_client(&self.main).await;
        };
        tokio::select! {
            waited = wait_for_client(&self.main) => waited,
            waited = wait_for_client(second) => waited,
        }
    }

    /// Registers the sockets with the current runtime.
    pub fn into_acceptor(self) -> io::Result<Acceptor> {
        let register = |socket: Socket| TcpListener::from_std(socket.into());
        let second = self.second.map(|(_, socket)| register(socket));
        Ok(Acceptor {
            main: register(self.main)?,
            second: second.transpose()?,
            advertised_host: self.advertised_host,
        })
    }

    fn bind_address(requested: SocketAddr, options: PortOptions<'_>) -> io::Result<Self> {
        let serves_both = requested.ip() == IPV6_WILDCARD && !options.shares_number;
        let main = if serves_both {
            // Where `::` is only IPv6 by default, another program may have the port for IPv4.
            bind_socket(requested, Families::Both, options)
                .or_else(|_| bind_socket(requested, Families::SystemDefault, options))?
        } else {
            bind_socket(requested, Families::Own, options)?
        };
        let address = main.local_addr()?.as_socket();
        let address = address.ok_or_else(|| io::Error::other("the socket has no IP address"))?;

        let needs_ipv6 = || options.advertised_host.is_some_and(is_remote_ipv6_host);
        let second_ip = match options.shares_number {
            true => None,
            false => second_ip(address.ip(), needs_ipv6),
        };
        let second = second_ip.and_then(|ip| {
            let address = SocketAddr::new(ip, address.port());
            let bound = bind_socket(address, Families::Own, options);
            let socket = bound.inspect_err(|error| report_missing_socket(address, error));
            Some((address, socket.ok()?))
        });

        Ok(Self {
            address,
            main,
            second,
            advertised_host: options.advertised_host.map(str::to_owned),
        })
    }
}

/// Accepts the connections of a [`Port`], or those of a single listener.
#[derive(Debug)]
pub struct Acceptor {
    main: TcpListener,
    second: Option<TcpListener>,
    advertised_host: Option<String>,
}

impl From<TcpListener> for Acceptor {
    fn from(main: TcpListener) -> Self {
        Self {
            main,
            second: None,
            advertised_host: None,
        }
    }
}

impl Acceptor {
    /// Returns the name that clients are given for this port, if it was opened with one.
    pub fn advertised_host(&self) -> Option<&str> {
        self.advertised_host.as_deref()
    }

    /// Returns the address of the main socket.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.main.local_addr()
    }

    /// Waits for a connection, and returns it with the address by which rules judge its peer. No
    /// connection is lost if the future is dropped.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let on_main = async {
            // A socket for both families reports an IPv4 client as `::ffff:a.b.c.d`.
            let (stream, mut peer) = self.main.accept().await?;
            peer.set_ip(peer.ip().to_canonical());
            Ok((stream, peer))
        };
        let Some(second) = &self.second else {
            return on_main.await;
        };

        let on_second = async {
            let (stream, mut peer) = second.accept().await?;
            peer.set_ip(other_loopback(peer.ip()).unwrap_or(peer.ip()));
            Ok((stream, peer))
        };
        tokio::select! {
            accepted = on_main => accepted,
            accepted = on_second => accepted,
        }
    }
}

/// The clients that a socket with an IPv6 address takes.
#[derive(Clone, Copy, Debug)]
enum Families {
    Own,
    Both,
    SystemDefault,
}

fn bind_socket(
    address: SocketAddr,
    families: Families,
    options: PortOptions<'_>,
) -> io::Result<Socket> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;

    // A restart must not wait for the last run's connections to leave TIME_WAIT.
    allow_rebinding(&socket)?;

    // Connections inherit it, and only from before they are made can it widen their window.
    if let Some(bytes) = options.receive_buffer_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }

    // Any other address belongs to one family anyway.
    if address.ip() == IPV6_WILDCARD {
        match families {
            Families::Own => socket.set_only_v6(true)?,
            Families::Both => socket.set_only_v6(false)?,
            Families::SystemDefault => {}
        }
    }

    socket.bind(&address.into())?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Chooses the address of the second socket. `needs_ipv6` may ask DNS, so it is called only if its
/// answer matters.
fn second_ip(main: IpAddr, needs_ipv6: impl FnOnce() -> bool) -> Option<IpAddr> {
    match main {
        IPV4_WILDCARD if needs_ipv6() => Some(IPV6_WILDCARD),
        IPV4_WILDCARD => Some(IPV6_LOOPBACK),
        _ => other_loopback(main),
    }
}

/// Returns `::1` for `127.0.0.1`, and the other way round. Several servers may share a port number
/// on other loopback addresses, such as `127.0.0.2`, so those have no counterpart.
fn other_loopback(ip: IpAddr) -> Option<IpAddr> {
    match ip {
        IPV4_LOOPBACK => Some(IPV6_LOOPBACK),
        IPV6_LOOPBACK => Some(IPV4_LOOPBACK),
        _ => None,
    }
}

/// Whether clients of this host can come only over IPv6, and from other machines.
fn is_remote_ipv6_host(host: &str) -> bool {
    let addresses = look_up(host.trim_matches(['[', ']']));
    let only_ipv6 = addresses.iter().all(|ip| ip.to_canonical().is_ipv6());
    only_ipv6 && addresses.iter().any(|ip| !ip.is_loopback())
}

/// Returns no addresses if the name has none, or if the name server is slow.
fn look_up(host: &str) -> Vec<IpAddr> {
    if let Ok(ip) = host.parse() {
        return vec![ip];
    }

    // The system's resolver cannot be interrupted, so its thread is left to finish alone.
    let (sender, receiver) = mpsc::channel();
    let name = host.to_owned();
    let resolve = move || {
        let found = (name.as_str(), 0).to_socket_addrs().into_iter().flatten();
        let _ = sender.send(found.map(|address| address.ip()).collect());
    };
    let started = thread::Builder::new().name("lookup".into()).spawn(resolve);
    let found = started
        .ok()
        .and_then(|_| receiver.recv_timeout(LOOKUP_TIMEOUT).ok());

    found.unwrap_or_else(|| {
        tracing::info!(
            host,
            "the advertised name was not resolved in time, so other machines reach the port only \
             over IPv4; if they need IPv6, listen on [::]"
        );
        Vec::new()
    })
}

fn report_missing_socket(address: SocketAddr, error: &io::Error) {
    if address.ip() == IPV6_WILDCARD {
        tracing::warn!(
            "the advertised name has only IPv6 addresses, but {address} cannot be bound: {error}"
        );
    } else if error.kind() == io::ErrorKind::AddrInUse {
        tracing::warn!(
            "another program listens on {address}, and clients of localhost:{} may reach it \
             instead of this server; stop that program, or choose another port",
            address.port()
        );
    } else {
        // The machine lacks this family, so none of its clients uses it.
        tracing::debug!(%address, %error, "the port has no second socket");
    }
}

async fn wait_for_client(socket: &Socket) -> io::Result<()> {
    // A listening socket is readable while a connection is pending. Tokio offers that test only for
    // streams.
    TcpStream::from_std(socket.try_clone()?.into())?
        .readable()
        .await
}

#[cfg(test)]
mod tests;
