//! The Connect role: a worker with all built-in connectors, and its REST API.
mod pages;

#[doc(hidden)]
pub use connect::forget_connectors;
pub use connect::private_files;
pub use pages::pages;

use crate::{
    Error, Listener, Role, RoleFuture, listener,
    service::{Service, Threads},
};
use config::{Properties, policy::Notice};
use connect::{Connect, catalogue::Catalogue};
use std::{fmt, net::SocketAddr};

/// The name of the role in messages.
pub const NAME: &str = "Kafka Connect";
/// The port of the REST API without the setting `listeners`.
pub const DEFAULT_PORT: u16 = 8083;

/// Settings with which a worker may run.
pub struct Settings {
    properties: Properties,
    address: SocketAddr,
    notices: Vec<Notice>,
}

/// Leaves the values out, because they can be secrets.
impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl Settings {
    /// Checks the settings of Kafka's `worker.properties`.
    pub fn review(mut properties: Properties) -> Result<Self, Error> {
        listener::fall_back_to_rest_port(&mut properties, DEFAULT_PORT);
        let notices = connect::review_settings(&catalogue(), &properties)?;
        // The worker's review has named the listeners that are not served.
        let address = listener::address(&properties, DEFAULT_PORT, &mut Vec::new())?;
        Ok(Self {
            properties,
            address,
            notices,
        })
    }

    /// Returns the settings without effect, which the caller must show.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Returns the port that `listeners` names. It is 0 for any free one.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Asks the worker's cluster for its id. Returns `None` if it cannot be reached now.
    pub async fn cluster_id(&self) -> Option<String> {
        Connect::cluster_id_for(&self.properties).await
    }

    /// Opens the port that `listeners` names.
    pub fn bind(&self) -> Result<Listener, Error> {
        let host = self.properties.get("rest.advertised.host.name").cloned();
        let host = host.unwrap_or_else(host::machine::name);
        Listener::bind_advertised(NAME, self.address, Some(&host))
    }
}

fn catalogue() -> Catalogue {
    let mut catalogue = Catalogue::new([connectors::all(), files::all()].concat());
    catalogue
        .transformations
        .extend(connectors::mongodb::transformations(
            &catalogue.transformations,
        ));
    catalogue
        .transformations
        .extend(connect_sql::transformations());
    catalogue.predicates.extend(connect_sql::predicates());
    catalogue
}

/// A running worker.
#[derive(Debug)]
pub struct Handle {
    worker: Connect,
    address: SocketAddr,
    service: Service,
}

/// Starts a worker. A standalone worker connects to its cluster when its first connector starts.
pub fn start(settings: &Settings, listener: Listener) -> Result<Handle, Error> {
    let threads = Threads::start(NAME, "connect", None)?;
    let worker = {
        let _context = threads.enter();
        let started = Connect::start_without_notices(catalogue(), &settings.properties);
        started.map_err(|error| Error::ConnectStart(Box::new(error)))?
    };
    let address = listener.address();
    let api = worker.clone();
    let service = Service::spawn(NAME, threads, |shutdown| {
        Box::pin(async move {
            let failed = |source| Error::Serve { role: NAME, source };
            connect::rest::serve_port(
                api,
                listener.into_tokio().map_err(failed)?,
                shutdown.requested(),
            )
            .await
            .map_err(failed)
        })
    });
    Ok(Handle {
        worker,
        address,
        service,
    })
}

impl Handle {
    /// Returns the worker, to control its connectors without HTTP.
    pub fn worker(&self) -> &Connect {
        &self.worker
    }
}

impl Role for Handle {
    fn address(&self) -> SocketAddr {
        self.address
    }

    /// In distributed mode, waits until the worker has joined its group.
    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(async {
            tokio::select! {
                () = self.worker.ready() => Ok(()),
                error = self.service.failed() => Err(error),
            }
        })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(self.service.failed())
    }

    /// Commits the offsets of all connectors, so the cluster must still run.
    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        Box::pin(async move {
            self.worker.stop().await;
            self.service.stop().await
        })
    }
}
