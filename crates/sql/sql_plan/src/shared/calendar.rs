//! The Gregorian calendar, without a first or last year. Days count from 1970-01-01.

/// The calendar repeats after 400 years.
pub const CYCLE_DAYS: i64 = 146_097;
/// The days from 0000-03-01 to 1970-01-01. In a year that starts in March, the leap day is the
/// last.
const MARCH_EPOCH: i64 = 719_468;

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
        // Until the last step, years begin in March and everything counts from 0.
        let cycle = (days + MARCH_EPOCH).div_euclid(CYCLE_DAYS);
        let day_of_cycle = (days + MARCH_EPOCH).rem_euclid(CYCLE_DAYS);

        // There is a leap day every 4 years, but not every 100, but again every 400.
        let leap_days =
            day_of_cycle / 1460 - day_of_cycle / 36_524 + day_of_cycle / (CYCLE_DAYS - 1);
        let year = (day_of_cycle - leap_days) / 365;
        let day_of_year = day_of_cycle - (365 * year + year / 4 - year / 100);

        // From March on, the lengths of months repeat every 5 months, which have 153 days.
        let month = (5 * day_of_year + 2) / 153;
        let day = day_of_year - (153 * month + 2) / 5;

        let is_january_or_february = month >= 10;
        Self {
            year: cycle * 400 + year + i64::from(is_january_or_february),
            month: (month + 2) % 12 + 1,
            day: day + 1,
        }
    }

    /// Counts months from January of the year 0.
    pub fn month_number(self) -> i64 {
        self.year * 12 + self.month - 1
    }
}

/// The first day of a month. Months outside of 1 to 12 are in other years.
pub fn month_start(year: i64, month: i64) -> i64 {
    // As in `Date::from_days`, the year begins in March.
    let year = year + (month - 3).div_euclid(12);
    let month = (month - 3).rem_euclid(12);

    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    let day_of_year = (153 * month + 2) / 5;
    365 * year + leap_days + day_of_year - MARCH_EPOCH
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
