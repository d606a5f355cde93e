//! A real broker inside a test of a Rust program, for any Kafka client.
//!
//! Each [`TestBroker`] is a cluster of one node, with a free port on the loopback address and a
//! temporary directory. It has its own threads, so it works in a test with any async runtime, or
//! with none.
//!
//! This is a crate of its own so that a program's tests do not compile Connect and SQL.
//! `mainstem-node` starts those.
#![warn(missing_docs)]

use broker::{Broker, StartError};
use config::ServerConfig;
use std::{
    io,
    sync::mpsc,
    thread::{self, JoinHandle},
};
use tempfile::TempDir;
use tokio::{runtime, sync::oneshot};

const DEFAULTS: [(&str, &str); 5] = [
    ("listeners", "PLAINTEXT://127.0.0.1:0"),
    ("mainstem.admin.listener", ""),
    // The data is deleted at the end, so it need not be safe on the disk.
    ("mainstem.durability", "os"),
    // A group does not wait for more members.
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

/// A running broker. Dropping it stops the broker, and deletes its data.
#[derive(Debug)]
#[must_use = "the broker stops when this is dropped"]
pub struct TestBroker {
    bootstrap_servers: String,
    // The thread ends before its directory is deleted.
    _thread: BrokerThread,
    _directory: TempDir,
}

/// Why a broker does not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is unknown, or has a bad value.
    #[error(transparent)]
    Setting(#[from] config::Error),
    /// The broker would not act on the setting with this key, so the test would not test it.
    #[error("`{0}` has no effect in Mainstem; remove it")]
    NoEffect(String),
    /// The directory or the thread cannot be created.
    #[error("cannot create the directory or the thread of the broker")]
    System(#[from] io::Error),
    /// The broker has refused to start.
    #[error(transparent)]
    Start(#[from] StartError),
}

impl TestBroker {
    /// Starts a broker, and blocks until clients can use it.
    pub fn start() -> Result<Self, Error> {
        Self::start_with(&[])
    }

    /// The same with settings of Kafka's `server.properties`, such as `("num.partitions", "3")`.
    pub fn start_with(settings: &[(&str, &str)]) -> Result<Self, Error> {
        let directory = TempDir::with_prefix("mainstem-")?;
        let config = server_config(&directory.path().to_string_lossy(), settings)?;
        let (report, started) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();
        let thread = thread::Builder::new()
            .name("test-broker".to_owned())
            .spawn(move || {
                if let Err(error) = serve(config, &report, stopped) {
                    let _ = report.send(Err(error));
                }
            })?;

        let thread = BrokerThread(Some((stop, thread)));
        let bootstrap_servers = started.recv().map_err(io::Error::other)??;
        Ok(Self {
            bootstrap_servers,
            _thread: thread,
            _directory: directory,
        })
    }

    /// Returns the value for a client's `bootstrap.servers`: the address of the first listener.
    pub fn bootstrap_servers(&self) -> &str {
        &self.bootstrap_servers
    }
}

fn server_config(directory: &str, settings: &[(&str, &str)]) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::from_properties(
        [&DEFAULTS[..], &[("log.dir", directory)], settings].concat(),
    )?;
    if let Some(unknown) = config.unknown.pop() {
        return Err(unknown.into());
    }
    let keys = config.without_effect();
    match keys.yet.into_iter().chain(keys.ever).next() {
        Some(key) => Err(Error::NoEffect(key)),
        None => Ok(config),
    }
}

/// Runs the broker, and reports its address.
fn serve(
    config: ServerConfig,
    report: &mpsc::Sender<Result<String, Error>>,
    stopped: oneshot::Receiver<()>,
) -> Result<(), Error> {
    runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let broker = Broker::start(config).await?;
            let address = broker
                .kafka_addresses()
                .first()
                .map(|(_, address)| address.to_string());
            let _ = report.send(address.ok_or_else(|| StartError::NoListener.into()));
            let _ = stopped.await;
            // It does not matter whether the logs are closed in order, because they are deleted
            // next.
            let _ = broker.shutdown().await;
            Ok(())
        })
}

/// Stops the broker when it is dropped, and waits for that.
#[derive(Debug)]
struct BrokerThread(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Drop for BrokerThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // A panic of that thread has been printed.
            let _ = thread.join();
        }
    }
}
