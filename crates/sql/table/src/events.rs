//! Pure: the records in which a sink's events wait for its connector. This is a stored format.
//!
//! A header has the types of the columns, and the value has their names and the row. So each record
//! can be read by itself, also after the sink has been replaced by one with other columns.
//!
//! ```text
//! 0 │ length of the heading, in 4 bytes │ the heading, in JSON │ the row, as by `encode_row`
//! ```
//!
//! Until an upgrade from release 0.5.0 is confirmed, a value is a JSON object instead, as in a
//! table's topic. Dead letters keep that form, because people read them.
use crate::{
    Loss, Result, TableColumn,
    journal::to_json,
    rows::{Members, label, parse_cell, write_cell},
};
use bytes::Buf;
use serde::{Deserialize, Serialize};
use sql_values::{
    Column, Type, Value, Zone, decode_row, encode_row,
    shape::{Shape, Shapes},
};

/// The header with the types, as in `int4,numeric:655366`. A colon precedes a type modifier.
pub const TYPES_HEADER: &str = "mainstem.types";

/// No JSON begins with this byte.
const BINARY_MARK: u8 = 0;

/// What a record says about its columns, beside their types.
#[derive(Default, Serialize, Deserialize)]
struct Heading {
    names: Vec<String>,
    #[serde(default, skip_serializing_if = "Shapes::is_empty")]
    shapes: Shapes,
    /// The positions of the columns that a target may round.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    quotients: Vec<usize>,
}

/// Returns the value of [`TYPES_HEADER`].
pub fn types_header(columns: &[Column]) -> String {
    let name = |column: &Column| {
        let stored = stored_column(column);
        match stored.modifier {
            ..0 => stored.type_name,
            modifier => format!("{}:{modifier}", stored.type_name),
        }
    };
    Vec::from_iter(columns.iter().map(name)).join(",")
}

/// A type that no target has, such as `record`, becomes text.
fn stored_column(column: &Column) -> TableColumn {
    TableColumn::of_database(0, "", &column.kind.name(), column.modifier)
}

/// Writes the values of the events that have one list of columns.
#[derive(Debug)]
pub struct EventWriter {
    /// All that comes before the row.
    prefix: Vec<u8>,
    /// The positions and the types of the columns that targets get as text. A document is among
    /// them, so that it is printed once and never built again.
    printed: Vec<(usize, Type)>,
    utc: Zone,
}

impl EventWriter {
    /// Returns the writer for these columns. Those with a shape need values of that.
    pub fn new(columns: &[Column], shapes: &Shapes, quotients: &[usize]) -> Self {
        let heading = to_json(&Heading {
            names: columns.iter().map(|it| it.name.clone()).collect(),
            shapes: shapes.clone(),
            quotients: quotients.to_vec(),
        });
        let length = (heading.len() as u32).to_be_bytes();

        let mut printed = Vec::new();
        for (position, column) in columns.iter().enumerate() {
            let is_document = column.kind == Type::Jsonb && !shapes.contains_key(&position);
            if is_document || stored_column(column).kind() != column.kind {
                printed.push((position, column.kind));
            }
        }

        Self {
            prefix: [&[BINARY_MARK][..], &length, &heading].concat(),
            printed,
            utc: Zone::utc(),
        }
    }

    /// Appends the value of an event, which has a value for each column.
    pub fn write(&self, mut row: Vec<Value>, out: &mut Vec<u8>) {
        for &(position, kind) in &self.printed {
            if !row[position].is_null() {
                row[position] = row[position].to_text(kind, &self.utc).into();
            }
        }

        out.extend_from_slice(&self.prefix);
        encode_row(&row, out);
    }
}

/// Reads the events that have one list of columns.
#[derive(Debug)]
pub struct EventCodec {
    header: Vec<u8>,
    /// `None` for events in JSON.
    heading: Option<Vec<u8>>,
    columns: Vec<Column>,
    shapes: Shapes,
    quotients: Vec<usize>,
}

impl EventCodec {
    /// Returns the codec for a record with this [`TYPES_HEADER`] and this value.
    pub fn of(header: &[u8], value: &[u8]) -> Result<Self> {
        let heading = split(value)?.0;
        let Heading {
            names,
            shapes,
            quotients,
        } = match heading {
            Some(json) => serde_json::from_slice(json).map_err(|_| Loss::Unreadable)?,
            None => Heading {
                names: Members::read(value)?.names().map(str::to_owned).collect(),
                ..Heading::default()
            },
        };

        let mut types = str::from_utf8(header)
            .map_err(|_| Loss::Unreadable)?
            .split(',');
        let columns = names.iter().map(|name| column(name, types.next()?));
        Ok(Self {
            header: header.to_vec(),
            heading: heading.map(<[u8]>::to_vec),
            columns: columns.collect::<Option<_>>().ok_or(Loss::Unreadable)?,
            shapes,
            quotients,
        })
    }

    /// Returns the columns of its events.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Returns the shape of the column at a position, if its values have one.
    pub fn shape(&self, position: usize) -> Option<&Shape> {
        self.shapes.get(&position)
    }

    /// Returns the positions of the columns whose decimals the query has rounded already.
    pub fn quotients(&self) -> &[usize] {
        &self.quotients
    }

