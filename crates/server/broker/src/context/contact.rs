//! How much of its cluster a broker reaches, and which leaders it names to clients because of that.
use ::metadata::Partition;
use base::NodeId;

/// How much of its cluster a broker reaches. `cluster::isolation` decides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Contact {
    /// The broker has a session with the controller.
    Controller,
    /// The session has ended, but most brokers respond, and none knows this one as fenced.
    BrokersOnly,
    /// The session has ended, and other brokers may lead this one's partitions.
    Isolated,
}

/// The leader that an isolated broker names for a partition. In its own place it names the replica
/// that the controller elects next. If that one does not lead, it tells the client who does. A
/// partition without other replicas stays here.
pub(super) fn leader_without(isolated: NodeId, partition: &Partition) -> Option<NodeId> {
    if partition.leader != Some(isolated) || partition.replicas.len() == 1 {
        return partition.leader;
    }
    let others = partition
        .replicas
        .iter()
        .copied()
        .filter(|id| *id != isolated);
    others.min_by_key(|id| {
        (
            !partition.isr.contains(id),
            !partition.eligible_leader_replicas.contains(id),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_isolated_broker_names_its_successor() {
        for (replicas, isr, expected) in [
            (&[1, 2, 3][..], &[1, 3, 2][..], 2),
            (&[1, 2, 3], &[1, 3], 3),
            (&[1, 2, 3], &[1], 2),
            (&[3, 1, 2], &[3, 1, 2], 3),
            (&[1], &[1], 1),
        ] {
            let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
            let partition = Partition::new(
                ids(replicas),
                vec![::metadata::DirectoryId::UNASSIGNED; replicas.len()],
                ids(isr),
            );
            assert_eq!(
                leader_without(NodeId(1), &partition),
                Some(NodeId(expected)),
                "{replicas:?} {isr:?}"
            );
        }
    }
}
