//! The broker role, which may also be a controller. It runs on the caller's runtime and on threads
//! of its own.
use crate::{Error, Role, RoleFuture};
use broker::{Broker, DeclaredTopic, StartError, is_this_machine, missing_feature};
use config::ServerConfig;
use std::{fs, io, net::SocketAddr, path::Path};
use storage::{LogManager, StorageOptions};

/// Settings with which a broker may run.
#[derive(Debug)]
pub struct Settings {
    config: ServerConfig,
}

impl Settings {
    /// Fails if the settings need a missing feature, or would found a new cluster beside other
    /// controllers.
    pub fn review(config: ServerConfig) -> Result<Self, Error> {
        if let Some(missing) = missing_feature(&config) {
            return Err(Error::MissingFeature(missing));
        }
        if !config.metadata_log_dir().join("meta.properties").exists()
            && let Some(others) = config.other_controllers(is_this_machine)
        {
            return Err(Error::MissingFeature(others));
        }
        Ok(Self { config })
    }

    /// Returns the values. The caller must show their unknown keys, and those without effect.
    pub fn config(&self) -> &ServerConfig {
        &self.config
    }

    /// Formats empty log directories for a cluster, as Kafka's container images do. Directories
    /// with data stay as they are. Returns the id of their cluster if it is another one.
    pub fn format(&self, cluster_id: &str) -> Result<Option<String>, Error> {
        let config = &self.config;
        broker::check_empty_folders(config)?;
        let is_new = config
            .log_dirs()
            .iter()
            .chain([&config.metadata_log_dir()])
            .all(|path| is_empty(path));
        let mut options = StorageOptions::new(config.log_dirs());
        options.metadata_directory = Some(config.metadata_log_dir());

        let formatted = LogManager::open(options).and_then(|storage| {
            if is_new {
                storage.format(cluster_id, config.node.node_id)?;
            }
            Ok(storage.meta_properties())
        });

        match formatted {
            Ok(found) => Ok(found
                .map(|found| found.cluster_id)
                .filter(|found| found != cluster_id)),
            Err(error) if is_new => Err(StartError::from(error).into()),
            // The start meets the same error, and says more about it.
            Err(_) => Ok(None),
        }
    }
}

/// Whether the directory has no data. It may not exist yet. A file system of its own has a
/// directory `lost+found`, and a start that failed leaves the file `.lock`.
fn is_empty(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(entries) => entries.flatten().all(|entry| {
            ["lost+found", ".lock"]
                .iter()
                .any(|name| entry.file_name() == *name)
        }),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// A running broker.
#[derive(Debug)]
pub struct Handle {
    broker: Broker,
}

/// Binds the listeners of the settings, and starts a broker. It is ready when this returns.
pub fn start(settings: Settings) -> RoleFuture<'static, Result<Handle, Error>> {
    // The body of an `async fn` would be compiled in each crate that calls it.
    Box::pin(async move {
        Ok(Handle {
            broker: Broker::start(settings.config).await?,
        })
    })
}

impl Handle {
    /// Creates those of the topics that do not exist, as [`Broker::declare_topics`] does.
    pub fn declare_topics<'a>(&'a mut self, topics: &'a [DeclaredTopic]) -> RoleFuture<'a, ()> {
        Box::pin(self.broker.declare_topics(topics))
    }

    /// Returns the name and address of each listener: those for clients, then those of the
    /// controller.
    pub fn listeners(&self) -> Vec<(String, SocketAddr)> {
        [
            self.broker.kafka_addresses(),
            self.broker.controller_addresses(),
        ]
        .concat()
    }

    /// Returns where the other roles of this process note whether they run.
    pub fn part_states(&self) -> broker::PartStates {
        self.broker.part_states()
    }

    /// Returns the address for health checks and metrics, unless it is turned off.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.broker.admin_address()
    }
}

impl Role for Handle {
    /// Returns the first listener. A node that is only a controller has none for clients.
    fn address(&self) -> SocketAddr {
        self.listeners()
            .first()
            .expect("a node that started has a listener")
            .1
    }

    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(async { Error::BrokerFailed(self.broker.failed().await) })
    }

    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        Box::pin(async move { self.broker.shutdown().await.map_err(Error::BrokerStop) })
    }
}
