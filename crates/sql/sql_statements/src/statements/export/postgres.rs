//! Prints the objects of PostgreSQL's dialect.
use super::names::{present_text, references};
use crate::{adhoc::guest::ExportedObject, statements::scope::Scope};
use postgres_wire::PUBLIC;
use query::{
    definition::{Kind, OptionValue, SqlFunction},
    quote_identifier,
    write::Identity,
};
use sql_catalog::catalog::{
    connectors::{ManagedConnector, Role},
    objects::{EVERYBODY, Objects, Privileges, ksql_name},
    relation::{Relation, RelationKind, Target, ViewQuery},
    source::{RecordFormat, TopicSource},
};
use sql_relations::connectors::clause::{literal, options_clause};
use sql_runtime::rights::roles::spelled_role;
use table::{Description, TableColumn};

const DEFAULT_ZONE: &str = "UTC";

pub fn schemas(objects: &Objects, is_own: impl Fn(&Privileges) -> bool) -> Vec<ExportedObject> {
    let mut items = Vec::new();
    let mut public = objects.public_schema();
    let mut statements = Vec::new();
    if !public.revoke(EVERYBODY) {
        statements.push("REVOKE CREATE ON SCHEMA public FROM PUBLIC;".to_owned());
    }
    statements.extend(privileges(Kind::Schema, PUBLIC, &public));
    items.extend(
        (is_own(&public) && !statements.is_empty())
            .then(|| ExportedObject::new(PUBLIC, statements)),
    );

    for (name, schema) in objects
        .schemas
        .iter()
        .filter(|(name, schema)| is_own(schema) && objects.database_source(name).is_none())
    {
        let name = quote_identifier(name);
        // A schema takes its prefix from the ACLs of its first owner.
        let first_owner = schema.owner().filter(|_| schema.prefix.is_some());
        let clause =
            first_owner.map(|it| format!(" AUTHORIZATION {}", quote_identifier(it.principal())));
        let mut statements = vec![format!(
            "CREATE SCHEMA {name}{};",
            clause.unwrap_or_default()
        )];
        statements.extend(privileges(Kind::Schema, &name, schema));
        items.push(ExportedObject::new(&name, statements));
    }
    items
}

pub fn function(function: &SqlFunction) -> String {
    let parameters = function
        .parameters
        .iter()
        .map(|(name, kind)| match name.as_str() {
            "" => kind.to_string(),
            name => format!("{} {kind}", quote_identifier(name)),
        });
    let strict = if function.is_strict { " STRICT" } else { "" };
    let body = if function.body.contains('$') {
        literal(&function.body)
    } else {
        format!("$${}$$", function.body)
    };
    format!(
        "CREATE FUNCTION {}({}) RETURNS {}{strict}\n  AS {body};",
        function_name(function),
        Vec::from_iter(parameters).join(", "),
        function.returns
    )
}

pub fn function_name(function: &SqlFunction) -> String {
    Vec::from_iter(function.name.split('.').map(quote_identifier)).join(".")
}

pub(super) fn relation(scope: &Scope<'_>, view: &Relation) -> ExportedObject {
    let name = view.full_name();
    let query = view.latest_query();
    let mut zone = query.zone.as_str();
    let create = match &view.kind {
        RelationKind::Table(table) => {
            let description = table.versions.current();
            let defaults = description.columns.iter().flat_map(|it| &it.rules.default);
            zone = defaults
                .chain(description.checks.iter().map(|it| &it.condition))
                .next()
                .map_or("", |it| &it.zone);
            let remark = if view.is_captured() {
                "-- Its source has this table. Only a test creates it.\n"
            } else {
                ""
            };
            format!(
                "{remark}CREATE TABLE {name} {};",
                columns(description, None)
            )
        }
        RelationKind::Source(source) => {
            let system = source.webhook().map_or("KAFKA", |_| "WEBHOOK");
            // Only a webhook without a list of columns takes each body as one value.
            let takes_bodies =
                source.webhook().is_some() && source.rows.format == RecordFormat::Text;
            let list = if takes_bodies {
                String::new()
            } else {
                columns(&source.rows.description, Some(&source.rows)) + " "
            };
            let check = source
                .webhook()
                .and_then(|it| it.proof.as_ref()?.check.as_ref());
            let check = check.map_or(String::new(), |it| format!("\nCHECK ({})", it.text));
            format!(
                "CREATE SOURCE {name} {list}FROM {system}{}{check};",
                options_clause(&view.name, &source.exported_options())
            )
        }
        RelationKind::Sink(_) => format!(
            "CREATE SINK {name} FROM (\n  {}\n) INTO KAFKA{};",
            present_text(scope.objects(), query),
            stored_options(query)
        ),
        RelationKind::View | RelationKind::MaterializedView(_) | RelationKind::FrozenTable(_) => {
            view_statement(scope, view, query)
        }
    };

    let mut statements = in_zone(zone, create);
    statements.extend(notes(view));
    statements.extend(privileges(
        view.keyword(),
        &name.to_string(),
        &view.privileges,
    ));
    ExportedObject {
        name: view.ksql_name(),
        needs: needs(scope.objects(), view, query),
        statements,
    }
}

