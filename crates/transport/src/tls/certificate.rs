//! Reads names and validity from an X.509 certificate (RFC 5280). It judges nothing.
use super::{
    der::{Der, EXPLICIT_0, INTEGER, OCTETS, OID, SEQUENCE, SET},
    store::Error,
};
use std::{fmt::Write as _, net::IpAddr};

const BOOLEAN: u8 = 0x01;
const BITS: u8 = 0x03;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const EXTENSIONS: u8 = 0xa3;
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;
const SUBJECT_ALTERNATIVE_NAME: &[u8] = &[0x55, 0x1d, 0x11];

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
    /// The host names among the subject's alternative names.
    pub dns_names: Vec<String>,
    /// The addresses among the subject's alternative names.
    pub ip_addresses: Vec<IpAddr>,
    /// The begin of its validity, in seconds since 1970.
    pub not_before: i64,
    /// The end of its validity, in seconds since 1970.
    pub not_after: i64,
}

impl Certificate {
    /// Reads a certificate in DER. `None` if it is damaged.
    pub fn parse(der: &[u8]) -> Option<Self> {
        Fields::parse(der).and_then(|fields| fields.describe()).ok()
    }
}

/// The parts of a certificate, still encoded.
pub(super) struct Fields<'a> {
    pub is_version_1: bool,
    /// What the issuer has signed.
    pub signed: &'a [u8],
    pub signature_algorithm: &'a [u8],
    pub signature: &'a [u8],
    pub issuer: &'a [u8],
    pub not_before: i64,
    pub not_after: i64,
    /// With its tag and length.
    pub public_key_info: &'a [u8],
    subject: &'a [u8],
    extensions: &'a [u8],
}

