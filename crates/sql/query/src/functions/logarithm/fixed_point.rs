//! Computes `exp` and `ln` of a `numeric` as series, in integers that are scaled by a power of ten.
use crate::{
    Result,
    data::numeric::{self, Rounding::HalfUp},
};
use num_bigint::BigInt;
use schema::data::Decimal;
use std::f64::consts::LOG10_E;

/// Extra digits that keep the rounding errors of a series out of its result.
const GUARD_DIGITS: i32 = 30;
/// `exp` overflows from this argument on.
const MAX_EXPONENT: f64 = 6000.0;

/// Estimates the power of ten of `exp(number)`.
pub(super) fn digits_of_exp(number: f64) -> Result<i32> {
    if number >= MAX_EXPONENT {
        Err(numeric::overflow())
    } else {
        Ok((number.max(-MAX_EXPONENT) * LOG10_E) as i32)
    }
}

/// Estimates the power of ten of `ln(number)`.
pub(super) fn digits_of_ln(number: &Decimal) -> Result<i32> {
    // Near 1, the logarithm is about the distance from 1.
    if (0.9..=1.1).contains(&number.to_f64()) {
        return Ok(numeric::exponent(&numeric::subtract(number, &1.into())));
    }
    Ok(ln(number, 0)?.to_f64().abs().log10() as i32)
}

/// Halves the argument, sums Taylor's series, and squares the sum as often.
pub(super) fn exp(number: &Decimal, scale: i32) -> Result<Decimal> {
    const HALVINGS: u32 = 16;
    let digits = digits_of_exp(number.to_f64())?;
    if digits < -scale - 1 {
        return Ok(Decimal::new(0, scale));
    }

    let working_scale = scale + digits.max(0) + GUARD_DIGITS;
    let (number, one) = fixed_point(number, working_scale)?;
    let mut sum = one.clone();
    let mut term = one.clone();
    let mut index = 0_u64;
    while term.bits() > 0 {
        index += 1;
        term = &term * &number / &one / (index << HALVINGS);
        sum += &term;
    }

    for _ in 0..HALVINGS {
        sum = &sum * &sum / &one;
    }
    numeric::round(&Decimal::from_bigint(sum, working_scale), scale, HalfUp)
}

/// Takes roots until the number is near 1, and sums the series of the inverse hyperbolic tangent.
/// It does not round.
pub(super) fn ln(number: &Decimal, scale: i32) -> Result<Decimal> {
    let working_scale = scale + number.scale() + GUARD_DIGITS;
    let (mut number, one) = fixed_point(number, working_scale)?;

    // Each root halves the logarithm. Stop within about 1/32 of 1, where the series converges fast.
    let mut factor = 2_u64;
    while (&number - &one).bits() + 5 > one.bits() {
        number = (&number * &one).sqrt();
        factor *= 2;
    }

    // ln(x) = 2 (z + z³/3 + z⁵/5 + ...), where z = (x - 1) / (x + 1).
    let mut term = (&number - &one) * &one / (&number + &one);
    let square = &term * &term / &one;
    let mut sum = BigInt::ZERO;
    let mut divisor = 1_u64;
    while term.bits() > 0 {
        sum += &term / divisor;
        term = &term * &square / &one;
        divisor += 2;
    }
    Ok(Decimal::from_bigint(sum * factor, working_scale))
}

/// Returns the number and 1, both times `10^scale`.
fn fixed_point(number: &Decimal, scale: i32) -> Result<(BigInt, BigInt)> {
    Ok((
        numeric::round(number, scale, HalfUp)?
            .unscaled()
            .into_owned(),
        BigInt::from(10).pow(scale as u32),
    ))
}
