//! Pure: decides whether a statement is about the schemas and views of PostgreSQL's dialect.
//!
//! What ksqlDB's dialect can parse stays there, unless it names such a view or creates one.
use super::subscription::ViewSubscription;
use crate::{
    engine::{Engine, Session, Topics},
    request::{
        dialect::Dialect,
        statement::{StatementKind, classify, parse_statement},
    },
    text::{self, Description, ParsedStatement},
};
use postgres_wire::{PUBLIC, parse_definition};
use query::{
    Error, Result, SqlState,
    definition::{Change, CreateView, Inspection, Kind, Name, Statement},
};

/// A statement about schemas or views.
pub(crate) struct ViewRequest {
    /// The text with the values of the session's variables.
    pub text: String,
    pub statement: Statement,
    /// Set for a CREATE VIEW that may still turn out to be ksqlDB's.
    pub in_ksql: Option<Box<ParsedStatement>>,
    /// `None` on the PostgreSQL port, unless the session has chosen one.
    pub dialect: Option<Dialect>,
}

/// What the meaning of a statement depends on.
pub(crate) struct Router<'a> {
    pub engine: &'a Engine,
    pub session: &'a Session,
    pub search_path: Vec<String>,
    /// That of the entrance.
    pub dialect: Option<Dialect>,
}

impl<'a> Router<'a> {
    pub(crate) fn for_http(engine: &'a Engine, session: &'a Session, dialect: Dialect) -> Self {
        Self {
            engine,
            session,
            search_path: vec![PUBLIC.to_owned()],
            dialect: Some(dialect),
        }
    }

    /// Returns `None` for a statement of ksqlDB's dialect.
    pub(crate) fn route(&self, piece: &str) -> Result<Option<ViewRequest>> {
        let Ok(text) = self.engine.substitute(piece, self.session) else {
            return Ok(None);
        };
        let Some(parsed) = parse_definition(&text).transpose() else {
            return Ok(None);
        };
        let ksql = parse_statement(self.engine, &with_semicolon(piece), self.session).ok();
        let statement = match parsed {
            Err(_) if ksql.is_some() => return Ok(None),
            parsed => parsed?,
        };

        let dialect = Dialect::chosen(self.engine, self.session).or(self.dialect);
        let mut in_ksql = None;
        let is_about_views = match &statement {
            Statement::Change(change) => match &**change {
                Change::CreateView(create) if self.may_be_ksql(create) => {
                    in_ksql = ksql
                        .filter(|_| dialect != Some(Dialect::Postgres))
                        .map(Box::new);
                    dialect != Some(Dialect::Ksql)
                }
                Change::Drop { names, .. } => {
                    ksql.is_none() || names.iter().any(|name| self.names_view(name))
                }
                _ => true,
            },
            Statement::Inspect(Inspection::Columns(name) | Inspection::Details(name)) => {
                match ksql.map(|it| it.statement) {
                    // To ksqlDB's clients, a materialized view is a table.
                    Some(text::Statement::Describe(Description::Source { name, .. }))
                        if self.dialect == Some(Dialect::Ksql)
                            && self.engine.is_declared(&name) =>
                    {
                        false
                    }
                    Some(text::Statement::Describe(Description::Source { .. })) => {
                        self.names_view(name)
                    }
                    Some(_) => false,
                    None => self.engine.find_view(name, &self.search_path).is_some(),
                }
            }
            _ => true,
        };
        Ok(is_about_views.then_some(ViewRequest {
            text,
            statement,
            in_ksql,
            dialect,
        }))
    }

