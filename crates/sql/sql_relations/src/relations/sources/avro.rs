//! Pure: writes a value of Avro as plain JSON, with all digits of its decimals and times.
use super::{
    decimals::decimal,
    values::{DAYS, misfit},
};
use query::{Result, Type, Value, Zone};
use schema::{
    avro::LOGICAL_TYPE,
    data::{Decimal, Kind, Schema, Value as Datum},
    json::{Dialect, Writer},
};
use sql_topology::format::json::write_text;

const DAY_MICROS: i64 = 86_400_000_000;

const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

/// Returns the type of a field that a source converts, and that Connect's model has only as an
/// integer or a struct.
pub fn converted_type(schema: &Schema) -> Option<Type> {
    if let Kind::Array(element) = schema.kind() {
        return converted_type(element)?.array();
    }
    if schema.name() == Some(VARIABLE_DECIMAL) {
        return Some(Type::Numeric);
    }

    let (kind, _) = time_of(&Datum::Int64(0), schema)?;
    let is_instant = schema
        .parameter(LOGICAL_TYPE)
        .is_some_and(|it| it.starts_with("timestamp-"));
    Some(if is_instant { Type::TimestampTz } else { kind })
}

pub(super) fn write(out: &mut String, value: &Datum, schema: &Schema) -> Result<()> {
    if let Some((kind, micros)) = time_of(value, schema) {
        write_text(out, &time_text(kind, micros));
        return Ok(());
    }

    match (value, schema.kind()) {
        (Datum::Struct(parts), _) if schema.name() == Some(VARIABLE_DECIMAL) => {
            let number = variable_decimal(parts).ok_or_else(|| misfit("a decimal is too long"))?;
            out.push_str(&number.to_plain_string());
        }
        (Datum::Struct(values), _) => {
            let fields = schema.fields().into_iter().flat_map(|all| all.iter());
            write_object(
                out,
                fields
                    .zip(values)
                    .map(|(field, value)| (&*field.name, value, &*field.schema)),
            )?;
        }
        (Datum::Map(entries), Kind::Map(_, values))
            if entries.iter().all(|(key, _)| key.as_str().is_some()) =>
        {
            write_object(
                out,
                entries
                    .iter()
                    .filter_map(|(key, value)| Some((key.as_str()?, value, &**values))),
            )?;
        }
        (Datum::Array(items), Kind::Array(element)) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                write(out, item, element)?;
            }
            out.push(']');
        }
        (Datum::Map(_) | Datum::Array(_), _) => {
            return Err(misfit("the keys of a map are no strings"));
        }
        (scalar, _) => Writer::new(out, &Dialect::SQL).scalar(scalar),
    }
    Ok(())
}

fn write_object<'a>(
    out: &mut String,
    members: impl Iterator<Item = (&'a str, &'a Datum, &'a Schema)>,
) -> Result<()> {
    out.push('{');
    for (index, (name, value, schema)) in members.enumerate() {
        out.push_str(if index == 0 { "" } else { "," });
        write_text(out, name);
        out.push(':');
        write(out, value, schema)?;
    }
    out.push('}');
    Ok(())
}

/// Returns the type of a date or a time, and its microseconds since 1970 or midnight.
fn time_of(value: &Datum, schema: &Schema) -> Option<(Type, i64)> {
    let (number, unit) = match *value {
        Datum::Date(days) => (days.into(), "Date"),
        Datum::Time(millis) => (millis.into(), "Time"),
        Datum::Timestamp(millis) => (millis, "Timestamp"),
        _ => {
            let of_debezium = schema
                .name()
                .and_then(|it| it.strip_prefix("io.debezium.time."));
            (
                value.as_i64()?,
                of_debezium.or(schema.parameter(LOGICAL_TYPE))?,
            )
        }
    };

    Some(match unit {
        "Date" => (Type::Date, number.saturating_mul(DAY_MICROS)),
        "Time" => (Type::Time, number.saturating_mul(1000)),
        "MicroTime" | "time-micros" => (Type::Time, number),
        "NanoTime" => (Type::Time, number / 1000),
        "Timestamp" | "local-timestamp-millis" => (Type::Timestamp, number.saturating_mul(1000)),
        "MicroTimestamp" | "timestamp-micros" | "local-timestamp-micros" => {
            (Type::Timestamp, number)
        }
        "NanoTimestamp" | "timestamp-nanos" | "local-timestamp-nanos" => {
            (Type::Timestamp, number.div_euclid(1000))
        }
        _ => return None,
    })
}

fn time_text(kind: Type, micros: i64) -> String {
    let days = micros.div_euclid(DAY_MICROS);
    let value = match kind {
        Type::Date if DAYS.contains(&days) => Value::Date(days as i32),
        Type::Timestamp if DAYS.contains(&days) => Value::Timestamp(micros),
        Type::Time if (0..=DAY_MICROS).contains(&micros) => Value::Time(micros),
        // This fails only a source that has a column for it.
        _ => return format!("{micros} microseconds"),
    };
    value.to_text(kind, &Zone::utc())
}

fn variable_decimal(parts: &[Datum]) -> Option<Decimal> {
    let [Datum::Int32(scale), digits] = parts else {
        return None;
    };
    decimal(digits.as_bytes()?, *scale)
}
