//! Writes and reads dates and times with templates such as `YYYY-MM-DD`.
use super::{Body::Strict, Call, Entries, date_part::date_field};
use crate::{
    Error, Result, Type, Value, Zone,
    data::calendar::{self, Date, HOUR, MINUTE, MONTHS, SECOND, WEEKDAYS},
    error::{error, fail},
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "to_char(T, text) text for timestamp timestamptz interval",
        Strict(write),
    ),
    (
        "to_timestamp(text, text) timestamptz; to_date(text, text) date",
        Strict(read),
    ),
];

const MAX_TEMPLATE_BYTES: usize = 10_000;

/// All of PostgreSQL's keywords, so that none is taken for plain text. Each comes before its prefixes.
const KEYWORDS: &str = "YYYY Y,YYY YYY YY Y MM MI MONTH MON MS DDD DD DAY DY D HH24 HH12 HH SSSSS SSSS SS US FF1 FF2 \
    FF3 FF4 FF5 FF6 FX AM PM A.M. P.M. AD BC A.D. B.C. IYYY IYY IY IDDD ID IW I WW W CC J Q RM TZH TZM TZ OF";

#[derive(Default)]
struct Item<'a> {
    /// Empty for plain text.
    keyword: &'static str,
    /// The keyword as it was written, or the plain text.
    text: &'a str,
    is_padded: bool,
    /// `TH` or `th`, which asks for an ordinal number.
    suffix: &'a str,
}

fn items(mut rest: &str) -> Result<Vec<Item<'_>>> {
    if rest.len() > MAX_TEMPLATE_BYTES || rest.contains('\\') {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "a template with a backslash or more than {MAX_TEMPLATE_BYTES} bytes is not supported"
        );
    }

    let mut items = Vec::new();
    while !rest.is_empty() {
        let mut item = Item {
            is_padded: !matches!(rest.get(..2), Some("FM" | "fm" | "TM" | "tm")),
            ..Item::default()
        };
        rest = &rest[if item.is_padded { 0 } else { 2 }..];

        let is_next = |keyword: &&str| {
            rest.get(..keyword.len()).is_some_and(|text| {
                text.eq_ignore_ascii_case(keyword)
                    && (text == *keyword
                        || !text.contains(char::is_uppercase)
                        || matches!(text, "Month" | "Mon" | "Day" | "Dy"))
            })
        };

        if let Some(keyword) = KEYWORDS.split(' ').find(is_next) {
            (item.keyword, (item.text, rest)) = (keyword, rest.split_at(keyword.len()));
            (item.suffix, rest) = rest.split_at(if matches!(rest.get(..2), Some("TH" | "th")) {
                2
            } else {
                0
            });
        } else if let Some(quoted) = rest.strip_prefix('"') {
            (item.text, rest) = quoted.split_once('"').unwrap_or((quoted, ""));
        } else {
            (item.text, rest) = rest.split_at(rest.ceil_char_boundary(1));
        }
        items.push(item);
    }
    Ok(items)
}

fn unsupported(item: &Item<'_>) -> Error {
    error!(
        FEATURE_NOT_SUPPORTED,
        "the template pattern \"{}\" is not supported here", item.text
    )
}

/// The fields of a timestamp or of an interval, which has no `days` since 1970.
struct Moment {
    date: Date,
    days: Option<i64>,
    time: i64,
    offset: i64,
    abbreviation: String,
}

fn write(call: &Call<'_>) -> Result<Value> {
    let moment = match &call[0] {
        value if calendar::is_infinite(value) || call.text(1).is_empty() => return Ok(Value::Null),
        Value::Interval(interval) => {
            let date = Date {
                year: (interval.months / 12).into(),
                month: (interval.months % 12).into(),
                day: interval.days.into(),
            };
            Moment {
                date,
                days: None,
                time: interval.micros,
                offset: 0,
                abbreviation: String::new(),
            }
        }
        value => {
            let zone = call.zone_of(0);
            let instant = value.as_int();
            let (days, time) = calendar::split(zone.to_local(instant));
            let abbreviation = if call.kind(0) == Type::TimestampTz {
                zone.abbreviation(instant)
            } else {
                String::new()
            };
            Moment {
                date: Date::from_days(days),
                days: Some(days),
                time,
                offset: zone.offset(instant),
                abbreviation,
            }
        }
    };

    let mut out = String::new();
    for item in items(call.text(1))? {
        out += &moment
            .number(&item)
            .or_else(|| moment.word(&item))
            .ok_or_else(|| unsupported(&item))?;
    }
    Ok(out.into())
}

