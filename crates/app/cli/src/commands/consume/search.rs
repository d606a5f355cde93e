//! Chooses the records for `--key` and `--where`, as the console does.
use super::decode::{Decoder, Part};
use crate::{
    failure::{Exit, Failure},
    schema_registry::Settings,
};
use client::consumer::Record;
use inspect::search::{Condition, Field, Side, Subject};

pub(super) struct Search {
    key: Option<String>,
    has_found_key: bool,
    /// Shows how keys are written, if the wanted one is not found.
    other_key: Option<String>,
    condition: Option<Condition>,
    /// Its own, because the output may want other parts, or their bytes.
    decoder: Decoder,
}

impl Search {
    pub(super) fn new(
        key: Option<String>,
        condition: Option<&str>,
        registry: Settings,
        cluster: client::Config,
    ) -> Result<Self, Failure> {
        let condition = condition.map(Condition::parse).transpose();
        let condition = condition.map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
        let reads = |side| {
            condition
                .as_ref()
                .is_some_and(|condition| condition.reads(side))
        };
        let wanted = [key.is_some() || reads(Side::Key), reads(Side::Value)];
        let mut decoder = Decoder::new(registry, cluster, wanted, None);
        decoder.has_dates = true;
        Ok(Self {
            key,
            has_found_key: false,
            other_key: None,
            condition,
            decoder,
        })
    }

    /// Fails only if the schema registry does.
    pub(super) fn matches(
        &mut self,
        at: &client::TopicPartition,
        record: &Record<'_>,
    ) -> Result<bool, Failure> {
        let key = self.field(&at.topic, record, Part::Key)?;
        if let Some(wanted) = &self.key
            && record.key != Some(wanted.as_bytes())
            && !key.as_ref().is_some_and(|key| key.is_key(wanted))
        {
            if self.other_key.is_none() {
                self.other_key = key.map(|key| format!("{:.80}", key.text));
            }
            return Ok(false);
        }

        self.has_found_key = true;
        let value = self.field(&at.topic, record, Part::Value)?;
        let subject = Subject {
            partition: at.partition,
            record,
            key: key.as_ref(),
            value: value.as_ref(),
        };
        Ok(self
            .condition
            .as_mut()
            .is_none_or(|condition| condition.matches(&subject)))
    }

    fn field<'a>(
        &mut self,
        topic: &str,
        record: &Record<'a>,
        part: Part,
    ) -> Result<Option<Field<'a>>, Failure> {
        let bytes = if part == Part::Key {
            record.key
        } else {
            record.value
        };
        let Some(bytes) = bytes.filter(|_| self.decoder.wants(part)) else {
            return Ok(None);
        };
        Ok(Some(match self.decoder.decode(topic, record, part)? {
            Some(decoded) => Field {
                is_json: true,
                ..Field::new("json", decoded.json, bytes)
            },
            None => Field::plain(bytes),
        }))
    }

    /// Says which key and names no record had, and how many records the condition could not judge.
    pub(super) fn warn(&self) {
        if let Some(other) = self.other_key.as_ref().filter(|_| !self.has_found_key) {
            note!(
                "no record has that key; the first key was {}",
                terminal::visible(other)
            );
        }
        for problem in self.condition.iter().flat_map(Condition::notes) {
            note!("warning: {}", terminal::visible(&problem));
        }
    }
}
