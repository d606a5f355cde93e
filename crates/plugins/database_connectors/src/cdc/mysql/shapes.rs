//! Reads the shapes of tables and their cascades from `information_schema`. MySQL's types widen to
//! PostgreSQL's.

use super::{
    super::{
        database::{Database, records, rows},
        field::Kind,
        flavor::Flavor,
        names::TableId,
        shape::{Cascade, ColumnShape, Form, OlderRows, Reaction, Shape},
    },
    catalog::{default_value, kind, literals, unless_denied},
    connection::Mysql,
};
use connect_api::Result;
use std::collections::{BTreeMap, BTreeSet};
use table::Collation;

const SQL: Flavor = Flavor::Mysql;
/// PostgreSQL adds this to a length or a scale in a type's modifier.
const MODIFIER_OFFSET: i32 = 4;

impl Mysql {
    pub(super) async fn read_shapes(&mut self, only: Option<&TableId>) -> Result<Vec<Shape>> {
        let place = self.place(only).await?;
        let mut shapes = BTreeMap::new();

        let sql = format!(
            "SELECT table_schema, table_name, table_type, (SELECT transactions FROM \
             information_schema.engines e WHERE e.engine = t.engine) FROM \
             information_schema.tables t WHERE {place} AND table_type IN ('BASE TABLE', 'SYSTEM \
             VERSIONED')"
        );
        for [namespace, name, table_type, has_transactions] in records(self, &sql).await? {
            let id = TableId::new(&namespace, &name);
            let error = match (table_type.as_str(), has_transactions.as_str()) {
                ("SYSTEM VERSIONED", _) => Some(format!(
                    "the table {id} has its history in the log; leave it out with EXCEPT TABLES"
                )),
                (_, "NO") => Some(format!(
                    "the table {id} has no transactions; in the database, run: ALTER TABLE {} \
                     ENGINE = InnoDB;",
                    SQL.table(&id)
                )),
                _ => None,
            };
            if self.settings.captures(&id) && only.is_none_or(|it| *it == id) {
                shapes.insert(
                    id,
                    Shape {
                        namespace,
                        name,
                        error,
                        ..Shape::default()
                    },
                );
            }
        }

        self.add_columns(&place, &mut shapes).await?;
        self.order_keys(&place, &mut shapes).await?;
        Ok(shapes
            .into_values()
            .filter(|it| !it.columns.is_empty())
            .collect())
    }

    /// Returns the condition for one table, or else for the databases that can have captured ones.
    async fn place(&mut self, only: Option<&TableId>) -> Result<String> {
        if let Some(id) = only {
            return Ok(format!(
                "table_schema = {} AND table_name = {}",
                SQL.text(&id.namespace),
                SQL.text(&id.name)
            ));
        }

        let names: BTreeSet<String> = match &self.settings.source {
            Some(source) => source.namespaces().map(|it| SQL.text(it)).collect(),
            None => self
                .tables()
                .await?
                .iter()
                .map(|it| SQL.text(&it.namespace))
                .collect(),
        };
        if names.is_empty() {
            return Ok("false".to_owned());
        }
        Ok(format!(
            "table_schema IN ({})",
            Vec::from_iter(names).join(", ")
        ))
    }

    async fn add_columns(
        &mut self,
        place: &str,
        shapes: &mut BTreeMap<TableId, Shape>,
    ) -> Result<()> {
        let sql = format!(
            "SELECT table_schema, table_name, column_key, column_name, data_type, column_type, \
             is_nullable, column_default IS NULL, column_default, CONCAT(extra, \
             COALESCE(generation_expression, '')), COALESCE(datetime_precision, \
             numeric_precision, character_maximum_length), numeric_scale, character_set_name, \
             collation_name FROM information_schema.columns WHERE {place} ORDER BY ordinal_position"
        );
        for [namespace, table, key, facts @ ..] in records::<14>(self, &sql).await? {
            let id = TableId::new(&namespace, &table);
            let Some(shape) = shapes.get_mut(&id) else {
                continue;
            };

            let [name, _, full_type, ..] = &facts;
            if full_type.ends_with("COMPRESSED*/") {
                shape.error = Some(format!(
                    "the column {id}.{name} is compressed in the log; define it without COMPRESSED"
                ));
            }
            shape
                .key
                .extend((key == "PRI").then_some(shape.columns.len()));
            shape.columns.push(column(facts, self.is_mariadb));
        }
        Ok(())
    }

