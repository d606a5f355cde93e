//! One connection, from its admission until it is closed, and the path of each of its requests.

use super::{
    BoxFuture, Port,
    capacity::{ActiveRequest, Idleness, Priority, Reservation, Slot},
    gate::Arrival,
    log::Event,
    request_body,
    response_body::{ResponseBody, StreamExecutor},
    shares::Holder,
    socket::Socket,
    tls::{self, Stream},
};
use crate::Caller;
use axum::{
    body::Body,
    extract::Request,
    http::{HeaderValue, Method, StatusCode, Version, header},
    response::Response,
};
use hyper::{
    body::{Body as _, Incoming},
    service::{Service, service_fn},
};
use hyper_util::{rt::TokioIo, server::conn::auto};
use parking_lot::Mutex;
use std::{
    fmt,
    future::pending,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{net::TcpStream, select, sync::watch, time};

/// Maximum size of a request's headers, and of each buffer of a connection. The longest URL has 64
/// KiB.
const MAX_BUFFER_BYTES: usize = 72 << 10;

/// What a client of HTTP/2 may send on a connection before anybody reads it.
const WINDOW_BYTES: u32 = 1 << 20;

/// A login that takes longer has the bytes that arrive meanwhile counted against the budget.
const SLOW_LOGIN: Duration = Duration::from_millis(250);

/// Time for a client to react when its idle connection is closed gracefully.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

/// What the requests of a connection share.
pub(super) struct Connection {
    pub(super) port: Arc<Port>,
    pub(super) peer: SocketAddr,
    /// The client's certificate, which the handshake has verified.
    pub(super) certificate: std::sync::OnceLock<transport::tls::Certificate>,
    /// Whether a request was refused while its client may still be sending the body.
    pub(super) has_unread_body: Arc<AtomicBool>,
    /// The memory for the bodies of all streams that wait for their login. It is released with the
    /// last of them.
    pub(super) buffered: Arc<Mutex<Weak<Mutex<Reservation>>>>,
}

/// The request that opened a web socket, and its caller. It keeps the connection busy after HTTP
/// has ended.
type Upgrade = Mutex<Option<(Arc<ActiveRequest>, Option<Caller>)>>;

pub(super) async fn serve(
    port: Arc<Port>,
    stream: TcpStream,
    peer: SocketAddr,
    slot: Arc<Slot>,
    mut stopping: watch::Receiver<()>,
) {
    let connection = Arc::new(Connection {
        port,
        peer,
        certificate: Default::default(),
        has_unread_body: Arc::default(),
        buffered: Arc::default(),
    });

    let (socket, mut handle) = Socket::new(stream, connection.clone());
    let upgrade = Arc::<Upgrade>::default();
    let lifetime = async {
        let stream = select! {
            stream = tls::accept(&connection, socket) => stream,
            _ = stopping.changed() => None,
        };
        let Some(stream) = stream else { return };
        speak_http(&connection, stream, &slot, &upgrade, stopping).await;
        let caller = upgrade
            .lock()
            .as_mut()
            .and_then(|(_, caller)| caller.take());
        select! {
            () = handle.closed() => {}
            () = connection.revoked(caller.unwrap_or_else(Caller::unrestricted)) => {}
        }
    };
    select! {
        () = lifetime => {}
        () = slot.evicted() => {
            let limit = connection.port.options.capacity.max_connections();
            connection.warn(Event::Evicted, &format_args!("the limit is {limit} connections"));
        }
    }
}

async fn speak_http(
    connection: &Arc<Connection>,
    stream: Box<dyn Stream>,
    slot: &Arc<Slot>,
    upgrade: &Arc<Upgrade>,
    mut stopping: watch::Receiver<()>,
) {
    let service = service_fn(|mut request: Request<Incoming>| {
        let connection = connection.enter_mount(&mut request);
        let upgrade = upgrade.clone();
        let active = Arc::new(slot.begin_request());
        async move {
            let mut response = connection.respond(request, &active).await;
            let mut active = Some(active);
            let mut caller = response.extensions_mut().remove::<Caller>();
            if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                *upgrade.lock() = active.take().map(|active| (active, caller.take()));
            }
            let is_stream = response.body().size_hint().exact().is_none();
            let revoked = caller
                .filter(|_| is_stream)
                .map(|caller| connection.revoked(caller));
            Ok::<_, !>(response.map(|body| ResponseBody::new(body, active, revoked)))
        }
    });

    let mut builder = auto::Builder::new(StreamExecutor(connection.clone()));
    builder.http1().max_buf_size(MAX_BUFFER_BYTES);
    builder
        .http2()
        .max_send_buf_size(MAX_BUFFER_BYTES)
        .initial_connection_window_size(WINDOW_BYTES);

    // Browsers speak HTTP/2 only inside TLS. Without this, they open their web sockets with HTTP/1,
    // which the routes expect.
    if connection.port.options.security.tls.is_none() {
        builder.http2().enable_connect_protocol();
    }

    let mut http = pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
    select! {
        result = &mut http => return connection.report(result),
        _ = stopping.changed() => {}
        idleness = connection.idle_timeout(slot) => if !idleness.has_had_request {
            let timeout = connection.port.options.header_timeout;
            return connection.warn(Event::HeaderTimeout, &format_args!("the timeout is {timeout:?}"));
        },
    }
    http.as_mut().graceful_shutdown();

    // A client can delay a graceful shutdown for ever, with half a request or by ignoring HTTP/2's
    // GOAWAY.
    loop {
        match time::timeout(CLOSE_GRACE, &mut http).await {
            Ok(result) => return connection.report(result),
            Err(_) if slot.idleness().is_some() => return,
            Err(_) => {}
        }
    }
}

