//! Reads parts of statements for Connect, where the names of fields keep their case.
use super::{Error, Expression, Field, FunctionStatement, parser::Parser};

/// An item of a list such as `*, address->*, LCASE(email) AS email`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Item {
    /// `None` for `*` alone.
    pub value: Option<Expression>,
    /// Whether it stands for all fields of the value.
    pub is_star: bool,
    /// The name behind AS.
    pub alias: Option<String>,
}

fn parser(text: &str) -> Result<Parser<'_>, Error> {
    let mut parser = Parser::new(text, false)?;
    parser.keeps_case = true;
    Ok(parser)
}

/// Reads one expression.
pub fn expression(text: &str) -> Result<Expression, Error> {
    parser(text)?.only(Parser::expression)
}

/// Reads names with their types.
pub fn fields(text: &str) -> Result<Vec<Field>, Error> {
    parser(text)?.only(|parser| {
        parser.separated(|it| {
            Ok(Field {
                name: it.name()?,
                kind: it.sql_type()?,
            })
        })
    })
}

/// Reads CREATE FUNCTION statements.
pub fn functions(text: &str) -> Result<Vec<FunctionStatement>, Error> {
    parser(text)?.only(Parser::function_statements)
}

/// Reads what would stand between SELECT and FROM.
pub fn items(text: &str) -> Result<Vec<Item>, Error> {
    parser(text)?.only(|parser| parser.separated(item))
}

fn item(parser: &mut Parser<'_>) -> Result<Item, Error> {
    let value = if parser.take("*") {
        None
    } else {
        Some(parser.expression()?)
    };
    let is_star = value.is_none() || parser.take_all(&["->", "*"]);
    let alias = if !is_star && parser.take("AS") {
        Some(parser.name()?)
    } else {
        None
    };
    Ok(Item {
        value,
        is_star,
        alias,
    })
}
