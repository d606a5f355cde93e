use super::*;
use crate::{Disk, testing::*};
use proptest::prelude::*;

const GIB: u64 = 1 << 30;

fn carried_out(cluster: &Cluster, plan: &Plan) -> Cluster {
    let mut after = cluster.clone();
    plan.moves
        .iter()
        .for_each(|planned| begin(&mut after, planned));
    complete(&mut after);
    after
}

fn copies(plan: &Plan) -> usize {
    plan.moves
        .iter()
        .map(|planned| planned.added().count())
        .sum()
}

/// Returns the difference between the highest and the lowest value of the available brokers.
fn spread_of(cluster: &Cluster, value: impl Fn(&Load) -> u64) -> u64 {
    let loads = cluster.loads();
    let values = || {
        loads
            .iter()
            .filter(|(id, _)| cluster.brokers[id].is_available())
            .map(|(_, load)| value(load))
    };
    values().max().unwrap_or(0) - values().min().unwrap_or(0)
}

fn racks_of(cluster: &Cluster, replicas: &[NodeId]) -> usize {
    replicas
        .iter()
        .map(|id| &cluster.brokers[id].rack)
        .collect::<BTreeSet<_>>()
        .len()
}

fn with_racks(mut cluster: Cluster, racks: usize) -> Cluster {
    for (index, broker) in cluster.brokers.values_mut().enumerate() {
        broker.rack = Some(format!("rack-{}", index % racks));
    }
    cluster
}

/// Returns `brokers`, of which the first `old` have three replicas of each partition. A topic has
/// 20 partitions.
fn grown(old: i32, brokers: i32, partitions: i32, size: impl Fn(i32) -> u64) -> Cluster {
    let mut cluster = cluster(brokers, &[]);
    for number in 0..partitions {
        let id = PartitionId {
            topic: format!("t{}", number / 20).into(),
            index: number % 20,
        };
        let replicas = (0..3)
            .map(|place| NodeId(1 + (number + place) % old))
            .collect();
        cluster
            .partitions
            .insert(id, healthy(replicas, size(number)));
    }
    cluster
}

#[test]
fn new_brokers_get_their_share_of_each_topic_with_the_fewest_copies() {
    let cluster = grown(3, 5, 100, |_| GIB);
    let plan = plan(&cluster, &Goal::balance());
    assert_eq!((copies(&plan), plan.bytes()), (120, 120 * GIB));
    let mut after = carried_out(&cluster, &plan);
    assert_eq!(after.loads(), plan.loads_after(&cluster));
    assert!(
        after
            .loads()
            .values()
            .all(|load| (load.replicas, load.leaders) == (60, 20))
    );
    after.partitions.retain(|id, _| &*id.topic == "t2");
    assert!(
        spread_of(&after, |load| load.replicas as u64) <= 3,
        "{:?}",
        after.loads()
    );
}

#[test]
fn large_partitions_are_spread_although_the_counts_are_even() {
    let mut cluster = cluster(2, &[&[1], &[1], &[1], &[1], &[2], &[2], &[2], &[2]]);
    (0..4).for_each(|index| partition(&mut cluster, index).sizes = vec![(NodeId(1), GIB)]);
    let plan = plan(&cluster, &Goal::balance());
    assert_eq!(plan.bytes(), 2 * GIB);
    assert!(
        plan.loads_after(&cluster)
            .values()
            .all(|load| (load.replicas, load.bytes) == (4, 2 * GIB))
    );
}

#[test]
fn many_partitions_of_uneven_sizes_are_balanced() {
    for (old, brokers, partitions, racks) in
        [(3, 4, 10_000, 1), (3, 6, 10_000, 3), (27, 30, 100_000, 3)]
    {
        let size = |number: i32| {
            if number % 27 == 0 {
                10 * GIB
            } else {
                number as u64 % 1000 * 100_000
            }
        };

        let cluster = with_racks(grown(old, brokers, partitions, size), racks);
        let plan = plan(&cluster, &Goal::balance());
        let after = carried_out(&cluster, &plan);
        let average = after.loads().values().map(|load| load.bytes).sum::<u64>() / brokers as u64;
        assert!(spread_of(&after, |load| load.replicas as u64) <= 1);
        assert!(spread_of(&after, |load| load.leaders as u64) <= 1);
        assert!(spread_of(&after, |load| load.bytes) <= average / 5);

        let needed = (3 * partitions * (brokers - old) / brokers) as usize;
        assert!(
            copies(&plan) <= needed * 7 / 4,
            "{} copies, where counts alone need {needed}",
            copies(&plan)
        );
    }
}

