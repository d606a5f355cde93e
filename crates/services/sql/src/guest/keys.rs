//! Pure: turns the conditions of a query into the keys of a table to read. It may choose too many,
//! never too few.
use super::tables::SourceTable;
use ksql::state::{KeyCondition, KeyFilter};
use ksql_plan::text::SqlType;
use query::{Condition, Constraint, Value};
use schema::data::Value as SqlValue;

fn conditions<'a>(
    table: &'a SourceTable,
    all: &'a [Constraint],
    name: &'a str,
) -> impl Iterator<Item = &'a Condition> {
    all.iter()
        .filter(move |it| table.fields[it.column].name == name)
        .map(|it| &it.condition)
}

pub(super) fn key_filter(table: &SourceTable, constraints: &[Constraint]) -> KeyFilter {
    KeyFilter::of_columns(&table.source, &|column| {
        let mut key = KeyCondition::default();
        let convert = |value| key_value(value, &column.kind);
        for condition in conditions(table, constraints, &column.name) {
            match condition {
                Condition::In(values) => key.one_of = values.iter().map(convert).collect(),
                Condition::Greater(value) | Condition::AtLeast(value) => {
                    key.at_least = convert(value);
                }
                Condition::Less(value) | Condition::AtMost(value) => key.at_most = convert(value),
            }
        }
        key
    })
}

/// Returns the only key that can be equal to a value.
fn key_value(value: &Value, kind: &SqlType) -> Option<SqlValue> {
    Some(match (value, kind) {
        (Value::Bool(value), SqlType::Boolean) => SqlValue::Boolean(*value),
        (Value::Int(number), SqlType::Integer) => {
            SqlValue::Int32((*number).clamp(i32::MIN.into(), i32::MAX.into()) as i32)
        }
        (Value::Int(number), SqlType::Bigint) => SqlValue::Int64(*number),
        // That character also stands for NUL.
        (Value::Text(text), SqlType::String) if !text.contains('\u{fffd}') => {
            SqlValue::String(text.clone())
        }
        (Value::Bytes(bytes), SqlType::Bytes) => SqlValue::Bytes(bytes.clone()),
        (Value::Date(days), SqlType::Date) => SqlValue::Date(*days),
        (Value::Time(micros), SqlType::Time) => SqlValue::Time((micros / 1000).try_into().ok()?),
        (Value::Timestamp(micros), SqlType::Timestamp) => SqlValue::Timestamp(micros / 1000),
        _ => return None,
    })
}
