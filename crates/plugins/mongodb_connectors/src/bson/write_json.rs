//! Writes JSON with the spaces and escapes of MongoDB's Java driver, because the bytes of a key
//! decide its partition.

use super::{Bson, Document, decimal};
use base::hex::to_hex;
use base64::{Engine, prelude::BASE64_STANDARD};
use java::double_to_string as double;
use regex::Regex;
use std::{
    fmt::{self, Write},
    sync::LazyLock,
};

/// The first millisecond of the year 10000.
const END_OF_ISO_DATES: i64 = 253_402_300_800_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Extended JSON of version 1.
    Strict,
    Canonical,
    Relaxed,
    /// As `Relaxed`, with ids, dates, decimals and bytes as plain strings.
    Simplified,
}

#[derive(Clone, Copy)]
pub(crate) struct JsonStyle {
    dialect: Dialect,
    comma: &'static str,
}

impl JsonStyle {
    pub(crate) const RELAXED: Self = Self::spaced(Dialect::Relaxed);

    pub(crate) const fn spaced(dialect: Dialect) -> Self {
        Self {
            dialect,
            comma: ", ",
        }
    }

    pub(crate) const fn compact(dialect: Dialect) -> Self {
        Self {
            dialect,
            comma: ",",
        }
    }

    pub(crate) fn document(self, document: &Document) -> String {
        let mut out = String::with_capacity(64 * document.0.len().min(16));
        self.write_document(&mut out, document)
            .expect("a string takes any text");
        out
    }

    pub(crate) fn value(self, value: &Bson) -> String {
        let mut out = String::new();
        self.write(&mut out, value)
            .expect("a string takes any text");
        out
    }

    fn write_document(self, out: &mut String, document: &Document) -> fmt::Result {
        out.push('{');
        for (index, (name, value)) in document.0.iter().enumerate() {
            out.push_str(if index == 0 { "" } else { self.comma });
            write_string(out, name)?;
            out.push_str(": ");
            self.write(out, value)?;
        }
        out.write_char('}')
    }

