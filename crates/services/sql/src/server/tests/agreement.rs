//! Push, persistent and pull queries over the same records, which several partitions have before the queries start.
use super::{
    broker::{Node, quick_broker},
    *,
};

const DAY: i64 = 86_400_000;

/// Returns the statement for a stream or table with JSON values.
pub(super) fn create(what: &str, columns: &str, partitions: i32) -> String {
    let topic = what.split(' ').next_back().unwrap();
    format!(
        "CREATE {what} ({columns}) WITH (kafka_topic='{topic}', partitions={partitions}, value_format='JSON');"
    )
}

/// A push query, whose rows are taken as text.
pub(super) struct Push<'a>(&'a Node, Rows);

impl Node {
    pub(super) fn push(&self, query: &str, settings: &[(&str, &str)]) -> Push<'_> {
        let properties = settings
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        let session = Session {
            properties,
            ..Session::default()
        };
        Push(
            self,
            self.block_on(
                self.server
                    .select(&format!("{query} EMIT CHANGES;"), &session),
            )
            .unwrap(),
        )
    }

    /// The rows of a pull query, as text.
    pub(super) fn pull(&self, query: &str) -> Vec<String> {
        self.rows(query).iter().map(|row| text_of(row)).collect()
    }

    pub(super) fn await_pull(&self, query: &str, expected: &[&str]) {
        testkit::eventually(query, || {
            (sorted(self.pull(query)) == expected).then_some(())
        });
    }
}

impl Push<'_> {
    /// Waits for the next rows, and returns them sorted.
    pub(super) fn take(&mut self, count: usize) -> Vec<String> {
        let next = |_| match self
            .0
            .block_on(async { timeout(Duration::from_secs(60), self.1.items.recv()).await })
        {
            Ok(Some(Item::Row(row))) => text_of(&row.columns),
            other => panic!("{other:?}"),
        };
        sorted((0..count).map(next).collect())
    }
}

pub(super) const EARLIEST: &[(&str, &str)] = &[("auto.offset.reset", "earliest")];
/// Only the end of the history makes the query commit, however long the machine takes to get there.
const WHOLE_HISTORY: &[(&str, &str)] = &[
    ("auto.offset.reset", "earliest"),
    ("commit.interval.ms", "600000"),
];

fn text_of(row: &[Data]) -> String {
    let text = |value: &Data| match value {
        Data::Null => "null".to_owned(),
        Data::String(text) => text.to_string(),
        Data::Boolean(value) => value.to_string(),
        number => number.as_i64().unwrap().to_string(),
    };
    row.iter().map(text).collect::<Vec<_>>().join(" ")
}

fn sorted(mut rows: Vec<String>) -> Vec<String> {
    rows.sort();
    rows
}

#[test]
fn a_sum_over_a_join_of_tables_counts_each_row_once() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create(
        "TABLE shops",
        "id STRING PRIMARY KEY, town STRING",
        3,
    ));
    node.must(&create("TABLE stock", "id STRING PRIMARY KEY, n INT", 3));
    node.must("INSERT INTO shops VALUES ('a', 'Chur'), ('b', 'Chur'); INSERT INTO stock VALUES ('a', 4), ('b', 1), ('b', 2);");
    let query = "SELECT town, SUM(n) AS n, COUNT(*) AS shops FROM shops JOIN stock ON shops.id = stock.id GROUP BY town";
    node.must(&format!("CREATE TABLE towns AS {query};"));
    assert_eq!(node.push(query, &[]).take(1), ["Chur 6 2"]);
    node.await_pull("SELECT * FROM towns;", &["Chur 6 2"]);
}

#[test]
fn a_stream_meets_the_rows_that_its_table_had_at_the_time() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM orders", "id STRING KEY, city STRING", 3));
    node.must(&create(
        "TABLE cities",
        "name STRING PRIMARY KEY, mayor STRING",
        2,
    ));

    for (time, partition) in [(10, 0), (30, 1), (50, 2)] {
        node.write(
            "orders",
            [(
                Some(partition),
                time + 5,
                time.to_string(),
                r#"{"city":"Bern"}"#.to_owned(),
            )],
        );
    }

    let mayor = |time: i64| {
        (
            None,
            time,
            "Bern".to_owned(),
            format!(r#"{{"mayor":"m{time}"}}"#),
        )
    };
    node.write("cities", [mayor(10), mayor(30), mayor(55)]);

    let query = "SELECT id, mayor FROM orders LEFT JOIN cities ON city = name";
    assert_eq!(
        node.push(query, EARLIEST).take(3),
        ["10 m10", "30 m30", "50 m55"]
    );
    for settings in [&[][..], &[("auto.offset.reset", "latest")]] {
        let mut push = node.push(query, settings);
        node.must("INSERT INTO orders VALUES ('new', 'Bern');");
        assert_eq!(push.take(1), ["new m55"]);
    }
}

