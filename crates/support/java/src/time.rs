//! Patterns of `java.time.format.DateTimeFormatter`, such as `yyyy-MM-dd'T'HH:mm:ss.SSSX`, and time
//! zones.
//!
//! Names are English. Parsing is configured as in ksqlDB: letters match in either case, and missing
//! fields default to 1970-01-01T00:00. Years are limited to -9999 to 9999.
//!
//! Not here: the pattern letters for eras, weeks, periods of the day and padding
//! (`G Y w W F c q g v B p`), which are an error.

mod format;
mod parse;
mod pattern;
mod zone;

pub use self::zone::{parse_offset, zone};

use self::{
    format::{ZoneInfo, write_parts},
    parse::{Fields, read_parts},
    pattern::Part,
};
use crate::{Error, calendar::DAY_MS};
use jiff::{
    SignedDuration, Timestamp,
    civil::{Date, Time},
    tz::TimeZone,
};

const EPOCH: Date = Date::constant(1970, 1, 1);

/// A compiled pattern of `DateTimeFormatter`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DateTimeFormatter(Vec<Part>);

impl DateTimeFormatter {
    /// Compiles a pattern.
    pub fn new(pattern: &str) -> Result<Self, Error> {
        pattern::compile(pattern).map(Self)
    }

    /// Formats milliseconds since 1970 in a time zone.
    pub fn format_timestamp(&self, millis: i64, zone: &TimeZone) -> Result<String, Error> {
        let instant = Timestamp::from_millisecond(millis)
            .map_err(|_| Error::new("timestamp out of range"))?;
        let info = zone.to_offset_info(instant);
        let local = info.offset().to_datetime(instant);
        let mut text = String::new();
        let zone = ZoneInfo {
            offset: info.offset(),
            zone,
            abbreviation: info.abbreviation(),
        };
        write_parts(&mut text, &self.0, local, Some(&zone))?;
        Ok(text)
    }

    /// Formats days since 1970. Fails if the pattern has a zone.
    pub fn format_date(&self, days: i32) -> Result<String, Error> {
        let mut text = String::new();
        write_parts(
            &mut text,
            &self.0,
            date(days)?.to_datetime(Time::midnight()),
            None,
        )?;
        Ok(text)
    }

    /// Formats milliseconds since midnight. Fails if the pattern has a zone.
    pub fn format_time(&self, millis: i32) -> Result<String, Error> {
        let mut text = String::new();
        write_parts(
            &mut text,
            &self.0,
            EPOCH.to_datetime(time(millis.into())),
            None,
        )?;
        Ok(text)
    }

    /// Parses a text to milliseconds since 1970. A text without a zone is in `zone`.
    pub fn parse_timestamp(&self, text: &str, zone: &TimeZone) -> Result<i64, Error> {
        let fields = self.fields(text)?;
        let local = fields.date(text)?.to_datetime(fields.time(text)?);
        let zone = fields.zone.as_ref().unwrap_or(zone);
        let instant = zone.to_ambiguous_timestamp(local).compatible();
        Ok(instant
            .map_err(|error| Error::new(error.to_string()))?
            .as_millisecond())
    }

    /// Parses a text to days since 1970.
    pub fn parse_date(&self, text: &str) -> Result<i32, Error> {
        self.fields(text)?.date(text).map(days)
    }

    /// Parses the start of a text to days since 1970, and ignores the rest.
    pub fn parse_date_prefix(&self, text: &str) -> Result<i32, Error> {
        self.fields_of_prefix(text)?.0.date(text).map(days)
    }

    /// Parses a text to milliseconds since midnight.
    pub fn parse_time(&self, text: &str) -> Result<i32, Error> {
        Ok(millis_of_day(self.fields(text)?.time(text)?))
    }

    fn fields(&self, text: &str) -> Result<Fields, Error> {
        match self.fields_of_prefix(text)? {
            (fields, "") => Ok(fields),
            (_, rest) => Err(Error::new(format!(
                "Text '{text}' could not be parsed, unparsed text found at index {}",
                text.len() - rest.len()
            ))),
        }
    }

    fn fields_of_prefix<'a>(&self, text: &'a str) -> Result<(Fields, &'a str), Error> {
        let mut fields = Fields::default();
        match read_parts(&self.0, text, &mut fields) {
            Some(rest) => Ok((fields, rest)),
            None => Err(Error::new(format!("Text '{text}' could not be parsed"))),
        }
    }
}

/// Returns the date that is `days` after 1970-01-01.
pub fn date(days: i32) -> Result<Date, Error> {
    let distance = SignedDuration::from_hours(i64::from(days) * 24);
    EPOCH
        .checked_add(distance)
        .map_err(|_| Error::new("date out of range"))
}

/// Returns the days since 1970-01-01.
pub fn days(date: Date) -> i32 {
    EPOCH
        .until(date)
        .expect("two dates have a distance in days")
        .get_days()
}

fn time(millis: i64) -> Time {
    let nanos = millis.rem_euclid(DAY_MS) * 1_000_000;
    Time::midnight()
        .checked_add(SignedDuration::from_nanos(nanos))
        .expect("it is less than a day")
}

fn millis_of_day(time: Time) -> i32 {
    let seconds =
        (i32::from(time.hour()) * 60 + i32::from(time.minute())) * 60 + i32::from(time.second());
    seconds * 1000 + time.subsec_nanosecond() / 1_000_000
}
