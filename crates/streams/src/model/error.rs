//! What can go wrong, and who decides about it.
//!
//! A record that cannot be read, processed or written goes to the task's [`ErrorPolicy`], which
//! skips it, sends it to a dead letter queue, or stops the task. A panic in a user's function
//! counts as a failure of its record.
//!
//! What is not the record's fault never reaches the policy: an outage of a service, or state that
//! cannot be read.

use super::record::InputRecord;
use client::TopicPartition;
use std::{
    any::Any,
    fmt,
    panic::{self, AssertUnwindSafe},
    sync::Arc,
};

/// An error of any type, as user code and serdes return it.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a topology cannot be built or a task cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The topology has these problems, such as stores without a name.
    #[error("the topology is not complete: {}", .0.join("; "))]
    Topology(Vec<String>),
    /// A record has failed, and the [`ErrorPolicy`] has stopped the task.
    #[error("`{node}` could not {kind} a record of {place}")]
    Record {
        /// Which step has failed.
        kind: ErrorKind,
        /// The name of the operator.
        node: Arc<str>,
        /// Partition and offset of the record, if it came from one.
        place: String,
        /// The cause.
        #[source]
        source: BoxError,
    },
    /// A state store cannot be opened, read or written.
    #[error("the state store failed")]
    State(#[source] BoxError),
    /// The task was given records of a topic that it does not read.
    #[error("no source of this task reads `{0}`")]
    UnknownTopic(Arc<str>),
    /// The topology has no state store with this name and type.
    #[error("there is no store `{0}` of this kind")]
    UnknownStore(String),
    /// The topics of the cluster do not fit the topology.
    #[error("the topics do not fit the topology: {}", .0.join("; "))]
    Topics(Vec<String>),
    /// The cluster cannot be reached, or refuses something.
    #[error("the cluster does not let the application go on")]
    Client(#[from] client::Error),
    /// The settings are not valid, or the instances cannot work together.
    #[error("the application `{application}` cannot run: {reason}")]
    Group {
        /// The application id.
        application: String,
        /// What is wrong.
        reason: String,
    },
    /// Another instance has the part of a store that was asked for.
    #[error("this part of `{store}` is not here{}", .host.as_ref().map(|host| format!(" but at {host}")).unwrap_or_default())]
    Elsewhere {
        /// The name of the state store.
        store: String,
        /// The instance that has the key, if it has set `application.server`.
        host: Option<crate::Host>,
    },
    /// The machine has no room for more threads, or a thread has panicked.
    #[error("a thread of the application has failed")]
    Thread(#[source] BoxError),
}

impl Error {
    /// Whether a service is away that a serde or a function needs, so that the same record may
    /// succeed later.
    ///
    /// These are the errors marked as [`Unavailable`](crate::serde::Unavailable), and async calls
    /// that have timed out.
    pub fn is_outage(&self) -> bool {
        is_outage(self)
    }
}

/// Whether an error or one of its causes is marked as an outage.
pub(crate) fn is_outage(error: &(dyn std::error::Error + 'static)) -> bool {
    client::Unavailable::marks(error)
}

/// What could not be done with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// Its key or value could not be read.
    Deserialize,
    /// A function returned an error or panicked.
    Process,
    /// The result could not be turned into bytes.
    Serialize,
    /// The producer or a broker refuses the result, for its size, its timestamp or a missing key.
    /// [`FailedRecord::record`] is the result itself.
    Produce,
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deserialize => "read",
            Self::Process => "process",
            Self::Serialize => "write",
            Self::Produce => "send",
        })
    }
}

/// The error of a result that no single input record has caused. The [`ErrorPolicy`] gets the cause
/// as the error, and the content as the record, without a partition.
#[derive(Debug, thiserror::Error)]
#[error("a result has failed")]
pub struct FailedResult {
    #[source]
    pub(crate) cause: BoxError,
    pub(crate) content: InputRecord,
}

impl FailedResult {
    /// Joins an error with what its dead letter should hold.
    pub fn new(cause: impl Into<BoxError>, content: InputRecord) -> Self {
        Self {
            cause: cause.into(),
            content,
        }
    }
}

/// A record that failed, as the [`ErrorPolicy`] sees it.
#[derive(Clone, Copy, Debug)]
pub struct FailedRecord<'a> {
    /// Which step has failed.
    pub kind: ErrorKind,
    /// The operator that failed.
    pub node: &'a str,
    /// Where the record came from. `None` in a punctuation.
    pub partition: Option<&'a TopicPartition>,
    /// The record as it came from there.
    pub record: Option<&'a InputRecord>,
    /// Why it has failed.
    pub error: &'a BoxError,
}

