//! One connection to one server. It speaks `OP_MSG`, with one request at a time.

use super::{Request, compression::Compressor, uri::split_address};
use crate::bson::Document;
use connect_api::{Error, Result};
use std::io;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};

const OP_COMPRESSED: u32 = 2012;
const OP_MSG: u32 = 2013;
const MAX_MESSAGE_BYTES: usize = 48_000_000;
const HEADER_BYTES: usize = 16;

trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    pub(super) address: String,
    /// The server's response to the handshake.
    pub(super) hello: Document,
    /// It is set after the login, which must not be compressed.
    pub(super) compressor: Option<Compressor>,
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
        Ok(Self {
            stream,
            address: address.to_owned(),
            hello: Document::default(),
            compressor: None,
        })
    }

    /// Returns the response, also if it reports an error.
    pub(super) async fn send(&mut self, request: &Request<'_>) -> Result<Document> {
        let response = self.exchange(encode(request)?).await;
        let failed = |error: io::Error| {
            Error::retriable(format!(
                "the connection to MongoDB at {} failed: {error}",
                self.address
            ))
        };
        let body = response.map_err(failed)?;
        // The flags and the kind of the section come first. The first flag announces a checksum.
        let checksum_bytes = body.first().map_or(0, |flags| usize::from(flags & 1) * 4);
        Document::decode_response(
            body.get(5..body.len().saturating_sub(checksum_bytes))
                .unwrap_or_default(),
        )
    }

    /// Returns the response without its header.
    async fn exchange(&mut self, mut message: Vec<u8>) -> io::Result<Vec<u8>> {
        if let Some(compressor) = self.compressor {
            message = compress(compressor, &message[HEADER_BYTES..])?;
        }
        let length = message.len() as u32;
        message[..4].copy_from_slice(&length.to_le_bytes());
        self.stream.write_all(&message).await?;
        self.stream.flush().await?;

        let mut header = [0_u8; HEADER_BYTES];
        self.stream.read_exact(&mut header).await?;
        let (
            Some(length @ HEADER_BYTES..=MAX_MESSAGE_BYTES),
            Some(code @ (OP_MSG | OP_COMPRESSED)),
        ) = (
            word(&header, 0).map(|length| length as usize),
            word(&header, 3),
        )
        else {
            return Err(other_protocol());
        };

        let mut body = vec![0; length - HEADER_BYTES];
        self.stream.read_exact(&mut body).await?;
        if code == OP_MSG {
            Ok(body)
        } else {
            decompress(self.compressor.ok_or_else(other_protocol)?, &body)
        }
    }
}

fn word(bytes: &[u8], index: usize) -> Option<u32> {
    bytes
        .as_chunks::<4>()
        .0
        .get(index)
        .copied()
        .map(u32::from_le_bytes)
}

fn other_protocol() -> io::Error {
    io::Error::other("the response is not MongoDB's; check the port and the option `tls`")
}

fn compress(compressor: Compressor, body: &[u8]) -> io::Result<Vec<u8>> {
    let mut message = [0, 1, 0, OP_COMPRESSED, OP_MSG, body.len() as u32]
        .map(u32::to_le_bytes)
        .concat();
    message.push(compressor as u8);
    message.extend(compressor.compress(body)?);
    Ok(message)
}

/// A response has the compressor of its request.
fn decompress(compressor: Compressor, body: &[u8]) -> io::Result<Vec<u8>> {
    let length = word(body, 1).unwrap_or(0) as usize;
    if word(body, 0) != Some(OP_MSG)
        || length > MAX_MESSAGE_BYTES
        || body.get(8) != Some(&(compressor as u8))
    {
        return Err(other_protocol());
    }
    let mut out = vec![0; length];
    compressor.decompress(&body[9..], &mut out)?;
    Ok(out)
}

/// Returns a message whose length is not filled in.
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
        documents
            .iter()
            .for_each(|document| message.extend_from_slice(document));
    }
    Ok(message)
}
