//! Calls that give up early, and what that does to others.
use crate::{Network, soon};
use client::{
    Admin, Error, Producer,
    admin::NewPartitions,
    producer::{Config, Record},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use testkit::Fate;

/// Every answer takes a while. Gives the number of connections that were used so far.
fn slow(network: &Network) -> Arc<AtomicU64> {
    let connections = Arc::new(AtomicU64::new(0));
    let seen = connections.clone();
    network.proxy.set_rule(move |exchange| {
        seen.fetch_max(exchange.connection + 1, Relaxed);
        Fate::DelayAnswer(Duration::from_millis(10))
    });
    connections
}

/// Sends that may wait for less than a round trip come to their end all the same, and cost others
/// no connection.
#[tokio::test]
async fn a_producer_that_may_not_wait_sends_and_harms_nobody() {
    let network = Network::new("t", 1);
    let connections = slow(&network);
    let cluster = network.cluster().await;
    let admin = Admin::new(&cluster);
    for max_block in [0, 1, 5].map(Duration::from_millis) {
        let producer = Producer::new(
            &cluster,
            Config {
                max_block,
                ..Default::default()
            },
        );

        let record = Record {
            topic: "t",
            value: Some(b"1"),
            ..Default::default()
        };
        let sent = async {
            loop {
                if let Ok(delivery) = producer.send(record).await {
                    return delivery;
                }
                admin.list_topics().await.unwrap();
            }
        };
        soon(soon(sent).await.wait()).await.unwrap();
    }

    // One for whatever any broker can answer, and one for the leader.
    assert!(connections.load(Relaxed) <= 2, "{connections:?}");
}

/// The same where the program itself gives up.
#[tokio::test]
async fn a_send_that_is_dropped_leaves_what_it_learned() {
    let network = Network::new("t", 1);
    let connections = slow(&network);
    let cluster = network.cluster().await;
    let producer = Producer::new(&cluster, Config::default());
    let record = Record {
        topic: "t",
        value: Some(b"1"),
        ..Default::default()
    };
    let taken = async {
        loop {
            if let Ok(sent) =
                tokio::time::timeout(Duration::from_millis(1), producer.send(record)).await
            {
                return sent.unwrap();
            }
        }
    };
    soon(soon(taken).await.wait()).await.unwrap();
    assert!(connections.load(Relaxed) <= 2, "{connections:?}");
    assert_eq!(
        network.broker.connect().read("t", 0, 0).len(),
        1,
        "what was dropped is not sent"
    );
}

/// Also when the client has forgotten the cluster, to begin anew.
#[tokio::test]
async fn a_record_that_expires_names_the_broker_that_is_gone() {
    let network = Network::new("t", 1);
    let cluster = network.cluster().await;
    let config = Config {
        delivery_timeout: Duration::from_secs(3),
        ..Default::default()
    };
    let producer = Producer::new(&cluster, config);
    let record = Record {
        topic: "t",
        value: Some(b"1"),
        ..Default::default()
    };
    soon(producer.send(record).await.unwrap().wait())
        .await
        .unwrap();
    drop(network);

    let error = soon(producer.send(record).await.unwrap().wait())
        .await
        .unwrap_err();
    let Error::DeliveryTimeout {
        last: Some(last), ..
    } = &error
    else {
        panic!("{error:?}")
    };
    assert!(last.is_connection(), "{error:?}");
}

#[tokio::test]
async fn records_reach_partitions_that_their_topic_gains() {
    let network = Network::new("t", 1);
    let cluster = network.cluster().await;
    let producer = Producer::new(&cluster, Config::default());
    let send = async |partition| {
        let record = Record {
            topic: "t",
            partition: Some(partition),
            ..Default::default()
        };
        soon(async { producer.send(record).await?.wait().await })
            .await
            .unwrap()
            .partition
    };
    assert_eq!(send(0).await, 0);

    let grown = [NewPartitions {
        topic: "t".to_owned(),
        total: 3,
        assignment: None,
    }];
    soon(Admin::new(&cluster).create_partitions(&grown, false)).await;
    assert_eq!(send(2).await, 2);
}

/// Large records wait for their turn, not for the end of all small ones.
#[tokio::test]
async fn a_large_record_gets_room_among_small_ones() {
    let network = Network::new("t", 1);
    let cluster = network.cluster().await;
    let config = Config {
        buffer_memory: 100_000,
        ..Default::default()
    };
    let producer = Arc::new(Producer::new(&cluster, config));
    let small: Vec<_> = (0..8)
        .map(|_| {
            let producer = producer.clone();
            tokio::spawn(async move {
                let record = Record {
                    topic: "t",
                    value: Some(&[0; 1000]),
                    ..Default::default()
                };
                loop {
                    drop(producer.send(record).await.unwrap());
                }
            })
        })
        .collect();

    for _ in 0..5 {
        let record = Record {
            topic: "t",
            value: Some(&[0; 80_000]),
            ..Default::default()
        };
        soon(producer.send(record)).await.unwrap();
    }
    small.iter().for_each(tokio::task::JoinHandle::abort);
}