#[test]
fn no_partition_makes_the_records_of_another_late() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM events", "k STRING KEY, kind STRING", 4));
    let event = |partition: i32, time: i64| {
        (
            Some(partition),
            time,
            format!("k{partition}"),
            r#"{"kind":"a"}"#.to_owned(),
        )
    };
    for partition in 0..4 {
        node.write(
            "events",
            (0..600).map(|number| event(partition, number * DAY / 60)),
        );
    }
    let daily = "SELECT kind, COUNT(*) AS n FROM events WINDOW TUMBLING (SIZE 1 DAY) GROUP BY kind";
    node.must(&format!("CREATE TABLE daily AS {daily};"));
    let counts = "SELECT COUNT(*) FROM events WINDOW TUMBLING (SIZE 1 DAY) GROUP BY kind";
    assert_eq!(node.push(counts, WHOLE_HISTORY).take(10), ["240"; 10]);
    node.await_pull("SELECT n FROM daily WHERE kind = 'a';", &["240"; 10]);

    // Without a repartition, each partition has its own stream time, also for records as they come.
    let mut push = node.push(
        "SELECT k, COUNT(*) FROM events WINDOW TUMBLING (SIZE 1 DAY) GROUP BY k",
        &[],
    );
    node.write("events", [event(0, 100 * DAY)]);
    assert!(push.take(1)[0].starts_with("k0 "));
    node.write("events", [event(1, 20 * DAY)]);
    assert!(push.take(1)[0].starts_with("k1 "));
    assert_eq!(
        node.push("SELECT ROWPARTITION FROM events WHERE k = 'k3'", EARLIEST)
            .take(1),
        ["3"]
    );
}

#[test]
fn aggregates_give_totals_and_not_steps() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM sales", "city STRING, n INT", 3));
    assert_eq!(
        node.pull("SELECT COUNT(*) + 1, SUM(n) FROM sales;"),
        ["1 null"]
    );

    let sale = |n: i32| {
        (
            Some(n % 3),
            1,
            String::new(),
            format!(r#"{{"city":"c{}","n":{n}}}"#, n % 2),
        )
    };
    node.write("sales", (0..3000).map(sale));
    assert_eq!(
        node.pull("SELECT COUNT(*), MAX(n) FROM sales;"),
        ["3000 2999"]
    );
    assert_eq!(
        node.pull("SELECT n FROM sales ORDER BY city DESC, n DESC LIMIT 2;"),
        ["2999", "2997"]
    );

    let query = "SELECT city, COUNT(*) AS n FROM sales GROUP BY city";
    assert_eq!(
        node.push(query, WHOLE_HISTORY).take(2),
        ["c0 1500", "c1 1500"]
    );
    assert_eq!(
        sorted(node.pull(&format!("SELECT * FROM ({query}) AS totals;"))),
        ["c0 1500", "c1 1500"]
    );

    let mut steps = node.push(query, &[("cache.max.bytes.buffering", "0")]);
    node.must("INSERT INTO sales VALUES ('c0', 1), ('c0', 1);");
    assert_eq!(steps.take(2), ["c0 1", "c0 2"]);
}

#[test]
fn the_tombstone_of_a_session_over_a_join_has_its_bounds() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM visits", "id STRING KEY, page STRING", 1));
    node.must(&create(
        "TABLE people",
        "id STRING PRIMARY KEY, name STRING",
        1,
    ));
    node.write(
        "people",
        [(None, 1, "1".to_owned(), r#"{"name":"Ada"}"#.to_owned())],
    );
    node.write(
        "visits",
        [10, 20].map(|time| (None, time, "1".to_owned(), "{}".to_owned())),
    );

    let query =
        "SELECT name, WINDOWSTART, WINDOWEND, COUNT(*) FROM visits JOIN people ON visits.id = people.id
        WINDOW SESSION (1 SECOND) GROUP BY name";
    let mut steps = node.push(
        query,
        &[
            ("auto.offset.reset", "earliest"),
            ("cache.max.bytes.buffering", "0"),
        ],
    );
    assert_eq!(
        steps.take(3),
        ["Ada 10 10 1", "Ada 10 10 null", "Ada 10 20 2"]
    );
}

#[test]
fn a_query_that_starts_at_the_latest_offset_has_all_that_follows_its_statement() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM events", "k STRING KEY, n INT", 3));
    // The query does not read before the records are there.
    node.must(
        "INSERT INTO events VALUES ('a', 1); SET 'auto.offset.reset'='latest'; CREATE STREAM alerts AS SELECT * FROM events;
        PAUSE ALL; INSERT INTO events VALUES ('a', 2), ('b', 3), ('c', 4);",
    );
    drop(node);
    let node = Node::start(&broker);
    node.must("RESUME ALL;");
    node.await_pull("SELECT * FROM alerts;", &["a 2", "b 3", "c 4"]);
}

