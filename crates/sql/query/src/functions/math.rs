//! Arithmetic, rounding and trigonometry.
use super::{
    Body::{CalledOnNull, Strict},
    Call, Entries,
    session::count,
};
use crate::{
    Result, Type, Value,
    data::{
        cast,
        numeric::{self, Rounding, division_by_zero},
    },
    error::fail,
};
use schema::data::Decimal;
use std::f64::consts::PI;

pub(super) const FUNCTIONS: Entries = &[
    (
        "+(T, T) T for int2 int4 int8",
        Strict(|c| c.integer(c.int(0).checked_add(c.int(1)))),
    ),
    (
        "-(T, T) T for int2 int4 int8",
        Strict(|c| c.integer(c.int(0).checked_sub(c.int(1)))),
    ),
    (
        "*(T, T) T for int2 int4 int8",
        Strict(|c| c.integer(c.int(0).checked_mul(c.int(1)))),
    ),
    (
        "/(T, T) T for int2 int4 int8",
        Strict(|c| c.integer(c.int(0).checked_div(divisor(c)?))),
    ),
    (
        "% mod(T, T) T for int2 int4 int8",
        Strict(|c| Ok(c.int(0).wrapping_rem(divisor(c)?).into())),
    ),
    (
        "-(T) T for int2 int4 int8",
        Strict(|c| c.integer(c.int(0).checked_neg())),
    ),
    (
        "@ abs(T) T for int2 int4 int8",
        Strict(|c| c.integer(c.int(0).checked_abs())),
    ),
    (
        "&(T, T) T for int2 int4 int8",
        Strict(|c| Ok((c.int(0) & c.int(1)).into())),
    ),
    (
        "|(T, T) T for int2 int4 int8",
        Strict(|c| Ok((c.int(0) | c.int(1)).into())),
    ),
    (
        "#(T, T) T for int2 int4 int8",
        Strict(|c| Ok((c.int(0) ^ c.int(1)).into())),
    ),
    (
        "~(T) T for int2 int4 int8",
        Strict(|c| Ok((!c.int(0)).into())),
    ),
    (
        "<<(T, int4) T for int2 int4 int8",
        Strict(|c| shift(c, i64::wrapping_shl)),
    ),
    (
        ">>(T, int4) T for int2 int4 int8",
        Strict(|c| shift(c, i64::wrapping_shr)),
    ),
    (
        "gcd(T, T) T for int4 int8",
        Strict(|c| c.integer(gcd(c.int(0), c.int(1)).checked_abs())),
    ),
    ("lcm(T, T) T for int4 int8", Strict(lcm)),
    (
        "+(T) T for int2 int4 int8 numeric float4 float8",
        Strict(|c| Ok(c[0].clone())),
    ),
    (
        "+(numeric, numeric) numeric",
        Strict(|c| exact(c, |left, right| Ok(numeric::add(left, right)))),
    ),
    (
        "-(numeric, numeric) numeric",
        Strict(|c| exact(c, |left, right| Ok(numeric::subtract(left, right)))),
    ),
    (
        "*(numeric, numeric) numeric",
        Strict(|c| exact(c, numeric::multiply)),
    ),
    (
        "/(numeric, numeric) numeric",
        Strict(|c| exact(c, numeric::divide)),
    ),
    (
        "% mod(numeric, numeric) numeric",
        Strict(|c| exact(c, numeric::remainder)),
    ),
    (
        "div(numeric, numeric) numeric",
        Strict(|c| {
            exact(c, |left, right| {
                numeric::divide_to(left, right, 0, Rounding::Down)
            })
        }),
    ),
    (
        "-(numeric) numeric",
        Strict(|c| Ok(Value::numeric(numeric::negate(&c[0].as_decimal())))),
    ),
    (
        "@ abs(numeric) numeric",
        Strict(|c| Ok(Value::numeric(numeric::abs(&c[0].as_decimal())))),
    ),
    (
        "sign(numeric) numeric",
        Strict(|c| {
            Ok(Value::numeric(
                (c[0].as_decimal().compare(&0.into()) as i64).into(),
            ))
        }),
    ),
    (
        "round(numeric, int4?) numeric",
        Strict(|c| round(c, Rounding::HalfUp)),
    ),
    (
        "trunc(numeric, int4?) numeric",
        Strict(|c| round(c, Rounding::Down)),
    ),
    (
        "floor(numeric) numeric",
        Strict(|c| round(c, Rounding::Floor)),
    ),
    (
        "ceil ceiling(numeric) numeric",
        Strict(|c| round(c, Rounding::Ceiling)),
    ),
    (
        "scale(numeric) int4",
        Strict(|c| count(c[0].as_decimal().scale() as usize)),
    ),
    (
        "min_scale(numeric) int4",
        Strict(|c| count(numeric::trim(&c[0].as_decimal()).scale() as usize)),
    ),
    (
        "trim_scale(numeric) numeric",
        Strict(|c| Ok(Value::numeric(numeric::trim(&c[0].as_decimal())))),
    ),
    (
        "+(float4, T) T; +(float8, T) float8 for float4 float8",
        Strict(|c| inexact(c, c.float(0) + c.float(1), true)),
    ),
    (
        "-(float4, T) T; -(float8, T) float8 for float4 float8",
        Strict(|c| inexact(c, c.float(0) - c.float(1), true)),
    ),
    (
        "*(float4, T) T; *(float8, T) float8 for float4 float8",
        Strict(|c| inexact(c, c.float(0) * c.float(1), false)),
    ),
    (
        "/(float4, T) T; /(float8, T) float8 for float4 float8",
        Strict(divide_floats),
    ),
    (
        "-(T) T for float4 float8",
        Strict(|c| unary(c, |number| -number)),
    ),
    (
        "@ abs(T) T for float4 float8",
        Strict(|c| unary(c, f64::abs)),
    ),
    (
        "sign(float8) float8",
        Strict(|c| {
            unary(c, |number| {
                f64::from(number > 0.0) - f64::from(number < 0.0)
            })
        }),
    ),
    (
        "round(float8) float8",
        Strict(|c| unary(c, f64::round_ties_even)),
    ),
    ("trunc(float8) float8", Strict(|c| unary(c, f64::trunc))),
    ("floor(float8) float8", Strict(|c| unary(c, f64::floor))),
    (
        "ceil ceiling(float8) float8",
        Strict(|c| unary(c, f64::ceil)),
    ),
    ("||/ cbrt(float8) float8", Strict(|c| unary(c, f64::cbrt))),
    ("sin(float8) float8", Strict(|c| unary(c, f64::sin))),
    ("cos(float8) float8", Strict(|c| unary(c, f64::cos))),
    ("tan(float8) float8", Strict(|c| unary(c, f64::tan))),
    (
        "cot(float8) float8",
        Strict(|c| unary(c, |angle| angle.tan().recip())),
    ),
    ("asin(float8) float8", Strict(|c| unary(c, f64::asin))),
    ("acos(float8) float8", Strict(|c| unary(c, f64::acos))),
    ("atan(float8) float8", Strict(|c| unary(c, f64::atan))),
    (
        "atan2(float8, float8) float8",
        Strict(|c| Ok(c.float(0).atan2(c.float(1)).into())),
    ),
    ("sinh(float8) float8", Strict(|c| unary(c, f64::sinh))),
    ("cosh(float8) float8", Strict(|c| unary(c, f64::cosh))),
    ("tanh(float8) float8", Strict(|c| unary(c, f64::tanh))),
    (
        "degrees(float8) float8",
        Strict(|c| inexact(c, c.float(0) / (PI / 180.0), false)),
    ),
    (
        "radians(float8) float8",
        Strict(|c| inexact(c, c.float(0).to_radians(), false)),
    ),
    ("pi() float8", Strict(|_| Ok(PI.into()))),
    (
        "random() float8",
        Strict(|c| Ok(((c.random() >> 12) as f64 * f64::EPSILON).into())),
    ),
    (
        "width_bucket(T, T, T, int4) int4 for numeric float8",
        Strict(width_bucket),
    ),
    (
        "greatest(anyelement...) anyelement",
        CalledOnNull(|c| {
            Ok(c.iter()
                .rev()
                .filter(|value| !value.is_null())
                .max()
                .cloned()
                .into())
        }),
    ),
    (
        "least(anyelement...) anyelement",
        CalledOnNull(|c| Ok(c.iter().min().cloned().into())),
    ),
    (
        "num_nulls(any...) int4",
        CalledOnNull(|c| count(c.iter().filter(|value| value.is_null()).count())),
    ),
    (
        "num_nonnulls(any...) int4",
        CalledOnNull(|c| count(c.iter().filter(|value| !value.is_null()).count())),
    ),
];

