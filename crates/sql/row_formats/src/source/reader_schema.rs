//! What a source remembers of its topic's schema, to read the records of other versions as an
//! application with that schema would.
//!
//! It is stored with the source, and not looked up, so that a record becomes the same row on every
//! server and at every time.
use query::{Container, Json, JsonBuilder, JsonKind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReaderSchema {
    /// By the names of the columns. One for which the schema had no field has no entry.
    pub columns: BTreeMap<String, ReaderColumn>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReaderColumn {
    /// The name of its record or message, without a namespace. A topic can have records of other
    /// types, to which its default and its number do not apply.
    pub record: String,
    pub field: ReaderField,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReaderField {
    /// Its key in JSON.
    pub name: String,
    /// Avro's aliases, or the name that a Protobuf file declares.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// Its number in Protobuf, unless the numbers of its message only count the fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// Its type in Avro, and then those of the items of its arrays and maps. They tell where another
    /// version has a union instead, or bytes for a string. In JSON Schema, only Connect's logical
    /// types have an entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<String>,
    /// Its value as JSON, for records whose schema lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<ReaderContent>,
}

/// The records inside a field.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ReaderContent {
    Record(Vec<ReaderField>),
    /// The elements of an array, or the values of a map.
    Items(Box<ReaderContent>),
}

impl ReaderField {
    /// Whether a field of another version is this one, although it has another name.
    pub fn is_renamed(&self, name: &str, aliases: &[&str], number: Option<u32>) -> bool {
        (number.is_some() && number == self.number)
            || self.aliases.iter().any(|it| it == name)
            || aliases.contains(&self.name.as_str())
    }
}

impl ReaderContent {
    pub fn fields(content: Option<&Self>) -> &[ReaderField] {
        match content {
            Some(Self::Record(fields)) => fields,
            _ => &[],
        }
    }

    pub fn items(content: Option<&Self>) -> Option<&Self> {
        match content? {
            Self::Items(items) => Some(items),
            Self::Record(_) => None,
        }
    }
}

/// Marks the records in a document, so that their keys also match in another case. The keys of a
/// map are data, and must match exactly.
pub fn with_structs(json: &Json, content: Option<&ReaderContent>) -> Json {
    let mut builder = JsonBuilder::default();
    add_with_structs(json, content, &mut builder);
    builder.finish()
}

fn add_with_structs(json: &Json, content: Option<&ReaderContent>, builder: &mut JsonBuilder) {
    match (json.kind(), content) {
        (JsonKind::Array, Some(ReaderContent::Items(inner))) => {
            let open = builder.open();
            for item in json.items() {
                add_with_structs(&item, Some(inner), builder);
            }
            builder.close(open, Container::Array);
        }
        (JsonKind::Object, Some(content)) => {
            let content_of = |key: &str| match content {
                ReaderContent::Items(inner) => Some(&**inner),
                ReaderContent::Record(fields) => {
                    fields.iter().find(|it| it.name == key)?.content.as_ref()
                }
            };
            let container = match content {
                ReaderContent::Items(_) => Container::Object,
                ReaderContent::Record(_) => Container::Struct,
            };

            let open = builder.open();
            for (key, value) in json.entries() {
                builder.key(key);
                add_with_structs(&value, content_of(key), builder);
            }
            builder.close(open, container);
        }
        _ => builder.document(json),
    }
}

/// Returns the name of a record or a message without its namespace.
pub fn short_name(full_name: &str) -> &str {
    full_name.rsplit('.').next().unwrap_or(full_name)
}
