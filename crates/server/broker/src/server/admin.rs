//! The admin port: is it alive, is it ready, what does it count.
//!
//! `/livez` answers as long as the process serves at all. `/readyz` says whether clients can be
//! sent here, with the reasons if not. With `?replicas=in-sync` it also waits until the replicas
//! have caught up after the start. `/metrics` is Prometheus text. The port binds to loopback
//! unless told otherwise and changes nothing: it has no route that writes. `mainstem.http.*` gives
//! it TLS and a login.
//!
//! It is served before the node touches its disks, and until the node has closed them. It has a
//! thread of its own, so that probes do not wait for a start, and the controller does not wait for
//! a scrape of many partitions.
mod login;

use crate::{
    api::services::Services,
    context::{NodeContext, error::StartError, security::providers},
    server::{
        network::advertised_host,
        scrape::{self, PartitionScope},
    },
};
use axum::{
    Json, extract,
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use config::{Properties, ServerConfig};
use host::{
    Host,
    network::{Port, PortOptions},
    threads::TaskThread,
};
use parking_lot::Mutex;
use std::{
    future, io,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};
use web::{Dialect, Need, Operation, Routes, Security, SecuritySettings};

/// What the port takes of the broker's settings.
const SECURITY_SETTINGS: [&str; 13] = [
    "mainstem.http.authentication",
    "mainstem.http.behind.proxy",
    "mainstem.http.ssl.cipher.suites",
    "mainstem.http.ssl.client.auth",
    "mainstem.http.ssl.enabled.protocols",
    "mainstem.http.ssl.key.password",
    "mainstem.http.ssl.keystore.location",
    "mainstem.http.ssl.keystore.password",
    "mainstem.http.ssl.keystore.type",
    "mainstem.http.ssl.truststore.location",
    "mainstem.http.ssl.truststore.password",
    "mainstem.http.ssl.truststore.type",
    "mainstem.http.trusted.proxies",
];

/// Threads that look up the names of other brokers for a scrape.
const LOOKUP_THREADS: usize = 2;

/// What a node does while it does not run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Stage {
    #[default]
    OpeningDirectories,
    FindingController,
    ReadingMetadata,
    WaitingForQuorum,
    RecoveringLogs,
    Registering,
    Stopping,
}

impl Stage {
    fn reason(self) -> &'static str {
        match self {
            Self::OpeningDirectories => "the node is opening its log directories",
            Self::FindingController => {
                "the broker is waiting for the leading controller and its metadata"
            }
            Self::ReadingMetadata => "the node is reading its metadata log",
            Self::WaitingForQuorum => "the node is waiting for a majority of the controllers",
            Self::RecoveringLogs => "the broker is recovering its logs",
            Self::Registering => "the broker is registering with the controller",
            Self::Stopping => "the node is stopping",
        }
    }
}

/// Serves the port until it is dropped.
#[derive(Debug)]
pub(super) struct AdminPort {
    status: Arc<NodeStatus>,
    /// `None` if the port is turned off.
    server: Option<(SocketAddr, TaskThread)>,
}

#[derive(Debug, Default)]
struct NodeStatus {
    stage: Mutex<Stage>,
    services: OnceLock<Arc<Services>>,
    /// It stays set. Otherwise a burst of records could make all brokers unready at once, and new
    /// clients would find none.
    has_caught_up: AtomicBool,
}

impl NodeStatus {
    /// Whether all replicas of this broker have been in sync together since its start.
    fn has_caught_up(&self) -> bool {
        let has_caught_up = self.has_caught_up.load(Relaxed)
            || self
                .services
                .get()
                .is_some_and(|services| is_in_sync(&services.node));
        self.has_caught_up.fetch_or(has_caught_up, Relaxed);
        has_caught_up
    }
}

/// Leaves out replicas that a move is adding, and those without a leader to copy from.
fn is_in_sync(node: &NodeContext) -> bool {
    let id = node.node_id;
    node.image()
        .topics()
        .flat_map(|topic| topic.partitions.values())
        .filter(|partition| partition.leader.is_some() && partition.replicas.contains(&id))
        .all(|partition| partition.isr.contains(&id) || partition.adding_replicas.contains(&id))
}

