//! The formats of keys and values, and which columns they can hold.
use super::{Schema, Source};
use crate::text::{Column, Error, SqlType};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, sync::Arc};

/// The serialization format of a key or value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Format {
    /// No columns at all.
    None,
    /// CSV with a configurable delimiter.
    Delimited,
    /// JSON without a schema.
    Json,
    /// JSON whose schema is in the schema registry.
    JsonSr,
    /// Avro, with the schema registry.
    Avro,
    /// Protobuf, with the schema registry.
    Protobuf,
    /// Protobuf whose schema is derived from the columns.
    ProtobufNosr,
    /// Kafka's own serializers, for one simple column.
    Kafka,
}

/// The property with which Protobuf's wrapper types are their values. Sources of the first releases
/// lack it.
pub(super) const UNWRAP_PRIMITIVES: &str = "unwrapPrimitives";

/// The property with which keys or values have the bytes of data format 2. See
/// [`Plan::keep_earlier_encoding`](crate::plan::Plan::keep_earlier_encoding).
pub const EARLIER_ENCODING: &str = "mainstemEarlierEncoding";

/// The property with the id of the schema that a topic had when its stream or table was declared.
/// Records of other versions are resolved against it.
pub const READER_SCHEMA_ID: &str = "mainstemReaderSchemaId";

const ALL: [(&str, Format); 8] = [
    ("NONE", Format::None),
    ("DELIMITED", Format::Delimited),
    ("JSON", Format::Json),
    ("JSON_SR", Format::JsonSr),
    ("AVRO", Format::Avro),
    ("PROTOBUF", Format::Protobuf),
    ("PROTOBUF_NOSR", Format::ProtobufNosr),
    ("KAFKA", Format::Kafka),
];

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            ALL.iter()
                .find(|(_, format)| format == self)
                .map_or("", |(name, _)| name),
        )
    }
}

impl Format {
    /// Parses the name of a format, in upper or lower case.
    pub fn named(name: &str) -> Result<Self, Error> {
        let known = ALL
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, format)| *format);
        known.ok_or_else(|| {
            let near = crate::text::nearest(name, ALL.iter().map(|(name, _)| *name));
            let name = name.to_uppercase();
            let error = Error::new(format!("Unknown format: {name}"));
            match name.as_str() {
                "CSV" | "TSV" => error.advise(
                    "Use DELIMITED, with VALUE_DELIMITER if it is not a comma. For a file, \
                     `mainstem load FILE --stream` finds the columns and declares the stream.",
                ),
                "STRING" | "TEXT" | "RAW" => error.advise("KAFKA reads plain text as one column."),
                _ => error.suggest(near),
            }
        })
    }

    /// Whether the registry knows the columns, so that a statement can leave them out.
    pub fn infers_schema(self) -> bool {
        matches!(self, Self::Avro | Self::Protobuf | Self::JsonSr)
    }

    /// Whether a single column can be written in a record of its own, and bare.
    pub fn wraps_and_unwraps(self) -> bool {
        matches!(self, Self::Json | Self::JsonSr | Self::Avro)
    }

    /// Whether a single column can be written so.
    pub fn supports(self, feature: Feature) -> bool {
        match feature {
            Feature::WrapSingles => {
                self.wraps_and_unwraps() || matches!(self, Self::Protobuf | Self::ProtobufNosr)
            }
            Feature::UnwrapSingles => {
                self.wraps_and_unwraps() || matches!(self, Self::Kafka | Self::Delimited)
            }
        }
    }

    /// Checks that the format can hold the columns.
    pub fn check(self, columns: &[&Column]) -> Result<(), String> {
        let listed = || {
            let columns: Vec<String> = columns
                .iter()
                .map(|column| super::schema::column(column))
                .collect();
            format!("[{}]", columns.join(", "))
        };

        match self {
            Self::None if !columns.is_empty() => {
                return Err(format!(
                    "The 'NONE' format can only be used when no columns are defined. Got: {}",
                    listed()
                ));
            }
            Self::Kafka if columns.len() > 1 => {
                return Err(format!(
                    "The 'KAFKA' format only supports a single field. Got: {}",
                    listed()
                ));
            }
            _ => {}
        }

        for column in columns {
            let base = column.kind.base_name();
            let name = crate::text::quoted(&column.name);
            match (self, &column.kind) {
                (Self::Delimited, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_)) => {
                    return Err(format!(
                        "The 'DELIMITED' format does not support type '{base}', column: {name}"
                    ));
                }
                (
                    Self::Kafka,
                    SqlType::Integer
                    | SqlType::Bigint
                    | SqlType::Double
                    | SqlType::String
                    | SqlType::Bytes,
                ) => {}
                (Self::Kafka, _) => {
                    return Err(format!("The 'KAFKA' format does not support type '{base}'"));
                }
                (Self::Avro, _) => avro_name(&column.name)?,
                _ => {}
            }
        }
        Ok(())
    }
}

