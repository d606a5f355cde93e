//! Members that leave or time out.

use super::{ConsumerGroup, Event, member::MemberState};
use crate::{MemberId, counts::Counts, sessions::Timeout, turn::Turn};
use std::collections::BTreeSet;

impl ConsumerGroup {
    pub(super) fn remove_timed_out(
        &self,
        turn: &mut Turn<'_>,
        member_id: &MemberId,
        timeout: Timeout,
    ) {
        let Some(member) = self.members.get(member_id) else {
            return;
        };
        let is_awaited =
            member.profile.classic.is_some() || member.progress.state == MemberState::Unrevoked;
        let event = match timeout {
            Timeout::Session => Event::SessionTimedOut(member_id.clone()),
            Timeout::Rebalance { epoch } if epoch == member.progress.epoch && is_awaited => {
                Event::RebalanceTimedOut(member_id.clone())
            }
            Timeout::Rebalance { .. } => return,
        };
        self.report(turn, event);
        self.remove(turn, &[member_id].into());
    }

    /// Writes the removal of members. Their partitions are free at once, and the next heartbeat
    /// computes a new target.
    pub(super) fn remove(&self, turn: &mut Turn<'_>, member_ids: &BTreeSet<&MemberId>) {
        if self.downgrade_without(turn, member_ids) {
            return;
        }
        let mut patterns: Counts = Counts::default();
        for member_id in member_ids {
            turn.out.records.extend(self.member_tombstones(member_id));
            self.members[*member_id]
                .profile
                .subscription
                .pattern
                .iter()
                .for_each(|pattern| patterns.add(pattern));
        }

        let unused = patterns
            .keys()
            .filter(|pattern| patterns.get(*pattern) == self.index.patterns.get(*pattern));
        let unused = unused.filter(|pattern| self.matches.contains_key(*pattern));
        turn.out
            .records
            .extend(unused.map(|pattern| self.matches_tombstone(pattern)));
        turn.out
            .records
            .push(self.group_record(self.next_epoch(), self.metadata_hash));
    }
}
