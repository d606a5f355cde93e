//! Takes a request from a port, and hands it to whatever runs that kind of statement.
//!
//! The statements of a script are parsed one at a time, because each can define variables for the
//! next.
mod changes;
mod sink_pauses;

use crate::{
    guest::{
        granted_query::granted_pull_query,
        guard::{Reader, guarded},
    },
    http_query::{AdHocPurpose, CellForm, schema_of, start_adhoc},
    routing::{Route, Router, ScriptRoute},
};
use changes::as_push_query;
use ksql::{
    planner::KsqlPlanner,
    reading::transient::{SelectOptions, TransientQueries},
    request::{
        failure::ExecutionError,
        reply::{Reply, Rows, StatementResponse},
        statement::{ClassifiedStatement, KsqlText, parse_ksql, split_script},
    },
    runtime::selects::Selects,
    state::{Response, dialect_warning},
    statements::{executor::Executor, log_stream::LogStream},
};
use ksql_plan::text::Statement;
use query::{SqlState, definition};
use sink_pauses::first_sink_action;
use sql_catalog::engine::{Engine, Session};
use sql_runtime::{
    commands::log::CommandLog,
    context::{session_review::SessionReview, shared_engine::SharedEngine},
    request::{
        dialect::{DIALECT_SETTING, Dialect},
        failure::Failure,
        reply::{Warnings, with_hint},
    },
    rights::access::Access,
};
use sql_statements::{
    adhoc::{control::Control, execution::Execution, runner::QueryRunner},
    statements::{
        request::{Answer, PostgresStatement, ViewRequest},
        script,
        sink_pauses::apply_to_all,
    },
    subscriptions::{
        shared_reader::RelationReaders,
        start::{Request, subscribe},
    },
};
use std::sync::Arc;

/// Where the statements of both dialects enter the server, from every port.
pub(crate) struct Entrance {
    pub engine: Arc<SharedEngine>,
    pub session_review: Arc<SessionReview>,
    pub commands: Arc<CommandLog>,
    pub executor: Arc<Executor>,
    pub log_stream: Arc<LogStream>,
    pub selects: Arc<Selects>,
    pub transient: Arc<TransientQueries>,
    pub adhoc: Arc<QueryRunner>,
    pub relation_readers: Arc<RelationReaders>,
}

impl Entrance {
    /// Runs statements other than SELECT and PRINT in order. All are validated before the first one
    /// runs, up to the next statement about schemas or views. `dialect` is that of the entrance.
    pub(crate) async fn run_script(
        &self,
        access: &Access,
        script: &str,
        session: &mut Session,
        dialect: Dialect,
    ) -> Result<Reply<Vec<StatementResponse>>, ExecutionError> {
        self.accept(session).await?;
        self.commands.provide_topic().await?;
        let pieces = Vec::from_iter(split_script(script)?.into_iter().map(KsqlText::new));
        self.log_stream.provide_log_stream(script).await?;

        let mut responses = Vec::new();
        let mut rest = &pieces[..];
        loop {
            let (count, outcome) = Box::pin(self.run_first(access, rest, session, dialect)).await;
            match outcome {
                Ok(more) => responses.extend(more),
                Err(mut error) => {
                    responses.append(&mut error.responses);
                    return Err(ExecutionError { responses, ..error });
                }
            }

            rest = &rest[count..];
            if rest.is_empty() {
                return Ok(self.reply(responses, dialect));
            }
        }
    }

    /// Only ksqlDB's clients get the names of stored tables in capitals.
    fn reply(
        &self,
        mut responses: Vec<StatementResponse>,
        dialect: Dialect,
    ) -> Reply<Vec<StatementResponse>> {
        if dialect != Dialect::Ksql {
            let engine = self.engine.current();
            for statement in &mut responses {
                KsqlPlanner::new(&engine).respell_stored_tables(&mut statement.response);
            }
        }
        responses.into()
    }

