//! The property ENCODINGS: the units and scales of Debezium's change events, for those that have no
//! schema to tell them.
use super::{ENVELOPE, Format, FormatInfo, Formats, Schema};
use crate::{
    envelope::column_of,
    text::{Error, Field, SqlType},
};

/// How the values of a column, or the elements of its arrays, are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ColumnEncoding {
    /// A number, of which so many make a millisecond.
    TimeUnits(i64),
    /// The bytes of a decimal that has this scale.
    Base64(i16),
    /// A number in a string.
    Digits,
}

impl ColumnEncoding {
    fn parse(text: &str, kind: &SqlType) -> Option<Self> {
        use SqlType::{Array, Bigint, Decimal, Double, Integer, Time, Timestamp};
        Some(match (kind, text) {
            (Array(element), _) => Self::parse(text, element)?,
            (Time | Timestamp, "millis") => Self::TimeUnits(1),
            (Time | Timestamp, "micros") => Self::TimeUnits(1000),
            (Time | Timestamp, "nanos") => Self::TimeUnits(1_000_000),
            (Integer | Bigint | Double | Decimal { .. }, "string") => Self::Digits,
            (Decimal { .. }, _) => Self::Base64(
                text.strip_prefix("base64(")?
                    .strip_suffix(')')?
                    .parse()
                    .ok()?,
            ),
            _ => return None,
        })
    }
}

impl FormatInfo {
    /// Returns the declared encoding of each of these value columns.
    pub fn encodings(&self, columns: &[Field]) -> Result<Vec<Option<ColumnEncoding>>, Error> {
        const HINT: &str = "Write 'created=micros, price=base64(2)'. TIME and TIMESTAMP take millis, micros or \
             nanos. DECIMAL takes base64(scale), and all numbers take string.";
        let mut encodings = vec![None; columns.len()];
        let Some((_, list)) = self
            .properties
            .get(ENVELOPE)
            .and_then(|it| it.split_once(' '))
        else {
            return Ok(encodings);
        };

        for entry in list.split(',').map(str::trim) {
            let wrong =
                |reason: &str| Error::new(format!("'{entry}' in ENCODINGS {reason}.")).advise(HINT);
            let (name, text) = entry.rsplit_once('=').ok_or_else(|| wrong("has no ="))?;
            let column = column_of(name.trim().trim_matches(['`', '"']), columns);
            let index = columns
                .iter()
                .position(|it| Some(it) == column)
                .ok_or_else(|| wrong("names no value column"))?;
            let encoding = ColumnEncoding::parse(&text.trim().to_lowercase(), &columns[index].kind);
            if encodings[index]
                .replace(encoding.ok_or_else(|| wrong("does not fit its column"))?)
                .is_some()
            {
                return Err(wrong("repeats a column"));
            }
        }
        Ok(encodings)
    }
}

impl Formats {
    /// Refuses a table of change events whose encodings are wrong, or whose key could be misread.
    pub(crate) fn check_encodings(&self, schema: &Schema) -> Result<(), Error> {
        let is_ambiguous = |kind: &SqlType| match self.key_format.format {
            Format::Avro => false,
            Format::Protobuf => matches!(kind, SqlType::Time | SqlType::Timestamp),
            _ => matches!(
                kind,
                SqlType::Time | SqlType::Timestamp | SqlType::Decimal { .. }
            ),
        };

        if let Some(column) = schema.key().find(|column| is_ambiguous(&column.kind)) {
            let name = &column.name;
            let kind = &column.kind;
            let format = self.key_format.format;
            return Err(Error::new(format!(
                "The key column {name} cannot be a {kind}, because a key in {format} may not \
                 tell its unit or scale."
            ))
            .advise("Declare it as BIGINT or STRING, or use AVRO."));
        }
        self.value_format.encodings(&schema.fields()).map(drop)
    }
}
