//! The routes of `mainstem sql plan`, `apply` and `export`.
use super::{RestResult, body, load::in_session};
use crate::{
    deployment::{HEADLESS, Report, Request, apply_file, plan_file},
    export::{self, Export},
    server::Server,
};
use axum::{Json, body::Bytes, http::HeaderMap};
use sql_runtime::request::failure::Failure;
use web::{Need, Operation, Routes};

pub(super) fn add_routes(routes: Routes<Server>) -> Routes<Server> {
    routes
        .post("/deployments/plan", Need::Login, plan)
        .post("/deployments/apply", Need::Login, apply)
        .post("/deployments/export", Need::Login, export)
}

async fn plan(mut server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Report>> {
    let request = accept(&mut server, body(&headers, &bytes)?).await?;
    in_session(&server, move |session| plan_file(session, &request)).await
}

async fn apply(mut server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Report>> {
    let request = accept(&mut server, body(&headers, &bytes)?).await?;

    // A headless service prunes only when somebody asks it to.
    if let Some(file) = server.components.commands.file.get() {
        server
            .access
            .require(vec![Operation::Alter.on_cluster()])
            .await?;
        if request.script != file.script || !request.variables.is_empty() {
            return Err(Failure::bad_request(
                "This server runs another file of statements. Restart all servers with this one.",
            ));
        }
    }
    in_session(&server, move |session| apply_file(session, &request)).await
}

async fn export(server: Server) -> RestResult<Json<Export>> {
    server.components.commands.ready().await?;
    in_session(&server, |session| export::export(&session.client)).await
}

async fn accept(server: &mut Server, mut request: Request) -> RestResult<Request> {
    let components = &server.components;
    components.commands.ready().await?;
    if components.queries.applications().is_none() {
        return Err(Failure::bad_request("A deployment needs a Kafka cluster."));
    }
    components
        .log_stream
        .provide_log_stream(&request.script)
        .await?;

    if components.commands.file.get().is_some() {
        HEADLESS.clone_into(&mut request.name);
    }
    server.access = server.access.for_file();
    Ok(request)
}
