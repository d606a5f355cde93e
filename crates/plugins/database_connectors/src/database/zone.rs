//! Pure: the time zone in which a database writes times that have none (`db.timezone`).

use super::cell::{DAY, SECOND};
use jiff::{Timestamp, tz::TimeZone};

/// Weekdays and leap years, and with them the rules of a zone, repeat after 400 years.
const CYCLE: i64 = 146_097 * DAY;

/// All times are in microseconds since 1970. The greatest and the least are infinities.
#[derive(Clone, Debug)]
pub(crate) struct Zone(TimeZone);

impl Zone {
    pub(crate) fn new(zone: TimeZone) -> Self {
        Self(zone)
    }

    pub(crate) fn is_utc(&self) -> bool {
        self.0 == TimeZone::UTC
    }

    /// The instant at which the clock shows this; the first one if it does so twice.
    pub(crate) fn to_instant(&self, local: i64) -> Option<i64> {
        if self.is_utc() || matches!(local, i64::MIN | i64::MAX) {
            return Some(local);
        }
        let alike = within_range(local);
        let instant = self
            .0
            .to_ambiguous_timestamp(TimeZone::UTC.to_datetime(alike))
            .compatible()
            .ok()?;
        local.checked_add(instant.as_microsecond() - alike.as_microsecond())
    }

    /// What the clock shows at an instant.
    pub(crate) fn to_local(&self, instant: i64) -> i64 {
        if self.is_utc() || matches!(instant, i64::MIN | i64::MAX) {
            return instant;
        }
        instant
            .saturating_add(i64::from(self.0.to_offset(within_range(instant)).seconds()) * SECOND)
    }
}

/// Returns a time with the same offset that `jiff` can hold. Its range ends before the last day of
/// 9999, which is the usual "valid until".
fn within_range(micros: i64) -> Timestamp {
    let alike = if micros.unsigned_abs() < 10 * CYCLE.unsigned_abs() {
        micros
    } else {
        micros % CYCLE + micros.signum() * 9 * CYCLE
    };
    Timestamp::from_microsecond(alike).expect("4,000 years are within the range")
}
