//! Pure: turns a record into a `Write` of Firestore's REST API.
//!
//! Firestore refuses a whole commit for one bad document, so its rules are checked here first.

use super::names;
use crate::{micros, unchanged};
use connect_api::{Error, Result, record::SinkRecord};
use connector_support::service::json::{self, Json, Member};
use schema::data::{Value, View};

const MAX_NAME_BYTES: usize = 1500;
/// Maximum nesting of maps and arrays.
const MAX_DEPTH: usize = 20;
/// Maximum size of a document. The sum of its names, texts and bytes is a lower bound of that size.
const MAX_DOCUMENT_BYTES: usize = 1 << 20;

/// Where and how records are written.
pub(super) struct Layout {
    /// `projects/P/databases/D/documents`.
    pub root: String,
    /// May contain `${topic}`.
    pub collection: String,
    /// Whether fields that the record lacks are kept.
    pub merges: bool,
    /// Whether the integers of Debezium's timestamps become timestamps.
    pub converts_timestamps: bool,
}

impl Layout {
    /// Returns the JSON of the write for a record.
    pub(super) fn write(&self, record: &SinkRecord) -> Result<String> {
        let value = record.record.value.view();
        let id = match names::key_text(record.record.key.view())? {
            Some(key) => id(&key),
            None if value.value.is_null() => {
                return Err(Error::new("the record has neither a key nor a value"));
            }
            None => names::of_place(record),
        };
        names::check_length(&id, MAX_NAME_BYTES)?;

        let collection = self
            .collection
            .replace("${topic}", &self::id(&record.record.topic));
        let name = format!("{}/{collection}/{id}", self.root);
        if value.value.is_null() {
            return Ok(serde_json::json!({"delete": name}).to_string());
        }

        let mut members = json::top_members(value)?;
        if self.merges {
            members = unchanged::leave_out(members);
        } else {
            unchanged::refuse(&members, "insert.mode=update")?;
        }

        let mut encoder = Encoder {
            bytes: 0,
            converts_timestamps: self.converts_timestamps,
        };
        let write = json::text(|json| {
            json.raw("{");
            if self.merges {
                let paths: Vec<String> = members.iter().map(|(name, _)| field_path(name)).collect();
                json.raw(&format!(
                    r#""updateMask":{},"#,
                    serde_json::json!({"fieldPaths": paths})
                ));
            }
            json.raw(r#""update":{"name":"#);
            json.string(&name);
            json.raw(r#","fields":"#);
            encoder.fields(json, members, 0)?;
            json.raw("}}");
            Ok(())
        })?;

        if encoder.bytes > MAX_DOCUMENT_BYTES {
            let bytes = encoder.bytes;
            return Err(Error::new(format!(
                "the document has over {bytes} bytes, but Firestore allows {MAX_DOCUMENT_BYTES}"
            )));
        }
        Ok(write)
    }
}

/// Returns a text as the id of a document or a collection. With a slash in it, it would name a
/// document in another collection.
pub(super) fn id(text: &str) -> String {
    let is_reserved = matches!(text, "." | "..") || is_reserved(text);
    names::escape(text, |index, character| {
        character == '/' || is_reserved && index == 0
    })
}

fn is_reserved(name: &str) -> bool {
    name.len() >= 4 && name.starts_with("__") && name.ends_with("__")
}

fn field_path(name: &str) -> String {
    format!("`{}`", name.replace('\\', r"\\").replace('`', r"\`"))
}

/// Returns the microseconds since 1970 of one of Debezium's timestamps.
fn debezium_micros(view: View<'_>) -> Option<i64> {
    let number = view.value.as_i64()?;
    match view.schema?.name()?.strip_prefix("io.debezium.time.")? {
        "Timestamp" => Some(number.saturating_mul(1000)),
        "MicroTimestamp" => Some(number),
        "NanoTimestamp" => Some(number.div_euclid(1000)),
        _ => None,
    }
}

struct Encoder {
    converts_timestamps: bool,
    bytes: usize,
}

impl Encoder {
    fn fields(
        &mut self,
        json: &mut Json<'_>,
        members: Vec<Member<'_>>,
        depth: usize,
    ) -> Result<()> {
        json.object(members, |json, (name, value)| {
            if name.is_empty() || is_reserved(&name) {
                return Err(Error::new(format!(
                    "Firestore allows no field `{name}`; rename it with ReplaceField"
                )));
            }
            names::check_length(&name, MAX_NAME_BYTES)?;
            self.bytes += name.len() + 1;
            json.key(&name);
            self.value(json, value, depth).map_err(|error| match depth {
                0 => Error::new(format!("the field `{name}` cannot be written: {error}")),
                _ => error,
            })
        })
    }

    fn value(&mut self, json: &mut Json<'_>, view: View<'_>, depth: usize) -> Result<()> {
        if matches!(
            view.value,
            Value::Array(_) | Value::Map(_) | Value::Struct(_)
        ) && depth >= MAX_DEPTH
        {
            return Err(Error::new(format!(
                "Firestore allows at most {MAX_DEPTH} levels of maps and arrays"
            )));
        }

        if let Some(members) = json::members(view) {
            json.raw(r#"{"mapValue":{"fields":"#);
            self.fields(json, members, depth + 1)?;
        } else if view.value.as_array().is_some() {
            json.raw(r#"{"arrayValue":{"values":"#);
            json.array(json::elements(view), |json, element| match element.value {
                Value::Array(_) => {
                    Err(Error::new("Firestore allows no array directly in an array"))
                }
                _ => self.value(json, element, depth + 1),
            })?;
        } else if let Some(micros) = self.precise_timestamp(view) {
            let text = micros::iso_text(micros)?;
            json.raw(&format!(r#"{{"timestampValue":"{text}"}}"#));
            return Ok(());
        } else {
            return self.scalar(json, view.value);
        }

        json.raw("}}");
        Ok(())
    }

    /// Returns the microseconds since 1970 of an integer that is a timestamp. Firestore keeps no more.
    fn precise_timestamp(&self, view: View<'_>) -> Option<i64> {
        micros::of(view).or_else(|| debezium_micros(view).filter(|_| self.converts_timestamps))
    }

    fn scalar(&mut self, json: &mut Json<'_>, value: &Value) -> Result<()> {
        let (kind, text) = match value {
            Value::Null => ("nullValue", None),
            Value::Boolean(_) => ("booleanValue", None),
            Value::Float32(_) | Value::Float64(_) => ("doubleValue", None),
            Value::String(_) => ("stringValue", None),
            Value::Bytes(_) => ("bytesValue", None),
            Value::Timestamp(_) => ("timestampValue", json::iso_text(value)?),
            Value::Date(_) | Value::Time(_) => ("stringValue", json::iso_text(value)?),
            // Firestore has no exact fractions.
            Value::Decimal(number) => ("stringValue", Some(number.to_plain_string())),
            _ => (
                "integerValue",
                value.as_i64().map(|number| number.to_string()),
            ),
        };
        self.bytes += value
            .as_str()
            .map(str::len)
            .or(value.as_bytes().map(<[u8]>::len))
            .unwrap_or(1);
        json.raw("{");
        json.key(kind);
        match text {
            Some(text) => json.string(&text),
            None => json.scalar(value),
        }

        json.raw("}");
        Ok(())
    }
}