#[test]
fn draining_leaves_the_others_even() {
    let cluster = cluster(4, &[&[4, 3], &[3, 1], &[2, 4]]);
    let loads = plan(&cluster, &Goal::drain([NodeId(4)])).loads_after(&cluster);
    assert_eq!(
        loads.values().map(|load| load.replicas).collect::<Vec<_>>(),
        [2, 2, 2, 0]
    );
}

#[track_caller]
fn check_obstacle(cluster: &Cluster, goal: &Goal, expected: &str) {
    let plan = plan(cluster, goal);
    assert_eq!(
        plan.obstacles
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        [expected]
    );
    assert_eq!(copies(&plan), 0);
}

#[test]
fn what_cannot_be_drained_is_named_and_stays() {
    let drain = Goal::drain([NodeId(3)]);
    let too_few = "partition t-0 needs 3 replicas, and only 2 would be possible";
    check_obstacle(&cluster(3, &[&[1, 2, 3]]), &drain, too_few);
    let mut away = cluster(4, &[&[1, 2, 3]]);
    stop(&mut away, 4);
    check_obstacle(&away, &drain, too_few);

    let racks = with_racks(cluster(4, &[&[1, 2, 3]]), 3);
    check_obstacle(
        &racks,
        &drain,
        "partition t-0 is in 3 racks, and would be in only 2",
    );
    assert_eq!(
        plan(
            &racks,
            &Goal {
                allow_fewer_racks: true,
                ..drain.clone()
            }
        )
        .moves[0]
            .to,
        nodes(&[1, 2, 4])
    );

    let mut full = cluster(4, &[&[1, 2, 3]]);
    partition(&mut full, 0).sizes = vec![(NodeId(1), 60)];
    broker(&mut full, 4).disks = vec![Disk {
        total: 1000,
        free: 100,
    }];
    check_obstacle(
        &full,
        &drain,
        "no broker that could take partition t-0 has room for its 60 bytes",
    );
    assert_eq!(
        copies(&plan(
            &full,
            &Goal {
                min_free: Some(40),
                ..drain.clone()
            }
        )),
        1
    );

    let mut offline = cluster(3, &[&[3]]);
    stop(&mut offline, 3);
    check_obstacle(
        &offline,
        &drain,
        "partition t-0 has no leader, so its records cannot be copied",
    );
}

#[test]
fn a_running_move_is_continued_or_gets_another_target() {
    let mut cluster = cluster(4, &[&[1, 2]]);
    let first = plan(&cluster, &Goal::drain([NodeId(2)])).moves.remove(0);
    assert_eq!(first.to, nodes(&[1, 3]));
    begin(&mut cluster, &first);
    assert_eq!(
        plan(&cluster, &Goal::balance()).moves,
        [Move {
            running: Some(first.to.clone()),
            ..first
        }]
    );
    assert_eq!(plan(&cluster, &Goal::leaders()).moves, []);
    cluster.brokers.remove(&NodeId(3));
    assert_eq!(
        plan(&cluster, &Goal::drain(nodes(&[2, 3]))).moves[0].to,
        nodes(&[1, 4])
    );
    assert_eq!(
        plan(&cluster, &Goal::drain(nodes(&[3]))).moves[0].to,
        nodes(&[1, 2])
    );
}

#[test]
fn a_replication_factor_grows_into_other_racks_and_shrinks_by_replicas_that_lag() {
    let mut cluster = with_racks(cluster(4, &[&[1]]), 3);
    assert_eq!(
        plan(&cluster, &Goal::replicate(["t".into()], 3)).moves[0].to,
        nodes(&[1, 2, 3])
    );
    *partition(&mut cluster, 0) = healthy(nodes(&[1, 2, 3]), 0);
    partition(&mut cluster, 0).isr = nodes(&[1, 3]);
    assert_eq!(
        plan(&cluster, &Goal::replicate(["t".into()], 2)).moves[0].to,
        nodes(&[1, 3])
    );
}

