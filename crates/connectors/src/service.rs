//! What the connectors for HTTP services share: the meaning of a status, signed tokens, and values as JSON.

pub(crate) mod choice;
pub(crate) mod endpoint;
pub(crate) mod json;

use connect_api::{Error, Result, connector::Finding};
use std::time::{Duration, Instant};
use web::{ErrorKind, Request, Response, StatusCode};

/// Maximum number of characters of a response that an error shows.
const MAX_SHOWN: usize = 500;
/// How long a signed token is valid. Google and Snowflake allow one hour, by their own clocks.
pub(crate) const JWT_LIFETIME: Duration = Duration::from_secs(55 * 60);

/// Sends a request to `service`. An outage is a retriable error, and every other status is returned.
pub(crate) async fn send(service: &str, request: Request) -> Result<Response> {
    let response = request.send().await.map_err(|error| {
        let message = format!("{service} at {} {}", error.url(), error.reason());
        match error.kind() {
            ErrorKind::InvalidRequest | ErrorKind::Tls | ErrorKind::Redirect => Error::new(message),
            _ => Error::retriable(message),
        }
    })?;
    let is_outage = response.status.is_server_error()
        || matches!(response.status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    if is_outage {
        return Err(Error::retriable(format!("{service} is unavailable: {}", describe(&response))));
    }
    Ok(response)
}

/// Returns the status of a response and the message in its body.
pub(crate) fn describe(response: &Response) -> String {
    let body = body(response);
    let places = ["/error/message", "/error/reason", "/error_description", "/message", "/error"];
    let message = places.iter().find_map(|place| body.pointer(place)?.as_str());
    let message = message.map_or_else(|| response.text(), str::to_owned);
    let message: String = message.trim().chars().take(MAX_SHOWN).collect();
    format!("{} {message}", response.status.as_u16())
}

/// Returns the JSON in a response, or null if it has none.
pub(crate) fn body(response: &Response) -> serde_json::Value {
    serde_json::from_slice(&response.body).unwrap_or_default()
}

/// Makes a request for an access token (RFC 7523), with one more parameter.
pub(crate) fn jwt_bearer_grant(request: Request, name: &str, value: &str) -> Request {
    request.form(&[("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"), (name, value)])
}

/// Returns an error about a setting. `message` is the rest of a sentence that begins with its key.
pub(crate) fn refusal(key: &str, message: impl Into<String>) -> Error {
    Finding::new(key, message).into()
}

/// An access token, which is renewed before it expires.
#[derive(Default)]
pub(crate) struct CachedToken(Option<(String, Instant)>);

impl CachedToken {
    pub(crate) fn get(&self) -> Option<String> {
        self.0.as_ref().filter(|(_, renew_at)| Instant::now() < *renew_at).map(|(token, _)| token.clone())
    }

    /// Keeps a token for half of its lifetime, and returns it.
    pub(crate) fn set(&mut self, token: String, lifetime: Duration) -> String {
        self.0 = Some((token.clone(), Instant::now() + lifetime.min(JWT_LIFETIME) / 2));
        token
    }

    pub(crate) fn clear(&mut self) {
        self.0 = None;
    }
}

/// Returns how many of these sizes go into one request of at most `max_bytes`. The first always does.
pub(crate) fn leading(sizes: impl Iterator<Item = usize>, max_bytes: usize) -> usize {
    let mut total = 0;
    sizes
        .take_while(|size| {
            let is_first = total == 0;
            total += size;
            is_first || total <= max_bytes
        })
        .count()
}
