//! The registry role: a schema registry with Confluent's REST API.
use crate::{
    Error, Listener, Role, RoleFuture,
    service::{Service, Shutdown, Threads},
};
use config::{
    Properties,
    policy::{Notice, Refusals},
};
use registry::Server;
use std::{io, net::SocketAddr};
use tokio::sync::watch;

/// The name of the role in messages.
pub const NAME: &str = "the schema registry";
/// The port of the REST API without the setting `listeners`.
pub const DEFAULT_PORT: u16 = 8081;
/// Threads of a server that shares its process with a broker.
const EMBEDDED_THREADS: usize = 2;

/// Settings with which a registry may run.
#[derive(Debug)]
pub struct Settings {
    server: registry::Settings,
    address: SocketAddr,
    is_embedded: bool,
}

impl Settings {
    /// Checks the settings of Confluent's `schema-registry.properties`, and the certificates and
    /// users that they name.
    pub fn review(properties: &Properties) -> Result<Self, Error> {
        let server = registry::Settings::review(properties)?;
        let address = server.listener().resolve()?;
        server
            .security()
            .check(address)
            .map_err(|refusal| Refusals(vec![refusal]))?;
        Ok(Self {
            server,
            address,
            is_embedded: false,
        })
    }

    /// Returns the settings for a broker in the same process.
    ///
    /// Such a server starts with its first client, or at once if the cluster has schemas. It is
    /// ready at once, because clients wait for it. Until its first write it creates no topic and
    /// joins no group.
    pub fn embedded(kafka: impl std::fmt::Display) -> Result<Self, Error> {
        let server = registry::Settings::embedded(&kafka.to_string())?;
        Ok(Self {
            address: server.listener().resolve()?,
            server,
            is_embedded: true,
        })
    }

    /// Returns the settings without effect, which the caller must show.
    pub fn notices(&self) -> &[Notice] {
        self.server.notices()
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        self.server.security().scheme()
    }

    /// Opens the port that `listeners` names.
    pub fn bind(&self) -> Result<Listener, Error> {
        Listener::bind_advertised(NAME, self.address, Some(self.server.advertised_host()))
    }
}

/// A running registry.
#[derive(Debug)]
pub struct Handle {
    address: SocketAddr,
    is_ready: watch::Receiver<bool>,
    service: Service,
}

/// Starts a server in the background. It is ready when it has read its topic. Writes wait for the
/// election after that.
pub fn start(settings: Settings, listener: Listener) -> Result<Handle, Error> {
    let threads = Threads::start(
        NAME,
        "registry",
        settings.is_embedded.then_some(EMBEDDED_THREADS),
    )?;
    let address = listener.address();
    let (ready, is_ready) = watch::channel(settings.is_embedded);
    let service = Service::spawn(NAME, threads, |shutdown| {
        Box::pin(run(settings, listener, ready, shutdown))
    });
    Ok(Handle {
        address,
        is_ready,
        service,
    })
}

async fn run(
    settings: Settings,
    listener: Listener,
    ready: watch::Sender<bool>,
    shutdown: Shutdown,
) -> Result<(), Error> {
    let server = tokio::select! {
        server = Box::pin(start_server(settings, &listener)) => server?,
        () = shutdown.clone().requested() => return Ok(()),
    };
    let listener = listener.into_tokio().map_err(cannot_serve)?;
    ready.send_replace(true);
    Box::pin(server.serve_port(listener, shutdown.requested()))
        .await
        .map_err(failure)
}

async fn start_server(settings: Settings, listener: &Listener) -> Result<Server, Error> {
    if settings.is_embedded && !settings.server.has_topic().await? {
        listener.wait_for_client().await.map_err(cannot_serve)?;
    }
    Server::start(settings.server).await.map_err(failure)
}

fn failure(error: registry::Error) -> Error {
    match error {
        registry::Error::Cluster(error) => error.into(),
        registry::Error::Serve(source) => cannot_serve(source),
        error => cannot_serve(io::Error::other(error)),
    }
}

fn cannot_serve(source: io::Error) -> Error {
    Error::Serve { role: NAME, source }
}

impl Role for Handle {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(self.service.ready(&mut self.is_ready))
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(self.service.failed())
    }

    /// Leaves the group, so that another server leads at once.
    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        Box::pin(self.service.stop())
    }
}
