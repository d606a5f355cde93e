//! Logs, as the decisions of the crate `replication` see them.
use base::{LeaderEpoch, Offset};
use replication::{EpochEnd, LogEnds};
use storage::{EpochEndOffset, Log};

/// The part of a log before an offset, as decisions on replication see it.
pub(crate) struct LogPrefix<'a>(pub &'a Log, pub Offset);

impl LogEnds for LogPrefix<'_> {
    fn start(&self) -> Offset {
        self.0.earliest_offset()
    }

    fn end(&self) -> Offset {
        self.1.max(self.start())
    }

    fn high_watermark(&self) -> Offset {
        self.0.high_watermark().min(self.end())
    }

    fn first_epoch(&self) -> Option<LeaderEpoch> {
        WholeLog(self.0).first_epoch()
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        let last = (self.end() > self.start()).then(|| self.end().plus(-1))?;
        self.0.epoch_at(last)
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let found = WholeLog(self.0).end_of_epoch(epoch.min(self.last_epoch()?))?;
        Some(EpochEnd {
            end: found.end.min(self.end()),
            ..found
        })
    }
}

/// A log, as decisions on replication see it.
pub(crate) struct WholeLog<'a>(pub &'a Log);

impl LogEnds for WholeLog<'_> {
    fn start(&self) -> Offset {
        self.0.earliest_offset()
    }

    fn end(&self) -> Offset {
        self.0.log_end_offset()
    }

    fn durable_end(&self) -> Offset {
        self.0.durable_end_offset()
    }

    fn high_watermark(&self) -> Offset {
        self.0.high_watermark()
    }

    fn first_epoch(&self) -> Option<LeaderEpoch> {
        self.0.epoch_at(self.0.earliest_offset())
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.0.latest_epoch()
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let known = self.0.latest_epoch()?.min(epoch);
        let EpochEndOffset {
            leader_epoch,
            end_offset,
        } = self.0.end_offset_for_epoch(known)?;
        Some(EpochEnd {
            epoch: leader_epoch,
            end: end_offset,
        })
    }
}
