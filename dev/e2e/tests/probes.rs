//! `/livez`, `/readyz` and the metrics say what clients experience.
use crate::monitored::{Node, SHORT_SESSION, cluster, voters};
use protocol::{
    DescribeConfigsRequest, ErrorCode, FindCoordinatorRequest,
    describe_configs::request::DescribeConfigsResource,
};
use std::sync::mpsc;
use testkit::{eventually, text};

const BROKER_STATE: &str = "kafka_server_kafkaserver_brokerstate";

#[track_caller]
fn wait_until_not_ready(node: &Node, reason: &str) {
    eventually(reason, || {
        node.get("/readyz")
            .filter(|(status, body)| *status == 503 && body.contains(reason))
    });
    assert_eq!(node.get("/livez").unwrap().0, 200);
    assert_eq!(node.metric(BROKER_STATE), Some(1.0));
}

/// What a broker tells `mainstem doctor` about itself.
fn problems(node: &Node, id: i32) -> String {
    let resource = DescribeConfigsResource {
        resource_type: 4,
        resource_name: text(&id.to_string()),
        configuration_keys: Some(vec![text("mainstem.broker.problems")]),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    node.connect()
        .latest(&request)
        .results
        .remove(0)
        .configs
        .remove(0)
        .value
        .unwrap()
        .to_string()
}

#[test]
fn probes_respond_while_nodes_wait_for_each_other() {
    let voters = voters(3);
    let mut nodes = [1, 2, 4].map(|id| Node::new(id, &voters, &[]));
    nodes[0].start();
    nodes[2].start();
    wait_until_not_ready(&nodes[0], "waiting for a majority of the controllers");
    wait_until_not_ready(&nodes[2], "waiting for the leading controller");
    assert_eq!(
        nodes[0].metric("kafka_controller_kafkacontroller_activecontrollercount"),
        Some(0.0)
    );
    nodes[1].start();
    for node in &nodes {
        node.wait_until_ready();
        assert_eq!(node.metric(BROKER_STATE), Some(3.0));
    }
}

/// The disk stands still at one operation after the other, from the first of a start until the logs
/// are being opened.
#[test]
fn probes_respond_while_a_start_waits_for_the_disk() {
    let mut node = Node::single(&[]);
    node.create("t", &[&[1][..]; 20], &[]);
    node.wait_until_writable("t");
    node.stop();

    let disk = node.disk.clone();
    let hold_next_operation = || {
        let (arrive, arrived) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        disk.interrupt(0, move || {
            let _ = arrive.send(());
            let _ = released.recv();
        });
        (arrived, release)
    };

    let mut held = hold_next_operation();
    node.start();
    let mut reasons = String::new();
    while !reasons.contains("recovering its logs") {
        held.0.recv_timeout(testkit::TIMEOUT).unwrap();
        assert_eq!(node.get("/livez").unwrap().0, 200);
        let (status, body) = node.get("/readyz").unwrap();
        assert_eq!(status, 503, "{reasons}");
        reasons += &body;
        held = hold_next_operation();
    }

    drop(held);
    assert!(
        reasons.contains("opening its log directories")
            && reasons.contains("reading its metadata log")
    );
    node.wait_until_ready();
}

#[test]
fn brokers_serve_without_a_controller_and_one_that_is_alone_does_not() {
    let mut nodes = cluster(
        3,
        1,
        &[SHORT_SESSION, ("offsets.topic.replication.factor", "2")],
    );
    nodes[&1].create("t", &[&[2, 3]], &[]);
    nodes[&1].create("only-here", &[&[2]], &[]);
    nodes[&1].create("__consumer_offsets", &[&[2, 3]], &[]);
    eventually("the broker knows all topics", || {
        nodes[&2].partition("__consumer_offsets")
    });
    nodes[&2].wait_until_writable("t");

    nodes.get_mut(&1).unwrap().stop();
    nodes[&2].wait_for_metric("mainstem_broker_session_expired", 1.0);
    eventually("doctor is told", || {
        (problems(&nodes[&2], 2) == "session-expired").then_some(())
    });
    nodes[&2].wait_until_ready();
    nodes[&2].wait_until_writable("t");

    nodes.get_mut(&3).unwrap().stop();
    let alone = &nodes[&2];
    wait_until_not_ready(alone, "cut off");
    assert_eq!(alone.metric("mainstem_broker_isolated"), Some(1.0));
    assert_eq!(
        alone.metric("kafka_server_replicamanager_leadercount"),
        Some(1.0)
    );
    assert_eq!(problems(alone, 2), "isolated");
    assert_eq!(
        [1, -1].map(|acks| alone.produce("t", acks)),
        [ErrorCode::NOT_LEADER_OR_FOLLOWER; 2]
    );
    assert_eq!(
        ErrorCode(alone.connect().fetch("t", 0, 0).error_code),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    assert_eq!(
        alone
            .partition("t")
            .map(|partition| (partition.leader_id, partition.leader_epoch)),
        Some((3, -1))
    );
    let find = FindCoordinatorRequest {
        coordinator_keys: vec![text("g")],
        ..Default::default()
    };
    assert_eq!(alone.connect().latest(&find).coordinators[0].node_id, 3);
    assert_eq!(alone.partition("only-here").unwrap().leader_id, 2);
    assert_eq!(alone.produce("only-here", -1), ErrorCode::NONE);
    assert_eq!(alone.connect().read("only-here", 0, 0).len(), 1);

    [1, 3]
        .iter()
        .for_each(|id| nodes.get_mut(id).unwrap().start());
    nodes[&2].wait_until_ready();
    nodes[&2].wait_for_metric("mainstem_broker_session_expired", 0.0);
    nodes[&2].wait_until_writable("t");
}

#[test]
fn the_last_of_three_nodes_is_not_ready() {
    let mut nodes = cluster(3, 3, &[SHORT_SESSION]);
    let leads = "kafka_controller_kafkacontroller_activecontrollercount";
    let leader = eventually("a controller leads", || {
        (1..=3).find(|id| nodes[id].metric(leads) == Some(1.0))
    });
    let last = nodes.remove(&leader).unwrap();
    std::thread::scope(|scope| {
        nodes
            .into_values()
            .for_each(|node| drop(scope.spawn(move || drop(node))));
    });
    wait_until_not_ready(&last, "cut off");
    last.wait_for_metric(leads, 0.0);
}

#[test]
fn a_broker_tells_where_consumers_stop() {
    let mut node = Node::single(&[]);
    node.create("t", &[&[1]], &[]);
    let mut wire = node.connect();
    for value in ["a", "b", "c", "d"] {
        wire.append("t", 0, &[value]);
    }
    assert_eq!(problems(&node, 1), "");
    node.damage_second_batch("t");
    assert_eq!(
        ErrorCode(node.connect().fetch("t", 0, 1).error_code),
        ErrorCode::CORRUPT_MESSAGE
    );
    eventually("doctor is told", || {
        (problems(&node, 1) == "damaged t 0 1 1").then_some(())
    });
}

#[test]
fn a_probe_can_wait_until_a_restarted_broker_has_caught_up() {
    const PROBE: &str = "/readyz?replicas=in-sync";
    let mut nodes = cluster(2, 1, &[]);
    nodes[&1].create("followed", &[&[1, 2]], &[]);
    nodes[&1].wait_until_writable("followed");
    let mut follower = nodes.remove(&2).unwrap();
    follower.stop();
    nodes[&1].wait_until_writable("followed");

    crate::failing_disks::fill(&follower.disk);
    follower.start();
    follower.wait_until_ready();
    let (status, body) = follower.get(PROBE).unwrap();
    assert!(status == 503 && body.contains("catching up"), "{body}");

    follower.disk.repair();
    eventually("the broker has caught up", || {
        follower.get(PROBE).filter(|(status, _)| *status == 200)
    });
    assert_eq!(follower.partition("followed").unwrap().isr_nodes.len(), 2);
}
