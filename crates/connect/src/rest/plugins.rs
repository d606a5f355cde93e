//! `/connector-plugins`: what the worker has, and checks of configurations.

use super::{Api, ApiResult, ErrorResponse, bad_request, body, parameters, rights::on_connector, settings};
use crate::{
    catalogue::Kind,
    config_def::{ConfigInfos, Settings},
    runtime::settings::{Defaults, connector},
};
use axum::{
    Json,
    body::Bytes,
    extract::{Path, RawQuery, State},
    http::{HeaderMap, StatusCode},
};
use serde_json::{Value, json};
use web::{Caller, Need, Operation, Routes};

/// A validation and a preview run the connector, with the worker's files and secrets.
pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get("/connector-plugins", Need::Login, list)
        .get("/connector-plugins/{plugin}/config", Need::Login, definition)
        .put("/connector-plugins/{plugin}/config/validate", Need::Cluster(Operation::Alter), validate)
        .put("/connector-plugins/{plugin}/config/preview", Need::Cluster(Operation::Alter), preview)
}

async fn list(State(api): State<Api>, RawQuery(query): RawQuery) -> Json<Value> {
    let all = parameters(query.as_deref(), "connectorsOnly").any(|value| value.eq_ignore_ascii_case("false"));
    let mut plugins = api.connect.catalogue().list();
    plugins.retain(|plugin| all || matches!(plugin.kind, Kind::Source | Kind::Sink));
    Json(json!(plugins))
}

async fn definition(State(api): State<Api>, Path(name): Path<String>) -> ApiResult<Json<Value>> {
    let catalogue = api.connect.catalogue();
    let definition = match catalogue.connector(&name) {
        Ok(plugin) => {
            let common = connector(plugin.kind(), &Defaults::default());
            plugin.connector.definition.clone().merge(common)
        }
        Err(_) => {
            let unknown = || ErrorResponse(StatusCode::NOT_FOUND, format!("Unknown plugin {name}."));
            catalogue.definition(&name).ok_or_else(unknown)?.clone()
        }
    };
    Ok(Json(definition.keys().iter().map(|key| json!(key.info())).collect()))
}

async fn validate(
    State(api): State<Api>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> ApiResult<Json<ConfigInfos>> {
    Ok(Json(api.connect.validate(&requested(&api, &caller, &name, &headers, &bytes).await?).await?))
}

/// Reads a configuration, whose class must be that of the path.
async fn requested(
    api: &Api,
    caller: &Caller,
    name: &str,
    headers: &HeaderMap,
    bytes: &Bytes,
) -> ApiResult<Settings> {
    let settings = settings(body(headers, bytes)?)?;
    // `[hidden]` stands for the passwords of the connector with this name.
    if let Some(connector) = settings.get("name") {
        caller.require(&[on_connector(Operation::AlterConfigs, connector.trim())]).await?;
    }
    let catalogue = api.connect.catalogue();
    if let Some(class) = settings.get("connector.class") {
        let find = |name: &str| catalogue.connector(name.trim()).map(|plugin| &plugin.connector.class);
        if let (Ok(included), Ok(requested)) = (find(class), find(name))
            && included != requested
        {
            return Err(bad_request(format!(
                "Included connector type {class} does not match request type {name}"
            )));
        }
    }
    Ok(settings)
}

/// The maximum number of records in a preview.
const MAX_PREVIEW_RECORDS: usize = 1000;

/// Returns the first records that the connector would move, `count` of them or ten, with warnings. Kafka Connect does not have this.
async fn preview(
    State(api): State<Api>,
    caller: Caller,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    bytes: Bytes,
) -> ApiResult<Json<Value>> {
    let settings = requested(&api, &caller, &name, &headers, &bytes).await?;
    let count = parameters(query.as_deref(), "count").next().map_or(Ok(10), str::parse::<usize>);
    let count = count.map_err(|_| bad_request("`count` must be a number"))?;
    Ok(Json(json!(api.connect.preview(&settings, count.min(MAX_PREVIEW_RECORDS)).await?)))
}
