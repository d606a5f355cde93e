//! From JSON to values, without a tree of JSON between them.
use super::{ONE_OF, from_connect::is_string_key, write::copy};
use crate::{
    Error,
    budget::ValueBudget,
    data::{Decimal, Field, Fields, Kind, Logical, Schema, Value},
    fit::to_float32,
    json::{Dialect, Reader, Token, Writer},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};

type Result<T> = std::result::Result<T, Error>;

pub(super) fn read(schema: &Schema, json: &[u8]) -> Result<Value> {
    let text = std::str::from_utf8(json).map_err(|_| Error::data("the record is not UTF-8"))?;
    let mut decoder = Decoder {
        reader: Reader::from_text(text, &Dialect::STANDARD),
        budget: ValueBudget::of(json),
    };
    let value = decoder.value(schema)?;
    decoder.reader.finish()?;
    Ok(value)
}

struct Decoder<'a> {
    reader: Reader<'a>,
    budget: ValueBudget,
}

impl Decoder<'_> {
    fn value(&mut self, schema: &Schema) -> Result<Value> {
        self.budget.spend(1)?;
        if schema.name() == Some(ONE_OF) && self.reader.clone().token()? != Token::Null {
            return self.union(schema.fields().map_or(&[][..], |fields| fields));
        }

        if schema.is_json() && self.reader.clone().token()? != Token::Null {
            let mut json = String::new();
            copy(
                &mut self.reader,
                &mut Writer::new(&mut json, &Dialect::STANDARD),
            )?;
            return Ok(json.into());
        }

        let position = self.reader.position();
        let token = self.reader.token()?;
        let value = match (schema.kind(), &token) {
            (_, Token::Null) => schema
                .default()
                .cloned()
                .or(schema.is_optional().then_some(Value::Null)),
            (Kind::Array(items), Token::Array) => Some(self.array(items)?),
            (Kind::Map(keys, values), Token::Object) if is_string_key(keys) => {
                Some(self.map(values)?)
            }
            (Kind::Map(keys, values), Token::Array) if !is_string_key(keys) => {
                Some(self.entries(keys, values)?)
            }
            (Kind::Struct(fields), Token::Object) => Some(self.structure(fields)?),
            (Kind::Boolean, Token::Boolean(value)) => Some((*value).into()),
            (_, Token::Number(number)) => from_number(schema, number),
            (_, Token::String(text)) => from_string(schema, text),
            _ => None,
        };
        value.ok_or_else(|| {
            let found = match token {
                Token::Number(number) => format!("{number:.40}"),
                other => other.name().to_owned(),
            };
            Error::data(format!(
                "the JSON has {found} at byte {position}, which is not a value of {schema}"
            ))
        })
    }

    fn array(&mut self, items: &Schema) -> Result<Value> {
        let mut values = Vec::new();
        let mut first = true;
        while self.reader.element(&mut first)? {
            values.push(self.value(items)?);
        }
        Ok(Value::Array(values.into()))
    }

    fn map(&mut self, values: &Schema) -> Result<Value> {
        let mut entries = Vec::new();
        let mut first = true;
        while let Some(key) = self.reader.key(&mut first)? {
            entries.push((Value::String(key.into()), self.value(values)?));
        }
        Ok(Value::unique_map(entries.into()))
    }

    /// Reads a map whose keys are not strings: `[{"key": ..., "value": ...}]`.
    fn entries(&mut self, keys: &Schema, values: &Schema) -> Result<Value> {
        let mut entries = Vec::new();
        let mut first = true;
        while self.reader.element(&mut first)? {
            if self.reader.token()? != Token::Object {
                return Err(Error::data("an entry of a map is not a JSON object"));
            }
            let mut entry = (Value::Null, Value::Null);
            let mut first = true;
            while let Some(name) = self.reader.key(&mut first)? {
                match &*name {
                    "key" => entry.0 = self.value(keys)?,
                    "value" => entry.1 = self.value(values)?,
                    _ => _ = self.reader.skip()?,
                }
            }
            entries.push(entry);
        }
        Ok(Value::unique_map(entries.into()))
    }

    fn structure(&mut self, fields: &Fields) -> Result<Value> {
        self.budget.spend(fields.len())?;
        let default = |field: &Field| field.schema.default().cloned().unwrap_or_default();
        let (mut row, mut first): (Box<[Value]>, _) = (fields.iter().map(default).collect(), true);
        while let Some(name) = self.reader.key(&mut first)? {
            match fields.named(&name) {
                Some(field) => row[field.index] = self.value(&field.schema)?,
                None => _ = self.reader.skip()?,
            }
        }
        Ok(Value::Struct(row))
    }

    /// Reads the first member that has the type of the value. Among structs, the one with the most
    /// fields in common wins.
    fn union(&mut self, members: &[Field]) -> Result<Value> {
        let token = self.reader.clone().token()?;
        let fitting = members
            .iter()
            .filter(|member| !member.schema.is_json() && has_type(&member.schema, &token));

        // Text is bytes only if it can be nothing else.
        let mut member = fitting
            .min_by_key(|it| matches!((it.schema.kind(), &token), (Kind::Bytes, Token::String(_))));
        if member.is_none() && token == Token::Object {
            let schemas: Vec<_> = members
                .iter()
                .map(|member| (member.index, &*member.schema))
                .collect();
            let mut common = vec![0; members.len()];
            count_common_fields(&mut self.reader.clone(), &schemas, &mut common)?;
            // `max_by_key` returns the last of several maxima.
            member = members
                .iter()
                .rev()
                .max_by_key(|it| common[it.index])
                .filter(|it| common[it.index] > 0);
        }

        let member = member.or_else(|| members.iter().find(|member| member.schema.is_json()));
        let member =
            member.ok_or_else(|| Error::data("no member of a union has the type of the value"))?;
        let mut row = vec![Value::Null; members.len()];
        row[member.index] = self.value(&member.schema)?;
        Ok(Value::Struct(row.into()))
    }
}

