//! JsonConverter: JSON, with the schema beside the value or without one.
//!
//! With `schemas.enable` a record is `{"schema": {...}, "payload": ...}`. The text of a schema is
//! read and written once and then cached. Strings share the memory of the record.
//!
//! As in Java, numbers may begin with zeros, and what follows the first value is ignored.
//!
//! Where Java changes a value in silence, this fails: `"12"` for an integer (Java: 0), or 300 for
//! an `int8` (Java: 44).

mod reader;
mod schemas;
mod write;

use self::{
    reader::Reader,
    schemas::SchemaCache,
    write::{Encoder, Writer},
};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, keys},
    connector::Converter,
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use schema::{
    data::{Data, Decimal, Field, Kind, Logical, Schema, Value},
    json::{Dialect, Token},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

const REPLACE_NULL: &str = "replace.null.with.default";
const SIZE_MARGIN: usize = 64;
/// A small record after a large one wastes no more than this.
const MAX_EXPECTED_SIZE: usize = 8 << 10;

pub(super) fn definition() -> ConfigDef {
    let key = |name, kind, default: &str| Key::new(name, kind).default(default);
    super::common_definition()
        .define(
            key("schemas.enable", Type::Boolean, "true")
                .importance(Importance::High)
                .group("Schemas", 0)
                .doc(
                    "Whether each key and value has its schema beside it: `{\"schema\": ..., \
                     \"payload\": ...}`. Set it to `false` for plain JSON.",
                ),
        )
        .define(
            key("schemas.cache.size", Type::Int, "1000")
                .importance(Importance::High)
                .group("Schemas", 1)
                .doc("Maximum number of cached schemas."),
        )
        .define(
            keys::optional(
                "schema.content",
                "The schema of all records, as JSON. The records are then read as plain JSON. \
                 For sink connectors.",
            )
            .importance(Importance::High)
            .group("Schemas", 2),
        )
        .define(
            key("decimal.format", Type::String, "BASE64")
                .importance(Importance::Low)
                .group("Serialization", 0)
                .doc(
                    "How decimals are written: `BASE64`, or `NUMERIC` for JSON numbers. Both can \
                     be read.",
                )
                .one_of_any_case(&["BASE64", "NUMERIC"]),
        )
        .define(
            key("replace.null.with.default", Type::Boolean, "false")
                .importance(Importance::Low)
                .group("Serialization", 1)
                .doc(
                    "Whether a field that is null and has a default value gets that value. If this \
                     is not set, only a field that is absent or required gets it.",
                ),
        )
}

/// Which fields without a value get the default of their schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defaults {
    Always,
    /// A null in an optional field is a value, which stays.
    AbsentOrRequired,
    Never,
}

impl Defaults {
    fn new(config: &Config) -> Self {
        if config.boolean(REPLACE_NULL) {
            Self::Always
        } else if config.settings().contains_key(REPLACE_NULL) {
            Self::Never
        } else {
            Self::AbsentOrRequired
        }
    }

    fn for_null(self, schema: &Schema) -> Option<&Value> {
        let is_kept = self == Self::AbsentOrRequired && schema.is_optional();
        self.for_absent(schema).filter(|_| !is_kept)
    }

    fn for_absent(self, schema: &Schema) -> Option<&Value> {
        schema.default().filter(|_| self != Self::Never)
    }
}

pub(super) struct Json {
    has_schemas: bool,
    /// The schema of all records, if the settings have one.
    fixed: Option<Arc<Schema>>,
    schemas: SchemaCache,
    encoder: Encoder,
    /// A little more than the size of the last record, so that a buffer seldom grows.
    expected_size: AtomicUsize,
}

