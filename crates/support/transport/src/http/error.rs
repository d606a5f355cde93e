use super::Url;
use crate::{Chain, tls};
use std::{error::Error as StdError, io, iter};

/// Why a request has no usable response. It names the server's URL without the credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{url} {reason}")]
pub struct Error {
    kind: ErrorKind,
    url: String,
    reason: String,
}

/// How far a failed request got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The path or a header is invalid. Nothing was sent.
    InvalidRequest,
    /// No connection was established. Nothing was sent, so a retry is safe.
    Connect,
    /// A certificate cannot be read or is not accepted. A retry does not help.
    Tls,
    /// The connection broke, or the peer does not speak HTTP. The server may have carried out the
    /// request.
    NoResponse,
    /// The response was not complete in time. The server may have carried out the request.
    Timeout,
    /// The response is larger than
    /// [`Client::max_response_bytes`](super::Client::max_response_bytes).
    TooLarge,
    /// The server redirects to another URL, which the message names.
    Redirect,
}

impl Error {
    /// Returns how far the request got.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the base URL of the server, without credentials.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns what happened, as the rest of a sentence that begins with the URL: "cannot be
    /// reached: ...".
    pub fn reason(&self) -> &str {
        &self.reason
    }

    pub(super) fn new(kind: ErrorKind, url: &Url, reason: String) -> Self {
        Self {
            kind,
            url: url.to_string(),
            reason,
        }
    }

    pub(super) fn with_note(self, note: &str) -> Self {
        Self {
            reason: format!("{} ({note})", self.reason),
            ..self
        }
    }

    pub(super) fn from_tls(url: &Url, error: &tls::Error) -> Self {
        Self::new(
            ErrorKind::Tls,
            url,
            format!("cannot be reached with TLS: {}", Chain(error)),
        )
    }

    pub(super) fn from_reqwest(url: &Url, error: &reqwest::Error) -> Self {
        let authority = url.authority().into();
        let mut io_errors = causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>());
        if let Some(cause) =
            io_errors.find_map(|error| tls::Error::of(&authority, url.host(), error))
        {
            return Self::from_tls(url, &cause);
        }

        let cause = causes(error).last().unwrap_or(error);
        let is_not_http = cause
            .downcast_ref::<hyper::Error>()
            .is_some_and(hyper::Error::is_parse);
        let (kind, reason) = match error.is_connect() {
            true if error.is_timeout() => (
                ErrorKind::Connect,
                "cannot be reached: connecting timed out".to_owned(),
            ),
            true => (ErrorKind::Connect, format!("cannot be reached: {cause}")),
            false if is_not_http => (
                ErrorKind::NoResponse,
                format!("does not speak HTTP: {cause}"),
            ),
            false => (
                ErrorKind::NoResponse,
                format!("sent no complete response: {cause}"),
            ),
        };
        Self::new(kind, url, reason)
    }
}

/// Returns an error and its causes, including those that `io::Error::source` skips.
fn causes<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    iter::successors(Some(error), |&error| {
        match error.downcast_ref::<io::Error>() {
            Some(error) => error
                .get_ref()
                .map(|inner| inner as &(dyn StdError + 'static)),
            None => error.source(),
        }
    })
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match error.kind {
            ErrorKind::InvalidRequest => io::ErrorKind::InvalidInput,
            ErrorKind::Connect => io::ErrorKind::ConnectionRefused,
            ErrorKind::NoResponse => io::ErrorKind::UnexpectedEof,
            ErrorKind::Timeout => io::ErrorKind::TimedOut,
            ErrorKind::Tls | ErrorKind::TooLarge | ErrorKind::Redirect => {
                io::ErrorKind::InvalidData
            }
        };
        Self::new(kind, error)
    }
}
