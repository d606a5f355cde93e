//! What the connectors for HTTP services share: the meaning of a status, and values as JSON.

pub mod choice;
pub mod endpoint;
pub mod json;

use connect_api::{Error, Result, connector::Finding};
use std::time::Duration;
use web::{ErrorKind, Request, Response, StatusCode};

/// Maximum number of characters of a response that an error shows.
const MAX_SHOWN: usize = 500;

/// Sends a request to `service`. An outage is a retriable error, and every other status is
/// returned.
pub async fn send(service: &str, request: Request) -> Result<Response> {
    unless_outage(service, attempt(service, request).await?)
}

/// Sends a request to `service`, and returns any response.
pub async fn attempt(service: &str, request: Request) -> Result<Response> {
    request
        .send()
        .await
        .map_err(|error| failure(service, &error))
}

/// Returns the error of a request that got no response.
pub fn failure(service: &str, error: &web::Error) -> Error {
    let message = format!("{service} at {} {}", error.url(), error.reason());
    match error.kind() {
        ErrorKind::InvalidRequest | ErrorKind::Tls | ErrorKind::Redirect => Error::new(message),
        _ => Error::retriable(message),
    }
}

/// Turns the response of a service that is down or overloaded into a retriable error.
pub fn unless_outage(service: &str, response: Response) -> Result<Response> {
    let is_outage = response.status.is_server_error()
        || matches!(
            response.status,
            StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
        );
    if is_outage {
        let error = Error::retriable(format!("{service} is unavailable: {}", describe(&response)));
        return Err(error.retry_after(
            response
                .header("Retry-After")
                .and_then(retry_after)
                .unwrap_or_default(),
        ));
    }
    Ok(response)
}

/// Reads a number of seconds or a date.
fn retry_after(text: &str) -> Option<Duration> {
    let until_date = || {
        jiff::fmt::rfc2822::parse(text)
            .ok()?
            .timestamp()
            .duration_since(jiff::Timestamp::now())
            .try_into()
            .ok()
    };
    text.trim()
        .parse()
        .ok()
        .map(Duration::from_secs)
        .or_else(until_date)
}

/// Returns the status of a response and the message in its body.
pub fn describe(response: &Response) -> String {
    let body = body(response);
    let places = [
        "/error/message",
        "/error/reason",
        "/error_description",
        "/message",
        "/error",
    ];
    let message = places
        .iter()
        .find_map(|place| body.pointer(place)?.as_str());
    let message = message.map_or_else(|| response.text(), str::to_owned);
    let message: String = message.trim().chars().take(MAX_SHOWN).collect();
    format!("{} {message}", response.status.as_u16())
}

/// Returns the JSON in a response, or null if it has none.
pub fn body(response: &Response) -> serde_json::Value {
    serde_json::from_slice(&response.body).unwrap_or_default()
}

/// Returns an error about a setting. `message` is the rest of a sentence that begins with its key.
pub fn refusal(key: &str, message: impl Into<String>) -> Error {
    Finding::new(key, message).into()
}

/// Returns how many of these sizes go into one request of at most `max_bytes`. The first always
/// does.
pub fn leading(sizes: impl Iterator<Item = usize>, max_bytes: usize) -> usize {
    let mut total = 0;
    sizes
        .take_while(|size| {
            let is_first = total == 0;
            total += size;
            is_first || total <= max_bytes
        })
        .count()
}
