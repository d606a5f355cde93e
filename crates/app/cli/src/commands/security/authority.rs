//! The certificate authority of one cluster. Keys are ECDSA with P-256.
use crate::failure::{Exit, Failure};
use jiff::{Span, Timestamp, tz::TimeZone};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};

/// All nodes have this common name, so that a new node needs no change of `super.users`.
pub(super) const NODE_NAME: &str = "mainstem-node";
const AUTHORITY_NAME: &str = "Mainstem cluster authority";
const AUTHORITY_DAYS: u16 = 7305;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Serves, and logs in to other nodes.
    Node,
    /// Only serves.
    Http,
}

pub(super) struct Authority(KeyPair);

impl Authority {
    pub(super) fn new() -> Result<Self, Failure> {
        KeyPair::generate().map(Self).map_err(failure)
    }

    pub(super) fn with_key(pem: &str) -> Result<Self, Failure> {
        let unreadable = |error| {
            Failure::new(
                Exit::Usage,
                format!("cannot read the key of the authority: {error}"),
            )
        };
        KeyPair::from_pem(pem).map(Self).map_err(unreadable)
    }

    pub(super) fn key_pem(&self) -> String {
        self.0.serialize_pem()
    }

    /// Makes the authority's own certificate.
    pub(super) fn certificate_pem(&self) -> Result<String, Failure> {
        Ok(own_parameters()
            .self_signed(&self.0)
            .map_err(failure)?
            .pem())
    }

    /// Returns a new key and its certificate, as PEM.
    pub(super) fn issue(
        &self,
        hosts: &[String],
        purpose: Purpose,
        days: u16,
    ) -> Result<String, Failure> {
        let name = if purpose == Purpose::Node {
            NODE_NAME
        } else {
            "mainstem-http"
        };
        let mut parameters = named(CertificateParams::new(hosts).map_err(failure)?, name, days);
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.use_authority_key_identifier_extension = true;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        if purpose == Purpose::Node {
            parameters
                .extended_key_usages
                .push(ExtendedKeyUsagePurpose::ClientAuth);
        }

        let key = KeyPair::generate().map_err(failure)?;
        let certificate = parameters
            .signed_by(&key, &Issuer::new(own_parameters(), &self.0))
            .map_err(failure)?;
        Ok(key.serialize_pem() + &certificate.pem())
    }
}

fn own_parameters() -> CertificateParams {
    let mut parameters = named(CertificateParams::default(), AUTHORITY_NAME, AUTHORITY_DAYS);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters
}

/// The validity begins yesterday, for machines whose clocks are behind.
fn named(mut parameters: CertificateParams, common_name: &str, days: u16) -> CertificateParams {
    let today = Timestamp::now().to_zoned_datetime(TimeZone::UTC).date();
    let midnight = |days: i32| {
        let date = today.saturating_add(Span::new().days(days));
        rcgen::date_time_ymd(
            date.year().into(),
            date.month().unsigned_abs(),
            date.day().unsigned_abs(),
        )
    };
    (parameters.not_before, parameters.not_after) = (midnight(-1), midnight(i32::from(days) + 1));
    parameters.distinguished_name = DistinguishedName::new();
    parameters
        .distinguished_name
        .push(DnType::CommonName, common_name);
    parameters
}

fn failure(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Other, format!("cannot make a certificate: {error}"))
}
