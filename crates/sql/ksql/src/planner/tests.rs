mod changes;

use super::{KsqlPlanner, row_from_json, with_clause_notices};
use crate::{entities::entity, state::*};
use ksql_plan::text::{Statement, parse};
use serde_json::Value;
use sql_catalog::engine::*;

const TOPICS: [&str; 2] = ["orders", "users"];

/// An engine with its command topic, as one server has it.
#[derive(Clone)]
struct Server {
    engine: Engine,
    session: Session,
    log: Vec<(Vec<u8>, Vec<u8>)>,
    actions: Vec<Action>,
}

impl Default for Server {
    fn default() -> Self {
        Self {
            engine: new_engine(Default::default()),
            session: Session::default(),
            log: Vec::new(),
            actions: Vec::new(),
        }
    }
}

fn topics() -> Topics {
    TOPICS
        .iter()
        .map(|name| {
            (
                (*name).to_owned(),
                TopicInfo {
                    partitions: 4,
                    replicas: 1,
                },
            )
        })
        .collect()
}

impl Server {
    /// Runs statements, and returns the answer to the last one or the first error.
    fn run(&mut self, text: &str) -> std::result::Result<Value, String> {
        let mut answer = Value::Null;
        for parsed in parse(text).map_err(|error| error.to_string())? {
            let reply =
                KsqlPlanner::new(&self.engine).prepare(&parsed, &mut self.session, &topics(), 5);
            answer = match reply.map_err(|error| error.to_string())? {
                Outcome::Response(response) => entity(&parsed.text, &response),
                Outcome::Write(write) => {
                    let value = serde_json::to_vec(&write.command).unwrap();
                    self.receive(write.id.as_key(), value);
                    serde_json::to_value(self.engine.status(&write.id).unwrap()).unwrap()
                }
                Outcome::SessionChanged
                | Outcome::Insert(_)
                | Outcome::InsertAll(_)
                | Outcome::External(_) => Value::Null,
            };
        }
        Ok(answer)
    }

    fn receive(&mut self, key: Vec<u8>, value: Vec<u8>) {
        let offset = self.log.len() as i64;
        self.actions
            .extend(self.engine.apply_record(offset, Some(&key), Some(&value)));
        self.log.push((key, value));
    }

    #[track_caller]
    fn ok(&mut self, text: &str) -> Value {
        self.run(text)
            .unwrap_or_else(|error| panic!("{text}\n{error}"))
    }

    #[track_caller]
    fn fails(&mut self, text: &str, expected: &str) {
        let error = self.run(text).expect_err(text);
        assert!(
            error.contains(expected),
            "{text}\ngave    {error}\nand not {expected}"
        );
    }

    fn ids(&self) -> Vec<&str> {
        self.engine.ksql().queries().map(|(id, _)| id).collect()
    }
}

const ORDERS: &str = "CREATE STREAM orders (id INT KEY, city STRING, price DOUBLE) WITH (kafka_topic='orders', value_format='JSON');";

fn server() -> Server {
    let mut server = Server::default();
    server.ok(ORDERS);
    server
}

#[test]
fn the_numbers_of_queries_skip_those_that_another_server_took_from_offsets() {
    let mut server = Server::default();
    server.ok("CREATE STREAM a (v INT) WITH (kafka_topic='orders', value_format='JSON');");
    server.ok("CREATE STREAM b AS SELECT * FROM a;");
    let mut replayed = Server::default();
    for (offset, (key, value)) in [0, 4].into_iter().zip(&server.log) {
        let value = String::from_utf8_lossy(value).replace("CSAS_B_1", "CSAS_B_3");
        replayed
            .engine
            .apply_record(offset, Some(key), Some(value.as_bytes()));
    }
    assert_eq!(
        replayed.ok("CREATE STREAM c AS SELECT * FROM a;")["queryId"],
        "CSAS_C_4"
    );
}

