//! Reads request bodies within a size limit, a timeout, and the memory budget.
//!
//! Memory is reserved as the bytes arrive, so a large `Content-Length` alone costs nothing. It is
//! given back when the handler drops the body.

use super::{
    ServerOptions,
    capacity::{ActiveRequest, Priority, Reservation},
    connection::{Connection, Refusal},
    log::Event,
    shares::Holder,
};
use axum::{
    body::Body,
    extract::{FromRequest, Request},
    http::StatusCode,
};
use bytes::{Buf, Bytes};
use http_body_util::BodyExt;
use hyper::body::Body as _;
use std::{
    fmt, mem,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::time::{self, Instant};

/// The body timeout starts again after each step of this size.
const STEP_BYTES: usize = 256 << 10;

/// Maximum size of a body that may use the end of the budget, and of an unfinished line that has no
/// timeout.
const SMALL_BYTES: usize = 64 << 10;

/// Why the body of a request cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BodyError {
    /// The body is larger than this number of bytes.
    #[error("the request body is larger than the maximum of {0} bytes")]
    TooLarge(usize),
    /// A line is longer than this number of bytes.
    #[error("a line is longer than {0} bytes")]
    LineTooLong(usize),
    /// The body stalled for this time.
    #[error("the request body arrived too slowly: the timeout is {0:?} for each 256 KiB")]
    Timeout(Duration),
    /// Other requests occupy the memory budget, or the caller's share of it.
    #[error("the server has no memory left for request bodies; try again later")]
    BudgetExhausted,
    /// The connection broke, or the body's framing is invalid.
    #[error("the request body is incomplete: {0}")]
    Incomplete(String),
}

impl BodyError {
    /// Returns the status for a response.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::TooLarge(_) | Self::LineTooLong(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Timeout(_) => StatusCode::REQUEST_TIMEOUT,
            Self::BudgetExhausted => StatusCode::SERVICE_UNAVAILABLE,
            Self::Incomplete(_) => StatusCode::BAD_REQUEST,
        }
    }
}

impl From<BodyError> for Refusal {
    fn from(error: BodyError) -> Self {
        Self {
            status: error.status(),
            message: error.to_string(),
        }
    }
}

/// Reads a whole body. It counts against the budget until the last clone of the result is dropped.
pub(super) async fn read(
    mut body: Body,
    path: &str,
    options: &ServerOptions,
    request: &ActiveRequest,
    holder: &Holder,
) -> Result<Bytes, BodyError> {
    let upload = options
        .uploads
        .filter(|(prefix, _)| path.starts_with(prefix));
    let limit = upload.map_or(options.max_body_bytes, |(_, bytes)| bytes);
    let too_large = || BodyError::TooLarge(limit);
    let max_bytes = match body.size_hint().exact() {
        Some(length) if length > limit as u64 => return Err(too_large()),
        Some(length) => length as usize,
        None => limit,
    };
    let mut buffer = Buffer::new(options, holder);

    while let Some(chunk) = buffer.within_timeout(next_chunk(&mut body)).await? {
        let length = buffer.bytes.len() + chunk.len();
        if length > max_bytes {
            return Err(too_large());
        }
        buffer.append(&chunk, max_bytes, priority(length))?;
        request.record_progress();
    }
    Ok(Bytes::from_owner(buffer))
}

pub(super) fn priority(length: usize) -> Priority {
    if length <= SMALL_BYTES {
        Priority::High
    } else {
        Priority::Normal
    }
}