#[tokio::test]
async fn statements_do_not_write_the_command_topic() {
    let (server, cluster) = server().await;
    let topic = "_confluent-ksql-default__command_topic";
    server
        .must(&format!(
            "CREATE STREAM commands (statement STRING) WITH (kafka_topic='{topic}', value_format='JSON');"
        ))
        .await;
    server
        .must(&create("STREAM texts", "statement STRING", 1))
        .await;

    for statement in [
        "INSERT INTO commands VALUES ('TERMINATE CLUSTER;');",
        "INSERT INTO commands VALUES ('a'), ('b');",
        "INSERT INTO commands SELECT * FROM texts;",
        &format!("CREATE STREAM copy WITH (kafka_topic='{topic}') AS SELECT * FROM texts;"),
        "DROP STREAM commands DELETE TOPIC;",
    ] {
        let failure = server
            .execute(statement, &mut Session::default())
            .await
            .unwrap_err();
        assert!(
            failure.message.contains("read-only topic"),
            "{statement}: {}",
            failure.message
        );
    }

    assert!(
        server
            .insert("COMMANDS", "{}")
            .await
            .unwrap_err()
            .message
            .contains("read-only topic")
    );
    assert_eq!(cluster.records(topic).len(), 2);
}

/// Creates the streams `a` and `b`, and the stream `j` that joins them. Returns its query.
fn join_streams(node: &Node, settings: &str, kind: &str, column: &str) -> String {
    for stream in ["STREAM a", "STREAM b"] {
        node.must(&create(stream, "k STRING KEY, g STRING", 2));
    }
    let query = format!(
        "SELECT a.{column}, b.k AS partner FROM a {kind} JOIN b WITHIN 1 SECOND GRACE PERIOD 1 SECOND ON a.{column} = b.{column}"
    );
    node.must(&format!("{settings} CREATE STREAM j AS {query};"));
    query
}

fn write_days(node: &Node, topic: &str, days: std::ops::Range<i64>) {
    node.write(
        topic,
        days.map(|day| (None, day * DAY, "k".to_owned(), r#"{"g":"k"}"#.to_owned())),
    );
}

fn await_watermark(node: &Node, day: i64) {
    testkit::eventually("the watermark", || {
        let queries = node
            .server
            .components
            .status
            .own_queries(&node.server.access);
        let tasks = queries["CSAS_J_2"]["watermarks"].as_array()?;
        let has_passed = tasks.iter().any(|task| task["watermark"] == day * DAY);
        (has_passed && tasks.iter().all(|task| task["heldBy"].is_null())).then_some(())
    });
}

fn late_records(node: &Node) -> Value {
    node.server
        .components
        .status
        .own_queries(&node.server.access)["CSAS_J_2"]["recordErrors"]["late"]
        .take()
}

#[test]
fn a_join_finds_all_pairs_if_one_topic_is_loaded_first() {
    // The cases mostly wait for watermarks, so they run side by side.
    std::thread::scope(|scope| {
        for column in ["k", "g"] {
            scope.spawn(move || check_loads_in_turn(column));
        }
    });
}

fn check_loads_in_turn(column: &str) {
    let broker = quick_broker();
    let node = Node::start(&broker);
    let mut push = node.push(&join_streams(&node, "", "INNER", column), &[]);
    for (first, second, days) in [("a", "b", 0..10), ("b", "a", 10..20)] {
        write_days(&node, first, days.clone());
        await_watermark(&node, days.end - 1);
        write_days(&node, second, days);
    }
    node.await_pull("SELECT * FROM j;", &["k k"; 20]);
    assert_eq!(push.take(20), ["k k"; 20]);
    assert_eq!(late_records(&node), 0);
}

#[test]
fn an_outer_join_counts_the_partners_that_come_after_the_idle_timeout() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    join_streams(&node, "", "LEFT", "k");
    write_days(&node, "a", 0..2);
    node.await_pull("SELECT * FROM j;", &["k null"]);
    write_days(&node, "b", 0..2);
    node.await_pull("SELECT * FROM j;", &["k k", "k k", "k null"]);
    assert_eq!(late_records(&node), 1);
}

#[test]
fn a_join_does_not_keep_records_for_a_stalled_side_for_ever() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    let settings = "SET 'mainstem.watermark.idle.timeout.ms'='100'; SET 'mainstem.watermark.stall.timeout.ms'='1';";
    join_streams(&node, settings, "INNER", "k");
    for days in [0..2, 2..3, 3..4] {
        write_days(&node, "a", days.clone());
        await_watermark(&node, days.end - 1);
    }
    write_days(&node, "b", 0..1);
    testkit::eventually("a late record", || (late_records(&node) == 1).then_some(()));
}
