//! Queries and commands in transactions, and topics that have markers and aborted records.
use super::{
    broker::{Node, quick_broker as broker},
    *,
};
use client::{
    Admin, Producer,
    admin::{IsolationLevel, TransactionFilter},
    consumer, producer,
    protocol::ApiKey,
};
use ksql::state::KsqlEngine;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use testkit::{Fate, Proxy};

const COUNTS: &str = "CREATE TABLE counts AS SELECT id, COUNT(*) AS n FROM orders GROUP BY id;";

impl Node {
    fn guarantee_of(&self, name: &str) -> Option<String> {
        let engine = self.server.components.engine.current();
        let (id, _) = engine
            .ksql()
            .queries()
            .find(|(_, query)| query.plan.sink == name)
            .unwrap();
        find_setting(&engine.settings_of(id), "processing.guarantee").map(str::to_owned)
    }

    /// Counts the records of a topic, also those that are not committed.
    fn written(&self, topic: &str) -> usize {
        self.block_on(async {
            let config = consumer::Config {
                isolation: IsolationLevel::ReadUncommitted,
                ..consumer::Config::default()
            };
            let mut replay = client::Replay::open(&self.cluster, [topic], config)
                .await
                .unwrap();
            let mut count = 0;
            replay.catch_up(|_| count += 1).await.unwrap();
            count
        })
    }

    /// Returns the transactional ids of queries.
    fn transactional_ids(&self) -> Vec<String> {
        let listed = self.block_on(async {
            Admin::new(&self.cluster)
                .list_transactions(&TransactionFilter::default())
                .await
        });
        let ids = listed
            .unwrap()
            .found
            .into_iter()
            .map(|listing| listing.transactional_id);
        ids.filter(|id| id != "default_").collect()
    }
}

#[test]
fn totals_are_right_after_a_crash_in_a_transaction() {
    let broker = broker();
    let settings = ["commit.interval.ms=300000", "cache.max.bytes.buffering=0"];
    let node = Node::with(broker.address(), &settings, None);
    node.must(&format!(
        "{ORDERS} {COUNTS} {}",
        "INSERT INTO orders VALUES (1, 'Bern', 1);".repeat(3)
    ));
    testkit::eventually("three counts", || {
        (node.written("COUNTS") >= 3).then_some(())
    });
    let ids = node.transactional_ids();
    drop(node);
    let node = Node::with(broker.address(), &settings[1..], None);
    // This does what the timeout of the transaction would.
    node.block_on(async {
        Admin::new(&node.cluster)
            .fence_producers(&ids)
            .await
            .all::<Vec<_>>()
            .unwrap()
    });
    node.must("INSERT INTO orders VALUES (1, 'Bern', 1);");
    node.must(
        "CREATE STREAM changes (id INT KEY, n BIGINT) WITH (kafka_topic='COUNTS', value_format='JSON');",
    );
    node.await_rows(
        "SELECT n FROM changes;",
        &[1_i64, 2, 3, 4].map(|count| row([count.into()])),
    );
    assert_eq!(
        node.rows("SELECT n FROM counts WHERE id = 1;"),
        [row([4_i64.into()])]
    );

    // Each transaction of an idle query would write to its coordinator's log.
    testkit::eventually("five commit intervals without a transaction", || {
        let before = node.written("__transaction_state");
        std::thread::sleep(Duration::from_millis(500));
        (node.written("__transaction_state") == before).then_some(())
    });
}

