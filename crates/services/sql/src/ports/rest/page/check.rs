//! Pure: says for each statement of a text how to run it, or what is wrong with it and where.
use crate::{
    routing::{Endpoint, Route, Router, endpoint_of},
    server::entrance::message_of,
};
use ksql::{
    request::statement::is_adhoc_query,
    state::{KsqlEngine, join_qualified_names},
    statements::dry_run::DryRun,
};
use ksql_plan::text::{self, Emit, Error, ParsedStatement, Position, Statement};
use query::definition::{self, Change};
use serde::Serialize;
use sql_catalog::engine::{Engine, Session};
use sql_runtime::request::dialect::Dialect;
use sql_statements::statements::request::{PostgresStatement, ViewRequest};
use std::{collections::BTreeMap, sync::Arc};

/// Maximum number of ad-hoc queries in a text. Each keeps a copy of the engine.
const MAX_ADHOC_QUERIES: usize = 100;

/// A statement as the page runs it.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CheckResult {
    pub(super) text: String,
    /// SELECT and PRINT have an endpoint of their own.
    has_rows: bool,
    /// Whether its rows end only when somebody stops it.
    pub(super) is_endless: bool,
    /// What the page must remember, because the server does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    sets: Option<SessionChanges>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) problem: Option<Problem>,
    /// Set if the statement has a query of PostgreSQL's dialect, which is still to be planned.
    #[serde(skip)]
    pub(super) adhoc: Option<AdHocCheck>,
}

/// What a query sees after the statements before it.
#[derive(Debug)]
pub(super) struct AdHocCheck {
    /// The statement, or the query of the view that it creates.
    pub(super) query: String,
    pub(super) engine: Arc<Engine>,
    pub(super) session: Session,
    /// Where it begins in the whole text, in JavaScript's units.
    start: usize,
}

impl AdHocCheck {
    pub(super) fn problem(&self, error: &query::Error) -> Problem {
        let message = message_of(error, &self.query);
        let mut parts = message.splitn(2, '\n').map(str::to_owned);
        let offset = error.offset().unwrap_or(0);
        let at = self.start + utf16_length(self.query.get(..offset).unwrap_or_default());
        Problem {
            message: parts.next().unwrap_or_default(),
            advice: parts.next(),
            at,
        }
    }
}

/// New values by name; without a value, the name is forgotten.
#[derive(Debug, Default, Serialize)]
struct SessionChanges {
    properties: BTreeMap<String, Option<String>>,
    variables: BTreeMap<String, Option<String>>,
}

#[derive(Debug, Serialize)]
pub(super) struct Problem {
    pub(super) message: String,
    pub(super) advice: Option<String>,
    /// Where it is in the whole text, in JavaScript's units.
    pub(super) at: usize,
}

/// Validates statements up to the first certain mistake. Each is tried with all before it.
pub(super) fn check(text: &str, dry_run: &mut DryRun) -> Vec<CheckResult> {
    let script = text::split(text);
    // At an editor, the last semicolon may be missing. It must not become a part of a comment.
    let last = script.unfinished.map(|piece| {
        let has_comment = piece
            .lines()
            .next_back()
            .is_some_and(|line| line.contains("--"));
        (
            piece,
            format!("{piece}{}", if has_comment { "\n;" } else { ";" }),
        )
    });

    let pieces = script
        .statements
        .into_iter()
        .map(|piece| (piece, piece.to_owned()))
        .chain(last);
    let mut checked = Vec::new();
    let mut start = 0;
    let mut adhoc_queries = 0;
    // A dry run lacks the views of PostgreSQL's dialect, so it cannot judge what comes after one.
    let mut follows_view = false;

    for (piece, statement) in pieces {
        start += text[start..].find(piece).unwrap_or_default();
        let at = utf16_length(&text[..start]);

        let router = Router::for_http(&dry_run.engine, &dry_run.session, Dialect::Postgres);
        let routed = router.route(&statement);

        match routed {
            Ok(Route::Ksql(_) | Route::Query(Dialect::Ksql, _)) => {
                match judge(&statement, dry_run) {
                    Ok(parsed) => checked.push(described(statement, &parsed.statement)),
                    Err(_) if follows_view => checked.push(unjudged(statement)),
                    Err(error) => {
                        let problem = Problem {
                            at: at + utf16_offset(piece, error.at),
                            message: error.message,
                            advice: error.hint,
                        };
                        checked.push(CheckResult {
                            text: statement,
                            problem: Some(problem),
                            ..CheckResult::default()
                        });
                        break;
                    }
                }
            }
            Ok(Route::Query(Dialect::Postgres, _)) => {
                adhoc_queries += 1;
                let is_checked = !follows_view && adhoc_queries <= MAX_ADHOC_QUERIES;
                let adhoc = is_checked.then(|| AdHocCheck {
                    query: statement.clone(),
                    engine: Arc::new(dry_run.engine.clone()),
                    session: dry_run.session.clone(),
                    start: at,
                });
                checked.push(CheckResult {
                    adhoc,
                    ..unjudged(statement)
                });
            }
            Ok(Route::Postgres(PostgresStatement::Definition(request))) if !follows_view => {
                follows_view = true;
                checked.push(CheckResult {
                    adhoc: view_check(&request, dry_run, at),
                    ..unjudged(statement)
                });
            }
            Ok(Route::Postgres(_)) | Err(_) => {
                follows_view = true;
                checked.push(unjudged(statement));
            }
        }
        start += piece.len();
    }
    checked
}