impl Json {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let encoder = Encoder {
            numeric_decimals: config
                .string("decimal.format")
                .eq_ignore_ascii_case("NUMERIC"),
            defaults: Defaults::new(config),
        };
        let schemas =
            SchemaCache::new(usize::try_from(config.int("schemas.cache.size")).unwrap_or(0));
        let fixed = match config.optional_string("schema.content").unwrap_or_default() {
            "" => None,
            text => schemas.read(
                &Arc::new(text.to_owned().into()),
                0..text.len(),
                encoder.defaults,
            )?,
        };
        Ok(Self {
            has_schemas: config.boolean("schemas.enable"),
            fixed,
            schemas,
            encoder,
            expected_size: AtomicUsize::new(SIZE_MARGIN),
        })
    }

    fn read(&self, bytes: Option<&Bytes>, is_exact: bool) -> Result<Data> {
        let Some(bytes) = bytes else {
            return Ok(Data::null());
        };
        let buffer = Arc::new(bytes.clone());
        let mut reader = Reader::new(&buffer);
        reader.is_exact = is_exact;

        let decoded = match (self.has_schemas, &self.fixed) {
            _ if reader.is_at_end() => {
                return if self.has_schemas {
                    Err(no_envelope())
                } else {
                    Ok(Data::null())
                };
            }
            (true, Some(schema)) => {
                let value = decode(&mut reader, Some(schema), self.encoder.defaults)?;
                Data {
                    schema: Some(Arc::clone(schema)),
                    value,
                }
            }
            (true, None) => self.decode_envelope(&mut reader)?,
            (false, _) => Data::schemaless(decode(&mut reader, None, self.encoder.defaults)?),
        };
        Ok(decoded)
    }

    /// Reads `{"schema": ..., "payload": ...}`. The payload is read at once if its schema came
    /// first.
    fn decode_envelope(&self, reader: &mut Reader<'_>) -> Result<Data> {
        let Token::Object = reader.token()? else {
            return Err(no_envelope());
        };
        let mut schema = None;
        let mut payload = None;
        let mut value = None;
        let mut first = true;

        while let Some(name) = reader.key(&mut first)? {
            match &*name {
                "schema" => schema = Some(self.schemas.read_next(reader, self.encoder.defaults)?),
                "payload" => match &schema {
                    Some(schema) => {
                        value = Some(decode(reader, schema.as_deref(), self.encoder.defaults)?);
                    }
                    None => payload = Some(reader.skip()?),
                },
                _ => return Err(no_envelope()),
            }
        }

        let schema = schema.ok_or_else(no_envelope)?;
        let value = match (value, payload) {
            (Some(value), _) => value,
            (None, Some(range)) => decode(
                &mut reader.at(range.start),
                schema.as_deref(),
                self.encoder.defaults,
            )?,
            (None, None) => return Err(no_envelope()),
        };
        Ok(Data { schema, value })
    }
}

fn no_envelope() -> Error {
    Error::new(
        "JsonConverter with schemas.enable requires \"schema\" and \"payload\" fields and may \
         not contain additional fields. If you are trying to deserialize plain JSON data, set \
         schemas.enable=false in your converter configuration.",
    )
}

impl Converter for Json {
    fn encode(&self, _: &str, data: &Data) -> Result<Option<Bytes>> {
        if data.schema.is_none() && data.value.is_null() {
            return Ok(None);
        }
        let mut json = Vec::with_capacity(self.expected_size.load(Relaxed));
        if self.has_schemas {
            json.extend_from_slice(b"{\"schema\":");
            match &data.schema {
                Some(schema) => json.extend_from_slice(&self.schemas.write(schema, &self.encoder)?),
                None => json.extend_from_slice(b"null"),
            }
            json.extend_from_slice(b",\"payload\":");
        }

        self.encoder.write(
            &mut Writer::new(&mut json, &Dialect::CONNECT),
            data.schema.as_deref(),
            &data.value,
        )?;
        if self.has_schemas {
            json.push(b'}');
        }

        self.expected_size
            .store((json.len() + SIZE_MARGIN).min(MAX_EXPECTED_SIZE), Relaxed);
        Ok(Some(json.into()))
    }

    fn decode(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        self.read(bytes, false)
    }

    fn decode_exactly(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        self.read(bytes, true)
    }
}

/// Reads a value of this schema.
fn decode(reader: &mut Reader<'_>, schema: Option<&Schema>, defaults: Defaults) -> Result<Value> {
    let token = reader.token()?;
    match schema {
        None => decode_plain(reader, token),
        Some(schema) => match token {
            Token::Null => without_value(schema, defaults.for_null(schema)),
            token => decode_as(reader, schema, token, defaults),
        },
    }
}

/// What a null, or a field that is not there, means.
fn without_value(schema: &Schema, default: Option<&Value>) -> Result<Value> {
    match default {
        Some(default) => Ok(default.clone()),
        _ if schema.is_optional() => Ok(Value::Null),
        _ => Err(Error::new(format!(
            "Invalid null value for required {} field",
            schema.kind().name()
        ))),
    }
}

/// Whether a number has other digits than the shortest text of the nearest double. That keeps
/// any 15.
fn loses_digits(text: &str, nearest: f64) -> bool {
    let digits = |text: &str| {
        let all = text
            .split(['e', 'E'])
            .next()
            .unwrap_or(text)
            .replace(['-', '.'], "");
        all.trim_matches('0').to_owned()
    };
    text.len() > 15 && nearest != 0.0 && digits(text) != digits(&format!("{nearest:e}"))
}

