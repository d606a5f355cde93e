//! The Gregorian calendar, without a first or last year. Days count from 1970-01-01.

use java::calendar::{date_from_days, days_from_date};

/// The calendar repeats after 400 years.
pub const CYCLE_DAYS: i64 = 146_097;

/// A date by its fields.
#[derive(Clone, Copy, Debug)]
pub struct Date {
    /// The year 0 is 1 BC.
    pub year: i64,
    /// From 1 to 12.
    pub month: i64,
    /// The day of the month, from 1.
    pub day: i64,
}

impl Date {
    /// Returns the date that is so many days after 1970-01-01.
    pub fn from_days(days: i64) -> Self {
        let (year, month, day) = date_from_days(days);
        Self { year, month, day }
    }

    /// Counts months from January of the year 0.
    pub fn month_number(self) -> i64 {
        self.year * 12 + self.month - 1
    }
}

/// The first day of a month. Months outside of 1 to 12 are in other years.
pub fn month_start(year: i64, month: i64) -> i64 {
    days_from_date(year, month, 1)
}

/// The number of days in a month.
pub fn month_length(year: i64, month: i64) -> i64 {
    month_start(year, month + 1) - month_start(year, month)
}

/// The days since Monday.
pub fn weekday(days: i64) -> i64 {
    // 1970-01-01 was a Thursday.
    (days + 3).rem_euclid(7)
}

/// The year and the week of ISO 8601.
pub fn iso_week(days: i64) -> (i64, i64) {
    // A week belongs to the year of its Thursday.
    let thursday = days - weekday(days) + 3;
    let year = Date::from_days(thursday).year;
    (year, (thursday - month_start(year, 1)) / 7 + 1)
}
