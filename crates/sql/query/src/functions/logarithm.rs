//! Roots, powers and logarithms. For `numeric` they are series in fixed-point arithmetic with guard digits.
use super::{Body::Strict, Call, Entries, math::inexact};
use crate::{
    Result, Value,
    data::numeric::{self, Rounding::HalfUp, result_scale},
    error::fail,
};
use num_bigint::BigInt;
use schema::data::Decimal;
use std::f64::consts::LOG10_E;

const GUARD_DIGITS: i32 = 30;
/// The work of a series, in the steps that are counted between checks for an interrupt.
const SERIES_STEPS: usize = 256;

pub(super) const FUNCTIONS: Entries = &[
    (
        "|/ sqrt(float8) float8; sqrt(numeric) numeric",
        Strict(square_root),
    ),
    ("^ power pow(T, T) T for numeric float8", Strict(power)),
    (
        "exp(float8) float8",
        Strict(|c| inexact(c, c.float(0).exp(), false)),
    ),
    (
        "ln(float8) float8",
        Strict(|c| check_positive(c).map(|()| c.float(0).ln().into())),
    ),
    (
        "log log10(float8) float8",
        Strict(|c| check_positive(c).map(|()| c.float(0).log10().into())),
    ),
    ("exp(numeric) numeric", Strict(exponential)),
    ("ln(numeric) numeric", Strict(natural_logarithm)),
    (
        "log log10(numeric) numeric; log(numeric, numeric) numeric",
        Strict(logarithm),
    ),
];

fn sign(value: &Value) -> i8 {
    match value {
        Value::Numeric(number) => number.compare(&0.into()) as i8,
        _ => value.cmp(&Value::Float(0.0)) as i8,
    }
}

fn check_positive(call: &Call<'_>) -> Result<()> {
    if call.iter().any(|value| sign(value) <= 0) {
        fail!(
            INVALID_ARGUMENT_FOR_LOGARITHM,
            "cannot take logarithm of zero or of a negative number"
        );
    }
    Ok(())
}

fn square_root(call: &Call<'_>) -> Result<Value> {
    if sign(&call[0]) < 0 {
        fail!(
            INVALID_ARGUMENT_FOR_POWER,
            "cannot take square root of a negative number"
        );
    }

    let Value::Numeric(number) = &call[0] else {
        return Ok(call.float(0).sqrt().into());
    };
    numeric::square_root(
        number,
        result_scale(
            numeric::exponent(number).div_euclid(4) * 2 + 1,
            number.scale(),
        ),
    )
    .map(Value::numeric)
}

fn exponential(call: &Call<'_>) -> Result<Value> {
    call.session.steps(SERIES_STEPS)?;
    let number = call[0].as_decimal();
    exp(
        &number,
        result_scale(digits_of_exp(number.to_f64())?, number.scale()),
    )
    .map(Value::numeric)
}

fn natural_logarithm(call: &Call<'_>) -> Result<Value> {
    check_positive(call)?;
    call.session.steps(SERIES_STEPS)?;
    let number = call[0].as_decimal();
    let scale = result_scale(digits_of_ln(&number)?, number.scale());
    numeric::round(&ln(&number, scale)?, scale, HalfUp).map(Value::numeric)
}

fn logarithm(call: &Call<'_>) -> Result<Value> {
    check_positive(call)?;
    call.session.steps(SERIES_STEPS)?;
    let base = if call.len() == 2 {
        call[0].as_decimal().into_owned()
    } else {
        10.into()
    };
    let number = call[call.len() - 1].as_decimal();
    let scale = result_scale(
        digits_of_ln(&number)? - digits_of_ln(&base)?,
        base.scale().max(number.scale()),
    );
    numeric::divide_to(
        &ln(&number, 3 * scale)?,
        &ln(&base, 3 * scale)?,
        scale,
        HalfUp,
    )
    .map(Value::numeric)
}

