//! Pure: estimates the memory of decoded records.
//!
//! A shared text counts each time that it occurs, because each becomes a copy when it is encoded.

use crate::record::{Header, Record};
use schema::data::Value;

/// Returns about how many bytes a record takes, without its schemas.
pub fn of_record(record: &Record) -> usize {
    let header =
        |it: &Header| size_of::<Header>() + it.key.as_utf8().len() + of_value(&it.value.value);
    let headers: usize = record.headers.iter().map(header).sum();
    size_of::<Record>() + of_value(&record.key.value) + of_value(&record.value.value) + headers
}

/// Returns about how many bytes a value takes.
pub fn of_value(value: &Value) -> usize {
    let content: usize = match value {
        Value::String(text) => text.as_utf8().len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Struct(values) | Value::Array(values) => values.iter().map(of_value).sum(),
        Value::Map(entries) => entries
            .iter()
            .map(|(key, value)| of_value(key) + of_value(value))
            .sum(),
        _ => 0,
    };
    size_of::<Value>() + content
}
