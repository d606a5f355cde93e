//! Encryption with TLS.
//!
//! - Certificates and keys can be in PEM files or in Java's key stores (JKS, PKCS#12). They are read once, when the
//!   client connects to a cluster.
//! - The client always checks the issuer and the validity of a broker's certificate. Only the check of the host name
//!   can be turned off.
//! - Keys that are encrypted in OpenSSL's old format (`Proc-Type: 4,ENCRYPTED`), the stores JCEKS and BCFKS, and
//!   revocation lists are not supported.
mod algorithms;
mod certificate;
mod der;
mod server;
mod store;
mod trust;

pub use crate::settings::tls_policy as policy;
pub use algorithms::{Algorithms, NoAlgorithm};
pub use certificate::{Certificate, CertificateFields};
use host::network::Stream;
use rustls::{
    AlertDescription, CertificateError, ClientConfig, RootCertStore,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
};
pub use server::{ClientAuth, Server};
use std::{borrow::Cow, fmt, fs, io, path::PathBuf, sync::Arc};
use store::{Decryptor, Store};
pub use store::{Error as StoreError, Kind};
use tokio_rustls::{TlsConnector, client::TlsStream};
use trust::{ServerVerifier, TrustAnchors};

// Earlier names, which programs still use.
#[doc(hidden)]
pub use self::StoreOptions as Opening;

/// How connections are encrypted. By default, the client trusts the certificates that the operating system trusts,
/// and has no certificate of its own.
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
    /// The issuers that the operating system trusts, or those in the file that `SSL_CERT_FILE` names.
    System,
    /// The issuers in a PEM file, a PEM text or a trust store.
    Pem(Pem),
}

/// A certificate, with the certificates of its issuers, and its private key. Both can be in the same file.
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
        f.debug_struct("Opening").field("form", &self.form).finish_non_exhaustive()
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

