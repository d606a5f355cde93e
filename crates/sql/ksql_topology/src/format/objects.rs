//! The fast way between JSON objects and rows. What it gives up on is read as a tree, which also
//! explains the errors.
use super::{
    from_json,
    json::{self, Dates, Json},
    sampled,
};
use crate::{
    eval::RowError,
    text::{Field, SqlType},
};
use schema::{
    data::Value,
    infer::UNDECLARED_SCALE,
    json::{Dialect, RowReader, RowWriter, Shape, ValueReader},
};

/// Which values the fast way leaves to the tree, although their columns can take them.
#[derive(Clone, Copy)]
pub(super) struct Checks {
    pub is_sampled: bool,
    pub watches_fractions: bool,
    /// Whether a decimal without a declared scale may come without its trailing zeros.
    pub trims_decimals: bool,
}

/// Reads and writes objects with known columns.
#[derive(Debug)]
pub(super) struct Objects {
    /// `None` if the names need the rules of the tree.
    reader: Option<RowReader>,
    writer: RowWriter,
    has_only_scalars: bool,
}

impl Objects {
    /// A column that is not `wanted` is checked, but may be read as NULL.
    pub(super) fn new(columns: &[Field], wanted: &dyn Fn(&Field) -> bool, checks: Checks) -> Self {
        let mut reader = row_reader(columns, checks);
        if let Some(reader) = &mut reader {
            (0..columns.len())
                .filter(|index| !wanted(&columns[*index]))
                .for_each(|index| reader.ignore(index));
        }

        let is_nested = |column: &Field| {
            matches!(
                column.kind,
                SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_)
            )
        };
        Self {
            reader,
            has_only_scalars: !columns.iter().any(is_nested),
            writer: RowWriter::new(columns.iter().map(|column| &*column.name), &Dialect::SQL),
        }
    }

    /// Fills a row of NULLs. Returns `false` if it gives up.
    pub(super) fn read(&self, bytes: &[u8], row: &mut [Value]) -> bool {
        self.reader
            .as_ref()
            .is_some_and(|reader| reader.read(bytes, &Dialect::SQL, row))
    }

    /// Returns `false` if it gives up.
    pub(super) fn try_append(&self, row: &[Value], buffer: &mut Vec<u8>) -> bool {
        self.has_only_scalars && self.writer.append_scalars(row, buffer)
    }

    pub(super) fn write(&self, row: &[Value], columns: &[Field]) -> Result<Vec<u8>, RowError> {
        let mut outcome = Ok(());
        let text = self.writer.write(row, &mut |text, index, value| {
            outcome = json::write(text, value, &columns[index].kind, Dates::Numbers);
            outcome.is_ok()
        });
        outcome.map(|()| text.unwrap_or_default().into_bytes())
    }
}

fn row_reader(columns: &[Field], checks: Checks) -> Option<RowReader> {
    RowReader::new(
        columns
            .iter()
            .map(|column| (&*column.name, value_reader(&column.kind, checks))),
    )
}

fn value_reader(kind: &SqlType, checks: Checks) -> ValueReader {
    let shape = match kind {
        SqlType::Boolean => Shape::Boolean,
        SqlType::Integer => Shape::Int32,
        SqlType::Bigint => Shape::Int64,
        SqlType::Double if !checks.is_sampled => Shape::Float64,
        SqlType::String => Shape::String,
        SqlType::Date => Shape::DateOrText,
        SqlType::Timestamp => Shape::TimestampOrText,
        &SqlType::Decimal { precision, scale } => Shape::Decimal {
            precision,
            scale,
            is_trimmed: checks.trims_decimals && scale.cast_signed() == UNDECLARED_SCALE,
        },
        SqlType::Array(element) => Shape::Array(Box::new(value_reader(element, checks))),
        SqlType::Map(key, value) if **key == SqlType::String => {
            Shape::Map(Box::new(value_reader(value, checks)))
        }
        SqlType::Struct(fields) => row_reader(fields, checks).map_or(Shape::Other, Shape::Struct),
        _ => Shape::Other,
    };

    let kind = kind.clone();
    ValueReader::new(shape, move |text| {
        let mut json = Json::parse(text).ok()?;
        if checks.is_sampled {
            sampled::fit(&mut json, &kind).ok()?;
        }
        // The tree reports a fraction that is cut off.
        from_json(&json, &kind).ok().filter(|_| {
            !checks.watches_fractions || super::fractions::cut_number(&json, &kind).is_none()
        })
    })
}

#[cfg(test)]
mod tests;
