//! TLS and SASL: what each listener asks of its clients, and what this node shows to other nodes.
//!
//! All of it follows from the settings and from the files that they name. [`Security::reload`]
//! reads both again. A listener takes new values only if all of them can be used; otherwise it
//! keeps the old ones, and says so in the log and in a metric. Open connections are never touched.
//!
//! Not here: sockets (`server::network`), and ACLs.
mod directory;
pub(crate) mod exchange;
mod kerberos;
mod key_source;
mod listener;
mod login_modules;
pub(crate) mod lookups;
pub(crate) mod mechanisms;
mod outbound;
pub(crate) mod providers;
pub(crate) mod tls;

use base::{ColdSort, CollectOrdered};
use config::{Properties, SecurityProtocol, ServerConfig};
use host::threads::Threads;
pub(crate) use listener::{AuthenticationCounters, SecureListener};
use outbound::Target;
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;
use transport::Credentials;

/// Time between two checks whether a file has changed.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// The security settings of a listener cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("listener {listener}: {reason}")]
pub(crate) struct Error {
    pub listener: String,
    pub reason: String,
}

/// The listeners with TLS or SASL, and the credentials for those of other nodes.
#[derive(Debug)]
pub(crate) struct Security {
    listeners: Vec<Arc<SecureListener>>,
    /// For the listener that `inter.broker.listener.name` names.
    pub to_brokers: Credentials,
    /// For the first of `controller.listener.names`.
    pub to_controllers: Credentials,
    /// The settings as the node was started with them.
    file: ServerConfig,
    /// The security settings that were changed at run time. The lock is held during a reload.
    dynamic: Mutex<Properties>,
}

impl Security {
    /// Reads the settings and their files.
    pub(crate) fn load(config: &ServerConfig) -> Result<Self, Error> {
        let mut security = Self {
            listeners: Vec::new(),
            to_brokers: Credentials::default(),
            to_controllers: Credentials::default(),
            file: config.clone(),
            dynamic: Mutex::default(),
        };

        let roles = config.node.process_roles;
        let own = config
            .listeners
            .iter()
            .map(|listener| listener.name.clone());
        let served: Vec<_> = own
            .filter(|name| roles.controller || !config.is_controller_listener(name))
            .collect();
        let for_brokers = inter_broker_listener(config);
        let for_controllers = config
            .network
            .controller_listener_names
            .first()
            .map(|name| name.to_ascii_uppercase());

        // A controller without a listener is alone.
        let for_controllers =
            for_controllers.filter(|name| !roles.controller || served.contains(name));
        let mut names: Vec<_> = served
            .iter()
            .chain([&for_brokers])
            .chain(&for_controllers)
            .collect();
        names.cold_sort();
        names.dedup();

        for name in names {
            let protocol = config
                .protocol_of(name)
                .unwrap_or(SecurityProtocol::Plaintext);
            if protocol == SecurityProtocol::Plaintext {
                continue;
            }

            let outbound = match name {
                name if Some(name) == for_controllers.as_ref() => {
                    Some((Target::Controllers, security.to_controllers.clone()))
                }
                name if *name == for_brokers => {
                    Some((Target::Brokers, security.to_brokers.clone()))
                }
                _ => None,
            };

            let is_served = served.contains(name);
            let settings = security.settings(&Properties::new());
            match settings.and_then(|settings| {
                SecureListener::load(name, protocol, is_served, outbound, &settings)
            }) {
                Ok(listener) => security.listeners.push(Arc::new(listener)),
                // Kafka's controllers never connect to brokers, so their files need not say how.
                Err(reason) if *name == for_brokers && !is_served => {
                    tracing::info!(
                        listener = name,
                        reason,
                        "this controller cannot run the automatic balancer"
                    );
                }
                Err(reason) => {
                    return Err(Error {
                        listener: name.clone(),
                        reason,
                    });
                }
            }
        }

        for (key, reason) in unused_settings(config) {
            tracing::warn!("`{key}` has no effect: {reason}");
        }
        Ok(security)
    }

    /// Returns the listener with this name, unless it is PLAINTEXT.
    pub(crate) fn listener(&self, name: &str) -> Option<&Arc<SecureListener>> {
        self.listeners.iter().find(|listener| listener.name == name)
    }

    pub(crate) fn listeners(&self) -> &[Arc<SecureListener>] {
        &self.listeners
    }

    /// Takes the settings that were changed at run time. It reads files if they are new.
    pub(crate) fn configure(&self, config: &ServerConfig) {
        let changes = self.changes_in(config);
        if std::mem::replace(&mut *self.dynamic.lock(), changes.clone()) != changes {
            self.reload();
        }
    }

