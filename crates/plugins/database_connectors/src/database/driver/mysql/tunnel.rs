//! Carries the connection of `mysql_async` through our own TLS.
//!
//! That crate has no way to set a verifier. It refuses certificates of version 1 even unchecked,
//! and cannot check an issuer without the host name, so it cannot verify the certificate that MySQL
//! generates for itself. Here it connects to a Unix socket of this process instead. The tunnel adds
//! the request for TLS to the handshake, and corrects the numbers of the packets until the login
//! has ended.

use super::super::{
    dial,
    tls::{Stream, Tls},
};
use host::network::{PrivateListener, PrivateStream};
use std::io;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy_bidirectional},
    net::TcpStream,
};

/// The flag `CLIENT_SSL` in the second byte of the capabilities.
const SSL: u8 = 0x08;
/// The request for TLS is this beginning of the response to the greeting.
const SSL_REQUEST_BYTES: usize = 32;
const OK: u8 = 0x00;
const ERROR: u8 = 0xff;
/// `caching_sha2_password` knows the password. The server goes on without a response.
const FAST_AUTHENTICATION: &[u8] = &[0x01, 0x03];
const UNSUPPORTED: &str = "TLS to MySQL and MariaDB is not supported on Windows; run the worker on Linux or macOS, or \
     set the SSL mode to disabled";

/// A connection to a server that offers TLS, or that has refused it at once.
pub(super) struct Tunnel {
    server: TcpStream,
    greeting: Vec<u8>,
    listener: PrivateListener,
}

impl Tunnel {
    /// Returns `None` if the server has no TLS.
    pub(super) async fn open(host: &(String, u16)) -> io::Result<Option<Self>> {
        let mut server = dial(host).await?;
        let (_, greeting) = read(&mut server).await?;

        // The capabilities follow the version, the id of the connection, and nine bytes of the
        // nonce.
        let capabilities = greeting
            .iter()
            .position(|byte| *byte == 0)
            .and_then(|end| greeting.get(end + 15));
        if greeting.first() != Some(&ERROR) && capabilities.is_none_or(|byte| byte & SSL == 0) {
            return Ok(None);
        }

        let name = format!("mainstem-{:016x}", rand::random::<u64>());
        let listener = PrivateListener::bind(&name).map_err(|error| match error.kind() {
            io::ErrorKind::Unsupported => io::Error::other(UNSUPPORTED),
            _ => error,
        })?;
        Ok(Some(Self {
            server,
            greeting,
            listener,
        }))
    }

    /// Returns the socket for the client.
    pub(super) fn socket(&self) -> String {
        self.listener.path().to_string_lossy().into_owned()
    }

    /// Returns when the client has logged in or was refused. The rest of the connection is copied
    /// in the background.
    pub(super) async fn run(self, host: &str, tls: &Tls) -> io::Result<()> {
        let Self {
            mut server,
            greeting,
            listener,
        } = self;
        let mut client = listener.accept().await?;
        drop(listener);
        write(&mut client, 0, &greeting).await?;
        if greeting.first() == Some(&ERROR) {
            return Ok(());
        }

        let (_, mut response) = read(&mut client).await?;
        let request = response
            .get_mut(..SSL_REQUEST_BYTES)
            .ok_or(io::ErrorKind::InvalidData)?;
        request[1] |= SSL;
        write(&mut server, 1, request).await?;

        let (mut server, _) = tls.connect(host, server).await?;
        write(&mut server, 2, &response).await?;
        authenticate(&mut client, &mut server).await?;
        tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        Ok(())
    }
}

/// The server has seen one packet more than the client has sent.
async fn authenticate(client: &mut PrivateStream, server: &mut Stream) -> io::Result<()> {
    loop {
        let (number, packet) = read(server).await?;
        write(client, number.wrapping_sub(1), &packet).await?;
        if matches!(packet.first(), Some(&(OK | ERROR))) {
            return Ok(());
        }
        if packet != FAST_AUTHENTICATION {
            let (number, packet) = read(client).await?;
            write(server, number.wrapping_add(1), &packet).await?;
        }
    }
}

/// Returns the number of a packet and its payload.
async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let [low, middle, high, number] = from.read_u32_le().await?.to_le_bytes();
    if high != 0 {
        return Err(io::Error::other(
            "the server does not speak MySQL's protocol",
        ));
    }
    let mut payload = vec![0; u16::from_le_bytes([low, middle]).into()];
    from.read_exact(&mut payload).await?;
    Ok((number, payload))
}

async fn write(to: &mut (impl AsyncWrite + Unpin), number: u8, payload: &[u8]) -> io::Result<()> {
    let [low, middle, high, ..] = payload.len().to_le_bytes();
    to.write_all(&[&[low, middle, high, number], payload].concat())
        .await?;
    to.flush().await
}
