//! What Connect's `JsonConverter` writes with `schemas.enable=true`, its default:
//! `{"schema": …, "payload": …}`.
//!
//! A payload cannot be read without its schema: a decimal is base64, a date is a number, and a map
//! may be a list of pairs. [`Envelope::payload`] turns it into plain JSON. It validates nothing, so
//! a value that does not fit its schema stays as it is.
use crate::{
    eval::{RowError, print_date, print_timestamp},
    json::Json,
    text::{Field, SqlType},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use schema::{
    data::Decimal,
    json::{Dialect, Writer},
};

/// Limits the digits and the scale of a decimal, because printing takes time in proportion to the
/// square of its length.
const MAX_DIGITS: u32 = 1000;
/// The precision of a decimal whose schema names no higher one, as for the formats of the registry.
const DEFAULT_PRECISION: u32 = 64;
const NANOS_PER_MS: i64 = 1_000_000;
/// Debezium's type for a NUMERIC without a scale.
const VARIABLE_SCALE: &str = "VariableScaleDecimal";
const NULL: &Json<'static> = &Json::Null;

/// Stands for a decimal whose values have scales of their own.
pub const ANY_DECIMAL: SqlType = SqlType::Decimal {
    precision: 0,
    scale: 0,
};

/// A key or a value that has its schema with it.
#[derive(Debug)]
pub struct Envelope<'a>(Json<'a>);

impl<'a> Envelope<'a> {
    /// Rules nearly all other data out without parsing it.
    #[inline]
    pub fn may_be(bytes: &[u8]) -> bool {
        let [b'{', rest @ ..] = bytes else {
            return false;
        };
        let rest = rest.trim_ascii_start();
        // A tool that sorts names puts the payload first.
        begins_with_schema(rest) || (rest.starts_with(b"\"payload\"") && ends_with_schema(rest))
    }

    /// Returns `None` unless the bytes are an object of exactly a payload and a schema of Connect,
    /// which may be null.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        Self::may_be(bytes).then_some(())?;
        let json = Json::parse(str::from_utf8(bytes).ok()?).ok()?;
        let schema = json.get("schema")?;
        let is_envelope = matches!(&json, Json::Object(members) if members.len() == 2)
            && json.get("payload").is_some()
            && (matches!(schema, Json::Null) || sql_type(schema).is_some());
        is_envelope.then_some(Self(json))
    }

    /// Returns the payload as plain JSON, with dates and times as text. It fails if a decimal
    /// cannot be read.
    pub fn payload(&self) -> Result<String, RowError> {
        self.payload_as(&SqlType::String)
    }

    /// Returns the payload as the format JSON has a value of this type. Fields that the type lacks
    /// are null.
    pub fn payload_as(&self, target: &SqlType) -> Result<String, RowError> {
        plain(
            member(&self.0, "payload"),
            member(&self.0, "schema"),
            target,
        )
    }

    /// Whether the schema is not null.
    pub fn has_schema(&self) -> bool {
        !matches!(member(&self.0, "schema"), Json::Null)
    }

    /// Returns the type of the payload, with the names of its schema. `None` if the schema is null.
    pub fn sql_type(&self) -> Option<SqlType> {
        sql_type(member(&self.0, "schema"))
    }

    /// Returns the payload's field of this name, in any case.
    pub fn field(&self, name: &str) -> Option<&Json<'_>> {
        let Json::Object(fields) = member(&self.0, "payload") else {
            return None;
        };
        fields
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    }
}

#[inline]
fn begins_with_schema(bytes: &[u8]) -> bool {
    let value = bytes
        .strip_prefix(b"\"schema\"")
        .and_then(|rest| rest.trim_ascii_start().strip_prefix(b":"));
    matches!(value.map(<[u8]>::trim_ascii_start), Some([b'{' | b'n', ..]))
}

fn ends_with_schema(bytes: &[u8]) -> bool {
    let last_value = bytes
        .trim_ascii_end()
        .strip_suffix(b"}")
        .map(<[u8]>::trim_ascii_end);
    matches!(last_value, Some([.., b'}' | b'l']))
        && str::from_utf8(bytes).is_ok_and(|text| text.contains("\"schema\""))
}