/// Counts the properties of the next value, at all levels, that each of some schemas has a field
/// for.
fn count_common_fields(
    reader: &mut Reader<'_>,
    schemas: &[(usize, &Schema)],
    counts: &mut [usize],
) -> Result<()> {
    if schemas.is_empty() || reader.clone().token()? != Token::Object {
        reader.skip()?;
        return Ok(());
    }

    reader.token()?;
    let mut first = true;
    while let Some(name) = reader.key(&mut first)? {
        let mut inner = Vec::new();
        for (index, schema) in schemas {
            let Some(field) = schema.field(&name) else {
                continue;
            };
            counts[*index] += 1;
            inner.extend(field.schema.fields().map(|_| (*index, &*field.schema)));
        }
        count_common_fields(reader, &inner, counts)?;
    }
    Ok(())
}

/// Whether the token alone shows that a value is of this type. For a struct it never does.
fn has_type(schema: &Schema, token: &Token<'_>) -> bool {
    match (schema.kind(), token) {
        (Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, Token::Number(number)) => {
            !number.contains(['.', 'e', 'E']) && from_number(schema, number).is_some()
        }
        (Kind::Float32 | Kind::Bytes, Token::Number(number)) => {
            from_number(schema, number).is_some()
        }
        (Kind::Float64, Token::Number(_))
        | (Kind::Boolean, Token::Boolean(_))
        | (Kind::String | Kind::Bytes, Token::String(_))
        | (Kind::Array(_), Token::Array) => true,
        (Kind::Map(keys, _), Token::Object) => is_string_key(keys),
        (Kind::Map(keys, _), Token::Array) => !is_string_key(keys),
        _ => false,
    }
}

fn from_number(schema: &Schema, number: &str) -> Option<Value> {
    match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { scale }), _) => {
            Some(number.parse::<Decimal>().ok()?.with_scale(scale)?.into())
        }
        (Some(Logical::Date), _) => integer(number).map(Value::Date),
        (Some(Logical::Time), _) => integer(number).map(Value::Time),
        (Some(Logical::Timestamp), _) => integer(number).map(Value::Timestamp),
        (None, Kind::Int8) => integer(number).map(Value::Int8),
        (None, Kind::Int16) => integer(number).map(Value::Int16),
        (None, Kind::Int32) => integer(number).map(Value::Int32),
        (None, Kind::Int64) => integer(number).map(Value::Int64),
        (None, kind) => float(
            kind,
            number
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite())?,
        ),
    }
}

fn from_string(schema: &Schema, text: &str) -> Option<Value> {
    match (schema.logical(), schema.kind(), text) {
        (Some(Logical::Decimal { scale }), ..) => {
            Some(Decimal::from_signed_bytes(&BASE64.decode(text).ok()?, scale).into())
        }
        (_, Kind::String, _) => Some(text.into()),
        (_, Kind::Bytes, _) => Some(BASE64.decode(text).ok()?.into()),
        (_, kind, "NaN" | "Infinity" | "-Infinity") => float(kind, text.parse().ok()?),
        _ => None,
    }
}

/// Reads an integer, also one written as `1.0` as long as a double holds it exactly.
fn integer<T: TryFrom<i64>>(number: &str) -> Option<T> {
    let from_double = || {
        let double = number
            .parse::<f64>()
            .ok()
            .filter(|double| double.fract() == 0.0 && double.abs() < 9e15)?;
        #[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
        Some(double as i64)
    };
    number
        .parse::<i64>()
        .ok()
        .or_else(from_double)?
        .try_into()
        .ok()
}

fn float(kind: &Kind, number: f64) -> Option<Value> {
    match kind {
        Kind::Float32 => to_float32(number),
        Kind::Float64 => Some(Value::Float64(number)),
        _ => None,
    }
}
