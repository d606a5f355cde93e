//! Reads the shapes of tables from PostgreSQL's catalog, with one query that locks none of them.

use super::{
    super::{
        database::rows,
        flavor::Flavor,
        names::TableId,
        shape::{Attachment, ColumnShape, OlderRows, Relation, Shape},
    },
    connection::Postgres,
    setup::run,
};
use connect_api::{Error, Result};
use serde::Deserialize;
use std::collections::BTreeMap;
use table::{Collation, TableColumn};

const SQL: Flavor = Flavor::Postgres;
const QUERY: &str = include_str!("shapes.sql");

/// A row of the query.
#[derive(Deserialize)]
struct Facts {
    namespace: String,
    name: String,
    oid: u32,
    file: String,
    attributes: usize,
    partitions: Option<String>,
    members: Option<Vec<u32>>,
    attachments: Option<BTreeMap<u32, Attachment>>,
    restriction: Option<String>,
    entry: Option<String>,
    is_filtered: bool,
    is_owned: bool,
    owner: String,
    is_owner_superuser: bool,
    may_select: bool,
    may_select_some: bool,
    has_heirs: bool,
    key: Option<Vec<i32>>,
    key_origin: Option<u32>,
    /// These two have the table or some of its partitions.
    without_identity: Option<Vec<String>>,
    unlogged: Option<Vec<String>>,
    columns: Option<Vec<Attribute>>,
}

#[derive(Deserialize)]
struct Attribute {
    number: i32,
    name: String,
    type_name: String,
    modifier: i32,
    details: Option<String>,
    labels: Option<String>,
    label_origins: Option<BTreeMap<String, u32>>,
    revision: String,
    is_required: bool,
    is_generated: bool,
    missing_value: Option<String>,
    /// The name of its type without domains, and that of an array's elements.
    base_name: String,
    enum_order: Option<Vec<String>>,
    /// Only a type with collations has these two.
    locale: Option<String>,
    is_deterministic: Option<bool>,
}

impl Postgres {
    pub(super) async fn read_shapes(&mut self, only: Option<&TableId>) -> Result<Vec<Shape>> {
        let condition = only.map_or("true".to_owned(), |id| {
            format!(
                "nspname = {} AND relname = {}",
                SQL.text(&id.namespace),
                SQL.text(&id.name)
            )
        });
        let sql = QUERY
            .replace(
                ":refuses_generated",
                &self.refuses_generated_identity().to_string(),
            )
            .replace(":is_source", &self.settings.source.is_some().to_string())
            .replace(":owns_publication", &self.owns_publication().to_string())
            .replace(":publication", &SQL.text(self.publication()))
            .replace(":condition", &condition);

        // Without a list of tables, a publication of the user's own chooses them.
        let has_publication = self.settings.source.is_some() || self.has_publication().await?;
        let settings = self.settings.clone();
        let needs_entry = |id: &TableId| match &settings.source {
            Some(source) => !source.owns_publication && !source.tables.contains(id),
            None => has_publication,
        };
        let mut shapes = Vec::new();
        for json in rows(self, &sql).await?.concat() {
            let facts: Facts = serde_json::from_str(&json)
                .map_err(|error| Error::new("the catalog cannot be read").because(error))?;
            let id = TableId::new(&facts.namespace, &facts.name);
            if self.settings.captures(&id) && (facts.entry.is_some() || !needs_entry(&id)) {
                shapes.push(Shape {
                    error: self.obstacle(&id, &facts),
                    ..shape(facts)
                });
            }
        }
        Ok(shapes)
    }

