//! Cuts a connection's byte stream into request frames: a length of four bytes, then that many
//! bytes.
//!
//! A frame is a slice of the buffer it was read into, never a copy. Memory follows the bytes that
//! arrived, not the length a peer claims: a long frame is given room as it comes in. An idle
//! connection owns no buffer, and one that waits for the rest of a short frame owns no more than it
//! has.
use crate::api::request::ReadBuffer;
use bytes::{Buf, Bytes, BytesMut};

/// The size of a read when nothing is known of the next frame.
const READ_SIZE: usize = 64 << 10;
/// The maximum size of a read from a peer that keeps sending short frames. A larger read gives more
/// frames for one system call, and more batches for one write to the log.
const BUSY_READ_SIZE: usize = 256 << 10;
/// A frame up to this length gets its whole room at once, so that it is read without moving, once a
/// little of it is there.
const MAX_PREALLOCATED_FRAME: usize = 2 << 20;
/// A frame gets at most this multiple of the bytes that have arrived, so that a false length costs
/// little memory.
const GROWTH_FACTOR: usize = 64;
/// While a connection waits, a partial frame up to this size is copied out of its large buffer.
const MAX_COPIED_REMAINDER: usize = 4 << 10;
const LENGTH_PREFIX: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("frame length {0} is negative")]
    NegativeLength(i32),
    #[error(
        "frame length {length} is above {limit}, as socket.request.max.bytes or \
         mainstem.client.memory.bytes has it"
    )]
    TooLong { length: usize, limit: usize },
}

#[derive(Debug)]
pub(crate) struct Frames {
    buffer: BytesMut,
    /// Longest frame accepted, in bytes without the prefix (`socket.request.max.bytes`).
    limit: usize,
    /// Room that the last frame needed; the next one is likely as long.
    last_frame: usize,
    /// The size of a read for short frames. It adapts to how much the peer sends.
    adaptive_read_size: usize,
    /// Bytes of memory that a frame may keep alive, together with those that arrived beside it.
    buffer_size: usize,
}

