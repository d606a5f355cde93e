//! Queries that find the commands, offsets and changelogs that ksqlDB or an earlier release has left.
use super::{
    broker::Node,
    partitioning::{JAVA, KCAT, broker},
    *,
};
use client::{Admin, TopicPartition, admin::CommittedOffset};
use ksql::state::KsqlEngine;
use serde_json::json;

const APPLICATION: &str = "_confluent-ksql-default_query_Q_1";
const TOTALS: &str = "Aggregate-Aggregate-Materialize-changelog";
const SALES: &str = "`K` STRING KEY, `N` INTEGER";

fn formats(value: &str) -> Value {
    json!({ "keyFormat": { "format": "KAFKA" }, "valueFormat": { "format": value } })
}

fn step(kind: &str, context: &str, mut fields: Value) -> Value {
    fields["@type"] = kind.into();
    fields["properties"] = json!({ "queryContext": context });
    fields
}

fn source(kind: &str, context: &str, topic: &str, format: &str) -> Value {
    step(
        kind,
        context,
        json!({ "topicName": topic, "formats": formats(format), "sourceSchema": SALES }),
    )
}

fn select(kind: &str, context: &str, source: &Value, columns: &[&str]) -> Value {
    step(
        kind,
        context,
        json!({ "source": source, "selectExpressions": columns }),
    )
}

impl Node {
    fn create_topic(&self, name: &str, partitions: i32) {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            replicas: None,
            configs: BTreeMap::new(),
        };
        self.block_on(
            self.server
                .components
                .environment
                .cluster
                .create_topic(&topic),
        )
        .unwrap();
    }

    /// Commits the ends of topics, as a query that has read them.
    fn commit(&self, topics: &[&str], partitions: i32) {
        use client::admin::{IsolationLevel, OffsetSpec};
        self.block_on(async {
            let admin = Admin::new(&self.cluster);
            let all = topics
                .iter()
                .flat_map(|topic| (0..partitions).map(|index| TopicPartition::new(*topic, index)));
            let ends = all.map(|at| (at, OffsetSpec::Latest)).collect();
            let ends = admin
                .list_offsets(&ends, IsolationLevel::ReadUncommitted)
                .await
                .into_iter();
            let committed = |offset| CommittedOffset {
                offset,
                leader_epoch: -1,
                metadata: String::new(),
            };
            let offsets = ends
                .map(|(at, end)| (at, committed(end.unwrap().offset.unwrap())))
                .collect();
            admin
                .alter_group_offsets(APPLICATION, &offsets)
                .await
                .all::<Vec<_>>()
                .unwrap();
        });
    }

    /// Writes the command of a query that fills the stream or table OUT, as ksqlDB does.
    fn command(&self, kind: &str, schema: &str, last: &Value, window: &Value) {
        self.create_topic("out", 1);
        let sink = json!({ "source": last, "formats": formats("JSON"), "topicName": "out" });
        let create = json!({
            "@type": format!("create{kind}V1"), "sourceName": "OUT", "schema": schema, "topicName": "out",
            "formats": formats("JSON"), "windowInfo": window,
        });
        let sink = step(&format!("{}SinkV1", kind.to_lowercase()), "OUT", sink);
        let query = json!({ "sources": [], "sink": "OUT", "physicalPlan": sink, "queryId": "Q_1" });
        let command = json!({
            "statement": "CREATE ...",
            "originalProperties": { "ksql.persistent.prefix": "query_", "ksql.transient.prefix": "transient_" },
            "plan": { "@type": "ksqlPlanV1", "statementText": "CREATE ...", "ddlCommand": create, "queryPlan": query },
        });
        let topic = "_confluent-ksql-default__command_topic";
        self.produce(
            topic,
            JAVA,
            &[("\"table/OUT/create\"", command.to_string())],
        );
        testkit::eventually("the command", || {
            self.server.has_source("OUT").then_some(())
        });
    }
}

