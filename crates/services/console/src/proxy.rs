//! Passes requests on to the schema registry, the Connect clusters and the SQL server.
//!
//! A request chooses the path, never the server. It carries the caller's credentials, so that the
//! server judges it. A server that cannot do so, because it has no login or its URL has
//! credentials, is open only to administrators of the cluster.
mod query_stream;
mod redaction;

use crate::{
    Shared,
    error::{Error, Result},
    read_only,
    settings::ALLOW_UNMASKED,
};
use axum::{
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use client::Tls;
use futures_util::StreamExt;
use parking_lot::Mutex;
use query_stream::TokenRenewal;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use web::{Caller, Need, Operation, Routes, Url};

/// How long it is remembered whether a server has a login.
const PROBE_LIFETIME: Duration = Duration::from_secs(10);
/// The preview of a connector waits for its source.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A server that requests are passed on to.
#[derive(Clone, Debug)]
pub(crate) struct Upstream {
    url: Url,
    tls: Tls,
    /// A path that needs a login if the server has one.
    probe: &'static str,
    has_login: Arc<Mutex<Option<(Instant, bool)>>>,
}

impl Upstream {
    pub(crate) fn new(url: Url, tls: Tls, probe: &'static str) -> Self {
        Self {
            url,
            tls,
            probe,
            has_login: Arc::default(),
        }
    }

    pub(crate) fn url(&self) -> &Url {
        &self.url
    }

    /// Prepares a request that the console sends with a caller's rights.
    pub(crate) async fn request_for(
        &self,
        caller: &Caller,
        method: Method,
        path: &str,
    ) -> Result<web::Request> {
        let mut client = web::Client::new();
        client.tls = self.tls.clone();
        let request = client.request(method, &self.url, path);
        let Some(credentials) = caller.credentials() else {
            return Ok(request);
        };
        if self.judges_callers(&client).await? {
            return Ok(request.header("Authorization", &credentials.to_header()));
        }

        match caller.has(&[Operation::Alter.on_cluster()]).await? == [true] {
            true => Ok(request),
            false => Err(Error::new(
                StatusCode::FORBIDDEN,
                "the server does not check rights, so it needs Alter on the cluster",
            )),
        }
    }

    async fn judges_callers(&self, client: &web::Client) -> Result<bool> {
        if self.url.credentials().is_some() {
            return Ok(false);
        }
        let known = self
            .has_login
            .lock()
            .filter(|(since, _)| since.elapsed() < PROBE_LIFETIME);
        if let Some((_, has_login)) = known {
            return Ok(has_login);
        }

        let response = client
            .request(Method::GET, &self.url, self.probe)
            .send()
            .await?;
        let has_login = response.status == StatusCode::UNAUTHORIZED;
        *self.has_login.lock() = Some((Instant::now(), has_login));
        Ok(has_login)
    }
}

impl From<web::Error> for Error {
    fn from(error: web::Error) -> Self {
        match error.kind() {
            web::ErrorKind::InvalidRequest => Self::bad_request(error.to_string()),
            _ => Self::unavailable(error.to_string()),
        }
    }
}

pub(crate) fn add_routes(mut routes: Routes<Shared>) -> Routes<Shared> {
    for path in ["/registry/{*path}", "/connect/{*path}", "/sql/{*path}"] {
        routes = routes
            .get(path, Need::Login, forward)
            .post(path, Need::Login, forward)
            .put(path, Need::Login, forward)
            .delete(path, Need::Login, forward);
    }
    routes
}

/// Splits `/first/rest` into `first` and `/rest`.
fn first_segment(path: &str) -> (&str, &str) {
    let path = path.strip_prefix('/').unwrap_or(path);
    path.split_at(path.find('/').unwrap_or(path.len()))
}

/// A reverse proxy may decode the `%2F` in the name of a subject or a connector, so the page
/// repeats such a path in a header.
fn original_path<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> &'a str {
    let decoded = |path: &str| web::percent_decode(path).replace("//", "/");
    let repeated = headers
        .get("mainstem-path")
        .and_then(|path| path.to_str().ok());
    repeated
        .filter(|path| !path.contains(['?', '#']) && decoded(path) == decoded(uri.path()))
        .unwrap_or(uri.path())
}

