//! Serves other routes below a prefix of a port, with a login of their own.
//!
//! A mount is a [`Port`] without a socket. Its routes and its gate see the path without the prefix.

use super::{Port, connection::Connection};
use crate::{Routes, Security};
use axum::http::{Request, Uri};
use std::sync::Arc;

pub(crate) struct Mount {
    pub(super) prefix: String,
    pub(super) security: Security,
    pub(super) routes: Routes,
}

/// The URI with the prefix, among the extensions of a request. The audit log names it.
#[derive(Clone)]
pub(super) struct FullUri(pub(super) Uri);

impl Routes {
    /// Gives all requests below `prefix`, such as `/clusters/a`, to `routes`. The login of
    /// `security` judges them instead of the port's. TLS, limits and the audit topic stay those of
    /// the port. Mounts do not nest.
    pub fn mount(mut self, prefix: String, security: Security, routes: Self) -> Self {
        self.mounts.push(Mount {
            prefix,
            security,
            routes,
        });
        self
    }
}

impl Connection {
    /// Returns the connection as the request's mount sees it, and removes the prefix from the
    /// request.
    pub(super) fn enter_mount<B>(self: &Arc<Self>, request: &mut Request<B>) -> Arc<Self> {
        let below = |(prefix, port): &(String, Arc<Port>)| {
            Some((strip(request.uri(), prefix)?, port.clone()))
        };
        let Some((uri, port)) = self.port.mounts.iter().find_map(below) else {
            return self.clone();
        };
        let full = FullUri(std::mem::replace(request.uri_mut(), uri));
        request.extensions_mut().insert(full);
        Arc::new(Self {
            port,
            peer: self.peer,
            certificate: self.certificate.clone(),
            has_unread_body: self.has_unread_body.clone(),
            buffered: self.buffered.clone(),
        })
    }
}

fn strip(uri: &Uri, prefix: &str) -> Option<Uri> {
    let rest = uri
        .path_and_query()?
        .as_str()
        .strip_prefix(prefix)
        .filter(|rest| rest.starts_with('/'))?;
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(rest.parse().ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_whole_segments() {
        for (uri, expected) in [
            ("/a/b?c", Some("/b?c")),
            ("http://h/a/", Some("http://h/")),
            ("/ab/c", None),
            ("/a", None),
        ] {
            assert_eq!(
                strip(&Uri::from_static(uri), "/a"),
                expected.map(Uri::from_static)
            );
        }
    }
}
