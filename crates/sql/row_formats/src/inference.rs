//! Infers the formats and the columns of a topic, from its registered schemas or else from a sample.
//!
//! A topic's bare name, its table in the schema `topics` and a source with `*` all begin here.
pub mod columns;
mod plain;
pub(crate) mod registered;
#[cfg(test)]
mod tests;

use crate::source::{RecordFormat, reader_schema::ReaderSchema};
use plain::JsonSurvey;
use query::{Column, Type};
use registered::RegisteredPart;
use schema::registry::Registry;
use std::sync::Arc;
use streams::InputRecord;

pub use registered::Error;

/// What the schemas or a sample of a topic say about its records.
pub struct TopicShape {
    pub format: RecordFormat,
    pub key: KeyShape,
    /// The fields of the values. Plain text has none, nor has a topic without records or a schema.
    pub columns: Vec<Column>,
    reader_schema: Option<ReaderSchema>,
    /// Set unless the values have a schema.
    survey: Option<JsonSurvey>,
}

pub struct KeyShape {
    pub format: RecordFormat,
    pub content: KeyContent,
}

pub enum KeyContent {
    Unknown,
    /// A number or a string, which has no name.
    Bare(Type),
    Fields(Vec<Column>),
}

impl TopicShape {
    /// It blocks on the registry.
    pub fn infer(
        topic: &str,
        sample: Vec<InputRecord>,
        registry: Option<&Arc<dyn Registry>>,
    ) -> Result<Self, Error> {
        let framed = sample
            .into_iter()
            .map(|it| it.with_schema_ids_in_front(true, true));
        let sample = Vec::from_iter(framed);
        let keys = Vec::from_iter(sample.iter().filter_map(|it| it.key.as_deref()));
        let values = Vec::from_iter(sample.iter().filter_map(|it| it.value.as_deref()));

        let find = |is_key, parts: &[&[u8]]| match registry {
            Some(registry) => RegisteredPart::find(registry, topic, is_key, parts),
            None => Ok(None),
        };
        let key = match find(true, &keys)? {
            Some(registered) => registered.key_shape(),
            None => plain::key_shape(&keys),
        };

        if let Some(registered) = find(false, &values)? {
            let columns = registered.columns();
            return Ok(Self {
                format: registered.format,
                key,
                reader_schema: Some(registered.reader_schema(&columns)?),
                columns,
                survey: None,
            });
        }

        let survey = JsonSurvey::new(&values);
        let (format, columns) = if survey.is_text() {
            (RecordFormat::Text, Vec::new())
        } else {
            (RecordFormat::Json, survey.columns())
        };
        Ok(Self {
            format,
            key,
            columns,
            reader_schema: None,
            survey: Some(survey),
        })
    }

    /// Returns the shape that a source has declared.
    pub fn declared(format: RecordFormat, key: KeyShape, columns: Vec<Column>) -> Self {
        Self {
            format,
            key,
            columns,
            reader_schema: None,
            survey: None,
        }
    }

    /// Whether the types of its columns are only those of the sampled values.
    pub fn is_sampled(&self) -> bool {
        self.survey.is_some() && !self.columns.is_empty()
    }
}
