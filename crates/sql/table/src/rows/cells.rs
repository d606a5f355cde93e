//! Pure: makes the record of a row from the JSON of its cells, mostly by copying them.
use super::RowCodec;
use serde_json::value::RawValue;
use sql_values::{Error, Result, SqlState, Type, Value, Zone};

/// Any integer of this length has at most 64 bits.
const MAX_PLAIN_NUMBER_LENGTH: usize = 18;

/// A row of the latest version, for a [`Replacement`](crate::Replacement).
#[derive(Debug, Default)]
pub struct EncodedRow {
    /// It is empty without a primary key.
    pub(crate) key: Vec<Value>,
    pub(crate) json: Vec<u8>,
}

impl RowCodec {
    /// Encodes a value for each column.
    pub fn encode_values(&self, row: &[Value]) -> EncodedRow {
        let width = self.versions.current().columns.len();
        EncodedRow {
            key: self
                .primary_key()
                .iter()
                .map(|it| row[*it].clone())
                .collect(),
            json: self.object(row[..width].iter().cloned().enumerate()).into(),
        }
    }

    /// Encodes the cell of each column into `row`, as [`parse_cell`](Self::parse_cell) reads it.
    /// It checks types and `NOT NULL`, but no other rule of the table.
    pub fn encode_cells<'a>(
        &self,
        cell_of: impl Fn(usize) -> &'a RawValue,
        row: &mut EncodedRow,
    ) -> Result<()> {
        row.json.clear();
        for (index, column) in self.versions.current().columns.iter().enumerate() {
            let cell = cell_of(index);
            if column.rules.is_required && cell.get() == "null" {
                let message = format!(
                    "null value in column \"{}\" violates not-null constraint",
                    column.name
                );
                return Err(Error::new(SqlState::NOT_NULL_VIOLATION, message));
            }

            row.json.push(if index == 0 { b'{' } else { b',' });
            row.json.extend_from_slice(&self.labels[index]);
            let kind = self.fields[index].1;
            if is_canonical(cell.get().as_bytes(), kind) {
                row.json.extend_from_slice(cell.get().as_bytes());
            } else {
                self.write_value(&self.parse_cell(cell, index)?, kind, &mut row.json);
            }
        }
        row.json.push(b'}');

        row.key.clear();
        for &column in self.primary_key() {
            row.key.push(self.parse_cell(cell_of(column), column)?);
        }
        Ok(())
    }

    /// Reads a column's value from `null`, from a string with PostgreSQL's text, or from any other
    /// JSON that is such a text.
    pub fn parse_cell(&self, cell: &RawValue, column: usize) -> Result<Value> {
        self.parse_json(cell.get(), column)
    }

    pub(super) fn parse_json(&self, json: &str, column: usize) -> Result<Value> {
        parse_cell(json, self.fields[column].1, &self.utc)
    }

    fn primary_key(&self) -> &[usize] {
        &self.key[..self.versions.current().key.len()]
    }
}

pub(crate) fn parse_cell(json: &str, kind: Type, utc: &Zone) -> Result<Value> {
    let parse = |text: &str| Value::parse(text, kind, utc);
    match json {
        "null" => Ok(Value::Null),
        bare if !bare.starts_with('"') => parse(bare),
        quoted if !quoted.contains('\\') => parse(&quoted[1..quoted.len() - 1]),
        escaped => match serde_json::from_str::<String>(escaped) {
            Ok(text) => parse(&text),
            Err(error) => Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, error)),
        },
    }
}

/// Whether valid JSON is certain to be what the codec writes for its value.
fn is_canonical(json: &[u8], kind: Type) -> bool {
    match (kind, json) {
        (_, b"null") | (Type::Bool, b"true" | b"false") => true,
        (Type::Text, [b'"', rest @ ..]) => !rest.contains(&b'\\'),
        // A zero loses its sign.
        (_, [b'-', b'0', ..]) => false,
        _ if json.len() > MAX_PLAIN_NUMBER_LENGTH => false,
        (Type::Int8, _) => json.iter().all(|it| matches!(it, b'0'..=b'9' | b'-')),
        (Type::Numeric, _) => json
            .iter()
            .all(|it| matches!(it, b'0'..=b'9' | b'-' | b'.')),
        _ => false,
    }
}
