//! What a view stores about a stream or table of ksqlDB's dialect that it reads.
//!
//! Only that dialect reads the records. So types and formats are its own words here, which the
//! catalog compares and does not interpret.
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The columns that every record has, and those that one with a window has besides.
const RECORD_COLUMNS: [&str; 3] = ["ROWTIME", "ROWPARTITION", "ROWOFFSET"];
const WINDOW_COLUMNS: [&str; 2] = ["WINDOWSTART", "WINDOWEND"];

/// A stream, a table or a topic, with the columns that it had when the view was planned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordSource {
    pub kind: RecordKind,
    pub topic: String,
    /// The columns as a statement declares them, with each name in backticks.
    pub schema: String,
    pub formats: StoredFormats,
    pub window: Option<StoredWindow>,
    pub timestamp: Option<StoredTimestamp>,
    /// One for each column in PostgreSQL's dialect.
    pub fields: Vec<StoredField>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredFormats {
    key_format: StoredFormat,
    value_format: StoredFormat,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    key_features: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    value_features: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredFormat {
    format: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredWindow {
    #[serde(rename = "type")]
    kind: String,
    /// In seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    size: Option<f64>,
}

/// The column that replaces the timestamp of each record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredTimestamp {
    column: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    format: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecordKind {
    Stream,
    Table,
    /// A topic under its bare name, in a view of release 0.5.0 or earlier.
    InferredStream,
    /// A table of the schema `topics`, in such a view.
    Topic,
}

/// Where a column is in a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredField {
    /// Its index in the processing schema, if the scanner reads it.
    pub index: Option<usize>,
    pub is_time: bool,
    pub is_json: bool,
    pub part: Option<StoredPart>,
}

/// The part of a record that a column of an undeclared topic has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StoredPart {
    Member(String),
    /// The index of a value column, and its default in a JSON object.
    Decoded(usize, String),
    Key(usize),
    Value,
    Headers,
    Time,
    Partition,
    Offset,
    IsDeleted,
}

/// One column of a stored schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredColumn<'a> {
    /// In its backticks, if it is declared.
    name: &'a str,
    kind: &'a str,
    pub place: Place<'a>,
}

/// Where a record has a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place<'a> {
    Key,
    Value,
    /// With the clause that says which of them.
    Headers(&'a str),
    /// Its time, its position or its window.
    Metadata,
}

impl RecordSource {
    /// Whether both take the same records with the same keys and times, whatever their values have.
    pub(crate) fn has_same_records(&self, other: &Self) -> bool {
        // In the other formats, a further column changes how the whole value is read.
        let has_named_fields = matches!(
            other.formats.value_format.format.as_str(),
            "JSON" | "JSON_SR" | "AVRO" | "PROTOBUF"
        );

        has_named_fields
            && self.kind == other.kind
            && self.topic == other.topic
            && self.formats == other.formats
            && self.window == other.window
            && self.timestamp == other.timestamp
            && self.timestamp_type() == other.timestamp_type()
            && self.columns_in(Place::Key) == other.columns_in(Place::Key)
    }

    /// Returns the columns that [`StoredField::index`] counts.
    pub(crate) fn scanned_columns(&self) -> Vec<StoredColumn<'_>> {
        let mut headers = parse_columns(&self.schema);
        headers.retain(|it| matches!(it.place, Place::Headers(_)));

        let bounds = WINDOW_COLUMNS.into_iter().filter(|_| self.window.is_some());
        let metadata = RECORD_COLUMNS
            .into_iter()
            .chain(bounds)
            .map(|name| StoredColumn {
                name,
                kind: "",
                place: Place::Metadata,
            });

        let mut columns = self.columns_in(Place::Value);
        columns.extend(headers);
        columns.extend(metadata);
        columns.extend(self.columns_in(Place::Key));
        columns
    }

    /// Returns the indexes of the columns that a declaration reads from the keys of the records.
    pub(crate) fn key_positions(&self) -> Vec<usize> {
        if !matches!(self.kind, RecordKind::Stream | RecordKind::Table) {
            return Vec::new();
        }

        let scanned = self.scanned_columns();
        let is_key = |position: &usize| {
            let column = self.fields[*position].index.and_then(|it| scanned.get(it));
            column.is_some_and(|it| it.place == Place::Key)
        };
        (0..self.fields.len()).filter(is_key).collect()
    }

    pub(crate) fn columns_in(&self, place: Place<'static>) -> Vec<StoredColumn<'_>> {
        let mut columns = parse_columns(&self.schema);
        columns.retain(|it| it.place == place);
        columns
    }

    fn timestamp_type(&self) -> Option<&str> {
        let name = format!("`{}`", self.timestamp.as_ref()?.column.replace('`', "``"));
        let columns = parse_columns(&self.schema);
        Some(columns.iter().find(|it| it.name == name)?.kind)
    }
}

fn parse_columns(schema: &str) -> Vec<StoredColumn<'_>> {
    let columns = split_outside(schema, ',').into_iter().map(str::trim);
    columns.filter_map(parse_column).collect()
}

/// Reads a name, a type, and perhaps `KEY`, `HEADERS` or `HEADER('name')`.
fn parse_column(text: &str) -> Option<StoredColumn<'_>> {
    let (name, kind, place) = match split_outside(text, ' ')[..] {
        [name, kind] => (name, kind, Place::Value),
        [name, kind, "KEY"] => (name, kind, Place::Key),
        [name, kind, clause] => (name, kind, Place::Headers(clause)),
        _ => return None,
    };
    Some(StoredColumn { name, kind, place })
}

/// Cuts a text at each separator that is outside of quotes and brackets.
fn split_outside(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    let mut quote = None;

    for (index, character) in text.char_indices() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (Some(_), _) => {}
            (None, '`' | '\'') => quote = Some(character),
            (None, '<' | '(') => depth += 1,
            (None, '>' | ')') => depth -= 1,
            (None, _) if character == separator && depth == 0 => {
                parts.push(&text[start..index]);
                start = index + 1;
            }
            (None, _) => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_nested_types_do_not_end_a_column() {
        let schema = "`a, ``b` DECIMAL(4, 2) KEY, `S` STRUCT<`>` INTEGER, `M` MAP<STRING, DATE>>, \
                      `H` BYTES HEADER('x, ''y')";

        let columns = parse_columns(schema);
        assert_eq!(
            Vec::from_iter(columns.iter().map(|it| (it.name, it.kind, it.place))),
            [
                ("`a, ``b`", "DECIMAL(4, 2)", Place::Key),
                (
                    "`S`",
                    "STRUCT<`>` INTEGER, `M` MAP<STRING, DATE>>",
                    Place::Value
                ),
                ("`H`", "BYTES", Place::Headers("HEADER('x, ''y')")),
            ]
        );
    }

    #[test]
    fn a_source_is_written_as_it_was_read() {
        let json = r#"{"kind":"table","topic":"t","schema":"`K` INTEGER KEY, `T` STRING","formats":{"keyFormat":{"format":"JSON"},"valueFormat":{"format":"DELIMITED","properties":{"delimiter":";"}},"keyFeatures":["UNWRAP_SINGLES"]},"window":{"type":"HOPPING","size":1.5},"timestamp":{"column":"T","format":"yyyy"},"fields":[]}"#;

        let source: RecordSource = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&source).unwrap(), json);
        assert_eq!(source.timestamp_type(), Some("STRING"));
        assert_eq!(source.scanned_columns().len(), 7);
    }
}
