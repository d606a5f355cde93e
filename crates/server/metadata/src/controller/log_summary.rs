//! What a replica reports about its log, and when one log may take the place of another.
//!
//! KIP-966 proposes to elect the log with the latest leader epoch, and then the latest end. That
//! alone can lose committed records, because a leader commits those of earlier epochs without
//! writing one of its own:
//!
//! ```text
//! offset    9   10  11
//! A         4   5         led in epoch 5; nobody has copied its record
//! B         4   4   4     led in epoch 6, and has committed all three
//! ```
//!
//! So only logs that [continue](LogSummary::continues) the most trusted one are ranked that way.
use base::{LeaderEpoch, Offset};

/// The end of a replica's log, while its partition has no leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogSummary {
    /// The latest leader epochs with their start offsets, the oldest first.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The offset after the last record that the log still has.
    pub records_end: Offset,
    /// The log end offset. It is later than `records_end` if the log knows that it lost its tail.
    pub end: Offset,
    /// Whether records before `records_end` are missing.
    pub has_inner_gap: bool,
    /// Whether the broker has stopped uncleanly since this replica was last in sync.
    pub is_recovered: bool,
}

impl LogSummary {
    /// Describes a log that cannot be read now. It replaces no other, and no other replaces it.
    pub fn unreadable() -> Self {
        Self {
            end: Offset::MAX,
            has_inner_gap: true,
            ..Self::default()
        }
    }

    /// Whether this log has all records of the other one, and more.
    pub(super) fn continues(&self, other: &Self) -> bool {
        let has_same_history = other
            .last_epoch()
            .is_none_or(|epoch| self.epoch_before(other.records_end) == Some(epoch));

        // A leader that knows of a lost tail waits for a replica that has it, and does not give its
        // offsets to new records. A log with an earlier end would do neither.
        let knows_all_offsets = self.end >= other.end;

        has_same_history
            && knows_all_offsets
            && self.records_end > other.records_end
            && !self.has_inner_gap
    }

    /// Returns the leader epoch of the last record.
    pub(super) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epoch_before(self.records_end)
    }

    fn epoch_before(&self, end: Offset) -> Option<LeaderEpoch> {
        let entry = self.epochs.iter().rfind(|(_, start)| *start < end);
        entry.map(|(epoch, _)| *epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each digit is the leader epoch of a record, and each `?` a record of a lost tail.
    fn log(records: &str) -> LogSummary {
        let epochs = records.chars().map_while(|it| it.to_digit(10));
        let epochs = epochs.map(|epoch| LeaderEpoch(epoch as i32));
        let mut epochs: Vec<_> = epochs.zip((0..).map(Offset)).collect();
        let records_end = Offset(epochs.len() as i64);
        epochs.dedup_by_key(|(epoch, _)| *epoch);

        LogSummary {
            epochs,
            records_end,
            end: Offset(records.len() as i64),
            ..LogSummary::default()
        }
    }

    #[test]
    fn a_log_replaces_another_only_if_nothing_is_lost_by_that() {
        for (candidate, trusted, expected) in [
            ("444", "44", true),
            ("445", "44", true),
            ("4", "", true),
            ("44", "44", false),
            ("45", "444", false),
            ("4555", "444", false),
            ("4444", "45", false),
            ("444?", "44??", true),
            ("444", "44??", false),
        ] {
            let continues = log(candidate).continues(&log(trusted));
            assert_eq!(continues, expected, "{candidate} after {trusted}");
        }

        assert!(!log("444").continues(&LogSummary::unreadable()));
        assert!(!LogSummary::unreadable().continues(&log("")));
    }
}
