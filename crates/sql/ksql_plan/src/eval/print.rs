//! Prints values as Java and ksqlDB print them.
use super::{OVER_BUDGET, RowError, dates, max_text_bytes};
use crate::text::SqlType;
use schema::data::Value;
use std::fmt::Write;

/// The text that CAST to STRING gives. NULL is `null`, which only parts of other values show.
pub fn printed(value: &Value, kind: &SqlType) -> Result<String, RowError> {
    let mut text = String::new();
    print(&mut text, value, kind)?;
    Ok(text)
}

fn print(text: &mut String, value: &Value, kind: &SqlType) -> Result<(), RowError> {
    let _ = match value {
        Value::Null => write!(text, "null"),
        Value::Boolean(value) => write!(text, "{value}"),
        Value::Int32(value) => write!(text, "{value}"),
        Value::Int64(value) => write!(text, "{value}"),
        Value::Float64(value) => write!(text, "{}", java::double_to_string(*value)),
        Value::Decimal(value) => write!(text, "{}", value.to_plain_string()),
        Value::String(value) => write!(text, "{}", &**value),
        Value::Date(days) => write!(text, "{}", print_date(*days)?),
        Value::Time(milliseconds) => write!(text, "{}", print_time(*milliseconds)),
        Value::Timestamp(milliseconds) => write!(text, "{}", print_timestamp(*milliseconds)?),
        Value::Array(items) => {
            let SqlType::Array(item) = kind else {
                return Err(unexpected(kind));
            };
            text.push('[');
            for (index, value) in items.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { ", " });
                print(text, value, item)?;
            }
            write!(text, "]")
        }
        Value::Map(entries) => {
            let SqlType::Map(key_kind, value_kind) = kind else {
                return Err(unexpected(kind));
            };
            text.push('{');
            for (index, (key, value)) in entries.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { ", " });
                print(text, key, key_kind)?;
                text.push('=');
                print(text, value, value_kind)?;
            }
            write!(text, "}}")
        }
        Value::Struct(values) => {
            let SqlType::Struct(fields) = kind else {
                return Err(unexpected(kind));
            };
            text.push_str("Struct{");
            let mut comma = "";
            for (field, value) in fields
                .iter()
                .zip(values)
                .filter(|(_, value)| !value.is_null())
            {
                let _ = write!(text, "{comma}{}=", field.name);
                print(text, value, &field.kind)?;
                comma = ",";
            }
            write!(text, "}}")
        }
        Value::Int8(_) | Value::Int16(_) | Value::Float32(_) | Value::Bytes(_) => {
            return Err(unexpected(kind));
        }
    };

    // The names of fields are repeated for each element of an array.
    if text.len() > max_text_bytes() {
        Err(OVER_BUDGET.into())
    } else {
        Ok(())
    }
}

fn unexpected(kind: &SqlType) -> RowError {
    RowError::from(format!("this value of type {kind} has no text"))
}

/// `2022-02-02`
pub fn print_date(days: i32) -> Result<String, RowError> {
    Ok(dates::date(days)?.to_string())
}

/// `10:15`, `10:15:30` or `10:15:30.123`, as Java's `LocalTime` prints itself.
pub fn print_time(milliseconds: i32) -> String {
    let seconds = milliseconds.div_euclid(1000);
    let fraction = milliseconds.rem_euclid(1000);
    let mut text = format!("{:02}:{:02}", seconds / 3600, seconds / 60 % 60);
    if seconds % 60 != 0 || fraction != 0 {
        let _ = write!(text, ":{:02}", seconds % 60);
    }
    if fraction != 0 {
        let _ = write!(text, ".{fraction:03}");
    }
    text
}

/// `2022-02-02T10:15:30.123`
pub fn print_timestamp(milliseconds: i64) -> Result<String, RowError> {
    let days = milliseconds.div_euclid(86_400_000);
    let of_day = milliseconds.rem_euclid(86_400_000);
    let days = i32::try_from(days).map_err(|_| RowError::from("timestamp out of range"))?;
    let seconds = of_day / 1000;
    let hour = seconds / 3600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    Ok(format!(
        "{}T{hour:02}:{minute:02}:{second:02}.{:03}",
        print_date(days)?,
        of_day % 1000
    ))
}