fn decode_plain(reader: &mut Reader<'_>, token: Token<'_>) -> Result<Value> {
    Ok(match token {
        Token::Null => Value::Null,
        Token::Boolean(value) => value.into(),
        Token::String(text) => reader.share(text).into(),
        Token::Number(text) => {
            // What neither type can hold keeps its digits.
            let whole = text.parse::<i64>().ok().map(Value::from);
            let is_kept =
                |value: &f64| value.is_finite() && !(reader.is_exact && loses_digits(text, *value));
            let float = || text.parse::<f64>().ok().filter(is_kept).map(Value::from);
            let has_fraction = text.contains(['.', 'e', 'E']);
            match whole.or_else(|| if has_fraction { float() } else { None }) {
                Some(value) => value,
                None => text.parse::<Decimal>()?.into(),
            }
        }
        Token::Array => {
            let mut items = Vec::new();
            let mut first = true;
            while reader.element(&mut first)? {
                let token = reader.token()?;
                items.push(decode_plain(reader, token)?);
            }
            Value::Array(items.into())
        }
        Token::Object => {
            let mut entries = Vec::new();
            let mut first = true;
            while let Some(key) = reader.key(&mut first)? {
                let token = reader.token()?;
                entries.push((
                    Value::String(reader.share(key)),
                    decode_plain(reader, token)?,
                ));
            }
            Value::unique_map(entries.into())
        }
    })
}

fn decode_as(
    reader: &mut Reader<'_>,
    schema: &Schema,
    token: Token<'_>,
    defaults: Defaults,
) -> Result<Value> {
    if let Some(logical) = schema.logical() {
        return decode_logical(logical, &token);
    }
    Ok(match (schema.kind(), token) {
        (Kind::Boolean, Token::Boolean(value)) => value.into(),
        (Kind::Int8, Token::Number(text)) => Value::Int8(integer(text, "INT8")?),
        (Kind::Int16, Token::Number(text)) => Value::Int16(integer(text, "INT16")?),
        (Kind::Int32, Token::Number(text)) => Value::Int32(integer(text, "INT32")?),
        (Kind::Int64, Token::Number(text)) => Value::Int64(integer(text, "INT64")?),
        (Kind::Float32, Token::Number(text)) => {
            Value::Float32(text.parse().map_err(|_| no_number(text))?)
        }
        (Kind::Float64, Token::Number(text)) => {
            Value::Float64(text.parse().map_err(|_| no_number(text))?)
        }
        // JSON has no such numbers, so they are written as strings.
        (Kind::Float32, Token::String(text)) if special(&text).is_some() =>
        {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "none of them loses anything"
            )]
            Value::Float32(special(&text).unwrap_or_default() as f32)
        }
        (Kind::Float64, Token::String(text)) if special(&text).is_some() => special(&text).into(),
        (Kind::String, Token::String(text)) => reader.share(text).into(),
        (Kind::Bytes, Token::String(text)) => BASE64
            .decode(&*text)
            .map_err(|_| Error::new("Invalid bytes field: it is not Base64"))?
            .into(),
        (Kind::Array(items), Token::Array) => {
            let mut values = Vec::new();
            let mut first = true;
            while reader.element(&mut first)? {
                values.push(decode(reader, Some(items), defaults)?);
            }
            Value::Array(values.into())
        }
        (Kind::Map(keys, values), token) => {
            return decode_map(reader, keys, values, &token, defaults);
        }
        (Kind::Struct(fields), Token::Object) => {
            let mut row: Vec<Option<Value>> = vec![None; fields.len()];
            let mut first = true;
            let mut next = 0;
            while let Some(name) = reader.key(&mut first)? {
                // Writers keep the order of the schema, so the next field is the likely one.
                let likely = fields.get(next).filter(|field| field.name == *name);
                match likely.or_else(|| fields.named(&name)) {
                    Some(Field { index, schema, .. }) => {
                        row[*index] = Some(decode(reader, Some(schema), defaults)?);
                        next = index + 1;
                    }
                    None => {
                        reader.skip()?;
                    }
                }
            }

            let mut values = Vec::with_capacity(row.len());
            for (field, value) in fields.iter().zip(row) {
                let absent = || without_value(&field.schema, defaults.for_absent(&field.schema));
                values.push(value.map_or_else(absent, Ok)?);
            }
            Value::Struct(values.into())
        }
        (Kind::Struct(_), token) => {
            return Err(Error::new(format!(
                "Structs should be encoded as JSON objects, but found {}",
                token.name()
            )));
        }
        (kind, token) => {
            return Err(Error::new(format!(
                "Invalid type for {}: found {} in the JSON",
                kind.name(),
                token.name()
            )));
        }
    })
}

