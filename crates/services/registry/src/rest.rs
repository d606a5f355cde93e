//! The routes of Confluent's REST API, each with the right that it needs.
//!
//! Every path of the API also exists behind `/contexts/CONTEXT`, so a client selects a context with
//! its URL alone.

mod call;
mod change;
mod rights;
mod schemas;
mod scopes;
mod status;
mod subjects;
mod view;

use crate::{
    error::{ApiError, Result},
    server::Shared,
};
use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderValue, Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use call::Call;
use rights::at_gate;
use serde::Serialize;
use serde_json::json;
use std::{
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::timeout;
use web::{Need, Operation, Route, Routes};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const IN_CONTEXT: &str = "/contexts/{context}/";
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

type Reply<'a> = Pin<Box<dyn Future<Output = Result<Response>> + Send + 'a>>;
type Handler = for<'a> fn(&'a Call) -> Reply<'a>;

const DESCRIBE: Need = Need::ByName(|subject| at_gate(Operation::Describe, subject));
const WRITE: Need = Need::ByName(|subject| at_gate(Operation::Write, subject));
const DELETE: Need = Need::ByName(|subject| at_gate(Operation::Delete, subject));
const CONFIGURE: Need = Need::ByName(|subject| at_gate(Operation::AlterConfigs, subject));
const CONFIGURE_ALL: Need = Need::Cluster(Operation::AlterConfigs);
/// The handler leaves out or refuses what the caller may not see.
const LOGIN: Need = Need::Login;

macro_rules! api {
    ($routes:ident; $($method:ident $path:literal $need:ident $handler:path;)+) => {$(
        for path in [$path, concat!("/contexts/{context}", $path)] {
            $routes = add($routes, (Method::$method, path, $need), |call| Box::pin($handler(call)));
        }
    )+};
}

/// Returns all routes of the registry.
pub fn routes() -> Vec<Route> {
    table().table().to_vec()
}

pub(crate) fn table() -> Routes<Arc<Shared>> {
    let mut routes = Routes::with_trailing_slashes();
    api! { routes;
        GET "/schemas" LOGIN schemas::list;
        GET "/schemas/types" LOGIN schemas::types;
        GET "/schemas/ids/{id}" LOGIN schemas::by_id;
        GET "/schemas/ids/{id}/schema" LOGIN schemas::text_by_id;
        GET "/schemas/ids/{id}/subjects" LOGIN schemas::subjects;
        GET "/schemas/ids/{id}/versions" LOGIN schemas::versions;
        GET "/schemas/guids/{guid}" LOGIN schemas::by_guid;
        GET "/schemas/guids/{guid}/ids" LOGIN schemas::ids;
        GET "/subjects" LOGIN subjects::list;
        POST "/subjects/{subject}" DESCRIBE subjects::look_up;
        DELETE "/subjects/{subject}" DELETE subjects::delete;
        GET "/subjects/{subject}/metadata" DESCRIBE subjects::with_metadata;
        GET "/subjects/{subject}/versions" DESCRIBE subjects::versions;
        POST "/subjects/{subject}/versions" WRITE subjects::register;
        GET "/subjects/{subject}/versions/{version}" LOGIN subjects::version;
        DELETE "/subjects/{subject}/versions/{version}" DELETE subjects::delete_version;
        GET "/subjects/{subject}/versions/{version}/schema" LOGIN subjects::text;
        GET "/subjects/{subject}/versions/{version}/referencedby" DESCRIBE subjects::referrers;
        POST "/subjects/{subject}/versions/{version}/tags" WRITE subjects::edit_tags;
        POST "/compatibility/subjects/{subject}/versions" DESCRIBE subjects::test;
        POST "/compatibility/subjects/{subject}/versions/{version}" DESCRIBE subjects::test;
        GET "/config" LOGIN scopes::config;
        PUT "/config" CONFIGURE_ALL scopes::update_config;
        DELETE "/config" CONFIGURE_ALL scopes::delete_config;
        GET "/config/{subject}" LOGIN scopes::config;
        PUT "/config/{subject}" CONFIGURE scopes::update_config;
        DELETE "/config/{subject}" CONFIGURE scopes::delete_config;
        GET "/mode" LOGIN scopes::mode;
        PUT "/mode" CONFIGURE_ALL scopes::set_mode;
        DELETE "/mode" CONFIGURE_ALL scopes::delete_mode;
        GET "/mode/{subject}" LOGIN scopes::mode;
        PUT "/mode/{subject}" CONFIGURE scopes::set_mode;
        DELETE "/mode/{subject}" CONFIGURE scopes::delete_mode;
        GET "/contexts" LOGIN scopes::contexts;
        GET "/associations/subjects/{subject}" DESCRIBE scopes::associations;
        GET "/associations/resources/{resource}" LOGIN scopes::associations;
        GET "/associations/resources/{resource}/{name}" LOGIN scopes::associations;
        GET "/v1/metadata/id" LOGIN status::id;
        GET "/v1/metadata/version" LOGIN status::version;
        GET "/v1/metadata/deployment" LOGIN status::deployment;
    }

    let others: [(_, Handler); 6] = [
        ((Method::GET, "/", LOGIN), |call| {
            Box::pin(status::root(call))
        }),
        ((Method::POST, "/", LOGIN), |call| {
            Box::pin(status::root(call))
        }),
        (
            (Method::DELETE, "/contexts/{context}", CONFIGURE_ALL),
            |call| Box::pin(scopes::delete_context(call)),
        ),
        ((Method::GET, "/livez", Need::Nothing), |call| {
            Box::pin(status::root(call))
        }),
        ((Method::GET, "/readyz", Need::Nothing), |call| {
            Box::pin(status::ready(call))
        }),
        (
            (Method::GET, "/metrics", Need::Cluster(Operation::Describe)),
            |call| Box::pin(status::metrics(call)),
        ),
    ];
    others.into_iter().fold(routes, |routes, (route, handler)| {
        add(routes, route, handler)
    })
}

