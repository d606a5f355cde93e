//! Other nodes ask this one's controller.
use crate::testing::TestServer;
use ::metadata::feature;
use base::Offset;
use bytes::Bytes;
use protocol::{
    AllocateProducerIdsRequest, BrokerHeartbeatRequest, BrokerRegistrationRequest,
    CreateTopicsRequest, CreateTopicsResponse, EnvelopeRequest, ErrorCode, FetchRequest,
    FetchSnapshotRequest, MetadataRecord,
    broker_registration::request::{Feature, Listener},
    create_topics::request::CreatableTopic,
    fetch::{
        request::{FetchPartition, FetchTopic},
        response::PartitionData,
    },
    fetch_snapshot::request::{PartitionSnapshot, SnapshotId, TopicSnapshot},
};
use records::{Batches, DEFAULT_INFLATED_LIMIT};
use std::time::Duration;
use testkit::Wire;
use uuid::Uuid;
use wire::Text;

const LISTENERS: (&str, &str) = (
    "listeners",
    "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
);

async fn server(settings: &[(&str, &str)]) -> TestServer {
    TestServer::start(&[&[LISTENERS], settings].concat()).await
}

/// Reads the metadata log from an offset, as a broker that knows this epoch of the leader.
fn fetch(wire: &mut Wire, offset: i64, last_epoch: i32, leader_epoch: i32) -> PartitionData {
    let partition = FetchPartition {
        current_leader_epoch: leader_epoch,
        fetch_offset: offset,
        last_fetched_epoch: last_epoch,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };

    let topic = FetchTopic {
        topic_id: Uuid::from_u128(1),
        partitions: vec![partition],
        ..Default::default()
    };
    let response = wire.ask(
        17,
        &FetchRequest {
            topics: vec![topic],
            ..Default::default()
        },
    );
    assert_eq!(response.error_code, 0);
    assert_eq!(
        response.node_endpoints.len(),
        1,
        "the leader has an address"
    );
    response.responses[0].partitions[0].clone()
}

/// Every record that is committed, and where the next one will be.
fn read_log(wire: &mut Wire) -> (Vec<MetadataRecord>, i64) {
    let epoch = fetch(wire, 0, 0, 0).current_leader.leader_epoch;
    let mut records = Vec::new();
    let mut offset = 0;
    let mut last_epoch = 0;
    loop {
        let part = fetch(wire, offset, last_epoch, epoch);
        assert_eq!(part.error_code, 0);
        for batch in Batches::new(part.records.unwrap().into_bytes()) {
            let batch = batch.unwrap();
            (offset, last_epoch) = (
                batch.next_offset().0,
                batch.header().partition_leader_epoch.0,
            );
            if batch.is_control() {
                continue;
            }
            let contents = batch.records(DEFAULT_INFLATED_LIMIT).unwrap();
            for record in &contents {
                let value = contents.share(record.unwrap().value.unwrap());
                records.push(MetadataRecord::from_frame(value).unwrap());
            }
        }

        if offset == part.high_watermark {
            return (records, offset);
        }
    }
}

