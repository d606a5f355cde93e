//! Records as tests write them: with keys and values in JSON, whatever their format is.
use super::json::list;
use base64::{Engine, engine::general_purpose::STANDARD};
use ksql_plan::{
    catalogue::{Feature, Format, FormatInfo, Source, WindowInfo},
    eval::RowError,
    text::{Field, SqlType},
};
use ksql_topology::format::{Codec, Topic, parse_exactly};
use schema::registry::Registry;
use serde_json::Value;
use std::sync::Arc;
use streams::{Headers, InputRecord};

type Result<T> = std::result::Result<T, String>;

/// How many bytes at the end of a key are its window.
pub(super) fn window_bytes(source: Option<&Source>) -> usize {
    source
        .and_then(|source| source.window)
        .map_or(0, WindowInfo::key_bytes)
}

/// A key or a value of a source: its format, and its columns.
pub(super) struct Part {
    format: Format,
    pub(super) columns: Vec<Field>,
    codec: Codec,
    /// The only column alone, as cases write it for Kafka's own formats.
    bare: Codec,
    is_bare: bool,
}

impl Part {
    fn new(
        info: &FormatInfo,
        features: &[Feature],
        columns: Vec<Field>,
        topic: Topic<'_>,
    ) -> Result<Self> {
        let json = FormatInfo::plain(Format::Json);
        let codec = |info: &FormatInfo, features: &[Feature]| {
            Codec::for_topic(info, features, columns.clone(), topic).map_err(|error| error.message)
        };
        let (codec, bare) = (
            codec(info, features)?,
            codec(&json, &[Feature::UnwrapSingles])?,
        );
        let is_bare = info.format == Format::Kafka || features.contains(&Feature::UnwrapSingles);
        Ok(Self {
            format: info.format,
            columns,
            codec,
            bare,
            is_bare,
        })
    }

    pub(super) fn key(source: &Source, registry: &Arc<dyn Registry>) -> Result<Self> {
        let topic = Topic {
            registry: Some(registry),
            name: &source.topic,
            is_key: true,
        };
        Self::new(
            &source.formats.key_format,
            &source.formats.key_features,
            source.schema.key_fields(),
            topic,
        )
    }

    pub(super) fn value(source: &Source, registry: &Arc<dyn Registry>) -> Result<Self> {
        let topic = Topic {
            registry: Some(registry),
            name: &source.topic,
            is_key: false,
        };
        let formats = &source.formats;
        Self::new(
            &formats.value_format,
            &formats.value_features,
            source.schema.fields(),
            topic,
        )
    }

    /// The bytes of what a case gives as JSON.
    fn bytes(&self, json: &Value) -> Result<Option<Vec<u8>>> {
        match (self.format, json) {
            (_, Value::Null) => Ok(None),
            (_, json) if let Some(bytes) = self.codec.encode_example(json) => bytes.map(Some),
            (Format::Delimited, Value::String(text)) => Ok(Some(text.clone().into_bytes())),
            (Format::Kafka, json) => {
                let values = self.bare.read(Some(json.to_string().as_bytes()));
                let values = values.map_err(|error| error.to_string())?;
                self.codec
                    .write(values.as_deref())
                    .map_err(|error| error.to_string())
            }
            (_, json) => Ok(Some(json.to_string().into_bytes())),
        }
    }

    /// The columns in bytes, as an object. `None` if there are no bytes.
    pub(super) fn columns(&self, bytes: Option<&[u8]>) -> Result<Option<Value>> {
        let text = |error: RowError| error.to_string();
        let values = self.codec.read(bytes).map_err(text)?;
        let json = Codec::internal(self.columns.clone())
            .write(values.as_deref())
            .map_err(text)?;
        Ok(json.and_then(|json| parse_exactly(&String::from_utf8_lossy(&json)).ok()))
    }

    /// The type of what [`Self::json`] returns.
    pub(super) fn kind(&self) -> SqlType {
        match &self.columns[..] {
            [only] if self.is_bare => only.kind.clone(),
            columns => SqlType::Struct(columns.into()),
        }
    }

