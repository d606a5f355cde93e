//! Decides what a leader accepts from a producer, and what it stores of it.
//!
//! Nothing is believed that a header says about its records: as Kafka does, the broker walks all of
//! them, inflating as it goes. One [`RecordReader`] serves every check and the change of codec, so
//! a batch is inflated once, and never held inflated. The depth is a choice for others, who may
//! trust the sender:
//!
//! | | header | uncompressed | all |
//! |---|---|---|---|
//! | one batch, magic, length, CRC, offsets 0..count, no control batch, sequence | yes | yes | yes |
//! | timestamp of the first record not too old, the greatest not too far ahead | header's word | if uncompressed | yes |
//! | every timestamp, number of records, their encoding, max timestamp | no | if uncompressed | yes |
//! | every record of a compacted topic has a key | yes | yes | yes |
//!
//! The CRC comes first: damage on the way is [`Kind::Corrupt`] whichever field it met, and the
//! producer sends again.
//!
//! What is stored differs from what came in these cases: the header of a topic with log append
//! time; a max timestamp that the walk proves wrong; a mark of log append time, which is the
//! broker's to set; records whose offsets do not count up, which are numbered anew; another codec.
//! The rest of the bytes is never touched.
//!
//! Not here: `max.message.bytes`, zstd before Produce v7, sequences and epochs, and error codes.
//! Their callers know the configuration, the version and the producer state.
//!
//! Differences from Kafka, which are here on purpose: a batch that is shorter than its length says
//! is damaged and not invalid. Kafka leaves wrong offsets in uncompressed records, and fails to
//! number compressed ones anew. It does not notice in a compressed batch that a record's length is
//! not that of its fields, which consumers do.
//!
//! Sources: KIP-32, KIP-467 (errors per record), KIP-937 (timestamps before and after).
use crate::{
    BatchHeader, Codec, Compression, Error, LOG_OVERHEAD, MAGIC, NO_TIMESTAMP, RecordBatch,
    RecordReader, TimestampType,
    reader::renumber,
    recompress::{encoder, sealed},
};
use bytes::Bytes;

/// What a topic asks of the batches that are produced to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// Whether the topic is compacted, so that every record needs a key.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how old a record may be.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far ahead of the broker's clock a record may be.
    pub timestamp_after_max_ms: i64,
    /// The topic's own codec; `None` keeps the producer's.
    pub codec: Option<Codec>,
    /// Which batches have their records checked.
    pub depth: Depth,
    /// Maximum size of the decompressed records, for a batch that is decompressed.
    pub inflated_limit: usize,
}

/// How deep a batch is looked into where nothing else asks for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// Only the header is checked.
    Header,
    /// The records of uncompressed batches are checked, too.
    #[default]
    Uncompressed,
    /// The records of all batches are checked.
    All,
}

/// Kafka's defaults of a topic, and the default depth.
impl Default for Rules {
    fn default() -> Self {
        Self {
            compacted: false,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
            codec: None,
            depth: Depth::default(),
            inflated_limit: crate::DEFAULT_INFLATED_LIMIT,
        }
    }
}

/// A batch to be stored: the header to be written, once it has its base offset and leader epoch,
/// before the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatedBatch {
    /// The header to store.
    pub header: BatchHeader,
    /// The records, compressed as the header says.
    pub body: Bytes,
    /// What the producer is told: when the batch was appended, or -1 if the records keep their own
    /// time.
    pub log_append_time_ms: i64,
}

