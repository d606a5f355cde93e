//! What the editor and the planner of deployments decide. No case commits, so they share a catalog.
use super::broker::{Node, quick_broker};
use crate::{
    deployment::{Request, apply_file, plan_file},
    routing::{Route, Router},
};
use ksql_plan::text;
use query::Result;
use sql_catalog::{catalog::relation::Relation, engine::Session};
use sql_runtime::request::dialect::Dialect;
use sql_statements::statements::{
    request::PostgresStatement, script::in_session, session::ViewSession,
};
use std::sync::Arc;

/// It has one relation of each kind.
const FILE: &str = "
    CREATE SCHEMA s;
    CREATE TABLE s.orders (id int PRIMARY KEY, price int);
    CREATE SOURCE s.events (id int) FROM WEBHOOK;
    CREATE VIEW s.large AS SELECT id FROM s.orders WHERE price > 10;
    CREATE MATERIALIZED VIEW s.total AS SELECT count(*) AS n FROM s.large;
    CREATE TABLE s.frozen AS SELECT id FROM s.orders;";

/// Statements, and the relations that they add (+), drop (-) and change (~), or their SQLSTATE.
const EDITS: &[(&str, &str)] = &[
    ("CREATE TABLE s.a (id int);", "+a"),
    ("CREATE TABLE s.large (id int);", "42P07"),
    ("CREATE TABLE IF NOT EXISTS s.orders (id int);", ""),
    ("CREATE TABLE unknown.a (id int);", "3F000"),
    ("CREATE VIEW s.a AS SELECT * FROM s.unknown;", "42P01"),
    ("CREATE VIEW s.a AS SELECT 1; DROP VIEW s.a;", ""),
    (
        "CREATE OR REPLACE VIEW s.large AS SELECT id FROM s.orders;",
        "~large ~total",
    ),
    (
        "CREATE OR REPLACE VIEW s.large AS SELECT n FROM s.total;",
        "42P19",
    ),
    ("CREATE OR REPLACE VIEW s.large AS SELECT 1 AS a;", "42P16"),
    ("CREATE OR REPLACE VIEW s.total AS SELECT 1;", "42809"),
    (
        "CREATE OR REPLACE SOURCE s.events (id bigint) FROM WEBHOOK;",
        "~events",
    ),
    ("CREATE INDEX ON s.orders (price);", "~orders"),
    ("CREATE INDEX ON s.total (n);", "~total"),
    ("CREATE INDEX ON s.large (id);", "0A000"),
    ("CREATE INDEX ON s.events (id);", "0A000"),
    ("ALTER TABLE s.orders ADD COLUMN note text;", "~orders"),
    ("ALTER TABLE s.orders DROP COLUMN price;", "2BP01"),
    ("ALTER TABLE s.frozen ADD COLUMN note text;", "0A000"),
    ("ALTER VIEW s.large RENAME TO big;", "~big"),
    ("DROP VIEW s.orders;", "42809"),
    ("DROP TABLE s.orders;", "2BP01"),
    ("DROP TABLE s.orders CASCADE;", "-large -orders -total"),
    (
        "DROP TABLE s.frozen; DROP SOURCE s.events;",
        "-events -frozen",
    ),
    ("DROP SCHEMA s;", "2BP01"),
];

/// A part of the file, what takes its place, and the plan or its SQLSTATE.
const PLANS: &[(&str, &str, &str)] = &[
    ("SELECT", "select /* the same */", ""),
    ("SCHEMA s;", "SCHEMA s; CREATE SCHEMA t;", "Create schema t"),
    ("price int", "price int, note text", "Change table s.orders"),
    ("(id int)", "(id bigint)", "Change source s.events"),
    (
        "> 10",
        "> 20",
        "Rebuild materialized view s.total, Change view s.large",
    ),
    ("count(*)", "sum(id)", "Rebuild materialized view s.total"),
    ("CREATE SOURCE", "--", "Drop source s.events"),
    ("CREATE TABLE s.frozen", "--", "Drop table s.frozen (loss)"),
    (
        "FROM s.orders;",
        "FROM s.large;",
        "Rebuild table s.frozen (loss)",
    ),
    ("FROM s.large", "FROM s.unknown", "42P01"),
    ("SCHEMA s;", "SCHEMA s; DROP TABLE s.frozen;", "0A000"),
];

#[test]
fn the_editor_changes_what_a_statement_names_and_what_depends_on_that() {
    with_catalog(|session| {
        check(
            EDITS
                .iter()
                .map(|&(script, expected)| (script, edit(session, script), expected)),
        );
    });
}

#[test]
fn a_plan_has_what_differs_from_the_catalog() {
    with_catalog(|session| {
        check(
            PLANS.iter().map(|&(old, new, expected)| {
                (new, plan(session, &FILE.replace(old, new)), expected)
            }),
        );
    });
}

