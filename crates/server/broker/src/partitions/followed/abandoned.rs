//! Whether a follower must copy its log again from offsets that a leader has abandoned.
//!
//! Until a record of a later epoch is written, no leader can tell that a follower has already
//! dropped those records. So each one asks it to truncate there, which would remove sound copies of
//! all later records. A follower that knows the offsets sends a *probe* instead: one fetch from
//! there, which satisfies the leader, and shows whether both mean the same loss. If the logs really
//! diverge, the leader asks again, and the follower obeys.
use base::{LeaderEpoch, Offset};
use records::BatchHeader;
use replication::{Answer, Step};
use std::collections::BTreeSet;
use storage::{AbandonedOffsets, Gap, Log};

/// The probes of one leader epoch.
#[derive(Debug, Default)]
pub(super) struct Probes {
    started: BTreeSet<Offset>,
    pending: BTreeSet<Offset>,
}

impl Probes {
    /// Returns the offset of the next fetch, if that is a probe.
    pub(super) fn next(&self) -> Option<Offset> {
        self.pending.first().copied()
    }

    /// Returns whether a probe takes the place of this step.
    pub(super) fn replace(&mut self, log: &Log, step: Step) -> bool {
        let Step::Truncate(end) = step else {
            return false;
        };

        let known = log.abandoned_offsets();
        let is_abandoned = known.iter().any(|it| (it.from..it.to).contains(&end));
        let is_replaced = is_abandoned && self.started.insert(end);
        if is_replaced {
            self.pending.insert(end);
        } else {
            self.pending.retain(|offset| *offset < end);
        }
        is_replaced
    }

    /// Returns what is left to do after the answer to a probe, whose records are never appended.
    pub(super) fn answered(
        &mut self,
        log: &Log,
        answer: &Answer,
        step: Step,
        records: &[u8],
    ) -> Option<Step> {
        let offset = self.next()?;
        match (step, answer) {
            // The response had no room for this partition.
            (Step::Append { .. }, Answer::Records { high_watermark, .. })
                if records.is_empty() && *high_watermark > offset =>
            {
                None
            }
            (Step::Append { .. }, _) => {
                self.pending.remove(&offset);
                let agrees = abandoned_by(records).is_some_and(|it| log.has_abandoned(it));
                (!agrees).then_some(Step::Truncate(offset))
            }
            // Retention has removed these offsets on the leader.
            (Step::StartAt(_), _) => {
                self.pending.remove(&offset);
                None
            }
            _ => Some(step),
        }
    }
}

/// Whether an earlier leader has abandoned more than this gap, so that the records behind it must
/// go, too. The present leader cannot tell the fetch for a gap from one after a truncation.
pub(super) fn exceeds_gap(records: &[u8], gap: Gap, leader_epoch: LeaderEpoch) -> bool {
    abandoned_by(records).is_some_and(|it| it.to > gap.to && it.decided_in < leader_epoch)
}

fn abandoned_by(records: &[u8]) -> Option<AbandonedOffsets> {
    AbandonedOffsets::of_batch(&BatchHeader::read(records).ok()?)
}
