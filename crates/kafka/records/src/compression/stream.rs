//! Inflating piece by piece, in memory that does not grow with what comes out.
//!
//! A piece is what a codec gives out at a time: a block of LZ4 (at most 4 MiB) or Snappy (1 MiB),
//! else 64 KiB. Zstandard keeps the window that its frame asks for as well, as much of it as was
//! inflated and at most 128 MiB.
//!
//! What can be read is what Kafka's own clients can read. So LZ4 blocks stand alone, the checksum
//! over the whole content of their frame is not looked at, and after the last gzip member anything
//! may follow.
use super::{Compression, Fault, gzip, lz4, snappy, zstandard};
use crate::Error;
use std::{cell::Cell, fmt, io::Read, ops::Range};

/// Bytes that are inflated at a time where the codec leaves the choice.
const PIECE: usize = 64 << 10;

/// One codec's data on its way out.
pub(super) trait Pieces {
    /// Writes the next piece into `buffer`, where the one before still lies, and returns its place.
    /// At the end it is empty.
    fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Range<usize>, Fault>;
}

/// Pieces of what a reader inflates.
pub(super) struct FromReader<R>(pub(super) R);

impl<R: Read> Pieces for FromReader<R> {
    fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Range<usize>, Fault> {
        buffer.resize(PIECE, 0);
        Ok(0..self.0.read(buffer).map_err(Fault::Broken)?)
    }
}

thread_local! {
    /// Kept from one batch to the next, unless it is longer than most need.
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Compressed records, of which one piece is in memory at a time.
pub(crate) struct Inflater<'a> {
    compression: Compression,
    pieces: Box<dyn Pieces + 'a>,
    buffer: Vec<u8>,
    /// Where the piece lies in the buffer.
    piece: Range<usize>,
    limit: usize,
    inflated: usize,
}

impl<'a> Inflater<'a> {
    /// `None` where nothing is compressed.
    pub(crate) fn new(
        compression: Compression,
        body: &'a [u8],
        limit: usize,
    ) -> Result<Option<Self>, Error> {
        let pieces: Result<Box<dyn Pieces + 'a>, Fault> = match compression {
            Compression::None => return Ok(None),
            Compression::Gzip => Ok(Box::new(FromReader(gzip::Members::new(body)))),
            Compression::Snappy => Ok(Box::new(snappy::Stream::new(body))),
            Compression::Lz4 => lz4::Stream::new(body).map(|stream| Box::new(stream) as _),
            Compression::Zstd => Ok(Box::new(FromReader(zstandard::Frames::new(body)))),
        };

        let pieces = pieces.map_err(|fault| fault.of(compression, limit))?;
        Ok(Some(Self {
            compression,
            pieces,
            buffer: BUFFER.take(),
            piece: 0..0,
            limit,
            inflated: 0,
        }))
    }

    pub(crate) fn piece(&self) -> &[u8] {
        &self.buffer[self.piece.clone()]
    }

    /// Goes on to the next piece, which is empty at the end.
    pub(crate) fn advance(&mut self) -> Result<(), Error> {
        let next = self.pieces.next(&mut self.buffer);
        self.piece = next.map_err(|fault| fault.of(self.compression, self.limit))?;
        self.inflated += self.piece.len();
        if self.inflated > self.limit {
            return Err(Error::TooLarge { limit: self.limit });
        }
        Ok(())
    }
}

impl Drop for Inflater<'_> {
    fn drop(&mut self) {
        if self.buffer.capacity() <= 2 * PIECE {
            BUFFER.set(std::mem::take(&mut self.buffer));
        }
    }
}

