//! Dates and times as text: in the patterns of Java's `DateTimeFormatter`, and in the form of SQL's
//! literals.
use super::RowError;
use java::time::{DateTimeFormatter, parse_offset};
use jiff::tz::TimeZone;
use std::sync::LazyLock;

pub(super) use java::time::date;
pub(crate) use java::time::{days, zone};

const DAY_MS: i64 = 86_400_000;
const MAX_OFFSET_SECONDS: i64 = 18 * 3600;

static DATE: LazyLock<DateTimeFormatter> = LazyLock::new(|| formatter("yyyy[-MM[-dd]]"));
static TIME: LazyLock<DateTimeFormatter> = LazyLock::new(|| {
    let fractions: String = (1..=9)
        .rev()
        .map(|digits| format!("[.{}]", "S".repeat(digits)))
        .collect();
    formatter(&format!("HH[:mm[:ss{fractions}]]"))
});

fn formatter(pattern: &str) -> DateTimeFormatter {
    DateTimeFormatter::new(pattern).expect("the pattern is valid")
}

impl From<java::Error> for RowError {
    fn from(error: java::Error) -> Self {
        Self(error.into_message())
    }
}

/// A pattern of Java's `DateTimeFormatter`, such as `yyyy-MM-dd'T'HH:mm:ss.SSSX`, compiled once for
/// many rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatePattern(DateTimeFormatter);

impl DatePattern {
    /// Compiles a pattern.
    pub fn new(pattern: &str) -> Result<Self, RowError> {
        Ok(Self(DateTimeFormatter::new(pattern)?))
    }

    /// Formats milliseconds since 1970 in a time zone.
    pub fn print(&self, milliseconds: i64, zone: &TimeZone) -> Result<String, RowError> {
        Ok(self.0.format_timestamp(milliseconds, zone)?)
    }

    /// Formats days since 1970.
    pub fn print_date(&self, days: i32) -> Result<String, RowError> {
        Ok(self.0.format_date(days)?)
    }

    /// Formats milliseconds since midnight.
    pub fn print_time(&self, milliseconds: i32) -> Result<String, RowError> {
        Ok(self.0.format_time(milliseconds)?)
    }

    /// Parses a text to milliseconds since 1970. A text without a zone is in `zone`.
    pub fn read(&self, text: &str, zone: &TimeZone) -> Result<i64, RowError> {
        Ok(self.0.parse_timestamp(text, zone)?)
    }

    /// Parses a text to days since 1970.
    pub fn read_date(&self, text: &str) -> Result<i32, RowError> {
        Ok(self.0.parse_date(text)?)
    }

    /// Parses the start of a text to days since 1970, and ignores the rest.
    pub fn read_date_at_start(&self, text: &str) -> Result<i32, RowError> {
        Ok(self.0.parse_date_prefix(text)?)
    }

    /// Parses a text to milliseconds since midnight.
    pub fn read_time(&self, text: &str) -> Result<i32, RowError> {
        Ok(self.0.parse_time(text)?)
    }
}

/// Reads `2020-02-29`; month and day may be missing. Returns the days since 1970.
pub fn parse_date(text: &str) -> Result<i32, RowError> {
    DATE.parse_date(text)
        .map_err(|_| hint("date", text, "yyyy-MM-dd"))
}

/// Reads `10:15:30.123`; parts may be missing from the end. Returns the milliseconds since
/// midnight.
pub fn parse_time(text: &str) -> Result<i32, RowError> {
    TIME.parse_time(text)
        .map_err(|_| hint("time", text, "HH:mm:ss.SSS"))
}

/// Reads `2020-02-29T10:15:30.123+0100`; parts may be missing from the end. Without a zone it is in
/// UTC.
pub fn parse_timestamp(text: &str) -> Result<i64, RowError> {
    let invalid = || hint("timestamp", text, "yyyy-MM-dd'T'HH:mm:ss.SSS");
    let (date, rest) = text.split_once(['T', ' ']).unwrap_or((text, ""));
    let days = parse_date(date).map_err(|_| invalid())?;
    let zone_start = rest.find(['Z', '+', '-']).unwrap_or(rest.len());
    let (time, zone_text) = rest.split_at(zone_start);
    let time = match time {
        "" => 0,
        "24" | "24:00" | "24:00:00" | "24:00:00.000" => DAY_MS,
        _ => parse_time(time).map_err(|_| invalid())?.into(),
    };
    let local = i64::from(days) * DAY_MS + time;
    let offset = match zone_text {
        "" | "Z" => 0,
        offset => match parse_offset(offset) {
            Some((seconds, ""))
                if (-MAX_OFFSET_SECONDS..=MAX_OFFSET_SECONDS).contains(&i64::from(seconds)) =>
            {
                i64::from(seconds) * 1000
            }
            _ => return Err(invalid()),
        },
    };
    Ok(local - offset)
}

fn hint(what: &str, text: &str, pattern: &str) -> RowError {
    RowError::from(format!(
        "Failed to parse {what} '{text}'. Required format is: \"{pattern}\""
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_and_offsets_have_the_range_of_java() {
        assert_eq!(
            parse_timestamp("1970-01-01T24:00+18").ok(),
            Some(DAY_MS / 4)
        );
        assert!(parse_timestamp("1970-01-01T24:01").is_err());
        assert!(parse_timestamp("1970-01-01T00:00+19").is_err());
    }
}
