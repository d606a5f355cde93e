//! Bad records, outages of the schema registry, and what people see of them.
use super::{
    agreement::{EARLIEST, create},
    broker::{Node, quick_broker},
    *,
};
use ksql::{
    planner::KsqlPlanner,
    state::{KsqlEngine, new_engine},
};
use schema::registry::{Definition, Version};
use sql_catalog::engine::Engine;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

/// A registry that fails when it is told to.
#[derive(Debug, Default)]
struct Flaky {
    inner: Memory,
    error: Mutex<Option<schema::Error>>,
    refused: AtomicUsize,
    last_thread: Mutex<Option<String>>,
}

impl Flaky {
    fn inner(&self) -> Result<&Memory, schema::Error> {
        *self.last_thread.lock() = std::thread::current().name().map(str::to_owned);
        let error = self.error.lock().clone();
        self.refused.fetch_add(error.iter().count(), SeqCst);
        error.map_or(Ok(&self.inner), Err)
    }

    fn fail(&self, error: Option<schema::Error>) {
        *self.error.lock() = error;
    }
}

impl Registry for Flaky {
    fn schema(&self, id: i32) -> Result<Arc<Definition>, schema::Error> {
        self.inner()?.schema(id)
    }

    fn latest(&self, subject: &str) -> Result<Version, schema::Error> {
        self.inner()?.latest(subject)
    }

    fn version(&self, subject: &str, version: i32) -> Result<Version, schema::Error> {
        self.inner()?.version(subject, version)
    }

    fn register(&self, subject: &str, definition: &Definition) -> Result<i32, schema::Error> {
        if (subject.starts_with('_') || subject.starts_with("strict"))
            && self
                .inner
                .latest(subject)
                .is_ok_and(|it| *it.definition != *definition)
        {
            return Err(schema::Error::Refused {
                code: 409,
                message: "incompatible".to_owned(),
            });
        }
        self.inner()?.register(subject, definition)
    }

    fn lookup(&self, subject: &str, definition: &Definition) -> Result<i32, schema::Error> {
        self.inner()?.lookup(subject, definition)
    }
}

impl Node {
    /// Waits until the only query is in a state, and returns its reason.
    fn await_state(&self, state: &str) -> String {
        testkit::eventually(state, || {
            let query = self.execute("SHOW QUERIES;").unwrap()[0]["queries"][0].clone();
            (query["state"] == state)
                .then(|| query["reason"].as_str().unwrap_or_default().to_owned())
        })
    }
}

#[test]
fn queries_wait_for_the_registry_and_lose_nothing() {
    let broker = quick_broker();
    let registry = Arc::new(Flaky::default());
    let node = Node::with_registry(&broker, registry.clone());
    node.must(
        "CREATE STREAM events (ms BIGINT) WITH (kafka_topic='events', partitions=3, value_format='AVRO', timestamp='ms');
        INSERT INTO events VALUES (1), (2), (3); CREATE STREAM copy AS SELECT * FROM events; PAUSE ALL;",
    );
    node.block_on(node.server.stop_queries());
    drop(node);
    let node = Node::with_registry(&broker, registry.clone());
    node.must("INSERT INTO events VALUES (4), (5);");
    registry.fail(Some(schema::Error::Refused {
        code: 401,
        message: "Unauthorized".to_owned(),
    }));
    let mut push = node.push("SELECT ROWTIME FROM events", EARLIEST);
    testkit::eventually("a push query that waits", || {
        (registry.refused.load(SeqCst) > 1).then_some(())
    });
    node.must("RESUME ALL;");
    assert!(
        node.await_state("ERROR")
            .contains("waiting for the schema registry")
    );
    registry.fail(None);
    assert_eq!(push.take(5), ["1", "2", "3", "4", "5"]);
    node.await_pull("SELECT ROWTIME FROM copy;", &["1", "2", "3", "4", "5"]);
    node.await_state("RUNNING");

    // A stop during an outage commits nothing that was not read.
    node.must("PAUSE ALL;");
    node.block_on(node.server.stop_queries());
    node.must("INSERT INTO events VALUES (6);");
    drop(node);
    registry.fail(Some(schema::Error::Unreachable {
        url: "registry".to_owned(),
        reason: "responds with 503".to_owned(),
    }));
    let node = Node::with_registry(&broker, registry.clone());
    node.must("RESUME ALL;");
    node.await_state("ERROR");
    node.block_on(node.server.stop_queries());
    assert_eq!(node.logged(), [""; 0]);
    drop(node);
    registry.fail(None);
    let node = Node::with_registry(&broker, registry);
    node.await_pull("SELECT ROWTIME FROM copy;", &["1", "2", "3", "4", "5", "6"]);
}