fn registration(server: &TestServer, broker_id: i32) -> BrokerRegistrationRequest {
    let image = server.node().image();
    let feature = |(name, level): (&Text, i16)| Feature {
        name: name.clone(),
        min_supported_version: 0,
        max_supported_version: level,
    };
    BrokerRegistrationRequest {
        broker_id,
        cluster_id: server.node().cluster_id.clone(),
        incarnation_id: Uuid::from_u128(77),
        listeners: vec![Listener {
            name: Text::from_static("PLAINTEXT"),
            host: Text::from_static("127.0.0.1"),
            port: 1,
            security_protocol: 0,
        }],
        features: image.features().map(feature).collect(),
        log_dirs: vec![Uuid::from_u128(1078)],
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_lives_and_dies_under_this_controller() {
    let server = server(&[("broker.session.timeout.ms", "1500")]).await;
    let mut wire = server.connect_to_controller();
    let refused = fetch(&mut wire, 0, 0, 0);
    assert_eq!(refused.error_code, ErrorCode::FENCED_LEADER_EPOCH.0);
    assert_eq!(
        (refused.current_leader.leader_id, refused.high_watermark),
        (1, -1)
    );
    let (records, end) = read_log(&mut wire);
    assert_eq!(Offset(end), server.node().image().next_offset());
    let is_level = |record: &MetadataRecord| matches!(record, MetadataRecord::FeatureLevel(level) if *level.name == *feature::METADATA_VERSION);
    assert!(records.iter().any(is_level));

    let taken = wire.ask(4, &registration(&server, 1));
    assert_eq!(taken.error_code, ErrorCode::DUPLICATE_BROKER_REGISTRATION.0);
    let registered = wire.ask(4, &registration(&server, 2));
    assert_eq!(registered.error_code, 0);
    let broker_epoch = registered.broker_epoch;
    let mut beat = |current_metadata_offset| {
        let beat = BrokerHeartbeatRequest {
            broker_id: 2,
            broker_epoch,
            current_metadata_offset,
            ..Default::default()
        };
        wire.ask(1, &beat)
    };
    assert!(beat(0).is_fenced, "it does not know its own registration");
    assert!(!beat(broker_epoch).is_fenced);
    assert_eq!(server.node().image().live_brokers().count(), 2);
    let request = AllocateProducerIdsRequest {
        broker_id: 2,
        broker_epoch,
    };
    assert_eq!(wire.ask(0, &request).producer_id_len, 1000);

    let mut images = server.node().metadata.changes();
    let fenced = async {
        while images.image().live_brokers().count() > 1 {
            images.next().await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(20), fenced)
        .await
        .expect("a silent broker is fenced");
    assert!(
        server.node().image().is_active(server.node().node_id),
        "the controller's own broker stays"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_forwards_requests_of_its_clients() {
    let server = server(&[]).await;
    let mut wire = server.connect_to_controller();
    let mut forward = |request: Bytes| {
        let client_host_address = Bytes::from_static(&[127, 0, 0, 1]);
        let request_principal = Some(Bytes::from_static(b"\0\0\x05User\x02a\0\0"));
        wire.ask(
            0,
            &EnvelopeRequest {
                request_data: request,
                request_principal,
                client_host_address,
            },
        )
    };
    let topic = CreatableTopic {
        name: Text::from_static("forwarded"),
        num_partitions: 2,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        ..Default::default()
    };
    let frame = protocol::encode_request(5, Some(Text::from_static("c")), &request, 7)
        .unwrap()
        .concat();
    let answer = forward(Bytes::from(frame).slice(4..));
    assert_eq!(answer.error_code, 0);
    let (id, created): (i32, CreateTopicsResponse) =
        protocol::decode_response::<CreateTopicsRequest>(answer.response_data.unwrap(), 7).unwrap();
    assert_eq!((id, created.topics[0].error_code), (5, 0));
    assert!(server.node().image().topic_named("forwarded").is_some());

    // Nothing, a request that is not for controllers, and a message of a controller from one that
    // does not say so.
    for request in [
        &b""[..],
        &[0, 3, 0, 12, 0, 0, 0, 1, 0, 0],
        &[0x27, 0x10, 0, 0],
    ] {
        let refused = forward(Bytes::copy_from_slice(request));
        assert_eq!(
            refused.error_code,
            ErrorCode::INVALID_REQUEST.0,
            "{request:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_is_behind_gets_a_snapshot() {
    let server = server(&[]).await;
    server
        .services()
        .controller
        .voter()
        .unwrap()
        .snapshot_now()
        .await
        .unwrap();

    let mut wire = server.connect_to_controller();
    let epoch = fetch(&mut wire, 0, 0, 0).current_leader.leader_epoch;
    let id = fetch(&mut wire, 0, 0, epoch).snapshot_id;
    assert_eq!(Offset(id.end_offset), server.node().image().next_offset());

    let mut read = |end_offset: i64, position: i64| {
        let partition = PartitionSnapshot {
            current_leader_epoch: epoch,
            snapshot_id: SnapshotId {
                end_offset,
                epoch: id.epoch,
            },
            position,
            ..Default::default()
        };

        let topic = TopicSnapshot {
            name: Text::from_static("__cluster_metadata"),
            partitions: vec![partition],
        };
        let request = FetchSnapshotRequest {
            max_bytes: 100,
            topics: vec![topic],
            ..Default::default()
        };
        wire.ask(1, &request).topics[0].partitions[0].clone()
    };

    let mut file = Vec::new();
    loop {
        let part = read(id.end_offset, file.len() as i64);
        assert_eq!(part.error_code, 0);
        file.extend_from_slice(&part.unaligned_records.into_bytes());
        if file.len() as i64 == part.size {
            break;
        }
    }

    assert!(Batches::new(Bytes::from(file)).all(|batch| batch.unwrap().verify_crc().is_ok()));
    assert_eq!(read(1, 0).error_code, ErrorCode::SNAPSHOT_NOT_FOUND.0);
    assert_eq!(
        read(id.end_offset, -1).error_code,
        ErrorCode::POSITION_OUT_OF_RANGE.0
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_for_another_node_is_refused_and_names_this_one() {
    use transport::{Address, Backoff, Chain, Dialer, Peers, Purpose};
    let server = server(&[]).await;
    let own = server.node().node_id;
    let cluster_id = server.node().cluster_id.to_string();
    let other = base::NodeId(own.0 + 1);
    for at in server.addresses() {
        let connect = async |cluster_id: &str, id| {
            let backoff = Backoff {
                initial: Duration::ZERO,
                max: Duration::ZERO,
            };
            let peers = Peers::new(Dialer::new(transport::Config::default()).unwrap(), backoff)
                .in_cluster(cluster_id);
            peers.set_addresses(
                [(
                    id,
                    Address {
                        host: at.ip().to_string(),
                        port: at.port(),
                    },
                )]
                .into(),
            );
            peers
                .connection(id, Purpose::Control)
                .await
                .map(drop)
                .map_err(|error| Chain(&error).to_string())
        };
        assert_eq!(connect(&cluster_id, own).await, Ok(()));

        let refused = |who: String, id| {
            Err(format!(
                "cannot connect to {at}: {who} responds at {at} in place of node {id}"
            ))
        };
        assert_eq!(
            connect(&cluster_id, other).await,
            refused(format!("node {own}"), other)
        );
        assert_eq!(
            connect("another", own).await,
            refused(format!("a node of cluster `{cluster_id}`"), own)
        );
    }
}
