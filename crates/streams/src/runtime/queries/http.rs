//! How instances ask each other for pages: one `POST` with JSON each way, and bytes in base64.
//!
//! Instances of different versions talk to each other during an upgrade, so the fields here may
//! only be added to. A page has the status 200, and 503 says why the instance does not serve the
//! partition at present. Any other status is a failure.

use super::{
    Queries, QueryError,
    local::{PageRequest, PageResponse, QueriedStore},
    routing,
};
use crate::{
    model::ids::Host,
    state::{
        backend::Order,
        store::{KeyRange, Page, Selection, StoredEntry},
    },
};
use axum::{
    Json, Router,
    extract::DefaultBodyLimit,
    http::{HeaderMap, StatusCode, header::AUTHORIZATION},
    response::{IntoResponse as _, Response},
    routing::post,
};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use host::network::{Acceptor, Port, PortOptions};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    time::Duration,
};
use tokio::{net::TcpListener, sync::oneshot, task::JoinHandle};

const PATH: &str = "/_streams/v1/page";
/// A page ends with the entry that reaches this size, whatever the request asks for.
const MAX_PAGE_BYTES: usize = 1 << 20;
/// A request has up to three keys.
const MAX_REQUEST_BYTES: usize = 8 << 20;
const MAX_RESPONSE_BYTES: usize = 256 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The status and the body of a response, or why none came.
pub type PageFuture<'a> = Pin<Box<dyn Future<Output = Result<(u16, Bytes), String>> + Send + 'a>>;

/// Carries requests for pages to other instances. It is for a program that has several applications
/// behind one port, or its own authentication. See [`Queries::with_transport`].
pub trait PageTransport: Send + Sync {
    /// Sends a request, which is JSON, to the instance of an application at `host`.
    fn send<'a>(
        &'a self,
        host: &'a Host,
        application: &'a str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> PageFuture<'a>;
}

/// Serves the queries of other instances until it is stopped or dropped. Made by
/// [`Queries::serve`].
#[derive(Debug)]
#[must_use = "the server stops when this is dropped"]
pub struct QueryServer {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    server: JoinHandle<io::Result<()>>,
}

impl QueryServer {
    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Finishes the requests in progress, and closes the port.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = self.server.await;
    }
}

impl Queries {
    /// Returns the route `POST /_streams/v1/page`, by which other instances read the stores of this
    /// one. Merge it into the router that listens at [`Config::host`](crate::Config::host).
    ///
    /// Whoever reaches it can read every store, unless [`with_secret`](Self::with_secret) was
    /// called before.
    pub fn router<S: Clone + Send + Sync + 'static>(&self) -> Router<S> {
        self.routes().with_state(())
    }

    /// Responds to a request that another instance has sent through its [`PageTransport`]. No
    /// secret is checked.
    pub async fn respond(&self, body: &[u8]) -> Response {
        serve_page(self, body)
            .await
            .unwrap_or_else(|(status, message)| refusal(status, &message))
    }

    fn routes(&self) -> Router {
        let queries = self.clone();
        let handler = move |headers: HeaderMap, body: Bytes| async move {
            respond(&queries, &headers, &body)
                .await
                .unwrap_or_else(|(status, message)| refusal(status, &message))
        };
        Router::new().route(
            PATH,
            post(handler).layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES)),
        )
    }

    /// Serves the [`router`](Self::router) on loopback, at the port of
    /// [`Config::host`](crate::Config::host). Instances on other machines need
    /// [`serve_on`](Self::serve_on).
    pub async fn serve(&self) -> io::Result<QueryServer> {
        let host = self.shared().map_err(io::Error::other)?.config.host.clone();
        let problem = "serving queries needs an address for this instance; set `Config::host` or \
             `application.server`";
        let host = host.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, problem))?;
        let loopback = host
            .name
            .trim_matches(['[', ']'])
            .parse()
            .ok()
            .filter(IpAddr::is_loopback);
        let address = SocketAddr::new(loopback.unwrap_or(Ipv4Addr::LOCALHOST.into()), host.port);
        if loopback.is_none() && host.name != "localhost" {
            tracing::warn!(
                "serving queries on {address} only, but others will ask at {host}; see \
                 `Queries::serve_on`"
            );
        }

        let context = |error: io::Error| {
            io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"))
        };
        let port = Port::open(address, PortOptions::default()).map_err(context)?;
        self.serve_with(port.into_acceptor()?)
    }

    /// Serves the [`router`](Self::router) on a listener, in the current tokio runtime.
    pub fn serve_on(&self, listener: TcpListener) -> io::Result<QueryServer> {
        self.serve_with(listener.into())
    }

    fn serve_with(&self, listener: Acceptor) -> io::Result<QueryServer> {
        let address = listener.local_addr()?;
        let mut options = web::ServerOptions::new("streams queries");
        options.max_body_bytes = MAX_REQUEST_BYTES;
        options.security.tls.clone_from(&self.tls);
        options.allowed_hosts.extend(
            self.shared()
                .ok()
                .and_then(|shared| Some(shared.config.host.clone()?.name)),
        );

        let (stop, stopped) = oneshot::channel();
        let stopped = async {
            let _ = stopped.await;
        };
        let server = tokio::spawn(web::serve(
            listener,
            options,
            self.routes(),
            refusal,
            stopped,
        ));
        Ok(QueryServer {
            address,
            stop,
            server,
        })
    }
}

