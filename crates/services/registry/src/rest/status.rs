//! The routes that describe the server itself.

use super::{Call, reply};
use crate::error::{ApiError, Result};
use axum::{
    http::header,
    response::{IntoResponse, Response},
};
use serde_json::json;

pub(super) async fn root(_: &Call) -> Result<Response> {
    reply(&json!({}))
}

/// The cause is only in the log, because this route needs no login.
pub(super) async fn ready(call: &Call) -> Result<Response> {
    if call.shared.settings.security().is_own_login_refused().await {
        return Err(ApiError::new(
            503,
            "The cluster refuses this server's login; its log says why",
        ));
    }

    match call.shared.problem() {
        Some(_) => Err(ApiError::new(
            503,
            "The topic of the schemas cannot be read; the server's log says why",
        )),
        None => reply(&json!({})),
    }
}

pub(super) async fn metrics(call: &Call) -> Result<Response> {
    Ok((
        [(
            header::CONTENT_TYPE,
            "text/plain; version=0.0.4; charset=utf-8",
        )],
        call.shared.metrics(),
    )
        .into_response())
}

pub(super) async fn id(call: &Call) -> Result<Response> {
    let clusters = json!({
        "kafka-cluster": call.shared.cluster.metadata().cluster_id,
        "schema-registry-cluster": call.shared.settings.group_id,
    });
    reply(&json!({ "scope": { "path": [], "clusters": clusters }, "id": "" }))
}

pub(super) async fn version(_: &Call) -> Result<Response> {
    reply(&json!({ "version": env!("CARGO_PKG_VERSION"), "commitId": "mainstem" }))
}

pub(super) async fn deployment(_: &Call) -> Result<Response> {
    reply(&json!({ "attributes": [] }))
}
