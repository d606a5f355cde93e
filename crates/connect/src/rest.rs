//! Kafka Connect's REST API, so that its tools work with this worker.
//!
//! Responses and status codes are those of Apache Kafka Connect 4.3.1, with these differences:
//! - A request that is wrong gets 400, or 404 if it names something unknown, where Kafka Connect fails with 500.
//! - Passwords are shown as `[hidden]`. In a new configuration, `[hidden]` stands for the known password.
//! - `GET /metrics` has the worker's metrics for Prometheus.
//!
//! A page in a browser must not control a worker on the same machine. So `web` checks `Host` and `Origin`, and bodies must be
//! `application/json`, which browsers send to other sites only with permission.
//!
//! With a login, the rights on a connector are those on the group `connect-NAME`; see `rights`.
mod connectors;
mod group;
mod loggers;
mod plugins;
mod rights;
pub(crate) mod security;

use crate::{
    config_def::{Config, Settings},
    runtime::control::{Connect, Problem},
};

use axum::{
    Json,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    middleware,
    response::{IntoResponse, Response},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{net::SocketAddr, sync::Arc};
use tokio::net::TcpListener;
use web::{Denial, Need, Operation, Routes};

/// The release of Kafka whose API this is.
const KAFKA_VERSION: &str = "4.4.0";

/// What the handlers know.
#[derive(Clone, Debug)]
struct Api {
    connect: Connect,
    /// The worker's name in statuses.
    worker_id: Arc<str>,
}

/// An error as the API answers it.
#[derive(Debug)]
struct ErrorResponse(StatusCode, String);

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        (self.0, Json(json!({ "error_code": self.0.as_u16(), "message": self.1 }))).into_response()
    }
}