    fn obstacle(&self, id: &TableId, facts: &Facts) -> Option<String> {
        let table = SQL.table(id);
        let user = SQL.quote(self.settings.address.user.as_deref().unwrap_or_default());
        let publication = SQL.quote(self.publication());
        let alter = |tables: &[String], action: &str| {
            run(tables.iter().map(|it| format!("ALTER TABLE {it} {action}")))
        };

        let chooses_columns = self.settings.source.iter().any(|it| it.chooses_columns(id));
        let may_select = facts.may_select || chooses_columns && facts.may_select_some;
        let is_published = |number: &i32| {
            facts
                .columns
                .iter()
                .flatten()
                .any(|it| it.number == *number)
        };

        let (problem, remedy) = if let Some(tables) = &facts.unlogged {
            ("is unlogged", alter(tables, "SET LOGGED"))
        } else if let Some(tables) = &facts.without_identity
            && self.refuses_generated_identity()
            && facts.columns.iter().flatten().any(|it| it.is_generated)
        {
            (
                "has generated columns, so the log needs a primary key without them",
                format!(
                    "give it one, and {}",
                    alter(tables, "REPLICA IDENTITY DEFAULT")
                ),
            )
        } else if let Some(tables) = &facts.without_identity {
            (
                "has no key in the log",
                alter(tables, "REPLICA IDENTITY FULL"),
            )
        } else if !may_select {
            let schema = SQL.quote(&id.namespace);
            (
                "may not be read",
                format!(
                    "run: GRANT USAGE ON SCHEMA {schema} TO {user}; GRANT SELECT ON {table} TO \
                     {user};"
                ),
            )
        } else if facts.entry.is_none() && self.owns_publication() && !facts.is_owned {
            // A member of a superuser's role could become that user.
            let remedy = if facts.is_owner_superuser {
                format!("run: ALTER PUBLICATION {publication} ADD TABLE ONLY {table};")
            } else {
                format!("run: GRANT {} TO {user};", facts.owner)
            };
            ("can be published only by its owner", remedy)
        } else if facts.entry.is_none() {
            (
                "is not published yet",
                format!("run: ALTER PUBLICATION {publication} ADD TABLE {table};"),
            )
        } else if facts.is_filtered || !facts.key.iter().flatten().all(is_published) {
            (
                "is published only in part",
                format!(
                    "give {publication} its key and all operations, and set \
                     publish_via_partition_root"
                ),
            )
        } else {
            return None;
        };
        Some(format!("the table {id} {problem}; in PostgreSQL, {remedy}"))
    }
}

fn shape(facts: Facts) -> Shape {
    let (generated, logged): (Vec<_>, Vec<_>) = facts
        .columns
        .into_iter()
        .flatten()
        .partition(|it| it.is_generated);
    let position = |number: &i32| logged.iter().position(|it| it.number == *number);
    let unlogged_columns = Vec::from_iter(generated.into_iter().map(|it| it.name));
    let generated = unlogged_columns.join(", ");

    let mut lacks = Vec::new();
    if facts.has_heirs {
        lacks.push("the rows of the tables that inherit from it".to_owned());
    }
    if !generated.is_empty() {
        lacks.push(format!(
            "its generated columns, which PostgreSQL does not log: {generated}"
        ));
    }

    Shape {
        warning: (!lacks.is_empty())
            .then(|| format!("{} lacks {}", facts.name, lacks.join(", and "))),
        unlogged_columns,
        has_implicit_key: false,
        namespace: facts.namespace,
        name: facts.name,
        key: facts.key.iter().flatten().filter_map(position).collect(),
        columns: logged.into_iter().map(column).collect(),
        relation: Some(Relation {
            oid: facts.oid,
            file: facts.file,
            attributes: facts.attributes,
            partitions: facts.partitions.unwrap_or_default(),
            members: facts.members.unwrap_or_default(),
            attachments: facts.attachments.unwrap_or_default(),
            restriction: facts.restriction,
            key_origin: facts.key_origin,
            entry: facts.entry,
            is_publishable: facts.without_identity.is_none() && facts.unlogged.is_none(),
            is_owned: facts.is_owned,
        }),
        error: None,
    }
}

fn column(attribute: Attribute) -> ColumnShape {
    ColumnShape {
        collation: collation(&attribute),
        identity: attribute.number.to_string(),
        name: attribute.name,
        type_name: attribute.type_name,
        modifier: attribute.modifier,
        details: attribute.details.unwrap_or_default(),
        labels: attribute.labels.unwrap_or_default(),
        label_origins: attribute.label_origins.unwrap_or_default(),
        revision: attribute.revision,
        is_required: attribute.is_required,
        older_rows: attribute
            .missing_value
            .map_or(OlderRows::Null, OlderRows::Constant),
        ..ColumnShape::default()
    }
}

fn collation(attribute: &Attribute) -> Option<Collation> {
    /// The locales that order by code points, as the bytes of UTF-8 do.
    const BYTE_ORDERS: [&str; 7] = [
        "c",
        "c.utf-8",
        "c.utf8",
        "pg_c_utf8",
        "pg_unicode_fast",
        "posix",
        "ucs_basic",
    ];

    if let Some(labels) = &attribute.enum_order {
        return Some(Collation::Enum(labels.clone()));
    }

    let base = &attribute.base_name;
    let here = TableColumn::of_database(0, "", &attribute.type_name, -1).kind();
    match &attribute.locale {
        _ if base == "citext" || base == "money" => Some(Collation::OtherEquality(base.clone())),
        Some(locale) if attribute.is_deterministic == Some(false) => {
            Some(Collation::OtherEquality(locale.clone()))
        }
        Some(locale) if BYTE_ORDERS.contains(&locale.to_lowercase().as_str()) => None,
        Some(locale) => Some(Collation::OtherOrder(locale.clone())),
        None if here.element().unwrap_or(here).is_string() => {
            Some(Collation::OtherOrder(base.clone()))
        }
        None => None,
    }
}
