//! Exact arithmetic, with the scales that PostgreSQL gives its results.
use crate::{
    Error, Result,
    error::{error, fail},
};
use num_bigint::BigInt;
use schema::data::Decimal;
pub use schema::data::Rounding;

/// The maximum number of digits on each side of the point. It bounds the time of one operation.
pub const MAX_DIGITS: i32 = 4000;

/// All that fit into 128 bits.
static POWERS_OF_TEN: [i128; 39] = {
    let mut powers = [1; 39];
    let mut exponent = 1;
    while exponent < powers.len() {
        powers[exponent] = 10 * powers[exponent - 1];
        exponent += 1;
    }
    powers
};

/// Returns the error for a number with too many digits.
pub fn overflow() -> Error {
    error!(NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format")
}

/// Returns the error for a divisor of zero.
pub fn division_by_zero() -> Error {
    error!(DIVISION_BY_ZERO, "division by zero")
}

/// Reads the text form.
pub fn parse(text: &str) -> Result<Decimal> {
    let trimmed = text.trim_ascii();
    if trimmed.len() > 2 * MAX_DIGITS as usize {
        return Err(overflow());
    }

    match trimmed.parse::<Decimal>() {
        Ok(number) if number.scale().unsigned_abs() > MAX_DIGITS as u32 => Err(overflow()),
        Ok(number) if trimmed.is_ascii() => round(&number, number.scale().max(0), Rounding::HalfUp),
        _ if trimmed.parse::<f64>().is_ok() => Err(error!(
            FEATURE_NOT_SUPPORTED,
            "the numeric value \"{text}\" is not supported"
        )
        .with_hint("Use double precision for NaN and the infinities.")),
        _ => fail!(
            INVALID_TEXT_REPRESENTATION,
            "invalid input syntax for type numeric: \"{text}\""
        ),
    }
}

/// Rounds to a scale. A negative one rounds to tens, hundreds and so on.
pub fn round(number: &Decimal, scale: i32, rounding: Rounding) -> Result<Decimal> {
    let rounded = number.round(scale, rounding).ok_or_else(overflow)?;
    if scale < 0 {
        round(&rounded, 0, rounding)
    } else {
        Ok(rounded)
    }
}

/// Adds without rounding.
#[inline]
pub fn add(left: &Decimal, right: &Decimal) -> Decimal {
    if left.scale() == right.scale()
        && let Some((augend, addend)) = left.unscaled_i128().zip(right.unscaled_i128())
        && let Some(sum) = augend.checked_add(addend)
    {
        return Decimal::new(sum, left.scale());
    }
    add_rescaled(left, right)
}

fn add_rescaled(left: &Decimal, right: &Decimal) -> Decimal {
    let scale = left.scale().max(right.scale());
    let shift = |number: &Decimal| (scale - number.scale()) as u32;

    // Most numbers fit into 128 bits, which needs no allocation.
    let small = |number: &Decimal| {
        number
            .unscaled_i128()?
            .checked_mul(*POWERS_OF_TEN.get(shift(number) as usize)?)
    };
    let large = |number: &Decimal| number.unscaled().as_ref() * BigInt::from(10).pow(shift(number));

    match small(left)
        .zip(small(right))
        .and_then(|(left, right)| left.checked_add(right))
    {
        Some(sum) => Decimal::new(sum, scale),
        None => Decimal::from_bigint(large(left) + large(right), scale),
    }
}

/// Changes the sign.
pub fn negate(number: &Decimal) -> Decimal {
    match number.unscaled_i128().and_then(i128::checked_neg) {
        Some(digits) => Decimal::new(digits, number.scale()),
        None => Decimal::from_bigint(-number.unscaled().into_owned(), number.scale()),
    }
}

/// Removes the sign.
pub fn abs(number: &Decimal) -> Decimal {
    if number.is_negative() {
        negate(number)
    } else {
        number.clone()
    }
}

/// Subtracts without rounding.
pub fn subtract(left: &Decimal, right: &Decimal) -> Decimal {
    add(left, &negate(right))
}

/// Multiplies, and fails if the product has too many digits.
pub fn multiply(left: &Decimal, right: &Decimal) -> Result<Decimal> {
    bounded(times(left, right))
}

/// Multiplies without a limit on the number of digits.
pub fn times(left: &Decimal, right: &Decimal) -> Decimal {
    let scale = left.scale() + right.scale();
    let small_product = left
        .unscaled_i128()
        .zip(right.unscaled_i128())
        .and_then(|(left, right)| left.checked_mul(right));

    match small_product {
        Some(product) => Decimal::new(product, scale),
        None => Decimal::from_bigint(left.unscaled().as_ref() * right.unscaled().as_ref(), scale),
    }
}

/// Divides with the scale that PostgreSQL chooses, from an estimate of the quotient's size.
pub fn divide(left: &Decimal, right: &Decimal) -> Result<Decimal> {
    let (left_weight, left_digit) = leading_digit(left);
    let (right_weight, right_digit) = leading_digit(right);
    let weight = left_weight - right_weight - i32::from(left_digit <= right_digit);
    divide_to(
        left,
        right,
        result_scale(weight * 4, left.scale().max(right.scale())),
        Rounding::HalfUp,
    )
}

/// Divides, and rounds the quotient to a scale.
pub fn divide_to(
    left: &Decimal,
    right: &Decimal,
    scale: i32,
    rounding: Rounding,
) -> Result<Decimal> {
    if right.is_zero() {
        return Err(division_by_zero());
    }
    bounded(left.divide(right, scale, rounding).ok_or_else(overflow)?)
}

/// Returns the remainder, which has the sign of the dividend.
pub fn remainder(left: &Decimal, right: &Decimal) -> Result<Decimal> {
    let quotient = divide_to(left, right, 0, Rounding::Down)?;
    Ok(subtract(left, &multiply(&quotient, right)?))
}

/// Returns the square root of a number that is not negative.
pub fn square_root(number: &Decimal, scale: i32) -> Result<Decimal> {
    let root = round(number, 2 * (scale + 1), Rounding::Down)?
        .unscaled()
        .sqrt();
    round(
        &Decimal::from_bigint(root, scale + 1),
        scale,
        Rounding::HalfUp,
    )
}

/// The scale of an inexact result near `10^exponent`: 16 significant digits, and no fewer places
/// than the input has.
pub fn result_scale(exponent: i32, input_scale: i32) -> i32 {
    (16 - exponent).max(input_scale).clamp(0, 1000)
}

/// The power of ten of the first digit, or 0 for zero.
pub fn exponent(number: &Decimal) -> i32 {
    if number.is_zero() {
        0
    } else {
        number.precision() as i32 - number.scale() - 1
    }
}

/// The weight and the value of the first digit in base 10,000, which PostgreSQL computes in.
fn leading_digit(number: &Decimal) -> (i32, i128) {
    let weight = exponent(number).div_euclid(4);
    (
        weight,
        number
            .round(-4 * weight, Rounding::Down)
            .and_then(|digit| digit.unscaled_i128())
            .map_or(0, i128::abs),
    )
}

/// Removes the zeros at the end of the fraction.
pub fn trim(number: &Decimal) -> Decimal {
    let Some(mut unscaled) = number.unscaled_i128() else {
        let zeros = number
            .unscaled()
            .to_string()
            .bytes()
            .rev()
            .take_while(|digit| *digit == b'0')
            .count();
        return number
            .with_scale((number.scale() - zeros as i32).max(0))
            .unwrap_or_else(|| number.clone());
    };

    let mut scale = number.scale();
    while scale > 0 && unscaled % 10 == 0 {
        unscaled /= 10;
        scale -= 1;
    }
    Decimal::new(unscaled, scale)
}

/// Estimates its memory, or the length of its text if that is more.
pub fn heap_bytes(number: &Decimal) -> usize {
    let digits = if number.unscaled_i128().is_some() {
        16
    } else {
        number.unscaled().bits() as usize / 3
    };
    digits.max(number.scale().unsigned_abs() as usize)
}

/// Rejects a result with more than [`MAX_DIGITS`] on either side of the point.
fn bounded(number: Decimal) -> Result<Decimal> {
    if number.scale() > MAX_DIGITS
        || (number.unscaled_i128().is_none() && exponent(&number) >= MAX_DIGITS)
    {
        return Err(overflow());
    }
    Ok(number)
}