#[test]
fn rows_that_fail_are_in_the_processing_log_and_are_counted() {
    let broker = quick_broker();
    let node = Node::with(
        broker.address(),
        &["ksql.logging.processing.rows.include=true"],
        None,
    );
    node.must(&create("STREAM numbers", "k STRING KEY, n INT", 2));
    let values = [r#"{"n":5}"#, "oops", r#"{"n":0}"#];
    node.write(
        "numbers",
        values.map(|value| (Some(1), 1, "k".to_owned(), value.to_owned())),
    );
    node.must("CREATE STREAM tenths AS SELECT k, 10 / n AS part FROM numbers;");
    node.await_pull("SELECT part FROM tenths;", &["2", "null"]);
    node.await_pull(
        "SELECT logger, message->type, message->deserializationError->recordB64, message->deserializationError->`topic`
        FROM ksql_processing_log;",
        &[
            "processing.CSAS_TENTHS_1.deserializationError 0 b29wcw== numbers",
            "processing.CSAS_TENTHS_1.recordProcessingError 1 null null",
        ],
    );
    assert!(
        node.logged()[0].starts_with("query CSAS_TENTHS_1: "),
        "{:?}",
        node.logged()
    );
    assert!(
        node.logged()
            .concat()
            .contains("(topic numbers, partition 1, offset 1)"),
        "{:?}",
        node.logged()
    );

    let describe = |name: &str| {
        node.execute(&format!("DESCRIBE {name} EXTENDED;")).unwrap()[0]["sourceDescription"].clone()
    };
    let numbers = describe("numbers");
    let tenths = describe("tenths");
    for (text, expected) in [
        (
            &numbers["statistics"],
            "consumer-total-messages: 2  last-message: 2",
        ),
        (
            &numbers["errorStats"],
            "consumer-failed-messages: 1  last-failed: 2",
        ),
        (&tenths["statistics"], "total-messages: 2  "),
        (
            &tenths["errorStats"],
            "processing-errors: 1  failed-messages: 0  ",
        ),
    ] {
        assert!(text.as_str().unwrap().starts_with(expected), "{text}");
    }
    let offsets =
        || describe("tenths")["queryOffsetSummaries"][0]["topicSummaries"][0]["offsets"][1].clone();
    let expected =
        json!({ "partition": 1, "logStartOffset": 0, "logEndOffset": 3, "consumerOffset": 3 });
    testkit::eventually("the committed offset", || {
        (offsets() == expected).then_some(())
    });
    let metrics = node.server.metrics();
    for line in [
        r#"mainstem_sql_rows_read_total{query_id="CSAS_TENTHS_1",topic="numbers"} 2"#,
        r#"mainstem_sql_row_errors_total{query_id="CSAS_TENTHS_1",kind="deserialization"} 1"#,
        r#"mainstem_sql_queries{state="RUNNING"} 1"#,
        "# TYPE mainstem_streams_input_lag_records gauge",
    ] {
        assert!(
            metrics.lines().any(|found| found == line),
            "{line}\n{metrics}"
        );
    }
}

#[test]
fn a_result_that_cannot_be_written_stops_its_query_unless_a_setting_skips_it() {
    let broker = quick_broker();
    let node = Node::with(
        broker.address(),
        &["ksql.logging.processing.stream.auto.create=true"],
        None,
    );
    assert!(node.server.has_source("KSQL_PROCESSING_LOG"));
    node.must(&create("STREAM sizes", "n INT", 1));
    node.must("INSERT INTO sizes VALUES (2000000), (1);");

    let query = "AS SELECT n, LPAD('', n, 'x') AS text FROM sizes;";
    node.must(&format!("CREATE STREAM stopped {query}"));
    node.await_state("ERROR");
    node.must(&format!(
        "TERMINATE ALL; SET 'ksql.fail.on.production.error'='false'; CREATE STREAM skipping {query}"
    ));
    node.await_pull("SELECT * FROM skipping;", &["1 x"]);
    node.await_pull(
        "SELECT message->type FROM ksql_processing_log WHERE logger LIKE '%SKIPPING%';",
        &["2"],
    );
}

#[test]
fn a_query_that_fails_again_is_not_running_in_between() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM s", "n INT", 1));
    node.write("s", [(None, 1, "a".to_owned(), "?".to_owned())]);
    node.must(
        "SET 'ksql.fail.on.deserialization.error'='true'; CREATE STREAM o AS SELECT * FROM s;",
    );
    node.await_state("ERROR");
    testkit::eventually("the second failure", || {
        let query = &node.execute("SHOW QUERIES;").unwrap()[0]["queries"][0];
        assert_eq!(query["state"], "ERROR");
        (query["recordErrors"]["unreadable"].as_u64() > Some(1)).then_some(())
    });
}

