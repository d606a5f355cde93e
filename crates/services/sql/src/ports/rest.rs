//! ksqlDB's REST API, so that its clients work with this server.
//!
//! Responses and status codes are those of ksqlDB 0.29, with these differences:
//! - `/query-stream` and `/inserts-stream` also work over HTTP/1.1.
//! - A client that follows a busy query too slowly gets an error that says so, and holds up nobody.
//!
//! The crate `web` serves the port. It checks logins, limits connections and bodies, and refuses
//! requests from pages of other sites.
mod access;
mod deployments;
mod load;
mod memory;
mod messages;
mod modules;
mod page;
mod rows;
mod socket;
mod source_health;
mod webhooks;

use crate::server::Server;
use axum::{
    Json,
    body::{Body, Bytes},
    extract::{FromRequestParts, Path, Request},
    http::{HeaderMap, StatusCode, Uri, Version, header, request::Parts},
    middleware::{self, Next},
    response::{IntoResponse, Response},
};
use ksql::{
    commands::response_to,
    entities::render,
    persistent::{
        peers::PAGES_ROUTE,
        status::{QUERIES_PATH, STATUS_PATH},
    },
    reading::transient::SelectOptions,
    rights::checks::{require_insert, require_status, require_stores},
};
use rows::Form;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};
use sql_catalog::engine::{Session, TERMINATE_CLUSTER, check_name, to_text};
use sql_runtime::{
    request::{
        dialect::Dialect,
        failure::{Failure, FailureKind},
        reply::{catch_panic, with_hint},
    },
    rights::credentials::PeerCredentials,
};
use sql_statements::statements::directory::{Detail, Directory};
use tokio::{net::TcpListener, sync::mpsc};
use web::{BodyLines, Need, Operation, Routes};

const JSON: &str = "application/json";
const KSQL_JSON: &str = "application/vnd.ksql.v1+json";
const DELIMITED: &str = "application/vnd.ksqlapi.delimited.v1";

/// Maximum size of a request. Scripts of thousands of statements fit.
const MAX_BODY_BYTES: usize = 16 << 20;
/// Maximum length of a line of `/inserts-stream`.
const MAX_ROW_BYTES: usize = 1 << 20;
/// Their handlers read a body of any length line by line.
const STREAMING_PATHS: [&str; 2] = ["/inserts-stream", load::PATH];
/// Acknowledgements that wait for a client.
const MAX_PENDING_ACKS: usize = 100;

pub(crate) type RestResult<T> = Result<T, Failure>;

/// Serves the interface until `stop` is ready. Then the persistent queries commit, and leave their
/// work to other servers.
pub async fn serve(
    server: Server,
    listener: TcpListener,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    serve_port(server, listener.into(), stop).await
}

/// Like [`serve`], for a port with a socket for IPv4 and one for IPv6.
pub async fn serve_port(
    server: Server,
    listener: web::Acceptor,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let mut options = options(&server);
    options.security = server
        .components
        .environment
        .open_security()
        .map_err(std::io::Error::other)?;
    let queries = server.clone();
    let stop = async move {
        stop.await;
        // Push queries never end by themselves, so the connections would stay open.
        queries.close_all();
    };
    let served = web::serve_routes(listener, options, router(server.clone()), refusal, stop).await;
    server.stop_queries().await;
    served
}

fn options(server: &Server) -> web::ServerOptions {
    let setting = |name| server.components.engine.setting(name).unwrap_or_default();
    let mut options = web::ServerOptions::new("SQL");
    options.max_body_bytes = MAX_BODY_BYTES;
    options.streaming_paths = STREAMING_PATHS.to_vec();

    // Whoever has bound the listener reports an invalid address.
    for name in ["listeners", "ksql.advertised.listener"] {
        let listener = web::Listener::parse(&setting(name)).ok();
        options.allowed_hosts.extend(
            listener
                .into_iter()
                .flat_map(|(first, _)| [first.advertised_host(), first.host]),
        );
    }

    let origins = setting("access.control.allow.origin");
    options.allowed_origins = origins
        .split(',')
        .map(str::trim)
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect();
    options.allowed_methods = setting("access.control.allow.methods");
    options
}

/// Renders what is refused before a handler runs.
fn refusal(status: StatusCode, message: &str) -> Response {
    let code = u32::from(status.as_u16()) * 100;
    (
        status,
        Json(json!({ "@type": "generic_error", "error_code": code, "message": message })),
    )
        .into_response()
}