/// All routes share one type of handler, so that the framework's code is compiled once.
fn add(
    routes: Routes<Arc<Shared>>,
    (method, path, need): (Method, &'static str, Need),
    handler: Handler,
) -> Routes<Arc<Shared>> {
    // `Need::ByName` would get the context. Each handler checks the rights on its subject too,
    // behind aliases.
    let need = if path.starts_with(IN_CONTEXT) && matches!(need, Need::ByName(_)) {
        LOGIN
    } else {
        need
    };
    let handler = move |State(shared): State<Arc<Shared>>, request: Request| {
        respond(shared, request, path, handler)
    };
    match method {
        Method::POST => routes.post(path, need, handler),
        Method::PUT => routes.put(path, need, handler),
        Method::DELETE => routes.delete(path, need, handler),
        _ => routes.get(path, need, handler),
    }
}

async fn respond(
    shared: Arc<Shared>,
    request: Request,
    pattern: &'static str,
    handler: Handler,
) -> Response {
    let media_type = media_type(&request);
    let started = Instant::now();
    let result = match Call::new(Arc::clone(&shared), request, pattern).await {
        Ok(call) => answer(call, handler).await,
        Err(error) => Err(error),
    };
    let mut response = result.unwrap_or_else(|error| failure(&error));
    shared
        .requests
        .count(response.status().as_u16(), started.elapsed());

    if response.status() != StatusCode::NO_CONTENT {
        response
            .headers_mut()
            .entry(header::CONTENT_TYPE)
            .or_insert(HeaderValue::from_static(media_type));
    }
    response
}

/// A client can be faster than the replay. So a follower reads to the end of the topic before it
/// uses what can change, and before it finds nothing.
async fn answer(mut call: Call, handler: Handler) -> Result<Response> {
    if matches!(call.parts.uri.path(), "/livez" | "/readyz" | "/metrics") {
        return handler(&call).await;
    }
    if !call.state.is_loaded {
        call.state = call.shared.catch_up(false).await?;
    } else if call.needs_latest() && !call.is_leader() && call.shared.problem().is_none() {
        // If the cluster is slow or away, what is known is still served.
        let _ = timeout(CATCH_UP_TIMEOUT, call.shared.catch_up(false)).await;
        call.state = call.shared.state();
    }

    match handler(&call).await {
        Err(error)
            if (error.status() == 404 || error.is_missing_reference)
                && call.is_read()
                && !call.is_leader() =>
        {
            call.state = call.shared.catch_up(false).await?;
            handler(&call).await
        }
        result => result,
    }
}

/// Returns the first type of JSON that the client accepts.
fn media_type(request: &Request) -> &'static str {
    let accepted = request
        .headers()
        .get(header::ACCEPT)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let known = [
        MEDIA_TYPE,
        "application/vnd.schemaregistry+json",
        "application/json",
    ];
    known
        .into_iter()
        .find(|known| accepted.contains(known))
        .unwrap_or(MEDIA_TYPE)
}

pub(crate) fn finish(router: Router<Arc<Shared>>, shared: Arc<Shared>) -> Router {
    let unknown = |method: Method, uri: Uri| async move {
        let feature =
            uri.path()
                .split('/')
                .find_map(|segment| match segment.split(':').next()? {
                    "associations" => Some("changing associations"),
                    "dek-registry" => Some("the keys of encrypted fields"),
                    "exporters" => Some("exporters"),
                    "catalog" => Some("the catalog"),
                    _ => None,
                });

        let reason = feature.map_or_else(
            || format!("there is no route {method} {}", uri.path()),
            |feature| format!("this registry does not support {feature}"),
        );
        refusal(
            StatusCode::NOT_FOUND,
            &format!("HTTP 404 Not Found: {reason}"),
        )
    };

    let not_allowed = || async {
        refusal(
            StatusCode::METHOD_NOT_ALLOWED,
            "HTTP 405 Method Not Allowed",
        )
    };
    router
        .fallback(unknown)
        .method_not_allowed_fallback(not_allowed)
        .with_state(shared)
}

/// Renders what is refused before a handler runs.
pub(crate) fn refusal(status: StatusCode, message: &str) -> Response {
    let code = match status {
        StatusCode::FORBIDDEN => 40301,
        status => status.as_u16().into(),
    };
    (
        [(header::CONTENT_TYPE, MEDIA_TYPE)],
        failure(&ApiError::new(code, message)),
    )
        .into_response()
}

fn failure(error: &ApiError) -> Response {
    let mut response =
        text(json!({ "error_code": error.code, "message": error.message }).to_string());
    *response.status_mut() =
        StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response
}

/// Returns a response without a content type.
fn text(body: String) -> Response {
    Response::new(body.into())
}

fn reply(body: &impl Serialize) -> Result<Response> {
    // Most schemas fit, so the buffer does not grow.
    let mut json = Vec::with_capacity(2 << 10);
    serde_json::to_writer(&mut json, body)
        .map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(Response::new(json.into()))
}
