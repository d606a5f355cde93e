//! Takes a request from a port, and hands it to whatever runs that kind of statement.
//!
//! The statements of a script are parsed one at a time by `commands`, because each can define
//! variables for the next.
use super::explanation::explanation;
use crate::{
    adhoc::{
        control::Control,
        execution::Execution,
        http_query::{AdHocPurpose, start_adhoc},
        queries::AdHocQueries,
    },
    commands::{executor::Executor, log::CommandLog, log_stream::LogStream},
    context::{catalog::SharedEngine, session_review::SessionReview},
    engine::{Engine, Session},
    reading::{
        selects::Selects,
        transient::{SelectOptions, TransientQueries},
    },
    request::{
        failure::{ExecutionError, Failure, FailureKind},
        reply::{Reply, Rows, StatementResponse},
        statement::{ClassifiedStatement, classify, is_adhoc_query, split_script},
    },
    rights::access::Access,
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
    pub adhoc: Arc<AdHocQueries>,
}

impl Entrance {
    /// Runs statements other than SELECT and PRINT in order. All are validated before the first one
    /// runs.
    pub(crate) async fn run_script(
        &self,
        access: &Access,
        script: &str,
        session: &mut Session,
    ) -> Result<Reply<Vec<StatementResponse>>, ExecutionError> {
        self.accept(session).await?;
        let pieces = split_script(script)?;
        self.log_stream.provide_log_stream(script).await?;

        let responses = self.executor.run_pieces(access, &pieces, session).await?;
        Ok(responses.into())
    }

    /// Runs one SELECT or PRINT of ksqlDB's dialect.
    pub(crate) async fn select(
        &self,
        access: &Access,
        text: &str,
        session: &Session,
        options: &SelectOptions,
    ) -> Result<Reply<Rows>, Failure> {
        self.accept(session).await?;
        let [piece] = split_script(text)?[..] else {
            return Err(Failure::bad_request("Expected exactly one statement"));
        };
        self.log_stream.provide_log_stream(piece).await?;

        let statement = classify(&self.engine.current(), piece, session)?;
        let rows = self
            .transient
            .start(access, &statement, session, options)
            .await?;
        Ok(rows.into())
    }

    /// Runs a SELECT or PRINT that its port has classified already. Missing rows are an error.
    pub(crate) async fn subscribe(
        &self,
        access: &Access,
        statement: &ClassifiedStatement<'_>,
        session: &Session,
    ) -> Result<Reply<Rows>, Failure> {
        self.accept(session).await?;
        self.log_stream.provide_log_stream(statement.text).await?;

        let rows = self
            .transient
            .start_without_gaps(access, statement, session, None)
            .await?;
        Ok(rows.into())
    }

    /// Like [`Self::select`], but runs a pull query that ksqlDB's dialect refuses in PostgreSQL's.
    pub(crate) async fn select_or_adhoc(
        &self,
        access: &Access,
        text: &str,
        session: &Session,
        options: &SelectOptions,
    ) -> Result<Reply<Rows>, Failure> {
        let refusal = match self.select(access, text, session, options).await {
            Err(refusal) if refusal.kind == FailureKind::BadStatement && is_adhoc_query(text) => {
                refusal
            }
            other => return other,
        };

        let start = start_adhoc(&self.adhoc, access, text, session, AdHocPurpose::Run);
        match Box::pin(start).await {
            Ok(Reply {
                content: (schema, items),
                warnings,
            }) => Ok(Reply {
                content: self.selects.forward_rows(access, schema, items),
                warnings,
            }),
            Err(error) => {
                let engine = self.engine.current();
                match explanation(&engine, text, session, &refusal.message, &error) {
                    Some(message) => Err(Failure { message, ..refusal }),
                    None => Err(refusal),
                }
            }
        }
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
        Ok(Reply { content, warnings })
    }

    /// Plans a query that the engine has refused with this message.
    ///
    /// If that fails, it returns a better message with its offset in bytes, if there is one.
    pub(crate) async fn check_adhoc(
        &self,
        access: &Access,
        statement: &str,
        session: &Session,
        engine: Arc<Engine>,
        refusal: &str,
    ) -> Result<(), Option<(String, usize)>> {
        let planned = Box::pin(start_adhoc(
            &self.adhoc,
            access,
            statement,
            session,
            AdHocPurpose::Check(Arc::clone(&engine)),
        ))
        .await;
        planned.map(drop).map_err(|error| {
            Some((
                explanation(&engine, statement, session, refusal, &error)?,
                error.offset().unwrap_or(0),
            ))
        })
    }

    /// Checks the settings of a request, and waits until the server can take it.
    async fn accept(&self, session: &Session) -> Result<(), Failure> {
        self.session_review.review_session(session)?;
        self.commands.ready().await
    }
}
