//! Pure: the facts in the status of a task that other programs act on.
//!
//! What a task waits for has a field of its own, [`WaitKind`]. Other facts travel in Kafka's status
//! records, which have room only for one text, and which workers of several releases share. Their
//! texts are therefore a format: each is written and read here, and its marker never changes.

mod response;

// These grow with the worker, so they are no part of the API for plug-ins.
#[doc(hidden)]
pub use response::{ConnectorStatus, TaskStatus, may_quote_record, replace_free_texts};

use std::time::Duration;

const LOSS_MARKER: &str = ". The task stays failed until you run";
const RESTART_MARKER: &str = "\nStarts again ";
const WORKER_GONE_MARKER: &str = " is gone; ";
const FILE_NOTE_MARKER: &str = ", most recently in ";

/// Why a task waits. The health view decides by this whether somebody must act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitKind {
    /// A call has failed, and the task will repeat it.
    Retry,
    /// A part of the input does not exist or cannot be read.
    MissingInput,
    /// Input is ready, and something in the other system has held it back for too long.
    HeldBack,
    /// The wait is part of normal work, such as that for an open transaction.
    Normal,
}

impl WaitKind {
    /// Returns the value of the field `wait_kind` in a status.
    pub fn name(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::MissingInput => "missing_input",
            Self::HeldBack => "held_back",
            Self::Normal => "normal",
        }
    }

    /// Reads the field `wait_kind`.
    pub fn parse(name: &str) -> Option<Self> {
        [
            Self::Retry,
            Self::MissingInput,
            Self::HeldBack,
            Self::Normal,
        ]
        .into_iter()
        .find(|kind| kind.name() == name)
    }
}

/// The field `trace` of a status.
#[derive(Clone, Copy, Debug)]
pub struct Trace<'a>(pub &'a str);

impl<'a> Trace<'a> {
    /// Returns what was lost, if this was written by [`loss_trace`].
    pub fn loss(self) -> Option<&'a str> {
        self.0.split_once(LOSS_MARKER).map(|(loss, _)| loss)
    }

    /// Returns the error alone, and the time that [`with_restart`] has added, such as `after 10s`.
    pub fn split_restart(self) -> (&'a str, Option<&'a str>) {
        match self.0.split_once(RESTART_MARKER) {
            Some((error, when)) => (error, when.lines().next()),
            None => (self.0, None),
        }
    }

    /// Whether this trace of an unassigned task was written by [`worker_gone_trace`].
    pub fn is_worker_gone(self) -> bool {
        self.0.contains(WORKER_GONE_MARKER)
    }
}

/// Writes the trace of a task that stays failed until somebody accepts a loss.
pub fn loss_trace(loss: &str, how_to_accept: &str) -> String {
    format!("{loss}{LOSS_MARKER} {how_to_accept}")
}

/// Adds to a trace that the task starts again after a pause.
pub fn with_restart(trace: &str, pause: Duration) -> String {
    format!("{trace}{RESTART_MARKER}after {pause:?}")
}

/// Writes the trace of a task whose worker has ended without giving it up.
pub fn worker_gone_trace(worker: &str, what_follows: &str) -> String {
    format!("{worker}{WORKER_GONE_MARKER}{what_follows}")
}

/// Writes a warning that only says how a file was read, and so needs no attention.
pub fn file_note(note: &str, file: &str) -> String {
    format!("{note}{FILE_NOTE_MARKER}{file}")
}

/// Whether a warning was written by [`file_note`].
pub fn is_file_note(warning: &str) -> bool {
    warning.contains(FILE_NOTE_MARKER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_texts_are_written_and_read() {
        let loss = loss_trace("a gap", "it");
        assert_eq!(loss, "a gap. The task stays failed until you run it");
        assert_eq!(Trace(&loss).loss(), Some("a gap"));

        let restart = with_restart("full", Duration::from_secs(10));
        assert_eq!(restart, "full\nStarts again after 10s");
        assert_eq!(Trace(&restart).split_restart(), ("full", Some("after 10s")));

        let gone = worker_gone_trace("the worker a:1", "wait");
        assert_eq!(gone, "the worker a:1 is gone; wait");
        assert!(Trace(&gone).is_worker_gone() && !Trace(&loss).is_worker_gone());

        let note = file_note("read as UTF-16", "a.csv");
        assert_eq!(note, "read as UTF-16, most recently in a.csv");
        assert!(is_file_note(&note) && !is_file_note(&loss));
    }
}