/// The number of digits of a keyword for a fraction of a second.
fn fraction_digits(keyword: &str) -> Option<u32> {
    match keyword {
        "MS" => Some(3),
        "US" => Some(6),
        _ => keyword.strip_prefix("FF")?.parse().ok(),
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

impl Moment {
    fn number(&self, item: &Item<'_>) -> Option<String> {
        let field = |name| date_field(self.days?, name);
        let time = self.time;
        let length = item.keyword.len();
        let year = |year: i64| {
            (
                if length < 4 {
                    year % 10_i64.pow(length as u32)
                } else {
                    year
                },
                length,
            )
        };

        let (number, width) = match item.keyword {
            "YYYY" | "YYY" | "YY" | "Y" => year(field("year").map_or(self.date.year, i64::abs)),
            "IYYY" | "IYY" | "IY" | "I" => year(field("isoyear")?.abs()),
            "MM" => (self.date.month, 2),
            "DD" => (self.date.day, if self.date.day < 0 { 1 } else { 2 }),
            "HH24" => (time / HOUR, 2),
            "HH12" | "HH" => (
                if time / HOUR % 12 == 0 {
                    12
                } else {
                    time / HOUR % 12
                },
                2,
            ),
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
                return fraction_digits(keyword).map(|digits| {
                    format!(
                        "{:01$}",
                        time % SECOND / 10_i64.pow(6 - digits),
                        digits as usize
                    )
                });
            }
        };

        let suffix = match (number.abs() / 10 % 10, number.abs() % 10) {
            _ if item.suffix.is_empty() => "",
            (1, _) | (_, 0 | 4..) => "th",
            (_, last) => ["st", "nd", "rd"][last as usize - 1],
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

    fn word(&self, item: &Item<'_>) -> Option<String> {
        let is_pm = usize::from(self.time / HOUR % 24 >= 12);
        let is_ad = usize::from(self.date.year > 0);
        let (month, day) = self
            .days
            .map(|days| {
                (
                    MONTHS[self.date.month as usize - 1],
                    WEEKDAYS[calendar::weekday(days) as usize],
                )
            })
            .unzip();

        let word = match item.keyword {
            "" => return Some(item.text.to_owned()),
            "MONTH" => month?,
            "MON" => &month?[..3],
            "DAY" => day?,
            "DY" => &day?[..3],
            "AM" | "PM" => ["AM", "PM"][is_pm],
            "A.M." | "P.M." => ["A.M.", "P.M."][is_pm],
            "AD" | "BC" => ["BC", "AD"][is_ad],
            "A.D." | "B.C." => ["B.C.", "A.D."][is_ad],
            "TZ" => &self.abbreviation,
            "OF" => &calendar::format_offset(self.offset / MINUTE * MINUTE),
            "TZH" => &calendar::format_offset(self.offset)[..3],
            "TZM" => &calendar::format_time(self.offset)[3..5],
            _ => return None,
        };

        let width = if item.is_padded && matches!(item.keyword, "MONTH" | "DAY") {
            9
        } else {
            0
        };
        Some(format!("{:width$}", in_case_of(item.text, word)))
    }
}

/// The input that is left, and the fields that have been read.
struct Reader<'a> {
    rest: &'a str,
    date: Date,
    hours: i64,
    micros: i64,
    is_pm: Option<bool>,
    offset: Option<(i64, i64)>,
}

fn read(call: &Call<'_>) -> Result<Value> {
    let mut reader = Reader {
        rest: call.text(0),
        date: Date {
            year: 0,
            month: 1,
            day: 1,
        },
        hours: 0,
        micros: 0,
        is_pm: None,
        offset: None,
    };

    let items = items(call.text(1))?;
    for (index, item) in items.iter().enumerate() {
        if !reader.rest.is_empty() {
            reader.check_width(item, items.get(index + 1))?;
            reader.item(
                item,
                items
                    .get(index + 1)
                    .is_some_and(|next| !next.keyword.is_empty()),
            )?;
        }
    }

    let Reader {
        date,
        hours,
        micros,
        is_pm,
        offset,
        ..
    } = reader;

    if is_pm.is_some() && !(1..=12).contains(&hours) {
        fail!(
            INVALID_DATETIME_FORMAT,
            "hour \"{hours}\" is invalid for the 12-hour clock"
        );
    }

    if call.expr.kind == Type::Date {
        return calendar::date(date.to_days()?);
    }
    let local = calendar::timestamp(
        date.to_days()?,
        is_pm.map_or(hours, |is_pm| hours % 12 + 12 * i64::from(is_pm)) * HOUR + micros,
    )?;
    let zone = offset
        .map(|(sign, micros)| Zone::fixed(sign * micros))
        .transpose()?;
    Ok(Value::Timestamp(
        zone.as_ref().unwrap_or(call.zone()).to_instant(local),
    ))
}

impl Reader<'_> {
    /// A number directly before another one needs all its digits.
    fn check_width(&self, item: &Item<'_>, next: Option<&Item<'_>>) -> Result<()> {
        let width = |item: &Item<'_>| match item.keyword {
            "YYYY" => 4,
            "YY" | "MM" | "DD" | "HH24" | "HH12" | "HH" | "MI" | "SS" => 2,
            _ => 0,
        };
        let is_fixed =
            item.is_padded && item.suffix.is_empty() && next.is_some_and(|next| width(next) > 0);
        let digits = self
            .rest
            .trim_start()
            .bytes()
            .take(4)
            .take_while(u8::is_ascii_digit)
            .count();

        if is_fixed && digits < width(item) {
            Err(self.mismatch())
        } else {
            Ok(())
        }
    }

    /// A number directly before another keyword has a fixed width.
    fn item(&mut self, item: &Item<'_>, is_fixed: bool) -> Result<()> {
        self.rest = if item.keyword.is_empty() {
            self.rest
        } else {
            self.rest.trim_start()
        };

        let width = |digits: usize| if is_fixed { digits } else { 9 };
        match item.keyword {
            "" => {
                for wanted in item.text.chars() {
                    let is_skipped =
                        |next: char| wanted.is_alphanumeric() || !next.is_alphanumeric();
                    self.rest = self.rest.strip_prefix(is_skipped).unwrap_or(self.rest);
                }
            }
            "YYYY" => self.date.year = self.number(width(4), i64::MAX)?,
            "YY" => {
                self.date.year = self.number(width(2), i64::MAX).map(|year| {
                    if year < 100 {
                        (year + 30) % 100 + 1970
                    } else {
                        year
                    }
                })?;
            }
            "MM" => self.date.month = self.number(width(2), 12)?.max(1),
            "DD" => self.date.day = self.number(width(2), 31)?.max(1),
            "MONTH" => self.date.month = self.word(&MONTHS, 9)? + 1,
            "MON" => self.date.month = self.word(&MONTHS, 3)? + 1,
            "DAY" => _ = self.word(&WEEKDAYS, 9)?,
            "DY" => _ = self.word(&WEEKDAYS, 3)?,
            "HH24" => self.hours = self.number(width(2), 23)?,
            "HH12" | "HH" => {
                (self.hours, self.is_pm) = (self.number(width(2), 99)?, self.is_pm.or(Some(false)));
            }
            "AM" | "PM" => self.is_pm = Some(self.word(&["AM", "PM"], 2)? == 1),
            "MI" => self.micros += self.number(width(2), 59)? * MINUTE,
            "SS" => self.micros += self.number(width(2), 59)? * SECOND,
            "TZH" => {
                self.offset = Some((
                    2 * self.word(&["-", "+"], 1)? - 1,
                    self.number(2, 15)? * HOUR,
                ))
            }
            "TZM" => {
                let (sign, hours) = self.offset.unwrap_or((1, 0));
                self.offset = Some((sign, hours + self.number(2, 59)? * MINUTE));
            }
            keyword => {
                let digits = fraction_digits(keyword).ok_or_else(|| unsupported(item))?;
                let before = self.rest.len();
                self.micros += self.number(width(digits as usize), 10_i64.pow(digits) - 1)?
                    * SECOND
                    / 10_i64.pow((before - self.rest.len()) as u32);
            }
        }

        self.rest = self.rest.get(item.suffix.len()..).unwrap_or("");
        Ok(())
    }

    fn number(&mut self, max_digits: usize, maximum: i64) -> Result<i64> {
        let (digits, rest) = self.rest.split_at(
            self.rest
                .bytes()
                .take(max_digits)
                .take_while(u8::is_ascii_digit)
                .count(),
        );

        let number = digits.parse().map_err(|_| self.mismatch())?;
        self.rest = rest;
        if number > maximum {
            Err(calendar::out_of_range(&format!(
                "date/time field value {number}"
            )))
        } else {
            Ok(number)
        }
    }

    fn word(&mut self, words: &[&str], max_length: usize) -> Result<i64> {
        for (word, index) in words.iter().zip(0..) {
            if let Some((start, rest)) = self.rest.split_at_checked(word.len().min(max_length))
                && start.eq_ignore_ascii_case(&word[..start.len()])
            {
                self.rest = rest;
                return Ok(index);
            }
        }
        Err(self.mismatch())
    }

    fn mismatch(&self) -> Error {
        error!(
            INVALID_DATETIME_FORMAT,
            "\"{}\" does not match the template", self.rest
        )
    }
}
