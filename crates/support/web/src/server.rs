//! Serves an HTTP port, so that no client can exhaust the files or the memory of the process.
//!
//! A connection takes this path:
//!
//! 1. `capacity` admits it. At the limit, the connection that has waited longest for its client is
//!    closed to make room.
//! 2. `connection` speaks HTTP/1 or HTTP/2 on it, inside `tls` if the port has that, and closes it
//!    when it is idle. `socket` ends a write that is blocked.
//! 3. `guard` checks the `Host` and the `Origin` of each request.
//! 4. `gate` checks the caller's rights, if the port has a login. `proxies` finds the caller's
//!    address.
//! 5. `request_body` reads the body within the limit of the port, and within the caller's part of
//!    the budget (`shares`).
//! 6. The router responds, and `response_body` keeps the connection busy until the response has
//!    ended.
//!
//! Only waiting for the client has a timeout. A handler, a streaming response and a web socket may
//! be silent for hours. TCP keep-alive detects a client that has vanished meanwhile. `log` reports
//! whatever is refused or closed.

mod blocking;
mod capacity;
mod connection;
mod gate;
mod guard;
mod host_names;
mod log;
mod mount;
mod options;
mod proxies;
mod request_body;
mod response_body;
mod shares;
mod socket;
mod tls;

pub use blocking::{BlockingConnection, BlockingSocket};
pub use capacity::Capacity;
pub use gate::matches_wildcards;
pub(crate) use mount::Mount;
pub use options::{ErrorFormat, ServerOptions};
pub use proxies::FORWARDED_FOR;
pub(crate) use proxies::TrustedProxies;
pub use request_body::{BodyError, BodyLines};
pub use tls::{CertificateState, ServerTls, certificates_in_use};

use crate::{Route, Routes};
use axum::{Router, extract::DefaultBodyLimit, middleware};
use guard::Guard;
use host::network::Acceptor;
use host_names::Machine;
use hyper_util::service::TowerToHyperService;
use log::{Event, Log};
use std::{io, net::SocketAddr, pin::Pin, sync::Arc, time::Duration};
use tokio::{select, sync::watch, task::JoinSet, time};

/// Pause after `accept` has failed. The usual cause is that the process has no file descriptor
/// left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const AUDIT_FLUSH_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// What all connections of a port share.
struct Port {
    options: ServerOptions,
    router: TowerToHyperService<Router>,
    routes: Vec<Route>,
    error_format: ErrorFormat,
    guard: Guard,
    log: Log,
    /// Each with its prefix.
    mounts: Vec<(String, Arc<Port>)>,
}

impl Port {
    fn new(
        options: ServerOptions,
        routes: Routes,
        error_format: ErrorFormat,
        address: SocketAddr,
    ) -> io::Result<Arc<Self>> {
        options.security.check(address).map_err(io::Error::other)?;
        options.security.report(options.name, address);
        let mut router = routes.router.layer(DefaultBodyLimit::disable());
        if options.security.login.is_some() {
            router = router.layer(middleware::from_fn(gate::check));
        }

        let mut mounts = Vec::new();
        for Mount {
            prefix,
            mut security,
            routes,
        } in routes.mounts
        {
            security.tls.clone_from(&options.security.tls);
            security
                .trusted_proxies
                .clone_from(&options.security.trusted_proxies);
            let options = ServerOptions {
                security,
                ..options.clone()
            };
            mounts.push((prefix, Self::new(options, routes, error_format, address)?));
        }

        Ok(Arc::new(Self {
            router: TowerToHyperService::new(router),
            routes: routes.table,
            error_format,
            guard: Guard::new(&options, address.ip(), &Machine::read()),
            log: Log::new(options.name),
            options: options.with_finite_timeouts(),
            mounts,
        }))
    }

    fn has_login(&self) -> bool {
        self.options.security.login.is_some()
            || self.mounts.iter().any(|(_, mount)| mount.has_login())
    }
}

/// Serves `routes` over HTTP/1 and HTTP/2 until `stop` is ready. The listener is an [`Acceptor`], or
/// one of tokio.
///
/// It then accepts no more connections, and gives the requests in progress
/// [`ServerOptions::shutdown_timeout`] to finish. Dropping the future closes all connections at
/// once. It fails only at the start: if the listener has no address, or passwords would cross a
/// network in plain text.
///
/// The body of a request has arrived completely when its handler starts, except on
/// [`ServerOptions::streaming_paths`].
pub async fn serve_routes(
    listener: impl Into<Acceptor>,
    options: ServerOptions,
    routes: Routes,
    error_format: ErrorFormat,
    stop: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    start(
        listener.into(),
        options,
        routes,
        error_format,
        Box::pin(stop),
    )?
    .await;
    Ok(())
}

/// Like [`serve_routes`], for a router whose routes name no rights. With a login, only callers with
/// Alter on the cluster can use them.
pub async fn serve(
    listener: impl Into<Acceptor>,
    options: ServerOptions,
    router: Router,
    error_format: ErrorFormat,
    stop: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    serve_routes(
        listener,
        options,
        Routes::<()>::new().map(|_| router),
        error_format,
        stop,
    )
    .await
}

/// Is not generic and returns a boxed future, so that the server is compiled once, in this crate.
fn start(
    listener: Acceptor,
    mut options: ServerOptions,
    routes: Routes,
    error_format: ErrorFormat,
    stop: BoxFuture<()>,
) -> io::Result<BoxFuture<()>> {
    let address = listener.local_addr()?;
    options
        .allowed_hosts
        .extend(listener.advertised_host().map(str::to_owned));

    let port = Port::new(options, routes, error_format, address)?;
    let audit_writer = port
        .options
        .security
        .start_audit_writer(port.options.name, address)?;
    Ok(Box::pin(async move {
        run(listener, address, port, stop).await;
        if let Some(writer) = audit_writer {
            writer.announce_stop().await;
        }
    }))
}

async fn run(listener: Acceptor, address: SocketAddr, port: Arc<Port>, stop: BoxFuture<()>) {
    let mut connections = JoinSet::new();
    let (stop_connections, stopping) = watch::channel(());
    select! {
        biased;
        () = stop => {}
        never = accept(listener, address, &port, &mut connections, stopping) => never,
        never = flush_audit_log(), if port.has_login() => never,
    }
    drop(stop_connections);

    let finished = async { while connections.join_next().await.is_some() {} };
    if time::timeout(port.options.shutdown_timeout, finished)
        .await
        .is_err()
    {
        let port = port.options.name;
        let count = connections.len();
        tracing::warn!(
            port,
            count,
            "closing HTTP connections that are still busy after the shutdown timeout"
        );
        connections.shutdown().await;
    }
}

/// Reports the events that got no entry, also if no more of them come.
async fn flush_audit_log() -> ! {
    loop {
        time::sleep(AUDIT_FLUSH_INTERVAL).await;
        telemetry::audit::flush();
    }
}

async fn accept(
    listener: Acceptor,
    address: SocketAddr,
    port: &Arc<Port>,
    connections: &mut JoinSet<()>,
    stopping: watch::Receiver<()>,
) -> ! {
    loop {
        let accepted = select! {
            accepted = listener.accept() => accepted,
            // The panic hook has already reported a handler that panicked.
            Some(_) = connections.join_next() => continue,
        };
        match accepted {
            Ok((stream, peer)) => {
                let slot = port.options.capacity.admit().await;
                connections.spawn(connection::serve(
                    port.clone(),
                    stream,
                    peer,
                    slot,
                    stopping.clone(),
                ));
            }
            // The client gave up while it was in the backlog.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                port.log.warn(Event::AcceptFailed, address, &error);
                time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}
