//! A read-only REST catalog of the Iceberg tables that this worker's connectors keep in folders and
//! buckets.
//!
//! A caller sees a table if it may read all topics whose records are in it. The catalog vends no
//! credentials.

use super::api::{Api, ApiResult, Call, ErrorResponse, endpoint};
use crate::{
    config_def::Settings,
    plugins::lookup,
    runtime::{context::isolated, target_paths::TargetPaths},
};
use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use base::CollectOrdered;
use connect_api::tables::{ICEBERG_SINK, ServedTable};
use serde_json::{Value, json};
use web::{Need, Operation, Routes, percent_decode};

/// Stands between the levels of a namespace in a URL.
const SEPARATOR: char = '\u{1f}';

pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get("/iceberg/v1/config", Need::Login, endpoint(config))
        .get("/iceberg/v1/namespaces", Need::Login, endpoint(namespaces))
        .get(
            "/iceberg/v1/namespaces/{namespace}",
            Need::Login,
            endpoint(namespace),
        )
        .get(
            "/iceberg/v1/namespaces/{namespace}/tables",
            Need::Login,
            endpoint(tables),
        )
        .get(
            "/iceberg/v1/namespaces/{namespace}/tables/{table}",
            Need::Login,
            endpoint(table),
        )
}

/// An error as Iceberg's clients read it, with the name of its exception.
struct CatalogError(&'static str, ErrorResponse);

impl From<ErrorResponse> for CatalogError {
    fn from(error: ErrorResponse) -> Self {
        Self("RESTException", error)
    }
}

impl IntoResponse for CatalogError {
    fn into_response(self) -> Response {
        let Self(kind, ErrorResponse(status, message)) = self;
        (
            status,
            Json(json!({ "error": { "message": message, "type": kind, "code": status.as_u16() } })),
        )
            .into_response()
    }
}

type CatalogResult = Result<Json<Value>, CatalogError>;

async fn config(_: Call) -> Json<Value> {
    let paths = [
        "",
        "/{namespace}",
        "/{namespace}/tables",
        "/{namespace}/tables/{table}",
    ];
    Json(
        json!({ "defaults": {}, "overrides": {}, "endpoints": paths.map(|path| format!("GET /v1/{{prefix}}/namespaces{path}")) }),
    )
}

async fn namespaces(call: Call) -> CatalogResult {
    let parent = call
        .parameters("parent")
        .next()
        .map(percent_decode)
        .unwrap_or_default();
    let names = names_below(&call, &parent).await?;
    let children = names
        .iter()
        .filter_map(|name| Some(name.split_once('.')?.0))
        .collect_set();
    Ok(Json(
        json!({ "namespaces": Vec::from_iter(children.into_iter().map(|child| [levels(&parent), vec![child]].concat())) }),
    ))
}

async fn namespace(call: Call) -> CatalogResult {
    names_below(&call, &call.name).await?;
    Ok(Json(
        json!({ "namespace": levels(&call.name), "properties": {} }),
    ))
}

async fn tables(call: Call) -> CatalogResult {
    let names = names_below(&call, &call.name).await?;
    let identifiers = names
        .iter()
        .filter(|name| !name.contains('.'))
        .map(|name| json!({ "namespace": levels(&call.name), "name": name }));
    Ok(Json(json!({ "identifiers": Vec::from_iter(identifiers) })))
}

async fn table(call: Call) -> CatalogResult {
    let name = format!("{}.{}", levels(&call.name).join("."), call.task);
    let mut found = Box::pin(visible(&call, Some(&name))).await?;
    let table = found
        .pop()
        .ok_or_else(|| not_found("NoSuchTableException", &name))?;
    if found
        .iter()
        .any(|other| other.metadata["location"] != table.metadata["location"])
    {
        let text = format!("Several warehouses have a table {name}; give them different names");
        return Err(ErrorResponse(StatusCode::CONFLICT, text).into());
    }
    Ok(Json(
        json!({ "metadata-location": table.metadata_location, "metadata": table.metadata, "config": {} }),
    ))
}

fn levels(namespace: &str) -> Vec<&str> {
    namespace.split_terminator(SEPARATOR).collect()
}

fn not_found(kind: &'static str, name: &str) -> CatalogError {
    CatalogError(
        kind,
        ErrorResponse(
            StatusCode::NOT_FOUND,
            format!(
                "{name} does not exist, has no commit yet, or has topics that you may not read"
            ),
        ),
    )
}

/// Returns the rest of the name of each table below a namespace.
async fn names_below(call: &Call, namespace: &str) -> Result<Vec<String>, CatalogError> {
    let prefix: String = levels(namespace)
        .into_iter()
        .flat_map(|level| [level, "."])
        .collect();
    let tables = Box::pin(visible(call, None)).await?;
    let names = tables
        .iter()
        .filter_map(|table| table.name.strip_prefix(&prefix))
        .collect_set();

    if names.is_empty() && !prefix.is_empty() {
        return Err(not_found(
            "NoSuchNamespaceException",
            prefix.trim_end_matches('.'),
        ));
    }
    Ok(names.into_iter().map(str::to_owned).collect())
}

/// Returns the caller's tables, or those with one name. A warehouse that fails does not hide the
/// others.
async fn visible(call: &Call, only: Option<&str>) -> ApiResult<Vec<ServedTable>> {
    let connect = &call.api.connect;
    let mut configs: Vec<Settings> = connect
        .look(|herder| {
            herder
                .connectors()
                .map(|(_, connector)| connector.config.clone())
                .collect()
        })
        .await?;
    configs.retain(|config| {
        lookup::connector(connect.catalogue(), config)
            .is_ok_and(|plugin| plugin.connector.class == ICEBERG_SINK)
    });

    let mut tables = Vec::new();
    let mut has_failed = false;
    for config in configs {
        let shared = connect.shared.clone();
        let only = only.map(str::to_owned);
        let served = isolated(Box::pin(async move {
            let settings = shared.resolve(&config).await?;
            let mut settings = shared.with_kept_defaults(settings).await?;
            let paths = TargetPaths::find(&shared, &settings).await?;
            settings.extend(paths.overrides);
            let mut connector = shared.connector(&settings)?;
            connector.served_tables(only.as_deref()).await
        }));
        let served = served.await.inspect_err(
            |error| tracing::warn!(%error, "cannot read a warehouse of Iceberg tables"),
        );
        has_failed |= served.is_err();

        for table in served.unwrap_or_default() {
            let rights: Vec<_> = table
                .topics
                .iter()
                .map(|topic| Operation::Read.on_topic(topic))
                .collect();
            if !rights.is_empty() && !call.caller.has(&rights).await?.contains(&false) {
                tables.push(table);
            }
        }
    }

    if tables.is_empty() && has_failed {
        let text = "A warehouse cannot be read; the status of its connector says why";
        return Err(ErrorResponse(
            StatusCode::SERVICE_UNAVAILABLE,
            text.to_owned(),
        ));
    }
    Ok(tables)
}
