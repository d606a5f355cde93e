//! Observers of controllers that are played by the test.
use super::{
    position::{Next, Position, Reader},
    *,
};
use crate::{checkpoints::SnapshotId, raft_types::Membership, snapshot};
use base::LeaderEpoch;
use bytes::Bytes;
use metadata::Record;
use protocol::{
    ApiKey, ApiVersionsResponse, FetchRequest, FetchResponse, FetchSnapshotRequest,
    FetchSnapshotResponse, Message, Response,
    api_versions::response::ApiVersion,
    encode_response,
    fetch::response::{
        EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
        SnapshotId as NamedSnapshot,
    },
    fetch_snapshot::response::{PartitionSnapshot, TopicSnapshot},
    metadata_records::{
        AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord, TopicRecord,
    },
    read_request_header,
};
use records::{BatchBuilder, Compression, NewRecord, RecordBatch};
use std::sync::Mutex;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const SECOND: Duration = Duration::from_secs(1);

fn topic(number: u128) -> Record {
    TopicRecord {
        name: Text::from(format!("t{number}")),
        topic_id: Uuid::from_u128(1000 + number),
    }
    .into()
}

fn batch(base_offset: i64, epoch: i32, records: &[Record]) -> Bytes {
    let mut batch = BatchBuilder::new(Compression::None)
        .base_offset(Offset(base_offset))
        .partition_leader_epoch(LeaderEpoch(epoch));
    for record in records {
        let value = metadata::record::encode(record).unwrap();
        batch
            .append(&NewRecord {
                value: Some(&value),
                ..NewRecord::default()
            })
            .unwrap();
    }
    batch.build()
}

fn reader() -> Reader {
    Reader {
        cluster_id: Text::from("cluster"),
        node_id: NodeId(7),
        directory_id: Uuid::from_u128(0xd7),
    }
}

fn address(port: u16) -> Address {
    Address {
        host: "127.0.0.1".to_owned(),
        port,
    }
}

