//! Why a certificate cannot be read or a handshake has failed, with the setting that helps.
use super::{Kind, StoreError};
use rustls::{AlertDescription, CertificateError};
use std::{io, sync::Arc};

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
        "the private key in {0} is encrypted in a format that is not supported; decrypt it with \
         `openssl pkey -in {0} -out key.pem`"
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
    #[error(
        "the private key in {key} and the certificate in {certificates} cannot be used: {reason}"
    )]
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
        "the operating system has no trusted certificates; set `ssl.ca.location` or \
         `ssl.truststore.location` to a file with the certificate of the brokers' issuer"
    )]
    NoSystemRoots,
    /// The host name of a broker has the wrong form.
    #[error("`{0}` is not a host name that TLS can check")]
    HostName(String),
    /// The broker's certificate is for other host names.
    #[error(
        "the certificate of {address} is for {}, not for `{host}`; connect to a name that it \
         has, or turn the check off with an empty `ssl.endpoint.identification.algorithm`",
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
        "the certificate of {address} expired; the broker needs a new one, or this machine's \
         clock is wrong"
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
        "the issuer of the certificate of {address} is not trusted; set `ssl.ca.location` or \
         `ssl.truststore.location` to a file with the issuer's certificate"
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
        "{address} requires a client certificate; set `ssl.keystore.location`, or \
         `ssl.certificate.location` and `ssl.key.location`"
    )]
    WantsCertificate {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The broker does not accept the client's certificate.
    #[error(
        "{address} refused the client certificate ({alert}); does the broker trust its issuer?"
    )]
    CertificateRefused {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The TLS alert that the broker has sent.
        alert: String,
    },
    /// The broker does not use TLS at this address.
    #[error(
        "{address} does not use TLS; should `security.protocol` be PLAINTEXT or SASL_PLAINTEXT?"
    )]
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
        names => names
            .iter()
            .map(|name| format!("`{name}`"))
            .collect::<Vec<_>>()
            .join(", "),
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
                // `BadSignature` means that the issuer has the name of a trusted one, but is
                // another one.
                CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                    Self::UnknownIssuer { address }
                }
                CertificateError::NotValidForName => Self::OtherName {
                    address,
                    host: host.to_owned(),
                    names: Vec::new(),
                },
                CertificateError::NotValidForNameContext { presented, .. } => Self::OtherName {
                    address,
                    host: host.to_owned(),
                    names: presented.iter().map(|name| plain(name)).collect(),
                },
                other => Self::Certificate {
                    address,
                    reason: other.to_string(),
                },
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
            ) => Self::CertificateRefused {
                address,
                alert: format!("{alert:?}"),
            },
            rustls::Error::InvalidMessage(_) => Self::NotTls { address },
            other => Self::Other {
                address,
                reason: other.to_string(),
            },
        })
    }
}

/// Returns the plain name in texts such as `DnsName("a")`, which is how rustls shows the names of a
/// certificate.
fn plain(name: &str) -> String {
    let inner = name
        .split_once('(')
        .map_or(name, |(_, rest)| rest.trim_end_matches(')'));
    inner.trim_matches('"').to_owned()
}