impl Connection {
    pub(super) fn warn(&self, event: Event, reason: &dyn fmt::Display) {
        self.port.log.warn(event, self.peer, reason);
    }

    /// Waits until a caller has lost what their request has required.
    fn revoked(self: &Arc<Self>, caller: Caller) -> BoxFuture<()> {
        let connection = self.clone();
        Box::pin(async move {
            let denial = caller.revoked().await;
            connection.warn(
                Event::Revoked,
                &format_args!("{caller}: {}", denial.cause()),
            );
        })
    }

    /// Logs why HTTP has ended. It is normal that a client leaves in the middle of a response.
    fn report(&self, result: Result<(), Box<dyn std::error::Error + Send + Sync>>) {
        let Err(error) = result else { return };
        if error
            .downcast_ref::<hyper::Error>()
            .is_some_and(hyper::Error::is_parse)
        {
            self.warn(Event::InvalidHttp, &error);
        } else {
            tracing::debug!(port = self.port.options.name, peer = %self.peer, %error, "an HTTP connection broke");
        }
    }

    /// Waits until the connection has been without a request for too long.
    async fn idle_timeout(&self, slot: &Slot) -> Idleness {
        let options = &self.port.options;
        loop {
            // A request that ends from now on cannot lead to an earlier deadline than this.
            let mut next_check = time::Instant::now() + options.idle_timeout;
            if let Some(idleness) = slot.idleness() {
                let timeout = if idleness.has_had_request {
                    options.idle_timeout
                } else {
                    options.header_timeout
                };
                if idleness.since.elapsed() >= timeout {
                    return idleness;
                }
                next_check = next_check.min(idleness.since + timeout);
            }
            time::sleep_until(next_check).await;
        }
    }

    async fn respond(
        self: &Arc<Self>,
        request: Request<Incoming>,
        active: &Arc<ActiveRequest>,
    ) -> Response {
        let request = request.map(Body::new);
        let framing = Framing::of(&request);
        let refuse = |refusal| self.refuse(refusal, framing);
        let cors = match self
            .port
            .guard
            .check(request.method(), request.uri(), request.headers())
        {
            Ok(cors) => cors,
            Err(refusal) => return refuse(refusal),
        };

        let mut response = if cors.is_some() && request.method() == Method::OPTIONS {
            Response::default()
        } else {
            self.route(request, active).await.unwrap_or_else(refuse)
        };
        if let Some(cors) = cors {
            cors.add_to(response.headers_mut());
        }
        response
    }

