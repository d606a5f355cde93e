//! Tables of settings, and the text forms of their values.
//!
//! Each struct of settings has a table in its module. A row names a key and the code that reads it,
//! so the [`keys`] of a table are exactly the settings that are obeyed.
use super::Error;
use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

/// A row of a table: a key, and how its value is written to a `C`.
#[derive(Debug)]
pub struct Setting<C> {
    /// The key in Kafka's Java clients, if they have it.
    pub key: &'static str,
    /// Other keys for the same setting: librdkafka's, and old ones.
    pub also: &'static [&'static str],
    read: Read<C>,
    secret: bool,
}

/// Parses a value into a field. The error says what was expected.
pub type Read<C> = fn(&mut C, Value<'_>) -> Result<(), String>;

/// Declares a setting with its other names.
pub const fn setting<C>(
    key: &'static str,
    also: &'static [&'static str],
    read: Read<C>,
) -> Setting<C> {
    Setting {
        key,
        also,
        read,
        secret: false,
    }
}

/// Declares a setting whose value is never shown.
pub const fn secret<C>(
    key: &'static str,
    also: &'static [&'static str],
    read: Read<C>,
) -> Setting<C> {
    Setting {
        key,
        also,
        read,
        secret: true,
    }
}

/// Returns all names of all settings of a table.
pub fn keys<C>(table: &'static [Setting<C>]) -> impl Iterator<Item = &'static str> {
    table
        .iter()
        .flat_map(|setting| std::iter::once(setting.key).chain(setting.also.iter().copied()))
}

/// Applies the rows of a table that have a value in `settings`, in the order of the table.
pub fn fill<C>(
    table: &[Setting<C>],
    settings: &BTreeMap<String, String>,
    into: &mut C,
) -> Result<(), Error> {
    for setting in table {
        let Some((key, value)) = find(setting.key, setting.also, settings)? else {
            continue;
        };
        (setting.read)(into, Value(value.trim())).map_err(|expected| {
            let value = if setting.secret { "[hidden]" } else { value };
            Error::BadValue {
                key: key.to_owned(),
                value: value.to_owned(),
                expected,
            }
        })?;
    }
    Ok(())
}

/// Returns the name under which a setting is given, and its value.
fn find<'a>(
    key: &str,
    also: &[&str],
    settings: &'a BTreeMap<String, String>,
) -> Result<Option<(&'a str, &'a str)>, Error> {
    let names = std::iter::once(key).chain(also.iter().copied());
    let mut given = names.filter_map(|name| settings.get_key_value(name));
    let Some((key, value)) = given.next() else {
        return Ok(None);
    };
    match given.find(|(_, other)| other.trim() != value.trim()) {
        Some((second, _)) => Err(Error::Twice {
            first: key.clone(),
            second: second.clone(),
        }),
        None => Ok(Some((key, value))),
    }
}

/// The text of a value, without surrounding blanks. Each method parses one form into a field.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a>(&'a str);

/// The positive range of Java's `int`.
pub const INT: RangeInclusive<i64> = 0..=i32::MAX as i64;
/// As [`INT`], without zero.
pub const POSITIVE: RangeInclusive<i64> = 1..=i32::MAX as i64;

impl<'a> Value<'a> {
    /// Returns the text.
    pub fn as_str(self) -> &'a str {
        self.0
    }

    /// Any text.
    pub fn text(self, field: &mut String) -> Result<(), String> {
        self.0.clone_into(field);
        Ok(())
    }

    /// An empty text becomes `None`.
    pub fn optional_text(self, field: &mut Option<String>) -> Result<(), String> {
        *field = Some(self.0.to_owned()).filter(|text| !text.is_empty());
        Ok(())
    }

    /// A whole number in `range`.
    pub fn number<N: TryFrom<i64>>(
        self,
        field: &mut N,
        range: RangeInclusive<i64>,
    ) -> Result<(), String> {
        let number = self.0.parse().ok().filter(|number| range.contains(number));
        *field = number
            .and_then(|number| N::try_from(number).ok())
            .ok_or_else(|| format!("a whole number from {} to {}", range.start(), range.end()))?;
        Ok(())
    }

    /// A whole number of milliseconds in `range`.
    pub fn millis(self, field: &mut Duration, range: RangeInclusive<i64>) -> Result<(), String> {
        let mut ms = 0u64;
        let read = self.number(&mut ms, range);
        *field = Duration::from_millis(ms);
        read.map_err(|expected| format!("{expected}, in milliseconds"))
    }

    /// A time in milliseconds that can have a fraction, as in librdkafka.
    pub fn fractional_millis(self, field: &mut Duration) -> Result<(), String> {
        let ms = self
            .0
            .parse()
            .ok()
            .filter(|ms| (0.0..=f64::from(i32::MAX)).contains(ms));
        let expected = || format!("a number from 0 to {}, in milliseconds", i32::MAX);
        *field = Duration::from_secs_f64(ms.ok_or_else(expected)? / 1e3);
        Ok(())
    }

    /// A time in milliseconds, or `None` for the number `off`, such as -1.
    pub fn millis_or_off(
        self,
        field: &mut Option<Duration>,
        off: i64,
        range: RangeInclusive<i64>,
    ) -> Result<(), String> {
        if self.0 == off.to_string() {
            *field = None;
            return Ok(());
        }
        let mut time = Duration::ZERO;
        self.millis(&mut time, range)
            .map_err(|expected| format!("{expected}, or {off} for none"))?;
        *field = Some(time);
        Ok(())
    }

    /// A size in KiB.
    pub fn kibibytes(self, field: &mut usize, range: RangeInclusive<i64>) -> Result<(), String> {
        let mut kibibytes = 0usize;
        self.number(&mut kibibytes, range)?;
        *field = kibibytes.saturating_mul(1024);
        Ok(())
    }

    /// `true` or `false`.
    pub fn flag(self, field: &mut bool) -> Result<(), String> {
        self.choice(field, &[("true", true), ("false", false)])
    }

    /// One of some words, in upper or lower case.
    pub fn choice<T: Clone>(self, field: &mut T, words: &[(&str, T)]) -> Result<(), String> {
        let found = words
            .iter()
            .find(|(word, _)| word.eq_ignore_ascii_case(self.0));
        let (_, value) = found.ok_or_else(|| {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            format!("one of {}", words.join(", "))
        })?;
        *field = value.clone();
        Ok(())
    }

    /// The elements of a list with commas, without surrounding blanks and without empty elements.
    pub fn list(self) -> impl Iterator<Item = &'a str> {
        self.0
            .split(',')
            .map(str::trim)
            .filter(|element| !element.is_empty())
    }
}
