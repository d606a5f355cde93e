//! The quorum of controllers as an operator meets it: addresses that change, slow links, new disks,
//! features, and Kafka's tools.
use crate::controllers::{
    CLUSTER_ID, NewNode, create, endpoint, formatted, formatted_as, free_ports, key, listeners,
    quorum, start, start_all, start_at,
};
use protocol::{
    AddRaftVoterRequest, ApiVersionsRequest, CreateTopicsRequest, DescribeConfigsRequest,
    DescribeQuorumRequest, ErrorCode, RemoveRaftVoterRequest, UnregisterControllerRequest,
    UpdateFeaturesRequest, add_raft_voter::request::Listener,
    create_topics::request::CreatableTopic, describe_configs::request::DescribeConfigsResource,
    metadata_records::FeatureLevelRecord, update_features::request::FeatureUpdateKey,
};
use quorum::{VoterKey, bootstrap};
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicU16, AtomicUsize, Ordering::Relaxed},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use testkit::{TestBroker, Wire, eventually, text};
use uuid::Uuid;

/// A port that stands for the name of a node. When it is pointed elsewhere, open connections stay
/// where they are.
struct Name {
    port: u16,
    target: Arc<AtomicU16>,
    connections: Arc<AtomicUsize>,
}

impl Name {
    /// Bytes take `delay` in each direction.
    fn new(target: u16, delay: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let name = Self {
            port,
            target: Arc::new(target.into()),
            connections: Arc::default(),
        };
        let target = name.target.clone();
        let connections = name.connections.clone();
        thread::spawn(move || {
            for client in listener
                .incoming()
                .flatten()
                .take_while(|_| target.load(Relaxed) != 0)
            {
                let Ok(server) = TcpStream::connect(("127.0.0.1", target.load(Relaxed))) else {
                    continue;
                };
                connections.fetch_add(1, Relaxed);
                copy(
                    client.try_clone().unwrap(),
                    server.try_clone().unwrap(),
                    delay,
                );
                copy(server, client, delay);
            }
        });
        name
    }
}

impl Drop for Name {
    fn drop(&mut self) {
        self.target.store(0, Relaxed);
        drop(TcpStream::connect(("127.0.0.1", self.port)));
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (sender, pieces) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            drop(sender.send((Instant::now() + delay, buffer[..length].to_vec())));
        }
    });
    thread::spawn(move || {
        drop(to.set_nodelay(true));
        for (due, bytes) in pieces {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            drop(to.write_all(&bytes));
        }
        drop(to.shutdown(Shutdown::Both));
    });
}

fn voters_setting(ports: impl IntoIterator<Item = u16>) -> (&'static str, String) {
    let voters: Vec<_> = (1..)
        .zip(ports)
        .map(|(id, port)| format!("{id}@127.0.0.1:{port}"))
        .collect();
    ("controller.quorum.voters", voters.join(","))
}