fn divisor(call: &Call<'_>) -> Result<i64> {
    if call.int(1) == 0 {
        Err(division_by_zero())
    } else {
        Ok(call.int(1))
    }
}

/// Shifts wrap around, as in C.
fn shift(call: &Call<'_>, shift: fn(i64, u32) -> i64) -> Result<Value> {
    let number = call.int(0);
    let distance = call.int(1) as u32;
    Ok(Value::Int(match call.expr.kind {
        Type::Int2 => (shift(number, distance % 32) as i16).into(),
        Type::Int4 => (shift(number, distance % 32) as i32).into(),
        _ => shift(number, distance),
    }))
}

fn gcd(left: i64, right: i64) -> i64 {
    if right == 0 {
        left
    } else {
        gcd(right, left.wrapping_rem(right))
    }
}

fn lcm(call: &Call<'_>) -> Result<Value> {
    let left = call.int(0);
    let right = call.int(1);
    let product = i128::from(left) * i128::from(right);
    call.integer(
        product
            .checked_div(gcd(left, right).into())
            .unwrap_or(0)
            .abs()
            .try_into()
            .ok(),
    )
}

fn exact(call: &Call<'_>, operation: fn(&Decimal, &Decimal) -> Result<Decimal>) -> Result<Value> {
    operation(&call[0].as_decimal(), &call[1].as_decimal()).map(Value::numeric)
}

