use super::{Error, ErrorKind, Url};
use bytes::{Bytes, BytesMut};
use reqwest::{StatusCode, header::HeaderMap};
use std::{fmt, mem};

/// A complete response.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Response {
    /// The status, which may be that of an error.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

impl Response {
    /// Returns the first value of a header, if it is ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the body as text. Invalid UTF-8 becomes U+FFFD.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

/// A response whose body arrives as long as the server sends it. Dropping it closes the connection.
pub struct StreamingResponse {
    response: Box<reqwest::Response>,
    url: Url,
    max_bytes: usize,
    /// Received, and not yet returned.
    buffer: BytesMut,
}

impl fmt::Debug for StreamingResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamingResponse")
            .field("url", &self.url)
            .field("status", &self.status())
            .finish()
    }
}

impl StreamingResponse {
    pub(super) fn new(response: reqwest::Response, url: Url, max_bytes: usize) -> Self {
        Self {
            response: Box::new(response),
            url,
            max_bytes,
            buffer: BytesMut::new(),
        }
    }

    /// Returns the status, which may be that of an error.
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the next line without trailing white space, or `None` at the end of the body. It is
    /// cancel safe.
    pub async fn line(&mut self) -> Result<Option<String>, Error> {
        let mut searched = 0;
        let length = loop {
            if let Some(index) = self.buffer[searched..]
                .iter()
                .position(|&byte| byte == b'\n')
            {
                self.check_size(searched + index)?;
                break searched + index + 1;
            }
            searched = self.buffer.len();
            self.check_size(searched)?;
            if !self.receive().await? {
                break searched;
            }
        };

        let line = self.buffer.split_to(length);
        Ok((length > 0).then(|| String::from_utf8_lossy(&line).trim_end().to_owned()))
    }

    /// Waits for more of the body, and returns `false` at its end. It is cancel safe.
    pub async fn has_more(&mut self) -> Result<bool, Error> {
        while self.buffer.is_empty() && self.receive().await? {}
        Ok(!self.buffer.is_empty())
    }

    /// Returns the rest of the body as text.
    pub async fn text(self) -> Result<String, Error> {
        Ok(self.finish().await?.text())
    }

    pub(super) async fn finish(mut self) -> Result<Response, Error> {
        while self.receive().await? {
            self.check_size(self.buffer.len())?;
        }
        let headers = mem::take(self.response.headers_mut());
        Ok(Response {
            status: self.status(),
            headers,
            body: self.buffer.freeze(),
        })
    }

    /// Appends the next chunk to the buffer. Returns `false` at the end of the body.
    async fn receive(&mut self) -> Result<bool, Error> {
        let chunk = self
            .response
            .chunk()
            .await
            .map_err(|error| Error::from_reqwest(&self.url, &error))?;
        Ok(chunk
            .map(|chunk| self.buffer.extend_from_slice(&chunk))
            .is_some())
    }

    fn check_size(&self, bytes: usize) -> Result<(), Error> {
        if bytes <= self.max_bytes {
            return Ok(());
        }
        let reason = format!("sent a response of more than {} bytes", self.max_bytes);
        Err(Error::new(ErrorKind::TooLarge, &self.url, reason))
    }
}
