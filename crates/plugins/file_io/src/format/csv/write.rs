//! Writes CSV by RFC 4180, with a header. Null is an empty cell, and an empty string is `""`.

use crate::format::{Writer, json, or_default};
use jiff::{SignedDuration, Timestamp, civil};
use schema::data::{Schema, Value};
use std::sync::Arc;

pub(crate) struct CsvWriter {
    schema: Option<Arc<Schema>>,
    /// The names in the header, once it is written.
    names: Option<Vec<Value>>,
}

impl CsvWriter {
    pub(crate) fn new(schema: Option<Arc<Schema>>) -> Self {
        Self {
            schema,
            names: None,
        }
    }
}

impl Writer for CsvWriter {
    fn write(&mut self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        let mut text = String::new();
        let fields = self.schema.as_ref().and_then(|schema| schema.fields());
        let new_names: Option<Vec<Value>> = match (fields, value) {
            (Some(_), Value::Struct(_)) | (_, Value::Map(_)) if self.names.is_some() => None,
            (Some(fields), Value::Struct(_)) => Some(
                fields
                    .iter()
                    .map(|field| field.name.clone().into())
                    .collect(),
            ),
            (_, Value::Map(entries)) => {
                Some(entries.iter().map(|(name, _)| name.clone()).collect())
            }
            _ => return Err("CsvFormat needs structs or JSON objects".to_owned()),
        };

        if let Some(names) = &new_names {
            row(&mut text, &mut names.iter().map(|name| (None, name)))?;
        }
        match (fields, value) {
            (Some(fields), Value::Struct(values)) => {
                row(
                    &mut text,
                    &mut fields.iter().map(|field| Some(&*field.schema)).zip(values),
                )?;
            }
            _ => {
                let entries = value.as_map().unwrap_or_default();
                let names = new_names.iter().chain(&self.names).flatten().enumerate();
                row(
                    &mut text,
                    &mut names.map(|(index, name)| {
                        (None, find(entries, index, name).unwrap_or(&Value::Null))
                    }),
                )?;
            }
        }

        self.names = self.names.take().or(new_names);
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn fits(&self, value: &Value) -> bool {
        let (Some(names), Value::Map(entries)) = (&self.names, value) else {
            return true;
        };
        entries
            .iter()
            .enumerate()
            .all(|(index, (name, _))| names.get(index) == Some(name) || names.contains(name))
    }
}

/// Finds a member, which is most likely at `index`.
fn find<'a>(entries: &'a [(Value, Value)], index: usize, name: &Value) -> Option<&'a Value> {
    entries
        .get(index)
        .into_iter()
        .chain(entries)
        .find(|(key, _)| key == name)
        .map(|(_, value)| value)
}

fn row(
    out: &mut String,
    cells: &mut dyn Iterator<Item = (Option<&Schema>, &Value)>,
) -> Result<(), String> {
    for (index, (schema, value)) in cells.enumerate() {
        if index > 0 {
            out.push(',');
        }
        let text = match or_default(schema, value) {
            Value::Null => continue,
            Value::String(text) => {
                cell(out, text);
                continue;
            }
            Value::Decimal(number) => number.to_plain_string(),
            Value::Date(days) => java::time::date(*days)
                .map_err(|error| error.to_string())?
                .to_string(),
            Value::Time(millis) => civil::Time::MIN
                .wrapping_add(SignedDuration::from_millis((*millis).into()))
                .to_string(),
            Value::Timestamp(millis) => Timestamp::from_millisecond(*millis)
                .map_err(|error| error.to_string())?
                .to_string(),
            value => json::to_text(schema, value)?.trim_matches('"').to_owned(),
        };
        cell(out, &text);
    }

    out.push('\n');
    Ok(())
}

/// Quotes a text with any separator that a reader may detect.
fn cell(out: &mut String, text: &str) {
    let has = |[a, b, c]: [u8; 3]| memchr::memchr3(a, b, c, text.as_bytes()).is_some();
    if text.is_empty()
        || has(*b",;|")
        || has(*b"\t\n\r")
        || text.contains('"')
        || text.trim().len() < text.len()
    {
        out.extend(["\"", &text.replace('"', "\"\""), "\""]);
    } else {
        out.push_str(text);
    }
}