/// Why a batch is refused.
#[derive(Debug, thiserror::Error)]
pub enum ValidationError {
    /// The request has no bytes for the partition.
    #[error("there is no record batch")]
    NoBatch,
    /// Bytes follow the first batch.
    #[error("more than one record batch, or bytes after it")]
    NotOneBatch,
    /// The bytes are not a valid batch.
    #[error("the record batch cannot be read")]
    Unreadable(#[from] Error),
    /// The base offset is not 0.
    #[error("the base offset is {0} and not 0")]
    BaseOffset(i64),
    /// The record count does not match the range of offsets.
    #[error("the batch counts {record_count} records and has offsets 0 to {last_offset_delta}")]
    RecordCount {
        /// The record count in the header.
        record_count: i32,
        /// The last offset delta in the header.
        last_offset_delta: i32,
    },
    /// The offsets of the records are not consecutive.
    #[error("record {index} has offset delta {offset_delta}")]
    OffsetDelta {
        /// The record's index in the batch, from 0.
        index: i32,
        /// Its offset delta.
        offset_delta: i32,
    },
    /// The batch is a control batch.
    #[error("clients cannot write control records")]
    Control,
    /// The batch has a producer id and a negative sequence number.
    #[error("sequence {0} of an idempotent producer is negative")]
    Sequence(i32),
    /// The batch has the timestamp type that only a broker may set.
    #[error("a producer cannot set log append time")]
    LogAppendTime,
    /// A timestamp in the header is outside the range that the topic allows.
    #[error("timestamp {timestamp} is not between {earliest} and {latest}")]
    Timestamp {
        /// The timestamp, in milliseconds since 1970.
        timestamp: i64,
        /// The smallest that is allowed.
        earliest: i64,
        /// The largest that is allowed.
        latest: i64,
    },
    /// At least one; at most [`MAX_RECORD_ERRORS`].
    #[error("{} refused, the first (index {}) because {}", records_are(.0.len()), .0[0].index, .0[0].reason)]
    Records(Vec<RecordError>),
}

fn records_are(count: usize) -> String {
    if count == 1 {
        "1 record is".to_owned()
    } else {
        format!("{count} records are")
    }
}

/// One record that is refused (KIP-467).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// Position in the batch, from 0.
    pub index: i32,
    /// Why the record is rejected.
    pub reason: RecordReason,
}

/// Why a single record is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordReason {
    /// The topic is compacted, and the record has no key.
    #[error("a record of a compacted topic needs a key")]
    NoKey,
    /// The record's timestamp is outside the range that the topic allows.
    #[error("timestamp {timestamp} is not between {earliest} and {latest}")]
    Timestamp {
        /// The timestamp, in milliseconds since 1970.
        timestamp: i64,
        /// The smallest that is allowed.
        earliest: i64,
        /// The largest that is allowed.
        latest: i64,
    },
}

/// Records of one batch that are reported one by one.
pub const MAX_RECORD_ERRORS: usize = 1_000;

/// The three error codes that a producer can get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `CORRUPT_MESSAGE`: the bytes are not what the producer sent. To be tried again.
    Corrupt,
    /// `INVALID_RECORD`.
    Invalid,
    /// `INVALID_TIMESTAMP`.
    InvalidTimestamp,
}

impl ValidationError {
    /// Returns which error code the producer gets.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Unreadable(error) => kind_of_unreadable(error),
            Self::LogAppendTime | Self::Timestamp { .. } => Kind::InvalidTimestamp,
            Self::Records(errors) => {
                let of_timestamp =
                    |error: &RecordError| matches!(error.reason, RecordReason::Timestamp { .. });
                if errors.iter().any(of_timestamp) {
                    Kind::InvalidTimestamp
                } else {
                    Kind::Invalid
                }
            }
            Self::NoBatch
            | Self::NotOneBatch
            | Self::BaseOffset(_)
            | Self::RecordCount { .. }
            | Self::OffsetDelta { .. }
            | Self::Control
            | Self::Sequence(_) => Kind::Invalid,
        }
    }

    /// The records to be named in the answer (Produce v8 and later).
    pub fn record_errors(&self) -> &[RecordError] {
        match self {
            Self::Records(errors) => errors,
            _ => &[],
        }
    }
}

fn kind_of_unreadable(error: &Error) -> Kind {
    match error {
        Error::HeaderTooShort(_)
        | Error::BatchLength(_)
        | Error::Truncated { .. }
        | Error::Crc { .. } => Kind::Corrupt,
        // A format that never was is damage; the old ones are not taken.
        Error::Magic(magic) if !(0..=MAGIC).contains(magic) => Kind::Corrupt,
        Error::Magic(_)
        | Error::OffsetRange { .. }
        | Error::RecordCount(_)
        | Error::BytesAfterBatch(_)
        | Error::Compression(_)
        | Error::Inflate { .. }
        | Error::TooLarge { .. }
        | Error::Record { .. }
        | Error::BytesAfterRecords(_)
        | Error::ControlKey
        | Error::ControlVersion(_)
        | Error::ControlValue(_) => Kind::Invalid,
    }
}

