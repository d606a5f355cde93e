//! Transactions, in the protocol that the cluster has finalized and across a change of it.
use crate::{basics::topic, environment};
use client::{
    Admin, Cluster, Consumer, Error, GroupMetadata, Producer, Replay, TopicPartition,
    admin::{CommittedOffset, FeatureUpdate, IsolationLevel, OffsetsOf, UpgradeType},
    consumer::{self, End, Start},
    producer::{Config, OwnedTransaction, Record, Transaction, TransactionalProducer},
};
use futures_util::StreamExt as _;
use protocol::{
    ErrorCode, FetchRequest,
    fetch::request::{FetchPartition, FetchTopic},
};
use records::Batches;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

pub(crate) async fn producer(cluster: &Cluster, id: &str) -> TransactionalProducer {
    let config = Config {
        transactional_id: Some(id.to_owned()),
        ..Default::default()
    };
    Producer::new(cluster, config)
        .init_transactions()
        .await
        .unwrap()
}

pub(crate) async fn send(transaction: &Transaction<'_>, topic: &str, values: &[&str]) {
    for value in values {
        transaction
            .send(Record {
                topic,
                value: Some(value.as_bytes()),
                ..Default::default()
            })
            .await
            .unwrap();
    }
}

/// The values of partition 0 that are committed, once the last stable offset has come to the high
/// watermark.
pub(crate) async fn committed(cluster: &Cluster, topic: &str) -> Vec<String> {
    const LAST_BY_NAME: i16 = 12;
    let leader = cluster.leader(topic, 0).await.unwrap();
    let partition = FetchPartition {
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let fetched = FetchTopic {
        topic: topic.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest {
        replica_id: -1,
        isolation_level: 1,
        max_bytes: 1 << 20,
        topics: vec![fetched],
        ..Default::default()
    };

    let deadline = Instant::now() + Duration::from_secs(30);
    let answer = loop {
        let connection = cluster.node(leader).await.unwrap();
        let mut response = connection.request_in(&request, LAST_BY_NAME).await.unwrap();
        let answer = response.responses.remove(0).partitions.remove(0);
        assert_eq!(answer.error_code, 0);
        if answer.last_stable_offset == answer.high_watermark {
            break answer;
        }
        assert!(Instant::now() < deadline, "a transaction stays open");
    };

    let aborted = answer.aborted_transactions.unwrap_or_default();
    let mut ended = BTreeSet::new();
    let mut values = Vec::new();
    for batch in Batches::new(answer.records.unwrap_or_default().into_bytes()) {
        let batch = batch.unwrap();
        // Each producer of these tests has an epoch, or an end, between one of its transactions and
        // the next.
        let of = aborted
            .iter()
            .filter(|one| one.producer_id == batch.producer_id.0);
        let open = of.filter(|one| {
            one.first_offset <= batch.base_offset.0 && !ended.contains(&one.first_offset)
        });
        let open: Vec<i64> = open.map(|one| one.first_offset).collect();

        if batch.attributes.is_control() {
            ended.extend(open);
        } else if open.is_empty() {
            let records = batch.records(1 << 20).unwrap();
            values.extend(
                records.iter().map(|record| {
                    String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap()
                }),
            );
        }
    }
    values
}

/// Commits, aborts, drops, and commits.
async fn see_what_is_committed(cluster: &Cluster, name: &str) {
    let topic = topic(cluster, name).await;
    let mut producer = producer(cluster, &topic).await;
    let transaction = producer.begin().await.unwrap();
    send(&transaction, &topic, &["a", "b"]).await;
    transaction.commit().await.unwrap();

    let transaction = producer.begin().await.unwrap();
    send(&transaction, &topic, &["aborted"]).await;
    transaction.abort().await.unwrap();

    let transaction = producer.begin().await.unwrap();
    let record = Record {
        topic: &topic,
        value: Some(b"dropped"),
        ..Default::default()
    };
    let delivery = transaction.send(record).await.unwrap();
    delivery.wait().await.unwrap();
    drop(transaction);

    // Nothing in it.
    producer.begin().await.unwrap().commit().await.unwrap();

    let transaction = producer.begin().await.unwrap();
    send(&transaction, &topic, &["c"]).await;
    transaction.commit().await.unwrap();
    assert_eq!(committed(cluster, &topic).await, ["a", "b", "c"]);
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn only_what_is_committed_is_seen() {
    let cluster = environment::cluster().await;
    see_what_is_committed(&cluster, "seen").await;
}

/// A program that keeps its transaction between its steps.
#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_transaction_can_outlive_the_call_that_began_it() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "owned").await;
    let mut producer = Some(producer(&cluster, &topic).await);
    let mut open = None;
    for step in [
        "begin", "a", "b", "commit", "begin", "c", "abort", "begin", "d", "drop",
    ] {
        match step {
            "begin" => open = Some(producer.take().unwrap().begin_owned().await.unwrap()),
            "commit" | "abort" => {
                let transaction: OwnedTransaction = open.take().unwrap();
                let ended = if step == "commit" {
                    transaction.commit().await
                } else {
                    transaction.abort().await
                };
                ended.1.unwrap();
                producer = Some(ended.0);
            }
            "drop" => drop(open.take()),
            value => {
                let record = Record {
                    topic: &topic,
                    value: Some(value.as_bytes()),
                    ..Default::default()
                };
                let transaction = open.as_ref().unwrap();
                let before = transaction.stats().records;
                transaction
                    .send(record)
                    .await
                    .unwrap()
                    .wait()
                    .await
                    .unwrap();
                assert_eq!(transaction.stats().records, before + 1);
            }
        }
    }
    assert_eq!(committed(&cluster, &topic).await, ["a", "b"]);

    // What fails gives the producer back.
    let old = self::producer(&cluster, &topic).await;
    let mut new = self::producer(&cluster, &topic).await;
    new.begin().await.unwrap().commit().await.unwrap();
    let transaction = old.begin_owned().await.unwrap();
    let offset = CommittedOffset {
        offset: 1,
        leader_epoch: -1,
        metadata: String::new(),
    };
    let at = TopicPartition::new(topic.as_str(), 0);
    transaction
        .send_offsets([(at, offset)], &GroupMetadata::of_group(&topic))
        .await
        .unwrap_err();
    let (old, committed) = transaction.commit().await;
    assert!(
        matches!(committed, Err(Error::ProducerFenced { .. })),
        "{committed:?}"
    );
    let (_, error) = old.begin_owned().await.unwrap_err();
    assert!(matches!(error, Error::ProducerFenced { .. }), "{error}");
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn many_records_are_sent_at_once_in_a_transaction() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "at-once").await;
    let mut producer = producer(&cluster, &topic).await;
    let values: Vec<String> = (0..500).map(|number| number.to_string()).collect();
    let records: Vec<Record<'_>> = values
        .iter()
        .map(|value| Record {
            topic: &topic,
            value: Some(value.as_bytes()),
            ..Default::default()
        })
        .collect();
    let transaction = producer.begin().await.unwrap();
    let mut left = &records[..];
    while let Some((next, others)) = left[transaction.try_send_all(left).unwrap()..].split_first() {
        // The topic is not known at first.
        transaction.send(*next).await.unwrap();
        left = others;
    }
    transaction.commit().await.unwrap();
    assert_eq!(committed(&cluster, &topic).await, values);

    // What is refused is not left out of a commit.
    let transaction = producer.begin().await.unwrap();
    transaction.try_send_all(&records[..3]).unwrap();
    let large = vec![0; 2 << 20];
    let record = Record {
        topic: &topic,
        value: Some(&large),
        ..Default::default()
    };
    transaction.try_send_all(&[record]).unwrap_err();
    let error = transaction.commit().await.unwrap_err();
    assert!(matches!(error, Error::TransactionAborted { .. }), "{error}");
    assert_eq!(committed(&cluster, &topic).await, values);
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn many_transactions_follow_each_other() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "many").await;
    let mut producer = producer(&cluster, &topic).await;
    let mut expected = Vec::new();
    for number in 0..20 {
        let transaction = producer.begin().await.unwrap();
        let values: Vec<String> = (0..50).map(|value| format!("{number}-{value}")).collect();
        send(
            &transaction,
            &topic,
            &values.iter().map(String::as_str).collect::<Vec<_>>(),
        )
        .await;
        if number % 3 == 1 {
            transaction.abort().await.unwrap();
        } else {
            transaction.commit().await.unwrap();
            expected.extend(values);
        }
    }

    assert_eq!(committed(&cluster, &topic).await, expected);
    producer.close(Duration::from_secs(10)).await.unwrap();
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_later_producer_of_the_same_id_fences_the_earlier() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "fenced").await;
    let mut old = producer(&cluster, &topic).await;
    let transaction = old.begin().await.unwrap();
    let record = Record {
        topic: &topic,
        value: Some(b"old"),
        ..Default::default()
    };
    transaction
        .send(record)
        .await
        .unwrap()
        .wait()
        .await
        .unwrap();

    let mut new = producer(&cluster, &topic).await;
    let error = transaction.commit().await.unwrap_err();
    assert!(matches!(error, Error::ProducerFenced { .. }), "{error}");
    let error = old.begin().await.map(drop).unwrap_err();
    assert!(matches!(error, Error::ProducerFenced { .. }), "{error}");

    let transaction = new.begin().await.unwrap();
    send(&transaction, &topic, &["new"]).await;
    transaction.commit().await.unwrap();
    assert_eq!(committed(&cluster, &topic).await, ["new"]);
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_flush_and_offsets_send_the_records_that_linger() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "linger").await;
    let config = Config {
        transactional_id: Some(topic.clone()),
        linger: Duration::MAX,
        ..Default::default()
    };
    let mut producer = Producer::new(&cluster, config)
        .init_transactions()
        .await
        .unwrap();
    let transaction = producer.begin().await.unwrap();
    let record = Record {
        topic: &topic,
        value: Some(b"x"),
        ..Default::default()
    };
    let first = transaction.send(record).await.unwrap();
    transaction.flush().await;
    first.outcome().unwrap().unwrap();

    let second = transaction.send(record).await.unwrap();
    let offset = CommittedOffset {
        offset: 1,
        leader_epoch: -1,
        metadata: String::new(),
    };
    let offsets = [(TopicPartition::new(topic.as_str(), 0), offset)];
    transaction
        .send_offsets(offsets, &GroupMetadata::of_group(&topic))
        .await
        .unwrap();
    second.wait().await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(committed(&cluster, &topic).await, ["x", "x"]);
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn offsets_are_committed_with_the_records() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "offsets").await;
    let mut producer = producer(&cluster, &topic).await;
    let group = GroupMetadata::of_group(&topic);
    let at = TopicPartition::new(topic.as_str(), 0);
    for (offset, commits) in [(3, true), (7, false)] {
        let transaction = producer.begin().await.unwrap();
        send(&transaction, &topic, &["x"]).await;
        let committed = CommittedOffset {
            offset,
            leader_epoch: -1,
            metadata: "m".to_owned(),
        };
        transaction
            .send_offsets([(at.clone(), committed)], &group)
            .await
            .unwrap();
        if commits {
            transaction.commit().await.unwrap();
        } else {
            transaction.abort().await.unwrap();
        }

        let found = group_offset(&cluster, &topic, &at).await;
        assert_eq!(found, Some(3), "after {offset}");
    }

    // A member that the group does not have.
    let stranger = GroupMetadata {
        generation: 5,
        member_id: "stranger".to_owned(),
        ..group
    };
    let transaction = producer.begin().await.unwrap();
    let committed = CommittedOffset {
        offset: 9,
        leader_epoch: -1,
        metadata: String::new(),
    };
    let error = transaction
        .send_offsets([(at.clone(), committed)], &stranger)
        .await
        .unwrap_err();
    assert!(matches!(error, Error::TransactionAborted { .. }), "{error}");
    assert!(error.code().is_some_and(|code| code.is_err()), "{error}");
    drop(transaction);
    producer.begin().await.unwrap().commit().await.unwrap();
    assert_eq!(group_offset(&cluster, &topic, &at).await, Some(3));
}

