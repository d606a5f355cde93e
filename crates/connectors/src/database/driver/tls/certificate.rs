//! Pure: reads the parts of an X.509 certificate that are needed where the rules of the web are too strict.
//!
//! The manuals of databases show how to make certificates of version 1, self-signed ones with `CA:TRUE`, and such with the host in the
//! common name only. Their drivers take all three, and `webpki` takes none.

use jiff::{civil::DateTime, tz::TimeZone};
use rustls::pki_types::SignatureVerificationAlgorithm;
use std::ops::RangeInclusive;

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
const UTC_TIME: u8 = 0x17;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 0x11];

pub(super) struct Certificate<'a> {
    /// The bytes that the issuer has signed.
    signed: &'a [u8],
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
    pub(super) is_version_1: bool,
    issuer: &'a [u8],
    /// In seconds since 1970.
    pub(super) validity: RangeInclusive<i64>,
    subject: &'a [u8],
    key_algorithm: &'a [u8],
    key: &'a [u8],
    extensions: &'a [u8],
}

impl<'a> Certificate<'a> {
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let mut outer = Der(Der(der).tagged(SEQUENCE)?);
        let all = outer.0;
        let mut body = Der(outer.tagged(SEQUENCE)?);
        let signed = &all[..all.len() - outer.0.len()];
        let (signature_algorithm, signature) = (outer.tagged(SEQUENCE)?, outer.bits()?);
        let is_version_1 = body.next()?.0 != VERSION;
        // The serial number, unless that was it, and the algorithm once more.
        body.nth(usize::from(!is_version_1))?;
        let (issuer, mut times, subject) =
            (body.tagged(SEQUENCE)?, Der(body.tagged(SEQUENCE)?), body.tagged(SEQUENCE)?);
        let validity = seconds(times.next()?)?..=seconds(times.next()?)?;
        let mut key_info = Der(body.tagged(SEQUENCE)?);
        let (key_algorithm, key) = (key_info.tagged(SEQUENCE)?, key_info.bits()?);
        let extensions = match body.find(|(tag, _)| *tag == EXTENSIONS) {
            Some((_, extensions)) => Der(extensions).tagged(SEQUENCE)?,
            None => &[],
        };
        Some(Self {
            signed,
            signature_algorithm,
            signature,
            is_version_1,
            issuer,
            validity,
            subject,
            key_algorithm,
            key,
            extensions,
        })
    }

    /// Whether the owner of the certificate has signed a message, with one of these algorithms.
    pub(super) fn has_signed(
        &self,
        message: &[u8],
        signature: &[u8],
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let mut fitting =
            algorithms.iter().filter(|algorithm| *algorithm.public_key_alg_id() == *self.key_algorithm);
        fitting.any(|algorithm| algorithm.verify_signature(self.key, message, signature).is_ok())
    }

    pub(super) fn is_issued_by(
        &self,
        issuer: &Certificate<'_>,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let named =
            algorithms.iter().filter(|algorithm| *algorithm.signature_alg_id() == *self.signature_algorithm);
        self.issuer == issuer.subject
            && issuer.has_signed(self.signed, self.signature, &named.copied().collect::<Vec<_>>())
    }

    /// Whether the common name is that of a host. It counts only if there are no alternative names.
    pub(super) fn has_common_name(&self, host: &str) -> bool {
        if Der(self.extensions)
            .any(|(_, extension)| Der(extension).next().is_some_and(|(_, id)| id == ALTERNATIVE_NAMES))
        {
            return false;
        }
        let attributes = Der(self.subject).flat_map(|(_, set)| Der(set));
        let names = attributes.filter_map(|(_, attribute)| {
            let mut attribute = Der(attribute);
            attribute.next().filter(|(_, id)| *id == COMMON_NAME)?;
            str::from_utf8(attribute.next()?.1).ok()
        });
        names.last().is_some_and(|name| match (name.strip_prefix("*."), host.split_once('.')) {
            // No wildcard stands for a part of an IP address.
            (Some(domain), Some((_, own))) => {
                !host.ends_with(|last: char| last.is_ascii_digit()) && domain.eq_ignore_ascii_case(own)
            }
            _ => name.eq_ignore_ascii_case(host),
        })
    }
}

fn seconds((tag, text): (u8, &[u8])) -> Option<i64> {
    let text = str::from_utf8(text).ok()?;
    let century = match tag {
        UTC_TIME if text < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    let time = DateTime::strptime("%Y%m%d%H%M%SZ", format!("{century}{text}")).ok()?;
    // The last day of 9999 means "never", and is beyond the range of instants.
    Some(TimeZone::UTC.to_timestamp(time).map_or(i64::MAX, |at| at.as_second()))
}

/// Values in DER, each with its tag.
struct Der<'a>(&'a [u8]);

impl<'a> Iterator for Der<'a> {
    type Item = (u8, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let (tag, length, rest) = match self.0 {
            [tag, short @ ..=0x7f, rest @ ..] => (tag, usize::from(*short), rest),
            [tag, 0x81, low, rest @ ..] => (tag, usize::from(*low), rest),
            [tag, 0x82, high, low, rest @ ..] => (tag, usize::from(u16::from_be_bytes([*high, *low])), rest),
            _ => return None,
        };
        let (value, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((*tag, value))
    }
}

impl<'a> Der<'a> {
    fn tagged(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.next().filter(|(found, _)| *found == tag).map(|(_, value)| value)
    }

    fn bits(&mut self) -> Option<&'a [u8]> {
        self.tagged(BIT_STRING)?.strip_prefix(&[0])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair};

    fn self_signed(common_name: &str, alternatives: &[&str]) -> Vec<u8> {
        let mut params =
            CertificateParams::new(alternatives.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
                .unwrap();
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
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
            assert_eq!(Certificate::parse(&der).unwrap().has_common_name(host), expected, "{name} {host}");
        }
    }

    #[test]
    fn no_changed_certificate_has_the_signature_of_its_issuer() {
        let algorithms = rustls::crypto::ring::default_provider().signature_verification_algorithms.all;
        let der = self_signed("db", &[]);
        let issuer = Certificate::parse(&der).unwrap();
        assert!(issuer.is_issued_by(&issuer, algorithms));
        for index in 0..der.len() {
            let mut changed = der.clone();
            changed[index] ^= 0x41;
            assert!(
                Certificate::parse(&changed).is_none_or(|changed| !changed.is_issued_by(&issuer, algorithms)),
                "{index}"
            );
            assert!(Certificate::parse(&der[..index]).is_none());
        }
    }
}