fn decode_map(
    reader: &mut Reader<'_>,
    keys: &Schema,
    values: &Schema,
    token: &Token<'_>,
    defaults: Defaults,
) -> Result<Value> {
    let mut entries = Vec::new();
    let mut first = true;
    match (keys.kind(), token) {
        (Kind::String, Token::Object) => {
            while let Some(key) = reader.key(&mut first)? {
                entries.push((
                    Value::String(reader.share(key)),
                    decode(reader, Some(values), defaults)?,
                ));
            }
        }
        (Kind::String, other) => {
            let found = other.name();
            return Err(Error::new(format!(
                "Maps with string fields should be encoded as JSON objects, but found {found}"
            )));
        }
        (_, Token::Array) => {
            while reader.element(&mut first)? {
                entries.push(decode_pair(reader, keys, values, defaults)?);
            }
        }
        (_, other) => {
            let found = other.name();
            return Err(Error::new(format!(
                "Maps with non-string fields should be encoded as JSON array of tuples, but \
                 found {found}"
            )));
        }
    }
    Ok(Value::unique_map(entries.into()))
}

/// Reads an entry of a map whose keys are not strings: `[key, value]`.
fn decode_pair(
    reader: &mut Reader<'_>,
    keys: &Schema,
    values: &Schema,
    defaults: Defaults,
) -> Result<(Value, Value)> {
    match reader.token()? {
        Token::Array => {}
        other => {
            return Err(Error::new(format!(
                "Found invalid map entry instead of array tuple: {}",
                other.name()
            )));
        }
    }

    let mut pair = [Value::Null, Value::Null];
    let mut count = 0;
    let mut first = true;
    while reader.element(&mut first)? {
        match count {
            0 => pair[0] = decode(reader, Some(keys), defaults)?,
            1 => pair[1] = decode(reader, Some(values), defaults)?,
            _ => {
                reader.skip()?;
            }
        }
        count += 1;
    }

    if count != 2 {
        return Err(Error::new(format!(
            "Found invalid map entry, expected length 2 but found :{count}"
        )));
    }
    Ok(pair.into())
}

fn decode_logical(logical: Logical, token: &Token<'_>) -> Result<Value> {
    let wrong = |name: &str, needed: &str| {
        let found = token.name();
        Error::new(format!(
            "Invalid type for {name}, underlying representation should be {needed} but was {found}"
        ))
    };
    let whole = match token {
        Token::Number(text) if !text.contains(['.', 'e', 'E']) => text.parse::<i64>().ok(),
        _ => None,
    };
    let days_or_millis = whole.and_then(|number| i32::try_from(number).ok());
    Ok(match (logical, token) {
        (Logical::Decimal { .. }, Token::Number(text)) => text.parse::<Decimal>()?.into(),
        (Logical::Decimal { scale }, Token::String(text)) => {
            let bytes = BASE64
                .decode(&**text)
                .map_err(|_| Error::new("Invalid bytes for Decimal field"))?;
            Decimal::from_signed_bytes(&bytes, scale).into()
        }
        (Logical::Decimal { .. }, _) => return Err(wrong("Decimal", "numeric or bytes")),
        (Logical::Date, _) => Value::Date(days_or_millis.ok_or_else(|| wrong("Date", "integer"))?),
        (Logical::Time, _) => Value::Time(days_or_millis.ok_or_else(|| wrong("Time", "integer"))?),
        (Logical::Timestamp, _) => {
            Value::Timestamp(whole.ok_or_else(|| wrong("Timestamp", "integral"))?)
        }
    })
}

/// Reads a whole number, also one written as `1.0` or `1e3`.
fn integer<T: TryFrom<i64>>(text: &str, kind: &str) -> Result<T> {
    let whole = match text.parse::<i64>() {
        Ok(number) => Some(number),
        Err(_) => {
            let number = text.parse::<Decimal>()?.with_scale(0);
            number.and_then(|number| i64::try_from(number.unscaled_i128()?).ok())
        }
    };
    let fits = whole.and_then(|number| T::try_from(number).ok());
    fits.ok_or_else(|| Error::new(format!("Invalid value for {kind}: {text} does not fit")))
}

fn special(text: &str) -> Option<f64> {
    match text {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(f64::INFINITY),
        "-Infinity" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}

fn no_number(text: &str) -> Error {
    Error::new(format!("{text} is not a number"))
}
