use super::*;
use std::sync::OnceLock;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

#[tokio::test]
async fn nobody_is_dialled_again_within_the_back_off() {
    use std::sync::atomic::{AtomicU32, Ordering};
    let dials = Arc::new(AtomicU32::new(0));
    let counted = dials.clone();
    let hangs_up = crate::fake::listen("127.0.0.1", move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        std::future::ready(())
    });
    let backoff = Backoff {
        initial: ms(1),
        max: ms(5),
    };
    let patient = Backoff {
        initial: ms(60_000),
        max: ms(60_000),
    };
    let config = Config {
        backoff,
        reconnect_backoff: patient,
        bootstrap_timeout: ms(100),
        ..Config::new(vec![hangs_up.await])
    };
    let error = Cluster::connect(config).await.unwrap_err();
    assert!(
        error.is_connection() && matches!(error, Error::GaveUp { .. }),
        "{error}"
    );
    assert_eq!(dials.load(Ordering::Relaxed), 1);
}

#[test]
fn silence_is_over_at_its_limit_and_ends_with_an_answer() {
    let start = Instant::now();
    let mut silence = MetadataOutage::default();
    let mut play = |at: u64| silence.has_lasted(start + ms(at), ms(100));
    assert_eq!(
        [0, 99, 100, 101, 200, 201].map(&mut play),
        [false, false, true, false, false, true]
    );
    let mut silence = MetadataOutage::default();
    assert!(!silence.has_lasted(start, ms(100)));
    silence.on_response();
    assert!(!silence.has_lasted(start + ms(150), ms(100)));
}

/// A broker that says it is at `told` (`None`: where it is); from the second question on with this
/// code.
async fn broker(told: Option<Address>, then: ErrorCode) -> Address {
    use crate::fake;
    use protocol::{MetadataResponse, metadata::response::MetadataResponseBroker};
    use std::sync::atomic::{AtomicU32, Ordering};
    let asked_before = Arc::new(AtomicU32::new(0));
    fake::listen("127.0.0.1", move |socket| {
        let told = told.clone().unwrap_or_else(|| {
            let at = socket.local_addr().unwrap();
            Address {
                host: at.ip().to_string(),
                port: at.port(),
            }
        });

        let asked_before = asked_before.clone();
        fake::converse(socket, move |requested| match requested.key {
            ApiKey::ApiVersions => {
                Some(requested.offer(&[(ApiKey::ApiVersions, 4), (ApiKey::Metadata, 13)]))
            }
            ApiKey::Metadata => {
                let host = told.host.as_str().into();
                let broker = MetadataResponseBroker {
                    node_id: 1,
                    host,
                    port: told.port.into(),
                    ..Default::default()
                };
                let is_first = asked_before.fetch_add(1, Ordering::Relaxed) == 0;
                let error_code = if is_first { ErrorCode::NONE } else { then };
                Some(requested.respond(&MetadataResponse {
                    brokers: vec![broker],
                    controller_id: 1,
                    error_code: error_code.0,
                    ..Default::default()
                }))
            }
            _ => None,
        })
    })
    .await
}

/// A broker of a cluster of so many says all the time that `leader` has led topic `t` since
/// `leader_epoch`.
async fn member<const N: usize>(
    addresses: Arc<OnceLock<[Address; N]>>,
    (leader, leader_epoch): (i32, i32),
    version: i16,
) -> Address {
    use crate::fake;
    use protocol::metadata::response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };
    fake::listen("127.0.0.1", move |socket| {
        let addresses = addresses.clone();
        fake::converse(socket, move |requested| match requested.key {
            ApiKey::ApiVersions => {
                Some(requested.offer(&[(ApiKey::ApiVersions, 4), (ApiKey::Metadata, version)]))
            }
            ApiKey::Metadata => {
                let brokers =
                    (1..)
                        .zip(addresses.get()?)
                        .map(|(node_id, at)| MetadataResponseBroker {
                            node_id,
                            host: at.host.as_str().into(),
                            port: at.port.into(),
                            ..Default::default()
                        });

                let partition = MetadataResponsePartition {
                    leader_id: leader,
                    leader_epoch,
                    ..Default::default()
                };
                let topic = MetadataResponseTopic {
                    name: Some("t".into()),
                    partitions: vec![partition],
                    ..Default::default()
                };
                let brokers = brokers.collect();
                let topics = vec![topic];
                Some(requested.respond(&protocol::MetadataResponse {
                    brokers,
                    topics,
                    ..Default::default()
                }))
            }
            _ => None,
        })
    })
    .await
}

#[tokio::test]
async fn a_broker_that_is_behind_is_not_asked_for_ever() {
    let addresses = Arc::new(OnceLock::new());
    let behind = member(addresses.clone(), (1, 5), 13).await;
    let ahead = member(addresses.clone(), (2, 6), 13).await;
    addresses.set([behind.clone(), ahead]).unwrap();

    let at_once = Backoff {
        initial: Duration::ZERO,
        max: Duration::ZERO,
    };
    let config = Config {
        reconnect_backoff: at_once,
        ..Config::new(vec![behind])
    };
    let cluster = Cluster::connect(config).await.unwrap();
    let topics = ["t".into()];

    for _ in 0..10 {
        cluster
            .refresh(&topics, OnUnknownTopic::Fail)
            .await
            .unwrap();
    }
    assert_eq!(cluster.metadata().leader("t", 0), Some(NodeId(2)));
}