impl AdminPort {
    /// Binds and serves `mainstem.admin.listener`. A simulated machine has no such port.
    pub(super) fn open(host: &Host, config: &ServerConfig) -> Result<Self, StartError> {
        let status = Arc::<NodeStatus>::default();
        let name = config.node.mainstem_admin_listener.clone();
        if name.is_empty() || host.network.is_simulated() {
            return Ok(Self {
                status,
                server: None,
            });
        }

        let port = open_port(&name, config).map_err(|source| StartError::Bind {
            address: name.clone(),
            source,
        })?;
        let address = port.address();
        let security = security(config, &status, address).map_err(|reason| StartError::Bind {
            address: name.clone(),
            source: io::Error::new(io::ErrorKind::InvalidData, reason),
        })?;
        let thread = host
            .threads
            .tasks("admin".to_owned(), LOOKUP_THREADS)
            .map_err(StartError::Threads)?;
        let routes = routes(status.clone(), security.clone());
        thread.spawn(async move {
            if let Err(error) = serve(port, &name, routes, security).await {
                tracing::error!(%error, "the admin port stopped");
            }
        });
        Ok(Self {
            status,
            server: Some((address, thread)),
        })
    }

    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(|(address, _)| *address)
    }

    /// Sets the reason that `/readyz` gives while the node does not run.
    pub(super) fn set_stage(&self, stage: Stage) {
        *self.status.stage.lock() = stage;
    }

    pub(super) fn set_services(&self, services: Arc<Services>) {
        self.status
            .services
            .set(services)
            .expect("a node is started once");
    }
}

/// The port has no advertised name of its own. Others look for it at the host of the node.
fn open_port(name: &str, config: &ServerConfig) -> io::Result<Port> {
    let first_listener = config.listeners.first();
    let host = first_listener.map(|listener| advertised_host(config, listener));
    let options = PortOptions {
        advertised_host: host.as_deref(),
        ..PortOptions::default()
    };
    Port::open(name, options)
}

fn security(
    config: &ServerConfig,
    status: &Arc<NodeStatus>,
    address: SocketAddr,
) -> Result<Security, String> {
    let mut settings = providers::resolve(&config.properties, &Properties::new())?;
    settings.retain(|key, _| SECURITY_SETTINGS.contains(&key.as_str()));
    let opened = SecuritySettings::read(Dialect::Mainstem, &settings)
        .and_then(|settings| settings.open(login::NodeUsers::of(config, status)))
        .and_then(|security| security.check(address).map(|()| security));
    opened.map_err(|refusal| refusal.to_string())
}

/// `web` limits the connections and closes idle ones.
async fn serve(port: Port, name: &str, routes: Routes, security: Security) -> io::Result<()> {
    let acceptor = port.into_acceptor()?;
    let as_text =
        |status: StatusCode, message: &str| (status, format!("{message}\n")).into_response();
    let mut options = web::ServerOptions::new("admin");
    // The port may be bound by a name that resolves to loopback. Probes then use that name.
    options
        .allowed_hosts
        .extend(name.rsplit_once(':').map(|(host, _)| host.to_owned()));
    options.security = security;
    web::serve_routes(acceptor, options, routes, as_text, future::pending()).await
}

fn routes(status: Arc<NodeStatus>, security: Security) -> Routes {
    let metrics = move |node: extract::State<Arc<NodeStatus>>, uri: Uri| async move {
        metrics(&node, &security, &uri).await
    };
    let unknown = async || {
        (
            StatusCode::NOT_FOUND,
            "there is /livez, /readyz and /metrics\n",
        )
    };
    Routes::new()
        .get("/livez", Need::Nothing, async || {
            Json(serde_json::json!({ "status": "ok" }))
        })
        .get("/readyz", Need::Nothing, readyz)
        .get("/metrics", Need::Cluster(Operation::Describe), metrics)
        .map(|router| router.fallback(unknown).with_state(status))
}

async fn readyz(extract::State(node): extract::State<Arc<NodeStatus>>, uri: Uri) -> Response {
    let mut reasons = match node
        .services
        .get()
        .filter(|services| services.node.is_running())
    {
        Some(services) => services.reasons_not_ready(),
        None => vec![node.stage.lock().reason()],
    };

    let awaits_replicas = has_parameter(&uri, "replicas=in-sync");
    if awaits_replicas && reasons.is_empty() && !node.has_caught_up() {
        reasons.push("the broker's replicas are catching up");
    }
    if has_parameter(&uri, "parts=running")
        && let Some(services) = node.services.get()
    {
        reasons.extend(services.node.parts.reason_not_ready());
    }

    let (code, status) = match reasons.is_empty() {
        true => (StatusCode::OK, "ready"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "not ready"),
    };
    (
        code,
        Json(serde_json::json!({ "status": status, "reasons": reasons })),
    )
        .into_response()
}

fn has_parameter(uri: &Uri, wanted: &str) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter == wanted)
}

async fn metrics(node: &NodeStatus, security: &Security, uri: &Uri) -> Response {
    let scope = if has_parameter(uri, "partitions=own") {
        PartitionScope::Own
    } else {
        PartitionScope::All
    };
    let text = match node.services.get() {
        Some(services) if services.node.is_running() => scrape::text(services, scope).await,
        services => scrape::text_while_not_running(services.map(|services| &**services)),
    };
    (
        [(header::CONTENT_TYPE, telemetry::CONTENT_TYPE)],
        text + &security.metrics("admin"),
    )
        .into_response()
}
