//! Keeps the replicas equal when the only in-sync replica has lost records.
//!
//! Leader epochs prove that two logs have the same history, but not that both still have all of it.
//! A follower that skips its leader's gap looks just like one that has the records:
//!
//! ```text
//! leader       0 ───── 100 · · · · · 150     has lost the records from 100 on
//! follower A   0 ───── 100                   waits, because B has more
//! follower B   0 ────────── 120              skips from 120 on, joins, and takes over
//! follower C   0 ─────────────────── 150     returns too late, and truncates to 120
//! ```
//!
//! So only the follower with the longest log may skip, once the others have had their chance. The
//! offsets are then *abandoned*. This leader and all later ones make each replica that may not know
//! of that copy the log again from there, before it gets any newer record.
use super::Leader;
use crate::{EpochEnd, FetchPosition, Mismatch};
use base::{LeaderEpoch, NodeId, Offset};
use std::{collections::BTreeMap, ops::Range, time::Instant};

/// What becomes of a follower that asks for records which its leader has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapVerdict {
    /// It waits, because this replica may have them.
    WaitFor(NodeId),
    /// It skips them. The caller first stores the offsets as abandoned.
    Skip,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Gaps {
    /// The offset at which each follower was last told to wait.
    waiting_at: BTreeMap<NodeId, Offset>,
    abandoned: Vec<AbandonedGap>,
}

#[derive(Clone, Debug)]
struct AbandonedGap {
    offsets: Range<Offset>,
    decided_in: LeaderEpoch,
    followers: BTreeMap<NodeId, Truncation>,
}

/// Whether a follower must still remove what it has in an abandoned gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Truncation {
    Requested,
    Needless,
}

impl Leader {
    /// Takes note of offsets that the leader of an epoch has abandoned.
    pub fn note_abandoned(&mut self, offsets: Range<Offset>, decided_in: LeaderEpoch) {
        let gap = AbandonedGap {
            offsets,
            decided_in,
            followers: BTreeMap::new(),
        };
        self.gaps.abandoned.push(gap);
    }

    /// Decides on a follower that fetches from the first of these lost offsets.
    pub fn reached_gap(
        &mut self,
        follower: NodeId,
        lost: Range<Offset>,
        now: Instant,
    ) -> GapVerdict {
        let is_awaited = |id: &NodeId| {
            // Even the follower itself can take over, if it is in sync.
            self.isr.contains(*id) || *id != follower && self.may_have_record(*id, lost.start, now)
        };
        let replicas = self.partition().replicas.iter().copied();
        if let Some(other) = replicas.filter(|id| *id != self.me()).find(is_awaited) {
            self.gaps.waiting_at.insert(follower, lost.start);
            return GapVerdict::WaitFor(other);
        }

        // From now on the others wait for this follower, and then copy from it.
        self.gaps.waiting_at.remove(&follower);
        let epoch = self.partition().leader_epoch;
        let is_known =
            |gap: &AbandonedGap| gap.decided_in == epoch && gap.offsets.contains(&lost.start);
        if !self.gaps.abandoned.iter().any(is_known) {
            self.gaps.abandoned.push(AbandonedGap {
                offsets: lost,
                decided_in: epoch,
                followers: BTreeMap::from([(follower, Truncation::Needless)]),
            });
        }
        GapVerdict::Skip
    }

    /// Whether it is worth waiting for another replica to bring the record at this offset.
    fn may_have_record(&self, replica: NodeId, offset: Offset, now: Instant) -> bool {
        let is_recent = |time| now.saturating_duration_since(time) < self.settings.lag_time_max;

        let state = self.followers.get(&replica);
        let end = state.and_then(|state| state.end);

        // A lower fetch offset alone proves nothing: it may be filling a gap of its own.
        let waiting_at = self.gaps.waiting_at.get(&replica);
        if waiting_at.is_some_and(|&at| at <= offset && end <= Some(at)) {
            return false;
        }

        let last_fetch = state.and_then(|state| state.last_fetch);
        let is_ahead = end >= Some(offset) && last_fetch.is_some_and(|(at, _)| is_recent(at));
        // A replica that may lead has all committed records, so no timeout gives those up.
        let may_lead = self.isr.counted().contains(&replica);
        is_ahead || may_lead || is_recent(self.elected_at)
    }

    /// Checks a fetch that [`Self::accept`] has accepted against the abandoned offsets.
    ///
    /// # Errors
    /// Names where the follower must truncate, if it may have records there.
    pub fn check_abandoned(
        &mut self,
        follower: NodeId,
        position: &FetchPosition,
        log_start: Offset,
    ) -> Result<(), Mismatch> {
        // A replica that may be elected must never truncate committed records. It was checked when
        // it joined, or was asked before the decision.
        let may_lead = self.isr.counted().contains(&follower);

        for gap in &mut self.gaps.abandoned {
            let start = gap.offsets.start.max(log_start);
            let is_deleted = gap.offsets.end <= start.max(position.log_start);
            // A later leader has checked the follower before it sent a record of its epoch.
            if is_deleted || position.last_epoch > Some(gap.decided_in) {
                continue;
            }

            let agrees = match gap.followers.get(&follower) {
                Some(Truncation::Needless) => true,
                Some(Truncation::Requested) => position.offset <= start,
                None => may_lead || position.offset == start,
            };
            // A lower offset proves nothing, even the log start: it may be that of a gap.
            if !agrees && position.offset <= start {
                continue;
            }

            // A log without an epoch has nothing to truncate.
            if let Some(epoch) = position.last_epoch.filter(|_| !agrees) {
                gap.followers.insert(follower, Truncation::Requested);
                return Err(Mismatch::Diverging(EpochEnd { epoch, end: start }));
            }
            gap.followers.insert(follower, Truncation::Needless);
        }
        Ok(())
    }
}
