//! One connection to one server. It speaks `OP_MSG`, with one request at a time.

use super::{Request, uri::split_address};
use crate::mongodb::bson::Document;
use connect_api::{Error, Result};
use std::io;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};

const OP_MSG: u32 = 2013;
const MAX_MESSAGE_BYTES: usize = 48_000_000;
/// The header, the flags, and the kind of the first section.
const PREFIX_BYTES: usize = 21;

trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    pub(super) address: String,
    /// The server's response to the handshake.
    pub(super) hello: Document,
}

impl Connection {
    pub(super) async fn open(address: &str, tls: Option<&TlsConnector>) -> io::Result<Self> {
        let (host, port) =
            split_address(address).ok_or_else(|| io::Error::other("the address is invalid"))?;
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match tls {
            Some(tls) => {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                Box::new(tls.connect(name, socket).await?)
            }
            None => Box::new(socket),
        };
        Ok(Self { stream, address: address.to_owned(), hello: Document::default() })
    }

    /// Returns the response, also if it reports an error.
    pub(super) async fn send(&mut self, request: &Request<'_>) -> Result<Document> {
        let response = self.exchange(&encode(request)?).await;
        let failed = |error: io::Error| {
            Error::retriable(format!("the connection to MongoDB at {} failed: {error}", self.address))
        };
        Document::decode_response(&response.map_err(failed)?)
    }

    async fn exchange(&mut self, message: &[u8]) -> io::Result<Vec<u8>> {
        self.stream.write_all(message).await?;
        self.stream.flush().await?;
        let mut prefix = [0_u8; PREFIX_BYTES];
        self.stream.read_exact(&mut prefix).await?;
        let word = |index: usize| u32::from_le_bytes(prefix.as_chunks::<4>().0[index]);
        let (length, checksum_bytes) = (word(0) as usize, if word(4) & 1 == 0 { 0 } else { 4 });
        if word(3) != OP_MSG || !(PREFIX_BYTES + 5..=MAX_MESSAGE_BYTES).contains(&length) {
            return Err(io::Error::other(
                "the response is not MongoDB's; check the port and the option `tls`",
            ));
        }
        let mut body = vec![0; length - PREFIX_BYTES];
        self.stream.read_exact(&mut body).await?;
        body.truncate(body.len() - checksum_bytes);
        Ok(body)
    }
}

fn encode(request: &Request<'_>) -> Result<Vec<u8>> {
    let mut message = [0, 1, 0, OP_MSG, 0].map(u32::to_le_bytes).concat();
    message.push(0);
    message.extend(request.command.encode()?);
    if let Some((name, documents)) = request.sequence {
        let size = 5 + name.len() + documents.iter().map(Vec::len).sum::<usize>();
        message.reserve(size + 1);
        message.push(1);
        message.extend_from_slice(&(size as u32).to_le_bytes());
        message.extend_from_slice(name.as_bytes());
        message.push(0);
        documents.iter().for_each(|document| message.extend_from_slice(document));
    }
    let length = message.len() as u32;
    message[..4].copy_from_slice(&length.to_le_bytes());
    Ok(message)
}