    /// Returns the row of a record, or `None` if that needs another codec. A document can come as
    /// its text.
    pub fn decode(&self, header: &[u8], value: &[u8]) -> Result<Option<Vec<Value>>> {
        let (heading, row) = split(value)?;
        if header != self.header || heading != self.heading.as_deref() {
            return Ok(None);
        }
        if heading.is_none() {
            return self.decode_json(row);
        }

        let row = decode_row(row).filter(|it| it.len() == self.columns.len());
        Ok(Some(row.ok_or(Loss::Unreadable)?))
    }

    fn decode_json(&self, json: &[u8]) -> Result<Option<Vec<Value>>> {
        let members = Members::read(json)?;
        let names = self.columns.iter().map(|it| it.name.as_str());
        if !members.names().eq(names) {
            return Ok(None);
        }

        let utc = Zone::utc();
        let mut row = Vec::with_capacity(self.columns.len());
        for (json, column) in members.values().zip(&self.columns) {
            row.push(parse_cell(json, column.kind, &utc).map_err(crate::Error::Host)?);
        }
        Ok(Some(row))
    }
}

/// Returns the JSON of a binary event, and `None` for any other value.
pub fn event_as_json(header: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let codec = EventCodec::of(header, value).ok()?;
    codec.heading.as_ref()?;
    let row = codec.decode(header, value).ok()??;

    let utc = Zone::utc();
    let mut json = vec![b'{'];
    for (position, (value, column)) in row.iter().zip(&codec.columns).enumerate() {
        if position > 0 {
            json.push(b',');
        }
        json.extend(label(&column.name));
        match codec.shape(position) {
            Some(shape) if column.kind == Type::Jsonb && !value.is_null() => {
                write_cell(&shape.json(value).into(), column.kind, &utc, &mut json);
            }
            _ => write_cell(value, column.kind, &utc, &mut json),
        }
    }
    json.push(b'}');
    Some(json)
}

/// Returns the heading of a value, unless that is JSON, and its row.
fn split(value: &[u8]) -> Result<(Option<&[u8]>, &[u8]), Loss> {
    let Some(mut rest) = value.strip_prefix(&[BINARY_MARK]) else {
        return Ok((None, value));
    };

    let length = rest.try_get_u32().map_err(|_| Loss::Unreadable)?;
    let (heading, row) = rest
        .split_at_checked(length as usize)
        .ok_or(Loss::Unreadable)?;
    Ok((Some(heading), row))
}

fn column(name: &str, written_type: &str) -> Option<Column> {
    let (kind, modifier) = written_type.split_once(':').unwrap_or((written_type, "-1"));
    Some(Column {
        modifier: modifier.parse().ok()?,
        ..Column::new(name, Type::from_name(kind)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str =
        r#"{"id":7,"price":1.50,"at":"2026-01-02 03:04:05+00","doc":"{\"a\": [1]}"}"#;

    fn columns() -> Vec<Column> {
        vec![
            Column::new("id", Type::Int4),
            Column::new("price", Type::Numeric),
            Column::new("at", Type::TimestampTz),
            Column::new("doc", Type::Jsonb),
        ]
    }

    /// Returns the header, and the binary value with the row of [`JSON`].
    fn binary_event() -> (Vec<u8>, Vec<u8>) {
        let header = types_header(&columns()).into_bytes();
        let codec = EventCodec::of(&header, JSON.as_bytes()).unwrap();
        let row = codec.decode(&header, JSON.as_bytes()).unwrap().unwrap();

        let mut value = Vec::new();
        EventWriter::new(&columns(), &Shapes::new(), &[1]).write(row, &mut value);
        (header, value)
    }

    #[test]
    fn both_forms_have_the_same_row() {
        let (header, value) = binary_event();
        assert_eq!(event_as_json(&header, &value), Some(JSON.into()));
        assert_eq!(event_as_json(&header, JSON.as_bytes()), None);

        let codec = EventCodec::of(&header, &value).unwrap();
        assert_eq!(codec.columns(), columns());
        assert_eq!(codec.quotients(), [1]);
        assert_eq!(codec.decode(&header, JSON.as_bytes()).unwrap(), None);
    }

    #[test]
    fn a_shape_travels_with_its_event() {
        let shape = r#"{"members":[{"name":"a","type":{"items":"int4"}}]}"#;
        let shapes = Shapes::from([(3, serde_json::from_str(shape).unwrap())]);
        let (header, plain) = binary_event();
        let codec = EventCodec::of(&header, &plain).unwrap();
        let mut row = codec.decode(&header, &plain).unwrap().unwrap();
        row[3] = Value::array(vec![Value::array(vec![Value::Int(1)])]);

        let mut value = Vec::new();
        EventWriter::new(&columns(), &shapes, &[]).write(row, &mut value);
        assert_eq!(
            EventCodec::of(&header, &value).unwrap().shape(3),
            shapes.get(&3)
        );
        assert_eq!(event_as_json(&header, &value), Some(JSON.into()));
    }

    #[test]
    fn a_cut_value_is_an_error() {
        let (header, value) = binary_event();
        for length in 0..value.len() {
            let cut = &value[..length];
            let row = EventCodec::of(&header, cut).and_then(|it| it.decode(&header, cut));
            assert!(row.is_err(), "{length}");
        }
    }
}
