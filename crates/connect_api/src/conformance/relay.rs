//! A TCP relay on loopback whose connections can go silent.

use std::net::{Ipv4Addr, SocketAddr};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::{JoinHandle, JoinSet},
};

/// Passes connections on to a server until it is dropped.
#[derive(Debug)]
pub struct Relay {
    address: SocketAddr,
    /// Each change silences the open connections. While it is `true`, new ones are silent too.
    silence: watch::Sender<bool>,
    listener: JoinHandle<()>,
}

impl Relay {
    /// Listens on a free port.
    pub async fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
            .await
            .expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let (silence, receiver) = watch::channel(false);
        let listener = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(relay(client, server, receiver.clone()));
            }
        });
        Self {
            address,
            silence,
            listener,
        }
    }

    /// Returns the address for the connector.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Keeps the present connections open, and passes nothing more on them. New connections work.
    pub fn silence_open_connections(&self) {
        self.silence.send_replace(false);
    }

    /// Passes nothing more on any connection.
    pub fn silence_all_connections(&self) {
        self.silence.send_replace(true);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.listener.abort();
    }
}

async fn relay(mut client: TcpStream, server: SocketAddr, mut silence: watch::Receiver<bool>) {
    let is_silent = *silence.borrow_and_update();
    let Ok(mut server) = TcpStream::connect(server).await else {
        return;
    };
    if !is_silent {
        tokio::select! {
            biased;
            _ = silence.changed() => {}
            _ = copy_bidirectional(&mut client, &mut server) => return,
        }
    }
    std::future::pending::<()>().await;
}