fn judge(statement: &str, dry_run: &mut DryRun) -> Result<ParsedStatement, Error> {
    let substituted = dry_run.engine.substitute(statement, &dry_run.session)?;
    let substituted = join_qualified_names(&dry_run.engine, substituted);
    // Positions in a text with other values in it lead nowhere.
    let here = |error: Error| {
        let at = if substituted == statement {
            error.at
        } else {
            Position::default()
        };
        Error { at, ..error }
    };

    let parsed = text::parse(&substituted).map_err(here)?.pop();
    let parsed = parsed.ok_or_else(|| Error::new("there is no statement"))?;
    let tried = dry_run.run(&parsed);

    // Some mistakes are about the statement as a whole.
    tried.map_err(|error| here(Error::from(error).at(text::Location(parsed.at))))?;
    Ok(parsed)
}

/// Returns the check for the query of a new view, whose statement begins at `start`.
fn view_check(request: &ViewRequest, dry_run: &DryRun, start: usize) -> Option<AdHocCheck> {
    let definition::Statement::Change(change) = &request.statement else {
        return None;
    };
    let Change::CreateView(create) = &**change else {
        return None;
    };

    Some(AdHocCheck {
        query: format!("{};", create.query),
        engine: Arc::new(dry_run.engine.clone()),
        session: dry_run.session.clone(),
        start: start + utf16_length(&request.text[..create.query_offset]),
    })
}

/// Says only how to run a statement. Its mistakes show when it runs.
fn unjudged(text: String) -> CheckResult {
    if let Some(parsed) = text::parse(&text).unwrap_or_default().pop() {
        return described(text, &parsed.statement);
    }

    let is_query = is_adhoc_query(&text);
    let is_endless = !is_query && endpoint_of(&text) == Some(Endpoint::Subscription);
    CheckResult {
        text,
        has_rows: is_query || is_endless,
        is_endless,
        ..CheckResult::default()
    }
}

fn described(text: String, statement: &Statement) -> CheckResult {
    let (has_rows, is_endless) = match statement {
        Statement::Query(query) => (
            true,
            query.emit == Some(Emit::Changes) && query.limit.is_none(),
        ),
        Statement::Print(print) => (true, print.limit.is_none()),
        _ => (false, false),
    };

    let mut sets = SessionChanges::default();
    match statement {
        Statement::SetProperty { name, value } => {
            sets.properties.insert(name.clone(), Some(value.clone()));
        }
        Statement::UnsetProperty(name) => drop(sets.properties.insert(name.clone(), None)),
        Statement::Define { name, value } => {
            drop(sets.variables.insert(name.clone(), Some(value.clone())));
        }
        Statement::Undefine(name) => drop(sets.variables.insert(name.clone(), None)),
        _ => {}
    }

    let sets = (!sets.properties.is_empty() || !sets.variables.is_empty()).then_some(sets);
    CheckResult {
        text,
        has_rows,
        is_endless,
        sets,
        problem: None,
        adhoc: None,
    }
}

/// Where a position is in a text. One that is not known is the beginning.
fn utf16_offset(text: &str, at: Position) -> usize {
    let [line, column] =
        [at.line, at.column].map(|number| usize::try_from(number).unwrap_or(usize::MAX));
    let mut lines = text.split_inclusive('\n');
    let before: usize = lines
        .by_ref()
        .take(line.saturating_sub(1))
        .map(utf16_length)
        .sum();
    let line = lines.next().unwrap_or_default();
    before
        + line
            .chars()
            .take(column.saturating_sub(1))
            .map(char::len_utf16)
            .sum::<usize>()
}

fn utf16_length(text: &str) -> usize {
    text.chars().map(char::len_utf16).sum()
}
