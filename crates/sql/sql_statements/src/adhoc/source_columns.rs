//! Finds the format and the columns of a new source, as the schema `topics` has them.
//!
//! A source lasts, and a record that does not fit has no row. So text stays text, even if all sampled
//! values are times.
use super::{
    tables::AdHocTables,
    topic_columns::{self, Part},
};
use query::{Column, Type};
use row_formats::decoding::{avro, reader_schema::message_path};
use schema::{
    data::{self, Data, Fields, Schema},
    registry::Registry,
};
use sql_catalog::catalog::source::RecordFormat;
use sql_plan::{
    catalogue::{Format, Source},
    postgres::KsqlType,
    text::{Field, SqlType},
};
use sql_runtime::{
    inference::{TopicName, survey::TopicSurvey},
    registry::sql_type,
    request::failure::Failure,
    rights::access::Access,
};
use sql_topology::format::{format_of, schema_codec};
use std::sync::Arc;

/// What the schema or a sample of a topic says about its records.
pub(crate) struct TopicShape {
    pub format: RecordFormat,
    pub key: KeyShape,
    /// Empty for plain text, and if there is nothing to tell them from.
    pub columns: Vec<Column>,
    /// The columns of text that seem to have times, with those types.
    pub likely_times: Vec<Column>,
}

pub(crate) struct KeyShape {
    pub format: RecordFormat,
    pub content: KeyContent,
}

pub(crate) enum KeyContent {
    Unknown,
    /// A number or a string, which has no name.
    Bare(Type),
    Fields(Vec<Column>),
}

impl AdHocTables {
    /// The caller checks the right to read the topic.
    pub(crate) async fn topic_shape(
        &self,
        access: &Access,
        topic: &str,
    ) -> Result<TopicShape, Failure> {
        let inference = &self.inference;
        let topics = inference.environment.cluster.topics().await?;
        let inferred = inference.infer_source(access, (topic, TopicName::Qualified), &topics);
        let Some((stream, survey)) = Box::pin(inferred).await? else {
            return Err(Failure::bad_request(format!(
                "The topic {topic} cannot be sampled."
            )));
        };

        let registry = inference.environment.host.registry.clone();
        let describe = move || {
            let latest = topic_columns::latest_schema(&stream, registry.as_ref())?;
            let message = sampled_message(&stream, registry.as_ref())?;
            let key = KeyShape::new(&stream, registry.as_ref())?;
            let mut shape = TopicShape::new(&stream, &survey, latest.as_ref(), key);
            if let Some(fields) = message.as_deref().and_then(Schema::fields) {
                shape.expand_oneofs(fields);
            }
            Ok::<_, schema::Error>(shape)
        };
        let shape = inference.user_limits.compute(access, describe).await?;
        shape.map_err(Failure::internal)
    }
}

impl TopicShape {
    fn new(stream: &Source, survey: &TopicSurvey, latest: Option<&Data>, key: KeyShape) -> Self {
        let mut shape = Self {
            format: record_format(stream.formats.value_format.format),
            key,
            columns: Vec::new(),
            likely_times: Vec::new(),
        };

        // One stray line makes the stream text. Bytes that are no text have no format at all.
        if shape.format == RecordFormat::Text {
            let is_text = stream
                .schema
                .fields()
                .iter()
                .all(|it| it.kind == SqlType::String);
            if is_text && !survey.is_mostly_objects() {
                return shape;
            }
            shape.format = RecordFormat::Json;
        }

        let fields = latest.and_then(|it| it.schema.as_ref()?.fields());
        for (mut column, part) in topic_columns::of(stream, survey, latest) {
            let field = fields.and_then(|all| all.named(&column.name));
            match part {
                Part::Member(_) if matches!(column.kind, Type::Date | Type::TimestampTz) => {
                    shape.likely_times.push(column.clone());
                    column.kind = Type::Text;
                }
                Part::Decoded(..) if shape.format == RecordFormat::Avro => {
                    let converted = field.and_then(|it| avro::converted_type(&it.schema));
                    column.kind = converted.unwrap_or(column.kind);
                }
                // JSON Schema's `number` has any number of digits.
                Part::Decoded(..)
                    if shape.format == RecordFormat::JsonSchema && column.kind == Type::Float8 =>
                {
                    column.kind = Type::Numeric;
                }
                Part::Member(_) | Part::Decoded(..) => {}
                _ => continue,
            }
            shape.columns.push(column);
        }
        shape
    }