/// Why TLS failed. Repeating the call does not help.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("cannot read {path}")]
    File {
        /// The path of the file.
        path: String,
        /// The cause.
        source: Arc<io::Error>,
    },
    /// A file was said to be PEM, but is a key store.
    #[error("{place} is a {kind} store, not PEM; set its type to {kind}")]
    NotPem {
        /// The path of the file, or "the PEM text".
        place: String,
        /// The format that the file has.
        kind: Kind,
    },
    /// A file was said to be a key store, but is PEM.
    #[error("{0} is PEM, not a JKS or PKCS12 store; set its type to PEM")]
    NotStore(String),
    /// A key store cannot be opened.
    #[error("{place} {reason}")]
    Store {
        /// The path of the file, or "the PEM text".
        place: String,
        /// What is wrong.
        reason: StoreError,
    },
    /// A key store has no certificate or no private key.
    #[error("{place} has no {what}; run `keytool -list -keystore {place}` to see what it has")]
    NotInStore {
        /// The path of the file, or "the PEM text".
        place: String,
        /// What is missing.
        what: &'static str,
    },
    /// A PEM file has no certificate or no private key.
    #[error("{place} has no {what} in PEM format (`-----BEGIN ...`)")]
    Nothing {
        /// The path of the file, or "the PEM text".
        place: String,
        /// What is missing.
        what: &'static str,
    },
    /// A PEM file is damaged.
    #[error("{place} is not valid PEM: {reason}")]
    Broken {
        /// The path of the file, or "the PEM text".
        place: String,
        /// What is wrong.
        reason: String,
    },
    /// The private key is encrypted in an old format.
    #[error(
        "the private key in {0} is encrypted in a format that is not supported; decrypt it with `openssl pkey -in {0} \
         -out key.pem`"
    )]
    EncryptedKey(String),
    /// The private key cannot be decrypted.
    #[error("the private key in {place} {reason} (`ssl.key.password`)")]
    Key {
        /// The path of the file, or "the PEM text".
        place: String,
        /// What is wrong.
        reason: StoreError,
    },
    /// The private key does not belong to the certificate, or is not supported.
    #[error("the private key in {key} and the certificate in {certificates} cannot be used: {reason}")]
    Identity {
        /// Where the private key comes from.
        key: String,
        /// Where the certificate comes from.
        certificates: String,
        /// What is wrong.
        reason: String,
    },
    /// The operating system has no trusted certificates.
    #[error(
        "the operating system has no trusted certificates; set `ssl.ca.location` or `ssl.truststore.location` to a file \
         with the certificate of the brokers' issuer"
    )]
    NoSystemRoots,
    /// The host name of a broker has the wrong form.
    #[error("`{0}` is not a host name that TLS can check")]
    HostName(String),
    /// The broker's certificate is for other host names.
    #[error(
        "the certificate of {address} is for {}, not for `{host}`; connect to a name that it has, or turn the check off \
         with an empty `ssl.endpoint.identification.algorithm`",
        list(names)
    )]
    OtherName {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The host name that the client has connected to.
        host: String,
        /// The host names in the certificate.
        names: Vec<String>,
    },
    /// The broker's certificate has expired.
    #[error(
        "the certificate of {address} expired; the broker needs a new one, or this machine's clock is wrong"
    )]
    Expired {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The broker's certificate is not valid yet.
    #[error("the certificate of {address} is not valid yet; is this machine's clock right?")]
    NotYetValid {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The issuer of the broker's certificate is not trusted.
    #[error(
        "the issuer of the certificate of {address} is not trusted; set `ssl.ca.location` or `ssl.truststore.location` to \
         a file with the issuer's certificate"
    )]
    UnknownIssuer {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The broker's certificate has another problem.
    #[error("the certificate of {address} cannot be accepted: {reason}")]
    Certificate {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// What is wrong.
        reason: String,
    },
    /// The broker requires a certificate of the client.
    #[error(
        "{address} requires a client certificate; set `ssl.keystore.location`, or `ssl.certificate.location` and \
         `ssl.key.location`"
    )]
    WantsCertificate {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The broker does not accept the client's certificate.
    #[error("{address} refused the client certificate ({alert}); does the broker trust its issuer?")]
    CertificateRefused {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The TLS alert that the broker has sent.
        alert: String,
    },
    /// The broker does not use TLS at this address.
    #[error("{address} does not use TLS; should `security.protocol` be PLAINTEXT or SASL_PLAINTEXT?")]
    NotTls {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The broker uses TLS at this address, and the client does not.
    #[error("{address} uses TLS; should `security.protocol` be SSL or SASL_SSL?")]
    OnlyTls {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// TLS failed for another reason.
    #[error("TLS with {address} failed: {reason}")]
    Other {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// What is wrong.
        reason: String,
    },
}

fn list(names: &[String]) -> String {
    match names {
        [] => "no host".to_owned(),
        names => names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", "),
    }
}

impl Error {
    /// Returns the cause of a failed handshake or first response. `None` if the network failed.
    pub fn of(address: &Arc<str>, host: &str, error: &io::Error) -> Option<Self> {
        let error = error.get_ref()?.downcast_ref::<rustls::Error>()?;
        let address = address.clone();
        Some(match error {
            rustls::Error::InvalidCertificate(reason) => match reason {
                CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                    Self::Expired { address }
                }
                CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                    Self::NotYetValid { address }
                }
                // `BadSignature` means that the issuer has the name of a trusted one, but is another one.
                CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                    Self::UnknownIssuer { address }
                }
                CertificateError::NotValidForName => {
                    Self::OtherName { address, host: host.to_owned(), names: Vec::new() }
                }
                CertificateError::NotValidForNameContext { presented, .. } => Self::OtherName {
                    address,
                    host: host.to_owned(),
                    names: presented.iter().map(|name| plain(name)).collect(),
                },
                other => Self::Certificate { address, reason: other.to_string() },
            },
            rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => {
                Self::WantsCertificate { address }
            }
            rustls::Error::AlertReceived(
                alert @ (AlertDescription::BadCertificate
                | AlertDescription::UnsupportedCertificate
                | AlertDescription::CertificateRevoked
                | AlertDescription::CertificateExpired
                | AlertDescription::CertificateUnknown
                | AlertDescription::UnknownCA
                | AlertDescription::DecryptError
                | AlertDescription::AccessDenied),
            ) => Self::CertificateRefused { address, alert: format!("{alert:?}") },
            rustls::Error::InvalidMessage(_) => Self::NotTls { address },
            other => Self::Other { address, reason: other.to_string() },
        })
    }
}

/// Returns the plain name in texts such as `DnsName("a")`, which is how rustls shows the names of a certificate.
fn plain(name: &str) -> String {
    let inner = name.split_once('(').map_or(name, |(_, rest)| rest.trim_end_matches(')'));
    inner.trim_matches('"').to_owned()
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
    /// Reads the files that this names, and returns the configuration of rustls, for example for an HTTP client.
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
            trusted: self.roots.read(&self.roots_opening, provider)?,
            check_host_name: self.check_host_name,
        };
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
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
        let own = self.identity.iter().flat_map(|identity| [&identity.certificates, &identity.key]);
        let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
        for pem in own.chain(roots) {
            if let Pem::File(path) = pem {
                digest.update(&fs::read(path).unwrap_or_default());
            }
        }
        digest.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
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
        let key = provider.key_provider.load_private_key(self.key.key(opening)?);
        let key = key.map_err(|error| unusable(&error))?;
        // The comparison of rustls fails for a certificate of version 1.
        let damaged = || unusable(&"the certificate is damaged");
        let fields = chain.first().and_then(|own| CertificateFields::parse(own)).ok_or_else(damaged)?;
        if key.public_key().is_some_and(|public| *public != *fields.public_key_info) {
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
    fn read(&self, opening: &StoreOptions, provider: &CryptoProvider) -> Result<TrustAnchors, Error> {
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
            Self::Pem(pem) if added == 0 => {
                Err(Error::Nothing { place: pem.to_string(), what: "certificate that can be an issuer" })
            }
            _ => Ok(TrustAnchors {
                issuers: Arc::new(issuers),
                certificates,
                is_private: matches!(self, Self::Pem(_)),
                algorithms: provider.signature_verification_algorithms,
            }),
        }
    }
}

