//! `/admin/loggers`: the levels of the process's logs.

use super::api::{Api, ApiResult, Call, ErrorResponse, bad_request, endpoint};
use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value, json};
use telemetry::LogLevel;
use web::{Need, Operation, Routes};

pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get(
            "/admin/loggers",
            Need::Cluster(Operation::Describe),
            endpoint(list),
        )
        .get(
            "/admin/loggers/{logger}",
            Need::Cluster(Operation::Describe),
            endpoint(level),
        )
        .put(
            "/admin/loggers/{logger}",
            Need::Cluster(Operation::Alter),
            endpoint(set_level),
        )
}

fn shown(level: LogLevel) -> Value {
    json!({ "level": level.name(), "last_modified": null })
}

async fn list(_: Call) -> Json<Value> {
    let levels = telemetry::log_levels().into_iter();
    Json(
        levels
            .map(|(name, level)| (name, shown(level)))
            .collect::<Map<_, _>>()
            .into(),
    )
}

fn unknown(name: &str) -> ErrorResponse {
    ErrorResponse(StatusCode::NOT_FOUND, format!("Logger {name} not found."))
}

async fn level(Call { name, .. }: Call) -> ApiResult<Json<Value>> {
    telemetry::log_levels()
        .get(&name)
        .map(|level| Json(shown(*level)))
        .ok_or_else(|| unknown(&name))
}

async fn set_level(call: Call) -> ApiResult<Response> {
    let request: Map<String, Value> = call.body()?;
    let Some(level) = request.get("level").and_then(Value::as_str) else {
        return Err(bad_request(
            "Desired 'level' parameter was not specified in request.",
        ));
    };

    let level = LogLevel::parse(&level.to_ascii_uppercase()).ok_or_else(|| {
        ErrorResponse(
            StatusCode::NOT_FOUND,
            format!("invalid log level '{level}'."),
        )
    })?;
    let is_for_all = call.has_parameter("scope", "cluster");

    if is_for_all && let Some(group) = &call.api.connect.group {
        // Other workers may have loggers that this one has not.
        group
            .set_log_level(call.name, level.name().to_owned())
            .await?;
        return Ok(StatusCode::NO_CONTENT.into_response());
    }

    telemetry::alter_log_levels(&[(call.name.clone(), Some(level))], false)
        .map_err(|_| unknown(&call.name))?;
    if is_for_all {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Ok(Json(json!([call.name])).into_response())
}
