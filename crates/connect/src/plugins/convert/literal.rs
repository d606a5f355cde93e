//! Values as people write them into settings and headers: `12`, `true`, `2026-12-23`, `[1, 2]`,
//! `{"a": 1}`.
//!
//! Kafka's `Values` class has this notation, and SimpleHeaderConverter, InsertHeader, Cast and
//! MaskField use it. A text that is nothing else is a text. Integers get the smallest type that
//! holds them.

use crate::{Error, Result};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use java::SimpleDateFormat;
use schema::data::{Data, Decimal, Kind, Logical, Schema, Value, View};
use std::{fmt::Write, sync::Arc, sync::LazyLock};

const DAY_MS: i64 = 86_400_000;

static DATE: LazyLock<SimpleDateFormat> = LazyLock::new(|| format_of("yyyy-MM-dd"));
static TIME: LazyLock<SimpleDateFormat> = LazyLock::new(|| format_of("HH:mm:ss.SSS'Z'"));
static TIMESTAMP: LazyLock<SimpleDateFormat> =
    LazyLock::new(|| format_of("yyyy-MM-dd'T'HH:mm:ss.SSS'Z'"));

fn format_of(pattern: &str) -> SimpleDateFormat {
    SimpleDateFormat::new(pattern).expect("the pattern is one of SimpleDateFormat")
}

/// Writes a value. Texts stand in quotes only inside lists, maps and structs.
pub(crate) fn format(data: &Data) -> String {
    let mut text = String::new();
    write(&mut text, data.view(), false);
    text
}

fn write(out: &mut String, data: View<'_>, embedded: bool) {
    let quoted = |out: &mut String, text: &str| {
        if embedded {
            let escaped = text.replace('\\', r"\\").replace('"', r#"\""#);
            write!(out, "\"{escaped}\"").expect("a string takes everything");
        } else {
            out.push_str(text);
        }
    };

    match data.value {
        Value::String(text) => quoted(out, text),
        Value::Bytes(bytes) => quoted(out, &BASE64.encode(bytes)),
        Value::Float32(value) => out.push_str(&java::float_to_string(*value)),
        Value::Float64(value) => out.push_str(&java::double_to_string(*value)),
        Value::Date(days) => out.push_str(&DATE.format(i64::from(*days) * DAY_MS)),
        Value::Time(millis) => out.push_str(&TIME.format((*millis).into())),
        Value::Timestamp(millis) => out.push_str(&timestamp(*millis)),
        Value::Array(items) => {
            let schema = data.schema.and_then(|schema| match schema.kind() {
                Kind::Array(items) => Some(items),
                _ => None,
            });
            list(out, ['[', ']'], items.iter(), |out, value| {
                write(out, View { schema, value }, true);
            });
        }
        Value::Map(entries) => {
            let (keys, values) = match data.schema.map(|schema| schema.kind()) {
                Some(Kind::Map(keys, values)) => (Some(keys), Some(values)),
                _ => (None, None),
            };
            list(out, ['{', '}'], entries.iter(), |out, (key, value)| {
                write(
                    out,
                    View {
                        schema: keys,
                        value: key,
                    },
                    true,
                );
                out.push(':');
                write(
                    out,
                    View {
                        schema: values,
                        value,
                    },
                    true,
                );
            });
        }
        Value::Struct(_) => list(out, ['{', '}'], data.fields(), |out, (name, value)| {
            write(
                out,
                View {
                    schema: None,
                    value: &Value::String(name.clone()),
                },
                true,
            );
            out.push(':');
            write(out, value, true);
        }),
        plain => write!(out, "{plain}").expect("a string takes everything"),
    }
}

fn list<T>(
    out: &mut String,
    [open, close]: [char; 2],
    items: impl Iterator<Item = T>,
    mut write: impl FnMut(&mut String, T),
) {
    out.push(open);
    for (index, item) in items.enumerate() {
        out.push_str(if index == 0 { "" } else { "," });
        write(out, item);
    }
    out.push(close);
}

/// Writes midnight as a date, as Java does. Java has one class for dates, times and timestamps, and
/// guesses from the number which one it is. So it writes everything before 1970-01-02 as a time,
/// and the day is lost. Ours keeps it.
fn timestamp(millis: i64) -> String {
    let format = if millis >= DAY_MS && millis % DAY_MS == 0 {
        &DATE
    } else {
        &TIMESTAMP
    };
    format.format(millis)
}

/// Reads a value. The text `null` has neither value nor schema.
pub(crate) fn parse(text: &str) -> Data {
    if text.is_empty() {
        return Data::new(Schema::string(), "");
    }
    let found = Parser {
        text,
        position: 0,
        next: None,
        depth: 0,
    }
    .value(false);
    found.map_or_else(
        |_| Data::new(Schema::string(), text),
        Option::unwrap_or_default,
    )
}

/// Follows Kafka's parser step by step, so that an odd text becomes the same value. But a text that
/// only begins with a number or date stays a text.
struct Parser<'a> {
    text: &'a str,
    position: usize,
    /// A token that was looked at and is not consumed yet.
    next: Option<&'a str>,
    depth: usize,
}

