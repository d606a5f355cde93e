//! Times and spans as people write them: `2026-11-22T10:00:00Z`, `1h`, `7d`.
use jiff::{
    Span, SpanRelativeTo, Timestamp, ZonedDateTime,
    civil::{Date, DateTime},
    tz::TimeZone,
};
use std::time::Duration;

/// Reads a span that is not negative: `30m`, `24h`, `7d`, `1h30m`, `PT1H`.
pub(crate) fn span(text: &str) -> Result<Span, String> {
    let span = text.parse::<Span>().ok().filter(|span| !span.is_negative());
    span.ok_or_else(|| "expected a span such as 30s, 15m, 24h, 7d, 2w or PT1H".to_owned())
}

/// Returns the length of a span in which every day has 24 hours.
pub(crate) fn length(span: Span) -> Result<Duration, String> {
    let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok();
    let length = length.and_then(|length| Duration::try_from(length).ok());
    length.ok_or_else(|| "expected a span in weeks, days, hours or less".to_owned())
}

/// Returns the time that was this long before `now`, in milliseconds since 1970. A day ends at the
/// same time of day.
pub(crate) fn before(now: &ZonedDateTime, span: Span) -> Result<i64, String> {
    let then = now
        .checked_sub(span)
        .map_err(|_| "expected a span that is not so long".to_owned())?;
    Ok(then.timestamp().as_millisecond())
}

/// Returns the time that is this long after `ms`, in milliseconds since 1970.
pub(crate) fn after(ms: i64, span: Span) -> Option<i64> {
    let then = Timestamp::from_millisecond(ms)
        .ok()?
        .to_zoned_datetime(TimeZone::system())
        .checked_add(span)
        .ok()?;
    Some(then.timestamp().as_millisecond())
}

/// Reads a point in time, a local date and time, or a span such as `1h` for an hour ago. Returns
/// milliseconds since 1970.
pub(crate) fn time(text: &str) -> Result<i64, String> {
    if let Ok(number) = text.parse::<i64>() {
        // As in rpk, 9 or 10 digits are seconds. As milliseconds they would be in 1970.
        return Ok(if (9..=10).contains(&text.len()) {
            number.saturating_mul(1000)
        } else {
            number
        });
    }

    if let Ok(timestamp) = text.parse::<Timestamp>() {
        return Ok(timestamp.as_millisecond());
    }
    let local = text
        .parse::<DateTime>()
        .or_else(|_| text.parse::<Date>().map(|date| date.at(0, 0, 0, 0)));
    if let Ok(local) = local
        && let Ok(zoned) = local.to_zoned_datetime(TimeZone::system())
    {
        return Ok(zoned.timestamp().as_millisecond());
    }

    // `-1h` means the same as `1h`.
    let ago = span(text.strip_prefix('-').unwrap_or(text));
    if let Ok(then) = ago.and_then(|ago| before(&ZonedDateTime::now(), ago)) {
        return Ok(then);
    }

    Err(
        "expected a time such as 2026-11-22T10:00:00Z or 2026-11-22, milliseconds since 1970, or \
         how long ago, such as 30m, 24h, 7d or 2w"
            .to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    #[test]
    fn a_span_is_how_long_ago() {
        let now = "2026-11-22T10:00:00Z"
            .parse::<Timestamp>()
            .unwrap()
            .to_zoned_datetime(TimeZone::UTC);
        for (text, ms) in [
            ("30s", Some(30_000)),
            ("15m", Some(HOUR / 4)),
            ("1h30m", Some(HOUR * 3 / 2)),
            ("24h", Some(24 * HOUR)),
            ("1d", Some(24 * HOUR)),
            ("7d", Some(7 * 24 * HOUR)),
            ("2w", Some(14 * 24 * HOUR)),
            ("PT1H", Some(HOUR)),
            ("P7D", Some(7 * 24 * HOUR)),
            ("-1h", None),
            ("soon", None),
            ("1", None),
            ("", None),
        ] {
            let ago = span(text).and_then(|span| before(&now, span)).ok();
            assert_eq!(
                ago.map(|then| now.timestamp().as_millisecond() - then),
                ms,
                "{text}"
            );
        }

        assert!(span("soon").unwrap_err().contains("7d"));
        assert!(before(&now, span("15000y").unwrap()).is_err());
    }

    #[test]
    fn a_time_has_many_forms() {
        const T: i64 = 1_700_000_000_000;
        for (text, expected) in [
            ("1700000000000", Some(T)),
            ("1700000000", Some(T)),
            ("0", Some(0)),
            ("2023-11-14T22:13:20Z", Some(T)),
            ("2023-11-14T23:13:20+01:00", Some(T)),
            ("yesterday", None),
            ("", None),
        ] {
            assert_eq!(time(text).ok(), expected, "{text}");
        }

        for (text, hours) in [("1h", 1), ("-1d", 24), ("2d", 48)] {
            let ago = Timestamp::now().as_millisecond() - time(text).unwrap();
            // A change of the clock moves a day by an hour.
            assert!((ago - hours * HOUR).abs() <= HOUR + 60_000, "{text}: {ago}");
        }
        assert!(time("yesterday").unwrap_err().contains("24h, 7d"));
    }

    #[test]
    fn a_span_has_a_length() {
        for (text, seconds) in [
            ("90s", Some(90)),
            ("1d", Some(86_400)),
            ("1w", Some(7 * 86_400)),
            ("1mo", None),
        ] {
            let length = span(text).and_then(length).ok();
            assert_eq!(length, seconds.map(Duration::from_secs), "{text}");
        }
    }
}
