//! Pure: reads statements, and prints them in ksqlDB's form.
//!
//! [`parse`] turns text into [`Statement`]s whose parts know their position. A statement's
//! [`Display`] is the text that ksqlDB's `SqlFormatter` writes into the command topic and shows in
//! EXPLAIN; reading it again gives an equal statement. Time is linear in the length of the text,
//! and nesting and the number of tokens are limited, so that hostile text is refused and never ends
//! the process.
//!
//! Not here: whether sources, columns, functions and named types exist. The catalogue knows that.
//!
//! [`Display`]: std::fmt::Display
mod alteration;
mod complete;
mod definition;
mod expression;
mod format;
pub mod fragments;
mod lexer;
mod masking;
mod messages;
mod parser;
mod qualify;
mod query;
mod schemas;
mod script;
mod sql_type;
mod standard;
mod statement;
mod streaming;
mod subquery;
mod tree;
mod type_syntax;
mod unsupported;

pub use alteration::{Alteration, QueryAlteration, RebuildClause};
pub use complete::{SourceNames, complete};
pub use definition::{Definition, Export, FunctionStatement};
pub(crate) use definition::{Implementation, pinned_name, split_pinned};
pub use lexer::Position;
pub use masking::without_literals;
pub use messages::{Error, nearest};
pub(crate) use qualify::QUALIFY_COLUMN;
pub use schemas::{NameRole, join_qualified_names};
pub use script::{Script, line_of, split, substitute};
pub use sql_type::{Field, SqlType};
pub(crate) use standard::{FILTERED, Interval};
pub use tree::*;

type Result<T, E = Error> = std::result::Result<T, E>;

/// Reads all statements of a text. Each must end with a semicolon.
pub fn parse(text: &str) -> Result<Vec<ParsedStatement>, Error> {
    parser::Parser::new(text, false)?.statements()
}

/// Reads the statements of a test script: the same, and ASSERT and RUN SCRIPT besides.
pub fn parse_script(text: &str) -> Result<Vec<ParsedStatement>, Error> {
    parser::Parser::new(text, true)?.statements()
}

/// Reads one expression alone, as plans store them.
pub fn parse_expression(text: &str) -> Result<Expression, Error> {
    parser::Parser::for_plan(text).only(parser::Parser::expression)
}

/// Reads one type alone, such as `ARRAY<STRING>`.
pub fn parse_type(text: &str) -> Result<SqlType, Error> {
    parser::Parser::for_plan(text).only(parser::Parser::sql_type)
}

/// Reads a schema as plans store it: columns with types and their kind, between commas.
pub fn parse_columns(text: &str) -> Result<Vec<Column>, Error> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    parser::Parser::for_plan(text).only(parser::Parser::columns)
}

/// Reads the window of a query, as plans store it.
pub fn parse_window(text: &str) -> Result<Window, Error> {
    parser::Parser::for_plan(text).only(parser::Parser::window)
}

/// Whether a name must be quoted to keep its meaning.
pub fn needs_quotes(name: &str) -> bool {
    let mut characters = name.chars();
    let starts = characters
        .next()
        .is_some_and(|first| first.is_ascii_uppercase() || first == '_');
    let plain = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_' || c == '@';
    !starts || !characters.all(plain) || lexer::is_reserved(name)
}

/// A name as it is written in a statement: in backticks if it needs them.
pub fn quoted_if_needed(name: &str) -> String {
    if needs_quotes(name) {
        quoted(name)
    } else {
        name.to_owned()
    }
}

/// A name in backticks.
pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[cfg(test)]
mod tests;
