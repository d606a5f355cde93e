//! Reads an X.509 certificate (RFC 5280), and checks its signatures. Whom to trust is for the
//! caller to decide.
use super::{
    constraints::{Constraints, SUBJECT_ALTERNATIVE_NAME},
    der::{BOOLEAN, Der, EXPLICIT_0, INTEGER, OCTETS, OID, SEQUENCE, SET},
    store::Error,
};
use rustls::{
    CertificateError, DigitallySignedStruct,
    client::danger::HandshakeSignatureValid,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{SignatureVerificationAlgorithm, TrustAnchor, UnixTime},
};
use std::net::IpAddr;

const EXTENSIONS: u8 = 0xa3;
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;

/// The attributes that have a name in RFC 2253.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// What a certificate says about its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Certificate {
    /// The distinguished name as Java writes it (RFC 2253), such as `CN=alice,O=Example`.
    pub subject: String,
    /// The most specific `CN` of the subject.
    pub common_name: Option<String>,
    /// The attributes of the subject that have a keyword, such as `("OU", "shop")`, without
    /// escapes.
    pub attributes: Vec<(&'static str, String)>,
    /// The host names among the subject's alternative names.
    pub dns_names: Vec<String>,
    /// The addresses among the subject's alternative names.
    pub ip_addresses: Vec<IpAddr>,
    /// The begin of its validity, in seconds since 1970.
    pub not_before: i64,
    /// The end of its validity, in seconds since 1970.
    pub not_after: i64,
    may_sign: bool,
}

impl Certificate {
    /// Reads a certificate in DER. `None` if it is damaged.
    pub fn parse(der: &[u8]) -> Option<Self> {
        CertificateFields::parse(der)?.describe().ok()
    }

    /// Fails if its `keyUsage` forbids the signature with which a client proves that it has the
    /// key.
    pub fn check_key_usage(&self) -> Result<(), String> {
        let refusal = || {
            format!(
                "the `keyUsage` of the certificate for `{}` lacks `digitalSignature`; issue a \
                 new one",
                self.subject
            )
        };
        self.may_sign.then_some(()).ok_or_else(refusal)
    }
}

/// The parts of a certificate, still encoded. It is for verifiers that accept more than rustls
/// does, such as X.509 version 1.
#[derive(Debug)]
pub struct CertificateFields<'a> {
    /// Whether it is of version 1, which has no extensions.
    pub is_version_1: bool,
    /// What the issuer has signed.
    signed: &'a [u8],
    /// The algorithm as the signed part names it.
    signed_algorithm: &'a [u8],
    /// The content of its `AlgorithmIdentifier`, which begins with the encoded OID.
    pub signature_algorithm: &'a [u8],
    signature: &'a [u8],
    pub(super) issuer: &'a [u8],
    not_before: i64,
    not_after: i64,
    /// With its tag and length.
    pub(super) public_key_info: &'a [u8],
    pub(super) subject: &'a [u8],
    extensions: &'a [u8],
}

