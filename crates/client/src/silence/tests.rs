use super::*;
use crate::{Address, Admin, Cluster, Config, fake};
use protocol::{
    ApiKey, FindCoordinatorResponse, HeartbeatRequest, MetadataResponse,
    metadata::response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    },
};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

/// Broker 1, which can fall silent, and broker 2, its witness.
#[derive(Default)]
struct Brokers {
    members: Mutex<Vec<MetadataResponseBroker>>,
    is_silent: AtomicBool,
    probes: AtomicU32,
    witness_connections: AtomicU32,
}

impl Brokers {
    async fn listen(self: &Arc<Self>, node_id: i32) -> Address {
        let brokers = self.clone();
        fake::listen("127.0.0.1", move |socket| {
            let brokers = brokers.clone();
            brokers
                .witness_connections
                .fetch_add((node_id == 2).into(), Relaxed);
            fake::converse(socket, move |request| {
                Some(brokers.respond(node_id, &request))
            })
        })
        .await
    }

    fn respond(&self, node_id: i32, request: &fake::ReceivedRequest) -> Vec<u8> {
        match request.key {
            _ if node_id == 1 && self.is_silent.load(Relaxed) => Vec::new(),
            ApiKey::Metadata => {
                self.probes.fetch_add((node_id == 2).into(), Relaxed);
                let brokers = self.members.lock().unwrap().clone();
                request.respond(&MetadataResponse {
                    brokers,
                    ..Default::default()
                })
            }
            ApiKey::FindCoordinator => request.respond(&FindCoordinatorResponse {
                node_id,
                ..Default::default()
            }),
            _ => request.offer(&[
                (ApiKey::Metadata, 13),
                (ApiKey::FindCoordinator, 3),
                (ApiKey::Heartbeat, 4),
            ]),
        }
    }

    async fn add(self: &Arc<Self>, node_id: i32) {
        let host = "127.0.0.1".into();
        let port = self.listen(node_id).await.port.into();
        self.members.lock().unwrap().push(MetadataResponseBroker {
            node_id,
            host,
            port,
            rack: None,
        });
    }

    /// Silences broker 1, and checks that the call waits until the cluster has removed it.
    async fn remove_during<T>(&self, call: impl Future<Output = T>) -> T {
        self.is_silent.store(true, Relaxed);
        let others = self.members.lock().unwrap().len() - 1;
        let remove = async {
            while self.probes.load(Relaxed) < 2 {
                sleep(Duration::from_millis(10)).await;
            }
            self.members.lock().unwrap().remove(0);
            sleep(Duration::from_secs(60)).await;
        };
        tokio::select! {
            result = call => {
                assert_eq!(self.members.lock().unwrap().len(), others, "a member of the cluster was given up");
                result
            }
            _ = timeout(Duration::from_secs(60), remove) => panic!("the call still waits"),
        }
    }
}

/// Connects to broker 1, at an address that it does not advertise. No timeout ends during a test.
async fn start() -> (Arc<Brokers>, Cluster) {
    let brokers = Arc::new(Brokers::default());
    for node_id in [1, 2] {
        let host = "127.0.0.1".into();
        let port = brokers.listen(node_id).await.port.into();
        brokers
            .members
            .lock()
            .unwrap()
            .push(MetadataResponseBroker {
                node_id,
                host,
                port,
                rack: None,
            });
    }

    let config = Config::new(vec![brokers.listen(1).await]);
    let hour = Duration::from_secs(3600);
    let config = Config {
        request_timeout: hour,
        connect_timeout: hour,
        api_timeout: hour,
        ..config
    };
    (brokers, Cluster::connect(config).await.unwrap())
}

#[tokio::test]
async fn a_request_fails_when_its_broker_has_left_and_not_before() {
    let (brokers, cluster) = start().await;
    let connection = cluster.node(NodeId(1)).await.unwrap();
    let unused = cluster
        .with_own_connections()
        .node(NodeId(1))
        .await
        .unwrap();
    let error = brokers
        .remove_during(connection.request(&HeartbeatRequest::default()))
        .await
        .unwrap_err();
    assert!(
        error.is_retriable() && !connection.is_open() && !unused.is_usable(),
        "{error}"
    );
}

#[tokio::test]
async fn requests_that_may_wait_for_long_fail_as_soon_as_their_broker_has_left() {
    let (brokers, cluster) = start().await;
    let first = cluster.node(NodeId(1)).await.unwrap();
    let other = Cluster::connect(cluster.config().clone()).await.unwrap();
    let second = other.node(NodeId(1)).await.unwrap();
    brokers.add(3).await;

    let wait = |connection: &Connection| {
        let pending = connection.send(&HeartbeatRequest::default(), 4).unwrap();
        pending.expected_after(Duration::from_secs(3600)).response()
    };
    let results = brokers
        .remove_during(async { tokio::join!(wait(&first), wait(&second)) })
        .await;
    assert!(results.0.unwrap_err().is_retriable() && results.1.unwrap_err().is_retriable());
    assert_eq!(
        brokers.witness_connections.load(Relaxed),
        1,
        "clients share the probes"
    );

    for client in [cluster, other] {
        assert_eq!(
            Vec::from_iter(client.metadata().brokers.keys().map(|id| id.0)),
            [2, 3]
        );
    }
}

