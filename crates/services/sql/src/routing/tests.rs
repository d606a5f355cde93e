use super::*;
use ksql::state::{KsqlEngine, Outcome, new_engine};
use sql_catalog::{
    catalog::{objects::Privileges, relation::RelationKind, stored_table::StoredTable},
    engine::object_changes::Edit,
};

/// What the engine of the tests has in ksqlDB's dialect.
const KSQL_OBJECTS: &str = "
    CREATE STREAM clicks (id INT) WITH (kafka_topic='clicks', partitions=1, format='JSON');
    CREATE TABLE users (id INT PRIMARY KEY, n INT)
        WITH (kafka_topic='users', partitions=1, format='JSON');
    CREATE VIEW seen AS SELECT id FROM clicks;
    CREATE FUNCTION twice(n INT) RETURNS INT RETURN 2 * n;";

/// Returns an engine with those objects, the table `orders` and the view `recent`.
fn engine() -> Arc<Engine> {
    let mut engine = new_engine(Default::default());
    for parsed in text::parse(KSQL_OBJECTS).unwrap() {
        match KsqlPlanner::new(&engine).prepare(&parsed, &mut Session::default(), &Topics::new(), 0)
        {
            Ok(Outcome::Write(write)) => engine.apply_next(&write),
            other => panic!("{other:?}"),
        };
    }

    let table = RelationKind::Table(StoredTable {
        id: 1.into(),
        versions: table::Versions::new(table::Description::default()),
        topics: None,
        captured: None,
    });
    let mut objects = engine.objects().clone();
    for (id, name, kind) in [(1, "orders", table), (2, "recent", RelationKind::View)] {
        objects.put(Relation::new(
            id,
            (PUBLIC, name),
            Privileges::default(),
            kind,
        ));
    }
    let edit = Edit::new("", engine.objects(), &objects);
    Arc::new(engine).with_edits(&[edit]).unwrap()
}

/// Returns who gets a statement from ksqlDB's clients, and from any other entrance.
fn routes(session: &Session, statement: &str) -> String {
    let engine = engine();
    let routes = [Dialect::Ksql, Dialect::Postgres].map(|entrance| {
        match Router::for_http(&engine, session, entrance).route(statement) {
            Ok(Route::Ksql(_) | Route::Query(Dialect::Ksql, _)) => "ksql",
            Ok(Route::Postgres(_) | Route::Query(Dialect::Postgres, _)) => "pg",
            Err(_) => "error",
        }
    });
    routes.join(" ")
}

#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (statement, expected) in cases {
        let found = routes(&Session::default(), statement);
        assert_eq!(found, *expected, "{statement}");
    }
}

#[test]
fn a_statement_of_both_dialects_gets_that_of_its_entrance() {
    check(&[
        ("SELECT log(100) FROM clicks;", "ksql pg"),
        ("SELECT DISTINCT log(100) FROM clicks;", "ksql pg"),
        ("SELECT * FROM some_topic;", "ksql pg"),
        ("SELECT * FROM some_topic", "ksql pg"),
        ("SELECT * FROM recent;", "ksql pg"),
        ("SELECT * FROM orders;", "ksql pg"),
        ("EXPLAIN SELECT * FROM orders;", "ksql pg"),
        ("EXPLAIN SELECT * FROM clicks;", "ksql pg"),
        ("UPDATE clicks SET id = 1;", "ksql pg"),
        ("CREATE TABLE a AS SELECT * FROM orders;", "ksql pg"),
        ("CREATE TABLE a AS SELECT * FROM recent;", "ksql pg"),
        ("CREATE VIEW a AS SELECT * FROM clicks;", "ksql pg"),
        ("CREATE VIEW a AS SELECT * FROM orders;", "ksql pg"),
        ("CREATE FUNCTION f(n INT) RETURNS INT RETURN n;", "ksql pg"),
        ("DROP FUNCTION unknown;", "ksql pg"),
    ]);
}

#[test]
fn a_statement_of_one_dialect_is_handed_over_by_its_syntax() {
    check(&[
        ("SELECT * FROM clicks EMIT CHANGES;", "ksql ksql"),
        ("CREATE STREAM a AS SELECT * FROM clicks;", "ksql ksql"),
        ("CREATE TABLE a WITH (kafka_topic='a');", "ksql ksql"),
        (
            "CREATE TABLE a AS SELECT * FROM users EMIT CHANGES;",
            "ksql ksql",
        ),
        ("CREATE TABLE a (id int PRIMARY KEY);", "pg pg"),
        ("CREATE TABLE public.a AS SELECT * FROM clicks;", "pg pg"),
        ("CREATE MATERIALIZED VIEW a AS SELECT 1;", "pg pg"),
        ("CREATE MATERIALIZED VIEW a;", "error error"),
        ("SUBSCRIBE orders;", "pg pg"),
    ]);
}

