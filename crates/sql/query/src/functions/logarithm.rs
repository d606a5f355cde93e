//! Roots, powers and logarithms.
//!
//! For `numeric`, each function first estimates the size of its result, because PostgreSQL derives
//! the scale from that.
mod fixed_point;

use super::{Call, Entries, adapter::strict, float::check_range};
use crate::{
    Result, Value,
    data::numeric::{self, Rounding::HalfUp, result_scale},
    error::fail,
};
use fixed_point::{digits_of_exp, digits_of_ln, exp, ln};
use schema::data::Decimal;
use std::cmp::Ordering;

/// The work of a series, in the steps that are counted between checks for an interrupt.
const SERIES_STEPS: usize = 256;
/// A power with fewer digits and an integer exponent is computed exactly, by multiplication.
const MAX_EXACT_POWER_DIGITS: usize = 2000;
/// The scale of zero to a power that is not a small integer.
const ZERO_POWER_SCALE: i32 = 16;

pub(super) const FUNCTIONS: Entries = &[
    (
        "|/ sqrt(float8) float8; sqrt(numeric) numeric",
        strict!(square_root),
    ),
    ("^ power pow(T, T) T for numeric float8", strict!(power)),
    ("exp(float8) float8", strict!(float_exp)),
    ("ln(float8) float8", strict!(float_ln)),
    ("log log10(float8) float8", strict!(float_log10)),
    ("exp(numeric) numeric", strict!(exponential)),
    ("ln(numeric) numeric", strict!(natural_logarithm)),
    (
        "log log10(numeric) numeric; log(numeric, numeric) numeric",
        strict!(logarithm),
    ),
];

/// Compares a `numeric` or a float with zero. NaN is greater.
fn sign(value: &Value) -> Ordering {
    match value {
        Value::Numeric(number) => number.compare(&0.into()),
        _ => value.cmp(&Value::Float(0.0)),
    }
}

fn check_positive(number: &Value) -> Result<()> {
    if sign(number).is_le() {
        fail!(
            INVALID_ARGUMENT_FOR_LOGARITHM,
            "cannot take logarithm of zero or of a negative number"
        );
    }
    Ok(())
}

fn square_root(number: &Value) -> Result<Value> {
    if sign(number).is_lt() {
        fail!(
            INVALID_ARGUMENT_FOR_POWER,
            "cannot take square root of a negative number"
        );
    }
    let Value::Numeric(number) = number else {
        return Ok(number.as_float().sqrt().into());
    };

    // The root has half as many digits. PostgreSQL counts them in groups of four.
    let digits = numeric::exponent(number).div_euclid(4) * 2 + 1;
    numeric::square_root(number, result_scale(digits, number.scale())).map(Value::numeric)
}

fn float_exp(call: &Call<'_>, exponent: f64) -> Result<Value> {
    check_range(call, exponent.exp())
}

fn float_ln(number: f64) -> Result<f64> {
    check_positive(&Value::Float(number))?;
    Ok(number.ln())
}

fn float_log10(number: f64) -> Result<f64> {
    check_positive(&Value::Float(number))?;
    Ok(number.log10())
}

fn exponential(call: &Call<'_>, exponent: &Value) -> Result<Decimal> {
    call.session.steps(SERIES_STEPS)?;

    let exponent = exponent.as_decimal();
    let scale = result_scale(digits_of_exp(exponent.to_f64())?, exponent.scale());
    exp(&exponent, scale)
}

fn natural_logarithm(call: &Call<'_>, number: &Value) -> Result<Decimal> {
    check_positive(number)?;
    call.session.steps(SERIES_STEPS)?;

    let number = number.as_decimal();
    let scale = result_scale(digits_of_ln(&number)?, number.scale());
    numeric::round(&ln(&number, scale)?, scale, HalfUp)
}

/// Computes `log(base, number)`, or `log(number)` with the base 10.
fn logarithm(call: &Call<'_>, first: &Value, second: Option<&Value>) -> Result<Decimal> {
    call.iter().try_for_each(check_positive)?;
    call.session.steps(SERIES_STEPS)?;

    let (base, number) = match second {
        Some(number) => (first.as_decimal().into_owned(), number.as_decimal()),
        None => (10.into(), first.as_decimal()),
    };
    let digits = digits_of_ln(&number)? - digits_of_ln(&base)?;
    let scale = result_scale(digits, base.scale().max(number.scale()));

    let ln_number = ln(&number, 3 * scale)?;
    let ln_base = ln(&base, 3 * scale)?;
    numeric::divide_to(&ln_number, &ln_base, scale, HalfUp)
}

fn power(call: &Call<'_>, base: &Value, exponent: &Value) -> Result<Value> {
    if sign(base).is_eq() && sign(exponent).is_lt() {
        fail!(
            INVALID_ARGUMENT_FOR_POWER,
            "zero raised to a negative power is undefined"
        );
    }
    if sign(base).is_lt() && has_fraction(exponent) {
        fail!(
            INVALID_ARGUMENT_FOR_POWER,
            "a negative number raised to a non-integer power yields a complex result"
        );
    }

    let (Value::Numeric(base), Value::Numeric(exponent)) = (base, exponent) else {
        return check_range(call, base.as_float().powf(exponent.as_float()));
    };
    call.session.steps(SERIES_STEPS)?;
    numeric_power(base, exponent).map(Value::numeric)
}

fn has_fraction(number: &Value) -> bool {
    number.as_decimal().with_scale(0).is_none() || number.as_float().fract().abs() > 0.0
}

fn numeric_power(base: &Decimal, exponent: &Decimal) -> Result<Decimal> {
    let integer_exponent = exponent.with_scale(0);
    let small_exponent = integer_exponent
        .as_ref()
        .and_then(|integer| i32::try_from(integer.unscaled_i128()?).ok());

    if let Some(exponent) = small_exponent {
        let base_digits = base.precision() + base.scale() as usize;
        if exponent.unsigned_abs() as usize * base_digits < MAX_EXACT_POWER_DIGITS {
            return exact_power(base, exponent);
        }
    }

    // With a small integer exponent, the scale does not depend on the size of the result.
    let fixed_scale = small_exponent.map(|_| result_scale(0, base.scale()));
    if base.is_zero() {
        return Ok(Decimal::new(0, fixed_scale.unwrap_or(ZERO_POWER_SCALE)));
    }

    // The magnitude is exp(exponent * ln |base|). A rough first pass tells how many digits it has.
    let ln_result = |scale: i32| {
        let ln_scale = scale + numeric::exponent(exponent).max(0);
        numeric::multiply(&ln(&numeric::abs(base), ln_scale)?, exponent)
    };
    let digits = digits_of_exp(ln_result(0)?.to_f64())?;
    let scale = fixed_scale.unwrap_or(result_scale(digits, base.scale().max(exponent.scale())));
    let magnitude = exp(&ln_result(scale + digits.max(0))?, scale)?;

    let is_odd = integer_exponent.is_some_and(|integer| integer.unscaled().bit(0));
    if base.is_negative() && is_odd {
        Ok(numeric::negate(&magnitude))
    } else {
        Ok(magnitude)
    }
}

fn exact_power(base: &Decimal, exponent: i32) -> Result<Decimal> {
    let unscaled = base.unscaled().pow(exponent.unsigned_abs());
    let product = Decimal::from_bigint(unscaled, base.scale() * exponent.abs());

    let one = 1.into();
    let scale = result_scale(0, base.scale());
    if exponent < 0 {
        numeric::divide_to(&one, &product, scale, HalfUp)
    } else {
        numeric::divide_to(&product, &one, scale, HalfUp)
    }
}
