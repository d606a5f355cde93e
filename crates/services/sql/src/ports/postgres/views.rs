//! Describes and runs the statements about schemas and views, and hands all others to the engine.
use super::{
    changes::Changes,
    results,
    statements::{EngineCall, with_semicolon},
};
use crate::routing::{Route, Router};
use postgres_wire::{Description, Rows, SessionState, WriteTarget};
use query::{
    Column, Error, Result, SqlState, Type,
    definition::{Statement, Subscribe},
};
use sql_catalog::{
    catalog::relation::Relation,
    engine::{Engine, object_changes::Edit},
};
use sql_runtime::request::dialect::Dialect;
use sql_statements::{
    statements::{
        inspection,
        request::{Answer, PostgresStatement, ViewRequest},
        scope::Client,
        session::ViewSession,
        settlement,
    },
    subscriptions::start,
};
use std::sync::Arc;

/// One statement that is no query of PostgreSQL's dialect.
pub(super) struct StatementCall<'a> {
    pub ksql: EngineCall<'a>,
    pub state: Arc<SessionState>,
    pub edits: &'a mut Vec<Edit>,
}

impl StatementCall<'_> {
    pub(super) fn describe(&mut self, text: &str) -> Result<Description> {
        let text = with_semicolon(text);
        let request = match self.route(&text)? {
            Route::Postgres(statement) => definition(statement)?,
            Route::Ksql(ksql) | Route::Query(_, ksql) => return self.ksql.describe(ksql),
        };

        let names = match &request.statement {
            Statement::Subscribe(statement) => return self.describe_subscription(statement),
            Statement::Inspect(asked) => Some(inspection::columns(asked)),
            Statement::Settle(..) => Some(settlement::COLUMNS.into()),
            Statement::Change(_)
            | Statement::Flush(_)
            | Statement::Refresh(_)
            | Statement::Rewind(..) => None,
        };

        Ok(Description {
            columns: names.map(|all| {
                all.iter()
                    .map(|name| Column::new(name, Type::Text))
                    .collect()
            }),
            is_write: matches!(
                request.statement,
                Statement::Change(_)
                    | Statement::Refresh(_)
                    | Statement::Rewind(..)
                    | Statement::Settle(..)
            ),
        })
    }

    pub(super) fn run(&mut self, text: &str) -> Result<Rows> {
        let text = with_semicolon(text);
        match self.route(&text)? {
            Route::Postgres(statement) => self.run_definition(definition(statement)?),
            Route::Ksql(ksql) | Route::Query(_, ksql) => {
                let statement = self.ksql.classify(ksql)?;
                self.ksql.run(&statement)
            }
        }
    }

    fn run_definition(&mut self, request: ViewRequest) -> Result<Rows> {
        if let Statement::Subscribe(statement) = request.statement {
            return self.subscribe(statement);
        }

        let rows = match self.views().run(&request)? {
            Answer::Rows { rows, .. } => rows,
            _ => Vec::new(),
        };
        Ok(Rows::Complete(
            rows.iter()
                .map(|row| row.iter().map(|cell| results::text(cell)).collect())
                .collect(),
        ))
    }

    pub(super) fn views(&mut self) -> ViewSession<'_> {
        let server = &self.ksql.server;
        let client = Client::new(
            &server.components.adhoc,
            server.access.clone(),
            Arc::clone(self.ksql.session),
            Arc::clone(self.ksql.control),
            Arc::clone(&self.state),
        );
        ViewSession {
            client,
            edits: self.edits,
        }
    }

    fn describe_subscription(&mut self, statement: &Subscribe) -> Result<Description> {
        let view = self.subscribed_relation(statement)?;
        let session = self.views();
        session.check_subscriber(&view)?;

        let scope = session.client.scope(session.edits)?;
        let columns = start::describe(statement, &view, scope.objects(), &scope.context)?;
        Ok(Description {
            columns: Some(columns),
            is_write: false,
        })
    }

    fn subscribe(&self, statement: Subscribe) -> Result<Rows> {
        let server = &self.ksql.server;
        let control = Arc::clone(self.ksql.control);
        let request = start::Request {
            view: self.subscribed_relation(&statement)?,
            statement,
            session: Some(Arc::clone(&self.state)),
            warnings: control.warnings.clone(),
        };

        let started = start::subscribe(
            &server.components.adhoc,
            &server.components.entrance.relation_readers,
            &server.access,
            request,
        );
        let start::Subscription { columns, rows, .. } = control.wait_long(started)??;
        Ok(Rows::Subscription(
            columns,
            Box::new(Changes { rows, control }),
        ))
    }

    fn subscribed_relation(&self, statement: &Subscribe) -> Result<Arc<Relation>> {
        self.router(&*self.engine()?).subscribed_relation(statement)
    }

    fn route<'t>(&self, text: &'t str) -> Result<Route<'t>> {
        self.router(&*self.engine()?).route(text)
    }

    pub(super) fn takes_write(&self, target: &WriteTarget) -> Result<bool> {
        Ok(self.router(&*self.engine()?).takes_write(target))
    }

    fn engine(&self) -> Result<Arc<Engine>> {
        let server = &self.ksql.server;
        self.ksql
            .wait(Box::pin(server.components.commands.ready()))?;
        self.ksql
            .control
            .own_engine(server.components.engine.current(), self.edits)
    }

    fn router<'e>(&'e self, engine: &'e Engine) -> Router<'e> {
        Router {
            engine,
            session: self.ksql.session,
            search_path: self.state.search_path(),
            entrance: Dialect::Postgres,
        }
    }
}

/// A write has its own way through the connection, and comes here only if its table has changed.
fn definition(statement: PostgresStatement) -> Result<ViewRequest> {
    match statement {
        PostgresStatement::Definition(request) => Ok(request),
        PostgresStatement::Write { .. } => Err(Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "this statement was prepared for a table of ksqlDB's dialect",
        )
        .with_hint("Prepare it again, with the table's name and not a variable.")),
    }
}
