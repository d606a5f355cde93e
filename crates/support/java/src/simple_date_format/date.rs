//! The calendar of `java.util.GregorianCalendar`: Julian until 4 October 1582, and Gregorian from
//! the next day on.

use crate::calendar::{
    date_from_days, days_from_date, days_from_julian_date, julian_date_from_days,
};

/// 15 October 1582, the first day of the Gregorian calendar.
const GREGORIAN_START: i64 = -141_427;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Date {
    /// Days since 1970-01-01.
    pub(super) days: i64,
    /// The year before 1 is 0.
    pub(super) year: i64,
    /// From 1 to 12.
    pub(super) month: i64,
    pub(super) day: i64,
}

impl Date {
    pub(super) fn from_days(days: i64) -> Self {
        let (year, month, day) = if days >= GREGORIAN_START {
            date_from_days(days)
        } else {
            julian_date_from_days(days)
        };
        Self {
            days,
            year,
            month,
            day,
        }
    }

    /// Returns the year to which the week belongs, and the week's number in it.
    pub(super) fn week(self) -> (i64, i64) {
        let year = if self.days >= first_week(self.year + 1) {
            self.year + 1
        } else {
            self.year
        };
        (year, (self.days - first_week(year)) / 7 + 1)
    }
}

/// Returns the days since 1970-01-01. A month or day beyond its range counts on.
pub(super) fn epoch_day(year: i64, month: i64, day: i64) -> i64 {
    let gregorian = days_from_date(year, month, day);
    if gregorian >= GREGORIAN_START {
        gregorian
    } else {
        days_from_julian_date(year, month, day)
    }
}

/// Returns 0 for Sunday, up to 6 for Saturday.
pub(super) fn weekday(days: i64) -> i64 {
    (days + 4).rem_euclid(7)
}

/// Returns the Sunday on which the first week of a year begins.
pub(super) fn first_week(year: i64) -> i64 {
    let first = epoch_day(year, 1, 1);
    first - weekday(first)
}