/// Returns every route of the API, with what a caller needs for it. Statements need further rights.
pub fn route_table() -> Vec<web::Route> {
    routes().table().to_vec()
}

fn routes() -> Routes<Server> {
    const MONITORING: Need = Need::Cluster(Operation::Describe);
    let routes = Routes::new()
        .get("/", Need::Login, page::home)
        .get("/info", Need::Login, info)
        .get("/healthcheck", Need::Nothing, health)
        .get("/clusterStatus", MONITORING, cluster_status)
        .get("/metrics", MONITORING, metrics)
        .get("/views", Need::Login, materialized_views)
        .get("/relations", Need::Login, relations)
        .get("/upgrade", MONITORING, upgrade)
        .post("/ksql", Need::Login, ksql)
        .post(
            "/ksql/terminate",
            Need::Cluster(Operation::Alter),
            terminate,
        )
        .post("/query", Need::Login, query)
        .post("/query-stream", Need::Login, query_stream)
        .post("/inserts-stream", Need::Login, inserts_stream)
        .post("/sources/{name}", Need::Nothing, webhooks::receive)
        .post("/close-query", Need::Login, close_query)
        .get("/ws/query", Need::Login, socket::query)
        .get("/status", MONITORING, statuses)
        .get("/status/{*id}", Need::Login, status)
        .get("/is_valid_property/{name}", Need::Login, is_valid_property)
        .get("/v1/metadata", Need::Nothing, metadata)
        .get("/v1/metadata/id", Need::Nothing, metadata_id)
        .get("/chc/live", Need::Nothing, || async { StatusCode::OK })
        .get("/chc/ready", Need::Nothing, ready)
        .get(STATUS_PATH, MONITORING, own_status)
        .get(QUERIES_PATH, Need::Login, own_queries)
        .post(PAGES_ROUTE, Need::Login, store_page);
    let routes = access::add_routes(routes);
    let routes = load::add_routes(routes);
    let routes = deployments::add_routes(routes);
    page::add_routes(modules::add_routes(routes))
}

fn router(server: Server) -> Routes {
    let unknown = || async { Failure::new(FailureKind::NotFound, "HTTP 404 Not Found") };
    routes().map(|router| {
        router
            .fallback(unknown)
            .layer(middleware::from_fn(memory::reserve_for_statements))
            .layer(middleware::from_fn(respond_despite_panic))
            .with_state(server)
    })
}

async fn respond_despite_panic(request: Request, next: Next) -> RestResult<Response> {
    let response = catch_panic(next.run(request)).await;
    response.map_err(|error| Failure::internal(with_hint(&error)))
}

/// Reads a JSON body. ksqlDB's own type and the usual one are the same.
pub(crate) fn body<T: DeserializeOwned>(headers: &HeaderMap, bytes: &Bytes) -> RestResult<T> {
    check_type(headers)?;
    serde_json::from_slice(bytes)
        .map_err(|error| Failure::bad_request(format!("Invalid JSON in the request: {error}")))
}

fn select_options(headers: &HeaderMap) -> SelectOptions {
    SelectOptions {
        credentials: peer_credentials(headers),
        ..SelectOptions::default()
    }
}

fn peer_credentials(headers: &HeaderMap) -> PeerCredentials {
    let authorization = headers
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    PeerCredentials {
        authorization: authorization.map(str::to_owned),
    }
}

fn check_type(headers: &HeaderMap) -> RestResult<()> {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok())
        .unwrap_or_default();
    let kind = kind
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase();

    // Browsers from before 2020 do not say where a form comes from. JSON fits only into forms of
    // these types. What curl sends unless told otherwise is the third type of forms, in which a
    // browser writes a brace as %7B.
    if matches!(kind.as_str(), "text/plain" | "multipart/form-data") {
        let text = format!("Send the header `Content-Type: {JSON}`, and not {kind}");
        return Err(Failure::bad_request(text));
    }
    Ok(())
}

/// The body of `/ksql`, `/query` and `/query-stream`. The newer endpoints have other names for the
/// same.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Statements {
    #[serde(alias = "sql")]
    pub(crate) ksql: String,
    #[serde(default, alias = "properties")]
    streams_properties: Option<Map<String, Value>>,
    #[serde(default)]
    session_variables: Option<Map<String, Value>>,
    /// The command that must be applied before.
    #[serde(default)]
    command_sequence_number: Option<i64>,
}