#[test]
fn an_object_keeps_its_dialect() {
    check(&[
        ("INSERT INTO clicks VALUES (1);", "ksql ksql"),
        ("DESCRIBE clicks;", "ksql ksql"),
        (
            "CREATE OR REPLACE TABLE users AS SELECT * FROM clicks;",
            "ksql ksql",
        ),
        (
            "CREATE OR REPLACE VIEW seen AS SELECT * FROM clicks;",
            "ksql ksql",
        ),
        (
            "CREATE OR REPLACE FUNCTION twice(n INT) RETURNS INT RETURN n + n;",
            "ksql ksql",
        ),
        ("DROP FUNCTION twice;", "ksql ksql"),
        ("DROP TABLE unknown;", "ksql ksql"),
        ("INSERT INTO orders VALUES (1);", "pg pg"),
        ("DROP TABLE orders;", "pg pg"),
        ("DESCRIBE recent;", "pg pg"),
        (
            "CREATE OR REPLACE VIEW recent AS SELECT * FROM clicks;",
            "pg pg",
        ),
    ]);
}

#[test]
fn a_persistent_query_never_becomes_a_copy() {
    check(&[
        ("CREATE TABLE a AS SELECT * FROM users;", "ksql error"),
        (
            "CREATE TABLE a AS SELECT id, COUNT(*) FROM seen GROUP BY id;",
            "ksql error",
        ),
    ]);
}

#[test]
fn the_choice_of_a_session_counts_at_every_entrance() {
    for (dialect, statement, expected) in [
        ("postgres", "SELECT * FROM clicks;", "pg pg"),
        ("postgres", "EXPLAIN SELECT * FROM clicks;", "pg pg"),
        ("postgres", "SHOW STREAMS;", "ksql ksql"),
        ("ksql", "SELECT * FROM orders;", "ksql ksql"),
        ("ksql", "CREATE VIEW a AS SELECT * FROM users;", "ksql ksql"),
        (
            "ksql",
            "CREATE TABLE a AS SELECT * FROM users;",
            "ksql ksql",
        ),
    ] {
        let session = Session {
            properties: [(DIALECT_SETTING.to_owned(), dialect.to_owned())].into(),
            ..Session::default()
        };
        assert_eq!(routes(&session, statement), expected, "{statement}");
    }
}

#[test]
fn a_script_is_ksqldbs_up_to_its_first_other_statement() {
    let engine = engine();
    let session = Session::default();
    let router = Router::for_http(&engine, &session, Dialect::Postgres);

    for (script, expected) in [
        ("", Some(0)),
        ("DROP VIEW recent; SHOW STREAMS;", None),
        ("SHOW STREAMS; SHOW TOPICS; DROP VIEW recent;", Some(2)),
        ("SHOW STREAMS; CREATE MATERIALIZED VIEW a;", Some(1)),
        ("DEFINE a='orders'; DROP TABLE ${a};", Some(1)),
        ("DEFINE a='other'; DROP TABLE ${a};", Some(2)),
    ] {
        let pieces = text::split(script)
            .statements
            .into_iter()
            .map(KsqlText::new);
        let count = match router.route_script(&Vec::from_iter(pieces)).unwrap() {
            ScriptRoute::Ksql(count) => Some(count),
            ScriptRoute::Postgres(_) => None,
        };
        assert_eq!(count, expected, "{script}");
    }
}

#[test]
fn a_statement_is_parsed_again_only_for_other_variables() {
    let engine = engine();
    let statement = KsqlText::new("DROP TABLE ${a};");
    let parse_with = |value: &str| {
        let session = Session {
            variables: [("a".to_owned(), value.to_owned())].into(),
            ..Session::default()
        };
        statement
            .clone()
            .classified(&engine, &session)
            .unwrap()
            .parsed
    };

    assert!(Arc::ptr_eq(&parse_with("one"), &parse_with("one")));
    assert_eq!(parse_with("two").text, "DROP TABLE two;");
}