    /// Fails if a listener could not use these settings.
    pub(crate) fn check(&self, config: &ServerConfig) -> Result<(), String> {
        let changes = self.changes_in(config);
        let present = self.dynamic.lock().clone();
        if self.listeners.is_empty() || changes == present {
            return Ok(());
        }

        let before = self.settings(&present).ok();
        let after = self.settings(&changes)?;

        // A broken file of one listener must not prevent the repair of another one.
        let is_concerned = |listener: &&Arc<SecureListener>| {
            before
                .as_ref()
                .is_none_or(|before| listener.differs(before, &after))
        };
        self.listeners
            .iter()
            .filter(is_concerned)
            .try_for_each(|listener| {
                listener.check(&after).map_err(|reason| {
                    Error {
                        listener: listener.name.clone(),
                        reason,
                    }
                    .to_string()
                })
            })
    }

    /// Follows changes of files and of the keys of identity providers, until it is aborted.
    pub(crate) async fn run(self: Arc<Self>, threads: Threads) {
        if self.listeners.is_empty() {
            return;
        }
        let mut watches = JoinSet::new();
        watches.spawn(Box::pin(self.clone().watch_directories()));
        loop {
            for source in self
                .listeners
                .iter()
                .filter_map(|listener| listener.unwatched_key_source())
            {
                watches.spawn(source.run());
            }
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let security = self.clone();
            // It fails only when the runtime ends.
            let _ = threads.blocking(move || security.reload()).await;
        }
    }

    /// Reads all files again, and gives each listener whose values have changed the new ones.
    fn reload(&self) {
        let dynamic = self.dynamic.lock();
        let settings = self.settings(&dynamic);
        for listener in &self.listeners {
            listener.reload(settings.as_ref().map_err(String::as_str));
        }
    }

    fn changes_in(&self, config: &ServerConfig) -> Properties {
        let changed = config.properties.iter().filter(|(key, value)| {
            providers::is_security_setting(key) && self.file.properties.get(*key) != Some(value)
        });
        changed
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect_map()
    }

    fn settings(&self, dynamic: &Properties) -> Result<ServerConfig, String> {
        let mut settings = self.file.clone();
        settings.properties = providers::resolve(&self.file.properties, dynamic)?;
        Ok(settings)
    }
}

/// The name of the listener between brokers. A node that is only a controller has not worked it
/// out.
pub(crate) fn inter_broker_listener(config: &ServerConfig) -> String {
    let name = config.network.inter_broker_listener_name.as_deref();
    name.unwrap_or(config.network.security_inter_broker_protocol.name())
        .to_ascii_uppercase()
}

/// Finds settings that look as if they protected a listener, and that Kafka ignores, too.
fn unused_settings(config: &ServerConfig) -> Vec<(&str, &'static str)> {
    let mut unused = Vec::new();
    for key in config
        .properties
        .keys()
        .filter(|key| providers::is_security_setting(key))
    {
        let Some((listener, _)) = key
            .strip_prefix("listener.name.")
            .and_then(|rest| rest.split_once('.'))
        else {
            continue;
        };
        if *key != key.to_ascii_lowercase() {
            unused.push((&**key, "write the listener and the mechanism in lower case"));
        } else if config.protocol_of(listener).is_none() {
            unused.push((key, "`listener.security.protocol.map` has no such listener"));
        }
    }

    let is_requested = config
        .properties
        .get("ssl.client.auth")
        .is_some_and(|value| value.trim() != "none");
    let ignores_it = |listener: &config::Listener| {
        let own = format!(
            "listener.name.{}.ssl.client.auth",
            listener.name.to_ascii_lowercase()
        );
        listener.protocol == SecurityProtocol::SaslSsl && !config.properties.contains_key(&own)
    };

    if is_requested && config.listeners.iter().any(ignores_it) {
        unused.push((
            "ssl.client.auth",
            "on a listener with SASL_SSL, only `listener.name.NAME.ssl.client.auth` counts",
        ));
    }
    unused
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_that_no_listener_reads_is_named() {
        for (key, value, is_unused) in [
            ("listener.name.sasl_ssl.ssl.client.auth", "required", false),
            ("listener.name.SASL_SSL.ssl.client.auth", "required", true),
            (
                "listener.name.sasl_ssl.PLAIN.sasl.jaas.config",
                "M required;",
                true,
            ),
            ("listener.name.other.ssl.client.auth", "required", true),
            ("ssl.client.auth", "required", true),
            ("ssl.client.auth", "none", false),
        ] {
            let config = ServerConfig::from_properties([
                ("listeners", "PLAINTEXT://:1,SASL_SSL://:2"),
                (key, value),
            ]);
            assert_eq!(
                unused_settings(&config.unwrap())
                    .iter()
                    .any(|(named, _)| *named == key),
                is_unused,
                "{key}"
            );
        }
    }
}
