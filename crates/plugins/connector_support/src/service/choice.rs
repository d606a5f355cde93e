//! Pure: settings that choose between a few words, and what a sink does with a record that it
//! cannot write.

use connect_api::{
    Error,
    config_def::{Config, tolerates_errors},
    connector::SinkReply,
    record::SinkRecord,
};

/// Whether a setting has this word, in any case.
pub fn is(config: &Config, key: &str, word: &str) -> bool {
    config.string(key).eq_ignore_ascii_case(word)
}

/// What happens to a record that can never be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnBadRecord {
    /// The worker fails the task, or skips the record and writes a dead letter, as
    /// `errors.tolerance` says.
    Reject,
    /// The sink skips it with a warning.
    Warn,
}

impl OnBadRecord {
    /// `skips` says that a setting of the sink asks to skip. If the worker skips, too, it does so,
    /// since it counts the record and keeps it in the dead letter queue.
    pub fn new(config: &Config, skips: bool) -> Self {
        if skips && !tolerates_errors(config.settings()) {
            Self::Warn
        } else {
            Self::Reject
        }
    }

    /// Treats `records[index]`. Returns how many records the sink has dropped by that.
    pub fn apply(
        self,
        reply: &mut SinkReply,
        records: &[SinkRecord],
        index: usize,
        error: Error,
    ) -> u64 {
        match self {
            Self::Reject => reply.rejected.push((index, error)),
            Self::Warn => {
                let SinkRecord { at, offset, .. } = &records[index];
                tracing::warn!(partition = %at, offset, %error, "a record is skipped");
            }
        }
        (self == Self::Warn).into()
    }
}
