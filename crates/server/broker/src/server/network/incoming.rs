//! Reads requests from a socket, within limits on their memory and on the time they take to arrive.
//!
//! Only time in which the broker waits for the client counts against a request.
use super::{
    closed::CloseReason,
    frames::{Error, Frames},
    outbox::now_or_never,
    socket::Socket,
};
use crate::{
    api::request::ReadBuffer,
    context::limits::{Lease, RequestMemory},
};
use bytes::Bytes;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::io::AsyncReadExt;

/// A request must arrive within this time after its first byte, plus a second for each
/// `MIN_BYTES_PER_SECOND` of its size. By then the client's own timeout (`request.timeout.ms`, 30
/// s) is over.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const MIN_BYTES_PER_SECOND: usize = 16 << 10;

/// What one socket brings, from its bytes to whole requests.
pub(super) struct Incoming {
    frames: Frames,
    max_request_bytes: usize,
    /// The memory that the requests of all connections share. `None` if it is unlimited.
    memory: Option<Arc<RequestMemory>>,
    /// The share of that memory for the request that is arriving.
    lease: Option<Lease>,
    /// When that request began to arrive.
    begun: Option<Instant>,
    timeout: Duration,
}

impl Incoming {
    /// Each request has `idle` or [`REQUEST_TIMEOUT`] to arrive, whichever is less.
    pub(super) fn new(
        max_request_bytes: usize,
        memory: Option<Arc<RequestMemory>>,
        idle: Option<Duration>,
    ) -> Self {
        let timeout = idle.map_or(REQUEST_TIMEOUT, |idle| idle.min(REQUEST_TIMEOUT));
        Self {
            frames: Frames::new(max_request_bytes),
            max_request_bytes,
            memory,
            lease: None,
            begun: None,
            timeout,
        }
    }

    /// Lowers the length that requests may have, or restores it.
    pub(super) fn restrict(&mut self, limit: Option<usize>) {
        let limit = limit.unwrap_or(usize::MAX);
        self.frames.set_limit(limit.min(self.max_request_bytes));
    }

    /// The next whole request with its share of the memory, which it keeps until it is answered.
    pub(super) fn next(&mut self) -> Result<Option<(Bytes, Option<Lease>)>, Error> {
        if let Some(memory) = &self.memory
            && self.lease.is_none()
            && let Some(length) = self.frames.announced_length()?
        {
            self.lease = memory.lease(length);
        }

        if self.awaits_lease()? {
            return Ok(None);
        }
        let Some(frame) = self.frames.next_frame()? else {
            return Ok(None);
        };
        self.begun = None;
        Ok(Some((frame, self.lease.take())))
    }

    /// Whether the next request waits for others to give memory back.
    pub(super) fn awaits_lease(&self) -> Result<bool, Error> {
        Ok(self.memory.is_some()
            && self.lease.is_none()
            && self.frames.announced_length()?.is_some())
    }

    /// Reads what has arrived and returns how many bytes that is. If the next request [must
    /// wait](Self::awaits_lease), waits for that and reads nothing.
    pub(super) async fn read(&mut self, stream: &mut Socket) -> Result<usize, CloseReason> {
        if self.awaits_lease()?
            && let Some(memory) = &self.memory
        {
            memory.wait_for_memory().await;
            return Ok(0);
        }

        loop {
            stream.readable(self.frames.expected()?).await?;
            // A buffer is taken only once there is something to put into it.
            let buffer = self.frames.room()?;
            let room = buffer.capacity() - buffer.len();

            // If this does not fill the buffer, the runtime knows that nothing is left, and saves
            // the next read.
            match now_or_never(stream.read_buf(buffer)).await.transpose()? {
                Some(0) => return Err(CloseReason::ByPeer),
                Some(count) => {
                    self.frames.note_read(count, room);
                    return Ok(count);
                }
                None => {
                    // The readiness was spurious, or the runtime wants this task to yield.
                    self.frames.release_unused();
                    tokio::task::yield_now().await;
                }
            }
        }
    }

    /// How long the request that is coming in has taken so far.
    pub(super) fn elapsed(&self) -> Duration {
        self.begun.map_or(Duration::ZERO, |begun| begun.elapsed())
    }

    /// Returns when the arriving request must be complete. While the broker itself cannot read,
    /// there is no deadline, and the request's time starts again.
    pub(super) fn request_deadline(
        &mut self,
        now: Instant,
        can_read: bool,
    ) -> Result<Option<Instant>, Error> {
        if self.frames.is_empty() {
            self.begun = None;
            return Ok(None);
        }
        if !can_read {
            self.begun = Some(now);
            return Ok(None);
        }

        let length = self.frames.announced_length()?.unwrap_or(0);
        let time_for_size = Duration::from_secs((length / MIN_BYTES_PER_SECOND) as u64);
        Ok(Some(
            *self.begun.get_or_insert(now) + self.timeout + time_for_size,
        ))
    }

    /// Returns the bytes of memory that the buffer takes.
    pub(super) fn size(&self) -> usize {
        self.frames.size()
    }

    /// Returns by how much the buffer must grow before more of a long request can be read.
    pub(super) fn growth(&self) -> Result<usize, Error> {
        self.frames.growth()
    }

    /// Gives the buffer back, and keeps only the few bytes that may be in it.
    pub(super) fn release_unused(&mut self) {
        self.frames.release_unused();
    }

    /// The buffer that requests of `used` bytes together were just cut from.
    pub(super) fn read_buffer(&self, used: usize) -> ReadBuffer {
        self.frames.read_buffer(used)
    }
}
