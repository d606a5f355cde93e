//! Pure: what the sample of a topic shows beyond the columns of its bare name.

use ksql_plan::{
    envelope::Envelope,
    inferred::{Coverage, sql_type},
    text::SqlType,
};
use row_formats::record_parts::document;
use schema::infer::{Shape, Texts};
use sql_runtime::request::dialect::words_of;
use streams::InputRecord;

#[derive(Debug, Default)]
pub(super) struct TopicSurvey {
    topic: String,
    /// Of the values that are JSON objects. Others do not count.
    pub shape: Shape,
    /// The number of sampled records, if the topic has more.
    partial_size: Option<usize>,
    objects: usize,
    others: usize,
    has_envelopes: bool,
}

impl TopicSurvey {
    pub(super) fn new(topic: &str, sample: &[InputRecord], coverage: Coverage) -> Self {
        let mut survey = Self {
            topic: topic.to_owned(),
            partial_size: (coverage == Coverage::Sample).then_some(sample.len()),
            ..Self::default()
        };

        for bytes in sample.iter().filter_map(|record| record.value.as_deref()) {
            survey.has_envelopes |= Envelope::may_be(bytes);
            match document(bytes).as_deref().map(str::trim) {
                Some("" | "null") => {}
                Some(json) if json.starts_with('{') && survey.shape.absorb(json).is_ok() => {
                    survey.objects += 1;
                }
                _ => survey.others += 1,
            }
        }
        survey
    }

    /// Returns the columns for a stream that must also hold the values to come.
    pub(super) fn advised_type(&self) -> Option<SqlType> {
        let kind = sql_type("", &self.shape, Coverage::Sample);
        (matches!(kind, SqlType::Struct(_)) && !self.has_envelopes && self.objects > self.others)
            .then_some(kind)
    }

    fn table_name(&self) -> String {
        format!("topics.{}", query::quote_identifier(&self.topic))
    }

    /// Says which fields the bare name may lack.
    fn sample_warning(&self) -> Option<String> {
        let Self { topic, others, .. } = self;
        let table = self.table_name();
        if self.objects > *others && *others > 0 {
            return Some(format!(
                "{others} of the sampled records of {topic} are no JSON objects, so * is one column; \
                 {table} has the fields"
            ));
        }

        let size = self.partial_size.filter(|_| self.objects > 0)?;
        Some(format!(
            "the columns of {topic} come from a sample of {size} records; other fields are in \
             rowvalue of {table}"
        ))
    }

    /// Says why a column of text may compare wrongly.
    fn text_warning(&self, column: &str) -> Option<String> {
        let (name, shape) = self
            .shape
            .members()
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(column))?;
        let content = match shape {
            Shape::Mixed => "has values of several types",
            Shape::String(Texts::Timestamps) if !self.has_envelopes => "has times",
            Shape::Unknown if self.partial_size.is_some() && !self.has_envelopes => {
                "is null in the whole sample"
            }
            _ => return None,
        };
        Some(format!(
            "{name} {content}, but is compared and sorted as text; cast it, or read {}",
            self.table_name()
        ))
    }

    /// Returns the warnings for a statement of ksqlDB's dialect on the bare name.
    pub(super) fn warnings(&self, statement: &str) -> Vec<String> {
        let words = words_of(statement);
        let names = self.shape.members().iter().map(|(name, _)| name);
        let used = names.filter(|name| words_of(name).iter().all(|word| words.contains(word)));
        self.sample_warning()
            .into_iter()
            .chain(used.filter_map(|name| self.text_warning(name)))
            .collect()
    }
}
