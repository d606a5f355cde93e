//! Pull queries on the state of persistent queries and on views, on one server and on several.
use super::{
    agreement::create,
    broker::{Node, quick_broker},
    *,
};
use sql_runtime::rights::credentials::PeerCredentials;

const TOTALS: &str =
    "CREATE TABLE totals AS SELECT k, SUM(n) AS total FROM sales GROUP BY k HAVING SUM(n) <> 7;";

/// Has the keys `k00` to `k19`, each with its number, in other partitions than Java's producers choose.
fn fill(node: &Node, topic: &str) {
    node.write(
        topic,
        (0..20).map(|n| {
            (
                Some(n % 3),
                1,
                format!("k{n:02}"),
                format!(r#"{{"n":{n}}}"#),
            )
        }),
    );
}

impl Node {
    fn has_view(&self) -> bool {
        self.server.components.follower.views.count() > 0
    }

    fn metric(&self, name: &str) -> u64 {
        let page = self.server.metrics();
        let samples = page.lines().filter(|line| line.starts_with(name));
        samples
            .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
            .sum()
    }
}

#[test]
fn every_table_is_read_by_key_list_and_range() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM sales", "k STRING KEY, n INT", 3));
    node.must(&create("TABLE plain", "k STRING PRIMARY KEY, n INT", 3));
    fill(&node, "sales");
    fill(&node, "plain");
    node.must(&format!(
        "{TOTALS} CREATE TABLE copy AS SELECT k, n + 0 AS total FROM plain WHERE n <> 7;"
    ));

    let check = |table: &str, filter: &str| {
        node.await_pull(
            &format!("SELECT COUNT(*) FROM {table} WHERE {filter};"),
            &["19"],
        );
        for (condition, expected) in [
            ("k = 'k03'", &["k03 3"][..]),
            ("k = 'k07' OR k = 'none'", &[]),
            ("k IN ('k11', 'k02', 'k11')", &["k02 2", "k11 11"]),
            ("k > 'k05' AND k <= 'k08'", &["k06 6", "k08 8"]),
            (
                "k LIKE 'k1%' ORDER BY 2 DESC LIMIT 2",
                &["k19 19", "k18 18"],
            ),
        ] {
            let column = if table == "plain" { "n" } else { "total" };
            let query = format!("SELECT k, {column} FROM {table} WHERE {filter} AND {condition};");
            assert_eq!(node.pull(&query), expected, "{query}");
        }
    };
    check("totals", "total >= 0");
    check("copy", "total >= 0");
    node.must("PAUSE ALL;");
    check("totals", "total >= 0");
    assert!(
        !node.has_view(),
        "the state of the queries is the only copy"
    );
    check("plain", "n <> 7");

    // The new row is in another partition than the old one, and is there at once.
    node.must("INSERT INTO plain VALUES ('k01', 101), ('k02', 102), ('k03', 103); DELETE FROM plain WHERE k = 'k04';");
    assert_eq!(
        node.pull("SELECT n FROM plain WHERE k BETWEEN 'k01' AND 'k05';"),
        ["101", "102", "103", "5"]
    );
    node.must("TERMINATE ALL;");
    check("totals", "total >= 0");
}

#[test]
fn a_server_goes_on_from_its_disk() {
    let broker = quick_broker();
    let directory = tempfile::tempdir().unwrap();
    // The group waits for a server that is gone for longer than the test takes.
    let settings = [
        &*format!("ksql.streams.state.dir={}", directory.path().display()),
        "session.timeout.ms=600000",
    ];
    let node = Node::with(broker.address(), &settings, None);
    node.must(&create("STREAM sales", "k STRING KEY, n INT", 3));
    node.must(&create("TABLE plain", "k STRING PRIMARY KEY, n INT", 3));
    fill(&node, "sales");
    fill(&node, "plain");
    node.write(
        "plain",
        [(Some(0), 2, "k00".to_owned(), "not JSON".to_owned())],
    );
    node.must(TOTALS);
    node.await_pull("SELECT SUM(total) FROM totals;", &["183"]);
    assert_eq!(node.pull("SELECT COUNT(*) FROM plain;"), ["20"]);
    assert_eq!(node.logged().len(), 1);
    node.kill();
    let folder = directory.path().join("_confluent-ksql-default_/0");
    testkit::eventually("the end of the server", || {
        streams::State::on_disk(&folder, 1 << 20).ok().map(drop)
    });

    let node = Node::with(broker.address(), &settings, None);
    assert_eq!(
        node.pull("SELECT total FROM totals WHERE k = 'k19';"),
        ["19"]
    );
    assert_eq!(
        node.metric("kafka_streams_stream_task_metrics_restore_total"),
        0
    );
    assert!(!node.has_view());
    node.must("INSERT INTO plain VALUES ('new', 1);");
    assert_eq!(node.pull("SELECT COUNT(*) FROM plain;"), ["21"]);
    assert_eq!(node.logged(), [""; 0], "the topic is not read again");
    node.must(&format!(
        "DROP TABLE plain DELETE TOPIC; {}",
        create("TABLE plain", "k STRING PRIMARY KEY, n INT", 3)
    ));
    assert_eq!(node.pull("SELECT COUNT(*) FROM plain;"), ["0"]);
}