/// Maximum nesting of lists and maps. Deeper ones stay strings.
const MAX_DEPTH: usize = 100;

/// Longer numbers stay strings: reading them takes time in proportion to the square of their
/// length.
const MAX_NUMBER_LENGTH: usize = 1000;

/// A list or map that is none. What looked like one is then read as a text.
struct NotALiteral;

type Parsed<T> = Result<T, NotALiteral>;

fn trim(token: &str) -> &str {
    token.trim_matches(|character| character <= ' ')
}

impl<'a> Parser<'a> {
    /// Reads up to the next delimiter, or the delimiter itself.
    fn token(&mut self) -> &'a str {
        let start = self.position;
        let mut escaped = false;
        for (at, byte) in self.text.bytes().enumerate().skip(start) {
            let is_delimiter = matches!(byte, b':' | b',' | b'{' | b'}' | b'[' | b']' | b'"');
            if is_delimiter && !escaped {
                self.position = at.max(start + 1);
                return &self.text[start..self.position];
            }
            escaped = byte == b'\\' && !escaped;
        }
        self.position = self.text.len();
        &self.text[start..]
    }

    fn has_next(&self) -> bool {
        self.next.is_some() || self.position < self.text.len()
    }

    fn take(&mut self) -> &'a str {
        match self.next.take() {
            Some(token) => token,
            None => self.token(),
        }
    }

    /// Where the next token begins.
    fn mark(&self) -> usize {
        self.position - self.next.map_or(0, str::len)
    }

    fn rewind(&mut self, position: usize) {
        (self.position, self.next) = (position, None);
    }

    /// Consumes the next token if it is this one. Spaces before it go in any case.
    fn skip(&mut self, expected: &str) -> bool {
        if !self.has_next() {
            return false;
        }
        let mut token = self.take();
        while trim(token).is_empty() && self.position < self.text.len() {
            token = self.token();
        }
        let found = trim(token) == expected;
        self.next = (!found).then_some(token);
        found
    }

    /// Consumes a word such as `true`. At the top it must be the whole text.
    fn skip_word(&mut self, word: &str, embedded: bool) -> bool {
        let start = self.mark();
        if self.skip(word) && (embedded || !self.has_next()) {
            return true;
        }
        self.rewind(start);
        false
    }

    /// Reads a value. `None` is a null.
    fn value(&mut self, embedded: bool) -> Parsed<Option<Data>> {
        if !self.has_next() {
            return Ok(None);
        }
        if embedded && self.skip("\"") {
            return Ok(Some(self.quoted()));
        }
        if self.skip_word("null", embedded) {
            return Ok(None);
        }

        for (word, value) in [("true", true), ("false", false)] {
            if self.skip_word(word, embedded) {
                return Ok(Some(Data::new(Schema::boolean(), value)));
            }
        }

        let start = self.mark();
        if self.depth < MAX_DEPTH {
            self.depth += 1;
            let nested = if self.skip("[") {
                Some(self.array())
            } else if self.skip("{") {
                Some(self.map())
            } else {
                None
            };
            self.depth -= 1;
            match nested {
                Some(Ok(nested)) => return Ok(Some(nested)),
                Some(Err(NotALiteral)) => self.rewind(start),
                None => {}
            }
        }

        let token = self.take();
        if trim(token).is_empty() {
            return Ok(Some(Data::new(Schema::string(), token)));
        }

        let token = trim(token);
        let digit = token.starts_with(|first: char| first.is_ascii_digit());
        let found = if digit { self.temporal(token) } else { None };
        let found = found.or_else(|| {
            if digit || token.starts_with(['+', '-']) {
                number(token)
            } else {
                None
            }
        });

        // Java stops here whatever follows, and makes 10 of `10:30`.
        match found.filter(|_| embedded || !self.has_next()) {
            Some(found) => Ok(Some(found)),
            None if embedded => Err(NotALiteral),
            None => Ok(Some(Data::new(Schema::string(), self.text))),
        }
    }

    fn quoted(&mut self) -> Data {
        let mut text = String::new();
        while self.has_next() && !self.skip("\"") {
            text.push_str(self.take());
        }
        temporal(&text).unwrap_or_else(|| Data::new(Schema::string(), text))
    }

    /// Reads a date or time, whose colons made several tokens of it.
    fn temporal(&mut self, token: &str) -> Option<Data> {
        let start = self.mark();
        for _ in 0..4 {
            if !self.has_next() {
                self.rewind(start);
                return temporal(token);
            }
            self.take();
        }
        let whole = format!("{token}{}", &self.text[start..self.position]);
        let found = temporal(&whole);
        if found.is_none() {
            self.rewind(start);
            return temporal(token);
        }
        found
    }

    fn array(&mut self) -> Parsed<Data> {
        let mut items = Vec::new();
        let mut common = CommonSchema::default();
        while self.has_next() {
            if self.skip("]") {
                let Some(schema) = common.schema else {
                    return Ok(Data::schemaless(Value::Array(items.into())));
                };
                let items = items
                    .into_iter()
                    .map(|item| convert(&schema, item).map_err(|_| NotALiteral));
                let items = items.collect::<Parsed<Box<[_]>>>()?;
                return Ok(Data::new(Schema::array(schema), Value::Array(items)));
            }

            if self.skip(",") {
                return Err(NotALiteral);
            }
            let item = self.value(true)?;
            common.merge(item.as_ref());
            items.push(item.unwrap_or_default().value);

            let after = self.mark();
            if self.skip("]") {
                self.rewind(after);
            } else if !self.skip(",") {
                return Err(NotALiteral);
            }
        }
        Err(NotALiteral)
    }

    fn map(&mut self) -> Parsed<Data> {
        let mut entries: Vec<(Value, Value)> = Vec::new();
        let mut keys = CommonSchema::default();
        let mut values = CommonSchema::default();
        while self.has_next() {
            if self.skip("}") {
                let (Some(keys), Some(values)) = (keys.schema, values.schema) else {
                    return Ok(Data::schemaless(Value::Map(entries.into())));
                };
                let fits = |schema: &Schema, value| convert(schema, value).map_err(|_| NotALiteral);
                let entries = entries
                    .into_iter()
                    .map(|(key, value)| Ok((fits(&keys, key)?, fits(&values, value)?)));
                let entries = entries.collect::<Parsed<Box<[_]>>>()?;
                return Ok(Data::new(Schema::map(keys, values), Value::Map(entries)));
            }

            if self.skip(",") {
                return Err(NotALiteral);
            }
            let key = self
                .value(true)?
                .filter(|key| !key.value.is_null())
                .ok_or(NotALiteral)?;
            if !self.skip(":") {
                return Err(NotALiteral);
            }

            let value = self.value(true)?;
            self.skip(",");
            keys.merge(Some(&key));
            values.merge(value.as_ref());

            let value = value.unwrap_or_default().value;
            match entries.iter_mut().find(|(known, _)| *known == key.value) {
                Some((_, old)) => *old = value,
                None => entries.push((key.value, value)),
            }
        }
        Err(NotALiteral)
    }
}