impl FailedRecord<'_> {
    /// Whether a function has panicked, which can be a bug and not the fault of the record.
    pub fn is_panic(&self) -> bool {
        self.error.is::<Panic>()
    }
}

#[derive(Debug, thiserror::Error)]
#[error("panic: {0}")]
struct Panic(String);

/// What is done about a failed record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Stop the task with an error. The record is not committed.
    Fail,
    /// Go on with the next record.
    Skip,
    /// Send the record as it came in to this topic, and go on. Headers say what went wrong.
    DeadLetter(Arc<str>),
}

/// Decides about failed records. See [`ErrorPolicy::new`] for decisions that depend on the record.
#[derive(Clone)]
pub struct ErrorPolicy {
    decide: Decide,
    pub(crate) late: Option<Decide>,
    pub(crate) counter: Option<Counter>,
    reads_records: bool,
    pub(crate) logs_causes: bool,
    pub(crate) carries_sources: bool,
}

type Counter = Arc<dyn Fn(&FailedRecord<'_>) -> &'static str + Send + Sync>;
type Decide = Arc<dyn Fn(&FailedRecord<'_>) -> Decision + Send + Sync>;

/// A policy that panics has decided nothing.
fn ask(decide: &Decide, failed: &FailedRecord<'_>) -> Decision {
    panic::catch_unwind(AssertUnwindSafe(|| decide(failed))).unwrap_or(Decision::Fail)
}

impl ErrorPolicy {
    /// A policy that looks at each failed record.
    ///
    /// ```
    /// use mainstem_streams::{Decision, ErrorKind, ErrorPolicy};
    ///
    /// let policy = ErrorPolicy::new(|failed| match failed.kind {
    ///     ErrorKind::Deserialize => Decision::DeadLetter("unreadable".into()),
    ///     _ => Decision::Fail,
    /// });
    /// # let _ = policy;
    /// ```
    pub fn new(decide: impl Fn(&FailedRecord<'_>) -> Decision + Send + Sync + 'static) -> Self {
        Self {
            decide: Arc::new(decide),
            late: None,
            counter: None,
            reads_records: true,
            logs_causes: true,
            carries_sources: false,
        }
    }

    /// The same decision for every record.
    pub fn always(decision: Decision) -> Self {
        let reads_records = matches!(decision, Decision::DeadLetter(_));
        Self {
            reads_records,
            ..Self::new(move |_| decision.clone())
        }
    }

    /// Decides about [late](crate::DropReason::Late) records, once for each. Without this call they
    /// are counted and skipped.
    ///
    /// ```
    /// use mainstem_streams::{Decision, ErrorPolicy};
    ///
    /// let policy = ErrorPolicy::default().on_late(|_| Decision::DeadLetter("late".into()));
    /// # let _ = policy;
    /// ```
    #[must_use]
    pub fn on_late(
        self,
        decide: impl Fn(&FailedRecord<'_>) -> Decision + Send + Sync + 'static,
    ) -> Self {
        Self {
            late: Some(Arc::new(decide)),
            reads_records: true,
            ..self
        }
    }

    /// Commits counts of the records that tasks skip with their offsets, so that they outlive a
    /// restart or a failover.
    ///
    /// `counter` names the count of a failed record. Late ones count as `late`, and dead letters
    /// also as `deadLetters`. [`Handle::skipped_records`](crate::Handle::skipped_records) returns
    /// the counts.
    #[must_use]
    pub fn count_as(
        self,
        counter: impl Fn(&FailedRecord<'_>) -> &'static str + Send + Sync + 'static,
    ) -> Self {
        Self {
            counter: Some(Arc::new(counter)),
            ..self
        }
    }

    /// Makes dead letters behind a repartition topic the records of the source topics, with their
    /// positions, so that they can be read and replayed.
    ///
    /// Each record of a repartition topic then carries a copy of its source record, if that has at
    /// most 256 KiB. Results that have waited in a cache or a store carry none.
    #[must_use]
    pub fn with_source_records(self) -> Self {
        Self {
            carries_sources: true,
            ..self
        }
    }

    /// Spares caches a copy of each input record that changes them.
    ///
    /// If a result fails when its cache is flushed, [`FailedRecord::record`] then has only the
    /// offset of the input record. A dead letter for it has neither key nor value.
    #[must_use]
    pub fn without_copies(self) -> Self {
        Self {
            reads_records: false,
            ..self
        }
    }

    /// Keeps the reason why a record has failed out of the log and the instance's status, because
    /// it can quote the record. The policy and the returned [`Error`] still have it.
    #[must_use]
    pub fn without_logged_causes(self) -> Self {
        Self {
            logs_causes: false,
            ..self
        }
    }

    /// Whether it may need the bytes of a record, so that caches must keep them.
    #[inline]
    pub(crate) fn reads_records(&self) -> bool {
        self.reads_records
    }

    pub(crate) fn decide(&self, failed: &FailedRecord<'_>) -> Decision {
        ask(&self.decide, failed)
    }

    pub(crate) fn decide_late(&self, late: &FailedRecord<'_>) -> Decision {
        self.late
            .as_ref()
            .map_or(Decision::Skip, |decide| ask(decide, late))
    }
}

/// [`Decision::Fail`], as in Kafka Streams.
impl Default for ErrorPolicy {
    fn default() -> Self {
        Self::always(Decision::Fail)
    }
}

impl fmt::Debug for ErrorPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ErrorPolicy")
    }
}

/// Why an operator gave up on a record.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The policy decides.
    Record(ErrorKind, BoxError),
    /// The task stops. The box keeps the result of every call on a record's path small.
    Fatal(Box<Error>),
}

impl Failure {
    pub(crate) fn process(error: impl Into<BoxError>) -> Self {
        Self::Record(ErrorKind::Process, error.into())
    }

    /// The failure of a record whose timestamp is negative, or so large that sums of it and a few
    /// durations overflow.
    #[cold]
    pub(crate) fn invalid_timestamp(timestamp: i64) -> Self {
        if timestamp < 0 {
            return Self::Record(
                ErrorKind::Deserialize,
                format!("the timestamp {timestamp} is negative").into(),
            );
        }
        Self::process(format!("the timestamp {timestamp} is beyond all windows"))
    }

    #[cold]
    pub(crate) fn future_timestamp(timestamp: i64, latest: i64) -> Self {
        let reason = format!(
            "the timestamp {timestamp} is in the future, and at most {latest} is allowed; check \
             the clock and the unit of its producer, or raise `mainstem.timestamp.after.max.ms` \
             and the topics' `message.timestamp.after.max.ms`"
        );
        Self::Record(ErrorKind::Deserialize, reason.into())
    }

    /// The error that stops the task, where no policy is asked.
    pub(crate) fn into_error(self, node: &str, place: &str) -> Error {
        match self {
            Self::Fatal(error) => *error,
            Self::Record(kind, source) => Error::Record {
                kind,
                node: node.into(),
                place: place.to_owned(),
                source,
            },
        }
    }

    /// Whether the current record is not to blame.
    pub(crate) fn stops_task(&self) -> bool {
        match self {
            Self::Fatal(_) => true,
            Self::Record(_, error) => is_outage(&**error),
        }
    }
}

impl From<Error> for Failure {
    #[cold]
    fn from(error: Error) -> Self {
        Self::Fatal(Box::new(error))
    }
}

/// Calls a user's function. A panic becomes the failure of the current record, and keeps its type
/// if it is a [`BoxError`].
#[inline]
pub(crate) fn guard<R>(kind: ErrorKind, call: impl FnOnce() -> R) -> Result<R, Failure> {
    match panic::catch_unwind(AssertUnwindSafe(call)) {
        Ok(result) => Ok(result),
        Err(payload) => Err(panicked(kind, payload)),
    }
}

#[cold]
fn panicked(kind: ErrorKind, payload: Box<dyn Any + Send>) -> Failure {
    let payload = match payload.downcast::<BoxError>() {
        Ok(error) => return Failure::Record(kind, *error),
        Err(other) => other,
    };
    let text = match payload.downcast::<String>() {
        Ok(text) => *text,
        Err(other) => other
            .downcast_ref::<&str>()
            .copied()
            .unwrap_or_default()
            .to_owned(),
    };
    Failure::Record(kind, Box::new(Panic(text)))
}

/// Calls a user's function that takes and gives values of a topology.
#[inline]
pub(crate) fn call<R>(function: impl FnOnce() -> R) -> Result<R, Failure> {
    guard(ErrorKind::Process, function)
}
