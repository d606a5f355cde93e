//! The controller notices the end of a broker at once. No session times out in these tests.
use crate::monitored::{ENDLESS_SESSION, Node, SHORT_SESSION, cluster, voters};
use protocol::{
    BrokerHeartbeatRequest, BrokerRegistrationRequest, DescribeClusterRequest, ErrorCode,
    OffsetFetchRequest, ProduceRequest,
    broker_registration::request::{Feature, Listener},
};
use std::{
    net::TcpListener,
    thread,
    time::{Duration, Instant},
};
use testkit::{Wire, batch, commit_request, eventually, free_port, produce_request, text};
use uuid::Uuid;

const ACTIVE_CONTROLLER: &str = "kafka_controller_kafkacontroller_activecontrollercount";
const WATCHED: &str = "mainstem_controller_watched_brokers";

#[test]
fn a_broker_that_ends_is_fenced_and_may_come_back_at_once() {
    let mut nodes = cluster(3, 1, &[ENDLESS_SESSION]);
    nodes[&1].create("t", &[&[2, 3, 1]], &[]);
    nodes[&2].wait_until_writable("t");
    nodes.get_mut(&2).unwrap().stop();
    nodes[&3].wait_until_writable("t");
    nodes.get_mut(&2).unwrap().start();
    nodes[&2].wait_until_ready();
    eventually("all are in sync", || {
        (nodes[&1].partition("t")?.isr_nodes.len() == 3).then_some(())
    });
}

#[test]
fn a_new_leading_controller_fences_the_broker_of_the_former_one() {
    let mut nodes = cluster(3, 3, &[ENDLESS_SESSION]);
    let leads = |id: &i32| nodes[id].metric(ACTIVE_CONTROLLER) == Some(1.0);
    let leader = eventually("a controller leads", || (1..=3).find(leads));
    let next = leader % 3 + 1;
    nodes[&leader].create("t", &[&[leader, next, next % 3 + 1]], &[]);
    nodes[&leader].wait_until_writable("t");
    nodes.remove(&leader);
    nodes[&next].wait_until_writable("t");
}

/// The follower asks for these partitions while their new leader begins to lead them. None may be
/// overlooked, or its writes would wait until the follower counts as lagging.
#[test]
fn all_of_many_partitions_take_writes_after_a_failover() {
    const PARTITIONS: usize = 300;
    let mut nodes = cluster(
        3,
        1,
        &[ENDLESS_SESSION, ("replica.lag.time.max.ms", "3600000")],
    );
    nodes[&1].create("t", &[&[2, 3, 1][..]; PARTITIONS], &[]);

    let mut request = ProduceRequest {
        timeout_ms: 5000,
        ..produce_request("t", 0, batch(&["x"]))
    };
    for index in 1..PARTITIONS as i32 {
        let other = produce_request("t", index, batch(&["x"]))
            .topic_data
            .remove(0);
        request.topic_data[0]
            .partition_data
            .extend(other.partition_data);
    }

    let write_all = |node: &Node| {
        eventually("all partitions acknowledge", || {
            let response = node.connect().ask(12, &request).responses.remove(0);
            response
                .partition_responses
                .iter()
                .all(|part| part.error_code == 0)
                .then_some(())
        });
    };
    write_all(&nodes[&2]);
    nodes.remove(&2);
    write_all(&nodes[&3]);
}

/// The proof that a coordinator still leads comes from a heartbeat, because a follower is gone that
/// could lead.
#[test]
fn a_coordinator_need_not_wait_for_the_next_heartbeat() {
    let mut nodes = cluster(
        3,
        1,
        &[ENDLESS_SESSION, ("broker.heartbeat.interval.ms", "600000")],
    );
    nodes[&1].create("t", &[&[1]], &[]);
    nodes[&1].create(
        "__consumer_offsets",
        &[&[2, 3]],
        &[("min.insync.replicas", "2")],
    );
    eventually("the offset is committed", || {
        let response = nodes[&2].connect().ask(7, &commit_request("g", "t", 0, 42));
        (response.topics[0].partitions[0].error_code == 0).then_some(())
    });
    nodes.remove(&3);
    nodes[&2].wait_for_metric("kafka_brokers", 2.0);

    let request = OffsetFetchRequest {
        group_id: text("g"),
        topics: None,
        ..Default::default()
    };
    let response = eventually("the offset is read", || {
        Some(nodes[&2].connect().ask(7, &request)).filter(|response| response.error_code == 0)
    });
    assert_eq!(response.topics[0].partitions[0].committed_offset, 42);
}

/// A controller, and a broker 2 of which the test plays every part.
struct PlayedBroker {
    controller: Node,
    wire: Wire,
    registration: BrokerRegistrationRequest,
    epoch: i64,
}

