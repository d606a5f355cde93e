//! Adds the public half to keys on elliptic curves. Java leaves it out, but `ring` needs it. It is
//! in the certificate.
use super::der::{self, BITS, Der, EXPLICIT_0, INTEGER, OCTETS, OID, SEQUENCE, oid};
use crate::tls::CertificateFields;

const EC_PUBLIC_KEY: &[u8] = oid!("1.2.840.10045.2.1");
/// Context-specific, constructed, number 1.
const EXPLICIT_1: u8 = 0xa1;

/// Returns the key (PKCS#8) with the public half from its certificate. Keys that have it, or are
/// not on a curve, stay as they are.
pub(super) fn with_public_half(key: Vec<u8>, certificate: &[u8]) -> Vec<u8> {
    completed(&key, certificate).unwrap_or(key)
}

fn completed(key: &[u8], certificate: &[u8]) -> Option<Vec<u8>> {
    let mut info = Der(key).enter(SEQUENCE).ok()?;
    let version = info.take(INTEGER).ok()?;
    let algorithm = info.take(SEQUENCE).ok()?;
    if Der(algorithm).take(OID).ok()? != EC_PUBLIC_KEY {
        return None;
    }

    let mut inner = Der(info.take(OCTETS).ok()?).enter(SEQUENCE).ok()?;
    let inner_version = inner.take(INTEGER).ok()?;
    let secret = inner.take(OCTETS).ok()?;

    // The curve. The algorithm names it.
    inner.optional(EXPLICIT_0).ok()?;
    if !inner.is_empty() {
        return None;
    }

    let public = der::wrap(
        EXPLICIT_1,
        &[&der::wrap(
            BITS,
            &[
                &[0],
                CertificateFields::parse(certificate)?.public_key()?.bits,
            ],
        )],
    );

    let inner = [
        der::wrap(INTEGER, &[inner_version]),
        der::wrap(OCTETS, &[secret]),
        public,
    ]
    .concat();
    let inner = der::wrap(OCTETS, &[&der::wrap(SEQUENCE, &[&inner])]);
    let parts = [
        der::wrap(INTEGER, &[version]),
        der::wrap(SEQUENCE, &[algorithm]),
        inner,
    ]
    .concat();
    Some(der::wrap(SEQUENCE, &[&parts]))
}
