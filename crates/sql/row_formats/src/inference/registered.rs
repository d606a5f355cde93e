//! Finds the registered schema of a topic's keys or values, and the types of its fields. Calls block
//! on the registry.
use super::{KeyContent, KeyShape};
use crate::{
    connect_codec::connect_codec,
    decoding::{
        avro::converted_type,
        reader_schema::{message_path, of_version},
    },
    encoder::subject_by_topic,
    source::{RecordFormat, reader_schema::ReaderSchema},
};
use query::{Column, Type};
use schema::{
    Codec, SchemaId,
    avro::LOGICAL_TYPE,
    data::{Field, Fields, Kind, Logical, Schema},
    registry::{Format, Registry, Version},
};
use std::sync::Arc;

const PROTOBUF_TYPE: &str = "io.confluent.connect.protobuf.Type";
const ONEOF_PREFIX: &str = "io.confluent.connect.protobuf.Union.";

/// The most outermost messages of a file that are searched for the sampled one.
const MAX_MESSAGES: i64 = 10_000;

/// Why a topic has no columns.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Registry(#[from] schema::Error),
    #[error(
        "The topic '{topic}' has records of several types, such as {one} and {other}. Declare \
         the columns that you want with CREATE SOURCE."
    )]
    SeveralTypes {
        topic: String,
        one: String,
        other: String,
    },
}

/// The keys or the values of a topic, which begin with the id of a schema.
pub(super) struct RegisteredPart {
    pub format: RecordFormat,
    registry: Arc<dyn Registry>,
    /// That of the topic's subject, if it has one.
    latest: Option<Version>,
    /// Connect's model of the records.
    schema: Arc<Schema>,
}

impl RegisteredPart {
    pub(super) fn find(
        registry: &Arc<dyn Registry>,
        topic: &str,
        is_key: bool,
        sample: &[&[u8]],
    ) -> Result<Option<Self>, Error> {
        let newest_first = sample.iter().rev();
        let mut ids = newest_first.filter_map(|bytes| Some(SchemaId::split(bytes)?.0));
        let named = ids.find(|id| id.number().is_none_or(|number| number > 0));
        if named.is_none() && !sample.is_empty() {
            return Ok(None);
        }

        // Numbers of eight bytes begin like an id.
        let named = named
            .and_then(|id| id.number())
            .filter(|_| sample.iter().any(|bytes| bytes.len() != 8));
        let latest = found(registry.latest(&subject_by_topic(topic, is_key)))?;
        let Some(id) = latest.as_ref().map(|it| it.id).or(named) else {
            return Ok(None);
        };
        let Some(definition) = found(registry.schema(id))? else {
            return Ok(None);
        };

        let codec = connect_codec(registry, definition.format, is_key);
        let mut schema = codec.schema(id)?;

        // One file of Protobuf has several messages, and a topic without a subject may have several
        // records.
        if definition.format == Format::Protobuf || latest.is_none() {
            match &record_types(&codec, sample)?[..] {
                [only] if only.name() != schema.name() => {
                    schema = message_like(&codec, id, only).unwrap_or_else(|| Arc::clone(only));
                }
                [one, other, ..] => {
                    return Err(Error::SeveralTypes {
                        topic: topic.to_owned(),
                        one: one.name().unwrap_or_default().to_owned(),
                        other: other.name().unwrap_or_default().to_owned(),
                    });
                }
                _ => {}
            }
        }

        Ok(Some(Self {
            format: match definition.format {
                Format::Avro => RecordFormat::Avro,
                Format::Json => RecordFormat::JsonSchema,
                Format::Protobuf => RecordFormat::Protobuf,
            },
            registry: Arc::clone(registry),
            latest,
            schema,
        }))
    }

    pub(super) fn columns(&self) -> Vec<Column> {
        let mut columns = Vec::new();
        for field in self.schema.fields().into_iter().flatten() {
            // Connect's model has a struct for a `oneof`, but a message has only its members.
            match oneof_members(&field.schema) {
                Some(members) => columns.extend(members.iter().map(|it| self.column(it))),
                None => columns.push(self.column(field)),
            }
        }
        columns
    }

