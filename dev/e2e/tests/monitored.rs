//! Nodes with real sockets and an admin port. Their disks are in memory, so that a test can hold,
//! fill and break them.
use broker::Broker;
use config::ServerConfig;
use host::{Host, files::MemoryFileSystem};
use protocol::{
    CreateTopicsRequest, ErrorCode, MetadataRequest, ProduceRequest,
    create_topics::request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
    metadata::response::MetadataResponsePartition,
};
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    path::Path,
    sync::Arc,
    thread,
};
use testkit::{TIMEOUT, Wire, batch, eventually, free_port, produce_request, text};
use tokio::sync::oneshot;

pub(crate) const DATA: &str = "/data";
/// No test waits for the end of such a session.
pub(crate) const ENDLESS_SESSION: (&str, &str) = ("broker.session.timeout.ms", "3600000");
pub(crate) const SHORT_SESSION: (&str, &str) = ("broker.session.timeout.ms", "2000");

pub(crate) struct Node {
    pub(crate) disk: MemoryFileSystem,
    pub(crate) address: SocketAddr,
    admin: SocketAddr,
    settings: Vec<(String, String)>,
    running: Option<(oneshot::Sender<()>, thread::JoinHandle<()>)>,
}

fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port()))
}

impl Node {
    /// A node that is not started yet. It is a controller, too, if its id is among the voters.
    pub(crate) fn new(
        id: i32,
        voters: &BTreeMap<i32, SocketAddr>,
        settings: &[(&str, &str)],
    ) -> Self {
        let address = free_address();
        let admin = free_address();
        let (roles, listeners) = match voters.get(&id) {
            Some(own) => (
                "broker,controller",
                format!("PLAINTEXT://{address},CONTROLLER://{own}"),
            ),
            None => ("broker", format!("PLAINTEXT://{address}")),
        };

        let voters: Vec<_> = voters
            .iter()
            .map(|(id, address)| format!("{id}@{address}"))
            .collect();
        let own = [
            ("node.id", &*id.to_string()),
            ("process.roles", roles),
            ("listeners", &listeners),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", &voters.join(",")),
            ("mainstem.admin.listener", &admin.to_string()),
            ("log.dirs", DATA),
            ("mainstem.shards", "1"),
            ("broker.heartbeat.interval.ms", "300"),
            ("controlled.shutdown.enable", "false"),
            ("offsets.topic.num.partitions", "1"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));

        let settings = settings
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let disk = MemoryFileSystem::new();
        if voters.len() > 1 {
            let directory = base::TopicId(uuid::Uuid::from_u128(1000 + id as u128));
            let properties = format!(
                "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id={id}\ndirectory.id={directory}\n"
            );
            disk.plant(
                Path::new(DATA).join("meta.properties"),
                properties.into_bytes(),
            );
        }

        Self {
            disk,
            address,
            admin,
            settings: own.into_iter().chain(settings).collect(),
            running: None,
        }
    }

    /// A cluster of one node that is ready.
    pub(crate) fn single(settings: &[(&str, &str)]) -> Self {
        cluster(1, 1, settings).remove(&1).unwrap()
    }

    /// Returns at once.
    pub(crate) fn start(&mut self) {
        let config = ServerConfig::from_properties(self.settings.clone()).unwrap();
        let host = Host {
            files: Arc::new(self.disk.clone()),
            ..Host::default()
        };
        let (stop, mut stopped) = oneshot::channel();
        let run = async move {
            let broker = tokio::select! {
                started = Broker::start_on(host, config) => started.unwrap(),
                _ = &mut stopped => return,
            };
            let _ = stopped.await;
            // A test may have broken the disk.
            let _ = broker.shutdown().await;
        };

        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        self.running = Some((stop, thread::spawn(move || runtime.block_on(run))));
    }

