//! Decides whether the certificate of the other side is trusted.
//!
//! rustls decides, except for three things that Java accepts and that Kafka clusters therefore have. They count only with a trust
//! store of the user's own, never with the issuers of the operating system:
//!
//! - a certificate that is in the trust store itself
//! - a certificate of X.509 version 1 that a trusted issuer has signed directly, as `openssl x509 -req` made them before OpenSSL 3.2
//! - a host name in the `CN` of a certificate without DNS names
use super::{CertificateFields, ClientAuth};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{
        CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
        verify_tls13_signature_with_raw_key,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct TrustAnchors {
    pub issuers: Arc<RootCertStore>,
    /// The same, whole.
    pub certificates: Vec<CertificateDer<'static>>,
    /// Whether they are the user's own, and not those of the operating system.
    pub is_private: bool,
    pub algorithms: WebPkiSupportedAlgorithms,
}

impl TrustAnchors {
    /// Judges a certificate that rustls has refused with `refusal`.
    fn reconsider(
        &self,
        certificate: &CertificateDer<'_>,
        now: UnixTime,
        refusal: Error,
    ) -> Result<(), Error> {
        let Some(fields) = CertificateFields::parse(certificate) else { return Err(refusal) };
        if !self.certificates.contains(certificate) {
            if !self.is_private || !fields.is_version_1 {
                return Err(refusal);
            }
            let mut issuers = self.issuers.roots.iter().filter(|root| root.name_constraints.is_none());
            if !issuers.any(|issuer| fields.is_issued_by(issuer, &self.algorithms)) {
                return Err(CertificateError::UnknownIssuer.into());
            }
        }
        Ok(fields.check_validity(now)?)
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match version_1(certificate) {
            None => verify_tls12_signature(message, certificate, signed, &self.algorithms),
            Some(fields) => fields.verify_handshake(message, signed, &self.algorithms),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match version_1(certificate) {
            None => verify_tls13_signature(message, certificate, signed, &self.algorithms),
            Some(fields) => {
                let key = fields.public_key_info.into();
                verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
            }
        }
    }
}

fn version_1(certificate: &[u8]) -> Option<CertificateFields<'_>> {
    CertificateFields::parse(certificate).filter(|fields| fields.is_version_1)
}

/// Judges servers. The check of the host name can be turned off.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub trusted: TrustAnchors,
    pub check_host_name: bool,
}

impl ServerVerifier {
    fn verify_name(&self, certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
        let refusal = match ParsedCertificate::try_from(certificate) {
            Ok(parsed) => match verify_server_name(&parsed, name) {
                Ok(()) => return Ok(()),
                Err(refusal) => refusal,
            },
            Err(_) => CertificateError::NotValidForName.into(),
        };
        let described = super::Certificate::parse(certificate);
        let described = described.filter(|own| self.trusted.is_private && own.dns_names.is_empty());
        match (described.and_then(|own| own.common_name), name) {
            (Some(own), ServerName::DnsName(host)) if is_name_of(&own, host.as_ref()) => Ok(()),
            _ => Err(refusal),
        }
    }
}

/// Whether a name is that of the host. `*` stands for its first label.
fn is_name_of(name: &str, host: &str) -> bool {
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, of_host))) => domain.contains('.') && domain.eq_ignore_ascii_case(of_host),
        _ => name.eq_ignore_ascii_case(host),
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let TrustAnchors { issuers, algorithms, .. } = &self.trusted;
        ParsedCertificate::try_from(certificate)
            .and_then(|parsed| {
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    issuers,
                    intermediates,
                    now,
                    algorithms.all,
                )
            })
            .or_else(|refusal| self.trusted.reconsider(certificate, now, refusal))?;
        if self.check_host_name {
            self.verify_name(certificate, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trusted.algorithms.supported_schemes()
    }
}

/// Judges clients.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    trusted: TrustAnchors,
    standard: Arc<dyn ClientCertVerifier>,
    is_required: bool,
}

impl ClientVerifier {
    pub(super) fn new(trusted: TrustAnchors, client_auth: ClientAuth, provider: Arc<CryptoProvider>) -> Self {
        let standard = WebPkiClientVerifier::builder_with_provider(trusted.issuers.clone(), provider).build();
        let standard = standard.expect("there is an issuer, and no revocation list");
        Self { trusted, standard, is_required: client_auth == ClientAuth::Required }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.standard.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Err(refusal) = self.standard.verify_client_cert(certificate, intermediates, now) {
            self.trusted.reconsider(certificate, now, refusal)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trusted.algorithms.supported_schemes()
    }
}
