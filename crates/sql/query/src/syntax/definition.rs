//! The statements about schemas and views.
//!
//! The query of a view stays text here. So parsing does not recurse, and needs no large stack.
mod grammar;
mod tree;

pub use tree::{
    Alteration, Change, CreateIndex, CreateView, Existing, Grant, Inspection, Kind, Name, Statement,
};

use super::parser::Parser;
use crate::{Result, SqlState};

/// The schema of a session's temporary views.
pub const TEMPORARY: &str = "pg_temp";

/// The words with which such a statement can begin, with spaces between them.
pub const FIRST_WORDS: &str =
    "alter comment create describe drop explain flush grant list refresh revoke show subscribe";

/// Parses one statement. Returns `None` for another kind of statement, such as one of ksqlDB's.
pub fn parse(text: &str) -> Result<Option<Statement>> {
    let Ok(mut parser) = Parser::new(text) else {
        return Ok(None);
    };
    let object = parser.peek(if parser.peek(1) == "or" { 3 } else { 1 });
    let may_be_ksql = matches!(object, "table" | "view");

    let parsed = parser.definition().and_then(|statement| {
        if statement.is_some() {
            while parser.eat(";") {}
            parser.expect_end()?;
        }
        Ok(statement)
    });
    match parsed {
        Err(error) if may_be_ksql && error.code() == SqlState::SYNTAX_ERROR => Ok(None),
        parsed => parsed,
    }
}
