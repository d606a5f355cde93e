//! Intervals: their units, their arithmetic and their output.
use super::{
    Zone,
    calendar::{self, DAY, Date, HOUR, MINUTE, SECOND, out_of_range},
};
use crate::Result;
use std::fmt;

/// A duration in three independent parts, because months and days vary in length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    /// The months, of which a year has 12.
    pub months: i32,
    /// The days.
    pub days: i32,
    /// The microseconds.
    pub micros: i64,
}

/// The spellings of each unit, of which the first is its name, and its months, days and
/// microseconds.
const UNITS: &[(&str, [i64; 3])] = &[
    ("hour hours h hr hrs", [0, 0, HOUR]),
    ("day days d", [0, 1, 0]),
    ("minute minutes m min mins", [0, 0, MINUTE]),
    ("second seconds s sec secs", [0, 0, SECOND]),
    ("month months mon mons", [1, 0, 0]),
    ("year years y yr yrs", [12, 0, 0]),
    ("week weeks w", [0, 7, 0]),
    ("millisecond milliseconds ms msec msecs", [0, 0, 1000]),
    ("microsecond microseconds us usec usecs", [0, 0, 1]),
    ("quarter qtr", [3, 0, 0]),
    ("decade decades dec decs", [120, 0, 0]),
    ("century centuries c cent", [1200, 0, 0]),
    ("millennium millennia mil mils", [12_000, 0, 0]),
];

/// Returns the name of a unit, and its months, days and microseconds.
pub fn unit(word: &str) -> Option<(&'static str, [i64; 3])> {
    let (names, length) = UNITS
        .iter()
        .find(|(names, _)| names.split(' ').any(|name| name.eq_ignore_ascii_case(word)))?;
    Some((names.split(' ').next()?, *length))
}

impl Interval {
    /// Returns one without months or days.
    pub fn from_micros(micros: i64) -> Self {
        Self {
            months: 0,
            days: 0,
            micros,
        }
    }

    /// Fails if a part is out of range.
    pub fn from_parts([months, days, micros]: [i128; 3]) -> Result<Self> {
        match (months.try_into(), days.try_into(), micros.try_into()) {
            (Ok(months), Ok(days), Ok(micros)) => Ok(Self {
                months,
                days,
                micros,
            }),
            _ => Err(out_of_range("interval")),
        }
    }

    /// Returns its months, days and microseconds.
    pub fn parts(self) -> [i128; 3] {
        [self.months.into(), self.days.into(), self.micros.into()]
    }

    /// The microseconds by which intervals are compared. A month counts as 30 days.
    pub fn span(self) -> i128 {
        let [months, days, micros] = self.parts();
        (months * 30 + days) * i128::from(DAY) + micros
    }

    /// Returns its length in microseconds, unless it has months. A day has 24 hours.
    pub fn fixed_micros(self) -> Option<i64> {
        i64::try_from(self.span()).ok().filter(|_| self.months == 0)
    }

    /// Adds part by part.
    pub fn plus(self, other: Self) -> Result<Self> {
        Self::from_parts([0, 1, 2].map(|part| self.parts()[part] + other.parts()[part]))
    }

    /// Changes the sign of each part.
    pub fn negated(self) -> Result<Self> {
        Self::from_parts(self.parts().map(|part| -part))
    }

    /// Multiplies or divides each part. Fractions of months and days move to the next smaller part.
    pub fn scaled(self, scale: &dyn Fn(f64) -> f64) -> Result<Self> {
        let round = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let months = scale(self.months.into());
        let days = scale(self.days.into());
        let more_days = round(months.fract() * 30.0);
        let seconds = round((days.fract() + more_days - more_days.trunc()) * 86_400.0);
        let micros = (scale(self.micros as f64) + seconds % 86_400.0 * 1e6).round_ties_even();
        if micros.is_nan() {
            return Err(out_of_range("interval"));
        }

        Self::from_parts(
            [
                months,
                days.trunc() + more_days.trunc() + (seconds / 86_400.0).trunc(),
                micros,
            ]
            .map(|part| part as i128),
        )
    }

    /// Adds it to a timestamp. Months and days keep the local time of day.
    pub fn add_to(self, mut instant: i64, zone: &Zone) -> Result<i64> {
        if matches!(instant, i64::MIN | i64::MAX) {
            return Ok(instant);
        }

        if self.months != 0 {
            let (days, time) = calendar::split(zone.to_local(instant));
            let Date { year, month, day } = Date::from_days(days);
            let month = month + i64::from(self.months);

            // January 31 plus one month is the last day of February.
            let days = calendar::month_start(year, month)
                + day.min(calendar::month_length(year, month))
                - 1;
            instant = zone.to_instant(calendar::timestamp(days, time)?);
        }

        if self.days != 0 {
            instant = zone.to_instant(calendar::timestamp(
                self.days.into(),
                zone.to_local(instant),
            )?);
        }
        calendar::timestamp(0, instant.saturating_add(self.micros))
    }

    /// Drops what is smaller than a unit of this length.
    pub fn truncated(self, length: [i64; 3]) -> Self {
        match length {
            [0, 0, micros] => Self {
                micros: self.micros - self.micros % micros,
                ..self
            },
            [0, ..] => Self { micros: 0, ..self },
            [months, ..] => Self {
                months: self.months - self.months % months as i32,
                days: 0,
                micros: 0,
            },
        }
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A positive part after a negative one shows its sign.
        let mut space = "";
        let mut plus = "";
        for (amount, unit) in [
            (self.months / 12, "year"),
            (self.months % 12, "mon"),
            (self.days, "day"),
        ] {
            if amount != 0 {
                let sign = if amount > 0 { plus } else { "" };
                let plural = if amount == 1 { "" } else { "s" };
                write!(formatter, "{space}{sign}{amount} {unit}{plural}")?;
                space = " ";
                plus = if amount < 0 { "+" } else { "" };
            }
        }

        if self.micros != 0 || space.is_empty() {
            write!(
                formatter,
                "{space}{}{}",
                if self.micros < 0 { "-" } else { plus },
                calendar::format_time(self.micros)
            )?;
        }
        Ok(())
    }
}
