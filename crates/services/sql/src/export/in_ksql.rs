//! Pure: prints the objects of ksqlDB's dialect.
use ksql::{
    request::statement::{parse_ksql, terminated},
    state::{KsqlEngine, PersistentQuery},
};
use ksql_plan::text::{ColumnRole, Expression, Property, SourceKind, Statement, quoted};
use postgres_wire::parse_definition;
use serde_json::Value;
use sql_catalog::engine::{Engine, Topics, settings::check_setting, to_text};
use sql_relations::connectors::clause::{literal, placeholder};
use sql_runtime::request::dialect::DIALECT_SETTING;
use sql_statements::{adhoc::guest::ExportedObject, statements::export::secrets::ExportedSecrets};
use std::collections::BTreeMap;

pub(super) fn types(engine: &Engine) -> Vec<ExportedObject> {
    let types = engine.ksql().catalogue().types();
    types
        .map(|(name, kind)| {
            ExportedObject::new(
                name,
                vec![format!("CREATE TYPE {} AS {kind};", quoted(name))],
            )
        })
        .collect()
}

pub(super) fn functions(engine: &Engine) -> Vec<ExportedObject> {
    let definitions = engine
        .ksql()
        .functions()
        .iter()
        .flat_map(|it| it.definitions());
    definitions
        .map(|it| ExportedObject::new(&it.name, in_own_dialect(terminated(it))))
        .collect()
}

/// Returns these streams and tables, and the views that read no others.
pub(crate) fn relations(
    engine: &Engine,
    visible: &[String],
    topics: &Topics,
) -> Vec<ExportedObject> {
    let mut items = Vec::from_iter(
        visible
            .iter()
            .filter_map(|name| source(engine, name, topics)),
    );
    for (name, query) in engine.ksql().catalogue().views() {
        if engine
            .ksql()
            .sources_behind(query)
            .iter()
            .all(|it| visible.contains(it))
        {
            let statements = in_own_dialect(format!("CREATE VIEW {} AS {query};", quoted(name)));
            items.push(ExportedObject {
                name: name.to_owned(),
                needs: query.sources(),
                statements,
            });
        }
    }
    items
}

fn source(engine: &Engine, name: &str, topics: &Topics) -> Option<ExportedObject> {
    let source = engine.ksql().catalogue().source(name)?;
    let stored = engine.ksql().statement_of(name)?;
    let mut item = ExportedObject::new(name, in_own_dialect(terminated(&stored)));

    match parse_ksql(stored) {
        Some(Statement::CreateSource(mut create)) => {
            // ALTER and the registry add columns, and another cluster may lack the topic.
            if create
                .properties
                .iter()
                .all(|it| !it.name.ends_with("_SCHEMA_ID"))
            {
                create.columns.clone_from(&source.schema.0);
            }
            for key in create
                .columns
                .iter_mut()
                .filter(|it| it.role == ColumnRole::Key && source.kind == SourceKind::Table)
            {
                key.role = ColumnRole::PrimaryKey;
            }
            if let Some(topic) = topics.get(&source.topic).filter(|_| !create.read_only) {
                create.properties.retain(|it| it.name != "PARTITIONS");
                create.properties.push(Property {
                    name: "PARTITIONS".to_owned(),
                    value: Expression::Integer(topic.partitions),
                });
            }
            create.or_replace = false;
            item.statements = vec![terminated(&Statement::CreateSource(create))];
        }
        Some(Statement::CreateAs(create)) => {
            item.needs = create.query.sources();
            let id = engine.ksql().creating_query(name);
            if let Some((_, query)) = engine
                .ksql()
                .queries()
                .find(|(known, _)| Some(*known) == id.as_deref())
            {
                item.statements = with_settings(query);
            }
        }
        _ => {}
    }
    Some(item)
}

/// Returns the canonical text of each `INSERT INTO` that runs, by its id.
pub(crate) fn inserts(engine: &Engine) -> BTreeMap<String, String> {
    let parsed = engine
        .ksql()
        .queries()
        .filter_map(|(id, query)| Some((id, parse_ksql(&query.statement)?)));
    parsed
        .filter(|(_, it)| matches!(it, Statement::InsertInto { .. }))
        .map(|(id, it)| (id.to_owned(), it.to_string()))
        .collect()
}

pub(super) fn insert_queries(engine: &Engine) -> Vec<ExportedObject> {
    let inserts = inserts(engine);
    engine
        .ksql()
        .queries()
        .filter(|(id, _)| inserts.contains_key(*id))
        .map(|(id, query)| ExportedObject::new(id, with_settings(query)))
        .collect()
}

fn with_settings(query: &PersistentQuery) -> Vec<String> {
    let mut settings = to_text(&query.properties);
    // A query may have been created with a setting that no longer exists.
    settings.retain(|name, value| {
        placeholder("", name, value).is_none() && check_setting(name, value).is_ok()
    });

    let before = settings
        .iter()
        .map(|(name, value)| format!("SET {} = {};", literal(name), literal(value)));
    let after = settings
        .keys()
        .map(|name| format!("UNSET {};", literal(name)));
    before
        .chain(in_own_dialect(terminated(&query.statement)))
        .chain(after)
        .collect()
}

/// Chooses ksqlDB's dialect around a statement whose syntax PostgreSQL's has too.
fn in_own_dialect(statement: String) -> Vec<String> {
    if !matches!(parse_definition(&statement), Ok(Some(_))) {
        return vec![statement];
    }

    vec![
        format!("SET '{DIALECT_SETTING}' = 'ksql';"),
        statement,
        format!("UNSET '{DIALECT_SETTING}';"),
    ]
}

/// Takes Connect's list, and leaves out the connectors of sources and sinks.
pub(super) fn connectors(listed: &Value, mut secrets: ExportedSecrets) -> Vec<ExportedObject> {
    secrets.reserve(&listed.to_string());

    let mut items = Vec::new();
    for (name, parts) in listed.as_object().into_iter().flatten() {
        let info = &parts["info"];
        let Some(settings) = info["config"]
            .as_object()
            .filter(|it| !it.contains_key(connect_api::managed::ID))
        else {
            continue;
        };

        let lines = to_text(settings)
            .into_iter()
            .filter(|(key, _)| key != "name")
            .map(|(key, value)| {
                let shown = placeholder(name, &key, &value)
                    .map_or(value, |it| format!("${{{}}}", secrets.claim(&it)));
                format!("  {} = {}", literal(&key), literal(&shown))
            });
        let kind = if info["type"] == "sink" {
            "SINK"
        } else {
            "SOURCE"
        };
        let create = format!(
            "CREATE {kind} CONNECTOR {} WITH (\n{}\n);",
            quoted(name),
            Vec::from_iter(lines).join(",\n")
        );
        items.push(ExportedObject::new(name, vec![create]));
    }
    items
}
