//! A replica's log in memory, of which a power cut takes what was not synced.
use base::{LeaderEpoch, Offset};
use metadata::controller::LogSummary;
use replication::{EpochEnd, LogEnds};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) value: u64,
}

#[derive(Debug, Default)]
pub(crate) struct ReplicaLog {
    start: Offset,
    records: Vec<Record>,
    /// Epoch and start offset, both growing.
    epochs: Vec<(LeaderEpoch, Offset)>,
    high_watermark: Offset,
    /// Everything before it survives a power cut.
    synced: Offset,
}

impl ReplicaLog {
    /// The epoch of a new leader starts where the log ends.
    pub(crate) fn begin_epoch(&mut self, epoch: LeaderEpoch) {
        let end = self.end();
        if self.last_epoch() != Some(epoch) {
            self.epochs
                .retain(|&(other, start)| other < epoch && start < end);
            self.epochs.push((epoch, end));
        }
    }

    pub(crate) fn append(&mut self, record: Record) {
        let newest = self.records.last().map(|last| last.epoch);
        assert!(
            newest <= Some(record.epoch),
            "epochs in a log never go back"
        );
        self.begin_epoch(record.epoch);
        self.records.push(record);
    }

    /// Removes everything from `offset` on, also epochs without a record.
    pub(crate) fn truncate(&mut self, offset: Offset) {
        self.records
            .truncate(usize::try_from(offset - self.start).unwrap_or(0));
        self.epochs.retain(|&(_, start)| start < offset);
        self.start = self.start.min(offset);
        self.high_watermark = self.high_watermark.min(offset);
        self.synced = self.synced.min(offset);
    }

    pub(crate) fn start_at(&mut self, offset: Offset) {
        *self = Self {
            start: offset,
            high_watermark: offset,
            synced: offset,
            ..Self::default()
        };
    }

    /// What retention does, to committed records only.
    pub(crate) fn remove_before(&mut self, start: Offset) {
        if start <= self.start {
            return;
        }
        self.records.drain(..(start - self.start) as usize);
        self.start = start;
        let passed = self.epochs.partition_point(|&(_, other)| other <= start);
        self.epochs.drain(..passed.saturating_sub(1));
        if let Some((_, first)) = self.epochs.first_mut() {
            *first = start.max(*first);
        }
        self.high_watermark = self.high_watermark.max(start);
        self.synced = self.synced.max(start);
    }

    pub(crate) fn set_high_watermark(&mut self, high_watermark: Offset) {
        assert!(
            high_watermark <= self.end(),
            "nothing is committed that the log does not have"
        );
        assert!(
            high_watermark >= self.high_watermark,
            "the high watermark never goes back"
        );
        self.high_watermark = high_watermark;
    }

    pub(crate) fn summary(&self) -> LogSummary {
        LogSummary {
            epochs: self.epochs.clone(),
            records_end: self.end(),
            end: self.end(),
            ..LogSummary::default()
        }
    }

    pub(crate) fn sync(&mut self) {
        self.synced = self.end();
    }

    pub(crate) fn synced(&self) -> Offset {
        self.synced
    }

    /// What the checkpoint says after a restart may be old.
    pub(crate) fn forget_high_watermark(&mut self, checkpoint: Offset) {
        self.high_watermark = checkpoint;
    }

    pub(crate) fn read(&self, from: Offset, count: usize) -> &[Record] {
        let from = (from - self.start) as usize;
        &self.records[from..self.records.len().min(from + count)]
    }

    /// Whether the log agrees with `committed`, which begins at offset 0, up to `end`.
    pub(crate) fn agrees(&self, committed: &[Record], end: Offset) -> bool {
        let from = self.start.0 as usize;
        let to = end.0 as usize;
        from >= to
            || committed
                .get(from..to)
                .is_some_and(|committed| self.records.starts_with(committed))
    }
}

impl LogEnds for ReplicaLog {
    fn start(&self) -> Offset {
        self.start
    }

    fn end(&self) -> Offset {
        self.start.plus(self.records.len() as i64)
    }

    fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    fn first_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs
            .first()
            .filter(|(_, start)| *start <= self.start)
            .map(|&(epoch, _)| epoch)
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last().map(|&(epoch, _)| epoch)
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let next = self.epochs.partition_point(|&(other, _)| other <= epoch);
        let end = self
            .epochs
            .get(next)
            .map_or(self.end(), |&(_, start)| start);
        match next.checked_sub(1) {
            Some(found) => Some(EpochEnd {
                epoch: self.epochs[found].0,
                end,
            }),
            None if self.epochs.is_empty() => None,
            None => Some(EpochEnd { epoch, end }),
        }
    }
}