    /// Closes its sockets without a word to the controller. To other nodes that is the same as a
    /// kill.
    pub(crate) fn stop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            // A panic was reported where it happened.
            let _ = thread.join();
        }
    }

    /// Restarts the node with a changed bit in the second batch of a topic's first partition.
    pub(crate) fn damage_second_batch(&mut self, topic: &str) {
        self.stop();
        let path = Path::new(DATA).join(format!("{topic}-0/00000000000000000000.log"));
        let (_, mut content) = self
            .disk
            .files()
            .into_iter()
            .find(|(found, _)| *found == path)
            .unwrap();
        let second = records::BatchHeader::read(&content)
            .unwrap()
            .size_in_bytes();
        content[second + records::HEADER_LEN + 2] ^= 1;
        self.disk.plant(path, content);
        self.start();
        self.wait_until_ready();
    }

    pub(crate) fn connect(&self) -> Wire {
        Wire::to(self.address)
    }

    /// The status and body of a response from the admin port. `None` if nobody responds there.
    pub(crate) fn get(&self, path: &str) -> Option<(u16, String)> {
        get(self.admin, path)
    }

    pub(crate) fn metric(&self, series: &str) -> Option<f64> {
        let (_, text) = self.get("/metrics")?;
        text.lines()
            .find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    #[track_caller]
    pub(crate) fn wait_for_metric(&self, series: &str, expected: f64) {
        eventually(&format!("{series} is {expected}"), || {
            self.metric(series).filter(|found| *found == expected)
        });
    }

    #[track_caller]
    pub(crate) fn wait_until_ready(&self) {
        eventually("the node is ready", || {
            self.get("/readyz").filter(|(status, _)| *status == 200)
        });
    }

    /// Creates a topic with a partition for each list of replicas. The first of them leads.
    pub(crate) fn create(&self, name: &str, partitions: &[&[i32]], settings: &[(&str, &str)]) {
        let assignment = |(partition_index, replicas): (i32, &&[i32])| CreatableReplicaAssignment {
            partition_index,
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
            assignments: (0..).zip(partitions).map(assignment).collect(),
            configs: settings.iter().map(setting).collect(),
        };

        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: 30_000,
            ..Default::default()
        };
        eventually("the topic is created", || {
            let code = ErrorCode(self.connect().ask(7, &request).topics[0].error_code);
            [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS]
                .contains(&code)
                .then_some(())
        });
    }

    /// What this node tells clients about a topic's first partition.
    pub(crate) fn partition(&self, name: &str) -> Option<MetadataResponsePartition> {
        let metadata = self.connect().latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        });
        let topic = metadata
            .topics
            .into_iter()
            .find(|topic| topic.name.as_deref() == Some(name));
        topic?.partitions.into_iter().next()
    }

    /// Writes a record to a topic's first partition.
    pub(crate) fn produce(&self, topic: &str, acks: i16) -> ErrorCode {
        let request = ProduceRequest {
            acks,
            timeout_ms: 1200,
            ..produce_request(topic, 0, batch(&["x"]))
        };
        ErrorCode(self.connect().ask(12, &request).responses[0].partition_responses[0].error_code)
    }

    #[track_caller]
    pub(crate) fn wait_until_writable(&self, topic: &str) {
        eventually("a write is acknowledged", || {
            (self.produce(topic, -1) == ErrorCode::NONE).then_some(())
        });
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop();
    }
}

pub(crate) fn voters(count: i32) -> BTreeMap<i32, SocketAddr> {
    (1..=count).map(|id| (id, free_address())).collect()
}

/// Starts nodes, of which the first are controllers, too. Returns when all are ready and each
/// controller watches the others.
///
/// A single controller never lets a session time out, whatever the brokers expect. So a busy
/// machine moves no leaders.
pub(crate) fn cluster(
    count: i32,
    controllers: i32,
    settings: &[(&str, &str)],
) -> BTreeMap<i32, Node> {
    let voters = voters(controllers);
    let mut nodes: BTreeMap<_, _> = (1..=count)
        .map(|id| (id, Node::new(id, &voters, settings)))
        .collect();
    if controllers == 1 {
        nodes.insert(
            1,
            Node::new(1, &voters, &[settings, &[ENDLESS_SESSION]].concat()),
        );
    }

    nodes.values_mut().for_each(Node::start);
    for (id, node) in &nodes {
        node.wait_until_ready();
        node.wait_for_metric("kafka_brokers", count.into());
        if voters.contains_key(id) {
            node.wait_for_metric("mainstem_controller_watched_brokers", (count - 1).into());
        }
    }
    nodes
}

/// The status and body of a response from an admin port.
pub(crate) fn get(admin: SocketAddr, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(admin).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    )
    .ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}
