//! The base URL of a server, and percent-encoding.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::fmt;

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The base URL of a server: `http(s)://[USER:PASSWORD@]HOST[:PORT][/PREFIX]`.
///
/// `Display` and `Debug` always show the port, and never the credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    is_https: bool,
    /// In the form to which requests connect: a name in lower case, an IPv6 address in brackets.
    host: String,
    port: u16,
    path: String,
    credentials: Option<String>,
}

/// Why a text is not a base URL. It does not repeat the text, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UrlError(&'static str);

impl UrlError {
    /// Returns the message.
    pub fn reason(&self) -> &'static str {
        self.0
    }
}

const WRONG_SCHEME: UrlError = UrlError("expected an `http://` or `https://` URL");
const INVALID_HOST: UrlError = UrlError("it has no valid host");
const INVALID_PORT: UrlError = UrlError("it has no valid port");
const SLASH_IN_LOGIN: UrlError = UrlError("its user or password has a `/`, which must be `%2F`");

impl Url {
    /// Parses a URL with a scheme. The default ports are 80 and 443.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.trim().split_once("://").ok_or(WRONG_SCHEME)?;
        Self::from_parts(scheme, rest, 80)
    }

    /// Parses an address as people type it. The default scheme is `http`, and the default port for
    /// it is `port`.
    pub fn parse_with_default_port(text: &str, port: u16) -> Result<Self, UrlError> {
        let (scheme, rest) = text
            .trim()
            .split_once("://")
            .unwrap_or(("http", text.trim()));
        Self::from_parts(scheme, rest, port)
    }

    /// Parses the URL of a resource. Returns its server, and its path and query as they were
    /// written.
    pub fn parse_resource(text: &str) -> Result<(Self, String), UrlError> {
        let authority = text.find("://").ok_or(WRONG_SCHEME)? + "://".len();
        let end = text[authority..]
            .find(['/', '?'])
            .map_or(text.len(), |end| authority + end);
        let (server, path) = text.split_at(end);
        let slash = if path.starts_with('/') { "" } else { "/" };
        Ok((Self::parse(server)?, format!("{slash}{path}")))
    }

    fn from_parts(scheme: &str, rest: &str, http_port: u16) -> Result<Self, UrlError> {
        let is_https = match scheme.to_ascii_lowercase().as_str() {
            "http" => false,
            "https" => true,
            _ => return Err(WRONG_SCHEME),
        };

        // The path and the credentials stay as they are written, so a password may have `#` or `?`.
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (credentials, authority) = match authority.rsplit_once('@') {
            Some((credentials, authority)) => (Some(percent_decode(credentials)), authority),
            None => (None, authority),
        };

        // A slash in a password ends the authority early, and the real host is then in the path.
        let server = match parse_server(scheme, authority) {
            Err(_) if path.contains('@') => return Err(SLASH_IN_LOGIN),
            server => server?,
        };
        let host = server.host_str().ok_or(INVALID_HOST)?;
        // `url` forgets a port that is the default of the scheme.
        let has_port = split_port(authority).1.is_some();
        let port = match server.port_or_known_default() {
            Some(port) if is_https || has_port => port,
            _ => http_port,
        };

        if path.contains(['?', '#']) {
            return Err(UrlError("it must not have a query or a fragment"));
        }
        let path = path.trim_end_matches('/').to_owned();
        Ok(Self {
            is_https,
            host: host.to_owned(),
            port,
            path,
            credentials,
        })
    }

    /// Whether the scheme is `https`.
    pub fn is_https(&self) -> bool {
        self.is_https
    }

    /// Returns `HOST:PORT`.
    pub fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the prefix of all paths. It is empty or begins with a slash, and does not end with
    /// one.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns `USER:PASSWORD`, percent-decoded.
    pub fn credentials(&self) -> Option<&str> {
        self.credentials.as_deref()
    }

    pub(crate) fn host(&self) -> &str {
        without_brackets(&self.host)
    }
}

/// Parses `HOST[:PORT]`.
fn parse_server(scheme: &str, authority: &str) -> Result<url::Url, UrlError> {
    // As a browser does, `url` would drop these, or end the host there.
    let is_forbidden = |character: char| {
        character.is_whitespace() || character.is_control() || "?#\\".contains(character)
    };
    if authority.contains(is_forbidden) {
        return Err(INVALID_HOST);
    }
    if authority.ends_with(':') {
        return Err(INVALID_PORT);
    }

    url::Url::parse(&format!("{scheme}://{authority}")).map_err(|error| match error {
        url::ParseError::InvalidPort => INVALID_PORT,
        _ => INVALID_HOST,
    })
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}:{}{}", self.host, self.port, self.path)
    }
}

impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Splits `HOST[:PORT]`. An IPv6 address keeps its brackets.
pub fn split_port(authority: &str) -> (&str, Option<&str>) {
    match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (authority, None),
    }
}

/// Removes the brackets around an IPv6 address.
pub fn without_brackets(host: &str) -> &str {
    host.strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .unwrap_or(host)
}

/// Removes `USER:PASSWORD@` from a URL that may be invalid, so that a message can show it.
pub fn without_credentials(text: &str) -> String {
    let Some((before, after)) = text.rsplit_once('@') else {
        return text.to_owned();
    };
    match before.split_once("://") {
        Some((scheme, _)) if !scheme.contains(':') => format!("{scheme}://{after}"),
        _ => after.to_owned(),
    }
}

/// Encodes a path segment or a query value: every byte except `A-Z a-z 0-9 - . _ ~`.
pub fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Encodes the fields of a form or of a query.
pub fn form_encode(fields: &[(&str, &str)]) -> String {
    let fields = fields
        .iter()
        .map(|(name, value)| format!("{}={}", percent_encode(name), percent_encode(value)));
    fields.collect::<Vec<_>>().join("&")
}

/// Decodes `%XX` sequences. A `+` stays as it is, and invalid UTF-8 becomes U+FFFD.
pub fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slash_in_a_password_is_named() {
        assert_eq!(Url::parse("http://me:a/b@host:1"), Err(SLASH_IN_LOGIN));
        let url = Url::parse("http://me:a%2Fb@host:1").unwrap();
        assert_eq!(url.credentials(), Some("me:a/b"));
    }

    #[test]
    fn urls_are_parsed_as_people_write_them() {
        for (text, strict, lenient) in [
            (
                "http://host:8081",
                Some("http://host:8081"),
                Some("http://host:8081"),
            ),
            (
                " HTTPS://host/a/b/ ",
                Some("https://host:443/a/b"),
                Some("https://host:443/a/b"),
            ),
            (
                "http://me:secret@host",
                Some("http://host:80"),
                Some("http://host:7"),
            ),
            (
                "http://[::1]:8081/",
                Some("http://[::1]:8081"),
                Some("http://[::1]:8081"),
            ),
            (
                "http://[::1]",
                Some("http://[::1]:80"),
                Some("http://[::1]:7"),
            ),
            ("schema_registry:1", None, Some("http://schema_registry:1")),
            ("host", None, Some("http://host:7")),
            ("HOST:80", None, Some("http://host:80")),
            ("0x7f.1", None, Some("http://127.0.0.1:7")),
            ("me:a#?@host", None, Some("http://host:7")),
            ("ftp://host", None, None),
            ("http:///path", None, None),
            ("http://a:", None, None),
            ("http://a\tb", None, None),
            ("http://", None, None),
            ("http://:1", None, None),
            ("http://a b", None, None),
            ("http://a:65536", None, None),
            ("http://a?b", None, None),
            ("http://a/b?c", None, None),
        ] {
            let shown = |url: Result<Url, UrlError>| url.ok().map(|url| format!("{url:?}"));
            assert_eq!(shown(Url::parse(text)).as_deref(), strict, "{text}");
            assert_eq!(
                shown(Url::parse_with_default_port(text, 7)).as_deref(),
                lenient,
                "{text}"
            );
        }
    }

    #[test]
    fn credentials_are_decoded_and_never_shown() {
        assert_eq!(
            Url::parse("http://me:a%40b@host").unwrap().credentials(),
            Some("me:a@b")
        );
        for (text, shown) in [
            ("ftp://me:a@b/c@host/d", "ftp://host/d"),
            ("me:a://b@host", "host"),
            ("host", "host"),
        ] {
            assert_eq!(without_credentials(text), shown);
        }
    }

    #[test]
    fn names_survive_percent_encoding() {
        assert_eq!(percent_encode("a/b c+é-._~%"), "a%2Fb%20c%2B%C3%A9-._~%25");
        assert_eq!(percent_decode("a%2fb%20c+%C3%A9%zz%"), "a/b c+é%zz%");
    }
}