#[test]
fn a_query_starts_and_ends_with_its_source() {
    let mut server = server();
    let status = server.ok("CREATE STREAM big AS SELECT * FROM orders WHERE price > 10;");
    assert_eq!(status["queryId"], "CSAS_BIG_1");
    assert!(matches!(server.actions.as_slice(), [Action::Start(query)] if query.sink == "BIG"));
    server.fails(
        "DROP STREAM orders;",
        "The following streams and/or tables read from this source: [BIG]",
    );
    server.ok("DROP STREAM big; DROP STREAM orders;");
    assert_eq!(
        server.actions.last(),
        Some(&Action::Stop("CSAS_BIG_1".to_owned()))
    );
    assert_eq!(server.engine.ksql().catalogue().sources().count(), 0);
}

#[test]
fn a_query_that_inserts_must_be_terminated_first() {
    let mut server = server();
    server.ok("CREATE STREAM copy (id INT KEY, city STRING, price DOUBLE) WITH (kafka_topic='c', partitions=1, value_format='JSON');");
    server.ok("INSERT INTO copy SELECT * FROM orders;");
    server.fails(
        "DROP STREAM copy;",
        "write into this source: [INSERTQUERY_2]",
    );
    server.ok("TERMINATE INSERTQUERY_2; DROP STREAM copy;");
}

#[test]
fn a_replaced_query_keeps_its_id() {
    let mut server = server();
    server.ok("CREATE STREAM big AS SELECT id, city FROM orders;");
    server.ok("CREATE OR REPLACE STREAM big AS SELECT id, city, price FROM orders;");
    assert_eq!(server.ids(), ["CSAS_BIG_1"]);
    assert_eq!(server.actions.len(), 2);
}

#[test]
fn a_bad_command_harms_only_itself() {
    let mut server = server();
    let unreadable = [
        "this is not JSON".to_owned(),
        r#"{"statement": "CREATE STREAM x AS ...;", "plan": {"@type": "ksqlPlanV9"}}"#.to_owned(),
        r#"{"statement": "SELECT * FORM orders;"}"#.to_owned(),
        r#"{"statement": "TERMINATE NOBODY_1;"}"#.to_owned(),
        "[1, 2]".to_owned(),
        String::new(),
    ];

    for value in unreadable {
        server.receive(b"\"a/b/c\"".to_vec(), value.into_bytes());
    }
    assert_eq!(server.engine.apply_record(99, None, None), []);
    assert_eq!(server.engine.ksql().broken().count(), 6);

    let status =
        server.ok("CREATE TABLE t AS SELECT city, COUNT(*) AS n FROM orders GROUP BY city;");
    assert_eq!(status["status"], "SUCCESS");
    let listed = server.ok("LIST QUERIES;");
    assert_eq!(listed["queries"].as_array().unwrap().len(), 7);
    server.ok("TERMINATE COMMAND_2;");
    assert_eq!(server.engine.ksql().broken().count(), 5);
}

#[test]
fn the_loser_of_a_race_changes_nothing() {
    let mut server = server();
    // Another server has judged the same statement before it saw the first command.
    let (key, value) = server.log[0].clone();
    server.receive(key, value);
    let id = CommandId("stream/`ORDERS`/create".to_owned());
    assert_eq!(server.engine.status(&id).unwrap().status, Progress::Error);
    assert_eq!(server.engine.ksql().catalogue().sources().count(), 1);
}

#[test]
fn equal_commands_make_equal_servers() {
    let mut first = server();
    first.ok(
        "CREATE TYPE place AS STRUCT<city STRING>; CREATE STREAM a AS SELECT * FROM orders; PAUSE CSAS_A_2;",
    );
    first.ok("ALTER SYSTEM 'ksql.query.pull.stream.enabled'='false'; DROP TYPE place;");

    let mut second = Server::default();
    for (key, value) in first.log.clone() {
        second.receive(key, value);
    }

    assert_eq!(
        first.ok("LIST QUERIES EXTENDED;"),
        second.ok("LIST QUERIES EXTENDED;")
    );
    assert_eq!(
        first.ok("LIST STREAMS EXTENDED;"),
        second.ok("LIST STREAMS EXTENDED;")
    );
    assert_eq!(first.actions, second.actions);
}

