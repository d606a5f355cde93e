//! Lets a cookie stand for credentials. The part that owns the port creates and ends the sessions.

use super::{Credentials, LoginFuture};
use axum::http::HeaderMap;
use std::sync::Arc;

/// The sessions of the browsers that have logged in to a port.
pub trait Sessions: Send + Sync {
    /// Returns the session that a cookie of a request names.
    fn find(&self, headers: &HeaderMap) -> Option<Arc<dyn Session>>;
}

/// The login of one browser.
pub trait Session: Send + Sync {
    /// Returns credentials that are valid now, or
    /// [`LoginError::Refused`](super::LoginError::Refused) if the session has ended.
    ///
    /// It is called for each check of rights, so an open stream outlives a token, and ends with the
    /// session.
    fn credentials(&self) -> LoginFuture<'_, Credentials>;
}
