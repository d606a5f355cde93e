//! Pure: tells whether a topic would refuse a record, while the record that caused it is still known.
use query::SqlState;
use streams::Headers;

/// The most that a batch adds to its only record, and that a record adds to each header.
const BATCH_BYTES: usize = 128;
const HEADER_BYTES: usize = 10;

/// The limits of the topics that a statement names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutputLimits {
    /// Those of a sink's topic.
    pub results: TopicLimits,
    /// Those of the dead letter topic.
    pub dead_letters: TopicLimits,
}

/// Which records a topic takes. The default takes all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicLimits {
    /// The size of a batch, before compression.
    pub max_bytes: Option<usize>,
    /// Whether it is compacted.
    pub needs_key: bool,
    /// How far a timestamp may be before the clock.
    pub max_before_ms: Option<i64>,
    /// How far it may be after it.
    pub max_after_ms: Option<i64>,
}

/// What the limits look at.
#[derive(Clone, Copy)]
pub(crate) struct RecordShape<'a> {
    pub key_bytes: Option<usize>,
    pub value_bytes: usize,
    pub headers: &'a Headers,
    /// Its timestamp, less the present time.
    pub ahead_ms: i64,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Violation {
    #[error("it needs {bytes} bytes, and max.message.bytes or max.request.size allows {limit}")]
    Size { bytes: usize, limit: usize },
    #[error("it has no key, and the topic is compacted")]
    NoKey,
    #[error("its timestamp is more than message.timestamp.before.max.ms in the past")]
    Past,
    #[error("its timestamp is more than message.timestamp.after.max.ms in the future")]
    Future,
}

impl From<Violation> for super::WriteError {
    fn from(violation: Violation) -> Self {
        Self::Row(query::Error::new(
            SqlState::DATA_EXCEPTION,
            format!("the topic cannot take the result: {violation}"),
        ))
    }
}

impl TopicLimits {
    pub(crate) fn check(&self, record: RecordShape<'_>) -> Result<(), Violation> {
        let mut bytes = BATCH_BYTES + record.key_bytes.unwrap_or(0) + record.value_bytes;
        for (name, value) in record.headers.iter() {
            bytes += HEADER_BYTES + name.len() + value.as_deref().map_or(0, <[u8]>::len);
        }

        if let Some(limit) = self.max_bytes.filter(|limit| bytes > *limit) {
            Err(Violation::Size { bytes, limit })
        } else if self.needs_key && record.key_bytes.is_none() {
            Err(Violation::NoKey)
        } else if self.max_before_ms.is_some_and(|max| -record.ahead_ms > max) {
            Err(Violation::Past)
        } else if self.max_after_ms.is_some_and(|max| record.ahead_ms > max) {
            Err(Violation::Future)
        } else {
            Ok(())
        }
    }
}
