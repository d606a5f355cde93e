//! Pure: the records in which a sink's events wait for its connector. This is a stored format.
//!
//! A value is a row as in a table's topic, and a header has the types of its members. So each record
//! can be read by itself, also after the sink has been replaced by one with other columns.
use crate::{
    Loss, Result,
    rows::{Members, parse_cell},
};
use sql_values::{Column, Type, Value, Zone};

/// The header with the types, as in `int4,numeric:655366`. A colon precedes a type modifier.
pub const TYPES_HEADER: &str = "mainstem.types";

/// Returns the value of [`TYPES_HEADER`].
pub fn types_header(columns: &[Column]) -> String {
    let name = |column: &Column| {
        // A type such as `record` cannot be read back from its text.
        let stored = crate::TableColumn::of_database(0, "", &column.kind.name(), column.modifier);
        match stored.modifier {
            ..0 => stored.type_name,
            modifier => format!("{}:{modifier}", stored.type_name),
        }
    };
    Vec::from_iter(columns.iter().map(name)).join(",")
}

/// Reads the events that have one list of columns.
#[derive(Debug)]
pub struct EventCodec {
    header: Vec<u8>,
    columns: Vec<Column>,
    utc: Zone,
}

impl EventCodec {
    /// Returns the codec for a record with this [`TYPES_HEADER`] and this value.
    pub fn of(header: &[u8], value: &[u8]) -> Result<Self> {
        let mut types = str::from_utf8(header)
            .map_err(|_| Loss::Unreadable)?
            .split(',');
        let members = Members::read(value)?;
        let columns = members.names().map(|name| column(name, types.next()?));
        Ok(Self {
            header: header.to_vec(),
            columns: columns.collect::<Option<_>>().ok_or(Loss::Unreadable)?,
            utc: Zone::utc(),
        })
    }

    /// Returns the columns of its events.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Returns the row of a record, or `None` if that has other columns.
    pub fn decode(&self, header: &[u8], value: &[u8]) -> Result<Option<Vec<Value>>> {
        let members = Members::read(value)?;
        let names = self.columns.iter().map(|it| it.name.as_str());
        if header != self.header || !members.names().eq(names) {
            return Ok(None);
        }

        let mut row = Vec::with_capacity(self.columns.len());
        for (json, column) in members.values().zip(&self.columns) {
            row.push(parse_cell(json, column.kind, &self.utc).map_err(crate::Error::Host)?);
        }
        Ok(Some(row))
    }
}

fn column(name: &str, written_type: &str) -> Option<Column> {
    let (kind, modifier) = written_type.split_once(':').unwrap_or((written_type, "-1"));
    Some(Column {
        modifier: modifier.parse().ok()?,
        ..Column::new(name, Type::from_name(kind)?)
    })
}