impl<'a> CertificateFields<'a> {
    /// Reads a certificate in DER. `None` if it is damaged.
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        Self::read(der).ok()
    }

    /// Fails before and after its period of validity.
    pub fn check_validity(&self, now: UnixTime) -> Result<(), CertificateError> {
        match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
            now if now < self.not_before => Err(CertificateError::NotValidYet),
            now if now > self.not_after => Err(CertificateError::Expired),
            _ => Ok(()),
        }
    }

    /// Whether it has the name and the signature of this issuer. The issuer's name constraints are
    /// not looked at.
    pub fn is_issued_by(
        &self,
        issuer: &TrustAnchor<'_>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> bool {
        let Some(key) = PublicKey::parse(Der(&issuer.subject_public_key_info)) else {
            return false;
        };
        let mut named = algorithms
            .all
            .iter()
            .filter(|algorithm| *algorithm.signature_alg_id() == *self.signature_algorithm);
        self.signed_algorithm == self.signature_algorithm
            && *issuer.subject == *self.issuer
            && named.any(|algorithm| key.has_signed(*algorithm, self.signed, self.signature))
    }

    /// Returns its subject and its key, as an issuer of others.
    pub fn as_issuer(&self) -> Option<TrustAnchor<'a>> {
        let key = Der(self.public_key_info).take(SEQUENCE).ok()?;
        Some(TrustAnchor {
            subject: self.subject.into(),
            subject_public_key_info: key.into(),
            name_constraints: None,
        })
    }

    /// Checks that its owner has signed a message of a TLS handshake.
    pub fn verify_handshake(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let key = self.public_key().ok_or(CertificateError::BadEncoding)?;
        let schemes = algorithms
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signed.scheme);
        let mut fitting = schemes.flat_map(|(_, algorithms)| *algorithms);
        match fitting.any(|algorithm| key.has_signed(*algorithm, message, signed.signature())) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    /// Returns the most specific `CN`, if the subject has no alternative name of any type.
    pub fn only_name(&self) -> Option<String> {
        let (_, attributes) = distinguished_name(self.subject).ok()?;
        common_name(&attributes).filter(|_| self.alternative_names().is_ok_and(Der::is_empty))
    }

    pub(super) fn constraints(&self) -> Option<Constraints<'a>> {
        Constraints::read(self.extensions).ok()
    }

    pub(super) fn public_key(&self) -> Option<PublicKey<'a>> {
        PublicKey::parse(Der(self.public_key_info).enter(SEQUENCE).ok()?)
    }

    fn read(der: &'a [u8]) -> Result<Self, Error> {
        let mut outer = Der(der).enter(SEQUENCE)?;
        let signed = outer.whole()?;
        let signature_algorithm = outer.take(SEQUENCE)?;
        let signature = outer.bits()?;
        let mut fields = Der(signed).enter(SEQUENCE)?;
        let has_version = fields.optional(EXPLICIT_0)?.is_some();
        fields.take(INTEGER)?;

        let signed_algorithm = fields.take(SEQUENCE)?;
        let issuer = fields.take(SEQUENCE)?;
        let mut validity = fields.enter(SEQUENCE)?;
        let not_before = validity.time()?;
        let not_after = validity.time()?;
        let subject = fields.take(SEQUENCE)?;
        let public_key_info = fields.whole()?;
        let is_version_1 = !has_version && fields.is_empty();
        let mut extensions = &[][..];
        while !fields.is_empty() {
            if let (EXTENSIONS, list) = fields.any()? {
                extensions = Der(list).take(SEQUENCE)?;
            }
        }

        Ok(Self {
            is_version_1,
            signed,
            signed_algorithm,
            signature_algorithm,
            signature,
            issuer,
            not_before,
            not_after,
            public_key_info,
            subject,
            extensions,
        })
    }

    pub(super) fn describe(&self) -> Result<Certificate, Error> {
        if self.signed_algorithm != self.signature_algorithm {
            return Err(Error::Damaged("it names two signature algorithms"));
        }
        let (subject, attributes) = distinguished_name(self.subject)?;
        let mut certificate = Certificate {
            subject,
            common_name: common_name(&attributes),
            attributes,
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
            not_before: self.not_before,
            not_after: self.not_after,
            may_sign: self.constraints().is_some_and(|own| own.may_sign()),
        };

        let mut names = self.alternative_names()?;
        while !names.is_empty() {
            match names.any()? {
                (DNS_NAME, name) => certificate
                    .dns_names
                    .push(String::from_utf8_lossy(name).into_owned()),
                (IP_ADDRESS, octets) => {
                    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
                    certificate
                        .ip_addresses
                        .extend(v4.or(<[u8; 16]>::try_from(octets).map(IpAddr::from)));
                }
                _ => {}
            }
        }
        Ok(certificate)
    }

    fn alternative_names(&self) -> Result<Der<'a>, Error> {
        let mut extensions = Der(self.extensions);
        while !extensions.is_empty() {
            let mut extension = extensions.enter(SEQUENCE)?;
            if extension.take(OID)? == SUBJECT_ALTERNATIVE_NAME {
                extension.optional(BOOLEAN)?;
                return extension.enter(OCTETS)?.enter(SEQUENCE);
            }
        }
        Ok(Der(&[]))
    }
}

/// A public key, with the identifier of its algorithm.
pub(super) struct PublicKey<'a> {
    algorithm: &'a [u8],
    pub bits: &'a [u8],
}

impl<'a> PublicKey<'a> {
    /// Reads the content of a `SubjectPublicKeyInfo`.
    fn parse(mut info: Der<'a>) -> Option<Self> {
        Some(Self {
            algorithm: info.take(SEQUENCE).ok()?,
            bits: info.bits().ok()?,
        })
    }

    fn has_signed(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        *algorithm.public_key_alg_id() == *self.algorithm
            && algorithm
                .verify_signature(self.bits, message, signature)
                .is_ok()
    }
}