/// The value of the header `Authorization` for a secret, which may have any characters.
pub(super) fn authorization(secret: &str) -> String {
    format!("Bearer {}", BASE64.encode(secret))
}

fn refusal(status: StatusCode, message: &str) -> Response {
    (status, message.to_owned()).into_response()
}

async fn respond(
    queries: &Queries,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<Response, (StatusCode, String)> {
    let sent = headers
        .get(AUTHORIZATION)
        .map_or(&[][..], |value| value.as_bytes());
    if queries
        .secret
        .as_ref()
        .is_some_and(|secret| !is_same_secret(secret.as_bytes(), sent))
    {
        return Err((
            StatusCode::UNAUTHORIZED,
            "the secret is wrong; give all instances the same".into(),
        ));
    }
    serve_page(queries, body).await
}

async fn serve_page(queries: &Queries, body: &[u8]) -> Result<Response, (StatusCode, String)> {
    let not_served = |reason: String| (StatusCode::SERVICE_UNAVAILABLE, reason);
    let request: RequestBody = serde_json::from_slice(body).map_err(|error| {
        (
            StatusCode::BAD_REQUEST,
            format!("the request cannot be read: {error}"),
        )
    })?;
    let shared = queries
        .shared()
        .map_err(|_| not_served("is not running".into()))?;

    // The address of an instance that has ended may belong to another application now.
    if request.application != shared.config.application_id {
        return Err(not_served(format!(
            "belongs to the application `{}`",
            shared.config.application_id
        )));
    }

    let unknown = |_| {
        not_served(format!(
            "has a topology without the store `{}`",
            request.store
        ))
    };
    let request = PageRequest {
        store: QueriedStore::find(&shared, &request.store).map_err(unknown)?,
        partition: request.partition,
        selection: Selection {
            keys: KeyRange {
                from: request.from.0,
                to: request.to.map(|to| to.0),
            },
            times: request.from_time..=request.to_time,
            order: if request.descending {
                Order::Descending
            } else {
                Order::Ascending
            },
        },
        after: request.after.map(|after| after.0),
        max_bytes: request.max_bytes.min(MAX_PAGE_BYTES),
        max_lag: request.max_lag,
    };

    if !request
        .store
        .partitions(&shared)
        .contains(&request.partition)
    {
        return Err(not_served(format!(
            "knows no partition {}",
            request.partition
        )));
    }

    match routing::read_here(shared, &request).await {
        Ok(PageResponse::Page { page, lag }) => {
            let entries = page.entries.into_iter().map(EntryBody::from).collect();
            Ok(Json(PageBody {
                entries,
                next: page.next.map(Base64),
                lag,
            })
            .into_response())
        }
        Ok(PageResponse::NotServed(reason)) => Err(not_served(reason)),
        Err(error) => Err((
            StatusCode::INTERNAL_SERVER_ERROR,
            transport::Chain(&error).to_string(),
        )),
    }
}

/// Compares in a time that does not tell where the two differ.
fn is_same_secret(expected: &[u8], sent: &[u8]) -> bool {
    let differences = expected
        .iter()
        .zip(sent)
        .fold(0, |bits, (left, right)| bits | (left ^ right));
    std::hint::black_box(differences) == 0 && expected.len() == sent.len()
}

/// Asks another instance of an application for a page.
pub(super) async fn request(
    queries: &Queries,
    (host, application): (&Host, &str),
    request: &PageRequest,
    timeout: Duration,
) -> Result<PageResponse, QueryError> {
    let failed = |reason: String| QueryError::Remote {
        host: host.clone(),
        reason,
    };
    let Selection { keys, times, order } = request.selection.clone();
    let body = RequestBody {
        application: application.to_owned(),
        store: request.store.spec.name.to_string(),
        partition: request.partition,
        from: Base64(keys.from),
        to: keys.to.map(Base64),
        from_time: *times.start(),
        to_time: *times.end(),
        descending: order == Order::Descending,
        after: request.after.clone().map(Base64),
        max_bytes: request.max_bytes,
        max_lag: request.max_lag,
    };

    let body = serde_json::to_vec(&body).expect("a request has only text and numbers");
    let sent = match &queries.transport {
        Some(transport) => transport.send(host, application, body, timeout).await,
        None => {
            let url = url_of(
                if queries.tls.is_some() {
                    "https"
                } else {
                    "http"
                },
                host,
            )
            .map_err(|error| failed(format!("its address is not valid: {}", error.reason())))?;
            send(queries, &url, body, timeout).await
        }
    };

    let (status, body) = match sent {
        Ok(response) => response,
        Err(reason) => return Ok(PageResponse::NotServed(reason)),
    };
    let text = || {
        String::from_utf8_lossy(&body)
            .chars()
            .take(500)
            .collect::<String>()
    };

    match StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY) {
        StatusCode::OK => {
            let PageBody { entries, next, lag } = serde_json::from_slice(&body)
                .map_err(|error| failed(format!("its response is not a page: {error}")))?;
            let entries = entries.into_iter().map(StoredEntry::from).collect();
            Ok(PageResponse::Page {
                page: Page {
                    entries,
                    next: next.map(|next| next.0),
                },
                lag,
            })
        }
        StatusCode::SERVICE_UNAVAILABLE => Ok(PageResponse::NotServed(text())),
        StatusCode::NOT_FOUND => Err(failed(format!(
            "it has no route {PATH}; mount `Queries::router` there"
        ))),
        status => Err(failed(format!("{status}: {}", text()))),
    }
}

