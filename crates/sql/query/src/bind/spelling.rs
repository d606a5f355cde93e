//! Lets a name in lower case find a column that a topic's field has spelled with capitals.
//!
//! It is the last resort, so every name that PostgreSQL's rules resolve keeps its meaning. Tables
//! that somebody has declared with quotes keep PostgreSQL's error.
use super::{
    Binder,
    naming::{column_name, naming_path},
    scope::Attribute,
};
use crate::{Result, error::error, quote_identifier, syntax::tree::Node};

impl Binder<'_> {
    /// Returns the only visible column that differs from a name in case.
    pub(super) fn find_other_case<'c>(
        &self,
        columns: &'c [Attribute],
        name: &str,
    ) -> Result<Option<&'c Attribute>> {
        // A name with a capital had quotes, so it means just that spelling.
        if name.bytes().any(|it| it.is_ascii_uppercase()) {
            return Ok(None);
        }

        let is_alike =
            |it: &&Attribute| !it.column.is_hidden && it.column.name.eq_ignore_ascii_case(name);
        let alike = Vec::from_iter(columns.iter().filter(is_alike));
        if !alike.iter().any(|it| self.is_field_name(&it.column.name)) {
            return Ok(None);
        }

        let first = alike[0];
        let hint = match alike.iter().find(|it| it.column.name != first.column.name) {
            _ if alike.len() == 1 => return Ok(Some(first)),
            Some(other) => format!(
                "Write {} or {}: a name in double quotes is case-sensitive.",
                quote_identifier(&first.column.name),
                quote_identifier(&other.column.name)
            ),
            None => "Write the name of its table before it.".to_owned(),
        };
        // No column has exactly this name, and programs know that by this code.
        Err(error!(UNDEFINED_COLUMN, "column reference \"{name}\" is ambiguous").with_hint(hint))
    }

    /// Returns the name of a result column without a label. A field keeps its own spelling.
    pub(super) fn result_name(&self, node: &Node) -> String {
        let respelled = naming_path(node).and_then(|path| self.respelled_column(path));
        respelled.map_or_else(|| column_name(node).to_owned(), |it| it.column.name.clone())
    }

    /// Subqueries pass the names of their tables on, so any table of the statement counts.
    fn is_field_name(&self, name: &str) -> bool {
        self.tables.iter().any(|table| {
            table.columns.iter().any(|it| it.name == name) && self.catalog.has_field_names(table)
        })
    }
}
