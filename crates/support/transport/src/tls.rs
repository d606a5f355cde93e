//! Encryption with TLS.
//!
//! - Certificates and keys can be in PEM files or in Java's key stores (JKS, PKCS#12). They are
//!   read when the client connects to a cluster, and for a new connection if they have changed.
//! - The client always checks the issuer and the validity of a broker's certificate. Only the check
//!   of the host name can be turned off.
//! - Keys that are encrypted in OpenSSL's old format (`Proc-Type: 4,ENCRYPTED`), the stores JCEKS
//!   and BCFKS, and revocation lists are not supported.
mod algorithms;
mod certificate;
mod constraints;
mod der;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod pem;
mod server;
#[cfg(feature = "extra-signatures")]
mod signatures;
mod store;
mod trust;
mod watched_files;

pub use crate::settings::tls_policy as policy;
pub use algorithms::{Algorithms, NoAlgorithm, crypto_provider};
pub use certificate::{Certificate, CertificateFields};
pub use error::Error;
use host::network::Stream;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::CryptoProvider,
    pki_types::ServerName,
    sign::{CertifiedKey, SingleCertAndKey},
};
pub use server::{ClientAuth, Server};
use std::{fmt, fs, io, path::PathBuf, sync::Arc};
pub use store::{Error as StoreError, Kind};
use tokio_rustls::{TlsConnector, client::TlsStream};
use trust::{ServerVerifier, TrustAnchors};
pub(crate) use watched_files::WatchedFiles;

/// How connections are encrypted. By default, the client trusts the certificates that the operating
/// system trusts, and has no certificate of its own.
#[derive(Clone, Debug)]
pub struct Tls {
    /// Issuers whose certificates the client trusts (`ssl.truststore.location`, `ssl.ca.location`).
    pub roots: Roots,
    /// The certificate of the client, for brokers that ask for one (`ssl.keystore.location`,
    /// `ssl.certificate.location`).
    pub identity: Option<Identity>,
    /// Whether the certificate of a broker must have the host name that the client connects to
    /// (`ssl.endpoint.identification.algorithm`).
    pub check_host_name: bool,
    /// Format and password of the file in `roots`, if needed.
    pub roots_opening: StoreOptions,
    /// Format and passwords of the files in `identity`, if needed.
    pub identity_opening: StoreOptions,
}

impl Default for Tls {
    fn default() -> Self {
        Self {
            roots: Roots::System,
            identity: None,
            check_host_name: true,
            roots_opening: StoreOptions::default(),
            identity_opening: StoreOptions::default(),
        }
    }
}

/// The issuers whose certificates the client trusts.
#[derive(Clone, Debug)]
pub enum Roots {
    /// The issuers that the operating system trusts, or those in the file that `SSL_CERT_FILE`
    /// names.
    System,
    /// The issuers in a PEM file, a PEM text or a trust store.
    Pem(Pem),
}

/// A certificate, with the certificates of its issuers, and its private key. Both can be in the
/// same file.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The certificate chain, beginning with the client's own certificate.
    pub certificates: Pem,
    /// The private key of that certificate.
    pub key: Pem,
}

/// Certificates or keys, from a file or as text.
#[derive(Clone)]
pub enum Pem {
    /// The path of a PEM file or of a key store.
    File(PathBuf),
    /// The content of a PEM file.
    Text(String),
}

/// The format of a file with certificates or keys, and its passwords.
#[derive(Clone, Default)]
pub struct StoreOptions {
    /// The expected format (`ssl.keystore.type`, `ssl.truststore.type`). Another one is an error.
    pub form: Option<Form>,
    /// The password of the store (`ssl.keystore.password`, `ssl.truststore.password`).
    pub password: Option<String>,
    /// The password of a private key, if it is not that of the store (`ssl.key.password`).
    pub key_password: Option<String>,
}

/// The format of a file. The two Java formats are told apart by their content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Text with `-----BEGIN` lines.
    Pem,
    /// A JKS or PKCS#12 key store.
    Java,
}

/// Does not show the passwords.
impl fmt::Debug for StoreOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreOptions")
            .field("form", &self.form)
            .finish_non_exhaustive()
    }
}

/// Does not show the text.
impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Text(_) => f.write_str("the PEM text"),
        }
    }
}

/// Opens encrypted connections. Clones share the configuration.
#[derive(Clone)]
pub(crate) struct Connector(TlsConnector);

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}

impl Tls {
    /// Reads the files that this names, and returns the configuration of rustls, for example for an
    /// HTTP client.
    pub fn client_config(&self) -> Result<ClientConfig, Error> {
        self.client_config_with(&Algorithms::default())
    }

