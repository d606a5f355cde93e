//! Cuts a request into statements, parses them, and says what kind each one is.
use super::failure::ExecutionError;
use crate::state::{KsqlEngine, StatementError, check_readable, join_qualified_names};
use ksql_plan::text::{self, Error, ParsedStatement, Statement, ViewStatement};
use parking_lot::Mutex;
use postgres_wire::is_query;
use sql_catalog::engine::{Engine, Session};
use std::sync::Arc;

/// Decides who runs a statement, and whether it can have a lasting effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementKind {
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
pub struct ClassifiedStatement<'a> {
    /// The text as the client has sent it, before variables were substituted.
    pub text: &'a str,
    pub parsed: Arc<ParsedStatement>,
    pub kind: StatementKind,
    pub cache: ParseCache,
}

/// A statement on its way through the router, the dry run, the executor and the audit.
#[derive(Clone)]
pub struct KsqlText<'t> {
    pub text: &'t str,
    pub cache: ParseCache,
}

impl<'t> KsqlText<'t> {
    pub fn new(text: &'t str) -> Self {
        Self {
            text,
            cache: ParseCache::default(),
        }
    }

    /// Returns what ksqlDB's parser makes of it. It may lack its semicolon.
    pub fn parse(
        &self,
        engine: &Engine,
        session: &Session,
    ) -> Result<Arc<ParsedStatement>, ExecutionError> {
        match text::split(self.text).unfinished {
            Some(_) => self
                .cache
                .parse(engine, &format!("{}\n;", self.text), session),
            None => self.cache.parse(engine, self.text, session),
        }
    }

    /// Returns it as ksqlDB's dialect runs it.
    pub fn classified(
        self,
        engine: &Engine,
        session: &Session,
    ) -> Result<ClassifiedStatement<'t>, ExecutionError> {
        let parsed = self.parse(engine, session)?;
        check_readable(engine, &parsed.statement)
            .map_err(|error| ExecutionError::rejected(self.text, error.into()))?;
        Ok(ClassifiedStatement {
            text: self.text,
            kind: StatementKind::of(&parsed.statement),
            parsed,
            cache: self.cache,
        })
    }
}

/// The parser's last result for one statement. Clones share it.
///
/// A variable or a schema can change between two steps, and with it the parser's input. Only then
/// does the parser run again.
#[derive(Clone, Debug, Default)]
pub struct ParseCache(Arc<Mutex<Option<(String, ParseResult)>>>);

type ParseResult = Result<Arc<ParsedStatement>, Error>;

impl ParseCache {
    fn parse(
        &self,
        engine: &Engine,
        piece: &str,
        session: &Session,
    ) -> Result<Arc<ParsedStatement>, ExecutionError> {
        let failed = |error| ExecutionError::rejected(piece, StatementError::Syntax(error));
        let input = engine.substitute(piece, session).map_err(failed)?;
        let input = join_qualified_names(engine, input);

        let mut last = self.0.lock();
        last.take_if(|(earlier, _)| *earlier != input);
        let (_, result) = last.get_or_insert_with(|| {
            let parsed = text::parse(&input)
                .and_then(|mut all| all.pop().ok_or_else(|| Error::new("there is no statement")));
            (input, parsed.map(Arc::new))
        });
        result.clone().map_err(failed)
    }
}

/// Parses one statement and finds its kind.
pub fn classify<'a>(
    engine: &Engine,
    text: &'a str,
    session: &Session,
) -> Result<ClassifiedStatement<'a>, ExecutionError> {
    KsqlText::new(text).classified(engine, session)
}

/// Cuts a request into statements.
pub fn split_script(statements: &str) -> Result<Vec<&str>, ExecutionError> {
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
pub fn parse_statement(
    engine: &Engine,
    piece: &str,
    session: &Session,
) -> Result<ParsedStatement, ExecutionError> {
    let parsed = ParseCache::default().parse(engine, piece, session);
    parsed.map(Arc::unwrap_or_clone)
}

/// Whether a statement is one whole query without EMIT, which both dialects have.
pub fn is_adhoc_query(statement: &str) -> bool {
    is_query(statement) && text::split(statement).unfinished.is_none()
}

/// Returns where an error is in its text, in bytes.
pub fn offset_of(error: &text::Error, text: &str) -> Option<usize> {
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

pub fn parse_ksql(statement: &str) -> Option<Statement> {
    let whole = format!("{}\n;", statement.trim_end().trim_end_matches(';'));
    Some(text::parse(&whole).ok()?.pop()?.statement)
}

/// Prints a statement of ksqlDB's dialect with exactly one semicolon.
pub fn terminated(statement: &impl std::fmt::Display) -> String {
    format!(
        "{};",
        statement.to_string().trim_end().trim_end_matches(';')
    )
}
