//! Refuses the clauses of other dialects that PostgreSQL's grammar would take for the alias of a
//! table. Such a query would run, and return other rows than its author expects.
use super::parser::Parser;
use crate::{Result, error::error};

impl Parser<'_> {
    /// Must be called after an item of `FROM`, before its alias.
    pub(super) fn refuse_foreign_clause(&self) -> Result<()> {
        let word = self.peek(0);
        let (clause, rewrite) = match (word, self.peek(1)) {
            ("semi", "join") => ("SEMI JOIN", "Write WHERE EXISTS (SELECT ...)."),
            ("anti", "join") => ("ANTI JOIN", "Write WHERE NOT EXISTS (SELECT ...)."),
            ("partition", "(") => ("PARTITION", "Choose the rows with WHERE."),
            _ => return Ok(()),
        };

        // A query that has `anti.id` does mean an alias.
        if self.has_qualifier(word) {
            return Ok(());
        }
        let error = error!(FEATURE_NOT_SUPPORTED, "{clause} is not supported");
        Err(error
            .at(self.at())
            .with_hint(format!("{rewrite} For an alias, write AS {word}.")))
    }
}
