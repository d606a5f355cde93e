//! What a leader tells clients while its log lacks records.
//!
//! A read passes over lost offsets as over those that compaction has left. So clients wait while
//! another replica may have the records. That one leads soon (`hand_over`).
use super::partition::Partition;
use base::Offset;
use protocol::ErrorCode;
use std::time::Instant;
use storage::AppendInfo;

impl Partition {
    /// Whether another replica is about to lead if this one lacks records. It takes the lock that
    /// producers need.
    pub(crate) fn expects_successor(&self) -> bool {
        self.inspect(|leader| leader.expects_successor(Instant::now()))
            .unwrap_or(true)
    }

    /// Refuses a consumer while records are lost here and may be elsewhere. That holds for all
    /// offsets, because a lost marker decides about the records before it. Call it after the read,
    /// which may be what finds the loss.
    pub(crate) fn check_complete(&self) -> Result<(), ErrorCode> {
        match self.log.missing_from(Offset::ZERO).is_some() && self.expects_successor() {
            true => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            false => Ok(()),
        }
    }

    /// Returns where the log starts for consumers. The only replica starts behind its lost oldest
    /// records, so that a consumer who still needs them gets `OFFSET_OUT_OF_RANGE`. With followers
    /// it must not, because they would delete their copies.
    pub(crate) fn first_offset(&self) -> Offset {
        let mut start = self.log.earliest_offset();
        while let Some(gap) = self
            .log
            .missing_from(start)
            .filter(|gap| gap.from <= start && !self.has_followers())
        {
            start = gap.to;
        }
        start
    }

    /// Refuses to acknowledge a repeated batch whose first copy is lost. The producer then sends it
    /// in a new epoch, or aborts.
    pub(crate) fn check_duplicate(&self, info: &AppendInfo) -> Result<(), ErrorCode> {
        let is_lost = || {
            self.log
                .missing_from(info.first_offset)
                .is_some_and(|gap| gap.from <= info.last_offset)
        };
        match info.duplicate && is_lost() {
            true => self
                .check_complete()
                .and(Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)),
            false => Ok(()),
        }
    }
}