#[tokio::test]
async fn leader_epochs_of_brokers_before_kafka_2_4_are_not_believed() {
    for (version, expected) in [(8, -1), (9, 5)] {
        let addresses = Arc::new(OnceLock::new());
        let address = member::<1>(addresses.clone(), (1, 5), version).await;
        addresses.set([address.clone()]).unwrap();
        let cluster = Cluster::connect(Config::new(vec![address])).await.unwrap();
        let topic = cluster
            .fresh_topic("t", OnUnknownTopic::Fail)
            .await
            .unwrap();
        assert_eq!(topic.partitions[0].leader_epoch, expected, "{version}");
    }
}

#[tokio::test]
async fn a_broker_that_names_none_is_not_believed_about_topics() {
    let addresses = Arc::new(OnceLock::new());
    addresses.set([]).unwrap();
    let empty = member::<0>(addresses, (1, 5), 13).await;
    let config = Config::new(vec![empty]);

    // A second attempt would be later than the call may last.
    let backoff = Backoff {
        initial: config.api_timeout * 2,
        max: config.api_timeout * 2,
    };
    let cluster = Cluster::connect(Config { backoff, ..config })
        .await
        .unwrap();
    let error = cluster
        .refresh(&["t".into()], OnUnknownTopic::Fail)
        .await
        .unwrap_err();
    assert!(error.is_retriable(), "{error}");

    let admin = crate::Admin::new(&cluster);
    let error = admin
        .list_groups(&crate::admin::GroupFilter::default())
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Awaited { .. }), "{error}");
}

async fn connect(bootstrap: Address, recovery: Recovery) -> Cluster {
    Cluster::connect(Config {
        recovery,
        ..Config::new(vec![bootstrap])
    })
    .await
    .unwrap()
}

#[tokio::test]
async fn a_cluster_that_moved_is_found_through_the_bootstrap_addresses() {
    let nobody = Address {
        host: "127.0.0.1".to_owned(),
        port: testkit::free_port(),
    };
    for (recovery, is_found) in [
        (Recovery::Rebootstrap { after: ms(1000) }, true),
        (Recovery::None, false),
    ] {
        let bootstrap = broker(Some(nobody.clone()), ErrorCode::NONE).await;
        let cluster = connect(bootstrap, recovery).await;
        assert_eq!(cluster.metadata().brokers.len(), 1);
        cluster.0.any.slot.lock().await.connection = None;
        let found = cluster.any().await;
        assert_eq!(found.is_ok(), is_found, "{found:?}");
        assert_eq!(cluster.metadata().brokers.is_empty(), is_found);
        // The broker that is away rests; whoever asks for it hears so at once.
        let first = cluster.node(NodeId(1)).await.unwrap_err();
        let second = cluster.node(NodeId(1)).await.unwrap_err();
        assert_eq!(
            (first.is_connection(), second.is_connection()),
            (!is_found, !is_found)
        );
    }
}

#[tokio::test]
async fn a_refusal_counts_for_more_than_an_address_where_nobody_is() {
    use crate::{Sasl, fake};
    use protocol::{SaslAuthenticateResponse, SaslHandshakeResponse};
    use std::sync::atomic::{AtomicU32, Ordering};
    let nobody = Address {
        host: "127.0.0.1".to_owned(),
        port: testkit::free_port(),
    };
    let logins = Arc::new(AtomicU32::new(0));
    let counted = logins.clone();
    let refusing = fake::listen("127.0.0.1", move |socket| {
        let logins = counted.clone();
        fake::converse(socket, move |requested| match requested.key {
            ApiKey::ApiVersions => Some(requested.offer(&[
                (ApiKey::ApiVersions, 4),
                (ApiKey::SaslHandshake, 1),
                (ApiKey::SaslAuthenticate, 2),
            ])),
            ApiKey::SaslHandshake => Some(requested.respond(&SaslHandshakeResponse::default())),
            ApiKey::SaslAuthenticate => {
                logins.fetch_add(1, Ordering::Relaxed);
                let error_code = ErrorCode::SASL_AUTHENTICATION_FAILED.0;
                Some(requested.respond(&SaslAuthenticateResponse {
                    error_code,
                    ..Default::default()
                }))
            }
            _ => None,
        })
    })
    .await;

    let sasl = Some(Sasl::Plain {
        username: "alice".to_owned(),
        password: "wrong".into(),
    });
    let config = Config {
        sasl,
        bootstrap_timeout: ms(500),
        ..Config::new(vec![nobody, refusing])
    };
    let error = Cluster::connect(config).await.unwrap_err();
    assert!(error.is_authentication(), "{error}");
    assert_eq!(logins.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_broker_may_ask_to_start_over() {
    let bootstrap = broker(None, ErrorCode::REBOOTSTRAP_REQUIRED).await;
    let cluster = connect(bootstrap, Recovery::Rebootstrap { after: ms(100_000) }).await;
    assert_eq!(cluster.metadata().brokers.len(), 1);
    let error = cluster
        .refresh(&[], OnUnknownTopic::Fail)
        .await
        .unwrap_err();
    assert!(
        error.is_retriable() && error.code() == Some(ErrorCode::REBOOTSTRAP_REQUIRED),
        "{error:?}"
    );
    assert!(cluster.metadata().brokers.is_empty());
}
