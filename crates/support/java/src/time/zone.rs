//! Time zones by their Java ids.

use crate::Error;
use jiff::tz::{Offset, TimeZone};

/// Zones by the short names that Java reads.
const SHORT_ZONES: [(&str, &str); 14] = [
    ("PST", "America/Los_Angeles"),
    ("PDT", "America/Los_Angeles"),
    ("MST", "America/Denver"),
    ("MDT", "America/Denver"),
    ("CST", "America/Chicago"),
    ("CDT", "America/Chicago"),
    ("EST", "America/New_York"),
    ("EDT", "America/New_York"),
    ("CET", "Europe/Paris"),
    ("CEST", "Europe/Paris"),
    ("BST", "Europe/London"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
    ("GMT", "UTC"),
];

/// Returns a zone by its id, such as `Europe/Paris`, `UTC`, `+08:00` or `GMT+8`.
pub fn zone(name: &str) -> Result<TimeZone, Error> {
    if matches!(name, "Z" | "UTC" | "GMT" | "UT") {
        return Ok(TimeZone::UTC);
    }
    let offset = ["UTC", "GMT", "UT", ""]
        .iter()
        .find_map(|prefix| name.strip_prefix(prefix).and_then(parse_offset));
    if let Some((seconds, "")) = offset {
        return Offset::from_seconds(seconds)
            .map(TimeZone::fixed)
            .map_err(|error| Error::new(error.to_string()));
    }

    let known = SHORT_ZONES
        .iter()
        .find(|(short, _)| *short == name)
        .map_or(name, |(_, zone)| zone);
    TimeZone::get(known).map_err(|_| Error::new(format!("Unknown time-zone ID: {name}")))
}

/// Parses `+01`, `+0100`, `+01:00` or `+01:00:00` at the start of a text. Returns the seconds and
/// the rest of the text.
pub fn parse_offset(text: &str) -> Option<(i32, &str)> {
    let sign = match text.as_bytes().first()? {
        b'+' => 1,
        b'-' => -1,
        _ => return None,
    };
    let mut rest = &text[1..];
    let mut seconds = 0;

    for (index, unit) in [3600, 60, 1].into_iter().enumerate() {
        let part = if index == 0 {
            rest
        } else {
            rest.strip_prefix(':').unwrap_or(rest)
        };
        let digits = part.bytes().take(2).take_while(u8::is_ascii_digit).count();
        if digits != 2 {
            // `+8` has one digit, but only for the hours.
            if index != 0 || digits == 0 {
                break;
            }
        }
        seconds += part[..digits].parse::<i32>().ok()? * unit;
        rest = &part[digits..];
    }
    (rest.len() + 1 < text.len()).then_some((sign * seconds, rest))
}
