//! Pure: the statements that write some rows of a sink's table.

use super::{
    Result, columns, definitions::Definitions, limits::Limits, mysql_session, quirks::Quirks,
};
use crate::{
    database::{
        driver::{Error, ErrorClass, Row, Write},
        names::TableName,
        table::Table,
    },
    jdbc::{
        group::Group,
        plan::Tables,
        statements::statements,
        write::{Change, Shape},
    },
};
use connect_api::table_sink::{TableLayout, TargetRow};

/// A table that takes the rows of a layout.
pub(super) struct Receiver<'a> {
    pub layout: &'a TableLayout,
    pub name: TableName,
    pub table: &'a Table,
    pub quirks: Quirks,
    /// As in [`super::Round`].
    pub limits: &'a Limits,
}

/// What is known about some rows that helps to explain their refusal.
#[derive(Clone, Copy, Default)]
pub(super) struct Suspects {
    /// What helps if a row has the unique value of another, which needs a second unique index.
    duplicate_remedy: Option<&'static str>,
    has_zero_date: bool,
    has_refused_upsert: bool,
}

impl Receiver<'_> {
    pub(super) fn writes(
        &self,
        sql: &Definitions,
        change: Change,
        rows: Vec<TargetRow>,
        suspects: &mut Suspects,
    ) -> Result<Vec<Write>> {
        let layout = self.layout;
        let others = (0..layout.columns.len())
            .filter(|at| change != Change::Delete && !layout.key.contains(at))
            .filter(|at| !self.table.computed.contains(&layout.columns[*at].name));
        let others = Vec::from_iter(others);

        let names = |positions: &[usize]| {
            Vec::from_iter(positions.iter().map(|at| layout.columns[*at].name.clone()))
        };
        let shape = Shape {
            table: self.name.clone(),
            change,
            keys: names(&layout.key),
            others: names(&others),
            has_other_key: change == Change::Upsert && self.table.unique.len() > 1,
            spares_heirs: self.quirks.has_heirs,
        };
        if shape.has_other_key {
            // A refresh of a shared table only repeats the same upserts.
            suspects.duplicate_remedy = Some(if sql.options.is_shared() {
                "delete or change the target's row that has this value"
            } else {
                "run REFRESH SINK"
            });
        }
        suspects.has_refused_upsert |= change == Change::Upsert && self.quirks.refuses_upserts;
        suspects.has_zero_date |= rows.iter().any(|row| columns::has_zero_date(layout, row));

        let dialect = sql.quoting.dialect;
        let found = Vec::from_iter(layout.columns.iter().map(|it| self.table.column(&it.name)));
        let mut cells = Vec::with_capacity(rows.len());
        for row in rows {
            let mut values = Row::with_capacity(row.len());
            for at in layout.key.iter().chain(&others) {
                let column = &layout.columns[*at];
                if let Some(there) = found[*at] {
                    columns::check_number(dialect, column, &there.kind, &row[*at])
                        .map_err(|error| columns::in_row(error, layout, &values))?;
                }

                if self.table.padded_keys.contains(&column.name) {
                    sql.check_padded_key(column, &row[*at])?;
                }

                if let Some(limit) = self.limits.get(&column.name)
                    && limit.stops(&sql.options)
                    && (change != Change::Delete || limit.affects_comparisons())
                {
                    limit
                        .check(column, &row[*at])
                        .map_err(|error| columns::in_row(error, layout, &values))?;
                }

                let in_utc = found[*at]
                    .filter(|_| sql.options.assumes_utc())
                    .and_then(|there| columns::with_utc_offset(column, &there.kind, &row[*at]));
                let value = columns::cell(dialect, column, in_utc.as_ref().unwrap_or(&row[*at]));
                values.push(value.map_err(|error| columns::in_row(error, layout, &values))?);
            }
            cells.push(values);
        }

        let tables = Tables::from([(shape.table.clone(), self.table.clone())]);
        let group = Group {
            shape: shape.clone(),
            rows: cells,
        };
        let mut writes = statements(vec![group], sql.quoting, Some(&tables));
        if self.table.generated.is_some() {
            writes
                .iter_mut()
                .for_each(|write| sql.override_identity(&shape, write));
        }
        if mysql_session::needs_utc(&sql.options, layout, self.table) {
            writes.insert(0, mysql_session::enter_utc());
            writes.push(mysql_session::leave_utc());
        }
        Ok(writes)
    }
}

impl Suspects {
    pub(super) fn with_remedy(self, mut error: Error) -> Error {
        if error.class == ErrorClass::Duplicate
            && let Some(remedy) = self.duplicate_remedy
        {
            error.message += &format!(" Rows arrive in any order; drop that index, or {remedy}.");
        }
        if error.class == ErrorClass::Data && self.has_zero_date {
            error.message += "; for zero dates, create the sink again with zero_dates = 'null'";
        }

        // The refusal of a deferrable key has a code of the class that locks have.
        if self.has_refused_upsert && error.message.contains("ON CONFLICT") {
            error.class = ErrorClass::Statement;
        }
        if error.class == ErrorClass::Statement && self.has_refused_upsert {
            error.message += "; with triggers = 'skip', the sink deletes and inserts such rows \
                              instead, unless the table has further columns";
        }
        error
    }
}
