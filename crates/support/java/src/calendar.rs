//! Converts between days since 1970-01-01 and dates.
//!
//! The public functions use the proleptic Gregorian calendar, as `java.time` does. The year before
//! 1 is 0.
//!
//! Source: Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms". Years are counted from
//! March, so that a leap day is the last day of its year.

pub(crate) const DAY_MS: i64 = 86_400_000;

pub(crate) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

pub(crate) const WEEKDAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];

/// Days from 0000-03-01 to 1970-01-01.
const GREGORIAN_EPOCH: i64 = 719_468;
/// Days from 0000-03-01 of the Julian calendar to 1970-01-01.
const JULIAN_EPOCH: i64 = 719_470;

/// Returns the year, the month (1 to 12) and the day of the month, as `LocalDate.ofEpochDay` does.
#[inline]
pub fn date_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + GREGORIAN_EPOCH;
    // An era has 400 years.
    let era = days.div_euclid(146_097);
    let day = days.rem_euclid(146_097);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    from_march(era * 400 + year, day - (365 * year + year / 4 - year / 100))
}

/// Returns the days since 1970-01-01, as `LocalDate.toEpochDay` does. A month or day beyond its
/// range counts on: month 13 is January of the next year.
#[inline]
pub fn days_from_date(year: i64, month: i64, day: i64) -> i64 {
    let (year, day_of_year) = to_march(year, month, day);
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    365 * year + leap_days + day_of_year - GREGORIAN_EPOCH
}

/// Like [`date_from_days`], in the Julian calendar.
pub(crate) fn julian_date_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + JULIAN_EPOCH;
    // An era has four years.
    let era = days.div_euclid(1_461);
    let day = days.rem_euclid(1_461);
    let year = (day - day / 1_460) / 365;
    from_march(era * 4 + year, day - 365 * year)
}

/// Like [`days_from_date`], in the Julian calendar.
pub(crate) fn days_from_julian_date(year: i64, month: i64, day: i64) -> i64 {
    let (year, day_of_year) = to_march(year, month, day);
    365 * year + year.div_euclid(4) + day_of_year - JULIAN_EPOCH
}

/// Returns the date that is `days` after 1 March of `year`.
fn from_march(year: i64, days: i64) -> (i64, i64, i64) {
    let months = (5 * days + 2) / 153;
    let day = days - (153 * months + 2) / 5 + 1;
    if months < 10 {
        (year, months + 3, day)
    } else {
        (year + 1, months - 9, day)
    }
}

/// Returns the year of the previous 1 March, and the days since then.
fn to_march(year: i64, month: i64, day: i64) -> (i64, i64) {
    let months = month - 3;
    (
        year + months.div_euclid(12),
        (153 * months.rem_euclid(12) + 2) / 5 + day - 1,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conversions_are_inverse() {
        for days in (-800_000..800_000).step_by(7) {
            let (year, month, day) = date_from_days(days);
            assert_eq!(days_from_date(year, month, day), days);
            let (year, month, day) = julian_date_from_days(days);
            assert_eq!(days_from_julian_date(year, month, day), days);
        }
    }
}
