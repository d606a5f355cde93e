//! The console role: the platform in a browser.
use crate::{
    Error, Listener, Role, RoleFuture,
    service::{Service, Shutdown, Threads},
};
use config::{
    Properties,
    policy::{Notice, Refusals},
};
use std::{io, net::SocketAddr, path::PathBuf};

/// The name of the role in messages.
pub const NAME: &str = "the console";
/// The port unless another is chosen.
pub const DEFAULT_PORT: u16 = console::DEFAULT_PORT;
/// Searches run on threads for blocking work, so few are enough.
const THREADS: usize = 2;

/// Settings with which a console may run.
#[derive(Debug)]
pub struct Settings {
    server: console::Settings,
    address: SocketAddr,
}

impl Settings {
    /// Checks the settings of a console on this address, and the certificates that they name.
    pub fn review(properties: &Properties, address: SocketAddr) -> Result<Self, Error> {
        let server = console::Settings::review(properties)?;
        server
            .security_of_clusters()
            .try_for_each(|it| it.check(address))
            .map_err(|refusal| Refusals(vec![refusal]))?;
        Ok(Self { server, address })
    }

    /// Offers the demo, which needs all other parts, and lets it write this SQLite file if the
    /// build has the connectors for databases.
    #[must_use]
    pub fn with_demo(mut self, file: PathBuf) -> Self {
        self.server = self.server.with_demo();
        if cfg!(feature = "databases") {
            self.server = self.server.with_demo_database(file);
        }
        self
    }

    /// Returns the settings without effect, which the caller must show.
    pub fn notices(&self) -> &[Notice] {
        self.server.notices()
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        self.server.security().scheme()
    }

    /// Whether callers must log in, for each cluster.
    pub fn has_login(&self) -> bool {
        self.server
            .security_of_clusters()
            .all(|it| it.login.is_some())
    }

    /// Opens the port.
    pub fn bind(&self) -> Result<Listener, Error> {
        Listener::bind(NAME, self.address)
    }
}

/// A running console.
#[derive(Debug)]
pub struct Handle {
    address: SocketAddr,
    service: Service,
}

/// Starts a console in the background. It is ready at once, and does nothing until a browser
/// connects.
pub fn start(settings: Settings, listener: Listener) -> Result<Handle, Error> {
    let address = listener.address();
    let threads = Threads::start(NAME, "console", Some(THREADS))?;
    let service = Service::spawn(NAME, threads, |shutdown| {
        Box::pin(async {
            run(settings.server, listener, shutdown)
                .await
                .map_err(|source| Error::Serve { role: NAME, source })
        })
    });
    Ok(Handle { address, service })
}

async fn run(
    settings: console::Settings,
    listener: Listener,
    shutdown: Shutdown,
) -> io::Result<()> {
    tokio::select! {
        connected = listener.wait_for_client() => connected?,
        () = shutdown.clone().requested() => return Ok(()),
    }
    let settings = settings.with_internal_decoder(decode_internal);
    Box::pin(console::serve_port(
        settings,
        listener.into_tokio()?,
        shutdown.requested(),
    ))
    .await
}

fn decode_internal(topic: &str, key: &[u8], value: Option<&[u8]>) -> Option<[String; 2]> {
    let mut record = kafka_tools::internal_topics::Decoder::for_topic(topic)?
        .decode(key, value)
        .ok()??;
    record
        .key
        .as_object_mut()?
        .insert("type".to_owned(), record.kind.into());
    Some([record.key.to_string(), record.value.to_string()])
}

impl Role for Handle {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(self.service.failed())
    }

    /// Ends all live tails.
    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        Box::pin(self.service.stop())
    }
}
