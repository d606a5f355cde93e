//! Pure: derives a new table from its first batch of records.

use super::{
    plan::Plan,
    rows::{change::Change, column_types, convert::Row, evolve::Evolution, lookup, members},
    spec::{
        column::Type,
        metadata::{Definition, MAX_SNAPSHOT_AGE},
    },
    upserts::Ids,
};
use connect_api::{Error, Result, record::SinkRecord};
use file_io::format::json::to_text;
use schema::{
    data::{Value, View},
    infer::{MAX_FIELDS, Shape},
};
use serde_json::json;

/// Iceberg's defaults suit a few commits a day. With a stream, they let the metadata grow large.
const UPKEEP_PROPERTIES: [(&str, &str); 3] = [
    (MAX_SNAPSHOT_AGE, "3600000"),
    ("history.expire.min-snapshots-to-keep", "20"),
    ("write.metadata.delete-after-commit.enabled", "true"),
];

/// An error is one of the record.
pub(super) fn define(
    plan: &Plan,
    name: &str,
    key: View<'_>,
    row: View<'_>,
    batch: &[SinkRecord],
) -> Result<Definition> {
    let options = plan.options(name);
    let mut evolution = Evolution {
        rules: plan.rules,
        last_id: 0,
        last_stored_id: 0,
        identifier_ids: Vec::new(),
    };
    let mut columns = evolution.create(row).map_err(Error::new)?;
    let mut id_names = options.id_columns.clone();
    let mut field_ids = Vec::new();

    if id_names.is_empty() && plan.has_upserts {
        id_names.extend(members(key).map(|(name, _)| name.to_string()));
        // Debezium's key of a document has `_id` as `id`.
        if id_names == ["id"]
            && key.get("id").map(|it| it.value) == row.get("_id").map(|it| it.value)
        {
            id_names = vec!["_id".to_owned()];
        }
    }

    for name in id_names {
        let column = columns.iter_mut().find(|column| column.name == name);
        let column = column.ok_or_else(|| {
            Error::new(format!(
                "the id column {name} is null or missing in the value"
            ))
        })?;
        column.is_required = true;
        field_ids.push(column.id);
    }

    let mut schema = Type::Struct(columns);
    let rows = rows_of(plan, name, batch);
    column_types::widen(&mut schema, &shape_of(&rows));

    let mut named = plan.column_types.clone();
    // A source that derives schemas from values declares a null as a string.
    for (name, field) in members(row) {
        if field.value.is_null() && has_only_timestamps(&rows, name.as_str()) {
            named.entry(name.to_string()).or_insert(Type::TimestampTz);
        }
    }

    for path in options
        .partition_by
        .iter()
        .filter_map(|term| term.time_column())
    {
        let is_text = schema
            .named(path)
            .is_some_and(|column| column.kind == Type::String);
        let text = lookup(row, path).and_then(|field| field.value.as_str());
        if let Some(kind) = text.filter(|_| is_text).and_then(column_types::of_time) {
            named.entry(path.to_owned()).or_insert(kind);
        }
    }
    column_types::apply(&mut schema, "", &named, 0);

    if plan.has_upserts || !field_ids.is_empty() {
        Ids::new(&schema, &field_ids)?;
    }

    Row::new(&schema, row, plan.rules, plan.has_upserts).map_err(Error::new)?;
    with_schema(plan, name, &schema, field_ids, evolution.last_id)
}

/// Adds the partitions and the properties that the settings ask for.
pub(super) fn with_schema(
    plan: &Plan,
    name: &str,
    schema: &Type,
    field_ids: Vec<i32>,
    last_column_id: i32,
) -> Result<Definition> {
    let fields: Vec<_> = plan
        .options(name)
        .partition_by
        .iter()
        .enumerate()
        .map(|(index, term)| term.to_json(index, schema))
        .collect::<Result<_>>()?;
    let mut properties = plan.creation_properties.clone();
    let version = properties
        .remove("format-version")
        .and_then(|it| it.trim().parse().ok())
        .unwrap_or(2);
    let expires_snapshots = plan.has_upkeep && !plan.catalog_expires_snapshots;
    for (key, value) in UPKEEP_PROPERTIES.into_iter().filter(|_| expires_snapshots) {
        properties
            .entry(key.to_owned())
            .or_insert_with(|| value.to_owned());
    }

    let mut schema = schema.to_json();
    schema["schema-id"] = 0.into();
    schema["identifier-field-ids"] = field_ids.into();
    Ok(Definition {
        version,
        schema,
        last_column_id,
        spec: json!({ "spec-id": 0, "fields": fields }),
        properties,
    })
}

/// Returns the rows of a batch that go to this table.
fn rows_of<'a>(plan: &Plan, table: &str, batch: &'a [SinkRecord]) -> Vec<View<'a>> {
    let mut rows = Vec::new();
    for SinkRecord { record, .. } in batch {
        if plan
            .tables_of(record)
            .is_ok_and(|names| names.iter().any(|name| name == table))
            && let Ok(event) = plan.event_of(record)
            && let Change::Write(row) = event.change
        {
            rows.push(row);
        }
    }
    rows
}

fn shape_of(rows: &[View<'_>]) -> Shape {
    let mut shape = Shape::Unknown;
    for row in rows {
        if let Ok(json) = to_text(row.schema.map(|schema| &**schema), row.value) {
            // A row that contradicts the earlier ones is judged when it is written.
            let _ = shape.widen(&json, MAX_FIELDS);
        }
    }
    shape
}

fn has_only_timestamps(rows: &[View<'_>], name: &str) -> bool {
    let fields = rows.iter().filter_map(|row| row.get(name));
    let mut filled = fields.filter(|field| !field.value.is_null()).peekable();
    filled.peek().is_some() && filled.all(|field| matches!(field.value, Value::Timestamp(_)))
}
