//! Values between delimiters, quoted where they have to be.
use super::{exact, time_of_day};
use crate::{
    eval::{RowError, parse_date, parse_time, parse_timestamp, printed},
    text::{Field, SqlType},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use schema::data::Value;

pub(super) fn read(text: &str, columns: &[Field], delimiter: char) -> Result<Vec<Value>, RowError> {
    let parts = split(text, delimiter)?;
    if parts.len() != columns.len() {
        return Err(format!(
            "Unexpected field count, csvFields:{} schemaFields:{} line: {text}",
            parts.len(),
            columns.len()
        )
        .into());
    }
    parts
        .iter()
        .zip(columns)
        .map(|(part, column)| value(part, column))
        .collect()
}

pub(super) fn read_shorter(
    text: &str,
    columns: &[Field],
    delimiter: char,
    end: usize,
) -> Option<Vec<Value>> {
    let mut parts = split(text, delimiter).ok()?;
    let missing = columns.len().checked_sub(parts.len())?;
    let at = end.checked_sub(missing)?;
    parts.splice(at..at, std::iter::repeat_n((String::new(), false), missing));
    parts
        .iter()
        .zip(columns)
        .map(|(part, column)| value(part, column).ok())
        .collect()
}

/// The parts of a line, and whether each was quoted: only an unquoted empty part is NULL.
fn split(text: &str, delimiter: char) -> Result<Vec<(String, bool)>, RowError> {
    let mut parts = Vec::new();
    let mut characters = text.trim_end_matches(['\r', '\n']).chars().peekable();
    loop {
        let mut part = String::new();
        let quoted = characters.next_if_eq(&'"').is_some();
        if quoted {
            loop {
                match characters.next() {
                    Some('"') if characters.next_if_eq(&'"').is_some() => part.push('"'),
                    Some('"') => break,
                    Some(character) => part.push(character),
                    None => return Err("a quote is never closed".into()),
                }
            }
        }

        while let Some(character) = characters.next_if(|character| *character != delimiter) {
            part.push(character);
        }
        parts.push((part, quoted));
        if characters.next().is_none() {
            return Ok(parts);
        }
    }
}

fn value((text, quoted): &(String, bool), column: &Field) -> Result<Value, RowError> {
    if text.is_empty() && !(*quoted && matches!(column.kind, SqlType::String | SqlType::Bytes)) {
        return Ok(Value::Null);
    }
    let wrong = || RowError::from(format!("{}: '{text}' is no {}", column.name, column.kind));
    let trimmed = text.trim();
    let is_iso_date = trimmed.as_bytes().get(4) == Some(&b'-');
    Ok(match &column.kind {
        SqlType::Boolean => Value::Boolean(trimmed.eq_ignore_ascii_case("true")),
        SqlType::Integer => Value::Int32(trimmed.parse().map_err(|_| wrong())?),
        SqlType::Bigint => Value::Int64(trimmed.parse().map_err(|_| wrong())?),
        SqlType::Double => Value::Float64(trimmed.parse().map_err(|_| wrong())?),
        SqlType::Decimal { precision, scale } => {
            exact(&trimmed.parse().map_err(|_| wrong())?, *precision, *scale)?
        }
        SqlType::String => Value::from(text),
        SqlType::Bytes => STANDARD.decode(text).map_err(|_| wrong())?.into(),
        SqlType::Date if is_iso_date => Value::Date(parse_date(trimmed)?),
        SqlType::Time if trimmed.contains(':') => Value::Time(parse_time(trimmed)?),
        SqlType::Timestamp if is_iso_date => Value::Timestamp(parse_timestamp(trimmed)?),
        SqlType::Date => Value::Date(trimmed.parse().map_err(|_| wrong())?),
        SqlType::Time => time_of_day(trimmed.parse().map_err(|_| wrong())?)?,
        SqlType::Timestamp => Value::Timestamp(trimmed.parse().map_err(|_| wrong())?),
        _ => return Err(wrong()),
    })
}

pub(super) fn write(values: &[Value], delimiter: char) -> Result<String, RowError> {
    let mut line = String::new();
    for (index, value) in values.iter().enumerate() {
        if index > 0 {
            line.push(delimiter);
        }
        let text = match value {
            Value::Null => continue,
            Value::String(text) => (**text).to_owned(),
            Value::Bytes(bytes) => STANDARD.encode(bytes),
            Value::Float64(number) => java::double_to_string(*number),
            Value::Date(number) | Value::Time(number) => number.to_string(),
            Value::Timestamp(number) => number.to_string(),
            other => printed(other, &SqlType::String)?,
        };

        if needs_quotes(&text, delimiter, index == 0) {
            line.push('"');
            line.push_str(&text.replace('"', "\"\""));
            line.push('"');
        } else {
            line.push_str(&text);
        }
    }
    Ok(line)
}

/// As Apache's CSV printer decides, so that the bytes are ksqlDB's.
fn needs_quotes(text: &str, delimiter: char, is_first: bool) -> bool {
    let (Some(first), Some(last)) = (text.chars().next(), text.chars().last()) else {
        return is_first;
    };
    let special =
        |character: char| character == delimiter || matches!(character, '"' | '\n' | '\r');
    (is_first && !first.is_ascii_alphanumeric())
        || first <= '#'
        || last <= ' '
        || text.contains(special)
}
