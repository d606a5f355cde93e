//! Decimal128: IEEE 754's decimal numbers of 34 digits, with a binary coefficient.

use schema::data::Decimal;

const BIAS: i32 = 6176;
const MIN_SCALE: i32 = -6111;
const LIMIT: u128 = 10_u128.pow(34);
const SIGN: u128 = 1 << 127;
const INFINITY: u128 = 0b11110 << 122;
const NAN: u128 = 0b11111 << 122;

/// Returns `None` for NaN and the infinities.
pub(crate) fn to_decimal(bytes: [u8; 16]) -> Option<Decimal> {
    let bits = u128::from_le_bytes(bytes);
    let (exponent, coefficient) = if (bits >> 125) & 3 == 3 {
        (bits >> 111, 0)
    } else {
        (bits >> 113, bits & ((1 << 113) - 1))
    };
    let coefficient = if coefficient < LIMIT {
        coefficient as i128
    } else {
        0
    };
    let unscaled = if bits & SIGN == 0 {
        coefficient
    } else {
        -coefficient
    };
    (bits & INFINITY != INFINITY).then(|| Decimal::new(unscaled, BIAS - (exponent & 0x3fff) as i32))
}

pub(crate) fn to_text(bytes: [u8; 16]) -> String {
    let bits = u128::from_le_bytes(bytes);
    let sign = if bits & SIGN == 0 { "" } else { "-" };
    match to_decimal((bits & !SIGN).to_le_bytes()) {
        Some(magnitude) => format!("{sign}{magnitude}"),
        None if bits & NAN == NAN => "NaN".to_owned(),
        None => format!("{sign}Infinity"),
    }
}

/// Returns `None` if the number would have to be rounded.
pub(crate) fn from_decimal(number: &Decimal) -> Option<[u8; 16]> {
    let excess = i32::try_from(number.precision().saturating_sub(34)).ok()?;
    let scale = number.scale().checked_sub(excess)?.clamp(MIN_SCALE, BIAS);
    if scale.abs_diff(number.scale()) > BIAS.unsigned_abs() {
        return None;
    }
    let coefficient = number.with_scale(scale)?.unscaled_i128()?.unsigned_abs();
    let sign = if number.is_negative() { SIGN } else { 0 };
    (coefficient < LIMIT)
        .then(|| (sign | (u128::from(BIAS.abs_diff(scale)) << 113) | coefficient).to_le_bytes())
}

pub(super) fn parse(text: &str) -> Option<[u8; 16]> {
    let sign = if text.starts_with('-') { SIGN } else { 0 };
    let bits = match text
        .strip_prefix(['-', '+'])
        .unwrap_or(text)
        .to_ascii_lowercase()
        .as_str()
    {
        "nan" => NAN,
        "inf" | "infinity" => INFINITY,
        _ if text.len() > 10_000 => return None,
        _ => u128::from_le_bytes(from_decimal(&text.parse().ok()?)?),
    };
    Some((sign | bits).to_le_bytes())
}
