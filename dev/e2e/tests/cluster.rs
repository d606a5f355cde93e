//! Three nodes or more, of which the first is the controller, too.
use protocol::{
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, ElectLeadersRequest, ErrorCode,
    FindCoordinatorRequest, MetadataRequest, OffsetFetchRequest, ProduceRequest,
    create_topics::request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
    delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic},
    elect_leaders::request::TopicPartitions,
    metadata::response::MetadataResponsePartition,
    offset_fetch::request::OffsetFetchRequestTopic,
};
use std::{
    net::SocketAddr,
    os::unix::fs::FileExt as _,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
};
use testkit::{
    TestBroker, Wire, batch, commit_request, eventually, free_port, produce_request, text,
};

pub(crate) struct Cluster {
    controller: SocketAddr,
    /// What a node has beside the usual settings, by its id.
    settings: Box<dyn Fn(usize) -> OwnSettings + Send + Sync>,
    pub(crate) nodes: Vec<Option<TestBroker>>,
}

type OwnSettings = Vec<(&'static str, String)>;

/// What all nodes have. A node that goes says nothing, as if it was killed.
const SETTINGS: [(&str, &str); 5] = [
    ("controller.listener.names", "CONTROLLER"),
    ("broker.heartbeat.interval.ms", "300"),
    ("broker.session.timeout.ms", "2000"),
    ("controlled.shutdown.enable", "false"),
    ("replica.fetch.wait.max.ms", "50"),
];

impl Cluster {
    fn start() -> Self {
        Self::of(3)
    }

    pub(crate) fn of(nodes: usize) -> Self {
        Self::with(nodes, |_| Vec::new())
    }

    pub(crate) fn with(
        nodes: usize,
        settings: impl Fn(usize) -> OwnSettings + Send + Sync + 'static,
    ) -> Self {
        let controller = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut cluster = Self {
            controller,
            settings: Box::new(settings),
            nodes: Vec::new(),
        };
        cluster.nodes = (1..=nodes).map(|id| Some(cluster.new_node(id))).collect();
        cluster
    }

    /// Stops a broker, and starts it again with an empty folder.
    pub(crate) fn replace_disk(&mut self, id: usize) {
        self.nodes[id - 1] = None;
        self.nodes[id - 1] = Some(self.new_node(id));
    }

    fn new_node(&self, id: usize) -> TestBroker {
        let controller = self.controller.to_string();
        let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
        let role = match id {
            1 => [
                ("process.roles", "broker,controller"),
                ("listeners", &*listeners),
            ],
            _ => [
                ("process.roles", "broker"),
                ("controller.quorum.bootstrap.servers", &*controller),
            ],
        };

        let node_id = id.to_string();
        let own = (self.settings)(id);
        let own: Vec<_> = own
            .iter()
            .map(|(key, value)| (*key, value.as_str()))
            .collect();
        TestBroker::with(&[&SETTINGS[..], &[("node.id", &*node_id)], &role, &own].concat())
    }

    fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes
            .iter()
            .flatten()
            .map(TestBroker::address)
            .collect()
    }

    pub(crate) fn connect(&self, id: i32) -> Wire {
        self.nodes[id as usize - 1]
            .as_ref()
            .expect("the node runs")
            .connect()
    }

    /// Creates a topic of one partition with a replica on each of these nodes. The first leads.
    pub(crate) fn create(&self, name: &str, replicas: &[i32], settings: &[(&str, &str)]) {
        let assignment = CreatableReplicaAssignment {
            partition_index: 0,
            broker_ids: replicas.to_vec(),
        };
        let setting = |(name, value): &(&str, &str)| CreatableTopicConfig {
            name: text(name),
            value: Some(text(value)),
        };
        let topic = CreatableTopic {
            name: text(name),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![assignment],
            configs: settings.iter().map(setting).collect(),
        };

        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: 30_000,
            ..Default::default()
        };

        // Any node takes it.
        let ids = 1..=self.nodes.len() as i32;
        let running: Vec<i32> = ids
            .filter(|id| self.nodes[*id as usize - 1].is_some())
            .collect();
        let created = self
            .connect(running[running.len() - 1])
            .ask(7, &request)
            .topics
            .remove(0);
        assert_eq!(created.error_code, 0, "{:?}", created.error_message);

        // A node lists a topic before it has opened the logs, and refuses records until then.
        let knows = |id: &i32| {
            self.partition(*id, name).is_some()
                && self.connect(*id).list_offset(name, 0, -1).error_code
                    != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0
        };
        eventually("every node knows the topic", || {
            running.iter().all(knows).then_some(())
        });
    }

    /// What a node knows of a topic's first partition.
    pub(crate) fn partition(&self, id: i32, name: &str) -> Option<MetadataResponsePartition> {
        let metadata = self.connect(id).latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        });
        let mut topics = metadata.topics.into_iter();
        topics
            .find(|topic| topic.name.as_deref() == Some(name))
            .map(|mut topic| topic.partitions.remove(0))
    }
}

