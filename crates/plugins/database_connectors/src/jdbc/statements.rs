//! Pure: divides the rows of a batch into statements.

use super::{
    group::Group,
    plan::Tables,
    write::{Shape, rows_at_once},
};
use crate::database::{
    address::Dialect,
    driver::{self, Row, Write},
    names::Quoting,
    table::ElementType,
};

/// A statement with several rows has at most so many bytes of values. MySQL's `max_allowed_packet`
/// can be as low as 1 MiB.
const MAX_STATEMENT_BYTES: usize = 512 << 10;
/// Fewer rows are written as a list of values, whose errors name the value.
const MIN_ARRAY_ROWS: usize = 16;
/// More rows gain nothing, and `statement_timeout` counts for all of them.
const MAX_ARRAY_ROWS: usize = 512;

/// Returns the statements for these rows. With `tables`, it uses arrays where a table takes them,
/// which PostgreSQL reads faster.
pub(super) fn statements(
    groups: Vec<Group>,
    quoting: Quoting,
    tables: Option<&Tables>,
) -> Vec<Write> {
    let mut writes = Vec::new();
    for group in groups {
        if let Some(steps) = group.shape.steps(quoting) {
            in_steps(&steps, &group.rows, &mut writes);
            continue;
        }

        let runs = if quoting.dialect == Dialect::Postgres {
            group.runs()
        } else {
            vec![group.rows.len()]
        };
        let shape = &group.shape;
        let mut rows = group.rows.into_iter();
        let arrays = tables.and_then(|tables| element_types(shape, tables));
        let arrays = arrays.map(|arrays| (shape.array_statement(quoting, &arrays), arrays));
        let single = shape.statement(quoting, 1);

        for &length in &runs {
            let run = rows.by_ref().take(length);
            match &arrays {
                Some((sql, arrays)) if length >= MIN_ARRAY_ROWS => {
                    as_arrays(sql, arrays, run.collect(), &mut writes);
                }
                // Short runs would each need a statement for their length.
                _ if runs.len() > 1 && length < MIN_ARRAY_ROWS => {
                    one_by_one(&single, run, &mut writes);
                }
                _ => as_values(shape, quoting, run.collect(), &mut writes),
            }
        }
    }
    writes
}

fn one_by_one(sql: &str, rows: impl Iterator<Item = Row>, writes: &mut Vec<Write>) {
    match writes.last_mut().filter(|write| write.sql == sql) {
        Some(write) => write.parameters.extend(rows),
        None => writes.push(Write {
            sql: sql.to_owned(),
            parameters: rows.collect(),
            arrays: Vec::new(),
        }),
    }
}

fn element_types(shape: &Shape, tables: &Tables) -> Option<Vec<ElementType>> {
    let table = tables.get(&shape.table).filter(|_| shape.takes_several())?;
    shape
        .columns()
        .map(|name| table.element_types.get(name).copied())
        .collect()
}

fn in_steps(steps: &[(String, Vec<usize>)], rows: &[Row], writes: &mut Vec<Write>) {
    for row in rows {
        for (sql, places) in steps {
            writes.push(Write::new(
                sql.clone(),
                places.iter().map(|&place| row[place].clone()).collect(),
            ));
        }
    }
}

fn as_arrays(sql: &str, arrays: &[ElementType], rows: Vec<Row>, writes: &mut Vec<Write>) {
    let mut rows = rows.into_iter();
    while rows.len() > 0 {
        let count = fitting(rows.as_slice(), rows.len().min(MAX_ARRAY_ROWS), 0);
        writes.push(Write {
            sql: sql.to_owned(),
            parameters: rows.by_ref().take(count).collect(),
            arrays: arrays.to_vec(),
        });
    }
}

fn as_values(shape: &Shape, quoting: Quoting, rows: Vec<Row>, writes: &mut Vec<Write>) {
    let columns = shape.columns().count();
    let row_overhead = if quoting.dialect == Dialect::Mysql {
        columns * driver::MYSQL_PARAMETER_BYTES
    } else {
        0
    };

    let mut rows = rows.into_iter();
    let mut last_count = 0;
    while rows.len() > 0 {
        let limit = if shape.takes_several() {
            rows_at_once(quoting.dialect, rows.len(), columns)
        } else {
            1
        };
        let count = fitting(rows.as_slice(), limit, row_overhead);
        let parameters = rows.by_ref().take(count).flatten().collect();
        match writes.last_mut() {
            Some(write) if count == last_count => write.parameters.push(parameters),
            _ => writes.push(Write::new(shape.statement(quoting, count), parameters)),
        }
        last_count = count;
    }
}

/// Halves a number of rows until they fit into one statement.
fn fitting(rows: &[Row], mut count: usize, row_overhead: usize) -> usize {
    while count > 1
        && rows[..count]
            .iter()
            .map(|row| driver::size(row) + row_overhead)
            .sum::<usize>()
            > MAX_STATEMENT_BYTES
    {
        count /= 2;
    }
    count
}