#[test]
fn a_pull_query_logs_the_truncate_event_that_it_skips() {
    let broker = quick_broker();
    let node = Node::with(
        broker.address(),
        &["ksql.logging.processing.stream.auto.create=true"],
        None,
    );
    node.must("CREATE STREAM e (op STRING) WITH (kafka_topic='e', partitions=1, value_format='JSON');
         INSERT INTO e VALUES ('t');
         CREATE TABLE t (id INT PRIMARY KEY, n INT) WITH (kafka_topic='e', format='JSON', envelope='debezium');");
    node.await_pull("SELECT * FROM t;", &[]);
    let cause = "message->deserializationError->errorMessage LIKE '%truncated%'";
    node.await_pull(
        &format!("SELECT message->type FROM ksql_processing_log WHERE {cause};"),
        &["0"],
    );
}

#[test]
fn a_server_without_its_command_reader_is_unhealthy() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(ORDERS);
    assert!(node.block_on(node.server.health()).0);
    let (_, ended) = tokio::sync::mpsc::channel(1);
    node.block_on(Arc::clone(&node.server.components.follower).supervise_commands(ended));
    assert!(!node.block_on(node.server.health()).0);
    assert!(
        node.execute("DROP STREAM orders;")
            .unwrap_err()
            .message
            .contains("must be restarted")
    );
}