    /// Runs one statement about views, or all of ksqlDB's before the next. Returns how many.
    async fn run_first(
        &self,
        access: &Access,
        pieces: &[KsqlText<'_>],
        session: &mut Session,
        dialect: Dialect,
    ) -> (usize, Result<Vec<StatementResponse>, ExecutionError>) {
        let engine = self.engine.current();
        let router = Router::for_http(&engine, session, dialect);
        let outcome = match router.route_script(pieces) {
            Ok(ScriptRoute::Ksql(count)) => {
                // The sinks must pause before the next statement writes a row.
                let pause = first_sink_action(&engine, &pieces[..count]);
                let count = pause.map_or(count, |(index, _)| index + 1);
                let responses = self.run_in_ksql(access, &pieces[..count], session).await;
                return (count, responses);
            }
            Ok(ScriptRoute::Postgres(statement)) => {
                script::run(&self.adhoc, access, session, statement).await
            }
            Err(error) => Err(error),
        };

        match outcome {
            Ok(completed) => (1, Ok(vec![response_of(completed)])),
            Err(error) => (1, Err(script::failure(pieces[0].text, &error).into())),
        }
    }

    /// Runs a statement that its port has found to be ksqlDB's.
    pub(crate) async fn run_statement(
        &self,
        access: &Access,
        statement: &ClassifiedStatement<'_>,
        session: &mut Session,
    ) -> Result<Reply<Vec<StatementResponse>>, ExecutionError> {
        self.accept(session).await?;
        let with_cache = |text| KsqlText {
            text,
            cache: statement.cache.clone(),
        };
        let pieces = Vec::from_iter(split_script(statement.text)?.into_iter().map(with_cache));
        self.log_stream.provide_log_stream(statement.text).await?;
        let responses = self.run_in_ksql(access, &pieces, session).await?;
        Ok(self.reply(responses, Dialect::Postgres))
    }

    async fn run_in_ksql(
        &self,
        access: &Access,
        pieces: &[KsqlText<'_>],
        session: &mut Session,
    ) -> Result<Vec<StatementResponse>, ExecutionError> {
        // Commands store the settings of their session, and earlier versions do not know this one.
        let dialect = session.properties.remove_entry(DIALECT_SETTING);
        let responses = self.executor.run_pieces(access, pieces, session).await;
        if let Some((name, value)) = dialect
            && !pieces
                .iter()
                .any(|it| unsets_dialect(it, &self.engine.current(), session))
        {
            session.properties.entry(name).or_insert(value);
        }

        let mut responses = responses?;
        let warnings = Box::pin(self.pause_or_resume_sinks(access, pieces, session)).await?;
        if let Some(last) = responses.last_mut() {
            last.risks.extend(warnings);
        }
        Ok(responses)
    }

    /// Does to the sinks what one of these statements has done to all queries. Returns warnings.
    async fn pause_or_resume_sinks(
        &self,
        access: &Access,
        pieces: &[KsqlText<'_>],
        session: &Session,
    ) -> Result<Vec<String>, Failure> {
        let Some((index, action)) = first_sink_action(&self.engine.current(), pieces) else {
            return Ok(Vec::new());
        };

        let applied = script::in_session(&self.adhoc, access, session, move |views| {
            apply_to_all(views, action)
        });
        let ((), control) = applied
            .await
            .map_err(|error| script::failure(pieces[index].text, &error))?;
        Ok(std::iter::from_fn(|| control.warnings.pop()).collect())
    }

    async fn select_in_ksql(
        &self,
        access: &Access,
        ksql: KsqlText<'_>,
        session: &Session,
        options: &SelectOptions,
    ) -> Result<Reply<Rows>, Failure> {
        if split_script(ksql.text)?.len() != 1 {
            return Err(Failure::bad_request("Expected exactly one statement"));
        }
        self.log_stream.provide_log_stream(ksql.text).await?;

        let statement = ksql.classified(&self.engine.current(), session)?;
        let granted =
            granted_pull_query(self.adhoc.service(), access, &statement.parsed.statement).await?;
        let rows = self
            .transient
            .start(
                granted.as_ref().unwrap_or(access),
                &statement,
                session,
                options,
            )
            .await?;
        self.warn_of_dialect(&statement, &options.warnings);
        Ok(guarded(
            self.adhoc.relations(),
            &statement.parsed,
            Reader::HttpClient,
            granted.is_some(),
            Reply::new(rows, options.warnings.clone()),
        ))
    }

    /// Runs a SELECT or PRINT that the PostgreSQL port has classified. Missing rows are an error.
    pub(crate) async fn subscribe(
        &self,
        access: &Access,
        statement: &ClassifiedStatement<'_>,
        session: &Session,
        warnings: Warnings,
    ) -> Result<Reply<Rows>, Failure> {
        self.accept(session).await?;
        self.log_stream.provide_log_stream(statement.text).await?;

        let granted =
            granted_pull_query(self.adhoc.service(), access, &statement.parsed.statement).await?;
        let access = granted.as_ref().unwrap_or(access);
        let rows = self
            .transient
            .start_without_gaps(access, statement, session, None, warnings.clone())
            .await?;
        self.warn_of_dialect(statement, &warnings);
        Ok(guarded(
            self.adhoc.relations(),
            &statement.parsed,
            Reader::PostgresClient,
            granted.is_some(),
            Reply::new(rows, warnings),
        ))
    }

    /// Runs one SELECT or PRINT in the dialect of the session, or else in that of the port.
    pub(crate) async fn select(
        &self,
        access: &Access,
        text: &str,
        session: &Session,
        options: &SelectOptions,
    ) -> Result<Reply<Rows>, Failure> {
        self.accept(session).await?;
        let piece = match split_script(text).as_deref() {
            Ok(&[only]) => only,
            _ => text,
        };

        let engine = self.engine.current();
        let dialect = options.dialect.unwrap_or(Dialect::Ksql);
        let router = Router::for_http(&engine, session, dialect);

        match router.route(piece) {
            Ok(Route::Postgres(PostgresStatement::Definition(ViewRequest {
                statement: definition::Statement::Subscribe(statement),
                ..
            }))) => {
                Box::pin(self.subscribe_over_http(access, &router, (text, statement), options))
                    .await
            }
            Ok(Route::Query(Dialect::Postgres, _)) => {
                let started = self
                    .select_in_postgres(access, text, session, options)
                    .await;
                started.map_err(|error| {
                    Failure::bad_request(message_of(&error, text)).in_statement(text)
                })
            }
            Ok(Route::Ksql(ksql) | Route::Query(Dialect::Ksql, ksql)) => {
                self.select_in_ksql(access, ksql, session, options).await
            }
            // ksqlDB's dialect says that this is the wrong endpoint.
            Ok(Route::Postgres(_)) => {
                self.select_in_ksql(access, KsqlText::new(piece), session, options)
                    .await
            }
            Err(error) => Err(script::failure(text, &error)),
        }
    }

    async fn subscribe_over_http(
        &self,
        access: &Access,
        router: &Router<'_>,
        (text, statement): (&str, definition::Subscribe),
        options: &SelectOptions,
    ) -> Result<Reply<Rows>, Failure> {
        let failed = |error| script::failure(text, &error);
        let request = Request {
            view: router.subscribed_relation(&statement).map_err(failed)?,
            statement,
            session: None,
            warnings: options.warnings.clone(),
        };

        let started = subscribe(&self.adhoc, &self.relation_readers, access, request).await;
        Ok(as_push_query(
            &self.selects,
            access,
            started.map_err(failed)?,
            options,
        ))
    }

    async fn select_in_postgres(
        &self,
        access: &Access,
        text: &str,
        session: &Session,
        options: &SelectOptions,
    ) -> query::Result<Reply<Rows>> {
        let purpose = if options.follows_writes {
            AdHocPurpose::RunAfterWrites(cell_form(options))
        } else {
            AdHocPurpose::Run(cell_form(options))
        };
        let start = start_adhoc(&self.adhoc, access, text, session, purpose);
        let reply = Box::pin(start).await?;
        let (columns, items) = reply.content;
        let rows = self
            .selects
            .forward_rows(access, schema_of(&columns), items);
        Ok(Reply::new(rows, reply.warnings).with_postgres_types(&columns))
    }

    /// Opens an ad-hoc query whose port plans it and pulls its rows itself. It blocks, so it must
    /// be called on the thread of `control`.
    pub(crate) fn open_adhoc(
        &self,
        access: Access,
        session: Arc<Session>,
        control: Arc<Control>,
    ) -> query::Result<Reply<Execution>> {
        let warnings = control.warnings.clone();
        let content = Execution::new(Arc::clone(&self.adhoc), access, session, control)?;
        Ok(Reply::new(content, warnings))
    }

    /// Plans a query of PostgreSQL's dialect with the streams and tables of `engine`.
    pub(crate) async fn check_adhoc(
        &self,
        access: &Access,
        statement: &str,
        session: &Session,
        engine: Arc<Engine>,
    ) -> query::Result<()> {
        let purpose = AdHocPurpose::Check(engine);
        let planned = start_adhoc(&self.adhoc, access, statement, session, purpose);
        Box::pin(planned).await.map(drop)
    }

    fn warn_of_dialect(&self, statement: &ClassifiedStatement<'_>, warnings: &Warnings) {
        if let Some(warning) = dialect_warning(&self.engine.current(), &statement.parsed.statement)
        {
            warnings.push(warning);
        }
    }

    /// Checks the settings of a request, and waits until the server can take it.
    async fn accept(&self, session: &Session) -> Result<(), Failure> {
        self.session_review.review_session(session)?;
        self.commands.ready().await
    }
}

/// Returns the message for a query that PostgreSQL's dialect refuses, with its advice in further lines.
pub(crate) fn message_of(error: &query::Error, statement: &str) -> String {
    let message = with_hint(error);
    if error.code() != SqlState::SYNTAX_ERROR || parse_ksql(statement).is_none() {
        return message;
    }

    format!(
        "{message}\nksqlDB's dialect has this syntax. To use it, SET '{DIALECT_SETTING}'='ksql'."
    )
}

fn cell_form(options: &SelectOptions) -> CellForm {
    if options.wants_text {
        CellForm::Text
    } else {
        CellForm::Json
    }
}

fn unsets_dialect(piece: &KsqlText<'_>, engine: &Engine, session: &Session) -> bool {
    piece.parse(engine, session).is_ok_and(
        |it| matches!(&it.statement, Statement::UnsetProperty(name) if name == DIALECT_SETTING),
    )
}

/// Gives the result of a statement in PostgreSQL's dialect the form of the REST API.
fn response_of(completed: script::Completed) -> StatementResponse {
    let response = match completed.answer {
        Answer::Done(message) => Response::Done(message),
        Answer::Returned { columns, rows } => Response::Returned { columns, rows },
        Answer::Rows { columns, rows } => Response::Rows { columns, rows },
    };
    StatementResponse {
        risks: completed.warnings,
        ..StatementResponse::new(&completed.text, response)
    }
}