fn url_of(scheme: &str, host: &Host) -> Result<web::Url, web::UrlError> {
    let is_bare_ipv6 = host.name.contains(':') && !host.name.starts_with('[');
    let url = if is_bare_ipv6 {
        format!("{scheme}://[{}]:{}", host.name, host.port)
    } else {
        format!("{scheme}://{host}")
    };
    web::Url::parse(&url)
}

async fn send(
    queries: &Queries,
    url: &web::Url,
    body: Vec<u8>,
    timeout: Duration,
) -> Result<(u16, Bytes), String> {
    let mut client = web::Client::new();
    (client.connect_timeout, client.timeout) = (CONNECT_TIMEOUT, Some(timeout));
    client.max_response_bytes = MAX_RESPONSE_BYTES;
    client.tls = queries
        .tls
        .as_ref()
        .map(|tls| tls.files().clone())
        .unwrap_or_default();

    let mut call = client.request(web::Method::POST, url, PATH);
    if let Some(secret) = &queries.secret {
        call = call.header("Authorization", secret);
    }

    let response = call
        .json(body)
        .send()
        .await
        .map_err(|error| error.reason().to_owned())?;
    Ok((response.status.as_u16(), response.body))
}

#[derive(Serialize, Deserialize)]
struct RequestBody {
    application: String,
    store: String,
    partition: i32,
    from: Base64,
    to: Option<Base64>,
    from_time: i64,
    to_time: i64,
    descending: bool,
    after: Option<Base64>,
    max_bytes: usize,
    max_lag: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct PageBody {
    entries: Vec<EntryBody>,
    next: Option<Base64>,
    lag: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct EntryBody {
    place: Base64,
    key: Base64,
    value: Base64,
    timestamp: Option<i64>,
    start: Option<i64>,
    end: Option<i64>,
}

impl From<StoredEntry> for EntryBody {
    fn from(
        StoredEntry {
            place,
            key,
            value,
            timestamp,
            start,
            end,
        }: StoredEntry,
    ) -> Self {
        Self {
            place: Base64(place),
            key: Base64(key),
            value: Base64(value),
            timestamp,
            start,
            end,
        }
    }
}

impl From<EntryBody> for StoredEntry {
    fn from(
        EntryBody {
            place,
            key,
            value,
            timestamp,
            start,
            end,
        }: EntryBody,
    ) -> Self {
        Self {
            place: place.0,
            key: key.0,
            value: value.0,
            timestamp,
            start,
            end,
        }
    }
}

struct Base64(Bytes);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = BASE64
            .decode(String::deserialize(deserializer)?)
            .map_err(serde::de::Error::custom)?;
        Ok(Self(bytes.into()))
    }
}