/// Continues `SELECT k, function FROM sales GROUP BY k` from one stored row, with the sales 100 and 50 behind it and 7 ahead.
#[track_caller]
fn check(
    format: &str,
    (function, kind): (&str, &str),
    stored: &str,
    expected: Data,
) -> Vec<String> {
    let broker = broker();
    let node = Node::start(&broker);
    let sale = |n: i32| {
        (
            "a",
            if format == "JSON" {
                format!("{{\"N\":{n}}}")
            } else {
                n.to_string()
            },
        )
    };

    let changelog = format!("{APPLICATION}-{TOTALS}");
    node.create_topic("sales", 1);
    node.create_topic(&changelog, 1);
    node.produce("sales", JAVA, &[sale(100), sale(50)]);
    node.produce(&changelog, JAVA, &[("a", stored)]);
    node.commit(&["sales"], 1);
    node.produce("sales", JAVA, &[sale(7)]);

    let aggregate = aggregate("streamAggregateV1", format, function);
    let last = select(
        "tableSelectV1",
        "Aggregate/Project",
        &aggregate,
        &["KSQL_AGG_VARIABLE_0 AS X"],
    );
    node.command(
        "Table",
        &format!("`K` STRING KEY, `X` {kind}"),
        &last,
        &Value::Null,
    );
    node.await_rows("SELECT x FROM out;", &[row([expected])]);
    node.internal_topics("Q_1")
}

fn aggregate(kind: &str, format: &str, function: &str) -> Value {
    let sales = source("streamSourceV1", "KsqlTopic/Source", "sales", format);
    let prepared = select(
        "streamSelectV1",
        "Aggregate/Prepare",
        &sales,
        &["K AS K", "N AS N"],
    );
    let grouped = json!({ "source": prepared, "internalFormats": formats(format) });
    let fields = json!({
        "source": step("streamGroupByKeyV1", "Aggregate/GroupBy", grouped), "internalFormats": formats(format),
        "nonAggregateColumns": ["K", "N"], "aggregationFunctions": [function],
    });
    step(kind, "Aggregate/Aggregate", fields)
}