fn controller(id: i32, port: u16, voters: &(&'static str, String)) -> NewNode {
    let listener = ("listeners", format!("CONTROLLER://127.0.0.1:{port}"));
    (
        id,
        formatted(id),
        vec![
            ("process.roles", "controller".to_owned()),
            listener,
            voters.clone(),
        ],
    )
}

fn wire(port: u16) -> Wire {
    Wire::to(([127, 0, 0, 1], port).into())
}

/// The third voter stays away, so the two need each other.
#[test]
fn controllers_that_swapped_addresses_find_each_other() {
    let ports = free_ports(3);
    let names = [
        Name::new(ports[1], Duration::ZERO),
        Name::new(ports[0], Duration::ZERO),
    ];
    let voters = voters_setting([names[0].port, names[1].port, ports[2]]);
    let nodes = vec![
        controller(1, ports[0], &voters),
        controller(2, ports[1], &voters),
    ];
    let starting = thread::spawn(|| start_all(nodes));
    for name in &names {
        eventually("connections to the wrong node are given up", || {
            (name.connections.load(Relaxed) > 5).then_some(())
        });
    }

    for (name, port) in names.iter().zip(&ports) {
        name.target.store(*port, Relaxed);
    }
    let _nodes = starting.join().unwrap();
    eventually("a controller leads", || {
        (quorum(&mut wire(ports[0])).leader_id > 0).then_some(())
    });
}

#[test]
fn the_quorum_works_with_a_round_trip_of_300_ms() {
    let ports = free_ports(3);
    let names: Vec<_> = ports
        .iter()
        .map(|port| Name::new(*port, Duration::from_millis(150)))
        .collect();
    let voters = voters_setting(names.iter().map(|name| name.port));
    let _nodes = start_all(
        (1..)
            .zip(&ports)
            .map(|(id, port)| controller(id, *port, &voters))
            .collect(),
    );
    eventually("a change is committed", || {
        let mut codes = ports
            .iter()
            .map(|port| update(&mut wire(*port), "metadata.version", 31).0);
        codes.any(|code| code == ErrorCode::NONE).then_some(())
    });
}

#[test]
fn a_leader_without_a_majority_steps_down() {
    let mut nodes = start();
    let leader = leading(&nodes[&1]);
    nodes.retain(|id, _| *id == leader);
    let mut wire = nodes[&leader].connect();
    eventually("no controller leads", || {
        (quorum(&mut wire).leader_id == -1).then_some(())
    });

    let others = quorum(&mut wire)
        .current_voters
        .into_iter()
        .filter(|voter| voter.replica_id != leader);
    assert_eq!(
        others.map(|voter| voter.log_end_offset).collect::<Vec<_>>(),
        [-1, -1]
    );

    let topic = CreatableTopic {
        name: text("t"),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(
        ErrorCode(wire.ask(7, &request).topics[0].error_code),
        ErrorCode::NOT_CONTROLLER
    );
}

fn leading(node: &TestBroker) -> i32 {
    eventually("a controller leads", || {
        Some(quorum(&mut node.connect()).leader_id).filter(|id| *id > 0)
    })
}

fn create_alone(node: &TestBroker, name: &str) {
    let topic = CreatableTopic {
        name: text(name),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..Default::default()
    };
    eventually("the topic is created", || {
        let code = ErrorCode(node.connect().ask(7, &request).topics[0].error_code);
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS]
            .contains(&code)
            .then_some(())
    });
}

/// All requests go to the listener for clients, of a node that does not lead.
#[test]
fn a_node_with_a_new_disk_serves_and_is_given_the_vote_through_a_broker() {
    for is_standalone in [false, true] {
        let ports = free_ports(3);
        let mut nodes = start_at(&ports, &[]);
        nodes.remove(&1);
        leading(&nodes[&2]);
        let new = VoterKey {
            directory: Uuid::from_u128(2001),
            ..key(1)
        };
        let folder = formatted_as(new);
        if is_standalone {
            let alone = BTreeMap::from([(new, endpoint(ports[0]))]);
            bootstrap::write_voters(&folder.path().join("data"), &alone, 0).unwrap();
        }
        let servers: Vec<_> = ports
            .iter()
            .map(|port| format!("127.0.0.1:{port}"))
            .collect();
        let settings = vec![
            listeners(ports[0]),
            ("controller.quorum.bootstrap.servers", servers.join(",")),
            // A busy machine must not make it miss the others.
            ("controller.quorum.request.timeout.ms", "60000".to_owned()),
        ];
        nodes.extend(start_all(vec![(1, folder, settings)]));
        let mut wire = nodes[&1].connect();
        eventually("the new disk is an observer", || {
            let observers = quorum(&mut wire).observers;
            observers
                .iter()
                .any(|observer| observer.replica_directory_id == new.directory)
                .then_some(())
        });

        let add = AddRaftVoterRequest {
            cluster_id: Some(text(CLUSTER_ID)),
            timeout_ms: 30_000,
            voter_id: 1,
            voter_directory_id: new.directory,
            listeners: vec![Listener {
                name: text("CONTROLLER"),
                host: text("127.0.0.1"),
                port: ports[0],
            }],
            ack_when_committed: true,
        };
        let refusal = eventually("the former disk is in the way", || {
            let response = wire.latest(&add);
            response
                .error_message
                .filter(|_| response.error_code == ErrorCode::DUPLICATE_VOTER.0)
        });
        assert!(
            refusal.contains(&base::TopicId(key(1).directory).to_string()),
            "{refusal}"
        );
        let remove = RemoveRaftVoterRequest {
            cluster_id: None,
            voter_id: 1,
            voter_directory_id: key(1).directory,
        };
        let directories = |wire: &mut Wire| -> Vec<_> {
            quorum(wire)
                .current_voters
                .iter()
                .map(|voter| voter.replica_directory_id)
                .collect()
        };
        eventually("the former disk is removed", || {
            wire.latest(&remove);
            (directories(&mut wire) == [key(2).directory, key(3).directory]).then_some(())
        });
        eventually("the new disk votes", || {
            wire.latest(&add);
            directories(&mut wire)
                .contains(&new.directory)
                .then_some(())
        });
    }
}

/// The level of a feature, and the highest that is supported.
fn feature(wire: &mut Wire, name: &str) -> (i16, i16) {
    let request = ApiVersionsRequest {
        client_software_name: text("t"),
        client_software_version: text("1"),
        ..Default::default()
    };
    let response = wire.ask(4, &request);
    let level = response
        .finalized_features
        .iter()
        .find(|feature| *feature.name == *name);
    let supported = response
        .supported_features
        .iter()
        .find(|feature| *feature.name == *name);
    (
        level.map_or(0, |level| level.max_version_level),
        supported.map_or(0, |range| range.max_version),
    )
}

fn update(wire: &mut Wire, name: &str, level: i16) -> (ErrorCode, String) {
    let upgrade_type = if level == 0 { 2 } else { 1 };
    let update = FeatureUpdateKey {
        feature: text(name),
        max_version_level: level,
        upgrade_type,
        ..Default::default()
    };
    let response = wire.latest(&UpdateFeaturesRequest {
        feature_updates: vec![update],
        ..Default::default()
    });
    (
        ErrorCode(response.error_code),
        response
            .error_message
            .map(|text| text.to_string())
            .unwrap_or_default(),
    )
}

/// The features are those that the folder was formatted with.
#[test]
fn a_broker_joins_the_only_controller() {
    for roles in ["controller", "broker,controller"] {
        let port = free_ports(1)[0];
        let voters = voters_setting([port]);
        let (id, folder, mut settings) = controller(1, port, &voters);
        if roles != "controller" {
            settings = vec![listeners(port), voters.clone()];
        }

        let features = [
            ("metadata.version", 33),
            ("share.version", 2),
            ("transaction.version", 2),
        ]
        .map(|(name, feature_level)| {
            FeatureLevelRecord {
                name: text(name),
                feature_level,
            }
            .into()
        });
        bootstrap::write_records(&folder.path().join("data"), &features).unwrap();

        let mut nodes = start_all(vec![(id, folder, settings)]);
        let settings = vec![("process.roles", "broker".to_owned()), voters];
        let broker = start_all(vec![(2, Arc::new(TempDir::new().unwrap()), settings)])
            .remove(&2)
            .unwrap();
        nodes.get_mut(&1).unwrap().restart();
        create_alone(&broker, "t");

        let mut wire = broker.connect();
        assert_eq!(feature(&mut wire, "metadata.version"), (33, 33));
        assert_eq!(feature(&mut wire, "transaction.version"), (2, 2));
        assert_eq!(
            update(&mut wire, "transaction.version", 0).0,
            ErrorCode::NONE
        );
    }
}

#[test]
fn a_static_quorum_is_upgraded_and_changes_its_voters() {
    let ports = free_ports(3);
    let voters = voters_setting(ports.iter().copied());
    let node =
        |(id, port): (i32, &u16)| (id, formatted(id), vec![listeners(*port), voters.clone()]);
    let mut nodes = start_all((1..).zip(&ports).map(node).collect());
    let mut wire = nodes[&1].connect();
    let described = wire.latest(&DescribeQuorumRequest::default()).nodes;
    assert_eq!(
        described
            .iter()
            .map(|node| node.listeners[0].port)
            .collect::<Vec<_>>(),
        ports
    );
    assert_eq!(feature(&mut wire, "kraft.version"), (0, 1));
    eventually("the level is raised", || {
        (update(&mut wire, "kraft.version", 1).0 == ErrorCode::NONE).then_some(())
    });

    let ports = [ports, free_ports(1)].concat();
    let servers: Vec<_> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    for (id, port) in (1..).zip(&ports) {
        let folder = nodes
            .remove(&id)
            .map_or_else(|| formatted(id), |node| node.folder());
        let settings = vec![
            listeners(*port),
            ("controller.quorum.bootstrap.servers", servers.join(",")),
        ];
        nodes.extend(start_all(vec![(id, folder, settings)]));
    }
    let mut wire = nodes[&4].connect();
    // Node 2 gets its vote back, with the directory id that a tool reads from its folder.
    for (voter_id, expected) in [
        (4, &[1, 2, 3, 4][..]),
        (2, &[1, 3, 4]),
        (2, &[1, 2, 3, 4]),
        (1, &[2, 3, 4]),
    ] {
        let voter_directory_id = key(voter_id).directory;
        let port = ports[voter_id as usize - 1];
        eventually("the voters have changed", || {
            if expected.contains(&voter_id) {
                let listeners = vec![Listener {
                    name: text("CONTROLLER"),
                    host: text("127.0.0.1"),
                    port,
                }];
                wire.latest(&AddRaftVoterRequest {
                    cluster_id: None,
                    timeout_ms: 30_000,
                    voter_id,
                    voter_directory_id,
                    listeners,
                    ack_when_committed: true,
                });
            } else {
                wire.latest(&RemoveRaftVoterRequest {
                    cluster_id: None,
                    voter_id,
                    voter_directory_id,
                });
            }

            quorum(&mut wire)
                .current_voters
                .iter()
                .map(|voter| &voter.replica_id)
                .eq(expected)
                .then_some(())
        });
    }
    create_alone(&nodes[&4], "before");
    nodes.retain(|id, _| id % 2 == 0);
    nodes.get_mut(&2).unwrap().restart();
    create_alone(&nodes[&2], "after");
    assert_eq!(feature(&mut nodes[&2].connect(), "kraft.version"), (1, 1));
}

#[test]
fn a_controller_is_unregistered_from_kafka_4_4_on() {
    let ports = free_ports(3);
    let mut nodes = start_at(&ports, &[]);
    let mut client = nodes[&1].connect();
    assert_eq!(feature(&mut client, "kraft.version"), (1, 1));
    assert_eq!(feature(&mut client, "metadata.version"), (30, 33));
    create(&mut client, "t", &[1, 2]);
    nodes.remove(&3);
    let unregisters = |client: &mut Wire, expected: ErrorCode| {
        eventually("the leader responds", || {
            let code = ErrorCode(
                client
                    .latest(&UnregisterControllerRequest { controller_id: 3 })
                    .error_code,
            );
            (code == expected).then_some(())
        });
    };
    unregisters(&mut client, ErrorCode::UNSUPPORTED_VERSION);
    eventually("the level is raised", || {
        (update(&mut client, "metadata.version", 33).0 == ErrorCode::NONE).then_some(())
    });
    // The first request succeeds.
    unregisters(&mut client, ErrorCode::CONTROLLER_ID_NOT_REGISTERED);
    eventually("the leader stays registered", || {
        let request = UnregisterControllerRequest {
            controller_id: quorum(&mut client).leader_id,
        };
        (client.latest(&request).error_code == ErrorCode::INVALID_REQUEST.0).then_some(())
    });

    let resource = DescribeConfigsResource {
        resource_type: 4,
        resource_name: text("2"),
        configuration_keys: Some(vec![text("node.id")]),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    assert_eq!(
        wire(ports[1]).latest(&request).results[0].configs[0].value,
        Some(text("2"))
    );
}
