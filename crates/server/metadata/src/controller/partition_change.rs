//! From a partition and what should become of its in-sync replicas to the record that makes it so.
//!
//! Here leaders are elected by the metadata, and eligible leader replicas are kept (KIP-966): a
//! leader is an acceptable member of the ISR; with an empty ISR, of the ELR; with both empty, the
//! last known leader; and only on request any acceptable replica, which may lose records and says
//! so by the recovery state. A replica that comes from an unclean stop is left to `log_elections`.
use super::{log_elections::needs_comparison, reassignment::Assignment};
use crate::{
    DirectoryId, LeaderRecoveryState, MetadataImage, Partition,
    broker::uuids,
    topic::{NO_LEADER, NO_LEADER_CHANGE, ids},
};
use base::{NodeId, TopicId};
use planted::planted;
use protocol::metadata_records::PartitionChangeRecord;

/// Which replicas may win an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionType {
    /// Back to the first replica.
    Preferred,
    /// Also out of sync, at the risk of losing records.
    Unclean,
}

impl ElectionType {
    /// Reads the number that the protocol uses. `None` if it is unknown.
    pub fn from_wire(value: i8) -> Option<Self> {
        match value {
            0 => Some(Self::Preferred),
            1 => Some(Self::Unclean),
            _ => None,
        }
    }
}

pub(super) struct PartitionChange<'a> {
    pub(super) image: &'a MetadataImage,
    pub(super) partition: &'a Partition,
    pub(super) topic_id: TopicId,
    pub(super) index: i32,
    /// What the topic asks for. No partition needs more than it has.
    pub(super) min_in_sync_replicas: usize,
    pub(super) elr_enabled: bool,
    /// `None` elects only where there is no leader left, and only from replicas that have
    /// everything.
    pub(super) election: Option<ElectionType>,
    /// Whether a broker is alive and may lead.
    pub(super) acceptable: &'a dyn Fn(NodeId) -> bool,
    pub(super) assignment: Assignment,
    pub(super) isr: Vec<NodeId>,
    pub(super) recovery_state: LeaderRecoveryState,
    /// A replica that may have lost what it had acknowledged.
    pub(super) unclean_shutdown: Option<NodeId>,
    /// The log directory to which a replica has moved.
    pub(super) directory: Option<(NodeId, DirectoryId)>,
}

struct ElectionResult {
    leader: Option<NodeId>,
    unclean: bool,
}

