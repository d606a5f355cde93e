//! What Connect's `JsonConverter` writes with `schemas.enable=true`, its default: `{"schema": …, "payload": …}`.
//!
//! A payload cannot be read without its schema: a decimal is base64, a date is a number, and a map may be a list of pairs.
//! [`Envelope::payload`] turns it into plain JSON. It validates nothing, so a value that does not fit its schema stays as it is.
use crate::{
    eval::{RowError, print_date, print_time, print_timestamp},
    json::{Dates, Json},
    text::{Field, SqlType},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use schema::{
    data::Decimal,
    json::{Dialect, Writer},
};

/// Limits the digits and the scale of a decimal, because printing takes time in proportion to the square of its length.
const MAX_DIGITS: u32 = 1000;
/// The precision of a decimal whose schema names no higher one, as for the formats of the registry.
const DEFAULT_PRECISION: u32 = 64;
const NULL: &Json<'static> = &Json::Null;

/// A key or a value that has its schema with it.
#[derive(Debug)]
pub struct Envelope<'a>(Json<'a>);

impl<'a> Envelope<'a> {
    /// Rules nearly all other data out by its first bytes.
    #[inline]
    pub fn may_be(bytes: &[u8]) -> bool {
        let [b'{', rest @ ..] = bytes else { return false };
        let rest = rest.trim_ascii_start();
        rest.starts_with(b"\"schema\"") || rest.starts_with(b"\"payload\"")
    }

    /// Returns `None` unless the bytes are an object of exactly a payload and a schema of Connect, which may be null.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        Self::may_be(bytes).then_some(())?;
        let json = Json::parse(str::from_utf8(bytes).ok()?).ok()?;
        let schema = json.get("schema")?;
        let is_envelope = matches!(&json, Json::Object(members) if members.len() == 2)
            && json.get("payload").is_some()
            && (matches!(schema, Json::Null) || sql_type(schema).is_some());
        is_envelope.then_some(Self(json))
    }

    /// Returns the payload as plain JSON. It fails if a decimal cannot be read.
    pub fn payload(&self, dates: Dates) -> Result<String, RowError> {
        plain(member(&self.0, "payload"), member(&self.0, "schema"), dates)
    }

    /// Returns the type of the payload, with the names of its schema. `None` if the schema is null.
    pub fn sql_type(&self) -> Option<SqlType> {
        sql_type(member(&self.0, "schema"))
    }

    /// Whether the payload has a field of this name, in any case.
    pub fn has_field(&self, name: &str) -> bool {
        let Json::Object(fields) = member(&self.0, "payload") else { return false };
        fields.iter().any(|(known, _)| known.eq_ignore_ascii_case(name))
    }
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
    if let Json::Array(fields) = member(schema, "fields") { fields } else { &[] }
}

fn logical_type<'j>(schema: &'j Json<'j>) -> Option<&'j str> {
    let name = text(schema, "name")?;
    // Debezium's `Date`, `Time` and `Timestamp` have the units of Connect's.
    ["org.apache.kafka.connect.data.", "io.debezium.time."]
        .iter()
        .find_map(|prefix| name.strip_prefix(*prefix))
}

fn parameter(schema: &Json<'_>, name: &str) -> Option<i32> {
    let number: i32 = text(member(schema, "parameters"), name)?.parse().ok()?;
    (number.unsigned_abs() <= MAX_DIGITS).then_some(number)
}

fn sql_type(schema: &Json<'_>) -> Option<SqlType> {
    Some(match (text(schema, "type")?, logical_type(schema)) {
        ("bytes", Some("Decimal")) => {
            let [scale, precision] = ["scale", "connect.decimal.precision"]
                .map(|name| parameter(schema, name).unwrap_or(0).max(0).unsigned_abs());
            SqlType::Decimal {
                precision: precision.max(scale + DEFAULT_PRECISION / 2).max(DEFAULT_PRECISION),
                scale,
            }
        }
        ("int32", Some("Date")) => SqlType::Date,
        ("int32", Some("Time")) => SqlType::Time,
        ("int64", Some("Timestamp")) => SqlType::Timestamp,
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
                columns.push(Field { name: text(field, "field")?.to_owned(), kind: sql_type(field)? });
            }
            SqlType::Struct(columns.into())
        }
        _ => return None,
    })
}

