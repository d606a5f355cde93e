//! Keys and values of formats with schemas as people write them in tests: as JSON.
//!
//! Names of fields are found in any case, and a field that is left out is null.
use super::{
    Codec,
    registered::{Records, RegistryCodec},
};
use crate::catalogue::Format;
use base64::{Engine, engine::general_purpose::STANDARD};
use schema::data::{Decimal, Kind, Logical, Schema, Value};
use serde_json::{Map, Value as Json};

type Result<T> = std::result::Result<T, String>;

impl Codec {
    /// Writes a key or a value with the newest schema of its topic. `None` for formats without
    /// schemas.
    pub fn encode_example(&self, json: &Json) -> Option<Result<Vec<u8>>> {
        let registered = self.registered.as_ref()?;
        Some(encode(registered, self.format, json))
    }

    /// Shows a key or a value. `None` for formats without schemas.
    pub fn decode_example(&self, bytes: &[u8]) -> Option<Result<Json>> {
        let registered = self.registered.as_ref()?;
        Some(if self.format == Format::JsonSr {
            let text = String::from_utf8_lossy(bytes.get(5..).unwrap_or_default());
            parse_exactly(&text).map_err(|error| error.to_string())
        } else {
            let data = registered.decode(bytes).map_err(|error| error.to_string());
            data.map(|data| {
                data.schema
                    .map_or(Json::Null, |schema| shown(&schema, &data.value))
            })
        })
    }
}

fn encode(registered: &RegistryCodec, format: Format, json: &Json) -> Result<Vec<u8>> {
    let text = |error: schema::Error| error.to_string();
    match &registered.records {
        Records::Columns(message) => {
            let mut bytes = Vec::new();
            message
                .write(&value(message.schema(), json)?, &mut bytes)
                .map_err(text)?;
            Ok(bytes)
        }
        Records::Registry {
            codec,
            registry,
            is_key,
        } => {
            let subject = format!(
                "{}-{}",
                registered.topic,
                if *is_key { "key" } else { "value" }
            );
            let id = registry.latest(&subject).map_err(text)?.id;
            if format == Format::JsonSr {
                return Ok([&[0][..], &id.to_be_bytes(), json.to_string().as_bytes()].concat());
            }
            let schema = codec.schema(id).map_err(text)?;
            codec.encode_with(id, &value(&schema, json)?).map_err(text)
        }
    }
}

fn value(schema: &Schema, json: &Json) -> Result<Value> {
    let wrong = || format!("{json} is not a value of {schema}");
    let text = || match json {
        Json::String(text) => text.clone(),
        other => other.to_string(),
    };
    let integer = || {
        json.as_i64()
            .or_else(|| text().parse().ok())
            .ok_or_else(wrong)
    };
    let int = || integer().and_then(|number| i32::try_from(number).map_err(|_| wrong()));
    Ok(match (schema.logical(), schema.kind(), json) {
        (_, _, Json::Null) => schema.default().cloned().unwrap_or_default(),
        (Some(Logical::Decimal { scale }), ..) => {
            let decimal: Decimal = text().parse().map_err(|_| wrong())?;
            decimal.with_scale(scale).ok_or_else(wrong)?.into()
        }
        (Some(Logical::Date), ..) => Value::Date(int()?),
        (Some(Logical::Time), ..) => Value::Time(int()?),
        (Some(Logical::Timestamp), ..) => Value::Timestamp(integer()?),
        (_, Kind::Int8, _) => Value::Int8(integer()?.try_into().map_err(|_| wrong())?),
        (_, Kind::Int16, _) => Value::Int16(integer()?.try_into().map_err(|_| wrong())?),
        (_, Kind::Int32, _) => Value::Int32(int()?),
        (_, Kind::Int64, _) => Value::Int64(integer()?),
        (_, Kind::Float32, _) => Value::Float32(text().parse().map_err(|_| wrong())?),
        (_, Kind::Float64, _) => Value::Float64(text().parse().map_err(|_| wrong())?),
        (_, Kind::Boolean, _) => Value::Boolean(json.as_bool().ok_or_else(wrong)?),
        (_, Kind::String, _) => text().into(),
        (_, Kind::Bytes, _) => STANDARD.decode(text()).map_err(|_| wrong())?.into(),
        (_, Kind::Array(items), Json::Array(values)) => Value::Array(
            values
                .iter()
                .map(|json| value(items, json))
                .collect::<Result<_>>()?,
        ),
        (_, Kind::Map(keys, values), Json::Object(entries)) => {
            let entry = |(name, json): (&String, &Json)| {
                Ok((
                    value(keys, &Json::from(name.as_str()))?,
                    value(values, json)?,
                ))
            };
            Value::Map(entries.iter().map(entry).collect::<Result<_>>()?)
        }
        (_, Kind::Struct(fields), Json::Object(entries)) => {
            let field = |field: &schema::data::Field| {
                let same = |(name, _): &(&String, &Json)| name.eq_ignore_ascii_case(&field.name);
                let found = entries.get(field.name.as_str());
                let found = found.or_else(|| entries.iter().find(same).map(|(_, json)| json));
                value(&field.schema, found.unwrap_or(&Json::Null))
            };
            Value::Struct(fields.iter().map(field).collect::<Result<_>>()?)
        }
        _ => return Err(wrong()),
    })
}

