//! Pure: which type holds a number of JSON without changing it.

use schema::data::{Decimal, Value};

/// A double keeps any number of so many digits, and needs at most so many to be told from its
/// neighbours.
const SAFE_DIGITS: usize = 15;
const DOUBLE_DIGITS: usize = 17;

/// Returns an integer, or a double if that prints as the same number, or else a decimal.
pub(super) fn parse(text: &str, prefers_decimal: bool) -> Option<Value> {
    if let Ok(integer) = text.parse() {
        return Some(Value::Int64(integer));
    }
    let is_float = text.contains(['e', 'E']) || text.contains('.') && !prefers_decimal;
    let double = text
        .parse()
        .ok()
        .filter(|it| is_float && is_shortest_text(text, *it));
    double
        .map(Value::Float64)
        .or_else(|| text.parse::<Decimal>().ok().map(Value::from))
}

/// Whether a number is the text of a double, also one with more digits than needed, such as
/// `0.10000000000000001`.
pub(super) fn is_double(text: &str) -> bool {
    is_short(text)
        || text.parse().is_ok_and(|nearest: f64| {
            let is_long_text =
                || digits(text) == digits(&format!("{nearest:.*e}", DOUBLE_DIGITS - 1));
            is_shortest_text(text, nearest) || nearest.abs() < 1e15 && is_long_text()
        })
}

/// Returns how many digits a number has before and behind its point.
pub(super) fn extent(text: &str) -> (i32, i32) {
    let (mantissa, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let power = i32::from(power.parse().unwrap_or(i16::MAX));
    (whole.len() as i32 + power, fraction.len() as i32 - power)
}

fn is_short(text: &str) -> bool {
    text.len() <= SAFE_DIGITS && !text.contains(['e', 'E'])
}

fn is_shortest_text(text: &str, nearest: f64) -> bool {
    is_short(text) || digits(text) == digits(&format!("{nearest:e}"))
}

fn digits(text: &str) -> String {
    let mantissa = text.split(['e', 'E']).next().unwrap_or(text);
    mantissa
        .trim_matches(['-', '0', '.'])
        .chars()
        .filter(|it| *it != '.')
        .collect()
}
