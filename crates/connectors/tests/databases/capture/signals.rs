//! Signals from a Kafka topic, and incremental snapshots that write nothing into the database.

use super::{Capture, TIMEOUT, Which, database, line, lines, namespace, on_each_server, settings};
use client::{Admin, Cluster, Producer, TopicPartition, admin::CommittedOffset, producer::Record};
use std::{collections::BTreeMap, time::Instant};
use testkit::TestBroker;

async fn send(cluster: &Cluster, partition: i32, key: &str, value: &str) {
    let key = Some(key.as_bytes());
    let value = Some(value.as_bytes());
    let record = Record {
        topic: "shop-signal",
        partition: Some(partition),
        timestamp: None,
        key,
        value,
        headers: &[],
    };
    Producer::new(cluster, <_>::default())
        .send(record)
        .await
        .unwrap()
        .wait()
        .await
        .unwrap();
}

async fn a_signal_from_kafka_is_obeyed_once_and_needs_no_table(which: Which) {
    let database = database(which).await;
    let broker = TestBroker::start();
    let rows: Vec<_> = (0..40).map(|id| format!("({id}, 0)")).collect();
    let tables = "CREATE TABLE notes (id int PRIMARY KEY, round int); CREATE TABLE other (id int PRIMARY \
         KEY); INSERT INTO other VALUES (1);";
    database
        .run(&format!(
            "{tables} INSERT INTO notes VALUES {}",
            rows.join(",")
        ))
        .await;
    let address = broker.address().to_string();
    let more = [
        ("snapshot.mode", "no_data"),
        ("signal.enabled.channels", "kafka"),
        ("signal.kafka.bootstrap.servers", &address),
        ("read.only", "true"),
        ("incremental.snapshot.chunk.size", "7"),
    ];
    let settings = settings(&database, &more);
    let signal = |table| {
        format!(
            r#"{{"type": "execute-snapshot", "data": {{"data-collections": ["{}.{table}"]}}}}"#,
            namespace(&database)
        )
    };
    let _ = broker.connect().create("shop-signal", 2);
    let cluster = Cluster::connect(client::Config::new(vec![address.parse().unwrap()]))
        .await
        .unwrap();
    // Debezium has handled the first one.
    send(&cluster, 0, "shop", &signal("other")).await;
    let handled = [(
        TopicPartition::new("shop-signal", 0),
        CommittedOffset {
            offset: 1,
            leader_epoch: -1,
            metadata: <_>::default(),
        },
    )];
    Admin::new(&cluster)
        .alter_group_offsets("kafka-signal", &handled.into())
        .await
        .only()
        .unwrap();
    send(&cluster, 0, "another connector", &signal("other")).await;
    send(&cluster, 1, "shop", "no JSON").await;
    send(&cluster, 1, "shop", &signal("notes")).await;

    let mut capture = Capture::new(&settings).await;
    let mut state = BTreeMap::new();
    let mut reads = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    for round in 1.. {
        database
            .run(&format!(
                "UPDATE notes SET round = {round} WHERE id = {}",
                round * 11 % 20
            ))
            .await;
        capture.go_on(deadline).await.unwrap();

        let is_reading = capture
            .ahead
            .iter()
            .any(|record| line(record).starts_with("notes r"));
        for record in std::mem::take(&mut capture.ahead) {
            let row = record.record.value.get("after").unwrap();
            let [id, round] =
                ["id", "round"].map(|name| row.get(name).unwrap().value.as_i64().unwrap());
            assert!(
                state
                    .insert(id, round)
                    .is_none_or(|earlier| earlier <= round),
                "row {id} went back in time"
            );
            reads.extend(line(&record).starts_with("notes r").then_some(id));
        }

        if state.len() == 40 {
            break;
        }
        if is_reading {
            capture = Capture::start(&settings, &capture.offsets.clone()).await;
        }
    }
    assert!(reads.is_sorted_by(|a, b| a < b), "{reads:?}");
    assert!(
        capture
            .offsets
            .values()
            .flat_map(|offset| offset.values())
            .all(|value| !value.is_array())
    );

    // The database is idle now.
    capture = Capture::start(&settings, &capture.offsets.clone()).await;
    send(&cluster, 0, "shop", &signal("other")).await;
    let rest = lines(&capture.until(|record| line(record) == "other r 1").await);
    assert_eq!(
        rest.iter().filter(|line| line.contains(" r ")).count(),
        1,
        "{rest:?}"
    );
}
on_each_server!(a_signal_from_kafka_is_obeyed_once_and_needs_no_table);
