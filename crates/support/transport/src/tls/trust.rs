//! Decides whether the certificate of the other side is trusted.
//!
//! rustls decides, except for some things that Java accepts and that Kafka clusters therefore have.
//! They count only with a trust store of the user's own, never with the issuers of the operating
//! system, and never in strict mode:
//!
//! - a certificate that is in the trust store itself
//! - a certificate of X.509 version 1, as `openssl x509 -req` made them before OpenSSL 3.2
//! - a certificate with `CA:TRUE`, as `openssl req -x509` makes them
//! - a chain with `anyExtendedKeyUsage`, or with critical `certificatePolicies`
//! - the algorithms of `signatures`
//! - a host name in the `CN` of a certificate without DNS names
use super::{
    CertificateFields, ClientAuth,
    constraints::{CLIENT_AUTH, SERVER_AUTH},
};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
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

/// As in rustls.
const MAX_INTERMEDIATES: usize = 6;

#[derive(Debug)]
pub(super) struct TrustAnchors {
    pub issuers: Arc<RootCertStore>,
    /// The same, whole. It is empty in strict mode.
    pub certificates: Vec<CertificateDer<'static>>,
    /// Whether they are the user's own, and the mode is not strict.
    pub allows_exceptions: bool,
    pub algorithms: WebPkiSupportedAlgorithms,
}

/// What the other side has sent, when, and for which extended key usage.
#[derive(Clone, Copy)]
struct PresentedChain<'a> {
    certificate: &'a CertificateDer<'a>,
    intermediates: &'a [CertificateDer<'a>],
    purpose: &'static [u8],
    now: UnixTime,
}

impl TrustAnchors {
    /// Judges a certificate that rustls has refused with `refusal`.
    fn reconsider(&self, chain: PresentedChain<'_>, refusal: Error) -> Result<(), Error> {
        let Some(fields) = CertificateFields::parse(chain.certificate) else {
            return Err(refusal);
        };
        if self.certificates.contains(chain.certificate) {
            return Ok(fields.check_validity(chain.now)?);
        }

        let is_only_for_java = std::iter::once(chain.certificate)
            .chain(chain.intermediates.iter().take(MAX_INTERMEDIATES))
            .filter_map(|der| CertificateFields::parse(der)?.constraints())
            .any(|constraints| constraints.is_only_for_java());
        let is_exception = fields.is_version_1 || is_only_for_java;

        match fields
            .constraints()
            .filter(|own| self.allows_exceptions && (is_exception || own.is_issuer))
        {
            Some(own) if own.allows(chain.purpose) && own.may_sign() => {
                Ok(self.verify_path(fields, chain)?)
            }
            Some(own) if own.has_others => Err(CertificateError::UnhandledCriticalExtension.into()),
            Some(_) => Err(CertificateError::InvalidPurpose.into()),
            None => Err(refusal),
        }
    }

    /// Follows the names of issuers to a trusted one. Signatures are checked from there down, so a
    /// stranger causes little work.
    fn verify_path<'a>(
        &self,
        own: CertificateFields<'a>,
        chain: PresentedChain<'a>,
    ) -> Result<(), CertificateError> {
        let mut path = vec![own];
        loop {
            let top = &path[path.len() - 1];
            let mut roots = self
                .issuers
                .roots
                .iter()
                .filter(|root| root.name_constraints.is_none());
            if roots.any(|root| top.is_issued_by(root, &self.algorithms)) {
                break;
            }

            let fits = |next: &CertificateFields<'_>| {
                next.subject == top.issuer
                    && path.iter().all(|below| below.subject != next.subject)
                    && next.constraints().is_some_and(|own| {
                        own.may_issue(path.len() - 1) && own.allows(chain.purpose)
                    })
            };

            let sent = chain.intermediates.iter().take(MAX_INTERMEDIATES);
            // A chain can still have the expired certificate of an issuer beside its renewed one.
            let fitting = sent
                .filter_map(|der| CertificateFields::parse(der))
                .filter(fits);
            let next = fitting.min_by_key(|next| next.check_validity(chain.now).is_err());
            path.push(next.ok_or(CertificateError::UnknownIssuer)?);
        }

        let is_signed = |pair: &[CertificateFields<'_>]| {
            pair[1]
                .as_issuer()
                .is_some_and(|issuer| pair[0].is_issued_by(&issuer, &self.algorithms))
        };
        if !path.windows(2).rev().all(is_signed) {
            return Err(CertificateError::BadSignature);
        }

        path.iter()
            .try_for_each(|fields| fields.check_validity(chain.now))
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match unreadable_for_rustls(certificate) {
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
        match unreadable_for_rustls(certificate) {
            None => verify_tls13_signature(message, certificate, signed, &self.algorithms),
            Some(fields) => {
                let key = fields.public_key_info.into();
                verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
            }
        }
    }
}

