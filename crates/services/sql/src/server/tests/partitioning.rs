//! Joins and groups over topics whose producers partition keys in different ways.
use super::{broker::Node, *};
use client::{Admin, Partitioner, Producer, producer};
use ksql::runtime::instance::Instance;
use sql_runtime::cluster::kafka;
use testkit::TestBroker;

/// librdkafka's default, and so kcat's.
pub(super) const KCAT: Partitioner = Partitioner::ConsistentRandom;
pub(super) const JAVA: Partitioner = Partitioner::Murmur2;
const KEYS: i64 = 12;

pub(super) fn broker() -> TestBroker {
    TestBroker::with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.min.session.timeout.ms", "100"),
        ("log.retention.ms", "-1"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ])
}

impl Node {
    pub(super) fn produce(
        &self,
        topic: &str,
        partitioner: Partitioner,
        records: &[(impl AsRef<[u8]>, impl AsRef<[u8]>)],
    ) {
        self.block_on(async {
            let producer = Producer::new(
                &self.cluster,
                producer::Config {
                    partitioner,
                    ..producer::Config::default()
                },
            );

            for (key, value) in records {
                let key = Some(key.as_ref());
                let value = Some(value.as_ref());
                let record = producer::Record {
                    topic,
                    partition: None,
                    timestamp: None,
                    key,
                    value,
                    headers: &[],
                };
                producer.send(record).await.unwrap();
            }
            producer.flush().await.unwrap();
        });
    }

    /// Returns the names of a query's internal topics, without its application id.
    pub(super) fn internal_topics(&self, query: &str) -> Vec<String> {
        let topics =
            self.block_on(async { Admin::new(&self.cluster).list_topics().await.unwrap() });
        let prefix = format!("_confluent-ksql-default_query_{query}-");
        let mut names: Vec<String> = topics
            .iter()
            .filter_map(|it| Some(it.name.strip_prefix(&prefix)?.to_owned()))
            .collect();
        names.sort();
        names
    }

    pub(super) fn await_count(&self, query: &str, count: i64) {
        testkit::eventually(query, || {
            (self.rows(query).len() as i64 == count).then_some(())
        });
    }

    /// Writes a row for each key.
    pub(super) fn fill(&self, topic: &str, partitioner: Partitioner) {
        let records: Vec<_> = (0..KEYS)
            .map(|key| (format!("key-{key}"), format!("{{\"n\":{key}}}")))
            .collect();
        self.produce(topic, partitioner, &records);
    }
}

fn create(node: &Node, stream_partitions: i32, table_partitions: i32) {
    node.must(&format!(
        "CREATE STREAM s (k STRING KEY, n INT) WITH (kafka_topic='s', partitions={stream_partitions}, value_format='JSON');
        CREATE TABLE t (k STRING PRIMARY KEY, n INT) WITH (kafka_topic='t', partitions={table_partitions}, value_format='JSON');"
    ));
}

const JOIN: &str =
    "CREATE STREAM j AS SELECT s.k, s.n AS a, t.n AS b FROM s LEFT JOIN t ON s.k = t.k;";
const MATCHES: &str = "SELECT * FROM j WHERE a = b;";

#[test]
fn a_join_finds_all_rows_whoever_has_written_them() {
    let table = "KafkaTopic_Right-Source-ByKey-repartition";
    let stream = "KafkaTopic_Left-Source-ByKey-repartition";
    for (partitions, (left, right), repartitions) in [
        (3, (JAVA, JAVA), &[][..]),
        (3, (JAVA, KCAT), &[table]),
        (3, (KCAT, KCAT), &[stream, table]),
        (2, (JAVA, JAVA), &[table]),
    ] {
        let broker = broker();
        let node = Node::start(&broker);
        create(&node, 3, partitions);
        node.fill("t", right);
        node.fill("s", left);
        node.must(JOIN);
        node.await_count(MATCHES, KEYS);
        let mut topics = node.internal_topics("CSAS_J_2");
        topics.retain(|topic| topic != "KafkaTopic_Right-Reduce-changelog");
        assert_eq!(topics, repartitions);
    }
}

#[test]
fn a_running_count_keeps_its_state_when_another_partitioner_appears() {
    let broker = broker();
    let node = Node::start(&broker);
    create(&node, 3, 3);
    node.must("CREATE TABLE c AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;");
    node.fill("s", JAVA);
    node.await_count("SELECT * FROM c WHERE n = 1;", KEYS);
    node.fill("s", KCAT);
    node.await_count("SELECT * FROM c WHERE n = 2;", KEYS);
    node.await_rows("SELECT n FROM c WHERE k = 'key-5';", &[row([2_i64.into()])]);
}

