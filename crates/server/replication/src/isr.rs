//! Which replicas a record must reach, as the leader of a partition knows it.
//!
//! The controller alone decides who is in sync, and elects leaders from what it has decided. The
//! leader learns of it late, and a change that it proposed may be in force already when the answer
//! is lost. So it counts the *maximal* ISR:
//!
//! | replica | counts | because |
//! |---|---|---|
//! | in the ISR that was decided last | yes | it may be elected |
//! | proposed as a new member | from the proposal on | the controller may have agreed |
//! | to be removed by a proposal | until that is decided | the controller may refuse |
//! | eligible to lead (KIP-966) | yes | it is elected when the whole ISR is down |
//! | removed from the ISR | until the metadata says that it is not eligible | the answer to AlterPartition does not tell |
use base::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};
use planted::planted;

/// A partition as the controller has decided it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The epoch of the partition's leader.
    pub leader_epoch: LeaderEpoch,
    /// The number that grows with every change of the partition's state.
    pub partition_epoch: PartitionEpoch,
    /// All brokers that have a replica.
    pub replicas: Vec<NodeId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// `None` where it is not known: the answer to AlterPartition does not name them.
    pub eligible_leader_replicas: Option<Vec<NodeId>>,
}

impl Partition {
    /// The partition after AlterPartition's answer.
    #[must_use]
    pub fn altered(
        &self,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        isr: Vec<NodeId>,
    ) -> Self {
        let replicas = self.replicas.clone();
        Self {
            leader_epoch,
            partition_epoch,
            replicas,
            isr,
            eligible_leader_replicas: None,
        }
    }
}

/// A member of the in-sync replicas, with its broker epoch (KIP-903).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InSyncReplica {
    /// The id of the broker.
    pub broker: NodeId,
    /// The registration under which the broker fetched; [`BrokerEpoch::NONE`] if it has not fetched
    /// from this leader yet.
    pub epoch: BrokerEpoch,
}

/// What the leader asks of the controller by AlterPartition. Both epochs must still be the current
/// ones there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The epoch of the partition's leader.
    pub leader_epoch: LeaderEpoch,
    /// The number that grows with every change of the partition's state.
    pub partition_epoch: PartitionEpoch,
    /// The proposed in-sync replicas.
    pub isr: Vec<InSyncReplica>,
}

#[derive(Clone, Debug)]
pub(crate) struct Isr {
    partition: Partition,
    /// Outside the ISR, but perhaps the next leader.
    eligible: Vec<NodeId>,
    proposed: Option<IsrChange>,
    /// The maximal ISR with the eligible leader replicas, each once.
    counted: Vec<NodeId>,
}

impl Isr {
    pub(crate) fn new(partition: Partition) -> Self {
        let eligible = partition
            .eligible_leader_replicas
            .clone()
            .unwrap_or_default();
        let mut isr = Self {
            partition,
            eligible,
            proposed: None,
            counted: Vec::new(),
        };
        isr.count();
        isr
    }

    pub(crate) fn partition(&self) -> &Partition {
        &self.partition
    }

    pub(crate) fn proposed(&self) -> Option<&IsrChange> {
        self.proposed.as_ref()
    }

    pub(crate) fn counted(&self) -> &[NodeId] {
        &self.counted
    }

    pub(crate) fn contains(&self, broker: NodeId) -> bool {
        self.partition.isr.contains(&broker)
    }

    pub(crate) fn propose(&mut self, isr: Vec<InSyncReplica>) -> IsrChange {
        let Partition {
            leader_epoch,
            partition_epoch,
            ..
        } = self.partition;
        let change = IsrChange {
            leader_epoch,
            partition_epoch,
            isr,
        };
        self.proposed = Some(change.clone());
        self.count();
        change
    }

    /// Forgets a proposal that can no longer come into force.
    pub(crate) fn withdraw(&mut self, change: &IsrChange) {
        if self.proposed.as_ref() == Some(change) {
            self.proposed = None;
            self.count();
        }
    }

    /// Takes over what the controller has decided, unless something newer is known.
    pub(crate) fn decided(&mut self, partition: &Partition) {
        let known = &self.partition;
        if partition.leader_epoch != known.leader_epoch
            || partition.partition_epoch < known.partition_epoch
        {
            return;
        }

        let is_newer = partition.partition_epoch > known.partition_epoch;
        match &partition.eligible_leader_replicas {
            Some(eligible) => self.eligible.clone_from(eligible),
            // Whoever has left the ISR may have become eligible.
            None if is_newer => self.eligible.extend(&known.isr),
            None => {}
        }

        if is_newer {
            self.partition = partition.clone();
            self.proposed = None;
        }
        self.count();
    }