/// Returns the fields of a certificate that [`TrustAnchors`] can accept, and rustls cannot parse.
fn unreadable_for_rustls(certificate: &[u8]) -> Option<CertificateFields<'_>> {
    CertificateFields::parse(certificate).filter(|fields| {
        fields.is_version_1
            || fields
                .constraints()
                .is_some_and(|own| own.has_critical_policies)
    })
}

/// Judges servers. The check of the host name can be turned off.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub trusted: TrustAnchors,
    pub check_host_name: bool,
}

impl ServerVerifier {
    fn verify_name(
        &self,
        certificate: &CertificateDer<'_>,
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let refusal = match ParsedCertificate::try_from(certificate) {
            Ok(parsed) => match verify_server_name(&parsed, name) {
                Ok(()) => return Ok(()),
                Err(refusal) => refusal,
            },
            Err(_) if self.trusted.allows_exceptions && has_alternative_name(certificate, name) => {
                return Ok(());
            }
            Err(_) => CertificateError::NotValidForName.into(),
        };
        let described = super::Certificate::parse(certificate);
        let described =
            described.filter(|own| self.trusted.allows_exceptions && own.dns_names.is_empty());
        match (described.and_then(|own| own.common_name), name) {
            (Some(own), ServerName::DnsName(host)) if is_name_of(&own, host.as_ref()) => Ok(()),
            _ => Err(refusal),
        }
    }
}

fn has_alternative_name(certificate: &[u8], name: &ServerName<'_>) -> bool {
    super::Certificate::parse(certificate).is_some_and(|own| match name {
        ServerName::DnsName(host) => own.dns_names.iter().any(|it| is_name_of(it, host.as_ref())),
        ServerName::IpAddress(address) => {
            own.ip_addresses.contains(&std::net::IpAddr::from(*address))
        }
        _ => false,
    })
}

/// Whether a name is that of the host. `*` stands for its first label.
fn is_name_of(name: &str, host: &str) -> bool {
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, of_host))) => {
            domain.contains('.') && domain.eq_ignore_ascii_case(of_host)
        }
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
        let TrustAnchors {
            issuers,
            algorithms,
            ..
        } = &self.trusted;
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
            .or_else(|refusal| {
                self.trusted.reconsider(
                    PresentedChain {
                        certificate,
                        intermediates,
                        purpose: SERVER_AUTH,
                        now,
                    },
                    refusal,
                )
            })?;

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
    pub(super) fn new(
        trusted: TrustAnchors,
        client_auth: ClientAuth,
        provider: &CryptoProvider,
    ) -> Self {
        let provider = Arc::new(CryptoProvider {
            signature_verification_algorithms: trusted.algorithms,
            ..provider.clone()
        });
        let standard =
            WebPkiClientVerifier::builder_with_provider(trusted.issuers.clone(), provider).build();
        let standard = standard.expect("there is an issuer, and no revocation list");
        Self {
            trusted,
            standard,
            is_required: client_auth == ClientAuth::Required,
        }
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
        if let Err(refusal) = self
            .standard
            .verify_client_cert(certificate, intermediates, now)
        {
            self.trusted.reconsider(
                PresentedChain {
                    certificate,
                    intermediates,
                    purpose: CLIENT_AUTH,
                    now,
                },
                refusal,
            )?;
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