    async fn order_keys(
        &mut self,
        place: &str,
        shapes: &mut BTreeMap<TableId, Shape>,
    ) -> Result<()> {
        let sql = format!(
            "SELECT table_schema, table_name, column_name FROM information_schema.statistics \
             WHERE {place} AND index_name = 'PRIMARY' ORDER BY seq_in_index"
        );
        for shape in shapes.values_mut() {
            shape.has_implicit_key = !shape.key.is_empty();
        }
        for [namespace, table, name] in records(self, &sql).await? {
            if let Some(shape) = shapes.get_mut(&TableId::new(&namespace, &table)) {
                shape.has_implicit_key = false;
                // Each column moves to the end in its turn.
                shape.key.sort_by_key(|it| shape.columns[*it].name == name);
            }
        }
        Ok(())
    }

    pub(super) async fn read_cascades(&mut self) -> Result<Vec<Cascade>> {
        let place = self.place(None).await?;
        let sql = format!(
            "SELECT table_schema, table_name, constraint_name, referenced_table_schema, \
             referenced_table_name, column_name, referenced_column_name FROM \
             information_schema.key_column_usage WHERE {place} AND referenced_table_name \
             IS NOT NULL ORDER BY ordinal_position"
        );
        let mut keys = BTreeMap::<_, (Vec<String>, Vec<String>)>::new();
        for [names @ .., child_column, parent_column] in records::<7>(self, &sql).await? {
            let (child_columns, parent_columns) = keys.entry(names).or_default();
            child_columns.push(child_column);
            parent_columns.push(parent_column);
        }
        let is_logged = self
            .variable("innodb_native_foreign_keys")
            .await?
            .as_deref()
            == Some("OFF");

        let mut candidates = Vec::new();
        for (names, (child_columns, parent_columns)) in keys {
            let [namespace, table, constraint, parent_namespace, parent] = names;
            let cascade = Cascade {
                child: TableId::new(&namespace, &table),
                parent: TableId::new(&parent_namespace, &parent),
                child_columns,
                parent_columns,
                on_delete: Reaction::Unknown,
                on_update: Reaction::Unknown,
                is_logged,
            };
            candidates.push((constraint, cascade));
        }

        let (captured, others): (Vec<_>, Vec<_>) = candidates
            .into_iter()
            .partition(|(_, cascade)| self.settings.reads(&cascade.child));
        let mut cascades = Vec::new();
        for (constraint, cascade) in captured {
            cascades.push(self.with_reactions(&constraint, cascade).await?);
        }
        cascades.retain(|it| [it.on_delete, it.on_update] != [Reaction::Nothing; 2]);

        // A source follows only the keys of its own tables.
        if self.settings.source.is_none() {
            self.add_indirect_deletions(&mut cascades, others).await?;
        }
        Ok(cascades)
    }

    /// Adds the deletions that reach a captured table through the `others`, which are the foreign
    /// keys of tables that are not captured.
    async fn add_indirect_deletions(
        &mut self,
        cascades: &mut Vec<Cascade>,
        mut others: Vec<(String, Cascade)>,
    ) -> Result<()> {
        let mut unvisited = cascades.clone();
        while let Some(known) = unvisited.pop() {
            if known.on_delete == Reaction::Nothing {
                continue;
            }

            let of_parent =
                Vec::from_iter(others.extract_if(.., |(_, it)| it.child == known.parent));
            for (constraint, cascade) in of_parent {
                let cascade = self.with_reactions(&constraint, cascade).await?;
                if matches!(cascade.on_delete, Reaction::Follow | Reaction::Unknown) {
                    let indirect = Cascade {
                        parent: cascade.parent,
                        parent_columns: cascade.parent_columns,
                        on_update: Reaction::Nothing,
                        ..known.clone()
                    };
                    unvisited.push(indirect.clone());
                    cascades.push(indirect);
                }
            }
        }
        Ok(())
    }

    async fn with_reactions(&mut self, constraint: &str, cascade: Cascade) -> Result<Cascade> {
        // MariaDB hides `referential_constraints` from a user who may only read.
        let sql = format!("SHOW CREATE TABLE {}", SQL.table(&cascade.child));
        let definition = unless_denied(rows(self, &sql).await)?.concat().concat();
        let start = format!("CONSTRAINT {} FOREIGN KEY", SQL.quote(constraint));
        let clause = definition.lines().find(|it| it.contains(&start));

        Ok(Cascade {
            on_delete: reaction(clause, "DELETE"),
            on_update: reaction(clause, "UPDATE"),
            ..cascade
        })
    }
}

/// `clause` is the definition of a foreign key, if the user may see it.
fn reaction(clause: Option<&str>, event: &str) -> Reaction {
    match clause {
        None => Reaction::Unknown,
        Some(text) if text.contains(&format!("ON {event} CASCADE")) => Reaction::Follow,
        Some(text) if text.contains(&format!("ON {event} SET NULL")) => Reaction::SetNull,
        Some(text) if text.contains(&format!("ON {event} SET")) => Reaction::Unknown,
        Some(_) => Reaction::Nothing,
    }
}

