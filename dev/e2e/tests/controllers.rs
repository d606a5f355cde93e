//! Clusters with several controllers.
use protocol::{
    AddRaftVoterRequest, CreateTopicsRequest, DescribeClusterRequest, DescribeQuorumRequest,
    ErrorCode, FindCoordinatorRequest, MetadataRequest, OffsetFetchRequest, ProduceRequest,
    RemoveRaftVoterRequest, UnregisterBrokerRequest,
    add_raft_voter::request::Listener,
    create_topics::request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
    describe_quorum::{
        self,
        request::{PartitionData, TopicData},
    },
    metadata::request::MetadataRequestTopic,
    metadata_records::FeatureLevelRecord,
    offset_fetch::request::OffsetFetchRequestTopic,
};
use quorum::{VoterEndpoint, VoterKey, bootstrap};
use std::{
    collections::BTreeMap,
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
};
use tempfile::TempDir;
use testkit::{
    TestBroker, Wire, batch, commit_request, eventually, free_port, produce_request, text,
};
use uuid::Uuid;

/// What all nodes have. A node that goes says nothing, as if it was killed.
const SETTINGS: [(&str, &str); 4] = [
    ("broker.heartbeat.interval.ms", "300"),
    ("broker.session.timeout.ms", "3000"),
    ("controlled.shutdown.enable", "false"),
    // Longer than any test waits: a request that no controller answers is a failure.
    ("request.timeout.ms", "600000"),
];
pub(crate) const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

pub(crate) fn free_ports(count: usize) -> Vec<u16> {
    (0..count).map(|_| free_port()).collect()
}

pub(crate) fn key(id: i32) -> VoterKey {
    VoterKey {
        id: base::NodeId(id),
        directory: Uuid::from_u128(1000 + id as u128),
    }
}

pub(crate) fn endpoint(port: u16) -> VoterEndpoint {
    VoterEndpoint {
        listener: text("CONTROLLER"),
        host: text("127.0.0.1"),
        port,
    }
}

/// Makes a folder that belongs to the cluster.
pub(crate) fn formatted(id: i32) -> Arc<TempDir> {
    formatted_as(key(id))
}

pub(crate) fn formatted_as(VoterKey { id, directory }: VoterKey) -> Arc<TempDir> {
    let folder = Arc::new(TempDir::new().unwrap());
    let data = folder.path().join("data");
    fs::create_dir(&data).unwrap();
    let directory = base::TopicId(directory);
    let properties =
        format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={id}\ndirectory.id={directory}\n");
    fs::write(data.join("meta.properties"), properties).unwrap();
    folder
}

