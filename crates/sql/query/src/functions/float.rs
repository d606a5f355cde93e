//! Floating-point arithmetic and trigonometry. As in PostgreSQL, overflow and underflow are errors.
use super::{Call, Entries, adapter::strict};
use crate::{
    Result, Type, Value,
    data::{cast, numeric::division_by_zero},
    error::fail,
};
use std::f64::consts::PI;

pub(super) const FUNCTIONS: Entries = &[
    (
        "+(float4, T) T; +(float8, T) float8 for float4 float8",
        strict!(add),
    ),
    (
        "-(float4, T) T; -(float8, T) float8 for float4 float8",
        strict!(subtract),
    ),
    (
        "*(float4, T) T; *(float8, T) float8 for float4 float8",
        strict!(multiply),
    ),
    (
        "/(float4, T) T; /(float8, T) float8 for float4 float8",
        strict!(divide),
    ),
    ("-(T) T for float4 float8", strict!(negate)),
    ("@ abs(T) T for float4 float8", strict!(f64::abs)),
    ("sign(float8) float8", strict!(sign)),
    ("round(float8) float8", strict!(f64::round_ties_even)),
    ("trunc(float8) float8", strict!(f64::trunc)),
    ("floor(float8) float8", strict!(f64::floor)),
    ("ceil ceiling(float8) float8", strict!(f64::ceil)),
    ("||/ cbrt(float8) float8", strict!(f64::cbrt)),
    ("sin(float8) float8", strict!(sin)),
    ("cos(float8) float8", strict!(cos)),
    ("tan(float8) float8", strict!(tan)),
    ("cot(float8) float8", strict!(cot)),
    ("asin(float8) float8", strict!(asin)),
    ("acos(float8) float8", strict!(acos)),
    ("atan(float8) float8", strict!(f64::atan)),
    ("atan2(float8, float8) float8", strict!(f64::atan2)),
    ("sinh(float8) float8", strict!(f64::sinh)),
    ("cosh(float8) float8", strict!(f64::cosh)),
    ("tanh(float8) float8", strict!(f64::tanh)),
    ("degrees(float8) float8", strict!(degrees)),
    ("radians(float8) float8", strict!(radians)),
    ("pi() float8", strict!(pi)),
    ("random() float8", strict!(random)),
];

fn add(call: &Call<'_>, left: f64, right: f64) -> Result<Value> {
    check_overflow(call, left + right)
}

fn subtract(call: &Call<'_>, left: f64, right: f64) -> Result<Value> {
    check_overflow(call, left - right)
}

fn multiply(call: &Call<'_>, left: f64, right: f64) -> Result<Value> {
    check_range(call, left * right)
}

fn divide(call: &Call<'_>, dividend: f64, divisor: f64) -> Result<Value> {
    if divisor == 0.0 && !dividend.is_nan() {
        return Err(division_by_zero());
    }
    check_range(call, dividend / divisor)
}

fn negate(number: f64) -> f64 {
    -number
}

/// Unlike [`f64::signum`], it returns 0 for zero and for NaN.
fn sign(number: f64) -> f64 {
    if number > 0.0 {
        1.0
    } else if number < 0.0 {
        -1.0
    } else {
        0.0
    }
}

fn sin(call: &Call<'_>, angle: f64) -> Result<f64> {
    check_domain(call, angle, angle.sin())
}

fn cos(call: &Call<'_>, angle: f64) -> Result<f64> {
    check_domain(call, angle, angle.cos())
}

fn tan(call: &Call<'_>, angle: f64) -> Result<f64> {
    check_domain(call, angle, angle.tan())
}

fn cot(call: &Call<'_>, angle: f64) -> Result<f64> {
    check_domain(call, angle, angle.tan().recip())
}

fn asin(call: &Call<'_>, sine: f64) -> Result<f64> {
    check_domain(call, sine, sine.asin())
}

fn acos(call: &Call<'_>, cosine: f64) -> Result<f64> {
    check_domain(call, cosine, cosine.acos())
}

fn degrees(call: &Call<'_>, radians: f64) -> Result<Value> {
    check_range(call, radians / (PI / 180.0))
}

fn radians(call: &Call<'_>, degrees: f64) -> Result<Value> {
    check_range(call, degrees.to_radians())
}

fn pi() -> f64 {
    PI
}

/// Returns a number in `0.0..1.0`, made of 52 random bits.
fn random(call: &Call<'_>) -> f64 {
    (call.random() >> 12) as f64 * f64::EPSILON
}

/// Rejects a result that is infinite or zero although no argument explains that.
pub(super) fn check_range(call: &Call<'_>, result: f64) -> Result<Value> {
    let may_be_infinite = has_infinite_argument(call);
    let may_be_zero = may_be_infinite || call.iter().any(|argument| argument.as_float() == 0.0);
    cast::float(result, call.result_kind(), may_be_infinite, may_be_zero)
}

/// Checks a sum or a difference, whose operands can cancel each other.
fn check_overflow(call: &Call<'_>, result: f64) -> Result<Value> {
    let may_be_infinite = has_infinite_argument(call);
    let may_be_zero = true;
    cast::float(result, call.result_kind(), may_be_infinite, may_be_zero)
}

fn has_infinite_argument(call: &Call<'_>) -> bool {
    call.iter()
        .any(|argument| argument.as_float().is_infinite())
}

/// Rejects an input for which the function is not defined, which shows as a result of NaN.
fn check_domain(call: &Call<'_>, input: f64, result: f64) -> Result<f64> {
    if result.is_nan() && !input.is_nan() {
        let input = Value::Float(input).to_text(Type::Float8, call.zone());
        fail!(NUMERIC_VALUE_OUT_OF_RANGE, "input {input} is out of range");
    }
    Ok(result)
}