fn in_zone(zone: &str, statement: String) -> Vec<String> {
    let mut statements = vec![statement];
    if !["", DEFAULT_ZONE].contains(&zone) {
        statements.insert(0, format!("SET TIME ZONE {};", literal(zone)));
        statements.push(format!("SET TIME ZONE '{DEFAULT_ZONE}';"));
    }
    statements
}

/// Returns the options of a sink into Kafka, none of which is a secret.
fn stored_options(query: &ViewQuery) -> String {
    let options = query
        .options
        .iter()
        .map(|(name, value)| format!("{name} = {}", literal(value)));
    format!(" ({})", Vec::from_iter(options).join(", "))
}

fn needs(objects: &Objects, view: &Relation, query: &ViewQuery) -> Vec<String> {
    // A sink creates its topic with the right partitions and settings, so it comes first.
    if let RelationKind::Source(source) = &view.kind {
        return objects
            .writers_of(&source.rows.topic)
            .filter(|it| it.is_kafka_sink())
            .map(|it| it.ksql_name())
            .collect();
    }

    // The table of CREATE TABLE ... AS has forgotten its inputs.
    if view.keyword() == Kind::Table {
        let names = references(&query.text).into_iter().map(|it| it.name);
        return names
            .map(|it| ksql_name(it.schema.as_deref().unwrap_or(PUBLIC), &it.name))
            .collect();
    }

    query
        .inputs
        .iter()
        .filter_map(|input| match &input.target {
            Target::Declared(name) => Some(name.clone()),
            target => Some(objects.by_target(target)?.ksql_name()),
        })
        .collect()
}

fn view_statement(scope: &Scope<'_>, view: &Relation, query: &ViewQuery) -> String {
    let name = view.full_name();
    let text = present_text(scope.objects(), query);
    let names = Vec::from_iter(query.columns.iter().map(|it| &it.name));
    let list = match scope.context.prepare(&text, &[]) {
        Ok(bound)
            if bound
                .columns()
                .iter()
                .zip(&names)
                .all(|(column, name)| column.name == **name) =>
        {
            String::new()
        }
        bound => {
            if let Err(error) = bound {
                scope
                    .client
                    .warn(format!("the statement of {name} needs an edit: {error}"));
            }
            format!(
                " ({})",
                Vec::from_iter(names.iter().map(|it| quote_identifier(it))).join(", ")
            )
        }
    };

    let options = Vec::from_iter(
        query
            .options
            .iter()
            .map(|(name, value)| (name.clone(), OptionValue::Plain(value.clone()))),
    );
    let with = if options.is_empty() { "" } else { " WITH" };
    format!(
        "CREATE {} {name}{list}{with}{} AS\n  {text};",
        view.noun().to_uppercase(),
        options_clause(&view.name, &options)
    )
}

fn columns(table: &Description, source: Option<&TopicSource>) -> String {
    let mut items = Vec::from_iter(table.columns.iter().filter(|it| !it.is_hidden).map(column));
    for generated in source.iter().flat_map(|it| &it.generated) {
        items[generated.column] += &format!(" GENERATED ALWAYS AS ({})", generated.expression.text);
    }

    let key = Vec::from_iter(
        table
            .key_positions()
            .into_iter()
            .map(|it| quote_identifier(&table.columns[it].name)),
    );
    if !key.is_empty() {
        items.push(format!("PRIMARY KEY ({})", key.join(", ")));
    }
    items.extend(table.checks.iter().map(|it| {
        format!(
            "CONSTRAINT {} CHECK ({})",
            quote_identifier(&it.name),
            it.condition.text
        )
    }));
    items.extend(source.and_then(TopicSource::watermark_clause));
    format!("(\n  {}\n)", items.join(",\n  "))
}

fn column(column: &TableColumn) -> String {
    let mut text = format!(
        "{} {}",
        quote_identifier(&column.name),
        column.kind().format(column.column().modifier)
    );
    if let Some(default) = &column.rules.default {
        text += &format!(" DEFAULT {}", default.text);
    }
    text + match column.rules.identity {
        Some(Identity::Always) => " GENERATED ALWAYS AS IDENTITY",
        Some(Identity::ByDefault) => " GENERATED BY DEFAULT AS IDENTITY",
        None if column.rules.is_required => " NOT NULL",
        None => "",
    }
}