/// What the group has committed, once nothing of it is uncertain. Asked by partition: of a group as
/// a whole a broker leaves out what is uncertain and was never committed before.
pub(crate) async fn group_offset(
    cluster: &Cluster,
    group: &str,
    at: &TopicPartition,
) -> Option<i64> {
    let admin = Admin::new(cluster);
    let of = OffsetsOf {
        group: group.to_owned(),
        partitions: Some(vec![at.clone()]),
    };
    let deadline = Instant::now() + Duration::from_secs(30);

    loop {
        let offsets = admin
            .list_group_offsets(std::slice::from_ref(&of), true)
            .await
            .only()
            .unwrap();
        let Some((_, error)) = offsets.failed.first() else {
            return offsets.committed.get(at).map(|committed| committed.offset);
        };
        assert!(error.is_retriable() && Instant::now() < deadline, "{error}");
    }
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_producer_with_an_id_sends_in_transactions_only() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "only").await;
    let config = Config {
        transactional_id: Some(topic.clone()),
        ..Default::default()
    };
    let producer = Producer::new(&cluster, config);
    let error = producer
        .send(Record {
            topic: &topic,
            ..Default::default()
        })
        .await
        .unwrap_err();
    assert!(matches!(error, Error::NotInTransaction), "{error}");

    let error = Producer::new(&cluster, Config::default())
        .init_transactions()
        .await
        .unwrap_err();
    assert!(matches!(error, Error::NotInTransaction), "{error}");
}

