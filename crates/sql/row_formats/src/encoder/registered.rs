//! Registers the schema of some columns, and writes rows in Avro or Protobuf after its id.
use super::{
    EncodeError,
    field_type::{FieldType, Misfit},
    subject_by_topic,
};
use crate::{errors::NOT_READY, target::Topic};
use query::{Column, Error, SqlState, Value};
use schema::{
    Mapping, TypedCodec,
    data::{Schema, Value as Datum},
    protobuf::{self, Nulls},
    registry::{Definition, Format, Registry},
};
use serde_json::{Map, json};
use std::sync::{Arc, OnceLock};

/// The package of all records. Their names are fixed too, so that sinks can share a subject.
const NAMESPACE: &str = "mainstem.sql";

#[derive(Debug)]
pub(super) struct RegistryEncoder {
    fields: Vec<(Column, FieldType)>,
    definition: Definition,
    subject: String,
    registry: Arc<dyn Registry>,
    /// Unlike a plain codec, it has all digits of Protobuf's timestamps.
    codec: TypedCodec,
    id: OnceLock<i32>,
}

impl RegistryEncoder {
    pub(super) fn new(columns: &[Column], format: Format, topic: Topic<'_>) -> query::Result<Self> {
        let Some(registry) = topic.registry else {
            let message = format!("the format {format} needs the setting ksql.schema.registry.url");
            return Err(Error::new(NOT_READY, message));
        };
        if format != Format::Json
            && let Some(Column { name, .. }) = columns.iter().find(|it| !is_identifier(&it.name))
        {
            let message = format!("a field of {format} cannot have the name \"{name}\"");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
                .with_hint("Rename it with AS, to letters, digits and underscores."));
        }

        let field = |it: &Column| (it.clone(), FieldType::of(it.kind, it.modifier));
        let fields = Vec::from_iter(columns.iter().map(field));
        let name = if topic.is_key { "Key" } else { "Value" };
        let text = match format {
            Format::Protobuf => protobuf_schema(name, &fields)
                .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error))?,
            Format::Json => json_schema(&fields),
            Format::Avro => avro_schema(NAMESPACE, name, &fields),
        };

        Ok(Self {
            fields,
            definition: Definition::new(format, text),
            subject: subject_by_topic(topic.name, topic.is_key),
            registry: Arc::clone(registry),
            codec: TypedCodec::latest(Arc::clone(registry), format, Mapping::default()),
            id: OnceLock::new(),
        })
    }

    /// Gives the record another name, if its format is Avro.
    pub(super) fn with_record_name(mut self, namespace: &str, name: &str) -> Self {
        if self.definition.format == Format::Avro {
            let text = avro_schema(namespace, name, &self.fields);
            self.definition = Definition::new(Format::Avro, text);
        }
        self
    }

    /// Returns why the field with this index cannot hold a value, if it cannot.
    pub(super) fn misfit(&self, index: usize, value: &Value) -> Option<Misfit> {
        let (_, field) = &self.fields[index];
        field.convert(value, self.definition.format).err()
    }

    /// Registers the schema at the first call.
    pub(super) fn schema_id(&self) -> Result<i32, EncodeError> {
        if let Some(id) = self.id.get() {
            return Ok(*id);
        }
        let registered = self.registry.register(&self.subject, &self.definition);
        let id = registered.map_err(EncodeError::Registry)?;
        Ok(*self.id.get_or_init(|| id))
    }

    pub(super) fn encode<'a>(
        &self,
        values: impl Iterator<Item = &'a Value>,
        out: &mut Vec<u8>,
    ) -> Result<(), EncodeError> {
        let mut record = Vec::with_capacity(self.fields.len());
        for ((column, field), value) in self.fields.iter().zip(values) {
            let datum = field
                .convert(value, self.definition.format)
                .map_err(|misfit| misfit.in_column(column, value))?;
            record.push(datum);
        }

        // The values fit their types, so only fetching the schema can still fail.
        let record = Datum::Struct(record.into());
        let bytes = self.codec.untyped().encode_with(self.schema_id()?, &record);
        out.extend(bytes.map_err(EncodeError::Registry)?);
        Ok(())
    }
}

fn avro_schema(namespace: &str, name: &str, fields: &[(Column, FieldType)]) -> String {
    let mut members = Vec::new();
    for (column, field) in fields {
        members.push(json!({ "name": column.name, "type": field.avro(), "default": null }));
    }
    json!({ "type": "record", "name": name, "namespace": namespace, "fields": members }).to_string()
}

fn json_schema(fields: &[(Column, FieldType)]) -> String {
    let mut properties = Map::new();
    for (index, (column, field)) in fields.iter().enumerate() {
        let mut property = field.json_schema();
        property["connect.index"] = json!(index);
        properties.insert(column.name.clone(), property);
    }
    json!({ "type": "object", "properties": properties }).to_string()
}

fn protobuf_schema(name: &str, fields: &[(Column, FieldType)]) -> Result<String, schema::Error> {
    let mut message = Schema::structure();
    for (column, field) in fields {
        message = message.field(&column.name, field.protobuf().optional());
    }
    let message = message.build()?.with_name(format!("{NAMESPACE}.{name}"));
    protobuf::from_connect(&message, Nulls::Optional)
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|it: char| !it.is_ascii_digit())
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
}