#[test]
fn any_server_answers_for_the_others_and_for_one_that_is_gone() {
    let broker = quick_broker();
    let settings = [
        "ksql.streams.num.standby.replicas=1",
        "session.timeout.ms=600000",
        "heartbeat.interval.ms=100",
    ];
    let [first, second] = [(); 2].map(|()| Node::serving(&broker, &settings));
    first.must(&create("STREAM sales", "k STRING KEY, n INT", 3));
    first.must(TOTALS);

    let status = || {
        first.block_on(
            first
                .server
                .components
                .status
                .cluster_status(&first.server.access, &PeerCredentials::default()),
        )["clusterStatus"]
            .clone()
    };
    let has = |host: &Value, role: &str| {
        host["activeStandbyPerQuery"]["CTAS_TOTALS_1"][role][0].is_object()
    };
    testkit::eventually("two servers with tasks and standbys", || {
        let hosts = status().as_object()?.clone();
        let is_busy = |host| has(host, "activePartitions") && has(host, "standByPartitions");
        (hosts.len() == 2 && hosts.values().all(is_busy)).then_some(())
    });
    first.write(
        "sales",
        (0..20).map(|n| (None, 1, format!("k{n:02}"), format!(r#"{{"n":{n}}}"#))),
    );

    let check = |node: &Node| {
        node.await_pull("SELECT SUM(total) FROM totals;", &["183"]);
        assert_eq!(
            node.pull("SELECT total FROM totals WHERE k IN ('k01', 'k02', 'k03', 'k04');"),
            ["1", "2", "3", "4"]
        );
    };
    check(&first);
    check(&second);

    let name = second.server.components.status.own_name();
    second.kill();
    testkit::eventually("the end of the second server", || {
        (status()[&name]["hostAlive"] == false).then_some(())
    });
    check(&first);
}

#[test]
fn servers_that_cannot_reach_each_other_read_the_topic() {
    let broker = quick_broker();
    let [first, second] =
        [(); 2].map(|()| Node::with(broker.address(), &["heartbeat.interval.ms=100"], None));
    first.must(&create("STREAM sales", "k STRING KEY, n INT", 3));
    first.must(TOTALS);
    let has_tasks = |node: &Node| node.metric("mainstem_streams_active_tasks") > 0;
    testkit::eventually("two servers with tasks", || {
        (has_tasks(&first) && has_tasks(&second)).then_some(())
    });
    fill(&first, "sales");
    first.await_pull("SELECT SUM(total) FROM totals;", &["183"]);
}

#[test]
fn a_deletion_hides_an_older_row_in_another_partition() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("TABLE plain", "k STRING PRIMARY KEY, n INT", 3));

    // The view reads the tombstones first.
    node.must("DELETE FROM plain WHERE k IN ('k00', 'k01', 'k02', 'k03', 'k04', 'k05');");
    assert_eq!(node.pull("SELECT COUNT(*) FROM plain;"), ["0"]);
    let rows = (0..3).map(|partition| {
        (
            Some(partition),
            1,
            "k00".to_owned(),
            r#"{"n":1}"#.to_owned(),
        )
    });

    let usual = i32::try_from(client::partition_for_key(b"k00", 3)).ok();
    node.write("plain", rows.filter(|record| record.0 != usual));
    assert_eq!(node.pull("SELECT n FROM plain;"), [""; 0]);
    assert_eq!(node.pull("SELECT n FROM plain WHERE k = 'k00';"), [""; 0]);
    node.must("INSERT INTO plain VALUES ('k00', 2);");
    assert_eq!(node.pull("SELECT n FROM plain;"), ["2"]);
}

#[test]
fn a_nested_aggregate_without_input_has_a_row() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("TABLE plain", "k STRING PRIMARY KEY, n INT", 1));
    node.must(&create("TABLE other", "k STRING PRIMARY KEY, n INT", 1));
    node.must("INSERT INTO plain VALUES ('a', 1), ('b', 2);");

    let union = "SELECT COUNT(*) FROM plain UNION ALL SELECT COUNT(*) FROM other;";
    let nested = "SELECT c + 1 FROM (SELECT COUNT(*) AS c FROM other) q;";
    node.must(&create("STREAM events", "k STRING KEY, n INT", 1));
    for (query, expected) in [
        (union, &["0", "2"][..]),
        (nested, &["1"]),
        (
            "SELECT c, COALESCE(s, -1) FROM (SELECT COUNT(*) AS c, SUM(n) AS s FROM events);",
            &["0 -1"],
        ),
        (
            "SELECT c FROM (SELECT COUNT(*) AS c FROM plain WHERE n > 5);",
            &["0"],
        ),
        (
            "SELECT c FROM (SELECT COUNT(*) AS c FROM other HAVING COUNT(*) > 0);",
            &[],
        ),
        (
            "SELECT c FROM (SELECT COUNT(*) AS c FROM plain HAVING COUNT(*) = 0);",
            &[],
        ),
        (
            "SELECT c FROM (SELECT COUNT(*) AS c FROM other GROUP BY n);",
            &[],
        ),
        (
            "SELECT COUNT(*), SUM(c) FROM (SELECT COUNT(*) AS c FROM other UNION ALL SELECT COUNT(*) FROM plain);",
            &["2 2"],
        ),
    ] {
        let mut rows = node.pull(query);
        rows.sort();
        assert_eq!(rows, expected, "{query}");
    }

    node.must("INSERT INTO other VALUES ('a', 1);");
    node.await_pull(union, &["1", "2"]);
    assert_eq!(node.pull(nested), ["2"]);
}