/// Which node coordinates the group. `None` while nobody does.
fn coordinator(wire: &mut Wire, group: &str) -> Option<i32> {
    let find = FindCoordinatorRequest {
        coordinator_keys: vec![text(group)],
        ..Default::default()
    };
    let found = wire.latest(&find).coordinators.remove(0);
    (found.error_code == 0).then_some(found.node_id)
}

/// The offset that a group has committed for the first partition of `t`. `None` if the node does
/// not know.
fn committed(wire: &mut Wire, group: &str) -> Option<i64> {
    let topic = OffsetFetchRequestTopic {
        name: text("t"),
        partition_indexes: vec![0],
    };
    let request = OffsetFetchRequest {
        group_id: text(group),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let answer = wire.ask(7, &request);
    (answer.error_code == 0).then(|| answer.topics[0].partitions[0].committed_offset)
}

/// Produces with `acks=all`. Returns whether that was acknowledged.
fn produce(wire: &mut Wire, value: &str) -> bool {
    let request = ProduceRequest {
        timeout_ms: 5000,
        ..produce_request("t", 0, batch(&[value]))
    };
    let answer = wire.try_ask(12, &request);
    answer.is_ok_and(|answer| {
        answer.responses[0].partition_responses[0].error_code == ErrorCode::NONE.0
    })
}

#[test]
fn groups_move_to_another_coordinator() {
    let mut cluster = Cluster::start();
    cluster.create("__consumer_offsets", &[2, 3, 1], &[]);
    cluster.create("t", &[1, 2, 3], &[]);
    let mut wire = cluster.connect(1);
    eventually("node 2 coordinates", || {
        coordinator(&mut wire, "g").filter(|id| *id == 2)
    });
    eventually("the offset is committed", || {
        let answer = cluster.connect(2).ask(7, &commit_request("g", "t", 0, 42));
        (answer.topics[0].partitions[0].error_code == 0).then_some(())
    });
    drop(cluster.nodes[1].take());

    let next = eventually("another node coordinates", || {
        coordinator(&mut wire, "g").filter(|id| *id != 2)
    });
    let mut wire = cluster.connect(next);
    assert_eq!(
        eventually("the group is loaded", || committed(&mut wire, "g")),
        42
    );
}

/// A client may come from a broker that knows of the new offsets topic before the coordinator does.
/// librdkafka gives its partitions up after NOT_COORDINATOR.
#[test]
fn a_coordinator_that_is_not_ready_has_the_client_ask_again() {
    let cluster = Cluster::of(2);
    let request = OffsetFetchRequest {
        group_id: text("g"),
        topics: None,
        ..Default::default()
    };
    let mut wire = cluster.connect(2);
    eventually("node 2 knows both brokers", || {
        (wire.latest(&MetadataRequest::default()).brokers.len() == 2).then_some(())
    });

    let codes = thread::scope(|scope| {
        scope.spawn(|| cluster.create("__consumer_offsets", &[2], &[]));
        let mut codes = Vec::new();
        eventually("the offsets are read", || {
            let started = std::time::Instant::now();
            let code = ErrorCode(wire.ask(7, &request).error_code);
            // On a busy machine the topic may take longer than a request waits for it.
            codes.extend((started.elapsed().as_secs() < 2).then_some(code));
            (code == ErrorCode::NONE).then_some(())
        });
        codes
    });
    assert!(!codes.contains(&ErrorCode::NOT_COORDINATOR), "{codes:?}");
    assert_eq!(
        cluster.connect(1).ask(7, &request).error_code,
        ErrorCode::NOT_COORDINATOR.0
    );
}

/// The log of `t` as it lies in a node's folder.
pub(crate) fn file(node: &TestBroker) -> Vec<u8> {
    std::fs::read(node.data().join("t-0/00000000000000000000.log")).unwrap()
}

/// Somebody who produces to whoever leads `t`, until the end of the test.
pub(crate) struct Load {
    addresses: Arc<Mutex<Vec<SocketAddr>>>,
    is_over: Arc<AtomicBool>,
    producer: thread::JoinHandle<Vec<String>>,
}

impl Load {
    pub(crate) fn start(cluster: &Cluster) -> Self {
        let addresses = Arc::new(Mutex::new(cluster.addresses()));
        let is_over = Arc::new(AtomicBool::new(false));
        let nodes = addresses.clone();
        let ends = is_over.clone();
        let producer = thread::spawn(move || {
            let mut acknowledged = Vec::new();
            for number in 0.. {
                if ends.load(Relaxed) {
                    break;
                }
                // Only the leader takes it.
                let nodes = nodes.lock().unwrap().clone();
                let value = format!("value {number}");
                let takes =
                    |node| Wire::try_to(node).is_ok_and(|mut wire| produce(&mut wire, &value));
                if nodes.into_iter().any(takes) {
                    acknowledged.push(value);
                }
            }
            acknowledged
        });
        Self {
            addresses,
            is_over,
            producer,
        }
    }

    /// Tells the producer where the nodes are now.
    pub(crate) fn follow(&self, cluster: &Cluster) {
        *self.addresses.lock().unwrap() = cluster.addresses();
    }

    /// Ends it, and finds every acknowledged record in its place.
    pub(crate) fn check(self, cluster: &Cluster) {
        self.is_over.store(true, Relaxed);
        let acknowledged = self.producer.join().unwrap();
        assert!(!acknowledged.is_empty());
        let leader = cluster.partition(1, "t").unwrap().leader_id;
        let mut found = cluster
            .connect(leader)
            .read("t", 0, 0)
            .into_iter()
            .map(|(_, value)| value);

        for value in &acknowledged {
            assert!(
                found.any(|found| found == *value),
                "{value} of {} is lost",
                acknowledged.len()
            );
        }
    }
}

/// Stops the nodes and compares their logs of `t`.
pub(crate) fn check_replicas<'a>(nodes: impl Iterator<Item = &'a mut TestBroker>) {
    let files = nodes.map(|node| {
        node.stop();
        file(node)
    });
    let files: Vec<_> = files.collect();
    assert!(
        files.iter().all(|file| *file == files[0]),
        "the replicas differ"
    );
}

