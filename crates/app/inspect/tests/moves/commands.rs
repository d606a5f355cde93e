//! What an operator asks for.
use super::*;
use mainstem_inspect::moves::{self, Event};

fn decommission(id: i32) -> Operation {
    Operation::Decommission([NodeId(id)].into())
}

#[track_caller]
fn check_refusal<T: std::fmt::Debug>(result: Result<T, Error>, expected: &str) {
    assert_eq!(result.unwrap_err().to_string(), expected);
}

/// Returns a cluster whose topic `t` takes very long to copy with [`slow`].
async fn with_large_partitions() -> Nodes {
    let nodes = Nodes::start(3, &[]).await;
    nodes
        .create("t", &[&[1, 2], &[2, 1], &[1, 2]], 700_000)
        .await;
    for _ in 0..3 {
        nodes.write("t", 3, 700_000).await;
    }
    nodes
}

fn slow() -> Options {
    let mut options = options();
    options.throttle = NonZeroU64::new(1000);
    options
}

/// Runs an operation until its first reassignment runs, and drops it.
async fn interrupt(nodes: &Nodes, operation: Operation) {
    let proposal = nodes.propose(operation, slow()).await.unwrap();
    let mut listener = drop;
    tokio::select! {
        ended = proposal.execute(&mut listener) => panic!("the throttle has not held the moves back: {ended:?}"),
        _ = nodes.until("a move runs", Cluster::is_reassigning) => {}
    }
}

#[tokio::test]
async fn a_balance_that_was_interrupted_is_continued_and_leaves_no_throttle() {
    let nodes = with_large_partitions().await;
    interrupt(&nodes, Operation::Balance).await;
    nodes.until_throttles(4).await;
    let done = nodes.run(Operation::Balance).await.unwrap();
    assert!(
        done.completed >= 2 && done.skipped == 0 && done.copied > 5_000_000,
        "{done:?}"
    );
    nodes.until_replicas(&[(1, 2), (2, 2), (3, 2)]).await;
    nodes
        .until("the preferred leaders lead", |cluster| {
            cluster.pending_elections().count() == 0
        })
        .await;
    nodes.until_throttles(0).await;
    assert_eq!(nodes.run(Operation::Balance).await.unwrap().bytes, 0);
}

#[tokio::test]
async fn a_draining_broker_gets_no_new_topics_until_its_decommission_is_cancelled() {
    let nodes = with_large_partitions().await;
    interrupt(&nodes, decommission(2)).await;
    let topic = NewTopic {
        name: "new".to_owned(),
        partitions: Some(4),
        replication_factor: Some(2),
        ..NewTopic::default()
    };
    nodes
        .admin
        .create_topic(&topic, CreateOptions::default())
        .await
        .unwrap();
    nodes
        .until("the broker is marked", |cluster| {
            cluster.brokers[&NodeId(2)].is_draining
        })
        .await;
    assert!(
        moves::cancel(&nodes.admin, &[NodeId(2)].into())
            .await
            .unwrap()
            > 0
    );
    nodes.until_replicas(&[(1, 7), (2, 3), (3, 4)]).await;
    nodes
        .until("the mark is gone", |cluster| {
            cluster.brokers[&NodeId(2)].is_available()
        })
        .await;
    nodes.until_throttles(0).await;
}

#[tokio::test]
async fn a_move_onto_a_full_disk_is_cancelled_and_resumed_when_there_is_room() {
    let nodes = with_large_partitions().await;
    interrupt(&nodes, Operation::Balance).await;
    let mut full = slow();
    (full.limits.min_free, full.timeout) = (Some(u64::MAX), Duration::from_millis(500));

    let ended = nodes
        .propose(Operation::Balance, full)
        .await
        .unwrap()
        .execute(&mut drop::<Event>)
        .await;
    check_refusal(
        ended,
        "nothing has moved for 500ms: broker 3 has too little free disk space",
    );
    nodes.until_replicas(&[(1, 3), (2, 3), (3, 0)]).await;

    let refusal = nodes
        .propose(decommission(2), full)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        refusal.starts_with("no broker that could take partition t-"),
        "{refusal}"
    );
    nodes.run(Operation::Balance).await.unwrap();
    nodes.until_replicas(&[(1, 2), (2, 2), (3, 2)]).await;
}