#[test]
fn a_broker_in_maintenance_comes_last_behind_a_replica_that_is_in_sync() {
    let mut cluster = cluster(3, &[&[1, 2, 3], &[2, 1, 3], &[2, 1, 3], &[1]]);
    broker(&mut cluster, 1).in_maintenance = true;
    partition(&mut cluster, 0).isr = nodes(&[1, 3]);
    (
        partition(&mut cluster, 2).isr,
        partition(&mut cluster, 2).leader,
    ) = (nodes(&[1, 3]), Some(NodeId(1)));

    let targets: Vec<_> = plan(&cluster, &Goal::default())
        .moves
        .into_iter()
        .map(|planned| planned.to)
        .collect();
    assert_eq!(
        targets,
        [nodes(&[3, 2, 1]), nodes(&[2, 3, 1]), nodes(&[3, 2, 1])]
    );
}

#[test]
fn leaders_pass_through_other_brokers() {
    let cluster = cluster(3, &[&[1, 2], &[1, 2], &[2, 3]]);
    let plan = plan(&cluster, &Goal::leaders());
    assert!(
        plan.loads_after(&cluster)
            .values()
            .all(|load| load.leaders == 1)
    );
}

/// Returns the difference between the most and the fewest leaders that available brokers have of a
/// topic.
fn leader_spread(cluster: &Cluster, topic: &str) -> u64 {
    let mut only = cluster.clone();
    only.partitions.retain(|id, _| &*id.topic == topic);
    spread_of(&only, |load| load.leaders as u64)
}

#[test]
fn each_topic_has_even_leaders_beside_the_internal_topics() {
    for (count, factor, size) in
        (1..=30).flat_map(|count| [(count, 3, 0), (count, 3, GIB), (count, 2, 0), (count, 1, 0)])
    {
        let mut cluster = cluster(5, &[]);
        let topics = [
            ("__offsets", 50, 3, 0),
            ("__state", 50, 3, 0),
            ("a", count, factor, size),
            ("b", 6, 3, 1000),
        ];

        for (topic, count, factor, size) in topics {
            for index in 0..count {
                let replicas = (0..factor)
                    .map(|place| NodeId(1 + (index + place) % 3))
                    .collect();
                cluster.partitions.insert(
                    PartitionId {
                        topic: topic.into(),
                        index,
                    },
                    healthy(replicas, size),
                );
            }
        }

        for goal in [
            Goal::balance(),
            Goal::drain(nodes(&[1])),
            Goal::drain(nodes(&[5])),
        ] {
            goal.drain
                .iter()
                .for_each(|id| broker(&mut cluster, id.0).is_draining = true);
            cluster = carried_out(&cluster, &plan(&cluster, &goal));
            let spreads = topics.map(|(topic, ..)| leader_spread(&cluster, topic));
            assert!(
                spreads.iter().all(|spread| *spread <= 1),
                "{spreads:?} for {topics:?} without {:?}",
                goal.drain
            );
            assert!(
                factor < 3 || spread_of(&cluster, |load| load.leaders as u64) <= 1,
                "{topics:?}"
            );
        }
    }
}

fn enter_maintenance(cluster: &mut Cluster, id: i32) {
    let orders = ReplicaOrders::parse(&ReplicaOrders::of(cluster, NodeId(id)).to_setting());
    (
        broker(cluster, id).in_maintenance,
        broker(cluster, id).former_orders,
    ) = (true, Some(orders));
    *cluster = carried_out(cluster, &plan(cluster, &Goal::default()));
}

fn end_maintenance(cluster: &mut Cluster, id: i32) {
    broker(cluster, id).in_maintenance = false;
    let restore = broker(cluster, id)
        .former_orders
        .take()
        .map(|orders| (NodeId(id), orders));
    *cluster = carried_out(
        cluster,
        &plan(
            cluster,
            &Goal {
                restore,
                ..Goal::default()
            },
        ),
    );
}

