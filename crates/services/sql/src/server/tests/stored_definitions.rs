//! Every definition that a command stores comes back byte for byte.
use super::broker::{Node, quick_broker};
use crate::routing::{Route, Router};
use ksql_plan::text;
use query::Result;
use serde_json::{Deserializer, Value, json};
use sql_catalog::{
    catalog::definition::{Definition, DefinitionKind},
    engine::Session,
};
use sql_runtime::request::dialect::Dialect;
use sql_statements::statements::{
    request::PostgresStatement, script::in_session, session::ViewSession,
};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
};

const STATEMENTS: &str = "
    CREATE TABLE orders (id int PRIMARY KEY, price int);
    CREATE SOURCE clicks (id int) FROM WEBHOOK;
    CREATE MATERIALIZED VIEW alone AS SELECT count(*) AS n FROM clicks;
    CREATE MATERIALIZED VIEW revised AS SELECT count(*) AS n FROM clicks;
    CREATE OR REPLACE MATERIALIZED VIEW revised WITH (skip_records = 'clicks-0@7')
        AS SELECT count(*) AS n FROM clicks;
    CREATE MATERIALIZED VIEW member WITH (family = true) AS SELECT sum(price) AS n FROM orders;
    CREATE TABLE public.frozen AS SELECT id FROM orders;
    CREATE SINK upserts FROM (SELECT id, price FROM orders) INTO KAFKA (topic = 'upserts');
    CREATE SINK events FROM (SELECT id FROM clicks) INTO KAFKA (topic = 'events');
    CREATE MATERIALIZED VIEW retained WITH (retention = '1 day') AS SELECT id FROM clicks;";

/// The topic of a definition, its kind, and the optional fields by which earlier releases tell that.
const KINDS: [(&str, &str, &[&str]); 7] = [
    ("alone", "view", &[]),
    ("revised", "view", &["revision"]),
    ("member", "member", &["family"]),
    ("frozen", "frozen", &["isFrozen"]),
    ("upserts", "upserts", &["output"]),
    ("events", "events", &["output"]),
    ("retained", "retained", &["output", "retained"]),
];

const FIELDS_OF_KINDS: [&str; 6] = [
    "isFrozen",
    "revision",
    "family",
    "output",
    "connector",
    "retained",
];