/// Two nodes go and come back in turn, while somebody produces to whoever leads.
#[test]
fn nothing_acknowledged_is_lost_while_nodes_come_and_go() {
    let mut cluster = Cluster::start();
    cluster.create("t", &[2, 3, 1], &[("min.insync.replicas", "2")]);
    let load = Load::start(&cluster);
    for place in [1, 2] {
        cluster.nodes[place].as_mut().unwrap().restart();
        load.follow(&cluster);
        eventually("all are in sync", || {
            (cluster.partition(1, "t")?.isr_nodes.len() == 3).then_some(())
        });
    }
    load.check(&cluster);
    check_replicas(cluster.nodes.iter_mut().rev().flatten());
}

/// The high watermark was written down, the records below it were not.
#[test]
fn a_replica_gets_back_what_it_lost_with_the_power() {
    let mut cluster = Cluster::start();
    cluster.create("t", &[2, 3, 1], &[]);
    let mut wire = cluster.connect(2);
    for number in 0..50 {
        wire.append("t", 0, &[&format!("value {number}")]);
    }

    let node = cluster.nodes[2].as_mut().unwrap();
    node.stop();
    let whole = file(node);
    let log = std::fs::OpenOptions::new()
        .write(true)
        .open(node.data().join("t-0/00000000000000000000.log"));
    log.unwrap().set_len(whole.len() as u64 / 2).unwrap();
    std::fs::remove_file(node.data().join(".kafka_cleanshutdown")).unwrap();
    std::fs::write(
        node.data().join("recovery-point-offset-checkpoint"),
        "0\n0\n",
    )
    .unwrap();
    node.restart();
    eventually("the replica is what it was", || {
        (file(node) == whole).then_some(())
    });
    eventually("all are in sync", || {
        (cluster.partition(1, "t")?.isr_nodes.len() == 3).then_some(())
    });
}