#[test]
fn topics_are_made_where_they_are_missing() {
    let mut server = server();
    let missing = "CREATE STREAM a (b INT) WITH (kafka_topic='none', value_format='JSON');";
    server.fails(missing, "Topic 'none' does not exist.");
    let wrong =
        "CREATE STREAM a (b INT) WITH (kafka_topic='users', partitions=2, value_format='JSON');";
    server.fails(wrong, "KSQL expects 2 partitions (topic has 4)");

    let statement =
        parse("CREATE TABLE n AS SELECT city, COUNT(*) AS n FROM orders GROUP BY city;").unwrap();
    let reply = KsqlPlanner::new(&server.engine)
        .prepare(&statement[0], &mut Session::default(), &topics(), 0)
        .unwrap();
    let Outcome::Write(write) = reply else {
        panic!("{reply:?}")
    };

    let topic = write.creates.unwrap();
    assert_eq!(
        (topic.name.as_str(), topic.partitions, topic.replicas),
        ("N", 4, Some(1))
    );
    assert_eq!(topic.configs["cleanup.policy"], "compact");
}

#[test]
fn settings_and_variables_belong_to_the_session() {
    let mut server = server();
    server.ok("SET 'auto.offset.reset'='earliest'; DEFINE name='x';");
    assert_eq!(server.ok("LIST VARIABLES;")["variables"][0]["value"], "x");
    let query = |server: &Server| {
        let Statement::Query(query) = parse("SELECT * FROM orders EMIT CHANGES;")
            .unwrap()
            .remove(0)
            .statement
        else {
            panic!("this is a query")
        };
        KsqlPlanner::new(&server.engine)
            .select(&query, &server.session)
            .unwrap()
            .from_beginning
    };
    assert!(query(&server));
    server.ok("UNSET 'auto.offset.reset'; UNDEFINE name;");
    assert!(!query(&server));
    server.ok("SET 'ksql.streams.auto.offset.reset'='earliest';");
    assert!(query(&server));
    server.fails(
        "SET 'auto.ofset.reset'='earliest';",
        "Did you mean auto.offset.reset?",
    );
    server.fails(
        "SET 'auto.offset.reset'='earlyest';",
        "Did you mean earliest?",
    );
}

#[test]
fn nobody_sees_the_servers_passwords() {
    let settings = [
        ("sasl.jaas.config", "user password='quite-secret'"),
        (
            "ksql.schema.registry.basic.auth.user.info",
            "me:quite-secret",
        ),
        ("ksql.streams.commit.interval.ms", "100"),
    ];

    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let mut server = Server {
        engine: new_engine(settings.into()),
        ..Server::default()
    };
    let shown = server.ok("SHOW PROPERTIES;").to_string();
    server.ok(ORDERS);

    let command = String::from_utf8(server.log[0].1.clone()).unwrap();
    for text in [shown, command] {
        assert!(
            text.contains("commit.interval.ms") && !text.contains("quite-secret"),
            "{text}"
        );
    }
}

#[track_caller]
fn inserts(values: &str, expected: std::result::Result<(&[u8], &str), &str>) {
    let server = server();
    let statement = parse(&format!("INSERT INTO orders {values};")).unwrap();
    let reply = KsqlPlanner::new(&server.engine).prepare(
        &statement[0],
        &mut Session::default(),
        &topics(),
        5,
    );
    match (reply, expected) {
        (Ok(Outcome::Insert(found)), Ok((key, value))) => {
            assert_eq!(found.key.unwrap_or_default(), key, "{values}");
            assert_eq!(
                String::from_utf8(found.value.unwrap()).unwrap(),
                value,
                "{values}"
            );
        }
        (Err(error), Err(expected)) => {
            assert!(error.to_string().contains(expected), "{values}: {error}");
        }
        (reply, _) => panic!("{values}: {reply:?}"),
    }
}