#[test]
fn new_queries_are_exactly_once_unless_a_setting_says_otherwise() {
    let broker = broker();
    let node = Node::start(&broker);
    let counts = |name: &str| COUNTS.replace("counts", name);
    node.must(&format!(
        "{ORDERS} {COUNTS} CREATE STREAM copy AS SELECT * FROM orders;"
    ));
    node.must(&format!(
        "SET 'processing.guarantee'='at_least_once'; {}",
        counts("chosen")
    ));
    node.must(&format!("SET 'producer.acks'='1'; {}", counts("fast")));
    node.must(&counts("fast").replace("CREATE", "CREATE OR REPLACE"));
    node.must(&COUNTS.replace("CREATE", "CREATE OR REPLACE"));
    node.must("SET 'processing.guarantee'='exactly_once_v2'; CREATE STREAM exact AS SELECT * FROM orders;");

    let exactly_once = Some("exactly_once_v2");
    let at_least_once = Some("at_least_once");
    for (name, expected) in [
        ("COUNTS", exactly_once),
        ("COPY", exactly_once),
        ("CHOSEN", at_least_once),
        ("FAST", None),
        ("EXACT", exactly_once),
    ] {
        assert_eq!(node.guarantee_of(name).as_deref(), expected, "{name}");
    }

    assert!(
        node.server
            .components
            .engine
            .current()
            .ksql()
            .queries()
            .any(|(id, _)| id == "CSAS_COPY_2"),
        "markers count in the ids of queries"
    );
    drop(node);

    let node = Node::with(
        broker.address(),
        &["ksql.streams.processing.guarantee=at_least_once"],
        None,
    );
    node.must(&counts("later"));
    assert_eq!(node.guarantee_of("LATER").as_deref(), at_least_once);
    assert_eq!(node.guarantee_of("COUNTS").as_deref(), exactly_once);
}

#[test]
fn a_headless_query_keeps_the_guarantee_of_its_first_start() {
    let broker = broker();
    broker.connect().create(
        "_confluent-ksql-default_query_CTAS_OLD_2-Aggregate-changelog",
        1,
    );
    let statements = format!("{ORDERS} {COUNTS} {}", COUNTS.replace("counts", "old"));
    for _ in 0..2 {
        let node = Node::with(broker.address(), &[], Some(&statements));
        assert_eq!(
            node.guarantee_of("COUNTS").as_deref(),
            Some("exactly_once_v2")
        );
        assert_eq!(node.guarantee_of("OLD"), None);
    }
}

#[test]
fn no_query_reads_aborted_records() {
    let broker = broker();
    let node = Node::start(&broker);
    node.must(ORDERS);
    node.block_on(async {
        let config = producer::Config {
            transactional_id: Some("a".to_owned()),
            ..producer::Config::default()
        };
        let mut producer = Producer::new(&node.cluster, config)
            .init_transactions()
            .await
            .unwrap();

        for city in ["aborted", "Bern", "aborted"] {
            let transaction = producer.begin().await.unwrap();
            let value = json!({ "city": city }).to_string();
            let key = Some(&[0, 0, 0, 1][..]);
            let value = Some(value.as_bytes());
            let record = producer::Record {
                topic: "orders",
                key,
                value,
                ..<_>::default()
            };
            transaction
                .send(record)
                .await
                .unwrap()
                .wait()
                .await
                .unwrap();
            if city == "Bern" {
                transaction.commit().await
            } else {
                transaction.abort().await
            }
            .unwrap();
        }
    });
    node.must(
        "CREATE STREAM copy AS SELECT * FROM orders;
        CREATE SOURCE TABLE latest (id INT PRIMARY KEY, city STRING) WITH (kafka_topic='orders', value_format='JSON');",
    );

    for source in ["orders", "copy", "latest"] {
        node.await_rows(
            &format!("SELECT city FROM {source};"),
            &[row(["Bern".into()])],
        );
    }

    node.block_on(async {
        let mut pushed = node
            .server
            .ask("SELECT city FROM orders EMIT CHANGES;")
            .await;
        let mut printed = node.server.ask("PRINT 'orders' FROM BEGINNING;").await;
        node.server
            .must("INSERT INTO orders VALUES (1, 'Thun', 1);")
            .await;
        for city in ["Bern", "Thun"] {
            for rows in [&mut pushed, &mut printed] {
                let item = format!("{:?}", rows.items.recv().await.unwrap());
                assert!(item.contains(city), "{item}");
            }
        }
    });
}