/// The type that all elements of a list can have.
#[derive(Default)]
struct CommonSchema {
    schema: Option<Arc<Schema>>,
    impossible: bool,
}

impl CommonSchema {
    fn merge(&mut self, item: Option<&Data>) {
        let Some(new) = item
            .and_then(|item| item.schema.as_ref())
            .filter(|_| !self.impossible)
        else {
            return;
        };

        let wider = match &self.schema {
            None => Some(new),
            Some(old)
                if std::mem::discriminant(old.kind()) == std::mem::discriminant(new.kind()) =>
            {
                Some(new)
            }
            Some(old) => match (width(old.kind()), width(new.kind())) {
                (Some(old_width), Some(new_width)) => {
                    Some(if old_width > new_width { old } else { new })
                }
                _ => None,
            },
        };
        self.impossible = wider.is_none();
        self.schema = wider.cloned();
    }
}

/// Orders the types of numbers, so that each holds those before it.
fn width(kind: &Kind) -> Option<u8> {
    Some(match kind {
        Kind::Int8 => 1,
        Kind::Int16 => 2,
        Kind::Int32 => 3,
        Kind::Int64 => 4,
        Kind::Float32 => 5,
        Kind::Float64 => 6,
        _ => return None,
    })
}

fn temporal(text: &str) -> Option<Data> {
    let text = text.replace(r"\:", ":");
    let data = |schema: Schema, value| Some(Data::new(schema, value));
    match text.len() {
        10 => data(
            Schema::date(),
            Value::Date(i32::try_from(DATE.parse(&text)?.div_euclid(DAY_MS)).ok()?),
        ),
        13 => data(
            Schema::time(),
            Value::Time(i32::try_from(TIME.parse(&text)?).ok()?),
        ),
        24 => data(
            Schema::timestamp(),
            Value::Timestamp(TIMESTAMP.parse(&text)?),
        ),
        _ => None,
    }
}

