//! Servers of a real broker.
use super::*;
use std::sync::mpsc;
use testkit::{Fate, Proxy, TestBroker};
use tokio::runtime::Runtime;

/// A server on a runtime of its own. Dropping it is like `kill -9`.
pub(super) struct Node {
    pub(super) server: Server,
    pub(super) cluster: client::Cluster,
    runtime: Option<Runtime>,
    log: Arc<Mutex<Vec<String>>>,
    _state: tempfile::TempDir,
}

/// A broker whose groups form at once, and which keeps records of any age.
pub(super) fn quick_broker() -> TestBroker {
    TestBroker::with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.min.session.timeout.ms", "100"),
        ("log.retention.ms", "-1"),
        ("offsets.topic.num.partitions", "2"),
        ("transaction.state.log.num.partitions", "2"),
    ])
}

impl Node {
    pub(super) fn start(broker: &TestBroker) -> Self {
        Self::with(broker.address(), &[], None)
    }

    /// With statements, the server is headless.
    pub(super) fn with(
        broker: std::net::SocketAddr,
        more: &[&str],
        statements: Option<&str>,
    ) -> Self {
        Self::open(broker, more, statements, None)
    }

    pub(super) fn with_registry(broker: &TestBroker, registry: Arc<dyn Registry>) -> Self {
        Self::open(broker.address(), &[], None, Some(registry))
    }