#[test]
fn aggregates_continue_from_their_changelogs() {
    // The stored values differ from what the topic would give, so a rebuild would show.
    let json = |state: &str| format!(r#"{{"K":"a","N":50,"KSQL_AGG_VARIABLE_0":{state}}}"#);
    for (format, function, stored, expected) in [
        (
            "DELIMITED",
            ("SUM(N)", "INTEGER"),
            "a,50,1000".to_owned(),
            1007.into(),
        ),
        (
            "JSON",
            ("AVG(N)", "DOUBLE"),
            json(r#"{"SUM":13,"COUNT":3}"#),
            5.0.into(),
        ),
        (
            "JSON",
            ("EARLIEST_BY_OFFSET(N)", "INTEGER"),
            json(r#"{"SEQ":4,"VAL":9}"#),
            9.into(),
        ),
        // An earlier release has written this one.
        (
            "JSON",
            ("SUM(N)", "INTEGER"),
            r#"{"STATE_0":2000}"#.to_owned(),
            2007.into(),
        ),
    ] {
        assert_eq!(check(format, function, &stored, expected), [TOTALS]);
    }
}

#[test]
fn state_that_cannot_be_continued_is_rebuilt_beside_the_old_one() {
    let stored = r#"{"K":"a","N":50,"KSQL_AGG_VARIABLE_0":[0,3,0]}"#;
    let topics = check(
        "JSON",
        ("COUNT_DISTINCT(N)", "BIGINT"),
        stored,
        3_i64.into(),
    );
    assert_eq!(topics, [TOTALS.to_owned(), format!("rebuilt-{TOTALS}")]);
}

#[test]
fn a_window_of_ksqldb_8_is_continued() {
    let broker = broker();
    let node = Node::start(&broker);
    let changelog = format!("{APPLICATION}-{TOTALS}");
    node.create_topic("sales", 1);
    node.create_topic(&changelog, 1);

    // One window, from 1970 on, has all records.
    let key = [&b"a"[..], &[0; 12]].concat();
    node.produce(
        &changelog,
        JAVA,
        &[(key, r#"{"K":"a","N":1,"KSQL_AGG_VARIABLE_0":150}"#)],
    );
    node.commit(&["sales"], 1);
    node.produce("sales", JAVA, &[("a", r#"{"N":7}"#)]);

    let mut aggregate = aggregate("streamWindowedAggregateV1", "JSON", "SUM(N)");
    let size = json!({ "value": 100_000, "timeUnit": "DAYS" });
    aggregate["windowExpression"] =
        json!({ "size": size, "gracePeriod": null, "windowType": "TUMBLING" });

    let last = select(
        "tableSelectV1",
        "Aggregate/Project",
        &aggregate,
        &["KSQL_AGG_VARIABLE_0 + N AS X"],
    );
    let window = json!({ "type": "TUMBLING", "size": 8.64e9 });
    node.command("Table", "`K` STRING KEY, `X` INTEGER", &last, &window);
    node.await_rows("SELECT x FROM out;", &[row([164.into()])]);
}

/// Starts a join of the stream `s` with the table `t`, in the form of ksqlDB 5.5, behind what they have.
fn start_join(node: &Node) {
    node.commit(&["s", "t"], 3);
    let stream = source("streamSourceV1", "KafkaTopic_Left/Source", "s", "JSON");
    let table = source("tableSourceV1", "KafkaTopic_Right/Source", "t", "JSON");
    let fields = json!({
        "joinType": "INNER", "internalFormats": formats("JSON"),
        "leftSource": select("streamSelectV1", "PrependAliasLeft", &stream, &["N AS S_N"]),
        "rightSource": select("tableSelectV1", "PrependAliasRight", &table, &["N AS T_N", "K AS T_K"]),
    });
    let join = step("streamTableJoinV1", "Join", fields);
    let last = select(
        "streamSelectV1",
        "Project",
        &join,
        &["S_N AS A", "T_N AS B", "T_K AS C"],
    );
    node.command(
        "Stream",
        "`K` STRING KEY, `A` INTEGER, `B` INTEGER, `C` STRING",
        &last,
        &Value::Null,
    );
}

#[test]
fn a_table_without_a_changelog_is_read_again_and_its_stream_is_not() {
    let broker = broker();
    let node = Node::start(&broker);
    for topic in ["t", "s"] {
        node.create_topic(topic, 3);
        node.fill(topic, JAVA);
    }
    start_join(&node);
    node.produce("s", JAVA, &[("key-3", r#"{"N":30}"#)]);
    node.await_rows(
        "SELECT a, b, c FROM out;",
        &[row([30.into(), 3.into(), "key-3".into()])],
    );
}

#[test]
fn state_that_kcat_has_partitioned_stays_until_a_join_would_miss_rows() {
    let broker = broker();
    let node = Node::start(&broker);
    let changelog = format!("{APPLICATION}-KafkaTopic_Right-Reduce-changelog");
    for topic in ["t", "s", &changelog] {
        node.create_topic(topic, 3);
        node.fill(topic, KCAT);
    }

    start_join(&node);
    node.fill("s", KCAT);
    node.await_count("SELECT * FROM out WHERE a = b;", 12);
    assert_eq!(
        node.internal_topics("Q_1"),
        ["KafkaTopic_Right-Reduce-changelog"]
    );
    node.fill("s", JAVA);

    let error = testkit::eventually("an error", || {
        node.server
            .components
            .engine
            .current()
            .ksql()
            .queries()
            .next()?
            .1
            .error
            .clone()
    });
    assert!(
        error.contains("different partitioners") && error.contains("create it again"),
        "{error}"
    );
}