#[test]
fn unused_columns_are_checked_and_stay_in_a_repartition_topic() {
    for (partitioner, is_moved) in [(JAVA, false), (KCAT, true)] {
        let broker = broker();
        let node = Node::start(&broker);
        node.must(
            "CREATE STREAM s (k STRING KEY, n INT, note STRING) WITH (kafka_topic='s', partitions=3, value_format='JSON');",
        );

        let values = [r#"{"n":true,"note":"bad"}"#, r#"{"n":1,"note":"kept"}"#];
        let records = values
            .iter()
            .flat_map(|value| (0..KEYS).map(move |key| (format!("key-{key}"), value)));
        node.produce("s", partitioner, &records.collect::<Vec<_>>());
        node.must("CREATE TABLE c AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;");
        node.await_count("SELECT * FROM c WHERE n = 1;", KEYS);

        let topics = node.internal_topics("CTAS_C_1");
        let moved = topics.iter().find(|topic| topic.ends_with("-repartition"));
        assert_eq!(moved.is_some(), is_moved, "{topics:?}");
        if let Some(topic) = moved {
            let topic = format!("_confluent-ksql-default_query_CTAS_C_1-{topic}");
            node.must(&format!(
                "CREATE STREAM m (note STRING) WITH (kafka_topic='{topic}', value_format='JSON');"
            ));
            node.await_count("SELECT * FROM m WHERE note = 'kept';", KEYS);
        }
    }
}

#[test]
fn keys_of_different_formats_are_joined() {
    let broker = broker();
    let node = Node::start(&broker);
    create(&node, 3, 3);
    node.must(
        "CREATE TABLE u (k STRING PRIMARY KEY, n INT) WITH (kafka_topic='u', partitions=3, format='JSON');",
    );

    let records: Vec<_> = (0..KEYS)
        .map(|key| (format!("\"key-{key}\""), format!("{{\"n\":{key}}}")))
        .collect();
    node.produce("u", JAVA, &records);
    node.fill("s", JAVA);
    node.must(&JOIN.replace("JOIN t", "JOIN u t"));
    node.await_count(MATCHES, KEYS);

    let topics = [
        "RightSourceKeyed-Materialize-changelog",
        "RightSourceKeyed-SelectKey-repartition",
    ];
    assert_eq!(node.internal_topics("CSAS_J_3"), topics);
}

#[test]
fn queries_keep_their_state_when_a_source_gets_more_partitions() {
    let broker = broker();
    let node = Node::start(&broker);
    create(&node, 2, 2);
    node.fill("t", JAVA);
    node.fill("s", JAVA);
    node.must(&format!(
        "{JOIN} CREATE TABLE by_key AS SELECT k, COUNT(*) AS c FROM s GROUP BY k;
        CREATE TABLE by_value AS SELECT n, COUNT(*) AS c FROM s GROUP BY n;"
    ));

    let check = |times: i64| {
        node.await_count(MATCHES, times * KEYS);
        for table in ["by_key", "by_value"] {
            node.await_count(&format!("SELECT * FROM {table} WHERE c = {times};"), KEYS);
        }
    };
    check(1);
    node.block_on(async {
        let more = client::admin::NewPartitions {
            topic: "s".to_owned(),
            total: 5,
            assignment: None,
        };
        Admin::new(&node.cluster)
            .create_partitions(&[more], false)
            .await
            .only()
            .unwrap();
    });

    let partitions = || {
        node.block_on(kafka::partitions_of(&node.cluster, "s"))
            .unwrap()
            .1
            .len()
    };
    testkit::eventually("the new partitions", || (partitions() == 5).then_some(()));
    node.fill("s", JAVA);
    check(2);
}

#[test]
fn a_join_finds_a_misplaced_row_far_back_in_a_table() {
    let broker = broker();
    let node = Node::start(&broker);
    create(&node, 2, 2);
    let other = 1 - i32::try_from(client::partition_for_key(b"stray", 2)).unwrap();
    let record = |partition, time, key: String| (partition, time, key, r#"{"n":1}"#.to_owned());
    node.write("t", [record(Some(other), 1, "stray".to_owned())]);
    node.write(
        "t",
        (0..200).map(|key| record(None, 2, format!("key-{key}"))),
    );
    node.write("s", [record(None, 3, "stray".to_owned())]);
    node.must(JOIN);
    node.await_count(MATCHES, 1);
}

#[test]
fn all_servers_repartition_a_table_for_one_misplaced_row() {
    let broker = broker();
    let nodes =
        [(); 2].map(|()| Node::with(broker.address(), &["heartbeat.interval.ms=100"], None));
    create(&nodes[0], 2, 2);
    nodes[0].must(JOIN);

    let await_both = |what: &str, is_ready: &dyn Fn(&Instance) -> bool| {
        let is_ready = |node: &Node| {
            node.server
                .components
                .queries
                .instances()
                .iter()
                .any(|instance| is_ready(instance))
        };
        testkit::eventually(what, || nodes.iter().all(is_ready).then_some(()));
    };
    await_both("a task on each server", &|instance| {
        !instance.handle.active_tasks().is_empty()
    });

    let other = 1 - i32::try_from(client::partition_for_key(b"key-0", 2)).unwrap();
    nodes[0].write(
        "t",
        [(Some(other), 1, "key-0".to_owned(), r#"{"n":0}"#.to_owned())],
    );
    await_both("the repartition topic", &|instance| {
        instance
            .notices
            .iter()
            .any(|it| it.contains("`t` is repartitioned"))
    });
    nodes[0].fill("s", JAVA);
    nodes[1].await_count("SELECT * FROM j;", KEYS);
    assert_eq!(nodes[1].rows(MATCHES).len(), 1);
}
