//! Decides whether a node can be stopped without harm to clients.
use crate::{Cluster, PartitionId};
use base::NodeId;
use std::collections::BTreeMap;

/// The controllers that vote, and whether each has caught up with their leader.
pub type Voters = BTreeMap<NodeId, bool>;

/// What would go wrong if a node were stopped now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Risk {
    /// The controllers would lose their majority.
    #[error("only {left} of {voters} controllers would be left, which is no majority")]
    NoMajority {
        /// The voters that would go on.
        left: usize,
        /// All voters.
        voters: usize,
    },
    /// A partition would be offline.
    #[error("partition {0} has no other replica, and would be offline")]
    OnlyReplica(PartitionId),
    /// A partition would refuse writes with `acks=all`.
    #[error(
        "partition {partition} would have {left} of {replicas} replicas in sync, and needs \
         {needed} (min.insync.replicas)"
    )]
    TooFewInSync {
        /// The partition.
        partition: PartitionId,
        /// The in-sync replicas that would be left.
        left: usize,
        /// Its replication factor.
        replicas: usize,
        /// The in-sync replicas that a write needs.
        needed: usize,
    },
    /// Writes to a partition would pause.
    #[error("it still leads partition {0}")]
    StillLeads(PartitionId),
}

impl Risk {
    /// Whether waiting cannot help, because there are too few replicas or controllers even when all
    /// of them run.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::NoMajority { voters, .. } => *voters <= 2,
            Self::OnlyReplica(_) => true,
            Self::TooFewInSync {
                replicas, needed, ..
            } => needed >= replicas,
            Self::StillLeads(_) => false,
        }
    }
}

/// Returns the risks of stopping a node. Other brokers in maintenance count as stopped, because
/// they may be at any moment.
///
/// `min_in_sync` returns `min.insync.replicas` of a topic.
pub fn risks_of_stopping(
    node: NodeId,
    cluster: &Cluster,
    voters: &Voters,
    min_in_sync: impl Fn(&str) -> usize,
) -> Vec<Risk> {
    let stays = |id: &NodeId| {
        *id != node
            && cluster
                .brokers
                .get(id)
                .is_none_or(|broker| !broker.in_maintenance)
    };

    let mut risks = Vec::new();
    let left = voters
        .iter()
        .filter(|(id, is_caught_up)| **is_caught_up && stays(id))
        .count();
    if voters.contains_key(&node) && left * 2 <= voters.len() {
        risks.push(Risk::NoMajority {
            left,
            voters: voters.len(),
        });
    }

    for (id, partition) in cluster.partitions_on(node) {
        let replicas = partition.origin().len();
        let left = partition
            .isr
            .iter()
            .filter(|id| stays(id) && cluster.is_alive(**id))
            .count();
        let needed = min_in_sync(&id.topic).min(replicas).max(1);

        if partition.replicas.len() == 1 {
            risks.push(Risk::OnlyReplica(id.clone()));
        } else if left < needed {
            risks.push(Risk::TooFewInSync {
                partition: id.clone(),
                left,
                replicas,
                needed,
            });
        } else if partition.leader == Some(node) {
            risks.push(Risk::StillLeads(id.clone()));
        }
    }
    risks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    /// Stops node 1. Each expected risk is the start of its message, and whether it is permanent.
    #[track_caller]
    fn check(
        cluster: &Cluster,
        voters: &[(i32, bool)],
        min_in_sync: usize,
        expected: &[(&str, bool)],
    ) {
        let voters = voters
            .iter()
            .map(|(id, is_caught_up)| (NodeId(*id), *is_caught_up))
            .collect();
        let risks = risks_of_stopping(NodeId(1), cluster, &voters, |_| min_in_sync);
        assert_eq!(risks.len(), expected.len(), "{risks:?}");
        for (risk, (start, is_permanent)) in risks.iter().zip(expected) {
            assert!(
                risk.to_string().starts_with(start) && risk.is_permanent() == *is_permanent,
                "{risk}"
            );
        }
    }

    #[test]
    fn partitions_must_keep_enough_replicas_in_sync() {
        check(&cluster(3, &[&[2, 3, 1], &[2]]), &[], 2, &[]);
        check(
            &cluster(3, &[&[1, 2, 3]]),
            &[],
            2,
            &[("it still leads partition t-0", false)],
        );
        check(
            &cluster(3, &[&[1]]),
            &[],
            1,
            &[("partition t-0 has no other replica", true)],
        );
        check(
            &cluster(3, &[&[2, 1]]),
            &[],
            3,
            &[(
                "partition t-0 would have 1 of 2 replicas in sync, and needs 2",
                true,
            )],
        );

        let one_left = [("partition t-0 would have 1 of 3", false)];
        let mut lagging = cluster(3, &[&[2, 3, 1]]);
        partition(&mut lagging, 0).isr = nodes(&[2, 1]);
        check(&lagging, &[], 2, &one_left);

        let mut second = cluster(3, &[&[2, 3, 1]]);
        broker(&mut second, 3).in_maintenance = true;
        check(&second, &[], 2, &one_left);
    }

    #[test]
    fn controllers_must_keep_their_majority() {
        let mut cluster = cluster(3, &[]);
        let all = [(1, true), (2, true), (3, true)];
        check(&cluster, &all, 1, &[]);
        check(&cluster, &[(2, true)], 1, &[]);
        check(
            &cluster,
            &[(1, true)],
            1,
            &[("only 0 of 1 controllers", true)],
        );
        check(
            &cluster,
            &[(1, true), (2, true), (3, false)],
            1,
            &[("only 1 of 3 controllers", false)],
        );
        broker(&mut cluster, 2).in_maintenance = true;
        check(&cluster, &all, 1, &[("only 1 of 3 controllers", false)]);
    }
}