#[tokio::test]
async fn brokers_are_removed_whether_they_run_or_are_gone() {
    let mut nodes = Nodes::start(4, &[]).await;
    nodes.create("t", &[&[4, 3], &[3, 1], &[2, 4]], 10).await;
    nodes.create("single", &[&[4]], 10).await;
    nodes.stop(4).await;
    check_refusal(
        nodes.run(Operation::Balance).await,
        "broker 4 is not running, or cannot be reached from here",
    );
    check_refusal(
        nodes.run(decommission(4)).await,
        "partition single-0 has no leader, so its records cannot be copied",
    );
    nodes
        .until_replicas(&[(1, 2), (2, 2), (3, 2), (4, 1)])
        .await;
    nodes.admin.delete_topic("single").await.unwrap();
    nodes
        .until_replicas(&[(1, 2), (2, 2), (3, 2), (4, 0)])
        .await;
    nodes.run(decommission(4)).await.unwrap();
    nodes.run(decommission(3)).await.unwrap();
    nodes.stop(3).await;
    nodes.until_replicas(&[(1, 3), (2, 3)]).await;

    let too_few =
        "partition t-0 needs 2 replicas, and only 1 would be possible (and 2 more partitions)";
    check_refusal(nodes.run(decommission(2)).await, too_few);
    check_refusal(
        nodes.run(decommission(4)).await,
        "the cluster has no broker 4",
    );
    check_refusal(
        nodes.run(decommission(CONTROLLER)).await,
        "node 100 is a controller and no broker, so it has no partitions",
    );
    nodes
        .run(Operation::Replicate(["t".into()].into(), 1))
        .await
        .unwrap();
    nodes.run(decommission(2)).await.unwrap();
    nodes.stop(2).await;
    nodes.until_replicas(&[(1, 3)]).await;

    for partition in 0..3 {
        assert_eq!(
            nodes.brokers[&1].connect().read("t", partition, 0),
            [(0, "x".repeat(10))]
        );
    }

    check_refusal(
        nodes.run(decommission(1)).await,
        "no other broker is available",
    );
}

#[tokio::test]
async fn a_broker_that_was_removed_joins_again_without_its_marks() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.create("t", &[&[1], &[1], &[1]], 10).await;
    for id in [2, 3] {
        for mark in [balance::MAINTENANCE, balance::DRAINING] {
            nodes
                .set(Resource::Broker(id.to_string()), mark, "true")
                .await;
        }
    }

    nodes.stop(3).await;
    nodes
        .run(Operation::Decommission([NodeId(2), NodeId(3)].into()))
        .await
        .unwrap();
    nodes.stop(2).await;

    for id in [2, 3] {
        nodes.add(id).await;
        nodes
            .until("the marks are gone", |cluster| {
                cluster
                    .brokers
                    .get(&NodeId(id))
                    .is_some_and(balance::Broker::is_available)
            })
            .await;
    }

    nodes.run(Operation::Balance).await.unwrap();
    nodes.until_replicas(&[(1, 1), (2, 1), (3, 1)]).await;
}

#[tokio::test]
async fn a_decommission_goes_on_when_the_broker_stops_before_it_is_marked() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.create("t", &[&[1, 3]], 10).await;
    let proposal = nodes.propose(decommission(3), options()).await.unwrap();
    nodes.stop(3).await;
    proposal.execute(&mut drop::<Event>).await.unwrap();
    nodes.until_replicas(&[(1, 1), (2, 1)]).await;
}

