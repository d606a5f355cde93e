//! The arithmetic of integers. All widths are computed in 64 bits, and then checked against the
//! result type.
use super::{Call, Entries, adapter::strict};
use crate::{Result, Type, Value, data::numeric::division_by_zero};

pub(super) const FUNCTIONS: Entries = &[
    ("+(T, T) T for int2 int4 int8", strict!(add)),
    ("-(T, T) T for int2 int4 int8", strict!(subtract)),
    ("*(T, T) T for int2 int4 int8", strict!(multiply)),
    ("/(T, T) T for int2 int4 int8", strict!(divide)),
    ("% mod(T, T) T for int2 int4 int8", strict!(remainder)),
    ("-(T) T for int2 int4 int8", strict!(negate)),
    ("@ abs(T) T for int2 int4 int8", strict!(abs)),
    ("&(T, T) T for int2 int4 int8", strict!(bit_and)),
    ("|(T, T) T for int2 int4 int8", strict!(bit_or)),
    ("#(T, T) T for int2 int4 int8", strict!(bit_xor)),
    ("~(T) T for int2 int4 int8", strict!(bit_not)),
    ("<<(T, int4) T for int2 int4 int8", strict!(shift_left)),
    (">>(T, int4) T for int2 int4 int8", strict!(shift_right)),
    ("gcd(T, T) T for int4 int8", strict!(gcd)),
    ("lcm(T, T) T for int4 int8", strict!(lcm)),
    (
        "+(T) T for int2 int4 int8 numeric float4 float8",
        strict!(unary_plus),
    ),
];

fn add(call: &Call<'_>, left: i64, right: i64) -> Result<Value> {
    call.integer(left.checked_add(right))
}

fn subtract(call: &Call<'_>, left: i64, right: i64) -> Result<Value> {
    call.integer(left.checked_sub(right))
}

fn multiply(call: &Call<'_>, left: i64, right: i64) -> Result<Value> {
    call.integer(left.checked_mul(right))
}

fn divide(call: &Call<'_>, dividend: i64, divisor: i64) -> Result<Value> {
    if divisor == 0 {
        return Err(division_by_zero());
    }
    call.integer(dividend.checked_div(divisor))
}

fn remainder(dividend: i64, divisor: i64) -> Result<i64> {
    if divisor == 0 {
        return Err(division_by_zero());
    }
    // The remainder of `i64::MIN` and -1 is 0, although their quotient overflows.
    Ok(dividend.wrapping_rem(divisor))
}

fn negate(call: &Call<'_>, number: i64) -> Result<Value> {
    call.integer(number.checked_neg())
}

fn abs(call: &Call<'_>, number: i64) -> Result<Value> {
    call.integer(number.checked_abs())
}

fn bit_and(left: i64, right: i64) -> i64 {
    left & right
}

fn bit_or(left: i64, right: i64) -> i64 {
    left | right
}

fn bit_xor(left: i64, right: i64) -> i64 {
    left ^ right
}

fn bit_not(number: i64) -> i64 {
    !number
}

fn shift_left(call: &Call<'_>, number: i64, distance: i64) -> i64 {
    shift_as(call.result_kind(), number, distance, i64::wrapping_shl)
}

fn shift_right(call: &Call<'_>, number: i64, distance: i64) -> i64 {
    shift_as(call.result_kind(), number, distance, i64::wrapping_shr)
}

/// Shifts as PostgreSQL's C code does: the distance wraps around, and an `int2` is shifted in 32
/// bits.
fn shift_as(kind: Type, number: i64, distance: i64, shift: fn(i64, u32) -> i64) -> i64 {
    let distance = distance as u32;
    match kind {
        Type::Int2 => (shift(number, distance % i32::BITS) as i16).into(),
        Type::Int4 => (shift(number, distance % i32::BITS) as i32).into(),
        _ => shift(number, distance),
    }
}

fn gcd(call: &Call<'_>, left: i64, right: i64) -> Result<Value> {
    call.integer(signed_gcd(left, right).checked_abs())
}

fn lcm(call: &Call<'_>, left: i64, right: i64) -> Result<Value> {
    let product = i128::from(left) * i128::from(right);
    let divisor = i128::from(signed_gcd(left, right));

    // The divisor is 0 only if both numbers are.
    let multiple = product.checked_div(divisor).unwrap_or(0).abs();
    call.integer(multiple.try_into().ok())
}

/// Euclid's algorithm. The result can be negative.
fn signed_gcd(left: i64, right: i64) -> i64 {
    if right == 0 {
        left
    } else {
        signed_gcd(right, left.wrapping_rem(right))
    }
}

fn unary_plus(number: &Value) -> &Value {
    number
}
