//! What the server gives to the workers of a sink, beyond what those of a view get.
use super::admission::RequestAdmission;
use query::Value;
use std::collections::BTreeMap;
use streams::{BoxError, Headers};

/// How the rows of a sink become records.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct SinkJob {
    /// Writes a row.
    pub value: Box<dyn RowWriter>,
    /// Gets the row of an event, or the key of an upsert. Without it, an event keeps its key.
    pub key: Option<Box<dyn RowWriter>>,
    /// The column that replaces the timestamp of an event.
    pub timestamp: Option<usize>,
    /// The column that replaces its headers.
    pub headers: Option<usize>,
    /// The headers of every event, in the place of its own.
    pub fixed_headers: Option<Headers>,
    /// Whether an event may keep the key and the headers of its record.
    pub inherits_parts: bool,
    /// The number of the topic's partitions.
    pub partitions: i32,
    /// Where it takes over from an earlier generation, for each source that causes events.
    pub resumptions: BTreeMap<usize, Resumption>,
    /// Whether it only emits what it has read already, because a later generation waits.
    pub is_draining: bool,
    /// Set for a sink of events, which could not take back what an outdated worker has written.
    pub request_admission: Option<RequestAdmission>,
}

/// How far the events of one source are emitted.
#[derive(Clone, Debug, Default)]
pub struct Resumption {
    /// The next offset of each partition. A missing one is 0.
    pub offsets: Vec<i64>,
    /// The watermark that has closed windows, if there was one.
    pub watermark: Option<i64>,
}

/// Writes the keys or the values of a sink.
pub trait RowWriter: Send + Sync {
    /// Appends the bytes of a row. Returns `false` if it stands for Kafka's null instead.
    fn write(&self, row: &[Value], out: &mut Vec<u8>) -> Result<bool, WriteError>;
}

/// Why a row was not written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// No record can hold this row.
    #[error(transparent)]
    Row(#[from] query::Error),
    /// The schema registry has failed.
    #[error(transparent)]
    Host(BoxError),
}