    fn count(&mut self) {
        let proposed = self
            .proposed
            .iter()
            .filter(|_| !planted!(ProposedMembersIgnored));
        let proposed = proposed
            .flat_map(|change| &change.isr)
            .map(|replica| replica.broker);
        let decided = self.partition.isr.iter().chain(&self.eligible).copied();
        self.counted.clear();
        for broker in decided.chain(proposed) {
            if !self.counted.contains(&broker) {
                self.counted.push(broker);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn partition(partition_epoch: i32, isr: &[i32], eligible: Option<&[i32]>) -> Partition {
        Partition {
            leader_epoch: LeaderEpoch(4),
            partition_epoch: PartitionEpoch(partition_epoch),
            replicas: nodes(&[1, 2, 3]),
            isr: nodes(isr),
            eligible_leader_replicas: eligible.map(nodes),
        }
    }

    fn members(ids: &[i32]) -> Vec<InSyncReplica> {
        ids.iter()
            .map(|&id| InSyncReplica {
                broker: NodeId(id),
                epoch: BrokerEpoch(10),
            })
            .collect()
    }

    /// Proposes `proposed` to the partition 1 and 2 at partition epoch 7, and then learns what was
    /// decided.
    #[track_caller]
    fn check(proposed: &[i32], decided: &Partition, counted: &[i32]) {
        let mut isr = Isr::new(partition(7, &[1, 2], Some(&[])));
        isr.propose(members(proposed));
        isr.decided(decided);
        isr.counted.sort_unstable();
        assert_eq!(isr.counted, nodes(counted));
        assert_eq!(isr.proposed.is_none(), decided.partition_epoch.0 > 7);
    }

    #[test]
    fn everybody_counts_whom_the_controller_may_elect() {
        // Nothing new is known.
        check(&[1, 2, 3], &partition(7, &[1, 2], Some(&[])), &[1, 2, 3]);
        check(&[1], &partition(7, &[1, 2], Some(&[])), &[1, 2]);
        check(&[1], &partition(6, &[1], Some(&[])), &[1, 2]);
        // The answer to AlterPartition.
        check(&[1, 2, 3], &partition(8, &[1, 2, 3], None), &[1, 2, 3]);
        check(&[1], &partition(8, &[1], None), &[1, 2]);
        // The metadata.
        check(&[1], &partition(8, &[1], Some(&[])), &[1]);
        check(&[1], &partition(8, &[1], Some(&[2])), &[1, 2]);
        check(&[1, 2, 3], &partition(8, &[1], Some(&[2])), &[1, 2]);
    }

    #[test]
    fn the_metadata_tells_who_is_eligible_after_the_answer() {
        let mut isr = Isr::new(partition(7, &[1, 2, 3], Some(&[])));
        isr.propose(members(&[1, 2]));
        isr.decided(&partition(7, &[1, 2, 3], Some(&[])).altered(
            LeaderEpoch(4),
            PartitionEpoch(8),
            nodes(&[1, 2]),
        ));
        assert_eq!(isr.counted, nodes(&[1, 2, 3]));
        isr.decided(&partition(7, &[1, 2, 3], Some(&[])));
        assert_eq!(
            isr.counted,
            nodes(&[1, 2, 3]),
            "an older image says nothing about it"
        );
        isr.decided(&partition(8, &[1, 2], Some(&[])));
        assert_eq!(isr.counted, nodes(&[1, 2]));
    }

    #[test]
    fn another_leader_epoch_is_another_leader() {
        let mut isr = Isr::new(partition(7, &[1, 2], Some(&[])));
        isr.decided(&Partition {
            leader_epoch: LeaderEpoch(5),
            ..partition(9, &[1], Some(&[]))
        });
        assert_eq!(isr.counted, nodes(&[1, 2]));
    }

    #[test]
    fn a_refused_proposal_counts_no_longer() {
        let mut isr = Isr::new(partition(7, &[1], Some(&[])));
        let change = isr.propose(members(&[1, 2]));
        isr.withdraw(&IsrChange {
            partition_epoch: PartitionEpoch(6),
            ..change.clone()
        });
        assert_eq!(isr.counted, nodes(&[1, 2]), "that was another proposal");
        isr.withdraw(&change);
        assert_eq!(isr.counted, nodes(&[1]));
    }
}
