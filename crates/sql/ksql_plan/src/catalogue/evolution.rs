//! Which other columns the topic of a stream or table can get.
use super::{Format, Source};
use crate::{
    eval::widened,
    text::{SourceKind, quoted},
};

impl Source {
    /// Whether its producers and the schema registry decide about its value columns. Each record
    /// names its own schema, so a new declaration cannot misread an old record.
    pub fn follows_registry(&self) -> bool {
        !self.derived && self.formats.value_format.format.infers_schema()
    }

    /// Returns it with those types of another declaration that read all its records exactly. Only
    /// formats that write numbers as text allow that.
    pub(super) fn widened_like(&self, new: &Self) -> Self {
        let mut source = self.clone();
        let has_text = matches!(
            self.formats.value_format.format,
            Format::Json | Format::Delimited
        );
        if self.derived || new.derived || !has_text {
            return source;
        }

        for column in &mut source.schema.0 {
            if let Some(other) = new.schema.value().find(|it| it.name == column.name)
                && other.kind != crate::text::SqlType::Double
                && widened(&column.kind, &other.kind).as_ref() == Some(&other.kind)
            {
                column.kind = other.kind.clone();
            }
        }
        source
    }

    /// Returns why another result cannot be written into the same topic.
    ///
    /// The old records stay there, and must fit the new columns. Queries that read the topic keep
    /// their plans, so the new records must also fit the old columns.
    pub fn obstacle_to(&self, new: &Self, has_readers: bool) -> Option<String> {
        if self.formats.to_string() != new.formats.to_string() {
            return Some(format!(
                "its formats change from {} to {}",
                self.formats, new.formats
            ));
        }

        let is_rewritten = self.kind == SourceKind::Table && !has_readers;
        let key = |source: &Self| -> Vec<_> {
            // The name of a single key column is not in the records.
            let is_named = source.schema.key().count() > 1
                || source.formats.key_features.is_empty()
                    && source.formats.key_format.format != Format::Kafka;
            source
                .schema
                .key()
                .map(|it| (is_named.then(|| it.name.clone()), it.kind.clone()))
                .collect()
        };
        let window_kind = |source: &Self| source.window.map(|window| window.kind);
        if key(self) != key(new) || window_kind(self) != window_kind(new) {
            return Some("its key changes".to_owned());
        }
        if !is_rewritten && (self.window, &self.timestamp) != (new.window, &new.timestamp) {
            return Some("its window or its TIMESTAMP column changes".to_owned());
        }

        let has_names = matches!(
            self.formats.value_format.format,
            Format::Json | Format::JsonSr | Format::Avro
        );
        for (index, old) in self.schema.value().enumerate() {
            let same = new
                .schema
                .value()
                .enumerate()
                .find(|(_, it)| it.name == old.name);
            let fits = match same {
                None => has_names && !has_readers,
                Some((place, column)) if !has_names => place == index && column.kind == old.kind,
                // A reader would cut fractions off, or skip large numbers.
                Some((_, column)) if has_readers => column.kind == old.kind,
                Some((_, column)) => {
                    column.kind == old.kind
                        || widened(&old.kind, &column.kind).as_ref() == Some(&column.kind)
                }
            };
            if !fits {
                return Some(format!(
                    "its column {} {} changes",
                    quoted(&old.name),
                    old.kind
                ));
            }
        }
        None
    }
}