impl PartitionChange<'_> {
    /// `None` when nothing changes.
    pub(super) fn build(mut self) -> Option<PartitionChangeRecord> {
        let nothing = PartitionChangeRecord {
            partition_id: self.index,
            topic_id: self.topic_id.0,
            ..PartitionChangeRecord::default()
        };
        let mut record = nothing.clone();
        if let Some((assignment, isr)) = self.assignment.completed(&self.isr) {
            (self.assignment, self.isr) = (assignment, isr);
        }

        let mut elr = self.eligible_leader_replicas();
        self.elect(&mut record, &mut elr);

        // After an unclean election nobody is known to have more than the leader.
        if !self.elr_enabled || record.isr.is_some() {
            elr.clear();
        }
        if elr != self.partition.eligible_leader_replicas {
            record.eligible_leader_replicas = Some(ids(&elr));
        }

        // Without eligible leader replicas the last in-sync replica stays in the ISR, to be
        // remembered.
        let may_be_empty = self.elr_enabled;
        if record.isr.is_none()
            && (may_be_empty || !self.isr.is_empty())
            && self.isr != self.partition.isr
        {
            record.isr = Some(ids(&self.isr));
        }

        self.remember_last_leader(&mut record);
        self.assign(&mut record);
        if self.recovery_state != self.partition.leader_recovery_state {
            record.leader_recovery_state = self.recovery_state.to_wire();
        }
        (record != nothing).then_some(record)
    }

    /// Records which replicas there are, and in which directories.
    fn assign(&self, record: &mut PartitionChangeRecord) {
        let partition = self.partition;
        let Assignment {
            replicas,
            adding,
            removing,
        } = &self.assignment;
        let unless_same = |new: &[NodeId], old: &[NodeId]| (new != old).then(|| ids(new));
        record.replicas = unless_same(replicas, &partition.replicas);
        record.adding_replicas = unless_same(adding, &partition.adding_replicas);
        record.removing_replicas = unless_same(removing, &partition.removing_replicas);

        let directories: Vec<DirectoryId> =
            replicas.iter().map(|id| self.directory_of(*id)).collect();
        if directories != partition.directories {
            record.directories = Some(uuids(&directories));
        }

        // In a new epoch, nobody takes a replica that has left for one that is there.
        if record.leader == NO_LEADER_CHANGE
            && partition.replicas.iter().any(|id| !replicas.contains(id))
        {
            record.leader = partition.leader.map_or(NO_LEADER, |id| id.0);
        }
    }

    fn directory_of(&self, replica: NodeId) -> DirectoryId {
        let moved_to = self
            .directory
            .filter(|(broker, _)| *broker == replica)
            .map(|(_, directory)| directory);
        moved_to
            .or_else(|| self.partition.directory(replica))
            .unwrap_or_else(|| {
                self.image
                    .broker(replica)
                    .map_or(DirectoryId::UNASSIGNED, |broker| broker.default_directory())
            })
    }

    /// Whether the broker is alive, and the disk with the replica too.
    fn is_acceptable(&self, id: NodeId) -> bool {
        let has_replica = || {
            self.image
                .broker(id)
                .is_some_and(|broker| broker.has_online(self.directory_of(id)))
        };
        (self.acceptable)(id) && has_replica()
    }

    fn eligible_leader_replicas(&self) -> Vec<NodeId> {
        let needed = self
            .min_in_sync_replicas
            .min(self.assignment.replication_factor());
        if !self.elr_enabled || self.isr.len() >= needed {
            return Vec::new();
        }

        let mut eligible = self.partition.eligible_leader_replicas.clone();
        let dropped = self
            .partition
            .isr
            .iter()
            .filter(|id| !self.partition.eligible_leader_replicas.contains(id));
        eligible.extend(dropped);

        let may_have_lost =
            |id: &NodeId| self.unclean_shutdown == Some(*id) && !planted!(EligibleAfterUncleanStop);
        let replicas = &self.assignment.replicas;
        eligible.retain(|id| replicas.contains(id) && !self.isr.contains(id) && !may_have_lost(id));
        eligible
    }

    fn elect(&mut self, record: &mut PartitionChangeRecord, elr: &mut Vec<NodeId>) {
        let ElectionResult { leader, unclean } = self.elected(elr);
        if leader == self.partition.leader {
            return;
        }
        record.leader = leader.map_or(NO_LEADER, |id| id.0);
        let Some(leader) = leader else { return };
        if unclean {
            record.isr = Some(vec![leader.0]);
            self.isr = vec![leader];
            self.recovery_state = LeaderRecoveryState::Recovering;
        } else if elr.contains(&leader) {
            self.isr = vec![leader];
            elr.retain(|id| *id != leader);
        }
    }

    fn elected(&self, elr: &[NodeId]) -> ElectionResult {
        let replicas = &self.assignment.replicas;
        let clean = |id: NodeId| {
            let is_eligible =
                self.isr.is_empty() && elr.contains(&id) && !self.awaits_logs(id, elr);
            let has_everything = self.isr.contains(&id) || is_eligible;
            has_everything && self.is_acceptable(id)
        };
        let preferred = match self.election {
            Some(ElectionType::Preferred) => replicas.first().copied(),
            _ => None,
        };
        let candidates = preferred
            .into_iter()
            .chain(self.partition.leader)
            .chain(replicas.iter().copied());

        if let Some(leader) = candidates.into_iter().find(|&id| clean(id)) {
            return ElectionResult {
                leader: Some(leader),
                unclean: false,
            };
        }

        if let Some(leader) = self
            .last_known_leader(elr)
            .filter(|id| !self.awaits_logs(*id, elr))
        {
            return ElectionResult {
                leader: Some(leader),
                unclean: true,
            };
        }

        if self.election == Some(ElectionType::Unclean) {
            let leader = replicas.iter().copied().find(|&id| self.is_acceptable(id));
            return ElectionResult {
                leader,
                unclean: leader.is_some(),
            };
        }

        ElectionResult {
            leader: None,
            unclean: false,
        }
    }

    /// Whether the logs are compared before this replica leads. An unclean election never waits.
    fn awaits_logs(&self, id: NodeId, elr: &[NodeId]) -> bool {
        self.election != Some(ElectionType::Unclean)
            && self.assignment.replicas.len() > 1
            && needs_comparison(self.image, id, elr)
    }

    fn last_known_leader(&self, elr: &[NodeId]) -> Option<NodeId> {
        match self.partition.last_known_elr[..] {
            [last] if self.elr_enabled && self.isr.is_empty() && elr.is_empty() => Some(last)
                .filter(|id| self.assignment.replicas.contains(id) && self.is_acceptable(*id)),
            _ => None,
        }
    }

    fn remember_last_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.elr_enabled {
            return;
        }
        let known = &self.partition.last_known_elr;
        let has_left = |id: &NodeId| !self.assignment.replicas.contains(id);
        if record.leader == NO_LEADER && known.is_empty() {
            record.last_known_elr = self
                .partition
                .leader
                .filter(|id| !has_left(id))
                .map(|id| vec![id.0]);
        } else if !known.is_empty() && (record.leader >= 0 || known.iter().any(has_left)) {
            record.last_known_elr = Some(Vec::new());
        }
    }
}