impl Statements {
    pub(crate) fn session(&self) -> Session {
        let texts = |values: &Option<_>| values.as_ref().map(to_text).unwrap_or_default();
        Session {
            properties: texts(&self.streams_properties),
            variables: texts(&self.session_variables),
        }
    }
}

async fn ksql(
    server: Server,
    uri: Uri,
    headers: HeaderMap,
    bytes: Bytes,
) -> RestResult<Json<Value>> {
    let request: Statements = body(&headers, &bytes)?;
    let mut session = request.session();
    if let Some(number) = request.command_sequence_number {
        server.wait_for(number.saturating_add(1)).await?;
    }

    let dialect = if has_flag(&uri, "adhoc") {
        Dialect::Postgres
    } else {
        Dialect::Ksql
    };
    server
        .execute_in(dialect, &request.ksql, &mut session)
        .await
        .map(|entities| Json(entities.into()))
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Termination {
    #[serde(default)]
    delete_topic_list: Vec<String>,
}

async fn terminate(server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Value>> {
    let Termination { delete_topic_list } = body(&headers, &bytes)?;
    server
        .components
        .commands
        .terminate(&server.access, &delete_topic_list)
        .await
        .map(|applied| Json(json!([render(&response_to(TERMINATE_CLUSTER, applied))])))
}

async fn query(server: Server, uri: Uri, headers: HeaderMap, bytes: Bytes) -> RestResult<Response> {
    let request: Statements = body(&headers, &bytes)?;
    let reply = server
        .components
        .entrance
        .select(
            &server.access,
            &request.ksql,
            &request.session(),
            &select_options(&headers),
        )
        .await?;
    let (form, kind) = if reply.content.schema.is_some() {
        (Form::Objects, KSQL_JSON)
    } else {
        (Form::Text, "text/plain; charset=utf-8")
    };
    Ok((
        [(header::CONTENT_TYPE, kind)],
        rows::body(reply, form, has_flag(&uri, "warnings")),
    )
        .into_response())
}

async fn query_stream(
    server: Server,
    version: Version,
    uri: Uri,
    headers: HeaderMap,
    bytes: Bytes,
) -> RestResult<Response> {
    let request: Statements = body(&headers, &bytes)?;
    let session = request.session();

    // ksqlDB's clients get ksqlDB's refusals, and know no warnings among rows.
    let is_adhoc = has_flag(&uri, "adhoc") && !accepts_json(&headers);
    let options = SelectOptions {
        dialect: is_adhoc.then_some(Dialect::Postgres),
        wants_text: has_flag(&uri, "text"),
        follows_writes: has_flag(&uri, "written"),
        ..select_options(&headers)
    };
    let reply = server
        .components
        .entrance
        .select(&server.access, &request.ksql, &session, &options)
        .await?;

    let (form, kind) = match &reply.content.schema {
        None => (Form::Text, "text/plain; charset=utf-8"),
        Some(_) if accepts_json(&headers) => (Form::Array, JSON),
        Some(_) if version == Version::HTTP_2 => (Form::Frames, DELIMITED),
        Some(_) => (Form::Lines, DELIMITED),
    };

    let has_markers = has_flag(&uri, "markers") && form != Form::Array;
    let wants_warnings = is_adhoc || has_markers || has_flag(&uri, "warnings");
    let mut body = rows::body(reply, form, wants_warnings);
    if has_markers {
        body = rows::with_markers(body);
    }
    Ok(([(header::CONTENT_TYPE, kind)], body).into_response())
}

fn has_flag(uri: &Uri, name: &str) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter.split_once('=') == Some((name, "true")))
}

/// Whether a client wants one JSON array, and not a value in each line.
fn accepts_json(headers: &HeaderMap) -> bool {
    headers
        .get(header::ACCEPT)
        .and_then(|accept| accept.to_str().ok())
        .is_some_and(|kind| kind.contains(JSON))
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    target: String,
}

