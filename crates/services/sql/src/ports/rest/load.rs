//! The routes with which `mainstem load` and the console write a file to a table.
use super::{RestResult, check_type};
use crate::server::Server;
use axum::{Json, extract::Path, http::HeaderMap};
use futures_util::future::join;
use query::definition::Name;
use serde_json::Value;
use sql_catalog::engine::Session;
use sql_statements::statements::{
    load::{
        LoadResponse,
        upload::{Lines, Upload},
    },
    script,
    session::ViewSession,
};
use std::time::Duration;
use tokio::{sync::mpsc, time::timeout};
use web::{BodyError, BodyLines, Need, Routes};

pub(super) const PATH: &str = "/load";

const MAX_LINE_BYTES: usize = 2 * table::MAX_RECORD_BYTES;
const BATCH_BYTES: usize = 128 << 10;
/// A stalled client must not keep a thread and a temporary file.
const BATCH_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn add_routes(routes: Routes<Server>) -> Routes<Server> {
    routes
        .get("/load/{schema}/{table}", Need::Login, describe)
        .post(PATH, Need::Login, load)
}

async fn describe(
    server: Server,
    Path((schema, name)): Path<(String, String)>,
) -> RestResult<Json<Value>> {
    let name = Name {
        schema: Some(schema),
        name,
    };
    in_session(&server, move |session| session.describe_for_load(&name)).await
}

async fn load(
    server: Server,
    headers: HeaderMap,
    lines: BodyLines,
) -> RestResult<Json<LoadResponse>> {
    check_type(&headers)?;

    let (sender, batches) = mpsc::channel(1);
    let loading = in_session(&server, |session| session.load(Upload::new(batches)));
    join(loading, forward(lines, sender)).await.0
}

/// Reads the body to its end also after a refusal. A client that is still sending would otherwise
/// see a broken connection in place of the reason.
async fn forward(mut lines: BodyLines, sender: mpsc::Sender<Lines>) {
    loop {
        let batch = timeout(BATCH_TIMEOUT, next_batch(&mut lines))
            .await
            .unwrap_or(Err(BodyError::Timeout(BATCH_TIMEOUT)));
        let has_more = batch.as_ref().is_ok_and(|it| !it.is_empty());
        let _ = sender.send(batch).await;
        if !has_more {
            return;
        }
    }
}

async fn next_batch(lines: &mut BodyLines) -> Lines {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while bytes < BATCH_BYTES
        && let Some(line) = lines.next(MAX_LINE_BYTES).await?
    {
        bytes += size_of::<Vec<u8>>() + line.len();
        batch.push(line);
    }
    Ok(batch)
}

pub(super) async fn in_session<T: Send + 'static>(
    server: &Server,
    work: impl FnOnce(&mut ViewSession<'_>) -> query::Result<T> + Send + 'static,
) -> RestResult<Json<T>> {
    let entrance = &server.components.entrance;
    let session = Session::default();
    match script::in_session(&entrance.adhoc, &server.access, &session, work).await {
        Ok((response, _)) => Ok(Json(response)),
        Err(error) => Err(script::failure("", &error)),
    }
}
