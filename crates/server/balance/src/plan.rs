//! From a cluster and a goal to the moves that reach it.
//!
//! | order | phase | moves replicas |
//! |---|---|---|
//! | 1 | `required` | from brokers that are emptied, and to change a replication factor |
//! | 2 | `spread` | to other racks, then until the brokers have equal counts, then similar sizes |
//! | 3 | `leaders` | none: it changes the order of the replicas |
//!
//! No phase undoes what an earlier one has reached. Equal arguments give equal plans, and a cluster
//! that has carried out its plan gets an empty one.
use crate::{Cluster, Load, PartitionId, ReplicaOrders};
use base::{CollectOrdered, NodeId};
use layout::Layout;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

mod layout;
mod leaders;
mod required;
mod spread;
#[cfg(test)]
mod tests;

/// What a plan shall reach. Every plan also takes leaders from brokers in maintenance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Goal {
    /// Brokers that shall have no replicas.
    pub drain: BTreeSet<NodeId>,
    /// Topics that shall have another number of replicas.
    pub replication_factors: BTreeMap<Arc<str>, usize>,
    /// Whether to spread replicas over racks and brokers.
    pub spread_replicas: bool,
    /// Whether to spread preferred leaders over brokers.
    pub spread_leaders: bool,
    /// A broker whose partitions get these orders back. Leaders are spread in those of its topics
    /// that have none.
    pub restore: Option<(NodeId, ReplicaOrders)>,
    /// Whether a partition may end in fewer racks than it had.
    pub allow_fewer_racks: bool,
    /// The bytes that stay free on each disk. `None` means 5 % of the disk, and at most 1 GiB.
    pub min_free: Option<u64>,
}

impl Goal {
    /// Spreads replicas and leaders.
    pub fn balance() -> Self {
        Self {
            spread_replicas: true,
            spread_leaders: true,
            ..Self::default()
        }
    }

    /// Spreads leaders, and copies nothing.
    pub fn leaders() -> Self {
        Self {
            spread_leaders: true,
            ..Self::default()
        }
    }

    /// Empties these brokers, and spreads the leaders over the others.
    pub fn drain(brokers: impl IntoIterator<Item = NodeId>) -> Self {
        Self {
            drain: brokers.into_iter().collect_set(),
            ..Self::leaders()
        }
    }

    /// Gives these topics so many replicas.
    pub fn replicate(topics: impl IntoIterator<Item = Arc<str>>, factor: usize) -> Self {
        Self {
            replication_factors: topics
                .into_iter()
                .map(|topic| (topic, factor))
                .collect_map(),
            ..Self::default()
        }
    }

    /// Whether a plan for this goal may copy records. Such a plan includes the reassignments that
    /// are running.
    pub fn copies(&self) -> bool {
        self.spread_replicas || !self.drain.is_empty() || !self.replication_factors.is_empty()
    }
}

/// The moves that reach a goal, as far as that is possible.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// At most one move for each partition, sorted by partition.
    pub moves: Vec<Move>,
    /// The partitions that cannot reach the goal. They keep their brokers.
    pub obstacles: Vec<Obstacle>,
}

/// New replicas for a partition, or a new order of them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Move {
    /// The partition.
    pub partition: PartitionId,
    /// Its replicas before the move.
    pub from: Vec<NodeId>,
    /// Its replicas after the move, with the preferred leader first.
    pub to: Vec<NodeId>,
    /// The target of the reassignment that was running when the plan was made.
    pub running: Option<Vec<NodeId>>,
    /// The size of one replica in bytes.
    pub size: u64,
}

/// Why a partition cannot reach the goal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Obstacle {
    /// There is no leader to copy from.
    #[error("partition {0} has no leader, so its records cannot be copied")]
    Offline(PartitionId),
    /// Too few brokers are available.
    #[error("partition {partition} needs {needed} replicas, and only {possible} would be possible")]
    TooFewBrokers {
        /// The partition.
        partition: PartitionId,
        /// Its replication factor.
        needed: usize,
        /// The number of brokers that have it or may get it.
        possible: usize,
    },
    /// The partition would be in fewer racks.
    #[error("partition {partition} is in {before} racks, and would be in only {after}")]
    TooFewRacks {
        /// The partition.
        partition: PartitionId,
        /// The number of its racks now.
        before: usize,
        /// The number of its racks after the move.
        after: usize,
    },
    /// The disks of all brokers that may get the partition are too full.
    #[error("no broker that could take partition {partition} has room for its {size} bytes")]
    NoRoom {
        /// The partition.
        partition: PartitionId,
        /// Its size in bytes.
        size: u64,
    },
}

/// Returns the moves that bring the cluster to the goal.
pub fn plan(cluster: &Cluster, goal: &Goal) -> Plan {
    let mut layout = Layout::new(cluster, goal);
    let obstacles = required::place(&mut layout, goal);
    if goal.spread_replicas {
        spread::spread(&mut layout);
    }
    leaders::choose(&mut layout, goal);
    Plan {
        moves: layout.moves(goal.copies()),
        obstacles,
    }
}

impl Plan {
    /// Returns the bytes that all moves copy.
    pub fn bytes(&self) -> u64 {
        self.moves
            .iter()
            .map(Move::bytes)
            .fold(0, u64::saturating_add)
    }

    /// Returns the load of each broker after the moves.
    pub fn loads_after(&self, cluster: &Cluster) -> BTreeMap<NodeId, Load> {
        cluster.loads_with(|id, partition| {
            match self.moves.binary_search_by(|step| step.partition.cmp(id)) {
                Ok(index) => self.moves[index].to.clone(),
                Err(_) => partition.origin(),
            }
        })
    }
}

impl Move {
    /// Returns the brokers that get a replica.
    pub fn added(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Returns the bytes that the move copies.
    pub fn bytes(&self) -> u64 {
        self.size.saturating_mul(self.added().count() as u64)
    }

    /// Whether the partition gets another number of replicas than it has or is about to have.
    pub fn changes_replication_factor(&self) -> bool {
        self.to.len() != self.from.len()
            || self
                .running
                .as_ref()
                .is_some_and(|target| target.len() != self.to.len())
    }
}
