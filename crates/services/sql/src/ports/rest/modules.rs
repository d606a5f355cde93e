//! Adds, lists and removes WebAssembly modules. The routes check the caller's rights.
use crate::server::Server;
use axum::{Json, body::Bytes, extract::Path};
use ksql::state::KsqlEngine;
use serde_json::{Value, json};
use sql_runtime::request::failure::{Failure, FailureKind};
use std::sync::Arc;
use web::{Need, Operation, Routes};

pub(crate) fn add_routes(routes: Routes<Server>) -> Routes<Server> {
    routes
        .get("/modules", Need::Cluster(Operation::Describe), list)
        .put("/modules/{name}", Need::Cluster(Operation::Alter), add)
        .delete("/modules/{name}", Need::Cluster(Operation::Alter), remove)
}

fn library(server: &Server) -> Result<Arc<wasm::Library>, Failure> {
    server
        .components
        .engine
        .current()
        .ksql()
        .library()
        .cloned()
        .ok_or_else(|| Failure::bad_request("Modules need a Kafka cluster."))
}

async fn list(server: Server) -> Result<Json<Value>, Failure> {
    Ok(Json(json!(
        library(&server)?.list().map_err(|it| failure(&it))?
    )))
}

async fn add(
    server: Server,
    Path(name): Path<String>,
    bytes: Bytes,
) -> Result<Json<Value>, Failure> {
    let version = library(&server)?
        .add(&name, &bytes, server.access.caller.principal())
        .map_err(|it| failure(&it))?;
    server
        .access
        .caller
        .describe_change(format!("added the module {}", version.reference()));
    Ok(Json(json!([version])))
}

async fn remove(server: Server, Path(name): Path<String>) -> Result<Json<Value>, Failure> {
    server.components.commands.ready().await?;
    let removed = library(&server)?
        .remove(&name, &|version| {
            server.components.engine.current().ksql().user_of(version)
        })
        .map_err(|it| failure(&it))?;
    server
        .access
        .caller
        .describe_change(format!("removed the module {name}"));
    Ok(Json(json!(removed)))
}

fn failure(error: &wasm::Error) -> Failure {
    let kind = match error {
        wasm::Error::Invalid(_) => FailureKind::BadRequest,
        wasm::Error::NotFound(_) => FailureKind::NotFound,
        _ => FailureKind::ServerError,
    };
    Failure::new(kind, error.to_string())
}
