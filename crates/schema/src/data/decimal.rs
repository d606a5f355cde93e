//! Decimal numbers of any precision that keep their scale, as Java's `BigDecimal`.

mod rounding;

pub use self::rounding::Rounding;

use super::Error;
use core::fmt::NumBuffer;
use num_bigint::{BigInt, Sign};
use std::{borrow::Cow, cmp::Ordering, fmt, str::FromStr};

/// `unscaled / 10^scale`. `1.10` and `1.1` are equal in number, but are not the same.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Decimal {
    unscaled: Unscaled,
    scale: i32,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Unscaled {
    Small(i128),
    /// Only what does not fit into the other.
    Large(BigInt),
}

impl Decimal {
    /// Returns `unscaled / 10^scale`.
    pub fn new(unscaled: i128, scale: i32) -> Self {
        Self {
            unscaled: Unscaled::Small(unscaled),
            scale,
        }
    }

    /// Returns `unscaled / 10^scale`, for any number of digits.
    pub fn from_bigint(unscaled: BigInt, scale: i32) -> Self {
        let unscaled = match i128::try_from(&unscaled) {
            Ok(small) => Unscaled::Small(small),
            Err(_) => Unscaled::Large(unscaled),
        };
        Self { unscaled, scale }
    }

    /// From the bytes that Connect, Avro and Java's `BigInteger` use: two's complement, the highest
    /// byte first.
    pub fn from_signed_bytes(bytes: &[u8], scale: i32) -> Self {
        if bytes.len() > 16 {
            return Self::from_bigint(BigInt::from_signed_bytes_be(bytes), scale);
        }
        let negative = bytes.first().is_some_and(|first| first & 0x80 != 0);
        let mut padded = [if negative { 0xff } else { 0 }; 16];
        padded[16 - bytes.len()..].copy_from_slice(bytes);
        Self::new(i128::from_be_bytes(padded), scale)
    }

    /// The shortest two's complement of the digits, the highest byte first.
    pub fn to_signed_bytes(&self) -> Vec<u8> {
        match &self.unscaled {
            Unscaled::Small(value) => {
                let bytes = value.to_be_bytes();
                let sign = if *value < 0 { 0xff } else { 0 };
                let needed = |pair: &[u8]| pair[0] != sign || (pair[1] ^ sign) & 0x80 != 0;
                bytes[bytes.windows(2).position(needed).unwrap_or(15)..].to_vec()
            }
            Unscaled::Large(value) => value.to_signed_bytes_be(),
        }
    }

    /// Digits behind the point. Negative for numbers that end in zeros which were not written.
    pub fn scale(&self) -> i32 {
        self.scale
    }

