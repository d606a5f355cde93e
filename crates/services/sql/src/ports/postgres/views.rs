//! Describes and runs the statements about schemas and views, and hands all others to the engine.
use super::{results, statements::EngineCall};
use crate::{
    engine::{Engine, Response, object_changes::Edit},
    entrance::views::{
        inspection,
        routing::{PostgresStatement, Route, Router, ViewRequest},
        scope::Client,
        session::{MAX_STATEMENTS, ViewSession},
        subscription::ViewSubscription,
        undo::Undo,
    },
};
use postgres_wire::{Description, Rows, SessionState, WriteTarget};
use query::{
    Column, Error, Result, SqlState, Type,
    definition::{Name, Statement},
};
use std::sync::Arc;

/// One statement that is no query of PostgreSQL's dialect.
pub(super) struct StatementCall<'a> {
    pub ksql: EngineCall<'a>,
    pub state: Arc<SessionState>,
    pub edits: &'a mut Vec<Edit>,
    pub undos: &'a mut Vec<Undo>,
}

impl StatementCall<'_> {
    pub(super) fn describe(&self, text: &str) -> Result<Description> {
        let Some(request) = self.route(text)? else {
            return self.ksql.describe(text);
        };
        let names = match &request.statement {
            Statement::Subscribe { view, has_snapshot } => {
                let subscription = self.subscription(view, *has_snapshot)?;
                let mut server = self.ksql.server.clone();
                let granted = subscription.granted_access(&server.components.adhoc, &server.access);
                if let Some(access) = self.ksql.wait(Box::pin(granted))? {
                    server.access = access;
                }

                let call = EngineCall {
                    server,
                    control: self.ksql.control,
                    session: &mut Arc::clone(&*self.ksql.session),
                    notices: &mut Vec::new(),
                };
                return call.describe(&subscription.push_query());
            }
            Statement::Inspect(asked) => Some(inspection::columns(asked)),
            Statement::Change(_) | Statement::Flush(_) => None,
        };

        Ok(Description {
            columns: names.map(|all| {
                all.iter()
                    .map(|name| Column::new(name, Type::Text))
                    .collect()
            }),
            is_write: matches!(request.statement, Statement::Change(_)),
        })
    }

    pub(super) fn run(&mut self, text: &str) -> Result<Rows> {
        let before = self.ksql.server.components.engine.current();
        let changed = self.router(&before).changed_ksql_view(text);
        let edit_count = self.edits.len();
        let rows = self.run_in_its_dialect(text)?;

        // Beyond the limit, ROLLBACK warns as it does of any other write.
        if let Some(name) = changed
            && before.is_enabled(self.ksql.session, "mainstem.sql.rollback.views")
            && self.edits.len() == edit_count
            && self.undos.len() < MAX_STATEMENTS
        {
            let after = self.ksql.server.components.engine.current();
            let position =
                edit_count + self.undos.len() + self.ksql.control.tables.lock().step_count();
            self.undos
                .extend(Undo::new(name, [&*before, &*after], position));
        }
        Ok(rows)
    }

    fn run_in_its_dialect(&mut self, text: &str) -> Result<Rows> {
        let Some(request) = self.route(text)? else {
            return self.ksql.run(text);
        };
        if let Statement::Subscribe { view, has_snapshot } = &request.statement {
            return self.subscribe(view, *has_snapshot);
        }

        let rows = match self.views().run(&request)? {
            None => return self.ksql.run(text),
            Some(Response::Rows { rows, .. }) => rows,
            Some(_) => Vec::new(),
        };
        Ok(Rows::Complete(
            rows.iter()
                .map(|row| row.iter().map(|cell| results::text(cell)).collect())
                .collect(),
        ))
    }

    pub(super) fn views(&mut self) -> ViewSession<'_> {
        let server = &self.ksql.server;
        let client = Client {
            adhoc: Arc::clone(&server.components.adhoc),
            access: server.access.clone(),
            session: Arc::clone(self.ksql.session),
            control: Arc::clone(self.ksql.control),
            state: Arc::clone(&self.state),
        };
        ViewSession {
            client,
            executor: &server.components.entrance.executor,
            edits: self.edits,
        }
    }

    fn subscribe(&mut self, view: &Name, has_snapshot: bool) -> Result<Rows> {
        let subscription = self.subscription(view, has_snapshot)?;
        let server = &self.ksql.server;
        let start = server.components.entrance.subscribe_to_view(
            &server.access,
            subscription,
            self.ksql.session,
            self.ksql.control.warnings.clone(),
        );
        let reply = self.ksql.wait(Box::pin(start))?;
        Ok(self.ksql.follow(reply, true, Vec::new()))
    }

    fn subscription(&self, view: &Name, has_snapshot: bool) -> Result<ViewSubscription> {
        self.router(&*self.engine()?)
            .subscription(view, has_snapshot)
    }

    fn route(&self, text: &str) -> Result<Option<ViewRequest>> {
        match self.router(&*self.engine()?).route(text)? {
            Route::Postgres(PostgresStatement::Definition(request)) => Ok(Some(request)),
            Route::Postgres(PostgresStatement::Write { .. }) => Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "this statement was prepared for a table of ksqlDB's dialect",
            )
            .with_hint("Prepare it again, with the table's name and not a variable.")),
            Route::Ksql | Route::Query(_) => Ok(None),
        }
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
            principal: self.ksql.server.access.caller.principal(),
            dialect: None,
        }
    }
}
