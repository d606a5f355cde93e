//! Reads the usual spellings of decimals, dates and times, without allocating.
//!
//! `None` does not mean that a value is invalid. It leaves the value to the caller's full rules.

use super::plain;
use crate::data::Decimal;
use java::calendar::{date_from_days, days_from_date};

/// Some of Java's calendars are Julian before this year.
const FIRST_GREGORIAN_YEAR: i64 = 1583;
const DAY_MILLIS: i64 = 86_400_000;
const MAX_SCALE: u32 = 18;

/// A number without an exponent, and without zeros at the end of its fraction.
#[derive(Clone, Copy)]
pub(super) struct Number {
    digits: i64,
    scale: u32,
}

impl Number {
    /// Splits ASCII into the number that it begins with, and the rest. That may be an exponent.
    #[inline]
    pub(super) fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let (whole, mut rest) = plain::integer(bytes)?;
        let mut digits = whole.abs();
        let mut scale = 0;
        if let [b'.', b'0'..=b'9', ..] = rest {
            rest = &rest[1..];
            while let [digit @ b'0'..=b'9', further @ ..] = rest {
                digits = digits.checked_mul(10)?.checked_add((digit - b'0').into())?;
                scale += 1;
                rest = further;
            }
        }

        // A double has a negative zero.
        let is_negative = bytes.starts_with(b"-");
        if scale > MAX_SCALE || (is_negative && digits == 0) {
            return None;
        }
        while scale > 0 && digits % 10 == 0 {
            digits /= 10;
            scale -= 1;
        }
        let digits = if is_negative { -digits } else { digits };
        Some((Self { digits, scale }, rest))
    }

    /// Returns it with this scale, if it fits the type without rounding.
    #[inline]
    pub(super) fn fitted(self, precision: u32, scale: u32) -> Option<Decimal> {
        let factor = 10_i64.checked_pow(scale.checked_sub(self.scale)?)?;
        let digits = i128::from(self.digits) * i128::from(factor);
        self.fits(precision, scale)
            .then(|| Decimal::new(digits, scale.cast_signed()))
    }

    #[inline]
    pub(super) fn fits(self, precision: u32, scale: u32) -> bool {
        let length = self.digits.unsigned_abs().max(1).ilog10() + 1;
        scale
            .checked_sub(self.scale)
            .is_some_and(|zeros| zeros.saturating_add(length) <= precision)
    }

    #[inline]
    pub(super) fn trimmed(self) -> Decimal {
        Decimal::new(self.digits.into(), self.scale.cast_signed())
    }

    /// Returns the nearest double, if that has all its digits.
    #[inline]
    pub(super) fn double(self) -> Option<f64> {
        (self.digits.unsigned_abs() < 1 << f64::MANTISSA_DIGITS).then(|| self.trimmed().to_f64())
    }
}

/// Reads `2026-01-31` as days since 1970.
#[inline]
pub(super) fn date(text: &[u8]) -> Option<i32> {
    let [_, _, _, _, b'-', _, _, b'-', _, _] = text else {
        return None;
    };
    let year = field(&text[..4], FIRST_GREGORIAN_YEAR, 9999)?;
    let month = field(&text[5..7], 1, 12)?;
    let day = field(&text[8..], 1, 31)?;

    let days = days_from_date(year, month, day);
    let exists = day <= 28 || date_from_days(days) == (year, month, day);
    exists.then_some(days as i32)
}

/// Reads `2026-01-31T10:15:30.123Z` as milliseconds since 1970. The fraction and the `Z` may be
/// missing, and the `T` may be a space.
#[inline]
pub(super) fn timestamp(text: &[u8]) -> Option<i64> {
    let (day, time) = text
        .strip_suffix(b"Z")
        .unwrap_or(text)
        .split_at_checked(10)?;
    let [b'T' | b' ', _, _, b':', _, _, b':', _, _, fraction @ ..] = time else {
        return None;
    };
    let millis = match fraction {
        [] => 0,
        [b'.', _, _, _] => field(&fraction[1..], 0, 999)?,
        _ => return None,
    };

    let minutes = 60 * field(&time[1..3], 0, 23)? + field(&time[4..6], 0, 59)?;
    let seconds = 60 * minutes + field(&time[7..9], 0, 59)?;
    Some(i64::from(date(day)?) * DAY_MILLIS + 1000 * seconds + millis)
}

/// Reads a few digits as a number within these bounds.
#[inline]
fn field(digits: &[u8], min: i64, max: i64) -> Option<i64> {
    let number = digits.iter().try_fold(0, |number: i64, digit| {
        digit
            .is_ascii_digit()
            .then(|| 10 * number + i64::from(digit - b'0'))
    })?;
    (min..=max).contains(&number).then_some(number)
}
