//! Validates a produced batch against the settings of its topic.
//!
//! The rules themselves are [`records::validate`]'s; here they get the topic's settings, the limits
//! that only the broker knows, and Kafka's error codes.
//!
//! Every record is looked at, so compressed batches are inflated, piece by piece. That may take
//! long: a batch of 100 KB can inflate to gigabytes. On a thread that serves connections only
//! [`MAX_INLINE_BYTES`] bytes of a batch are inflated, and for no longer than [`MAX_INLINE_TIME`]
//! in a row; what needs more is validated by [`ProducedBatch::validate_on_pool`] on a thread of its
//! own.
use crate::context::NodeContext;
use bytes::{Bytes, BytesMut};
use config::{TimestampType, TopicCompression, TopicConfig};
use host::threads::Threads;
use protocol::{ErrorCode, produce::response::BatchIndexAndErrorMessage};
use records::{
    Codec, Compression, Error, RecordBatch, RecordReader,
    validate::{self, Depth, Kind, Rules, ValidationError},
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;
use wire::Text;

/// First version of Produce whose clients know zstd (KIP-110).
const ZSTD_FROM_VERSION: i16 = 7;

/// Bytes that a batch may inflate to on a thread that serves connections: one or two milliseconds,
/// with gzip three.
const MAX_INLINE_BYTES: usize = 1 << 20;
/// A larger compressed body is likely to exceed [`MAX_INLINE_BYTES`], so it goes to the pool at
/// once.
const MAX_INLINE_BODY: usize = MAX_INLINE_BYTES / 4;
/// The same where another codec has to be written, which takes many times as long.
const MAX_INLINE_BODY_TO_RECOMPRESS: usize = MAX_INLINE_BYTES / 32;
/// How long a connection's thread may inflate batches in a row, before the pool gets the rest.
const MAX_INLINE_TIME: Duration = Duration::from_millis(5);

/// The threads that inflate long batches. Their number is bounded, and with it the memory: each
/// holds one piece of a batch, and with zstd its window.
#[derive(Debug)]
pub(crate) struct DecompressionPool {
    threads: Threads,
    permits: Arc<Semaphore>,
}

impl DecompressionPool {
    /// It takes half of the cores. Beyond four threads, only those count that the node has shards
    /// for.
    pub(crate) fn new(node: &NodeContext) -> Self {
        let cores = node.host.threads.cores();
        let count = (cores / 2).clamp(1, 4).max(node.shard_count() / 2);
        Self {
            threads: node.host.threads.clone(),
            permits: Arc::new(Semaphore::new(count)),
        }
    }

    /// Runs a validation when a thread is free. Callers are served in order.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        validate: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let permit = self
            .permits
            .clone()
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let validated = self.threads.blocking(move || {
            // The thread owns the permit, because it goes on if the caller is dropped.
            let _permit = permit;
            validate()
        });
        validated
            .await
            .expect("the validation of a batch does not panic")
    }
}

/// Why a batch is not appended, in the form of the response.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BatchError {
    pub code: ErrorCode,
    pub message: Option<String>,
    pub record_errors: Vec<BatchIndexAndErrorMessage>,
}

impl BatchError {
    fn with_message(code: ErrorCode, message: String) -> Self {
        Self {
            code,
            message: Some(message),
            record_errors: Vec::new(),
        }
    }
}

impl From<ErrorCode> for BatchError {
    fn from(code: ErrorCode) -> Self {
        Self {
            code,
            message: None,
            record_errors: Vec::new(),
        }
    }
}

impl From<ValidationError> for BatchError {
    fn from(rejected: ValidationError) -> Self {
        let code = match (&rejected, rejected.kind()) {
            // What Kafka answers if there is no such codec, or it cannot read the data.
            (ValidationError::Unreadable(Error::Inflate { .. } | Error::Compression(_)), _) => {
                ErrorCode::UNKNOWN_SERVER_ERROR
            }
            (_, Kind::Corrupt) => ErrorCode::CORRUPT_MESSAGE,
            (_, Kind::Invalid) => ErrorCode::INVALID_RECORD,
            (_, Kind::InvalidTimestamp) => ErrorCode::INVALID_TIMESTAMP,
        };

        let record_errors = rejected
            .record_errors()
            .iter()
            .map(|error| BatchIndexAndErrorMessage {
                batch_index: error.index,
                batch_index_error_message: Some(Text::from(error.reason.to_string())),
            })
            .collect();
        Self {
            code,
            message: Some(message_with_causes(&rejected)),
            record_errors,
        }
    }
}

