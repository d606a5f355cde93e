//! TLS and SASL that several dialers share, and that can be replaced while they run.
use crate::{Sasl, tls::Connector};
use parking_lot::RwLock;
use std::sync::Arc;

/// How a node encrypts and authenticates its connections to others. The default does neither.
/// Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Credentials(Arc<RwLock<(Option<Connector>, Option<Sasl>)>>);

impl Credentials {
    /// Applies to connections that are opened from now on.
    pub fn replace(&self, tls: Option<rustls::ClientConfig>, sasl: Option<Sasl>) {
        *self.0.write() = (tls.map(Connector::of), sasl);
    }

    pub(crate) fn current(&self) -> (Option<Connector>, Option<Sasl>) {
        self.0.read().clone()
    }
}