impl From<Problem> for ErrorResponse {
    fn from(problem: Problem) -> Self {
        let status = match problem {
            Problem::Invalid(_) => StatusCode::BAD_REQUEST,
            Problem::Unknown(_) => StatusCode::NOT_FOUND,
            Problem::Conflict(_) => StatusCode::CONFLICT,
            Problem::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self(status, problem.to_string())
    }
}

impl From<Denial> for ErrorResponse {
    fn from(denial: Denial) -> Self {
        Self(denial.status(), denial.to_string())
    }
}

fn bad_request(text: impl Into<String>) -> ErrorResponse {
    ErrorResponse(StatusCode::BAD_REQUEST, text.into())
}

type ApiResult<T> = Result<T, ErrorResponse>;

/// Serves the API until `stop` is ready.
pub async fn serve(
    connect: Connect,
    listener: TcpListener,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let address = listener.local_addr()?;
    let mut options = options(connect.config());
    options.security = connect.security().clone();
    let error_format = |status, text: &str| ErrorResponse(status, text.to_owned()).into_response();
    web::serve_routes(listener, options, router(connect, address), error_format, stop).await
}

fn options(config: &Config) -> web::ServerOptions {
    let mut options = web::ServerOptions::new("Connect");
    let listener =
        web::Listener::parse(&config.list("listeners").join(",")).ok().map(|(first, _)| first.host);
    let advertised = config.optional_string("rest.advertised.host.name").map(str::to_owned);
    options.allowed_hosts = advertised.into_iter().chain(listener).filter(|host| !host.is_empty()).collect();
    let origins = config.string("access.control.allow.origin").split(',').map(str::trim);
    options.allowed_origins = origins.filter(|origin| !origin.is_empty()).map(str::to_owned).collect();
    config.string("access.control.allow.methods").clone_into(&mut options.allowed_methods);
    options
}

/// Returns every route of the API, with what a caller needs for it.
pub fn route_table() -> Vec<web::Route> {
    routes(true).table().to_vec()
}

fn routes(has_admin: bool) -> Routes<Api> {
    let routes = Routes::with_trailing_slashes()
        .get("/", Need::Login, root)
        .get("/health", Need::Nothing, health)
        .get("/metrics", Need::Cluster(Operation::Describe), metrics);
    let routes = plugins::add_routes(group::add_routes(connectors::add_routes(routes)));
    if has_admin { loggers::add_routes(routes) } else { routes }
}

fn router(connect: Connect, address: SocketAddr) -> Routes {
    let config = connect.config();
    let host = config.optional_string("rest.advertised.host.name");
    let host = host.map_or_else(|| address.ip().to_string(), str::to_owned);
    let port = config.optional_int("rest.advertised.port").unwrap_or(address.port().into());
    // Only the empty value is accepted, which turns `/admin` off.
    let has_admin = !config.settings().contains_key("admin.listeners");
    let api = Api { worker_id: format!("{host}:{port}").into(), connect };
    routes(has_admin).map(|router| {
        router
            .fallback(unknown)
            .method_not_allowed_fallback(wrong_method)
            .layer(middleware::from_fn_with_state(api.clone(), group::forward_request))
            .with_state(api)
    })
}

async fn unknown() -> ErrorResponse {
    ErrorResponse(StatusCode::NOT_FOUND, "HTTP 404 Not Found".to_owned())
}

async fn wrong_method() -> ErrorResponse {
    ErrorResponse(StatusCode::METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed".to_owned())
}

async fn root(State(api): State<Api>) -> Json<Value> {
    let cluster = api.connect.cluster_id().await;
    Json(
        json!({ "version": KAFKA_VERSION, "commit": env!("CARGO_PKG_VERSION"), "kafka_cluster_id": cluster }),
    )
}

async fn health(State(api): State<Api>) -> Response {
    if let Some(group_view) = api.connect.group_view().filter(|group_view| !group_view.is_ready) {
        let message = group_view.problem.unwrap_or_else(|| "Worker is still starting up.".to_owned());
        let starting = Json(json!({ "status": "starting", "message": message }));
        return (StatusCode::SERVICE_UNAVAILABLE, starting).into_response();
    }
    let message = "Worker has completed startup and is ready to handle requests.";
    Json(json!({ "status": "healthy", "message": message })).into_response()
}

async fn metrics(State(api): State<Api>) -> ApiResult<Response> {
    let text = api.connect.metrics().await? + &api.connect.security().metrics("connect");
    Ok(([(header::CONTENT_TYPE, telemetry::CONTENT_TYPE)], text).into_response())
}

/// Reads a JSON body.
fn body<T: DeserializeOwned>(headers: &HeaderMap, bytes: &Bytes) -> ApiResult<T> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    if !kind.eq_ignore_ascii_case("application/json") && !bytes.is_empty() {
        let text = "HTTP 415 Unsupported Media Type: send the header `Content-Type: application/json`";
        return Err(ErrorResponse(StatusCode::UNSUPPORTED_MEDIA_TYPE, text.to_owned()));
    }
    // Editors on Windows put a byte-order mark in front.
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    if text.trim_ascii().is_empty() {
        return Err(bad_request("The request has no body"));
    }
    serde_json::from_slice(text).map_err(|error| bad_request(format!("The body is not valid: {error}")))
}

/// Returns a connector's settings. Numbers and booleans become texts, as in Kafka Connect.
fn settings(values: serde_json::Map<String, Value>) -> ApiResult<Settings> {
    let text = |(key, value): (String, Value)| {
        let value = text(&key, value)?.ok_or_else(|| {
            bad_request(format!("Null value can not be supplied as the configuration value of {key}"))
        })?;
        Ok((key, value))
    };
    values.into_iter().map(text).collect()
}

/// Returns the text of a setting. `None` is a null.
fn text(key: &str, value: Value) -> ApiResult<Option<String>> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Number(_) | Value::Bool(_) => Ok(Some(value.to_string())),
        Value::Array(_) | Value::Object(_) => Err(bad_request(format!(
            "The value of {key} must be a text; write a list with commas between its items"
        ))),
    }
}

/// Returns the values of a query parameter.
fn parameters<'a>(query: Option<&'a str>, name: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs = query.unwrap_or_default().split('&');
    pairs.filter_map(move |pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn is_true(query: Option<&str>, name: &str) -> bool {
    parameters(query, name).any(|value| value.eq_ignore_ascii_case("true"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_texts() {
        let settings = |text: &str| settings(serde_json::from_str(text).unwrap());
        let expected =
            [("a", "1"), ("b", "true"), ("c", "x")].map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(settings(r#"{"a":1,"b":true,"c":"x"}"#).unwrap(), expected.into());
        assert!(settings(r#"{"a":null}"#).is_err() && settings(r#"{"a":["x"]}"#).is_err());
    }
}