fn member<'j>(json: &'j Json<'j>, name: &str) -> &'j Json<'j> {
    json.get(name).unwrap_or(NULL)
}

fn text<'j>(json: &'j Json<'j>, name: &str) -> Option<&'j str> {
    match json.get(name)? {
        Json::String(text) => Some(text),
        Json::Number(digits) => Some(digits),
        _ => None,
    }
}

fn fields<'j>(schema: &'j Json<'j>) -> &'j [Json<'j>] {
    if let Json::Array(fields) = member(schema, "fields") {
        fields
    } else {
        &[]
    }
}

fn logical_type<'j>(schema: &'j Json<'j>) -> Option<&'j str> {
    let name = text(schema, "name")?;
    // Debezium's `Date`, `Time` and `Timestamp` have the units of Connect's.
    [
        "org.apache.kafka.connect.data.",
        "io.debezium.time.",
        "io.debezium.data.",
    ]
    .iter()
    .find_map(|prefix| name.strip_prefix(*prefix))
}

/// Returns the type of a time or a timestamp, and how many of its units make a millisecond.
fn time_unit(logical_type: &str) -> Option<(SqlType, i64)> {
    Some(match logical_type {
        "Time" => (SqlType::Time, 1),
        "MicroTime" => (SqlType::Time, 1000),
        "NanoTime" => (SqlType::Time, NANOS_PER_MS),
        "Timestamp" => (SqlType::Timestamp, 1),
        "MicroTimestamp" => (SqlType::Timestamp, 1000),
        "NanoTimestamp" => (SqlType::Timestamp, NANOS_PER_MS),
        _ => return None,
    })
}

fn digit_count(json: &Json<'_>, name: &str) -> Option<i32> {
    let number: i32 = text(json, name)?.parse().ok()?;
    (number.unsigned_abs() <= MAX_DIGITS).then_some(number)
}

fn sql_type(schema: &Json<'_>) -> Option<SqlType> {
    Some(match (text(schema, "type")?, logical_type(schema)) {
        ("bytes", Some("Decimal")) => {
            let [scale, precision] = ["scale", "connect.decimal.precision"].map(|name| {
                digit_count(member(schema, "parameters"), name)
                    .unwrap_or(0)
                    .max(0)
                    .unsigned_abs()
            });
            SqlType::Decimal {
                precision: precision
                    .max(scale + DEFAULT_PRECISION / 2)
                    .max(DEFAULT_PRECISION),
                scale,
            }
        }
        ("int32", Some("Date")) => SqlType::Date,
        ("int32", Some("Time")) => SqlType::Time,
        ("int64", Some("Timestamp")) => SqlType::Timestamp,
        // SQL's times have milliseconds, and text keeps all digits.
        ("int64", Some(name)) if time_unit(name).is_some() => SqlType::String,
        ("struct", Some(VARIABLE_SCALE)) => ANY_DECIMAL,
        ("boolean", _) => SqlType::Boolean,
        ("int8" | "int16" | "int32", _) => SqlType::Integer,
        ("int64", _) => SqlType::Bigint,
        ("float" | "double", _) => SqlType::Double,
        ("string", _) => SqlType::String,
        ("bytes", _) => SqlType::Bytes,
        ("array", _) => SqlType::array(sql_type(member(schema, "items"))?),
        ("map", _) => SqlType::map(SqlType::String, sql_type(member(schema, "values"))?),
        ("struct", _) => {
            let mut columns = Vec::new();
            for field in fields(schema) {
                columns.push(Field {
                    name: text(field, "field")?.to_owned(),
                    kind: sql_type(field)?,
                });
            }
            SqlType::Struct(columns.into())
        }
        _ => return None,
    })
}

fn plain(value: &Json<'_>, schema: &Json<'_>, target: &SqlType) -> Result<String, RowError> {
    let mut json = String::new();
    write(
        &mut Writer::new(&mut json, &Dialect::SQL),
        value,
        schema,
        target,
    )?;
    Ok(json)
}

