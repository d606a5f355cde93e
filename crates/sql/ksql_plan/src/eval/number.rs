//! Arithmetic of decimals, with the results that Java's `BigDecimal` gives.
use super::RowError;
use crate::text::Arithmetic;
use schema::data::Decimal;

pub use schema::data::Rounding;

const OVERFLOW: &str = "Numeric field overflow";

/// Returns the number with another scale, rounded if digits must go.
pub fn rounded(number: &Decimal, scale: i32, rounding: Rounding) -> Result<Decimal, RowError> {
    number.round(scale, rounding).ok_or_else(|| OVERFLOW.into())
}

/// The number as a `DECIMAL(precision, scale)`.
pub fn fit(number: &Decimal, precision: u32, scale: u32) -> Result<Decimal, RowError> {
    let whole = i64::from(precision) - i64::from(scale);
    // Digits before the point; a zero has none.
    let digits = i64::try_from(number.precision()).unwrap_or(i64::MAX) - i64::from(number.scale());
    if digits > whole && !number.is_zero() {
        return Err(RowError::from(format!(
            "Numeric field overflow: A field with precision {precision} and scale {scale} must \
             round to an absolute value less than 10^{whole}. Got {number}"
        )));
    }
    rounded(
        number,
        i32::try_from(scale).unwrap_or(i32::MAX),
        Rounding::HalfUp,
    )
}

/// A double with as many digits as the precision allows.
pub fn from_f64(number: f64, precision: u32) -> Result<Decimal, RowError> {
    if !number.is_finite() {
        return Err("Infinite or NaN".into());
    }
    let digits = precision.clamp(1, 400) as usize;
    format!("{number:.*e}", digits - 1)
        .parse()
        .map_err(|_| RowError::from("not a number"))
}

/// `left operator right` for a result with this precision and scale. A quotient is rounded; other
/// results that do not fit are an error, as in ksqlDB.
pub(super) fn calculate(
    operator: Arithmetic,
    left: &Decimal,
    right: &Decimal,
    precision: u32,
    scale: u32,
) -> Result<Decimal, RowError> {
    let scale = i32::try_from(scale).unwrap_or(i32::MAX);
    let result = match operator {
        Arithmetic::Multiply => Decimal::from_bigint(
            left.unscaled().as_ref() * right.unscaled().as_ref(),
            left.scale() + right.scale(),
        ),
        Arithmetic::Divide if right.is_zero() => return Err("Division by zero".into()),
        Arithmetic::Divide => left
            .divide(right, scale, Rounding::HalfUp)
            .ok_or(OVERFLOW)?,
        _ => {
            let common = left.scale().max(right.scale());
            let left = rounded(left, common, Rounding::Down)?;
            let right = rounded(right, common, Rounding::Down)?;
            if let (Some(a), Some(b)) = (left.unscaled_i128(), right.unscaled_i128())
                && let Some(sum) = small(operator, a, b)
            {
                Decimal::new(sum, common)
            } else {
                let a = left.unscaled();
                let b = right.unscaled();
                let value = match operator {
                    Arithmetic::Add => a.as_ref() + b.as_ref(),
                    Arithmetic::Subtract => a.as_ref() - b.as_ref(),
                    _ if right.is_zero() => return Err("Division by zero".into()),
                    _ => a.as_ref() % b.as_ref(),
                };
                Decimal::from_bigint(value, common)
            }
        }
    };

    let result = result.with_scale(scale).ok_or("Rounding necessary")?;
    if result.precision() > precision as usize {
        Err("Rounding necessary".into())
    } else {
        Ok(result)
    }
}

fn small(operator: Arithmetic, left: i128, right: i128) -> Option<i128> {
    match operator {
        Arithmetic::Add => left.checked_add(right),
        Arithmetic::Subtract => left.checked_sub(right),
        _ => left.checked_rem(right),
    }
}