impl<'a> Fields<'a> {
    pub(super) fn parse(der: &'a [u8]) -> Result<Self, Error> {
        let mut outer = Der(der).enter(SEQUENCE)?;
        let signed = outer.whole()?;
        let (signature_algorithm, signature) = (outer.take(SEQUENCE)?, bits(&mut outer)?);
        let mut fields = Der(signed).enter(SEQUENCE)?;
        let has_version = fields.optional(EXPLICIT_0)?.is_some();
        fields.take(INTEGER)?;
        if fields.take(SEQUENCE)? != signature_algorithm {
            return Err(Error::Damaged("it names two signature algorithms"));
        }
        let issuer = fields.take(SEQUENCE)?;
        let mut validity = fields.enter(SEQUENCE)?;
        let (not_before, not_after) = (time(&mut validity)?, time(&mut validity)?);
        let (subject, public_key_info) = (fields.take(SEQUENCE)?, fields.whole()?);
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
        let (subject, common_name) = distinguished_name(self.subject)?;
        let mut certificate = Certificate {
            subject,
            common_name,
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
            not_before: self.not_before,
            not_after: self.not_after,
        };
        let mut names = self.alternative_names()?;
        while !names.is_empty() {
            match names.any()? {
                (DNS_NAME, name) => certificate.dns_names.push(String::from_utf8_lossy(name).into_owned()),
                (IP_ADDRESS, octets) => {
                    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
                    certificate.ip_addresses.extend(v4.or(<[u8; 16]>::try_from(octets).map(IpAddr::from)));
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

/// Reads a bit string of whole bytes.
pub(super) fn bits<'a>(der: &mut Der<'a>) -> Result<&'a [u8], Error> {
    der.take(BITS)?.strip_prefix(&[0]).ok_or(Error::Damaged("a bit string has unused bits"))
}

/// Returns a name in the form of RFC 2253, and its most specific `CN`.
fn distinguished_name(name: &[u8]) -> Result<(String, Option<String>), Error> {
    let (mut name, mut parts, mut common_name) = (Der(name), Vec::new(), None);
    while !name.is_empty() {
        let (mut attributes, mut written) = (name.enter(SET)?, Vec::new());
        while !attributes.is_empty() {
            let mut attribute = attributes.enter(SEQUENCE)?;
            let (oid, value) = (dotted(attribute.take(OID)?)?, attribute.whole()?);
            let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
            match keyword.zip(text(value)) {
                Some((keyword, text)) => {
                    written.push(format!("{keyword}={}", escaped(&text)));
                    if keyword == "CN" {
                        common_name = Some(text);
                    }
                }
                None => {
                    let mut hex = format!("{}=#", keyword.unwrap_or(&oid));
                    for byte in value {
                        let _ = write!(hex, "{byte:02x}");
                    }
                    written.push(hex);
                }
            }
        }
        parts.push(written.join("+"));
    }
    parts.reverse();
    Ok((parts.join(","), common_name))
}

/// Decodes one of the string types of ASN.1.
fn text(value: &[u8]) -> Option<String> {
    match Der(value).any().ok()? {
        // UTF8String, PrintableString, IA5String, GeneralString
        (0x0c | 0x13 | 0x16 | 0x1b, bytes) => String::from_utf8(bytes.to_vec()).ok(),
        // T61String, which is Latin-1 in practice
        (0x14, bytes) => Some(bytes.iter().copied().map(char::from).collect()),
        // BMPString
        (0x1e, bytes) if bytes.len() % 2 == 0 => {
            let units = bytes.chunks_exact(2).map(|pair| u16::from_be_bytes([pair[0], pair[1]]));
            char::decode_utf16(units).collect::<Result<_, _>>().ok()
        }
        _ => None,
    }
}

/// Escapes a value, so that it cannot be read as several attributes.
fn escaped(text: &str) -> String {
    let is_blank = |c| matches!(c, ' ' | '\r');
    let inner = text.len() - text.trim_start_matches(is_blank).len()..text.trim_end_matches(is_blank).len();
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
    let (mut arcs, mut arc) = (Vec::new(), 0_u128);
    for byte in oid {
        arc = arc.checked_mul(128).ok_or(Error::Damaged("an identifier is too long"))?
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

/// Reads `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ` as seconds since 1970.
fn time(der: &mut Der<'_>) -> Result<i64, Error> {
    const BAD: Error = Error::Damaged("a time has the wrong form");
    let (tag, text) = der.any()?;
    let digits = text.strip_suffix(b"Z").filter(|digits| digits.iter().all(u8::is_ascii_digit)).ok_or(BAD)?;
    let number = |digits: &[u8]| digits.iter().fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'));
    let year = match (tag, digits.len()) {
        (UTC_TIME, 12) => (number(&digits[..2]) + 50) % 100 + 1950,
        (GENERALIZED_TIME, 14) => number(&digits[..4]),
        _ => return Err(BAD),
    };
    let [month, day, hour, minute, second] =
        [10, 8, 6, 4, 2].map(|from_end| number(&digits[digits.len() - from_end..][..2]));
    // Years begin in March here, so that the leap day is the last one.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 719_469;
    Ok(((days * 24 + hour) * 60 + minute) * 60 + second)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair, date_time_ymd};

    fn issue(change: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
        let mut params = CertificateParams::new(["a.example".to_owned(), "::1".to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        change(&mut params);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn a_subject_is_written_as_java_writes_it() {
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        for (attributes, expected) in [
            (
                vec![(DnType::OrganizationName, "Ü, Inc.".into()), (DnType::CommonName, "a".into())],
                r"CN=a,O=Ü\, Inc.",
            ),
            (vec![(DnType::CommonName, " x,OU=admin\0 ".into())], r"CN=\ x\,OU\=admin\00\ "),
            (
                vec![(email, DnValue::Ia5String("a@b".try_into().unwrap()))],
                "1.2.840.113549.1.9.1=#1603614062",
            ),
            (vec![], ""),
        ] {
            let der = issue(|params| {
                attributes.into_iter().for_each(|(kind, value)| params.distinguished_name.push(kind, value));
            });
            assert_eq!(Certificate::parse(&der).unwrap().subject, expected);
        }
    }

    #[test]
    fn names_and_times_are_read_and_damage_is_noticed() {
        let (begin, end) = (date_time_ymd(1996, 2, 29), date_time_ymd(2100, 3, 1));
        let der = issue(|params| (params.not_before, params.not_after) = (begin, end));
        let read = Certificate::parse(&der).unwrap();
        assert_eq!((read.not_before, read.not_after), (begin.unix_timestamp(), end.unix_timestamp()));
        assert_eq!(read.dns_names, ["a.example"]);
        assert_eq!(read.ip_addresses, [IpAddr::from(std::net::Ipv6Addr::LOCALHOST)]);
        for at in 0..der.len() {
            assert_eq!(Certificate::parse(&der[..at]), None);
            let mut changed = der.clone();
            changed[at] ^= 0xff;
            // Some changes leave it readable, but none may panic.
            let _ = Certificate::parse(&changed);
        }
    }
}
