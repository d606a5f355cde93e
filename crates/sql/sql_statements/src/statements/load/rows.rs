//! Turns the lines of an upload into rows of its table.
//!
//! The cells for a table that a load has created are checked and copied. With defaults, checks or
//! lengths, each row goes through an `INSERT`, which is slower.
use super::upload::malformed;
use crate::statements::{scope::Scope, writes::plan};
use postgres_wire::Database;
use query::{
    Environment, Error, Result, SqlState, Value, algebra::canonical_number, quote_identifier,
    write::Write,
};
use serde_json::value::{RawValue, to_raw_value};
use sql_relations::relations::tables::file::{FILE_COLUMN, FileHeader};
use std::sync::Arc;
use table::{EncodedRow, Replacement, RowCodec, Spool, TableColumn};

const ROWS_PER_CHECK: usize = 256;

/// Where the cells of a file belong in its table.
pub(super) struct Layout<'a> {
    file: &'a FileHeader,
    codec: &'a RowCodec,
    /// The column of each cell. The name of the file is a further, last cell.
    positions: Vec<usize>,
    /// The columns that the file lacks, and that have a default or an identity.
    pub generated: Vec<usize>,
}

impl<'a> Layout<'a> {
    pub(super) fn new(file: &'a FileHeader, codec: &'a RowCodec) -> Result<Self> {
        let columns = &codec.versions().current().columns;
        let names = file
            .columns
            .iter()
            .map(|it| it.name.as_str())
            .chain([FILE_COLUMN]);
        let positions: Option<Vec<_>> = names
            .map(|name| columns.iter().position(|it| it.name == name))
            .collect();

        // A column is missing only if another session has just altered the table.
        let positions = positions.ok_or(table::Error::Conflict)?;
        let generated = (0..columns.len())
            .filter(|it| has_default(&columns[*it]) && !positions.contains(it))
            .collect();
        Ok(Self {
            file,
            codec,
            positions,
            generated,
        })
    }

    pub(super) fn file_column(&self) -> usize {
        self.positions[self.file.columns.len()]
    }

    pub(super) fn put_all(
        &self,
        scope: &Scope<'_>,
        rows: &Spool,
        target: &mut Replacement<'_>,
    ) -> Result<()> {
        let table = self.codec.versions().current();
        let is_plain = |it: &TableColumn| it.modifier < 0 && !has_default(it);
        if !table.checks.is_empty() || !table.columns.iter().all(is_plain) {
            return self.insert_all(scope, rows, target);
        }

        let sources = Vec::from_iter((0..table.columns.len()).map(|it| self.cell_of(it)));
        let mut row = EncodedRow::default();
        self.for_each(scope, rows, |cells| {
            self.codec.encode_cells(
                |column| sources[column].map_or(RawValue::NULL, |it| cells[it]),
                &mut row,
            )?;
            Ok(target.put(&row)?)
        })
    }

    fn insert_all(
        &self,
        scope: &Scope<'_>,
        rows: &Spool,
        target: &mut Replacement<'_>,
    ) -> Result<()> {
        let table = self.codec.versions().current();
        let insert_new = self.plan_insert(scope, &self.positions)?;
        let insert_known =
            self.plan_insert(scope, &[&self.positions[..], &self.generated[..]].concat())?;
        let key_cells: Option<Vec<_>> = table
            .key_positions()
            .into_iter()
            .map(|it| self.cell_of(it))
            .collect();

        let environment = Arc::clone(&scope.context) as Arc<dyn Environment>;
        self.for_each(scope, rows, |cells| {
            let values = cells
                .iter()
                .zip(&self.positions)
                .map(|(cell, column)| self.codec.parse_cell(cell, *column));
            let mut values = values.collect::<Result<Vec<_>>>()?;

            // A row keeps its number and its defaults, and the checks must see them.
            let mut insert = &insert_new;
            if let Some(key_cells) = &key_cells {
                let key = Vec::from_iter(key_cells.iter().map(|it| values[*it].clone()));
                if let Some(kept) = target.generated_values(&key)? {
                    values.extend(kept);
                    insert = &insert_known;
                }
            }
            let result = insert.execute(&values, &environment, &scope.context.options(), target)?;

            match values[..cells.len()]
                .iter()
                .zip(&result.rows[0])
                .position(is_rounded)
            {
                Some(index) => Err(Error::new(
                    SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                    format!(
                        "column \"{}\" would round {}",
                        table.columns[self.positions[index]].name, cells[index]
                    ),
                )
                .with_hint("Round it in the file, or use a column of plain numeric.")),
                None => Ok(()),
            }
        })
    }

    fn plan_insert(&self, scope: &Scope<'_>, positions: &[usize]) -> Result<Write> {
        let table = self.codec.versions().current();
        let columns = Vec::from_iter(positions.iter().map(|it| &table.columns[*it]));
        let names = Vec::from_iter(columns.iter().map(|it| quote_identifier(&it.name))).join(", ");
        let parameters = Vec::from_iter((1..=columns.len()).map(|number| format!("${number}")));
        let text = format!(
            "INSERT INTO {} ({names}) OVERRIDING SYSTEM VALUE VALUES ({}) RETURNING {names}",
            self.file.table_name(),
            parameters.join(", ")
        );

        let types = Vec::from_iter(columns.iter().map(|it| it.kind()));
        Ok(plan(scope, &text, &types)?.swap_remove(0))
    }

    fn cell_of(&self, column: usize) -> Option<usize> {
        self.positions.iter().position(|it| *it == column)
    }

    /// Visits the cells of each row, and adds its line to an error.
    fn for_each(
        &self,
        scope: &Scope<'_>,
        rows: &Spool,
        mut visit: impl FnMut(&[&RawValue]) -> Result<()>,
    ) -> Result<()> {
        let name = to_raw_value(&self.file.file).map_err(malformed)?;
        for (index, entry) in rows.entries().enumerate() {
            if index % ROWS_PER_CHECK == 0 {
                scope.execution.check_interrupt()?;
            }

            let entry = entry?;
            let parsed = str::from_utf8(&entry)
                .ok()
                .and_then(|it| serde_json::from_str::<Vec<&RawValue>>(it).ok());
            let width = self.file.columns.len();
            let Some(mut items) = parsed.filter(|it| it.len() == 1 + width) else {
                return Err(malformed(format!(
                    "row {} is no JSON array of a line number and {width} cells",
                    index + 1
                )));
            };

            items.push(&name);
            visit(&items[1..]).map_err(|error| {
                Error::new(
                    error.code(),
                    format!("line {:.20}: {}", items[0].get(), error.message()),
                )
                .with_hint(error.hint().unwrap_or("Nothing was changed."))
            })?;
        }
        Ok(())
    }
}

fn has_default(column: &TableColumn) -> bool {
    column.rules.default.is_some() || column.rules.identity.is_some()
}

fn is_rounded((given, stored): (&Value, &Value)) -> bool {
    matches!(given, Value::Numeric(_)) && canonical_number(given) != canonical_number(stored)
}
