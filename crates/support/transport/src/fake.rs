//! A broker for tests. Its responses come from the test.
#![allow(clippy::unwrap_used, reason = "a failure here fails the test")]
use crate::Address;
use bytes::Bytes;
use protocol::{
    ApiKey, ApiVersionsResponse, ErrorCode, Response, api_versions::response::ApiVersion,
    encode_response, read_request_header,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use wire::Reader;

/// A request: its header and its body.
#[derive(Debug)]
pub struct ReceivedRequest {
    /// The type of the request.
    pub key: ApiKey,
    /// Its version.
    pub version: i16,
    /// Its correlation id.
    pub id: i32,
    /// What follows the header.
    pub body: Reader,
}

impl ReceivedRequest {
    /// Returns the frame of a response to this request.
    pub fn respond<R: Response>(&self, response: &R) -> Vec<u8> {
        encode_response(self.id, response, self.version)
            .unwrap()
            .concat()
    }

    /// Returns a response to ApiVersions with these requests, each from version 0.
    pub fn offer(&self, apis: &[(ApiKey, i16)]) -> Vec<u8> {
        let offer = |(key, max_version): &(ApiKey, i16)| ApiVersion {
            api_key: *key as i16,
            min_version: 0,
            max_version: *max_version,
        };
        let api_keys = apis.iter().map(offer).collect();
        self.respond(&ApiVersionsResponse {
            error_code: ErrorCode::NONE.0,
            api_keys,
            ..Default::default()
        })
    }
}

/// Listens, and calls `serve` for each connection.
pub async fn listen<F: Future<Output = ()> + Send + 'static>(
    host: &str,
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(socket));
        }
    });
    Address {
        host: host.to_owned(),
        port,
    }
}

/// Answers requests until `response` returns nothing.
pub async fn converse(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut response: impl FnMut(ReceivedRequest) -> Option<Vec<u8>>,
) {
    let mut length = [0; 4];
    while stream.read_exact(&mut length).await.is_ok() {
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut frame).await.unwrap();
        let mut body = Reader::new(Bytes::from(frame));
        let (key, header) = read_request_header(&mut body).unwrap();
        let requested = ReceivedRequest {
            key,
            version: header.request_api_version,
            id: header.correlation_id,
            body,
        };
        let Some(said) = response(requested) else {
            return;
        };
        if stream.write_all(&said).await.is_err() || stream.flush().await.is_err() {
            return;
        }
    }
}