/// A part of a batch is deleted, and the batch stays.
#[test]
fn a_replica_can_begin_within_a_batch() {
    let mut cluster = Cluster::start();
    cluster.create("t", &[2, 3, 1], &[]);
    let are_in_sync =
        |cluster: &Cluster| (cluster.partition(1, "t")?.isr_nodes.len() == 3).then_some(());
    cluster.nodes[2].as_mut().unwrap().stop();

    let values: Vec<_> = (0..20).map(|number| format!("value {number}")).collect();
    let mut wire = cluster.connect(2);
    wire.append(
        "t",
        0,
        &values.iter().map(String::as_str).collect::<Vec<_>>(),
    );

    let partitions = vec![DeleteRecordsPartition {
        partition_index: 0,
        offset: 12,
    }];
    let topics = vec![DeleteRecordsTopic {
        name: text("t"),
        partitions,
    }];
    let deleted = wire.latest(&DeleteRecordsRequest {
        topics,
        timeout_ms: 30_000,
    });
    assert_eq!(deleted.topics[0].partitions[0].error_code, 0);
    cluster.nodes[2].as_mut().unwrap().restart();
    eventually("all are in sync", || are_in_sync(&cluster));
    wire.append("t", 0, &["one more"]);

    let whole = file(cluster.nodes[1].as_ref().unwrap());
    eventually("the replicas are equal", || {
        (file(cluster.nodes[2].as_ref().unwrap()) == whole).then_some(())
    });
}

#[test]
fn a_node_with_a_new_disk_comes_back_in_sync() {
    let mut cluster = Cluster::start();
    cluster.create("t", &[2, 3, 1], &[]);
    let values: Vec<_> = (0..20).map(|number| format!("value {number}")).collect();
    cluster.connect(2).append(
        "t",
        0,
        &values.iter().map(String::as_str).collect::<Vec<_>>(),
    );

    // One after the other, so that nobody is left who has the old disk.
    for id in [3, 2] {
        let node = cluster.nodes[id - 1].as_mut().unwrap();
        node.stop();
        std::fs::remove_dir_all(node.data()).unwrap();
        std::fs::create_dir(node.data()).unwrap();
        node.restart();
        eventually("all are in sync", || {
            (cluster.partition(1, "t")?.isr_nodes.len() == 3).then_some(())
        });
    }

    let leader = cluster.partition(1, "t").unwrap().leader_id;
    let found: Vec<_> = cluster
        .connect(leader)
        .read("t", 0, 0)
        .into_iter()
        .map(|(_, value)| value)
        .collect();
    assert_eq!(found, values);
}