impl PlayedBroker {
    fn join(port: u16) -> Self {
        let voters = voters(1);
        let mut controller = Node::new(1, &voters, &[ENDLESS_SESSION]);
        controller.start();
        controller.wait_until_ready();

        let features = controller.connect().latest(&protocol::ApiVersionsRequest {
            client_software_name: text("test"),
            client_software_version: text("1"),
            ..Default::default()
        });
        let names = features
            .finalized_features
            .into_iter()
            .map(|feature| feature.name);
        let registration = BrokerRegistrationRequest {
            broker_id: 2,
            cluster_id: controller
                .connect()
                .latest(&DescribeClusterRequest::default())
                .cluster_id,
            incarnation_id: Uuid::from_u128(1),
            listeners: vec![Listener {
                name: text("PLAINTEXT"),
                host: text("127.0.0.1"),
                port,
                security_protocol: 0,
            }],
            features: names
                .map(|name| Feature {
                    name,
                    min_supported_version: 0,
                    max_supported_version: 99,
                })
                .collect(),
            log_dirs: vec![Uuid::from_u128(5000)],
            ..Default::default()
        };

        let mut wire = Wire::to(voters[&1]);
        let registered = wire.ask(4, &registration);
        assert_eq!(ErrorCode(registered.error_code), ErrorCode::NONE);
        let mut played = Self {
            controller,
            wire,
            registration,
            epoch: registered.broker_epoch,
        };
        assert!(!played.heartbeat(played.epoch));
        played
    }

    /// Returns whether the broker is fenced afterwards.
    fn heartbeat(&mut self, current_metadata_offset: i64) -> bool {
        let beat = BrokerHeartbeatRequest {
            broker_id: 2,
            broker_epoch: self.epoch,
            current_metadata_offset,
            ..Default::default()
        };
        self.wire.ask(1, &beat).is_fenced
    }

    /// Watches for four times as long as an early fencing takes.
    #[track_caller]
    fn expect_unfenced(&self) {
        let start = Instant::now();
        while start.elapsed() < Duration::from_secs(1) {
            assert_eq!(self.controller.metric("kafka_brokers"), Some(2.0));
            thread::park_timeout(Duration::from_millis(20));
        }
    }
}

#[test]
fn only_a_closed_connection_and_a_refused_one_fence_a_silent_broker() {
    let port = free_port();
    let mut broker = PlayedBroker::join(port);
    // The controller has never reached this address.
    broker.expect_unfenced();

    // A frozen process accepts nothing, and one that is short of connections closes them.
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    broker.controller.wait_for_metric(WATCHED, 1.0);
    drop(listener.accept().unwrap());
    broker.expect_unfenced();

    drop(listener);
    broker.controller.wait_for_metric("kafka_brokers", 1.0);

    // It was a firewall. The broker is unfenced when it knows that it was fenced, and stays so.
    assert!(broker.heartbeat(broker.epoch));
    assert!(!broker.heartbeat(i64::MAX));
    broker.expect_unfenced();
}

#[test]
fn a_restarted_broker_replaces_its_registration_and_a_copy_does_not() {
    let PlayedBroker {
        controller: _controller,
        mut wire,
        registration,
        epoch,
    } = PlayedBroker::join(free_port());

    for (previous_broker_epoch, directory, expected) in [
        (-1, 5000, ErrorCode::DUPLICATE_BROKER_REGISTRATION),
        (epoch, 6000, ErrorCode::DUPLICATE_BROKER_REGISTRATION),
        (epoch, 5000, ErrorCode::NONE),
    ] {
        let incarnation_id = Uuid::from_u128(2);
        let log_dirs = vec![Uuid::from_u128(directory)];
        let next = BrokerRegistrationRequest {
            incarnation_id,
            previous_broker_epoch,
            log_dirs,
            ..registration.clone()
        };
        assert_eq!(ErrorCode(wire.ask(4, &next).error_code), expected);
    }
}

#[test]
fn offsets_of_a_quiet_group_are_served_while_no_controller_leads() {
    let mut nodes = cluster(3, 1, &[SHORT_SESSION]);
    for topic in ["t", "__consumer_offsets"] {
        nodes[&2].create(topic, &[&[2, 3]], &[]);
    }
    let mut wire = nodes[&2].connect();
    eventually("the offset is committed", || {
        let response = wire.ask(7, &commit_request("g", "t", 0, 5));
        (response.topics[0].partitions[0].error_code == 0).then_some(())
    });

    nodes.remove(&1);
    nodes[&2].wait_for_metric("mainstem_broker_session_expired", 1.0);

    let request = OffsetFetchRequest {
        group_id: text("g"),
        topics: None,
        ..Default::default()
    };
    let offset = eventually("the offset is fetched", || {
        Some(wire.ask(7, &request).topics.first()?.partitions[0].committed_offset)
    });
    assert_eq!(offset, 5);
}