/// Returns the indexes and the comments.
fn notes(view: &Relation) -> Vec<String> {
    let name = view.full_name();
    let mut statements = Vec::new();
    for (index_name, index) in &view.notes.indexes {
        let keys = index
            .columns
            .iter()
            .zip(index.all_directions())
            .map(|(column, direction)| {
                quote_identifier(column)
                    + match (direction.is_descending, direction.nulls_first) {
                        (false, false) => "",
                        (false, true) => " NULLS FIRST",
                        (true, true) => " DESC",
                        (true, false) => " DESC NULLS LAST",
                    }
            });
        let unique = if index.is_unique { "UNIQUE " } else { "" };
        statements.push(format!(
            "CREATE {unique}INDEX {} ON {name} ({});",
            quote_identifier(index_name),
            Vec::from_iter(keys).join(", ")
        ));
    }

    if !view.notes.comment.is_empty() {
        statements.push(format!(
            "COMMENT ON {} {name} IS {};",
            view.noun().to_uppercase(),
            literal(&view.notes.comment)
        ));
    }
    for (column, text) in &view.notes.column_comments {
        if view.query.columns.iter().any(|it| it.name == *column) {
            statements.push(format!(
                "COMMENT ON COLUMN {name}.{} IS {};",
                quote_identifier(column),
                literal(text)
            ));
        }
    }
    statements
}

fn privileges(kind: Kind, name: &str, privileges: &Privileges) -> Vec<String> {
    let right = if kind == Kind::Schema {
        "CREATE ON SCHEMA"
    } else {
        "SELECT ON"
    };

    let owner = privileges.owner().map(|it| {
        format!(
            "ALTER {} {name} OWNER TO {};",
            kind.noun().to_uppercase(),
            spelled_role(it.principal())
        )
    });
    let grants = privileges
        .grantees
        .iter()
        .map(|it| format!("GRANT {right} {name} TO {};", spelled_role(it)));
    owner.into_iter().chain(grants).collect()
}

pub fn default_privileges(
    objects: &Objects,
    is_own: impl Fn(&Privileges) -> bool,
) -> Vec<ExportedObject> {
    let mut items = Vec::new();
    for (name, schema) in objects.schemas.iter().filter(|(_, it)| is_own(it)) {
        for grantee in schema.defaults.iter().flat_map(|it| &it.grantees) {
            let statement = format!(
                "ALTER DEFAULT PRIVILEGES IN SCHEMA {} GRANT SELECT ON TABLES TO {};",
                quote_identifier(name),
                spelled_role(grantee)
            );
            items.push(ExportedObject::new(name, vec![statement]));
        }
    }
    items
}

pub(super) fn connector(
    objects: &Objects,
    connector: &ManagedConnector,
    clause: &str,
) -> ExportedObject {
    let name = connector.full_name();
    let mut system = connector.system().to_uppercase() + clause;
    let (kind, create) = match &connector.role {
        Role::Source => (Kind::Source, format!("CREATE SOURCE {name} FROM {system};")),
        Role::SchemaSink { input, except } => {
            let mut from = quote_identifier(input);
            if !except.is_empty() {
                let names = Vec::from_iter(except.iter().map(|it| quote_identifier(it)));
                from += &format!(" EXCEPT TABLES ({})", names.join(", "));
            }
            (
                Kind::Sink,
                format!("CREATE SINK {name} FROM SCHEMA {from}\n  INTO {system};"),
            )
        }
        Role::QuerySink { view, target } => {
            // After `FROM relation`, these two have come from that relation.
            if *target != connector.name {
                add_option(&mut system, "table", target);
            }
            let namespace = connector.sink().and_then(|it| it.namespace());
            if let Some(namespace) = namespace.filter(|it| *it != connector.schema) {
                add_option(&mut system, "namespace", namespace);
            }
            let query = present_text(objects, objects.relations[view].latest_query());
            (
                Kind::Sink,
                format!("CREATE SINK {name} FROM (\n  {query}\n) INTO {system};"),
            )
        }
        Role::RelationSink { input, target } => {
            // The target keeps its name when the relation is renamed.
            let awaited = connector.wait.as_ref().and_then(|it| it.awaited.as_ref());
            let input =
                awaited.map_or_else(|| objects.relations[input].full_name(), |it| it.name());
            if *target != input.name {
                add_option(&mut system, "table", target);
            }
            (
                Kind::Sink,
                format!("CREATE SINK {name} FROM {input}\n  INTO {system};"),
            )
        }
    };

    let own_view = connector.own_view().map(|id| &objects.relations[&id]);
    let mut statements = in_zone(own_view.map_or("", |it| &it.latest_query().zone), create);
    statements.extend(privileges(kind, &name, &connector.privileges));
    let schema = if connector.is_source() {
        PUBLIC
    } else {
        &connector.schema
    };
    let needs = match own_view {
        Some(view) => needs(objects, view, view.latest_query()),
        None => objects
            .delivered_by(&connector.role)
            .values()
            .map(|it| it.ksql_name())
            .collect(),
    };
    ExportedObject {
        name: ksql_name(schema, &connector.name),
        needs,
        statements,
    }
}

/// Adds an option to what follows `INTO`, unless that has it.
fn add_option(system: &mut String, name: &str, value: &str) {
    let option = format!("{} = {}", quote_identifier(name), literal(value));
    if !system.contains('(') {
        *system += &format!(" ({option})");
    } else if !system.contains(&option) {
        *system = system.replacen('(', &format!("({option}, "), 1);
    }
}
