//! Prints the catalog as a file whose plan is empty, as far as the caller may see it.
pub(crate) mod ksql;
pub(crate) mod names;
pub(crate) mod postgres;
mod secrets;

use self::secrets::ExportedSecrets;
use super::scope::{Client, Scope, missing};
use postgres_wire::PUBLIC;
use query::{Result, definition::Name};
use serde::Serialize;
use sql_catalog::catalog::{objects::ksql_name, relation::Relation};
use sql_relations::connectors::clause::PLACEHOLDER;
use sql_runtime::request::statement::terminated;

#[derive(Serialize)]
pub struct Export {
    script: String,
    warnings: Vec<String>,
}

/// The statements of one object.
struct Item {
    /// Its name in ksqlDB's dialect, which has one for every relation.
    name: String,
    /// The names of what must come before it.
    needs: Vec<String>,
    statements: Vec<String>,
}

impl Item {
    fn new(name: &str, statements: Vec<String>) -> Self {
        Self {
            name: name.to_owned(),
            needs: Vec::new(),
            statements,
        }
    }
}

impl Client {
    pub fn export(&self) -> Result<Export> {
        let scope = self.scope(&[])?;
        let roles = scope.execution.roles()?;
        let mut all = postgres::schemas(scope.objects(), |it| roles.owns(it));
        all.extend(ksql::types(scope.engine()));
        all.extend(in_order(functions(&scope)));
        all.extend(in_order(relations(&scope, |view| {
            roles.owns(&view.privileges)
        })?));

        // These come last, because a relation may be older than they are.
        all.extend(postgres::default_privileges(scope.objects(), |it| {
            roles.owns(it)
        }));

        if roles.is_administrator() {
            all.extend(ksql::insert_queries(scope.engine()));
            match self.wait(self.worker()?.get("/connectors?expand=info")) {
                Ok(listed) => all.extend(ksql::connectors(&listed, exported_secrets(&scope))),
                Err(error) => {
                    self.warn(format!("the export lacks the plain connectors: {error}"));
                }
            }
        } else {
            self.warn("the export lacks what others own, INSERT INTO and plain connectors");
        }

        let script =
            Vec::from_iter(all.iter().map(|it| it.statements.join("\n") + "\n")).join("\n");
        if script.contains(PLACEHOLDER) {
            self.warn(format!("secrets in plain text are left out; give Connect the variables that the file names as {PLACEHOLDER}..."));
        }
        Ok(Export {
            script,
            warnings: std::iter::from_fn(|| self.control.warnings.pop()).collect(),
        })
    }
}

/// `SHOW CREATE`.
pub(in crate::statements) fn statements_of(scope: &Scope<'_>, name: &Name) -> Result<Vec<String>> {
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

fn exported_secrets(scope: &Scope<'_>) -> ExportedSecrets {
    ExportedSecrets::new(scope.objects().connectors.values().map(AsRef::as_ref))
}

/// A function in both dialects gets PostgreSQL's, unless a persistent query calls it.
fn functions(scope: &Scope<'_>) -> Vec<Item> {
    let engine = scope.engine();
    let in_queries = Vec::from_iter(
        engine
            .plans()
            .flat_map(|it| it.physical_plan.definitions())
            .map(|it| it.name),
    );
    let mut items = ksql::functions(engine);
    for stored in scope.objects().functions.values() {
        let name = stored.function.name.to_ascii_uppercase();
        if !in_queries.contains(&name) {
            items.retain(|it| {
                stored
                    .in_ksql
                    .as_ref()
                    .is_none_or(|text| !it.statements.contains(&terminated(text)))
            });
            items.push(Item::new(&name, vec![postgres::function(&stored.function)]));
        }
    }

    for item in &mut items {
        item.needs = names::called(&item.statements.concat());
    }
    items
}

/// Returns the relations, the database sources and the sinks.
fn relations(scope: &Scope<'_>, is_wanted: impl Fn(&Relation) -> bool) -> Result<Vec<Item>> {
    let client = scope.client;
    let objects = scope.objects();
    let roles = scope.execution.roles()?;
    let topics = client.topics()?;

    let mut visible = Vec::from_iter(
        client
            .wait(client.access.visible_names())?
            .into_iter()
            .map(|it| it.name),
    );
    visible.retain(|name| *name != client.service.services.log.stream);
    let mut in_ksql = ksql::relations(scope.engine(), &visible, &topics);

    let mut in_postgres = Vec::new();
    let has_statement =
        |view: &Relation| !view.is_temporary() && (!view.is_unlisted() || view.is_kafka_sink());
    for view in objects.relations.values().filter(|it| has_statement(it)) {
        // A view in both dialects gets PostgreSQL's, unless a statement of ksqlDB's reads it.
        let name = view.ksql_name();
        let stays_in_ksql = view.is_in_both_dialects
            && in_ksql
                .iter()
                .any(|it| it.needs.contains(&name) && objects.by_ksql_name(&it.name).is_none());
        if !is_wanted(view) {
            in_ksql.retain(|it| it.name != name);
        } else if !stays_in_ksql && scope.execution.may_see(view)? {
            in_ksql.retain(|it| it.name != name);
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
        .chain(in_ksql)
        .chain(in_postgres)
        .chain(of_role(false))
        .collect())
}

/// Keeps the order, apart from moving each item after those that it needs.
fn in_order(mut waiting: Vec<Item>) -> Vec<Item> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let is_ready = |item: &Item| {
            waiting
                .iter()
                .all(|other| other.name == item.name || !item.needs.contains(&other.name))
        };
        let next = waiting.iter().position(is_ready).unwrap_or(0);
        ordered.push(waiting.remove(next));
    }
    ordered
}