#[expect(clippy::cast_possible_truncation, reason = "each cast is checked")]
fn number(token: &str) -> Option<Data> {
    if token.len() > MAX_NUMBER_LENGTH {
        return None;
    }
    let number: Decimal = token.parse().ok()?;
    let whole = number
        .with_scale(0)
        .and_then(|whole| i64::try_from(whole.unscaled_i128()?).ok());

    if let Some(whole) = whole {
        return Some(match whole {
            _ if i64::from(whole as i8) == whole => Data::new(Schema::int8(), whole as i8),
            _ if i64::from(whole as i16) == whole => Data::new(Schema::int16(), whole as i16),
            _ if i64::from(whole as i32) == whole => Data::new(Schema::int32(), whole as i32),
            _ => Data::new(Schema::int64(), whole),
        });
    }

    let text = number.to_string();
    if number.scale() != 0 {
        if let Some(value) = text.parse::<f32>().ok().filter(|value| value.is_finite()) {
            return Some(Data::new(Schema::float32(), value));
        }
        if let Some(value) = text.parse::<f64>().ok().filter(|value| value.is_finite()) {
            return Some(Data::new(Schema::float64(), value));
        }
    }
    Some(Data::new(Schema::decimal(number.scale()), number))
}

/// Gives a value another type. A text is read for that, and a number is cut to the width of its
/// type.
#[expect(
    clippy::cast_possible_truncation,
    reason = "numbers are cut, as in Java"
)]
pub(crate) fn convert(schema: &Schema, value: Value) -> Result<Value> {
    if value.is_null() {
        let needed = "Unable to convert a null value to a schema that requires a value";
        return if schema.is_optional() {
            Ok(Value::Null)
        } else {
            Err(Error::new(needed))
        };
    }

    let read = |value: Value| match &value {
        Value::String(text) => parse(text).value,
        _ => value,
    };
    Ok(match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { .. }), _) => match value {
            Value::Decimal(_) => value,
            Value::String(text) => text.parse::<Decimal>()?.into(),
            other => java::double_to_string(double(&other)?)
                .parse::<Decimal>()?
                .into(),
        },
        (Some(logical), _) => match (logical, read(value)) {
            (_, value @ (Value::Date(_) | Value::Time(_) | Value::Timestamp(_))) => value,
            (Logical::Date, value) => Value::Date(long(&value)? as i32),
            (Logical::Time, value) => Value::Time(long(&value)? as i32),
            (_, value) => Value::Timestamp(long(&value)?),
        },
        (None, Kind::Int8) => Value::Int8(long(&value)? as i8),
        (None, Kind::Int16) => Value::Int16(long(&value)? as i16),
        (None, Kind::Int32) => Value::Int32(long(&value)? as i32),
        (None, Kind::Int64) => Value::Int64(long(&value)?),
        (None, Kind::Float32) => Value::Float32(double(&value)? as f32),
        (None, Kind::Float64) => Value::Float64(double(&value)?),
        (None, Kind::Boolean) => match read(value) {
            Value::Boolean(value) => value.into(),
            other => (long(&other)? != 0).into(),
        },
        (None, Kind::String) => Value::string(format(&Data::schemaless(value))),
        (None, Kind::Array(items)) => match read(value) {
            Value::Array(values) => Value::Array(
                values
                    .into_iter()
                    .map(|value| convert(items, value))
                    .collect::<Result<_>>()?,
            ),
            other => return Err(no_conversion(&other, schema)),
        },
        (None, Kind::Map(keys, values)) => match read(value) {
            Value::Map(entries) => {
                let entries = entries
                    .into_iter()
                    .map(|(key, value)| Ok((convert(keys, key)?, convert(values, value)?)));
                Value::Map(entries.collect::<Result<_>>()?)
            }
            other => return Err(no_conversion(&other, schema)),
        },
        (None, Kind::Bytes | Kind::Struct(_)) => match schema.validate(&value) {
            Ok(()) => value,
            Err(_) => return Err(no_conversion(&value, schema)),
        },
    })
}

fn long(value: &Value) -> Result<i64> {
    let parsed = match value {
        Value::String(text) => text.parse::<Decimal>().ok().map(|number| number.to_i64()),
        Value::Decimal(number) => Some(number.to_i64()),
        #[expect(clippy::cast_possible_truncation, reason = "as in Java")]
        other => other
            .as_i64()
            .or_else(|| other.as_f64().map(|number| number as i64)),
    };
    parsed.ok_or_else(|| no_number(value))
}

fn double(value: &Value) -> Result<f64> {
    let parsed = match value {
        Value::String(text) => text.parse::<Decimal>().ok().map(|number| number.to_f64()),
        other => other.as_f64(),
    };
    parsed.ok_or_else(|| no_number(value))
}

fn no_conversion(value: &Value, schema: &Schema) -> Error {
    Error::new(format!(
        "Unable to convert {value} (class {}) to {schema}",
        value.java_class()
    ))
}

fn no_number(value: &Value) -> Error {
    Error::new(format!(
        "Unable to convert {value} (class {}) to a number",
        value.java_class()
    ))
}