fn topics(image: &MetadataImage) -> String {
    image
        .topics()
        .map(|topic| topic.name.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

/// What the controller with this id says, which leads in this epoch.
fn response(leader: i32, epoch: i32, partition: PartitionData) -> FetchResponse {
    let current_leader = LeaderIdAndEpoch {
        leader_id: leader,
        leader_epoch: epoch,
    };
    let partitions = vec![PartitionData {
        current_leader,
        ..partition
    }];
    FetchResponse {
        responses: vec![FetchableTopicResponse {
            partitions,
            ..Default::default()
        }],
        node_endpoints: vec![NodeEndpoint {
            node_id: leader,
            host: Text::from("127.0.0.1"),
            port: leader,
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn batches(high_watermark: i64, batches: &[Bytes]) -> PartitionData {
    let records = Some(batches.iter().cloned().collect());
    PartitionData {
        high_watermark,
        records,
        ..Default::default()
    }
}

fn diverging(epoch: i32, end_offset: i64) -> PartitionData {
    PartitionData {
        diverging_epoch: EpochEndOffset { epoch, end_offset },
        ..Default::default()
    }
}

#[test]
fn only_committed_records_enter_the_image() {
    let mut position = Position::new(reader(), None);
    let first = address(1);
    let second = address(2);
    let asks = |position: &Position| {
        let partition = position.fetch(0).topics[0].partitions[0].clone();
        (
            partition.current_leader_epoch,
            partition.fetch_offset,
            partition.last_fetched_epoch,
        )
    };
    let refused = PartitionData {
        error_code: ErrorCode::FENCED_LEADER_EPOCH.0,
        ..Default::default()
    };
    let next = position.fetched(&second, response(1, 3, refused)).unwrap();
    assert_eq!(
        (next, position.leader().unwrap().id, asks(&position)),
        (Next::FindLeader, NodeId(1), (3, 0, 0))
    );

    let [a, b, c] = [
        batch(0, 3, &[topic(1)]),
        batch(1, 3, &[topic(2), topic(3)]),
        batch(3, 4, &[topic(4)]),
    ];
    for (leader, epoch, partition, expected, asked) in [
        // The leader was just elected.
        (1, 3, batches(-1, std::slice::from_ref(&a)), "", (3, 1, 3)),
        (1, 3, batches(1, std::slice::from_ref(&b)), "t1", (3, 3, 3)),
        // It never had more than the first record of the older epoch.
        (1, 4, diverging(3, 1), "t1", (4, 1, 3)),
        (
            1,
            4,
            batches(-1, &[batch(1, 4, &[topic(5), topic(6)])]),
            "t1",
            (4, 3, 4),
        ),
        // What an older leader says does not count.
        (1, 3, batches(3, &[]), "t1", (4, 3, 4)),
        (1, 4, batches(4, &[c]), "t1 t4 t5 t6", (4, 4, 4)),
        // A new leader may not know yet how much is committed.
        (1, 5, batches(0, &[]), "t1 t4 t5 t6", (5, 4, 4)),
    ] {
        position
            .fetched(&first, response(leader, epoch, partition))
            .unwrap();
        assert_eq!(
            (topics(position.image()).as_str(), asks(&position)),
            (expected, asked)
        );
    }
    assert_eq!(
        (position.image().next_offset(), position.image().epoch()),
        (Offset(4), LeaderEpoch(4))
    );

    let lost = position
        .fetched(&first, response(1, 6, diverging(4, 2)))
        .unwrap_err();
    assert!(
        matches!(
            lost,
            Error::Diverged {
                committed: Offset(4),
                leader: Offset(2)
            }
        ),
        "{lost}"
    );
}

#[test]
fn records_of_a_transaction_count_together_or_not_at_all() {
    let begin = || Record::from(BeginTransactionRecord::default());
    let mut position = Position::new(reader(), None);
    for (records, expected, next_offset) in [
        (vec![topic(1), begin(), topic(2)], "t1", 0),
        (vec![topic(3)], "t1", 0),
        (
            vec![EndTransactionRecord::default().into(), topic(4)],
            "t1 t2 t3 t4",
            6,
        ),
        (vec![begin(), topic(5)], "t1 t2 t3 t4", 6),
        (
            vec![AbortTransactionRecord::default().into()],
            "t1 t2 t3 t4",
            9,
        ),
    ] {
        let offset = position.fetch(0).topics[0].partitions[0].fetch_offset;
        let end = offset + records.len() as i64;
        position
            .fetched(
                &address(1),
                response(1, 1, batches(end, &[batch(offset, 1, &records)])),
            )
            .unwrap();
        let image = position.image();
        assert_eq!(topics(image), expected);
        if next_offset > 0 {
            assert_eq!(image.next_offset(), Offset(next_offset));
        }
    }
}

/// Controllers of one cluster. The one that leads has the log; the others know who that is.
#[derive(Default)]
struct Cluster {
    leader: usize,
    epoch: i32,
    log: Vec<Bytes>,
    snapshot: Option<(NamedSnapshot, Bytes)>,
    ports: Vec<u16>,
    /// The first offset that each connection asked for.
    began_at: Vec<i64>,
}

impl Cluster {
    async fn start(count: usize) -> (Arc<Mutex<Self>>, Vec<Address>) {
        let cluster = Arc::new(Mutex::new(Self {
            epoch: 1,
            ..Self::default()
        }));
        let mut addresses = Vec::new();
        for index in 0..count {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = listener.local_addr().unwrap().port();
            cluster.lock().unwrap().ports.push(port);
            addresses.push(address(port));
            let cluster = cluster.clone();
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    tokio::spawn(serve(cluster.clone(), index, socket));
                }
            });
        }
        (cluster, addresses)
    }

    fn end(&self) -> i64 {
        let log = self
            .log
            .last()
            .map(|last| RecordBatch::parse(last.clone()).unwrap().next_offset().0);
        log.or(self.snapshot.as_ref().map(|(id, _)| id.end_offset))
            .unwrap_or(0)
    }

    fn append(&mut self, records: &[Record]) {
        let batch = batch(self.end(), self.epoch, records);
        self.log.push(batch);
    }

    fn fetch(&self, index: usize, request: &FetchRequest) -> FetchResponse {
        let wanted = &request.topics[0].partitions[0];
        let code = match () {
            () if wanted.current_leader_epoch < self.epoch => ErrorCode::FENCED_LEADER_EPOCH,
            () if index != self.leader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            () => ErrorCode::NONE,
        };
        let mut partition = PartitionData {
            error_code: code.0,
            ..Default::default()
        };

        if code == ErrorCode::NONE {
            let is_next = |batch: &&Bytes| {
                RecordBatch::parse(Bytes::clone(batch))
                    .unwrap()
                    .base_offset
                    .0
                    >= wanted.fetch_offset
            };

            match &self.snapshot {
                Some((id, _)) if wanted.fetch_offset < id.end_offset => {
                    partition.snapshot_id = id.clone();
                }
                _ => {
                    let next: Vec<Bytes> = self.log.iter().filter(is_next).cloned().collect();
                    partition = batches(self.end(), &next);
                }
            }
        }

        let mut response = response(1 + self.leader as i32, self.epoch, partition);
        response.node_endpoints[0].port = self.ports[self.leader].into();
        response
    }

    fn fetch_snapshot(&self, request: &FetchSnapshotRequest) -> FetchSnapshotResponse {
        let position = request.topics[0].partitions[0].position;
        let (_, contents) = self.snapshot.as_ref().unwrap();

        // In small parts.
        let start = position as usize;
        let bytes = contents.slice(start..contents.len().min(start + 100));
        let partition = PartitionSnapshot {
            size: contents.len() as i64,
            position,
            unaligned_records: bytes.into(),
            ..Default::default()
        };
        let topics = vec![TopicSnapshot {
            partitions: vec![partition],
            ..Default::default()
        }];
        FetchSnapshotResponse {
            topics,
            ..Default::default()
        }
    }
}

async fn serve(cluster: Arc<Mutex<Cluster>>, index: usize, mut socket: TcpStream) {
    let mut is_first = true;
    while let Ok(length) = socket.read_u32().await {
        let mut frame = vec![0; length as usize];
        socket.read_exact(&mut frame).await.unwrap();
        let mut body = wire::Reader::new(Bytes::from(frame));
        let (key, header) = read_request_header(&mut body).unwrap();
        let version = header.request_api_version;
        fn encode<R: Response>(id: i32, version: i16, response: &R) -> Vec<u8> {
            encode_response(id, response, version).unwrap().concat()
        }
        let id = header.correlation_id;
        let answer = match key {
            ApiKey::ApiVersions => {
                let offered = [
                    (ApiKey::Fetch, 17),
                    (ApiKey::FetchSnapshot, 1),
                    (ApiKey::ApiVersions, 4),
                ];
                let api_keys = offered.map(|(key, max_version)| ApiVersion {
                    api_key: key as i16,
                    min_version: 0,
                    max_version,
                });
                encode(
                    id,
                    version,
                    &ApiVersionsResponse {
                        api_keys: api_keys.into(),
                        ..Default::default()
                    },
                )
            }
            ApiKey::Fetch => {
                let request = FetchRequest::decode(&mut body, version).unwrap();
                let wanted = request.topics[0].partitions[0].fetch_offset;
                if std::mem::take(&mut is_first) {
                    cluster.lock().unwrap().began_at.push(wanted);
                }
                // As long as there is nothing new, as Kafka does.
                for _ in 0..request.max_wait_ms / 10 {
                    let cluster = cluster.lock().unwrap().end() > wanted;
                    if cluster {
                        break;
                    }
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                let response = cluster.lock().unwrap().fetch(index, &request);
                encode(id, version, &response)
            }
            ApiKey::FetchSnapshot => {
                let request = FetchSnapshotRequest::decode(&mut body, version).unwrap();
                let response = cluster.lock().unwrap().fetch_snapshot(&request);
                encode(id, version, &response)
            }
            other => panic!("{other:?}"),
        };

        if socket.write_all(&answer).await.is_err() {
            return;
        }
    }
}

fn config(dir: &std::path::Path, controllers: Vec<Address>) -> ObserverConfig {
    ObserverConfig {
        dir: dir.to_owned(),
        node_id: NodeId(7),
        directory_id: Uuid::from_u128(0xd7),
        cluster_id: "cluster".to_owned(),
        controllers: ControllerAddresses {
            addresses: controllers,
            request_timeout: SECOND,
            start_timeout: 30 * SECOND,
            network: Network::default(),
        },
        snapshot_after_bytes: 20 << 20,
        snapshot_after: Duration::ZERO,
        host: Host::default(),
    }
}

/// Waits until exactly these topics are there.
async fn shows(observer: &Observer, expected: &str) {
    let mut changes = observer.feed().changes();
    let seen = async {
        while topics(&observer.feed().image()) != expected {
            changes.next().await.unwrap();
        }
    };
    let found = tokio::time::timeout(30 * SECOND, seen).await;
    assert!(
        found.is_ok(),
        "{}, not {expected}",
        topics(&observer.feed().image())
    );
}

#[tokio::test]
async fn follows_the_leader_and_starts_where_it_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let (cluster, addresses) = Cluster::start(2).await;
    cluster.lock().unwrap().leader = 1;
    cluster.lock().unwrap().append(&[topic(1)]);
    let observer = Observer::start(config(folder.path(), addresses.clone()))
        .await
        .unwrap();
    assert_eq!(topics(&observer.feed().image()), "t1");
    let leader = observer.feed().controller().unwrap();
    assert_eq!((leader.id, &leader.address), (NodeId(2), &addresses[1]));
    cluster.lock().unwrap().append(&[topic(2)]);
    shows(&observer, "t1 t2").await;

    {
        let mut cluster = cluster.lock().unwrap();
        (cluster.leader, cluster.epoch) = (0, 2);
        cluster.append(&[topic(3)]);
    }
    shows(&observer, "t1 t2 t3").await;
    assert_eq!(
        observer
            .feed()
            .other_controller(Some(&leader))
            .await
            .unwrap()
            .address,
        addresses[0]
    );
    observer.shutdown().await;
    assert!(matches!(observer.stopped().await, Error::Stopped));

    cluster.lock().unwrap().began_at.clear();
    let again = Observer::start(config(folder.path(), addresses))
        .await
        .unwrap();
    assert_eq!(topics(&again.feed().image()), "t1 t2 t3");
    assert!(
        cluster
            .lock()
            .unwrap()
            .began_at
            .iter()
            .all(|offset| *offset == 3)
    );
}

#[tokio::test]
async fn begins_with_a_snapshot_where_the_log_does_not_go_back_far_enough() {
    let folder = tempfile::tempdir().unwrap();
    let (cluster, addresses) = Cluster::start(1).await;
    {
        let mut image = MetadataImage::default();
        (1..=5).for_each(|number| image.apply(&topic(number)).unwrap());
        let id = SnapshotId {
            end_offset: Offset(40),
            epoch: LeaderEpoch(1),
        };
        image.set_position(id.end_offset, id.epoch);

        let contents =
            snapshot::encode_kafkas(0, None::<&Membership>, &image.to_records()).unwrap();
        let mut cluster = cluster.lock().unwrap();
        cluster.snapshot = Some((
            NamedSnapshot {
                end_offset: 40,
                epoch: 1,
            },
            contents,
        ));
        cluster.append(&[topic(6)]);
    }

    let observer = Observer::start(config(folder.path(), addresses))
        .await
        .unwrap();
    let image = observer.feed().image();
    assert_eq!(
        (topics(&image).as_str(), image.next_offset()),
        ("t1 t2 t3 t4 t5 t6", Offset(41))
    );
}

#[tokio::test]
async fn says_which_controllers_did_not_answer() {
    let folder = tempfile::tempdir().unwrap();
    // A socket that does not listen refuses connections, and keeps other tests from getting its
    // port.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();

    let nobody = address(closed.local_addr().unwrap().port());
    let mut config = config(folder.path(), vec![nobody.clone()]);
    config.controllers.start_timeout = SECOND / 5;
    let error = Observer::start(config).await.unwrap_err();
    assert!(error.to_string().contains(&nobody.to_string()), "{error}");
    assert!(
        matches!(
            error,
            Error::NoController {
                source: Some(_),
                ..
            }
        ),
        "{error:?}"
    );
}
