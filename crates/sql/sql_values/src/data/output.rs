//! Writes the text forms of values, as with `DateStyle` ISO and `IntervalStyle` postgres.
use super::{Field, Type, Value, Zone, calendar, float_output};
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
            Self::Float(number) => out.push_str(&float_output::format(*number, kind)),
            Self::Numeric(number) => out.push_str(&number.to_plain_string()),
            Self::Text(text) => out.push_str(text),
            Self::Object(_, name) => out.push_str(name),
            Self::Bytes(bytes) => _ = write!(out, "\\x{}", base::hex::to_hex(bytes)),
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
            Self::Record(fields) => write_record(fields, zone, out),
        }
    }
}

/// Writes a record. Unlike in an array, NULL is empty, and a quote is escaped by doubling it.
fn write_record(fields: &[Field], zone: &Zone, out: &mut String) {
    out.push('(');
    for (index, field) in fields.iter().enumerate() {
        if index > 0 {
            out.push(',');
        }

        let text = field.value.to_text(field.kind, zone);
        if !field.value.is_null() && needs_quotes(&text, *b"()") {
            let escaped = text.replace('\\', "\\\\").replace('"', "\"\"");
            _ = write!(out, "\"{escaped}\"");
        } else {
            out.push_str(&text);
        }
    }
    out.push(')');
}

/// Writes an array in braces, or a vector such as `oidvector` with spaces between its elements.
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
            matches!(byte, b'"' | b'\\' | b',' | b' ' | b'\t'..=b'\r') || brackets.contains(&byte)
        })
}
