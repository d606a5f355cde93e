//! What the worker knows of a partition, and whether its commit log agrees with that.

use super::commit_log::CommitLog;
use connect_api::loss::{CommittedPosition, TopicIdentity};
use file_io::format::crc32;

#[derive(Clone, Default)]
pub(super) struct Origin {
    pub(super) identity: TopicIdentity,
    pub(super) committed: Option<CommittedPosition>,
    /// The number of the last reset of the offset.
    pub(super) reset: Option<i64>,
}

impl Origin {
    /// Returns where this log ended when the worker last committed an offset.
    pub(super) fn known_end(&self, log: &CommitLog) -> Option<i64> {
        self.committed
            .as_ref()?
            .bookmark
            .as_ref()?
            .strip_prefix(&prefix(log))?
            .parse()
            .ok()
    }

    /// Returns the number of a reset that no task has obeyed yet.
    pub(super) fn new_reset(&self, log: &CommitLog) -> Option<i64> {
        let obeyed = log.reset.map(|reset| reset.number);
        self.reset
            .filter(|_| self.reset > obeyed && self.known_end(log).is_none())
    }

    /// Whether the topic has lost records whose offsets new ones have taken.
    pub(super) fn is_truncated(&self) -> bool {
        self.committed.as_ref().is_some_and(|it| it.is_truncated)
    }
}

/// Returns the text that the worker stores beside its offset: a hash of the log's place, and where
/// it ends.
pub(super) fn bookmark(log: &CommitLog) -> Option<String> {
    Some(format!("{}{}", prefix(log), log.next_offset?))
}

fn prefix(log: &CommitLog) -> String {
    format!("{:08x}:", crc32(log.place.as_bytes()))
}