    /// Bytes as JSON, to be compared.
    fn json(&self, bytes: Option<&[u8]>) -> Value {
        let Some(bytes) = bytes.filter(|_| !self.columns.is_empty()) else {
            return Value::Null;
        };
        if let Some(json) = self.codec.decode_example(bytes) {
            return json.unwrap_or_else(Value::String);
        }

        match self.format {
            Format::Json => parse_exactly(&String::from_utf8_lossy(bytes)).unwrap_or_default(),
            Format::Delimited => String::from_utf8_lossy(bytes).into(),
            Format::Kafka => {
                let values = self.codec.read(Some(bytes)).unwrap_or_default();
                let text = self
                    .bare
                    .write(values.as_deref())
                    .unwrap_or_default()
                    .unwrap_or_default();
                parse_exactly(&String::from_utf8_lossy(&text)).unwrap_or_default()
            }
            _ => Value::Null,
        }
    }
}

/// The record that a case describes, for the topic of a source.
pub fn record(
    input: &Value,
    source: Option<&Source>,
    registry: &Arc<dyn Registry>,
) -> Result<InputRecord> {
    let mut record = InputRecord {
        timestamp: input["timestamp"].as_i64().unwrap_or_default(),
        ..InputRecord::default()
    };
    if let Some(source) = source {
        let key = Part::key(source, registry)?;
        if !key.columns.is_empty() {
            record.key = key.bytes(&input["key"])?.map(Into::into);
        }
        record.value = Part::value(source, registry)?
            .bytes(&input["value"])?
            .map(Into::into);
    }

    let window = &input["window"];
    if let (Some(key), Some(start), Some(end)) = (
        &mut record.key,
        window["start"].as_i64(),
        window["end"].as_i64(),
    ) {
        let start = start.to_be_bytes();
        let end = end.to_be_bytes();
        let suffix = if window_bytes(source) == 16 {
            [end, start].concat()
        } else {
            start.to_vec()
        };
        *key = [key.as_ref(), &suffix].concat().into();
    }

    record.headers = headers(&input["headers"])?;
    Ok(record)
}

/// Reads a list of objects with a `KEY` and a `VALUE` in base64.
pub(super) fn headers(json: &Value) -> Result<Headers> {
    let mut headers = Vec::new();
    for header in list(json) {
        let value = header["VALUE"]
            .as_str()
            .map(|value| STANDARD.decode(value))
            .transpose();
        let value = value.map_err(|error| format!("the header is not base64: {error}"))?;
        headers.push((
            header["KEY"].as_str().unwrap_or_default().to_owned(),
            value.map(Into::into),
        ));
    }
    Ok(Headers::from_iter(headers))
}

/// Returns the key without its window, and the value, as JSON.
pub(super) fn parts(
    record: &InputRecord,
    source: Option<&Source>,
    registry: &Arc<dyn Registry>,
) -> (Value, Value) {
    let Some((source, key, value)) = source.and_then(|source| {
        Some((
            source,
            Part::key(source, registry).ok()?,
            Part::value(source, registry).ok()?,
        ))
    }) else {
        return (Value::Null, Value::Null);
    };
    let bare = record
        .key
        .as_ref()
        .map(|key| &key[..key.len().saturating_sub(window_bytes(Some(source)))]);
    (key.json(bare), value.json(record.value.as_deref()))
}

/// A record with its columns as JSON.
pub(super) fn shown(
    record: &InputRecord,
    source: Option<&Source>,
    registry: &Arc<dyn Registry>,
) -> String {
    let (key, value) = parts(record, source, registry);
    let window = record
        .key
        .as_ref()
        .and_then(|key| window(key, window_bytes(source)));
    format!(
        "{key}{} -> {value} @{}",
        window.unwrap_or_default(),
        record.timestamp
    )
}

/// The window at the end of a key: its start, and before it the end of a session.
fn window(key: &[u8], length: usize) -> Option<String> {
    let bytes = &key[key.len().checked_sub(length)?..];
    let (rest, start) = bytes.split_last_chunk()?;
    let start = i64::from_be_bytes(*start);
    Some(match rest.first_chunk() {
        Some(end) => format!(
            " in the window from {start} to {}",
            i64::from_be_bytes(*end)
        ),
        None => format!(" in the window from {start}"),
    })
}
