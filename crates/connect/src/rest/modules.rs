//! Adds, lists and removes the WebAssembly modules that transformations call. A SQL server has the
//! same routes.
use super::api::{Api, ApiResult, Call, ErrorResponse, bad_request, endpoint};
use axum::{Json, http::StatusCode};
use serde_json::{Value, json};
use web::{Need, Operation, Routes};

pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get(
            "/modules",
            Need::Cluster(Operation::Describe),
            endpoint(list),
        )
        .put(
            "/modules/{name}",
            Need::Cluster(Operation::Alter),
            endpoint(add),
        )
        .delete(
            "/modules/{name}",
            Need::Cluster(Operation::Alter),
            endpoint(remove),
        )
}

fn library(api: &Api) -> ApiResult<&wasm::Library> {
    api.connect
        .library
        .as_deref()
        .ok_or_else(|| bad_request("The worker's settings for its cluster are invalid"))
}

impl From<wasm::Error> for ErrorResponse {
    fn from(error: wasm::Error) -> Self {
        let status = match error {
            wasm::Error::Invalid(_) => StatusCode::BAD_REQUEST,
            wasm::Error::NotFound(_) => StatusCode::NOT_FOUND,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self(status, error.to_string())
    }
}

async fn list(Call { api, .. }: Call) -> ApiResult<Json<Value>> {
    Ok(Json(json!(library(&api)?.list()?)))
}

async fn add(
    Call {
        api,
        caller,
        name,
        bytes,
        ..
    }: Call,
) -> ApiResult<Json<Value>> {
    let version = library(&api)?.add(&name, &bytes, caller.principal())?;
    caller.describe_change(format!("added the module {}", version.reference()));
    Ok(Json(json!([version])))
}

async fn remove(
    Call {
        api, caller, name, ..
    }: Call,
) -> ApiResult<Json<Value>> {
    let connectors: Vec<_> = api
        .connect
        .look(|herder| {
            herder
                .connectors()
                .map(|(name, it)| (name.to_string(), it.config.clone()))
                .collect()
        })
        .await?;

    let removed = library(&api)?.remove(&name, &|version| {
        let reference = version.reference();
        let user = connectors
            .iter()
            .find(|(_, config)| config.values().any(|value| value.contains(&reference)));
        user.map(|(name, _)| format!("the connector {name}"))
    })?;
    caller.describe_change(format!("removed the module {name}"));
    Ok(Json(json!(removed)))
}