    async fn route(
        self: &Arc<Self>,
        mut request: Request,
        active: &Arc<ActiveRequest>,
    ) -> Result<Response, Refusal> {
        if self.port.options.security.login.is_some() {
            // The gate admits the request when it knows the caller.
            request.extensions_mut().insert(Arrival {
                connection: self.clone(),
                active: active.clone(),
            });
        } else {
            request = self.admit(request, active, &Holder::Anybody).await?;
        }
        let Ok(response) = self.port.router.call(request).await;
        Ok(response)
    }

    /// Accounts for a body while its login is checked, because HTTP/2 buffers it unasked. Returns
    /// only if there is no room.
    pub(super) async fn hold_unread_body(&self, framing: Framing) -> Refusal {
        if !framing.has_body || framing.version < Version::HTTP_2 {
            return pending().await;
        }
        time::sleep(SLOW_LOGIN).await;
        let bytes = framing.length.unwrap_or(u64::MAX).min(WINDOW_BYTES.into()) as usize;
        match self.reserve_buffer(bytes) {
            Some(_reservation) => pending().await,
            None => request_body::BodyError::BudgetExhausted.into(),
        }
    }

    /// The streams of a connection share one window, so together they never need more than that.
    fn reserve_buffer(&self, bytes: usize) -> Option<Arc<Mutex<Reservation>>> {
        let mut buffered = self.buffered.lock();
        let new = || {
            Arc::new(Mutex::new(
                self.port.options.capacity.reservation(Holder::Anybody),
            ))
        };
        let shared = buffered.upgrade().unwrap_or_else(new);
        *buffered = Arc::downgrade(&shared);
        let mut reservation = shared.lock();
        let total = (reservation.bytes() + bytes).min(WINDOW_BYTES as usize);
        let has_room = total == reservation.bytes()
            || reservation.try_grow_to(total, request_body::priority(bytes));
        drop(reservation);
        has_room.then_some(shared)
    }

    /// Reads the body and makes the connection busy, both within the holder's share.
    pub(super) async fn admit(
        self: &Arc<Self>,
        request: Request,
        active: &ActiveRequest,
        holder: &Holder,
    ) -> Result<Request, Refusal> {
        let options = &self.port.options;
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        let is_probe = is_read && !request.headers().contains_key(header::UPGRADE);
        let (mut parts, mut body) = request.into_parts();
        if options.streaming_paths.contains(&parts.uri.path()) {
            parts.extensions.insert((self.clone(), holder.clone()));
        } else if !body.is_end_stream() {
            body = request_body::read(body, parts.uri.path(), options, active, holder)
                .await?
                .into();
        }

        if !active.try_become_busy(
            holder,
            if is_probe {
                Priority::High
            } else {
                Priority::Normal
            },
        ) {
            let limit = options.capacity.max_connections();
            let message = format!(
                "the server is near its limit of {limit} HTTP connections; try again later"
            );
            return Err(Refusal {
                status: StatusCode::SERVICE_UNAVAILABLE,
                message,
            });
        }
        Ok(Request::from_parts(parts, body))
    }

    pub(super) fn refuse(
        &self,
        Refusal { status, message }: Refusal,
        framing: Framing,
    ) -> Response {
        self.warn(Event::Refused(status), &message);
        let mut response = (self.port.error_format)(status, &message);
        if status == StatusCode::SERVICE_UNAVAILABLE {
            response
                .headers_mut()
                .entry(header::RETRY_AFTER)
                .or_insert(HeaderValue::from_static("1"));
        }
        self.without_reading_body(response, framing)
    }

    /// Prepares a response that is sent while the client may still be sending the body.
    pub(super) fn without_reading_body(
        &self,
        mut response: Response,
        framing: Framing,
    ) -> Response {
        if framing.has_body && framing.version < Version::HTTP_2 {
            self.has_unread_body.store(true, Relaxed);
            response
                .headers_mut()
                .insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

/// What decides whether a connection can go on after a refused request.
#[derive(Clone, Copy)]
pub(super) struct Framing {
    version: Version,
    has_body: bool,
    length: Option<u64>,
}

impl Framing {
    pub(super) fn of(request: &Request) -> Self {
        Self {
            version: request.version(),
            has_body: !request.body().is_end_stream(),
            length: request.body().size_hint().exact(),
        }
    }
}

/// Why a request does not reach its handler.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    pub(super) message: String,
}