/// Takes a line that names the target, and then a row in each line. Each gets an object in the
/// response, in their order.
async fn inserts_stream(
    server: Server,
    headers: HeaderMap,
    mut lines: BodyLines,
) -> RestResult<Response> {
    check_type(&headers)?;
    server.components.inserts.check_inserts()?;
    let first = next_line(&mut lines).await?.unwrap_or_default();
    let Target { target } = serde_json::from_slice(&first).map_err(|error| {
        let message = format!("The first line must be like {{\"target\": \"NAME\"}}: {error}");
        Failure::bad_request(message)
    })?;
    let target = match target
        .strip_prefix('`')
        .and_then(|name| name.strip_suffix('`'))
    {
        Some(exact) => exact.to_owned(),
        None => target.to_uppercase(),
    };

    if !server.has_source(&target) {
        let message = format!("Cannot insert values into an unknown stream/table: {target}");
        return Err(Failure::bad_request(message));
    }

    require_insert(&server.access, &target).await?;
    let (sender, acks) = mpsc::channel::<String>(MAX_PENDING_ACKS);
    tokio::spawn(insert_rows(server, target, lines, sender));
    Ok(ack_response(acks, &headers))
}

/// Inserts the row of each line, and sends its acknowledgement. A row that fails does not end the
/// stream.
async fn insert_rows(
    server: Server,
    target: String,
    mut lines: BodyLines,
    sender: mpsc::Sender<String>,
) {
    let mut number = 0_u64;
    loop {
        let result = match next_line(&mut lines).await {
            Ok(None) => return,
            Ok(Some(line)) if line.trim_ascii().is_empty() => continue,
            Ok(Some(line)) => {
                let row = String::from_utf8_lossy(&line);
                let inserted = catch_panic(server.insert(&target, &row)).await;
                inserted.unwrap_or_else(|error| Err(Failure::internal(with_hint(&error))))
            }
            Err(failure) => {
                let _ = sender.send(ack(number, Some(&failure))).await;
                return;
            }
        };

        if sender
            .send(ack(number, result.as_ref().err()))
            .await
            .is_err()
        {
            return;
        }
        number += 1;
    }
}

/// Streams acknowledgements as one JSON array if the client accepts that, and otherwise one in each
/// line.
fn ack_response(acks: mpsc::Receiver<String>, headers: &HeaderMap) -> Response {
    let is_array = accepts_json(headers);
    let acks =
        futures_util::stream::unfold((Some(acks), 0_u64), move |(acks, number)| async move {
            let mut acks = acks?;
            let (piece, acks) = match (acks.recv().await, is_array, number) {
                (Some(ack), false, _) => (ack + "\n", Some(acks)),
                (Some(ack), true, 0) => (format!("[{ack}"), Some(acks)),
                (Some(ack), true, _) => (format!(",\n{ack}"), Some(acks)),
                (None, false, _) => return None,
                (None, true, 0) => ("[]".to_owned(), None),
                (None, true, _) => ("]".to_owned(), None),
            };
            Some((Ok::<_, !>(Bytes::from(piece)), (acks, number + 1)))
        });

    let kind = if is_array { JSON } else { DELIMITED };
    ([(header::CONTENT_TYPE, kind)], Body::from_stream(acks)).into_response()
}

fn ack(number: u64, failure: Option<&Failure>) -> String {
    match failure {
        None => json!({ "status": "ok", "seq": number }),
        Some(failure) => json!({
            "status": "error",
            "seq": number,
            "error_code": failure.kind.code(),
            "message": failure.message,
        }),
    }
    .to_string()
}

