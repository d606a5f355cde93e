//! Chooses the proxy for a request, by `HTTPS_PROXY` and `NO_PROXY`.
//!
//! Only `https` goes through a proxy, in a tunnel, so the proxy sees no credentials and no records. `NO_PROXY` often lacks a
//! company's own servers. If the proxy cannot reach a server and this process can, the proxy is bypassed for a while.
use super::{Error, Url, url::without_credentials};
use hyper_util::client::proxy::matcher::Matcher;
use parking_lot::Mutex;
use std::{
    env,
    net::IpAddr,
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

/// After this time, a bypassed proxy is tried again.
const BYPASS_DURATION: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub(super) struct Proxies {
    matcher: Matcher,
    /// Servers as `HOST:PORT`, and since when they are contacted directly.
    bypassed: Mutex<Vec<(String, Instant)>>,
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
            tracing::warn!("`HTTPS_PROXY={}` has no effect: {error}", without_credentials(proxy));
            return None;
        }
        let matcher = Matcher::builder().https(proxy).no(exceptions.replace("*.", ".")).build();
        Some(Self { matcher, bypassed: Mutex::default() })
    }

    /// Returns the proxy for a server, or `None` if it is contacted directly.
    pub(super) fn select(&self, server: &Url) -> Option<reqwest::Proxy> {
        if !server.is_https() || is_loopback(server.host()) || self.is_bypassed(&server.authority()) {
            return None;
        }
        let selected = self.matcher.intercept(&format!("https://{}", server.authority()).parse().ok()?)?;
        let proxy = reqwest::Proxy::https(selected.uri().to_string()).ok()?;
        Some(match selected.basic_auth() {
            Some(header) => proxy.custom_http_auth(header.clone()),
            None => proxy,
        })
    }

    /// Notes that a server was reached directly after the proxy had failed with `error`.
    pub(super) fn bypass(&self, server: &Url, error: &Error) {
        tracing::warn!(%error, "the proxy in `HTTPS_PROXY` is bypassed; add {} to `NO_PROXY`", server.host());
        self.bypassed.lock().push((server.authority(), Instant::now()));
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
