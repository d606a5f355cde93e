//! Commands that change the catalogue.
use crate::{
    catalogue::{Formats, Schema, Source, TimestampColumn, WindowInfo},
    text::{Column, SourceKind, SqlType, parse_type},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A change to the catalogue, as the command topic stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "@type")]
pub enum DdlCommand {
    /// Creates or replaces a stream.
    #[serde(rename = "createStreamV1")]
    CreateStream(CreateSourceCommand),
    /// Creates or replaces a table.
    #[serde(rename = "createTableV1")]
    CreateTable(CreateSourceCommand),
    /// Drops a stream or table.
    #[serde(rename = "dropSourceV1", rename_all = "camelCase")]
    DropSource {
        /// The name of the stream or table.
        source_name: String,
    },
    /// Creates a named type.
    #[serde(rename = "registerTypeV1", rename_all = "camelCase")]
    RegisterType {
        /// The name of the type.
        type_name: String,
        /// The type that the name stands for.
        #[serde(rename = "type")]
        kind: TypeText,
    },
    /// Drops a named type.
    #[serde(rename = "dropTypeV1", rename_all = "camelCase")]
    DropType {
        /// The name of the type.
        type_name: String,
    },
    /// Adds columns to a stream or table.
    #[serde(rename = "alterSourceV1", rename_all = "camelCase")]
    AlterSource {
        /// The name of the stream or table.
        source_name: String,
        /// Whether it is a stream or a table, in ksqlDB's spelling.
        ksql_type: String,
        /// The columns to append.
        new_columns: AddedColumns,
    },
}

impl DdlCommand {
    /// Returns the stream or table that the command creates or replaces.
    pub fn created_source(&self) -> Option<Source> {
        match self {
            Self::CreateStream(create) => Some(create.source(SourceKind::Stream)),
            Self::CreateTable(create) => Some(create.source(SourceKind::Table)),
            _ => None,
        }
    }
}

/// The definition of a stream or table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CreateSourceCommand {
    /// The name of the stream or table.
    pub source_name: String,
    /// The columns.
    pub schema: Schema,
    /// The column that replaces the timestamp of each record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_column: Option<TimestampColumn>,
    /// The name of the topic.
    pub topic_name: String,
    /// The formats of keys and values.
    pub formats: Formats,
    /// The window in the keys, if they are windowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_info: Option<WindowInfo>,
    /// True for CREATE OR REPLACE.
    #[serde(default)]
    pub or_replace: bool,
    /// True for CREATE SOURCE, which is read-only.
    #[serde(default)]
    pub is_source: bool,
    /// Whether a query writes the source. ksqlDB tells it by the plan around the command.
    #[serde(skip)]
    pub derived: bool,
}

impl CreateSourceCommand {
    pub(crate) fn source(&self, kind: SourceKind) -> Source {
        Source {
            name: self.source_name.clone(),
            kind,
            schema: self.schema.clone(),
            topic: self.topic_name.clone(),
            formats: self.formats.clone(),
            window: self.window_info,
            timestamp: self.timestamp_column.clone(),
            read_only: self.is_source,
            derived: self.derived,
        }
    }
}

/// A type as text.
#[derive(Clone, Debug, PartialEq)]
pub struct TypeText(pub SqlType);

impl std::fmt::Display for TypeText {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for TypeText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for TypeText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        parse_type(&text)
            .map(Self)
            .map_err(|error| de::Error::custom(error.message))
    }
}

/// Each column as text, such as `` `A` INTEGER``.
#[derive(Clone, Debug, PartialEq)]
pub struct AddedColumns(pub Vec<Column>);

impl Serialize for AddedColumns {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = |column: &Column| Schema(vec![column.clone()]).to_string();
        self.0
            .iter()
            .map(text)
            .collect::<Vec<_>>()
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for AddedColumns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let texts = Vec::<String>::deserialize(deserializer)?;
        let mut columns = Vec::new();
        for text in texts {
            columns.extend(
                crate::text::parse_columns(&text)
                    .map_err(|error| de::Error::custom(error.message))?,
            );
        }
        Ok(Self(columns))
    }
}
