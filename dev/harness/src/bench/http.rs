//! An HTTP client that costs little, because it shares the machine with the server that it
//! measures.

use super::RUN_TIMEOUT;
use anyhow::{Result, ensure};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
};

/// A connection of HTTP/1.1 that stays open.
pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(super) fn open(port: u16) -> Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(RUN_TIMEOUT))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Returns the body of the response.
    pub(super) fn request(&mut self, method: &str, path: &str, body: &str) -> Result<String> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.0.get_mut().write_all(request.as_bytes())?;
        self.response()
    }

    fn response(&mut self) -> Result<String> {
        let mut length = None;
        while let Some(header) = Some(self.line()?.to_lowercase()).filter(|line| !line.is_empty()) {
            length = length.or(header
                .strip_prefix("content-length: ")
                .and_then(|length| length.parse().ok()));
        }

        let mut body = String::new();
        if let Some(length) = length {
            self.0.by_ref().take(length).read_to_string(&mut body)?;
            return Ok(body);
        }

        loop {
            let length = u64::from_str_radix(&self.line()?, 16)?;
            self.0.by_ref().take(length).read_to_string(&mut body)?;
            self.line()?;
            if length == 0 {
                return Ok(body);
            }
        }
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        ensure!(
            self.0.read_line(&mut line)? > 0,
            "the server has closed the connection"
        );
        Ok(line.trim_end().to_owned())
    }
}
