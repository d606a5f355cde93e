//! The three epochs of a group whose assignment the broker computes (KIP-848).
//!
//! The group epoch rises when members, subscriptions or topics change. The assignment epoch is the
//! group epoch that the target assignment was computed for. A member's epoch is the assignment
//! epoch that it has reached.

use super::{Failure, MemberId};
use base::TopicId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The member epoch of a heartbeat that joins.
pub(crate) const JOIN_EPOCH: i32 = 0;
/// The member epoch of a heartbeat that leaves.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The member epoch of a static member that leaves and keeps its assignment.
pub(crate) const STATIC_LEAVE_EPOCH: i32 = -2;
/// The group epoch and the assignment epoch of a new group, so that no member is ever given
/// [`JOIN_EPOCH`].
pub(crate) const INITIAL_EPOCH: i32 = 1;

/// Partitions by topic. No set is empty.
pub(crate) type Partitions = BTreeMap<TopicId, BTreeSet<i32>>;

/// Checks the epoch of a heartbeat against the member's `current` and `previous` ones.
///
/// A member may join again at any time (KAFKA-19233). The previous epoch means that a response was
/// lost, and counts only if the member says that it owns nothing beyond its assignment.
pub(crate) fn check_member_epoch(
    sent: i32,
    current: i32,
    previous: i32,
    owns_only_assigned: impl FnOnce() -> bool,
) -> Result<(), Failure> {
    if sent == JOIN_EPOCH
        || sent == current
        || (sent < current && sent == previous && owns_only_assigned())
    {
        Ok(())
    } else {
        Err(Failure::FencedMemberEpoch { sent, current })
    }
}

/// What each member is to have in the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target<A> {
    pub(crate) epoch: i32,
    /// When it was computed, in milliseconds since 1970; 0 if that is unknown.
    pub(crate) computed_ms: i64,
    pub(crate) members: BTreeMap<MemberId, A>,
}

impl<A> Default for Target<A> {
    fn default() -> Self {
        Self {
            epoch: INITIAL_EPOCH,
            computed_ms: 0,
            members: BTreeMap::new(),
        }
    }
}

impl<A> Target<A> {
    /// Whether a new target is needed, and the last one is at least `interval` old (KIP-1263). One
    /// from the future, after the clock was set back, counts as old.
    pub(crate) fn is_due(&self, group_epoch: i32, now_ms: i64, interval: Duration) -> bool {
        let age = u128::try_from(now_ms.saturating_sub(self.computed_ms));
        let is_recent = self.computed_ms != 0 && age.is_ok_and(|age| age < interval.as_millis());
        group_epoch > self.epoch && !is_recent
    }
}