impl fmt::Debug for Inflater<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Inflater({}, {} of {} bytes)",
            self.compression, self.inflated, self.limit
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Codec;

    /// All pieces in one, with the length of the longest.
    fn inflate(
        compression: Compression,
        body: &[u8],
        limit: usize,
    ) -> Result<(Vec<u8>, usize), Error> {
        let mut inflater = Inflater::new(compression, body, limit)?.expect("a codec");
        let mut all = Vec::new();
        let mut longest = 0;
        loop {
            inflater.advance()?;
            if inflater.piece().is_empty() {
                inflater.advance()?;
                assert!(inflater.piece().is_empty(), "the end stays the end");
                return Ok((all, longest));
            }
            longest = longest.max(inflater.piece().len());
            all.extend_from_slice(inflater.piece());
        }
    }

    /// Noise, then text that repeats itself near and far.
    fn data(length: usize) -> Vec<u8> {
        let mut state = 1u64;
        let mut noise = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 56) as u8
        };
        let mut data: Vec<u8> = (0..length.min(100_000)).map(|_| noise()).collect();

        while data.len() < length {
            let back = usize::from(noise()) * 300 + 1;
            let copied = usize::from(noise()) + 1;
            let from = data.len().saturating_sub(back);
            let piece = data[from..data.len().min(from + copied)].to_vec();
            data.extend(piece);
        }

        data.truncate(length);
        data
    }

    #[test]
    fn the_pieces_are_the_whole() {
        for compression in Compression::ALL.into_iter().skip(1) {
            for length in [0, 1, PIECE - 1, PIECE, PIECE + 1, 3 << 20] {
                let data = data(length);
                let mut body = Vec::new();
                Codec::new(compression).compress(&data, &mut body);
                let (inflated, longest) = inflate(compression, &body, length).expect("it is whole");
                assert!(inflated == data, "{compression}, {length} bytes");
                assert!(
                    longest <= PIECE,
                    "{compression}: a piece of {longest} bytes"
                );

                if let Some(less) = length.checked_sub(1) {
                    let error = inflate(compression, &body, less).expect_err("one byte too many");
                    assert!(
                        matches!(error, Error::TooLarge { limit } if limit == less),
                        "{compression}: {error}"
                    );
                }
            }
        }
    }

    /// What C clients send: the whole batch as one block.
    #[test]
    fn a_long_block_of_snappy_comes_in_pieces() {
        let data = data(5 << 20);
        let block = snap::raw::Encoder::new()
            .compress_vec(&data)
            .expect("it is not too long");
        let (inflated, longest) =
            inflate(Compression::Snappy, &block, data.len()).expect("it is whole");
        assert!(inflated == data);
        assert!(
            longest <= (1 << 20) + (1 << 16),
            "a piece of {longest} bytes"
        );
        for end in (0..block.len()).step_by(99_991) {
            inflate(Compression::Snappy, &block[..end], data.len()).expect_err("it is cut off");
        }
    }

    #[test]
    fn pieces_are_what_others_compress() {
        const FRAMES: &str = include_str!("../../tests/golden/codec-frames.txt");
        for line in FRAMES.lines() {
            let (name, hex) = line.split_once(' ').expect("a name and a frame");
            let compression: Compression = name
                .split('-')
                .next()
                .expect("a codec")
                .parse()
                .expect("a known codec");
            let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex");
            let frame: Vec<u8> = (0..hex.len()).step_by(2).map(digit).collect();
            let pieces = inflate(compression, &frame, 1 << 20).map(|(inflated, _)| inflated);
            let mut whole = Vec::new();
            compression
                .inflate(&frame, 1 << 20, &mut whole)
                .expect(name);

            // Kafka's own clients cannot read blocks that refer to others.
            if name.contains("linked") {
                assert!(matches!(pieces, Err(Error::Inflate { .. })), "{name}");
            } else {
                assert!(pieces.expect(name) == whole, "{name}");
            }
        }
    }

    #[test]
    fn what_follows_a_gzip_member_is_another_or_nothing() {
        let mut member = Vec::new();
        Codec::new(Compression::Gzip).compress(b"one", &mut member);
        for (after, expected) in [
            (&member[..], &b"oneone"[..]),
            (b"garbage", b"one"),
            (&[0x1f, 0x8b, 8], b"one"),
        ] {
            let body = [&member, after].concat();
            assert_eq!(
                inflate(Compression::Gzip, &body, 100).expect("a member").0,
                expected
            );
        }

        inflate(Compression::Gzip, &member[..member.len() - 1], 100)
            .expect_err("its end is missing");
        inflate(Compression::Gzip, b"", 100).expect_err("there is no member");
    }
}