fn write(
    out: &mut Writer<'_, String>,
    value: &Json<'_>,
    schema: &Json<'_>,
    target: &SqlType,
) -> Result<(), RowError> {
    let is_map = text(schema, "type") == Some("map");
    let element: &SqlType = match target {
        SqlType::Array(element) | SqlType::Map(_, element) => element,
        other => other,
    };
    match (value, logical_type(schema)) {
        (Json::String(base64), Some("Decimal")) if *target != SqlType::Bytes => {
            out.raw(&decimal(base64, member(schema, "parameters"))?);
        }
        (Json::Object(_), Some(VARIABLE_SCALE)) if !matches!(target, SqlType::Struct(_)) => {
            out.raw(&decimal(text(value, "value").unwrap_or_default(), value)?);
        }
        (Json::Number(digits), Some(name)) => {
            out.raw(time(digits, name, target).as_deref().unwrap_or(digits));
        }
        (Json::Array(entries), _) if is_map => out.object(entries, |out, entry| {
            let pair = if let Json::Array(pair) = entry {
                &pair[..]
            } else {
                &[]
            };
            let [key, value] = pair else {
                return Err(RowError::from("an entry of a map is not a pair"));
            };
            let key = plain(key, member(schema, "keys"), &SqlType::String)?;
            match Json::parse(&key)? {
                Json::String(name) => out.key(&name),
                _ => out.key(&key),
            }
            write(out, value, member(schema, "values"), element)
        })?,
        (Json::Array(items), _) => {
            out.array(items, |out, item| {
                write(out, item, member(schema, "items"), element)
            })?;
        }
        (Json::Object(members), _) => {
            out.object(members.iter().enumerate(), |out, (index, (name, value))| {
                out.key(name);
                // The converter writes fields in the order of their schema.
                let mut candidates = fields(schema).get(index).into_iter().chain(fields(schema));
                let field = candidates.find(|field| text(field, "field") == Some(&**name));
                let (value, target) = match target {
                    SqlType::Struct(columns) => column_of(name, columns)
                        .map_or((NULL, target), |column| (value, &column.kind)),
                    _ => (value, element),
                };
                write(
                    out,
                    value,
                    field.unwrap_or_else(|| member(schema, "values")),
                    target,
                )
            })?;
        }
        (scalar, _) => out.raw(&scalar.to_string()),
    }
    Ok(())
}

/// Returns the column that a member of a JSON object fills: the one with its name, or else with its
/// name in any case.
pub fn column_of<'c>(name: &str, columns: &'c [Field]) -> Option<&'c Field> {
    let exact = columns.iter().find(|column| column.name == name);
    exact.or_else(|| {
        columns
            .iter()
            .find(|column| column.name.eq_ignore_ascii_case(name))
    })
}

fn decimal(base64: &str, parameters: &Json<'_>) -> Result<String, RowError> {
    let bytes = STANDARD
        .decode(base64)
        .ok()
        .filter(|bytes| (1..=MAX_DIGITS as usize).contains(&bytes.len()));
    let (bytes, scale) = bytes
        .zip(digit_count(parameters, "scale"))
        .ok_or("a decimal has no scale, is not base64, or is too long")?;
    Ok(Decimal::from_signed_bytes(&bytes, scale).to_plain_string())
}