async fn next_chunk(body: &mut Body) -> Result<Option<Bytes>, BodyError> {
    let frame = body
        .frame()
        .await
        .transpose()
        .map_err(|error| BodyError::Incomplete(error.to_string()))?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// Bytes that count against the budget, and the deadline for more of them.
struct Buffer {
    bytes: Vec<u8>,
    reservation: Reservation,
    timeout: Duration,
    step_started: Instant,
}

impl Buffer {
    fn new(options: &ServerOptions, holder: &Holder) -> Self {
        let reservation = options.capacity.reservation(holder.clone());
        Self {
            bytes: Vec::new(),
            reservation,
            timeout: options.body_timeout,
            step_started: Instant::now(),
        }
    }

    async fn within_timeout<T>(
        &self,
        read: impl Future<Output = Result<T, BodyError>>,
    ) -> Result<T, BodyError> {
        time::timeout_at(self.step_started + self.timeout, read)
            .await
            .unwrap_or(Err(BodyError::Timeout(self.timeout)))
    }

    /// Appends a chunk. The allocation grows by half each time, but not beyond `max_bytes`.
    fn append(
        &mut self,
        chunk: &[u8],
        max_bytes: usize,
        priority: Priority,
    ) -> Result<(), BodyError> {
        let old_length = self.bytes.len();
        let length = self.bytes.len() + chunk.len();
        if length > self.bytes.capacity() {
            let capacity = (old_length + old_length / 2).min(max_bytes).max(length);
            if !self.reservation.try_grow_to(capacity, priority) {
                return Err(BodyError::BudgetExhausted);
            }
            self.bytes.reserve_exact(capacity - old_length);
        }
        self.bytes.extend_from_slice(chunk);
        if length / STEP_BYTES > old_length / STEP_BYTES {
            self.step_started = Instant::now();
        }
        Ok(())
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The lines of an endless request body: an extractor for the handlers of
/// [`ServerOptions::streaming_paths`].
///
/// The client may pause for any time, also in the middle of a line, as buffered writers do. An
/// unfinished line counts against the memory budget, and has the body timeout once it is longer
/// than 64 KiB.
pub struct BodyLines {
    body: Body,
    connection: Arc<Connection>,
    holder: Holder,
    /// The rest of the last chunk.
    rest: Bytes,
    line: Buffer,
    has_ended: bool,
}

impl fmt::Debug for BodyLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BodyLines").finish_non_exhaustive()
    }
}

impl<S: Sync> FromRequest<S> for BodyLines {
    type Rejection = (StatusCode, &'static str);

    async fn from_request(mut request: Request, _: &S) -> Result<Self, Self::Rejection> {
        let not_declared = (
            StatusCode::INTERNAL_SERVER_ERROR,
            "this path is not one of the server's `streaming_paths`",
        );
        let (connection, holder): (Arc<Connection>, Holder) =
            request.extensions_mut().remove().ok_or(not_declared)?;
        let line = Buffer::new(&connection.port.options, &holder);
        Ok(Self {
            body: request.into_body(),
            connection,
            holder,
            rest: Bytes::new(),
            line,
            has_ended: false,
        })
    }
}

impl BodyLines {
    /// Returns the next line without its `\n`, or `None` at the end of the body and after an error.
    /// It is cancel safe.
    pub async fn next(&mut self, max_line_bytes: usize) -> Result<Option<Vec<u8>>, BodyError> {
        if self.has_ended {
            return Ok(None);
        }
        let result = self.read_line(max_line_bytes).await;
        let line = mem::replace(
            &mut self.line,
            Buffer::new(&self.connection.port.options, &self.holder),
        )
        .bytes;

        if let Err(error) = result {
            self.has_ended = true;
            self.connection.has_unread_body.store(true, Relaxed);
            self.connection.warn(Event::Refused(error.status()), &error);
            return Err(error);
        }
        Ok(Some(line).filter(|line| !(self.has_ended && line.is_empty())))
    }

    /// Fills `self.line` up to the next line break or the end of the body.
    async fn read_line(&mut self, max_bytes: usize) -> Result<(), BodyError> {
        loop {
            let end = self.rest.iter().position(|&byte| byte == b'\n');
            let part = self.rest.split_to(end.unwrap_or(self.rest.len()));
            if self.line.bytes.len() + part.len() > max_bytes {
                return Err(BodyError::LineTooLong(max_bytes));
            }
            if self.line.bytes.len() <= SMALL_BYTES {
                self.line.step_started = Instant::now();
            }

            self.line.append(&part, max_bytes, Priority::Normal)?;
            if end.is_some() {
                self.rest.advance(1);
                return Ok(());
            }

            let chunk = next_chunk(&mut self.body);
            let is_small = self.line.bytes.len() <= SMALL_BYTES;
            let chunk = if is_small {
                chunk.await?
            } else {
                self.line.within_timeout(chunk).await?
            };
            let Some(chunk) = chunk else {
                self.has_ended = true;
                return Ok(());
            };
            self.rest = chunk;
        }
    }
}
