//! Transactions across restarts, and on a cluster whose coordinator and leaders move.
use super::{offsets::stable_offset, producer::*, settled, start};
use crate::monitored::{ENDLESS_SESSION, Node, cluster};
use protocol::ErrorCode;
use std::{collections::BTreeMap, thread};
use testkit::eventually;

#[test]
fn an_open_transaction_survives_a_restart() {
    for versions in [V1, V2] {
        let (mut broker, mut wire) = start(&[("transaction.state.log.load.buffer.size", "1")]);
        wire.find_coordinator("g");
        let mut producer = Producer::start(&mut wire, "p", versions);
        producer.write(&mut wire, "t", "aborted");
        producer.finish(&mut wire, ABORT);
        producer.write(&mut wire, "t", "a");
        producer.write_offset(&mut wire, 5);
        broker.restart();
        let wire = &mut broker.connect();
        producer.write(wire, "u", "b");
        producer.finish(wire, COMMIT);
        assert_eq!([settled(wire, "t"), settled(wire, "u")], [["a"], ["b"]]);
        assert_eq!(stable_offset(wire), 5);
    }
}

/// Node 2 coordinates transactions, and node 1 would follow it. Node 3 has the group, and leads
/// `t`.
fn three_nodes(replicas_of_t: &[i32]) -> BTreeMap<i32, Node> {
    // With higher factors, the brokers would add replicas after a second, and other nodes could
    // take over.
    let settings = [
        ENDLESS_SESSION,
        ("offsets.topic.replication.factor", "1"),
        ("transaction.state.log.replication.factor", "2"),
    ];
    let nodes = cluster(3, 1, &settings);
    nodes[&1].create(
        "__transaction_state",
        &[&[2, 1]],
        &[("min.insync.replicas", "1")],
    );
    nodes[&1].create("__consumer_offsets", &[&[3]], &[]);
    nodes[&1].create("t", &[replicas_of_t], &[]);
    nodes[&1].create("u", &[&[1]], &[]);
    eventually("all know the topics", || {
        nodes
            .values()
            .all(|node| node.partition("u").is_some())
            .then_some(())
    });
    eventually("all serve them", || {
        let serves =
            |id: i32, topic| nodes[&id].connect().list_offset(topic, 0, -1).error_code == 0;
        (serves(3, "t") && serves(1, "u")).then_some(())
    });
    nodes
}

#[test]
fn a_prepared_transaction_is_ended_by_the_next_coordinator() {
    for (versions, end) in [(V1, ABORT), (V2, COMMIT)] {
        let mut nodes = three_nodes(&[3]);
        let coordinator = &mut nodes[&2].connect();
        let leader = &mut nodes[&3].connect();
        let mut producer = Producer::start(coordinator, "p", versions);
        if versions == V1 {
            assert_eq!(
                producer.send(leader, "t", "early"),
                ErrorCode::TRANSACTION_ABORTABLE
            );
            let codes = [
                producer.add(coordinator, "t"),
                producer.add(coordinator, "u"),
                producer.add_offsets(coordinator),
            ];
            assert_eq!(codes, [ErrorCode::NONE; 3]);
        }
        let codes = [
            producer.send(leader, "t", "a"),
            producer.send(&mut nodes[&1].connect(), "u", "a"),
            producer.send_offset(leader, 5),
        ];
        assert_eq!(codes, [ErrorCode::NONE; 3]);

        nodes.get_mut(&3).unwrap().stop();
        producer.finish(coordinator, end);
        let expected: &[&str] = if end == COMMIT { &["a"] } else { &[] };
        assert_eq!(settled(&mut nodes[&1].connect(), "u"), expected);
        eventually("the next transaction is held back", || {
            (producer.try_add(coordinator, &["u"]) == [ErrorCode::CONCURRENT_TRANSACTIONS.0])
                .then_some(())
        });
        nodes[&2].wait_for_metric("mainstem_transactions_ending", 1.0);

        nodes.remove(&2);
        nodes.get_mut(&3).unwrap().start();
        eventually("node 1 takes over", || {
            nodes[&1]
                .partition("__transaction_state")
                .filter(|state| state.leader_id == 1)
        });
        nodes[&3].wait_until_ready();
        wait_for_state(
            &mut nodes[&1].connect(),
            "p",
            if end == COMMIT {
                "CompleteCommit"
            } else {
                "CompleteAbort"
            },
        );
        let leader = &mut nodes[&3].connect();
        assert_eq!(settled(leader, "t"), expected);
        assert_eq!(stable_offset(leader), if end == COMMIT { 5 } else { -1 });
    }
}

#[test]
fn many_producers_share_the_connections_between_brokers_and_follow_a_new_leader() {
    const PRODUCERS: usize = 12;
    let mut nodes = three_nodes(&[3, 1]);
    let start = |number: usize| Producer::start(&mut nodes[&2].connect(), &number.to_string(), V2);
    let mut producers: Vec<_> = (0..PRODUCERS).map(start).collect();
    thread::scope(|scope| {
        for producer in &mut producers {
            let mut coordinator = nodes[&2].connect();
            let mut leader = nodes[&3].connect();
            scope.spawn(move || {
                for (value, end) in [("kept", COMMIT), ("lost", ABORT), ("kept", COMMIT)] {
                    producer.write(&mut leader, "t", value);
                    producer.finish(&mut coordinator, end);
                }
                producer.write(&mut leader, "t", "kept");
            });
        }
    });
    nodes.remove(&3);

    let coordinator = &mut nodes[&2].connect();
    let leader = &mut nodes[&1].connect();
    for producer in &mut producers {
        producer.write(leader, "t", "kept");
        producer.finish(coordinator, COMMIT);
    }
    assert_eq!(settled(leader, "t"), ["kept"; 4 * PRODUCERS]);
}