    /// Counts the statements of ksqlDB's dialect at the start of a script.
    pub(crate) fn count_ksql(&self, pieces: &[&str]) -> usize {
        let mut session = self.session.clone();
        for (index, piece) in pieces.iter().enumerate() {
            let router = Router {
                engine: self.engine,
                session: &session,
                search_path: self.search_path.clone(),
                dialect: self.dialect,
            };
            if !matches!(router.route(piece), Ok(None)) {
                return index;
            }

            // A variable or the dialect can change what a later statement is. Running it reports errors.
            if index + 1 < pieces.len()
                && let Ok(statement) = classify(self.engine, piece, &session)
                && statement.kind == StatementKind::Session
            {
                let _ = self
                    .engine
                    .prepare(&statement.parsed, &mut session, &Topics::new(), 0);
            }
        }
        pieces.len()
    }

    /// Returns the name of the view that a statement creates or drops if it is ksqlDB's.
    pub(crate) fn changed_ksql_view(&self, piece: &str) -> Option<String> {
        // Most statements are INSERTs, which need not be parsed for this.
        if matches!(parse_definition(piece), Ok(None)) {
            return None;
        }
        let parsed = parse_statement(self.engine, &with_semicolon(piece), self.session).ok()?;
        parsed.statement.as_view()?.name().map(str::to_owned)
    }

    fn may_be_ksql(&self, create: &CreateView) -> bool {
        let schema = self
            .search_path
            .iter()
            .find(|it| self.engine.objects().has_schema(it));
        create.kind == Kind::View
            && create.name.schema.is_none()
            && schema.is_none_or(|it| it == PUBLIC)
            && !self.names_view(&create.name)
    }

    fn names_view(&self, name: &Name) -> bool {
        self.engine
            .find_view(name, &self.search_path)
            .is_some_and(|it| !it.is_in_both_dialects)
    }

    /// Returns what SUBSCRIBE stands for.
    pub(crate) fn subscription(&self, name: &Name, has_snapshot: bool) -> Result<ViewSubscription> {
        let view = self.engine.find_view(name, &self.search_path);
        let Some(view) = view.filter(|it| it.definition.is_some()) else {
            let error = Error::new(
                SqlState::UNDEFINED_TABLE,
                format!("materialized view {name} does not exist"),
            );
            return Err(error.with_hint("For a stream or table, use SELECT ... EMIT CHANGES."));
        };

        Ok(ViewSubscription::new(view, has_snapshot))
    }
}

/// Whether ksqlDB's dialect would accept a query, but read something else than PostgreSQL's: the
/// topic of a materialized view, or a stranger's declaration in the place of a topic.
pub(crate) fn needs_postgres(
    engine: &Engine,
    query: &str,
    session: &Session,
    principal: Option<&str>,
) -> bool {
    let parsed = parse_statement(engine, &with_semicolon(query), session).map(|it| it.statement);
    let Ok(text::Statement::Query(query)) = parsed else {
        return false;
    };
    query.sources().iter().any(|name| {
        let is_dropped = !engine.is_declared(name)
            && engine
                .objects()
                .dropped
                .contains_key(&name.to_ascii_lowercase());
        is_dropped || engine.postgres_view(name).is_some() || engine.prefers_topic(name, principal)
    })
}

fn with_semicolon(statement: &str) -> String {
    match text::split(statement).unfinished {
        Some(_) => format!("{statement}\n;"),
        None => statement.to_owned(),
    }
}

/// How a client sends a statement that the parser of ksqlDB's dialect refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Endpoint {
    /// To `/ksql`.
    Statement,
    /// To `/query-stream`. Its rows do not end.
    Subscription,
}

/// Returns where to send a statement about schemas or views, or one with a name in a schema.
pub fn endpoint_of(statement: &str) -> Option<Endpoint> {
    match parse_definition(statement) {
        Ok(Some(Statement::Subscribe { .. })) => Some(Endpoint::Subscription),
        Ok(Some(_)) | Err(_) => Some(Endpoint::Statement),
        Ok(None) => {
            let joined = text::join_qualified_names(statement, &|_, _| true);
            match text::parse(&joined).ok()?.pop()?.statement {
                text::Statement::Query(_) => Some(Endpoint::Subscription),
                _ => Some(Endpoint::Statement),
            }
        }
    }
}
