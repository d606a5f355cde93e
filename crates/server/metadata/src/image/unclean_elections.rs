//! The elections in which a partition may have lost its newest records.
//!
//! Offsets and transactions can point into such a lost tail long after the partition has recovered.
//! Kafka's records of a snapshot have no field for this list, so the quorum stores it in the
//! snapshot's header.
use super::MetadataImage;
use crate::{LeaderRecoveryState, Partition};
use base::{LeaderEpoch, TopicId};
use imbl::OrdMap;

/// Maximum number of elections that are kept for a partition.
const MAX_PER_PARTITION: usize = 4;

/// An election of a replica that was not known to have all committed records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UncleanElection {
    /// The leader epoch that began with it.
    pub leader_epoch: LeaderEpoch,
    /// When the controller decided it, in milliseconds since 1970.
    pub timestamp_ms: i64,
    /// Whether the last leader came back after an unclean shutdown, or a replica that is as
    /// complete. It lacks only what was not flushed.
    pub is_same_leader: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct UncleanElections {
    by_topic: OrdMap<TopicId, OrdMap<i32, Vec<UncleanElection>>>,
    /// The timestamp of the batch that is being applied.
    timestamp_ms: i64,
}

impl UncleanElections {
    pub(super) fn forget(&mut self, topic: TopicId) {
        self.by_topic.remove(&topic);
    }
}

impl MetadataImage {
    /// Sets the timestamp of the records that are applied next.
    pub fn set_timestamp(&mut self, timestamp_ms: i64) {
        self.unclean_elections.0.timestamp_ms = timestamp_ms;
    }

    /// Returns the latest unclean elections of a partition, the oldest first.
    pub fn unclean_elections(&self, topic: TopicId, index: i32) -> &[UncleanElection] {
        let of_topic = self.unclean_elections.0.by_topic.get(&topic);
        of_topic
            .and_then(|partitions| partitions.get(&index))
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the unclean elections of all partitions.
    pub fn all_unclean_elections(&self) -> impl Iterator<Item = (TopicId, i32, UncleanElection)> {
        self.unclean_elections
            .0
            .by_topic
            .iter()
            .flat_map(|(topic, partitions)| {
                partitions
                    .iter()
                    .flat_map(move |(index, all)| all.iter().map(move |one| (*topic, *index, *one)))
            })
    }

    /// Adds an unclean election of a partition.
    pub fn add_unclean_election(&mut self, topic: TopicId, index: i32, election: UncleanElection) {
        let known = self
            .unclean_elections
            .0
            .by_topic
            .entry(topic)
            .or_default()
            .entry(index)
            .or_default();
        known.insert(
            known.partition_point(|other| other.leader_epoch < election.leader_epoch),
            election,
        );
        if known.len() > MAX_PER_PARTITION {
            known.remove(0);
        }
    }

    /// Takes note of a change of a partition, if it is an unclean election.
    pub(super) fn note_election(
        &mut self,
        (topic, index): (TopicId, i32),
        before: &Partition,
        after: &Partition,
    ) {
        let Some(leader) = after.leader.filter(|_| after.leader != before.leader) else {
            return;
        };
        let had_everything =
            before.isr.contains(&leader) || before.eligible_leader_replicas.contains(&leader);
        if after.leader_recovery_state == LeaderRecoveryState::Recovering && !had_everything {
            let election = UncleanElection {
                leader_epoch: after.leader_epoch,
                timestamp_ms: self.unclean_elections.0.timestamp_ms,
                is_same_leader: before.last_known_elr == [leader],
            };
            self.add_unclean_election(topic, index, election);
        }
    }
}
