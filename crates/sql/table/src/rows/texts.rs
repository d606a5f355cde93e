//! Pure: writes and reads rows as PostgreSQL's texts. No value outside the key is parsed, so those
//! that SQL lacks get from a source to a sink too.

use super::{MAX_KEY_BYTES, Member, Members, RowCodec, RowRecord, check_size, write_string};
use crate::{Error, Loss, Result};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sql_values::{Type, Value, canonical_number};
use std::borrow::Cow;

/// One value of a row that comes from a database.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Cell<'a> {
    /// SQL's NULL.
    Null,
    /// The text that PostgreSQL prints for it, in UTC.
    Text(Cow<'a, str>),
    /// The database has left it out. It is the one that the row had before.
    Unchanged,
}

impl RowCodec {
    /// Returns the text of each column in a record's row. A deletion has no columns.
    pub fn texts(&self, record: &RowRecord) -> Result<Vec<Option<String>>> {
        let texts = self.borrowed_texts(record)?.into_iter();
        Ok(texts.map(|text| text.map(Cow::into_owned)).collect())
    }

    /// Does the same, but copies only the texts that have escapes.
    pub(crate) fn borrowed_texts<'a>(
        &'a self,
        record: &'a RowRecord,
    ) -> Result<Vec<Option<Cow<'a, str>>>> {
        let Some(value) = &record.value else {
            return Ok(Vec::new());
        };
        let names = &self.names[self.version_index(record.version)? as usize];
        let members = Members::read(value)?;

        let mut texts = Vec::with_capacity(names.len());
        for (position, name) in names.iter().enumerate() {
            texts.push(match name {
                Some(Member { name, .. }) => text_of(members.get(name, position)?)?,
                None => self.versions.current().columns[position]
                    .missing_value
                    .as_deref()
                    .map(Cow::Borrowed),
            });
        }
        Ok(texts)
    }

    /// Returns the text of each column in a key, or that of the row's number.
    pub fn key_texts(&self, key: &[u8]) -> Result<Vec<Option<String>>> {
        let members = Members::read(key)?;
        let mut texts = Vec::with_capacity(self.key_names.len());
        for name in &self.key_names {
            texts.push(text_of(members.get(name, 0)?)?.map(Cow::into_owned));
        }
        Ok(texts)
    }

    /// Returns the JSON of a row. `earlier` has the values of its unchanged cells.
    pub(crate) fn row_json(&self, cells: &[Cell<'_>], earlier: &[Option<String>]) -> Result<Bytes> {
        /// About what a name and a value take.
        const USUAL_CELL_BYTES: usize = 48;

        let mut json = Vec::with_capacity(cells.len() * USUAL_CELL_BYTES);
        json.push(b'{');
        for (column, cell) in cells.iter().enumerate() {
            if column > 0 {
                json.push(b',');
            }
            json.extend_from_slice(&self.labels[column]);

            let text = match cell {
                Cell::Null => None,
                Cell::Text(text) => Some(&**text),
                Cell::Unchanged => earlier.get(column).ok_or(Error::UnknownRow)?.as_deref(),
            };
            write_text(text, self.fields[column].1, &mut json);
        }
        json.push(b'}');
        Ok(json.into_boxed_slice().into())
    }

    /// Returns the JSON of a row's primary key.
    pub(crate) fn key_json(&self, cells: &[Cell<'_>]) -> Result<Bytes> {
        let mut json = Vec::with_capacity(32);
        for (index, &column) in self.key.iter().enumerate() {
            let Cell::Text(text) = &cells[column] else {
                return Err(Error::UnknownRow);
            };
            self.begin_key_member(index, &mut json);

            match self.fields[column].1 {
                kind @ (Type::Int2 | Type::Int4 | Type::Int8 | Type::Uuid) => {
                    write_text(Some(text), kind, &mut json);
                }
                // Readers parse each key, and 1.0 is the same key as 1.
                kind => {
                    let value = Value::parse(text, kind, &self.utc).map_err(Error::Host)?;
                    self.write_value(&canonical_number(&value), kind, &mut json);
                }
            }
        }
        json.push(b'}');

        check_size("key", json.len(), MAX_KEY_BYTES)?;
        Ok(json.into())
    }

    /// Returns the JSON that the latest version has for the row of a record.
    pub(crate) fn latest_json(&self, record: &RowRecord) -> Result<Bytes> {
        let value = record.value.clone().unwrap_or_default();
        if record.version == self.versions.number() {
            return Ok(value);
        }

        let texts = self.texts(record)?;
        let mut cells = vec![Cell::Unchanged; texts.len()];
        let names = &self.names[record.version as usize - 1];
        for (column, name) in names.iter().enumerate() {
            // A reader takes the stored `true` for that word once the column is text.
            if let Some(Member { name, .. }) = name
                && self.had_other_type(column, record.version - 1)
                && let word @ ("true" | "false") = Members::read(&value)?.get(name, column)?.get()
            {
                cells[column] = Cell::Text(word.into());
            }
        }
        self.row_json(&cells, &texts)
    }
}

/// Returns the text that PostgreSQL prints for a value, or the given one if SQL cannot read that.
pub fn canonical_text(text: &str, type_name: &str) -> String {
    let kind = Type::from_name(type_name).unwrap_or(Type::Text);
    let utc = sql_values::Zone::utc();
    Value::parse(text, kind, &utc).map_or_else(|_| text.to_owned(), |it| it.to_text(kind, &utc))
}

fn write_text(text: Option<&str>, kind: Type, json: &mut Vec<u8>) {
    let bare = match (kind, text) {
        (_, None) => "null",
        (Type::Bool, Some("t")) => "true",
        (Type::Bool, Some("f")) => "false",
        (
            Type::Int2 | Type::Int4 | Type::Int8 | Type::Float4 | Type::Float8 | Type::Numeric,
            Some(number),
        ) if matches!(number.as_bytes(), [.., b'0'..=b'9']) => number,
        (_, Some(text)) => return write_string(text, json),
    };
    json.extend_from_slice(bare.as_bytes());
}

fn text_of(cell: &RawValue) -> Result<Option<Cow<'_, str>>> {
    Ok(Some(match cell.get() {
        "null" => return Ok(None),
        "true" => Cow::Borrowed("t"),
        "false" => Cow::Borrowed("f"),
        number if !number.starts_with('"') => Cow::Borrowed(number),
        quoted if !quoted.contains('\\') => Cow::Borrowed(&quoted[1..quoted.len() - 1]),
        escaped => {
            let text: String = serde_json::from_str(escaped).map_err(|_| Loss::Unreadable)?;
            Cow::Owned(text)
        }
    }))
}
