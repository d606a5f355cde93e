//! `/admin/loggers`: the levels of the process's logs.

use super::{Api, ApiResult, ErrorResponse, bad_request, body, parameters};
use axum::{
    Json,
    body::Bytes,
    extract::{Path, RawQuery, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value, json};
use telemetry::LogLevel;
use web::{Need, Operation, Routes};

pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get("/admin/loggers", Need::Cluster(Operation::Describe), list)
        .get("/admin/loggers/{logger}", Need::Cluster(Operation::Describe), level)
        .put("/admin/loggers/{logger}", Need::Cluster(Operation::Alter), set_level)
}

fn shown(level: LogLevel) -> Value {
    json!({ "level": level.name(), "last_modified": null })
}

async fn list() -> Json<Value> {
    let levels = telemetry::log_levels().into_iter();
    Json(levels.map(|(name, level)| (name, shown(level))).collect::<Map<_, _>>().into())
}

fn unknown(name: &str) -> ErrorResponse {
    ErrorResponse(StatusCode::NOT_FOUND, format!("Logger {name} not found."))
}

async fn level(Path(name): Path<String>) -> ApiResult<Json<Value>> {
    telemetry::log_levels().get(&name).map(|level| Json(shown(*level))).ok_or_else(|| unknown(&name))
}

async fn set_level(
    State(api): State<Api>,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    bytes: Bytes,
) -> ApiResult<Response> {
    let request: Map<String, Value> = body(&headers, &bytes)?;
    let Some(level) = request.get("level").and_then(Value::as_str) else {
        return Err(bad_request("Desired 'level' parameter was not specified in request."));
    };
    let level = LogLevel::parse(&level.to_ascii_uppercase())
        .ok_or_else(|| ErrorResponse(StatusCode::NOT_FOUND, format!("invalid log level '{level}'.")))?;
    let is_for_all = parameters(query.as_deref(), "scope").any(|scope| scope.eq_ignore_ascii_case("cluster"));
    if is_for_all && api.connect.group_view().is_some() {
        // Other workers may have loggers that this one has not.
        api.connect.set_log_level(name, level.name().to_owned()).await?;
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    telemetry::alter_log_levels(&[(name.clone(), Some(level))], false).map_err(|_| unknown(&name))?;
    if is_for_all {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Ok(Json(json!([name])).into_response())
}
