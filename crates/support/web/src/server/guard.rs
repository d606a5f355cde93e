//! Pure: refuses the requests that a page of another site can make a browser send.
//!
//! - **DNS rebinding.** A request must name one of the port's [`HostNames`].
//! - **Cross-site requests.** Browsers say in `Origin` and `Sec-Fetch-Site` which page sends a
//!   request. Programs send neither header, and are not affected. The origins in
//!   `access.control.allow.origin` are allowed, and get CORS headers.
//!
//! Sources: the Fetch standard (CORS protocol), Fetch Metadata Request Headers.

use super::{
    ServerOptions,
    connection::Refusal,
    host_names::{self, HostNames, Machine},
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use core::net::IpAddr;

const DEFAULT_METHODS: &str = "GET,POST,HEAD";

pub(super) struct Guard {
    host_names: HostNames,
    origins: Vec<String>,
    methods: String,
    /// The request headers that those origins may send.
    headers: &'static str,
}

/// The permission for a page of another site to read a response.
#[derive(Debug)]
pub(super) struct Cors<'a> {
    origin: HeaderValue,
    methods: &'a str,
    headers: &'static str,
}

impl Guard {
    pub(super) fn new(options: &ServerOptions, address: IpAddr, machine: &Machine) -> Self {
        let origins = options
            .allowed_origins
            .iter()
            .map(|origin| origin.trim())
            .filter(|origin| !origin.is_empty());
        let methods = Some(options.allowed_methods.trim()).filter(|methods| !methods.is_empty());
        Self {
            host_names: HostNames::new(options, address, machine),
            origins: origins.map(str::to_owned).collect(),
            methods: methods.unwrap_or(DEFAULT_METHODS).to_owned(),
            headers: if options.security.login.is_some() {
                "Content-Type,Authorization"
            } else {
                "Content-Type"
            },
        }
    }

    /// Refuses a request, or returns the CORS headers that its response needs.
    pub(super) fn check(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> Result<Option<Cors<'_>>, Refusal> {
        let text = |name: &str| {
            headers
                .get(name)
                .map(|value| value.to_str().unwrap_or_default())
        };

        // HTTP/2 has the host in the URI.
        let host = text("host").or_else(|| uri.authority().map(|authority| authority.as_str()));
        if let Some(host) = host
            && !self.host_names.allows(host, uri.path())
        {
            let message = format!(
                "this server does not know the name `{host}`; add it to the server's environment \
                 variable {}",
                host_names::VARIABLE
            );
            return Err(Refusal {
                status: StatusCode::MISDIRECTED_REQUEST,
                message,
            });
        }

        if let Some(origin) = headers.get(header::ORIGIN)
            && self
                .origins
                .iter()
                .any(|allowed| allowed == "*" || origin == allowed)
        {
            return Ok(Some(Cors {
                origin: origin.clone(),
                methods: &self.methods,
                headers: self.headers,
            }));
        }

        // A reverse proxy may replace `Host`. A page of another site can set neither of the other
        // two headers.
        let forwarded_host = text("x-forwarded-host").and_then(|hosts| hosts.split(',').next());
        let is_own = |origin: &str| {
            [host, forwarded_host]
                .into_iter()
                .flatten()
                .any(|host| is_origin_of(origin, host))
        };
        let is_foreign = match text("sec-fetch-site") {
            Some("same-origin") => false,
            // A link from another site may lead to a page of this server, so reading is allowed.
            Some(site) if site != "none" && !method.is_safe() => true,
            _ => text("origin").is_some_and(|origin| !is_own(origin)),
        };

        if is_foreign {
            let message = "this server takes no requests from pages of other sites".to_owned();
            return Err(Refusal {
                status: StatusCode::FORBIDDEN,
                message,
            });
        }
        Ok(None)
    }
}

fn is_origin_of(origin: &str, host: &str) -> bool {
    origin
        .split_once("://")
        .is_some_and(|(_, authority)| authority.eq_ignore_ascii_case(host.trim()))
}

impl Cors<'_> {
    pub(super) fn add_to(self, headers: &mut HeaderMap) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, self.origin);
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
        headers.insert(
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            HeaderValue::from_static(self.headers),
        );
        // Without this header a browser allows only the default methods.
        if let Ok(methods) = HeaderValue::from_str(self.methods) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the status of a refusal, or 200.
    fn status(address: &str, method: &str, headers: &[(&'static str, &str)]) -> u16 {
        let mut options = ServerOptions::new("test");
        options.allowed_origins = vec![String::new(), " http://friend.example".to_owned()];
        let headers = headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.as_bytes().try_into().unwrap()))
            .collect();
        let guard = Guard::new(&options, address.parse().unwrap(), &Machine::default());
        let result = guard.check(&method.parse().unwrap(), &Uri::default(), &headers);
        result.map_or_else(|refusal| refusal.status.as_u16(), |_| 200)
    }

    #[test]
    fn a_foreign_host_is_refused_on_every_address() {
        let page = [
            ("host", "site.example:8083"),
            ("origin", "http://site.example:8083"),
        ];
        for address in ["127.0.0.1", "0.0.0.0"] {
            assert_eq!(status(address, "POST", &page), 421, "{address}");
            assert_eq!(status(address, "GET", &[("host", "évil")]), 421);
        }

        assert_eq!(
            status("127.0.0.1", "GET", &[]),
            200,
            "HTTP/1.0 needs no host"
        );
    }

    #[test]
    fn pages_of_other_sites_are_refused() {
        let origin = "origin";
        let site = "sec-fetch-site";
        for (method, headers, expected) in [
            ("POST", &[][..], 200),
            ("POST", &[(origin, "http://server:1")], 200),
            ("POST", &[(origin, "http://server:2")], 403),
            ("POST", &[(origin, "null")], 403),
            ("POST", &[(origin, "")], 403),
            ("GET", &[(origin, "http://other.example")], 403),
            ("POST", &[(site, "cross-site")], 403),
            (
                "POST",
                &[(site, "same-site"), (origin, "https://server:1")],
                403,
            ),
            ("POST", &[(site, "none")], 200),
            ("GET", &[(site, "cross-site")], 200),
            (
                "POST",
                &[(site, "cross-site"), (origin, "http://friend.example")],
                200,
            ),
            (
                "POST",
                &[(site, "same-origin"), (origin, "https://proxy.example")],
                200,
            ),
            (
                "POST",
                &[
                    ("x-forwarded-host", "proxy.example, inner"),
                    (origin, "http://proxy.example"),
                ],
                200,
            ),
            (
                "POST",
                &[
                    ("x-forwarded-host", "proxy.example"),
                    (origin, "http://other.example"),
                ],
                403,
            ),
        ] {
            let headers = [&[("host", "server:1")], headers].concat();
            assert_eq!(
                status("0.0.0.0", method, &headers),
                expected,
                "{method} {headers:?}"
            );
        }
    }
}