fn column(facts: [String; 11], is_mariadb: bool) -> ColumnShape {
    let [
        name,
        data_type,
        full_type,
        is_nullable,
        has_no_default,
        default,
        extra,
        length,
        scale,
        charset,
        collation_name,
    ] = facts;
    let length = length.parse().unwrap_or(0);
    let kind = kind(
        &data_type,
        &full_type,
        length,
        scale.parse().unwrap_or(0),
        is_mariadb,
    );
    let (type_name, modifier, form) = widened(&kind, &data_type, length);
    let is_required = is_nullable != "YES";

    // The catalog rounds floats, and shows `?` for some characters.
    let is_exact = matches!(form, Form::Same | Form::Number | Form::Bit | Form::Local)
        && !default.contains(['?', '\\', '(']);
    let older_rows = match default_value(&kind, &default, is_mariadb, false) {
        _ if !extra.is_empty() => OlderRows::Unknown,
        _ if has_no_default == "1" || is_mariadb && default == "NULL" => {
            if is_required {
                OlderRows::Unknown
            } else {
                OlderRows::Null
            }
        }
        Some(raw) if is_exact => OlderRows::Constant(form.text(&raw).into_owned()),
        _ => OlderRows::Unknown,
    };

    let collation = collation(&data_type, &full_type, collation_name);
    let labels = match (data_type.as_str(), full_type.strip_suffix(')')) {
        ("enum" | "set", Some(list)) => format!("{list},"),
        _ => String::new(),
    };
    // The modifier has the length of a `varchar`, which may grow.
    let declared = if data_type == "varchar" || !labels.is_empty() {
        data_type
    } else {
        full_type
    };
    ColumnShape {
        identity: name.to_lowercase(),
        name,
        type_name: type_name.to_owned(),
        modifier,
        details: format!("{declared} {charset} {extra}"),
        labels,
        is_required,
        older_rows,
        form,
        collation,
        ..ColumnShape::default()
    }
}

/// `name` is empty for a type without collations.
fn collation(data_type: &str, full_type: &str, name: String) -> Option<Collation> {
    match data_type {
        "enum" => {
            // A value that was no label is stored as an empty text, which sorts first.
            let mut labels = literals(full_type);
            if !labels.iter().any(String::is_empty) {
                labels.insert(0, String::new());
            }
            Some(Collation::MysqlEnum(labels))
        }
        "set" | "inet4" | "inet6" | "uuid" => Some(Collation::OtherOrder(data_type.to_owned())),
        _ if name.is_empty() || name == "binary" || name.ends_with("_bin") => None,
        _ => Some(Collation::OtherEquality(name)),
    }
}

/// Returns the type of PostgreSQL that has all values, with its modifier.
fn widened(kind: &Kind, data_type: &str, length: i32) -> (&'static str, i32, Form) {
    let decimal = |precision: i32, scale: i32| (precision << 16 | scale) + MODIFIER_OFFSET;
    match *kind {
        Kind::Int8 | Kind::Int16 | Kind::Year => ("int2", -1, Form::Number),
        Kind::Int32 => ("int4", -1, Form::Number),
        Kind::Int64 => ("int8", -1, Form::Number),
        Kind::Unsigned64 => ("numeric", decimal(20, 0), Form::Number),
        Kind::Decimal { precision, scale } => ("numeric", decimal(precision, scale), Form::Number),
        Kind::Float32 => ("float4", -1, Form::Float),
        Kind::Float64 => ("float8", -1, Form::Double),
        Kind::BitBytes(1) => ("bool", -1, Form::Bit),
        Kind::BitBytes(64) => ("numeric", decimal(20, 0), Form::Bits),
        Kind::BitBytes(_) => ("int8", -1, Form::Bits),
        Kind::Date => ("date", -1, Form::Local),
        // It can be negative, and longer than a day.
        Kind::Time(_) => ("interval", -1, Form::Local),
        Kind::Timestamp(_) => ("timestamp", -1, Form::Local),
        Kind::ZonedTimestamp(_) => ("timestamptz", -1, Form::Instant),
        Kind::Named("Json") => ("jsonb", -1, Form::Json),
        Kind::Named("Uuid") => ("uuid", -1, Form::Same),
        Kind::Text if data_type.starts_with("inet") => ("text", -1, Form::Address),
        Kind::Text if data_type.ends_with("char") && length > 0 => {
            ("varchar", length + MODIFIER_OFFSET, Form::Same)
        }
        Kind::Text | Kind::Enum(_) | Kind::Set(_) => ("text", -1, Form::Same),
        _ => ("bytea", -1, Form::Bytes),
    }
}
