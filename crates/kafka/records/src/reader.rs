use crate::{
    BatchHeader, Error, RecordFault,
    compression::{Encoder, Inflater},
    record::{Fields, Placement, RawRecord},
    varint,
};
use base::Offset;
use std::fmt;

pub(crate) mod compaction;

/// Goes through the records of a batch, compressed or not, in memory that does not grow with them.
///
/// It shows where a record stands and not what it holds; for keys and values there are
/// [`Records`](crate::Records). There must be exactly as many records as the header counts, and
/// nothing after them. Offsets are taken as they are, be they beyond the batch. Ends after the
/// first error.
#[derive(Debug)]
pub struct RecordReader<'a> {
    batch: Placement,
    record_count: i32,
    /// Index of the next record; `record_count` once the end or an error was given out.
    index: i32,
    input: Input<'a>,
}

/// What [`RecordReader`] shows of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordSummary {
    /// The record's offset in its partition.
    pub offset: Offset,
    /// Where the record says that it stands in its batch.
    pub offset_delta: i32,
    /// Milliseconds since 1970, or [`NO_TIMESTAMP`](crate::NO_TIMESTAMP).
    pub timestamp: i64,
    /// Whether the key is not null.
    pub has_key: bool,
    /// Bytes of the record after decompression, without its length prefix.
    pub size: usize,
}

impl<'a> RecordReader<'a> {
    /// Of a batch in two pieces. Ends with [`Error::TooLarge`] where compressed records inflate to
    /// more than `limit` bytes.
    pub fn new(header: &BatchHeader, body: &'a [u8], limit: usize) -> Result<Self, Error> {
        Self::open(header, body, limit, None)
    }

    /// One that hands all it inflates to an encoder, too.
    pub(crate) fn copying_to(
        encoder: Encoder,
        header: &BatchHeader,
        body: &'a [u8],
        limit: usize,
    ) -> Result<Self, Error> {
        Self::open(header, body, limit, Some(encoder))
    }

    fn open(
        header: &BatchHeader,
        body: &'a [u8],
        limit: usize,
        encoder: Option<Encoder>,
    ) -> Result<Self, Error> {
        let compression = header.compression()?;
        // What compaction empties keeps no body that could be inflated.
        let inflater = if header.record_count == 0 {
            None
        } else {
            Inflater::new(compression, body, limit)?
        };
        let plain = if inflater.is_none() { body } else { &[] };
        let mut input = Input {
            plain,
            inflater,
            at: 0,
            copy: Copy {
                encoder,
                is_full: false,
            },
            failed: None,
        };
        input.copy.add(plain);
        Ok(Self {
            batch: Placement::of(header),
            record_count: header.record_count,
            index: 0,
            input,
        })
    }

    /// What was copied, if it fits the encoder's limit. All records must have been read.
    pub(crate) fn into_copy(self) -> Option<Vec<u8>> {
        debug_assert!(self.index == self.record_count && self.input.failed.is_none());
        let Copy { encoder, is_full } = self.input.copy;
        encoder.filter(|_| !is_full)?.finish().ok()
    }

    #[inline]
    fn read(&mut self) -> Result<RecordSummary, RecordFault> {
        let unread = self.input.unread();
        let mut rest = unread;
        let length = varint::read_i32(&mut rest)
            .ok()
            .and_then(|length| usize::try_from(length).ok());
        let whole = length.and_then(|length| rest.split_at_checked(length));
        let Some((mut record, after)) = whole else {
            return self.read_across_pieces();
        };
        let summary = summary(&self.batch, record.len(), &RawRecord::from(&mut record)?);
        self.input.at += unread.len() - after.len();
        Ok(summary)
    }

    #[cold]
    fn read_across_pieces(&mut self) -> Result<RecordSummary, RecordFault> {
        let mut record = AcrossPieces {
            input: &mut self.input,
            left: usize::MAX,
        };
        let length = record.i32()?;
        record.left = usize::try_from(length).map_err(|_| RecordFault::NegativeLength(length))?;
        Ok(summary(
            &self.batch,
            record.left,
            &RawRecord::from(&mut record)?,
        ))
    }
}

fn summary<B>(batch: &Placement, size: usize, read: &RawRecord<B>) -> RecordSummary {
    RecordSummary {
        offset: batch.offset(read.offset_delta),
        offset_delta: read.offset_delta,
        timestamp: batch.timestamp(read.timestamp_delta),
        has_key: read.key.is_some(),
        size,
    }
}

impl Iterator for RecordReader<'_> {
    type Item = Result<RecordSummary, Error>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.record_count {
            return None;
        }
        let index = self.index;
        self.index += 1;

        let read = self.read();
        let is_last = self.index == self.record_count;
        let after = if is_last && read.is_ok() {
            self.input.bytes_left()
        } else {
            0
        };

        // That the data is broken says more than that a record ends early.
        let error = match (self.input.failed.take(), read) {
            (Some(error), _) => error,
            (None, Err(fault)) => Error::Record { index, fault },
            (None, Ok(_)) if after > 0 => Error::BytesAfterRecords(after),
            (None, Ok(record)) => return Some(Ok(record)),
        };
        self.index = self.record_count;
        Some(Err(error))
    }
}

impl std::iter::FusedIterator for RecordReader<'_> {}

