//! `to_char` for timestamps and intervals.
use super::{Item, MAX_NAME_LENGTH, fraction_digits, parse_template, unsupported};
use crate::{
    Interval, Result, Type, Value,
    data::calendar::{self, Date, HOUR, MINUTE, MONTHS, SECOND, WEEKDAYS},
    functions::{Call, adapter::Typed, date_part::date_field},
};

pub(super) fn to_char(
    call: &Call<'_>,
    source: Typed<'_>,
    template: &str,
) -> Result<Option<String>> {
    if calendar::is_infinite(source.value) || template.is_empty() {
        return Ok(None);
    }

    let fields = match source.value {
        Value::Interval(interval) => Fields::of_interval(*interval),
        _ => Fields::of_timestamp(call, source),
    };

    let mut out = String::new();
    for item in parse_template(template)? {
        let text = fields.number(&item).or_else(|| fields.word(&item));
        out += &text.ok_or_else(|| unsupported(&item))?;
    }
    Ok(Some(out))
}

/// The fields of a timestamp or an interval.
struct Fields {
    date: Date,
    /// Days since 1970. An interval has none, and so no weekday or week either.
    days: Option<i64>,
    /// Microseconds since midnight.
    time: i64,
    /// The offset of the time zone, in microseconds.
    offset: i64,
    abbreviation: String,
}

impl Fields {
    fn of_interval(interval: Interval) -> Self {
        let date = Date {
            year: (interval.months / 12).into(),
            month: (interval.months % 12).into(),
            day: interval.days.into(),
        };
        Self {
            date,
            days: None,
            time: interval.micros,
            offset: 0,
            abbreviation: String::new(),
        }
    }

    fn of_timestamp(call: &Call<'_>, timestamp: Typed<'_>) -> Self {
        let zone = call.zone_for(timestamp.kind);
        let instant = timestamp.value.as_int();
        let (days, time) = calendar::split(zone.to_local(instant));
        let abbreviation = match timestamp.kind {
            Type::TimestampTz => zone.abbreviation(instant),
            _ => String::new(),
        };

        Self {
            date: Date::from_days(days),
            days: Some(days),
            time,
            offset: zone.offset(instant),
            abbreviation,
        }
    }

    /// Writes a keyword that stands for a number. Returns `None` for any other item.
    fn number(&self, item: &Item<'_>) -> Option<String> {
        let field = |name| date_field(self.days?, name);
        let time = self.time;

        // A keyword with fewer than four letters asks for as many of the year's last digits.
        let year = |year: i64| match item.keyword.len() {
            length @ ..4 => (year % 10_i64.pow(length as u32), length),
            length => (year, length),
        };

        let (number, width) = match item.keyword {
            "YYYY" | "YYY" | "YY" | "Y" => year(field("year").map_or(self.date.year, i64::abs)),
            "IYYY" | "IYY" | "IY" | "I" => year(field("isoyear")?.abs()),
            "MM" => (self.date.month, 2),
            "DD" => (self.date.day, if self.date.day < 0 { 1 } else { 2 }),
            "HH24" => (time / HOUR, 2),
            "HH12" | "HH" => match time / HOUR % 12 {
                0 => (12, 2),
                hour => (hour, 2),
            },
            "MI" => (time / MINUTE % 60, 2),
            "SS" => (time / SECOND % 60, 2),
            "SSSS" | "SSSSS" => (time / SECOND, 1),
            "DDD" => (field("doy")?, 3),
            "IDDD" => (7 * (field("week")? - 1) + field("isodow")?, 3),
            "D" => (field("dow")? + 1, 1),
            "ID" => (field("isodow")?, 1),
            "W" => ((field("day")? + 6) / 7, 1),
            "WW" => ((field("doy")? + 6) / 7, 2),
            "IW" => (field("week")?, 2),
            "Q" => (field("quarter")?, 1),
            "CC" => (field("century")?, 2),
            "J" => (field("julian")?, 1),
            keyword => {
                let digits = fraction_digits(keyword)?;
                let fraction = time % SECOND / 10_i64.pow(6 - digits);
                return Some(format!("{fraction:0width$}", width = digits as usize));
            }
        };

        let suffix = if item.suffix.is_empty() {
            ""
        } else {
            ordinal_suffix(number)
        };
        let width = if item.is_padded {
            width + usize::from(number < 0)
        } else {
            0
        };
        Some(format!(
            "{number:0width$}{}",
            in_case_of(item.suffix, suffix)
        ))
    }

    /// Writes plain text, or a keyword that stands for a word or a time zone.
    fn word(&self, item: &Item<'_>) -> Option<String> {
        let by_half_day = |am, pm| if self.time / HOUR % 24 < 12 { am } else { pm };
        let by_era = |bc, ad| if self.date.year > 0 { ad } else { bc };
        let month = self.days.map(|_| MONTHS[self.date.month as usize - 1]);
        let day = self
            .days
            .map(|days| WEEKDAYS[calendar::weekday(days) as usize]);

        let word = match item.keyword {
            "" => return Some(item.text.to_owned()),
            "MONTH" => month?,
            "MON" => &month?[..3],
            "DAY" => day?,
            "DY" => &day?[..3],
            "AM" | "PM" => by_half_day("AM", "PM"),
            "A.M." | "P.M." => by_half_day("A.M.", "P.M."),
            "AD" | "BC" => by_era("BC", "AD"),
            "A.D." | "B.C." => by_era("B.C.", "A.D."),
            "TZ" => &self.abbreviation,
            "OF" => &calendar::format_offset(self.offset / MINUTE * MINUTE),
            "TZH" => &calendar::format_offset(self.offset)[..3],
            "TZM" => &calendar::format_time(self.offset)[3..5],
            _ => return None,
        };

        let width = if item.is_padded && matches!(item.keyword, "MONTH" | "DAY") {
            MAX_NAME_LENGTH
        } else {
            0
        };
        Some(format!("{:width$}", in_case_of(item.text, word)))
    }
}

fn ordinal_suffix(number: i64) -> &'static str {
    if (11..=13).contains(&(number.abs() % 100)) {
        return "th";
    }
    match number.abs() % 10 {
        1 => "st",
        2 => "nd",
        3 => "rd",
        _ => "th",
    }
}

/// Gives a word the case of the keyword that asked for it.
fn in_case_of(keyword: &str, word: &str) -> String {
    match (
        keyword.contains(char::is_uppercase),
        keyword.contains(char::is_lowercase),
    ) {
        (true, true) => word.to_owned(),
        (true, false) => word.to_ascii_uppercase(),
        (false, _) => word.to_ascii_lowercase(),
    }
}
