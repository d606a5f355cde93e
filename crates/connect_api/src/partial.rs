//! Pure: the headers of a row that has only the fields which an update has changed.
//!
//! A sink that replaces rows must keep the other columns.

use crate::record::{Header, Record};
use schema::data::Data;

const PARTIAL: &str = "__mainstem.partial";
const REMOVED: &str = "__mainstem.removed";
const NESTED: &str = "nested";

/// What an update has done, apart from setting the fields of its row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartialUpdate {
    /// The fields that no longer have a value.
    pub removed: Vec<String>,
    /// Whether it has changed a part of a field, which the row cannot express.
    pub has_nested_changes: bool,
}

impl PartialUpdate {
    /// Reads the headers of a record. Returns `None` for a whole row.
    pub fn of(record: &Record) -> Option<Self> {
        let has_nested_changes = text_of(record.header(PARTIAL)?) == NESTED;
        let removed = record
            .headers
            .iter()
            .filter(|header| &*header.key == REMOVED);
        Some(Self {
            removed: removed.map(|header| text_of(&header.value)).collect(),
            has_nested_changes,
        })
    }

    /// Adds the headers to a record.
    pub fn mark(&self, record: &mut Record) {
        let header = |key: &str, text: &str| Header {
            key: key.to_owned().into(),
            value: Data::schemaless(text.to_owned()),
        };
        let kind = if self.has_nested_changes {
            NESTED
        } else {
            "fields"
        };
        record.headers.push(header(PARTIAL, kind));
        record
            .headers
            .extend(self.removed.iter().map(|name| header(REMOVED, name)));
    }
}

/// The worker leaves headers as bytes for a sink that does not ask for their values.
fn text_of(header: &Data) -> String {
    match header.value.as_bytes() {
        Some(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        None => header.to_string(),
    }
}
