//! Transactions through a network that delays, cuts and drops: what is committed is there once and
//! in order, and nothing of what is not.
use crate::{basics::topic, environment, transactions::producer};
use client::{
    Address, Cluster, Config, Consumer, Error, Producer,
    admin::IsolationLevel,
    consumer::{self, End, Start},
    producer::{self, Record},
};
use std::{
    net::ToSocketAddrs as _,
    time::{Duration, Instant},
};
use testkit::{FaultPlan, Proxy, TIMEOUT, seed};

/// How long the network is bad.
const STORM: Duration = Duration::from_secs(8);
const RECORDS: u32 = 5;

/// A proxy in front of the cluster under test, and a client behind it.
async fn behind_proxy() -> (Proxy, Cluster) {
    let config = environment::config();
    let broker = config.bootstrap[0]
        .to_string()
        .to_socket_addrs()
        .unwrap()
        .find(|at| at.is_ipv4())
        .unwrap();
    let proxy = Proxy::start(broker);
    let front = Address {
        host: "127.0.0.1".to_owned(),
        port: proxy.address().port(),
    };

    // So that a silent connection is soon given up.
    let config = Config {
        bootstrap: vec![front],
        request_timeout: Duration::from_secs(1),
        ..config
    };
    let cluster = Cluster::connect(config).await.unwrap();
    (proxy, cluster)
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Committed,
    Aborted,
    /// The next one tells.
    Unknown,
}

async fn write(
    transaction: &producer::Transaction<'_>,
    topic: &str,
    number: u32,
) -> Result<(), Error> {
    for nth in 0..RECORDS {
        let value = format!("{number}-{nth}");
        transaction
            .send(Record {
                topic,
                value: Some(value.as_bytes()),
                ..Default::default()
            })
            .await?;
    }
    Ok(())
}

/// The committed values. A record behind them is seen when all transactions before it have ended.
async fn committed(cluster: &Cluster, topic: &str) -> Vec<String> {
    const END: &str = "end";
    let producer = Producer::new(cluster, producer::Config::default());
    let record = Record {
        topic,
        value: Some(END.as_bytes()),
        ..Default::default()
    };
    producer.send(record).await.unwrap().wait().await.unwrap();

    let config = consumer::Config {
        isolation: IsolationLevel::ReadCommitted,
        ..Default::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer
        .assign_topic(topic, &[], Start::Earliest, End::Never)
        .await
        .unwrap();

    let mut values = Vec::new();
    loop {
        // A transaction that nobody ends times out after a minute.
        let next = tokio::time::timeout(TIMEOUT, consumer.next())
            .await
            .expect("each transaction is ended");
        let value = next.unwrap().unwrap().value.unwrap();
        match std::str::from_utf8(&value).unwrap() {
            END => return values,
            value => values.push(value.to_owned()),
        }
    }
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn transactions_are_whole_once_and_in_order() {
    let (proxy, cluster) = behind_proxy().await;
    let seed = seed();
    let topic = topic(&cluster, "storm").await;
    let mut producer = producer(&cluster, &topic).await;
    proxy.follow(FaultPlan::new(seed));

    let until = Instant::now() + STORM;
    let mut fates: Vec<Fate> = Vec::new();
    for number in 0.. {
        if number % 10 == 9 {
            proxy.cut();
        }
        let is_last = Instant::now() >= until;
        if is_last {
            proxy.behave();
        }

        // What became of the one before, where its own call could not say.
        let transaction = loop {
            let begun = producer.begin().await;
            let decided = match &begun {
                Ok(_) => Fate::Committed,
                Err(Error::TransactionAborted { .. }) => Fate::Aborted,
                Err(Error::TransactionUnconfirmed { .. }) => continue,
                Err(error) => panic!("seed {seed}: {error}"),
            };
            if let Some(last) = fates.last_mut().filter(|last| **last == Fate::Unknown) {
                *last = decided;
            }
            if let Ok(transaction) = begun {
                break transaction;
            }
        };

        if is_last {
            transaction.commit().await.unwrap();
            break;
        }

        let written = write(&transaction, &topic, number).await;
        let ended = if number % 4 == 3 {
            transaction.abort().await
        } else {
            transaction.commit().await
        };
        fates.push(match ended {
            Ok(()) if number % 4 == 3 => Fate::Aborted,
            Ok(()) => Fate::Committed,
            Err(Error::TransactionUnconfirmed { .. }) if number % 4 != 3 => Fate::Unknown,
            Err(Error::TransactionUnconfirmed { .. } | Error::TransactionAborted { .. }) => {
                Fate::Aborted
            }
            Err(error) => panic!("seed {seed}: {error}"),
        });
        assert!(
            written.is_ok() || fates.last() != Some(&Fate::Committed),
            "seed {seed}: {written:?}"
        );
    }

    let whole = |number| (0..RECORDS).map(move |nth| format!("{number}-{nth}"));
    let are_committed = (0..)
        .zip(&fates)
        .filter(|(_, fate)| **fate == Fate::Committed);
    let expected: Vec<String> = are_committed
        .flat_map(|(number, _)| whole(number))
        .collect();
    let found = committed(&environment::cluster().await, &topic).await;
    println!(
        "{} transactions, {} records, {} requests harmed",
        fates.len(),
        found.len(),
        proxy.faults()
    );
    assert!(found == expected, "seed {seed}: {fates:?}\n{found:?}");
    assert!(!found.is_empty() && proxy.faults() > 0);
}

/// Whoever reads what is committed need not wait until the transaction times out.
#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn transactions_of_a_dropped_producer_are_aborted() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "dropped").await;
    let mut left = producer(&cluster, &topic).await;
    let transaction = left.begin().await.unwrap();
    let record = Record {
        topic: &topic,
        value: Some(b"left"),
        ..Default::default()
    };
    transaction
        .send(record)
        .await
        .unwrap()
        .wait()
        .await
        .unwrap();
    drop(transaction);
    drop(left);
    assert!(committed(&cluster, &topic).await.is_empty());
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn transactions_with_a_refused_record_are_not_committed() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "refused").await;
    let mut producer = producer(&cluster, &topic).await;
    let transaction = producer.begin().await.unwrap();
    write(&transaction, &topic, 0).await.unwrap();

    let large = vec![0; 2 << 20];
    let error = transaction
        .send(Record {
            topic: &topic,
            value: Some(&large),
            ..Default::default()
        })
        .await;
    assert!(matches!(error, Err(Error::RecordTooLarge { .. })));

    let error = transaction.commit().await.unwrap_err();
    assert!(
        matches!(error, Error::TransactionAborted { cause: Some(_) }),
        "{error:?}"
    );

    let transaction = producer.begin().await.unwrap();
    write(&transaction, &topic, 1).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(committed(&cluster, &topic).await.len(), RECORDS as usize);
}
