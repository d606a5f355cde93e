//! Chooses the proxy for a request, by a setting or by `HTTPS_PROXY` and `NO_PROXY`.
//!
//! Only `https` goes through that of the environment, in a tunnel, so the proxy sees no credentials
//! and no records. A request for which a proxy is named never goes around it, not even if the proxy
//! is down.
use super::{
    Error, ErrorKind, Url,
    url::{percent_encode, without_credentials},
};
use hyper_util::client::proxy::matcher::Matcher;
use std::{
    env, fmt,
    net::IpAddr,
    sync::{Arc, LazyLock},
};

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

/// Stands for a proxy that cannot be used, so that `NO_PROXY` still says which requests need it.
const UNUSABLE: &str = "http://unusable.invalid";

#[derive(Debug)]
pub(super) struct Proxies {
    matcher: Matcher,
    /// The value of `HTTPS_PROXY`, without its credentials.
    name: String,
    is_usable: bool,
    /// Whether a host is this machine. Tests replace it, because all their servers are.
    is_local: fn(&str) -> bool,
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

        let build = |proxy: &str| {
            let builder = Matcher::builder().https(proxy);
            builder
                .no(exceptions.replace("*.", "."))
                .build_strict()
                .ok()
        };
        let usable = Url::parse_with_default_port(proxy, 80)
            .ok()
            .and_then(|_| build(proxy));

        Some(Self {
            is_usable: usable.is_some(),
            matcher: usable.or_else(|| build(UNUSABLE))?,
            name: without_credentials(proxy),
            is_local: is_loopback,
        })
    }

    /// Returns the proxy for a server, or `None` if it is contacted directly.
    pub(super) fn select(&self, server: &Url) -> Result<Option<reqwest::Proxy>, Error> {
        if !server.is_https() || (self.is_local)(server.host()) {
            return Ok(None);
        }
        let unusable = || {
            let reason = "cannot be reached: the proxy's URL is not `http[s]://HOST:PORT`";
            self.explain(Error::new(ErrorKind::Connect, server, reason.to_owned()))
        };

        let target = format!("https://{}", server.authority());
        let target = target.parse().map_err(|_| unusable())?;
        let Some(selected) = self.matcher.intercept(&target) else {
            return Ok(None);
        };
        if !self.is_usable {
            return Err(unusable());
        }

        let proxy = reqwest::Proxy::https(selected.uri().to_string()).map_err(|_| unusable())?;
        Ok(Some(match selected.basic_auth() {
            Some(header) => proxy.custom_http_auth(header.clone()),
            None => proxy,
        }))
    }

    /// Names the proxy in the error of a request that got no connection through it.
    pub(super) fn explain(&self, error: Error) -> Error {
        if error.kind() != ErrorKind::Connect {
            return error;
        }
        error.with_note(&format!(
            "through `HTTPS_PROXY={}`; to reach the server directly, add it to `NO_PROXY`",
            self.name
        ))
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
