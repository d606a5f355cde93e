//! Pure: reads a decimal that a binary format has as its unscaled bytes and its scale.
use schema::data::Decimal;

/// Limits the bytes and the scale of a decimal, because printing takes quadratic time.
pub(super) const MAX_DECIMAL_SIZE: usize = 1000;

/// Returns `None` if the number is too long.
pub(super) fn decimal(bytes: &[u8], scale: i32) -> Option<Decimal> {
    let fits = (1..=MAX_DECIMAL_SIZE).contains(&bytes.len())
        && scale.unsigned_abs() as usize <= MAX_DECIMAL_SIZE;
    fits.then(|| Decimal::from_signed_bytes(bytes, scale))
}
