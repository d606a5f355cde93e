//! Runs a statement about schemas or views for an HTTP client, as a transaction of its own.
use super::{routing::ViewRequest, scope::Client, session::ViewSession};
use crate::{
    adhoc::{
        control::Control,
        http_query::{spawn_limited, thread_failed, with_hint},
        queries::AdHocQueries,
    },
    commands::executor::Executor,
    engine::Session,
    request::{
        failure::{Failure, FailureKind},
        reply::StatementResponse,
    },
    rights::access::Access,
};
use postgres_wire::{DATABASE, SessionState, codes};
use query::{Error, Result, SqlState};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Returns `None` if the statement is ksqlDB's after all.
pub(crate) async fn run(
    adhoc: &Arc<AdHocQueries>,
    executor: &Arc<Executor>,
    access: &Access,
    session: &Session,
    request: ViewRequest,
) -> Result<Option<StatementResponse>> {
    let (sender, mut outcomes) = mpsc::channel(1);
    let watched = sender.downgrade();
    let control = Control::new(
        &adhoc.limits,
        Box::new(move || watched.upgrade().is_none_or(|it| it.is_closed())),
    );

    let user = access.user_name();
    let state = SessionState::new(user.as_deref().unwrap_or(DATABASE), DATABASE, 0, 0);
    let client = Client {
        adhoc: Arc::clone(adhoc),
        access: access.clone(),
        session: Arc::new(session.clone()),
        control: Arc::clone(&control),
        state: Arc::new(state),
    };
    let executor = Arc::clone(executor);
    let text = request.text.clone();

    spawn_limited(adhoc, &control, move || {
        let mut views = ViewSession {
            client,
            executor: &executor,
            edits: &mut Vec::new(),
        };
        let outcome = views
            .run(&request)
            .and_then(|response| views.commit().map(|()| response));
        // It fails only if the client has left.
        let _ = sender.try_send(outcome);
    })?;

    let response = outcomes.recv().await.ok_or_else(thread_failed)??;
    if !control.temporary_views.lock().is_empty() {
        return Err(Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "a temporary view needs a session of the PostgreSQL port",
        ));
    }
    Ok(response.map(|response| StatementResponse {
        risks: std::iter::from_fn(|| control.warnings.pop()).collect(),
        ..StatementResponse::new(&text, response)
    }))
}

pub(crate) fn failure(statement: &str, error: &Error) -> Failure {
    let kind = match error.code() {
        codes::SYSTEM_ERROR | codes::CANNOT_CONNECT_NOW => FailureKind::ServerError,
        _ => FailureKind::BadStatement,
    };
    Failure::new(kind, with_hint(error)).in_statement(statement)
}