fn plain(value: &Json<'_>, schema: &Json<'_>, dates: Dates) -> Result<String, RowError> {
    let mut json = String::new();
    write(&mut Writer::new(&mut json, &Dialect::SQL), value, schema, dates)?;
    Ok(json)
}

fn write(
    out: &mut Writer<'_, String>,
    value: &Json<'_>,
    schema: &Json<'_>,
    dates: Dates,
) -> Result<(), RowError> {
    let is_map = text(schema, "type") == Some("map");
    match (value, logical_type(schema)) {
        (Json::String(base64), Some("Decimal")) => {
            let decimal = decimal(base64, schema);
            out.raw(
                &decimal.ok_or("a decimal has no scale, is not base64, or is too long")?.to_plain_string(),
            );
        }
        (Json::Number(digits), Some(name)) if dates == Dates::Text => match time(digits, name) {
            Some(time) => out.string(&time),
            None => out.raw(digits),
        },
        (Json::Array(entries), _) if is_map => out.object(entries, |out, entry| {
            let pair = if let Json::Array(pair) = entry { &pair[..] } else { &[] };
            let [key, value] = pair else { return Err(RowError::from("an entry of a map is not a pair")) };
            let key = plain(key, member(schema, "keys"), Dates::Text)?;
            match Json::parse(&key)? {
                Json::String(name) => out.key(&name),
                _ => out.key(&key),
            }
            write(out, value, member(schema, "values"), dates)
        })?,
        (Json::Array(items), _) => {
            out.array(items, |out, item| write(out, item, member(schema, "items"), dates))?;
        }
        (Json::Object(members), _) => {
            out.object(members.iter().enumerate(), |out, (index, (name, value))| {
                out.key(name);
                // The converter writes fields in the order of their schema.
                let mut candidates = fields(schema).get(index).into_iter().chain(fields(schema));
                let field = candidates.find(|field| text(field, "field") == Some(&**name));
                write(out, value, field.unwrap_or_else(|| member(schema, "values")), dates)
            })?;
        }
        (scalar, _) => out.raw(&scalar.to_string()),
    }
    Ok(())
}

fn decimal(base64: &str, schema: &Json<'_>) -> Option<Decimal> {
    let bytes =
        STANDARD.decode(base64).ok().filter(|bytes| (1..=MAX_DIGITS as usize).contains(&bytes.len()))?;
    Some(Decimal::from_signed_bytes(&bytes, parameter(schema, "scale")?))
}

fn time(digits: &str, logical_type: &str) -> Option<String> {
    match logical_type {
        "Date" => print_date(digits.parse().ok()?).ok(),
        "Time" => digits.parse().ok().filter(|ms| (0..86_400_000).contains(ms)).map(print_time),
        "MicroTimestamp" => {
            let micros: i64 = digits.parse().ok()?;
            Some(format!("{}{:03}", print_timestamp(micros.div_euclid(1000)).ok()?, micros.rem_euclid(1000)))
        }
        "Timestamp" => print_timestamp(digits.parse().ok()?).ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRICE: &str =
        r#""type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}"#;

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
            (PRICE, "null", Some("null")),
            (PRICE, r#""!""#, None),
            (&*map, r#"[[1,"BNI="]]"#, Some(r#"{"1":12.34}"#)),
            (&*row, r#"{"x":9007199254740993,"p":"BNI="}"#, Some(r#"{"x":9007199254740993,"p":12.34}"#)),
            (r#""type":"int32","name":"org.apache.kafka.connect.data.Date""#, "1", Some(r#""1970-01-02""#)),
        ] {
            let record = format!(r#"{{"schema":{{{schema}}},"payload":{payload}}}"#);
            let found = Envelope::parse(record.as_bytes()).unwrap().payload(Dates::Text);
            assert_eq!(found.ok().as_deref(), expected, "{record}");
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
