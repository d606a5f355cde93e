//! `to_timestamp` and `to_date`, which read a text with a template.
use super::{Item, MAX_NAME_LENGTH, fraction_digits, parse_template, unsupported};
use crate::{
    Error, Result, Type, Value, Zone,
    data::calendar::{self, Date, HOUR, MINUTE, MONTHS, SECOND, WEEKDAYS},
    error::{error, fail},
    functions::Call,
};

/// Maximum length of a number whose width the template does not fix.
const MAX_DIGITS: usize = 9;

pub(super) fn parse(call: &Call<'_>, text: &str, template: &str) -> Result<Value> {
    let items = parse_template(template)?;
    refuse_second_month(&items)?;

    let mut reader = Reader::new(text);
    for (index, item) in items.iter().enumerate() {
        // If the text ends early, the remaining fields keep their defaults.
        if reader.rest.is_empty() {
            break;
        }

        let next = items.get(index + 1);
        reader.check_width(item, next)?;
        reader.item(item, next)?;
    }

    let hours = reader.hour_of_day()?;
    let days = calendar::to_days(reader.date)?;
    if call.result_kind() == Type::Date {
        return calendar::date(days);
    }

    let local = calendar::timestamp(days, hours * HOUR + reader.micros)?;
    let instant = match reader.offset {
        Some((sign, micros)) => Zone::fixed(sign * micros)?.to_instant(local),
        None => call.zone().to_instant(local),
    };
    Ok(Value::Timestamp(instant))
}

/// In the patterns of Java and Flink, `mm` are the minutes. Here they would replace the month.
fn refuse_second_month(items: &[Item<'_>]) -> Result<()> {
    let is_month = |item: &&Item<'_>| matches!(item.keyword, "MM" | "MON" | "MONTH");
    let Some(second) = items
        .iter()
        .filter(is_month)
        .skip(1)
        .find(|it| it.keyword == "MM")
    else {
        return Ok(());
    };

    let text = second.text;
    let error = error!(
        INVALID_DATETIME_FORMAT,
        "the template has the month twice, the second time as \"{text}\""
    );
    Err(error.with_hint("Write minutes as MI, as in 'YYYY-MM-DD HH24:MI:SS'."))
}

/// How the hours in the text are counted.
#[derive(PartialEq)]
enum Clock {
    TwentyFourHours,
    Am,
    Pm,
}

/// The input that is left, and the fields that have been read.
struct Reader<'a> {
    rest: &'a str,
    date: Date,
    hours: i64,
    /// The time since the full hour.
    micros: i64,
    clock: Clock,
    /// The sign of the time zone's offset, and its magnitude in microseconds.
    offset: Option<(i64, i64)>,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            rest: text,
            date: Date {
                year: 0,
                month: 1,
                day: 1,
            },
            hours: 0,
            micros: 0,
            clock: Clock::TwentyFourHours,
            offset: None,
        }
    }

    fn hour_of_day(&self) -> Result<i64> {
        let hours = self.hours;
        match self.clock {
            Clock::TwentyFourHours => Ok(hours),
            _ if !(1..=12).contains(&hours) => fail!(
                INVALID_DATETIME_FORMAT,
                "hour \"{hours}\" is invalid for the 12-hour clock"
            ),
            Clock::Am => Ok(hours % 12),
            Clock::Pm => Ok(hours % 12 + 12),
        }
    }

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

    /// Reads the part of the text that belongs to one item of the template.
    fn item(&mut self, item: &Item<'_>, next: Option<&Item<'_>>) -> Result<()> {
        if !item.keyword.is_empty() {
            self.rest = self.rest.trim_start();
        }

        // A number directly before another keyword has a fixed width.
        let is_fixed = next.is_some_and(|next| !next.keyword.is_empty());
        let width = |digits: usize| if is_fixed { digits } else { MAX_DIGITS };

        match item.keyword {
            "" => {
                // Plain text need not match. But a separator never skips a letter or a digit.
                for wanted in item.text.chars() {
                    let is_skipped =
                        |next: char| wanted.is_alphanumeric() || !next.is_alphanumeric();
                    self.rest = self.rest.strip_prefix(is_skipped).unwrap_or(self.rest);
                }
            }
            "YYYY" => self.date.year = self.number(width(4), i64::MAX)?,
            "YY" => self.date.year = calendar::full_year(self.number(width(2), i64::MAX)?),
            "MM" => self.date.month = self.number(width(2), 12)?.max(1),
            "DD" => self.date.day = self.number(width(2), 31)?.max(1),
            "MONTH" => self.date.month = self.word(&MONTHS, MAX_NAME_LENGTH)? + 1,
            "MON" => self.date.month = self.word(&MONTHS, 3)? + 1,
            "DAY" => _ = self.word(&WEEKDAYS, MAX_NAME_LENGTH)?,
            "DY" => _ = self.word(&WEEKDAYS, 3)?,
            "HH24" => self.hours = self.number(width(2), 23)?,
            "HH12" | "HH" => {
                self.hours = self.number(width(2), 99)?;
                if self.clock == Clock::TwentyFourHours {
                    self.clock = Clock::Am;
                }
            }
            "AM" | "PM" => {
                let is_am = self.word(&["AM", "PM"], 2)? == 0;
                self.clock = if is_am { Clock::Am } else { Clock::Pm };
            }
            "MI" => self.micros += self.number(width(2), 59)? * MINUTE,
            "SS" => self.micros += self.number(width(2), 59)? * SECOND,
            "TZH" => {
                let is_negative = self.word(&["-", "+"], 1)? == 0;
                let sign = if is_negative { -1 } else { 1 };
                self.offset = Some((sign, self.number(2, 15)? * HOUR));
            }
            "TZM" => {
                let (sign, hours) = self.offset.unwrap_or((1, 0));
                self.offset = Some((sign, hours + self.number(2, 59)? * MINUTE));
            }
            keyword => {
                let digits = fraction_digits(keyword).ok_or_else(|| unsupported(item))?;
                let before = self.rest.len();
                let fraction = self.number(width(digits as usize), 10_i64.pow(digits) - 1)?;
                let digits_read = (before - self.rest.len()) as u32;
                self.micros += fraction * SECOND / 10_i64.pow(digits_read);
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

    /// Reads one of the words, cut to `max_length`, and returns its index.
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