    pub(super) fn key_shape(&self) -> KeyShape {
        let content = match self.schema.fields() {
            Some(_) => KeyContent::Fields(self.columns()),
            None => KeyContent::Bare(self.type_of(&self.schema)),
        };
        KeyShape {
            format: self.format,
            content,
        }
    }

    pub(super) fn reader_schema(&self, columns: &[Column]) -> Result<ReaderSchema, schema::Error> {
        match &self.latest {
            Some(latest) => of_version(&self.registry, latest, self.format, columns),
            None => Ok(ReaderSchema::default()),
        }
    }

    fn column(&self, field: &Field) -> Column {
        Column::new(&field.name, self.type_of(&field.schema))
    }

    fn type_of(&self, schema: &Schema) -> Type {
        let converted = converted_type(schema).filter(|_| self.format == RecordFormat::Avro);
        match converted.unwrap_or_else(|| connect_type(schema)) {
            // JSON Schema's `number` has any number of digits.
            Type::Float8 if self.format == RecordFormat::JsonSchema => Type::Numeric,
            Type::Array(Type::Float8) if self.format == RecordFormat::JsonSchema => {
                Type::Array(&Type::Numeric)
            }
            kind => kind,
        }
    }
}

/// Returns the last schema of each record type in the sample. A query reports what cannot be read.
fn record_types(codec: &Codec, sample: &[&[u8]]) -> Result<Vec<Arc<Schema>>, schema::Error> {
    let mut types: Vec<Arc<Schema>> = Vec::new();
    for bytes in sample.iter().rev() {
        match codec.decode(&bytes.to_vec().into()) {
            Ok(data) => {
                let new = data
                    .schema
                    .filter(|schema| types.iter().all(|known| known.name() != schema.name()));
                types.extend(new);
            }
            Err(error @ schema::Error::Unreachable { .. }) => return Err(error),
            Err(schema::Error::Data(_)) => {}
            // Each further unknown id would be a request.
            Err(_) => break,
        }
    }
    Ok(types)
}

/// Returns the message of a file of Protobuf that has the name of a sampled one.
fn message_like(codec: &Codec, id: i32, sampled: &Schema) -> Option<Arc<Schema>> {
    // A message with required fields cannot be empty, and ends the search.
    let mut messages = (0..MAX_MESSAGES).map_while(|index| {
        let empty = [&[0][..], &id.to_be_bytes(), &message_path(index)].concat();
        codec.decode(&empty.into()).ok()?.schema
    });
    messages.find(|it| it.name() == sampled.name())
}

pub(crate) fn oneof_members(field: &Schema) -> Option<&Fields> {
    let is_oneof = field.name()?.starts_with(ONEOF_PREFIX);
    field.fields().filter(|_| is_oneof)
}

/// An array of scalars is an array, and any other container is `jsonb`.
pub(crate) fn connect_type(schema: &Schema) -> Type {
    // Connect's model has these as signed integers.
    match schema
        .parameter(PROTOBUF_TYPE)
        .or(schema.parameter(LOGICAL_TYPE))
    {
        Some("uint64" | "fixed64") => return Type::Numeric,
        Some("timestamp-micros") => return Type::TimestampTz,
        _ => {}
    }

    match (schema.logical(), schema.kind()) {
        (Some(Logical::Date), _) => Type::Date,
        (Some(Logical::Time), _) => Type::Time,
        (Some(Logical::Timestamp), _) => Type::TimestampTz,
        (Some(Logical::Decimal { .. }), _) => Type::Numeric,
        (_, Kind::Boolean) => Type::Bool,
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32) => Type::Int4,
        (_, Kind::Int64) => Type::Int8,
        (_, Kind::Float32 | Kind::Float64) => Type::Float8,
        (_, Kind::String) => Type::Text,
        (_, Kind::Bytes) => Type::Bytea,
        (_, Kind::Array(items)) => match connect_type(items) {
            Type::Jsonb | Type::Array(_) => Type::Jsonb,
            element => element.array().unwrap_or(Type::Jsonb),
        },
        (_, Kind::Map(..) | Kind::Struct(_)) => Type::Jsonb,
    }
}

/// An outage of the registry is an error, and not a topic without a schema.
fn found<T>(result: Result<T, schema::Error>) -> Result<Option<T>, schema::Error> {
    match result {
        Err(schema::Error::NotFound(_)) => Ok(None),
        other => other.map(Some),
    }
}
