//! A connection of another protocol than HTTP, with the TLS and the login of an HTTP port. One
//! thread reads and writes it.
use super::socket::KEEPALIVE;
use crate::{Caller, Credentials, Denial, Security, StatusCode, access::Origin};
use parking_lot::Mutex;
use rustls::{ServerConnection, Stream};
use socket2::SockRef;
use std::{
    collections::VecDeque,
    io::{self, ErrorKind, Read, Write},
    net::{Shutdown, SocketAddr, TcpStream},
    sync::Arc,
    time::Duration,
};
use transport::tls::Certificate;

const MAX_READ_AHEAD_BYTES: usize = 64 << 10;

/// The socket of a [`BlockingConnection`].
#[derive(Debug)]
pub struct BlockingSocket {
    stream: TcpStream,
    /// What [`Self::is_closed`] has read.
    read_ahead: Mutex<VecDeque<u8>>,
}

impl BlockingSocket {
    /// Whether the client has left. Only the connection's own thread may ask.
    pub fn is_closed(&self) -> bool {
        let mut ahead = self.read_ahead.lock();
        let mut limited = (&self.stream).take((MAX_READ_AHEAD_BYTES - ahead.len()) as u64);
        let read = self
            .stream
            .set_nonblocking(true)
            .and_then(|()| io::copy(&mut limited, &mut *ahead));
        let has_ended = read.map_or_else(
            |error| error.kind() != ErrorKind::WouldBlock,
            |_| limited.limit() > 0,
        );
        self.stream.set_nonblocking(false).is_err() || has_ended
    }

    /// Ends the reads or writes of the connection's thread.
    pub fn shut_down(&self, how: Shutdown) {
        // It fails only if the connection has ended.
        let _ = self.stream.shutdown(how);
    }
}

impl Read for &BlockingSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut ahead = self.read_ahead.lock();
        if ahead.is_empty() {
            (&self.stream).read(buffer)
        } else {
            ahead.read(buffer)
        }
    }
}

impl Write for &BlockingSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&self.stream).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A connection that begins in plain text, and may change to TLS.
#[derive(Debug)]
pub struct BlockingConnection {
    socket: Arc<BlockingSocket>,
    tls: Option<Box<ServerConnection>>,
    security: Security,
    port: &'static str,
    peer: SocketAddr,
    read_timeout: Option<Duration>,
}

impl BlockingConnection {
    /// Takes an accepted connection. `port` is the name in the audit log.
    pub fn new(
        stream: TcpStream,
        security: Security,
        port: &'static str,
        write_timeout: Duration,
    ) -> io::Result<Self> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(write_timeout))?;
        SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)?;

        let peer = stream.peer_addr()?;
        let socket = Arc::new(BlockingSocket {
            stream,
            read_ahead: Mutex::default(),
        });
        Ok(Self {
            socket,
            tls: None,
            security,
            port,
            peer,
            read_timeout: None,
        })
    }

    /// Judges the client by the address that an [`Acceptor`](crate::Acceptor) gave for it.
    #[must_use]
    pub fn with_peer(self, peer: SocketAddr) -> Self {
        Self { peer, ..self }
    }

    /// Returns the socket.
    pub fn socket(&self) -> &Arc<BlockingSocket> {
        &self.socket
    }

    /// Whether the port has TLS, and this connection does not use it yet.
    pub fn lacks_tls(&self) -> bool {
        self.security.tls.is_some() && self.tls.is_none()
    }

    /// Waits for the first byte, and returns whether it begins a handshake that the port can take.
    pub fn begins_with_tls(&self) -> bool {
        let mut first = [0];
        self.lacks_tls()
            && self.socket.stream.peek(&mut first).is_ok()
            && first == [super::tls::HANDSHAKE]
    }

    /// Does the TLS handshake. `protocol` is the name for ALPN.
    pub fn start_tls(&mut self, protocol: &str) -> io::Result<()> {
        let mut config = self
            .security
            .tls
            .as_ref()
            .ok_or(ErrorKind::Unsupported)?
            .blocking_config();
        config.alpn_protocols = vec![protocol.into()];
        let tls = self.tls.insert(Box::new(
            ServerConnection::new(Arc::new(config)).map_err(io::Error::other)?,
        ));
        tls.complete_io(&mut &*self.socket).map(drop)
    }

    /// Waits for bytes, and returns their number. That is 0 after the timeout or a signal. The end
    /// of the input is an error.
    pub fn receive(&mut self, buffer: &mut [u8], timeout: Option<Duration>) -> io::Result<usize> {
        if std::mem::replace(&mut self.read_timeout, timeout) != timeout {
            self.socket.stream.set_read_timeout(timeout)?;
        }
        let read = match &mut self.tls {
            Some(tls) => Stream::new(&mut **tls, &mut &*self.socket).read(buffer),
            None => (&*self.socket).read(buffer),
        };

        match read {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
                ) =>
            {
                Ok(0)
            }
            read => read,
        }
    }

    /// Writes all bytes. After an error, the socket is closed.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let send = |to: &mut dyn Write| to.write_all(bytes).and_then(|()| to.flush());
        let sent = match &mut self.tls {
            Some(tls) => send(&mut Stream::new(&mut **tls, &mut &*self.socket)),
            None => send(&mut &*self.socket),
        };
        sent.inspect_err(|_| self.socket.shut_down(Shutdown::Both))
    }

    /// Ends the connection in good order.
    pub fn close(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            // The client may have left.
            let _ = tls.write_tls(&mut &*self.socket);
        }
        self.socket.shut_down(Shutdown::Write);
    }

    /// Returns the user of the client's certificate, if the port takes certificates as users.
    pub fn certificate_user(&self) -> Result<Option<Credentials>, Denial> {
        let certificate = self
            .tls
            .as_ref()
            .and_then(|tls| Certificate::parse(tls.peer_certificates()?.first()?));
        self.security.login.as_ref().map_or(Ok(None), |login| {
            login.credentials(None, certificate.as_ref())
        })
    }

    /// Returns the caller of one request. `call` names the request in the audit log.
    pub fn caller(&self, credentials: Option<&Credentials>, call: &str) -> Caller {
        let Some(login) = &self.security.login else {
            return Caller::unrestricted();
        };
        let origin = Origin {
            address: self.peer.ip().to_canonical(),
            port: self.port,
        };
        Caller::new(login.clone(), credentials.cloned(), origin, call.to_owned())
    }
}

/// What an HTTP port does by itself for each request.
impl Caller {
    /// Returns why the request was denied, if it was, and tells the audit log.
    pub fn report_denial(&self) -> Option<Denial> {
        self.denial().inspect(|denial| match denial.status() {
            StatusCode::FORBIDDEN => self.audit_denial(denial.cause()),
            status if status.is_server_error() => {
                tracing::warn!("cannot check {self}: {}", denial.cause());
            }
            _ => {}
        })
    }

    /// Tells the audit log that the request was interrupted, so that its change may or may not have
    /// happened.
    pub fn report_interruption(&self) {
        self.audit_end(false);
    }
}
