//! Sends plain HTTP requests to a SQL server. It is a thin layer over the client of the crate
//! `mainstem-web`.
use std::io;
use web::{Client, Method, StreamingResponse, Url};

/// A response whose body is read as the server sends it.
#[derive(Debug)]
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    body: StreamingResponse,
}

/// Returns `HOST:PORT` of a URL such as `http://HOST:PORT/`, or why it has none.
pub fn host_of(url: &str, default_port: u16) -> Result<String, &'static str> {
    let url = Url::parse_with_default_port(url, default_port).map_err(|error| error.reason())?;
    if url.is_https() || url.credentials().is_some() || !url.path().is_empty() {
        return Err("expected an `http://` URL without a user or a path");
    }
    Ok(url.authority())
}

/// Sends a request to `HOST:PORT`, and returns when the headers of the response have arrived. A
/// body is JSON.
pub async fn send(
    host: &str,
    method: &str,
    path: &str,
    body: Option<&str>,
) -> io::Result<Response> {
    let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidInput, reason);
    let url = Url::parse_with_default_port(host, 80).map_err(|error| invalid(error.to_string()))?;
    let method = method
        .parse::<Method>()
        .map_err(|error| invalid(error.to_string()))?;
    let mut client = Client::new();

    // An ASSERT statement can wait for any time.
    client.timeout = None;
    let mut request = client.request(method, &url, path);
    if let Some(body) = body {
        request = request.json(body.to_owned());
    }

    let body = request.stream().await?;
    Ok(Response {
        status: body.status().as_u16(),
        body,
    })
}

impl Response {
    /// Whether the status code is 2xx.
    pub fn is_good(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns the next line of the body. This is cancel safe.
    pub async fn line(&mut self) -> io::Result<Option<String>> {
        Ok(self.body.line().await?)
    }

    /// Waits for more of the body, and returns false at its end. This is cancel safe.
    pub async fn has_more(&mut self) -> io::Result<bool> {
        Ok(self.body.has_more().await?)
    }

    /// Returns the rest of the body.
    pub async fn text(self) -> io::Result<String> {
        Ok(self.body.text().await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (url, expected) in [
            ("http://host:1/", Some("host:1")),
            ("host", Some("host:8088")),
            ("http://[::1]:8088", Some("[::1]:8088")),
            ("https://host", None),
            ("http://", None),
            ("http://user:pass@host", None),
        ] {
            assert_eq!(host_of(url, 8088).ok().as_deref(), expected, "{url}");
        }
    }
}
