use crate::{ControlType, compression::Compression};
use std::io;

/// Why bytes are no record batch. Every variant is about the bytes; none is about what a topic
/// accepts, for which see [`crate::validate`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There are only this many bytes, fewer than a header has.
    #[error("{0} bytes cannot hold the header of a record batch")]
    HeaderTooShort(usize),
    /// The batch length is smaller than the rest of a header.
    #[error("batch length {0} cannot hold a header")]
    BatchLength(i32),
    /// The format version is not 2.
    #[error("magic {0} is not 2")]
    Magic(i8),
    /// The batch's offsets are negative or overflow.
    #[error(
        "base offset {base_offset} and last offset delta {last_offset_delta} are no range of \
         offsets"
    )]
    OffsetRange {
        /// The base offset in the header.
        base_offset: i64,
        /// The last offset delta in the header.
        last_offset_delta: i32,
    },
    /// The record count is negative.
    #[error("record count {0} is negative")]
    RecordCount(i32),
    /// The bytes end inside the batch.
    #[error("a batch of {expected} bytes ends after {actual}")]
    Truncated {
        /// Bytes that the header announces.
        expected: usize,
        /// Bytes that are there.
        actual: usize,
    },
    /// This many bytes follow what should be exactly one batch.
    #[error("{0} bytes follow the batch")]
    BytesAfterBatch(usize),
    /// The checksum does not match.
    #[error("the CRC-32C is {computed:#010x}, the header says {stored:#010x}")]
    Crc {
        /// The CRC-32C in the header.
        stored: u32,
        /// The CRC-32C of the bytes.
        computed: u32,
    },
    /// The attributes name no known codec.
    #[error(transparent)]
    Compression(#[from] crate::compression::UnknownCompression),
    /// The records cannot be decompressed.
    #[error("the {compression} data is broken")]
    Inflate {
        /// The codec of the batch.
        compression: Compression,
        /// The decoder's error.
        #[source]
        source: io::Error,
    },
    /// The decompressed records exceed the caller's limit.
    #[error("the records inflate to more than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// A record is malformed.
    #[error("record {index} is malformed: {fault}")]
    Record {
        /// Its index in the batch, from 0.
        index: i32,
        /// What is wrong with it.
        fault: RecordFault,
    },
    /// This many bytes follow the last record that the header counts.
    #[error("{0} bytes follow the last record")]
    BytesAfterRecords(usize),
    /// The key of a control record is missing or too short.
    #[error("a control record has no key of version and type")]
    ControlKey,
    /// The version of a control record is negative.
    #[error("version {0} of a control record is negative")]
    ControlVersion(i16),
    /// The value of a control record of this type is too short.
    #[error("the value of a {0:?} control record is cut off")]
    ControlValue(ControlType),
}

/// What is wrong with the encoding of one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordFault {
    /// The bytes end inside the record.
    #[error("the bytes end early")]
    Truncated,
    /// A variable-length integer has more bytes than its type allows.
    #[error("a number does not end")]
    VarintTooLong,
    /// A length is negative where null is not allowed.
    #[error("length {0} is negative")]
    NegativeLength(i32),
    /// This many bytes of the record follow its last header.
    #[error("{0} bytes of the record are left over")]
    LeftOver(usize),
    /// The header count is negative, or more than the record can hold.
    #[error("header count {0} does not fit the record")]
    HeaderCount(i32),
    /// The record's offset is outside its batch.
    #[error("offset delta {delta} is not in 0..={last}")]
    OffsetDelta {
        /// The offset delta of the record.
        delta: i32,
        /// The last offset delta of the batch.
        last: i32,
    },
}
