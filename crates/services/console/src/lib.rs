//! The console: the whole platform in a browser.
//!
//! [`serve`] serves three things on one port, so that a browser sees one origin:
//!
//! - The pages, which are the plain JavaScript modules in `page/`, and those of the SQL server's
//!   page.
//! - `/api/`, which describes and changes a cluster through the Kafka protocol.
//! - `/registry/`, `/connect/NAME/` and `/sql/`, which pass requests on to the servers in the
//!   [`Settings`].
//!
//! Each further cluster has all of this below `/clusters/NAME/`, with its own login.
//!
//! A browser logs in with a password or through an OpenID Connect provider, and then has a cookie.
//!
//! Invariant: a request runs with the rights of its caller. It uses a Kafka client that has logged
//! in with the caller's credentials, so the brokers decide. Only the sampler behind rates and
//! charts uses the console's own client, and a response has its numbers only for the topics and
//! groups that the caller may describe.
//!
//! Nothing is connected and nothing is sampled before the first request.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod access;
mod api;
mod error;
mod files;
mod history;
mod login;
mod proxy;
mod read_only;
mod records;
mod settings;
mod uploads;

pub use settings::{DEFAULT_PORT, InternalDecoder, Settings};

use axum::response::IntoResponse;
use std::{io, sync::Arc};
use tokio::{net::TcpListener, sync::watch};
use transport::oauth::now_ms;
use web::{Routes, ServerOptions};

/// Room for a record of several MiB, written in hexadecimal digits.
const MAX_BODY_BYTES: usize = 8 << 20;

/// What all requests for one cluster share.
struct Console {
    settings: Settings,
    /// Those of all clusters of the port. The first is at its root.
    cluster_names: Vec<String>,
    clients: access::Clients,
    sessions: Arc<login::Sessions>,
    sampler: history::Sampler,
    uploads: uploads::Uploads,
    /// Two replays of a dead letter queue at once would send its records twice.
    replay_lock: tokio::sync::Mutex<()>,
    /// Becomes true when the server stops. Endless responses end then.
    stopping: watch::Sender<bool>,
}

type Shared = Arc<Console>;

impl Console {
    fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopping = self.stopping.subscribe();
        async move {
            let _ = stopping.wait_for(|is_stopping| *is_stopping).await;
        }
    }
}

/// Serves the console until `stop` is ready. It fails only at the start, as [`web::serve_routes`]
/// does.
pub async fn serve(
    settings: Settings,
    listener: TcpListener,
    stop: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    serve_port(settings, listener.into(), stop).await
}

/// Like [`serve`], for a port with a socket for IPv4 and one for IPv6.
pub async fn serve_port(
    mut settings: Settings,
    listener: web::Acceptor,
    stop: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let mut options = ServerOptions::new("console");
    options.max_body_bytes = MAX_BODY_BYTES;
    let others = std::mem::take(&mut settings.others);
    let all = || std::iter::once(&settings).chain(&others);
    options
        .allowed_hosts
        .extend(all().filter_map(|it| Some(it.provider.as_ref()?.console_host())));

    let names: Vec<_> = all().map(|it| it.name.clone()).collect();
    let port = listener.local_addr()?.port();
    let stopping = watch::Sender::new(false);
    let (security, mut routes) = site(
        settings,
        login::Sessions::new(port),
        names.clone(),
        stopping.clone(),
    );
    options.security = security;

    for other in others {
        let prefix = format!("/clusters/{}", other.name);
        let sessions = login::Sessions::new(port).of_cluster(&other.name);
        let (security, mounted) = site(other, sessions, names.clone(), stopping.clone());
        routes = routes.mount(prefix, security, mounted);
    }

    let stop = async move {
        stop.await;
        stopping.send_replace(true);
    };
    let error_format: web::ErrorFormat =
        |status, message| error::Error::new(status, message).into_response();
    web::serve_routes(listener, options, routes, error_format, stop).await
}

/// Returns the login and the routes of one cluster.
fn site(
    settings: Settings,
    sessions: login::Sessions,
    cluster_names: Vec<String>,
    stopping: watch::Sender<bool>,
) -> (web::Security, Routes) {
    let sessions = Arc::new(sessions);
    let mut security = settings.security.clone();
    if let Some(login) = &mut security.login {
        login.browser_sessions = Some(Arc::clone(&sessions) as _);
    }

    let (clients, sampler, replay_lock) = Default::default();
    let console = Arc::new(Console {
        settings,
        cluster_names,
        clients,
        sessions,
        sampler,
        uploads: uploads::Uploads::default(),
        replay_lock,
        stopping,
    });
    (security, routes().map(|router| router.with_state(console)))
}

fn routes() -> Routes<Shared> {
    files::add_routes(proxy::add_routes(login::add_routes(api::routes())))
}