/// A batch that the broker refuses: the transaction ends, the producer does not.
#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_refused_record_aborts_its_transaction() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "refused").await;
    let mut producer = producer(&cluster, &topic).await;
    let transaction = producer.begin().await.unwrap();
    send(&transaction, &topic, &["lost"]).await;

    let long_ago_in_the_future = Some(i64::MAX / 2);
    let record = Record {
        topic: &topic,
        timestamp: long_ago_in_the_future,
        ..Default::default()
    };
    let delivery = transaction.send(record).await.unwrap();
    assert_eq!(
        delivery.wait().await.unwrap_err().code(),
        Some(ErrorCode::INVALID_TIMESTAMP)
    );

    let error = transaction.commit().await.unwrap_err();
    assert!(matches!(error, Error::TransactionAborted { .. }), "{error}");
    let transaction = producer.begin().await.unwrap();
    send(&transaction, &topic, &["kept"]).await;
    transaction.commit().await.unwrap();
    assert_eq!(committed(&cluster, &topic).await, ["kept"]);
}

async fn set_transaction_version(cluster: &Cluster, version_level: i16) {
    let upgrade_type = if version_level < 2 {
        UpgradeType::SafeDowngrade
    } else {
        UpgradeType::Upgrade
    };
    let update = FeatureUpdate {
        feature: "transaction.version".to_owned(),
        version_level,
        upgrade_type,
    };
    for (feature, outcome) in Admin::new(cluster).update_features(&[update], false).await {
        outcome.unwrap_or_else(|error| panic!("{feature}: {error}"));
    }
}