/// The records' bytes, of which a piece is at hand.
#[derive(Debug)]
struct Input<'a> {
    /// All of them, if they lie uncompressed.
    plain: &'a [u8],
    inflater: Option<Inflater<'a>>,
    /// How much of the piece is read.
    at: usize,
    copy: Copy,
    /// Why there is no next piece.
    failed: Option<Error>,
}

impl Input<'_> {
    #[inline]
    fn unread(&self) -> &[u8] {
        let piece = self.inflater.as_ref().map_or(self.plain, Inflater::piece);
        &piece[self.at..]
    }

    /// Unread bytes in this piece, or if it is at its end, in the next one. 0 at the end of all.
    fn bytes_left(&mut self) -> usize {
        if self.unread().is_empty()
            && let Some(inflater) = &mut self.inflater
        {
            self.at = 0;
            match inflater.advance() {
                Ok(()) => self.copy.add(inflater.piece()),
                Err(error) => {
                    self.failed = Some(error);
                    return 0;
                }
            }
        }
        self.unread().len()
    }
}

/// Where the records go that are to be stored under another codec.
struct Copy {
    encoder: Option<Encoder>,
    is_full: bool,
}

impl Copy {
    #[inline]
    fn add(&mut self, piece: &[u8]) {
        if let Some(encoder) = &mut self.encoder
            && !self.is_full
        {
            self.is_full = encoder.write(piece).is_err();
        }
    }
}

impl fmt::Debug for Copy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Copy({})", self.encoder.is_some())
    }
}

/// A record that does not lie in one piece. What it holds is passed over.
struct AcrossPieces<'r, 'a> {
    input: &'r mut Input<'a>,
    left: usize,
}

impl AcrossPieces<'_, '_> {
    /// Shows the next `length` bytes, piece by piece.
    fn pass(&mut self, mut length: usize, mut each: impl FnMut(&[u8])) -> Result<(), RecordFault> {
        self.left = self
            .left
            .checked_sub(length)
            .ok_or(RecordFault::Truncated)?;
        while length > 0 {
            let passed = self.input.bytes_left().min(length);
            if passed == 0 {
                return Err(RecordFault::Truncated);
            }
            each(&self.input.unread()[..passed]);
            self.input.at += passed;
            length -= passed;
        }
        Ok(())
    }

    fn number<T>(
        &mut self,
        longest: usize,
        read: impl FnOnce(&mut &[u8]) -> Result<T, RecordFault>,
    ) -> Result<T, RecordFault> {
        let mut bytes = [0; varint::MAX_VARLONG_LEN];
        for at in 0..longest {
            bytes[at] = self.byte()?;
            if bytes[at] < 0x80 {
                return read(&mut &bytes[..=at]);
            }
        }
        Err(RecordFault::VarintTooLong)
    }
}

impl Fields for AcrossPieces<'_, '_> {
    type Bytes = ();

    fn left(&self) -> usize {
        self.left
    }

    fn byte(&mut self) -> Result<u8, RecordFault> {
        if self.left == 0 || self.input.bytes_left() == 0 {
            return Err(RecordFault::Truncated);
        }
        let byte = self.input.unread()[0];
        self.input.at += 1;
        self.left -= 1;
        Ok(byte)
    }

    fn i32(&mut self) -> Result<i32, RecordFault> {
        self.number(varint::MAX_VARINT_LEN, varint::read_i32)
    }

    fn i64(&mut self) -> Result<i64, RecordFault> {
        self.number(varint::MAX_VARLONG_LEN, varint::read_i64)
    }

    fn take(&mut self, length: usize) -> Result<(), RecordFault> {
        self.pass(length, |_| {})
    }

    fn rest(&self) {}
}

/// The records of a batch, encoded anew with offsets that count up from 0. `None` if that is more
/// than the encoder takes.
pub(crate) fn renumber(
    mut encoder: Encoder,
    header: &BatchHeader,
    body: &[u8],
    limit: usize,
) -> Result<Option<Vec<u8>>, Error> {
    let mut input = RecordReader::new(header, body, limit)?.input;
    let mut head = Vec::new();
    for index in 0..header.record_count {
        let rest = read_head(&mut input, index, &mut head);
        let mut rest = match (input.failed.take(), rest) {
            (Some(error), _) => return Err(error),
            (None, rest) => rest.map_err(|fault| Error::Record { index, fault })?,
        };
        let mut is_full = encoder.write(&head).is_err();

        while rest > 0 && !is_full {
            let length = input.bytes_left().min(rest);
            if length == 0 {
                return Err(Error::Record {
                    index,
                    fault: RecordFault::Truncated,
                });
            }
            is_full = encoder.write(&input.unread()[..length]).is_err();
            input.at += length;
            rest -= length;
        }

        if is_full {
            return Ok(None);
        }
    }
    Ok(encoder.finish().ok())
}

/// Reads a record to its offset and writes the same with another offset into `head`. Returns how
/// much follows.
fn read_head(input: &mut Input<'_>, index: i32, head: &mut Vec<u8>) -> Result<usize, RecordFault> {
    let mut record = AcrossPieces {
        input,
        left: usize::MAX,
    };
    let length = record.i32()?;
    record.left = usize::try_from(length).map_err(|_| RecordFault::NegativeLength(length))?;
    let mut place = vec![record.byte()?];
    varint::write_i64(record.i64()?, &mut place);
    record.i32()?;
    varint::write_i32(index, &mut place);
    head.clear();
    varint::write_i64((place.len() + record.left) as i64, head);
    head.extend_from_slice(&place);
    Ok(record.left)
}