/// The batch that a produce request has for a partition, which must be exactly one. What follows it
/// is left out, as long as that is no other batch.
///
/// Its CRC is looked at only if a field under it makes no sense.
pub fn one_batch(records: Bytes) -> Result<RecordBatch, ValidationError> {
    if records.is_empty() {
        return Err(ValidationError::NoBatch);
    }
    let bytes = records.clone();
    match RecordBatch::parse(records) {
        Ok(batch) => Ok(batch),
        Err(Error::BytesAfterBatch(after)) => {
            let batch = bytes.slice(..bytes.len() - after);
            check_rest(&bytes[batch.len()..])?;
            Ok(RecordBatch::parse(batch)?)
        }
        Err(error @ (Error::OffsetRange { .. } | Error::RecordCount(_))) => {
            Err(BatchHeader::check_crc_of(&bytes)
                .err()
                .unwrap_or(error)
                .into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Bytes up to the magic, which is where the batches of all formats have it.
const UP_TO_MAGIC: usize = 17;
/// What the length of the smallest message of format v0 says.
const MIN_V0_LENGTH: i32 = 14;

/// Refuses what follows a batch if it is a whole one, or begins like none.
fn check_rest(rest: &[u8]) -> Result<(), ValidationError> {
    let Some(start) = rest.first_chunk::<UP_TO_MAGIC>() else {
        return Ok(());
    };
    let length = i32::from_be_bytes([start[8], start[9], start[10], start[11]]);
    let magic = start[16] as i8;
    if length < MIN_V0_LENGTH {
        return Err(Error::BatchLength(length).into());
    }
    if !(0..=MAGIC).contains(&magic) {
        return Err(Error::Magic(magic).into());
    }

    if rest.len() - LOG_OVERHEAD < length as usize {
        Ok(())
    } else {
        Err(ValidationError::NotOneBatch)
    }
}

/// Judges a batch that a client produces at `now_ms`.
pub fn for_produce(
    batch: &RecordBatch,
    rules: &Rules,
    now_ms: i64,
) -> Result<ValidatedBatch, ValidationError> {
    for_produce_within(batch, rules, usize::MAX, now_ms)
}

/// The same, where a batch that is encoded anew may become `max_size` bytes long. Beyond, it is
/// refused as too large, and no more than that was held of it.
pub fn for_produce_within(
    batch: &RecordBatch,
    rules: &Rules,
    max_size: usize,
    now_ms: i64,
) -> Result<ValidatedBatch, ValidationError> {
    let window = Window::around(now_ms, rules);
    batch.verify_crc()?;
    check_header(batch.header())?;
    let compression = batch.compression()?;
    let new_codec = rules
        .codec
        .filter(|codec| codec.compression() != compression);
    let needs_records = rules.compacted || new_codec.is_some();
    let walked_from = if compression == Compression::None {
        Depth::Uncompressed
    } else {
        Depth::All
    };

    let mut header = *batch.header();
    let mut body = batch.body();
    let mut max_timestamp = header.max_timestamp;
    if needs_records || rules.depth >= walked_from {
        let scan = walk(batch, rules, new_codec, max_size, window)?;
        max_timestamp = scan.max_timestamp;
        if let Some(anew) = scan.encoded_anew {
            (header, body) = (*anew.header(), anew.body());
        }
    } else {
        check_claimed_timestamps(&header, rules, window)?;
    }
    let mut log_append_time_ms = NO_TIMESTAMP;
    if rules.timestamp_type == TimestampType::LogAppendTime {
        header.set_log_append_time(now_ms, &body);
        log_append_time_ms = now_ms;
    } else {
        header.set_max_timestamp(TimestampType::CreateTime, max_timestamp, &body);
    }
    Ok(ValidatedBatch {
        header,
        body,
        log_append_time_ms,
    })
}

fn check_header(header: &BatchHeader) -> Result<(), ValidationError> {
    let BatchHeader {
        last_offset_delta,
        record_count,
        base_sequence,
        ..
    } = *header;
    if header.base_offset.0 != 0 {
        return Err(ValidationError::BaseOffset(header.base_offset.0));
    }

    if record_count == 0 || record_count - 1 != last_offset_delta {
        return Err(ValidationError::RecordCount {
            record_count,
            last_offset_delta,
        });
    }

    if header.is_control() {
        return Err(ValidationError::Control);
    }
    if header.has_producer_id() && base_sequence < 0 {
        return Err(ValidationError::Sequence(base_sequence));
    }
    Ok(())
}

/// What the records say.
struct RecordScan {
    max_timestamp: i64,
    /// The batch with another codec or other offsets, where it needs them.
    encoded_anew: Option<RecordBatch>,
}

fn walk(
    batch: &RecordBatch,
    rules: &Rules,
    new_codec: Option<Codec>,
    max_size: usize,
    window: Window,
) -> Result<RecordScan, ValidationError> {
    let header = batch.header();
    let body = batch.body_slice();
    let limit = rules.inflated_limit;
    let compression = batch.compression()?;
    let mut reader = match new_codec {
        Some(codec) => RecordReader::copying_to(encoder(codec, max_size), header, body, limit)?,
        None => RecordReader::new(header, body, limit)?,
    };
    let (max_timestamp, in_order) =
        check_records(&mut reader, header.timestamp_type(), rules, window)?;
    let codec = new_codec.unwrap_or(Codec::new(compression));
    let encoded = match (in_order, new_codec) {
        (true, None) => {
            return Ok(RecordScan {
                max_timestamp,
                encoded_anew: None,
            });
        }
        (true, Some(_)) => reader.into_copy(),
        (false, _) => renumber(encoder(codec, max_size), header, body, limit)?,
    };

    let encoded = encoded.ok_or(Error::TooLarge { limit: max_size })?;
    Ok(RecordScan {
        max_timestamp,
        encoded_anew: Some(sealed(header, codec, encoded)?),
    })
}

/// The times that a record may have.
#[derive(Clone, Copy)]
struct Window {
    earliest: i64,
    latest: i64,
}

impl Window {
    fn around(now_ms: i64, rules: &Rules) -> Self {
        let earliest = now_ms.saturating_sub(rules.timestamp_before_max_ms);
        Self {
            earliest,
            latest: now_ms.saturating_add(rules.timestamp_after_max_ms),
        }
    }

    fn holds(self, timestamp: i64) -> bool {
        timestamp == NO_TIMESTAMP || (self.earliest..=self.latest).contains(&timestamp)
    }
}

/// What can be said of the timestamps without the records.
fn check_claimed_timestamps(
    header: &BatchHeader,
    rules: &Rules,
    window: Window,
) -> Result<(), ValidationError> {
    if rules.timestamp_type == TimestampType::LogAppendTime {
        return Ok(());
    }
    let Window { earliest, latest } = window;

    // With the mark of log append time, all records have the greatest.
    let first = match header.timestamp_type() {
        TimestampType::CreateTime => header.base_timestamp,
        TimestampType::LogAppendTime => header.max_timestamp,
    };
    match [first, header.max_timestamp]
        .into_iter()
        .find(|timestamp| !window.holds(*timestamp))
    {
        Some(timestamp) => Err(ValidationError::Timestamp {
            timestamp,
            earliest,
            latest,
        }),
        None => Ok(()),
    }
}

/// Returns the greatest timestamp, and whether the offsets count up from 0.
fn check_records(
    reader: &mut RecordReader<'_>,
    claimed_type: TimestampType,
    rules: &Rules,
    window: Window,
) -> Result<(i64, bool), ValidationError> {
    let check_timestamps = rules.timestamp_type == TimestampType::CreateTime;
    let claims_append_time = claimed_type == TimestampType::LogAppendTime;
    let mut errors = Vec::new();
    let mut is_claim_refused = false;
    let mut max_timestamp = NO_TIMESTAMP;
    let mut in_order = true;

    for (index, record) in (0..).zip(reader) {
        let record = record?;
        in_order &= record.offset_delta == index;
        max_timestamp = max_timestamp.max(record.timestamp);
        let reason = if rules.compacted && !record.has_key {
            RecordReason::NoKey
        } else if check_timestamps && !window.holds(record.timestamp) {
            let Window { earliest, latest } = window;
            RecordReason::Timestamp {
                timestamp: record.timestamp,
                earliest,
                latest,
            }
        } else {
            // A forwarded batch may have the mark, if it has a time as well.
            is_claim_refused |=
                claims_append_time && !(check_timestamps && record.timestamp != NO_TIMESTAMP);
            continue;
        };

        if errors.len() < MAX_RECORD_ERRORS {
            errors.push(RecordError { index, reason });
        }
    }

    if is_claim_refused {
        return Err(ValidationError::LogAppendTime);
    }
    if errors.is_empty() {
        Ok((max_timestamp, in_order))
    } else {
        Err(ValidationError::Records(errors))
    }
}

#[cfg(test)]
mod tests;
