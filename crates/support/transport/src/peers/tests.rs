use super::*;
use crate::{
    Config,
    fake::{self, ReceivedRequest},
};
use protocol::{ApiKey, DescribeGroupsRequest, ListGroupsRequest, ListGroupsResponse};
use std::{
    sync::atomic::{AtomicI32, Ordering::Relaxed},
    time::Duration,
};

const NODE: NodeId = NodeId(1);

/// A node that answers ListGroups with the number of the connection, and DescribeGroups never.
async fn node() -> Address {
    let connections = Arc::new(AtomicI32::new(0));
    fake::listen("127.0.0.1", move |socket| {
        let number = connections.fetch_add(1, Relaxed);
        fake::converse(socket, move |requested| response(number, &requested))
    })
    .await
}

fn response(number: i32, requested: &ReceivedRequest) -> Option<Vec<u8>> {
    match requested.key {
        ApiKey::ApiVersions => Some(requested.offer(&[
            (ApiKey::ApiVersions, 4),
            (ApiKey::ListGroups, 3),
            (ApiKey::DescribeGroups, 5),
        ])),
        ApiKey::ListGroups => Some(requested.respond(&ListGroupsResponse {
            throttle_time_ms: number,
            ..Default::default()
        })),
        _ => Some(Vec::new()),
    }
}

fn peers(addresses: &[(NodeId, &Address)]) -> Peers {
    let long = Duration::from_secs(3600);
    let peers = Peers::new(
        Dialer::new(Config::default()).unwrap(),
        Backoff {
            initial: long,
            max: long,
        },
    );
    peers.set_addresses(
        addresses
            .iter()
            .map(|(id, address)| (*id, (*address).clone()))
            .collect(),
    );
    peers
}

/// Returns the number of the connection on which the node answers.
async fn connection(peers: &Peers, purpose: Purpose) -> Result<i32, Error> {
    let response = peers
        .request(NODE, purpose, &ListGroupsRequest::default())
        .await?;
    Ok(response.throttle_time_ms)
}

#[tokio::test]
async fn each_purpose_has_one_connection() {
    let peers = peers(&[(NODE, &node().await)]);
    let (first, again) = tokio::join!(
        connection(&peers, Purpose::Control),
        connection(&peers, Purpose::Control)
    );
    assert_eq!((first.unwrap(), again.unwrap()), (0, 0));

    for (purpose, expected) in [
        (Purpose::Heartbeat, 1),
        (Purpose::Fetcher(0), 2),
        (Purpose::Fetcher(1), 3),
        (Purpose::Coordinator, 4),
        (Purpose::Fetcher(0), 2),
        (Purpose::Control, 0),
    ] {
        assert_eq!(
            connection(&peers, purpose).await.unwrap(),
            expected,
            "{purpose:?}"
        );
    }
}

#[tokio::test]
async fn a_request_that_waits_holds_back_its_own_purpose_only() {
    let peers = peers(&[(NODE, &node().await)]);
    let waits = peers.connection(NODE, Purpose::Fetcher(0)).await.unwrap();
    let version = waits.version_of::<DescribeGroupsRequest>(i16::MAX).unwrap();
    let _pending = waits
        .send(&DescribeGroupsRequest::default(), version)
        .unwrap();
    assert_eq!(connection(&peers, Purpose::Heartbeat).await.unwrap(), 1);
}

#[tokio::test]
async fn a_node_that_moved_is_asked_at_its_new_address() {
    // A socket that does not listen refuses connections, and keeps other tests from getting its
    // port.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let nobody = Address {
        host: "127.0.0.1".to_owned(),
        port: closed.local_addr().unwrap().port(),
    };
    let peers = peers(&[]);
    let unknown = connection(&peers, Purpose::Control).await.unwrap_err();
    assert!(matches!(unknown, Error::UnknownNode(NODE)), "{unknown}");

    peers.set_addresses(BTreeMap::from([(NODE, nobody)]));
    assert!(
        connection(&peers, Purpose::Control)
            .await
            .unwrap_err()
            .is_connection()
    );
    let here = node().await;
    peers.set_addresses(BTreeMap::from([(NODE, here.clone())]));
    assert_eq!(connection(&peers, Purpose::Control).await.unwrap(), 0);

    // The same address changes nothing, and a node that has left is not asked any more.
    peers.set_addresses(BTreeMap::from([(NODE, here)]));
    assert_eq!(connection(&peers, Purpose::Control).await.unwrap(), 0);
    peers.set_addresses(BTreeMap::new());
    assert!(connection(&peers, Purpose::Control).await.is_err());
}

#[tokio::test]
async fn a_node_that_hangs_up_is_left_alone_for_a_while() {
    let dials = Arc::new(AtomicI32::new(0));
    let counted = dials.clone();
    let hangs_up = fake::listen("127.0.0.1", move |_| {
        counted.fetch_add(1, Relaxed);
        std::future::ready(())
    });
    let peers = peers(&[(NODE, &hangs_up.await)]);

    for _ in 0..3 {
        assert!(
            connection(&peers, Purpose::Control)
                .await
                .unwrap_err()
                .is_connection()
        );
    }
    assert_eq!(dials.load(Relaxed), 1);
}

#[tokio::test]
async fn a_connection_is_opened_anew_on_request() {
    let peers = peers(&[(NODE, &node().await)]);
    assert_eq!(connection(&peers, Purpose::Control).await.unwrap(), 0);
    peers.reconnect(NODE, Purpose::Control);
    assert_eq!(connection(&peers, Purpose::Control).await.unwrap(), 1);
}

#[tokio::test]
async fn the_end_of_a_connection_can_be_awaited() {
    let closes_at_first_request = |socket| {
        fake::converse(socket, |requested| {
            response(0, &requested).filter(|_| requested.key == ApiKey::ApiVersions)
        })
    };
    let peers = peers(&[(
        NODE,
        &fake::listen("127.0.0.1", closes_at_first_request).await,
    )]);
    let open = peers.connection(NODE, Purpose::Control).await.unwrap();
    let ((), failed) = tokio::join!(open.closed(), connection(&peers, Purpose::Control));
    assert!(failed.is_err());
    open.closed().await;
}
