//! Pure: parses a statement into a [`Route`], which has its dialect. All ports pass that on.
//!
//! A statement that both dialects have gets that of its session, or else that of its entrance. One
//! that only one dialect has is handed to it by its syntax, and one about an existing object has
//! that object's dialect. No dialect is ever tried because the other has refused a statement.
use ksql::{
    planner::KsqlPlanner,
    request::statement::{KsqlText, StatementKind, is_adhoc_query},
    state::KsqlEngine,
};
use ksql_plan::text::{self, Description, ParsedStatement, SourceKind};
use postgres_wire::{PUBLIC, WriteTarget, WriteVerb, explained_query, is_query, parse_definition};
use query::{
    Error, Result, SqlState,
    definition::{Alteration, Change, CreateView, Inspection, Kind, Name, Statement, Subscribe},
};
use sql_catalog::{
    catalog::{objects::ksql_name, relation::Relation},
    engine::{Engine, Session, Topics},
};
use sql_runtime::request::dialect::{DIALECT_SETTING, Dialect};
use sql_statements::{
    adhoc::limits::check_plan_fits,
    statements::request::{PostgresStatement, ViewRequest, names_topic},
};
use std::sync::Arc;

/// What a statement is.
pub(crate) enum Route<'t> {
    /// A statement of ksqlDB's dialect, or one that only its parser can say more about.
    Ksql(KsqlText<'t>),
    /// A SELECT without EMIT.
    Query(Dialect, KsqlText<'t>),
    /// Any other statement of PostgreSQL's dialect.
    Postgres(PostgresStatement),
}

/// What runs next of a script.
pub(crate) enum ScriptRoute {
    /// So many statements of ksqlDB's dialect, which are validated together.
    Ksql(usize),
    Postgres(PostgresStatement),
}

/// What the meaning of a statement depends on.
pub(crate) struct Router<'a> {
    pub engine: &'a Engine,
    pub session: &'a Session,
    pub search_path: Vec<String>,
    /// The dialect of the entrance, which counts unless the session chooses one.
    pub entrance: Dialect,
}

impl<'a> Router<'a> {
    pub(crate) fn for_http(engine: &'a Engine, session: &'a Session, entrance: Dialect) -> Self {
        Self {
            engine,
            session,
            search_path: vec![PUBLIC.to_owned()],
            entrance,
        }
    }

    /// Returns the dialect of the statements that both have.
    pub(crate) fn dialect(&self) -> Dialect {
        Dialect::chosen(self.engine, self.session).unwrap_or(self.entrance)
    }

