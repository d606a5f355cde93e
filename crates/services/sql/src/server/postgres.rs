//! The port for PostgreSQL's protocol, which the crate `postgres_wire` speaks.
//!
//! Each connection has a thread, so a lookup by key needs no hand-over, and a slow query holds up no other port. TLS and the
//! login are those of the REST API.
mod clients;
mod connection;
mod results;
mod statements;

pub(super) use statements::offset_of;

use super::{BoxFuture, Server, adhoc::Control};
use clients::Clients;
use std::{io, net::Shutdown, sync::Arc, time::Duration};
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
pub(super) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

impl Server {
    /// Serves PostgreSQL's protocol until `stop` is ready, and then ends all its connections.
    ///
    /// It fails only at the start: if the files of TLS or of the login cannot be used, or passwords would cross a network in
    /// plain text.
    pub fn serve_postgres(
        self,
        listener: TcpListener,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            let security = self.open_security().map_err(io::Error::other)?;
            let address = listener.local_addr()?;
            security.check(address).map_err(io::Error::other)?;
            security.report(PORT, address);
            let clients = Arc::new(Clients::new(self.clone()));
            tokio::select! {
                () = self.accept_postgres(listener, &clients) => {}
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

    async fn accept_postgres(&self, listener: TcpListener, clients: &Arc<Clients>) {
        loop {
            clients.make_room().await;
            let Ok(accepted) = timeout(SWEEP_INTERVAL, listener.accept()).await else {
                continue;
            };
            if let Err(error) =
                accepted.and_then(|(stream, _)| self.start_connection(stream, clients))
            {
                tracing::warn!("cannot accept a PostgreSQL connection: {error}");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }

    fn start_connection(&self, stream: TcpStream, clients: &Arc<Clients>) -> io::Result<()> {
        // This fails if the client has left already.
        let Ok(transport) =
            BlockingConnection::new(stream.into_std()?, self.security(), PORT, WRITE_TIMEOUT)
        else {
            return Ok(());
        };

        let socket = Arc::clone(transport.socket());
        let control = Control::new(self, Box::new(move || socket.is_closed()));
        let registration = clients.register(transport.socket(), &control)?;
        let backend = connection::ServerBackend::new(
            self.clone(),
            transport,
            Arc::clone(&control),
            registration,
        );
        control.spawn(Box::new(move || backend.serve()))
    }
}
