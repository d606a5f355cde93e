//! Small clusters for tests, and what a controller would do to them.
use crate::{Broker, Cluster, Move, Partition, PartitionId};
use base::NodeId;

pub(crate) fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

pub(crate) fn id(index: i32) -> PartitionId {
    PartitionId {
        topic: "t".into(),
        index,
    }
}

pub(crate) fn healthy(replicas: Vec<NodeId>, size: u64) -> Partition {
    let leader = replicas[0];
    let isr = replicas.clone();
    Partition {
        replicas,
        isr,
        leader: Some(leader),
        sizes: vec![(leader, size)],
        ..Partition::default()
    }
}

/// Returns the brokers from 1 to `brokers`, and the topic `t` with these replicas.
pub(crate) fn cluster(brokers: i32, partitions: &[&[i32]]) -> Cluster {
    let alive = |id| {
        (
            NodeId(id),
            Broker {
                is_alive: true,
                ..Broker::default()
            },
        )
    };

    let partitions = partitions
        .iter()
        .map(|replicas| healthy(nodes(replicas), 0));
    Cluster {
        brokers: (1..=brokers).map(alive).collect(),
        partitions: (0..).map(id).zip(partitions).collect(),
    }
}

pub(crate) fn broker(cluster: &mut Cluster, id: i32) -> &mut Broker {
    cluster
        .brokers
        .get_mut(&NodeId(id))
        .expect("the broker exists")
}

pub(crate) fn partition(cluster: &mut Cluster, index: i32) -> &mut Partition {
    cluster
        .partitions
        .get_mut(&id(index))
        .expect("the partition exists")
}

pub(crate) fn stop(cluster: &mut Cluster, id: i32) {
    broker(cluster, id).is_alive = false;
    for partition in cluster.partitions.values_mut() {
        partition.isr.retain(|other| other.0 != id);
        partition.leader = partition
            .leader
            .filter(|leader| leader.0 != id)
            .or(partition.isr.first().copied());
    }
}

/// Starts the reassignment of a move.
pub(crate) fn begin(cluster: &mut Cluster, planned: &Move) {
    let partition = cluster
        .partitions
        .get_mut(&planned.partition)
        .expect("the partition exists");
    let origin = partition.origin();
    partition.adding = planned
        .to
        .iter()
        .copied()
        .filter(|id| !origin.contains(id))
        .collect();
    partition.removing = partition
        .replicas
        .iter()
        .copied()
        .filter(|id| !planned.to.contains(id))
        .collect();
    partition.replicas = [&planned.to[..], &partition.removing].concat();
}

/// Completes all reassignments, and elects the preferred leaders.
pub(crate) fn complete(cluster: &mut Cluster) {
    for partition in cluster
        .partitions
        .values_mut()
        .filter(|partition| partition.leader.is_some())
    {
        *partition = healthy(partition.target(), partition.size());
    }
}
