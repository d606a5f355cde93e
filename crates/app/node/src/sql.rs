//! The SQL role: a server with ksqlDB's statements and REST API.
use crate::{
    Error, Listener, Role, RoleFuture, listener,
    service::{Service, Shutdown, Threads},
};
use client::{Admin, Cluster};
use config::{
    Properties,
    policy::{Notice, Refusal, Refusals},
};
use sql::server::{Applications, Host, KafkaCluster, Parts, Server};
use std::{fmt, io, net::SocketAddr, sync::Arc};
use tokio::sync::watch;

/// The name of the role in messages.
pub const NAME: &str = "SQL";
/// The name of its port for PostgreSQL's protocol in messages.
pub const POSTGRES_NAME: &str = "SQL's PostgreSQL port";
/// The port of the REST API without the setting `listeners`.
pub const DEFAULT_PORT: u16 = 8088;
/// Threads of a server that starts on demand. It shares the machine with a broker, and is often
/// idle.
const ON_DEMAND_THREADS: usize = 2;

/// Settings with which a SQL server may run.
pub struct Settings {
    properties: Properties,
    client: client::Config,
    address: SocketAddr,
    notices: Vec<Notice>,
    scheme: &'static str,
    postgres_address: Option<SocketAddr>,
    postgres_listener: Option<Listener>,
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
    /// Checks the settings of ksqlDB's `ksql-server.properties`, and the certificates and users
    /// that they name.
    pub fn review(properties: Properties) -> Result<Self, Error> {
        let mut notices = sql::server::review_settings(&properties)?;
        let client = sql::server::client_config(&properties)?;
        let address = listener::address(&properties, DEFAULT_PORT, &mut notices)?;
        let security = sql::server::open_security(&properties)?;
        let refused = |refusal| Refusals(vec![refusal]);
        let postgres_address = postgres_address(&properties).map_err(refused)?;
        postgres_address
            .into_iter()
            .chain([address])
            .try_for_each(|it| security.check(it))
            .map_err(refused)?;
        Ok(Self {
            properties,
            client,
            address,
            notices,
            scheme: security.scheme(),
            postgres_address,
            postgres_listener: None,
        })
    }

    /// Serves PostgreSQL's protocol on this port.
    #[must_use]
    pub fn with_postgres(self, listener: Listener) -> Self {
        Self {
            postgres_listener: Some(listener),
            ..self
        }
    }

    /// Returns the settings without effect, which the caller must show.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        self.scheme
    }

    /// Opens the port that `listeners` names.
    pub fn bind(&self) -> Result<Listener, Error> {
        self.bind_port(NAME, self.address)
    }

    fn bind_port(&self, name: &'static str, address: SocketAddr) -> Result<Listener, Error> {
        let advertised = self.properties.get("ksql.advertised.listener");
        let advertised = advertised.and_then(|text| web::Listener::parse(text).ok());
        let host = advertised.map_or_else(host::machine::name, |(listener, _)| listener.host);
        Listener::bind_advertised(name, address, Some(&host))
    }
}

fn postgres_address(properties: &Properties) -> Result<Option<SocketAddr>, Refusal> {
    const KEY: &str = "mainstem.postgres.listeners";
    let Some(value) = properties
        .get(KEY)
        .map(|it| it.trim())
        .filter(|it| !it.is_empty())
    else {
        return Ok(None);
    };

    let address = value
        .trim_start_matches("postgresql://")
        .trim_start_matches("postgres://");
    let parsed = web::Listener::parse(&format!("http://{address}"))
        .ok()
        .filter(|(_, others)| others.is_empty());
    let resolved = parsed.and_then(|(listener, _)| listener.resolve().ok());
    resolved
        .map(Some)
        .ok_or_else(|| Refusal::new(KEY, value, "expected one address such as `localhost:15432`"))
}

/// Returns the URL that clients of PostgreSQL take for this address.
pub fn postgres_url(address: SocketAddr) -> String {
    format!("postgresql://{address}/mainstem")
}

/// When a server starts, and where its statements come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Starts at once, and takes statements from clients.
    Interactive,
    /// Starts with its first client, or at once if the cluster has queries from an earlier run.
    /// Until then it needs almost no memory and creates no topic. It is ready at once, because
    /// clients wait for it.
    OnDemand,
    /// Runs these statements, and takes no others.
    Headless(String),
}

/// A running SQL server.
#[derive(Debug)]
pub struct Handle {
    address: SocketAddr,
    is_ready: watch::Receiver<bool>,
    service: Service,
    postgres_address: Option<SocketAddr>,
}

