//! TLS for databases, which trusts the certificates that their JDBC drivers trust.
//!
//! The manuals of databases show how to make certificates of version 1, self-signed ones with
//! `CA:TRUE`, and such with the host in the common name only. Their drivers take all three, and
//! `webpki` takes none.

use super::Error;
use base::text::Charset;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, ring},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    sign::{CertifiedKey, SingleCertAndKey},
};
use std::{io, sync::Arc};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use transport::tls::CertificateFields;

/// A connection with or without TLS.
pub(super) type Stream = Box<dyn Transport>;

pub(super) trait Transport: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Transport for T {}

/// What is checked of a server's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verification {
    None,
    /// It comes from a trusted issuer.
    Issuer,
    /// And it is for this host.
    Host,
}

pub(super) struct Tls(TlsConnector);

impl Tls {
    /// `roots` is the file of trusted certificates; without it, those of the system count.
    /// `identity` has the files of the client's certificate and key.
    pub(super) fn new(
        verification: Verification,
        roots: Option<&str>,
        identity: Option<(&str, &str)>,
    ) -> Result<Self, Error> {
        let provider = Arc::new(transport::tls::crypto_provider());
        let mut store = RootCertStore::empty();
        let mut named = Vec::new();
        if verification != Verification::None {
            named = roots.map(certificates).transpose()?.unwrap_or_default();
            let all = if roots.is_some() {
                named.clone()
            } else {
                rustls_native_certs::load_native_certs().certs
            };
            store.add_parsable_certificates(all);
        }

        let verifier = Verifier {
            verification,
            store,
            named,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring has the ciphers of TLS 1.2 and 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match identity {
            Some((certificate, key)) => builder.with_client_cert_resolver(Arc::new(
                SingleCertAndKey::from(client_identity(certificate, key)?),
            )),
            None => builder.with_no_client_auth(),
        };
        Ok(Self(Arc::new(config).into()))
    }

    /// Also returns the server's certificate in DER.
    pub(super) async fn connect(
        &self,
        host: &str,
        socket: TcpStream,
    ) -> io::Result<(Stream, Vec<u8>)> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let stream = self.0.connect(name, socket).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let certificate = chain.first().map(|it| it.to_vec()).unwrap_or_default();
        Ok((Box::new(stream), certificate))
    }
}

/// Reads a file in PEM or DER.
fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let failed = |reason: &dyn std::fmt::Display| {
        Error::refused(format!("certificates in `{path}` cannot be read: {reason}"))
    };
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    if CertificateFields::parse(&bytes).is_some() {
        return Ok(vec![bytes.into()]);
    }

    // The comments around certificates may have any bytes.
    let (charset, mark_length) = Charset::UTF_8
        .for_input(&bytes)
        .map_err(|error| failed(&error))?;
    let text = charset.decode_part_lossy(&bytes[mark_length..]);
    let found: Vec<_> = CertificateDer::pem_slice_iter(text.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|error| failed(&error))?;
    if found.is_empty() {
        Err(failed(&"the file has none in PEM or DER"))
    } else {
        Ok(found)
    }
}

/// pgjdbc wants the key in DER, and libpq in PEM. Whether it belongs to the certificate is for the
/// server to say.
fn client_identity(certificate: &str, path: &str) -> Result<CertifiedKey, Error> {
    let failed = |reason: &dyn std::fmt::Display| {
        Error::refused(format!("the key in `{path}` cannot be read: {reason}"))
    };
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    let key = PrivateKeyDer::from_pem_slice(&bytes).or_else(|_| PrivateKeyDer::try_from(bytes));
    let key = key.map_err(|_| failed(&"it must be in PEM or DER, without encryption"))?;
    let key = ring::sign::any_supported_type(&key).map_err(|error| failed(&error))?;
    Ok(CertifiedKey::new(certificates(certificate)?, key))
}

#[derive(Debug)]
struct Verifier {
    verification: Verification,
    store: RootCertStore,
    /// The certificates that the URL names as trusted.
    named: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// Whether the certificate is one of the named ones, or is of version 1 and signed by one.
    fn is_named(&self, der: &CertificateDer<'_>, certificate: &CertificateFields<'_>) -> bool {
        let mut issuers = self
            .named
            .iter()
            .filter_map(|named| CertificateFields::parse(named)?.as_issuer());
        self.named.iter().any(|named| named == der)
            || certificate.is_version_1
                && issuers.any(|issuer| certificate.is_issued_by(&issuer, &self.algorithms))
    }

    fn verify_signature(
        &self,
        message: &[u8],
        der: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let certificate = CertificateFields::parse(der).ok_or(CertificateError::BadEncoding)?;
        certificate.verify_handshake(message, signed, &self.algorithms)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.verification == Verification::None {
            return Ok(ServerCertVerified::assertion());
        }
        let certificate = CertificateFields::parse(der).ok_or(CertificateError::BadEncoding)?;
        let parsed = ParsedCertificate::try_from(der);
        if self.is_named(der, &certificate) {
            certificate.check_validity(now)?;
        } else {
            let parsed = parsed
                .as_ref()
                .map_err(|_| CertificateError::UnknownIssuer)?;
            verify_server_cert_signed_by_trust_anchor(
                parsed,
                &self.store,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }

        if self.verification == Verification::Host && !has_common_name(&certificate, &name.to_str())
        {
            verify_server_name(
                &parsed.map_err(|_| CertificateError::NotValidForName)?,
                name,
            )?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_signature(message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        use SignatureScheme::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512};
        if matches!(
            signed.scheme,
            RSA_PKCS1_SHA256 | RSA_PKCS1_SHA384 | RSA_PKCS1_SHA512
        ) {
            return Err(rustls::PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        }
        self.verify_signature(message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Whether the common name is that of a host. It counts only if there are no alternative names.
fn has_common_name(certificate: &CertificateFields<'_>, host: &str) -> bool {
    certificate.only_name().is_some_and(|name| {
        match (name.strip_prefix("*."), host.split_once('.')) {
            // No wildcard stands for a part of an IP address.
            (Some(domain), Some((_, own))) => {
                !host.ends_with(|last: char| last.is_ascii_digit())
                    && domain.eq_ignore_ascii_case(own)
            }
            _ => name.eq_ignore_ascii_case(host),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair};

    fn self_signed(common_name: &str, alternatives: &[&str]) -> Vec<u8> {
        let mut params = CertificateParams::new(
            alternatives
                .iter()
                .map(|name| (*name).to_owned())
                .collect::<Vec<_>>(),
        )
        .unwrap();
        params
            .distinguished_name
            .push(DnType::CommonName, common_name);
        params
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap()
            .der()
            .to_vec()
    }

    #[test]
    fn the_common_name_counts_without_alternative_names() {
        for (name, alternatives, host, expected) in [
            ("DB.example", &[][..], "db.example", true),
            ("*.example", &[], "db.example", true),
            ("*.example", &[], "a.db.example", false),
            ("*.0.0.1", &[], "127.0.0.1", false),
            ("db.example", &["other.example"], "db.example", false),
        ] {
            let der = self_signed(name, alternatives);
            assert_eq!(
                has_common_name(&CertificateFields::parse(&der).unwrap(), host),
                expected,
                "{name} {host}"
            );
        }
    }
}
