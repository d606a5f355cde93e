//! What readers notice in records that still become rows of their source.
use crate::source::TopicSource;
use parking_lot::{Mutex, RwLock};
use query::{Type, quote_identifier};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
};

/// Producers choose the names of fields, so their number and their length are limited.
const MAX_NEW_FIELDS: usize = 20;
const MAX_NAME_BYTES: usize = 80;

/// Signs that a source's declaration does not describe its records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// The fields for which the source has no column.
    new_fields: BTreeSet<String>,
    /// The columns whose declared type has rounded a value.
    #[serde(default)]
    rounded_columns: BTreeSet<String>,
    /// The columns of the type `date` that have dropped a time of day.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    cut_dates: BTreeSet<String>,
    /// The columns that a reader's schema would give other values.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unresolved_columns: BTreeSet<String>,
    /// A column of the primary key for which a record's key and value have disagreed.
    pub key_conflict: Option<String>,
    /// The key and the partition of a row whose tombstone is in another partition. It can be
    /// corrected, so it is neither stored nor merged.
    #[serde(skip)]
    hidden_row: Option<(String, i32)>,
}

impl Findings {
    pub fn is_empty(&self) -> bool {
        self.new_fields.is_empty()
            && self.rounded_columns.is_empty()
            && self.cut_dates.is_empty()
            && self.unresolved_columns.is_empty()
            && self.key_conflict.is_none()
            && self.hidden_row.is_none()
    }

    pub fn merge(&mut self, other: &Self) {
        let room = MAX_NEW_FIELDS.saturating_sub(self.new_fields.len());
        let unknown = other.new_fields.difference(&self.new_fields);
        let added = Vec::from_iter(unknown.take(room).cloned());
        self.new_fields.extend(added);
        self.rounded_columns
            .extend(other.rounded_columns.iter().cloned());
        self.cut_dates.extend(other.cut_dates.iter().cloned());
        self.unresolved_columns
            .extend(other.unresolved_columns.iter().cloned());

        if self.key_conflict.is_none() {
            self.key_conflict.clone_from(&other.key_conflict);
        }
    }

    /// A grant gives the rows of a source, and not the names of its other fields.
    pub fn warnings(&self, topic: &str, hides_records: bool) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(column) = &self.key_conflict {
            warnings.push(format!(
                "records of {topic} have another \"{column}\" in their value than in their key, so \
                 they are bad. If that is not their key, declare the source without this PRIMARY \
                 KEY, and remove duplicates with DISTINCT ON"
            ));
        }

        if let Some((key, partition)) = &self.hidden_row {
            let key = if hides_records { "[hidden]" } else { key };
            warnings.push(format!(
                "the row {key:.200} is in partition {partition} of {topic}, but its tombstone is in \
                 another, so it can come back after compaction. Write a tombstone to its partition, \
                 and give all producers the same partitioner"
            ));
        }

        for column in &self.rounded_columns {
            warnings.push(format!(
                "records of {topic} have more decimal places than the column \"{column}\" of their \
                 source, so its values are rounded. To keep all digits, declare its type without a \
                 precision, with CREATE OR REPLACE SOURCE or in its file"
            ));
        }

        for column in &self.cut_dates {
            warnings.push(format!(
                "records of {topic} have a time of day in \"{column}\", which is a date in their \
                 source, so the time is dropped. To keep it, declare the column as timestamptz, \
                 with CREATE OR REPLACE SOURCE or in its file"
            ));
        }

        if !self.unresolved_columns.is_empty() {
            let quoted = self
                .unresolved_columns
                .iter()
                .map(|it| quote_identifier(it));
            warnings.push(format!(
                "the source of {topic} reads these columns otherwise than an application does: {}. \
                 It ignores defaults and aliases, the zones of nested timestamps, or other spellings \
                 of nested names. Replace it with the option reader_schema = 'latest', or in a file \
                 with the number of that version",
                Vec::from_iter(quoted).join(", ")
            ));
        }

        if !self.new_fields.is_empty() {
            let names = if hides_records {
                "[hidden]".to_owned()
            } else {
                let quoted = self.new_fields.iter().map(|it| quote_identifier(it));
                Vec::from_iter(quoted)
                    .join(", ")
                    .replace(char::is_control, "\u{fffd}")
            };
            warnings.push(format!(
                "records of {topic} have fields that their source lacks: {names}. Add them with \
                 CREATE OR REPLACE SOURCE or list them in its file, or set new_fields = 'ignore'"
            ));
        }
        warnings
    }
}

/// The findings of one reader, which may decode on several threads.
#[derive(Debug, Default)]
pub struct SharedFindings(RwLock<Findings>);

impl SharedFindings {
    pub fn get(&self) -> Findings {
        self.0.read().clone()
    }

    pub fn merge(&self, other: &Findings) {
        self.0.write().merge(other);
    }

    pub fn note_new_field(&self, name: &str) {
        let name = &name[..name.floor_char_boundary(MAX_NAME_BYTES)];
        let is_wanted =
            |known: &BTreeSet<String>| known.len() < MAX_NEW_FIELDS && !known.contains(name);
        if is_wanted(&self.0.read().new_fields) {
            self.0.write().new_fields.insert(name.to_owned());
        }
    }

    pub fn note_rounded(&self, column: &str) {
        let is_known = self.0.read().rounded_columns.contains(column);
        if !is_known {
            self.0.write().rounded_columns.insert(column.to_owned());
        }
    }

    pub fn note_cut_date(&self, column: &str) {
        let is_known = self.0.read().cut_dates.contains(column);
        if !is_known {
            self.0.write().cut_dates.insert(column.to_owned());
        }
    }

    pub fn note_unresolved(&self, column: &str) {
        let is_known = self.0.read().unresolved_columns.contains(column);
        if !is_known {
            self.0.write().unresolved_columns.insert(column.to_owned());
        }
    }

    pub fn set_hidden_row(&self, row: Option<(String, i32)>) {
        self.0.write().hidden_row = row;
    }

    pub fn note_key_conflict(&self, column: &str) {
        if self.0.read().key_conflict.is_none() {
            self.0.write().key_conflict = Some(column.to_owned());
        }
    }
}

/// The findings of the views and sinks on this server, for as long as each of them runs.
#[derive(Debug, Default)]
pub struct RunningFindings(Mutex<Vec<(TopicSource, Weak<SharedFindings>)>>);

impl RunningFindings {
    pub fn watch(&self, source: &TopicSource, findings: &Arc<SharedFindings>) {
        let mut readers = self.0.lock();
        readers.retain(|(_, it)| it.strong_count() > 0);

        // Other sources have no findings. Only a date, or a type with a modifier, can round.
        let mut columns = source.description.columns.iter();
        let may_round = columns.any(|it| it.modifier >= 0 || it.column().kind == Type::Date);
        if source.is_keyed()
            || source.warns_of_new_fields
            || may_round
            || source.can_have_reader_schema()
        {
            readers.push((source.clone(), Arc::downgrade(findings)));
        }
    }

    pub fn of(&self, source: &TopicSource) -> Findings {
        let mut all = Findings::default();
        for (read, findings) in self.0.lock().iter() {
            if read == source
                && let Some(findings) = findings.upgrade()
            {
                all.merge(&findings.0.read());
            }
        }
        all
    }
}
