//! What lies outside the server: the cluster, the clock, the schema registry and the settings file.
use crate::{
    cluster::interface::{Cluster, ClusterError},
    request::failure::Failure,
};
use config::policy::Refusals;
use schema::registry::Registry;
use sql_catalog::engine::client_config;
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::time::timeout;
use web::{Dialect, SecretKeys, Security, SecuritySettings};

/// How long a statement waits for the schema registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

/// What a server gets from the program that runs it.
pub struct Host {
    /// Returns the time in milliseconds since 1970.
    pub now: Box<dyn Fn() -> i64 + Send + Sync>,
    pub registry: Option<Arc<dyn Registry>>,
}

/// The surroundings of a server. They stay the same for as long as it runs.
pub struct Environment {
    pub cluster: Arc<dyn Cluster>,
    /// The clock and the schema registry.
    pub host: Host,
    /// The settings of the server's file, by ksqlDB's names.
    pub settings: BTreeMap<String, String>,
    /// Encrypts the stored statements.
    pub secret_keys: SecretKeys,
    /// Set when the first port starts.
    security: OnceLock<Security>,
}

impl Environment {
    pub fn new(cluster: Arc<dyn Cluster>, host: Host, settings: BTreeMap<String, String>) -> Self {
        Self {
            cluster,
            host,
            secret_keys: SecretKeys::new(&settings),
            settings,
            security: OnceLock::new(),
        }
    }

    pub fn service_id(&self) -> &str {
        self.settings
            .get("ksql.service.id")
            .map_or("default_", String::as_str)
    }

    /// Returns the value of a record with a statement as it is stored.
    pub fn encrypt(&self, key: &[u8], value: Vec<u8>) -> Result<Vec<u8>, ClusterError> {
        let encrypted = self.secret_keys.encrypt(key, value);
        encrypted.map_err(|error| ClusterError(format!("cannot encrypt the statement: {error}")))
    }

    /// Reverses [`Environment::encrypt`].
    pub fn decrypt(&self, key: &[u8], value: &[u8]) -> Result<Vec<u8>, ClusterError> {
        let plain = self.secret_keys.decrypt(key, value);
        plain.map_err(|error| ClusterError(format!("cannot decrypt a stored statement: {error}")))
    }

    /// Returns the time in milliseconds since 1970.
    pub fn now(&self) -> i64 {
        (self.host.now)()
    }

    /// Does what may ask the schema registry. That blocks, so it has a thread of its own, and a
    /// limit.
    pub async fn with_registry<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, Failure> {
        if self.host.registry.is_none() {
            return Ok(work());
        }
        match timeout(REGISTRY_TIMEOUT, tokio::task::spawn_blocking(work)).await {
            Ok(done) => done.map_err(|error| Failure::internal(error.to_string())),
            Err(_) => {
                let seconds = REGISTRY_TIMEOUT.as_secs();
                let message =
                    format!("The schema registry has not answered within {seconds} seconds.");
                Err(Failure::internal(
                    message
                        + " Check the setting ksql.schema.registry.url. A slow function in \
                            WebAssembly can also be the cause.",
                ))
            }
        }
    }

    /// Reads the files of the REST API's security. From now on, requests to other servers use it,
    /// too.
    pub fn open_security(&self) -> Result<Security, Refusals> {
        let opened = open_security(&self.settings)?;
        Ok(self.security.get_or_init(|| opened).clone())
    }

    pub fn security(&self) -> Security {
        self.security.get().cloned().unwrap_or_default()
    }
}

/// Returns the TLS and the login of the REST API, from the settings of a server's file. It reads
/// the files that they name.
pub fn open_security(settings: &BTreeMap<String, String>) -> Result<Security, Refusals> {
    let client::Config {
        bootstrap,
        tls,
        sasl,
        ..
    } = client_config(settings)?;
    let read = SecuritySettings::read(Dialect::Ksql, settings);
    let opened =
        read.and_then(|read| read.open_with_cluster(&bootstrap, tls.as_ref(), sasl.as_ref()));
    opened.map_err(|refusal| Refusals(vec![refusal]))
}