#[test]
fn a_replaced_table_has_the_rows_of_its_topic() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("TABLE plain", "k STRING PRIMARY KEY, n INT", 1));
    node.must("INSERT INTO plain VALUES ('a', 5), ('b', 30);");
    node.must("CREATE TABLE copy AS SELECT k, n FROM plain WHERE n > 10;");
    node.await_pull("SELECT k, n FROM copy;", &["b 30"]);
    node.must("CREATE OR REPLACE TABLE copy AS SELECT k, n FROM plain;");
    node.must("INSERT INTO plain VALUES ('c', 40);");
    node.await_pull("SELECT n FROM copy WHERE k = 'c';", &["40"]);
    // Whether the new query reads the first rows again depends on the last commit of the old one.
    let pulled = node.pull("SELECT k, n FROM copy;");
    node.must("TERMINATE ALL;");
    assert_eq!(node.pull("SELECT k, n FROM copy;"), pulled);
}

#[test]
fn a_stricter_filter_deletes_the_old_rows_that_change() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("TABLE plain", "k STRING PRIMARY KEY, n INT", 1));
    node.must(&create("STREAM sales", "k STRING KEY, n INT", 1));

    let define = |start: &str, minimum: i32| {
        format!(
            "{start} TABLE copy AS SELECT k, n FROM plain WHERE n >= {minimum};
            {start} TABLE totals AS SELECT k, SUM(n) AS n FROM sales GROUP BY k HAVING SUM(n) >= {minimum};"
        )
    };
    let insert =
        |rows: &str| format!("INSERT INTO plain VALUES {rows}; INSERT INTO sales VALUES {rows};");
    let check = |node: &Node, keys: &[&str]| {
        for table in ["copy", "totals"] {
            node.await_pull(&format!("SELECT k FROM {table};"), keys);
        }
    };
    node.must(&(insert("('a', 1), ('b', 2), ('c', 30), ('d', 300)") + &define("CREATE", 0)));
    check(&node, &["a", "b", "c", "d"]);
    node.must(&(define("CREATE OR REPLACE", 10) + &insert("('a', 3)")));
    check(&node, &["b", "c", "d"]);

    // Another server finds the earlier conditions in the command topic.
    node.block_on(node.server.stop_queries());
    node.kill();
    let node = Node::start(&broker);
    node.must(&insert("('b', 4)"));
    check(&node, &["c", "d"]);
    node.must(&format!(
        "TERMINATE ALL; {}",
        define("CREATE OR REPLACE", 100)
    ));
    check(&node, &["d"]);
}