/// A connection tells the level of when it was opened, and a broker learns of a new one a moment
/// after the controller.
async fn connect_at_transaction_version(level: i16) -> Cluster {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let cluster = environment::cluster().await;
        if cluster.any().await.unwrap().feature("transaction.version") == level {
            return cluster;
        }
        assert!(
            Instant::now() < deadline,
            "the broker does not reach level {level}"
        );
    }
}

/// The first protocol, the change to the second between two transactions of a producer, and the
/// second.
#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn both_protocols_work_and_a_producer_changes_between_them() {
    let cluster = environment::cluster().await;
    set_transaction_version(&cluster, 1).await;
    let first = connect_at_transaction_version(1).await;
    see_what_is_committed(&first, "first").await;
    set_transaction_version(&cluster, 2).await;
    see_what_is_committed(&first, "first-to-second").await;
    let second = connect_at_transaction_version(2).await;
    see_what_is_committed(&second, "second").await;
}

/// Transactions of two producers among each other and plain records, and what a consumer sees of
/// them.
#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_consumer_sees_what_is_committed() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "isolation").await;
    let at = TopicPartition::new(topic.as_str(), 0);
    let plain = Producer::new(&cluster, Config::default());
    let mut first = producer(&cluster, &format!("{topic}-1")).await;
    let mut second = producer(&cluster, &format!("{topic}-2")).await;
    let mut expected = Vec::new();
    for round in 0..8 {
        let one = first.begin().await.unwrap();
        let two = second.begin().await.unwrap();
        for number in 0..6 {
            let value = format!("{round}-{number}");
            let record = Record {
                topic: &topic,
                value: Some(value.as_bytes()),
                ..Default::default()
            };
            let (is_seen, delivery) = match number % 3 {
                0 => (round % 2 == 0, one.send(record).await.unwrap()),
                1 => (round % 4 < 2, two.send(record).await.unwrap()),
                _ => (true, plain.send(record).await.unwrap()),
            };

            // So that each is a batch, in this order.
            delivery.wait().await.unwrap();
            if is_seen {
                expected.push(value);
            }
        }

        for (transaction, commits) in [(two, round % 4 < 2), (one, round % 2 == 0)] {
            let ended = if commits {
                transaction.commit().await
            } else {
                transaction.abort().await
            };
            ended.unwrap();
        }
    }
    let open = first.begin().await.unwrap();
    let record = Record {
        topic: &topic,
        value: Some(b"open"),
        ..Default::default()
    };
    open.send(record).await.unwrap().wait().await.unwrap();
    plain
        .send(Record {
            topic: &topic,
            ..Default::default()
        })
        .await
        .unwrap()
        .wait()
        .await
        .unwrap();

    let committed = consumer::Config::default();
    let mut consumer = Consumer::new(&cluster, committed.clone());
    consumer
        .assign_topic(&topic, &[], Start::Earliest, End::Latest)
        .await
        .unwrap();
    assert_eq!(values(&mut consumer).await, expected);
    let stable = consumer.position(&at).unwrap().offset;
    let uncommitted = consumer::Config {
        isolation: IsolationLevel::ReadUncommitted,
        ..Default::default()
    };
    let mut consumer = Consumer::new(&cluster, uncommitted);
    consumer
        .assign_topic(&topic, &[], Start::Earliest, End::Latest)
        .await
        .unwrap();
    assert_eq!(values(&mut consumer).await.len(), 8 * 6 + 2);
    // What is open and what came behind it.
    assert_eq!(consumer.position(&at).unwrap().offset, stable + 2);

    // The end is where the open transaction begins, and moves when that is decided.
    let mut consumer = Consumer::new(&cluster, committed);
    consumer
        .assign_topic(&topic, &[], Start::Latest, End::Never)
        .await
        .unwrap();
    assert_eq!(consumer.position(&at).unwrap().offset, stable);
    let deadline = Instant::now() + Duration::from_secs(30);
    while consumer.current_lag(&at).is_none() {
        assert!(Instant::now() < deadline, "the broker says nothing");
        assert!(
            consumer
                .poll(Duration::from_millis(100))
                .await
                .unwrap()
                .is_none()
        );
    }
    assert_eq!(consumer.current_lag(&at), Some(0));
    open.commit().await.unwrap();
    let record = consumer.next().await.unwrap().unwrap();
    assert_eq!(
        (record.offset, record.value.as_deref()),
        (stable, Some(&b"open"[..]))
    );
    let record = consumer.next().await.unwrap().unwrap();
    assert_eq!((record.offset, record.value), (stable + 1, None));
}