/// A replica that is damaged while it follows is repaired before it leads. This one is damaged
/// afterwards.
#[test]
fn a_leader_with_damage_hands_over_and_is_repaired() {
    let mut cluster = Cluster::start();
    cluster.create("t", &[2, 3, 1], &[]);
    let values: Vec<_> = (0..20).map(|number| format!("value {number}")).collect();
    let mut wire = cluster.connect(2);
    for value in &values {
        wire.append("t", 0, &[value]);
    }
    let node = cluster.nodes[1].as_mut().unwrap();
    // Afterwards, the records are in the file only.
    node.restart();
    let path = node.data().join("t-0/00000000000000000000.log");
    let whole = file(node);
    let are_in_sync = || (cluster.partition(1, "t")?.isr_nodes.len() == 3).then_some(());
    let leader = || {
        cluster
            .partition(1, "t")
            .map(|partition| partition.leader_id)
    };
    eventually("all are in sync", are_in_sync);

    let partitions = TopicPartitions {
        topic: text("t"),
        partitions: vec![0],
    };
    let topic_partitions = Some(vec![partitions]);
    let elect = ElectLeadersRequest {
        topic_partitions,
        timeout_ms: 30_000,
        ..Default::default()
    };
    cluster.connect(1).latest(&elect);
    eventually("the node leads", || leader().filter(|leader| *leader == 2));
    let log = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    log.write_all_at(&[0xff; 8], whole.len() as u64 / 2)
        .unwrap();
    let mut wire = cluster.connect(2);
    // Somebody reads what is damaged.
    for offset in 0..20 {
        wire.fetch("t", 0, offset);
    }
    let next = eventually("another node leads", || {
        leader().filter(|leader| [1, 3].contains(leader))
    });
    let is_whole = || std::fs::read(&path).is_ok_and(|bytes| bytes == whole);
    eventually("the replica is what it was", || is_whole().then_some(()));
    eventually("all are in sync", are_in_sync);
    let found: Vec<_> = cluster
        .connect(next)
        .read("t", 0, 0)
        .into_iter()
        .map(|(_, value)| value)
        .collect();
    assert_eq!(found, values);
}

/// The same name is not the same topic, also for a node that was away meanwhile.
#[test]
fn a_topic_that_was_created_anew_has_no_records_of_the_old_one() {
    let mut cluster = Cluster::start();
    let values = |what: &str| {
        (0..20)
            .map(|number| format!("{what} {number}"))
            .collect::<Vec<_>>()
    };
    for name in ["t", "moved"] {
        cluster.create(name, &[2, 3, 1], &[]);
        let mut wire = cluster.connect(2);
        for value in values("old") {
            wire.append(name, 0, &[&value]);
        }
    }
    let mut away = cluster.nodes[2].take().unwrap();
    away.stop();
    let topic_names = vec![text("t"), text("moved")];
    let delete = DeleteTopicsRequest {
        topic_names,
        timeout_ms: 30_000,
        ..Default::default()
    };
    let deleted = cluster.connect(1).ask(5, &delete);
    assert!(
        deleted.responses.iter().all(|topic| topic.error_code == 0),
        "{deleted:?}"
    );
    cluster.create("t", &[2, 3, 1], &[]);
    cluster.create("moved", &[2, 1], &[]);
    let mut wire = cluster.connect(2);
    // More than before, so that the old log could pass for the beginning of the new one.
    let new = [values("new"), values("newer")].concat();
    for value in &new {
        wire.append("t", 0, &[value]);
    }

    away.restart();
    cluster.nodes[2] = Some(away);
    eventually("all are in sync", || {
        (cluster.partition(1, "t")?.isr_nodes.len() == 3).then_some(())
    });
    let node = cluster.nodes[2].as_ref().unwrap();
    assert!(
        file(node) == file(cluster.nodes[1].as_ref().unwrap()),
        "the replicas differ"
    );
    assert!(!node.data().join("moved-0").exists(), "the old log is gone");
    let found: Vec<_> = wire
        .read("t", 0, 0)
        .into_iter()
        .map(|(_, value)| value)
        .collect();
    assert_eq!(found, new);
}
