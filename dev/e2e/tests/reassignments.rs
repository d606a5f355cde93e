//! Partitions move to other brokers (KIP-455).
use crate::cluster::{Cluster, Load, check_replicas};
use protocol::{
    AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest,
    alter_partition_reassignments::request::{ReassignablePartition, ReassignableTopic},
    list_partition_reassignments::response::OngoingPartitionReassignment,
};
use testkit::{eventually, text};

/// Asks a node to move `t` to these brokers, or to cancel that. Returns the error code.
pub(crate) fn reassign(cluster: &Cluster, node: i32, replicas: Option<&[i32]>) -> i16 {
    let partition = ReassignablePartition {
        partition_index: 0,
        replicas: replicas.map(<[i32]>::to_vec),
    };
    let topics = vec![ReassignableTopic {
        name: text("t"),
        partitions: vec![partition],
    }];
    let request = AlterPartitionReassignmentsRequest {
        topics,
        ..Default::default()
    };
    let answer = cluster.connect(node).latest(&request);
    answer.responses[0].partitions[0].error_code
}

/// What moves, as a node tells it.
fn moving(cluster: &Cluster, node: i32) -> Option<OngoingPartitionReassignment> {
    let answer = cluster
        .connect(node)
        .latest(&ListPartitionReassignmentsRequest::default());
    answer
        .topics
        .into_iter()
        .next()
        .map(|mut topic| topic.partitions.remove(0))
}

/// Waits until exactly these brokers have the partition, and are in sync.
#[track_caller]
pub(crate) fn arrives(cluster: &Cluster, replicas: &[i32]) {
    eventually("the partition has moved", || {
        let partition = cluster.partition(1, "t")?;
        (partition.replica_nodes == replicas && partition.isr_nodes.len() == replicas.len())
            .then_some(())
    });
}

/// Whether a node has a log of the partition.
fn has_log(cluster: &Cluster, node: usize) -> bool {
    cluster.nodes[node - 1]
        .as_ref()
        .unwrap()
        .data()
        .join("t-0")
        .exists()
}

#[test]
fn replicas_move_under_load_while_nodes_come_and_go() {
    let mut cluster = Cluster::of(4);
    cluster.create("t", &[2, 3, 1], &[("min.insync.replicas", "2")]);
    let load = Load::start(&cluster);

    // The new broker is away when the reassignment starts, and another replica is lost for a while.
    cluster.nodes[3].as_mut().unwrap().stop();
    assert_eq!(reassign(&cluster, 2, Some(&[4, 3, 1])), 0);
    let moves = moving(&cluster, 2).expect("it cannot have ended");
    assert_eq!(
        (moves.replicas, moves.adding_replicas),
        (vec![4, 3, 1, 2], vec![4])
    );
    assert_eq!(moves.removing_replicas, [2]);
    for place in [3, 2] {
        cluster.nodes[place].as_mut().unwrap().restart();
        load.follow(&cluster);
    }
    arrives(&cluster, &[4, 3, 1]);
    eventually("the old log is gone", || {
        (!has_log(&cluster, 2)).then_some(())
    });
    assert_eq!(moving(&cluster, 3), None);

    // Broker 3 learns later that its replica has moved away.
    cluster.nodes[2].as_mut().unwrap().stop();
    assert_eq!(reassign(&cluster, 4, Some(&[2, 4, 1])), 0);
    arrives(&cluster, &[2, 4, 1]);
    assert!(has_log(&cluster, 3));
    cluster.nodes[2].as_mut().unwrap().restart();
    load.follow(&cluster);
    eventually("the log that was left behind is gone", || {
        (!has_log(&cluster, 3)).then_some(())
    });

    load.check(&cluster);
    cluster.nodes[2] = None;
    check_replicas(cluster.nodes.iter_mut().rev().flatten());
}

#[test]
fn a_cancelled_reassignment_leaves_nothing_behind() {
    let mut cluster = Cluster::of(3);
    cluster.create("t", &[1], &[("min.insync.replicas", "2")]);
    cluster.nodes[2].as_mut().unwrap().stop();
    assert_eq!(reassign(&cluster, 2, Some(&[2, 3])), 0);
    eventually("the new replica has a log", || {
        has_log(&cluster, 2).then_some(())
    });
    // One replica was enough before, and is until the others are there.
    assert_eq!(cluster.connect(1).append("t", 0, &["a"]), 0);
    assert_eq!(reassign(&cluster, 2, None), 0);
    arrives(&cluster, &[1]);
    eventually("the new log is gone", || {
        (!has_log(&cluster, 2)).then_some(())
    });
    assert_eq!(cluster.connect(1).append("t", 0, &["b"]), 1);
}
