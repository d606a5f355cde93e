//! Pure: lets people write settings with units, such as `retention.ms=7d`. Brokers take only
//! numbers.
use jiff::{Span, SpanRelativeTo};

/// Returns the number for a duration in a setting `*.ms`, or for a size in a setting of bytes.
/// Other values stay as they are.
pub fn expand(key: &str, value: &str) -> String {
    let has_word = |wanted| key.split('.').any(|word| word == wanted);
    let number = if key.ends_with(".ms") {
        milliseconds(value.trim())
    } else if has_word("bytes") {
        bytes(value.trim())
    } else {
        None
    };
    number.map_or_else(|| value.to_owned(), |number| number.to_string())
}

fn milliseconds(text: &str) -> Option<i64> {
    // Whoever writes `3M` may mean months, and minutes would delete their records. So would
    // `86,400s` as a fraction.
    let has_thousands = text
        .split('.')
        .nth(1)
        .is_some_and(|rest| rest.find(|letter: char| !letter.is_ascii_digit()) == Some(3));
    if text.ends_with('M') || text.contains(',') || has_thousands {
        return None;
    }
    let duration = text
        .parse::<Span>()
        .ok()?
        .to_duration(SpanRelativeTo::days_are_24_hours())
        .ok()?;
    let is_whole = !duration.is_negative() && duration.subsec_nanos() % 1_000_000 == 0;
    duration.as_millis().try_into().ok().filter(|_| is_whole)
}

fn bytes(text: &str) -> Option<i64> {
    let (digits, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    let unit = unit.trim_start().to_ascii_lowercase();
    let (prefix, base) = match unit.as_bytes() {
        [prefix, b'i', b'b'] => (prefix, 1024_i64),
        [prefix, b'b'] => (prefix, 1000),
        _ => return None,
    };
    let (_, power) = b"kmgt"
        .iter()
        .zip(1..)
        .find(|(known, _)| *known == prefix)?;
    digits.parse::<i64>().ok()?.checked_mul(base.pow(power))
}

#[cfg(test)]
mod tests {
    use super::expand;

    #[test]
    fn only_certain_units_are_expanded() {
        for (key, value, expected) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "1h30m", "5400000"),
            ("retention.ms", "1.5h", "5400000"),
            ("retention.bytes", "2GiB", "2147483648"),
            ("max.message.bytes", "5 MB", "5000000"),
        ] {
            assert_eq!(expand(key, value), expected);
        }

        for value in [
            "-1",
            "1000",
            "-1ms",
            "1mo",
            "3M",
            "86,400s",
            "1.000ms",
            "1us",
            "1G",
            "99999999999TiB",
            "",
        ] {
            assert_eq!(
                [
                    expand("retention.ms", value),
                    expand("retention.bytes", value)
                ],
                [value; 2]
            );
        }
    }
}
