//! Writes the fields of a pattern.

use super::date::{Date, epoch_day, weekday};
use crate::calendar::{DAY_MS, MONTHS, WEEKDAYS};
use std::fmt::Write;

/// An instant, as clocks of one zone show it.
pub(super) struct LocalTime<'a> {
    date: Date,
    /// Since midnight.
    millis: i64,
    offset_seconds: i64,
    zone: &'a str,
}

impl<'a> LocalTime<'a> {
    pub(super) fn new(millis: i64, offset_seconds: i64, zone: &'a str) -> Self {
        let local = millis.saturating_add(offset_seconds * 1000);
        let date = Date::from_days(local.div_euclid(DAY_MS));
        Self {
            date,
            millis: local.rem_euclid(DAY_MS),
            offset_seconds,
            zone,
        }
    }

    pub(super) fn write(&self, letter: char, count: usize, text: &mut String) {
        let Date {
            days,
            year,
            month,
            day,
        } = self.date;
        let hour = self.millis / 3_600_000;
        let value = match letter {
            'G' => return text.push_str(if year > 0 { "AD" } else { "BC" }),
            'y' | 'Y' => {
                let year = if letter == 'Y' {
                    self.date.week().0
                } else {
                    year
                };
                let year_of_era = if year > 0 { year } else { 1 - year };
                if count == 2 {
                    year_of_era % 100
                } else {
                    year_of_era
                }
            }
            'M' | 'L' if count >= 3 => return text.push_str(name(&MONTHS, month - 1, count)),
            'M' | 'L' => month,
            'E' => return text.push_str(name(&WEEKDAYS, weekday(days), count)),
            'a' => return text.push_str(if hour < 12 { "AM" } else { "PM" }),
            'z' if count >= 4 && self.zone == "UTC" => {
                return text.push_str("Coordinated Universal Time");
            }
            'z' => return text.push_str(self.zone),
            'X' if self.offset_seconds == 0 => return text.push('Z'),
            'X' => return self.write_offset(count, text),
            'Z' => return self.write_offset(2, text),
            'd' => day,
            'u' => (weekday(days) + 6) % 7 + 1,
            'D' => days - epoch_day(year, 1, 1) + 1,
            'F' => (day - 1) / 7 + 1,
            'w' => self.date.week().1,
            'W' => (day - 1 + weekday(days - day + 1)) / 7 + 1,
            'H' => hour,
            'k' => (hour + 23) % 24 + 1,
            'K' => hour % 12,
            'h' => (hour + 11) % 12 + 1,
            'm' => self.millis / 60_000 % 60,
            's' => self.millis / 1000 % 60,
            _ => self.millis % 1000,
        };
        write!(text, "{value:0count$}").expect("writing to a string cannot fail");
    }

    /// Writes `+01`, `+0100` or `+01:00`, for a count of 1, 2 or 3.
    fn write_offset(&self, count: usize, text: &mut String) {
        let sign = if self.offset_seconds < 0 { '-' } else { '+' };
        let hours = self.offset_seconds.abs() / 3600;
        let minutes = self.offset_seconds.abs() / 60 % 60;
        let written = match count {
            1 => write!(text, "{sign}{hours:02}"),
            2 => write!(text, "{sign}{hours:02}{minutes:02}"),
            _ => write!(text, "{sign}{hours:02}:{minutes:02}"),
        };
        written.expect("writing to a string cannot fail");
    }
}

fn name<'a>(names: &[&'a str], index: i64, count: usize) -> &'a str {
    let name = names[usize::try_from(index).expect("months and weekdays count from 0")];
    if count >= 4 { name } else { &name[..3] }
}