fn avro_name(name: &str) -> Result<(), String> {
    let problem = if name.starts_with(|first: char| !first.is_ascii_alphabetic() && first != '_') {
        "Illegal initial character"
    } else if name
        .contains(|character: char| !character.is_ascii_alphanumeric() && character != '_')
    {
        "Illegal character in"
    } else {
        return Ok(());
    };
    Err(format!(
        "Schema is not compatible with Avro: {problem}: {name}"
    ))
}

/// How a key or value with a single column is serialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Feature {
    /// As a record with one field.
    WrapSingles,
    /// As the bare value.
    UnwrapSingles,
}

/// A format with its settings, such as the delimiter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormatInfo {
    /// The serialization format.
    pub format: Format,
    /// Its settings by ksqlDB's names: `delimiter`, `fullSchemaName`, `schemaId` and
    /// `nullableRepresentation`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
}

/// The format property of a table whose values are Debezium's change events. It is `debezium`, and
/// a blank and ENCODINGS may follow.
pub const ENVELOPE: &str = "envelope";

impl FormatInfo {
    /// Whether the values are Debezium's change events, whose field `after` has the columns.
    pub fn is_debezium(&self) -> bool {
        self.properties.contains_key(ENVELOPE)
    }

    /// Returns the id of the schema that records are resolved against.
    pub fn reader_schema_id(&self) -> Option<i32> {
        self.properties
            .get("schemaId")
            .or(self.properties.get(READER_SCHEMA_ID))?
            .parse()
            .ok()
    }

    /// Returns the format without [`READER_SCHEMA_ID`], which no statement gives, and which a
    /// replacement may change.
    #[must_use]
    pub fn as_declared(&self) -> Self {
        let mut format = self.clone();
        format.properties.remove(READER_SCHEMA_ID);
        format
    }

    /// Returns the format without settings.
    pub fn plain(format: Format) -> Self {
        Self {
            format,
            properties: BTreeMap::new(),
        }
    }

    /// The format for a query's result. What names one schema stays with the source.
    pub(crate) fn inherited(&self) -> Self {
        let mut format = self.as_declared();
        format
            .properties
            .retain(|name, _| !matches!(name.as_str(), "fullSchemaName" | "schemaId" | ENVELOPE));
        format
    }

    /// Names the Avro schema of a source's keys, so that those of several sources can be used
    /// together.
    pub(crate) fn with_key_name(mut self, source: &str) -> Self {
        if self.format == Format::Avro {
            let words = source.split('_').map(|word| {
                let mut characters = word.chars();
                let first = characters.next().map(|first| first.to_ascii_uppercase());
                first
                    .into_iter()
                    .chain(characters.map(|character| character.to_ascii_lowercase()))
                    .collect::<String>()
            });
            let name = format!(
                "io.confluent.ksql.avro_schemas.{}Key",
                words.collect::<String>()
            );
            self.properties
                .entry("fullSchemaName".to_owned())
                .or_insert(name);
        }
        self
    }
}

