//! The server's side of TLS.
use super::{Algorithms, Certificate, Error, Tls, trust::ClientVerifier};
use rustls::{ServerConfig, server::NoServerSessionStorage};
use std::sync::Arc;

/// Whether a server asks its clients for a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// It does not ask.
    None,
    /// A client may show a certificate, which must be trusted.
    Requested,
    /// A client must show a trusted certificate.
    Required,
}

/// What a server needs for handshakes.
#[derive(Debug)]
#[non_exhaustive]
pub struct Server {
    /// The configuration of rustls.
    pub config: ServerConfig,
    /// The server's own certificate.
    pub certificate: Certificate,
}

impl Tls {
    /// Reads the files that this names. The server shows `identity`, and checks its clients against
    /// `roots`.
    pub fn server(
        &self,
        client_auth: ClientAuth,
        algorithms: &Algorithms,
    ) -> Result<Server, Error> {
        let provider = &algorithms.provider;
        let no_identity = || Error::Nothing {
            place: "the configuration".to_owned(),
            what: "private key",
        };
        let identity = self.identity.as_ref().ok_or_else(no_identity)?;
        let (key, certificate) = identity.read(&self.identity_opening, provider)?;
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&algorithms.versions)
            .expect("`Algorithms` has a cipher suite for one of its versions");
        let builder = match client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            ClientAuth::Requested | ClientAuth::Required => {
                let trusted = self.roots.read(&self.roots_opening, algorithms)?;
                let verifier = ClientVerifier::new(trusted, client_auth, provider);
                builder.with_client_cert_verifier(Arc::new(verifier))
            }
        };

        let mut config = builder.with_cert_resolver(key);
        // A resumed session would skip the check of the client's certificate, which may have
        // expired since.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Server {
            config,
            certificate,
        })
    }
}
