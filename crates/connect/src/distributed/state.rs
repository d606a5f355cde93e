//! Pure: what the workers of a group agree on, read from the three topics in which Kafka Connect
//! keeps it.
//!
//! One topic has the configurations ([`configs`]), one the statuses ([`statuses`]), one the source
//! offsets ([`offsets`]). All are compacted. Keys and values are those of Kafka Connect 4.4.0, so
//! workers of both kinds can share them, and either kind goes on with what the other wrote.
//!
//! Each part takes the records of its topic in their order. A record that cannot be understood
//! changes nothing: it is a [`BrokenRecord`] that the caller can log, and all other records count
//! as before.
pub(crate) mod configs;
pub(crate) mod offsets;
pub(crate) mod statuses;
#[cfg(test)]
mod tests;

use crate::herder::TaskId;
use serde_json::Value;

/// A record to be written to one of the topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicRecord {
    /// The key, which says what the record is about.
    pub(crate) key: Vec<u8>,
    /// `None` deletes what was written under this key.
    pub(crate) value: Option<Vec<u8>>,
}

impl TopicRecord {
    fn new(key: impl Into<Vec<u8>>, value: Option<Value>) -> Self {
        Self {
            key: key.into(),
            value: value.map(|value| value.to_string().into_bytes()),
        }
    }
}

/// A record that was ignored. The text does not repeat values, since these may be passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("ignored the record `{key}`: {reason}")]
pub(crate) struct BrokenRecord {
    /// The key of the record, as text.
    pub(crate) key: String,
    /// What is wrong with the record.
    pub(crate) reason: String,
}

/// Returns the JSON of a record, or `None` for one that deletes.
fn json(value: Option<&[u8]>) -> Result<Option<Value>, String> {
    let value = value.map(serde_json::from_slice::<Value>).transpose();
    // The text of the error has a position and no values.
    Ok(value
        .map_err(|error: serde_json::Error| format!("its value is no JSON: {error}"))?
        .filter(|value| !value.is_null()))
}

fn text(value: &Value, field: &str) -> Result<String, String> {
    value[field]
        .as_str()
        .map(str::to_owned)
        .ok_or_else(|| format!("its field `{field}` is no text"))
}

/// Returns a text that may be missing.
fn optional_text(value: &Value, field: &str) -> Result<Option<String>, String> {
    if value[field].is_null() {
        Ok(None)
    } else {
        text(value, field).map(Some)
    }
}

fn number<T: TryFrom<i64>>(value: &Value, field: &str) -> Result<T, String> {
    let number = value[field]
        .as_i64()
        .and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| format!("its field `{field}` is no number that can be used"))
}

/// Splits `CONNECTOR-NUMBER`. The connector's name may contain more of these dashes.
fn task_id(text: &str) -> Result<TaskId, String> {
    let id = text.rsplit_once('-').and_then(|(connector, task)| {
        Some(TaskId {
            connector: connector.to_owned(),
            task: task.parse::<u32>().ok()? as usize,
        })
    });
    id.ok_or_else(|| "its key does not end in the number of a task".to_owned())
}
