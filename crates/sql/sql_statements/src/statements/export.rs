//! Prints the objects of PostgreSQL's dialect as statements.
pub mod names;
pub mod postgres;
pub mod secrets;
use super::scope::{Scope, missing};
use crate::adhoc::guest::ExportedObject;
use postgres_wire::PUBLIC;
use query::{Result, definition::Name};
use secrets::ExportedSecrets;
use sql_catalog::catalog::{objects::ksql_name, relation::Relation};

/// `SHOW CREATE`.
pub(super) fn statements_of(scope: &Scope<'_>, name: &Name) -> Result<Vec<String>> {
    let path = scope.client.state.search_path();
    let schema = name
        .schema
        .as_deref()
        .or(scope.engine().schema_with(name, &path));
    let wanted = ksql_name(schema.unwrap_or(PUBLIC), &name.name);

    let sink = scope.sink_view(name)?.map(|it| it.ksql_name());
    let is_named = |name: &String| *name == wanted || Some(name) == sink.as_ref();
    let named = relations(scope, |view| is_named(&view.ksql_name()))?
        .into_iter()
        .filter(|it| is_named(&it.name));
    let statements = Vec::from_iter(named.flat_map(|it| it.statements));
    if statements.is_empty() {
        return Err(missing(name));
    }
    Ok(statements)
}

pub fn exported_secrets(scope: &Scope<'_>) -> ExportedSecrets {
    ExportedSecrets::new(scope.objects().connectors.values().map(AsRef::as_ref))
}

/// Returns the relations, the database sources and the sinks.
pub fn relations(
    scope: &Scope<'_>,
    is_wanted: impl Fn(&Relation) -> bool,
) -> Result<Vec<ExportedObject>> {
    let client = scope.client;
    let objects = scope.objects();
    let roles = scope.execution.roles()?;
    let topics = client.topics()?;

    let export = client
        .runner
        .guest()
        .export(&client.access, scope.engine(), &topics);
    let mut declared = client.wait(export)?;

    let mut in_postgres = Vec::new();
    let has_statement =
        |view: &Relation| !view.is_temporary() && (!view.is_unlisted() || view.is_kafka_sink());
    for view in objects.relations.values().filter(|it| has_statement(it)) {
        // A view in both dialects gets PostgreSQL's, unless a statement of ksqlDB's reads it.
        let name = view.ksql_name();
        let stays_in_ksql = view.is_in_both_dialects
            && declared
                .iter()
                .any(|it| it.needs.contains(&name) && objects.by_ksql_name(&it.name).is_none());
        if !is_wanted(view) {
            declared.retain(|it| it.name != name);
        } else if !stays_in_ksql && scope.execution.may_see(view)? {
            declared.retain(|it| it.name != name);
            in_postgres.push(postgres::relation(scope, view));
        }
    }
    in_postgres.sort_by_key(|it| (!it.needs.is_empty(), it.name.clone()));

    let mut connectors = Vec::from_iter(
        objects
            .connectors
            .values()
            .filter(|it| roles.owns(&it.privileges)),
    );
    connectors.sort_by_key(|it| it.full_name());
    let clauses = exported_secrets(scope).clauses;
    let of_role = |is_source: bool| {
        connectors
            .iter()
            .filter(move |it| it.is_source() == is_source)
            .map(|it| postgres::connector(objects, it, &clauses[&it.id]))
    };
    Ok(of_role(true)
        .chain(declared)
        .chain(in_postgres)
        .chain(of_role(false))
        .collect())
}
