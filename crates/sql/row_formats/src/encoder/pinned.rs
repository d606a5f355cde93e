//! Writes rows in a schema that an application has registered.
//!
//! ```text
//! a schema ─► shapes ─► columns are matched with fields, once
//!                │
//! a row ─► JSON ─► conform: names, units, branches ─► ParsedSchema::from_json ─► bytes
//! ```
//!
//! The last step knows the bytes, the defaults and the constraints of each format. The one before it
//! converts what SQL spells in another way, and refuses what would be rounded.
mod avro_shapes;
mod conform;
mod connect_shapes;
mod row_mapping;
mod scalars;
mod shape;
#[cfg(test)]
mod tests;

use super::{EncodeError, subject_by_record, subject_by_topic};
use crate::{
    errors::NOT_READY,
    target::{PinnedSchema, Topic},
};
use query::{Column, Error, SqlState, Value};
use row_mapping::{Mismatch, RowMapping};
use schema::{
    ParsedSchema, SchemaId,
    registry::{Definition, Format, Registry},
};
use std::sync::{Arc, OnceLock};

#[derive(Debug)]
pub(super) struct PinnedEncoder {
    columns: Vec<Column>,
    /// The columns that need no field.
    optional: Vec<usize>,
    pinned: PinnedSchema,
    topic: String,
    is_key: bool,
    registry: Arc<dyn Registry>,
    /// A worker fetches it for its first row, because that blocks.
    fetched: OnceLock<FetchedSchema>,
}

#[derive(Debug)]
struct FetchedSchema {
    definition: Arc<Definition>,
    parsed: ParsedSchema,
    mapping: RowMapping,
}

impl PinnedEncoder {
    pub(super) fn new(
        columns: &[Column],
        optional: Vec<usize>,
        pinned: &PinnedSchema,
        topic: Topic<'_>,
    ) -> query::Result<Self> {
        let Some(registry) = topic.registry else {
            let message = "a schema needs the setting ksql.schema.registry.url";
            return Err(Error::new(NOT_READY, message));
        };
        Ok(Self {
            columns: columns.to_vec(),
            optional,
            pinned: pinned.clone(),
            topic: topic.name.to_owned(),
            is_key: topic.is_key,
            registry: Arc::clone(registry),
            fetched: OnceLock::new(),
        })
    }

    pub(super) fn check(&self) -> Result<(), EncodeError> {
        self.fetched().map(drop)
    }

    /// Gives the schema to the subject of the topic, unless subjects are named after records.
    pub(super) fn register(&self) -> Result<(), EncodeError> {
        let FetchedSchema {
            definition, parsed, ..
        } = self.fetched()?;
        let own = subject_by_topic(&self.topic, self.is_key);
        let named = &self.pinned.subject;
        let is_by_record = |record: &str| {
            named == record || subject_by_record(&self.topic, record).as_ref() == Some(named)
        };
        let mut records = self
            .pinned
            .message
            .as_deref()
            .into_iter()
            .chain(parsed.name());
        if *named == own || records.any(is_by_record) {
            return Ok(());
        }

        match self.registry.register(&own, definition) {
            Ok(_) => Ok(()),
            Err(error @ schema::Error::Refused { code: 409, .. }) => {
                let message = format!("the subject {own} does not take {}: {error}", self.pinned);
                let refusal = Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
                Err(EncodeError::Schema(refusal.with_hint(format!(
                    "Name the subject {own} itself, name a new topic, or lower the compatibility \
                     of that subject."
                ))))
            }
            Err(error) => Err(EncodeError::Registry(error)),
        }
    }

    pub(super) fn encode<'a>(
        &self,
        values: impl Iterator<Item = &'a Value>,
        out: &mut Vec<u8>,
    ) -> Result<(), EncodeError> {
        let FetchedSchema {
            parsed, mapping, ..
        } = self.fetched()?;
        let unfit = |reason: &dyn std::fmt::Display| {
            let message = format!("the row does not fit {}: {reason}", self.pinned);
            EncodeError::Row(Error::new(SqlState::DATA_EXCEPTION, message))
        };
        let json = mapping.to_json(values).map_err(|misfit| unfit(&misfit))?;

        let start = out.len();
        SchemaId::Id(self.pinned.id).write(out);
        let written = parsed.from_json(&json, self.pinned.message.as_deref(), out);
        written.map_err(|error| {
            out.truncate(start);
            unfit(&error)
        })
    }

    fn fetched(&self) -> Result<&FetchedSchema, EncodeError> {
        if let Some(known) = self.fetched.get() {
            return Ok(known);
        }

        let registry = &*self.registry;
        let definition = registry
            .schema(self.pinned.id)
            .map_err(EncodeError::Registry)?;
        let used = schema::registry::references(registry, &definition);
        let used = used.map_err(EncodeError::Registry)?;
        let parsed = schema::resolve(registry, &definition).map_err(EncodeError::Registry)?;

        let message = self.pinned.message.as_deref();
        let shapes = match (definition.format, message) {
            (Format::Avro | Format::Json, Some(_)) => Err(Mismatch::NoMessages(definition.format)),
            (Format::Avro, None) => avro_shapes::shapes(&parsed),
            (Format::Json, None) => connect_shapes::of_json_schema(&definition.text, &used),
            (Format::Protobuf, _) => connect_shapes::of_protobuf(&definition.text, &used, message),
        };
        let mapping = shapes
            .and_then(|it| RowMapping::new(it, &self.columns, &self.optional))
            .map_err(|mismatch| self.refusal(&mismatch))?;

        Ok(self.fetched.get_or_init(|| FetchedSchema {
            definition,
            parsed,
            mapping,
        }))
    }

    fn refusal(&self, mismatch: &Mismatch) -> EncodeError {
        let part = if self.is_key { "key" } else { "query" };
        let message = format!("the {part} does not fit {}: {mismatch}", self.pinned);
        let error = Error::new(SqlState::DATATYPE_MISMATCH, message);
        EncodeError::Schema(error.with_hint(mismatch.hint()))
    }
}