type Attribute = (&'static str, String);

fn common_name(attributes: &[Attribute]) -> Option<String> {
    attributes
        .iter()
        .rfind(|(keyword, _)| *keyword == "CN")
        .map(|(_, value)| value.clone())
}

/// Returns a name in the form of RFC 2253, and its attributes that have a keyword.
fn distinguished_name(name: &[u8]) -> Result<(String, Vec<Attribute>), Error> {
    let mut name = Der(name);
    let mut parts = Vec::new();
    let mut known_attributes = Vec::new();
    while !name.is_empty() {
        let mut attributes = name.enter(SET)?;
        let mut written = Vec::new();
        while !attributes.is_empty() {
            let mut attribute = attributes.enter(SEQUENCE)?;
            let oid = dotted(attribute.take(OID)?)?;
            let value = attribute.whole()?;
            let keyword = KEYWORDS
                .iter()
                .find(|(known, _)| *known == oid)
                .map(|(_, keyword)| *keyword);

            match keyword.zip(text(value)) {
                Some((keyword, text)) => {
                    written.push(format!("{keyword}={}", escaped(&text)));
                    known_attributes.push((keyword, text));
                }
                None => {
                    let name = keyword.unwrap_or(&oid);
                    written.push(format!("{name}=#{}", base::hex::to_hex(value)));
                }
            }
        }
        parts.push(written.join("+"));
    }

    parts.reverse();
    Ok((parts.join(","), known_attributes))
}

/// Decodes one of the string types of ASN.1.
fn text(value: &[u8]) -> Option<String> {
    match Der(value).any().ok()? {
        // UTF8String, PrintableString, IA5String, GeneralString
        (0x0c | 0x13 | 0x16 | 0x1b, bytes) => String::from_utf8(bytes.to_vec()).ok(),
        // T61String, which is Latin-1 in practice
        (0x14, bytes) => Some(bytes.iter().copied().map(char::from).collect()),
        // BMPString
        (0x1e, bytes) => String::from_utf16be(bytes).ok(),
        _ => None,
    }
}

/// Escapes a value, so that it cannot be read as several attributes.
fn escaped(text: &str) -> String {
    let is_blank = |c| matches!(c, ' ' | '\r');
    let inner =
        text.len() - text.trim_start_matches(is_blank).len()..text.trim_end_matches(is_blank).len();
    let mut escaped = String::new();
    for (at, c) in text.char_indices() {
        match c {
            '\0' => escaped.push_str("\\00"),
            c if ",=+<>#;\"\\".contains(c) || !inner.contains(&at) => escaped.extend(['\\', c]),
            c => escaped.push(c),
        }
    }
    escaped
}

fn dotted(oid: &[u8]) -> Result<String, Error> {
    let mut arcs = Vec::new();
    let mut arc = 0_u128;
    for byte in oid {
        arc = arc
            .checked_mul(128)
            .ok_or(Error::Damaged("an identifier is too long"))?
            | u128::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if arcs.is_empty() {
                let first = (arc / 40).min(2);
                arcs.push(first.to_string());
                arc -= 40 * first;
            }
            arcs.push(std::mem::take(&mut arc).to_string());
        }
    }
    Ok(arcs.join("."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair, date_time_ymd};

    fn issue(change: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
        let mut params =
            CertificateParams::new(["a.example".to_owned(), "::1".to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        change(&mut params);
        params
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap()
            .der()
            .to_vec()
    }

    #[test]
    fn a_subject_is_written_as_java_writes_it() {
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        for (attributes, expected) in [
            (
                vec![
                    (DnType::OrganizationName, "Ü, Inc.".into()),
                    (DnType::CommonName, "a".into()),
                ],
                r"CN=a,O=Ü\, Inc.",
            ),
            (
                vec![(DnType::CommonName, " x,OU=admin\0 ".into())],
                r"CN=\ x\,OU\=admin\00\ ",
            ),
            (
                vec![(email, DnValue::Ia5String("a@b".try_into().unwrap()))],
                "1.2.840.113549.1.9.1=#1603614062",
            ),
            (vec![], ""),
        ] {
            let der = issue(|params| {
                attributes
                    .into_iter()
                    .for_each(|(kind, value)| params.distinguished_name.push(kind, value));
            });
            assert_eq!(Certificate::parse(&der).unwrap().subject, expected);
        }
    }

    #[test]
    fn no_changed_certificate_has_the_signature_of_its_issuer() {
        let algorithms = crate::tls::crypto_provider().signature_verification_algorithms;
        let der = issue(|_| ());
        let issuer = CertificateFields::parse(&der).unwrap().as_issuer().unwrap();
        let is_issued = |der: &[u8]| {
            CertificateFields::parse(der).is_some_and(|it| it.is_issued_by(&issuer, &algorithms))
        };
        assert!(is_issued(&der));
        for index in 0..der.len() {
            let mut changed = der.clone();
            changed[index] ^= 0x41;
            assert!(!is_issued(&changed), "{index}");
        }
    }

    #[test]
    fn a_padded_length_and_dates_outside_unix_time_are_read() {
        let begin = date_time_ymd(1950, 3, 1);
        let end = date_time_ymd(9999, 12, 31);
        let der = issue(|params| (params.not_before, params.not_after) = (begin, end));
        let read = Certificate::parse(&[&[SEQUENCE, der[1] + 1, 0], &der[2..]].concat()).unwrap();
        assert_eq!(
            (read.not_before, read.not_after),
            (begin.unix_timestamp(), end.unix_timestamp())
        );
    }

    #[test]
    fn names_and_times_are_read_and_damage_is_noticed() {
        let begin = date_time_ymd(1996, 2, 29);
        let end = date_time_ymd(2100, 3, 1);
        let der = issue(|params| (params.not_before, params.not_after) = (begin, end));
        let read = Certificate::parse(&der).unwrap();
        assert_eq!(
            (read.not_before, read.not_after),
            (begin.unix_timestamp(), end.unix_timestamp())
        );
        assert_eq!(read.dns_names, ["a.example"]);
        assert_eq!(
            read.ip_addresses,
            [IpAddr::from(std::net::Ipv6Addr::LOCALHOST)]
        );

        for at in 0..der.len() {
            assert_eq!(Certificate::parse(&der[..at]), None);
            let mut changed = der.clone();
            changed[at] ^= 0xff;
            // Some changes leave it readable, but none may panic.
            let _ = Certificate::parse(&changed);
        }
    }
}
