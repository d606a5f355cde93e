//! Reads the fields of a pattern from a text.

use super::{parse_offset, pattern::Part, time, zone};
use crate::{
    Error,
    calendar::{MONTHS, WEEKDAYS},
};
use jiff::{
    civil::{Date, Time},
    tz::{Offset, TimeZone},
};

/// The fields that were found in a text.
#[derive(Clone, Debug, Default)]
pub(super) struct Fields {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    day_of_year: Option<i16>,
    hour: Option<i8>,
    hour_of_half: Option<i8>,
    afternoon: Option<bool>,
    minute: Option<i8>,
    second: Option<i8>,
    nanosecond: Option<i32>,
    pub(super) zone: Option<TimeZone>,
}

/// Reads the parts from the start of a text. Returns what follows, or `None` if they are not there.
pub(super) fn read_parts<'a>(
    parts: &[Part],
    text: &'a str,
    fields: &mut Fields,
) -> Option<&'a str> {
    let mut rest = text;
    for (index, part) in parts.iter().enumerate() {
        rest = match part {
            Part::Literal(literal) => strip(rest, literal)?,
            Part::Optional(parts) => {
                let mut found = fields.clone();
                match read_parts(parts, rest, &mut found) {
                    Some(remainder) => {
                        *fields = found;
                        remainder
                    }
                    None => rest,
                }
            }
            Part::Field(letter, count) => {
                let adjacent = matches!(parts.get(index + 1), Some(Part::Field(next, length))
                    if "uydDHhKkmsSnA".contains(*next) || ("ML".contains(*next) && *length < 3));
                field(*letter, *count, adjacent, rest, fields)?
            }
        };
    }
    Some(rest)
}

/// Letters match in either case, as ksqlDB reads dates.
fn strip<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    let found = text.get(..start.len())?;
    found
        .eq_ignore_ascii_case(start)
        .then(|| &text[start.len()..])
}

fn field<'a>(
    letter: char,
    count: usize,
    adjacent: bool,
    text: &'a str,
    fields: &mut Fields,
) -> Option<&'a str> {
    let named = |names: &[&str], short: bool| {
        let name = |name: &&str| {
            if short {
                name[..3].to_owned()
            } else {
                (*name).to_owned()
            }
        };
        names
            .iter()
            .map(name)
            .enumerate()
            .find_map(|(index, name)| Some((index, strip(text, &name)?)))
    };

    match letter {
        'M' | 'L' if count >= 3 => {
            let (month, rest) = named(&MONTHS, count == 3)?;
            fields.month = Some(i8::try_from(month + 1).ok()?);
            return Some(rest);
        }
        'e' if count <= 2 && text.starts_with(|first: char| first.is_ascii_digit()) => {}
        'E' | 'e' => return named(&WEEKDAYS, count <= 3).map(|(_, rest)| rest),
        'a' => {
            let (half, rest) = ["AM", "PM"]
                .iter()
                .enumerate()
                .find_map(|(n, half)| Some((n, strip(text, half)?)))?;
            fields.afternoon = Some(half == 1);
            return Some(rest);
        }
        'X' | 'x' | 'Z' | 'O' => {
            if let Some(rest) = strip(text, "Z")
                .or_else(|| strip(text, "GMT").filter(|rest| !rest.starts_with(['+', '-'])))
            {
                fields.zone = Some(TimeZone::UTC);
                return Some(rest);
            }
            let (seconds, rest) = parse_offset(strip(text, "GMT").unwrap_or(text))?;
            fields.zone = Some(TimeZone::fixed(Offset::from_seconds(seconds).ok()?));
            return Some(rest);
        }
        'V' | 'z' => {
            let belongs =
                |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '_' | '-' | '+' | ':');
            let end = text.find(|c| !belongs(c)).unwrap_or(text.len());
            fields.zone = Some(zone(&text[..end]).ok()?);
            return Some(&text[end..]);
        }
        _ => {}
    }

    let signed = matches!(letter, 'y' | 'u') && text.starts_with('-');
    let digits = &text[usize::from(signed)..];
    let max_length = match letter {
        'S' => count,
        _ if adjacent => count,
        'y' | 'u' if count == 2 => 2,
        _ if count == 1 || matches!(letter, 'y' | 'u') => 9,
        _ => count,
    };

    let length = digits
        .bytes()
        .take(max_length)
        .take_while(u8::is_ascii_digit)
        .count();
    if length < count {
        return None;
    }

    let number = digits[..length].parse::<i32>().ok()?;
    let rest = &digits[length..];
    let small = i8::try_from(number).ok();
    match letter {
        'y' | 'u' if count == 2 => fields.year = Some(i16::try_from(2000 + number).ok()?),
        'y' | 'u' => fields.year = Some(i16::try_from(if signed { -number } else { number }).ok()?),
        'M' | 'L' => fields.month = Some(small?),
        'd' => fields.day = Some(small?),
        'D' => fields.day_of_year = Some(i16::try_from(number).ok()?),
        'H' => fields.hour = Some(small?),
        'k' => fields.hour = Some(small.filter(|hour| (1..=24).contains(hour))? % 24),
        'K' => fields.hour_of_half = Some(small.filter(|hour| (0..12).contains(hour))?),
        'h' => fields.hour_of_half = Some(small.filter(|hour| (1..=12).contains(hour))? % 12),
        'm' => fields.minute = Some(small?),
        's' => fields.second = Some(small?),
        'S' => {
            let missing = u32::try_from(9_usize.saturating_sub(length)).ok()?;
            fields.nanosecond = Some(number.checked_mul(10_i32.pow(missing))?);
        }
        'n' => fields.nanosecond = Some(number),
        'A' => {
            let time = time(number.into());
            (fields.hour, fields.minute) = (Some(time.hour()), Some(time.minute()));
            (fields.second, fields.nanosecond) =
                (Some(time.second()), Some(time.subsec_nanosecond()));
        }
        'Q' | 'e' => {}
        _ => return None,
    }
    Some(rest)
}

impl Fields {
    pub(super) fn date(&self, text: &str) -> Result<Date, Error> {
        let invalid = |_| {
            Error::new(format!(
                "Text '{text}' could not be parsed: there is no such date"
            ))
        };
        let year = self.year.unwrap_or(1970);
        if let Some(day) = self.day_of_year {
            let first = Date::new(year, 1, 1).map_err(invalid)?;
            return first.with().day_of_year(day).build().map_err(invalid);
        }
        Date::new(year, self.month.unwrap_or(1), self.day.unwrap_or(1)).map_err(invalid)
    }

    pub(super) fn time(&self, text: &str) -> Result<Time, Error> {
        let half = if self.afternoon == Some(true) { 12 } else { 0 };
        let hour = self
            .hour
            .or(self.hour_of_half.map(|hour| hour + half))
            .unwrap_or(0);
        let minute = self.minute.unwrap_or(0);
        let second = self.second.unwrap_or(0);
        Time::new(hour, minute, second, self.nanosecond.unwrap_or(0)).map_err(|_| {
            Error::new(format!(
                "Text '{text}' could not be parsed: there is no such time"
            ))
        })
    }
}
