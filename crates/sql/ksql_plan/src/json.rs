//! SQL values as JSON. Numbers keep their digits, since a DECIMAL needs them all.
use crate::{
    eval::{
        OVER_BUDGET, RowError, max_text_bytes, print_date, print_time, print_timestamp, printed,
    },
    text::SqlType,
};
use schema::{
    data::Value,
    json::{self, Dialect, Writer},
};

pub use schema::json::Json;

impl From<json::Error> for RowError {
    fn from(error: json::Error) -> Self {
        error.to_string().into()
    }
}

/// Appends a string, with its quotes and escapes.
pub fn write_text(out: &mut String, text: &str) {
    Writer::new(out, &Dialect::SQL).string(text);
}

/// How dates are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dates {
    /// As records have them: days or milliseconds since 1970.
    Numbers,
    /// As people read them.
    Text,
}

/// Appends a value of a type.
pub fn write(
    out: &mut String,
    value: &Value,
    kind: &SqlType,
    dates: Dates,
) -> Result<(), RowError> {
    write_value(&mut Writer::new(out, &Dialect::SQL), value, kind, dates)
}

/// Returns the text for a map's key that is no string, in a form that can be read again.
fn member_name(key: &Value, kind: &SqlType) -> Result<String, RowError> {
    if !matches!(
        key,
        Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_)
    ) {
        return printed(key, kind);
    }
    let mut json = String::new();
    write(&mut json, key, kind, Dates::Numbers)?;
    Ok(json.trim_matches('"').to_owned())
}

fn write_value(
    out: &mut Writer<'_, String>,
    value: &Value,
    kind: &SqlType,
    dates: Dates,
) -> Result<(), RowError> {
    match (value, kind) {
        (Value::Date(days), _) if dates == Dates::Text => out.string(&print_date(*days)?),
        (Value::Time(millis), _) if dates == Dates::Text => out.string(&print_time(*millis)),
        (Value::Timestamp(millis), _) if dates == Dates::Text => {
            out.string(&print_timestamp(*millis)?);
        }
        (Value::Array(elements), SqlType::Array(kind)) => {
            out.array(elements, |out, element| {
                write_value(out, element, kind, dates)
            })?;
        }
        (Value::Map(entries), SqlType::Map(key_kind, value_kind)) => {
            out.object(entries, |out, (key, value)| {
                match key.as_str() {
                    Some(key) => out.key(key),
                    None => out.key(&member_name(key, key_kind)?),
                }
                write_value(out, value, value_kind, dates)
            })?;
        }
        // The names of fields are repeated for each element of an array.
        (Value::Struct(_), _) if out.output().len() > max_text_bytes() => {
            return Err(OVER_BUDGET.into());
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            out.object(fields.iter().zip(values), |out, (field, value)| {
                out.key(&field.name);
                write_value(out, value, &field.kind, dates)
            })?;
        }
        (
            Value::Array(_)
            | Value::Map(_)
            | Value::Struct(_)
            | Value::Int8(_)
            | Value::Int16(_)
            | Value::Float32(_),
            _,
        ) => {
            return Err(format!("a {} cannot be written as {kind}", value.java_class()).into());
        }
        (scalar, _) => out.scalar(scalar),
    }
    Ok(())
}
