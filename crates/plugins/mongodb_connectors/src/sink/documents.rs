//! Pure: the key and the value of a record as documents.

use crate::bson::{Bson, Document, decimal, read_json};
use connect_api::{Error, Result, record::SinkRecord};
use schema::data::{Data, Kind, Schema, Text, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Key,
    Value,
}

pub(super) struct Documents<'a> {
    pub(super) source: &'a SinkRecord,
    /// Each is converted when it is first needed, because many keys are no documents.
    converted: [Option<Document>; 2],
}

impl<'a> Documents<'a> {
    pub(super) fn new(source: &'a SinkRecord) -> Self {
        Self {
            source,
            converted: [None, None],
        }
    }

    pub(super) fn is_tombstone(&self) -> bool {
        self.source.record.value.value.is_null()
    }

    /// A null is an empty document.
    pub(super) fn get(&mut self, side: Side) -> Result<&mut Document> {
        let document = self.take(side)?;
        Ok(self.converted[side as usize].insert(document))
    }

    pub(super) fn take(&mut self, side: Side) -> Result<Document> {
        let record = &self.source.record;
        let (name, data) = if side == Side::Key {
            ("key", &record.key)
        } else {
            ("value", &record.value)
        };
        let converted = self.converted[side as usize]
            .take()
            .map_or_else(|| document(data), Ok);
        converted
            .map_err(|error| Error::new(format!("the {name} cannot become a document: {error}")))
    }
}

fn document(data: &Data) -> Result<Document> {
    match &data.value {
        Value::Null => Ok(Document::default()),
        Value::String(json) => read_json::document(json),
        Value::Bytes(bytes) => Document::decode(bytes),
        other => match bson(other, data.schema.as_deref())? {
            Bson::Document(document) => Ok(document),
            _ => Err(Error::new(format!(
                "it is a {}; wrap it with the transformation HoistField",
                other.java_class()
            ))),
        },
    }
}

/// Converts one field of a document. Its error names that field.
fn field_of(name: &Text, value: &Value, schema: Option<&Schema>) -> Result<(Text, Bson)> {
    let converted = bson(value, schema)
        .map_err(|error| Error::new(format!("in the field `{name}`, {error}")))?;
    Ok((name.clone(), converted))
}

fn bson(value: &Value, schema: Option<&Schema>) -> Result<Bson> {
    let inner = match schema.map(Schema::kind) {
        Some(Kind::Array(inner) | Kind::Map(_, inner)) => Some(&**inner),
        _ => None,
    };
    Ok(match value {
        Value::Null => Bson::Null,
        Value::Boolean(truth) => Bson::Boolean(*truth),
        Value::Int8(number) => Bson::Int32((*number).into()),
        Value::Int16(number) => Bson::Int32((*number).into()),
        Value::Int32(number) => Bson::Int32(*number),
        Value::Int64(number) => Bson::Int64(*number),
        Value::Float32(number) => Bson::Double((*number).into()),
        Value::Float64(number) => Bson::Double(*number),
        Value::String(text) => Bson::String(text.clone()),
        Value::Bytes(bytes) => Bson::Binary(0, bytes.as_slice().into()),
        Value::Decimal(number) => {
            Bson::Decimal(decimal::from_decimal(number).ok_or_else(|| {
                Error::new(format!(
                    "{number} does not fit into the 34 digits of a Decimal128"
                ))
            })?)
        }
        Value::Date(days) => Bson::Date(i64::from(*days) * 86_400_000),
        Value::Time(millis) => Bson::Date((*millis).into()),
        Value::Timestamp(millis) => Bson::Date(*millis),
        Value::Array(items) => Bson::Array(
            items
                .iter()
                .map(|item| bson(item, inner))
                .collect::<Result<_>>()?,
        ),
        Value::Map(entries) => {
            let mut fields: Vec<(Text, Bson)> = Vec::with_capacity(entries.len());
            for (key, item) in entries {
                let Value::String(name) = key else {
                    return Err(Error::new(format!("the key {key} of a map is no string")));
                };
                fields.push(field_of(name, item, inner)?);
            }
            // MongoDB compares documents in the order of their fields, so an `_id` must have the
            // order that Java gave it.
            java::sort_in_hash_order(&mut fields, |(name, _)| name.as_str());
            Document(fields).into()
        }
        Value::Struct(values) => {
            let mut fields = Vec::with_capacity(values.len());
            for (field, item) in schema
                .and_then(Schema::fields)
                .ok_or_else(|| Error::new("a struct has no schema"))?
                .iter()
                .zip(values)
            {
                let item = field
                    .schema
                    .default()
                    .filter(|_| item.is_null() && !field.schema.is_optional())
                    .unwrap_or(item);
                fields.push(field_of(&field.name, item, Some(&*field.schema))?);
            }
            Document(fields).into()
        }
    })
}
