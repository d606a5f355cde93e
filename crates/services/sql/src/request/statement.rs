//! Cuts a request into statements, parses them, and says what kind each one is.
use super::failure::ExecutionError;
use crate::{
    engine::{Engine, Session, StatementError},
    text::{self, Error, ParsedStatement, Statement, ViewStatement},
};
use postgres_wire::is_query;

/// Decides who runs a statement, and whether it can have a lasting effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatementKind {
    /// SELECT or PRINT. Its rows come as a stream.
    Query,
    /// SHOW, DESCRIBE, EXPLAIN or ASSERT. It changes nothing.
    Inspection,
    /// It changes only the settings or variables of its session.
    Session,
    /// It can change the catalog, a topic or a connector.
    Write,
}

impl StatementKind {
    pub(crate) fn of(statement: &Statement) -> Self {
        match statement {
            Statement::Query(_) | Statement::Print(_) => Self::Query,
            Statement::List(_)
            | Statement::Describe(_)
            | Statement::Explain(_)
            | Statement::ExplainQuery(_)
            | Statement::AssertTopic { .. }
            | Statement::AssertSchema { .. } => Self::Inspection,
            _ if matches!(statement.as_view(), Some(ViewStatement::List)) => Self::Inspection,
            Statement::SetProperty { .. }
            | Statement::UnsetProperty(_)
            | Statement::Define { .. }
            | Statement::Undefine(_) => Self::Session,
            _ => Self::Write,
        }
    }
}

/// A parsed statement of ksqlDB's dialect, with its kind.
#[derive(Debug)]
pub(crate) struct ClassifiedStatement<'a> {
    /// The text as the client has sent it, before variables were substituted.
    pub text: &'a str,
    pub parsed: ParsedStatement,
    pub kind: StatementKind,
}

/// Parses one statement and finds its kind.
pub(crate) fn classify<'a>(
    engine: &Engine,
    text: &'a str,
    session: &Session,
) -> Result<ClassifiedStatement<'a>, ExecutionError> {
    classify_parsed(engine, text, parse_statement(engine, text, session)?)
}

/// Finds the kind of a statement that is parsed already.
pub(crate) fn classify_parsed<'a>(
    engine: &Engine,
    text: &'a str,
    parsed: ParsedStatement,
) -> Result<ClassifiedStatement<'a>, ExecutionError> {
    engine
        .check_readable(&parsed.statement)
        .map_err(|error| ExecutionError::rejected(text, error.into()))?;
    let kind = StatementKind::of(&parsed.statement);
    Ok(ClassifiedStatement { text, parsed, kind })
}

/// Cuts a request into statements.
pub(crate) fn split_script(statements: &str) -> Result<Vec<&str>, ExecutionError> {
    let script = text::split(statements);
    if let Some(unfinished) = script.unfinished {
        // The parser knows best what is missing.
        let error = text::parse(unfinished).err();
        let error = error.unwrap_or_else(|| Error::new("a statement must end with a semicolon"));
        return Err(ExecutionError::rejected(
            unfinished,
            StatementError::Syntax(error),
        ));
    }
    Ok(script.statements)
}

/// Parses one statement, with the values of the session's variables in it.
pub(crate) fn parse_statement(
    engine: &Engine,
    piece: &str,
    session: &Session,
) -> Result<ParsedStatement, ExecutionError> {
    let failed = |error: Error| ExecutionError::rejected(piece, StatementError::Syntax(error));
    let text = engine.substitute(piece, session).map_err(failed)?;
    let text = engine.join_qualified_names(text);
    let parsed = text::parse(&text).map_err(failed)?.pop();
    parsed.ok_or_else(|| failed(Error::new("there is no statement")))
}

/// Whether a statement that the engine refuses is tried as an ad-hoc query. A missing semicolon
/// does not change the dialect.
pub fn is_adhoc_query(statement: &str) -> bool {
    is_query(statement) && text::split(statement).unfinished.is_none()
}

/// Returns where an error is in its text, in bytes.
pub(crate) fn offset_of(error: &text::Error, text: &str) -> Option<usize> {
    let [line, column] =
        [error.at.line, error.at.column].map(|number| usize::try_from(number).ok()?.checked_sub(1));
    let start: usize = text.split_inclusive('\n').take(line?).map(str::len).sum();
    Some(
        start
            + text[start..]
                .chars()
                .take(column?)
                .map(char::len_utf8)
                .sum::<usize>(),
    )
}

pub(crate) fn parse_ksql(statement: &str) -> Option<Statement> {
    let whole = format!("{}\n;", statement.trim_end().trim_end_matches(';'));
    Some(text::parse(&whole).ok()?.pop()?.statement)
}

/// Prints a statement of ksqlDB's dialect with exactly one semicolon.
pub(crate) fn terminated(statement: &impl std::fmt::Display) -> String {
    format!(
        "{};",
        statement.to_string().trim_end().trim_end_matches(';')
    )
}
