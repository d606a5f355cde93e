//! The setting `listeners`, as Kafka Connect and ksqlDB have it.

use crate::url::{split_port, without_brackets};
use std::{
    fmt,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
};

/// One entry of `listeners`: `http://HOST:PORT` or `https://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listener {
    /// A name or an IP address without brackets. Empty means all addresses of this machine.
    pub host: String,
    /// The port. With 0, the operating system chooses one.
    pub port: u16,
    /// Whether the port must be served with TLS.
    pub is_https: bool,
}

/// Why an entry of `listeners` cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use `listeners={entry}`: {reason}")]
pub struct ListenerError {
    entry: String,
    reason: String,
}

impl Listener {
    /// Parses a comma-separated list, and returns its first entry and the text of the others.
    ///
    /// Only the first entry is served. The caller must name the others as having no effect.
    pub fn parse(listeners: &str) -> Result<(Self, Vec<String>), ListenerError> {
        let mut entries = listeners
            .split(',')
            .map(str::trim)
            .filter(|entry| !entry.is_empty());
        let first = entries.next().unwrap_or_default();
        let error = |reason: &str| ListenerError {
            entry: first.to_owned(),
            reason: reason.to_owned(),
        };
        let (is_https, authority) = match first.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
            _ => return Err(error("expected an `http://` or `https://` URL")),
        };
        let (host, port) = split_port(authority.trim_end_matches('/'));
        let port = port
            .and_then(|port| port.parse().ok())
            .ok_or_else(|| error("it has no valid port"))?;
        if host.contains(|character: char| character.is_whitespace() || "/@".contains(character)) {
            return Err(error("it has no valid host"));
        }

        Ok((
            Self {
                host: without_brackets(host).to_owned(),
                port,
                is_https,
            },
            entries.map(str::to_owned).collect(),
        ))
    }

    /// Returns the address to bind. Blocks while it resolves a name.
    pub fn resolve(&self) -> Result<SocketAddr, ListenerError> {
        let error = |reason: String| ListenerError {
            entry: self.to_string(),
            reason,
        };
        let host = if self.host.is_empty() {
            "0.0.0.0"
        } else {
            &self.host
        };
        let mut addresses = (host, self.port)
            .to_socket_addrs()
            .map_err(|cause| error(cause.to_string()))?;
        addresses
            .next()
            .ok_or_else(|| error("the host has no address".to_owned()))
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.is_https { "https" } else { "http" }
    }

    /// Whether the host stands for all addresses of this machine.
    pub fn is_wildcard(&self) -> bool {
        self.host.is_empty()
            || self
                .host
                .parse::<IpAddr>()
                .is_ok_and(|address| address.is_unspecified())
    }

    /// Returns the host for a URL that other machines use. For a wildcard it is the name of this
    /// machine.
    pub fn advertised_host(&self) -> String {
        if self.is_wildcard() {
            machine_name()
        } else {
            self.url_host()
        }
    }

    fn url_host(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        }
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}:{}", self.scheme(), self.url_host(), self.port)
    }
}

pub(crate) fn machine_name() -> String {
    host::machine::name()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_entry_is_bound() {
        for (text, expected) in [
            ("http://:8089", Ok("0.0.0.0:8089")),
            (" HTTP://127.0.0.1:1/ , http://x:2", Ok("127.0.0.1:1")),
            ("http://[::1]:0", Ok("[::1]:0")),
            ("https://127.0.0.1:1", Ok("127.0.0.1:1")),
            ("8088", Err("expected an `http://` or `https://` URL")),
            ("http://host", Err("it has no valid port")),
            ("http://[::1]", Err("it has no valid port")),
            ("http://a b:1", Err("it has no valid host")),
        ] {
            let address = Listener::parse(text).and_then(|(listener, _)| listener.resolve());
            let expected =
                expected.map_err(|reason| format!("cannot use `listeners={text}`: {reason}"));
            let expected = expected.map(|address| address.parse().unwrap());
            assert_eq!(address.map_err(|error| error.to_string()), expected);
        }

        assert_eq!(
            Listener::parse("http://a:1, https://b:2,").unwrap().1,
            ["https://b:2"]
        );
    }

    #[test]
    fn a_wildcard_is_advertised_as_this_machine() {
        let advertised = |text| Listener::parse(text).unwrap().0.advertised_host();
        for text in ["http://:1", "http://0.0.0.0:1", "http://[::]:1"] {
            assert_eq!(advertised(text), machine_name());
        }
        assert_eq!(
            [advertised("http://[::1]:1"), advertised("http://a:1")],
            ["[::1]", "a"]
        );
    }
}