#[test]
fn of_two_servers_that_create_the_same_stream_one_is_refused() {
    let broker = broker();
    let nodes = [Node::start(&broker), Node::start(&broker)];
    nodes[0].must(ORDERS);
    for number in 0..3 {
        let create = ORDERS.replacen("orders", &format!("s{number}"), 1);
        let results = std::thread::scope(|scope| {
            nodes
                .each_ref()
                .map(|node| scope.spawn(|| node.execute(&create)))
                .map(|thread| thread.join().unwrap())
        });
        let failures: Vec<_> = results
            .iter()
            .filter_map(|result| result.as_ref().err())
            .collect();
        assert!(
            matches!(failures[..], [one] if one.message.contains("already exists")),
            "{results:?}"
        );
    }

    assert!(nodes.iter().all(|node| {
        node.server
            .components
            .engine
            .current()
            .ksql()
            .broken()
            .next()
            .is_none()
    }));
}

#[test]
fn a_command_whose_commit_is_fenced_after_it_succeeded_is_written_once() {
    let broker = broker();
    let proxy = Proxy::start(broker.address());
    let has_committed = Arc::new(AtomicBool::new(false));
    let node = Node::with(proxy.address(), &[], None);
    let direct = Node::start(&broker);
    let seen = Arc::clone(&has_committed);
    proxy.set_rule(move |exchange| match exchange.key {
        ApiKey::EndTxn if !seen.swap(true, SeqCst) => Fate::LoseAnswer,
        ApiKey::EndTxn => Fate::LoseRequest,
        _ => Fate::Pass,
    });
    std::thread::scope(|scope| {
        let created = scope.spawn(|| node.must(ORDERS));
        testkit::eventually("the stream", || {
            direct.server.has_source("ORDERS").then_some(())
        });
        direct.must("CREATE TYPE name AS STRING;");
        proxy.behave();
        created.join().unwrap();
    });

    let config = consumer::Config {
        isolation: IsolationLevel::ReadCommitted,
        ..consumer::Config::default()
    };
    let mut commands = 0;
    direct.block_on(async {
        let replay = client::Replay::open(
            &direct.cluster,
            ["_confluent-ksql-default__command_topic"],
            config,
        )
        .await;
        replay.unwrap().catch_up(|_| commands += 1).await.unwrap();
    });
    assert_eq!(commands, 2);
}

/// A cluster in memory that has no transactions.
#[derive(Debug)]
struct WithoutTransactions(MemoryCluster);

impl Cluster for WithoutTransactions {
    fn has_transactions(&self) -> BoxFuture<'_, Result<bool, ClusterError>> {
        Box::pin(async { Ok(false) })
    }

    fn id(&self) -> BoxFuture<'_, Option<String>> {
        self.0.id()
    }

    fn topics(&self) -> BoxFuture<'_, Result<Topics, ClusterError>> {
        self.0.topics()
    }

    fn create_topic<'a>(&'a self, topic: &'a NewTopic) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.0.create_topic(topic)
    }

    fn delete_topic<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.0.delete_topic(name)
    }

    fn write(&self, record: Insertion) -> BoxFuture<'_, Result<Option<i64>, ClusterError>> {
        self.0.write(record)
    }

    fn read(&self, topics: Vec<String>, from: StartAt) -> Reader {
        self.0.read(topics, from)
    }

    fn replay<'a>(
        &'a self,
        topic: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Replay>, ClusterError>> {
        self.0.replay(topic)
    }
}

#[tokio::test]
async fn exactly_once_needs_a_cluster_with_transactions() {
    let memory = MemoryCluster::new(host());
    let cluster = Arc::new(WithoutTransactions(memory.clone()));
    let server = Server::start(Parts {
        cluster,
        ..parts(&memory)
    })
    .await
    .unwrap();
    server.must(&format!("{ORDERS} {COUNTS}")).await;
    assert_eq!(
        find_setting(
            &server
                .components
                .engine
                .current()
                .settings_of("CTAS_COUNTS_1"),
            "processing.guarantee"
        ),
        None
    );

    let statements =
        "SET 'processing.guarantee'='exactly_once_v2'; CREATE STREAM copy AS SELECT * FROM orders;";
    let failure = server
        .execute(statements, &mut Session::default())
        .await
        .unwrap_err();
    assert!(
        failure
            .message
            .contains("this Kafka cluster has no transactions"),
        "{}",
        failure.message
    );
    assert_eq!(
        failure.statement.as_deref(),
        Some("CREATE STREAM copy AS SELECT * FROM orders;")
    );
    assert!(!server.has_source("COPY"));
}