#[test]
fn late_and_unreadable_records_are_counted_and_kept_or_stop_the_query() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(
        "CREATE STREAM s (k STRING KEY, n INT) WITH (kafka_topic='s', partitions=1, value_format='JSON');",
    );
    let records = [
        (60_000, r#"{"n":1}"#),
        (0, r#"{"n":2}"#),
        (60_001, "?"),
        (60_002, r#"{"n":4}"#),
    ];
    node.write(
        "s",
        records.map(|(time, value)| (None, time, "a".to_owned(), value.to_owned())),
    );
    let create = |node: &Node, name: &str, setting: &str| {
        node.must(&format!(
            "SET {setting}; CREATE OR REPLACE TABLE {name} AS
             SELECT k, SUM(n) AS n FROM s WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 1 SECOND) GROUP BY k;"
        ));
    };
    create(&node, "t", "'errors.dead.letter.queue.topic.name'='dead'");
    node.await_rows("SELECT n FROM t;", &[row([5.into()])]);
    node.must("CREATE STREAM dead (v STRING) WITH (kafka_topic='dead', value_format='KAFKA');");
    node.await_rows(
        "SELECT v FROM dead ORDER BY v;",
        &["?", r#"{"n":2}"#].map(|it| row([it.into()])),
    );
    let counts = &node.execute("SHOW QUERIES;").unwrap()[0]["queries"][0]["recordErrors"];
    assert_eq!(
        [
            &counts["late"],
            &counts["unreadable"],
            &counts["deadLetters"]
        ],
        [1, 1, 2]
    );

    drop(node);
    let node = Node::start(&broker);
    node.write("s", [(None, 1, "a".to_owned(), "{}".to_owned())]);
    testkit::eventually("the counts of both runs", || {
        let counts = &node.execute("SHOW QUERIES;").unwrap()[0]["queries"][0]["recordErrors"];
        ([
            &counts["late"],
            &counts["unreadable"],
            &counts["deadLetters"],
        ] == [2, 1, 3])
        .then_some(())
    });

    for (name, setting, place) in [
        ("u", "mainstem.sql.fail.on.late.record", "offset 1"),
        ("v", "ksql.fail.on.deserialization.error", "offset 2"),
    ] {
        node.must("TERMINATE ALL;");
        create(&node, name, &format!("'{setting}'='true'"));
        let reason = node.await_state("ERROR");
        assert!(reason.contains(place), "{reason}");
        create(&node, name, &format!("'{setting}'='false'"));
        node.await_rows(&format!("SELECT n FROM {name};"), &[row([5.into()])]);
    }
}

#[test]
fn a_schema_that_an_internal_subject_rejects_stops_no_query() {
    let broker = quick_broker();
    let registry = Arc::new(Flaky::default());
    let node = Node::with_registry(&broker, registry);
    node.must(
        "CREATE STREAM o (k STRING KEY, item STRING) WITH (kafka_topic='o', partitions=1, value_format='PROTOBUF');
         CREATE STREAM p (k STRING KEY, cents INT) WITH (kafka_topic='p', partitions=1, value_format='PROTOBUF');
         CREATE STREAM j AS SELECT ROWKEY AS k, item, cents
           FROM o FULL JOIN p WITHIN 1 HOUR GRACE PERIOD 1 HOUR ON o.k = p.k;
         INSERT INTO o VALUES ('a', 'desk'); INSERT INTO p VALUES ('b', 5), ('a', 7);",
    );
    node.await_rows(
        "SELECT item, cents FROM j;",
        &[row(["desk".into(), 7.into()])],
    );
}

#[test]
fn a_query_writes_with_the_schema_of_a_strict_subject() {
    let broker = quick_broker();
    let registry = Arc::new(Flaky::default());
    let node = Node::with_registry(&broker, registry.clone());
    node.must(&format!(
        "{ORDERS} INSERT INTO orders VALUES (1, 'Bern', 1);"
    ));

    let avro = json!({ "type": "record", "name": "R", "fields": [{ "name": "city", "type": ["null", "string"] }] });
    for (format, schema) in [
        ("AVRO", avro),
        (
            "PROTOBUF",
            json!("syntax = 'proto3'; message M { string city = 7; }"),
        ),
    ] {
        let name = format!("strict{format}");
        registry
            .register(
                &format!("{name}-value"),
                &ksql::tester::definition(&schema, &format.into()),
            )
            .unwrap();
        node.must(&format!(
            "CREATE STREAM {name} (id INT KEY) WITH (kafka_topic='{name}', partitions=1, value_format='{format}');
             INSERT INTO {name} SELECT id, city FROM orders;"
        ));
        node.await_rows(
            &format!("SELECT city FROM {name};"),
            &[row(["Bern".into()])],
        );
    }
}

#[test]
fn records_are_not_decoded_on_the_threads_of_the_http_port() {
    let broker = quick_broker();
    let registry = Arc::new(Flaky::default());
    let node = Node::with_registry(&broker, registry.clone());
    node.must("CREATE STREAM s (n INT) WITH (kafka_topic='s', partitions=1, value_format='AVRO');");
    node.must("INSERT INTO s VALUES (1);");
    assert_eq!(node.rows("SELECT n FROM s;"), [row([1.into()])]);
    assert_eq!(registry.last_thread.lock().as_deref(), Some("sql-select"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_headless_server_declares_its_streams_during_an_outage_of_the_registry() {
    let registry = Arc::new(Flaky::default());
    *registry.error.lock() = Some(schema::Error::Refused {
        code: 503,
        message: "away".to_owned(),
    });

    let host = Arc::new(Host {
        registry: Some(registry),
        ..Host::of_this_machine()
    });
    let cluster = MemoryCluster::new(Arc::clone(&host));
    let statements = ORDERS.replace("JSON", "AVRO");
    let server = Server::headless(
        Parts {
            host,
            ..parts(&cluster)
        },
        &statements,
    )
    .await
    .unwrap();
    assert!(server.has_source("ORDERS"));
}

#[test]
fn no_command_lacks_its_reader_schema_because_of_an_outage() {
    let registry = Arc::new(Flaky::default());
    let mut engine = new_engine([].into()).with_registry(Some(registry.clone()));
    let text = "CREATE STREAM s (n INT) WITH (kafka_topic='s', partitions=1, value_format='AVRO');";
    let parsed = ksql_plan::text::parse(text).unwrap().remove(0);
    let prepare = |engine: &Engine| {
        KsqlPlanner::new(engine)
            .prepare(&parsed, &mut Session::default(), &Topics::new(), 0)
            .map(drop)
            .map_err(|error| error.to_string())
    };

    for code in [401, 403, 40301] {
        registry.fail(Some(schema::Error::Refused {
            code,
            message: "no right".to_owned(),
        }));
        assert_eq!(prepare(&engine), Ok(()));
    }

    registry.fail(Some(schema::Error::Unreachable {
        url: String::new(),
        reason: "is away".to_owned(),
    }));
    assert!(prepare(&engine).unwrap_err().contains("subject s-value"));
    engine.ksql_mut().is_headless = true;
    assert_eq!(prepare(&engine), Ok(()));
}

#[test]
fn rows_of_one_millisecond_keep_their_order_through_several_steps() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(
        "CREATE STREAM s (k STRING KEY, n INT) WITH (kafka_topic='s', partitions=1, value_format='JSON');",
    );
    node.write(
        "s",
        (0..10_000)
            .rev()
            .map(|n| (None, 5, "a".to_owned(), format!(r#"{{"n":{n}}}"#))),
    );
    node.await_rows(
        "SELECT COUNT(*) FROM (SELECT n, LAG(n) OVER (ORDER BY ROWTIME, n) AS m FROM s) WHERE m = n - 1;",
        &[row([9999_i64.into()])],
    );
}

#[test]
fn the_dead_letter_of_a_row_that_has_waited_holds_that_row() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(
        "CREATE STREAM s (k STRING KEY, n BIGINT) WITH (kafka_topic='s', partitions=1, value_format='JSON');",
    );
    node.write(
        "s",
        [1, 2, 3].map(|n| (None, n, "a".to_owned(), format!(r#"{{"n":{n}}}"#))),
    );
    node.must(
        "SET 'errors.dead.letter.queue.topic.name'='dead'; SET 'auto.offset.reset'='earliest';
         CREATE STREAM o WITH (timestamp='m') AS SELECT k, n, LAG(n) OVER (PARTITION BY k ORDER BY ROWTIME, n) AS m FROM s;",
    );
    node.await_rows("SELECT m FROM o WHERE n = 2;", &[row([1_i64.into()])]);
    node.must("CREATE STREAM dead (n BIGINT) WITH (kafka_topic='dead', value_format='JSON');");
    node.await_rows("SELECT n FROM dead;", &[row([1_i64.into()])]);
}
