//! Writes the text forms of values, as with `DateStyle` ISO and `IntervalStyle` postgres.
use super::{Type, Value, Zone, calendar};
use std::fmt::Write;

impl Value {
    /// Returns its text form, which is empty for NULL.
    pub fn to_text(&self, kind: Type, zone: &Zone) -> String {
        let mut text = String::new();
        self.write_text(kind, zone, &mut text);
        text
    }

    /// Appends its text form.
    pub fn write_text(&self, kind: Type, zone: &Zone, out: &mut String) {
        match self {
            Self::Null => {}
            Self::Bool(truth) => out.push(if *truth { 't' } else { 'f' }),
            Self::Int(number) => _ = write!(out, "{number}"),
            Self::Float(number) => out.push_str(&float(*number, kind)),
            Self::Numeric(number) => out.push_str(&number.to_plain_string()),
            Self::Text(text) => out.push_str(text),
            Self::Object(_, name) => out.push_str(name),
            Self::Bytes(bytes) => _ = write!(out, "\\x{}", encode_hex(bytes)),
            Self::Date(i32::MAX) | Self::Timestamp(i64::MAX) => out.push_str("infinity"),
            Self::Date(i32::MIN) | Self::Timestamp(i64::MIN) => out.push_str("-infinity"),
            Self::Date(days) => out.push_str(&calendar::format_date((*days).into(), "")),
            Self::Time(micros) => out.push_str(&calendar::format_time(*micros)),
            Self::Timestamp(micros) => {
                let offset = (kind == Type::TimestampTz).then(|| zone.offset(*micros));
                let (days, time) = calendar::split(micros.saturating_add(offset.unwrap_or(0)));
                let offset = offset.map(calendar::format_offset).unwrap_or_default();
                out.push_str(&calendar::format_date(
                    days,
                    &format!(" {}{offset}", calendar::format_time(time)),
                ));
            }
            Self::Interval(interval) => _ = write!(out, "{interval}"),
            Self::Jsonb(json) => _ = write!(out, "{json}"),
            Self::Array(items) => write_array(items, kind, zone, out),
            Self::Record(fields) => {
                out.push('(');
                for (index, field) in fields.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    let text = field.value.to_text(field.kind, zone);
                    if !field.value.is_null() && needs_quotes(&text, *b"()") {
                        _ = write!(
                            out,
                            "\"{}\"",
                            text.replace('\\', "\\\\").replace('"', "\"\"")
                        );
                    } else {
                        out.push_str(&text);
                    }
                }
                out.push(')');
            }
        }
    }
}

fn write_array(items: &[Value], kind: Type, zone: &Zone, out: &mut String) {
    let [open, separator, close] = if kind.is_array() {
        ["{", ",", "}"]
    } else {
        ["", " ", ""]
    };
    out.push_str(open);

    for (index, item) in items.iter().enumerate() {
        out.push_str(if index > 0 { separator } else { "" });
        let text = item.to_text(kind.element().unwrap_or(Type::Text), zone);
        if item.is_null() {
            out.push_str("NULL");
        } else if needs_quotes(&text, *b"{}") || text.eq_ignore_ascii_case("null") {
            _ = write!(
                out,
                "\"{}\"",
                text.replace('\\', "\\\\").replace('"', "\\\"")
            );
        } else {
            out.push_str(&text);
        }
    }
    out.push_str(close);
}

fn needs_quotes(text: &str, brackets: [u8; 2]) -> bool {
    text.is_empty()
        || text.bytes().any(|byte| {
            matches!(byte, b'"' | b'\\' | b',' | b' ' | 9..=13) || brackets.contains(&byte)
        })
}

/// Returns the shortest text that reads as the same number.
fn float(number: f64, kind: Type) -> String {
    if !number.is_finite() {
        return number.to_string().replace("inf", "Infinity");
    }
    let is_single = kind == Type::Float4;
    let number = if is_single {
        f64::from(number as f32)
    } else {
        number
    };
    let mut scientific = if is_single {
        format!("{:e}", number as f32)
    } else {
        format!("{number:e}")
    };
    let mut places = 0;

    while places < 17 && number.abs() >= 1e7 && is_halfway(&scientific, is_single) {
        places += 1;
        let longer = format!("{number:.places$e}");
        if read_float(&longer, is_single) == Some(number) {
            scientific = longer;
        }
    }

    let (mantissa, exponent) = scientific
        .split_once('e')
        .expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    let places = mantissa
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len());
    let is_plain = (-4..if is_single { 6 } else { 15 }).contains(&exponent);

    // Of two texts that are equally near, PostgreSQL takes the even one. Rust does so only with a
    // precision.
    let even = if is_plain {
        format!("{number:.*}", (places as i32 - exponent).max(0) as usize)
    } else {
        format!("{number:.places$e}")
    };
    let is_same = read_float(&even, is_single) == Some(number);

    match even.split_once('e') {
        Some((digits, _)) => format!("{}e{exponent:+03}", if is_same { digits } else { mantissa }),
        None if is_same => even,
        None if is_single => (number as f32).to_string(),
        None => number.to_string(),
    }
}

fn read_float(text: &str, is_single: bool) -> Option<f64> {
    if is_single {
        text.parse::<f32>().ok().map(f64::from)
    } else {
        text.parse().ok()
    }
}

/// Whether a text is an integer exactly between two floats. PostgreSQL writes more digits then.
fn is_halfway(scientific: &str, is_single: bool) -> bool {
    let significant_bits = || {
        let (mantissa, exponent) = scientific.split_once('e')?;
        let digits = mantissa.replace(['-', '.'], "");
        let zeros = exponent
            .parse::<u32>()
            .ok()?
            .checked_sub(digits.len() as u32 - 1)?;
        let integer = digits
            .parse::<u128>()
            .ok()?
            .checked_mul(5_u128.checked_pow(zeros)?)?;
        Some(integer.checked_ilog2()? + 1 - integer.trailing_zeros())
    };
    significant_bits()
        == Some(
            1 + if is_single {
                f32::MANTISSA_DIGITS
            } else {
                f64::MANTISSA_DIGITS
            },
        )
}

pub(crate) fn encode_hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]))
        .collect()
}
