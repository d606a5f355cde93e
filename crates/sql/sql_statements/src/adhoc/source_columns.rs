//! Finds the format and the columns of a new source, as the schema `topics` has them.
//!
//! A source lasts, and a record that does not fit has no row. So text stays text, even if all sampled
//! values are times.
use super::{
    tables::AdHocTables,
    topic_columns::{self, Part},
};
use query::{Column, Type};
use schema::data::Data;
use sql_catalog::catalog::source::RecordFormat;
use sql_plan::{
    catalogue::{Format, Source},
    text::SqlType,
};
use sql_relations::relations::sources::avro;
use sql_runtime::{
    inference::{TopicName, survey::TopicSurvey},
    request::failure::Failure,
    rights::access::Access,
};

/// What the schema or a sample of a topic says about its records.
pub(crate) struct TopicShape {
    pub format: RecordFormat,
    pub key_format: RecordFormat,
    /// Empty for plain text, and if there is nothing to tell them from.
    pub columns: Vec<Column>,
    /// The columns of text that seem to have times, with those types.
    pub likely_times: Vec<Column>,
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
            let latest = topic_columns::latest_schema(&stream, registry.as_ref());
            latest.map(|it| TopicShape::new(&stream, &survey, it.as_ref()))
        };
        let shape = inference.user_limits.compute(access, describe).await?;
        shape.map_err(Failure::internal)
    }
}

impl TopicShape {
    fn new(stream: &Source, survey: &TopicSurvey, latest: Option<&Data>) -> Self {
        let mut shape = Self {
            format: record_format(stream.formats.value_format.format),
            key_format: record_format(stream.formats.key_format.format),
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
            match part {
                Part::Member(_) if matches!(column.kind, Type::Date | Type::TimestampTz) => {
                    shape.likely_times.push(column.clone());
                    column.kind = Type::Text;
                }
                Part::Decoded(..) if shape.format == RecordFormat::Avro => {
                    let field =
                        fields.and_then(|all| all.iter().find(|it| *it.name == *column.name));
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