async fn next_line(lines: &mut BodyLines) -> RestResult<Option<Vec<u8>>> {
    lines
        .next(MAX_ROW_BYTES)
        .await
        .map_err(Failure::bad_request)
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct QueryId {
    query_id: String,
}

async fn close_query(server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Value>> {
    let QueryId { query_id } = body(&headers, &bytes)?;
    server
        .components
        .selects
        .require_close(&server.access, &query_id)
        .await?;
    if server.close(&query_id) {
        return Ok(Json(json!({})));
    }
    Err(Failure::bad_request(format!("No query with id {query_id}")))
}

/// Tells `mainstem upgrade status` why this server would refuse a new stored format.
async fn upgrade(server: Server) -> RestResult<Json<Value>> {
    let commands = &server.components.commands;
    commands.ready().await?;

    let refusal = commands.check_new_format("a statement").await.err();
    Ok(Json(
        json!({ "refusal": refusal.map(|it| it.cause.to_string()) }),
    ))
}

async fn statuses(server: Server) -> Json<Value> {
    Json(server.statuses())
}

async fn status(server: Server, Path(id): Path<String>) -> RestResult<Json<Value>> {
    require_status(&server.access, &id).await?;
    let found = server.status(&id);
    found
        .map(Json)
        .ok_or_else(|| Failure::new(FailureKind::NotFound, "Command not found"))
}

async fn info(server: Server) -> Json<Value> {
    Json(server.info().await)
}

async fn health(server: Server) -> Response {
    let (is_healthy, response) = server.health().await;
    let status = if is_healthy {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, Json(response)).into_response()
}

async fn cluster_status(server: Server, headers: HeaderMap) -> Json<Value> {
    Json(
        server
            .components
            .status
            .cluster_status(&server.access, &peer_credentials(&headers))
            .await,
    )
}

async fn own_status(server: Server) -> Json<Value> {
    Json(server.components.status.own_status(&server.access))
}

/// The port replaces an error by the reason why the rights could not be checked.
async fn own_queries(server: Server) -> Result<Json<Value>, StatusCode> {
    let queries = server
        .components
        .status
        .visible_queries(&server.access)
        .await;
    queries
        .map(Json)
        .map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
}

/// Responds to another server's request for a page of a state store.
async fn store_page(server: Server, Path(application): Path<String>, bytes: Bytes) -> Response {
    let setting = server.components.engine.setting("ksql.pull.queries.enable");
    if setting.is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        return (StatusCode::FORBIDDEN, "pull queries are disabled").into_response();
    }

    let found = server
        .components
        .queries
        .instances()
        .into_iter()
        .find(|instance| instance.application_id == application);
    let Some(instance) = found else {
        return (StatusCode::SERVICE_UNAVAILABLE, "does not run the query").into_response();
    };

    match require_stores(&server.access, &instance.query_id).await {
        Ok(()) => instance.handle.queries().respond(&bytes).await,
        Err(failure) => failure.into_response(),
    }
}

async fn materialized_views(server: Server) -> RestResult<Json<Value>> {
    let views = &server.components.materialized;
    let mut listing = views.list(&server.access).await?;
    listing["sources"] = source_health::list(&server).await?;

    let upkeep = &server.components.upkeep;
    let relations = server.components.adhoc.relations();
    listing["upkeep"] = upkeep.list(relations, &server.access).await?;
    listing["erasure"] = upkeep.erasure_report(relations, &server.access).await?;
    Ok(Json(listing))
}

async fn relations(server: Server, uri: Uri) -> RestResult<Json<Directory>> {
    let detail = if has_flag(&uri, "status") {
        Detail::ConnectorStatus
    } else {
        Detail::Catalog
    };
    server.components.commands.ready().await?;
    load::in_session(&server, move |session| session.client.directory(detail)).await
}

async fn metrics(server: Server) -> Response {
    let views = server.components.materialized.metrics().await;
    let text = server.metrics()
        + &views
        + &server.components.environment.security().metrics("sql")
        + &wasm::metrics();
    (
        [(
            header::CONTENT_TYPE,
            "text/plain; version=0.0.4; charset=utf-8",
        )],
        text,
    )
        .into_response()
}

async fn ready(server: Server) -> StatusCode {
    if server.is_ready()
        && server.components.commands.check_command_reader().is_ok()
        && !server.components.info.is_login_refused().await
    {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}

async fn is_valid_property(Path(name): Path<String>) -> RestResult<Json<Value>> {
    match check_name(&name) {
        Ok(()) => Ok(Json(true.into())),
        Err(error) => Err(Failure::bad_request(error.to_string())),
    }
}

/// The parts of an id that clients compare.
async fn identity(server: &Server) -> Value {
    let mut info = server.info().await;
    let info = info["KsqlServerInfo"].take();
    json!({ "kafka-cluster": info["kafkaClusterId"], "ksql-cluster": info["ksqlServiceId"] })
}

async fn metadata(server: Server) -> Json<Value> {
    let id = json!({ "scope": { "path": [], "clusters": identity(&server).await }, "id": "" });
    Json(json!({ "version": crate::KSQL_VERSION, "clusterId": id }))
}

async fn metadata_id(server: Server) -> Json<Value> {
    Json(json!({ "scope": { "path": [], "clusters": identity(&server).await }, "id": "" }))
}

/// A handler gets the server as a handle that acts for the caller of its request.
impl FromRequestParts<Server> for Server {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, server: &Server) -> Result<Self, !> {
        Ok(server.acting_for(web::Caller::from_request_parts(parts, server).await?))
    }
}

#[cfg(test)]
mod tests;
