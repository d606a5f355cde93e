//! Pure: `schema.compatibility`, which lets records of several versions of a schema share a file.

use schema::data::{Data, Kind, Schema, Value};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Compatibility {
    /// Each change of the schema begins new files.
    None,
    /// Records of earlier versions get the latest schema.
    Backward,
    /// Records of later versions get the earliest schema.
    Forward,
}

/// Returns a value with the schema of the open files. `None` if it needs new files with its own
/// schema.
pub(super) fn project(
    compatibility: Compatibility,
    data: &Data,
    current: Option<&Arc<Schema>>,
) -> Option<Value> {
    let schema = data.schema.as_ref()?;
    let current = current?;
    let is_projected = match compatibility {
        Compatibility::None => false,
        Compatibility::Backward => schema.version()? < current.version()?,
        Compatibility::Forward => schema.version()? > current.version()?,
    };
    (is_projected && schema.name() == current.name())
        .then(|| convert(&data.value, schema, current))?
}

fn convert(value: &Value, from: &Schema, to: &Schema) -> Option<Value> {
    let absent = |schema: &Schema| {
        schema
            .default()
            .cloned()
            .or(schema.is_optional().then_some(Value::Null))
    };
    Some(match (value, from.kind(), to.kind()) {
        (Value::Null, ..) if to.is_optional() => Value::Null,
        (Value::Null, ..) => absent(to)?,
        _ if from.logical() != to.logical() => return None,
        (Value::Struct(values), Kind::Struct(source), Kind::Struct(target)) => {
            let values = target.iter().map(|field| match source.named(&field.name) {
                Some(same) => convert(values.get(same.index)?, &same.schema, &field.schema),
                None => absent(&field.schema),
            });
            Value::Struct(values.collect::<Option<_>>()?)
        }
        (Value::Array(values), Kind::Array(from), Kind::Array(to)) => Value::Array(
            values
                .iter()
                .map(|value| convert(value, from, to))
                .collect::<Option<_>>()?,
        ),
        (Value::Map(entries), Kind::Map(from_keys, from), Kind::Map(to_keys, to)) => {
            let entry = |(key, value): &(Value, Value)| {
                Some((convert(key, from_keys, to_keys)?, convert(value, from, to)?))
            };
            Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
        }
        (_, from, to) if from == to => value.clone(),
        (_, Kind::Int8 | Kind::Int16, Kind::Int32) => {
            Value::Int32(value.as_i64()?.try_into().ok()?)
        }
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32, Kind::Int64) => Value::Int64(value.as_i64()?),
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Float32, Kind::Float64) => {
            Value::Float64(value.as_f64()?)
        }
        _ => return None,
    })
}