#[test]
fn topics_whose_order_does_not_fit_the_setting_get_even_leaders() {
    let mut cluster = grown(3, 3, 12_000, |_| 0);
    assert!((30_000..32_768).contains(&ReplicaOrders::of(&cluster, NodeId(1)).to_setting().len()));
    enter_maintenance(&mut cluster, 1);
    end_maintenance(&mut cluster, 1);
    assert_eq!(
        (
            leader_spread(&cluster, "t99"),
            spread_of(&cluster, |load| load.leaders as u64)
        ),
        (1, 0)
    );
    assert_eq!(
        ReplicaOrders::parse("a 1.x=0;;b 2.1=0,3;c 1").to_setting(),
        "b 2.1=0,3"
    );
}

fn any_cluster() -> impl Strategy<Value = Cluster> {
    (2..9_i32, 1..4_usize).prop_flat_map(|(brokers, racks)| {
        let all: Vec<i32> = (1..=brokers).collect();
        let replicas = prop::sample::subsequence(all, 1..=(brokers as usize).min(4)).prop_shuffle();
        let size = prop_oneof![Just(0), 0..GIB, 0..100 * GIB];
        prop::collection::vec((replicas, size, 0..3_u8), 0..60).prop_map(move |partitions| {
            let mut cluster = with_racks(cluster(brokers, &[]), racks);
            for ((replicas, size, topic), index) in partitions.into_iter().zip(0..) {
                let id = PartitionId {
                    topic: format!("t{topic}").into(),
                    index,
                };
                cluster
                    .partitions
                    .insert(id, healthy(nodes(&replicas), size));
            }
            cluster
        })
    })
}

proptest! {
    #[test]
    fn the_end_of_maintenances_restores_every_order(before in any_cluster(), first in 1..=2) {
        let mut cluster = before.clone();
        [1, 1, 2].into_iter().for_each(|id| enter_maintenance(&mut cluster, id));
        [first, 3 - first, first].into_iter().for_each(|id| end_maintenance(&mut cluster, id));
        prop_assert_eq!(cluster, before);
    }

    #[test]
    fn balancing_keeps_replicas_and_racks_and_is_complete_after_one_plan(cluster in any_cluster()) {
        let first = plan(&cluster, &Goal::balance());
        let after = carried_out(&cluster, &first);
        let racks = racks_of(&cluster, &cluster.brokers.keys().copied().collect::<Vec<_>>());
        for (before, after) in cluster.partitions.values().zip(after.partitions.values()) {
            prop_assert_eq!(after.replicas.iter().collect::<BTreeSet<_>>().len(), before.replicas.len());
            prop_assert_eq!(racks_of(&cluster, &after.replicas), racks.min(before.replicas.len()));
        }
        if racks == 1 {
            prop_assert!(spread_of(&after, |load| load.replicas as u64) <= 1);
        }
        prop_assert_eq!(plan(&after, &Goal::balance()), Plan::default());
    }

    #[test]
    fn draining_copies_only_the_replicas_of_that_broker(cluster in any_cluster()) {
        let plan = plan(&cluster, &Goal::drain([NodeId(1)]));
        let after = carried_out(&cluster, &plan);
        prop_assert_eq!(after.partitions_on(NodeId(1)).count(), plan.obstacles.len());
        prop_assert_eq!(copies(&plan), cluster.partitions_on(NodeId(1)).count() - plan.obstacles.len());
        for Move { from, to, .. } in &plan.moves {
            prop_assert_eq!(to.iter().collect::<BTreeSet<_>>().len(), from.len());
            prop_assert!(racks_of(&cluster, to) >= racks_of(&cluster, from));
        }
    }

    #[test]
    fn no_plan_fills_a_disk_or_uses_a_broker_that_is_not_available(
        mut cluster in any_cluster(),
        free in 0..50 * GIB,
        state in 0..3,
    ) {
        broker(&mut cluster, 1).disks = vec![Disk { total: 1000 * GIB, free }];
        match state {
            0 => stop(&mut cluster, 2),
            1 => broker(&mut cluster, 2).in_maintenance = true,
            _ => broker(&mut cluster, 2).is_draining = true,
        }
        let plan = plan(&cluster, &Goal { drain: [NodeId(3)].into(), ..Goal::balance() });
        let to = |id| plan.moves.iter().filter(move |planned| planned.added().any(|added| added.0 == id));
        prop_assert!(to(1).map(|planned| planned.size).sum::<u64>() <= free.saturating_sub(GIB));
        prop_assert_eq!(to(2).count() + to(3).count(), 0);
    }
}