/// The kind of a file or text, by its content.
enum Content<'a> {
    Pem(Cow<'a, [u8]>),
    Store(Kind, Vec<u8>),
}

impl Pem {
    /// Reads a private key that is used without a certificate, and decrypts it with `password`.
    pub fn private_key(&self, password: Option<&str>) -> Result<PrivateKeyDer<'static>, Error> {
        self.key(&StoreOptions { key_password: password.map(str::to_owned), ..StoreOptions::default() })
    }

    fn issuers(&self, opening: &StoreOptions) -> Result<Vec<CertificateDer<'static>>, Error> {
        match self.read(opening, "certificate")? {
            Content::Pem(text) => self.certificates(&text),
            Content::Store(kind, bytes) => {
                let store = self.store(kind, &bytes, &mut Decryptor::new(opening.password.as_deref()))?;
                let issuers = store.issuers();
                let what = "trusted certificate";
                if issuers.is_empty() {
                    Err(Error::NotInStore { place: self.to_string(), what })
                } else {
                    Ok(issuers)
                }
            }
        }
    }

    fn chain(&self, opening: &StoreOptions) -> Result<Vec<CertificateDer<'static>>, Error> {
        match self.read(opening, "certificate")? {
            Content::Pem(text) => self.certificates(&text),
            Content::Store(kind, bytes) => {
                let store = self.store(kind, &bytes, &mut Decryptor::new(opening.password.as_deref()))?;
                store
                    .chain()
                    .ok_or_else(|| Error::NotInStore { place: self.to_string(), what: "private key" })
            }
        }
    }

    fn key(&self, opening: &StoreOptions) -> Result<PrivateKeyDer<'static>, Error> {
        let password = opening.password.as_deref();
        match self.read(opening, "private key")? {
            Content::Pem(text) => self.key_of_text(&text, opening.key_password.as_deref()),
            Content::Store(kind, bytes) => {
                let mut decryptor = Decryptor::new(password);
                let store = self.store(kind, &bytes, &mut decryptor)?;
                if let (Kind::Jks, Some(own)) = (kind, &opening.key_password) {
                    decryptor = Decryptor::new(Some(own));
                }
                let key = store.key(&mut decryptor);
                let key = key.map_err(|reason| Error::Key { place: self.to_string(), reason })?;
                key.ok_or_else(|| Error::NotInStore { place: self.to_string(), what: "private key" })
            }
        }
    }

    fn store(&self, kind: Kind, bytes: &[u8], decryptor: &mut Decryptor<'_>) -> Result<Store, Error> {
        Store::parse(kind, bytes, decryptor)
            .map_err(|reason| Error::Store { place: self.to_string(), reason })
    }

    fn certificates(&self, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
        let list: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
        let list = list.map_err(|error| self.broken(&error))?;
        if list.is_empty() {
            return Err(Error::Nothing { place: self.to_string(), what: "certificate" });
        }
        Ok(list)
    }

    fn key_of_text(&self, text: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, Error> {
        if let Some(key) = PrivateKeyDer::pem_slice_iter(text).next() {
            return key.map_err(|error| self.broken(&error));
        }
        let text = String::from_utf8_lossy(text);
        // The PEM reader knows the same content under this name.
        let renamed = text.replace(" ENCRYPTED PRIVATE KEY-----", " PRIVATE KEY-----");
        if let Some(info) = PrivatePkcs8KeyDer::pem_slice_iter(renamed.as_bytes()).next() {
            let info = info.map_err(|error| self.broken(&error))?;
            let key = Decryptor::new(password).key(info.secret_pkcs8_der());
            let key = key.map_err(|reason| Error::Key { place: self.to_string(), reason })?;
            return Ok(PrivatePkcs8KeyDer::from(key).into());
        }
        if text.contains("ENCRYPTED") {
            return Err(Error::EncryptedKey(self.to_string()));
        }
        Err(Error::Nothing { place: self.to_string(), what: "private key" })
    }

    fn read(&self, opening: &StoreOptions, what: &'static str) -> Result<Content<'_>, Error> {
        let path = match self {
            Self::Text(text) => return Ok(Content::Pem(Cow::Borrowed(text.as_bytes()))),
            Self::File(path) => path,
        };
        let place = self.to_string();
        let bytes =
            fs::read(path).map_err(|source| Error::File { path: place.clone(), source: Arc::new(source) })?;
        match (Kind::of(&bytes), opening.form) {
            (Some(kind), Some(Form::Pem)) => Err(Error::NotPem { place, kind }),
            (Some(kind), _) => Ok(Content::Store(kind, bytes)),
            (None, _) if !bytes.windows(11).any(|part| part == b"-----BEGIN ") => {
                Err(Error::Nothing { place, what })
            }
            (None, Some(Form::Java)) => Err(Error::NotStore(place)),
            (None, _) => Ok(Content::Pem(Cow::Owned(bytes))),
        }
    }

    fn broken(&self, error: &rustls::pki_types::pem::Error) -> Error {
        Error::Broken { place: self.to_string(), reason: error.to_string() }
    }
}

#[cfg(test)]
mod tests;
