//! Makes records of the values that a client inserts.
mod keys;

use super::Result;
use crate::state::conversion::fitted;
use ksql_plan::{
    catalogue::Source,
    eval::{RowError, Scope, Scratch, compile, printed},
    functions::Functions,
    text::{
        Column, Error, Expression, InsertValues, InsertedRows, SourceKind, SqlType, nearest, quoted,
    },
};
use ksql_topology::format::{Codec, Topic, for_shared_topic, from_json, json::Json};
use schema::{data::Value, registry::Registry};
use sql_catalog::engine::Insertion;
use std::sync::Arc;

/// The record that INSERT VALUES with one row writes. The statement has been checked against the catalogue.
pub fn insertion(
    source: &Source,
    insert: &InsertValues,
    functions: &Functions,
    now_ms: i64,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<Insertion> {
    let records = insertions(source, insert, functions, now_ms, registry)?;
    let [record] = records
        .try_into()
        .map_err(|_| Error::new("the statement has more than one row"))?;
    Ok(record)
}

/// The records that INSERT VALUES or DELETE writes. The statement has been checked against the catalogue.
///
/// One wrong row fails the whole statement. Equal statements at equal times give equal values.
pub fn insertions(
    source: &Source,
    insert: &InsertValues,
    functions: &Functions,
    now_ms: i64,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<Vec<Insertion>> {
    insertions_with(
        source,
        insert,
        functions,
        Scratch::new(now_ms, now_ms.unsigned_abs()),
        registry,
    )
}

/// The same with the time and the random numbers of `scratch`.
pub(super) fn insertions_with(
    source: &Source,
    insert: &InsertValues,
    functions: &Functions,
    mut scratch: Scratch,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<Vec<Insertion>> {
    let (is_delete, keys);
    let rows = match insert.rows() {
        InsertedRows::Values(rows) => {
            is_delete = false;
            rows
        }
        InsertedRows::Tombstones(condition) => {
            (is_delete, keys) = (true, keys::named_by(condition, source)?);
            keys.iter().map(Vec::as_slice).collect()
        }
        _ => return Err(Error::new("the statement writes no rows")),
    };

    let action = if is_delete {
        "delete rows from"
    } else {
        "insert values into"
    };
    let failed = |error: Error| Error {
        message: format!("Failed to {action} '{}'. {}", source.name, error.message),
        ..error
    };
    let names: Vec<&str> = if insert.columns.is_empty() {
        columns(source).map(|column| column.name.as_str()).collect()
    } else {
        insert.columns.iter().map(String::as_str).collect()
    };
    let writer = RecordWriter::new(source, registry).map_err(failed)?;
    let now_ms = scratch.now_ms;
    let new_row = |names: &[&str], expressions: &[Expression], scratch: &mut Scratch| {
        let mut row = NewRow::new(source, now_ms);
        for (name, expression) in names.iter().zip(expressions) {
            let wanted = if *name == "ROWTIME" {
                &SqlType::Bigint
            } else {
                row.kind_of(name)?
            };
            row.set(
                name,
                constant(expression, (name, wanted), functions, scratch)?,
            );
        }
        Ok(row)
    };

    let is_numbered = rows.len() > 1 && !is_delete;
    let failed_at = |index: usize, error| {
        failed(error)
            .hint(is_numbered.then(|| format!("This is row {}. No row was written.", index + 1)))
    };
    let mut new_rows = |names: &[&str]| -> Result<Vec<NewRow<'_>>> {
        scratch.share_budget(|scratch| {
            (0..)
                .zip(&rows)
                .map(|(index, row)| {
                    new_row(names, row, scratch).map_err(|error| failed_at(index, error))
                })
                .collect()
        })
    };

    let new_rows = match new_rows(&names) {
        // Values that cannot begin with the keys may be in the order of CREATE, as the release with data format 2 took them.
        Err(error) if insert.columns.is_empty() && !is_delete => {
            let declared: Vec<&str> = source
                .schema
                .0
                .iter()
                .map(|column| column.name.as_str())
                .collect();
            let new_rows = new_rows(&declared).or(Err(error))?;
            tracing::warn!(
                "an INSERT INTO {} has its values in the declared order, not the keys first; name its columns",
                source.name
            );
            new_rows
        }
        new_rows => new_rows?,
    };

    let record = |(index, row)| {
        writer
            .record(row, is_delete)
            .map_err(|error| failed_at(index, error))
    };
    new_rows.iter().enumerate().map(record).collect()
}

/// Computes the value of the column with this name and type.
fn constant(
    expression: &Expression,
    (name, wanted): (&str, &SqlType),
    functions: &Functions,
    scratch: &mut Scratch,
) -> Result<Value> {
    if expression.has_column() {
        return Err(Error::new(format!(
            "Unsupported column reference in insert value: {expression}"
        ))
        .advise("Text stands in single quotes."));
    }

    let program = compile(expression, &Scope::new(&[], functions))?;
    let value = program
        .run(&[], scratch)
        .map_err(|error| Error::new(error.to_string()))?;
    if let Some(entry) = scratch.log.pop() {
        return Err(Error::new(entry.message));
    }

    let Some(kind) = &program.kind else {
        return Ok(Value::Null);
    };
    fitted(value.clone(), kind, wanted)
        .ok()
        .flatten()
        .ok_or_else(|| {
            let shown = printed(&value, kind).unwrap_or_else(|_| "...".to_owned());
            let form = match (kind, wanted) {
                (SqlType::String, SqlType::Timestamp) => {
                    ". Timestamp format must be yyyy-mm-ddThh:mm:ss[.S]"
                }
                (SqlType::String, SqlType::Time) => ". Time format must be hh:mm:ss[.S]",
                (SqlType::String, SqlType::Date) => ". Date format must be yyyy-mm-dd",
                (SqlType::String, SqlType::Bytes) => ". BYTES are written in base64",
                _ => "",
            };
            Error::new(format!(
                "Expected type {wanted} for field {} but got {}({shown}){form}",
                quoted(name),
                kind.base_name()
            ))
        })
}

/// The record for a JSON object whose fields are columns.
pub fn row_from_json(
    source: &Source,
    text: &str,
    now_ms: i64,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<Insertion> {
    let json = Json::parse(text).map_err(|error| Error::new(format!("Invalid JSON: {error}")))?;
    let Json::Object(fields) = &json else {
        return Err(Error::new("Invalid JSON: a row must be an object"));
    };

    let mut row = NewRow::new(source, now_ms);
    for (name, json) in fields {
        // As in statements, a name is in upper case unless it is quoted.
        let name = match name
            .strip_prefix('`')
            .and_then(|name| name.strip_suffix('`'))
        {
            Some(exact) => exact.to_owned(),
            None => name.to_uppercase(),
        };

        let kind = if name == "ROWTIME" {
            &SqlType::Bigint
        } else {
            row.kind_of(&name)?
        };
        let value = from_json(json, kind).map_err(|error| {
            Error::new(format!(
                "Can't coerce a field of {} to {kind}: {error}",
                quoted(&name)
            ))
        })?;
        row.set(&name, value);
    }
    RecordWriter::new(source, registry)?.record(&row, false)
}

/// The columns that a record has: keys first.
fn columns(source: &Source) -> impl Iterator<Item = &Column> {
    source.schema.key().chain(source.schema.value())
}

struct NewRow<'a> {
    source: &'a Source,
    timestamp: i64,
    /// `None` for a column that is not given.
    key: Vec<Option<Value>>,
    value: Vec<Value>,
}

impl<'a> NewRow<'a> {
    fn new(source: &'a Source, now_ms: i64) -> Self {
        let keys = source.schema.key().count();
        let values = source.schema.value().count();
        Self {
            source,
            timestamp: now_ms,
            key: vec![None; keys],
            value: vec![Value::Null; values],
        }
    }

    fn kind_of(&self, name: &str) -> Result<&'a SqlType> {
        let found = columns(self.source).find(|column| column.name == name);
        found.map(|column| &column.kind).ok_or_else(|| {
            let near = nearest(
                name,
                columns(self.source).map(|column| column.name.as_str()),
            );
            let message = format!("Column name {} does not exist.", quoted(name));
            Error::new(message).suggest(near)
        })
    }

    fn set(&mut self, name: &str, value: Value) {
        let schema = &self.source.schema;
        if name == "ROWTIME" {
            self.timestamp = value.as_i64().unwrap_or(self.timestamp);
        } else if let Some(index) = schema.key().position(|column| column.name == name) {
            self.key[index] = Some(value);
        } else if let Some(index) = schema.value().position(|column| column.name == name) {
            self.value[index] = value;
        }
    }
}

/// Serializes rows for the topic of a source.
struct RecordWriter {
    keys: Codec,
    values: Codec,
}

impl RecordWriter {
    fn new(source: &Source, registry: Option<&Arc<dyn Registry>>) -> Result<Self> {
        let Source {
            schema,
            formats,
            topic,
            ..
        } = source;
        let topic_of = |is_key| Topic {
            registry,
            name: topic,
            is_key,
        };
        let keys = schema.key_fields();
        let values = schema.fields();
        Ok(Self {
            keys: Codec::for_topic(
                &for_shared_topic(&formats.key_format),
                &formats.key_features,
                keys,
                topic_of(true),
            )?,
            values: Codec::for_topic(
                &for_shared_topic(&formats.value_format),
                &formats.value_features,
                values,
                topic_of(false),
            )?,
        })
    }

    fn record(&self, row: &NewRow<'_>, is_tombstone: bool) -> Result<Insertion> {
        let Source {
            schema,
            kind,
            topic,
            ..
        } = row.source;
        let key: Vec<Value> = row
            .key
            .iter()
            .map(|part| part.clone().unwrap_or_default())
            .collect();
        let is_null = key.iter().all(Value::is_null);
        let missing = schema
            .key()
            .zip(&row.key)
            .filter(|(_, part)| is_null || part.is_none());
        let missing: Vec<&str> = missing.map(|(column, _)| column.name.as_str()).collect();

        if *kind == SourceKind::Table && !missing.is_empty() {
            let missing = missing.join(", ");
            return Err(Error::new(format!(
                "Value for primary key column(s) {missing} is required for tables"
            )));
        }

        if row.timestamp < 0 {
            return Err(Error::new(format!(
                "ROWTIME cannot be {}: it is before 1970",
                row.timestamp
            )));
        }

        let failed = |part: &str, error: RowError| {
            Error::new(format!("Could not serialize {part}: {error}"))
        };
        let value = (!is_tombstone).then_some(row.value.as_slice());
        Ok(Insertion {
            topic: topic.clone(),
            timestamp: row.timestamp,
            key: self
                .keys
                .write(Some(&key))
                .map_err(|error| failed("key", error))?,
            value: self
                .values
                .write(value)
                .map_err(|error| failed("value", error))?,
        })
    }
}