#[tokio::test]
async fn a_broker_in_maintenance_leads_nothing_until_the_end() {
    let mut nodes = Nodes::start(3, &[("leader.imbalance.check.interval.seconds", "1")]).await;
    nodes
        .create("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], 10)
        .await;
    nodes
        .set(Resource::Topic("t".to_owned()), "min.insync.replicas", "2")
        .await;
    nodes
        .run(Operation::EnterMaintenance(NodeId(2)))
        .await
        .unwrap();
    let topic = NewTopic {
        name: "new".to_owned(),
        partitions: Some(3),
        replication_factor: Some(3),
        ..NewTopic::default()
    };
    nodes
        .admin
        .create_topic(&topic, CreateOptions::default())
        .await
        .unwrap();
    let cluster = nodes.until_replicas(&[(1, 6), (2, 6), (3, 6)]).await;
    assert_eq!(cluster.loads()[&NodeId(2)].leaders, 0);
    nodes
        .until("the mark is there", |cluster| {
            cluster.brokers[&NodeId(2)].in_maintenance
        })
        .await;
    nodes.run(Operation::Balance).await.unwrap();
    let cluster = nodes.until_replicas(&[(1, 6), (2, 6), (3, 6)]).await;
    assert!(
        cluster
            .partitions
            .values()
            .all(|partition| partition.replicas[2] == NodeId(2)
                && partition.leader != Some(NodeId(2)))
    );

    let second = nodes
        .propose(Operation::EnterMaintenance(NodeId(3)), options())
        .await
        .unwrap();
    let expected = "it is not safe to stop node 3: partition t-0 would have 1 of 3 replicas in sync, and \
         needs 2 (min.insync.replicas) (and 2 more risks)";
    check_refusal(second.check_stop(NodeId(3)).await, expected);
    let expected = "it is not safe to stop node 100: only 0 of 1 controllers would be left, which is no \
         majority";
    check_refusal(
        nodes
            .run(Operation::EnterMaintenance(NodeId(CONTROLLER)))
            .await,
        expected,
    );

    nodes.stop(2).await;
    nodes.write("t", 3, 10).await;
    nodes.brokers.get_mut(&2).unwrap().restart();
    nodes
        .run(Operation::LeaveMaintenance(NodeId(2)))
        .await
        .unwrap();
    nodes
        .until("it leads its share", |cluster| {
            let leads = cluster
                .partitions
                .values()
                .filter(|partition| partition.leader == Some(NodeId(2)));
            leads.count() == 2 && cluster.brokers[&NodeId(2)].is_available()
        })
        .await;
}

#[tokio::test]
async fn a_maintenance_shows_and_its_end_restores_leaders_that_were_uneven_on_purpose() {
    let nodes = Nodes::start(3, &[]).await;
    nodes
        .create("t", &[&[1, 2], &[1, 2], &[1, 2], &[1, 2]], 10)
        .await;
    for id in [1, 2, 3].map(NodeId) {
        nodes.run(Operation::EnterMaintenance(id)).await.unwrap();
        nodes
            .until("the mark is there", |cluster| {
                cluster.brokers[&id].in_maintenance
            })
            .await;
        nodes.run(Operation::EnterMaintenance(id)).await.unwrap();

        let marks = mainstem_inspect::marks(&nodes.admin, &[1, 2, 3].map(NodeId)).await;
        assert_eq!(marks, [(id, mainstem_inspect::Mark::Maintenance)].into());
        nodes.run(Operation::LeaveMaintenance(id)).await.unwrap();
        nodes
            .until("broker 1 leads everything again", |cluster| {
                let is_restored = |found: &balance::Partition| {
                    found.leader == Some(NodeId(1)) && found.replicas[0] == NodeId(1)
                };
                cluster.brokers[&id].is_available() && cluster.partitions.values().all(is_restored)
            })
            .await;
        assert_eq!(
            nodes
                .run(Operation::LeaveMaintenance(id))
                .await
                .unwrap()
                .moves,
            0
        );
    }
}
