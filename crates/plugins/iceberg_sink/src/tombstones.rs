//! Pure: which row a tombstone means.
//!
//! A tombstone has only a key. Each other record of its topic shows whether that is the row's id.
//! The table remembers the rows where it is not, because a task's first record can be a tombstone.

use super::{index::Key, table::Table};
use base::hex::{from_hex, to_hex};
use connect_api::config_def::Settings;
use schema::data::{Data, Value, View};
use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const SETTING: &str = "iceberg.tables.tombstones";
const PREFIX: &str = "mainstem.keys/";

const BALANCE_PREFIX: &str = "mainstem.key-balance/";
/// So many records in a row turn any balance around.
const MAX_BALANCE: i32 = 1000;

const ODD_ROWS_PREFIX: &str = "mainstem.odd-rows/";
/// The ids of odd rows may take so many bytes, which is enough for 1,000 numbers.
const MAX_ODD_ID_BYTES: usize = 8000;
const TOO_MANY: &str = "many";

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
pub(super) struct KeyEvidence {
    pub(super) form: KeyForm,
    /// How many more keys were ids than were not.
    balance: i32,
    /// The ids of the rows whose last record had another key. `None` if there were too many.
    odd_rows: Option<BTreeSet<Key>>,
}

impl KeyEvidence {
    /// Whether a tombstone means the row with this id, in a topic where some keys are not ids.
    pub(super) fn allows_delete(&self, id: Option<&Key>) -> bool {
        self.exceptions()
            .is_some_and(|odd| id.is_none_or(|id| !odd.contains(id)))
    }

    /// Says what becomes of the tombstones of such a topic.
    pub(super) fn warning(&self, topic: &str) -> String {
        let (share, result) = match self.exceptions() {
            Some(_) => ("some", "no tombstone deletes those rows"),
            None => ("many", "all tombstones are dropped"),
        };
        format!(
            "{share} keys of {topic} are not the ids of their rows, so {result}; set {SETTING} to \
             drop or apply"
        )
    }

    /// Returns the odd rows, if all are known and they are the minority.
    fn exceptions(&self) -> Option<&BTreeSet<Key>> {
        self.odd_rows.as_ref().filter(|_| self.balance > 0)
    }

    fn note_row(&mut self, id: &Key, form: KeyForm) {
        let Some(odd) = &mut self.odd_rows else {
            return;
        };
        if form != KeyForm::Other {
            odd.remove(id);
        } else if odd.insert(id.clone())
            && odd.iter().map(Vec::len).sum::<usize>() > MAX_ODD_ID_BYTES
        {
            self.odd_rows = None;
        }
    }
}

/// The evidence of each topic that this task has seen.
#[derive(Default)]
pub(super) struct KeyForms(BTreeMap<String, KeyEvidence>);

impl KeyForms {
    pub(super) fn observe(&mut self, topic: &str, table: &Table, id: &Key, form: KeyForm) {
        let evidence = self.of(topic, table);
        evidence.note_row(id, form);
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
            let odd_rows = match stored(ODD_ROWS_PREFIX) {
                _ if form != KeyForm::Other => Some(BTreeSet::new()),
                None | Some(TOO_MANY) => None,
                Some(ids) => ids.split_whitespace().map(from_hex).collect(),
            };
            self.0.insert(
                topic.to_owned(),
                KeyEvidence {
                    form,
                    balance,
                    odd_rows,
                },
            );
        }
        self.0.get_mut(topic).expect("it was just inserted")
    }

    pub(super) fn add_properties(&self, table: &Table, properties: &mut Settings) {
        for (topic, evidence) in &self.0 {
            let KeyEvidence {
                form,
                balance,
                odd_rows,
            } = evidence;
            properties.insert(property(PREFIX, topic, table), form.name().to_owned());
            properties.insert(property(BALANCE_PREFIX, topic, table), balance.to_string());

            if *form == KeyForm::Other {
                let text = match odd_rows {
                    Some(ids) => Vec::from_iter(ids.iter().map(|id| to_hex(id))).join(" "),
                    None => TOO_MANY.to_owned(),
                };
                properties.insert(property(ODD_ROWS_PREFIX, topic, table), text);
            }
        }
    }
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