/// How the records of a topic are serialized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Formats {
    /// The format of keys.
    pub key_format: FormatInfo,
    /// The format of values.
    pub value_format: FormatInfo,
    /// Whether a single key column is wrapped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key_features: Vec<Feature>,
    /// Whether a single value column is wrapped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub value_features: Vec<Feature>,
}

impl fmt::Display for Formats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |info: &FormatInfo, features: &[Feature]| {
            format!(
                "{} {:?} {features:?}",
                info.format,
                info.as_declared().properties
            )
        };
        write!(
            f,
            "(key {}, value {})",
            part(&self.key_format, &self.key_features),
            part(&self.value_format, &self.value_features)
        )
    }
}

impl Formats {
    /// Keeps what a statement of an earlier release has chosen, so that the same statement can
    /// replace it.
    pub(crate) fn continuing(mut self, old: Option<&Arc<Source>>) -> Self {
        let Some(old) = old else { return self };
        if old.schema.key().next().is_none() && old.formats.key_format.format == Format::None {
            self.key_format = old.formats.key_format.clone();
        }

        let Self {
            key_format,
            value_format,
            ..
        } = &old.formats;
        for (new, old) in [
            (&mut self.key_format, key_format),
            (&mut self.value_format, value_format),
        ] {
            if !old.properties.contains_key(UNWRAP_PRIMITIVES) {
                new.properties.remove(UNWRAP_PRIMITIVES);
            }
            new.properties.remove(EARLIER_ENCODING);
            new.properties.extend(
                old.properties
                    .get_key_value(EARLIER_ENCODING)
                    .map(|(name, value)| (name.clone(), value.clone())),
            );
        }
        self
    }

    /// The formats for a schema. A single key column is written bare where that is a choice.
    pub fn new(
        key: FormatInfo,
        value: FormatInfo,
        schema: &Schema,
        value_feature: Option<Feature>,
    ) -> Self {
        let bare = schema.key().count() == 1 && key.format.wraps_and_unwraps();
        Self {
            key_format: key,
            value_format: value,
            key_features: bare.then_some(Feature::UnwrapSingles).into_iter().collect(),
            value_features: value_feature.into_iter().collect(),
        }
    }

    /// Checks that key and value can hold the columns of a schema.
    pub fn check(&self, schema: &Schema) -> Result<(), Error> {
        let (key, value): (Vec<&Column>, Vec<&Column>) =
            (schema.key().collect(), schema.value().collect());
        for column in &key {
            if has_map(&column.kind) {
                return Err(map_key(&column.name, &column.kind));
            }
        }

        let check = |what: &str, format: Format, columns: &[&Column]| {
            format.check(columns).map_err(|reason| {
                let columns: Vec<String> = columns.iter().map(|column| super::schema::column(column)).collect();
                Error::new(format!(
                    "{what} format does not support schema.\nformat: {format}\nschema: Persistence{{columns=[{}], \
                     features=[]}}\nreason: {reason}",
                    columns.join(", ")
                ))
            })
        };
        check("Key", self.key_format.format, &key)?;
        check("Value", self.value_format.format, &value)
    }
}

pub(crate) fn map_key(name: &str, kind: &SqlType) -> Error {
    Error::new(format!(
        "Map keys, including types that contain maps, are not supported as they may lead to \
         unexpected behavior due to inconsistent serialization. Key column name: {}. Column type: \
         {kind}.",
        crate::text::quoted(name)
    ))
}

pub(crate) fn has_map(kind: &SqlType) -> bool {
    match kind {
        SqlType::Map(..) => true,
        SqlType::Array(item) => has_map(item),
        SqlType::Struct(fields) => fields.iter().any(|field| has_map(&field.kind)),
        _ => false,
    }
}
