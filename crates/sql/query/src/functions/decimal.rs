//! The arithmetic and the rounding of `numeric`.
#![expect(
    clippy::needless_pass_by_value,
    reason = "the adapter passes a `Numeric` by value"
)]

use super::{
    Entries,
    adapter::{Numeric, strict},
};
use crate::{
    Result,
    data::numeric::{self, Rounding},
};
use schema::data::Decimal;
use std::cmp::Ordering;

pub(super) const FUNCTIONS: Entries = &[
    ("+(numeric, numeric) numeric", strict!(add)),
    ("-(numeric, numeric) numeric", strict!(subtract)),
    ("*(numeric, numeric) numeric", strict!(multiply)),
    ("/(numeric, numeric) numeric", strict!(divide)),
    ("% mod(numeric, numeric) numeric", strict!(remainder)),
    ("div(numeric, numeric) numeric", strict!(integer_quotient)),
    ("-(numeric) numeric", strict!(negate)),
    ("@ abs(numeric) numeric", strict!(abs)),
    ("sign(numeric) numeric", strict!(sign)),
    ("round(numeric, int4?) numeric", strict!(round)),
    ("trunc(numeric, int4?) numeric", strict!(trunc)),
    ("floor(numeric) numeric", strict!(floor)),
    ("ceil ceiling(numeric) numeric", strict!(ceil)),
    ("scale(numeric) int4", strict!(scale)),
    ("min_scale(numeric) int4", strict!(min_scale)),
    ("trim_scale(numeric) numeric", strict!(trim_scale)),
];

fn add(left: Numeric<'_>, right: Numeric<'_>) -> Decimal {
    numeric::add(&left, &right)
}

fn subtract(left: Numeric<'_>, right: Numeric<'_>) -> Decimal {
    numeric::subtract(&left, &right)
}

fn multiply(left: Numeric<'_>, right: Numeric<'_>) -> Result<Decimal> {
    numeric::multiply(&left, &right)
}

fn divide(dividend: Numeric<'_>, divisor: Numeric<'_>) -> Result<Decimal> {
    numeric::divide(&dividend, &divisor)
}

fn remainder(dividend: Numeric<'_>, divisor: Numeric<'_>) -> Result<Decimal> {
    numeric::remainder(&dividend, &divisor)
}

fn integer_quotient(dividend: Numeric<'_>, divisor: Numeric<'_>) -> Result<Decimal> {
    numeric::divide_to(&dividend, &divisor, 0, Rounding::Down)
}

fn negate(number: Numeric<'_>) -> Decimal {
    numeric::negate(&number)
}

fn abs(number: Numeric<'_>) -> Decimal {
    numeric::abs(&number)
}

fn sign(number: Numeric<'_>) -> Decimal {
    let sign: i64 = match number.compare(&0.into()) {
        Ordering::Less => -1,
        Ordering::Equal => 0,
        Ordering::Greater => 1,
    };
    sign.into()
}

fn round(number: Numeric<'_>, scale: Option<i64>) -> Result<Decimal> {
    round_to(&number, scale.unwrap_or(0), Rounding::HalfUp)
}

fn trunc(number: Numeric<'_>, scale: Option<i64>) -> Result<Decimal> {
    round_to(&number, scale.unwrap_or(0), Rounding::Down)
}

fn floor(number: Numeric<'_>) -> Result<Decimal> {
    round_to(&number, 0, Rounding::Floor)
}

fn ceil(number: Numeric<'_>) -> Result<Decimal> {
    round_to(&number, 0, Rounding::Ceiling)
}

/// Rounds to `scale` digits after the point. A negative scale rounds to tens, hundreds and so on.
fn round_to(number: &Decimal, scale: i64, rounding: Rounding) -> Result<Decimal> {
    if scale > numeric::MAX_DIGITS.into() {
        return Err(numeric::overflow());
    }

    // Any lower scale gives 0 as well, at a higher cost.
    let scale = (scale as i32).max(-2 * numeric::MAX_DIGITS);
    numeric::round(number, scale, rounding)
}

fn scale(number: Numeric<'_>) -> i64 {
    number.scale().into()
}

fn min_scale(number: Numeric<'_>) -> i64 {
    numeric::trim(&number).scale().into()
}

fn trim_scale(number: Numeric<'_>) -> Decimal {
    numeric::trim(&number)
}
