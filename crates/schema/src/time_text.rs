//! Timestamps (RFC 3339) and Protobuf's durations as text, from and to seconds and nanoseconds.
use java::calendar::{date_from_days, days_from_date};
use std::ops::RangeInclusive;

/// The years 1 to 9999.
const TIMESTAMP_SECONDS: RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
/// 10,000 years.
const DURATION_SECONDS: RangeInclusive<i64> = -315_576_000_000..=315_576_000_000;
const MAX_NANOS: i64 = 999_999_999;

pub(crate) fn timestamp_text(seconds: i64, nanos: i64) -> Option<String> {
    if !TIMESTAMP_SECONDS.contains(&seconds) || !(0..=MAX_NANOS).contains(&nanos) {
        return None;
    }
    let (year, month, day) = date_from_days(seconds.div_euclid(86_400));
    let time = seconds.rem_euclid(86_400);
    let hour = time / 3_600;
    let minute = time / 60 % 60;
    let second = time % 60;
    Some(format!(
        "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{}Z",
        fraction_text(nanos)
    ))
}

pub(crate) fn duration_text(seconds: i64, nanos: i64) -> Option<String> {
    let is_valid = DURATION_SECONDS.contains(&seconds)
        && nanos.abs() <= MAX_NANOS
        && seconds.signum() * nanos.signum() >= 0;
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    is_valid.then(|| format!("{sign}{}{}s", seconds.abs(), fraction_text(nanos.abs())))
}

/// Returns 0, 3, 6 or 9 digits.
fn fraction_text(nanos: i64) -> String {
    format!(".{nanos:09}")
        .trim_end_matches("000")
        .trim_end_matches('.')
        .to_owned()
}

/// Reads RFC 3339, such as `2024-02-29T10:00:00.5+01:00`.
pub(crate) fn timestamp(text: &str) -> Option<(i64, i64)> {
    let (date, time) = text.split_once('T')?;
    let (time, zone) = time.split_at(time.find(['Z', '+', '-'])?);
    let offset = match zone.split_at(1) {
        ("Z", "") => 0,
        (sign @ ("+" | "-"), offset) => {
            let [hours, minutes] =
                numbers(offset, ':').filter(|[hours, minutes]| *hours < 24 && *minutes < 60)?;
            (hours * 60 + minutes) * if sign == "-" { -60 } else { 60 }
        }
        _ => return None,
    };

    let (time, nanos) = split_fraction(time)?;
    let [year, month, day] = numbers(date, '-')?;
    let [hour, minute, second] = numbers(time, ':')?;
    let days = days_from_date(year, month, day);
    let seconds = days * 86_400 + hour * 3_600 + minute * 60 + second - offset;
    let is_valid =
        date_from_days(days) == (year, month, day) && hour < 24 && minute < 60 && second < 60;
    (is_valid && TIMESTAMP_SECONDS.contains(&seconds)).then_some((seconds, nanos))
}

/// Reads seconds, such as `-1.5s`.
pub(crate) fn duration(text: &str) -> Option<(i64, i64)> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, nanos) = split_fraction(text.strip_suffix('s')?)?;
    digits(seconds)
        .filter(|seconds| DURATION_SECONDS.contains(seconds))
        .map(|it| (sign * it, sign * nanos))
}

fn split_fraction(text: &str) -> Option<(&str, i64)> {
    let Some((whole, fraction)) = text.split_once('.') else {
        return Some((text, 0));
    };
    (1..=9)
        .contains(&fraction.len())
        .then_some((whole, digits(&format!("{fraction:0<9}"))?))
}

fn numbers<const N: usize>(text: &str, separator: char) -> Option<[i64; N]> {
    let parts = text
        .split(separator)
        .map(|part| digits(part).filter(|number| *number < 10_000));
    parts.collect::<Option<Vec<_>>>()?.try_into().ok()
}

fn digits(text: &str) -> Option<i64> {
    text.parse()
        .ok()
        .filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}