impl Frames {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            buffer: BytesMut::new(),
            limit,
            last_frame: 0,
            adaptive_read_size: READ_SIZE,
            buffer_size: 0,
        }
    }

    pub(crate) fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// The next whole frame, without its length prefix.
    pub(crate) fn next_frame(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(length) = self.announced_length()? else {
            return Ok(None);
        };
        if self.buffer.len() < LENGTH_PREFIX + length {
            return Ok(None);
        }
        self.last_frame = (LENGTH_PREFIX + length).min(MAX_PREALLOCATED_FRAME);
        self.buffer.advance(LENGTH_PREFIX);
        Ok(Some(self.buffer.split_to(length).freeze()))
    }

    /// Bytes that the next frame is known to lack.
    pub(crate) fn expected(&self) -> Result<usize, Error> {
        Ok(self.announced_length()?.map_or(0, |length| {
            (LENGTH_PREFIX + length).saturating_sub(self.buffer.len())
        }))
    }

    /// Whether nothing is there, not even a part of a frame.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Returns the size of the buffer's allocation, including the frames that were cut from it.
    pub(crate) fn size(&self) -> usize {
        if self.buffer.capacity() == 0 {
            0
        } else {
            self.buffer_size
        }
    }

    /// What the buffer will grow by before more of a long frame can be read; nothing for short
    /// ones.
    pub(crate) fn growth(&self) -> Result<usize, Error> {
        let missing = if self.is_long()? {
            self.next_read_size()?
        } else {
            0
        };
        Ok(if self.must_grow(missing) { missing } else { 0 })
    }

    /// The buffer to read into, with room for what is known to come.
    pub(crate) fn room(&mut self) -> Result<&mut BytesMut, Error> {
        let missing = self.next_read_size()?;
        if self.must_grow(missing) || self.buffer.is_empty() {
            if self.is_long()? {
                // Not a byte more than was asked for, where `reserve` would double what is there.
                let mut longer = BytesMut::with_capacity(self.buffer.len() + missing);
                longer.extend_from_slice(&self.buffer);
                self.buffer = longer;
            } else {
                self.buffer.reserve(missing);
            }
            self.buffer_size = self.buffer.capacity();
        }
        Ok(&mut self.buffer)
    }

    fn is_long(&self) -> Result<bool, Error> {
        Ok(self
            .announced_length()?
            .is_some_and(|length| length > READ_SIZE))
    }

    fn must_grow(&self, missing: usize) -> bool {
        self.buffer.capacity() - self.buffer.len() < missing.min(READ_SIZE / 4)
    }

    /// Room that the next read should have.
    fn next_read_size(&self) -> Result<usize, Error> {
        let Some(length) = self.announced_length()? else {
            return Ok(self.last_frame.max(self.adaptive_read_size));
        };
        let arrived = self.buffer.len();
        let missing = (LENGTH_PREFIX + length).saturating_sub(arrived).max(1);

        // A short frame shares its buffer with those that follow. A long one gets its own.
        let is_short = length <= self.adaptive_read_size / 4;
        let wanted = if is_short {
            missing.max(self.adaptive_read_size)
        } else {
            missing
        };

        // The announced length is trusted only in proportion to what has arrived. Beyond the
        // preallocated size, the buffer doubles.
        let preallocated = (GROWTH_FACTOR * arrived).clamp(READ_SIZE, MAX_PREALLOCATED_FRAME);
        Ok(wanted.min(preallocated.max(arrived)))
    }

    /// Adapts the size of reads, after one has filled `count` of `room` bytes.
    pub(crate) fn note_read(&mut self, count: usize, room: usize) {
        if count == room {
            self.adaptive_read_size = (self.adaptive_read_size * 2).min(BUSY_READ_SIZE);
        } else if count < self.adaptive_read_size / 4 {
            self.adaptive_read_size = (self.adaptive_read_size / 2).max(READ_SIZE);
        }
    }

    /// The buffer that frames of `used` bytes together were just cut from.
    pub(crate) fn read_buffer(&self, used: usize) -> ReadBuffer {
        ReadBuffer {
            size: self.buffer_size,
            used,
        }
    }

    /// Frees the buffer, and keeps only the few bytes that may be in it.
    pub(crate) fn release_unused(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        } else if self.buffer.len() <= MAX_COPIED_REMAINDER
            && self.buffer_size > 2 * MAX_COPIED_REMAINDER
        {
            self.buffer = BytesMut::from(&self.buffer[..]);
            self.buffer_size = self.buffer.len();
        }
    }

    /// Length of the next frame, once that has arrived.
    pub(crate) fn announced_length(&self) -> Result<Option<usize>, Error> {
        let Some(prefix) = self.buffer.first_chunk::<LENGTH_PREFIX>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes(*prefix);
        let unsigned = usize::try_from(length).map_err(|_| Error::NegativeLength(length))?;
        if unsigned > self.limit {
            return Err(Error::TooLong {
                length: unsigned,
                limit: self.limit,
            });
        }
        Ok(Some(unsigned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(body: &[u8]) -> Vec<u8> {
        let mut bytes = i32::try_from(body.len()).unwrap().to_be_bytes().to_vec();
        bytes.extend_from_slice(body);
        bytes
    }

    /// Feeds `stream` in pieces of `step` bytes and returns every frame found.
    fn cut(stream: &[u8], step: usize, limit: usize) -> Result<Vec<Bytes>, Error> {
        let mut frames = Frames::new(limit);
        let mut found = Vec::new();
        for piece in stream.chunks(step) {
            frames.room()?.extend_from_slice(piece);
            while let Some(frame) = frames.next_frame()? {
                found.push(frame);
            }
        }
        Ok(found)
    }

    #[test]
    fn finds_frames_however_the_bytes_arrive() {
        let bodies: [&[u8]; 4] = [b"a", b"", b"longer body", &[7; 300]];
        let stream: Vec<u8> = bodies.iter().flat_map(|body| frame(body)).collect();
        for step in [1, 2, 3, 5, 64, stream.len()] {
            assert_eq!(
                cut(&stream, step, 1000).unwrap(),
                bodies,
                "in steps of {step}"
            );
        }
    }

    #[test]
    fn refuses_lengths_out_of_range_before_the_body_arrives() {
        assert_eq!(
            cut(&[0xff, 0xff, 0xff, 0xff], 4, 100),
            Err(Error::NegativeLength(-1))
        );
        assert_eq!(
            cut(&[0, 0, 0, 101], 1, 100),
            Err(Error::TooLong {
                length: 101,
                limit: 100
            })
        );
        assert_eq!(cut(&frame(&[1; 100]), 7, 100).unwrap().len(), 1);
    }

    #[test]
    fn room_follows_what_arrived_and_not_what_was_announced() {
        let mut frames = Frames::new(100 << 20);
        frames
            .room()
            .unwrap()
            .extend_from_slice(&(100_i32 << 20).to_be_bytes());
        assert!(
            frames.room().unwrap().capacity() <= MAX_PREALLOCATED_FRAME + READ_SIZE + LENGTH_PREFIX
        );
    }

    #[test]
    fn a_busy_peer_gets_more_room_until_it_is_quiet() {
        let mut frames = Frames::new(1 << 20);
        let mut rooms = Vec::new();
        for share in [1, 1, 1, 1, 8, 8, 8] {
            let room = frames.room().unwrap();
            let offered = room.capacity() - room.len();
            rooms.push(offered >> 10);
            room.extend_from_slice(&vec![0; offered / share / LENGTH_PREFIX * LENGTH_PREFIX]);
            frames.note_read(offered / share, offered);
            while frames.next_frame().unwrap().is_some() {}
            frames.release_unused();
        }
        assert_eq!(rooms, [64, 128, 256, 256, 256, 128, 64]);
    }

    #[test]
    fn a_connection_that_waits_owns_no_more_than_it_has() {
        let mut frames = Frames::new(1000);
        frames.room().unwrap().extend_from_slice(&frame(b"x"));
        frames.next_frame().unwrap();
        frames.release_unused();
        assert_eq!(frames.size(), 0);

        let whole = frame(&[7; 900]);
        frames.room().unwrap().extend_from_slice(&whole[..500]);
        frames.release_unused();
        assert_eq!((frames.size(), frames.next_frame()), (500, Ok(None)));
        frames
            .room()
            .unwrap()
            .extend_from_slice(&[&whole[500..], &[0; 3]].concat());
        assert_eq!(frames.next_frame().unwrap().unwrap(), [7; 900].as_slice());
        assert!(
            frames.size() > READ_SIZE,
            "the rest keeps all of the buffer"
        );
        frames.release_unused();
        assert_eq!(frames.size(), 3);
    }

    #[test]
    fn a_long_frame_takes_no_more_than_it_asks_for() {
        let mut frames = Frames::new(100 << 20);
        frames
            .room()
            .unwrap()
            .extend_from_slice(&(9_i32 << 20).to_be_bytes());
        let mut granted = frames.size();
        while frames.next_frame().unwrap().is_none() {
            granted = frames.size() + frames.growth().unwrap();
            let room = frames.room().unwrap();
            let missing = room.capacity() - room.len();
            room.extend_from_slice(&vec![0; missing.min(300_000)]);
            assert!(frames.size() <= granted, "{} of {granted}", frames.size());
        }
        assert!(granted < 12 << 20);
    }

    #[test]
    fn what_was_only_announced_costs_little() {
        let mut frames = Frames::new(100 << 20);
        frames
            .room()
            .unwrap()
            .extend_from_slice(&(100_i32 << 20).to_be_bytes());
        frames.release_unused();
        assert_eq!(frames.growth(), Ok(READ_SIZE));
        frames
            .room()
            .unwrap()
            .extend_from_slice(&[0; READ_SIZE - 4]);
        assert_eq!(frames.growth(), Ok(MAX_PREALLOCATED_FRAME));

        let mut short = Frames::new(100 << 20);
        short
            .room()
            .unwrap()
            .extend_from_slice(&1000_i32.to_be_bytes());
        short.release_unused();
        assert_eq!(short.growth(), Ok(0));
    }
}
