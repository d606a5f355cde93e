//! Pure: the description of a table: its columns and keys.

use super::column::Column;
use std::collections::BTreeMap;

/// A table as the database has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) columns: Vec<Column>,
    /// The columns of its primary key and of each unique index.
    pub(crate) unique: Vec<Vec<String>>,
    /// The column that numbers new rows.
    pub(crate) generated: Option<String>,
    /// The columns of a copy that the database computes, so that the sink must not write them. The
    /// drivers leave it empty.
    pub(crate) computed: Vec<String>,
    /// The columns of a sink's key that ignore trailing spaces. The drivers leave it empty.
    pub(crate) padded_keys: Vec<String>,
    /// Whether the rows that a failed transaction wrote stay, as with MySQL's MyISAM.
    pub(crate) cannot_roll_back: bool,
    /// MySQL's `TIMESTAMP` columns. They take an instant as well as what the session's clock shows.
    pub(crate) instants: Vec<String>,
    /// The length at which the database cuts names off.
    pub(crate) max_name_bytes: Option<usize>,
    /// The columns whose values a statement can take as one array.
    pub(crate) element_types: BTreeMap<String, ElementType>,
}

/// The type of the elements of an array in PostgreSQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ElementType {
    pub(crate) id: u32,
    pub(crate) name: &'static str,
}

impl Table {
    /// Finds a column by its name, or by one that differs only in case.
    pub(crate) fn column(&self, name: &str) -> Option<&Column> {
        let name = &name[..name.floor_char_boundary(self.max_name_bytes.unwrap_or(usize::MAX))];
        let exact = self.columns.iter().find(|column| column.name == name);
        exact.or_else(|| {
            let mut alike = self
                .columns
                .iter()
                .filter(|column| column.name.eq_ignore_ascii_case(name));
            alike.next().filter(|_| alike.next().is_none())
        })
    }
}
