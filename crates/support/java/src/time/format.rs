//! Writes the fields of a pattern.

use super::{millis_of_day, pattern::Part};
use crate::{
    Error,
    calendar::{MONTHS, WEEKDAYS},
};
use jiff::{
    civil::DateTime,
    tz::{Offset, TimeZone},
};
use std::fmt::Write;

/// The time zone at the instant that is formatted.
pub(super) struct ZoneInfo<'a> {
    pub(super) offset: Offset,
    pub(super) zone: &'a TimeZone,
    pub(super) abbreviation: &'a str,
}

pub(super) fn write_parts(
    text: &mut String,
    parts: &[Part],
    local: DateTime,
    info: Option<&ZoneInfo<'_>>,
) -> Result<(), Error> {
    for part in parts {
        let (letter, count) = match part {
            Part::Literal(literal) => {
                text.push_str(literal);
                continue;
            }
            Part::Optional(parts) => {
                write_parts(text, parts, local, info)?;
                continue;
            }
            Part::Field(letter, count) => (*letter, *count),
        };

        let missing = || Error::new(format!("Unsupported field: {letter}"));
        let hour = i32::from(local.hour());
        let number = match letter {
            'y' | 'u' if count == 2 => i32::from(local.year()).rem_euclid(100),
            'y' | 'u' => i32::from(local.year()),
            'M' | 'L' if count >= 3 => {
                let name = MONTHS[usize::from(local.month().unsigned_abs()) - 1];
                text.push_str(shortened(name, count));
                continue;
            }
            'M' | 'L' => local.month().into(),
            'Q' => {
                let quarter = usize::from(local.month().unsigned_abs()).div_ceil(3);
                let _ = match count {
                    2 => write!(text, "0{quarter}"),
                    3 => write!(text, "Q{quarter}"),
                    4 => write!(
                        text,
                        "{} quarter",
                        ["1st", "2nd", "3rd", "4th"][quarter - 1]
                    ),
                    _ => write!(text, "{quarter}"),
                };
                continue;
            }
            'e' if count <= 2 => local.weekday().to_sunday_one_offset().into(),
            'd' => local.day().into(),
            'D' => local.date().day_of_year().into(),
            'E' | 'e' => {
                let name =
                    WEEKDAYS[usize::from(local.weekday().to_sunday_zero_offset().unsigned_abs())];
                text.push_str(shortened(name, count));
                continue;
            }
            'a' => {
                text.push_str(if hour < 12 { "AM" } else { "PM" });
                continue;
            }
            'H' => hour,
            'k' => (hour + 23) % 24 + 1,
            'K' => hour % 12,
            'h' => (hour + 11) % 12 + 1,
            'm' => local.minute().into(),
            's' => local.second().into(),
            'S' => {
                let digits = format!("{:09}", local.subsec_nanosecond());
                let _ = write!(text, "{digits:0<count$.count$}");
                continue;
            }
            'n' => local.subsec_nanosecond(),
            'A' => millis_of_day(local.time()),
            'N' => return Err(Error::new("Unsupported field: NanoOfDay")),
            'V' => {
                let zone = info.ok_or_else(missing)?.zone;
                let name = zone
                    .iana_name()
                    .map_or_else(|| offset_text(info, "XXX"), |name| Ok(name.to_owned()))?;
                text.push_str(&name);
                continue;
            }
            'z' => {
                text.push_str(info.ok_or_else(missing)?.abbreviation);
                continue;
            }
            _ => {
                let style = letter.to_string().repeat(count);
                text.push_str(&offset_text(info, &style)?);
                continue;
            }
        };
        let _ = write!(text, "{number:0count$}");
    }
    Ok(())
}

/// Returns the short, full or narrow form of a name, by the number of pattern letters.
fn shortened(name: &str, count: usize) -> &str {
    match count {
        ..=3 => &name[..3],
        5 => &name[..1],
        _ => name,
    }
}

fn offset_text(info: Option<&ZoneInfo<'_>>, style: &str) -> Result<String, Error> {
    let seconds = info
        .ok_or_else(|| Error::new(format!("Unsupported field: {style}")))?
        .offset
        .seconds();
    let hours = seconds.abs() / 3600;
    let minutes = seconds.abs() / 60 % 60;
    let sign = if seconds < 0 { '-' } else { '+' };
    Ok(match style {
        "X" | "XX" | "XXX" | "XXXX" | "XXXXX" | "ZZZZZ" if seconds == 0 => "Z".to_owned(),
        "X" | "x" if minutes == 0 => format!("{sign}{hours:02}"),
        "X" | "x" | "XX" | "xx" | "XXXX" | "xxxx" | "Z" | "ZZ" | "ZZZ" => {
            format!("{sign}{hours:02}{minutes:02}")
        }
        "O" | "OOOO" | "ZZZZ" if seconds == 0 => "GMT".to_owned(),
        "O" if minutes == 0 => format!("GMT{sign}{hours}"),
        "O" => format!("GMT{sign}{hours}:{minutes:02}"),
        "OOOO" | "ZZZZ" => format!("GMT{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}:{minutes:02}"),
    })
}
