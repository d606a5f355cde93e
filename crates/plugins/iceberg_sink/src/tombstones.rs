//! Pure: which row a tombstone means.
//!
//! A tombstone has only a key. Each other record of its topic shows whether that is the row's id.
//! The table remembers a topic where it is not, because a task's first record can be a tombstone.

use super::table::Table;
use connect_api::config_def::Settings;
use schema::data::{Data, Value, View};
use serde_json::Value as Json;
use std::collections::BTreeMap;

pub(super) const SETTING: &str = "iceberg.tables.tombstones";
const PREFIX: &str = "mainstem.keys/";

const BALANCE_PREFIX: &str = "mainstem.key-balance/";
/// So many records in a row turn any balance around.
const MAX_BALANCE: i32 = 1000;

/// What a person has decided about tombstones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TombstoneMode {
    Auto,
    Check,
    Apply,
    Drop,
}

/// How the keys of a topic relate to the ids of its rows. The most doubtful one counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KeyForm {
    Id,
    /// The key is a text that spells the id; see [`parse_key`].
    Text,
    Other,
}

impl KeyForm {
    fn name(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::Text => "text",
            Self::Other => "other",
        }
    }
}

/// What the records of a topic have shown.
#[derive(Clone, Copy)]
pub(super) struct KeyEvidence {
    pub(super) form: KeyForm,
    /// How many more keys were ids than were not.
    balance: i32,
}

impl KeyEvidence {
    pub(super) fn is_mostly_ids(self) -> bool {
        self.form != KeyForm::Other || self.balance > 0
    }
}

/// The evidence of each topic that this task has seen.
#[derive(Default)]
pub(super) struct KeyForms(BTreeMap<String, KeyEvidence>);

impl KeyForms {
    pub(super) fn observe(&mut self, topic: &str, table: &Table, form: KeyForm) {
        let evidence = self.of(topic, table);
        let step = if form == KeyForm::Other { -1 } else { 1 };
        evidence.form = evidence.form.max(form);
        evidence.balance = evidence
            .balance
            .saturating_add(step)
            .clamp(-MAX_BALANCE, MAX_BALANCE);
    }

    pub(super) fn of(&mut self, topic: &str, table: &Table) -> &mut KeyEvidence {
        if !self.0.contains_key(topic) {
            let stored = |prefix| table.metadata().property(&property(prefix, topic, table));
            let form = [KeyForm::Text, KeyForm::Other]
                .into_iter()
                .find(|form| Some(form.name()) == stored(PREFIX))
                .unwrap_or(KeyForm::Id);
            let balance = stored(BALANCE_PREFIX)
                .and_then(|text| text.parse().ok())
                .unwrap_or(0);
            self.0
                .insert(topic.to_owned(), KeyEvidence { form, balance });
        }
        self.0.get_mut(topic).expect("it was just inserted")
    }

    pub(super) fn add_properties(&self, table: &Table, properties: &mut Settings) {
        for (topic, KeyEvidence { form, balance }) in &self.0 {
            properties.insert(property(PREFIX, topic, table), form.name().to_owned());
            properties.insert(property(BALANCE_PREFIX, topic, table), balance.to_string());
        }
    }
}

/// Says what has become of a tombstone in a topic with keys that are not ids.
pub(super) fn warning(topic: &str, is_applied: bool) -> String {
    let (share, result) = if is_applied {
        ("some", "can delete the wrong row")
    } else {
        ("most", "is dropped")
    };
    format!(
        "{share} keys of {topic} are not the ids of their rows, so a tombstone {result}; set \
         {SETTING} to drop or apply"
    )
}

fn property(prefix: &str, topic: &str, table: &Table) -> String {
    format!("{prefix}{topic}/{}", table.branch)
}

/// Reads a key that has passed `StringConverter`: `{"id":"a"}`, `"a"` or `Struct{id=a}`.
pub(super) fn parse_key(key: View<'_>) -> Option<Data> {
    let text = key.value.as_str()?;
    if let Some(fields) = text.strip_prefix("Struct{") {
        let fields = fields.strip_suffix('}')?.split(',');
        let fields: Option<Vec<_>> = fields.map(|field| field.split_once('=')).collect();
        return Some(Data::schemaless(Value::map(fields?)));
    }

    // Columns take numbers from texts.
    let scalar = |json: &Json| match json {
        Json::Null => Value::Null,
        Json::String(text) => Value::from(text.as_str()),
        other => Value::from(other.to_string()),
    };
    let json: Json = serde_json::from_str(text).ok()?;
    let payload = json.get("schema").and(json.get("payload")).unwrap_or(&json);
    Some(Data::schemaless(match payload {
        Json::Object(fields) => {
            Value::map(fields.iter().map(|(name, it)| (name.as_str(), scalar(it))))
        }
        other => scalar(other),
    }))
}