    fn write(self, out: &mut String, value: &Bson) -> fmt::Result {
        use Dialect::{Canonical, Relaxed, Simplified, Strict};
        let comma = self.comma;
        match (value, self.dialect) {
            (Bson::String(text), _) | (Bson::Symbol(text), Simplified) => write_string(out, text),
            (Bson::Document(document), _) => self.write_document(out, document),
            (Bson::Array(items), _) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.push_str(if index == 0 { "" } else { comma });
                    self.write(out, item)?;
                }
                out.write_char(']')
            }
            (Bson::Null, _) => out.write_str("null"),
            (Bson::MinKey, _) => out.write_str(r#"{"$minKey": 1}"#),
            (Bson::MaxKey, _) => out.write_str(r#"{"$maxKey": 1}"#),
            (Bson::Boolean(truth), _) => write!(out, "{truth}"),
            (Bson::Int32(number), Canonical) => write!(out, r#"{{"$numberInt": "{number}"}}"#),
            (Bson::Int32(number), _) => write!(out, "{number}"),
            (Bson::Int64(number), Strict | Canonical) => {
                write!(out, r#"{{"$numberLong": "{number}"}}"#)
            }
            (Bson::Int64(number), _) => write!(out, "{number}"),
            (Bson::Double(number), Strict) => out.write_str(&double(*number)),
            (Bson::Double(number), Relaxed | Simplified) if number.is_finite() => {
                out.write_str(&double(*number))
            }
            (Bson::Double(number), _) => {
                write!(out, r#"{{"$numberDouble": "{}"}}"#, double(*number))
            }
            (Bson::Decimal(bits), Simplified) => write_string(out, &decimal::to_text(*bits)),
            (Bson::Decimal(bits), _) => write!(
                out,
                r#"{{"$numberDecimal": "{}"}}"#,
                decimal::to_text(*bits)
            ),
            (Bson::ObjectId(id), Simplified) => write_string(out, &to_hex(id)),
            (Bson::ObjectId(id), _) => write!(out, r#"{{"$oid": "{}"}}"#, to_hex(id)),
            (Bson::Date(millis), Strict) => write!(out, r#"{{"$date": {millis}}}"#),
            (Bson::Date(millis), Simplified) => write_string(out, &iso_date(*millis)),
            (Bson::Date(millis @ 0..END_OF_ISO_DATES), Relaxed) => {
                write!(out, r#"{{"$date": "{}"}}"#, iso_date(*millis))
            }
            (Bson::Date(millis), _) => write!(out, r#"{{"$date": {{"$numberLong": "{millis}"}}}}"#),
            (Bson::Timestamp(time), _) => {
                write!(
                    out,
                    r#"{{"$timestamp": {{"t": {}{comma}"i": {}}}}}"#,
                    time >> 32,
                    *time as u32
                )
            }
            (Bson::Binary(_, bytes), Simplified) => {
                write_string(out, &BASE64_STANDARD.encode(bytes))
            }
            _ => self.write_document(out, &self.wrapper(value)),
        }
    }

    /// Returns the document that stands for a value of a rare type.
    fn wrapper(self, value: &Bson) -> Document {
        let is_strict = self.dialect == Dialect::Strict;
        match value {
            Bson::Binary(subtype, bytes) => {
                let bytes = BASE64_STANDARD.encode(bytes);
                let subtype = format!("{subtype:02X}");
                if is_strict {
                    return Document::of("$binary", bytes).with("$type", subtype);
                }
                Document::of(
                    "$binary",
                    Document::of("base64", bytes).with("subType", subtype),
                )
            }
            Bson::Regex(parts) if is_strict => {
                Document::of("$regex", &*parts[0]).with("$options", &*parts[1])
            }
            Bson::Regex(parts) => Document::of(
                "$regularExpression",
                Document::of("pattern", &*parts[0]).with("options", &*parts[1]),
            ),
            Bson::DbPointer(pointer) => {
                let reference =
                    Document::of("$ref", &*pointer.0).with("$id", Bson::ObjectId(pointer.1));
                if self.dialect == Dialect::Canonical {
                    Document::of("$dbPointer", reference)
                } else {
                    reference
                }
            }
            Bson::Code(code) => Document::of("$code", code.as_str()),
            Bson::CodeWithScope(code) => {
                Document::of("$code", &*code.0).with("$scope", code.1.clone())
            }
            Bson::Symbol(symbol) => Document::of("$symbol", symbol.as_str()),
            _ => Document::of("$undefined", true),
        }
    }
}

/// Gives each field and item of a compact text its own line.
pub(crate) fn indent(json: &str) -> String {
    let mut out = String::new();
    let mut depth = 0_usize;
    let mut previous = ' ';
    let mut characters = json.chars();
    while let Some(character) = characters.next() {
        let closes = matches!(character, '}' | ']');
        depth -= usize::from(closes);
        if closes != matches!(previous, '{' | '[' | ',') {
            out.push('\n');
            out.extend(std::iter::repeat_n("  ", depth));
        }

        out.push(character);
        depth += usize::from(matches!(character, '{' | '['));
        previous = character;
        while character == '"'
            && let Some(inner) = characters.next()
        {
            out.push(inner);
            match inner {
                '"' => break,
                '\\' => out.extend(characters.next()),
                _ => {}
            }
        }
    }
    out
}

fn iso_date(millis: i64) -> String {
    // The calendar repeats every 400 years, which brings each date into the range of `jiff`.
    const CYCLE_MS: i64 = 146_097 * 86_400_000;
    let text = jiff::Timestamp::from_millisecond(millis.rem_euclid(CYCLE_MS))
        .expect("it is before 2370")
        .to_string();
    let (year, rest) = text.split_at(4);
    let year =
        year.parse::<i64>().expect("it begins with the year") + 400 * millis.div_euclid(CYCLE_MS);
    if (0..10_000).contains(&year) {
        format!("{year:04}{rest}")
    } else {
        format!("{year:+05}{rest}")
    }
}

fn write_string(out: &mut String, text: &str) -> fmt::Result {
    static ESCAPED: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"["\\\p{Lm}\p{M}\p{C}\p{Zl}\p{Zp}\x{10000}-\x{10FFFF}]"#)
            .expect("the pattern is valid")
    });
    out.push('"');

    let mut written = 0;
    if text
        .bytes()
        .any(|byte| matches!(byte, ..b' ' | b'"' | b'\\' | 127..))
    {
        for found in ESCAPED.find_iter(text) {
            out.push_str(&text[written..found.start()]);
            written = found.end();
            match "\"\\\u{8}\u{c}\n\r\t".find(found.as_str()) {
                Some(index) => out.extend(['\\', char::from(b"\"\\bfnrt"[index])]),
                None => found
                    .as_str()
                    .encode_utf16()
                    .try_for_each(|unit| write!(out, "\\u{unit:04x}"))?,
            }
        }
    }

    out.push_str(&text[written..]);
    out.write_char('"')
}