    /// All digits as an integer.
    pub fn unscaled(&self) -> Cow<'_, BigInt> {
        match &self.unscaled {
            Unscaled::Small(value) => Cow::Owned(BigInt::from(*value)),
            Unscaled::Large(value) => Cow::Borrowed(value),
        }
    }

    /// All digits as an integer, if they fit.
    pub fn unscaled_i128(&self) -> Option<i128> {
        match self.unscaled {
            Unscaled::Small(value) => Some(value),
            Unscaled::Large(_) => None,
        }
    }

    /// Digits that are needed, without leading zeros: Java's `precision`.
    pub fn precision(&self) -> usize {
        match self.unscaled {
            Unscaled::Small(value) => value.unsigned_abs().max(1).ilog10() as usize + 1,
            Unscaled::Large(_) => self.digits().len(),
        }
    }

    /// Returns whether the number is below zero.
    pub fn is_negative(&self) -> bool {
        match &self.unscaled {
            Unscaled::Small(value) => *value < 0,
            Unscaled::Large(value) => value.sign() == Sign::Minus,
        }
    }

    /// The same number with another scale; `None` if that would lose digits.
    pub fn with_scale(&self, scale: i32) -> Option<Self> {
        let shift = i64::from(scale) - i64::from(self.scale);
        let power = u32::try_from(shift.unsigned_abs())
            .ok()
            .filter(|power| *power <= MAX_ZEROS)?;
        if let (Unscaled::Small(value), Some(factor)) = (&self.unscaled, 10_i128.checked_pow(power))
        {
            if shift < 0 {
                return (value % factor == 0).then(|| Self::new(value / factor, scale));
            }
            if let Some(value) = value.checked_mul(factor) {
                return Some(Self::new(value, scale));
            }
        }

        let value = self.unscaled();
        let factor = BigInt::from(10).pow(power);
        if shift >= 0 {
            return Some(Self::from_bigint(value.as_ref() * factor, scale));
        }

        let quotient = value.as_ref() / &factor;
        (&quotient * factor == *value).then(|| Self::from_bigint(quotient, scale))
    }

    /// Orders by number: `1.10` equals `1.1`.
    pub fn compare(&self, other: &Self) -> Ordering {
        let scale = self.scale.max(other.scale);
        if let (Some(left), Some(right)) = (self.small_at(scale), other.small_at(scale)) {
            return left.cmp(&right);
        }

        let left = self.signum();
        let right = other.signum();
        if left != right || left == 0 {
            return left.cmp(&right);
        }

        // The position of the first digit decides, unless it is the same. So no number grows
        // without need.
        let magnitude = |number: &Self| number.digits().len() as i64 - i64::from(number.scale);
        let by_magnitude = magnitude(self).cmp(&magnitude(other));
        if by_magnitude != Ordering::Equal {
            return if left < 0 {
                by_magnitude.reverse()
            } else {
                by_magnitude
            };
        }

        let left_digits = self.digits();
        let right_digits = other.digits();
        let by_digits = left_digits
            .trim_end_matches('0')
            .cmp(right_digits.trim_end_matches('0'));
        if left < 0 {
            by_digits.reverse()
        } else {
            by_digits
        }
    }

    /// Returns the digits at a scale that is not lower, if they need no allocation.
    fn small_at(&self, scale: i32) -> Option<i128> {
        let digits = self.unscaled_i128()?;
        match u32::try_from(scale.checked_sub(self.scale)?).ok()? {
            0 => Some(digits),
            zeros => digits.checked_mul(10_i64.checked_pow(zeros)?.into()),
        }
    }

    fn signum(&self) -> i32 {
        match &self.unscaled {
            Unscaled::Small(value) => value.signum() as i32,
            Unscaled::Large(value) if value.sign() == Sign::Minus => -1,
            Unscaled::Large(_) => 1,
        }
    }

    /// The lowest 64 bits of the whole number before the point, as Java's `longValue`.
    pub fn to_i64(&self) -> i64 {
        let power = self.scale.unsigned_abs();
        if power > MAX_ZEROS {
            return 0; // Above: the lowest bits are zero. Below: less than one, unless it has as many digits.
        }

        let factor = BigInt::from(10).pow(power);
        let whole = if self.scale < 0 {
            &*self.unscaled() * factor
        } else {
            &*self.unscaled() / factor
        };
        let lowest = whole.iter_u64_digits().next().unwrap_or(0).cast_signed();
        if whole.sign() == Sign::Minus {
            lowest.wrapping_neg()
        } else {
            lowest
        }
    }

    /// The nearest double.
    pub fn to_f64(&self) -> f64 {
        // Both operands are exact here, so the quotient is rounded only once.
        if let (Some(digits), scale @ 0..=18) = (self.unscaled_i128(), self.scale)
            && digits.unsigned_abs() < 1 << f64::MANTISSA_DIGITS
        {
            return digits as i64 as f64 / 10_i64.pow(scale.unsigned_abs()) as f64;
        }
        self.to_string()
            .parse()
            .expect("Rust reads what Java writes")
    }

    /// Without an exponent, as Java's `toPlainString`. The text is as long as the scale says, so
    /// look at the scale of an untrusted number first.
    pub fn to_plain_string(&self) -> String {
        let mut text = String::new();
        self.write_plain(|part| text.push_str(part));
        text
    }

    /// Gives [`Self::to_plain_string`] to `append` in parts. Up to 38 digits need no allocation.
    pub fn write_plain(&self, mut append: impl FnMut(&str)) {
        let mut buffer = NumBuffer::new();
        let digits = match &self.unscaled {
            Unscaled::Small(value) => Cow::Borrowed(value.unsigned_abs().format_into(&mut buffer)),
            Unscaled::Large(_) => Cow::Owned(self.digits()),
        };
        if self.is_negative() {
            append("-");
        }

        let Ok(scale) = usize::try_from(self.scale) else {
            append(&digits);
            if digits != "0" {
                (0..self.scale.unsigned_abs()).for_each(|_| append("0"));
            }
            return;
        };

        let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
        append(if whole.is_empty() { "0" } else { whole });
        if scale > 0 {
            append(".");
            (fraction.len()..scale).for_each(|_| append("0"));
            append(fraction);
        }
    }

    /// The digits without a sign.
    fn digits(&self) -> String {
        match &self.unscaled {
            Unscaled::Small(value) => value.unsigned_abs().to_string(),
            Unscaled::Large(value) => value.magnitude().to_string(),
        }
    }
}

/// More zeros than this are not written for a change of scale: a few bytes could ask for gigabytes.
const MAX_ZEROS: u32 = 100_000;

impl From<i64> for Decimal {
    fn from(value: i64) -> Self {
        Self::new(value.into(), 0)
    }
}

impl FromStr for Decimal {
    type Err = Error;

    /// Reads what Java's `new BigDecimal(String)` reads: `-12.50`, `.5`, `1E+3`.
    fn from_str(text: &str) -> Result<Self, Error> {
        parse(text).ok_or_else(|| Error::NotADecimal(text.to_owned()))
    }
}

fn parse(text: &str) -> Option<Decimal> {
    let (number, exponent) = match text.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let (negative, number) = match number.strip_prefix('-') {
        Some(number) => (true, number),
        None => (false, number.strip_prefix('+').unwrap_or(number)),
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = || whole.bytes().chain(fraction.bytes());
    let length = whole.len() + fraction.len();
    if length == 0 || !digits().all(|digit| digit.is_ascii_digit()) {
        return None;
    }

    let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent)?;
    if length <= i128::MAX.ilog10() as usize {
        let value = digits().fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0'));
        return Some(Decimal::new(if negative { -value } else { value }, scale));
    }

    let value: BigInt = format!("{whole}{fraction}").parse().ok()?;
    Some(Decimal::from_bigint(
        if negative { -value } else { value },
        scale,
    ))
}

impl fmt::Display for Decimal {
    /// As Java's `toString`: with an exponent for very small numbers and for those with a negative
    /// scale.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = self.digits();
        let exponent = digits.len() as i64 - 1 - i64::from(self.scale);
        if self.scale >= 0 && exponent >= -6 {
            return f.pad(&self.to_plain_string());
        }
        let sign = if self.is_negative() { "-" } else { "" };
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        let exponent = if exponent == 0 {
            String::new()
        } else {
            format!("E{exponent:+}")
        };
        f.pad(&format!("{sign}{first}{point}{rest}{exponent}"))
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
