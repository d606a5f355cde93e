use super::*;
use ksql::planner::Planning;
use sql_catalog::{
    catalog::{objects::Privileges, relation::RelationKind, stored_table::StoredTable},
    engine::{Outcome, object_changes::Edit},
};
use sql_runtime::request::dialect::DIALECT_SETTING;

/// Returns an engine with ksqlDB's stream `clicks`, the table `orders` and the view `recent`.
fn engine() -> Arc<Engine> {
    let mut engine = Engine::default();
    let stream =
        "CREATE STREAM clicks (id INT) WITH (kafka_topic='clicks', partitions=1, format='JSON');";
    let parsed = text::parse(stream).unwrap().remove(0);
    match Planning.prepare(&engine, &parsed, &mut Session::default(), &Topics::new(), 0) {
        Ok(Outcome::Write(write)) => engine.apply_next(&write),
        other => panic!("{other:?}"),
    };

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

/// Returns who gets a statement from ksqlDB's clients, from the prompt, and from psql.
fn routes(session: &Session, statement: &str) -> String {
    let engine = engine();
    let routes = [Some(Dialect::Ksql), Some(Dialect::Auto), None].map(|dialect| {
        let router = Router {
            dialect,
            ..Router::for_http(&Planning, &engine, session, Dialect::Auto, None)
        };
        match router.route(statement) {
            Ok(Route::Ksql(_) | Route::Query(Dialect::Ksql, _)) => "ksql",
            Ok(Route::Query(Dialect::Auto, _)) => "either",
            Ok(Route::Postgres(PostgresStatement::Definition(it))) if it.in_ksql.is_some() => {
                "either"
            }
            Ok(Route::Postgres(_) | Route::Query(Dialect::Postgres, _)) => "pg",
            Err(_) => "error",
        }
    });
    routes.join(" ")
}

#[test]
fn the_syntax_the_relations_and_the_port_choose_the_dialect() {
    for (statement, expected) in [
        ("SELECT * FROM clicks;", "ksql either pg"),
        ("SELECT * FROM clicks EMIT CHANGES;", "ksql ksql ksql"),
        ("SELECT * FROM orders;", "pg pg pg"),
        ("SELECT * FROM recent;", "ksql pg pg"),
        ("EXPLAIN SELECT * FROM clicks;", "ksql ksql ksql"),
        ("EXPLAIN SELECT * FROM orders;", "pg pg pg"),
        ("INSERT INTO clicks VALUES (1);", "ksql ksql ksql"),
        ("INSERT INTO orders VALUES (1);", "pg pg pg"),
        ("UPDATE clicks SET id = 1;", "ksql ksql pg"),
        ("CREATE TABLE a (id int PRIMARY KEY);", "pg pg pg"),
        ("CREATE TABLE a WITH (kafka_topic='a');", "ksql ksql ksql"),
        ("CREATE TABLE a AS SELECT * FROM clicks;", "ksql ksql ksql"),
        ("CREATE TABLE public.a AS SELECT 1;", "pg pg pg"),
        (
            "CREATE VIEW a AS SELECT * FROM clicks;",
            "ksql either either",
        ),
        ("CREATE VIEW a AS SELECT * FROM orders;", "ksql pg pg"),
        ("CREATE MATERIALIZED VIEW a AS SELECT 1;", "pg pg pg"),
        ("CREATE MATERIALIZED VIEW a;", "error error error"),
        ("DROP TABLE orders;", "pg pg pg"),
        ("DROP TABLE unknown;", "ksql ksql ksql"),
        ("DESCRIBE clicks;", "ksql ksql ksql"),
        ("DESCRIBE recent;", "pg pg pg"),
        ("SUBSCRIBE orders;", "pg pg pg"),
    ] {
        assert_eq!(
            routes(&Session::default(), statement),
            expected,
            "{statement}"
        );
    }
}

#[test]
fn the_choice_of_a_session_counts_on_every_port() {
    for (dialect, statement, expected) in [
        ("postgres", "SELECT * FROM clicks;", "pg pg pg"),
        ("postgres", "EXPLAIN SELECT * FROM clicks;", "pg pg pg"),
        ("postgres", "SHOW STREAMS;", "ksql ksql ksql"),
        ("ksql", "SELECT * FROM orders;", "ksql ksql ksql"),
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
    let router = Router::for_http(&Planning, &engine, &session, Dialect::Auto, None);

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
