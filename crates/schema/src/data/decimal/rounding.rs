//! Rounding and division of decimals.

use super::Decimal;
use num_bigint::{BigInt, Sign};
use std::cmp::Ordering;

/// Maximum power of ten by which rounding or division scales a number.
const MAX_EXPONENT: u32 = 10_000;

/// How digits are dropped. All but `HalfCeiling` are values of Java's `RoundingMode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    /// To the nearest number; a tie goes away from zero.
    HalfUp,
    /// To the nearest number; a tie goes towards positive infinity, as in Java's `Math.round`.
    HalfCeiling,
    /// Towards zero.
    Down,
    /// Towards negative infinity.
    Floor,
    /// Towards positive infinity.
    Ceiling,
}

impl Decimal {
    /// Returns the number with another scale, as Java's `setScale` does. Returns `None` if that
    /// would add or drop more than 10,000 digits.
    pub fn round(&self, scale: i32, rounding: Rounding) -> Option<Self> {
        if let Some(digits) = self.small_at(scale) {
            return Some(Self::new(digits, scale));
        }

        let shift = i64::from(scale) - i64::from(self.scale);
        let unscaled = match shift.cmp(&0) {
            Ordering::Equal => return Some(self.clone()),
            Ordering::Greater => self.unscaled().as_ref() * power_of_ten(shift)?,
            Ordering::Less => {
                // Beyond all digits, only the sign matters.
                let digits = i64::try_from(self.precision()).ok()?;
                quotient(
                    &self.unscaled(),
                    &power_of_ten((-shift).min(digits + 1))?,
                    rounding,
                )
            }
        };
        Some(Self::from_bigint(unscaled, scale))
    }

    /// Returns the quotient with the given scale, as Java's `divide` does. Returns `None` if the
    /// divisor is zero, or if the scales are more than 10,000 digits apart.
    pub fn divide(&self, divisor: &Self, scale: i32, rounding: Rounding) -> Option<Self> {
        if divisor.is_zero() {
            return None;
        }
        let shift = i64::from(scale) + i64::from(divisor.scale) - i64::from(self.scale);
        let dividend = self.unscaled();
        let divisor = divisor.unscaled();
        let factor = power_of_ten(shift.abs())?;
        let unscaled = if shift >= 0 {
            quotient(&(dividend.as_ref() * factor), &divisor, rounding)
        } else {
            quotient(&dividend, &(divisor.as_ref() * factor), rounding)
        };
        Some(Self::from_bigint(unscaled, scale))
    }

    /// Returns whether the number is zero, at any scale.
    pub fn is_zero(&self) -> bool {
        self.signum() == 0
    }
}

fn power_of_ten(exponent: i64) -> Option<BigInt> {
    let exponent = u32::try_from(exponent)
        .ok()
        .filter(|exponent| *exponent <= MAX_EXPONENT)?;
    Some(BigInt::from(10).pow(exponent))
}

fn quotient(dividend: &BigInt, divisor: &BigInt, rounding: Rounding) -> BigInt {
    let truncated = dividend / divisor;
    let remainder = dividend - &truncated * divisor;
    if remainder.sign() == Sign::NoSign {
        return truncated;
    }

    let is_positive = dividend.sign() == divisor.sign();
    let to_half = || (remainder.magnitude() * 2_u32).cmp(divisor.magnitude());
    let away_from_zero = match rounding {
        Rounding::HalfUp => to_half().is_ge(),
        Rounding::HalfCeiling if is_positive => to_half().is_ge(),
        Rounding::HalfCeiling => to_half().is_gt(),
        Rounding::Down => false,
        Rounding::Floor => !is_positive,
        Rounding::Ceiling => is_positive,
    };

    match (away_from_zero, is_positive) {
        (false, _) => truncated,
        (true, true) => truncated + 1,
        (true, false) => truncated - 1,
    }
}

#[cfg(test)]
mod tests {
    use super::{Rounding::*, *};

    fn decimal(text: &str) -> Decimal {
        text.parse().unwrap()
    }

    #[test]
    fn rounds_as_big_decimal_does() {
        for (number, scale, expected) in [
            ("2.5", 0, ["3", "3", "2", "2", "3"]),
            ("-2.5", 0, ["-3", "-2", "-2", "-3", "-2"]),
            ("-2.51", 0, ["-3", "-3", "-2", "-3", "-2"]),
            ("0.004", 2, ["0.00", "0.00", "0.00", "0.00", "0.01"]),
            ("-1.10", 1, ["-1.1"; 5]),
            ("1.5", 3, ["1.500"; 5]),
            ("150", -2, ["2E+2", "2E+2", "1E+2", "1E+2", "2E+2"]),
            ("-9E-2000000000", 0, ["0", "0", "0", "-1", "0"]),
        ] {
            let round = |mode| decimal(number).round(scale, mode).unwrap().to_string();
            assert_eq!(
                [HalfUp, HalfCeiling, Down, Floor, Ceiling].map(round),
                expected,
                "{number}"
            );
        }

        let large = decimal(&format!("{}.5", "9".repeat(50)));
        assert_eq!(
            large.round(0, HalfUp),
            Some(decimal(&format!("1{}", "0".repeat(50))))
        );
        assert_eq!(decimal("1").round(10_001, Down), None);
    }

    #[test]
    fn divides_as_big_decimal_does() {
        for (dividend, divisor, scale, expected) in [
            ("2", "3", 3, Some("0.667")),
            ("1", "-8", 2, Some("-0.13")),
            ("-1.000", "-8", 1, Some("0.1")),
            ("0", "-8", 1, Some("0.0")),
            ("1", "0.00", 1, None),
        ] {
            let quotient = decimal(dividend).divide(&decimal(divisor), scale, HalfUp);
            assert_eq!(quotient, expected.map(decimal), "{dividend} / {divisor}");
        }
    }
}
