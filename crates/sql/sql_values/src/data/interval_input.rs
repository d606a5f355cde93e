//! Reads intervals, in PostgreSQL's form and in that of ISO 8601.
use super::{Interval, calendar::DAY, interval::unit};
use crate::{Result, error::error};

impl Interval {
    /// Reads PostgreSQL's form, or that of ISO 8601. A last number without a unit has
    /// `default_unit`.
    pub fn parse(text: &str, default_unit: &str) -> Result<Self> {
        let parts = match text.strip_prefix('P') {
            Some(rest) => iso_parts(rest),
            None => verbose_parts(&text.to_ascii_lowercase(), default_unit),
        };
        let parts = parts.ok_or_else(|| {
            error!(
                INVALID_DATETIME_FORMAT,
                "invalid input syntax for type interval: \"{text}\""
            )
        })?;
        Self::from_parts(parts).map_err(|_| {
            error!(
                INTERVAL_FIELD_OVERFLOW,
                "interval field value out of range: \"{text}\""
            )
        })
    }
}

/// The amounts that have been read. No unit may occur twice.
#[derive(Default)]
struct Sum {
    /// Months, days and microseconds.
    parts: [i128; 3],
    units: Vec<&'static str>,
}

impl Sum {
    /// Adds an amount such as `1.5` of the unit `word`. Returns `None` for invalid syntax.
    fn add(&mut self, amount: &str, word: &str) -> Option<()> {
        let (name, length) =
            unit(word).filter(|(name, _)| *name != "quarter" && !self.units.contains(name))?;
        self.units.push(name);

        // The whole part is kept apart from the fraction, so that it stays exact.
        let sign = amount.parse::<f64>().ok()?.signum();
        let (whole, fraction) = amount.split_once('.').unwrap_or((amount, ""));
        let whole: i64 = if matches!(whole, "" | "-" | "+") {
            0
        } else {
            whole.parse().ok()?
        };
        let fraction = sign * format!("0.{fraction}").parse::<f64>().ok()?;

        // A fraction of a month becomes days, but a fraction of a year only whole months.
        let [unit_months, unit_days, unit_micros] = match name {
            "month" => [0.0, 30.0, 0.0],
            _ => length.map(|part| part as f64),
        };
        let days = fraction * unit_days;
        let micros = days.fract() * DAY as f64 + fraction * unit_micros;
        let rest = [fraction * unit_months, days.trunc(), micros];

        for (index, part) in self.parts.iter_mut().enumerate() {
            *part += i128::from(whole) * i128::from(length[index])
                + rest[index].round_ties_even() as i128;
        }
        Some(())
    }

    /// Adds fields such as `-1:30`. The sign counts for all, and those after the first are below
    /// `limit`.
    fn add_fields(&mut self, text: &str, units: &[&str], limit: f64) -> Option<()> {
        let sign = if text.starts_with('-') { "-" } else { "" };
        for (index, field) in text
            .trim_start_matches(['-', '+'])
            .split([':', '-'])
            .enumerate()
        {
            field
                .parse::<f64>()
                .ok()
                .filter(|number| index == 0 || *number < limit)?;
            self.add(&[sign, field].concat(), units.get(index)?)?;
        }
        Some(())
    }
}

/// Removes the longest prefix of such characters, and returns it. Spaces and commas after it are
/// skipped.
pub(super) fn take<'a>(text: &mut &'a str, belongs: fn(char) -> bool) -> &'a str {
    let (prefix, rest) = text.split_at(text.find(|next| !belongs(next)).unwrap_or(text.len()));
    *text = rest.trim_start_matches([' ', ',', '\t', '\n']);
    prefix
}

/// Reads a text such as `1 year 2 days 03:04:05 ago`.
fn verbose_parts(text: &str, default_unit: &str) -> Option<[i128; 3]> {
    let text = text.trim_start_matches(['@', ' ']).trim();
    let (mut rest, sign) = text
        .strip_suffix("ago")
        .map_or((text, 1), |rest| (rest, -1));
    let mut sum = Sum::default();
    loop {
        let sign_text = take(&mut rest, |next| matches!(next, '+' | '-'));
        let digits = take(&mut rest, |next| {
            matches!(next, '0'..='9' | '.' | ':' | '-')
        });
        let amount = [sign_text, digits].concat();

        match digits.matches(':').count() {
            1 if digits.contains('.') => sum.add_fields(&amount, &["m", "s"], 60.0),
            1.. => sum.add_fields(&amount, &["h", "m", "s"], 60.0),
            0 if digits.contains('-') => sum.add_fields(&amount, &["y", "mon"], 12.0),
            0 => match take(&mut rest, char::is_alphabetic) {
                "" if rest.is_empty() => sum.add(&amount, default_unit),
                "" if rest.contains(':') => sum.add(&amount, "day"),
                word => sum.add(&amount, word),
            },
        }?;

        if rest.is_empty() {
            return Some(sum.parts.map(|part| part * sign));
        }
    }
}

/// Reads what follows the `P` of a text such as `P1Y2DT3H`.
fn iso_parts(text: &str) -> Option<[i128; 3]> {
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let mut sum = Sum::default();
    for (mut rest, meaning_of_m) in [(date, "month"), (time, "minute")] {
        while !rest.is_empty() {
            let amount = take(&mut rest, |next| matches!(next, '0'..='9' | '.' | '-'));
            let word = take(&mut rest, char::is_uppercase);
            sum.add(amount, if word == "M" { meaning_of_m } else { word })?;
        }
    }
    (!text.is_empty()).then_some(sum.parts)
}