/// Its end is a marker, or the first record of a transaction that is open.
#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_replay_reads_what_is_committed() {
    let cluster = environment::cluster().await;
    let topic = topic(&cluster, "replay").await;
    let mut producer = producer(&cluster, &topic).await;
    let config = consumer::Config::default();
    let mut replay = Replay::open(&cluster, [topic.as_str()], config)
        .await
        .unwrap();
    let mut values = Vec::new();

    for (value, commits) in [("a", true), ("b", false), ("c", true)] {
        let transaction = producer.begin().await.unwrap();
        let record = Record {
            topic: &topic,
            value: Some(value.as_bytes()),
            ..Default::default()
        };
        transaction
            .send(record)
            .await
            .unwrap()
            .wait()
            .await
            .unwrap();

        // It does not wait for what is open.
        let caught_up = replay.catch_up(|record| values.push(record.value.unwrap()));
        tokio::time::timeout(Duration::from_secs(30), caught_up)
            .await
            .expect("it has an end")
            .unwrap();

        let ended = if commits {
            transaction.commit().await
        } else {
            transaction.abort().await
        };
        ended.unwrap();
    }

    assert_eq!(committed(&cluster, &topic).await, ["a", "c"]);
    replay
        .catch_up(|record| values.push(record.value.unwrap()))
        .await
        .unwrap();
    assert_eq!(values, ["a", "c"]);
}

/// Up to the end, tombstones as nothing.
async fn values(consumer: &mut Consumer) -> Vec<String> {
    let records = consumer
        .stream()
        .map(|record| record.unwrap().value.unwrap_or_default());
    records
        .map(|value| String::from_utf8(value.to_vec()).unwrap())
        .collect()
        .await
}