async fn forward(
    State(console): State<Shared>,
    caller: Caller,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response> {
    let settings = &console.settings;
    let (kind, path) = first_segment(original_path(&uri, &headers));
    let (upstream, path) = match (kind, first_segment(path)) {
        ("registry", _) => (settings.registry.as_ref(), path),
        ("sql", _) => (settings.sql.as_ref(), path),
        (_, (name, path)) => (settings.connect.get(name), path),
    };
    let unknown = || {
        Error::new(
            StatusCode::NOT_FOUND,
            "this console was not started with such a server",
        )
    };
    let upstream = upstream.ok_or_else(unknown)?;
    let changes_nothing = || match (kind, &method) {
        ("registry", &Method::POST) => read_only::allows_registry_post(path),
        ("sql", &Method::POST) => read_only::allows_sql_post(path, &body),
        _ => method.is_safe(),
    };
    if settings.is_read_only && !changes_nothing() {
        return Err(read_only::refusal());
    }

    let may_show_records = || match kind {
        "sql" => !method.is_safe() && !read_only::sql_post_reads_no_records(path, &body),
        _ => web::percent_decode(path).contains("/config/preview"),
    };
    if settings.refuses_unmasked() && may_show_records() {
        let message = format!(
            "this console masks fields, which SQL and previews would show; \
             `{ALLOW_UNMASKED}=true` allows them"
        );
        return Err(Error::new(StatusCode::FORBIDDEN, message));
    }

    if !changes_nothing() && !path.ends_with("/config/validate") {
        caller.describe_change(uri.query().unwrap_or_default().to_owned());
    }
    let mut client = web::Client::new();
    (client.timeout, client.tls) = (Some(TIMEOUT), upstream.tls.clone());

    let mut authorization = None;
    let administrator = [Operation::Alter.on_cluster()];
    if let Some(credentials) = caller.credentials() {
        match upstream.judges_callers(&client).await? {
            true => authorization = Some(credentials.to_header()),
            // The audit log takes a required Alter for a change.
            false if method.is_safe() && caller.has(&administrator).await? == [true] => {}
            false => caller.require(&administrator).await?,
        }
    }

    let target = uri
        .query()
        .map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    let mut request = client.request(method, &upstream.url, &target);
    if let Some(address) = caller.address() {
        request = request.header(web::FORWARDED_FOR, &address.to_string());
    }
    if !body.is_empty() {
        request = request.json(body);
    }
    if let Some(authorization) = &authorization {
        request = request.header("Authorization", authorization);
    }

    if (kind, path) != ("sql", "/query-stream") {
        let response = request.header("Accept", "application/json").send().await?;
        let may_quote = settings.refuses_unmasked() && kind != "registry";
        let body = if may_quote {
            redaction::redacted(path, response.body)
        } else {
            response.body
        };
        return Ok(as_data(response.status, body.into()));
    }

    let stream_id = crate::login::random_id();
    let response = request
        .header(web::STREAM_ID_HEADER, &stream_id)
        .stream()
        .await?;
    let status = response.status();
    let session = console
        .session(&caller, &headers)
        .filter(|session| session.has_tokens() && authorization.is_some());
    let renewal = session.map(|session| TokenRenewal {
        session,
        client,
        url: upstream.url.clone(),
        stream_id,
    });
    let lines = query_stream::lines(response, console.stopped())
        .take_until(Box::pin(TokenRenewal::run(renewal)));
    Ok(as_data(status, Body::from_stream(lines)))
}

/// Whatever another server sends, a browser must not run it as a page or a script of the console.
fn as_data(status: StatusCode, body: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    // To the page, 401 says that the login to the console has ended.
    let status = if status == StatusCode::UNAUTHORIZED {
        StatusCode::FORBIDDEN
    } else {
        status
    };
    (status, headers, body).into_response()
}