/// Returns the message with its causes, which say what is wrong with the bytes.
fn message_with_causes(rejected: &ValidationError) -> String {
    let mut message = rejected.to_string();
    let mut cause = std::error::Error::source(rejected);
    while let Some(error) = cause {
        message.push_str(&format!(": {error}"));
        cause = error.source();
    }
    message
}

/// What a produce request holds for one partition.
#[derive(Clone, Debug)]
pub(crate) struct ProducedBatch {
    pub records: Bytes,
    pub topic: Arc<TopicConfig>,
    /// `max.decompressed.message.bytes`
    pub max_record_size: usize,
    pub version: i16,
    pub now_ms: i64,
}

impl ProducedBatch {
    /// Validates on the calling thread, and returns the batch to append. Returns `None` if that
    /// would take too long. `since` is when the caller began with the first of its batches.
    ///
    /// The batch is a slice of the request unless the topic stores another codec, or the producer's
    /// header named a wrong greatest timestamp. The log stamps its own time of append.
    pub(crate) fn validate_inline(
        &self,
        since: Instant,
    ) -> Option<Result<RecordBatch, BatchError>> {
        let batch = match self.one_batch() {
            Ok(batch) => batch,
            Err(refused) => return Some(Err(refused)),
        };

        let sent = batch.compression().unwrap_or_default();
        let stored = codec(&self.topic).map_or(sent, Codec::compression);
        let max_inline_body = if stored == sent {
            MAX_INLINE_BODY
        } else {
            MAX_INLINE_BODY_TO_RECOMPRESS
        };
        let is_plain = (sent, stored) == (Compression::None, Compression::None);
        if !is_plain
            && (batch.body_slice().len() > max_inline_body || since.elapsed() > MAX_INLINE_TIME)
        {
            return None;
        }

        match self.check_records(&batch, MAX_INLINE_BYTES) {
            Err(ValidationError::Unreadable(Error::TooLarge {
                limit: MAX_INLINE_BYTES,
            })) => None,
            validated => Some(self.batch_to_store(&batch, validated, MAX_INLINE_BYTES)),
        }
    }

    /// Like [`Self::validate_inline`], but on another thread and without a limit on time. Callers
    /// are served in order.
    pub(crate) async fn validate_on_pool(
        self,
        decompression_pool: &DecompressionPool,
    ) -> Result<RecordBatch, BatchError> {
        let validated = decompression_pool.run(move || {
            let batch = self.one_batch()?;
            let limit = records::inflated_limit(self.topic.max_message_bytes.as_usize());
            let validated = self.check_records(&batch, limit);
            self.batch_to_store(&batch, validated, limit)
        });
        validated.await
    }

    /// Parses the single batch, and checks what needs no decompression.
    fn one_batch(&self) -> Result<RecordBatch, BatchError> {
        let batch = validate::one_batch(self.records.clone())?;
        if matches!(batch.compression(), Ok(Compression::Zstd)) && self.version < ZSTD_FROM_VERSION
        {
            return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.into());
        }

