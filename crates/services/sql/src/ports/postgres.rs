//! The port for PostgreSQL's protocol, which the crate `postgres_wire` speaks.
//!
//! Each connection has a thread, so a lookup by key needs no hand-over, and a slow query holds up
//! no other port. TLS and the login are those of the REST API.
mod changes;
mod clients;
mod connection;
mod results;
mod statements;
mod views;

use crate::server::Server;
use clients::Clients;
use sql_runtime::cluster::interface::BoxFuture;
use sql_statements::adhoc::{control::Control, sessions::SHUTDOWN_TIMEOUT};
use std::{
    io,
    net::{Shutdown, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use web::BlockingConnection;

/// The name of the port in the audit log.
const PORT: &str = "PostgreSQL";
/// A client that takes no bytes for so long loses its connection.
const WRITE_TIMEOUT: Duration = Duration::from_secs(300);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

impl Server {
    /// Serves PostgreSQL's protocol until `stop` is ready, and then ends all its connections.
    ///
    /// It fails only at the start: if the files of TLS or of the login cannot be used, or passwords
    /// would cross a network in plain text.
    pub fn serve_postgres(
        self,
        listener: TcpListener,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, io::Result<()>> {
        self.serve_postgres_port(listener.into(), stop)
    }

    /// Like [`Self::serve_postgres`], for a port with a socket for IPv4 and one for IPv6.
    pub fn serve_postgres_port(
        self,
        listener: web::Acceptor,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            let security = self
                .components
                .environment
                .open_security()
                .map_err(io::Error::other)?;
            let address = listener.local_addr()?;
            security.check(address).map_err(io::Error::other)?;
            security.report(PORT, address);
            let clients = Arc::new(Clients::new(self.clone()));
            tokio::select! {
                () = accept_connections(&self, listener, &clients) => {}
                () = clients.watch_users() => {}
                () = stop => {}
            }
            // The first round lets each thread tell its client why.
            for how in [Shutdown::Read, Shutdown::Both] {
                clients.stop(how);
                let _ = timeout(SHUTDOWN_TIMEOUT, clients.all_ended()).await;
            }
            Ok(())
        })
    }
}

async fn accept_connections(server: &Server, listener: web::Acceptor, clients: &Arc<Clients>) {
    loop {
        clients.make_room().await;
        let Ok(accepted) = timeout(SWEEP_INTERVAL, listener.accept()).await else {
            continue;
        };
        if let Err(error) =
            accepted.and_then(|(stream, peer)| start_connection(server, stream, peer, clients))
        {
            tracing::warn!("cannot accept a PostgreSQL connection: {error}");
            sleep(ACCEPT_BACKOFF).await;
        }
    }
}

fn start_connection(
    server: &Server,
    stream: TcpStream,
    peer: SocketAddr,
    clients: &Arc<Clients>,
) -> io::Result<()> {
    // This fails if the client has left already.
    let Ok(transport) = BlockingConnection::new(
        stream.into_std()?,
        server.components.environment.security(),
        PORT,
        WRITE_TIMEOUT,
    ) else {
        return Ok(());
    };

    let transport = transport.with_peer(peer);

    let socket = Arc::clone(transport.socket());
    let control = Control::new(
        server.components.adhoc.limits(),
        Box::new(move || socket.is_closed()),
    );
    let registration = clients.register(transport.socket(), &control)?;
    let backend = connection::ServerBackend::new(
        server.clone(),
        transport,
        Arc::clone(&control),
        registration,
    );
    control.spawn(Box::new(move || backend.serve()))
}