    /// Returns a server that the others can reach.
    pub(super) fn serving(broker: &TestBroker, more: &[&str]) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = format!("listeners=http://{}", listener.local_addr().unwrap());
        let node = Self::with(broker.address(), &[more, &[&address]].concat(), None);
        let server = node.server.clone();
        node.runtime.as_ref().unwrap().spawn(async {
            crate::rest::serve(server, listener.try_into().unwrap(), std::future::pending()).await
        });
        node
    }

    fn open(
        broker: std::net::SocketAddr,
        more: &[&str],
        statements: Option<&str>,
        registry: Option<Arc<dyn Registry>>,
    ) -> Self {
        let runtime = Runtime::new().unwrap();
        let state = tempfile::tempdir().unwrap();
        let directory = format!("ksql.streams.state.dir={}", state.path().display());
        let settings = [
            "ksql.streams.commit.interval.ms=100",
            "ksql.streams.session.timeout.ms=1000",
            &directory,
        ];
        let settings = settings
            .iter()
            .chain(more)
            .filter_map(|setting| setting.split_once('='));
        let log = Arc::<Mutex<Vec<String>>>::default();
        let entries = Arc::clone(&log);
        let take = Box::new(move |entry: LogEntry| entries.lock().push(entry.message));
        let settings = settings
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        let (server, cluster) = runtime.block_on(async {
            let client = client::Cluster::connect(broker.to_string()).await.unwrap();
            let host = Arc::new(Host {
                log: take,
                registry,
                ..Host::of_this_machine()
            });
            let queries = Arc::new(Applications::new(
                client.clone(),
                "default_",
                Arc::clone(&host),
            ));
            let parts = Parts {
                cluster: Arc::new(KafkaCluster::new(client.clone())),
                queries,
                host,
                settings,
            };
            (
                Server::start_with(parts, statements, drop).await.unwrap(),
                client,
            )
        });
        Self {
            server,
            cluster,
            runtime: Some(runtime),
            log,
            _state: state,
        }
    }

    pub(super) fn kill(self) {
        drop(self);
    }

    /// The entries of the processing log so far.
    pub(super) fn logged(&self) -> Vec<String> {
        self.log.lock().clone()
    }

    /// Writes records: partition, time, key and value.
    pub(super) fn write(
        &self,
        topic: &str,
        records: impl IntoIterator<Item = (Option<i32>, i64, String, String)>,
    ) {
        self.block_on(async {
            let producer =
                client::Producer::new(&self.cluster, client::producer::Config::default());
            let mut deliveries = Vec::new();
            for (partition, time, key, value) in records {
                let key = Some(key.as_bytes());
                let value = Some(value.as_bytes());
                let record = client::producer::Record {
                    topic,
                    partition,
                    timestamp: Some(time),
                    key,
                    value,
                    headers: &[],
                };
                deliveries.push(producer.send(record).await.unwrap());
            }

            for delivery in deliveries {
                delivery.wait().await.unwrap();
            }
        });
    }

    pub(super) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.as_ref().unwrap().block_on(work)
    }

    pub(super) fn must(&self, statements: &str) {
        self.block_on(self.server.must(statements));
    }

    pub(super) fn execute(&self, statements: &str) -> Result<Vec<Value>, Failure> {
        let executed = async {
            self.server
                .execute(statements, &mut Session::default())
                .await
        };
        self.block_on(executed)
    }

    pub(super) fn rows(&self, query: &str) -> Vec<Vec<Data>> {
        self.block_on(self.server.rows(query))
    }

    pub(super) fn await_rows(&self, query: &str, expected: &[Vec<Data>]) {
        testkit::eventually(query, || (self.rows(query) == expected).then_some(()));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[test]
fn windows_of_old_events_outlive_the_retention_of_brokers() {
    let broker = TestBroker::with(&[
        (
            "transaction.abort.timed.out.transaction.cleanup.interval.ms",
            "100",
        ),
        ("log.initial.task.delay.ms", "100"),
        ("log.retention.check.interval.ms", "100"),
        ("group.min.session.timeout.ms", "100"),
    ]);

    let node = Node::start(&broker);
    node.must(
        "CREATE STREAM events (k INT, happened BIGINT)
            WITH (kafka_topic='events', partitions=1, value_format='JSON', timestamp='happened');
        CREATE TABLE per_hour AS SELECT k, COUNT(*) AS n FROM events WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY k;
        CREATE STREAM gone (k INT) WITH (kafka_topic='gone', partitions=1, value_format='JSON');
        INSERT INTO events VALUES (1, 1600000000000);",
    );

    let has = |node: &Node, count: i64| {
        node.await_rows("SELECT n FROM per_hour;", &[row([count.into()])]);
    };
    has(&node, 1);

    // When the broker has removed this record, it has looked at the others, too.
    node.must("INSERT INTO gone (k, ROWTIME) VALUES (1, 1600000000000);");
    node.await_rows("SELECT * FROM gone;", &[]);
    assert_eq!(node.rows("SELECT n FROM per_hour;"), [row([1_i64.into()])]);
    drop(node);

    let node = Node::start(&broker);
    node.must("INSERT INTO events VALUES (1, 1600000000001);");
    has(&node, 2);
}

#[test]
fn without_a_cache_every_change_of_a_table_is_written() {
    let broker = TestBroker::with(&[("group.min.session.timeout.ms", "100")]);
    let node = Node::start(&broker);
    node.must(ORDERS);
    node.must(&"INSERT INTO orders VALUES (1, 'Bern', 1);".repeat(3));
    node.must(
        "SET 'cache.max.bytes.buffering'='0';
        CREATE TABLE counts AS SELECT id, COUNT(*) AS n FROM orders GROUP BY id;
        CREATE STREAM changes (id INT KEY, n BIGINT) WITH (kafka_topic='COUNTS', value_format='JSON');",
    );
    node.await_rows(
        "SELECT n FROM changes;",
        &[1_i64, 2, 3].map(|count| row([count.into()])),
    );
}

#[test]
fn a_query_that_starts_at_the_latest_offset_joins_old_rows_and_loses_nothing_in_a_pause() {
    let broker = TestBroker::with(&[("group.min.session.timeout.ms", "100")]);
    let node = Node::start(&broker);
    node.must(
        "CREATE STREAM visits (id INT KEY, page STRING) WITH (kafka_topic='visits', partitions=1, value_format='JSON');
        CREATE TABLE users (id INT PRIMARY KEY, name STRING) WITH (kafka_topic='users', partitions=1, value_format='JSON');
        INSERT INTO users VALUES (1, 'Ada');
        INSERT INTO visits VALUES (1, 'past');
        SET 'auto.offset.reset'='latest';
        CREATE STREAM named AS SELECT v.id, page, name FROM visits v JOIN users u ON v.id = u.id;",
    );

    let runtime = node.runtime.as_ref().unwrap();
    let cluster = runtime
        .block_on(client::Cluster::connect(broker.address().to_string()))
        .unwrap();
    let admin = runtime.block_on(async { client::Admin::new(&cluster) });
    let group = "_confluent-ksql-default_query_CSAS_NAMED_2";
    let offsets = [client::admin::OffsetsOf {
        group: group.to_owned(),
        partitions: None,
    }];
    testkit::eventually("the committed start", || {
        let found = runtime
            .block_on(admin.list_group_offsets(&offsets, false))
            .only()
            .ok()?;
        found
            .committed
            .iter()
            .any(|(at, start)| &*at.topic == "visits" && start.offset == 1)
            .then_some(())
    });
    node.must("PAUSE ALL; INSERT INTO visits VALUES (1, 'paused'); RESUME ALL;");
    node.await_rows(
        "SELECT page, name FROM named;",
        &[row(["paused".into(), "Ada".into()])],
    );
}

#[test]
fn servers_wait_for_the_brokers_that_their_topics_need() {
    let quorum = format!("127.0.0.1:{}", testkit::free_port());
    let start = |id, role, listeners| {
        TestBroker::with(&[
            ("node.id", id),
            ("process.roles", role),
            ("listeners", listeners),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.bootstrap.servers", &quorum),
            ("broker.heartbeat.interval.ms", "200"),
            ("transaction.state.log.num.partitions", "1"),
        ])
    };

    let listener = format!("CONTROLLER://{quorum}");
    let _controller = start("9", "controller", &listener);
    let first = start("1", "broker", "PLAINTEXT://127.0.0.1:0");
    let replicated =
        "CREATE STREAM a (n INT) WITH (kafka_topic='a', partitions=1, replicas=2, format='JSON');";
    let with_state =
        format!("{ORDERS} CREATE TABLE t AS SELECT id, COUNT(*) AS n FROM orders GROUP BY id;");

    // Each server with the number of requests after which it has been refused at least once.
    let servers = [
        (None, 2),
        (Some(replicated.to_owned()), 2),
        (Some(with_state), 6),
    ]
    .map(|(statements, requests)| {
        let proxy = Proxy::start(first.address());
        let (sender, attempts) = mpsc::channel();
        proxy.set_rule(move |exchange| {
            if exchange.key == client::protocol::ApiKey::CreateTopics {
                let _ = sender.send(());
            }
            Fate::Pass
        });

        let address = proxy.address();
        let server = std::thread::spawn(move || {
            Node::with(
                address,
                &["ksql.internal.topic.replicas=2"],
                statements.as_deref(),
            )
        });
        (0..requests).for_each(|_| attempts.recv_timeout(testkit::TIMEOUT).unwrap());
        assert!(!server.is_finished());
        (server, proxy)
    });

    let _second = start("2", "broker", "PLAINTEXT://127.0.0.1:0");
    for (server, _proxy) in servers {
        server.join().unwrap().must("SHOW STREAMS;");
    }
}

#[test]
fn groups_without_an_aggregate_are_stored_and_queried() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(ORDERS);
    node.must("CREATE TABLE t AS SELECT city, UCASE(city) AS name FROM orders GROUP BY city;");
    node.must("INSERT INTO orders VALUES (1, 'Bern', 1), (2, 'Chur', 1), (3, 'Bern', 1);");
    node.await_rows(
        "SELECT name FROM t ORDER BY name;",
        &[row(["BERN".into()]), row(["CHUR".into()])],
    );
    let distinct = "SELECT COUNT(*) FROM (SELECT city FROM orders GROUP BY city) AS cities;";
    assert_eq!(node.rows(distinct), [row([2_i64.into()])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reader_of_a_new_topic_waits_only_until_the_brokers_know_it() {
    let broker = tokio::task::spawn_blocking(quick_broker).await.unwrap();
    let cluster = KafkaCluster::new(
        client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap(),
    );
    let mut reader = cluster.read_new_topic("new".to_owned());

    for mut failing in [
        cluster.read(vec!["new".to_owned()], StartAt::Beginning),
        cluster.read_new_topic("bad name".to_owned()),
    ] {
        assert!(
            timeout(Duration::from_secs(50), failing.recv())
                .await
                .unwrap()
                .unwrap()
                .is_err()
        );
    }

    let topic = NewTopic {
        name: "new".to_owned(),
        partitions: 1,
        replicas: None,
        configs: [].into(),
    };
    cluster.create_topic(&topic).await.unwrap();
    assert!(matches!(reader.recv().await, Some(Ok(Read::End))));
}
