//! A leader that stops responding, with its connections open.
use super::*;
use std::sync::atomic::{AtomicBool, Ordering};

/// Starts broker 2, which leads both partitions and freezes at its first fetch. Broker 1 is at
/// `successor`.
async fn freezing_leader(successor: u16) -> Address {
    let is_frozen = Arc::new(AtomicBool::new(false));
    fake::listen("127.0.0.1", move |socket| {
        let is_frozen = is_frozen.clone();
        let mut response = metadata(successor, 0);
        let mut own = response.brokers[0].clone();
        (own.node_id, own.port) = (2, socket.local_addr().unwrap().port().into());
        response.brokers.push(own);
        response.topics[0]
            .partitions
            .iter_mut()
            .for_each(|partition| partition.leader_id = 2);
        fake::converse(socket, move |request| {
            is_frozen.fetch_or(request.key == ApiKey::Fetch, Ordering::Relaxed);
            Some(match request.key {
                _ if is_frozen.load(Ordering::Relaxed) => Vec::new(),
                ApiKey::Metadata => request.respond(&response),
                _ => request.offer(&[
                    (ApiKey::ApiVersions, 4),
                    (ApiKey::Metadata, 13),
                    (ApiKey::Fetch, LATEST),
                ]),
            })
        })
    })
    .await
}

#[tokio::test]
async fn a_frozen_leader_is_left_before_the_request_times_out() {
    let script = Script {
        leader_epoch: 1,
        log: [(0, [batch(0)].into())].into(),
        ..Script::default()
    };
    let successor = broker(Arc::new(Mutex::new(script)), LATEST).await;
    let config = ClientConfig::new(vec![freezing_leader(successor.port).await]);
    let request_timeout = Duration::from_secs(3600);
    let cluster = Cluster::connect(ClientConfig {
        request_timeout,
        ..config
    })
    .await
    .unwrap();
    assert_eq!(cluster.leader("t", 0).await.unwrap(), base::NodeId(2));

    let mut consumer = Consumer::new(&cluster, Config::default());
    consumer.state().place(at(0), Some(0.into()), None);
    assert!(
        consumer
            .poll(Duration::from_secs(60))
            .await
            .unwrap()
            .is_some()
    );
}