fn round(call: &Call<'_>, rounding: Rounding) -> Result<Value> {
    if call.int_or(1, 0) > numeric::MAX_DIGITS.into() {
        return Err(numeric::overflow());
    }
    numeric::round(
        &call[0].as_decimal(),
        (call.int_or(1, 0) as i32).max(-2 * numeric::MAX_DIGITS),
        rounding,
    )
    .map(Value::numeric)
}

/// Checks a floating-point result for overflow, and for underflow unless operands can cancel each other.
pub(super) fn inexact(call: &Call<'_>, result: f64, can_cancel: bool) -> Result<Value> {
    let has_infinity = call.iter().any(|operand| operand.as_float().is_infinite());
    let may_be_zero =
        can_cancel || has_infinity || call.iter().any(|operand| operand.as_float() == 0.0);
    cast::float(result, call.expr.kind, has_infinity, may_be_zero)
}

fn divide_floats(call: &Call<'_>) -> Result<Value> {
    if call.float(1) == 0.0 && !call.float(0).is_nan() {
        return Err(division_by_zero());
    }
    inexact(call, call.float(0) / call.float(1), false)
}

fn unary(call: &Call<'_>, function: fn(f64) -> f64) -> Result<Value> {
    let result = function(call.float(0));
    if result.is_nan() && !call.float(0).is_nan() {
        fail!(
            NUMERIC_VALUE_OUT_OF_RANGE,
            "input {} is out of range",
            call.output(0)
        );
    }
    Ok(result.into())
}

fn width_bucket(call: &Call<'_>) -> Result<Value> {
    let direction = call[1].cmp(&call[2]);
    let buckets = call.int(3);
    if buckets <= 0
        || direction.is_eq()
        || call.float(0).is_nan()
        || !(call.float(1) - call.float(2)).is_finite()
    {
        fail!(
            INVALID_ARGUMENT_FOR_WIDTH_BUCKET,
            "width_bucket needs a positive count and two different finite bounds"
        );
    }

    let before = if call[0].cmp(&call[1]) == direction {
        -1
    } else if call[0].cmp(&call[2]) != direction {
        buckets
    } else if call.kind(0) == Type::Numeric {
        let [distance, width] =
            [0, 2].map(|index| numeric::subtract(&call[index].as_decimal(), &call[1].as_decimal()));
        numeric::divide(&numeric::multiply(&distance, &buckets.into())?, &width)?.to_i64()
    } else {
        (buckets as f64 * (call.float(0) - call.float(1)) / (call.float(2) - call.float(1))) as i64
    };
    call.integer(Some(before + 1))
}