fn power(call: &Call<'_>) -> Result<Value> {
    let whole = call[1].as_decimal().with_scale(0);
    if sign(&call[0]) == 0 && sign(&call[1]) < 0 {
        fail!(
            INVALID_ARGUMENT_FOR_POWER,
            "zero raised to a negative power is undefined"
        );
    }

    if sign(&call[0]) < 0 && (whole.is_none() || call.float(1).fract().abs() > 0.0) {
        fail!(
            INVALID_ARGUMENT_FOR_POWER,
            "a negative number raised to a non-integer power yields a complex result"
        );
    }

    let [Value::Numeric(base), Value::Numeric(exponent)] = call.arguments else {
        return inexact(call, call.float(0).powf(call.float(1)), false);
    };
    call.session.steps(SERIES_STEPS)?;

    let small = whole
        .as_ref()
        .and_then(|whole| i32::try_from(whole.unscaled_i128()?).ok());
    let whole_scale = small.map(|_| result_scale(0, base.scale()));
    if let Some(count) = small
        && count.unsigned_abs() as usize * (base.precision() + base.scale() as usize) < 2000
    {
        let product = Decimal::from_bigint(
            base.unscaled().pow(count.unsigned_abs()),
            base.scale() * count.abs(),
        );
        let one = 1.into();
        let (dividend, divisor) = if count < 0 {
            (&one, &product)
        } else {
            (&product, &one)
        };
        return numeric::divide_to(dividend, divisor, result_scale(0, base.scale()), HalfUp)
            .map(Value::numeric);
    }

    if base.is_zero() {
        return Ok(Value::numeric(Decimal::new(0, whole_scale.unwrap_or(16))));
    }
    let product = |scale: i32| {
        numeric::multiply(
            &ln(
                &numeric::abs(base),
                scale + numeric::exponent(exponent).max(0),
            )?,
            exponent,
        )
    };

    let digits = digits_of_exp(product(0)?.to_f64())?;
    let scale = whole_scale.unwrap_or(result_scale(digits, base.scale().max(exponent.scale())));
    let result = exp(&product(scale + digits.max(0))?, scale)?;
    let is_negative = base.is_negative() && whole.is_some_and(|whole| whole.unscaled().bit(0));
    Ok(Value::numeric(if is_negative {
        numeric::negate(&result)
    } else {
        result
    }))
}

/// Estimates the power of ten of `exp(number)`.
fn digits_of_exp(number: f64) -> Result<i32> {
    if number >= 6000.0 {
        Err(numeric::overflow())
    } else {
        Ok((number.max(-6000.0) * LOG10_E) as i32)
    }
}

/// Estimates the power of ten of `ln(number)`.
fn digits_of_ln(number: &Decimal) -> Result<i32> {
    if (0.9..=1.1).contains(&number.to_f64()) {
        return Ok(numeric::exponent(&numeric::subtract(number, &1.into())));
    }
    Ok(ln(number, 0)?.to_f64().abs().log10() as i32)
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

/// Halves the argument, sums Taylor's series, and squares the sum as often.
fn exp(number: &Decimal, scale: i32) -> Result<Decimal> {
    const HALVINGS: u32 = 16;
    let digits = digits_of_exp(number.to_f64())?;
    if digits < -scale - 1 {
        return Ok(Decimal::new(0, scale));
    }

    let working = scale + digits.max(0) + GUARD_DIGITS;
    let (number, one) = fixed_point(number, working)?;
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
    numeric::round(&Decimal::from_bigint(sum, working), scale, HalfUp)
}

/// Takes roots until the number is near 1, and sums the series of the inverse hyperbolic tangent. It does not round.
fn ln(number: &Decimal, scale: i32) -> Result<Decimal> {
    let working = scale + number.scale() + GUARD_DIGITS;
    let (mut number, one) = fixed_point(number, working)?;
    let mut factor = 2_u64;
    while (&number - &one).bits() + 5 > one.bits() {
        (number, factor) = ((&number * &one).sqrt(), 2 * factor);
    }
    let mut term = (&number - &one) * &one / (&number + &one);
    let square = &term * &term / &one;
    let mut sum = BigInt::ZERO;
    let mut divisor = 1_u64;
    while term.bits() > 0 {
        sum += &term / divisor;
        (term, divisor) = (&term * &square / &one, divisor + 2);
    }
    Ok(Decimal::from_bigint(sum * factor, working))
}
