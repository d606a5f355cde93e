//! Pure: converts BSON to the values of a given schema. A number that does not fit is an error.

use super::bson::{Bson, Document, decimal, write_json::JsonStyle};
use connect_api::{Error, Result};
use schema::data::{Field, Kind, Logical, Schema, Value};

pub(super) fn structure(document: &Document, schema: &Schema, style: JsonStyle) -> Result<Value> {
    let convert = |field: &Field| {
        let converted = match (document.find(&field.name), field.schema.default()) {
            (None, Some(default)) => Ok(default.clone()),
            (None, None) if field.schema.is_optional() => Ok(Value::Null),
            (None, None) => Err(Error::new("the document lacks it")),
            (Some(found), _) => value(found, &field.schema, style),
        };
        converted.map_err(|error| Error::new(format!("field `{}`: {error}", field.name)))
    };
    schema
        .fields()
        .into_iter()
        .flatten()
        .map(convert)
        .collect::<Result<_>>()
        .map(Value::Struct)
}

pub(super) fn value(bson: &Bson, schema: &Schema, style: JsonStyle) -> Result<Value> {
    match (schema.kind(), bson) {
        (_, Bson::Null) if schema.is_optional() => Ok(Value::Null),
        (Kind::Struct(_), Bson::Document(document)) => structure(document, schema, style),
        (Kind::Array(inner), Bson::Array(items)) => items
            .iter()
            .map(|item| value(item, inner, style))
            .collect::<Result<_>>()
            .map(Value::Array),
        (Kind::Map(_, inner), Bson::Document(document)) => {
            let entries = document
                .0
                .iter()
                .map(|(name, item)| Ok((Value::String(name.clone()), value(item, inner, style)?)));
            entries.collect::<Result<_>>().map(Value::Map)
        }
        _ => primitive(bson, schema, style).ok_or_else(|| {
            Error::new(format!(
                "{:.100} does not fit the type {}",
                style.value(bson),
                schema.kind().name()
            ))
        }),
    }
}

fn primitive(bson: &Bson, schema: &Schema, style: JsonStyle) -> Option<Value> {
    let integer = match bson {
        Bson::Date(millis) => Some(*millis),
        Bson::Timestamp(time) => Some((time >> 32) as i64 * 1000),
        other => other.as_i64(),
    };
    Some(match (schema.kind(), bson) {
        (Kind::String, Bson::String(text)) => Value::String(text.clone()),
        (Kind::String, _) => {
            let json = style.value(bson);
            if json.starts_with('"') {
                Value::string(&json[1..json.len() - 1])
            } else {
                json.into()
            }
        }
        (Kind::Boolean, Bson::Boolean(truth)) => Value::Boolean(*truth),
        (Kind::Int64, _) if matches!(schema.logical(), Some(Logical::Timestamp)) => {
            Value::Timestamp(integer?)
        }
        (Kind::Int64, _) => Value::Int64(integer?),
        (Kind::Int32, _) => Value::Int32(integer?.try_into().ok()?),
        (Kind::Float64, Bson::Double(number)) => Value::Float64(*number),
        (Kind::Float64, _) => Value::Float64(integer? as f64),
        (Kind::Float32, Bson::Double(number)) => Value::Float32(*number as f32),
        (Kind::Float32, _) => Value::Float32(integer? as f32),
        (Kind::Bytes, Bson::Decimal(bits)) if schema.logical().is_some() => {
            decimal::to_decimal(*bits)?.into()
        }
        (Kind::Bytes, Bson::Binary(_, bytes)) => bytes.to_vec().into(),
        (Kind::Bytes, Bson::String(text)) => text.as_utf8().into(),
        (Kind::Bytes, Bson::Document(document)) => document.encode().ok()?.into(),
        _ => return None,
    })
}
