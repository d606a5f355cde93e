//! Pure: the records in which a worker keeps what it could not read, compute or write.
use super::{job::ViewJob, origin::Place};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use streams::{BoxError, OutputRecord, Partitioning};

/// An error can quote a whole value, and must fit into a record beside that.
const MAX_MESSAGE_BYTES: usize = 1000;

/// The list has only the start of a larger value, so that no entry is too large to be written.
const MAX_VALUE_BYTES: usize = 64 << 10;

/// Blocks until a topic exists.
pub type ProvideTopic = Box<dyn Fn() -> Result<(), BoxError> + Send + Sync>;

/// What becomes of bad records.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct RejectionJob {
    /// Gets the value of each, with a [`RejectedRecord`] as its key.
    pub topic: Arc<str>,
    /// Creates that topic, which most views never need.
    pub provide_topic: ProvideTopic,
    /// Gets each record as it was, with the headers that Kafka Streams adds.
    pub dead_letter_topic: Option<Arc<str>>,
}

/// Where a rejected record was, and what is wrong with it. It is stored as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct RejectedRecord {
    /// The source's topic. A group or a table's row has none.
    pub topic: Option<String>,
    /// Its partition there.
    pub partition: Option<i32>,
    /// Its offset there.
    pub offset: Option<i64>,
    /// What has failed.
    pub error: String,
    /// The values for which it has failed.
    pub row: Option<String>,
}

/// The part of the work that has failed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum FailedStep {
    Reading,
    Computing,
    Writing,
}

pub(super) struct Rejection<'a> {
    pub step: FailedStep,
    pub message: &'a str,
    pub place: Option<Place<'a>>,
    pub row: Option<String>,
}

impl<'a> Rejection<'a> {
    pub(super) fn of_record(step: FailedStep, message: &'a str, place: Place<'a>) -> Self {
        Self {
            step,
            message,
            place: Some(place),
            row: None,
        }
    }

    /// Returns the error, and what has caused it.
    pub(super) fn describe(&self, job: &ViewJob) -> String {
        let message = self.short_message();
        match (self.place, &self.row) {
            (
                Some(Place {
                    source,
                    partition,
                    record,
                }),
                _,
            ) => format!(
                "{message}, in the record {}-{partition}@{}",
                job.sources[source].topic, record.offset
            ),
            (None, Some(row)) => format!("{message}, in the {row}"),
            (None, None) => message.to_owned(),
        }
    }

    /// Returns the record for `SHOW REJECTED ROWS`.
    pub(super) fn entry(&self, job: &ViewJob, now_ms: i64) -> OutputRecord {
        let key = RejectedRecord {
            topic: self.place.map(|it| job.sources[it.source].topic.clone()),
            partition: self.place.map(|it| it.partition),
            offset: self.place.map(|it| it.record.offset),
            error: self.short_message().to_owned(),
            row: self.row.clone(),
        };
        let value = self.place.and_then(|it| it.record.value.as_ref());
        let key = serde_json::to_vec(&key).expect("it has only texts and numbers");
        OutputRecord {
            topic: Arc::clone(&job.rejections.topic),
            partition: Partitioning::To(0),
            timestamp: now_ms,
            key: Some(key.into()),
            value: value.map(|it| it.slice(..it.len().min(MAX_VALUE_BYTES))),
            headers: <_>::default(),
        }
    }

    pub(super) fn dead_letter(&self, job: &ViewJob, now_ms: i64) -> Option<OutputRecord> {
        let topic = job.rejections.dead_letter_topic.clone()?;
        let Place {
            source,
            partition,
            record,
        } = self.place?;
        let exception = match self.step {
            FailedStep::Reading => "DeserializationException",
            FailedStep::Computing => "ProcessingException",
            FailedStep::Writing => "SerializationException",
        };

        let mut headers = record.headers.clone();
        headers.push("__streams.errors.exception", exception);
        headers.push("__streams.errors.message", self.short_message().to_owned());
        headers.push("__streams.errors.topic", job.sources[source].topic.clone());
        headers.push("__streams.errors.partition", partition.to_string());
        headers.push("__streams.errors.offset", record.offset.to_string());
        Some(OutputRecord {
            topic,
            partition: Partitioning::ByKey,
            timestamp: if record.timestamp < 0 {
                now_ms
            } else {
                record.timestamp
            },
            key: record.key.clone(),
            value: record.value.clone(),
            headers,
        })
    }

    fn short_message(&self) -> &str {
        &self.message[..self.message.floor_char_boundary(MAX_MESSAGE_BYTES)]
    }
}
