//! `/ws/query`: rows over a web socket, each in a message of its own. Before them comes a message
//! with the columns.
use super::{
    RestResult, Statements,
    messages::{self, Messages},
    rows, select_options,
};
use crate::server::Server;
use axum::{
    extract::{
        Query,
        ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code},
    },
    http::HeaderMap,
    response::Response,
};
use ksql::{entities::fields, reading::transient::SelectOptions, request::reply::Item};
use serde::Deserialize;
use sql_catalog::engine::Session;
use sql_runtime::request::failure::Failure;

/// Maximum length of the reason in a close frame (RFC 6455).
const MAX_REASON_BYTES: usize = 123;
/// Maximum size of a message from the client. Messages are dropped, and are outside the memory
/// budget for bodies.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

#[derive(Debug, Deserialize)]
pub(super) struct Parameters {
    /// The body that `/query` takes.
    request: String,
    /// Whether warnings are messages of their own.
    #[serde(default)]
    warnings: bool,
}

pub(super) async fn query(
    server: Server,
    Query(parameters): Query<Parameters>,
    headers: HeaderMap,
    upgrade: WebSocketUpgrade,
) -> RestResult<Response> {
    let request: Statements = serde_json::from_str(&parameters.request)
        .map_err(|error| Failure::bad_request(format!("Invalid JSON in the request: {error}")))?;
    let session = request.session();
    server.components.session_review.review_session(&session)?;

    let upgrade = upgrade
        .max_message_size(MAX_MESSAGE_BYTES)
        .max_frame_size(MAX_MESSAGE_BYTES);
    Ok(upgrade.on_upgrade(move |mut socket| async move {
        let (code, reason) = match send(
            &server,
            &request.ksql,
            &session,
            &select_options(&headers),
            parameters.warnings,
            &mut socket,
        )
        .await
        {
            Ok(()) => (close_code::NORMAL, "done".to_owned()),
            Err(failure) => (close_code::UNSUPPORTED, failure.message),
        };

        let end = reason.floor_char_boundary(MAX_REASON_BYTES);
        // The client may have gone.
        let _ = socket
            .send(Message::Close(Some(CloseFrame {
                code,
                reason: reason[..end].into(),
            })))
            .await;
    }))
}

/// Sends rows until there are no more, or nobody wants them.
async fn send(
    server: &Server,
    statement: &str,
    session: &Session,
    options: &SelectOptions,
    wants_warnings: bool,
    socket: &mut WebSocket,
) -> Result<(), Failure> {
    let reply = server
        .components
        .entrance
        .select(&server.access, statement, session, options)
        .await?;
    let mut messages = Messages::new(reply.warnings, wants_warnings);
    let mut rows = reply.content;

    let schema = rows.schema.take();
    let columns = schema
        .as_ref()
        .map(|schema| Message::text(fields(schema).to_string()));
    if let Some(columns) = columns
        && socket.send(columns).await.is_err()
    {
        return Ok(());
    }

    loop {
        let item = tokio::select! {
            item = messages.next(&mut rows) => item,
            message = socket.recv() => match message {
                None | Some(Err(_) | Ok(Message::Close(_))) => return Ok(()),
                // Clients have nothing to say.
                Some(Ok(_)) => continue,
            },
        };

        let message = match item {
            None => return Ok(()),
            Some(messages::Message::Item(Item::Line(line))) => line,
            Some(item) => rows::object(&item, schema.as_ref(), &reply.failure),
        };
        if socket.send(Message::text(message)).await.is_err() {
            return Ok(());
        }
    }
}
