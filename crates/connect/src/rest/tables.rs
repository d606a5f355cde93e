//! `POST /connectors/NAME/tables`: a request for the task behind a source or a sink of SQL.

use super::{
    api::{ApiResult, Call, ErrorResponse, bad_request},
    rights::on_connector,
};
use crate::{
    catalogue::Kind,
    herder::{Target, TaskId},
};
use axum::{Json, http::StatusCode};
use connect_api::managed::{self, TableAction, TableRequest};
use serde::Deserialize;
use serde_json::{Value, json};
use web::Operation;

#[derive(Deserialize)]
struct Body {
    /// A random number. After the status 202, the caller sends the same body again.
    id: u64,
    request: TableRequest,
}

pub(super) async fn ask(call: Call) -> ApiResult<(StatusCode, Json<Value>)> {
    let Body { id, request } = call.body()?;
    let connector = call.api.connect.connector(&call.name).await;

    // Every reader of a source's tables may wait for them, and learns nothing else by that.
    let operator = [on_connector(Operation::AlterConfigs, &call.name)];
    let only_waits = request.action == TableAction::Flush
        && connector.as_ref().is_ok_and(|it| it.kind == Kind::Source);
    if !only_waits {
        call.caller.require(&operator).await?;
    }

    let is_operator = !only_waits || call.caller.has(&operator).await? == [true];

    let connector = connector?;
    if !connector.config.contains_key(managed::ID) {
        return Err(bad_request(
            "This connector is not that of a CREATE SOURCE or a CREATE SINK",
        ));
    }
    if connector.target != Target::Running {
        return Err(bad_request(format!(
            "The connector is paused or stopped; run `mainstem connect resume {}`",
            call.name
        )));
    }

    let task = TaskId {
        connector: call.name.clone(),
        task: 0,
    };
    let unavailable = |text: String| ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, text);
    let metrics = call
        .api
        .connect
        .shared
        .metrics
        .find(&task)
        .ok_or_else(|| unavailable("the task has not started".to_owned()))?;

    let id = format!("{id} {:?} {}", request.action, call.caller);
    let response = match metrics.requests.ask(id, request).await {
        Ok(None) => return Ok((StatusCode::ACCEPTED, Json(json!({})))),
        Ok(Some(_)) if !is_operator => json!({ "tables": [] }),
        Ok(Some(tables)) => json!({ "tables": tables }),
        Err(error) if error.is_retriable() => return Err(unavailable(error.to_string())),
        Err(error) => json!({ "error": error.to_string() }),
    };
    let shown = call
        .redacted(connector.kind, &connector.config, response)
        .await?;
    Ok((StatusCode::OK, Json(shown)))
}