#[test]
fn each_kind_is_stored_with_the_fields_of_earlier_releases() {
    with_catalog(|session| {
        let engine = session.client.engine();
        for (name, kind, field) in [
            ("orders", "table", Some("stored")),
            ("events", "source", Some("source")),
            ("large", "view", None),
            ("total", "materializedView", Some("definition")),
            ("frozen", "table", Some("definition")),
        ] {
            let relation = &**engine.objects().relation("s", name).unwrap();
            let mut json = serde_json::to_value(relation).unwrap();

            assert_eq!(json["kind"], kind);
            for key in ["stored", "source", "definition"] {
                assert_eq!(json[key].is_object(), field == Some(key), "{name}.{key}");
            }

            json["kind"] = "sink".into();
            assert!(serde_json::from_value::<Relation>(json).is_err());
        }
    });
}

#[test]
fn an_alias_is_stored_as_earlier_releases_spell_it_and_changes_nothing() {
    const STORED: &str = "
        CREATE SOURCE hook (id int) FROM WEBHOOK (topic = 'calls');
        CREATE MATERIALIZED VIEW counted WITH (kafka_topic = 'counts', partitions = 2)
            AS SELECT count(*) AS n FROM hook;
        CREATE SINK copied FROM hook INTO KAFKA (topic = 'copies');
        CREATE SOURCE reread (id int) FROM KAFKA (topic = 's-events', format = 'json_schema');";
    const ALIASES: &str = "
        CREATE SOURCE hook (id int) FROM WEBHOOK (kafka_topic = 'calls');
        CREATE MATERIALIZED VIEW counted WITH (topic = 'counts', workers = 2)
            AS SELECT count(*) AS n FROM hook;
        CREATE SINK copied FROM hook INTO KAFKA (kafka_topic = 'copies');
        CREATE SOURCE reread (id int) FROM KAFKA (kafka_topic = 's-events', format = 'json_sr');";

    with_catalog(|session| {
        let file = |statements: &str| format!("{FILE}{statements}");
        apply_file(session, &request(&file(ALIASES))).unwrap();

        let engine = session.client.engine();
        let names = |topic: &str| {
            let writer = engine.objects().writers_of(topic).next().unwrap();
            Vec::from_iter(writer.query.options.iter().map(|(name, _)| name.clone()))
        };
        assert_eq!(names("counts"), ["kafka_topic", "partitions"]);
        assert_eq!(names("copies"), ["topic"]);
        assert_eq!(plan(session, &file(STORED)).unwrap(), "");
        assert_eq!(plan(session, &file(ALIASES)).unwrap(), "");

        edit(
            session,
            "ALTER MATERIALIZED VIEW counted SET (workers = 3);",
        )
        .unwrap();
        let edited = Arc::clone(&engine).with_edits(session.edits).unwrap();
        let view = edited.objects().relation("public", "counted").unwrap();
        assert_eq!(view.query.option("partitions"), Some("3"));
        assert_eq!(view.query.option("workers"), None);
    });
}

fn with_catalog(test: fn(&mut ViewSession<'_>)) {
    let broker = quick_broker();
    let node = Node::start(&broker);
    let adhoc = &node.server.components.adhoc;
    node.block_on(node.server.components.commands.ready())
        .unwrap();

    let work = move |session: &mut ViewSession<'_>| {
        apply_file(session, &request(FILE))?;
        test(session);
        Ok(())
    };
    node.block_on(in_session(
        adhoc,
        &node.server.access,
        &Session::default(),
        work,
    ))
    .unwrap();
}

fn request(script: &str) -> Request {
    Request {
        name: "shop".to_owned(),
        script: script.to_owned(),
        prune: true,
        ..Request::default()
    }
}

fn edit(session: &mut ViewSession<'_>, script: &str) -> Result<String> {
    session.edits.clear();
    let before = session.client.engine();
    let mut after = Arc::clone(&before);
    for piece in text::split(script).statements {
        let router = Router::for_http(&after, &session.client.session, Dialect::Postgres);
        let Route::Postgres(PostgresStatement::Definition(request)) = router.route(piece)? else {
            panic!("{piece} is not for the editor");
        };
        session.run(&request)?;
        after = Arc::clone(&before).with_edits(session.edits)?;
    }

    let mut earlier = before.objects().relations.clone();
    let mut changes = Vec::new();
    for (id, new) in &after.objects().relations {
        match earlier.remove(id) {
            None => changes.push(format!("+{}", new.name)),
            Some(old) if old != *new => changes.push(format!("~{}", new.name)),
            Some(_) => {}
        }
    }
    changes.extend(earlier.values().map(|it| format!("-{}", it.name)));
    changes.sort();
    Ok(changes.join(" "))
}

fn plan(session: &ViewSession<'_>, file: &str) -> Result<String> {
    let report = plan_file(session, &request(file))?;
    let changes = report.changes.iter().map(|it| {
        let loss = if it.loss.is_some() { " (loss)" } else { "" };
        format!("{:?} {}{loss}", it.action, it.object)
    });
    Ok(Vec::from_iter(changes).join(", "))
}

/// Each case has its name, its outcome, and the expected text or SQLSTATE.
fn check<'a>(cases: impl Iterator<Item = (&'a str, Result<String>, &'a str)>) {
    let wrong = Vec::from_iter(cases.filter(|(_, outcome, expected)| {
        outcome.as_deref().unwrap_or_else(|error| error.code().0) != *expected
    }));
    assert!(wrong.is_empty(), "{wrong:#?}");
}