/// A node that is to be started, with settings of its own.
pub(crate) type NewNode = (i32, Arc<TempDir>, Vec<(&'static str, String)>);

/// Starts nodes at the same time: no controller is ready before most of them are there.
pub(crate) fn start_all(nodes: Vec<NewNode>) -> BTreeMap<i32, TestBroker> {
    let start_node = |id: i32, folder, own: Vec<(&str, String)>| {
        let id_text = id.to_string();
        let own = own.iter().map(|(key, value)| (*key, &**value));
        let settings: Vec<_> = SETTINGS
            .into_iter()
            .chain([("node.id", &*id_text)])
            .chain(own)
            .collect();
        (id, TestBroker::in_folder(folder, &settings).unwrap())
    };
    thread::scope(|scope| {
        let spawn = |(id, folder, own)| scope.spawn(move || start_node(id, folder, own));
        let starting: Vec<_> = nodes.into_iter().map(spawn).collect();
        starting
            .into_iter()
            .map(|node| node.join().unwrap())
            .collect()
    })
}

pub(crate) fn listeners(port: u16) -> (&'static str, String) {
    (
        "listeners",
        format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}"),
    )
}

/// Three nodes in folders that were formatted with `--initial-controllers`.
pub(crate) fn start() -> BTreeMap<i32, TestBroker> {
    start_with(&[])
}

fn start_with(settings: &[(&'static str, &str)]) -> BTreeMap<i32, TestBroker> {
    start_at(&free_ports(3), settings)
}

/// Their controllers listen at these ports.
pub(crate) fn start_at(
    ports: &[u16],
    settings: &[(&'static str, &str)],
) -> BTreeMap<i32, TestBroker> {
    let voters: BTreeMap<_, _> = (1..)
        .map(key)
        .zip(ports.iter().copied().map(endpoint))
        .collect();
    let node = |(id, port): (i32, u16)| {
        let folder = formatted(id);
        bootstrap::write_voters(&folder.path().join("data"), &voters, 0).unwrap();
        let settings = settings
            .iter()
            .map(|(key, value)| (*key, (*value).to_owned()));
        (id, folder, settings.chain([listeners(port)]).collect())
    };
    start_all((1..).zip(ports.iter().copied()).map(node).collect())
}

/// Creates a topic with one partition on these nodes, of which the first leads.
pub(crate) fn create(wire: &mut Wire, topic: &str, replicas: &[i32]) {
    let config = CreatableTopicConfig {
        name: text("min.insync.replicas"),
        value: Some(text("2")),
    };
    let assignment = CreatableReplicaAssignment {
        partition_index: 0,
        broker_ids: replicas.to_vec(),
    };
    let topic = CreatableTopic {
        name: text(topic),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![assignment],
        configs: vec![config],
    };

    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..Default::default()
    };
    let created = wire.ask(7, &request).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
}

/// Who leads the partition, as this node knows it.
fn leader(wire: &mut Wire, topic: &str) -> i32 {
    let named = MetadataRequestTopic {
        name: Some(text(topic)),
        ..Default::default()
    };
    let request = MetadataRequest {
        topics: Some(vec![named]),
        ..Default::default()
    };
    let topics = wire.latest(&request).topics;
    topics
        .first()
        .and_then(|topic| topic.partitions.first())
        .map_or(-1, |partition| partition.leader_id)
}

/// Produces a value with `acks=all` to whoever leads, until it is acknowledged.
fn produce(nodes: &BTreeMap<i32, TestBroker>, topic: &str, value: &str) {
    eventually("the value is acknowledged", || {
        let leader = nodes
            .values()
            .map(|node| leader(&mut node.connect(), topic))
            .max()?;
        let request = ProduceRequest {
            acks: -1,
            ..produce_request(topic, 0, batch(&[value]))
        };
        let answer = nodes.get(&leader)?.connect().ask(12, &request);
        let code = ErrorCode(answer.responses[0].partition_responses[0].error_code);
        (code == ErrorCode::NONE).then_some(())
    });
}

/// The node may have led the controllers, too.
#[test]
fn a_node_goes_and_nothing_is_lost() {
    let mut nodes = start();
    create(&mut nodes[&2].connect(), "t", &[1, 2, 3]);
    let values: Vec<String> = (0..40).map(|number| format!("value {number}")).collect();
    for (number, value) in values.iter().enumerate() {
        if number == 20 {
            drop(nodes.remove(&1));
        }
        produce(&nodes, "t", value);
    }

    let leader = leader(&mut nodes[&2].connect(), "t");
    let mut read: Vec<_> = nodes[&leader]
        .connect()
        .read("t", 0, 0)
        .into_iter()
        .map(|(_, value)| value)
        .collect();

    // A value whose answer did not come is there twice.
    read.dedup();
    assert_eq!(read, values);
}

/// One of those that wait for the controller is elected itself.
#[test]
fn requests_are_carried_out_by_the_next_controller() {
    let mut nodes = start();
    let leader = quorum(&mut nodes[&1].connect()).leader_id;
    let leading = nodes.remove(&leader);
    let is_gone = AtomicBool::new(false);
    let topic = CreatableTopic {
        name: text("t"),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let trial = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        validate_only: true,
    };
    thread::scope(|scope| {
        for node in nodes.values() {
            let mut wire = node.connect();
            let trial = &trial;
            let is_gone = &is_gone;
            scope.spawn(move || {
                // Each is answered, if only to say that there is no controller.
                eventually("the next controller answers", || {
                    let was_gone = is_gone.load(Relaxed);
                    let code = wire.ask(7, trial).topics[0].error_code;
                    (was_gone && code == 0).then_some(())
                });
            });
        }
        drop(leading);
        is_gone.store(true, Relaxed);
    });
}

/// The coordinator of a group, as any node names it.
fn coordinator(nodes: &BTreeMap<i32, TestBroker>) -> i32 {
    let request = FindCoordinatorRequest {
        coordinator_keys: vec![text("g")],
        ..Default::default()
    };
    eventually("the group has a coordinator", || {
        let found = nodes
            .values()
            .next()?
            .connect()
            .latest(&request)
            .coordinators
            .remove(0);
        (found.error_code == 0 && nodes.contains_key(&found.node_id)).then_some(found.node_id)
    })
}

#[test]
fn committed_offsets_outlive_their_coordinator() {
    let mut nodes = start();
    create(&mut nodes[&1].connect(), "t", &[1, 2, 3]);
    let before = coordinator(&nodes);
    let commit = commit_request("g", "t", 0, 7);
    eventually("the offset is committed", || {
        let answer = nodes[&before].connect().ask(7, &commit);
        (answer.topics[0].partitions[0].error_code == 0).then_some(())
    });
    drop(nodes.remove(&before));

    let topics = vec![OffsetFetchRequestTopic {
        name: text("t"),
        partition_indexes: vec![0],
    }];
    let fetch = OffsetFetchRequest {
        group_id: text("g"),
        topics: Some(topics),
        ..Default::default()
    };
    let committed = eventually("another coordinator has loaded the group", || {
        let answer = nodes[&coordinator(&nodes)].connect().ask(7, &fetch);
        (answer.error_code == 0).then(|| answer.topics[0].partitions[0].committed_offset)
    });
    assert_eq!(committed, 7);
}

#[test]
fn each_controller_takes_changes() {
    let nodes = start();
    for (id, node) in &nodes {
        let topic = format!("by-{id}");
        create(&mut node.connect(), &topic, &[1, 2, 3]);
        for other in nodes.values() {
            eventually("the topic is known", || {
                (leader(&mut other.connect(), &topic) == 1).then_some(())
            });
        }
    }
}

/// `controller.quorum.voters` names the controllers, which are no brokers.
#[test]
fn controllers_may_be_nodes_of_their_own() {
    let ports = free_ports(3);
    let voters: Vec<_> = (11..)
        .zip(&ports)
        .map(|(id, port)| format!("{id}@127.0.0.1:{port}"))
        .collect();
    let voters = ("controller.quorum.voters", voters.join(","));
    let features =
        [("metadata.version", 30), ("transaction.version", 2)].map(|(name, feature_level)| {
            FeatureLevelRecord {
                name: text(name),
                feature_level,
            }
            .into()
        });

    let controller = |(id, port): (i32, u16)| {
        let listener = ("listeners", format!("CONTROLLER://127.0.0.1:{port}"));
        let folder = formatted(id);
        bootstrap::write_records(&folder.path().join("data"), &features).unwrap();
        (
            id,
            folder,
            vec![
                ("process.roles", "controller".to_owned()),
                listener,
                voters.clone(),
            ],
        )
    };

    let mut controllers = start_all((11..).zip(ports).map(controller).collect());
    let broker = |id| {
        let role = ("process.roles", "broker".to_owned());
        (
            id,
            Arc::new(TempDir::new().unwrap()),
            vec![role, voters.clone()],
        )
    };

    let brokers = start_all((1..=3).map(broker).collect());
    assert_eq!(brokers[&1].cluster_id(), CLUSTER_ID);
    create(&mut brokers[&1].connect(), "a", &[1, 2, 3]);
    produce(&brokers, "a", "x");
    eventually("a broker says how far all nodes are", || {
        let quorum = quorum(&mut brokers[&1].connect());
        let ids = |nodes: &[describe_quorum::response::ReplicaState]| {
            let known = nodes
                .iter()
                .filter(|node| node.log_end_offset > 0 && node.last_fetch_timestamp > 0);
            known.map(|node| node.replica_id).collect::<Vec<_>>()
        };
        let found = (ids(&quorum.current_voters), ids(&quorum.observers));
        (found == (vec![11, 12, 13], vec![1, 2, 3])).then_some(())
    });
    drop(controllers.remove(&11));
    create(&mut brokers[&2].connect(), "b", &[2, 3]);
    produce(&brokers, "b", "y");
}

#[test]
fn a_controller_is_added_and_removed() {
    let ports = free_ports(2);
    let mut nodes = start_all(vec![(1, formatted(1), vec![listeners(ports[0])])]);
    let mut wire = Wire::to(([127, 0, 0, 1], ports[0]).into());
    let servers = (
        "controller.quorum.bootstrap.servers",
        format!("127.0.0.1:{}", ports[0]),
    );
    // It is a broker before it has a vote, also after a restart.
    nodes.extend(start_all(vec![(
        2,
        formatted(2),
        vec![listeners(ports[1]), servers],
    )]));
    create(&mut nodes[&2].connect(), "a", &[1, 2]);
    nodes.get_mut(&2).unwrap().stop();
    nodes.get_mut(&2).unwrap().restart();
    create(&mut nodes[&2].connect(), "b", &[1, 2]);
    assert_eq!(quorum(&mut nodes[&2].connect()).current_voters.len(), 1);
    let request = AddRaftVoterRequest {
        cluster_id: Some(text(CLUSTER_ID)),
        timeout_ms: 30_000,
        voter_id: 2,
        voter_directory_id: key(2).directory,
        listeners: vec![Listener {
            name: text("CONTROLLER"),
            host: text("127.0.0.1"),
            port: ports[1],
        }],
        ack_when_committed: true,
    };
    let added = wire.ask(1, &request);
    assert_eq!(added.error_code, 0, "{:?}", added.error_message);
    assert_eq!(
        wire.ask(1, &request).error_code,
        ErrorCode::DUPLICATE_VOTER.0
    );
    create(&mut nodes[&2].connect(), "c", &[1, 2]);
    assert_eq!(quorum(&mut nodes[&1].connect()).current_voters.len(), 2);

    remove_voter(&ports, 2);
}

/// Takes the vote of a controller away.
fn remove_voter(ports: &[u16], id: i32) {
    let request = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: id,
        voter_directory_id: key(id).directory,
    };
    eventually("the leader removes a voter", || {
        let codes = ports.iter().map(|port| {
            Wire::to(([127, 0, 0, 1], *port).into())
                .ask(0, &request)
                .error_code
        });
        codes
            .into_iter()
            .any(|code| code == ErrorCode::NONE.0)
            .then_some(())
    });
}

#[test]
fn a_removed_controller_stays_a_broker() {
    let ports = free_ports(3);
    let mut nodes = start_at(&ports, &[]);
    let removed = quorum(&mut nodes[&1].connect()).leader_id;
    remove_voter(&ports, removed);
    let other = if removed == 1 { 2 } else { 1 };
    eventually("another controller leads", || {
        let leader = quorum(&mut nodes[&other].connect()).leader_id;
        (leader > 0 && leader != removed).then_some(())
    });
    create(&mut nodes[&removed].connect(), "a", &[removed, other]);
    produce(&nodes, "a", "x");

    nodes.get_mut(&removed).unwrap().stop();
    nodes.get_mut(&removed).unwrap().restart();
    create(&mut nodes[&removed].connect(), "b", &[removed, other]);
    produce(&nodes, "b", "y");
    let voters = quorum(&mut nodes[&other].connect()).current_voters;
    assert!(
        voters.len() == 2 && voters.iter().all(|voter| voter.replica_id != removed),
        "{voters:?}"
    );
}

/// What a node says of the metadata log.
pub(crate) fn quorum(wire: &mut Wire) -> describe_quorum::response::PartitionData {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topic = TopicData {
        topic_name: text("__cluster_metadata"),
        partitions,
    };
    wire.latest(&DescribeQuorumRequest {
        topics: vec![topic],
    })
    .topics
    .remove(0)
    .partitions
    .remove(0)
}

#[test]
fn each_node_knows_how_far_the_others_are() {
    let nodes = start();
    for node in nodes.values() {
        eventually("the node has asked the leader", || {
            let voters = quorum(&mut node.connect()).current_voters;
            (voters.len() == 3 && voters.iter().all(|voter| voter.log_end_offset > 0)).then_some(())
        });
    }
}

/// With this session timeout, a node that waited for controllers that are gone would not stop
/// today.
#[test]
fn nodes_that_stop_together_do_not_wait() {
    let settings = [
        ("broker.session.timeout.ms", "3600000"),
        ("controlled.shutdown.enable", "true"),
    ];
    let nodes = start_with(&settings);
    create(&mut nodes[&1].connect(), "t", &[1, 2, 3]);
    produce(&nodes, "t", "x");
    thread::scope(|scope| {
        for node in nodes.into_values() {
            scope.spawn(move || drop(node));
        }
    });
}

#[test]
fn a_node_that_was_away_leads_again_and_one_that_is_gone_is_forgotten() {
    let mut nodes = start_with(&[("leader.imbalance.check.interval.seconds", "1")]);
    create(&mut nodes[&2].connect(), "t", &[1, 2, 3]);
    let leads = |nodes: &BTreeMap<i32, TestBroker>, is_expected: fn(i32) -> bool| {
        eventually("another node leads", || {
            is_expected(leader(&mut nodes[&2].connect(), "t")).then_some(())
        });
    };
    nodes.get_mut(&1).unwrap().stop();
    leads(&nodes, |id| id > 1);
    nodes.get_mut(&1).unwrap().restart();
    leads(&nodes, |id| id == 1);

    drop(nodes.remove(&3));
    let mut wire = nodes[&1].connect();
    let all = DescribeClusterRequest {
        include_fenced_brokers: true,
        ..Default::default()
    };
    eventually("node 3 is fenced", || {
        let brokers = wire.latest(&all).brokers;
        brokers
            .iter()
            .any(|broker| broker.broker_id == 3 && broker.is_fenced)
            .then_some(())
    });
    let forget = UnregisterBrokerRequest { broker_id: 3 };
    assert_eq!(ErrorCode(wire.latest(&forget).error_code), ErrorCode::NONE);
    eventually("node 3 is forgotten", || {
        wire.latest(&all)
            .brokers
            .iter()
            .all(|broker| broker.broker_id != 3)
            .then_some(())
    });
    assert_eq!(
        ErrorCode(wire.latest(&forget).error_code),
        ErrorCode::BROKER_ID_NOT_REGISTERED
    );
}
