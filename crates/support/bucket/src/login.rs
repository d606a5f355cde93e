//! What the logins share: requests to services that issue tokens, and files with tokens.

use crate::{
    Error, ErrorKind, Result,
    error::{element, excerpt, is_throttling, xml_reason},
};
use serde_json::Value;
use std::{fs::File, io::Read, time::Duration};
use transport::http::{self, Client, Method, Request, Response, Url};

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Returns a client for a service on this machine. It uses no proxy, and gives up soon where there
/// is no such service.
pub(crate) fn local_client() -> Client {
    let mut client = Client::new();
    (client.connect_timeout, client.timeout) =
        (Duration::from_secs(2), Some(Duration::from_secs(5)));
    client
}

pub(crate) fn request(client: &Client, method: Method, url: &str) -> Result<Request> {
    let (server, path) = Url::parse_resource(url)
        .map_err(|error| Error::refused(format!("`{url}` is no URL: {error}")))?;
    Ok(client.request(method, &server, &path))
}

/// Returns the body of a successful response.
pub(crate) async fn send(request: Request) -> Result<String> {
    body_of(&exchange(request).await?)
}

fn kind(is_outage: bool) -> ErrorKind {
    if is_outage {
        ErrorKind::Unavailable
    } else {
        ErrorKind::Refused
    }
}

/// Returns the response, whatever its status.
pub(crate) async fn exchange(request: Request) -> Result<Response> {
    request.send().await.map_err(|error| {
        use http::ErrorKind::{Connect, NoResponse, Timeout};
        Error::new(
            kind(matches!(error.kind(), Connect | NoResponse | Timeout)),
            error.to_string(),
        )
    })
}

/// Fails with the service's reason unless the response is a success.
pub(crate) fn body_of(response: &Response) -> Result<String> {
    let status = response.status.as_u16();
    let text = response.text();
    if response.status.is_success() {
        return Ok(text);
    }

    let is_outage = matches!(status, 408 | 429 | 500..)
        || element(&text, "Code")
            .is_some_and(|code| is_throttling(code) || code == "IDPCommunicationError");
    let body = json(&text);
    let message = ["/error/message", "/error_description", "/error"]
        .iter()
        .find_map(|place| body.pointer(place)?.as_str());
    let reason = xml_reason(&text).unwrap_or_else(|| excerpt(message.unwrap_or(&text)));
    Err(Error::new(kind(is_outage), format!("{status} {reason}")))
}

/// Parses JSON. Anything else is null, which lacks every member.
pub(crate) fn json(text: &str) -> Value {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
}

/// Reads a small file. Tokens in files are rotated, so they are read for each login.
pub(crate) fn read_file(path: &str) -> Result<String> {
    let text = File::open(path)
        .and_then(|file| base::text::read(file.take(MAX_FILE_BYTES)))
        .map_err(|error| Error::refused(format!("{path} cannot be read: {error}")))?;
    Ok(text.trim().to_owned())
}

/// Returns a part of a login that goes into a header. The library panics at one with other
/// characters.
pub(crate) fn header_text(name: &str, value: Option<&str>) -> Result<String> {
    let value = value
        .map(str::trim)
        .filter(|value| !value.is_empty() && !value.contains(char::is_control));
    value
        .map(str::to_owned)
        .ok_or_else(|| Error::refused(format!("`{name}` is missing or has a control character")))
}

/// Converts a time of RFC 3339 to milliseconds since 1970.
pub(crate) fn expiry_ms(text: Option<&str>) -> Result<i64> {
    let time = text.and_then(|text| text.parse::<jiff::Timestamp>().ok());
    time.map(jiff::Timestamp::as_millisecond)
        .ok_or_else(|| Error::refused("the response has no time of expiry"))
}
