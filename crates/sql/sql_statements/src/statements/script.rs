//! Runs a statement of PostgreSQL's dialect for an HTTP client, as a transaction of its own.
use super::{
    request::{Answer, PostgresStatement},
    scope::Client,
    session::ViewSession,
};
use crate::adhoc::{
    control::Control,
    runner::{QueryRunner, spawn_limited},
};
use postgres_wire::{DATABASE, SessionState, WriteRequest, WriteVerb, codes, internal_error};
use query::{Error, Result, SqlState, Zone};
use sql_catalog::engine::Session;
use sql_runtime::{
    request::{
        failure::{Failure, FailureKind},
        reply::with_hint,
    },
    rights::access::Access,
};
use std::{cell::RefCell, sync::Arc};
use tokio::sync::mpsc;

/// A statement that has run, and was committed.
pub struct Completed {
    /// With the values of the session's variables.
    pub text: String,
    pub answer: Answer,
    pub warnings: Vec<String>,
}

pub async fn run(
    runner: &Arc<QueryRunner>,
    access: &Access,
    session: &Session,
    statement: PostgresStatement,
) -> Result<Completed> {
    let text = match &statement {
        PostgresStatement::Definition(request) => request.text.clone(),
        PostgresStatement::Write { text, .. } => text.clone(),
    };

    let length = text.len();
    let work = move |views: &mut ViewSession<'_>| {
        views.client.control.reserve_for_text(length)?;
        match &statement {
            PostgresStatement::Definition(request) => views
                .run(request)
                .and_then(|response| views.commit().map(|()| response)),
            PostgresStatement::Write { verb, text } => write(views, *verb, text),
        }
    };
    let (answer, control) = in_session(runner, access, session, work).await?;
    if !control.temporary_views.lock().is_empty() {
        return Err(Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "a temporary view needs a session of the PostgreSQL port",
        ));
    }
    Ok(Completed {
        text,
        answer,
        warnings: std::iter::from_fn(|| control.warnings.pop()).collect(),
    })
}

/// Does some work on a thread and in a session of its own, which end if the client leaves.
pub async fn in_session<T: Send + 'static>(
    runner: &Arc<QueryRunner>,
    access: &Access,
    session: &Session,
    work: impl FnOnce(&mut ViewSession<'_>) -> Result<T> + Send + 'static,
) -> Result<(T, Arc<Control>)> {
    let (sender, mut outcomes) = mpsc::channel(1);
    let watched = sender.downgrade();
    let control = Control::new(
        runner.limits(),
        Box::new(move || watched.upgrade().is_none_or(|it| it.is_closed())),
    );

    let user = access.user_name();
    let state = SessionState::new(user.as_deref().unwrap_or(DATABASE), DATABASE, 0, 0);
    let client = Client::new(
        runner,
        access.clone(),
        Arc::new(session.clone()),
        Arc::clone(&control),
        Arc::new(state),
    );

    spawn_limited(runner, &control, move || {
        let mut views = ViewSession {
            client,
            edits: &mut Vec::new(),
        };
        let outcome = work(&mut views);
        views.client.control.release_memory();

        // It fails only if the client has left.
        let _ = sender.try_send(outcome);
    })?;

    let outcome = outcomes.recv().await.ok_or_else(internal_error)??;
    Ok((outcome, control))
}

/// Returns the rows of RETURNING, or else the command tag.
fn write(session: &ViewSession<'_>, verb: WriteVerb, text: &str) -> Result<Answer> {
    let returned = RefCell::new(None);
    let request = WriteRequest {
        text,
        types: &[],
        parameters: &|| Box::new(std::iter::once(Ok(Vec::new()))),
        check_columns: &|columns| {
            returned.replace(Some(columns.to_vec()));
            Ok(())
        },
        transaction_start_micros: None,
    };
    let result = session.write(&request, 0)?;

    session.client.control.warn_of_skipped_records();

    let Some(columns) = returned.take() else {
        return Ok(Answer::Done(verb.tag(result.count)));
    };
    let zone = Zone::utc();
    let mut rows = Vec::new();
    for row in result.rows {
        let cells = row.iter().zip(&columns);
        rows.push(
            cells
                .map(|(value, column)| {
                    (!value.is_null()).then(|| value.to_text(column.kind, &zone))
                })
                .collect(),
        );
    }
    Ok(Answer::Returned {
        columns: columns.into_iter().map(|it| it.name).collect(),
        rows,
    })
}

pub fn failure(statement: &str, error: &Error) -> Failure {
    let kind = match error.code() {
        codes::SYSTEM_ERROR | codes::INTERNAL_ERROR | codes::CANNOT_CONNECT_NOW => {
            FailureKind::ServerError
        }
        _ => FailureKind::BadStatement,
    };
    Failure::new(kind, with_hint(error)).in_statement(statement)
}
