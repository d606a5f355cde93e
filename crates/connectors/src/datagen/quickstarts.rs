//! What the made-up records are about. Random numbers come from the caller.

mod basic;
mod industries;

use base::ColdSort;
use connect_api::{Result, config_def::nearest};
use rand::{RngExt, rngs::StdRng};
use schema::data::{Decimal, Schema, Value};

/// A kind of records.
pub(super) struct Quickstart {
    name: &'static str,
    /// Full name of the records in schemas.
    record: &'static str,
    /// The place of the field that becomes the key.
    key: usize,
    fields: &'static [(&'static str, Generator)],
}

/// How a value is made.
enum Generator {
    /// Counts the records, with a first number and a step.
    Count(i64, i64),
    /// A 32-bit number that counts the records, or goes round after this many.
    Round(i32, i32),
    Int(i32, i32),
    Long(i64, i64),
    Double(f64, f64),
    /// A price with two decimals, between these numbers of cents.
    Cents(i32, i32),
    /// A text with a number behind it.
    Numbered(&'static str, i32, i32),
    OneOf(&'static [&'static str]),
    /// One of these lists of texts.
    Lists(&'static [&'static [&'static str]]),
    /// One of these rows of texts, as a map with these keys.
    Maps(&'static [&'static str], &'static [&'static [&'static str]]),
    Struct(&'static str, &'static [(&'static str, Generator)]),
    Address,
    /// The text in the list that belongs to the number of the record.
    InTurn(&'static [&'static str]),
    /// The number in the list that belongs to the number of the record.
    NumberInTurn(&'static [i32]),
    /// Like `Count`, with 32 bits.
    CountInt(i32, i32),
    /// Like `Count`, as a floating-point number from 0 on.
    CountDouble,
    /// A decimal with four digits, between these numbers of cents.
    Money(i32, i32),
    /// A date between these days since 1970.
    Day(i32, i32),
    /// A timestamp with the milliseconds of a 64-bit number.
    Timestamp(&'static Generator),
    /// A number as a text.
    Text(&'static Generator),
    /// A text in the form of a UUID. Equal kinds and numbers give equal texts, so records can be
    /// joined.
    Id(u32, &'static Generator),
    /// A text in which `#` stands for a digit, `^` for a capital and `?` for a small letter.
    Pattern(&'static str),
    /// An array with one item or more, up to this many.
    Array(usize, &'static Generator),
}

use Generator::{
    Address, Array, Cents, Count, CountDouble, CountInt, Day, Double, Id, InTurn, Int, Lists, Long,
    Maps, Money, NumberInTurn, Numbered, OneOf, Pattern, Round, Struct, Text, Timestamp,
};

fn all() -> impl Iterator<Item = &'static Quickstart> {
    basic::QUICKSTARTS.iter().chain(industries::QUICKSTARTS)
}

/// Returns the names of all quickstarts, sorted.
pub(super) fn names() -> Vec<&'static str> {
    let mut names: Vec<_> = all().map(|quickstart| quickstart.name).collect();
    names.cold_sort();
    names
}

impl Quickstart {
    /// Finds a quickstart. Its name can be in capitals.
    pub(super) fn named(name: &str) -> std::result::Result<&'static Self, String> {
        let name = name.to_ascii_lowercase();
        all()
            .find(|quickstart| quickstart.name == name)
            .ok_or_else(|| match nearest(&name, names()) {
                Some(meant) => format!("there is no such quickstart, did you mean {meant}?"),
                None => format!(
                    "there is no such quickstart; available are: {}",
                    names().join(", ")
                ),
            })
    }

    /// Returns the index of the field that becomes the key. An empty name means the usual one.
    pub(super) fn key(&self, name: &str) -> Result<usize, String> {
        let names: Vec<_> = self.fields.iter().map(|(name, _)| *name).collect();
        let index = if name.is_empty() {
            Some(self.key)
        } else {
            names.iter().position(|known| *known == name)
        };
        index.ok_or_else(|| format!("must be one of the fields {}", names.join(", ")))
    }

    /// Whether the key is a string, whatever its field is. In Confluent's quickstarts it has the
    /// type of the field.
    pub(super) fn has_text_key(&self) -> bool {
        self.record.starts_with("shop.")
    }

    pub(super) fn schema(&self) -> Result<Schema> {
        structure(self.record, self.fields)
    }

    /// Makes a record's values by position.
    pub(super) fn row(&self, random: &mut StdRng, number: u64) -> Box<[Value]> {
        self.fields
            .iter()
            .map(|(_, make)| make.value(random, number))
            .collect()
    }
}

fn structure(name: &'static str, fields: &[(&'static str, Generator)]) -> Result<Schema> {
    let mut builder = Schema::structure();
    for (field, make) in fields {
        builder = builder.field(*field, make.schema()?);
    }
    Ok(builder.build()?.with_name(name))
}

impl Generator {
    fn schema(&self) -> Result<Schema> {
        Ok(match self {
            Count(..) | Long(..) => Schema::int64(),
            Round(..) | Int(..) | NumberInTurn(_) | CountInt(..) => Schema::int32(),
            Double(..) | Cents(..) | CountDouble => Schema::float64(),
            Numbered(..) | OneOf(_) | Address | InTurn(_) | Text(_) | Id(..) | Pattern(_) => {
                Schema::string()
            }
            Money(..) => Schema::decimal(2).with_parameter("connect.decimal.precision", "4"),
            Day(..) => Schema::date(),
            Timestamp(_) => Schema::timestamp(),
            Array(_, items) => Schema::array(items.schema()?),
            Lists(_) => Schema::array(Schema::string()),
            Maps(..) => Schema::map(Schema::string(), Schema::string()),
            Struct(name, fields) => structure(name, fields)?,
        })
    }

    fn value(&self, random: &mut StdRng, number: u64) -> Value {
        let turn = |count: usize| usize::try_from(number % count as u64).unwrap_or(0);
        match self {
            Count(first, step) => {
                Value::Int64(first.wrapping_add(step.wrapping_mul(number.cast_signed())))
            }
            Round(first, count) => Value::Int32(
                first + i32::try_from(number % u64::from(count.unsigned_abs())).unwrap_or(0),
            ),
            Int(min, max) => Value::Int32(random.random_range(*min..=*max)),
            Long(min, max) => Value::Int64(random.random_range(*min..=*max)),
            Double(min, max) => Value::Float64(random.random_range(*min..*max)),
            Cents(min, max) => Value::Float64(f64::from(random.random_range(*min..=*max)) / 100.0),
            Numbered(text, min, max) => {
                Value::string(format!("{text}{}", random.random_range(*min..=*max)))
            }
            OneOf(texts) => Value::string(texts[random.random_range(0..texts.len())]),
            Lists(lists) => Value::array(
                lists[random.random_range(0..lists.len())]
                    .iter()
                    .map(|text| Value::string(*text)),
            ),
            Maps(keys, rows) => {
                let row = rows[random.random_range(0..rows.len())];
                Value::map(
                    keys.iter()
                        .zip(row)
                        .map(|(key, value)| (Value::string(*key), Value::string(*value))),
                )
            }
            Struct(_, fields) => Value::Struct(
                fields
                    .iter()
                    .map(|(_, make)| make.value(random, number))
                    .collect(),
            ),
            // Addresses that are meant for examples (RFC 5737).
            Address => Value::string(format!("192.0.2.{}", random.random_range(1..255))),
            InTurn(texts) => Value::string(texts[turn(texts.len())]),
            NumberInTurn(numbers) => Value::Int32(numbers[turn(numbers.len())]),
            CountInt(first, step) => {
                Value::Int32(first.wrapping_add(step.wrapping_mul(low_bits(number))))
            }
            CountDouble => Value::Float64(low_bits(number).into()),
            Money(min, max) => Decimal::new(random.random_range(*min..=*max).into(), 2).into(),
            Day(min, max) => Value::Date(random.random_range(*min..=*max)),
            Timestamp(inner) => {
                Value::Timestamp(inner.value(random, number).as_i64().unwrap_or_default())
            }
            Text(inner) => Value::string(inner.value(random, number).to_string()),
            Id(kind, inner) => {
                let number = inner.value(random, number).as_i64().unwrap_or_default();
                Value::string(format!("{kind:08x}-0000-4000-8000-{number:012x}"))
            }
            Pattern(pattern) => {
                let filled = pattern.chars().map(|character| match character {
                    '#' => random.random_range('0'..='9'),
                    '^' => random.random_range('A'..='Z'),
                    '?' => random.random_range('a'..='z'),
                    other => other,
                });
                Value::string(filled.collect::<String>())
            }
            Array(max, items) => {
                let count = random.random_range(1..=*max);
                Value::array((0..count).map(|_| items.value(random, number)))
            }
        }
    }
}

/// Returns a number that starts again at 0 before it needs a sign bit.
fn low_bits(number: u64) -> i32 {
    i32::try_from(number % (1 << 31)).unwrap_or_default()
}