    /// Connect's model has a struct for a `oneof`, but a message has only its members.
    fn expand_oneofs(&mut self, fields: &Fields) {
        for column in std::mem::take(&mut self.columns) {
            let mut same = fields
                .iter()
                .filter(|it| it.name.eq_ignore_ascii_case(&column.name));
            match same.find_map(|it| oneof_members(&it.schema)) {
                Some(members) => self.columns.extend(columns_of(members, self.format)),
                None => self.columns.push(column),
            }
        }
    }
}

/// Returns the latest schema of the message that a topic of Protobuf has, which need not be the
/// first in its file. It blocks on the registry.
fn sampled_message(
    stream: &Source,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<Option<Arc<Schema>>, schema::Error> {
    let info = &stream.formats.value_format;
    let Some(registry) = registry.filter(|_| info.format == Format::Protobuf) else {
        return Ok(None);
    };
    let id = match registry.latest(&format!("{}-value", stream.topic)) {
        Err(schema::Error::NotFound(_)) => return Ok(None),
        latest => latest?.id,
    };

    let codec = schema_codec(info, schema::registry::Format::Protobuf, registry, false);
    // A message with required fields cannot be empty, and ends the search.
    let mut messages = (0..).map_while(|index| {
        let empty = [&[0][..], &id.to_be_bytes(), &message_path(index)].concat();
        codec.decode(&empty.into()).ok()?.schema
    });

    let sampled = stream.schema.fields();
    let has_sampled_fields = |message: &Arc<Schema>| {
        let own = message.fields().into_iter().flatten();
        let names = own.map(|it| it.name.to_uppercase());
        names.eq(sampled.iter().map(|it| it.name.to_uppercase()))
    };
    match messages.find(has_sampled_fields) {
        Some(message) => Ok(Some(message)),
        None => codec.schema(id).map(Some),
    }
}

impl KeyShape {
    /// It blocks on the registry.
    fn new(stream: &Source, registry: Option<&Arc<dyn Registry>>) -> Result<Self, schema::Error> {
        let info = &stream.formats.key_format;
        let format = record_format(info.format);
        if let (Some(registry), Some(registered)) = (registry, format_of(info.format)) {
            match registry.latest(&format!("{}-key", stream.topic)) {
                Err(schema::Error::NotFound(_)) => {}
                latest => {
                    let schema =
                        schema_codec(info, registered, registry, true).schema(latest?.id)?;
                    let content = match schema.fields() {
                        Some(fields) => KeyContent::Fields(columns_of(fields, format)),
                        None => KeyContent::Bare(type_of(&schema, format)),
                    };
                    return Ok(Self { format, content });
                }
            }
        }

        // A sample has its names in capitals, so they are given as a statement has them.
        let column = |it: &Field| Column::new(&it.name.to_lowercase(), Type::of(&it.kind).0);
        let sampled = stream.schema.key_fields();
        let (format, content) = match sampled.first().map(|it| &it.kind) {
            None => (format, KeyContent::Unknown),
            Some(SqlType::Struct(fields)) => (
                format,
                KeyContent::Fields(fields.iter().map(column).collect()),
            ),
            Some(_) if info.format == Format::Protobuf => (
                format,
                KeyContent::Fields(sampled.iter().map(column).collect()),
            ),
            Some(kind @ (SqlType::Integer | SqlType::Bigint)) if info.format == Format::Kafka => {
                (RecordFormat::Kafka, KeyContent::Bare(Type::of(kind).0))
            }
            Some(kind) => (format, KeyContent::Bare(Type::of(kind).0)),
        };
        Ok(Self { format, content })
    }
}

fn oneof_members(field: &Schema) -> Option<&Fields> {
    let is_oneof = field
        .name()?
        .starts_with("io.confluent.connect.protobuf.Union.");
    field.fields().filter(|_| is_oneof)
}

fn columns_of(fields: &Fields, format: RecordFormat) -> Vec<Column> {
    let column = |it: &data::Field| Column::new(&it.name, type_of(&it.schema, format));
    fields.iter().map(column).collect()
}

fn type_of(schema: &Schema, format: RecordFormat) -> Type {
    let converted = avro::converted_type(schema).or_else(|| topic_columns::wider_type(schema));
    let plain = || Some(Type::of(&sql_type(schema, true)?).0);
    match converted.or_else(plain) {
        Some(Type::Float8) if format == RecordFormat::JsonSchema => Type::Numeric,
        kind => kind.unwrap_or(Type::Jsonb),
    }
}

fn record_format(format: Format) -> RecordFormat {
    match format {
        Format::Json => RecordFormat::Json,
        Format::JsonSr => RecordFormat::JsonSchema,
        Format::Avro => RecordFormat::Avro,
        Format::Protobuf => RecordFormat::Protobuf,
        _ => RecordFormat::Text,
    }
}