#[test]
fn a_deletion_leaves_no_row_for_compaction_to_keep() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(
        "CREATE TABLE plain (k STRING PRIMARY KEY, n INT) WITH (kafka_topic='plain', partitions=3, format='JSON');",
    );

    let record = |partition, time, key: &str| {
        (
            Some(partition),
            time,
            key.to_owned(),
            r#"{"n":1}"#.to_owned(),
        )
    };

    // A key in every partition, in either order of time, and one with other bytes than the server writes.
    node.write("plain", (0..3).map(|at| record(at, at.into(), r#""a""#)));
    node.write(
        "plain",
        (0..3).map(|at| record(at, (9 - at).into(), r#""b""#)),
    );
    node.write(
        "plain",
        [record(0, 1, r#" "c" "#), record(1, 1, r#""stays""#)],
    );
    node.must(
        "INSERT INTO plain VALUES ('a', 2); DELETE FROM plain WHERE k IN ('a', 'b', 'c', 'none');",
    );

    let mut compacted = BTreeMap::new();
    node.block_on(async {
        let mut reader = node
            .server
            .components
            .environment
            .cluster
            .read(vec!["plain".to_owned()], StartAt::Beginning);
        while let Some(Ok(Read::Record(TopicRecord {
            partition, record, ..
        }))) = reader.recv().await
        {
            compacted.insert((partition, record.key.unwrap()), record.value);
        }
    });
    compacted.retain(|_, value| value.is_some());
    assert_eq!(
        Vec::from_iter(compacted.into_keys()),
        [(1, r#""stays""#.into())]
    );
    node.must("INSERT INTO plain VALUES ('b', 3);");
    node.await_pull("SELECT k, n FROM plain;", &["b 3", "stays 1"]);
}

#[test]
fn lists_are_as_long_as_the_settings_of_their_query_allow() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(&create("STREAM sales", "k STRING KEY, n INT", 1));
    node.write(
        "sales",
        (0..1001).map(|n| (None, 1, "a".to_owned(), format!(r#"{{"n":{}}}"#, n % 9))),
    );

    let select = "SELECT k, ARRAY_LENGTH(COLLECT_LIST(n)) AS l, ARRAY_LENGTH(COLLECT_SET(n)) AS s FROM sales GROUP BY k";
    let limits = [
        ("ksql.functions.collect_list.limit", "3"),
        ("ksql.functions.collect_set.limit", "2"),
    ];
    let set: String = limits
        .iter()
        .map(|(name, value)| format!("SET '{name}'='{value}';"))
        .collect();
    node.must(&format!(
        "CREATE TABLE whole AS {select}; {set} CREATE TABLE cut AS {select};"
    ));
    node.await_pull("SELECT l, s FROM cut;", &["3 2"]);
    node.await_pull("SELECT l, s FROM whole;", &["1001 9"]);
    assert_eq!(
        node.push(
            select,
            &[limits[0], limits[1], ("auto.offset.reset", "earliest")]
        )
        .take(1),
        ["a 3 2"]
    );
}

#[test]
fn pull_queries_group_and_join() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    node.must(
        "CREATE TABLE t (k INT PRIMARY KEY, g INT) WITH (kafka_topic='t', partitions=2, value_format='JSON');
         CREATE TABLE u (k INT PRIMARY KEY, n INT) WITH (kafka_topic='u', partitions=2, value_format='JSON');
         INSERT INTO t VALUES (1, 1), (2, 1), (3, 2), (2, 2); INSERT INTO u VALUES (1, 10), (2, 15), (2, 20);",
    );
    assert_eq!(
        node.rows("SELECT g, MAX(k) FROM t GROUP BY g HAVING COUNT(*) > 1;"),
        [row([2.into(), 3.into()])]
    );
    assert_eq!(
        node.rows("SELECT n FROM t JOIN u ON t.g = u.k WHERE t.k = 2;"),
        [row([20.into()])]
    );
    assert!(
        node.rows("SELECT COUNT(*) FROM t WHERE g = 9 HAVING COUNT(*) > 0;")
            .is_empty()
    );
}
