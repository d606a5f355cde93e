//! Pure: gives plain JSON a schema.
//!
//! A survey reads the whole file first, so its records have one schema wherever reading begins. A
//! record whose types contradict earlier ones has a schema of its own. A value that no schema fits,
//! such as `[1, "a"]`, has none.

use super::shape::{Misfit, Shape};
use crate::format::Bookmark;
use bytes::Bytes;
use schema::{
    data::{Data, Decimal, Kind, Logical, Schema, Text, Value},
    json::{Dialect, Reader, Token},
};
use std::sync::Arc;

/// A file with more has data in the names of its members.
pub(super) const MAX_FIELDS_OF_FILE: usize = 2000;
const MAX_FIELDS_OF_RECORD: usize = 10_000;

/// What the first pass over a file has found.
#[derive(Default)]
pub struct Survey {
    pub(super) shape: Shape,
    /// Whether some values do not fit `shape`.
    has_misfits: bool,
    pub(super) has_too_many_fields: bool,
    /// How far it has come.
    pub(super) bookmark: Option<Bookmark>,
}

pub(super) struct Inference {
    /// The name of structs that have only strings. `None` if members keep their types.
    strings: Option<String>,
    of_file: Option<(Shape, Arc<Schema>)>,
    has_misfits: bool,
    /// Of the last record that did not fit the file.
    last: Option<Arc<Schema>>,
}

impl Inference {
    pub(super) fn new(strings: Option<String>) -> Self {
        Self {
            strings,
            of_file: None,
            has_misfits: true,
            last: None,
        }
    }

    pub(super) fn observe(&self, survey: &mut Survey, json: &str) {
        let outcome = self.widen(&mut survey.shape, json, MAX_FIELDS_OF_FILE);
        survey.has_misfits |= outcome.is_err();
        survey.has_too_many_fields |= outcome == Err(Misfit::TooManyFields);
    }

    /// Gives the values that fit the survey the schema of `shape`.
    pub(super) fn adopt(&mut self, survey: &Survey, shape: &Shape) {
        self.has_misfits = survey.has_misfits;
        self.of_file =
            (!survey.has_too_many_fields).then(|| (survey.shape.clone(), self.build(shape).into()));
    }

    /// Returns the schema of the file, if the value fits it.
    pub(super) fn common_schema(&mut self, json: &str) -> Option<Arc<Schema>> {
        let (shape, schema) = self.of_file.as_mut()?;
        let fits = !self.has_misfits || self.strings.is_some() || shape.visit(json, None).is_ok();
        fits.then(|| schema.clone())
    }

    pub(super) fn own_schema(&mut self, json: &str) -> Option<Arc<Schema>> {
        let mut shape = Shape::Unknown;
        self.widen(&mut shape, json, MAX_FIELDS_OF_RECORD).ok()?;
        let schema = self.build(&shape);
        self.last.take_if(|last| **last != schema);
        Some(self.last.get_or_insert_with(|| schema.into()).clone())
    }

    fn widen(&self, shape: &mut Shape, json: &str, max_fields: usize) -> Result<(), Misfit> {
        if self.strings.is_some() {
            shape.widen_names(json, max_fields)
        } else {
            shape.widen(json, max_fields)
        }
    }

    fn build(&self, shape: &Shape) -> Schema {
        self.strings.iter().fold(
            shape.schema().with_optional(*shape == Shape::Unknown),
            Schema::with_name,
        )
    }
}

/// Parses JSON that lies in `buffer`, with a schema that was inferred from it.
pub(super) fn decode(json: &str, buffer: &Arc<Bytes>, schema: Arc<Schema>) -> Option<Data> {
    let mut reader = Reader::from_text(json, &Dialect::CONNECT);
    let value = value(&mut reader, buffer, &schema)?;
    reader.is_at_end().then(|| Data::new(schema, value))
}

fn value(reader: &mut Reader<'_>, buffer: &Arc<Bytes>, schema: &Schema) -> Option<Value> {
    let mut is_first = true;
    Some(match (reader.token().ok()?, schema.kind()) {
        (Token::Null, _) if schema.is_optional() => Value::Null,
        (Token::Boolean(value), Kind::Boolean) => value.into(),
        (Token::String(text), Kind::String) => Text::borrowed_from(buffer, text).into(),
        (Token::Number(text), Kind::Int64) => Value::Int64(text.parse().ok()?),
        (Token::Number(text), Kind::Float64) => Value::Float64(text.parse().ok()?),
        (Token::Number(text), _) => {
            let Some(Logical::Decimal { scale }) = schema.logical() else {
                return None;
            };
            text.parse::<Decimal>().ok()?.with_scale(scale)?.into()
        }
        (Token::Array, Kind::Array(items)) => {
            let mut values = Vec::new();
            while reader.element(&mut is_first).ok()? {
                values.push(value(reader, buffer, items)?);
            }
            Value::Array(values.into())
        }
        (Token::Object, Kind::Struct(fields)) => {
            let mut values = vec![Value::Null; fields.len()];
            let mut next = 0;
            while let Some(name) = reader.key(&mut is_first).ok()? {
                let expected = fields
                    .get(next)
                    .filter(|field| field.name.as_utf8() == name.as_bytes());
                let Some(field) = expected.or_else(|| fields.named(&name)) else {
                    pass_untyped(reader)?;
                    continue;
                };
                values[field.index] = value(reader, buffer, &field.schema)?;
                next = field.index + 1;
            }
            Value::Struct(values.into())
        }
        _ => return None,
    })
}

/// Passes a member that the schema leaves out. It must be null, or an array without other elements.
fn pass_untyped(reader: &mut Reader<'_>) -> Option<()> {
    let token = reader.token().ok()?;
    let mut is_first = true;
    while matches!(token, Token::Array) && reader.element(&mut is_first).ok()? {
        matches!(reader.token().ok()?, Token::Null).then_some(())?;
    }
    matches!(token, Token::Null | Token::Array).then_some(())
}
