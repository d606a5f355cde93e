//! Requests on their way in: when the next one may begin, and how long it may take.
//!
//! One that has begun must come in whole in good time, for as long as it is the client who is slow.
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

/// Time for a request to come in whole once it has begun, and the least bytes in a second that prolong it for long ones. By
/// then the client's own timeout (`request.timeout.ms`, 30 s) is over.
const REQUEST_TIME: Duration = Duration::from_secs(60);
const MIN_BYTES_PER_SECOND: usize = 16 << 10;

/// What one socket brings, from its bytes to whole requests.
pub(super) struct Incoming {
    frames: Frames,
    longest: usize,
    /// `None` where it has no bound.
    memory: Option<Arc<RequestMemory>>,
    /// Of the request that is coming in.
    lease: Option<Lease>,
    /// When that began.
    begun: Option<Instant>,
    time: Duration,
}

impl Incoming {
    /// Requests may be so long, and each has `idle` or [`REQUEST_TIME`], whichever is less.
    pub(super) fn new(
        longest: usize,
        memory: Option<Arc<RequestMemory>>,
        idle: Option<Duration>,
    ) -> Self {
        let time = idle.map_or(REQUEST_TIME, |idle| idle.min(REQUEST_TIME));
        Self {
            frames: Frames::new(longest),
            longest,
            memory,
            lease: None,
            begun: None,
            time,
        }
    }

    /// Lowers the length that requests may have, or restores it.
    pub(super) fn restrict(&mut self, longest: Option<usize>) {
        self.frames
            .set_limit(longest.map_or(self.longest, |longest| longest.min(self.longest)));
    }

    /// The next whole request with its share of the memory, which it keeps until it is answered.
    pub(super) fn next(&mut self) -> Result<Option<(Bytes, Option<Lease>)>, Error> {
        if let Some(memory) = &self.memory
            && self.lease.is_none()
            && let Some(length) = self.frames.announced_length()?
        {
            self.lease = memory.lease(length);
        }
        if self.must_wait()? {
            return Ok(None);
        }
        let Some(frame) = self.frames.next_frame()? else {
            return Ok(None);
        };
        self.begun = None;
        Ok(Some((frame, self.lease.take())))
    }

    /// Whether the next request waits for others to give memory back.
    pub(super) fn must_wait(&self) -> Result<bool, Error> {
        Ok(self.memory.is_some()
            && self.lease.is_none()
            && self.frames.announced_length()?.is_some())
    }

    /// Reads what has arrived and returns how many bytes that is. If the next request [must wait](Self::must_wait), waits for
    /// that and reads nothing.
    pub(super) async fn read(&mut self, stream: &mut Socket) -> Result<usize, CloseReason> {
        if self.must_wait()?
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

            // If this does not fill the buffer, the runtime knows that nothing is left, and saves the next read.
            match now_or_never(stream.read_buf(buffer)).await.transpose()? {
                Some(0) => return Err(CloseReason::ByPeer),
                Some(count) => {
                    self.frames.note_read(count, room);
                    return Ok(count);
                }
                None => {
                    // The socket said so too early, or others are to have their turn.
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

    /// When the request that is coming in must be whole, if there is one. `reads_on` says whether it waits for the client.
    pub(super) fn must_be_whole_at(
        &mut self,
        now: Instant,
        reads_on: bool,
    ) -> Result<Option<Instant>, Error> {
        if self.frames.is_empty() {
            self.begun = None;
            return Ok(None);
        }
        if !reads_on {
            self.begun = Some(now);
            return Ok(None);
        }
        let length = self.frames.announced_length()?.unwrap_or(0);
        let longer = Duration::from_secs((length / MIN_BYTES_PER_SECOND) as u64);
        Ok(Some(*self.begun.get_or_insert(now) + self.time + longer))
    }

    /// Bytes of memory that it takes.
    pub(super) fn size(&self) -> usize {
        self.frames.size()
    }

    /// How much more it will take before more of a long request can be read; nothing for short ones.
    pub(super) fn growth(&self) -> Result<usize, Error> {
        self.frames.growth()
    }

    /// Gives the buffer back, but for the little that may be in it.
    pub(super) fn release_unused(&mut self) {
        self.frames.release_unused();
    }

    /// The buffer that requests of `used` bytes together were just cut from.
    pub(super) fn read_buffer(&self, used: usize) -> ReadBuffer {
        self.frames.read_buffer(used)
    }
}
