//! How a store is reached.

use crate::{Error, Result};
use object_store::{ClientOptions, RetryConfig};
use std::time::Duration;
use transport::http::{Client, Proxy, Url, url::split_port};

/// Maximum time for one request to a store.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The server and the way to it.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    /// The URL of the server. Default: the cloud's own.
    pub endpoint: Option<String>,
    /// Default: the proxy in the environment.
    pub proxy: Option<Proxy>,
}

impl Connection {
    /// Whether the server is in one of these domains. Only then may it see the credentials of the
    /// machine.
    pub(crate) fn is_in(&self, domains: &[&str]) -> bool {
        self.endpoint.as_ref().is_none_or(|endpoint| {
            let authority = Url::parse(endpoint)
                .map(|url| url.authority())
                .unwrap_or_default();
            domains
                .iter()
                .any(|domain| split_port(&authority).0.ends_with(domain))
        })
    }

    /// Whether the server is reached without TLS, as emulators are.
    pub(crate) fn is_plain(&self) -> bool {
        self.endpoint
            .as_ref()
            .is_some_and(|url| url.starts_with("http://"))
    }

    /// Returns the client for services that issue tokens.
    pub(crate) fn login_client(&self) -> Client {
        Client::new().through(self.proxy.clone())
    }

    pub(crate) fn options(&self, bucket: &str) -> Result<ClientOptions> {
        if bucket.is_empty()
            || !bucket
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        {
            return Err(Error::refused(
                "the name of a bucket has only letters, digits, dots and hyphens",
            ));
        }

        // The library's HTTP client takes the provider of the process. An error means that there is
        // one.
        let _ = transport::tls::crypto_provider().install_default();
        let options = ClientOptions::new()
            .with_timeout(REQUEST_TIMEOUT)
            .with_allow_http(self.is_plain());
        Ok(match &self.proxy {
            // Azure's metadata service has a link-local address.
            Some(proxy) => options
                .with_proxy_url(proxy.reveal())
                .with_proxy_excludes("169.254.0.0/16"),
            None => options,
        })
    }
}

/// Callers retry, and show meanwhile what is wrong.
pub(crate) fn retry() -> RetryConfig {
    RetryConfig {
        max_retries: 2,
        retry_timeout: Duration::from_secs(10),
        ..RetryConfig::default()
    }
}
