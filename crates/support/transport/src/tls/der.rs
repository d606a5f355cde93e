//! A cursor over the values of a key store or a certificate, on the crate `der`.
//!
//! The typed decoders of `x509-cert` and `pkcs12` refuse files that are in use: those with padded
//! lengths, or with dates before 1970. So values stay encoded until they are needed, and a value of
//! an unknown type can be skipped.
use super::store::Error;
use ::der::{DateTime, Decode, Encode, Length, Reader, SliceReader};

/// Encodes an object identifier at compile time.
macro_rules! oid {
    ($dotted:literal) => {{
        const OID: &::der::oid::ObjectIdentifier =
            &::der::oid::ObjectIdentifier::new_unwrap($dotted);
        OID.as_bytes()
    }};
}
pub(super) use oid;

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BITS: u8 = 0x03;
pub(super) const OCTETS: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// Context-specific, constructed, number 0.
pub(super) const EXPLICIT_0: u8 = 0xa0;

#[derive(Clone, Copy)]
pub(super) struct Der<'a>(pub &'a [u8]);

impl<'a> Der<'a> {
    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// Returns the tag and the content of the next value.
    pub(super) fn any(&mut self) -> Result<(u8, &'a [u8]), Error> {
        let (tag, rest) = self.0.split_first().ok_or(CUT)?;
        let (length, rest) = minimal_length(rest)
            .or_else(|| padded_length(rest))
            .ok_or(BAD_LENGTH)?;
        let (value, rest) = rest.split_at_checked(length).ok_or(CUT)?;
        self.0 = rest;
        Ok((*tag, value))
    }

    pub(super) fn take(&mut self, wanted: u8) -> Result<&'a [u8], Error> {
        match self.any()? {
            (tag, value) if tag == wanted => Ok(value),
            _ => Err(Error::Damaged("a value is of another type than its place")),
        }
    }

    /// Returns the next value with its tag and length.
    pub(super) fn whole(&mut self) -> Result<&'a [u8], Error> {
        let before = self.0;
        self.any()?;
        Ok(&before[..before.len() - self.0.len()])
    }

    pub(super) fn optional(&mut self, wanted: u8) -> Result<Option<&'a [u8]>, Error> {
        if self.0.first() == Some(&wanted) {
            self.take(wanted).map(Some)
        } else {
            Ok(None)
        }
    }

    /// Returns a reader for the content of the next value.
    pub(super) fn enter(&mut self, tag: u8) -> Result<Self, Error> {
        self.take(tag).map(Self)
    }

    /// Returns a number that is not negative. A number that is too large becomes `u32::MAX`.
    pub(super) fn number(&mut self) -> Result<u32, Error> {
        let bytes = self.take(INTEGER)?;
        if bytes.first().is_none_or(|first| *first >= 0x80) {
            return Err(Error::Damaged("a number is negative"));
        }
        Ok(bytes
            .iter()
            .fold(0_u32, |sum, byte| match sum.checked_mul(256) {
                Some(sum) => sum | u32::from(*byte),
                None => u32::MAX,
            }))
    }

    /// Reads a bit string of whole bytes.
    pub(super) fn bits(&mut self) -> Result<&'a [u8], Error> {
        self.take(BITS)?
            .strip_prefix(&[0])
            .ok_or(Error::Damaged("a bit string has unused bits"))
    }

    /// Reads `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ` as seconds since 1970.
    pub(super) fn time(&mut self) -> Result<i64, Error> {
        const BAD: Error = Error::Damaged("a time has the wrong form");
        const DAYS_IN_400_YEARS: i64 = 146_097;
        let (tag, text) = self.any()?;
        let digits = text
            .strip_suffix(b"Z")
            .filter(|digits| digits.iter().all(u8::is_ascii_digit))
            .ok_or(BAD)?;
        let number = |digits: &[u8]| {
            digits
                .iter()
                .fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'))
        };
        let year = match (tag, digits.len()) {
            (UTC_TIME, 12) => (number(&digits[..2]) + 50) % 100 + 1950,
            (GENERALIZED_TIME, 14) => number(&digits[..4]),
            _ => return Err(BAD),
        };
        let [month, day, hour, minute, second] =
            [10, 8, 6, 4, 2].map(|from_end| number(&digits[digits.len() - from_end..][..2]));

        // `DateTime` begins in 1970, and the calendar repeats after 400 years.
        let month =
            DateTime::new(2000 + (year % 400) as u16, month as u8, 1, 0, 0, 0).map_err(|_| BAD)?;
        let days = (year - 2000).div_euclid(400) * DAYS_IN_400_YEARS + day - 1;
        Ok(month.unix_duration().as_secs().cast_signed()
            + ((days * 24 + hour) * 60 + minute) * 60
            + second)
    }
}

fn minimal_length(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let mut reader = SliceReader::new(bytes).ok()?;
    let length = Length::decode(&mut reader).ok()?.try_into().ok()?;
    Some((length, reader.read_slice(reader.remaining_len()).ok()?))
}

/// Reads a length with more bytes than it needs, which BER and so PKCS#12 allow.
fn padded_length(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let [size @ 0x81..=0x84, rest @ ..] = bytes else {
        return None;
    };
    let (length, rest) = rest.split_at_checked(usize::from(size - 0x80))?;
    Some((
        length
            .iter()
            .fold(0, |sum, byte| sum << 8 | usize::from(*byte)),
        rest,
    ))
}

/// Writes a value with this tag and these parts.
pub(super) fn wrap(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = Length::try_from(content.len()).and_then(|length| length.to_der());
    [
        vec![tag],
        length.expect("a key is shorter than 4 GiB"),
        content,
    ]
    .concat()
}

const CUT: Error = Error::Damaged("it ends too early");
const BAD_LENGTH: Error = Error::Damaged("a length is cut off or not definite");
