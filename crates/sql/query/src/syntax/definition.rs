//! The statements about schemas, tables and views.
//!
//! The query of a view stays text here. So parsing does not recurse, and needs no large stack.
mod choice;
mod connector;
mod function;
mod grammar;
mod source;
mod subscription;
mod table;
mod tree;
mod watermark;

pub use choice::ChoiceChange;
pub use connector::{CreateDatabaseSource, CreateSink, DatabaseSystem, SinkInput, Subject};
pub use function::{CreateFunction, DropFunction, SqlFunction};
pub use source::{CreateSource, OptionValue, SourceSystem};
pub(crate) use subscription::needs_view;
pub use table::{ColumnDefinition, CreateTable, TableAction, TableConstraint};
pub use tree::{
    Alteration, Change, CreateIndex, CreateView, Existing, Grant, Inspection, Kind, Name,
    Settlement, Statement, Subscribe, SubscriptionStart,
};
pub use watermark::WatermarkDefinition;

use super::parser::Parser;
use crate::{Result, SqlState};

/// The schema of a session's temporary views.
pub const TEMPORARY: &str = "pg_temp";

/// The words with which such a statement can begin, with spaces between them.
pub const FIRST_WORDS: &str = "alter check comment create describe discard drop explain flush grant \
    list refresh retry revoke show subscribe";

/// Parses one statement. Returns `None` for another kind of statement, such as one of ksqlDB's.
pub fn parse(text: &str) -> Result<Option<Statement>> {
    let mut parser = match Parser::new(text) {
        Ok(parser) => parser,
        Err(error) => {
            // The words before the bad token tell whose mistake it is.
            let start = text.get(..error.offset().unwrap_or(0)).unwrap_or_default();
            let is_own = Parser::new(start).is_ok_and(|start| is_only_postgres(&start));
            return if is_own { Err(error) } else { Ok(None) };
        }
    };
    let may_be_ksql =
        matches!(object_word(&parser, 0), "table" | "view") && !is_only_postgres(&parser);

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

/// Returns a word of a statement, counted from the one after its verb and `OR REPLACE`.
fn object_word<'p>(parser: &'p Parser<'_>, ahead: usize) -> &'p str {
    parser.peek(ahead + if parser.peek(1) == "or" { 3 } else { 1 })
}

/// Whether a statement is about a materialized view, a view with a schema, or a table of columns.
fn is_only_postgres(parser: &Parser<'_>) -> bool {
    if (parser.peek(0), parser.peek(1)) == ("create", "table") {
        return parser.has_only_columns();
    }

    matches!(
        (object_word(parser, 0), object_word(parser, 2)),
        ("materialized", _) | ("view", ".")
    )
}
