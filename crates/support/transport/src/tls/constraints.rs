//! Pure: what the extensions of a certificate allow its key to do (RFC 5280, section 4.2.1).
use super::{
    der::{BITS, BOOLEAN, Der, OCTETS, OID, SEQUENCE, oid},
    store::Error,
};

pub(super) const SERVER_AUTH: &[u8] = oid!("1.3.6.1.5.5.7.3.1");
pub(super) const CLIENT_AUTH: &[u8] = oid!("1.3.6.1.5.5.7.3.2");
pub(super) const SUBJECT_ALTERNATIVE_NAME: &[u8] = oid!("2.5.29.17");
const KEY_USAGE: &[u8] = oid!("2.5.29.15");
const BASIC_CONSTRAINTS: &[u8] = oid!("2.5.29.19");
const NAME_CONSTRAINTS: &[u8] = oid!("2.5.29.30");
const EXTENDED_KEY_USAGE: &[u8] = oid!("2.5.29.37");
const ANY_PURPOSE: &[u8] = oid!("2.5.29.37.0");
const CERTIFICATE_POLICIES: &[u8] = oid!("2.5.29.32");
/// Bits in the first byte of `keyUsage`.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;

#[derive(Default)]
pub(super) struct Constraints<'a> {
    /// `CA:TRUE`
    pub is_issuer: bool,
    max_path_length: Option<u32>,
    key_usage: Option<u8>,
    purposes: Option<Der<'a>>,
    pub has_critical_policies: bool,
    /// Whether it has name constraints or an unknown critical extension, which nothing here
    /// enforces.
    pub has_others: bool,
}

impl<'a> Constraints<'a> {
    pub(super) fn read(extensions: &'a [u8]) -> Result<Self, Error> {
        let is_true = |der: &mut Der<'_>| {
            der.optional(BOOLEAN)
                .map(|value| value.is_some_and(|value| value != [0]))
        };
        let mut extensions = Der(extensions);
        let mut read = Self::default();

        while !extensions.is_empty() {
            let mut extension = extensions.enter(SEQUENCE)?;
            let id = extension.take(OID)?;
            let is_critical = is_true(&mut extension)?;
            let mut value = extension.enter(OCTETS)?;
            match id {
                BASIC_CONSTRAINTS => {
                    let mut fields = value.enter(SEQUENCE)?;
                    read.is_issuer = is_true(&mut fields)?;
                    read.max_path_length =
                        (!fields.is_empty()).then(|| fields.number()).transpose()?;
                }
                KEY_USAGE => read.key_usage = Some(value.take(BITS)?.get(1).copied().unwrap_or(0)),
                EXTENDED_KEY_USAGE => read.purposes = Some(value.enter(SEQUENCE)?),
                SUBJECT_ALTERNATIVE_NAME => {}
                // No setting asks for a policy, so each one is accepted.
                CERTIFICATE_POLICIES => read.has_critical_policies = is_critical,
                _ => read.has_others |= is_critical || id == NAME_CONSTRAINTS,
            }
        }
        Ok(read)
    }

    /// Whether the key may sign a handshake.
    pub(super) fn may_sign(&self) -> bool {
        self.key_usage
            .is_none_or(|bits| bits & DIGITAL_SIGNATURE != 0)
    }

    /// Whether the key may sign a chain that has this many intermediates below it.
    pub(super) fn may_issue(&self, intermediates: usize) -> bool {
        self.is_issuer
            && self.key_usage.is_none_or(|bits| bits & KEY_CERT_SIGN != 0)
            && self
                .max_path_length
                .is_none_or(|max| intermediates <= max as usize)
    }

    /// Whether it may be in a chain for [`SERVER_AUTH`] or [`CLIENT_AUTH`].
    pub(super) fn allows(&self, purpose: &[u8]) -> bool {
        !self.has_others
            && (self.purposes.is_none() || self.lists(purpose) || self.lists(ANY_PURPOSE))
    }

    /// Whether it has an extension that Java understands and rustls does not.
    pub(super) fn is_only_for_java(&self) -> bool {
        self.has_critical_policies || self.lists(ANY_PURPOSE)
    }

    fn lists(&self, purpose: &[u8]) -> bool {
        self.purposes.is_some_and(|mut list| {
            std::iter::from_fn(|| list.take(OID).ok()).any(|listed| listed == purpose)
        })
    }
}