    /// Fails for a statement that can only be PostgreSQL's, and has a mistake.
    pub(crate) fn route<'t>(&self, piece: &'t str) -> Result<Route<'t>> {
        self.route_text(KsqlText::new(piece))
    }

    fn route_text<'t>(&self, ksql: KsqlText<'t>) -> Result<Route<'t>> {
        let piece = ksql.text;

        // Only ksqlDB's dialect needs a semicolon after a query.
        if is_adhoc_query(piece) || (is_query(piece) && self.dialect() == Dialect::Postgres) {
            return Ok(Route::Query(self.dialect(), ksql));
        }
        let Ok(text) = self.engine.substitute(piece, self.session) else {
            return Ok(Route::Ksql(ksql));
        };
        check_plan_fits(&text)?;

        let statement = match WriteTarget::of(&text) {
            Some(target)
                if self
                    .engine
                    .find_relation(&target.table, &self.search_path)
                    .is_some_and(|it| it.is_source() && !self.deletes_from_webhook(&target)) =>
            {
                let message = format!("{} is a source, which no statement writes", target.table);
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_hint("Send the rows to its topic or its webhook. DELETE works on a webhook with a primary key."));
            }
            Some(target)
                if let Some(view) = self.engine.find_relation(&target.table, &self.search_path)
                    && view.has_retention() =>
            {
                let message = format!("cannot change the materialized view {}", target.table);
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            Some(target) => self
                .takes_write(&target)
                .then_some(PostgresStatement::Write {
                    verb: target.verb,
                    text,
                }),
            None if let Some(query) = explained_query(&text) => self
                .explanation(&text, query)
                .map(PostgresStatement::Definition),
            None => self
                .definition(&ksql, text)?
                .map(PostgresStatement::Definition),
        };
        Ok(statement.map_or(Route::Ksql(ksql), Route::Postgres))
    }

    /// Whether a statement that writes rows has PostgreSQL's dialect. Its table decides.
    pub(crate) fn takes_write(&self, target: &WriteTarget) -> bool {
        // In ksqlDB's dialect, its parser says what its tables have instead.
        self.names_stored_table(&target.table)
            || self.deletes_from_webhook(target)
            || self.deletes_from_view(target)
            || (!target.may_be_ksql
                && (self.dialect() == Dialect::Postgres
                    || self
                        .engine
                        .schema_with(&target.table, &self.search_path)
                        .is_none()))
    }

    fn deletes_from_view(&self, target: &WriteTarget) -> bool {
        let relation = self.engine.find_relation(&target.table, &self.search_path);
        target.verb == WriteVerb::Delete && relation.is_some_and(|it| it.is_materialized_view())
    }

    fn deletes_from_webhook(&self, target: &WriteTarget) -> bool {
        let relation = self.engine.find_relation(&target.table, &self.search_path);
        target.verb == WriteVerb::Delete && relation.is_some_and(|it| it.keyed_webhook().is_some())
    }

    /// EXPLAIN has the dialect of its query.
    fn explanation(&self, text: &str, query: &str) -> Option<ViewRequest> {
        (self.dialect() == Dialect::Postgres).then(|| ViewRequest {
            text: text.to_owned(),
            statement: Statement::Inspect(Inspection::QueryPlan(query.to_owned())),
        })
    }

    /// Returns `None` for a statement of ksqlDB's dialect.
    fn definition(&self, piece: &KsqlText<'_>, text: String) -> Result<Option<ViewRequest>> {
        let Some(parsed) = parse_definition(&text).transpose() else {
            return Ok(None);
        };
        let ksql = self.parse_in_ksql(piece);
        let ksql = ksql.as_ref();
        let is_declaration =
            ksql.is_some_and(|it| matches!(it.statement, text::Statement::CreateSource(_)));
        let statement = match parsed {
            // Only the columns of a table without a topic are read here. ksqlDB's dialect parses
            // any word as a type, and would then blame the first of PostgreSQL's.
            Err(error) if is_declaration && error.code() != SqlState::SYNTAX_ERROR => {
                return Err(error);
            }
            Err(_) if ksql.is_some() => return Ok(None),
            parsed => parsed?,
        };

        let is_postgres = match &statement {
            Statement::Change(change) => match &**change {
                Change::CreateView(create) if self.is_ksql_relation(create) => false,
                Change::CreateView(create) => {
                    self.refuse_persistent_query(create, ksql)?;
                    true
                }
                Change::CreateFunction(create) => {
                    ksql.is_none() || !self.is_ksql_function(&create.function.name)
                }
                Change::DropFunction(drop) => {
                    let is_declared = !self
                        .engine
                        .guest()
                        .function_definitions(&drop.name)
                        .is_empty();
                    self.engine.is_postgres_function(&drop.name)
                        || ksql.is_none()
                        || (self.dialect() == Dialect::Postgres && !is_declared)
                }
                Change::Alter {
                    name,
                    alteration: Alteration::Columns(_),
                    ..
                } => self.names_view(name),
                Change::Drop { kind, names, .. } => {
                    let means_own =
                        |name| self.names_view(name) || self.names_cascaded(*kind, name);
                    ksql.is_none() || names.iter().any(means_own)
                }
                _ => true,
            },
            Statement::Inspect(Inspection::Columns(name) | Inspection::Details(name)) => {
                match ksql.map(|it| &it.statement) {
                    // To ksqlDB's clients, a materialized view is a table.
                    Some(text::Statement::Describe(Description::Source { name, .. }))
                        if self.entrance == Dialect::Ksql && self.engine.is_declared(name) =>
                    {
                        false
                    }
                    Some(text::Statement::Describe(Description::Source { .. })) => {
                        self.names_view(name) || self.names_only_sink(name)
                    }
                    Some(_) => false,
                    None => {
                        self.engine.find_relation(name, &self.search_path).is_some()
                            || self.names_only_sink(name)
                            || names_topic(name)
                    }
                }
            }
            _ => true,
        };
        Ok(is_postgres.then_some(ViewRequest { text, statement }))
    }

    /// Returns what a script begins with. Fails only for a mistake in its first statement.
    pub(crate) fn route_script(&self, pieces: &[KsqlText<'_>]) -> Result<ScriptRoute> {
        let mut session = self.session.clone();
        for (index, piece) in pieces.iter().enumerate() {
            let router = Router {
                engine: self.engine,
                session: &session,
                search_path: self.search_path.clone(),
                entrance: self.entrance,
            };
            let ksql = match router.route_text(piece.clone()) {
                Ok(Route::Ksql(ksql) | Route::Query(_, ksql)) => ksql,
                _ if index > 0 => return Ok(ScriptRoute::Ksql(index)),
                Ok(Route::Postgres(statement)) => return Ok(ScriptRoute::Postgres(statement)),
                Err(error) => return Err(error),
            };

            // A variable or the dialect can change what a later statement is. Running it reports errors.
            if index + 1 < pieces.len()
                && let Ok(statement) = ksql.classified(self.engine, &session)
                && statement.kind == StatementKind::Session
            {
                let _ = KsqlPlanner::new(self.engine).prepare(
                    &statement.parsed,
                    &mut session,
                    &Topics::new(),
                    0,
                );
            }
        }
        Ok(ScriptRoute::Ksql(pieces.len()))
    }

    /// Whether a `CREATE VIEW` or `CREATE TABLE ... AS` has ksqlDB's dialect.
    fn is_ksql_relation(&self, create: &CreateView) -> bool {
        if !self.may_be_ksql(create) {
            return false;
        }

        // An object that exists keeps its dialect. A view of both gets that of the session.
        let name = ksql_name(PUBLIC, &create.name.name);
        let catalogue = self.engine.ksql().catalogue();
        let exists = match create.kind {
            Kind::View => catalogue.view(&name).is_some(),
            _ => catalogue
                .source(&name)
                .is_some_and(|it| it.kind == SourceKind::Table),
        };
        let is_only_ksql = exists && self.engine.objects().by_ksql_name(&name).is_none();

        is_only_ksql || self.dialect() == Dialect::Ksql
    }

    /// Whether ksqlDB's dialect has such a statement, for a name that is free for it.
    fn may_be_ksql(&self, create: &CreateView) -> bool {
        let schema = self
            .search_path
            .iter()
            .find(|it| self.engine.objects().has_schema(it));
        matches!(create.kind, Kind::View | Kind::Table)
            && create.name.schema.is_none()
            && schema.is_none_or(|it| it == PUBLIC)
            && !self.names_view(&create.name)
    }

    /// Refuses a `CREATE TABLE name AS` that reads one of ksqlDB's streams or tables. Its author
    /// probably expects a persistent query, and would get a table that never changes.
    fn refuse_persistent_query(
        &self,
        create: &CreateView,
        in_ksql: Option<&Arc<ParsedStatement>>,
    ) -> Result<()> {
        let Some(text::Statement::CreateAs(persistent)) = in_ksql.map(|it| &it.statement) else {
            return Ok(());
        };
        let is_ksql = |name: &String| {
            self.engine.is_declared(name) && self.engine.postgres_view(name).is_none()
        };
        if create.name.schema.is_some() || !persistent.query.sources().iter().any(is_ksql) {
            return Ok(());
        }

        let name = &create.name;
        let message =
            format!("the table {name} would not follow its input, as it does in ksqlDB's dialect");
        Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(format!(
            "For a persistent query, add EMIT CHANGES, or SET '{DIALECT_SETTING}'='ksql'. To copy \
             the present rows once, name the schema: CREATE TABLE public.{name} AS ..."
        )))
    }

    /// Whether a `CREATE FUNCTION` that both dialects can parse has ksqlDB's.
    fn is_ksql_function(&self, name: &str) -> bool {
        // A function that exists keeps its dialect. One of both gets that of the session.
        let functions = &self.engine.objects().functions;
        let is_only_ksql = !self.engine.guest().function_definitions(name).is_empty()
            && functions.values().all(|it| it.function.name != name);

        is_only_ksql || self.dialect() == Dialect::Ksql
    }

    fn parse_in_ksql(&self, piece: &KsqlText<'_>) -> Option<Arc<ParsedStatement>> {
        piece.parse(self.engine, self.session).ok()
    }

    fn names_stored_table(&self, name: &Name) -> bool {
        self.engine
            .find_relation(name, &self.search_path)
            .is_some_and(|it| it.is_stored_table())
    }

    fn names_only_sink(&self, name: &Name) -> bool {
        self.engine.schema_with(name, &self.search_path).is_none()
            && self
                .engine
                .objects()
                .find_sink_view(name, &self.search_path)
                .is_some()
    }

    fn names_cascaded(&self, kind: Kind, name: &Name) -> bool {
        let objects = self.engine.objects();
        objects
            .find_cascaded(kind, name, &self.search_path)
            .is_some()
            && self.engine.schema_with(name, &self.search_path).is_none()
    }

    fn names_view(&self, name: &Name) -> bool {
        self.engine
            .find_relation(name, &self.search_path)
            .is_some_and(|it| !it.is_in_both_dialects)
    }

    /// Returns the relation that a SUBSCRIBE names.
    pub(crate) fn subscribed_relation(&self, statement: &Subscribe) -> Result<Arc<Relation>> {
        let name = &statement.relation;
        let found = self.engine.find_relation(name, &self.search_path);
        let Some(view) = found.filter(|it| it.read_topic().is_some() || it.is_plain()) else {
            let message = format!("materialized view, table or source {name} does not exist");
            return Err(Error::new(SqlState::UNDEFINED_TABLE, message).with_hint(
                "For ksqlDB's streams, tables and views, use SELECT ... EMIT CHANGES.",
            ));
        };

        Ok(Arc::clone(view))
    }
}

/// Whether a statement is an `INSERT`, `UPDATE`, `DELETE` or `TRUNCATE`, in either dialect.
pub fn is_write(statement: &str) -> bool {
    WriteTarget::of(statement).is_some()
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

/// Returns where to send a statement of PostgreSQL's dialect, or one with a name in a schema.
pub fn endpoint_of(statement: &str) -> Option<Endpoint> {
    match parse_definition(statement) {
        Ok(Some(Statement::Subscribe(_))) => Some(Endpoint::Subscription),
        Ok(Some(_)) | Err(_) => Some(Endpoint::Statement),
        Ok(None)
            if WriteTarget::of(statement).is_some() || explained_query(statement).is_some() =>
        {
            Some(Endpoint::Statement)
        }
        Ok(None) => {
            let joined = text::join_qualified_names(statement, &|_, _| true);
            match text::parse(&joined).ok()?.pop()?.statement {
                text::Statement::Query(_) => Some(Endpoint::Subscription),
                _ => Some(Endpoint::Statement),
            }
        }
    }
}

#[cfg(test)]
mod tests;