impl Handle {
    /// Returns the address of the port for PostgreSQL's protocol, if the server has one.
    pub fn postgres_address(&self) -> Option<SocketAddr> {
        self.postgres_address
    }
}

/// Starts a server in the background. [`Role::ready`] fails if it cannot reach its cluster.
pub fn start(mut settings: Settings, listener: Listener, mode: Mode) -> Result<Handle, Error> {
    if let (None, Some(address)) = (&settings.postgres_listener, settings.postgres_address) {
        settings.postgres_listener = Some(settings.bind_port(POSTGRES_NAME, address)?);
    }
    let postgres_address = settings.postgres_listener.as_ref().map(Listener::address);

    // Each query has connections of its own.
    storage::raise_open_file_limit();
    let is_on_demand = mode == Mode::OnDemand;
    let threads = Threads::start(NAME, "sql", is_on_demand.then_some(ON_DEMAND_THREADS))?;
    let address = listener.address();
    let (ready, is_ready) = watch::channel(is_on_demand);
    let service = Service::spawn(NAME, threads, |shutdown| {
        Box::pin(run(settings, listener, mode, ready, shutdown))
    });
    Ok(Handle {
        address,
        is_ready,
        service,
        postgres_address,
    })
}

async fn run(
    mut settings: Settings,
    listener: Listener,
    mode: Mode,
    ready: watch::Sender<bool>,
    shutdown: Shutdown,
) -> Result<(), Error> {
    let postgres = settings.postgres_listener.take();
    let server = tokio::select! {
        server = Box::pin(start_server(settings, (&listener, postgres.as_ref()), mode)) => server?,
        () = shutdown.clone().requested() => return Ok(()),
    };
    let listener = listener.into_tokio().map_err(cannot_serve)?;
    let postgres = postgres
        .map(Listener::into_tokio)
        .transpose()
        .map_err(cannot_serve)?;
    let postgres = postgres.map(|it| {
        server
            .clone()
            .serve_postgres_port(it, Box::pin(shutdown.clone().requested()))
    });
    let postgres = postgres.unwrap_or_else(|| Box::pin(std::future::ready(Ok(()))));
    ready.send_replace(true);

    let rest = Box::pin(sql::rest::serve_port(
        server,
        listener,
        shutdown.requested(),
    ));
    tokio::try_join!(biased; postgres, rest)
        .map(drop)
        .map_err(cannot_serve)
}

async fn start_server(
    settings: Settings,
    (rest, postgres): (&Listener, Option<&Listener>),
    mode: Mode,
) -> Result<Server, Error> {
    if mode == Mode::OnDemand && !has_queries(settings.client.clone()).await? {
        tokio::select! {
            waited = rest.wait_for_client() => waited.map_err(cannot_serve)?,
            Some(waited) = async { Some(postgres?.wait_for_client().await) } => waited.map_err(cannot_serve)?,
        }
    }

    open(settings, mode).await
}

/// Starts a server without ports on the caller's runtime, which must have several threads.
pub async fn open(settings: Settings, mode: Mode) -> Result<Server, Error> {
    let Settings {
        properties, client, ..
    } = settings;
    let cluster = Cluster::connect(client).await?;
    let host = Host::of_this_machine().with_registry(&properties);
    let host = Arc::new(host.map_err(|error| Error::SqlRegistry(error.message))?);
    let service_id = properties
        .get("ksql.service.id")
        .map_or("default_", String::as_str);
    let queries = Arc::new(Applications::new(
        cluster.clone(),
        service_id,
        Arc::clone(&host),
    ));
    let parts = Parts {
        cluster: Arc::new(KafkaCluster::new(cluster)),
        queries,
        host,
        settings: properties,
    };
    let statements = match &mode {
        Mode::Headless(statements) => Some(statements.as_str()),
        Mode::Interactive | Mode::OnDemand => None,
    };

    // The caller has shown the notices.
    Server::start_with(parts, statements, drop)
        .await
        .map_err(|failure| match statements {
            Some(_) => Error::SqlStatement {
                message: failure.message,
                statement: failure.statement,
            },
            None => Error::SqlStart(failure.message),
        })
}

/// Whether a SQL server has run in this cluster. The connections are closed afterwards.
async fn has_queries(config: client::Config) -> Result<bool, Error> {
    let topics = Admin::new(&Cluster::connect(config).await?)
        .list_topics()
        .await?;
    Ok(topics
        .iter()
        .any(|topic| topic.name.starts_with("_confluent-ksql-")))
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

    /// Ends all push queries.
    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        Box::pin(self.service.stop())
    }
}
