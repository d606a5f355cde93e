//! What is kept of one member. Each half is one record in the log.

use super::{Assignment, TopicPartition};
use crate::{Error, Failure, Generation, InstanceId, Protocol, timers::millis};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use wire::Text;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) profile: Profile,
    pub(super) progress: Progress,
}

/// What a member says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Profile {
    pub(super) instance_id: Option<InstanceId>,
    pub(super) rack_id: Option<Text>,
    pub(super) client_id: Text,
    pub(super) client_host: Text,
    pub(super) subscription: Subscription,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) assignor: Option<Text>,
    /// Set for a member that uses JoinGroup and SyncGroup.
    pub(super) classic: Option<ClassicProfile>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subscription {
    /// Shared, so that a heartbeat which leaves them alone neither copies nor compares them.
    pub(super) topics: Arc<BTreeSet<Text>>,
    /// Never empty.
    pub(super) pattern: Option<Text>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClassicProfile {
    pub(super) session_timeout_ms: i32,
    /// Most preferred first; each name once.
    pub(super) protocols: Vec<Protocol>,
}

/// How far a member has come towards its target assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(super) epoch: i32,
    pub(super) previous_epoch: i32,
    pub(super) state: MemberState,
    pub(super) assigned: HeldPartitions,
    /// What the member has been told to give up, and has not confirmed yet.
    pub(super) revoking: HeldPartitions,
}

/// Partitions, each with the member epoch in which the member got it.
pub(super) type HeldPartitions = BTreeMap<TopicPartition, i32>;

/// The numbers are those of the record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MemberState {
    /// It has all of its target for its epoch.
    #[default]
    Stable = 0,
    /// It must give up partitions before it gets a new epoch.
    Unrevoked = 1,
    /// It waits for partitions that others still hold.
    Unreleased = 2,
}

impl Member {
    /// The error for an offset request with the wrong epoch. A classic member knows its epoch as a
    /// generation.
    pub(super) fn stale_epoch(&self, sent: i32) -> Failure {
        let current = self.progress.epoch;
        match self.profile.classic {
            Some(_) => Error::IllegalGeneration {
                sent: Generation(sent),
                current: Generation(current),
            }
            .into(),
            None => Failure::StaleMemberEpoch { sent, current },
        }
    }
}

impl Profile {
    pub(super) fn rebalance_timeout(&self) -> Duration {
        millis(self.rebalance_timeout_ms)
    }
}

impl ClassicProfile {
    pub(super) fn new(
        session_timeout_ms: i32,
        protocols: impl IntoIterator<Item = Protocol>,
    ) -> Self {
        let mut names = BTreeSet::new();
        let distinct = protocols
            .into_iter()
            .filter(|protocol| names.insert(protocol.name.clone()));
        Self {
            session_timeout_ms,
            protocols: distinct.collect(),
        }
    }

    pub(super) fn session_timeout(&self) -> Duration {
        millis(self.session_timeout_ms)
    }
}

impl Progress {
    /// The partitions that no other member may get.
    pub(super) fn held(&self) -> impl Iterator<Item = TopicPartition> {
        self.assigned.keys().chain(self.revoking.keys()).copied()
    }

    pub(super) fn held_since(&self, partition: TopicPartition) -> Option<i32> {
        self.assigned
            .get(&partition)
            .or_else(|| self.revoking.get(&partition))
            .copied()
    }

    /// The same assignment for a member that begins again at `epoch`, as the next process of a
    /// static member does.
    pub(super) fn restarted(&self, epoch: i32) -> Self {
        let from_start =
            |held: &HeldPartitions| held.keys().map(|partition| (*partition, 0)).collect_map();
        let assigned = from_start(&self.assigned);
        let revoking = from_start(&self.revoking);
        Self {
            epoch,
            previous_epoch: epoch,
            state: self.state,
            assigned,
            revoking,
        }
    }

    pub(super) fn assignment(&self) -> Assignment {
        self.assigned.keys().copied().collect_set()
    }
}
