//! Pure: writes a row as the SQL server takes it, as a JSON array of its line and its cells.

use crate::{
    Column, Plan,
    column::write_unchanged,
    plan::MAX_RECORD_BYTES,
    rejection::{Reason, Rejection},
    rows::Row,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use file_io::format::excerpt;
use ksql_plan::{json::write_text, text::SqlType};
use query::Type;
use schema::infer::{Cell, read_infinity};
use std::fmt::Write;

impl Plan {
    /// Appends a line, and returns the cells that have become NULL. After an error, the caller must
    /// remove what was appended.
    pub(crate) fn write_table_row(
        &self,
        row: &Row,
        out: &mut String,
    ) -> Result<Vec<Rejection>, Rejection> {
        let reject = |reason| Rejection::Row(row.line, reason);
        let mut odd_cells = Vec::new();
        let row_start = out.len();
        write!(out, "[{}", row.line).expect("a string takes any text");

        for (index, column) in self.columns.iter().enumerate() {
            let stored = column.stored.as_ref().expect("the plan is for a table");
            out.push(',');
            let start = out.len();

            if let Some(cell) = cell_of(row, index, column)
                && write_cell(column, stored.kind, cell, out).is_none()
            {
                let rejection = reject(Reason::OtherType {
                    excerpt: excerpt(cell.text()),
                    column: column.field.clone(),
                    kind: column.type_name(),
                });
                if stored.is_key || !self.options.keeps_odd_rows() {
                    return Err(rejection);
                }
                odd_cells.push(rejection);
            }

            if out.len() == start {
                out.push_str("null");
            }
            if stored.is_key && &out[start..] == "null" {
                return Err(reject(Reason::NoKey(column.field.clone())));
            }
        }
        out.push_str("]\n");

        let size = out.len() - row_start;
        if size > MAX_RECORD_BYTES {
            return Err(reject(Reason::TooLarge {
                size,
                limit: MAX_RECORD_BYTES,
            }));
        }
        Ok(odd_cells)
    }
}

/// In CSV, a cell has the index of its column. Members of JSON can be anywhere.
fn cell_of<'a>(row: &'a Row, index: usize, column: &Column) -> Option<Cell<'a>> {
    let expected = row.fields.get(index).filter(|_| !column.is_repeated);
    let mut candidates = expected.into_iter().chain(row.fields.iter().rev());
    let (_, content) = candidates.find(|(name, _)| name.as_utf8() == column.field.as_bytes())?;
    content.cell()
}

/// Returns `None`, and appends nothing, if the cell does not fit.
fn write_cell(column: &Column, kind: Type, cell: Cell<'_>, out: &mut String) -> Option<()> {
    if matches!(kind, Type::Float4 | Type::Float8)
        && let Some(infinity) = read_infinity(cell.text().trim())
    {
        write_text(out, infinity);
        return Some(());
    }

    match (cell, &column.kind) {
        (Cell::String(encoded), _) if column.has_bytes => {
            let bytes = BASE64_STANDARD.decode(encoded).ok()?;
            if kind == Type::Bytea {
                write_text(out, &format!("\\x{}", base::hex::to_hex(&bytes)));
            } else {
                write_text(out, str::from_utf8(&bytes).ok()?);
            }
        }
        // Line breaks between the members must not end the row.
        (Cell::Json(json), _) if json.starts_with(['{', '[']) => {
            column.write(cell, &mut String::new())?;
            write_text(out, json);
        }
        // The text of a document that is a string has quotes of its own.
        (Cell::String(_), SqlType::String) if matches!(kind, Type::Json | Type::Jsonb) => {
            let mut document = String::new();
            write_unchanged(cell, &mut document);
            write_text(out, &document);
        }
        // A declared time stays a number only outside the years 1 to 9999.
        (Cell::Json(_), SqlType::Date | SqlType::Timestamp) => return None,
        (_, SqlType::Bigint | SqlType::Integer) if column.is_named => {
            // A named integer may be written as `12.0`, which PostgreSQL's integers do not take.
            let mut json = String::new();
            column.write(cell, &mut json)?;
            let whole = json
                .parse::<schema::data::Decimal>()
                .ok()
                .and_then(|it| it.with_scale(0)?.unscaled_i128());
            out.push_str(&whole.map_or(json, |it| it.to_string()));
        }
        _ => column.write(cell, out)?,
    }
    Some(())
}
