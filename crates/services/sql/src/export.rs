//! Prints the catalog as a file whose plan is empty, as far as the caller may see it.
pub(crate) mod in_ksql;

use ksql::{request::statement::terminated, state::KsqlEngine};
use query::Result;
use serde::Serialize;
use sql_relations::connectors::clause::PLACEHOLDER;
use sql_statements::{
    adhoc::guest::ExportedObject,
    statements::{
        export::{exported_secrets, names, postgres, relations},
        scope::{Client, Scope},
    },
};

#[derive(Serialize)]
pub(crate) struct Export {
    script: String,
    warnings: Vec<String>,
}

pub(crate) fn export(client: &Client) -> Result<Export> {
    let scope = client.scope(&[])?;
    let roles = scope.execution.roles()?;
    let mut all = postgres::schemas(scope.objects(), |it| roles.owns(it));
    all.extend(in_ksql::types(scope.engine()));
    all.extend(in_order(functions(&scope)));
    all.extend(in_order(relations(&scope, |view| {
        roles.owns(&view.privileges)
    })?));

    // These come last, because a relation may be older than they are.
    all.extend(postgres::default_privileges(scope.objects(), |it| {
        roles.owns(it)
    }));

    if roles.is_administrator() {
        all.extend(in_ksql::insert_queries(scope.engine()));
        match client.wait(client.worker()?.get("/connectors?expand=info")) {
            Ok(listed) => all.extend(in_ksql::connectors(&listed, exported_secrets(&scope))),
            Err(error) => {
                client.warn(format!("the export lacks the plain connectors: {error}"));
            }
        }
    } else {
        client.warn("the export lacks what others own, INSERT INTO and plain connectors");
    }

    let script = Vec::from_iter(all.iter().map(|it| it.statements.join("\n") + "\n")).join("\n");
    if script.contains(PLACEHOLDER) {
        client.warn(format!("secrets in plain text are left out; give Connect the variables that the file names as {PLACEHOLDER}..."));
    }
    Ok(Export {
        script,
        warnings: std::iter::from_fn(|| client.control.warnings.pop()).collect(),
    })
}

/// A function in both dialects gets PostgreSQL's, unless a persistent query calls it.
fn functions(scope: &Scope<'_>) -> Vec<ExportedObject> {
    let engine = scope.engine();
    let in_queries = Vec::from_iter(
        engine
            .ksql()
            .plans()
            .flat_map(|it| it.physical_plan.definitions())
            .map(|it| it.name),
    );
    let mut items = in_ksql::functions(engine);
    for stored in scope.objects().functions.values() {
        let name = stored.function.name.to_ascii_uppercase();
        if !in_queries.contains(&name) {
            items.retain(|it| {
                stored
                    .in_ksql
                    .as_ref()
                    .is_none_or(|text| !it.statements.contains(&terminated(text)))
            });
            items.push(ExportedObject::new(
                &name,
                vec![postgres::function(&stored.function)],
            ));
        }
    }

    for item in &mut items {
        item.needs = names::called(&item.statements.concat());
    }
    items
}

/// Keeps the order, apart from moving each item after those that it needs.
fn in_order(mut waiting: Vec<ExportedObject>) -> Vec<ExportedObject> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let is_ready = |item: &ExportedObject| {
            waiting
                .iter()
                .all(|other| other.name == item.name || !item.needs.contains(&other.name))
        };
        let next = waiting.iter().position(is_ready).unwrap_or(0);
        ordered.push(waiting.remove(next));
    }
    ordered
}
