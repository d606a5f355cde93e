//! Carries the connection of `mysql_async` through our own TLS.
//!
//! That crate has no way to set a verifier. It refuses certificates of version 1 even unchecked, and cannot check an issuer without the host
//! name, so it cannot verify the certificate that MySQL generates for itself. Here it connects to a Unix socket of this process instead.
//! The tunnel adds the request for TLS to the handshake, and corrects the numbers of the packets until the login has ended.

use super::super::{
    dial,
    tls::{Stream, Tls},
};
use std::{io, path::PathBuf};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy_bidirectional},
    net::{TcpStream, UnixListener, UnixStream},
};

/// The flag `CLIENT_SSL` in the second byte of the capabilities.
const SSL: u8 = 0x08;
/// The request for TLS is this beginning of the response to the greeting.
const SSL_REQUEST_BYTES: usize = 32;
const OK: u8 = 0x00;
const ERROR: u8 = 0xff;
/// `caching_sha2_password` knows the password. The server goes on without a response.
const FAST_AUTHENTICATION: &[u8] = &[0x01, 0x03];

/// A connection to a server that offers TLS, or that has refused it at once.
pub(super) struct Tunnel {
    server: TcpStream,
    greeting: Vec<u8>,
    listener: Listener,
}

struct Listener(UnixListener, PathBuf);

impl Drop for Listener {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.1);
    }
}

impl Tunnel {
    /// Returns `None` if the server has no TLS.
    pub(super) async fn open(host: &(String, u16)) -> io::Result<Option<Self>> {
        let mut server = dial(host).await?;
        let (_, greeting) = read(&mut server).await?;
        // The capabilities follow the version, the id of the connection, and nine bytes of the nonce.
        let capabilities = greeting.iter().position(|byte| *byte == 0).and_then(|end| greeting.get(end + 15));
        if greeting.first() != Some(&ERROR) && capabilities.is_none_or(|byte| byte & SSL == 0) {
            return Ok(None);
        }
        let name = format!("mainstem-{:016x}", rand::random::<u64>());
        // Linux has sockets without a file, so that no folder must be writable.
        let path = if cfg!(target_os = "linux") {
            format!("\0{name}").into()
        } else {
            std::env::temp_dir().join(name)
        };
        Ok(Some(Self { server, greeting, listener: Listener(UnixListener::bind(&path)?, path) }))
    }

    /// Returns the socket for the client.
    pub(super) fn socket(&self) -> String {
        self.listener.1.to_string_lossy().into_owned()
    }

    /// Returns when the client has logged in or was refused. The rest of the connection is copied in the background.
    pub(super) async fn run(self, host: &str, tls: &Tls) -> io::Result<()> {
        let Self { mut server, greeting, listener } = self;
        let mut client = listener.accept_own().await?;
        drop(listener);
        write(&mut client, 0, &greeting).await?;
        if greeting.first() == Some(&ERROR) {
            return Ok(());
        }
        let (_, mut response) = read(&mut client).await?;
        let request = response.get_mut(..SSL_REQUEST_BYTES).ok_or(io::ErrorKind::InvalidData)?;
        request[1] |= SSL;
        write(&mut server, 1, request).await?;
        let mut server = tls.connect(host, server).await?;
        write(&mut server, 2, &response).await?;
        authenticate(&mut client, &mut server).await?;
        tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        Ok(())
    }
}

impl Listener {
    async fn accept_own(&self) -> io::Result<UnixStream> {
        loop {
            let (client, _) = self.0.accept().await?;
            if client.peer_cred()?.pid() == Some(std::process::id().cast_signed()) {
                return Ok(client);
            }
        }
    }
}

/// The server has seen one packet more than the client has sent.
async fn authenticate(client: &mut UnixStream, server: &mut Stream) -> io::Result<()> {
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
        return Err(io::Error::other("the server does not speak MySQL's protocol"));
    }
    let mut payload = vec![0; u16::from_le_bytes([low, middle]).into()];
    from.read_exact(&mut payload).await?;
    Ok((number, payload))
}

async fn write(to: &mut (impl AsyncWrite + Unpin), number: u8, payload: &[u8]) -> io::Result<()> {
    let [low, middle, high, ..] = payload.len().to_le_bytes();
    to.write_all(&[&[low, middle, high, number], payload].concat()).await?;
    to.flush().await
}