/// Returns the JSON of a date or a time for a column, or `None` if the number stays as it is.
fn time(digits: &str, logical_type: &str, target: &SqlType) -> Option<String> {
    const DAY_MS: i64 = 86_400_000;
    let number: i64 = digits.parse().ok()?;
    let (source, ms, per_ms) = if logical_type == "Date" {
        (SqlType::Date, number.checked_mul(DAY_MS)?, 1)
    } else {
        let (source, per_ms) = time_unit(logical_type)?;
        (source, number.div_euclid(per_ms), per_ms)
    };
    let text = match (target, source) {
        (SqlType::Time | SqlType::Timestamp, _) => return Some(ms.to_string()),
        (SqlType::Date, _) => return Some(ms.div_euclid(DAY_MS).to_string()),
        (SqlType::String, SqlType::Date) => print_date(number.try_into().ok()?).ok()?,
        (SqlType::String, SqlType::Timestamp) => print_timestamp(ms).ok()?,
        (SqlType::String, _) if (0..DAY_MS).contains(&ms) => {
            print_timestamp(ms).ok()?.split_once('T')?.1.to_owned()
        }
        _ => return None,
    };

    // The leading 1 keeps the zeros of the digits below a millisecond.
    let fraction = (per_ms + number.rem_euclid(per_ms)).to_string();
    Some(format!("\"{text}{}\"", &fraction[1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRICE: &str = r#""type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}"#;

    #[test]
    fn a_payload_becomes_plain_json() {
        let map = format!(r#""type":"map","keys":{{"type":"int32"}},"values":{{{PRICE}}}"#);
        let row = format!(r#""type":"struct","fields":[{{"field":"p",{PRICE}}}]"#);
        for (schema, payload, expected) in [
            (PRICE, r#""BNI=""#, Some("12.34")),
            (PRICE, r#""/w==""#, Some("-0.01")),
            (PRICE, "12.30", Some("12.30")),
            (
                r#""type":"int64","name":"io.debezium.time.MicroTimestamp""#,
                "1000007",
                Some(r#""1970-01-01T00:00:01.000007""#),
            ),
            (
                r#""type":"int64","name":"io.debezium.time.NanoTime""#,
                "60000000007",
                Some(r#""00:01:00.000000007""#),
            ),
            (
                r#""type":"struct","name":"io.debezium.data.VariableScaleDecimal""#,
                r#"{"scale":3,"value":"BNI="}"#,
                Some("1.234"),
            ),
            (PRICE, "null", Some("null")),
            (PRICE, r#""!""#, None),
            (&*map, r#"[[1,"BNI="]]"#, Some(r#"{"1":12.34}"#)),
            (
                &*row,
                r#"{"x":9007199254740993,"p":"BNI="}"#,
                Some(r#"{"x":9007199254740993,"p":12.34}"#),
            ),
            (
                r#""type":"int32","name":"org.apache.kafka.connect.data.Date""#,
                "1",
                Some(r#""1970-01-02""#),
            ),
        ] {
            let record = format!(r#"{{"schema":{{{schema}}},"payload":{payload}}}"#);
            let found = Envelope::parse(record.as_bytes()).unwrap().payload();
            assert_eq!(found.ok().as_deref(), expected, "{record}");
        }
    }

    #[test]
    fn a_time_gets_the_unit_of_its_column() {
        for (name, payload, target, expected) in [
            (
                "MicroTimestamp",
                86_400_000_007_i64,
                SqlType::Timestamp,
                "86400000",
            ),
            (
                "MicroTimestamp",
                86_400_000_007,
                SqlType::Bigint,
                "86400000007",
            ),
            ("MicroTimestamp", 86_400_000_007, SqlType::Date, "1"),
            ("NanoTimestamp", -1, SqlType::Timestamp, "-1"),
            ("MicroTime", 5000, SqlType::Time, "5"),
            ("Date", 1, SqlType::Timestamp, "86400000"),
            ("Date", -1, SqlType::Date, "-1"),
        ] {
            let record = format!(
                r#"{{"payload": {payload}, "schema": {{"type":"int64","name":"io.debezium.time.{name}"}}}}"#
            );
            assert_eq!(
                Envelope::parse(record.as_bytes())
                    .unwrap()
                    .payload_as(&target)
                    .unwrap(),
                expected,
                "{record}"
            );
        }
    }

    #[test]
    fn other_objects_are_no_envelopes() {
        for record in [
            r#"{"schema":"public","payload":1}"#,
            r#"{"schema":{"type":"object"},"payload":1}"#,
            r#"{"schema":null,"payload":1,"id":2}"#,
            r#"{"schema":null,"id":2}"#,
        ] {
            assert!(Envelope::parse(record.as_bytes()).is_none(), "{record}");
        }
    }
}
