//! Kafka Connect's REST API, so that its tools work with this worker.
//!
//! Responses and status codes are those of Apache Kafka Connect 4.3.1, with these differences:
//! - A request that is wrong gets 400, or 404 if it names something unknown, where Kafka Connect
//!   fails with 500.
//! - Passwords are shown as `[hidden]`. In a new configuration, `[hidden]` stands for the known
//!   password.
//! - `GET /` also has `release_level`, which tells SQL what all workers of the group understand.
//! - `GET /upgrade` tells why the worker would refuse a new stored format.
//! - `POST /reassign` ends the wait for lost workers.
//! - `GET /metrics` has the worker's metrics for Prometheus.
//! - It can include the connectors of Apache Kafka's worker; see `java` and `installation`.
//!
//! A page in a browser must not control a worker on the same machine. So `web` checks `Host` and
//! `Origin`, and bodies must be `application/json`, which browsers send to other sites only with
//! permission.
//!
//! With a login, the rights on a connector are those on the group `connect-NAME`; see `rights`. A
//! connector then has an owner; see `owners`.
mod api;
mod changes;
mod connectors;
mod group;
mod iceberg;
mod installation;
mod java;
mod loggers;
mod modules;
mod owners;
mod plugins;
mod redaction;
mod rights;
mod tables;

use crate::{config_def::Config, control::Connect};
use api::{Api, ApiResult, Call, ErrorResponse, endpoint, wrong_method};
use axum::{
    Json,
    http::{StatusCode, header},
    middleware,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use std::net::SocketAddr;
use tokio::net::TcpListener;
use web::{Need, Operation, Routes};

/// The release of Kafka whose API this is.
const KAFKA_VERSION: &str = "4.4.0";

/// Serves the API until `stop` is ready.
pub async fn serve(
    connect: Connect,
    listener: TcpListener,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    serve_port(connect, listener.into(), stop).await
}

/// Like [`serve`], for a port with a socket for IPv4 and one for IPv6.
pub async fn serve_port(
    connect: Connect,
    listener: web::Acceptor,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let address = listener.local_addr()?;
    let mut options = options(connect.config());
    options.security = connect.security().clone();
    let error_format = |status, text: &str| ErrorResponse(status, text.to_owned()).into_response();
    web::serve_routes(
        listener,
        options,
        router(connect, address),
        error_format,
        stop,
    )
    .await
}

fn options(config: &Config) -> web::ServerOptions {
    let mut options = web::ServerOptions::new("Connect");
    options.uploads = Some(("/modules/", wasm::MAX_MODULE_BYTES));
    let listener = web::Listener::parse(&config.list("listeners").join(","))
        .ok()
        .map(|(first, _)| first.host);
    let advertised = config
        .optional_string("rest.advertised.host.name")
        .map(str::to_owned);
    options.allowed_hosts = advertised
        .into_iter()
        .chain(listener)
        .filter(|host| !host.is_empty())
        .collect();

    let origins = config
        .string("access.control.allow.origin")
        .split(',')
        .map(str::trim);
    options.allowed_origins = origins
        .filter(|origin| !origin.is_empty())
        .map(str::to_owned)
        .collect();
    config
        .string("access.control.allow.methods")
        .clone_into(&mut options.allowed_methods);
    options
}

/// Returns every route of the API, with what a caller needs for it.
pub fn route_table() -> Vec<web::Route> {
    routes(true).table().to_vec()
}

fn routes(has_admin: bool) -> Routes<Api> {
    let routes = Routes::with_trailing_slashes()
        .get("/", Need::Login, endpoint(root))
        .get("/health", Need::Nothing, endpoint(health))
        .get(
            "/metrics",
            Need::Cluster(Operation::Describe),
            endpoint(metrics),
        )
        .get(
            "/upgrade",
            Need::Cluster(Operation::Describe),
            endpoint(upgrade),
        );
    let routes = plugins::add_routes(group::add_routes(connectors::add_routes(routes)));
    let routes = iceberg::add_routes(modules::add_routes(routes));
    let routes = installation::add_routes(routes);
    if has_admin {
        loggers::add_routes(routes)
    } else {
        routes
    }
}

fn router(connect: Connect, address: SocketAddr) -> Routes {
    let config = connect.config();
    let host = config.optional_string("rest.advertised.host.name");
    let host = host.map_or_else(|| address.ip().to_string(), str::to_owned);
    let port = config
        .optional_int("rest.advertised.port")
        .unwrap_or(address.port().into());

    // Only the empty value is accepted, which turns `/admin` off.
    let has_admin = !config.settings().contains_key("admin.listeners");
    let api = Api {
        worker_id: format!("{host}:{port}").into(),
        is_on_loopback: address.ip().is_loopback(),
        connect,
    };
    routes(has_admin).map(|router| {
        router
            .fallback(unknown)
            .method_not_allowed_fallback(async || wrong_method())
            .layer(middleware::from_fn_with_state(
                api.clone(),
                group::forward_request,
            ))
            .with_state(api)
    })
}

async fn unknown() -> ErrorResponse {
    ErrorResponse(StatusCode::NOT_FOUND, "HTTP 404 Not Found".to_owned())
}

async fn root(Call { api, .. }: Call) -> Json<Value> {
    let cluster = api.connect.cluster_id().await;
    let level = api.connect.lowest_release_level();

    Json(json!({
        "version": KAFKA_VERSION,
        "commit": env!("CARGO_PKG_VERSION"),
        "kafka_cluster_id": cluster,
        "release_level": level,
    }))
}

async fn upgrade(Call { api, .. }: Call) -> Json<Value> {
    let checked = api.connect.check_new_format("a setting").await;
    Json(json!({ "refusal": checked.err().map(|it| it.cause.to_string()) }))
}

async fn health(Call { api, .. }: Call) -> Response {
    if let Some(group_view) = api
        .connect
        .group_view()
        .filter(|group_view| !group_view.is_ready)
    {
        let message = group_view
            .problem
            .unwrap_or_else(|| "Worker is still starting up.".to_owned());
        let starting = Json(json!({ "status": "starting", "message": message }));
        return (StatusCode::SERVICE_UNAVAILABLE, starting).into_response();
    }

    if api.connect.security().is_own_login_refused().await {
        let message = "The cluster refuses this worker's login; its log says why.";
        let unhealthy = Json(json!({ "status": "unhealthy", "message": message }));
        return (StatusCode::SERVICE_UNAVAILABLE, unhealthy).into_response();
    }

    let message = "Worker has completed startup and is ready to handle requests.";
    let mut health = json!({ "status": "healthy", "message": message });

    // A probe must not restart the built-in connectors because of Java.
    let java = &api.connect.shared.java;
    if java.is_used() {
        health["java"] = if java.is_up() { "up" } else { "down" }.into();
    }
    Json(health).into_response()
}

async fn metrics(Call { api, .. }: Call) -> ApiResult<Response> {
    let text = api.connect.metrics().await?
        + &api.connect.security().metrics("connect")
        + &wasm::metrics();
    Ok(([(header::CONTENT_TYPE, telemetry::CONTENT_TYPE)], text).into_response())
}