#[tokio::test]
async fn a_broker_that_has_come_back_is_a_witness_of_the_next_failover() {
    let (brokers, cluster) = start().await;
    brokers.add(3).await;
    brokers
        .remove_during(cluster.node(NodeId(1)))
        .await
        .unwrap_err();
    assert_eq!(
        Vec::from_iter(cluster.metadata().brokers.keys().map(|id| id.0)),
        [2, 3]
    );
}

#[tokio::test]
async fn connecting_fails_when_the_broker_has_left_and_works_when_it_is_back() {
    let (brokers, cluster) = start().await;
    let members = brokers.members.lock().unwrap().clone();
    assert!(
        brokers
            .remove_during(cluster.node(NodeId(1)))
            .await
            .unwrap_err()
            .is_retriable()
    );
    *brokers.members.lock().unwrap() = members;
    brokers.is_silent.store(false, Relaxed);
    cluster.all_topics().await.unwrap();
    assert!(
        cluster
            .with_own_connections()
            .node(NodeId(1))
            .await
            .unwrap()
            .is_usable()
    );
}

#[tokio::test]
async fn a_silent_bootstrap_address_is_left_but_keeps_its_other_requests() {
    let (brokers, cluster) = start().await;
    let bootstrap = cluster.any().await.unwrap();
    assert_eq!(
        brokers
            .remove_during(Admin::new(&cluster).find_coordinator("g"))
            .await
            .unwrap(),
        NodeId(2)
    );
    assert!(bootstrap.is_open());
}

#[test]
fn one_witness_is_asked_per_interval_and_another_if_it_fails_or_is_silent() {
    let start = Instant::now();
    let ms = Duration::from_millis;
    let brokers = [1, 2].map(NodeId);
    for (response, at, expected) in [
        (Some(&brokers[..]), 99, None),
        (Some(&brokers[..]), 100, Some(1)),
        (None, 99, None),
        (None, 100, Some(2)),
        (None, 6000, Some(1)),
        (Some(&brokers[..0]), 1, Some(2)),
        (Some(&brokers[..0]), 1000, Some(1)),
    ] {
        let mut witnesses = Witnesses::new(0);
        assert_eq!(
            witnesses.begin_probe(start, &brokers, ms(100)),
            Some(NodeId(1))
        );
        if let Some(named) = response {
            witnesses.end_probe(
                NodeId(1),
                Some(metadata(&Vec::from_iter(named.iter().map(|id| id.0)), &[])),
            );
        }

        assert_eq!(
            witnesses.begin_probe(start + ms(at), &brokers, ms(100)),
            expected.map(NodeId),
            "{response:?} {at}"
        );
    }
}

/// Returns metadata with these brokers, and the in-sync replicas of partitions that are on brokers
/// 1 and 2.
fn metadata(brokers: &[i32], in_sync: &[Vec<i32>]) -> Metadata {
    let brokers = brokers
        .iter()
        .map(|&node_id| MetadataResponseBroker {
            node_id,
            ..Default::default()
        })
        .collect();

    let partitions = (0..)
        .zip(in_sync)
        .map(|(partition_index, isr)| MetadataResponsePartition {
            partition_index,
            replica_nodes: vec![1, 2],
            isr_nodes: isr.clone(),
            ..Default::default()
        });

    let topic = MetadataResponseTopic {
        name: Some("t".into()),
        partitions: partitions.collect(),
        ..Default::default()
    };
    Metadata::of(&MetadataResponse {
        brokers,
        topics: vec![topic],
        ..Default::default()
    })
}

#[test]
fn a_broker_is_gone_if_a_witness_doubts_it_and_it_is_silent() {
    let start = Instant::now();
    let ms = Duration::from_millis;
    for (response, overdue_at, silent_for, is_gone) in [
        (metadata(&[2], &[]), 0, 0, false),
        (metadata(&[2], &[]), 0, 300, true),
        (metadata(&[2], &[]), 1, 300, false),
        (metadata(&[3], &[]), 0, 300, false),
        (metadata(&[1, 2], &[]), 0, 300, false),
        (metadata(&[1, 2], &[vec![2]]), 0, 299, false),
        (metadata(&[1, 2], &[vec![2]]), 0, 300, true),
        (metadata(&[1, 2], &[vec![2], vec![1]]), 0, 300, true),
        (metadata(&[1, 2], &[vec![2], vec![1, 2]]), 0, 300, false),
    ] {
        let mut witnesses = Witnesses::new(7);
        for id in [1, 2] {
            witnesses.begin_probe(start, &[NodeId(id)], ms(100));
        }
        witnesses.end_probe(NodeId(2), Some(response.clone()));
        let found = witnesses.is_gone(start + ms(silent_for), NodeId(1), start + ms(overdue_at));
        assert_eq!(found, is_gone, "{response:?}");
    }
}

#[test]
fn a_broker_that_responds_is_gone_only_if_two_witnesses_miss_it() {
    let now = Instant::now();
    for (second, is_gone) in [
        (metadata(&[2, 3], &[]), true),
        (metadata(&[1, 2, 3], &[vec![2]]), false),
    ] {
        let mut witnesses = Witnesses::new(0);
        for (id, response) in [(2, metadata(&[2, 3], &[])), (3, second)] {
            witnesses.begin_probe(now, &[NodeId(id)], Duration::ZERO);
            witnesses.end_probe(NodeId(id), Some(response));
        }
        assert_eq!(witnesses.is_gone(now, NodeId(1), now), is_gone);
    }
}
