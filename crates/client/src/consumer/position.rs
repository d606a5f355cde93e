use records::BatchHeader;

/// A position in the log of a partition. With the leader epoch, the consumer notices if the log was
/// truncated before it (KIP-320).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The offset of the next record.
    pub offset: i64,
    /// The leader epoch of the last record before it. `None` if nothing was read before.
    pub leader_epoch: Option<i32>,
}

impl Position {
    /// The position after this batch.
    pub(super) fn after(batch: &BatchHeader) -> Self {
        Self {
            offset: batch.next_offset().0,
            leader_epoch: known(batch.partition_leader_epoch.0),
        }
    }
}

impl From<i64> for Position {
    fn from(offset: i64) -> Self {
        Self {
            offset,
            leader_epoch: None,
        }
    }
}

/// Converts an epoch of the protocol, where -1 means none.
pub(super) fn known(leader_epoch: i32) -> Option<i32> {
    (leader_epoch >= 0).then_some(leader_epoch)
}

/// A leader's response about the end of a leader epoch in its log. If it does not have the epoch,
/// it answers about the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EpochEnd {
    pub(super) leader_epoch: i32,
    /// -1 if the log has no records of that epoch or earlier ones.
    pub(super) end_offset: i64,
}

impl EpochEnd {
    /// Whether the log has this offset in the epoch that was asked about.
    pub(super) fn reaches(self, offset: i64) -> bool {
        self.position().is_some_and(|end| end.offset >= offset)
    }

    pub(super) fn position(self) -> Option<Position> {
        let leader_epoch = known(self.leader_epoch)?;
        (self.end_offset >= 0).then_some(Position {
            offset: self.end_offset,
            leader_epoch: Some(leader_epoch),
        })
    }
}