    /// As [`Tls::client_config`], with only these versions and cipher suites.
    pub fn client_config_with(&self, algorithms: &Algorithms) -> Result<ClientConfig, Error> {
        let provider = &algorithms.provider;
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&algorithms.versions)
            .expect("`Algorithms` has a cipher suite for one of its versions");
        let verifier = ServerVerifier {
            trusted: self.roots.read(&self.roots_opening, algorithms)?,
            check_host_name: self.check_host_name,
        };
        let builder = builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Ok(match &self.identity {
            None => builder.with_no_client_auth(),
            Some(identity) => {
                let (key, _) = identity.read(&self.identity_opening, provider)?;
                builder.with_client_cert_resolver(key)
            }
        })
    }

    /// Reads the files that this names, and returns a hash that changes when one of them does.
    pub fn files_digest(&self) -> [u8; 32] {
        let roots = match &self.roots {
            Roots::System => None,
            Roots::Pem(pem) => Some(pem),
        };
        let own = self
            .identity
            .iter()
            .flat_map(|identity| [&identity.certificates, &identity.key]);
        let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
        for pem in own.chain(roots) {
            if let Pem::File(path) = pem {
                digest.update(&fs::read(path).unwrap_or_default());
            }
        }

        digest
            .finish()
            .as_ref()
            .try_into()
            .expect("SHA-256 has 32 bytes")
    }
}

impl Identity {
    /// Returns the chain with its key, and what its first certificate says.
    fn read(
        &self,
        opening: &StoreOptions,
        provider: &CryptoProvider,
    ) -> Result<(Arc<SingleCertAndKey>, Certificate), Error> {
        let unusable = |reason: &dyn fmt::Display| Error::Identity {
            key: self.key.to_string(),
            certificates: self.certificates.to_string(),
            reason: reason.to_string(),
        };
        let chain = self.certificates.chain(opening)?;
        let key = provider
            .key_provider
            .load_private_key(self.key.key(opening)?);
        let key = key.map_err(|_| unusable(&"the key is damaged or of a type that is not supported, such as P-521; use RSA with \
             2048 to 4096 bits, P-256, P-384 or Ed25519"))?;

        // The comparison of rustls fails for a certificate of version 1.
        let damaged = || unusable(&"the certificate is damaged");
        let fields = chain
            .first()
            .and_then(|own| CertificateFields::parse(own))
            .ok_or_else(damaged)?;

        if key
            .public_key()
            .is_some_and(|public| *public != *fields.public_key_info)
        {
            return Err(unusable(&"the key is not that of the certificate"));
        }

        let certificate = fields.describe().map_err(|_| damaged())?;
        Ok((Arc::new(CertifiedKey::new(chain, key).into()), certificate))
    }
}

impl Connector {
    /// Reads the files that `tls` names.
    pub(crate) fn new(tls: &Tls) -> Result<Self, Error> {
        Ok(Self::of(tls.client_config()?))
    }

    pub(crate) fn of(config: ClientConfig) -> Self {
        Self(TlsConnector::from(Arc::new(config)))
    }

    /// Performs the handshake. Use [`Error::of`] to read an error of rustls from the [`io::Error`].
    pub(crate) async fn connect(
        &self,
        name: ServerName<'static>,
        stream: Stream,
    ) -> io::Result<TlsStream<Stream>> {
        self.0.connect(name, stream).await
    }
}

/// Returns the name that the certificate of a broker must have.
pub(crate) fn server_name(host: &str) -> Result<ServerName<'static>, Error> {
    ServerName::try_from(host.to_owned()).map_err(|_| Error::HostName(host.to_owned()))
}

impl Roots {
    fn read(&self, opening: &StoreOptions, algorithms: &Algorithms) -> Result<TrustAnchors, Error> {
        let is_strict = algorithms.is_strict;
        let mut issuers = RootCertStore::empty();
        let certificates = match self {
            Self::System => {
                let found = rustls_native_certs::load_native_certs();
                for error in &found.errors {
                    tracing::debug!(%error, "cannot use a certificate of the operating system");
                }
                found.certs
            }
            Self::Pem(pem) => pem.issuers(opening)?,
        };

        // Ignore single certificates of the operating system that cannot be used.
        let (added, _) = issuers.add_parsable_certificates(certificates.iter().cloned());
        match self {
            Self::System if added == 0 => Err(Error::NoSystemRoots),
            Self::Pem(pem) if added == 0 => Err(Error::Nothing {
                place: pem.to_string(),
                what: "certificate that can be an issuer",
            }),
            _ => Ok(TrustAnchors {
                issuers: Arc::new(issuers),
                certificates: if is_strict { Vec::new() } else { certificates },
                allows_exceptions: !is_strict && matches!(self, Self::Pem(_)),
                algorithms: match self {
                    #[cfg(feature = "extra-signatures")]
                    Self::Pem(_) if !is_strict => *signatures::EXTENDED,
                    _ => algorithms.provider.signature_verification_algorithms,
                },
            }),
        }
    }
}

#[cfg(test)]
mod tests;
