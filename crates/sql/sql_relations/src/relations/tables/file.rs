//! Pure: what a client says about a file, and the columns that its table must have for it.
use query::{Error, Result, SqlState, Type, definition::Name};
use serde::Deserialize;
use std::collections::BTreeSet;
use table::{Description, TableColumn};

/// The hidden column with the name of the file that a row is from.
pub const FILE_COLUMN: &str = "_file";

/// PostgreSQL's limit.
pub const MAX_COLUMNS: usize = 1600;
const MAX_NAME_BYTES: usize = 1000;

/// The first line of a load.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FileHeader {
    pub schema: String,
    pub table: String,
    pub file: String,
    pub columns: Vec<FileColumn>,
    /// If it is empty, an existing table keeps its key.
    #[serde(default)]
    pub key: Vec<String>,
    /// Whether most of the file's earlier rows may be deleted.
    #[serde(default)]
    pub allows_deletions: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FileColumn {
    pub name: String,
    /// The name in `pg_type`. It is `None` if the file has no value in the column.
    #[serde(rename = "type")]
    type_name: Option<String>,
    /// The type that the client has seen. Only that one is changed.
    previous_type: Option<String>,
}

impl FileHeader {
    pub fn table_name(&self) -> Name {
        Name {
            schema: Some(self.schema.clone()),
            name: self.table.clone(),
        }
    }

    pub fn validate(&self) -> Result<()> {
        if !(1..MAX_COLUMNS).contains(&self.columns.len()) {
            return Err(too_many_columns());
        }

        let columns = self.columns.iter().map(|it| &it.name);
        for name in columns
            .clone()
            .chain([&self.schema, &self.table, &self.file])
        {
            if !(1..=MAX_NAME_BYTES).contains(&name.len()) || name.contains('\0') {
                let message = format!(
                    "the name \"{name:.80}\" must have 1 to {MAX_NAME_BYTES} bytes, and no NUL"
                );
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        }

        let mut seen = BTreeSet::from([FILE_COLUMN]);
        for name in columns {
            if !seen.insert(name) {
                let message = format!("column \"{name}\" specified more than once");
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message));
            }
        }
        Ok(())
    }

    /// Returns a table with the file's columns. Those with an id in `untyped` take any type.
    pub fn extend(
        &self,
        old: &Description,
        mut next_id: u32,
        untyped: &BTreeSet<u32>,
    ) -> Result<Description> {
        let mut table = old.clone();
        for wanted in &self.columns {
            let kind = wanted.kind()?;
            let Some(column) = table.columns.iter_mut().find(|it| it.name == wanted.name) else {
                table.columns.push(TableColumn {
                    is_untyped: kind.is_none(),
                    ..TableColumn::new(next_id, &wanted.name, kind.unwrap_or(Type::Text))
                });
                next_id += 1;
                continue;
            };

            let Some(kind) = kind else { continue };
            if kind != column.kind() {
                wanted.check_change(column, kind, old, untyped)?;
                column.type_name = kind.name();
                column.modifier = -1;
            }
            column.is_untyped = false;
        }

        add_file_column(&mut table, next_id)?;
        if table.columns.len() > MAX_COLUMNS {
            return Err(too_many_columns());
        }
        Ok(table)
    }

    pub fn check_key(&self, table: &Description) -> Result<()> {
        let key = key_names(table);
        if self.key.is_empty() || self.key == key {
            return Ok(());
        }

        let message = format!(
            "the primary key of {} is not ({}), and cannot change",
            self.table,
            self.key.join(", ")
        );
        Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Load the file without a key, or into a new table."))
    }
}

impl FileColumn {
    fn kind(&self) -> Result<Option<Type>> {
        let Some(name) = &self.type_name else {
            return Ok(None);
        };
        match Type::from_name(name) {
            Some(kind) if TableColumn::new(0, "", kind).is_storable() => Ok(Some(kind)),
            _ => Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("column \"{}\" cannot have the type {name:.80}", self.name),
            )),
        }
    }

    fn check_change(
        &self,
        column: &TableColumn,
        kind: Type,
        table: &Description,
        untyped: &BTreeSet<u32>,
    ) -> Result<()> {
        const NEW_TABLE: &str = "Correct the file, or load all files into a new table.";

        let (reason, hint) = if self.previous_type.as_ref() != Some(&column.type_name) {
            (
                "the table has changed since the file was read",
                "Load the file again.",
            )
        } else if table.key.contains(&column.id) || column.rules.identity.is_some() {
            ("it is in the primary key, or an identity column", NEW_TABLE)
        } else if !column.widens_to(kind) && !untyped.contains(&column.id) {
            ("that may not hold its earlier values", NEW_TABLE)
        } else {
            return Ok(());
        };

        let message = format!(
            "column \"{}\" cannot change from {} to {kind}, because {reason}",
            column.name,
            column.kind()
        );
        Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint))
    }
}

pub fn key_names(table: &Description) -> Vec<&str> {
    let positions = table.key_positions().into_iter();
    positions
        .map(|it| table.columns[it].name.as_str())
        .collect()
}

/// Makes it the last column.
fn add_file_column(table: &mut Description, id: u32) -> Result<()> {
    let column = match table.columns.iter().position(|it| it.name == FILE_COLUMN) {
        Some(index) => table.columns.remove(index),
        None => TableColumn {
            is_hidden: true,
            ..TableColumn::new(id, FILE_COLUMN, Type::Text)
        },
    };
    if !column.is_hidden {
        let message = format!("a load needs the name {FILE_COLUMN} for a column of its own");
        return Err(Error::new(SqlState::DUPLICATE_COLUMN, message)
            .with_hint("Rename that column of the table."));
    }

    table.columns.push(column);
    Ok(())
}

fn too_many_columns() -> Error {
    Error::new(
        SqlState::TOO_MANY_COLUMNS,
        format!("a table of files can have 1 to {} columns", MAX_COLUMNS - 1),
    )
}
