//! ORC's dates and timestamps, which depend on the calendar and the zone of their writer.

use super::{Result, invalid};
use jiff::{Timestamp, civil, tz::TimeZone};

const DAY_SECONDS: i64 = 86_400;
/// 1582-10-15, the first day of the Gregorian calendar.
const REFORM_DAY: i64 = -141_427;
/// Days from 0000-03-01 of the Julian calendar to 1970-01-01.
const JULIAN_EPOCH: i64 = 719_470;
/// Before 1900, Java's `TimeZone` has no history.
const JAVA_HISTORY_SECONDS: i64 = -2_208_988_800;

#[derive(Clone, Copy)]
pub(super) struct Calendar {
    is_of_java: bool,
    /// Whether days before the reform count in the Julian calendar.
    is_hybrid: bool,
}

impl Calendar {
    /// Takes the two numbers of the footer. Java's writer, the number 0, is hybrid unless it says
    /// otherwise.
    pub(super) fn new(writer: u64, calendar: u64) -> Self {
        Self {
            is_of_java: writer == 0,
            is_hybrid: calendar == 1 || (writer, calendar) == (0, 0),
        }
    }

    /// Returns the day that has the writer's year, month and day in the Gregorian calendar.
    pub(super) fn day(self, day: i64) -> i64 {
        if !self.is_hybrid || !(i32::MIN.into()..REFORM_DAY).contains(&day) {
            return day;
        }
        let century = (day + JULIAN_EPOCH).div_euclid(36_525);
        day + 2 - century + century.div_euclid(4)
    }
}

/// The clock of a writer.
pub(super) struct Clock {
    zone: TimeZone,
    /// When it showed the start of 2015, from which its seconds count.
    epoch_seconds: i64,
    calendar: Calendar,
}

impl Clock {
    pub(super) fn new(zone: &str, calendar: Calendar) -> Result<Self> {
        let unknown = || invalid(&format!("was written in the unknown time zone {zone}"));
        let zone = if zone.is_empty() {
            TimeZone::UTC
        } else {
            java::time::zone(zone).map_err(|_| unknown())?
        };
        let epoch = zone
            .to_timestamp(civil::date(2015, 1, 1).into())
            .map_err(|_| unknown())?;
        Ok(Self {
            zone,
            epoch_seconds: epoch.as_second(),
            calendar,
        })
    }

    /// Returns what the clock showed, in nanoseconds since its 1970. The last three bits of
    /// `fraction` count its zeros.
    pub(super) fn nanos(&self, seconds: i64, fraction: i64) -> i128 {
        let zeros = (fraction & 7) as u32;
        let nanos = i128::from(fraction >> 3) * 10_i128.pow(if zeros == 0 { 0 } else { zeros + 1 });
        let seconds = seconds.saturating_add(self.epoch_seconds);
        // Writers round milliseconds towards 1970.
        let seconds = seconds - i64::from(seconds < 0 && nanos > 999_999);
        let local = seconds.saturating_add(self.offset_seconds(seconds));
        let day = i128::from(self.calendar.day(local.div_euclid(DAY_SECONDS)));
        (day * i128::from(DAY_SECONDS) + i128::from(local.rem_euclid(DAY_SECONDS))) * 1_000_000_000
            + nanos
    }

    fn offset_seconds(&self, seconds: i64) -> i64 {
        let at = |time| i64::from(self.zone.to_offset(time).seconds());
        if self.calendar.is_of_java && seconds < JAVA_HISTORY_SECONDS {
            // Java takes the latest standard time, which is the lower offset of winter and summer.
            return at(Timestamp::MAX).min(at(
                Timestamp::MAX - jiff::SignedDuration::from_hours(180 * 24)
            ));
        }
        at(Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX))
    }
}
