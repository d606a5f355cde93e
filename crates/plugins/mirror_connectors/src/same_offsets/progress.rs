//! Pure: how far the copy of a partition is, and when it must stop.
use copies::ledger::{Loss, Progress};
use std::ops::Range;

/// Why a partition is not copied now.
pub(super) enum Halt {
    /// It is tried again.
    Failure(connect_api::Error),
    /// It stays stopped.
    Loss(Loss),
}

impl<E: Into<connect_api::Error>> From<E> for Halt {
    fn from(error: E) -> Self {
        Self::Failure(error.into())
    }
}

#[derive(Debug, Default)]
pub(super) struct PartitionProgress {
    /// The log start offset and the high watermark on each side, as last seen.
    pub source: Range<i64>,
    pub copy: Range<i64>,
    pub failure: Option<String>,
    pub loss: Option<Loss>,
    /// The loss that a person has accepted. Its kind is excused until the copy has caught up.
    accepted: Option<Loss>,
    complete_ms: i64,
    /// A high watermark of the source that the copy has not reached, and when it was seen.
    milestone: Option<(i64, i64)>,
}

impl PartitionProgress {
    pub(super) fn resume(stored: &Progress, partition: i32, accepts_loss: bool) -> Self {
        let loss = stored.losses.get(&partition).copied();
        Self {
            loss: loss.filter(|_| !accepts_loss),
            accepted: loss.filter(|_| accepts_loss),
            complete_ms: stored.complete_ms,
            ..Self::default()
        }
    }

    /// Notes that the copy equals its source up to `end`. The source was asked at `asked_ms`.
    pub(super) fn advance(&mut self, end: i64, asked_ms: i64) {
        self.copy.end = end;
        self.failure = None;

        if end >= self.source.end {
            self.milestone = Some((end, asked_ms));
        }
        if let Some((_, seen_ms)) = self.milestone.take_if(|(offset, _)| *offset <= end) {
            self.complete_ms = seen_ms;
            self.accepted = None;
        }
        self.milestone.get_or_insert((self.source.end, asked_ms));
    }

    /// Fails if the source has deleted records that belong after those of the copy.
    pub(super) fn check_start(&self) -> Result<(), Loss> {
        let is_accepted = matches!(self.accepted, Some(Loss::Deleted(..)));
        match deleted(&self.source, &self.copy) {
            Some(loss) if !is_accepted => Err(loss),
            _ => Ok(()),
        }
    }

    /// Fails if a hole in the source may have been a tombstone for a record of the copy.
    pub(super) fn check_hole(&self, hole: i64, retention_ms: i64, now_ms: i64) -> Result<(), Loss> {
        let is_overtaken = !self.copy.is_empty() && now_ms - self.complete_ms > retention_ms;
        if is_overtaken && self.accepted.is_none() {
            return Err(Loss::Tombstones(hole));
        }
        Ok(())
    }

    /// Returns the offset below which the copy can delete, because its source has.
    pub(super) fn deletable(&self) -> Option<i64> {
        let is_sound =
            self.loss.is_none() && self.failure.is_none() && self.source.start <= self.copy.end;
        (is_sound && self.source.start > self.copy.start).then_some(self.source.start)
    }

    pub(super) fn add_to(&self, topic: &mut Progress, partition: i32) {
        topic.complete_ms = topic.complete_ms.min(self.complete_ms);
        topic.lag += (self.source.end - self.copy.end.max(self.source.start)).max(0);
        topic.failure = topic.failure.take().or_else(|| self.failure.clone());
        topic.losses.extend(self.loss.map(|loss| (partition, loss)));
    }
}

/// Returns what the source has deleted after the end of a copy. A new copy can begin anywhere.
pub(super) fn deleted(source: &Range<i64>, copy: &Range<i64>) -> Option<Loss> {
    (1..source.start)
        .contains(&copy.end)
        .then(|| Loss::Deleted(copy.end, source.start - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_never_reaches_the_end_still_has_a_true_delay() {
        let mut progress = PartitionProgress::default();
        for (now_ms, source_end, copy_end, complete_ms) in [
            (1, 10, 5, 0),
            (2, 20, 9, 0),
            (3, 30, 25, 1),
            (4, 40, 35, 3),
            (5, 40, 40, 5),
        ] {
            progress.source.end = source_end;
            progress.advance(copy_end, now_ms);
            assert_eq!(progress.complete_ms, complete_ms);
        }

        assert_eq!(progress.check_hole(40, 100, 105), Ok(()));
        assert_eq!(progress.check_hole(40, 100, 106), Err(Loss::Tombstones(40)));
    }
}