#[test]
fn inserted_values_become_records() {
    let all = r#"{"CITY":"Bern","PRICE":2.0}"#;
    inserts("VALUES (1, 'Bern', 2)", Ok((&[0, 0, 0, 1], all)));
    inserts(
        "(price, city, id) VALUES (2, 'Bern', 1)",
        Ok((&[0, 0, 0, 1], all)),
    );
    inserts(
        "(city) VALUES (UCASE('b'))",
        Ok((&[], r#"{"CITY":"B","PRICE":null}"#)),
    );
    inserts(
        "VALUES (1, 2, 3)",
        Err("Expected type STRING for field `CITY` but got INTEGER(2)"),
    );
    inserts(
        "(id) VALUES ('x')",
        Err("Failed to insert values into 'ORDERS'. Expected type INTEGER"),
    );
    inserts("VALUES (1)", Err("Expected a value for each column"));
    inserts("(prize) VALUES (1)", Err("Did you mean PRICE?"));
}

#[test]
fn inserts_at_the_same_time_get_different_uuids() {
    let statement = parse("INSERT INTO orders (city) VALUES (UUID());").unwrap();
    let insert = |engine: &Engine| match KsqlPlanner::new(engine).prepare(
        &statement[0],
        &mut Session::default(),
        &topics(),
        5,
    ) {
        Ok(Outcome::Insert(record)) => record.value,
        other => panic!("{other:?}"),
    };
    let [one, other] = [100, 200].map(|seed| server().engine.with_seed(seed));
    assert_eq!(
        std::collections::BTreeSet::from([&one, &one, &other].map(insert)).len(),
        3
    );
}

#[test]
fn rows_of_json_become_records() {
    let server = server();
    let source = server.engine.ksql().catalogue().source("ORDERS").unwrap();
    let row = |text| row_from_json(source, text, 7, None).map_err(|error| error.to_string());
    let found = row(r#"{"id": 1, "City": "Bern", "ROWTIME": 9}"#).unwrap();
    assert_eq!((found.timestamp, found.key.unwrap()), (9, vec![0, 0, 0, 1]));
    assert!(row(r#"{"id": "x"}"#).unwrap_err().contains("Can't coerce"));
    assert!(
        row(r#"{"town": "x"}"#)
            .unwrap_err()
            .contains("Column name `TOWN` does not exist.")
    );
    assert!(row("[1]").unwrap_err().contains("a row must be an object"));
}

#[track_caller]
fn selects(query: &str, scans: bool, expected: std::result::Result<(&str, Scope), &str>) {
    let mut server = server();
    server.ok("CREATE TABLE n AS SELECT city, COUNT(*) AS n FROM orders GROUP BY city;");
    server.ok("CREATE TABLE w AS SELECT city, COUNT(*) AS n FROM orders WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY city;");
    server.ok("CREATE TABLE users (id INT PRIMARY KEY, name STRING) WITH (kafka_topic='users', value_format='JSON');");
    server.ok(&format!(
        "SET 'ksql.query.pull.table.scan.enabled'='{scans}';"
    ));

    let Statement::Query(parsed) = parse(query).unwrap().remove(0).statement else {
        panic!("{query}")
    };
    let selection = KsqlPlanner::new(&server.engine).select(&parsed, &server.session);
    match (selection, expected) {
        (Ok(found), Ok((schema, scope))) => {
            assert_eq!(
                (found.schema.to_string().as_str(), found.scope),
                (schema, scope),
                "{query}"
            );
        }
        (Err(refusal), Err(expected)) => {
            assert!(
                refusal.error.to_string().contains(expected),
                "{query}: {}",
                refusal.error
            );
        }
        (found, _) => panic!("{query}: {found:?}"),
    }
}

#[test]
fn queries_without_a_sink_need_no_key() {
    let pushed = |query: &str, schema| selects(query, true, Ok((schema, Scope::Changes)));
    pushed(
        "SELECT price, id FROM orders EMIT CHANGES;",
        "`PRICE` DOUBLE, `ID` INTEGER",
    );
    pushed(
        "SELECT city FROM orders EMIT CHANGES LIMIT 2;",
        "`CITY` STRING",
    );
    pushed(
        "SELECT COUNT(*) AS n FROM orders EMIT CHANGES;",
        "`N` BIGINT",
    );
    pushed("SELECT n FROM n EMIT CHANGES;", "`N` BIGINT");

    let windowed = "`CITY` STRING, `WINDOWSTART` BIGINT, `WINDOWEND` BIGINT, `N` BIGINT";
    pushed("SELECT * FROM w EMIT CHANGES;", windowed);
}

#[test]
fn pull_queries_ask_for_what_is_there() {
    selects(
        "SELECT * FROM n;",
        true,
        Ok(("`CITY` STRING KEY, `N` BIGINT", Scope::Latest)),
    );
    selects(
        "SELECT n FROM n WHERE city = 'Bern';",
        false,
        Ok(("`N` BIGINT", Scope::Latest)),
    );
    selects(
        "SELECT id FROM orders;",
        true,
        Ok(("`ID` INTEGER", Scope::UntilEnd)),
    );

    let windowed =
        "`CITY` STRING KEY, `WINDOWSTART` BIGINT KEY, `WINDOWEND` BIGINT KEY, `N` BIGINT";
    selects(
        "SELECT * FROM w WHERE WINDOWSTART > '2020-01-01';",
        true,
        Ok((windowed, Scope::Latest)),
    );
}

#[test]
fn pull_queries_that_cannot_be_answered_are_refused() {
    let refused = |query: &str, reason| selects(query, false, Err(reason));
    refused(
        "SELECT * FROM n JOIN w ON n.city = w.city;",
        "with JOIN needs ksql.query.pull.table.scan.enabled",
    );
    refused(
        "SELECT ROWOFFSET FROM orders;",
        "in SELECT clauses: `ROWOFFSET`",
    );
    refused("SELECT * FROM n;", "Missing WHERE clause.");
    refused(
        "SELECT * FROM n WHERE n = 1;",
        "WHERE clause missing key column for disjunct: (N = 1)",
    );
    refused(
        "SELECT * FROM n WHERE city = 'a' OR n = 1;",
        "for disjunct: (N = 1)",
    );
    refused(
        "SELECT * FROM w WHERE city > 'a';",
        "Query requires table scan to be enabled",
    );
    refused(
        "SELECT * FROM n WHERE city IN (NULL);",
        "Primary key columns can not be NULL: (CITY = null)",
    );
}

#[test]
fn a_query_for_one_key_needs_no_other_records() {
    let mut server = server();
    server.ok("CREATE TABLE n AS SELECT city, COUNT(*) AS n FROM orders GROUP BY city;");
    let key = |query: &str| {
        let Statement::Query(parsed) = parse(query).unwrap().remove(0).statement else {
            panic!("{query}")
        };
        KsqlPlanner::new(&server.engine)
            .select(&parsed, &server.session)
            .unwrap()
            .key
    };
    let wanted = key("SELECT * FROM n WHERE n > 1 AND city = 'Bern';").unwrap();
    assert!(wanted.fits(b"Bern") && !wanted.fits(b"Berne") && !wanted.fits(b"Basel"));
    assert_eq!(key("SELECT * FROM n WHERE city = 'Bern' OR n > 1;"), None);
    assert_eq!(key("SELECT * FROM n WHERE city <> 'Bern';"), None);
}

fn server_with(name: &str, value: &str) -> Server {
    let mut server = Server {
        engine: new_engine([(name.to_owned(), value.to_owned())].into()),
        ..Server::default()
    };
    server.ok(ORDERS);
    server
}

#[test]
fn the_servers_limits_hold() {
    let mut server = server_with("ksql.insert.into.values.enabled", "false");
    server.fails(
        "INSERT INTO orders VALUES (1, 'Bern', 2);",
        "The server has disabled INSERT INTO ... VALUES",
    );
    server.fails(
        "SET 'ksql.insert.into.values.enabled'='true';",
        "it is a setting of the server",
    );
    server.fails(
        "ALTER SYSTEM 'ksql.insert.into.values.enabled'='true';",
        "it is a setting of the server",
    );

    let mut server = server_with("ksql.query.persistent.active.limit", "1");
    server.ok("CREATE STREAM a AS SELECT * FROM orders; CREATE OR REPLACE STREAM a AS SELECT * FROM orders;");
    server.fails(
        "CREATE STREAM b AS SELECT * FROM orders;",
        "exceed the configured limit of 1",
    );
    server.ok("DROP STREAM a; CREATE STREAM b AS SELECT * FROM orders;");

    let mut server = server_with(
        "ksql.properties.overrides.denylist",
        "ksql.streams.num.stream.threads",
    );
    server.fails("SET 'num.stream.threads'='64';", "denylist");
    server.fails("ALTER SYSTEM 'num.stream.threads'='64';", "denylist");

    let server = server_with("ksql.pull.queries.enable", "false");
    let Statement::Query(query) = parse("SELECT * FROM orders;").unwrap().remove(0).statement
    else {
        panic!()
    };
    let refusal = KsqlPlanner::new(&server.engine)
        .select(&query, &server.session)
        .unwrap_err();
    assert!(
        refusal
            .error
            .message
            .starts_with("Pull queries are disabled"),
        "{}",
        refusal.error
    );
}

#[test]
fn a_query_keeps_the_settings_that_it_was_created_with() {
    let mut server = server_with("cache.max.bytes.buffering", "1000");
    server
        .ok("CREATE STREAM a AS SELECT * FROM orders; ALTER SYSTEM 'auto.offset.reset'='latest';");
    server.ok("SET 'ksql.streams.statestore.cache.max.bytes'='0'; CREATE STREAM b AS SELECT * FROM orders;");
    for (id, expected) in [
        ("CSAS_A_1", ["earliest", "1000"]),
        ("CSAS_B_3", ["latest", "0"]),
    ] {
        let settings = streams_settings(&server.engine.settings_of(id));
        assert_eq!(
            [
                &settings["auto.offset.reset"],
                &settings["statestore.cache.max.bytes"]
            ],
            expected,
            "{id}"
        );
    }
}

#[test]
fn commands_from_before_settings_were_reviewed_run_as_they_did() {
    let mut writer = server();
    writer.ok("CREATE STREAM a AS SELECT * FROM orders;");
    let (key, value) = writer.log[1].clone();
    let mut command: Value = serde_json::from_slice(&value).unwrap();
    command["originalProperties"] = serde_json::json!({});
    command["streamsProperties"] = serde_json::json!({
        "auto.offset.reset": "latest", "cache.max.bytes.buffering": "0", "ksql.streams.commit.interval.ms": "100",
        "producer.interceptor.classes": "a.B", "ksql.anything": "1",
    });

    let mut server = server_with("ksql.insert.into.values.enabled", "false");
    server.receive(key, command.to_string().into_bytes());
    for setting in [
        "'ksql.insert.into.values.enabled'='true'",
        "'producer.acks'='0'",
        "'num.stream.threads'='2'",
    ] {
        let command = serde_json::json!({ "statement": format!("ALTER SYSTEM {setting};") });
        server.receive(Vec::new(), command.to_string().into_bytes());
    }

    let settings = streams_settings(&server.engine.settings_of("CSAS_A_1"));
    let settings: Vec<String> = settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    assert_eq!(
        settings,
        [
            "auto.offset.reset=earliest",
            "commit.interval.ms=100",
            "num.stream.threads=2"
        ]
    );
    assert_eq!(
        server.engine.check_inserts(),
        Err(StatementError::InsertsDisabled)
    );
    assert_eq!(server.engine.ksql().broken().count(), 0);
}

#[test]
fn properties_of_a_with_clause_are_obeyed_or_refused() {
    let mut server = server_with("ksql.persistence.default.format.value", "DELIMITED");
    let create = "CREATE STREAM a (b INT) WITH (kafka_topic='a', partitions=1";
    let statement = parse(&format!(
        "{create}, cleanup_policy='Compact', value_delimiter=';');"
    ))
    .unwrap();
    let outcome = KsqlPlanner::new(&server.engine)
        .prepare(&statement[0], &mut Session::default(), &topics(), 0)
        .unwrap();
    let Outcome::Write(write) = outcome else {
        panic!("{outcome:?}")
    };
    assert_eq!(
        write.creates.as_ref().unwrap().configs["cleanup.policy"],
        "compact"
    );
    assert!(
        serde_json::to_string(&write.command.plan)
            .unwrap()
            .contains(r#""delimiter":";""#)
    );
    assert_eq!(with_clause_notices(&statement[0].statement, &write), []);

    server.fails(
        &format!("{create}, cleanup_policy='never');"),
        "CLEANUP_POLICY must be",
    );
    server.fails(
        &format!("{create}, partitions=2);"),
        "PARTITIONS has two different values",
    );
    server.fails(
        &format!("{create}, wrap_single_value='yes');"),
        "must be true or false",
    );
    server.fails(
        "ASSERT TOPIC orders WITH (retention_ms=1);",
        "and not RETENTION_MS",
    );
}

#[test]
fn keys_of_data_format_2_keep_their_bytes() {
    use ksql_topology::format::{Codec, Topic};
    let registry: std::sync::Arc<dyn schema::registry::Registry> =
        std::sync::Arc::new(schema::registry::Memory::default());
    let key = |server: &Server, name: &str| {
        let source = server.engine.ksql().catalogue().source(name).unwrap();
        let field = |it: &ksql_plan::text::Column| ksql_plan::text::Field {
            name: it.name.clone(),
            kind: it.kind.clone(),
        };
        let formats = &source.formats;
        let topic = Topic {
            registry: Some(&registry),
            name,
            is_key: true,
        };
        let columns = source.schema.key().map(field).collect();
        let codec =
            Codec::for_topic(&formats.key_format, &formats.key_features, columns, topic).unwrap();
        codec
            .write(Some(&[schema::data::Value::Decimal(Box::new(
                "1.05".parse().unwrap(),
            ))]))
            .unwrap()
            .unwrap()
    };

    let cases: [(&str, &[u8], &[u8]); 2] = [
        ("AVRO", &[0, 0, 0, 0, 1, 2, 105], &[0, 0, 0, 0, 1, 105]),
        (
            "PROTOBUF_NOSR",
            &[10, 7, 10, 1, 105, 16, 10, 24, 2],
            &[10, 7, 10, 1, 105, 16, 3, 24, 2],
        ),
    ];

    for (format, earlier, today) in cases {
        let mut new = Server {
            engine: new_engine(Default::default()).with_registry(Some(registry.clone())),
            ..Server::default()
        };
        let mut old = new.clone();
        let with =
            format!("WITH (kafka_topic='orders', key_format='{format}', value_format='JSON')");
        new.ok(&format!(
            "CREATE STREAM a (id DECIMAL(10, 2) KEY, v INT) {with}; CREATE STREAM b AS SELECT * FROM a;"
        ));
        for (id, value) in &new.log {
            let mut command: Value = serde_json::from_slice(value).unwrap();
            command["originalProperties"] = serde_json::json!({});
            old.receive(id.clone(), command.to_string().into_bytes());
        }

        assert_eq!([key(&new, "A"), key(&new, "B")], [today, today]);
        assert_eq!([key(&old, "A"), key(&old, "B")], [earlier, earlier]);
        let plan =
            serde_json::to_string(&*old.engine.ksql().queries().next().unwrap().1.plan).unwrap();
        assert_eq!(
            plan.matches(ksql_plan::catalogue::EARLIER_ENCODING).count(),
            2,
            "{plan}"
        );
        old.ok(&format!(
            "CREATE OR REPLACE STREAM a (id DECIMAL(10, 2) KEY, v INT, w INT) {with};"
        ));
        old.ok("CREATE OR REPLACE STREAM b AS SELECT * FROM a;");
        old.ok(&format!(
            "CREATE STREAM c WITH (key_format='{format}') AS SELECT * FROM a;"
        ));
        assert_eq!(
            [key(&old, "A"), key(&old, "B"), key(&old, "C")],
            [earlier, earlier, today]
        );
    }
}

#[test]
fn properties_without_effect_are_warnings() {
    let server = server_with("ksql.persistence.default.format.value", "JSON");
    let table = |more| {
        format!(
            "CREATE TABLE a (k INT PRIMARY KEY, b INT) WITH (kafka_topic='a', partitions=1, {more});"
        )
    };

    for (statement, expected) in [
        (table("retention_ms=1000"), &["RETENTION_MS"][..]),
        (
            table("retention_ms=1000, cleanup_policy='compact,delete'"),
            &[],
        ),
        (
            table("value_format='JSON', value_delimiter=';'"),
            &["VALUE_DELIMITER"],
        ),
        (
            "INSERT INTO orders WITH (partitions=2) SELECT * FROM orders;".to_owned(),
            &["PARTITIONS"],
        ),
    ] {
        let parsed = &parse(&statement).unwrap()[0];
        let outcome = KsqlPlanner::new(&server.engine)
            .prepare(parsed, &mut Session::default(), &topics(), 0)
            .unwrap();
        let Outcome::Write(write) = outcome else {
            panic!("{outcome:?}")
        };

        let notices = with_clause_notices(&parsed.statement, &write);
        assert_eq!(
            notices
                .iter()
                .map(|notice| &*notice.key)
                .collect::<Vec<_>>(),
            expected,
            "{statement}"
        );
    }
}

/// Returns a server that has read the commands of some statements, with one part of their JSON replaced.
fn replayed_with(statements: &str, present: &str, earlier: &str) -> Server {
    let mut writer = Server::default();
    let mut reader = Server::default();
    writer.ok(statements);
    for (key, value) in writer.log {
        reader.receive(
            key,
            String::from_utf8(value)
                .unwrap()
                .replace(present, earlier)
                .into_bytes(),
        );
    }
    reader
}

#[test]
fn the_sessions_of_a_stored_query_reopen_until_a_setting_says_otherwise() {
    let visits = "CREATE OR REPLACE TABLE v AS SELECT id, COUNT(*) FROM orders WINDOW SESSION (1 HOUR) GROUP BY id;";
    let mut server = replayed_with(
        &format!("{ORDERS} {visits}"),
        old_defaults::CLOSES_SESSIONS,
        "other",
    );
    let reopens = |server: &Server| {
        aggregate_options(&server.engine.settings_of("CTAS_V_1")).reopens_sessions
    };
    assert!(reopens(&server));
    server.ok(visits);
    assert!(reopens(&server));
    server.ok(&format!("SET '{REOPENS_SESSIONS}'='false'; {visits}"));
    assert!(!reopens(&server));
}

#[test]
fn a_delimited_table_of_an_old_ksqldb_keeps_its_stored_columns() {
    let mut server = replayed_with(
        "CREATE TABLE users (id INT PRIMARY KEY, n INT) WITH (kafka_topic='users', value_format='DELIMITED');
         CREATE TABLE copy AS SELECT * FROM users;",
        r#""pseudoColumnVersion":1"#,
        r#""pseudoColumnVersion":0"#,
    );
    server.ok("CREATE OR REPLACE TABLE copy AS SELECT * FROM users WHERE n > 0;");
    server.fails(
        "CREATE OR REPLACE TABLE copy AS SELECT * FROM users WHERE ROWOFFSET > 0;",
        "further columns",
    );
}

#[test]
fn only_new_queries_wait_for_all_sources() {
    let statements = format!("{ORDERS} CREATE STREAM c AS SELECT * FROM orders;");
    for (mark, waits) in [(AWAITS_ALL_SOURCES, true), ("other", false)] {
        let mut server = replayed_with(&statements, AWAITS_ALL_SOURCES, mark);
        assert_eq!(
            server
                .engine
                .settings_of("CSAS_C_1")
                .contains_key(AWAITS_ALL_SOURCES),
            waits
        );

        let replace = "CREATE OR REPLACE STREAM c AS SELECT * FROM orders;";
        server.ok(replace);
        assert_eq!(
            server
                .engine
                .settings_of("CSAS_C_1")
                .contains_key(AWAITS_ALL_SOURCES),
            waits
        );
        server.ok(&format!(
            "SET '{WATERMARK_MODE}'='off'; {replace} UNSET '{WATERMARK_MODE}'; {replace}"
        ));
        assert_eq!(server.engine.settings_of("CSAS_C_1")[WATERMARK_MODE], "off");
    }
}