        // Both what is sent and what is stored must fit.
        let size = batch.bytes().len();
        let limit = self.topic.max_message_bytes.as_usize();
        if size > limit {
            Err(too_large(size, limit))
        } else {
            Ok(batch)
        }
    }

    fn check_records(
        &self,
        batch: &RecordBatch,
        inflated_limit: usize,
    ) -> Result<validate::ValidatedBatch, ValidationError> {
        let rules = Rules {
            inflated_limit,
            ..rules(&self.topic)
        };
        let max_size = self.topic.max_message_bytes.as_usize();
        validate::for_produce_within(batch, &rules, max_size, self.now_ms)
    }

    /// As in Kafka, the limit applies only to compressed batches. `max.message.bytes` bounds the
    /// others.
    fn check_record_sizes(
        &self,
        batch: &RecordBatch,
        inflated_limit: usize,
    ) -> Result<(), BatchError> {
        if matches!(batch.compression(), Ok(Compression::None)) {
            return Ok(());
        }
        let records = RecordReader::new(batch.header(), batch.body_slice(), inflated_limit);
        for (index, record) in records.map_err(ValidationError::from)?.enumerate() {
            let size = record.map_err(ValidationError::from)?.size;
            let limit = self.max_record_size;
            if size > limit {
                let message = format!(
                    "record {index} has {size} bytes after decompression and the topic takes \
                     {limit} (max.decompressed.message.bytes)"
                );
                return Err(BatchError::with_message(ErrorCode::INVALID_RECORD, message));
            }
        }
        Ok(())
    }

    /// Turns the result of [`Self::check_records`] into the batch to store, or the client's error.
    fn batch_to_store(
        &self,
        batch: &RecordBatch,
        validated: Result<validate::ValidatedBatch, ValidationError>,
        inflated_limit: usize,
    ) -> Result<RecordBatch, BatchError> {
        let max_size = self.topic.max_message_bytes.as_usize();
        let accepted = validated.map_err(|rejected| match rejected {
            // The batch would be too large as it is stored. Or its records are, and Java's producer
            // then sends them in smaller batches.
            ValidationError::Unreadable(Error::TooLarge { limit })
                if limit == max_size || batch.record_count > 1 =>
            {
                let message = format!(
                    "the records of the batch take more than {limit} bytes (max.message.bytes)"
                );
                BatchError::with_message(ErrorCode::MESSAGE_TOO_LARGE, message)
            }
            rejected => rejected.into(),
        })?;

        // No record is larger than its batch, so the default costs nothing.
        if self.max_record_size < inflated_limit {
            self.check_record_sizes(batch, inflated_limit)?;
        }

        // With the log's append time, the log rewrites the header's timestamp anyway.
        let is_body_unchanged = accepted.body.as_ptr() == batch.body().as_ptr();
        let is_header_usable = accepted.header == *batch.header()
            || self.topic.message_timestamp_type == TimestampType::LogAppendTime;
        if is_body_unchanged && is_header_usable {
            return Ok(batch.clone());
        }

        let mut bytes = BytesMut::with_capacity(accepted.header.size_in_bytes());
        bytes.extend_from_slice(&accepted.header.to_bytes());
        bytes.extend_from_slice(&accepted.body);
        Ok(RecordBatch::parse(bytes.freeze()).map_err(ValidationError::Unreadable)?)
    }
}

fn too_large(size: usize, limit: usize) -> BatchError {
    let message =
        format!("the batch has {size} bytes and the topic takes {limit} (max.message.bytes)");
    BatchError::with_message(ErrorCode::MESSAGE_TOO_LARGE, message)
}

fn rules(topic: &TopicConfig) -> Rules {
    let milliseconds = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    Rules {
        compacted: topic.cleanup_policy.compact,
        timestamp_type: match topic.message_timestamp_type {
            TimestampType::CreateTime => records::TimestampType::CreateTime,
            TimestampType::LogAppendTime => records::TimestampType::LogAppendTime,
        },
        timestamp_before_max_ms: milliseconds(topic.message_timestamp_before_max_ms),
        timestamp_after_max_ms: milliseconds(topic.message_timestamp_after_max_ms),
        codec: codec(topic),
        depth: Depth::All,
        inflated_limit: MAX_INLINE_BYTES,
    }
}

fn codec(topic: &TopicConfig) -> Option<Codec> {
    let with_level = Codec::with_level;
    match topic.compression_type {
        TopicCompression::Producer => None,
        TopicCompression::Uncompressed => Some(Codec::new(Compression::None)),
        TopicCompression::Snappy => Some(Codec::new(Compression::Snappy)),
        TopicCompression::Gzip => Some(with_level(Compression::Gzip, topic.compression_gzip_level)),
        TopicCompression::Lz4 => Some(with_level(Compression::Lz4, topic.compression_lz4_level)),
        TopicCompression::Zstd => Some(with_level(Compression::Zstd, topic.compression_zstd_level)),
    }
}
