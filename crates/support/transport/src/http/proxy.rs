//! Chooses the proxy for a request, by a setting or by `HTTPS_PROXY` and `NO_PROXY`.
//!
//! Only `https` goes through that of the environment, in a tunnel, so the proxy sees no credentials
//! and no records. `NO_PROXY` often lacks a company's own servers. If the proxy cannot reach a
//! server and this process can, the proxy is bypassed for a while.
use super::{
    Error, Url,
    url::{percent_encode, without_credentials},
};
use hyper_util::client::proxy::matcher::Matcher;
use parking_lot::Mutex;
use std::{
    env, fmt,
    net::IpAddr,
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

/// After this time, a bypassed proxy is tried again.
const BYPASS_DURATION: Duration = Duration::from_secs(300);

/// An HTTP proxy that a setting names. `Debug` shows no password.
#[derive(Clone)]
pub struct Proxy {
    url: url::Url,
    /// Hosts in lower case. Each may begin or end with `*`.
    exceptions: Vec<String>,
}

impl Proxy {
    /// Parses `[http[s]://][USER:PASSWORD@]HOST[:PORT]`. A `port` and a user that is not empty
    /// replace those of the address.
    pub fn parse(address: &str, port: Option<u16>, (user, password): (&str, &str)) -> Option<Self> {
        let scheme = if address.contains("://") {
            ""
        } else {
            "http://"
        };
        let mut url = url::Url::parse(&format!("{scheme}{address}")).ok()?;
        url.set_port(port.or(url.port())).ok()?;
        if !user.is_empty() {
            url.set_username(&percent_encode(user)).ok()?;
            url.set_password(Some(&percent_encode(password))).ok()?;
        }
        matches!(url.scheme(), "http" | "https").then(|| Self {
            url,
            exceptions: Vec::new(),
        })
    }

    /// Names hosts that are contacted directly, as Java's `http.nonProxyHosts` does:
    /// `*.example.com|10.*`.
    #[must_use]
    pub fn except(self, hosts: &str) -> Self {
        Self {
            exceptions: hosts
                .split(['|', ','])
                .map(|host| host.trim().to_lowercase())
                .collect(),
            ..self
        }
    }

    /// Returns the URL with the password, for another HTTP client.
    pub fn reveal(&self) -> &str {
        self.url.as_str()
    }

    pub(super) fn select(&self, server: &Url) -> Option<reqwest::Proxy> {
        let host = server.host().to_lowercase();
        let is_exception = self
            .exceptions
            .iter()
            .any(|pattern| match pattern.split_once('*') {
                Some((start, end)) => host.starts_with(start) && host.ends_with(end),
                None => host == *pattern,
            });
        (!is_exception).then(|| reqwest::Proxy::all(self.url.clone()).expect("the URL has a host"))
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url.origin().ascii_serialization())
    }
}

#[derive(Debug)]
pub(super) struct Proxies {
    matcher: Matcher,
    /// Whether a host is this machine. Tests replace it, because all their servers are.
    is_local: fn(&str) -> bool,
    /// Servers as `HOST:PORT`, and since when they are contacted directly.
    bypassed: Mutex<Vec<(String, Instant)>>,
}

fn warn_of_no_effect(proxy: &str, error: &dyn std::error::Error) {
    let proxy = without_credentials(proxy);
    tracing::warn!("`HTTPS_PROXY={proxy}` has no effect: {error}");
}

impl Proxies {
    pub(super) fn of_environment() -> Option<Arc<Self>> {
        static PROXIES: LazyLock<Option<Arc<Proxies>>> = LazyLock::new(|| {
            let exceptions = variable("NO_PROXY").unwrap_or_default();
            Proxies::new(variable("HTTPS_PROXY")?.trim(), &exceptions).map(Arc::new)
        });
        PROXIES.clone()
    }

    fn new(proxy: &str, exceptions: &str) -> Option<Self> {
        // The matcher applies `*` only to names, and not to addresses.
        if exceptions.split(',').any(|host| host.trim() == "*") {
            return None;
        }

        if let Err(error) = Url::parse_with_default_port(proxy, 80) {
            warn_of_no_effect(proxy, &error);
            return None;
        }

        let matcher = Matcher::builder()
            .https(proxy)
            .no(exceptions.replace("*.", "."))
            .build_strict()
            .inspect_err(|error| warn_of_no_effect(proxy, error))
            .ok()?;
        Some(Self {
            matcher,
            is_local: is_loopback,
            bypassed: Mutex::default(),
        })
    }

    /// Returns the proxy for a server, or `None` if it is contacted directly.
    pub(super) fn select(&self, server: &Url) -> Option<reqwest::Proxy> {
        let is_local = (self.is_local)(server.host());
        if !server.is_https() || is_local || self.is_bypassed(&server.authority()) {
            return None;
        }
        let selected = self
            .matcher
            .intercept(&format!("https://{}", server.authority()).parse().ok()?)?;
        let proxy = reqwest::Proxy::https(selected.uri().to_string()).ok()?;
        Some(match selected.basic_auth() {
            Some(header) => proxy.custom_http_auth(header.clone()),
            None => proxy,
        })
    }

    /// Notes that a server was reached directly after the proxy had failed with `error`.
    pub(super) fn bypass(&self, server: &Url, error: &Error) {
        tracing::warn!(%error, "the proxy in `HTTPS_PROXY` is bypassed; add {} to `NO_PROXY`", server.host());
        self.bypassed
            .lock()
            .push((server.authority(), Instant::now()));
    }

    fn is_bypassed(&self, authority: &str) -> bool {
        let mut bypassed = self.bypassed.lock();
        bypassed.retain(|(_, since)| since.elapsed() < BYPASS_DURATION);
        bypassed.iter().any(|(server, _)| server == authority)
    }
}

/// Reads a variable of the environment, whose name can be in upper or lower case.
fn variable(name: &str) -> Option<String> {
    let read = |name: &str| env::var(name).ok().filter(|value| !value.trim().is_empty());
    read(name).or_else(|| read(&name.to_ascii_lowercase()))
}

fn is_loopback(host: &str) -> bool {
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => host
            .trim_end_matches('.')
            .rsplit('.')
            .next()
            .is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
    }
}

#[cfg(test)]
mod tests;