#[test]
fn each_kind_of_definition_comes_back_byte_for_byte() {
    let broker = quick_broker();
    let node = Node::start(&broker);
    in_new_session(&node, |session| run(session, STATEMENTS));
    let engine = in_new_session(&node, |session| Ok(session.client.engine()));

    for (topic, kind, fields) in KINDS {
        let relation = engine.objects().writers_of(topic).next().expect(topic);
        let stored = serde_json::to_string(relation.definition().unwrap()).unwrap();
        assert_eq!(check_round_trip(&stored), kind);

        let mut json: Value = serde_json::from_str(&stored).unwrap();
        let is_set = |field: &&str| !matches!(json[*field], Value::Null | Value::Bool(false));
        assert_eq!(
            Vec::from_iter(FIELDS_OF_KINDS.into_iter().filter(is_set)),
            fields
        );

        // A statement would need a worker of Connect for this field, which comes last.
        if matches!(kind, "view" | "events") {
            let others = stored.strip_suffix('}').unwrap();
            assert_eq!(
                check_round_trip(&format!(r#"{others},"connector":"c"}}"#)),
                kind
            );
        }

        // A field that its kind cannot have is not dropped silently.
        if kind != "frozen" {
            json["isFrozen"] = true.into();
            json["connector"] = json!("c");
            let error = serde_json::from_value::<Definition>(json).unwrap_err();
            assert!(error.to_string().contains("fit no kind"), "{error}");
        }
    }
}

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn the_definitions_of_released_versions_come_back_byte_for_byte() {
    // No server runs here, which would do that before it reads a plan.
    ksql_plan::postgres::install();

    let beside = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../shared");
    let shared = std::env::var_os("MAINSTEM_SHARED").map_or_else(beside, PathBuf::from);

    let mut kinds = Vec::new();
    for file in shared.join("released").read_dir().unwrap() {
        let archive = file.unwrap().path();
        if archive.extension().is_some_and(|it| it == "gz") {
            let definitions = definitions_in(&command_topics(&archive));
            kinds.extend(definitions.iter().map(|it| check_round_trip(it)));
        }
    }

    assert!(kinds.len() >= 250, "only {} definitions", kinds.len());
    assert_eq!(
        BTreeSet::from_iter(kinds),
        KINDS.map(|(_, kind, _)| kind).into()
    );
}

/// Returns the kind of the definition.
fn check_round_trip(stored: &str) -> &'static str {
    let definition: Definition = serde_json::from_str(stored).expect(stored);
    assert_eq!(serde_json::to_string(&definition).unwrap(), stored);

    match definition.kind {
        DefinitionKind::View { .. } => "view",
        DefinitionKind::Member { .. } => "member",
        DefinitionKind::Frozen { .. } => "frozen",
        DefinitionKind::Upserts { .. } => "upserts",
        DefinitionKind::Events { .. } => "events",
        DefinitionKind::Retained { .. } => "retained",
    }
}

/// Returns the segments of all command topics in an archive. Their batches are not compressed.
fn command_topics(archive: &Path) -> String {
    let tar = |mode: &str, names: &[&str]| {
        let output = Command::new("tar")
            .arg(mode)
            .arg(archive)
            .args(names)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "tar cannot read {}",
            archive.display()
        );
        String::from_utf8_lossy(&output.stdout).into_owned()
    };

    let listing = tar("-tzf", &[]);
    let is_segment = |name: &&str| name.contains("_command_topic-") && name.ends_with(".log");
    let segments = Vec::from_iter(listing.lines().filter(is_segment));
    if segments.is_empty() {
        return String::new();
    }
    tar("-xzOf", &segments)
}

/// Returns the text of each definition that is not a part of another one.
fn definitions_in(segments: &str) -> Vec<String> {
    const FIELD: &str = r#""definition":"#;

    let mut definitions = Vec::new();
    // A command has its objects as JSON within a string.
    for (start, _) in segments.match_indices(r#""{\"schemas\":"#) {
        let objects: String = serde_json::from_str(first_value(&segments[start..])).unwrap();
        let mut rest = objects.as_str();
        while let Some((_, after)) = rest.split_once(FIELD) {
            let value = first_value(after);
            definitions.extend(value.starts_with('{').then(|| value.to_owned()));
            rest = &after[value.len()..];
        }
    }

    let count = |text: &str| text.matches("resultLogId").count();
    assert_eq!(
        count(&definitions.concat()),
        count(segments),
        "some definitions were not found"
    );
    definitions
}

/// Returns the JSON value with which a text begins.
fn first_value(text: &str) -> &str {
    let mut values = Deserializer::from_str(text).into_iter::<Value>();
    values.next().unwrap().unwrap();
    &text[..values.byte_offset()]
}

pub(super) fn in_new_session<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce(&mut ViewSession<'_>) -> Result<T> + Send + 'static,
) -> T {
    let server = &node.server;
    node.block_on(server.components.commands.ready()).unwrap();

    let session = Session::default();
    let running = in_session(&server.components.adhoc, &server.access, &session, work);
    node.block_on(running).unwrap().0
}

/// Commits each statement on its own.
pub(super) fn run(session: &mut ViewSession<'_>, script: &str) -> Result<()> {
    for piece in text::split(script).statements {
        let engine = session.client.engine();
        let router = Router::for_http(&engine, &session.client.session, Dialect::Postgres);
        let Route::Postgres(PostgresStatement::Definition(request)) = router.route(piece)? else {
            panic!("{piece} is not for the editor");
        };
        session.run(&request)?;
        session.commit()?;
    }
    Ok(())
}