fn shown(schema: &Schema, value: &Value) -> Json {
    match (schema.kind(), value) {
        (_, Value::Null) => Json::Null,
        (_, Value::Boolean(value)) => (*value).into(),
        (_, Value::Float32(number)) => (*number).into(),
        (_, Value::Float64(number)) => (*number).into(),
        (_, Value::String(text)) => text.as_str().into(),
        (_, Value::Bytes(bytes)) => STANDARD.encode(bytes).into(),
        (_, Value::Decimal(decimal)) => {
            let digits = decimal.to_plain_string();
            parse_exactly(&digits).unwrap_or(Json::String(digits))
        }
        (_, Value::Date(number) | Value::Time(number)) => (*number).into(),
        (_, Value::Timestamp(number)) => (*number).into(),
        (Kind::Array(items), Value::Array(values)) => {
            values.iter().map(|value| shown(items, value)).collect()
        }
        (Kind::Map(keys, values), Value::Map(entries)) => {
            let entry = |(key, value): &(Value, Value)| {
                let name = match shown(keys, key) {
                    Json::String(name) => name,
                    other => other.to_string(),
                };
                (name, shown(values, value))
            };
            entries.iter().map(entry).collect::<Map<_, _>>().into()
        }
        (Kind::Struct(fields), Value::Struct(values)) => {
            let field = |(field, value): (&schema::data::Field, &Value)| {
                (field.name.to_string(), shown(&field.schema, value))
            };
            fields
                .iter()
                .zip(values)
                .map(field)
                .collect::<Map<_, _>>()
                .into()
        }
        (_, number) => number.as_i64().into(),
    }
}

/// Parses JSON that may have comments. A number that would lose digits becomes a string.
pub fn parse_exactly(text: &str) -> serde_json::Result<Json> {
    let is_digit = |character: char| character.is_ascii_digit() || character == '-';
    let mut clean = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(next) =
        rest.find(|character| matches!(character, '"' | '/') || is_digit(character))
    {
        clean.push_str(&rest[..next]);
        rest = &rest[next..];
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |end| end + 2)
        } else if rest.starts_with(is_digit) {
            let end = rest.find(|character| !is_digit(character) && !".eE+".contains(character));
            let number = &rest[..end.unwrap_or(rest.len())];
            let quote = if loses_digits(number) { "\"" } else { "" };
            clean.extend([quote, number, quote]);
            number.len()
        } else {
            let length = if rest.starts_with('"') {
                string_length(rest)
            } else {
                1
            };
            clean.push_str(&rest[..length]);
            length
        };
        rest = &rest[length..];
    }
    serde_json::from_str(&(clean + rest))
}

fn loses_digits(number: &str) -> bool {
    let kept = || {
        serde_json::from_str::<Json>(number)
            .ok()?
            .to_string()
            .parse::<Decimal>()
            .ok()
    };
    let is_changed = |given: Decimal| kept().is_some_and(|kept| kept.compare(&given).is_ne());
    number.len() > 15 && number.parse().is_ok_and(is_changed)
}

/// Length of the JSON string that begins here.
fn string_length(text: &str) -> usize {
    let mut escaped = false;
    for (place, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return place + 1,
            _ => {}
        }
    }
    text.len()
}
