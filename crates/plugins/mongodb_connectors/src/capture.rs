//! Copies collections and follows a change stream. A [`Plan`] says what to read, and a [`Format`]
//! makes the records.

mod copy;
mod hiding;
mod position;
mod requests;
mod task;

use super::{
    bson::{Bson, Document},
    client::Namespace,
};
use connect_api::{
    Result,
    record::{Record, SourcePartition},
};
use database_connectors::cdc::signals::SignalChannel;
pub(super) use hiding::HiddenField;
pub(super) use position::OffsetFormat;
pub(super) use requests::present_token;
use std::time::Duration;
pub(super) use task::Task;

/// When the existing documents are copied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CopyMode {
    Never,
    Initial,
    /// No changes follow the copy.
    InitialOnly,
    /// At each start of the task.
    Always,
    /// Also after a gap, which nobody has to accept.
    WhenNeeded,
}

pub(super) struct Plan {
    /// An empty name means all databases, or all collections.
    pub(super) scope: Namespace,
    /// The options of `$changeStream`.
    pub(super) stream_options: Document,
    /// The stages behind it.
    pub(super) pipeline: Vec<Bson>,
    pub(super) collation: Option<Document>,
    pub(super) copy: CopyMode,
    pub(super) allows_disk_use: bool,
    /// The cluster time at which a connector without an offset begins.
    pub(super) start_time: Option<u64>,
    /// Documents in one response. Zero lets the server choose.
    pub(super) fetch_size: i64,
    pub(super) max_poll_records: usize,
    pub(super) heartbeat_interval: Option<Duration>,
    pub(super) partition: SourcePartition,
    pub(super) offsets: OffsetFormat,
    pub(super) signal_channel: Option<SignalChannel>,
    /// The rules that hide a field, until a document with that field is found.
    pub(super) unconfirmed_rules: Vec<HiddenField>,
}

/// What an event asks of the task, beside sending its records.
pub(super) enum Effect {
    None,
    /// Count it as dropped, and show this reason.
    Dropped(String),
    /// Documents have come or gone without events. Stop until somebody accepts that.
    Diverged(String),
    /// Make the copy that this signal asks for.
    Copy(String),
}

pub(super) trait Format: Send + Sync {
    /// Returns the stages that copy a collection, or `None` to leave it out. `signal` is that of
    /// [`Effect::Copy`], or empty.
    fn copy_pipeline(&self, namespace: &Namespace, signal: &str) -> Option<Vec<Bson>>;

    /// Returns where the results of such a pipeline have their document's `_id`. `None` if it has
    /// stages of the user, which can change the id or need another index.
    fn id_path(&self, pipeline: &[Bson]) -> Option<&'static str> {
        pipeline.is_empty().then_some("_id")
    }

    /// Appends the records for an event, or for a document that is `copied` from a collection.
    /// After an error, it has appended none.
    fn convert(
        &mut self,
        document: &mut Document,
        copied: Option<&Namespace>,
        out: &mut Vec<Record>,
    ) -> Result<Effect>;

    /// Whether the changes of a collection get records.
    fn captures(&self, _namespace: &Namespace) -> bool {
        true
    }

    /// Fails if the earlier calls have had to guess whether a collection is captured.
    fn check_patterns(&self) -> Result<()> {
        Ok(())
    }

    /// Reads a signal from Kafka.
    fn signal(&self, _kind: &str, _data: String) -> Effect {
        Effect::None
    }

    fn begin_copy(&mut self, _signal: &str) {}

    /// Gets the last record of a copy before it is sent.
    fn end_copy(&self, _last: &mut Record) {}

    fn heartbeat(&self, token: &Document) -> Record;
}
