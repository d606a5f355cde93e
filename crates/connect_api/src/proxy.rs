//! The settings by which a connector names an HTTP proxy.

use crate::{
    Error, Result,
    config_def::{
        Config, Importance, Key,
        keys::{optional, secret},
    },
    connector::Finding,
    resources,
};
use transport::http::Proxy;

/// The names of these settings, which differ between connectors.
#[derive(Clone, Copy, Debug)]
pub struct ProxyKeys {
    /// The host or the URL.
    pub address: &'static str,
    /// The port, if it has a setting of its own.
    pub port: Option<&'static str>,
    /// The user.
    pub user: &'static str,
    /// The password.
    pub password: &'static str,
}

impl ProxyKeys {
    /// Declares the settings.
    pub fn keys(&self) -> Vec<Key> {
        let keys = [
            Some(optional(
                self.address,
                "Host or URL of an HTTP proxy. Default: the worker's `HTTPS_PROXY`.",
            )),
            self.port
                .map(|port| optional(port, "The port of the proxy.")),
            Some(optional(self.user, "The user at the proxy.")),
            Some(secret(self.password, "The password of that user.")),
        ];
        keys.into_iter()
            .flatten()
            .map(|key| key.importance(Importance::Low))
            .collect()
    }

    /// Returns the proxy, if the settings name one.
    pub fn read(&self, config: &Config) -> Result<Option<Proxy>> {
        let refusal = |key: &str, message: &str| Error::from(Finding::new(key, message));
        let user = config.non_empty_string(self.user).unwrap_or_default();
        let Some(address) = config.non_empty_string(self.address) else {
            return match user {
                "" => Ok(None),
                _ => Err(refusal(
                    self.address,
                    &format!("is missing, but {} is set", self.user),
                )),
            };
        };

        if address.contains('@') {
            return Err(refusal(
                self.address,
                &format!(
                    "has a login, which everybody could read; set {} and {}",
                    self.user, self.password
                ),
            ));
        }

        let port = match self
            .port
            .and_then(|key| Some((key, config.non_empty_string(key)?)))
        {
            Some((key, port)) => Some(
                port.parse()
                    .map_err(|_| refusal(key, &format!("is `{port}`, which is no port")))?,
            ),
            None => None,
        };

        let password = config
            .password(self.password)
            .map_or("", |password| password.reveal());
        let invalid = || {
            refusal(
                self.address,
                &format!("is `{address}`, but a proxy looks like http://HOST:PORT"),
            )
        };
        let proxy = Proxy::parse(address, port, (user, password)).ok_or_else(invalid)?;
        resources::require_url(proxy.reveal())?;
        Ok(Some(proxy))
    }
}
