//! Checks INSERT INTO ... VALUES and DELETE against the catalogue.
use crate::{
    catalogue::{Catalogue, Source},
    text::{Error, Expression, InsertValues, InsertedRows, SourceKind, nearest, quoted},
};

type Result<T> = std::result::Result<T, Error>;

/// Checks that the source and its columns are there and may be written.
pub(super) fn check(catalogue: &Catalogue, insert: &InsertValues) -> Result<()> {
    let name = &insert.target;
    let rows = insert.rows();
    let action = if matches!(rows, InsertedRows::Values(_)) {
        "insert values into"
    } else {
        "delete rows from"
    };
    let Some(source) = catalogue.source(name) else {
        let message = format!("Cannot {action} an unknown stream/table: {}", quoted(name));
        return Err(Error::new(message).hint(catalogue.near(name)));
    };

    if source.window.is_some() {
        return Err(Error::new(format!(
            "Cannot {action} windowed stream/table!"
        )));
    }

    if source.read_only {
        return Err(Error::new(format!(
            "Cannot {action} read-only {}: {name}",
            source.kind.to_string().to_lowercase()
        )));
    }

    match rows {
        InsertedRows::Values(rows) => check_columns(source, &insert.columns, &rows),
        InsertedRows::Tombstones(_) if source.kind == SourceKind::Stream => Err(Error::new(
            format!("DELETE works only on tables, and {name} is a stream."),
        )
        .advise("The rows of a stream go with the retention of its topic.")),
        InsertedRows::Tombstones(_) if source.derived => Err(Error::new(format!(
            "Cannot {action} {name}, because a query computes it."
        ))
        .advise("DELETE the rows from the tables that the query reads.")),
        InsertedRows::Tombstones(_) => Ok(()),
    }
}

fn check_columns(source: &Source, columns: &[String], rows: &[&[Expression]]) -> Result<()> {
    let headers = source
        .schema
        .headers()
        .filter(|header| columns.is_empty() || columns.contains(&header.name));
    let headers: Vec<&str> = headers.map(|header| header.name.as_str()).collect();
    if !headers.is_empty() {
        return Err(Error::new(format!(
            "Cannot insert into HEADER columns: {}",
            headers.join(", ")
        ))
        .advise("Name the other columns behind the stream or table."));
    }

    let failed = |reason: String| {
        Error::new(format!(
            "Failed to insert values into '{}'. {reason}",
            source.name
        ))
    };
    let expected = if columns.is_empty() {
        source.schema.0.len()
    } else {
        columns.len()
    };

    if let Some(row) = rows.iter().find(|row| row.len() != expected) {
        let names = columns
            .iter()
            .map(|name| quoted(name))
            .collect::<Vec<_>>()
            .join(", ");
        let values = row
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(", ");
        if !columns.is_empty() {
            return Err(Error::new(format!(
                "Expected number columns and values to match: [{names}], [{values}]"
            )));
        }

        let error = failed(format!(
            "Expected a value for each column. Expected Columns: []. Got [{values}]"
        ));
        return Err(error.hint(Some(format!(
            "The columns are {}. Key columns come first.",
            source.schema
        ))));
    }

    for (index, column) in columns.iter().enumerate() {
        if matches!(column.as_str(), "ROWPARTITION" | "ROWOFFSET") {
            return Err(failed(format!(
                "Inserting into column {} is not allowed.",
                quoted(column)
            )));
        }

        if column != "ROWTIME" && source.schema.column(column).is_none() {
            let near = nearest(column, source.schema.0.iter().map(|it| it.name.as_str()));
            let error = failed(format!("Column name {} does not exist.", quoted(column)));
            return Err(error.suggest(near));
        }

        if columns[..index].contains(column) {
            return Err(failed(format!(
                "Column name {} is given twice.",
                quoted(column)
            )));
        }
    }
    Ok(())
}
