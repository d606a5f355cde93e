//! Values as text, in the form of Java's `toString`.

use super::{Blob, Data, Kind, Schema, Value, View};
use std::fmt::{self, Write};

impl fmt::Display for View<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema.map(|schema| schema.as_ref());
        show(f, schema, self.value)
    }
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.view(), f)
    }
}

impl fmt::Display for Value {
    /// Without a schema, the fields of a struct have positions in place of names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        show(f, None, self)
    }
}

fn show(f: &mut fmt::Formatter<'_>, schema: Option<&Schema>, value: &Value) -> fmt::Result {
    let kind = schema.map(Schema::kind);
    match value {
        Value::Null => f.write_str("null"),
        Value::Boolean(value) => write!(f, "{value}"),
        Value::Int8(value) => write!(f, "{value}"),
        Value::Int16(value) => write!(f, "{value}"),
        Value::Int32(value) => write!(f, "{value}"),
        Value::Int64(value) => write!(f, "{value}"),
        Value::Float32(value) => f.write_str(&java::float_to_string(*value)),
        Value::Float64(value) => f.write_str(&java::double_to_string(*value)),
        Value::String(text) => f.write_str(text),
        Value::Bytes(bytes) => show_bytes(f, bytes),
        Value::Decimal(value) => write!(f, "{value}"),
        Value::Date(days) => f.write_str(&date(*days)),
        Value::Time(millis) => f.write_str(&time(*millis)),
        Value::Timestamp(millis) => {
            let days = millis.div_euclid(DAY_MS);
            let rest = millis.rem_euclid(DAY_MS);
            write!(f, "{}T{}Z", date(days), time(rest))
        }
        Value::Array(items) => {
            let schema = match kind {
                Some(Kind::Array(items)) => Some(items.as_ref()),
                _ => None,
            };
            f.write_char('[')?;
            for (index, item) in items.iter().enumerate() {
                f.write_str(if index == 0 { "" } else { ", " })?;
                show(f, schema, item)?;
            }
            f.write_char(']')
        }
        Value::Map(entries) => {
            let (keys, values) = match kind {
                Some(Kind::Map(keys, values)) => (Some(keys.as_ref()), Some(values.as_ref())),
                _ => (None, None),
            };
            f.write_char('{')?;
            for (index, (key, value)) in entries.iter().enumerate() {
                f.write_str(if index == 0 { "" } else { ", " })?;
                show(f, keys, key)?;
                f.write_char('=')?;
                show(f, values, value)?;
            }
            f.write_char('}')
        }
        Value::Struct(values) => {
            let fields = schema.and_then(Schema::fields);
            f.write_str("Struct{")?;
            let mut first = true;
            for (index, value) in values
                .iter()
                .enumerate()
                .filter(|(_, value)| !value.is_null())
            {
                f.write_str(if std::mem::take(&mut first) { "" } else { "," })?;
                match fields.and_then(|fields| fields.get(index)) {
                    Some(field) => {
                        write!(f, "{}=", field.name)?;
                        show(f, Some(&field.schema), value)?;
                    }
                    None => {
                        write!(f, "{index}=")?;
                        show(f, None, value)?;
                    }
                }
            }
            f.write_char('}')
        }
    }
}

const DAY_MS: i64 = 86_400_000;

/// Java shows an address here, which tells nobody anything. Hexadecimal digits do.
fn show_bytes(f: &mut fmt::Formatter<'_>, bytes: &Blob) -> fmt::Result {
    f.write_str("0x")?;
    bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
}

fn time(millis: impl Into<i64>) -> String {
    let millis = millis.into();
    let seconds = millis.div_euclid(1000);
    let millis = millis.rem_euclid(1000);
    format!(
        "{:02}:{:02}:{:02}.{millis:03}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )
}

/// The date in the Gregorian calendar, `2026-12-23`.
fn date(days: impl Into<i64>) -> String {
    let (year, month, day) = java::calendar::date_from_days(days.into());
    format!("{year:04}-{month:02}-{day:02}")
}
